//! Decides when an endpoint checks for packets repeatedly instead of sleeping.
//!
//! On a fast network, a response can arrive sooner than the system can wake a sleeping thread. Linux has a similar
//! feature for network drivers, `net.core.busy_poll`.

use std::time::{Duration, Instant};

/// Limits the time that an endpoint spends on busy polling.
///
/// Before the endpoint sleeps, it polls busily for a short time. This attempt fails if no packet arrives. After a
/// failure, the endpoint skips the next attempts, and their number doubles with each further failure (exponential
/// backoff). So an endpoint whose peers usually respond later spends nearly no time on busy polling.
#[derive(Debug, Default)]
pub(super) struct BusyPolling {
    /// The maximum duration of busy polling before the endpoint sleeps. Zero disables busy polling.
    duration: Duration,
    /// How many more times the endpoint sleeps without busy polling.
    skips: u32,
    skips_after_failure: u32,
}

impl BusyPolling {
    pub(super) fn new(duration: Duration) -> Self {
        Self { duration, skips: 0, skips_after_failure: 1 }
    }

    /// Starts an attempt to receive packets by busy polling. Returns the time at which it must end, or `None` if the
    /// endpoint should sleep.
    ///
    /// This uses the system's clock. Tokio's clock can be paused, and then the attempt would never end.
    pub(super) fn start(&mut self) -> Option<Instant> {
        if self.duration.is_zero() {
            return None;
        }
        if self.skips > 0 {
            self.skips -= 1;
            return None;
        }
        Some(Instant::now() + self.duration)
    }

    /// Records that a packet arrived during an attempt.
    pub(super) fn succeed(&mut self) {
        self.skips_after_failure = 1;
    }

    /// Records that an attempt ended before a packet arrived.
    pub(super) fn fail(&mut self) {
        self.skips = self.skips_after_failure;
        self.skips_after_failure = (2 * self.skips_after_failure).min(SKIPS_MAX);
    }
}

/// The maximum number of attempts to skip after a failure. If all attempts fail, the endpoint polls busily only before
/// 0.1% of its sleeps.
const SKIPS_MAX: u32 = 1024;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failures_make_attempts_rare_until_one_succeeds() {
        let mut polling = BusyPolling::new(Duration::from_micros(50));
        let mut attempts = 0;
        for _ in 0..100_000 {
            if polling.start().is_some() {
                attempts += 1;
                polling.fail();
            }
        }
        assert!(attempts < 120, "{attempts}");
        while polling.start().is_none() {}
        polling.succeed();
        assert!(polling.start().is_some());
    }

    #[test]
    fn is_disabled_by_default() {
        assert!(BusyPolling::default().start().is_none());
    }
}
