//! The workers, and the service that they share with the hostile member.

use std::time::Duration;

use rpcnet::{Server, ServerConfig};
use rpcnet_cluster::ServerBuilderExt;
use tokio::time::sleep;

use crate::{Network, Outcome, PORT, exit_with_parent, views};

#[rpcnet::service]
pub(crate) trait Work {
    /// Returns the name of the worker after 50 ms. Not marked as idempotent, so a call fails without a retry if its
    /// connection is closed.
    async fn name(&self) -> Result<String, String>;
}

/// A worker with this name.
#[derive(Clone)]
pub(crate) struct Worker(pub(crate) String);

impl Work for Worker {
    async fn name(&self) -> Result<String, String> {
        sleep(Duration::from_millis(50)).await;
        Ok(self.0.clone())
    }
}

pub(crate) fn name(number: u8) -> String {
    format!("worker-{number}")
}

/// Runs a worker, and regularly prints which workers it sees.
pub(crate) async fn run(network: Network, number: u8, has_identity_key: bool) -> Outcome<()> {
    exit_with_parent();
    let name = name(number);
    let mut config = network.member(&name)?.with_tag("role", "worker");
    if has_identity_key {
        config = config.with_identity_key(format!("the secret of {name}, which is no secret in a test"));
    }
    let server = ServerConfig::development().with_bind_addr((network.ip(number), PORT)).build()?;
    let server = Server::builder(server).service(WorkServer::new(Worker(name)));
    let server = server.enable_cluster(config.build()?).start().await?;
    loop {
        println!("{}", views::workers_in(&server.cluster().view(), network));
        sleep(views::INTERVAL).await;
    }
}
