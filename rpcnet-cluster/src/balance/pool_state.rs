//! The state that all workers of a pool share.

use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};

use super::{latency::Median, load::REPORT_DECAY, random::SharedRandom};
use crate::membership::Time;

/// The state that all workers of a [`WorkerTracker`](super::WorkerTracker) share.
#[derive(Debug)]
pub(crate) struct PoolState {
    pub(crate) random: SharedRandom,
    /// The median latency of successful calls.
    pub(crate) median: Median,
    /// The average latency (peak EWMA) of the workers in microseconds, as `f32`.
    typical_us: AtomicU32,
    /// The latest time that was passed to [`Self::advance_time`].
    now_us: AtomicU64,
}

/// Averages over the workers of a pool, read once per pick.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PoolAverages {
    /// The average latency (peak EWMA) in microseconds; 0 before the first calls.
    pub(crate) latency_us: f32,
    /// The expected number of calls from other clients at a worker without a recent report.
    pub(crate) others_if_unreported: f32,
    /// How fast the weight of a load report decays: the inverse of the time constant in microseconds. The time constant
    /// is the average latency, but at most [`REPORT_DECAY`].
    pub(crate) decay_per_us: f32,
}

impl PoolState {
    pub(crate) fn new(seed: u64) -> Self {
        Self {
            random: SharedRandom::new(seed),
            median: Median::default(),
            typical_us: AtomicU32::new(0),
            now_us: AtomicU64::new(0),
        }
    }

    pub(crate) fn advance_time(&self, now: Time) {
        self.now_us.fetch_max(now.as_micros(), Ordering::Relaxed);
    }

    pub(crate) fn now(&self) -> Time {
        Time::from_micros(self.now_us.load(Ordering::Relaxed))
    }

    pub(crate) fn set_typical_us(&self, micros: f32) {
        self.typical_us.store(micros.to_bits(), Ordering::Relaxed);
    }

    /// Returns the average latency (peak EWMA) of the workers in microseconds, or 0 before the first calls.
    pub(crate) fn typical_us(&self) -> f32 {
        f32::from_bits(self.typical_us.load(Ordering::Relaxed))
    }

    /// Returns the averages that are used for workers whose own values are unknown. `others` is the average number of
    /// calls from other clients at a worker.
    pub(crate) fn averages(&self, others: f32) -> PoolAverages {
        let latency_us = self.typical_us();
        let decay_per_us = 1.0 / latency_us.clamp(1.0, REPORT_DECAY.as_micros() as f32);
        let others_if_unreported = if others < OTHERS_MIN { 0.0 } else { others + UNREPORTED_EXTRA };
        PoolAverages { latency_us, others_if_unreported, decay_per_us }
    }
}

/// The number of additional calls that a worker without a recent report is assumed to have, compared with the average.
/// Such a worker is probably busier, since long calls delay both responses and reports. With a large value, the other
/// workers would always seem busier to a client with one call at a time. Such a client would never switch workers, and
/// recovered workers would get no calls (BALANCING.md).
const UNREPORTED_EXTRA: f32 = 0.5;
/// An average number of calls from other clients below this value counts as zero. Otherwise, a client that makes nearly
/// all calls of the pool would stay with a worker whose last report was zero.
const OTHERS_MIN: f32 = 0.25;
