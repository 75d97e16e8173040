//! Clusters of rpcnet servers: gossip membership, failure detection, worker registries, and load-balanced calls.
//!
//! A node starts with [`ClusterMembership::new`] and joins the cluster through seeds. It then maintains a [`View`] of
//! all nodes, which reflects changes within seconds, and emits a [`ClusterEvent`] for each change. [`NodeRegistry`] and
//! [`WorkerRegistry`] find nodes by their tags.
//!
//! ```
//! use rpcnet_cluster::{ClusterConfig, ClusterMembership, WorkerRegistry};
//!
//! #[tokio::main]
//! async fn main() -> Result<(), Box<dyn std::error::Error>> {
//!     let director = ClusterMembership::new(ClusterConfig::builder().build()?).await?;
//!     let registry = WorkerRegistry::new(director.clone());
//!
//!     let config = ClusterConfig::builder().with_node_id("worker-1").with_tag("role", "worker").build()?;
//!     let worker = ClusterMembership::new(config).await?;
//!     worker.join([director.to_seed()]).await?;
//!
//!     director.wait_until(|view| view.member_count() == 2).await?;
//!     assert_eq!(registry.select_worker("role=worker")?.label(), "worker-1");
//!     worker.leave().await?;
//!     Ok(())
//! }
//! ```
//!
//! [`ClusterClient`] calls the workers of a cluster, of a static list or of a DNS name. Any generated client works over
//! its [channels](ClusterClient::channel). [`ServerBuilderExt::enable_cluster`] makes a server a member.
//!
//! # Modules
//!
//! | module | content |
//! |---|---|
//! | `driver` | connects the membership protocol to the socket, the clock and DNS, and publishes the view |
//! | `bulk` | exchange of state that is too large for datagrams, over rpcnet connections |
//! | `registry` | nodes and workers by their tags |
//! | `ownership` | the nodes to which a key belongs |
//! | `server` | servers that are members of a cluster |
//! | `discovery` | sources of workers: gossip, static lists, DNS |
//! | `dial_in` | workers that connect to their directors, because they cannot be reached |
//! | `client` | load-balanced calls to workers, with retries and hedging |
//! | [`balance`] | load balancing, circuit breakers and retry budgets, without IO |
//! | `environment`, `test_cluster` | names, time and random numbers of the system or a simulation; clusters in unit tests |

#![cfg_attr(docsrs, feature(doc_cfg))]

#[doc(hidden)]
pub mod __internal;
pub mod balance;
mod bulk;
mod change_log;
mod client;
mod cluster;
mod config;
mod dial_in;
mod discovery;
mod driver;
mod environment;
mod error;
mod events;
mod health;
#[cfg(feature = "metrics")]
pub mod metrics;
mod node;
mod node_state;
mod ownership;
mod quorum;
mod registry;
mod server;
mod snapshot;
#[cfg(feature = "simulation")]
mod test_cluster;
mod view;

pub use balance::{Balancer, CallGuard, LoadBalancingStrategy, Worker, WorkerInfo};
pub use bulk::{MembershipSyncService, ServerBuilderExt};
pub use client::{
    AttemptEvent, AttemptResult, ClientObserver, ClusterChannel, ClusterClient, ClusterClientBuilder, WorkerEvent,
};
pub use cluster::ClusterMembership;
pub use config::{ClusterConfig, ClusterConfigBuilder, ConfigError, FailureDetectorConfig, Profile, Seed};
pub use dial_in::{DialIn, DialInWorkers, Directors, Registration};
pub use discovery::{DnsWorkers, StaticWorkers, WorkerSink, WorkerSource};
pub use error::{JoinError, LeftError, ResyncError, StartError};
pub use events::{ClusterEvent, Events};
pub use health::{ClusterHealth, NodeHealth};
pub use node::Node;
pub use ownership::{key_owner, key_owners};
pub use quorum::{Quorum, Voters};
pub use registry::{Filter, FilterError, IntoFilter, NodeRegistry, SelectError, WorkerRegistry};
use rpcnet_membership::{self as membership, datagram};
pub use rpcnet_membership::{
    MemberState, NodeId, NodeIdError, TagError, Tags,
    datagram::{ClusterKey, DatagramCounters, KeyId, Keyring, KeyringError, ParseKeyError},
};
pub use server::{ClusterServer, ClusterServerBuilder, EnableClusterError};
pub use snapshot::{ClusterSnapshot, NodeSnapshot, ParseSnapshotError};
#[cfg(feature = "simulation")]
pub use test_cluster::{TestCluster, TestClusterBuilder, TestNode, TestResult};
pub use view::View;
