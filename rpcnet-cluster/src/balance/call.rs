//! Guards that count the calls in flight to a worker and record their outcomes.

use std::{fmt, sync::Arc};

use super::worker_stats::WorkerStats;
use crate::membership::Time;

/// The outcome of a call, as seen by load balancing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum CallOutcome {
    /// The worker returned a response.
    Success,
    /// The worker returned an error that is not its fault, such as an application error or a refusal of the caller's
    /// token. This counts as a success. Rejecting a call is faster than processing it, so the call does not lower the
    /// worker's measured latency, and counts towards its load for the usual duration of a call.
    ErrorResponse,
    /// The worker failed: it was unreachable, closed the stream, panicked, or timed out.
    Failure,
    /// The worker refused the call because it is overloaded or draining. The handler never ran.
    Overloaded,
    /// The caller cancelled the call, for example because another hedged attempt was faster.
    Cancelled,
}

/// A guard that counts a call to a worker as in flight until it is dropped. Created by
/// [`Worker::begin_call`](super::Worker::begin_call).
#[must_use = "the call counts as ended when this is dropped"]
pub struct CallGuard(Arc<WorkerStats>);

/// A guard that counts and times a call to a worker. Created by
/// [`Worker::begin_timed_call`](super::Worker::begin_timed_call).
///
/// If the guard is dropped without calling [`end`](Self::end), the call no longer counts as in flight, but its outcome
/// and duration are not recorded.
#[must_use = "only `end` updates the statistics of the worker"]
pub struct TimedCall {
    stats: Arc<WorkerStats>,
    began: Time,
}

impl CallGuard {
    pub(crate) fn new(stats: Arc<WorkerStats>) -> Self {
        stats.begin_untimed();
        Self(stats)
    }
}

impl Drop for CallGuard {
    fn drop(&mut self) {
        self.0.end_untimed();
    }
}

impl TimedCall {
    pub(crate) fn new(stats: Arc<WorkerStats>, now: Time) -> Self {
        stats.begin_timed();
        Self { stats, began: now }
    }

    /// Returns the time at which the call began.
    pub fn started_at(&self) -> Time {
        self.began
    }

    /// Ends the call and updates the worker's latency, circuit breaker and failure counts.
    pub fn end(self, now: Time, outcome: CallOutcome) {
        self.stats.on_outcome(self.began, now, outcome);
    }
}

impl Drop for TimedCall {
    fn drop(&mut self) {
        self.stats.end_timed();
    }
}

impl fmt::Debug for CallGuard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("CallGuard")
    }
}

impl fmt::Debug for TimedCall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TimedCall").field("started_at", &self.started_at()).finish_non_exhaustive()
    }
}
