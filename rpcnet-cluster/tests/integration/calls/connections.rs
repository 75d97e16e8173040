//! Tests of which workers a client connects to.

use rpcnet::ErrorKind;
use rpcnet_cluster::{ClusterClient, LoadBalancingStrategy, Tags, WorkerInfo, balance::Subset};
use tokio::sync::watch;

use super::sources::{Fleet, info};
use super::workers::{EventCounter, Worker, client_config, connected, listed, rpc, serve_at, serve_plain};
use crate::common::{id, network, until, within};

fn of_role(role: &str) -> Tags {
    Tags::default().with("role", role).expect("a valid tag")
}

#[test]
fn connects_only_to_workers_that_match_a_filter_in_use() {
    network::run(async {
        let worker = Worker::new("one");
        let server = serve_plain(&worker).await;
        let mut known = info(&server);
        known.tags = of_role("worker");
        let (updates, source) = watch::channel(vec![known]);
        let seen = EventCounter::new();
        let cluster = ClusterClient::builder(Fleet(source), client_config()).with_observer(seen.clone()).start();
        let client = connected(&cluster, "role=worker", 1).await;
        updates.send_modify(|known| known[0].tags = of_role("idle"));
        seen.until("the worker to be disconnected", |seen| seen.disconnected.values().sum::<u32>() == 1).await;
        assert_eq!(rpc(client.name().await).kind(), ErrorKind::NoWorker);
        updates.send_modify(|known| known[0].tags = of_role("worker"));
        within("another connection", cluster.channel("role=worker").ready()).await.expect("a valid filter");
        assert_eq!(client.name().await.expect("a response"), "one");
        // The worker no longer matches the filter, so the client closes its second connection, too.
        updates.send_modify(|known| known[0].tags = of_role("idle"));
        server.start_draining();
        within("the client to disconnect", server.wait_for_in_flight()).await;
    });
}

#[test]
fn client_connects_only_to_its_subset() {
    network::run(async {
        let worker = Worker::new("all");
        let server = serve_plain(&worker).await;
        const WORKERS: usize = 2 * Subset::THRESHOLD;
        let infos = (0..WORKERS).map(|index| WorkerInfo::new(id(&index.to_string()), server.local_addr()));
        let (_updates, source) = watch::channel(infos.collect());
        let seen = EventCounter::new();
        let builder = ClusterClient::builder(Fleet(source), client_config()).with_observer(seen.clone());
        let builder = builder.with_strategy(LoadBalancingStrategy::RoundRobin);
        let cluster = builder.with_subset(Subset::new("client", 5)).start();
        let client = connected(&cluster, "", 5).await;
        seen.until("the connections to be reported", |seen| seen.connected.len() >= 5).await;
        for _ in 0..200 {
            client.name().await.expect("a response");
        }
        assert_eq!((seen.now().connected.len(), seen.now().answered.len()), (5, 5));
        assert_eq!(cluster.all_workers().len(), WORKERS);
    });
}

#[test]
fn unreachable_worker_is_unhealthy_even_without_calls() {
    network::run(async {
        let worker = Worker::new("one");
        let server = serve_plain(&worker).await;
        let cluster = ClusterClient::new(listed([(&worker, &server)]), client_config());
        let _client = connected(&cluster, "", 1).await;
        let is_healthy = || cluster.all_workers().iter().all(|worker| worker.is_healthy());
        assert!(is_healthy());
        within("the server to stop", server.shutdown_now()).await;
        until("the worker to be unhealthy", || !is_healthy()).await;
        let _server = serve_at(&worker, server.local_addr()).await;
        until("the worker to be healthy", is_healthy).await;
    });
}
