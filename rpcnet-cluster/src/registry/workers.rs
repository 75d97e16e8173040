//! A registry of workers, with statistics for choosing among them.

use std::{fmt, sync::Arc};

use arc_swap::{ArcSwap, Guard};
use parking_lot::{Mutex, MutexGuard};
use tokio::time::Instant;

use super::filter::{Filter, FilterError, IntoFilter};
use crate::{
    ClusterMembership, Events, NodeId,
    balance::{
        CandidateOptions, Candidates, LoadBalancingStrategy, PickRequest, Worker, WorkerInfo, WorkerTracker,
        affinity_key,
    },
    membership::Time,
};

/// The workers of a cluster: the members that match a filter, by default `role=worker`.
///
/// Queries reflect the latest [`View`](crate::View). They read an immutable list, and take a lock only to replace it
/// after a change in the cluster. Meanwhile, other threads select workers from the previous list. Cloning is cheap.
///
/// Use a registry to select an address without calling it, for example to assign a worker to a client. For your own
/// calls, prefer a [`ClusterClient`](crate::ClusterClient), which has more recent knowledge of the load.
///
/// The registry makes no calls itself. It knows the load that workers publish by gossip at most once a second, and the
/// calls that are counted with [`Worker::begin_call`] or [`Worker::begin_timed_call`]. When used as the source of a
/// [`ClusterClient`](crate::ClusterClient), it supplies the workers, and its strategy unless the client sets one.
///
/// ```
/// # async fn example(cluster: rpcnet_cluster::ClusterMembership) -> Result<(), Box<dyn std::error::Error>> {
/// use rpcnet_cluster::WorkerRegistry;
///
/// let registry = WorkerRegistry::new(cluster);
/// let worker = registry.select_worker("zone=eu, gpu")?;
/// println!("{} at {}", worker.label(), worker.addr());
/// # Ok(()) }
/// ```
#[derive(Clone)]
pub struct WorkerRegistry {
    shared: Arc<Shared>,
}

struct Shared {
    cluster: ClusterMembership,
    filter: Filter,
    strategy: LoadBalancingStrategy,
    /// The time at which the pool's clock started.
    since: Instant,
    workers: ArcSwap<Workers>,
    pool: Mutex<WorkerTracker>,
}

/// The workers in one view of the cluster, and prepared candidates for recently used filters.
struct Workers {
    /// The version of the view, or 0 before the first one was read.
    version: u64,
    all: Arc<[Worker]>,
    prepared: ArcSwap<Vec<(Filter, Arc<Candidates>)>>,
}

/// The reason why no worker was selected.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum SelectError {
    /// The filter is invalid.
    #[error(transparent)]
    Filter(#[from] FilterError),
    /// No worker matches the filter.
    #[error("no worker matches the filter `{filter}` (known workers: {workers})")]
    #[non_exhaustive]
    NoMatch {
        /// The filter.
        filter: Filter,
        /// The number of workers in the registry.
        workers: usize,
    },
}

impl WorkerRegistry {
    /// Creates a registry of all members with the tag `role=worker`.
    #[doc(alias = "start")]
    pub fn new(cluster: ClusterMembership) -> Self {
        // Parsing can't fail, because this filter is valid.
        Self::build(cluster, "role=worker".parse().unwrap_or_default(), LoadBalancingStrategy::default())
    }

    /// Creates a registry of all members that match `filter`, whether or not they have the tag `role=worker`.
    pub fn of_members(cluster: ClusterMembership, filter: Filter) -> Self {
        Self::build(cluster, filter, LoadBalancingStrategy::default())
    }

    /// Returns a new registry that selects workers with this strategy.
    #[must_use]
    pub fn with_strategy(&self, strategy: LoadBalancingStrategy) -> Self {
        Self::build(self.shared.cluster.clone(), self.shared.filter.clone(), strategy)
    }

    fn build(cluster: ClusterMembership, filter: Filter, strategy: LoadBalancingStrategy) -> Self {
        let pool = Mutex::new(WorkerTracker::new(seed(&cluster)));
        let since = Instant::now();
        let workers = ArcSwap::from_pointee(Workers::default());
        Self { shared: Arc::new(Shared { cluster, filter, strategy, since, workers, pool }) }
    }

    /// Returns all workers, including unhealthy ones, sorted by name.
    #[doc(alias = "workers")]
    pub fn all_workers(&self) -> Vec<Worker> {
        self.shared.tick();
        self.shared.workers().all.to_vec()
    }

    /// Returns the number of workers.
    pub fn worker_count(&self) -> usize {
        self.shared.workers().all.len()
    }

    /// Returns the number of healthy workers.
    pub fn healthy_count(&self) -> usize {
        self.shared.tick();
        self.shared.workers().all.iter().filter(|worker| worker.is_healthy()).count()
    }

    /// Selects a worker that matches `filter`, with the registry's strategy.
    ///
    /// The selection counts as one call to the worker at once, so that a burst of clients is spread. Its weight decays
    /// with a time constant of 1 s. [`Worker::begin_call`] and [`Worker::begin_timed_call`] replace it with their call.
    ///
    /// Suspected, degraded and failing workers are avoided as long as at least half of the workers are healthy, and
    /// draining ones as long as there are others. The first selection with a filter after a change in the cluster
    /// prepares the candidates, and later selections reuse them. A filter that is passed as a string is parsed each
    /// time.
    ///
    /// # Errors
    ///
    /// Returns an error if the filter is invalid, or no worker matches it.
    pub fn select_worker(&self, filter: impl IntoFilter) -> Result<Worker, SelectError> {
        let filter = filter.into_filter()?;
        let workers = self.shared.recent_workers();
        let now = self.shared.now();
        let picked = workers.prepared(&filter).pick_or_fallback(&self.shared.strategy, &PickRequest::new(now)).cloned();
        let worker = picked.ok_or_else(|| SelectError::NoMatch { filter, workers: workers.all.len() })?;
        worker.stats().assignments.add(now);
        Ok(worker)
    }

    /// Returns the strategy for selecting workers.
    pub fn strategy(&self) -> LoadBalancingStrategy {
        self.shared.strategy
    }

    /// Reports that a call to this worker has failed. The registry prefers other workers for five seconds, or until the
    /// cluster sees the failed worker recover. This does not affect membership, since a worker that fails calls can
    /// still be alive.
    pub fn report_failure(&self, id: &NodeId) {
        if let Some(worker) = self.shared.workers().get(id) {
            worker.avoid_briefly(self.shared.now());
        }
    }

    pub(crate) fn cluster(&self) -> &ClusterMembership {
        &self.shared.cluster
    }

    /// Returns the filter that selects the registry's workers.
    pub(crate) fn workers_filter(&self) -> &Filter {
        &self.shared.filter
    }

    /// Subscribes to all cluster events that occur from now on, including those about nodes that are not workers.
    #[doc(alias = "subscribe")]
    pub fn subscribe_to_cluster(&self) -> Events {
        self.shared.cluster.subscribe()
    }
}

impl Shared {
    /// Returns the workers in the latest view.
    fn workers(&self) -> Guard<Arc<Workers>> {
        if self.workers.load().version != self.cluster.view_version() {
            self.refresh(self.pool.lock());
        }
        self.workers.load()
    }

    /// Returns the workers in the latest view, or in the previous one while another thread reads the latest.
    fn recent_workers(&self) -> Guard<Arc<Workers>> {
        let workers = self.workers.load();
        if workers.version == self.cluster.view_version() {
            return workers;
        }
        match self.pool.try_lock() {
            Some(pool) => self.refresh(pool),
            None if workers.version == 0 => return self.workers(),
            None => return workers,
        }
        self.workers.load()
    }

    /// Reads the list of workers from the latest view. The lock ensures that an older list never replaces a newer one.
    fn refresh(&self, mut pool: MutexGuard<'_, WorkerTracker>) {
        let view = self.cluster.view();
        let before = self.workers.load();
        if view.version() == before.version {
            return;
        }
        let members = view.members().filter(|node| self.filter.matches(&node.tags));
        let all = pool.set_workers(self.now(), members.map(|node| WorkerInfo::from(&**node)));
        for worker in all.iter().filter(|worker| !worker.info().suspect) {
            // The cluster has seen the worker recover, so earlier failures no longer count.
            if before.get(worker.id()).is_none_or(|before| before.info().suspect) {
                worker.stop_avoiding();
            }
        }
        self.workers.store(Arc::new(Workers { version: view.version(), all, ..Workers::default() }));
    }

    fn now(&self) -> Time {
        Time::from_elapsed(self.since.elapsed())
    }

    fn tick(&self) {
        self.pool.lock().advance_time(self.now());
    }
}

impl Workers {
    fn get(&self, id: &NodeId) -> Option<&Worker> {
        self.all.binary_search_by(|worker| worker.id().cmp(id)).ok().map(|index| &self.all[index])
    }

    fn prepared(&self, filter: &Filter) -> Arc<Candidates> {
        let find = |prepared: &[(Filter, Arc<Candidates>)]| {
            prepared.iter().find(|(known, _)| known == filter).map(|(_, candidates)| Arc::clone(candidates))
        };
        if let Some(candidates) = find(&self.prepared.load()) {
            return candidates;
        }
        let candidates = Arc::new(Candidates::from_matching(&self.all, filter, &CandidateOptions::default()));
        self.prepared.rcu(|prepared| {
            let kept = prepared.iter().rev().take(PREPARED_MAX - 1).rev().cloned();
            kept.chain([(filter.clone(), Arc::clone(&candidates))]).collect::<Vec<_>>()
        });
        candidates
    }
}

impl Default for Workers {
    fn default() -> Self {
        Self { version: 0, all: Arc::new([]), prepared: ArcSwap::default() }
    }
}

impl fmt::Debug for WorkerRegistry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("WorkerRegistry").field("workers", &self.shared.workers.load().all).finish_non_exhaustive()
    }
}

/// Returns a seed that differs between nodes, so that they don't make the same choices.
fn seed(cluster: &ClusterMembership) -> u64 {
    affinity_key(cluster.local_node_id().as_str())
}

/// The maximum number of filters with prepared candidates. The most recent ones are kept. Limited because a program may
/// generate filters.
const PREPARED_MAX: usize = 32;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ClusterConfig;

    /// Returns a registry with two workers, and stops the clock.
    async fn two_workers() -> (WorkerRegistry, ClusterMembership) {
        let start = async |name: &str| {
            let config = ClusterConfig::builder().with_node_id(name).with_tag("role", "worker").build();
            ClusterMembership::new(config.expect("valid")).await.expect("a free port")
        };
        let one = start("one").await;
        let other = start("other").await;
        other.join([one.to_seed()]).await.expect("it runs");
        one.wait_until(|view| view.members().count() == 2).await.expect("it runs");
        tokio::time::pause();
        (WorkerRegistry::new(one), other)
    }

    #[tokio::test]
    async fn burst_of_assignments_evens_out_the_load() {
        use LoadBalancingStrategy::{Affinity, LeastRequest, PeakEwma, ZoneAware};
        let (registry, _other) = two_workers().await;
        for strategy in [LeastRequest, PeakEwma, ZoneAware, Affinity] {
            let registry = registry.with_strategy(strategy);
            let busy = registry.all_workers().remove(0);
            let _streams: Vec<_> = (0..8).map(|_| busy.begin_call()).collect();
            let selected = (0..100).map(|_| registry.select_worker("").expect("two workers"));
            assert_eq!(selected.filter(|worker| worker.id() == busy.id()).count(), 46, "{strategy:?}");
        }
    }

    #[tokio::test]
    async fn counted_call_replaces_its_assignment() {
        let (registry, _other) = two_workers().await;
        let busy = registry.all_workers().remove(0);
        let _stream = busy.begin_call();
        for _ in 0..100 {
            let worker = registry.select_worker("").expect("two workers");
            assert_ne!(worker.id(), busy.id());
            drop(worker.begin_call());
        }
    }

    #[tokio::test]
    async fn workers_are_selected_from_the_previous_list_while_it_is_replaced() {
        let config = ClusterConfig::builder().with_node_id("worker").with_tag("role", "worker").build();
        let cluster = ClusterMembership::new(config.expect("valid")).await.expect("a free port");
        let registry = WorkerRegistry::new(cluster.clone());
        assert!(registry.select_worker("").is_ok());
        cluster.set_tag("role", "director").expect("short");
        cluster.wait_until(|view| view.local().tags.get("role") == Some("director")).await.expect("it runs");
        let replaced = registry.shared.pool.lock();
        assert!(registry.select_worker("").is_ok());
        drop(replaced);
        assert!(registry.select_worker("").is_err());
    }
}
