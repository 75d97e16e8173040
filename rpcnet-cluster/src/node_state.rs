//! The state that a node's driver shares with its handles.

use std::{
    collections::BTreeSet,
    net::SocketAddr,
    sync::{Arc, atomic::AtomicBool},
};

use arc_swap::ArcSwap;
use parking_lot::Mutex;
use tokio::sync::{Notify, broadcast, watch};

use crate::{ClusterEvent, DatagramCounters, Keyring, NodeId, Tags, View};

/// The state that a node's driver shares with its handles. The driver writes the view, and the handles write `desired`.
pub(crate) struct NodeState {
    pub(crate) local: NodeId,
    pub(crate) gossip_addr: SocketAddr,
    view: ArcSwap<View>,
    /// The sender of cluster events. The driver owns it, and this reference is weak, so that subscriptions end with the
    /// driver. It is locked while a view is published with its events.
    events: Mutex<broadcast::WeakSender<ClusterEvent>>,
    /// The version of the view. Tasks watch it to wait for changes.
    changed: watch::Sender<u64>,
    pub(crate) joined: watch::Sender<bool>,
    /// Set to true when the driver has ended.
    pub(crate) ended: watch::Sender<bool>,
    desired: Mutex<DesiredState>,
    /// Notified when `desired` has changed.
    pub(crate) desired_changed: Notify,
    pub(crate) counters: Mutex<DatagramCounters>,
    /// Whether the node has any seeds.
    pub(crate) has_seeds: AtomicBool,
    /// Whether this node has founded its cluster: it was started without seeds, or all of them were this node. A
    /// founder is ready without other nodes. Never reset, so that it remains ready if a later join fails.
    pub(crate) is_founder: AtomicBool,
}

/// The state that the program has requested for its own node. The driver applies it.
#[derive(Clone, Debug)]
pub(crate) struct DesiredState {
    pub(crate) tags: Tags,
    /// Whether the tag `load` comes from the node's server, and is sent apart from the record.
    pub(crate) reports_load: bool,
    pub(crate) degraded: bool,
    /// Components that were reported as unhealthy.
    pub(crate) unhealthy: BTreeSet<String>,
    pub(crate) draining: bool,
    pub(crate) keyring: Option<Keyring>,
}

impl NodeState {
    pub(crate) fn new(
        local: NodeId,
        gossip_addr: SocketAddr,
        view: View,
        desired: DesiredState,
        events: &broadcast::Sender<ClusterEvent>,
    ) -> Self {
        Self {
            local,
            gossip_addr,
            changed: watch::Sender::new(view.version()),
            view: ArcSwap::from_pointee(view),
            events: Mutex::new(events.downgrade()),
            joined: watch::Sender::new(false),
            ended: watch::Sender::new(false),
            desired: Mutex::new(desired),
            desired_changed: Notify::new(),
            counters: Mutex::default(),
            has_seeds: AtomicBool::new(false),
            is_founder: AtomicBool::new(true),
        }
    }

    pub(crate) fn view(&self) -> Arc<View> {
        self.view.load_full()
    }

    pub(crate) fn view_version(&self) -> u64 {
        self.view.load().version()
    }

    /// Replaces the view, and sends the events that have led to it. A program that subscribes after it has seen the
    /// view gets none of them.
    pub(crate) fn publish(&self, view: View, events: impl IntoIterator<Item = ClusterEvent>) {
        let subscriptions = self.events.lock();
        let version = view.version();
        self.view.store(Arc::new(view));
        self.changed.send_replace(version);
        let Some(sender) = subscriptions.upgrade() else { return };
        for event in events {
            // There may be no subscribers.
            let _ = sender.send(event);
        }
    }

    /// Subscribes to events from now on. If the driver has ended, the subscription has ended too.
    pub(crate) fn subscribe(&self) -> broadcast::Receiver<ClusterEvent> {
        match self.events.lock().upgrade() {
            Some(events) => events.subscribe(),
            None => broadcast::channel(1).1,
        }
    }

    pub(crate) fn changes(&self) -> watch::Receiver<u64> {
        self.changed.subscribe()
    }

    pub(crate) fn desired(&self) -> DesiredState {
        self.desired.lock().clone()
    }

    /// Changes the requested state and wakes the driver, unless the change fails.
    pub(crate) fn update_desired<T, E>(&self, change: impl FnOnce(&mut DesiredState) -> Result<T, E>) -> Result<T, E> {
        let result = change(&mut self.desired.lock());
        if result.is_ok() {
            self.desired_changed.notify_one();
        }
        result
    }
}
