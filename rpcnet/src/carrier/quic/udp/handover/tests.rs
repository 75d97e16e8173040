//! Tests with two endpoints that share a socket, like two processes.

use std::{future::poll_fn, net::SocketAddr, net::UdpSocket};

use futures::FutureExt;

use super::*;

const TAGS: [Tag; 2] = [Tag([1; 4]), Tag([2; 4])];

fn open(socket: &UdpSocket, routes: Vec<RelayRoute>, is_waiting: bool) -> (SharedReceiver, ReadControl) {
    let socket = Arc::new(Socket::new(socket.try_clone().expect("a copy")).expect("a socket"));
    let (participation, control) = HandoverSettings::new(routes, is_waiting);
    (SharedReceiver::new(socket, participation, Steering::group(1).next().expect("one endpoint")), control)
}

/// Returns a packet of an established connection.
fn packet(tag: Tag, number: u8) -> Vec<u8> {
    [&[0x40], &tag.0[..], &[9; 16], &[number]].concat()
}

/// Returns the source, destination and last byte of each packet in the next batch.
async fn receive(receiver: &mut SharedReceiver) -> Vec<(SocketAddr, SocketAddr, u8)> {
    let mut packets = Vec::new();
    while packets.is_empty() {
        poll_fn(|cx| receiver.poll_ready(cx)).await.expect("a runtime");
        receiver.for_each(|header, packet| {
            let from = *header.path.remote_address;
            let to = *header.path.local_address;
            packets.push((from.into(), to.into(), *packet.last().expect("no empty packet")));
        });
    }
    packets
}

fn is_idle(receiver: &mut SharedReceiver) -> bool {
    poll_fn(|cx| receiver.poll_ready(cx)).now_or_never().is_none()
}

#[tokio::test]
async fn hands_port_over_and_back_without_packet_loss() {
    let port = UdpSocket::bind("127.0.0.1:0").expect("a free port");
    port.set_nonblocking(true).expect("a socket");
    let client = UdpSocket::bind("127.0.0.1:0").expect("a free port");
    let to = port.local_addr().expect("bound");
    let from = client.local_addr().expect("bound");
    let send = |tag, number| client.send_to(&packet(tag, number), to).expect("sent");
    let (mut old, control) = open(&port, Vec::new(), false);
    send(TAGS[0], 1);
    assert_eq!(receive(&mut old).await, [(from, to, 1)]);

    // This packet arrives before the hand-over and has not been read, so the successor must relay it.
    send(TAGS[0], 2);
    let (to_send, to_read) = open_relay().expect("a relay");
    let route = RelayRoute::new(TAGS[0], to_send);
    let (mut new, new_control) = open(&port, vec![route], true);
    let mut switched = std::pin::pin!(control.read_relay(to_read));
    assert!(futures::poll!(&mut switched).is_pending());
    assert!(is_idle(&mut old) && is_idle(&mut new));
    let mut returned = switched.await.expect("it reads the relay");
    new_control.read_port();
    send(TAGS[1], 3);
    assert_eq!(receive(&mut new).await, [(from, to, 3)]);
    assert_eq!(receive(&mut old).await, [(from, to, 2)]);

    assert!(returned.try_recv().is_err_and(|error| error == oneshot::error::TryRecvError::Empty));
    send(TAGS[0], 4);
    drop(new);
    assert_eq!(receive(&mut old).await, [(from, to, 4)]);
    assert!(returned.await.is_err(), "closed");
}

#[tokio::test]
async fn route_closes_with_its_endpoint() {
    let (to_send, to_read) = open_relay().expect("a relay");
    let route = RelayRoute::new(TAGS[0], to_send);
    let endpoint = RelayReceiver::new(to_read).expect("a runtime");
    assert!(route.is_open());
    drop(endpoint);
    assert!(!route.is_open());
}
