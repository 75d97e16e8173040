//! Checks for programs that must not act while they see only a minority of the voters. This module performs no IO.

use std::{
    cmp::Ordering,
    collections::BTreeSet,
    fmt,
    hash::{Hash, Hasher},
};

use crate::{Node, View, node::ROLE_TAG};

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
    /// # Which nodes vote
    ///
    /// Suppose that a cluster has 3 servers and 10 clients. Only the servers should vote in `majority_of(3)`. So once
    /// this node has seen more than `expected` members, the voters are the first of these groups in which it has seen
    /// `expected` nodes at the same time:
    ///
    /// 1. the servers with the same tag `role` as this node
    /// 2. all servers
    /// 3. all members
    ///
    /// In a cluster of only `expected` members, all members vote. A node without a server also accepts a majority of
    /// the nodes that have no server and the same `role`.
    ///
    /// Both sides of a partition can reach this quorum if the voting group has more than `expected` nodes, or if a node
    /// has never seen all voters.
    pub fn majority_of(expected: usize) -> Self {
        Self { nodes: expected / 2 + 1, voters: Some(expected) }
    }

    /// Creates a quorum of at least this many members of any kind. Both sides of a partition can reach it.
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
        let is_reached_among = |is_voter: &dyn Fn(&Node) -> bool| {
            self.is_reached_by(view.members().filter(|node| node.is_alive() && is_voter(node)).count())
        };
        let Census { all, servers, own_kind } = view.census();
        let Some(expected) = self.voters.filter(|expected| all > *expected) else { return is_reached_among(&|_| true) };
        let local = view.local();
        let by_own_kind = || is_reached_among(&|node| is_same_kind(node, local));
        let by_servers = || is_reached_among(&Node::has_server);
        match (own_kind >= expected, servers.cmp(&expected)) {
            (false, Ordering::Less) => is_reached_among(&|_| true),
            (true, Ordering::Less) => by_own_kind(),
            // This node may be one of the voters, or one of their many clients.
            (true, _) if !local.has_server() => by_own_kind() || by_servers(),
            (true, Ordering::Greater) => by_own_kind(),
            (true, Ordering::Equal) | (false, _) => by_servers(),
        }
    }
}

/// The largest numbers of members that a node has known at one time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Census {
    all: usize,
    servers: usize,
    own_kind: usize,
}

impl Census {
    /// Returns the census that includes the members of `view`.
    pub(crate) fn with(self, view: &View) -> Self {
        let own_kind = view.members().filter(|node| is_same_kind(node, view.local()));
        Self {
            all: self.all.max(view.member_count()),
            servers: self.servers.max(view.members().filter(|node| node.has_server()).count()),
            own_kind: self.own_kind.max(own_kind.count()),
        }
    }

    /// Returns the census after the local node has changed from `before` to `now`.
    pub(crate) fn after_change(self, before: &Node, now: &Node) -> Self {
        if is_same_kind(before, now) { self } else { Self { own_kind: 0, ..self } }
    }
}

fn is_same_kind(one: &Node, other: &Node) -> bool {
    one.has_server() == other.has_server() && one.tags.get(ROLE_TAG) == other.tags.get(ROLE_TAG)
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
