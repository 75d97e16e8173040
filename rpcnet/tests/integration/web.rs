//! WebSocket with ordinary HTTP infrastructure: health checks, proxies on either side, and the rules of RFC 6455.

use std::{
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use futures::{SinkExt, StreamExt};
use rpcnet::{
    Client, ClientConfig, ClientConfigBuilder, ErrorKind, Identity, RpcError, Server, ServerConfig, ServerConfigBuilder,
};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject};
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWriteExt, copy_bidirectional},
    net::{TcpListener, TcpStream},
    sync::mpsc,
};
use tokio_websockets::{ClientBuilder, Message};

use crate::testing::{CertifiedKey, localhost, self_signed};

async fn start(config: ServerConfigBuilder) -> Server {
    let server = Server::builder(config.build().expect("valid"));
    server.register("echo", async |bytes| Ok(bytes)).start().await.expect("free sockets")
}

async fn start_plaintext() -> (Server, SocketAddr) {
    let server = start(ServerConfig::without_tls().with_plaintext_websocket("127.0.0.1:0")).await;
    let addr = server.plaintext_websocket_addr().expect("configured");
    (server, addr)
}

async fn connect(url: &str, config: ClientConfigBuilder) -> Result<Client, RpcError> {
    Client::connect(url, config.build().expect("valid")).await
}

async fn listen() -> (TcpListener, SocketAddr) {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let addr = listener.local_addr().expect("bound");
    (listener, addr)
}

/// Reads the head of a request or a response.
async fn head(stream: &mut (impl AsyncRead + Unpin)) -> String {
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        head.push(stream.read_u8().await.expect("a complete head").into());
    }
    head
}

/// Sends a request. Returns the connection and the head of the response.
async fn ask(addr: SocketAddr, request: &str) -> (TcpStream, String) {
    let mut stream = TcpStream::connect(addr).await.expect("a server");
    stream.write_all(request.as_bytes()).await.expect("sent");
    let response = head(&mut stream).await;
    (stream, response)
}

async fn status(addr: SocketAddr, request: &str) -> String {
    ask(addr, request).await.1.split(' ').nth(1).expect("a status").to_owned()
}

/// Starts a proxy in front of `server`, which opens tunnels and forwards other requests. It answers with the statuses
/// in `failures` first. Returns its address, and the heads of the requests.
async fn proxy(server: SocketAddr, failures: &'static [u16]) -> (SocketAddr, mpsc::UnboundedReceiver<String>) {
    let (listener, addr) = listen().await;
    let (sender, requests) = mpsc::unbounded_channel();
    tokio::spawn(async move {
        let mut failures = failures.iter();
        while let Ok((mut front, _)) = listener.accept().await {
            let request = head(&mut front).await;
            let _ = sender.send(request.clone());
            if let Some(status) = failures.next() {
                let response = format!("HTTP/1.1 {status} No\r\ncontent-length: 0\r\n\r\n");
                front.write_all(response.as_bytes()).await.expect("sent");
                continue;
            }
            let mut back = TcpStream::connect(server).await.expect("a server");
            match request.starts_with("CONNECT") {
                true => front.write_all(b"HTTP/1.0 200 Connection established\r\n\r\n").await.expect("sent"),
                false => back.write_all(request.as_bytes()).await.expect("sent"),
            }
            tokio::spawn(async move { copy_bidirectional(&mut front, &mut back).await });
        }
    });
    (addr, requests)
}

const HANDSHAKE: &str = "GET / HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\
                         Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\
                         Sec-WebSocket-Protocol: qmux-02.rpcnet-1\r\n\r\n";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn health_checks_get_the_readiness_and_are_no_refusals() {
    let (server, addr) = start_plaintext().await;
    let is_ready = Arc::new(AtomicBool::new(true));
    let checked = Arc::clone(&is_ready);
    server.add_readiness_check("database", move || match checked.load(Ordering::SeqCst) {
        true => Ok(()),
        false => Err("down".to_owned()),
    });
    let check = "GET /healthz HTTP/1.1\r\nHost: a\r\n\r\n";
    drop(TcpStream::connect(addr).await.expect("a server"));
    for request in [check, "HEAD / HTTP/1.1\r\nHost: a\r\n\r\n", "OPTIONS / HTTP/1.0\r\n\r\n"] {
        assert_eq!(status(addr, request).await, "200", "{request}");
    }
    is_ready.store(false, Ordering::SeqCst);
    assert_eq!(status(addr, check).await, "503");
    is_ready.store(true, Ordering::SeqCst);
    server.start_draining();
    assert_eq!([status(addr, check).await, status(addr, HANDSHAKE).await], ["503"; 2]);
    assert_eq!(server.monitor().refusals().map(|(_, count)| count).sum::<u64>(), 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clients_of_one_balancer_connect_at_once_and_keep_their_addresses() {
    const CLIENTS: u8 = 60;
    let config = ServerConfig::without_tls().with_plaintext_websocket("127.0.0.1:0");
    let server = start(config.with_trusted_proxies(["127.0.0.1"])).await;
    let url = format!("ws://{}", server.plaintext_websocket_addr().expect("configured"));
    let forwarded = |host| {
        let header = format!("::ffff:192.0.2.{host}, 127.0.0.1");
        connect(&url, ClientConfig::without_tls().with_websocket_header("x-forwarded-for", header))
    };
    let clients = futures::future::try_join_all((0..CLIENTS).map(forwarded)).await.expect("no refusal");
    for client in &clients {
        client.call("echo", "").await.expect("a response");
    }
    let mut seen: Vec<_> = server.monitor().connections().iter().map(|connection| connection.address).collect();
    seen.sort();
    assert_eq!(seen, Vec::from_iter((0..CLIENTS).map(|host| SocketAddr::from(([192, 0, 2, host], 0)))));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn invalid_handshakes_get_the_statuses_of_rfc_6455() {
    let (_server, addr) = start_plaintext().await;
    assert_eq!(status(addr, HANDSHAKE).await, "101");
    for (valid, invalid) in [
        ("dGhlIHNhbXBsZSBub25jZQ==", "c2hvcnQ="),
        ("dGhlIHNhbXBsZSBub25jZQ==", "not base64"),
        ("Host: a", "Host: a\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ=="),
        ("Host: a\r\n", ""),
        ("Upgrade: websocket\r\n", ""),
        ("HTTP/1.1", "HTTP/1.0"),
        ("GET", "POST"),
        ("qmux-02.rpcnet-1", "chat"),
    ] {
        assert_eq!(status(addr, &HANDSHAKE.replace(valid, invalid)).await, "400", "{valid} as {invalid}");
    }
    for version in ["Version: 8", "Version: 8, 13"] {
        let (_, response) = ask(addr, &HANDSHAKE.replace("Version: 13", version)).await;
        assert!(response.starts_with("HTTP/1.1 426") && response.contains("sec-websocket-version: 13"), "{response}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn close_code_names_the_fault_of_the_peer() {
    let (_server, addr) = start_plaintext().await;
    let too_long = || Message::binary(vec![0; 20_000]);
    let whole = usize::MAX;
    for (message, frame_bytes, expected) in [
        (Message::text("hello"), whole, 1003),
        (too_long(), whole, 1009),
        (too_long(), 1000, 1009),
        (Message::close(Some(tokio_websockets::CloseCode::GOING_AWAY), ""), whole, 1001),
    ] {
        let config = tokio_websockets::Config::default().frame_size(frame_bytes);
        let mut socket = ClientBuilder::new().config(config).take_over(ask(addr, HANDSHAKE).await.0);
        socket.send(message).await.expect("sent");
        let code = loop {
            if let Some((code, _)) = socket.next().await.expect("a close frame").expect("valid").as_close() {
                break u16::from(code);
            }
        };
        assert_eq!(code, expected);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn upgrade_has_a_user_agent_and_own_headers() {
    let (_server, addr) = start_plaintext().await;
    let (front, mut requests) = proxy(addr, &[]).await;
    let url = format!("ws://{front}/rpc");
    connect(&url, ClientConfig::without_tls()).await.expect("a server");
    assert!(requests.recv().await.expect("a request").contains("\r\nuser-agent: rpcnet/"));

    let config = ClientConfig::without_tls()
        .with_websocket_header("User-Agent", "shop/2")
        .with_websocket_header("Cookie", "a=1");
    connect(&url, config).await.expect("a server");
    let request = requests.recv().await.expect("a request");
    assert!(request.contains("user-agent: shop/2\r\n") && request.contains("cookie: a=1\r\n"), "{request}");
    assert!(!request.contains("rpcnet/"), "{request}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn client_waits_while_a_proxy_has_no_server() {
    let (_server, addr) = start_plaintext().await;
    let (front, _) = proxy(addr, &[404, 404, 502, 503]).await;
    let url = format!("ws://{front}/rpc");
    let error = connect(&url, ClientConfig::without_tls()).await.expect_err("no route").to_string();
    assert!(error.contains("404 Not Found: check the path"), "{error}");
    connect(&url, ClientConfig::without_tls().with_wait_for_ready(true)).await.expect("a route");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn proxy_resolves_the_name_and_sees_only_its_own_credentials() {
    let identity = Identity::self_signed(["rpc.invalid"]).expect("a name");
    let config = ServerConfig::builder().with_identity(identity.clone()).with_tcp_fallback(true);
    let server = start(config.with_plaintext_websocket("127.0.0.1:0")).await;
    let plaintext = server.plaintext_websocket_addr().expect("configured");
    for (url, addr, port) in [("wss://rpc.invalid", server.local_addr(), 443), ("ws://rpc.invalid:81", plaintext, 81)] {
        let (proxy, mut requests) = proxy(addr, &[407, 502]).await;
        let config = ClientConfig::trusting(&identity)
            .with_websocket_proxy(Some(&format!("http://ada:se%40cret@{proxy}")))
            .with_websocket_header("cookie", "a=1");

        let denied = connect(url, config.clone()).await.expect_err("denied");
        let text = denied.to_string();
        assert!(text.contains(&format!("proxy {proxy}")) && text.contains("407") && !text.contains("cret"), "{text}");
        assert!(!denied.is_refusal());
        assert!(connect(url, config.clone()).await.expect_err("no server").is_refusal());
        let client = connect(url, config).await.expect("a tunnel");
        assert_eq!(client.call("echo", vec![7; 1 << 20]).await.expect("a response").len(), 1 << 20);

        let request = requests.recv().await.expect("a request");
        assert!(request.starts_with(&format!("CONNECT rpc.invalid:{port} HTTP/1.1\r\n")), "{request}");
        assert!(request.contains("proxy-authorization: Basic YWRhOnNlQGNyZXQ=\r\n"), "{request}");
        assert!(!request.contains("cookie"), "{request}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn timeout_names_a_silent_proxy() {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
    let proxy = listener.local_addr().expect("an address");
    let config = ClientConfig::without_tls()
        .with_websocket_proxy(Some(&format!("http://ada:secret@{proxy}")))
        .with_connect_timeout(std::time::Duration::from_millis(100));
    let error = connect("ws://rpc.invalid", config).await.expect_err("no answer").to_string();
    assert!(error.contains(&format!("proxy {proxy}")) && !error.contains("secret"), "{error}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_wss_can_opt_into_tls_12() {
    let (_server, addr) = start_plaintext().await;
    let CertifiedKey { certificate, key } = self_signed(&localhost());
    let chain = vec![CertificateDer::from_pem_slice(certificate.as_bytes()).expect("a certificate")];
    let tls = rustls::ServerConfig::builder_with_provider(rustls::crypto::aws_lc_rs::default_provider().into())
        .with_protocol_versions(&[&rustls::version::TLS12])
        .expect("supported")
        .with_no_client_auth()
        .with_single_cert(chain, PrivateKeyDer::from_pem_slice(key.as_bytes()).expect("a key"))
        .expect("valid");
    let acceptor = tokio_rustls::TlsAcceptor::from(Arc::new(tls));
    let (listener, front) = listen().await;
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let accepted = acceptor.accept(stream);
            tokio::spawn(async move {
                copy_bidirectional(&mut accepted.await?, &mut TcpStream::connect(addr).await?).await
            });
        }
    });

    let url = format!("wss://{front}");
    let strict = ClientConfig::builder().with_ca_cert(certificate);
    let error = connect(&url, strict.clone()).await.expect_err("TLS 1.3 is the default").to_string();
    assert!(error.contains("with_websocket_tls12"), "{error}");

    let lenient = strict.with_websocket_tls12(true);
    let client = connect(&url, lenient.clone()).await.expect("TLS 1.2");
    assert_eq!(client.call("echo", "a").await.expect("a response"), "a");
    let error = connect(&format!("tcp://{front}"), lenient).await.expect_err("TLS 1.3 only");
    assert_eq!(error.kind(), ErrorKind::Tls, "{error}");

    let other = Identity::self_signed(["127.0.0.1"]).expect("a name");
    let error = connect(&url, ClientConfig::trusting(&other).with_websocket_tls12(true)).await.expect_err("untrusted");
    assert!(error.to_string().contains("with_ca_cert"), "{error}");
}
