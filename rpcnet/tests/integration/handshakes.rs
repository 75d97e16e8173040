//! Handshakes from forged addresses do not prevent other clients from connecting.

use std::{collections::HashSet, net::SocketAddr, time::Duration};

use rpcnet::{ClientConfig, Identity};
use s2n_quic::client::Connect;
use tokio::{net::UdpSocket, time::timeout};

use crate::common::{ProbeClient, TEST_TIMEOUT, connect, development, serve, wire::quic_client};

const HANDSHAKES_MAX: usize = 8;

/// Returns the first packets of several clients that connect to `target`.
async fn first_packets(target: &UdpSocket, clients: usize) -> Vec<Vec<u8>> {
    let addr = target.local_addr().expect("bound");
    let identity = Identity::self_signed(["localhost"]).expect("a name");
    let client = quic_client(&identity);
    let mut attempts = tokio::task::JoinSet::new();
    for _ in 0..clients {
        attempts.spawn(client.connect(Connect::new(addr).with_server_name("localhost")));
    }
    let (mut packets, mut seen) = (Vec::new(), HashSet::new());
    while seen.len() < clients {
        let packet = received(target).await;
        // The connection id that the client has chosen for the server, including its length.
        seen.insert(packet[5..6 + usize::from(packet[5])].to_vec());
        packets.push(packet);
    }
    packets
}

async fn received(socket: &UdpSocket) -> Vec<u8> {
    let mut packet = vec![0; 65_536];
    let length = timeout(Duration::from_secs(60), socket.recv(&mut packet)).await.expect("in time").expect("a packet");
    packet.truncate(length);
    packet
}

/// Starts handshakes that never complete.
async fn flood(server: SocketAddr, handshakes: usize) -> UdpSocket {
    let socket = UdpSocket::bind("127.0.0.1:0").await.expect("a socket");
    for packet in first_packets(&socket, handshakes).await {
        // The server processes packets in order, so it has started these handshakes before it handles later clients.
        socket.send_to(&packet, server).await.expect("sent");
    }
    socket
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn incomplete_handshakes_do_not_block_other_clients() {
    let (server, _observer, _client) = serve(development().with_max_concurrent_handshakes(HANDSHAKES_MAX)).await;
    let _flood = flood(server.local_addr(), 3 * HANDSHAKES_MAX).await;
    for _ in 0..2 * HANDSHAKES_MAX {
        connect(&server).await.echo("honest".into()).await.expect("a response");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn connection_limit_applies_across_io_threads() {
    let (server, _observer, _first) = serve(development().with_io_threads(4).with_max_connections(2)).await;
    let _second = connect(&server).await;
    for _ in 0..8 {
        let config = ClientConfig::development().build().expect("valid");
        let error = ProbeClient::connect(server.local_addr(), config).await.expect_err("the limit is reached");
        assert!(error.to_string().contains("at its limit"), "{error}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 8)]
async fn endpoints_share_the_handshake_limit() {
    /// The bits of the first byte that mark a Retry packet (RFC 9000, section 17.2.5).
    const RETRY: u8 = 0xf0;
    let (server, _observer, client) =
        serve(development().with_max_concurrent_handshakes(HANDSHAKES_MAX).with_handshake_timeout(TEST_TIMEOUT)).await;
    client.echo("connected".into()).await.expect("a response");
    let mut sockets = Vec::new();
    for number in 0..2 * HANDSHAKES_MAX {
        let [target, socket] = [UdpSocket::bind("127.0.0.1:0").await, UdpSocket::bind("127.0.0.1:0").await]
            .map(|socket| socket.expect("a socket"));
        socket.send_to(&first_packets(&target, 1).await[0], server.local_addr()).await.expect("sent");
        let is_retry = received(&socket).await[0] & RETRY == RETRY;
        assert_eq!(is_retry, number > HANDSHAKES_MAX / 2, "with {number} earlier clients");
        sockets.push([target, socket]);
    }
    for _ in 0..HANDSHAKES_MAX {
        connect(&server).await.echo("honest".into()).await.expect("a response");
    }
}
