//! Passes the requests of a lane to the gate, and their replies to the lane's writer.

use std::{collections::BTreeMap, mem, sync::Arc};

use bytes::{Bytes, BytesMut};
use tokio::time::Instant;

use super::{BATCH_BYTES_MAX, free_if_large, writer::Writer};
use crate::{
    Context,
    call::{CancelHandle, Reply},
    dispatch::{Arrival, Begun, ReplyFuture, Starter},
    limits::{Claimant, SMALL_MESSAGE_BYTES},
    session::serving::{
        Session, request,
        responder::Responder,
        response_queue::{CompletedCalls, ResponseQueue},
    },
    wire::{LANE_MESSAGE_BYTES_MAX, ProtocolError, RequestHead},
};

/// The calls of a lane. Dropping them cancels the ones in flight.
pub(super) struct Calls<'a> {
    session: &'a Arc<Session>,
    pub(super) writer: Writer<'a>,
    /// The calls in flight, keyed by id.
    in_flight: BTreeMap<u32, CancelHandle>,
    pub(super) response_queue: Arc<ResponseQueue>,
    /// The spare buffers of `response_queue`.
    completed: CompletedCalls,
    pub(super) starter: Starter<'a>,
    /// The bytes of requests that have not been added to the server's total yet.
    message_bytes: usize,
}

impl<'a> Calls<'a> {
    pub(super) fn new(session: &'a Arc<Session>, writer: Writer<'a>) -> Self {
        Self {
            session,
            writer,
            in_flight: BTreeMap::new(),
            response_queue: Arc::default(),
            completed: CompletedCalls::default(),
            starter: Starter::new(&session.gate, Instant::now()),
            message_bytes: 0,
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
        let session = self.session;
        let message_bytes = message.len();
        let admitted = match session.gate.admit(request(head, Arrival::Whole(message_bytes)), self.starter.clock) {
            Ok(admitted) => admitted,
            Err(refusal) => {
                self.writer.put(head.call_id, &refusal.with_short_detail(session.response_bytes_max()));
                // The checks may have taken longer than most handlers.
                self.starter.clock = Instant::now();
                return Ok(());
            }
        };
        self.message_bytes += message_bytes;
        let metadata_bytes = admitted.metadata.memory_bytes();
        let route = admitted.route;
        match self.starter.begin(admitted, message) {
            Begun::Replied(reply) => {
                if reply.is_from_handler() {
                    session.share.record_response(&route.response_size, reply.message.as_slice().len());
                }
                match self.fits_on_lane(&reply) {
                    true => self.writer.put(head.call_id, &reply),
                    false => self.respond_in_task(head, reply),
                }
            }
            Begun::Running(call) => self.spawn(head, call, message_bytes + metadata_bytes),
        }
        if metadata_bytes > SMALL_MESSAGE_BYTES && session.has_many_lanes() {
            // The context would otherwise keep the metadata in memory while the lane is idle.
            self.starter.free_context();
        }
        Ok(())
    }

    fn spawn(&mut self, head: &RequestHead, call: ReplyFuture, request_bytes: usize) {
        let responder = self.responder(head, call.context().clone(), request_bytes);
        self.session.gate.spawn(call, |call| responder.finish(call));
        // The clock is read again, so that the time for spawning is not attributed to the next handler.
        self.starter.clock = Instant::now();
    }

    /// Responds to the current request with a reply that is too large for the lane.
    fn respond_in_task(&mut self, head: &RequestHead, reply: Reply) {
        let context = self.starter.last_context();
        if let Some(sending) = self.responder(head, context, 0).respond(None, reply) {
            self.session.host.application.spawn(sending);
        }
    }

    #[inline]
    fn fits_on_lane(&self, reply: &Reply) -> bool {
        let bytes = reply.message.as_slice().len();
        bytes <= LANE_MESSAGE_BYTES_MAX && bytes <= self.session.response_bytes_max()
    }

    /// Prepares to move a call to another task. Its id stays in use until its response arrives through the queue.
    fn responder(&mut self, head: &RequestHead, context: Context, request_bytes: usize) -> Responder {
        self.in_flight.insert(head.call_id, context.cancel_handle());
        let permit = Arrival::Whole(request_bytes).record(&self.session.share, Claimant::of(&head.fields));
        let queue = Arc::clone(&self.response_queue);
        Responder::new(self.session, queue, self.writer.stream_id(), head, context, permit)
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
        if !self.response_queue.swap(&mut self.completed) {
            return;
        }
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
