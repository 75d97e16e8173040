//! The registrations of a director, and which of them are listed as workers. This module reads no clock.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use rpcnet::{__internal::connection::ConnectionHealth, Context, ErrorKind, Executed, RpcError};
use tokio::time::Instant;

use crate::{NodeId, Tags, WorkerInfo};

/// A worker's registration on one connection.
pub(super) struct Entry {
    /// The worker, with the tags that it was granted.
    pub(super) worker: WorkerInfo,
    pub(super) claimed_tags: Tags,
    /// The context of the call that has registered the worker.
    pub(super) call: Context,
    /// The worker's number for the connection.
    pub(super) connection: u64,
    pub(super) health: Arc<ConnectionHealth>,
    /// When the end of the connection was noticed.
    pub(super) ended_at: Option<Instant>,
}

impl Entry {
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

/// The registrations for each name. A worker has several if it reaches the director by several addresses.
#[derive(Default)]
pub(super) struct Roster(BTreeMap<NodeId, Vec<Entry>>);

impl Roster {
    /// Adds or renews a registration.
    ///
    /// # Errors
    ///
    /// Returns the reason for refusing it.
    pub(super) fn register(&mut self, new: Entry) -> Result<(), String> {
        let has_connection = |entry: &Entry| entry.worker.dialed_in == new.worker.dialed_in;
        if self.0.values().flatten().any(|entry| has_connection(entry) && entry.worker.id != new.worker.id) {
            return Err("this connection has registered a worker with another name".into());
        }
        let entries = self.0.entry(new.worker.id.clone()).or_default();
        entries.retain(|entry| entry.health.is_open() && !has_connection(entry));
        let is_other_run = |entry: &Entry| entry.worker.generation != new.worker.generation;
        if let Some(holder) = entries.iter().find(|entry| is_other_run(entry) && !entry.health.is_overdue()) {
            // The holder may have crashed. If so, a later attempt succeeds.
            holder.health.probe();
            return Err(NAME_TAKEN.into());
        }
        entries.extract_if(.., |entry| is_other_run(entry)).for_each(|entry| entry.dismiss(NAME_TAKEN));
        entries.push(new);
        Ok(())
    }

    /// Removes the registration of a connection whose renewal was refused.
    pub(super) fn remove(&mut self, worker: &WorkerInfo) {
        if let Some(entries) = self.0.get_mut(&worker.id) {
            entries.retain(|entry| entry.worker.dialed_in != worker.dialed_in);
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
        self.0.retain(|_, entries| {
            entries.retain_mut(stays);
            !entries.is_empty()
        });
    }

    /// Returns each worker with its best connection: the newest one that answers.
    pub(super) fn workers(&self, lists_overdue: bool) -> impl Iterator<Item = &WorkerInfo> {
        self.0.values().filter_map(move |entries| {
            let listed = entries.iter().filter(|entry| lists_overdue || !entry.health.is_overdue());
            let best = listed.max_by_key(|entry| (entry.health.is_open(), !entry.health.is_silent(), entry.connection));
            best.map(|entry| &entry.worker)
        })
    }
}

const NAME_TAKEN: &str =
    "another worker has this name, or its previous process is still connected: give each worker its own name";

/// The time for a worker to reconnect and register, without its round trips.
const RECONNECT_TIME: Duration = Duration::from_millis(1500);
/// Twice the round trips of TCP, TLS, WebSocket, the hello and the registration.
const RECONNECT_ROUND_TRIPS: u32 = 10;
