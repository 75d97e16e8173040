//! Counts the clients that were sent to a worker, until its load reports can include them.

use std::sync::atomic::{AtomicU64, Ordering};

use super::{
    latency::wrapping_age,
    load::{REPORT_DECAY, decay},
    worker_stats::{SKEW_MS, millis},
};
use crate::membership::Time;

/// The number of recent assignments. Their ends are unknown, so their weight decays like that of a load report.
///
/// Stores a [`Count`], or 0 if there is no assignment.
#[derive(Debug, Default)]
pub(crate) struct Assignments(AtomicU64);

impl Assignments {
    pub(crate) fn get(&self, now: Time) -> f32 {
        match self.0.load(Ordering::Relaxed) {
            0 => 0.0,
            bits => Count::from_bits(bits).decayed(now),
        }
    }

    pub(crate) fn add(&self, now: Time) {
        self.update(|count| Some(Count { value: count.decayed(now) + 1.0, at_ms: millis(now) }));
    }

    /// Removes an assignment, if there is one, because its call is counted as in flight instead.
    pub(crate) fn on_call(&self) {
        self.update(|count| (count.value > 0.0).then_some(Count { value: count.value - 1.0, ..count }));
    }

    fn update(&self, change: impl Fn(Count) -> Option<Count>) {
        let change = |bits| change(Count::from_bits(bits)).map(Count::to_bits);
        let _ = self.0.try_update(Ordering::Relaxed, Ordering::Relaxed, change);
    }
}

#[derive(Clone, Copy)]
struct Count {
    value: f32,
    at_ms: u32,
}

impl Count {
    fn from_bits(bits: u64) -> Self {
        Self { value: f32::from_bits((bits >> u32::BITS) as u32), at_ms: bits as u32 }
    }

    fn to_bits(self) -> u64 {
        if self.value > 0.0 { (u64::from(self.value.to_bits()) << u32::BITS) | u64::from(self.at_ms) } else { 0 }
    }

    fn decayed(self, now: Time) -> f32 {
        let age_ms = wrapping_age(millis(now), self.at_ms, SKEW_MS);
        self.value * decay(age_ms as f32 / REPORT_DECAY.as_millis() as f32)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn assignments_decay() {
        let assignments = Assignments::default();
        (0..100).for_each(|_| assignments.add(Time::ZERO));
        let after = |periods: u32| assignments.get(Time::ZERO + REPORT_DECAY * periods).round();
        assert_eq!([0, 1, 10].map(after), [100.0, 37.0, 0.0]);
    }
}
