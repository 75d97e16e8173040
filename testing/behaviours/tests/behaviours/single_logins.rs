//! The rules of a login that concern only some entrances: cookies, changes of the user, and the trust in directors.

use std::{net::SocketAddr, sync::Arc};

use futures::{Stream, StreamExt, stream};
use parking_lot::Mutex;
use rpcnet::{
    CallError, Channel, Client, Context, Credentials, ErrorKind, RpcError, Server, ServerBuilder, User,
    channels::ConnectionState, health::HealthClient, interceptors::Call, reflection::ReflectionClient,
};
use rpcnet_cluster::{DialIn, DialInWorkers};
use rpcnet_grpc::{GrpcGateway, Proto};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};

use crate::{
    columns::Start,
    log::Log,
    rig::until,
    settings::{self, ANY_PORT, MEMBER},
};

#[rpcnet::service]
trait Inbox {
    #[rpc(idempotent)]
    async fn me(&self) -> Result<String, String>;
    /// Sends one item for each call, and never ends.
    #[rpc(resume = from)]
    async fn watch(&self, from: u32) -> Result<impl Stream<Item = Result<String, String>>, String>;
}

const PROTO: &str = r#"
syntax = "proto3";
service Inbox { rpc Me(Nothing) returns (Name) { option idempotency_level = NO_SIDE_EFFECTS; } }
message Nothing {}
message Name { string value = 1; }
"#;

struct MyInbox;

impl Inbox for MyInbox {
    async fn me(&self) -> Result<String, String> {
        Ok(Context::current().and_then(|call| call.user::<String>().cloned()).unwrap_or("nobody".into()))
    }

    async fn watch(&self, from: u32) -> Result<impl Stream<Item = Result<String, String>>, String> {
        Ok(stream::iter([Ok(format!("{} {from}", self.me().await?))]).chain(stream::pending()))
    }
}

/// Takes a token or a cookie for the name of a user. Other callers are the `current` user, as in a shared browser.
#[derive(Clone, Default)]
struct Hook {
    current: Arc<Mutex<Option<&'static str>>>,
    lookups: Log,
}

impl Hook {
    async fn find(self, caller: Credentials) -> Result<User, RpcError> {
        let name = caller.bearer_token().or(caller.cookie("session")).or(*self.current.lock());
        self.lookups.push(name.unwrap_or_default());
        match name {
            Some("outage") => Err(RpcError::overloaded("no database")),
            Some(name) => Ok(User::named(name)),
            None => Err(RpcError::unauthenticated("no session")),
        }
    }

    fn log_in(&self, name: &'static str) {
        *self.current.lock() = Some(name);
    }

    fn builder(&self) -> ServerBuilder {
        let hook = self.clone();
        builder().authenticate(move |caller| hook.clone().find(caller))
    }

    async fn serve(&self) -> Server {
        self.builder().service(InboxServer::new(MyInbox)).health("1").reflection().start().await.expect("a server")
    }
}

fn builder() -> ServerBuilder {
    Server::builder(settings::server(Start::Task).with_calls_to_clients(true).build().expect("valid settings"))
}

async fn connect(server: &Server) -> Client {
    Client::connect(format!("wss://{}", server.local_addr()), settings::client()).await.expect("a connection")
}

/// Sends the name of the current user as a token.
fn with_tokens(client: Client, tokens: &Hook) -> impl Channel + use<> {
    let current = Arc::clone(&tokens.current);
    client.with_interceptor(move |call: &mut Call| match *current.lock() {
        Some(name) => call.metadata_mut().insert("authorization", format!("Bearer {name}")),
        None => Ok(()),
    })
}

fn end_logins(server: &Server) {
    server.disconnect_users(|_: &String| true);
}

fn kind_of<T, E>(result: Result<T, CallError<E>>) -> Option<ErrorKind> {
    result.err()?.rpc_error().map(RpcError::kind)
}

#[tokio::test]
async fn refused_client_connects_again_only_for_a_call_that_needs_a_login() {
    let hook = Hook::default();
    let server = hook.serve().await;
    let client = connect(&server).await;
    assert!(matches!(client.connection_state(), ConnectionState::Unauthenticated));
    HealthClient::new(client.clone()).ready().await.expect("a public method");
    assert_eq!(hook.lookups.take().len(), 1);

    let inbox = InboxClient::new(client.clone());
    assert_eq!(kind_of(inbox.me().await), Some(ErrorKind::Unauthenticated));
    assert_eq!(kind_of(inbox.watch(0).await), Some(ErrorKind::Unauthenticated));
    assert_eq!(kind_of(ReflectionClient::new(client.clone()).services().await), Some(ErrorKind::Unauthenticated));
    assert!(matches!(client.connection_state(), ConnectionState::Unauthenticated));

    let other = InboxClient::new(connect(&server).await);
    hook.log_in("ada");
    assert_eq!(inbox.me().await.expect("the first call after a login"), "ada");
    other.watch(0).await.map(drop).expect("the first stream after a login");
    assert!(matches!(client.connection_state(), ConnectionState::Connected));

    hook.log_in("bob");
    client.reconnect().await.expect("a connection");
    assert_eq!(client.user_id().as_deref(), Some("bob"));
    assert_eq!(inbox.me().await.expect("a user"), "bob");
}

/// Reads a stream of Ada, whose session is renewed and then replaced with that of Bob.
async fn check_resumptions(server: &Server, channel: impl Channel, credentials: &Hook) {
    let mut items = InboxClient::new(channel).watch(0).await.expect("a stream");
    assert_eq!(items.next().await.and_then(Result::ok).as_deref(), Some("ada 0"));
    end_logins(server);
    assert_eq!(items.next().await.and_then(Result::ok).as_deref(), Some("ada 1"));
    credentials.log_in("bob");
    end_logins(server);
    assert_eq!(items.next().await.and_then(kind_of), Some(ErrorKind::Unauthenticated));
}

#[tokio::test]
async fn stream_resumes_only_on_a_connection_of_its_user() {
    let hook = Hook::default();
    hook.log_in("ada");
    let server = hook.serve().await;
    check_resumptions(&server, connect(&server).await, &hook).await;
}

#[tokio::test]
async fn stream_resumes_only_with_a_token_of_its_user() {
    let server = Hook::default().serve().await;
    let tokens = Hook::default();
    tokens.log_in("ada");
    check_resumptions(&server, with_tokens(connect(&server).await, &tokens), &tokens).await;
}

#[tokio::test]
async fn stream_of_a_connection_does_not_resume_with_the_token_of_another_user() {
    let hook = Hook::default();
    hook.log_in("ada");
    let server = hook.serve().await;
    let tokens = Hook::default();
    check_resumptions(&server, with_tokens(connect(&server).await, &tokens), &tokens).await;
}

#[tokio::test]
async fn forwarded_call_without_a_user_does_not_run_as_the_director() {
    let hook = Hook::default();
    hook.log_in("director");
    let worker = hook.builder().trusted_directors([MEMBER]).service(InboxServer::new(MyInbox));
    let worker = worker.start().await.expect("a worker");
    let forward = InboxServer::forward(with_tokens(connect(&worker).await, &hook));
    let director = builder().service(forward).start().await.expect("a director");
    assert_eq!(kind_of(InboxClient::new(director.channel()).me().await), Some(ErrorKind::Unauthenticated));
}

#[tokio::test]
async fn call_that_waits_for_a_failing_hook_does_not_run_as_the_next_user() {
    let hook = Hook::default();
    hook.log_in("ada");
    let server = hook.serve().await;
    let client = connect(&server).await;
    hook.log_in("outage");
    end_logins(&server);
    hook.lookups.until_len(2).await;
    let mut call = Box::pin(InboxClient::new(client).me());
    assert!(futures::poll!(&mut call).is_pending());
    hook.log_in("bob");
    assert_eq!(kind_of(call.await), Some(ErrorKind::Unauthenticated));
}

#[tokio::test]
async fn refused_client_is_no_peer() {
    let hook = Hook::default();
    let ask_back =
        async |bytes| Context::current().and_then(|call| call.caller()).expect("a peer").call("echo", bytes).await;
    let hub = hook.builder().register("ask", ask_back).public(["ask"]).start().await.expect("a hub");
    let device = builder().register("echo", async |bytes| Ok(bytes)).start().await.expect("a device");
    let client = device.connect(hub.local_addr(), settings::client()).await.expect("a connection");
    client.call("ask", "").await.expect("both directions are open");
    assert!(hub.peers().is_empty());
    hook.log_in("ada");
    client.reconnect().await.expect("a connection");
    until(|| hub.peers().iter().any(|peer| peer.user_id() == Some("ada"))).await;
}

#[tokio::test]
async fn refused_worker_registers_once_its_login_is_accepted() {
    for scheme in ["", "tcp://", "wss://"] {
        let hook = Hook::default();
        let workers = DialInWorkers::new(|worker| Ok(worker.tags.clone()));
        let director = hook.builder().service(workers.service()).start().await.expect("a director");
        let worker = builder().service(InboxServer::new(MyInbox)).start().await.expect("a worker");
        let target = format!("{scheme}{}", director.local_addr());
        DialIn::new("gpu", settings::client()).with_director(target).start(&worker).expect("valid settings");
        hook.lookups.until_len(1).await;
        hook.log_in("gpu");
        let registered = tokio::time::timeout(settings::PATIENCE, until(|| worker.readiness().is_ok()));
        registered.await.expect(scheme);
    }
}

#[tokio::test]
async fn worker_accepts_users_only_from_its_directors() {
    let hook = Hook::default();
    hook.log_in("ada");
    for (worker, expected) in [
        (builder().trusted_directors([MEMBER]), Ok("ada")),
        (builder().trusted_directors(["other.example"]), Err(ErrorKind::PermissionDenied)),
        (builder().trusted_directors(Vec::<String>::new()), Err(ErrorKind::PermissionDenied)),
        (hook.builder(), Err(ErrorKind::PermissionDenied)),
        (builder(), Ok("nobody")),
    ] {
        let worker = worker.service(InboxServer::new(MyInbox)).start().await.expect("a worker");
        let forward = InboxServer::forward(connect(&worker).await);
        let director = hook.builder().service(forward).start().await.expect("a director");
        let answer = InboxClient::new(director.channel()).me().await;
        assert_eq!(answer.as_deref().ok(), expected.ok());
        assert_eq!(kind_of(answer), expected.err());
    }
}

#[tokio::test]
async fn mistakes_in_the_settings_stop_the_start() {
    for (server, cause) in [
        (Hook::default().builder().public(["Inbox.you"]), "the server has no `Inbox.you`"),
        (builder().public(["Inbox"]), "add `authenticate`"),
        (builder().trusted_directors(["*.example"]), "invalid trusted director `*.example`"),
    ] {
        let error = server.service(InboxServer::new(MyInbox)).start().await.expect_err(cause);
        assert!(error.to_string().contains(cause), "{error}");
    }
}

/// Returns the status of the response to an HTTP request.
async fn status(addr: SocketAddr, start: &str, headers: &str) -> String {
    let body = if start.starts_with("POST") { "{}" } else { "" };
    let usual = format!("Content-Type: application/json\r\nContent-Length: {}\r\nConnection: close", body.len());
    let request = format!("{start} HTTP/1.1\r\nHost: {addr}\r\n{headers}\r\n{usual}\r\n\r\n{body}");
    let mut stream = TcpStream::connect(addr).await.expect("a connection");
    stream.write_all(request.as_bytes()).await.expect("a request");
    let mut line = [0; "HTTP/1.1 200".len()];
    stream.read_exact(&mut line).await.expect("a response");
    String::from_utf8_lossy(&line).replace("HTTP/1.1 ", "")
}

#[tokio::test]
async fn gateways_accept_cookies_except_from_foreign_pages() {
    const NO_COOKIE: &str = "Accept: */*";
    const OWN_PAGE: &str = "Cookie: session=ada\r\nSec-Fetch-Site: same-origin";
    const FOREIGN_LINK: &str = "Cookie: session=ada\r\nSec-Fetch-Site: cross-site";
    const FOREIGN_SCRIPT: &str = "Cookie: session=ada\r\nOrigin: https://foreign.example";
    let server = Hook::default().serve().await;
    let channel = server.channel().with_user(User::named("root"));
    assert_eq!(InboxClient::new(channel.clone()).me().await.expect("a user"), "root");
    let http = rpcnet_http::Gateway::builder(channel.clone()).with_bind_addr(([127, 0, 0, 1], 0));
    let http = http.start().await.expect("a gateway");
    let proto = Proto::parse(PROTO).expect("a valid file");
    let grpc = GrpcGateway::builder(channel, proto).with_reflection(true).start(ANY_PORT).await.expect("a gateway");
    for (addr, start) in [
        (http.local_addr(), "POST /Inbox.me"),
        (http.local_addr(), "GET /openapi.json"),
        (grpc.local_addr(), "POST /Inbox/Me"),
        (grpc.local_addr(), "GET /Inbox/Me?encoding=json&message=%7B%7D"),
    ] {
        for (headers, expected) in
            [(OWN_PAGE, "200"), (NO_COOKIE, "401"), (FOREIGN_LINK, "401"), (FOREIGN_SCRIPT, "403")]
        {
            assert_eq!(status(addr, start, headers).await, expected, "{start} with {headers}");
        }
    }
    let reflection = "POST /grpc.reflection.v1.ServerReflection/ServerReflectionInfo";
    assert_eq!(status(grpc.local_addr(), reflection, NO_COOKIE).await, "401");
    assert_ne!(status(grpc.local_addr(), reflection, OWN_PAGE).await, "401");
    assert_eq!(status(grpc.local_addr(), "POST /grpc.health.v1.Health/Check", NO_COOKIE).await, "200");
    assert_eq!(status(http.local_addr(), "GET /readyz", NO_COOKIE).await, "200");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn gateways_do_not_start_beside_on_upgrade() {
    let config = rpcnet::ServerConfig::without_tls().build().expect("valid");
    let server = Server::builder(config).on_upgrade(|_| std::future::pending()).start().await.expect("no port");
    let http = rpcnet_http::Gateway::builder(server.channel()).into_service().await.map(drop);
    let grpc = GrpcGateway::builder(server.channel(), Proto::parse(PROTO).expect("a valid file"));
    let grpc = grpc.start(ANY_PORT).await.map(drop);
    for error in [http.expect_err("no login").to_string(), grpc.expect_err("no login").to_string()] {
        assert!(error.contains("`on_upgrade`"), "{error}");
    }
}
