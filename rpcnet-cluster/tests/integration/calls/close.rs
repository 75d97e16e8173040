//! Tests of closing a cluster client.

use std::{future::pending, pin::pin, time::Duration};

use futures::poll;
use rpcnet::{ErrorKind, Executed, Server, ShutdownOutcome};
use tokio::runtime::Runtime;

use super::limited_workers::{Limit, client_of, client_of_infos, describe, workers};
use super::workers::{WorkServer, Worker, connected, rpc};
use crate::common::{network, until, within};

#[test]
fn close_waits_for_calls_in_flight_and_rejects_new_ones() {
    network::run(async {
        let workers = workers(&[("a", Limit::Default), ("b", Limit::Default)]).await;
        let cluster = client_of(&workers).0.start();
        let client = connected(&cluster, "", 2).await;
        let call = tokio::spawn(client.wait_once());
        until("the call to arrive", || workers[0].0.begun() == 1).await;
        let mut closing = pin!(cluster.close());
        assert!(poll!(&mut closing).is_pending());
        let later = [
            rpc(client.name().await),
            rpc(client.sum(rpcnet::stream::iter([1])).await),
            cluster.call_worker("Work.name", "", "role=b").await.expect_err("a filter that is new"),
            cluster.channel("").ready().await.expect_err("no worker is connected"),
        ];
        for error in later {
            assert_eq!((error.kind(), error.executed()), (ErrorKind::Connection, Executed::No), "{error}");
            assert!(error.to_string().contains("the cluster client is closed"), "{error}");
        }
        workers[0].0.release(1);
        assert_eq!(within("a response", call).await.expect("no panic").expect("it ends where it began"), "a");
        // This would take 30 s if a connection were still in use.
        within("the client to close", closing).await;
        within("the second close", cluster.close()).await;
    });
}

#[test]
fn close_aborts_calls_that_exceed_its_timeout() {
    network::run(async {
        let workers = workers(&[("a", Limit::Default)]).await;
        let config = network::client().with_timeout(Duration::from_millis(50)).build().expect("valid");
        let infos = workers.iter().map(|(worker, server)| describe(worker, server.local_addr())).collect();
        let cluster = client_of_infos(infos, config).0.start();
        let client = connected(&cluster, "", 1).await.with_timeout(Duration::from_secs(60));
        let call = tokio::spawn(client.wait());
        until("the call to arrive", || workers[0].0.begun() == 1).await;
        within("the client to close", cluster.close()).await;
        let error = rpc(within("an error", call).await.expect("no panic"));
        assert_eq!((error.kind(), error.executed()), (ErrorKind::Connection, Executed::Maybe), "{error}");
    });
}

#[test]
fn close_waits_for_calls_at_workers_that_are_shutting_down() {
    network::run(async {
        let workers = workers(&[("a", Limit::Default)]).await;
        let (builder, seen) = client_of(&workers);
        let cluster = builder.start();
        let client = connected(&cluster, "", 1).await;
        let call = tokio::spawn(client.wait_once());
        until("the call to arrive", || workers[0].0.begun() == 1).await;
        workers[0].1.start_draining();
        seen.until("the worker to be released", |seen| !seen.disconnected.is_empty()).await;
        let mut closing = pin!(cluster.close());
        assert!(poll!(&mut closing).is_pending());
        tokio::task::yield_now().await;
        assert!(poll!(&mut closing).is_pending(), "a call is in flight");
        workers[0].0.release(1);
        assert_eq!(within("a response", call).await.expect("no panic").expect("it ends where it began"), "a");
        within("the client to close", closing).await;
    });
}

/// The owner of the client when the client's runtime ends.
#[derive(Clone, Copy, Debug)]
enum Held {
    /// Code outside of the runtime, such as a static variable.
    Outside,
    /// A task that still runs on the runtime.
    Inside,
    /// No owner: the client is dropped immediately before the runtime ends.
    DroppedBefore,
}

/// Ends the runtime of a connected client, as at the end of `main`. Checks that the client has sent its close frame
/// when the runtime is gone.
async fn end_runtime_of_client(held: Held) {
    // Without keep-alives and with this idle timeout, only a close frame can end the connection during the test.
    const IDLE_TIMEOUT: Duration = Duration::from_secs(600);
    let config = network::server().with_idle_timeout(IDLE_TIMEOUT).with_keep_alive_interval(None);
    let worker = Worker::new("a");
    let server = Server::builder(config.build().expect("valid")).service(WorkServer::new(worker.clone()));
    let server = server.start().await.expect("a free port");
    let config = network::client().with_idle_timeout(IDLE_TIMEOUT).build().expect("valid");
    let builder = client_of_infos(vec![describe(&worker, server.local_addr())], config).0;
    let client = std::thread::spawn(move || {
        let runtime = Runtime::new().expect("a runtime");
        let client = runtime.block_on(async {
            let client = builder.start();
            drop(connected(&client, "", 1).await);
            client
        });
        let client = match held {
            Held::Outside => Some(client),
            Held::Inside => {
                runtime.spawn(async move {
                    let _client = client;
                    pending::<()>().await;
                });
                None
            }
            Held::DroppedBefore => {
                drop(client);
                None
            }
        };
        drop(runtime);
        client
    });
    let client = tokio::task::spawn_blocking(|| client.join()).await.expect("no panic");
    let _client = client.expect("no panic");
    until(&format!("the worker to notice ({held:?})"), || server.monitor().load().connections == 0).await;
    assert_eq!(server.shutdown(Duration::from_secs(15)).await, ShutdownOutcome::Complete);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn connections_close_when_the_runtime_of_the_client_ends() {
    for held in [Held::Outside, Held::Inside, Held::DroppedBefore] {
        end_runtime_of_client(held).await;
    }
}
