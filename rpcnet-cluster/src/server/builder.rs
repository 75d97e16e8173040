//! Starts a server and its cluster node, and stops them in the right order.

use std::{fmt, time::Duration};

use rpcnet::{Server, ServerBuilder, Service, interceptors::Interceptor};
use tokio::time::{Instant, sleep, timeout};

use super::{ClusterServer, EnableClusterError, load_reporter::report_load, own_addresses::OwnAddresses};
use crate::{
    ClusterConfig, ClusterMembership, ConfigError, MembershipSyncService, ServerBuilderExt, StartError, driver::node_id,
};

/// A builder for a server that is a member of a cluster, created by
/// [`enable_cluster`](crate::ServerBuilderExt::enable_cluster).
#[must_use = "the server does nothing until it is started"]
pub struct ClusterServerBuilder<I = ()> {
    server: ServerBuilder<I>,
    config: ClusterConfig,
}

impl<I: Interceptor> ClusterServerBuilder<I> {
    pub(crate) fn new(server: ServerBuilder<I>, config: ClusterConfig) -> Self {
        Self { server, config }
    }

    /// Adds the health service. See [`ServerBuilder::health`].
    pub fn health(mut self, program_version: impl Into<String>) -> Self {
        self.server = self.server.health(program_version);
        self
    }

    /// Adds a typed service. See [`ServerBuilder::service`].
    pub fn service<S: Service>(mut self, service: S) -> Self {
        self.server = self.server.service(service);
        self
    }

    /// Starts the server, and then the node, which joins the cluster through the configured seeds.
    ///
    /// # Errors
    ///
    /// Returns an error if the server or the node could not be started. In that case, neither is left running. If no
    /// seed responds, this is not an error, since the node keeps trying.
    ///
    /// # Panics
    ///
    /// Panics if called outside of a tokio runtime.
    pub async fn start(self) -> Result<ClusterServer, EnableClusterError> {
        if self.server.is_simulated() && !cfg!(feature = "simulation") {
            let reason = "gossip needs the simulated network, too: enable the feature `simulation` of rpcnet-cluster";
            return Err(ConfigError::setting("with_simulated_network", reason).into());
        }
        let bulk = MembershipSyncService::new().map_err(EnableClusterError::Randomness)?;
        let id = node_id(self.config.settings())?;
        bulk.set_node_id(&id);
        let server = self.server.with_membership_sync(&bulk).start().await?;
        let cluster = join(&self.config.served_at(server.local_addr(), &id)?, &bulk).await?;
        register_hooks(&server, &cluster);
        tokio::spawn(report_load(server.monitor(), cluster.downgrade()));
        Ok(ClusterServer { server, cluster })
    }
}

/// Starts the node. By default, gossip uses the port after the server's port, or any free port if that one stays taken.
///
/// Waits up to [`PORT_TIMEOUT`] for a port that is taken. If this server has taken over the port of a previous process,
/// the node of that process is leaving the cluster.
async fn join(config: &ClusterConfig, bulk: &MembershipSyncService) -> Result<ClusterMembership, StartError> {
    let start = Instant::now();
    loop {
        let error = match ClusterMembership::with_membership_sync(config.clone(), bulk).await {
            Err(error @ StartError::Bind { .. }) => error,
            started => return started,
        };
        if start.elapsed() > PORT_TIMEOUT {
            return match config.with_any_gossip_port() {
                Some(config) => ClusterMembership::with_membership_sync(config, bulk).await,
                None => Err(error),
            };
        }
        sleep(Duration::from_millis(20)).await;
    }
}

/// Registers hooks that mark the node as draining when the server drains, and make it leave the cluster when the server
/// has stopped or handed its port over. Also makes the server's readiness depend on the node.
fn register_hooks(server: &Server, cluster: &ClusterMembership) {
    let node = cluster.downgrade();
    let monitor = server.monitor();
    server.on_drain(move || async move {
        let Some(node) = node.upgrade() else { return };
        if monitor.is_port_handed_over() {
            // The new process needs the name and the gossip port of this node. It may already have left.
            let _ = node.leave().await;
        } else {
            // This informs the other nodes. Connected clients are informed by the server itself.
            node.set_draining(true);
        }
    });
    let node = cluster.clone();
    server.on_stopped(move || async move {
        // The node leaves in a separate task, which continues after the timeout.
        let leaving = tokio::spawn(async move { node.leave().await });
        // The node may already have left.
        let _ = timeout(LEAVE_WAIT, leaving).await;
    });
    let node = cluster.downgrade();
    let addresses = OwnAddresses::of(cluster.view().local());
    server.add_readiness_check("cluster", move || match node.upgrade() {
        Some(node) if !node.has_left() => match node.is_joined() || node.is_founder() {
            true => addresses.check(),
            false => Err("the node has not joined the cluster yet".to_owned()),
        },
        _ => Err("the node has left its cluster".to_owned()),
    });
    let node = cluster.downgrade();
    server.add_readiness_value("cluster.members", move || node.upgrade().map_or(0, |node| node.node_count() as u64));
    let node = cluster.downgrade();
    server.add_readiness_value("cluster.available", move || {
        let available = |node: ClusterMembership| {
            node.view().members().filter(|node| node.is_healthy() && !node.draining).count() as u64
        };
        node.upgrade().map_or(0, available)
    });
}

impl<I> fmt::Debug for ClusterServerBuilder<I> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClusterServerBuilder").field("server", &self.server).finish_non_exhaustive()
    }
}

/// How long to wait for the gossip port. A node leaves within a second.
const PORT_TIMEOUT: Duration = Duration::from_millis(1500);

/// How long the server waits for other nodes to acknowledge that its node is leaving. This takes one round trip, unless
/// the other nodes have stopped too.
const LEAVE_WAIT: Duration = Duration::from_millis(200);
