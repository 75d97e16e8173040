//! Logs gossip packets that were rejected or could not be sent.

use std::{fmt::Display, net::SocketAddr};

use rpcnet::__internal::timing::LogLimit;

use crate::DatagramCounters;

/// Logs rejected packets that probably come from nodes with a wrong key. Such nodes can't join the cluster.
///
/// Replayed and malformed packets are not logged, since they also occur in a healthy cluster.
#[derive(Debug, Default)]
pub(super) struct RejectionLog {
    limit: LogLimit,
    /// For each reason, the value of its counter when it was last logged.
    logged: [u64; 3],
}

impl RejectionLog {
    /// Logs the packets that were rejected since the last log line.
    pub(super) fn update(&mut self, counters: &DatagramCounters) {
        let reasons = [
            ("they are encrypted with an unknown key", counters.unknown_key),
            ("they fail authentication with the key that has their id", counters.forged),
            ("only one side has a key, or the sender is on another machine and has none", counters.refused),
        ];
        for (logged, (reason, count)) in self.logged.iter_mut().zip(reasons) {
            if count > *logged && self.limit.permits_line(reason) {
                tracing::warn!(packets = count - *logged, "gossip packets rejected: {reason}");
                *logged = count;
            }
        }
    }

    /// Logs that a packet could not be sent, for example because this node has no key.
    pub(super) fn log_unsent(&self, to: SocketAddr, error: impl Display) {
        if let Some(suppressed) = self.limit.next_line("cannot send a gossip packet") {
            tracing::warn!(%to, %error, suppressed, "cannot send a gossip packet");
        }
    }
}
