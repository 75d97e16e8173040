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
    inet::{SocketAddress, datagram::Header},
    io::tx,
    path::Tuple,
};
use turmoil::net::UdpSocket;

use super::super::event_loop::{Receive, Transmit};

/// Receives packets.
pub(super) struct Receiver {
    socket: Arc<UdpSocket>,
    local_addr: SocketAddress,
    packet: Vec<u8>,
}

impl Receiver {
    pub(super) fn new(socket: Arc<UdpSocket>, local_addr: SocketAddress) -> Self {
        Self { socket, local_addr, packet: vec![0; usize::from(u16::MAX)] }
    }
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
            let path =
                Tuple { remote_address: SocketAddress::from(remote).into(), local_address: self.local_addr.into() };
            on_packet(Header { path, ecn: Default::default() }, &mut self.packet[..length]);
        }
    }
}

/// Sends packets immediately, without a limit on their number.
pub(super) struct Sender {
    socket: Arc<UdpSocket>,
    packet: Vec<u8>,
}

impl Sender {
    pub(super) fn new(socket: Arc<UdpSocket>, max_mtu: u16) -> Self {
        Self { socket, packet: vec![0; usize::from(max_mtu)] }
    }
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
