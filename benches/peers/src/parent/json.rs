//! Creates the JSON output, which has one object for each contender of each comparison.

use serde::Serialize;

use super::idle::Idle;
use super::measure::{Measured, Outcome};
use super::plan::Section;
use super::stats::{Medians, Ratios};
use crate::cli::{Flavor, Work};
use crate::message::COMPUTE_MICROS;
use crate::placement::Placement;

/// The results of a contender: medians over the rounds, or null where a value does not exist.
#[derive(Debug, Serialize)]
pub(super) struct Row {
    section: Section,
    /// The name of the system, with a suffix for variants such as `rpcnet-mtu-1500`.
    system: String,
    /// The name of a service's scenario.
    scenario: Option<&'static str>,
    work: Work,
    payload_bytes: usize,
    records: usize,
    in_flight: usize,
    connections: usize,
    compute_micros: Option<u64>,
    /// The message size of the background traffic.
    flow_bytes: Option<u64>,
    server_flavor: Flavor,
    client_flavor: Flavor,
    placement: Placement,
    rounds: usize,
    #[serde(flatten)]
    medians: Medians,
    /// The total payload throughput of both directions.
    payload_bytes_per_second: f64,
    /// The server memory used by each idle connection, or `None` if it was not measured. All rows of a system have the
    /// same value.
    server_bytes_per_idle_connection: Option<f64>,
    client_bytes_per_idle_connection: Option<f64>,
    /// The name of the contender that is the reference for the ratios.
    reference: String,
    /// The ratios between the reference and this contender. A ratio above 1 means that the reference is better.
    reference_over_this: Option<Ratios>,
}

/// Returns all rows in the order of the tables.
pub(super) fn rows(outcomes: &[Outcome], idle: &[Idle]) -> Vec<Row> {
    outcomes
        .iter()
        .flat_map(|outcome| {
            let row = |measured| row(outcome, measured, idle);
            outcome.contenders.iter().map(row)
        })
        .collect()
}

fn row(outcome: &Outcome, measured: &Measured, idle: &[Idle]) -> Row {
    let Measured { cell, arrangement, rounds } = measured;
    let medians = Medians::of(measured);
    let weight = idle.iter().find(|idle| idle.cell.system == cell.system && !idle.is_of_streams());
    Row {
        section: outcome.section,
        system: cell.name(),
        scenario: cell.scenario.map(|scenario| scenario.name),
        work: cell.work,
        payload_bytes: cell.payload_bytes,
        records: cell.records,
        in_flight: cell.in_flight,
        connections: cell.connections,
        compute_micros: (cell.work == Work::Compute).then_some(COMPUTE_MICROS),
        flow_bytes: cell.flow_bytes,
        server_flavor: arrangement.server,
        client_flavor: arrangement.client,
        placement: arrangement.placement,
        rounds: rounds.len(),
        medians,
        payload_bytes_per_second: medians.calls_per_second * cell.payload_bytes_per_call(),
        server_bytes_per_idle_connection: weight.map(Idle::server_bytes),
        client_bytes_per_idle_connection: weight.map(Idle::client_bytes),
        reference: outcome.contenders[0].cell.name(),
        reference_over_this: Ratios::of(outcome, measured),
    }
}
