//! The address that a client connects to.

#[cfg(browser)]
mod page;
mod parts;
#[cfg(plugin)]
mod process;
#[cfg(not(browser))]
mod resolve;
mod route;
#[cfg(tcp)]
mod streams;

use std::{
    fmt,
    net::{IpAddr, SocketAddr},
};

#[cfg(plugin)]
pub(crate) use process::GRACE_ADVICE;
#[cfg(plugin)]
pub use process::PluginProcess;
#[cfg(test)]
pub(crate) use resolve::TEST_HOSTS;
pub(crate) use route::TargetRoute;
#[cfg(plugin)]
pub(crate) use streams::ProcessSlot;
#[cfg(tcp)]
pub(crate) use streams::StreamKind;

use crate::{Carrier, ErrorKind, Executed, PeerIdentity, RpcError, sys::conversions};

/// The address of a server: an IP address or a host name, and a port. A scheme chooses the [`Carrier`].
///
/// | text | transport | feature |
/// |---|---|---|
/// | `host:7443` | QUIC, with TCP as the fallback if the feature `tcp` is enabled | |
/// | `tcp://host:7443` | TCP with TLS | `tcp` |
/// | `unix:/run/shop.sock` | a Unix socket | `tcp` |
/// | `wss://host/path`, `ws://host/path` | WebSocket with and without TLS, by default on port 443 and 80 | `websocket` |
///
/// A web page has only WebSocket, and needs no feature. There, a path such as `/rpc` means the server of the page.
///
/// The wildcard addresses `0.0.0.0` and `[::]` mean this machine, so that a client can connect to the address that
/// [`Server::local_addr`](crate::Server::local_addr) returns. Their default server name is `localhost`.
///
/// ```
/// use std::net::SocketAddr;
/// use rpcnet::Target;
///
/// let by_name = Target::from("greeter.example:7443");
/// let by_parts = Target::from(("greeter.example", 7443));
/// assert_eq!(by_name, by_parts);
/// let by_address = Target::from(SocketAddr::from(([127, 0, 0, 1], 7443)));
/// assert_eq!(by_address, Target::from("127.0.0.1:7443"));
/// ```
///
/// The CLI accepts the same texts. `examples/anywhere` uses all network transports.
///
/// # Fallback to TCP
///
/// For a target without a scheme, a client with the feature `tcp` starts QUIC, and adds TCP after 200 ms or when QUIC
/// has failed. If TCP is ready first, the client briefly tries QUIC once more, because the server may have just
/// started. The client then keeps its connection, and starts with QUIC again when it reconnects. To return to QUIC
/// after a limited time, set `with_max_connection_age`.
///
/// If a firewall silently drops TCP, connecting to a stopped server takes the whole connect timeout. To avoid that, set
/// `with_tcp_fallback(false)` on the client.
///
/// A `ClusterClient` falls back in the same way. Gossip needs UDP, so where UDP is blocked, find the workers through
/// DNS, Kubernetes or etcd.
///
/// # Reverse proxies
///
/// These rules apply to `wss://` through a proxy that terminates TLS:
///
/// - Clients have no identity. Methods with `allow` refuse them, as does a server that requires certificates.
/// - If the proxy has a certificate from a public CA, clients need `with_system_roots(true)`. If the proxy lacks
///   TLS 1.3, clients need `with_websocket_tls12(true)`.
/// - Clients send `User-Agent: rpcnet/VERSION`. `with_websocket_header` adds headers for the proxy, such as an API key.
/// - The statuses 404, 408, 421, 425, 429 and 5xx count as a refused connection, because proxies send them while a
///   server restarts. Calls wait, and the client connects again.
/// - If the proxy ends a connection, calls in flight fail with [`Executed::Maybe`], or are sent again if they are
///   `idempotent`. Set a `with_max_connection_age` below the proxy's limit to avoid that.
/// - For the proxy's health checks, every WebSocket listener answers `GET`, `HEAD` and `OPTIONS` without an upgrade, on
///   any path. The status is 200 if `Server::readiness` succeeds, and 503 if a readiness check fails or the server
///   drains, so do not use it as a liveness probe. A check that only opens and closes a TCP connection is not logged.
///
/// # Forward proxies
///
/// For `ws://` and `wss://`, a client asks an HTTP proxy for a tunnel with `CONNECT`. The proxy resolves the server's
/// name, and TLS passes through the proxy. Other targets use no proxy. Rust, Python and Node read these variables,
/// while a browser uses its own settings:
///
/// | variable, also in lower case | meaning |
/// |---|---|
/// | `HTTPS_PROXY` | the proxy for `wss://`: `http://host:port` or `http://user:password@host:port` |
/// | `HTTP_PROXY` | the proxy for `ws://` |
/// | `ALL_PROXY` | the default for both |
/// | `NO_PROXY` | the servers to reach directly, separated by commas or spaces |
///
/// | entry of `NO_PROXY` | matches |
/// |---|---|
/// | `corp.example`, `.corp.example` | this name, and all names below it |
/// | `*.corp.example` | the hosts that end with the text after `*` |
/// | `10.1.2.3`, `fd00::1`, `10.0.0.0/8`, `fd00::/8` | a target that is written as a matching IP address |
/// | `corp.example:7443`, `[fd00::1]:7443` | the same hosts as without the port, but only on this port |
/// | `*` | all servers |
///
/// The variables do not apply to `localhost`, `127.0.0.1` and `[::1]`. A proxy without a scheme is an `http://` proxy.
/// Node also accepts an `https://` proxy. Any other kind, such as SOCKS, is ignored with a warning.
///
/// An empty variable counts as unset, and the lists of `NO_PROXY` and `no_proxy` add up. If you set both spellings of
/// another variable, use the same value: Rust prefers upper case, while Python and Node prefer lower case.
///
/// `with_websocket_proxy` in Rust, `websocket_proxy` in Python and `proxy` in Node override the variables. For a direct
/// connection, pass `None`, `""` or `false`, respectively. In Node, an `agent` replaces any proxy.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Target {
    inner: Inner,
    route: TargetRoute,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Inner {
    Address(SocketAddr),
    /// A resolved address, and the host name in the server's certificate.
    Named(SocketAddr, String),
    Host(String, u16),
    /// A host and a port, and another name in the server's certificate.
    NamedHost(String, u16, String),
    /// The name of a target without an address.
    Local(String),
    /// Invalid text and the reason, which are reported when the client connects.
    Invalid(String, &'static str),
}

impl Target {
    /// Creates a target from a resolved address and the name in the server's certificate.
    ///
    /// ```
    /// let target = rpcnet::Target::named(([10, 0, 0, 7], 7443).into(), "greeter.example");
    /// assert_eq!(target.to_string(), "10.0.0.7:7443 (greeter.example)");
    /// ```
    pub fn named(addr: SocketAddr, server_name: impl Into<String>) -> Self {
        Self::new(Inner::Named(addr, server_name.into()))
    }

    fn new(inner: Inner) -> Self {
        Self { inner, route: TargetRoute::Any }
    }

    /// Leaves out the parts of a URL that may contain a secret: the credentials, the query and the fragment.
    fn invalid(text: &str, reason: &'static str) -> Self {
        let public = text.split(['?', '#']).next().unwrap_or_default();
        let shown = match text.contains('@') {
            true => format!("…@{}", public.rsplit_once('@').map_or("…", |(_, host)| host)),
            false => public.to_owned(),
        };
        Self::new(Inner::Invalid(shown, reason))
    }

    pub(crate) fn route(&self) -> &TargetRoute {
        &self.route
    }

    /// Returns whether the target has no network address.
    pub(crate) fn is_local(&self) -> bool {
        matches!(self.inner, Inner::Local(_))
    }

    /// Returns whether connecting starts a process. A client then connects only once.
    pub(crate) fn is_plugin(&self) -> bool {
        #[cfg(tcp)]
        return matches!(self.route, TargetRoute::Stream(_, StreamKind::Plugin));
        #[cfg(not(tcp))]
        return false;
    }

    /// Returns the names that the program has set for the server of custom streams.
    pub(crate) fn server_identity(&self) -> Option<PeerIdentity> {
        #[cfg(tcp)]
        if let TargetRoute::Stream(opener, _) = &self.route {
            return opener.server_identity.clone();
        }
        None
    }

    /// Returns the target for a new client, which has a plugin's process of its own.
    pub(crate) fn for_new_client(self) -> Self {
        #[cfg(plugin)]
        if let TargetRoute::Stream(opener, kind) = self.route {
            return Self { route: TargetRoute::Stream(opener.without_process(), kind), ..self };
        }
        self
    }

    /// Returns an error if the target was created from invalid text.
    #[doc(hidden)]
    pub fn check(&self) -> Result<(), RpcError> {
        let Inner::Invalid(text, reason) = &self.inner else { return check_route(self) };
        let advice = match reason.starts_with("needs") {
            true => "",
            false if cfg!(browser) => &format!("; {ONLY_WEBSOCKET}"),
            false => "; write `host:port`, or `[::1]:port`",
        };
        let message = format!("invalid address `{text}`: it {reason}{advice}");
        Err(RpcError::new(ErrorKind::Configuration, Executed::No, message))
    }

    pub(crate) fn server_port(&self) -> Option<u16> {
        match &self.inner {
            Inner::Address(addr) | Inner::Named(addr, _) => Some(addr.port()),
            Inner::Host(_, port) | Inner::NamedHost(_, port, _) => Some(*port),
            Inner::Local(_) | Inner::Invalid(..) => None,
        }
    }

    /// Returns the name that the server's certificate must contain.
    pub(crate) fn server_name(&self) -> String {
        match &self.inner {
            Inner::Address(addr) if addr.ip().to_canonical().is_unspecified() => "localhost".to_owned(),
            Inner::Address(addr) => addr.ip().to_canonical().to_string(),
            // The interface of a link-local address, as in `fe80::1%eth0`, is not part of the name.
            Inner::Host(host, _) => host.split('%').next().unwrap_or_default().to_owned(),
            Inner::Named(_, host) | Inner::NamedHost(_, _, host) | Inner::Local(host) | Inner::Invalid(host, _) => {
                host.clone()
            }
        }
    }
}

/// Returns an error if this platform has no carrier for the target.
fn check_route(target: &Target) -> Result<(), RpcError> {
    if cfg!(browser) && target.route.carrier() != Carrier::WebSocket {
        let message = format!("invalid address `{target}`: {ONLY_WEBSOCKET}");
        return Err(RpcError::new(ErrorKind::Configuration, Executed::No, message));
    }
    Ok(())
}

const ONLY_WEBSOCKET: &str = "a browser has only WebSocket; write `wss://host/path`, or a path such as `/rpc`";

/// Splits `host:port`. Brackets around an IP address are removed. They are required for IPv6 and allowed for IPv4, so
/// that a template such as `[$(POD_IP)]:7443` works with both.
///
/// # Errors
///
/// Returns the reason as the predicate of a sentence, such as "has no port".
pub fn split_host_and_port(text: &str) -> Result<(&str, u16), &'static str> {
    let text = text.trim();
    if text.contains("://") {
        return Err("has an unsupported scheme");
    }
    if text.contains([' ', ',', ';']) {
        return Err("has a space or a separator");
    }
    let (host, port) = text.rsplit_once(':').filter(|_| !text.ends_with(']')).ok_or("has no port")?;
    let port = port.parse().map_err(|_| "has no port from 1 to 65535")?;
    match without_brackets(host) {
        Some(ip) if ip.split('%').next().is_some_and(|ip| ip.parse::<IpAddr>().is_ok()) => Ok((ip, port)),
        Some(_) => Err("has no IP address between its brackets"),
        None if host.contains(':') => Err("has an IPv6 address without brackets"),
        None if host.is_empty() || host.contains(['/', '@']) => Err("has no host name"),
        None => Ok((host, port)),
    }
}

/// Returns the address if `host` is an IP address. An IPv6 address may end with the number of an interface, as in `%2`.
pub(crate) fn socket_addr(host: &str, port: u16) -> Option<SocketAddr> {
    host.parse().map(|ip| SocketAddr::new(ip, port)).or_else(|_| format!("[{host}]:{port}").parse()).ok()
}

fn without_brackets(host: &str) -> Option<&str> {
    host.strip_prefix('[')?.strip_suffix(']')
}

conversions! { Target:
    |addr: SocketAddr| Self::new(Inner::Address(addr));
    |addr: (IpAddr, u16)| Self::new(Inner::Address(addr.into()));
    |text: &String| text.as_str().into();
    |text: String| text.as_str().into();
}

impl From<(&str, u16)> for Target {
    fn from((host, port): (&str, u16)) -> Self {
        let host = without_brackets(host).unwrap_or(host);
        socket_addr(host, port).map_or_else(|| Self::new(Inner::Host(host.to_owned(), port)), Self::from)
    }
}

impl From<&str> for Target {
    fn from(text: &str) -> Self {
        #[cfg(browser)]
        let text = &*page::url_of(text);
        route::parse(text).unwrap_or_else(|| match split_host_and_port(text) {
            Ok(parts) => parts.into(),
            Err(reason) => Self::invalid(text, reason),
        })
    }
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.route {
            TargetRoute::Tcp => f.write_str("tcp://")?,
            TargetRoute::WebSocket { is_secure, host, path } => {
                return write!(f, "{}://{host}{path:?}", if *is_secure { "wss" } else { "ws" });
            }
            _ => {}
        }
        match &self.inner {
            Inner::Address(addr) => addr.fmt(f),
            Inner::Named(addr, host) => write!(f, "{addr} ({host})"),
            Inner::Host(host, port) if host.contains(':') => write!(f, "[{host}]:{port}"),
            Inner::Host(host, port) => write!(f, "{host}:{port}"),
            Inner::NamedHost(host, port, name) => write!(f, "{host}:{port} ({name})"),
            Inner::Local(text) | Inner::Invalid(text, _) => f.write_str(text),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn invalid_text_is_an_error_that_shows_the_expected_format() {
        for text in ["localhost", "localhost:", ":80", "::1", "localhost:http", "a:b:1"] {
            let error = Target::from(text).resolve().await.expect_err(text);
            assert_eq!(error.kind(), ErrorKind::Configuration);
            assert!(error.to_string().contains("write `host:port`"), "{error}");
        }
    }

    #[tokio::test]
    async fn addresses_need_no_resolver() {
        for text in ["127.0.0.1:80", "[::1]:80"] {
            let addrs = Target::from(text).resolve().await.expect(text);
            assert_eq!(addrs, [text.parse().expect("an address")]);
        }
        assert_eq!(Target::from("[::1]:80").server_name(), "::1");
    }

    #[test]
    fn accepts_every_form_of_an_ip_address() {
        for (text, shown, name) in [
            (" [10.0.0.1]:80 ", "10.0.0.1:80", "10.0.0.1"),
            ("[::ffff:10.0.0.1]:80", "[::ffff:10.0.0.1]:80", "10.0.0.1"),
            ("[FD00:0::1]:80", "[fd00::1]:80", "fd00::1"),
            ("[fe80::1%2]:80", "[fe80::1%2]:80", "fe80::1"),
            ("[fe80::1%eth0]:80", "[fe80::1%eth0]:80", "fe80::1"),
        ] {
            let target = Target::from(text);
            assert_eq!((&*target.to_string(), &*target.server_name()), (shown, name));
        }
        assert_eq!(Target::from(("[::1]", 80)), Target::from("[::1]:80"));
        assert_eq!(split_host_and_port("fd00::1:7443"), Err("has an IPv6 address without brackets"));
    }

    #[tokio::test]
    async fn wildcard_addresses_mean_this_machine() {
        let cases: [(&str, &[&str]); 3] = [
            ("0.0.0.0:80", &["127.0.0.1:80"]),
            ("[::ffff:0.0.0.0]:80", &["127.0.0.1:80"]),
            ("[::]:80", &["[::1]:80", "127.0.0.1:80"]),
        ];
        for (text, expected) in cases {
            let target = Target::from(text);
            let addrs = target.resolve().await.expect(text);
            assert_eq!(addrs.iter().map(SocketAddr::to_string).collect::<Vec<_>>(), expected, "{text}");
            assert_eq!(target.server_name(), "localhost");
        }
    }
}
