//! Circuit breakers for the single methods of a worker.
//!
//! A worker that has lost its database still answers from its cache. These successes keep the worker's own breaker
//! closed, and make the timeouts of its queries look like long polls.

use std::{
    sync::atomic::{AtomicU64, Ordering},
    time::Duration,
};

use parking_lot::Mutex;

use super::breaker::Breaker;
use crate::membership::{Time, random::mix};

/// The calls of one method whose timeouts have the same power of two. So a caller with too short a timeout affects no
/// caller that waits longer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct CallKind(u64);

impl CallKind {
    pub(crate) fn new(method_id: u64, timeout: Duration) -> Self {
        Self(mix(method_id ^ u64::from(timeout.as_micros().leading_zeros())))
    }

    fn bit(self) -> u64 {
        1 << (self.0 % u64::from(u64::BITS))
    }
}

/// A set of kinds that is read without a lock. It may also contain kinds that were not added.
#[derive(Debug, Default)]
pub(crate) struct KindFilter(AtomicU64);

impl KindFilter {
    #[inline]
    pub(crate) fn may_contain(&self, kind: CallKind) -> bool {
        self.0.load(Ordering::Relaxed) & kind.bit() != 0
    }

    pub(crate) fn set_to_union<'a>(&self, filters: impl Iterator<Item = &'a Self>) {
        self.0.store(filters.fold(0, |bits, filter| bits | filter.0.load(Ordering::Relaxed)), Ordering::Relaxed);
    }

    fn set(&self, kinds: impl Iterator<Item = CallKind>) {
        self.0.store(kinds.fold(0, |bits, kind| bits | kind.bit()), Ordering::Relaxed);
    }
}

/// The breakers for the kinds of calls that have recently failed at one worker. Other calls take no lock.
#[derive(Debug, Default)]
pub(crate) struct MethodBreakers {
    breakers: Mutex<Vec<(CallKind, Breaker)>>,
    failing: KindFilter,
    pub(crate) open: KindFilter,
}

impl MethodBreakers {
    /// Records the start of a call, which is the probe if one is due.
    #[inline]
    pub(crate) fn on_call(&self, kind: CallKind, now: Time) {
        if self.open.may_contain(kind) {
            self.with(kind, |breaker| breaker.claim_probe(now));
        }
    }

    #[inline]
    pub(crate) fn on_success(&self, kind: CallKind, began: Time, now: Time) {
        self.with(kind, |breaker| breaker.on_success(began, now));
    }

    pub(crate) fn on_failure(&self, kind: CallKind, began: Time, now: Time) {
        let mut breakers = self.breakers.lock();
        // The latest failure comes last, so that the oldest one makes room.
        let known = breakers.iter().position(|(known, _)| *known == kind);
        let breaker = known.map(|index| breakers.remove(index).1).unwrap_or_default();
        breaker.on_failure(began, now);
        if breakers.len() == KINDS_MAX {
            breakers.remove(0);
        }
        breakers.push((kind, breaker));
        self.update_filters(&mut breakers);
    }

    /// Discards all failures.
    pub(crate) fn clear(&self) {
        let mut breakers = self.breakers.lock();
        breakers.clear();
        self.update_filters(&mut breakers);
    }

    /// Applies a function to the breaker of `kind`. Returns `None` if no such call has failed recently.
    #[inline]
    pub(crate) fn with<T>(&self, kind: CallKind, apply: impl FnOnce(&Breaker) -> T) -> Option<T> {
        if !self.failing.may_contain(kind) {
            return None;
        }
        let mut breakers = self.breakers.lock();
        let result = breakers.iter().find(|(known, _)| *known == kind).map(|(_, breaker)| apply(breaker));
        self.update_filters(&mut breakers);
        result
    }

    fn update_filters(&self, breakers: &mut Vec<(CallKind, Breaker)>) {
        breakers.retain(|(_, breaker)| !breaker.is_healthy());
        self.failing.set(breakers.iter().map(|(kind, _)| *kind));
        self.open.set(breakers.iter().filter(|(_, breaker)| !breaker.is_closed()).map(|(kind, _)| *kind));
    }
}

/// The most breakers of one worker. The number is limited because raw calls can use arbitrary method names.
const KINDS_MAX: usize = 64;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failures_affect_neither_other_methods_nor_callers_that_wait_longer() {
        let kind = |method, millis| CallKind::new(method, Duration::from_millis(millis));
        let breakers = MethodBreakers::default();
        (0..5).for_each(|_| breakers.on_failure(kind(1, 20), Time::ZERO, Time::ZERO));
        let is_closed = |kind| breakers.with(kind, Breaker::is_closed);
        assert_eq!([kind(1, 25), kind(1, 40), kind(2, 20)].map(is_closed), [Some(false), None, None]);
    }
}
