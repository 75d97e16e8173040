//! Calls that meet a full memory budget.

use std::{
    sync::{Arc, OnceLock},
    time::Duration,
};

use bytes::Bytes;
use futures::future::join_all;
use rpcnet::{prelude::*, stream};
use rpcnet_cluster::{LoadBalancingStrategy, ServerBuilderExt, TestCluster};
use tokio::time::Instant;

#[rpcnet::service]
trait Store {
    /// Passes the file through this many further calls.
    async fn put(&self, levels: u8, file: Bytes) -> Result<(), String>;
    /// Each row of the filter takes 24 times its size when it is decoded.
    async fn follow(&self, _filter: Vec<Vec<u8>>) -> impl Stream<Item = u8> {
        stream::iter([0]).chain(stream::pending())
    }
}

#[derive(Clone, Default)]
struct Nesting(Arc<OnceLock<StoreClient>>);

impl Store for Nesting {
    async fn put(&self, levels: u8, file: Bytes) -> Result<(), String> {
        match (levels.checked_sub(1), self.0.get()) {
            (Some(levels), Some(own)) => own.put(levels, file).await.map_err(|error| error.to_string()),
            _ => Ok(()),
        }
    }
}

#[test]
fn deeply_nested_calls_stall_a_full_server_only_once() {
    TestCluster::builder().with_seed(1).run(async |cluster| {
        let (node, handler) = (cluster.node(), Nesting::default());
        let config = node.server_config().with_max_message_size(128 << 10).with_memory_budget(2 << 20);
        let _server = Server::builder(config.build()?).service(StoreServer::new(handler.clone())).start().await?;
        let (addr, config) = (node.addr_of(node.name()), node.client_config().build()?);
        let _ = handler.0.set(StoreClient::connect(addr, config.clone()).await?);
        let (client, start) = (StoreClient::connect(addr, config).await?, Instant::now());
        let results = join_all((0..20).map(|_| client.put(8, vec![7; 112 << 10].into()))).await;
        assert!(results.iter().any(Result::is_err), "the budget must be too small");
        assert!(start.elapsed() < Duration::from_secs(4), "{:?}", start.elapsed());
        Ok(())
    });
}

#[test]
fn stream_whose_arguments_find_no_memory_starts_at_another_worker() {
    let mut nodes = TestCluster::builder().with_seed(1);
    for (name, budget) in [("small", 4 << 20), ("large", 256 << 20)] {
        nodes = nodes.with_node(name, async move |node| {
            let config = node.server_config().with_max_message_size(128 << 10).with_memory_budget(budget);
            let server = Server::builder(config.build()?).service(StoreServer::new(Nesting::default()));
            let server = server.enable_cluster(node.cluster_config().with_tag("role", "worker").build()?);
            let server = server.start().await?;
            node.serve(&server).await
        });
    }
    nodes.run(async |cluster| {
        let workers = cluster.channel("role=worker").with_strategy(LoadBalancingStrategy::RoundRobin);
        workers.wait_for_workers(2).await?;
        let (client, start, mut open) = (StoreClient::new(workers), Instant::now(), Vec::new());
        for _ in 0..30 {
            open.push(client.follow(vec![Vec::new(); 30_000]).await?);
        }
        assert!(start.elapsed() < Duration::from_secs(5), "{:?}", start.elapsed());
        Ok(())
    });
}
