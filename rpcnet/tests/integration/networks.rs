//! Calls through a real firewall and real proxies. `.ci/release networks` installs them, and runs these tests as root.

use std::{
    env, fs,
    io::Write,
    net::SocketAddr,
    path::Path,
    process::{Child, Command},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::{Duration, Instant},
};

use bytes::Bytes;
use rpcnet::{ServerConfigBuilder, Target, prelude::*, stream, transport::Carrier};
use tokio::task::JoinSet;

use crate::{
    common::{TEST_TIMEOUT, development, own_addr, until},
    testing::{localhost, self_signed},
};

#[rpcnet::service]
trait Shapes {
    #[rpc(idempotent)]
    async fn echo(&self, bytes: Bytes) -> Result<Bytes, String>;
    async fn count(&self, to: u32) -> Result<impl Stream<Item = Result<u32, String>>, String>;
    async fn sum(&self, numbers: Streaming<u32>) -> Result<u32, String>;
    async fn double(&self, numbers: Streaming<u32>) -> Result<impl Stream<Item = Result<u32, String>>, String>;
}

struct MyShapes;

impl Shapes for MyShapes {
    async fn echo(&self, bytes: Bytes) -> Result<Bytes, String> {
        Ok(bytes)
    }

    async fn count(&self, to: u32) -> Result<impl Stream<Item = Result<u32, String>>, String> {
        Ok(stream::iter((1..=to).map(Ok)))
    }

    async fn sum(&self, numbers: Streaming<u32>) -> Result<u32, String> {
        Ok(numbers.fold(0, async |sum, number| sum + number.expect("a number")).await)
    }

    async fn double(&self, numbers: Streaming<u32>) -> Result<impl Stream<Item = Result<u32, String>>, String> {
        Ok(numbers.map(|number| Ok(2 * number.expect("a number"))))
    }
}

async fn serve(config: ServerConfigBuilder) -> Server {
    Server::builder(config.build().expect("valid")).service(ShapesServer::new(MyShapes)).start().await.expect("free")
}

/// A client that makes small and large idempotent calls without a pause.
struct Load {
    connection: Client,
    calls: Arc<AtomicU64>,
    callers: JoinSet<()>,
}

impl Load {
    async fn start(target: impl Into<Target>) -> Self {
        let config = ClientConfig::development().with_wait_for_ready(true).build().expect("valid");
        let connection = Client::connect(target, config).await.expect("a server");
        let (calls, mut callers) = (Arc::new(AtomicU64::new(0)), JoinSet::new());
        for size in [64; 15].into_iter().chain([200_000]) {
            let (client, calls, bytes) =
                (ShapesClient::new(connection.clone()), Arc::clone(&calls), Bytes::from(vec![7; size]));
            callers.spawn(async move {
                loop {
                    assert!(client.echo(bytes.clone()).await.expect("no idempotent call fails") == bytes);
                    calls.fetch_add(1, Ordering::Relaxed);
                }
            });
        }
        Self { connection, calls, callers }
    }

    /// Checks that calls of all shapes succeed, and that no call has failed so far.
    async fn check(&mut self) {
        let before = self.calls.load(Ordering::Relaxed);
        until("more calls succeed", || self.calls.load(Ordering::Relaxed) > before + 1000).await;
        let client = ShapesClient::new(self.connection.clone());
        let items = |item: Result<u32, _>| item.expect("an item");
        assert_eq!(client.count(3).await.expect("a stream").map(items).collect::<Vec<_>>().await, [1, 2, 3]);
        assert_eq!(client.sum(stream::iter([1, 2])).await.expect("a sum"), 3);
        assert_eq!(
            client.double(stream::iter([1, 2])).await.expect("a stream").map(items).collect::<Vec<_>>().await,
            [2, 4]
        );
        assert!(self.callers.try_join_next().is_none(), "a call has failed");
    }
}

fn run(program: &str, arguments: &[&str]) {
    assert!(Command::new(program).args(arguments).status().expect(program).success(), "{program} {arguments:?}");
}

/// Returns whether this process has a network of its own. Otherwise, runs `test` in one that has.
fn is_in_own_namespace(test: &str) -> bool {
    if env::var_os("IN_OWN_NAMESPACE").is_some() {
        run("ip", &["link", "set", "lo", "up"]);
        return true;
    }
    let this = env::current_exe().expect("a program");
    let this = this.to_str().expect("UTF-8");
    run("unshare", &["--net", "env", "IN_OWN_NAMESPACE=1", this, "--ignored", "--nocapture", test]);
    false
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs root and ip"]
async fn client_continues_at_a_new_address() {
    if !is_in_own_namespace("networks::client_continues_at_a_new_address") {
        return;
    }
    let ip = |line: String| run("ip", &Vec::from_iter(line.split(' ')));
    // The second network has reserved addresses.
    for network in ["10.9.0", "198.18.0"] {
        let take_address = |host: u8| {
            ip(format!("address add {network}.{host}/32 dev lo"));
            ip(format!("route replace local {network}.1 dev lo table local src {network}.{host}"));
        };
        take_address(1);
        take_address(2);
        let addr = format!("{network}.1:7443");
        let identity = rpcnet::Identity::self_signed([format!("{network}.1")]).expect("an identity");
        let config = || ClientConfig::trusting(&identity).build().expect("valid");
        let listening = ServerConfig::builder().with_bind_addr(addr.as_str()).with_identity(identity.clone());
        let _server = serve(listening.with_tcp_fallback(true)).await;
        let quic = ShapesClient::connect(addr.as_str(), config()).await.expect("QUIC");
        let tcp = ShapesClient::connect(format!("tcp://{addr}"), config()).await.expect("TCP");
        let (numbers, requests) = futures::channel::mpsc::unbounded();
        let mut doubled = quic.double(requests).await.expect("a stream");

        take_address(3);
        ip(format!("address del {network}.2/32 dev lo"));
        numbers.unbounded_send(2).expect("the call is open");
        assert_eq!(doubled.next().await.expect("an item").expect("the stream continues"), 4);
        tcp.with_timeout(Duration::from_secs(10)).echo(Bytes::new()).await.expect("a new connection");

        // s2n-quic follows a connection to five addresses.
        for host in 4..16 {
            take_address(host);
            ip(format!("address del {network}.{}/32 dev lo", host - 1));
            for _ in 0..10 {
                quic.with_timeout(Duration::from_secs(10)).echo(Bytes::new()).await.expect("a response");
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs root and iproute2"]
async fn stream_over_tcp_outlasts_the_absence_of_its_address() {
    if !is_in_own_namespace("networks::stream_over_tcp_outlasts_the_absence_of_its_address") {
        return;
    }
    let ip = |line: &str| run("ip", &Vec::from_iter(line.split(' ')));
    let use_address = |host: u8| {
        ip(&format!("address add 10.9.0.{host}/32 dev lo"));
        ip(&format!("route replace local 10.9.0.1 dev lo table local src 10.9.0.{host}"));
    };
    use_address(1);
    use_address(2);
    let identity = rpcnet::Identity::self_signed(["10.9.0.1"]).expect("an identity");
    let config = ClientConfig::trusting(&identity).build().expect("valid");
    let listening = ServerConfig::builder().with_bind_addr("10.9.0.1:7443").with_identity(identity);
    let _server = serve(listening.with_tcp_fallback(true)).await;
    let client = ShapesClient::connect("tcp://10.9.0.1:7443", config).await.expect("TCP");
    let (numbers, requests) = futures::channel::mpsc::unbounded();
    let mut doubled = client.double(requests).await.expect("a stream");

    use_address(3);
    ip("address del 10.9.0.2/32 dev lo");
    // This call succeeds once the client has found the old connection silent, and has opened another one.
    client.with_timeout(Duration::from_secs(10)).echo(Bytes::new()).await.expect("a new connection");
    use_address(2);
    numbers.unbounded_send(2).expect("the call is open");
    assert_eq!(doubled.next().await.expect("an item").expect("the stream continues"), 4);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs root and nftables"]
async fn calls_continue_while_udp_is_dropped() {
    if !is_in_own_namespace("networks::calls_continue_while_udp_is_dropped") {
        return;
    }
    let block = || {
        run("nft", &["table inet test { chain input { type filter hook input priority 0; meta l4proto udp drop; }; }"])
    };
    let config = || development().with_bind_addr("127.0.0.1:7443").with_tcp_fallback(true);
    let server = serve(config()).await;
    let mut load = Load::start(server.local_addr()).await;
    load.check().await;
    assert_eq!(load.connection.carrier(), Carrier::Quic);

    block();
    until("the client uses TCP", || load.connection.carrier() == Carrier::Tcp).await;
    load.check().await;
    let start = Instant::now();
    let client = ShapesClient::connect(server.local_addr(), ClientConfig::development().build().expect("valid")).await;
    client.expect("TCP").echo(Bytes::new()).await.expect("a response");
    writeln!(std::io::stderr(), "first call without UDP: {:?}", start.elapsed()).expect("printed");

    run("nft", &["flush ruleset"]);
    server.shutdown(TEST_TIMEOUT).await;
    let _server = serve(config()).await;
    until("the client uses QUIC", || load.connection.carrier() == Carrier::Quic).await;
    load.check().await;
}

/// A proxy's master process, which ends its workers when it is dropped.
struct Master(Child);

impl Master {
    fn signal(&self, name: &str) {
        run("sh", &["-c", &format!("kill -{name} {}", self.0.id())]);
    }
}

impl Drop for Master {
    fn drop(&mut self) {
        self.signal("TERM");
        self.0.wait().expect("it ends");
    }
}

/// Reloads a proxy three times. Its old worker closes the connection each time.
async fn reload_under_load(proxy: Master, signal: &str, target: String, server: &Server) {
    let (mut load, monitor) = (Load::start(target).await, server.monitor());
    let current = || -> Vec<SocketAddr> { monitor.connections().iter().map(|connection| connection.address).collect() };
    for _ in 0..3 {
        load.check().await;
        let before = current();
        // HAProxy ignores a signal that arrives while it is still starting.
        tokio::time::sleep(Duration::from_secs(1)).await;
        proxy.signal(signal);
        until("the client has reconnected", || current().iter().any(|addr| !before.contains(addr))).await;
    }
    load.check().await;
}

fn write(directory: &Path, name: &str, text: &str) -> String {
    fs::write(directory.join(name), text).expect("written");
    directory.join(name).display().to_string()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs nginx"]
async fn websocket_calls_outlast_reloads_of_nginx() {
    let server = serve(ServerConfig::without_tls().with_plaintext_websocket("127.0.0.1:0")).await;
    let (directory, pair, addr) = (tempfile::tempdir().expect("a directory"), self_signed(&localhost()), own_addr());
    let (certificate, key) =
        (write(directory.path(), "cert", &pair.certificate), write(directory.path(), "key", &pair.key));
    let (home, upstream) = (directory.path().display(), server.plaintext_websocket_addr().expect("configured"));
    let temporary =
        ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map(|kind| format!("{kind}_temp_path {home};")).concat();
    let config = format!(
        "daemon off; pid {home}/pid; worker_shutdown_timeout 300ms; events {{}} http {{ access_log off; {temporary} server {{
            listen {addr} ssl; ssl_protocols TLSv1.3; ssl_certificate {certificate}; ssl_certificate_key {key};
            location /rpc {{
                proxy_pass http://{upstream}; proxy_http_version 1.1;
                proxy_set_header Upgrade $http_upgrade; proxy_set_header Connection upgrade;
            }}
        }} }}"
    );
    let nginx = Command::new("nginx").args(["-e", "stderr", "-c", &write(directory.path(), "conf", &config)]).spawn();
    reload_under_load(Master(nginx.expect("nginx")), "HUP", format!("wss://{addr}/rpc"), &server).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs HAProxy"]
async fn tcp_calls_outlast_reloads_of_haproxy() {
    let server = serve(development().with_tcp_fallback(true)).await;
    let (directory, addr, upstream) = (tempfile::tempdir().expect("a directory"), own_addr(), server.local_addr());
    let config = format!(
        "global\n maxconn 100\n hard-stop-after 300ms\nlisten rpc\n mode tcp\n bind {addr}\n timeout connect 5s\n \
         timeout client 60s\n timeout server 60s\n server one {upstream}\n"
    );
    let haproxy = Command::new("haproxy").args(["-W", "-q", "-f", &write(directory.path(), "conf", &config)]).spawn();
    reload_under_load(Master(haproxy.expect("HAProxy")), "USR2", format!("tcp://{addr}"), &server).await;
}
