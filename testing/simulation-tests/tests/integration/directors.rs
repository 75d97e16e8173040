//! Callers of several directors, of which some have no worker. Workers are named after their director: `a-worker`.

use std::{
    error::Error,
    future::pending,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use futures::future::join_all;
use rpcnet::{Channel, Service, User, health::HealthClient, interceptors::RequestLog, prelude::*, stream};
use rpcnet_cluster::{
    ClusterChannel, ClusterClient, DialIn, DialInWorkers, LoadBalancingStrategy, StaticWorkers, TestCluster,
    TestClusterBuilder, TestNode,
};
use tokio::time::{sleep, timeout};

use crate::tokens::{MyTokens, TokensClient, TokensServer, expect};

type Outcome<T = ()> = Result<T, Box<dyn Error>>;

const SECOND: Duration = Duration::from_secs(1);

#[rpcnet::service]
trait Jobs {
    async fn once(&self) -> Result<(), String>;
    async fn upload(&self, parts: Streaming<u8>) -> Result<u64, String>;
    async fn endless(&self) -> Result<(), String>;
}

struct Worker;

impl Jobs for Worker {
    async fn once(&self) -> Result<(), String> {
        Ok(())
    }

    async fn upload(&self, parts: Streaming<u8>) -> Result<u64, String> {
        Ok(parts.count().await as u64)
    }

    async fn endless(&self) -> Result<(), String> {
        pending().await
    }
}

/// Returns a channel whose calls take turns among these hosts, and wait for one of them.
fn channel(node: &TestNode, hosts: &[&str]) -> Outcome<ClusterChannel> {
    let source = StaticWorkers::from_targets(hosts.iter().map(|host| node.addr_of(host).to_string()));
    let client = ClusterClient::builder(source, node.client_config().with_wait_for_ready(true).build()?);
    Ok(client.with_strategy(LoadBalancingStrategy::RoundRobin).start().channel(""))
}

async fn connect(node: &TestNode, host: &str) -> Outcome<Client> {
    Ok(Client::connect(node.addr_of(host), node.client_config().build()?).await?)
}

async fn work(node: TestNode) -> Outcome {
    let server = Server::builder(node.server_config().build()?).service(JobsServer::new(Worker));
    node.serve(&server.service(TokensServer::new(MyTokens(node.name().into()))).start().await?).await
}

async fn direct(node: &TestNode, workers: impl Channel) -> Outcome {
    let server = Server::builder(node.server_config().build()?)
        .service(JobsServer::forward(workers.clone()).with_interceptor(RequestLog::default()))
        .service(TokensServer::forward(workers));
    node.serve(&server.start().await?).await
}

/// The way from the director `a` to its worker.
#[derive(Clone, Copy, Debug)]
enum Way {
    Cluster,
    Intercepted,
    Client,
    SecondDirector,
}

const WAYS: [Way; 4] = [Way::Cluster, Way::Intercepted, Way::Client, Way::SecondDirector];

#[expect(clippy::print_stdout, reason = "a failed test shows which variant it has run")]
fn two_directors(way: Way) -> TestClusterBuilder {
    println!("{way:?}");
    TestCluster::builder()
        .with_node("a-worker", work)
        .with_node("b-worker", work)
        .with_node("inner", async |node| direct(&node, channel(&node, &["a-worker"])?).await)
        .with_node("b", async |node| direct(&node, channel(&node, &["b-worker"])?).await)
        .with_node("a", async move |node| match way {
            Way::Cluster => direct(&node, channel(&node, &["a-worker"])?).await,
            Way::Intercepted => {
                let workers = channel(&node, &["a-worker"])?.with_attempt_interceptor(RequestLog::default());
                direct(&node, workers.with_interceptor(RequestLog::default())).await
            }
            Way::Client => direct(&node, connect(&node, "a-worker").await?).await,
            Way::SecondDirector => direct(&node, channel(&node, &["inner"])?).await,
        })
}

async fn both_directors(cluster: &TestCluster) -> Outcome<ClusterChannel> {
    sleep(3 * SECOND).await;
    let directors = channel(cluster.node(), &["a", "b"])?;
    directors.wait_for_workers(2).await?;
    Ok(directors)
}

fn failure<T>(result: Result<T, CallError<String>>) -> (ErrorKind, Executed) {
    let error = result.map(drop).expect_err("a failure");
    let error = error.rpc_error().expect("no application error");
    (error.kind(), error.executed())
}

#[test]
fn calls_avoid_a_director_from_its_hello_until_it_has_a_worker() {
    for way in WAYS {
        two_directors(way).run(async |cluster| {
            sleep(3 * SECOND).await;
            cluster.drain("a-worker").await;
            let directors = both_directors(&cluster).await?;
            let jobs = JobsClient::new(directors.clone()).with_timeout(SECOND);
            for _ in 0..4 {
                assert_eq!(jobs.upload(stream::iter([1, 2])).await?, 2);
            }
            for _ in 0..4 {
                jobs.once().await?;
            }
            cluster.restart("a-worker").await;
            sleep(15 * SECOND).await;
            let tokens = TokensClient::new(directors);
            assert_ne!(tokens.name().await?, tokens.name().await?);
            Ok(())
        });
    }
}

#[test]
fn calls_wait_for_a_busy_director_instead_of_one_without_workers() {
    let cluster = TestCluster::builder()
        .with_node("b-worker", work)
        .with_node("a", async |node| direct(&node, channel(&node, &[])?).await)
        .with_node("b", async |node| {
            let server = Server::builder(node.server_config().build()?).slots(1, ["Jobs"]);
            node.serve(&server.service(JobsServer::forward(channel(&node, &["b-worker"])?)).start().await?).await
        });
    cluster.run(async |cluster| {
        let jobs = JobsClient::new(both_directors(&cluster).await?);
        for result in join_all((0..10).map(|_| jobs.once())).await {
            result?;
        }
        Ok(())
    });
}

#[test]
fn repeatable_calls_and_streams_leave_a_director_that_is_cut_off() {
    for way in WAYS {
        two_directors(way).run(async |cluster| {
            let tokens = TokensClient::new(both_directors(&cluster).await?);
            let mut first = tokens.count(None, 0).await?;
            let mut second = tokens.count(None, 0).await?;
            assert_ne!(expect(&mut first, 0..5).await, expect(&mut second, 0..5).await);
            cluster.partition(&["a-worker"]).await;
            let names = join_all([tokens.name(), tokens.name()]);
            let starts = join_all([tokens.quiet(0), tokens.quiet(0)]);
            let streams = join_all([expect(&mut first, 5..50), expect(&mut second, 5..50)]);
            let (names, starts, workers) = timeout(3 * SECOND, async { tokio::join!(names, starts, streams) }).await?;
            assert_eq!(names.into_iter().collect::<Result<Vec<_>, _>>()?, ["b-worker"; 2]);
            assert!(starts.iter().all(Result::is_ok));
            assert_eq!(workers, ["b-worker"; 2]);
            Ok(())
        });
    }
}

#[test]
fn stream_stays_with_its_only_director_while_the_worker_is_paused() {
    two_directors(Way::Cluster).run(async |cluster| {
        let mut stream = TokensClient::new(connect(cluster.node(), "a").await?).count(None, 0).await?;
        cluster.pause("a-worker").await;
        let resume = async {
            sleep(3 * SECOND).await;
            cluster.resume("a-worker").await;
        };
        tokio::join!(expect(&mut stream, 0..50), resume);
        assert_eq!(stream.resumptions(), 0);
        Ok(())
    });
}

#[test]
fn calls_wait_at_a_director_that_is_not_ready_until_a_worker_dials_in() {
    let cluster = TestCluster::builder().with_node("a", async |node| {
        let workers = DialInWorkers::new(|worker| Ok(worker.tags.clone()));
        let server =
            Server::builder(node.server_config().with_calls_to_clients(true).build()?).service(workers.service());
        let workers = ClusterClient::new(workers, node.client_config().with_wait_for_ready(true).build()?);
        let server = server.service(JobsServer::forward(workers.channel(""))).health("1").start().await?;
        server.add_worker_readiness_check();
        node.serve(&server).await
    });
    cluster.run(async |cluster| {
        let node = cluster.node();
        let director = channel(node, &["a"])?;
        let health = HealthClient::new(director.clone());
        let is_ready = async || match health.ready().await {
            Err(CallError::Application(_)) => Ok(false),
            result => result.map(|_| true),
        };
        let call = tokio::spawn(JobsClient::new(director).once());
        sleep(5 * SECOND).await;
        assert!(!is_ready().await?);
        let worker = Server::builder(ServerConfig::without_port().with_simulated_network().build()?);
        let worker = worker.service(JobsServer::new(Worker)).start().await?;
        DialIn::new("gpu", node.client_config().build()?).with_director(node.addr_of("a")).start(&worker)?;
        call.await??;
        assert!(is_ready().await?);
        worker.shutdown(SECOND).await;
        sleep(SECOND).await;
        assert!(!is_ready().await?);
        Ok(())
    });
}

#[test]
fn call_that_expires_on_its_way_to_the_worker_may_have_run() {
    for way in WAYS {
        two_directors(way).run(async |cluster| {
            sleep(3 * SECOND).await;
            let jobs = JobsClient::new(connect(cluster.node(), "a").await?).with_timeout(4 * SECOND);
            assert_eq!(failure(jobs.endless().await), (ErrorKind::DeadlineExceeded, Executed::Yes));
            cluster.partition(&["a-worker"]).await;
            let (unary, upload) = tokio::join!(jobs.once(), jobs.upload(stream::iter([1])));
            assert_eq!([failure(unary), failure(upload)], [(ErrorKind::DeadlineExceeded, Executed::Maybe); 2]);
            Ok(())
        });
    }
}

#[test]
fn director_that_stops_a_waiting_call_does_not_claim_that_it_has_run() {
    TestCluster::builder().run(async |cluster| {
        let director = Server::builder(cluster.node().server_config().build()?)
            .authenticate(async |_| Ok(User::named("ada").with_value(())))
            .service(JobsServer::forward(channel(cluster.node(), &[])?))
            .start()
            .await?;
        let mut credentials = rpcnet::Metadata::new();
        credentials.insert("authorization", "Bearer ada")?;
        let jobs = JobsClient::new(director.channel()).with_metadata(credentials);
        let failures = async || {
            let (unary, upload) = tokio::join!(jobs.once(), jobs.upload(stream::iter([1])));
            [failure(unary), failure(upload)]
        };
        let log_out = async {
            sleep(SECOND).await;
            director.disconnect_users(|&()| true);
        };
        assert_eq!(tokio::join!(failures(), log_out).0, [(ErrorKind::Unauthenticated, Executed::Maybe); 2]);
        let stop = async {
            sleep(SECOND).await;
            director.shutdown_now().await;
        };
        assert_eq!(tokio::join!(failures(), stop).0, [(ErrorKind::Connection, Executed::Maybe); 2]);
        Ok(())
    });
}

#[test]
fn lost_worker_costs_the_director_neither_connections_nor_calls() {
    two_directors(Way::Cluster).run(async |cluster| {
        let directors = both_directors(&cluster).await?;
        let client = connect(cluster.node(), "a").await?;
        let mut connection = client.watch_connection();
        let jobs = JobsClient::new(directors.clone());
        for _ in 0..40 {
            tokio::spawn(jobs.endless());
        }
        let call = tokio::spawn(JobsClient::new(client.clone()).endless());
        sleep(SECOND).await;
        cluster.restart("a-worker").await;
        assert_eq!(failure(call.await?), (ErrorKind::Connection, Executed::Maybe));
        assert!(timeout(SECOND / 2, connection.changed()).await.is_err(), "the client has reconnected");
        let tokens = TokensClient::new(directors);
        assert_ne!(tokens.name().await?, tokens.name().await?);
        Ok(())
    });
}

/// The update adds the service `Tokens`, which an updated client calls after each step.
#[test]
fn clients_directors_and_workers_can_be_updated_in_any_order() {
    let parts = ["client", "a", "a-worker"];
    for order in [[0, 1, 2], [0, 2, 1], [1, 0, 2], [1, 2, 0], [2, 0, 1], [2, 1, 0]] {
        let updated = parts.map(|_| Arc::new(AtomicBool::new(false)));
        let [is_client_new, is_director_new, is_worker_new] = updated.clone();
        let cluster = TestCluster::builder().with_node("a-worker", async move |node| {
            if is_worker_new.load(Ordering::SeqCst) {
                return work(node).await;
            }
            node.serve(&Server::builder(node.server_config().build()?).service(JobsServer::new(Worker)).start().await?)
                .await
        });
        let cluster = cluster.with_node("a", async move |node| {
            let workers = channel(&node, &["a-worker"])?;
            if is_director_new.load(Ordering::SeqCst) {
                return direct(&node, workers).await;
            }
            node.serve(
                &Server::builder(node.server_config().build()?).service(JobsServer::forward(workers)).start().await?,
            )
            .await
        });
        cluster.run(async move |cluster| {
            let director = channel(cluster.node(), &["a"])?;
            let tokens = TokensClient::new(director.clone());
            for part in order {
                JobsClient::new(director.clone()).once().await?;
                if is_client_new.load(Ordering::SeqCst) {
                    let failures = [failure(tokens.name().await), failure(tokens.quiet(0).await)];
                    assert_eq!(failures, [(ErrorKind::UnknownMethod, Executed::No); 2]);
                }
                updated[part].store(true, Ordering::SeqCst);
                if parts[part] != "client" {
                    cluster.drain(parts[part]).await;
                    sleep(SECOND).await;
                    cluster.restart(parts[part]).await;
                    sleep(3 * SECOND).await;
                }
            }
            assert_eq!(tokens.name().await?, "a-worker", "{order:?}");
            expect(&mut tokens.count(None, 0).await?, 0..2).await;
            Ok(())
        });
    }
}
