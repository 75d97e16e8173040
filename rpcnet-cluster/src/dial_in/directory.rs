//! The workers of the other directors, and the choice among the reports of one name. This module reads no clock.

use std::{
    collections::BTreeMap,
    sync::{Arc, Weak},
    time::Duration,
};

use rpcnet::{__internal::connection::Connection, Client};
use tokio::time::Instant;

use super::{
    Detour, Lent,
    report::{Presence, Report, ReportedFate},
};
use crate::{NodeId, Tags, WorkerInfo};

/// The number of connections to another director. Its workers are spread over them, because each connection has a limit
/// of calls and a share of the director's memory, which one stuck worker could use up.
pub(super) const LINK_CONNECTIONS: usize = 8;

/// The time for the workers of a lost director to dial in to another one. Calls wait for them meanwhile.
const MOVE_TIME: Duration = Duration::from_secs(3);

/// The links to the other directors, by their numbers.
#[derive(Default)]
pub(super) struct Directory {
    links: BTreeMap<u64, Link>,
    last_number: u64,
}

/// The knowledge of one other director.
pub(super) struct Link {
    /// `None` if the director is no longer listed, or is this one.
    client: Option<Client>,
    state: State,
    connections: [Weak<Connection>; LINK_CONNECTIONS],
    workers: BTreeMap<NodeId, Remote>,
    /// The number of workers that have got a connection.
    assigned: usize,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    /// The director has neither answered nor failed yet.
    Starting,
    Following,
    LostAt(Instant),
}

/// A worker of another director.
struct Remote {
    worker: WorkerInfo,
    /// The worker's number for its connection.
    number: u64,
    presence: Presence,
    fate: ReportedFate,
    /// The index of the link's connection that its calls use.
    index: usize,
}

/// One way to reach the worker of a name.
#[derive(Clone, Copy)]
pub(super) struct Candidate<'a> {
    pub(super) worker: &'a WorkerInfo,
    pub(super) presence: Presence,
    /// Whether the worker has dialed in here, and has answered since it has last connected elsewhere.
    pub(super) is_near: bool,
    /// The worker's number for its connection.
    pub(super) number: u64,
}

impl Candidate<'_> {
    /// Returns the better one of two candidates.
    ///
    /// Two processes answer under one name only if they have registered at the same time, or during a partition. All
    /// directors then choose the same one.
    pub(super) fn or(self, other: Self) -> Self {
        let rank = |it: &Self| (it.presence, it.worker.generation, it.is_near, it.number);
        if rank(&other) > rank(&self) { other } else { self }
    }
}

impl Directory {
    /// Adds a link, and returns its number.
    pub(super) fn add(&mut self, client: Client) -> u64 {
        self.last_number += 1;
        let (connections, workers) = Default::default();
        let link = Link { client: Some(client), state: State::Starting, connections, workers, assigned: 0 };
        self.links.insert(self.last_number, link);
        self.last_number
    }

    pub(super) fn link(&mut self, number: u64) -> Option<&mut Link> {
        self.links.get_mut(&number)
    }

    /// Returns whether each director has answered or failed.
    pub(super) fn is_complete(&self) -> bool {
        self.links.values().all(|link| link.state != State::Starting)
    }

    pub(super) fn clients(&self) -> Vec<Client> {
        self.links.values().filter_map(|link| link.client.clone()).collect()
    }

    /// Returns the clients of the directors at which another process than `run` holds the name.
    pub(super) fn holders(&self, name: &NodeId, run: u64) -> Vec<Client> {
        let holds = |it: Candidate<'_>| it.worker.generation != run && it.presence != Presence::Lost;
        let links = self.links.values().filter(|link| link.candidate(name).is_some_and(holds));
        links.filter_map(|link| link.client.clone()).collect()
    }

    /// Returns the best report of a name.
    pub(super) fn best(&self, name: &NodeId) -> Option<Candidate<'_>> {
        self.links.values().filter_map(|link| link.candidate(name)).reduce(Candidate::or)
    }

    /// Returns the best candidate for each name, among the `own` workers and the reported ones.
    pub(super) fn choose<'a>(&'a self, own: impl Iterator<Item = Candidate<'a>>) -> Vec<&'a WorkerInfo> {
        let reported = self.links.values().flat_map(|link| link.workers.values().map(|remote| link.rate(remote)));
        let mut all: Vec<_> = own.chain(reported).collect();
        all.sort_by_key(|candidate| &candidate.worker.id);
        let names = all.chunk_by(|one, other| one.worker.id == other.worker.id);
        names.filter_map(|rivals| rivals.iter().copied().reduce(Candidate::or)).map(|best| best.worker).collect()
    }

    /// Forgets the workers of the directors that were lost a while ago.
    pub(super) fn review(&mut self, now: Instant) {
        self.links.retain(|_, link| {
            let is_gone = matches!(link.state, State::LostAt(at) if now >= at + MOVE_TIME);
            if is_gone {
                link.workers.clear();
            }
            !is_gone || link.client.is_some()
        });
    }
}

impl Link {
    /// Applies the changes that the director has sent. The first ones of a stream replace all workers.
    pub(super) fn apply(&mut self, changes: BTreeMap<String, Option<Report>>) {
        if self.state != State::Following {
            self.state = State::Following;
            self.workers.retain(|name, _| changes.contains_key(name.as_str()));
        }
        for (name, report) in changes {
            let Ok(id) = NodeId::new(&name) else { continue };
            let before = self.workers.remove(&id);
            let Some((tags, report)) = report.and_then(|it| Some((Tags::from_map(&it.tags).ok()?, it))) else {
                continue;
            };
            self.assigned += usize::from(before.is_none());
            let index = before.as_ref().map_or(self.assigned % LINK_CONNECTIONS, |before| before.index);
            let fate = match before.filter(|before| before.worker.generation == report.run) {
                Some(before) => before.fate.followed_by(report.fate()),
                None => ReportedFate::new(report.fate()),
            };
            let worker = WorkerInfo { generation: report.run, tags, ..WorkerInfo::new(id.clone(), report.addr) };
            let mut remote = Remote { worker, number: report.connection, presence: report.presence, fate, index };
            remote.lend(self.state, &self.connections);
            self.workers.insert(id, remote);
        }
    }

    pub(super) fn set_connection(&mut self, index: usize, connection: &Arc<Connection>) {
        self.connections[index] = Arc::downgrade(connection);
        self.lend_all();
    }

    pub(super) fn on_lost(&mut self, now: Instant) {
        if !matches!(self.state, State::LostAt(_)) {
            self.state = State::LostAt(now);
            self.lend_all();
        }
    }

    /// Records that the director is no longer followed.
    pub(super) fn end(&mut self, now: Instant) {
        self.client = None;
        self.on_lost(now);
    }

    fn lend_all(&mut self) {
        self.workers.values_mut().for_each(|remote| remote.lend(self.state, &self.connections));
    }

    fn candidate(&self, name: &NodeId) -> Option<Candidate<'_>> {
        self.workers.get(name).map(|remote| self.rate(remote))
    }

    fn rate<'a>(&self, remote: &'a Remote) -> Candidate<'a> {
        let own = match self.connections[remote.index].upgrade() {
            _ if self.state != State::Following => Presence::Lost,
            Some(connection) => Presence::of(connection.health()),
            None => Presence::Silent,
        };
        Candidate { worker: &remote.worker, presence: remote.presence.min(own), is_near: false, number: remote.number }
    }
}

impl Remote {
    /// Sets the connection for the worker's calls. They wait unless its director hears it.
    fn lend(&mut self, state: State, connections: &[Weak<Connection>; LINK_CONNECTIONS]) {
        let answers = state == State::Following && self.presence == Presence::Answers;
        let connection = if answers { Weak::clone(&connections[self.index]) } else { Weak::new() };
        self.worker.lent = Some(Lent::ViaDirector(Detour { director: connection, fate: self.fate.clone() }));
    }
}
