//! Runs `ordinary`, `transfers` and `heavy`, and lets a seed miss only the bounds that `known-misses.txt` lists.

use std::{env, fs};

use simulation_tests::{
    heavy,
    misses::{Entry, Findings, Scenario},
    on_all_cores, ordinary, seeds_or,
};

#[test]
fn no_mechanism_hurts_an_ordinary_application() {
    check(Scenario::Ordinary, &seeds_or(ORDINARY_SEEDS), run_ordinary);
}

#[test]
fn no_mechanism_hurts_transfers_beside_subscriptions_or_nested_calls() {
    check(Scenario::Transfers, &seeds_or(0..4), run_transfers);
}

#[test]
fn heavy_honest_traffic_only_waits() {
    check(Scenario::Heavy, &seeds_or(HEAVY_SEEDS), run_heavy);
}

#[test]
#[ignore = "takes minutes; `.ci/release ordinary` runs it"]
fn known_misses_of_ordinary_get_no_worse() {
    check_listed_seeds(Scenario::Ordinary, run_ordinary);
    check_listed_seeds(Scenario::Transfers, run_transfers);
}

#[test]
#[ignore = "takes minutes; `.ci/release heavy` runs it"]
fn known_misses_of_heavy_get_no_worse() {
    check_listed_seeds(Scenario::Heavy, run_heavy);
}

fn check_listed_seeds(scenario: Scenario, run: fn(u64) -> Findings) {
    let mut seeds = Vec::from_iter(list().iter().filter(|entry| entry.scenario == scenario).map(|entry| entry.seed));
    seeds.sort_unstable();
    seeds.dedup();
    check(scenario, &seeds, run);
}

/// Runs the seeds, and panics after a fault, or after a miss that the list does not cover.
#[expect(clippy::print_stdout, reason = "`--nocapture` shows the lines that can be lowered")]
pub(crate) fn check(scenario: Scenario, seeds: &[u64], run: fn(u64) -> Findings) {
    let (mut failures, mut found) = (Vec::new(), Vec::new());
    for (seed, Findings { faults, misses }) in on_all_cores(seeds, run) {
        failures.extend(faults.iter().map(|fault| format!("SIMULATION_SEED={seed}: {fault}")));
        found.extend(misses.into_iter().map(|miss| Entry { scenario, seed, miss }));
    }
    let has_run = |entry: &&Entry| entry.scenario == scenario && seeds.contains(&entry.seed);
    for entry in list().iter().filter(has_run).filter(|entry| !entry.is_covered_by(&found)) {
        println!("this miss has improved, so lower or delete its line in {LIST}: {entry}");
    }
    failures.extend(unlisted(&found));
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

/// Returns a failure with the lines for the list, unless the list covers all these misses.
pub(crate) fn unlisted(found: &[Entry]) -> Option<String> {
    let list = list();
    let lines = Vec::from_iter(found.iter().filter(|entry| !entry.is_covered_by(&list)).map(Entry::to_string));
    (!lines.is_empty()).then(|| {
        format!("these misses are new or worse. Mend them, or put these lines into {LIST}:\n{}", lines.join("\n"))
    })
}

fn run_heavy(seed: u64) -> Findings {
    heavy::measure(&heavy::Plan::new(seed))
}

#[expect(clippy::print_stdout, reason = "`--nocapture` shows the figures of each seed")]
fn run_ordinary(seed: u64) -> Findings {
    let comparison = ordinary::Comparison::run(ordinary::Plan::new(seed)).expect("no host fails");
    println!("seed {seed}: {comparison}");
    if env::var_os("SIMULATION_SEED").is_some() {
        comparison.failures().for_each(|failure| println!("seed {seed}, {failure}"));
    }
    comparison.findings()
}

#[expect(clippy::print_stdout, reason = "`--nocapture` shows the plan of each seed")]
fn run_transfers(seed: u64) -> Findings {
    let plan = ordinary::transfers::Plan::new(seed);
    let findings = plan.run();
    println!("{plan:?}: {findings:?}");
    findings
}

fn list() -> Vec<Entry> {
    let text = fs::read_to_string(LIST).expect("the list is readable");
    let lines = text.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    lines.map(|line| line.parse().unwrap_or_else(|error| panic!("{LIST}: {error}"))).collect()
}

const LIST: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/known-misses.txt");

/// A slow network with long polls, a burst, a session whose timeout is too short, a slow network on which calls move
/// between workers, and a burst through a director. Each takes several seconds.
const ORDINARY_SEEDS: [u64; 5] = [247, 10, 264, 3_910_133_000, 1183];

/// A burst through a director, a broadcast on lanes, paused downloads beside slow uploads, and many chats with small
/// items.
const HEAVY_SEEDS: [u64; 4] = [145, 59, 74, 5034];
