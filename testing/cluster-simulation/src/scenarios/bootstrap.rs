//! Measures how a cluster forms when all nodes start at once and join through three seeds.

use std::time::Duration;

use super::{
    super::{Known, Protocol, Quantiles, Simulation},
    Report, RunOptions, seconds,
};

/// Starts all nodes within a second. All of them know three seeds.
pub fn bootstrap<P: Protocol>(options: &RunOptions<'_, P>) -> Report {
    let (mut whole, mut unfinished) = (Quantiles::default(), 0.0);
    let (mut bytes, mut bulk, mut failures) = (0.0, 0.0, 0.0);
    for seed in options.seeds() {
        let mut simulation = Simulation::<P>::new((options.config)(0), seed);
        simulation.start(0, Known::Seeds(&[1, 2]));
        simulation.start(1, Known::Seeds(&[0, 2]));
        simulation.start(2, Known::Seeds(&[0, 1]));
        for index in 3..options.nodes {
            simulation.run_for(Duration::from_micros(1_000_000 / options.nodes as u64));
            simulation.start(index, Known::Seeds(&[0, 1, 2]));
        }
        let mut step = 0;
        let done = simulation.run_until(Duration::from_millis(250), Duration::from_secs(60), |simulation| {
            step += 1;
            options.report_progress(seed, step, 240);
            simulation.agrees()
        });
        if done {
            whole.add(seconds(0, simulation.now()));
        } else {
            unfinished += 1.0;
        }
        let failed =
            simulation.observed.iter().filter(|seen| matches!(seen.what, super::super::Observation::Failed(_)));
        failures += failed.count() as f64;
        for node in simulation.running() {
            let traffic = simulation.traffic(node);
            bytes += traffic.sent_bytes as f64;
            bulk += traffic.bulk_bytes as f64;
        }
    }
    let nodes = (options.nodes as u64 * options.seeds) as f64;
    let mut report = Report::default();
    report.measure("until all nodes see each other, maximum", whole.at(1.0), "s", Some(10.0));
    report.measure("simulations with incomplete views after 60 s", unfinished, "", Some(0.0));
    report.measure("reports of false failures, total of all nodes", failures, "", Some(0.0));
    report.measure("datagram traffic sent by each node", bytes / nodes / 1000.0, "kB", None);
    report.measure("bulk traffic sent by each node", bulk / nodes / 1000.0, "kB", None);
    report
}
