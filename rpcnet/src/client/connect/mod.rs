//! Connects to a server and exchanges hello frames.

mod happy_eyeballs;
mod hedged;
mod reachability;

use std::{
    fmt::Write as _,
    net::SocketAddr,
    sync::{Arc, Weak},
    time::Duration,
};

use bytes::{BufMut, BytesMut};
use tokio::{
    runtime::Handle as Runtime,
    time::{Instant, sleep_until, timeout},
};

use super::{
    connection::{CLOSE_GRACE, Connection, Handshake, port_unreachable_error, watch_port_unreachable},
    load_reports::LoadReports,
};
use crate::{
    ClientConfig, ErrorKind, Executed, RpcError, Target,
    config::ClientSettings,
    proto::{CloseCode, FrameKind, Hello, StreamKind, VERSION},
    transport::{
        endpoint::{Endpoint, has_fixed_port},
        frames::{FrameReceiver, FrameSender},
        quic::{self, Connection as QuicConnection, Handle, Refusals, connection_error},
        tls,
    },
};
use happy_eyeballs::connect_to_first;
pub(super) use hedged::connect_hedged;
use reachability::{reachable, unreachable_error};

/// Connects to the first address of `target` that responds. Returns the connection, and the total duration, including
/// name resolution.
pub(super) async fn connect(
    target: &Target,
    config: &ClientConfig,
    load_reports: &LoadReports,
) -> Result<(Arc<Connection>, Duration), RpcError> {
    let (limit, started) = (config.settings().connect_timeout, Instant::now());
    let mut failures = Vec::new();
    let connected = match timeout(limit, connect_to_any(target, config, load_reports, &mut failures)).await {
        Ok(connected) => connected,
        Err(_) => Err(all_failed(target, &failures, Some(&no_response(limit)))),
    };
    let connection = connected.map_err(|error| error.with_executed(Executed::No))?;
    Ok((connection, started.elapsed()))
}

/// Returns the error of attempts that have timed out.
pub(super) fn timed_out(target: &Target, limit: Duration) -> RpcError {
    all_failed(target, &[], Some(&no_response(limit)))
}

fn no_response(limit: Duration) -> String {
    format!("no response within {limit:?}: check that an rpcnet server listens there and that firewalls allow UDP")
}

async fn connect_to_any(
    target: &Target,
    config: &ClientConfig,
    load_reports: &LoadReports,
    failures: &mut Failures,
) -> Result<Arc<Connection>, RpcError> {
    let addrs = resolve(target, config).await?;
    for addr in &addrs {
        config.check_target(*addr)?;
    }
    let addrs = reachable(config.settings().bind_addr, addrs).map_err(|error| error.at(target))?;
    let connected = connect_to_first(&addrs, |addr| connect_to(addr, target, config, load_reports), failures).await;
    connected.ok_or_else(|| all_failed(target, failures, None))
}

async fn connect_to(
    addr: SocketAddr,
    target: &Target,
    config: &ClientConfig,
    load_reports: &LoadReports,
) -> Result<Arc<Connection>, RpcError> {
    let settings = config.settings();
    let server_name = settings.server_name.clone().unwrap_or_else(|| target.server_name());
    tls::check_server_name(&server_name)?;
    let endpoint = Endpoint::for_connection(addr, config).await?;
    let refusals = endpoint.refusals(addr);
    let mut attempt = Attempt { endpoint: Arc::downgrade(&endpoint), started: Instant::now() };
    let connected = tokio::select! {
        connected = endpoint.connect(addr, &server_name) => connected,
        () = refusals.refused() => {
            endpoint.end();
            return Err(port_unreachable_error("check that the server is running and that the port is correct"));
        }
        error = refusals.unreachable() => {
            endpoint.end();
            return Err(unreachable_error(settings.bind_addr, error));
        }
    };
    attempt.endpoint = Weak::new();
    let connection = connected?;
    let handle = endpoint.close_with_runtime(connection.handle());
    let endpoint = has_fixed_port(settings).then_some(endpoint);
    let path = quic::path(&handle);
    let opening = open(connection, Arc::clone(&handle), endpoint, refusals.clone(), settings, load_reports);
    tokio::select! {
        opened = opening => opened.map_err(|error| match error.kind() {
            // A truncated stream counts as a refusal, because a server that is shutting down drops its streams before
            // it closes the connection.
            ErrorKind::Truncated => error.by_refusal(),
            _ => error,
        }),
        error = watch_port_unreachable(&path, || quic::ping(&handle), || refusals.refused()) => Err(error),
    }
}

/// An attempt to connect. If it is dropped before it has ended, it closes its socket, because QUIC would continue the
/// attempt until the connect timeout.
struct Attempt {
    endpoint: Weak<Endpoint>,
    started: Instant,
}

impl Drop for Attempt {
    fn drop(&mut self) {
        if let (Some(endpoint), Ok(runtime)) = (self.endpoint.upgrade(), Runtime::try_current()) {
            let end = (self.started + CLOSING_TIME).max(Instant::now() + CLOSE_GRACE);
            runtime.spawn(async move {
                // If the server has just accepted the connection, QUIC tells it that the connection is closed.
                sleep_until(end).await;
                endpoint.end();
            });
        }
    }
}

/// Exchanges hello frames and opens the connection.
async fn open(
    mut connection: QuicConnection,
    handle: Arc<Handle>,
    endpoint: Option<Arc<Endpoint>>,
    refusals: Refusals,
    settings: &ClientSettings,
    load_reports: &LoadReports,
) -> Result<Arc<Connection>, RpcError> {
    connection.keep_alive(settings.connection.keep_alive_interval.is_some()).map_err(connection_error)?;
    // The limit of concurrent calls from the server is 0, because servers make no calls to clients.
    let hello = Hello::new(0, settings.message_bytes_max as u64)
        .with_rows(true)
        .with_compression(settings.connection.compression);
    let hello = if load_reports.is_enabled() { hello.with_load_reports() } else { hello };
    #[cfg(feature = "reflection")]
    let hello = hello.with_schemas();
    let handshake = Handshake { endpoint, ..exchange_hellos(connection, handle, &hello).await? };
    Connection::open(handshake, refusals, settings, load_reports).await
}

/// Opens the control stream, sends the client's hello and waits for the server's.
async fn exchange_hellos(
    mut connection: QuicConnection,
    handle: Arc<Handle>,
    own: &Hello,
) -> Result<Handshake, RpcError> {
    let stream = connection.open_bidirectional_stream().await.map_err(connection_error)?;
    let (receive, send) = quic::split(stream);
    let mut send = FrameSender::new(send);
    let mut opening = BytesMut::new();
    opening.put_u8(StreamKind::Control.byte());
    own.put(&mut opening);
    send.send(opening.freeze()).await?;
    // The hello is the client's only frame on this stream. Closing the stream now saves the server a buffer.
    send.finish()?;
    let mut frames = FrameReceiver::opened(receive);
    let payload = frames.payload_of(FrameKind::Hello).await?;
    let hello = Hello::read(&payload)?;
    if !hello.supports(VERSION) {
        quic::close(&handle, CloseCode::Version);
        let message = format!(
            "unsupported protocol version: the server supports versions {} to {}, this client {VERSION}; update the \
             older side",
            hello.version_min, hello.version_max
        );
        return Err(RpcError::new(ErrorKind::Protocol, Executed::No, message));
    }
    Ok(Handshake {
        connection,
        handle,
        control: frames,
        hello,
        #[cfg(feature = "reflection")]
        schemas: crate::proto::read_schemas(&payload),
        endpoint: None,
    })
}

async fn resolve(target: &Target, config: &ClientConfig) -> Result<Vec<SocketAddr>, RpcError> {
    #[cfg(feature = "simulation")]
    if config.settings().connection.simulated_network {
        return target.resolve_simulated().await;
    }
    let _ = config;
    target.resolve().await
}

/// Returns the error for a target that has no reachable address. `pending` describes addresses that have not responded
/// yet.
fn all_failed(target: &Target, failures: &[(SocketAddr, RpcError)], pending: Option<&str>) -> RpcError {
    // The kind is taken from the most informative error: an error from a server, otherwise an error from a host on
    // which no server is running, otherwise an error for an address that this machine can't reach.
    let rank = |error: &RpcError| (error.kind() == ErrorKind::Io, error.is_refusal());
    let Some((_, first)) = failures.iter().min_by_key(|(_, error)| rank(error)) else {
        let reason = pending.unwrap_or("the name has no address");
        return RpcError::new(ErrorKind::Connection, Executed::No, format!("{target}: {reason}"));
    };
    if failures.len() == 1 && pending.is_none() {
        return first.clone().at(target);
    }
    let mut message = format!("no address of {target} is reachable");
    for (addr, error) in failures {
        // Writing to a string can't fail.
        let _ = write!(message, "; {addr}: {error}");
    }
    if let Some(pending) = pending {
        let _ = write!(message, "; other addresses: {pending}");
    }
    let error = RpcError::new(first.kind(), Executed::No, message);
    if pending.is_none() && first.is_refusal() { error.by_refusal() } else { error }
}

/// The addresses that could not be reached, each with its error.
type Failures = Vec<(SocketAddr, RpcError)>;

/// How long after its start the socket of an abandoned attempt stays open.
const CLOSING_TIME: Duration = Duration::from_secs(1);
