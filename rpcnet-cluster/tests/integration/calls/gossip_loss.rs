//! Tests of workers that have failed in gossip, but still answer calls.

use rpcnet::{ErrorKind, Server};
use rpcnet_cluster::{ClusterClient, ClusterMembership, MemberState};

use super::workers::{WorkClient, WorkServer, Worker, client_config, connected, rpc};
use crate::common::{self, network, sees, until, within};

/// Starts a worker whose node can be dropped apart from its server.
async fn start(worker: &Worker, director: &ClusterMembership) -> (ClusterMembership, Server) {
    let server = Server::builder(network::server().build().expect("valid")).service(WorkServer::new(worker.clone()));
    let server = server.start().await.expect("a free port");
    let config = common::config(worker.id().as_str()).with_server_addr(server.local_addr()).with_gossip_port(0);
    let node = common::start(config).await;
    within("the join", node.join([director.to_seed()])).await.expect("the director runs");
    (node, server)
}

#[test]
fn client_without_gossip_keeps_the_workers_that_answer() {
    network::run(async {
        let director = common::start(common::config("director")).await;
        let workers = ["a", "b", "c"].map(Worker::new);
        let (mut nodes, mut servers) = (Vec::new(), Vec::new());
        for worker in &workers {
            let (node, server) = start(worker, &director).await;
            nodes.push(node);
            servers.push(server);
        }
        let cluster = ClusterClient::new(director.clone(), client_config());
        let client = connected(&cluster, "", workers.len()).await;
        let trusting =
            ClusterClient::builder(director.clone(), client_config()).with_abort_on_node_failure(true).start();
        let trusting_client = connected(&trusting, "", workers.len()).await;

        nodes.pop();
        sees(&director, &workers[2].id(), MemberState::Failed).await;
        until("a single failed worker is left out", || cluster.all_workers().len() == 2).await;
        for _ in 0..20 {
            assert_ne!(client.name().await.expect("two workers"), "c");
        }

        assert_eq!(rpc(WorkClient::new(cluster.channel_to("c")).name().await).kind(), ErrorKind::NoWorker);

        nodes.clear();
        for worker in &workers {
            sees(&director, &worker.id(), MemberState::Failed).await;
        }
        for worker in &workers {
            let name = WorkClient::new(cluster.channel_to(worker.id())).name().await.expect("it answers");
            assert_eq!(name, worker.id().as_str());
        }
        client.name().await.expect("all workers answer");
        until("the verdicts are applied", || trusting.all_workers().is_empty()).await;
        assert_eq!(rpc(trusting_client.name().await).kind(), ErrorKind::NoWorker);

        drop(servers);
        until("workers that are gone are removed", || cluster.all_workers().is_empty()).await;
    });
}
