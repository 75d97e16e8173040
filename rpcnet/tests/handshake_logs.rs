//! A failed handshake leaves one line with its cause in the server's log, and a health check leaves none.

#![cfg(feature = "websocket")]

mod common;

use std::{
    fmt,
    net::SocketAddr,
    sync::{Arc, Mutex},
    time::Duration,
};

use common::{development, until};
use rpcnet::{Client, ClientConfig, Identity, Server, ServerConfigBuilder, transport::CipherSuite};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};
use tracing::{
    Level, Subscriber,
    field::{Field, Visit},
};
use tracing_subscriber::{
    Layer,
    layer::{Context, SubscriberExt},
};

/// Collects the messages of the lines about a peer, from all threads.
#[derive(Clone, Default)]
struct Lines(Arc<Mutex<Vec<String>>>);

impl Visit for Lines {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        if field.name() == "message" {
            self.0.lock().expect("no panic").push(format!("{value:?}"));
        }
    }
}

impl<S: Subscriber> Layer<S> for Lines {
    fn on_event(&self, event: &tracing::Event<'_>, _: Context<'_, S>) {
        if *event.metadata().level() <= Level::INFO && event.metadata().fields().field("peer").is_some() {
            event.record(&mut self.clone());
        }
    }
}

impl Lines {
    fn take(&self) -> Vec<String> {
        std::mem::take(&mut self.0.lock().expect("no panic"))
    }

    /// Stops the server, and checks that it has logged exactly one line.
    async fn expect_one(&self, server: Server, expected: &str) {
        until(expected, || !self.0.lock().expect("no panic").is_empty()).await;
        server.shutdown_now().await;
        let lines = self.take();
        assert!(matches!(&lines[..], [line] if line.starts_with(expected)), "{expected}: {lines:?}");
    }
}

async fn start(config: ServerConfigBuilder) -> Server {
    let config = config.with_tcp_fallback(true).with_plaintext_websocket("127.0.0.1:0").build().expect("valid");
    Server::builder(config).start().await.expect("free sockets")
}

fn plaintext(server: &Server) -> SocketAddr {
    server.plaintext_websocket_addr().expect("configured")
}

/// Sends `bytes`, and waits until the server has closed the connection.
async fn send(addr: SocketAddr, bytes: &str) {
    let mut stream = TcpStream::connect(addr).await.expect("a server");
    stream.write_all(bytes.as_bytes()).await.expect("sent");
    if bytes.is_empty() {
        stream.shutdown().await.expect("closed");
    }
    // The server resets a connection whose data it has not read.
    let _ = stream.read_to_end(&mut Vec::new()).await;
}

// The steps are one test, because they share the log of the process.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failed_handshakes_are_logged_once_with_their_cause() {
    let lines = Lines::default();
    tracing::subscriber::set_global_default(tracing_subscriber::registry().with(lines.clone())).expect("the first");
    let check = "GET / HTTP/1.1\r\nHost: a\r\n\r\n";

    let server = start(development()).await;
    send(server.local_addr(), "").await;
    send(plaintext(&server), "").await;
    send(plaintext(&server), check).await;
    Client::connect(server.local_addr(), ClientConfig::development().with_tcp_fallback(false).build().expect("valid"))
        .await
        .expect("a server");
    server.shutdown_now().await;
    assert_eq!(lines.take(), [""; 0]);

    let server = start(development()).await;
    for _ in 0..3 {
        send(server.local_addr(), check).await;
    }
    lines.expect_one(server, "TLS handshake failed: the client does not use TLS").await;

    for (request, expected) in [
        ("GET / HTTP/1.1\r\nHost: a\r\nSec-WebSocket-Key: a\r\n\r\n", "the request asks for no upgrade"),
        ("\x16\x03\x01\nERROR forged\r\n\r\n", "invalid HTTP method"),
    ] {
        let server = start(development()).await;
        send(plaintext(&server), request).await;
        lines.expect_one(server, &format!("WebSocket upgrade failed: {expected}")).await;
    }

    let server = start(development().with_handshake_timeout(Duration::from_secs(1))).await;
    send(plaintext(&server), "GET / HT").await;
    lines.expect_one(server, "handshake abandoned: TLS or HTTP exceeded the handshake timeout").await;

    let server = start(development()).await;
    let (mut near, far) = tokio::io::duplex(1024);
    server.serve_stream(far, None, None).expect("admitted");
    let record_with_max_data = [2, 0x10, 0];
    near.write_all(&record_with_max_data).await.expect("sent");
    lines.expect_one(server, "client disconnected: protocol violation: the peer does not speak rpcnet").await;

    let other = Identity::self_signed(["127.0.0.1"]).expect("a name");
    for (scheme, step) in [("", "QUIC"), ("tcp://", "TLS")] {
        let server = start(development()).await;
        let config = ClientConfig::trusting(&other).with_tcp_fallback(false).build().expect("valid");
        Client::connect(format!("{scheme}{}", server.local_addr()), config).await.expect_err("untrusted");
        lines.expect_one(server, &format!("{step} handshake failed: the client sent the alert")).await;
    }

    let server = start(development().with_cipher_suites([CipherSuite::ChaCha20Poly1305])).await;
    let config = ClientConfig::development().with_cipher_suites([CipherSuite::Aes256Gcm]).with_tcp_fallback(false);
    let _attempt = tokio::spawn(Client::connect(server.local_addr(), config.build().expect("valid")));
    lines
        .expect_one(
            server,
            "QUIC handshake failed: TLS alert AccessDenied; check that it is an rpcnet client with a common cipher",
        )
        .await;
}
