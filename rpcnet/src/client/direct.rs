//! Opens connections for channels with several servers, and checks whether a connection accepts calls. Calls are sent
//! by [`Connection::send`], as for a single server.

use std::{future::Future, sync::Arc, time::Duration};

use super::{
    connect::{connect, connect_hedged},
    connection::Connection,
    load_reports::{LoadListener, LoadReports},
    permits::CallPermit,
};
use crate::{ClientConfig, RpcError, Target};

impl Connection {
    /// Connects to `target`. `listener` receives reports about the server's load.
    ///
    /// To reconnect to a server that may be restarting, pass the duration of the last handshake as `handshake`. A
    /// second attempt then follows the first one, whose packet may have reached the old process. The duration of the
    /// new handshake is returned with the connection.
    ///
    /// # Errors
    ///
    /// Returns the same errors as [`Client::connect`](crate::Client::connect).
    pub async fn connect(
        target: &Target,
        config: &ClientConfig,
        listener: Arc<dyn LoadListener>,
        handshake: Option<Duration>,
    ) -> Result<(Arc<Self>, Duration), RpcError> {
        let load_reports = LoadReports::new(listener);
        match handshake {
            Some(handshake) => connect_hedged(target, config, &load_reports, handshake, 2).await,
            None => connect(target, config, &load_reports).await,
        }
    }

    /// Returns the reason why the server's version of a method is incompatible with the client's. `None` if the
    /// versions are compatible, or if no call has compared them yet. `version_id` is
    /// [`UnaryCall::version_id`](crate::__channel::UnaryCall::version_id).
    pub fn incompatibility(&self, version_id: u64) -> Option<&str> {
        #[cfg(feature = "reflection")]
        return self.schemas().refusal(version_id);
        #[cfg(not(feature = "reflection"))]
        {
            let _ = version_id;
            None
        }
    }

    /// Returns whether the connection accepts calls: it is open, and the server is not shutting down.
    pub fn is_open(&self) -> bool {
        !self.permits().is_closed()
    }

    /// Waits until the connection accepts no more calls, and returns the reason. The future does not keep the
    /// connection open.
    pub fn drained(self: &Arc<Self>) -> impl Future<Output = RpcError> + Send + use<> {
        let (permits, connection) = (Arc::clone(self.permits()), Arc::downgrade(self));
        async move {
            permits.closed().await;
            connection
                .upgrade()
                .and_then(|connection| connection.close_reason())
                .unwrap_or_else(|| permits.close_reason())
        }
    }

    /// Returns the error of calls that the connection rejects, or `None` if it accepts calls.
    pub fn rejection(&self) -> Option<RpcError> {
        if self.is_open() { None } else { Some(self.rejection_error()) }
    }

    /// Returns a permit for a call if the server accepts another one now.
    pub fn try_acquire(&self) -> Option<CallPermit<'_>> {
        self.permits().try_acquire()
    }
}
