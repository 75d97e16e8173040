//! Counts the stateless resets that a client gets from another process than its peer.
//!
//! Such a reset has no valid token, and looks like a packet of an unknown connection (RFC 9000, section 10.3). It shows
//! that the packets to the peer's address reach a replica, or a successor with [another secret](super::reset).

use std::{
    net::SocketAddr,
    sync::{Arc, Weak},
};

use parking_lot::Mutex;
use s2n_quic::provider::packet_interceptor::PacketInterceptor;
use s2n_quic_core::{event::api::Subject, inet::SocketAddress, path::RemoteAddress};

use crate::carrier::Path;

/// Records the source of the datagram that the endpoint is processing, because s2n-quic's events omit it.
#[derive(Clone, Default)]
pub(super) struct LastSource(Arc<Mutex<SocketAddress>>);

impl PacketInterceptor for LastSource {
    #[inline]
    fn intercept_rx_remote_address(&mut self, _: &Subject, addr: &mut RemoteAddress) {
        *self.0.lock() = addr.0;
    }
}

/// The connections of a client's endpoint, by the address of their peer.
pub(super) struct ForeignResets {
    source: LastSource,
    paths: Vec<(SocketAddr, Weak<Path>)>,
}

impl ForeignResets {
    pub(super) fn new(source: LastSource) -> Self {
        Self { source, paths: Vec::new() }
    }

    pub(super) fn add(&mut self, peer: SocketAddr, path: &Arc<Path>) {
        self.paths.retain(|(_, path)| path.strong_count() > 0);
        self.paths.push((peer, Arc::downgrade(path)));
    }

    /// Counts the current datagram, which belongs to no connection, for the connections to its source.
    pub(super) fn count(&self) {
        let source = SocketAddr::from(*self.source.0.lock());
        let paths = self.paths.iter().filter(|(peer, _)| super::key_of(*peer) == super::key_of(source));
        paths.filter_map(|(_, path)| path.upgrade()).for_each(|path| path.record_foreign_reset());
    }
}
