//! A director for workers that dial in. It prints its target and the address of its dashboard, and drains at SIGTERM.
//! `examples/embeddings/run` starts all parts.

mod embedder;
#[path = "../../traces/src/http.rs"]
mod http;
#[path = "../../traces/src/telemetry.rs"]
mod telemetry;

use std::{
    io::{Write, stdout},
    net::Ipv4Addr,
    time::Duration,
};

use rpcnet::{Channel, ClientConfig, Server, ServerConfig, Service, ShutdownOutcome, metrics::CallMetrics};
use rpcnet_admin::{Admin, Metrics};
use rpcnet_cluster::{ClusterClient, DialInWorkers, metrics::MetricsObserver};
use rpcnet_opentelemetry::trace_calls;
#[cfg(unix)]
use tokio::signal::unix::{SignalKind, signal};

use crate::embedder::EmbedderServer;

const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(25);

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let spans = telemetry::start("director", tracing::Level::INFO)?;
    let metrics = Metrics::install()?;
    #[cfg(unix)]
    let mut terminate = signal(SignalKind::terminate())?;
    #[cfg(windows)]
    let mut terminate = tokio::signal::windows::ctrl_c()?;
    let server = start().await?;
    let admin = Admin::builder().with_name("embeddings").with_metrics(metrics).with_server(server.monitor());
    let admin = admin.with_bind_addr((Ipv4Addr::LOCALHOST, 0)).start().await?;
    writeln!(stdout(), "tcp://{}\nhttp://{}", server.local_addr(), admin.local_addr())?;

    terminate.recv().await;
    let outcome = server.shutdown(SHUTDOWN_TIMEOUT).await;
    // This blocks until the spans are exported.
    tokio::task::spawn_blocking(move || spans.shutdown()).await??;
    anyhow::ensure!(outcome == ShutdownOutcome::Complete, "some calls did not complete in time");
    Ok(())
}

/// Starts a server that passes calls on to the workers, and is ready while it has one.
async fn start() -> anyhow::Result<Server> {
    // Any process on this machine may be a worker. On a network, check `worker.identity`.
    let workers = DialInWorkers::new(|worker| Ok(worker.tags.clone()));
    let registrations = workers.service();
    let cluster = ClusterClient::builder(workers, ClientConfig::development().with_wait_for_ready(true).build()?)
        .with_observer(MetricsObserver::default())
        .start();
    let embedder = EmbedderServer::forward(cluster.channel("").with_interceptor(trace_calls()));
    let config = ServerConfig::development().with_tcp_fallback(true).with_calls_to_clients(true);
    let server = Server::builder(config.build()?)
        .interceptor(CallMetrics::server())
        .service(registrations)
        .service(embedder.with_interceptor(trace_calls()))
        .reflection()
        .start()
        .await?;
    server.add_worker_readiness_check();
    Ok(server)
}
