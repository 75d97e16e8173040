//! Tests of streams that fail before their worker responds.

use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use futures::future::join_all;
use rpcnet::{CallError, ErrorKind, Executed, RpcError, Server, prelude::*};
use rpcnet_cluster::{ClusterChannel, ClusterClient, StaticWorkers, WorkerInfo};
use tokio::sync::Semaphore;

use super::limited_workers::ByName;
use super::workers::client_config;
use crate::common::{id, network, until, within};

#[rpcnet::service]
pub(crate) trait Feed {
    /// Returns the worker's name once the test releases the call.
    #[rpc(idempotent)]
    async fn feed(&self) -> Result<impl Stream<Item = Result<String, String>>, String>;
    /// Like `feed`, but not idempotent.
    async fn feed_once(&self) -> Result<impl Stream<Item = Result<String, String>>, String>;
}

#[derive(Clone)]
struct Feeder {
    name: &'static str,
    begun: Arc<AtomicUsize>,
    release: Arc<Semaphore>,
}

impl Feeder {
    fn begun(&self) -> usize {
        self.begun.load(Ordering::SeqCst)
    }

    async fn items(&self) -> Result<impl Stream<Item = Result<String, String>> + use<>, String> {
        self.begun.fetch_add(1, Ordering::SeqCst);
        self.release.acquire().await.map_err(|_| "closed")?.forget();
        Ok(rpcnet::stream::iter([Ok(self.name.to_owned())]))
    }
}

impl Feed for Feeder {
    async fn feed(&self) -> Result<impl Stream<Item = Result<String, String>>, String> {
        self.items().await
    }

    async fn feed_once(&self) -> Result<impl Stream<Item = Result<String, String>>, String> {
        self.items().await
    }
}

async fn feeders(names: &[&'static str]) -> Vec<(Feeder, Server)> {
    let mut feeders = Vec::new();
    for name in names {
        let feeder = Feeder { name, begun: Arc::default(), release: Arc::new(Semaphore::new(0)) };
        let server = Server::builder(network::server().build().expect("valid"));
        let server = server.service(FeedServer::new(feeder.clone())).start().await.expect("a free port");
        feeders.push((feeder, server));
    }
    feeders
}

async fn client_of(feeders: &[(Feeder, Server)]) -> (ClusterClient, FeedClient<ClusterChannel>) {
    let infos = feeders.iter().map(|(feeder, server)| WorkerInfo::new(id(feeder.name), server.local_addr()));
    let cluster = ClusterClient::builder(StaticWorkers::new(infos), client_config()).with_strategy(ByName).start();
    let channel = cluster.channel("");
    within("connections", channel.wait_for_workers(feeders.len())).await.expect("a valid filter");
    (cluster, FeedClient::new(channel))
}

fn failure<T>(result: Result<T, CallError<String>>) -> RpcError {
    result.err().expect("an error").rpc_error().expect("no application error").clone()
}

#[test]
fn idempotent_stream_is_restarted_if_its_worker_dies_before_responding() {
    network::run(async {
        let feeders = feeders(&["a", "b"]).await;
        let (_cluster, client) = client_of(&feeders).await;
        feeders[1].0.release.add_permits(1);
        let call = tokio::spawn(client.feed());
        until("the call to arrive", || feeders[0].0.begun() == 1).await;
        within("the server to stop", feeders[0].1.shutdown_now()).await;
        let mut items = within("the stream to start", call).await.expect("no panic").expect("it begins at the other");
        assert_eq!(items.next().await.expect("an item").expect("a name"), "b");
    });
}

#[test]
fn stream_that_is_not_idempotent_is_not_restarted_after_it_was_sent() {
    network::run(async {
        let feeders = feeders(&["a", "b"]).await;
        let (_cluster, client) = client_of(&feeders).await;
        let call = tokio::spawn(client.feed_once());
        until("the call to arrive", || feeders[0].0.begun() == 1).await;
        within("the server to stop", feeders[0].1.shutdown_now()).await;
        let error = failure(within("an error", call).await.expect("no panic"));
        assert_eq!((error.executed(), error.worker()), (Executed::Maybe, Some("a")), "{error}");
        assert_eq!(feeders[1].0.begun(), 0);
    });
}

#[test]
fn error_of_a_stream_that_failed_at_all_workers_reports_maybe_executed() {
    network::run(async {
        let feeders = feeders(&["a", "b"]).await;
        let (_cluster, client) = client_of(&feeders).await;
        let call = tokio::spawn(client.feed());
        for (feeder, server) in &feeders {
            until("the call to arrive", || feeder.begun() == 1).await;
            within("the server to stop", server.shutdown_now()).await;
        }
        let error = failure(within("an error", call).await.expect("no panic"));
        assert_eq!((error.executed(), error.worker()), (Executed::Maybe, Some("b")), "{error}");
    });
}

#[test]
fn streams_use_another_worker_if_a_connection_is_at_its_limit() {
    network::run(async {
        // More than the default limit of 1,024 concurrent streams per connection.
        const STREAMS: usize = 1_024 + 16;
        let feeders = feeders(&["a", "b"]).await;
        let (cluster, client) = client_of(&feeders).await;
        let streams: Vec<_> = (0..STREAMS).map(|_| tokio::spawn(client.feed_once())).collect();
        until("all calls to arrive", || feeders[0].0.begun() + feeders[1].0.begun() == STREAMS).await;
        let at_b = feeders[1].0.begun();
        assert!((1..STREAMS / 2).contains(&at_b), "{at_b}");
        // The first worker is at its limit, so the remaining streams went to the second worker.
        let under_way: usize = cluster.all_workers().iter().map(|worker| worker.in_flight()).sum();
        assert_eq!(under_way, STREAMS);
        streams.into_iter().for_each(|stream| stream.abort());
    });
}

#[test]
fn streams_waiting_for_a_permit_fail_when_the_worker_drains() {
    network::run(async {
        // More than the default limit of 1,024 concurrent streams per connection.
        const STREAMS: usize = 1_024 + 64;
        let feeders = feeders(&["a"]).await;
        let (_cluster, client) = client_of(&feeders).await;
        let mut streams: tokio::task::JoinSet<_> = (0..STREAMS).map(|_| client.feed_once()).collect();
        let is_full = || feeders[0].0.begun() == STREAMS - 64;
        until("the connection to be full", is_full).await;
        feeders[0].1.start_draining();
        // The waiting calls fail long before their deadline. The others continue until they are released.
        let error = within("an error", streams.join_next()).await.expect("there are many").expect("no panic");
        let error = failure(error);
        assert_eq!((error.kind(), error.executed()), (ErrorKind::Draining, Executed::No), "{error}");
    });
}

#[test]
fn worker_that_starts_no_stream_in_time_becomes_unhealthy() {
    network::run(async {
        let feeders = feeders(&["a"]).await;
        let (cluster, client) = client_of(&feeders).await;
        let client = client.with_timeout(Duration::from_secs(1));
        for error in within("failures", join_all((0..8).map(|_| client.feed()))).await {
            let error = failure(error);
            assert_eq!((error.kind(), error.worker()), (ErrorKind::DeadlineExceeded, Some("a")), "{error}");
        }
        assert!(!cluster.all_workers()[0].is_healthy());
    });
}
