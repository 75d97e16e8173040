//! Measures servers beyond the capacity of their CPU, of a pool in their handler, or of their link.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use clap::ValueEnum;

use super::bench::Bench;
use super::children::{ServerChild, argument, report};
use super::link::Link;
use super::network::Network;
use super::plan::{Arrangement, Cell};
use super::plot;
use super::quota::Quota;
use super::report::{figure, new_table};
use crate::child::{OverloadReport, RECOVERY_MAX};
use crate::cli::{Options, OverloadRow, Route, Work};
use crate::placement::Placement;
use crate::systems::{Limit, SystemName};

/// The calls of a row, and the resource that they exhaust.
struct Case {
    name: &'static str,
    bottleneck: Bottleneck,
    work: Work,
    /// Bytes of a payload, or microseconds of a computation.
    size: u64,
    /// The number of calls in flight that keeps the bottleneck busy without a timeout. It is also tonic's limit.
    in_flight: usize,
}

#[derive(Clone, Copy)]
enum Bottleneck {
    /// A small CPU quota, so that one client can overload the server.
    Cpu,
    /// A pool inside the handler, and rpcnet's slots for it.
    Pool(Option<Limit>),
    Link,
}

impl Case {
    fn of(row: OverloadRow) -> Self {
        let cpu = |name, work, size, in_flight| Self { name, bottleneck: Bottleneck::Cpu, work, size, in_flight };
        let pool = |name, slots| Self {
            name,
            bottleneck: Bottleneck::Pool(slots),
            work: Work::Find,
            size: 0,
            in_flight: 4 * POOL_CONNECTIONS,
        };
        let link = |name, work| Self { name, bottleneck: Bottleneck::Link, work, size: 10_000, in_flight: 8 };
        match row {
            OverloadRow::Echo => cpu("echo of 1 KiB", Work::Echo, 1_024, 256),
            OverloadRow::ShortCompute => cpu("computes 200 us", Work::Compute, 200, 64),
            OverloadRow::LongCompute => cpu("computes 2 ms", Work::Compute, 2_000, 8),
            OverloadRow::Pool => pool("pool", None),
            OverloadRow::PoolSlots => pool("pool, slots", Some(Limit::Fixed(POOL_CONNECTIONS))),
            OverloadRow::PoolLearned => pool("pool, learned", Some(Limit::Learned)),
            OverloadRow::Uplink => link("link, requests", Work::Upload),
            OverloadRow::Downlink => link("link, responses", Work::Download),
        }
    }

    /// Returns the selected systems that can run this case on `route`, with their limits.
    fn contenders(&self, route: Route, options: &Options) -> Vec<Contender> {
        let slots = match self.bottleneck {
            Bottleneck::Link if route != Route::Direct => return Vec::new(),
            Bottleneck::Pool(slots) => slots,
            Bottleneck::Cpu | Bottleneck::Link => None,
        };
        let tonic = Contender { name: "tonic", system: SystemName::Tonic, server_limit: None, client_limit: None };
        let rpcnet = |name, system| Contender { name, system, server_limit: slots, client_limit: None };
        let mut contenders = vec![rpcnet("rpcnet", SystemName::Rpcnet), rpcnet("rpcnet-tcp", SystemName::RpcnetTcp)];
        if route == Route::Direct && slots.is_none() {
            contenders.extend([
                tonic,
                Contender { name: "tonic-server-limit", server_limit: Some(Limit::Fixed(self.in_flight)), ..tonic },
                Contender { name: "tonic-client-limit", client_limit: Some(self.in_flight), ..tonic },
            ]);
        }
        contenders.retain(|contender| options.systems.contains(&contender.system));
        contenders
    }
}

/// A system with its limits of concurrent calls.
#[derive(Clone, Copy)]
struct Contender {
    name: &'static str,
    system: SystemName,
    server_limit: Option<Limit>,
    client_limit: Option<usize>,
}

/// The successful calls of one measurement.
pub(super) struct Goodput {
    pub(super) title: String,
    pub(super) load: f64,
    pub(super) contender: &'static str,
    /// The rate of successful calls, divided by the capacity.
    pub(super) share: f64,
}

pub(super) fn run(options: &Options, routes: &[Route], arrangement: Arrangement, mut bench: Bench) -> Result<()> {
    let headings = ["row", "route", "system", "capacity/s", "offered", "successful", "second half", "normal after s"];
    let mut table = new_table(&headings);
    let mut results = Vec::new();
    let duration = options.seconds.unwrap_or(DURATION);
    let rows = options.rows.as_deref().unwrap_or(OverloadRow::value_variants());
    for case in rows.iter().copied().map(Case::of) {
        for &route in routes {
            let title = if route == Route::Direct { case.name.to_owned() } else { format!("{}, {route}", case.name) };
            for &load in &options.loads {
                for contender in case.contenders(route, options) {
                    let name = format!("{title}, load {load}: {}", contender.name);
                    bench.now(name.clone());
                    let trial = Trial { case: &case, route, contender, load, duration };
                    let report = trial.run(options, arrangement, &mut bench).with_context(|| name.clone())?;
                    let cells = cells(&report);
                    bench.note(&format!("{name}: {}", cells.join(" | ")));
                    let labels = [case.name.to_owned(), route.to_string(), contender.name.to_owned()];
                    table.add_row(labels.into_iter().chain(cells));
                    let share = report.successful / report.capacity;
                    results.push(Goodput { title: title.clone(), load, contender: contender.name, share });
                }
            }
        }
    }
    bench.clear();
    ensure!(!results.is_empty(), "nothing to measure: no selected system runs these rows on these routes");
    println!("An overload of {duration:?}. Offered and successful calls are multiples of the capacity\n\n{table}");
    options.plot.as_ref().map_or(Ok(()), |folder| plot::write_overload(folder, &results))
}

fn cells(report: &OverloadReport) -> [String; 5] {
    let [offered, successful, later] = [report.offered, report.successful, report.successful_later]
        .map(|rate| format!("{:.2}", rate / report.capacity));
    let recovery = match report.recovery {
        Some(time) => figure(time.as_secs_f64()),
        None => format!("over {}", RECOVERY_MAX.as_secs()),
    };
    [figure(report.capacity), offered, successful, later, recovery]
}

/// The parameters of one measurement.
struct Trial<'a> {
    case: &'a Case,
    route: Route,
    contender: Contender,
    load: f64,
    duration: Duration,
}

impl Trial<'_> {
    fn run(&self, options: &Options, arrangement: Arrangement, bench: &mut Bench) -> Result<OverloadReport> {
        if !matches!(self.case.bottleneck, Bottleneck::Link) {
            return self.measure(CONNECTIONS, arrangement, bench);
        }
        // The namespaces of a process have fixed names, so each network must be gone before the next one is created.
        bench.network = Network::loopback();
        bench.network = Network::emulated(LINK, 0, "cubic")?;
        // The emulator needs a share of the cores, too.
        let report = self.measure(1, Arrangement { placement: Placement::Free, ..arrangement }, bench);
        bench.network = Network::loopback();
        if options.veth {
            bench.network = Network::veth()?;
        }
        report
    }

    fn measure(&self, connections: usize, arrangement: Arrangement, bench: &Bench) -> Result<OverloadReport> {
        let Self { case, contender, .. } = self;
        let cell = Cell { work: case.work, connections, ..Cell::echo(contender.system, 0, case.in_flight) };
        let quotas = match case.bottleneck {
            Bottleneck::Cpu => vec![Quota::new("server")?, Quota::new("worker")?],
            Bottleneck::Pool(_) | Bottleneck::Link => Vec::new(),
        };
        let mut handler_options = Vec::from_iter(contender.server_limit.map(|limit| match limit {
            Limit::Fixed(calls) => format!("--limit={calls}"),
            Limit::Learned => "--learned-slots".to_owned(),
        }));
        if matches!(case.bottleneck, Bottleneck::Pool(_)) {
            handler_options.push(format!("--pool={POOL_CONNECTIONS}"));
        }
        let start = |options: &[String]| ServerChild::start(&cell, arrangement, bench, options);
        let servers = match self.route {
            Route::Direct => vec![start(&handler_options)?],
            Route::DialIn => {
                let director = start(&["--director".to_owned()])?;
                handler_options.push(format!("--dial={}", director.address));
                vec![director, start(&handler_options)?]
            }
        };
        for (server, quota) in servers.iter().zip(&quotas) {
            quota.apply_to(server.pid())?;
        }
        let mut command = servers[0].client("overload", &cell, arrangement, bench)?;
        argument(&mut command, "--in-flight", case.in_flight);
        argument(&mut command, "--size", case.size);
        argument(&mut command, "--load", self.load);
        argument(&mut command, "--seconds", self.duration.as_secs_f64());
        if let Some(calls) = contender.client_limit {
            argument(&mut command, "--limit", calls);
        }
        // A backtrace for each failed call would slow down the client.
        command.env("RUST_LIB_BACKTRACE", "0");
        report(command)
    }
}

/// The client's connections. A client behind the link has only one.
const CONNECTIONS: usize = 4;
const POOL_CONNECTIONS: usize = 10;
const LINK: Link =
    Link { round_trip_ms: 20.0, mbit_per_second: 4.0, queue_ms: 100.0, lost_percent: 0.0, late_percent: 0.0 };
const DURATION: Duration = Duration::from_secs(20);
