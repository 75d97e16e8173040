//! Records the holders of a server's memory, their [`stalls`], and the [`lines`] of waiters. This module does no IO.

mod lines;
mod stalls;

use std::{collections::BTreeMap, mem, task::Waker};

use slab::Slab;

pub(crate) use lines::Answer;

use super::{
    TransferredBytes,
    rules::{MemoryClaim, MemoryLimits, MemoryLine, Precedence, Standing, Until},
    totals::{Cover, Size, Totals, Use},
};
use crate::{
    call::PeerKey,
    limits::accounts::progress::{Stall, StallRule},
    sys::RepeatableMap,
};
use lines::{LineWaiters, Turn};

/// Accounts for all memory of a server. Each connection has a `C`, with which it can be closed.
pub(crate) struct MemoryLedger<C> {
    limits: MemoryLimits,
    stall: StallRule,
    server: Totals,
    addresses: Slab<Address>,
    address_ids: RepeatableMap<PeerKey, usize>,
    connections: Slab<ConnectionEntry<C>>,
    holdings: Slab<Holding>,
    /// The lines that are not empty.
    lines: BTreeMap<MemoryLine, LineWaiters>,
    /// The turns that are taken.
    turns: BTreeMap<MemoryLine, Turn>,
    /// The kinds of requests of which some were refused for a stall in the current shortage.
    stalled: Vec<(Use, Size)>,
    arrivals: u64,
    /// The number of checks for which the last refusal still counts as a shortage.
    refusal_checks: u32,
    /// The number of revoked holdings whose owners have not reacted.
    revoked: usize,
    /// The tasks to wake when the lock is released.
    pub(super) wakers: Vec<Waker>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ConnectionId(usize);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct HoldingId(usize);

struct Address {
    key: PeerKey,
    totals: Totals,
    connections: usize,
}

struct ConnectionEntry<C> {
    owner: Option<C>,
    address: usize,
    totals: Totals,
    /// The waiting holdings, and their claims.
    waiters: BTreeMap<PlaceInLine, (HoldingId, MemoryClaim)>,
    /// The traffic that was recorded since the last check.
    traffic: TransferredBytes,
}

/// A waiter's line, its rank, and the number of its arrival.
type PlaceInLine = (MemoryLine, Precedence, u64);

struct Holding {
    connection: usize,
    line: MemoryLine,
    bytes: usize,
    /// The part of `bytes` that comes from the reserve.
    borrowed: usize,
    until: Until,
    place: Option<PlaceInLine>,
    /// Woken when the holding is granted, refused or revoked.
    waker: Option<Waker>,
    stall: Stall,
    is_revoked: bool,
    /// Whether its wait has ended without memory.
    is_refused: bool,
}

impl<C: Clone> MemoryLedger<C> {
    pub(crate) fn new(limits: MemoryLimits, stall: StallRule) -> Self {
        let (server, addresses, address_ids, connections, holdings, lines, turns, wakers) = Default::default();
        Self {
            limits,
            stall,
            server,
            addresses,
            address_ids,
            connections,
            holdings,
            lines,
            turns,
            stalled: Vec::new(),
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
        ConnectionId(self.connections.insert(ConnectionEntry { owner: Some(owner), address, totals, waiters, traffic }))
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
        Standing { limits: &self.limits, server: &self.server, address, connection: &connection.totals }
    }

    /// Returns the bytes that all connections hold.
    pub(crate) fn held(&self) -> usize {
        self.server.held()
    }

    /// Returns whether so little is in use that every connection is within its share.
    pub(super) fn is_plentiful(&self) -> bool {
        self.server.held() <= self.limits.plentiful_up_to()
    }

    /// Returns whether [`MemoryLedger::check`] must be called at regular intervals.
    pub(super) fn is_short(&self) -> bool {
        !self.lines.is_empty() || self.refusal_checks > 0 || self.revoked > 0
    }

    /// Adds an empty holding.
    pub(crate) fn add(&mut self, ConnectionId(connection): ConnectionId, until: Until) -> HoldingId {
        HoldingId(self.holdings.insert(Holding {
            connection,
            line: MemoryLine::new(Use::Ahead, Size::Small, 0),
            bytes: 0,
            borrowed: 0,
            until,
            place: None,
            waker: None,
            stall: Stall::default(),
            is_revoked: false,
            is_refused: false,
        }))
    }

    /// Removes a holding, and passes its memory on.
    pub(crate) fn remove(&mut self, id: HoldingId) {
        self.set(id, self.holdings[id.0].line, 0);
        self.holdings.remove(id.0);
    }

    /// Changes a holding, whatever the limits. It no longer waits.
    pub(crate) fn set(&mut self, id: HoldingId, line: MemoryLine, bytes: usize) {
        self.leave_line(id);
        if self.count(id, line, bytes) {
            self.serve_lines(self.holdings[id.0].connection);
        }
    }

    /// Adds a holding of the same connection to `id`, with its part of the reserve and its turn, and removes it.
    pub(crate) fn merge(&mut self, id: HoldingId, line: MemoryLine, other: HoldingId) {
        let Holding { bytes, borrowed, .. } = self.holdings[other.0];
        self.count(id, line, self.holdings[id.0].bytes + bytes);
        self.borrow(id, borrowed);
        self.turns.values_mut().filter(|turn| turn.holder == other).for_each(|turn| *turn = Turn { holder: id, bytes });
        self.remove(other);
    }

    /// Lets up to `bytes` more of a holding count towards the reserve.
    pub(crate) fn borrow(&mut self, id: HoldingId, bytes: usize) {
        let holding = &mut self.holdings[id.0];
        let more = bytes.min(holding.bytes - holding.borrowed);
        holding.borrowed += more;
        let connection = holding.connection;
        self.totals(connection).into_iter().for_each(|totals| totals.borrowed += more);
    }

    /// Changes the bytes of a connection that another limit covers, from `before` to `after`.
    pub(crate) fn cover(&mut self, ConnectionId(id): ConnectionId, cover: Cover, before: usize, after: usize) {
        for totals in self.totals(id) {
            let covered = &mut totals.covered[cover as usize];
            *covered = *covered - before + after;
        }
        if after > before {
            self.serve_lines(id);
        }
    }

    pub(crate) fn set_until(&mut self, id: HoldingId, until: Until) {
        if mem::replace(&mut self.holdings[id.0].until, until) != until {
            self.forgive(id);
        }
    }

    pub(crate) fn bytes(&self, id: HoldingId) -> usize {
        self.holdings[id.0].bytes
    }

    /// Sets the task to wake when a holding is granted or revoked.
    pub(crate) fn set_waker(&mut self, id: HoldingId, waker: &Waker) {
        self.holdings[id.0].waker = Some(waker.clone());
    }

    /// Moves a holding to a line and a size. Returns whether that may make room for others.
    fn count(&mut self, id: HoldingId, line: MemoryLine, bytes: usize) -> bool {
        let holding = &mut self.holdings[id.0];
        let (line_before, before) = (mem::replace(&mut holding.line, line), mem::replace(&mut holding.bytes, bytes));
        // A message that no reader takes could keep the reserve for any time.
        let is_set_aside = line.usage == Use::Ahead && line_before.usage != Use::Ahead;
        let returned = if is_set_aside { holding.borrowed } else { holding.borrowed.saturating_sub(bytes) };
        holding.borrowed -= returned;
        let connection = holding.connection;
        for totals in self.totals(connection) {
            totals.subtract(line_before.kind(), before);
            totals.add(line.kind(), bytes);
            totals.borrowed -= returned;
        }
        if bytes == 0 {
            self.forgive(id);
        }
        if bytes == 0 || line.usage != line_before.usage {
            self.turns.retain(|_, turn| turn.holder != id);
        }
        bytes < before || line.kind() != line_before.kind() && before > 0
    }

    /// Returns the totals of the server, and of a connection and its address.
    fn totals(&mut self, connection: usize) -> [&mut Totals; 3] {
        let connection = &mut self.connections[connection];
        [&mut self.server, &mut self.addresses[connection.address].totals, &mut connection.totals]
    }
}

#[cfg(test)]
mod tests;
