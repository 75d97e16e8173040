//! Clients and servers detect closed ports through ICMP errors instead of timeouts.

use std::{
    net::{Ipv6Addr, SocketAddr},
    sync::Mutex,
    time::Duration,
};

use rpcnet::{ClientConfigBuilder, ErrorKind, Executed, channels::ConnectionState, prelude::*, stream};
use tokio::{
    sync::mpsc,
    time::{sleep, timeout},
};

use crate::common::{self, Event, ProbeClient, development, proxy::Proxy, raw_client_over, rpc, serve};

/// A time limit that is shorter than the connect timeout and the idle timeout of this client.
const SOON: Duration = Duration::from_secs(20);

fn patient() -> ClientConfigBuilder {
    ClientConfig::development()
        .with_connect_timeout(Duration::from_secs(3600))
        .with_keep_alive_interval(Duration::from_millis(50))
        .with_in_flight_probe_interval(None)
        .with_idle_timeout(Duration::from_secs(3600))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn connecting_to_a_closed_port_fails_at_once() {
    // No process listens on the first address, and usually none listens on the second one.
    let nobody = [common::own_addr(), SocketAddr::from((Ipv6Addr::LOCALHOST, 7_902))];
    for addr in nobody.into_iter().filter(|addr| common::has_addr(addr.ip())) {
        let connecting = Client::connect(addr, patient().build().expect("valid"));
        let error = timeout(SOON, connecting).await.expect("at once").expect_err("no server");
        assert_eq!((error.kind(), error.executed()), (ErrorKind::Connection, Executed::No));
        let message = error.to_string();
        assert!(message.contains("port unreachable") && message.contains(&addr.to_string()), "{message}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[cfg_attr(not(linux), ignore = "only Linux reports a closed port to an established connection")]
async fn call_in_flight_fails_soon_after_the_servers_socket_closes() {
    let (server, mut observer, _) = serve(development()).await;
    let proxy = Proxy::to(server.local_addr());
    let client = ProbeClient::new(raw_client_over(&proxy, patient()).await);
    let call = tokio::spawn(client.wait());
    observer.expect(Event::Started).await;
    drop(proxy);
    let error = rpc(timeout(SOON, call).await.expect("noticed soon").expect("no panic"));
    assert_eq!((error.kind(), error.executed()), (ErrorKind::Connection, Executed::Maybe));
    assert!(error.to_string().contains("port unreachable"), "{error}");
}

/// Closes the port of a client that receives a stream. Returns whether the server drops the stream within `time`.
async fn server_drops_stream(client: ClientConfigBuilder, time: Duration) -> bool {
    let (running, mut dropped) = mpsc::channel(1);
    let config = development().with_idle_timeout(Duration::from_secs(3600)).build().expect("valid");
    let ticks = TicksServer::new(Clock(Mutex::new(Some(running))));
    let server = Server::builder(config).service(ticks).start().await.expect("a free port");
    let proxy = Proxy::to(server.local_addr());
    let client = TicksClient::new(raw_client_over(&proxy, client).await);
    let mut ticks = client.ticks().await.expect("a stream");
    ticks.next().await.expect("a tick").expect("no error");
    drop(proxy);
    timeout(time, dropped.recv()).await.is_ok()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[cfg_attr(not(linux), ignore = "only Linux reports a closed port to an established connection")]
async fn server_drops_a_stream_soon_after_the_clients_socket_closes() {
    let probing = ClientConfig::development().with_idle_timeout(Duration::from_secs(3600));
    assert!(server_drops_stream(probing, SOON).await);
}

/// Behind a NAT that has forgotten it, such a client shows its new address only with its next keep-alive packet.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn server_keeps_the_stream_of_a_client_that_does_not_probe_or_may_be_silent() {
    let tolerant = ClientConfig::development().with_silence_timeout(Duration::from_secs(60));
    let dropped = [patient(), tolerant].map(|client| server_drops_stream(client, Duration::from_secs(5)));
    assert_eq!(futures::future::join_all(dropped).await, [false; 2]);
}

#[rpcnet::service]
trait Ticks {
    async fn ticks(&self) -> impl Stream<Item = u8>;
}

/// Gives its sender to the first stream.
struct Clock(Mutex<Option<mpsc::Sender<()>>>);

impl Ticks for Clock {
    async fn ticks(&self) -> impl Stream<Item = u8> {
        let running = self.0.lock().expect("no panic").take();
        stream::unfold(running, async |running| {
            sleep(Duration::from_millis(100)).await;
            Some((0, running))
        })
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[cfg_attr(not(linux), ignore = "only Linux reports a closed port to an established connection")]
async fn idle_client_detects_closed_port_and_new_calls_wait_for_the_restart() {
    let (server, _observer, _) = serve(development()).await;
    let proxy = Proxy::to(server.local_addr());
    let addr = proxy.addr();
    let client = raw_client_over(&proxy, patient()).await;
    let mut connection = client.watch_connection();
    drop(proxy);
    let state = timeout(SOON, connection.changed()).await.expect("noticed soon").expect("the client lives");
    assert!(matches!(state, ConnectionState::Reconnecting(_)), "{state:?}");
    let probe = ProbeClient::new(client);
    let early = tokio::spawn(probe.echo("early".into()));
    let config = development().with_bind_addr(addr).build().expect("valid");
    let _again = Server::builder(config).service(common::probe().0).start().await.expect("the port is free");
    assert_eq!(timeout(SOON, early).await.expect("soon").expect("no panic").expect("a response"), "early");
}
