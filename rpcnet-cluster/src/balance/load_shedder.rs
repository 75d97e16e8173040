//! Load shedding: rejects calls locally while workers refuse most of them.

use std::sync::atomic::{AtomicU64, Ordering};

use super::{call::CallOutcome, random::SharedRandom, window::Window};
use crate::membership::Time;

/// Rejects calls locally while workers refuse most of them, since even a refusal costs the worker CPU time ("adaptive
/// throttling", Site Reliability Engineering, chapter 21).
///
/// A call is rejected with the probability `(calls - 2 * accepted - 10) / (calls + 1)`, where `calls` is the number of
/// calls in the last 12 seconds, and `accepted` is the number of these calls that were accepted by a worker. Therefore,
/// no call is rejected while workers accept at least half of them. At most 90% are rejected, so that the client notices
/// when workers have capacity again. The book uses two minutes, but clients would then need four minutes to recover
/// after a long overload. Only [`CallOutcome::Overloaded`] counts as a refusal. Unreachable workers are left
/// to circuit breakers.
#[derive(Debug)]
pub struct LoadShedder {
    accepted: Window<SLOTS, SLOT_US>,
    refused: Window<SLOTS, SLOT_US>,
    /// The time of the last refusal in microseconds; 0 if there was none. Most calls only read this field.
    refused_us: AtomicU64,
    random: SharedRandom,
}

impl LoadShedder {
    /// Creates a load shedder. `seed` determines the random choices.
    pub fn new(seed: u64) -> Self {
        let random = SharedRandom::new(seed);
        Self { accepted: Window::new(), refused: Window::new(), refused_us: AtomicU64::new(0), random }
    }

    /// Returns whether to send a call. If not, counts the call as if a worker had refused it.
    pub fn admit(&self, now: Time) -> bool {
        let refused_us = self.refused_us.load(Ordering::Relaxed);
        if refused_us == 0 || now.as_micros().saturating_sub(refused_us) > SLOTS as u64 * SLOT_US {
            return true;
        }
        let refused = self.refused.sum(now);
        let accepted = self.accepted.sum(now);
        let calls = refused + accepted;
        let excess = calls.saturating_sub(ACCEPTED_FACTOR * accepted + REFUSALS_IGNORED);
        if excess == 0 {
            return true;
        }
        let shed = (excess as f64 / (calls + 1) as f64).min(SHED_MAX);
        let admitted = self.random.unit() >= shed;
        if !admitted {
            self.refuse(now);
        }
        admitted
    }

    /// Records the outcome of a call that was sent.
    pub fn on_outcome(&self, now: Time, outcome: CallOutcome) {
        match outcome {
            CallOutcome::Success | CallOutcome::ErrorResponse => self.accepted.add(now),
            CallOutcome::Overloaded => self.refuse(now),
            CallOutcome::Failure | CallOutcome::Cancelled => {}
        }
    }

    /// Withdraws a refusal that was recorded at `now`, because the call is sent to another worker.
    pub(crate) fn on_retry(&self, now: Time) {
        self.refused.remove(now);
    }

    fn refuse(&self, now: Time) {
        self.refused.add(now);
        self.refused_us.fetch_max(now.as_micros().max(1), Ordering::Relaxed);
    }
}

const ACCEPTED_FACTOR: u64 = 2;
/// This many refusals have no effect, so that clients with few calls are not affected by single refusals.
const REFUSALS_IGNORED: u64 = 10;
const SHED_MAX: f64 = 0.9;
/// The number of slots of the window, which covers 12 seconds.
const SLOTS: usize = 24;
const SLOT_US: u64 = 500_000;

#[cfg(test)]
mod tests {
    use super::*;

    /// Simulates a minute with 1,000 calls per second. Workers accept the fraction `accepted` of the calls that are
    /// sent. Returns the fraction of calls that were sent.
    fn sent(shedder: &LoadShedder, from: u64, accepted: f64) -> f64 {
        let mut sent = 0u32;
        let mut taken = 0.0;
        for call in 0..60_000 {
            let now = Time::from_micros(from * 1_000_000 + call * 1_000);
            if shedder.admit(now) {
                sent += 1;
                let takes = taken + accepted >= 1.0;
                taken = (taken + accepted).fract();
                shedder.on_outcome(now, if takes { CallOutcome::Success } else { CallOutcome::Overloaded });
            }
        }
        f64::from(sent) / 60_000.0
    }

    #[test]
    fn sheds_at_most_90_percent_of_calls_and_only_if_most_are_refused() {
        let shedder = LoadShedder::new(1);
        assert_eq!(sent(&shedder, 0, 1.0), 1.0);
        // Some calls may be rejected in the beginning, because workers may refuse the very first call.
        assert!(sent(&LoadShedder::new(1), 0, 0.6) > 0.999);
        let all = sent(&LoadShedder::new(1), 0, 0.0);
        assert!((0.09..0.11).contains(&all), "{all}");
    }

    #[test]
    fn sends_calls_again_once_workers_accept_them() {
        let shedder = LoadShedder::new(1);
        sent(&shedder, 0, 0.0);
        let later: Vec<_> = (1..7).map(|minute| sent(&shedder, 60 * minute, 1.0)).collect();
        assert!(later.is_sorted() && later[5] > 0.99, "{later:?}");
    }

    #[test]
    fn sends_most_calls_again_within_a_minute_after_an_overload() {
        let shedder = LoadShedder::new(1);
        sent(&shedder, 0, 0.0);
        let later = sent(&shedder, 60, 1.0);
        assert!(later > 0.6, "{later}");
    }

    #[test]
    fn single_refusals_cause_no_shedding() {
        let shedder = LoadShedder::new(1);
        shedder.on_outcome(Time::ZERO, CallOutcome::Overloaded);
        assert!((0..100).all(|_| shedder.admit(Time::ZERO)));
    }

    #[test]
    fn unreachable_workers_cause_no_shedding() {
        let shedder = LoadShedder::new(1);
        (0..1_000).for_each(|_| shedder.on_outcome(Time::ZERO, CallOutcome::Failure));
        assert!((0..1_000).all(|_| shedder.admit(Time::ZERO)));
    }
}
