//! The handle to a node of a cluster.

use std::{
    convert::Infallible,
    fmt,
    net::SocketAddr,
    slice,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use futures::{StreamExt, stream::FuturesUnordered};
use tokio::{
    sync::{mpsc, oneshot},
    time::{sleep, timeout},
};

use crate::{
    ClusterConfig, ClusterEvent, ClusterKey, ClusterSnapshot, ConfigError, DatagramCounters, Events, JoinError, KeyId,
    KeyringError, LeftError, MemberState, MembershipSyncService, Node, NodeHealth, NodeId, Quorum, ResyncError, Seed,
    StartError, TagError, View, Voters,
    balance::LoadReport,
    driver::{self, Command, SeedResolver},
    node_state::{DesiredState, NodeState},
};

/// A handle to this process's node in a cluster. Cloning is cheap; all clones refer to the same node.
///
/// Queries read the latest view without locking. If the last clone is dropped without [`leave`](Self::leave), the node
/// stops responding, and the others detect it as failed.
///
/// # Guarantees
///
/// - Packets from senders without the cluster key never change the view.
/// - A node is only marked as failed after it had time to refute the suspicion, or when a new process uses its name or
///   address.
/// - A node that left is `Left`, not `Failed`, at all nodes that received its leave message.
/// - Each node is the authority on its own state: it refutes false claims about itself.
///
/// All views usually agree within seconds of a change, and a node that is marked as failed has usually stopped. Neither
/// can be guaranteed on an unreliable network: an unreachable node looks like one that has stopped, and after a
/// partition, each side considers the other failed. Programs that must not act in that case can use [`Voters`].
///
/// ```
/// use rpcnet_cluster::{ClusterConfig, ClusterMembership};
///
/// # #[tokio::main]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let director = ClusterMembership::new(ClusterConfig::builder().with_node_id("director").build()?).await?;
///
/// let worker = ClusterMembership::new(ClusterConfig::builder().with_tag("role", "worker").build()?).await?;
/// worker.join([director.to_seed()]).await?;
/// director.wait_until(|view| view.member_count() == 2).await?;
/// # Ok(()) }
/// ```
#[derive(Clone)]
pub struct ClusterMembership {
    shared: Arc<NodeState>,
    commands: mpsc::Sender<Command>,
    seeds: mpsc::Sender<Vec<Seed>>,
    seed_resolver: Arc<SeedResolver>,
}

impl ClusterMembership {
    /// Starts a node without an rpcnet server. If the configuration has seeds, the node starts to join immediately.
    ///
    /// Nodes use RPC to exchange state that is too large for datagrams. Without a server, the node can fetch such
    /// state, but not provide it. Its tasks run on the current tokio runtime.
    ///
    /// # Errors
    ///
    /// Returns an error if the gossip port can't be bound, or the system's random number generator fails.
    ///
    /// # Panics
    ///
    /// Panics if called outside of a tokio runtime.
    pub async fn new(config: ClusterConfig) -> Result<Self, StartError> {
        Self::start(&config, None)
    }

    /// Starts a node that provides the cluster state to other members, through an rpcnet server to which `service` was
    /// [added](crate::ServerBuilderExt::with_membership_sync).
    ///
    /// Pass the server's `local_addr()` to [`with_server_addr`](crate::ClusterConfigBuilder::with_server_addr), because
    /// the node does not know the server. Gossip uses a UDP port of its own.
    ///
    /// # Errors
    ///
    /// Returns the same errors as [`new`](Self::new).
    ///
    /// # Panics
    ///
    /// Panics if called outside of a tokio runtime.
    pub async fn with_membership_sync(
        config: ClusterConfig,
        service: &MembershipSyncService,
    ) -> Result<Self, StartError> {
        Self::start(&config, Some(service))
    }

    fn start(config: &ClusterConfig, bulk: Option<&MembershipSyncService>) -> Result<Self, StartError> {
        let driver::Started { shared, commands, seeds, seed_resolver } = driver::start(config, bulk)?;
        Ok(Self { shared, commands, seeds, seed_resolver })
    }

    /// Joins a cluster through these seeds, in addition to the configured ones, and waits until a member has
    /// accepted this node.
    ///
    /// A seed is a string in the format of [`with_seeds`](crate::ClusterConfigBuilder::with_seeds), a [`Seed`], or the
    /// [`SocketAddr`] of a node's RPC server. One reachable seed is enough. The first node of a cluster does not need
    /// to join.
    ///
    /// If this node is already in a cluster with others, this waits until one of the given seeds has answered. If the
    /// seed is in another cluster, the two clusters merge. Returns at once if all given seeds are this node.
    ///
    /// # Errors
    ///
    /// Returns [`JoinError::NoAnswer`] if no seed responds within ten seconds. The node then keeps trying. Returns
    /// [`JoinError::NoSeeds`] if there are no seeds.
    ///
    /// # Cancel safety
    ///
    /// The node keeps trying to join if the future is dropped.
    pub async fn join<S>(&self, seeds: impl IntoIterator<Item = S>) -> Result<(), JoinError>
    where
        S: TryInto<Seed>,
        ConfigError: From<S::Error>,
    {
        let seeds = seeds.into_iter().map(|seed| seed.try_into().map_err(ConfigError::from));
        let seeds: Vec<Seed> = seeds.collect::<Result<_, _>>()?;
        if seeds.is_empty() && !self.shared.has_seeds.load(Ordering::Relaxed) {
            return Err(JoinError::NoSeeds);
        }
        self.shared.has_seeds.store(true, Ordering::Relaxed);
        self.seeds.send(seeds.clone()).await.map_err(|_| LeftError)?;
        let joined = async {
            if seeds.is_empty() {
                return self.joined().await;
            }
            let mut reached: FuturesUnordered<_> = seeds.iter().map(|seed| self.reach(seed)).collect();
            // Ends when another node has answered, or when all seeds are this node.
            while reached.next().await == Some(false) {}
        };
        tokio::select! {
            waited = timeout(JOIN_TIMEOUT, joined) => match waited {
                Ok(()) => Ok(()),
                Err(_) => Err(JoinError::NoAnswer { seeds: seeds.clone(), seconds: JOIN_TIMEOUT.as_secs() }),
            },
            () = self.ended() => Err(LeftError.into()),
        }
    }

    /// Waits until a seed has answered, and then returns `true`. Returns `false` if the seed is this node.
    async fn reach(&self, seed: &Seed) -> bool {
        let found = loop {
            let found = self.seed_resolver.resolve(slice::from_ref(seed)).await;
            if !found.gossip.is_empty() || !found.rpc.is_empty() {
                break found;
            }
            sleep(CONTACT_AGAIN_MAX).await;
        };
        if found.are_self {
            return false;
        }
        // Until this node has joined a cluster, its driver contacts the seeds.
        self.joined().await;
        // The program may have passed the gossip port instead of the RPC port.
        let mut addrs = &found.gossip | &found.rpc;
        let mut asked = self.seed_resolver.ask(found.rpc);
        let mut pending = None;
        let mut pause = CONTACT_AGAIN_MIN;
        loop {
            let contacted = addrs.iter().copied().collect();
            // There is no response if the node has left.
            if let Some(next) = self.query(|answer| Command::MergeWith(contacted, pending, answer)).await {
                pending = next;
                if pending.is_none() {
                    return true;
                }
            }
            tokio::select! {
                Some((server, answer)) = asked.next() => addrs.extend(answer.gossip_addr(server)),
                () = sleep(pause) => pause = (pause * 2).min(CONTACT_AGAIN_MAX),
            }
        }
    }

    /// Waits until this node is in a cluster with others.
    async fn joined(&self) {
        let mut joined = self.shared.joined.subscribe();
        // This can't fail, since the sender lives as long as `self`.
        let _ = joined.wait_for(|joined| *joined).await;
    }

    /// Leaves the cluster and stops the node. The others mark it as `Left`. Waits up to a second for some of them to
    /// acknowledge this.
    ///
    /// # Errors
    ///
    /// Returns an error if the node has already left.
    ///
    /// # Cancel safety
    ///
    /// The node leaves even if the future is dropped.
    pub async fn leave(&self) -> Result<(), LeftError> {
        self.commands.send(Command::Leave).await.map_err(|_| LeftError)?;
        self.ended().await;
        Ok(())
    }

    /// Sets a tag of this node. The other nodes receive it within a second or two.
    ///
    /// # Errors
    ///
    /// Returns an error if the name or all tags together are too long. The tags then stay unchanged.
    pub fn set_tag(&self, name: &str, value: &str) -> Result<(), TagError> {
        self.shared.update_desired(|desired| {
            desired.tags = desired.tags.with(name, value)?;
            Ok(())
        })
    }

    /// Removes a tag of this node, if it exists.
    pub fn remove_tag(&self, name: &str) {
        let _: Result<(), Infallible> = self.shared.update_desired(|desired| {
            desired.tags = desired.tags.without(name);
            Ok(())
        });
    }

    /// Returns the current value of a tag of this node.
    #[doc(alias = "get_tag")]
    pub fn tag(&self, name: &str) -> Option<String> {
        self.shared.desired().tags.get(name).map(str::to_owned)
    }

    /// Marks this node as degraded (for example, if its disk is full or its database slow), or as healthy again.
    ///
    /// Use [`ClusterHealth::set_component_health`](crate::ClusterHealth::set_component_health) if several
    /// components report their health independently. While any of them is unhealthy, the node stays degraded.
    pub fn set_degraded(&self, degraded: bool) {
        let _: Result<(), Infallible> = self.shared.update_desired(|desired| {
            desired.degraded = degraded;
            Ok(())
        });
    }

    /// Marks this node as draining, so that it gets no new work, or as available again.
    pub fn set_draining(&self, draining: bool) {
        let _: Result<(), Infallible> = self.shared.update_desired(|desired| {
            desired.draining = draining;
            Ok(())
        });
    }

    /// Returns the current view of the cluster.
    pub fn view(&self) -> Arc<View> {
        self.shared.view()
    }

    /// Returns the nodes of the cluster, sorted by name. Includes this node and suspected nodes.
    ///
    /// [`View::known_nodes`] also contains nodes that have failed or left.
    #[doc(alias = "members")]
    pub fn nodes(&self) -> Vec<Arc<Node>> {
        self.view().members().cloned().collect()
    }

    /// Returns the nodes that are alive and not suspected, sorted by name. Includes this node.
    #[doc(alias = "visible_nodes")]
    pub fn alive_nodes(&self) -> Vec<Arc<Node>> {
        self.view().members().filter(|node| node.is_alive()).cloned().collect()
    }

    /// Returns the number of nodes in the cluster, including this node and suspected nodes.
    pub fn node_count(&self) -> usize {
        self.view().member_count()
    }

    /// Returns this node's name.
    pub fn local_node_id(&self) -> &NodeId {
        &self.shared.local
    }

    /// Returns the address of the gossip socket. If port 0 was configured, the address contains the port that the
    /// system chose.
    pub fn gossip_addr(&self) -> SocketAddr {
        self.shared.gossip_addr
    }

    /// Returns whether this node is in a cluster with others: a member has accepted it, or another node has joined
    /// through it. Returns `false` after this node has left.
    pub fn is_joined(&self) -> bool {
        *self.shared.joined.borrow()
    }

    /// Returns whether this node has founded its cluster: there was no other node to join.
    pub(crate) fn is_founder(&self) -> bool {
        self.shared.is_founder.load(Ordering::Relaxed)
    }

    pub(crate) fn has_left(&self) -> bool {
        *self.shared.ended.borrow()
    }

    pub(crate) fn downgrade(&self) -> WeakMembership {
        let commands = self.commands.downgrade();
        let seeds = self.seeds.downgrade();
        let shared = Arc::clone(&self.shared);
        let seed_resolver = Arc::clone(&self.seed_resolver);
        WeakMembership { shared, commands, seeds, seed_resolver }
    }

    /// Returns this node as a seed, through which other nodes can join: the gossip address that it advertises.
    pub fn to_seed(&self) -> Seed {
        Seed::from_gossip_addr(self.view().local().gossip_address)
    }

    /// Subscribes to all events that occur from now on.
    pub fn subscribe(&self) -> Events {
        Events::new(Arc::clone(&self.shared))
    }

    /// Fetches the whole cluster state from another member, as the node does after joining. The node also does this
    /// automatically if its view differs from the views of other nodes for a long time.
    ///
    /// # Errors
    ///
    /// Returns an error if there is no other member, or the exchange failed.
    pub async fn resync(&self) -> Result<(), ResyncError> {
        if self.node_count() <= 1 {
            return Err(ResyncError::Alone);
        }
        let (done, result) = oneshot::channel();
        self.commands.send(Command::Resync(done)).await.map_err(|_| LeftError)?;
        result.await.map_err(|_| LeftError)?
    }

    /// Forgets a node that has failed or left, which otherwise happens after a day. Returns `false` if the node is
    /// unknown or still a member.
    ///
    /// This also releases its name. If the node had an [identity key](crate::ClusterConfigBuilder::with_identity_key),
    /// this node would otherwise reject other nodes with the name for up to 24 hours. To let a node with another key
    /// join at once, call this on all members.
    ///
    /// ```no_run
    /// # async fn example(cluster: rpcnet_cluster::ClusterMembership) -> Result<(), Box<dyn std::error::Error>> {
    /// cluster.forget_node(&rpcnet_cluster::NodeId::new("worker-7")?).await;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn forget_node(&self, id: &NodeId) -> bool {
        self.query(|answer| Command::ForgetDeparted(id.clone(), answer)).await.unwrap_or_default()
    }

    /// Returns the phi of a node, which measures how unlikely its silence is. If this node monitors the other one, phi
    /// is measured locally. Otherwise, if the other node is suspected, phi is the value reported by the first node that
    /// suspected it. Returns `None` for all other nodes.
    pub async fn phi(&self, id: &NodeId) -> Option<f64> {
        self.health(Some(id.clone())).await.pop()?.phi
    }

    /// Returns the intervals between the last heartbeats of a node, oldest first. Empty if this node does not monitor
    /// it.
    pub async fn heartbeat_intervals(&self, id: &NodeId) -> Vec<Duration> {
        self.health(Some(id.clone())).await.pop().map_or_else(Vec::new, |health| health.heartbeat_intervals)
    }

    /// Waits until a view satisfies `condition`, and returns it. Checks the current view first.
    ///
    /// Views that are replaced quickly may be skipped.
    ///
    /// # Errors
    ///
    /// Returns an error if the node has left its cluster.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    pub async fn wait_until(&self, mut condition: impl FnMut(&View) -> bool) -> Result<Arc<View>, LeftError> {
        let mut changes = self.shared.changes();
        loop {
            changes.mark_unchanged();
            let view = self.view();
            if condition(&view) {
                return Ok(view);
            }
            tokio::select! {
                changed = changes.changed() => changed.map_err(|_| LeftError)?,
                () = self.ended() => return Err(LeftError),
            }
        }
    }

    /// Waits until the current run of a node ends, and returns the node with the state [`Left`](MemberState::Left) or
    /// [`Failed`](MemberState::Failed).
    ///
    /// This also detects a crash if the node restarts immediately and never appears as failed. If the node is not
    /// running, this returns at once. If the node is unknown, this first waits until it joins.
    ///
    /// # Errors
    ///
    /// Returns an error if this node has left its cluster.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    #[doc(alias = "wait_for_failure")]
    pub async fn wait_for_departure(&self, id: &NodeId) -> Result<Arc<Node>, LeftError> {
        // Subscribe before reading the view, so that no event is missed.
        let mut events = self.subscribe();
        let view = self.wait_until(|view| view.known_node(id).is_some()).await?;
        let run = view.known_node(id).ok_or(LeftError)?;
        if !run.is_member() {
            return Ok(Arc::clone(run));
        }
        let is_same_run = |node: &Arc<Node>| node.id == *id && node.run_id() == run.run_id();
        loop {
            match events.recv().await.ok_or(LeftError)? {
                ClusterEvent::NodeLeft(node) | ClusterEvent::NodeFailed(node) if is_same_run(&node) => return Ok(node),
                ClusterEvent::Lagged(view) => match view.known_node(id).filter(|node| is_same_run(node)) {
                    Some(node) if node.is_member() => {}
                    Some(node) => return Ok(Arc::clone(node)),
                    None => return Ok(Arc::new(run.with_state(MemberState::Failed))),
                },
                _ => {}
            }
        }
    }

    /// Returns whether more than half of the `voters` are alive. See [`Voters`] for the limits of this check.
    pub fn has_majority(&self, voters: &Voters) -> bool {
        voters.have_majority_in(&self.view())
    }

    /// Waits until more than half of the `voters` are alive.
    ///
    /// # Errors
    ///
    /// Returns an error if this node has left its cluster.
    pub async fn wait_for_majority(&self, voters: &Voters) -> Result<(), LeftError> {
        self.wait_until(|view| voters.have_majority_in(view)).await.map(drop)
    }

    /// Returns whether enough nodes are alive. See [`Quorum`] for the limits of this check.
    pub fn has_quorum(&self, quorum: Quorum) -> bool {
        quorum.is_reached_in(&self.view())
    }

    /// Waits until enough nodes are alive.
    ///
    /// # Errors
    ///
    /// Returns an error if this node has left its cluster.
    pub async fn wait_for_quorum(&self, quorum: Quorum) -> Result<(), LeftError> {
        self.wait_until(|view| quorum.is_reached_in(view)).await.map(drop)
    }

    /// Returns a serializable snapshot of the current state.
    pub fn snapshot(&self) -> ClusterSnapshot {
        ClusterSnapshot::of(&self.view(), self.shared.local.as_str(), self.datagram_counters())
    }

    /// Returns counters of sent, received and rejected datagrams since the node started.
    pub fn datagram_counters(&self) -> DatagramCounters {
        *self.shared.counters.lock()
    }

    /// Adds a cluster key that is accepted in addition to the current ones. See [`Keyring`](crate::Keyring) for key
    /// rotation.
    ///
    /// # Errors
    ///
    /// Returns an error if the keyring is full, or the node was started without a key.
    pub fn install_key(&self, key: ClusterKey) -> Result<KeyId, KeyringError> {
        self.shared.update_desired(|desired| desired.keyring.as_mut().ok_or(KeyringError::NoKeyring)?.install(key))
    }

    /// Selects the key that outgoing messages are encrypted with.
    ///
    /// # Errors
    ///
    /// Returns an error if the key is not in the keyring.
    pub fn use_key(&self, id: KeyId) -> Result<(), KeyringError> {
        self.shared.update_desired(|desired| desired.keyring.as_mut().ok_or(KeyringError::NoKeyring)?.use_key(id))
    }

    /// Removes a key, so that messages encrypted with it are rejected.
    ///
    /// # Errors
    ///
    /// Returns an error if the key is in use, or not in the keyring.
    pub fn remove_key(&self, id: KeyId) -> Result<(), KeyringError> {
        self.shared.update_desired(|desired| desired.keyring.as_mut().ok_or(KeyringError::NoKeyring)?.remove(id))
    }

    /// Returns the accepted keys. The first one encrypts outgoing messages.
    pub fn keys(&self) -> Vec<KeyId> {
        self.shared.desired().keyring.map_or_else(Vec::new, |keyring| keyring.ids())
    }

    /// Returns the version of the current view.
    pub(crate) fn view_version(&self) -> u64 {
        self.shared.view_version()
    }

    /// Returns the state that contains the view. It does not keep the node running.
    pub(crate) fn state(&self) -> Arc<NodeState> {
        Arc::clone(&self.shared)
    }

    pub(crate) fn set_load(&self, load: &LoadReport) -> Result<(), TagError> {
        self.shared.update_desired(|desired| {
            desired.tags = desired.tags.with(LoadReport::TAG, &load.to_tag())?;
            desired.reports_load = true;
            Ok(())
        })
    }

    pub(crate) async fn health(&self, id: Option<NodeId>) -> Vec<NodeHealth> {
        self.query(|answer| Command::Health(id, answer)).await.unwrap_or_default()
    }

    pub(crate) fn desired(&self) -> DesiredState {
        self.shared.desired()
    }

    pub(crate) fn update_desired<T, E>(&self, change: impl FnOnce(&mut DesiredState) -> Result<T, E>) -> Result<T, E> {
        self.shared.update_desired(change)
    }

    async fn query<T>(&self, command: impl FnOnce(oneshot::Sender<T>) -> Command) -> Option<T> {
        let (answer, answered) = oneshot::channel();
        self.commands.send(command(answer)).await.ok()?;
        answered.await.ok()
    }

    /// Waits until the driver has ended.
    async fn ended(&self) {
        let mut ended = self.shared.ended.subscribe();
        // This can't fail, since the sender lives as long as `self`.
        let _ = ended.wait_for(|ended| *ended).await;
    }
}

/// A weak reference to a [`ClusterMembership`], which does not keep the node running.
#[derive(Clone)]
pub(crate) struct WeakMembership {
    shared: Arc<NodeState>,
    commands: mpsc::WeakSender<Command>,
    seeds: mpsc::WeakSender<Vec<Seed>>,
    seed_resolver: Arc<SeedResolver>,
}

impl WeakMembership {
    /// Returns the handle if the node is still running.
    pub(crate) fn upgrade(&self) -> Option<ClusterMembership> {
        let commands = self.commands.upgrade()?;
        let seeds = self.seeds.upgrade()?;
        let shared = Arc::clone(&self.shared);
        let seed_resolver = Arc::clone(&self.seed_resolver);
        Some(ClusterMembership { shared, commands, seeds, seed_resolver })
    }
}

impl fmt::Debug for ClusterMembership {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClusterMembership")
            .field("local_node_id", self.local_node_id())
            .field("gossip_addr", &self.gossip_addr())
            .field("node_count", &self.node_count())
            .finish_non_exhaustive()
    }
}

/// How long [`ClusterMembership::join`] waits. Enough for several attempts and slow DNS.
const JOIN_TIMEOUT: Duration = Duration::from_secs(10);
/// The initial backoff between attempts of [`ClusterMembership::join`] to reach a seed.
const CONTACT_AGAIN_MIN: Duration = Duration::from_millis(20);
const CONTACT_AGAIN_MAX: Duration = Duration::from_millis(500);
