//! Tests of load balancing without a network.

mod distribution;
mod overload;
mod resilience;

use std::{net::SocketAddr, sync::Arc, time::Duration};

use super::*;
use crate::{Tags, membership::Time};

const NOW: Time = Time::from_micros(60_000_000);

fn after(millis: u64) -> Time {
    NOW + Duration::from_millis(millis)
}

fn info(index: usize, tags: &[(&str, &str)]) -> WorkerInfo {
    let mut info = WorkerInfo::at(SocketAddr::from(([10, 0, (index >> 8) as u8, index as u8], 8948)));
    info.tags = tags.iter().fold(Tags::default(), |tags, (name, value)| tags.with(name, value).expect("short"));
    info
}

fn workers(infos: impl IntoIterator<Item = WorkerInfo>) -> Arc<[Worker]> {
    WorkerTracker::new(7).set_workers(Time::ZERO, infos)
}

fn equal(count: usize) -> Arc<[Worker]> {
    workers((0..count).map(|index| info(index, &[])))
}

fn prepared(workers: &[Worker]) -> Candidates {
    Candidates::new(workers.iter().cloned(), &CandidateOptions::default())
}

/// Picks a worker `picks` times, and returns how often each one was picked. Every call ends immediately.
fn shares(candidates: &Candidates, strategy: LoadBalancingStrategy, picks: usize) -> Vec<usize> {
    let mut shares = vec![0; candidates.len()];
    for _ in 0..picks {
        shares[pick(candidates, strategy, &PickRequest::new(NOW))] += 1;
    }
    shares
}

fn pick(candidates: &Candidates, strategy: LoadBalancingStrategy, request: &PickRequest<'_>) -> usize {
    let picked = candidates.pick_or_fallback(&strategy, request).expect("there are workers");
    candidates.all_workers().iter().position(|worker| worker.id() == picked.id()).expect("it is one of them")
}

fn end(worker: &Worker, began: Time, took: Duration, outcome: CallOutcome) {
    worker.begin_timed_call(began).end(began + took, outcome);
}

fn fail(worker: &Worker, times: usize) {
    (0..times).for_each(|_| end(worker, NOW, Duration::from_millis(1), CallOutcome::Failure));
}

fn succeed(worker: &Worker, at: Time, times: usize) {
    (0..times).for_each(|_| end(worker, at, Duration::from_millis(1), CallOutcome::Success));
}

const STRATEGIES: [LoadBalancingStrategy; 7] = [
    LoadBalancingStrategy::RoundRobin,
    LoadBalancingStrategy::Random,
    LoadBalancingStrategy::LeastRequest,
    LoadBalancingStrategy::PeakEwma,
    LoadBalancingStrategy::Weighted,
    LoadBalancingStrategy::ZoneAware,
    LoadBalancingStrategy::Affinity,
];
