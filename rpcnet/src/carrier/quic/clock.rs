//! Clock and timer of an endpoint. They use tokio's clock, which is virtual in a simulation.

use std::{cell::Cell, future::Future, pin::Pin, task::Context};

use s2n_quic_core::time::{Clock, NoopClock, Timestamp};
use tokio::time::{Instant, Sleep, sleep_until};

use crate::sys::SCHEDULING_DELAY_MAX;

/// A clock that caches the time until [`TokioClock::refresh`] is called, because the endpoint reads it several times
/// for each packet.
#[derive(Debug)]
pub(super) struct TokioClock {
    start: Instant,
    /// The endpoint's timestamp that corresponds to `start`.
    start_timestamp: Timestamp,
    now: Cell<Option<Timestamp>>,
}

impl TokioClock {
    pub(super) fn start() -> Self {
        Self { start: Instant::now(), start_timestamp: NoopClock.get_time(), now: Cell::default() }
    }

    /// Makes the next call of `get_time` read the time again.
    pub(super) fn refresh(&self) {
        self.now.set(None);
    }

    fn instant(&self, timestamp: Timestamp) -> Instant {
        self.start + timestamp.saturating_duration_since(self.start_timestamp)
    }
}

impl Clock for TokioClock {
    fn get_time(&self) -> Timestamp {
        let now = self.now.get().unwrap_or_else(|| self.start_timestamp + self.start.elapsed());
        self.now.set(Some(now));
        now
    }
}

/// A timer that wakes the endpoint's task.
#[derive(Debug, Default)]
pub(super) struct Timer {
    sleep: Option<Pin<Box<Sleep>>>,
    /// When to wake the task, if a time is set.
    due: Option<Timestamp>,
}

impl Timer {
    /// Returns whether the timer has expired, and clears it.
    pub(super) fn has_expired(&mut self, clock: &TokioClock) -> bool {
        self.due.take_if(|due| *due <= clock.get_time()).is_some()
    }

    /// Returns whether the task was polled long after the timer had expired.
    pub(super) fn is_late(&self, clock: &TokioClock) -> bool {
        self.due.is_some_and(|due| due + SCHEDULING_DELAY_MAX <= clock.get_time())
    }

    /// Sets the timer to `timestamp`, unless it expires earlier anyway.
    ///
    /// Each RPC changes the endpoint's next timeout to a near time and back to a distant one. Resetting the runtime's
    /// timer each time costs more than an occasional early wakeup.
    pub(super) fn set(&mut self, timestamp: Timestamp, clock: &TokioClock, cx: &mut Context<'_>) {
        if self.due.is_some_and(|due| due <= timestamp) {
            return;
        }
        self.due = Some(timestamp);
        let due = clock.instant(timestamp);
        let sleep = self.sleep.get_or_insert_with(|| Box::pin(sleep_until(due)));
        sleep.as_mut().reset(due);
        if sleep.as_mut().poll(cx).is_ready() {
            cx.waker().wake_by_ref();
        }
    }
}
