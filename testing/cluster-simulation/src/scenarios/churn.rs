//! Scenarios in which nodes crash and restart, either continuously or many at once.

use std::{collections::BTreeMap, time::Duration};

use super::{
    super::{Known, Protocol, Quantiles, Simulation},
    Report, RunOptions, seconds,
};

/// Crashes a twentieth of the nodes every minute for five minutes, and restarts each after half a minute.
pub fn churn<P: Protocol>(options: &RunOptions<'_, P>) -> Report {
    let (mut ghosts, mut missing, mut worst) = (0.0, 0.0, 0.0f64);
    for seed in options.seeds() {
        let mut simulation = Simulation::<P>::with_members((options.config)(options.nodes), options.nodes, seed);
        simulation.run_for(Duration::from_secs(15));
        let mut changed: BTreeMap<usize, u64> = BTreeMap::new();
        let mut down: BTreeMap<usize, u64> = BTreeMap::new();
        let every = 60.0 / (options.nodes as f64 / 20.0);
        let rounds = (300.0 / every) as usize;
        for round in 0..rounds {
            options.report_progress(seed, round, rounds);
            simulation.observed.clear();
            simulation.run_for(Duration::from_secs_f64(every));
            let victim = simulation.below(options.nodes);
            if simulation.node(victim).is_some() {
                simulation.crash(victim);
                down.insert(victim, simulation.now());
                changed.insert(victim, simulation.now());
            }
            let back: Vec<usize> =
                down.iter().filter(|(_, at)| simulation.now() - **at > 30_000_000).map(|(node, _)| *node).collect();
            for node in back {
                down.remove(&node);
                let seeds: Vec<usize> = simulation.running().take(3).collect();
                simulation.start(node, Known::Seeds(&seeds));
                changed.insert(node, simulation.now());
            }
            if round % 10 == 9 {
                let (more_ghosts, more_missing, oldest) = disagreements(&simulation, &changed);
                ghosts += more_ghosts;
                missing += more_missing;
                worst = worst.max(oldest);
            }
        }
    }
    let mut report = Report::default();
    report.measure("crashed nodes still listed after 15 s", ghosts, "", Some(0.0));
    report.measure("running nodes missing for more than 15 s", missing, "", Some(0.0));
    report.measure("age of the oldest wrong entry", worst, "s", Some(15.0));
    report
}

/// Counts the wrong entries in the views of all nodes: members that no longer run, and running nodes that are missing.
/// Ignores nodes that have crashed or restarted within the last 15 s. Also returns the age of the oldest wrong entry in
/// seconds.
fn disagreements<P: Protocol>(simulation: &Simulation<P>, changed: &BTreeMap<usize, u64>) -> (f64, f64, f64) {
    let (mut ghosts, mut missing, mut oldest) = (0.0, 0.0, 0.0f64);
    let age = |node: usize| seconds(changed.get(&node).copied().unwrap_or(0), simulation.now());
    for viewer in simulation.running().filter(|viewer| age(*viewer) > 15.0) {
        let members = simulation.node(viewer).map(Protocol::members).unwrap_or_default();
        let mut seen = vec![false; simulation.running().last().map_or(0, |last| last + 1)];
        for member in members {
            if let Some(seen) = seen.get_mut(member) {
                *seen = true;
            }
            if simulation.node(member).is_none() {
                oldest = oldest.max(age(member));
                ghosts += f64::from(u8::from(age(member) > 15.0));
            }
        }
        for node in simulation.running().filter(|node| *node != viewer && !seen[*node]) {
            oldest = oldest.max(age(node));
            missing += f64::from(u8::from(age(node) > 15.0));
        }
    }
    (ghosts, missing, oldest)
}

/// Crashes half of the nodes, and restarts them within two seconds.
pub fn mass_restart<P: Protocol>(options: &RunOptions<'_, P>) -> Report {
    let (mut whole, mut unfinished) = (Quantiles::default(), 0.0);
    for seed in options.seeds() {
        let mut simulation = Simulation::<P>::with_members((options.config)(options.nodes), options.nodes, seed);
        simulation.run_for(Duration::from_secs(15));
        let victims: Vec<usize> = (0..options.nodes).filter(|node| node % 2 == 1).collect();
        for victim in &victims {
            simulation.crash(*victim);
        }
        simulation.run_for(Duration::from_secs(1));
        for victim in &victims {
            simulation.run_for(Duration::from_micros(1_000_000 / victims.len() as u64));
            simulation.start(*victim, Known::Seeds(&[0, 2, 4]));
        }
        let at = simulation.now();
        if simulation.run_until(Duration::from_millis(250), Duration::from_secs(60), |simulation| simulation.agrees()) {
            whole.add(seconds(at, simulation.now()));
        } else {
            unfinished += 1.0;
        }
        options.report_progress(seed, 1, 1);
    }
    let mut report = Report::default();
    report.measure("until all nodes see each other again, maximum", whole.at(1.0), "s", Some(15.0));
    report.measure("simulations with incomplete views after 60 s", unfinished, "", Some(0.0));
    report
}
