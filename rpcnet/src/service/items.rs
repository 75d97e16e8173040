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
        BUDGET_STEP_BYTES, CallStreams, CountedMessages, MessageQueue, Reply,
        pace::{Pace, Turn},
        signature::EncodeItem,
    },
    codec::{SentLists, lend},
    proto::{Encoding, Status, begin_message, end_message, put_message, started},
    sys::{
        RECHECK_INTERVAL, release_woken_task,
        runtime::{Sleep, sleep},
        yield_task,
    },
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
        item_bytes_max: usize,
        writer: Writer,
        pace: Pace,
        step: Step,
    }
}

/// The next action of [`SendItems`].
enum Step {
    /// The next item is produced only when there is room, because its memory would not be counted while it waits.
    WaitForRoom,
    Produce,
    /// Pushes the batch and the last item, once they fit into the memory limit.
    Push {
        ends_turn: bool,
    },
    /// Returns the final reply, once the batch fits into the memory limit.
    End(Box<Reply>),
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
            lists: SentLists::new(encoding),
            messages,
            item_bytes_max: response_bytes_max,
            writer: Writer { responses, frame: Vec::new(), message_bytes: None, retry: None },
            pace: Pace::Busy,
            step: Step::Produce,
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
                    // This fails if the reader was dropped. The handler of a `no_cancel` method still runs to its end.
                    let _ = ready!(writer.responses.poll_room(cx));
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
                        writer.free_large_buffer();
                        return Poll::Pending;
                    };
                    let encode = |item| writer.encode(|out| (this.encode)(item, this.lists, out), *this.item_bytes_max);
                    if let Err(reply) = item.map_or_else(|| Err(Reply::status(Status::Ok, "")), encode) {
                        *this.step = Step::End(Box::new(reply));
                        continue;
                    }
                    this.messages.count_sent();
                    polled_bytes += writer.frame.len();
                    let ends_turn = turn.ends_with_item(this.pace) || polled_bytes >= BYTES_PER_POLL_MAX;
                    *this.step = if ends_turn { Step::Push { ends_turn } } else { writer.add_to_batch(polled_bytes) };
                }
                &mut Step::Push { ends_turn } => {
                    ready!(writer.poll_fits(cx));
                    writer.push();
                    if writer.responses.has_overflowed() {
                        return Poll::Ready(Reply::status(Status::ResponseDiscarded, ""));
                    }
                    *this.step = Step::WaitForRoom;
                    if ends_turn {
                        yield_task(cx);
                        return Poll::Pending;
                    }
                    release_woken_task();
                }
                Step::End(reply) => return writer.poll_end(reply, cx),
            }
        }
    }
}

/// Passes encoded items to the queue of responses.
struct Writer {
    responses: Arc<MessageQueue>,
    /// The item that is not in the queue yet.
    frame: Vec<u8>,
    /// The size of that item without its header. `None` if there is none, or a panic has left it incomplete.
    message_bytes: Option<usize>,
    /// Ends a pause while there is no memory for a large batch.
    retry: Option<Pin<Box<Sleep>>>,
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
        if frame_bytes >= BATCH_BYTES {
            return Step::Push { ends_turn: false };
        }
        let batch = self.responses.add_to_batch(&self.frame, self.message_bytes.take().unwrap_or(0));
        self.frame.clear();
        if batch.has_woken_reader {
            release_woken_task();
        }
        match batch.bytes {
            BATCH_BYTES.. => Step::Push { ends_turn: false },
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

    fn poll_end(&mut self, reply: &mut Reply, cx: &mut task::Context<'_>) -> Poll<Reply> {
        // A large error does not wait, because its memory would not be counted in the meantime.
        let may_wait = reply.message.as_slice().len() < BUDGET_STEP_BYTES;
        if may_wait && self.poll_fits(cx).is_pending() {
            reply.shrink();
            return Poll::Pending;
        }
        self.push();
        let discarded = Reply::status(Status::ResponseDiscarded, "");
        Poll::Ready(if self.responses.has_overflowed() { discarded } else { mem::replace(reply, discarded) })
    }

    /// Waits until the batch and the item fit into the memory limit. An empty queue always has room, even for large
    /// items.
    fn poll_fits(&mut self, cx: &mut task::Context<'_>) -> Poll<()> {
        loop {
            let bytes = self.responses.batch_bytes() + self.frame.len();
            if bytes < BUDGET_STEP_BYTES || self.responses.fits(bytes) {
                return Poll::Ready(());
            }
            let timer = self.retry.get_or_insert_with(|| Box::pin(sleep(RECHECK_INTERVAL)));
            ready!(timer.as_mut().poll(cx));
            self.retry = None;
        }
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
        if length <= bytes_max { Ok(length) } else { Err(Reply::too_large(length, bytes_max)) }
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

/// The size of a batch in bytes: about ten packets, so that the session is woken only once for many items.
const BATCH_BYTES: usize = 16 * 1024;

/// The largest buffer that a stream keeps while it waits. A small item then needs one allocation instead of three.
const KEPT_BYTES_MAX: usize = 128;

/// The maximum number of bytes to encode before other tasks can run.
const BYTES_PER_POLL_MAX: usize = 128 * 1024;

#[cfg(test)]
mod tests {
    use std::{
        future::poll_fn,
        pin::pin,
        sync::atomic::{AtomicBool, Ordering},
    };

    use futures::{FutureExt, StreamExt, stream};
    use tokio::time::timeout;

    use super::*;
    use crate::call::ByteBudget;

    /// The budget of a client that has used up its share of the memory.
    #[derive(Debug)]
    struct Exhausted;

    impl ByteBudget for Exhausted {
        fn resize(&mut self, _: usize) -> bool {
            false
        }

        fn has_room(&self) -> bool {
            false
        }
    }

    /// A budget that makes batches wait until the flag is set.
    #[derive(Debug)]
    struct Limit(Arc<AtomicBool>);

    impl ByteBudget for Limit {
        fn resize(&mut self, _: usize) -> bool {
            self.has_room()
        }

        fn has_room(&self) -> bool {
            self.0.load(Ordering::Relaxed)
        }

        fn fits(&mut self, _: usize) -> bool {
            self.has_room()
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

    /// Sends one item of `bytes` to `responses`. Returns the status if the call has ended, although its stream has not.
    fn send_item(bytes: usize, responses: &Arc<MessageQueue>) -> Option<Status> {
        send_items(stream::iter([bytes]).chain(stream::pending()), responses).now_or_never().map(|reply| reply.status)
    }

    #[tokio::test]
    async fn ends_if_the_last_item_was_discarded_and_no_other_is_ready() {
        let responses = Arc::new(MessageQueue::with_budget(1 << 20, Some(Box::new(Exhausted))));
        assert_eq!(send_item(5000, &responses), Some(Status::ResponseDiscarded));
    }

    #[tokio::test]
    async fn frees_the_memory_of_an_item_that_is_too_large() {
        let responses = Arc::new(MessageQueue::new(1 << 20));
        assert_eq!(send_item(2 << 20, &responses), Some(Status::ResponseTooLarge));
        let started = poll_fn(|cx| responses.poll_next(cx)).await.expect("the start of the response");
        assert!(Vec::from(started.expect("no error")).capacity() < 100);
    }

    #[tokio::test(start_paused = true)]
    async fn the_last_batch_waits_for_memory() {
        let has_room = Arc::new(AtomicBool::new(false));
        let responses = Arc::new(MessageQueue::with_budget(1 << 20, Some(Box::new(Limit(Arc::clone(&has_room))))));
        let mut sending = pin!(send_items(stream::iter([BATCH_BYTES / 2]), &responses));
        assert!(timeout(10 * RECHECK_INTERVAL, &mut sending).await.is_err(), "the stream waits");
        has_room.store(true, Ordering::Relaxed);
        assert_eq!(sending.await.status, Status::Ok);
        assert_eq!(responses.take_message_bytes(), BATCH_BYTES / 2);
    }
}
