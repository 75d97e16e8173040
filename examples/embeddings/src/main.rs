//! A director for workers that dial in. It prints its target. `examples/embeddings/run` starts all parts.

mod embedder;

use std::io::{Write, stdout};

use rpcnet::prelude::*;
use rpcnet_cluster::{ClusterClient, DialInWorkers};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    // Any process on this machine may be a worker. On a network, check `worker.identity`.
    let workers = DialInWorkers::new(|worker| Ok(worker.tags.clone()));
    let config = ServerConfig::development().with_tcp_fallback(true).with_calls_to_clients(true);
    let server = Server::builder(config.build()?).service(workers.service()).reflection();
    let cluster = ClusterClient::new(workers, ClientConfig::development().with_wait_for_ready(true).build()?);
    let server = server.service(embedder::EmbedderServer::forward(cluster.channel(""))).start().await?;
    writeln!(stdout(), "tcp://{}", server.local_addr())?;
    std::future::pending().await
}
