//! The memory for the responses of a streaming call.
//!
//! A stream runs ahead of its reader while there is room for that. Otherwise, it produces only items that the reader
//! has credit for or awaits, so that paused streams cannot take the memory that active streams need.

use std::{
    sync::Arc,
    task::{self, Poll},
};

use super::{Claimant, MemoryReservation, ResponseSize, Share, Until, Use, likely_bytes, memory::MemoryClaim};
use crate::call::{BATCH_BYTES, BUDGET_STEP_BYTES, Backlog, Demand, ResponseBudget, Room};

/// Accounts for the responses of a streaming call, in the handler's queue and in the carrier's send buffer.
#[derive(Debug)]
pub(crate) struct StreamBudget {
    undelivered: MemoryReservation,
    /// The reason for which the latest item was produced.
    need: Need,
    /// The memory for the item that the handler is about to produce.
    next: MemoryReservation,
    item_size: Arc<ResponseSize>,
    largest_item: usize,
}

impl StreamBudget {
    /// Creates the budget of a call.
    pub(crate) fn new(share: &Arc<Share>, item_size: Arc<ResponseSize>, claimant: Claimant) -> Self {
        let undelivered = MemoryReservation::of_call(share, Until::Transferred, claimant);
        let next = undelivered.sibling(Until::Processed);
        Self { undelivered, need: Need::Now, next, item_size, largest_item: 0 }
    }

    fn share(&self) -> &Share {
        self.undelivered.share()
    }

    fn has_room_ahead(&self, backlog: &Backlog) -> bool {
        let own = backlog.undelivered;
        self.share().standing(|standing| standing.allows_more_ahead(own))
    }

    /// Returns the size of the next item, or 0 if it fits into a batch.
    fn expected(&self) -> usize {
        Some(self.item_size.expected()).filter(|bytes| *bytes >= BATCH_BYTES).unwrap_or(0)
    }

    fn need(&self, backlog: &Backlog, expected: usize) -> Need {
        let is_small = is_small(backlog, expected);
        if is_small && self.share().accounts.memory.is_plentiful() || self.has_room_ahead(backlog) {
            return Need::Ahead;
        }
        let is_covered = backlog.credit.map_or(is_small, |credit| credit > expected);
        if is_covered || is_delivered(backlog) && backlog.demand == Demand::Awaited {
            return Need::Now;
        }
        if backlog.credit.is_some_and(|credit| credit > self.likely(expected)) { Need::Likely } else { Need::Later }
    }

    fn likely(&self, expected: usize) -> usize {
        likely_bytes(expected, self.share().gets_small_responses(&self.item_size))
    }
}

/// The reason to produce a stream's next item.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Need {
    /// There is room ahead of the reader.
    Ahead,
    /// The reader has credit for it, or awaits it.
    Now,
    /// The reader has credit for it, unless it is as large as the items of other clients.
    Likely,
    Later,
}

/// The delivery of a few bytes is not tracked, so nothing would wake a writer that waits for it.
fn is_delivered(backlog: &Backlog) -> bool {
    backlog.undelivered < BUDGET_STEP_BYTES
}

fn is_small(backlog: &Backlog, expected: usize) -> bool {
    is_delivered(backlog) && expected == 0
}

impl ResponseBudget for StreamBudget {
    fn poll_room(&mut self, backlog: &Backlog, cx: &task::Context<'_>) -> Poll<Room> {
        let expected = self.expected();
        // After an item that may be large, the next one needs room of its own.
        let batch_bytes = |bytes: usize| if expected > 0 { 0 } else { bytes };
        let credit = backlog.credit.unwrap_or(usize::MAX);
        let need = self.need(backlog, expected);
        match need {
            Need::Ahead => {
                self.next.release();
                self.need = need;
                Poll::Ready(Room::Free { batch_bytes: batch_bytes(BATCH_BYTES) })
            }
            Need::Later => {
                self.next.release();
                let can_ask = is_delivered(backlog) && expected > 0 && backlog.demand == Demand::Unknown;
                if can_ask { Poll::Ready(Room::AskReader) } else { Poll::Pending }
            }
            // Without credit, the holdings of a connection may never end, and must not stop its small items.
            Need::Now if is_small(backlog, expected) && (backlog.credit.is_none() || !self.share().is_contended()) => {
                self.need = need;
                Poll::Ready(Room::Free { batch_bytes: credit.min(BUDGET_STEP_BYTES) })
            }
            Need::Now | Need::Likely => {
                let bytes = expected.max(BATCH_BYTES);
                // The items will count together with the undelivered ones, so they need room in that line.
                let likely_bytes = self.likely(bytes);
                let together = self.next.claim(Use::Response, backlog.undelivered + likely_bytes);
                let claim = MemoryClaim { bytes, likely_bytes, ..together };
                // Only requests are refused.
                let _ = std::task::ready!(self.next.poll_claim(&claim, cx));
                self.need = need;
                Poll::Ready(Room::Reserved { batch_bytes: batch_bytes(credit.min(BATCH_BYTES)) })
            }
        }
    }

    fn waits_for_reader(&self, backlog: &Backlog) -> bool {
        self.need(backlog, self.expected()) == Need::Later
    }

    fn on_item(&mut self, bytes: usize) {
        self.item_size.record(bytes);
        self.largest_item = self.largest_item.max(bytes);
        if bytes >= BATCH_BYTES {
            self.share().small_responses.record(&self.item_size, bytes);
        }
    }

    fn end_reservation(&mut self) {
        self.next.release();
    }

    fn set_undelivered(&mut self, bytes: usize) {
        let before = self.undelivered.bytes();
        let usage = if self.need == Need::Ahead { Use::Ahead } else { Use::Response };
        if bytes > before && self.next.bytes() > 0 {
            self.undelivered.take_over(usage, &mut self.next);
        }
        self.undelivered.force(usage, bytes);
        if self.need == Need::Likely && self.largest_item >= BATCH_BYTES && bytes > 0 {
            // The guess was wrong, and the reader may have paused.
            self.undelivered.count_as_ahead();
        }
    }

    fn record_progress(&self, bytes: usize) {
        self.undelivered.record_progress(bytes);
    }

    fn poll_revoked(&mut self, cx: &task::Context<'_>) -> Poll<()> {
        self.undelivered.poll_revoked(cx)
    }
}

impl Drop for StreamBudget {
    fn drop(&mut self) {
        self.set_undelivered(0);
        self.share().small_responses.record(&self.item_size, self.largest_item);
    }
}
