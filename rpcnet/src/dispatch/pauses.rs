//! Keeps the pauses that the system imposes on a thread out of the durations of polls.
//!
//! A CPU quota stops a busy process for most of each period. If that counted as a slow poll, a fast method would move
//! to tasks, which cost several times as much, exactly when the server is overloaded.
//!
//! Asking the system before each poll would be too expensive. So a long poll is excused for the thread's waits since the
//! previous long one. A slow handler may profit from these, but at most doubles the delay that the system causes anyway.

use std::{
    cell::Cell,
    time::{Duration, Instant},
};

use super::offload::SHORT;
use crate::sys::SystemThread;

/// Returns the duration of a poll that has just ended on this thread, without the thread's recent waits for a core.
#[inline]
pub(super) fn without_pauses(poll: Duration) -> Duration {
    if poll <= SHORT { poll } else { poll.saturating_sub(take_recent_waits().unwrap_or_default()) }
}

#[cold]
fn take_recent_waits() -> Option<Duration> {
    thread_local!(static LAST: Cell<Option<Reading>> = const { Cell::new(None) });
    let reading = Reading { at: Instant::now(), waited: SystemThread::current().time_without_core()? };
    let last = LAST.replace(Some(reading))?;
    reading.waits_since(last)
}

/// The total time for which a thread had waited for a core.
#[derive(Clone, Copy)]
struct Reading {
    at: Instant,
    waited: Duration,
}

impl Reading {
    fn waits_since(self, earlier: Self) -> Option<Duration> {
        (self.at - earlier.at <= READING_AGE_MAX).then(|| self.waited.saturating_sub(earlier.waited))
    }
}

/// Twenty of Linux's default periods for quotas. The small waits of a longer time must not add up to excuse a poll.
const READING_AGE_MAX: Duration = Duration::from_secs(2);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_recent_waits_excuse_a_poll() {
        let earlier = Reading { at: Instant::now(), waited: 500 * SHORT };
        let after = |time| Reading { at: earlier.at + time, waited: 580 * SHORT };
        assert_eq!(after(READING_AGE_MAX).waits_since(earlier), Some(80 * SHORT));
        assert_eq!(after(2 * READING_AGE_MAX).waits_since(earlier), None);
    }
}
