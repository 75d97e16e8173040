//! Measures the time until an update reaches all nodes.

use std::time::Duration;

use super::{
    super::{Observation, Protocol, Quantiles, Simulation},
    Report, RunOptions, seconds,
};

/// Publishes a value from a random node every few seconds.
pub fn update<P: Protocol>(options: &RunOptions<'_, P>) -> Report {
    let (mut most, mut all, mut each) = (Quantiles::default(), Quantiles::default(), Quantiles::default());
    let (mut missed, mut bytes) = (0.0, 0.0);
    for seed in options.seeds() {
        let mut simulation = Simulation::<P>::with_members((options.config)(options.nodes), options.nodes, seed);
        simulation.run_for(Duration::from_secs(15));
        for round in 0..ROUNDS {
            options.report_progress(seed, round, ROUNDS);
            simulation.observed.clear();
            let publisher = simulation.below(options.nodes);
            let (at, before) = (simulation.now(), total(&simulation));
            let value = format!("value-{round}");
            simulation.with(publisher, |node, now| node.publish(now, &value));
            simulation.run_for(Duration::from_secs(10));
            bytes += (total(&simulation) - before) as f64 / options.nodes as f64 / 10.0;
            let learned =
                simulation.observed.iter().filter(|observed| observed.what == Observation::Updated(publisher));
            let mut learned: Vec<f64> = learned.map(|observed| seconds(at, observed.at)).collect();
            learned.sort_unstable_by(f64::total_cmp);
            learned.iter().for_each(|time| each.add(*time));
            let others = options.nodes - 1;
            if let Some(time) = learned.get(((others as f64 * 0.99).ceil() as usize).saturating_sub(1)) {
                most.add(*time);
            }
            if learned.len() >= others {
                all.add(learned[others - 1]);
            } else {
                missed += 1.0;
            }
        }
    }
    let rounds = options.seeds as f64 * ROUNDS as f64;
    let mut report = Report::default();
    report.measure("updates", rounds, "", None);
    report.measure("known to 99%, p50", most.at(0.5), "s", None);
    report.measure("known to 99%, p99", most.at(0.99), "s", Some(1.4));
    report.measure("known to all, p50", all.at(0.5), "s", None);
    report.measure("known to all, p99", all.at(0.99), "s", Some(2.0));
    report.measure("not known to all after 10 s", missed, "", Some(0.0));
    report.measure("sent by each node in the 10 s after an update", bytes / rounds, "B/s", None);
    report.curve("known", "the update", "nodes", &each);
    report
}

fn total<P: Protocol>(simulation: &Simulation<P>) -> u64 {
    simulation.running().map(|node| simulation.traffic(node).sent_bytes).sum()
}

const ROUNDS: usize = 10;
