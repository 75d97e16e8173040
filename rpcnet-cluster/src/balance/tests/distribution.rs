//! Tests of how each strategy distributes calls over equal and unequal workers.

use super::*;

fn check_even(shares: &[usize], within: f64) {
    let even = shares.iter().sum::<usize>() as f64 / shares.len() as f64;
    assert!(shares.iter().all(|&share| (share as f64 - even).abs() <= within * even), "{shares:?}");
}

/// Ends 1,000 calls, spread evenly over the workers. Each response reports `others` calls from other clients.
fn respond_with_load(workers: &[Worker], others: u32) {
    for worker in workers.iter().cycle().take(1_000) {
        worker.stats().on_load(NOW, others);
        end(worker, NOW, Duration::from_millis(10), CallOutcome::Success);
    }
}

#[test]
fn every_strategy_gives_equal_workers_equal_shares() {
    let workers = equal(10);
    for strategy in STRATEGIES {
        let within = if strategy == LoadBalancingStrategy::RoundRobin { 0.0 } else { 0.1 };
        check_even(&shares(&prepared(&workers), strategy, 20_000), within);
    }
}

#[test]
fn round_robin_spreads_the_calls_of_an_unavailable_worker_evenly() {
    let workers = equal(5);
    fail(&workers[2], 5);
    let shares = shares(&prepared(&workers), LoadBalancingStrategy::RoundRobin, 400);
    assert_eq!(shares, [100, 100, 0, 100, 100]);
}

#[test]
fn weighted_strategy_distributes_even_few_calls_in_proportion_to_capacity() {
    let workers =
        workers([info(0, &[("capacity", "1")]), info(1, &[("capacity", "2")]), info(2, &[("capacity", "5")])]);
    for picks in [80, 8_000] {
        let shares = shares(&prepared(&workers), LoadBalancingStrategy::Weighted, picks);
        for (share, eighths) in shares.iter().zip([1, 2, 5]) {
            assert!(share.abs_diff(picks * eighths / 8) <= 3, "{shares:?}");
        }
    }
}

#[test]
fn least_request_and_peak_ewma_distribute_calls_in_proportion_to_capacity() {
    for strategy in [LoadBalancingStrategy::LeastRequest, LoadBalancingStrategy::PeakEwma] {
        let capacities = ["1", "2", "5"];
        let workers =
            workers(capacities.iter().enumerate().map(|(index, capacity)| info(index, &[("capacity", capacity)])));
        let candidates = prepared(&workers);
        let calls: Vec<_> =
            (0..800).map(|_| workers[pick(&candidates, strategy, &PickRequest::new(NOW))].begin_call()).collect();
        let active: Vec<_> = workers.iter().map(Worker::in_flight).collect();
        for (active, eighths) in active.iter().zip([1, 2, 5]) {
            assert!((*active as f64 / (100.0 * eighths as f64) - 1.0).abs() < 0.1, "{strategy:?}: {active} {eighths}");
        }
        drop(calls);
        assert!(workers.iter().all(|worker| worker.in_flight() == 0));
    }
}

#[test]
fn capacity_of_a_cluster_node_is_capped_at_32_times_the_median() {
    let capacity = |index| if index == 0 { "4000000000" } else { "2" };
    let infos = (0..17).map(|index| info(index, &[("capacity", capacity(index))]).as_node());
    let strategies = [
        LoadBalancingStrategy::LeastRequest,
        LoadBalancingStrategy::PeakEwma,
        LoadBalancingStrategy::Weighted,
        LoadBalancingStrategy::Affinity,
    ];
    for strategy in strategies {
        let workers = workers(infos.clone());
        let candidates = prepared(&workers);
        let request = |key: u32| PickRequest::new(NOW).with_affinity_key(affinity_key(key.to_le_bytes()));
        let _calls: Vec<_> =
            (0..960).map(|key| workers[pick(&candidates, strategy, &request(key))].begin_call()).collect();
        // The worker gets 32 times as many calls as each of the 16 others.
        assert!((560..720).contains(&workers[0].in_flight()), "{strategy:?}: {}", workers[0].in_flight());
    }
}

#[test]
fn a_huge_capacity_is_limited_even_if_half_of_the_nodes_publish_one() {
    for count in [2, 6] {
        let capacity = |index: usize| if index < count / 2 { "4000000000" } else { "2" };
        let workers = workers((0..count).map(|index| info(index, &[("capacity", capacity(index))]).as_node()));
        assert_eq!(prepared(&workers).entries()[0].weight() as u32, 64, "{count} nodes");
    }
}

#[test]
fn peak_ewma_avoids_a_slow_worker_temporarily() {
    let workers = equal(4);
    for worker in workers.iter().cycle().take(400) {
        end(worker, NOW, Duration::from_millis(10), CallOutcome::Success);
    }
    end(&workers[1], NOW, Duration::from_millis(200), CallOutcome::Success);
    let candidates = prepared(&workers);
    let strategy = LoadBalancingStrategy::default();
    assert_eq!(shares(&candidates, strategy, 400)[1], 0);
    let later = (0..400).filter(|_| pick(&candidates, strategy, &PickRequest::new(after(120_000))) == 1).count();
    assert!((50..150).contains(&later), "{later}");
}

#[test]
fn least_request_strategy_gives_less_weight_to_older_load_reports() {
    let workers = equal(2);
    workers[0].report_load(NOW, &LoadReport::new(10));
    let candidates = prepared(&workers);
    let strategy = LoadBalancingStrategy::LeastRequest;
    let _calls: Vec<_> = (0..5).map(|_| workers[1].begin_call()).collect();
    // One worker has reported 10 calls, and the other has 5 calls from this client. After a second, the report counts
    // as 3.7 calls, and later as less than one.
    assert_eq!(pick(&candidates, strategy, &PickRequest::new(after(10))), 1);
    assert_eq!(pick(&candidates, strategy, &PickRequest::new(after(1_100))), 0);
}

#[test]
fn own_calls_in_a_load_report_are_not_counted_twice() {
    let workers = equal(2);
    let _calls: Vec<_> = (0..4).map(|_| workers[0].begin_call()).collect();
    workers[0].report_load(NOW, &LoadReport::new(4));
    let _others: Vec<_> = (0..5).map(|_| workers[1].begin_call()).collect();
    assert_eq!(pick(&prepared(&workers), LoadBalancingStrategy::LeastRequest, &PickRequest::new(NOW)), 0);
}

#[test]
fn client_that_makes_nearly_all_calls_uses_all_workers() {
    let workers = equal(4);
    for worker in workers.iter().cycle().take(400) {
        worker.stats().on_load(NOW, 0);
        end(worker, NOW, Duration::from_millis(1), CallOutcome::Success);
    }
    // Occasionally there is a call from another client.
    workers[0].stats().on_load(after(1), 3);
    workers[1].stats().on_load(after(2), 0);
    let candidates = prepared(&workers);
    let request = PickRequest::new(after(1_000));
    let picked = (0..400).map(|_| pick(&candidates, LoadBalancingStrategy::PeakEwma, &request));
    let shares = picked.fold([0; 4], |mut shares, index| {
        shares[index] += 1;
        shares
    });
    assert!(shares.iter().all(|share| (50..150).contains(share)), "{shares:?}");
}

#[test]
fn workers_without_a_recent_report_count_as_slightly_busier_than_average() {
    let workers = equal(2);
    respond_with_load(&workers, 4);
    let candidates = prepared(&workers);
    let picked = || pick(&candidates, LoadBalancingStrategy::PeakEwma, &PickRequest::new(after(500)));
    workers[0].stats().on_load(after(500), 4);
    assert_eq!((0..100).map(|_| picked()).sum::<usize>(), 0, "equal to the average");
    workers[0].stats().on_load(after(500), 5);
    assert_eq!((0..100).map(|_| picked()).sum::<usize>(), 100, "more than average");
}

#[test]
fn absurd_load_reports_do_not_affect_other_workers() {
    let workers = equal(4);
    respond_with_load(&workers, 2);
    workers[0].stats().on_load(NOW, u32::MAX);
    workers[1].stats().on_load(after(500), 4);
    let candidates = prepared(&workers);
    let picked = pick(&candidates, LoadBalancingStrategy::PeakEwma, &PickRequest::new(after(500)));
    assert!(picked >= 2, "worker {picked} has more calls than those without a report");
}

#[test]
fn worker_cannot_attract_most_calls_by_alternating_load_reports() {
    let workers = equal(10);
    respond_with_load(&workers, 2);
    for _ in 0..1_000 {
        workers[0].stats().on_load(after(500), u32::MAX);
        workers[0].stats().on_load(after(500), 0);
    }
    workers[1].stats().on_load(after(500), 2);
    // The second service does not include the hostile worker.
    for service in [&workers[..], &workers[1..]] {
        let candidates = prepared(service);
        let request = PickRequest::new(after(500));
        let picked = || &service[pick(&candidates, LoadBalancingStrategy::PeakEwma, &request)];
        let _calls: Vec<_> = (0..100).map(|_| picked().begin_call()).collect();
        // Without the latest reports, each worker would get ten or eleven calls.
        let calls: Vec<_> = service.iter().map(Worker::in_flight).collect();
        assert!(calls.iter().all(|&calls| calls < 20), "{calls:?}");
    }
}

#[test]
fn client_tries_other_workers_if_only_one_has_reported_its_load() {
    let workers = equal(10);
    for worker in workers.iter() {
        end(worker, NOW, Duration::from_millis(10), CallOutcome::Success);
    }
    for others in [u32::MAX, 0].repeat(1_000) {
        workers[0].stats().on_load(after(500), others);
    }
    let candidates = prepared(&workers);
    let request = PickRequest::new(after(500));
    let picks = (0..1_000).filter(|_| pick(&candidates, LoadBalancingStrategy::PeakEwma, &request) == 0).count();
    assert!(picks < 200, "{picks}");
}

fn zones(counts: [usize; 2]) -> Candidates {
    zones_with_callers(counts, Vec::new())
}

fn zones_with_callers(counts: [usize; 2], callers_by_zone: Vec<(String, f64)>) -> Candidates {
    let zone = |zone: &'static str, count: usize, from: usize| {
        (0..count).map(move |index| info(from + index, &[("zone", zone)]))
    };
    let workers = workers(zone("near", counts[0], 0).chain(zone("far", counts[1], counts[0])));
    let options = CandidateOptions { local_zone: Some("near".into()), callers_by_zone, ..CandidateOptions::default() };
    Candidates::new(workers.iter().cloned(), &options)
}

#[test]
fn gossiped_load_affects_least_request_but_not_peak_ewma() {
    let workers = equal(2);
    for worker in workers.iter() {
        end(worker, NOW, Duration::from_millis(10), CallOutcome::Success);
    }
    let candidates = prepared(&workers);
    workers[0].stats().on_gossiped_load(after(10), &LoadReport::new(50));
    let shares = |strategy| {
        let request = PickRequest::new(after(10));
        (0..1_000).filter(|_| pick(&candidates, strategy, &request) == 0).count()
    };
    assert!((400..600).contains(&shares(LoadBalancingStrategy::PeakEwma)));
    assert_eq!(shares(LoadBalancingStrategy::LeastRequest), 0);
    workers[0].report_load(after(10), &LoadReport::new(50));
    assert_eq!(shares(LoadBalancingStrategy::PeakEwma), 0);
    workers[0].stats().on_gossiped_load(after(10), &LoadReport::new(0));
    assert_eq!(shares(LoadBalancingStrategy::PeakEwma), 0, "direct reports take precedence");
}

#[test]
fn zone_aware_leaves_the_local_zone_only_for_excess_calls() {
    let near = |counts: [usize; 2]| {
        let callers = vec![("near".to_owned(), 1.0), ("far".to_owned(), 1.0)];
        let shares = shares(&zones_with_callers(counts, callers), LoadBalancingStrategy::ZoneAware, 10_000);
        shares[..counts[0]].iter().sum::<usize>() as f64 / 10_000.0
    };
    assert_eq!(near([5, 5]), 1.0);
    assert_eq!(near([6, 4]), 1.0);
    // The local zone has 20% of the capacity for half of the callers, so 40% of their calls stay.
    assert!((near([2, 8]) - 0.4).abs() < 0.02, "{}", near([2, 8]));
}

#[test]
fn calls_stay_in_a_small_zone_whose_workers_keep_their_latency() {
    let candidates = zones([2, 6]);
    assert_eq!(shares(&candidates, LoadBalancingStrategy::ZoneAware, 1_000)[2..], [0; 6]);
    candidates.all_workers().iter().for_each(|worker| succeed(worker, NOW, 10));
    let _calls: Vec<_> = (0..60).map(|call| candidates.all_workers()[call % 2].begin_timed_call(NOW)).collect();
    assert_eq!(shares(&candidates, LoadBalancingStrategy::ZoneAware, 1_000)[2..], [0; 6]);
}

#[test]
fn zone_aware_moves_only_the_share_of_unavailable_workers_to_another_zone() {
    let candidates = zones([4, 4]);
    fail(&candidates.all_workers()[0], 5);
    let shares = shares(&candidates, LoadBalancingStrategy::ZoneAware, 10_000);
    let far = shares[4..].iter().sum::<usize>() as f64 / 10_000.0;
    // The other zone has no spare capacity, so only the share of the unavailable worker moves.
    assert!(shares[0] == 0 && far <= 0.27, "{shares:?}");
}

#[test]
fn affinity_moves_only_the_keys_of_a_removed_worker() {
    let workers = equal(10);
    let strategy = LoadBalancingStrategy::Affinity;
    let assign = |candidates: &Candidates| -> Vec<_> {
        let keys = (0..1_000u32).map(|key| affinity_key(key.to_le_bytes()));
        let request = |key| PickRequest::new(NOW).with_affinity_key(key);
        keys.map(|key| candidates.pick_or_fallback(&strategy, &request(key)).expect("some").id().clone()).collect()
    };
    let all = assign(&prepared(&workers));
    let again = assign(&prepared(&workers));
    assert_eq!(all, again);
    let fewer = assign(&prepared(&workers[1..]));
    let moved = all.iter().zip(&fewer).filter(|(before, after)| before != after);
    assert!(moved.into_iter().all(|(before, _)| before == workers[0].id()));
    let mut counts: Vec<_> = workers.iter().map(|worker| all.iter().filter(|id| *id == worker.id()).count()).collect();
    counts.sort_unstable();
    assert!(counts[0] > 60 && counts[9] < 140, "{counts:?}");
}

#[test]
fn affinity_limits_a_worker_to_125_percent_of_its_share() {
    let workers = equal(10);
    let candidates = prepared(&workers);
    let request = PickRequest::new(NOW).with_affinity_key(7);
    let calls: Vec<_> = (0..1_000)
        .map(|_| workers[pick(&candidates, LoadBalancingStrategy::Affinity, &request)].begin_call())
        .collect();
    let most = workers.iter().map(Worker::in_flight).max();
    assert!(most <= Some(126), "{most:?}");
    drop(calls);
}

#[test]
fn affinity_distributes_keys_in_proportion_to_capacity() {
    let workers = workers([info(0, &[("capacity", "1")]), info(1, &[("capacity", "3")])]);
    let candidates = prepared(&workers);
    let request = |key: u32| PickRequest::new(NOW).with_affinity_key(affinity_key(key.to_le_bytes()));
    let larger =
        (0..4_000).filter(|&key| pick(&candidates, LoadBalancingStrategy::Affinity, &request(key)) == 1).count();
    assert!((2_850..3_150).contains(&larger), "{larger}");
}

#[test]
fn new_worker_gets_its_share_at_once() {
    let mut pool = WorkerTracker::new(3);
    pool.set_workers(Time::ZERO, (0..3).map(|index| info(index, &[])));
    let candidates = prepared(&pool.set_workers(NOW, (0..4).map(|index| info(index, &[]))));
    for strategy in STRATEGIES.into_iter().filter(|strategy| *strategy != LoadBalancingStrategy::Affinity) {
        let even = shares(&candidates, strategy, 4_000);
        assert!(even.iter().all(|&share| share > 800), "{strategy:?}: {even:?}");
    }
}

#[test]
fn published_load_replaces_the_previous_value() {
    let mut pool = WorkerTracker::new(3);
    let load = |in_flight| LoadReport { in_flight, ..LoadReport::default() }.to_tag();
    let reported = |busy: &str| [info(0, &[(LoadReport::TAG, busy)]), info(1, &[])];
    let mut others = |millis, busy: &str| pool.set_workers(after(millis), reported(busy))[0].in_flight_from_others();
    assert_eq!(others(0, &load(7)), 7);
    assert_eq!(others(100, &load(3)), 3);
    let candidates = prepared(&pool.set_workers(after(200), reported(&load(3))));
    let picks = shares(&candidates, LoadBalancingStrategy::LeastRequest, 100);
    assert_eq!(picks, [0, 100], "it is busier than the other");
}

#[test]
fn subsets_are_stable_and_differ_between_clients() {
    let workers = equal(300);
    let of = |client: &str| {
        let options = CandidateOptions { subset: Some(Subset::new(client, 20)), ..CandidateOptions::default() };
        let candidates = Candidates::new(workers.iter().cloned(), &options);
        let mut ids: Vec<_> = candidates.all_workers().iter().map(|worker| worker.id().clone()).collect();
        ids.sort();
        ids
    };
    assert_eq!(of("one").len(), 20);
    assert_eq!(of("one"), of("one"));
    assert_ne!(of("one"), of("two"));
}

#[test]
fn zone_aware_uses_other_zones_before_calls_wait_for_seconds() {
    // Each worker serves 100 calls per second, one at a time. The client makes 150. With `has_slow_calls`, some calls
    // take 2 s without keeping the worker busy.
    for has_slow_calls in [false, true] {
        let candidates = zones([1, 1]);
        let mut free_at = [NOW; 2];
        let mut longest = Duration::ZERO;
        let mut running = Vec::<(Time, TimedCall)>::new();
        for call in 0..3_000 {
            let now = NOW + Duration::from_micros(call * 1_000_000 / 150);
            for (ended, timed) in running.extract_if(.., |(end, _)| *end <= now) {
                timed.end(ended, CallOutcome::Success);
            }
            let index = pick(&candidates, LoadBalancingStrategy::ZoneAware, &PickRequest::new(now));
            let timed = candidates.all_workers()[index].begin_timed_call(now);
            if has_slow_calls && call % 100 == 7 {
                running.push((now + Duration::from_secs(2), timed));
                continue;
            }
            free_at[index] = free_at[index].max(now) + Duration::from_millis(10);
            longest = longest.max(free_at[index].since(now));
            running.push((free_at[index], timed));
        }
        assert!(longest < Duration::from_secs(1), "{longest:?}, slow calls: {has_slow_calls}");
    }
}

#[test]
fn idle_streams_do_not_move_calls_to_another_zone() {
    let candidates = zones([1, 1]);
    candidates.all_workers().iter().for_each(|worker| succeed(worker, NOW, 10));
    let _streams: Vec<_> = (0..100).map(|_| candidates.all_workers()[0].begin_call()).collect();
    assert_eq!(shares(&candidates, LoadBalancingStrategy::ZoneAware, 1_000), [1_000, 0]);
}

#[test]
fn affinity_moves_few_calls_at_low_load() {
    let workers = equal(10);
    let candidates = prepared(&workers);
    let worker_of = |key: u32| {
        let request = PickRequest::new(NOW).with_affinity_key(affinity_key(key.to_le_bytes()));
        pick(&candidates, LoadBalancingStrategy::Affinity, &request)
    };
    let when_idle: Vec<_> = (0..1_000).map(worker_of).collect();
    let mut running = std::collections::VecDeque::new();
    let mut moved = 0;
    for (key, expected) in (0..1_000).zip(when_idle) {
        let index = worker_of(key);
        moved += usize::from(index != expected);
        running.push_back(workers[index].begin_call());
        if running.len() > 7 {
            running.pop_front();
        }
    }
    assert!(moved < 20, "{moved} of 1,000 calls went to another worker");
}
