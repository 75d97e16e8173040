//! Applies gossip's verdict that a worker has failed.
//!
//! The verdict is a guess: this node may only have lost its gossip. So a failed worker keeps a connection that still
//! answers, unless the user has chosen to trust the verdict.

use std::sync::Weak;

use rpcnet::{ErrorKind, Executed, RpcError};

use super::{connection::ConnectionState, connections::ConnectionManager};
use crate::{
    Filter, MemberState, NodeId, View,
    balance::{Worker, WorkerInfo},
    change_log::log_change,
};

impl ConnectionManager {
    /// Handles the workers that the source's new list lacks. Returns the list with those that are kept.
    pub(super) fn apply_verdicts(&self, mut listed: Vec<WorkerInfo>) -> Vec<WorkerInfo> {
        let Some(view) = self.shared.source.view() else { return listed };
        let mut kept = Vec::new();
        for before in self.workers.iter().map(Worker::info) {
            let now = listed.binary_search_by(|info| info.id.cmp(&before.id)).ok().map(|index| &listed[index]);
            let connection = self.state_of(&before.id).connection();
            match now {
                Some(now) if now.generation != before.generation => self.abort_calls(&now.id, Lost::IfSilent),
                // An idle connection would not notice by the time of the verdict that the worker is gone.
                Some(now) if now.suspect && !before.suspect => connection.iter().for_each(|it| it.health().probe()),
                None if has_failed(&view, before) => kept.extend(self.on_failed(before)),
                Some(_) | None => {}
            }
        }
        listed.append(&mut kept);
        listed.sort_by(|one, other| one.id.cmp(&other.id));
        listed
    }

    /// Returns the workers that may get calls.
    ///
    /// Failed ones do if more of them answer than gossip finds alive, because the fault is then rarely theirs.
    pub(super) fn usable_workers(&self) -> Vec<Worker> {
        let (failed, listed): (Vec<_>, Vec<_>) = self.workers.iter().partition(|it| it.info().is_declared_failed);
        let answering = failed.iter().filter(|it| matches!(self.state_of(it.id()), ConnectionState::Connected(_)));
        let view = self.shared.source.view();
        let is_other = |worker: &Worker| view.as_ref().is_none_or(|view| view.local().id != *worker.id());
        let alive = listed.iter().filter(|worker| !worker.info().suspect && is_other(worker));
        if answering.count() > alive.count() { self.workers.clone() } else { listed.into_iter().cloned().collect() }
    }

    /// Returns the description of a failed worker if it is kept.
    fn on_failed(&self, info: &WorkerInfo) -> Option<WorkerInfo> {
        if self.shared.settings.aborts_on_node_failure {
            self.abort_calls(&info.id, Lost::Certainly);
            return None;
        }
        match self.state_of(&info.id) {
            ConnectionState::Connected(connection) if !info.is_declared_failed => {
                log_change!(WARN, "a worker has failed in gossip, but is still connected: check the gossip ports", worker = %info.id);
                connection.health().probe();
            }
            ConnectionState::Connected(_) | ConnectionState::Silent(_) | ConnectionState::Connecting
                if info.is_declared_failed => {}
            _ => return None,
        }
        Some(WorkerInfo { is_declared_failed: true, suspect: true, ..info.clone() })
    }

    /// Ends the calls at a worker, also on its draining connections, if the user has chosen that.
    fn abort_calls(&self, worker: &NodeId, lost: Lost) {
        if !self.shared.settings.aborts_on_node_failure {
            return;
        }
        let message = format!("call aborted: the cluster has declared {worker} failed");
        let reason = RpcError::of_channel(ErrorKind::Connection, Executed::Maybe, message);
        let open = self.open.iter().filter(|(id, _)| id == worker).filter_map(|(_, open)| Weak::upgrade(open));
        for connection in open.filter(|open| lost == Lost::Certainly || open.health().is_silent()) {
            connection.close(&reason);
        }
    }
}

/// When the connections of a worker count as lost.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Lost {
    Certainly,
    /// The worker has another process, and the earlier one may have left and still complete its calls.
    IfSilent,
}

fn has_failed(view: &View, worker: &WorkerInfo) -> bool {
    let node = view.known_node(&worker.id);
    node.is_some_and(|node| node.state() == MemberState::Failed && node.run_id() == worker.generation)
}

/// Returns the `workers` that match a filter. They are sorted by id.
pub(super) fn matching(workers: &[Worker], filter: &Filter) -> Vec<Worker> {
    let workers = match filter.only_worker() {
        Some(id) => find(workers, id).map_or(&[][..], std::slice::from_ref),
        None => workers,
    };
    workers.iter().filter(|worker| filter.matches_worker(worker)).cloned().collect()
}

/// Returns one of the `workers`, which are sorted by id.
pub(super) fn find<'a>(workers: &'a [Worker], id: &str) -> Option<&'a Worker> {
    workers.binary_search_by(|worker| worker.id().as_str().cmp(id)).ok().map(|index| &workers[index])
}
