//! Events about changes in the cluster.

use std::sync::Arc;

use tokio::sync::broadcast::{self, error::RecvError};

use crate::{Node, NodeId, View, node_state::NodeState};

/// A change in this node's view of the cluster.
///
/// A subscriber receives every change in the order in which this node learned of it, or [`Lagged`](Self::Lagged) in
/// place of changes that it missed because it was too slow. The view already includes a change when its event arrives.
/// Other nodes may see the same changes at other times and in another order.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum ClusterEvent {
    /// A node became a member: it joined or restarted.
    NodeJoined(Arc<Node>),
    /// A node left the cluster.
    NodeLeft(Arc<Node>),
    /// A node did not respond in time, or has restarted without leaving. A node that does not respond may be dead or
    /// unreachable, which can't be distinguished.
    NodeFailed(Arc<Node>),
    /// A node changed its tags, addresses, or its degraded or draining state.
    NodeUpdated(Arc<Node>),
    /// A node is suspected to have failed, with the phi measured by the first node that suspected it. The suspected
    /// node is still a member.
    NodeSuspect(Arc<Node>, f64),
    /// A suspected or failed node has responded again.
    NodeRecovered(Arc<Node>),
    /// Many nodes became unreachable at once, so the cluster is probably partitioned: `(minority, majority)`.
    ///
    /// A crash of many nodes looks the same.
    PartitionDetected(Vec<NodeId>, Vec<NodeId>),
    /// Nearly all nodes that became unreachable in the partition are back.
    PartitionHealed,
    /// The cluster rejects this node, because another node has the same name. Contains the other node. Rename this
    /// node.
    ///
    /// The other node may have failed or left. In that case, its name is still protected by an [identity
    /// key](crate::ClusterConfigBuilder::with_identity_key) that this node lacks.
    NameTaken(Arc<Node>),
    /// This node has joined: a member has accepted it.
    Joined,
    /// This node has changed its generation to the contained value, because
    /// the cluster already knew an equal or later generation of this node. This happens, for example, if the clock was
    /// set back before a restart.
    GenerationChanged(u64),
    /// The subscriber was too slow and missed some events. Contains the current state instead.
    ///
    /// This state may already include the changes of the next events.
    Lagged(Arc<View>),
}

/// A subscription to events, created by [`ClusterMembership::subscribe`](crate::ClusterMembership::subscribe).
pub struct Events {
    receiver: broadcast::Receiver<ClusterEvent>,
    shared: Arc<NodeState>,
}

impl ClusterEvent {
    /// Returns the node that the event is about, if there is one.
    pub fn node(&self) -> Option<&Arc<Node>> {
        match self {
            Self::NodeJoined(node)
            | Self::NodeLeft(node)
            | Self::NodeFailed(node)
            | Self::NodeUpdated(node)
            | Self::NodeSuspect(node, _)
            | Self::NodeRecovered(node)
            | Self::NameTaken(node) => Some(node),
            Self::PartitionDetected(..)
            | Self::PartitionHealed
            | Self::Joined
            | Self::GenerationChanged(_)
            | Self::Lagged(_) => None,
        }
    }
}

impl Events {
    pub(crate) fn new(shared: Arc<NodeState>) -> Self {
        Self { receiver: shared.subscribe(), shared }
    }

    /// Returns the next event, or `None` once this node has left the cluster and all events have been read.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe. No event is lost if the future is dropped.
    pub async fn recv(&mut self) -> Option<ClusterEvent> {
        match self.receiver.recv().await {
            Ok(event) => Some(event),
            Err(RecvError::Closed) => None,
            Err(RecvError::Lagged(_)) => {
                // Resubscribe before reading the view, so that the view includes all events that were skipped.
                self.receiver = self.receiver.resubscribe();
                Some(ClusterEvent::Lagged(self.shared.view()))
            }
        }
    }
}

impl std::fmt::Debug for Events {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Events").field("waiting", &self.receiver.len()).finish_non_exhaustive()
    }
}
