//! The messages with which a director describes its workers to the others. This module performs no IO.

use std::{collections::BTreeMap, net::SocketAddr, sync::Arc};

use parking_lot::Mutex;
use rpcnet::__internal::{channel::Fate, connection::ConnectionHealth};
use serde::{Deserialize, Serialize};

/// A worker that has dialed in to the reporting director.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Report {
    pub(super) run: u64,
    /// The worker's number for its connection.
    pub(super) connection: u64,
    pub(super) addr: SocketAddr,
    pub(super) tags: BTreeMap<String, String>,
    pub(super) presence: Presence,
    /// Whether the connection was drained, so that the worker's streams are not to blame for its loss.
    pub(super) has_drained: bool,
}

impl Report {
    /// Returns the fate of the worker's connection. A broken one counts as silent: its streams learn of the break from
    /// their errors.
    pub(super) fn fate(&self) -> Fate {
        match self.presence {
            Presence::Answers => Fate::Open,
            _ if self.has_drained => Fate::Drained,
            Presence::Silent | Presence::Lost => Fate::Silent,
        }
    }
}

/// The fate of a worker's connection to another director, which the health of the link to that director does not show.
/// Clones share it, and only they are equal.
#[derive(Clone, Debug)]
pub(crate) struct ReportedFate(Arc<Mutex<Fate>>);

impl ReportedFate {
    pub(super) fn new(fate: Fate) -> Self {
        Self(Arc::new(Mutex::new(fate)))
    }

    pub(crate) fn get(&self) -> Fate {
        *self.0.lock()
    }

    /// Applies a further report of the same process. A worker that returns starts anew, because its next loss does not
    /// concern the streams that have left it.
    pub(super) fn followed_by(self, fate: Fate) -> Self {
        let before = self.get();
        if (before, fate) != (Fate::Drained, Fate::Open) {
            *self.0.lock() = fate;
        }
        if before != Fate::Open && fate == Fate::Open { Self::new(fate) } else { self }
    }
}

impl PartialEq for ReportedFate {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

/// The state of a worker's connection. A greater one is better.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum Presence {
    /// The connection has ended, drains, or has been silent for too long. Another process may take the name.
    Lost,
    Silent,
    Answers,
}

impl Presence {
    pub(super) fn of(health: &ConnectionHealth) -> Self {
        match () {
            () if !health.is_open() || health.is_overdue() => Self::Lost,
            () if health.is_silent() => Self::Silent,
            () => Self::Answers,
        }
    }
}

/// The workers of a director, by name.
pub(super) type Reports = BTreeMap<String, Report>;

/// A part of the changes of a director's workers. The first changes list all workers.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Update {
    /// A random number that identifies the director's process.
    pub(super) director: u64,
    /// `None` for a worker that is gone.
    pub(super) workers: Vec<(String, Option<Report>)>,
    /// Whether the workers are current after this part.
    pub(super) is_last: bool,
}

/// Returns the updates that turn `before` into `now`: at least one.
pub(super) fn updates(director: u64, before: &Reports, now: &Reports) -> Vec<Update> {
    let changed = now.iter().filter(|(name, report)| before.get(*name) != Some(report));
    let gone = before.keys().filter(|name| !now.contains_key(*name)).map(|name| (name.clone(), None));
    let mut changes = changed.map(|(name, report)| (name.clone(), Some(report.clone()))).chain(gone).peekable();
    let mut updates = Vec::new();
    while updates.is_empty() || changes.peek().is_some() {
        let workers = changes.by_ref().take(WORKERS_PER_UPDATE).collect();
        updates.push(Update { director, workers, is_last: changes.peek().is_none() });
    }
    updates
}

/// The tags of a worker have up to 8 KiB, so an update stays small.
const WORKERS_PER_UPDATE: usize = 32;
