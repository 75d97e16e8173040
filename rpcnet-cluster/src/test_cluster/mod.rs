//! Clusters for unit tests, on turmoil's simulated network.
//!
//! Each [`node`] is a host of the simulation, and so is the test. The [`builder`] advances the time in steps, and
//! applies the test's [`faults`] between them.

mod builder;
mod certificates;
mod faults;
mod node;

use std::{fmt, rc::Rc};

pub use builder::TestClusterBuilder;
use faults::Fault;
pub use node::TestNode;
use node::World;
use tokio::sync::oneshot;

use crate::{ClusterChannel, ClusterClient, ClusterMembership, IntoFilter};

/// The result of a test, and of the program of a node.
pub type TestResult = Result<(), Box<dyn std::error::Error>>;

/// A cluster in a unit test: real servers, gossip and clients on a simulated network, in virtual time. Requires the
/// feature `simulation`.
///
/// ```
/// # mod greeting {
/// # #[rpcnet::service]
/// # pub trait Greeting {
/// #     #[rpc(idempotent)]
/// #     async fn greet(&self, name: String) -> Result<String, String>;
/// # }
/// # }
/// # use greeting::*;
/// # struct MyGreeting;
/// # impl Greeting for MyGreeting {
/// #     async fn greet(&self, name: String) -> Result<String, String> { Ok(format!("Hello, {name}!")) }
/// # }
/// use rpcnet_cluster::TestCluster;
///
/// let workers = TestCluster::builder().with_workers(3, |server| server.service(GreetingServer::new(MyGreeting)));
/// workers.run(async |cluster| {
///     let greeting = GreetingClient::new(cluster.channel("role=worker"));
///     cluster.kill("worker-1").await;
///     assert_eq!(greeting.greet("Ada".into()).await?, "Hello, Ada!");
///     cluster.membership().wait_until(|view| view.member_count() == 3).await?;
///     Ok(())
/// });
/// ```
///
/// The test runs on the host `test`, which is a member of the cluster without a server. Each host has its own runtime,
/// on which tokio's timers use the virtual time. The system's sockets are not available there.
///
/// If your handlers need real sockets, start ordinary nodes in one process instead, with `Profile::Local`, which
/// detects failures faster than the default profile.
///
/// # Seeds
///
/// Each run has a random seed, which a failure prints. `TEST_CLUSTER_SEED` in the environment repeats the run, with the
/// same events at the same virtual times. tokio's own choices follow the seed only with this `.cargo/config.toml`:
///
/// ```toml
/// [build]
/// rustflags = ["--cfg", "tokio_unstable"]
/// ```
///
/// The variable `RUSTFLAGS` replaces that setting, so add the flag there if you set the variable. To use one seed for
/// all runs, set `TEST_CLUSTER_SEED` in the table `[env]` of that file, or call [`TestClusterBuilder::with_seed`].
///
/// With the flag, a panic in a task that your code has spawned fails the test. A handler's panic only fails its call.
///
/// The seed does not cover your own random numbers, certificates, real clocks, threads (including `spawn_blocking`), or
/// the order of your hash maps. After a change of the code, the same seed gives another run.
///
/// # Panics
///
/// The methods panic if no node has the given name.
pub struct TestCluster {
    own: TestNode,
    world: Rc<World>,
    membership: ClusterMembership,
    client: ClusterClient,
}

impl TestCluster {
    /// Returns a builder for a cluster without nodes.
    pub fn builder() -> TestClusterBuilder {
        TestClusterBuilder::new()
    }

    /// Returns a channel to the members that match `filter`, with default settings.
    pub fn channel(&self, filter: impl IntoFilter) -> ClusterChannel {
        self.client.channel(filter)
    }

    /// Returns the test's member of the cluster. It can be the source of a [`ClusterClient`] with other settings.
    pub fn membership(&self) -> &ClusterMembership {
        &self.membership
    }

    /// Returns the test's host, which has the settings for further clients and servers.
    pub fn node(&self) -> &TestNode {
        &self.own
    }

    /// Ends a node like a loss of power: its tasks are dropped, and its host answers no packets.
    pub async fn kill(&self, node: &str) {
        self.apply(Fault::Kill(self.world.index(node))).await;
    }

    /// Starts the program of a node again, after killing it if it still runs.
    pub async fn restart(&self, node: &str) {
        self.apply(Fault::Restart(self.world.index(node))).await;
    }

    /// Tells a node to shut down gracefully: see [`TestNode::serve`]. Does not wait for the end.
    pub async fn drain(&self, node: &str) {
        self.apply(Fault::Drain(self.world.index(node))).await;
    }

    /// Holds back all packets from and to a node until [`resume`](Self::resume). To the others, it looks like a paused
    /// process. Its own timers continue, though.
    pub async fn pause(&self, node: &str) {
        self.apply(Fault::Pause(self.world.index(node), true)).await;
    }

    /// Delivers the packets of a [paused](Self::pause) node.
    pub async fn resume(&self, node: &str) {
        self.apply(Fault::Pause(self.world.index(node), false)).await;
    }

    /// Drops all packets between these nodes and the other ones, until [`heal`](Self::heal). The test's name is `test`.
    pub async fn partition(&self, nodes: &[&str]) {
        self.apply(Fault::Partition(nodes.iter().map(|node| self.world.host_index(node)).collect())).await;
    }

    /// Ends all partitions.
    pub async fn heal(&self) {
        self.apply(Fault::Heal).await;
    }

    async fn apply(&self, fault: Fault) {
        let (applied, wait) = oneshot::channel::<()>();
        self.world.faults.borrow_mut().push((fault, applied));
        let _ = wait.await;
    }
}

impl fmt::Debug for TestCluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TestCluster").field("hosts", &self.world.names).finish_non_exhaustive()
    }
}
