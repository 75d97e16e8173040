//! Tests that each load-balancing scenario stays within its limits.

use cluster_simulation::balance::{RunOptions, Scenario};

fn check(name: &str) {
    let scenario = Scenario::ALL.into_iter().find(|scenario| scenario.name == name).expect("a scenario");
    let figures = scenario.run(&RunOptions { seeds: 1, first_seed: 1, with_comparisons: false, progress: &|_| {} });
    let barred: Vec<_> = figures.iter().filter(|figure| figure.bar.is_some()).collect();
    assert!(!barred.is_empty());
    for figure in barred {
        assert_eq!(figure.holds(), Some(true), "{}: {} {}", figure.name, figure.median(), figure.unit);
    }
}

#[test]
fn the_default_strategy_is_close_to_an_oracle() {
    check("exponential");
}

#[test]
fn a_stuck_worker_causes_few_failed_calls() {
    check("stuck");
}

#[test]
fn an_outage_causes_no_retry_storm() {
    check("outage");
}

#[test]
fn workers_that_fail_half_of_their_calls_are_ejected() {
    check("failing");
}

#[test]
fn idempotent_calls_survive_worker_crashes() {
    check("restarts");
}

#[test]
fn rolling_restarts_do_not_overload_the_remaining_workers() {
    check("rolling");
}

#[test]
fn returning_workers_get_their_share_of_calls() {
    check("return");
}

#[test]
fn a_worker_attracts_no_calls_by_failing_quickly() {
    check("errors");
}

#[test]
fn slow_calls_do_not_reduce_the_throughput_afterwards() {
    check("slow-calls");
}

#[test]
fn a_slow_worker_gets_few_calls() {
    check("slow-worker");
}

#[test]
fn calls_stay_in_their_zone_while_it_has_capacity() {
    check("zones");
}

#[test]
fn calls_are_distributed_like_the_capacities() {
    check("weights");
}
