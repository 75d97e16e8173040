//! The workers that match one filter, as a snapshot that is replaced when something changes.

use std::{collections::HashMap, sync::Arc};

use arc_swap::ArcSwap;
use parking_lot::Mutex;
use rpcnet::{
    __internal::{channel::Fate, connection::ConnectionHealth, queue::Queue},
    ErrorKind, Executed, RpcError,
};
use tokio::{sync::watch, time::Instant};

use super::{
    connection::{ConnectionState, WorkerConnection},
    missing_methods::MissingMethodIndex,
    queue::LineKey,
    resilience::Resilience,
};
use crate::{
    Filter,
    balance::{Balancer, CandidateOptions, Candidates, PickRequest, TriedWorkers, Worker},
    dial_in::{Lent, ReportedFate},
};

/// The workers that match one filter. There is one group for each filter in use.
pub(super) struct Group {
    pub(super) filter: Filter,
    /// The retry budget and load shedders of this group. Each group has its own, since the workers of other groups may
    /// be healthy while these are not.
    pub(super) resilience: Resilience,
    pub(super) queue: Queue<LineKey>,
    snapshot: ArcSwap<Snapshot>,
    /// The version of the snapshot, for calls that wait for a change.
    changed: watch::Sender<u64>,
    last_loss: Mutex<Option<Instant>>,
}

/// The available workers at one moment.
pub(super) struct Snapshot {
    /// The connected workers.
    candidates: Candidates,
    /// The workers in `candidates` with their connections, in the same order.
    members: Box<[Picked]>,
    /// All workers, whether connected or not.
    listed: Box<[Listed]>,
    missing_methods: MissingMethodIndex,
    pub(super) unconnected: Unconnected,
}

/// A worker, and the error of the last attempt to connect if it is unreachable.
pub(super) struct Listed {
    pub(super) worker: Worker,
    pub(super) failure: Option<RpcError>,
}

/// The workers of a group that are not connected.
#[derive(Clone, Debug, Default)]
pub(super) struct Unconnected {
    /// Whether the source has reported its workers yet.
    pub(super) known: bool,
    /// The version of a view of the cluster that the source's report includes, or 0 without gossip.
    pub(super) view_version: u64,
    /// The number of matching workers, whether connected or not.
    pub(super) matching: usize,
    /// Workers that are silent, or whose first attempt to connect or to reconnect is in progress.
    pub(super) connecting: Vec<Worker>,
    /// The health of the silent workers among `connecting`.
    pub(super) silent: Vec<Arc<ConnectionHealth>>,
    /// The connection error of one of the unreachable workers, if there are any.
    pub(super) failure: Option<RpcError>,
    /// Whether the client was closed.
    pub(super) is_closed: bool,
}

/// A picked worker. Held only for the duration of the call, so that removed workers are released.
pub(super) type Picked = Arc<Member>;

/// A worker and its connection.
pub(super) struct Member {
    pub(super) worker: Worker,
    pub(super) connection: WorkerConnection,
}

impl Member {
    /// Returns the fate of the worker's own connection, if it has dialed in to another director.
    pub(super) fn reported_fate(&self) -> Option<&ReportedFate> {
        match &self.worker.info().lent {
            Some(Lent::ViaDirector(detour)) => Some(&detour.fate),
            _ => None,
        }
    }

    /// Returns whether a connection on the way to the worker has broken or is silent.
    pub(super) fn is_lost(&self) -> bool {
        let is_lost = |fate| matches!(fate, Fate::Broken | Fate::Silent);
        is_lost(self.connection.health().fate()) || self.reported_fate().is_some_and(|fate| is_lost(fate.get()))
    }
}

impl Group {
    /// Creates a group without workers.
    pub(super) fn new(filter: Filter, resilience: Resilience, queue: Queue<LineKey>) -> Self {
        let snapshot = Snapshot::without_workers(Unconnected::default());
        Self {
            filter,
            resilience,
            queue,
            snapshot: ArcSwap::from_pointee(snapshot),
            changed: watch::Sender::new(0),
            last_loss: Mutex::default(),
        }
    }

    /// Makes all waiting and future calls fail.
    pub(super) fn close(&self) {
        self.set(Snapshot::without_workers(Unconnected { known: true, is_closed: true, ..Unconnected::default() }));
    }

    /// Replaces the workers and the states of their connections. `unconnected` describes only the source.
    pub(super) fn update<'a>(
        &self,
        workers: impl Iterator<Item = (&'a Worker, &'a ConnectionState)>,
        mut unconnected: Unconnected,
        options: &CandidateOptions,
    ) {
        let mut listed = Vec::new();
        let mut missing_methods = MissingMethodIndex::default();
        let mut connected = Vec::new();
        let mut connections = HashMap::new();
        for (worker, connection) in workers {
            unconnected.matching += 1;
            let mut failure = None;
            match connection {
                ConnectionState::Connected(connection) if connection.is_open() => {
                    connected.push(worker.clone());
                    missing_methods.add(worker.key(), &connection.missing);
                    connections.insert(worker.id(), connection);
                }
                ConnectionState::Idle | ConnectionState::Connecting | ConnectionState::Connected(_) => {
                    unconnected.connecting.push(worker.clone())
                }
                ConnectionState::Silent(connection) => {
                    unconnected.connecting.push(worker.clone());
                    unconnected.silent.push(Arc::clone(connection.health()));
                }
                ConnectionState::Unreachable(error) => failure = Some(error.clone()),
            }
            unconnected.failure = failure.clone().or(unconnected.failure);
            listed.push(Listed { worker: worker.clone(), failure });
        }
        let candidates = Candidates::new(connected, options);
        // The members must be in the order of `candidates`, which may contain only a subset of the connected workers.
        let members = candidates.all_workers().iter().filter_map(|worker| {
            let connection = WorkerConnection::clone(connections.get(worker.id())?);
            Some(Arc::new(Member { worker: worker.clone(), connection }))
        });
        let members = members.collect();
        self.set(Snapshot { candidates, members, listed: listed.into(), missing_methods, unconnected });
    }

    /// Returns when a worker was last lost.
    pub(super) fn last_loss(&self) -> Option<Instant> {
        *self.last_loss.lock()
    }

    pub(super) fn record_loss(&self) {
        *self.last_loss.lock() = Some(Instant::now());
    }

    fn set(&self, snapshot: Snapshot) {
        if self.snapshot().members().iter().any(|member| member.is_lost()) {
            self.record_loss();
        }
        self.snapshot.store(Arc::new(snapshot));
        self.changed.send_modify(|number| *number += 1);
    }

    /// Returns the current snapshot.
    pub(super) fn snapshot(&self) -> arc_swap::Guard<Arc<Snapshot>> {
        self.snapshot.load()
    }

    pub(super) fn changes(&self) -> watch::Receiver<u64> {
        self.changed.subscribe()
    }
}

/// Whether a worker is available for a call, or may become available.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Availability {
    /// A worker is available now.
    Available,
    /// A worker may become available soon.
    Pending,
    /// The call has tried all workers, and no other one is expected.
    Exhausted,
}

impl Unconnected {
    /// Returns whether a worker that is not in `tried` is available or may become available. `connected` yields each
    /// worker that has a connection, and whether this connection is still open.
    fn availability<'a>(
        &self,
        connected: impl Iterator<Item = (&'a Worker, bool)>,
        tried: &TriedWorkers,
    ) -> Availability {
        let mut expected = !self.known || self.connecting.iter().any(|worker| !tried.contains(worker));
        for (_, is_open) in connected.filter(|(worker, _)| !tried.contains(worker)) {
            if is_open {
                return Availability::Available;
            }
            // The worker is being reconnected, which the snapshot does not show yet.
            expected = true;
        }
        if expected { Availability::Pending } else { Availability::Exhausted }
    }

    /// Returns the reason why no worker is available. `problem` is the reason that the source has reported.
    pub(super) fn reason(&self, filter: &Filter, problem: Option<String>) -> String {
        let advice = |default: &str| problem.clone().unwrap_or_else(|| default.to_owned());
        if !self.known {
            return "the source has not reported its workers yet".to_owned();
        }
        if let Some(node) = filter.only_worker() {
            return match (self.matching, &self.failure) {
                (0, _) => format!("the node {node:?} is unknown: {}", advice("check its id, and that it is running")),
                (_, Some(failure)) => format!("cannot reach the node {node:?}: {failure}"),
                (_, None) => format!("the node {node:?} does not answer"),
            };
        }
        match (self.matching, &self.failure) {
            (0, _) if *filter == Filter::any() => {
                format!("there are no workers: {}", advice("check that one is running"))
            }
            (0, _) => {
                format!("no worker matches the filter `{filter}`: {}", advice("check the tags of the running workers"))
            }
            (matching, failure) => {
                let which = restriction("that match", filter);
                let example = failure.as_ref().map_or_else(String::new, |failure| format!("; one of them: {failure}"));
                let outdated =
                    problem.map_or_else(String::new, |problem| format!("; the list may be outdated: {problem}"));
                format!("cannot reach any of the {matching} workers{which}{example}{outdated}")
            }
        }
    }
}

/// Returns text such as " that match `zone=eu`" for an error, or nothing if the filter matches all workers.
fn restriction(relation: &str, filter: &Filter) -> String {
    if *filter == Filter::any() { String::new() } else { format!(" {relation} `{filter}`") }
}

impl Snapshot {
    fn without_workers(unconnected: Unconnected) -> Self {
        let candidates = Candidates::new([], &CandidateOptions::default());
        Self {
            candidates,
            members: Box::default(),
            listed: Box::default(),
            missing_methods: MissingMethodIndex::default(),
            unconnected,
        }
    }

    /// Returns the availability of workers that have this method and are not in `tried`.
    pub(super) fn availability(&self, method: u64, tried: &TriedWorkers) -> Availability {
        let excluded = self.missing_methods.of(method);
        let able = self.members.iter().filter(|member| !excluded.contains(&member.worker.key()));
        let connected = able.map(|member| (&member.worker, member.connection.is_open()));
        self.unconnected.availability(connected, tried)
    }

    /// Returns the keys of the connected workers that lack this method.
    pub(super) fn workers_without(&self, method: u64) -> &[u64] {
        self.missing_methods.of(method)
    }

    /// Returns the error for a call of a method that all workers have rejected as unknown.
    pub(super) fn unknown_method(&self, method: u64, filter: &Filter) -> RpcError {
        let difference = self.members.iter().find_map(|member| member.connection.incompatibility(method));
        let which = restriction("that matches", filter);
        let message = match difference {
            None => format!("no reachable worker{which} has this method: check the workers' version"),
            Some(difference) => {
                format!("no reachable worker{which} has a compatible version of this method: {difference}")
            }
        };
        RpcError::of_channel(ErrorKind::UnknownMethod, Executed::No, message)
    }

    pub(super) fn candidates(&self) -> &Candidates {
        &self.candidates
    }

    pub(super) fn members(&self) -> &[Picked] {
        &self.members
    }

    pub(super) fn listed(&self) -> &[Listed] {
        &self.listed
    }

    /// Returns whether a worker is healthy enough for a call, which has not tried it yet.
    pub(super) fn is_eligible(&self, member: &Member, request: &PickRequest<'_>) -> bool {
        self.candidates.pool_health.refresh(&self.candidates, request.now());
        self.candidates.is_eligible(&member.worker, request)
    }

    pub(super) fn has_probe_due(&self) -> bool {
        self.candidates.has_probe_due()
    }

    pub(super) fn workers(&self) -> &[Worker] {
        self.candidates.all_workers()
    }

    /// Picks a worker that was not tried yet, or returns `None` if there is none.
    pub(super) fn pick(&self, balancer: &dyn Balancer, request: &PickRequest<'_>) -> Option<Picked> {
        let mut worker = self.candidates.pick_or_fallback(balancer, request)?;
        if request.avoids(worker) {
            // A custom balancer may ignore which workers were tried.
            worker = self.candidates.all_workers().iter().find(|other| !request.avoids(other))?;
        }
        let index = self.candidates.all_workers().element_offset(worker)?;
        self.members.get(index).map(Arc::clone)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        balance::{WorkerInfo, WorkerTracker},
        membership::Time,
    };

    #[test]
    fn availability_ignores_workers_that_were_tried() {
        let infos = [1, 2].map(|port| WorkerInfo::at(([127, 0, 0, 1], port).into()));
        let workers = WorkerTracker::new(1).set_workers(Time::ZERO, infos);
        let [lost, other] = &*workers else { unreachable!("two were given") };
        let mut tried = TriedWorkers::default();
        tried.insert(lost);
        let connecting = |workers: &[&Worker]| Unconnected {
            known: true,
            connecting: workers.iter().copied().cloned().collect(),
            ..Unconnected::default()
        };
        let check = |unconnected: &Unconnected, connected: &[(&Worker, bool)], expected| {
            assert_eq!(
                unconnected.availability(connected.iter().copied(), &tried),
                expected,
                "{unconnected:?} {connected:?}"
            );
        };
        check(&connecting(&[]), &[(lost, true), (other, true)], Availability::Available);
        check(&connecting(&[]), &[(lost, true), (other, false)], Availability::Pending);
        check(&connecting(&[other]), &[(lost, true)], Availability::Pending);
        check(&connecting(&[]), &[(lost, true)], Availability::Exhausted);
        check(&connecting(&[lost]), &[], Availability::Exhausted);
        check(&connecting(&[]), &[(lost, false)], Availability::Exhausted);
        check(&Unconnected::default(), &[], Availability::Pending);
    }
}
