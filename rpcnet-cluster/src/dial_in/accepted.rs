//! The directors that have accepted a worker, as the workers of a client.

use std::{
    collections::BTreeMap,
    fmt,
    sync::{OnceLock, Weak},
};

use rpcnet::{__internal::connection::Connection, ClientConfig, ServerMonitor};
use tokio::sync::watch;

use super::Lent;
use crate::{ClusterChannel, ClusterClient, NodeId, WorkerInfo, WorkerSink, WorkerSource};

/// The directors that have accepted a worker, which [`DialIn::start`](crate::DialIn::start) returns. Dropping it does not
/// stop the worker.
pub struct Directors {
    source: AcceptedDirectors,
    config: ClientConfig,
    client: OnceLock<ClusterClient>,
}

impl Directors {
    pub(super) fn new(accepted: &Accepted, server: ServerMonitor, config: ClientConfig) -> Self {
        Self { source: AcceptedDirectors { accepted: accepted.0.subscribe(), server }, config, client: OnceLock::new() }
    }

    /// Returns a channel to these directors, on the connections that the worker has opened to them.
    ///
    /// Its calls wait until a director has accepted the worker, and are retried like those of a [`ClusterClient`]. They
    /// cannot reach a service that the director forwards, unless its `allow` names this worker.
    ///
    /// # Panics
    ///
    /// Panics if it is first called outside of a tokio runtime.
    pub fn channel(&self) -> ClusterChannel {
        self.client.get_or_init(|| ClusterClient::new(self.source.clone(), self.config.clone())).channel("")
    }
}

impl fmt::Debug for Directors {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Directors").field("accepted", &self.source.accepted.borrow().len()).finish_non_exhaustive()
    }
}

/// The connections on which a worker is registered, by the worker's numbers for them.
#[derive(Clone, Default)]
pub(super) struct Accepted(watch::Sender<BTreeMap<u64, WorkerInfo>>);

/// A guard that keeps one connection in [`Accepted`].
pub(super) struct Acceptance(Accepted, u64);

impl Accepted {
    pub(super) fn count(&self) -> usize {
        self.0.borrow().len()
    }

    pub(super) fn add(&self, number: u64, connection: &Weak<Connection>) -> Acceptance {
        // Behind a load balancer, the next connection to an address may lead to another director.
        let director = describe(&format!("director-{number}"), Weak::clone(connection));
        self.0.send_modify(|accepted| accepted.extend(director.map(|director| (number, director))));
        Acceptance(self.clone(), number)
    }
}

impl Drop for Acceptance {
    fn drop(&mut self) {
        self.0.0.send_modify(|accepted| drop(accepted.remove(&self.1)));
    }
}

fn describe(name: &str, connection: Weak<Connection>) -> Option<WorkerInfo> {
    let addr = connection.upgrade().map_or(([0; 4], 0).into(), |connection| connection.remote_addr());
    Some(WorkerInfo { lent: Some(Lent::Outgoing(connection)), ..WorkerInfo::new(NodeId::new(name).ok()?, addr) })
}

#[derive(Clone)]
struct AcceptedDirectors {
    accepted: watch::Receiver<BTreeMap<u64, WorkerInfo>>,
    server: ServerMonitor,
}

impl WorkerSource for AcceptedDirectors {
    async fn run(mut self, sink: WorkerSink) {
        let mut is_draining = false;
        loop {
            let accepted: Vec<_> = self.accepted.borrow_and_update().values().cloned().collect();
            match (accepted.is_empty(), is_draining) {
                (false, _) => sink.set(accepted),
                (true, true) => sink.set_empty("the server of this worker is shutting down"),
                (true, false) => {
                    // Calls wait for a director that is connecting.
                    sink.set(describe("director", Weak::new()));
                    sink.set_error("no director has accepted this worker: see its log");
                }
            }
            tokio::select! {
                Ok(()) = self.accepted.changed() => {}
                () = self.server.draining(), if !is_draining => is_draining = true,
                else => return,
            }
        }
    }
}
