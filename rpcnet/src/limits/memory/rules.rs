//! Decides whether a connection may use more memory, given the totals of the server, its address and itself.
//!
//! A connection may use its [fair share](crate::limits::fair_share) of the budget. One use of memory may depend on
//! another: a handler with a large request may wait for an upload, and the upload for its response. So each use also has
//! a *floor*, which is available whatever the other uses take.

use std::ops::Index;

use crate::limits::fair_share::{LimitUsage, Purpose};

/// The reason for which memory is held.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Use {
    /// The request of a call, until its handler has ended.
    Request,
    /// Like `Request`, up to [`SMALL_CALL_BYTES`].
    SmallRequest,
    /// An item of a stream of requests that its handler awaits.
    Item,
    /// A response or an item that its caller awaits, until it is acknowledged.
    Response,
    /// Like `Response`, up to [`SMALL_CALL_BYTES`] or on a lane.
    SmallResponse,
    /// Stream data in either direction that its reader has not asked for yet. No call depends on it.
    Ahead,
    /// The part of a decoded request that exceeds its message.
    Decoded,
    /// The state of a stream, and the metadata of its call.
    Stream,
    /// Data that has arrived, and cannot be read yet.
    Unread,
    /// The state of a lane, and its incomplete request.
    Lane,
    /// No memory, but a part of the requests that the queue of a handler's client limits instead.
    Queued,
    /// Like `Queued`, for large requests that a director receives from clients that cannot wait.
    Forwarded,
}

impl Use {
    pub(crate) fn of_request(bytes: usize) -> Self {
        if bytes <= SMALL_CALL_BYTES { Self::SmallRequest } else { Self::Request }
    }

    pub(crate) fn of_response(bytes: usize) -> Self {
        if bytes <= SMALL_CALL_BYTES { Self::SmallResponse } else { Self::Response }
    }

    fn is_exemption(self) -> bool {
        matches!(self, Self::Queued | Self::Forwarded)
    }
}

/// The treatment of work for which there is no memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WhenFull {
    /// Senders wait, and results that exist are delivered.
    Wait,
    /// Requests are refused, and unary responses are discarded. The user has chosen this by setting a maximum.
    Refuse,
}

/// The bytes that a server, an address or a connection holds for each [`Use`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Totals {
    by_use: [usize; Use::Forwarded as usize + 1],
    /// The sum without the exemptions.
    held: usize,
}

impl Totals {
    pub(super) fn add(&mut self, usage: Use, bytes: usize) {
        self.by_use[usage as usize] += bytes;
        self.held += if usage.is_exemption() { 0 } else { bytes };
    }

    pub(super) fn subtract(&mut self, usage: Use, bytes: usize) {
        self.by_use[usage as usize] -= bytes;
        self.held -= if usage.is_exemption() { 0 } else { bytes };
    }

    pub(super) fn held(&self) -> usize {
        self.held
    }

    /// Returns the bytes that count towards the budget. A request can have both exemptions.
    pub(super) fn charged(&self) -> usize {
        self.held.saturating_sub(self[Use::Queued].max(self[Use::Forwarded]))
    }
}

impl Index<Use> for Totals {
    type Output = usize;

    fn index(&self, usage: Use) -> &usize {
        &self.by_use[usage as usize]
    }
}

/// The settings of a server's memory, in bytes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct MemoryLimits {
    pub(crate) budget: usize,
    pub(crate) connection_max: usize,
    pub(crate) message_max: usize,
    pub(crate) when_full: WhenFull,
}

/// The position of one connection.
#[derive(Clone, Copy)]
pub(crate) struct Standing<'a> {
    pub(super) limits: &'a MemoryLimits,
    pub(super) server: &'a Totals,
    pub(super) beyond_floors: &'a Totals,
    pub(super) address: &'a Totals,
    pub(super) connection: &'a Totals,
}

impl Standing<'_> {
    /// Returns whether the connection may take `more` bytes.
    ///
    /// For work that can wait, the size does not matter, so that small messages cannot starve large ones. The limits
    /// are therefore exceeded by up to one message.
    pub(crate) fn allows(&self, usage: Use, more: usize) -> bool {
        match (usage, self.limits.when_full) {
            (Use::Queued | Use::Lane, _) => true,
            (Use::Forwarded, _) => self.allows_forwarded(more),
            (Use::Ahead, _) => self.room_ahead(0) > 0,
            (Use::Response | Use::SmallResponse, _) => self.has_room(usage),
            (Use::Decoded, WhenFull::Wait) => self.allows_decoded(more),
            (_, WhenFull::Wait) => self.has_room(usage),
            (_, WhenFull::Refuse) => self.is_within_share(self.charged().with(more), purpose_of(usage)),
        }
    }

    /// Returns whether a unary handler may start, whose response will probably have `bytes`.
    ///
    /// The floor also applies under a maximum, which the requests of the waiting handlers can fill.
    pub(super) fn lets_handler_start(&self, usage: Use, bytes: usize) -> bool {
        match self.limits.when_full {
            WhenFull::Wait => self.has_room(usage),
            WhenFull::Refuse => {
                self.is_within_share(self.charged().with(bytes), Purpose::New) || self.is_within_floor(usage)
            }
        }
    }

    /// Returns whether a handler that has started may continue, and so produce its response. Its client's share does
    /// not matter, because the handler may hold a lock that other clients wait for.
    pub(super) fn lets_handler_continue(&self, usage: Use) -> bool {
        self.server.charged() < self.limits.budget || self.server[usage] < self.floor()
    }

    /// Returns whether a unary response that needs `more` bytes is delivered.
    pub(crate) fn keeps_result(&self, more: usize) -> bool {
        match self.limits.when_full {
            WhenFull::Wait => !self.limits.is_excessive(self.towards_excess().with(more)),
            WhenFull::Refuse => self.is_within_share(self.charged().with(more), Purpose::Existing),
        }
    }

    /// Returns whether the response of a client that serves may take `more` bytes. The server has asked for it, so a
    /// connection always has room for one.
    pub(crate) fn keeps_response_of_client(&self, more: usize) -> bool {
        let is_first = self.connection[Use::Item] + more <= self.limits.message_max;
        self.keeps_result(more) || is_first && self.limits.when_full == WhenFull::Wait
    }

    /// Returns how many bytes one stream may buffer ahead of its reader, if it already holds `own` such bytes.
    pub(crate) fn room_ahead(&self, own: usize) -> usize {
        let limit = self.limits.budget - self.limits.budget / NEEDED_PART;
        let free = limit.saturating_sub(self.server.charged().saturating_sub(own));
        let others_of = |totals: &Totals| totals[Use::Ahead].saturating_sub(own);
        let has_room = others_of(self.connection) < self.limits.connection_max / CONNECTION_AHEAD_PART
            && LimitUsage::address_may_grow(others_of(self.address), free);
        if has_room { free / STREAM_AHEAD_PART } else { 0 }
    }

    /// Returns whether a stream that holds `own` bytes ahead of its reader may add to them.
    pub(crate) fn allows_more_ahead(&self, own: usize) -> bool {
        own < self.room_ahead(own) && self.connection[Use::Ahead] <= self.limits.connection_max / CONNECTION_AHEAD_PART
    }

    /// Returns whether `bytes` that were granted to a reader may count as data ahead, because it has not taken them.
    pub(crate) fn tolerates_ahead(&self, bytes: usize) -> bool {
        let ahead = self.held_for(Use::Ahead).with(bytes);
        ahead.server <= self.limits.budget && ahead.connection <= self.limits.connection_max
    }

    /// Returns whether the server uses more than twice its budget, and this address too much of it.
    pub(crate) fn is_excessive(&self) -> bool {
        self.limits.is_excessive(self.towards_excess())
    }

    /// Leaves out the connection's unread data. A burst fills its window before any of it can be read or refused, and
    /// that window can exceed a small budget.
    fn towards_excess(&self) -> LimitUsage {
        let unread = if self.limits.when_full == WhenFull::Wait { self.connection[Use::Unread] } else { 0 };
        self.charged().without(LimitUsage::default().with(unread))
    }

    /// Returns the bytes that count towards the budget.
    pub(crate) fn charged(&self) -> LimitUsage {
        self.usage(Totals::charged)
    }

    /// Returns all bytes, even if another limit covers them.
    pub(crate) fn held(&self) -> LimitUsage {
        self.usage(Totals::held)
    }

    /// Returns the bytes of one use.
    pub(crate) fn held_for(&self, usage: Use) -> LimitUsage {
        self.usage(|totals| totals[usage])
    }

    pub(crate) fn is_within_share(&self, usage: LimitUsage, purpose: Purpose) -> bool {
        usage.connection <= self.limits.connection_max
            && usage.is_fair(self.limits.budget, self.limits.message_max, purpose)
    }

    fn has_room(&self, usage: Use) -> bool {
        // Data ahead of a paused reader stays for any time, so it must not use up the share of its connection.
        let needed = self.charged().without(LimitUsage { server: 0, ..self.held_for(Use::Ahead) });
        self.is_within_share(needed.with(1), purpose_of(usage)) || self.is_within_floor(usage)
    }

    pub(crate) fn is_within_floor(&self, usage: Use) -> bool {
        let own_excess = self.address[usage].saturating_sub(self.limits.floor_of_address());
        let excess_of_others = LimitUsage { server: self.beyond_floors[usage] - own_excess, ..LimitUsage::default() };
        let held = self.held_for(usage).without(excess_of_others).with(1);
        held.connection <= self.limits.connection_max.div_ceil(FLOOR_PART)
            && held.is_fair(self.floor(), 1, Purpose::New)
    }

    fn floor(&self) -> usize {
        self.limits.budget.div_ceil(FLOOR_PART)
    }

    /// A request that has arrived cannot wait while it is decoded. So it may exceed the budget, which then holds back
    /// the next requests.
    fn allows_decoded(&self, more: usize) -> bool {
        let alone = LimitUsage::default().with(self.connection[Use::Decoded] + more);
        let ceiling = self.limits.budget.saturating_add(self.limits.budget / 2);
        self.is_within_share(alone, Purpose::Existing) && self.server.charged() + more <= ceiling
    }

    fn allows_forwarded(&self, more: usize) -> bool {
        let forwarded = self.held_for(Use::Forwarded).with(more);
        forwarded.server / FORWARDED_BUDGETS <= self.limits.budget
            && forwarded.connection / FORWARDED_BUDGETS <= self.limits.connection_max
    }

    fn usage(&self, of: impl Fn(&Totals) -> usize) -> LimitUsage {
        LimitUsage { server: of(self.server), connection: of(self.connection), peer: of(self.address) }
    }
}

impl MemoryLimits {
    /// Returns the usage up to which every connection is within its share.
    pub(super) fn plentiful_up_to(&self) -> usize {
        self.connection_max / 4
    }

    /// Returns the most that one address takes from the floor of the others, however much it holds.
    pub(super) fn floor_of_address(&self) -> usize {
        self.budget / FLOOR_PART / 4 * 3
    }

    /// Returns the memory that stalled calls may keep while others wait. It is half a floor.
    pub(super) fn stalled_max(&self) -> usize {
        self.budget / FLOOR_PART / 2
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
pub(crate) fn purpose_of(usage: Use) -> Purpose {
    if matches!(usage, Use::Item | Use::Unread | Use::Decoded) { Purpose::Existing } else { Purpose::New }
}

/// The size up to which a message has a floor and a line of its own, so that it does not wait behind large ones.
const SMALL_CALL_BYTES: usize = 128 * 1024;

/// Each floor is the budget divided by this number.
const FLOOR_PART: usize = 8;

/// Data ahead of its reader leaves the budget divided by this number free.
const NEEDED_PART: usize = 4;

/// A connection's data ahead of its readers may take its limit divided by this number.
const CONNECTION_AHEAD_PART: usize = 4;

/// One stream may take the free room for data ahead divided by this number.
const STREAM_AHEAD_PART: usize = 8;

/// The exemption of forwarded requests, as a multiple of the budget. By default, a client's queue fits into it.
const FORWARDED_BUDGETS: usize = 2;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn excess_of_others_does_not_disconnect_a_client_with_little_memory() {
        let limits = MemoryLimits { budget: 1000, connection_max: 1000, message_max: 10, when_full: WhenFull::Wait };
        let is_excessive = |server, peer| limits.is_excessive(LimitUsage { server, connection: 0, peer });
        assert!(!is_excessive(2000, 2000));
        assert!(!is_excessive(2001, 200) && is_excessive(2001, 300));
        assert!(!is_excessive(3200, 90) && is_excessive(3200, 110));
        assert!(!is_excessive(5000, 10) && is_excessive(5000, 11));
    }
}
