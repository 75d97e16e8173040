//! Holds back calls that would miss their deadline in the queues of an overloaded server.
//!
//! A request carries a timeout, so the server cannot know how long it has waited in buffers, and serves it after its
//! caller has given up. Only the caller sees that responses are late. If most responses of a method are late, the lane
//! measures their rate. A call is then sent only if the calls ahead of it need at most half of its time, which favours
//! new calls. Timely responses raise that limit, as acknowledgements raise a congestion window.
//!
//! A queue delays all calls. So a quick result shows that the other calls are slow for reasons of their own, as long
//! polls are, and are not in the way.

use std::{collections::BTreeMap, time::Duration};

use tokio::time::Instant;

use crate::proto::Status;

/// The backlogs of the methods that have had a late response recently, keyed by the method's id.
#[derive(Debug, Default)]
pub(super) struct Backlogs(BTreeMap<u64, Backlog>);

#[derive(Debug)]
struct Backlog {
    /// The requests without a response, including expired ones.
    requests: usize,
    /// The number of requests that may be ahead of a call, for each second that it has left.
    limit: Option<f64>,
    sample: Option<Sample>,
    /// The longest timeout of the late calls.
    timeout: Duration,
    last_late: Instant,
    last_held: Instant,
    last_probe: Instant,
}

/// The responses since a late one.
#[derive(Debug)]
struct Sample {
    start: Instant,
    responses: u64,
    late: u64,
}

/// The arrival of a response.
pub(super) struct Answer {
    pub(super) status: Option<Status>,
    /// The time that the call had left when it was sent.
    pub(super) timeout: Duration,
    pub(super) deadline: Instant,
    pub(super) at: Instant,
}

impl Answer {
    /// Returns whether the call has missed its deadline in a queue.
    fn is_late(&self) -> bool {
        match self.status {
            Some(Status::Expired) => true,
            Some(Status::Ok | Status::Application(_) | Status::CancelledBeforeStart) => self.at > self.deadline,
            // A slow handler is stopped at its deadline, and that response needs time to arrive.
            _ => false,
        }
    }

    /// Returns whether a handler's result has arrived within `time` after the request was sent.
    fn has_result_within(&self, time: Duration) -> bool {
        let elapsed = self.at + self.timeout - self.deadline;
        matches!(self.status, Some(Status::Ok | Status::Application(_))) && elapsed < time
    }
}

impl Backlogs {
    #[inline]
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    #[inline]
    pub(super) fn on_request(&mut self, method_id: u64) {
        if let Some(backlog) = self.0.get_mut(&method_id) {
            backlog.requests += 1;
        }
    }

    /// Records that a request was answered or withdrawn.
    pub(super) fn on_request_end(&mut self, method_id: u64) {
        if let Some(backlog) = self.0.get_mut(&method_id) {
            backlog.requests = backlog.requests.saturating_sub(1);
        }
    }

    /// Records a response. `count_requests` returns the number of the method's other requests without a response.
    pub(super) fn on_answer(&mut self, method_id: u64, answer: &Answer, count_requests: impl FnOnce() -> usize) {
        self.0.retain(|_, backlog| !backlog.is_over(answer.at));
        self.on_request_end(method_id);
        if answer.is_late() {
            self.0.entry(method_id).or_insert_with(|| Backlog::new(count_requests(), answer.at)).on_late(answer);
        } else if let Some(backlog) = self.0.get_mut(&method_id) {
            backlog.on_timely(answer);
        }
    }

    /// Returns whether a call must not be sent now.
    pub(super) fn holds_back(&mut self, method_id: u64, deadline: Instant, now: Instant) -> bool {
        let Some(backlog) = self.0.get_mut(&method_id).filter(|backlog| !backlog.is_over(now)) else { return false };
        let seconds_left = deadline.saturating_duration_since(now).as_secs_f64();
        if backlog.limit.is_none_or(|limit| backlog.requests as f64 <= limit * seconds_left) {
            return false;
        }
        // One call in each timeout is sent anyway, to find out whether the limit is wrong.
        if now - backlog.last_probe > backlog.timeout {
            backlog.last_probe = now;
            return false;
        }
        backlog.last_held = now;
        true
    }
}

impl Backlog {
    fn new(requests: usize, now: Instant) -> Self {
        Self {
            requests,
            limit: None,
            sample: None,
            timeout: SAMPLE_TIME_MIN,
            last_late: now,
            last_held: now,
            last_probe: now,
        }
    }

    fn is_over(&self, now: Instant) -> bool {
        now - self.last_late.max(self.last_held) > UNUSED_TIMEOUTS_MAX * self.timeout
            || now - self.last_late > TIMELY_TIMEOUTS_MAX * self.timeout
    }

    fn on_late(&mut self, answer: &Answer) {
        if answer.at - self.last_late > answer.timeout.max(SAMPLE_TIME_MIN) {
            self.sample = None;
        }
        self.last_late = answer.at;
        self.timeout = self.timeout.max(answer.timeout);
        let sample = self.sample.get_or_insert(Sample { start: answer.at, responses: 0, late: 0 });
        sample.responses += 1;
        sample.late += 1;
        let elapsed = answer.at - sample.start;
        if sample.late < LATE_MIN || elapsed < answer.timeout.mul_f64(SAMPLE_SHARE).max(SAMPLE_TIME_MIN) {
            return;
        }
        if sample.late as f64 >= LATE_SHARE_MIN * sample.responses as f64 {
            self.limit = Some(WAIT_SHARE * sample.responses as f64 / elapsed.as_secs_f64());
        }
        self.sample = None;
    }

    fn on_timely(&mut self, answer: &Answer) {
        let one_request = self.timeout.as_secs_f64().recip();
        if answer.has_result_within(self.timeout.mul_f64(QUICK_SHARE)) {
            self.sample = None;
            let harmless = self.requests as f64 * one_request;
            self.limit = self.limit.map(|limit| limit.max(harmless) + one_request);
            return;
        }
        if let Some(sample) = &mut self.sample {
            sample.responses += 1;
        }
        self.limit = self.limit.map(|limit| limit + SLOW_GROWTH * one_request);
    }
}

/// The share of a call's time that the requests ahead of it may take.
const WAIT_SHARE: f64 = 0.5;

/// A sample lasts for this share of a timeout, and at least for this time. The late responses after a pause of the
/// server or the network arrive together, so they set no limit.
const SAMPLE_SHARE: f64 = 0.25;
const SAMPLE_TIME_MIN: Duration = Duration::from_millis(100);

/// The number and the share of late responses with which a sample sets a limit.
const LATE_MIN: u64 = 8;
const LATE_SHARE_MIN: f64 = 0.5;

/// While responses need less than this share of their timeout, the limit doubles in each round trip.
const QUICK_SHARE: f64 = 0.25;

/// The growth for other responses. A lasting overload makes responses late again after about 44 round trips.
const SLOW_GROWTH: f64 = 1.0 / 64.0;

/// A limit ends after this many timeouts without a held call, or after this many without a late response.
const UNUSED_TIMEOUTS_MAX: u32 = 2;
const TIMELY_TIMEOUTS_MAX: u32 = 64;

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);
    const MS: Duration = Duration::from_millis(1);

    /// Answers 100 of 1,100 requests of method 1 just after their deadlines. Also returns the time at the end.
    fn after_late(status: Status, interval: Duration) -> (Backlogs, Instant) {
        let mut backlogs = Backlogs::default();
        let mut at = Instant::now();
        for _ in 0..100 {
            at += interval;
            backlogs.on_answer(1, &Answer { status: Some(status), timeout: SECOND, deadline: at - MS, at }, || 1099);
        }
        (backlogs, at)
    }

    #[test]
    fn holds_back_only_calls_of_the_late_method_that_lack_time() {
        for status in [Status::Ok, Status::Application(None), Status::Expired, Status::CancelledBeforeStart] {
            let (mut backlogs, now) = after_late(status, 10 * MS);
            assert!(backlogs.holds_back(1, now + SECOND, now));
            assert!(!backlogs.holds_back(1, now + 30 * SECOND, now));
            assert!(!backlogs.holds_back(2, now + SECOND, now));
        }
    }

    #[test]
    fn slow_handlers_and_pauses_set_no_limit() {
        for (status, interval) in [(Status::DeadlineExceeded, 10 * MS), (Status::Cancelled, 10 * MS), (Status::Ok, MS)]
        {
            let (mut backlogs, now) = after_late(status, interval);
            assert!(!backlogs.holds_back(1, now + SECOND, now), "{status:?}");
        }
    }

    #[test]
    fn limit_ends_without_further_late_responses() {
        let (mut unused, now) = after_late(Status::Ok, 10 * MS);
        assert!(!unused.holds_back(1, now + 4 * SECOND, now + 3 * SECOND));
        let (mut used, start) = after_late(Status::Ok, 10 * MS);
        let times = (1..100).map(|seconds| start + seconds * SECOND);
        let holds_one_of_two = |now: &Instant| (0..2).any(|_| used.holds_back(1, *now + SECOND, *now));
        assert_eq!(times.filter(holds_one_of_two).count(), TIMELY_TIMEOUTS_MAX as usize);
    }

    fn result_after(time: Duration, at: Instant) -> Answer {
        Answer { status: Some(Status::Ok), timeout: SECOND, deadline: at + SECOND - time, at }
    }

    #[test]
    fn quick_probe_ends_a_limit_that_long_polls_fill() {
        let (mut backlogs, start) = after_late(Status::Ok, 10 * MS);
        let now = start + SECOND;
        assert!(!backlogs.holds_back(1, now + SECOND, now), "the probe");
        assert!(backlogs.holds_back(1, now + SECOND, now));
        backlogs.on_answer(1, &result_after(MS, now), || 1000);
        assert!(!backlogs.holds_back(1, now + SECOND, now));
    }

    #[test]
    fn slow_tail_and_one_stuck_worker_set_no_limit() {
        for (late_of_ten, time_of_others) in [(3, 800 * MS), (9, MS)] {
            let mut backlogs = Backlogs::default();
            let mut now = Instant::now();
            for call in 0..500 {
                now += 10 * MS;
                let time = if call % 10 < late_of_ten { SECOND + MS } else { time_of_others };
                backlogs.on_answer(1, &result_after(time, now), || 1000);
                assert!(!backlogs.holds_back(1, now + SECOND, now), "{late_of_ten} of 10 are late");
            }
        }
    }
}
