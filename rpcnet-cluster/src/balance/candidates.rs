//! The workers that match a filter, from which a worker is picked for each call.

use std::{fmt, sync::Arc};

use super::{
    balancer::{Balancer, PickRequest},
    breaker::{Breaker, BreakerState, FailureCensus},
    cursor::Cursor,
    method_breakers::CallKind,
    pool_health::PoolHealth,
    pool_state::{PoolAverages, PoolState},
    random::below,
    subset::Subset,
    weights::Weights,
    worker::Worker,
    worker_stats::{Breakers, HealthLevel, WorkerStats},
    zones::Zones,
};
use crate::{Filter, membership::Time};

/// The workers that match a filter, from which a worker is picked for each call. This list is immutable, and is rebuilt
/// when the set of workers changes.
///
/// A pick takes no lock and does not allocate. Values that change from call to call (calls in flight, latencies,
/// circuit breakers, reported loads) are read from the workers' atomics.
pub struct Candidates {
    workers: Box<[Worker]>,
    entries: Box<[Candidate]>,
    pool: Arc<PoolState>,
    pub(crate) pool_health: PoolHealth,
    pub(crate) cursor: Cursor,
    pub(crate) weights: Weights,
    pub(crate) zones: Option<Zones>,
}

/// The fields of one worker that a pick reads, stored contiguously.
pub(crate) struct Candidate {
    pub(crate) stats: Arc<WorkerStats>,
    pub(crate) key: u64,
    pub(crate) capacity: f32,
    /// The health that the worker's source reports. Never [`HealthLevel::Unavailable`].
    published: HealthLevel,
    /// See [`WorkerInfo::is_only_suspect`](super::WorkerInfo::is_only_suspect).
    is_only_suspect: bool,
}

/// Options for creating [`Candidates`].
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct CandidateOptions {
    /// The zone of this process, for [`LoadBalancingStrategy::ZoneAware`](super::LoadBalancingStrategy::ZoneAware).
    /// Without it, that strategy ignores zones.
    pub local_zone: Option<String>,
    /// How the callers are distributed over the zones, as pairs of a zone and a weight. A zone with more callers
    /// than capacity then sends a fixed share of its calls to others. If empty, calls leave a zone only when they
    /// queue.
    pub callers_by_zone: Vec<(String, f64)>,
    /// The subset of the workers to use, or `None` to use all. A subset saves connections if thousands of clients call
    /// thousands of workers.
    pub subset: Option<Subset>,
}

impl Candidates {
    /// Creates candidates from the given workers.
    #[doc(hidden)]
    pub fn new(workers: impl IntoIterator<Item = Worker>, options: &CandidateOptions) -> Self {
        let mut workers: Vec<_> = workers.into_iter().collect();
        if let Some(subset) = &options.subset {
            subset.apply(&mut workers);
        }
        let capacities = limited_capacities(&workers);
        let entries: Box<[Candidate]> =
            workers.iter().zip(&capacities).map(|(worker, capacity)| Candidate::new(worker, *capacity)).collect();
        let pool =
            workers.first().map_or_else(|| Arc::new(PoolState::new(0)), |worker| Arc::clone(&worker.stats().pool));
        Self {
            cursor: Cursor::new(pool.random.next_u64()),
            zones: Zones::new(&workers, &capacities, options),
            weights: Weights::new(&capacities),
            pool_health: PoolHealth::default(),
            workers: workers.into(),
            entries,
            pool,
        }
    }

    /// Creates candidates from the workers that match `filter`.
    #[doc(hidden)]
    pub fn from_matching(workers: &[Worker], filter: &Filter, options: &CandidateOptions) -> Self {
        Self::new(workers.iter().filter(|worker| filter.matches(worker.tags())).cloned(), options)
    }

    /// Returns the workers that a balancer should choose from: see [`is_eligible`](Self::is_eligible).
    pub fn eligible<'a>(&'a self, request: &PickRequest<'_>) -> impl Iterator<Item = &'a Worker> {
        self.workers.iter().filter(|worker| self.is_eligible(worker, request))
    }

    /// Returns all workers, including unavailable ones, in the order in which they were given. With a
    /// [`Subset`](super::Subset), returns only the subset, in any order.
    pub fn all_workers(&self) -> &[Worker] {
        &self.workers
    }

    /// Returns the number of workers.
    pub fn len(&self) -> usize {
        self.workers.len()
    }

    /// Returns whether there are no workers.
    pub fn is_empty(&self) -> bool {
        self.workers.is_empty()
    }

    /// Picks the worker for a call. Returns `None` only if there are no workers.
    ///
    /// A worker whose circuit breaker is due for a probe gets one call. If no probe is due, the balancer chooses among
    /// the [eligible](Self::is_eligible) workers. If it finds none, the best remaining worker is taken: untried before
    /// tried, then by health (healthy, suspected or degraded, unavailable, draining).
    pub fn pick_or_fallback(&self, balancer: &(impl Balancer + ?Sized), request: &PickRequest<'_>) -> Option<&Worker> {
        self.pool_health.refresh(self, request.now);
        if self.pool_health.has_probe_due(request.probes_from) && request.tried.is_empty() {
            if let Some(worker) = self.claim_probe(request) {
                return Some(worker);
            }
            self.pool_health.clear_probe_due(request.probes_from);
        }
        match balancer.pick(self, request) {
            Some(worker) => Some(worker),
            None => self.fallback(request),
        }
    }

    /// Returns whether a balancer should consider this worker for this call: the call has not tried it yet, and it is
    /// healthy enough.
    ///
    /// Only healthy workers are eligible as long as they are at least half of the workers that are not draining.
    /// Otherwise, suspected and degraded workers are eligible too. If more than half are unavailable, the unavailable
    /// ones are eligible too, because the cause is rarely the workers themselves, and the available ones could not
    /// carry the load ("panic mode" in Finagle and Envoy). Draining workers are eligible only if there are no others.
    ///
    /// A suspected worker counts as healthy if it has responded to a call of this process in the last second. Circuit
    /// breakers are ignored while more than half of the workers have failed two of their last eight calls. A
    /// [`ClusterClient`](crate::ClusterClient) also has such a breaker for each method of a worker.
    pub fn is_eligible(&self, worker: &Worker, request: &PickRequest<'_>) -> bool {
        worker.health(self.pool_health.breakers(), request.now) <= self.pool_health.accepted()
            && !request.avoids(worker)
            && !request.shuns(worker.key())
    }

    /// Returns the keys of the workers whose breaker for such calls is open, and does not permit this one as a probe.
    #[inline]
    pub(crate) fn shunned_for(&self, kind: CallKind, request: &PickRequest<'_>) -> Vec<u64> {
        self.pool_health.refresh(self, request.now);
        if self.pool_health.broken_methods.may_contain(kind) {
            self.compare_breakers(kind, request)
        } else {
            Vec::new()
        }
    }

    /// Compares the workers' breakers for one kind of calls, by the same rules as their own breakers.
    #[cold]
    fn compare_breakers(&self, kind: CallKind, request: &PickRequest<'_>) -> Vec<u64> {
        let mut census = FailureCensus::default();
        for candidate in &self.entries {
            candidate.stats.methods.with(kind, |breaker| census.add(breaker));
        }
        let keeps_away = |breaker: &Breaker| {
            if census.casts_doubt(self.len()) {
                breaker.shorten_pause(request.now);
            }
            !census.are_common(self.len()) && !breaker.is_closed() && breaker.state(request.now) < request.probes_from
        };
        let shunned = self.entries.iter().filter(|it| it.stats.methods.with(kind, keeps_away) == Some(true));
        shunned.map(|candidate| candidate.key).collect()
    }

    /// Returns whether a pick could probe a worker whose breaker is open.
    pub(crate) fn has_probe_due(&self) -> bool {
        self.pool_health.has_probe_due(BreakerState::ProbeDue)
    }

    pub(crate) fn pool(&self) -> &PoolState {
        &self.pool
    }

    /// Returns the averages that a pick uses for workers whose own values are unknown.
    pub(crate) fn averages(&self) -> PoolAverages {
        self.pool.averages(self.pool_health.others())
    }

    pub(crate) fn entries(&self) -> &[Candidate] {
        &self.entries
    }

    /// Like [`Self::is_eligible`], for the worker at `index`.
    #[inline]
    pub(crate) fn admits(&self, index: usize, request: &PickRequest<'_>) -> bool {
        let candidate = &self.entries[index];
        candidate.is_accepted(&self.pool_health, request.now)
            && !request.shuns(candidate.key)
            && (request.tried.is_empty() && request.excluded.is_empty() || !request.avoids(&self.workers[index]))
    }

    /// Like [`Self::admits`], but skips workers that have refused a call in the last few seconds: first attempts skip
    /// them randomly, retries always. If all available workers have refused calls, none is skipped.
    pub(crate) fn admits_after_refusal(&self, index: usize, request: &PickRequest<'_>) -> bool {
        let takes_share = || {
            let share = self.entries[index].stats.share_after_refusal(request.now);
            share == 1.0
                || self.pool_health.all_refuse()
                || request.tried.is_empty() && self.pool.random.unit() < f64::from(share)
        };
        self.admits(index, request) && takes_share()
    }

    /// Draws two different eligible workers at random. `index_of` maps each position below `count` to the index of a
    /// worker. If only one worker was found after a few draws, the second result is `None`. If no worker was found,
    /// both are `None`.
    #[doc(hidden)]
    pub fn draw_two(
        &self,
        count: usize,
        index_of: impl Fn(usize) -> usize,
        request: &PickRequest<'_>,
    ) -> (Option<usize>, Option<usize>) {
        if count == 0 {
            return (None, None);
        }
        let mut first = None;
        for _ in 0..DRAWS {
            let bits = self.pool.random.next_u64();
            let position = match first {
                None => below((bits >> 32) as u32, count),
                Some(position) => position,
            };
            if first.is_none() && self.admits_after_refusal(index_of(position), request) {
                first = Some(position);
            }
            if count == 1 {
                break;
            }
            let other = position + 1 + below(bits as u32, count - 1);
            let other = if other >= count { other - count } else { other };
            if self.admits_after_refusal(index_of(other), request) {
                match first {
                    Some(position) => return (Some(index_of(position)), Some(index_of(other))),
                    None => first = Some(other),
                }
            }
        }
        (first.map(index_of), None)
    }

    /// Returns the best worker if the balancer has not found one. Prefers untried workers, then healthier ones, and
    /// chooses randomly among equal workers.
    fn fallback(&self, request: &PickRequest<'_>) -> Option<&Worker> {
        let start = below(self.pool.random.next_u64() as u32, self.len());
        let rotated = self.workers[start..].iter().chain(&self.workers[..start]);
        let refuses = |worker: &Worker| worker.stats().share_after_refusal(request.now) < 1.0;
        let breakers = self.pool_health.breakers();
        rotated.min_by_key(|worker| {
            (request.avoids(worker), worker.health(breakers, request.now), request.shuns(worker.key()), refuses(worker))
        })
    }

    /// Finds a worker that this call may probe, because its breaker is due for a probe, and claims the probe.
    fn claim_probe(&self, request: &PickRequest<'_>) -> Option<&Worker> {
        let now = request.now;
        let start = below(self.pool.random.next_u64() as u32, self.len());
        let indices = (start..self.len()).chain(0..start);
        let able = indices.filter(|&index| !request.avoids(&self.workers[index]));
        let mut due = able.filter(|&index| self.entries[index].breaker_state(now) >= request.probes_from);
        due.find(|&index| self.entries[index].stats.breaker.claim_probe(now)).map(|index| &self.workers[index])
    }
}

impl Candidate {
    fn new(worker: &Worker, capacity: u32) -> Self {
        let stats = Arc::clone(worker.stats());
        let capacity = capacity as f32;
        let key = worker.key();
        let published = worker.info().health();
        Self { stats, key, capacity, published, is_only_suspect: worker.info().is_only_suspect() }
    }

    /// Like [`Worker::health`].
    pub(crate) fn health(&self, breakers: Breakers, now: Time) -> HealthLevel {
        let is_refuted = self.is_only_suspect && self.stats.has_responded_recently(now);
        self.stats.health(if is_refuted { HealthLevel::Healthy } else { self.published }, breakers, now)
    }

    /// Returns whether the worker is healthy enough for `pool`.
    fn is_accepted(&self, pool: &PoolHealth, now: Time) -> bool {
        // For healthy workers, the first condition is sufficient. This keeps picks fast.
        self.stats.health(self.published, Breakers::Obeyed, now) == HealthLevel::Healthy
            || self.health(pool.breakers(), now) <= pool.accepted()
    }

    /// Returns the state of the worker's breaker. Draining workers are never probed.
    pub(crate) fn breaker_state(&self, now: Time) -> BreakerState {
        match self.stats.breaker.state(now) {
            BreakerState::ProbeDue | BreakerState::ProbeOverdue if self.published == HealthLevel::Draining => {
                BreakerState::Open
            }
            state => state,
        }
    }

    /// Returns the capacity that the worker last reported, or its tag `capacity`.
    pub(crate) fn weight(&self) -> f32 {
        self.stats.reported.capacity().map_or(self.capacity, |capacity| capacity as f32)
    }
}

impl fmt::Debug for Candidates {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Candidates").field("workers", &self.workers).finish_non_exhaustive()
    }
}

/// Returns the capacities of the workers. Cluster nodes publish the tag `capacity` themselves, so its effect is limited
/// to [`CAPACITY_MAX`] times the median. Otherwise, one hostile node could attract nearly all calls.
fn limited_capacities(workers: &[Worker]) -> Vec<u32> {
    let mut capacities: Vec<_> = workers.iter().map(Worker::relative_capacity).collect();
    let mut sorted = capacities.clone();
    sorted.sort_unstable();
    // The lower median, so that the limit also works if half of the nodes are hostile.
    let median = sorted.get(sorted.len().saturating_sub(1) / 2);
    let max = median.map_or(u32::MAX, |median| median.saturating_mul(CAPACITY_MAX));
    for (worker, capacity) in workers.iter().zip(&mut capacities) {
        if worker.info().node.is_some() && worker.stats().reported.capacity().is_none() {
            *capacity = max.min(*capacity);
        }
    }
    capacities
}

/// The maximum capacity of a cluster node, as a multiple of the median. In most clusters, the largest machine has fewer
/// than 32 times as many cores as the median one.
const CAPACITY_MAX: u32 = 32;

/// The maximum number of rounds of [`Candidates::draw_two`]. Each round draws two workers, or only one if an earlier
/// round has found one. If half of the workers are unavailable, about one call in 128 finds fewer than two available
/// ones.
const DRAWS: usize = 8;
