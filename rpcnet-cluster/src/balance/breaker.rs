//! The circuit breaker of one worker. Opens after many failures, and then lets single calls probe the worker.

use std::{
    sync::atomic::{AtomicU8, AtomicU32, AtomicU64, Ordering},
    time::Duration,
};

use super::{
    latency::{micros_since, ticks},
    load::decay,
};
use crate::membership::Time;

/// A circuit breaker. It opens when five of the worker's last eight calls have failed, and closes with the next success.
///
/// The failures may have been the fault of their callers, so the first probe follows soon. The pause doubles with each
/// probe until eight calls in a row have succeeded, which keeps a worker out for about as long as it has been failing.
#[derive(Debug, Default)]
pub(crate) struct Breaker {
    /// One bit for each of the last calls, which is set for a failure. The lowest bit is the latest call.
    history: AtomicU8,
    /// The number of probes since the history last had no failure.
    probes: AtomicU8,
    /// The time of the latest failure, in [`ticks`].
    failed_at: AtomicU32,
    /// The time at which the next probe is due, in microseconds, or 0 if the breaker is closed.
    probe_at_us: AtomicU64,
    /// When the breaker last opened or closed, or the worker was last reconnected.
    changed_us: AtomicU64,
}

/// The state of a circuit breaker. The last two states allow probes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum BreakerState {
    Closed,
    Open,
    /// A call that is safe to retry may probe the worker if [`Breaker::claim_probe`] returns `true`.
    ProbeDue,
    /// Any call may probe the worker, since some clients never make calls that are safe to retry.
    ProbeOverdue,
}

impl Breaker {
    pub(crate) fn state(&self, now: Time) -> BreakerState {
        let due = Time::from_micros(self.probe_at_us.load(Ordering::Relaxed));
        match () {
            () if due == Time::ZERO => BreakerState::Closed,
            () if now < due => BreakerState::Open,
            () if now < due + PAUSE_MIN => BreakerState::ProbeDue,
            () => BreakerState::ProbeOverdue,
        }
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.probe_at_us.load(Ordering::Relaxed) == 0
    }

    /// Returns whether the breaker is closed, and none of the last calls has failed.
    pub(crate) fn is_healthy(&self) -> bool {
        self.history.load(Ordering::Relaxed) == 0 && self.is_closed()
    }

    /// Returns whether the worker has failed several of its last calls.
    pub(crate) fn sees_failures(&self) -> bool {
        self.history.load(Ordering::Relaxed).count_ones() >= SEVERAL_FAILURES
    }

    /// Returns the failures among the last calls. They fade with time, so that a worker without calls gets one again.
    #[inline]
    pub(crate) fn recent_failures(&self, now: Time) -> f32 {
        let history = self.history.load(Ordering::Relaxed);
        if history == 0 {
            return 0.0;
        }
        let age_us = micros_since(self.failed_at.load(Ordering::Relaxed), now);
        let failures = history.count_ones() as f32 * decay(age_us / FADING_TIME.as_micros() as f32);
        // A remainder would make the worker lose every tie.
        if failures < FAILURES_MIN { 0.0 } else { failures }
    }

    /// Claims the probe that is due, and schedules the next one. Returns `false` if another call was faster.
    pub(crate) fn claim_probe(&self, now: Time) -> bool {
        let probes = self.probes.load(Ordering::Relaxed).saturating_add(1);
        let postpone =
            |due_us| (1..=now.as_micros()).contains(&due_us).then(|| (now + pause_after(probes)).as_micros());
        let is_claimed = self.probe_at_us.try_update(Ordering::Relaxed, Ordering::Relaxed, postpone).is_ok();
        if is_claimed {
            self.probes.store(probes, Ordering::Relaxed);
        }
        is_claimed
    }

    /// Returns to the shortest pause between probes.
    pub(crate) fn shorten_pause(&self, now: Time) {
        if !self.is_closed() {
            self.probes.store(0, Ordering::Relaxed);
            self.probe_at_us.fetch_min((now + PAUSE_MIN).as_micros(), Ordering::Relaxed);
        }
    }

    /// Allows a probe immediately after a reconnect, since the cause of the failures may be gone. From then on, the
    /// outcomes of earlier calls are ignored, even if the breaker is closed.
    pub(crate) fn on_reconnect(&self, now: Time) {
        self.changed_us.store(now.as_micros(), Ordering::Relaxed);
        self.probe_at_us.fetch_min(now.as_micros().max(1), Ordering::Relaxed);
    }

    /// Records the success of a call that began at `began`. Returns whether this has closed the breaker.
    pub(crate) fn on_success(&self, began: Time, now: Time) -> bool {
        // Nothing is written for a worker that never fails.
        if self.is_healthy() || !self.is_current(began) {
            return false;
        }
        let earlier = self.history.update(Ordering::Relaxed, Ordering::Relaxed, |history| history << 1);
        if earlier << 1 == 0 {
            self.probes.store(0, Ordering::Relaxed);
        }
        let was_open = self.probe_at_us.swap(0, Ordering::Relaxed) != 0;
        if was_open {
            self.changed_us.store(now.as_micros(), Ordering::Relaxed);
        }
        was_open
    }

    /// Records the failure of a call that began at `began`.
    pub(crate) fn on_failure(&self, began: Time, now: Time) {
        if !self.is_current(began) {
            return;
        }
        self.failed_at.store(ticks(now), Ordering::Relaxed);
        let add_failure = |history: u8| (history << 1) | 1;
        let earlier = self.history.update(Ordering::Relaxed, Ordering::Relaxed, add_failure);
        if add_failure(earlier).count_ones() < FAILURES_TO_OPEN {
            return;
        }
        let due_us = (now + pause_after(self.probes.load(Ordering::Relaxed))).as_micros();
        if self.probe_at_us.compare_exchange(0, due_us, Ordering::Relaxed, Ordering::Relaxed).is_ok() {
            self.changed_us.store(now.as_micros(), Ordering::Relaxed);
        }
    }

    /// Returns whether the outcome of a call that began at `began` counts. Calls from before the last transition or
    /// reconnect do not count.
    fn is_current(&self, began: Time) -> bool {
        began.as_micros() >= self.changed_us.load(Ordering::Relaxed)
    }
}

/// The failures that the breakers of several workers see.
#[derive(Default)]
pub(crate) struct FailureCensus {
    failing: usize,
    failing_and_closed: usize,
}

impl FailureCensus {
    pub(crate) fn add(&mut self, breaker: &Breaker) {
        self.failing += usize::from(breaker.sees_failures());
        self.failing_and_closed += usize::from(breaker.sees_failures() && breaker.is_closed());
    }

    /// Returns whether most of the `workers` see failures, which then follow the callers or have a common cause.
    pub(crate) fn are_common(&self, workers: usize) -> bool {
        2 * self.failing > workers
    }

    /// Returns whether the open breakers may be wrong. Bad calls that one keeps away fail at the next worker.
    pub(crate) fn casts_doubt(&self, workers: usize) -> bool {
        self.are_common(workers) || self.failing_and_closed > 0
    }
}

fn pause_after(probes: u8) -> Duration {
    PAUSE_MIN.saturating_mul(2_u32.saturating_pow(probes.into())).min(PAUSE_MAX)
}

/// Numbers of failures among the last eight calls.
const FAILURES_TO_OPEN: u32 = 5;
const SEVERAL_FAILURES: u32 = 2;

/// The time constant with which failures fade, and the remainder that counts as none.
const FADING_TIME: Duration = Duration::from_secs(3);
const FAILURES_MIN: f32 = 0.25;

/// The range of the pauses between probes.
const PAUSE_MIN: Duration = Duration::from_millis(250);
const PAUSE_MAX: Duration = Duration::from_secs(30);
