//! Load shedding: rejects calls locally while workers refuse most of them.

use super::{call::CallOutcome, random::SharedRandom, window::Window};
use crate::membership::Time;

/// Rejects calls locally while workers refuse most of them, since even a refusal costs the worker CPU time ("adaptive
/// throttling", Site Reliability Engineering, chapter 21).
///
/// A call is rejected with the probability `(calls - 2 * accepted - 10) / (calls + 1)`, where `calls` is the number of
/// calls that workers have accepted or refused in the last second, and `accepted` is the number of accepted ones.
/// Therefore, no call is rejected while workers accept at least half of them, or a second after their last refusal. At
/// most 90% are rejected. Only [`CallOutcome::Overloaded`] counts as a refusal. Unreachable workers are left to circuit
/// breakers.
#[derive(Debug)]
pub struct LoadShedder {
    accepted: Window<SLOTS, SLOT_US>,
    refused: Window<SLOTS, SLOT_US>,
    random: SharedRandom,
}

impl LoadShedder {
    /// Creates a load shedder. `seed` determines the random choices.
    pub fn new(seed: u64) -> Self {
        Self { accepted: Window::new(), refused: Window::new(), random: SharedRandom::new(seed) }
    }

    /// Returns whether to send a call.
    pub fn admit(&self, now: Time) -> bool {
        let refused = self.refused.sum(now);
        if refused <= REFUSALS_IGNORED {
            return true;
        }
        let accepted = self.accepted.sum(now);
        let calls = refused + accepted;
        let excess = calls.saturating_sub(ACCEPTED_FACTOR * accepted + REFUSALS_IGNORED);
        let shed = (excess as f64 / (calls + 1) as f64).min(SHED_MAX);
        self.random.unit() >= shed
    }

    /// Records the outcome of a call that was sent.
    pub fn on_outcome(&self, now: Time, outcome: CallOutcome) {
        match outcome {
            CallOutcome::Success | CallOutcome::ErrorResponse => self.accepted.add(now),
            CallOutcome::Overloaded => self.refused.add(now),
            CallOutcome::Failure | CallOutcome::Cancelled => {}
        }
    }

    /// Withdraws a refusal that was recorded at `now`, because the call is sent to another worker.
    pub(crate) fn on_retry(&self, now: Time) {
        self.refused.remove(now);
    }
}

const ACCEPTED_FACTOR: u64 = 2;
/// This many refusals have no effect, so that clients with few calls are not affected by single refusals.
const REFUSALS_IGNORED: u64 = 10;
const SHED_MAX: f64 = 0.9;
/// The number of slots of the window, which covers one second.
const SLOTS: usize = 10;
const SLOT_US: u64 = 100_000;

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
    fn sends_all_calls_a_second_after_the_last_refusal() {
        let shedder = LoadShedder::new(1);
        (0..1_000).for_each(|_| shedder.on_outcome(Time::ZERO, CallOutcome::Overloaded));
        let admitted = |millis: u64| (0..1_000).filter(|_| shedder.admit(Time::from_micros(1_000 * millis))).count();
        assert!(admitted(900) < 200);
        assert_eq!(admitted(1_000), 1_000, "its own rejections do not count");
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
