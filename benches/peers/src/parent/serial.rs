//! Measures the parts of a server's work that cannot use several cores: its busiest task, and shared locks.

use std::time::Duration;

use anyhow::{Result, ensure};

use super::bench::Bench;
use super::children::{ChildProcess, ServerChild, argument};
use super::locks::{self, LOCKS};
use super::plan::{Arrangement, Cell};
use super::report::{figure, new_table};
use crate::child::{SAMPLING_DELAY, TaskReport};
use crate::cli::{Options, Work};
use crate::systems::SystemName;

/// The name, the work and the pause in milliseconds of each load.
const LOADS: [(&str, Work, u64); 3] =
    [("inline calls", Work::Echo, 0), ("calls that wait", Work::Find, 0), ("tokens", Work::Tokens, 20)];

pub(super) fn run(options: &Options, arrangement: Arrangement, bench: &Bench) -> Result<()> {
    let mut headings = vec!["load", "system", "task samples", "all tasks", "busiest task"];
    headings.extend(LOCKS.map(|lock| lock.name));
    let mut table = new_table(&headings);
    for (name, work, pause_ms) in LOADS {
        for system in options.network_carriers() {
            bench.now(format!("{name}: {system}"));
            let figures = measure((system, work, pause_ms), options.seconds.unwrap_or(DURATION), arrangement, bench)?;
            table.add_row([name.to_owned(), system.to_string()].into_iter().chain(figures));
        }
    }
    bench.clear();
    println!("Shares of the server's CPU time, with {WORKERS} workers and {CONNECTIONS} connections\n\n{table}");
    Ok(())
}

/// Samples the tasks and then the stacks of a server under load, and returns the figures of its row.
fn measure(
    (system, work, pause_ms): (SystemName, Work, u64),
    duration: Duration,
    arrangement: Arrangement,
    bench: &Bench,
) -> Result<Vec<String>> {
    let echo = Cell::echo(system, PAYLOAD_BYTES, CONNECTIONS);
    let cell = Cell { work, connections: CONNECTIONS, server_threads: Some(WORKERS), ..echo };
    let options = ["--yields".to_owned(), format!("--sample-tasks={}", duration.as_secs_f64())];
    let mut server = ServerChild::start(&cell, arrangement, bench, &options)?;
    let mut command = server.client("load", &cell, arrangement, bench)?;
    argument(&mut command, "--in-flight", cell.in_flight);
    argument(&mut command, "--payload-bytes", cell.payload_bytes);
    argument(&mut command, "--pause-ms", pause_ms);
    // The client's own measurement is not needed, so it is stopped during its warm-up.
    argument(&mut command, "--warm-up", (SAMPLING_DELAY + duration + PERF_TIME_MAX).as_secs_f64());
    argument(&mut command, "--seconds", 0);
    let mut client = ChildProcess::spawn(command)?;

    let tasks: TaskReport = server.process.read_report()?;
    ensure!(tasks.in_any_task > 0, "no sample has hit a task: --serial needs Linux 6.4 or later");
    let locks = locks::shares(server.pid(), duration.min(STACKS_DURATION_MAX))?;
    ensure!(client.child.try_wait()?.is_none(), "the client ended before the samples were taken");
    let shares = [tasks.in_any_task, tasks.in_busiest_task].map(|samples| samples as f64 / tasks.all as f64);
    let percentages = shares.into_iter().chain(locks).map(|share| format!("{}%", figure(100.0 * share)));
    Ok([tasks.all.to_string()].into_iter().chain(percentages).collect())
}

const WORKERS: usize = 16;
const CONNECTIONS: usize = 200;
const PAYLOAD_BYTES: usize = 64;
const DURATION: Duration = Duration::from_secs(15);

/// Stacks are sampled more often than tasks.
const STACKS_DURATION_MAX: Duration = Duration::from_secs(3);
const PERF_TIME_MAX: Duration = Duration::from_secs(300);
