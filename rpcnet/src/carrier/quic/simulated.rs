//! QUIC over turmoil's simulated network.
//!
//! s2n-quic has a provider for turmoil (`unstable-provider-io-turmoil`, s2n-quic-platform 0.91). But whenever its ring
//! buffer is full, after each 1,024 received packets, that provider spins until the next packet arrives. It spins
//! forever, because virtual time does not advance while a task is busy.

mod io;

use std::{net::SocketAddr, sync::Arc};

use s2n_quic::provider::io as quic_io;
use s2n_quic_core::{endpoint::Endpoint, inet::SocketAddress, path::Tuple};
use turmoil::net::UdpSocket;

use super::{
    Listener, Socket,
    event_loop::EventLoop,
    settings::MTU_MAX_NETWORK,
    udp::{SocketHandle, mtu_config},
};
use crate::{RpcError, config::ConnectionSettings, sys::port::not_bound};

impl Socket {
    /// Binds a server's port on the current simulated host. Returns its address and the socket.
    pub(crate) async fn bind_simulated(addr: SocketAddr) -> Result<(SocketAddr, Self), RpcError> {
        let socket = UdpSocket::bind(addr).await.map_err(|error| not_bound(addr, error))?;
        Ok((socket.local_addr().map_err(|error| not_bound(addr, error))?, Self::Simulated(socket)))
    }
}

impl Listener {
    /// Ends the endpoint and closes its socket, as when the runtime of an IO thread ends.
    pub(crate) async fn close_simulated(self, addr: SocketAddr) {
        self.socket.end();
        drop(self);
        // The port becomes free when the runtime drops the aborted task, which closes the socket.
        while UdpSocket::bind(addr).await.is_err() {
            tokio::task::yield_now().await;
        }
    }
}

/// Runs an endpoint as a task of the current runtime.
pub(super) struct Provider {
    socket: Arc<UdpSocket>,
    max_mtu: u16,
    handle: SocketHandle,
}

impl Provider {
    pub(super) fn new(socket: UdpSocket, settings: &ConnectionSettings) -> (Self, SocketHandle) {
        let (handle, max_mtu) = (SocketHandle::default(), settings.max_mtu.unwrap_or(MTU_MAX_NETWORK));
        (Self { socket: Arc::new(socket), max_mtu, handle: handle.clone() }, handle)
    }
}

impl quic_io::Provider for Provider {
    type PathHandle = Tuple;
    type Error = std::io::Error;

    fn start<E: Endpoint<PathHandle = Tuple>>(self, mut endpoint: E) -> std::io::Result<SocketAddress> {
        endpoint.set_mtu_config(mtu_config(self.max_mtu)?);
        let local_addr = SocketAddress::from(self.socket.local_addr()?);
        let receiver = io::Receiver::new(Arc::clone(&self.socket), local_addr);
        // The event loop closes no connections when it is dropped, because its runtime ends only if the host crashes.
        self.handle.spawn(EventLoop::new(endpoint, receiver, io::Sender::new(self.socket, self.max_mtu)));
        Ok(local_addr)
    }
}
