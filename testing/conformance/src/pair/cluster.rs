//! A cluster of two nodes with a key: one in this process, and one in a process of the other build.

use std::{
    collections::BTreeSet,
    io::stdin,
    net::SocketAddr,
    path::{Path, PathBuf},
    process,
    sync::Arc,
    time::Duration,
};

use rpcnet::{Server, ShutdownOutcome};
use rpcnet_cluster::{
    ClusterClient, ClusterConfig, ClusterKey, ClusterServer, LoadBalancingStrategy, MemberState, Node, Profile,
    ServerBuilderExt, View,
};
use tokio::time::interval;

use super::process::{Process, lines};
use crate::{
    Outcome,
    case::equal,
    cases::client_config,
    handler::Handler,
    runner::CASE_TIMEOUT,
    server,
    service::{ConformanceClient, ConformanceServer},
};

/// Runs the role `node`: joins through `seed`, sets each line of the input as the tag `color`, and leaves when the
/// input ends.
pub(crate) async fn run_node(seed: &str) -> Outcome {
    let node = start_node("peer").await?;
    let mut colors = lines(stdin());
    node.cluster().join([seed]).await?;
    node.cluster().wait_until(|view| find(view, "seed").is_some()).await?;
    server::announce(&node)?;
    while let Some(color) = colors.recv().await {
        node.cluster().set_tag("color", &color)?;
    }
    equal(node.shutdown(CASE_TIMEOUT).await, ShutdownOutcome::Complete)
}

async fn start_node(name: &str) -> Outcome<ClusterServer> {
    let config = ClusterConfig::builder()
        .with_node_id(name)
        .with_tag("name", name)
        .with_tag("role", "worker")
        .with_gossip_port(0)
        .with_profile(Profile::PauseTolerant)
        .with_key(ClusterKey::from_bytes(*b"the key of the conformance cases"))
        .with_identity_key(format!("the identity key of the node named {name}"))
        .with_membership_sync_client(client_config().build()?);
    let server = Server::builder(server::config().build()?).service(ConformanceServer::new(Handler::default()));
    Ok(server.enable_cluster(config.build()?).start().await?)
}

fn find<'a>(view: &'a View, name: &str) -> Option<&'a Arc<Node>> {
    view.members().find(|node| node.tags.get("name") == Some(name))
}

/// Two nodes that know each other.
struct Cluster {
    seed: ClusterServer,
    process: Process,
    /// The address that the process has printed.
    address: SocketAddr,
    /// The node of the process, as the seed first saw it.
    peer: Arc<Node>,
}

impl Cluster {
    async fn start(program: &Path) -> Outcome<Self> {
        let seed = start_node("seed").await?;
        let (process, address) = Process::start(program, ["node", &seed.cluster().to_seed().to_string()]).await?;
        let view = seed.cluster().wait_until(|view| find(view, "peer").is_some()).await?;
        let peer = Arc::clone(find(&view, "peer").ok_or("the peer is not a member")?);
        Ok(Self { seed, process, address, peer })
    }
}

pub(super) async fn cluster_join(program: PathBuf) -> Outcome {
    let cluster = Cluster::start(&program).await?;
    equal(cluster.peer.id.to_string(), "peer")?;
    equal(cluster.peer.addr(), cluster.address)?;
    equal(cluster.peer.tags.get("role"), Some("worker"))?;
    equal(cluster.seed.cluster().view().member_count(), 2)
}

pub(super) async fn cluster_probes(program: PathBuf) -> Outcome {
    let cluster = Cluster::start(&program).await?;
    // An acknowledged probe causes no event.
    let mut polls = interval(Duration::from_millis(50));
    while cluster.seed.cluster().heartbeat_intervals(&cluster.peer.id).await.is_empty() {
        polls.tick().await;
    }
    equal(cluster.seed.cluster().view().member_count(), 2)
}

pub(super) async fn cluster_tags(program: PathBuf) -> Outcome {
    let mut cluster = Cluster::start(&program).await?;
    for color in ["red", "blue"] {
        cluster.process.send(color)?;
        let has_color = |view: &View| find(view, "peer").is_some_and(|peer| peer.tags.get("color") == Some(color));
        cluster.seed.cluster().wait_until(has_color).await?;
    }
    Ok(())
}

pub(super) async fn cluster_resync(program: PathBuf) -> Outcome {
    let cluster = Cluster::start(&program).await?;
    cluster.seed.cluster().resync().await?;
    equal(cluster.seed.cluster().view().member_count(), 2)
}

pub(super) async fn cluster_calls(program: PathBuf) -> Outcome {
    let cluster = Cluster::start(&program).await?;
    let workers = ClusterClient::new(cluster.seed.cluster().clone(), client_config().build()?);
    let both = workers.channel("role=worker").with_strategy(LoadBalancingStrategy::RoundRobin);
    both.wait_for_workers(2).await?;
    let (client, mut served_by) = (ConformanceClient::new(both), BTreeSet::new());
    for _ in 0..200 {
        served_by.insert(client.process_id().await?);
    }
    equal(served_by, BTreeSet::from([process::id(), cluster.process.id()]))?;
    equal(ConformanceClient::new(workers.channel("name=peer")).process_id().await?, cluster.process.id())
}

pub(super) async fn cluster_leave(program: PathBuf) -> Outcome {
    let mut cluster = Cluster::start(&program).await?;
    cluster.process.close_input();
    equal(cluster.seed.cluster().wait_for_departure(&cluster.peer.id).await?.state(), MemberState::Left)?;
    cluster.process.finish().await
}
