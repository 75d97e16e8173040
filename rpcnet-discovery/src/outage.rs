//! Logs outages of a platform such as etcd, and determines the pauses between requests to it.

use std::{fmt::Display, time::Duration};

use tokio::time::Instant;

/// Logs the beginning and the end of outages, but not each failed request.
#[derive(Debug)]
pub(crate) struct OutageLog {
    /// The description of the requests, such as "SRV records of _rpc._udp.example.com".
    request: String,
    current: Option<Outage>,
}

/// A period in which requests failed. It ends when none has failed for some seconds.
#[derive(Debug)]
struct Outage {
    began: Instant,
    failures: u32,
    /// The time of the first success after the last failure.
    recovered: Option<Instant>,
}

impl OutageLog {
    pub(crate) fn new(request: String) -> Self {
        Self { request, current: None }
    }

    pub(crate) fn request(&self) -> &str {
        &self.request
    }

    /// Records a successful request. The current outage ends only if no request fails in the next 5 s.
    ///
    /// So the pauses between requests keep growing even if some of the requests succeed during the outage.
    pub(crate) fn on_success(&mut self) {
        if let Some(outage) = &mut self.current {
            outage.recovered.get_or_insert_with(Instant::now);
            self.end_outage();
        }
    }

    /// Ends the current outage if no request has failed for [`STABLE_TIME`] after a success.
    fn end_outage(&mut self) {
        let has_ended = |outage: &mut Outage| outage.recovered.is_some_and(|at| at.elapsed() >= STABLE_TIME);
        if let Some(Outage { began, failures, recovered }) = self.current.take_if(has_ended) {
            let seconds = recovered.map(|at| at.duration_since(began).as_secs());
            tracing::info!(request = self.request, failures, seconds, "service discovery has recovered");
        }
    }

    /// Records a failed request, and returns the pause before the next one, which is at most 10 s.
    pub(crate) fn on_failure(&mut self, error: &dyn Display) -> Duration {
        self.end_outage();
        let outage = self.current.get_or_insert_with(|| Outage { began: Instant::now(), failures: 0, recovered: None });
        outage.recovered = None;
        if outage.failures == 0 {
            tracing::warn!(request = self.request, %error, "service discovery failed: retrying");
        }
        let doublings = outage.failures.min(16);
        outage.failures = outage.failures.saturating_add(1);
        // Random, so that the clients of a restarted platform do not all return at the same time.
        (RETRY_PAUSE_MIN * (1 << doublings)).min(RETRY_PAUSE_MAX).mul_f64(rand::random_range(0.5..1.0))
    }
}

/// Returns the messages of an error and its causes, without repetitions.
#[cfg(any(feature = "etcd", feature = "kubernetes-any-version"))]
pub(crate) fn describe(error: &dyn std::error::Error) -> String {
    let mut message = error.to_string();
    let mut cause = error.source();
    while let Some(error) = cause {
        let text = error.to_string();
        if !message.ends_with(&text) {
            message = format!("{message}: {text}");
        }
        cause = error.source();
    }
    message
}

/// The pause after a successful request, which limits the load if the platform ends each watch immediately.
#[cfg(any(feature = "etcd", feature = "kubernetes-any-version"))]
pub(crate) const REQUEST_PAUSE: Duration = Duration::from_millis(100);

/// The time without failed requests after which an outage has ended.
const STABLE_TIME: Duration = Duration::from_secs(5);

const RETRY_PAUSE_MIN: Duration = Duration::from_millis(200);
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(10);

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn pauses_grow_until_requests_succeed_for_some_seconds() {
        let mut log = OutageLog::new("test".into());
        assert!(log.on_failure(&"unreachable") < RETRY_PAUSE_MIN);
        let fail = |_| {
            log.on_success();
            log.on_failure(&"unreachable")
        };
        let pauses: Vec<_> = (0..100).map(fail).collect();
        assert!(pauses[50..].iter().all(|pause| (RETRY_PAUSE_MAX / 2..RETRY_PAUSE_MAX).contains(pause)));
        log.on_success();
        advance(STABLE_TIME).await;
        assert!(log.on_failure(&"unreachable") < RETRY_PAUSE_MIN);
    }
}
