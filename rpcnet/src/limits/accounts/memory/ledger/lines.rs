//! Answers claims, and keeps the ones that wait in their lines.

use std::{cmp::Reverse, collections::VecDeque};

use super::{ConnectionId, HoldingId, MemoryLedger, PlaceInLine};
use crate::limits::accounts::memory::{MemoryClaim, MemoryLine, Precedence, Use, rules::DEPTH_MAX};

/// The ledger's answer to a claim.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Answer {
    Granted,
    /// The holding keeps its place in the line, and is woken when it is granted.
    Waits,
    /// The wait has stalled, and might never end, because the callers of this call can hold the memory.
    Refused,
}

/// The origin of granted memory: see [`rules`](crate::limits::accounts::memory::rules).
#[derive(Clone, Copy, PartialEq, Eq)]
enum Source {
    Share,
    Reserve,
    Turn,
}

/// The connections that wait in one line. They take turns.
#[derive(Default)]
pub(super) struct LineWaiters {
    connections: VecDeque<usize>,
    /// The usage when no waiter had room.
    blocked_at: Fill,
    /// The checks since a waiter of this use and size was served, at any depth.
    idle_checks: u32,
}

/// The message with which a line moves while the other sources are used up.
pub(super) struct Turn {
    pub(super) holder: HoldingId,
    /// The part of the message that is not delivered yet.
    pub(super) bytes: usize,
}

/// The server's usage of the budget and of the reserve.
type Fill = [usize; 2];

impl<C: Clone> MemoryLedger<C> {
    /// Returns whether a new holding would be granted now.
    pub(crate) fn would_grant(&self, connection: ConnectionId, claim: &MemoryClaim) -> bool {
        self.source_for(connection, claim, 0).is_some()
    }

    /// Changes a holding if it shrinks, or if there is memory for it now.
    pub(crate) fn try_claim(&mut self, id: HoldingId, claim: &MemoryClaim) -> bool {
        self.forget_stalls();
        let Some(source) = self.source(id, claim) else { return false };
        self.leave_line(id);
        let frees_memory = self.grant(id, claim, source);
        if frees_memory {
            self.serve_lines(self.holdings[id.0].connection);
        }
        true
    }

    /// Gives an empty holding its memory as soon as there is some.
    pub(crate) fn claim(&mut self, id: HoldingId, claim: &MemoryClaim) -> Answer {
        let holding = &self.holdings[id.0];
        let (connection, line) = (holding.connection, claim.line);
        if holding.place.is_some() {
            return Answer::Waits;
        }
        let is_refused = holding.is_refused;
        if holding.bytes > 0 || self.try_claim(id, claim) {
            return Answer::Granted;
        }
        if is_refused || self.stalled.contains(&line.kind()) && self.may_wait_for_callers(line) {
            return Answer::Refused;
        }
        if self.first_waiter(connection, line).is_none() {
            self.lines.entry(line).or_default().connections.push_back(connection);
        }
        self.arrivals += 1;
        let place = (line, claim.rank, self.arrivals);
        self.connections[connection].waiters.insert(place, (id, *claim));
        self.holdings[id.0].place = Some(place);
        let level = self.level();
        self.lines.entry(line).or_default().blocked_at = level;
        Answer::Waits
    }

    fn source(&self, id: HoldingId, claim: &MemoryClaim) -> Option<Source> {
        let holding = &self.holdings[id.0];
        if claim.bytes <= holding.bytes || self.turn_of(id).is_some_and(|line| line.usage == claim.line.usage) {
            return Some(Source::Share);
        }
        self.source_for(ConnectionId(holding.connection), claim, holding.bytes)
    }

    fn source_for(&self, connection: ConnectionId, claim: &MemoryClaim, held: usize) -> Option<Source> {
        let standing = self.standing(connection);
        let more = claim.bytes - held;
        if standing.share_has(claim, more) {
            // The request that overfills the shares takes the turn, so that its line exceeds them only once.
            let takes_turn =
                claim.line.usage == Use::Request && standing.overfills_shares(more) && self.is_turn_free(claim.line);
            Some(if takes_turn { Source::Turn } else { Source::Share })
        } else if standing.reserve_has(claim, claim.likely_bytes.saturating_sub(held)) {
            Some(Source::Reserve)
        } else {
            self.is_turn_free(claim.line).then_some(Source::Turn)
        }
    }

    /// Returns whether the holding has freed memory.
    fn grant(&mut self, id: HoldingId, claim: &MemoryClaim, source: Source) -> bool {
        let more = claim.bytes.saturating_sub(self.holdings[id.0].bytes);
        let frees_memory = self.count(id, claim.line, claim.bytes);
        match source {
            Source::Share => {}
            Source::Reserve => self.borrow(id, more),
            Source::Turn => drop(self.turns.insert(claim.line, Turn { holder: id, bytes: claim.bytes })),
        }
        frees_memory
    }

    fn is_turn_free(&self, line: MemoryLine) -> bool {
        let is_message = matches!(line.usage, Use::Response | Use::Item | Use::Request);
        is_message && !self.turns.contains_key(&line) && self.turns_beside(line).count() < TURNS_MAX
    }

    /// Returns the lines whose turn is taken, and which differ from `line` only in their depth.
    fn turns_beside(&self, line: MemoryLine) -> impl Iterator<Item = &MemoryLine> {
        self.turns.keys().filter(move |taken| taken.kind() == line.kind())
    }

    pub(super) fn turn_of(&self, id: HoldingId) -> Option<MemoryLine> {
        self.turns.iter().find_map(|(line, turn)| (turn.holder == id).then_some(*line))
    }

    /// Ends the turns of a lane when it has delivered as many bytes. A busy lane may never be empty.
    pub(crate) fn record_delivery(&mut self, id: HoldingId, bytes: usize) {
        let before = self.turns.len();
        self.turns.retain(|_, turn| {
            turn.bytes -= if turn.holder == id { bytes.min(turn.bytes) } else { 0 };
            turn.holder != id || turn.bytes > 0
        });
        if self.turns.len() < before {
            self.serve_lines(self.holdings[id.0].connection);
        }
    }

    /// Counts a check, and refuses the waiters that have stalled behind their possible callers. The next chain of
    /// calls would take the freed turns and stall again, so such calls then do not wait until the shortage has ended.
    pub(super) fn refuse_stalled_waiters(&mut self, idle_checks_max: u32) {
        self.lines.values_mut().for_each(|waiting| waiting.idle_checks = waiting.idle_checks.saturating_add(1));
        let has_stalled = |(line, waiting): &(&MemoryLine, &LineWaiters)| {
            (waiting.idle_checks > idle_checks_max || self.stalled.contains(&line.kind()))
                && self.may_wait_for_callers(**line)
        };
        let stalled = self.lines.iter().filter(has_stalled);
        let places =
            stalled.flat_map(|(line, waiting)| waiting.connections.iter().map(|connection| (*connection, *line)));
        for (connection, line) in Vec::from_iter(places) {
            if !self.stalled.contains(&line.kind()) {
                self.stalled.push(line.kind());
            }
            while let Some((_, id, _)) = self.first_waiter(connection, line) {
                self.leave_line(id);
                let holding = &mut self.holdings[id.0];
                holding.is_refused = true;
                self.wakers.extend(holding.waker.clone());
            }
        }
    }

    /// Ends the stall of each kind whose requests neither wait nor need a turn.
    fn forget_stalls(&mut self) {
        self.stalled.retain(|kind| self.lines.keys().chain(self.turns.keys()).any(|line| line.kind() == *kind));
    }

    /// Returns whether all turns that a request could get may belong to the handlers that wait for it.
    fn may_wait_for_callers(&self, line: MemoryLine) -> bool {
        // The callers of the deepest calls share their line.
        let may_be_caller = |taken: &MemoryLine| taken.depth > line.depth || line.depth == Reverse(DEPTH_MAX);
        line.usage == Use::Request && self.turns_beside(line).all(may_be_caller)
    }

    fn first_waiter(&self, connection: usize, line: MemoryLine) -> Option<(PlaceInLine, HoldingId, MemoryClaim)> {
        let (place, (id, claim)) =
            self.connections[connection].waiters.range((line, Precedence::Running, 0)..).next()?;
        (place.0 == line).then_some((*place, *id, *claim))
    }

    pub(super) fn leave_line(&mut self, id: HoldingId) {
        let holding = &mut self.holdings[id.0];
        let connection = holding.connection;
        let Some(place @ (line, ..)) = holding.place.take() else { return };
        self.connections[connection].waiters.remove(&place);
        if self.first_waiter(connection, line).is_none()
            && let Some(waiting) = self.lines.get_mut(&line)
        {
            waiting.connections.retain(|other| *other != connection);
            if waiting.connections.is_empty() {
                self.lines.remove(&line);
            }
        }
    }

    fn level(&self) -> Fill {
        [self.server.in_budget(), self.server.borrowed]
    }

    /// Serves the lines after `connection` has released memory. A line can have thousands of connections, so it is
    /// skipped while the usage is as high as when all of them were blocked.
    pub(super) fn serve_lines(&mut self, connection: usize) {
        if self.lines.is_empty() {
            return;
        }
        let may_move = |(line, waiting): &(&MemoryLine, &LineWaiters)| {
            let has_fallen = self.level().into_iter().zip(waiting.blocked_at).any(|(now, before)| now < before);
            has_fallen || self.is_turn_free(**line) || self.first_waiter(connection, **line).is_some()
        };
        for line in Vec::from_iter(self.lines.iter().filter(may_move).map(|(line, _)| *line)) {
            self.serve(line);
        }
    }

    /// Grants memory to the connections of a line in turns. A connection without room stays at its front.
    pub(super) fn serve(&mut self, line: MemoryLine) {
        let Some(LineWaiters { mut connections, mut idle_checks, .. }) = self.lines.remove(&line) else { return };
        let mut blocked = VecDeque::new();
        while let Some(connection) = connections.pop_front() {
            let Some((place, id, claim)) = self.first_waiter(connection, line) else { continue };
            let Some(source) = self.source(id, &claim) else {
                blocked.push_back(connection);
                continue;
            };
            self.connections[connection].waiters.remove(&place);
            self.holdings[id.0].place = None;
            self.grant(id, &claim, source);
            self.wakers.extend(self.holdings[id.0].waker.clone());
            connections.push_back(connection);
            idle_checks = 0;
            let of_same_kind = self.lines.iter_mut().filter(|(other, _)| other.kind() == line.kind());
            of_same_kind.for_each(|(_, other)| other.idle_checks = 0);
        }
        if !blocked.is_empty() {
            self.lines.insert(line, LineWaiters { connections: blocked, blocked_at: self.level(), idle_checks });
        }
    }
}

/// The number of depths that may have a turn at once, for each use and size. A peer chooses the depth of its calls.
pub(super) const TURNS_MAX: usize = 4;
