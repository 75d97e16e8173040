//! The endpoints of clients.
//!
//! Each connection has an endpoint of its own. This spreads connections over the processors, and an idle endpoint costs
//! little. Connections from a fixed local port share one, because the port can be bound only once.

use std::{
    net::{Ipv4Addr, Ipv6Addr, SocketAddr},
    sync::{Arc, Weak},
};

use s2n_quic::{client::Connect, provider::tls::rustls as quic_tls};
use tokio::{
    runtime::Handle as Runtime,
    sync::Mutex,
    time::{Instant, sleep, sleep_until, timeout},
};

use super::{
    CLOSE_GRACE, CLOSING_TIME, Connection, Socket,
    errors::{connection_error, excluded_suite, no_socket, refused},
    events::{Record, Recorder},
    port_unreachable::port_unreachable_error,
    reachability::unreachable_error,
    reset::{ForeignResets, LastSource},
    settings::{self, LimitsByPeer, MtuByPath},
    udp::{Refusals, SocketHandle},
    workarounds::{FirstWindows, observe},
};
use crate::{
    ClientConfig, ErrorKind, Executed, RpcError,
    carrier::{
        Connected,
        errors::closed,
        flow_control::Windows,
        tls::{self, VerificationLog},
    },
    config::{ClientSettings, check_server_name},
    sys::{self, RECHECK_INTERVAL, spawn_on, wait_closed},
};

/// Connects to a server. Fails at once if the system reports that nothing listens there, or that there is no route.
pub(crate) async fn connect(to: SocketAddr, server_name: &str, config: &ClientConfig) -> Result<Connected, RpcError> {
    let settings = config.settings();
    check_server_name(server_name)?;
    let has_fixed_port = has_fixed_port(settings);
    let endpoint = match has_fixed_port {
        true => settings.transport.fixed_port.state::<SharedEndpoint>().get(to, config).await?,
        false => Endpoint::open(bind(to, settings).await?, config)?,
    };
    let refusals = endpoint.socket.refusals(to);
    endpoint.socket.use_interface_of(to);
    let mut attempt = HandshakeGuard { endpoint: Arc::downgrade(&endpoint), started: Instant::now() };
    let connected = tokio::select! {
        connected = endpoint.quic.connect(Connect::new(to).with_server_name(server_name)) => Ok(connected),
        () = port_closed(&refusals, to, settings) => Err(port_unreachable_error("check that the server is running and that the port is correct")),
        error = refusals.unreachable() => Err(unreachable_error(settings.transport.bind_addr, error)),
    };
    let connected = match connected {
        Ok(connected) => connected,
        Err(error) => {
            endpoint.end();
            return Err(error);
        }
    };
    attempt.endpoint = Weak::new();
    let connection = connected.map_err(|failure| {
        let error = connection_error(failure);
        // The reason comes from the certificate verifier, because s2n-quic only reports "invalid certificate".
        let reason = endpoint.log.reason(server_name).filter(|_| error.kind() == ErrorKind::Tls);
        reason.map_or(error, |reason| RpcError::new(ErrorKind::Tls, Executed::No, reason))
    })?;
    if !settings.connection.cipher_suites.contains(&tls::INITIAL_SUITE)
        && connection.query_event_context(|record: &Record| record.has_initial_suite).map_err(|_| closed())?
    {
        return Err(excluded_suite());
    }
    let handle = endpoint.socket.connections.add(connection.handle());
    let local_port = has_fixed_port.then(|| Arc::clone(&endpoint) as _);
    let closer = SocketCloser { endpoint: Arc::downgrade(&endpoint), socket: endpoint.socket.clone() };
    Connection::established(connection, handle, &endpoint.socket, &settings.connection, local_port, Some(closer))
}

/// Waits until the server's host reports that nothing listens on the port.
async fn port_closed(refusals: &Refusals, to: SocketAddr, settings: &ClientSettings) {
    if sys::HAS_ERROR_QUEUE || settings.connection.is_simulated() {
        return refusals.refused().await;
    }
    // Most handshakes end sooner, and need no second socket.
    sleep(RECHECK_INTERVAL).await;
    let from = settings.transport.bind_addr.map_or(Ipv4Addr::UNSPECIFIED.into(), |from| from.ip());
    if timeout(RECHECK_INTERVAL, wait_closed(from, to)).await.is_err() {
        std::future::pending().await
    }
}

fn has_fixed_port(settings: &ClientSettings) -> bool {
    settings.transport.bind_addr.is_some_and(|from| from.port() != 0)
}

/// A client's UDP socket with its TLS settings.
#[derive(Debug)]
struct Endpoint {
    quic: s2n_quic::Client,
    socket: SocketHandle,
    log: VerificationLog,
}

impl Endpoint {
    /// Opens an endpoint whose task runs on the current runtime.
    fn open(socket: Socket, config: &ClientConfig) -> Result<Arc<Self>, RpcError> {
        let connection = &config.settings().connection;
        let (tls, log) = tls::quic_client_tls(config)?;
        let (io, socket, controllers) = socket.open(connection).map_err(no_socket)?;
        let windows = Windows::of_client(connection);
        // Servers open bidirectional streams only for their own calls. Any later connection from a fixed port may
        // offer to serve such calls.
        let may_serve = connection.is_duplex || has_fixed_port(config.settings());
        let streams_max = if may_serve { connection.quic_streams_max() } else { 0 };
        let limits = settings::limits(connection, config.settings().connect_timeout, windows)?;
        let limits = limits.with_max_open_remote_bidirectional_streams(streams_max).map_err(refused)?;
        let (frame_observer, packet_filter) = observe(windows, None);
        let records_certificates = connection.age_max.is_some() || may_serve;
        let source = LastSource::default();
        let foreign_resets = Some(ForeignResets::new(source.clone()));
        let recorder = Recorder {
            idle_timeout: connection.idle_timeout,
            records_certificates,
            makes_calls: true,
            server: None,
            foreign_resets,
        };
        let start = || -> Result<_, Box<dyn std::error::Error>> {
            let builder = s2n_quic::Client::builder()
                .with_tls(FirstWindows { tls: quic_tls::Client::from(tls), windows })?
                .with_io(io)?
                .with_limits(LimitsByPeer::new(limits, connection)?)?
                .with_mtu(MtuByPath { configured: connection.max_mtu })?
                .with_event((recorder, frame_observer))?
                .with_packet_interceptor((source, packet_filter))?
                .with_congestion_controller(controllers)?;
            #[cfg(feature = "simulation")]
            let builder = builder.with_random(super::simulated::random::Randomness)?;
            Ok(builder.start()?)
        };
        Ok(Arc::new(Self { quic: start().map_err(refused)?, socket, log }))
    }

    /// Closes the socket, unless other connections use it. QUIC would continue an attempt until the connect timeout.
    fn end(self: Arc<Self>) {
        if let Some(last) = Arc::into_inner(self) {
            last.socket.end();
        }
    }
}

/// Closes the socket of a connection that the client has closed, unless other connections use it.
///
/// QUIC would keep the socket for three probe timeouts. These double with each lost probe, and reach minutes.
pub(super) struct SocketCloser {
    endpoint: Weak<Endpoint>,
    socket: SocketHandle,
}

impl SocketCloser {
    /// Leaves time for telling the peer.
    pub(super) fn close_soon(self) {
        let Ok(runtime) = Runtime::try_current() else { return };
        spawn_on(&runtime, async move {
            sleep(CLOSING_TIME).await;
            if self.endpoint.strong_count() == 0 {
                self.socket.end();
            }
        });
    }
}

/// The endpoint that all connections of a configuration with a fixed local port share. It closes with the last of them.
#[derive(Debug, Default)]
struct SharedEndpoint(Mutex<(Weak<Endpoint>, SocketHandle)>);

impl SharedEndpoint {
    async fn get(&self, to: SocketAddr, config: &ClientConfig) -> Result<Arc<Endpoint>, RpcError> {
        // The lock is held while the port is bound, so that no other connection tries to bind it at the same time.
        let (latest, socket) = &mut *self.0.lock().await;
        // The endpoint ends with its runtime, even if connections still refer to it.
        if let Some(endpoint) = latest.upgrade().filter(|_| socket.is_open()) {
            return Ok(endpoint);
        }
        let bound = loop {
            // This must be checked before the attempt to bind the port. If the old endpoint closes during a failed
            // attempt, the port is free afterwards, and another attempt can succeed. Closing takes three probe timeouts
            // (RFC 9000, section 10.2), about 100 ms on a fast path.
            let is_closing = socket.is_open();
            match bind(to, config.settings()).await {
                Err(_) if is_closing => sleep(CLOSE_GRACE).await,
                bound => break bound?,
            }
        };
        let endpoint = Endpoint::open(bound, config)?;
        *latest = Arc::downgrade(&endpoint);
        *socket = endpoint.socket.clone();
        Ok(endpoint)
    }
}

async fn bind(to: SocketAddr, settings: &ClientSettings) -> Result<Socket, RpcError> {
    let any: SocketAddr = match to {
        SocketAddr::V4(_) => (Ipv4Addr::UNSPECIFIED, 0).into(),
        SocketAddr::V6(_) => (Ipv6Addr::UNSPECIFIED, 0).into(),
    };
    let from = settings.transport.bind_addr.unwrap_or(any);
    let not_bound = |error| {
        let message = match settings.transport.bind_addr {
            Some(from) => format!("cannot bind the client to {from}; change or remove `with_bind_addr`"),
            None if to.is_ipv6() => "cannot open an IPv6 socket; connect to an IPv4 address".to_owned(),
            None => "cannot open an IPv4 socket".to_owned(),
        };
        RpcError::new(ErrorKind::Io, Executed::No, message).with_source(error)
    };
    #[cfg(feature = "simulation")]
    if settings.connection.simulated_network {
        return turmoil::net::UdpSocket::bind(from).await.map(Socket::Simulated).map_err(not_bound);
    }
    sys::open_port(from, |_| Ok(())).map(|socket| Socket::System(socket, None)).map_err(not_bound)
}

/// An attempt to connect. If it is dropped before it has ended, it closes its socket, because QUIC would continue the
/// attempt until the connect timeout.
struct HandshakeGuard {
    endpoint: Weak<Endpoint>,
    started: Instant,
}

impl Drop for HandshakeGuard {
    fn drop(&mut self) {
        if let (Some(endpoint), Ok(runtime)) = (self.endpoint.upgrade(), Runtime::try_current()) {
            let end = (self.started + CLOSING_TIME).max(Instant::now() + CLOSE_GRACE);
            spawn_on(&runtime, async move {
                // If the server has just accepted the connection, QUIC tells it that the connection is closed.
                sleep_until(end).await;
                endpoint.end();
            });
        }
    }
}
