//! The sockets on which a server listens besides its QUIC port.

#![cfg_attr(not(feature = "websocket"), allow(dead_code))]

use std::{net::SocketAddr, path::PathBuf, sync::Arc};

use parking_lot::Mutex;
use socket2::Socket;

use super::ServerConfigBuilder;
use crate::ConfigError;
use crate::sys::find_mistake;

#[derive(Clone, Debug, Default)]
pub(crate) struct Listeners {
    /// Whether the server has no certificate, and so no QUIC port.
    is_without_tls: bool,
    has_tcp_fallback: bool,
    is_tcp_only: bool,
    unix_socket: Option<PathBuf>,
    pub(crate) unix_socket_mode: Option<u32>,
    given_unix: Vec<GivenListener>,
    given_tcp: Vec<GivenListener>,
    #[cfg(feature = "tcp")]
    proxy_protocol_from: Vec<String>,
    /// The validated form of `proxy_protocol_from`.
    #[cfg(feature = "tcp")]
    pub(crate) balancers: super::TrustedProxies,
    #[cfg(feature = "websocket")]
    pub(super) web_draft: super::web::WebDraft,
    /// The validated form of `web_draft`.
    #[cfg(feature = "websocket")]
    pub(crate) web: super::web::WebSettings,
}

/// A listener that the program has passed. The first server takes it, so that the socket closes when that one stops.
pub(crate) type GivenListener = Arc<Mutex<Option<Socket>>>;

/// A socket that listens for byte streams.
pub(crate) enum ListenAddr {
    /// TCP with TLS, at the server's address.
    Tls,
    WebSocket(SocketAddr),
    Unix(PathBuf),
}

impl Listeners {
    pub(crate) fn has_tls(&self) -> bool {
        !self.is_without_tls
    }

    pub(crate) fn has_quic(&self) -> bool {
        self.has_tls() && !self.is_tcp_only && self.given_tcp.is_empty()
    }

    /// Returns whether the TCP listener with or without TLS only answers health checks.
    #[cfg(feature = "tcp")]
    pub(crate) fn is_for_probes(&self, uses_tls: bool) -> bool {
        #[cfg(feature = "websocket")]
        let has_probe_addr = self.web.is_for_probes;
        #[cfg(not(feature = "websocket"))]
        let has_probe_addr = false;
        has_probe_addr && !uses_tls
    }

    pub(super) fn given_tcp_addrs(&self) -> impl Iterator<Item = SocketAddr> {
        self.given_tcp.iter().filter_map(|given| given.lock().as_ref()?.local_addr().ok()?.as_socket())
    }

    /// Returns the listeners that the program has passed to replace `addr`.
    pub(crate) fn given(&self, addr: &ListenAddr) -> &[GivenListener] {
        match addr {
            ListenAddr::Tls => &self.given_tcp,
            ListenAddr::Unix(_) => &self.given_unix,
            ListenAddr::WebSocket(_) => &[],
        }
    }

    pub(crate) fn addrs(&self) -> impl Iterator<Item = ListenAddr> {
        let addrs = [
            (self.has_tcp_fallback || self.is_tcp_only || !self.given_tcp.is_empty()).then_some(ListenAddr::Tls),
            #[cfg(feature = "websocket")]
            self.web.plaintext_addr.map(ListenAddr::WebSocket),
            // This comes last, so that no file is created if a port is in use.
            self.unix_socket.clone().or(self.given_unix.first().map(|_| PathBuf::new())).map(ListenAddr::Unix),
        ];
        addrs.into_iter().flatten()
    }
}

impl super::ServerConfig {
    /// Returns a builder for a server without a port and a certificate, which serves only on the connections that it
    /// [opens itself](crate::Server::connect). Its `local_addr()` is `0.0.0.0:0`.
    pub fn without_port() -> ServerConfigBuilder {
        let mut builder = Self::builder();
        builder.listeners.is_without_tls = true;
        builder
    }

    /// Returns a builder for a server without a certificate, and so without a QUIC port. Requires the feature `tcp`.
    ///
    /// Its clients arrive through a [Unix socket](ServerConfigBuilder::with_unix_socket), a proxy or an HTTP server
    /// that terminates TLS, or [`Server::serve_stream`](crate::Server::serve_stream). Its `local_addr()` is
    /// `0.0.0.0:0`, and the certificate chain of its [`identity`](Self::identity) is empty.
    #[cfg(feature = "tcp")]
    pub fn without_tls() -> ServerConfigBuilder {
        Self::without_port()
    }
}

impl ServerConfigBuilder {
    #[cfg(feature = "tcp")]
    super::macros::setters! {
        /// Sets whether the server also listens for TCP, at the same address and port number (default: `false`).
        ///
        /// Clients use this port if QUIC does not get through, and for `tcp://` targets. With the feature `websocket`,
        /// it serves `wss://` as well. Certificates and limits are the same as for QUIC. Requires the feature `tcp`.
        pub fn with_tcp_fallback(listens: bool) => listeners.has_tcp_fallback = listens;

        /// Sets whether the server listens for TCP instead of QUIC (default: `false`). Requires the feature `tcp`.
        ///
        /// Use it in a service mesh, whose authorization UDP would bypass, and behind balancers that carry only TCP.
        /// Clients connect fastest with `tcp://`.
        pub fn with_tcp_only(is_only: bool) => listeners.is_tcp_only = is_only;

        /// Sets the TCP balancers that name each client with the PROXY protocol, in version 1 or 2 (default: none).
        /// Requires the feature `tcp`.
        ///
        /// Each is an IP address or a network such as `10.0.0.0/24`. Their connections must begin with the header, and
        /// handlers and limits see the address in it. Other peers connect without a header, and are refused with one.
        /// The port of `with_probe_addr` ignores a header, and needs none.
        ///
        /// A header that names no client, as in a health check, leaves the balancer's address. If a balancer's header
        /// is missing, malformed, larger than 4 KiB or incomplete after 3 s, the server closes the connection and logs
        /// it. QUIC takes no header. The admin endpoint ignores a header, and needs none.
        pub fn with_proxy_protocol_from(balancers: impl IntoIterator<Item = impl Into<String>>)
            => listeners.proxy_protocol_from = balancers.into_iter().map(Into::into).collect();

        /// Listens on a Unix socket as well, without TLS (default: none). Requires the feature `tcp`, and is not
        /// available on Windows.
        ///
        /// The permissions of the file and its directory decide who can connect. Without a
        /// [mode](Self::with_unix_socket_mode), the process's umask applies, which usually admits only its own user. A
        /// caller's [identity](crate::Context::peer_identity) is its user id, such
        /// as `uid:1000`, for `allow` and [`with_allowed_clients`](Self::with_allowed_clients).
        ///
        /// The file remains when the server stops. The next server replaces it, and keeps its owner, group and
        /// permissions. It fails to start while another server listens there and does not drain. For a server without a
        /// certificate, start with
        /// [`without_tls`](crate::ServerConfig::without_tls).
        ///
        /// On Linux, the new file also keeps the access control list.
        ///
        /// ```no_run
        /// # async fn example() -> Result<(), Box<dyn std::error::Error>> {
        /// use rpcnet::{Client, ClientConfig, Server, ServerConfig};
        ///
        /// let config = ServerConfig::without_tls().with_unix_socket("/run/shop/rpc.sock").build()?;
        /// let server = Server::builder(config).start().await?;
        /// let client = Client::connect("unix:/run/shop/rpc.sock", ClientConfig::without_tls().build()?).await?;
        /// # drop((server, client)); Ok(()) }
        /// ```
        pub fn with_unix_socket(path: impl Into<PathBuf>) => listeners.unix_socket = Some(path.into());

        /// Sets the permissions of the file of [`with_unix_socket`](Self::with_unix_socket), such as `0o660` to admit its
        /// group (default: those of the replaced file, or the umask's). Requires the feature `tcp`.
        ///
        /// Must be at most `0o777`. A client needs the permission to write. The mode applies before any client can
        /// connect.
        pub fn with_unix_socket_mode(mode: u32) => listeners.unix_socket_mode = Some(mode);
    }

    /// Serves TLS on a TCP socket that listens already, such as one from systemd's socket activation (default: none).
    /// Requires a certificate and the feature `tcp`.
    ///
    /// The server binds no port itself, and has no QUIC, as with [`with_tcp_only`](Self::with_tcp_only). Each call adds a
    /// socket, and the last one is the server's address. Only one server can start with this configuration.
    ///
    /// A server that drains accepts nothing more, so new connections wait for the next process that gets the socket.
    #[cfg(feature = "tcp")]
    pub fn with_tcp_listener(mut self, listener: std::net::TcpListener) -> Self {
        self.listeners.given_tcp.push(Arc::new(Mutex::new(Some(listener.into()))));
        self
    }

    /// Serves on a Unix socket that listens already, such as one from systemd's socket activation, which the crate
    /// `listenfd` returns (default: none). Requires the feature `tcp`.
    ///
    /// It replaces [`with_unix_socket`](Self::with_unix_socket) and its mode, and the server does not touch its file.
    /// Each call adds a socket. Only one server can start with this configuration.
    ///
    /// A server that drains accepts nothing more, so new connections wait for the next process that gets the socket.
    ///
    /// Call this method, or `with_tcp_listener` for TLS, once for each `ListenStream` of the unit. `listenfd` numbers
    /// the sockets in the order of the unit, and ignores their names. Take all sockets before you start another
    /// program, which would inherit them. A server cannot take over a socket for QUIC, or for WebSocket without TLS.
    #[cfg(all(feature = "tcp", unix))]
    pub fn with_unix_listener(mut self, listener: std::os::unix::net::UnixListener) -> Self {
        let socket = std::os::fd::OwnedFd::from(listener).into();
        self.listeners.given_unix.push(Arc::new(Mutex::new(Some(socket))));
        self
    }

    pub(super) fn check_listeners(&mut self) -> Result<(), ConfigError> {
        let sockets =
            [("with_unix_socket", &self.listeners.unix_socket), ("with_handover_socket", &self.handover_socket)];
        for (setting, path) in sockets {
            if let Some(mistake) = path.as_deref().and_then(find_mistake) {
                tracing::warn!("`{setting}` takes its value as the name of a file: {mistake}");
            }
        }
        if let Some(mode) = self.listeners.unix_socket_mode.filter(|mode| *mode > MODE_MAX) {
            let reason = format!("{mode} is not a mode: write it in octal, such as 0o660");
            return Err(ConfigError::setting("with_unix_socket_mode", reason));
        }
        #[cfg(feature = "websocket")]
        {
            self.listeners.web = self.check_web()?;
        }
        #[cfg(feature = "tcp")]
        {
            let entries = &self.listeners.proxy_protocol_from;
            self.listeners.balancers = super::TrustedProxies::parse("with_proxy_protocol_from", entries)?;
        }
        if self.listeners.is_without_tls {
            let needs_tls = [
                ("with_tcp_fallback", self.listeners.has_tcp_fallback),
                ("with_tcp_only", self.listeners.is_tcp_only),
                ("with_tcp_listener", !self.listeners.given_tcp.is_empty()),
                ("with_bind_addr", self.bind_addr.parsed() != super::IpAndPort::loopback().parsed()),
                ("with_cert_and_key", self.identity.is_some()),
                ("with_client_ca_cert", !self.trusted.is_empty()),
            ];
            if let Some((setting, _)) = needs_tls.into_iter().find(|(_, is_set)| *is_set) {
                let reason = "a server `without_tls` or `without_port` has no port for QUIC or TLS: remove one of the \
                              two settings";
                return Err(ConfigError::setting(setting, reason));
            }
        }
        Ok(())
    }
}

/// All permissions. The usual modes exceed it if they are written in decimal by mistake.
const MODE_MAX: u32 = 0o777;
