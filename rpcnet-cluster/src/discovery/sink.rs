//! The link between a source of workers and its client.

use std::{
    fmt::{self, Display},
    sync::{
        Arc, OnceLock,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use parking_lot::Mutex;
use rpcnet::ClientConfig;
use tokio::{
    sync::{Notify, watch},
    time::{sleep, timeout},
};

use crate::{ClusterMembership, View, balance::WorkerInfo, node_state::NodeState};

/// The sender through which a [`WorkerSource`](super::WorkerSource) reports its workers.
#[derive(Debug)]
pub struct WorkerSink {
    workers: watch::Sender<Option<Vec<WorkerInfo>>>,
    pub(crate) status: Arc<SourceStatus>,
}

/// The state that a source shares with its client, apart from the workers.
#[derive(Default)]
pub(crate) struct SourceStatus {
    problem: Mutex<Option<String>>,
    refresh: Notify,
    /// The node whose view the source follows, if it uses gossip.
    node: OnceLock<Arc<NodeState>>,
    /// The version of the latest view that the source has reported.
    reported: AtomicU64,
    /// Notified when `reported` has changed, which the list of workers may not have.
    pub(crate) has_reported: Notify,
    /// The settings of the client.
    pub(crate) config: OnceLock<ClientConfig>,
}

impl fmt::Debug for SourceStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SourceStatus").field("problem", &self.problem).finish_non_exhaustive()
    }
}

// A panic cannot leave the status half changed.
impl std::panic::RefUnwindSafe for SourceStatus {}

impl SourceStatus {
    /// Asks the source to look for workers, because one was lost.
    pub(crate) fn request_refresh(&self) {
        self.refresh.notify_one();
    }

    /// Returns whether the source removes workers that stop answering gossip.
    pub(crate) fn uses_gossip(&self) -> bool {
        self.node.get().is_some()
    }

    /// Returns the current view, which the source may not have reported yet.
    pub(crate) fn view(&self) -> Option<Arc<View>> {
        self.node.get().map(|node| node.view())
    }

    /// Returns the version of the current view, or 0 without gossip.
    pub(crate) fn view_version(&self) -> u64 {
        self.node.get().map_or(0, |node| node.view_version())
    }

    /// Returns the version of a view that the list of workers includes. Read it before the list.
    pub(crate) fn reported_version(&self) -> u64 {
        self.reported.load(Ordering::Acquire)
    }

    /// Returns the reason why the source's list is empty or may be outdated.
    pub(crate) fn problem(&self) -> Option<String> {
        self.problem.lock().clone()
    }
}

/// The receiver of the workers that a source reports.
pub(crate) type KnownWorkers = watch::Receiver<Option<Vec<WorkerInfo>>>;

impl WorkerSink {
    /// Creates a sender and its receiver, for tests that run a source without a client. The received value is `None`
    /// until the first report.
    pub fn channel() -> (Self, watch::Receiver<Option<Vec<WorkerInfo>>>) {
        Self::with_status(Arc::default())
    }

    pub(crate) fn with_status(status: Arc<SourceStatus>) -> (Self, KnownWorkers) {
        let (workers, receiver) = watch::channel(None);
        (Self { workers, status }, receiver)
    }

    /// Reports that there are no workers. The errors of calls contain `reason`, until the next report.
    pub fn set_empty(&self, reason: impl Display) {
        *self.status.problem.lock() = Some(reason.to_string());
        self.replace([]);
    }

    /// Reports that the source has failed to get the workers. The client keeps the last known ones, and calls stop
    /// waiting for a first report. The errors of calls that find no worker contain `error`, until the next report.
    pub fn set_error(&self, error: impl Display) {
        *self.status.problem.lock() = Some(error.to_string());
        if self.workers.borrow().is_none() {
            self.replace([]);
        }
    }

    /// Waits for `interval`, for a source that polls. Returns earlier, but not within a second, if the client has lost
    /// a worker.
    ///
    /// # Cancel safety
    ///
    /// Cancel safe.
    pub async fn wait_for_refresh(&self, interval: Duration) {
        sleep(interval.min(REFRESH_INTERVAL_MIN)).await;
        let _ = timeout(interval.saturating_sub(REFRESH_INTERVAL_MIN), self.status.refresh.notified()).await;
    }

    /// Replaces all workers. If several workers have the same name, the first one is used.
    pub fn set(&self, workers: impl IntoIterator<Item = WorkerInfo>) {
        *self.status.problem.lock() = None;
        self.replace(workers);
    }

    /// Lets the client compare its workers with the view of `node`, until the guard is dropped.
    pub(super) fn follow(&self, node: &ClusterMembership) -> Following<'_> {
        // A sink has only one source.
        let _ = self.status.node.set(node.state());
        Following(self)
    }

    /// Tells the client that the reported workers include the changes up to this version of the view.
    pub(super) fn set_view_version(&self, version: u64) {
        self.status.reported.store(version, Ordering::Release);
        self.status.has_reported.notify_one();
    }

    fn replace(&self, workers: impl IntoIterator<Item = WorkerInfo>) {
        let mut workers: Vec<_> = workers.into_iter().collect();
        workers.sort_by(|one, other| one.id.cmp(&other.id));
        workers.dedup_by(|one, other| one.id == other.id);
        self.workers.send_if_modified(|known| {
            let changed = known.as_ref() != Some(&workers);
            if changed {
                *known = Some(workers);
            }
            changed
        });
    }
}

/// A guard for a source that reports each view.
pub(super) struct Following<'a>(&'a WorkerSink);

impl Drop for Following<'_> {
    fn drop(&mut self) {
        // No call must wait for another report.
        self.0.set_view_version(u64::MAX);
    }
}

/// The minimum time between two lookups that failures cause. Calls wait twice as long for a worker that was lost.
const REFRESH_INTERVAL_MIN: Duration = Duration::from_secs(1);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ignores_duplicate_workers_and_unchanged_lists() {
        let (updates, mut known) = WorkerSink::channel();
        let info = |port: u16| WorkerInfo::at(([127, 0, 0, 1], port).into());
        let mut twin = info(1);
        twin.draining = true;
        updates.set([info(2), info(1), twin]);
        assert_eq!(known.borrow_and_update().as_deref(), Some(&[info(1), info(2)][..]));
        updates.set([info(1), info(2)]);
        assert!(!known.has_changed().expect("it lives"));
        updates.set([]);
        assert!(known.has_changed().expect("it lives"));
    }
}
