//! Where the next attempt of a call goes: beside silent workers, after a key has moved, and after hosts have crashed.

use std::{error::Error, future::pending, time::Duration};

use bytes::Bytes;
use futures::{TryStreamExt, future::join_all, stream::FuturesUnordered};
use rpcnet::{ClientConfigBuilder, ErrorKind, Executed, prelude::*, stream};
use rpcnet_cluster::{
    ClusterChannel, ClusterClient, DialIn, DialInWorkers, NodeId, ServerBuilderExt, StaticWorkers, TestCluster,
    key_owners,
};
use tokio::{
    sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel},
    time::{Instant, sleep, timeout},
};

type Outcome<T = ()> = Result<T, Box<dyn Error>>;

const SECOND: Duration = Duration::from_secs(1);
const WORKERS: [&str; 4] = ["a", "b", "c", "d"];
const KEY: &str = "room/7";
const LARGE_BYTES: usize = 512 * 1024;

/// Each method reports its worker to the test when it starts.
#[rpcnet::service]
trait Rooms {
    /// Returns the worker's name after a second.
    #[rpc(idempotent, timeout = "20s")]
    async fn name(&self) -> String;
    /// Sends the worker's name, and stays open.
    #[rpc(resume = from)]
    async fn watch(&self, from: u32) -> impl Stream<Item = String>;
    async fn watch_once(&self) -> impl Stream<Item = String>;
    /// Sends a number every 8 s.
    async fn download(&self, parts: u32) -> impl Stream<Item = u32>;
    /// Never returns.
    async fn hold(&self, bytes: Bytes);
    /// Calls `Lobby.call_back` on the caller.
    async fn ask(&self) -> bool;
}

struct Worker {
    name: &'static str,
    starts: UnboundedSender<&'static str>,
}

impl Rooms for Worker {
    async fn name(&self) -> String {
        let _ = self.starts.send(self.name);
        sleep(SECOND).await;
        self.name.to_owned()
    }

    async fn watch(&self, _: u32) -> impl Stream<Item = String> {
        self.watch_once().await
    }

    async fn watch_once(&self) -> impl Stream<Item = String> {
        let _ = self.starts.send(self.name);
        stream::iter([self.name.to_owned()]).chain(stream::pending())
    }

    async fn download(&self, parts: u32) -> impl Stream<Item = u32> {
        stream::iter(0..parts).then(async |part| {
            sleep(8 * SECOND).await;
            part
        })
    }

    async fn hold(&self, _bytes: Bytes) {
        let _ = self.starts.send(self.name);
        pending().await
    }

    async fn ask(&self) -> bool {
        let director = Context::current().and_then(|call| call.caller()).expect("a director that serves");
        LobbyClient::new(director).call_back().await.unwrap_or(false)
    }
}

/// Runs `test` with the reports of the workers.
fn run(test: impl AsyncFnOnce(TestCluster, UnboundedReceiver<&'static str>) -> Outcome + 'static) {
    let (starts, started) = unbounded_channel();
    let workers = WORKERS.into_iter().fold(TestCluster::builder(), |cluster, name| {
        let starts = starts.clone();
        cluster.with_node(name, async move |node| {
            let server = Server::builder(node.server_config().build()?);
            let server = server.service(RoomsServer::new(Worker { name, starts: starts.clone() }));
            let config = node.cluster_config().with_tag("role", "room").build()?;
            let server = server.enable_cluster(config).start().await?;
            node.serve(&server).await
        })
    });
    workers.run(async move |cluster| test(cluster, started).await);
}

/// Returns a channel to a fixed list of the workers, from which no verdict of gossip removes them.
async fn listed(cluster: &TestCluster, config: ClientConfigBuilder) -> Outcome<ClusterChannel> {
    let targets = WORKERS.map(|name| cluster.node().addr_of(name).to_string());
    let source = StaticWorkers::from_targets(targets);
    let channel = ClusterClient::builder(source, config.build()?).start().channel("");
    channel.wait_for_workers(WORKERS.len()).await?;
    Ok(channel)
}

/// Pauses each worker at which a call starts, up to `pauses` of them. Returns the call's result, and its starts.
async fn call_while_workers_pause(
    cluster: &TestCluster,
    mut started: UnboundedReceiver<&'static str>,
    config: ClientConfigBuilder,
    pauses: usize,
) -> Outcome<(Result<String, RpcError>, Vec<&'static str>)> {
    let mut call = Box::pin(RoomsClient::new(listed(cluster, config).await?).name());
    let mut starts = Vec::new();
    loop {
        tokio::select! {
            result = &mut call => return Ok((result, starts)),
            Some(worker) = started.recv() => {
                starts.push(worker);
                if starts.len() <= pauses {
                    cluster.pause(worker).await;
                }
            }
        }
    }
}

#[test]
fn idempotent_call_starts_on_a_third_worker_beside_two_silent_ones() {
    run(async |cluster, started| {
        let (result, starts) = call_while_workers_pause(&cluster, started, cluster.node().client_config(), 2).await?;
        assert_eq!(starts.len(), 3);
        assert_eq!(result?, starts[2]);
        Ok(())
    });
}

#[test]
fn silent_workers_get_a_call_only_up_to_its_limit_of_attempts() {
    run(async |cluster, started| {
        let (result, starts) = call_while_workers_pause(&cluster, started, cluster.node().client_config(), 4).await?;
        assert_eq!((result.map_err(|error| error.kind()), starts.len()), (Err(ErrorKind::DeadlineExceeded), 3));
        Ok(())
    });
}

#[test]
fn call_stays_at_a_silent_worker_within_an_explicit_silence_timeout() {
    run(async |cluster, started| {
        let config = cluster.node().client_config().with_silence_timeout(30 * SECOND);
        let (result, starts) = call_while_workers_pause(&cluster, started, config, 2).await?;
        assert_eq!((result.map_err(|error| error.kind()), starts.len()), (Err(ErrorKind::DeadlineExceeded), 1));
        Ok(())
    });
}

/// Stops the owner of [`KEY`]. Returns a client for the key, that node, and the owner in its absence.
async fn without_owner(cluster: &TestCluster) -> Outcome<(RoomsClient<ClusterChannel>, String, String)> {
    let ids = WORKERS.map(|name| NodeId::new(name).expect("a name"));
    let owners = key_owners(KEY, &ids, 2);
    let rooms = cluster.channel("role=room");
    rooms.wait_for_workers(WORKERS.len()).await?;
    cluster.drain(owners[0].as_str()).await;
    cluster.membership().wait_for_departure(owners[0]).await?;
    sleep(2 * SECOND).await;
    Ok((RoomsClient::new(rooms.to_owner_of(KEY)), owners[0].to_string(), owners[1].to_string()))
}

#[test]
fn resumable_stream_follows_its_key_through_any_number_of_restarts() {
    run(async |cluster, _| {
        let (rooms, owner, substitute) = without_owner(&cluster).await?;
        let mut names = rooms.watch(0).await?;
        for _ in 0..4 {
            assert_eq!(timeout(10 * SECOND, names.try_next()).await??.as_ref(), Some(&substitute));
            sleep(3 * SECOND).await;
            cluster.restart(&owner).await;
            assert_eq!(timeout(10 * SECOND, names.try_next()).await??.as_ref(), Some(&owner));
            cluster.drain(&owner).await;
        }
        Ok(())
    });
}

#[test]
fn other_stream_ends_when_its_key_has_a_new_owner() {
    run(async |cluster, _| {
        let (rooms, owner, substitute) = without_owner(&cluster).await?;
        let mut names = rooms.watch_once().await?;
        assert_eq!(names.try_next().await?, Some(substitute));
        cluster.restart(&owner).await;
        assert!(timeout(29 * SECOND, names.next()).await.is_err(), "an item may still follow");
        let error = timeout(10 * SECOND, names.try_next()).await?.expect_err("the key has moved");
        assert!(error.to_string().contains(&format!("its key has a new owner, {owner}")), "{error}");
        assert_eq!(rooms.watch_once().await?.try_next().await?, Some(owner));
        Ok(())
    });
}

#[test]
fn download_by_key_completes_at_its_former_owner() {
    run(async |cluster, _| {
        let (rooms, owner, _) = without_owner(&cluster).await?;
        let parts = rooms.download(3).await?;
        cluster.restart(&owner).await;
        assert_eq!(parts.try_collect::<Vec<_>>().await?, [0, 1, 2]);
        assert_eq!(rooms.name().await?, owner);
        Ok(())
    });
}

#[test]
fn stream_that_keeps_sending_stays_at_a_former_owner_only_with_a_timeout() {
    run(async |cluster, _| {
        let (rooms, owner, _) = without_owner(&cluster).await?;
        let unlimited = rooms.download(15).await?.try_collect::<Vec<_>>();
        let limited = rooms.with_timeout(3600 * SECOND).download(15).await?.try_collect::<Vec<_>>();
        cluster.restart(&owner).await;
        let (unlimited, limited) = tokio::join!(unlimited, limited);
        let error = unlimited.expect_err("the key has moved").to_string();
        assert!(error.contains("give a long download a timeout"), "{error}");
        assert_eq!(limited?, Vec::from_iter(0..15));
        Ok(())
    });
}

#[test]
fn stream_by_key_stays_while_other_nodes_come_and_go() {
    run(async |cluster, _| {
        let (rooms, owner, substitute) = without_owner(&cluster).await?;
        let mut names = rooms.watch_once().await?;
        names.try_next().await?;
        for other in WORKERS.into_iter().filter(|name| *name != owner && *name != substitute) {
            cluster.drain(other).await;
            assert!(timeout(5 * SECOND, names.next()).await.is_err());
            cluster.restart(other).await;
            assert!(timeout(5 * SECOND, names.next()).await.is_err());
        }
        Ok(())
    });
}

#[test]
fn stream_that_keeps_crashing_its_hosts_ends_although_they_fall_silent() {
    for reboot in [3 * SECOND, 10 * SECOND, 60 * SECOND] {
        run(async move |cluster, mut started| {
            let rooms = cluster.channel("role=room");
            rooms.wait_for_workers(WORKERS.len()).await?;
            let read = async { RoomsClient::new(rooms).watch(0).await?.try_collect::<Vec<_>>().await };
            let (mut read, mut reboots, mut crashes) = (Box::pin(read), FuturesUnordered::new(), 0);
            let error = loop {
                tokio::select! {
                    result = &mut read => break result.expect_err("the stream is abandoned"),
                    Some(worker) = reboots.next() => cluster.restart(worker).await,
                    Some(worker) = started.recv() => {
                        sleep(SECOND / 10).await;
                        // The simulated network reports no closed ports.
                        cluster.kill(worker).await;
                        reboots.push(async move { sleep(reboot).await; worker });
                        crashes += 1;
                        assert!(crashes <= 5, "with reboots of {reboot:?}");
                    }
                }
            };
            assert!(error.to_string().contains("keeps losing its server"), "{error}");
            Ok(())
        });
    }
}

#[rpcnet::service]
trait Lobby {
    /// Sends a large request to a worker. Returns whether it was refused.
    async fn call_back(&self) -> bool;
}

impl Lobby for RoomsClient<ClusterChannel> {
    async fn call_back(&self) -> bool {
        let error = self.hold(vec![0; LARGE_BYTES].into()).await.expect_err("the handler never returns");
        (error.kind(), error.executed()) == (ErrorKind::Overloaded, Executed::No)
    }
}

#[test]
fn callback_through_a_cluster_client_does_not_wait_for_memory() {
    const BUDGET: usize = 8 * LARGE_BYTES;
    let cluster = TestCluster::builder().with_node("worker", async |node| {
        let config = ServerConfig::without_port().with_simulated_network();
        let config = config.with_max_message_size(2 * LARGE_BYTES).with_memory_budget(BUDGET).build()?;
        let worker = RoomsServer::new(Worker { name: "worker", starts: unbounded_channel().0 });
        let server = Server::builder(config).service(worker).start().await?;
        DialIn::new("worker", node.client_config().build()?).with_director(node.addr_of("test")).start(&server)?;
        node.serve(&server).await
    });
    cluster.run(async |cluster| {
        let (node, workers) = (cluster.node(), DialInWorkers::new(|worker| Ok(worker.tags.clone())));
        let director = Server::builder(node.server_config().with_calls_to_clients(true).build()?);
        let director = director.service(workers.service());
        let channel = ClusterClient::builder(workers, node.client_config().build()?).start().channel("");
        let rooms = RoomsClient::new(channel.clone());
        let _director = director.service(LobbyServer::new(rooms.clone())).start().await?;
        channel.ready().await?;

        let began = Instant::now();
        let asks = (0..2 * BUDGET / LARGE_BYTES).map(|_| timeout(5 * SECOND, rooms.ask()));
        let refused = join_all(asks).await.into_iter().filter(|ask| matches!(ask, Ok(Ok(true)))).count();
        assert!(refused >= BUDGET / LARGE_BYTES / 2, "{refused} were refused after {:?}", began.elapsed());
        Ok(())
    });
}
