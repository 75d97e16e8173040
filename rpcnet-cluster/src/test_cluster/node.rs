//! The hosts of a [`TestCluster`](super::TestCluster), and their settings.

use std::{cell::RefCell, fmt, net::SocketAddr, rc::Rc, time::Duration};

use rpcnet::{ClientConfigBuilder, Server, ServerConfigBuilder};
use tokio::sync::{oneshot, watch};

use super::{TestResult, builder::TEST, certificates::Certificates, faults::Fault};
use crate::{ClusterConfig, ClusterConfigBuilder, ClusterKey};

/// The state that all hosts share.
pub(super) struct World {
    /// The names of the nodes, and then that of the test.
    pub(super) names: Vec<String>,
    /// Whether each host was told to shut down.
    pub(super) draining: Vec<watch::Sender<bool>>,
    /// The faults to apply after the current step. Dropping the sender tells the test that this has happened.
    pub(super) faults: RefCell<Vec<(Fault, oneshot::Sender<()>)>>,
    pub(super) certificates: Certificates,
    pub(super) key: ClusterKey,
}

impl World {
    /// Returns the index of a node, which the test itself is not.
    pub(super) fn index(&self, name: &str) -> usize {
        let index = self.host_index(name);
        assert!(index + 1 < self.names.len(), "this fault needs the name of a node, not `{name}`");
        index
    }

    pub(super) fn host_index(&self, name: &str) -> usize {
        let index = self.names.iter().position(|known| known == name);
        index.unwrap_or_else(|| panic!("the cluster has no node `{name}`: use one of {:?}", self.names))
    }
}

/// A host of a [`TestCluster`](super::TestCluster). Its builders contain the settings for the simulated network, the
/// cluster key and certificates. For client certificates with the host's name, see
/// [`with_mutual_tls`](super::TestClusterBuilder::with_mutual_tls).
pub struct TestNode {
    pub(super) world: Rc<World>,
    pub(super) index: usize,
}

impl TestNode {
    /// Returns the name of this host, which is also its name in the cluster.
    pub fn name(&self) -> &str {
        &self.world.names[self.index]
    }

    /// Returns the address of a host's server.
    ///
    /// # Panics
    ///
    /// Panics if no host has this name.
    pub fn addr_of(&self, node: &str) -> SocketAddr {
        SocketAddr::new(turmoil::lookup(self.world.names[self.world.host_index(node)].as_str()), PORT)
    }

    /// Returns the settings for this host's server.
    pub fn server_config(&self) -> ServerConfigBuilder {
        let config = self.world.certificates.server_config(self.index);
        config.with_simulated_network().with_bind_addr(([0, 0, 0, 0], PORT))
    }

    /// Returns the settings for a client of any host.
    pub fn client_config(&self) -> ClientConfigBuilder {
        self.world.certificates.client_config(self.index).with_simulated_network()
    }

    /// Returns the settings for [`enable_cluster`](crate::ServerBuilderExt::enable_cluster), with all hosts as seeds.
    pub fn cluster_config(&self) -> ClusterConfigBuilder {
        self.member_config().with_advertise_server_addr(self.addr_of(self.name()))
    }

    pub(super) fn member_config(&self) -> ClusterConfigBuilder {
        let seeds = self.world.names.iter().map(|name| match name.as_str() {
            // The test's member has no server to ask.
            TEST => format!("gossip://{}:{GOSSIP_PORT}", self.addr_of(TEST).ip()),
            node => self.addr_of(node).to_string(),
        });
        let config = ClusterConfig::builder().with_node_id(self.name()).with_key(self.world.key.clone());
        let config = config.with_gossip_port(GOSSIP_PORT).with_seeds(seeds);
        self.client_config().build().into_iter().fold(config, ClusterConfigBuilder::with_membership_sync_client)
    }

    /// Waits until the test [drains](super::TestCluster::drain) this node, and then shuts `server` down within 30 s.
    /// Always succeeds, so that it can end the program of a node.
    pub async fn serve(&self, server: &Server) -> TestResult {
        self.world.draining[self.index].subscribe().wait_for(|is_draining| *is_draining).await?;
        server.shutdown(Duration::from_secs(30)).await;
        Ok(())
    }
}

impl fmt::Debug for TestNode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("TestNode").field(&self.name()).finish()
    }
}

const PORT: u16 = 7443;
const GOSSIP_PORT: u16 = PORT + 1;
