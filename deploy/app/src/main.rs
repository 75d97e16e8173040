//! Directors, workers and a load generator in one program, for trying out the files in `deploy/`.
//!
//! ```text
//! load ──> directors ──> workers
//! ```
//!
//! The argument selects the role: `director`, `worker` or `load`. Replace this program with your own, and keep the
//! structure of `node.rs`: settings from the environment, a health service, an admin endpoint, and a graceful shutdown.
//!
//! | variable | meaning |
//! |---|---|
//! | `RPCNET_…` | the settings of servers, clients and cluster: see the book's chapter about configuration |
//! | `RPCNET_ADMIN_ADDR`, `ADMIN_ADDR` | the address of the admin endpoint (default: `127.0.0.1:9464`) |
//! | `DIRECTORS` | the host name and port of the directors, for the load generator (default: `localhost:7443`) |
//! | `TARGET` | one target for the load generator, such as `tcp://shop:7443`, instead of `DIRECTORS` |
//! | `PORT` | the port on all addresses, unless `RPCNET_SERVER_BIND_ADDR` is set |
//! | `SUBSCRIPTIONS` | the number of resumable streams that the load generator follows (default: 0) |
//! | `CALLS_PER_SECOND` | the load (default: 100) |
//! | `LOOKUP_MS` | how long a worker takes for each call, in milliseconds (default: 10) |
//! | `RUST_LOG` | the [filter](https://docs.rs/tracing-subscriber) for logs (default: `info`) |

mod load;
mod node;
mod service;
mod settings;

use anyhow::{Context, bail};
use rpcnet_admin::Metrics;
#[cfg(unix)]
use tokio::signal::unix::{SignalKind, signal};
#[cfg(windows)]
use tokio::signal::windows::{ctrl_break, ctrl_c};
use tracing_subscriber::EnvFilter;

fn main() -> anyhow::Result<()> {
    let runtime = tokio::runtime::Runtime::new()?;
    let result = runtime.block_on(run());
    // `#[tokio::main]` would wait for the thread of a stuck handler.
    runtime.shutdown_background();
    result
}

async fn run() -> anyhow::Result<()> {
    // Installs the signal handlers first, because the first process of a container ignores signals that have no
    // handler.
    #[cfg(unix)]
    let (mut terminate, mut interrupt) = (signal(SignalKind::terminate())?, signal(SignalKind::interrupt())?);
    #[cfg(windows)]
    let (mut terminate, mut interrupt) = (ctrl_break()?, ctrl_c()?);
    let stopped = async move {
        tokio::select! {
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
        }
        tracing::info!("stopping");
    };

    let filter = EnvFilter::try_from_default_env().or_else(|_| EnvFilter::try_new("info"))?;
    tracing_subscriber::fmt().json().flatten_event(true).with_env_filter(filter).init();
    // The metrics must be installed before the first call.
    let metrics = Metrics::install()?;

    let role = std::env::args().nth(1).context("missing argument: use director, worker or load")?;
    match role.as_str() {
        "director" => node::run_director(metrics, stopped).await,
        "worker" => node::run_worker(metrics, stopped).await,
        "load" => load::run(metrics, stopped).await,
        other => bail!("unknown role `{other}`: use director, worker or load"),
    }
}
