//! Session affinity: sends calls with equal keys to the same worker, unless that worker has too many calls.

use super::{
    balancer::PickRequest,
    candidates::{Candidate, Candidates},
    random::unit,
};
use crate::membership::random::mix;

/// Returns the worker with the highest score for this key (rendezvous hashing, Thaler and Ravishankar 1998) among the
/// workers below their load bound.
pub(crate) fn pick(candidates: &Candidates, request: &PickRequest<'_>, key: u64) -> Option<usize> {
    let mut best = None;
    let mut calls = 1.0;
    let mut capacity = 0.0;
    for (index, candidate) in candidates.entries().iter().enumerate() {
        if candidates.admits_after_refusal(index, request) {
            calls += candidate.stats.load(request.now);
            capacity += candidate.capacity;
            best = better(best, index, candidate, key);
        }
    }
    // The average number of calls in flight per unit of capacity.
    let average = calls / capacity.max(1.0);
    let has_room = |candidate: &Candidate| {
        let share = average * candidate.capacity;
        // Small numbers of calls vary by more than a quarter. Without the second limit, a worker with a single call
        // would often count as full.
        let limit = (BOUND * share).max(share + 2.0 * share.sqrt() + 4.0);
        candidate.stats.load(request.now) + 1.0 <= limit.ceil()
    };
    if best.is_none_or(|(_, index)| has_room(&candidates.entries()[index])) {
        return best.map(|(_, index)| index);
    }
    let mut next = None;
    for (index, candidate) in candidates.entries().iter().enumerate() {
        if has_room(candidate) && candidates.admits_after_refusal(index, request) {
            next = better(next, index, candidate, key);
        }
    }
    next.or(best).map(|(_, index)| index)
}

fn better(best: Option<(f64, usize)>, index: usize, candidate: &Candidate, key: u64) -> Option<(f64, usize)> {
    // A worker with capacity n must get n times as many keys as one with capacity 1, so its score is distributed like
    // the highest of n random numbers. One random number to the power of 1/n has this distribution. Its logarithm is
    // cheaper to compute, and has the same order.
    let score = unit(mix(candidate.key ^ key)).ln() / f64::from(candidate.capacity);
    match best {
        Some((highest, _)) if highest >= score => best,
        _ => Some((score, index)),
    }
}

/// The factor by which a worker may exceed its share of the calls in flight before its keys go to the next worker
/// ("consistent hashing with bounded loads", Mirrokni, Thorup and Zadimoghaddam 2018). At 1.25, this affects about one
/// call in a hundred.
const BOUND: f32 = 1.25;
