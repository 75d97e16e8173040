//! Tests with an etcd server, which Debian's package `etcd-server` contains. Run them with `--ignored`.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use base64::{Engine, prelude::BASE64_STANDARD};
use rpcnet::{Server, ServerConfig, ShutdownOutcome};
use rpcnet_cluster::{NodeId, Tags, WorkerInfo};
use rpcnet_discovery::{Etcd, EtcdRegistration, EtcdWorkers};
use tempfile::TempDir;
use tokio::{
    io::copy_bidirectional,
    net::{TcpListener, TcpStream},
    runtime::Runtime,
    sync::watch,
};

use crate::common::{EtcdServer, Workers, no_worker_error, reserved_addr, until_ok, within};

const PREFIX: &str = "/test/workers/";

#[tokio::test]
#[ignore = "needs the program `etcd`"]
async fn workers_are_registered_until_their_server_shuts_down() {
    let etcd = EtcdServer::start();
    let mut workers = workers_at(etcd.client);
    assert_eq!(workers.next().await, [""; 0]);
    let server = serve().await;
    assert!(server.readiness().is_ok());
    let mut info = worker("one", 1);
    info.tags = Tags::default().with("zone", "eu").expect("a valid tag");
    EtcdRegistration::new(&connect(etcd.client), PREFIX, info).start(&server);
    assert_eq!(server.readiness().expect_err("it is not registered yet").reasons[0].0, "etcd");
    assert_eq!(workers.next().await, ["one 10.0.0.1:7443"]);
    let is_ready = async {
        while server.readiness().is_err() {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    within(is_ready).await;
    let generation =
        workers.0.borrow().as_ref().map(|workers| (workers[0].generation, workers[0].tags.get("zone") == Some("eu")));
    assert!(generation.is_some_and(|(generation, has_tag)| generation > 0 && has_tag), "{generation:?}");
    // A new process with the same name replaces the entry, and the old one does not remove it.
    let successor = serve().await;
    EtcdRegistration::new(&connect(etcd.client), PREFIX, worker("one", 2)).start(&successor);
    assert_eq!(workers.next().await, ["one 10.0.0.2:7443"]);
    let later = workers.0.borrow().as_ref().map(|workers| workers[0].generation);
    assert!(later > generation.map(|(generation, _)| generation));
    assert_eq!(within(server.shutdown(Duration::from_secs(10))).await, ShutdownOutcome::Complete);
    assert!(!workers.0.has_changed().expect("the source runs"));
    within(successor.shutdown_now()).await;
    assert_eq!(workers.next().await, [""; 0]);
}

#[tokio::test]
#[ignore = "needs the program `etcd`"]
async fn deleted_entries_are_registered_again_by_the_latest_process() {
    let etcd = EtcdServer::start();
    let mut workers = workers_at(etcd.client);
    assert_eq!(workers.next().await, [""; 0]);
    let servers = [serve().await, serve().await];
    let register = |process: u8| {
        EtcdRegistration::new(&connect(etcd.client), PREFIX, worker("one", process))
            .with_ttl(Duration::from_secs(4))
            .start(&servers[usize::from(process) - 1]);
    };
    register(1);
    assert_eq!(workers.next().await, ["one 10.0.0.1:7443"]);
    register(2);
    assert_eq!(workers.next().await, ["one 10.0.0.2:7443"]);
    let key = BASE64_STANDARD.encode(format!("{PREFIX}one"));
    within(etcd.request("kv/deleterange", &format!(r#"{{"key":"{key}"}}"#))).await.expect("a response");
    // The first process may be faster, but the second one replaces its entry.
    while workers.next().await != ["one 10.0.0.2:7443"] {}
    within(servers[0].shutdown_now()).await;
    assert!(!workers.0.has_changed().expect("the source runs"));
    within(servers[1].shutdown_now()).await;
    assert_eq!(workers.next().await, [""; 0]);
}

#[tokio::test]
#[ignore = "needs the program `etcd`"]
async fn killed_worker_disappears_when_its_lease_expires() {
    let etcd = EtcdServer::start();
    let mut workers = workers_at(etcd.client);
    assert_eq!(workers.next().await, [""; 0]);
    // Stopping the runtime ends the worker as abruptly as killing its process.
    let process = Runtime::new().expect("threads");
    let server = process.spawn(serve()).await.expect("no panic");
    let registration = EtcdRegistration::new(&connect(etcd.client), PREFIX, worker("one", 1));
    let guard = process.enter();
    registration.with_ttl(Duration::from_secs(1)).start(&server);
    drop(guard);
    assert_eq!(workers.next().await, ["one 10.0.0.1:7443"]);
    process.shutdown_background();
    assert_eq!(workers.next().await, [""; 0]);
}

#[tokio::test]
#[ignore = "needs the program `etcd`"]
async fn workers_remain_while_etcd_restarts() {
    let mut etcd = EtcdServer::start();
    let mut workers = workers_at(etcd.client);
    assert_eq!(workers.next().await, [""; 0]);
    let servers = [serve().await, serve().await];
    EtcdRegistration::new(&connect(etcd.client), PREFIX, worker("one", 1)).start(&servers[0]);
    assert_eq!(workers.next().await, ["one 10.0.0.1:7443"]);
    etcd.kill();
    EtcdRegistration::new(&connect(etcd.client), PREFIX, worker("two", 2)).start(&servers[1]);
    etcd.run();
    assert_eq!(workers.next().await, ["one 10.0.0.1:7443", "two 10.0.0.2:7443"]);
}

#[tokio::test]
#[ignore = "needs the program `etcd`"]
async fn workers_remain_while_they_register_again_after_a_loss_of_data() {
    let mut etcd = EtcdServer::start();
    let mut workers = workers_at(etcd.client);
    assert_eq!(workers.next().await, [""; 0]);
    // Increases the revision, because the source detects the loss of data by a lower revision.
    for _ in 0..10 {
        // Fails until etcd has started.
        while within(etcd.request("kv/put", r#"{"key":"YQ==","value":"YQ=="}"#)).await.is_err() {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }
    let servers = [serve().await, serve().await];
    EtcdRegistration::new(&connect(etcd.client), PREFIX, worker("one", 1)).start(&servers[0]);
    assert_eq!(workers.next().await, ["one 10.0.0.1:7443"]);
    etcd.kill();
    std::fs::remove_dir_all(etcd.data.path().join("member")).expect("it exists");
    etcd.run();
    EtcdRegistration::new(&connect(etcd.client), PREFIX, worker("two", 2)).start(&servers[1]);
    assert_eq!(workers.next().await, ["one 10.0.0.1:7443", "two 10.0.0.2:7443"]);
}

#[tokio::test]
#[ignore = "needs the program `etcd`"]
async fn reads_all_workers_again_after_a_compaction() {
    let etcd = EtcdServer::start();
    let proxy = Proxy::start(etcd.client).await;
    let mut workers = workers_at(proxy.addr);
    assert_eq!(workers.next().await, [""; 0]);
    let servers = [serve().await, serve().await];
    EtcdRegistration::new(&connect(etcd.client), PREFIX, worker("one", 1)).start(&servers[0]);
    assert_eq!(workers.next().await, ["one 10.0.0.1:7443"]);
    proxy.is_open.send_replace(false);
    let mut direct = workers_at(etcd.client);
    assert_eq!(direct.next().await, ["one 10.0.0.1:7443"]);
    within(servers[0].shutdown_now()).await;
    assert_eq!(direct.next().await, [""; 0]);
    EtcdRegistration::new(&connect(etcd.client), PREFIX, worker("two", 2)).start(&servers[1]);
    assert_eq!(direct.next().await, ["two 10.0.0.2:7443"]);
    within(etcd.request("kv/compaction", r#"{"revision":"4"}"#)).await.expect("a response");
    assert!(!workers.0.has_changed().expect("the source runs"));
    proxy.is_open.send_replace(true);
    assert_eq!(workers.next().await, ["two 10.0.0.2:7443"]);
}

#[tokio::test]
#[ignore = "needs the program `etcd`"]
async fn connects_with_certificates() {
    let addr = reserved_addr();
    let identity = rcgen::generate_simple_self_signed([addr.ip().to_string()]).expect("random bytes");
    let files = TempDir::new().expect("space for a directory");
    let (cert, key) = (files.path().join("cert.pem"), files.path().join("key.pem"));
    std::fs::write(&cert, identity.cert.pem()).expect("space for a file");
    std::fs::write(&key, identity.signing_key.serialize_pem()).expect("space for a file");
    let (cert_arg, key_arg) = (cert.display().to_string(), key.display().to_string());
    let args = ["--client-cert-auth", "--trusted-ca-file", &cert_arg, "--cert-file", &cert_arg, "--key-file", &key_arg];
    let _etcd = EtcdServer::start_at(addr, "https", &args);
    let etcd = Etcd::builder([format!("https://{addr}")]).with_ca_cert(&cert).with_cert_and_key(&cert, &key).build();
    let etcd = etcd.expect("valid files");
    let server = serve().await;
    EtcdRegistration::new(&etcd, PREFIX, worker("one", 1)).start(&server);
    let mut workers = Workers::of(EtcdWorkers::new(&etcd, PREFIX));
    while workers.next().await != ["one 10.0.0.1:7443"] {}
}

#[tokio::test]
#[ignore = "needs the program `etcd`"]
async fn reads_all_workers_again_from_a_replaced_etcd_with_a_later_revision() {
    let mut old = EtcdServer::start();
    let mut workers = workers_at(old.client);
    assert_eq!(workers.next().await, [""; 0]);
    let servers = [serve().await, serve().await];
    EtcdRegistration::new(&connect(old.client), PREFIX, worker("one", 1))
        .with_ttl(Duration::from_secs(3600))
        .start(&servers[0]);
    assert_eq!(workers.next().await, ["one 10.0.0.1:7443"]);
    // The new etcd gets its data at another address, and then also takes the address of the old one.
    let mut new = EtcdServer::start();
    for _ in 0..10 {
        until_ok(async || new.request("kv/put", r#"{"key":"YQ==","value":"YQ=="}"#).await).await;
    }
    EtcdRegistration::new(&connect(new.client), PREFIX, worker("two", 2)).start(&servers[1]);
    let mut direct = workers_at(new.client);
    while direct.next().await.is_empty() {}
    new.kill();
    old.kill();
    new.command.args(["--listen-client-urls", &format!("http://{},http://{}", new.client, old.client)]);
    new.run();
    assert_eq!(workers.next().await, ["two 10.0.0.2:7443"]);
}

#[tokio::test]
#[ignore = "needs the program `etcd`"]
async fn the_error_of_a_call_names_a_disabled_gateway() {
    let etcd = EtcdServer::start_at(reserved_addr(), "http", &["--enable-grpc-gateway=false"]);
    until_ok(async || TcpStream::connect(etcd.client).await).await;
    let error = no_worker_error(EtcdWorkers::new(&connect(etcd.client), PREFIX)).await;
    assert!(error.contains("enable-grpc-gateway"), "{error}");
}

fn workers_at(addr: SocketAddr) -> Workers {
    Workers::of(EtcdWorkers::new(&connect(addr), PREFIX))
}

fn connect(addr: SocketAddr) -> Etcd {
    Etcd::builder([format!("http://{addr}")]).build().expect("a valid URL")
}

fn worker(name: &str, last: u8) -> WorkerInfo {
    WorkerInfo::new(NodeId::new(name).expect("a name"), ([10, 0, 0, last], 7443).into())
}

async fn serve() -> Server {
    let config = ServerConfig::development().build().expect("a valid configuration");
    Server::builder(config).start().await.expect("a free port")
}

/// A TCP proxy. Forwards connections to a server while `is_open` is true.
struct Proxy {
    addr: SocketAddr,
    is_open: Arc<watch::Sender<bool>>,
}

impl Proxy {
    async fn start(server: SocketAddr) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let proxy =
            Self { addr: listener.local_addr().expect("it is bound"), is_open: Arc::new(watch::Sender::new(true)) };
        let is_open = Arc::clone(&proxy.is_open);
        tokio::spawn(async move {
            while let Ok((mut client, _)) = listener.accept().await {
                let mut is_open = is_open.subscribe();
                tokio::spawn(async move {
                    let forward = async {
                        let mut server = TcpStream::connect(server).await?;
                        copy_bidirectional(&mut client, &mut server).await
                    };
                    tokio::select! {
                        _ = is_open.wait_for(|is_open| !is_open) => {}
                        _ = forward => {}
                    }
                });
            }
        });
        proxy
    }
}
