//! The operations that only QUIC needs. Below a byte stream, the system orders data and reports the end of a process.

use std::{any::Any, future::pending, sync::Arc, time::Duration};

use super::{Connection, quic};
use crate::RpcError;

impl Connection {
    fn quic(&self) -> Option<&quic::Connection> {
        match self {
            Self::Quic(connection) => Some(connection),
            #[cfg(any(test, feature = "tcp"))]
            _ => None,
        }
    }

    /// Waits until the system reports that the peer's process has ended, and returns the error for its calls.
    pub(crate) async fn peer_gone(&self) -> RpcError {
        let Some(quic) = self.quic() else { return pending().await };
        quic.peer_gone().await
    }

    /// Waits until the system reports that the process of a client has ended while it `expects_probes`.
    pub(crate) async fn client_gone(&self, expects_probes: impl Fn() -> bool) {
        let Some(quic) = self.quic() else { return pending().await };
        quic.client_gone(expects_probes).await;
    }

    /// Waits until the carrier cannot keep the connection for much longer, so that the peer should open another one.
    pub(crate) async fn worn_out(&self) {
        let Some(quic) = self.quic() else { return pending().await };
        quic.worn_out().await;
    }

    /// Returns whether the reader of a stream waits for missing data, and has read less than `progress_min` bytes
    /// during the last `checks` calls of this function.
    pub(crate) fn has_old_gap(&self, progress_min: usize, checks: u32) -> bool {
        self.quic().is_some_and(|quic| quic.has_old_gap(progress_min, checks))
    }

    /// Returns the time since the last call for which the carrier kept trying to send without success.
    pub(crate) fn take_wasted_time(&self) -> Duration {
        self.quic().map_or(Duration::ZERO, quic::Connection::take_wasted_time)
    }

    /// Returns a guard that keeps a fixed local port open for the next connection.
    pub(crate) fn local_port(&self) -> Option<Arc<dyn Any + Send + Sync>> {
        self.quic()?.local_port.clone()
    }
}
