//! Tests of the readiness of servers that are members of a cluster.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use rpcnet::{Server, ServerConfig};
use rpcnet_cluster::{ClusterServer, Seed, ServerBuilderExt as _};
use tokio::net::UdpSocket;

use crate::common::{config, reserved_addr, start, until, within};

const ANY_PORT: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 0);

/// Starts a server that joins through the given seeds.
async fn serve(addr: SocketAddr, seeds: &[String]) -> ClusterServer {
    let server = Server::builder(ServerConfig::development().with_bind_addr(addr).build().expect("valid"));
    let config = config("server").with_seeds(seeds).build().expect("valid");
    server.enable_cluster(config).start().await.expect("free ports")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn server_without_seeds_is_ready_until_it_leaves() {
    let server = serve(ANY_PORT, &[]).await;
    assert_eq!(server.readiness(), Ok(()));
    within("the node to leave", server.cluster().leave()).await.expect("it is a member");
    assert!(server.readiness().is_err());
}

#[tokio::test(start_paused = true)]
async fn ready_server_remains_ready_if_a_later_join_fails() {
    let server = serve(ANY_PORT, &[]).await;
    let silent = UdpSocket::bind(ANY_PORT).await.expect("a free port");
    let seed = Seed::from_gossip_addr(silent.local_addr().expect("it is bound"));
    server.cluster().join([seed]).await.expect_err("no answer");
    assert_eq!(server.readiness(), Ok(()));
}

#[tokio::test(start_paused = true)]
async fn server_that_is_its_own_only_seed_is_ready() {
    let addr = reserved_addr();
    let server = serve(addr, &[addr.to_string()]).await;
    until("the server to be ready", || server.readiness().is_ok()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn server_with_other_nodes_as_seeds_is_ready_once_it_has_joined() {
    let silent = UdpSocket::bind(ANY_PORT).await.expect("a free port");
    let server = serve(ANY_PORT, &[format!("gossip://{}", silent.local_addr().expect("it is bound"))]).await;
    within("a packet to the seed", silent.recv(&mut [0; 1500])).await.expect("a datagram");
    assert!(server.readiness().is_err());
    let seed = start(config("seed")).await;
    within("the node to join", server.cluster().join([seed.to_seed()])).await.expect("the seed runs");
    assert_eq!(server.readiness(), Ok(()));
    within("the node to leave", server.cluster().leave()).await.expect("it is a member");
    assert!(server.readiness().is_err());
}
