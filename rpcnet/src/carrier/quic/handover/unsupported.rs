//! Replaces `handover` on systems that do not support it: binds the port as usual.

use std::{convert::Infallible, net::SocketAddr, path::Path};

use crate::{
    RpcError,
    carrier::{ListeningSocket, Ports},
};

/// A placeholder that cannot be created on this system.
pub(crate) struct SharedPort(Infallible);

impl SharedPort {
    pub(crate) async fn open(_: &Path, addr: Option<SocketAddr>, endpoints: usize) -> Result<Ports, RpcError> {
        tracing::warn!("ignoring `with_handover_socket`: hand-overs are supported on Linux only");
        Ports::bind_udp(addr, endpoints)
    }

    pub(crate) fn add_listeners(&mut self, _: &[ListeningSocket]) -> Result<(), RpcError> {
        match self.0 {}
    }

    pub(crate) async fn begin(&mut self) -> Result<(), RpcError> {
        match self.0 {}
    }

    pub(crate) async fn offer(&self, _: impl Fn()) {
        match self.0 {}
    }
}
