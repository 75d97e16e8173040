//! Replaces `handover` on systems that do not support it: binds the port as usual.

use std::{convert::Infallible, net::SocketAddr, path::Path};

use super::listener::{Bound, bind_exclusively};
use crate::RpcError;

/// A placeholder that cannot be created on this system.
pub(crate) struct SharedPort(Infallible);

impl SharedPort {
    pub(super) async fn open(_: &Path, addr: SocketAddr, io_threads: usize) -> Result<Bound, RpcError> {
        tracing::warn!("ignoring `with_handover_socket`: hand-overs are supported on Linux only");
        bind_exclusively(addr, io_threads)
    }

    pub(crate) async fn begin(&mut self) -> Result<(), RpcError> {
        match self.0 {}
    }

    pub(crate) async fn offer(&self, _: impl Fn()) {
        match self.0 {}
    }
}
