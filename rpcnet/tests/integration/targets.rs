//! Addresses that clients connect to and from.

use std::{
    net::{Ipv6Addr, SocketAddr, UdpSocket},
    time::Duration,
};

use rpcnet::{
    Client, ClientConfig, ClientConfigBuilder, ErrorKind, Executed, Identity, RpcError, Server, ServerConfig,
};
use tokio::time::timeout;

use crate::common::{self, Event, ProbeClient, development, probe};

/// Returns a client configuration whose connect timeout is much longer than `TEST_TIMEOUT`.
fn patient() -> ClientConfigBuilder {
    ClientConfig::development().with_connect_timeout(Duration::from_secs(3600))
}

async fn fail_soon(target: impl Into<rpcnet::Target>, config: ClientConfigBuilder) -> RpcError {
    let connecting = Client::connect(target, config.build().expect("valid"));
    timeout(common::TEST_TIMEOUT, connecting).await.expect("at once").expect_err("unreachable")
}

async fn start(config: rpcnet::ServerConfigBuilder) -> (Server, common::Observer) {
    let (service, observer) = probe();
    let server = Server::builder(config.build().expect("valid")).service(service).start().await;
    (server.expect("a free port"), observer)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn connects_to_the_unspecified_address_of_a_server() {
    let identity = Identity::self_signed(["localhost"]).expect("an identity");
    for bind in ["0.0.0.0:0", "[::]:0"].into_iter().filter(|bind| UdpSocket::bind(bind).is_ok()) {
        let (server, _observer) =
            start(ServerConfig::builder().with_bind_addr(bind).with_identity(identity.clone())).await;
        for config in [ClientConfig::trusting(&identity), ClientConfig::development()] {
            let client = Client::connect(server.local_addr(), config.build().expect("valid")).await.expect(bind);
            assert!(client.peer_addr().ip().is_loopback(), "{client:?}");
            assert_eq!(ProbeClient::new(client).echo("here".into()).await.expect("a response"), "here");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn address_family_mismatch_fails_at_once() {
    let target = SocketAddr::from((Ipv6Addr::LOCALHOST, 7_903));
    let error = fail_soon(target, patient().with_bind_addr("0.0.0.0:0")).await;
    assert_eq!((error.kind(), error.executed()), (ErrorKind::Configuration, Executed::No));
    let message = error.to_string();
    assert!(message.contains("with_bind_addr") && message.contains("[::1]:7903"), "{message}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dual_stack_client_connects_to_ipv4_servers() {
    if !common::has_addr(Ipv6Addr::UNSPECIFIED.into()) {
        return;
    }
    let (server, _observer) = start(development()).await;
    let config = ClientConfig::development().with_bind_addr("[::]:0").build().expect("valid");
    let client = ProbeClient::connect(server.local_addr(), config).await.expect("the server is there");
    assert_eq!(client.echo("here".into()).await.expect("a response"), "here");
}

/// Linux refuses to send packets to port 0.
#[cfg(linux)]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn local_send_error_fails_the_connection_at_once() {
    let error = fail_soon(SocketAddr::from(([127, 0, 0, 1], 0)), patient().with_bind_addr("127.0.0.1:0")).await;
    assert_eq!((error.kind(), error.executed()), (ErrorKind::Connection, Executed::No));
    let message = error.to_string();
    assert!(message.contains("cannot send to the server") && message.contains("os error"), "{message}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn connections_share_a_fixed_local_port() {
    let port = common::own_addr();
    let config = ClientConfig::development().with_bind_addr(port).build().expect("valid");
    // This is repeated, because the port must be free after the last client is dropped.
    for _ in 0..3 {
        let ((one, _one), (other, _other)) = (start(development()).await, start(development()).await);
        let mut clients = Vec::new();
        for server in [&one, &other, &one] {
            let client = ProbeClient::connect(server.local_addr(), config.clone()).await.expect("the server is there");
            clients.push(client);
        }
        for client in &clients {
            assert_eq!(client.echo("here".into()).await.expect("a response"), "here");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn client_with_a_fixed_port_reconnects_during_a_call() {
    if !common::has_addr(Ipv6Addr::LOCALHOST.into()) {
        return;
    }
    // The IPv4 port is chosen first, because the other tests use thousands of those.
    let (new, _observer) = start(development()).await;
    let (old, mut observer) = start(development().with_bind_addr((Ipv6Addr::LOCALHOST, new.local_addr().port()))).await;
    let port = UdpSocket::bind("[::]:0").and_then(|socket| socket.local_addr()).expect("a free port");
    let config = ClientConfig::development().with_bind_addr(port).build().expect("valid");
    // The target resolves to both servers, the old one first.
    let target = SocketAddr::from((Ipv6Addr::UNSPECIFIED, old.local_addr().port()));
    let client = Client::connect(target, config).await.expect("the servers are there");
    assert!(client.peer_addr().is_ipv6());
    let probe = ProbeClient::new(client.clone());
    let call = tokio::spawn(probe.wait_without_cancel());
    observer.expect(Event::Started).await;
    let shutdown = tokio::spawn(async move { old.shutdown(common::TEST_TIMEOUT).await });
    common::until("the client has left the old server", || client.peer_addr().is_ipv4()).await;
    assert_eq!(probe.echo("here".into()).await.expect("an answer of the new server"), "here");
    observer.release(1);
    call.await.expect("no panic").expect("an answer of the old server");
    shutdown.await.expect("no panic");
    drop(new);
}
