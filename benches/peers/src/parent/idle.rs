//! Measures the memory that each system uses for idle connections and for open streams.

use anyhow::Result;

use super::bench::Bench;
use super::children;
use super::plan::{Arrangement, Cell};
use super::stats::median;
use crate::child::HoldReport;
use crate::cli::Options;
use crate::placement::Placement;
use crate::systems::SystemName;

/// The results of one system.
#[derive(Debug)]
pub(super) struct Idle {
    /// The connections, and the open streams as calls in flight.
    pub(super) cell: Cell,
    rounds: Vec<HoldReport>,
}

impl Idle {
    /// Returns whether the results are for each stream, and not for each connection.
    pub(super) fn is_of_streams(&self) -> bool {
        self.cell.in_flight > 0
    }

    /// Returns the median server memory per connection or stream in bytes.
    pub(super) fn server_bytes(&self) -> f64 {
        median(&self.rounds.iter().map(|round| round.server_bytes).collect::<Vec<_>>())
    }

    /// Returns the median client memory per connection or stream in bytes.
    pub(super) fn client_bytes(&self) -> f64 {
        median(&self.rounds.iter().map(|round| round.client_bytes).collect::<Vec<_>>())
    }
}

/// Measures all systems.
pub(super) fn run(options: &Options, bench: &Bench) -> Result<Vec<Idle>> {
    let systems = || options.systems.iter().copied().filter(|system| system.is_framework());
    let connections = systems().map(|system| Cell::idle(system, options.idle_connections));
    let streams = systems()
        .filter(|system| system.is_rpcnet() || *system == SystemName::Tonic)
        .map(|system| Cell { in_flight: STREAMS, ..Cell::idle(system, CONNECTIONS_OF_STREAMS) });
    let mut weights: Vec<_> = connections.chain(streams).map(|cell| Idle { cell, rounds: Vec::new() }).collect();
    // With one worker, the allocator uses few arenas, which reduces noise in the results.
    let arrangement = Arrangement::new(options.runtime, options.runtime, Placement::Apart);
    for round in 0..if options.quick { 1 } else { 3 } {
        for idle in &mut weights {
            bench.now(format!("memory, round {}: {}", round + 1, idle.cell.system));
            idle.rounds.push(children::hold(&idle.cell, arrangement, bench)?);
        }
    }
    Ok(weights)
}

const STREAMS: usize = 10_000;
/// rpcnet limits the streams of each connection if an address has many.
const CONNECTIONS_OF_STREAMS: usize = 200;
