//! The task that connects to all workers that match at least one filter.

use std::{
    collections::HashSet,
    mem,
    sync::{Arc, Weak},
};

use futures::future::{OptionFuture, join_all};
use rpcnet::{
    __internal::{connection::Connection, random::RepeatableMap},
    Executed,
};
use tokio::{
    sync::{Notify, mpsc},
    task::AbortHandle,
    time::{Instant, MissedTickBehavior, interval, sleep_until},
};

use super::{
    connection::{ConnectionEvent, ConnectionState, Connector, Endpoint, WorkerListener},
    first_attempts::FirstAttempts,
    groups::Changes,
    observer::WorkerEvent,
    shared::{BREAKER_CHECK_INTERVAL, Shared},
    verdicts::{find, matching},
    worker_group::{Group, Unconnected},
};
use crate::{
    NodeId,
    balance::{CandidateOptions, Worker, WorkerTracker},
    change_log::log_change,
    discovery::{KnownWorkers, pause_after_update},
};

/// Manages the statistics and connections of all workers, and updates the groups from which calls pick a worker.
pub(super) struct ConnectionManager {
    pub(super) shared: Arc<Shared>,
    known: KnownWorkers,
    /// Whether a list of the source has been applied. `known` may already hold one that has not.
    has_list: bool,
    /// The version of a view of the cluster that the applied list includes.
    view_version: u64,
    changes: Changes,
    /// Until then, the changes of connections are collected.
    pause_ends_at: Instant,
    pool: WorkerTracker,
    /// The workers that were ejected at the last check, because too many of their calls had failed.
    ejected: HashSet<NodeId>,
    pub(super) workers: Vec<Worker>,
    connections: RepeatableMap<NodeId, ManagedConnection>,
    /// Includes absent workers, so that a node can't reset its backoff by leaving the cluster and joining again.
    first_attempts: RepeatableMap<NodeId, FirstAttempts>,
    /// The established connections, and released ones that still have calls in flight.
    pub(super) open: Vec<(NodeId, Weak<Connection>)>,
    /// The id that was assigned to the last new connection.
    last_id: u64,
    /// Events that the observer has not seen yet.
    unreported: Vec<ConnectionEvent>,
    events: (mpsc::Sender<ConnectionEvent>, mpsc::Receiver<ConnectionEvent>),
}

/// A connection that is re-established after a loss. When dropped, it accepts no new calls and closes after the last
/// one.
struct ManagedConnection {
    endpoint: Endpoint,
    /// An id that is unique within this client.
    id: u64,
    state: ConnectionState,
    /// How many times the connection was established. If more than once, the server may be a newer run of the worker,
    /// which the source has not reported yet.
    connections: usize,
    task: Option<AbortHandle>,
    retry_now: Arc<Notify>,
}

impl ConnectionManager {
    pub(super) fn new(shared: Arc<Shared>, known: KnownWorkers, pool: WorkerTracker) -> Self {
        let events = mpsc::channel(EVENTS_MAX);
        Self {
            shared,
            known,
            has_list: false,
            view_version: 0,
            changes: Changes::default(),
            pause_ends_at: Instant::now(),
            pool,
            ejected: HashSet::new(),
            workers: Vec::new(),
            connections: RepeatableMap::default(),
            first_attempts: RepeatableMap::default(),
            open: Vec::new(),
            last_id: 0,
            unreported: Vec::new(),
            events,
        }
    }

    /// Runs until dropped or until the client is closed.
    pub(super) async fn run(mut self) {
        let mut breaker_check = interval(BREAKER_CHECK_INTERVAL);
        breaker_check.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let shared = Arc::clone(&self.shared);
        let mut source_lives = true;
        // `None` while the groups are current.
        let mut update_at = None;
        loop {
            tokio::select! {
                changed = self.known.changed(), if source_lives => match changed {
                    Ok(()) => self.on_workers_changed(),
                    // The source has ended, so the client keeps using the last known workers.
                    Err(_) => { source_lives = false; continue; }
                },
                () = shared.source.has_reported.notified() => {
                    if self.view_version == shared.source.reported_version() { continue; }
                    self.on_workers_changed();
                }
                Some(event) = self.events.1.recv() => {
                    let mut changes = self.on_connection_event(event);
                    while let Ok(event) = self.events.1.try_recv() {
                        changes |= self.on_connection_event(event);
                    }
                    if !changes && update_at.is_none() { self.report_events(); continue; }
                    if shared.source.uses_gossip() && self.workers.iter().any(|worker| worker.info().is_declared_failed) {
                        self.on_workers_changed();
                    }
                }
                () = shared.has_added.notified() => { self.fill_added_groups(); continue; }
                () = shared.outdated.notified() => self.changes = Changes::All,
                Some(()) = OptionFuture::from(update_at.map(sleep_until)) => {}
                () = shared.closing() => return self.close().await,
                _ = breaker_check.tick() => {
                    self.check_for_ejections();
                    shared.update_lines();
                    continue;
                }
            }
            update_at = Some(self.pause_ends_at).filter(|end| Instant::now() < *end);
            if update_at.is_none() {
                self.update_groups();
                self.report_events();
                self.pause_ends_at = Instant::now() + pause_after_update(self.workers.len());
            }
        }
    }

    /// Rejects new calls, and closes the connections after the calls in flight have finished.
    async fn close(mut self) {
        // From here on, only calls hold connections.
        self.shared.close_groups();
        self.events.1.close();
        while let Ok(event) = self.events.1.try_recv() {
            self.on_connection_event(event);
        }
        self.unreported.clear();
        let open: Vec<_> = self.open.iter().filter_map(|(_, open)| open.upgrade()).collect();
        self.connections.clear();
        let limit = self.shared.config.timeout();
        let reason = super::closed().with_executed(Executed::Maybe);
        join_all(open.into_iter().map(|connection| connection.close_gracefully(limit, &reason))).await;
    }

    /// Applies the current list of workers from the source.
    fn on_workers_changed(&mut self) {
        // A worker that the client lists must be in its groups.
        self.pause_ends_at = Instant::now();
        self.view_version = self.shared.source.reported_version();
        let infos = self.known.borrow_and_update().clone();
        // Each snapshot tells whether there is a list, and from which view of the cluster.
        if mem::replace(&mut self.has_list, infos.is_some()) != self.has_list || self.shared.source.uses_gossip() {
            self.changes = Changes::All;
        }
        let infos = self.apply_verdicts(infos.unwrap_or_default());
        let mut old = mem::take(&mut self.connections);
        for info in &infos {
            let endpoint = Endpoint::of(info);
            let connection = match old.remove(&info.id) {
                Some(connection) if connection.endpoint == endpoint => connection,
                before => {
                    if let Some(connection) = before.filter(|connection| connection.is_replaced_by(&endpoint)) {
                        connection.end();
                    }
                    ManagedConnection::new(endpoint, &mut self.last_id)
                }
            };
            let before = find(&self.workers, info.id.as_str()).map(Worker::info);
            if before != Some(info) {
                before.into_iter().chain([info]).for_each(|info| self.changes.add(info));
            }
            if before.is_some_and(|before| before.suspect && !info.suspect) {
                // The worker has responded to the failure detector again, so it is worth connecting immediately.
                connection.retry_now.notify_one();
            }
            self.connections.insert(info.id.clone(), connection);
        }
        for (id, connection) in old {
            self.note_change(&id);
            if connection.task.is_some() {
                log_change!(INFO, "worker removed: its source no longer lists it", worker = %id);
            }
            self.shared.notify_observer(&WorkerEvent::Removed { worker: &id });
            drop(connection);
        }
        if self.first_attempts.len() > 2 * self.connections.len() + 64 {
            self.first_attempts.retain(|id, _| self.connections.contains_key(id));
        }
        self.workers = self.pool.set_workers(self.shared.now(), infos).to_vec();
        self.shared.workers.store(Arc::new(self.usable_workers()));
    }

    fn note_change(&mut self, id: &NodeId) {
        if let Some(worker) = find(&self.workers, id.as_str()) {
            self.changes.add(worker.info());
        }
    }

    pub(super) fn state_of(&self, worker: &NodeId) -> &ConnectionState {
        self.connections.get(worker).map_or(&ConnectionState::Idle, |connection| &connection.state)
    }

    /// Applies a connection event, and returns whether the groups need an update. A repetition of the same failure
    /// needs no update.
    fn on_connection_event(&mut self, event: ConnectionEvent) -> bool {
        let connections = self.connections.len();
        let Some(connection) =
            self.connections.get_mut(&event.worker).filter(|connection| connection.id == event.connection_id)
        else {
            return false;
        };
        let changes = match (&connection.state, &event.state) {
            (ConnectionState::Unreachable(before), ConnectionState::Unreachable(now)) => {
                before.to_string() != now.to_string()
            }
            _ => true,
        };
        if let ConnectionState::Connected(established) = &event.state {
            let is_new = !connection.state.connection().is_some_and(|before| Arc::ptr_eq(before, established));
            if self.open.len() > 2 * connections {
                self.open.retain(|(_, connection)| connection.strong_count() > 0);
            }
            if is_new && connection.endpoint.owns_connections() {
                self.open.push((event.worker.clone(), Arc::downgrade(established)));
            }
            // The old statistics are discarded even for the first connection, because the source may have removed the
            // worker and then reported it again.
            if let Ok(index) = self.workers.binary_search_by(|worker| worker.id().cmp(&event.worker)) {
                self.workers[index].stats().on_reconnect(self.shared.now());
            }
            connection.connections += usize::from(is_new);
        }
        connection.state = event.state.clone();
        if changes {
            self.note_change(&event.worker);
        }
        // A worker that stays unreachable causes further lookups only while calls have no other worker.
        if !matches!(event.state, ConnectionState::Connected(_)) && (changes || !self.has_substitute(&event.worker)) {
            self.shared.source.request_refresh();
        }
        if self.shared.observer().is_some() {
            self.unreported.push(event);
        }
        changes
    }

    /// Returns whether another worker is connected in a group to which this worker belongs.
    fn has_substitute(&self, id: &NodeId) -> bool {
        let Ok(index) = self.workers.binary_search_by(|worker| worker.id().cmp(id)) else { return false };
        let groups = self.shared.groups();
        let mut groups = groups.iter().filter(|group| group.filter.matches_worker(&self.workers[index]));
        groups.any(|group| group.snapshot().workers().iter().any(|other| other.id() != id))
    }

    /// Reports pending events to the observer, after the groups were updated.
    fn report_events(&mut self) {
        for ConnectionEvent { worker, state, .. } in self.unreported.drain(..) {
            let worker = &worker;
            self.shared.notify_observer(&match &state {
                ConnectionState::Connected(_) => WorkerEvent::Connected { worker },
                ConnectionState::Unreachable(error) => WorkerEvent::Unreachable { worker, error },
                ConnectionState::Connecting | ConnectionState::Silent(_) | ConnectionState::Idle => {
                    WorkerEvent::Disconnected { worker }
                }
            });
        }
    }

    /// Gives the new groups their workers. The other groups stay as they are.
    fn fill_added_groups(&mut self) {
        let added = self.shared.take_added_groups();
        added.iter().for_each(|group| self.update_group(group));
    }

    /// Updates the groups that have changed, and releases the connections that no group needs.
    fn update_groups(&mut self) {
        self.fill_added_groups();
        let (groups, changes) = (self.shared.groups(), mem::take(&mut self.changes));
        groups.iter().filter(|group| changes.concern(&group.filter)).for_each(|group| self.update_group(group));
        let snapshots: Vec<_> = groups.iter().map(|group| Arc::clone(&group.snapshot())).collect();
        let wanted: HashSet<_> = snapshots.iter().flat_map(|it| it.listed()).map(|listed| listed.worker.id()).collect();
        for worker in self.workers.clone() {
            if worker.info().is_declared_failed {
                self.connect(&worker);
            } else if !wanted.contains(worker.id()) {
                self.release(worker.id());
            }
            worker.stats().set_unreachable(self.connections.get(worker.id()).is_some_and(ManagedConnection::is_lost));
        }
    }

    /// Connects to the workers of a group, and replaces its snapshot.
    fn update_group(&mut self, group: &Group) {
        let members = self.members(group);
        for worker in &members {
            self.connect(worker);
            worker.stats().set_unreachable(self.connections.get(worker.id()).is_some_and(ManagedConnection::is_lost));
        }
        // The members are already a subset where one applies.
        let options = CandidateOptions { subset: None, ..self.shared.settings.candidates.clone() };
        let states = members.iter().filter_map(|worker| Some((worker, &self.connections.get(worker.id())?.state)));
        let known = Unconnected { known: self.has_list, view_version: self.view_version, ..Unconnected::default() };
        self.shared.update_open_groups(|| group.update(states, known, &options));
        group.update_lines(self.shared.clock);
    }

    fn connect(&mut self, worker: &Worker) {
        let Some(connection) = self.connections.get_mut(worker.id()).filter(|it| it.task.is_none()) else { return };
        let first_attempts = self.first_attempts.entry(worker.id().clone());
        let first_attempts = first_attempts.or_insert_with(|| FirstAttempts::new(&self.shared.config)).clone();
        connection.begin(worker, first_attempts, &self.shared, &self.events.0);
    }

    fn release(&mut self, worker: &NodeId) {
        let Some(connection) = self.connections.get_mut(worker).filter(|it| it.task.is_some()) else { return };
        tracing::debug!(%worker, "connection released: no filter or subset contains the worker");
        let fresh = ManagedConnection::new(connection.endpoint.clone(), &mut self.last_id);
        let released = mem::replace(connection, fresh);
        if let ConnectionState::Connected(_) = released.state {
            let (worker, connection_id) = (worker.clone(), released.id);
            self.unreported.push(ConnectionEvent { worker, connection_id, state: ConnectionState::Idle });
        }
    }

    /// Returns the workers of a group, including unconnected ones.
    fn members(&self, group: &Group) -> Vec<Worker> {
        let mut members = matching(&self.shared.workers.load(), &group.filter);
        if let Some(subset) = self.shared.settings.candidates.subset.as_ref().filter(|_| !group.filter.ignores_subset) {
            subset.apply(&mut members);
        }
        members
    }

    /// Reports the workers whose circuit breaker has opened since the last check. The failures of disconnected workers
    /// are reported by other events.
    fn check_for_ejections(&mut self) {
        self.pool.advance_time(self.shared.now());
        let is_connected = |worker: &Worker| {
            let connection = self.connections.get(worker.id());
            connection.is_some_and(|connection| matches!(connection.state, ConnectionState::Connected(_)))
        };
        let ejected = self.workers.iter().filter(|worker| !worker.stats().breaker.is_closed() && is_connected(worker));
        let ejected: HashSet<_> = ejected.map(|worker| worker.id().clone()).collect();
        for worker in ejected.difference(&self.ejected) {
            log_change!(INFO, "worker ejected: too many calls have failed", %worker);
            self.shared.notify_observer(&WorkerEvent::Ejected { worker });
        }
        self.ejected = ejected;
    }
}

impl ManagedConnection {
    fn new(endpoint: Endpoint, last_id: &mut u64) -> Self {
        *last_id += 1;
        Self {
            endpoint,
            id: *last_id,
            state: ConnectionState::Idle,
            connections: 0,
            task: None,
            retry_now: Arc::default(),
        }
    }

    /// Starts connecting to the worker.
    fn begin(
        &mut self,
        worker: &Worker,
        first_attempts: FirstAttempts,
        shared: &Shared,
        events: &mpsc::Sender<ConnectionEvent>,
    ) {
        let connector = Connector {
            endpoint: self.endpoint.clone(),
            connection_id: self.id,
            config: shared.config.clone(),
            connect_timeout: shared.settings.connect_timeout,
            hedge_permits: shared.hedge_permits.clone(),
            listener: Arc::new(WorkerListener { stats: Arc::clone(worker.stats()), clock: shared.clock }),
            events: events.clone(),
            retry_now: Arc::clone(&self.retry_now),
            first_attempts,
            missing: Arc::default(),
        };
        self.state = ConnectionState::Connecting;
        self.task = Some(tokio::spawn(connector.run()).abort_handle());
    }

    /// Returns whether the connection was lost, or could not be established.
    fn is_lost(&self) -> bool {
        match self.state {
            ConnectionState::Idle | ConnectionState::Connected(_) => false,
            ConnectionState::Connecting => self.connections > 0,
            ConnectionState::Silent(_) | ConnectionState::Unreachable(_) => true,
        }
    }

    /// Returns whether `endpoint` is another run of the same worker, which means that the process at the other end of
    /// the connection has ended.
    fn is_replaced_by(&self, endpoint: &Endpoint) -> bool {
        self.connections == 1 && self.endpoint.owns_connections() && self.endpoint.is_replaced_by(endpoint)
    }

    /// Closes the connection immediately, because the worker process at its other end has ended. Calls in flight then
    /// fail without waiting for the loss to be detected.
    fn end(mut self) {
        self.stop_connecting();
        if let Some(connection) = self.state.connection() {
            connection.close(&super::restarted(&self.endpoint.id));
        }
    }

    /// Aborts the task. Call this before ending the connection, which the task would replace.
    fn stop_connecting(&mut self) {
        if let Some(task) = self.task.take() {
            task.abort();
        }
    }
}

impl Drop for ManagedConnection {
    fn drop(&mut self) {
        self.stop_connecting();
        match self.state.connection() {
            Some(connection) if self.endpoint.owns_connections() => connection.drain(),
            Some(connection) => connection.leave_director(),
            None => {}
        }
    }
}

impl Drop for ConnectionManager {
    fn drop(&mut self) {
        // No call needs the connections any more: either all channels were dropped and all calls have ended, or the
        // client was closed.
        self.connections.clear();
        let _ = self.shared.ended.set(());
    }
}

/// The capacity of the event queue.
const EVENTS_MAX: usize = 256;

#[cfg(test)]
mod tests {
    use std::{
        io,
        sync::atomic::{AtomicUsize, Ordering},
        time::Duration,
    };

    use rpcnet::{ClientConfig, ErrorKind, RpcError, Target};
    use tokio::{io::DuplexStream, time::sleep};

    use super::*;
    use crate::{
        Filter, WorkerInfo,
        client::{builder::Settings, observer::ClientObserver},
        discovery::WorkerSink,
    };

    #[tokio::test]
    async fn ignores_events_of_replaced_connections() {
        let config = ClientConfig::development().build().expect("valid");
        let shared = Arc::new(Shared::new(config, Settings::default()));
        let (updates, known) = WorkerSink::channel();
        let mut connections = ConnectionManager::new(Arc::clone(&shared), known, WorkerTracker::new(1));
        let _group = shared.group(Filter::any());
        let info = WorkerInfo::at(([127, 0, 0, 1], 9).into());
        let mut last_id = Vec::new();
        // The worker appears, disappears, and appears again.
        for known in [true, false, true] {
            updates.set(known.then(|| info.clone()));
            connections.on_workers_changed();
            connections.update_groups();
            last_id.extend(connections.connections.get(&info.id).map(|connection| connection.id));
        }
        let [first, second] = last_id[..] else { panic!("expected two connections instead of {last_id:?}") };
        let event = |connection_id| {
            let error = RpcError::of_channel(ErrorKind::Connection, Executed::No, "test");
            ConnectionEvent { worker: info.id.clone(), connection_id, state: ConnectionState::Unreachable(error) }
        };
        assert!(!connections.on_connection_event(event(first)));
        assert!(connections.on_connection_event(event(second)));
    }

    #[tokio::test]
    async fn calls_wait_for_a_list_that_is_not_applied_yet() {
        let shared = Arc::new(Shared::new(ClientConfig::development().build().expect("valid"), Settings::default()));
        let (updates, known) = WorkerSink::channel();
        let mut connections = ConnectionManager::new(Arc::clone(&shared), known, WorkerTracker::new(1));
        let group = shared.group(Filter::any());
        updates.set([WorkerInfo::at(([127, 0, 0, 1], 9).into())]);
        connections.update_groups();
        assert!(!group.snapshot().unconnected.known, "calls would fail, because there seem to be no workers");
    }

    #[tokio::test(start_paused = true)]
    async fn stops_connecting_once_the_client_takes_no_events() {
        let attempts = Arc::<AtomicUsize>::default();
        let counter = Arc::clone(&attempts);
        let target = Target::from_streams("absent", move || {
            counter.fetch_add(1, Ordering::Relaxed);
            std::future::ready(Err::<DuplexStream, _>(io::ErrorKind::NotFound.into()))
        });
        let shared = Arc::new(Shared::new(ClientConfig::without_tls().build().expect("valid"), Settings::default()));
        let (updates, known) = WorkerSink::channel();
        let mut connections = ConnectionManager::new(Arc::clone(&shared), known, WorkerTracker::new(1));
        let _group = shared.group(Filter::any());
        let name = NodeId::new("absent").expect("a name");
        updates.set([WorkerInfo::from_target(name, target)]);
        connections.on_workers_changed();
        connections.update_groups();
        connections.events.1.recv().await.expect("a failure");

        connections.events.1.close();
        let before = attempts.load(Ordering::Relaxed);
        sleep(Duration::from_secs(60)).await;
        assert_eq!(attempts.load(Ordering::Relaxed), before + 1);
    }

    #[tokio::test]
    async fn disconnected_workers_are_not_reported_as_ejected() {
        #[derive(Clone, Default)]
        struct Ejections(Arc<AtomicUsize>);
        impl ClientObserver for Ejections {
            fn on_worker(&self, event: &WorkerEvent<'_>) {
                self.0.fetch_add(usize::from(matches!(event, WorkerEvent::Ejected { .. })), Ordering::Relaxed);
            }
        }
        let config = ClientConfig::development().build().expect("valid");
        let ejections = Ejections::default();
        let settings = Settings { observer: Some(Box::new(ejections.clone())), ..Settings::default() };
        let (updates, known) = WorkerSink::channel();
        let mut connections =
            ConnectionManager::new(Arc::new(Shared::new(config, settings)), known, WorkerTracker::new(1));
        updates.set([WorkerInfo::at(([127, 0, 0, 1], 9).into())]);
        connections.on_workers_changed();
        // The worker is ejected, because its calls in flight have failed with the connection.
        let now = connections.shared.now();
        (0..5).for_each(|_| connections.workers[0].stats().breaker.on_failure(now, now));
        connections.check_for_ejections();
        assert_eq!(ejections.0.load(Ordering::Relaxed), 0);
    }
}
