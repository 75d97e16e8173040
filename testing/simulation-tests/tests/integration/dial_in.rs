//! Workers that connect to their directors. The test's host is a director.

use std::{
    collections::BTreeSet,
    error::Error,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use rpcnet::{Metadata, prelude::*};
use rpcnet_cluster::{
    ClusterClient, DialIn, DialInWorkers, DnsWorkers, LoadBalancingStrategy, TestCluster, TestClusterBuilder, TestNode,
};
use tokio::time::{Instant, sleep};

use crate::tokens::{MyTokens, TokensClient, TokensServer, expect};

async fn start_worker(node: &TestNode, name: &str, director: &str) -> Result<Server, Box<dyn Error>> {
    let server = Server::builder(ServerConfig::without_port().with_simulated_network().build()?);
    let server = server.service(TokensServer::new(MyTokens(node.name().into()))).start().await?;
    let worker = DialIn::new(name, node.client_config().build()?).with_tag("role", "gpu");
    worker.with_director(node.addr_of(director)).start(&server)?;
    Ok(server)
}

fn workers(names: &[&str]) -> TestClusterBuilder {
    names.iter().fold(TestCluster::builder(), |cluster, name| {
        cluster.with_node(*name, async |node| node.serve(&start_worker(&node, node.name(), "test").await?).await)
    })
}

fn accept_all() -> DialInWorkers {
    DialInWorkers::new(|worker| Ok(worker.tags.clone()))
}

async fn start_director(
    node: &TestNode,
    workers: DialInWorkers,
    age_max: Option<Duration>,
) -> Result<(Server, ClusterClient), Box<dyn Error>> {
    let config = node.server_config().with_calls_to_clients(true).with_max_connection_age(age_max).build()?;
    let server = Server::builder(config).service(workers.service()).start().await?;
    let client = ClusterClient::builder(workers, node.client_config().build()?);
    Ok((server, client.with_strategy(LoadBalancingStrategy::RoundRobin).start()))
}

async fn names(client: &ClusterClient) -> Result<Vec<String>, Box<dyn Error>> {
    let (tokens, mut names) = (TokensClient::new(client.channel("role=gpu")), BTreeSet::new());
    for _ in 0..12 {
        names.insert(tokens.name().await?);
    }
    Ok(names.into_iter().collect())
}

async fn until(condition: impl Fn() -> bool) {
    while !condition() {
        sleep(Duration::from_millis(10)).await;
    }
}

#[test]
fn idle_worker_that_dies_is_avoided_and_can_return() {
    workers(&["a", "b", "c"]).run(async |cluster| {
        let (_server, client) = start_director(cluster.node(), accept_all(), None).await?;
        client.channel("role=gpu").wait_for_workers(3).await?;
        assert_eq!(names(&client).await?, ["a", "b", "c"]);
        cluster.kill("b").await;
        sleep(Duration::from_secs(11)).await;
        assert_eq!(client.channel("role=gpu").connected_count(), 2);
        let began = Instant::now();
        assert_eq!(names(&client).await?, ["a", "c"]);
        assert!(began.elapsed() < Duration::from_millis(200), "a call has waited for the dead worker");
        for _ in 0..2 {
            // The second time, the previous run still holds the name.
            let previous_run = client.all_workers()[1].info().generation;
            cluster.restart("b").await;
            sleep(Duration::from_secs(3)).await;
            assert_ne!(client.all_workers()[1].info().generation, previous_run);
            assert_eq!(client.channel("role=gpu").connected_count(), 3);
        }
        // A worker that has restarted gets few calls at first.
        sleep(Duration::from_secs(30)).await;
        assert_eq!(names(&client).await?, ["a", "b", "c"]);
        Ok(())
    });
}

#[test]
fn streams_move_between_workers_that_have_dialed_in() {
    workers(&["a", "b", "c"]).run(async |cluster| {
        let (_server, client) = start_director(cluster.node(), accept_all(), None).await?;
        client.channel("role=gpu").wait_for_workers(3).await?;
        let mut tokens = TokensClient::new(client.channel("role=gpu")).count(None, 0).await?;
        cluster.drain(&expect(&mut tokens, 0..20).await).await;
        cluster.kill(&expect(&mut tokens, 20..40).await).await;
        let last = expect(&mut tokens, 40..60).await;
        assert_eq!((tokens.resumptions(), names(&client).await?), (2, vec![last]));
        Ok(())
    });
}

#[test]
fn no_call_fails_while_the_only_worker_replaces_its_connections() {
    workers(&["a"]).run(async |cluster| {
        let (_server, client) = start_director(cluster.node(), accept_all(), Some(Duration::from_secs(2))).await?;
        client.channel("role=gpu").ready().await?;
        let mut tokens = TokensClient::new(client.channel("role=gpu")).count(None, 0).await?;
        for number in 0..800 {
            expect(&mut tokens, number..=number).await;
            TokensClient::new(client.channel("role=gpu")).name().await?;
        }
        assert!(tokens.resumptions() >= 3, "{}", tokens.resumptions());
        Ok(())
    });
}

#[test]
fn worker_that_has_timed_out_returns_after_a_partition_and_a_pause() {
    workers(&["a"]).run(async |cluster| {
        let workers = accept_all().with_timeout(Duration::from_millis(1500));
        let (_server, client) = start_director(cluster.node(), workers, None).await?;
        for is_paused in [false, true] {
            client.channel("role=gpu").ready().await?;
            if is_paused {
                cluster.pause("a").await
            } else {
                cluster.partition(&["a"]).await
            }
            sleep(Duration::from_secs(5)).await;
            let error = TokensClient::new(client.channel("")).name().await.expect_err("no worker");
            assert!(error.to_string().contains("no worker has dialed in"), "{error}");
            cluster.heal().await;
            cluster.resume("a").await;
            client.channel("role=gpu").ready().await?;
            assert_eq!(names(&client).await?, ["a"]);
        }
        Ok(())
    });
}

#[test]
fn worker_registers_with_every_director_and_again_after_their_restart() {
    let director = async |node: TestNode| {
        let (server, client) = start_director(&node, accept_all(), None).await?;
        let tokens = TokensClient::new(client.channel("role=gpu"));
        loop {
            let _ = (&server, tokens.with_timeout(Duration::from_secs(1)).name().await);
            sleep(Duration::from_millis(100)).await;
        }
    };
    TestCluster::builder().with_node("one", director).with_node("two", director).run(async |cluster| {
        let (node, calls) = (cluster.node(), Arc::new(parking_lot::Mutex::new(BTreeSet::new())));
        let seen = Arc::clone(&calls);
        let server = Server::builder(ServerConfig::without_port().with_simulated_network().build()?)
            .interceptor(move |_: &mut rpcnet::interceptors::Call| -> Result<(), RpcError> {
                seen.lock().extend(Context::current().and_then(|call| call.peer_addr()));
                Ok(())
            })
            .service(TokensServer::new(MyTokens("test".into())))
            .start()
            .await?;
        DialIn::new("worker", node.client_config().build()?)
            .with_tag("role", "gpu")
            .with_director(node.addr_of("one"))
            .with_directors(DnsWorkers::new("two:7443")?)
            .start(&server)?;
        assert!(server.readiness().is_err());
        for _ in 0..2 {
            calls.lock().clear();
            until(|| calls.lock().len() == 2).await;
            server.readiness()?;
            cluster.kill("one").await;
            cluster.kill("two").await;
            until(|| server.readiness().is_err()).await;
            cluster.restart("one").await;
            cluster.restart("two").await;
        }
        Ok(())
    });
}

#[test]
fn director_decides_the_tags_and_can_withdraw_them() {
    workers(&["a", "b"]).run(async |cluster| {
        let is_revoked = Arc::new(AtomicBool::new(false));
        let revoked = Arc::clone(&is_revoked);
        let workers = DialInWorkers::new(move |worker| match worker.name {
            "a" if revoked.load(Ordering::Relaxed) => Err("revoked".into()),
            "a" => Ok(worker.tags.clone()),
            _ => Ok(worker.tags.without("role")),
        });
        let (_server, client) = start_director(cluster.node(), workers, None).await?;
        client.channel("").wait_for_workers(2).await?;
        assert_eq!(names(&client).await?, ["a"]);
        is_revoked.store(true, Ordering::Relaxed);
        sleep(Duration::from_secs(1)).await;
        assert!(names(&client).await.is_err_and(|error| error.to_string().contains("no worker matches")));
        Ok(())
    });
}

#[test]
fn workers_stay_while_the_director_refuses_all_calls() {
    workers(&["a", "b"]).run(async |cluster| {
        let is_full = Arc::new(AtomicBool::new(false));
        let refuses = Arc::clone(&is_full);
        let limit = move |_: &mut rpcnet::interceptors::Call| match refuses.load(Ordering::Relaxed) {
            true => Err(RpcError::unauthenticated("the token has expired")),
            false => Ok(()),
        };
        let workers = accept_all();
        let server = Server::builder(cluster.node().server_config().with_calls_to_clients(true).build()?);
        let _server = server.interceptor(limit).service(workers.service()).start().await?;
        let client = ClusterClient::builder(workers, cluster.node().client_config().build()?);
        let client = client.with_strategy(LoadBalancingStrategy::RoundRobin).start();
        client.channel("").wait_for_workers(2).await?;
        is_full.store(true, Ordering::Relaxed);
        sleep(Duration::from_secs(60)).await;
        assert_eq!(names(&client).await?, ["a", "b"]);
        Ok(())
    });
}

#[test]
fn calls_stay_with_a_worker_for_the_silence_timeout_of_the_director() {
    workers(&["a", "b"]).run(async |cluster| {
        let workers = accept_all();
        let config = cluster.node().server_config().with_calls_to_clients(true);
        let server = Server::builder(config.with_silence_timeout(Duration::from_secs(60)).build()?);
        let _server = server.service(workers.service()).start().await?;
        let channel = ClusterClient::new(workers, cluster.node().client_config().build()?).channel("");
        channel.wait_for_workers(2).await?;
        let mut tokens = TokensClient::new(channel).count(None, 0).await?;
        let worker = expect(&mut tokens, 0..10).await;
        cluster.pause(&worker).await;
        let resume = async {
            sleep(Duration::from_secs(50)).await;
            cluster.resume(&worker).await;
        };
        let (last, ()) = tokio::join!(expect(&mut tokens, 10..100), resume);
        assert_eq!((last, tokens.resumptions()), (worker, 0));
        Ok(())
    });
}

#[test]
fn director_sees_the_current_token_of_a_worker() {
    TestCluster::builder().run(async |cluster| {
        let has_token =
            |token: &str| Context::current().is_some_and(|call| call.metadata().text("token") == Some(token));
        let workers = DialInWorkers::new(move |worker| match (has_token("old"), has_token("new")) {
            (true, _) => Ok(worker.tags.without("role")),
            (_, true) => Ok(worker.tags.clone()),
            _ => Err("no token".into()),
        });
        let (director, client) = start_director(cluster.node(), workers, None).await?;
        let renewed_at = Instant::now() + Duration::from_secs(3);
        let token = move || {
            let mut metadata = Metadata::default();
            metadata.insert("token", if Instant::now() < renewed_at { "old" } else { "new" }).expect("a valid entry");
            metadata
        };
        let server = Server::builder(ServerConfig::without_port().with_simulated_network().build()?).start().await?;
        let worker = DialIn::new("a", cluster.node().client_config().build()?).with_tag("role", "gpu");
        worker.with_metadata_from(token).with_director(cluster.node().addr_of("test")).start(&server)?;
        let peer = director.wait_for_peer(|_| true).await.ok_or("stopped")?;
        client.channel("role=gpu").ready().await?;
        assert!(peer.client.is_connected(), "the worker was dismissed");
        Ok(())
    });
}

#[test]
fn refused_worker_is_not_ready_and_knows_why() {
    workers(&["a"])
        .with_node("plain", async |node| {
            let server = Server::builder(node.server_config().build()?).service(accept_all().service());
            node.serve(&server.start().await?).await
        })
        .run(async |cluster| {
            let (_server, client) = start_director(cluster.node(), accept_all(), None).await?;
            client.channel("role=gpu").ready().await?;
            for (director, reason) in [("test", "another worker has this name"), ("plain", "with_calls_to_clients")] {
                let second = start_worker(cluster.node(), "a", director).await?;
                until(|| second.readiness().is_err_and(|error| error.to_string().contains(reason))).await;
                assert_eq!(names(&client).await?, ["a"]);
            }
            Ok(())
        });
}

#[test]
fn closing_the_cluster_client_leaves_the_connections_of_workers_open() {
    workers(&["a"]).run(async |cluster| {
        let (server, client) = start_director(cluster.node(), accept_all(), None).await?;
        client.channel("role=gpu").ready().await?;
        let peer = server.peers().remove(0);
        client.close().await;
        assert_eq!(TokensClient::new(peer.client).name().await?, "a");
        Ok(())
    });
}

#[test]
fn invalid_settings_are_errors_at_the_start() {
    TestCluster::builder().run(async |cluster| {
        let server = Server::builder(cluster.node().server_config().build()?).start().await?;
        let config = cluster.node().client_config().build()?;
        let worker = |name: &str| DialIn::new(name, config.clone());
        for (worker, expected) in [
            (worker("a"), "there is no director"),
            (worker("").with_director("test:1"), "DialIn::new"),
            (worker("a").with_director("test:1").with_tag("", "x"), "with_tag"),
            (worker("a").with_director("test"), "invalid address `test`"),
        ] {
            let error = worker.start(&server).expect_err(expected).to_string();
            assert!(error.contains(expected), "{error}");
        }
        Ok(())
    });
}

/// Returns a cluster with a device that serves the test's host, and neither makes calls nor sends keep-alives.
fn quiet_device() -> TestClusterBuilder {
    TestCluster::builder().with_time_limit(Duration::from_secs(40)).with_node("device", async |node| {
        let server = Server::builder(ServerConfig::without_port().with_simulated_network().build()?);
        let server = server.service(TokensServer::new(MyTokens("device".into()))).start().await?;
        let config = node.client_config().with_wait_for_ready(true).with_keep_alive_interval(None).build()?;
        let _client = server.connect(node.addr_of("test"), config).await?;
        node.serve(&server).await
    })
}

#[test]
fn paused_device_keeps_its_connection_and_its_calls() {
    quiet_device().run(async |cluster| {
        let (server, _) = start_director(cluster.node(), accept_all(), None).await?;
        let peer = server.wait_for_peer(|_| true).await.ok_or("stopped")?;
        let mut tokens = TokensClient::new(peer.client.clone()).count(None, 0).await?;
        expect(&mut tokens, 0..10).await;
        cluster.pause("device").await;
        until(|| !peer.client.is_connected()).await;
        let call = tokio::spawn(TokensClient::new(peer.client).name());
        sleep(Duration::from_secs(14)).await;
        assert_eq!(server.peers().len(), 1);
        cluster.resume("device").await;
        assert_eq!(call.await??, "device");
        expect(&mut tokens, 10..500).await;
        Ok(())
    });
}

#[test]
fn worker_with_two_connections_to_a_director_keeps_using_one() {
    let worker = async |node: TestNode| {
        let server = Server::builder(ServerConfig::without_port().with_simulated_network().build()?).start().await?;
        let worker = DialIn::new("a", node.client_config().build()?).with_director(node.addr_of("test"));
        worker.with_director("test:7443").start(&server)?;
        node.serve(&server).await
    };
    TestCluster::builder().with_time_limit(Duration::from_secs(20)).with_node("a", worker).run(async |cluster| {
        let (server, client) = start_director(cluster.node(), accept_all(), None).await?;
        until(|| server.peers().len() == 2).await;
        sleep(Duration::from_secs(1)).await;
        let addr = || client.all_workers()[0].addr();
        let first = addr();
        for _ in 0..500 {
            sleep(Duration::from_millis(5)).await;
            assert_eq!(addr(), first);
        }
        Ok(())
    });
}

#[test]
fn quiet_device_reconnects_when_the_hub_closes_its_connection() {
    quiet_device().run(async |cluster| {
        let (server, _) = start_director(cluster.node(), accept_all(), None).await?;
        server.wait_for_peer(|_| true).await.ok_or("stopped")?.client.close().await;
        let peer = server.wait_for_peer(|peer| peer.client.is_connected()).await.ok_or("stopped")?;
        assert_eq!(TokensClient::new(peer.client).name().await?, "device");
        Ok(())
    });
}
