//! The child processes for servers and clients. They send their reports to the parent as lines of JSON.

mod flow;
mod hold;
mod load;
mod overload;
mod serve;
mod system_calls;
mod task_samples;
mod trip;

use std::io::Read;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use futures::{StreamExt, TryStreamExt, stream};
use serde::{Deserialize, Serialize};
use tokio::runtime::{Builder, Runtime};

use crate::certificates::CertificatePaths;
use crate::cli::{ChildCommand, CommonArgs, Flavor, ServerArgs};
use crate::placement;
use crate::systems::{Setup, System, with_system};
pub(crate) use overload::{OverloadReport, RECOVERY_MAX};
pub(crate) use serve::SAMPLING_DELAY;
pub(crate) use task_samples::TaskReport;

/// The report that a server prints when it is ready.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Ready {
    /// The port of the server.
    pub(crate) port: u16,
}

/// The results of a load measurement.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct LoadReport {
    /// The number of calls that ended, or of items that arrived.
    pub(crate) calls: u64,
    /// The duration of the measurement.
    pub(crate) seconds: f64,
    /// The latency of calls. `None` for stream items.
    pub(crate) latency: Option<Latency>,
    /// The throughput of the background traffic in the slower direction.
    pub(crate) flow_bytes_per_second: Option<f64>,
    /// The processor time of the client process.
    pub(crate) client_cpu_us: f64,
    /// The processor time of the server process.
    pub(crate) server_cpu_us: f64,
    /// The memory used by the server at the end of the measurement.
    pub(crate) server_memory_bytes: u64,
    /// How often the server's threads got a core.
    pub(crate) thread_switches: Option<u64>,
    /// The packets in the server's network namespace, including its backend's.
    pub(crate) packets: Option<u64>,
    /// The system calls of the server.
    pub(crate) system_calls: Option<u64>,
}

/// Percentiles of the latency in microseconds.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Latency {
    /// The median.
    pub(crate) p50_us: f64,
    /// The 99th percentile.
    pub(crate) p99_us: f64,
    /// The 99.9th percentile.
    pub(crate) p999_us: f64,
}

/// The memory of each idle connection or open stream, in bytes.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct HoldReport {
    pub(crate) server_bytes: f64,
    pub(crate) client_bytes: f64,
}

/// Runs a command in a child process, and prints the results for the parent process to stdout.
pub(crate) fn run(command: &ChildCommand) -> Result<()> {
    // Threads inherit the CPU affinity, so it must be set before any thread starts.
    if let Some(core) = command.common().core {
        placement::pin(std::process::id(), core)?;
    }
    exit_with_parent();
    rlimit::increase_nofile_limit(OPEN_FILES_WANTED).context("raising the limit of open files")?;
    match command {
        ChildCommand::Serve(args) => {
            with_system!(args.common.system, S => serve::run::<S>(args))
        }
        ChildCommand::Load(args) => {
            exit_after(args.warm_up + args.seconds + GRACE);
            let runtime = runtime(args.common.flavor, None)?;
            say(&with_system!(args.common.system, S => runtime.block_on(load::run::<S>(args)))?)?;
            std::process::exit(0)
        }
        ChildCommand::Overload(args) => {
            exit_after(args.seconds + GRACE);
            let runtime = runtime(args.common.flavor, None)?;
            say(&with_system!(args.common.system, S => runtime.block_on(overload::run::<S>(args)))?)?;
            std::process::exit(0)
        }
        ChildCommand::Trip(args) => {
            exit_after(args.seconds + GRACE);
            let runtime = runtime(args.common.flavor, None)?;
            say(&with_system!(args.common.system, S => runtime.block_on(trip::run::<S>(args)))?)?;
            std::process::exit(0)
        }
        ChildCommand::Hold(args) => {
            exit_after(GRACE * 2);
            let runtime = runtime(args.common.flavor, None)?;
            say(&with_system!(args.common.system, S => runtime.block_on(hold::run::<S>(args)))?)?;
            std::process::exit(0)
        }
    }
}

/// Creates a tokio runtime. `threads` only applies to the multi-threaded one.
fn runtime(flavor: Flavor, threads: Option<usize>) -> Result<Runtime> {
    let mut builder = match flavor {
        Flavor::Current => Builder::new_current_thread(),
        Flavor::Multi => Builder::new_multi_thread(),
    };
    if let Some(threads) = threads {
        builder.worker_threads(threads);
    }
    builder.on_thread_start(task_samples::register_thread).on_thread_park(task_samples::register_thread);
    builder.enable_all().build().context("starting tokio")
}

/// Opens `connections` connections, up to `HANDSHAKES_IN_FLIGHT` at a time.
async fn connect_many<S: System>(server: &ServerArgs, setup: &Setup, connections: usize) -> Result<Vec<S::Client>> {
    stream::iter(0..connections)
        .map(|_| S::connect(server.server, setup))
        .buffer_unordered(HANDSHAKES_IN_FLIGHT)
        .try_collect()
        .await
}

fn setup(common: &CommonArgs) -> Setup {
    Setup {
        certificates: CertificatePaths::within(&common.certificates),
        local: (common.ip, 0).into(),
        mtu: common.mtu,
        work: common.work,
        max_payload_bytes: common.flow_bytes,
        layers: common.layers,
        timeout: None,
        limit: None,
    }
}

/// Prints a line of JSON for the parent process.
fn say<T: Serialize>(line: &T) -> Result<()> {
    println!("{}", serde_json::to_string(line)?);
    Ok(())
}

/// Exits when the parent closes stdin or terminates.
fn exit_with_parent() {
    std::thread::spawn(|| {
        let mut rest = Vec::new();
        let _ = std::io::stdin().read_to_end(&mut rest);
        std::process::exit(0);
    });
}

/// Exits after `limit`, so that the parent does not wait for a hanging process.
fn exit_after(limit: Duration) {
    std::thread::spawn(move || {
        std::thread::sleep(limit);
        eprintln!("timeout after {limit:?}");
        std::process::exit(3);
    });
}

const GRACE: Duration = Duration::from_secs(60);
const HANDSHAKES_IN_FLIGHT: usize = 32;
const OPEN_FILES_WANTED: u64 = 16_384;

/// Returns an error if a response does not match its request.
fn check(sent: (u64, usize), got: (u64, usize)) -> Result<()> {
    if sent != got {
        bail!("the response does not match the request: sent (id, bytes) {sent:?}, received {got:?}");
    }
    Ok(())
}
