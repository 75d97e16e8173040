//! The statistics that this process keeps about one worker, stored in atomics.

use std::{
    mem,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering},
    },
    time::Duration,
};

use super::{
    assignments::Assignments,
    breaker::Breaker,
    call::CallOutcome,
    latency::{LatencyEwma, RISE_MAX, ticks, wrapping_age},
    load::{AverageLoad, LoadReport, ReportedLoad},
    method_breakers::MethodBreakers,
    pool_state::{PoolAverages, PoolState},
    quick_errors::QuickErrors,
};
use crate::membership::Time;

/// The statistics that this process keeps about one worker. Shared by all [`Candidates`](super::Candidates) that
/// contain it.
///
/// Each field is consistent by itself. A pick may see an older value of one field together with a newer value of
/// another, which is harmless.
///
/// A pick reads two cache lines: one that every call writes, and one that rarely changes and therefore stays in the
/// caches of all cores. They are adjacent, because processors prefetch cache lines in pairs.
#[derive(Debug)]
#[repr(C, align(128))]
pub(crate) struct WorkerStats {
    pub(crate) latency: LatencyEwma,
    /// The number of calls in flight whose latency is measured.
    timed: AtomicU32,
    /// The number of other calls in flight, such as streams.
    untimed: AtomicU32,
    /// The time at which the worker last responded.
    answered_us: AtomicU64,
    /// The latest start of a timed call that the worker has answered, in [`ticks`].
    latest_answered_start: AtomicU32,
    /// The successes since the last check by an outlier detector.
    pub(crate) successes: AtomicU32,
    pub(crate) reported: ReportedLoad,
    quick_errors: QuickErrors,
    pub(crate) breaker: Breaker,
    pub(crate) ejection: Ejection,
    /// When the effect of [`Worker::avoid_briefly`](super::Worker::avoid_briefly) ends.
    failed_until_us: AtomicU64,
    /// When the worker last refused a call due to overload, in milliseconds; 0 if it never has. Wraps around after 49
    /// days, which can make an old refusal appear recent for a few seconds.
    refused_ms: AtomicU32,
    draining: AtomicBool,
    /// Whether the client has lost its connection to the worker, or cannot connect.
    unreachable: AtomicBool,
    /// Only a [`WorkerRegistry`](crate::WorkerRegistry) makes assignments.
    pub(crate) assignments: Assignments,
    pub(crate) pool: Arc<PoolState>,
    /// The failures since the last check by an outlier detector.
    pub(crate) failures: AtomicU32,
    /// The average of the worker's load reports, used for the pool's average. Picks read only the last report,
    /// `reported`.
    average_load: AverageLoad,
    pub(crate) methods: MethodBreakers,
}

// The released types that contain it are unwind safe. Its locks guard only statistics, and no user code runs under them.
impl std::panic::RefUnwindSafe for WorkerStats {}

const _: () = {
    use super::{CallGuard, Candidates, TimedCall, Worker, WorkerTracker};
    const fn assert_unwind_safe<T: std::panic::UnwindSafe + std::panic::RefUnwindSafe>() {}
    assert_unwind_safe::<(CallGuard, Candidates, TimedCall, Worker, WorkerTracker)>();
};

// The fields that every call writes fill the first cache line.
const _: () =
    assert!(mem::offset_of!(WorkerStats, breaker) == 64, "the fields that every call writes exceed a cache line");
// All fields that a pick reads fit into the first two cache lines.
const _: () =
    assert!(mem::offset_of!(WorkerStats, draining) < 128, "the fields that a pick reads exceed two cache lines");

/// The ejection of a worker by the outlier detector.
#[derive(Debug, Default)]
pub(crate) struct Ejection {
    /// When the ejection ends; 0 if the worker is not ejected.
    pub(crate) until_us: AtomicU64,
    pub(crate) times: AtomicU32,
}

/// The health of a worker, ordered from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum HealthLevel {
    /// The worker has no known problem.
    Healthy,
    /// The failure detector suspects the worker, or the worker reports itself as degraded.
    Impaired,
    /// The worker's circuit breaker is open, the worker was ejected as an outlier, or a failure was reported.
    Unavailable,
    /// The worker accepts no new calls.
    Draining,
}

/// Whether an open circuit breaker makes its worker unavailable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Breakers {
    Obeyed,
    Ignored,
}

impl WorkerStats {
    /// Creates empty statistics.
    pub(crate) fn new(pool: Arc<PoolState>) -> Self {
        Self {
            latency: LatencyEwma::default(),
            timed: AtomicU32::new(0),
            untimed: AtomicU32::new(0),
            answered_us: AtomicU64::new(0),
            latest_answered_start: AtomicU32::new(0),
            successes: AtomicU32::new(0),
            failures: AtomicU32::new(0),
            reported: ReportedLoad::default(),
            quick_errors: QuickErrors::default(),
            pool,
            breaker: Breaker::default(),
            ejection: Ejection::default(),
            failed_until_us: AtomicU64::new(0),
            refused_ms: AtomicU32::new(0),
            draining: AtomicBool::new(false),
            unreachable: AtomicBool::new(false),
            assignments: Assignments::default(),
            average_load: AverageLoad::default(),
            methods: MethodBreakers::default(),
        }
    }

    /// Returns the number of calls in flight, including streams.
    pub(crate) fn in_flight(&self) -> u32 {
        self.timed.load(Ordering::Relaxed) + self.untimed.load(Ordering::Relaxed)
    }

    /// Returns the number of calls in flight whose latency is measured.
    pub(crate) fn timed(&self) -> u32 {
        self.timed.load(Ordering::Relaxed)
    }

    pub(crate) fn begin_untimed(&self) {
        self.untimed.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn end_untimed(&self) {
        self.untimed.fetch_sub(1, Ordering::Relaxed);
    }

    pub(crate) fn begin_timed(&self) {
        self.timed.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn end_timed(&self) {
        self.timed.fetch_sub(1, Ordering::Relaxed);
    }

    /// Records that the worker has responded.
    pub(crate) fn on_answers(&self, now: Time) {
        // If two updates are concurrent, the earlier time may be stored last. The difference is negligible.
        if self.answered_us.load(Ordering::Relaxed) < now.as_micros() {
            self.answered_us.store(now.as_micros(), Ordering::Relaxed);
        }
    }

    /// Returns whether the worker has answered a call that began after `began`. A queue delays all calls, so a call that
    /// was overtaken has waited for reasons of its own, as a long poll does.
    pub(crate) fn has_overtaken(&self, began: Time, now: Time) -> bool {
        let lead = self.latest_answered_start.load(Ordering::Relaxed).wrapping_sub(ticks(began));
        (1..=ticks(now).wrapping_sub(ticks(began))).contains(&lead)
    }

    /// Records the outcome of a call that began at `began`.
    pub(crate) fn on_outcome(&self, began: Time, now: Time, outcome: CallOutcome) {
        if self.has_overtaken(began, now) {
            return self.on_untimed_outcome(began, now, outcome);
        }
        let micros = now.since(began).as_micros() as f32;
        match outcome {
            CallOutcome::Success => {
                self.on_success(began, now);
                self.latest_answered_start.store(ticks(began), Ordering::Relaxed);
                self.latency.observe_response(now, micros, self.pool.typical_us(), self.pool.median.get());
                self.pool.median.observe(micros);
                self.quick_errors.on_success();
            }
            CallOutcome::ErrorResponse => {
                self.on_success(began, now);
                self.observe_unfinished(began, now);
                self.quick_errors.on_error(now, micros, self.pool.typical_us());
            }
            CallOutcome::Failure => {
                self.on_failure(began, now);
                self.observe_unfinished(began, now);
                self.quick_errors.on_error(now, micros, self.pool.typical_us());
            }
            CallOutcome::Overloaded => self.on_refusal(now, micros),
            CallOutcome::Cancelled => self.observe_unfinished(began, now),
        }
    }

    /// Records the latency of a call without a result.
    fn observe_unfinished(&self, began: Time, now: Time) {
        let elapsed = now.since(began).as_micros() as f32;
        let typical = self.pool.typical_us();
        let micros = if self.answered_at() <= began {
            // A worker that has not responded to any call since this one began may be hanging.
            elapsed * SILENT_LATENCY_FACTOR
        } else {
            // The call itself may be the cause, so the latency rises by a limited factor.
            elapsed.min(RISE_MAX * self.latency.get(now, typical).max(typical))
        };
        self.latency.observe_at_least(now, micros, typical);
    }

    /// Records the outcome of a call whose duration says nothing about the worker, such as an upload.
    pub(crate) fn on_untimed_outcome(&self, began: Time, now: Time, outcome: CallOutcome) {
        match outcome {
            CallOutcome::Success | CallOutcome::ErrorResponse => self.on_success(began, now),
            CallOutcome::Failure => self.on_failure(began, now),
            CallOutcome::Overloaded => self.on_refusal(now, 0.0),
            CallOutcome::Cancelled => {}
        }
    }

    fn on_success(&self, began: Time, now: Time) {
        self.on_answers(now);
        self.successes.fetch_add(1, Ordering::Relaxed);
        if self.breaker.on_success(began, now) {
            // Discards latencies from before the recovery, which are obsolete.
            self.latency.reset();
        }
    }

    fn on_failure(&self, began: Time, now: Time) {
        self.failures.fetch_add(1, Ordering::Relaxed);
        self.breaker.on_failure(began, now);
    }

    fn on_refusal(&self, now: Time, micros: f32) {
        self.on_answers(now);
        // A refusal is faster than a response, so it must not lower the latency.
        self.latency.observe_at_least(now, micros, self.pool.typical_us());
        self.refused_ms.store(millis(now).max(1), Ordering::Relaxed);
    }

    /// Returns the factor by which a refusal due to overload reduces the worker's share of the calls. It grows from
    /// 0.001 to 1 within three seconds.
    ///
    /// Without this reduction, a worker that refuses calls would attract most of them, because it has fewer calls in
    /// flight than the others and responds faster.
    pub(crate) fn share_after_refusal(&self, now: Time) -> f32 {
        let refused = self.refused_ms.load(Ordering::Relaxed);
        if refused == 0 {
            return 1.0;
        }
        let age_ms = wrapping_age(millis(now), refused, SKEW_MS);
        let age = age_ms as f32 / REFUSAL_LASTS.as_millis() as f32;
        (age * age * age).clamp(REFUSED_SHARE_MIN, 1.0)
    }

    /// After a reconnect, discards the measured latency, and allows a probe. The old connection may have caused the
    /// latency and the failures, and the worker may have restarted.
    ///
    /// The last refusal still counts. Otherwise, a worker that refuses a call and then disconnects would immediately
    /// attract the next calls.
    pub(crate) fn on_reconnect(&self, now: Time) {
        self.latency.reset();
        self.breaker.on_reconnect(now);
        self.methods.clear();
    }

    /// Records the number of calls from other clients, which the worker reported with a response.
    pub(crate) fn on_load(&self, now: Time, others: u32) {
        self.reported.set_others(now, others, true);
        self.average_load.observe(others);
    }

    /// Returns the average number of calls from other clients, or `None` if the worker has not reported it recently.
    pub(crate) fn average_others(&self, now: Time) -> Option<f32> {
        self.reported.is_prompt(now).then(|| self.average_load.get())
    }

    /// Returns the time of the worker's last response to any call. A call that has just received its response uses this
    /// as its end time, which is cheaper than reading the clock.
    pub(crate) fn answered_at(&self) -> Time {
        Time::from_micros(self.answered_us.load(Ordering::Relaxed))
    }

    pub(crate) fn report(&self, now: Time, report: &LoadReport) {
        self.on_load(now, self.others_of(report));
        self.reported.set_state(report);
        self.draining.store(report.draining, Ordering::Relaxed);
    }

    /// Records a load report that arrived by gossip, which takes a second or more.
    ///
    /// Only the strategies for long calls use the calls in flight from a gossiped report, and only if there is no
    /// recent report that came directly from the worker. A gossiped report does not say whether the worker is draining.
    pub(crate) fn on_gossiped_load(&self, now: Time, report: &LoadReport) {
        if !self.reported.is_prompt(now) {
            self.reported.set_others(now, self.others_of(report), false);
        }
        self.reported.set_state(report);
    }

    /// Returns how many of the reported calls come from other clients.
    fn others_of(&self, report: &LoadReport) -> u32 {
        report.in_flight.saturating_sub(self.in_flight())
    }

    pub(crate) fn is_draining(&self) -> bool {
        self.draining.load(Ordering::Relaxed)
    }

    pub(crate) fn is_unreachable(&self) -> bool {
        self.unreachable.load(Ordering::Relaxed)
    }

    /// Records whether the client is unable to connect to the worker. This does not affect picks, since clients pick
    /// only connected workers.
    pub(crate) fn set_unreachable(&self, unreachable: bool) {
        self.unreachable.store(unreachable, Ordering::Relaxed);
    }

    pub(crate) fn avoid_briefly(&self, now: Time) {
        self.failed_until_us.store((now + FAILURE_REPORT_LASTS).as_micros(), Ordering::Relaxed);
    }

    pub(crate) fn stop_avoiding(&self) {
        self.failed_until_us.store(0, Ordering::Relaxed);
    }

    /// Returns whether the worker has responded to a call in the last second.
    pub(crate) fn has_responded_recently(&self, now: Time) -> bool {
        let at = self.answered_at();
        at > Time::ZERO && now.since(at) < RESPONDED_RECENTLY
    }

    /// Returns the worker's health, given the health that its source reports.
    pub(crate) fn health(&self, published: HealthLevel, breakers: Breakers, now: Time) -> HealthLevel {
        match () {
            () if published == HealthLevel::Draining || self.is_draining() => HealthLevel::Draining,
            () if breakers == Breakers::Obeyed && !self.breaker.is_closed() => HealthLevel::Unavailable,
            () if self.is_avoided(now) => HealthLevel::Unavailable,
            () => published,
        }
    }

    /// Returns whether the application has reported a failure, or its outlier detector has ejected the worker.
    fn is_avoided(&self, now: Time) -> bool {
        let until_us = self.ejection.until_us.load(Ordering::Relaxed).max(self.failed_until_us.load(Ordering::Relaxed));
        now.as_micros() < until_us
    }

    /// Returns the calls in flight from this process, plus the clients that it has recently sent to the worker.
    fn own_load(&self, now: Time) -> f32 {
        self.in_flight() as f32 + self.assignments.get(now)
    }

    /// Counts each recent failure like a call in flight. So an unreliable worker gets calls only while the others are
    /// busy, and the failures of one caller add at most a few calls to their queues.
    #[inline]
    fn own_load_with_failures(&self, now: Time) -> f32 {
        self.own_load(now) + self.breaker.recent_failures(now)
    }

    /// Returns the number of calls at the worker: calls from this process, plus the last reported number of calls from
    /// other clients, weighted by the age of the report.
    pub(crate) fn load(&self, now: Time) -> f32 {
        self.own_load(now) + self.reported.others(now)
    }

    /// Returns the [load](Self::load) with the recent failures, and the calls that have ended quickly with an error.
    pub(crate) fn load_with_errors(&self, now: Time, averages: impl FnOnce() -> PoolAverages) -> f32 {
        let usual = || {
            let averages = averages();
            (averages.latency_us, averages.others_if_unreported)
        };
        self.own_load_with_failures(now) + self.quick_errors.add_to(self.reported.others(now), now, usual)
    }

    /// Returns the factors of the expected latency of a new call. The first is the peak EWMA in microseconds, and the
    /// second the number of calls at the worker.
    pub(crate) fn latency_and_load(&self, now: Time, averages: &PoolAverages) -> (f32, f32) {
        let latency = damp(self.latency.get(now, averages.latency_us), averages.latency_us);
        let others = self.reported.expected_others(now, averages);
        let others = self.quick_errors.add_to(others, now, || (averages.latency_us, averages.others_if_unreported));
        (latency.max(1.0), self.own_load_with_failures(now) + others)
    }
}

/// Returns the lower bits of the time in milliseconds.
pub(super) fn millis(now: Time) -> u32 {
    (now.as_micros() / 1_000) as u32
}

/// Moves a latency towards the pool's average by up to a factor of 2. Among equal workers, differences of this size are
/// noise, and would outweigh the lengths of their queues (BALANCING.md).
fn damp(micros: f32, typical: f32) -> f32 {
    typical.max(micros / DAMPED).min(micros * DAMPED)
}

/// A latency counts as average if it differs from the average by at most this factor.
const DAMPED: f32 = 2.0;
/// The factor by which the time of a call to a silent worker is multiplied, since the call would have taken longer.
const SILENT_LATENCY_FACTOR: f32 = 4.0;

/// How long a worker gets fewer calls after a refusal due to overload. Its share grows with the third power of the
/// time, so that a busy client tries the worker about once a second, and uses its capacity soon after the overload has
/// ended.
const REFUSAL_LASTS: Duration = Duration::from_secs(3);
/// The maximum difference between the clock readings of two threads, in milliseconds.
pub(super) const SKEW_MS: u32 = 1_000;
/// The minimum factor by which a refusal reduces a worker's share of the calls. It applies for the first 0.3 s. If all
/// available workers have refused calls, the factor is ignored.
const REFUSED_SHARE_MIN: f32 = 0.001;

/// How long a response outweighs a suspicion of the failure detector. If the worker fails after the response, the
/// client soon notices that the connection is lost.
const RESPONDED_RECENTLY: Duration = Duration::from_secs(1);

/// How long a reported failure affects load balancing. After this time, the failure detector has determined whether the
/// worker has failed.
const FAILURE_REPORT_LASTS: Duration = Duration::from_secs(5);
