//! What is specific to TCP, WebSocket and Unix sockets. The module `failures` and the conformance cases test the calls
//! themselves on each carrier.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use rpcnet::{
    Client, ClientConfig, ClientConfigBuilder, Context, ErrorKind, Executed, Identity, RpcError, Server, ServerConfig,
    ServerConfigBuilder, ShutdownOutcome, Target, transport::Carrier,
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt, copy_bidirectional},
    net::{TcpListener, TcpStream},
};

use crate::common::{
    Event, ProbeClient, TEST_TIMEOUT,
    carriers::{Way, on_each},
    development, network, own_addr, probe,
    proxy::Proxy,
    rpc, until,
};

#[rpcnet::service]
trait Callers {
    /// Returns the caller's address and names.
    async fn me(&self) -> Result<(String, Vec<String>), String>;
    #[rpc(allow = "billing.example")]
    async fn restricted(&self) -> Result<(), String>;
}

struct Mirror;

impl Callers for Mirror {
    async fn me(&self) -> Result<(String, Vec<String>), String> {
        let context = Context::current().ok_or("no context")?;
        let names = context.peer_identity().iter().flat_map(|identity| identity.names().map(str::to_owned)).collect();
        Ok((context.peer_addr().ok_or("no address")?.ip().to_string(), names))
    }

    async fn restricted(&self) -> Result<(), String> {
        Ok(())
    }
}

async fn start(config: ServerConfigBuilder) -> Result<Server, RpcError> {
    Server::builder(config.build().expect("valid")).service(CallersServer::new(Mirror)).start().await
}

async fn serve(config: ServerConfigBuilder) -> Server {
    start(config).await.expect("free sockets")
}

async fn connect(target: impl Into<Target>, config: ClientConfigBuilder) -> Result<Client, RpcError> {
    Client::connect(target, config.build().expect("valid")).await
}

async fn names(client: Client) -> Vec<String> {
    CallersClient::new(client).me().await.expect("a response").1
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn feature_alone_opens_no_tcp_port() {
    let server = serve(development().with_bind_addr(own_addr())).await;
    TcpListener::bind(server.local_addr()).await.expect("free for another program");
    let taken = TcpListener::bind(own_addr()).await.expect("free");
    let config = development().with_bind_addr(taken.local_addr().expect("bound")).with_tcp_fallback(true);
    let error = start(config).await.expect_err("taken").to_string();
    assert!(error.contains("(TCP): the address is in use"), "{error}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn client_falls_back_to_tcp_and_returns_to_quic_when_it_reconnects() {
    let (service, mut observer) = probe();
    let config = development().with_tcp_fallback(true).build().expect("valid");
    let server = Server::builder(config).service(service).start().await.expect("free sockets");
    let udp = Proxy::at(own_addr(), server.local_addr());
    let (tcp, upstream) = (TcpListener::bind(udp.addr()).await.expect("free"), server.local_addr());
    // The TCP port does not answer yet, so QUIC wins however slow the machine is.
    let connection = connect(udp.addr(), ClientConfig::development()).await.expect("a server");
    assert_eq!(connection.carrier(), Carrier::Quic);
    let call = tokio::spawn(ProbeClient::new(connection.clone()).wait_idempotent());
    observer.expect(Event::Started).await;

    let relay = tokio::spawn(async move {
        let mut relays = tokio::task::JoinSet::new();
        while let Ok((mut front, _)) = tcp.accept().await {
            relays.spawn(async move { copy_bidirectional(&mut front, &mut TcpStream::connect(upstream).await?).await });
        }
    });
    udp.swallow(true);
    observer.count(Event::Started, 1).await;
    observer.release(2);
    call.await.expect("no panic").expect("sent again");
    assert_eq!(connection.carrier(), Carrier::Tcp);

    udp.swallow(false);
    relay.abort();
    until("QUIC is used again", || connection.carrier() == Carrier::Quic).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn both_ends_verify_certificates_and_use_replaced_ones() {
    let identity = |name| Identity::self_signed([name]).expect("a name");
    for scheme in ["tcp", "wss"] {
        let (own, billing, other) = (identity("127.0.0.1"), identity("billing.example"), identity("other.example"));
        let trusting = |own: &Identity, client: &Identity| {
            ServerConfig::builder().with_identity(own.clone()).with_client_ca_cert(client.certificate_pem())
        };
        let config = trusting(&own, &billing).with_tcp_fallback(true).build().expect("valid");
        let server = Server::builder(config.clone()).service(CallersServer::new(Mirror)).start().await.expect("free");
        let target = format!("{scheme}://{}", server.local_addr());
        let as_client = |own: &Identity, client: &Identity| ClientConfig::trusting(own).with_identity(client.clone());
        assert_eq!(
            names(connect(&target, as_client(&own, &billing)).await.expect("trusted")).await,
            ["billing.example"]
        );

        for (client, reason) in [
            (ClientConfig::trusting(&own), "requires a client certificate"),
            (as_client(&own, &other), "does not trust the issuer"),
            (as_client(&other, &billing), "with_ca_cert"),
        ] {
            let error = connect(&target, client).await.expect_err(reason);
            assert!(error.kind() == ErrorKind::Tls && error.to_string().contains(reason), "{scheme}: {error}");
        }
        // The server counts a refusal after it has sent the alert.
        until("both refusals count", || server.monitor().refusals().any(|refusal| refusal == ("certificate", 2))).await;

        let renewed = identity("127.0.0.1");
        config.replace_certificates(&trusting(&renewed, &other).build().expect("valid")).expect("replaced");
        assert_eq!(
            names(connect(&target, as_client(&renewed, &other)).await.expect("trusted")).await,
            ["other.example"]
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unix_socket_needs_no_certificates_and_names_the_user() {
    let directory = tempfile::tempdir().expect("a directory");
    let path = directory.path().join("rpc.sock");
    let config = || ServerConfig::without_tls().with_unix_socket(&path);
    let uid = format!("uid:{}", std::os::unix::fs::MetadataExt::uid(&directory.path().metadata().expect("it exists")));
    let server = serve(config().with_allowed_clients([&uid])).await;
    let client = connect(format!("unix:{}", path.display()), ClientConfig::without_tls()).await.expect("a server");
    assert_eq!((client.carrier(), client.peer_addr().port(), server.local_addr().port()), (Carrier::Unix, 0, 0));
    assert_eq!(names(client).await, [uid]);

    let error = start(config()).await.expect_err("in use").to_string();
    assert!(error.contains("another server listens there"), "{error}");
    server.shutdown_now().await;
    let server = serve(config().with_allowed_clients(["uid:4242424"])).await;
    connect(Target::unix(&path), ClientConfig::without_tls()).await.expect_err("another user");
    assert!(server.monitor().refusals().any(|refusal| refusal == ("permission_denied", 1)));

    let file = directory.path().join("notes");
    std::fs::write(&file, "text").expect("written");
    let error = start(ServerConfig::without_tls().with_unix_socket(&file)).await.expect_err("no socket").to_string();
    assert!(error.contains("is not a socket") && std::fs::read(&file).expect("kept") == b"text", "{error}");
}

/// Requests an upgrade with further headers. Returns the socket and the status of the response.
async fn upgrade(addr: SocketAddr, headers: &str) -> (TcpStream, String) {
    let mut stream = TcpStream::connect(addr).await.expect("a server");
    let request = format!(
        "GET / HTTP/1.1\r\nHost: a\r\nConnection: keep-alive, Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\n\
         Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\nSec-WebSocket-Protocol: chat, qmux-02.rpcnet-1\r\n{headers}\r\n"
    );
    stream.write_all(request.as_bytes()).await.expect("sent");
    let mut start = [0; 12];
    stream.read_exact(&mut start).await.expect("a response");
    (stream, String::from_utf8_lossy(&start[9..]).into_owned())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn plaintext_websocket_checks_origins_and_believes_only_trusted_proxies() {
    for (proxy, expected) in [("127.0.0.0/8", "198.51.100.7"), ("10.0.0.1", "127.0.0.1")] {
        let config = ServerConfig::without_tls().with_plaintext_websocket("127.0.0.1:0");
        let server = serve(config.with_trusted_proxies([proxy]).with_allowed_origins(["https://app.example"])).await;
        let (addr, monitor) = (server.plaintext_websocket_addr().expect("configured"), server.monitor());
        assert_eq!(upgrade(addr, "Origin: https://other.example\r\n").await.1, "403");
        let (_open, status) = upgrade(addr, "Origin: https://app.example\r\nX-Forwarded-For: 198.51.100.7\r\n").await;
        assert_eq!(status, "101");
        until("the client is connected", || !monitor.connections().is_empty()).await;
        assert_eq!(monitor.connections()[0].address.ip().to_string(), expected);

        let client = connect(format!("ws://{addr}"), ClientConfig::without_tls()).await.expect("a server");
        let error = rpc(CallersClient::new(client).restricted().await);
        assert_eq!((error.kind(), error.executed()), (ErrorKind::PermissionDenied, Executed::No));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn server_that_requires_certificates_refuses_clients_without_tls() {
    let billing = Identity::self_signed(["billing.example"]).expect("a name");
    let server = serve(development().with_client_ca_cert(billing.certificate_pem())).await;
    let refused = server.serve_stream(tokio::io::duplex(64).0, None, None).expect_err("no identity");
    assert_eq!(refused.kind(), ErrorKind::PermissionDenied);

    let (listener, service) = (TcpListener::bind("127.0.0.1:0").await.expect("free"), server.websocket_service());
    let target = format!("ws://{}", listener.local_addr().expect("bound"));
    tokio::spawn(async move {
        let stream = hyper_util::rt::TokioIo::new(listener.accept().await.expect("a client").0);
        let service = hyper::service::service_fn(|request| tower_service::Service::call(&mut service.clone(), request));
        hyper::server::conn::http1::Builder::new().serve_connection(stream, service).with_upgrades().await
    });
    let error = connect(target, ClientConfig::without_tls()).await.expect_err("no identity").to_string();
    assert!(error.contains("403 Forbidden"), "{error}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn wrong_scheme_or_configuration_names_the_cause() {
    let server = serve(development().with_tcp_fallback(true).with_plaintext_websocket("127.0.0.1:0")).await;
    let (tls, plain) = (server.local_addr(), server.plaintext_websocket_addr().expect("configured"));
    for (target, config, cause) in [
        (format!("tcp://{plain}"), ClientConfig::development(), "does not use TLS"),
        (format!("ws://{tls}"), ClientConfig::development(), "does not speak HTTP"),
        (format!("tcp://{tls}"), ClientConfig::without_tls(), "this target needs TLS"),
        (format!("tcp://{}", own_addr()), ClientConfig::development(), "check that the server is running"),
    ] {
        let error = connect(&target, config).await.expect_err(cause).to_string();
        assert!(error.contains(cause), "{target}: {error}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_address_gets_half_of_the_handshakes() {
    let config =
        development().with_tcp_fallback(true).with_max_concurrent_handshakes(4).with_handshake_timeout(TEST_TIMEOUT);
    let server = serve(config).await;
    let open = async || TcpStream::connect(server.local_addr()).await.expect("a server");
    let _silent = (open().await, open().await);
    assert_eq!(open().await.read(&mut [0]).await.expect("closed"), 0);
    assert!(server.monitor().refusals().any(|refusal| refusal == ("too_many_connections", 1)));
}

#[test]
fn shutdown_delivers_large_responses_and_then_refuses_clients() {
    on_each(async || {
        let (way, (service, mut observer)) = (Way::new(), probe());
        let config = way.configure(development().with_io_threads(2)).build().expect("valid");
        let server = Arc::new(Server::builder(config).service(service).start().await.expect("free sockets"));
        let client = ProbeClient::new(connect(way.target(&server), network::client()).await.expect("a server"));
        let release = async {
            observer.expect(Event::Started).await;
            server.start_draining();
            let config = network::client().with_connect_timeout(Duration::from_secs(30));
            assert_eq!(connect(way.target(&server), config).await.expect_err("draining").executed(), Executed::No);
            observer.release(1);
            server.shutdown(TEST_TIMEOUT).await
        };
        let (large, waited, outcome) = tokio::join!(client.produce(3 << 20), client.wait_without_cancel(), release);
        assert_eq!(
            (large.expect("delivered").len(), waited.is_ok(), outcome),
            (3 << 20, true, ShutdownOutcome::Complete)
        );
    });
}

#[cfg(linux)]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn listeners_are_handed_over() {
    for has_tls in [true, false] {
        let directory = tempfile::tempdir().expect("a directory");
        let config = if has_tls { development().with_tcp_fallback(true) } else { ServerConfig::without_tls() };
        let config = config
            .with_plaintext_websocket("127.0.0.1:0")
            .with_unix_socket(directory.path().join("rpc"))
            .with_handover_socket(directory.path().join("handover"));
        let start = async |name: &'static str| {
            let server = Server::builder(config.clone().build().expect("valid"));
            server.register("name", move |_| async move { Ok(name) }).start().await.expect("the sockets")
        };
        let old = start("old").await;
        let mut targets = vec![
            Target::unix(directory.path().join("rpc")),
            format!("ws://{}", old.plaintext_websocket_addr().expect("configured")).into(),
        ];
        targets.extend(has_tls.then(|| format!("tcp://{}", old.local_addr()).into()));
        let mut clients = Vec::new();
        for target in targets {
            clients.push(connect(target, network::client()).await.expect("a server"));
        }
        let _new = start("new").await;
        old.port_handed_over().await;
        assert_eq!(old.shutdown(TEST_TIMEOUT).await, ShutdownOutcome::Complete);
        for client in clients {
            assert_eq!(client.call("name", "").await.expect("a response"), "new", "{}", client.carrier());
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restart_keeps_the_owner_group_and_mode_of_a_socket_file() {
    use std::{
        fs,
        os::unix::fs::{MetadataExt, PermissionsExt, chown},
    };

    let directory = tempfile::tempdir().expect("a directory");
    let path = directory.path().join("rpc.sock");
    let config = || ServerConfig::without_tls().with_unix_socket(&path);
    let access = || path.metadata().map(|file| (file.uid(), file.gid(), file.mode() & 0o777)).expect("it exists");
    let mut server = serve(config()).await;
    let (own_uid, _, default_mode) = access();
    // Only root can give a file away. For other users, the test covers the mode.
    if own_uid == 0 {
        chown(&path, Some(1), Some(2)).expect("permitted");
    }
    for mode in [0o660, 0o600] {
        fs::set_permissions(&path, fs::Permissions::from_mode(mode)).expect("permitted");
        let before = access();
        server.shutdown_now().await;
        server = serve(config()).await;
        assert_eq!(access(), before);
    }

    // Anyone could have created another user's file in such a directory.
    fs::set_permissions(directory.path(), fs::Permissions::from_mode(0o1777)).expect("permitted");
    server.shutdown_now().await;
    let _server = serve(config()).await;
    let (uid, _, mode) = access();
    assert_eq!((uid, mode), (own_uid, if own_uid == 0 { default_mode } else { 0o600 }));
}

#[cfg(linux)]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restart_keeps_the_access_control_list_of_a_socket_file() {
    use rustix::fs::{XattrFlags, getxattr, setxattr};

    const ATTRIBUTE: &str = "system.posix_acl_access";
    const NO_ID: u32 = u32::MAX;
    // Linux's encoding of `user::rwx,user:UID:rw-,group::---,mask::rw-,other::---`: a version, then for each entry its
    // tag, permissions and id.
    let uid = rustix::process::geteuid().as_raw();
    let entries = [(0x01_u16, 7_u16, NO_ID), (0x02, 6, uid), (0x04, 0, NO_ID), (0x10, 6, NO_ID), (0x20, 0, NO_ID)];
    let mut list = 2_u32.to_le_bytes().to_vec();
    for (tag, permissions, id) in entries {
        list.extend(tag.to_le_bytes());
        list.extend(permissions.to_le_bytes());
        list.extend(id.to_le_bytes());
    }

    let directory = tempfile::tempdir().expect("a directory");
    let path = directory.path().join("rpc.sock");
    let config = || ServerConfig::without_tls().with_unix_socket(&path);
    serve(config()).await.shutdown_now().await;
    setxattr(&path, ATTRIBUTE, &list, XattrFlags::empty()).expect("a file system with access control lists");
    let _server = serve(config()).await;
    let mut kept = vec![0; list.len()];
    getxattr(&path, ATTRIBUTE, &mut kept[..]).expect("a list");
    assert_eq!(kept, list);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn bbr_carries_large_messages_with_a_large_mtu() {
    const BBR: rpcnet::transport::CongestionController = rpcnet::transport::CongestionController::Bbr;
    for mtu in [32_000, u16::MAX] {
        let config = ServerConfig::development().with_congestion_controller(BBR).with_max_mtu(mtu);
        let server = rpcnet::Server::builder(config.build().expect("valid")).register("echo", async |bytes| Ok(bytes));
        let server = server.start().await.expect("a free port");
        let config = ClientConfig::development().with_congestion_controller(BBR).with_max_mtu(mtu);
        let client = rpcnet::Client::connect(server.local_addr(), config.build().expect("valid")).await;
        let client = client.expect("a server");
        for _ in 0..30 {
            assert_eq!(client.call("echo", vec![7_u8; 200_000]).await.expect("a response").len(), 200_000);
        }
    }
}
