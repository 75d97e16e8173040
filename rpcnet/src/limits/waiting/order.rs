//! Chooses the next of the calls that wait in one line.

use std::{
    cmp::Reverse,
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use parking_lot::Mutex;

use super::pressure::{Feedback, Pressure};
use crate::sys::Instant;

/// The priority and the age of a waiting call. The smallest rank goes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Rank {
    pub(crate) priority: Reverse<i16>,
    pub(crate) since: Instant,
}

impl Rank {
    pub(crate) fn new(priority: i16, since: Instant) -> Self {
        Self { priority: Reverse(priority), since }
    }

    /// Returns the position of a call that arrives now. It follows the earlier ones of this rank, in any line.
    pub(crate) fn arrive(self) -> Position {
        static ARRIVALS: AtomicU64 = AtomicU64::new(0);
        (self, ARRIVALS.fetch_add(1, Ordering::Relaxed))
    }
}

/// The rank of a call, and a number that orders equal ranks.
pub(crate) type Position = (Rank, u64);

/// Waiting calls with their deadlines.
#[derive(Debug)]
pub(crate) struct Order<T> {
    waiting: BTreeMap<Position, Entry<T>>,
    pressure: Arc<Mutex<Pressure>>,
}

#[derive(Debug)]
struct Entry<T> {
    ends_by: Option<Instant>,
    call: T,
}

impl<T> Default for Order<T> {
    fn default() -> Self {
        Self { waiting: BTreeMap::new(), pressure: Arc::default() }
    }
}

impl<T> Order<T> {
    pub(crate) fn insert(&mut self, rank: Rank, ends_by: Option<Instant>, call: T) -> Position {
        let time = |since, ends_by: Option<Instant>| Some(ends_by?.saturating_duration_since(since));
        let of_oldest = self.waiting.first_key_value().and_then(|((rank, _), entry)| time(rank.since, entry.ends_by));
        if time(rank.since, ends_by).zip(of_oldest).is_some_and(|(own, of_oldest)| own < of_oldest / 2) {
            self.pressure.lock().has_later_steps = true;
        }
        let position = rank.arrive();
        self.waiting.insert(position, Entry { ends_by, call });
        position
    }

    /// Returns the feedback of the call that has, or has had, this position and end.
    pub(crate) fn feedback(&self, (rank, _): Position, ends_by: Option<Instant>) -> Feedback {
        Feedback { pressure: Arc::clone(&self.pressure), since: rank.since, ends_by, is_of_stream: false }
    }

    /// Removes a call that starts.
    pub(crate) fn start(&mut self, position: Position) -> Option<T> {
        self.remove(position).inspect(|_| self.pressure.lock().on_start(self.len()))
    }

    /// Removes a call whose caller no longer wants it.
    pub(crate) fn give_up(&mut self, position: Position) -> Option<T> {
        let is_oldest = self.first() == Some(position);
        let Entry { ends_by, call } = self.waiting.remove(&position)?;
        let now = Instant::now();
        self.pressure.lock().on_loss(now, now.saturating_duration_since(position.0.since), ends_by, is_oldest);
        Some(call)
    }

    /// Removes a call that continues elsewhere.
    pub(crate) fn remove(&mut self, position: Position) -> Option<T> {
        self.waiting.remove(&position).map(|entry| entry.call)
    }

    pub(crate) fn clear(&mut self) {
        self.waiting.clear();
    }

    pub(crate) fn len(&self) -> usize {
        self.waiting.len()
    }

    pub(crate) fn first(&self) -> Option<Position> {
        self.waiting.keys().next().copied()
    }

    pub(super) fn get_mut(&mut self, position: Position) -> Option<&mut T> {
        self.waiting.get_mut(&position).map(|entry| &mut entry.call)
    }

    /// Returns the call to start next. `duration` returns the time that a call needs.
    ///
    /// It is the first one, unless the queue has lost calls. Within the highest priority, it is then the oldest that can
    /// still finish, or else the newest. In an overload, one of the calls that are being lost should also have time to
    /// spare: for the way back, and for its caller's next step. The call of such a step arrives late with an early
    /// deadline, and then goes first.
    pub(crate) fn next(&self, now: Instant, duration: &dyn Fn(&T) -> Duration) -> Option<Position> {
        self.choose(now, duration, Pressure::is_overloaded)
    }

    /// Returns the call with which this queue competes against others. After any loss, that is the choice of an overload.
    /// The first queue in an overload would otherwise lose every contest, and the others too few calls to follow it.
    pub(crate) fn contestant(&self, now: Instant, duration: &dyn Fn(&T) -> Duration) -> Option<Position> {
        self.choose(now, duration, Pressure::has_lost_calls)
    }

    fn choose(
        &self,
        now: Instant,
        duration: &dyn Fn(&T) -> Duration,
        needs_spare: fn(&Pressure, Instant) -> bool,
    ) -> Option<Position> {
        let first = self.first()?;
        let pressure = *self.pressure.lock();
        if !pressure.has_lost_calls(now) {
            return Some(first);
        }
        let last = (Rank { since: now, ..first.0 }.max(first.0), u64::MAX);
        let choice = Choice { order: self, pressure, now, duration, last };
        let Some(oldest) = choice.oldest_in_time(first, Spare::None) else {
            return self.waiting.range(..=last).next_back().map(|(position, _)| *position);
        };
        if !needs_spare(&pressure, now) || pressure.is_patient(oldest.0.since, now) {
            return Some(oldest);
        }
        let with_spare = choice.oldest_in_time(oldest, Spare::Needed);
        Some(
            with_spare
                .map_or(oldest, |call| if pressure.has_later_steps { choice.most_urgent_from(call) } else { call }),
        )
    }
}

/// One search for the next call.
struct Choice<'a, T> {
    order: &'a Order<T>,
    pressure: Pressure,
    now: Instant,
    duration: &'a dyn Fn(&T) -> Duration,
    /// The end of the calls with the highest priority.
    last: Position,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Spare {
    None,
    Needed,
}

impl<T> Choice<'_, T> {
    fn oldest_in_time(&self, first: Position, spare: Spare) -> Option<Position> {
        let mut from = first;
        for _ in 0..SEARCHES_MAX {
            for (position, entry) in self.order.waiting.range(from..=self.last).take(CHECKED_CALLS_MAX) {
                let lacking = self.lacking_time(position, entry, spare);
                if lacking.is_zero() {
                    return Some(*position);
                }
                // Calls with the same timeout are in time from here on.
                from = (Rank { since: position.0.since + lacking, ..position.0 }, 0).min(self.last);
            }
        }
        None
    }

    /// Returns `oldest`, or a recent call with an earlier end that it can still reach.
    fn most_urgent_from(&self, oldest: Position) -> Position {
        let calls = self.order.waiting.range(oldest..=self.last);
        let candidates = calls.clone().take(1).chain(calls.rev().take(URGENT_CALLS_MAX));
        let in_time = candidates.filter(|(position, entry)| self.lacking_time(position, entry, Spare::None).is_zero());
        let ends = in_time.map(|(position, entry)| (self.end_of(position, entry), *position));
        // `None` is the smallest, so a call without an end is not overtaken. It overtakes no other.
        ends.filter(|(end, position)| end.is_some() || *position == oldest).min().map_or(oldest, |(_, urgent)| urgent)
    }

    fn end_of(&self, (rank, _): &Position, entry: &Entry<T>) -> Option<Instant> {
        entry.ends_by.into_iter().chain(self.pressure.given_up_at(rank.since, self.now)).min()
    }

    fn lacking_time(&self, position: &Position, entry: &Entry<T>, spare: Spare) -> Duration {
        let Some(end) = self.end_of(position, entry) else { return Duration::ZERO };
        let (time, duration) = (end.saturating_duration_since(position.0.since), (self.duration)(&entry.call));
        let part = time / SPARE_PART;
        let needed = match spare {
            Spare::None => duration,
            Spare::Needed if self.pressure.has_later_steps => (2 * duration + part).min(time - part).max(duration),
            Spare::Needed => duration + part,
        };
        (self.now + needed).saturating_duration_since(end)
    }
}

/// How many calls a search checks in a row, and how often it then skips ahead. They bound the work for each start.
const CHECKED_CALLS_MAX: usize = 16;
const SEARCHES_MAX: usize = 4;

/// How many of the newest calls can go first because they are urgent.
const URGENT_CALLS_MAX: usize = 64;

/// In an overload, a call should have its whole time divided by this number to spare.
const SPARE_PART: u32 = 8;
