//! Tests with sockets of the operating system.

use std::{
    future::poll_fn,
    io,
    net::{SocketAddr, UdpSocket},
    sync::Arc,
};

use s2n_quic_core::{
    inet::{ExplicitCongestionNotification as Ecn, SocketAddress},
    path::Tuple,
};

#[cfg(linux)]
use super::refusals::Refusals;
use super::{
    super::event_loop::Receive,
    batch::Batch,
    receiver::Receiver,
    socket::{SLOTS, Socket},
};

/// A packet as the endpoint receives it.
#[derive(Debug, PartialEq)]
struct Packet {
    from: SocketAddr,
    to: SocketAddr,
    ecn: Ecn,
    payload: Vec<u8>,
}

fn open(addr: &str) -> Arc<Socket> {
    Arc::new(Socket::new(UdpSocket::bind(addr).expect("a free port")).expect("a socket"))
}

/// Returns whether this machine has these addresses. Some machines have no IPv6, and some have only one loopback
/// address.
fn has(addrs: &[&str]) -> bool {
    let exist = addrs.iter().all(|addr| UdpSocket::bind(addr).is_ok());
    if !exist {
        report_skipped(&format!("the addresses {addrs:?}"));
    }
    exist
}

fn report_skipped(missing: &str) {
    use std::io::Write;
    // The test harness hides the output of `eprintln!`.
    writeln!(std::io::stderr(), "skipped a check: this machine lacks {missing}").expect("printed");
}

/// Returns the next batch.
async fn next_batch(receiver: &mut Receiver) -> Vec<Packet> {
    poll_fn(|cx| receiver.poll_ready(cx)).await.expect("a runtime");
    let mut packets = Vec::new();
    receiver.for_each(|header, payload| {
        packets.push(Packet {
            from: SocketAddr::from(*header.path.remote_address),
            to: SocketAddr::from(*header.path.local_address),
            ecn: header.ecn,
            payload: payload.to_vec(),
        });
    });
    packets
}

fn is_idle(receiver: &mut Receiver) -> bool {
    futures::FutureExt::now_or_never(poll_fn(|cx| receiver.poll_ready(cx))).is_none()
}

fn send(socket: &Socket, from: SocketAddr, to: SocketAddr, segment_bytes: usize, bytes: &[u8]) -> io::Result<()> {
    let path =
        Tuple { remote_address: SocketAddress::from(to).into(), local_address: SocketAddress::from(from).into() };
    let segments = bytes.len().div_ceil(segment_bytes);
    socket.send(&Batch { path, ecn: Ecn::Ect0, segment_bytes, segments, bytes: bytes.len() }, bytes)
}

#[tokio::test]
async fn receives_batched_packets_separately_with_ecn() {
    for addr in ["127.0.0.1:0", "[::1]:0"].into_iter().filter(|addr| has(&[addr])) {
        let sender = open(addr);
        let socket = open(addr);
        if sender.segments_max() == 1 {
            return report_skipped("segmentation offload");
        }
        let from = sender.local_addr();
        let to = socket.local_addr();
        let mut receiver = Receiver::new(socket);
        let bytes: Vec<u8> = (0..2500).map(|at| (at / 1000) as u8).collect();
        send(&sender, from, to, 1000, &bytes).expect("sent");
        let expected = bytes.chunks(1000).map(|payload| Packet { from, to, ecn: Ecn::Ect0, payload: payload.to_vec() });
        assert_eq!(next_batch(&mut receiver).await, expected.collect::<Vec<_>>());
    }
}

#[tokio::test]
async fn only_linux_sends_the_mark_that_windows_refuses() {
    let socket = open("127.0.0.1:0");
    let addr = SocketAddress::from(socket.local_addr());
    let path = Tuple { remote_address: addr.into(), local_address: addr.into() };
    socket.send(&Batch { path, ecn: Ecn::Ce, segment_bytes: 1, segments: 1, bytes: 1 }, &[1]).expect("sent");
    let packet = next_batch(&mut Receiver::new(socket)).await.remove(0);
    assert_eq!(packet.ecn, if cfg!(linux) { Ecn::Ce } else { Ecn::NotEct });
}

/// On other systems, only another system call tells that the socket is empty.
#[cfg(linux)]
#[tokio::test]
async fn emptied_socket_is_idle_until_the_next_packet() {
    let sender = open("127.0.0.1:0");
    let socket = open("127.0.0.1:0");
    let from = sender.local_addr();
    let to = socket.local_addr();
    let mut receiver = Receiver::new(socket);
    for number in 0..100_u8 {
        send(&sender, from, to, 1, &[number]).expect("sent");
        assert_eq!(next_batch(&mut receiver).await[0].payload, [number]);
        assert!(is_idle(&mut receiver) && is_idle(&mut receiver));
    }
}

#[tokio::test]
async fn yields_after_max_packets() {
    let sender = open("127.0.0.1:0");
    let socket = open("127.0.0.1:0");
    let from = sender.local_addr();
    let to = socket.local_addr();
    let mut receiver = Receiver::new(socket);
    for number in 0..3 * SLOTS {
        send(&sender, from, to, 1, &[number as u8]).expect("sent");
    }
    let mut received = Vec::new();
    while received.len() < 3 * SLOTS {
        let packets = next_batch(&mut receiver).await;
        assert!(packets.len() <= SLOTS);
        received.extend(packets.into_iter().map(|packet| usize::from(packet.payload[0])));
        assert!(is_idle(&mut receiver), "once, even if there is more");
    }
    assert!(received.into_iter().eq(0..3 * SLOTS));
}

#[tokio::test]
async fn busy_sender_does_not_delay_others() {
    if !has(&["127.0.0.2:0"]) {
        return;
    }
    let busy = open("127.0.0.1:0");
    let socket = open("127.0.0.1:0");
    let to = socket.local_addr();
    let mut receiver = Receiver::of_server(socket, super::Steering::group(1).next().expect("one endpoint"));
    // A random hash selects the queues, so one address in 256 shares the queue of the busy sender.
    let has_own_queue = |addr: &SocketAddr| receiver.queue_of(*addr) != receiver.queue_of(busy.local_addr());
    let other = (2..255).map(|host| SocketAddr::from(([127, 0, 0, host], 0))).find(has_own_queue);
    let other = open(&other.expect("an address in another queue").to_string());
    for _ in 0..10 * SLOTS {
        send(&busy, busy.local_addr(), to, 1, &[1]).expect("sent");
    }
    send(&other, other.local_addr(), to, 1, &[2]).expect("sent");
    let mut received = Vec::new();
    while received.len() <= 10 * SLOTS {
        received.extend(next_batch(&mut receiver).await.into_iter().map(|packet| packet.payload[0]));
        assert!(is_idle(&mut receiver), "once, even if there is more");
    }
    assert!(received.iter().position(|payload| *payload == 2) < Some(2 * SLOTS));
}

#[tokio::test]
async fn ignores_empty_packets() {
    let sender = UdpSocket::bind("127.0.0.1:0").expect("a free port");
    let socket = open("127.0.0.1:0");
    let to = socket.local_addr();
    let mut receiver = Receiver::new(socket);
    sender.send_to(&[], to).expect("sent");
    assert_eq!(next_batch(&mut receiver).await, []);
    sender.send_to(&[5], to).expect("sent");
    assert_eq!(next_batch(&mut receiver).await[0].payload, [5]);
}

#[tokio::test]
async fn replies_from_the_address_that_the_client_used() {
    for (all, asked) in [("0.0.0.0:0", "127.0.0.2"), ("[::]:0", "::1"), ("[::]:0", "::ffff:127.0.0.2")] {
        let there = if asked == "::1" { "[::1]:0" } else { "127.0.0.2:0" };
        if !has(&[all, there]) {
            continue;
        }
        let socket = open(all);
        let asked = SocketAddr::new(asked.parse().expect("an address"), socket.local_addr().port());
        let client = open(if asked.is_ipv4() { "127.0.0.1:0" } else { "[::]:0" });
        let steering = super::Steering::group(1).next().expect("one endpoint");
        let mut receiver = Receiver::of_server(Arc::clone(&socket), steering);
        let nowhere = SocketAddr::from(([0, 0, 0, 0], 0));
        send(&client, nowhere, asked, 1, &[1]).expect("sent");
        let packet = next_batch(&mut receiver).await.remove(0);
        assert_eq!(packet.to, asked);
        send(&socket, packet.to, packet.from, 1, &[2]).expect("sent");
        let answer = next_batch(&mut Receiver::new(client)).await.remove(0);
        assert_eq!((answer.from, answer.payload), (asked, vec![2]));
    }
}

#[tokio::test]
async fn client_does_not_keep_the_address_at_which_it_was_reached() {
    let (client, server) = (open("0.0.0.0:0"), open("127.0.0.1:0"));
    let to = SocketAddr::from(([127, 0, 0, 1], client.local_addr().port()));
    send(&server, server.local_addr(), to, 1, &[1]).expect("sent");
    let packet = next_batch(&mut Receiver::new(client)).await.remove(0);
    assert!(packet.to.ip().is_unspecified());
}

/// Returns an address where nothing listens. The returned socket uses the same port on another address, so that no test
/// that listens on all addresses can get this port.
#[cfg(linux)]
fn nobody() -> (UdpSocket, SocketAddr) {
    let socket = UdpSocket::bind("127.0.0.3:0").expect("a free port");
    let port = socket.local_addr().expect("bound").port();
    (socket, SocketAddr::from(([127, 0, 0, 4], port)))
}

#[cfg(linux)]
#[tokio::test]
async fn reports_refusals_only_to_connections_to_the_refusing_peer() {
    let mapped = |addr: SocketAddr| match addr.ip() {
        std::net::IpAddr::V4(ip) => SocketAddr::from((ip.to_ipv6_mapped(), addr.port())),
        std::net::IpAddr::V6(_) => addr,
    };
    for own in ["127.0.0.1:0", "[::]:0"].into_iter().filter(|own| has(&[own])) {
        let socket = open(own);
        let (_first, peer) = nobody();
        let (_second, other) = nobody();
        let (to_peer, to_other) = if own == "[::]:0" { (mapped(peer), mapped(other)) } else { (peer, other) };
        let refusals = Refusals::about(peer, &socket);
        let nowhere = SocketAddr::from(([0, 0, 0, 0], 0));
        let mut refused = std::pin::pin!(refusals.refused());
        assert!(futures::poll!(&mut refused).is_pending());
        send(&socket, nowhere, to_other, 1, &[1]).expect("sent");
        for _ in 0..100 {
            tokio::task::yield_now().await;
            assert!(futures::poll!(&mut refused).is_pending(), "another's");
        }
        send(&socket, nowhere, to_peer, 1, &[1]).expect("sent");
        refused.await;
    }
}

#[cfg(linux)]
#[tokio::test]
async fn error_reports_do_not_affect_other_packets() {
    let socket = open("127.0.0.1:0");
    let alive = open("127.0.0.1:0");
    let (_kept, nobody) = nobody();
    let from = socket.local_addr();
    let to = alive.local_addr();
    // No task reads the error reports.
    let _refusals = Refusals::about(nobody, &socket);
    let mut receivers = [Receiver::new(alive), Receiver::new(Arc::clone(&socket))];
    for number in 0..100_u8 {
        send(&socket, from, nobody, 1, &[1]).expect("sent");
        send(&socket, from, to, 1, &[number]).expect("sent");
        assert_eq!(next_batch(&mut receivers[0]).await[0].payload, [number]);
        send(&socket, from, nobody, 1, &[1]).expect("sent");
        send(&socket, from, from, 1, &[number]).expect("sent to itself");
        let mut received = Vec::new();
        while received.is_empty() {
            received = next_batch(&mut receivers[1]).await;
        }
        assert_eq!(received[0].payload, [number]);
    }
}

#[cfg(linux)]
#[tokio::test]
async fn each_connection_of_a_shared_socket_receives_its_refusals() {
    let socket = open("127.0.0.1:0");
    let nobodies: Vec<_> = (0..3).map(|_| nobody()).collect();
    let refusals: Vec<_> = nobodies.iter().map(|(_, addr)| Refusals::about(*addr, &socket)).collect();
    let mut refused: Vec<_> = refusals.iter().map(|refusals| Box::pin(refusals.refused())).collect();
    for refused in &mut refused {
        assert!(futures::poll!(refused).is_pending());
    }
    // The last waiting task also reads the reports for the others.
    for (_, addr) in &nobodies {
        send(&socket, socket.local_addr(), *addr, 1, &[1]).expect("sent");
    }
    for refused in refused.into_iter().rev() {
        refused.await;
    }
}

#[cfg(linux)]
#[tokio::test]
async fn unsendable_packet_is_reported_as_unreachable() {
    let socket = open("127.0.0.1:0");
    // Port 0 is invalid.
    let peer = SocketAddr::from(([127, 0, 0, 1], 0));
    let refusals = Refusals::about(peer, &socket);
    send(&socket, socket.local_addr(), peer, 1, &[1]).expect_err("not sent");
    assert!(refusals.unreachable().await.raw_os_error().is_some());
}

#[cfg(linux)]
#[tokio::test]
async fn forbidden_hello_of_two_packets_is_reported_as_unreachable() {
    let socket = open("127.0.0.1:0");
    // The system refuses loopback's broadcast address, because the socket lacks `SO_BROADCAST`.
    let peer = SocketAddr::from(([127, 255, 255, 255], socket.local_addr().port()));
    let refusals = Refusals::about(peer, &socket);
    send(&socket, socket.local_addr(), peer, 1200, &[1; 2400]).expect_err("not sent");
    let reported = futures::FutureExt::now_or_never(refusals.unreachable()).map(io::Error::kind);
    assert_eq!(reported, Some(io::ErrorKind::PermissionDenied));
}

#[cfg(linux)]
#[test]
fn packet_is_sent_again_after_the_icmp_error_of_an_earlier_one() {
    use nix::libc::{EACCES, EAGAIN, ECONNREFUSED, EMSGSIZE, EPROTO};

    let is_sent_after = |code, failures| {
        let mut errors = std::iter::repeat_n(code, failures).map(io::Error::from_raw_os_error);
        super::socket::send_past_earlier_errors(|| errors.next().map_or(Ok(()), Err)).is_ok()
    };
    for code in [ECONNREFUSED, EMSGSIZE, EACCES, EPROTO] {
        assert!(is_sent_after(code, 2), "error {code}");
        assert!(!is_sent_after(code, 3), "the packet's own error {code}");
    }
    assert!(!is_sent_after(EAGAIN, 1));
}
