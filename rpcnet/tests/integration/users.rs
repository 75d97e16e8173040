//! The user of a WebSocket connection, on the server's own listener and inside an HTTP server.

use std::{
    convert::Infallible,
    future::pending,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst},
    },
    time::Duration,
};

use hyper::{Request, Response, body::Incoming, server::conn::http1, service::service_fn};
use rpcnet::{ServerConfigBuilder, User, interceptors::Call, prelude::*, stream, transport::UpgradeRequest};
use tokio::{net::TcpListener, sync::Notify};

use crate::common::until;

struct Name(String);

#[rpcnet::service]
trait Account {
    async fn name(&self) -> Result<Option<String>, String>;
    /// Sends the name, and never ends.
    async fn watch(&self) -> Result<impl Stream<Item = Result<Option<String>, String>>, String>;
}

struct MyAccount;

impl Account for MyAccount {
    async fn name(&self) -> Result<Option<String>, String> {
        Ok(Context::current().ok_or("no call")?.user::<Name>().map(|name| name.0.clone()))
    }

    async fn watch(&self) -> Result<impl Stream<Item = Result<Option<String>, String>>, String> {
        Ok(stream::iter([self.name().await]).chain(futures::stream::pending()))
    }
}

/// Long enough for a stream to start on a busy machine.
const BRIEF_SESSION: Duration = Duration::from_secs(6);

#[derive(Default)]
struct Sessions {
    lookups: AtomicUsize,
    have_ended: AtomicBool,
    slow_lookup: Notify,
}

impl Sessions {
    async fn find(self: Arc<Self>, request: UpgradeRequest) -> Result<User, RpcError> {
        self.lookups.fetch_add(1, SeqCst);
        let name = request.cookie("session").filter(|_| !self.have_ended.load(SeqCst));
        let name = name.ok_or_else(|| RpcError::unauthenticated("no session"))?;
        let user = User::new(Name(name.to_owned()));
        match name {
            "guest" => Ok(User::anonymous()),
            "banned" => Err(RpcError::permission_denied("banned")),
            "busy" => Err(RpcError::overloaded("no database")),
            "panic" => panic!("intentional"),
            "stuck" => pending().await,
            "expired" => Ok(user.expires_in(Duration::ZERO)),
            "brief" => Ok(user.expires_in(BRIEF_SESSION)),
            "slow" => {
                self.slow_lookup.notified().await;
                Ok(user)
            }
            _ => Ok(user.expires_in(Duration::MAX)),
        }
    }
}

/// Runs `service` in an HTTP server whose middleware adds an extension. Returns the URL.
async fn mount<S>(service: S) -> String
where
    S: tower_service::Service<Request<Incoming>, Response = Response<String>, Error = Infallible, Future: Send>,
    S: Clone + Send + 'static,
{
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let url = format!("ws://{}", listener.local_addr().expect("bound"));
    tokio::spawn(async move {
        while let Ok((socket, _)) = listener.accept().await {
            let service = service.clone();
            let service = service_fn(move |mut request: Request<Incoming>| {
                request.extensions_mut().insert("middleware".to_owned());
                service.clone().call(request)
            });
            let socket = hyper_util::rt::TokioIo::new(socket);
            tokio::spawn(http1::Builder::new().serve_connection(socket, service).with_upgrades());
        }
    });
    url
}

struct Site {
    server: Server,
    sessions: Arc<Sessions>,
    /// The URLs of the server's own listener and of the mounted service.
    urls: [String; 2],
}

async fn start(config: ServerConfigBuilder) -> Site {
    let sessions = Arc::<Sessions>::default();
    let store = Arc::clone(&sessions);
    let hook = move |request| Arc::clone(&store).find(request);
    let config = config.with_plaintext_websocket("127.0.0.1:0").with_calls_to_clients(true);
    let server = Server::builder(config.build().expect("valid"))
        .on_upgrade(hook.clone())
        .interceptor(|call: &mut Call| match call.context().and_then(Context::user::<Name>) {
            Some(name) if name.0 == "muted" => Err(RpcError::permission_denied("muted")),
            _ => Ok(()),
        })
        .service(AccountServer::new(MyAccount));
    let server = server.start().await.expect("a free port");
    let own = format!("ws://{}", server.plaintext_websocket_addr().expect("configured"));
    let mounted = mount(server.websocket_service().on_upgrade(hook)).await;
    Site { server, sessions, urls: [own, mounted] }
}

fn cookie(name: &str) -> ClientConfig {
    let cookies = format!("session2=a; other=session=b; session={name}; session=c");
    ClientConfig::without_tls().with_websocket_header("cookie", cookies).build().expect("valid")
}

async fn log_in(url: &str, name: &str) -> AccountClient {
    AccountClient::connect(url, cookie(name)).await.expect("a session")
}

/// Sends one upgrade request. Returns the status, or nothing if the server closes the connection.
async fn status(url: &str, headers: &str) -> String {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    let mut socket = tokio::net::TcpStream::connect(url.trim_start_matches("ws://")).await.expect("a server");
    let request = format!(
        "GET / HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\n\
         Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\nSec-WebSocket-Protocol: qmux-02.rpcnet-1\r\n{headers}\r\n\r\n"
    );
    socket.write_all(request.as_bytes()).await.expect("sent");
    let mut line = String::new();
    let _ = socket.take("HTTP/1.1 101".len() as u64).read_to_string(&mut line).await;
    line.replace("HTTP/1.1 ", "")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn handlers_and_interceptors_see_the_user_whatever_the_metadata_says() {
    let site = start(ServerConfig::without_tls()).await;
    for url in &site.urls {
        let client = Client::connect(url.as_str(), cookie("ada")).await.expect("a session");
        let forge = |call: &mut Call| call.metadata_mut().insert("cookie", "session=bob").map(drop);
        let ada = AccountClient::new(rpcnet::Channel::with_interceptor(client, forge));
        assert_eq!(ada.name().await.expect("a name").as_deref(), Some("ada"));
        assert_eq!(log_in(url, "guest").await.name().await.expect("a response"), None);
        let error = log_in(url, "muted").await.name().await.expect_err("a refusal");
        assert_eq!(error.rpc_error().map(RpcError::kind), Some(ErrorKind::PermissionDenied));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn in_process_calls_have_the_given_user() {
    let channel = InProcess::new(AccountServer::new(MyAccount)).with_user(Name("ada".into()));
    assert_eq!(AccountClient::new(channel).name().await.expect("a name").as_deref(), Some("ada"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn hook_sees_the_extensions_and_the_query() {
    let site = start(ServerConfig::without_tls()).await;
    let service = site.server.websocket_service().on_upgrade(|request| async move {
        let extension = request.extensions().get::<String>().expect("an extension");
        Ok(User::new(Name(format!("{extension} {}", request.uri()))))
    });
    let client = log_in(&format!("{}/rpc?a=1", mount(service).await), "ada").await;
    assert_eq!(client.name().await.expect("a name").as_deref(), Some("middleware /rpc?a=1"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn refusals_and_failures_of_the_hook_have_their_statuses() {
    let site = start(ServerConfig::without_tls()).await;
    for url in &site.urls {
        assert_eq!(status(url, "Cookie: ;=;session").await, "401");
        for (name, expected) in [("expired", "401"), ("banned", "403"), ("busy", "503"), ("panic", "500"), ("a", "101")]
        {
            assert_eq!(status(url, &format!("Cookie: a=b\r\nCookie: ä=ö;session={name}")).await, expected, "{name}");
        }
    }
    until("no user is left", || site.server.users::<Name>().is_empty()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn other_origins_never_reach_the_hook() {
    let site = start(ServerConfig::without_tls()).await;
    for url in &site.urls {
        assert_eq!(status(url, "Cookie: session=ada\r\nOrigin: https://other.example").await, "403");
    }
    assert_eq!(site.sessions.lookups.load(SeqCst), 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn service_without_a_hook_does_not_bypass_that_of_the_server() {
    let site = start(ServerConfig::without_tls()).await;
    assert_eq!(status(&mount(site.server.websocket_service()).await, "Cookie: session=ada").await, "500");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn handshake_timeout_drops_the_hook() {
    let site = start(ServerConfig::without_tls().with_handshake_timeout(Duration::from_millis(100))).await;
    let references = Arc::strong_count(&site.sessions);
    for url in &site.urls {
        assert!(matches!(status(url, "Cookie: session=stuck").await.as_str(), "503" | ""));
    }
    until("the hooks are dropped", || Arc::strong_count(&site.sessions) == references).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn logout_ends_the_calls_of_one_user() {
    let site = start(ServerConfig::without_tls()).await;
    let bob = log_in(&site.urls[0], "bob").await;
    let mut tabs = Vec::new();
    for url in &site.urls {
        let tab = log_in(url, "ada").await;
        let mut names = tab.watch().await.expect("a stream");
        assert_eq!(names.next().await.expect("an item").expect("a name").as_deref(), Some("ada"));
        tabs.push((tab, names));
    }
    site.sessions.have_ended.store(true, SeqCst);
    assert_eq!(site.server.disconnect_users(|name: &Name| name.0 == "ada"), 2);
    assert_eq!(site.server.users::<Name>().len(), 1);
    for (tab, mut names) in tabs {
        tab.name().await.expect_err("logged out");
        names.next().await.expect("an error").expect_err("logged out");
    }
    bob.name().await.expect("still logged in");
    until("the handlers have ended", || site.server.calls_in_flight() == 0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn logout_applies_to_a_hook_that_has_read_the_session() {
    let site = start(ServerConfig::without_tls()).await;
    for url in &site.urls {
        for (leaving, expected) in [("slow", "401"), ("bob", "101")] {
            let before = site.sessions.lookups.load(SeqCst);
            let log_out = async {
                until("the hook runs", || site.sessions.lookups.load(SeqCst) > before).await;
                site.server.disconnect_users(move |name: &Name| name.0 == leaving);
                site.sessions.slow_lookup.notify_one();
            };
            assert_eq!(tokio::join!(status(url, "Cookie: session=slow"), log_out).0, expected);
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn expiry_closes_the_connection() {
    let site = start(ServerConfig::without_tls()).await;
    let client = AccountClient::connect(site.urls[1].as_str(), cookie("brief")).await.expect("a session");
    let mut names = client.watch().await.expect("a stream");
    site.sessions.have_ended.store(true, SeqCst);
    while names.next().await.expect("an item or an error").is_ok() {}
    until("no user is left", || site.server.users::<Name>().is_empty()).await;
    client.name().await.expect_err("expired");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn server_finds_the_peers_of_a_user() {
    let site = start(ServerConfig::without_tls()).await;
    let page = Server::builder(ServerConfig::without_tls().build().expect("valid"));
    let page = page.register("echo", async |bytes| Ok(bytes)).start().await.expect("no port");
    let mut tabs = Vec::new();
    for (url, name) in site.urls.iter().cycle().zip(["ada", "ada", "bob", "guest"]) {
        tabs.push(page.connect(url.as_str(), cookie(name)).await.expect("a session"));
    }
    until("all tabs serve", || site.server.peers().len() == tabs.len()).await;
    let peers = site.server.peers_of(|name: &Name| name.0 == "ada");
    assert_eq!(peers.len(), 2);
    peers[0].client.call("echo", "").await.expect("a response");
    site.sessions.have_ended.store(true, SeqCst);
    site.server.disconnect_users(|name: &Name| name.0 == "ada");
    peers[0].client.call("echo", "").await.expect_err("logged out");
    until("the peers have left", || site.server.peers().len() == 2).await;
}

fn assert_names_the_bypass(error: &RpcError, entrance: &str) {
    assert_eq!(error.kind(), ErrorKind::Configuration);
    let text = error.to_string();
    assert!([entrance, "`on_upgrade`", "authenticate"].iter().all(|part| text.contains(part)), "{text}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn server_does_not_start_with_a_listener_that_bypasses_the_hook() {
    let builder =
        |config: ServerConfigBuilder| Server::builder(config.build().expect("valid")).on_upgrade(|_| pending());
    let own = rpcnet::Identity::self_signed(["localhost"]).expect("an identity");
    let mutual = || {
        let config = ServerConfig::builder().with_bind_addr("127.0.0.1:0").with_identity(own.clone());
        config.with_client_ca_cert(own.certificate_pem())
    };
    for (config, entrance) in [
        (ServerConfig::development(), "QUIC"),
        (ServerConfig::development().with_tcp_only(true), "tcp://"),
        (mutual().with_client_auth_optional(true), "QUIC"),
        #[cfg(unix)]
        (ServerConfig::without_tls().with_unix_socket("unused.sock"), "Unix socket"),
    ] {
        assert_names_the_bypass(&builder(config).start().await.expect_err(entrance), entrance);
    }
    drop(builder(mutual()).start().await.expect("certificates are a login"));
    drop(builder(ServerConfig::development()).authenticate(|_| pending()).start().await.expect("a login for all"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn mounted_hook_closes_the_entrances_that_would_bypass_it() {
    let server = Server::builder(ServerConfig::without_tls().build().expect("valid")).start().await.expect("no port");
    let without_hook = mount(server.websocket_service()).await;
    let site = start(ServerConfig::without_tls()).await;
    let _mounted = server.websocket_service().on_upgrade(|_| pending());
    assert_eq!(status(&without_hook, "Cookie: session=ada").await, "500");
    let (_near, far) = tokio::io::duplex(1024);
    assert_names_the_bypass(&server.serve_stream(far, None, None).expect_err("no login"), "serve_stream");
    let dialed = server.connect(site.urls[0].as_str(), cookie("ada")).await;
    assert_names_the_bypass(&dialed.expect_err("no login"), "this server opens");
}
