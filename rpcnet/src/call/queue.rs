//! A bounded queue of messages between a streaming handler and the transport.

use std::{
    any::Any,
    collections::VecDeque,
    fmt,
    future::poll_fn,
    mem,
    sync::{Arc, OnceLock},
    task::{self, Poll, Waker},
};

use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};

use super::{
    SendCredit,
    budget::{BATCH_BYTES, BUDGET_STEP_BYTES, Backlog, Demand, ResponseBudget, Room},
};
use crate::{
    RpcError,
    wire::{FrameKind, frame_header},
};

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

/// The caller that a queue of responses leads to.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Recipient {
    /// The reader of the queue itself.
    #[default]
    Local,
    /// A peer that answers probes. Its first credit ends at `limit`, or it takes responses as its transport permits.
    Remote { limit: Option<u64> },
}

#[derive(Debug, Default)]
struct State {
    /// The messages with their memory usage.
    messages: VecDeque<(Bytes, usize)>,
    /// The bytes of the first message that the reader has taken. Its whole buffer counts until the rest follows.
    taken_of_first: usize,
    /// The frames that follow `messages`, and to which the writer still adds. They do not count towards `bytes`.
    batch: Vec<u8>,
    /// The memory usage of all messages.
    bytes: usize,
    bytes_max: usize,
    /// Replaces `bytes_max` once the recipient has withheld credit.
    beyond_credit_max: usize,
    /// The total size of the messages that were pushed since [`MessageQueue::take_message_bytes`] was last called,
    /// without the headers of their frames.
    message_bytes: usize,
    /// The number of bytes that were read from the queue but have not reached the peer, as reported by the reader.
    in_transit: usize,
    /// The size of `messages`, without the part that was read.
    unread: usize,
    /// `None` unless the recipient sets a limit.
    credit: Option<SendCredit>,
    recipient: Recipient,
    demand: Demand,
    /// The memory that `bytes` and `in_transit` count towards, if there is a limit.
    budget: Option<Box<dyn ResponseBudget>>,
    /// The number of bytes counted by `budget`.
    held: usize,
    /// The value that was passed to [`MessageQueue::keep_until_read`].
    kept: Option<Box<dyn Any + Send>>,
    writer_wait: WriterWait,
    end: Option<Result<(), RpcError>>,
    /// Whether the reader was dropped. Messages are then discarded.
    closed: bool,
    reader: Option<Waker>,
    writer: Option<Waker>,
    /// Grows whenever the reader makes progress, which wakes `observer`.
    progress: u64,
    observer: Option<Waker>,
}

/// The event that the writer waits for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum WriterWait {
    #[default]
    None,
    HalfEmpty,
    /// Any progress of the reader, or its wait for the next message.
    Reader,
}

/// The state of a queue's batch after an addition.
pub(crate) struct Batch {
    pub(crate) bytes: usize,
    pub(crate) has_woken_reader: bool,
}

/// The next bytes of a queue of responses.
pub(crate) struct Part {
    pub(crate) frames: Bytes,
    /// The size of the buffer that is freed when these bytes are delivered, or 0 if more of it follows.
    pub(crate) memory: usize,
}

/// The error returned when writing to a queue whose reader was dropped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Closed;

impl MessageQueue {
    pub(crate) fn new(bytes_max: usize) -> Self {
        Self::of_responses(bytes_max, Recipient::Local, None)
    }

    /// Creates a queue whose bytes count towards `budget` until they are [delivered](Self::set_in_transit).
    pub(crate) fn of_responses(
        bytes_max: usize,
        recipient: Recipient,
        budget: Option<Box<dyn ResponseBudget>>,
    ) -> Self {
        let credit = if let Recipient::Remote { limit } = recipient { limit.map(SendCredit::new) } else { None };
        let state = State { bytes_max, beyond_credit_max: bytes_max, recipient, credit, budget, ..State::default() };
        Self { state: Mutex::new(state), shortcut: OnceLock::new() }
    }

    pub(crate) fn set_bytes_max(&self, bytes: usize) {
        self.state.lock().bytes_max = bytes;
    }

    /// Lets the queue take the place of the carrier's send buffer for data that has no credit.
    pub(crate) fn buffer_beyond_credit(&self, bytes: usize) {
        self.state.lock().beyond_credit_max = bytes;
    }

    /// Waits for room. Only one task may wait.
    pub(crate) fn poll_room(&self, cx: &task::Context<'_>) -> Poll<Result<(), Closed>> {
        self.state.lock().poll_room(cx)
    }

    /// Waits for room, like [`MessageQueue::poll_room`].
    pub(crate) async fn room(&self) -> Result<(), Closed> {
        poll_fn(|cx| self.poll_room(cx)).await
    }

    /// Waits until the reader has taken all messages and asks for another one, or was dropped.
    pub(crate) fn poll_awaited(&self, cx: &task::Context<'_>) -> Poll<()> {
        let mut state = self.state.lock();
        if state.closed || state.is_reader_starved() {
            return Poll::Ready(());
        }
        state.wait(WriterWait::Reader, cx);
        Poll::Pending
    }

    /// Makes a waiting reader poll again. Until then, it does not count as [awaiting](Self::poll_awaited) a message.
    pub(crate) fn ask_reader_again(&self) {
        let mut state = self.state.lock();
        wake(state.reader.take(), state);
    }

    /// Makes a writer that waits for its reader check again, because the budget may have room by now.
    pub(crate) fn ask_writer_again(&self) {
        wake_writer(self.state.lock());
    }

    /// Returns whether the budget lets the handler produce no items until its caller reads.
    pub(crate) fn waits_for_caller(&self) -> bool {
        let state = self.state.lock();
        state.budget.as_ref().is_some_and(|budget| budget.waits_for_reader(&state.backlog()))
    }

    /// Waits until a handler may produce items, and returns the size of their batch. If memory was reserved for them,
    /// also returns `true`, and [`MessageQueue::end_reservation`] must follow.
    ///
    /// If the reader was dropped, there is always room, because a `no_cancel` handler runs to its end.
    pub(crate) fn poll_room_for_items(&self, cx: &task::Context<'_>) -> Poll<(usize, bool)> {
        let mut state = self.state.lock();
        let _ = std::task::ready!(state.poll_room(cx));
        let backlog = state.backlog();
        let Some(budget) = &mut state.budget else { return Poll::Ready((BATCH_BYTES, false)) };
        match budget.poll_room(&backlog, cx) {
            Poll::Ready(Room::Free { batch_bytes }) => Poll::Ready((batch_bytes, false)),
            Poll::Ready(Room::Reserved { batch_bytes }) => Poll::Ready((batch_bytes, true)),
            Poll::Ready(Room::AskReader) => {
                state.wait(WriterWait::Reader, cx);
                state.demand = Demand::Asked;
                state.close_batch();
                state.append(Bytes::copy_from_slice(&frame_header(FrameKind::Probe, 0)), 0);
                wake(state.reader.take(), state);
                Poll::Pending
            }
            Poll::Pending => {
                state.wait(WriterWait::Reader, cx);
                Poll::Pending
            }
        }
    }

    /// Releases the memory that was reserved for items, except for that of the produced ones.
    pub(crate) fn end_reservation(&self) {
        let mut state = self.state.lock();
        // If small items were counted only later, each waiting stream would get the same memory in turn.
        let bytes = state.bytes + state.in_transit + state.batch.len();
        if bytes >= BUDGET_STEP_BYTES && bytes > state.held {
            state.close_batch();
            state.report_to_budget(1);
        }
        if let Some(budget) = &mut state.budget {
            budget.end_reservation();
        }
    }

    /// Appends a message. Discards it if the queue has ended, or if the reader was dropped.
    ///
    /// Returns whether the message has woken the reader.
    pub(crate) fn push(&self, message: Bytes) -> bool {
        Self::append(self.state.lock(), message, 0, 0)
    }

    /// Appends a message that keeps `overhead` bytes allocated in addition to its own.
    pub(crate) fn push_with_overhead(&self, message: Bytes, overhead: usize) {
        Self::append(self.state.lock(), message, overhead, 0);
    }

    /// Appends the frames of one response, whose message has `message_bytes`.
    pub(crate) fn push_frames(&self, mut frames: Bytes, message_bytes: usize) {
        let mut state = self.state.lock();
        state.demand = Demand::Unknown;
        if let Some(budget) = &mut state.budget {
            budget.on_item(message_bytes);
        }
        let bytes = frames.len();
        if let Some(shortcut) = self.shortcut.get().filter(|_| state.permits_shortcut(bytes)) {
            // Credit that is returned meanwhile leaves more than these frames need.
            let sent = MutexGuard::unlocked(&mut state, || shortcut.send(frames, message_bytes));
            let Err(unsent) = sent else {
                state.in_transit += bytes;
                state.on_sent(bytes);
                return;
            };
            frames = unsent;
        }
        Self::append(state, frames, 0, message_bytes);
    }

    fn append(mut state: MutexGuard<'_, State>, message: Bytes, overhead: usize, message_bytes: usize) -> bool {
        state.close_batch();
        if !state.append(message, overhead) {
            return false;
        }
        state.message_bytes += message_bytes;
        let wakes_reader = state.reader.is_some();
        wake(state.reader.take(), state);
        wakes_reader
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
        state.demand = Demand::Unknown;
        state.close_batch();
    }

    /// Offers a shortcut to the writer. Only the first one is used.
    pub(crate) fn set_shortcut(&self, shortcut: Arc<dyn Shortcut>) {
        let _ = self.shortcut.set(shortcut);
    }

    /// Returns the total size of the messages that were pushed since this method was last called, without the headers
    /// of their frames.
    pub(crate) fn take_message_bytes(&self) -> usize {
        mem::take(&mut self.state.lock().message_bytes)
    }

    /// Keeps a value, such as a memory reservation, until the messages in the queue have been read or discarded.
    /// Replaces the previous value.
    pub(crate) fn keep_until_read(&self, value: impl Any + Send) {
        let mut state = self.state.lock();
        if !state.messages.is_empty() {
            state.kept = Some(Box::new(value));
        }
    }

    /// Returns the memory usage of the messages in the queue.
    pub(crate) fn bytes(&self) -> usize {
        self.state.lock().bytes
    }

    /// Returns whether the writer has to wait for the reader.
    pub(crate) fn is_full(&self) -> bool {
        self.state.lock().writer_wait != WriterWait::None
    }

    /// Returns whether the writer waits for memory, although its reader would take an item.
    pub(crate) fn waits_for_budget(&self) -> bool {
        let state = self.state.lock();
        let has_demand = state.budget.as_ref().is_some_and(|budget| !budget.waits_for_reader(&state.backlog()));
        state.writer_wait == WriterWait::Reader && has_demand
    }

    /// Returns whether the reader has messages to take, or no more will come.
    pub(crate) fn is_up_to_reader(&self) -> bool {
        let state = self.state.lock();
        !state.messages.is_empty() || state.end.is_some()
    }

    /// Returns the number of bytes that were read from the queue but may not have reached the peer.
    pub(crate) fn in_transit(&self) -> usize {
        self.state.lock().in_transit
    }

    /// Reports the number of bytes that were read from the queue but may not have reached the peer.
    pub(crate) fn set_in_transit(&self, bytes: usize) {
        let mut state = self.state.lock();
        let before = mem::replace(&mut state.in_transit, bytes);
        if let Some(budget) = state.budget.as_ref().filter(|_| bytes < before) {
            budget.record_progress(before - bytes);
        }
        state.update_budget();
        wake_writer(state);
    }

    /// Raises the recipient's limit. With `is_awaited`, it has answered a probe.
    pub(crate) fn grant(&self, offset: u64, is_awaited: bool) {
        let mut state = self.state.lock();
        state.credit.iter_mut().for_each(|credit| credit.on_grant(offset));
        if is_awaited {
            state.demand = Demand::Awaited;
        }
        let reader = if state.messages.is_empty() { None } else { state.reader.take() };
        wake_writer(state);
        reader.into_iter().for_each(Waker::wake);
    }

    /// See [`SendCredit::take_unused`].
    pub(crate) fn take_unused_credit(&self) -> u64 {
        let mut state = self.state.lock();
        let is_idle = state.messages.is_empty() && state.batch.is_empty();
        state.credit.as_mut().map_or(0, |credit| credit.take_unused(is_idle))
    }

    /// Returns `Ready` if the call must be cancelled, because its responses have stalled while others need memory.
    pub(crate) fn poll_revoked(&self, cx: &task::Context<'_>) -> Poll<()> {
        self.state.lock().budget.as_mut().map_or(Poll::Pending, |budget| budget.poll_revoked(cx))
    }

    /// Returns a number that changes whenever the reader makes progress.
    pub(crate) fn progress(&self) -> u64 {
        self.state.lock().progress
    }

    /// Records progress on messages that the reader has passed on.
    pub(crate) fn note_progress(&self) {
        self.state.lock().note_progress();
    }

    /// Waits until [`MessageQueue::progress`] differs from `seen`. Only one task may wait.
    pub(crate) fn poll_progress(&self, seen: u64, cx: &task::Context<'_>) -> Poll<()> {
        let mut state = self.state.lock();
        if state.progress != seen {
            return Poll::Ready(());
        }
        state.observer = Some(cx.waker().clone());
        Poll::Pending
    }

    /// Ends the queue. The reader gets the remaining messages first. Ending a queue again has no effect.
    pub(crate) fn end(&self, end: Result<(), RpcError>) {
        let mut state = self.state.lock();
        state.end.get_or_insert(end);
        wake(state.reader.take(), state);
    }

    /// Returns the next message. After the last one, returns `None`, or the error with which the queue has ended.
    pub(crate) fn poll_next(&self, cx: &task::Context<'_>) -> Poll<Option<Result<Bytes, RpcError>>> {
        self.poll_part(usize::MAX, cx).map_ok(|part| part.frames)
    }

    /// Like [`MessageQueue::poll_next`], but returns at most `bytes_max`, and only as much as the recipient permits.
    pub(crate) fn poll_part(&self, bytes_max: usize, cx: &task::Context<'_>) -> Poll<Option<Result<Part, RpcError>>> {
        let mut state = self.state.lock();
        if let Some(part) = state.take_part(bytes_max) {
            state.note_progress();
            wake_writer(state);
            return Poll::Ready(Some(Ok(part)));
        }
        match &state.end {
            Some(Ok(())) if state.messages.is_empty() => Poll::Ready(None),
            Some(Err(error)) if state.messages.is_empty() => Poll::Ready(Some(Err(error.clone()))),
            _ => {
                state.reader = Some(cx.waker().clone());
                wake_writer(state);
                Poll::Pending
            }
        }
    }

    /// Discards all messages, including later ones, because the reader is dropped.
    pub(crate) fn close(&self) {
        let mut state = self.state.lock();
        state.closed = true;
        let messages = mem::take(&mut state.messages);
        state.batch = Vec::new();
        state.bytes = 0;
        state.unread = 0;
        state.taken_of_first = 0;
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
        !self.closed && self.end.is_none()
    }

    fn is_reader_starved(&self) -> bool {
        self.reader.is_some() && self.messages.is_empty()
    }

    /// Returns the number of bytes that the recipient permits after the next `bytes`, if it sets a limit.
    fn credit_after(&self, bytes: usize) -> Option<usize> {
        self.credit.as_ref().map(|credit| credit.available().saturating_sub(bytes))
    }

    fn on_sent(&mut self, bytes: usize) {
        self.credit.iter_mut().for_each(|credit| credit.on_sent(bytes));
    }

    fn backlog(&self) -> Backlog {
        let demand = match self.recipient {
            Recipient::Local if self.is_reader_starved() => Demand::Awaited,
            Recipient::Local => Demand::Asked,
            Recipient::Remote { .. } => self.demand,
        };
        let credit = self.credit_after(self.unread + self.batch.len());
        Backlog { undelivered: self.bytes + self.in_transit, credit, demand }
    }

    /// Returns whether the reader waits for frames of this size, and would not have to track their delivery.
    fn permits_shortcut(&self, bytes: usize) -> bool {
        // Each push takes the waker, so the reader has passed on all earlier messages if it is starved.
        self.is_reader_starved()
            && !self.closed
            && self.in_transit + bytes < BUDGET_STEP_BYTES
            && self.credit_after(self.unread).is_none_or(|credit| credit >= bytes)
    }

    /// Appends a message. Returns `false` if it is discarded.
    fn append(&mut self, message: Bytes, overhead: usize) -> bool {
        let is_accepted = self.accepts_messages();
        if is_accepted {
            self.enqueue(message, overhead);
        }
        is_accepted
    }

    fn enqueue(&mut self, message: Bytes, overhead: usize) {
        let cost = message.len() + MESSAGE_OVERHEAD_BYTES + overhead;
        self.bytes += cost;
        self.unread += message.len();
        self.messages.push_back((message, cost));
        self.update_budget();
    }

    fn take_part(&mut self, bytes_max: usize) -> Option<Part> {
        let permitted = self.credit_after(0).map_or(bytes_max, |credit| credit.min(bytes_max));
        if self.messages.is_empty() && self.batch.len() <= permitted {
            let frames = self.take_batch()?;
            return Some(self.last_part(frames));
        }
        if self.messages.is_empty() {
            self.close_batch();
        }
        let (first, _) = self.messages.front_mut()?;
        if first.len() <= permitted {
            let (frames, cost) = self.messages.pop_front()?;
            self.bytes -= cost;
            self.unread -= frames.len();
            return Some(self.last_part(frames));
        }
        if permitted == 0 {
            self.bytes_max = self.beyond_credit_max;
            return None;
        }
        let frames = first.split_to(permitted);
        self.taken_of_first += permitted;
        self.unread -= permitted;
        self.on_sent(permitted);
        self.budget.iter().for_each(|budget| budget.record_progress(permitted));
        Some(Part { frames, memory: 0 })
    }

    /// Counts the rest of a message as taken.
    fn last_part(&mut self, frames: Bytes) -> Part {
        let memory = frames.len() + mem::take(&mut self.taken_of_first);
        self.on_sent(frames.len());
        if self.budget.is_some() {
            self.in_transit += memory;
        }
        if self.messages.is_empty() {
            self.kept = None;
        }
        Part { frames, memory }
    }

    /// Takes the batch. It is copied if much of its allocation is unused, because the limits count only its length.
    fn take_batch(&mut self) -> Option<Bytes> {
        let batch = mem::take(&mut self.batch);
        if batch.is_empty() {
            return None;
        }
        let is_compact = batch.capacity() - batch.len() <= batch.len() / USED_PER_UNUSED_BYTE_MIN;
        Some(if is_compact { batch.into() } else { Bytes::copy_from_slice(&batch) })
    }

    fn close_batch(&mut self) {
        if let Some(frames) = self.take_batch() {
            self.enqueue(frames, 0);
        }
    }

    fn poll_room(&mut self, cx: &task::Context<'_>) -> Poll<Result<(), Closed>> {
        if self.closed {
            return Poll::Ready(Err(Closed));
        }
        if self.has_room() {
            self.writer_wait = WriterWait::None;
            return Poll::Ready(Ok(()));
        }
        self.wait(WriterWait::HalfEmpty, cx);
        Poll::Pending
    }

    fn has_room(&self) -> bool {
        let bytes_max = if self.writer_wait == WriterWait::HalfEmpty { self.bytes_max / 2 } else { self.bytes_max };
        self.bytes - self.taken_of_first < bytes_max
    }

    fn wait(&mut self, event: WriterWait, cx: &task::Context<'_>) {
        self.writer_wait = event;
        self.writer = Some(cx.waker().clone());
    }

    fn note_progress(&mut self) {
        self.progress += 1;
        self.observer.take().into_iter().for_each(Waker::wake);
    }

    /// Reports the number of bytes to the budget if it has changed enough.
    fn update_budget(&mut self) {
        self.report_to_budget(BUDGET_STEP_BYTES);
    }

    fn report_to_budget(&mut self, change_min: usize) {
        let bytes = self.bytes + self.in_transit;
        // A small number of bytes is not counted, because its delivery is not tracked.
        let bytes = if bytes < BUDGET_STEP_BYTES { 0 } else { bytes };
        if let Some(budget) = self.budget.as_mut().filter(|_| bytes.abs_diff(self.held) >= change_min) {
            budget.set_undelivered(bytes);
            self.held = bytes;
        }
    }
}

/// Wakes a waiting writer after the reader has made progress, if this may be enough.
fn wake_writer(mut state: MutexGuard<'_, State>) {
    let is_due = match state.writer_wait {
        WriterWait::None => false,
        WriterWait::HalfEmpty => state.has_room(),
        WriterWait::Reader => true,
    };
    if is_due {
        state.writer_wait = WriterWait::None;
        wake(state.writer.take(), state);
    }
}

/// Wakes a task after releasing the lock, because the task may run immediately on another thread.
fn wake(waker: Option<Waker>, lock: MutexGuard<'_, State>) {
    drop(lock);
    if let Some(waker) = waker {
        waker.wake();
    }
}

const MESSAGE_OVERHEAD_BYTES: usize = 64;

const USED_PER_UNUSED_BYTE_MIN: usize = 8;

#[cfg(test)]
mod tests;
