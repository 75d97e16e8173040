//! Makes a handler wait until there is memory for the response that it will probably return.
//!
//! A call reserves that memory before it starts, which limits how many such handlers run. The reservation rests on a
//! guess, so it ends if the handler does not respond soon while others wait. The handler then needs the memory only
//! while it is polled, and many long polls can wait for one event.

use std::{
    sync::Arc,
    task::{self, Poll},
};

use crate::limits::{MemoryReservation, Rank, ResponseSize, Share, Until, Use, WhenFull, memory_for_at_most};

/// The memory for the response of one call.
#[derive(Default)]
pub(super) struct ResponseMemory(Option<Box<Reserved>>);

struct Reserved {
    memory: MemoryReservation,
    /// Whether the memory is kept between polls.
    is_for_start: bool,
}

impl ResponseMemory {
    /// Waits until a handler that has not been polled yet may start.
    #[inline]
    pub(super) fn poll_start(&mut self, share: &Arc<Share>, size: &ResponseSize, cx: &task::Context<'_>) -> Poll<()> {
        let expected = share.expected_response(size);
        if expected == 0 && self.0.is_none() {
            return Poll::Ready(());
        }
        self.poll_reserve(share, expected, Rank::NORMAL, cx)
    }

    /// Waits until a handler that has started may be polled again.
    #[inline]
    pub(super) fn poll_continue(
        &mut self,
        share: &Arc<Share>,
        size: &ResponseSize,
        cx: &task::Context<'_>,
    ) -> Poll<()> {
        if self.has_memory_of_start(size, cx) {
            return Poll::Ready(());
        }
        let expected = size.expected();
        let needs_memory = || !share.accounts.memory.is_plentiful() && share.limits().when_full() == WhenFull::Wait;
        if self.0.is_none() && (expected == 0 || !needs_memory()) {
            return Poll::Ready(());
        }
        self.poll_reserve(share, expected, Rank::Running, cx)
    }

    /// Lets a handler continue without new memory.
    pub(super) fn poll_without_wait(&mut self, size: &ResponseSize, cx: &task::Context<'_>) -> Poll<()> {
        self.has_memory_of_start(size, cx);
        Poll::Ready(())
    }

    /// Returns whether the handler still has the reservation with which it has started. Releases a revoked one.
    #[inline]
    fn has_memory_of_start(&mut self, size: &ResponseSize, cx: &task::Context<'_>) -> bool {
        let Some(reserved) = self.0.as_mut().filter(|reserved| reserved.is_for_start) else { return false };
        if reserved.memory.poll_revoked(cx).is_pending() {
            return true;
        }
        size.set_late(true);
        self.0 = None;
        false
    }

    fn poll_reserve(&mut self, share: &Arc<Share>, bytes: usize, rank: Rank, cx: &task::Context<'_>) -> Poll<()> {
        let is_for_start = rank != Rank::Running;
        let new = || Box::new(Reserved { memory: MemoryReservation::new(share, Until::Responded), is_for_start });
        let reserved = self.0.get_or_insert_with(new);
        // With less than the responses will take, a burst of them would exceed the limit, and be discarded.
        let bytes = memory_for_at_most(bytes);
        reserved.memory.poll_acquire(Use::of_response(bytes), bytes.max(1), rank, cx)
    }

    /// Releases the memory of a handler that waits, unless it is expected to respond soon.
    #[inline]
    pub(super) fn on_pending(&mut self, size: &ResponseSize) {
        self.0.take_if(|reserved| !reserved.is_for_start || size.is_late());
    }

    /// Records that a handler has responded. `is_prompt` tells whether a reservation would have lasted until then.
    #[inline]
    pub(super) fn on_response(size: &ResponseSize, is_prompt: impl FnOnce() -> bool) {
        if size.is_late() && is_prompt() {
            size.set_late(false);
        }
    }

    /// Removes and returns the reservation, if it was granted.
    pub(super) fn take(&mut self) -> Option<MemoryReservation> {
        let mut memory = self.0.take().map(|reserved| reserved.memory).filter(|memory| memory.bytes() > 0)?;
        memory.set_until(Until::Processed);
        Some(memory)
    }
}
