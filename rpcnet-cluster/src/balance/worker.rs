//! The public view of a worker, for balancers and applications.

use std::{fmt, net::SocketAddr, sync::Arc, time::Duration};

use super::{
    call::{CallGuard, TimedCall},
    load::LoadReport,
    random::affinity_key,
    worker_info::WorkerInfo,
    worker_stats::{Breakers, HealthLevel, WorkerStats},
};
use crate::{NodeId, Tags, membership::Time};

/// A worker: the description that its source reports, and the statistics that this process keeps about it. Cloning is
/// cheap.
///
/// The description is immutable. An update by the source creates a new `Worker` with the same statistics. Reading the
/// statistics never blocks.
#[derive(Clone)]
pub struct Worker(Arc<Published>);

struct Published {
    info: WorkerInfo,
    capacity: u32,
    key: u64,
    stats: Arc<WorkerStats>,
}

impl Worker {
    pub(crate) fn new(info: WorkerInfo, stats: Arc<WorkerStats>) -> Self {
        let capacity = info.tags.get("capacity").and_then(|capacity| capacity.parse().ok()).unwrap_or(1).max(1);
        let key = affinity_key(info.id.as_str());
        Self(Arc::new(Published { info, capacity, key, stats }))
    }

    /// Returns the worker's name.
    pub fn id(&self) -> &NodeId {
        &self.0.info.id
    }

    /// Returns the tag `label`, or the worker's name if there is none.
    pub fn label(&self) -> &str {
        self.tags().get("label").unwrap_or(self.id().as_str())
    }

    /// Returns the address at which the worker accepts calls, or `0.0.0.0:0` if its [target](WorkerInfo::target) is a
    /// host name or a Unix socket.
    pub fn addr(&self) -> SocketAddr {
        self.0.info.addr
    }

    /// Returns the worker's tags.
    pub fn tags(&self) -> &Tags {
        &self.0.info.tags
    }

    /// Returns the tag `zone`.
    pub fn zone(&self) -> Option<&str> {
        self.tags().get("zone")
    }

    /// Returns the description that the source reports.
    pub fn info(&self) -> &WorkerInfo {
        &self.0.info
    }

    /// Returns the worker's capacity relative to other workers. Workers get calls in proportion to their capacities,
    /// but the capacity is not a limit. It is the last reported value, or the tag `capacity`, or 1. Never 0.
    ///
    /// Cluster nodes set their tags themselves, so the built-in strategies treat a tag `capacity` of more than 32 times
    /// the median of all candidates as 32 times the median.
    pub fn relative_capacity(&self) -> u32 {
        self.0.stats.reported.capacity().unwrap_or(self.0.capacity)
    }

    /// Returns the number of calls in flight from this process, including streams.
    #[doc(alias = "active_connections")]
    pub fn in_flight(&self) -> usize {
        self.0.stats.in_flight() as usize
    }

    /// Returns the number of calls in flight from other clients, as last reported by the worker. If there was no report
    /// for three seconds, this is the number published by the [`WorkerSource`](crate::WorkerSource).
    pub fn in_flight_from_others(&self) -> usize {
        self.0.stats.reported.last_others() as usize
    }

    /// Returns how long a call waits at the worker before its handler starts, as last reported. This is for information
    /// only: no built-in strategy uses it.
    pub fn queue_delay(&self) -> Duration {
        self.0.stats.reported.queue_delay()
    }

    /// Returns whether there is no known problem: the worker is neither suspected, degraded, draining nor ejected, its
    /// circuit breaker is closed, and no failure was reported in the last few seconds. A worker of a
    /// [`ClusterClient`](crate::ClusterClient) is also unhealthy while the client has lost its connection or cannot
    /// connect.
    // Uses the latest time that was passed to the `WorkerTracker`, to a pick from its workers, or to `avoid_briefly`.
    pub fn is_healthy(&self) -> bool {
        let stats = &self.0.stats;
        let health = stats.health(self.0.info.health(), Breakers::Obeyed, stats.pool.now());
        !stats.is_unreachable() && health == HealthLevel::Healthy
    }

    /// Returns whether the worker reports itself as degraded. [`is_healthy`](Self::is_healthy) also considers other
    /// problems.
    pub fn is_degraded(&self) -> bool {
        self.0.info.degraded
    }

    /// Returns whether the worker is draining, as last published or reported: it completes the calls in flight, but
    /// accepts no new ones.
    pub fn is_draining(&self) -> bool {
        self.0.info.draining || self.0.stats.is_draining()
    }

    /// Counts a call to the worker as in flight until the returned guard is dropped. Use this for long calls such as
    /// streams and subscriptions.
    pub fn begin_call(&self) -> CallGuard {
        self.0.stats.assignments.on_call();
        CallGuard::new(Arc::clone(&self.0.stats))
    }

    /// Starts to count and time a call to the worker. [`TimedCall::end`] records the outcome.
    #[doc(hidden)]
    pub fn begin_timed_call(&self, now: Time) -> TimedCall {
        self.0.stats.assignments.on_call();
        TimedCall::new(Arc::clone(&self.0.stats), now)
    }

    /// Applies a load report that was received at `now`. Do not pass reports that are older than the duration of a
    /// typical call.
    ///
    /// The worker's count may include calls from this process, which are subtracted. The weight of the calls from other
    /// clients decays with time. A [`ClusterClient`](crate::ClusterClient) applies load reports automatically, since
    /// rpcnet servers attach their load to responses.
    #[doc(hidden)]
    pub fn report_load(&self, now: Time, report: &LoadReport) {
        self.0.stats.report(now, report);
    }

    /// Prefers other workers for five seconds, or until [`stop_avoiding`](Self::stop_avoiding) is called. Use this
    /// after the failure of a call that was not tracked by a [`TimedCall`].
    #[doc(hidden)]
    pub fn avoid_briefly(&self, now: Time) {
        self.0.stats.pool.advance_time(now);
        self.0.stats.avoid_briefly(now);
    }

    /// Ends the effect of [`avoid_briefly`](Self::avoid_briefly).
    #[doc(hidden)]
    pub fn stop_avoiding(&self) {
        self.0.stats.stop_avoiding();
    }

    /// Records a response and, if the worker reported it, the number of calls from other clients. Used by simulations.
    #[doc(hidden)]
    pub fn on_response(&self, now: Time, others: Option<u32>) {
        self.stats().on_answers(now);
        if let Some(others) = others {
            self.stats().on_load(now, others);
        }
    }

    /// Records a load report that arrived by gossip. Used by simulations.
    #[doc(hidden)]
    pub fn on_gossiped_load(&self, now: Time, report: &LoadReport) {
        self.stats().on_gossiped_load(now, report);
    }

    pub(crate) fn stats(&self) -> &Arc<WorkerStats> {
        &self.0.stats
    }

    /// Returns the hash of the worker's name.
    pub(crate) fn key(&self) -> u64 {
        self.0.key
    }

    /// Returns the health that determines whether the worker gets calls.
    pub(crate) fn health(&self, breakers: Breakers, now: Time) -> HealthLevel {
        self.0.stats.health(self.published_health(now), breakers, now)
    }

    /// Returns the health that the worker's source reports. A suspected worker counts as healthy while it responds to
    /// calls, because any cluster member can cause suspicions.
    pub(crate) fn published_health(&self, now: Time) -> HealthLevel {
        let info = &self.0.info;
        let is_refuted = info.is_only_suspect() && self.0.stats.has_responded_recently(now);
        if is_refuted { HealthLevel::Healthy } else { info.health() }
    }
}

impl fmt::Debug for Worker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Worker")
            .field("id", self.id())
            .field("addr", &self.addr())
            .field("in_flight", &self.in_flight())
            .finish_non_exhaustive()
    }
}
