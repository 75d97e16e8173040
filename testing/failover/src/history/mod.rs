//! Records the history of a cluster under random faults, and checks it.
//!
//! ```text
//! client ──┬───────────┬── two directors ── three workers
//!          └─ gateway ─┘
//! ```
//!
//! The script `histories` puts the certificates and the Python worker into the current folder.

mod check;
mod client;
mod event;
mod faults;
mod http;
mod incidents;
mod jobs;
mod journal;
mod lab;
mod layout;
mod scenario;
mod servers;

use std::{
    io::{Write, stdout},
    time::Duration,
};

pub(crate) use servers::serve_schema;
use tokio::signal::unix::{SignalKind, signal};

use crate::Outcome;
use event::Event;
use layout::{Node, Seed};

const EXAMPLES_PER_VIOLATION: usize = 3;

/// Runs the scenario with `seconds` of faults. The process must have a network namespace of its own.
pub(crate) async fn run(seed: u64, seconds: u64) -> Outcome {
    let seed = Seed(seed);
    journal::open(Node::Scenario)?;
    let mut terminate = signal(SignalKind::terminate())?;
    let ended = tokio::select! {
        ended = scenario::run(seed, Duration::from_secs(seconds)) => ended,
        _ = terminate.recv() => return Err("the scenario was interrupted".into()),
    };
    let history = journal::Reader::from_start()?.read()?;
    let calls = history.iter().filter(|entry| matches!(entry.event, Event::Called { .. })).count();
    let faults = history.iter().filter(|entry| matches!(entry.event, Event::Fault(_))).count();
    let violations = check::check(&history);
    let count: usize = violations.values().map(Vec::len).sum();
    writeln!(stdout(), "{seed}: {calls} calls, {faults} faults, {count} violations")?;
    for (violation, examples) in &violations {
        writeln!(stdout(), "  {} x {violation:?}", examples.len())?;
        for example in examples.iter().take(EXAMPLES_PER_VIOLATION) {
            writeln!(stdout(), "    {example}")?;
        }
    }
    ended?;
    if violations.is_empty() { Ok(()) } else { Err("the history violates the guarantees".into()) }
}

/// Checks the logs of single incidents. The process must have a network namespace of its own.
pub(crate) async fn check_logs(seed: u64) -> Outcome {
    journal::open(Node::Scenario)?;
    writeln!(stdout(), "{}", Seed(seed))?;
    let mut terminate = signal(SignalKind::terminate())?;
    tokio::select! {
        ended = incidents::run(Seed(seed)) => ended,
        _ = terminate.recv() => Err("the scenario was interrupted".into()),
    }
}

/// Runs one process of the cluster.
pub(crate) async fn run_node(seed: u64, name: &str) -> Outcome {
    let seed = Seed(seed);
    let node = Node::ALL.into_iter().find(|node| node.to_string() == name).ok_or("no node has this name")?;
    journal::open(node)?;
    tracing_subscriber::fmt().with_ansi(false).with_writer(std::io::stderr).init();
    match node {
        Node::Client => client::run(seed).await,
        Node::Gateway => servers::gateway(seed).await,
        Node::Director1 | Node::Director2 => servers::director(seed, node).await,
        _ => servers::worker(seed, node).await,
    }
}
