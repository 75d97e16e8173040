//! The registrations of a director, and which of them are listed as workers. This module reads no clock.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use rpcnet::{
    __internal::{channel::Fate, connection::ConnectionHealth},
    Context, ErrorKind, Executed, RpcError,
};
use tokio::time::Instant;

use super::{
    directory::{Candidate, Directory},
    report::{Presence, Report},
};
use crate::{NodeId, Tags, WorkerInfo};

/// A worker's registration on one connection.
pub(super) struct Entry {
    /// The worker, with the tags that it was granted.
    pub(super) worker: WorkerInfo,
    pub(super) claimed_tags: Tags,
    /// The context of the call that has registered the worker.
    pub(super) call: Context,
    /// The worker's number for the connection.
    connection: u64,
    health: Arc<ConnectionHealth>,
    /// When the end of the connection was noticed.
    ended_at: Option<Instant>,
    /// `None` unless the worker has a newer connection to another director.
    doubt: Option<Doubt>,
}

/// The reason to suspect that a connection is half open.
struct Doubt {
    /// The worker's number for the newer connection.
    rival: u64,
    /// The value of [`ConnectionHealth::times_heard`] when that one was reported.
    times_heard: u32,
}

impl Entry {
    pub(super) fn new(
        worker: WorkerInfo,
        claimed_tags: Tags,
        call: Context,
        connection: u64,
        health: Arc<ConnectionHealth>,
    ) -> Self {
        Self { worker, claimed_tags, call, connection, health, ended_at: None, doubt: None }
    }

    pub(super) fn candidate(&self) -> Candidate<'_> {
        let is_near = self.doubt.as_ref().is_none_or(|doubt| doubt.times_heard != self.health.times_heard());
        Candidate { worker: &self.worker, presence: Presence::of(&self.health), is_near, number: self.connection }
    }

    pub(super) fn report(&self) -> (String, Report) {
        let WorkerInfo { id, generation, addr, tags, .. } = &self.worker;
        let tags = tags.iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
        let (presence, has_drained) = (Presence::of(&self.health), self.health.fate() == Fate::Drained);
        let report = Report { run: *generation, connection: self.connection, addr: *addr, tags, presence, has_drained };
        (id.as_str().to_owned(), report)
    }

    /// Reacts to the best report that other directors have of this name.
    fn compare_with(&mut self, rival: Candidate<'_>) {
        if rival.presence != Presence::Answers {
            return;
        }
        if rival.worker.generation > self.worker.generation {
            self.dismiss(NAME_TAKEN);
        } else if rival.number > self.doubt.as_ref().map_or(self.connection, |doubt| doubt.rival) {
            self.doubt = Some(Doubt { rival: rival.number, times_heard: self.health.times_heard() });
            self.health.probe();
        }
    }

    /// Makes the worker reconnect, so that it learns why it is refused. Its calls in flight complete.
    fn dismiss(&self, reason: &str) {
        let message = format!("the worker is no longer registered: {reason}");
        self.health.retire(RpcError::of_channel(ErrorKind::Connection, Executed::No, message));
    }

    /// Returns how long the worker stays listed after its connection has ended, so that calls wait for the next one.
    fn time_to_reconnect(&self) -> Duration {
        RECONNECT_TIME + RECONNECT_ROUND_TRIPS * self.health.round_trip()
    }
}

/// The workers that have dialed in to this director.
#[derive(Default)]
pub(super) struct Roster {
    /// A worker has several registrations if it reaches the director by several addresses.
    entries: BTreeMap<NodeId, Vec<Entry>>,
    /// The connections that can have calls, also after their registrations have ended.
    connections: BTreeMap<NodeId, Vec<Arc<ConnectionHealth>>>,
}

impl Roster {
    /// Adds or renews a registration.
    ///
    /// # Errors
    ///
    /// Returns the reason for refusing it.
    pub(super) fn register(&mut self, new: Entry) -> Result<(), String> {
        let has_connection = |entry: &Entry| entry.worker.lent == new.worker.lent;
        let entries = self.entries.entry(new.worker.id.clone()).or_default();
        entries.retain(|entry| entry.health.is_open() && !has_connection(entry));
        let is_other_run = |entry: &Entry| entry.worker.generation != new.worker.generation;
        if let Some(holder) = entries.iter().find(|entry| is_other_run(entry) && !entry.health.is_overdue()) {
            // The holder may have crashed. If so, a later attempt succeeds.
            holder.health.probe();
            return Err(NAME_TAKEN.into());
        }
        entries.extract_if(.., |entry| is_other_run(entry)).for_each(|entry| entry.dismiss(NAME_TAKEN));
        let connections = self.connections.entry(new.worker.id.clone()).or_default();
        connections.retain(|known| !Arc::ptr_eq(known, &new.health));
        connections.push(Arc::clone(&new.health));
        entries.push(new);
        Ok(())
    }

    /// Removes the registration of a connection whose renewal was refused.
    pub(super) fn remove(&mut self, worker: &WorkerInfo) {
        if let Some(entries) = self.entries.get_mut(&worker.id) {
            entries.retain(|entry| entry.worker.lent != worker.lent);
        }
    }

    /// Removes a worker, and closes its connections.
    pub(super) fn disconnect(&mut self, name: &NodeId) {
        self.entries.remove(name);
        let reason = RpcError::of_channel(ErrorKind::Connection, Executed::Maybe, format!("{name} was disconnected"));
        self.connections.remove(name).iter().flatten().for_each(|connection| connection.abort(reason.clone()));
    }

    pub(super) fn probe(&self, name: &NodeId) {
        self.entries.get(name).into_iter().flatten().for_each(|entry| entry.health.probe());
    }

    /// Probes the workers that may have moved to another director, and dismisses those whose name is held there.
    pub(super) fn compare_with(&mut self, others: &Directory) {
        for (name, entries) in &mut self.entries {
            if let Some(rival) = others.best(name) {
                entries.iter_mut().for_each(|entry| entry.compare_with(rival));
            }
        }
    }

    /// Removes the registrations that `authorize` refuses now, and those whose worker has not reconnected within
    /// `timeout`.
    pub(super) fn review(
        &mut self,
        authorize: impl Fn(&Entry) -> Result<Tags, String>,
        timeout: Option<Duration>,
        now: Instant,
    ) {
        let stays = |entry: &mut Entry| {
            if !entry.health.is_open() {
                let ended_at = *entry.ended_at.get_or_insert(now);
                return now < ended_at + timeout.unwrap_or_else(|| entry.time_to_reconnect());
            }
            let granted = authorize(entry).inspect_err(|reason| entry.dismiss(reason));
            granted.map(|tags| entry.worker.tags = tags).is_ok()
        };
        self.entries.retain(|_, entries| {
            entries.retain_mut(stays);
            !entries.is_empty()
        });
        self.connections.retain(|_, connections| {
            connections.retain(|connection| !connection.has_ended());
            !connections.is_empty()
        });
    }

    /// Returns each worker with its best connection: the newest one that answers.
    pub(super) fn workers(&self, lists_overdue: bool) -> impl Iterator<Item = &Entry> {
        self.entries.values().filter_map(move |entries| {
            let listed = entries.iter().filter(|entry| lists_overdue || !entry.health.is_overdue());
            listed.max_by_key(|entry| (entry.health.is_open(), !entry.health.is_silent(), entry.connection))
        })
    }
}

pub(super) const NAME_TAKEN: &str =
    "another worker has this name, or its previous process is still connected: give each worker its own name";

/// The time for a worker to reconnect and register, without its round trips.
const RECONNECT_TIME: Duration = Duration::from_millis(1500);
/// Twice the round trips of TCP, TLS, WebSocket, the hello and the registration.
const RECONNECT_ROUND_TRIPS: u32 = 10;
