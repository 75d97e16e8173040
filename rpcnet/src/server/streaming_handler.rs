//! Starts the handlers of streaming calls.

use std::sync::Arc;

use tokio::time::Instant;

use super::{
    handler_task::{SpawnHandler, spawn_handler},
    router::{Route, Router},
};
use crate::{
    Context, Metadata,
    call::{ByteBudget, CallStreams, CountedMessages, Origin, Queue, StreamingHandler},
    codec::Body,
    proto::{Encoding, Status},
    service::{EncodedCall, Reply, response_frames},
};

/// A streaming call as it arrives at the server.
pub(crate) struct StreamingRequest {
    pub(crate) message: Body,
    pub(crate) encoding: Encoding,
    pub(crate) deadline: Option<Instant>,
    pub(crate) origin: Origin,
    pub(crate) metadata: Metadata,
    pub(crate) response_bytes_max: usize,
    /// Reserves memory for buffered responses, within a limit that is shared with other calls.
    pub(crate) budget: Option<Box<dyn ByteBudget>>,
}

/// Starts the handler through `spawner`. `kept` is dropped when the handler has stopped.
pub(crate) fn spawn_streaming<K: Send + 'static>(
    spawner: &impl SpawnHandler,
    router: &Router,
    route: &Arc<Route>,
    call: StreamingRequest,
    kept: K,
) -> StreamingHandler {
    let requests = Arc::new(Queue::new(QUEUE_BYTES_MAX));
    let responses = Arc::new(Queue::with_budget(QUEUE_BYTES_MAX, call.budget));
    let streams = CallStreams {
        requests: Arc::clone(&requests),
        responses: Arc::clone(&responses),
        response_bytes_max: call.response_bytes_max,
        messages: CountedMessages::default(),
    };
    let incoming = EncodedCall::streaming(route.id, call.message, call.encoding, streams);
    let context = Context::new(route.name, call.deadline, route.cancellable, call.origin, call.metadata);
    let end = FinalResponse {
        responses: Arc::clone(&responses),
        context: context.clone(),
        bytes_max: call.response_bytes_max,
        reply: None,
    };
    let then = move |reply| {
        // `kept` is dropped before the final response is sent, because the caller may make the next call immediately.
        drop(kept);
        end.send(reply);
    };
    spawn_handler(spawner, router, route, incoming, context.clone(), then);
    StreamingHandler::new(requests, responses, context)
}

/// A guard whose drop sends the final response of a call, however the handler has ended.
struct FinalResponse {
    responses: Arc<Queue>,
    context: Context,
    bytes_max: usize,
    reply: Option<Reply>,
}

impl FinalResponse {
    fn send(mut self, reply: Reply) {
        self.reply = Some(reply);
    }
}

impl Drop for FinalResponse {
    fn drop(&mut self) {
        let reply = self.reply.take().unwrap_or_else(|| Reply::dropped(self.context.has_started()));
        let reply = reply.bounded(self.bytes_max);
        let bytes = reply.message.as_slice().len();
        self.responses.push_frames(response_frames(0, reply), bytes);
        if self.responses.has_overflowed() {
            self.responses.push_last(response_frames(0, Reply::status(Status::ResponseDiscarded, "")));
        }
        self.responses.end(Ok(()));
    }
}

/// The maximum size in bytes of a call's request queue, and of its response queue.
pub(super) const QUEUE_BYTES_MAX: usize = 64 * 1024;
