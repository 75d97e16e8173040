//! The server side of the bulk exchange.

use std::{
    fmt,
    net::SocketAddr,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicU64, Ordering},
    },
};

use bytes::Bytes;
use rpcnet::{Context, RpcError, ServerBuilder, interceptors::Interceptor};
use tokio::{
    sync::{Semaphore, mpsc, oneshot},
    time::Instant,
};

use super::{
    BULK_METHOD, BUSY, NOT_STARTED, REQUEST_BYTES_MAX,
    client::Welcome,
    seal::{self, Kind, SealError, Tickets},
};
use crate::{
    ClusterConfig, ClusterServerBuilder, NodeId, datagram::is_loopback, driver::Command, node_state::NodeState,
};

/// The service through which a node's rpcnet server provides the cluster state to other members, and its gossip address
/// to joining nodes. Cloning is cheap, and all clones share the same service.
///
/// Create it first, [add it](ServerBuilderExt::with_membership_sync) to the server, start the server, and then start
/// the node [with it](crate::ClusterMembership::with_membership_sync), because the node needs the server's address.
/// Until then, the service rejects requests.
///
/// ```
/// use rpcnet::{Server, ServerConfig};
/// use rpcnet_cluster::{ClusterConfig, ClusterMembership, ServerBuilderExt, MembershipSyncService};
///
/// # #[tokio::main]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let membership_sync = MembershipSyncService::new()?;
/// let server = Server::builder(ServerConfig::development().build()?);
/// let server = server.with_membership_sync(&membership_sync).start().await?;
/// let config = ClusterConfig::builder().with_server_addr(server.local_addr()).build()?;
/// let cluster = ClusterMembership::with_membership_sync(config, &membership_sync).await?;
/// # cluster.leave().await?;
/// # Ok(()) }
/// ```
#[derive(Clone)]
pub struct MembershipSyncService {
    inner: Arc<Inner>,
}

/// Extends [`ServerBuilder`] with cluster membership.
///
/// `I` is the type of the server's [interceptors](ServerBuilder::interceptor). Messages between nodes do not pass
/// through them.
pub trait ServerBuilderExt<I = ()> {
    /// Adds the service that provides the cluster state to other members.
    #[must_use = "the server does nothing until it is started"]
    fn with_membership_sync(self, service: &MembershipSyncService) -> Self;

    /// Makes the server a member of a cluster for as long as it runs.
    ///
    /// The node publishes the server's address, its load and the configured tags, and joins through the configured
    /// seeds. When the server is [shut down](rpcnet::Server::shutdown), the node first reports itself as draining, so
    /// that it receives no new calls. Then the server asks its clients to send no more calls, the calls in flight
    /// finish, and the node leaves the cluster. If another process takes over the server's port, the node leaves at
    /// once, because the other process needs its name and gossip port.
    ///
    /// The server's address replaces the configured [server address](crate::ClusterConfigBuilder::with_server_addr).
    /// Unless configured otherwise, gossip uses the port after the server's port, or any free port if that one is still
    /// in use after 1.5 s.
    ///
    /// The server is not [ready](rpcnet::Server::readiness) while its machine lacks an advertised address that the
    /// machine had at the start. Restart the server in that case.
    ///
    /// A director can use this method too. But `forward` needs the [`ClusterClient`](crate::ClusterClient) before the
    /// server has started, and the node exists only afterwards. So pass the receiver of a tokio `oneshot` channel to
    /// [`ClusterClient::new`](crate::ClusterClient::new), and send the node after the start.
    ///
    /// ```
    /// use rpcnet::{Server, ServerConfig};
    /// use rpcnet_cluster::{ClusterConfig, ServerBuilderExt};
    /// use std::time::Duration;
    ///
    /// # #[tokio::main]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// let config = ClusterConfig::builder().with_tag("role", "worker").build()?;
    /// let server = Server::builder(ServerConfig::development().build()?).enable_cluster(config).start().await?;
    /// assert_eq!(server.cluster().tag("role").as_deref(), Some("worker"));
    /// server.shutdown(Duration::from_secs(1)).await;
    /// # Ok(()) }
    /// ```
    fn enable_cluster(self, config: ClusterConfig) -> ClusterServerBuilder<I>;
}

struct Inner {
    node: OnceLock<Attached>,
    /// The hash of the node's id, which the server reports to its clients. 0 until the id is known.
    node_hash: Arc<AtomicU64>,
    tickets: Tickets,
    started: Instant,
    /// Limits the number of concurrent requests.
    permits: Semaphore,
    refused: AtomicU64,
}

/// The node that the service belongs to.
struct Attached {
    shared: Arc<NodeState>,
    commands: mpsc::WeakSender<Command>,
    gossip_addr: SocketAddr,
}

impl MembershipSyncService {
    /// Creates a service that does not belong to a node yet.
    ///
    /// # Errors
    ///
    /// Returns an error if the system's random number generator fails.
    pub fn new() -> Result<Self, std::io::Error> {
        let tickets = Tickets::new().map_err(std::io::Error::other)?;
        let permits = Semaphore::new(REQUESTS_MAX);
        Ok(Self {
            inner: Arc::new(Inner {
                node: OnceLock::new(),
                node_hash: Arc::default(),
                tickets,
                started: Instant::now(),
                permits,
                refused: AtomicU64::new(0),
            }),
        })
    }

    /// Returns how many messages were rejected because they were forged, expired or encrypted with an unknown key.
    pub fn rejected_count(&self) -> u64 {
        self.inner.refused.load(Ordering::Relaxed)
    }

    /// Sets the node that the service belongs to. Only the first call has an effect.
    pub(crate) fn attach(&self, shared: &Arc<NodeState>, commands: mpsc::WeakSender<Command>, gossip_addr: SocketAddr) {
        let attached = Attached { shared: Arc::clone(shared), commands, gossip_addr };
        match self.inner.node.set(attached) {
            Ok(()) => self.set_node_id(&shared.local),
            Err(_) => tracing::warn!("the membership sync service already belongs to another node"),
        }
    }

    /// Sets the id of the node that the server reports to its clients.
    pub(crate) fn set_node_id(&self, id: &NodeId) {
        self.inner.node_hash.store(id.to_hash().0, Ordering::Relaxed);
    }

    /// Handles one message, and returns the response.
    pub(crate) async fn answer(self, message: Bytes) -> Result<Vec<u8>, RpcError> {
        let peer = Context::current().and_then(|context| context.peer_addr());
        let Some(node) = self.inner.node.get() else {
            return Err(RpcError::application(NOT_STARTED));
        };
        // Excess requests are rejected instead of queued, since the client can ask another node.
        let Ok(_permit) = self.inner.permits.try_acquire() else {
            return Err(RpcError::application(BUSY));
        };
        let keyring = node.shared.desired().keyring;
        let is_far = peer.is_some_and(|peer| !is_loopback(peer));
        if message.len() > REQUEST_BYTES_MAX || (keyring.is_none() && is_far) {
            return Err(self.refuse(SealError::Malformed));
        }
        if let Ok(hello) = seal::open(keyring.as_ref(), Kind::Hello, &[], &message) {
            let ticket = self.inner.tickets.issue(self.inner.started.elapsed());
            let welcome = Welcome { ticket, gossip_addr: node.gossip_addr }.encode();
            let sealed = seal::seal(keyring.as_ref(), Kind::Welcome, hello.salt.as_bytes(), &welcome);
            return sealed.map(|(answer, _)| answer).map_err(|error| self.refuse(error));
        }
        let tickets = self.inner.tickets.current(self.inner.started.elapsed());
        let open = |ticket: &Vec<u8>| seal::open(keyring.as_ref(), Kind::Request, ticket, &message);
        let request = open(&tickets[0]).or_else(|_| open(&tickets[1])).map_err(|error| self.refuse(error))?;
        let answer = node.ask(request.body).await.ok_or_else(|| RpcError::application("the node did not respond"))?;
        let sealed = seal::seal(keyring.as_ref(), Kind::Answer, request.salt.as_bytes(), &answer);
        sealed.map(|(answer, _)| answer).map_err(|error| self.refuse(error))
    }

    fn refuse(&self, error: SealError) -> RpcError {
        self.inner.refused.fetch_add(1, Ordering::Relaxed);
        tracing::debug!(%error, "bulk message rejected");
        // The response does not say why the request was refused, because the client is not authenticated.
        RpcError::application("refused")
    }
}

impl Attached {
    /// Passes a request to the membership protocol, and returns its response. Returns `None` if the node has stopped or
    /// the request is malformed.
    async fn ask(&self, request: Vec<u8>) -> Option<Vec<u8>> {
        let (answer, answered) = oneshot::channel();
        self.commands.upgrade()?.send(Command::BulkRequest(request, answer)).await.ok()?;
        answered.await.ok()?
    }
}

impl<I: Interceptor> ServerBuilderExt<I> for ServerBuilder<I> {
    fn with_membership_sync(self, service: &MembershipSyncService) -> Self {
        let service = service.clone();
        self.as_node(Arc::clone(&service.inner.node_hash))
            .register_unintercepted(BULK_METHOD, move |message| service.clone().answer(message))
    }

    fn enable_cluster(self, config: ClusterConfig) -> ClusterServerBuilder<I> {
        ClusterServerBuilder::new(self, config)
    }
}

impl fmt::Debug for MembershipSyncService {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MembershipSyncService")
            .field("is_attached", &self.inner.node.get().is_some())
            .field("rejected_count", &self.rejected_count())
            .finish_non_exhaustive()
    }
}

/// The maximum number of concurrent requests. Each may use several megabytes.
const REQUESTS_MAX: usize = 16;
