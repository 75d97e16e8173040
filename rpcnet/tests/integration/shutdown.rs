//! Graceful shutdown: calls in flight complete, new calls use another server, and the shutdown does not exceed its
//! timeout.

use std::time::Duration;

use futures::{StreamExt, TryStreamExt, future::join};
use rpcnet::{CallError, Context, ErrorKind, Executed, Identity, Server, ServerConfig, ShutdownOutcome};
use tokio::{task::JoinSet, time::timeout};

use crate::common::{
    self, Event, ProbeClient, ProbeError, TEST_TIMEOUT, connect, development, network,
    proxy::Proxy,
    raw_client, raw_client_over, rpc, serve,
    wire::{End, LANE, RawClient, request},
};

const PATIENT: Duration = Duration::from_secs(20);

/// A timeout that no test waits for.
const ENDLESS: Duration = Duration::from_secs(3600);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_calls_and_streams_in_flight_complete() {
    let (server, mut observer, client) = serve(development()).await;
    let clients = [client, connect(&server).await, connect(&server).await, connect(&server).await];
    let mut calls = JoinSet::new();
    for call in 0..CALLS {
        calls.spawn(clients[call % 4].wait_without_cancel());
    }
    let mut streams = JoinSet::new();
    for stream in 0..STREAMS {
        streams.spawn(stream_numbers(stream, clients[stream % 4].clone()));
    }
    observer.count(Event::Started, CALLS + STREAMS).await;
    let (ended, ()) = tokio::join!(server.shutdown(PATIENT), async {
        observer.release(CALLS + STREAMS);
    });
    assert_eq!(ended, ShutdownOutcome::Complete);
    while let Some(call) = calls.join_next().await {
        call.expect("no panic").expect("a response");
    }
    while let Some(numbers) = streams.join_next().await {
        let complete = [vec![1, 2, 3], vec![6], vec![1, 3, 6, 6]];
        let numbers = numbers.expect("no panic").expect("a complete stream");
        assert!(complete.contains(&numbers), "{numbers:?}");
    }
}

#[test]
fn endless_calls_are_cut_off_at_the_timeout() {
    network::run(async {
        const DEADLINE: Duration = Duration::from_secs(2);
        let (server, mut observer, client) = serve(development()).await;
        let mut calls = JoinSet::new();
        for _ in 0..CALLS {
            calls.spawn(client.wait());
        }
        let mut streams = JoinSet::new();
        for stream in 0..STREAMS {
            streams.spawn(stream_numbers(stream, client.clone()));
        }
        observer.count(Event::Started, CALLS + STREAMS).await;
        // The simulation tests check the exact time.
        let ended = timeout(TEST_TIMEOUT, server.shutdown(DEADLINE)).await.expect("the shutdown ends");
        assert!(matches!(ended, ShutdownOutcome::CutOff { calls: 1100, connections: 1, .. }), "{ended:?}");
        while let Some(call) = calls.join_next().await {
            let error = rpc(call.expect("no panic"));
            assert_eq!((error.kind(), error.executed()), (ErrorKind::Connection, Executed::Maybe));
        }
        while let Some(stream) = streams.join_next().await {
            let error = rpc(stream.expect("no panic"));
            assert_eq!(error.kind(), ErrorKind::Connection);
            assert_ne!(error.executed(), Executed::No);
        }
        observer.count(Event::Dropped, CALLS + STREAMS).await;
    });
}

const CALLS: usize = 1000;
const STREAMS: usize = 100;

/// Makes one of three streaming calls, and returns its result.
async fn stream_numbers(stream: usize, client: ProbeClient) -> Result<Vec<u32>, CallError<ProbeError>> {
    let numbers = rpcnet::stream::iter([1, 2, 3]);
    match stream % 3 {
        0 => client.count(3).await?.try_collect().await,
        1 => client.sum(numbers).await.map(|sum| vec![sum]),
        _ => client.sums(numbers).await?.try_collect().await,
    }
}

#[tokio::test(flavor = "current_thread")]
async fn calls_sent_before_reading_the_go_away_are_served() {
    let (server, observer, client) = serve(development()).await;
    observer.release(3);
    // The client's tasks share the thread, so they cannot read the go-away frame before these calls are sent. Outside a
    // task, a call would first let them read.
    let calls = tokio::spawn(async move {
        server.start_draining();
        let (echo, count, sum, sums) = tokio::join!(
            client.echo("late".into()),
            async { client.count(3).await?.try_collect::<Vec<_>>().await },
            client.sum(rpcnet::stream::iter([1, 2, 3])),
            async { client.sums(rpcnet::stream::iter([1, 2, 3])).await?.try_collect::<Vec<_>>().await },
        );
        assert_eq!(echo.expect("a response"), "late");
        assert_eq!(count.expect("a complete stream"), [1, 2, 3]);
        assert_eq!(sum.expect("a response"), 6);
        assert_eq!(sums.expect("a complete stream"), [1, 3, 6, 6]);
        server.wait_for_in_flight().await;
    });
    calls.await.expect("no panic");
}

#[tokio::test(flavor = "current_thread")]
async fn refused_streaming_call_moves_to_the_next_server() {
    let (old, _observer, _) = serve(development()).await;
    let (new, new_observer, _) = serve(development()).await;
    let proxy = Proxy::to(old.local_addr());
    let client = ProbeClient::new(raw_client_over(&proxy, network::client()).await);
    proxy.reroute(new.local_addr());
    new_observer.release(1);
    // In a task on one thread, the call is sent before the client reads the go-away frame, and the server refuses it.
    let call = async move { client.count(3).await?.try_collect::<Vec<_>>().await };
    let (_, numbers) = tokio::spawn(async move { join(old.shutdown_now(), call).await }).await.expect("no panic");
    assert_eq!(numbers.expect("from the new server"), [1, 2, 3]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn large_responses_are_complete_or_their_calls_never_ran() {
    const LENGTH: u32 = 3 << 20;
    let (server, _observer, _) = serve(development()).await;
    let config = network::client().with_connect_timeout(Duration::from_secs(6)).build().expect("valid");
    let client = ProbeClient::connect(server.local_addr(), config).await.expect("the server is there");
    let mut calls = JoinSet::new();
    for _ in 0..16 {
        calls.spawn(client.produce(LENGTH));
    }
    let ended = server.shutdown(PATIENT).await;
    assert_eq!(ended, ShutdownOutcome::Complete);
    while let Some(call) = calls.join_next().await {
        match call.expect("no panic") {
            Ok(answer) => assert_eq!(answer.len(), LENGTH as usize),
            Err(error) => assert_eq!(rpc(Err::<(), _>(error)).executed(), Executed::No),
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn idle_clients_do_not_delay_shutdown() {
    let (server, _observer, client) = serve(development()).await;
    let another = connect(&server).await;
    assert_eq!(timeout(TEST_TIMEOUT, server.shutdown(ENDLESS)).await, Ok(ShutdownOutcome::Complete));
    drop((client, another));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn draining_server_refuses_new_connections() {
    let (server, mut observer, client) = serve(development()).await;
    let call = tokio::spawn(client.wait_without_cancel());
    observer.expect(Event::Started).await;
    server.start_draining();
    let config = network::client().build().expect("valid");
    let error = rpcnet::Client::connect(server.local_addr(), config).await.expect_err("it is shutting down");
    assert_eq!((error.kind(), error.executed()), (ErrorKind::Connection, Executed::No));
    assert!(error.to_string().contains("shutting down"), "{error}");
    observer.release(1);
    call.await.expect("no panic").expect("a response");
    server.wait_for_in_flight().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_calls_use_the_next_server_while_the_old_one_drains() {
    let (old, mut old_observer, _) = serve(development()).await;
    let (new, mut new_observer, _) = serve(development()).await;
    let proxy = Proxy::to(old.local_addr());
    let raw = raw_client_over(&proxy, network::client()).await;
    let (mut connection, client) = (raw.watch_connection(), ProbeClient::new(raw));
    let first = tokio::spawn(client.wait_without_cancel());
    old_observer.expect(Event::Started).await;
    proxy.reroute(new.local_addr());
    let (ended, ()) = tokio::join!(old.shutdown(PATIENT), async {
        // Each call succeeds on one of the servers, regardless of when the go-away frame arrives.
        for _ in 0..50 {
            client.echo("anyone".into()).await.expect("a response");
        }
        connection.changed().await.expect("the client lives");
        let second = tokio::spawn(client.wait_without_cancel());
        new_observer.expect(Event::Started).await;
        new_observer.release(1);
        second.await.expect("no panic").expect("from the new server");
        old_observer.release(1);
        first.await.expect("no panic").expect("from the old server");
    });
    assert_eq!(ended, ShutdownOutcome::Complete);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn calls_waiting_for_a_permit_move_to_the_next_server() {
    let (old, mut observer, _) = serve(development().with_max_unary_calls_per_connection(1)).await;
    let (new, _new_observer, _) = serve(development()).await;
    let proxy = Proxy::to(old.local_addr());
    let client = ProbeClient::new(raw_client_over(&proxy, network::client()).await);
    let first = tokio::spawn(client.wait_without_cancel());
    observer.expect(Event::Started).await;
    let waiting = client.echo("next".into());
    tokio::pin!(waiting);
    assert!(futures::poll!(&mut waiting).is_pending(), "the server takes one call at a time");
    proxy.reroute(new.local_addr());
    old.start_draining();
    assert_eq!(waiting.await.expect("from the new server"), "next");
    observer.release(1);
    first.await.expect("no panic").expect("from the old server");
    old.wait_for_in_flight().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn earliest_timeout_applies_to_concurrent_shutdowns() {
    let (server, mut observer, client) = serve(development()).await;
    let _call = tokio::spawn(client.wait());
    observer.expect(Event::Started).await;
    let both = join(server.shutdown(ENDLESS), server.shutdown(Duration::from_millis(100)));
    let (patient, hasty) = timeout(TEST_TIMEOUT, both).await.expect("both end at the earlier timeout");
    assert!(matches!(patient, ShutdownOutcome::CutOff { .. }), "{patient:?}");
    assert!(matches!(hasty, ShutdownOutcome::CutOff { calls: 1, .. }), "{hasty:?}");
    assert_eq!(server.shutdown(PATIENT).await, ShutdownOutcome::Complete);
    assert_eq!(server.shutdown(Duration::ZERO).await, ShutdownOutcome::Complete);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn server_drains_after_the_shutdown_future_is_dropped() {
    let (server, mut observer, client) = serve(development()).await;
    let call = tokio::spawn(client.wait_without_cancel());
    observer.expect(Event::Started).await;
    assert!(futures::poll!(Box::pin(server.shutdown(PATIENT))).is_pending());
    observer.release(1);
    call.await.expect("no panic").expect("a response");
    server.wait_for_in_flight().await;
    server.shutdown_now().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn server_without_clients_shuts_down_at_once() {
    let (server, _observer, client) = serve(development()).await;
    drop(client);
    server.wait_for_in_flight().await;
    assert_eq!(server.shutdown(PATIENT).await, ShutdownOutcome::Complete);
    server.stopped().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unreachable_clients_do_not_delay_shutdown() {
    let (server, mut observer, client) = serve(development()).await;
    let proxy = Proxy::to(server.local_addr());
    let idle = raw_client_over(&proxy, network::client()).await;
    let busy = ProbeClient::new(raw_client_over(&proxy, network::client()).await);
    let _call = tokio::spawn(busy.wait());
    observer.expect(Event::Started).await;
    proxy.swallow(true);
    let outcome = server.shutdown(PATIENT).await;
    assert!(matches!(outcome, ShutdownOutcome::CutOff { calls: 1, connections: 1, .. }), "{outcome:?}");
    observer.expect(Event::Dropped).await;
    drop((client, idle));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn client_that_ignores_the_go_away_is_disconnected_after_its_responses() {
    let identity = Identity::self_signed(["localhost"]).expect("a name");
    let config = ServerConfig::builder().with_bind_addr("127.0.0.1:0").with_identity(identity.clone());
    let server = Server::builder(config.build().expect("a valid configuration"))
        .register("echo", |message| async move { Ok(message) })
        .start()
        .await
        .expect("a free port");
    let mut client = RawClient::connect(server.local_addr(), &identity).await;
    let mut lane = client.open(LANE, &request("echo", 0, b"?")).await;
    assert!(lane.read().await.ends_with(b"?"));
    assert_eq!(server.shutdown(PATIENT).await, ShutdownOutcome::Complete);
    // The normal end of the lane tells the client that requests without a response never ran. It can be read after the
    // connection was closed.
    assert_eq!(lane.read_to_end().await, (Vec::new(), End::Finished));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn handlers_can_detect_a_shutdown_and_end_early() {
    let server = Server::builder(development().build().expect("a valid configuration"))
        .register_streaming("subscribe", |_| async {
            let draining = Context::current().expect("a handler has a context").draining();
            Ok(rpcnet::stream::iter([Ok("first".into())]).chain(rpcnet::stream::pending()).take_until(draining))
        })
        .register("poll", |_| async {
            let context = Context::current().expect("a handler has a context");
            context.draining().await;
            Ok(context.is_draining().to_string())
        })
        .start()
        .await
        .expect("a free port");
    let client = raw_client(&server).await;
    let mut subscription = client.call_streaming("subscribe", rpcnet::stream::iter([])).await.expect("a stream");
    assert_eq!(subscription.next().await.expect("an item").expect("no failure"), "first");
    let (poll, ended) = tokio::join!(client.call("poll", ""), async {
        common::until("both calls run", || server.calls_in_flight() == 2).await;
        server.shutdown(PATIENT).await
    });
    assert_eq!(poll.expect("a response"), "true");
    let error = subscription.next().await.expect("the cut is reported").expect_err("no further item");
    assert_eq!(error.kind(), ErrorKind::Connection, "{error}");
    assert_eq!(ended, ShutdownOutcome::Complete);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stream_that_has_noticed_a_shutdown_is_complete_only_if_its_handler_says_so() {
    let monitor = std::sync::Arc::new(std::sync::OnceLock::<rpcnet::ServerMonitor>::new());
    let of_handler = monitor.clone();
    let server = Server::builder(development().build().expect("a valid configuration"))
        .register_streaming("rows", move |mut requests| {
            let monitor = of_handler.get().expect("a started server").clone();
            async move {
                let way = requests.next().await.expect("a request")?;
                let context = Context::current().expect("a handler has a context");
                Ok(rpcnet::stream::once(async move {
                    let other_task = monitor.clone();
                    tokio::spawn(async move { other_task.draining().await }).await.expect("no panic");
                    match &*way {
                        b"monitor" => monitor.draining().await,
                        b"flag" => assert!(context.is_draining()),
                        b"task" => tokio::spawn(context.draining()).await.expect("no panic"),
                        b"complete" => {
                            context.draining().await;
                            context.mark_stream_complete();
                        }
                        _ => {}
                    }
                    Ok(way)
                }))
            }
        })
        .start()
        .await
        .expect("a free port");
    monitor.get_or_init(|| server.monitor());
    let client = raw_client(&server).await;
    let mut streams = Vec::new();
    for (way, is_cut) in [("monitor", true), ("flag", true), ("task", true), ("complete", false), ("unaware", false)] {
        let rows = client.call_streaming("rows", rpcnet::stream::iter([way.into()])).await.expect("a stream");
        streams.push((way, is_cut, rows));
    }
    server.start_draining();
    for (way, is_cut, mut rows) in streams {
        assert_eq!(rows.next().await.expect("an item").expect("no failure"), way);
        assert_eq!(rows.next().await.map(|end| end.is_err()), is_cut.then_some(true), "{way}");
    }
}
