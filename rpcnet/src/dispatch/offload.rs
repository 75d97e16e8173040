//! Decides whether a method's handler runs inline on the IO thread, or offloaded to a separate task.
//!
//! Spawning a task costs more than a handler that completes within a microsecond. A CPU-bound handler also completes at
//! its first poll, but would delay later calls and leave other cores idle. Therefore, a handler runs inline while its
//! first polls take at most [`FAST`] on average. Later polls do not count, because they never run inline.

use std::{
    sync::atomic::{AtomicI64, Ordering},
    time::Duration,
};

/// The credit of a method in nanoseconds. Each first poll of its handler adds [`FAST`] and subtracts its own duration.
///
/// Interrupts and other threads make single polls slow, many times a second. The credit absorbs them.
#[derive(Debug)]
pub(crate) struct OffloadPolicy(AtomicI64);

impl OffloadPolicy {
    #[inline]
    pub(crate) fn runs_inline(&self) -> bool {
        self.0.load(Ordering::Relaxed) >= 0
    }

    /// Records the duration of a first poll, on any thread.
    #[inline]
    pub(crate) fn record(&self, poll: Duration) {
        // A method with full credit is only read, so that threads do not compete for its cache line.
        if poll > FAST || self.0.load(Ordering::Relaxed) < CREDIT_MAX {
            let earned = FAST_NANOS - i64::try_from(poll.as_nanos()).unwrap_or(i64::MAX).min(DEBT_MAX);
            self.0
                .update(Ordering::Relaxed, Ordering::Relaxed, |credit| (credit + earned).clamp(-DEBT_MAX, CREDIT_MAX));
        }
    }
}

impl Default for OffloadPolicy {
    /// A new method starts with the debt of a few polls, because the first call of a handler that computes for a second
    /// must not block a lane for a second.
    fn default() -> Self {
        Self(AtomicI64::new(-8 * FAST_NANOS))
    }
}

/// The longest poll that counts as fast: a few times the cost of spawning a task and waking another thread. Offloading
/// faster handlers costs more than it saves.
const FAST: Duration = Duration::from_micros(20);
const FAST_NANOS: i64 = FAST.as_nanos() as i64;

/// The credit that 500 fast polls earn. It outlasts a time slice of another thread, and it limits for how long the slow
/// polls of a method can occupy an IO thread at once.
const CREDIT_MAX: i64 = 500 * FAST_NANOS;

/// The debt that 50,000 fast polls repay.
const DEBT_MAX: i64 = 50_000 * FAST_NANOS;

#[cfg(test)]
mod tests {
    use super::*;

    const QUICK: Duration = Duration::from_micros(1);
    const MS: Duration = Duration::from_millis(1);

    /// Returns the number of quick polls after which the handler runs inline.
    fn polls_until_inline(policy: &OffloadPolicy) -> usize {
        std::iter::from_fn(|| (!policy.runs_inline()).then(|| policy.record(QUICK))).count()
    }

    fn warm() -> OffloadPolicy {
        let policy = OffloadPolicy::default();
        (0..1000).for_each(|_| policy.record(QUICK));
        policy
    }

    /// Returns the number of polls that would have run inline, and their total duration.
    fn inline(policy: &OffloadPolicy, polls: impl Iterator<Item = Duration>) -> (usize, Duration) {
        polls.fold((0, Duration::ZERO), |(count, time), poll| {
            let is_inline = policy.runs_inline();
            policy.record(poll);
            if is_inline { (count + 1, time + poll) } else { (count, time) }
        })
    }

    #[test]
    fn new_method_starts_offloaded() {
        assert_eq!(polls_until_inline(&OffloadPolicy::default()), 9);
    }

    #[test]
    fn interruptions_cause_no_offloading() {
        let polls = (0..100_000).map(|poll| if poll % 500 == 0 { 4 * MS } else { QUICK });
        assert_eq!(inline(&warm(), polls).0, 100_000);
    }

    #[test]
    fn cpu_bound_handler_stays_offloaded() {
        for poll in [2 * FAST, MS, 1000 * MS] {
            assert_eq!(inline(&OffloadPolicy::default(), std::iter::repeat_n(poll, 10_000)).0, 0);
        }
    }

    #[test]
    fn handler_that_becomes_slow_occupies_the_thread_only_briefly() {
        assert_eq!(inline(&warm(), std::iter::repeat_n(MS, 10_000)).1, 11 * MS);
    }

    #[test]
    fn offloads_calls_in_proportion_to_poll_time() {
        let polls_after = |poll| {
            let policy = warm();
            policy.record(poll);
            polls_until_inline(&policy)
        };
        assert_eq!([5, 29, 105].map(|ms| polls_after(ms * MS)), [0, 999, 4999]);
        assert!((50_000..53_000).contains(&polls_after(Duration::MAX)));
    }

    #[test]
    fn limits_the_inline_time_of_occasional_slow_polls() {
        for (every, slow) in [(10, MS), (600, 30 * MS), (5000, 200 * MS)] {
            let polls = (1..=100_000).map(|poll| if poll % every == 0 { slow } else { QUICK });
            assert!(inline(&warm(), polls).1 <= 100_000 * FAST + slow, "one of {every} polls takes {slow:?}");
        }
    }
}
