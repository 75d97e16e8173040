//! Limits: calls beyond them are refused at once, without running the handler.

use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;
use rpcnet::{ErrorKind, Executed, Server, prelude::*};
use tokio::task::JoinSet;

use crate::common::{self, Event, connect, development, network, rpc, serve};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn too_large_request_is_not_sent() {
    let (_server, _observer, client) = serve(development().with_max_message_size(100_000)).await;
    let error = rpc(client.echo(vec![0; 200_000].into()).await);
    assert_eq!((error.kind(), error.executed()), (ErrorKind::MessageTooLarge, Executed::No));
    assert!(error.to_string().contains("100000"), "{error}");
    client.echo(vec![0; 90_000].into()).await.expect("within the limit");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn client_limit_applies_to_responses() {
    let (server, _observer, _client) = serve(development()).await;
    let config = network::client().with_max_message_size(1000).build().expect("a valid configuration");
    let client = common::ProbeClient::connect(server.local_addr(), config).await.expect("the server is there");
    let error = rpc(client.produce(2000).await);
    assert_eq!((error.kind(), error.executed()), (ErrorKind::MessageTooLarge, Executed::Yes));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn overloaded_server_refuses_calls_and_recovers() {
    let (server, mut observer, client) = serve(development().with_max_concurrent_calls(2)).await;
    let mut calls = JoinSet::new();
    for _ in 0..2 {
        calls.spawn(client.wait());
        observer.expect(Event::Started).await;
    }
    let error = rpc(connect(&server).await.wait().await);
    assert_eq!((error.kind(), error.executed()), (ErrorKind::Overloaded, Executed::No));
    calls.shutdown().await;
    observer.count(Event::Dropped, 2).await;
    common::until("there is room", || server.calls_in_flight() == 0).await;
    client.echo("again".into()).await.expect("a response");
}

#[test]
fn call_waits_at_the_connections_call_limit() {
    network::run(async {
        let (_server, mut observer, client) = serve(development().with_max_unary_calls_per_connection(1)).await;
        let first = tokio::spawn(client.wait_without_cancel());
        observer.expect(Event::Started).await;
        let second = tokio::spawn(client.echo("waits".into()));
        // This call expires before it is sent.
        let error = rpc(client.with_timeout(Duration::from_millis(30)).echo("hasty".into()).await);
        assert_eq!((error.kind(), error.executed()), (ErrorKind::DeadlineExceeded, Executed::No));
        observer.release(1);
        first.await.expect("no panic").expect("a response");
        assert_eq!(second.await.expect("no panic").expect("a response"), "waits");
    });
}

#[test]
fn streaming_calls_wait_at_their_limit_and_leave_streams_for_large_calls() {
    network::run(async {
        let (server, observer, _) = serve(development().with_max_streaming_calls_per_connection(2)).await;
        let config = network::client().with_max_streaming_calls_per_connection(3).build().expect("valid");
        let client = common::ProbeClient::connect(server.local_addr(), config).await.expect("the server is there");
        let open = [client.count(2).await.expect("a stream"), client.count(2).await.expect("a stream")];
        let error = rpc(client.with_timeout(common::SHORT_TIMEOUT).count(2).await);
        assert_eq!((error.kind(), error.executed()), (ErrorKind::DeadlineExceeded, Executed::No));
        let message = error.to_string();
        assert!(
            message.contains("2 concurrent streaming calls")
                && message.contains("with_max_streaming_calls_per_connection"),
            "{message}"
        );
        let large = Bytes::from(vec![7; 100_000]);
        assert_eq!(client.echo(large.clone()).await.expect("a response").len(), large.len());
        assert_eq!(client.produce(100_000).await.expect("a response").len(), large.len());
        let waits = tokio::spawn(client.count(2));
        observer.release(2);
        for stream in open {
            assert_eq!(stream.count().await, 2);
        }
        let _waited = waits.await.expect("no panic").expect("a stream, after another one has ended");
    });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn streaming_calls_do_not_count_towards_the_limit_of_unary_calls() {
    let (_server, mut observer, client) = serve(development().with_max_unary_calls_per_connection(1)).await;
    let unary = tokio::spawn(client.wait_without_cancel());
    observer.expect(Event::Started).await;
    let streams = [client.count(2).await.expect("a stream"), client.count(2).await.expect("a stream")];
    observer.release(3);
    for stream in streams {
        assert_eq!(stream.count().await, 2);
    }
    unary.await.expect("no panic").expect("a response");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn many_callers_share_few_call_ids() {
    let (_server, _observer, client) = serve(development().with_max_unary_calls_per_connection(3)).await;
    let mut calls = JoinSet::new();
    for call in 0..2000_u32 {
        let bytes = Bytes::copy_from_slice(&call.to_le_bytes());
        let answer = client.with_timeout(common::BULK_TIMEOUT).echo(bytes.clone());
        calls.spawn(async move { (bytes, answer.await) });
    }
    while let Some(call) = calls.join_next().await {
        let (sent, answer) = call.expect("no panic");
        assert_eq!(answer.expect("a response"), sent);
    }
}

// On one thread, all callers start together, and the system cannot pause only some of them.
#[tokio::test(flavor = "current_thread")]
async fn waiting_calls_are_not_starved() {
    const CALLS: usize = 300;
    let (_server, _observer, client) = serve(development().with_max_unary_calls_per_connection(3)).await;
    let completed: Arc<[AtomicUsize; 20]> = Arc::default();
    let mut callers = JoinSet::new();
    for caller in 0..completed.len() {
        let client = client.clone();
        let completed = Arc::clone(&completed);
        callers.spawn(async move {
            for _ in 0..CALLS {
                client.echo("again".into()).await.expect("a response");
                completed[caller].fetch_add(1, Ordering::Relaxed);
            }
        });
    }
    callers.join_next().await.expect("a caller").expect("no panic");
    // A starved caller would have its first turn only now.
    assert!(completed.iter().all(|calls| calls.load(Ordering::Relaxed) >= CALLS / 10), "{completed:?}");
    callers.join_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn duplicate_service_name_is_an_error() {
    let config = development().build().expect("a valid configuration");
    let (first, second) = (common::probe().0, common::probe().0);
    let error = Server::builder(config).service(first).service(second).start().await.expect_err("a duplicate name");
    assert_eq!(error.kind(), ErrorKind::Configuration);
    assert!(error.to_string().contains("`Probe`"), "{error}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn raw_handler_can_only_replace_another_raw_handler() {
    let config = development().build().expect("a valid configuration");
    let server = Server::builder(config.clone())
        .register("raw", |_| async { Ok("first") })
        .register("raw", |_| async { Ok("second") })
        .start()
        .await
        .expect("the second handler replaces the first one");
    assert_eq!(common::raw_client(&server).await.call("raw", "").await.expect("a response"), "second");
    let (service, _observer) = common::probe();
    let taken = Server::builder(config).service(service).register("Probe.echo", |_| async { Ok("raw") });
    assert_eq!(taken.start().await.expect_err("taken").kind(), ErrorKind::Configuration);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_error_names_the_port_in_use() {
    let (server, _observer, _client) = serve(development()).await;
    let config = development().with_bind_addr(server.local_addr()).build().expect("a valid configuration");
    let error = Server::builder(config).start().await.expect_err("taken");
    assert_eq!(error.kind(), ErrorKind::Io);
    assert!(error.to_string().contains(&server.local_addr().to_string()), "{error}");
}
