//! Keeps an overloaded method from starting only the calls that are about to expire.
//!
//! Under lasting overload, each call reaches the front of a queue just before its deadline, and its response is late.
//! So once a call has expired in a queue, those in the last quarter of their time go to its end, once. This only
//! reorders them: they still run if the queue shrinks in time.

use std::sync::atomic::{AtomicBool, Ordering};

use tokio::time::Instant;

/// Whether a queue of calls that have not started is too long for their deadlines.
#[derive(Debug, Default)]
pub(super) struct Backlog {
    is_overloaded: AtomicBool,
}

/// The time that a call has for its wait and its handler.
#[derive(Clone, Copy, Debug)]
pub(super) struct TimeLimit {
    pub(super) queued_at: Instant,
    pub(super) deadline: Instant,
}

impl TimeLimit {
    fn has_used(self, share: f64) -> bool {
        self.queued_at.elapsed() >= self.deadline.saturating_duration_since(self.queued_at).mul_f64(share)
    }
}

impl Backlog {
    /// Waits in the queue that `acquire` joins, and returns its permit.
    pub(super) async fn wait<F: Future>(&self, limit: Option<TimeLimit>, acquire: impl Fn() -> F) -> F::Output {
        let Some(limit) = limit else { return acquire().await };
        let _waiting = Waiting { backlog: self, limit };
        let permit = acquire().await;
        if !self.is_overloaded.load(Ordering::Relaxed) {
            return permit;
        }
        if !limit.has_used(TIMELY_SHARE) {
            self.is_overloaded.store(false, Ordering::Relaxed);
        }
        if !limit.has_used(LATE_SHARE) {
            return permit;
        }
        drop(permit);
        acquire().await
    }
}

/// A guard that records a call which leaves the queue at its deadline.
struct Waiting<'a> {
    backlog: &'a Backlog,
    limit: TimeLimit,
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        if self.limit.has_used(EXPIRED_SHARE) {
            self.backlog.is_overloaded.store(true, Ordering::Relaxed);
        }
    }
}

/// Shares of a call's time. The overload is over when a call starts within the first. The last is below 1, because the
/// caller's cancellation can arrive before the deadline.
const TIMELY_SHARE: f64 = 0.5;
const LATE_SHARE: f64 = 0.75;
const EXPIRED_SHARE: f64 = 0.95;

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use futures::future::join_all;
    use tokio::{
        sync::Semaphore,
        time::{sleep, timeout_at},
    };

    use super::*;

    const SERVICE_TIME: Duration = Duration::from_millis(10);
    const TIMEOUT: Duration = Duration::from_secs(1);

    /// Makes a call after each of the `delays` on a server with one core. Returns the number of timely responses.
    async fn successes(backlog: &Backlog, delays: impl Iterator<Item = Duration>) -> usize {
        let core = Semaphore::new(1);
        let call = async |delay| {
            sleep(delay).await;
            let limit = TimeLimit { queued_at: Instant::now(), deadline: Instant::now() + TIMEOUT };
            let Ok(_core) = timeout_at(limit.deadline, backlog.wait(Some(limit), || core.acquire())).await else {
                return false;
            };
            sleep(SERVICE_TIME).await;
            Instant::now() < limit.deadline
        };
        join_all(delays.map(call)).await.into_iter().filter(|is_timely| *is_timely).count()
    }

    #[tokio::test(start_paused = true)]
    async fn overloaded_server_keeps_answering_in_time() {
        const CAPACITY: u32 = 2_000;
        for percent in [150, 300, 600] {
            let delays = (0..CAPACITY * percent / 100).map(|call| SERVICE_TIME * call * 100 / percent);
            let successes = successes(&Backlog::default(), delays).await;
            assert!(successes >= CAPACITY as usize * 9 / 10, "{successes} at a load of {percent}%");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn burst_that_fits_its_timeout_keeps_its_order_also_after_an_overload() {
        let backlog = Backlog::default();
        assert!(successes(&backlog, (0..200).map(|_| Duration::ZERO)).await < 100);
        let burst = (0..90).map(|_| Duration::ZERO);
        let steady = (1..=100).map(|call| 2 * call * SERVICE_TIME);
        assert_eq!(successes(&backlog, burst.chain(steady)).await, 190);
    }
}
