//! Exports the traces of calls to OpenTelemetry.
//!
//! ```text
//! cargo run -p traces
//! OTEL_EXPORTER_OTLP_ENDPOINT=http://localhost:4318 cargo run -p traces
//! ```
//!
//! An axum server calls a service, which calls another one. Each of them is a process that exports its own spans. By
//! default, this example receives the spans itself and prints them. If `OTEL_EXPORTER_OTLP_ENDPOINT` is set, the spans
//! are sent to that address, where a collector or another program that supports OTLP, such as Jaeger, receives them.
//! `examples/traces/run` adds a worker in Python.
//!
//! ```text
//! HTTP ──> front ──> orders ──> stock ──> forecast
//! ```

mod collector;
mod front;
mod http;
mod process;
mod shop;
mod telemetry;

use std::{io::Write, net::SocketAddr};

use collector::Collector;
use process::Process;
use tokio::{io::AsyncReadExt, process::Command};

/// The variable that names a program which serves `Forecast`, for the director at the address in its argument.
const WORKER: &str = "FORECAST_WORKER";

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let mut arguments = std::env::args().skip(1);
    match arguments.next() {
        None => run_all().await,
        Some(program) => {
            let needs = arguments.map(|address| address.parse()).collect::<Result<Vec<_>, _>>()?;
            run(&program, &needs).await
        }
    }
}

/// Starts all programs, and prints the trace of a call.
async fn run_all() -> anyhow::Result<()> {
    let (endpoint, own) = match std::env::var("OTEL_EXPORTER_OTLP_ENDPOINT") {
        Ok(endpoint) => (endpoint, None),
        Err(_) => {
            let collector = Collector::start().await?;
            (format!("http://{}", collector.address), Some(collector))
        }
    };
    let program = async |name, needs: &[SocketAddr]| {
        Process::start(Command::new(std::env::current_exe()?).arg(name), needs, &endpoint).await
    };
    let stock = program("stock", &[]).await?;
    let forecast = match std::env::var_os(WORKER) {
        Some(worker) => Some(Process::start(&mut Command::new(worker), &[stock.address], &endpoint).await?),
        None => None,
    };
    let orders = program("orders", &[stock.address]).await?;
    let front = program("front", &[orders.address]).await?;
    front::buy(front.address).await?;
    for process in [front, orders].into_iter().chain(forecast).chain([stock]) {
        process.stop().await?;
    }
    let mut out = std::io::stdout();
    match own {
        Some(collector) => collector.print(&mut out),
        None => Ok(writeln!(out, "the spans were sent to {endpoint}")?),
    }
}

/// Runs one program until its standard input is closed. `needs` are the addresses of the services that it calls.
async fn run(program: &str, needs: &[SocketAddr]) -> anyhow::Result<()> {
    let spans = telemetry::start(program, tracing::Level::ERROR)?;
    let with_address = |server: rpcnet::Server| (server.local_addr(), Some(server));
    let (address, server) = match (program, needs) {
        ("front", &[orders]) => (front::serve(orders).await?, None),
        ("orders", &[stock]) => with_address(shop::orders(stock, std::env::var_os(WORKER).is_some()).await?),
        ("stock", []) => with_address(shop::stock().await?),
        _ => anyhow::bail!("unknown program `{program}`: run this example without arguments"),
    };
    writeln!(std::io::stdout(), "{address}")?;
    tokio::io::stdin().read_to_end(&mut Vec::new()).await?;
    if let Some(server) = server {
        server.shutdown_now().await;
    }
    // This blocks until the spans are exported.
    tokio::task::spawn_blocking(move || spans.shutdown()).await??;
    Ok(())
}
