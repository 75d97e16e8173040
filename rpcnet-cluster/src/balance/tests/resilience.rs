//! Tests with workers that fail, hang, drain, or are suspected by the failure detector.

use std::sync::atomic::Ordering;

use super::*;
use crate::{NodeId, membership::random::Random};

fn count(candidates: &Candidates, now: Time, worker: usize) -> usize {
    let request = PickRequest::new(now);
    (0..400).filter(|_| pick(candidates, LoadBalancingStrategy::PeakEwma, &request) == worker).count()
}

#[test]
fn draining_workers_get_no_calls_while_there_are_others() {
    let mut leaving = info(0, &[]);
    leaving.draining = true;
    let workers = workers([leaving, info(1, &[]), info(2, &[])]);
    workers[1].report_load(NOW, &LoadReport { draining: true, ..LoadReport::default() });
    let candidates = prepared(&workers);
    for strategy in STRATEGIES {
        assert_eq!(shares(&candidates, strategy, 200)[..2], [0, 0], "{strategy:?}");
    }
    let mut tried = TriedWorkers::default();
    tried.insert(&workers[2]);
    assert_ne!(pick(&candidates, LoadBalancingStrategy::default(), &PickRequest::new(NOW).with_tried(&tried)), 2);
}

#[test]
fn suspected_workers_are_used_only_without_alternatives() {
    let mut suspect = info(0, &[]);
    suspect.suspect = true;
    let both = workers([suspect.clone(), info(1, &[])]);
    assert_eq!(count(&prepared(&both), NOW, 0), 0);
    let alone = workers([suspect]);
    assert_eq!(count(&prepared(&alone), NOW, 0), 400);
}

#[test]
fn suspected_workers_that_respond_to_calls_keep_their_share() {
    let workers = workers((0..5).map(|index| {
        let mut info = info(index, &[]);
        info.suspect = index < 2;
        info
    }));
    workers.iter().for_each(|worker| succeed(worker, NOW, 1));
    let candidates = prepared(&workers);
    for strategy in STRATEGIES {
        let picks = shares(&candidates, strategy, 1_000);
        assert!(picks.iter().all(|&picks| picks > 100), "{strategy:?}: {picks:?}");
    }
    assert!(candidates.is_eligible(&workers[0], &PickRequest::new(NOW)));
    assert_eq!(count(&candidates, after(2_000), 0), 0, "its last response is two seconds old");
}

#[test]
fn retries_use_untried_workers_first() {
    let workers = equal(4);
    for strategy in STRATEGIES {
        let candidates = prepared(&workers);
        let mut tried = TriedWorkers::default();
        for _ in 0..4 {
            let worker =
                &workers[pick(&candidates, strategy, &PickRequest::new(NOW).with_tried(&tried).with_affinity_key(5))];
            assert!(!tried.contains(worker), "{strategy:?}");
            tried.insert(worker);
        }
        assert!(candidates.pick_or_fallback(&strategy, &PickRequest::new(NOW).with_tried(&tried)).is_some());
    }
}

#[test]
fn call_that_only_waits_says_nothing_about_its_worker() {
    for outcome in [CallOutcome::Success, CallOutcome::Cancelled] {
        let workers = equal(2);
        workers.iter().for_each(|worker| succeed(worker, NOW, 100));
        let mut polls = Vec::new();
        for worker in workers.iter() {
            polls.push((0..5).map(|_| worker.begin_timed_call(NOW)).collect::<Vec<_>>());
        }
        succeed(&workers[0], after(20_000), 1);
        let candidates = prepared(&workers);
        assert!((100..300).contains(&count(&candidates, after(25_000), 1)), "it has answered nothing for 25 s");
        polls.swap_remove(0).into_iter().for_each(|poll| poll.end(after(30_000), outcome));
        drop(polls);
        assert!((100..300).contains(&count(&candidates, after(30_000), 0)), "{outcome:?}");
    }
}

#[test]
fn new_workers_get_calls_after_another_worker_timed_out() {
    let workers = equal(4);
    for worker in workers[1..3].iter().cycle().take(40) {
        end(worker, NOW, Duration::from_millis(10), CallOutcome::Success);
    }
    let candidates = prepared(&workers);
    assert!(count(&candidates, after(20), 0) > 0);
    end(&workers[0], after(20), Duration::from_secs(30), CallOutcome::Failure);
    assert!(count(&candidates, after(31_000), 3) > 0);
    assert_eq!(count(&candidates, after(31_000), 0), 0);
}

#[test]
fn workers_that_refuse_quickly_do_not_attract_calls() {
    let workers = equal(4);
    for worker in workers.iter().cycle().take(400) {
        end(worker, NOW, Duration::from_millis(10), CallOutcome::Success);
    }
    // The first worker quickly rejects all calls, for example because its key for verifying tokens is outdated.
    for step in 0..1_000 {
        end(&workers[0], after(20 * step), Duration::from_micros(100), CallOutcome::ErrorResponse);
        end(&workers[1], after(20 * step), Duration::from_millis(10), CallOutcome::Success);
    }
    let share = count(&prepared(&workers), after(20_000), 0);
    assert!((50..150).contains(&share), "{share} of 400 calls");
}

#[test]
fn long_streams_do_not_make_a_worker_look_stuck() {
    let workers = equal(2);
    workers.iter().for_each(|worker| end(worker, NOW, Duration::from_millis(10), CallOutcome::Success));
    let _streams = [workers[0].begin_call(), workers[1].begin_call()];
    let picked = count(&prepared(&workers), after(3_600), 0);
    assert!((100..300).contains(&picked), "{picked}");
}

/// Returns the calls among 400 with which round robin probes the first worker.
fn probes(candidates: &Candidates, request: PickRequest<'_>) -> usize {
    (0..400).filter(|_| pick(candidates, LoadBalancingStrategy::RoundRobin, &request) == 0).count()
}

fn probes_after(candidates: &Candidates, millis: u64) -> usize {
    probes(candidates, PickRequest::new(after(millis)))
}

#[test]
fn breaker_opens_after_five_of_eight_failures_and_closes_after_a_probe() {
    let workers = equal(3);
    fail(&workers[0], 4);
    succeed(&workers[0], NOW, 4);
    fail(&workers[0], 4);
    assert!(prepared(&workers).is_eligible(&workers[0], &PickRequest::new(NOW)));
    fail(&workers[0], 1);
    let candidates = prepared(&workers);
    assert_eq!([200, 300, 400].map(|millis| probes_after(&candidates, millis)), [0, 1, 0]);
    end(&workers[0], after(300), Duration::from_millis(10), CallOutcome::Success);
    assert!(workers[0].is_healthy());
}

#[test]
fn pause_between_probes_doubles_up_to_30_seconds() {
    let workers = equal(3);
    fail(&workers[0], 5);
    let candidates = prepared(&workers);
    let probed_at: Vec<_> =
        (10..100_000).step_by(250).filter(|&millis| probes_after(&candidates, millis) > 0).collect();
    assert_eq!(probed_at, [260, 760, 1_760, 3_760, 7_760, 15_760, 31_760, 61_760, 91_760]);
}

#[test]
fn pause_keeps_growing_after_a_relapse_unless_the_failures_reach_another_worker() {
    let workers = equal(4);
    let candidates = prepared(&workers);
    let fail_at = |worker: usize, millis| end(&workers[worker], after(millis), Duration::ZERO, CallOutcome::Failure);
    fail(&workers[0], 5);
    assert_eq!([260, 760].map(|millis| probes_after(&candidates, millis)), [1, 1]);
    succeed(&workers[0], after(760), 1);
    fail_at(0, 800);
    assert_eq!([1_700, 1_800, 2_000].map(|millis| probes_after(&candidates, millis)), [0, 1, 0]);
    (0..2).for_each(|_| fail_at(1, 2_000));
    assert_eq!([2_050, 2_300].map(|millis| probes_after(&candidates, millis)), [0, 1]);
}

#[test]
fn breaker_opens_if_every_second_call_fails() {
    let workers = equal(3);
    let mut random = Random::new(7);
    let opens = (0..30).any(|_| {
        let outcome = if random.chance(0.5) { CallOutcome::Failure } else { CallOutcome::Success };
        end(&workers[0], NOW, Duration::from_millis(1), outcome);
        !workers[0].is_healthy()
    });
    assert!(opens);
}

#[test]
fn breakers_are_ignored_while_most_workers_see_failures() {
    let workers = equal(4);
    fail(&workers[0], 5);
    fail(&workers[1], 2);
    let candidates = prepared(&workers);
    assert_eq!(probes_after(&candidates, 0), 0);
    fail(&workers[2], 2);
    assert_eq!(probes_after(&candidates, 50), 100);
    succeed(&workers[2], after(50), 8);
    assert_eq!(probes_after(&candidates, 100), 0);
}

#[test]
fn ignores_failures_of_calls_that_began_before_the_probe() {
    let workers = equal(3);
    let early: Vec<_> = (0..10).map(|_| workers[0].begin_timed_call(NOW)).collect();
    fail(&workers[0], 5);
    succeed(&workers[0], after(5_100), 1);
    early.into_iter().for_each(|call| call.end(after(6_000), CallOutcome::Failure));
    assert!(workers[0].is_healthy());
}

#[test]
fn ignores_successes_of_calls_that_began_before_the_breaker_opened() {
    let workers = equal(3);
    let early: Vec<_> = (0..10).map(|_| workers[0].begin_timed_call(NOW)).collect();
    (0..5).for_each(|_| end(&workers[0], after(5), Duration::ZERO, CallOutcome::Failure));
    early.into_iter().for_each(|call| call.end(after(10), CallOutcome::Success));
    assert!(!workers[0].is_healthy());
    assert_eq!(count(&prepared(&workers), after(200), 0), 0);
}

#[test]
fn non_idempotent_calls_probe_a_failed_worker_only_if_the_probe_is_overdue() {
    let workers = equal(3);
    fail(&workers[0], 5);
    let candidates = prepared(&workers);
    let probes = |millis| probes(&candidates, PickRequest::new(after(millis)).avoid_probes());
    assert_eq!([400, 600].map(probes), [0, 1]);
    end(&workers[0], after(600), Duration::ZERO, CallOutcome::Success);
    assert!(workers[0].is_healthy());
}

#[test]
fn reconnected_workers_are_probed_immediately() {
    let workers = equal(3);
    let early = workers[0].begin_timed_call(NOW);
    fail(&workers[0], 5);
    workers[0].stats().on_reconnect(after(100));
    // A call from before the reconnect is ignored.
    early.end(after(110), CallOutcome::Failure);
    let candidates = prepared(&workers);
    assert_eq!(count(&candidates, after(120), 0), 1);
    end(&workers[0], after(120), Duration::ZERO, CallOutcome::Failure);
    assert_eq!(count(&candidates, after(500), 0), 0, "the probe failed, so the breaker is open for longer");
    workers[0].stats().on_reconnect(after(7_100));
    assert_eq!(count(&candidates, after(7_120), 0), 1);
    end(&workers[0], after(7_120), Duration::ZERO, CallOutcome::Success);
    assert!(workers[0].is_healthy());
}

#[test]
fn ignores_probes_over_a_lost_connection() {
    let workers = equal(3);
    fail(&workers[0], 5);
    let candidates = prepared(&workers);
    assert_eq!(count(&candidates, after(5_100), 0), 1);
    let lost = workers[0].begin_timed_call(after(5_100));
    workers[0].stats().on_reconnect(after(5_200));
    lost.end(after(5_210), CallOutcome::Failure);
    assert_eq!(count(&candidates, after(5_230), 0), 1);
    end(&workers[0], after(5_230), Duration::ZERO, CallOutcome::Success);
    assert!(workers[0].is_healthy());
}

#[test]
fn ignores_failures_of_streams_from_before_a_reconnect() {
    let workers = equal(3);
    let stats = workers[0].stats();
    let learn = |began| {
        (0..5).for_each(|_| stats.on_untimed_outcome(after(began), after(1_000), CallOutcome::Failure));
    };
    stats.on_reconnect(after(50));
    // These calls began before the reconnect, but their callers read the errors only now.
    learn(0);
    assert!(workers[0].is_healthy());
    learn(60);
    assert!(!workers[0].is_healthy());
}

#[test]
fn reconnect_does_not_affect_healthy_workers() {
    let workers = equal(3);
    workers[0].stats().on_reconnect(after(100));
    assert!(workers[0].is_healthy());
}

#[test]
fn all_workers_get_calls_while_most_fail_and_each_recovers_with_its_first_success() {
    let workers = equal(4);
    workers[..3].iter().for_each(|worker| fail(worker, 5));
    let candidates = prepared(&workers);
    let even = shares(&candidates, LoadBalancingStrategy::Random, 4_000);
    assert_eq!(candidates.eligible(&PickRequest::new(NOW)).count(), 4);
    assert!(even.iter().all(|&share| share > 800), "{even:?}");
    for _ in 0..4 {
        let picked = pick(&candidates, LoadBalancingStrategy::RoundRobin, &PickRequest::new(after(150)));
        end(&workers[picked], after(150), Duration::from_millis(1), CallOutcome::Success);
    }
    assert!(workers.iter().all(Worker::is_healthy));
}

#[test]
fn fast_failures_do_not_attract_calls() {
    let workers = equal(2);
    for _ in 0..100 {
        workers.iter().for_each(|worker| end(worker, NOW, Duration::from_millis(10), CallOutcome::Success));
    }
    let candidates = prepared(&workers);
    assert!(count(&candidates, after(20), 0) > 0);
    end(&workers[0], after(20), Duration::from_micros(50), CallOutcome::Failure);
    assert_eq!(count(&candidates, after(21), 0), 0);
}

#[test]
fn ejects_at_most_a_tenth_of_the_workers_for_30_seconds() {
    let workers = equal(10);
    let detector = OutlierDetector::default();
    detector.eject_outliers(NOW, &workers);
    assert!(ejected(&workers).is_empty());
    for call in 0..150 {
        for (index, worker) in workers.iter().enumerate() {
            let fails = index < 2 && call % (index + 5) == 0;
            end(worker, NOW, Duration::from_millis(1), if fails { CallOutcome::Failure } else { CallOutcome::Success });
        }
    }
    detector.eject_outliers(after(9_000), &workers);
    assert!(ejected(&workers).is_empty());
    detector.eject_outliers(after(10_000), &workers);
    assert_eq!(ejected(&workers), [workers[0].id()]);
    let candidates = prepared(&workers);
    assert!(!candidates.is_eligible(&workers[0], &PickRequest::new(after(39_000))));
    assert!(candidates.is_eligible(&workers[0], &PickRequest::new(after(40_100))));
}

#[test]
fn repeated_ejections_last_longer() {
    let workers = equal(10);
    let detector = OutlierDetector::default();
    let until = || Time::from_micros(workers[0].stats().ejection.until_us.load(Ordering::Relaxed));
    let mut ejections = Vec::new();
    for check in 1..=5 {
        let began = after(10_000 * (check - 1));
        let now = after(10_000 * check);
        // The first worker fails all its calls, but gets none while it is ejected.
        if began >= until() {
            (0..100).for_each(|_| end(&workers[0], began, Duration::ZERO, CallOutcome::Failure));
        }
        workers[1..].iter().for_each(|worker| succeed(worker, began, 100));
        let before = until();
        detector.eject_outliers(now, &workers);
        if until() > before {
            ejections.push(until().since(now).as_secs());
        }
    }
    assert_eq!(ejections, [30, 60]);
}

fn ejected(workers: &[Worker]) -> Vec<&NodeId> {
    let is_ejected = |worker: &&Worker| worker.stats().ejection.until_us.load(Ordering::Relaxed) > 0;
    workers.iter().filter(is_ejected).map(Worker::id).collect()
}

#[test]
fn ejects_no_worker_for_a_common_problem() {
    let count_ejected = |fails: fn(usize, usize) -> bool| {
        let workers = equal(10);
        let detector = OutlierDetector::default();
        for call in 0..150 {
            for (index, worker) in workers.iter().enumerate() {
                let outcome = if fails(index, call) { CallOutcome::Failure } else { CallOutcome::Success };
                end(worker, NOW, Duration::from_millis(1), outcome);
            }
        }
        detector.eject_outliers(NOW, &workers);
        ejected(&workers).len()
    };
    assert_eq!(count_ejected(|_, _| true), 0, "all are down");
    assert_eq!(
        count_ejected(|index, call| call >= if index == 3 { 70 } else { 75 }),
        0,
        "all went down, one a little earlier"
    );
    assert_eq!(count_ejected(|index, _| index > 0), 0, "all but one are down");
    assert_eq!(count_ejected(|index, _| index < 4), 1, "few are down, and one of ten may be out");
}

#[test]
fn restarted_workers_have_fresh_statistics() {
    let mut pool = WorkerTracker::new(1);
    let first = pool.set_workers(Time::ZERO, [info(0, &[]), info(1, &[]), info(2, &[])]);
    fail(&first[0], 5);
    let same = pool.set_workers(NOW, [info(0, &[]), info(1, &[])]);
    assert!(!same[0].is_healthy());
    let mut again = info(0, &[]);
    again.generation = 1;
    assert!(pool.set_workers(NOW, [again])[0].is_healthy());
}

#[test]
fn falls_back_to_the_best_worker_if_a_custom_balancer_finds_none() {
    #[derive(Debug)]
    struct PickNone;
    impl Balancer for PickNone {
        fn pick<'a>(&self, _: &'a Candidates, _: &PickRequest<'_>) -> Option<&'a Worker> {
            None
        }
    }
    let workers = equal(2);
    fail(&workers[0], 5);
    let candidates = prepared(&workers);
    assert_eq!(candidates.pick_or_fallback(&PickNone, &PickRequest::new(NOW)).map(Worker::id), Some(workers[1].id()));
    assert!(prepared(&[]).pick_or_fallback(&PickNone, &PickRequest::new(NOW)).is_none());
}
