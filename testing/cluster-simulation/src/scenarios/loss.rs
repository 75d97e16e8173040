//! Measures how often packet loss causes running nodes to be declared failed.

use std::time::Duration;

use super::{
    super::{Burst, Observation, Protocol, Simulation},
    Report, RunOptions,
};

/// Drops each datagram with the same probability.
pub fn loss<P: Protocol>(options: &RunOptions<'_, P>, share: f64, duration: Duration, bar: Option<f64>) -> Report {
    run(options, duration, bar, |simulation| simulation.network.link.loss = share)
}

/// Drops datagrams in bursts: 90% for 300 ms every 3 s on average, 8% in total.
pub fn bursts<P: Protocol>(options: &RunOptions<'_, P>, duration: Duration, bar: Option<f64>) -> Report {
    let burst = Burst { bad: Duration::from_millis(300), good: Duration::from_secs(3), loss: 0.9 };
    run(options, duration, bar, |simulation| simulation.network.link.burst = Some(burst))
}

fn run<P: Protocol>(
    options: &RunOptions<'_, P>,
    duration: Duration,
    bar: Option<f64>,
    spoil: impl Fn(&mut Simulation<P>),
) -> Report {
    let (mut suspicions, mut failures, mut victims) = (0.0, 0.0, 0.0);
    for seed in options.seeds() {
        let mut simulation = Simulation::<P>::with_members((options.config)(options.nodes), options.nodes, seed);
        spoil(&mut simulation);
        let steps = duration.as_secs().max(1) as usize;
        let mut last_victim = vec![false; options.nodes];
        for step in 0..steps {
            options.report_progress(seed, step, steps);
            simulation.run_for(Duration::from_secs(1));
            let mut suspected = Vec::new();
            for observed in simulation.observed.drain(..) {
                match observed.what {
                    Observation::Suspected(node) => suspected.push(node),
                    Observation::Failed(node) => {
                        failures += 1.0;
                        victims += f64::from(u8::from(!std::mem::replace(&mut last_victim[node], true)));
                    }
                    _ => {}
                }
            }
            suspected.sort_unstable();
            suspected.dedup();
            suspicions += suspected.len() as f64;
        }
    }
    let node_seconds = options.nodes as f64 * duration.as_secs_f64() * options.seeds as f64;
    let mut report = Report::default();
    report.measure("node-seconds", node_seconds, "", None);
    report.measure("suspicions raised", suspicions, "", None);
    report.measure("nodes declared failed", victims, "", bar);
    report.measure("reports of false failures, total of all nodes", failures, "", None);
    report.measure("nodes declared failed per 100,000 node-seconds", victims * 1e5 / node_seconds, "", None);
    report
}
