//! Makes a handler wait until there is memory for the response that it will probably return.
//!
//! A call reserves that memory before it starts, which limits how many such handlers run. The reservation rests on a
//! guess, so it ends if the handler does not respond soon while others wait. The handler then needs the memory only
//! while it is polled, and many long polls can wait for one event.
//!
//! A director need not guess if its worker announces the response, and holds it back until there is memory.

use std::{
    sync::Arc,
    task::{self, Poll},
};

use crate::{
    Context,
    limits::{Claimant, MemoryReservation, Precedence, ResponseSize, Share, Until, likely_bytes, memory_for_at_most},
};

/// The memory for the response of one call.
#[derive(Default)]
pub(super) struct ResponseMemory(Option<Box<Reserved>>);

struct Reserved {
    memory: MemoryReservation,
    reason: Reason,
}

/// The step for which a call needs memory.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Reason {
    /// The memory is kept between polls, until the guess turns out wrong.
    Start,
    Poll,
    /// The memory is kept until the worker's response has arrived.
    Announced,
}

/// The call whose response needs memory.
#[derive(Clone, Copy)]
pub(super) struct Responding<'a> {
    pub(super) share: &'a Arc<Share>,
    pub(super) size: &'a ResponseSize,
    pub(super) context: &'a Context,
}

impl ResponseMemory {
    /// Waits until a handler that has not been polled yet may start.
    #[inline]
    pub(super) fn poll_start(&mut self, call: Responding<'_>, cx: &task::Context<'_>) -> Poll<()> {
        let expected = call.size.expected();
        if expected == 0 && self.0.is_none() {
            return Poll::Ready(());
        }
        self.poll_reserve(call, expected, Reason::Start, cx)
    }

    /// Waits until a handler that has started may be polled again.
    #[inline]
    pub(super) fn poll_continue(&mut self, call: Responding<'_>, cx: &task::Context<'_>) -> Poll<()> {
        if self.has_memory_of_start(call.size, cx) {
            return Poll::Ready(());
        }
        let expected = call.size.expected();
        if self.0.is_none() && (expected == 0 || !call.share.is_contended()) {
            return Poll::Ready(());
        }
        self.poll_reserve(call, expected, Reason::Poll, cx)
    }

    /// Accepts the response that the worker of a forwarded call has announced, once there is memory for it.
    pub(super) fn accept_announced(&mut self, call: Responding<'_>, cx: &task::Context<'_>) {
        let Some(announcement) = call.context.poll_announcement(cx) else {
            self.has_memory_of_start(call.size, cx);
            return;
        };
        if announcement.accepted.initialized() {
            return;
        }
        let bytes = announcement.bytes().min(call.share.limits().message_bytes_max());
        self.0.take_if(|reserved| reserved.reason != Reason::Announced && reserved.memory.bytes() < bytes);
        if self.poll_reserve(call, bytes, Reason::Announced, cx).is_ready() {
            let _ = announcement.accepted.set(());
        }
    }

    /// Returns whether the handler still has the reservation with which it has started. Releases a revoked one.
    #[inline]
    fn has_memory_of_start(&mut self, size: &ResponseSize, cx: &task::Context<'_>) -> bool {
        let Some(reserved) = self.0.as_mut().filter(|reserved| reserved.reason == Reason::Start) else { return false };
        if reserved.memory.poll_revoked(cx).is_pending() {
            return true;
        }
        size.set_late(true);
        self.0 = None;
        false
    }

    fn poll_reserve(&mut self, call: Responding<'_>, bytes: usize, reason: Reason, cx: &task::Context<'_>) -> Poll<()> {
        let pacing = call.context.pacing();
        let new =
            || MemoryReservation::of_call(call.share, Until::Responded, Claimant::new(call.context.depth(), pacing));
        let reserved = self.0.get_or_insert_with(|| Box::new(Reserved { memory: new(), reason }));
        reserved.reason = reason;
        // With less than the responses will take, a burst of them would exceed the limit, and be discarded.
        let bytes = memory_for_at_most(bytes).max(1);
        let of_connection = || call.share.gets_small_responses(call.size);
        let is_small = || pacing.map_or_else(of_connection, |pacing| pacing.expects_small_response);
        let likely = || likely_bytes(bytes, is_small());
        let (likely, rank) = match reason {
            Reason::Start => (likely(), Precedence::NORMAL),
            Reason::Poll => (likely(), Precedence::Running),
            Reason::Announced => {
                reserved.memory.set_until(Until::Processed);
                (bytes, Precedence::Finished)
            }
        };
        if likely < bytes && call.share.is_contended() {
            // Light calls would otherwise wait for each other, because of the responses to heavy ones.
            reserved.reason = Reason::Poll;
        }
        reserved.memory.poll_response(bytes, likely, rank, cx)
    }

    /// Releases the memory of a handler that waits, unless it is expected to respond soon.
    #[inline]
    pub(super) fn on_pending(&mut self, size: &ResponseSize) {
        self.0.take_if(|reserved| match reserved.reason {
            Reason::Start => size.is_late(),
            Reason::Poll => true,
            Reason::Announced => false,
        });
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
