//! The caller's end of a streaming call whose handler runs in the same process.

use std::task::{self, Poll};

use bytes::Bytes;

use crate::{RpcError, call::StreamingHandler};

/// Applies a server's limits and statistics to the messages of a [`LocalStream`].
pub(crate) trait StreamMeter: Send + Sync {
    /// Admits a request of `bytes`, and reserves memory for it and for the `queued` bytes before it.
    fn admit_request(&self, bytes: usize, queued: usize) -> Result<Box<dyn Send>, RpcError>;

    fn count_responses(&self, bytes: usize);
}

pub(crate) struct LocalStream {
    pub(crate) handler: StreamingHandler,
    /// `None` if the handler belongs to no server.
    pub(crate) meter: Option<Box<dyn StreamMeter>>,
}

impl LocalStream {
    pub(crate) fn push_request(&self, message: Bytes) -> Result<(), RpcError> {
        let requests = &self.handler.requests;
        let memory =
            self.meter.as_ref().map(|meter| meter.admit_request(message.len(), requests.bytes())).transpose()?;
        requests.push(message);
        if let Some(memory) = memory {
            requests.keep_until_read(memory);
        }
        Ok(())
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
