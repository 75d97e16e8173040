//! Sends the response of a call on a lane whose handler runs as a separate task.

use std::{
    future::poll_fn,
    pin::pin,
    sync::{Arc, atomic::Ordering},
};

use futures::poll;

use super::{Session, own_stream::send_until_last, reserve_reply, response_queue::ResponseQueue, sleep_until_some};
use crate::{
    Context, RpcError,
    carrier::SendStream,
    dispatch::ReplyFuture,
    limits::{CallPermit, Charge, MemoryReservation, Resource, SMALL_MESSAGE_BYTES, STREAM_BYTES},
    proto::{Compression, LANE_MESSAGE_BYTES_MAX, Status, response_stream_head},
    service::Reply,
};

/// Sends exactly one response to a call on a [lane](super::lane). If it is dropped without one, for example because the
/// runtime shuts down, it responds that the handler was dropped.
pub(super) struct Responder {
    session: Arc<Session>,
    queue: Arc<ResponseQueue>,
    lane_id: u64,
    call_id: u32,
    /// `None` once the call's id is free.
    permit: Option<CallPermit>,
    /// Counts a large request as queued until its handler starts.
    queued: Option<Charge>,
    /// Whether the handler has been polled.
    started: bool,
    responded: bool,
}

impl Responder {
    /// Creates the responder of a call whose handler has started.
    pub(super) fn new(
        session: &Arc<Session>,
        queue: Arc<ResponseQueue>,
        (lane_id, call_id): (u64, u32),
        permit: CallPermit,
    ) -> Self {
        let session = Arc::clone(session);
        Self { session, queue, lane_id, call_id, permit: Some(permit), queued: None, started: true, responded: false }
    }

    /// Records that the handler has not started, and that its request takes `request_bytes` until then.
    pub(super) fn wait_for_start(&mut self, request_bytes: usize) {
        self.started = false;
        if request_bytes > SMALL_MESSAGE_BYTES {
            self.queued = Some(Charge::new(&self.session.share, Resource::Queued, request_bytes));
        }
    }

    /// Runs the handler and sends its response. If the handler has not started, first waits for memory for the
    /// response.
    pub(super) async fn run(mut self, mut handler: ReplyFuture) {
        let method_id = handler.route().id;
        if !self.started {
            let context = handler.context().clone();
            tokio::select! {
                biased;
                () = self.reserve_response(&mut handler) => {}
                // If the call is abandoned, `handler` completes when it is polled below.
                _ = abandoned(&context) => {}
            }
        }
        self.started = true;
        self.queued = None;
        let reply = (&mut handler).await;
        // A larger response is refused, so later calls must not reserve memory for its full size.
        let bytes = reply.message.as_slice().len().min(self.session.response_bytes_max());
        self.session.response_sizes.record(method_id, bytes);
        self.respond(reply, handler.context().clone()).await;
    }

    /// Waits until there is memory for the response that the handler will probably return.
    async fn reserve_response(&mut self, handler: &mut ReplyFuture) {
        // The estimate includes the responses of the calls that computed before this one.
        poll_fn(|cx| handler.poll_ready(cx)).await;
        let Some(permit) = &mut self.permit else { return };
        let mut reserved = pin!(permit.memory.reserve(self.session.response_sizes.expected(handler.route().id)));
        if poll!(&mut reserved).is_pending() {
            // The calls of other clients need not wait for this one.
            handler.release_slot();
            reserved.await;
        }
    }

    /// Sends the response on the lane, or on a separate stream if it is large.
    ///
    /// Reserves memory for the response immediately, not when the returned future is polled. Many of these futures may
    /// be waiting while all threads are busy.
    pub(super) fn respond(mut self, reply: Reply, context: Context) -> impl Future<Output = ()> + Send {
        let mut reply = self.session.finish(reply);
        let bytes = reply.message.as_slice().len();
        let is_large = bytes > LANE_MESSAGE_BYTES_MAX;
        if let Some(permit) = &mut self.permit {
            // On a lane, the response is copied into a shared buffer, which doubles its size when it is full.
            reply = reserve_reply(&mut permit.memory, if is_large { bytes } else { 2 * bytes }, reply);
            if is_large {
                // The client can only count as stalled once the response is being sent.
                permit.memory.wait_for_server();
            }
        }
        async move {
            match reply.message.as_slice().len() > LANE_MESSAGE_BYTES_MAX {
                // The future is boxed, because it would make the task of every call larger.
                true => Box::pin(self.respond_on_stream(reply, &context)).await,
                false => self.push(&reply),
            }
        }
    }

    /// Sends a large response on a separate stream, unless the caller cancels or its deadline passes.
    async fn respond_on_stream(&mut self, reply: Reply, context: &Context) {
        let failure = tokio::select! {
            sent = self.send_on_stream(reply) => match sent {
                Ok((mut stream, _memory)) => {
                    self.responded = true;
                    // The call is over, but its response takes memory until the client has acknowledged it.
                    return stream.close().await;
                }
                Err(error) => {
                    tracing::debug!(%error, "sending a large response failed");
                    Reply::status(Status::Internal, "sending the response failed")
                }
            },
            // If the server stops, this branch is disabled, because completed responses are still delivered.
            status @ (Status::Cancelled | Status::DeadlineExceeded) = abandoned(context) => Reply::status(status, ""),
        };
        // The stream was reset, so the client still expects a response on the lane.
        self.fail(&failure);
    }

    async fn send_on_stream(&mut self, reply: Reply) -> Result<(SendStream, Option<MemoryReservation>), RpcError> {
        let compression = self.session.compression();
        let reply = match compression == Compression::None {
            true => reply,
            false => self.session.run_compression(|| reply.compress(compression)).await,
        };
        // The stream takes memory even if the compressed response is tiny. This cannot fail, because more memory is
        // already reserved for the uncompressed response.
        self.resize(reply.message.as_slice().len().max(STREAM_BYTES));
        let mut stream = self.session.carrier.open_send().await?;
        self.session.drain.used_response_stream.store(true, Ordering::Relaxed);
        let head = response_stream_head(self.lane_id, &reply.head(self.call_id));
        let last = send_until_last(&self.session, &mut stream, head, reply.message.into_bytes()).await?;
        // The client may reuse the id and start another call as soon as it has received the end of the response.
        self.queue.free(self.call_id);
        let memory = self.permit.take().map(CallPermit::into_memory);
        stream.message(last).await?;
        // From here on, the client may have the complete response and stop reading, so an error does not matter.
        let _ = stream.finish();
        Ok((stream, memory))
    }

    fn resize(&mut self, bytes: usize) {
        if let Some(permit) = &mut self.permit {
            permit.memory.resize_for_response(bytes);
        }
    }

    /// Sends an error instead of the handler's response, and releases the memory that was reserved for that response.
    fn fail(&mut self, reply: &Reply) {
        self.resize(reply.message.as_slice().len());
        self.push(reply);
    }

    fn push(&mut self, reply: &Reply) {
        self.responded = true;
        self.queue.push(self.call_id, reply, self.permit.take());
    }
}

impl Drop for Responder {
    fn drop(&mut self) {
        if !self.responded {
            self.fail(&Reply::dropped(self.started));
        }
    }
}

/// Waits until the call is cancelled, by its caller or because the server stops, or until its deadline passes.
async fn abandoned(context: &Context) -> Status {
    tokio::select! {
        () = poll_fn(|cx| context.poll_cancelled(cx)) => {
            if context.has_server_stopped() { Status::Stopped } else { Status::Cancelled }
        }
        () = sleep_until_some(context.deadline_instant()) => Status::DeadlineExceeded,
    }
}
