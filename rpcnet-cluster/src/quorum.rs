//! Checks for programs that must not act while they see only a minority of the voters. This module performs no IO.

use std::{
    cmp::Ordering,
    collections::BTreeSet,
    fmt,
    hash::{Hash, Hasher},
};

use crate::{MemberState, Node, View, node::ROLE_TAG};

/// The nodes that decide together, by their ids. Other members, such as clients, have no vote.
///
/// Once a partition has been detected, at most one side has a [majority](crate::ClusterMembership::has_majority). Until
/// then, both sides count the other's nodes. So wait for longer than the detection takes, or let a majority approve
/// each action. A majority does not replace a lock.
///
/// ```
/// # fn example(cluster: rpcnet_cluster::ClusterMembership) {
/// let voters = rpcnet_cluster::Voters::new(["store-0", "store-1", "store-2"]);
/// let is_writable = cluster.has_majority(&voters);
/// # }
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Voters(BTreeSet<Box<str>>);

impl Voters {
    /// Names all voters, whether they are running or not. Every node needs the same list. Repeated ids count once.
    pub fn new(ids: impl IntoIterator<Item = impl AsRef<str>>) -> Self {
        Self(ids.into_iter().map(|id| id.as_ref().into()).collect())
    }

    /// Returns whether more than half of the voters are [alive](Node::is_alive) in `view`.
    pub fn have_majority_in(&self, view: &View) -> bool {
        let alive = view.members().filter(|node| node.is_alive() && self.0.contains(node.id.as_str()));
        Quorum::majority_of(self.0.len()).is_reached_by(alive.count())
    }
}

/// The number of nodes that must be [alive](Node::is_alive) before a program acts.
///
/// Prefer [`Voters`] if the nodes have fixed ids. A number does not say which nodes vote, so both sides of a partition
/// can reach it if voters are added, or if a node restarts during the partition and never sees the other side.
///
/// ```
/// use rpcnet_cluster::Quorum;
///
/// let quorum = Quorum::majority_of(5);
/// assert_eq!(quorum.nodes(), 3);
/// assert!(quorum.is_reached_by(3) && !quorum.is_reached_by(2));
/// ```
///
/// Quorums are compared by their [number of nodes](Self::nodes).
#[derive(Clone, Copy)]
pub struct Quorum {
    nodes: usize,
    /// The number of voters, or `None` if every member counts.
    voters: Option<usize>,
}

impl Quorum {
    /// Creates a quorum of more than half of `expected` voters. Use their configured number, not the number of nodes
    /// that are alive, because each side of a partition has a majority of the nodes that it sees.
    ///
    /// In a cluster with more nodes, only those with this node's tag `role` vote, and among them only those with a
    /// server. Each of these conditions applies if at least `expected` known nodes meet it, including those that
    /// have failed or left.
    pub fn majority_of(expected: usize) -> Self {
        Self { nodes: expected / 2 + 1, voters: Some(expected) }
    }

    /// Creates a quorum of at least this many members of any kind.
    pub fn at_least(nodes: usize) -> Self {
        Self { nodes, voters: None }
    }

    /// Returns the required number of nodes.
    pub fn nodes(&self) -> usize {
        self.nodes
    }

    /// Returns whether this many nodes are enough. The number includes this node.
    pub fn is_reached_by(&self, alive: usize) -> bool {
        alive >= self.nodes
    }

    pub(crate) fn is_reached_in(&self, view: &View) -> bool {
        let mut voters: Vec<&Node> = view.known_nodes().iter().map(|node| &**node).collect();
        let staying = voters.iter().filter(|node| node.state() != MemberState::Left).count();
        if let Some(expected) = self.voters.filter(|expected| staying > *expected) {
            let role = view.local().tags.get(ROLE_TAG);
            if role.is_some() {
                narrow(&mut voters, expected, |node| node.tags.get(ROLE_TAG) == role);
            }
            narrow(&mut voters, expected, Node::has_server);
        }
        self.is_reached_by(voters.iter().filter(|node| node.is_alive()).count())
    }
}

/// Keeps the nodes that meet a condition, unless they are too few to be the `expected` voters.
fn narrow(nodes: &mut Vec<&Node>, expected: usize, meets: impl Fn(&Node) -> bool) {
    if nodes.iter().filter(|node| meets(node)).count() >= expected {
        nodes.retain(|node| meets(node));
    }
}

impl PartialEq for Quorum {
    fn eq(&self, other: &Self) -> bool {
        self.nodes == other.nodes
    }
}

impl Eq for Quorum {}

impl PartialOrd for Quorum {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Quorum {
    fn cmp(&self, other: &Self) -> Ordering {
        self.nodes.cmp(&other.nodes)
    }
}

impl Hash for Quorum {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.nodes.hash(state);
    }
}

impl fmt::Debug for Quorum {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Quorum").field(&self.nodes).finish()
    }
}
