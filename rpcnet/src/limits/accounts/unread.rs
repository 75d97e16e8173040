//! Accounts for stream data that the carrier has received but the session cannot read yet.
//!
//! There is usually little such data, because streams are read as data arrives. But a client can ignore its credit and fill the
//! window of a stream whose handler does not read, or leave a gap at the start of each stream. Data that the
//! server has permitted never counts as stalled.

use std::sync::atomic::{AtomicUsize, Ordering};

use tokio::sync::Notify;

use super::{
    Resource, Share, Until, Use,
    memory::{HoldingId, Ledger, MemoryClaim, MemoryLine, Size},
};
use crate::wire::FIRST_CREDIT_BYTES;

/// The memory that is reserved for a connection's unread data.
#[derive(Debug)]
pub(crate) struct Unread {
    pub(super) holding: HoldingId,
    /// The size of the holding. Changes only while the ledger is locked.
    reserved: AtomicUsize,
    /// Notified when there is no memory for the data. Streams whose handlers do not read then discard their requests.
    pub(crate) no_room: Notify,
}

impl Unread {
    pub(super) fn new(holding: HoldingId) -> Self {
        Self { holding, reserved: AtomicUsize::new(0), no_room: Notify::new() }
    }

    pub(crate) fn reserved(&self) -> usize {
        self.reserved.load(Ordering::Relaxed)
    }

    fn set(&self, ledger: &mut Ledger, bytes: usize) {
        let before = self.reserved.swap(bytes, Ordering::Relaxed);
        ledger.record_progress(self.holding, before.saturating_sub(bytes));
        ledger.set(self.holding, claim(bytes).line, bytes);
    }
}

fn claim(bytes: usize) -> MemoryClaim {
    MemoryClaim::new(MemoryLine::new(Use::Unread, Size::Large, 0), bytes)
}

impl Share {
    /// Resizes the reservation to the current amount of unread data. Returns whether there is room for it.
    pub(crate) fn reserve_unread(&self) -> bool {
        let memory = &self.accounts.memory;
        let bytes = self.link.unread_bytes();
        let more = bytes.saturating_sub(self.unread.reserved());
        let first_credit = self.usage(Resource::ResponseWindows).connection * FIRST_CREDIT_BYTES;
        let without_credit = self.usage(Resource::Allowance).connection + first_credit;
        let (is_revoked, has_room) = memory.with(|ledger| {
            let permitted = without_credit + ledger.standing(self.in_ledger).response_credit().connection;
            let until = if self.can_wait() && bytes <= permitted { Until::Processed } else { Until::Transferred };
            ledger.set_until(self.unread.holding, until);
            let standing = ledger.standing(self.in_ledger);
            // The data of a client that can wait is about to be read or refused, or has memory of its own.
            let is_passing = self.can_wait() && !standing.is_excessive();
            let has_room = more == 0 || is_passing || ledger.try_claim(self.unread.holding, &claim(bytes));
            (ledger.is_revoked(self.unread.holding), has_room)
        });
        if is_revoked {
            self.log("uploads failed: other calls need memory, and the handlers of this client do not read", "");
            self.discard_unread();
            return true;
        }
        if has_room {
            memory.with(|ledger| self.unread.set(ledger, bytes));
        }
        has_room
    }

    /// Discards the further requests of all streams whose handlers do not read. These handlers receive `Overloaded`.
    ///
    /// The memory is released in advance, because all other clients that wait for it would otherwise discard their
    /// requests as well. Data that remains is counted again by the next [`Share::reserve_unread`].
    pub(crate) fn discard_unread(&self) {
        self.unread.no_room.notify_waiters();
        self.limit_unread(0);
    }

    /// Releases the memory of data that has been read since the last [`Share::reserve_unread`]. It would otherwise
    /// count twice, since it also counts for its request.
    pub(crate) fn release_read(&self) {
        if self.unread.reserved() > 0 {
            self.limit_unread(self.link.unread_bytes());
        }
    }

    /// Reduces the reservation for unread data to `bytes` if it is larger.
    pub(super) fn limit_unread(&self, bytes: usize) {
        self.accounts.memory.with(|ledger| self.unread.set(ledger, bytes.min(self.unread.reserved())));
        self.notify();
    }
}
