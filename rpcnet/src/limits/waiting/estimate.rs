//! Learns how long calls take.

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;

use super::Feedback;
use crate::sys::Instant;

/// The smoothed duration of a method's calls, with the weights that TCP uses for round trips (RFC 6298).
#[derive(Debug, Default)]
pub(crate) struct Estimate(Mutex<Option<Smoothed>>);

/// The values of an [`Estimate`].
#[derive(Clone, Copy, Debug)]
pub(crate) struct Smoothed {
    pub(super) mean: Duration,
    deviation: Duration,
    /// Whether any handler has returned. The first one replaces an estimate from stopped calls.
    pub(super) has_returned: bool,
}

impl Estimate {
    /// Records a call whose handler has returned.
    pub(crate) fn record(&self, duration: Duration) {
        self.add(duration, true);
    }

    fn add(&self, duration: Duration, is_returned: bool) {
        let mut known = self.0.lock();
        let first = Smoothed { mean: duration, deviation: Duration::ZERO, has_returned: is_returned };
        let Smoothed { mean, deviation, has_returned } =
            known.filter(|known| known.has_returned || !is_returned).unwrap_or(first);
        *known = Some(Smoothed {
            mean: (mean * 7 + duration) / 8,
            deviation: (deviation * 3 + mean.abs_diff(duration)) / 4,
            has_returned,
        });
    }

    /// Records a call that was stopped. If it has outlasted the mean, it counts with one and a half times its duration.
    /// The estimate could otherwise not rise beyond the time that calls have left at their start. A single call that
    /// hangs counts only like one that is twice as slow as expected.
    pub(crate) fn record_stopped(&self, duration: Duration) {
        let counted = match self.mean() {
            None => duration,
            Some(mean) if duration > mean => duration.min(2 * self.upper()),
            Some(_) => return,
        };
        self.add(counted + counted / 2, false);
    }

    /// Returns `None` until a call was recorded.
    pub(crate) fn mean(&self) -> Option<Duration> {
        self.0.lock().map(|known| known.mean)
    }

    /// Returns the current values, or `None` until a call was recorded.
    pub(crate) fn current(&self) -> Option<Smoothed> {
        *self.0.lock()
    }

    /// Returns a duration that few calls exceed. The eighth allows for the server's earlier deadline.
    pub(crate) fn upper(&self) -> Duration {
        self.0.lock().map_or(Duration::ZERO, |Smoothed { mean, deviation, .. }| mean + (4 * deviation).max(mean / 8))
    }
}

/// Measures one call that has waited. Dropping it records the call as stopped.
#[derive(Debug)]
pub(crate) struct Stopwatch {
    started_at: Instant,
    /// Both are `None` after the call has returned.
    estimate: Option<Arc<Estimate>>,
    feedback: Option<Feedback>,
}

impl Stopwatch {
    /// Measures a call that its queue has chosen at `started_at`.
    pub(crate) fn since(started_at: Instant, estimate: Option<Arc<Estimate>>, feedback: Option<Feedback>) -> Self {
        Self { started_at, estimate, feedback }
    }

    /// Records that the call's handler has returned.
    pub(crate) fn finish(&mut self) {
        self.feedback = None;
        if let Some(estimate) = self.estimate.take() {
            estimate.record(self.started_at.elapsed());
        }
    }
}

impl Drop for Stopwatch {
    fn drop(&mut self) {
        if let Some(feedback) = &self.feedback {
            feedback.on_stopped(self.started_at, self.estimate.as_deref().and_then(Estimate::current));
        }
        if let Some(estimate) = &self.estimate {
            estimate.record_stopped(self.started_at.elapsed());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_calls_that_are_stopped_late_raise_the_estimate() {
        let (estimate, usual) = (Estimate::default(), Duration::from_millis(100));
        estimate.record(usual);
        estimate.record_stopped(usual / 2);
        assert_eq!(estimate.mean(), Some(usual));
        // Each call gets as much time as the estimate asks for, and needs three times the usual one.
        (0..6).for_each(|_| estimate.record_stopped(estimate.upper()));
        assert!(estimate.upper() > 3 * usual, "{estimate:?}");
    }

    #[test]
    fn first_returned_call_replaces_an_estimate_from_stopped_ones() {
        let (estimate, usual) = (Estimate::default(), Duration::from_millis(100));
        estimate.record_stopped(1000 * usual);
        estimate.record(usual);
        assert_eq!(estimate.mean(), Some(usual));
    }

    #[test]
    fn one_call_that_hangs_raises_the_estimate_only_a_little() {
        let (estimate, usual) = (Estimate::default(), Duration::from_millis(100));
        estimate.record(usual);
        estimate.record_stopped(1000 * usual);
        assert!(estimate.upper() < 4 * usual, "{estimate:?}");
    }
}
