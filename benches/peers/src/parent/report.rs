//! Prints the results as tables.

use comfy_table::presets::ASCII_MARKDOWN;
use comfy_table::{CellAlignment, Table};
use procfs::{CpuInfo, Current};

use super::idle::Idle;
use super::measure::{Measured, Outcome};
use super::plan::{Arrangement, Cell, Plan, Section};
use super::stats::{self, Medians, Merit, Ratios, Spread};
use crate::cli::{Options, Work};
use crate::systems::SystemName;

/// Prints the parameters of the run.
pub(super) fn opening(options: &Options, plan: &Plan) {
    println!(
        "{}: a client and a server process on {}; {} rounds with {:?} per measurement, after {:?} of warm-up.",
        machine(),
        if options.veth { "a veth pair with an MTU of 1,500 bytes" } else { "127.0.0.1" },
        plan.timing.rounds,
        plan.timing.measure,
        plan.timing.warm_up,
    );
    if options.quick {
        println!("This is a quick run with few and short measurements. The results of a full run are more precise.");
    }
}

/// Returns a description of the processor and the kernel.
fn machine() -> String {
    let cores = std::thread::available_parallelism().map_or(0, usize::from);
    let model = CpuInfo::current().ok().and_then(|info| info.model_name(0).map(str::to_owned));
    let kernel = std::fs::read_to_string("/proc/sys/kernel/osrelease").unwrap_or_default();
    format!("{cores} cores of {}, Linux {}", model.as_deref().unwrap_or("unknown make"), kernel.trim())
}

/// Prints the table of a section, unless it is empty.
pub(super) fn section(section: Section, outcomes: &[Outcome]) {
    let outcomes: Vec<_> = outcomes.iter().filter(|o| o.section == section).collect();
    if outcomes.is_empty() {
        return;
    }
    let columns = columns(section);
    let mut table = new_table(&columns.iter().map(|column| column.heading).collect::<Vec<_>>());
    for outcome in &outcomes {
        for measured in &outcome.contenders {
            let row = Row::of(outcome, measured);
            table.add_row(columns.iter().map(|column| (column.cell)(&row)));
        }
    }
    println!("\n{}\n\n{table}", title(section));
    if section.compares_cpu_time() {
        return println!("Ratios: calls or items per second of the servers' CPU time. Median (lowest to highest).");
    }
    println!(
        "Ratios: {}, except in the columns \"over\". Median (lowest to highest). Above 1 means that it is better.",
        compared(&outcomes)
    );
}

/// Describes the reference for the ratios in a table.
fn compared(outcomes: &[&Outcome]) -> String {
    let mut references: Vec<_> = outcomes.iter().map(|outcome| outcome.contenders[0].cell.name()).collect();
    references.dedup();
    match &references[..] {
        [only] => format!("the reference is {only}"),
        _ => "the reference is the first row of each group".to_owned(),
    }
}

/// Prints the memory used by idle connections and by open streams.
pub(super) fn idle(weights: &[Idle]) {
    let (streams, connections): (Vec<_>, Vec<_>) = weights.iter().partition(|idle| idle.is_of_streams());
    memory(&connections, |cell| format!("idle connection, with {} connections", cell.connections));
    memory(&streams, |cell| format!("open stream, with {} on {} connections", cell.in_flight, cell.connections));
}

fn memory(weights: &[&Idle], unit: fn(&Cell) -> String) {
    let Some(first) = weights.first() else {
        return;
    };
    let mut table = new_table(&["system", "server KiB", "server / first row", "client KiB", "client / first row"]);
    for idle in weights {
        table.add_row([
            idle.cell.name(),
            figure(idle.server_bytes() / 1_024.0),
            figure(idle.server_bytes() / first.server_bytes()),
            figure(idle.client_bytes() / 1_024.0),
            figure(idle.client_bytes() / first.client_bytes()),
        ]);
    }
    println!("\nMemory per {}\n\n{table}", unit(&first.cell));
}

pub(super) fn new_table(headings: &[&str]) -> Table {
    let mut table = Table::new();
    table.load_style(ASCII_MARKDOWN).set_header(headings.to_vec());
    for column in table.column_iter_mut().skip(1) {
        column.set_cell_alignment(CellAlignment::Right);
    }
    table
}

/// The data of a row.
struct Row<'a> {
    outcome: &'a Outcome,
    measured: &'a Measured,
    medians: Medians,
    ratios: Option<Ratios>,
}

impl<'a> Row<'a> {
    fn of(outcome: &'a Outcome, measured: &'a Measured) -> Self {
        let (medians, ratios) = (Medians::of(measured), Ratios::of(outcome, measured));
        Self { outcome, measured, medians, ratios }
    }

    fn ratio(&self, figure: fn(Ratios) -> Spread) -> String {
        self.ratios.map(figure).filter(|ratio| !ratio.median.is_nan()).map_or_else(String::new, spread)
    }

    /// Compares a variant of rpcnet with another system of its comparison.
    fn over(&self, system: SystemName) -> String {
        let merit: Merit = match self.outcome.section.compares_cpu_time() {
            true => stats::calls_per_server_cpu_second,
            false => stats::calls_per_second,
        };
        let other = self.outcome.contenders.iter().find(|other| other.cell.system == system);
        let own = self.measured.cell.system;
        let other = other.filter(|_| own.is_rpcnet() || own == SystemName::Quic && system != own);
        other.map_or_else(String::new, |other| spread(stats::over(self.measured, other, merit)))
    }

    fn megabytes_per_second(&self) -> f64 {
        self.medians.calls_per_second * self.measured.cell.payload_bytes_per_call() / 1e6
    }
}

/// A column of a table.
struct Column {
    heading: &'static str,
    cell: fn(&Row<'_>) -> String,
}

/// Returns the columns of a section. Streams have no latency column, and large messages have an additional column for
/// the throughput in bytes.
fn columns(section: Section) -> Vec<Column> {
    let column = |heading, cell| Column { heading, cell };
    let mut columns = vec![
        column("", |row| setting(row.outcome.section, &row.measured.cell)),
        column("system", |row| row.measured.cell.name()),
        column("runtime", |row| runtime(row.measured.arrangement)),
    ];
    if section.compares_cpu_time()
        || matches!(section, Section::Grid | Section::Records | Section::Stream | Section::Large)
    {
        columns.extend([
            column("over tonic", |row| row.over(SystemName::Tonic)),
            column("over tarpc", |row| row.over(SystemName::Tarpc)),
            column("over bare QUIC", |row| row.over(SystemName::Quic)),
        ]);
    }
    if section.compares_cpu_time() {
        columns.extend([
            column("over bare TLS", |row| row.over(SystemName::Tls)),
            column("calls/s", |row| figure(row.medians.calls_per_second)),
            column("p50 us", |row| figure(row.medians.p50_us)),
            column("p99 us", |row| figure(row.medians.p99_us)),
            column("client CPU us", |row| figure(row.medians.client_cpu_us_per_call)),
            column("server CPU us", |row| figure(row.medians.server_cpu_us_per_call)),
            column("system calls", |row| figure(row.medians.system_calls_per_call)),
            column("packets", |row| figure(row.medians.packets_per_call)),
            column("thread switches", |row| figure(row.medians.thread_switches_per_call)),
        ]);
        return columns;
    }
    if section == Section::Large {
        columns.push(column("MB/s", |row| figure(row.megabytes_per_second())));
    }
    let items = section == Section::Stream;
    columns.extend([
        column(if items { "items/s" } else { "calls/s" }, |row| figure(row.medians.calls_per_second)),
        column(if items { "items/s ratio" } else { "calls/s ratio" }, |row| {
            row.ratio(|ratios| ratios.calls_per_second)
        }),
    ]);
    if section == Section::Baseline {
        columns.push(column("95% interval", |row| {
            let interval = row.ratios.and_then(|ratios| ratios.calls_per_second_interval);
            interval.map_or_else(String::new, |(low, high)| format!("{low:.3}-{high:.3}"))
        }));
    }
    if !items {
        columns.extend([
            column("p50 us", |row| figure(row.medians.p50_us)),
            column("p99 us", |row| figure(row.medians.p99_us)),
            column("p99.9 us", |row| figure(row.medians.p999_us)),
            column("p50 ratio", |row| row.ratio(|ratios| ratios.p50)),
            column("p99 ratio", |row| row.ratio(|ratios| ratios.p99)),
        ]);
    }
    if section == Section::Mixed {
        columns.push(column("background MB/s each way", |row| match row.measured.cell.flow_bytes {
            Some(_) => figure(row.medians.flow_bytes_per_second / 1e6),
            None => String::new(),
        }));
    }
    columns.extend([
        column(if items { "client CPU us/item" } else { "client CPU us/call" }, |row| {
            figure(row.medians.client_cpu_us_per_call)
        }),
        column(if items { "server CPU us/item" } else { "server CPU us/call" }, |row| {
            figure(row.medians.server_cpu_us_per_call)
        }),
        column("server MiB", |row| figure(row.medians.server_memory_bytes / f64::from(1 << 20))),
    ]);
    columns
}

/// Formats a value with two significant digits. It is NaN if it was not measured.
pub(super) fn figure(value: f64) -> String {
    if value.is_nan() {
        return String::new();
    }
    let rounded: f64 = format!("{value:.1e}").parse().unwrap_or(value);
    let decimals = if rounded == 0.0 { 0 } else { (1.0 - rounded.abs().log10().floor()) as usize };
    format!("{rounded:.decimals$}")
}

fn runtime(arrangement: Arrangement) -> String {
    let Arrangement { server, client, placement } = arrangement;
    let flavors = if server == client { server.to_string() } else { format!("{server}/{client}") };
    format!("{flavors}, {}", placement.as_str())
}

fn spread(spread: Spread) -> String {
    let Spread { median, min, max } = spread;
    format!("{} ({}-{})", figure(median), figure(min), figure(max))
}

fn setting(section: Section, cell: &Cell) -> String {
    match section {
        Section::Service => cell.scenario.map_or("", |scenario| scenario.name).to_owned(),
        Section::Connections => format!("{} connections", cell.connections),
        Section::Compute => format!("{} in flight", cell.in_flight),
        Section::Records => records(cell),
        Section::Baseline if cell.work == Work::Orders => records(cell),
        Section::Stream => format!("{} items", size(cell.payload_bytes)),
        Section::Large => format!("{} of {}, {} in flight", large(cell.work), size(cell.payload_bytes), cell.in_flight),
        Section::Transfers => format!("{} of {}", large(cell.work), size(cell.payload_bytes)),
        Section::Grid | Section::Mtu | Section::Mixed | Section::Layers | Section::Payloads | Section::Baseline => {
            format!("{}, {} in flight", size(cell.payload_bytes), cell.in_flight)
        }
    }
}

/// Describes typed messages.
pub(super) fn records(cell: &Cell) -> String {
    let Cell { records, in_flight, .. } = cell;
    match cell.work {
        Work::Ticks => "stream of small structs".to_owned(),
        Work::Document => format!("document, {in_flight} in flight"),
        Work::Embedding => format!("{records} floats, {in_flight} in flight"),
        _ if *records == 1 => format!("1 order, {in_flight} in flight"),
        _ => format!("{records} orders, {in_flight} in flight"),
    }
}

/// Describes the direction of large messages.
pub(super) fn large(work: Work) -> &'static str {
    match work {
        Work::Upload => "requests",
        Work::Download => "answers",
        Work::Items => "items",
        _ => "both",
    }
}

fn title(section: Section) -> &'static str {
    match section {
        Section::Grid => "Echo, one connection",
        Section::Records => "Echo of typed messages, one connection. For the stream, calls are items",
        Section::Service => "An ordinary service. Costs are per call, and for streams, calls are items",
        Section::Compute => "Handlers that compute 200 us each, one connection: two server threads compared to one",
        Section::Mtu => "Echo on one connection. The names of rpcnet's variants contain the path MTU",
        Section::Stream => "One stream of items from the server",
        Section::Large => "Large messages, one connection; MB/s counts both directions",
        Section::Transfers => "Large messages in one direction, one call in flight on each connection",
        Section::Mixed => "Small calls, with and without background traffic of large messages on the same connection",
        Section::Layers => "Echo with and without an interceptor, metrics and spans on the server",
        Section::Connections => "Scaling: 64 B, 1,000 calls in flight on an increasing number of connections",
        Section::Payloads => "Scaling: increasing payload sizes, one connection",
        Section::Baseline => "One connection: this version of rpcnet and the baseline",
    }
}

pub(super) fn size(bytes: usize) -> String {
    match bytes {
        0..1_024 => format!("{bytes} B"),
        1_024..1_048_576 => format!("{} KiB", bytes / 1_024),
        _ => format!("{} MiB", bytes / 1_048_576),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn figures_have_two_significant_digits() {
        let values = [186_400.0, 87.6, 9.96, 1.08, 0.996, 0.0234, 0.0, -2.34, f64::NAN];
        assert_eq!(values.map(figure), ["190000", "88", "10", "1.1", "1.0", "0.023", "0", "-2.3", ""]);
    }
}
