//! Serves one lane, which is a QUIC stream that many small unary calls share. A task reads the requests and writes the
//! responses.
//!
//! Fast handlers run in this task, one after the other, and their responses are sent as one batch. Slow handlers run on
//! the application runtime, and return their responses through the [`ResponseQueue`].

use std::{
    collections::BTreeMap,
    sync::{Arc, atomic::Ordering},
    task::{self, Poll, ready},
    time::Duration,
};

use bytes::{Bytes, BytesMut};
use tokio::time::Instant;

use super::{
    batch_size::BatchSize,
    dispatch::{Dispatch, FirstPoll},
    drain::LaneCommand,
    handler_task::{ReplyFuture, SpawnHandler},
    memory::{MemoryReservation, SMALL_MESSAGE_BYTES},
    message_bytes::BatchBytes,
    offload::{Precaution, SLOW, busy_time},
    panics::panicked,
    responder::Responder,
    response_queue::{CompletedCalls, ResponseQueue},
    response_timer::ResponseTimer,
    router::Route,
    sent_buffers::SentBuffers,
    shared::{CallPermit, ConnectionShared},
    thread_clock::ThreadClock,
    turns::NextTurn,
};
use crate::{
    Metadata, RpcError,
    call::{CancelHandle, ReusableContext},
    codec::copy_if_small,
    proto::{
        Frame, FrameBuffer, FrameKind, FrameReader, LANE_MESSAGE_BYTES_MAX, ProtocolError, RequestHead, Status,
        put_load, read_cancel,
    },
    service::{EncodedCall, Reply},
    transport::quic::{ReceiveStream, SendStream, stream_error},
};

/// A call whose handler runs as a separate task.
struct InFlight {
    cancel: CancelHandle,
    cpu_bound: bool,
}

/// A lane of a connection.
pub(crate) struct Lane {
    connection: Arc<ConnectionShared>,
    receive: ReceiveStream,
    send: SendStream,
    reader: FrameReader,
    /// Responses of the current batch.
    out: FrameBuffer,
    batch_size: BatchSize,
    /// Whether the last turn has left its responses in `out`, so that the next one adds to them.
    continues_batch: bool,
    /// The part of the last batch that QUIC has not accepted yet.
    unsent: Bytes,
    response_queue: Arc<ResponseQueue>,
    completed: CompletedCalls,
    /// The permits of calls whose responses have not been passed to QUIC yet.
    permits: Vec<CallPermit>,
    /// Counts the message bytes that have not been added to the server's total yet.
    message_bytes: BatchBytes,
    /// The batches that were passed to QUIC.
    sent: SentBuffers,
    /// The number of bytes that have been passed to QUIC but not acknowledged, as of the last check.
    in_transit: usize,
    /// The memory reserved for response bytes that are unsent or in transit, if there are many.
    reservation: MemoryReservation,
    /// The memory reserved for a large request that has not arrived completely.
    partial: MemoryReservation,
    /// The calls in flight, keyed by id.
    calls: BTreeMap<u32, InFlight>,
    /// The number of calls in flight whose handlers are CPU-bound.
    cpu_bound_calls: usize,
    /// Wakes this task regularly to collect the responses of CPU-bound handlers. These handlers do not wake it for
    /// every response.
    timer: Option<ResponseTimer>,
    /// One dispatcher for each service, created at its first call.
    dispatchers: Vec<Option<Box<dyn Dispatch>>>,
    /// The context of the current request. Its memory is reused.
    context: ReusableContext,
    /// Whether the client has asked for load reports.
    wants_load_reports: bool,
    /// Whether a call has ended since the last load report.
    load_report_due: bool,
    /// The time when this task last read the clock, for example after it polled a handler.
    clock: Instant,
    /// The thread's CPU time, which is read once for several handlers.
    thread_clock: Option<ThreadClock>,
    /// Set while this lane waits for its next turn.
    next_turn: Option<NextTurn>,
}

impl Lane {
    pub(crate) fn new(
        connection: Arc<ConnectionShared>,
        receive: ReceiveStream,
        send: SendStream,
        reader: FrameReader,
    ) -> Self {
        let (context, wants_load_reports) =
            (ReusableContext::new(connection.origin()), connection.wants_load_reports());
        let (reservation, partial) =
            (MemoryReservation::new(Arc::clone(&connection)), MemoryReservation::new(Arc::clone(&connection)));
        let mut dispatchers = Vec::new();
        dispatchers.resize_with(connection.server.router.services(), || None);
        Self {
            connection,
            receive,
            send,
            reader,
            out: FrameBuffer::default(),
            batch_size: BatchSize::default(),
            continues_batch: false,
            unsent: Bytes::new(),
            response_queue: Arc::default(),
            completed: CompletedCalls::default(),
            permits: Vec::new(),
            message_bytes: BatchBytes::default(),
            sent: SentBuffers::default(),
            in_transit: 0,
            reservation,
            partial,
            calls: BTreeMap::new(),
            cpu_bound_calls: 0,
            timer: None,
            dispatchers,
            context,
            wants_load_reports,
            load_report_due: false,
            clock: Instant::now(),
            thread_clock: None,
            next_turn: None,
        }
    }

    /// Returns the queue for the responses of handlers that run in other tasks.
    pub(crate) fn response_queue(&self) -> Arc<ResponseQueue> {
        Arc::clone(&self.response_queue)
    }

    /// Ends the lane, and waits until the client has acknowledged all responses or the connection is lost.
    pub(crate) async fn close(&mut self) {
        // Otherwise, it would lengthen the timers of other lanes until the client has acknowledged the responses.
        self.timer = None;
        // If this fails, the connection is lost, and nothing is left to do.
        let _ = self.send.close().await;
    }

    /// Serves the lane until the client or a server shutdown ends it. Returns whether the client has ended it.
    ///
    /// # Errors
    ///
    /// Returns an error if the client violated the protocol, or if the connection was lost.
    pub(crate) async fn serve(&mut self) -> Result<bool, RpcError> {
        std::future::poll_fn(|cx| self.poll_serve(cx)).await
    }

    fn poll_serve(&mut self, cx: &mut task::Context<'_>) -> Poll<Result<bool, RpcError>> {
        if let Some(next_turn) = &mut self.next_turn {
            ready!(next_turn.as_mut().poll(cx));
            self.next_turn = None;
        }
        self.response_queue.register(cx);
        // No requests are served while QUIC accepts no more responses, so that responses cannot accumulate here.
        if !std::mem::take(&mut self.continues_batch) && self.poll_flush(cx)?.is_pending() {
            self.receive.pause();
            return Poll::Pending;
        }
        self.collect_responses();
        self.clock = Instant::now();
        let turn_end = self.clock + TURN_TIME;
        loop {
            let served = self.serve_frames(turn_end);
            self.connection.message_bytes.add_batch(&mut self.message_bytes);
            let more = served?;
            if self.clock > turn_end {
                self.continues_batch = self.may_continue_batch() && self.batch_size.continues(self.clock);
                if !self.continues_batch {
                    // The turn ends even if the flush is incomplete. The next poll continues it.
                    let _ = self.poll_flush(cx)?;
                }
                self.end_turn(cx);
                return Poll::Pending;
            }
            if more || self.out.len() >= BATCH_BYTES_MAX {
                ready!(self.poll_flush(cx))?;
            }
            if more {
                continue;
            }
            match self.receive.poll_receive(cx).map_err(stream_error)? {
                Poll::Ready(Some(chunk)) => {
                    if self.partial.bytes() > 0 {
                        self.connection.memory.record_progress(chunk.len());
                    }
                    self.reader.push(chunk);
                }
                Poll::Ready(None) if self.reader.is_at_boundary() => {
                    ready!(self.poll_flush(cx))?;
                    if self.execute_command() || self.calls.is_empty() {
                        return Poll::Ready(Ok(true));
                    }
                    self.free_idle_buffers();
                    self.arm_timer(cx);
                    return Poll::Pending;
                }
                Poll::Ready(None) => return Poll::Ready(Err(ProtocolError::Truncated.into())),
                Poll::Pending => {
                    self.hold_partial();
                    ready!(self.poll_flush(cx))?;
                    if self.execute_command() {
                        return Poll::Ready(Ok(false));
                    }
                    self.free_idle_buffers();
                    self.arm_timer(cx);
                    return Poll::Pending;
                }
            }
        }
    }

    /// Returns whether more requests have arrived, and the responses are small enough to wait for them uncounted.
    fn may_continue_batch(&self) -> bool {
        !self.reader.is_at_boundary() && self.out.len() < UNCOUNTED_BYTES_MAX && !self.has_many_lanes()
    }

    /// Lets other tasks run before the next turn. If clients with other addresses are connected, the busy lanes of
    /// this address take turns, so that their number does not increase their share of the thread.
    fn end_turn(&mut self, cx: &mut task::Context<'_>) {
        if self.connection.server.addresses.has_others(&self.connection.address) {
            let mut next_turn = self.connection.address.turns.next_turn();
            if next_turn.as_mut().poll(cx).is_pending() {
                self.next_turn = Some(next_turn);
                return;
            }
        }
        cx.waker().wake_by_ref();
    }

    /// Accounts for a partially received request, so that a client that stops sending counts as stalled.
    fn hold_partial(&mut self) {
        let (before, bytes) = (self.partial.bytes(), self.reader.partial_bytes());
        if bytes >= self.uncounted_bytes_max() {
            self.connection.memory.record_progress(bytes.saturating_sub(before));
            self.partial.force(bytes);
        } else if before > 0 {
            self.partial.release();
        }
    }

    /// Executes the shutdown command of the connection. Returns whether the lane must end.
    fn execute_command(&self) -> bool {
        match self.connection.drain.command() {
            LaneCommand::Serve => false,
            LaneCommand::Cancel => {
                self.cancel_all();
                false
            }
            LaneCommand::End => true,
        }
    }

    fn cancel_all(&self) {
        self.calls.values().for_each(|call| call.cancel.cancel());
    }

    /// Serves the frames that have arrived. Returns `true` if frames are left because the turn has ended, or the
    /// batch is full.
    fn serve_frames(&mut self, turn_end: Instant) -> Result<bool, RpcError> {
        if self.reader.is_at_boundary() {
            return Ok(false);
        }
        // The reference is cloned once for the batch, not for each request.
        let connection = Arc::clone(&self.connection);
        // Tasks that a handler spawns run on the application runtime, not on this IO thread.
        let _application = connection.server.application.enter();
        self.clock = Instant::now();
        self.thread_clock = None;
        // A client that has used up its share of the memory gets smaller batches of responses.
        let batch_bytes_max =
            if self.reservation.bytes() == 0 || connection.has_room() { BATCH_BYTES_MAX } else { UNCOUNTED_BYTES_MAX };
        let mut frames = 0_u32;
        while let Some(Frame { kind, payload }) = self.reader.next()? {
            frames = frames.wrapping_add(1);
            if frames.is_multiple_of(FRAMES_PER_CLOCK) {
                // Requests update the clock themselves, but other frames do not.
                self.clock = Instant::now();
            }
            match kind {
                FrameKind::Request => self.serve_request(&connection, payload)?,
                FrameKind::Cancel => self.cancel(read_cancel(&payload)?),
                FrameKind::Void => {}
                _ => return Err(ProtocolError::UnexpectedFrame { kind: kind.byte() }.into()),
            }
            if self.clock > turn_end || self.out.len() >= batch_bytes_max {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn serve_request(&mut self, connection: &ConnectionShared, payload: Bytes) -> Result<(), RpcError> {
        let (head, message) = RequestHead::read(payload)?;
        self.check_call_id(head.call_id)?;
        self.batch_size.add(head.call_id);
        let limits = &connection.server.config.settings().limits;
        if message.len() > limits.message_bytes_max {
            connection.server.refusals.count_status(Status::RequestTooLarge);
            self.respond(head.call_id, Reply::status(Status::RequestTooLarge, ""));
            return Ok(());
        }
        match connection.admit_unary(&head) {
            Ok((route, metadata)) if connection.has_room_for(message.len() + metadata.memory_bytes()) => {
                #[cfg(feature = "reflection")]
                connection.count_call(route, &head.fields, self.clock);
                let metadata_bytes = metadata.memory_bytes();
                self.start(&head, metadata, message, route);
                if metadata_bytes > SMALL_MESSAGE_BYTES && self.has_many_lanes() {
                    // The context would otherwise keep the metadata in memory while the lane is idle.
                    self.context = ReusableContext::new(self.connection.origin());
                }
            }
            Ok(_) => {
                self.respond(head.call_id, Reply::status(connection.refuse_for_memory(), ""));
                // The check may have taken longer than most handlers.
                self.clock = Instant::now();
            }
            Err(status) => self.respond(head.call_id, Reply::status(status, "")),
        }
        Ok(())
    }

    /// Polls the handler here if it is usually fast, else spawns a task for it.
    fn start(&mut self, head: &RequestHead, metadata: Metadata, message: Bytes, route: &Arc<Route>) {
        self.message_bytes.received += message.len();
        let request_bytes = message.len() + metadata.memory_bytes();
        let deadline = self.connection.server.unary_deadline(head, self.clock);
        self.context.reset(self.clock, route.name, deadline, route.cancellable, metadata);
        let (server, address) = (&self.connection.server, &self.connection.address);
        let router = &server.router;
        let precaution = address.slow_polls.precaution(|| self.clock - server.started_at);
        if !route.offload.runs_inline()
            || precaution == Precaution::Offload
            || self.connection.response_sizes.exceed(LANE_MESSAGE_BYTES_MAX, route)
        {
            // The call may wait for a long time, so it must not keep a whole packet buffer alive.
            let call = EncodedCall::new(head.method_id, copy_if_small(message), head.fields.encoding);
            let handler = router.dispatcher(route.service).into_future(call);
            let handler = ReplyFuture::new(handler, self.context.share(), Arc::clone(route), self.clock);
            self.spawn(head.call_id, handler, request_bytes, true);
            return;
        }
        let call = EncodedCall::new(head.method_id, message, head.fields.encoding);
        let dispatcher = self.dispatchers[route.service].get_or_insert_with(|| router.dispatcher(route.service));
        let mut start = self.clock;
        let needs_cpu_time = route.offload.needs_cpu_time() || precaution == Precaution::Measure;
        if needs_cpu_time && self.thread_clock.is_none() {
            self.thread_clock = ThreadClock::read();
            start = self.thread_clock.map_or(start, |clock| clock.at);
        }
        let outcome = self.context.enter(|| dispatcher.poll_once(call));
        self.clock = Instant::now();
        let poll = self.clock - start;
        if poll >= SLOW {
            self.record_slow_poll(start, poll, precaution);
        }
        route.offload.end_inline_poll(&mut self.thread_clock, start, poll);
        match outcome {
            FirstPoll::Ready(reply) => {
                let bytes = reply.message.as_slice().len();
                if bytes > LANE_MESSAGE_BYTES_MAX {
                    let bytes = bytes.min(self.connection.response_bytes_max());
                    self.connection.response_sizes.record(route, bytes);
                }
                self.respond(head.call_id, reply);
            }
            FirstPoll::Pending(handler) => {
                let handler = ReplyFuture::started(handler, self.context.share(), Arc::clone(route));
                self.spawn(head.call_id, handler, request_bytes, false);
            }
            FirstPoll::Panicked => self.respond(head.call_id, panicked(route, Some(self.connection.peer))),
        }
    }

    /// Records a slow inline poll if there are clients with other addresses, which it may have delayed.
    #[cold]
    fn record_slow_poll(&self, start: Instant, poll: Duration, precaution: Precaution) {
        let (server, address) = (&self.connection.server, &self.connection.address);
        let busy = busy_time(self.thread_clock, start, poll);
        if busy >= SLOW && server.addresses.has_others(address) {
            address.slow_polls.record(self.clock - server.started_at, busy, precaution);
            server.addresses.keep_slow(address);
        }
    }

    fn spawn(&mut self, call_id: u32, handler: ReplyFuture, request_bytes: usize, cpu_bound: bool) {
        let responder = self.responder(call_id, request_bytes, cpu_bound);
        let call = responder.run(handler);
        if cpu_bound {
            self.connection.spawn_handler(call);
        } else {
            self.connection.server.application.spawn(call);
        }
        // The clock is read again, so that the time for spawning is not attributed to the next handler.
        self.clock = Instant::now();
    }

    /// Responds to a call that was not moved to another task.
    fn respond(&mut self, call_id: u32, reply: Reply) {
        let length = reply.message.as_slice().len();
        if length <= LANE_MESSAGE_BYTES_MAX && length <= self.connection.response_bytes_max() {
            self.message_bytes.sent += length;
            reply.head(call_id).put(self.out.end(), reply.message.as_slice());
        } else {
            let responder = self.responder(call_id, 0, false);
            self.connection.server.application.spawn(responder.respond(reply, self.context.share()));
        }
    }

    /// Prepares to move the call to another task. Its id stays in use until its response arrives through the queue.
    fn responder(&mut self, call_id: u32, request_bytes: usize, cpu_bound: bool) -> Responder {
        self.calls.insert(call_id, InFlight { cancel: self.context.share().cancel_handle(), cpu_bound });
        self.cpu_bound_calls += usize::from(cpu_bound);
        let lane_id = self.send.id();
        let (response_queue, connection) = (Arc::clone(&self.response_queue), Arc::clone(&self.connection));
        Responder::new(response_queue, connection, lane_id, call_id, request_bytes, cpu_bound)
    }

    fn check_call_id(&mut self, id: u32) -> Result<(), ProtocolError> {
        let mut in_use = self.calls.contains_key(&id);
        if in_use {
            // The id of a call with a large response is freed before the last bytes are sent. The lane may not have
            // noticed this yet.
            self.collect_responses();
            in_use = self.calls.contains_key(&id);
        }
        let limit = self.connection.server.config.settings().limits.calls_per_connection_max;
        if in_use || id >= limit { Err(ProtocolError::BadCallId { id }) } else { Ok(()) }
    }

    /// Cancels a call. Does nothing if it has finished.
    fn cancel(&mut self, call_id: u32) {
        if let Some(call) = self.calls.get(&call_id) {
            call.cancel.cancel();
        }
    }

    /// Collects the responses of handlers that run in other tasks.
    fn collect_responses(&mut self) {
        let capacity = self.completed.frames.capacity();
        self.response_queue.swap(&mut self.completed);
        if !self.completed.frames.is_empty() {
            self.out.end().extend_from_slice(&self.completed.frames);
        }
        self.message_bytes.sent += std::mem::take(&mut self.completed.message_bytes);
        self.completed.frames.clear();
        let is_large = capacity.max(self.completed.frames.capacity()) > self.uncounted_bytes_max();
        self.permits.append(&mut self.completed.permits);
        self.load_report_due |= self.wants_load_reports && !self.completed.call_ids.is_empty();
        for call_id in self.completed.call_ids.drain(..) {
            if let Some(call) = self.calls.remove(&call_id) {
                self.cpu_bound_calls -= usize::from(call.cpu_bound);
            }
        }
        free_if_large(&mut self.completed.call_ids);
        free_if_large(&mut self.completed.permits);
        if is_large {
            self.free_response_buffers();
        }
    }

    /// Frees the buffers of the response queue after a burst of responses.
    #[cold]
    fn free_response_buffers(&mut self) {
        let is_unused = self.calls.is_empty() || self.has_many_lanes();
        if is_unused {
            self.response_queue.free_buffer();
        }
        if is_unused || self.completed.frames.capacity() > BATCH_BYTES_MAX {
            self.completed.frames = BytesMut::new();
        }
    }

    /// Frees large buffers of an idle lane if the server has many lanes. They could otherwise take gigabytes.
    fn free_idle_buffers(&mut self) {
        if self.has_many_lanes() {
            self.reader.free_spare(self.uncounted_bytes_max());
            self.out.free(self.uncounted_bytes_max());
        }
    }

    /// Schedules another poll of this task while CPU-bound handlers are running.
    fn arm_timer(&mut self, cx: &mut task::Context<'_>) {
        if self.cpu_bound_calls <= self.response_queue.waiting_handlers.load(Ordering::Relaxed) {
            self.timer = None;
            return;
        }
        while self.timer.get_or_insert_with(|| ResponseTimer::start(&self.connection)).poll(cx).is_ready() {
            self.timer = None;
        }
    }

    /// Passes all responses to QUIC. Returns `Pending` while QUIC accepts no more data.
    fn poll_flush(&mut self, cx: &mut task::Context<'_>) -> Poll<Result<(), RpcError>> {
        self.batch_size = BatchSize::default();
        loop {
            if self.unsent.is_empty() {
                if self.wants_load_reports && (self.load_report_due || !self.out.is_empty()) {
                    self.load_report_due = false;
                    put_load(self.out.end(), self.connection.calls_of_other_connections());
                }
                if self.out.is_empty() {
                    self.permits.clear();
                    free_if_large(&mut self.permits);
                    if self.in_transit >= self.uncounted_bytes_max() || self.reservation.bytes() > 0 {
                        let bytes = self.send.unacknowledged();
                        self.note_in_transit(bytes);
                    }
                    if self.reservation.bytes() > 0 && self.send.poll_acknowledged(cx).is_ready() {
                        self.note_in_transit(0);
                    }
                    return Poll::Ready(Ok(()));
                }
                let batch = self.out.take();
                self.sent.add(batch.len(), batch.capacity());
                self.unsent = batch.freeze();
            }
            ready!(self.poll_room(cx));
            let bytes = self.unsent.len();
            ready!(self.send.poll_send(&mut self.unsent, cx)).map_err(stream_error)?;
            self.in_transit += bytes;
        }
    }

    /// Waits while the client's unacknowledged responses exceed its share of the server's memory. A lane without
    /// unacknowledged bytes may always send.
    fn poll_room(&mut self, cx: &mut task::Context<'_>) -> Poll<()> {
        if self.in_transit < self.uncounted_bytes_max() {
            return Poll::Ready(());
        }
        let bytes = self.send.unacknowledged();
        self.note_in_transit(bytes);
        if self.in_transit > 0 && !self.connection.has_room_to_send() {
            ready!(self.send.poll_acknowledged(cx));
            self.note_in_transit(0);
        }
        Poll::Ready(())
    }

    /// Records how many of the bytes passed to QUIC are still unacknowledged.
    fn note_in_transit(&mut self, bytes: usize) {
        self.connection.memory.record_progress(self.in_transit.saturating_sub(bytes));
        self.in_transit = bytes;
        let held = self.sent.held(bytes + self.unsent.len());
        self.reservation.force(if held < self.uncounted_bytes_max() { 0 } else { held });
    }

    /// Returns the number of bytes in transit, in either direction, below which no memory is reserved.
    fn uncounted_bytes_max(&self) -> usize {
        if self.has_many_lanes() { UNCOUNTED_BYTES_MAX / 8 } else { UNCOUNTED_BYTES_MAX }
    }

    fn has_many_lanes(&self) -> bool {
        self.connection.server.lanes.load(Ordering::Relaxed) > MANY_LANES
    }
}

impl Drop for Lane {
    /// Cancels the calls in flight, since the client is gone.
    fn drop(&mut self) {
        self.cancel_all();
        self.response_queue.close();
    }
}

/// Frees the memory of an empty list after a burst of calls, because a client could otherwise make each of its lanes
/// keep that much memory.
fn free_if_large<T>(list: &mut Vec<T>) {
    if list.capacity() > KEPT_CALLS {
        *list = Vec::new();
    }
}

const KEPT_CALLS: usize = 64;

/// The longest time for which a lane serves requests before other tasks of its thread can run.
///
/// A turn usually ends a batch, so the client can process the first responses while the server serves the other
/// requests. With 100 us, 64 small calls are never split, and their throughput is a quarter lower. Shorter turns need
/// more system calls, which costs servers with many busy connections up to 10% (`benches/peers`, `--parts grid` and
/// `--growth`).
const TURN_TIME: Duration = Duration::from_micros(35);

/// A lane reads the clock after each request, and also after this number of frames, so that a turn without requests
/// ends in time. Handling this many frames of other kinds takes a few microseconds.
const FRAMES_PER_CLOCK: u32 = 64;

/// The number of lanes above which a server also counts small amounts of memory, and frees the buffers of idle lanes.
/// With fewer lanes, uncounted responses take at most 32 MiB in transit, and as much in continued batches.
const MANY_LANES: usize = 2048;

/// If a lane has fewer unacknowledged response bytes than this, they do not count towards the memory limit. Counting
/// them would cost about 100 ns per batch of responses.
const UNCOUNTED_BYTES_MAX: usize = 16 * 1024;

/// The number of response bytes that may accumulate before they are sent.
const BATCH_BYTES_MAX: usize = 64 * 1024;
