//! Servers behind the balancers, meshes and probes of platforms.

use std::net::SocketAddr;

use rpcnet::{Client, ClientConfig, Identity, Server, ServerConfig, ServerConfigBuilder, transport::Carrier};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpStream, UdpSocket},
};

async fn echo_server(config: ServerConfigBuilder) -> Server {
    let server = Server::builder(config.build().expect("valid")).register("echo", async |bytes| Ok(bytes));
    server.start().await.expect("free ports")
}

async fn status(addr: SocketAddr, path: &str) -> String {
    let mut stream = TcpStream::connect(addr).await.expect("it listens");
    stream.write_all(format!("GET {path} HTTP/1.1\r\nHost: pod\r\n\r\n").as_bytes()).await.expect("open");
    let mut response = String::new();
    stream.read_to_string(&mut response).await.expect("text");
    response.split(' ').nth(1).expect("a status line").to_owned()
}

#[tokio::test]
async fn server_can_listen_on_tcp_alone() {
    let server = echo_server(ServerConfig::development().with_tcp_only(true)).await;
    let addr = server.local_addr();
    for target in [format!("tcp://{addr}"), addr.to_string()] {
        let client = Client::connect(target, ClientConfig::development().build().expect("valid")).await.expect("TCP");
        assert_eq!(client.call("echo", "abc").await.expect("a response"), "abc");
        assert_eq!(client.carrier(), Carrier::Tcp);
    }
    // The server does not need its UDP port.
    let udp = UdpSocket::bind(addr).await;
    server.shutdown_now().await;
    let again = echo_server(ServerConfig::development().with_tcp_only(true).with_bind_addr(addr)).await;
    assert_eq!(again.local_addr(), addr);
    drop(udp);
}

#[tokio::test]
async fn probes_need_no_client_certificate_and_get_no_calls() {
    let client = Identity::self_signed(["client"]).expect("a name");
    let config = ServerConfig::development().with_client_ca_cert(client.certificate_pem());
    let server = echo_server(config.with_probe_addr("127.0.0.1:0")).await;
    let addr = server.probe_addr().expect("it is set");
    assert_eq!(server.plaintext_websocket_addr(), None);
    assert_eq!([status(addr, "/livez").await, status(addr, "/readyz").await], ["200", "200"]);
    server.add_readiness_check("database", || Err("down".to_owned()));
    assert_eq!([status(addr, "/livez").await, status(addr, "/readyz").await], ["200", "503"]);

    let open = echo_server(ServerConfig::development().with_probe_addr("127.0.0.1:0")).await;
    let target = format!("ws://{}", open.probe_addr().expect("it is set"));
    assert!(Client::connect(target, ClientConfig::without_tls().build().expect("valid")).await.is_err());
}

#[tokio::test]
async fn full_server_answers_its_liveness_probe() {
    let server = echo_server(ServerConfig::development().with_max_connections(1).with_probe_addr("127.0.0.1:0")).await;
    let config = ClientConfig::development().build().expect("valid");
    let _client = Client::connect(server.local_addr(), config).await.expect("the only connection");
    assert_eq!(status(server.probe_addr().expect("it is set"), "/livez").await, "200");
}
