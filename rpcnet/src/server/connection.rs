//! Serves one connection: its control stream, its [lanes](StreamKind::Lane), and the calls that have their own QUIC
//! streams.

use std::{
    future::{Future, pending, poll_fn},
    mem,
    pin::Pin,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use bytes::BytesMut;
use tokio::{
    task::{JoinError, JoinSet},
    time::{Instant, MissedTickBehavior, sleep_until, timeout},
};
use tracing::Level;

use super::{
    connection_age::wait_replaced,
    drain::wait_drained,
    lane::Lane,
    large_call,
    memory::{MemoryReservation, STALL_CHECKS},
    message_bytes::MessageBytes,
    rate_limit::RateLimiter,
    refusals::Refusal,
    shared::{ConnectionShared, ServerShared},
    streaming,
    turns::AcceptTurns,
    unread::UnreadMemory,
};
use crate::{
    ErrorKind, RpcError,
    lifecycle::{CountGuard, Phase},
    proto::{CloseCode, Frame, FrameKind, GoAway, Hello, ProtocolError, StreamKind, VERSION, put_frame},
    transport::{
        frames::{FrameReceiver, FrameSender},
        quic::{
            self, BidirectionalStream, Connection, ConnectionFailure, SendStream, SocketHandle, StreamAcceptor,
            connection_error,
        },
        tls::ClientCertificate,
    },
};

/// Serves a connection until either side closes it.
pub(crate) async fn serve(
    connection: Connection,
    socket: SocketHandle,
    server: Arc<ServerShared>,
    message_bytes: Arc<MessageBytes>,
) {
    let life = Arc::clone(&server);
    let counted = life.life.open_connection();
    let Some(peer) = quic::handshake_addr(&connection.handle()) else {
        return;
    };
    let (handle, acceptor) = connection.split();
    if counted.number() > life.config.settings().limits.max_connections {
        life.refuse_connection(peer);
        // Several IO threads may each have admitted a client when there was room for only one more.
        return quic::close(&handle, CloseCode::Done);
    }
    let certificate = ClientCertificate::new(&server.config, quic::take_certificates(&handle));
    let shared = Arc::new(ConnectionShared::new(server, handle, peer, certificate, message_bytes));
    shared.server.connections.add(&shared);
    let code = tokio::select! {
        (code, reason) = accept_streams(Arc::clone(&shared), acceptor) => {
            log_end(&shared, code, &reason);
            if shared.was_out_of_memory() {
                shared.server.blocked_addresses.record(peer.ip());
            }
            code
        }
        code = wait_drained(&shared, &socket) => code,
        code = wait_replaced(&shared) => code,
    };
    quic::close(&shared.handle, code);
}

/// Logs the end of a connection: as a refusal if the client has violated the protocol or sent no hello in time,
/// otherwise at debug level.
fn log_end(shared: &ConnectionShared, code: CloseCode, reason: &str) {
    match code {
        CloseCode::Protocol => {
            shared.server.log_refusal_with(shared.peer, "client disconnected: protocol violation: ", reason);
        }
        CloseCode::HelloTimeout => shared.server.log_refusal_with(shared.peer, "client disconnected: ", reason),
        _ => tracing::debug!(peer = %shared.peer, %reason, "connection ended"),
    }
}

fn log_version(shared: &ConnectionShared, hello: &Hello) {
    shared.server.refusals.count(Refusal::Version);
    let details = format_args!("{} to {}, but this server only {VERSION}", hello.version_min, hello.version_max);
    shared.server.log_refusal_with(shared.peer, "client refused: it supports the protocol versions ", details);
}

/// Why the task of a stream failed.
enum Failure {
    /// Only the stream is affected.
    Stream,
    /// The connection must be closed, with this code and reason.
    Connection(CloseCode, String),
}

impl From<RpcError> for Failure {
    fn from(error: RpcError) -> Self {
        match error.kind() {
            ErrorKind::Protocol => Self::Connection(CloseCode::Protocol, error.to_string()),
            _ => Self::Stream,
        }
    }
}

impl From<ProtocolError> for Failure {
    fn from(error: ProtocolError) -> Self {
        Self::Connection(CloseCode::Protocol, error.to_string())
    }
}

/// Accepts streams until the connection ends or must be closed.
async fn accept_streams(shared: Arc<ConnectionShared>, mut acceptor: StreamAcceptor) -> (CloseCode, String) {
    let mut streams = JoinSet::new();
    let hello_timeout = tokio::time::sleep(shared.server.config.settings().handshake_timeout);
    tokio::pin!(hello_timeout);
    let peer = shared.peer;
    let stall_timeout = shared.server.config.settings().limits.stall_timeout;
    let mut stall_check = tokio::time::interval(stall_timeout / STALL_CHECKS);
    stall_check.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut stalled = None;
    // The minimum progress in bytes that a client must make within the timeout.
    let progress_min = (STALL_BYTES_PER_SECOND * stall_timeout.as_secs() as usize).max(1);
    let path = quic::path(&shared.handle);
    let (mut last_spin_ms, mut _spinning) = (0, None);
    let mut abandoned = RateLimiter::new(ABANDONED_INTERVAL, ABANDONED_BURST);
    let mut turns = AcceptTurns::default();
    let mut unread = UnreadMemory::new(&shared);
    loop {
        // Completed tasks are removed first, since they take memory, and a client may open and end streams faster than
        // one per iteration.
        while let Some(ended) = streams.try_join_next() {
            if let Err((code, reason)) = stream_ended(&shared, ended, &mut abandoned) {
                return (code, reason);
            }
        }
        tokio::select! {
            accepted = next_stream(&mut acceptor, &mut turns, abandoned.next_permitted()) => match accepted {
                Ok(Some(stream)) => {
                    streams.spawn(serve_stream(Arc::clone(&shared), stream));
                    turns.record(&shared.address.turns, || shared.server.addresses.has_others(&shared.address));
                }
                Ok(None) => return (CloseCode::Done, "closed by the client".into()),
                Err(failure) => {
                    if quic::is_timeout(&failure)
                        && let Some(suppressed) = shared.server.log_limit.next_line_at(Level::INFO, "client lost")
                    {
                        tracing::info!(%peer, suppressed, "client lost: no packets within the idle timeout");
                    }
                    return (CloseCode::Done, connection_error(failure).to_string());
                }
            },
            Some(ended) = streams.join_next() => if let Err((code, reason)) = stream_ended(&shared, ended, &mut abandoned) {
                return (code, reason);
            },
            () = &mut hello_timeout, if shared.hello.get().is_none() => {
                return (CloseCode::HelloTimeout, "no hello frame within the handshake timeout".into());
            }
            () = unread.changed() => if !unread.update() {
                shared.note_out_of_memory();
                shared.server.log_refusal(peer, "client disconnected: no memory left for its incomplete stream data");
                return (CloseCode::Stalled, "no memory left for incomplete stream data".into());
            },
            _ = stall_check.tick() => {
                let is_spinning = path.is_spinning(&mut last_spin_ms, stall_check.period());
                _spinning = is_spinning.then(|| CountGuard::begin(&shared.address.spinning));
                if is_spinning && shared.address.spinning.load(Ordering::Relaxed) > SPINNING_MAX {
                    // This blocks the address if it happens repeatedly.
                    shared.note_out_of_memory();
                    let reason = "client disconnected: many connections of its address have a blocked network path";
                    shared.server.log_refusal(peer, reason);
                    return (CloseCode::Stalled, reason.into());
                }
                let is_stalled = shared.memory.is_stalled(&mut stalled, path.stream_bytes(), progress_min);
                if !unread.has_old_gap(progress_min) && !is_stalled {
                    continue;
                }
                shared.server.log_refusal(peer, "client disconnected: stall timeout while sending requests or reading responses");
                return (CloseCode::Stalled, "the client neither reads its responses nor completes its requests".into());
            },
        }
    }
}

/// Accepts the next stream. First waits for the connection's turn, and until `earliest` if it is set.
async fn next_stream(
    acceptor: &mut StreamAcceptor,
    turns: &mut AcceptTurns,
    earliest: Option<Instant>,
) -> Result<Option<BidirectionalStream>, ConnectionFailure> {
    turns.wait().await;
    if let Some(earliest) = earliest {
        sleep_until(earliest).await;
    }
    acceptor.accept_bidirectional_stream().await
}

/// Handles the end of a stream's task. If the connection must be closed, returns the close code and the reason as an
/// error.
fn stream_ended(
    shared: &ConnectionShared,
    ended: Result<Result<(), Failure>, JoinError>,
    abandoned: &mut RateLimiter,
) -> Result<(), (CloseCode, String)> {
    match ended {
        Ok(Ok(())) => Ok(()),
        Ok(Err(Failure::Stream)) => {
            abandoned.record();
            if abandoned.next_permitted().is_some() {
                shared
                    .server
                    .log_refusal(shared.peer, "client throttled: it abandons more than 1,000 calls per second");
            }
            Ok(())
        }
        Ok(Err(Failure::Connection(code, reason))) => Err((code, reason)),
        // Only a bug in this crate can cause a panic here. The connection's state is then unreliable.
        Err(panic) => Err((CloseCode::Protocol, panic.to_string())),
    }
}

/// Serves a stream until it ends.
fn serve_stream(
    shared: Arc<ConnectionShared>,
    stream: BidirectionalStream,
) -> impl Future<Output = Result<(), Failure>> + Send {
    let (receive, send) = quic::split(stream);
    let mut serving = StreamState::Unknown(FrameReceiver::opened(receive), send);
    // This is an `async` block, because it stores the captured stream only once. An `async fn` would store it twice.
    async move {
        serving.read_kind(&shared).await?;
        match &mut serving {
            StreamState::Control(frames, send) => {
                control(&shared, frames, send).await?;
                // The task must keep the control stream open, because its end would end the connection.
                pending().await
            }
            StreamState::Lane(lane) => {
                let open = shared.drain.open_lane(lane.response_queue())?;
                let _memory = reserve_lane(&shared, open.number())?;
                let _counted = CountGuard::begin(&shared.server.lanes);
                let ended_by_client = lane.serve().await?;
                // The timeout is needed because a client may answer pings, but never read its responses.
                let closed = timeout(shared.server.config.settings().limits.stall_timeout, lane.close()).await;
                drop(open);
                if !ended_by_client {
                    // Returning would drop the stream, which asks the client to stop sending. The client might then
                    // fail before it reads its last responses.
                    pending::<()>().await;
                }
                // The connection is closed, because QUIC would otherwise keep the responses, although their memory is
                // no longer reserved. Resetting the stream is no alternative: s2n-quic 1.91 then fails the connection
                // if the responses exceed the client's window.
                closed.map_err(|_| {
                    let reason = "client disconnected: it has ended a stream, but does not read the responses on it";
                    shared.server.log_refusal(shared.peer, reason);
                    Failure::Connection(CloseCode::Stalled, reason.into())
                })
            }
            StreamState::Call(call) => Ok(call.await?),
            StreamState::Unknown(..) | StreamState::Replaced => Ok(()),
        }
    }
}

/// Reserves memory for a lane if the client has more than [`UNCOUNTED_LANES`] open lanes.
fn reserve_lane(shared: &Arc<ConnectionShared>, number: usize) -> Result<Option<MemoryReservation>, Failure> {
    if number <= UNCOUNTED_LANES {
        return Ok(None);
    }
    MemoryReservation::of_stream(shared).map(Some).map_err(|_| {
        let reason = "client disconnected: no memory left for its additional streams";
        shared.server.log_refusal(shared.peer, reason);
        Failure::Connection(CloseCode::Stalled, reason.into())
    })
}

/// The state of a stream, which depends on the stream's kind.
///
/// Streaming and large calls are boxed, because a task has the size of its largest state, and most tasks of a server
/// are idle lanes and control streams.
#[expect(clippy::large_enum_variant, reason = "boxing the large variants saves little, because most tasks use them")]
enum StreamState {
    /// The first byte, which contains the kind, has not arrived.
    Unknown(FrameReceiver, SendStream),
    Control(FrameReceiver, FrameSender),
    Lane(Lane),
    Call(Pin<Box<dyn Future<Output = Result<(), RpcError>> + Send>>),
    /// Placeholder while the state is replaced.
    Replaced,
}

impl StreamState {
    /// Waits for the byte that contains the kind of the stream.
    async fn read_kind(&mut self, shared: &Arc<ConnectionShared>) -> Result<(), Failure> {
        let Self::Unknown(frames, _) = self else {
            return Ok(());
        };
        let kind = shared.in_time(frames.kind()).await?;
        match kind {
            StreamKind::Control if shared.has_control_stream.swap(true, Ordering::Relaxed) => {
                return Err(ProtocolError::SecondControlStream.into());
            }
            StreamKind::Control => {}
            _ if shared.hello.get().is_none() => return Err(ProtocolError::StreamBeforeHello.into()),
            _ => {}
        }
        if let Self::Unknown(frames, send) = mem::replace(self, Self::Replaced) {
            *self = Self::of(kind, Arc::clone(shared), frames, send)?;
        }
        Ok(())
    }

    fn of(
        kind: StreamKind,
        shared: Arc<ConnectionShared>,
        frames: FrameReceiver,
        send: SendStream,
    ) -> Result<Self, ProtocolError> {
        Ok(match kind {
            StreamKind::Control => Self::Control(frames, FrameSender::new(send)),
            StreamKind::Lane => {
                let (receive, reader) = frames.into_parts();
                Self::Lane(Lane::new(shared, receive, send, reader))
            }
            StreamKind::Call => Self::Call(Box::pin(large_call::serve(shared, frames, FrameSender::new(send)))),
            StreamKind::Streaming => Self::Call(Box::pin(streaming::serve(shared, frames, FrameSender::new(send)))),
            StreamKind::Response => return Err(ProtocolError::UnknownStream { kind: kind.byte() }),
        })
    }
}

/// Reads the next frame. First waits until `earliest` if it is set, and for acknowledgements if too many bytes of
/// earlier pongs are unacknowledged.
async fn next_ping(
    frames: &mut FrameReceiver,
    send: &mut FrameSender,
    earliest: Option<Instant>,
) -> Result<Option<Frame>, RpcError> {
    if let Some(earliest) = earliest {
        sleep_until(earliest).await;
    }
    if send.unacknowledged() >= PONGS_BYTES_MAX {
        poll_fn(|cx| send.poll_acknowledged(cx)).await;
    }
    frames.next().await
}

/// Serves the control stream: exchanges hello frames, answers pings, and sends a go-away frame.
async fn control(shared: &ConnectionShared, frames: &mut FrameReceiver, send: &mut FrameSender) -> Result<(), Failure> {
    let hello = match frames.next().await? {
        Some(Frame { kind: FrameKind::Hello, payload }) => Hello::read(&payload)?,
        Some(Frame { kind, .. }) => return Err(ProtocolError::UnexpectedFrame { kind: kind.byte() }.into()),
        None => return Err(ProtocolError::Truncated.into()),
    };
    let settings = shared.server.config.settings();
    let limits = &settings.limits;
    let mut response = BytesMut::new();
    let own = Hello::new(limits.calls_per_connection_max, limits.message_bytes_max as u64)
        .with_rows(hello.supports_rows() && shared.server.router.accepts_rows())
        .with_compression(settings.connection.compression);
    #[cfg(feature = "reflection")]
    let schemas = if hello.wants_schemas() { &*shared.server.schema_versions } else { &[] };
    #[cfg(not(feature = "reflection"))]
    let schemas = &[];
    own.with_node(shared.server.node.load(Ordering::Relaxed)).put_with_schemas(schemas, &mut response);
    if !hello.supports(VERSION) {
        log_version(shared, &hello);
        // The client reads the supported versions and closes the connection. If it does not, the hello timeout closes
        // it.
        return Ok(send.send(response.freeze()).await?);
    }
    // The hello is stored before the response is sent, because the client may open lanes as soon as the response
    // arrives.
    let _ = shared.hello.set(hello); // The hello cannot be set already, since there is only one control stream.
    send.send(response.split().freeze()).await?;
    let mut phase = shared.server.life.watch();
    let path = quic::path(&shared.handle);
    let (mut told, mut ended) = (false, false);
    let mut pings = RateLimiter::new(PING_INTERVAL, PING_BURST);
    loop {
        tokio::select! {
            frame = next_ping(frames, send, pings.next_permitted()), if !ended => match frame? {
                Some(Frame { kind: FrameKind::Ping, payload }) => {
                    put_frame(&mut response, FrameKind::Pong, &payload);
                    pings.record();
                    if pings.next_permitted().is_some() {
                        let reason = "client throttled: it sends more than 10 pings per second";
                        shared.server.log_refusal(shared.peer, reason);
                    }
                }
                Some(Frame { kind, .. }) => return Err(ProtocolError::UnexpectedFrame { kind: kind.byte() }.into()),
                // The client has finished its half of the stream, but still reads.
                None => {
                    ended = true;
                    continue;
                }
            },
            phase = phase.wait_for(|phase| *phase != Phase::Serving), if !told => {
                told = true;
                let until = match phase.as_deref() {
                    Ok(Phase::Draining { until }) => *until,
                    _ => None,
                };
                GoAway::new(until.map(|until| until.saturating_duration_since(Instant::now()))).put(&mut response);
            }
            () = shared.drain.replaced(), if !told => {
                told = true;
                GoAway::new(None).put(&mut response);
            }
            // The connection is close to its limit of address changes, so the client is asked to reconnect from its
            // current address.
            () = path.address_limit_near(), if !told => {
                told = true;
                GoAway::new(None).put(&mut response);
            }
            else => return Ok(()),
        }
        send.send(response.split().freeze()).await?;
    }
}

/// The number of calls with their own QUIC streams that a client may abandon at once. Afterwards, it may abandon one
/// call per [`ABANDONED_INTERVAL`]. Starting such a call costs the server more than the client (compare CVE-2023-44487,
/// HTTP/2 rapid reset).
const ABANDONED_BURST: u32 = 1000;
const ABANDONED_INTERVAL: Duration = Duration::from_millis(1);

/// The number of lanes that each client can open without a memory reservation. Clients with a long round-trip time open
/// this many by default. If these lanes needed reservations, the memory limit would prevent thousands of such clients
/// from connecting.
const UNCOUNTED_LANES: usize = 4;

/// The number of pings that a client may send at once. Afterwards, the server reads one per [`PING_INTERVAL`] (compare
/// CVE-2019-9512, HTTP/2 ping flood).
const PING_BURST: u32 = 100;
const PING_INTERVAL: Duration = Duration::from_millis(100);

/// The maximum size in bytes of unacknowledged pongs. It is enough for a few hundred pongs.
const PONGS_BYTES_MAX: usize = 4096;

/// The minimum rate in bytes per second at which a client must send requests and acknowledge responses. A slower client
/// counts as stalled.
const STALL_BYTES_PER_SECOND: usize = 1024;

/// The maximum number of [spinning](crate::transport::path::Path::is_spinning) connections of an address. So many take
/// little CPU time.
const SPINNING_MAX: usize = 64;
