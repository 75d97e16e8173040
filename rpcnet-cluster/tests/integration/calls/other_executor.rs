//! A cluster client works on a thread without a tokio runtime.

use std::time::Duration;

use futures::{TryStreamExt as _, stream};

use super::executor::without_tokio;
use super::limited_workers::{Limit, client_of, workers};
use super::workers::{WorkClient, connected};

/// The hedged attempt is sent after half of this time.
const DEADLINE: Duration = Duration::from_secs(12);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn client_waits_for_workers_streams_broadcasts_and_closes() {
    let workers = workers(&[("a", Limit::Default)]).await;
    let cluster = client_of(&workers).0.start();
    without_tokio(async move {
        let channel = cluster.channel("");
        let client = WorkClient::new(channel.clone());
        assert_eq!(client.name().await.expect("a response"), "a");
        assert_eq!(client.sum(stream::iter([1, 2])).await.expect("a response"), 3);
        let doubled = client.double(stream::iter([1, 2])).await.expect("a stream");
        assert_eq!(doubled.try_collect::<Vec<_>>().await.expect("items"), [2, 4]);
        let names = channel.broadcast(|worker| WorkClient::new(worker).name()).await.expect("a worker");
        assert_eq!(names[0].1.as_ref().expect("a response"), "a");
        cluster.close().await;
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn small_and_large_calls_are_hedged() {
    let hedge = async |bytes| {
        let workers = workers(&[("a", Limit::Default), ("b", Limit::Default)]).await;
        let (builder, seen) = client_of(&workers);
        let cluster = builder.with_hedging(true).with_max_hedge_ratio(0.0).start();
        let client = connected(&cluster, "", 2).await.with_timeout(DEADLINE);
        workers[1].0.release(1);
        assert_eq!(without_tokio(client.wait_with(vec![0; bytes])).await.expect("hedged"), "b");
        assert_eq!(seen.now().hedges, 1);
    };
    tokio::join!(hedge(1), hedge(100_000));
}
