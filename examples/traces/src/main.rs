//! Exports the traces of calls to OpenTelemetry.
//!
//! ```text
//! cargo run -p traces
//! OTEL_EXPORTER_OTLP_ENDPOINT=http://localhost:4318 cargo run -p traces
//! ```
//!
//! A customer calls a gateway, which calls two services. Each of them is a process that exports its own spans. By
//! default, this example receives the spans itself and prints them. If `OTEL_EXPORTER_OTLP_ENDPOINT` is set, the spans
//! are sent to that address, where a collector or another program that supports OTLP, such as Jaeger, receives them.
//!
//! ```text
//! customer ──> gateway ──> orders ──> stock
//!                 └────────────────────^
//! ```

mod collector;
mod http;
mod process;
mod shop;
mod telemetry;

use std::{io::Write, net::SocketAddr};

use collector::Collector;
use process::Process;
use shop::ShopClient;
use tokio::io::AsyncReadExt;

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
    let stock = Process::start("stock", &[], &endpoint).await?;
    let orders = Process::start("orders", &[stock.address], &endpoint).await?;
    let gateway = Process::start("gateway", &[orders.address, stock.address], &endpoint).await?;
    let customer = Process::start("customer", &[gateway.address], &endpoint).await?;
    for process in [customer, gateway, orders, stock] {
        process.stop().await?;
    }
    let mut out = std::io::stdout();
    match own {
        Some(collector) => collector.print(&mut out),
        None => Ok(writeln!(out, "the spans were sent to {endpoint}")?),
    }
}

/// Runs one program. The customer ends after its call, and the others run until their standard input is closed.
async fn run(program: &str, needs: &[SocketAddr]) -> anyhow::Result<()> {
    let spans = telemetry::start(program, tracing::Level::ERROR)?;
    let mut out = std::io::stdout();
    if let ("customer", &[gateway]) = (program, needs) {
        let shop = ShopClient::new(shop::connect(gateway).await?);
        shop.buy("teapot".to_owned()).await?;
        writeln!(out, "{gateway}")?;
    } else {
        let server = shop::serve(program, needs).await?;
        writeln!(out, "{}", server.local_addr())?;
        tokio::io::stdin().read_to_end(&mut Vec::new()).await?;
        server.shutdown_now().await;
    }
    // This blocks until the spans are exported.
    tokio::task::spawn_blocking(move || spans.shutdown()).await??;
    Ok(())
}
