//! The sending end of a streaming call.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    task::{self, Poll},
};

use tokio::sync::Semaphore;

use super::{
    LocalStream,
    outbox::{Outbox, RequestCredit},
};
use crate::{
    Executed, RpcError,
    call::{Closed, call_cancelled, debug_fields},
    carrier::SendStream,
    sys::release_woken_task,
    wire::{Encoding, SentLists, begin_message, end_message, put_end, put_message},
};

/// Sends the requests of a streaming call. Dropping it before [`RequestSink::finish`] cancels the call.
#[doc(hidden)]
pub struct RequestSink {
    target: SinkTarget,
    /// The field names that were sent, in the encoding that the request head has selected.
    lists: SentLists,
}

/// Appends one encoded request to a buffer.
type WriteRequest<'a> = &'a dyn Fn(&mut SentLists, &mut Vec<u8>) -> Result<(), RpcError>;

enum SinkTarget {
    Stream {
        outbox: Outbox,
        /// The buffer into which a request is encoded, outside of the outbox's lock.
        frame: Vec<u8>,
        /// The permits for [`SendStream::end_request`].
        undelivered: Arc<Semaphore>,
    },
    InProcess(LocalHandler),
}

impl RequestSink {
    /// Creates a sink for a stream that starts with `head`, and the message `first` if there is one. `undelivered`
    /// contains the connection's permits for [`SendStream::end_request`].
    pub(crate) fn on_stream(
        (send, credit): (SendStream, RequestCredit<'_>),
        (head, first): (Vec<u8>, Option<&[u8]>),
        encoding: Encoding,
        message_bytes_max: usize,
        undelivered: Arc<Semaphore>,
    ) -> Self {
        let mut outbox = Outbox::new(send, head, credit);
        let mut frame = Vec::new();
        if let Some(first) = first {
            put_message(&mut frame, first);
            outbox.announce(first.len());
            outbox.add(&mut frame);
        }
        let target = SinkTarget::Stream { outbox, frame, undelivered };
        Self { target, lists: SentLists::new(encoding).with_bytes_max(message_bytes_max) }
    }

    pub(crate) fn in_process(stream: Arc<LocalStream>, encoding: Encoding, message_bytes_max: usize) -> Self {
        // The handler's new task waits for this thread, like a reader that was just woken.
        let target = SinkTarget::InProcess(LocalHandler { stream, was_waiting: true, is_finished: false });
        Self { target, lists: SentLists::new(encoding).with_bytes_max(message_bytes_max) }
    }

    /// Returns whether the call may have rows. Only valid while no request has been encoded with them.
    pub(super) fn accepts_rows(&self) -> bool {
        self.lists.has_room()
    }

    /// Returns the means to tell whether the handler still reads.
    pub(super) fn progress(&self) -> ReadProgress {
        match &self.target {
            SinkTarget::Stream { outbox, .. } => ReadProgress::Grants(outbox.grants()),
            SinkTarget::InProcess(LocalHandler { stream, .. }) => ReadProgress::Local(Arc::clone(stream)),
        }
    }

    /// Waits until the server has received all requests, or the stream has failed.
    pub(super) async fn delivered(&mut self) {
        if let SinkTarget::Stream { outbox, .. } = &self.target {
            outbox.delivered().await;
        }
    }

    /// Appends a request, which is sent by [`RequestSink::poll_flush`].
    ///
    /// # Errors
    ///
    /// Returns an error if the request can't be encoded, or is larger than the server accepts. No part of the request
    /// is sent then, and the call must be cancelled.
    pub(super) fn push(&mut self, encode: WriteRequest<'_>) -> Result<(), RpcError> {
        self.append(encode).map_err(|error| {
            let has_sent = match &mut self.target {
                SinkTarget::Stream { outbox, .. } => outbox.abandon(),
                SinkTarget::InProcess(_) => true,
            };
            error.with_executed(if has_sent { Executed::Maybe } else { Executed::No })
        })
    }

    fn append(&mut self, encode: WriteRequest<'_>) -> Result<(), RpcError> {
        match &mut self.target {
            SinkTarget::Stream { outbox, frame, .. } => {
                let start = begin_message(frame);
                let encoded = encode(&mut self.lists, frame)
                    .and_then(|()| check_size(frame.len() - start.message(), self.lists.bytes_max()));
                match encoded {
                    Ok(()) => {
                        outbox.announce(frame.len() - start.message());
                        end_message(frame, start);
                    }
                    Err(_) => frame.clear(),
                }
                outbox.add(frame);
                encoded
            }
            SinkTarget::InProcess(LocalHandler { stream, was_waiting, .. }) => {
                let mut message = Vec::new();
                encode(&mut self.lists, &mut message)?;
                *was_waiting = stream.push_request(message.into())?;
                Ok(())
            }
        }
    }

    /// Appends the end-of-requests marker, which is sent by [`RequestSink::poll_flush`].
    pub(super) fn end(&mut self) {
        match &mut self.target {
            SinkTarget::Stream { outbox, frame, .. } => {
                put_end(frame);
                outbox.add(frame);
            }
            SinkTarget::InProcess(LocalHandler { stream, .. }) => stream.handler.requests.end(Ok(())),
        }
    }

    /// Makes sure that the requests arrive while this thread computes the next one. Waits and fails like
    /// [`RequestSink::poll_flush`].
    pub(super) fn poll_hand_over(&mut self, cx: &mut task::Context<'_>) -> Poll<Result<(), Closed>> {
        match &mut self.target {
            SinkTarget::Stream { outbox, .. } => outbox.poll_hand_over(cx),
            SinkTarget::InProcess(LocalHandler { stream, was_waiting, .. }) => {
                if std::mem::take(was_waiting) {
                    release_woken_task();
                }
                stream.poll_room_for_request(cx)
            }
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
            SinkTarget::Stream { outbox, .. } => outbox.poll_flush(cx),
            SinkTarget::InProcess(LocalHandler { stream, .. }) => stream.handler.requests.poll_room(cx),
        }
    }

    /// Drops the sink after the final response, without cancelling the call.
    pub(super) fn finish(self) {
        match self.target {
            SinkTarget::Stream { outbox, undelivered, .. } => outbox.finish(&undelivered),
            SinkTarget::InProcess(mut handler) => handler.is_finished = true,
        }
    }
}

/// A counter that changes while a handler reads the requests of its call.
pub(super) enum ReadProgress {
    Grants(Arc<AtomicU64>),
    Local(Arc<LocalStream>),
}

impl ReadProgress {
    pub(super) fn get(&self) -> u64 {
        match self {
            Self::Grants(grants) => grants.load(Ordering::Relaxed),
            Self::Local(stream) => stream.handler.requests.progress(),
        }
    }
}

/// The handler of an in-process call. Dropping it before the final response cancels the call.
struct LocalHandler {
    stream: Arc<LocalStream>,
    /// Whether the start or the last request has woken the handler.
    was_waiting: bool,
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

#[cfg(test)]
mod tests {
    use std::task::Waker;

    use super::*;
    use crate::{
        Context, Metadata,
        call::{MessageQueue, Origin, StreamingHandler},
        channel::local_stream::StreamMeter,
    };

    /// Makes the handler wait at the last moment before a request is queued.
    struct LateReader(Arc<MessageQueue>);

    impl StreamMeter for LateReader {
        fn admit_request(&self, _: usize, _: usize) -> Result<Box<dyn Send>, RpcError> {
            assert!(self.0.poll_next(&task::Context::from_waker(Waker::noop())).is_pending());
            Ok(Box::new(()))
        }

        fn has_room_ahead(&self) -> bool {
            true
        }

        fn count_responses(&self, _: usize) {}
    }

    #[test]
    fn handler_that_begins_to_wait_during_a_push_counts_as_woken() -> Result<(), RpcError> {
        let requests = Arc::new(MessageQueue::new(1));
        let context = Context::new("", None, true, Origin::default(), Metadata::default());
        let handler = StreamingHandler::new(Arc::clone(&requests), Arc::new(MessageQueue::new(1)), context);
        let stream = LocalStream { handler, meter: Some(Box::new(LateReader(requests))) };
        let mut sink = RequestSink::in_process(Arc::new(stream), Encoding::default(), usize::MAX);
        sink.push(&|_, _| Ok(()))?;
        assert!(matches!(sink.target, SinkTarget::InProcess(LocalHandler { was_waiting: true, .. })));
        Ok(())
    }
}
