//! Metrics of clusters, through the [`metrics`](https://docs.rs/metrics) crate. Requires the feature `metrics`.
//!
//! [`MetricsObserver`] observes a [`ClusterClient`](crate::ClusterClient). [`ClusterMembership::record_metrics`]
//! reports the members and the gossip traffic of a node. The book lists all metrics.
//!
//! ```
//! # fn example(source: rpcnet_cluster::ClusterMembership, config: rpcnet::ClientConfig) {
//! use rpcnet_cluster::{ClusterClient, metrics::MetricsObserver};
//!
//! let cluster = ClusterClient::builder(source, config).with_observer(MetricsObserver::default()).start();
//! # }
//! ```

use std::{collections::HashSet, fmt};

use parking_lot::Mutex;
use rpcnet::{
    ErrorKind, RpcError,
    metrics::{MethodDurations, MetricDefinition},
};

use crate::{
    AttemptEvent, AttemptResult, ClientObserver, ClusterMembership, DatagramCounters, MemberState, NodeId, WorkerEvent,
};

/// All metrics that this crate records. [`rpcnet::metrics`] lists the metrics of the crate `rpcnet`.
pub const METRICS: &[MetricDefinition] = &[ATTEMPT_DURATION, WORKERS, WORKER_EVENTS, NODES, DATAGRAMS];

const ATTEMPT_DURATION: MetricDefinition = MetricDefinition::seconds(
    "rpcnet.cluster.attempt.duration",
    &["rpc.system.name", "rpc.method", "rpc.status_code", "error.type", "error.class", "attempt"],
    "Duration of attempts by cluster clients. `attempt` is `first`, `retry` or `hedge`",
);
const WORKERS: MetricDefinition =
    MetricDefinition::gauge("rpcnet.cluster.workers", &[], "Workers to which cluster clients are connected");
const WORKER_EVENTS: MetricDefinition = MetricDefinition::counter(
    "rpcnet.cluster.worker.events",
    &["event"],
    "Changes of workers. `event` is `connected`, `disconnected`, `unreachable`, `removed` or `ejected`",
);
const NODES: MetricDefinition = MetricDefinition::gauge(
    "rpcnet.cluster.nodes",
    &["state"],
    "Nodes that this node knows. `state` is `alive`, `suspect`, `failed` or `left`",
);
const DATAGRAMS: MetricDefinition = MetricDefinition::counter(
    "rpcnet.cluster.datagrams",
    &["result"],
    "Gossip datagrams. `result` is `sent`, `received`, or the reason why a datagram was dropped",
);

/// Passes the descriptions and units of all [`METRICS`] to the recorder.
pub fn describe() {
    METRICS.iter().for_each(MetricDefinition::describe);
}

/// A [`ClientObserver`] that records the attempts and workers of a [`ClusterClient`](crate::ClusterClient) as metrics.
pub struct MetricsObserver {
    first: MethodDurations,
    retries: MethodDurations,
    hedges: MethodDurations,
    connected: Mutex<HashSet<NodeId>>,
}

impl Default for MetricsObserver {
    fn default() -> Self {
        let attempts = |kind| MethodDurations::new(ATTEMPT_DURATION, Some(kind));
        // The gauge must exist before the first connection, so that an alert notices clients that reach no worker.
        WORKERS.to_gauge(&[]).increment(0.0);
        Self {
            first: attempts("first"),
            retries: attempts("retry"),
            hedges: attempts("hedge"),
            connected: Mutex::default(),
        }
    }
}

impl ClientObserver for MetricsObserver {
    fn on_attempt(&self, attempt: &AttemptEvent<'_>) {
        let durations = match attempt {
            AttemptEvent { hedge: true, .. } => &self.hedges,
            AttemptEvent { number: 0 | 1, .. } => &self.first,
            _ => &self.retries,
        };
        let error = match attempt.result {
            AttemptResult::Responded => None,
            AttemptResult::Failed(error) => Some(RpcError::kind(error)),
            AttemptResult::Cancelled => Some(ErrorKind::Cancelled),
        };
        durations.record_by_name(attempt.method, error, attempt.error_class, attempt.elapsed);
    }

    fn on_worker(&self, event: &WorkerEvent<'_>) {
        let (name, worker) = match event {
            WorkerEvent::Connected { worker } => ("connected", worker),
            WorkerEvent::Disconnected { worker } => ("disconnected", worker),
            WorkerEvent::Unreachable { worker, .. } => ("unreachable", worker),
            WorkerEvent::Removed { worker } => ("removed", worker),
            WorkerEvent::Ejected { worker } => ("ejected", worker),
        };
        WORKER_EVENTS.to_counter(&[name.into()]).increment(1);
        let mut connected = self.connected.lock();
        let has_changed = match event {
            WorkerEvent::Connected { .. } => connected.insert((*worker).clone()),
            WorkerEvent::Ejected { .. } => false,
            _ => connected.remove(*worker),
        };
        // Several clients of a process may share the gauge, so it is incremented and decremented instead of set.
        match (has_changed, event) {
            (true, WorkerEvent::Connected { .. }) => WORKERS.to_gauge(&[]).increment(1.0),
            (true, _) => WORKERS.to_gauge(&[]).decrement(1.0),
            (false, _) => {}
        }
    }
}

impl Drop for MetricsObserver {
    fn drop(&mut self) {
        WORKERS.to_gauge(&[]).decrement(self.connected.get_mut().len() as f64);
    }
}

impl ClusterMembership {
    /// Passes the numbers of nodes and gossip datagrams to the recorder of the [`metrics`](crate::metrics) crate.
    ///
    /// Call this before each export, or every few seconds. `rpcnet-admin` calls it for the node that is passed to
    /// `with_cluster`.
    pub fn record_metrics(&self) {
        let view = self.view();
        let states = [
            ("alive", MemberState::Alive),
            ("suspect", MemberState::Suspect),
            ("failed", MemberState::Failed),
            ("left", MemberState::Left),
        ];
        for (name, state) in states {
            let count = view.known_nodes().iter().filter(|node| node.state() == state).count();
            NODES.to_gauge(&[name.into()]).set(count as f64);
        }
        for (result, count) in datagrams(&self.datagram_counters()) {
            DATAGRAMS.to_counter(&[result.into()]).absolute(count);
        }
    }
}

fn datagrams(counters: &DatagramCounters) -> [(&'static str, u64); 10] {
    [
        ("sent", counters.sent),
        ("received", counters.accepted),
        ("malformed", counters.malformed),
        ("refused", counters.refused),
        ("unknown_key", counters.unknown_key),
        ("forged", counters.forged),
        ("replayed", counters.replayed),
        ("without_ticket", counters.without_ticket),
        ("unsolicited", counters.unsolicited),
        ("overflowed", counters.overflowed),
    ]
}

impl fmt::Debug for MetricsObserver {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MetricsObserver").field("connected", &self.connected.lock().len()).finish_non_exhaustive()
    }
}
