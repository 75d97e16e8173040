//! Directors and workers, which are members of the cluster.

use std::time::Duration;

use rpcnet::{ClientConfig, Server, ServerConfig, Service, ShutdownOutcome, metrics::CallMetrics};
use rpcnet_admin::Metrics;
use rpcnet_cluster::{ClusterClient, ClusterConfig, ClusterServer, ServerBuilderExt, metrics::MetricsObserver};
use tokio::sync::oneshot;

use crate::{
    service::{ShopServer, Worker},
    settings::{self, address_of_platform, advertised_address, variable},
};

/// Runs a worker until `stopped` completes.
pub(crate) async fn run_worker(metrics: Metrics, stopped: impl Future<Output = ()>) -> anyhow::Result<()> {
    let lookup = Duration::from_millis(variable("LOOKUP_MS", "10")?);
    let server = start(ShopServer::new(Worker { lookup })).await?;
    serve(server, metrics, stopped).await
}

/// Runs a director until `stopped` completes.
pub(crate) async fn run_director(metrics: Metrics, stopped: impl Future<Output = ()>) -> anyhow::Result<()> {
    let (found_worker, node) = oneshot::channel();
    let workers = ClusterClient::from_env(node, ClientConfig::from_env()?.build()?)?
        .with_observer(MetricsObserver::default())
        .start();
    let server = start(ShopServer::forward(workers.channel("role=worker"))).await?;
    server.add_worker_readiness_check();
    // Calls wait until the client has its node, so a new director refuses none while it looks for its first worker.
    let node = server.cluster().clone();
    tokio::spawn(async move {
        let found = node.wait_until(|view| view.members().any(|member| member.tags.get("role") == Some("worker")));
        if found.await.is_ok() {
            // This fails only if the director has stopped.
            let _ = found_worker.send(node);
        }
    });
    serve(server, metrics, stopped).await
}

/// Starts a server that joins the cluster.
async fn start(service: impl Service) -> anyhow::Result<ClusterServer> {
    let mut node = ClusterConfig::from_env()?.with_membership_sync_client(ClientConfig::from_env()?.build()?);
    if let Some(address) = advertised_address()? {
        node = node.with_advertise_server_addr(address);
    }
    let mut config = ServerConfig::from_env()?;
    if let Some(address) = address_of_platform()? {
        config = config.with_bind_addr(address);
    }
    let server = Server::builder(config.build()?)
        .interceptor(CallMetrics::server())
        .service(service)
        .health(env!("CARGO_PKG_VERSION"))
        .enable_cluster(node.build()?)
        .start()
        .await?;
    tracing::info!(address = %server.local_addr(), node = %server.cluster().local_node_id(), "started");
    Ok(server)
}

/// Provides the admin endpoint until `stopped` completes, and then shuts down the server after completing the calls in
/// flight.
async fn serve(server: ClusterServer, metrics: Metrics, stopped: impl Future<Output = ()>) -> anyhow::Result<()> {
    let _admin = settings::admin()?
        .with_name(server.cluster().local_node_id().as_str())
        .with_metrics(metrics)
        .with_server(server.monitor())
        .with_cluster(server.cluster().clone())
        .start()
        .await?;
    stopped.await;
    if let ShutdownOutcome::CutOff { calls, .. } = server.shutdown(SHUTDOWN_TIMEOUT).await {
        tracing::warn!(calls, "the shutdown has cancelled calls");
    }
    tracing::info!("stopped");
    Ok(())
}

/// The maximum duration of a shutdown. Kubernetes kills the process after 30 s.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(25);
