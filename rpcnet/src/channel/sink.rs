//! The sending end of a streaming call.

use std::{
    sync::Arc,
    task::{self, Poll, ready},
};

use bytes::Bytes;
use tokio::sync::Semaphore;

use super::LocalStream;
use crate::{
    Executed, RpcError,
    call::{Closed, call_cancelled, debug_fields},
    carrier::SendStream,
    proto::{Encoding, begin_message, end_message, put_end},
};

/// Sends the requests of a streaming call. Dropping it before [`RequestSink::finish`] cancels the call.
#[doc(hidden)]
pub struct RequestSink {
    target: SinkTarget,
    /// The encoding that the request head has selected.
    pub(super) encoding: Encoding,
    message_bytes_max: usize,
    /// Whether data was sent. If so, the handler may have run.
    has_sent: bool,
}

enum SinkTarget {
    Stream {
        send: SendStream,
        /// Complete frames that have not been passed to the carrier yet.
        batch: Vec<u8>,
        unsent: Bytes,
        /// The permits for [`SendStream::end_request`].
        undelivered: Arc<Semaphore>,
    },
    InProcess(LocalHandler),
}

impl RequestSink {
    /// Creates a sink for a stream whose first bytes are `head`. `undelivered` contains the connection's permits
    /// for [`SendStream::end_request`].
    pub(crate) fn on_stream(
        send: SendStream,
        head: Vec<u8>,
        encoding: Encoding,
        message_bytes_max: usize,
        undelivered: Arc<Semaphore>,
    ) -> Self {
        let target = SinkTarget::Stream { send, batch: head, unsent: Bytes::new(), undelivered };
        Self { target, encoding, message_bytes_max, has_sent: false }
    }

    pub(crate) fn in_process(stream: Arc<LocalStream>, encoding: Encoding) -> Self {
        let target = SinkTarget::InProcess(LocalHandler { stream, is_finished: false });
        Self { target, encoding, message_bytes_max: usize::MAX, has_sent: true }
    }

    /// Waits until the server has received all requests, or the stream has failed.
    pub(super) async fn delivered(&mut self) {
        if let SinkTarget::Stream { send, .. } = &mut self.target {
            send.delivered().await;
        }
    }

    /// Appends a request, which is sent by [`RequestSink::poll_flush`].
    ///
    /// # Errors
    ///
    /// Returns an error if the request can't be encoded, or is larger than the server accepts. No part of the request
    /// is sent then.
    pub(super) fn push(&mut self, encode: impl FnOnce(&mut Vec<u8>) -> Result<(), RpcError>) -> Result<(), RpcError> {
        let executed = if self.has_sent { Executed::Maybe } else { Executed::No };
        self.append(encode).map_err(|error| error.with_executed(executed))
    }

    fn append(&mut self, encode: impl FnOnce(&mut Vec<u8>) -> Result<(), RpcError>) -> Result<(), RpcError> {
        match &mut self.target {
            SinkTarget::Stream { batch, .. } => {
                let start = begin_message(batch);
                let encoded =
                    encode(batch).and_then(|()| check_size(batch.len() - start.message(), self.message_bytes_max));
                match encoded {
                    Ok(()) => end_message(batch, start),
                    Err(_) => batch.truncate(start.frame()),
                }
                encoded
            }
            SinkTarget::InProcess(LocalHandler { stream, .. }) => {
                let mut message = Vec::new();
                encode(&mut message)?;
                stream.push_request(message.into())
            }
        }
    }

    /// Appends the end-of-requests marker, which is sent by [`RequestSink::poll_flush`].
    pub(super) fn end(&mut self) {
        match &mut self.target {
            SinkTarget::Stream { batch, .. } => put_end(batch),
            SinkTarget::InProcess(LocalHandler { stream, .. }) => stream.handler.requests.end(Ok(())),
        }
    }

    /// Returns whether the sink should be flushed before the next request.
    pub(super) fn is_full(&self) -> bool {
        match &self.target {
            SinkTarget::Stream { batch, .. } => batch.len() >= BATCH_BYTES,
            SinkTarget::InProcess(_) => true,
        }
    }

    /// Passes the requests to the transport. Returns `Poll::Pending` while the handler reads too slowly.
    ///
    /// # Errors
    ///
    /// Returns an error if the server accepts no more requests, because it has responded or the connection was lost.
    /// [`ResponseReceiver`](super::ResponseReceiver) then returns the response or the connection error.
    pub(super) fn poll_flush(&mut self, cx: &mut task::Context<'_>) -> Poll<Result<(), Closed>> {
        match &mut self.target {
            SinkTarget::Stream { send, batch, unsent, .. } => loop {
                if unsent.is_empty() {
                    if batch.is_empty() {
                        return Poll::Ready(Ok(()));
                    }
                    *unsent = std::mem::take(batch).into();
                }
                self.has_sent = true;
                ready!(send.poll_send(unsent, cx)).map_err(|_| Closed)?;
            },
            SinkTarget::InProcess(LocalHandler { stream, .. }) => stream.handler.requests.poll_room(cx),
        }
    }

    /// Drops the sink after the final response, without cancelling the call.
    pub(super) fn finish(self) {
        match self.target {
            SinkTarget::Stream { send, undelivered, .. } => send.end_request(true, &undelivered),
            SinkTarget::InProcess(mut handler) => handler.is_finished = true,
        }
    }
}

/// The handler of an in-process call. Dropping it before the final response cancels the call.
struct LocalHandler {
    stream: Arc<LocalStream>,
    is_finished: bool,
}

impl Drop for LocalHandler {
    fn drop(&mut self) {
        if !self.is_finished {
            self.stream.handler.cancel(call_cancelled());
        }
    }
}

fn check_size(length: usize, bytes_max: usize) -> Result<(), RpcError> {
    if length <= bytes_max { Ok(()) } else { Err(RpcError::request_too_large(length, bytes_max)) }
}

debug_fields!(RequestSink {});

/// The size of a batch of requests in bytes: about ten packets, so that one system call sends many requests.
const BATCH_BYTES: usize = 16 * 1024;
