//! The public view of a client's connection.

use std::{fmt, sync::Arc};

use tokio::sync::watch;

use super::{ManagedConnection, Status};
use crate::RpcError;

/// The state of a [`Client`](crate::Client)'s connection.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum ConnectionState {
    /// The client is connected.
    Connected,
    /// The connection was lost for this reason, or is silent. The client is reconnecting, and calls wait.
    Reconnecting(RpcError),
    /// The client is not connected, for this reason. It keeps trying to reconnect, or waits for the next call if
    /// [keep-alive](crate::ClientConfigBuilder::with_keep_alive_interval) is disabled.
    ///
    /// While a server refuses connections, the state stays [`Reconnecting`](Self::Reconnecting) until the [connect
    /// timeout](crate::ClientConfigBuilder::with_connect_timeout) has passed since the loss, because the server may be
    /// restarting. [`Client`](crate::Client) describes which calls fail and which wait.
    Disconnected(RpcError),
    /// The client was [closed](crate::Client::close) or dropped, or its runtime was shut down. This is the last state,
    /// and all calls fail with this reason.
    Closed(RpcError),
    /// The client is connected over WebSocket, but the server has refused its login. Public methods work, and any other
    /// call makes one attempt to connect again.
    Unauthenticated,
}

impl ConnectionState {
    /// Returns whether the client is connected.
    pub fn is_connected(&self) -> bool {
        matches!(self, Self::Connected | Self::Unauthenticated)
    }
}

impl From<&Status> for ConnectionState {
    fn from(state: &Status) -> Self {
        match state {
            Status::Ready(connection) if connection.is_login_refused() => Self::Unauthenticated,
            Status::Ready(_) => Self::Connected,
            Status::Connecting(error) | Status::Silent(_, error) => Self::Reconnecting(error.clone()),
            Status::Down(error) => Self::Disconnected(error.clone()),
            Status::Closed(error) => Self::Closed(error.clone()),
        }
    }
}

/// Observes the connection of a [`Client`](crate::Client). It does not keep the client alive.
pub struct ConnectionWatch {
    /// The client's connection. Dropping the client closes it, even while this reference exists.
    managed: Arc<ManagedConnection>,
    state: watch::Receiver<Status>,
}

impl ConnectionWatch {
    pub(in crate::client) fn new(managed: Arc<ManagedConnection>) -> Self {
        Self { state: managed.subscribe(), managed }
    }

    /// Returns the current state.
    pub fn state(&self) -> ConnectionState {
        (&*self.state.borrow()).into()
    }

    /// Waits until the state changes and returns the latest one. States in between may be skipped.
    ///
    /// Returns `None` if the state can no longer change, because it was [`Closed`](ConnectionState::Closed) before.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    pub async fn changed(&mut self) -> Option<ConnectionState> {
        // The state is read before `has_changed` is called. In the reverse order, a client that is closed between the
        // two steps would never be reported as `Closed`.
        let is_closed = matches!(*self.state.borrow(), Status::Closed(_));
        if is_closed && !self.state.has_changed().ok()? {
            return None;
        }
        self.state.changed().await.ok()?;
        Some((&*self.state.borrow_and_update()).into())
    }

    /// Waits until the client is connected. Returns `false` if it was closed or dropped.
    ///
    /// If the connection was closed because it was idle, this method opens a new one, as a call does. After failed
    /// attempts, the client reconnects by itself, with increasing pauses.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    pub async fn wait_until_connected(&mut self) -> bool {
        let managed = &self.managed;
        let decided = self.state.wait_for(|state| match state {
            Status::Ready(_) | Status::Closed(_) => true,
            Status::Connecting(_) => {
                managed.request();
                false
            }
            Status::Silent(..) | Status::Down(_) => false,
        });
        let decided = decided.await;
        decided.is_ok_and(|state| matches!(*state, Status::Ready(_)))
    }
}

impl fmt::Debug for ConnectionWatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("ConnectionWatch").field(&self.state()).finish()
    }
}
