//! Packet IO of a simulated endpoint.

use std::{
    convert::Infallible,
    future::Future,
    net::SocketAddr,
    pin::pin,
    sync::Arc,
    task::{Context, Poll, ready},
};

use s2n_quic_core::{
    event::EndpointPublisher,
    inet::{SocketAddress, datagram::Header},
    io::{rx, tx},
    path::Tuple,
};
use turmoil::net::UdpSocket;

use super::super::event_loop::Direct;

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

impl Direct for Receiver {
    fn renew(&mut self) -> bool {
        false
    }
}

impl rx::Rx for Receiver {
    type PathHandle = Tuple;
    type Queue = Self;
    type Error = Infallible;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        // The future can be dropped after each poll, because turmoil's channel keeps the waker. A simulated socket
        // never fails.
        let _ = ready!(pin!(self.socket.readable()).poll(cx));
        Poll::Ready(Ok(()))
    }

    fn queue<F: FnOnce(&mut Self)>(&mut self, read: F) {
        read(self);
    }

    fn handle_error<E: EndpointPublisher>(self, never: Infallible, _event: &mut E) {
        match never {}
    }
}

impl rx::Queue for Receiver {
    type Handle = Tuple;

    fn for_each<F: FnMut(Header<Tuple>, &mut [u8])>(&mut self, mut on_packet: F) {
        while let Ok((length, remote)) = self.socket.try_recv_from(&mut self.packet) {
            let path =
                Tuple { remote_address: SocketAddress::from(remote).into(), local_address: self.local_addr.into() };
            on_packet(Header { path, ecn: Default::default() }, &mut self.packet[..length]);
        }
    }

    fn is_empty(&self) -> bool {
        // s2n-quic only calls this if several receivers are combined.
        false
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

impl Direct for Sender {
    fn renew(&mut self) -> bool {
        false
    }
}

impl tx::Tx for Sender {
    type PathHandle = Tuple;
    type Queue = Self;
    type Error = Infallible;

    fn poll_ready(&mut self, _cx: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        // This would be ready when a full buffer has room again, but the buffer is never full here.
        Poll::Pending
    }

    fn queue<F: FnOnce(&mut Self)>(&mut self, write: F) {
        write(self);
    }

    fn handle_error<E: EndpointPublisher>(self, never: Infallible, _event: &mut E) {
        match never {}
    }
}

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
