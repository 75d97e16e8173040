//! Immediate stop: no hangs, and the port is free afterwards.

use std::{
    collections::HashSet,
    net::SocketAddr,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use rpcnet::{Client, ErrorKind, Executed, RpcError, Server, channels::ConnectionState};
use tokio::task::JoinSet;

use crate::common::{self, Event, connect, development, network, own_addr, serve};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stop_cancels_calls_and_frees_the_port() {
    let (server, mut observer, client) = serve(development().with_bind_addr(own_addr())).await;
    let call = tokio::spawn(client.wait());
    observer.expect(Event::Started).await;
    server.shutdown_now().await;
    observer.expect(Event::Dropped).await;
    let error = call.await.expect("no panic").expect_err("the server is gone");
    let error = error.rpc_error().expect("no application error");
    assert_eq!((error.kind(), error.executed()), (ErrorKind::Connection, Executed::Maybe));
    let config = development().with_bind_addr(server.local_addr()).build().expect("a valid configuration");
    let again = Server::builder(config).service(common::probe().0).start().await.expect("the port is free");
    connect(&again).await.echo("again".into()).await.expect("a response");
}

#[test]
fn call_on_a_closed_connection_fails_without_being_sent() {
    network::run(async {
        let (server, _observer, _client) = serve(development().with_bind_addr(own_addr())).await;
        // This is long enough for the first connection to open, and for the second one to fail.
        let config = network::client().with_connect_timeout(Duration::from_secs(6));
        let client =
            Client::connect(server.local_addr(), config.build().expect("valid")).await.expect("the server is there");
        server.shutdown_now().await;
        let mut connection = client.watch_connection();
        while !matches!(connection.state(), ConnectionState::Disconnected(_)) {
            connection.changed().await.expect("the client lives");
        }
        let error = client.call("Probe.echo", "?").await.expect_err("the server is gone");
        assert_eq!((error.kind(), error.executed()), (ErrorKind::Connection, Executed::No));
    });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn calls_fail_after_the_clients_runtime_has_ended() {
    let (server, _observer, _client) = serve(development()).await;
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().expect("threads");
    let addr = server.local_addr();
    let client = runtime.spawn(async move {
        let config = network::client().build().expect("a valid configuration");
        common::ProbeClient::connect(addr, config).await.expect("the server is there")
    });
    let client = client.await.expect("no panic");
    runtime.shutdown_background();
    let error = client.wait().await.expect_err("no runtime");
    assert_eq!(error.rpc_error().map(|error| error.kind()), Some(ErrorKind::Connection));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn longest_timeout_does_not_panic() {
    let (_server, _observer, client) = serve(development()).await;
    client.with_timeout(Duration::MAX).echo("patient".into()).await.expect("a response");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stop_can_be_called_repeatedly() {
    let (server, _observer, _client) = serve(development()).await;
    tokio::join!(server.shutdown_now(), server.shutdown_now(), server.stopped());
    server.shutdown_now().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dropping_the_server_stops_it() {
    let (server, mut observer, client) = serve(development()).await;
    let call = tokio::spawn(client.wait());
    observer.expect(Event::Started).await;
    drop(server);
    observer.expect(Event::Dropped).await;
    call.await.expect("no panic").expect_err("the server is gone");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn several_io_threads_share_one_port() {
    let (server, _observer, _client) = serve(development().with_io_threads(3)).await;
    for _ in 0..12 {
        connect(&server).await.echo("anyone".into()).await.expect("a response");
    }
    server.shutdown_now().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn calls_run_exactly_once_across_server_restarts() {
    const CALLERS: usize = 64;
    const RESTARTS: usize = 5;
    let executed = Arc::new(Mutex::new(HashSet::new()));
    let start = async |addr: SocketAddr| {
        let executed = Arc::clone(&executed);
        let config = development().with_bind_addr(addr).build().expect("a valid configuration");
        let server = Server::builder(config).register("once", move |id| {
            let is_first = executed.lock().expect("no panic").insert(id.to_vec());
            async move { if is_first { Ok(id) } else { Err(RpcError::application("it ran twice")) } }
        });
        server.start().await.expect("the port is free")
    };
    let mut server = start(own_addr()).await;
    let config = network::client().build().expect("a valid configuration");
    let client = Client::connect(server.local_addr(), config).await.expect("the server is there");
    let done = Arc::new(AtomicBool::new(false));
    let mut callers = JoinSet::new();
    for caller in 0..CALLERS {
        let (client, done) = (client.clone(), Arc::clone(&done));
        callers.spawn(async move {
            let mut calls = 0;
            while !done.load(Ordering::Relaxed) {
                client.call("once", format!("{caller} {calls}")).await?;
                calls += 1;
            }
            Ok::<_, RpcError>(calls)
        });
    }
    let count = || executed.lock().expect("no panic").len();
    for _ in 0..RESTARTS {
        let before = count();
        common::until("calls are answered", || count() > before + CALLERS).await;
        server.shutdown_now().await;
        server = start(server.local_addr()).await;
    }
    done.store(true, Ordering::Relaxed);
    let calls: usize = callers.join_all().await.into_iter().map(|calls| calls.expect("no call fails")).sum();
    assert_eq!(calls, count());
}
