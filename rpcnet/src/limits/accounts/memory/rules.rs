//! Decides whether a connection may use more memory, given the totals of the server, its address and itself.
//!
//! A [`MemoryClaim`] has three sources, which the ledger tries in this order:
//!
//! 1. The connection's [fair share](crate::limits::accounts::fair_share) of the budget. Heavy clients take turns in it.
//!    The size of a response is only a guess, so the first one of a connection may exceed the budget by a quarter.
//! 2. The *reserve*, which the shares leave free, if the connection holds little of this kind. A message takes at most
//!    half of the free reserve, so a smaller one still fits. Light clients therefore do not wait for heavy ones.
//! 3. The *turn* of its [`MemoryLine`]. One line may depend on another: a handler with a large request may wait for an upload,
//!    for a call to another server that calls back, and for its response. So each line can always move by one message.

use std::cmp::Reverse;

use super::totals::{Cover, Size, Totals, Use};
use crate::{
    limits::accounts::fair_share::{LimitUsage, Purpose},
    wire::{Fields, Pacing},
};

/// The holdings that wait behind each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct MemoryLine {
    pub(super) usage: Use,
    pub(super) size: Size,
    /// The number of handlers that wait for the call. The deepest calls go first.
    pub(super) depth: Reverse<u8>,
}

impl MemoryLine {
    pub(crate) fn new(usage: Use, size: Size, depth: u8) -> Self {
        Self { usage, size, depth: Reverse(depth.min(DEPTH_MAX)) }
    }

    pub(crate) fn usage(self) -> Use {
        self.usage
    }

    pub(super) fn kind(self) -> (Use, Size) {
        (self.usage, self.size)
    }
}

/// The properties of a call that apply to all its claims.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Claimant {
    /// The number of handlers that wait for the call.
    pub(crate) depth: u8,
    /// Whether a director has forwarded the only call of its own caller. It counts like a connection that holds nothing.
    pub(crate) is_alone: bool,
}

impl Claimant {
    pub(crate) fn new(depth: u8, pacing: Option<Pacing>) -> Self {
        Self { depth, is_alone: pacing.is_some_and(|pacing| pacing.is_alone) }
    }

    pub(crate) fn of(fields: &Fields) -> Self {
        Self::new(fields.depth, fields.pacing)
    }
}

/// A request for memory.
#[derive(Clone, Copy, Debug)]
pub(crate) struct MemoryClaim {
    pub(crate) line: MemoryLine,
    /// The size that the holding will have.
    pub(crate) bytes: usize,
    /// Less than `bytes` if that is a guess from the calls of other clients, and this one usually needs less.
    pub(crate) likely_bytes: usize,
    pub(crate) rank: Precedence,
    /// See [`Claimant::is_alone`].
    pub(crate) is_alone: bool,
}

impl MemoryClaim {
    pub(crate) fn new(line: MemoryLine, bytes: usize) -> Self {
        Self { line, bytes, likely_bytes: bytes, rank: Precedence::NORMAL, is_alone: false }
    }
}

/// The position of a waiter within its connection. The smallest goes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Precedence {
    /// A handler that has started.
    Running,
    /// The response of a director's worker.
    Finished,
    Priority(Reverse<i8>),
}

impl Precedence {
    pub(crate) const NORMAL: Self = Self::Priority(Reverse(0));
}

/// The event that ends a holding.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Until {
    /// The server processes the bytes. This is never the client's fault.
    Processed,
    /// The client sends or acknowledges the bytes.
    Transferred,
    /// A handler responds, or the guess that it will do so soon turns out wrong.
    Responded,
}

/// The settings of a server's memory, in bytes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct MemoryLimits {
    pub(crate) budget: usize,
    pub(crate) message_max: usize,
}

/// The position of one connection.
#[derive(Clone, Copy)]
pub(crate) struct Standing<'a> {
    pub(super) limits: &'a MemoryLimits,
    pub(super) server: &'a Totals,
    pub(super) address: &'a Totals,
    pub(super) connection: &'a Totals,
}

impl Standing<'_> {
    /// Returns whether the connection's share of the budget has `more` bytes for a claim.
    ///
    /// The size does not matter, so that small messages cannot starve large ones. The budget is therefore
    /// exceeded by up to one message.
    pub(super) fn share_has(&self, claim: &MemoryClaim, more: usize) -> bool {
        let usage = claim.line.usage;
        match usage {
            Use::Ahead => self.room_ahead(0) > 0,
            // The handler may hold a lock that other clients wait for.
            _ if claim.rank == Precedence::Running && self.server.in_budget() < self.limits.budget => true,
            Use::Response if self.admits_first_response(claim, more) => true,
            _ => self.has_room(usage) && self.server.in_budget() < self.limits.of_shares(),
        }
    }

    /// Returns whether the shares of all connections have room left, but less than `more` bytes.
    pub(super) fn overfills_shares(&self, more: usize) -> bool {
        let free = self.limits.of_shares().saturating_sub(self.server.in_budget());
        (1..more).contains(&free)
    }

    /// Returns whether a claim is for the only response of its caller, and stays below the ceiling for these.
    fn admits_first_response(&self, claim: &MemoryClaim, more: usize) -> bool {
        let ceiling = self.limits.budget.saturating_add(self.limits.budget / FIRST_RESPONSES_PART);
        (claim.is_alone || self.connection.held_for(Use::Response) == 0) && self.server.charged() + more <= ceiling
    }

    /// Returns whether the reserve has `more` bytes for a claim.
    pub(crate) fn reserve_has(&self, claim: &MemoryClaim, more: usize) -> bool {
        let free = self.free_reserve();
        let held = if claim.is_alone { 0 } else { self.connection[claim.line.kind()] };
        claim.line.usage != Use::Ahead && more <= free / MESSAGE_PART && held <= free / HOLDER_PART
    }

    /// Returns the window that the reserve has for a stream whose reader keeps up, and which holds `own` bytes ahead of
    /// that reader. Credit leaves half of the reserve to messages.
    pub(crate) fn reserve_for_window(&self, own: usize, claimant: Claimant) -> usize {
        let free = self.free_reserve();
        let others = if claimant.is_alone { 0 } else { self.connection.held_for(Use::Ahead).saturating_sub(own) };
        let may_borrow = others <= free / HOLDER_PART;
        if may_borrow { free.saturating_sub(self.limits.reserve() / 2) / WINDOW_PART } else { 0 }
    }

    fn free_reserve(&self) -> usize {
        let reserve = self.limits.reserve();
        let of_address = (reserve - reserve / OTHER_ADDRESSES_PART).saturating_sub(self.address.borrowed);
        reserve.saturating_sub(self.server.borrowed).min(of_address)
    }

    /// Returns whether a unary response that needs `more` bytes is delivered.
    pub(crate) fn keeps_result(&self, more: usize) -> bool {
        !self.limits.is_excessive(self.towards_excess().with(more))
    }

    /// Returns whether the response of a client that serves may take `more` bytes. The server has asked for it, so a
    /// connection always has room for one.
    pub(crate) fn keeps_response_of_client(&self, more: usize) -> bool {
        let is_first = self.connection.held_for(Use::Item) + more <= self.limits.message_max;
        self.keeps_result(more) || is_first
    }

    /// Returns how many bytes one stream may buffer ahead of its reader, if it already holds `own` such bytes.
    pub(crate) fn room_ahead(&self, own: usize) -> usize {
        let limit = self.limits.budget - self.limits.budget / NEEDED_PART;
        let free = limit.saturating_sub(self.server.charged().saturating_sub(own));
        let others_of = |totals: &Totals| totals.held_for(Use::Ahead).saturating_sub(own);
        let has_room = others_of(self.connection) < self.limits.budget / CONNECTION_AHEAD_PART
            && LimitUsage::address_may_grow(others_of(self.address), free);
        if has_room { free / STREAM_AHEAD_PART } else { 0 }
    }

    /// Returns whether a stream that holds `own` bytes ahead of its reader may add to them.
    pub(crate) fn allows_more_ahead(&self, own: usize) -> bool {
        own < self.room_ahead(own) && self.connection.held_for(Use::Ahead) <= self.limits.budget / CONNECTION_AHEAD_PART
    }

    /// Returns whether `bytes` that were granted to a reader may count as data ahead, because it has not taken them.
    pub(crate) fn tolerates_ahead(&self, bytes: usize) -> bool {
        self.server.held_for(Use::Ahead) + bytes <= self.limits.budget
    }

    /// Returns whether the server uses more than twice its budget, and this address too much of it.
    pub(crate) fn is_excessive(&self) -> bool {
        self.limits.is_excessive(self.towards_excess())
    }

    /// Leaves out the connection's unread data. A burst fills its window before any of it can be read or refused, and
    /// that window can exceed a small budget.
    ///
    /// The responses of clients count when they have arrived, and their unused credit does not.
    fn towards_excess(&self) -> LimitUsage {
        let credit = self.response_credit();
        let without_credit = self.connection.held_for(Use::Unread).saturating_sub(credit.connection);
        self.charged().without(credit).without(LimitUsage::default().with(without_credit))
    }

    /// Returns the credit that clients that serve have for their streams of responses.
    pub(crate) fn response_credit(&self) -> LimitUsage {
        self.usage(|totals| totals.covered[Cover::Unread as usize])
    }

    /// Returns the bytes that no queue covers.
    pub(crate) fn charged(&self) -> LimitUsage {
        self.usage(Totals::charged)
    }

    /// Returns all bytes, even if another limit covers them.
    pub(crate) fn held(&self) -> LimitUsage {
        self.usage(Totals::held)
    }

    /// Returns the bytes of one use.
    pub(crate) fn held_for(&self, usage: Use) -> LimitUsage {
        self.usage(|totals| totals.held_for(usage))
    }

    pub(crate) fn is_within_share(&self, usage: LimitUsage, purpose: Purpose) -> bool {
        usage.connection <= self.limits.budget && usage.is_fair(self.limits.budget, self.limits.message_max, purpose)
    }

    fn has_room(&self, usage: Use) -> bool {
        // Data ahead of a paused reader stays for any time, so it must not use up the share of its connection.
        let needed = self.charged().without(self.held_for(Use::Ahead));
        self.is_within_share(LimitUsage { server: self.server.in_budget(), ..needed }.with(1), purpose_of(usage))
    }

    /// Returns whether a request that is being decoded may take `more` bytes. It cannot wait, so it may exceed the
    /// budget, which then holds back the next requests.
    pub(crate) fn allows_decoded(&self, more: usize) -> bool {
        let alone = LimitUsage::default().with(self.connection.held_for(Use::Overhead) + more);
        let ceiling = self.limits.budget.saturating_add(self.limits.budget / 2);
        self.is_within_share(alone, Purpose::Existing) && self.server.in_budget() + more <= ceiling
    }

    /// Returns whether `more` bytes of a message may wait to be decoded. Such messages must leave room for the values that
    /// they wait for, and must not reach the [limit](Self::allows_decoded) of those.
    pub(crate) fn allows_undecoded(&self, more: usize) -> bool {
        let messages = self.server.in_budget().saturating_sub(self.server.held_for(Use::Overhead));
        messages + more <= self.limits.budget / 2
    }

    fn usage(&self, of: impl Fn(&Totals) -> usize) -> LimitUsage {
        LimitUsage { server: of(self.server), connection: of(self.connection), peer: of(self.address) }
    }
}

impl MemoryLimits {
    /// Returns the usage up to which every connection is within its share.
    pub(super) fn plentiful_up_to(&self) -> usize {
        self.budget / CONNECTION_AHEAD_PART
    }

    pub(super) fn reserve(&self) -> usize {
        self.budget / RESERVE_PART
    }

    /// Returns the part of the budget that the shares of all connections may take together.
    fn of_shares(&self) -> usize {
        self.budget - self.reserve()
    }

    /// Returns the memory that stalled calls may keep while others wait.
    pub(super) fn stalled_max(&self) -> usize {
        self.budget / STALLED_PART
    }

    /// When the server's usage reaches twice the budget, an address may use a quarter of the budget. This share shrinks
    /// as the usage grows, but never below one message. Without it, an attacker who keeps the server above twice the
    /// budget could cause the disconnection of all busy clients.
    fn is_excessive(&self, usage: LimitUsage) -> bool {
        let free = self.budget.saturating_mul(4).saturating_sub(usage.server);
        usage.server > self.budget.saturating_mul(2) && usage.peer > self.message_max.max(free / 8)
    }
}

/// Returns whether a use belongs to new work, or to work in progress.
fn purpose_of(usage: Use) -> Purpose {
    if matches!(usage, Use::Item | Use::Unread) { Purpose::Existing } else { Purpose::New }
}

/// The greatest depth with a line of its own.
pub(super) const DEPTH_MAX: u8 = 15;

// Each `_PART` divides an amount of memory.

/// The reserve's part of the budget. The share of one address leaves about as much free anyway.
const RESERVE_PART: usize = 16;

/// The part of the budget that stalled calls may keep. The reserve makes up for that much, so light clients lose nothing.
const STALLED_PART: usize = RESERVE_PART;

/// The part of the budget by which the first responses of connections may exceed it. This is half of the permitted excess:
/// the turns and the data that cannot wait take the rest, up to 1.5 budgets.
const FIRST_RESPONSES_PART: usize = 4;

/// The part of the free reserve that one message may take. A message of half its size then still fits.
const MESSAGE_PART: usize = 2;

/// The part of the reserve that one address leaves to the others. It is the rest after two of the largest messages.
const OTHER_ADDRESSES_PART: usize = MESSAGE_PART * MESSAGE_PART;

/// The part of the reserve's free credit that one window may take. No call depends on credit, so a window gets half of
/// a message's part.
const WINDOW_PART: usize = 2 * MESSAGE_PART;

/// A connection is light, and may borrow, while it holds at most this part of the free reserve in messages of one kind.
/// So one message of the largest permitted size, or a quarter of it, ends its borrowing.
const HOLDER_PART: usize = 4 * MESSAGE_PART;

/// The part of the budget that data ahead of its reader leaves free. Such data can stay for any time, so the first
/// responses need the same room within the budget that they may take beyond it.
const NEEDED_PART: usize = FIRST_RESPONSES_PART;

/// The part of the budget that a connection's data ahead of readers may take. Up to there, memory counts as plentiful,
/// because every connection is still far within its share.
const CONNECTION_AHEAD_PART: usize = 4;

/// The part of the free room for such data that one stream may take. A connection thus has
/// room for two streams with the largest window.
const STREAM_AHEAD_PART: usize = 2 * CONNECTION_AHEAD_PART;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn excess_of_others_does_not_disconnect_a_client_with_little_memory() {
        let limits = MemoryLimits { budget: 1000, message_max: 10 };
        let is_excessive = |server, peer| limits.is_excessive(LimitUsage { server, connection: 0, peer });
        assert!(!is_excessive(2000, 2000));
        assert!(!is_excessive(2001, 200) && is_excessive(2001, 300));
        assert!(!is_excessive(3200, 90) && is_excessive(3200, 110));
        assert!(!is_excessive(5000, 10) && is_excessive(5000, 11));
    }
}
