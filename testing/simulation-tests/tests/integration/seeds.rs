//! Simulates unreliable networks, crashes and restarts for many seeds.
//!
//! By default, the tests run a few seeds. To run more, or to repeat one:
//!
//! ```sh
//! SIMULATION_SEEDS=200 cargo test --release -p simulation-tests seeds::
//! SIMULATION_SEED=17 cargo test -p simulation-tests seeds::
//! ```

use std::time::Duration;

use rpcnet::Executed;
use simulation_tests::{
    Ended, Plan, Report, both_directions, endurance, heavy, misses::Scenario, on_all_cores, rolling_update, run,
    seeds_or,
};

use crate::bounds;

#[test]
fn all_guarantees_hold_with_faults_of_the_network_and_the_server() {
    let seeds = seeds();
    let enough = (0..SEEDS).all(|seed| seeds.contains(&seed));
    let ends = check(seeds, |seed| run(&Plan::new(seed)));
    // Checks that the seeds cover all kinds of results.
    let seen = |end: fn(&Ended) -> bool| ends.iter().any(end);
    if enough {
        assert!(seen(|end| matches!(end, Ended::Ok)));
        assert!(seen(|end| matches!(end, Ended::Application)));
        assert!(seen(|end| matches!(end, Ended::Dropped)));
        assert!(seen(|end| matches!(end, Ended::Failed(_, Executed::No, _))));
        assert!(seen(|end| matches!(end, Ended::Failed(_, Executed::Maybe, _))));
        assert!(seen(|end| matches!(end, Ended::Failed(_, Executed::Yes, _))));
    }
}

#[test]
fn all_calls_succeed_without_faults() {
    check(0..2, |seed| run(&Plan::without_faults(seed)));
}

#[test]
fn all_calls_succeed_during_graceful_restarts() {
    check(seeds(), |seed| run(&Plan::with_graceful_restarts(seed)));
}

#[test]
fn calls_reach_the_right_worker_during_a_rolling_update() {
    let ends = check(seeds(), |seed| rolling_update::run(&rolling_update::Plan::new(seed)));
    assert!(ends.iter().any(|end| matches!(end, Ended::Ok)));
    assert!(ends.iter().any(|end| matches!(end, Ended::Failed(..))), "calls to terminated nodes");
}

#[test]
fn nested_callbacks_in_both_directions_neither_hang_nor_run_twice() {
    let ends = check(seeds(), both_directions::run);
    assert!(!ends.is_empty());
}

#[test]
fn streams_and_calls_endure_pauses_and_outages_on_slow_links() {
    bounds::check(Scenario::Endurance, &seeds(), endurance::run);
}

#[test]
fn downloads_of_slow_clients_do_not_delay_a_light_one() {
    check([0], |_| heavy::run(&heavy::Plan::slow_clients(heavy::Kind::Get)));
}

#[test]
fn uploads_of_slow_clients_do_not_delay_a_light_one() {
    check([0], |_| heavy::run(&heavy::Plan::slow_clients(heavy::Kind::Put)));
}

#[test]
fn full_servers_that_call_each_other_complete_their_calls() {
    check([0], |_| heavy::run(&heavy::Plan::copies_in_a_cycle()));
}

#[test]
fn results_of_a_worker_wait_for_the_memory_of_its_director() {
    check([0], |_| heavy::run(&heavy::Plan::results_through_a_director()));
}

#[test]
fn unused_credit_discards_no_response_of_a_client() {
    use heavy::Kind::{Download, Exchange, Get, Upload};
    for (kind, idle_kind) in [(Exchange, Upload), (Get, Upload), (Get, Download)] {
        assert_eq!(heavy::run(&heavy::Plan::responses_of_clients(kind, idle_kind)).violations, [""; 0]);
    }
}

#[test]
fn requests_of_handlers_whose_responses_are_not_read_block_no_other_call() {
    check([0], |_| heavy::run(&heavy::Plan::echoes_in_reverse_order()));
}

#[test]
fn caller_that_writes_first_continues_after_a_shortage() {
    check([0], |_| heavy::run(&heavy::Plan::writer_in_a_passing_shortage()));
}

#[test]
fn long_polls_on_lanes_get_their_responses_within_the_budget() {
    check([0], |_| heavy::run(&heavy::Plan::broadcast_on_lanes(1, Duration::from_secs(5), 60_000)));
}

#[test]
fn prompt_handlers_on_lanes_respond_together_within_the_budget() {
    check([0], |_| heavy::run(&heavy::Plan::broadcast_on_lanes(10, Duration::from_millis(300), 60_000)));
}

#[test]
fn broadcast_on_lanes_stays_within_the_budget_after_a_larger_response() {
    check([0], |_| heavy::run(&heavy::Plan::broadcast_on_lanes(10, Duration::from_millis(300), 66_000)));
}

#[test]
fn broadcast_on_a_lane_reaches_a_client_on_a_slow_link() {
    check([0], |_| heavy::run(&heavy::Plan::broadcast_on_lanes(1, Duration::from_secs(5), 60_000).with_link(800_000)));
}

#[test]
fn large_responses_share_a_very_slow_link() {
    check([0], |_| heavy::run(&heavy::Plan::burst_on_a_very_slow_link(heavy::Kind::Get, 200_000)));
}

#[test]
fn items_of_uploads_share_a_very_slow_link() {
    check([0], |_| heavy::run(&heavy::Plan::burst_on_a_very_slow_link(heavy::Kind::Upload, 200_000)));
}

#[test]
#[ignore = "takes 40 s; `.ci/release heavy` runs it"]
fn other_calls_share_a_very_slow_link() {
    let burst = |kind| heavy::Plan::burst_on_a_very_slow_link(kind, 200_000);
    let broadcast = heavy::Plan::broadcast_on_lanes(10, Duration::from_secs(5), 60_000).with_link(400_000);
    for plan in [burst(heavy::Kind::Download), burst(heavy::Kind::Put), broadcast] {
        assert_eq!(heavy::run(&plan).violations, [""; 0]);
    }
}

/// Runs the seeds on all cores, and panics if a guarantee was violated. Returns the results of the calls.
fn check(seeds: impl IntoIterator<Item = u64>, run: fn(u64) -> Report) -> Vec<Ended> {
    let seeds = Vec::from_iter(seeds);
    let (mut failures, mut all) = (Vec::new(), Vec::new());
    for (seed, Report { violations, ends }) in on_all_cores(&seeds, run) {
        all.extend(ends);
        if !violations.is_empty() {
            failures.push(format!("SIMULATION_SEED={seed}\n  {}", violations.join("\n  ")));
        }
    }
    assert!(
        failures.is_empty(),
        "{} of {} seeds violated guarantees\n{}",
        failures.len(),
        seeds.len(),
        failures.join("\n")
    );
    all
}

fn seeds() -> Vec<u64> {
    seeds_or(0..SEEDS)
}

/// The default number of seeds. Simulating them takes a few seconds.
const SEEDS: u64 = 8;
