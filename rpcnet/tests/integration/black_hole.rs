//! A network path that drops all packets is detected soon while calls are waiting, and a working path is never
//! considered dead.

use std::time::Duration;

use rpcnet::{ClientConfigBuilder, ErrorKind, Executed, prelude::*};
use tokio::time::timeout;

use crate::common::{self, Event, ProbeClient, development, network, proxy::Proxy, raw_client_over, rpc, serve};

/// A duration that is longer than it takes to detect a dead path.
const A_WHILE: Duration = Duration::from_secs(2);

/// Like `A_WHILE`, but for a path with a round-trip time of 200 ms.
const A_LONG_WHILE: Duration = Duration::from_secs(5);

/// A client that tolerates longer pauses of the server while calls are in flight. Frequent keep-alives make idle
/// connections send packets, too.
fn patient_client() -> ClientConfigBuilder {
    client()
        .with_keep_alive_interval(Duration::from_millis(20))
        .with_in_flight_probe_interval(Some(Duration::from_millis(250)))
}

/// A client that closes its connection as soon as the server is silent.
fn client() -> ClientConfigBuilder {
    default_client().with_in_flight_probe_interval(Duration::from_millis(100))
}

fn default_client() -> ClientConfigBuilder {
    network::client().with_reconnect_backoff(Duration::from_millis(5), Duration::from_millis(50))
}

#[test]
fn call_in_flight_fails_soon_when_the_path_dies() {
    network::run(async {
        let (server, mut observer, _) = serve(development()).await;
        let proxy = Proxy::to(server.local_addr());
        let client = ProbeClient::new(raw_client_over(&proxy, client()).await);
        let call = tokio::spawn(client.wait());
        observer.expect(Event::Started).await;
        proxy.cut();
        let error = rpc(call.await.expect("no panic"));
        assert_eq!((error.kind(), error.executed()), (ErrorKind::Connection, Executed::Maybe));
        assert!(error.to_string().contains("acknowledged no packet"), "{error}");
        assert_eq!(client.echo("again".into()).await.expect("over a new connection"), "again");
    });
}

#[test]
fn call_sent_on_a_dead_path_fails_soon() {
    network::run(async {
        let (server, _observer, _) = serve(development()).await;
        let proxy = Proxy::to(server.local_addr());
        let client = ProbeClient::new(raw_client_over(&proxy, client()).await);
        client.echo("alive".into()).await.expect("a response");
        proxy.cut();
        let error = rpc(client.echo("dead".into()).await);
        assert_eq!((error.kind(), error.executed()), (ErrorKind::Connection, Executed::Maybe));
        assert!(error.to_string().contains("acknowledged no packet"), "{error}");
    });
}

#[test]
fn stream_fails_soon_when_the_path_dies() {
    network::run(async {
        let (server, mut observer, _) = serve(development()).await;
        let proxy = Proxy::to(server.local_addr());
        let client = ProbeClient::new(raw_client_over(&proxy, client()).await);
        let mut numbers = client.count(2).await.expect("a stream");
        observer.expect(Event::Started).await;
        assert_eq!(numbers.next().await.expect("an item").expect("a number"), 1);
        proxy.cut();
        let error = rpc(numbers.next().await.expect("an error item"));
        assert_eq!((error.kind(), error.executed()), (ErrorKind::Connection, Executed::Yes));
        assert!(error.to_string().contains("acknowledged no packet"), "{error}");
    });
}

#[test]
fn large_call_on_a_dead_path_fails_soon() {
    network::run(async {
        let (server, _observer, _) = serve(development()).await;
        let proxy = Proxy::to(server.local_addr());
        let client = ProbeClient::new(raw_client_over(&proxy, client()).await);
        proxy.cut();
        let error = rpc(client.echo(vec![7; 200_000].into()).await);
        assert_eq!((error.kind(), error.executed()), (ErrorKind::Connection, Executed::Maybe));
        assert!(error.to_string().contains("acknowledged no packet"), "{error}");
    });
}

#[test]
fn idempotent_call_moves_to_a_working_path() {
    network::run(async {
        let (old, mut old_observer, _) = serve(development()).await;
        let (new, mut new_observer, _) = serve(development()).await;
        let proxy = Proxy::to(old.local_addr());
        let client = ProbeClient::new(raw_client_over(&proxy, default_client()).await);
        let call = tokio::spawn(client.wait_idempotent());
        old_observer.expect(Event::Started).await;
        proxy.reroute(new.local_addr());
        proxy.cut();
        new_observer.expect(Event::Started).await;
        new_observer.release(1);
        call.await.expect("no panic").expect("from the new server");
    });
}

#[test]
fn idle_connection_survives_a_silent_period() {
    network::run(async {
        let (server, _observer, _) = serve(development()).await;
        let proxy = Proxy::to(server.local_addr());
        let client = raw_client_over(&proxy, patient_client()).await;
        // The handshake's timeout applies until the first response, so the test waits for one.
        ProbeClient::new(client.clone()).echo("ready".into()).await.expect("a response");
        let mut connection = client.watch_connection();
        proxy.swallow(true);
        assert!(timeout(A_WHILE, connection.changed()).await.is_err(), "the client closed the connection");
        let before = proxy.delivered_packets();
        proxy.swallow(false);
        common::until("the path has woken", || proxy.delivered_packets() > before + 5).await;
        ProbeClient::new(client.clone()).echo("still here".into()).await.expect("over the same connection");
        assert!(futures::poll!(Box::pin(connection.changed())).is_pending(), "the client closed the connection");
    });
}

#[test]
fn slow_response_does_not_close_the_connection() {
    network::run(async {
        let (server, mut observer, _) = serve(development()).await;
        let proxy = Proxy::to(server.local_addr());
        let client = raw_client_over(&proxy, patient_client()).await;
        let mut connection = client.watch_connection();
        let call = tokio::spawn(ProbeClient::new(client).wait_without_cancel());
        observer.expect(Event::Started).await;
        assert!(timeout(A_WHILE, connection.changed()).await.is_err(), "the client closed the connection");
        observer.release(1);
        call.await.expect("no panic").expect("a response");
    });
}

#[test]
fn call_succeeds_after_a_silent_period() {
    network::run(async {
        let (server, _observer, _) = serve(development()).await;
        let proxy = Proxy::lossy(server.local_addr(), 0.0, Duration::from_millis(100));
        let client = raw_client_over(&proxy, patient_client()).await;
        // The handshake's timeout applies until the first response, so the test waits for one.
        ProbeClient::new(client.clone()).echo("ready".into()).await.expect("a response");
        let mut connection = client.watch_connection();
        proxy.swallow(true);
        assert!(timeout(A_LONG_WHILE, connection.changed()).await.is_err(), "the client closed the connection");
        proxy.swallow(false);
        ProbeClient::new(client.clone()).echo("awake".into()).await.expect("over the same connection");
        assert!(futures::poll!(Box::pin(connection.changed())).is_pending(), "the client closed the connection");
    });
}

#[cfg(feature = "tcp")]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tcp_is_used_if_udp_is_cut_after_the_handshake() {
    use rpcnet::transport::Carrier;
    use tokio::net::{TcpListener, TcpStream};

    let (server, _observer, _) = serve(development().with_tcp_fallback(true)).await;
    let upstream = server.local_addr();
    let proxy = Proxy::at(common::own_addr(), upstream);
    let client = raw_client_over(&proxy, default_client()).await;
    assert_eq!(client.carrier(), Carrier::Quic);
    let listener = TcpListener::bind(proxy.addr()).await.expect("a free port");
    tokio::spawn(async move {
        while let Ok((mut near, _)) = listener.accept().await {
            let mut far = TcpStream::connect(upstream).await.expect("the server listens");
            tokio::spawn(async move { tokio::io::copy_bidirectional(&mut near, &mut far).await });
        }
    });
    let mut connection = client.watch_connection();
    let mut calls = tokio::task::JoinSet::new();
    for _ in 0..2 {
        proxy.cut();
        calls.spawn(ProbeClient::new(client.clone()).echo("lost".into()));
        connection.changed().await.expect("the client lives");
        assert!(connection.wait_until_connected().await);
    }
    assert_eq!(client.carrier(), Carrier::Tcp);
    ProbeClient::new(client).echo("through".into()).await.expect("a response");
}

#[test]
fn calls_in_flight_wait_for_a_silent_server_by_default() {
    network::run(async {
        let (server, mut observer, _) = serve(development()).await;
        let proxy = Proxy::to(server.local_addr());
        let client = raw_client_over(&proxy, default_client()).await;
        let call = tokio::spawn(ProbeClient::new(client.clone()).wait_without_cancel());
        observer.expect(Event::Started).await;
        proxy.swallow(true);
        common::until("the client has noticed the silence", || !client.is_connected()).await;
        proxy.swallow(false);
        observer.release(1);
        call.await.expect("no panic").expect("a response");
        ProbeClient::new(client).echo("next".into()).await.expect("a response");
    });
}
