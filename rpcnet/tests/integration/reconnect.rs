//! Reconnecting: calls that never ran are sent again, and others report that they may have run.

use std::time::Duration;

use futures::StreamExt as _;
use rpcnet::{Client, ClientConfigBuilder, ErrorKind, Executed, Server, ShutdownOutcome, channels::ConnectionState};

use crate::common::{self, Event, ProbeClient, development, network, proxy::Proxy, raw_client_over, rpc, serve};

/// A client with short timeouts that are still long enough for a server on a busy machine.
fn hasty() -> ClientConfigBuilder {
    network::client()
        .with_connect_timeout(Duration::from_secs(6))
        .with_reconnect_backoff(Duration::from_millis(5), Duration::from_millis(50))
}

async fn disconnected(client: &Client) {
    let mut connection = client.watch_connection();
    while !matches!(connection.state(), ConnectionState::Disconnected(_)) {
        connection.changed().await.expect("the client lives");
    }
}

#[test]
fn client_reconnects_to_a_restarted_server() {
    network::run(async {
        let (server, _observer, _) = serve(development().with_bind_addr(common::own_addr())).await;
        let addr = server.local_addr();
        let client = Client::connect(addr, hasty().build().expect("valid")).await.expect("the server is there");
        let probe = ProbeClient::new(client.clone());
        for _ in 0..3 {
            probe.echo("before".into()).await.expect("a response");
        }
        server.shutdown_now().await;
        disconnected(&client).await;
        assert!(!client.is_connected());
        let config = development().with_bind_addr(addr).build().expect("valid");
        let _again = Server::builder(config).service(common::probe().0).start().await.expect("the port is free");
        assert!(client.watch_connection().wait_until_connected().await);
        probe.echo("after".into()).await.expect("a response");
        assert!(client.is_connected() && client.connection_state().is_connected());
    });
}

#[test]
fn calls_wait_for_the_first_reconnection_attempt() {
    network::run(async {
        let (old, _, _) = serve(development()).await;
        let (new, _observer, _) = serve(development()).await;
        let proxy = Proxy::to(old.local_addr());
        let client = raw_client_over(&proxy, hasty()).await;
        let mut connection = client.watch_connection();
        proxy.reroute(new.local_addr());
        old.shutdown_now().await;
        let state = connection.changed().await.expect("the client lives");
        assert!(matches!(state, ConnectionState::Reconnecting(_) | ConnectionState::Connected), "{state:?}");
        ProbeClient::new(client).echo("patient".into()).await.expect("from the new server");
    });
}

#[test]
fn calls_fail_at_once_while_the_server_is_down() {
    network::run(async {
        let (server, _observer, _) = serve(development().with_bind_addr(common::own_addr())).await;
        let config = hasty().with_reconnect_backoff(Duration::from_secs(60), Duration::from_secs(60));
        let client = Client::connect(server.local_addr(), config.build().expect("valid")).await.expect("it is there");
        server.shutdown_now().await;
        disconnected(&client).await;
        let probe = ProbeClient::new(client.clone());
        for _ in 0..3 {
            let call = probe.echo("?".into());
            tokio::pin!(call);
            let std::task::Poll::Ready(result) = futures::poll!(&mut call) else { panic!("it waits") };
            let error = rpc(result);
            assert_eq!((error.kind(), error.executed()), (ErrorKind::Connection, Executed::No));
            assert!(error.to_string().contains(&server.local_addr().to_string()), "{error}");
        }
        assert!(!client.is_connected() && client.permanent_close_reason().is_none(), "it keeps trying");
    });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn fail_fast_does_not_wait_for_a_restart() {
    let (server, _observer, _) = serve(development().with_bind_addr(common::own_addr())).await;
    let addr = server.local_addr();
    let config = network::client().with_fail_fast(true).with_connect_timeout(Duration::from_hours(1));
    let client = Client::connect(addr, config.build().expect("valid")).await.expect("the server is there");
    server.shutdown_now().await;
    disconnected(&client).await;
    let probe = ProbeClient::new(client.clone());
    let std::task::Poll::Ready(result) = futures::poll!(Box::pin(probe.echo("?".into()))) else { panic!("it waits") };
    let error = rpc(result);
    assert_eq!((error.kind(), error.executed()), (ErrorKind::Connection, Executed::No));
    let config = development().with_bind_addr(addr).build().expect("valid");
    let _again = Server::builder(config).service(common::probe().0).start().await.expect("the port is free");
    assert!(client.watch_connection().wait_until_connected().await);
    probe.echo("after".into()).await.expect("a response");
}

#[test]
fn wait_for_ready_waits_for_the_server_or_the_deadline() {
    network::run(async {
        let (server, _observer, _) = serve(development().with_bind_addr(common::own_addr())).await;
        let addr = server.local_addr();
        let config = hasty().with_wait_for_ready(true).build().expect("valid");
        let client = Client::connect(addr, config).await.expect("the server is there");
        server.shutdown_now().await;
        disconnected(&client).await;
        let probe = ProbeClient::new(client);
        let error = rpc(probe.with_timeout(common::SHORT_TIMEOUT).echo("hasty".into()).await);
        assert_eq!((error.kind(), error.executed()), (ErrorKind::DeadlineExceeded, Executed::No));
        assert!(error.to_string().contains(" s waiting for a connection)"), "{error}");
        let waiting = probe.echo("patient".into());
        tokio::pin!(waiting);
        assert!(futures::poll!(&mut waiting).is_pending());
        let config = development().with_bind_addr(addr).build().expect("valid");
        let _again = Server::builder(config).service(common::probe().0).start().await.expect("the port is free");
        assert_eq!(waiting.await.expect("a response"), "patient");
    });
}

#[test]
fn connect_waits_for_the_server_with_wait_for_ready() {
    network::run(async {
        let addr = common::own_addr();
        let config = hasty().with_wait_for_ready(true).build().expect("valid");
        let connecting = tokio::spawn(Client::connect(addr, config));
        // During this time, the first attempt fails, because no server is running.
        tokio::time::sleep(Duration::from_millis(300)).await;
        assert!(!connecting.is_finished());
        let config = development().with_bind_addr(addr).build().expect("valid");
        let _server = Server::builder(config).service(common::probe().0).start().await.expect("the port is free");
        let client = connecting.await.expect("no panic").expect("the server is there now");
        ProbeClient::new(client).echo("hello".into()).await.expect("a response");
    });
}

#[test]
fn connect_with_wait_for_ready_succeeds_over_a_slow_network() {
    network::run(async {
        let (server, _observer, _) = serve(development()).await;
        // Connecting takes two round trips of 1 s. Only the first attempt has enough time: later ones end after 1.5 s.
        let proxy = Proxy::lossy(server.local_addr(), 0.0, Duration::from_millis(500));
        raw_client_over(&proxy, hasty().with_wait_for_ready(true).with_connect_timeout(common::TEST_TIMEOUT)).await;
    });
}

#[test]
fn connect_with_wait_for_ready_fails_after_the_connect_timeout() {
    network::run(async {
        let config = hasty().with_wait_for_ready(true).with_connect_timeout(Duration::from_millis(500));
        let start = tokio::time::Instant::now();
        let addr = common::own_addr();
        let error = Client::connect(addr, config.build().expect("valid")).await.expect_err("no server is there");
        assert!(start.elapsed() >= Duration::from_millis(500), "{:?}", start.elapsed());
        assert_eq!((error.kind(), error.executed()), (ErrorKind::Connection, Executed::No));
        assert!(error.to_string().contains(&addr.to_string()), "{error}");
    });
}

#[test]
fn only_idempotent_calls_are_resent_after_a_lost_connection() {
    network::run(async {
        let (old, mut old_observer, _) = serve(development()).await;
        let (new, mut new_observer, _) = serve(development()).await;
        let proxy = Proxy::to(old.local_addr());
        let client = ProbeClient::new(raw_client_over(&proxy, hasty()).await);
        let once = tokio::spawn(client.wait());
        let again = tokio::spawn(client.wait_idempotent());
        let stream = tokio::spawn(client.count_late());
        old_observer.count(Event::Started, 3).await;
        proxy.reroute(new.local_addr());
        old.shutdown_now().await;
        let error = rpc(once.await.expect("no panic"));
        assert_eq!((error.kind(), error.executed()), (ErrorKind::Connection, Executed::Maybe));
        new_observer.count(Event::Started, 2).await;
        new_observer.release(2);
        again.await.expect("no panic").expect("from the new server");
        let mut items = stream.await.expect("no panic").expect("from the new server");
        assert_eq!(items.next().await.expect("an item").expect("no failure"), 1);
    });
}

#[test]
fn idempotent_call_without_another_server_fails_as_maybe_executed() {
    network::run(async {
        let (server, mut observer, _) = serve(development().with_bind_addr(common::own_addr())).await;
        let config = hasty().build().expect("valid");
        let client = ProbeClient::new(Client::connect(server.local_addr(), config).await.expect("it is there"));
        let call = tokio::spawn(client.wait_idempotent());
        observer.expect(Event::Started).await;
        server.shutdown_now().await;
        let error = rpc(call.await.expect("no panic"));
        assert_eq!((error.kind(), error.executed()), (ErrorKind::Connection, Executed::Maybe));
    });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn large_calls_that_never_ran_are_resent() {
    let (old, mut observer, _) = serve(development()).await;
    let (new, _new_observer, _) = serve(development()).await;
    let proxy = Proxy::to(old.local_addr());
    let client = ProbeClient::new(raw_client_over(&proxy, hasty()).await);
    let held = tokio::spawn(client.wait_without_cancel());
    observer.expect(Event::Started).await;
    proxy.reroute(new.local_addr());
    old.start_draining();
    for _ in 0..5 {
        assert_eq!(client.echo(vec![3; 1 << 20].into()).await.expect("a response from either server").len(), 1 << 20);
    }
    observer.release(1);
    held.await.expect("no panic").expect("from the old server");
}

#[test]
fn dropping_the_last_clone_closes_the_connection() {
    network::run(async {
        let (server, _observer, _) = serve(development()).await;
        let client = Client::connect(server.local_addr(), hasty().build().expect("valid")).await.expect("it is there");
        let mut connection = client.watch_connection();
        let clone = client.clone();
        drop(client);
        clone.call("nobody", "").await.expect_err("still connected, and no such method");
        drop(clone);
        while connection.changed().await.is_some() {}
        assert!(!connection.wait_until_connected().await);
        server.wait_for_in_flight().await;
    });
}

#[test]
fn closed_is_the_final_connection_state() {
    network::run(async {
        let (server, ..) = serve(development()).await;
        let client = Client::connect(server.local_addr(), hasty().build().expect("valid")).await.expect("it is there");
        let mut connection = client.watch_connection();
        client.close().await;
        assert!(matches!(connection.changed().await, Some(ConnectionState::Closed(_))));
        assert!(connection.changed().await.is_none() && !connection.wait_until_connected().await);
        let reason = client.permanent_close_reason().expect("it was closed");
        assert!(reason.to_string().contains("the client was closed"), "{reason}");
    });
}

#[test]
fn idle_connection_without_keep_alive_is_replaced_on_demand() {
    network::run(async {
        let (server, _observer, _) = serve(development()).await;
        let config = hasty().with_keep_alive_interval(None).with_idle_timeout(Duration::from_secs(4));
        let client = Client::connect(server.local_addr(), config.build().expect("valid")).await.expect("it is there");
        let mut connection = client.watch_connection();
        let state = connection.changed().await.expect("the client lives");
        assert!(matches!(state, ConnectionState::Reconnecting(_)), "{state:?}");
        let another = tokio::time::timeout(Duration::from_millis(300), connection.changed()).await;
        assert!(another.is_err(), "reconnected without a call: {another:?}");
        let probe = ProbeClient::new(client.clone());
        let (first, second) = tokio::join!(probe.echo("now".into()), probe.echo("now".into()));
        first.and(second).expect("over a new connection");
        while connection.changed().await.expect("the client lives").is_connected() {}
        let another = tokio::time::timeout(Duration::from_millis(300), connection.changed()).await;
        assert!(another.is_err(), "reconnected for a call that has ended: {another:?}");
        let connected = tokio::time::timeout(common::TEST_TIMEOUT, connection.wait_until_connected()).await;
        assert_eq!(connected, Ok(true), "waiting for a connection requests one");
    });
}

#[test]
fn calls_wait_while_the_old_server_refuses_connections() {
    network::run(async {
        let (old, mut old_observer, _) = serve(development()).await;
        let (new, _new_observer, _) = serve(development()).await;
        let proxy = Proxy::to(old.local_addr());
        let client = raw_client_over(&proxy, hasty()).await;
        let probe = ProbeClient::new(client.clone());
        let held = tokio::spawn(probe.wait_without_cancel());
        old_observer.expect(Event::Started).await;
        old.start_draining();
        let call = tokio::spawn(probe.echo("early".into()));
        let is_refused =
            |state| matches!(state, ConnectionState::Reconnecting(reason) if reason.to_string().contains("refused"));
        while !is_refused(client.connection_state()) {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        proxy.reroute(new.local_addr());
        assert_eq!(call.await.expect("no panic").expect("from the new server"), "early");
        old_observer.release(1);
        held.await.expect("no panic").expect("from the old server");
    });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn server_shutdown_completes_while_new_calls_wait_for_the_next_server() {
    let (server, _observer, _) = serve(development()).await;
    let config = hasty().with_wait_for_ready(true).build().expect("valid");
    let client = ProbeClient::new(Client::connect(server.local_addr(), config).await.expect("it is there"));
    let mut callers = tokio::task::JoinSet::new();
    for _ in 0..32 {
        let client = client.clone();
        callers.spawn(async move { while client.echo("again".into()).await.is_ok() {} });
    }
    tokio::time::sleep(Duration::from_millis(50)).await;
    assert_eq!(server.shutdown(common::TEST_TIMEOUT).await, ShutdownOutcome::Complete);
}

#[test]
fn first_call_after_an_outage_succeeds() {
    network::run(async {
        let (server, _observer, _) = serve(development().with_bind_addr(common::own_addr())).await;
        let addr = server.local_addr();
        let (min, max) = (Duration::from_millis(100), Duration::from_secs(3600));
        let config = hasty().with_connect_timeout(Duration::from_secs(3)).with_reconnect_backoff(min, max);
        let client = Client::connect(addr, config.build().expect("valid")).await.expect("the server is there");
        server.shutdown_now().await;
        disconnected(&client).await;
        let config = development().with_bind_addr(addr).build().expect("valid");
        let _again = Server::builder(config).service(common::probe().0).start().await.expect("the port is free");
        ProbeClient::new(client).echo("at once".into()).await.expect("a response");
    });
}

#[test]
fn close_waits_for_calls_at_a_draining_server() {
    network::run(async {
        let (server, mut observer, _) = serve(development()).await;
        let client = Client::connect(server.local_addr(), hasty().build().expect("valid")).await.expect("it is there");
        let held = tokio::spawn(ProbeClient::new(client.clone()).wait_without_cancel());
        observer.expect(Event::Started).await;
        server.start_draining();
        disconnected(&client).await;
        let closing = client.close();
        tokio::pin!(closing);
        assert!(futures::poll!(&mut closing).is_pending());
        observer.release(1);
        held.await.expect("no panic").expect("a response");
        closing.await;
    });
}

#[test]
fn close_waits_for_calls_in_flight_and_fails_later_ones() {
    network::run(async {
        let (server, mut observer, other) = serve(development()).await;
        let client = Client::connect(server.local_addr(), hasty().build().expect("valid")).await.expect("it is there");
        let held = tokio::spawn(ProbeClient::new(client.clone()).wait_without_cancel());
        observer.expect(Event::Started).await;
        let clone = client.clone();
        let closing = clone.close();
        tokio::pin!(closing);
        assert!(futures::poll!(&mut closing).is_pending());
        let error = client.call("nobody", "").await.expect_err("closed");
        assert_eq!((error.kind(), error.executed()), (ErrorKind::Connection, Executed::No));
        assert!(error.to_string().contains("the client was closed"), "{error}");
        observer.release(1);
        held.await.expect("no panic").expect("a response");
        closing.await;
        drop(other);
        assert_eq!(server.shutdown(common::TEST_TIMEOUT).await, ShutdownOutcome::Complete);
    });
}
