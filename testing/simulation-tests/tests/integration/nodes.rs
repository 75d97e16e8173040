//! Calls to one given node, and the names of nodes in certificates.

use std::{cell::Cell, time::Duration};

use rpcnet::prelude::*;
use rpcnet_cluster::{ClusterClient, ServerBuilderExt, StaticWorkers, TestCluster, TestClusterBuilder, WorkerInfo};
use tokio::time::{Instant, sleep};

use crate::tokens::{MyTokens, TokensClient, TokensServer, workers};

fn client_of(cluster: &TestCluster) -> Result<ClusterClient, rpcnet::ConfigError> {
    Ok(ClusterClient::new(cluster.membership().clone(), cluster.node().client_config().build()?))
}

#[test]
fn channel_to_a_node_never_calls_another_one() {
    workers(3).run(async |cluster| {
        let client = client_of(&cluster)?;
        client.channel("").wait_for_workers(3).await?;
        let node = TokensClient::new(client.channel_to("b")).with_timeout(Duration::from_secs(1));
        let calls: Vec<_> = (0..100).map(|_| tokio::spawn(node.name())).collect();
        for call in calls {
            assert_eq!(call.await??, "b");
        }
        cluster.kill("b").await;
        while cluster.membership().view().member_count() == 4 {
            assert!(node.name().await.is_err());
            sleep(Duration::from_millis(100)).await;
        }
        sleep(Duration::from_millis(100)).await;
        let error = node.name().await.expect_err("the node has failed").to_string();
        assert!(error.contains(r#"the node "b" is unknown"#), "{error}");
        Ok(())
    });
}

/// Adds a host whose node has the first id until the host restarts, and then the second.
fn with_changing_id(cluster: TestClusterBuilder, host: &str, ids: [&'static str; 2]) -> TestClusterBuilder {
    let run = Cell::new(0);
    cluster.with_node(host, async move |node| {
        let config = node.cluster_config().with_node_id(ids[run.replace(1)]).build()?;
        let server = Server::builder(node.server_config().build()?);
        let server = server.service(TokensServer::new(MyTokens(node.name().into())));
        let server = server.enable_cluster(config).start().await?;
        node.serve(&server).await
    })
}

#[test]
fn channel_follows_its_node_and_rejects_the_next_one_at_the_old_address() {
    let hosts = with_changing_id(TestCluster::builder(), "old", ["moving", "successor"]);
    with_changing_id(hosts, "new", ["predecessor", "moving"]).run(async |cluster| {
        let channel = client_of(&cluster)?.channel_to("moving");
        channel.ready().await?;
        let node = TokensClient::new(channel.clone()).with_timeout(Duration::from_millis(500));
        assert_eq!(node.name().await?, "old");
        cluster.restart("old").await;
        for _ in 0..5 {
            assert!(node.name().await.is_err());
        }
        cluster.restart("new").await;
        channel.ready().await?;
        assert_eq!(node.name().await?, "new");
        Ok(())
    });
}

#[test]
fn fail_fast_waits_for_a_silent_node_but_not_for_one_that_is_down() {
    const TIMEOUT: Duration = Duration::from_secs(1);
    workers(1).run(async |cluster| {
        let config = cluster.node().client_config().with_fail_fast(true).with_timeout(TIMEOUT).build()?;
        let worker = WorkerInfo::at(cluster.node().addr_of("a"));
        let plain = Client::connect(worker.addr, config.clone()).await?;
        let clustered = ClusterClient::new(StaticWorkers::new([worker.clone()]), config).channel_to(&worker.id);
        clustered.ready().await?;
        let clients = [rpcnet::AnyChannel::new(plain), rpcnet::AnyChannel::new(clustered)].map(TokensClient::new);
        cluster.kill("a").await;
        for (outage, duration) in [(2, TIMEOUT), (60, Duration::ZERO)] {
            sleep(Duration::from_secs(outage)).await;
            for client in &clients {
                let began = Instant::now();
                client.name().await.expect_err("no server");
                assert!(began.elapsed().abs_diff(duration) < TIMEOUT / 100, "{:?}", began.elapsed());
            }
        }
        for client in &clients {
            let error = client.name().await.expect_err("no server");
            assert_eq!(error.rpc_error().map(RpcError::executed), Some(Executed::No));
        }
        cluster.restart("a").await;
        sleep(Duration::from_secs(3)).await;
        for client in &clients {
            client.name().await?;
        }
        Ok(())
    });
}

#[rpcnet::service]
trait Names {
    #[rpc(allow = "test")]
    async fn of_caller(&self) -> Vec<String>;
    #[rpc(allow = "worker-2")]
    async fn for_workers(&self);
}

impl Names for () {
    async fn of_caller(&self) -> Vec<String> {
        let context = Context::current().expect("a call");
        context.peer_identity().expect("a certificate").names().map(String::from).collect()
    }

    async fn for_workers(&self) {}
}

#[test]
fn mutual_tls_gives_each_host_its_name() {
    let workers = TestCluster::builder().with_workers(2, |server| server.service(NamesServer::new(())));
    workers.with_mutual_tls().run(async |cluster| {
        let names = NamesClient::new(cluster.channel("role=worker"));
        assert_eq!(names.of_caller().await?, ["test"]);
        assert_eq!(names.for_workers().await.expect_err("another name").kind(), ErrorKind::PermissionDenied);

        let impostor = cluster.node().client_config().with_server_name("worker-2").build()?;
        let error = Client::connect(cluster.node().addr_of("worker-1"), impostor).await.expect_err("another name");
        assert_eq!(error.kind(), ErrorKind::Tls);
        Ok(())
    });
}
