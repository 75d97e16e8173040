//! A client uses one socket per connection, and closes it with the connection.

use std::{
    net::{IpAddr, SocketAddr, UdpSocket},
    time::Duration,
};

use rpcnet::{Client, ClientConfig, Identity, Server, ServerConfig};

use crate::common::{self, ProbeClient, TEST_TIMEOUT, development, own_addr, probe};

/// Waits until the address can be bound. Returns `false` after a timeout. A closing connection keeps the address in use
/// for a few round trips.
async fn is_freed(addr: SocketAddr) -> bool {
    let free = async {
        while UdpSocket::bind(addr).is_err() {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    tokio::time::timeout(TEST_TIMEOUT, free).await.is_ok()
}

/// Returns a free address that other processes are unlikely to use.
fn free_addr() -> SocketAddr {
    let socket = UdpSocket::bind(own_addr()).expect("a free port");
    socket.local_addr().expect("bound")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dropped_client_closes_its_socket() {
    let server = Server::builder(development().build().expect("valid")).service(probe().0);
    let server = server.start().await.expect("a free port");
    let addr = free_addr();
    let config = ClientConfig::development().with_bind_addr(addr);
    let client = Client::connect(server.local_addr(), config.build().expect("valid")).await.expect("connected");
    assert!(UdpSocket::bind(addr).is_err(), "in use");
    drop(client);
    assert!(is_freed(addr).await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failed_connection_attempt_closes_its_socket() {
    let silent = UdpSocket::bind("127.0.0.1:0").expect("a free port");
    for target in [silent.local_addr().expect("bound"), free_addr()] {
        let addr = free_addr();
        let config = ClientConfig::development().with_bind_addr(addr).with_connect_timeout(Duration::from_millis(100));
        Client::connect(target, config.build().expect("valid")).await.expect_err("no server");
        assert!(is_freed(addr).await);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn server_replies_from_the_address_that_the_client_used() {
    for (all, asked) in [("0.0.0.0:0", "127.0.0.2"), ("[::]:0", "127.0.0.2"), ("[::]:0", "::1")] {
        let (all, asked): (SocketAddr, IpAddr) = (all.parse().expect("an address"), asked.parse().expect("an address"));
        if !common::has_addr(all.ip()) || !common::has_addr(asked) {
            continue;
        }
        let identity = Identity::self_signed([asked.to_string()]).expect("a name");
        let config = ServerConfig::builder().with_bind_addr(all).with_identity(identity.clone());
        let server = Server::builder(config.build().expect("valid")).service(probe().0);
        let server = server.start().await.expect("a free port");
        let asked = SocketAddr::new(asked, server.local_addr().port());
        let config = ClientConfig::trusting(&identity).build().expect("valid");
        // A client ignores packets from addresses other than the one it has connected to.
        let client = ProbeClient::connect(asked, config).await.expect("connected");
        assert_eq!(client.echo("hello".into()).await.expect("a response"), "hello");
    }
}

#[cfg(linux)]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn refused_connection_attempt_closes_its_socket_at_once() {
    let (addr, nobody) = (free_addr(), own_addr());
    let config = ClientConfig::development().with_bind_addr(addr).with_connect_timeout(Duration::from_secs(3600));
    Client::connect(nobody, config.build().expect("valid")).await.expect_err("no server");
    assert!(is_freed(addr).await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn abandoned_connection_attempt_closes_its_socket() {
    let (addr, silent) = (free_addr(), tokio::net::UdpSocket::bind("127.0.0.1:0").await.expect("a free port"));
    let config = ClientConfig::development().with_bind_addr(addr).with_connect_timeout(Duration::from_secs(3600));
    let target = silent.local_addr().expect("bound");
    let attempt = Client::connect(target, config.build().expect("valid"));
    let started = async {
        silent.peek_sender().await.expect("the first packet");
        assert!(UdpSocket::bind(addr).is_err(), "the attempt has a socket");
    };
    tokio::select! {
        ended = attempt => panic!("no server responds: {ended:?}"),
        started = tokio::time::timeout(TEST_TIMEOUT, started) => started.expect("the attempt starts"),
    }
    assert!(is_freed(addr).await);
}
