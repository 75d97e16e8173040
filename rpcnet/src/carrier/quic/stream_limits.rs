//! Limits the streams that one address can open by using many connections.
//!
//! An open stream takes about 11 KB, even if it carries a single byte. QUIC creates it when the packet arrives, before
//! the server can refuse it. So the number of streams must be limited in advance.

use std::{net::SocketAddr, sync::Arc};

use s2n_quic::provider::limits::{ConnectionInfo, Limiter, Limits};

use crate::limits::Accounts;

/// Limits the streams of each new connection to a server, depending on how many connections the client's address
/// already has.
pub(super) struct LimitsByAddress {
    /// The limits of the first connections from an address.
    pub(super) limits: Limits,
    pub(super) streams_max: u64,
    pub(super) accounts: Arc<Accounts>,
}

impl Limiter for LimitsByAddress {
    fn on_connection(&mut self, connection: &ConnectionInfo<'_>) -> Limits {
        let connections = self.accounts.connections_of(SocketAddr::from(connection.remote_address.clone()).into());
        let streams = streams_of_next(connections, self.streams_max);
        self.limits.with_max_open_remote_bidirectional_streams(streams).unwrap_or(self.limits)
    }
}

/// Returns how many streams the next connection may open, if its address already has `connections` open connections.
fn streams_of_next(connections: usize, streams_max: u64) -> u64 {
    let share = FULL_CONNECTIONS * streams_max / (connections as u64 + 1);
    share.max(STREAMS_GUARANTEED).min(streams_max)
}

/// The number of connections from one address that may each open the full configured number of streams.
const FULL_CONNECTIONS: u64 = 4;
/// The minimum number of streams that a connection may open, unless the configured limit is lower. Of these, 79 are for
/// streaming calls, and 49 are reserved for other purposes.
const STREAMS_GUARANTEED: u64 = 128;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn many_connections_of_an_address_may_open_fewer_streams_each() {
        let streams = [0, 3, 7, 31, 10_000].map(|connections| streams_of_next(connections, 1024));
        assert_eq!(streams, [1024, 1024, 512, 128, 128]);
        assert_eq!(streams_of_next(10_000, 20), 20);
        let all: u64 = (0..64).map(|connections| streams_of_next(connections, 1024)).sum();
        assert!(all < 20_000, "{all}");
    }
}
