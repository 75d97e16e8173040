//! A node of the cluster, as the local node sees it.

use std::{net::SocketAddr, ops::Deref, sync::Arc};

use crate::{
    balance::LoadReport,
    membership::{MemberState, Record},
};

/// The name of the tag that tells the kinds of nodes apart.
pub(crate) const ROLE_TAG: &str = "role";

/// A node of the cluster, as the local node sees it: the record that the node publishes, and its state.
///
/// Immutable; a change creates a new `Node`. The fields of the record are accessible by name: `node.id`, `node.tags`,
/// `node.rpc_address`, `node.gossip_address`, `node.generation`, `node.degraded`, `node.draining`.
#[derive(Clone, Debug, PartialEq)]
pub struct Node {
    record: Arc<Record>,
    state: MemberState,
}

impl Node {
    pub(crate) fn new(record: Arc<Record>, state: MemberState) -> Self {
        Self { record, state }
    }

    /// Returns this node with another state.
    pub(crate) fn with_state(&self, state: MemberState) -> Self {
        Self { record: Arc::clone(&self.record), state }
    }

    /// Returns this node with a load that it has sent apart from its record.
    pub(crate) fn with_load(self, load: Option<&str>) -> Self {
        let Some(Ok(tags)) = load.map(|load| self.record.tags.with(LoadReport::TAG, load)) else { return self };
        let mut record = Record::clone(&self.record);
        record.tags = tags;
        Self { record: Arc::new(record), ..self }
    }

    pub(crate) fn has_server(&self) -> bool {
        self.addr().port() != 0
    }

    /// Returns the address at which the node accepts calls.
    pub fn addr(&self) -> SocketAddr {
        self.record.rpc_address
    }

    /// Returns the node's state.
    pub fn state(&self) -> MemberState {
        self.state
    }

    /// Returns whether the node is a member: alive, or suspected but still able to refute the suspicion.
    pub fn is_member(&self) -> bool {
        self.state.is_member()
    }

    /// Returns whether the node is alive and not suspected.
    pub fn is_alive(&self) -> bool {
        self.state == MemberState::Alive
    }

    /// Returns whether the node is alive, not suspected and not degraded. This can include draining nodes, unlike
    /// [`Worker::is_healthy`](crate::balance::Worker::is_healthy).
    pub fn is_healthy(&self) -> bool {
        self.state == MemberState::Alive && !self.record.degraded
    }
}

impl Deref for Node {
    type Target = Record;

    fn deref(&self) -> &Record {
        &self.record
    }
}
