//! The built-in load balancing strategies.

use super::{
    affinity,
    balancer::{Balancer, PickRequest},
    candidates::Candidates,
    least_loaded,
    worker::Worker,
};

/// A built-in strategy for choosing a worker. The strategy itself is stateless. All state is stored in the
/// [`Candidates`].
///
/// All strategies avoid unavailable and draining workers as described at [`Candidates::is_eligible`]. A worker
/// that has refused a call because it is overloaded gets few calls for up to 3 s, unless the others refuse calls too.
///
/// Clients don't communicate with each other. They learn about each other's calls from workers: rpcnet servers attach
/// the number of calls in flight from other clients to their responses. For other servers, use [`Worker::report_load`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum LoadBalancingStrategy {
    /// Picks each worker in turn. Suitable for equal workers and calls of equal cost, since it ignores load and
    /// latency.
    RoundRobin,
    /// Picks a worker uniformly at random. Useful for tests and comparisons.
    Random,
    /// Picks the worker with the fewest calls in flight relative to its `capacity`. Suitable for long calls such as
    /// streams.
    ///
    /// Counts the calls of this client, and the reported calls of other clients weighted by the age of the report (time
    /// constant 1 s). Compares all workers if there are up to 32 and no load report is stale. Otherwise it compares two
    /// random workers, because with stale reports all clients would pick the same one.
    #[doc(alias = "LeastConnections")]
    LeastRequest,
    /// Picks the worker with the lowest expected latency: the peak EWMA of the latency (as in Finagle and Linkerd)
    /// multiplied by the calls in flight, relative to the worker's `capacity`. This is the default.
    ///
    /// Reacts to busy workers immediately, and to slow ones after a single call. Compares all workers if there are up
    /// to 64, or if their capacities differ. Otherwise, it compares two random workers ("power of two choices",
    /// Mitzenmacher 2001). Clients have different latency samples, so they don't all pick the same worker. The calls of
    /// other clients count if the worker reported them recently, and a worker without a recent report counts as
    /// slightly busier than average. Load reports received by gossip are ignored, because they are too old.
    #[default]
    #[doc(alias = "PowerOfTwo")]
    PeakEwma,
    /// Distributes calls in proportion to the tag `capacity`. The distribution is accurate even for a small number of
    /// calls. Suitable for workers with a known capacity.
    Weighted,
    /// Prefers workers in the local zone, and sends calls to other zones when they queue there or are refused. Within a
    /// zone, it works like [`Self::PeakEwma`].
    ///
    /// Requires [`with_zone`](crate::ClusterClientBuilder::with_zone). Without it, this is the same as
    /// [`Self::PeakEwma`].
    ZoneAware,
    /// Sends calls with equal keys to the same worker, using rendezvous hashing weighted by `capacity`. Suitable for
    /// workers that cache data.
    ///
    /// If a worker has more than 1.25 times its share s of the calls, and more than s + 2√s + 4, the next one is used
    /// (Mirrokni, Thorup and Zadimoghaddam 2018). Needs [`PickRequest::with_affinity_key`]; calls without a key use
    /// [`Self::PeakEwma`]. Compares all workers, which takes a few microseconds for 1,000 workers.
    Affinity,
}

impl Balancer for LoadBalancingStrategy {
    fn pick<'a>(&self, candidates: &'a Candidates, request: &PickRequest<'_>) -> Option<&'a Worker> {
        if candidates.is_empty() {
            return None;
        }
        let index = match self {
            Self::RoundRobin => round_robin(candidates, request),
            Self::Random => random(candidates, request),
            Self::LeastRequest => least_loaded::pick(candidates, request),
            Self::PeakEwma => peak_ewma(candidates, request),
            Self::Weighted => weighted(candidates, request),
            Self::ZoneAware => zone_aware(candidates, request),
            Self::Affinity => match request.key {
                Some(key) => affinity::pick(candidates, request, key),
                None => peak_ewma(candidates, request),
            },
        };
        index.map(|index| &candidates.all_workers()[index])
    }

    fn as_built_in(&self) -> Option<LoadBalancingStrategy> {
        Some(*self)
    }
}

fn round_robin(candidates: &Candidates, request: &PickRequest<'_>) -> Option<usize> {
    let mut turns = (0..candidates.len() + DRAWS).map(|_| candidates.cursor.next_index(candidates.len()));
    turns.find(|&index| candidates.admits_after_refusal(index, request))
}

fn random(candidates: &Candidates, request: &PickRequest<'_>) -> Option<usize> {
    let random = &candidates.pool().random;
    let mut lots = (0..DRAWS).map(|_| super::random::below(random.next_u64() as u32, candidates.len()));
    lots.find(|&index| candidates.admits_after_refusal(index, request))
}

fn weighted(candidates: &Candidates, request: &PickRequest<'_>) -> Option<usize> {
    let mut owners = (0..DRAWS).filter_map(|_| candidates.weights.index_at(candidates.cursor.next_point()));
    owners.find(|&index| candidates.admits_after_refusal(index, request))
}

fn peak_ewma(candidates: &Candidates, request: &PickRequest<'_>) -> Option<usize> {
    lowest_cost(candidates, candidates.len(), |position| position, request)
}

fn zone_aware(candidates: &Candidates, request: &PickRequest<'_>) -> Option<usize> {
    let Some(zones) = &candidates.zones else { return peak_ewma(candidates, request) };
    let members = zones.members(candidates, |index| candidates.admits(index, request));
    let has_capacity = |index: &usize| candidates.entries()[*index].stats.share_after_refusal(request.now) == 1.0;
    let near = lowest_cost(candidates, members.len(), |position| members[position] as usize, request)
        .filter(has_capacity)
        .or_else(|| peak_ewma(candidates, request))?;
    if candidates.entries()[near].stats.load(request.now) < ZONE_LOAD_FACTOR {
        return Some(near);
    }
    let load = |index| least_loaded::load(candidates, index, request);
    // The latency of a worker that gets no calls decays to zero, so that another zone is tried from time to time.
    let latency = |index: usize| candidates.entries()[index].stats.latency.get(request.now, 0.0);
    let waiting = (candidates.entries()[near].stats.timed() as f32 + 1.0) / candidates.entries()[near].weight();
    let is_better = |other: &usize| {
        load(near) > ZONE_LOAD_FACTOR * load(*other) && latency(near) > ZONE_LATENCY_FACTOR * latency(*other)
            || waiting > ZONE_WAITING_FACTOR * load(*other)
    };
    least_loaded::pick(candidates, request).filter(is_better).or(Some(near))
}

/// A call leaves its zone if the worker there has more than this many times the load of another worker.
const ZONE_LOAD_FACTOR: f32 = 3.0;
/// The worker must also have more than this many times the latency of the other one, which shows that its calls queue.
/// Load alone does not: many calls can run at the same time, and streams may be idle.
const ZONE_LATENCY_FACTOR: f32 = 1.5;
/// With this many times the calls that wait for a response, latencies do not count, since slow methods distort them.
const ZONE_WAITING_FACTOR: f32 = 32.0;

fn lowest_cost(
    candidates: &Candidates,
    count: usize,
    index_of: impl Fn(usize) -> usize + Clone,
    request: &PickRequest<'_>,
) -> Option<usize> {
    if count == 1 {
        // A single worker needs no comparison.
        return Some(index_of(0)).filter(|&index| candidates.admits(index, request));
    }
    let averages = candidates.averages();
    let factors = |index: usize| candidates.entries()[index].stats.latency_and_load(request.now, &averages);
    // Two random workers would not get calls in proportion to their capacities.
    if count <= SCANNED_MAX || candidates.weights.largest_of_unequal().is_some() {
        return least_loaded::cheapest_admitted(candidates, (0..count).map(index_of), request, factors);
    }
    let cost = |index: usize| {
        let (latency, load) = factors(index);
        latency * (load + 1.0) / candidates.entries()[index].weight()
    };
    least_loaded::cheaper(candidates.draw_two(count, index_of, request), cost)
}

/// If there are at most this many workers, all of them are compared, because a sample often misses the idle ones
/// (BALANCING.md). Beyond 64 workers, comparing all costs more than it gains.
const SCANNED_MAX: usize = 64;
/// How many random draws to make before the fallback compares all workers.
const DRAWS: usize = 16;
