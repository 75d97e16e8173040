//! Builds the view from the events of the membership protocol, and publishes it.

use std::{sync::Arc, time::Duration};

use rpcnet::__internal::timing::LogLimit;
use tokio::{sync::broadcast, time::Instant};

use crate::{
    ClusterEvent, Node, View,
    change_log::{log_change, log_event},
    membership::{Event, MemberState, Membership, Record},
    node_state::NodeState,
};

/// Collects changes, publishes the view, and then sends the events, so that receivers of an event already see its
/// change in the view.
///
/// Copying a view of a thousand nodes takes a few microseconds. Changes are therefore published in batches, and less
/// often in larger clusters.
pub(super) struct ViewPublisher {
    view: View,
    /// Keeps the subscriptions open until the driver ends.
    _events: broadcast::Sender<ClusterEvent>,
    /// Events to send after the view is published.
    pending_events: Vec<ClusterEvent>,
    /// The [version](Membership::version) of the membership state that the view reflects.
    version: u64,
    published_at: Instant,
    is_dirty: bool,
    has_left: bool,
    log_limit: LogLimit,
}

impl ViewPublisher {
    pub(super) fn new(core: &Membership, events: broadcast::Sender<ClusterEvent>) -> Self {
        let local = Node::new(Arc::clone(core.local()), MemberState::Alive);
        let view = View::new(Arc::new(local));
        let version = core.version();
        let published_at = Instant::now();
        Self {
            view,
            _events: events,
            pending_events: Vec::new(),
            version,
            published_at,
            is_dirty: false,
            has_left: false,
            log_limit: LogLimit::default(),
        }
    }

    pub(super) fn view(&self) -> View {
        self.view.clone()
    }

    /// Updates the view with the changes that `core` reports.
    pub(super) fn update(&mut self, core: &mut Membership) {
        while let Some(event) = core.poll_event() {
            self.on_event(core, event);
        }
        if core.version() == self.version {
            return;
        }
        self.version = core.version();
        self.is_dirty = true;
        let state = if self.has_left { MemberState::Left } else { MemberState::Alive };
        self.put(node_of(core, core.local(), state));
        if self.view.known_nodes().len() != core.other_members().len() + core.departed().len() + 1 {
            self.rebuild(core, state);
        }
    }

    /// Returns whether this node has left: enough nodes have acknowledged this, or the timeout has expired.
    pub(super) fn has_left(&self) -> bool {
        self.has_left
    }

    /// Returns the time at which to publish the view, or `None` if it has not changed.
    pub(super) fn publish_at(&self) -> Option<Instant> {
        self.is_dirty.then(|| {
            self.published_at + PUBLISH_INTERVAL + PUBLISH_INTERVAL_PER_NODE * self.view.known_nodes().len() as u32
        })
    }

    /// Publishes the view if it is due. With `None` for `now`, publishes it immediately.
    pub(super) fn publish(&mut self, shared: &NodeState, now: Option<Instant>) {
        let Some(due) = self.publish_at() else { return };
        if now.is_some_and(|now| now < due) {
            return;
        }
        self.is_dirty = false;
        self.published_at = Instant::now();
        self.view.count_members();
        shared.publish(self.view.clone(), self.pending_events.drain(..));
    }

    fn on_event(&mut self, core: &Membership, event: Event) {
        let event = match event {
            Event::NodeJoined(record) => ClusterEvent::NodeJoined(self.changed(core, &record, MemberState::Alive)),
            Event::NodeLeft(record) => ClusterEvent::NodeLeft(self.changed(core, &record, MemberState::Left)),
            Event::NodeFailed(record) => ClusterEvent::NodeFailed(self.changed(core, &record, MemberState::Failed)),
            Event::NodeRecovered(record) => {
                // A suspicion is not logged, and neither is its end.
                if self.view.known_node(&record.id).is_some_and(|node| !node.is_member()) {
                    log_change!(INFO, "node recovered", node = %record.id);
                }
                ClusterEvent::NodeRecovered(self.changed(core, &record, MemberState::Alive))
            }
            Event::NodeUpdated(record) => {
                let state = self.view.known_node(&record.id).map_or(MemberState::Alive, |node| node.state());
                ClusterEvent::NodeUpdated(self.changed(core, &record, state))
            }
            Event::NodeSuspect { node, phi } => {
                ClusterEvent::NodeSuspect(self.changed(core, &node, MemberState::Suspect), phi)
            }
            Event::PartitionDetected { minority, majority } => ClusterEvent::PartitionDetected(minority, majority),
            Event::PartitionHealed => ClusterEvent::PartitionHealed,
            Event::Joined => ClusterEvent::Joined,
            Event::GenerationChanged(generation) => ClusterEvent::GenerationChanged(generation),
            Event::NameTaken { other } => {
                tracing::error!(node = %other.id, at = %other.gossip_address, "name conflict: the cluster knows a node with this name and another key");
                ClusterEvent::NameTaken(Arc::new(Node::new(other, MemberState::Alive)))
            }
            Event::NameContested { other } => {
                tracing::warn!(
                    node = %other.id, at = %other.gossip_address,
                    "name conflict: another running node has the same name as this one: rename one of them"
                );
                return;
            }
            Event::AddressMismatch { observed } => {
                if self.log_limit.permits_line("address mismatch") {
                    tracing::warn!(
                        %observed,
                        "other nodes receive this node's gossip from a different address than the advertised one: if \
                         this node's address has changed, restart it"
                    );
                }
                return;
            }
            Event::Lagged => {
                self.pending_events.clear();
                self.rebuild(core, MemberState::Alive);
                ClusterEvent::Lagged(Arc::new(self.view.clone()))
            }
            Event::LeaveCompleted => {
                self.has_left = true;
                return;
            }
        };
        log_event(&event);
        self.is_dirty = true;
        self.pending_events.push(event);
    }

    /// Returns the node as described by the event. Updates the view with the node's current state in `core`, which may
    /// be newer than the event.
    fn changed(&mut self, core: &Membership, record: &Arc<Record>, state: MemberState) -> Arc<Node> {
        if let Some(member) = core.other_node(&record.id) {
            self.put(node_of(core, member.record, member.state));
        }
        node_of(core, record, state)
    }

    fn put(&mut self, node: Arc<Node>) {
        if self.view.known_node(&node.id) != Some(&node) {
            self.view.put(node);
        }
    }

    fn rebuild(&mut self, core: &Membership, state: MemberState) {
        let others = core.other_members().chain(core.departed()).map(|member| (member.record, member.state));
        let all = others.chain([(core.local(), state)]);
        self.view.replace(all.map(|(record, state)| node_of(core, record, state)).collect());
    }
}

/// Returns a node with its latest load.
pub(super) fn node_of(core: &Membership, record: &Arc<Record>, state: MemberState) -> Arc<Node> {
    Arc::new(Node::new(Arc::clone(record), state).with_load(core.load_of(record)))
}

/// The shortest interval between two views.
const PUBLISH_INTERVAL: Duration = Duration::from_millis(2);
/// The time that each node of the cluster adds to the interval between two views. Copying takes about 10 ns per node,
/// so this limits copying to 0.1% of the time.
const PUBLISH_INTERVAL_PER_NODE: Duration = Duration::from_micros(10);
