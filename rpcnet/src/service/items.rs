//! Encodes the items of a handler's stream in batches.

use std::{
    future::Future,
    pin::Pin,
    sync::Arc,
    task::{self, Poll, ready},
};

use bytes::{Bytes, BytesMut};
use futures::Stream;
use tokio::time::{Sleep, sleep};

use crate::{
    Context,
    call::{BUDGET_STEP_BYTES, CallStreams, CountedMessages, MessageQueue, Reply, signature::EncodeItem},
    codec::SentLists,
    proto::{Encoding, Status, begin_message, end_message, put_message, started},
    sys::RECHECK_INTERVAL,
};

pin_project_lite::pin_project! {
    /// Polls a handler's stream until it ends. Items that are ready at the same time are sent in one batch. A batch
    /// does not wait for later items.
    pub(crate) struct SendItems<St, R> {
        #[pin]
        items: St,
        encode: EncodeItem<R>,
        lists: SentLists,
        responses: Arc<MessageQueue>,
        messages: CountedMessages,
        item_bytes_max: usize,
        batch: Vec<u8>,
        // The complete messages in the batch. A panic during encoding may leave an incomplete message after them.
        complete: Complete,
        // Ends a pause while there is no memory for a large batch.
        retry: Option<Pin<Box<Sleep>>>,
        // The final reply while the last batch waits for memory.
        ending: Option<Box<Reply>>,
    }

    impl<St, R> PinnedDrop for SendItems<St, R> {
        // Earlier items are sent before the final response, however the handler has ended.
        fn drop(this: Pin<&mut Self>) {
            let this = this.project();
            truncate(this.batch, this.complete.frame_bytes);
            push(this.responses, this.batch, this.complete);
        }
    }
}

/// The size of the complete messages in a batch.
#[derive(Default)]
struct Complete {
    /// The size with frame headers.
    frame_bytes: usize,
    /// The size without frame headers.
    message_bytes: usize,
}

impl<St, R> SendItems<St, R> {
    pub(crate) fn new(items: St, encode: EncodeItem<R>, encoding: Encoding, streams: CallStreams) -> Self {
        // The start of the response is sent immediately, so that the caller gets its stream before the first item.
        let metadata = Context::take_current_response_metadata();
        let batch = Vec::from(started(metadata.map_or_else(Bytes::new, |metadata| metadata.encode())));
        let complete = Complete { frame_bytes: batch.len(), message_bytes: 0 };
        let CallStreams { responses, messages, response_bytes_max, .. } = streams;
        let item_bytes_max = response_bytes_max;
        let lists = SentLists::new(encoding);
        Self { items, encode, lists, responses, messages, item_bytes_max, batch, complete, retry: None, ending: None }
    }
}

impl<St: Stream<Item = R>, R> Future for SendItems<St, R> {
    /// The final reply of the call.
    type Output = Reply;

    fn poll(self: Pin<&mut Self>, cx: &mut task::Context<'_>) -> Poll<Reply> {
        let mut this = self.project();
        let mut polled_bytes = 0;
        let mut reply = loop {
            if let Some(ending) = this.ending.take() {
                break *ending;
            }
            if this.batch.is_empty() {
                // The next item is produced only when there is room, because its memory would not be counted while it
                // waits. `poll_room` fails if the reader was dropped. The handler of a `no_cancel` method then still
                // runs to its end.
                let _ = ready!(this.responses.poll_room(cx));
            }
            if this.batch.len() >= BATCH_BYTES {
                ready!(poll_fits(this.responses, this.batch.len(), this.retry, cx));
                polled_bytes += this.batch.len();
                push(this.responses, this.batch, this.complete);
                if this.responses.has_overflowed() {
                    return Poll::Ready(Reply::status(Status::ResponseDiscarded, ""));
                }
                if polled_bytes >= BYTES_PER_POLL_MAX {
                    cx.waker().wake_by_ref();
                    return Poll::Pending;
                }
                continue;
            }
            let Poll::Ready(item) = this.items.as_mut().poll_next(cx) else {
                if !this.batch.is_empty() {
                    ready!(poll_fits(this.responses, this.batch.len(), this.retry, cx));
                    push(this.responses, this.batch, this.complete);
                    if this.responses.has_overflowed() {
                        return Poll::Ready(Reply::status(Status::ResponseDiscarded, ""));
                    }
                }
                return Poll::Pending;
            };
            let added = item
                .map(|item| put_item(|batch| (this.encode)(item, this.lists, batch), *this.item_bytes_max, this.batch));
            match added {
                Some(Ok(bytes)) => {
                    this.complete.frame_bytes = this.batch.len();
                    this.complete.message_bytes += bytes;
                    this.messages.count_sent();
                }
                Some(Err(reply)) => break reply,
                None => break Reply::status(Status::Ok, ""),
            }
        };
        // A large error does not wait, because its memory would not be counted in the meantime.
        let may_wait = reply.message.as_slice().len() < BUDGET_STEP_BYTES;
        if may_wait && poll_fits(this.responses, this.batch.len(), this.retry, cx).is_pending() {
            reply.shrink();
            *this.ending = Some(Box::new(reply));
            return Poll::Pending;
        }
        push(this.responses, this.batch, this.complete);
        let is_discarded = this.responses.has_overflowed();
        Poll::Ready(if is_discarded { Reply::status(Status::ResponseDiscarded, "") } else { reply })
    }
}

/// Waits until a batch of `bytes` fits into the memory limit. An empty queue always has room, even for large items.
fn poll_fits(
    responses: &MessageQueue,
    bytes: usize,
    retry: &mut Option<Pin<Box<Sleep>>>,
    cx: &mut task::Context<'_>,
) -> Poll<()> {
    while bytes >= BUDGET_STEP_BYTES && !responses.fits(bytes) {
        let timer = retry.get_or_insert_with(|| Box::pin(sleep(RECHECK_INTERVAL)));
        ready!(timer.as_mut().poll(cx));
        *retry = None;
    }
    Poll::Ready(())
}

/// Appends an item, and returns its size in bytes. If this fails, the batch is unchanged.
fn put_item(
    encode: impl FnOnce(&mut Vec<u8>) -> Result<(), Reply>,
    bytes_max: usize,
    batch: &mut Vec<u8>,
) -> Result<usize, Reply> {
    let start = begin_message(batch);
    let encoded = encode(batch).and_then(|()| {
        let length = batch.len() - start.message();
        if length <= bytes_max { Ok(length) } else { Err(Reply::too_large(length, bytes_max)) }
    });
    match encoded {
        Ok(_) => end_message(batch, start),
        Err(_) => truncate(batch, start.frame()),
    }
    encoded
}

/// Shortens a batch, and frees the rest of its memory, because only its length counts towards the memory limit.
fn truncate(batch: &mut Vec<u8>, bytes: usize) {
    batch.truncate(bytes);
    batch.shrink_to_fit();
}

fn push(responses: &MessageQueue, batch: &mut Vec<u8>, complete: &mut Complete) {
    let Complete { message_bytes, .. } = std::mem::take(complete);
    if !batch.is_empty() {
        responses.push_frames(take_frames(batch), message_bytes);
    }
}

/// Empties a batch, and prepares its buffer for the next one.
fn take_frames(batch: &mut Vec<u8>) -> Bytes {
    if batch.capacity() <= KEPT_BYTES_MAX {
        let frames = Bytes::copy_from_slice(batch);
        batch.clear();
        return frames;
    }
    // Only busy streams allocate a large buffer for the next batch.
    let room = if batch.len() < BATCH_BYTES { 0 } else { BATCH_BYTES + BATCH_BYTES / 8 };
    std::mem::replace(batch, Vec::with_capacity(room)).into()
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

/// The largest buffer that a stream keeps between batches. A small item then needs one allocation instead of three.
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
