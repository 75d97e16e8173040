//! The director: assigns workers to clients, and relays streams from workers.

use std::{error::Error, io, sync::Arc, time::Duration};

use rpcnet::prelude::*;
use rpcnet_cluster::{ClusterClient, ClusterConfig, LoadBalancingStrategy, NodeId, ServerBuilderExt, WorkerRegistry};
use tokio::{
    sync::{OnceCell, oneshot},
    time::interval,
};
use tracing::info;

use crate::{
    service::{Assignment, Director, DirectorError, DirectorServer, InferenceServer},
    settings::Settings,
};

/// Assigns workers. The cell is filled once the server has joined its cluster.
#[derive(Clone, Default)]
struct MyDirector(Arc<OnceCell<WorkerRegistry>>);

impl Director for MyDirector {
    async fn get_worker(&self, failed: Option<String>) -> Result<Assignment, DirectorError> {
        info!("📨 Client requesting worker assignment");
        let registry = self.0.get().ok_or_else(|| DirectorError::NoWorker(STARTING.to_owned()))?;
        if let Some(failed) = failed {
            registry.report_failure(&NodeId::new(&failed).map_err(|_| DirectorError::InvalidName(failed))?);
        }
        let worker =
            registry.select_worker("role=worker").map_err(|error| DirectorError::NoWorker(error.to_string()))?;
        info!("✅ Assigned worker: {} at {}", worker.label(), worker.addr());
        Ok(Assignment { label: worker.label().to_owned(), addr: worker.addr().to_string() })
    }
}

/// Runs the director until `stop` completes.
pub(crate) async fn run(settings: &Settings, stop: impl Future<Output = io::Result<()>>) -> Result<(), Box<dyn Error>> {
    info!("🎯 Starting Director at {}", settings.director_addr);
    let strategy = LoadBalancingStrategy::LeastRequest;
    // If all workers are down, streams wait for the next one.
    let config = ClientConfig::development().with_wait_for_ready(true).build()?;
    let (started, node) = oneshot::channel();
    let cluster = ClusterClient::builder(node, config).with_strategy(strategy).start();

    let director = MyDirector::default();
    let config = ServerConfig::development().with_bind_addr(&*settings.director_addr).build()?;
    let server = Server::builder(config)
        .service(DirectorServer::new(director.clone()))
        .service(InferenceServer::forward(cluster.channel("role=worker")))
        .enable_cluster(ClusterConfig::builder().with_node_id("director").build()?)
        .start()
        .await?;
    info!("✅ Cluster enabled - Director is now discoverable");

    let registry = WorkerRegistry::new(server.cluster().clone()).with_strategy(strategy);
    director.0.set(registry.clone()).map_err(|_| "the director has started twice")?;
    started.send(server.cluster().clone()).map_err(|_| "the cluster client has stopped")?;
    info!("🔄 Load balancing strategy: LeastRequest");
    info!("🚀 Director ready - listening on {}", server.local_addr());

    tokio::select! {
        stopped = stop => stopped?,
        () = log_workers(&registry, &cluster) => {}
    }
    server.shutdown(Duration::from_secs(10)).await;
    Ok(())
}

/// Logs the list of workers whenever it changes.
async fn log_workers(registry: &WorkerRegistry, cluster: &ClusterClient) {
    let (mut ticks, mut logged) = (interval(Duration::from_millis(500)), Vec::new());
    loop {
        ticks.tick().await;
        let workers: Vec<_> =
            registry.all_workers().iter().map(|worker| (worker.id().clone(), worker.addr())).collect();
        if workers == logged {
            continue;
        }
        info!("📊 Worker pool status: {} workers available", workers.len());
        for (id, addr) in &workers {
            let worker = cluster.all_workers().into_iter().find(|worker| worker.id() == id);
            let calls = worker.map_or(0, |worker| worker.in_flight());
            info!("   - {id} at {addr} ({calls} calls in flight)");
        }
        logged = workers;
    }
}

const STARTING: &str = "the director is starting";
