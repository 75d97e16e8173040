//! Clients whose address changes, or whose packets reach another server.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant},
};

use rpcnet::{Client, ClientConfig, Executed, Identity, Server, ServerConfig};
use s2n_quic::provider::{limits::Limits, packet_interceptor::PacketInterceptor};
use s2n_quic_core::{crypto::scatter, event::api::Subject, havoc::Encoder, packet::interceptor::Packet};

use crate::common::{BULK_TIMEOUT, development, proxy::Proxy, raw_client, raw_client_over, until, wire};

async fn echo_server(config: rpcnet::ServerConfigBuilder) -> Server {
    let config = config.build().expect("valid");
    Server::builder(config)
        .register("echo", |message| async { Ok(message) })
        .register("hang", |_| std::future::pending::<Result<String, _>>())
        .start()
        .await
        .expect("a free port")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_call_fails_while_the_clients_address_changes() {
    change_the_clients_address(development()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_call_fails_while_the_clients_address_changes_with_several_io_threads() {
    change_the_clients_address(development().with_io_threads(4)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 8)]
async fn no_call_fails_while_the_clients_address_changes_with_several_workers() {
    change_the_clients_address(development()).await;
}

async fn change_the_clients_address(config: rpcnet::ServerConfigBuilder) {
    let server = echo_server(config).await;
    let proxy = Proxy::to(server.local_addr());
    let client = raw_client_over(&proxy, ClientConfig::development()).await;
    for change in 0..12 {
        for _ in 0..20 {
            assert_eq!(client.call("echo", "x").await.unwrap_or_else(|e| panic!("after {change} changes: {e}")), "x");
        }
        // The client needs this time to read the server's request to reconnect.
        tokio::time::sleep(Duration::from_millis(250)).await;
        proxy.rebind();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stateless_reset_closes_unknown_connection() {
    reset_after_restart(None, None).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 8)]
async fn stateless_reset_works_between_any_numbers_of_endpoints() {
    for (before, after) in [(None, None), (Some(1), None), (None, Some(1)), (Some(3), None)] {
        reset_after_restart(before, after).await;
    }
}

/// Strict probing with this interval keeps a client from opening another connection while its server is silent.
const RARE_PROBES: Duration = Duration::from_secs(5);

async fn reset_after_restart(io_threads_before: Option<usize>, io_threads_after: Option<usize>) {
    let identity = Identity::self_signed(["127.0.0.1"]).expect("a name");
    // The two servers stand for one that has moved, and so they have different ports.
    let config = || ServerConfig::builder().with_identity(identity.clone()).with_shared_reset_secret(true);
    let start = |threads: Option<usize>| echo_server(threads.map_or_else(config, |n| config().with_io_threads(n)));
    let [killed, restarted] = [start(io_threads_before).await, start(io_threads_after).await];
    let proxy = Proxy::to(killed.local_addr());
    // Only the server's stateless reset can end the connection in time.
    let config = ClientConfig::trusting(&identity)
        .with_idle_timeout(Duration::from_secs(3600))
        .with_in_flight_probe_interval(RARE_PROBES)
        .with_timeout(Duration::from_secs(600));
    let client = Client::connect(proxy.addr(), config.build().expect("valid")).await.expect("the server is there");
    assert_eq!(client.call("echo", "x").await.expect("a response"), "x");
    until("the first call has ended", || killed.calls_in_flight() == 0).await;
    // This call starts first, because a late acknowledgement can cause the reset before the next call.
    let caller = client.clone();
    let in_flight = tokio::spawn(async move { caller.call("hang", "x").await });
    until("the call has arrived", || killed.calls_in_flight() == 1).await;
    proxy.reroute(restarted.local_addr());
    proxy.rebind();
    let calls = futures::future::join(in_flight, client.call("echo", "a packet for the new server"));
    let (lost, _) = tokio::time::timeout(Duration::from_secs(60), calls).await.expect("they end soon");
    assert_eq!(lost.expect("no panic").expect_err("its connection is gone").executed(), Executed::Maybe);
    assert_eq!(client.call("echo", "x").await.expect("a response"), "x");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn packets_that_reach_another_replica_do_not_end_the_connection() {
    let identity = Identity::self_signed(["127.0.0.1"]).expect("a name");
    let config = || ServerConfig::builder().with_identity(identity.clone());
    let [server, replica] = [echo_server(config()).await, echo_server(config()).await];
    let proxy = Proxy::to(server.local_addr());
    let config = ClientConfig::trusting(&identity).with_in_flight_probe_interval(RARE_PROBES);
    let client = raw_client_over(&proxy, config).await;
    assert_eq!(client.call("echo", "x").await.expect("a response"), "x");

    proxy.reroute(replica.local_addr());
    proxy.rebind();
    let before = proxy.delivered_packets();
    let (echo, ()) = tokio::join!(client.call("echo", vec![7; 200]), async {
        until("the replica has answered two packets", || proxy.delivered_packets() >= before + 2).await;
        proxy.reroute(server.local_addr());
        proxy.rebind();
    });
    assert_eq!(echo.expect("the connection has survived").len(), 200);
}

/// Replaces the frames of each packet with a PATH_CHALLENGE frame, once the flag is set.
struct OnlyPathChallenges(Arc<AtomicBool>);

impl PacketInterceptor for OnlyPathChallenges {
    fn intercept_tx_payload(&mut self, _: &Subject, _: &Packet, payload: &mut scatter::Buffer<'_>) {
        if !self.0.load(Ordering::Relaxed) {
            return;
        }
        let payload = payload.flatten();
        payload.set_position(0);
        // The type and 8 bytes of data (RFC 9000, section 19.17).
        payload.write_slice(&[0x1a; 9]);
        // Without padding, the server could not respond in full to an address that it has not validated.
        let padding = payload.remaining_capacity().saturating_sub(100);
        payload.write_repeated(padding, 0);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn disconnects_clients_if_many_of_an_address_keep_a_second_path_blocked() {
    let identity = Identity::self_signed(["localhost"]).expect("a name");
    let config = development().with_identity(identity.clone());
    // The idle timeout must not be what disconnects the clients.
    let config = config.with_idle_timeout(2 * BULK_TIMEOUT);
    let limits = Limits::new().with_max_idle_timeout(2 * BULK_TIMEOUT).expect("a valid timeout");
    // A lost probe for a larger MTU would block the first path as well.
    let server = echo_server(config.with_max_mtu(1500)).await;
    let proxy = Proxy::to(server.local_addr());
    let is_attacking = Arc::new(AtomicBool::new(false));
    let client = wire::start_quic_client("127.0.0.1", &identity, limits, OnlyPathChallenges(Arc::clone(&is_attacking)));
    let mut attackers = Vec::new();
    for _ in 0..80 {
        attackers.push(wire::RawClient::greet(client.clone(), proxy.addr(), &[]).await);
    }
    let honest = raw_client(&server).await;
    // The last packets of the handshakes must arrive from the first address.
    tokio::time::sleep(Duration::from_secs(1)).await;
    is_attacking.store(true, Ordering::Relaxed);
    proxy.rebind();
    // The clients never acknowledge the server's responses, so these soon fill the congestion windows of the second
    // paths.
    for attacker in &mut attackers {
        attacker.connection.ping().expect("it is open");
    }
    let (monitor, start) = (server.monitor(), Instant::now());
    // 64 attackers may stay connected.
    while monitor.load().connections > 65 {
        assert!(start.elapsed() < BULK_TIMEOUT, "{} clients stay connected", monitor.load().connections);
        assert_eq!(honest.call("echo", "x").await.expect("a response"), "x");
    }
}
