//! Applies [`streams_of_next`] to new connections.

use std::{net::SocketAddr, sync::Arc};

use s2n_quic::provider::limits::{ConnectionInfo, Limiter, Limits};

use crate::{
    carrier::windows::response_streams_of_client,
    limits::{Accounts, streams_of_next},
};

/// Limits the streams of each new connection to a server, depending on how many connections the client's address
/// already has.
pub(super) struct LimitsByAddress {
    /// The limits of the first connections from an address.
    pub(super) limits: Limits,
    pub(super) streams_max: u64,
    pub(super) is_duplex: bool,
    pub(super) accounts: Arc<Accounts>,
}

impl Limiter for LimitsByAddress {
    fn on_connection(&mut self, connection: &ConnectionInfo<'_>) -> Limits {
        let connections = self.accounts.connections_of(SocketAddr::from(connection.remote_address.clone()).into());
        let streams = streams_of_next(connections, self.streams_max);
        let responses = response_streams_of_client(self.is_duplex, streams);
        let limits = self.limits.with_max_open_remote_bidirectional_streams(streams);
        limits.and_then(|limits| limits.with_max_open_remote_unidirectional_streams(responses)).unwrap_or(self.limits)
    }
}
