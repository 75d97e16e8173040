//! The director's side: accepts registrations, and reports their workers.

use std::{collections::BTreeMap, fmt, sync::Arc, time::Duration};

use parking_lot::Mutex;
use rpcnet::{
    __internal::{connection::ConnectionHealth, timing::LogLimit},
    Context, PeerIdentity, Service,
};
use tokio::{
    sync::Notify,
    time::{Instant, MissedTickBehavior, interval},
};

use super::{
    DialedIn, Director, DirectorServer, LASTING_LEASE,
    roster::{Entry, Roster},
};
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
/// A connection registers one worker, which stays registered for as long as the connection lives, and for 1.5 s in
/// which it can reconnect. Calls avoid it while it is silent or reconnecting, and wait if there is no other worker. The
/// server's [`with_silence_timeout`](rpcnet::ServerConfigBuilder::with_silence_timeout) says how long it may be silent.
///
/// The server's interceptors see a registration for each connection, and when a worker's metadata changes. Another
/// process can take a worker's name when the worker has disconnected, drains, or is silent for longer than its calls
/// stay with it.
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
    timeout: Option<Duration>,
    roster: Arc<Mutex<Roster>>,
    /// Notified after each registration.
    changed: Arc<Notify>,
}

type Authorize = dyn Fn(&Registration<'_>) -> Result<Tags, String> + Send + Sync;

impl DialInWorkers {
    /// Creates a source without workers.
    ///
    /// `authorize` returns the tags that a worker gets, or the reason for refusing it, which the worker logs. Tags
    /// decide which calls a worker receives, so check them, and its name, against its identity. The function also runs
    /// twice a second for each registered worker, so that a refusal removes it. [`Context::current`] is then that of
    /// the worker's last registration, with its metadata. The function must not block.
    pub fn new(authorize: impl Fn(&Registration<'_>) -> Result<Tags, String> + Send + Sync + 'static) -> Self {
        let authorize = Arc::new(authorize);
        Self(Registry { authorize, timeout: None, roster: Arc::default(), changed: Arc::default() })
    }

    /// Sets how long a worker stays listed while it is silent, or after its connection has ended (from 300 ms to 1 h).
    /// Its running calls do not start on other workers within this time. Applies to later calls of
    /// [`service`](Self::service).
    ///
    /// The connection still ends after the server's
    /// [silence timeout](rpcnet::ServerConfigBuilder::with_silence_timeout), and its calls with it. So most directors
    /// only need that setting.
    #[must_use]
    pub fn with_timeout(mut self, timeout: Duration) -> Self {
        self.0.timeout = Some(timeout.clamp(TIMEOUT_MIN, TIMEOUT_MAX));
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
        let Some(health) = caller.wait_for_connection(|_| {}).await.map(|link| Arc::clone(link.health())) else {
            return Err("the connection is closing".into());
        };
        let identity = call.peer_identity();
        let granted = (self.authorize)(&Registration { name: &name, tags: &tags, identity });
        let addr = caller.peer_addr();
        let worker = WorkerInfo { generation: run, dialed_in: Some(DialedIn(caller)), ..WorkerInfo::new(id, addr) };
        let registered = match granted {
            Ok(granted) => {
                self.apply_timeout(&health);
                let worker = WorkerInfo { tags: granted, ..worker };
                let entry =
                    Entry { worker, claimed_tags: tags, call: call.clone(), connection, health, ended_at: None };
                self.roster.lock().register(entry)
            }
            Err(reason) => {
                self.roster.lock().remove(&worker);
                Err(reason)
            }
        };
        self.changed.notify_one();
        registered.map(|()| LASTING_LEASE.as_millis() as u64)
    }
}

impl Registry {
    fn apply_timeout(&self, health: &ConnectionHealth) {
        static LOG: LogLimit = LogLimit::new();
        let Some(timeout) = self.timeout else { return };
        health.set_tolerance(timeout);
        if let Some(silence_timeout) = health.silence_timeout().filter(|limit| *limit < timeout)
            && let Some(suppressed) = LOG.next_line("a silent worker is disconnected before its timeout")
        {
            let advice = "a silent worker is disconnected before its timeout: set `with_silence_timeout` on the server";
            tracing::warn!(?timeout, ?silence_timeout, suppressed, "{advice}");
        }
    }

    fn review(&self) {
        let authorize = |entry: &Entry| {
            let name = entry.worker.id.as_str();
            let registration = Registration { name, tags: &entry.claimed_tags, identity: entry.call.peer_identity() };
            entry.call.enter(|| (self.authorize)(&registration))
        };
        self.roster.lock().review(authorize, self.timeout, Instant::now());
    }
}

impl WorkerSource for DialInWorkers {
    async fn run(self, sink: WorkerSink) {
        let registry = self.0;
        let mut reviews = interval(REVIEW_INTERVAL);
        reviews.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut reported = None::<Vec<WorkerInfo>>;
        loop {
            tokio::select! {
                () = registry.changed.notified() => {}
                _ = reviews.tick() => registry.review(),
            }
            let roster = registry.roster.lock();
            let workers = || roster.workers(registry.timeout.is_none());
            if reported.as_ref().is_some_and(|reported| workers().eq(reported)) {
                continue;
            }
            let workers = reported.insert(workers().cloned().collect());
            if workers.is_empty() { sink.set_empty("no worker has dialed in") } else { sink.set(workers.clone()) }
        }
    }
}

impl fmt::Debug for DialInWorkers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DialInWorkers").field("timeout", &self.0.timeout).finish_non_exhaustive()
    }
}

const TIMEOUT_MIN: Duration = Duration::from_millis(300);
const TIMEOUT_MAX: Duration = Duration::from_hours(1);

/// How often the registrations are authorized again, and ended connections are removed.
const REVIEW_INTERVAL: Duration = Duration::from_millis(500);
