//! Runs the handlers of a lane's requests.
//!
//! A fast handler is polled here. If it waits, it stays here as well, unless the lane is on an IO thread: the
//! application's sockets and timers would wake it from another thread.

use std::{
    collections::BTreeMap,
    mem,
    sync::Arc,
    task::{self, Poll},
    time::Duration,
};

use bytes::{Bytes, BytesMut};
use tokio::time::Instant;

use super::{BATCH_BYTES_MAX, backend_batching, free_if_large, writer::Writer};
use crate::{
    Context, Metadata,
    call::{CancelHandle, ReusableContext},
    codec::copy_if_small,
    dispatch::{Arrival, Dispatch, FirstPoll, ReplyFuture, Route},
    limits::{CallPermit, MemoryReservation, SMALL_MESSAGE_BYTES},
    proto::{LANE_MESSAGE_BYTES_MAX, ProtocolError, RequestHead},
    service::{EncodedCall, Reply},
    session::serving::{
        Session,
        future_set::{FutureSet, Key},
        responder::Responder,
        response_queue::{CompletedCalls, ResponseQueue},
    },
};

/// The calls of a lane. Dropping them cancels the ones in flight.
pub(super) struct Calls<'a> {
    session: &'a Arc<Session>,
    pub(super) writer: Writer<'a>,
    /// The calls in flight, keyed by id.
    in_flight: BTreeMap<u32, CancelHandle>,
    waiting: FutureSet<Waiting>,
    pub(super) response_queue: Arc<ResponseQueue>,
    /// The spare buffers of `response_queue`.
    completed: CompletedCalls,
    /// One dispatcher for each service, created at its first call.
    dispatchers: Vec<Option<Box<dyn Dispatch>>>,
    /// The context of the current request. Its memory is reused.
    context: ReusableContext,
    /// The bytes of requests that have not been added to the server's total yet.
    message_bytes: usize,
    /// The time when the lane last read the clock, for example after it polled a handler.
    pub(super) clock: Instant,
}

/// A call whose handler waits in the lane.
struct Waiting {
    call_id: u32,
    handler: ReplyFuture,
    permit: CallPermit,
}

impl<'a> Calls<'a> {
    pub(super) fn new(session: &'a Arc<Session>, writer: Writer<'a>) -> Self {
        Self {
            session,
            writer,
            in_flight: BTreeMap::new(),
            waiting: FutureSet::default(),
            response_queue: Arc::default(),
            completed: CompletedCalls::default(),
            dispatchers: (0..session.host.router.services()).map(|_| None).collect(),
            context: ReusableContext::new(session.origin()),
            message_bytes: 0,
            clock: Instant::now(),
        }
    }

    pub(super) fn are_done(&self) -> bool {
        self.in_flight.is_empty()
    }

    /// Adds the sizes of recent messages to the server's totals.
    pub(super) fn count_message_bytes(&mut self) {
        self.session.message_bytes.add(mem::take(&mut self.message_bytes), self.writer.take_message_bytes());
    }

    /// Starts a call or refuses it.
    #[inline]
    pub(super) fn serve(&mut self, head: &RequestHead, message: Bytes) -> Result<(), ProtocolError> {
        self.check_call_id(head.call_id)?;
        match self.session.gate.admit(head, Arrival::Lane(message.len())) {
            Ok((route, metadata)) => {
                let metadata_bytes = metadata.memory_bytes();
                self.start(head, metadata, message, route);
                if metadata_bytes > SMALL_MESSAGE_BYTES && self.session.has_many_lanes() {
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
        let session = self.session;
        let start = self.clock;
        self.message_bytes += message.len();
        let request_bytes = message.len() + metadata.memory_bytes();
        session.count_call(route, head, start);
        self.context.reset(start, route.name, session.deadline(route, head, start), route.cancellable, metadata);
        let runs_inline = route.offload.runs_inline() && route.pool.get().is_none();
        if !runs_inline || session.response_sizes.exceed(route.id, LANE_MESSAGE_BYTES_MAX) {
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
                // A `no_cancel` handler must outlive the lane.
                match session.host.shares_runtime && route.cancellable {
                    true => self.wait_here(head.call_id, handler, request_bytes),
                    false => self.spawn(head.call_id, handler, request_bytes),
                }
            }
            FirstPoll::Panicked => self.respond(head.call_id, route.panicked(Some(&session.share))),
        }
    }

    fn wait_here(&mut self, call_id: u32, handler: ReplyFuture, request_bytes: usize) {
        self.in_flight.insert(call_id, handler.context().cancel_handle());
        let permit = self.permit(request_bytes);
        let key = self.waiting.insert(Waiting { call_id, handler, permit });
        // The first poll had no waker.
        self.resume(key, BATCH_BYTES_MAX);
        backend_batching::on_waiting_call(Arc::as_ptr(self.session).addr(), self.clock);
    }

    /// Polls the waiting handlers that were woken. Their responses join the batch while it is below `batch_bytes_max`.
    pub(super) fn resume_woken(&mut self, batch_bytes_max: usize, cx: &mut task::Context<'_>) {
        let turn_end = self.clock + RESUME_TIME;
        while let Some(key) = self.waiting.next_woken(cx) {
            self.resume(key, batch_bytes_max);
            if self.clock > turn_end {
                return self.session.end_turn(cx);
            }
        }
    }

    fn resume(&mut self, key: Key, batch_bytes_max: usize) {
        let ended = self.waiting.poll(key, |call, cx| match call.handler.route().offload.continues_inline() {
            true => call.handler.poll_at(&mut self.clock, cx).map(Some),
            false => Poll::Ready(None),
        });
        let Some((call, reply)) = ended else { return };
        match reply {
            Some(reply) => self.finish(call, reply, batch_bytes_max),
            None => {
                let responder = self.responder(call.call_id, call.handler.context(), call.permit);
                self.session.gate.spawn(call.handler, |handler| responder.run(handler));
            }
        }
        // The time for this is not attributed to the next handler.
        self.clock = Instant::now();
    }

    /// Responds to a call that has waited in the lane.
    fn finish(&mut self, Waiting { call_id, handler, mut permit }: Waiting, reply: Reply, batch_bytes_max: usize) {
        let session = self.session;
        let bytes = reply.message.as_slice().len();
        session.response_sizes.record(handler.route().id, bytes.min(session.response_bytes_max()));
        if self.fits_on_lane(&reply) && self.writer.batch_bytes() < batch_bytes_max {
            self.in_flight.remove(&call_id);
            permit.memory.release();
            self.writer.put(call_id, &reply);
            self.writer.keep_until_sent(permit);
        } else {
            // The responder reserves memory for the response.
            let responder = self.responder(call_id, handler.context(), permit);
            session.host.application.spawn(responder.respond(reply, handler.context().clone()));
        }
    }

    fn spawn(&mut self, call_id: u32, handler: ReplyFuture, request_bytes: usize) {
        let mut responder = self.responder(call_id, handler.context(), self.permit(request_bytes));
        if !handler.has_started() {
            responder.wait_for_start(request_bytes);
        }
        self.session.gate.spawn(handler, |handler| responder.run(handler));
        // The clock is read again, so that the time for spawning is not attributed to the next handler.
        self.clock = Instant::now();
    }

    /// Responds to the current request.
    fn respond(&mut self, call_id: u32, reply: Reply) {
        if self.fits_on_lane(&reply) {
            self.writer.put(call_id, &reply);
        } else {
            let context = self.context.share();
            let responder = self.responder(call_id, &context, self.permit(0));
            self.session.host.application.spawn(responder.respond(reply, context));
        }
    }

    fn fits_on_lane(&self, reply: &Reply) -> bool {
        let bytes = reply.message.as_slice().len();
        bytes <= LANE_MESSAGE_BYTES_MAX && bytes <= self.session.response_bytes_max()
    }

    /// Counts a call, and its request until the handler has ended.
    fn permit(&self, request_bytes: usize) -> CallPermit {
        let mut permit = CallPermit::new(&self.session.share, false);
        if request_bytes > SMALL_MESSAGE_BYTES {
            permit.memory = MemoryReservation::of_server(&self.session.share, request_bytes);
        }
        permit
    }

    /// Prepares to move a call to another task. Its id stays in use until its response arrives through the queue.
    fn responder(&mut self, call_id: u32, context: &Context, permit: CallPermit) -> Responder {
        self.in_flight.insert(call_id, context.cancel_handle());
        Responder::new(self.session, Arc::clone(&self.response_queue), (self.writer.stream_id(), call_id), permit)
    }

    fn check_call_id(&mut self, id: u32) -> Result<(), ProtocolError> {
        let mut in_use = self.in_flight.contains_key(&id);
        if in_use {
            // The id of a call with a large response is freed before the last bytes are sent. The lane may not have
            // noticed this yet.
            self.collect_responses();
            in_use = self.in_flight.contains_key(&id);
        }
        let limit = self.session.share.limits().calls_per_connection_max;
        if in_use || id >= limit { Err(ProtocolError::BadCallId { id }) } else { Ok(()) }
    }

    /// Cancels a call. Does nothing if it has finished.
    pub(super) fn cancel(&self, call_id: u32) {
        if let Some(call) = self.in_flight.get(&call_id) {
            call.cancel();
        }
    }

    pub(super) fn cancel_all(&self) {
        self.in_flight.values().for_each(CancelHandle::cancel);
    }

    /// Passes the responses of handlers that run in other tasks to the writer.
    pub(super) fn collect_responses(&mut self) {
        let capacity = self.completed.frames.capacity();
        self.response_queue.swap(&mut self.completed);
        self.writer.put_completed(&mut self.completed);
        for call_id in self.completed.call_ids.drain(..) {
            self.in_flight.remove(&call_id);
        }
        free_if_large(&mut self.completed.call_ids);
        free_if_large(&mut self.completed.permits);
        if capacity.max(self.completed.frames.capacity()) > self.session.uncounted_bytes_max() {
            self.free_response_buffers();
        }
    }

    /// Frees the buffers of the response queue after a burst of responses.
    #[cold]
    fn free_response_buffers(&mut self) {
        let is_unused = self.in_flight.is_empty() || self.session.has_many_lanes();
        if is_unused {
            self.response_queue.free_buffer();
        }
        if is_unused || self.completed.frames.capacity() > BATCH_BYTES_MAX {
            self.completed.frames = BytesMut::new();
        }
    }
}

impl Drop for Calls<'_> {
    fn drop(&mut self) {
        self.cancel_all();
        self.response_queue.close();
    }
}

/// The longest time for which a lane polls waiting handlers at once. The answers to a batch of database queries arrive
/// together, and their responses should leave together.
const RESUME_TIME: Duration = Duration::from_micros(250);
