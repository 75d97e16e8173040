//! Measures the time until partitions are detected and healed.

use std::time::Duration;

use super::{
    super::{Observation, Protocol, Quantiles, Simulation},
    Report, RunOptions, seconds,
};

/// Separates the fraction `share` of the nodes from the others, and reconnects them after a while.
pub fn partition<P: Protocol>(options: &RunOptions<'_, P>, share: f64, apart: Duration) -> Report {
    let (mut detected, mut healed, mut whole) = (Quantiles::default(), Quantiles::default(), Quantiles::default());
    let (mut wrong, mut unhealed, mut silent, mut peak) = (0.0, 0.0, 0.0, 0.0f64);
    for seed in options.seeds() {
        let mut simulation = Simulation::<P>::with_members((options.config)(options.nodes), options.nodes, seed);
        simulation.run_for(Duration::from_secs(15));
        simulation.observed.clear();
        let cut = (options.nodes as f64 * share) as usize;
        // Selects the separated nodes at random, so that the result does not depend on the order of names.
        let mut parts = vec![0; options.nodes];
        while parts.iter().filter(|part| **part == 1).count() < cut {
            let node = simulation.below(options.nodes);
            parts[node] = 1;
        }
        let small: Vec<usize> = (0..options.nodes).filter(|node| parts[*node] == 1).collect();
        simulation.network.parts = parts.clone();
        let at = simulation.now();
        let before = sent(&simulation);
        simulation.run_for(apart);
        options.report_progress(seed, 1, 2);
        peak = peak.max((sent(&simulation) - before) as f64 / options.nodes as f64 / apart.as_secs_f64());
        let large: Vec<usize> = (0..options.nodes).filter(|node| parts[*node] == 0).collect();
        let lowest_is_small = small.first() < large.first();
        let flip = small.len() * 2 == options.nodes && lowest_is_small;
        let (expected_minority, expected_majority) = if flip { (&large, &small) } else { (&small, &large) };
        let mut noticed = vec![false; options.nodes];
        for observed in &simulation.observed {
            if let Observation::Parted { minority, majority } = &observed.what {
                if !std::mem::replace(&mut noticed[observed.by], true) {
                    detected.add(seconds(at, observed.at));
                }
                wrong += f64::from(u8::from(minority != expected_minority || majority != expected_majority));
            }
        }
        silent += noticed.iter().filter(|noticed| !**noticed).count() as f64;
        simulation.observed.clear();
        simulation.network.parts.clear();
        let at = simulation.now();
        if simulation.run_until(Duration::from_millis(250), Duration::from_secs(60), |simulation| simulation.agrees()) {
            whole.add(seconds(at, simulation.now()));
        } else {
            unhealed += 1.0;
        }
        simulation.run_for(Duration::from_secs(2));
        for observed in simulation.observed.iter().filter(|observed| observed.what == Observation::Healed) {
            healed.add(seconds(at, observed.at));
        }
    }
    let mut report = Report::default();
    report.measure("detected by half of the nodes", detected.at(0.5), "s", None);
    report.measure("detected by the last node", detected.at(1.0), "s", Some(10.0));
    report.measure("nodes that did not detect the partition", silent, "", Some(0.0));
    report.measure("detections with wrong sides", wrong, "", Some(0.0));
    report.measure("until the last node detected the end of the partition", healed.at(1.0), "s", Some(8.0));
    report.measure("nodes that detected the end", healed.count() as f64, "", None);
    report.measure("until all nodes see each other again, maximum", whole.at(1.0), "s", Some(8.0));
    report.measure("simulations with incomplete views after 60 s", unhealed, "", Some(0.0));
    report.measure("sent by each node during the partition", peak, "B/s", None);
    report.curve("detected", "the start of the partition", "nodes", &detected);
    report
}

fn sent<P: Protocol>(simulation: &Simulation<P>) -> u64 {
    simulation.running().map(|node| simulation.traffic(node).sent_bytes).sum()
}
