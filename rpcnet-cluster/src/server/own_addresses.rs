//! Detects that the machine has lost an address that its node advertises.

use std::net::SocketAddr;

use rpcnet::__internal::sockets::is_gone;

use crate::{Node, environment};

/// The advertised addresses that belonged to this machine at the node's start. The address of a NAT never does.
pub(super) struct OwnAddresses(Vec<SocketAddr>);

impl OwnAddresses {
    pub(super) fn of(node: &Node) -> Self {
        let advertised = [node.rpc_address, node.gossip_address].into_iter();
        Self(advertised.filter(|addr| !environment::is_simulated() && !is_gone(*addr)).collect())
    }

    /// Checks that the machine still has the addresses.
    pub(super) fn check(&self) -> Result<(), String> {
        let Some(gone) = self.0.iter().find(|addr| is_gone(**addr)) else { return Ok(()) };
        Err(format!("the advertised address {} is gone from this machine: restart the node", gone.ip()))
    }
}
