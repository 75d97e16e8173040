//! The messages with which a director describes its workers to the others. This module performs no IO.

use std::{collections::BTreeMap, net::SocketAddr};

use rpcnet::__internal::connection::ConnectionHealth;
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
