//! Events that the state machine emits.

use std::{net::SocketAddr, sync::Arc};

use super::{node::NodeId, record::Record};

/// A change of this node's view of the cluster.
///
/// Views differ for a second or two after each change, and for as long as the network is partitioned.
#[derive(Clone, Debug, PartialEq)]
pub enum Event {
    /// A node has joined or restarted, and has answered this node.
    NodeJoined(Arc<Record>),
    /// A node has left the cluster.
    NodeLeft(Arc<Record>),
    /// A suspected node has not answered in time, or another process has joined with the node's name or at its address.
    NodeFailed(Arc<Record>),
    /// A node has changed its tags, its addresses, or whether it is draining or degraded.
    NodeUpdated(Arc<Record>),
    /// A node is suspected. It is still a member until the suspicion expires.
    NodeSuspect {
        /// The suspected node.
        node: Arc<Record>,
        /// The suspicion level: minus the decimal logarithm of the probability that a live node is silent for as long
        /// as this one has been.
        phi: f64,
    },
    /// A suspected or failed node counts as alive again.
    NodeRecovered(Arc<Record>),
    /// Many nodes failed at about the same time. A partition and a mass crash look the same to this node.
    PartitionDetected {
        /// The smaller side. If both sides have the same size, this is the side without the lowest id.
        minority: Vec<NodeId>,
        /// The larger side.
        majority: Vec<NodeId>,
    },
    /// Nearly all nodes of the other side of the partition have returned or left.
    PartitionHealed,
    /// This node has joined the cluster: a seed has admitted it, and the members that it knows have answered.
    Joined,
    /// Enough nodes have acknowledged that this node is leaving, or the timeout of one second has expired. The driver
    /// may stop.
    LeaveCompleted,
    /// This node now uses this [generation](Record::generation), because other nodes knew an earlier process of this
    /// node with the same or a later generation. If the driver stores generations on disk, it should store the new one.
    GenerationChanged(u64),
    /// This node cannot join, because its name is taken.
    ///
    /// If the other node is alive, the name becomes free when that node leaves or fails. If it has left or failed, but
    /// had an identity key that this node lacks, the name becomes free when the members have forgotten it.
    NameTaken {
        /// The other node.
        other: Arc<Record>,
    },
    /// Another running node has the same name as this member. Both can be members if they joined on different sides of
    /// a partition. Emitted at most once, and only for a node that started after this one.
    NameContested {
        /// The other node.
        other: Arc<Record>,
    },
    /// Other nodes receive this node's packets from a different address than the advertised one. They may be unable to
    /// reach this node.
    AddressMismatch {
        /// The address that the packets come from.
        observed: SocketAddr,
    },
    /// Too many events were pending, and have been dropped. Read the whole view again.
    Lagged,
}
