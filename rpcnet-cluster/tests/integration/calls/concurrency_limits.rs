//! Tests of calls to workers at their concurrency limit.

use std::{pin::pin, time::Duration};

use futures::{future::join_all, poll};
use rpcnet::{Executed, Server, prelude::*};

use super::limited_workers::{Limit, client_of, client_of_infos, describe, occupy, occupy_by, workers};
use super::workers::{Worker, client_config, connected, rpc};
use crate::common::{network, until, within};

/// Starts the workers `w00` to `w11`, each of which accepts one call per connection.
async fn twelve_workers() -> Vec<(Worker, Server)> {
    let names: Vec<_> = (0..12).map(|index| format!("w{index:02}")).collect();
    let limits: Vec<_> = names.iter().map(|name| (name.as_str(), Limit::OnePerConnection)).collect();
    workers(&limits).await
}

#[test]
fn call_refused_by_one_worker_waits_for_a_permit_of_another() {
    network::run(async {
        let workers = workers(&[("a", Limit::OnePerConnection), ("b", Limit::One)]).await;
        let _occupied = occupy(&workers[1]).await;
        let (builder, seen) = client_of(&workers);
        let cluster = builder.start();
        let client = connected(&cluster, "", 2).await;
        let _waits = occupy_by(&cluster, &workers[0].0).await;
        let call = tokio::spawn(client.name_once());
        seen.until("the other worker to refuse", |seen| seen.attempts == 1).await;
        workers[0].0.release(1);
        assert_eq!(within("a response", call).await.expect("no panic").expect("there is room again"), "a");
    });
}

#[test]
fn call_waits_for_a_permit_rather_than_using_a_draining_worker() {
    network::run(async {
        let workers = workers(&[("a", Limit::OnePerConnection), ("b", Limit::Default)]).await;
        let mut infos: Vec<_> = workers.iter().map(|(worker, server)| describe(worker, server.local_addr())).collect();
        infos[1].draining = true;
        let (builder, _) = client_of_infos(infos, client_config());
        let cluster = builder.start();
        let client = connected(&cluster, "", 2).await;
        let _waits = occupy_by(&cluster, &workers[0].0).await;
        let mut call = pin!(client.name());
        assert!(poll!(&mut call).is_pending());
        workers[0].0.release(1);
        assert_eq!(within("a response", call).await.expect("there is room again"), "a");
        assert_eq!(workers[1].0.begun(), 0);
    });
}

#[test]
fn call_waits_if_all_workers_are_at_their_limit() {
    network::run(async {
        let workers = twelve_workers().await;
        let (builder, _) = client_of(&workers);
        let cluster = builder.start();
        let client = connected(&cluster, "", workers.len()).await;
        let _waiting = join_all(workers.iter().map(|(worker, _)| occupy_by(&cluster, worker))).await;
        let mut call = pin!(client.name_once());
        assert!(poll!(&mut call).is_pending());
        workers.iter().for_each(|(worker, _)| worker.release(1));
        within("a response", call).await.expect("there is room again");
    });
}

#[test]
fn call_finds_the_only_free_worker_among_many() {
    network::run(async {
        let workers = twelve_workers().await;
        let (builder, _) = client_of(&workers);
        let cluster = builder.start();
        let client = connected(&cluster, "", workers.len()).await;
        // The client prefers these workers, and they outnumber the skipped workers that a call can remember.
        let _waiting = join_all(workers[..11].iter().map(|(worker, _)| occupy_by(&cluster, worker))).await;
        assert_eq!(within("a response", client.name_once()).await.expect("one worker is free"), "w11");
    });
}

#[test]
fn waiting_call_uses_the_first_worker_that_has_room_again() {
    network::run(async {
        let workers = workers(&[("a", Limit::OnePerConnection), ("b", Limit::OnePerConnection)]).await;
        let (builder, _) = client_of(&workers);
        let cluster = builder.start();
        let client = connected(&cluster, "", 2).await;
        let _waiting = join_all(workers.iter().map(|(worker, _)| occupy_by(&cluster, worker))).await;
        // The call skips the first worker and waits for the second one.
        let mut call = pin!(client.name());
        assert!(poll!(&mut call).is_pending());
        workers[0].0.release(1);
        assert_eq!(within("a response", call).await.expect("there is room again"), "a");
    });
}

#[test]
fn stream_uses_another_worker_instead_of_waiting_for_a_permit() {
    network::run(async {
        let workers = workers(&[("a", Limit::OnePerConnection), ("b", Limit::Default)]).await;
        let (builder, _) = client_of(&workers);
        let cluster = builder.start();
        let client = connected(&cluster, "", 2).await;
        let mut streams = Vec::new();
        for worker in ["a", "b"] {
            let mut items = within("the stream to start", client.count(0)).await.expect("there is room");
            assert_eq!(items.next().await.expect("an item").expect("a number"), (worker.to_owned(), 0));
            streams.push(items);
        }
    });
}

#[test]
fn interrupted_call_fails_without_waiting_for_a_reconnect() {
    network::run(async {
        let workers = workers(&[("a", Limit::Default)]).await;
        // With `wait_for_ready`, a call without an available worker waits for one.
        let config = network::client().with_wait_for_ready(true).build().expect("valid");
        let infos = workers.iter().map(|(worker, server)| describe(worker, server.local_addr())).collect();
        let (builder, seen) = client_of_infos(infos, config);
        // The client does not report a refused connection before this timeout, because the server may be starting.
        let cluster = builder.with_connect_timeout(Duration::from_secs(10)).start();
        let client = connected(&cluster, "", 1).await;
        let call = tokio::spawn(client.wait());
        until("the call to arrive", || workers[0].0.begun() == 1).await;
        workers[0].1.shutdown_now().await;
        let error = rpc(within("an error", call).await.expect("no panic"));
        assert_eq!((error.executed(), error.worker()), (Executed::Maybe, Some("a")), "{error}");
        // The call failed before the client knew that the worker is unreachable.
        assert_eq!(seen.now().unreachable, 0);
    });
}
