//! A director for the Python worker in the project that `programs.py` creates.

use std::time::Duration;

use hello::GreetingServer;
use rpcnet::prelude::*;
use rpcnet_cluster::{ClusterClient, DialInWorkers};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let config = ServerConfig::development().with_tcp_fallback(true).with_calls_to_clients(true);
    let workers = DialInWorkers::new(|worker| Ok(worker.tags.clone()));
    let server = Server::builder(config.build()?).service(workers.service());
    let cluster = ClusterClient::new(workers, ClientConfig::development().build()?);
    let server = server.service(GreetingServer::forward(cluster.channel(""))).start().await?;
    println!("listening on {}", server.local_addr());
    tokio::signal::ctrl_c().await?;
    server.shutdown(Duration::from_secs(10)).await;
    Ok(())
}
