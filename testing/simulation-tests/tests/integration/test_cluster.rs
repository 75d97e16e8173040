//! The faults and the failures of a `TestCluster`.

use std::{cell::RefCell, panic, rc::Rc, time::Duration};

use rpcnet::{Server, ServerConfig, prelude::Stream};
use rpcnet_cluster::{
    ClusterConfig, ServerBuilderExt, TestCluster, TestClusterBuilder, TestResult,
    balance::{Balancer, Candidates, PickRequest, Worker},
};
use simulation_tests::first_seed;
use tokio::time::{sleep, timeout};

use crate::tokens::{MyTokens, TokensClient, TokensServer, workers};

fn three_workers() -> TestClusterBuilder {
    TestCluster::builder().with_workers(3, |server| server.service(TokensServer::new(MyTokens("any".into()))))
}

async fn members(cluster: &TestCluster, count: usize) -> TestResult {
    cluster.membership().wait_until(|view| view.member_count() == count).await?;
    Ok(())
}

#[test]
fn gossip_notices_each_fault_and_its_end() {
    three_workers().run(async |cluster| {
        assert_eq!(cluster.channel("role=worker").connected_count(), 3);
        cluster.kill("worker-1").await;
        sleep(Duration::from_millis(100)).await;
        assert_eq!(cluster.membership().view().member_count(), 4, "a killed node says nothing");
        members(&cluster, 3).await?;
        cluster.restart("worker-1").await;
        members(&cluster, 4).await?;
        cluster.partition(&["worker-2", "worker-3"]).await;
        members(&cluster, 2).await?;
        cluster.heal().await;
        members(&cluster, 4).await?;
        // The worker announces its leave only to the nodes that it has found again.
        sleep(Duration::from_secs(5)).await;
        cluster.drain("worker-3").await;
        timeout(Duration::from_secs(1), members(&cluster, 3)).await?
    });
}

#[rpcnet::service]
trait Repeatable {
    #[rpc(idempotent, timeout = "3s")]
    async fn one(&self) -> Result<(), String>;
    #[rpc(idempotent, timeout = "3s")]
    async fn many(&self) -> Result<impl Stream<Item = Result<(), String>>, String>;
}

impl Repeatable for () {
    async fn one(&self) -> Result<(), String> {
        Ok(())
    }

    async fn many(&self) -> Result<impl Stream<Item = Result<(), String>>, String> {
        Ok(rpcnet::stream::empty())
    }
}

/// Picks the eligible worker with the lowest name.
#[derive(Debug)]
struct InOrder;

impl Balancer for InOrder {
    fn pick<'a>(&self, candidates: &'a Candidates, request: &PickRequest<'_>) -> Option<&'a Worker> {
        candidates.eligible(request).next()
    }
}

#[test]
fn idempotent_call_passes_two_workers_that_were_lost_together() {
    for is_stream in [false, true] {
        let workers = TestCluster::builder().with_workers(3, |server| server.service(RepeatableServer::new(())));
        workers.with_seed(1).run(async move |cluster| {
            let client = RepeatableClient::new(cluster.channel("role=worker").with_strategy(InOrder));
            // Unacknowledged packets of the handshake would reveal the second loss.
            sleep(Duration::from_secs(1)).await;
            cluster.partition(&["worker-1", "worker-2"]).await;
            Ok(if is_stream { client.many().await.map(drop) } else { client.one().await }?)
        });
    }
}

#[test]
fn paused_node_answers_when_it_is_resumed() {
    workers(1).run(async |cluster| {
        cluster.channel("").ready().await?;
        cluster.pause("a").await;
        let mut call = tokio::spawn(TokensClient::new(cluster.channel("")).name());
        // The end of a partition does not end a pause.
        cluster.heal().await;
        assert!(timeout(Duration::from_secs(2), &mut call).await.is_err());
        cluster.resume("a").await;
        assert_eq!(timeout(Duration::from_millis(20), call).await???, "a");
        Ok(())
    });
}

#[test]
fn seed_determines_the_choice_of_a_worker() {
    let first_worker = |seed| {
        let name = Rc::new(RefCell::new(String::new()));
        let found = Rc::clone(&name);
        workers(3).with_seed(seed).run(async move |cluster| {
            cluster.channel("").wait_for_workers(3).await?;
            found.replace(TokensClient::new(cluster.channel("")).name().await?);
            Ok(())
        });
        name.take()
    };
    let names: Vec<_> = (0..6).map(first_worker).collect();
    assert!(names.iter().any(|name| *name != names[0]), "{names:?}");
    assert_eq!((0..6).map(first_worker).collect::<Vec<_>>(), names);
}

#[test]
fn each_kind_of_failure_prints_the_seed() {
    let check = |run: fn(TestClusterBuilder), expected: &str| {
        let cluster = || TestCluster::builder().with_seed(17).with_time_limit(Duration::from_secs(1));
        let payload = panic::catch_unwind(|| run(cluster())).expect_err("the test fails");
        let message = payload.downcast_ref::<String>().expect("a message");
        assert!(message.contains(expected) && message.contains("TEST_CLUSTER_SEED=17"), "{message}");
    };
    check(|cluster| cluster.run(async |_| Err("an error".into())), "an error");
    check(|cluster| cluster.run(async |_| panic!("an assertion")), "an assertion");
    check(|cluster| cluster.run(async |_| std::future::pending().await), "has not ended after 1s");
    check(|cluster| cluster.with_node("test", async |_| Ok(())).run(async |_| Ok(())), "two hosts");
    check(
        |cluster| cluster.with_node("a", async |_| Err("broken".into())).run(async |_| std::future::pending().await),
        "a: broken",
    );
    check(
        |cluster| cluster.run(async |_| tokio::spawn(async { panic!("in a task") }).await.map_err(Into::into)),
        "panicked",
    );
    let unknown_name = |cluster: TestClusterBuilder| {
        cluster.run(async |cluster| {
            cluster.kill("nobody").await;
            Ok(())
        })
    };
    check(unknown_name, "no node `nobody`");
}

#[test]
fn enable_cluster_works_in_a_simulation_of_the_user() -> TestResult {
    let mut sim = turmoil::Builder::new().rng_seed(first_seed()).build();
    sim.client("host", async {
        let config = ServerConfig::development().with_simulated_network().build()?;
        let server = Server::builder(config).enable_cluster(ClusterConfig::builder().build()?).start().await?;
        assert_eq!(server.cluster().node_count(), 1);
        Ok(())
    });
    sim.run()
}
