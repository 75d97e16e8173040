//! The names of the release 5fea051, as hidden aliases. `CHANGELOG.md` lists the changes without an alias.
//!
//! [`ServerBuilderExt`](crate::ServerBuilderExt) declares its deprecated method itself.

#![allow(deprecated, non_upper_case_globals)]

#[cfg(test)]
mod tests;

use std::{
    net::SocketAddr,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use rpcnet::{ClientConfig, IpAndPort, RpcError};

use crate::{
    Balancer, ClusterChannel, ClusterClient, ClusterClientBuilder, ClusterConfig, ClusterConfigBuilder, ClusterHealth,
    ClusterMembership, ClusterServerBuilder, ConfigError, Events, FailureDetectorConfig, Filter, JoinError, LeftError,
    LoadBalancingStrategy, MembershipSyncService, Node, NodeHealth, NodeId, NodeRegistry, Profile, Quorum, ResyncError,
    Seed, SelectError, StartError, TagError, View, Worker, WorkerInfo, WorkerRegistry, WorkerSink, WorkerSource,
    balance::{
        Breakers, CandidateOptions, Candidates, HealthLevel, Hedging, OutlierDetector, PickRequest, Subset, TimedCall,
        WorkerTracker,
    },
    membership::Time,
};

/// Hides each item, and deprecates it with the note in front of it.
macro_rules! deprecated {
    ($($note:literal $item:item)*) => {
        $(#[deprecated(note = $note)] #[doc(hidden)] $item)*
    };
}

// Traits and enums are re-exported, because a type alias can neither name a trait nor import variants. rustc does not
// warn about the use of a deprecated re-export.
deprecated! {
    "use `ClientObserver`" pub use crate::ClientObserver as Observer;
    "use `rpcnet::IpAndPort`" pub type Address = IpAndPort;
    "use `MembershipSyncService`" pub type BulkService = MembershipSyncService;
    "use `FailureDetectorConfig`" pub type HealthCheckConfig = FailureDetectorConfig;
    "use `ClusterHealth`" pub type HealthChecker = ClusterHealth;
    "use `WorkerSink`" pub type WorkerUpdates = WorkerSink;
}

/// The aliases of the module `balance`.
pub(crate) mod balance_types {
    deprecated! {
        "use `CallOutcome`" pub use crate::balance::CallOutcome as Outcome;
        "use `WorkerTracker`" pub type Roster = crate::balance::WorkerTracker;
        "use `LoadShedder`" pub type Shedding = crate::balance::LoadShedder;
        "use `TriedWorkers`" pub type Tried = crate::balance::TriedWorkers;
    }
}

#[deprecated(note = "use the error of each function, or `Box<dyn Error>`")]
#[doc(hidden)]
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ClusterError {
    #[error(transparent)]
    Config(#[from] ConfigError),
    #[error(transparent)]
    Start(#[from] StartError),
    #[error(transparent)]
    Join(#[from] JoinError),
    #[error(transparent)]
    Tag(#[from] TagError),
    #[error(transparent)]
    Resync(#[from] ResyncError),
    #[error(transparent)]
    Select(#[from] SelectError),
    #[error(transparent)]
    Left(#[from] LeftError),
}

impl Candidates {
    deprecated! {
        "use `from_matching`"
        pub fn matching(workers: &[Worker], filter: &Filter, options: &CandidateOptions) -> Self {
            Self::from_matching(workers, filter, options)
        }
        "use `all_workers`" pub fn workers(&self) -> &[Worker] { self.all_workers() }
        "use `pick_or_fallback`"
        pub fn pick(&self, balancer: &(impl Balancer + ?Sized), request: &PickRequest<'_>) -> Option<&Worker> {
            self.pick_or_fallback(balancer, request)
        }
        "use `eligible`, which includes unavailable workers if too few others are left"
        pub fn is_panicking(&self) -> bool {
            let has_open_breaker = self.entries().iter().any(|candidate| !candidate.stats.breaker.is_closed());
            let ignores_breaker = has_open_breaker && self.pool_health.breakers() == Breakers::Ignored;
            ignores_breaker || self.pool_health.accepted() == HealthLevel::Unavailable
        }
    }
}

impl ClusterChannel {
    deprecated! {
        "use `wait_for_workers`"
        pub async fn ready_with(&self, workers: usize) -> Result<(), RpcError> { self.wait_for_workers(workers).await }
        "use `connected_count`" pub fn connected(&self) -> usize { self.connected_count() }
    }
}

impl ClusterClient {
    deprecated! {
        "use `all_workers`" pub fn workers(&self) -> Vec<Worker> { self.all_workers() }
    }
}

impl<S: WorkerSource> ClusterClientBuilder<S> {
    deprecated! {
        "use `with_max_attempts`"
        pub fn with_attempts_max(self, attempts: u32) -> Self { self.with_max_attempts(attempts) }
        "use `with_hedging(true)` and `with_max_hedge_ratio`"
        pub fn with_hedge_share(self, hedges: f64) -> Self { self.with_hedging(true).with_max_hedge_ratio(hedges) }
        "use `with_load_shedding`" pub fn with_shedding(self, shed: bool) -> Self { self.with_load_shedding(shed) }
    }
}

impl ClusterConfigBuilder {
    deprecated! {
        "use `with_server_addr`"
        pub fn with_bind_addr(self, addr: impl Into<IpAndPort>) -> Self { self.with_server_addr(addr) }
        "use `with_advertise_server_addr`"
        pub fn with_advertise_addr(self, addr: impl Into<IpAndPort>) -> Self { self.with_advertise_server_addr(addr) }
        "use `with_max_suspicion_timeout`"
        pub fn with_suspicion_timeout(self, timeout: Duration) -> Self { self.with_max_suspicion_timeout(timeout) }
        "use `with_failure_detector`"
        pub fn with_health_check(self, health: FailureDetectorConfig) -> Self { self.with_failure_detector(health) }
        "use `with_failure_detector` and `FailureDetectorConfig::with_heartbeat_interval`"
        pub fn with_health_check_interval(mut self, interval: Duration) -> Self {
            self.timing.health.interval = Some(interval);
            self
        }
        "use `with_failure_detector` and `FailureDetectorConfig::with_phi_threshold`"
        pub fn with_phi_threshold(mut self, phi: f64) -> Self {
            self.timing.health.phi_threshold = phi;
            self
        }
        "use `with_partition_majority_of`"
        pub fn with_expected_size(self, nodes: usize) -> Self { self.with_partition_majority_of(nodes) }
        "use `with_membership_sync_client`"
        pub fn with_client_config(self, config: ClientConfig) -> Self { self.with_membership_sync_client(config) }
        "use `with_max_buffered_events`"
        pub fn with_events_max(self, events: usize) -> Self { self.with_max_buffered_events(events) }
    }
}

impl ClusterHealth {
    deprecated! {
        "remove the call: the failure detector always runs" pub async fn start(&self) {}
        "use `set_component_health`"
        pub fn report(&self, part: &str, is_well: bool) { self.set_component_health(part, is_well); }
        "use `unhealthy_local_components`" pub fn unwell(&self) -> Vec<String> { self.unhealthy_local_components() }
        "use `node_health`" pub async fn check(&self, id: &NodeId) -> Option<NodeHealth> { self.node_health(id).await }
        "use `monitored_by_this_node`"
        pub async fn watched(&self) -> Vec<NodeHealth> { self.monitored_by_this_node().await }
    }
}

impl ClusterMembership {
    deprecated! {
        "use `with_membership_sync`"
        pub async fn with_server(config: ClusterConfig, bulk: &MembershipSyncService) -> Result<Self, StartError> {
            Self::with_membership_sync(config, bulk).await
        }
        "use `tag`" pub fn get_tag(&self, name: &str) -> Option<String> { self.tag(name) }
        "use `nodes`" pub fn members(&self) -> Vec<Arc<Node>> { self.nodes() }
        "use `alive_nodes`" pub fn visible_nodes(&self) -> Vec<Arc<Node>> { self.alive_nodes() }
        "use `to_seed`" pub fn seed(&self) -> Seed { self.to_seed() }
        "use `heartbeat_intervals`"
        pub async fn heartbeat_history(&self, id: &NodeId) -> Vec<Duration> { self.heartbeat_intervals(id).await }
        "use `wait_for_departure`, which also returns if the node restarts at once"
        pub async fn wait_for_failure(&self, id: &NodeId) -> Result<Arc<Node>, LeftError> {
            let view = self.wait_until(|view| view.known_node(id).is_some_and(|node| !node.is_member())).await?;
            view.known_node(id).cloned().ok_or(LeftError)
        }
    }
}

impl<I> ClusterServerBuilder<I> {
    deprecated! {
        "remove the call, or wait in a hook of `Server::on_drain`"
        pub fn with_drain_notice(mut self, notice: Duration) -> Self {
            self.drain_notice = Some(notice);
            self
        }
        "remove the call: the load is reported at most once a second"
        pub fn with_load_reports(mut self, reports: bool) -> Self {
            self.reports_load = reports;
            self
        }
    }
}

impl FailureDetectorConfig {
    deprecated! {
        "use `with_heartbeat_interval`"
        #[must_use]
        pub fn with_interval(self, interval: Duration) -> Self { self.with_heartbeat_interval(interval) }
        "use `with_phi_threshold_for_tag`"
        #[must_use]
        pub fn with_phi_threshold_for(self, tag: impl Into<String>, value: impl Into<String>, phi: f64) -> Self {
            self.with_phi_threshold_for_tag(tag, value, phi)
        }
    }
}

impl Hedging {
    deprecated! {
        "use `on_response`" pub fn on_answer(&self, now: Time, latency: Duration) { self.on_response(now, latency); }
        "use `next_check_age`"
        pub fn next_look(&self, waited: Duration, within: Duration) -> Duration { self.next_check_age(waited, within) }
        "use `latency_p95`" pub fn delay(&self) -> Option<Duration> { self.latency_p95() }
        "use `try_spend_budget`"
        pub fn try_hedge(&self, now: Time, waited: Duration, within: Duration) -> bool {
            self.try_spend_budget(now, waited, within)
        }
    }
}

impl LoadBalancingStrategy {
    deprecated! {
        "use `LeastRequest`" pub const LeastConnections: Self = Self::LeastRequest;
        "use `PeakEwma`" pub const PowerOfTwo: Self = Self::PeakEwma;
    }
}

impl MembershipSyncService {
    deprecated! {
        "use `rejected_count`" pub fn refused(&self) -> u64 { self.rejected_count() }
    }
}

impl Node {
    deprecated! {
        "use `is_member`" pub fn is_live(&self) -> bool { self.is_member() }
        "use `is_alive`" pub fn is_visible(&self) -> bool { self.is_alive() }
        "use `is_member() && !is_healthy()`"
        pub fn is_degraded(&self) -> bool { self.is_member() && !self.is_healthy() }
    }
}

impl NodeRegistry {
    deprecated! {
        "remove the call: a registry is always up to date" pub async fn start(&self) {}
    }
}

impl OutlierDetector {
    deprecated! {
        "use `eject_outliers`"
        pub fn sweep(&self, now: Time, workers: &[Worker]) -> Vec<Worker> {
            let ejected_until = |worker: &Worker| worker.stats().ejection.until_us.load(Ordering::Relaxed);
            let before: Vec<_> = workers.iter().map(ejected_until).collect();
            self.eject_outliers(now, workers);
            let ejected = workers.iter().zip(before).filter(|(worker, before)| ejected_until(worker) > *before);
            ejected.map(|(worker, _)| worker.clone()).collect()
        }
    }
}

impl PickRequest<'_> {
    deprecated! {
        "use `with_affinity_key`" #[must_use] pub fn with_key(self, key: u64) -> Self { self.with_affinity_key(key) }
        "use `avoid_probes`" #[must_use] pub fn without_probe(self) -> Self { self.avoid_probes() }
        "use `affinity_key`" pub fn key(&self) -> Option<u64> { self.affinity_key() }
    }
}

impl Profile {
    deprecated! {
        "use `PauseTolerant`" pub const Tolerant: Self = Self::PauseTolerant;
    }
}

impl Quorum {
    deprecated! {
        "use `at_least`" pub fn of(nodes: usize) -> Self { Self::at_least(nodes) }
    }
}

impl Seed {
    deprecated! {
        "use `from_gossip_addr`" pub fn gossip(addr: SocketAddr) -> Self { Self::from_gossip_addr(addr) }
    }
}

impl Subset {
    deprecated! {
        "use `THRESHOLD`" pub const WORKERS_MIN: usize = Self::THRESHOLD;
    }
}

impl TimedCall {
    deprecated! {
        "use `started_at`" pub fn began(&self) -> Time { self.started_at() }
    }
}

impl View {
    deprecated! {
        "use `known_nodes`" pub fn nodes(&self) -> &[Arc<Node>] { self.known_nodes() }
        "use `members`" pub fn live(&self) -> impl Iterator<Item = &Arc<Node>> { self.members() }
        "use `member_count`" pub fn live_count(&self) -> usize { self.member_count() }
        "use `known_node`" pub fn get(&self, id: &NodeId) -> Option<&Arc<Node>> { self.known_node(id) }
    }
}

impl Worker {
    deprecated! {
        "use `relative_capacity`" pub fn capacity(&self) -> u32 { self.relative_capacity() }
        "use `in_flight`" pub fn active_connections(&self) -> usize { self.in_flight() }
        "use `in_flight_from_others`" pub fn calls_of_others(&self) -> usize { self.in_flight_from_others() }
        "use `avoid_briefly`" pub fn report_failure(&self, now: Time) { self.avoid_briefly(now); }
        "use `stop_avoiding`" pub fn forgive(&self) { self.stop_avoiding(); }
    }
}

impl WorkerRegistry {
    deprecated! {
        "use `of_members`"
        pub fn with_workers(cluster: ClusterMembership, filter: Filter) -> Self { Self::of_members(cluster, filter) }
        "remove the call: a registry is always up to date" pub fn start(&self) {}
        "use `all_workers`" pub fn workers(&self) -> Vec<Worker> { self.all_workers() }
        "use `subscribe_to_cluster`" pub fn subscribe(&self) -> Events { self.subscribe_to_cluster() }
    }
}

impl WorkerTracker {
    deprecated! {
        "use `set_workers`"
        pub fn update(&mut self, now: Time, infos: impl IntoIterator<Item = WorkerInfo>) -> Arc<[Worker]> {
            self.set_workers(now, infos)
        }
        "use `advance_time`" pub fn tick(&self, now: Time) { self.advance_time(now); }
    }
}
