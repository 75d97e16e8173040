//! Finds the holdings that must go while memory is short: wrong guesses, and calls without progress.

use std::mem;

use super::{ConnectionId, Holding, HoldingId, MemoryLedger};
use crate::limits::accounts::{
    memory::{TransferredBytes, Until, Use},
    progress::{Stall, StallRule},
    victims::Victims,
};

impl<C: Clone> MemoryLedger<C> {
    /// Returns whether the owner of a holding must give it up.
    pub(crate) fn is_revoked(&self, id: HoldingId) -> bool {
        self.holdings[id.0].is_revoked
    }

    /// Records that the client has sent or acknowledged bytes of a holding.
    pub(crate) fn record_progress(&mut self, id: HoldingId, bytes: usize) {
        self.holdings[id.0].stall.record(bytes);
    }

    /// Records the traffic of a connection. It counts for its holdings at the next check.
    pub(crate) fn record_traffic(&mut self, ConnectionId(id): ConnectionId, traffic: TransferredBytes) {
        self.connections[id].traffic.add(traffic);
    }

    /// Records that a call was refused instead of waiting.
    pub(crate) fn record_refusal(&mut self) {
        self.refusal_checks = self.stall.checks.div_ceil(REFUSAL_PART);
    }

    /// Revokes wrong guesses, and stalled holdings that keep a turn or take much. Returns the connections to close,
    /// because their revoked holdings remain.
    pub(in crate::limits::accounts::memory) fn check(&mut self) -> Vec<C> {
        self.refusal_checks = self.refusal_checks.saturating_sub(1);
        for line in Vec::from_iter(self.lines.keys().copied()) {
            self.serve(line);
        }
        self.refuse_stalled_waiters(self.stall.checks.div_ceil(NESTED_WAIT_PART));
        self.distribute_traffic();
        let is_needed = !self.lines.is_empty() || self.refusal_checks > 0;
        let mut stalled = Vec::new();
        let mut closed = Vec::new();
        for id in Vec::from_iter(self.holdings.iter().map(|(id, _)| HoldingId(id))) {
            match self.holdings[id.0].check(self.stall) {
                _ if !is_needed => self.forgive(id),
                Finding::Fine => {}
                Finding::WrongGuess => self.revoke(id),
                Finding::Stalled if self.turn_of(id).is_some_and(|line| self.lines.contains_key(&line)) => {
                    self.revoke(id)
                }
                Finding::Stalled => stalled.push(id),
                Finding::Kept => closed.extend(self.connections[self.holdings[id.0].connection].owner.take()),
            }
        }
        self.revoke_largest(stalled);
        closed
    }

    fn distribute_traffic(&mut self) {
        for (_, holding) in self.holdings.iter_mut().filter(|(_, holding)| holding.until == Until::Transferred) {
            holding.stall.record(self.connections[holding.connection].traffic.progress_of(holding.line.usage));
        }
        for (_, connection) in &mut self.connections {
            connection.traffic = TransferredBytes::default();
        }
    }

    fn revoke_largest(&mut self, stalled: Vec<HoldingId>) {
        let tolerated = self.limits.stalled_max();
        let before: usize = stalled.iter().map(|id| self.bytes(*id)).sum();
        // The next check shows whether this much has ended the shortage.
        let target = tolerated.max(before.saturating_sub(tolerated.max(1)));
        let mut left = before;
        let peer_of = |id: HoldingId| self.addresses[self.connections[self.holdings[id.0].connection].address].key;
        for id in Victims::from_iter(stalled.into_iter().map(|id| (peer_of(id), self.bytes(id), id))) {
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
        holding.stall = Stall::default();
        self.revoked += 1;
        self.wakers.extend(holding.waker.clone());
    }

    pub(super) fn forgive(&mut self, id: HoldingId) {
        let holding = &mut self.holdings[id.0];
        self.revoked -= usize::from(mem::take(&mut holding.is_revoked));
        holding.stall = Stall::default();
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
        if self.bytes == 0 || self.until == Until::Processed || self.line.usage == Use::Ahead {
            return Finding::Fine;
        }
        // No progress excuses a revoked holding or a guess.
        let within = |checks| (StallRule { checks, bytes: usize::MAX }, usize::MAX);
        let ((rule, owed), finding) = match (self.until, self.is_revoked) {
            (Until::Responded, false) => (within(GUESS_CHECKS), Finding::WrongGuess),
            (Until::Transferred, false) => ((stall, self.bytes), Finding::Stalled),
            (Until::Transferred, true) => (within(RELEASE_CHECKS), Finding::Kept),
            _ => return Finding::Fine,
        };
        if self.stall.check(rule, owed) { finding } else { Finding::Fine }
    }
}

/// The number of intervals between checks for which memory is set aside for a response that has not appeared.
pub(super) const GUESS_CHECKS: u32 = 1;

/// The number of checks in which the owner of a revoked holding must release it.
pub(super) const RELEASE_CHECKS: u32 = 3;

/// A refusal counts as a shortage for the stall timeout divided by this number.
const REFUSAL_PART: u32 = 4;

/// A nested request has stalled if no waiter like it was served for the stall timeout divided by this number. A deadlock
/// blocks all uploads to the server, so it must end within their timeouts of a few seconds.
pub(super) const NESTED_WAIT_PART: u32 = 15;
