//! QUIC endpoints of clients.

use std::{
    io,
    net::{Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket},
    sync::{Arc, Weak},
    time::Duration,
};

use tokio::{sync::Mutex, task::spawn_blocking, time::sleep};

#[cfg(feature = "simulation")]
use crate::transport::quic::SimulatedSocket;
use crate::{
    ClientConfig, ErrorKind, Executed, RpcError,
    config::{ClientSettings, CurrentCertificates},
    transport::{
        quic::{self, Connect, Handle, Refusals, Socket, SocketHandle},
        sockets,
        tls::{self, VerificationLog},
    },
};

/// A client's UDP socket with its TLS settings.
#[derive(Debug)]
pub(crate) struct Endpoint {
    quic: quic::ClientEndpoint,
    socket: SocketHandle,
    log: VerificationLog,
}

/// The endpoint that is shared by all connections of a configuration with a fixed local port.
///
/// The endpoint is shared because the port can be bound only once. It closes when the last connection closes.
#[derive(Debug, Default)]
pub(crate) struct SharedEndpoint(Mutex<Option<Latest>>);

#[derive(Debug)]
struct Latest {
    endpoint: Weak<Endpoint>,
    socket: SocketHandle,
}

impl Endpoint {
    /// Returns the endpoint for a connection to `to`: a new one, unless the local port is fixed.
    pub(crate) async fn for_connection(to: SocketAddr, config: &ClientConfig) -> Result<Arc<Self>, RpcError> {
        let settings = config.settings();
        check_certificates(&settings.certificates).await;
        if has_fixed_port(settings) {
            return settings.endpoint.get(to, config).await;
        }
        Self::open(bind(to, settings).await?, config).map(Arc::new)
    }

    fn open(socket: Socket, config: &ClientConfig) -> Result<Self, RpcError> {
        let settings = config.settings();
        let (tls, log) = tls::client_tls(config)?;
        let (quic, socket) = quic::client_endpoint(socket, tls, &settings.connection, settings.connect_timeout)?;
        Ok(Self { quic, socket, log })
    }

    pub(crate) async fn connect(&self, to: SocketAddr, server_name: &str) -> Result<quic::Connection, RpcError> {
        self.socket.use_interface_of(to);
        let connected = self.quic.connect(Connect::new(to).with_server_name(server_name)).await;
        connected.map_err(|failure| {
            let error = quic::connection_error(failure);
            // The reason comes from the certificate verifier, because s2n-quic only reports "invalid certificate".
            match self.log.reason(server_name).filter(|_| error.kind() == ErrorKind::Tls) {
                Some(reason) => RpcError::new(ErrorKind::Tls, Executed::No, reason),
                None => error,
            }
        })
    }

    /// Closes the connection when the runtime of this endpoint ends, unless the returned handle is dropped first.
    pub(crate) fn close_with_runtime(&self, connection: Handle) -> Arc<Handle> {
        self.socket.close_with_runtime(connection)
    }

    /// Closes the socket, unless other connections use it. QUIC would continue a refused attempt until the connect
    /// timeout.
    pub(crate) fn end(self: Arc<Self>) {
        if let Some(last) = Arc::into_inner(self) {
            last.socket.end();
        }
    }

    /// Returns a handle for receiving the errors that the system reports for packets to `peer`.
    pub(crate) fn refusals(&self, peer: SocketAddr) -> Refusals {
        self.socket.refusals(peer)
    }
}

impl SharedEndpoint {
    async fn get(&self, to: SocketAddr, config: &ClientConfig) -> Result<Arc<Endpoint>, RpcError> {
        // The lock is held while the port is bound, so that no other connection tries to bind it at the same time.
        let mut latest = self.0.lock().await;
        // The endpoint ends with its runtime, even if connections still refer to it.
        let is_open = |latest: &Latest| latest.socket.is_open();
        let endpoint = latest.as_ref().filter(|latest| is_open(latest)).and_then(|latest| latest.endpoint.upgrade());
        if let Some(endpoint) = endpoint {
            return Ok(endpoint);
        }
        let socket = loop {
            // This must be checked before the attempt to bind the port. If the old endpoint closes during a failed
            // attempt, the port is free afterwards, and another attempt can succeed.
            let is_closing = latest.as_ref().is_some_and(is_open);
            match bind(to, config.settings()).await {
                Err(_) if is_closing => sleep(CLOSING_CHECK_INTERVAL).await,
                bound => break bound?,
            }
        };
        let endpoint = Arc::new(Endpoint::open(socket, config)?);
        *latest = Some(Latest { endpoint: Arc::downgrade(&endpoint), socket: endpoint.socket.clone() });
        Ok(endpoint)
    }
}

/// Loads changed certificate files, and warns if the client's certificate expires soon.
pub(crate) async fn check_certificates(certificates: &Arc<CurrentCertificates>) {
    if certificates.is_check_due() {
        let files = Arc::clone(certificates);
        // This fails only if the runtime is shut down.
        let _ = spawn_blocking(move || files.check_files()).await;
    }
    certificates.check_expiry();
}

/// Returns whether all connections of these settings use the same local port.
pub(crate) fn has_fixed_port(settings: &ClientSettings) -> bool {
    settings.bind_addr.is_some_and(|from| from.port() != 0)
}

async fn bind(to: SocketAddr, settings: &ClientSettings) -> Result<Socket, RpcError> {
    let any: SocketAddr = match to {
        SocketAddr::V4(_) => (Ipv4Addr::UNSPECIFIED, 0).into(),
        SocketAddr::V6(_) => (Ipv6Addr::UNSPECIFIED, 0).into(),
    };
    let from = settings.bind_addr.unwrap_or(any);
    let not_bound = |error| {
        let message = match settings.bind_addr {
            Some(from) => format!("cannot bind the client to {from}; change or remove `with_bind_addr`"),
            None if to.is_ipv6() => "cannot open an IPv6 socket; connect to an IPv4 address".to_owned(),
            None => "cannot open an IPv4 socket".to_owned(),
        };
        RpcError::new(ErrorKind::Io, Executed::No, message).with_source(error)
    };
    #[cfg(feature = "simulation")]
    if settings.connection.simulated_network {
        return SimulatedSocket::bind(from).await.map(Socket::Simulated).map_err(not_bound);
    }
    let open = || -> io::Result<UdpSocket> {
        let socket = sockets::open(from, socket2::Type::DGRAM)?;
        socket.bind(&from.into())?;
        Ok(socket.into())
    };
    open().map(Socket::System).map_err(not_bound)
}

/// The interval between attempts to bind the port while earlier connections are closing. Closing takes three probe
/// timeouts (RFC 9000, section 10.2), about 100 ms on a fast path.
const CLOSING_CHECK_INTERVAL: Duration = Duration::from_millis(5);
