//! QUIC endpoints and connections, based on s2n-quic.
//!
//! The rest of the crate uses s2n-quic only through the aliases and functions of this module.

mod admission;
mod clock;
mod close_formatter;
mod connection_id;
mod cubic;
mod event_loop;
mod peers;
mod reassembly;
mod reset;
#[cfg(feature = "simulation")]
mod simulated;
mod stream;
mod stream_limits;
mod udp;

use std::{
    borrow::Cow,
    io,
    net::{SocketAddr, UdpSocket},
    sync::Arc,
    time::Duration,
};

use s2n_quic::{
    application,
    provider::{
        congestion_controller::Bbr,
        event::{ConnectionInfo, ConnectionMeta, Subscriber, events},
        io as quic_io,
        limits::Limits,
        mtu,
        tls::rustls as quic_tls,
    },
    stream::Error as StreamFailure,
};
use s2n_quic_core::{endpoint::Endpoint, inet::SocketAddress, path::Tuple};
use socket2::SockRef;

use close_formatter::CertificateAlerts;
use connection_id::ConnectionIds;
use cubic::CubicByPath;

use crate::{
    ErrorKind, Executed, RpcError,
    config::{CongestionController, ConnectionSettings},
    proto::CloseCode,
    transport::{path::Path, tls},
};

pub(crate) use admission::{Admission, network};
pub(crate) use connection_id::Tag;
use peers::PeerWatch;
pub(crate) use peers::{OnRejected, OnStarted, handshake_addr, take_certificates};
use reassembly::Windows;
pub(crate) use reassembly::{Unread, unread_bytes};
pub(crate) use reset::ResetSecret;
pub(crate) use s2n_quic::{
    Connection, Server as ServerEndpoint,
    client::{Client as ClientEndpoint, Connect},
    connection::{Error as ConnectionFailure, Handle, StreamAcceptor},
    stream::BidirectionalStream,
};
#[cfg(feature = "simulation")]
pub(crate) use simulated::SimulatedSocket;
pub(crate) use stream::{ReceiveStream, SendStream, split};
use stream_limits::LimitsByAddress;
pub(crate) use udp::Refusals;
pub(crate) use udp::Steering;
#[cfg(any(target_os = "linux", target_os = "android"))]
pub(crate) use udp::{HandoverSettings, ReadControl, Route, open_relay};

/// The socket of an endpoint.
pub(crate) enum Socket {
    System(UdpSocket),
    /// One of several sockets of a server.
    Steered(UdpSocket, Steering),
    /// A socket whose port can be handed over to another process.
    #[cfg(any(target_os = "linux", target_os = "android"))]
    Transferable(UdpSocket, Steering, HandoverSettings),
    #[cfg(feature = "simulation")]
    Simulated(SimulatedSocket),
}

impl Socket {
    /// Prepares the socket for an endpoint. Also returns the endpoint's congestion control, and the tag of its
    /// connection ids, if it has one.
    fn open(self, settings: &ConnectionSettings) -> io::Result<(Io, SocketHandle, CubicByPath, Option<Tag>)> {
        let (io, tag) = match self {
            Self::System(socket) => (io_provider(socket, settings)?, None),
            Self::Steered(socket, steering) => {
                let tag = steering.tag();
                (io_provider(socket, settings)?.with_steering(steering), Some(tag))
            }
            #[cfg(any(target_os = "linux", target_os = "android"))]
            Self::Transferable(socket, steering, handover) => {
                let tag = steering.tag();
                (io_provider(socket, settings)?.with_steering(steering).with_handover(handover), Some(tag))
            }
            #[cfg(feature = "simulation")]
            Self::Simulated(socket) => {
                let handle = SocketHandle::Simulated(socket.endpoint_task());
                let io = socket.into_provider(settings.max_mtu.unwrap_or(MTU_MAX_NETWORK));
                return Ok((Io::Simulated(io), handle, CubicByPath::new(SIMULATED_BUFFER_BYTES), None));
            }
        };
        let (handle, cubic) = (SocketHandle::System(io.socket()), CubicByPath::new(io.receive_buffer_bytes()?));
        Ok((Io::System(io), handle, cubic, tag))
    }
}

/// The IO of an endpoint.
enum Io {
    System(udp::Provider),
    #[cfg(feature = "simulation")]
    Simulated(simulated::Provider),
}

impl quic_io::Provider for Io {
    type PathHandle = Tuple;
    type Error = io::Error;

    fn start<E: Endpoint<PathHandle = Tuple>>(self, endpoint: E) -> io::Result<SocketAddress> {
        match self {
            Self::System(io) => io.start(endpoint),
            #[cfg(feature = "simulation")]
            Self::Simulated(io) => io.start(endpoint),
        }
    }
}

/// The settings of a server's endpoint, except for TLS.
pub(crate) struct ServerEndpointSettings<'a> {
    pub(crate) connection: &'a ConnectionSettings,
    pub(crate) handshake_timeout: Duration,
    pub(crate) handshakes_in_flight_max: usize,
    pub(crate) reset_secret: ResetSecret,
    /// Returns whether a client may connect now.
    pub(crate) admits: Box<dyn Fn(SocketAddr) -> bool + Send + Sync>,
    pub(crate) counts: OnStarted,
    /// Returns the number of connections from the address of a client.
    pub(crate) connections: Box<dyn Fn(SocketAddr) -> usize + Send>,
    /// Called when the server rejects a handshake. `None` if client certificates are not verified.
    pub(crate) on_rejected: Option<OnRejected>,
}

/// Opens a server's endpoint on `socket`. Its tasks run on the current tokio runtime. The caller must report each
/// completed handshake to the returned [`Admission`].
pub(crate) fn server_endpoint(
    socket: Socket,
    tls: Arc<rustls::ServerConfig>,
    settings: ServerEndpointSettings<'_>,
) -> Result<(ServerEndpoint, Admission, SocketHandle), RpcError> {
    let (io, socket, cubic, tag) = socket.open(settings.connection).map_err(no_socket)?;
    let windows = windows(settings.connection, REQUESTS_WINDOW_BYTES);
    // Clients open only bidirectional streams.
    let limits = limits(settings.connection, settings.handshake_timeout, windows)?
        .with_max_open_remote_unidirectional_streams(0)
        .map_err(refused)?;
    let streams_max = settings.connection.quic_streams_max();
    let limits = LimitsByAddress { limits, streams_max, connections: settings.connections };
    let (frame_observer, packet_filter) = reassembly::observe(windows);
    let admission = Admission::new(settings.handshakes_in_flight_max, settings.admits);
    let clients = PeerWatch {
        records_certificates: settings.on_rejected.is_some(),
        on_started: Some(settings.counts),
        on_rejected: settings.on_rejected,
        admission: Some(admission.clone()),
    };
    let builder = ServerEndpoint::builder()
        .with_tls(quic_tls::Server::from(tls))
        .map_err(refused)?
        .with_io(io)
        .map_err(no_socket)?
        .with_limits(limits)
        .map_err(refused)?
        .with_endpoint_limits(admission.clone())
        .map_err(refused)?
        .with_address_token(admission.clone())
        .map_err(refused)?
        .with_mtu(MtuByPath { configured: settings.connection.max_mtu })
        .map_err(refused)?
        .with_connection_id(ConnectionIds::new(tag).map_err(refused)?)
        .map_err(refused)?
        .with_connection_close_formatter(CertificateAlerts)
        .map_err(refused)?
        .with_stateless_reset_token(settings.reset_secret)
        .map_err(refused)?
        .with_event((PathWatch::new(settings.connection), (frame_observer, clients)))
        .map_err(refused)?
        .with_packet_interceptor(packet_filter)
        .map_err(refused)?;
    let endpoint = match settings.connection.congestion_controller {
        CongestionController::Cubic => {
            builder.with_congestion_controller(cubic).map_err(refused)?.start().map_err(refused)?
        }
        CongestionController::Bbr => {
            builder.with_congestion_controller(Bbr::default()).map_err(refused)?.start().map_err(refused)?
        }
    };
    Ok((endpoint, admission, socket))
}

/// A weak reference to the socket of an endpoint.
#[derive(Clone, Debug)]
pub(crate) enum SocketHandle {
    System(udp::SocketHandle),
    #[cfg(feature = "simulation")]
    Simulated(simulated::EndpointTask),
}

impl SocketHandle {
    /// Ends the endpoint, which closes its socket.
    pub(crate) fn end(&self) {
        match self {
            Self::System(socket) => socket.end(),
            // Simulated networks report no refusals.
            #[cfg(feature = "simulation")]
            Self::Simulated(_) => {}
        }
    }

    /// Makes packets to link-local addresses leave through the interface that `peer` names.
    pub(crate) fn use_interface_of(&self, peer: SocketAddr) {
        match self {
            Self::System(socket) => socket.use_interface_of(peer),
            #[cfg(feature = "simulation")]
            Self::Simulated(_) => {}
        }
    }

    /// Returns whether the socket is open.
    pub(crate) fn is_open(&self) -> bool {
        match self {
            Self::System(socket) => socket.is_open(),
            #[cfg(feature = "simulation")]
            Self::Simulated(task) => !task.is_finished(),
        }
    }

    /// Closes the connection when the runtime of its endpoint ends, unless the returned handle is dropped first.
    pub(crate) fn close_with_runtime(&self, connection: Handle) -> Arc<Handle> {
        match self {
            Self::System(socket) => socket.close_with_runtime(connection),
            // In a simulation, a runtime ends only when its host crashes, and a crashed host does not close its
            // connections.
            #[cfg(feature = "simulation")]
            Self::Simulated(_) => Arc::new(connection),
        }
    }

    /// Returns a handle for receiving the errors that the system reports for packets to `peer` from now on.
    pub(crate) fn refusals(&self, peer: SocketAddr) -> Refusals {
        match self {
            Self::System(socket) => socket.refusals(peer),
            #[cfg(feature = "simulation")]
            Self::Simulated(_) => Refusals::default(),
        }
    }
}

/// Opens a client's endpoint on `socket`. Its tasks run on the current tokio runtime.
pub(crate) fn client_endpoint(
    socket: Socket,
    tls: Arc<rustls::ClientConfig>,
    connection: &ConnectionSettings,
    connect_timeout: Duration,
) -> Result<(ClientEndpoint, SocketHandle), RpcError> {
    let (io, socket, cubic, _) = socket.open(connection).map_err(no_socket)?;
    let windows = windows(connection, CONNECTION_WINDOW_BYTES);
    // Servers open unidirectional streams for large responses, but no bidirectional ones.
    let limits =
        limits(connection, connect_timeout, windows)?.with_max_open_remote_bidirectional_streams(0).map_err(refused)?;
    let (frame_observer, packet_filter) = reassembly::observe(windows);
    // `on_rejected` is not needed, because the client's certificate verifier records why it rejected a server.
    let peers = PeerWatch {
        records_certificates: connection.age_max.is_some(),
        on_started: None,
        on_rejected: None,
        admission: None,
    };
    let builder = ClientEndpoint::builder()
        .with_tls(quic_tls::Client::from(tls))
        .map_err(refused)?
        .with_io(io)
        .map_err(no_socket)?
        .with_limits(limits)
        .map_err(refused)?
        .with_mtu(MtuByPath { configured: connection.max_mtu })
        .map_err(refused)?
        .with_event((PathWatch::new(connection), (frame_observer, peers)))
        .map_err(refused)?
        .with_packet_interceptor(packet_filter)
        .map_err(refused)?;
    let endpoint = match connection.congestion_controller {
        CongestionController::Cubic => {
            builder.with_congestion_controller(cubic).map_err(refused)?.start().map_err(refused)?
        }
        CongestionController::Bbr => {
            builder.with_congestion_controller(Bbr::default()).map_err(refused)?.start().map_err(refused)?
        }
    };
    Ok((endpoint, socket))
}

/// Converts an error of an s2n-quic connection to an [`RpcError`].
pub(crate) fn connection_error(failure: ConnectionFailure) -> RpcError {
    let is_refusal = is_refusal(&failure);
    let (kind, message): (_, Cow<'static, str>) = match failure {
        ConnectionFailure::Closed { .. } => (ErrorKind::Connection, "the connection was closed".into()),
        ConnectionFailure::Application { error, initiator, .. } if initiator.is_remote() => {
            let code = u64::from(error);
            let is_drained = code == u64::from(CloseCode::Drained.number());
            let kind = if is_drained { ErrorKind::Draining } else { ErrorKind::Connection };
            (kind, CloseCode::describe(code).into())
        }
        ConnectionFailure::Application { .. } => (ErrorKind::Connection, "this side closed the connection".into()),
        ConnectionFailure::IdleTimerExpired { .. } => return expired(),
        ConnectionFailure::MaxHandshakeDurationExceeded { .. } => {
            // s2n-quic 1.91 sends no error if there is no common protocol or cipher suite, so the client runs into this
            // timeout.
            let advice = "check that it is an rpcnet server of this version, with a common cipher suite";
            (ErrorKind::Connection, format!("handshake timed out; {advice}").into())
        }
        ConnectionFailure::Transport { code, .. } if code.as_u64() == TLS_NO_APPLICATION_PROTOCOL => {
            (ErrorKind::Tls, "the peer does not support rpcnet/1; check the port".into())
        }
        ConnectionFailure::Transport { code, reason, initiator, .. } if tls_alert(code.as_u64()).is_some() => {
            let alert = code.as_u64() as u8;
            // The explanations are written for clients, because only clients call this function before the handshake is
            // complete.
            let message = match tls::explain_alert(alert).filter(|_| initiator.is_remote()) {
                Some(reason) => reason.into(),
                None => format!("the TLS handshake failed (alert {alert}) {reason}").trim_end().to_owned().into(),
            };
            (ErrorKind::Tls, message)
        }
        ConnectionFailure::Transport { code, .. } if code.as_u64() == CONNECTION_REFUSED => (
            ErrorKind::Connection,
            "connection refused: the server is at its limit of connections, or shutting down".into(),
        ),
        other => (ErrorKind::Connection, format!("the connection failed: {other}").into()),
    };
    // A draining server closes the connection only after it has responded to all calls that ran, so the remaining calls
    // never ran.
    let executed = if kind == ErrorKind::Draining { Executed::No } else { Executed::Maybe };
    let error = RpcError::new(kind, executed, message);
    if is_refusal { error.by_refusal() } else { error }
}

/// Returns whether the peer has disappeared without closing the connection.
pub(crate) fn is_timeout(failure: &ConnectionFailure) -> bool {
    matches!(failure, ConnectionFailure::IdleTimerExpired { .. })
}

/// Returns the TLS alert in an error code (`CRYPTO_ERROR`, RFC 9000, section 20.1).
fn tls_alert(code: u64) -> Option<u8> {
    u8::try_from(code.checked_sub(0x100)?).ok()
}

/// Returns the error of a connection that has reached its idle timeout.
pub(crate) fn expired() -> RpcError {
    let message = "connection lost: no packets from the peer within the idle timeout";
    RpcError::new(ErrorKind::Connection, Executed::Maybe, message)
}

/// Returns whether the server refused or closed the connection without an error, for example because it is restarting.
fn is_refusal(failure: &ConnectionFailure) -> bool {
    match failure {
        ConnectionFailure::Closed { initiator, .. } => initiator.is_remote(),
        ConnectionFailure::Application { error, initiator, .. } => {
            let is_restart = |code: CloseCode| u64::from(*error) == u64::from(code.number());
            initiator.is_remote() && (is_restart(CloseCode::Done) || is_restart(CloseCode::Drained))
        }
        ConnectionFailure::Transport { code, initiator, .. } => {
            initiator.is_remote() && code.as_u64() == CONNECTION_REFUSED
        }
        _ => false,
    }
}

/// Returns the error of a closed connection. This distinguishes a normal close from an idle timeout, which look the
/// same to code that accepts streams.
pub(crate) fn why_closed(handle: &Handle) -> RpcError {
    match handle.clone().ping() {
        Err(failure) => connection_error(failure),
        Ok(()) => RpcError::new(ErrorKind::Connection, Executed::Maybe, "the connection was closed"),
    }
}

/// Returns whether either side has closed the connection.
pub(crate) fn has_ended(handle: &Handle) -> bool {
    handle.clone().ping().is_err()
}

/// Converts an error of an s2n-quic stream to an [`RpcError`].
pub(crate) fn stream_error(failure: StreamFailure) -> RpcError {
    match failure {
        StreamFailure::ConnectionError { error, .. } => connection_error(error),
        StreamFailure::StreamReset { .. } => {
            RpcError::new(ErrorKind::Truncated, Executed::Maybe, "the peer reset the stream")
        }
        other => RpcError::new(ErrorKind::Stream, Executed::Maybe, format!("the stream failed: {other}")),
    }
}

/// Returns whether the peer has reset the stream.
pub(crate) fn is_reset(failure: &StreamFailure) -> bool {
    matches!(failure, StreamFailure::StreamReset { .. })
}

/// Returns the measurements of a connection's path, which its endpoint updates.
pub(crate) fn path(handle: &Handle) -> Arc<Path> {
    // A closed connection has no path, so this returns a default one without measurements.
    handle.query_event_context(|path: &Arc<Path>| Arc::clone(path)).unwrap_or_default()
}

/// Updates the [`Path`] of each connection.
struct PathWatch {
    idle_timeout: Duration,
}

impl PathWatch {
    fn new(settings: &ConnectionSettings) -> Self {
        Self { idle_timeout: settings.idle_timeout }
    }
}

/// Records the time of a packet on a client. Servers do not call [`Path::has_expired`], so they need not read a clock.
#[inline]
fn record_activity(path: &Path, meta: &ConnectionMeta) {
    if let events::EndpointType::Client { .. } = meta.endpoint_type {
        path.record_activity(meta.timestamp.duration_since_start());
    }
}

impl Subscriber for PathWatch {
    type ConnectionContext = Arc<Path>;

    fn create_connection_context(&mut self, _: &ConnectionMeta, _: &ConnectionInfo<'_>) -> Arc<Path> {
        Arc::default()
    }

    #[inline]
    fn on_recovery_metrics(&mut self, path: &mut Arc<Path>, _: &ConnectionMeta, metrics: &events::RecoveryMetrics<'_>) {
        path.record(metrics.pto_count, metrics.smoothed_rtt, metrics.min_rtt);
    }

    fn on_transport_parameters_received(
        &mut self,
        path: &mut Arc<Path>,
        _: &ConnectionMeta,
        received: &events::TransportParametersReceived<'_>,
    ) {
        path.set_streams_max(received.transport_parameters.initial_max_streams_bidi);
        // The shorter of the two timeouts applies. Zero means no timeout.
        let idle_timeouts = [self.idle_timeout, received.transport_parameters.max_idle_timeout];
        path.set_idle_timeout(idle_timeouts.into_iter().filter(|timeout| !timeout.is_zero()).min().unwrap_or_default());
    }

    fn on_path_created(&mut self, path: &mut Arc<Path>, _: &ConnectionMeta, _: &events::PathCreated<'_>) {
        path.record_address_change();
    }

    #[inline]
    fn on_packet_received(&mut self, path: &mut Arc<Path>, meta: &ConnectionMeta, _: &events::PacketReceived) {
        path.record_received();
        record_activity(path, meta);
    }

    #[inline]
    fn on_tx_stream_progress(&mut self, path: &mut Arc<Path>, _: &ConnectionMeta, progress: &events::TxStreamProgress) {
        path.record_stream_bytes(progress.bytes);
    }

    #[inline]
    fn on_packet_sent(&mut self, path: &mut Arc<Path>, meta: &ConnectionMeta, _: &events::PacketSent) {
        path.send();
        record_activity(path, meta);
    }
}

/// Sends a ping, which the peer acknowledges. Does nothing if the connection is closed, since its streams report that.
pub(crate) fn ping(handle: &Handle) {
    let _ = handle.clone().ping();
}

/// Closes the connection with `code`.
pub(crate) fn close(handle: &Handle, code: CloseCode) {
    handle.close(application::Error::from(code.number()));
}

fn io_provider(socket: UdpSocket, settings: &ConnectionSettings) -> io::Result<udp::Provider> {
    let system = SockRef::from(&socket);
    if system.recv_buffer_size()? < RECEIVE_BUFFER_BYTES {
        // The system may grant a smaller buffer: Linux limits it to `net.core.rmem_max`.
        let _ = system.set_recv_buffer_size(RECEIVE_BUFFER_BYTES);
    }
    let provider = udp::Provider::new(socket, settings.max_mtu.unwrap_or(MTU_MAX_LOOPBACK))?;
    Ok(provider.with_busy_polling(settings.busy_polling))
}

/// Decides the largest MTU to probe for on each path.
struct MtuByPath {
    /// The configured maximum MTU, which applies to all paths.
    configured: Option<u16>,
}

impl mtu::Endpoint for MtuByPath {
    fn on_path(&mut self, path: &mtu::PathInfo<'_>, endpoint: mtu::Config) -> Option<mtu::Config> {
        let remote = SocketAddr::from(path.remote_address.clone()).ip().to_canonical();
        if self.configured.is_some() || remote.is_loopback() {
            return None;
        }
        // Few paths outside of loopback support a larger MTU, and probing for one costs about two dozen packets.
        let max_mtu = MTU_MAX_NETWORK.min(endpoint.max_mtu().into());
        mtu::Config::builder().with_max_mtu(max_mtu).ok()?.build().ok()
    }
}

/// Returns the flow-control windows of an endpoint. `connection` is the default window of a connection, in bytes.
fn windows(settings: &ConnectionSettings, connection: u32) -> Windows {
    Windows {
        connection: settings.connection_window_bytes.unwrap_or(connection).into(),
        stream: settings.stream_window_bytes.unwrap_or(STREAM_WINDOW_BYTES).into(),
    }
}

fn limits(settings: &ConnectionSettings, handshake_timeout: Duration, windows: Windows) -> Result<Limits, RpcError> {
    let mut limits = Limits::new()
        .with_max_idle_timeout(settings.idle_timeout)
        .and_then(|limits| limits.with_max_handshake_duration(handshake_timeout))
        .and_then(|limits| limits.with_max_open_local_bidirectional_streams(settings.quic_streams_max()))
        .and_then(|limits| limits.with_max_open_local_unidirectional_streams(RESPONSE_STREAMS_MAX))
        .and_then(|limits| limits.with_max_open_remote_bidirectional_streams(settings.quic_streams_max()))
        .and_then(|limits| limits.with_max_open_remote_unidirectional_streams(RESPONSE_STREAMS_MAX))
        .map_err(refused)?;
    if let Some(interval) = settings.keep_alive_interval {
        limits = limits.with_max_keep_alive_period(interval).map_err(refused)?;
    }
    limits
        .with_data_window(windows.connection)
        .and_then(|limits| limits.with_max_send_buffer_size(SEND_BUFFER_BYTES))
        .and_then(|limits| limits.with_bidirectional_local_data_window(windows.stream))
        .and_then(|limits| limits.with_bidirectional_remote_data_window(windows.stream))
        .and_then(|limits| limits.with_unidirectional_data_window(windows.stream))
        .map_err(refused)
}

fn refused(error: impl std::fmt::Display) -> RpcError {
    RpcError::new(ErrorKind::Configuration, Executed::No, format!("invalid QUIC configuration: {error}"))
}

fn no_socket(error: impl std::fmt::Display) -> RpcError {
    RpcError::new(ErrorKind::Io, Executed::No, format!("the UDP socket is unusable: {error}"))
}

/// The maximum number of streams that a server may have open for large responses.
///
/// s2n-quic also permits this many new streams per round trip.
const RESPONSE_STREAMS_MAX: u64 = 1024;

/// The maximum MTU to probe for outside of loopback, which is the MTU of Ethernet.
const MTU_MAX_NETWORK: u16 = 1500;

/// The maximum MTU to probe for on loopback. One system call sends up to 64 KiB, which is four packets of this size.
/// Compared with jumbo frames, calls of 1 KiB were up to a sixth faster and calls of 16 KiB up to a seventh. An MTU of
/// 32,000 bytes was no faster (`benches/peers`, 64 in flight).
const MTU_MAX_LOOPBACK: u16 = 16_000;

/// The size of the receive buffer to request for a socket. One large message overflows Linux's default of 208 KiB,
/// which holds only two or three batches of packets. Each overflow loses a whole batch. With the default, streams of
/// small items reached only 40% of the throughput, and large messages only half (`benches/peers`, one core each).
const RECEIVE_BUFFER_BYTES: usize = 4 * 1024 * 1024;

/// The assumed size of a simulated socket's receive buffer, which never overflows.
#[cfg(feature = "simulation")]
const SIMULATED_BUFFER_BYTES: usize = usize::MAX;

/// The default flow-control window for all responses on a connection, as set by the client. It has room for 57 streams
/// that the application does not read, because up to a tenth of the window is not announced. s2n-quic's default has
/// room for only three.
const CONNECTION_WINDOW_BYTES: u32 = 64 * 1024 * 1024;

/// The default flow-control window for one stream. A peer never has more data than this in transit, because its send
/// buffer has the same size.
const STREAM_WINDOW_BYTES: u32 = SEND_BUFFER_BYTES;

/// The default flow-control window for all requests on a connection, as set by the server. It has room for 16 streams
/// whose handlers do not read, and for one that makes progress.
const REQUESTS_WINDOW_BYTES: u32 = 18 * STREAM_WINDOW_BYTES;

/// The size of a stream's send buffer. It permits 10 MB/s with a round-trip time of 100 ms. Each response stream that
/// is not read takes this much memory, so s2n-quic's default of 4 MiB would be too expensive.
const SEND_BUFFER_BYTES: u32 = 1024 * 1024;

/// The error code `CONNECTION_REFUSED` (RFC 9000, section 20.1).
const CONNECTION_REFUSED: u64 = 0x02;

/// The error code for the TLS alert `no_application_protocol` (RFC 7301).
const TLS_NO_APPLICATION_PROTOCOL: u64 = 0x100 + 120;
