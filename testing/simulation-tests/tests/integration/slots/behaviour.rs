//! The rules for single calls.

use futures::future::{join_all, try_join_all};
use rpcnet::{CallError, Client, ErrorKind, Executed, Metadata, Server, prelude::*, stream};
use rpcnet_cluster::{ClusterChannel, ClusterClient, LoadBalancingStrategy, TestCluster, WorkerRegistry};
use tokio::{
    sync::watch,
    time::{Instant, sleep},
};

use super::{Log, ModelClient, ModelServer, Worker, caller, millis, source, workers};

async fn model(cluster: &TestCluster, count: usize) -> ModelClient<ClusterChannel> {
    ModelClient::new(caller(cluster, count, cluster.node().client_config()).await)
}

async fn plain(cluster: &TestCluster) -> Client {
    let config = cluster.node().client_config().build().expect("valid");
    Client::connect(cluster.node().addr_of("w0"), config).await.expect("a server")
}

#[track_caller]
fn assert_never_ran(result: Result<String, CallError<String>>, kind: ErrorKind, text: &str) {
    let error = result.expect_err("no slot");
    assert_eq!(error.rpc_error().map(|error| (error.kind(), error.executed())), Some((kind, Executed::No)), "{error}");
    assert!(error.to_string().contains(text), "{error}");
}

#[test]
fn priorities_order_the_calls_of_all_callers() {
    let (builder, log) = workers(1, 1);
    builder.run(async move |cluster| {
        let clients = [ModelClient::new(plain(&cluster).await), ModelClient::new(plain(&cluster).await)];
        let calls = [0, -1, 0, 0, 5, 9].into_iter().zip(0..).map(async |(priority, id): (i8, u32)| {
            sleep(millis(50) * id).await;
            clients[id as usize % 2].with_metadata(Metadata::from_priority(priority)).work(id, 500).await
        });
        try_join_all(calls).await?;
        assert_eq!(log.ids(), [0, 5, 4, 2, 3, 1]);
        Ok(())
    });
}

#[test]
fn full_queue_refuses_at_once_and_other_methods_pass() {
    workers(1, 1).0.run(async |cluster| {
        let config = || cluster.node().client_config();
        for (config, setting) in [
            (config().with_max_queued_calls(1), "with_max_queued_calls"),
            (config().with_max_queued_bytes(12), "with_max_queued_bytes"),
        ] {
            let channel = caller(&cluster, 1, config).await;
            let client = ModelClient::new(channel.clone());
            let running = tokio::spawn(client.work(0, 1000));
            sleep(millis(100)).await;
            let waiting = tokio::spawn(client.with_timeout(millis(300)).work(1, 1));
            assert_eq!(channel.call("ping", "").await?, "pong");
            let start = Instant::now();
            assert_never_ran(client.work(2, 1).await, ErrorKind::Overloaded, setting);
            assert!(start.elapsed().is_zero());
            assert_never_ran(waiting.await?, ErrorKind::DeadlineExceeded, "in the queue");
            client.work(3, 1).await?;
            running.await??;
        }
        Ok(())
    });
}

#[test]
fn streams_and_uploads_take_turns_with_unary_calls() {
    async fn run_all(client: ModelClient<impl rpcnet::Channel>) -> Result<Vec<String>, CallError<String>> {
        try_join_all((0..6).map(async |id| match id % 3 {
            0 => client.tokens(id, 100).await?.next().await.expect("an item"),
            1 => client.upload(id, stream::iter([100])).await,
            _ => client.work(id, 100).await,
        }))
        .await
    }
    let (builder, log) = workers(2, 2);
    builder.run(async move |cluster| {
        run_all(model(&cluster, 2).await).await?;
        run_all(ModelClient::new(plain(&cluster).await)).await?;
        assert_eq!(log.ids().len(), 12);
        Ok(())
    });
}

#[test]
fn work_of_a_cancelled_call_keeps_its_slot_and_delays_no_other_call() {
    workers(2, 1).0.run(async |cluster| {
        let client = model(&cluster, 2).await;
        for is_detached in [true, false] {
            let impatient = client.with_timeout(millis(100));
            let result =
                if is_detached { impatient.detached(0, 3000).await } else { impatient.stubborn(0, 3000).await };
            result.expect_err("too slow");
            let start = Instant::now();
            try_join_all((1..5).map(|id| client.work(id, 100))).await?;
            assert!(start.elapsed() < millis(500));
            sleep(millis(3000)).await;
            let names = try_join_all((1..3).map(|id| client.work(id, 100))).await?;
            assert_ne!(names[0], names[1], "both slots are free again");
        }
        Ok(())
    });
}

#[test]
fn silent_caller_loses_its_slots() {
    let builder = workers(1, 2).0.with_node("holder", async |node| {
        let _client = Client::connect(node.addr_of("w0"), node.client_config().build()?).await?;
        std::future::pending().await
    });
    builder.run(async |cluster| {
        sleep(millis(500)).await;
        cluster.pause("holder").await;
        let client = model(&cluster, 1).await.with_timeout(millis(1500));
        try_join_all((0..4).map(|id| client.work(id, 100))).await?;
        cluster.resume("holder").await;
        try_join_all((0..20).map(|id| client.work(id, 100))).await?;
        Ok(())
    });
}

#[test]
fn caller_with_an_unread_stream_keeps_its_claim() {
    workers(1, 2).0.run(async |cluster| {
        let (first, second) = (model(&cluster, 1).await, model(&cluster, 1).await);
        let _unread = first.tokens(0, 1).await?;
        let long = tokio::spawn(second.work(1, 3000));
        sleep(millis(100)).await;
        first.with_timeout(millis(4000)).work(2, 1).await?;
        long.await??;
        Ok(())
    });
}

#[test]
fn methods_take_turns_at_the_limit_of_a_connection() {
    let log = Log::default();
    let worker = Worker { name: String::new(), log: log.clone(), free: std::sync::Arc::new(1.into()) };
    let builder = TestCluster::builder().with_node("w0", async move |node| {
        let config = node.server_config().with_max_unary_calls_per_connection(1).build()?;
        node.serve(&Server::builder(config).service(ModelServer::new(worker.clone())).start().await?).await
    });
    builder.run(async move |cluster| {
        let client = model(&cluster, 1).await;
        let work = try_join_all((0..3).map(|_| client.work(0, 1500)));
        tokio::try_join!(biased; work, try_join_all((0..3).map(|_| client.pure(1, 1500))))?;
        assert_eq!(log.ids(), [0, 0, 1, 0, 1, 1]);
        Ok(())
    });
}

#[test]
fn idempotent_call_of_a_lost_worker_goes_ahead_of_later_calls() {
    let (builder, log) = workers(2, 1);
    builder.run(async move |cluster| {
        let client = model(&cluster, 2).await;
        let mut calls = Vec::new();
        for id in 0..15 {
            calls.push(tokio::spawn(client.pure(id, 200)));
            sleep(millis(1)).await;
        }
        sleep(millis(100)).await;
        cluster.kill("w0").await;
        for call in calls {
            call.await??;
        }
        assert_eq!(log.ids()[..10].iter().filter(|id| **id < 2).count(), 3, "{:?}", log.ids());
        Ok(())
    });
}

#[test]
fn draining_worker_fails_no_waiting_call() {
    workers(2, 1).0.run(async |cluster| {
        let client = model(&cluster, 2).await;
        let calls = tokio::spawn(try_join_all((0..10).map(|id| client.work(id, 200))));
        sleep(millis(300)).await;
        cluster.drain("w0").await;
        assert_eq!(calls.await??.iter().filter(|name| *name == "w0").count(), 2);
        Ok(())
    });
}

#[test]
fn every_strategy_finds_all_idle_workers() {
    use LoadBalancingStrategy::{Affinity, LeastRequest, PeakEwma, Random, RoundRobin, ZoneAware};
    workers(12, 1).0.run(async |cluster| {
        let channel = caller(&cluster, 12, cluster.node().client_config()).await;
        for strategy in [Affinity, LeastRequest, PeakEwma, Random, RoundRobin, ZoneAware] {
            let client = ModelClient::new(match strategy {
                // With a key, its calls would first wait for their own worker.
                Affinity => channel.with_strategy(strategy),
                _ => channel.with_affinity("key").with_strategy(strategy),
            });
            let start = Instant::now();
            try_join_all((0..12).map(|id| client.work(id, 100))).await?;
            assert!(start.elapsed() < millis(150), "{strategy:?}");
        }
        Ok(())
    });
}

#[test]
fn closing_the_client_ends_its_waiting_calls() {
    workers(1, 1).0.run(async |cluster| {
        let source = source(&cluster, 1, &watch::Sender::new(1));
        let owner = ClusterClient::new(source, cluster.node().client_config().build()?);
        let client = ModelClient::new(owner.channel(""));
        let running = tokio::spawn(client.work(0, 1000));
        sleep(millis(200)).await;
        let (waiting, ()) = tokio::join!(biased; client.work(1, 1), owner.close());
        assert_never_ran(waiting, ErrorKind::Connection, "closed");
        running.await??;
        Ok(())
    });
}

#[test]
fn broadcast_waits_for_a_busy_worker_and_reports_a_lost_one() {
    workers(3, 1).0.run(async |cluster| {
        let channel = caller(&cluster, 3, cluster.node().client_config().with_timeout(millis(2000))).await;
        let _busy = tokio::spawn(join_all((0..3).map(|id| ModelClient::new(channel.clone()).work(id, 500))));
        cluster.kill("w1").await;
        let broadcast = async move { channel.broadcast(|worker| ModelClient::new(worker).pure(9, 1)).await };
        let names: Vec<_> = tokio::spawn(broadcast).await??.into_iter().map(|(_, name)| name.ok()).collect();
        assert_eq!(names, [Some("w0".into()), None, Some("w2".into())]);
        let error = cluster.channel("role=none").broadcast(async |_| ()).await.expect_err("no worker");
        assert_eq!(error.kind(), ErrorKind::NoWorker);
        Ok(())
    });
}

#[test]
fn client_uses_the_strategy_of_its_registry() {
    let next = std::cell::Cell::new(0);
    let builder = TestCluster::builder().with_seed(1).with_workers(3, move |server| {
        let name = next.replace(next.get() + 1).to_string();
        server.service(ModelServer::new(Worker { name, log: Log::default(), free: std::sync::Arc::new(1.into()) }))
    });
    builder.run(async |cluster| {
        let registry = WorkerRegistry::new(cluster.membership().clone());
        let registry = registry.with_strategy(LoadBalancingStrategy::RoundRobin);
        let channel = ClusterClient::new(registry, cluster.node().client_config().build()?).channel("");
        channel.wait_for_workers(3).await?;
        let mut names = Vec::new();
        for id in 0..12 {
            names.push(ModelClient::new(channel.clone()).work(id, 1).await?);
        }
        assert!(names[0] != names[1] && names[..9] == names[3..], "{names:?}");
        Ok(())
    });
}

#[tokio::test]
async fn invalid_pools_are_named() {
    let server = || {
        let config = rpcnet::ServerConfig::without_port().build().expect("valid");
        Server::builder(config).register("Model.work", async |_| Ok(""))
    };
    for (server, text) in [
        (server().slots(0, ["Model"]), "from 1 to"),
        (server().slots(1, ["work"]), "has no `work`"),
        (server().slots(1, ["Model"]).slots(2, ["Model.work"]), "`Model.work` is in two pools"),
    ] {
        let error = server.start().await.expect_err("invalid");
        assert!(error.to_string().contains(text), "{error}");
    }
}
