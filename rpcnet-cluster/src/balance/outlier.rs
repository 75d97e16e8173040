//! Ejects workers that fail much more often than the others.

use std::{
    sync::atomic::{AtomicU64, Ordering},
    time::Duration,
};

use super::{worker::Worker, worker_stats::WorkerStats};
use crate::membership::Time;

/// Temporarily ejects workers that fail much more often than the others, as in gRPC's proposal A50 and in Envoy.
///
/// A [`ClusterClient`](crate::ClusterClient) does not use it, because an ejection outlasts its cause. Every 10 s, the
/// detector ejects workers that meet one of these conditions:
///
/// - their success rate is more than 1.9 standard deviations below the mean, and at least 5 workers had 100 calls each
/// - they had at least 50 calls, of which at least 85% failed
///
/// In both cases, they must also fail twice as often as the median worker, so that no worker is ejected for a common
/// problem. At most 10% of the workers are ejected at a time, but one worker may always be ejected. The first ejection
/// lasts 30 s, and each further one 30 s longer, up to 300 s. Every 10 s without an ejection, the duration of the next
/// ejection decreases by 30 s.
#[derive(Debug, Default)]
pub struct OutlierDetector {
    next_us: AtomicU64,
}

/// The calls of one worker since the last check.
struct Sample<'a> {
    worker: &'a Worker,
    calls: u32,
    rate: f64,
}

impl OutlierDetector {
    /// Checks all workers if 10 s have passed since the last check, and ejects outliers. Call this about once a second.
    /// Between checks it costs one atomic load.
    pub fn eject_outliers(&self, now: Time, workers: &[Worker]) {
        let next = self.next_us.load(Ordering::Relaxed);
        let due = now.as_micros() >= next;
        let after = (now + INTERVAL).as_micros();
        if !due || self.next_us.compare_exchange(next, after, Ordering::Relaxed, Ordering::Relaxed).is_err() {
            return;
        }
        // The first check covers the time since the worker appeared instead of 10 s, which does no harm.
        let sample: Vec<_> = workers.iter().map(Sample::take).collect();
        let out = workers.iter().filter(|worker| !is_not_ejected(worker.stats(), now)).count();
        let room = (workers.len() / EJECTED_DIVISOR).max(1).saturating_sub(out);
        outliers(&sample, now).take(room).for_each(|worker| eject(worker.stats(), now));
        workers.iter().for_each(|worker| shorten_next_ejection(worker.stats(), now));
    }
}

impl<'a> Sample<'a> {
    fn take(worker: &'a Worker) -> Self {
        let stats = worker.stats();
        let successes = stats.successes.swap(0, Ordering::Relaxed);
        let failures = stats.failures.swap(0, Ordering::Relaxed);
        let calls = successes.saturating_add(failures);
        Self { worker, calls, rate: f64::from(successes) / f64::from(calls.max(1)) }
    }

    /// Returns the fraction of calls that failed.
    fn failure_rate(&self) -> f64 {
        1.0 - self.rate
    }
}

/// Returns the outliers, worst first.
fn outliers<'a>(sample: &[Sample<'a>], now: Time) -> impl Iterator<Item = &'a Worker> {
    let rate_min = rate_min(sample);
    let median = median_failure_rate(sample);
    let is_outlier = |sample: &&Sample<'_>| {
        let below = sample.calls >= RATE_CALLS_MIN && rate_min.is_some_and(|least| sample.rate < least);
        let fails = sample.calls >= FAILURE_CALLS_MIN && sample.failure_rate() >= FAILURE_SHARE;
        let above_median = median.is_some_and(|median| sample.failure_rate() >= TIMES_MEDIAN * median);
        (below || fails) && above_median && is_not_ejected(sample.worker.stats(), now)
    };
    let mut outliers: Vec<_> = sample.iter().filter(is_outlier).map(|sample| (sample.rate, sample.worker)).collect();
    outliers.sort_by(|(one, _), (other, _)| one.total_cmp(other));
    outliers.into_iter().map(|(_, worker)| worker)
}

/// Returns the success rate below which a worker is an outlier, or `None` if there are too few workers to compare.
fn rate_min(sample: &[Sample<'_>]) -> Option<f64> {
    let rates = || sample.iter().filter(|sample| sample.calls >= RATE_CALLS_MIN).map(|sample| sample.rate);
    let count = rates().count();
    if count < WORKERS_MIN {
        return None;
    }
    let mean = rates().sum::<f64>() / count as f64;
    let variance = rates().map(|rate| (rate - mean).powi(2)).sum::<f64>() / count as f64;
    Some(mean - DEVIATIONS * variance.sqrt())
}

/// Returns the failure rate of the median worker, or `None` if there are too few workers to compare.
fn median_failure_rate(sample: &[Sample<'_>]) -> Option<f64> {
    let counted = sample.iter().filter(|sample| sample.calls >= FAILURE_CALLS_MIN);
    let mut failing: Vec<_> = counted.map(Sample::failure_rate).collect();
    failing.sort_by(f64::total_cmp);
    (failing.len() >= WORKERS_MIN).then(|| failing[failing.len() / 2])
}

fn is_not_ejected(stats: &WorkerStats, now: Time) -> bool {
    now.as_micros() >= stats.ejection.until_us.load(Ordering::Relaxed)
}

fn eject(stats: &WorkerStats, now: Time) {
    let times = stats.ejection.times.fetch_add(1, Ordering::Relaxed).saturating_add(1);
    let long = EJECTED_MIN.saturating_mul(times).min(EJECTED_MAX);
    stats.ejection.until_us.store((now + long).as_micros(), Ordering::Relaxed);
}

/// Shortens the next ejection of a worker that has worked well since the last check. Does nothing if it was ejected at
/// any time since then: ejected workers get no calls, so they can't show that they have recovered.
fn shorten_next_ejection(stats: &WorkerStats, now: Time) {
    let until = Time::from_micros(stats.ejection.until_us.load(Ordering::Relaxed));
    if now >= until + INTERVAL {
        let times = stats.ejection.times.load(Ordering::Relaxed);
        stats.ejection.times.store(times.saturating_sub(1), Ordering::Relaxed);
    }
}

const INTERVAL: Duration = Duration::from_secs(10);
const EJECTED_MIN: Duration = Duration::from_secs(30);
const EJECTED_MAX: Duration = Duration::from_secs(300);
/// At most one in this many workers may be ejected at a time, but one is always allowed.
const EJECTED_DIVISOR: usize = 10;
const WORKERS_MIN: usize = 5;
const RATE_CALLS_MIN: u32 = 100;
const DEVIATIONS: f64 = 1.9;
const FAILURE_CALLS_MIN: u32 = 50;
const FAILURE_SHARE: f64 = 0.85;
/// An outlier's failure rate is at least this many times that of the median worker. If most workers fail more than half
/// of their calls, there are no outliers.
const TIMES_MEDIAN: f64 = 2.0;
