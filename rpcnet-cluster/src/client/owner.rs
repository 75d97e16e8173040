//! Calls that only one worker can take: the owner of their key, or a given node.

use rpcnet::{__internal::channel::Outlook, ErrorKind, RpcError};

use super::{
    channel::ClusterChannel,
    route::ClusterRoute,
    worker_group::{Availability, Listed, Picked, Snapshot},
};
use crate::{
    NodeId,
    balance::{TriedWorkers, Worker},
    membership::random::hash,
    ownership::rank,
};

/// The hash of a key whose owner gets the calls of a channel.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct OwnedKey(u64);

impl OwnedKey {
    pub(super) fn new(key: &[u8]) -> Self {
        Self(hash(key))
    }

    /// Returns a value that is lowest for the owner. A draining node owns keys only if all nodes drain.
    fn rank(self, id: &NodeId, is_draining: bool) -> impl Ord {
        (is_draining, rank(self.0, id))
    }
}

impl Snapshot {
    fn listed_owner(&self, key: OwnedKey) -> Option<&Listed> {
        self.listed().iter().min_by_key(|listed| key.rank(listed.worker.id(), listed.worker.info().draining))
    }

    /// Returns the owner of a key, whether it is connected or not.
    pub(super) fn owner(&self, key: OwnedKey) -> Option<&Worker> {
        self.listed_owner(key).map(|listed| &listed.worker)
    }

    pub(super) fn connected_owner(&self, key: OwnedKey) -> Option<&Picked> {
        let owner = self.owner(key)?.key();
        self.members().iter().find(|member| member.worker.key() == owner)
    }

    pub(super) fn outlook_of_owner(&self, key: OwnedKey, method_id: u64) -> Outlook {
        self.connected_owner(key).map_or(Outlook::Interrupted, |owner| owner.connection.health().outlook(method_id))
    }

    /// Returns the reason why the owner of a key takes no call, or `None` if there is no owner.
    pub(super) fn problem_of_owner(&self, key: OwnedKey) -> Option<String> {
        let Listed { worker, failure } = self.listed_owner(key)?;
        Some(match failure {
            Some(failure) => format!("cannot reach {}, which owns the key: {failure}", worker.id()),
            None => format!("{}, which owns the key, does not answer", worker.id()),
        })
    }
}

impl ClusterChannel {
    /// Returns the availability of this channel's workers that have a method and are not in `tried`.
    pub(super) fn availability_in(&self, snapshot: &Snapshot, version_id: u64, tried: &TriedWorkers) -> Availability {
        let Some((key, owner)) = self.owned_key().and_then(|key| Some((key, snapshot.listed_owner(key)?))) else {
            return snapshot.availability(version_id, tried);
        };
        if tried.contains(&owner.worker) || snapshot.workers_without(version_id).contains(&owner.worker.key()) {
            return Availability::Exhausted;
        }
        match &owner.failure {
            Some(failure) if !self.awaits_verdict_after(failure) => Availability::Exhausted,
            _ if snapshot.connected_owner(key).is_some_and(|owner| owner.connection.is_open()) => {
                Availability::Available
            }
            _ => Availability::Pending,
        }
    }

    /// Returns whether calls wait for an unreachable owner, because gossip will give the key another one if it is gone.
    fn awaits_verdict_after(&self, failure: &RpcError) -> bool {
        let shared = self.shared();
        failure.kind() == ErrorKind::Connection && shared.source.uses_gossip() && !shared.config.fails_fast()
    }

    /// Returns whether a call may go to the same worker again after `failure`. An owner may restart and keep its key.
    pub(super) fn may_return_after(&self, failure: &RpcError) -> bool {
        let is_lost = matches!(failure.kind(), ErrorKind::Connection | ErrorKind::Draining);
        self.owned_key().is_some() && is_lost && !failure.is_behind_director()
    }
}

impl ClusterRoute<'_> {
    /// Returns whether `snapshot` lacks a change of the cluster that the caller may have seen.
    pub(super) fn is_ahead_of(&mut self, snapshot: &Snapshot) -> bool {
        let source = &self.channel.shared().source;
        snapshot.unconnected.view_version < *self.view_version.get_or_insert_with(|| source.view_version())
    }

    /// Returns whether the call has only one worker, and the cluster's view names another one than `snapshot`.
    #[inline]
    pub(super) fn awaits_other_worker(&mut self, snapshot: &Snapshot) -> bool {
        let key = self.channel.owned_key().or(self.group.filter.only_worker().map(|_| OwnedKey::default()));
        key.is_some_and(|key| self.is_ahead_of(snapshot) && self.has_other_owner_in_view(key, snapshot))
    }

    #[cold]
    fn has_other_owner_in_view(&self, key: OwnedKey, snapshot: &Snapshot) -> bool {
        let Some(view) = self.channel.shared().source.view() else { return false };
        let filter = &self.group.filter;
        let nodes = view.members().filter(|node| node.has_server() && filter.matches_node(&node.id, &node.tags));
        let owner = nodes.min_by_key(|node| key.rank(&node.id, node.draining));
        owner.map(|node| node.run_id()) != snapshot.owner(key).map(|worker| worker.info().generation)
    }
}
