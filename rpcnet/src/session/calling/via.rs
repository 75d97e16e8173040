//! A connection to one worker of a director. It shares the director's connection, and names the worker in each call.

use std::sync::Arc;

use tokio::sync::SetOnce;

use super::{Connection, tasks::next_number};

/// The director and the worker of such a connection.
pub(super) struct Via {
    pub(super) director: Arc<Connection>,
    pub(super) worker: Arc<str>,
    /// Set when the worker is no longer reached this way.
    pub(super) left: Arc<SetOnce<()>>,
}

impl Connection {
    /// Returns a connection to the `worker` of this director. Both have the same health and limits.
    pub fn to_worker(self: &Arc<Self>, worker: Arc<str>) -> Arc<Self> {
        Arc::new(Self {
            shared: Arc::clone(&self.shared),
            stream_permits: Arc::clone(&self.stream_permits),
            unsent: Default::default(),
            // The director borrows the worker's slots.
            pools: None,
            answers_lookups: false,
            node: None,
            login: None,
            opened_at: self.opened_at,
            number: next_number(),
            schemas: Arc::clone(&self.schemas),
            runtime: self.runtime.clone(),
            dropped: Arc::default(),
            duplex: None,
            request_bytes_max: self.request_bytes_max,
            accepts_rows: self.accepts_rows,
            worker: Default::default(),
            via: Some(Via { director: Arc::clone(self), worker, left: Arc::default() }),
        })
    }

    /// Returns whether the connection comes from [`Connection::to_worker`].
    pub fn is_via_director(&self) -> bool {
        self.via.is_some()
    }

    /// Lets resumable streams move, because their worker has left the director. Does nothing for other connections.
    pub fn leave_director(&self) {
        if let Some(via) = &self.via {
            let _ = via.left.set(());
        }
    }
}
