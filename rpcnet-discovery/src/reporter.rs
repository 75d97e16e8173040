//! Passes the workers of a platform to the cluster client.

use std::{fmt::Display, time::Duration};

use rpcnet_cluster::{WorkerInfo, WorkerSink};

use crate::outage::OutageLog;

/// Passes the workers that a source has found to the cluster client, which keeps the last known ones during an outage.
#[derive(Debug)]
pub(crate) struct Reporter {
    workers: WorkerSink,
    is_truncated: bool,
    outage: OutageLog,
}

impl Reporter {
    /// Creates a reporter. Log messages contain `request`, which describes the requests of the source.
    pub(crate) fn new(request: String, workers: WorkerSink) -> Self {
        Self { workers, is_truncated: false, outage: OutageLog::new(request) }
    }

    /// Replaces the workers, and records a successful request. If there are none, the errors of calls contain
    /// `if_empty`.
    pub(crate) fn set(&mut self, workers: impl IntoIterator<Item = WorkerInfo>, if_empty: &str) {
        let mut workers = workers.into_iter().peekable();
        match workers.peek() {
            Some(_) => self.workers.set(workers.by_ref().take(WORKERS_MAX)),
            None => self.workers.set_empty(format_args!("{}: {if_empty}", self.outage.request())),
        }
        let is_truncated = workers.next().is_some();
        if is_truncated && !self.is_truncated {
            tracing::warn!(request = self.outage.request(), used = WORKERS_MAX, "too many workers: ignoring the rest");
        }
        self.is_truncated = is_truncated;
        self.on_success();
    }

    /// See [`WorkerSink::wait_for_refresh`].
    #[cfg(feature = "dns-srv")]
    pub(crate) async fn wait_for_refresh(&self, interval: Duration) {
        self.workers.wait_for_refresh(interval).await;
    }

    /// Records a successful request.
    pub(crate) fn on_success(&mut self) {
        self.outage.on_success();
    }

    /// Records a failed request, and returns the pause before the next one.
    ///
    /// If no workers were reported yet, this reports an empty list, so that calls fail instead of waiting.
    pub(crate) fn on_failure(&mut self, error: &dyn Display) -> Duration {
        self.workers.set_error(format_args!("cannot get the {}: {error}", self.outage.request()));
        self.outage.on_failure(error)
    }
}

/// The maximum number of workers of a source, which bounds the memory that a faulty platform can use.
pub(crate) const WORKERS_MAX: usize = 10_000;

#[cfg(test)]
mod tests {
    use std::net::{Ipv4Addr, SocketAddr};

    use super::*;

    fn worker(number: u32) -> WorkerInfo {
        WorkerInfo::at(SocketAddr::new(Ipv4Addr::from(number).into(), 7443))
    }

    #[test]
    fn keeps_the_last_known_workers_during_an_outage() {
        let (updates, known) = WorkerSink::channel();
        let mut reporter = Reporter::new("test".into(), updates);
        assert_eq!(*known.borrow(), None);
        reporter.on_failure(&"unreachable");
        assert_eq!(*known.borrow(), Some(vec![]), "calls must not wait");
        reporter.set([worker(1)], "");
        reporter.on_failure(&"unreachable");
        assert_eq!(*known.borrow(), Some(vec![worker(1)]));
    }

    #[test]
    fn limits_the_number_of_workers() {
        let (updates, known) = WorkerSink::channel();
        Reporter::new("test".into(), updates).set((0..).map(worker).take(2 * WORKERS_MAX), "");
        assert_eq!(known.borrow().as_ref().map(Vec::len), Some(WORKERS_MAX));
    }
}
