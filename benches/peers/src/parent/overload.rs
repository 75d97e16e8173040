//! Measures servers at three times their capacity. They have a small CPU quota, so that one client can overload them.

use std::time::Duration;

use anyhow::Result;

use super::bench::Bench;
use super::children::{ServerChild, argument, report};
use super::plan::{Arrangement, Cell};
use super::quota::Quota;
use super::report::{figure, new_table};
use crate::child::{OverloadReport, RECOVERY_MAX};
use crate::cli::{Options, Route, Work};
use crate::systems::SystemName;

struct Handler {
    name: &'static str,
    work: Work,
    /// Bytes of an echo, or microseconds of a computation.
    size: u64,
    /// The number of calls in flight that keeps the server busy.
    in_flight: usize,
}

/// A handler that runs inline, one that runs as a task, and one that runs off the runtime's workers.
const HANDLERS: [Handler; 3] = [
    Handler { name: "echo of 1 KiB", work: Work::Echo, size: 1_024, in_flight: 256 },
    Handler { name: "computes 200 us", work: Work::Compute, size: 200, in_flight: 64 },
    Handler { name: "computes 2 ms", work: Work::Compute, size: 2_000, in_flight: 8 },
];

pub(super) fn run(options: &Options, routes: &[Route], arrangement: Arrangement, bench: &Bench) -> Result<()> {
    let headings =
        ["handler", "route", "system", "capacity/s", "offered", "successful", "second half", "normal after s"];
    let mut table = new_table(&headings);
    let duration = options.seconds.unwrap_or(DURATION);
    for handler in &HANDLERS {
        for &route in routes {
            let has_tonic = route == Route::Direct && options.systems.contains(&SystemName::Tonic);
            for system in options.network_carriers().chain(has_tonic.then_some(SystemName::Tonic)) {
                bench.now(format!("{}, {route}: {system}", handler.name));
                let report = measure((handler, route, system), duration, arrangement, bench)?;
                let mut row = vec![handler.name.to_owned(), route.to_string(), system.to_string()];
                row.push(figure(report.capacity));
                let rates = [report.offered, report.successful, report.successful_later];
                row.extend(rates.map(|rate| figure(rate / report.capacity)));
                row.push(match report.recovery {
                    Some(time) => figure(time.as_secs_f64()),
                    None => format!("over {}", RECOVERY_MAX.as_secs()),
                });
                table.add_row(row);
            }
        }
    }
    bench.clear();
    println!("An overload of {duration:?}. Offered and successful calls are multiples of the capacity\n\n{table}");
    Ok(())
}

fn measure(
    (handler, route, system): (&Handler, Route, SystemName),
    duration: Duration,
    arrangement: Arrangement,
    bench: &Bench,
) -> Result<OverloadReport> {
    let cell = Cell { work: handler.work, connections: CONNECTIONS, ..Cell::echo(system, 0, handler.in_flight) };
    let quotas = [Quota::new("server")?, Quota::new("worker")?];
    let start = |options: &[String]| ServerChild::start(&cell, arrangement, bench, options);
    let servers = match route {
        Route::Direct => vec![start(&[])?],
        Route::DialIn => {
            let director = start(&["--director".to_owned()])?;
            let worker = start(&[format!("--dial={}", director.address)])?;
            vec![director, worker]
        }
    };
    for (server, quota) in servers.iter().zip(&quotas) {
        quota.apply_to(server.pid())?;
    }
    let mut command = servers[0].client("overload", &cell, arrangement, bench)?;
    argument(&mut command, "--in-flight", handler.in_flight);
    argument(&mut command, "--size", handler.size);
    argument(&mut command, "--seconds", duration.as_secs_f64());
    // A backtrace for each failed call would slow down the client.
    command.env("RUST_LIB_BACKTRACE", "0");
    report(command)
}

const CONNECTIONS: usize = 4;
const DURATION: Duration = Duration::from_secs(20);
