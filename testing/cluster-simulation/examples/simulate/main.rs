//! Simulates clusters, and measures how they react to faults.
//!
//! ```text
//! cargo run --release -p cluster-simulation -F programs --example simulate -- --nodes 1000 --scenario crash --seeds 3
//! ```

#![expect(clippy::print_stdout, reason = "its results go to the terminal")]

mod arguments;
mod foca_node;
mod memory;
mod output;

use std::time::Instant;

use arguments::{Arguments, System};
use clap::Parser;
use cluster_simulation::{Core, CoreConfig, Protocol, scenarios::*};
use indicatif::{ProgressBar, ProgressStyle};
use rpcnet_membership::{Settings, Tags};

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let arguments = Arguments::parse();
    let mut outcomes = Vec::new();
    for scenario in arguments.scenarios() {
        for system in &arguments.system {
            let started = Instant::now();
            let report = simulate(&arguments, scenario, *system);
            let outcome = output::Outcome { scenario, system: *system, took: started.elapsed(), report };
            println!("{}", output::table(&arguments, &outcome));
            outcomes.push(outcome);
        }
    }
    if let Some(file) = &arguments.json {
        std::fs::write(file, output::json(&arguments, &outcomes))?;
    }
    if let Some(folder) = &arguments.plot {
        output::plot(folder, &arguments, &outcomes)?;
    }
    Ok(())
}

fn simulate(arguments: &Arguments, scenario: arguments::Scenario, system: System) -> Report {
    let settings = match system {
        System::Adaptive => Settings::default(),
        System::Plain => Settings::plain_swim(),
        System::Foca => return run::<foca_node::FocaNode>(arguments, scenario, &foca_node::config),
    };
    let tags = match arguments.tag_bytes {
        0 => Tags::default(),
        bytes => Tags::default().with("tag", &"x".repeat(bytes.saturating_sub(6))).unwrap_or_default(),
    };
    run::<Core>(arguments, scenario, &|nodes| CoreConfig::new(settings.clone(), tags.clone(), nodes))
}

fn run<P: Protocol>(
    arguments: &Arguments,
    scenario: arguments::Scenario,
    config: &dyn Fn(usize) -> P::Config,
) -> Report {
    use arguments::Scenario;
    let bar = ProgressBar::new(1000);
    if let Ok(style) = ProgressStyle::with_template("{msg} {wide_bar} {percent}% {eta}") {
        bar.set_style(style);
    }
    bar.set_message(scenario.name());
    let progress = |share: f64| bar.set_position((share * 1000.0) as u64);
    let options = RunOptions::<P> {
        nodes: arguments.nodes,
        seeds: arguments.seeds,
        first_seed: arguments.first_seed,
        config,
        progress: &progress,
    };
    let duration = arguments.duration();
    let report = match scenario {
        Scenario::Crash => crash(&options),
        Scenario::Loss10 => loss(&options, 0.1, duration, Some(0.0)),
        Scenario::Loss30 => {
            let node_seconds = options.nodes as f64 * duration.as_secs_f64() * options.seeds as f64;
            loss(&options, 0.3, duration, Some(node_seconds / 1e5))
        }
        Scenario::Bursts => bursts(&options, duration, Some(0.0)),
        Scenario::Stall => stall(&options),
        Scenario::Update => update(&options),
        Scenario::Idle => idle(&options),
        Scenario::Half => partition(&options, 0.5, duration),
        Scenario::Third => partition(&options, 0.3, duration),
        Scenario::Bootstrap => bootstrap(&options),
        Scenario::Churn => churn(&options),
        Scenario::MassRestart => mass_restart(&options),
        Scenario::Memory => memory::memory(arguments.nodes),
    };
    bar.finish_and_clear();
    report
}
