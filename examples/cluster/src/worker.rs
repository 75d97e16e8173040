//! The worker: generates tokens, and joins the director's cluster.

use std::{error::Error, future::pending, io, pin::pin, time::Duration};

use rpcnet::{prelude::*, stream};
use rpcnet_cluster::{ClusterConfig, ClusterServer, ServerBuilderExt};
use tokio::time::sleep;
use tracing::info;

use crate::{
    service::{Inference, InferenceServer, Token},
    settings::Settings,
};

struct Worker {
    label: String,
}

impl Inference for Worker {
    async fn generate(&self, from: u64, last: u64) -> impl Stream<Item = Token> {
        info!("🌊 [{}] generating tokens {from} to {last}", self.label);
        stream::iter(from..=last).then(async |sequence| {
            // A language model needs time for each token.
            sleep(TOKEN_INTERVAL).await;
            Token { sequence, text: format!("token-{sequence}"), worker: self.label.clone() }
        })
    }
}

/// Runs a worker until `stop` completes, and then completes its open streams or lets them move.
pub(crate) async fn run(settings: &Settings, stop: impl Future<Output = io::Result<()>>) -> Result<(), Box<dyn Error>> {
    let mut stop = pin!(stop);
    loop {
        let server = start(settings).await?;
        let failure = async {
            match settings.failures {
                Some(cycle) => cycle.run(&server).await,
                None => pending().await,
            }
        };
        tokio::select! {
            stopped = &mut stop => stopped?,
            () = failure => continue,
        }
        info!("👋 Worker '{}' is shutting down", settings.worker_label);
        server.shutdown(Duration::from_secs(10)).await;
        return Ok(());
    }
}

async fn start(settings: &Settings) -> Result<ClusterServer, Box<dyn Error>> {
    let label = &settings.worker_label;
    info!("👷 Starting Worker '{label}' at {}", settings.worker_addr);
    let config = ClusterConfig::builder()
        .with_node_id(label)
        .with_tag("role", "worker")
        .with_tag("label", label)
        // Uses any free port for gossip, because the port after the RPC port may belong to another worker.
        .with_gossip_port(0)
        .with_seeds([&settings.director_addr])
        .build()?;
    let server_config = ServerConfig::development().with_bind_addr(&*settings.worker_addr).build()?;
    let server = Server::builder(server_config)
        .service(InferenceServer::new(Worker { label: label.clone() }))
        .enable_cluster(config)
        .start()
        .await?;
    info!("🌐 Cluster enabled, looking for the director at {}...", settings.director_addr);
    server.cluster().wait_until(|view| view.member_count() > 1).await?;
    info!("✅ Worker '{label}' joined cluster with role=worker");
    info!("🚀 Worker '{label}' is running and ready to handle requests - listening on {}", server.local_addr());
    Ok(server)
}

const TOKEN_INTERVAL: Duration = Duration::from_millis(25);
