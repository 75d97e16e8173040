//! Decides whether a method's handler runs inline on the IO thread, or offloaded to a separate task.
//!
//! Spawning a task costs more than a handler that completes within a microsecond. A CPU-bound handler also completes at
//! its first poll, but would delay later calls and leave other cores idle. Therefore, the decision depends on how long
//! the handler's polls take.

use std::{
    sync::atomic::{AtomicU32, AtomicU64, Ordering},
    time::Duration,
};

use tokio::time::Instant;

use super::thread_clock::ThreadClock;

/// The recent poll times of a method's handler.
///
/// A slow poll adds a debt in proportion to its duration, unless it is the first one in a while, and every offloaded
/// call reduces the debt by one. The handler runs inline while there is no debt. Therefore, slow polls delay the calls
/// behind them by at most `FAST` per call on average, for any mix of slow and fast polls.
#[derive(Debug)]
pub(crate) struct OffloadPolicy {
    /// The number of fast polls that a new method still needs before it may run inline.
    fast_polls_missing: AtomicU32,
    /// The number of upcoming calls to offload.
    debt: AtomicU32,
    /// The number of upcoming polls whose CPU time is also measured, because an earlier poll was slow.
    cpu_timed_polls: AtomicU32,
    /// The number of fast inline polls that must follow before a slightly slow one is ignored again.
    polls_until_ignored: AtomicU32,
}

impl OffloadPolicy {
    /// Returns whether the next call runs inline. If not, counts it as offloaded.
    ///
    /// The call is counted now, not when its handler starts. A busy runtime may start the handler late, and all calls
    /// that arrive until then would otherwise be offloaded as well.
    pub(crate) fn runs_inline(&self) -> bool {
        let debt = self.debt.load(Ordering::Relaxed);
        if debt > 0 {
            self.debt.store(debt - 1, Ordering::Relaxed);
        }
        debt == 0 && self.fast_polls_missing.load(Ordering::Relaxed) == 0
    }

    /// Returns whether the next poll must be measured in CPU time as well.
    ///
    /// On a busy machine, a thread may have to wait for a core during a poll. So after a slow poll, the next ones are
    /// measured with a [`ThreadClock`], too, and only CPU time counts.
    pub(crate) fn needs_cpu_time(&self) -> bool {
        self.cpu_timed_polls.load(Ordering::Relaxed) > 0
    }

    /// Records an inline poll that began at `start` and took `poll`. `clock` is an earlier reading of the thread's
    /// clock, if [`needs_cpu_time`](Self::needs_cpu_time) has returned `true`.
    ///
    /// Several fast polls share one reading to save system calls. The reading is valid only while the thread runs
    /// without interruption, so a slow poll clears it. If the thread has waited for a lock since the reading, the full
    /// duration of the slow poll counts, not only its CPU time.
    pub(crate) fn end_inline_poll(&self, clock: &mut Option<ThreadClock>, start: Instant, poll: Duration) {
        let clock = if poll > FAST { clock.take() } else { None };
        if poll >= BLOCKED_THREAD {
            return self.record(poll);
        }
        if !self.is_interruption(poll) {
            self.end_poll(poll, || busy_time(clock, start, poll));
        }
    }

    /// Records a poll of an offloaded handler, like [`end_inline_poll`](Self::end_inline_poll).
    ///
    /// If the thread waited for a lock or for memory during a slow poll, the poll still counts as slow, but the
    /// duration of the wait is ignored. The wait may be shorter on an IO thread, where fewer handlers run in parallel.
    /// So a handler that always waits stays offloaded, and one that rarely waits runs inline again.
    pub(crate) fn end_offloaded_poll(&self, clock: Option<ThreadClock>, start: Instant, poll: Duration) {
        self.end_poll(poll, || {
            let Some(activity) = clock.and_then(|clock| clock.activity_since(start)) else { return poll };
            let waited = if activity.has_blocked { 2 * FAST } else { Duration::ZERO };
            activity.time.max(waited).min(poll)
        });
    }

    fn end_poll(&self, poll: Duration, busy: impl FnOnce() -> Duration) {
        let cpu_timed_polls = self.cpu_timed_polls.load(Ordering::Relaxed);
        if cpu_timed_polls == 0 {
            if poll <= FAST {
                return self.record(poll);
            }
            return self.cpu_timed_polls.store(CPU_TIMED_POLLS, Ordering::Relaxed);
        }
        let poll = if poll <= FAST { poll } else { busy() };
        self.cpu_timed_polls.store(if poll <= FAST { cpu_timed_polls - 1 } else { CPU_TIMED_POLLS }, Ordering::Relaxed);
        self.record(poll);
    }

    /// Returns whether an inline poll was only slightly slow, and the first slow one in a while.
    ///
    /// Interrupts and page faults cause such polls many times a second, especially in virtual machines. If they
    /// counted, almost all polls would be measured in CPU time.
    fn is_interruption(&self, poll: Duration) -> bool {
        let missing = self.polls_until_ignored.load(Ordering::Relaxed);
        if poll > FAST {
            self.polls_until_ignored.store(POLLS_BETWEEN_INTERRUPTIONS, Ordering::Relaxed);
            return missing == 0 && poll < SLOW;
        }
        if missing > 0 {
            self.polls_until_ignored.store(missing - 1, Ordering::Relaxed);
        }
        false
    }

    /// Adjusts the number of calls to offload after a poll that took `poll`.
    fn record(&self, poll: Duration) {
        // Plain loads and stores are sufficient, because losing a sample in a race does no harm.
        if poll <= FAST {
            let fast_polls_missing = self.fast_polls_missing.load(Ordering::Relaxed);
            if fast_polls_missing > 0 {
                self.fast_polls_missing.store(fast_polls_missing - 1, Ordering::Relaxed);
            }
            return;
        }
        let more = u32::try_from(poll.as_nanos() / FAST.as_nanos()).unwrap_or(DEBT_MAX);
        let debt = self.debt.load(Ordering::Relaxed).saturating_add(more).min(DEBT_MAX);
        self.debt.store(debt, Ordering::Relaxed);
    }
}

impl Default for OffloadPolicy {
    /// A new method counts as slow at first, because the first call of a handler that computes for a second must not
    /// block a lane for a second.
    fn default() -> Self {
        let [debt, cpu_timed_polls, polls_until_ignored] = Default::default();
        Self { fast_polls_missing: AtomicU32::new(FAST_POLLS_MIN), debt, cpu_timed_polls, polls_until_ignored }
    }
}

/// Returns how long an inline poll that began at `start` and took `poll` has used or blocked its thread. `clock` is an
/// earlier reading of the thread's clock. Without it, the time in which the thread waited for a core counts as well.
pub(super) fn busy_time(clock: Option<ThreadClock>, start: Instant, poll: Duration) -> Duration {
    let Some(activity) = clock.and_then(|clock| clock.activity_since(start)) else { return poll };
    if activity.has_blocked { poll } else { activity.time.min(poll) }
}

/// Limits the time for which the clients of one address occupy IO threads with slow polls.
///
/// An [`OffloadPolicy`] permits another slow poll after a few hundred fast ones. A client can make that many fast calls
/// at almost no cost, and so delay other clients most of the time. Therefore, after a slow poll, the address is
/// observed for [`OBSERVED_TIMES`] times the poll's duration. Its polls are then also measured in CPU time, because the
/// thread may only have waited for a core. If another one is slow, all calls of the address are offloaded for the rest
/// of this time.
///
/// The lowest bit tells whether the calls are offloaded. The other bits contain the end of the observation, in
/// milliseconds since the start of the server. The value is 0 if the address is not observed.
#[derive(Debug, Default)]
pub(crate) struct SlowPolls(AtomicU64);

/// How to run a call because of earlier [`SlowPolls`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Precaution {
    None,
    /// The poll must be measured in CPU time as well.
    Measure,
    Offload,
}

impl SlowPolls {
    /// Returns how to run the next call. `uptime` returns the time since the start of the server.
    #[inline]
    pub(super) fn precaution(&self, uptime: impl FnOnce() -> Duration) -> Precaution {
        match self.0.load(Ordering::Relaxed) {
            0 => Precaution::None,
            state => self.precaution_in(state, uptime()),
        }
    }

    #[cold]
    fn precaution_in(&self, state: u64, uptime: Duration) -> Precaution {
        if uptime.as_millis() as u64 >= state >> 1 {
            // If another thread has just recorded a slow poll, it is lost, which does no harm.
            self.0.store(0, Ordering::Relaxed);
            return Precaution::None;
        }
        if state & 1 == 1 { Precaution::Offload } else { Precaution::Measure }
    }

    /// Records a slow poll that ended at `uptime` and occupied its thread for `busy`. `precaution` is the value that
    /// [`precaution`](Self::precaution) has returned before the poll.
    pub(super) fn record(&self, uptime: Duration, busy: Duration, precaution: Precaution) {
        let end = uptime + OBSERVED_TIMES * busy.min(BUSY_MAX);
        self.0.fetch_max((end.as_millis() as u64) << 1, Ordering::Relaxed);
        if precaution == Precaution::Measure {
            self.0.fetch_or(1, Ordering::Relaxed);
        }
    }
}

/// The shortest poll that counts for [`SlowPolls`]. Shorter ones hardly delay other clients.
pub(super) const SLOW: Duration = Duration::from_micros(250);

/// How long an address is observed after a slow poll, as a multiple of the poll's duration. The address can have two
/// slow polls in this time, so they take less than 1% of it, and do not affect the p99 of other clients.
const OBSERVED_TIMES: u32 = 256;

/// The maximum duration that is counted for a slow poll. A longer poll usually means that the whole machine was paused.
const BUSY_MAX: Duration = Duration::from_millis(250);

/// The longest poll that counts as fast: a few times the cost of spawning a task and waking another thread. Offloading
/// faster handlers costs more than it saves.
const FAST: Duration = Duration::from_micros(20);

/// The duration of a poll after which the thread counts as blocked. A scheduler does not delay a thread for that long,
/// unless the machine is extremely overloaded.
const BLOCKED_THREAD: Duration = Duration::from_millis(50);

/// After a slow poll that is not ignored, this number of polls is measured in CPU time as well. The slow poll itself
/// causes no offloading. So if at most one poll in 512 is slow, the handler keeps running inline. Even with slow polls
/// of 10 ms, this delays later calls by only about `FAST` per call on average.
const CPU_TIMED_POLLS: u32 = 512;

/// The number of fast inline polls between two that are ignored as interruptions. Ignored polls are shorter than
/// [`SLOW`], so they delay later calls by less than `FAST` per call on average.
const POLLS_BETWEEN_INTERRUPTIONS: u32 = 16;

const FAST_POLLS_MIN: u32 = 8;

/// The maximum `debt`, which is the number of upcoming calls to offload. Slow polls reach it after 20 s in total.
const DEBT_MAX: u32 = 1_000_000;

#[cfg(test)]
mod tests {
    use super::*;

    fn calls_until_inline(offload: &OffloadPolicy) -> u32 {
        let mut calls = 0;
        while !offload.runs_inline() {
            offload.record(Duration::from_micros(1));
            calls += 1;
        }
        calls
    }

    fn is_inline_after(polls: impl Iterator<Item = Duration>) -> bool {
        let offload = OffloadPolicy::default();
        calls_until_inline(&offload);
        polls.for_each(|poll| offload.end_inline_poll(&mut None, Instant::now(), poll));
        offload.runs_inline()
    }

    #[test]
    fn offloads_after_second_slow_poll_or_one_blocking_poll() {
        const SLOW: Duration = Duration::from_millis(4);
        assert!(is_inline_after([SLOW].into_iter()));
        assert!(!is_inline_after([SLOW, SLOW].into_iter()));
        assert!(!is_inline_after([BLOCKED_THREAD].into_iter()));
    }

    #[test]
    fn rare_interruptions_cause_no_offloading_and_no_system_calls() {
        let offload = OffloadPolicy::default();
        calls_until_inline(&offload);
        for call in 0..1000 {
            let poll = Duration::from_micros(if call % 100 == 0 { 60 } else { 1 });
            offload.end_inline_poll(&mut None, Instant::now(), poll);
            assert!(offload.runs_inline() && !offload.needs_cpu_time(), "call {call}");
        }
    }

    #[test]
    fn frequent_slightly_slow_polls_cause_offloading() {
        let polls = [60, 1, 1, 60, 1, 1, 60].map(Duration::from_micros);
        assert!(!is_inline_after(polls.into_iter()));
    }

    #[test]
    fn later_polls_of_a_call_do_not_excuse_its_slow_first_poll() {
        let offload = OffloadPolicy::default();
        calls_until_inline(&offload);
        for _ in 0..3 {
            offload.end_inline_poll(&mut None, Instant::now(), SLOW - FAST);
            for _ in 0..POLLS_BETWEEN_INTERRUPTIONS {
                offload.end_offloaded_poll(None, Instant::now(), Duration::from_micros(1));
            }
        }
        assert!(!offload.runs_inline());
    }

    #[test]
    fn new_method_starts_offloaded() {
        assert_eq!(calls_until_inline(&OffloadPolicy::default()), FAST_POLLS_MIN);
    }

    #[test]
    fn offloads_calls_in_proportion_to_poll_time() {
        let offload = OffloadPolicy::default();
        calls_until_inline(&offload);
        offload.record(Duration::from_micros(200));
        assert_eq!(calls_until_inline(&offload), 10);
        offload.record(Duration::from_secs(1));
        assert_eq!(calls_until_inline(&offload), 50_000);
        offload.record(Duration::from_secs(3600));
        assert_eq!(calls_until_inline(&offload), DEBT_MAX);
    }

    #[test]
    fn slow_polls_of_an_address_take_a_small_share_of_the_time() {
        const POLL: Duration = Duration::from_millis(15);
        const END: Duration = Duration::from_secs(100);
        let slow_polls = SlowPolls::default();
        let (mut now, mut occupied) = (Duration::ZERO, Duration::ZERO);
        while now < END {
            let precaution = slow_polls.precaution(|| now);
            now += POLL;
            if precaution != Precaution::Offload {
                occupied += POLL;
                slow_polls.record(now, POLL, precaution);
            }
        }
        assert!(occupied < END / 100, "{occupied:?}");
    }

    #[test]
    fn offloads_calls_from_an_ip_address_after_two_slow_polls() {
        let slow_polls = SlowPolls::default();
        assert_eq!(slow_polls.precaution(|| Duration::ZERO), Precaution::None);
        slow_polls.record(SLOW, SLOW, Precaution::None);
        assert_eq!(slow_polls.precaution(|| 2 * SLOW), Precaution::Measure);
        assert_eq!(slow_polls.precaution(|| 2 * OBSERVED_TIMES * SLOW), Precaution::None);
        slow_polls.record(SLOW, SLOW, Precaution::Measure);
        assert_eq!(slow_polls.precaution(|| 2 * SLOW), Precaution::Offload);
    }

    #[test]
    fn cpu_bound_handler_stays_offloaded() {
        let offload = OffloadPolicy::default();
        for _ in 0..1000 {
            offload.record(Duration::from_micros(200));
            assert!(!offload.runs_inline());
        }
    }

    #[test]
    fn limits_the_inline_time_of_occasional_slow_polls() {
        let offload = OffloadPolicy::default();
        let mut in_place = Duration::ZERO;
        for call in 0..100_000 {
            let poll = Duration::from_micros(if call % 20 == 0 { 10_000 } else { 1 });
            if offload.runs_inline() {
                in_place += poll;
            }
            offload.record(poll);
        }
        assert!(in_place <= 100_000 * FAST, "{in_place:?}");
    }
}
