//! Starts the handlers of streaming calls.

use std::sync::Arc;

use tokio::time::Instant;

use super::{AdmittedCall, Gate, Starter};
use crate::{
    Context,
    call::{
        CallStreams, CountedMessages, EncodedCall, MessageQueue, Recipient, Reply, StreamingHandler, response_frames,
    },
    limits::{Claimant, StreamBudget},
    wire::Body,
};

impl Gate {
    /// Runs the handler of an admitted streaming call as a task. `kept` is dropped when the handler has stopped.
    /// `register` gets the context before the handler can start.
    pub(crate) fn start_streaming(
        &self,
        admitted: AdmittedCall<'_>,
        message: Body,
        recipient: Recipient,
        kept: impl Send + 'static,
        register: impl FnOnce(&Context),
    ) -> StreamingHandler {
        let item_size = &admitted.route.response_size;
        let claimant = Claimant::new(admitted.depth, admitted.pacing);
        let budget = self.share().map(|share| Box::new(StreamBudget::new(share, Arc::clone(item_size), claimant)) as _);
        let requests = Arc::new(MessageQueue::new(QUEUE_BYTES_MAX));
        let responses = Arc::new(MessageQueue::of_responses(QUEUE_BYTES_MAX, recipient, budget));
        let streams = CallStreams {
            requests: Arc::clone(&requests),
            responses: Arc::clone(&responses),
            response_bytes_max: self.origin.response_bytes_max(),
            messages: CountedMessages::default(),
        };
        let call = EncodedCall::streaming(admitted.route.id, message, admitted.encoding, streams);
        let call = call.with_alternative(admitted.has_alternative);
        let call = Starter::new(self, Instant::now()).queue(admitted, call);
        call.watch_responses(&responses);
        let context = call.context().clone();
        register(&context);
        let mut end = FinalResponse { responses: Arc::clone(&responses), context: context.clone(), reply: None };
        self.start(call, move |reply, memory| {
            // `kept` is dropped before the final response is sent, because the caller may call again at once.
            drop(kept);
            end.reply = Some(reply);
            drop(end);
            // The response counts in its queue by now.
            drop(memory);
        });
        StreamingHandler::new(requests, responses, context)
    }
}

/// A guard whose drop sends the final response of a call, however the handler has ended.
struct FinalResponse {
    responses: Arc<MessageQueue>,
    context: Context,
    reply: Option<Reply>,
}

impl Drop for FinalResponse {
    fn drop(&mut self) {
        let reply = self.reply.take().unwrap_or_else(|| Reply::dropped_in(&self.context));
        let reply = reply.bounded(self.context.response_bytes_max(), self.context.method());
        let bytes = reply.message.as_slice().len();
        self.responses.push_frames(response_frames(0, reply), bytes);
        self.responses.end(Ok(()));
    }
}

/// The maximum size in bytes of a call's request queue, and of its response queue.
pub(crate) const QUEUE_BYTES_MAX: usize = 64 * 1024;
