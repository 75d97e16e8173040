//! The cluster client: calls to the workers of a cluster, with load balancing and retries.

mod broadcast;
mod builder;
mod channel;
mod choice;
mod connection;
mod connections;
mod directors;
mod first_attempts;
mod groups;
mod hedge;
mod hedging_by_method;
mod keyed_stream;
#[cfg(feature = "config")]
mod loader;
mod losses;
mod missing_methods;
mod observer;
mod outcomes;
mod own_slot;
mod owner;
mod queue;
mod resilience;
mod retry_state;
mod route;
mod search;
mod shared;
mod stream_tracker;
mod tracker;
mod verdicts;
mod worker_group;

use std::{fmt, sync::Arc, time::Duration};

use bytes::Bytes;
use rpcnet::{
    __internal::{attempts::ClientRuntime, random::random},
    ClientConfig, ErrorKind, Executed, RpcError, Target,
};

pub use builder::ClusterClientBuilder;
pub use channel::ClusterChannel;
pub use observer::{AttemptEvent, AttemptResult, ClientObserver, WorkerEvent};

use crate::{
    Filter, IntoFilter, NodeId,
    balance::{Worker, WorkerTracker},
    discovery::{WorkerSink, WorkerSource},
};
use builder::Settings;
use connections::ConnectionManager;
use shared::{Handle, Shared};

/// A client for the workers of a cluster. Each call goes to one of the workers that match a filter, and is retried with
/// another worker if that is safe. Cloning is cheap.
///
/// [`channel`](Self::channel) returns a channel for generated clients, including streams.
/// [`call_worker`](Self::call_worker) makes calls with encoded arguments. A [`WorkerSource`] supplies the workers:
/// gossip, a static list, DNS, workers that dial in, or a custom source.
///
/// ```
/// # mod greeting {
/// #[rpcnet::service]
/// pub trait Greeting {
///     #[rpc(idempotent, timeout = "2s")]
///     async fn greet(&self, name: String) -> Result<String, String>;
/// }
/// # }
/// # use greeting::*;
/// # struct MyGreeting;
/// # impl Greeting for MyGreeting {
/// #     async fn greet(&self, name: String) -> Result<String, String> { Ok(format!("Hello, {name}!")) }
/// # }
/// use rpcnet::{ClientConfig, Server, ServerConfig};
/// use rpcnet_cluster::{ClusterClient, ClusterConfig, ClusterMembership, ServerBuilderExt};
///
/// # #[tokio::main]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let director = ClusterMembership::new(ClusterConfig::builder().build()?).await?;
/// let config = ClusterConfig::builder().with_tag("role", "worker").with_gossip_port(0).build()?;
/// let worker = Server::builder(ServerConfig::development().build()?)
///     .service(GreetingServer::new(MyGreeting))
///     .enable_cluster(config)
///     .start()
///     .await?;
/// worker.cluster().join([director.to_seed()]).await?;
///
/// let cluster = ClusterClient::new(director, ClientConfig::development().build()?);
/// let channel = cluster.channel("role=worker");
/// channel.ready().await?;
/// let greeting = GreetingClient::new(channel);
/// assert_eq!(greeting.greet("World".into()).await?, "Hello, World!");
/// # Ok(()) }
/// ```
///
/// # Retries
///
/// A call goes to a connected worker that the [strategy](ClusterClientBuilder::with_strategy) picks. Workers that are
/// suspected, degraded, failing or draining only receive calls if there are no better workers.
///
/// If that worker refuses the call or is lost, the call goes to a worker that it has not tried yet, within the same
/// deadline:
///
/// | failure | retried at another worker |
/// |---|---|
/// | the call was not sent, or the worker is draining | always |
/// | the worker does not have the method, as in a rolling update | always; the worker gets no more calls of this method until its connection ends |
/// | the worker can't decode the arguments, or lacks a feature that the call requires | up to three attempts |
/// | the worker is overloaded and refused the call | up to three attempts |
/// | the call was sent, but the worker was lost before the response | up to three attempts, and only if the method is `idempotent` |
/// | an [interceptor](rpcnet::interceptors) refused the call as unauthenticated, not permitted, or over the caller's quota or rate limit | never |
/// | the handler returned an error of the class [`Unavailable`](rpcnet::ErrorClass::Unavailable) | up to three attempts, and only if the method is `idempotent` |
/// | the handler returned any other error, or the deadline passed | never |
///
/// So a call of a method that is not `idempotent` runs at most once. [`RpcError::executed`] tells whether any handler
/// may have run, and [`RpcError::worker`] names the last worker.
///
/// A worker that does not answer for about half a second may only be busy. It gets no new calls until it answers, and
/// its calls wait for it. An `idempotent` call also starts at one other worker, and the first response counts,
/// unless [`with_silence_timeout`](rpcnet::ClientConfigBuilder::with_silence_timeout) is set. While all workers are
/// silent, new calls wait.
///
/// If no worker is connected, a call waits for the first connection attempt and fails with [`ErrorKind::NoWorker`] if
/// that fails. It keeps waiting if [`wait_for_ready`](rpcnet::ClientConfigBuilder::with_wait_for_ready) is enabled,
/// unless the call was already sent to a worker and failed. If no worker has a free
/// [slot](rpcnet::ServerBuilder::slots), or all are at their limit of calls per connection, the call waits in the
/// client's queue for the first one that has room.
///
/// # Streams
///
/// A streaming call stays with the worker that it was started at. A call with a single request is started at another
/// worker if the first one refuses it, or, if the method is `idempotent`, if the worker is lost before its handler has
/// begun to respond. After that, the loss of the worker ends the stream with an error: [`RpcError::executed`] is `Yes`,
/// and [`RpcError::worker`] names the worker.
///
/// A [resumable](macro@rpcnet::service#resumable-streams) stream continues with a new call instead, and waits for a
/// worker as long as necessary. It also moves when its worker drains or becomes silent, as soon as another one is
/// available.
///
/// # States of workers
///
/// | state | gets calls |
/// |---|---|
/// | alive | yes |
/// | degraded or suspected | only if fewer than half of the workers are healthy |
/// | draining, which means shutting down | only if there is no other worker |
/// | failed | no, unless this node seems to have lost its gossip: see [Connections](#connections) |
/// | left | no |
///
/// A failed node rejoins by itself when it responds again or restarts.
///
/// # Directors without workers
///
/// The servers that this client calls may be directors, which forward the calls. The client moves its calls away from a
/// director that has no worker at all for the method, whatever the workers' tags are. If no director has a worker,
/// calls wait at a director whose own client has
/// [`with_wait_for_ready`](rpcnet::ClientConfigBuilder::with_wait_for_ready). Callers without a `ClusterClient` need a
/// load balancer and [`add_worker_readiness_check`](rpcnet::Server::add_worker_readiness_check).
///
/// # Connections
///
/// The client keeps one connection to each worker that matches at least one filter in use. It reconnects immediately
/// after a loss, and then with a backoff of up to half a second. While it has not reached a cluster node at its current
/// address, the backoff is up to 10 s. A filter is in use while a channel uses it. Afterwards, the client keeps the
/// filter and its connections until there are 128 other filters. Channels to [one node](Self::channel_to) do not count.
///
/// If gossip declares a worker failed while its connection answers, this node may only have lost its gossip. The client
/// keeps that connection, and uses it while more workers are in this state than gossip finds alive.
///
/// If a worker leaves the cluster or is gone, or no filter or subset contains it any more, its connection accepts no new
/// calls and closes after the last one. If the source reports another [run](crate::WorkerInfo::generation) of a worker
/// at the same address, the connection to the previous one closes immediately. Calls in flight then fail, and are
/// retried as described above.
#[derive(Clone)]
pub struct ClusterClient {
    handle: Arc<Handle>,
}

impl ClusterClient {
    /// Creates a client for the workers of `source`, with default settings.
    ///
    /// # Panics
    ///
    /// Panics if called outside of a tokio runtime. Calls work on [any executor](rpcnet::Client#runtimes).
    pub fn new(source: impl WorkerSource, config: ClientConfig) -> Self {
        Self::builder(source, config).start()
    }

    /// Returns a builder for a client of the workers of `source`. `config` contains the settings for connecting to each
    /// worker, and the default deadline. The maximum of its reconnection backoff bounds all pauses between attempts to
    /// connect.
    pub fn builder<S: WorkerSource>(source: S, config: ClientConfig) -> ClusterClientBuilder<S> {
        ClusterClientBuilder::new(source, config)
    }

    fn run(source: impl WorkerSource, config: ClientConfig, settings: Settings) -> Self {
        let mut shared = Shared::new(config.clone(), settings);
        let registry = source.registry().map(|workers| workers.0);
        if let Some(registry) = &registry {
            shared.properties = shared.properties.with_directors(Arc::clone(&registry.directors()));
        }
        let _ = shared.source.config.set(config);
        let shared = Arc::new(shared);
        let (updates, known) = WorkerSink::with_status(Arc::clone(&shared.source));
        let connections = ConnectionManager::new(Arc::clone(&shared), known, WorkerTracker::new(random()));
        let connections = tokio::spawn(connections.run()).abort_handle();
        let source = tokio::spawn(source.run(updates)).abort_handle();
        Self { handle: Arc::new(Handle { shared, registry, connections, source, runtime: ClientRuntime::current() }) }
    }

    /// Returns a channel to the workers that match `filter`, for use with a generated client:
    /// `GreetingClient::new(cluster.channel("role=worker"))`.
    ///
    /// The client starts connecting to these workers immediately. If the filter is invalid, every call fails with
    /// [`ErrorKind::Configuration`].
    pub fn channel(&self, filter: impl IntoFilter) -> ClusterChannel {
        ClusterChannel::new(Arc::clone(&self.handle), filter.into_filter())
    }

    /// Returns a channel to the worker with the id `node`. Its calls never go to another worker.
    ///
    /// The channel follows the address that the source reports for this id, and shares its connection with the other
    /// channels of this client. While the node is unreachable, or the source does not list it, calls fail with
    /// [`ErrorKind::NoWorker`] as described for [retries](Self#retries). A unary call that was sent is not repeated.
    ///
    /// The connection stays open after the channel is dropped, for as long as the source lists the node. A node that
    /// a [`ClusterEvent`](crate::ClusterEvent) has announced can be called at once.
    ///
    /// If the source is gossip, the client rejects another node that has taken over the address. With other sources,
    /// let TLS check that: set the worker's [`server_name`](crate::WorkerInfo::server_name).
    ///
    /// ```
    /// # #[rpcnet::service]
    /// # pub trait Peer { async fn ping(&self); }
    /// # async fn example(cluster: rpcnet_cluster::ClusterClient) -> Result<(), Box<dyn std::error::Error>> {
    /// PeerClient::new(cluster.channel_to("node-2")).ping().await?;
    /// # Ok(()) }
    /// ```
    pub fn channel_to(&self, node: impl AsRef<str>) -> ClusterChannel {
        ClusterChannel::new(Arc::clone(&self.handle), Ok(Filter::of_worker(node.as_ref())))
    }

    /// Calls `method` with encoded arguments at a worker that matches `filter`, and returns the encoded response.
    ///
    /// This parses the filter for every call, whereas a [`channel`](Self::channel) parses it only once.
    ///
    /// # Errors
    ///
    /// Fails like [`ClusterChannel::call`].
    ///
    /// # Cancel safety
    ///
    /// Dropping the future cancels the call at its worker.
    pub async fn call_worker(
        &self,
        method: &str,
        data: impl Into<Bytes>,
        filter: impl IntoFilter,
    ) -> Result<Bytes, RpcError> {
        let channel = ClusterChannel::new(Arc::clone(&self.handle), filter.into_filter());
        channel.call(method, data).await
    }

    /// Closes the connections of a worker that has dialed in, at this director and at all
    /// [other ones](crate::DialInWorkers::with_other_directors). That cancels the calls in both directions.
    ///
    /// The worker reconnects. So first store its revocation where the function of
    /// [`DialInWorkers::new`](crate::DialInWorkers::new) finds it. Directors store no revocations themselves. The
    /// method also succeeds if no director has the worker.
    ///
    /// # Errors
    ///
    /// Returns an error if another director has not confirmed. That director dismisses the worker when its function
    /// refuses it, but lets running calls complete. Also fails if the client has another kind of source.
    pub async fn disconnect_worker(&self, name: impl AsRef<str>) -> Result<(), RpcError> {
        let Some(registry) = &self.handle.registry else {
            let message = "cannot disconnect the worker: the client's source is not `DialInWorkers`";
            return Err(RpcError::of_channel(ErrorKind::Configuration, Executed::No, message));
        };
        registry.disconnect_everywhere(name.as_ref()).await
    }

    /// Closes this client, all its clones and all its channels.
    ///
    /// Calls in flight may finish within the client's [deadline](rpcnet::ClientConfigBuilder::with_timeout). Calls that
    /// take longer fail with [`Executed::Maybe`]. New calls fail immediately with [`ErrorKind::Connection`] and
    /// [`Executed::No`]. When this method returns, all connections are closed, so the process can exit. Further calls
    /// of `close` also wait until then.
    ///
    /// This node stays in the cluster. To leave it, call
    /// [`ClusterMembership::leave`](crate::ClusterMembership::leave) first.
    ///
    /// # Cancel safety
    ///
    /// The client is closed even if the future is dropped. Each connection then closes after its last call in flight.
    pub async fn close(&self) {
        self.handle.source.abort();
        self.handle.shared.close().await;
    }

    /// Returns all workers of the source, sorted by name, including unconnected ones.
    pub fn all_workers(&self) -> Vec<Worker> {
        self.handle.shared.workers.load().to_vec()
    }
}

impl fmt::Debug for ClusterClient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClusterClient").field("workers", &self.all_workers()).finish_non_exhaustive()
    }
}

fn unreachable(target: &Target, within: Duration) -> RpcError {
    let message = format!(
        "{target}: connection timed out after {within:?}: check that a server is running there and that UDP is not blocked"
    );
    RpcError::of_channel(ErrorKind::Connection, Executed::No, message)
}

fn wrong_node(worker: &NodeId, target: &Target) -> RpcError {
    let message = format!("{target}: expected the node {worker}, but found another node");
    RpcError::of_channel(ErrorKind::Connection, Executed::No, message)
}

fn restarted(worker: &NodeId) -> RpcError {
    let message = format!("{worker} has restarted, and the call was lost");
    RpcError::of_channel(ErrorKind::Connection, Executed::Maybe, message)
}

fn at_capacity(worker: &NodeId) -> RpcError {
    let message = format!("{worker} is at its concurrency limit");
    RpcError::of_channel(ErrorKind::Overloaded, Executed::No, message)
}

fn no_worker(reason: String) -> RpcError {
    RpcError::of_channel(ErrorKind::NoWorker, Executed::No, reason)
}

fn closed() -> RpcError {
    let message = "the cluster client is closed: create a new one";
    RpcError::of_channel(ErrorKind::Connection, Executed::No, message)
}

fn deadline_exceeded(reason: &str) -> RpcError {
    let message = format!("the deadline passed before a worker was available: {reason}");
    RpcError::of_channel(ErrorKind::DeadlineExceeded, Executed::No, message)
}

/// Returns a random number from 0 to 1.
pub(crate) fn unit() -> f64 {
    (random::<u64>() >> 11) as f64 / (1_u64 << 53) as f64
}
