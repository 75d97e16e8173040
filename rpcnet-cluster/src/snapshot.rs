//! Snapshots of the cluster state as JSON.

use std::{
    collections::BTreeMap,
    net::SocketAddr,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use rpcnet::__internal::input::without_mark;
use serde::{Deserialize, Serialize};

use crate::{DatagramCounters, MemberState, Seed, View};

/// The cluster state as one node knew it at one moment, for inspection and for rejoining after a restart.
///
/// A snapshot can't be restored, since nodes publish their own state. After a restart, use its [`seeds`](Self::seeds)
/// to rejoin.
///
/// ```
/// # use rpcnet_cluster::ClusterSnapshot;
/// # fn example(cluster: &rpcnet_cluster::ClusterMembership) -> Result<(), Box<dyn std::error::Error>> {
/// std::fs::write("cluster.json", cluster.snapshot().to_json())?;
/// let snapshot = ClusterSnapshot::from_json(&std::fs::read_to_string("cluster.json")?)?;
/// let seeds = snapshot.seeds();
/// # let _ = seeds; Ok(()) }
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ClusterSnapshot {
    /// The time at which the snapshot was taken, in milliseconds since 1970, according to the clock of the node that
    /// took it.
    pub taken_at_ms: u64,
    /// The name of the node that took the snapshot.
    pub local_node_id: String,
    /// All known nodes, sorted by name.
    pub nodes: Vec<NodeSnapshot>,
    /// The datagram counters of the node that took the snapshot.
    #[serde(default)]
    pub datagrams: DatagramCounters,
}

/// One node in a [`ClusterSnapshot`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct NodeSnapshot {
    /// The node's name.
    pub id: String,
    /// The address at which the node accepted calls.
    pub addr: SocketAddr,
    /// The node's gossip address.
    pub gossip_addr: SocketAddr,
    /// `alive`, `suspect`, `failed` or `left`.
    pub state: String,
    /// A number that identifies one run of the node's process.
    pub generation: u64,
    /// Whether the node reported itself as degraded.
    #[serde(default)]
    pub degraded: bool,
    /// Whether the node was draining, so that it got no new work.
    #[serde(default)]
    pub draining: bool,
    /// The node's tags.
    #[serde(default)]
    pub tags: BTreeMap<String, String>,
}

/// The reason why text could not be parsed as a [`ClusterSnapshot`].
#[derive(Debug, thiserror::Error)]
#[error("invalid cluster snapshot: {0}")]
pub struct ParseSnapshotError(serde_json::Error);

impl ClusterSnapshot {
    pub(crate) fn of(view: &View, local: &str, datagrams: DatagramCounters) -> Self {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or(Duration::ZERO);
        let nodes = view.known_nodes().iter().map(|node| NodeSnapshot {
            id: node.id.to_string(),
            addr: node.rpc_address,
            gossip_addr: node.gossip_address,
            state: state_name(node.state()).to_owned(),
            generation: node.generation,
            degraded: node.degraded,
            draining: node.draining,
            tags: node.tags.iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect(),
        });
        Self {
            taken_at_ms: u64::try_from(now.as_millis()).unwrap_or(u64::MAX),
            local_node_id: local.to_owned(),
            nodes: nodes.collect(),
            datagrams,
        }
    }

    /// Returns the snapshot as indented JSON.
    pub fn to_json(&self) -> String {
        // Serializing these types can't fail.
        serde_json::to_string_pretty(self).unwrap_or_default()
    }

    /// Parses a snapshot. Unknown fields and a byte order mark are ignored.
    ///
    /// # Errors
    ///
    /// Returns an error if the text is not valid JSON or lacks a field.
    pub fn from_json(text: &str) -> Result<Self, ParseSnapshotError> {
        serde_json::from_str(without_mark(text)).map_err(ParseSnapshotError)
    }

    /// Returns the gossip addresses of the other nodes as seeds. Excludes nodes that were suspected, or had failed or
    /// left.
    pub fn seeds(&self) -> Vec<Seed> {
        let others = self.nodes.iter().filter(|node| node.id != self.local_node_id && node.state == "alive");
        others.map(|node| Seed::from_gossip_addr(node.gossip_addr)).collect()
    }
}

fn state_name(state: MemberState) -> &'static str {
    match state {
        MemberState::Alive => "alive",
        MemberState::Suspect => "suspect",
        MemberState::Failed => "failed",
        MemberState::Left => "left",
    }
}
