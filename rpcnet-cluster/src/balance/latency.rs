//! Peak EWMA: a moving average of the latency that rises immediately and falls slowly.

use std::{
    sync::atomic::{AtomicU64, Ordering},
    time::Duration,
};

use super::load::decay;
use crate::membership::Time;

/// An exponentially weighted moving average that jumps to every peak and decays with the time constant [`TAU`], as in
/// Finagle and Linkerd ("Peak EWMA").
///
/// Stored in one atomic word: the upper half is the average in microseconds as `f32`, the lower half the time of the
/// last update in ticks of 16 µs. Ticks wrap around after 19 hours. If there is no call for that long, the old average
/// appears more recent.
#[derive(Debug, Default)]
pub(crate) struct LatencyEwma(AtomicU64);

impl LatencyEwma {
    /// Records the latency of a successful call in microseconds. `expected` is the average latency of the pool.
    ///
    /// A slow response may be due to the call instead of the worker. So one response raises the average only by a
    /// limited factor, and a quick response halves a high average. A slow worker confirms its latency with each call.
    pub(crate) fn observe_response(&self, now: Time, micros: f32, expected: f32, median: f32) {
        let next = |average, age, seen| {
            if micros > average {
                let known = if seen { decayed(average, age, expected).max(expected) } else { expected };
                return Some(if known > 0.0 { micros.min(RISE_MAX * known) } else { micros });
            }
            if micros <= QUICK * median && average > HIGH * median {
                return Some((average / 2.0).max(HIGH * median));
            }
            decay_towards(average, micros, age)
        };
        self.update(next, now);
    }

    /// Records a call that ended early after `micros`, because it was cancelled or failed. Such a call can raise the
    /// worker's average, but not lower it. A worker without samples is assumed to have the pool's average, `expected`.
    /// If `expected` is zero, nothing is recorded for such a worker.
    pub(crate) fn observe_at_least(&self, now: Time, micros: f32, expected: f32) {
        let next = |average, age, seen| {
            let known = if seen { decayed(average, age, expected) } else { expected };
            ((seen || expected > 0.0) && micros > known).then_some(micros)
        };
        self.update(next, now);
    }

    /// Discards all samples.
    pub(crate) fn reset(&self) {
        self.0.store(0, Ordering::Relaxed);
    }

    /// Returns the average in microseconds. Without samples, this is `expected`, the average latency of the pool. An
    /// old high average decays towards `expected`.
    pub(crate) fn get(&self, now: Time, expected: f32) -> f32 {
        let word = self.0.load(Ordering::Relaxed);
        let average = f32::from_bits((word >> 32) as u32);
        if word == 0 {
            return expected;
        }
        decayed(average, age(word, now), expected)
    }

    fn update(&self, next: impl Fn(f32, f32, bool) -> Option<f32>, now: Time) {
        let mut word = self.0.load(Ordering::Relaxed);
        loop {
            let seen = word != 0;
            let average = if seen { f32::from_bits((word >> 32) as u32) } else { 0.0 };
            let Some(average) = next(average, age(word, now), seen) else { return };
            // Never stores an average of zero, because zero means that there are no samples.
            let stored = (u64::from(average.max(f32::MIN_POSITIVE).to_bits()) << 32) | u64::from(ticks(now));
            match self.0.compare_exchange_weak(word, stored, Ordering::Relaxed, Ordering::Relaxed) {
                Ok(_) => return,
                Err(current) => word = current,
            }
        }
    }
}

/// Returns the average after decay. Only the part above `expected` decays.
fn decayed(average: f32, age: f32, expected: f32) -> f32 {
    // `max` and `min` avoid a branch, which the processor could not predict for workers with similar latencies.
    let above = (average - expected).max(0.0);
    average.min(expected) + above * decay(age)
}

/// Returns the average after a call that was faster than the average. Returns `None` if no tick has passed since the
/// last update, because the average has not decayed yet.
fn decay_towards(average: f32, micros: f32, age: f32) -> Option<f32> {
    (age > 0.0).then(|| micros + (average - micros) * decay(age))
}

/// Returns the age of the stored average in units of [`TAU`].
fn age(word: u64, now: Time) -> f32 {
    wrapping_age(ticks(now), word as u32, SKEW_TICKS) as f32 * (16.0e-6 / TAU.as_secs_f32())
}

/// Returns the microseconds since a time in [ticks].
pub(crate) fn micros_since(then: u32, now: Time) -> f32 {
    wrapping_age(ticks(now), then, SKEW_TICKS) as f32 * 16.0
}

/// Returns the time from `then` to `now`, which both wrap around. The result is 0 if `then` is later by up to
/// `skew_max`, because another thread may have stored it.
pub(crate) fn wrapping_age(now: u32, then: u32, skew_max: u32) -> u32 {
    let age = now.wrapping_sub(then);
    if age > u32::MAX - skew_max { 0 } else { age }
}

pub(crate) fn ticks(now: Time) -> u32 {
    (now.as_micros() >> 4) as u32
}

/// The maximum difference between the clock readings of two threads: one second.
const SKEW_TICKS: u32 = 62_500;

/// The factor by which one response can raise the average.
pub(crate) const RISE_MAX: f32 = 4.0;
/// A response is quick if it takes at most this many times the median latency.
const QUICK: f32 = 2.0;
/// An average is high above this many times the median latency.
const HIGH: f32 = 4.0;

/// The time constant of the decay, as in Finagle and Linkerd.
const TAU: Duration = Duration::from_secs(10);

/// An estimate of the median latency by frugal streaming (Ma, Muthukrishnan and Sandler 2013): each slower call raises
/// the estimate by 2%, and each faster call lowers it by 2%. The estimate occupies 4 bytes and needs no lock. It is
/// precise enough for comparisons, but not for reports.
#[derive(Debug, Default)]
pub(crate) struct Median(std::sync::atomic::AtomicU32);

impl Median {
    pub(crate) fn observe(&self, micros: f32) {
        let median = self.get();
        let next = match () {
            () if median == 0.0 => micros.max(1.0),
            () if micros > median => median * 1.02,
            () => (median / 1.02).max(1.0),
        };
        // If two updates are concurrent, one of them is lost, which is harmless.
        self.0.store(next.to_bits(), Ordering::Relaxed);
    }

    /// Returns the median in microseconds, or 0 before the first call.
    pub(crate) fn get(&self) -> f32 {
        f32::from_bits(self.0.load(Ordering::Relaxed))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const EXPECTED: f32 = 10_000.0;

    fn at(seconds: u64) -> Time {
        Time::from_micros(1 + seconds * 1_000_000)
    }

    #[test]
    fn cancelled_calls_raise_the_latency_after_an_old_peak_has_decayed() {
        let latency = LatencyEwma::default();
        latency.observe_at_least(at(0), 4_000_000.0, EXPECTED);
        latency.observe_at_least(at(1), 2_000_000.0, EXPECTED);
        assert!(latency.get(at(1), EXPECTED) > 3_000_000.0, "the peak is higher");
        assert!(latency.get(at(100), EXPECTED) < 2.0 * EXPECTED);
        latency.observe_at_least(at(100), 2_000_000.0, EXPECTED);
        assert_eq!(latency.get(at(100), EXPECTED), 2_000_000.0);
    }

    #[test]
    fn peak_decays_even_without_calls_for_hours() {
        for hours in [1, 10, 14, 18] {
            let latency = LatencyEwma::default();
            latency.observe_at_least(at(0), 4_000_000.0, EXPECTED);
            assert_eq!(latency.get(at(hours * 3600), EXPECTED), EXPECTED, "{hours} h");
        }
    }

    #[test]
    fn cancelled_calls_raise_the_latency_of_a_worker_without_samples() {
        let latency = LatencyEwma::default();
        latency.observe_at_least(at(0), EXPECTED, 0.0);
        assert_eq!(latency.get(at(0), 2.0 * EXPECTED), 2.0 * EXPECTED, "nothing is recorded if zero is expected");
        latency.observe_at_least(at(0), EXPECTED / 2.0, EXPECTED);
        assert_eq!(latency.get(at(0), EXPECTED), EXPECTED, "shorter than expected");
        latency.observe_at_least(at(0), 2_000_000.0, EXPECTED);
        assert_eq!(latency.get(at(0), EXPECTED), 2_000_000.0);
    }
}
