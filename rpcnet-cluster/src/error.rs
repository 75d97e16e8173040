//! The errors of cluster operations: one enum per operation.

use std::net::SocketAddr;

use crate::{ConfigError, Seed};

/// The reason why a node could not be started. No packets were sent.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StartError {
    /// The gossip port could not be bound.
    #[error(
        "cannot bind UDP socket for gossip at {addr}: {source}; if another node uses the port, choose another one with `with_gossip_port`"
    )]
    #[non_exhaustive]
    Bind {
        /// The address that could not be bound.
        addr: SocketAddr,
        /// The error of the operating system.
        source: std::io::Error,
    },
    /// The system's random number generator failed.
    #[error("cannot create keys: the system's random number generator failed")]
    NoRandomness,
    /// The settings are invalid.
    #[error("invalid cluster settings: {reason}")]
    #[non_exhaustive]
    Settings {
        /// The reason.
        reason: String,
    },
}

/// The reason why [`ClusterMembership::join`](crate::ClusterMembership::join) failed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum JoinError {
    /// A seed is invalid.
    #[error(transparent)]
    Seed(#[from] ConfigError),
    /// There are no seeds.
    #[error("no seeds: pass them to `join`, or set them with `with_seeds`")]
    NoSeeds,
    /// No seed responded in time. The node keeps trying to join.
    #[error(
        "no response from any of the seeds{} within {seconds} s: check that they are running, that names, ports and cluster keys match, that UDP is not blocked, and that no other node has this id (this node keeps trying)",
        list(seeds)
    )]
    #[non_exhaustive]
    NoAnswer {
        /// The seeds that were tried.
        seeds: Vec<Seed>,
        /// How long the node waited, in seconds.
        seconds: u64,
    },
    /// The node has left its cluster.
    #[error(transparent)]
    Left(#[from] LeftError),
}

/// The node has left its cluster or its driver has ended, so the operation had no effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("this node has left its cluster: start a new node to join again")]
pub struct LeftError;

/// The reason why a resync failed. The known state is kept.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ResyncError {
    /// There is no other live node.
    #[error("cannot fetch the state: no other live node is known")]
    Alone,
    /// The exchange with the other node failed.
    #[error("cannot fetch the state: {reason}")]
    #[non_exhaustive]
    Failed {
        /// A description of the cause, with the name and address of the other node if one was contacted.
        reason: String,
    },
    /// This node has no client configuration, so it can't fetch large state.
    #[error(
        "cannot fetch the state: this node has no client configuration; set one with `with_membership_sync_client`"
    )]
    NoClient,
    /// The node has left its cluster.
    #[error(transparent)]
    Left(#[from] LeftError),
}

/// Returns the seeds, separated by commas, with a space before each one.
fn list(seeds: &[Seed]) -> String {
    let seeds: Vec<_> = seeds.iter().map(|seed| format!(" {seed}")).collect();
    seeds.join(",")
}
