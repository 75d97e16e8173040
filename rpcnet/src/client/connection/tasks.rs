//! The background tasks of a connection.

use std::{
    convert::Infallible,
    future::{Future, pending},
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use tokio::{
    sync::{Notify, Semaphore},
    task::JoinSet,
    time::sleep,
};

use super::{
    age::ConnectionAge,
    large::read_head,
    liveness::{Silence, watch_liveness},
    port_unreachable::watch_port_unreachable,
};
use crate::{
    ErrorKind, RpcError,
    call::Response,
    client::{
        lane::{Driver, Lane, LanePool, PooledLane, lane_count},
        load_reports::LoadReports,
        permits::CallPermits,
    },
    config::CurrentCertificates,
    error::executed_by,
    proto::{CloseCode, Compression, Frame, FrameKind, GoAway, ProtocolError, ResponseHead, StreamKind, read_lane},
    transport::{
        endpoint::check_certificates,
        frames::FrameReceiver,
        path::Path,
        quic::{self, Handle, ReceiveStream, Refusals, StreamAcceptor, connection_error},
    },
};

/// Sends and receives on a lane until it ends. Then closes the connection, unless the server has ended the lane because
/// it is shutting down.
#[expect(clippy::manual_async_fn, reason = "an `async fn` would store its arguments twice")]
pub(super) fn run_lane(handle: Handle, mut driver: Driver, lanes: Arc<LanePool>) -> impl Future<Output = ()> + Send {
    async move {
        let error = driver.run().await;
        // The connection stays open if it is draining, because a server that shuts down ends each lane before it closes
        // the connection.
        if error.kind() != ErrorKind::Draining {
            close(&handle, &lanes, &error);
        }
    }
}

/// The inputs for detecting a dead connection.
pub(super) struct Liveness {
    pub(super) permits: Arc<CallPermits>,
    pub(super) path: Arc<Path>,
    pub(super) probe_interval: Option<Duration>,
    /// `None` if the connection closes as soon as the server is silent.
    pub(super) silence: Option<Arc<Silence>>,
    /// The age limit of the connection. `None` if the age is not limited.
    pub(super) age: Option<Box<ConnectionAge>>,
    pub(super) refusals: Refusals,
    pub(super) certificates: Arc<CurrentCertificates>,
}

/// The background task of a connection. It detects a dead connection, receives large responses, reads the control
/// stream, and opens further lanes. Each lane has its own task.
pub(super) struct Tasks {
    pub(super) liveness: Liveness,
    pub(super) responses: Responses,
    pub(super) lane_count: Option<usize>,
}

impl Tasks {
    /// Runs until one of the tasks fails, and then closes the connection.
    #[expect(clippy::manual_async_fn, reason = "an `async fn` would store its arguments twice")]
    pub(super) fn run(
        self,
        mut acceptor: StreamAcceptor,
        mut control: FrameReceiver,
    ) -> impl Future<Output = ()> + Send {
        async move {
            let Self { liveness, responses, .. } = &self;
            let Liveness { permits, path, probe_interval, silence, age, refusals, certificates } = liveness;
            let Responses { lanes, handle, .. } = responses;
            let ping = || quic::ping(handle);
            let dead_path = async {
                match silence {
                    Some(silence) => {
                        let abandon = |error: &RpcError| lanes.abandon_idempotent(error);
                        silence.watch(permits, path, *probe_interval, ping, abandon).await
                    }
                    None => watch_liveness(permits, path, *probe_interval, ping).await,
                }
            };
            let error = tokio::select! {
                error = dead_path => error,
                error = watch_port_unreachable(path, ping, || refusals.refused()) => error,
                error = responses.accept(&mut acceptor) => error,
                error = read_control(&mut control, permits) => error,
                Err(error) = self.open_lanes() => error,
                Some(error) = replace_when_old(permits, age.as_deref()) => error,
                never = watch_certificates(certificates) => match never {},
            };
            close(handle, lanes, &error);
        }
    }

    /// Opens the other lanes when calls overlap for the first time.
    async fn open_lanes(&self) -> Result<Infallible, RpcError> {
        let Responses { lanes, load_reports, handle, .. } = &self.responses;
        let Liveness { permits, path, .. } = &self.liveness;
        lanes.wait_overlap().await;
        let mut others = Vec::new();
        for _ in 1..self.lane_count.unwrap_or_else(|| lane_count(path.min_rtt())) {
            let (lane, driver) = open_lane(&mut handle.clone(), permits, path, load_reports).await?;
            tokio::spawn(run_lane(handle.clone(), driver, Arc::clone(lanes)));
            others.push(lane);
        }
        lanes.add(others);
        pending().await
    }
}

/// Opens the stream of a lane. Nothing is sent before its driver runs.
pub(super) async fn open_lane(
    handle: &mut Handle,
    permits: &Arc<CallPermits>,
    path: &Arc<Path>,
    load_reports: &LoadReports,
) -> Result<(PooledLane, Driver), RpcError> {
    let stream = handle.open_bidirectional_stream().await.map_err(connection_error)?;
    let (receive, send) = quic::split(stream);
    let lane = (send.id(), Lane::new(Arc::clone(permits), Arc::clone(path)));
    let head = Bytes::copy_from_slice(&[StreamKind::Lane.byte()]);
    let driver = Driver::new(Arc::clone(&lane.1), (receive, send), head, load_reports.clone());
    Ok((lane, driver))
}

/// Closes a connection. Calls in flight fail with `error`.
pub(super) fn close(handle: &Handle, lanes: &LanePool, error: &RpcError) {
    if quic::has_ended(handle) {
        // The connection is closed already. Each lane still delivers the responses that have arrived, and then fails by
        // itself.
        return;
    }
    // The reason is set before the connection is closed, so that callers that notice the closed connection can read it.
    lanes.refuse(error);
    let code = if error.kind() == ErrorKind::Protocol { CloseCode::Protocol } else { CloseCode::Done };
    quic::close(handle, code);
    // The lanes are closed after the connection. No more packets are sent then, so the lanes can tell which requests
    // were never sent.
    lanes.close(error);
}

async fn replace_when_old(permits: &CallPermits, age: Option<&ConnectionAge>) -> Option<RpcError> {
    Some(age?.replace(permits).await)
}

/// Loads changed certificate files, and warns before the client's own certificate expires. The server does not check it
/// again while the connection is open, so the next connection would fail without a warning.
async fn watch_certificates(certificates: &Arc<CurrentCertificates>) -> Infallible {
    if certificates.load().identity.is_none() {
        return pending().await;
    }
    // This future is boxed, because few clients have a certificate, and it would make all connections larger.
    let checks = Box::pin(async {
        loop {
            match certificates.wait_for_turn() {
                Some(wait) => sleep(wait).await,
                None => check_certificates(certificates).await,
            }
        }
    });
    checks.await
}

/// Reads the control stream until the connection ends. The server sends only pongs and a go-away frame there.
async fn read_control(frames: &mut FrameReceiver, permits: &CallPermits) -> RpcError {
    loop {
        match frames.next().await {
            Ok(Some(Frame { kind: FrameKind::Pong, .. })) => {}
            Ok(Some(Frame { kind: FrameKind::GoAway, payload })) => match GoAway::read(&payload) {
                Ok(GoAway { time_left_ms }) => {
                    tracing::debug!(time_left_ms, "the server is shutting down");
                    permits.close();
                }
                Err(error) => return error.into(),
            },
            Ok(Some(Frame { kind, .. })) => return ProtocolError::UnexpectedFrame { kind: kind.byte() }.into(),
            Ok(None) => return ProtocolError::Truncated.into(),
            Err(error) => return error,
        }
    }
}

/// Receives the responses that are too large for a lane. Each of them arrives on its own QUIC stream.
#[derive(Clone)]
pub(super) struct Responses {
    lanes: Arc<LanePool>,
    load_reports: LoadReports,
    message_bytes_max: usize,
    compression: Compression,
    handle: Handle,
    waiting: Arc<WaitingStreams>,
}

/// The response streams that wait because an earlier stream with the same call id still seems to be open. The reset of
/// the earlier stream may have been lost.
struct WaitingStreams {
    /// Notified when a response stream has ended.
    ended: Notify,
    /// Permits for waiting for `ended`. They limit how many streams are woken each time. A server could otherwise keep
    /// the client busy by opening many streams with the same call id, and then ending streams of other calls.
    woken: Semaphore,
}

impl WaitingStreams {
    fn new() -> Self {
        Self { ended: Notify::new(), woken: Semaphore::new(WOKEN_AT_ONCE) }
    }

    /// Waits until no other stream for the call is open. Returns `false` if the call expects no response.
    async fn begin(&self, lane: &Lane, call_id: u32, stream: u64) -> bool {
        let mut permit = None;
        loop {
            // Created before the check, so that the end of a stream is noticed even while this waits for a permit.
            let ended = self.ended.notified();
            match lane.begin_stream(call_id, stream) {
                // An earlier stream for this call still seems to be open, because its reset may not have arrived yet.
                // The new stream waits, and QUIC's flow control limits its unread data.
                Some(false) => {
                    if permit.is_none() {
                        permit = self.woken.acquire().await.ok();
                    }
                    ended.await;
                }
                begun => return begun.is_some(),
            }
        }
    }

    /// Wakes waiting streams after a stream has ended.
    fn notify(&self) {
        self.ended.notify_waiters();
    }
}

impl Responses {
    pub(super) fn new(
        lanes: Arc<LanePool>,
        load_reports: LoadReports,
        message_bytes_max: usize,
        compression: Compression,
        handle: Handle,
    ) -> Self {
        let waiting = Arc::new(WaitingStreams::new());
        Self { lanes, load_reports, message_bytes_max, compression, handle, waiting }
    }

    async fn accept(&self, acceptor: &mut StreamAcceptor) -> RpcError {
        let mut streams = JoinSet::<Result<(), RpcError>>::new();
        loop {
            tokio::select! {
                // Finished tasks are removed first, so that they do not accumulate while streams arrive quickly.
                biased;
                Some(ended) = streams.join_next() => match ended {
                    Ok(Err(error)) if error.kind() == ErrorKind::Protocol => return error,
                    _ => {}
                },
                accepted = acceptor.accept_receive_stream() => match accepted {
                    Ok(Some(stream)) => {
                        streams.spawn(self.clone().receive(stream.into()));
                    }
                    Ok(None) => return quic::why_closed(&self.handle),
                    Err(failure) => return connection_error(failure),
                },
            }
        }
    }

    /// Reads one response and passes it to its call.
    async fn receive(self, stream: ReceiveStream) -> Result<(), RpcError> {
        let stream_id = stream.id();
        let mut frames = FrameReceiver::opened(stream);
        let kind = frames.kind().await?;
        if kind != StreamKind::Response {
            return Err(ProtocolError::UnknownStream { kind: kind.byte() }.into());
        }
        let lane = match frames.next().await? {
            Some(Frame { kind: FrameKind::Lane, payload }) => self.lanes.by_id(read_lane(&payload)?),
            _ => None,
        };
        let lane = lane.ok_or(ProtocolError::UnknownStream { kind: kind.byte() })?;
        let head = read_head(&mut frames).await?;
        if !self.waiting.begin(lane, head.call_id, stream_id).await {
            // The call expects no response. Either the response has already arrived on the lane, and the reset of this
            // stream is late, or the response was never requested and must not be buffered.
            return Ok(());
        }
        let result = self.complete(&mut frames, stream_id, lane, head).await;
        self.waiting.notify();
        result
    }

    /// Reads the message and completes the call.
    async fn complete(
        &self,
        frames: &mut FrameReceiver,
        stream: u64,
        lane: &Lane,
        head: ResponseHead,
    ) -> Result<(), RpcError> {
        let call_id = head.call_id;
        let is_needed = || lane.needs_stream(call_id, stream);
        let gave_up = || RpcError::new(ErrorKind::Cancelled, executed_by(head.status), "the caller has given up");
        let message = tokio::select! {
            biased;
            message = frames.message_counted(self.message_bytes_max, |_| {
                if is_needed() { Ok(()) } else { Err(gave_up()) }
            }) => message,
            // A server may stop in the middle of the message. This releases the memory of the first part.
            () = until_unneeded(is_needed) => Err(gave_up()),
        };
        // If the caller has given up, the response is read to its end and discarded. If the client stopped the stream
        // instead, the server would repeat the response on the lane.
        let is_discarded = message.is_err() && !is_needed() && frames.discard().await.is_ok();
        let response = match message {
            Ok(message) => Response::from_stream(head, message, self.compression, self.message_bytes_max),
            Err(error) if is_discarded => Err(error),
            Err(error) if error.kind() == ErrorKind::MessageTooLarge => {
                Err(error.with_executed(executed_by(head.status)))
            }
            // The server has reset this stream and will respond on the lane instead.
            Err(error) => {
                lane.abort_stream(call_id, stream);
                return Err(error);
            }
        };
        self.load_reports.on_response();
        lane.complete_stream(call_id, stream, response);
        Ok(())
    }
}

/// Waits until `is_needed` returns `false`, which it checks once a second.
async fn until_unneeded(is_needed: impl Fn() -> bool) {
    while is_needed() {
        sleep(Duration::from_secs(1)).await;
    }
}

/// The maximum number of waiting response streams that are woken when another one ends. There are rarely more, because
/// a stream waits only if the reset of an earlier one was lost. Additional streams wait a little longer.
const WOKEN_AT_ONCE: usize = 16;

#[cfg(test)]
mod tests {
    use std::{
        sync::atomic::{AtomicUsize, Ordering},
        task::{Context, Wake, Waker},
    };

    use tokio::time::Instant;

    use super::*;
    use crate::{
        client::lane::{Exchange, LaneRequest, Timers},
        proto::Fields,
    };

    /// A waker that counts how often it is used.
    #[derive(Default)]
    struct Wakes(AtomicUsize);

    impl Wake for Wakes {
        fn wake(self: Arc<Self>) {
            self.0.fetch_add(1, Ordering::Relaxed);
        }
    }

    #[test]
    fn end_of_a_response_stream_wakes_few_others_but_all_get_their_turn() {
        let permits = Arc::new(CallPermits::new(1));
        let lane = Lane::new(Arc::clone(&permits), Arc::default());
        let timers = Timers { deadline: Instant::now() + Duration::from_secs(60), wake_at: None };
        let request = LaneRequest {
            method_id: 1,
            timers,
            time_left_ms: 60_000,
            is_idempotent: false,
            fields: &Fields::default(),
            message: &[],
        };
        let permit = permits.try_acquire().expect("it is open");
        let _call = lane.submit(permit, &request, Waker::noop()).expect("it is open");
        lane.exchange(&mut Exchange::default(), &Context::from_waker(Waker::noop())).expect("no responses");
        assert_eq!(lane.begin_stream(0, 100), Some(true));

        let (streams, wakes) = (WaitingStreams::new(), Arc::new(Wakes::default()));
        let waker = Waker::from(Arc::clone(&wakes));
        let mut cx = Context::from_waker(&waker);
        let mut waiting: Vec<_> = (0..100).map(|stream| Box::pin(streams.begin(&lane, 0, stream))).collect();
        waiting.retain_mut(|stream| stream.as_mut().poll(&mut cx).is_pending());
        for left in (0..100).rev() {
            (0..=100).for_each(|stream| lane.abort_stream(0, stream));
            wakes.0.store(0, Ordering::Relaxed);
            streams.notify();
            assert!((1..=WOKEN_AT_ONCE).contains(&wakes.0.load(Ordering::Relaxed)));
            waiting.retain_mut(|stream| stream.as_mut().poll(&mut cx).is_pending());
            assert_eq!(waiting.len(), left);
        }
    }
}
