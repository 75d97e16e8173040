//! The caller's end of a streaming call whose handler runs in the same process.

use std::task::{self, Poll, ready};

use bytes::Bytes;

use crate::{
    RpcError,
    call::{Closed, StreamingHandler},
};

/// Applies a server's limits and statistics to the messages of a [`LocalStream`].
pub(crate) trait StreamMeter: Send + Sync {
    /// Admits a request of `bytes`, and reserves memory for it and for the `queued` bytes before it.
    fn admit_request(&self, bytes: usize, queued: usize) -> Result<Box<dyn Send>, RpcError>;

    /// Returns whether a request may be made before the handler awaits it.
    fn has_room_ahead(&self) -> bool;

    fn count_responses(&self, bytes: usize);
}

pub(crate) struct LocalStream {
    pub(crate) handler: StreamingHandler,
    /// `None` if the handler belongs to no server.
    pub(crate) meter: Option<Box<dyn StreamMeter>>,
}

impl LocalStream {
    /// Waits until the caller may produce its next request.
    pub(super) fn poll_room_for_request(&self, cx: &task::Context<'_>) -> Poll<Result<(), Closed>> {
        let requests = &self.handler.requests;
        ready!(requests.poll_room(cx))?;
        if self.meter.as_ref().is_some_and(|meter| !meter.has_room_ahead()) {
            ready!(requests.poll_awaited(cx));
        }
        Poll::Ready(Ok(()))
    }

    /// Queues a request, and returns whether it has woken the handler.
    pub(crate) fn push_request(&self, message: Bytes) -> Result<bool, RpcError> {
        let requests = &self.handler.requests;
        let memory =
            self.meter.as_ref().map(|meter| meter.admit_request(message.len(), requests.bytes())).transpose()?;
        let has_woken_handler = requests.push(message);
        if let Some(memory) = memory {
            requests.keep_until_read(memory);
        }
        Ok(has_woken_handler)
    }

    /// Returns the next frames of the response. Their memory counts until the next poll.
    pub(super) fn poll_frames(&self, cx: &task::Context<'_>) -> Poll<Option<Result<Bytes, RpcError>>> {
        let responses = &self.handler.responses;
        let Some(meter) = &self.meter else { return responses.poll_next(cx) };
        responses.set_in_transit(0);
        let frames = responses.poll_next(cx);
        meter.count_responses(responses.take_message_bytes());
        frames
    }
}
