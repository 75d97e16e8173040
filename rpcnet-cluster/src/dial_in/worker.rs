//! The worker's side: stays connected to each director, and registered with it.

#[cfg(test)]
mod tests;

use std::{
    collections::BTreeMap,
    fmt,
    future::pending,
    sync::{
        Arc, Weak,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use futures::future::BoxFuture;
use parking_lot::Mutex;
use rpcnet::{
    __internal::{
        connection::Connection,
        random::random,
        timing::{Backoff, LogLimit},
    },
    CallError, Client, ClientConfig, ErrorKind, Metadata, RpcError, Server, ServerMonitor, Target,
};
use tokio::{sync::Notify, task::JoinSet, time::sleep};

use super::{
    DirectorClient,
    accepted::{Acceptance, Accepted, Directors},
    addresses::{Addresses, Tasks},
};
use crate::{
    ConfigError, NodeId, Tags, WorkerInfo, WorkerSink, WorkerSource,
    change_log::log_change,
    client::unit,
    discovery::{AnySource, SourceStatus, erase},
};

/// Makes a server a worker of directors that cannot connect to it, for example because it is behind a NAT.
///
/// The worker connects to every director, and serves their calls on these connections. It keeps trying if a director is
/// unreachable or refuses it, and logs the reason. Its server is [ready](Server::readiness) while at least one director
/// has accepted it. When the server [shuts down](Server::shutdown), the directors send no more calls, and the calls in
/// flight complete. [`DialInWorkers`](crate::DialInWorkers) has an example.
///
/// # Compared with `Peer`
///
/// | | [`Peer`](rpcnet::channels::Peer) | `DialIn` |
/// |---|---|---|
/// | you call | one connection | a worker, by name, tag or key |
/// | after a reconnection | you look up the new `Peer` | your channels and resumable streams follow the worker |
/// | with several replicas | each replica sees only its own clients | each replica can [reach all workers](crate::DialInWorkers::with_other_directors) |
/// | use it for | browsers, plugins, callbacks | fleets, devices, GPU workers |
///
/// # Edge deployment
///
/// If devices need low latency on site, or have too much data to upload, run directors in the cloud and workers at the
/// sites. Each worker dials in, and the director derives a tag from the worker's certificate. `channel("site=berlin")`
/// then selects a site. A worker whose server also has a port keeps serving its site while the cloud is unreachable.
///
/// # Testing in memory
///
/// Pass this target to [`with_director`](Self::with_director) to connect without sockets. Each end states the identity
/// that a certificate would prove, so `allow` works. tokio's paused clock works too. This needs the feature `tcp` of
/// `rpcnet`.
///
/// ```
/// use std::{future::ready, io, sync::Arc};
///
/// use rpcnet::{PeerIdentity, Server, Target};
///
/// fn in_memory(director: Arc<Server>) -> Target {
///     let target = Target::from_streams("director", move || {
///         let (near, far) = tokio::io::duplex(64 * 1024);
///         let served = director.serve_stream(far, None, Some(PeerIdentity::new(["web-1"])));
///         ready(served.map(|()| near).map_err(io::Error::other))
///     });
///     target.with_server_identity(PeerIdentity::new(["control"]))
/// }
/// ```
#[must_use = "the worker does not dial in until `start` is called"]
pub struct DialIn {
    name: String,
    config: ClientConfig,
    tags: BTreeMap<String, String>,
    metadata: CurrentMetadata,
    directors: Vec<Target>,
    source: Option<AnySource>,
}

type CurrentMetadata = Box<dyn Fn() -> Metadata + Send + Sync>;
type LookUp = Box<dyn Fn(Target, ClientConfig) -> BoxFuture<'static, Result<Vec<Target>, RpcError>> + Send + Sync>;

impl DialIn {
    /// Describes a worker with a `name` that no other worker has. `config` contains the settings for connecting to the
    /// directors, including the worker's certificate.
    pub fn new(name: impl Into<String>, config: ClientConfig) -> Self {
        let metadata = Box::new(Metadata::default);
        Self { name: name.into(), config, tags: BTreeMap::new(), metadata, directors: Vec::new(), source: None }
    }

    /// Claims a tag. Each director decides whether the worker gets it.
    pub fn with_tag(mut self, name: impl Into<String>, value: impl Into<String>) -> Self {
        self.tags.insert(name.into(), value.into());
        self
    }

    /// Adds metadata to the registrations, such as a token for the directors' interceptors (default: none).
    pub fn with_metadata(self, metadata: Metadata) -> Self {
        self.with_metadata_from(move || metadata.clone())
    }

    /// Adds a function that returns metadata for each registration, such as a token that expires. The worker
    /// registers on each connection, and again when the result changes. The function runs every 5 s, and must not
    /// block.
    pub fn with_metadata_from(mut self, metadata: impl Fn() -> Metadata + Send + Sync + 'static) -> Self {
        let earlier = self.metadata;
        self.metadata = Box::new(move || earlier().merged(metadata()));
        self
    }

    /// Adds a director, or all directors behind a host name.
    ///
    /// The worker connects to every address of the name, and each director's certificate must contain the name. The
    /// name is resolved every 5 s, after the loss of a director, and twice a second while no director is reachable.
    ///
    /// | situation | the worker |
    /// |---|---|
    /// | an address is added | joins that director |
    /// | an address is removed | completes that director's calls, and leaves it |
    /// | a lookup fails | keeps its directors, and logs a warning |
    /// | one director has two addresses | opens two connections, and counts as one worker |
    /// | nothing has ever answered at an address, such as `::1` for `localhost` | keeps trying, and warns only if all addresses fail |
    /// | a WebSocket goes through an HTTP proxy | opens one connection, because the proxy resolves the name |
    ///
    /// Behind a load balancer with one address, the worker joins only one director. Let those directors [share their
    /// workers](crate::DialInWorkers::with_other_directors). To join all directors in Kubernetes, use a headless
    /// service with `publishNotReadyAddresses`, so that workers also find directors that are not ready.
    pub fn with_director(mut self, target: impl Into<Target>) -> Self {
        self.directors.push(target.into());
        self
    }

    /// Sets a source of further directors, such as a service registry.
    pub fn with_directors(mut self, source: impl WorkerSource) -> Self {
        self.source = Some(erase(source));
        self
    }

    /// Offers the services of `server` to the directors, until it stops. Returns at once, with the [`Directors`] that the
    /// worker can call.
    ///
    /// # Errors
    ///
    /// Returns an error if the name, a tag or the address of a director is invalid, or if there is no director.
    pub fn start(self, server: &Server) -> Result<Directors, ConfigError> {
        let look_up: LookUp = Box::new(|name, config| Box::pin(async move { name.each_address(&config).await }));
        let config = self.config.clone();
        let status = self.start_with(server, look_up)?;
        Ok(Directors::new(&status.accepted, server.monitor(), config))
    }

    fn start_with(self, server: &Server, look_up: LookUp) -> Result<Arc<Status>, ConfigError> {
        let Self { name, config, tags, metadata, directors, source } = self;
        let invalid = |place, error: &dyn fmt::Display| ConfigError::setting(place, error.to_string());
        NodeId::new(&name).map_err(|error| invalid("DialIn::new", &error))?;
        Tags::from_map(&tags).map_err(|error| invalid("with_tag", &error))?;
        directors.iter().try_for_each(Target::check).map_err(|error| invalid("with_director", &error))?;
        if directors.is_empty() && source.is_none() {
            return Err(invalid("DialIn", &"there is no director: add one with `with_director` or `with_directors`"));
        }
        let status = Arc::<Status>::default();
        let run = random();
        let readiness = Arc::clone(&status);
        server.add_readiness_check("directors", move || readiness.check());
        let worker = Worker {
            name,
            run,
            tags,
            metadata,
            config,
            server: server.monitor(),
            look_up,
            status: Arc::clone(&status),
        };
        let (sink, mut known) = WorkerSink::with_status(Arc::clone(&worker.status.source));
        let worker = Arc::new(worker);
        server.monitor().spawn_on_io_thread(async move {
            let mut source_task = JoinSet::new();
            if let Some(source) = source {
                source_task.spawn(source(sink));
            }
            let mut tasks = Tasks::default();
            loop {
                let mut wanted = directors.clone();
                wanted.extend(known.borrow_and_update().iter().flatten().map(WorkerInfo::target));
                tasks.set(&wanted, |target| Arc::clone(&worker).serve_name(target));
                if known.changed().await.is_err() {
                    return pending().await;
                }
            }
        });
        Ok(status)
    }
}

/// The state that the tasks for all directors share.
struct Worker {
    name: String,
    run: u64,
    tags: BTreeMap<String, String>,
    metadata: CurrentMetadata,
    config: ClientConfig,
    server: ServerMonitor,
    look_up: LookUp,
    status: Arc<Status>,
}

#[derive(Default)]
struct Status {
    accepted: Accepted,
    last_failure: Mutex<Option<String>>,
    source: Arc<SourceStatus>,
    /// The number for the next connection.
    connections: AtomicU64,
}

impl Status {
    fn check(&self) -> Result<(), String> {
        if self.accepted.count() > 0 {
            return Ok(());
        }
        let reason = self.last_failure.lock().clone().or_else(|| self.source.problem());
        Err(format!("not registered with any director: {}", reason.as_deref().unwrap_or("connecting")))
    }
}

impl Worker {
    /// Serves the directors at all addresses of a target. Never returns.
    async fn serve_name(self: Arc<Self>, name: Target) {
        let mut tasks = Tasks::default();
        tokio::select! {
            () = self.follow(&name, &mut tasks) => {}
            () = self.server.draining() => {}
        }
        pending().await
    }

    /// Keeps a task running for each address of `name`. Returns if its address cannot change.
    async fn follow(self: &Arc<Self>, name: &Target, tasks: &mut Tasks) {
        let addresses = Arc::<Addresses>::default();
        loop {
            match (self.look_up)(name.clone(), self.config.clone()).await {
                Ok(found) => {
                    addresses.set(&found);
                    tasks.set(&found, |target| Arc::clone(self).serve(target, Arc::clone(&addresses)));
                    if found.contains(name) {
                        return;
                    }
                }
                Err(error) => self.on_failure(name, &error),
            }
            addresses.wait_for_refresh().await;
        }
    }

    /// Serves the director at one address. Never returns.
    async fn serve(self: Arc<Self>, target: Target, addresses: Arc<Addresses>) {
        let client = tokio::select! {
            biased;
            client = self.connect(&target, &addresses) => client,
            () = self.server.draining() => return pending().await,
        };
        let mut acceptance = None;
        tokio::select! {
            () = self.register_on_each_connection(&target, &client, &addresses, &mut acceptance) => {}
            () = self.server.draining() => {}
        }
        // The client stays alive for the calls in flight, which may call the director.
        pending().await
    }

    /// Waits for the first connection to an address.
    ///
    /// A name often has an address on which nothing listens, such as `::1` for `localhost`. Unless the other addresses
    /// fail too, it is tried rarely and without a warning.
    async fn connect(&self, target: &Target, addresses: &Addresses) -> Client {
        let mut backoff = self.config.backoff_within(RETRY_PAUSE_MIN, RETRY_PAUSE_MAX);
        loop {
            let client = self.server.start_client(target.clone(), self.config.clone());
            let unused = Notify::new();
            let on_failure = |error: &RpcError| {
                addresses.on_unreachable(target);
                if addresses.are_all_unreachable() || matches!(error.kind(), ErrorKind::Tls | ErrorKind::Protocol) {
                    self.on_failure(target, error);
                    addresses.request_refresh();
                } else {
                    tracing::debug!(director = %target, %error, "an address of a director is unreachable");
                    unused.notify_one();
                }
            };
            tokio::select! {
                biased;
                _ = client.wait_for_connection(on_failure) => return client,
                () = unused.notified() => drop(client),
            }
            sleep(backoff.next(Duration::ZERO, unit()).idle).await;
        }
    }

    async fn register_on_each_connection(
        &self,
        target: &Target,
        client: &Client,
        addresses: &Addresses,
        acceptance: &mut Option<Acceptance>,
    ) {
        let mut backoff = self.config.backoff_within(RETRY_PAUSE_MIN, RETRY_PAUSE_MAX);
        let on_failure = |error: &RpcError| {
            addresses.on_unreachable(target);
            addresses.request_refresh();
            self.on_failure(target, error);
        };
        while let Some(connection) = client.wait_for_connection(on_failure).await {
            addresses.on_connected(target);
            let drained = connection.drained();
            // A draining connection closes when its last reference is dropped.
            let connection = Arc::downgrade(&{ connection });
            tokio::select! {
                biased;
                reason = drained => *self.status.last_failure.lock() = Some(format!("{target}: {reason}")),
                () = self.stay_registered(target, (client, &connection), &mut backoff, acceptance) => {}
            }
            *acceptance = None;
            addresses.request_refresh();
        }
    }

    /// Registers on the current connection, and again when the metadata changes. Never returns.
    async fn stay_registered(
        &self,
        target: &Target,
        (client, connection): (&Client, &Weak<Connection>),
        backoff: &mut Backoff,
        accepted: &mut Option<Acceptance>,
    ) {
        let number = self.status.connections.fetch_add(1, Ordering::Relaxed);
        loop {
            let metadata = (self.metadata)();
            let director = DirectorClient::new(client.clone()).with_metadata(metadata.clone());
            match director.register(self.name.clone(), self.run, number, self.tags.clone()).await {
                Ok(_) => {
                    if accepted.is_none() {
                        *accepted = Some(self.status.accepted.add(number, connection));
                        log_change!(INFO, "registered with a director", director = %target, worker = self.name);
                    }
                    backoff.reset();
                    self.metadata_changed(&metadata).await;
                }
                Err(error) => {
                    accepted.take_if(|_| matches!(error, CallError::Application(_)));
                    self.on_failure(target, &error);
                    sleep(backoff.next(Duration::ZERO, unit()).idle).await;
                    if accepted.is_none() && error.rpc_error().is_some_and(is_refused_login) {
                        // The director decides once on the login of a connection. The caller reports a failure.
                        let _ = client.reconnect().await;
                    }
                }
            }
        }
    }

    async fn metadata_changed(&self, registered: &Metadata) {
        loop {
            sleep(METADATA_CHECK_INTERVAL).await;
            if (self.metadata)() != *registered {
                return;
            }
        }
    }

    /// Reports a failure to connect or to register.
    fn on_failure(&self, target: &Target, error: &dyn fmt::Display) {
        static LOG: LogLimit = LogLimit::new();
        let error = error.to_string().replace(char::is_control, " ");
        if let Some(suppressed) = LOG.next_line("cannot register with a director") {
            tracing::warn!(director = %target, error, suppressed, "cannot register with a director");
        }
        *self.status.last_failure.lock() = Some(format!("{target}: {error}"));
        self.status.source.request_refresh();
    }
}

fn is_refused_login(error: &RpcError) -> bool {
    matches!(error.kind(), ErrorKind::Unauthenticated | ErrorKind::PermissionDenied)
}

impl fmt::Debug for DialIn {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DialIn").field("name", &self.name).field("directors", &self.directors).finish_non_exhaustive()
    }
}

/// The range of the pauses after failed registrations.
const RETRY_PAUSE_MIN: Duration = Duration::from_millis(50);
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(2);
const METADATA_CHECK_INTERVAL: Duration = Duration::from_secs(5);
