//! Packet IO of a simulated endpoint.

use std::{
    future::Future,
    io,
    net::SocketAddr,
    pin::pin,
    sync::Arc,
    task::{Context, Poll, ready},
};

use s2n_quic_core::{
    endpoint::Endpoint,
    inet::{SocketAddress, datagram::Header},
    io::tx,
    path::Tuple,
};
use turmoil::net::UdpSocket;

use super::super::{
    event_loop::{EventLoop, Receive, Transmit},
    udp::{SocketHandle, header, mtu_config},
};

/// Runs an endpoint as a task of the current runtime. Returns its address.
pub(in super::super) fn start<E: Endpoint<PathHandle = Tuple>>(
    mut endpoint: E,
    socket: UdpSocket,
    max_mtu: u16,
    handle: &SocketHandle,
) -> io::Result<SocketAddress> {
    endpoint.set_mtu_config(mtu_config(max_mtu)?);
    let local_addr = socket.local_addr()?;
    let socket = Arc::new(socket);
    let receiver = Receiver { socket: Arc::clone(&socket), local_addr, packet: vec![0; usize::from(u16::MAX)] };
    // The event loop closes no connections when it is dropped, because its runtime ends only if the host crashes.
    handle.spawn(EventLoop::new(endpoint, receiver, Sender { socket, packet: vec![0; usize::from(max_mtu)] }));
    Ok(local_addr.into())
}

/// Receives packets.
struct Receiver {
    socket: Arc<UdpSocket>,
    local_addr: SocketAddr,
    packet: Vec<u8>,
}

impl Receive for Receiver {
    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        // The future can be dropped after each poll, because turmoil's channel keeps the waker. A simulated socket
        // never fails.
        let _ = ready!(pin!(self.socket.readable()).poll(cx));
        Poll::Ready(Ok(()))
    }

    fn for_each(&mut self, mut on_packet: impl FnMut(Header<Tuple>, &mut [u8])) {
        while let Ok((length, remote)) = self.socket.try_recv_from(&mut self.packet) {
            on_packet(header(remote, self.local_addr, Default::default()), &mut self.packet[..length]);
        }
    }
}

/// Sends packets immediately, without a limit on their number.
struct Sender {
    socket: Arc<UdpSocket>,
    packet: Vec<u8>,
}

impl Transmit for Sender {}

impl tx::Queue for Sender {
    type Handle = Tuple;

    fn push<M: tx::Message<Handle = Tuple>>(&mut self, mut message: M) -> Result<tx::Outcome, tx::Error> {
        let to = SocketAddr::from(*message.path_handle().remote_address);
        let len = message.write_payload(tx::PayloadBuffer::new(&mut self.packet), 0)?;
        // Packets to a missing host are lost, as in any network.
        let _ = self.socket.try_send_to(&self.packet[..len], to);
        Ok(tx::Outcome { len, index: 0 })
    }

    fn capacity(&self) -> usize {
        usize::MAX
    }
}
