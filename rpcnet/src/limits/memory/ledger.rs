//! Records the holders of a server's memory, their stalls, and the waiters. This module does no IO.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, VecDeque},
    mem,
    task::Waker,
};

use slab::Slab;

use super::{
    Traffic,
    rules::{MemoryLimits, Standing, Totals, Use},
};
use crate::{sys::random::RepeatableMap, target::PeerKey};

/// Accounts for all memory of a server. Each connection has a `C`, with which it can be closed.
pub(crate) struct Ledger<C> {
    limits: MemoryLimits,
    stall: StallRule,
    server: Totals,
    /// The part of `server` that addresses hold beyond [`MemoryLimits::floor_of_address`], for each use.
    beyond_floors: Totals,
    addresses: Slab<Address>,
    address_ids: RepeatableMap<PeerKey, usize>,
    connections: Slab<Connection<C>>,
    holdings: Slab<Holding>,
    /// The lines that are not empty.
    lines: BTreeMap<Use, Line>,
    arrivals: u64,
    /// The number of checks for which the last refusal still counts as a shortage.
    refusal_checks: u32,
    /// The number of revoked holdings whose owners have not reacted.
    revoked: usize,
    /// The tasks to wake when the lock is released.
    pub(super) wakers: Vec<Waker>,
}

/// The progress that a client owes while memory is short.
#[derive(Clone, Copy, Debug)]
pub(crate) struct StallRule {
    /// The number of checks in which a call or its connection must transfer `bytes`, or the rest of the call's data.
    pub(crate) checks: u32,
    pub(crate) bytes: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ConnectionId(usize);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct HoldingId(usize);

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

/// The position of a waiter within its connection. The smallest goes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Rank {
    /// A handler that has started.
    Running,
    Priority(Reverse<i8>),
}

impl Rank {
    pub(crate) const NORMAL: Self = Self::Priority(Reverse(0));
}

struct Address {
    key: PeerKey,
    totals: Totals,
    connections: usize,
}

struct Connection<C> {
    owner: Option<C>,
    address: usize,
    totals: Totals,
    /// The waiting holdings, and the bytes that they want.
    waiters: BTreeMap<Place, (HoldingId, usize)>,
    /// The traffic that was recorded since the last check.
    traffic: Traffic,
}

/// A waiter's line, its rank, and the number of its arrival.
type Place = (Use, Rank, u64);

struct Holding {
    connection: usize,
    usage: Use,
    bytes: usize,
    until: Until,
    place: Option<Place>,
    /// Woken when the holding is granted or revoked.
    waker: Option<Waker>,
    /// The bytes that were transferred in the last `checks` checks.
    progress: usize,
    checks: u32,
    is_revoked: bool,
}

/// The connections that wait for memory of one use. They take turns.
#[derive(Default)]
struct Line {
    connections: VecDeque<usize>,
    /// The server's total, and that of the use, when no waiter had room.
    blocked_at: (usize, usize),
}

impl<C: Clone> Ledger<C> {
    pub(crate) fn new(limits: MemoryLimits, stall: StallRule) -> Self {
        let (server, addresses, address_ids, connections, holdings, lines, wakers) = Default::default();
        Self {
            limits,
            stall,
            server,
            beyond_floors: Totals::default(),
            addresses,
            address_ids,
            connections,
            holdings,
            lines,
            arrivals: 0,
            refusal_checks: 0,
            revoked: 0,
            wakers,
        }
    }

    pub(crate) fn open(&mut self, key: PeerKey, owner: C) -> ConnectionId {
        let new_address = || self.addresses.insert(Address { key, totals: Totals::default(), connections: 0 });
        let address = *self.address_ids.entry(key).or_insert_with(new_address);
        self.addresses[address].connections += 1;
        let (totals, waiters, traffic) = Default::default();
        ConnectionId(self.connections.insert(Connection { owner: Some(owner), address, totals, waiters, traffic }))
    }

    /// Removes a connection that has no holdings.
    pub(crate) fn close(&mut self, ConnectionId(id): ConnectionId) {
        let address = self.connections.remove(id).address;
        self.addresses[address].connections -= 1;
        if self.addresses[address].connections == 0 {
            let key = self.addresses.remove(address).key;
            self.address_ids.remove(&key);
        }
    }

    pub(crate) fn standing(&self, ConnectionId(id): ConnectionId) -> Standing<'_> {
        let connection = &self.connections[id];
        let address = &self.addresses[connection.address].totals;
        let Self { limits, server, beyond_floors, .. } = self;
        Standing { limits, server, beyond_floors, address, connection: &connection.totals }
    }

    /// Returns the bytes that all connections hold.
    pub(crate) fn held(&self) -> usize {
        self.server.held()
    }

    /// Returns whether so little is in use that every connection is within its share.
    pub(super) fn is_plentiful(&self) -> bool {
        self.server.held() <= self.limits.plentiful_up_to()
    }

    /// Returns whether [`Ledger::check`] must be called at regular intervals.
    pub(super) fn is_short(&self) -> bool {
        !self.lines.is_empty() || self.refusal_checks > 0 || self.revoked > 0
    }

    /// Adds an empty holding.
    pub(crate) fn add(&mut self, ConnectionId(connection): ConnectionId, until: Until) -> HoldingId {
        HoldingId(self.holdings.insert(Holding {
            connection,
            usage: Use::Ahead,
            bytes: 0,
            until,
            place: None,
            waker: None,
            progress: 0,
            checks: 0,
            is_revoked: false,
        }))
    }

    /// Removes a holding, and passes its memory on.
    pub(crate) fn remove(&mut self, id: HoldingId) {
        self.set(id, self.holdings[id.0].usage, 0);
        self.holdings.remove(id.0);
    }

    /// Changes a holding, whatever the limits. It no longer waits.
    pub(crate) fn set(&mut self, id: HoldingId, usage: Use, bytes: usize) {
        self.leave_line(id);
        let before = &self.holdings[id.0];
        let connection = before.connection;
        let makes_room = bytes < before.bytes || usage != before.usage && before.bytes > 0;
        let is_exemption = matches!(usage, Use::Queued | Use::Forwarded);
        self.count(id, usage, bytes);
        if makes_room || is_exemption {
            self.serve_lines(connection);
        }
    }

    pub(crate) fn set_until(&mut self, id: HoldingId, until: Until) {
        if mem::replace(&mut self.holdings[id.0].until, until) != until {
            self.forgive(id);
        }
    }

    /// Changes a holding as soon as its connection has room. Returns whether this has happened. Otherwise, the holding
    /// keeps its place in the line.
    pub(crate) fn wait(&mut self, id: HoldingId, usage: Use, bytes: usize, rank: Rank) -> bool {
        let holding = &self.holdings[id.0];
        let connection = holding.connection;
        if holding.place.is_some() {
            return false;
        }
        if holding.bytes > 0 {
            return true;
        }
        if self.has_room(id, usage, rank, bytes) {
            self.count(id, usage, bytes);
            return true;
        }
        if self.first_waiter(connection, usage).is_none() {
            self.lines.entry(usage).or_default().connections.push_back(connection);
        }
        self.arrivals += 1;
        let place = (usage, rank, self.arrivals);
        self.connections[connection].waiters.insert(place, (id, bytes));
        self.holdings[id.0].place = Some(place);
        let level = self.level(usage);
        self.lines.entry(usage).or_default().blocked_at = level;
        false
    }

    pub(crate) fn bytes(&self, id: HoldingId) -> usize {
        self.holdings[id.0].bytes
    }

    /// Sets the task to wake when a holding is granted or revoked.
    pub(crate) fn set_waker(&mut self, id: HoldingId, waker: &Waker) {
        self.holdings[id.0].waker = Some(waker.clone());
    }

    /// Returns whether the owner of a holding must give it up.
    pub(crate) fn is_revoked(&self, id: HoldingId) -> bool {
        self.holdings[id.0].is_revoked
    }

    /// Records that the client has sent or acknowledged bytes of a holding.
    pub(crate) fn record_progress(&mut self, id: HoldingId, bytes: usize) {
        let holding = &mut self.holdings[id.0];
        holding.progress = holding.progress.saturating_add(bytes);
    }

    /// Records the traffic of a connection. It counts for its holdings at the next check.
    pub(crate) fn record_traffic(&mut self, ConnectionId(id): ConnectionId, traffic: Traffic) {
        self.connections[id].traffic.add(traffic);
    }

    /// Records that a call was refused instead of waiting.
    pub(crate) fn record_refusal(&mut self) {
        self.refusal_checks = self.stall.checks.div_ceil(REFUSAL_PART);
    }

    /// Revokes wrong guesses, and the largest stalled holdings if they take much. Returns the connections to close,
    /// because their revoked holdings remain.
    pub(super) fn check(&mut self) -> Vec<C> {
        self.refusal_checks = self.refusal_checks.saturating_sub(1);
        for usage in Vec::from_iter(self.lines.keys().copied()) {
            self.serve(usage);
        }
        self.distribute_traffic();
        let is_needed = !self.lines.is_empty() || self.refusal_checks > 0;
        let mut stalled = Vec::new();
        let mut closed = Vec::new();
        for id in Vec::from_iter(self.holdings.iter().map(|(id, _)| HoldingId(id))) {
            match self.holdings[id.0].check(self.stall) {
                _ if !is_needed => self.forgive(id),
                Finding::Fine => {}
                Finding::WrongGuess => self.revoke(id),
                Finding::Stalled => stalled.push(id),
                Finding::Kept => closed.extend(self.connections[self.holdings[id.0].connection].owner.take()),
            }
        }
        self.revoke_largest(stalled);
        closed
    }

    fn distribute_traffic(&mut self) {
        for (_, holding) in self.holdings.iter_mut().filter(|(_, holding)| holding.until == Until::Transferred) {
            let bytes = self.connections[holding.connection].traffic.progress_of(holding.usage);
            holding.progress = holding.progress.saturating_add(bytes);
        }
        for (_, connection) in &mut self.connections {
            connection.traffic = Traffic::default();
        }
    }

    fn revoke_largest(&mut self, mut stalled: Vec<HoldingId>) {
        stalled.sort_by_key(|id| Reverse(self.bytes(*id)));
        let tolerated = self.limits.stalled_max();
        let before: usize = stalled.iter().map(|id| self.bytes(*id)).sum();
        // The next check shows whether this much has ended the shortage.
        let target = tolerated.max(before.saturating_sub(tolerated.max(1)));
        let mut left = before;
        for id in stalled {
            if left <= target {
                break;
            }
            left -= self.bytes(id);
            self.revoke(id);
        }
    }

    fn revoke(&mut self, id: HoldingId) {
        let holding = &mut self.holdings[id.0];
        holding.is_revoked = true;
        holding.checks = 0;
        self.revoked += 1;
        self.wakers.extend(holding.waker.clone());
    }

    fn forgive(&mut self, id: HoldingId) {
        let holding = &mut self.holdings[id.0];
        self.revoked -= usize::from(mem::take(&mut holding.is_revoked));
        holding.checks = 0;
        holding.progress = 0;
    }

    fn count(&mut self, id: HoldingId, usage: Use, bytes: usize) {
        let holding = &mut self.holdings[id.0];
        let connection = &mut self.connections[holding.connection];
        let address = &mut self.addresses[connection.address].totals;
        let beyond_floor = |bytes: usize| bytes.saturating_sub(self.limits.floor_of_address());
        self.beyond_floors.subtract(holding.usage, beyond_floor(address[holding.usage]).min(holding.bytes));
        for totals in [&mut self.server, &mut *address, &mut connection.totals] {
            totals.subtract(holding.usage, holding.bytes);
            totals.add(usage, bytes);
        }
        self.beyond_floors.add(usage, beyond_floor(address[usage]).min(bytes));
        holding.usage = usage;
        holding.bytes = bytes;
        if bytes == 0 {
            self.forgive(id);
        }
    }

    fn has_room(&self, id: HoldingId, usage: Use, rank: Rank, bytes: usize) -> bool {
        let Holding { connection, until, .. } = self.holdings[id.0];
        let standing = self.standing(ConnectionId(connection));
        match (rank, until) {
            (Rank::Running, _) => standing.lets_handler_continue(usage) || standing.allows(usage, bytes),
            (_, Until::Responded) => standing.lets_handler_start(usage, bytes),
            _ => standing.allows(usage, bytes),
        }
    }

    fn first_waiter(&self, connection: usize, usage: Use) -> Option<(Place, HoldingId, usize)> {
        let (place, (id, bytes)) = self.connections[connection].waiters.range((usage, Rank::Running, 0)..).next()?;
        (place.0 == usage).then_some((*place, *id, *bytes))
    }

    fn leave_line(&mut self, id: HoldingId) {
        let holding = &mut self.holdings[id.0];
        let connection = holding.connection;
        let Some(place @ (usage, ..)) = holding.place.take() else { return };
        self.connections[connection].waiters.remove(&place);
        if self.first_waiter(connection, usage).is_none()
            && let Some(line) = self.lines.get_mut(&usage)
        {
            line.connections.retain(|waiting| *waiting != connection);
            if line.connections.is_empty() {
                self.lines.remove(&usage);
            }
        }
    }

    fn level(&self, usage: Use) -> (usize, usize) {
        (self.server.charged(), self.server[usage])
    }

    /// Serves the lines after `connection` has released memory. A line can have thousands of connections, so it is
    /// skipped while the usage is as high as when all of them were blocked.
    fn serve_lines(&mut self, connection: usize) {
        if self.lines.is_empty() {
            return;
        }
        let may_move = |(usage, line): &(&Use, &Line)| {
            let (all, of_use) = self.level(**usage);
            all < line.blocked_at.0 || of_use < line.blocked_at.1 || self.first_waiter(connection, **usage).is_some()
        };
        for usage in Vec::from_iter(self.lines.iter().filter(may_move).map(|(usage, _)| *usage)) {
            self.serve(usage);
        }
    }

    /// Grants memory to the connections of a line in turns. A connection without room stays at its front.
    fn serve(&mut self, usage: Use) {
        let Some(Line { connections: mut turns, .. }) = self.lines.remove(&usage) else { return };
        let mut blocked = VecDeque::new();
        while let Some(connection) = turns.pop_front() {
            let Some((place, id, bytes)) = self.first_waiter(connection, usage) else { continue };
            if !self.has_room(id, usage, place.1, bytes) {
                blocked.push_back(connection);
                continue;
            }
            self.connections[connection].waiters.remove(&place);
            self.holdings[id.0].place = None;
            self.count(id, usage, bytes);
            self.wakers.extend(self.holdings[id.0].waker.clone());
            turns.push_back(connection);
        }
        if !blocked.is_empty() {
            self.lines.insert(usage, Line { connections: blocked, blocked_at: self.level(usage) });
        }
    }
}

/// The result of checking a holding during a shortage.
enum Finding {
    Fine,
    /// The handler has not responded soon.
    WrongGuess,
    /// The client has made too little progress for the stall timeout.
    Stalled,
    /// The holding has stalled and was revoked, but still exists.
    Kept,
}

impl Holding {
    fn check(&mut self, stall: StallRule) -> Finding {
        // Data ahead of its reader has a limit of its own, so no call waits for it.
        if self.bytes == 0 || self.until == Until::Processed || self.usage == Use::Ahead {
            return Finding::Fine;
        }
        if !self.is_revoked && self.progress >= stall.bytes.min(self.bytes) {
            self.progress = 0;
            self.checks = 0;
        }
        self.checks = self.checks.saturating_add(1);
        match (self.until, self.is_revoked) {
            (Until::Responded, false) if self.checks > GUESS_CHECKS => Finding::WrongGuess,
            (Until::Transferred, false) if self.checks > stall.checks => Finding::Stalled,
            (Until::Transferred, true) if self.checks > RELEASE_CHECKS => Finding::Kept,
            _ => Finding::Fine,
        }
    }
}

/// The number of intervals between checks for which memory is set aside for a response that has not appeared.
const GUESS_CHECKS: u32 = 1;

/// The number of checks in which the owner of a revoked holding must release it.
const RELEASE_CHECKS: u32 = 3;

/// A refusal counts as a shortage for the stall timeout divided by this number.
const REFUSAL_PART: u32 = 4;

#[cfg(test)]
mod tests;
