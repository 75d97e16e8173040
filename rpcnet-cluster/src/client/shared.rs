//! The state that a cluster client shares with its channels and tasks.

use std::{sync::Arc, time::Duration};

use arc_swap::ArcSwap;
use parking_lot::{Mutex, RwLock};
use rpcnet::{
    __internal::{
        attempts::ClientRuntime, channel::Properties, connection::HedgePermits, queue::Queue, timing::timeout,
    },
    ClientConfig,
};
use tokio::{
    sync::{Notify, SetOnce},
    task::AbortHandle,
    time::Instant,
};

use super::{
    builder::Settings,
    groups::Groups,
    hedging_by_method::HedgingByMethod,
    missing_methods::MissingMethods,
    observer::{ClientObserver, WorkerEvent},
    queue::LineKey,
    resilience::Resilience,
    verdicts::find,
    worker_group::Group,
};
use crate::{Filter, balance::Worker, dial_in::Registry, discovery::SourceStatus, membership::Time};

/// The handle that a client and its channels share. When the last clone is dropped, the client's tasks end.
pub(super) struct Handle {
    pub(super) shared: Arc<Shared>,
    /// The registrations, if the workers dial in.
    pub(super) registry: Option<Registry>,
    pub(super) connections: AbortHandle,
    pub(super) source: AbortHandle,
    pub(super) runtime: ClientRuntime,
}

/// The state that the tasks of a client share with its [`Handle`].
pub(super) struct Shared {
    pub(super) config: ClientConfig,
    pub(super) properties: Properties,
    pub(super) settings: Settings,
    /// The hedging state of each method, or `None` if hedging is disabled.
    pub(super) hedging: Option<HedgingByMethod>,
    pub(super) clock: Clock,
    /// The queue whose limits the groups share.
    queue: Queue<LineKey>,
    /// Limits the additional attempts to connect, for all workers together.
    pub(super) hedge_permits: HedgePermits,
    /// All workers, as last reported by the source, and failed ones that still answer. Sorted by id.
    pub(super) workers: ArcSwap<Vec<Worker>>,
    pub(super) source: Arc<SourceStatus>,
    groups: RwLock<Groups>,
    /// Locked while the groups are changed.
    groups_lock: Mutex<()>,
    /// Notified when a group was added.
    pub(super) has_added: Notify,
    /// Notified when all groups need an update: some were evicted, or a worker was found to lack a method.
    pub(super) outdated: Notify,
    /// Set when the client should close.
    closing: SetOnce<()>,
    /// Set when the connection manager has ended.
    pub(super) ended: SetOnce<()>,
}

/// Converts instants to the time used by load balancing.
#[derive(Clone, Copy, Debug)]
pub(super) struct Clock {
    started: Instant,
}

impl Clock {
    pub(super) fn now(self) -> Time {
        self.time(Instant::now())
    }

    pub(super) fn time(self, at: Instant) -> Time {
        Time::from_elapsed(at.saturating_duration_since(self.started))
    }
}

impl Shared {
    pub(super) fn new(config: ClientConfig, settings: Settings) -> Self {
        Self {
            hedging: settings.hedging.then(|| HedgingByMethod::new(settings.hedge_share)),
            queue: Queue::of(&config),
            hedge_permits: HedgePermits::new(&config),
            properties: Properties::of(&config),
            config,
            settings,
            clock: Clock { started: Instant::now() },
            workers: ArcSwap::default(),
            source: Arc::default(),
            groups: RwLock::default(),
            groups_lock: Mutex::default(),
            has_added: Notify::new(),
            outdated: Notify::new(),
            closing: SetOnce::new(),
            ended: SetOnce::new(),
        }
    }

    /// Returns the current time for load balancing.
    pub(super) fn now(&self) -> Time {
        self.clock.now()
    }

    pub(super) fn time(&self, at: Instant) -> Time {
        self.clock.time(at)
    }

    /// Records that a worker lacks a method. Calls of this method go to other workers until the connection to this
    /// worker ends.
    pub(super) fn on_missing_method(&self, missing: &MissingMethods, method: u64) {
        if missing.insert(method) {
            self.outdated.notify_one();
        }
    }

    pub(super) fn observer(&self) -> Option<&dyn ClientObserver> {
        self.settings.observer.as_deref()
    }

    pub(super) fn notify_observer(&self, event: &WorkerEvent<'_>) {
        if let Some(observer) = self.observer() {
            observer.on_worker(event);
        }
    }

    /// Returns the group of `filter`, and creates it if necessary. It is not evicted while the caller holds it.
    pub(super) fn group(&self, filter: Filter) -> Arc<Group> {
        let known = self.groups.read().get(&filter);
        known.unwrap_or_else(|| self.add_group(filter))
    }

    fn add_group(&self, filter: Filter) -> Arc<Group> {
        let _groups_lock = self.groups_lock.lock();
        let mut groups = self.groups.write();
        if let Some(group) = groups.get(&filter) {
            return group;
        }
        let workers = self.workers.load();
        if groups.evict(|filter| filter.only_worker().is_some_and(|id| find(&workers, id).is_some())) {
            self.outdated.notify_one();
        }
        let resilience = Resilience::new(&self.settings.resilience, super::random());
        let queue = self.queue.for_route(filter.to_string());
        let group = Arc::new(Group::new(filter, resilience, queue));
        if self.closing.initialized() {
            group.close();
        }
        groups.add(&group);
        self.has_added.notify_one();
        group
    }

    pub(super) fn groups(&self) -> Vec<Arc<Group>> {
        self.groups.read().all()
    }

    /// Returns the groups that were added since the last call.
    pub(super) fn take_added_groups(&self) -> Vec<Arc<Group>> {
        self.groups.write().take_added()
    }

    /// Rejects new calls, and waits until the connection manager has closed all connections. Stops waiting after the
    /// client's timeout plus [`CLOSE_MAX`], in case the manager's runtime is stuck.
    pub(super) async fn close(&self) {
        let _ = self.closing.set(());
        self.close_groups();
        let _ = timeout(self.config.timeout() + CLOSE_MAX, self.ended.wait()).await;
    }

    /// Waits until the client should close.
    pub(super) async fn closing(&self) {
        self.closing.wait().await;
    }

    /// Rejects all further calls.
    pub(super) fn close_groups(&self) {
        // `group` holds the same lock while it creates a group. So a new group is either already in the map, or `group`
        // sees that the client is closing, and closes it.
        let _groups_lock = self.groups_lock.lock();
        self.groups().iter().for_each(|group| group.close());
        self.update_lines();
    }

    /// Runs `update` unless the client is closing, because an update would open the groups again.
    pub(super) fn update_open_groups(&self, update: impl FnOnce()) {
        let _groups_lock = self.groups_lock.lock();
        if !self.closing.initialized() {
            update();
        }
    }

    /// Applies the current workers and their health to the waiting calls.
    pub(super) fn update_lines(&self) {
        self.groups().iter().for_each(|group| group.update_lines(self.clock));
    }
}

impl Drop for Handle {
    fn drop(&mut self) {
        self.source.abort();
        self.connections.abort();
    }
}

/// How long to wait for the connections to close after the last call in flight has timed out.
const CLOSE_MAX: Duration = Duration::from_secs(1);

/// How often to check for open circuit breakers.
pub(super) const BREAKER_CHECK_INTERVAL: Duration = Duration::from_secs(1);
