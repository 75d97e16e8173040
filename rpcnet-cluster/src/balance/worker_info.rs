//! The description of a worker, as its source reports it.

use std::{
    net::{IpAddr, Ipv4Addr, SocketAddr},
    sync::Arc,
};

use rpcnet::Target;

use super::worker_stats::HealthLevel;
use crate::{MemberState, Node, NodeId, Tags, dial_in::Lent, membership::NodeIdHash};

/// The description of a worker, as reported by its source: gossip, a static list, DNS, or a custom
/// [`WorkerSource`](crate::WorkerSource).
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct WorkerInfo {
    /// The worker's name, which stays the same after a restart. Sources without names use the address.
    pub id: NodeId,
    /// The address at which the worker accepts calls. After [`from_target`](Self::from_target), it only describes the
    /// target, and is `0.0.0.0:0` for a host name or a Unix socket.
    pub addr: SocketAddr,
    /// A number that identifies one run of the worker's process, or 0 if the source does not know it. A worker with a
    /// new generation starts with fresh statistics.
    pub generation: u64,
    /// The name that the worker's certificate must contain, if this is not the worker's address.
    pub server_name: Option<Arc<str>>,
    /// The worker's tags. Filters can match any tag. These tags have a predefined meaning:
    ///
    /// | tag | meaning |
    /// |---|---|
    /// | `role` | by default, a [`WorkerRegistry`](crate::WorkerRegistry) selects the nodes with `role=worker` |
    /// | `label` | the name that [`Worker::label`](crate::Worker::label) returns; by default the id |
    /// | `zone` | the zone for [`ZoneAware`](crate::LoadBalancingStrategy::ZoneAware) |
    /// | `capacity` | a whole number, by default 1: see [`Worker::relative_capacity`](crate::Worker::relative_capacity) |
    /// | `load` | set by servers with `enable_cluster`; do not set it yourself |
    pub tags: Tags,
    /// Whether the failure detector suspects the worker.
    pub suspect: bool,
    /// Whether the worker reports itself as degraded.
    pub degraded: bool,
    /// Whether the worker is draining: it completes the calls in flight, but accepts no new ones.
    pub draining: bool,
    /// Whether gossip has declared the worker failed, although its connection still answers.
    pub(crate) is_declared_failed: bool,
    /// The cluster node that the server must identify itself as, since another node may have taken over the address.
    /// `None` if the source does not know the node.
    pub(crate) node: Option<NodeIdHash>,
    /// The connection that the source has for the worker. Clients then do not connect to `addr`.
    pub(crate) lent: Option<Lent>,
    /// The target to connect to instead of `addr`.
    pub(crate) target: Option<Arc<Target>>,
}

impl WorkerInfo {
    /// Describes a worker by its name and address, without tags.
    pub fn new(id: NodeId, addr: SocketAddr) -> Self {
        Self {
            id,
            addr,
            generation: 0,
            server_name: None,
            tags: Tags::default(),
            suspect: false,
            degraded: false,
            draining: false,
            is_declared_failed: false,
            node: None,
            lent: None,
            target: None,
        }
    }

    /// Describes a worker by its name and any [`Target`], such as `tcp://10.0.0.7:7443`, `wss://gpu-1.example/rpc` or
    /// `unix:/run/worker.sock`.
    ///
    /// A host name is resolved for each connection. If the target is invalid, the worker is unreachable, and the errors
    /// of calls contain the reason.
    ///
    /// A host name counts as one worker, whereas [`DnsWorkers`](crate::DnsWorkers) connects to each address of a name.
    /// To display the worker, use [`target`](Self::target()) instead of [`addr`](Self::addr). Gossip carries only
    /// addresses, and no other targets.
    pub fn from_target(id: NodeId, target: impl Into<Target>) -> Self {
        let target = target.into();
        let mut info = Self::new(id, target.socket_addr().unwrap_or(NO_ADDR));
        info.target = Some(Arc::new(target));
        info
    }

    /// Describes a worker by its address, which is also its name.
    pub fn at(addr: SocketAddr) -> Self {
        Self::new(NodeId::from_addr(addr), addr)
    }

    /// Rejects the server if it identifies itself as a cluster node other than `id`. Workers found by gossip are always
    /// checked.
    #[doc(hidden)]
    #[must_use]
    pub fn as_node(mut self) -> Self {
        self.node = Some(self.id.to_hash());
        self
    }

    /// Returns the target that clients connect to, including the [`server_name`](Self::server_name).
    pub fn target(&self) -> Target {
        let target = self.target.as_deref().map_or_else(|| self.addr.into(), Target::clone);
        match &self.server_name {
            Some(name) => target.with_server_name(name),
            None => target,
        }
    }

    pub(crate) fn is_behind_director(&self) -> bool {
        matches!(self.lent, Some(Lent::ViaDirector(_)))
    }

    /// Returns whether a suspicion of the failure detector is the only known problem.
    pub(crate) fn is_only_suspect(&self) -> bool {
        self.suspect && !self.degraded && !self.draining
    }

    pub(crate) fn health(&self) -> HealthLevel {
        match () {
            () if self.draining => HealthLevel::Draining,
            () if self.suspect || self.degraded => HealthLevel::Impaired,
            () => HealthLevel::Healthy,
        }
    }
}

impl From<&Node> for WorkerInfo {
    fn from(node: &Node) -> Self {
        Self {
            id: node.id.clone(),
            addr: node.addr(),
            generation: node.run_id(),
            server_name: None,
            tags: node.tags.clone(),
            suspect: node.state() == MemberState::Suspect,
            degraded: node.degraded,
            draining: node.draining,
            is_declared_failed: false,
            node: Some(node.id.to_hash()),
            lent: None,
            target: None,
        }
    }
}

/// The address of a worker whose target has none.
const NO_ADDR: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::UNSPECIFIED), 0);
