//! Servers that are members of a cluster.

mod builder;
mod load_reporter;
mod own_addresses;

use std::ops::Deref;

use rpcnet::{RpcError, Server};

pub use builder::ClusterServerBuilder;

use crate::{ClusterMembership, ConfigError, StartError};

/// A running server that is a member of a cluster, created by
/// [`enable_cluster`](crate::ServerBuilderExt::enable_cluster).
///
/// Dereferences to [`Server`]. When dropped, it stops the server, and the node leaves the cluster.
#[derive(Debug)]
#[must_use = "dropping a server stops it"]
pub struct ClusterServer {
    server: Server,
    cluster: ClusterMembership,
}

/// The reason why a server could not be started as a member of a cluster. Neither the server nor its node is left
/// running.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum EnableClusterError {
    /// The server could not be started.
    #[error(transparent)]
    Server(#[from] RpcError),
    /// The node could not be started.
    #[error(transparent)]
    Node(#[from] StartError),
    /// The server's address is not reachable from other nodes, or there is no port for gossip.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// The system's random number generator failed.
    #[error("cannot create keys: {0}")]
    Randomness(std::io::Error),
}

impl ClusterServer {
    /// Returns the server's node in the cluster.
    pub fn cluster(&self) -> &ClusterMembership {
        &self.cluster
    }
}

impl Deref for ClusterServer {
    type Target = Server;

    fn deref(&self) -> &Server {
        &self.server
    }
}
