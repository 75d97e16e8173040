//! Serves one lane, which is a stream that many small unary calls share. A task reads the requests and writes the
//! responses.
//!
//! Fast handlers run in this task, one after the other, and their responses are sent as one batch. Slow handlers run on
//! the application runtime, and return their responses through the [`ResponseQueue`].

use std::{
    collections::BTreeMap,
    future::poll_fn,
    mem,
    sync::{Arc, atomic::Ordering},
    task::{self, Poll, ready},
    time::Duration,
};

use bytes::{Bytes, BytesMut};
use tokio::time::Instant;

use super::{
    Session,
    batch_size::BatchSize,
    responder::Responder,
    response_queue::{CompletedCalls, ResponseQueue},
};
use crate::{
    Metadata, RpcError,
    call::{CancelHandle, ReusableContext},
    carrier::{FrameReceiver, ReceiveStream, SendStream, quic::SentBuffers},
    codec::copy_if_small,
    dispatch::{Arrival, Dispatch, FirstPoll, ReplyFuture, Route},
    limits::{CallPermit, MemoryReservation, Resource, SMALL_MESSAGE_BYTES},
    proto::{
        Frame, FrameBuffer, FrameKind, FrameReader, LANE_MESSAGE_BYTES_MAX, ProtocolError, RequestHead, put_load,
        read_cancel,
    },
    service::{EncodedCall, Reply},
};

/// A lane of a connection.
pub(crate) struct Lane<'a> {
    session: &'a Arc<Session>,
    receive: ReceiveStream,
    send: SendStream,
    reader: FrameReader,
    /// Responses of the current batch.
    out: FrameBuffer,
    batch_size: BatchSize,
    /// Whether the last turn has left its responses in `out`, so that the next one adds to them.
    continues_batch: bool,
    /// The part of the last batch that the carrier has not accepted yet.
    unsent: Bytes,
    response_queue: Arc<ResponseQueue>,
    completed: CompletedCalls,
    /// The permits of calls whose responses have not been passed to the carrier yet.
    permits: Vec<CallPermit>,
    /// The bytes of requests and responses that have not been added to the server's total yet.
    received_bytes: usize,
    sent_bytes: usize,
    /// The batches that were passed to the carrier.
    sent: SentBuffers,
    /// The number of bytes that have been passed to the carrier but not acknowledged, as of the last check.
    in_transit: usize,
    /// The memory reserved for response bytes that are unsent or in transit, if there are many.
    reservation: MemoryReservation,
    /// The memory reserved for a large request that has not arrived completely.
    partial: MemoryReservation,
    /// The calls in flight, keyed by id.
    calls: BTreeMap<u32, CancelHandle>,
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
}

impl<'a> Lane<'a> {
    pub(crate) fn new(session: &'a Arc<Session>, frames: FrameReceiver, send: SendStream) -> Self {
        let (receive, reader) = frames.into_parts();
        let [reservation, partial] = [(); 2].map(|()| MemoryReservation::new(&session.share));
        Self {
            session,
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
            received_bytes: 0,
            sent_bytes: 0,
            sent: SentBuffers::default(),
            in_transit: 0,
            reservation,
            partial,
            calls: BTreeMap::new(),
            dispatchers: (0..session.host.router.services()).map(|_| None).collect(),
            context: ReusableContext::new(session.origin()),
            wants_load_reports: session.hello.get().is_some_and(|hello| hello.wants_load_reports()),
            load_report_due: false,
            clock: Instant::now(),
        }
    }

    /// Returns the queue for the responses of handlers that run in other tasks.
    pub(crate) fn response_queue(&self) -> Arc<ResponseQueue> {
        Arc::clone(&self.response_queue)
    }

    /// Ends the lane, and waits until the client has acknowledged all responses or the connection is lost.
    pub(crate) async fn close(&mut self) {
        self.send.close().await;
    }

    /// Serves the lane until the client or a server shutdown ends it. Returns whether the client has ended it.
    ///
    /// # Errors
    ///
    /// Returns an error if the client violated the protocol, or if the connection was lost.
    pub(crate) async fn serve(&mut self) -> Result<bool, RpcError> {
        poll_fn(|cx| self.poll_serve(cx)).await
    }

    fn poll_serve(&mut self, cx: &mut task::Context<'_>) -> Poll<Result<bool, RpcError>> {
        self.response_queue.register(cx);
        // No requests are served while the carrier accepts no more responses, so that responses cannot accumulate here.
        if !mem::take(&mut self.continues_batch) && self.poll_flush(cx)?.is_pending() {
            self.receive.pause();
            return Poll::Pending;
        }
        self.collect_responses();
        self.clock = Instant::now();
        let turn_end = self.clock + TURN_TIME;
        loop {
            let served = self.serve_frames(turn_end);
            self.session.message_bytes.add(mem::take(&mut self.received_bytes), mem::take(&mut self.sent_bytes));
            let more = served?;
            if self.clock > turn_end {
                self.continues_batch = self.may_continue_batch() && self.batch_size.continues(self.clock);
                if !self.continues_batch {
                    // The turn ends even if the flush is incomplete. The next poll continues it.
                    let _ = self.poll_flush(cx)?;
                }
                cx.waker().wake_by_ref();
                return Poll::Pending;
            }
            if more || self.out.len() >= BATCH_BYTES_MAX {
                ready!(self.poll_flush(cx))?;
            }
            if more {
                continue;
            }
            match self.receive.poll_receive(cx)? {
                Poll::Ready(Some(chunk)) => {
                    if self.partial.bytes() > 0 {
                        self.session.share.progress.record(chunk.len());
                    }
                    self.reader.push(chunk);
                }
                Poll::Ready(None) if self.reader.is_at_boundary() => {
                    ready!(self.poll_flush(cx))?;
                    if self.must_end() || self.calls.is_empty() {
                        return Poll::Ready(Ok(true));
                    }
                    self.free_idle_buffers();
                    return Poll::Pending;
                }
                Poll::Ready(None) => return Poll::Ready(Err(ProtocolError::Truncated.into())),
                Poll::Pending => {
                    self.hold_partial();
                    ready!(self.poll_flush(cx))?;
                    if self.must_end() {
                        return Poll::Ready(Ok(false));
                    }
                    self.free_idle_buffers();
                    return Poll::Pending;
                }
            }
        }
    }

    /// Returns whether more requests have arrived, and the responses are small enough to wait for them uncounted.
    fn may_continue_batch(&self) -> bool {
        !self.reader.is_at_boundary() && self.out.len() < UNCOUNTED_BYTES_MAX && !self.has_many_lanes()
    }

    /// Accounts for a partially received request, so that a client that stops sending counts as stalled.
    fn hold_partial(&mut self) {
        let (before, bytes) = (self.partial.bytes(), self.reader.partial_bytes());
        if bytes >= self.uncounted_bytes_max() {
            self.session.share.progress.record(bytes.saturating_sub(before));
            self.partial.force(bytes);
        } else if before > 0 {
            self.partial.release();
        }
    }

    /// Cancels the calls in flight if the server has stopped. Returns whether the lane must end.
    fn must_end(&self) -> bool {
        let life = &self.session.host.accounts.life;
        if life.is_draining() && life.is_stopped() {
            self.cancel_all();
        }
        self.session.drain.ends_lanes.load(Ordering::Acquire)
    }

    fn cancel_all(&self) {
        self.calls.values().for_each(CancelHandle::cancel);
    }

    /// Serves the frames that have arrived. Returns `true` if frames are left because the turn has ended, or the
    /// batch is full.
    fn serve_frames(&mut self, turn_end: Instant) -> Result<bool, RpcError> {
        if self.reader.is_at_boundary() {
            return Ok(false);
        }
        let session = self.session;
        // Tasks that a handler spawns run on the application runtime, not on this IO thread.
        let _application = session.host.application.enter();
        self.clock = Instant::now();
        // A client that has used up its share of the memory gets smaller batches of responses.
        let batch_bytes_max = if self.reservation.bytes() == 0 || session.share.has_room() {
            BATCH_BYTES_MAX
        } else {
            UNCOUNTED_BYTES_MAX
        };
        let mut frames = 0_u32;
        while let Some(Frame { kind, payload }) = self.reader.next()? {
            frames = frames.wrapping_add(1);
            if frames.is_multiple_of(FRAMES_PER_CLOCK) {
                // Requests update the clock themselves, but other frames do not.
                self.clock = Instant::now();
            }
            match kind {
                FrameKind::Request => self.serve_request(payload)?,
                FrameKind::Cancel => self.cancel(read_cancel(&payload)?),
                FrameKind::Void => {}
                _ => return Err(kind.unexpected()),
            }
            if self.clock > turn_end || self.out.len() >= batch_bytes_max {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn serve_request(&mut self, payload: Bytes) -> Result<(), RpcError> {
        let (head, message) = RequestHead::read(payload)?;
        self.check_call_id(head.call_id)?;
        self.batch_size.add(head.call_id);
        match self.session.gate.admit(&head, Arrival::Lane(message.len())) {
            Ok((route, metadata)) => {
                let metadata_bytes = metadata.memory_bytes();
                self.start(&head, metadata, message, route);
                if metadata_bytes > SMALL_MESSAGE_BYTES && self.has_many_lanes() {
                    // The context would otherwise keep the metadata in memory while the lane is idle.
                    self.context = ReusableContext::new(self.session.origin());
                }
            }
            Err(refusal) => {
                self.respond(head.call_id, refusal.bounded(self.session.response_bytes_max()));
                // The checks may have taken longer than most handlers.
                self.clock = Instant::now();
            }
        }
        Ok(())
    }

    /// Polls the handler here if it is usually fast, else spawns a task for it.
    fn start(&mut self, head: &RequestHead, metadata: Metadata, message: Bytes, route: &Arc<Route>) {
        let (session, start) = (self.session, self.clock);
        self.received_bytes += message.len();
        let request_bytes = message.len() + metadata.memory_bytes();
        session.count_call(route, head, start);
        self.context.reset(start, route.name, session.deadline(route, head, start), route.cancellable, metadata);
        if !route.offload.runs_inline() || session.response_sizes.exceed(route.id, LANE_MESSAGE_BYTES_MAX) {
            // The call may wait for a long time, so it must not keep a whole packet buffer alive.
            let call = EncodedCall::new(head.method_id, copy_if_small(message), head.fields.encoding);
            let handler = session.gate.prepare(route, call, self.context.share(), start);
            return self.spawn(head.call_id, handler, request_bytes);
        }
        let call = EncodedCall::new(head.method_id, message, head.fields.encoding);
        let dispatcher =
            self.dispatchers[route.service].get_or_insert_with(|| session.gate.router.dispatcher(route.service));
        let outcome = self.context.enter(|| dispatcher.poll_once(call));
        self.clock = Instant::now();
        route.offload.record(self.clock - start);
        match outcome {
            FirstPoll::Ready(reply) => {
                let bytes = reply.message.as_slice().len();
                if bytes > LANE_MESSAGE_BYTES_MAX {
                    session.response_sizes.record(route.id, bytes.min(session.response_bytes_max()));
                }
                self.respond(head.call_id, reply);
            }
            FirstPoll::Pending(handler) => {
                let share = Some(Arc::clone(&session.share));
                let handler = ReplyFuture::new(handler, self.context.share(), Arc::clone(route), share, None);
                self.spawn(head.call_id, handler, request_bytes);
            }
            FirstPoll::Panicked => self.respond(head.call_id, route.panicked(Some(&session.share))),
        }
    }

    fn spawn(&mut self, call_id: u32, handler: ReplyFuture, request_bytes: usize) {
        let responder = self.responder(call_id, request_bytes, handler.has_started());
        self.session.gate.spawn(handler, |handler| responder.run(handler));
        // The clock is read again, so that the time for spawning is not attributed to the next handler.
        self.clock = Instant::now();
    }

    /// Responds to a call that was not moved to another task.
    fn respond(&mut self, call_id: u32, reply: Reply) {
        let length = reply.message.as_slice().len();
        if length <= LANE_MESSAGE_BYTES_MAX && length <= self.session.response_bytes_max() {
            self.sent_bytes += length;
            reply.head(call_id).put(self.out.end(), reply.message.as_slice());
        } else {
            let responder = self.responder(call_id, 0, true);
            self.session.host.application.spawn(responder.respond(reply, self.context.share()));
        }
    }

    /// Prepares to move the call to another task. Its id stays in use until its response arrives through the queue.
    fn responder(&mut self, call_id: u32, request_bytes: usize, started: bool) -> Responder {
        self.calls.insert(call_id, self.context.share().cancel_handle());
        Responder::new(self.session, self.response_queue(), (self.send.id(), call_id), request_bytes, started)
    }

    fn check_call_id(&mut self, id: u32) -> Result<(), ProtocolError> {
        let mut in_use = self.calls.contains_key(&id);
        if in_use {
            // The id of a call with a large response is freed before the last bytes are sent. The lane may not have
            // noticed this yet.
            self.collect_responses();
            in_use = self.calls.contains_key(&id);
        }
        let limit = self.session.share.limits().calls_per_connection_max;
        if in_use || id >= limit { Err(ProtocolError::BadCallId { id }) } else { Ok(()) }
    }

    /// Cancels a call. Does nothing if it has finished.
    fn cancel(&mut self, call_id: u32) {
        if let Some(call) = self.calls.get(&call_id) {
            call.cancel();
        }
    }

    /// Collects the responses of handlers that run in other tasks.
    fn collect_responses(&mut self) {
        let capacity = self.completed.frames.capacity();
        self.response_queue.swap(&mut self.completed);
        if !self.completed.frames.is_empty() {
            self.out.end().extend_from_slice(&self.completed.frames);
        }
        self.sent_bytes += mem::take(&mut self.completed.message_bytes);
        self.completed.frames.clear();
        let is_large = capacity.max(self.completed.frames.capacity()) > self.uncounted_bytes_max();
        self.permits.append(&mut self.completed.permits);
        self.load_report_due |= self.wants_load_reports && !self.completed.call_ids.is_empty();
        for call_id in self.completed.call_ids.drain(..) {
            self.calls.remove(&call_id);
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

    /// Passes all responses to the carrier. Returns `Pending` while the carrier accepts no more data.
    fn poll_flush(&mut self, cx: &mut task::Context<'_>) -> Poll<Result<(), RpcError>> {
        self.batch_size = BatchSize::default();
        loop {
            if self.unsent.is_empty() {
                if self.wants_load_reports && (self.load_report_due || !self.out.is_empty()) {
                    self.load_report_due = false;
                    // The result is approximate, because the counters may change while they are read.
                    let calls = self.session.share.usage(Resource::Calls);
                    put_load(
                        self.out.end(),
                        u32::try_from(calls.server.saturating_sub(calls.connection)).unwrap_or(u32::MAX),
                    );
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
            ready!(self.send.poll_send(&mut self.unsent, cx))?;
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
        if self.in_transit > 0 && !self.session.share.has_room_to_send() {
            ready!(self.send.poll_acknowledged(cx));
            self.note_in_transit(0);
        }
        Poll::Ready(())
    }

    /// Records how many of the bytes passed to the carrier are still unacknowledged.
    fn note_in_transit(&mut self, bytes: usize) {
        self.session.share.progress.record(self.in_transit.saturating_sub(bytes));
        self.in_transit = bytes;
        let held = self.sent.held(bytes + self.unsent.len());
        self.reservation.force(if held < self.uncounted_bytes_max() { 0 } else { held });
    }

    /// Returns the number of bytes in transit, in either direction, below which no memory is reserved.
    fn uncounted_bytes_max(&self) -> usize {
        if self.has_many_lanes() { UNCOUNTED_BYTES_MAX / 8 } else { UNCOUNTED_BYTES_MAX }
    }

    fn has_many_lanes(&self) -> bool {
        self.session.host.lanes.load(Ordering::Relaxed) > MANY_LANES
    }
}

impl Drop for Lane<'_> {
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
/// A turn ends a batch unless [`BatchSize`] continues it, so the client can process the first responses while the
/// server serves the other requests. With 100 us, 64 small calls are never split, and their throughput is a quarter
/// lower. Shorter turns need more system calls, which costs servers with many busy connections up to 10%
/// (`benches/peers`, `--parts grid` and `--growth`).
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
