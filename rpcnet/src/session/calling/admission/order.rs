//! Orders waiting calls. This module does no IO.

use std::{collections::BTreeMap, time::Duration};

use crate::{
    slots::{Claim, Rank},
    sys::runtime::Instant,
};

/// How many calls are checked for enough time. It bounds the work for each free slot.
const CHECKED_CALLS_MAX: usize = 64;

/// The rank of a call, and a number that orders equal ranks.
pub(super) type Position = (Rank, u64);

/// Waiting calls with their deadlines.
pub(super) struct Order<T> {
    waiting: BTreeMap<Position, (Option<Instant>, T)>,
    arrivals: u64,
}

impl<T> Order<T> {
    pub(super) fn new() -> Self {
        Self { waiting: BTreeMap::new(), arrivals: 0 }
    }

    pub(super) fn insert(&mut self, rank: Rank, ends_by: Option<Instant>, call: T) -> Position {
        self.arrivals += 1;
        let position = (rank, self.arrivals);
        self.waiting.insert(position, (ends_by, call));
        position
    }

    pub(super) fn remove(&mut self, position: Position) -> Option<T> {
        self.waiting.remove(&position).map(|(_, call)| call)
    }

    pub(super) fn clear(&mut self) {
        self.waiting.clear();
    }

    pub(super) fn first(&self) -> Option<Position> {
        self.waiting.keys().next().copied()
    }

    /// Returns the call to start next, if calls take `duration`.
    ///
    /// Under lasting overload, the oldest call would start just before its deadline, and waste the slot. So it yields
    /// to a call of its priority that has enough time, or else to the newest one.
    pub(super) fn next(&self, now: Instant, duration: Duration) -> Option<Position> {
        let (first, _) = self.first()?;
        let newest = Rank { since: now, ..first }.max(first);
        let mut equals = self.waiting.range(..=(newest, u64::MAX));
        let has_time = |ends_by: Option<Instant>| ends_by.is_none_or(|deadline| now + duration <= deadline);
        let in_time = equals.clone().take(CHECKED_CALLS_MAX).find(|(_, (ends_by, _))| has_time(*ends_by));
        in_time.or_else(|| equals.next_back()).map(|(position, _)| *position)
    }

    /// Returns the number of calls, and the rank of the [next](Self::next) one.
    pub(super) fn claim(&self, now: Instant, duration: Duration) -> Option<Claim> {
        let (rank, _) = self.next(now, duration)?;
        Some(Claim { calls: u32::try_from(self.waiting.len()).unwrap_or(u32::MAX), rank })
    }
}
