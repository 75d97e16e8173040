//! Helpers for tests with nodes on either network.
#![allow(unreachable_pub, reason = "the helpers of one test program")]

#[path = "../../../rpcnet/tests/common/network.rs"]
pub mod network;

use std::{
    future::Future,
    net::SocketAddr,
    sync::atomic::{AtomicU16, AtomicU32, Ordering},
    time::Duration,
};

use rpcnet::Server;
use rpcnet_cluster::{
    ClusterConfig, ClusterConfigBuilder, ClusterEvent, ClusterKey, ClusterMembership, Events, MemberState,
    MembershipSyncService, NodeId, Profile, ServerBuilderExt,
};

/// Returns the configuration of a node with its test's key, short intervals, and a port chosen by the system.
pub fn config(id: &str) -> ClusterConfigBuilder {
    keyless(id).with_key(key(1))
}

/// Returns the configuration of a node without a key.
pub fn keyless(id: &str) -> ClusterConfigBuilder {
    ClusterConfig::builder()
        .with_node_id(id)
        .with_profile(Profile::Local)
        .with_membership_sync_client(network::client().build().expect("a valid configuration"))
}

/// Returns the test's key with this number. On real sockets, the keys of concurrent tests differ, because a node may
/// get a port to which the nodes of another test still send.
pub fn key(number: u8) -> ClusterKey {
    static THREADS: AtomicU32 = AtomicU32::new(0);
    thread_local!(static THREAD: u32 = THREADS.fetch_add(1, Ordering::Relaxed));
    let mut bytes = [number; 32];
    if !network::is_simulated() {
        bytes[..4].copy_from_slice(&std::process::id().to_be_bytes());
        bytes[4..8].copy_from_slice(&THREAD.with(|thread| thread.to_be_bytes()));
    }
    ClusterKey::from_bytes(bytes)
}

pub fn id(id: &str) -> NodeId {
    NodeId::new(id).expect("a name")
}

pub async fn start(builder: ClusterConfigBuilder) -> ClusterMembership {
    ClusterMembership::new(builder.build().expect("a valid configuration")).await.expect("a free port")
}

/// Starts a node with an RPC server.
pub async fn serve(builder: ClusterConfigBuilder) -> (ClusterMembership, Server, MembershipSyncService) {
    let bulk = MembershipSyncService::new().expect("random bytes");
    let server = Server::builder(network::server().build().expect("a valid configuration"));
    let server = server.with_membership_sync(&bulk).start().await.expect("a free port");
    // The simulated host assigns its ports in order, so the gossip port could be guessed.
    let gossip_port = if network::is_simulated() { network::simulated_addr().port() } else { 0 };
    let config = builder.with_server_addr(server.local_addr()).with_gossip_port(gossip_port).build().expect("valid");
    let cluster = ClusterMembership::with_membership_sync(config, &bulk).await.expect("a free port");
    (cluster, server, bulk)
}

/// Starts a cluster. All nodes join through `node-0`.
pub async fn cluster(size: usize) -> Vec<ClusterMembership> {
    let mut nodes = vec![start(config("node-0")).await];
    for index in 1..size {
        let node = start(config(&format!("node-{index}"))).await;
        within("the node to join", node.join([nodes[0].to_seed()])).await.expect("the seed runs");
        nodes.push(node);
    }
    for node in &nodes {
        all_alive(node, size).await;
    }
    nodes
}

/// Waits until a node sees `size` live nodes, including itself.
pub async fn all_alive(node: &ClusterMembership, size: usize) {
    let seen = node.wait_until(|view| view.members().filter(|node| node.is_alive()).count() == size);
    within(&format!("{} sees {size}", node.local_node_id()), seen).await.expect("the node runs");
}

/// Waits until `node` sees the node `other` in the given state.
pub async fn sees(node: &ClusterMembership, other: &NodeId, state: MemberState) {
    let seen = node.wait_until(|view| view.known_node(other).is_some_and(|other| other.state() == state));
    within(&format!("{} sees {other} as {state:?}", node.local_node_id()), seen).await.expect("the node runs");
}

/// Waits for an event for which `wanted` returns a value, and returns that value.
pub async fn event<T>(what: &str, events: &mut Events, mut wanted: impl FnMut(ClusterEvent) -> Option<T>) -> T {
    let next = async {
        loop {
            let event = events.recv().await.expect("the node runs");
            if let Some(found) = wanted(event) {
                return found;
            }
        }
    };
    within(what, next).await
}

pub const POLL_INTERVAL: Duration = Duration::from_millis(1);

/// Waits for a condition by polling. Sleeps in between so as not to slow down the other tasks.
pub async fn until(what: &str, condition: impl Fn() -> bool) {
    within(what, async {
        while !condition() {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    })
    .await;
}

/// Panics if the future takes longer than 20 s.
pub async fn within<T>(what: &str, future: impl Future<Output = T>) -> T {
    match tokio::time::timeout(Duration::from_secs(20), future).await {
        Ok(value) => value,
        Err(_) => panic!("timed out waiting for {what}"),
    }
}

/// Returns an address that a server can release and bind again: no other process uses its IP address, and the system
/// does not assign its port.
pub fn reserved_addr() -> SocketAddr {
    static GIVEN: AtomicU16 = AtomicU16::new(0);
    if network::is_simulated() {
        return network::simulated_addr();
    }
    let [_, high, middle, low] = std::process::id().to_be_bytes();
    // On Linux, all of 127.0.0.0/8 is the loopback interface. Elsewhere, only the port is reserved.
    let ip = if cfg!(target_os = "linux") { [127, high | 0x80, middle, low] } else { [127, 0, 0, 1] };
    (ip, 7_900 + GIVEN.fetch_add(1, Ordering::Relaxed)).into()
}
