//! Tests of calls whose workers stop, drain, restart or become unreachable.

use std::time::Duration;

use super::workers::{EventCounter, WorkClient, Worker, client_config, connected, listed, rpc, serve_at, serve_plain};
use crate::common::{id, network, until, within};
use rpcnet::{ErrorKind, Executed, Server};
use rpcnet_cluster::{ClusterChannel, ClusterClient, LoadBalancingStrategy};
use tokio::task::JoinSet;

const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(15);

/// Starts workers named `w0`, `w1`, and so on.
async fn start_workers(size: usize) -> Vec<(Worker, Server)> {
    let mut workers = Vec::new();
    for index in 0..size {
        let worker = Worker::new(&format!("w{index}"));
        let server = serve_plain(&worker).await;
        workers.push((worker, server));
    }
    workers
}

async fn client_of(workers: &[(Worker, Server)]) -> (ClusterClient, WorkClient<ClusterChannel>, EventCounter) {
    let seen = EventCounter::new();
    let source = listed(workers.iter().map(|(worker, server)| (worker, server)));
    let builder = ClusterClient::builder(source, client_config()).with_observer(seen.clone());
    let cluster = builder.with_strategy(LoadBalancingStrategy::RoundRobin).start();
    let client = connected(&cluster, "", workers.len()).await;
    (cluster, client, seen)
}

/// Makes calls that wait at the workers, and returns when all have arrived.
async fn in_flight<T: Send + 'static>(
    workers: &[(Worker, Server)],
    calls: usize,
    make: impl Fn() -> std::pin::Pin<Box<dyn Future<Output = T> + Send>>,
) -> JoinSet<T> {
    let mut made = JoinSet::new();
    for _ in 0..calls {
        made.spawn(make());
    }
    until("all calls to arrive", || workers.iter().map(|(worker, _)| worker.begun()).sum::<usize>() == calls).await;
    made
}

#[test]
fn idempotent_calls_survive_the_death_of_their_worker() {
    network::run(async {
        const CALLS: usize = 40;
        let workers = start_workers(4).await;
        let (_cluster, client, seen) = client_of(&workers).await;
        let mut calls = in_flight(&workers, CALLS, || Box::pin(client.wait())).await;
        let lost = workers[0].0.begun();
        assert!(lost > 0, "some calls are at the worker that will stop");
        within("the server to stop", workers[0].1.shutdown_now()).await;
        until("the calls to be retried at other workers", || {
            workers[1..].iter().map(|(worker, _)| worker.begun()).sum::<usize>() >= CALLS
        })
        .await;
        workers.iter().for_each(|(worker, _)| worker.release(CALLS));
        while let Some(call) = within("a response", calls.join_next()).await {
            assert_ne!(call.expect("no panic").expect("the call succeeds"), "w0");
        }
        assert_eq!(seen.now().retries as usize, lost);
    });
}

#[test]
fn calls_that_may_have_run_are_not_retried_and_their_error_names_the_worker() {
    network::run(async {
        let workers = start_workers(2).await;
        let (_cluster, client, _) = client_of(&workers).await;
        let mut calls = in_flight(&workers, 2, || Box::pin(client.wait_once())).await;
        within("the server to stop", workers[0].1.shutdown_now()).await;
        let error = rpc(within("an error", calls.join_next()).await.expect("two calls").expect("no panic"));
        assert_eq!((error.kind(), error.executed()), (ErrorKind::Connection, Executed::Maybe));
        assert_eq!(error.worker(), Some("w0"), "{error}");
        assert_eq!(workers[1].0.begun(), 1);
        workers[1].0.release(1);
        within("the other", calls.join_next()).await.expect("one more").expect("no panic").expect("it is well");
    });
}

#[test]
fn disconnected_worker_gets_no_calls() {
    network::run(async {
        let workers = start_workers(2).await;
        let (_cluster, client, seen) = client_of(&workers).await;
        within("the server to stop", workers[0].1.shutdown_now()).await;
        seen.until("the worker to be disconnected", |seen| seen.disconnected.contains_key("w0")).await;
        for _ in 0..20 {
            assert_eq!(client.name_once().await.expect("there is another"), "w1");
        }
        assert_eq!(seen.now().attempts, 20, "no attempt failed");
    });
}

#[test]
fn no_call_fails_while_a_worker_drains() {
    network::run(async {
        const CALLS: usize = 30;
        let workers = start_workers(3).await;
        let (_cluster, client, _) = client_of(&workers).await;
        let mut waiting = in_flight(&workers, CALLS, || Box::pin(client.wait_once())).await;
        let (shutdown, ()) = tokio::join!(within("the shutdown", workers[0].1.shutdown(SHUTDOWN_TIMEOUT)), async {
            for _ in 0..20 {
                client.name_once().await.expect("it goes elsewhere");
            }
            workers.iter().for_each(|(worker, _)| worker.release(CALLS));
        });
        assert_eq!(shutdown, rpcnet::ShutdownOutcome::Complete);
        while let Some(call) = within("a response", waiting.join_next()).await {
            call.expect("no panic").expect("it ends where it began");
        }
    });
}

#[test]
fn no_call_fails_during_a_rolling_restart() {
    network::run(async {
        let mut workers = start_workers(3).await;
        let (_cluster, client, seen) = client_of(&workers).await;
        let stop = std::sync::Arc::new(tokio::sync::Semaphore::new(0));
        let load: Vec<_> = (0..8)
            .map(|_| {
                let (client, stop) = (client.clone(), std::sync::Arc::clone(&stop));
                tokio::spawn(async move {
                    let mut calls = 0_u32;
                    while !stop.is_closed() {
                        client.name_once().await?;
                        calls += 1;
                    }
                    Ok::<_, rpcnet::CallError<String>>(calls)
                })
            })
            .collect();
        for (index, (source, server)) in workers.iter_mut().enumerate() {
            let name = format!("w{index}");
            let before = seen.now().connected.get(&name).copied().unwrap_or_default();
            let addr = server.local_addr();
            assert_eq!(
                within("the shutdown", server.shutdown(SHUTDOWN_TIMEOUT)).await,
                rpcnet::ShutdownOutcome::Complete
            );
            *server = serve_at(source, addr).await;
            seen.until("the worker to reconnect", |seen| {
                seen.connected.get(&name).is_some_and(|times| *times > before)
            })
            .await;
        }
        stop.close();
        for task in load {
            assert!(task.await.expect("no panic").expect("no call has failed") > 0);
        }
    });
}

#[test]
fn calls_fail_immediately_while_all_workers_are_down() {
    network::run(async {
        let mut workers = start_workers(2).await;
        let (cluster, client, seen) = client_of(&workers).await;
        let addr = workers[0].1.local_addr();
        for (_, server) in &workers {
            within("the server to stop", server.shutdown_now()).await;
        }
        seen.until("both workers to be disconnected", |seen| seen.disconnected.len() == 2).await;
        let error = rpc(within("an error", client.name()).await);
        assert_eq!((error.kind(), error.executed()), (ErrorKind::NoWorker, Executed::No), "{error}");
        let asked = seen.now().attempts;
        for _ in 0..100 {
            assert_eq!(rpc(client.name().await).kind(), ErrorKind::NoWorker);
        }
        assert_eq!(seen.now().attempts, asked, "no attempt was made");
        workers[0].1 = serve_at(&workers[0].0, addr).await;
        within("a worker", cluster.channel("").ready()).await.expect("a valid filter");
        assert_eq!(client.name().await.expect("the worker to reconnect"), "w0");
    });
}

#[test]
fn calls_wait_for_the_first_connection_attempt() {
    network::run(async {
        let workers = start_workers(1).await;
        let cluster = ClusterClient::new(listed([(&workers[0].0, &workers[0].1)]), client_config());
        let client = WorkClient::new(cluster.channel(None));
        assert_eq!(within("a response", client.name()).await.expect("it waited"), "w0");
    });
}

#[test]
fn errors_distinguish_invalid_filters_from_missing_workers() {
    network::run(async {
        let workers = start_workers(1).await;
        let (cluster, _, _) = client_of(&workers).await;
        let error =
            within("an error", cluster.call_worker("Work.name", "", "zone=mars")).await.expect_err("no worker matches");
        assert_eq!(error.kind(), ErrorKind::NoWorker);
        assert!(error.to_string().contains("zone=mars"), "{error}");
        let error = within("an error", cluster.call_worker("Work.name", "", "zone=")).await.expect_err("no filter");
        assert_eq!((error.kind(), error.executed()), (ErrorKind::Configuration, Executed::No));
    });
}

#[test]
fn connections_close_when_the_client_and_its_channels_are_dropped() {
    network::run(async {
        let workers = start_workers(1).await;
        let (cluster, client, _) = client_of(&workers).await;
        drop(cluster);
        assert_eq!(client.name().await.expect("a channel is enough"), "w0");
        drop(client);
        workers[0].1.start_draining();
        within("the client to disconnect", workers[0].1.wait_for_in_flight()).await;
    });
}

#[test]
fn affinity_keeps_a_key_at_its_worker() {
    network::run(async {
        let workers = start_workers(4).await;
        let (cluster, _, _) = client_of(&workers).await;
        let client = WorkClient::new(cluster.channel("").with_affinity("user-7"));
        let name = client.name().await.expect("a response");
        for _ in 0..20 {
            assert_eq!(client.name().await.expect("a response"), name);
        }
        let (_, server) = workers.iter().find(|(worker, _)| id(&name) == worker.id()).expect("one of them");
        within("the server to stop", server.shutdown_now()).await;
        assert_ne!(client.name().await.expect("another one"), name);
    });
}
