//! The client's end of a lane, which is a stream that many unary calls share.
//!
//! Callers append requests, and one task sends them and returns the responses. A lone caller sends its request itself.

mod driver;
mod pending;
mod pool;
mod response_future;
mod writer;

use std::{
    future::Future,
    mem,
    pin::Pin,
    sync::Arc,
    task::{self, Poll, Waker},
};

use bytes::BytesMut;
use parking_lot::Mutex;

use super::permits::{CallPermit, CallPermits};
use crate::{
    Context, ErrorKind, Executed, RpcError,
    carrier::Path,
    sys::Instant,
    wire::{Fields, FrameBuffer, ProtocolError, RequestHead, put_cancel, put_void},
};
pub(crate) use driver::Driver;
pub(crate) use pending::CallTimers;
use pending::{CancelAction, Pending, ResponseResult};
pub(crate) use pool::{LanePool, PooledLane, lane_count};
pub use response_future::ResponseFuture;
use writer::Writer;

/// The state that the callers of a lane share with its driver.
#[derive(Debug)]
pub(crate) struct Lane {
    state: Mutex<LaneState>,
    /// `None` unless the lane has a driver. A holder of `state` only tries to lock it.
    writer: Mutex<Option<Writer>>,
    /// The permits for calls, which all lanes of the connection share.
    permits: Arc<CallPermits>,
    path: Arc<Path>,
}

#[derive(Debug, Default)]
struct LaneState {
    pending: Pending,
    /// Frames that have not been passed to the carrier yet.
    out: FrameBuffer,
    /// Batches that may not have left the client yet.
    unsent: UnsentBatches,
    driver: Option<Waker>,
    /// Whether the driver will run again, because it was woken or has more work.
    driver_woken: bool,
    /// The reason why the lane was closed, or `None` while it is open.
    close_reason: Option<RpcError>,
}

/// The batches that were passed to the carrier since the last packet was sent.
#[derive(Clone, Copy, Debug, Default)]
struct UnsentBatches {
    /// The position of the first batch in the data that the lane sends.
    start: u64,
    /// The value of [`Path::sent`] when the first batch was passed to the carrier.
    packets_sent: u32,
}

/// A request to send.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LaneRequest<'a> {
    pub(crate) method_id: u64,
    pub(crate) timers: CallTimers,
    pub(crate) time_left_ms: u32,
    pub(crate) fields: &'a Fields,
    pub(crate) message: &'a [u8],
    /// The forwarded call that must have memory before a large response is sent.
    pub(crate) paced_by: Option<&'a Context>,
    /// Whether the caller runs on another runtime than the connection, whose stream it then must not poll.
    pub(crate) is_elsewhere: bool,
}

impl Lane {
    pub(crate) fn new(permits: Arc<CallPermits>, path: Arc<Path>) -> Arc<Self> {
        Arc::new(Self { state: Mutex::default(), writer: Mutex::default(), permits, path })
    }

    /// Appends a request to the next batch. The response wakes `waker`, unless the call has been polled with another
    /// waker since.
    #[inline]
    pub(crate) fn submit(
        &self,
        permit: CallPermit<'_>,
        request: &LaneRequest<'_>,
        waker: &Waker,
    ) -> Result<PendingCall<'_>, RpcError> {
        let mut state = self.state.lock();
        if let Some(error) = &state.close_reason {
            let error = error.clone().with_executed(Executed::No);
            drop(state);
            // The permits are closed here because the caller checks them next, and the task that closes the lane may
            // not have closed them yet.
            self.permits.close_after(&error);
            return Err(error);
        }
        // The permit stays in use until the id of the call is free again.
        permit.forget();
        let state_ref = &mut *state;
        let head = (state_ref.pending.next_id(), request.time_left_ms, request.method_id);
        let at = state_ref.out.position();
        RequestHead::put_parts(head, request.fields, state_ref.out.end(), request.message);
        let due_before = state_ref.pending.next_due();
        let id = state_ref.pending.insert(waker, request.timers, at);
        if let Some(call) = request.paced_by {
            state_ref.pending.pace(id, call.clone());
        }
        let driver = if due_before.is_none_or(|due| request.timers.due() < due) {
            // The driver has to set an earlier timer, even while it waits for the carrier.
            state_ref.driver_woken = true;
            let driver = state_ref.driver.clone();
            drop(state);
            driver
        } else {
            self.send_if_alone(state, request)
        };
        wake(driver);
        Ok(PendingCall { lane: self, id, stage: Stage::Waiting })
    }

    /// Completes calls whose responses have arrived, ends expired ones, and takes the next batch if the last one was
    /// sent.
    ///
    /// # Errors
    ///
    /// Returns an error if a response belongs to no call, or to a call whose request was not sent. All other responses
    /// are delivered.
    pub(crate) fn exchange(&self, exchange: &mut Exchange, cx: &task::Context<'_>) -> Result<(), ProtocolError> {
        let mut outcome = Ok(());
        let mut state = self.state.lock();
        let state_ref = &mut *state;
        for (id, response) in exchange.responses.drain(..) {
            // A server can prevent requests from being sent by flow control. If it could complete their calls anyway,
            // the requests would accumulate in the lane.
            let completed = if state_ref.pending.was_sent(id, state_ref.out.taken()) {
                state_ref.pending.complete(id, response)
            } else {
                Err(ProtocolError::UnexpectedResponse { id })
            };
            match completed {
                Ok(Some(waker)) => exchange.wakers.push(waker),
                Ok(None) => {}
                Err(error) => outcome = Err(error),
            }
        }
        if let Some(now) = exchange.now.take() {
            state_ref.expire(now, &mut exchange.wakers);
        }
        if !exchange.is_blocked
            && exchange.batch.is_empty()
            && !state_ref.out.is_empty()
            // A closed lane must not send requests, because the callers were told that their requests were not sent.
            && state_ref.close_reason.is_none()
        {
            exchange.batch = state_ref.take_batch(self.path.sent());
        }
        // The driver runs again without being woken while there is data to send.
        state_ref.driver_woken = exchange.is_blocked || !exchange.batch.is_empty();
        if !state_ref.driver.as_ref().is_some_and(|driver| driver.will_wake(cx.waker())) {
            state_ref.driver = Some(cx.waker().clone());
        }
        exchange.has_several_calls = state_ref.pending.len() > 1;
        exchange.next_due = state_ref.pending.next_due();
        let freed = state_ref.pending.take_freed();
        drop(state);
        self.permits.release(freed);
        exchange.wakers.drain(..).for_each(Waker::wake);
        outcome
    }

    /// Ends the calls whose deadline has passed, for callers that can't rely on the driver's timer.
    fn expire(&self, now: Instant) {
        let mut wakers = Vec::new();
        self.update(|state| {
            state.expire(now, &mut wakers);
            // The driver is woken because there may be cancel frames to send.
            wakers.extend(state.wake_driver());
        });
        wakers.into_iter().for_each(Waker::wake);
    }

    /// Wakes all callers that wait for a response, so that they notice that the peer is overdue.
    pub(crate) fn wake_callers(&self) {
        let wakers = self.state.lock().pending.wakers();
        wakers.into_iter().for_each(Waker::wake);
    }

    /// Sends a frame without a meaning, unless other frames are waiting to be sent.
    pub(crate) fn send_void(&self) {
        let mut state = self.state.lock();
        if state.close_reason.is_some() || !state.out.is_empty() {
            return;
        }
        put_void(state.out.end());
        let driver = state.wake_driver();
        drop(state);
        wake(driver);
    }

    /// See [`Pending::begin_stream`]. Also returns `None` if the request was not sent.
    pub(crate) fn begin_stream(&self, id: u32, stream: u64) -> Option<bool> {
        let mut state = self.state.lock();
        if !state.pending.was_sent(id, state.out.taken()) {
            return None;
        }
        state.pending.begin_stream(id, stream)
    }

    /// See [`Pending::needs_stream`].
    pub(crate) fn needs_stream(&self, id: u32, stream: u64) -> bool {
        self.state.lock().pending.needs_stream(id, stream)
    }

    /// Returns the forwarded call that waits for the response with this id, if that response is paced.
    pub(crate) fn paced_by(&self, id: u32) -> Option<Context> {
        self.state.lock().pending.paced_by(id).cloned()
    }

    /// See [`Pending::abort_stream`].
    pub(crate) fn abort_stream(&self, id: u32, stream: u64) {
        self.state.lock().pending.abort_stream(id, stream);
    }

    /// Completes a call whose response arrived on its own stream.
    pub(crate) fn complete_stream(&self, id: u32, stream: u64, response: ResponseResult) {
        wake(self.update(|state| state.pending.complete_stream(id, stream, response)));
    }

    /// Fails all calls of this lane, and prevents further calls on the connection. Closing a lane again has no effect.
    ///
    /// The calls get the first reason: once this end has closed the carrier, the driver only learns that it is closed.
    pub(crate) fn close(&self, error: &RpcError) {
        // This comes before the calls fail, because their callers check the permits next, and may do so before they are
        // woken.
        self.refuse(error);
        // A lone caller may be writing. Its request must not leave after it was reported as not sent.
        drop(self.writer.lock());
        let mut wakers = Vec::new();
        let mut state = self.state.lock();
        // If no packet was sent since these batches were passed to the carrier, the batches never left the client. This
        // happens when the connection has expired while the process was paused.
        let UnsentBatches { start, packets_sent } = state.unsent;
        let sent = if self.path.sent() == packets_sent { start } else { state.out.taken() };
        let LaneState { pending, close_reason, .. } = &mut *state;
        pending.fail_all(close_reason.as_ref().unwrap_or(error), sent, &mut wakers);
        drop(state);
        wakers.into_iter().for_each(Waker::wake);
    }

    /// Stops accepting and sending calls. Calls that were already sent continue.
    pub(crate) fn refuse(&self, error: &RpcError) {
        self.state.lock().close_reason.get_or_insert_with(|| error.clone());
        // The permits are closed after the reason was set, because tasks that wait until the permits are closed then
        // read the reason.
        self.permits.close_after(error);
    }

    /// Returns whether the server has dropped the connection because it was idle.
    pub(crate) fn has_expired(&self) -> bool {
        self.path.has_expired()
    }

    /// Returns the reason why the lane was closed, or `None` while it is open.
    pub(crate) fn close_reason(&self) -> Option<RpcError> {
        self.state.lock().close_reason.clone()
    }

    fn poll(&self, id: u32, waker: &Waker) -> Poll<ResponseResult> {
        self.update(|state| state.pending.poll(id, waker))
    }

    /// Cancels a call that has not received a response.
    fn cancel(&self, id: u32) {
        wake(self.update(|state| {
            match state.pending.cancel(id, state.out.taken()) {
                CancelAction::Withdraw(at) => {
                    state.out.void(at);
                    state.compact();
                }
                CancelAction::Cancel if state.close_reason.is_none() => {
                    put_cancel(state.out.end(), id);
                    return state.wake_driver();
                }
                CancelAction::Cancel | CancelAction::Nothing => {}
            }
            None
        }));
    }

    /// Changes the state, and then releases the permits of the call ids that have become free.
    #[inline]
    fn update<T>(&self, change: impl FnOnce(&mut LaneState) -> T) -> T {
        let mut state = self.state.lock();
        let result = change(&mut state);
        let freed = state.pending.take_freed();
        drop(state);
        self.permits.release(freed);
        result
    }
}

impl LaneState {
    /// Takes the frames for the carrier, which has sent `packets_sent` packets so far.
    fn take_batch(&mut self, packets_sent: u32) -> BytesMut {
        if self.unsent.packets_sent != packets_sent {
            self.unsent = UnsentBatches { start: self.out.taken(), packets_sent };
        }
        self.out.take()
    }

    /// Returns the driver's waker if the driver has to be woken to send data.
    fn wake_driver(&mut self) -> Option<Waker> {
        if mem::replace(&mut self.driver_woken, true) { None } else { self.driver.clone() }
    }

    /// Ends expired calls: withdraws requests that were not sent, and cancels the others on the server.
    fn expire(&mut self, now: Instant, wakers: &mut Vec<Waker>) {
        let taken = self.out.taken();
        let out = &mut self.out;
        self.pending.expire(now, taken, wakers, |id, left| left.apply(id, out));
        self.compact();
    }

    fn compact(&mut self) {
        let pending = &mut self.pending;
        self.out.compact(|id, at| pending.set_position(id, at));
    }
}

impl CancelAction {
    /// Changes the unsent frames for the call `id`.
    fn apply(self, id: u32, out: &mut FrameBuffer) {
        match self {
            Self::Nothing => {}
            Self::Withdraw(at) => out.void(at),
            Self::Cancel => put_cancel(out.end(), id),
        }
    }
}

fn wake(waker: Option<Waker>) {
    if let Some(waker) = waker {
        waker.wake();
    }
}

/// Returns the error of calls that fail because the tasks of their connection were dropped.
pub(crate) fn tasks_dropped() -> RpcError {
    let message = "connection closed: the runtime that the client was connected on was shut down";
    RpcError::new(ErrorKind::Connection, Executed::Maybe, message)
}

/// The inputs and outputs of [`Lane::exchange`].
#[derive(Debug, Default)]
pub(crate) struct Exchange {
    /// Input: the responses that have arrived.
    pub(crate) responses: Vec<(u32, ResponseResult)>,
    /// Input: the current time, if calls may have expired.
    pub(crate) now: Option<Instant>,
    /// Input: whether the carrier has not accepted the last batch yet. Further requests then stay in the lane, where
    /// they can be withdrawn.
    pub(crate) is_blocked: bool,
    /// Output: the frames to send.
    pub(crate) batch: BytesMut,
    /// Output: whether other callers may add requests soon, which can share a packet with this batch.
    pub(crate) has_several_calls: bool,
    /// Output: the time at which the next call expires.
    pub(crate) next_due: Option<Instant>,
    /// A buffer for wakers. It is kept here so that its memory is reused.
    wakers: Vec<Waker>,
}

/// The future of a call's response. Dropping it cancels the call, or withdraws the request if it was not sent yet.
#[derive(Debug)]
pub(crate) struct PendingCall<'a> {
    lane: &'a Lane,
    id: u32,
    stage: Stage,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// The response will wake the task that has just submitted the call. So the next poll does not look for it.
    Submitted,
    Waiting,
    Done,
}

impl PendingCall<'_> {
    fn skip_first_poll(&mut self) {
        self.stage = Stage::Submitted;
    }

    fn was_just_submitted(&self) -> bool {
        self.stage == Stage::Submitted
    }

    /// Ends this call, and others of its lane, if their deadlines have passed.
    pub(crate) fn expire(&self, now: Instant) {
        self.lane.expire(now);
    }

    /// Returns whether other calls were in flight when this one was made. If not, this call has the lowest possible id,
    /// because ids are reused.
    pub(crate) fn is_concurrent(&self) -> bool {
        self.id > 0
    }
}

impl Future for PendingCall<'_> {
    type Output = ResponseResult;

    #[inline(always)]
    fn poll(mut self: Pin<&mut Self>, cx: &mut task::Context<'_>) -> Poll<ResponseResult> {
        if mem::replace(&mut self.stage, Stage::Waiting) == Stage::Submitted {
            return Poll::Pending;
        }
        let response = self.lane.poll(self.id, cx.waker());
        if response.is_ready() {
            self.stage = Stage::Done;
        }
        response
    }
}

impl Drop for PendingCall<'_> {
    #[inline]
    fn drop(&mut self) {
        if self.stage != Stage::Done {
            self.lane.cancel(self.id);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn call<'a>(lane: &'a Lane, message: &[u8]) -> PendingCall<'a> {
        let timers = CallTimers { deadline: Instant::now() + Duration::from_secs(60), wake_at: None };
        let request = LaneRequest {
            method_id: 1,
            timers,
            time_left_ms: 60_000,
            fields: &Fields::default(),
            message,
            paced_by: None,
            is_elsewhere: false,
        };
        let permit = lane.permits.try_acquire().expect("it is open");
        lane.submit(permit, &request, Waker::noop()).expect("it is open")
    }

    /// Returns the size of the next batch.
    fn next_batch(lane: &Lane, exchange: &mut Exchange) -> usize {
        lane.exchange(exchange, &task::Context::from_waker(Waker::noop())).expect("no answers");
        mem::take(&mut exchange.batch).len()
    }

    #[test]
    fn responses_are_accepted_only_after_their_requests_were_sent() {
        let lane = Lane::new(Arc::new(CallPermits::new(100)), Arc::default());
        let call = call(&lane, b"request");
        assert_eq!(lane.begin_stream(call.id, 3), None);
        let responses = vec![(call.id, Err(tasks_dropped()))];
        let mut exchange = Exchange { responses, is_blocked: true, ..Exchange::default() };
        let exchanged = lane.exchange(&mut exchange, &task::Context::from_waker(Waker::noop()));
        assert_eq!(exchanged, Err(ProtocolError::UnexpectedResponse { id: call.id }));
        exchange.is_blocked = false;
        next_batch(&lane, &mut exchange);
        assert_eq!(lane.begin_stream(call.id, 3), Some(true));
    }

    #[test]
    fn requests_that_wait_for_the_next_batch_count_as_not_sent() {
        let permits = Arc::new(CallPermits::new(100));
        let lane = Lane::new(Arc::clone(&permits), Arc::default());
        let mut exchange = Exchange::default();
        let message = vec![0; 1000];
        let mut calls: Vec<_> = (0..60).map(|_| call(&lane, &message)).collect();
        next_batch(&lane, &mut exchange);
        lane.path.send();
        calls.extend((0..4).map(|_| call(&lane, &message)));
        let left = lane.state.lock().out.len();
        drop(calls.pop().expect("a call"));
        assert_eq!(lane.state.lock().out.len(), left, "the request is withdrawn, and no cancel frame is added");
        lane.close(&tasks_dropped());
        let executed =
            |call: &mut PendingCall<'_>| match lane.update(|state| state.pending.poll(call.id, Waker::noop())) {
                Poll::Ready(Err(error)) => error.executed(),
                other => panic!("{other:?}"),
            };
        assert_eq!(executed(&mut calls[62]), Executed::No);
        assert_eq!(executed(&mut calls[0]), Executed::Maybe);
        calls.into_iter().for_each(mem::forget);
    }

    #[test]
    fn requests_passed_to_quic_count_as_not_sent_until_it_sends_a_packet() {
        let mut exchange = Exchange::default();
        let mut executed = |sent_after: &[bool]| {
            let lane = Lane::new(Arc::new(CallPermits::new(100)), Arc::default());
            lane.path.send();
            let calls: Vec<_> = sent_after
                .iter()
                .map(|sends| {
                    let call = call(&lane, b"request");
                    next_batch(&lane, &mut exchange);
                    if *sends {
                        lane.path.send();
                    }
                    call
                })
                .collect();
            lane.close(&tasks_dropped());
            let executed =
                |call: &PendingCall<'_>| match lane.update(|state| state.pending.poll(call.id, Waker::noop())) {
                    Poll::Ready(Err(error)) => error.executed(),
                    other => panic!("{other:?}"),
                };
            let all: Vec<_> = calls.iter().map(executed).collect();
            calls.into_iter().for_each(mem::forget);
            all
        };
        assert_eq!(executed(&[false, false]), [Executed::No, Executed::No]);
        assert_eq!(executed(&[true, false]), [Executed::Maybe, Executed::No]);
        assert_eq!(executed(&[false, true]), [Executed::Maybe, Executed::Maybe]);
    }

    /// Makes and drops calls that are never sent, and returns the largest size that the lane's send buffer has reached.
    /// Checks that the calls in `lasting` stay pending.
    fn most_that_waits(lane: &Lane, lasting: &[PendingCall<'_>], calls: usize) -> usize {
        let mut most = 0;
        for _ in 0..calls {
            drop(call(lane, &[0; 60_000]));
            most = most.max(lane.state.lock().out.len());
        }
        assert!(lasting.iter().all(|call| lane.state.lock().pending.poll(call.id, Waker::noop()).is_pending()));
        most
    }

    #[test]
    fn cancelled_unsent_requests_do_not_accumulate() {
        let lane = Lane::new(Arc::new(CallPermits::new(100)), Arc::default());
        assert!(most_that_waits(&lane, &[], 1000) < 200_000);
        let waiting: Vec<_> = (0..10).map(|_| call(&lane, &[0; 60_000])).collect();
        assert!(most_that_waits(&lane, &waiting, 1000) < 2_000_000);
        drop(waiting);
        assert_eq!(lane.state.lock().out.taken(), 0, "nothing was sent");
    }

    #[test]
    fn requests_can_be_withdrawn_after_the_buffer_was_compacted() {
        let lane = Lane::new(Arc::new(CallPermits::new(100)), Arc::default());
        let first = call(&lane, &[0; 10]);
        let given_up: Vec<_> = (0..3).map(|_| call(&lane, &[0; 30_000])).collect();
        let [kept, left] = [call(&lane, &[0; 100]), call(&lane, &[0; 100])];
        drop(given_up);
        assert!(lane.state.lock().out.len() < 1000, "the requests were withdrawn");
        drop(left);
        let mut exchange = Exchange::default();
        lane.exchange(&mut exchange, &task::Context::from_waker(Waker::noop())).expect("no answers");
        let kinds = [exchange.batch[0], exchange.batch[31], exchange.batch[152]];
        assert_eq!(kinds, [0x90, 0x90, 0x13], "two requests, and one withdrawn");
        lane.path.send();
        lane.close(&tasks_dropped());
        for mut call in [first, kept] {
            assert!(matches!(Pin::new(&mut call).poll(&mut task::Context::from_waker(Waker::noop())),
                Poll::Ready(Err(error)) if error.executed() == Executed::Maybe));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn expired_requests_are_not_sent_after_quic_was_blocked() {
        let lane = Lane::new(Arc::new(CallPermits::new(100)), Arc::default());
        let mut exchange = Exchange { is_blocked: true, ..Exchange::default() };
        let message = vec![0; 50_000];
        let mut calls: Vec<_> = (0..10).map(|_| call(&lane, &message)).collect();
        assert_eq!(next_batch(&lane, &mut exchange), 0, "the requests stay in the lane");
        tokio::time::advance(Duration::from_secs(61)).await;
        let in_time = call(&lane, &message);
        exchange.is_blocked = false;
        exchange.now = Some(Instant::now());
        let sent = next_batch(&lane, &mut exchange);
        assert!((50_000..100_000).contains(&sent), "{sent}");
        for call in &mut calls {
            assert!(matches!(Pin::new(call).poll(&mut task::Context::from_waker(Waker::noop())),
                Poll::Ready(Err(error)) if error.executed() == Executed::No));
        }
        drop(calls);
        assert!(lane.state.lock().pending.next_id() < 10 && in_time.id == 10, "ids of unsent calls are free at once");
    }

    /// A waker that records, each time it is woken, whether the call has ended and whether the permits are closed.
    struct Looks {
        permits: Arc<CallPermits>,
        look: Box<dyn Fn() -> bool + Send + Sync>,
        seen: Mutex<Vec<(bool, bool)>>,
    }

    impl task::Wake for Looks {
        fn wake(self: Arc<Self>) {
            self.seen.lock().push(((self.look)(), self.permits.is_closed()));
        }
    }

    #[tokio::test]
    async fn no_permits_are_issued_once_the_calls_of_a_lane_fail() {
        let permits = Arc::new(CallPermits::new(1));
        let lane = Lane::new(Arc::clone(&permits), Arc::default());
        let call = call(&lane, &[]);
        let watched = Arc::clone(&lane);
        let id = call.id;
        let look = Box::new(move || matches!(watched.state.lock().pending.response(id), Some(Err(_))));
        let looks = Arc::new(Looks { permits: Arc::clone(&permits), look, seen: Mutex::default() });
        let waker = Waker::from(Arc::clone(&looks));
        let mut waits = Box::pin(permits.acquire_any());
        assert!(waits.as_mut().poll(&mut task::Context::from_waker(&waker)).is_pending());
        lane.close(&tasks_dropped());
        let seen = looks.seen.lock().clone();
        assert!(!seen.is_empty() && seen.iter().all(|(ended, is_closed)| !ended || *is_closed), "{seen:?}");
        assert!(lane.state.lock().pending.response(id).is_some());
    }

    #[test]
    fn calls_fail_with_the_first_reason_if_the_driver_notices_the_closed_carrier() {
        for kind in [ErrorKind::Tls, ErrorKind::Protocol, ErrorKind::Connection] {
            let lane = Lane::new(Arc::new(CallPermits::new(1)), Arc::default());
            let mut call = call(&lane, b"request");
            next_batch(&lane, &mut Exchange::default());
            lane.path.send();

            lane.refuse(&RpcError::new(kind, Executed::Maybe, "the cause"));
            lane.close(&RpcError::new(ErrorKind::Connection, Executed::Maybe, "this side closed the connection"));

            let response = Pin::new(&mut call).poll(&mut task::Context::from_waker(Waker::noop()));
            let Poll::Ready(Err(error)) = response else { panic!("{response:?}") };
            assert_eq!((error.kind(), error.executed()), (kind, Executed::Maybe));
            assert_eq!(error.to_string(), "the cause");
        }
    }

    #[test]
    fn no_permits_are_issued_once_a_closed_lane_rejects_a_call() {
        let lane = Lane::new(Arc::new(CallPermits::new(1)), Arc::default());
        let permit = lane.permits.try_acquire().expect("it is open");
        // This simulates the state while `close` is running: the reason is set, but the permits are still open.
        lane.state.lock().close_reason = Some(tasks_dropped());
        let timers = CallTimers { deadline: Instant::now() + Duration::from_secs(60), wake_at: None };
        let request = LaneRequest {
            method_id: 1,
            timers,
            time_left_ms: 60_000,
            fields: &Fields::default(),
            message: &[],
            paced_by: None,
            is_elsewhere: false,
        };
        let error = lane.submit(permit, &request, Waker::noop()).expect_err("closed");
        assert!(error.executed() == Executed::No && lane.permits.is_closed());
    }
}
