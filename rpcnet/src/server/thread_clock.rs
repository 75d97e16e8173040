//! Measures the CPU time of a thread.

use std::time::Duration;

use tokio::time::Instant;

/// A snapshot of a thread's CPU time and of how often it has waited.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ThreadClock {
    /// When the snapshot was complete. A poll is timed from here, so that the system calls do not make it slow.
    pub(crate) at: Instant,
    /// The CPU time that the thread has used.
    worked: Duration,
    /// The number of voluntary context switches.
    waits: i64,
}

impl ThreadClock {
    /// Takes a snapshot of the current thread, with two system calls. Returns `None` on systems without a CPU clock for
    /// threads.
    #[cfg(target_os = "linux")]
    pub(crate) fn read() -> Option<Self> {
        use nix::{
            sys::resource::{UsageWho, getrusage},
            time::{ClockId, clock_gettime},
        };
        let worked = Duration::from(clock_gettime(ClockId::CLOCK_THREAD_CPUTIME_ID).ok()?);
        let waits = getrusage(UsageWho::RUSAGE_THREAD).ok()?.voluntary_context_switches();
        Some(Self { at: Instant::now(), worked, waits })
    }

    #[cfg(not(target_os = "linux"))]
    pub(crate) fn read() -> Option<Self> {
        None
    }

    /// Returns the thread's activity since `start`. Assumes that the thread used the CPU without interruption between
    /// this snapshot and `start`.
    pub(crate) fn activity_since(&self, start: Instant) -> Option<ThreadActivity> {
        let now = Self::read()?;
        let time = now.worked.saturating_sub(self.worked).saturating_sub(start - self.at);
        Some(ThreadActivity { time, has_blocked: now.waits != self.waits })
    }
}

/// The activity of a thread during an interval.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ThreadActivity {
    /// The CPU time that the thread has used.
    pub(crate) time: Duration,
    /// Whether the thread has waited for something other than a CPU core.
    pub(crate) has_blocked: bool,
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::thread;

    use super::*;

    #[test]
    fn counts_cpu_time_but_not_sleep() {
        const TIME: Duration = Duration::from_millis(5);
        let before = Instant::now();
        let clock = ThreadClock::read().expect("supported on Linux");
        let activity = |start| clock.activity_since(start).expect("supported on Linux");
        while activity(clock.at).time < TIME {}
        assert!(before.elapsed() >= TIME);
        let start = Instant::now();
        thread::sleep(TIME);
        assert!(activity(start).has_blocked && activity(start).time < TIME);
    }
}
