//! Read access to this node's view of the cluster.

use std::{sync::Arc, time::Duration};

use super::{Counters, MemberState, Membership, NodeId, Record, Time, roster::Member};

/// This node's view of another node.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct NodeView<'a> {
    /// The latest record of the node.
    pub record: &'a Arc<Record>,
    /// The state of the node.
    pub state: MemberState,
    /// How many suspicions the node has refuted since its process started.
    pub incarnation: u32,
    /// When the node entered this state.
    pub since: Time,
}

impl<'a> NodeView<'a> {
    fn of(member: &'a Member) -> Self {
        Self { record: &member.record, state: member.state, incarnation: member.incarnation, since: member.since }
    }
}

impl Membership {
    /// Returns this node's own record.
    pub fn local(&self) -> &Arc<Record> {
        &self.local.record
    }

    /// Returns how many suspicions this node has refuted since its process started.
    pub fn incarnation(&self) -> u32 {
        self.local.incarnation
    }

    /// Returns the other members, alive or suspected, in no particular order.
    pub fn other_members(&self) -> impl ExactSizeIterator<Item = NodeView<'_>> {
        self.roster.live().iter().map(NodeView::of)
    }

    /// Returns the nodes that have failed or left and are still remembered.
    pub fn departed(&self) -> impl ExactSizeIterator<Item = NodeView<'_>> {
        self.roster.departed().iter().map(NodeView::of)
    }

    /// Returns the view of another node, whatever its state. `None` if the node is unknown.
    pub fn other_node(&self, id: &NodeId) -> Option<NodeView<'_>> {
        self.roster.get(id.to_hash()).filter(|member| member.record.id == *id).map(NodeView::of)
    }

    /// Returns the number of members, including this node.
    pub fn member_count(&self) -> usize {
        self.roster.live().len() + 1
    }

    /// Returns whether this node has joined a cluster: a seed has admitted it, other nodes have joined through it, or
    /// [`Self::restore`] has added members. Still returns `true` after this node has left.
    pub fn is_joined(&self) -> bool {
        self.joining.done
    }

    /// Returns the suspicion level phi of a node, or `None` if this node neither monitors nor suspects it.
    ///
    /// If this node monitors the other one, phi is this node's own measurement. Otherwise, phi is the measurement of
    /// the node that suspected the other one first.
    pub fn phi(&self, id: &NodeId, now: Time) -> Option<f64> {
        let key = id.to_hash();
        let measured = self.monitors.get(key).map(|target| target.heartbeats.phi(now));
        measured.or_else(|| self.suspicions.get(&key).map(|suspicion| suspicion.phi.into()))
    }

    /// Returns the value of phi at which this node suspects another one, according to
    /// [`super::Settings::phi_threshold_by_tag`].
    pub fn phi_threshold(&self, id: &NodeId) -> f64 {
        self.threshold_for(id.to_hash())
    }

    /// Returns the recorded intervals between the heartbeats of a monitored node, oldest first. Empty for other nodes.
    pub fn heartbeat_intervals(&self, id: &NodeId) -> impl Iterator<Item = Duration> {
        self.monitors.get(id.to_hash()).into_iter().flat_map(|target| target.heartbeats.intervals())
    }

    /// Returns the nodes that this one monitors.
    pub fn monitored(&self) -> impl Iterator<Item = &NodeId> {
        self.monitors.targets().iter().filter_map(|target| Some(&self.roster.get(target.key)?.record.id))
    }

    /// Returns the moving average of the round-trip times of all probes, or `None` before the first reply.
    pub fn round_trip(&self) -> Option<Duration> {
        self.trips.smoothed()
    }

    /// Returns a penalty that rises if this node itself seems to be slow. 0 means healthy, and the maximum is
    /// [`super::Settings::max_health_penalty`]. Timeouts are multiplied by the penalty plus one.
    pub fn health_penalty(&self) -> u32 {
        self.health.score()
    }

    /// Returns a number that grows with every change of the view. If it is unchanged, copies of the view are still up
    /// to date.
    pub fn version(&self) -> u64 {
        self.out.version
    }

    /// Returns a digest of the members and of their generations, incarnations and records. Nodes with equal views have
    /// equal digests.
    pub fn digest(&self) -> u64 {
        self.roster.digest() ^ self.own_contribution()
    }

    /// Returns the statistics since the start of the node.
    pub fn counters(&self) -> Counters {
        self.out.counters
    }
}
