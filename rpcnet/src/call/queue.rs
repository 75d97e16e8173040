//! A bounded queue of messages between a streaming handler and the transport.

use std::{
    any::Any,
    collections::VecDeque,
    fmt,
    future::poll_fn,
    sync::{Arc, OnceLock},
    task::{self, Poll, Waker},
};

use bytes::Bytes;
use parking_lot::Mutex;

use crate::RpcError;

/// A queue of encoded messages with one writer and one reader.
///
/// The limit is soft: a writer should wait for room, but can always push. If the queue is full, the writer waits until
/// half of it is empty, so that the two tasks wake each other only once for many messages.
#[derive(Debug)]
pub(crate) struct MessageQueue {
    state: Mutex<State>,
    shortcut: OnceLock<Arc<dyn Shortcut>>,
}

/// Lets the writer of a queue do the reader's work for a small message, which saves waking the reader.
pub(crate) trait Shortcut: fmt::Debug + Send + Sync {
    /// Sends `frames`, whose messages have `message_bytes`, or returns them.
    fn send(&self, frames: Bytes, message_bytes: usize) -> Result<(), Bytes>;
}

#[derive(Debug, Default)]
struct State {
    /// The messages with their memory usage.
    messages: VecDeque<(Bytes, usize)>,
    /// The frames that follow `messages`, and to which the writer still adds. They do not count towards `bytes`.
    batch: Vec<u8>,
    /// The memory usage of all messages.
    bytes: usize,
    bytes_max: usize,
    /// The total size of the messages that were pushed since [`MessageQueue::take_message_bytes`] was last called,
    /// without the headers of their frames.
    message_bytes: usize,
    /// The number of bytes that were read from the queue but have not reached the peer, as reported by the reader.
    in_transit: usize,
    /// The memory that [`MessageQueue::fits`] has reserved for the next push.
    reserved: usize,
    /// The shared limit that `bytes`, `in_transit` and `reserved` count towards, if there is one.
    budget: Option<Box<dyn ByteBudget>>,
    /// The number of bytes counted by `budget`.
    held: usize,
    /// The value that was passed to [`MessageQueue::keep_until_read`].
    kept: Option<Box<dyn Any + Send>>,
    /// Whether a message was dropped because the shared limit was reached.
    overflowed: bool,
    /// Whether the writer has to wait.
    full: bool,
    end: Option<Result<(), RpcError>>,
    /// Whether the reader was dropped. Messages are then discarded.
    closed: bool,
    reader: Option<Waker>,
    writer: Option<Waker>,
}

/// Counts the bytes of a queue against a limit that several queues share.
pub(crate) trait ByteBudget: fmt::Debug + Send + Sync {
    /// Changes the number of counted bytes. Returns `false`, and changes nothing, if the limit does not allow it.
    fn resize(&mut self, bytes: usize) -> bool;

    /// Returns whether the shared limit has room for more messages. If not, a writer may push a message only while the
    /// undelivered messages of its queue take less than [`BUDGET_STEP_BYTES`].
    fn has_room(&self) -> bool;

    /// Returns whether a writer may push a message of `bytes`. If not, the writer keeps the message, and asks again
    /// later.
    fn fits(&mut self, bytes: usize) -> bool {
        let _ = bytes;
        true
    }

    /// Called once, when a message of the queue exceeds the limit. The queue discards this message and all later ones.
    fn on_overflow(&self) {}
}

/// The state of a queue's batch after an addition.
pub(crate) struct Batch {
    pub(crate) bytes: usize,
    pub(crate) has_woken_reader: bool,
}

/// The error returned when writing to a queue whose reader was dropped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Closed;

impl MessageQueue {
    pub(crate) fn new(bytes_max: usize) -> Self {
        Self::with_budget(bytes_max, None)
    }

    /// Creates a queue whose bytes also count against a shared limit until they are delivered (see
    /// [`MessageQueue::set_in_transit`]).
    pub(crate) fn with_budget(bytes_max: usize, budget: Option<Box<dyn ByteBudget>>) -> Self {
        Self { state: Mutex::new(State { bytes_max, budget, ..State::default() }), shortcut: OnceLock::new() }
    }

    /// Waits for room. Only one task may wait.
    pub(crate) fn poll_room(&self, cx: &task::Context<'_>) -> Poll<Result<(), Closed>> {
        let mut state = self.state.lock();
        if state.closed {
            return Poll::Ready(Err(Closed));
        }
        if state.has_room() {
            state.full = false;
            return Poll::Ready(Ok(()));
        }
        state.full = true;
        state.writer = Some(cx.waker().clone());
        Poll::Pending
    }

    /// Waits for room, like [`MessageQueue::poll_room`].
    pub(crate) async fn room(&self) -> Result<(), Closed> {
        poll_fn(|cx| self.poll_room(cx)).await
    }

    /// Returns whether the batch and a message may be pushed, which have `bytes` together, and reserves their memory.
    /// If not, the shared limit has no room for them, and nothing wakes the writer when this changes.
    pub(crate) fn fits(&self, bytes: usize) -> bool {
        let mut state = self.state.lock();
        if !state.budget_allows(bytes) {
            return false;
        }
        // If a stream on another thread has just taken the room, the budget decides again whether this one waits.
        state.reserve(bytes + 2 * MESSAGE_OVERHEAD_BYTES) || state.budget_allows(bytes)
    }

    /// Appends a message. Discards it if the queue has ended, if the reader was dropped, or if the shared limit was
    /// reached (see [`MessageQueue::has_overflowed`]).
    pub(crate) fn push(&self, message: Bytes) {
        self.push_with_overhead(message, 0);
    }

    /// Appends frames that contain messages with a total size of `message_bytes`.
    pub(crate) fn push_frames(&self, frames: Bytes, message_bytes: usize) {
        if let Err(frames) = self.take_shortcut(frames, message_bytes) {
            self.append(frames, 0, message_bytes);
        }
    }

    /// Adds frames to the batch, which the reader takes as soon as it has read all earlier messages. The writer must
    /// [close](Self::close_batch) a large batch. Frames are discarded as by [`MessageQueue::push`].
    pub(crate) fn add_to_batch(&self, frames: &[u8], message_bytes: usize) -> Batch {
        let mut state = self.state.lock();
        if !state.accepts_messages() {
            return Batch { bytes: frames.len(), has_woken_reader: false };
        }
        state.batch.extend_from_slice(frames);
        state.message_bytes += message_bytes;
        let batch = Batch { bytes: state.batch.len(), has_woken_reader: state.reader.is_some() };
        wake(state.reader.take(), state);
        batch
    }

    /// Allocates the next batch at once, which saves copying it as it grows.
    pub(crate) fn reserve_batch(&self, bytes: usize) {
        self.state.lock().batch.reserve(bytes);
    }

    pub(crate) fn batch_bytes(&self) -> usize {
        self.state.lock().batch.len()
    }

    /// Turns the batch into a message, so that it counts towards the limits.
    pub(crate) fn close_batch(&self) {
        let mut state = self.state.lock();
        state.close_batch();
        state.reserve(0);
    }

    /// Returns whether the next message wakes the reader.
    pub(crate) fn has_waiting_reader(&self) -> bool {
        self.state.lock().reader.is_some()
    }

    /// Offers a shortcut to the writer. Only the first one is used.
    pub(crate) fn set_shortcut(&self, shortcut: Arc<dyn Shortcut>) {
        let _ = self.shortcut.set(shortcut);
    }

    /// Sends frames past the queue if the reader waits for them, and would not have to track their delivery.
    fn take_shortcut(&self, frames: Bytes, message_bytes: usize) -> Result<(), Bytes> {
        let Some(shortcut) = self.shortcut.get() else { return Err(frames) };
        let bytes = frames.len();
        let state = self.state.lock();
        // Each push takes the waker, so the reader has passed on all earlier messages if there is one.
        let is_next = state.reader.is_some() && !state.closed && !state.overflowed;
        if !is_next || state.in_transit + bytes >= BUDGET_STEP_BYTES {
            return Err(frames);
        }
        drop(state);
        shortcut.send(frames, message_bytes)?;
        self.state.lock().in_transit += bytes;
        Ok(())
    }

    /// Returns the total size of the messages that were pushed since this method was last called, without the headers
    /// of their frames.
    pub(crate) fn take_message_bytes(&self) -> usize {
        std::mem::take(&mut self.state.lock().message_bytes)
    }

    /// Appends a message that keeps `overhead` bytes allocated in addition to its own.
    pub(crate) fn push_with_overhead(&self, message: Bytes, overhead: usize) {
        self.append(message, overhead, 0);
    }

    fn append(&self, message: Bytes, overhead: usize, message_bytes: usize) {
        let mut state = self.state.lock();
        state.close_batch();
        state.reserved = 0;
        if state.append(message, overhead) {
            state.message_bytes += message_bytes;
            wake(state.reader.take(), state);
        }
    }

    /// Keeps a value, such as a memory reservation, until the messages in the queue have been read or discarded.
    /// Replaces the previous value.
    pub(crate) fn keep_until_read(&self, value: impl Any + Send) {
        let mut state = self.state.lock();
        if !state.messages.is_empty() {
            state.kept = Some(Box::new(value));
        }
    }

    /// Appends the last message of a queue that has overflowed. The message must be small.
    pub(crate) fn push_last(&self, message: Bytes) {
        let mut state = self.state.lock();
        let cost = cost(&message);
        state.bytes += cost;
        state.messages.push_back((message, cost));
        wake(state.reader.take(), state);
    }

    /// Returns whether a message was dropped because the shared limit was reached.
    pub(crate) fn has_overflowed(&self) -> bool {
        self.state.lock().overflowed
    }

    /// Returns the memory usage of the messages in the queue.
    pub(crate) fn bytes(&self) -> usize {
        self.state.lock().bytes
    }

    /// Returns whether the writer has to wait for the reader.
    pub(crate) fn is_full(&self) -> bool {
        self.state.lock().full
    }

    /// Returns the number of bytes that were read from the queue but may not have reached the peer.
    pub(crate) fn in_transit(&self) -> usize {
        self.state.lock().in_transit
    }

    /// Reports the number of bytes that were read from the queue but may not have reached the peer.
    pub(crate) fn set_in_transit(&self, bytes: usize) {
        let mut state = self.state.lock();
        state.in_transit = bytes;
        state.update_budget();
        wake_writer(state);
    }

    /// Ends the queue. The reader gets the remaining messages first. Ending a queue again has no effect.
    pub(crate) fn end(&self, end: Result<(), RpcError>) {
        let mut state = self.state.lock();
        state.end.get_or_insert(end);
        wake(state.reader.take(), state);
    }

    /// Returns the next message. After the last one, returns `None`, or the error with which the queue has ended.
    pub(crate) fn poll_next(&self, cx: &task::Context<'_>) -> Poll<Option<Result<Bytes, RpcError>>> {
        let mut state = self.state.lock();
        if let Some((message, cost)) = state.messages.pop_front().or_else(|| Some((state.take_batch()?, 0))) {
            state.bytes -= cost;
            if state.budget.is_some() {
                state.in_transit += message.len();
            }
            if state.messages.is_empty() {
                state.kept = None;
            }
            wake_writer(state);
            return Poll::Ready(Some(Ok(message)));
        }
        match &state.end {
            Some(Ok(())) => Poll::Ready(None),
            Some(Err(error)) => Poll::Ready(Some(Err(error.clone()))),
            None => {
                state.reader = Some(cx.waker().clone());
                Poll::Pending
            }
        }
    }

    /// Discards all messages, including later ones, because the reader is dropped.
    pub(crate) fn close(&self) {
        let mut state = self.state.lock();
        state.closed = true;
        let messages = std::mem::take(&mut state.messages);
        state.batch = Vec::new();
        state.bytes = 0;
        state.in_transit = 0;
        state.held = 0;
        let budget = state.budget.take();
        let kept = state.kept.take();
        wake(state.writer.take(), state);
        drop((messages, budget, kept));
    }
}

impl State {
    fn accepts_messages(&self) -> bool {
        !self.closed && !self.overflowed && self.end.is_none()
    }

    /// Appends a message. Returns `false` if it is discarded.
    fn append(&mut self, message: Bytes, overhead: usize) -> bool {
        if !self.accepts_messages() {
            return false;
        }
        let cost = cost(&message) + overhead;
        self.bytes += cost;
        self.reserved = self.reserved.saturating_sub(cost);
        if !self.update_budget() {
            self.bytes -= cost;
            self.overflowed = true;
            if let Some(budget) = &self.budget {
                budget.on_overflow();
            }
            return false;
        }
        self.messages.push_back((message, cost));
        true
    }

    fn budget_allows(&mut self, bytes: usize) -> bool {
        self.budget.as_mut().is_none_or(|budget| budget.fits(bytes))
    }

    /// Replaces the reservation. Returns `false`, and reserves nothing, if the shared limit has no room.
    fn reserve(&mut self, bytes: usize) -> bool {
        self.reserved = bytes;
        let has_room = self.update_budget();
        if !has_room {
            self.reserved = 0;
        }
        has_room
    }

    /// Takes the batch. It is copied if much of its allocation is unused, because the limits count only its length.
    fn take_batch(&mut self) -> Option<Bytes> {
        let batch = std::mem::take(&mut self.batch);
        if batch.is_empty() {
            return None;
        }
        let is_compact = batch.capacity() - batch.len() <= batch.len() / USED_PER_UNUSED_BYTE_MIN;
        Some(if is_compact { batch.into() } else { Bytes::copy_from_slice(&batch) })
    }

    fn close_batch(&mut self) {
        if let Some(frames) = self.take_batch() {
            self.append(frames, 0);
        }
    }

    fn has_room(&self) -> bool {
        let bytes_max = if self.full { self.bytes_max / 2 } else { self.bytes_max };
        // The delivery of a small number of bytes is not tracked, so nothing would wake a writer that waits for it.
        let is_small = self.bytes + self.in_transit < BUDGET_STEP_BYTES;
        self.bytes < bytes_max && (is_small || self.budget.as_ref().is_none_or(|budget| budget.has_room()))
    }

    /// Reports the number of bytes to the budget if it has changed enough. Returns `false` if the shared limit was
    /// reached.
    fn update_budget(&mut self) -> bool {
        let bytes = self.bytes + self.in_transit + self.reserved;
        // A small number of bytes is not counted, because its delivery is not tracked.
        let bytes = if bytes < BUDGET_STEP_BYTES { 0 } else { bytes };
        let is_worth_it = bytes.abs_diff(self.held) >= BUDGET_STEP_BYTES;
        let Some(budget) = self.budget.as_mut().filter(|_| is_worth_it) else {
            return true;
        };
        let has_room = budget.resize(bytes);
        if has_room {
            self.held = bytes;
        }
        has_room
    }
}

/// Wakes a waiting writer if there is room.
fn wake_writer(mut state: parking_lot::MutexGuard<'_, State>) {
    if state.full && state.has_room() {
        state.full = false;
        wake(state.writer.take(), state);
    }
}

/// Returns the memory usage of a message.
fn cost(message: &Bytes) -> usize {
    message.len() + MESSAGE_OVERHEAD_BYTES
}

/// Wakes a task after releasing the lock, because the task may run immediately on another thread.
fn wake(waker: Option<Waker>, lock: parking_lot::MutexGuard<'_, State>) {
    drop(lock);
    if let Some(waker) = waker {
        waker.wake();
    }
}

const MESSAGE_OVERHEAD_BYTES: usize = 64;

const USED_PER_UNUSED_BYTE_MIN: usize = 8;

/// The smallest change that is reported to a budget, so that not every small message has to access the budget.
pub(crate) const BUDGET_STEP_BYTES: usize = 4 * 1024;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{ErrorKind, Executed};

    fn cx() -> task::Context<'static> {
        task::Context::from_waker(Waker::noop())
    }

    fn read(queue: &MessageQueue) -> Poll<Option<Result<Bytes, RpcError>>> {
        queue.poll_next(&cx())
    }

    fn lost() -> RpcError {
        RpcError::new(ErrorKind::Connection, Executed::Maybe, "lost")
    }

    #[test]
    fn returns_messages_in_order_and_then_the_end() {
        let queue = MessageQueue::new(1000);
        queue.push(Bytes::from_static(b"a"));
        queue.push(Bytes::from_static(b""));
        queue.end(Ok(()));
        assert!(matches!(read(&queue), Poll::Ready(Some(Ok(message))) if message == "a"));
        assert!(
            matches!(read(&queue), Poll::Ready(Some(Ok(message))) if message.is_empty()),
            "an empty message is one"
        );
        assert!(matches!(read(&queue), Poll::Ready(None)));
    }

    #[test]
    fn returns_an_error_after_earlier_messages() {
        let queue = MessageQueue::new(1000);
        queue.push(Bytes::from_static(b"a"));
        queue.end(Err(lost()));
        queue.end(Ok(()));
        assert!(matches!(read(&queue), Poll::Ready(Some(Ok(_)))));
        for _ in 0..2 {
            assert!(matches!(read(&queue), Poll::Ready(Some(Err(_)))));
        }
    }

    #[test]
    fn a_full_queue_has_room_when_half_of_it_was_read() {
        let queue = MessageQueue::new(4 * (MESSAGE_OVERHEAD_BYTES + 1));
        for _ in 0..4 {
            assert!(queue.poll_room(&cx()).is_ready());
            queue.push(Bytes::from_static(b"a"));
        }
        assert!(queue.poll_room(&cx()).is_pending());
        let _ = read(&queue);
        assert!(queue.poll_room(&cx()).is_pending(), "less than half of the queue is empty");
        let _ = read(&queue);
        let _ = read(&queue);
        assert!(queue.poll_room(&cx()).is_ready());
    }

    #[test]
    fn a_batch_that_is_read_early_does_not_keep_its_reserved_memory() {
        let queue = MessageQueue::new(1 << 20);
        queue.reserve_batch(16 * 1024);
        queue.add_to_batch(&[7; 64], 64);
        let Poll::Ready(Some(Ok(batch))) = read(&queue) else { panic!("no batch") };
        assert_eq!(batch, [7; 64][..]);
        assert_eq!(Vec::from(batch).capacity(), 64);
    }

    /// A shared limit that other queues have used up.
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

    #[test]
    fn a_writer_does_not_wait_for_the_delivery_of_a_few_bytes() {
        let queue = MessageQueue::with_budget(1000, Some(Box::new(Exhausted)));
        queue.push(Bytes::from_static(b"ten bytes."));
        assert!(read(&queue).is_ready());
        assert!(queue.poll_room(&cx()).is_ready(), "no later event would wake the writer");
    }

    #[test]
    fn discarded_messages_are_not_counted() {
        let queue = MessageQueue::with_budget(1000, Some(Box::new(Exhausted)));
        queue.push_frames(Bytes::from_static(b"frame"), 3);
        assert_eq!(queue.take_message_bytes(), 3);
        queue.push_frames(vec![0; 2 * BUDGET_STEP_BYTES].into(), 2 * BUDGET_STEP_BYTES);
        assert!(queue.has_overflowed());
        assert_eq!(queue.take_message_bytes(), 0);
    }

    /// A shared limit whose last room another queue takes between the first question and the reservation.
    #[derive(Debug, Default)]
    struct Contended {
        is_taken: bool,
    }

    impl ByteBudget for Contended {
        fn resize(&mut self, _: usize) -> bool {
            false
        }

        fn has_room(&self) -> bool {
            true
        }

        fn fits(&mut self, _: usize) -> bool {
            !std::mem::replace(&mut self.is_taken, true)
        }
    }

    #[test]
    fn a_writer_waits_if_another_queue_takes_its_room() {
        let queue = MessageQueue::with_budget(1000, Some(Box::new(Contended::default())));
        assert!(!queue.fits(2 * BUDGET_STEP_BYTES));
    }

    #[test]
    fn empty_messages_count_towards_the_limit() {
        let queue = MessageQueue::new(10 * MESSAGE_OVERHEAD_BYTES);
        let pushed = std::iter::repeat_with(|| queue.push(Bytes::new()))
            .take_while(|()| queue.poll_room(&cx()).is_ready())
            .take(1000);
        assert!(pushed.count() < 10);
    }

    #[test]
    fn overhead_counts_towards_the_limit() {
        let queue = MessageQueue::new(10_000);
        queue.push_with_overhead(Bytes::from_static(b"a"), 9_999);
        assert!(queue.poll_room(&cx()).is_pending());
        let _ = read(&queue);
        assert!(queue.poll_room(&cx()).is_ready());
    }

    /// A shared limit for tests: the number of used bytes, and the maximum. Writers have to wait if more than half is
    /// used.
    #[derive(Debug)]
    struct Room(usize, usize);

    impl ByteBudget for Room {
        fn resize(&mut self, bytes: usize) -> bool {
            let has_room = bytes <= self.1;
            if has_room {
                self.0 = bytes;
            }
            has_room
        }

        fn has_room(&self) -> bool {
            self.0 <= self.1 / 2
        }
    }

    #[test]
    fn a_writer_waits_for_delivery_when_the_shared_limit_is_near() {
        let queue = MessageQueue::with_budget(1 << 20, Some(Box::new(Room(0, 100_000))));
        queue.push(vec![0; 60_000].into());
        assert!(queue.poll_room(&cx()).is_pending());
        assert!(read(&queue).is_ready());
        assert!(queue.poll_room(&cx()).is_pending(), "the message was read, but not delivered");
        assert_eq!(queue.in_transit(), 60_000);
        queue.set_in_transit(0);
        assert!(queue.poll_room(&cx()).is_ready());
    }

    #[test]
    fn an_overflowed_queue_accepts_only_messages_from_push_last() {
        let queue = MessageQueue::with_budget(1 << 20, Some(Box::new(Room(0, 100_000))));
        queue.push(vec![0; 60_000].into());
        assert!(!queue.has_overflowed());
        queue.push(vec![0; 60_000].into());
        assert!(queue.has_overflowed());
        queue.push(Bytes::from_static(b"small"));
        queue.push_last(Bytes::from_static(b"last"));
        assert!(matches!(read(&queue), Poll::Ready(Some(Ok(message))) if message.len() == 60_000));
        assert!(matches!(read(&queue), Poll::Ready(Some(Ok(message))) if message == "last"));
        assert!(read(&queue).is_pending());
    }

    /// A shortcut that records its frames.
    #[derive(Debug, Default)]
    struct Recorded(Mutex<Vec<Bytes>>);

    impl Shortcut for Recorded {
        fn send(&self, frames: Bytes, _: usize) -> Result<(), Bytes> {
            self.0.lock().push(frames);
            Ok(())
        }
    }

    #[test]
    fn shortcut_never_overtakes_the_reader() {
        let queue = MessageQueue::new(1000);
        let shortcut = Arc::<Recorded>::default();
        queue.set_shortcut(Arc::clone(&shortcut) as _);
        queue.push_frames("a".into(), 1);
        assert!(read(&queue).is_ready());
        // The reader may still be sending the first message.
        queue.push_frames("b".into(), 1);
        assert!(read(&queue).is_ready());
        assert!(read(&queue).is_pending());
        queue.push_frames("c".into(), 1);
        assert_eq!(*shortcut.0.lock(), ["c"]);
        assert!(read(&queue).is_pending());
    }

    #[test]
    fn shortcut_ends_when_the_delivery_must_be_tracked() {
        let queue = MessageQueue::new(2 * BUDGET_STEP_BYTES);
        let shortcut = Arc::<Recorded>::default();
        queue.set_shortcut(Arc::clone(&shortcut) as _);
        assert!(read(&queue).is_pending());
        for _ in 0..4 {
            queue.push_frames(vec![0; BUDGET_STEP_BYTES / 4].into(), 1);
        }
        assert_eq!(shortcut.0.lock().len(), 3);
        assert!(read(&queue).is_ready());
    }

    #[test]
    fn discards_messages_without_a_reader() {
        let queue = MessageQueue::new(1);
        queue.push(Bytes::from_static(b"a"));
        assert!(queue.poll_room(&cx()).is_pending());
        queue.close();
        assert_eq!(queue.poll_room(&cx()), Poll::Ready(Err(Closed)));
        queue.push(Bytes::from_static(b"b"));
        assert!(queue.state.lock().messages.is_empty());
    }
}
