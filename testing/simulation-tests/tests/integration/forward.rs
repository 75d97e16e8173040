//! A director that forwards calls while its workers are missing or get lost.

use std::{error::Error, future::pending, time::Duration};

use rpcnet::{Batcher, prelude::*};
use rpcnet_cluster::{ClusterClient, ServerBuilderExt, TestCluster, TestClusterBuilder};
use tokio::{sync::oneshot, time::sleep};

use crate::tokens::{MyTokens, TokensClient, TokensServer, expect};

const SECOND: Duration = Duration::from_secs(1);

#[rpcnet::service]
trait Jobs {
    async fn endless(&self) -> Result<(), String>;
    #[rpc(idempotent)]
    async fn repeatable(&self) -> Result<(), String>;
}

struct Worker;

impl Jobs for Worker {
    async fn endless(&self) -> Result<(), String> {
        pending().await
    }

    async fn repeatable(&self) -> Result<(), String> {
        sleep(2 * SECOND).await;
        Ok(())
    }
}

fn director(workers: usize, waits_for_ready: bool) -> TestClusterBuilder {
    let cluster = TestCluster::builder().with_workers(workers, |server| {
        server.service(JobsServer::new(Worker)).service(TokensServer::new(MyTokens("any".into())))
    });
    cluster.with_node("director", async move |node| {
        let (started, membership) = oneshot::channel();
        let config = node.client_config().with_wait_for_ready(waits_for_ready).build()?;
        let workers = ClusterClient::new(membership, config).channel("role=worker");
        let server = Server::builder(node.server_config().build()?)
            .service(JobsServer::forward(workers.clone()))
            .service(TokensServer::forward(workers))
            .enable_cluster(node.cluster_config().build()?)
            .start()
            .await?;
        started.send(server.cluster().clone()).map_err(|_| "no client")?;
        node.serve(&server).await
    })
}

/// Connects to the director when it knows all workers.
async fn connect(cluster: &TestCluster) -> Result<Client, Box<dyn Error>> {
    sleep(3 * SECOND).await;
    Ok(Client::connect(cluster.node().addr_of("director"), cluster.node().client_config().build()?).await?)
}

fn check(result: Result<(), CallError<String>>, kind: ErrorKind, executed: Executed, text: &str) {
    let error = result.expect_err("a failure");
    let error = error.rpc_error().expect("no application error");
    assert_eq!((error.kind(), error.executed()), (kind, executed), "{error}");
    assert!(error.to_string().contains(text) && !error.to_string().contains("worker-1"), "{error}");
}

#[test]
fn call_without_a_worker_is_refused() {
    director(0, false).run(async |cluster| {
        let client = connect(&cluster).await?;
        let unary = JobsClient::new(client.clone()).endless().await;
        let stream = TokensClient::new(client).quiet(0).await.map(drop);
        for result in [unary, stream] {
            check(result, ErrorKind::NoWorker, Executed::No, "no worker is available");
        }
        Ok(())
    });
}

#[test]
fn call_that_expires_at_the_director_has_not_run() {
    director(0, true).run(async |cluster| {
        let jobs = JobsClient::new(connect(&cluster).await?).with_timeout(2 * SECOND);
        check(jobs.endless().await, ErrorKind::DeadlineExceeded, Executed::No, "waiting for a worker");
        Ok(())
    });
}

#[test]
fn calls_of_a_lost_worker_may_have_run() {
    director(1, false).run(async |cluster| {
        let jobs = JobsClient::new(connect(&cluster).await?).with_timeout(100 * SECOND);
        let endless = tokio::spawn(jobs.endless());
        let repeatable = tokio::spawn(jobs.repeatable());
        sleep(SECOND).await;
        cluster.kill("worker-1").await;
        check(endless.await?, ErrorKind::Connection, Executed::Maybe, "lost the call's worker");
        check(repeatable.await?, ErrorKind::NoWorker, Executed::Maybe, "no worker is available");
        Ok(())
    });
}

#[test]
fn director_repeats_calls_and_resumes_streams_on_another_worker() {
    for victim in ["worker-1", "worker-2"] {
        director(2, false).with_seed(1).run(async move |cluster| {
            let client = connect(&cluster).await?;
            let mut tokens = TokensClient::new(client.clone()).count(None, 0).await?;
            // The client does not repeat a raw call. Its arguments are an empty map.
            let call = tokio::spawn(async move { client.call("Jobs.repeatable", vec![0x80]).await });
            expect(&mut tokens, 0..10).await;
            cluster.kill(victim).await;
            expect(&mut tokens, 10..50).await;
            assert_eq!(tokens.resumptions(), 0);
            call.await??;
            Ok(())
        });
    }
}

impl Jobs for Batcher<(), ()> {
    async fn endless(&self) -> Result<(), String> {
        self.call(()).await
    }

    async fn repeatable(&self) -> Result<(), String> {
        Ok(())
    }
}

#[test]
fn call_waits_at_the_director_while_an_abandoned_batch_keeps_the_slot() {
    let cluster = director(0, false).with_workers(1, |server| {
        let batcher = Batcher::<(), ()>::new(1, async |inputs| {
            sleep(10 * SECOND).await;
            Ok(inputs)
        });
        server.service(JobsServer::new(batcher)).slots(1, ["Jobs"])
    });
    cluster.run(async |cluster| {
        let jobs = JobsClient::new(connect(&cluster).await?);
        let hurried = jobs.with_timeout(2 * SECOND);
        check(hurried.endless().await, ErrorKind::DeadlineExceeded, Executed::Yes, "the deadline passed");
        check(hurried.repeatable().await, ErrorKind::DeadlineExceeded, Executed::No, "before the handler started");
        Ok(jobs.repeatable().await?)
    });
}
