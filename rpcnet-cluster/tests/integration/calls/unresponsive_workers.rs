//! Tests with workers that become unreachable: packets are dropped, or the port is closed.

use std::time::Duration;

use super::proxy::Proxy;
use super::workers::{EventCounter, WorkClient, Worker, client_config, connected, listed, rpc, serve_plain};
use crate::common::{network, until, within};
use rpcnet::{ErrorKind, Server};
use rpcnet_cluster::{ClusterChannel, ClusterClient, StaticWorkers, WorkerInfo};
use tokio::task::JoinSet;

/// Starts four workers, the first one behind a proxy.
async fn start_workers(hedging: bool) -> (Vec<(Worker, Server)>, Proxy, WorkClient<ClusterChannel>, EventCounter) {
    let mut workers = Vec::new();
    for index in 0..4 {
        let worker = Worker::new(&format!("w{index}"));
        let server = serve_plain(&worker).await;
        workers.push((worker, server));
    }
    let proxy = Proxy::to(workers[0].1.local_addr());
    let mut infos: Vec<_> =
        workers.iter().map(|(worker, server)| WorkerInfo::new(worker.id(), server.local_addr())).collect();
    infos[0].addr = proxy.addr();
    let seen = EventCounter::new();
    let builder = ClusterClient::builder(StaticWorkers::new(infos), client_config()).with_observer(seen.clone());
    let cluster = builder.with_hedging(hedging).start();
    let client = connected(&cluster, "", 4).await;
    (workers, proxy, client, seen)
}

/// Makes calls that wait at the workers, and returns when all have arrived.
async fn waiting(workers: &[(Worker, Server)], client: &WorkClient<ClusterChannel>, calls: usize) -> JoinSet<String> {
    let mut waiting = JoinSet::new();
    for _ in 0..calls {
        let call = client.wait();
        waiting.spawn(async move { call.await.expect("every call succeeds") });
    }
    until("all calls to arrive", || workers.iter().map(|(worker, _)| worker.begun()).sum::<usize>() == calls).await;
    assert!(workers[0].0.begun() > 0, "some calls are at the worker that becomes unreachable");
    waiting
}

async fn all_end_elsewhere(workers: &[(Worker, Server)], mut calls: JoinSet<String>, count: usize) {
    let elsewhere = || workers[1..].iter().map(|(worker, _)| worker.begun()).sum::<usize>();
    until("all calls to be retried at other workers", || elsewhere() >= count).await;
    workers[1..].iter().for_each(|(worker, _)| worker.release(count));
    while let Some(name) = within("a response", calls.join_next()).await {
        assert_ne!(name.expect("every call succeeds"), "w0");
    }
}

#[test]
fn calls_are_retried_if_packets_to_their_worker_are_dropped() {
    network::run(async {
        const CALLS: usize = 24;
        let (workers, proxy, client, seen) = start_workers(false).await;
        let calls = waiting(&workers, &client, CALLS).await;
        proxy.swallow(true);
        all_end_elsewhere(&workers, calls, CALLS).await;
        seen.until("the worker to be disconnected", |seen| seen.disconnected.contains_key("w0")).await;
        let attempts = seen.now().attempts;
        for _ in 0..20 {
            assert_ne!(client.name_once().await.expect("there are others"), "w0");
        }
        assert_eq!(seen.now().attempts, attempts + 20);
    });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn calls_are_retried_if_the_port_of_their_worker_is_closed() {
    const CALLS: usize = 24;
    let (workers, proxy, client, _) = start_workers(false).await;
    let calls = waiting(&workers, &client, CALLS).await;
    drop(proxy);
    all_end_elsewhere(&workers, calls, CALLS).await;
}

#[test]
fn unreachable_worker_gets_calls_again_after_reconnecting() {
    network::run(async {
        let (workers, proxy, client, seen) = start_workers(false).await;
        let calls = waiting(&workers, &client, 8).await;
        proxy.swallow(true);
        all_end_elsewhere(&workers, calls, 8).await;
        seen.until("the worker to be disconnected", |seen| seen.disconnected.contains_key("w0")).await;
        proxy.swallow(false);
        seen.until("the worker to reconnect", |seen| seen.connected.get("w0") == Some(&2)).await;
        let is_called = async { while client.name().await.expect("a response") != "w0" {} };
        within("the worker to get calls again", is_called).await;
    });
}

#[test]
fn hedged_calls_do_not_wait_for_an_unreachable_worker() {
    network::run(async {
        let (_workers, proxy, client, seen) = start_workers(true).await;
        // Collects enough latency samples for hedging.
        for _ in 0..400 {
            client.name().await.expect("a response");
        }
        let client = client.with_timeout(Duration::from_secs(15));
        proxy.swallow(true);
        let mut calls = JoinSet::new();
        for _ in 0..64 {
            calls.spawn(client.name());
        }
        while let Some(call) = within("a response", calls.join_next()).await {
            call.expect("no panic").expect("every call succeeds");
        }
        assert!(seen.now().hedges > 0, "{:?}", seen.now());
    });
}

#[test]
fn missed_deadline_names_the_worker_and_its_address() {
    network::run(async {
        let worker = Worker::new("one");
        let server = serve_plain(&worker).await;
        let cluster = ClusterClient::new(listed([(&worker, &server)]), client_config());
        let client = connected(&cluster, "", 1).await.with_timeout(Duration::from_secs(1));
        let error = rpc(within("the deadline", client.wait_once()).await);
        assert_eq!((error.kind(), error.worker()), (ErrorKind::DeadlineExceeded, Some("one")), "{error}");
        let expected = format!("Work.wait_once: at one: {} after ", server.local_addr());
        assert!(error.to_string().starts_with(&expected), "{error}");
    });
}

#[test]
fn calls_that_cannot_move_wait_for_a_silent_worker() {
    network::run(async {
        let [silent, other] = ["silent", "other"].map(Worker::new);
        let (server, other_server) = (serve_plain(&silent).await, serve_plain(&other).await);
        let proxy = Proxy::to(server.local_addr());
        let mut alone = WorkerInfo::new(silent.id(), proxy.addr());
        alone.tags = alone.tags.with("role", "alone").expect("a valid tag");
        let workers = StaticWorkers::new([alone, WorkerInfo::new(other.id(), other_server.local_addr())]);
        let (seen, config) = (EventCounter::new(), network::client().build().expect("valid"));
        let cluster = ClusterClient::builder(workers, config).with_observer(seen.clone()).start();
        let (client, _others) = (connected(&cluster, "role=alone", 1).await, connected(&cluster, "", 2).await);
        let calls = [tokio::spawn(client.wait_once()), tokio::spawn(client.wait())];
        until("the calls to arrive", || silent.begun() == 2).await;
        proxy.swallow(true);
        seen.until("the worker to be disconnected", |seen| seen.disconnected.contains_key("silent")).await;
        proxy.swallow(false);
        silent.release(2);
        for call in calls {
            assert_eq!(within("a response", call).await.expect("no panic").expect("a response"), "silent");
        }
        assert_eq!(silent.begun(), 2);
    });
}
