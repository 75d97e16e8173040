//! Measures false suspicions caused by nodes that stall repeatedly, as overloaded machines do.
//!
//! Follows the experiments of Dadgar et al. (2018): nodes that block for seconds, run for milliseconds, and block
//! again.

use std::{collections::BTreeSet, time::Duration};

use super::{
    super::{Observation, Protocol, Simulation},
    Report, RunOptions,
};

/// Lets 1 to 32 nodes alternate between blocking and running for two minutes. Repeats this for each combination of
/// blocking time and running time.
pub fn stall<P: Protocol>(options: &RunOptions<'_, P>) -> Report {
    let mut report = Report::default();
    let (mut failures, mut suspicions) = (0.0, 0.0);
    let patterns: Vec<_> = BLOCKED.into_iter().flat_map(|blocked| AWAKE.map(|awake| (blocked, awake))).collect();
    for seed in options.seeds() {
        for (index, (blocked, awake)) in patterns.iter().enumerate() {
            options.report_progress(seed, index, patterns.len());
            for count in [1, 4, 16, 32] {
                let (failed, suspected) = run(options, seed, count.min(options.nodes / 4), *blocked, *awake);
                failures += failed;
                suspicions += suspected;
            }
        }
    }
    report.measure("healthy nodes that other healthy nodes declared failed", failures, "", None);
    report.measure("healthy nodes that other healthy nodes suspected", suspicions, "", None);
    report
}

fn run<P: Protocol>(
    options: &RunOptions<'_, P>,
    seed: u64,
    count: usize,
    blocked: Duration,
    awake: Duration,
) -> (f64, f64) {
    let mut simulation = Simulation::<P>::with_members((options.config)(options.nodes), options.nodes, seed);
    simulation.run_for(Duration::from_secs(15));
    simulation.observed.clear();
    let mut sick: BTreeSet<usize> = BTreeSet::new();
    while sick.len() < count {
        sick.insert(simulation.below(options.nodes));
    }
    let mut next: Vec<(u64, usize)> = Vec::new();
    for node in &sick {
        next.push((simulation.now() + simulation.up_to(blocked).as_micros() as u64, *node));
    }
    let end = simulation.now() + Duration::from_secs(120).as_micros() as u64;
    while simulation.now() < end {
        simulation.run_for(Duration::from_millis(1));
        for (at, node) in &mut next {
            if *at <= simulation.now() {
                simulation.pause(*node, blocked);
                *at = simulation.now() + (blocked + awake).as_micros() as u64;
            }
        }
    }
    let healthy = |node: usize| !sick.contains(&node);
    let count = |failed: bool| {
        let counted = simulation.observed.iter().filter(|observed| match observed.what {
            Observation::Failed(node) => failed && healthy(node) && healthy(observed.by),
            Observation::Suspected(node) => !failed && healthy(node) && healthy(observed.by),
            _ => false,
        });
        counted.count() as f64
    };
    (count(true), count(false))
}

/// The durations for which nodes block before they run again.
const BLOCKED: [Duration; 4] =
    [Duration::from_millis(500), Duration::from_secs(2), Duration::from_secs(8), Duration::from_secs(32)];

/// The durations for which nodes run before they block again.
const AWAKE: [Duration; 5] = [
    Duration::from_millis(1),
    Duration::from_millis(16),
    Duration::from_millis(64),
    Duration::from_millis(256),
    Duration::from_millis(1024),
];
