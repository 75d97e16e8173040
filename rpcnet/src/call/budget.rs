//! The interfaces through which queues, decoders and streams use a server's memory. `limits/` implements them.

use std::{
    fmt,
    task::{self, Poll},
};

/// Counts the bytes of a value against a limit that several calls share.
pub(crate) trait ByteBudget: fmt::Debug + Send + Sync {
    /// Changes the number of counted bytes. Returns `false`, and changes nothing, if the limit does not allow it.
    fn resize(&mut self, bytes: usize) -> bool;
}

/// The memory behind the credit that a stream's receiver grants.
pub(crate) trait WindowMemory: fmt::Debug + Send + Sync {
    /// Returns a window of up to `wanted` bytes. Reserves it, but at least the bytes that are `promised` already.
    fn resize(&mut self, promised: usize, wanted: usize, reader: Reader) -> usize;

    /// Returns whether memory is short, so that windows should grow slowly, and senders return what they do not use.
    fn is_scarce(&self) -> bool;

    /// Returns whether the connection's streams hold so much credit that a busy one would gain from its return.
    fn is_crowded(&self) -> bool {
        false
    }
}

/// The knowledge of a stream's reader when its window changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reader {
    /// It takes the data as fast as it arrives, so a small window would delay it.
    KeepsUp,
    Unknown,
}

/// The memory of a streaming call's responses, from their production until their delivery.
pub(crate) trait ResponseBudget: fmt::Debug + Send + Sync {
    /// Decides whether the handler may produce items. If `cx` is not woken, a change of the backlog must be awaited.
    fn poll_room(&mut self, backlog: &Backlog, cx: &task::Context<'_>) -> Poll<Room>;

    /// Returns whether the handler may not produce items until its caller reads.
    fn waits_for_reader(&self, backlog: &Backlog) -> bool;

    /// Records the size of an item.
    fn on_item(&mut self, bytes: usize);

    /// Releases the memory of [`Room::Reserved`].
    fn end_reservation(&mut self);

    fn set_undelivered(&mut self, bytes: usize);

    /// Records that the caller has received `bytes`.
    fn record_progress(&self, bytes: usize);

    /// Returns `Ready` if the call must be cancelled, because it has stalled while others need its memory.
    fn poll_revoked(&mut self, cx: &task::Context<'_>) -> Poll<()>;
}

/// The state of a stream of responses.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Backlog {
    /// The bytes that were produced, and have not reached the caller.
    pub(crate) undelivered: usize,
    /// The further bytes that the caller has promised to take. `None` if it grants no credit.
    pub(crate) credit: Option<usize>,
    pub(crate) demand: Demand,
}

/// The knowledge of whether a caller awaits its next item.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Demand {
    #[default]
    Unknown,
    /// The caller will tell when it does.
    Asked,
    Awaited,
}

/// The permission to produce items, up to the first one with which their batch reaches `batch_bytes`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Room {
    Free {
        batch_bytes: usize,
    },
    /// Memory is set aside, and must be released if the handler has no item.
    Reserved {
        batch_bytes: usize,
    },
    /// There is room only for an item that the caller awaits, which is unknown.
    AskReader,
}

/// The size of a batch of items in bytes: about ten packets, so that the session is woken only once for many items.
pub(crate) const BATCH_BYTES: usize = 16 * 1024;

/// The smallest change that is reported to a budget, so that not every small message has to access the budget.
pub(crate) const BUDGET_STEP_BYTES: usize = 4 * 1024;
