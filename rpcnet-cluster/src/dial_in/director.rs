//! The director's side: accepts registrations, and reports their workers.

use std::{collections::BTreeMap, fmt, sync::Arc, time::Duration};

use rpcnet::{Context, PeerIdentity, Service};
use tokio::{
    sync::watch,
    time::{Instant, sleep_until},
};

use super::{DialedIn, Director, DirectorServer};
use crate::{NodeId, Tags, WorkerInfo, WorkerSink, WorkerSource};

/// The workers that [dial in](crate::DialIn) to this process, as a [`WorkerSource`].
///
/// Add its [`service`](Self::service) to a server that has
/// [`with_calls_to_clients`](rpcnet::ServerConfigBuilder::with_calls_to_clients), and pass it to a
/// [`ClusterClient`](crate::ClusterClient). That client opens no connections, so it only uses the timeout, the message
/// size and `wait_for_ready` of its configuration.
///
/// ```
/// use rpcnet::{ClientConfig, Server, ServerConfig};
/// use rpcnet_cluster::{ClusterClient, DialIn, DialInWorkers};
///
/// # #[tokio::main]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let workers = DialInWorkers::new(|worker| Ok(worker.tags.clone()));
/// let config = ServerConfig::development().with_calls_to_clients(true).build()?;
/// let director = Server::builder(config).service(workers.service()).start().await?;
/// let gpus = ClusterClient::new(workers, ClientConfig::development().build()?).channel("role=gpu");
///
/// let worker = Server::builder(ServerConfig::without_port().build()?);
/// let worker = worker.register("echo", async |bytes| Ok(bytes)).start().await?;
/// DialIn::new("gpu-1", ClientConfig::development().build()?)
///     .with_tag("role", "gpu")
///     .with_director(director.local_addr())
///     .start(&worker)?;
///
/// gpus.ready().await?;
/// assert_eq!(gpus.call("echo", "abc").await?, "abc");
/// # Ok(()) }
/// ```
///
/// A connection registers one worker. Its name stays taken until it disconnects, drains or [times
/// out](Self::with_timeout).
pub struct DialInWorkers(Registry);

/// A worker's request to register with [`DialInWorkers`].
#[derive(Debug)]
#[non_exhaustive]
pub struct Registration<'a> {
    /// The name that the worker claims.
    pub name: &'a str,
    /// The tags that the worker claims.
    pub tags: &'a Tags,
    /// The verified names of the worker, as in [`Context::peer_identity`].
    pub identity: Option<&'a PeerIdentity>,
}

#[derive(Clone)]
struct Registry {
    authorize: Arc<Authorize>,
    timeout: Duration,
    /// Notifies its receivers only if a worker has changed, and not for each renewal.
    workers: watch::Sender<BTreeMap<NodeId, Lease>>,
}

type Authorize = dyn Fn(&Registration<'_>) -> Result<Tags, String> + Send + Sync;

struct Lease {
    worker: WorkerInfo,
    /// The worker's number for the connection.
    connection: u64,
    renewed_at: Instant,
}

impl Lease {
    fn is_connected(&self) -> bool {
        self.worker.dialed_in.as_ref().is_some_and(|peer| peer.0.is_connected())
    }
}

impl DialInWorkers {
    /// Creates a source without workers.
    ///
    /// `authorize` returns the tags that a worker gets, or the reason for refusing it, which the worker logs. Tags
    /// decide which calls a worker receives, so check them, and its name, against its identity. The function also runs
    /// for each renewal, and must not block.
    pub fn new(authorize: impl Fn(&Registration<'_>) -> Result<Tags, String> + Send + Sync + 'static) -> Self {
        Self(Registry { authorize: Arc::new(authorize), timeout: TIMEOUT, workers: watch::Sender::default() })
    }

    /// Sets how long a worker stays listed after its last renewal (default: 1.5 s, from 300 ms to 1 h). Workers renew
    /// three times in this time. Applies to later calls of [`service`](Self::service).
    #[must_use]
    pub fn with_timeout(mut self, timeout: Duration) -> Self {
        self.0.timeout = timeout.clamp(3 * CHECK_INTERVAL, Duration::from_hours(1));
        self
    }

    /// Returns the service `rpcnet.cluster.Director`, which workers call to register.
    pub fn service(&self) -> impl Service + use<> {
        DirectorServer::new(self.0.clone())
    }
}

impl Director for Registry {
    async fn register(
        &self,
        name: String,
        run: u64,
        connection: u64,
        tags: BTreeMap<String, String>,
    ) -> Result<u64, String> {
        let call = Context::current();
        let Some((call, caller)) = call.as_ref().and_then(|call| Some((call, call.caller()?))) else {
            return Err("the director cannot call its clients: its server needs `with_calls_to_clients`".into());
        };
        let id = NodeId::new(&name).map_err(|error| format!("invalid name: {error}"))?;
        let tags = Tags::from_map(&tags).map_err(|error| format!("invalid tags: {error}"))?;
        // The first registration can overtake the hello frames of the other direction.
        if !caller.watch_connection().wait_until_connected().await {
            return Err("the connection is closing".into());
        }
        let granted = (self.authorize)(&Registration { name: &name, tags: &tags, identity: call.peer_identity() });
        let (addr, dialed_in) = (caller.peer_addr(), Some(DialedIn(caller)));
        let worker = WorkerInfo { generation: run, dialed_in, ..WorkerInfo::new(id, addr) };
        let mut result = Ok(self.timeout.as_millis() as u64);
        self.workers.send_if_modified(|workers| {
            let current = workers.get(&worker.id);
            let is_renewal = current.is_some_and(|lease| lease.worker.dialed_in == worker.dialed_in);
            // A worker may reach this director by several addresses. Its newest connection gets the calls.
            let is_spare =
                !is_renewal && current.is_some_and(|lease| lease.connection > connection && lease.is_connected());
            match granted
                .and_then(|tags| if is_renewal { Ok(tags) } else { check_unused(workers, &worker).map(|()| tags) })
            {
                Ok(_) if is_spare => false,
                Ok(tags) => {
                    let worker = WorkerInfo { tags, ..worker };
                    let lease = Lease { worker: worker.clone(), connection, renewed_at: Instant::now() };
                    workers.insert(worker.id.clone(), lease).is_none_or(|before| before.worker != worker)
                }
                Err(reason) => {
                    result = Err(reason);
                    is_renewal && workers.remove(&worker.id).is_some()
                }
            }
        });
        result
    }
}

/// Checks that a new worker shares neither its connection nor its name with another one.
fn check_unused(workers: &BTreeMap<NodeId, Lease>, new: &WorkerInfo) -> Result<(), String> {
    if workers.values().any(|lease| lease.worker.dialed_in == new.dialed_in) {
        return Err("this connection has registered a worker with another name".into());
    }
    match workers.get(&new.id) {
        Some(lease) if lease.worker.generation != new.generation && lease.is_connected() => {
            Err("another worker has this name: give each worker its own name".into())
        }
        _ => Ok(()),
    }
}

impl WorkerSource for DialInWorkers {
    async fn run(self, sink: WorkerSink) {
        let Registry { workers, timeout, .. } = self.0;
        let (mut changes, mut check_at) = (workers.subscribe(), Instant::now());
        changes.mark_changed();
        loop {
            tokio::select! {
                _ = changes.changed() => {
                    let list: Vec<_> = changes.borrow_and_update().values().map(|lease| lease.worker.clone()).collect();
                    if list.is_empty() { sink.set_empty("no worker has dialed in") } else { sink.set(list) }
                }
                () = sleep_until(check_at) => {
                    let now = Instant::now();
                    // After a pause of this process, the renewals that have arrived meanwhile get time to be read.
                    let was_paused = now > check_at + timeout / 3;
                    check_at = now + CHECK_INTERVAL;
                    workers.send_if_modified(|workers| {
                        let before = workers.len();
                        workers.retain(|_, lease| was_paused || now < lease.renewed_at + timeout);
                        workers.len() < before
                    });
                }
            }
        }
    }
}

impl fmt::Debug for DialInWorkers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DialInWorkers").field("timeout", &self.0.timeout).finish_non_exhaustive()
    }
}

const TIMEOUT: Duration = Duration::from_millis(1500);
/// How often expired leases are removed.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);
