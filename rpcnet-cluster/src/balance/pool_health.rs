//! The overall health of the candidates, refreshed periodically.

use std::{
    sync::atomic::{AtomicBool, AtomicU8, AtomicU32, AtomicU64, Ordering},
    time::Duration,
};

use super::{
    breaker::{BreakerState, FailureCensus},
    candidates::{Candidate, Candidates},
    load::limited,
    method_breakers::KindFilter,
    worker_stats::{Breakers, HealthLevel},
};
use crate::membership::Time;

/// The overall health of the candidates, which determines how healthy a worker must be to receive calls.
#[derive(Debug, Default)]
pub(crate) struct PoolHealth {
    /// The time of the next refresh in microseconds.
    next_us: AtomicU64,
    /// The worst [`HealthLevel`] with which a worker still receives calls.
    accepted: AtomicU8,
    /// Whether some breaker is in the state [`BreakerState::ProbeDue`] or [`BreakerState::ProbeOverdue`].
    due: AtomicBool,
    overdue: AtomicBool,
    /// See [`PoolHealth::breakers`].
    failures_are_common: AtomicBool,
    /// Whether all available workers have refused calls in the last few seconds.
    refuse: AtomicBool,
    /// The average number of calls from other clients at a worker, as `f32`. Each [`Candidates`] has its own average,
    /// so that a hostile worker can only affect the services that it offers.
    others: AtomicU32,
    /// The kinds of calls whose breaker is open at some worker.
    pub(crate) broken_methods: KindFilter,
}

impl PoolHealth {
    /// Checks all workers if the last refresh is more than [`REFRESH_INTERVAL`] ago. One thread does this, while the
    /// others use the old values.
    pub(crate) fn refresh(&self, candidates: &Candidates, now: Time) {
        let next = self.next_us.load(Ordering::Relaxed);
        if now.as_micros() < next {
            return;
        }
        let after = (now + REFRESH_INTERVAL).as_micros();
        if self.next_us.compare_exchange(next, after, Ordering::Relaxed, Ordering::Relaxed).is_err() {
            return;
        }
        candidates.pool().advance_time(now);
        self.compare_failures(candidates, now);
        self.broken_methods.set_to_union(candidates.entries().iter().map(|candidate| &candidate.stats.methods.open));
        let breakers = self.breakers();
        let mut counts = [0usize; 4];
        let mut due = false;
        let mut overdue = false;
        let mut refuse = true;
        for candidate in candidates.entries() {
            let health = candidate.health(breakers, now);
            counts[health as usize] += 1;
            if breakers == Breakers::Obeyed {
                let state = candidate.breaker_state(now);
                due |= state >= BreakerState::ProbeDue;
                overdue |= state == BreakerState::ProbeOverdue;
            }
            refuse &= health >= HealthLevel::Unavailable || candidate.stats.share_after_refusal(now) < 1.0;
        }
        self.accepted.store(accepted(counts) as u8, Ordering::Relaxed);
        self.due.store(due, Ordering::Relaxed);
        self.overdue.store(overdue, Ordering::Relaxed);
        self.refuse.store(refuse, Ordering::Relaxed);
        self.others.store(typical_others(candidates, now).to_bits(), Ordering::Relaxed);
        candidates.pool().set_typical_us(typical_us(candidates, now));
    }

    /// Doubts the open breakers if other workers see failures too.
    fn compare_failures(&self, candidates: &Candidates, now: Time) {
        let breakers = candidates.entries().iter().map(|candidate| &candidate.stats.breaker);
        let mut census = FailureCensus::default();
        breakers.clone().for_each(|breaker| census.add(breaker));
        self.failures_are_common.store(census.are_common(candidates.len()), Ordering::Relaxed);
        if census.casts_doubt(candidates.len()) {
            breakers.for_each(|breaker| breaker.shorten_pause(now));
        }
    }

    pub(crate) fn accepted(&self) -> HealthLevel {
        match self.accepted.load(Ordering::Relaxed) {
            0 => HealthLevel::Healthy,
            1 => HealthLevel::Impaired,
            2 => HealthLevel::Unavailable,
            _ => HealthLevel::Draining,
        }
    }

    /// Returns whether there is a worker that a call may probe, because its breaker has reached the state
    /// `probes_from`.
    pub(crate) fn has_probe_due(&self, probes_from: BreakerState) -> bool {
        self.waits(probes_from).load(Ordering::Relaxed)
    }

    /// Records that no worker was due for a probe, so that calls do not search for one until the next refresh.
    pub(crate) fn clear_probe_due(&self, probes_from: BreakerState) {
        self.waits(probes_from).store(false, Ordering::Relaxed);
    }

    fn waits(&self, probes_from: BreakerState) -> &AtomicBool {
        if probes_from == BreakerState::ProbeOverdue { &self.overdue } else { &self.due }
    }

    /// Returns whether open breakers keep calls away. They do not while most workers see failures, because those then
    /// follow the callers or have a common cause.
    pub(crate) fn breakers(&self) -> Breakers {
        if self.failures_are_common.load(Ordering::Relaxed) { Breakers::Ignored } else { Breakers::Obeyed }
    }

    /// Returns whether all available workers have refused calls in the last few seconds, so that none is better than
    /// the others.
    pub(crate) fn all_refuse(&self) -> bool {
        self.refuse.load(Ordering::Relaxed)
    }

    /// Returns the number of calls from other clients at a worker, averaged over the workers.
    pub(crate) fn others(&self) -> f32 {
        f32::from_bits(self.others.load(Ordering::Relaxed))
    }
}

/// Returns all candidates, or an evenly spaced sample if there are more than [`SAMPLE_MAX`].
fn sample(candidates: &Candidates) -> impl ExactSizeIterator<Item = &Candidate> {
    candidates.entries().iter().step_by(candidates.len().div_ceil(SAMPLE_MAX).max(1))
}

/// Returns the number of calls from other clients at a worker, averaged over the workers with recent load reports.
///
/// Each worker counts once, no matter how many reports it sends, and very high numbers are reduced to a multiple of the
/// median. Otherwise, a hostile worker could make all others appear busy.
fn typical_others(candidates: &Candidates, now: Time) -> f32 {
    let sample = sample(candidates);
    let workers_min = (sample.len() / REPORTING_DIVISOR).max(2);
    let mut others = [0.0; SAMPLE_MAX];
    let mut count = 0;
    for average in sample.filter_map(|candidate| candidate.stats.average_others(now)) {
        others[count] = average;
        count += 1;
    }
    if count < workers_min {
        return 0.0;
    }
    let others = &mut others[..count];
    let median = *others.select_nth_unstable_by((count - 1) / 2, f32::total_cmp).1;
    others.iter().map(|average| limited(*average, median)).sum::<f32>() / count as f32
}

/// Returns the average latency of the workers in microseconds, without outliers.
///
/// Workers without samples are assumed to have this latency. Outliers are excluded, because a single timed-out call
/// could otherwise raise it so much that workers without samples get no calls for a minute.
fn typical_us(candidates: &Candidates, now: Time) -> f32 {
    let expected = candidates.pool().median.get();
    let sample = sample(candidates);
    let mut latencies = [0.0; SAMPLE_MAX];
    let latencies = &mut latencies[..sample.len()];
    for (latency, candidate) in latencies.iter_mut().zip(sample) {
        *latency = candidate.stats.latency.get(now, expected);
    }
    if latencies.is_empty() {
        return 0.0;
    }
    let middle = (latencies.len() - 1) / 2;
    let max = OUTLIER_MEDIANS * *latencies.select_nth_unstable_by(middle, f32::total_cmp).1;
    let usual = || latencies.iter().filter(|latency| **latency <= max);
    usual().sum::<f32>() / usual().count() as f32
}

/// Returns the worst health with which a worker still receives calls, given the number of workers with each
/// [`HealthLevel`].
fn accepted([ready, doubtful, out, _draining]: [usize; 4]) -> HealthLevel {
    let all = ready + doubtful + out;
    match () {
        () if all == 0 => HealthLevel::Draining,
        () if 2 * ready >= all => HealthLevel::Healthy,
        () if 2 * (ready + doubtful) >= all => HealthLevel::Impaired,
        () => HealthLevel::Unavailable,
    }
}

/// The interval between checks of all workers. Checking 1,000 workers takes a few microseconds.
const REFRESH_INTERVAL: Duration = Duration::from_millis(20);
/// The maximum number of workers whose latencies and loads are averaged.
const SAMPLE_MAX: usize = 64;
/// If fewer than one in this many workers have reported their load recently, the average is unknown. Without this
/// limit, a hostile worker could determine the average alone: if it gets all calls of a client, no other worker
/// reports.
const REPORTING_DIVISOR: usize = 4;
/// A worker is an outlier if its latency exceeds the median by this factor.
const OUTLIER_MEDIANS: f32 = 10.0;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accepts_less_healthy_workers_if_too_few_are_healthy() {
        assert_eq!(accepted([5, 5, 0, 9]), HealthLevel::Healthy);
        assert_eq!(accepted([4, 5, 0, 0]), HealthLevel::Impaired);
        assert_eq!(accepted([1, 0, 1, 0]), HealthLevel::Healthy);
        assert_eq!(accepted([1, 0, 2, 0]), HealthLevel::Unavailable);
        assert_eq!(accepted([0, 0, 2, 5]), HealthLevel::Unavailable);
        assert_eq!(accepted([0, 0, 0, 5]), HealthLevel::Draining);
    }
}
