//! Measures the time until crashes are detected.

use std::{collections::BTreeMap, time::Duration};

use super::{
    super::{Observation, Protocol, Quantiles, Simulation},
    Report, RunOptions, seconds,
};

/// Crashes about a hundred nodes in each simulation, a few at a time, and restarts them.
pub fn crash<P: Protocol>(options: &RunOptions<'_, P>) -> Report {
    let (mut suspected, mut failed, mut everywhere) =
        (Quantiles::default(), Quantiles::default(), Quantiles::default());
    let mut undetected = 0.0;
    for seed in options.seeds() {
        let mut simulation = Simulation::<P>::with_members((options.config)(options.nodes), options.nodes, seed);
        simulation.run_for(Duration::from_secs(15));
        let rounds = if options.nodes > 5000 { 2 } else { 20 };
        for round in 0..rounds {
            options.report_progress(seed, round, rounds);
            simulation.observed.clear();
            let at_once = (options.nodes / 200).clamp(1, 50);
            let mut crashed = BTreeMap::new();
            while crashed.len() < at_once {
                let wait = simulation.up_to(Duration::from_millis(500));
                simulation.run_for(wait);
                let victim = simulation.below(options.nodes);
                if simulation.node(victim).is_some() {
                    crashed.insert(victim, simulation.now());
                    simulation.crash(victim);
                }
            }
            let viewers = (options.nodes - crashed.len()) as f64;
            let mut verdicts = Verdicts { needed: viewers as usize * crashed.len(), ..Verdicts::default() };
            simulation
                .run_until(Duration::from_millis(500), OBSERVED_FOR, |simulation| verdicts.are_complete(simulation));
            for (victim, at) in &crashed {
                let (first, mut known) = timings(&simulation, *victim, *at);
                if let Some(first) = first {
                    suspected.add(first);
                }
                known.sort_unstable_by(f64::total_cmp);
                let needed = (viewers * 0.99).ceil() as usize;
                match known.get(needed.saturating_sub(1)) {
                    Some(time) => failed.add(*time),
                    None => undetected += 1.0,
                }
                if known.len() as f64 >= viewers {
                    everywhere.add(known[known.len() - 1]);
                }
            }
            let seeds: Vec<usize> = simulation.running().take(3).collect();
            for victim in crashed.keys() {
                simulation.start(*victim, super::super::Known::Seeds(&seeds));
            }
            simulation.run_for(Duration::from_secs(5));
        }
    }
    let mut report = Report::default();
    report.measure("crashes", (failed.count() as f64) + undetected, "", None);
    report.measure("first suspicion, p50", suspected.at(0.5), "s", None);
    report.measure("first suspicion, p99", suspected.at(0.99), "s", Some(2.0));
    report.measure("failed in 99% of views, p50", failed.at(0.5), "s", Some(5.5));
    report.measure("failed in 99% of views, p99", failed.at(0.99), "s", Some(7.0));
    report.measure("failed in all views, p99", everywhere.at(0.99), "s", None);
    report.measure("crashes detected by less than 99% of nodes after 40 s", undetected, "", Some(0.0));
    report.curve("first suspicion or verdict", "the crash", "crashes", &suspected);
    report.curve("failed in 99% of views", "the crash", "crashes", &failed);
    report
}

/// Returns the time from a crash until the crashed node was first suspected or declared failed, and the times until
/// every other node declared it failed.
fn timings<P: Protocol>(simulation: &Simulation<P>, victim: usize, at: u64) -> (Option<f64>, Vec<f64>) {
    let (mut first, mut known) = (None, Vec::new());
    let mut counted = vec![false; simulation.running().last().map_or(0, |last| last + 1)];
    for observed in simulation.observed.iter().filter(|observed| observed.at >= at) {
        match observed.what {
            Observation::Suspected(node) if node == victim => {
                first.get_or_insert(seconds(at, observed.at));
            }
            Observation::Failed(node) if node == victim && !std::mem::replace(&mut counted[observed.by], true) => {
                first.get_or_insert(seconds(at, observed.at));
                known.push(seconds(at, observed.at));
            }
            _ => {}
        }
    }
    (first, known)
}

/// Counts the reported failures, so that the simulation can stop as soon as all nodes have detected the crashes.
#[derive(Default)]
struct Verdicts {
    needed: usize,
    read: usize,
    found: usize,
}

impl Verdicts {
    fn are_complete<P: Protocol>(&mut self, simulation: &Simulation<P>) -> bool {
        let new = &simulation.observed[self.read..];
        self.read += new.len();
        self.found += new.iter().filter(|seen| matches!(seen.what, Observation::Failed(_))).count();
        self.found >= self.needed
    }
}

/// The time for which crashed nodes are observed. The slowest protocol detects all crashes within this time.
const OBSERVED_FOR: Duration = Duration::from_secs(40);
