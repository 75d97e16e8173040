//! An immutable view of the cluster.

use std::sync::Arc;

use crate::{Node, NodeId, quorum::Census};

/// An immutable view of the cluster: all known nodes, including the local node, sorted by name.
///
/// [`ClusterMembership::view`](crate::ClusterMembership::view) returns the latest one without blocking.
#[derive(Clone, Debug, PartialEq)]
pub struct View {
    /// Sorted by id.
    nodes: Vec<Arc<Node>>,
    local: Arc<Node>,
    members: usize,
    version: u64,
    census: Census,
}

impl View {
    /// Returns all known nodes, sorted by name. Includes nodes that have failed or left, which are removed after a day.
    pub fn known_nodes(&self) -> &[Arc<Node>] {
        &self.nodes
    }

    /// Returns all members, sorted by name. Includes the local node and suspected nodes.
    pub fn members(&self) -> impl Iterator<Item = &Arc<Node>> {
        self.nodes.iter().filter(|node| node.is_member())
    }

    /// Returns the number of members.
    pub fn member_count(&self) -> usize {
        self.members
    }

    /// Returns the known node with this name, which may have failed or left.
    pub fn known_node(&self, id: &NodeId) -> Option<&Arc<Node>> {
        self.position(id).ok().map(|index| &self.nodes[index])
    }

    /// Returns the local node.
    pub fn local(&self) -> &Arc<Node> {
        &self.local
    }

    /// Returns the version of the view, which increases with each change.
    pub fn version(&self) -> u64 {
        self.version
    }

    pub(crate) fn new(local: Arc<Node>) -> Self {
        let members = usize::from(local.is_member());
        Self { nodes: vec![Arc::clone(&local)], local, members, version: 1, census: Census::default() }
    }

    pub(crate) fn census(&self) -> Census {
        self.census
    }

    /// Includes the current members in the census.
    pub(crate) fn count_members(&mut self) {
        self.census = self.census.with(self);
    }

    /// Adds or replaces a node.
    pub(crate) fn put(&mut self, node: Arc<Node>) {
        self.version += 1;
        self.members += usize::from(node.is_member());
        if node.id == self.local.id {
            self.census = self.census.after_change(&self.local, &node);
            self.local = Arc::clone(&node);
        }
        match self.position(&node.id) {
            Ok(index) => {
                self.members -= usize::from(self.nodes[index].is_member());
                self.nodes[index] = node;
            }
            Err(index) => self.nodes.insert(index, node),
        }
    }

    /// Replaces all nodes.
    pub(crate) fn replace(&mut self, mut nodes: Vec<Arc<Node>>) {
        nodes.sort_unstable_by(|one, other| one.id.cmp(&other.id));
        self.version += 1;
        self.members = nodes.iter().filter(|node| node.is_member()).count();
        if let Some(local) = nodes.iter().find(|node| node.id == self.local.id) {
            self.local = Arc::clone(local);
        }
        self.nodes = nodes;
    }

    fn position(&self, id: &NodeId) -> Result<usize, usize> {
        self.nodes.binary_search_by(|node| node.id.cmp(id))
    }
}
