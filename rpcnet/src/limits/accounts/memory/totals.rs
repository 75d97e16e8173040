//! The kinds of memory, and their sums.

use std::ops::Index;

/// The reason for which memory is held. Waiters are served in this order, so that started work goes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Use {
    /// A response or an item that its caller awaits, until it is acknowledged.
    Response,
    /// An item of a stream of requests that its handler awaits.
    Item,
    /// The request of a call, until its handler has ended.
    Request,
    /// The state of streams and lanes, metadata, and the part of a decoded request that exceeds its message.
    Overhead,
    /// Data that has arrived, and cannot be read yet.
    Unread,
    /// Credit, and stream data that its reader has not asked for yet. No call depends on it.
    Ahead,
}

/// The size class of a message. A message does not wait behind larger ones, even on its own connection, which can carry
/// the calls of many users.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Size {
    Tiny,
    Small,
    Medium,
    Large,
}

impl Size {
    pub(crate) fn of(bytes: usize) -> Self {
        match bytes {
            _ if bytes <= TINY_BYTES_MAX => Self::Tiny,
            _ if bytes <= SMALL_BYTES_MAX => Self::Small,
            _ if bytes <= MEDIUM_BYTES_MAX => Self::Medium,
            _ => Self::Large,
        }
    }
}

/// The other limit that covers held bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cover {
    /// The queue of a handler's client, or the memory of a gateway.
    Queue,
    /// The limit of unread data, which counts the responses of a client when they arrive. Their credit takes from the
    /// budget, but is no excess.
    Unread,
}

/// The bytes that a server, an address or a connection holds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Totals {
    by_use: [[usize; Size::Large as usize + 1]; Use::Ahead as usize + 1],
    held: usize,
    /// The part of `held` that comes from the reserve.
    pub(super) borrowed: usize,
    /// The parts of `held` that each [`Cover`] limits.
    pub(super) covered: [usize; Cover::Unread as usize + 1],
}

impl Totals {
    pub(super) fn add(&mut self, (usage, size): (Use, Size), bytes: usize) {
        self.by_use[usage as usize][size as usize] += bytes;
        self.held += bytes;
    }

    pub(super) fn subtract(&mut self, (usage, size): (Use, Size), bytes: usize) {
        self.by_use[usage as usize][size as usize] -= bytes;
        self.held -= bytes;
    }

    pub(super) fn held(&self) -> usize {
        self.held
    }

    pub(super) fn held_for(&self, usage: Use) -> usize {
        self.by_use[usage as usize].iter().sum()
    }

    /// Returns the bytes that no queue covers.
    pub(super) fn charged(&self) -> usize {
        self.held.saturating_sub(self.covered[Cover::Queue as usize])
    }

    /// Returns the bytes that count towards the budget, and not towards the reserve.
    pub(super) fn in_budget(&self) -> usize {
        self.charged().saturating_sub(self.borrowed)
    }
}

impl Index<(Use, Size)> for Totals {
    type Output = usize;

    fn index(&self, (usage, size): (Use, Size)) -> &usize {
        &self.by_use[usage as usize][size as usize]
    }
}

/// The bytes that the streams of a connection have transferred in some time.
///
/// Counts a connection's traffic as progress for its holdings.
///
/// The calls of a connection share one link, on which each may get very little. Besides, QUIC reports the last 1 MiB of
/// a response only when all of it has arrived. So the bytes of any stream count for all messages that go the same way.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct TransferredBytes {
    pub(crate) received: usize,
    pub(crate) sent: usize,
}

impl TransferredBytes {
    pub(super) fn add(&mut self, more: Self) {
        self.received = self.received.saturating_add(more.received);
        self.sent = self.sent.saturating_add(more.sent);
    }

    /// Returns the bytes that count as progress for memory of this use.
    pub(super) fn progress_of(self, usage: Use) -> usize {
        match usage {
            Use::Request | Use::Item => self.received,
            Use::Response => self.sent,
            // A lane is not read while its responses wait, and a stream may have to send a refusal.
            Use::Overhead => self.received.saturating_add(self.sent),
            Use::Unread | Use::Ahead => 0,
        }
    }
}

const TINY_BYTES_MAX: usize = 16 * 1024;
const SMALL_BYTES_MAX: usize = 8 * TINY_BYTES_MAX;
const MEDIUM_BYTES_MAX: usize = 8 * SMALL_BYTES_MAX;
