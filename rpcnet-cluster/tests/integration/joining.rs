//! Tests of joining on real sockets.

use std::{pin::pin, time::Duration};

use rpcnet_cluster::{ClusterMembership, JoinError, Seed};
use tokio::{
    net::UdpSocket,
    time::{self, error::Elapsed, timeout},
};

use crate::common::{config, id, start, until, within};

/// Starts a cluster of two nodes, the second of which joins through the first one.
async fn pair(first: &str, second: &str) -> [ClusterMembership; 2] {
    let nodes = [start(config(first)).await, start(config(second)).await];
    within("the node to join", nodes[1].join([nodes[0].to_seed()])).await.expect("the seed runs");
    nodes
}

/// Returns a seed that never answers, and the socket that keeps its port in use.
async fn silent_seed() -> (UdpSocket, Seed) {
    let socket = UdpSocket::bind("127.0.0.1:0").await.expect("a free port");
    let seed = Seed::from_gossip_addr(socket.local_addr().expect("it is bound"));
    (socket, seed)
}

/// Like [`timeout`], but slows all timers of the runtime down twentyfold, so that a busy machine uses up little of the
/// limit.
async fn slow_timeout<T>(limit: Duration, future: impl Future<Output = T>) -> Result<T, Elapsed> {
    const STEP: Duration = Duration::from_millis(1);
    time::pause();
    let clock = async {
        loop {
            // A blocking task keeps the paused clock from jumping to the next timer.
            tokio::task::spawn_blocking(|| std::thread::sleep(20 * STEP)).await.expect("no panic");
            time::advance(STEP).await;
        }
    };
    let result = tokio::select! {
        result = timeout(limit, future) => result,
        never = clock => never,
    };
    time::resume();
    result
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_stay_joined_until_they_leave() {
    let nodes = pair("a", "b").await;
    assert!(nodes[1].is_joined());
    within("the node to leave", nodes[1].leave()).await.expect("it is a member");
    assert!(!nodes[1].is_joined());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn member_that_joins_again_waits_for_the_new_seeds() {
    let (nodes, others) = (pair("a", "b").await, pair("c", "d").await);
    let (_silent, unreachable) = silent_seed().await;
    assert!(timeout(Duration::from_millis(300), nodes[1].join([unreachable])).await.is_err(), "no seed has answered");
    within("the seed to answer", nodes[1].join([others[1].to_seed()])).await.expect("it runs");
    assert!(nodes[1].view().known_node(&id("d")).is_some_and(|node| node.is_member()));
    // These nodes have no server for the exchange of whole views, so the others may learn of the merge much later.
    until("the seed to admit the node", || others[1].view().known_node(&id("b")).is_some_and(|node| node.is_member()))
        .await;
}

#[tokio::test(flavor = "current_thread")]
async fn silent_seed_does_not_delay_a_member_that_joins_again() {
    let (nodes, others) = (pair("a", "b").await, pair("c", "d").await);
    let (silent, _) = silent_seed().await;
    let silent = silent.local_addr().expect("it is bound").into();
    // Asking an RPC server for its gossip address times out after 3 s.
    let joined = slow_timeout(Duration::from_secs(2), nodes[1].join([silent, others[1].to_seed()])).await;
    joined.expect("the other seed answers at once").expect("it runs");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_keeps_waiting_for_its_seeds_after_another_node_joins_it() {
    let nodes = [start(config("a")).await, start(config("b")).await];
    let (_silent, unreachable) = silent_seed().await;
    let mut joining = pin!(nodes[0].join([unreachable]));
    tokio::select! {
        result = &mut joining => panic!("no seed has answered: {result:?}"),
        joined = within("the other node to join", nodes[1].join([nodes[0].to_seed()])) => joined.expect("the seed runs"),
    }
    assert!(timeout(Duration::from_millis(300), joining).await.is_err(), "no seed has answered");
}

#[tokio::test(flavor = "current_thread")]
async fn node_that_is_its_own_only_seed_joins_at_once() {
    let node = start(config("node")).await;
    slow_timeout(Duration::from_secs(2), node.join([node.to_seed()]))
        .await
        .expect("no node to wait for")
        .expect("it runs");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn gossip_port_is_accepted_in_place_of_the_rpc_port() {
    let nodes = [start(config("a")).await, start(config("b")).await];
    within("the node to join", nodes[1].join([nodes[0].gossip_addr()])).await.expect("the seed runs");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn joining_without_seeds_fails_at_once() {
    let node = start(config("node")).await;
    let error = node.join([""; 0]).await.expect_err("there are none");
    assert!(matches!(error, JoinError::NoSeeds), "{error}");
}
