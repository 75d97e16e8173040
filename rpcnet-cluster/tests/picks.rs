//! Tests that picking a worker does not allocate. They are in a separate file because they replace the global
//! allocator.

use std::{hint::black_box, net::SocketAddr, time::Duration};

use allocation_counter::measure;
use rpcnet_cluster::{
    __internal::{CallOutcome, CandidateOptions, TriedWorkers, WorkerTracker, membership::Time},
    Filter, LoadBalancingStrategy, Tags, WorkerInfo,
    balance::{Candidates, PickRequest},
};

const WORKERS: usize = 1_000;
const PICKS: u64 = 10_000;

#[test]
fn picking_does_not_allocate() {
    let candidates = prepared();
    for strategy in [
        LoadBalancingStrategy::RoundRobin,
        LoadBalancingStrategy::Random,
        LoadBalancingStrategy::PeakEwma,
        LoadBalancingStrategy::LeastRequest,
        LoadBalancingStrategy::Weighted,
        LoadBalancingStrategy::ZoneAware,
    ] {
        check(&candidates, strategy, |_, request| request);
    }
}

#[test]
fn picking_by_affinity_does_not_allocate() {
    let candidates = prepared();
    check_times(&candidates, LoadBalancingStrategy::Affinity, 100, |pick, request| request.with_affinity_key(pick));
}

#[test]
fn picking_for_a_retry_does_not_allocate() {
    let candidates = prepared();
    let mut tried = TriedWorkers::default();
    candidates.all_workers().iter().take(TriedWorkers::MAX).for_each(|worker| tried.insert(worker));
    check(&candidates, LoadBalancingStrategy::PeakEwma, |_, request| request.with_tried(&tried));
}

/// Prepares candidates with a filter that matches every second worker.
fn prepared() -> Candidates {
    let info = |index: usize| {
        let mut info = WorkerInfo::at(SocketAddr::from(([10, 0, (index >> 8) as u8, index as u8], 8948)));
        let (role, zone) = (["worker", "director"][index % 2], ["a", "b", "b"][index % 3]);
        info.tags = Tags::default().with("role", role).and_then(|tags| tags.with("zone", zone)).expect("short tags");
        info
    };
    let workers = WorkerTracker::new(1).set_workers(Time::ZERO, (0..2 * WORKERS).map(info));
    for (index, worker) in workers.iter().enumerate() {
        let took = Duration::from_micros(1_000 + index as u64);
        worker.begin_timed_call(Time::ZERO).end(Time::ZERO + took, CallOutcome::Success);
    }
    let filter: Filter = "role=worker".parse().expect("a valid filter");
    let mut options = CandidateOptions::default();
    options.local_zone = Some("a".to_owned());
    let mut prepared = None;
    let preparing = measure(|| prepared = Some(Candidates::from_matching(&workers, &filter, &options)));
    assert!(preparing.count_total > 0, "the allocator counts");
    let prepared = prepared.expect("it was called");
    assert_eq!(prepared.len(), WORKERS);
    prepared
}

fn check<'a>(
    candidates: &Candidates,
    strategy: LoadBalancingStrategy,
    request: impl Fn(u64, PickRequest<'a>) -> PickRequest<'a>,
) {
    check_times(candidates, strategy, PICKS, request);
}

/// Picks workers at simulated times 100 µs apart, so that the periodic health checks of the pool also run, and checks
/// that nothing is allocated.
fn check_times<'a>(
    candidates: &Candidates,
    strategy: LoadBalancingStrategy,
    picks: u64,
    request: impl Fn(u64, PickRequest<'a>) -> PickRequest<'a>,
) {
    let mut picked = 0;
    let counted = measure(|| {
        for pick in 0..picks {
            let request = request(pick, PickRequest::new(Time::from_micros(10_000_000 + 100 * pick)));
            picked += u64::from(black_box(candidates.pick_or_fallback(&strategy, &request)).is_some());
        }
    });
    assert_eq!((picked, counted.count_total), (picks, 0), "{strategy:?}");
}
