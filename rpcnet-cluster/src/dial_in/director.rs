//! The director's side: accepts registrations, and reports their workers.

use std::{
    fmt,
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};

use parking_lot::Mutex;
use rpcnet::{PeerIdentity, Service};
use tokio::time::{Instant, MissedTickBehavior, interval, sleep};

use super::{DirectorServer, Registry, link::follow_all};
use crate::{
    Tags, WorkerInfo, WorkerSink, WorkerSource,
    discovery::{AnySource, DialedInWorkers, erase, pause_after_update},
};

/// The workers that [dial in](crate::DialIn) to this process, as a [`WorkerSource`].
///
/// Add its [`service`](Self::service) to a server that has
/// [`with_calls_to_clients`](rpcnet::ServerConfigBuilder::with_calls_to_clients), and pass it to a
/// [`ClusterClient`](crate::ClusterClient). Unless there are [other directors](Self::with_other_directors), that client
/// opens no connections, so it only uses the timeout, the message size and `wait_for_ready` of its configuration.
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
/// Raise that timeout if a model can block a worker. Otherwise the worker seems silent, and its running `idempotent`
/// calls also start on another worker.
///
/// The server's interceptors see a registration for each connection, and when a worker's metadata changes. Another
/// process can take a worker's name when the worker has disconnected, drains, or is silent for longer than its calls
/// stay with it. Interceptors cannot remove a connected worker: use the function of [`new`](Self::new) for that.
///
/// On the connection with which it has registered, a worker cannot call a service that this server forwards, unless the
/// `allow` of that service names the worker. Such calls fail with `PermissionDenied`.
///
/// All workers behind one NAT share the server's limits for one IP address.
pub struct DialInWorkers {
    registry: Registry,
    /// The lock only keeps this type `Sync`.
    other_directors: Option<Mutex<AnySource>>,
}

/// A worker's request to register with [`DialInWorkers`].
#[derive(Debug)]
#[non_exhaustive]
pub struct Registration<'a> {
    /// The name that the worker claims.
    pub name: &'a str,
    /// The tags that the worker claims.
    pub tags: &'a Tags,
    /// The verified names of the worker, as in [`Context::peer_identity`](rpcnet::Context::peer_identity).
    pub identity: Option<&'a PeerIdentity>,
}

impl DialInWorkers {
    /// Creates a source without workers.
    ///
    /// `authorize` returns the tags that a worker gets, or the reason for refusing it, which the worker logs. Tags
    /// decide which calls a worker receives, so check them, and its name, against its identity. The function also runs
    /// twice a second for each registered worker, so that a refusal removes it. [`rpcnet::Context::current`] is then
    /// that of the worker's last registration, with its metadata. The function must not block.
    pub fn new(authorize: impl Fn(&Registration<'_>) -> Result<Tags, String> + Send + Sync + 'static) -> Self {
        Self { registry: Registry::new(Box::new(authorize)), other_directors: None }
    }

    /// Shares the workers with the directors of `source`, which may include this one. Use this if each worker reaches
    /// only one director, as behind a load balancer.
    ///
    /// The [`ClusterClient`](crate::ClusterClient) then lists and calls the workers of all directors, with at most one
    /// more hop. It connects to the other directors with its own configuration, so that needs a certificate. `names` has
    /// the patterns for the certificates of directors, as [`PeerIdentity::has_name`] describes them. Only these may read
    /// the list of workers, and make a call for a user at a worker of this director.
    ///
    /// Each director must `forward` the workers' services to a channel of that client. A call from another director goes
    /// to the worker that it names: neither the route function nor the authentication hook runs again. `allow` and the
    /// interceptors apply to it, and see the certificate of that director. A worker always sees the certificate of its own
    /// director, so give all directors the same name.
    ///
    /// If a forwarded service has an `allow`, list the directors there. The first director chooses the worker, retries
    /// calls and resumes streams. The caller's user, deadline, cancellation and
    /// [`executed`](rpcnet::RpcError::executed) work as they do through one director. Only directors with one of the
    /// `names` may disconnect a worker.
    ///
    /// The first calls wait until each director has answered or failed, for at most 2 s. The workers of another
    /// director share 8 connections to it, each with the limits of its server.
    ///
    /// ```no_run
    /// use rpcnet_cluster::{DialInWorkers, DnsWorkers};
    ///
    /// let workers = DialInWorkers::new(|worker| Ok(worker.tags.clone()))
    ///     .with_other_directors(DnsWorkers::new("control-headless:7443")?, ["control"]);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    #[must_use]
    pub fn with_other_directors(
        mut self,
        source: impl WorkerSource,
        names: impl IntoIterator<Item: Into<String>>,
    ) -> Self {
        *self.registry.directors() = names.into_iter().map(Into::into).collect();
        self.other_directors = Some(Mutex::new(erase(source)));
        self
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
        self.registry.timeout = Some(timeout.clamp(TIMEOUT_MIN, TIMEOUT_MAX));
        self
    }

    /// Returns the service `rpcnet.cluster.Director`, which workers call to register, and other directors to list them.
    pub fn service(&self) -> impl Service + use<> {
        DirectorServer::new(self.registry.clone())
    }
}

impl WorkerSource for DialInWorkers {
    async fn run(self, sink: WorkerSink) {
        let Self { registry, other_directors } = self;
        let Some((source, config)) = other_directors.map(Mutex::into_inner).zip(sink.status.config.get()) else {
            return report(&registry, &sink, || true).await;
        };
        let (directors, known) = WorkerSink::with_status(registry.source_of_directors());
        let (has_list, waits_until) = (AtomicBool::new(false), Instant::now() + START_TIME_MAX);
        let on_listed = || {
            has_list.store(true, Ordering::Relaxed);
            registry.notify();
        };
        let is_ready =
            || has_list.load(Ordering::Relaxed) && registry.directory().is_complete() || Instant::now() >= waits_until;
        tokio::join!(
            source(directors),
            follow_all(&registry, known, config, on_listed),
            report(&registry, &sink, is_ready)
        );
    }

    fn registry(&self) -> Option<DialedInWorkers> {
        Some(DialedInWorkers(self.registry.clone()))
    }
}

/// Reports each change of the workers to `sink`, once the director `is_ready`. Never returns.
async fn report(registry: &Registry, sink: &WorkerSink, is_ready: impl Fn() -> bool) {
    let mut reviews = interval(REVIEW_INTERVAL);
    reviews.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut reported = None::<Vec<WorkerInfo>>;
    loop {
        tokio::select! {
            () = registry.changed() => {}
            _ = reviews.tick() => registry.review(),
        }
        if let Some(workers) = registry.update(reported.as_deref()).filter(|_| reported.is_some() || is_ready()) {
            let workers = reported.insert(workers);
            if workers.is_empty() { sink.set_empty("no worker has dialed in") } else { sink.set(workers.clone()) }
        }
        let pause = pause_after_update(reported.as_ref().map_or(0, Vec::len));
        if !pause.is_zero() {
            sleep(pause).await;
        }
    }
}

impl fmt::Debug for DialInWorkers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DialInWorkers").field("timeout", &self.registry.timeout).finish_non_exhaustive()
    }
}

/// How long a new director waits for the lists of the others.
const START_TIME_MAX: Duration = Duration::from_secs(2);

const TIMEOUT_MIN: Duration = Duration::from_millis(300);
const TIMEOUT_MAX: Duration = Duration::from_hours(1);

/// How often the registrations are authorized again, and ended connections are removed.
const REVIEW_INTERVAL: Duration = Duration::from_millis(500);
