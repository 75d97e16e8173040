//! Picks the worker with the lowest load or cost.

use super::{
    balancer::PickRequest,
    candidates::{Candidate, Candidates},
};

/// Returns the worker with the fewest calls relative to its capacity. Ties are broken at random, so that new clients
/// don't all begin with the same worker.
pub(crate) fn pick(candidates: &Candidates, request: &PickRequest<'_>) -> Option<usize> {
    let is_stale = |candidate: &Candidate| candidate.stats.reported.is_stale(request.now);
    if candidates.len() <= SCANNED_MAX && !candidates.entries().iter().any(is_stale) {
        let factors = |index| (1.0, calls(candidates, index, request));
        return cheapest_admitted(candidates, 0..candidates.len(), request, factors);
    }
    let drawn = candidates.draw_two(candidates.len(), |position| position, request);
    cheaper(drawn, |index| load(candidates, index, request))
}

/// Returns the eligible worker with the lowest cost. `factors` returns a worker's latency and its number of calls.
pub(crate) fn cheapest_admitted(
    candidates: &Candidates,
    indices: impl Iterator<Item = usize> + Clone,
    request: &PickRequest<'_>,
    factors: impl Fn(usize) -> (f32, f32),
) -> Option<usize> {
    let admitted = indices.filter(|&index| candidates.admits_after_refusal(index, request));
    let weight = |index: usize| candidates.entries()[index].weight();
    let cost = |index: usize| {
        let (latency, load) = factors(index);
        latency * (load + 1.0) / weight(index)
    };
    let (best, least) = cheapest(candidates, admitted.clone(), cost)?;
    let Some(largest) = candidates.weights.largest_of_unequal() else { return Some(best) };
    // The new call raises the cost of a large worker least, so it would get every call of a client with few calls.
    // Instead, the call goes to any worker that is within its share without it, in proportion to the capacities.
    let is_within_share = |index: &usize| {
        let (latency, load) = factors(*index);
        *index != best && latency * (load / weight(*index)).max(1.0 / largest) <= least * ROUNDING
    };
    let mut chosen = best;
    let mut total = weight(best);
    for index in admitted.filter(is_within_share) {
        total += weight(index);
        if candidates.pool().random.unit() < f64::from(weight(index) / total) {
            chosen = index;
        }
    }
    Some(chosen)
}

/// Returns the cheaper of two workers.
pub(crate) fn cheaper(drawn: (Option<usize>, Option<usize>), cost: impl Fn(usize) -> f32) -> Option<usize> {
    let (Some(one), Some(other)) = drawn else { return drawn.0 };
    Some(if cost(other) < cost(one) { other } else { one })
}

/// Returns the index with the lowest cost, and that cost. Ties are broken at random.
fn cheapest(
    candidates: &Candidates,
    indices: impl Iterator<Item = usize>,
    cost: impl Fn(usize) -> f32,
) -> Option<(usize, f32)> {
    let mut least = f32::INFINITY;
    let mut cheapest = None;
    let mut equals = 0;
    let mut lots = None;
    for index in indices {
        let cost = cost(index);
        match () {
            () if cost < least => (least, cheapest, equals) = (cost, Some(index), 1),
            () if cost == least => {
                // Reservoir sampling gives each of the equal workers the same chance.
                equals += 1;
                if lots.get_or_insert_with(|| candidates.pool().random.local_rng()).below(equals) == 0 {
                    cheapest = Some(index);
                }
            }
            () => {}
        }
    }
    cheapest.map(|index| (index, least))
}

/// Returns a worker's load relative to its capacity. The new call is included, so that idle workers with more capacity
/// are preferred.
pub(crate) fn load(candidates: &Candidates, index: usize, request: &PickRequest<'_>) -> f32 {
    (calls(candidates, index, request) + 1.0) / candidates.entries()[index].weight()
}

fn calls(candidates: &Candidates, index: usize, request: &PickRequest<'_>) -> f32 {
    candidates.entries()[index].stats.load_with_errors(request.now, || candidates.averages())
}

const SCANNED_MAX: usize = 32;
/// Lets equal costs compare as equal, although they were calculated differently.
const ROUNDING: f32 = 1.001;
