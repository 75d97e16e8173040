//! A resumed stream keeps its slot, although all slots are in use and other calls wait.

use std::{error::Error, time::Duration};

use rpcnet::{CapturedMetadata, Metadata, ResponseStream, Slot, prelude::*, stream};
use rpcnet_cluster::{
    ClusterChannel, ClusterClient, DialIn, DialInWorkers, StaticWorkers, TestCluster, TestClusterBuilder, TestNode,
};
use tokio::{
    task::JoinHandle,
    time::{Instant, sleep, timeout},
};

const SECOND: Duration = Duration::from_secs(1);
const ITEM_INTERVAL: Duration = Duration::from_millis(20);
const DRAIN_PAUSE_MAX: Duration = Duration::from_millis(100);
const KILL_PAUSE_MAX: Duration = Duration::from_secs(3);
const WORKERS: [&str; 2] = ["a", "b"];
const DIRECTORS: [&str; 2] = ["first", "second"];

type Outcome<T = ()> = Result<T, Box<dyn Error>>;
type Items = ResponseStream<(u64, String), String>;

#[rpcnet::service]
trait Model {
    /// Yields numbers with the worker's name. Other work keeps the slot for `work_seconds`.
    #[rpc(resume = from)]
    async fn count(
        &self,
        from: u64,
        work_seconds: u32,
    ) -> Result<impl Stream<Item = Result<(u64, String), String>>, String>;
}

/// A client that leaves tickets to the test.
mod manual {
    use rpcnet::prelude::*;

    #[rpcnet::service]
    pub(super) trait Model {
        async fn count(
            &self,
            from: u64,
            work_seconds: u32,
        ) -> Result<impl Stream<Item = Result<(u64, String), String>>, String>;
    }
}

struct Worker(String);

impl Model for Worker {
    async fn count(
        &self,
        from: u64,
        work_seconds: u32,
    ) -> Result<impl Stream<Item = Result<(u64, String), String>>, String> {
        let slot = Slot::current();
        tokio::spawn(async move {
            sleep(work_seconds * SECOND).await;
            drop(slot);
        });
        Ok(stream::iter(from..).then(move |number| async move {
            sleep(ITEM_INTERVAL).await;
            Ok((number, self.0.clone()))
        }))
    }
}

#[derive(Clone, Copy, Default)]
struct Setup {
    dials_in: bool,
    connection_age_max: Option<Duration>,
}

impl Setup {
    /// Returns two directors, and two workers with one slot each.
    fn cluster(self) -> TestClusterBuilder {
        let mut cluster = TestCluster::builder();
        for (worker, director) in WORKERS.into_iter().zip(DIRECTORS) {
            cluster = cluster.with_node(worker, async move |node| self.run_worker(&node).await);
            cluster = cluster.with_node(director, async move |node| self.run_director(&node).await);
        }
        cluster
    }

    async fn run_worker(self, node: &TestNode) -> Outcome {
        let server = Server::builder(node.server_config().with_max_connection_age(self.connection_age_max).build()?);
        let server = server.service(ModelServer::new(Worker(node.name().into()))).slots(1, ["Model"]).start().await?;
        if self.dials_in {
            let worker = DialIn::new(node.name(), node.client_config().build()?);
            worker.with_director(node.addr_of("first")).with_director(node.addr_of("second")).start(&server)?;
        }
        node.serve(&server).await
    }

    async fn run_director(self, node: &TestNode) -> Outcome {
        let config = node.server_config().with_calls_to_clients(true).with_max_connection_age(self.connection_age_max);
        let dialed = DialInWorkers::new(|worker| Ok(worker.tags.clone()));
        let server = Server::builder(config.build()?).service(dialed.service());
        let workers = match self.dials_in {
            true => ClusterClient::new(dialed, node.client_config().build()?).channel(""),
            false => channel(node, WORKERS)?,
        };
        let server = server.service(ModelServer::forward(workers.clone())).start().await?;
        workers.ready().await?;
        node.serve(&server).await
    }
}

fn channel(node: &TestNode, names: [&str; 2]) -> Outcome<ClusterChannel> {
    let servers = StaticWorkers::from_targets(names.map(|name| node.addr_of(name)));
    Ok(ClusterClient::new(servers, node.client_config().build()?).channel(""))
}

async fn connect(cluster: &TestCluster, name: &str) -> Outcome<Client> {
    Ok(Client::connect(cluster.node().addr_of(name), cluster.node().client_config().build()?).await?)
}

/// Starts streams through the first director, for a client that can move them to the second one.
async fn start_at_first(cluster: &TestCluster, count: usize) -> Outcome<Vec<Items>> {
    cluster.kill("second").await;
    sleep(3 * SECOND).await;
    let directors = channel(cluster.node(), DIRECTORS)?;
    let mut streams = Vec::new();
    for _ in 0..count {
        streams.push(ModelClient::new(directors.clone()).count(0, 0).await?);
    }
    cluster.restart("second").await;
    directors.wait_for_workers(2).await?;
    sleep(15 * SECOND).await;
    Ok(streams)
}

/// Makes a call that waits for a slot with the highest priority, and would never release it.
async fn add_rival(cluster: &TestCluster, name: &str) -> Outcome<JoinHandle<Result<Items, CallError<String>>>> {
    let client = ModelClient::new(connect(cluster, name).await?).with_metadata(Metadata::from_priority(i8::MAX));
    Ok(tokio::spawn(client.with_timeout(1000 * SECOND).count(0, 0)))
}

/// Reads consecutive items for 6 s, and returns the longest pause.
fn follow(mut items: Items) -> JoinHandle<(Duration, Items)> {
    tokio::spawn(async move {
        let end = Instant::now() + 6 * SECOND;
        let mut longest = Duration::ZERO;
        let (mut previous, _) = items.next().await.expect("endless").expect("an item");
        while Instant::now() < end {
            let start = Instant::now();
            let item = timeout(10 * SECOND, items.next()).await.expect("the stream has lost its slot");
            longest = longest.max(start.elapsed());
            previous += 1;
            assert_eq!(item.expect("endless").expect("an item").0, previous);
        }
        (longest, items)
    })
}

async fn check_pauses(streams: Vec<Items>, fault: impl Future<Output = ()>, pause_max: Duration) -> Outcome {
    let readers: Vec<_> = streams.into_iter().map(follow).collect();
    sleep(SECOND).await;
    fault.await;
    for reader in readers {
        let (pause, items) = reader.await?;
        assert!(pause <= pause_max, "a pause of {pause:?}");
        assert!(items.resumptions() > 0);
    }
    Ok(())
}

#[test]
fn streams_keep_their_slots_when_their_director_drains() {
    for dials_in in [false, true] {
        Setup { dials_in, ..Setup::default() }.cluster().run(async |cluster| {
            let streams = start_at_first(&cluster, 2).await?;
            let _rivals = (add_rival(&cluster, "second").await?, add_rival(&cluster, "a").await?);
            check_pauses(streams, cluster.drain("first"), DRAIN_PAUSE_MAX).await
        });
    }
}

#[test]
fn streams_keep_their_slots_when_their_director_is_killed() {
    for dials_in in [false, true] {
        Setup { dials_in, ..Setup::default() }.cluster().run(async |cluster| {
            let streams = start_at_first(&cluster, 2).await?;
            let _rivals = (add_rival(&cluster, "second").await?, add_rival(&cluster, "a").await?);
            check_pauses(streams, cluster.kill("first"), KILL_PAUSE_MAX).await
        });
    }
}

#[test]
fn ticket_stays_valid_when_a_director_moves_the_stream() {
    Setup::default().cluster().run(async |cluster| {
        let mut streams = start_at_first(&cluster, 1).await?;
        let (_, worker) = streams[0].next().await.ok_or("no item")??;
        cluster.kill(&worker).await;
        sleep(5 * SECOND).await;
        let _rival = add_rival(&cluster, "second").await?;
        check_pauses(streams, cluster.drain("first"), DRAIN_PAUSE_MAX).await
    });
}

#[test]
fn stream_keeps_its_slot_when_connections_are_replaced() {
    for server in ["a", "first"] {
        Setup { connection_age_max: Some(3 * SECOND), ..Setup::default() }.cluster().run(async move |cluster| {
            cluster.kill("b").await;
            let items = ModelClient::new(connect(&cluster, server).await?).count(0, 0).await?;
            let _rival = add_rival(&cluster, "a").await?;
            check_pauses(vec![items], async {}, SECOND).await
        });
    }
}

/// Starts a stream in the only slot, and returns it with its ticket.
async fn start_manually(client: &Client, work_seconds: u32) -> Outcome<(Items, Metadata)> {
    let started = CapturedMetadata::new();
    let items =
        manual::ModelClient::new(client.clone()).with_response_metadata(&started).count(0, work_seconds).await?;
    Ok((items, started.get()))
}

async fn resume_manually(cluster: &TestCluster, server: &str, ticket: Metadata) -> Outcome<Items> {
    let client = manual::ModelClient::new(connect(cluster, server).await?).with_metadata(ticket);
    Ok(timeout(10 * SECOND, client.count(0, 0)).await??)
}

/// The clients in Python and TypeScript move streams in this way.
#[test]
fn stream_that_is_cancelled_after_a_go_away_keeps_its_slot() {
    Setup::default().cluster().run(async |cluster| {
        cluster.kill("b").await;
        let (items, ticket) = start_manually(&connect(&cluster, "first").await?, 0).await?;
        // Another call keeps the director running.
        let _rivals = (add_rival(&cluster, "first").await?, add_rival(&cluster, "second").await?);
        sleep(SECOND).await;
        let resume = async {
            sleep(SECOND).await;
            drop(items);
            sleep(SECOND).await;
            resume_manually(&cluster, "second", ticket).await
        };
        tokio::join!(cluster.drain("first"), resume).1.map(drop)
    });
}

#[test]
fn slot_is_free_at_once_after_a_cancellation_and_later_after_a_lost_connection() {
    for server in ["a", "first"] {
        Setup::default().cluster().run(async move |cluster| {
            cluster.kill("b").await;
            let config = cluster.node().client_config().with_timeout(5 * SECOND).build()?;
            let client = Client::connect(cluster.node().addr_of(server), config).await?;
            drop(start_manually(&client, 0).await?);
            let _stream = timeout(SECOND, start_manually(&client, 0)).await??;
            let mut rival = add_rival(&cluster, "a").await?;
            client.close().await;
            assert!(timeout(2 * SECOND, &mut rival).await.is_err());
            drop(timeout(2 * SECOND, rival).await???);
            Ok(())
        });
    }
}

#[test]
fn resumption_waits_for_lingering_work_and_releases_the_slot_at_its_end() {
    Setup::default().cluster().run(async |cluster| {
        let start = Instant::now();
        let (_items, ticket) = start_manually(&connect(&cluster, "a").await?, 5).await?;
        let rival = add_rival(&cluster, "a").await?;
        let resumed = resume_manually(&cluster, "a", ticket).await?;
        assert!(start.elapsed() >= 5 * SECOND && !rival.is_finished());
        drop(resumed);
        drop(timeout(2 * SECOND, rival).await???);
        Ok(())
    });
}

#[test]
fn wrong_ticket_neither_takes_a_slot_nor_passes_the_queue() {
    Setup::default().cluster().run(async |cluster| {
        cluster.kill("b").await;
        let (items, _) = start_manually(&connect(&cluster, "first").await?, 0).await?;
        let rival = add_rival(&cluster, "second").await?;
        let mut wrong = Metadata::new();
        wrong.insert("rpcnet-ticket", vec![7; 16])?;
        wrong.insert("rpcnet-ticket-only", "")?;
        let client = manual::ModelClient::new(connect(&cluster, "second").await?).with_metadata(wrong.clone());
        let waiting = tokio::spawn(client.with_timeout(100 * SECOND).count(0, 0));
        drop(follow(items).await?);
        let served = timeout(SECOND, rival).await???;
        assert!(!waiting.is_finished());
        drop(served);
        drop(waiting.await??);
        let refusal = resume_manually(&cluster, "a", wrong).await.err().ok_or("not refused")?;
        assert!(refusal.to_string().contains("no longer has a slot"), "{refusal}");
        Ok(())
    });
}
