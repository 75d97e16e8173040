//! The memory for the responses of a streaming call.
//!
//! A stream runs ahead of its reader while there is room for that. Otherwise, it produces only items that the reader
//! has credit for or awaits, so that paused streams cannot take the memory of those that are read.

use std::{
    sync::{Arc, atomic::Ordering},
    task::{self, Poll},
};

use super::{MemoryReservation, Rank, ResponseSize, Share, Until, Use};
use crate::call::{BATCH_BYTES, BUDGET_STEP_BYTES, Backlog, Demand, ResponseBudget, Room};

/// Accounts for the responses of a streaming call, in the handler's queue and in the carrier's send buffer.
#[derive(Debug)]
pub(crate) struct StreamBudget {
    undelivered: MemoryReservation,
    /// Whether the latest item was produced ahead of the reader.
    is_ahead: bool,
    /// The memory for the item that the handler is about to produce.
    next: MemoryReservation,
    item_size: Arc<ResponseSize>,
}

impl StreamBudget {
    pub(crate) fn new(share: &Arc<Share>, item_size: Arc<ResponseSize>) -> Self {
        let undelivered = MemoryReservation::new(share, Until::Transferred);
        Self { undelivered, is_ahead: false, next: MemoryReservation::new(share, Until::Processed), item_size }
    }

    fn share(&self) -> &Share {
        self.undelivered.share()
    }

    fn has_room_ahead(&self, backlog: &Backlog) -> bool {
        let own = backlog.undelivered;
        self.share().standing(|standing| standing.allows_more_ahead(own))
    }
}

impl ResponseBudget for StreamBudget {
    fn poll_room(&mut self, backlog: &Backlog, cx: &task::Context<'_>) -> Poll<Room> {
        let expected = Some(self.item_size.expected()).filter(|bytes| *bytes >= BATCH_BYTES).unwrap_or(0);
        // After an item that may be large, the next one needs room of its own.
        let batch_bytes = |bytes: usize| if expected > 0 { 0 } else { bytes };
        // The delivery of a few bytes is not tracked, so nothing would wake a writer that waits for it.
        let is_delivered = backlog.undelivered < BUDGET_STEP_BYTES;
        let is_small = is_delivered && expected == 0;
        if is_small && self.share().accounts.memory.is_plentiful() || self.has_room_ahead(backlog) {
            self.next.release();
            self.is_ahead = true;
            return Poll::Ready(Room::Free { batch_bytes: batch_bytes(BATCH_BYTES) });
        }
        let credit = backlog.credit.unwrap_or(usize::MAX);
        let is_covered = backlog.credit.map_or(is_small, |credit| credit > expected);
        let is_needed = is_covered || is_delivered && backlog.demand == Demand::Awaited;
        if !is_needed {
            self.next.release();
            let can_ask = is_delivered && expected > 0 && backlog.demand == Demand::Unknown;
            return if can_ask { Poll::Ready(Room::AskReader) } else { Poll::Pending };
        }
        if is_small {
            self.is_ahead = false;
            return Poll::Ready(Room::Free { batch_bytes: credit.min(BUDGET_STEP_BYTES) });
        }
        let bytes = expected.max(BATCH_BYTES);
        std::task::ready!(self.next.poll_acquire(Use::of_response(bytes), bytes, Rank::NORMAL, cx));
        self.is_ahead = false;
        Poll::Ready(Room::Reserved { batch_bytes: batch_bytes(credit.min(BATCH_BYTES)) })
    }

    fn on_item(&mut self, bytes: usize) {
        self.item_size.record(bytes);
    }

    fn end_reservation(&mut self) {
        self.next.release();
    }

    fn set_undelivered(&mut self, bytes: usize) {
        let before = self.undelivered.bytes();
        let usage = if self.is_ahead { Use::Ahead } else { Use::of_response(bytes) };
        self.undelivered.force(usage, bytes);
        self.share().progress.streamed.fetch_add(bytes.wrapping_sub(before), Ordering::Relaxed);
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
    }
}
