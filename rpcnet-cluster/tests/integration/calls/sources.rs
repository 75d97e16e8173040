//! Tests of worker sources: gossip, static lists, DNS and custom ones, and of the connections to their workers.

use std::{net::SocketAddr, time::Duration};

use super::workers::{
    EventCounter, WorkClient, WorkServer, Worker, client_config, connected, join, rpc, serve_at, serve_plain,
};
use crate::common::{config, network, reserved_addr, sees, start, until, within};
use rpcnet::{ErrorKind, Executed, Server, prelude::*};
use rpcnet_cluster::{
    __internal::{CallOutcome, membership::Time},
    ClusterClient, DnsWorkers, LoadBalancingStrategy, MemberState, StaticWorkers, Tags, WorkerInfo, WorkerRegistry,
    WorkerSink, WorkerSource,
};
use tokio::{
    io::copy_bidirectional,
    net::{TcpListener, TcpStream, UdpSocket},
    sync::watch,
    time::{Instant, timeout},
};

#[test]
fn filters_select_workers_by_tags() {
    network::run(async {
        let director = start(config("director")).await;
        let workers = ["one", "two"].map(Worker::new);
        let _servers = [
            join(&workers[0], &director, &[("zone", "eu")]).await,
            join(&workers[1], &director, &[("zone", "us")]).await,
        ];
        let cluster = ClusterClient::new(director, client_config());
        let all = connected(&cluster, "role=worker", 2).await;
        for (filter, name) in [("zone=eu", "one"), ("role=worker,zone!=eu", "two"), ("zone=us|asia", "two")] {
            let client = connected(&cluster, filter, 1).await;
            for _ in 0..5 {
                assert_eq!(client.name().await.expect("a response"), name, "{filter}");
            }
        }
        let raw = cluster.call_worker("Work.name", rmp(), "zone=eu").await.expect("a response");
        assert_eq!(raw.last(), Some(&b'e'), "{raw:?}");
        drop(all);
    });
}

/// Returns the encoded arguments for a method without arguments: an empty MessagePack map.
fn rmp() -> Vec<u8> {
    vec![0x80]
}

#[test]
fn no_call_fails_while_a_worker_shuts_down() {
    network::run(async {
        let director = start(config("director")).await;
        let workers = ["one", "two"].map(Worker::new);
        let servers = [join(&workers[0], &director, &[]).await, join(&workers[1], &director, &[]).await];
        let seen = EventCounter::new();
        let cluster = ClusterClient::builder(director.clone(), client_config()).with_observer(seen.clone()).start();
        let client = connected(&cluster, "role=worker", 2).await;
        let name = servers[0].cluster().local_node_id().clone();
        let (shutdown, ()) = tokio::join!(servers[0].shutdown(std::time::Duration::from_secs(10)), async {
            while director.view().known_node(&name).is_some_and(|node| node.is_member()) {
                client.name_once().await.expect("it goes elsewhere if it must");
            }
        });
        assert_eq!(shutdown, rpcnet::ShutdownOutcome::Complete);
        sees(&director, &name, MemberState::Left).await;
        seen.until("the worker to be removed", |seen| seen.removed.contains(&"one".to_owned())).await;
        assert_eq!(client.name().await.expect("a response"), "two");
    });
}

#[test]
fn worker_that_restarts_at_another_address_gets_calls_there() {
    network::run(async {
        let director = start(config("director")).await;
        let worker = Worker::new("one");
        let old = join(&worker, &director, &[]).await;
        let cluster = ClusterClient::new(director.clone(), client_config());
        let client = connected(&cluster, "role=worker", 1).await;
        assert_eq!(client.name().await.expect("a response"), "one");
        within("the server to stop", old.shutdown_now()).await;
        let new = join(&worker, &director, &[]).await;
        assert_ne!(old.local_addr(), new.local_addr());
        until("the new address", || cluster.all_workers().iter().any(|worker| worker.addr() == new.local_addr())).await;
        let client = connected(&cluster, "role=worker", 1).await;
        assert_eq!(client.name().await.expect("a response"), "one");
    });
}

#[test]
fn draining_worker_gets_no_new_calls() {
    network::run(async {
        let director = start(config("director")).await;
        let workers = ["one", "two"].map(Worker::new);
        let servers = [join(&workers[0], &director, &[]).await, join(&workers[1], &director, &[]).await];
        let cluster = ClusterClient::new(director.clone(), client_config());
        let client = connected(&cluster, "role=worker", 2).await;
        servers[0].cluster().set_draining(true);
        let is_draining = || cluster.all_workers().iter().any(|worker| worker.label() == "one" && worker.is_draining());
        until("the worker to drain", is_draining).await;
        let before = workers[0].begun();
        let mut spared = 0;
        while spared < 50 {
            spared = if client.name().await.expect("a response") == "two" { spared + 1 } else { 0 };
        }
        assert!(workers[0].begun() - before < 500, "a draining worker gets new calls");
    });
}

#[test]
fn workers_are_found_by_registry() {
    network::run(async {
        let director = start(config("director")).await;
        let worker = Worker::new("one");
        let _server = join(&worker, &director, &[]).await;
        let cluster = ClusterClient::new(WorkerRegistry::new(director), client_config());
        let client = connected(&cluster, "", 1).await;
        assert_eq!(client.name().await.expect("a response"), "one");
        assert_eq!(cluster.all_workers().len(), 1, "the director is no worker");
    });
}

#[test]
fn workers_are_found_in_static_list() {
    network::run(async {
        let workers = ["one", "two"].map(Worker::new);
        let servers = [serve_plain(&workers[0]).await, serve_plain(&workers[1]).await];
        let source: StaticWorkers = servers.iter().map(Server::local_addr).collect();
        let cluster = ClusterClient::new(source, client_config());
        let client = connected(&cluster, "", 2).await;
        let mut names = std::collections::HashSet::new();
        while names.len() < 2 {
            names.insert(client.name().await.expect("a response"));
        }
    });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn workers_are_found_by_dns_name() {
    let worker = Worker::new("one");
    let server = serve_at(&worker, ([127, 0, 0, 1], 0).into()).await;
    let name = format!("localhost:{}", server.local_addr().port());
    let source = DnsWorkers::new(&name).expect("a name and a port");
    let cluster = ClusterClient::new(source, client_config());
    let client = connected(&cluster, "", 1).await;
    assert_eq!(client.name().await.expect("a response"), "one");
    let found = cluster.all_workers();
    assert!(found.iter().any(|worker| worker.addr() == server.local_addr()), "{found:?}");
}

/// Starts a worker behind a proxy that forwards TCP and drops UDP. Returns the proxy's address.
async fn serve_behind_tcp_proxy(worker: &Worker) -> (Server, SocketAddr) {
    let config = network::server().with_tcp_fallback(true).build().expect("valid");
    let server = Server::builder(config).service(WorkServer::new(worker.clone())).start().await.expect("a free port");
    let (addr, upstream) = (reserved_addr(), server.local_addr());
    let (listener, udp) = (TcpListener::bind(addr).await.expect("free"), UdpSocket::bind(addr).await.expect("free"));
    tokio::spawn(async move {
        let _never_read = udp;
        while let (Ok((mut front, _)), Ok(mut back)) = (listener.accept().await, TcpStream::connect(upstream).await) {
            tokio::spawn(async move { copy_bidirectional(&mut front, &mut back).await });
        }
    });
    (server, addr)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn workers_without_udp_get_calls_over_tcp_and_fail_over() {
    let workers = ["one", "two"].map(Worker::new);
    let ((first, first_addr), (_second, second_addr)) =
        (serve_behind_tcp_proxy(&workers[0]).await, serve_behind_tcp_proxy(&workers[1]).await);
    let by_name = ClusterClient::new(DnsWorkers::new(&first_addr.to_string()).expect("an address"), client_config());
    assert_eq!(connected(&by_name, "", 1).await.name().await.expect("a response"), "one");

    let cluster = ClusterClient::new([first_addr, second_addr].into_iter().collect::<StaticWorkers>(), client_config());
    let client = connected(&cluster, "", 2).await;
    within("the server to stop", first.shutdown_now()).await;
    for _ in 0..20 {
        assert_eq!(client.name().await.expect("a response"), "two");
    }
}

/// A source whose workers are set by the test.
pub(crate) struct Fleet(pub(crate) watch::Receiver<Vec<WorkerInfo>>);

impl WorkerSource for Fleet {
    async fn run(mut self, workers: WorkerSink) {
        loop {
            let known = self.0.borrow_and_update().clone();
            workers.set(known);
            if self.0.changed().await.is_err() {
                return;
            }
        }
    }
}

pub(crate) fn info(server: &Server) -> WorkerInfo {
    WorkerInfo::at(server.local_addr())
}

/// A killed process is only detected after a timeout. Gossip may report its restart earlier.
#[test]
fn client_reconnects_when_the_source_reports_a_restart() {
    network::run(async {
        let worker = Worker::new("one");
        let server = serve_plain(&worker).await;
        let (updates, known) = watch::channel(vec![info(&server)]);
        let seen = EventCounter::new();
        let cluster = ClusterClient::builder(Fleet(known), client_config()).with_observer(seen.clone()).start();
        let client = connected(&cluster, "", 1).await;
        updates.send_modify(|known| known[0].generation += 1);
        seen.until("another connection", |seen| seen.connected.values().sum::<u32>() == 2).await;
        assert_eq!(client.name().await.expect("a response"), "one");
    });
}

#[test]
fn client_backs_off_if_the_generation_of_a_cluster_node_keeps_changing() {
    network::run(async {
        let worker = Worker::new("one");
        let server = serve_plain(&worker).await;
        let (updates, known) = watch::channel(vec![info(&server).as_node()]);
        let seen = EventCounter::new();
        let cluster = ClusterClient::builder(Fleet(known), client_config()).with_observer(seen.clone()).start();
        let _client = connected(&cluster, "", 1).await;
        let began = Instant::now();
        for connections in 2..=7 {
            updates.send_modify(|known| known[0].generation += 1);
            seen.until("another connection", |seen| seen.connected.values().sum::<u32>() == connections).await;
        }
        // The pauses are at least 10, 20, 40, 80, 160 and 320 ms long.
        assert!(began.elapsed() >= Duration::from_millis(600), "{:?}", began.elapsed());
    });
}

#[test]
fn calls_to_a_restarted_worker_are_retried_or_fail_immediately() {
    network::run(async {
        let workers = ["one", "two"].map(Worker::new);
        let servers = [serve_plain(&workers[0]).await, serve_plain(&workers[1]).await];
        let infos = [0, 1].map(|index| WorkerInfo::new(workers[index].id(), servers[index].local_addr()));
        let (updates, known) = watch::channel(infos.to_vec());
        let builder = ClusterClient::builder(Fleet(known), client_config());
        let cluster = builder.with_strategy(LoadBalancingStrategy::RoundRobin).start();
        let client = connected(&cluster, "", 2).await;
        // Each worker gets one idempotent call and one that is not idempotent.
        let repeatable = [client.wait(), client.wait()].map(tokio::spawn);
        until("the calls to arrive", || workers.iter().all(|worker| worker.begun() == 1)).await;
        let once = [client.wait_once(), client.wait_once()].map(tokio::spawn);
        until("the other calls to arrive", || workers.iter().all(|worker| worker.begun() == 2)).await;
        let streams = [client.double(rpcnet::stream::pending()).await, client.double(rpcnet::stream::pending()).await];
        let mut doubled = rpcnet::stream::select_all(streams.map(|stream| stream.expect("the stream starts")));

        updates.send_modify(|known| known[0].generation += 1);
        until("the idempotent calls to be retried", || workers[1].begun() == 3).await;
        workers[1].release(3);
        for call in repeatable {
            let answer = within("a response", call).await.expect("no panic");
            assert_eq!(answer.expect("the call succeeds"), "two");
        }
        let mut lost = Vec::new();
        for call in once {
            match within("an end", call).await.expect("no panic") {
                Ok(answer) => assert_eq!(answer, "two"),
                failed => lost.push(rpc(failed)),
            }
        }
        let stream = within("the end of a stream", doubled.next()).await.expect("an item");
        lost.push(rpc(stream));
        assert_eq!(lost.len(), 2);
        for error in lost {
            assert_eq!((error.kind(), error.worker()), (ErrorKind::Connection, Some("one")), "{error}");
            assert!(error.executed() != Executed::No && error.to_string().contains("has restarted"), "{error}");
        }
    });
}

/// The client is already connected to the restarted worker when the source reports the restart.
#[test]
fn calls_to_a_restarted_worker_survive_a_late_report_of_the_restart() {
    network::run(async {
        let worker = Worker::new("one");
        let server = serve_plain(&worker).await;
        let (updates, known) = watch::channel(vec![info(&server)]);
        let seen = EventCounter::new();
        let cluster = ClusterClient::builder(Fleet(known), client_config()).with_observer(seen.clone()).start();
        let client = connected(&cluster, "", 1).await;
        within("the server to stop", server.shutdown_now()).await;
        let _server = serve_at(&worker, server.local_addr()).await;
        seen.until("another connection", |seen| seen.connected.values().sum::<u32>() == 2).await;
        let call = tokio::spawn(client.wait_once());
        until("the call to arrive", || worker.begun() == 1).await;
        updates.send_modify(|known| known[0].generation += 1);
        seen.until("a third connection", |seen| seen.connected.values().sum::<u32>() == 3).await;
        worker.release(1);
        assert_eq!(within("a response", call).await.expect("no panic").expect("the call completes"), "one");
    });
}

#[test]
fn connection_is_closed_when_the_source_removes_the_worker() {
    network::run(async {
        let workers = ["one", "two"].map(Worker::new);
        let servers = [serve_plain(&workers[0]).await, serve_plain(&workers[1]).await];
        let (updates, known) = watch::channel(servers.iter().map(info).collect());
        let cluster = ClusterClient::new(Fleet(known), client_config());
        let client = connected(&cluster, "", 2).await;
        updates.send_replace(vec![info(&servers[1])]);
        servers[0].start_draining();
        within("the client to disconnect", servers[0].wait_for_in_flight()).await;
        assert_eq!(client.name().await.expect("a response"), "two");
        // The last known workers remain after the source has ended.
        drop(updates);
        assert_eq!(client.name().await.expect("a response"), "two");
    });
}

#[test]
fn worker_that_the_source_reports_again_is_probed_immediately() {
    network::run(async {
        let worker = Worker::new("one");
        let server = serve_plain(&worker).await;
        let (updates, known) = watch::channel(vec![info(&server)]);
        let seen = EventCounter::new();
        let cluster = ClusterClient::builder(Fleet(known), client_config()).with_observer(seen.clone()).start();
        let client = connected(&cluster, "", 1).await;
        // These failures open the circuit breaker until long after the test.
        let later = Time::ZERO + Duration::from_secs(1_000);
        (0..5).for_each(|_| cluster.all_workers()[0].begin_timed_call(later).end(later, CallOutcome::Failure));
        client.name().await.expect("there is no other worker");
        assert!(!cluster.all_workers()[0].is_healthy());
        updates.send_replace(Vec::new());
        seen.until("the worker to be removed", |seen| seen.removed.len() == 1).await;
        updates.send_replace(vec![info(&server)]);
        seen.until("another connection", |seen| seen.connected.values().sum::<u32>() == 2).await;
        client.name().await.expect("a response");
        assert!(cluster.all_workers()[0].is_healthy());
    });
}

#[test]
fn calls_fail_if_the_source_reports_no_workers() {
    network::run(async {
        let (updates, known) = watch::channel(Vec::new());
        let cluster = ClusterClient::new(Fleet(known), client_config());
        let client = WorkClient::new(cluster.channel(""));
        let error = rpc(within("an error", client.name()).await);
        assert_eq!(error.kind(), ErrorKind::NoWorker, "{error}");
        let worker = Worker::new("one");
        let server = serve_plain(&worker).await;
        updates.send_replace(vec![info(&server)]);
        within("a worker", cluster.channel("").ready()).await.expect("a valid filter");
        assert_eq!(client.name().await.expect("a response"), "one");
    });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn calls_wait_for_a_starting_worker() {
    let addr = reserved_addr();
    let builder = ClusterClient::builder(StaticWorkers::from_iter([addr]), client_config());
    let cluster = builder.with_connect_timeout(Duration::from_secs(10)).start();
    let client = WorkClient::new(cluster.channel(""));
    let mut early = tokio::spawn(client.name());
    assert!(timeout(Duration::from_millis(100), &mut early).await.is_err(), "its address is refused, and it waits");
    let worker = Worker::new("one");
    let _server = serve_at(&worker, addr).await;
    assert_eq!(within("a response", early).await.expect("no panic").expect("a name"), "one");
}

#[test]
fn workers_in_the_clients_zone_are_preferred() {
    network::run(async {
        let workers = ["far", "near"].map(Worker::new);
        let servers = [serve_plain(&workers[0]).await, serve_plain(&workers[1]).await];
        let infos = workers.iter().zip(&servers).map(|(worker, server)| {
            let mut info = WorkerInfo::new(worker.id(), server.local_addr());
            info.tags = Tags::default().with("zone", worker.id().as_str()).expect("a valid tag");
            info
        });
        let cluster = ClusterClient::builder(StaticWorkers::new(infos), client_config()).with_zone("near").start();
        let client = connected(&cluster, "", 2).await;
        for _ in 0..20 {
            assert_eq!(client.name().await.expect("a response"), "near");
        }
    });
}

/// A source that polls once an hour.
struct Polled(watch::Receiver<Vec<WorkerInfo>>);

impl WorkerSource for Polled {
    async fn run(self, workers: WorkerSink) {
        loop {
            workers.set(self.0.borrow().clone());
            workers.wait_for_refresh(Duration::from_secs(3600)).await;
        }
    }
}

#[test]
fn a_client_that_has_lost_its_worker_asks_the_source_again() {
    network::run(async {
        let [old, new] = ["old", "new"].map(Worker::new);
        let (old_server, new_server) = (serve_plain(&old).await, serve_plain(&new).await);
        let (published, source) = watch::channel(vec![WorkerInfo::new(old.id(), old_server.local_addr())]);
        let cluster =
            ClusterClient::builder(Polled(source), client_config()).with_connect_timeout(Duration::from_secs(20));
        let client = connected(&cluster.start(), "", 1).await;
        published.send_replace(vec![WorkerInfo::new(new.id(), new_server.local_addr())]);
        old_server.shutdown(Duration::from_secs(5)).await;
        assert_eq!(client.name().await.expect("a response"), "new");
    });
}

#[test]
fn the_error_says_why_a_source_has_no_workers() {
    network::run(async {
        let clients = [
            (ClusterClient::new(StaticWorkers::new([]), client_config()), "the list of `StaticWorkers` is empty"),
            (
                ClusterClient::new(start(config("alone")).await, client_config()),
                "knows no other member: check its seeds",
            ),
        ];
        for (cluster, reason) in clients {
            let error = cluster.call_worker("echo", "", "role=worker").await.expect_err("no worker");
            assert!(error.kind() == ErrorKind::NoWorker && error.to_string().contains(reason), "{error}");
        }
    });
}
