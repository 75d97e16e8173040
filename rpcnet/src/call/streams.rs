//! The queues that connect the handler of a streaming call with the transport.

use std::sync::Arc;

use super::{Context, CountedMessages, MessageQueue};
use crate::{ErrorKind, Executed, RpcError};

/// The handler's ends of the queues of a streaming call.
#[derive(Debug)]
pub(crate) struct CallStreams {
    pub(crate) requests: Arc<MessageQueue>,
    pub(crate) responses: Arc<MessageQueue>,
    pub(crate) response_bytes_max: usize,
    pub(crate) messages: CountedMessages,
}

/// A running handler of a streaming call, as the transport sees it. Dropping it cancels the call.
pub(crate) struct StreamingHandler {
    /// Encoded requests for the handler.
    pub(crate) requests: Arc<MessageQueue>,
    /// Frames for the caller, including the final response.
    pub(crate) responses: Arc<MessageQueue>,
    pub(crate) context: Context,
}

impl StreamingHandler {
    pub(crate) fn new(requests: Arc<MessageQueue>, responses: Arc<MessageQueue>, context: Context) -> Self {
        Self { requests, responses, context }
    }

    /// Cancels the call. `reason` becomes the last item of the handler's stream of requests.
    pub(crate) fn cancel(&self, reason: RpcError) {
        // This comes first, so that a cancellable handler is dropped, and not woken by the end of its requests.
        self.context.cancel();
        self.requests.end(Err(reason.clone()));
        // The caller of an in-process call may still wait for the response after its requests have failed.
        self.responses.end(Err(reason));
        self.responses.close();
    }
}

impl Drop for StreamingHandler {
    fn drop(&mut self) {
        self.cancel(RpcError::new(ErrorKind::Connection, Executed::Maybe, "the connection to the client was lost"));
    }
}

/// Returns the error that a handler reads from its stream of requests after the caller has cancelled the call.
pub(crate) fn call_cancelled() -> RpcError {
    RpcError::new(ErrorKind::Cancelled, Executed::Yes, "the client cancelled the call")
}
