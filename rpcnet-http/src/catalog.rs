//! Keeps the descriptions of the server's services up to date.

use std::{
    sync::{Arc, OnceLock},
    time::Duration,
};

use hyper::body::Bytes;
use parking_lot::Mutex;
use rpcnet::{
    Channel, ErrorKind, RpcError,
    reflection::{MethodDescription, ServiceDescription},
};
use rpcnet_gateway::Source;
use tokio::time::{Instant, sleep_until};

use crate::{binary::BinaryTypes, openapi, state::Settings};

/// The services of the server at one time.
pub(crate) struct Snapshot {
    services: Vec<ServiceDescription>,
    /// Has an entry for each service.
    binary_types: Vec<BinaryTypes>,
    openapi: OnceLock<Bytes>,
}

impl Snapshot {
    fn new(services: Vec<ServiceDescription>) -> Arc<Self> {
        let binary_types = services.iter().map(BinaryTypes::of).collect();
        Arc::new(Self { services, binary_types, openapi: OnceLock::new() })
    }

    /// Returns a method by its name on the wire, after its service and the service's types with binary data.
    pub(crate) fn method(&self, name: &str) -> Option<(&ServiceDescription, &BinaryTypes, &MethodDescription)> {
        let (service, method) = name.rsplit_once('.')?;
        let (service, types) = self.services.iter().zip(&self.binary_types).find(|(it, _)| it.name == service)?;
        Some((service, types, service.methods.iter().find(|description| description.name == method)?))
    }

    pub(crate) fn openapi(&self, settings: &Settings) -> Bytes {
        self.openapi.get_or_init(|| openapi::document(&self.services, settings).to_string().into()).clone()
    }
}

/// The latest descriptions.
pub(crate) struct Catalog<C> {
    source: Source<C>,
    current: Mutex<Arc<Snapshot>>,
    /// Locked during a refresh.
    refreshes: tokio::sync::Mutex<Refreshes>,
}

#[derive(Default)]
struct Refreshes {
    /// The earliest start of the next refresh.
    next: Option<Instant>,
    /// The start of the last refresh that was completed, and whether it has reached the server.
    completed: Option<(Instant, bool)>,
}

impl<C: Channel> Catalog<C> {
    pub(crate) fn new(source: Source<C>, services: Vec<ServiceDescription>) -> Self {
        Self { source, current: Mutex::new(Snapshot::new(services)), refreshes: tokio::sync::Mutex::default() }
    }

    pub(crate) fn current(&self) -> Arc<Snapshot> {
        Arc::clone(&self.current.lock())
    }

    /// Reads the descriptions again, and returns whether the server is reachable. Keeps the old ones after an error.
    ///
    /// Concurrent callers share one refresh, and refreshes are [`REFRESH_INTERVAL`] apart. So requests for unknown
    /// methods cannot overload the server, and none is refused because of a stale description.
    pub(crate) async fn refresh(&self) -> bool {
        let requested = Instant::now();
        let mut refreshes = self.refreshes.lock().await;
        if let Some((_, is_reachable)) = refreshes.completed.filter(|(start, _)| *start > requested) {
            return is_reachable;
        }
        if let Some(next) = refreshes.next {
            sleep_until(next).await;
        }
        let start = Instant::now();
        refreshes.next = Some(start + REFRESH_INTERVAL);
        let is_reachable = match self.source.describe().await {
            Ok(services) => {
                if self.current().services != services {
                    *self.current.lock() = Snapshot::new(services);
                }
                true
            }
            Err(error) => {
                tracing::debug!(%error, "the HTTP gateway cannot refresh the descriptions of the services");
                use ErrorKind::{Connection, DeadlineExceeded, Draining, NoWorker, Tls};
                let kind = error.rpc_error().map(RpcError::kind);
                !matches!(kind, Some(Connection | DeadlineExceeded | Draining | NoWorker | Tls))
            }
        };
        refreshes.completed = Some((start, is_reachable));
        is_reachable
    }
}

const REFRESH_INTERVAL: Duration = Duration::from_millis(500);
