//! A server behind a TCP balancer, with and without the PROXY protocol.

use std::{net::SocketAddr, sync::Arc};

use bytes::Bytes;
use rpcnet::{Client, ClientConfig, Context, Identity, RpcError, Server, ServerConfig, ServerConfigBuilder, Target};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt, copy_bidirectional},
    net::{TcpListener, TcpStream},
    time::timeout,
};

use crate::common::{TEST_TIMEOUT, development, own_addr};

const SIGNATURE: &[u8] = b"\r\n\r\n\0\r\nQUIT\n";

fn version_1(client: &str) -> Vec<u8> {
    format!("PROXY TCP4 {client} 10.0.0.1 9 443\r\n").into_bytes()
}

/// Starts a server whose method `address` returns that of its caller.
async fn serve(config: ServerConfigBuilder) -> Server {
    let address =
        async |_| Ok(Bytes::from(Context::current().and_then(|call| call.peer_addr()).expect("a peer").to_string()));
    Server::builder(config.build().expect("valid")).register("address", address).start().await.expect("a free port")
}

fn behind(balancers: &str) -> ServerConfigBuilder {
    development().with_bind_addr(own_addr()).with_tcp_only(true).with_proxy_protocol_from([balancers])
}

/// Starts a balancer that begins each connection with `header`, in parts of five bytes.
async fn balancer(server: SocketAddr, header: Vec<u8>) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let addr = listener.local_addr().expect("bound");
    tokio::spawn(async move {
        while let Ok((mut near, _)) = listener.accept().await {
            let header = header.clone();
            tokio::spawn(async move {
                let mut far = TcpStream::connect(server).await?;
                far.set_nodelay(true)?;
                for part in header.chunks(5) {
                    far.write_all(part).await?;
                    tokio::task::yield_now().await;
                }
                copy_bidirectional(&mut near, &mut far).await
            });
        }
    });
    addr
}

async fn connect(scheme: &str, server: SocketAddr, header: Vec<u8>) -> Result<Client, RpcError> {
    let target = format!("{scheme}://{}", balancer(server, header).await);
    Client::connect(target, ClientConfig::development().build().expect("valid")).await
}

async fn address(client: &Client) -> String {
    String::from_utf8_lossy(&client.call("address", "").await.expect("a response")).into_owned()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn handlers_see_the_client_that_a_trusted_balancer_names() {
    let server = serve(behind("127.0.0.0/8").with_plaintext_websocket("127.0.0.1:0")).await;
    let version_2 = [SIGNATURE, &[0x21, 0x11, 0, 12, 192, 0, 2, 7, 10, 0, 0, 1, 0, 9, 1, 187]].concat();
    let plaintext = server.plaintext_websocket_addr().expect("configured");
    for (scheme, addr) in [("tcp", server.local_addr()), ("wss", server.local_addr()), ("ws", plaintext)] {
        for header in [version_1("192.0.2.7"), version_2.clone()] {
            assert_eq!(address(&connect(scheme, addr, header).await.expect(scheme)).await, "192.0.2.7:9");
        }
        let of_balancer = connect(scheme, addr, [SIGNATURE, &[0x20, 0, 0, 0]].concat()).await.expect(scheme);
        assert!(address(&of_balancer).await.starts_with("127."));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[cfg_attr(macos, ignore = "needs more than the 256 open files of macOS")]
async fn clients_of_one_balancer_have_limits_of_their_own() {
    let server = serve(behind("127.0.0.0/8").with_max_connections(100)).await;
    let mut clients = Vec::new();
    while let Ok(client) = connect("tcp", server.local_addr(), version_1("192.0.2.7")).await {
        clients.push(client);
        assert!(clients.len() < 100, "one address has all connections");
    }
    connect("tcp", server.local_addr(), version_1("192.0.2.8")).await.expect("room for another address");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn other_peers_connect_only_without_a_header() {
    let server = serve(behind("10.0.0.1")).await;
    connect("tcp", server.local_addr(), version_1("192.0.2.7")).await.expect_err("a forged header");
    assert!(address(&connect("tcp", server.local_addr(), Vec::new()).await.expect("direct")).await.starts_with("127."));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn header_that_is_missing_oversized_or_unfinished_closes_the_connection() {
    let config = behind("127.0.0.0/8").with_handshake_timeout(10 * TEST_TIMEOUT).with_probe_addr("127.0.0.1:0");
    let server = serve(config).await;
    connect("tcp", server.local_addr(), Vec::new()).await.expect_err("no header");
    for start in [[SIGNATURE, &[0x21, 0x11, 255, 255]].concat(), b"PROXY TCP4 192.0".to_vec()] {
        let mut stream = TcpStream::connect(server.local_addr()).await.expect("a server");
        stream.write_all(&start).await.expect("sent");
        assert!(timeout(TEST_TIMEOUT, stream.read_u8()).await.expect("closed in time").is_err());
    }
    let mut probe = TcpStream::connect(server.probe_addr().expect("configured")).await.expect("a server");
    probe.write_all(b"GET /livez HTTP/1.1\r\nHost: a\r\n\r\n").await.expect("sent");
    let mut response = String::new();
    probe.read_to_string(&mut response).await.expect("a response");
    assert!(response.starts_with("HTTP/1.1 200"), "{response}");
}

#[test]
fn balancer_that_is_no_address_is_named() {
    let error = behind("lb.example").build().expect_err("a name").to_string();
    assert!(error.starts_with("with_proxy_protocol_from: `lb.example`"), "{error}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ipv4_client_of_an_ipv6_socket_has_its_own_address() {
    let server = Arc::new(serve(ServerConfig::without_tls()).await);
    let target = Target::from_streams("pipe", move || {
        let (near, far) = tokio::io::duplex(1 << 16);
        let served = server.serve_stream(far, "[::ffff:192.0.2.7]:9".parse().ok(), None);
        std::future::ready(served.map(|()| near).map_err(std::io::Error::other))
    });
    let client = Client::connect(target, ClientConfig::without_tls().build().expect("valid")).await.expect("a server");
    assert_eq!(address(&client).await, "192.0.2.7:9");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn client_whose_handshake_crosses_a_drain_reaches_the_successor() {
    for scheme in ["tcp", "wss"] {
        let socket = std::net::TcpListener::bind("127.0.0.1:0").expect("a free port");
        let identity = Identity::self_signed(["127.0.0.1"]).expect("a name");
        let config = || {
            ServerConfig::builder()
                .with_identity(identity.clone())
                .with_tcp_listener(socket.try_clone().expect("a copy"))
        };
        let (first, addr) = (serve(config()).await, socket.local_addr().expect("bound"));
        let relay = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let target = format!("{scheme}://{}", relay.local_addr().expect("bound"));
        let call = async {
            address(
                &Client::connect(target, ClientConfig::trusting(&identity).build().expect("valid"))
                    .await
                    .expect(scheme),
            )
            .await
        };
        let restart = async {
            let (mut near, mut far) = (relay.accept().await?.0, TcpStream::connect(addr).await?);
            let (mut from_client, (mut from_server, mut to_server)) = (near.split().0, far.split());
            // The first byte of the response shows that the server has accepted the connection.
            let mut first_byte = [0];
            tokio::select! {
                _ = tokio::io::copy(&mut from_client, &mut to_server) => {}
                _ = from_server.peek(&mut first_byte) => {}
            }
            let _ = tokio::join!(biased; first.shutdown(TEST_TIMEOUT), async move {
                copy_bidirectional(&mut near, &mut far).await
            });
            let _second = serve(config()).await;
            let (mut near, mut far) = (relay.accept().await?.0, TcpStream::connect(addr).await?);
            copy_bidirectional(&mut near, &mut far).await
        };
        tokio::select! {
            biased;
            _ = call => {}
            ended = restart => panic!("the relay has ended: {ended:?}"),
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn probe_port_skips_an_optional_header() {
    let server = serve(behind("127.0.0.0/8").with_probe_addr("127.0.0.1:0")).await;
    for header in [Vec::new(), version_1("192.0.2.7"), [SIGNATURE, &[0x20, 0, 0, 0]].concat()] {
        let addr = balancer(server.probe_addr().expect("configured"), header).await;
        let mut probe = TcpStream::connect(addr).await.expect("a balancer");
        probe.write_all(b"GET /readyz HTTP/1.1\r\nHost: a\r\n\r\n").await.expect("sent");
        let mut response = String::new();
        probe.read_to_string(&mut response).await.expect("a response");
        assert!(response.starts_with("HTTP/1.1 200"), "{response}");
    }
}
