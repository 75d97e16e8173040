//! Encodes the items of a handler's stream in batches.

use std::{
    future::Future,
    mem,
    pin::Pin,
    sync::Arc,
    task::{self, Poll, ready},
};

use bytes::{Bytes, BytesMut};
use futures::Stream;

use crate::{
    Context,
    call::{
        BATCH_BYTES, BUDGET_STEP_BYTES, CallStreams, CountedMessages, MessageQueue, Reply,
        pace::{Pace, Turn},
        signature::EncodeItem,
    },
    sys::{release_woken_task, yield_task},
    wire::{Encoding, SentLists, Status, begin_message, end_message, lend, put_message, started},
};

pin_project_lite::pin_project! {
    /// Polls a handler's stream until it ends. Each item is in the queue before the stream is polled again, and the
    /// [pace](crate::call::pace) decides who sends it.
    pub(crate) struct SendItems<St, R> {
        #[pin]
        items: St,
        encode: EncodeItem<R>,
        lists: SentLists,
        messages: CountedMessages,
        writer: Writer,
        pace: Pace,
        step: Step,
    }
}

/// The next action of [`SendItems`].
enum Step {
    /// The stream is polled only when there is room, because an item that exists cannot be refused.
    WaitForRoom,
    Produce,
    /// Pushes the batch and the last item.
    Push {
        ends_turn: bool,
    },
}

impl<St, R> SendItems<St, R> {
    pub(crate) fn new(items: St, encode: EncodeItem<R>, encoding: Encoding, streams: CallStreams) -> Self {
        let CallStreams { responses, messages, response_bytes_max, .. } = streams;
        // The caller gets its stream before the first item.
        let metadata = Context::take_current_response_metadata();
        let start = started(metadata.map_or_else(Bytes::new, |metadata| metadata.encode()));
        if responses.add_to_batch(&start, 0).has_woken_reader {
            release_woken_task();
        }
        Self {
            items,
            encode,
            lists: SentLists::new(encoding).with_bytes_max(response_bytes_max),
            messages,
            writer: Writer { responses, frame: Vec::new(), message_bytes: None, batch_bytes: 0, is_reserved: false },
            pace: Pace::Busy,
            step: Step::WaitForRoom,
        }
    }
}

impl<St: Stream<Item = R>, R> Future for SendItems<St, R> {
    /// The final reply of the call.
    type Output = Reply;

    fn poll(self: Pin<&mut Self>, cx: &mut task::Context<'_>) -> Poll<Reply> {
        let mut this = self.project();
        let writer = this.writer;
        let turn = Turn::begin();
        let mut polled_bytes = 0;
        loop {
            match this.step {
                Step::WaitForRoom => {
                    writer.end_reservation();
                    (writer.batch_bytes, writer.is_reserved) = ready!(writer.responses.poll_room_for_items(cx));
                    *this.step = Step::Produce;
                }
                Step::Produce => {
                    let Poll::Ready(item) = this.items.as_mut().poll_next(cx) else {
                        if *this.pace == Pace::Busy && writer.responses.batch_bytes() >= BUDGET_STEP_BYTES {
                            // The batch must count towards the memory limit while the stream waits.
                            *this.step = Step::Push { ends_turn: false };
                            continue;
                        }
                        *this.pace = Pace::Waiting;
                        *this.step = Step::WaitForRoom;
                        writer.end_reservation();
                        writer.free_large_buffer();
                        return Poll::Pending;
                    };
                    let bytes_max = this.lists.bytes_max();
                    let encode = |item| writer.encode(|out| (this.encode)(item, this.lists, out), bytes_max);
                    if let Err(reply) = item.map_or_else(|| Err(end_of_stream()), encode) {
                        writer.finish();
                        return Poll::Ready(reply);
                    }
                    this.messages.count_sent();
                    polled_bytes += writer.frame.len();
                    let ends_turn = turn.ends_with_item(this.pace) || polled_bytes >= BYTES_PER_POLL_MAX;
                    *this.step = if ends_turn { Step::Push { ends_turn } } else { writer.add_to_batch(polled_bytes) };
                }
                &mut Step::Push { ends_turn } => {
                    writer.push();
                    writer.end_reservation();
                    *this.step = Step::WaitForRoom;
                    if ends_turn {
                        yield_task(cx);
                        return Poll::Pending;
                    }
                    release_woken_task();
                }
            }
        }
    }
}

/// Returns the reply for a stream that has no further item.
fn end_of_stream() -> Reply {
    match Context::is_stream_cut() {
        true => Reply::status(Status::Stopped, "it has ended the stream to shut down: call again"),
        false => Reply::status(Status::Ok, ""),
    }
}

/// Passes encoded items to the queue of responses.
struct Writer {
    responses: Arc<MessageQueue>,
    /// The item that is not in the queue yet.
    frame: Vec<u8>,
    /// The size of that item without its header. `None` if there is none, or a panic has left it incomplete.
    message_bytes: Option<usize>,
    /// The size at which the current batch is full.
    batch_bytes: usize,
    /// Whether memory is reserved for this batch.
    is_reserved: bool,
}

impl Writer {
    /// Encodes the next item. If this fails, no part of it is kept.
    #[inline]
    fn encode(
        &mut self,
        encode: impl FnOnce(&mut Vec<u8>) -> Result<(), Reply>,
        bytes_max: usize,
    ) -> Result<(), Reply> {
        self.message_bytes = Some(put_item(encode, bytes_max, &mut self.frame)?);
        Ok(())
    }

    /// Adds the item to the queue's batch, unless it is large enough to be pushed without a copy. The stream has
    /// produced `polled_bytes` since it last waited or yielded.
    #[inline]
    fn add_to_batch(&mut self, polled_bytes: usize) -> Step {
        let frame_bytes = self.frame.len();
        if frame_bytes >= self.batch_bytes {
            return Step::Push { ends_turn: false };
        }
        let batch = self.responses.add_to_batch(&self.frame, self.message_bytes.take().unwrap_or(0));
        self.frame.clear();
        if batch.has_woken_reader {
            release_woken_task();
        }
        match batch.bytes {
            bytes if bytes >= self.batch_bytes => Step::Push { ends_turn: false },
            // The item has begun a new batch.
            bytes if bytes == frame_bytes => {
                if polled_bytes > BATCH_BYTES && !batch.has_woken_reader {
                    self.responses.reserve_batch(BATCH_BYTES);
                }
                Step::WaitForRoom
            }
            _ => Step::Produce,
        }
    }

    /// Closes the queue's batch, and appends the item.
    fn push(&mut self) {
        match self.message_bytes.take() {
            Some(message_bytes) => self.responses.push_frames(take_frames(&mut self.frame), message_bytes),
            None => self.responses.close_batch(),
        }
    }

    #[inline]
    fn end_reservation(&mut self) {
        if mem::take(&mut self.is_reserved) {
            self.responses.end_reservation();
        }
    }

    fn finish(&mut self) {
        self.push();
        self.end_reservation();
    }

    fn free_large_buffer(&mut self) {
        if self.frame.capacity() > KEPT_BYTES_MAX {
            self.frame = Vec::new();
        }
    }
}

impl Drop for Writer {
    /// Earlier items are sent before the final response, however the handler has ended.
    fn drop(&mut self) {
        self.push();
        // The handler may have been waiting for memory.
        self.responses.end_reservation();
    }
}

/// Encodes an item into the empty `frame`, and returns its size in bytes. If this fails, the buffer is freed.
fn put_item(
    encode: impl FnOnce(&mut Vec<u8>) -> Result<(), Reply>,
    bytes_max: usize,
    frame: &mut Vec<u8>,
) -> Result<usize, Reply> {
    let start = begin_message(frame);
    let encoded = encode(frame).and_then(|()| {
        let length = frame.len() - start.message();
        if length <= bytes_max { Ok(length) } else { Err(Reply::too_large_for_caller(length, bytes_max)) }
    });
    match encoded {
        Ok(_) => end_message(frame, start),
        Err(_) => *frame = Vec::new(),
    }
    encoded
}

/// Empties `frame`. A small buffer is kept for the next item.
fn take_frames(frame: &mut Vec<u8>) -> Bytes {
    if frame.capacity() > KEPT_BYTES_MAX {
        return lend(mem::take(frame));
    }
    let frames = Bytes::copy_from_slice(frame);
    frame.clear();
    frames
}

/// Returns the frames of the final response: its head and its message.
pub(crate) fn response_frames(call_id: u32, reply: Reply) -> Bytes {
    let mut head = BytesMut::new();
    reply.head(call_id).put(&mut head, &[]);
    let mut frames = Vec::from(head);
    put_message(&mut frames, reply.message.as_slice());
    frames.into()
}

/// The largest buffer that a stream keeps while it waits. A small item then needs one allocation instead of three.
const KEPT_BYTES_MAX: usize = 128;

/// The maximum number of bytes to encode before other tasks can run.
const BYTES_PER_POLL_MAX: usize = 128 * 1024;

#[cfg(test)]
mod tests {
    use std::{
        future::poll_fn,
        pin::pin,
        sync::atomic::{AtomicUsize, Ordering},
    };

    use futures::{FutureExt, StreamExt, poll, stream};

    use super::*;
    use crate::call::{Backlog, Recipient, ResponseBudget, Room};

    /// A budget with room for this many polls of a stream.
    #[derive(Debug)]
    struct Polls(Arc<AtomicUsize>);

    impl ResponseBudget for Polls {
        fn poll_room(&mut self, _: &Backlog, _: &task::Context<'_>) -> Poll<Room> {
            match self.0.try_update(Ordering::Relaxed, Ordering::Relaxed, |polls| polls.checked_sub(1)) {
                Ok(_) => Poll::Ready(Room::Reserved { batch_bytes: 0 }),
                Err(_) => Poll::Pending,
            }
        }

        fn waits_for_reader(&self, _: &Backlog) -> bool {
            false
        }

        fn on_item(&mut self, _: usize) {}

        fn end_reservation(&mut self) {}

        fn set_undelivered(&mut self, _: usize) {}

        fn record_progress(&self, _: usize) {}

        fn poll_revoked(&mut self, _: &task::Context<'_>) -> Poll<()> {
            Poll::Pending
        }
    }

    /// Sends items with the given sizes in bytes to `responses`.
    fn send_items<St: Stream<Item = usize>>(sizes: St, responses: &Arc<MessageQueue>) -> SendItems<St, usize> {
        let streams = CallStreams {
            requests: Arc::new(MessageQueue::new(1)),
            responses: Arc::clone(responses),
            response_bytes_max: 1 << 20,
            messages: CountedMessages::default(),
        };
        let encode: EncodeItem<usize> = |bytes, _, batch| {
            batch.resize(batch.len() + bytes, 1);
            Ok(())
        };
        SendItems::new(sizes, encode, Encoding::MessagePack, streams)
    }

    #[tokio::test]
    async fn frees_the_memory_of_an_item_that_is_too_large() {
        let responses = Arc::new(MessageQueue::new(1 << 20));
        let reply = send_items(stream::iter([2 << 20]).chain(stream::pending()), &responses).now_or_never();
        assert_eq!(reply.map(|reply| reply.status), Some(Status::ResponseTooLarge));
        let started = poll_fn(|cx| responses.poll_next(cx)).await.expect("the start of the response");
        assert!(Vec::from(started.expect("no error")).capacity() < 100);
    }

    #[tokio::test(start_paused = true)]
    async fn a_parked_stream_needs_room_for_each_poll() {
        let polls = Arc::new(AtomicUsize::new(1));
        let budget = Box::new(Polls(Arc::clone(&polls)));
        let responses = Arc::new(MessageQueue::of_responses(1 << 20, Recipient::Remote { limit: None }, Some(budget)));
        let (publish, items) = futures::channel::mpsc::unbounded();
        let mut sending = pin!(send_items(items, &responses));
        assert!(poll!(&mut sending).is_pending());
        publish.unbounded_send(5000).expect("the stream is open");
        assert!(poll!(&mut sending).is_pending());
        assert_eq!(responses.take_message_bytes(), 0, "the item stays with its producer");
        polls.store(1, Ordering::Relaxed);
        assert!(poll!(&mut sending).is_pending());
        assert_eq!(responses.take_message_bytes(), 5000);
    }
}
