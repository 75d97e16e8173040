//! The sending end of a streaming call.

use std::{
    fmt,
    future::poll_fn,
    sync::Arc,
    task::{self, Poll, ready},
    time::Duration,
};

use bytes::Bytes;
use tokio::{runtime::Handle, sync::Semaphore, time::timeout};

use crate::{
    Executed, RpcError,
    call::{Closed, StreamingHandler, call_cancelled},
    proto::{Encoding, begin_message, end_message, put_end},
    transport::quic::SendStream,
};

/// Sends the requests of a streaming call. Dropping it before [`RequestSink::finish`] cancels the call.
#[doc(hidden)]
pub struct RequestSink {
    target: Target,
    /// The encoding that the request head has selected.
    pub(super) encoding: Encoding,
    message_bytes_max: usize,
    /// Whether data was sent. If so, the handler may have run.
    has_sent: bool,
    finished: bool,
}

enum Target {
    Quic {
        send: SendStream,
        /// Complete frames that have not been passed to QUIC yet.
        batch: Vec<u8>,
        unsent: Bytes,
        /// The permits for [`reset_when_delivered`].
        undelivered: Arc<Semaphore>,
    },
    InProcess(Arc<StreamingHandler>),
}

impl RequestSink {
    /// Creates a sink for a QUIC stream whose first bytes are `head`. `undelivered` contains the connection's permits
    /// for [`reset_when_delivered`].
    pub(crate) fn quic(
        send: SendStream,
        head: Vec<u8>,
        encoding: Encoding,
        message_bytes_max: usize,
        undelivered: Arc<Semaphore>,
    ) -> Self {
        let target = Target::Quic { send, batch: head, unsent: Bytes::new(), undelivered };
        Self { target, encoding, message_bytes_max, has_sent: false, finished: false }
    }

    pub(crate) fn in_process(handler: Arc<StreamingHandler>, encoding: Encoding, message_bytes_max: usize) -> Self {
        Self { target: Target::InProcess(handler), encoding, message_bytes_max, has_sent: true, finished: false }
    }

    /// Waits until the server has received all requests, or the stream has failed.
    pub(super) async fn delivered(&mut self) {
        if let Target::Quic { send, .. } = &mut self.target {
            poll_fn(|cx| send.poll_acknowledged(cx)).await;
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
            Target::Quic { batch, .. } => {
                let start = begin_message(batch);
                let encoded =
                    encode(batch).and_then(|()| check_size(batch.len() - start.message(), self.message_bytes_max));
                match encoded {
                    Ok(()) => end_message(batch, start),
                    Err(_) => batch.truncate(start.frame()),
                }
                encoded
            }
            Target::InProcess(handler) => {
                let mut message = Vec::new();
                encode(&mut message)?;
                check_size(message.len(), self.message_bytes_max)?;
                handler.requests.push(message.into());
                Ok(())
            }
        }
    }

    /// Appends the end-of-requests marker, which is sent by [`RequestSink::poll_flush`].
    pub(super) fn end(&mut self) {
        match &mut self.target {
            Target::Quic { batch, .. } => put_end(batch),
            Target::InProcess(handler) => handler.requests.end(Ok(())),
        }
    }

    /// Returns whether the sink should be flushed before the next request.
    pub(super) fn is_full(&self) -> bool {
        match &self.target {
            Target::Quic { batch, .. } => batch.len() >= BATCH_BYTES,
            Target::InProcess(_) => true,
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
            Target::Quic { send, batch, unsent, .. } => loop {
                if unsent.is_empty() {
                    if batch.is_empty() {
                        return Poll::Ready(Ok(()));
                    }
                    *unsent = std::mem::take(batch).into();
                }
                self.has_sent = true;
                ready!(send.poll_send(unsent, cx)).map_err(|_| Closed)?;
            },
            Target::InProcess(handler) => handler.requests.poll_room(cx),
        }
    }

    /// Drops the sink after the final response, without cancelling the call.
    pub(super) fn finish(mut self) {
        self.finished = true;
        if let Target::Quic { send, undelivered, .. } = &mut self.target {
            if send.unacknowledged() > 0 {
                let permits = Arc::clone(undelivered);
                return reset_when_delivered(permits, async move { self.delivered().await });
            }
            // This fails if the server has stopped reading.
            let _ = send.finish();
        }
    }
}

impl Drop for RequestSink {
    fn drop(&mut self) {
        match &self.target {
            Target::InProcess(handler) if !self.finished => handler.cancel(call_cancelled()),
            // Dropping an unfinished QUIC stream resets it.
            _ => {}
        }
    }
}

/// Resets the stream of a call that has ended, once the server has received all data or has stopped reading, but after
/// [`DELIVERY_TIMEOUT`] at the latest. `delivered` waits for this, and owns the sending half of the stream. If none of
/// the connection's `permits` is free, the stream is reset immediately.
///
/// If the stream was finished instead, QUIC would keep the unacknowledged data until the connection ends. A server that
/// responds without reading could use up the client's memory. An immediate reset could close the connection, because
/// its final size in s2n-quic 1.91 may exceed the flow control window of a server that has not read the request.
pub(crate) fn reset_when_delivered(permits: Arc<Semaphore>, delivered: impl Future<Output = ()> + Send + 'static) {
    // Outside of a runtime, the stream is also reset immediately.
    if let (Ok(runtime), Ok(permit)) = (Handle::try_current(), permits.try_acquire_owned()) {
        runtime.spawn(async move {
            let _permit = permit;
            // After a timeout, the stream is reset as well.
            let _ = timeout(DELIVERY_TIMEOUT, delivered).await;
        });
    }
}

fn check_size(length: usize, bytes_max: usize) -> Result<(), RpcError> {
    if length <= bytes_max { Ok(()) } else { Err(RpcError::request_too_large(length, bytes_max)) }
}

impl fmt::Debug for RequestSink {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RequestSink").finish_non_exhaustive()
    }
}

/// The size of a batch of requests in bytes: about ten packets, so that one system call sends many requests.
const BATCH_BYTES: usize = 16 * 1024;

/// The time after a response in which the server should receive the rest of the request, or stop reading. Usually, this
/// takes one or two round trips.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(3);

#[cfg(test)]
mod tests {
    use std::future::pending;

    use tokio::sync::oneshot::{self, error::TryRecvError};

    use super::*;

    /// Simulates a stream whose data is never acknowledged. The returned receiver fails when the stream is dropped.
    fn never_delivered(permits: &Arc<Semaphore>) -> oneshot::Receiver<()> {
        let (stream, dropped) = oneshot::channel();
        reset_when_delivered(Arc::clone(permits), async move {
            let _stream = stream;
            pending().await
        });
        dropped
    }

    #[tokio::test(start_paused = true)]
    async fn data_that_is_never_acknowledged_is_dropped_after_a_timeout() {
        let permits = Arc::new(Semaphore::new(1));
        never_delivered(&permits).await.expect_err("the stream was dropped");
        assert_eq!(permits.available_permits(), 1);
    }

    #[tokio::test(start_paused = true)]
    async fn stream_without_a_permit_is_dropped_immediately() {
        let permits = Arc::new(Semaphore::new(1));
        let (mut first, mut second) = (never_delivered(&permits), never_delivered(&permits));
        assert_eq!(first.try_recv(), Err(TryRecvError::Empty));
        assert_eq!(second.try_recv(), Err(TryRecvError::Closed));
    }
}
