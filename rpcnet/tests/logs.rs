//! Log lines for operators: each kind of event is logged once, and then after increasing intervals, with the number of
//! events since the last log line.

mod common;
#[path = "../src/config/testing.rs"]
#[allow(dead_code, reason = "shared with unit tests")]
mod testing;

use std::{
    fmt,
    sync::{Arc, LazyLock, Mutex},
    time::{Duration, SystemTime},
};

use common::{Event, ProbeClient, development, proxy::Proxy, raw_client_over, serve, wire::RawClient};
use rpcnet::{Client, ClientConfig, Identity};
use testing::{CertifiedKey, localhost, self_signed};
use tracing::{
    Level, Subscriber,
    field::{Field, Visit},
};
use tracing_subscriber::{
    Layer,
    layer::{Context, SubscriberExt},
};

/// Collects the messages and users of warnings and errors from all threads, and the reasons why shutdowns have given up clients.
#[derive(Clone, Default)]
struct Warnings(Arc<Mutex<Vec<String>>>);

impl Visit for Warnings {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        if matches!(field.name(), "message" | "user") {
            self.0.lock().expect("no panic").push(format!("{value:?}"));
        }
    }
}

impl<S: Subscriber> Layer<S> for Warnings {
    fn on_event(&self, event: &tracing::Event<'_>, _: Context<'_, S>) {
        if *event.metadata().level() <= Level::WARN || event.metadata().target().ends_with("serving::drain") {
            event.record(&mut self.clone());
        }
    }
}

impl Warnings {
    /// Returns the warnings of all tests in this file.
    fn of_all_tests() -> &'static Self {
        static WARNINGS: LazyLock<Warnings> = LazyLock::new(|| {
            let warnings = Warnings::default();
            let subscriber = tracing_subscriber::registry().with(warnings.clone());
            tracing::subscriber::set_global_default(subscriber).expect("the first");
            warnings
        });
        &WARNINGS
    }

    fn contain(&self, text: &str) -> bool {
        self.count(text) > 0
    }

    fn count(&self, text: &str) -> usize {
        self.0.lock().expect("no panic").iter().filter(|warning| warning.contains(text)).count()
    }
}

#[rpcnet::service]
trait Parent {
    async fn inherited(&self) {}
}

#[rpcnet::service]
trait Child: Parent {
    async fn own(&self) {}
}

impl Parent for () {}
impl Child for () {}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn supertrait_that_is_not_served_is_logged() {
    const WARNING: &str = "`Child` is served without its supertrait `Parent`";
    let warnings = Warnings::of_all_tests();
    let child = || rpcnet::Server::builder(development().build().expect("valid")).service(ChildServer::new(()));
    let _both = child().service(ParentServer::new(())).start().await.expect("a free port");
    assert!(!warnings.contain(WARNING));
    let _alone = child().start().await.expect("a free port");
    assert!(warnings.contain(WARNING));
}

#[cfg(feature = "websocket")]
#[test]
fn mistyped_socket_paths_are_logged_with_a_correction() {
    let warnings = Warnings::of_all_tests();
    development().with_unix_socket("unix:a.sock").build().expect("valid");
    assert!(warnings.contain("write `a.sock`"));
}

#[cfg(feature = "websocket")]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn mounting_on_upgrade_beside_an_open_listener_logs_the_remedy_and_stops_the_server() {
    const STOPPING: &str = "stopping the server: calls over QUIC would run without a login";
    let warnings = Warnings::of_all_tests();
    let builder = || rpcnet::Server::builder(development().build().expect("valid"));
    let mount = |server: &rpcnet::Server| drop(server.websocket_service().on_upgrade(|_| std::future::pending()));

    mount(&builder().authenticate(|_| std::future::pending()).start().await.expect("a free port"));
    let server = builder().start().await.expect("a free port");
    assert!(!warnings.contain(STOPPING));
    mount(&server);
    assert!(warnings.contain(STOPPING));
    tokio::time::timeout(common::TEST_TIMEOUT, server.stopped()).await.expect("stopped");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn request_log_names_the_user_only_if_it_is_asked_to() {
    let warnings = Warnings::of_all_tests();
    for (user, has_user) in [("hidden user", false), ("shown user", true)] {
        let server = rpcnet::Server::builder(development().build().expect("valid"))
            .interceptor(rpcnet::interceptors::RequestLog::default().with_user(has_user))
            .authenticate(move |_| async move { Ok(rpcnet::User::named(user)) })
            .register("slow", async |_| std::future::pending::<Result<Vec<u8>, _>>().await);
        let server = server.start().await.expect("a server");
        let config = common::network::client().with_timeout(common::SHORT_TIMEOUT).build().expect("valid");
        let client = Client::connect(server.local_addr(), config).await.expect("a client");
        client.call("slow", "").await.expect_err("no response");
    }
    common::until("the user", || warnings.contain("shown user")).await;
    assert!(!warnings.contain("hidden user"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn connected_client_warns_before_its_certificate_expires() {
    let warnings = Warnings::of_all_tests();
    let (server, _observer, _) = serve(development()).await;
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).expect("after 1970");
    let mut params = localhost();
    // The certificate is valid for 50 s, of which 30 s have passed. The warning is due when a fifth is left, in 10 s.
    params.not_before = rcgen::date_time_ymd(1970, 1, 1) + now - Duration::from_secs(30);
    params.not_after = params.not_before + Duration::from_secs(50);
    let CertifiedKey { certificate, key } = self_signed(&params);
    let config = ClientConfig::development().with_cert_and_key(certificate, key).build().expect("valid");
    let _client = Client::connect(server.local_addr(), config).await.expect("the server runs");
    assert!(!warnings.contain("the certificate expires in"));
    common::until("a warning", || warnings.contain("the certificate expires in")).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn refusals_and_lost_connections_are_logged_once() {
    let warnings = Warnings::of_all_tests();
    let (server, mut observer, _) = serve(development()).await;
    let proxy = Proxy::to(server.local_addr());
    let client = raw_client_over(&proxy, ClientConfig::development()).await;

    for _ in 0..3 {
        client.call("Probe.no_such_method", "").await.expect_err("unknown method");
    }
    let probe = ProbeClient::new(client.clone());
    let mut calls = tokio::task::JoinSet::new();
    for _ in 0..2 {
        calls.spawn(probe.wait());
        observer.count(Event::Started, 1).await;
        let mut connection = client.watch_connection();
        proxy.cut();
        connection.changed().await.expect("the client lives");
        probe.echo("again".into()).await.expect("reconnected");
    }

    let warnings = warnings.0.lock().expect("no panic").clone();
    let count = |text: &str| warnings.iter().filter(|warning| warning.contains(text)).count();
    assert_eq!([count("unknown method"), count("connection lost")], [1, 1], "{warnings:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clients_with_other_protocol_versions_are_logged() {
    let warnings = Warnings::of_all_tests();
    let identity = Identity::self_signed(["localhost"]).expect("a valid name");
    let (server, _observer, _) = serve(development().with_identity(identity.clone())).await;
    let _client = RawClient::connect_with_versions(server.local_addr(), &identity, 9, 12).await;
    let expected = "client refused: it supports the protocol versions 9 to 12, but this server only 1";
    common::until("a warning", || warnings.contain(expected)).await;
}

/// The server would give up a client that is only silent after 2 s, with another reason.
#[cfg(linux)]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn killed_client_with_calls_does_not_delay_shutdown() {
    let warnings = Warnings::of_all_tests();
    let (server, mut observer, _) = serve(development()).await;
    let proxy = Proxy::to(server.local_addr());
    let client = ProbeClient::new(raw_client_over(&proxy, ClientConfig::development()).await);
    let _call = tokio::spawn(client.wait());
    observer.expect(Event::Started).await;
    // This closes the client's port, as the end of its process does.
    drop(proxy);
    let outcome = server.shutdown(common::TEST_TIMEOUT).await;
    assert!(matches!(outcome, rpcnet::ShutdownOutcome::CutOff { calls: 1, connections: 1, .. }), "{outcome:?}");
    assert!(warnings.contain("client lost during the shutdown: its port is unreachable"));
}

#[tokio::test]
async fn cap_below_the_timeout_of_a_method_is_logged_at_the_start() {
    let warnings = Warnings::of_all_tests();
    let _served = serve(development().with_max_unary_timeout(Duration::from_secs(6))).await;
    assert!(warnings.contain("`Probe.time_left_by_trait` has a timeout of 7s, but `with_max_unary_timeout`"));
}

#[cfg(feature = "reflection")]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn method_that_a_client_has_added_is_not_logged_as_removed() {
    mod old {
        #[rpcnet::service]
        pub(super) trait Jobs {
            async fn first(&self) {}
        }
        impl Jobs for () {}
    }
    mod new {
        #[rpcnet::service]
        pub(super) trait Jobs {
            async fn first(&self);
            async fn total(&self);
        }
    }

    let warnings = Warnings::of_all_tests();
    let server = rpcnet::Server::builder(development().build().expect("valid")).service(old::JobsServer::new(()));
    let server = server.start().await.expect("a server");
    new::JobsClient::new(common::raw_client(&server).await).first().await.expect("a response");
    let text = "`total` is a method of the client, but not of the server";
    common::until("a warning of each side", || warnings.count(text) == 2).await;
}

#[cfg(feature = "reflection")]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn field_that_is_never_written_is_logged_once() {
    #[derive(serde::Serialize, serde::Deserialize)]
    struct User {
        #[serde(skip_serializing)]
        #[expect(dead_code, reason = "the type is only described")]
        second_factor: Option<String>,
    }
    #[rpcnet::service]
    trait Users {
        async fn find(&self) -> User {
            User { second_factor: None }
        }
    }
    #[rpcnet::service]
    trait Guests {
        async fn host(&self) -> User {
            User { second_factor: None }
        }
    }
    impl Users for () {}
    impl Guests for () {}

    let warnings = Warnings::of_all_tests();
    const WARNING: &str = "in `Users`, `User.second_factor` is never written";
    let users = || rpcnet::Server::builder(development().build().expect("valid")).service(UsersServer::new(()));
    let _first = users().start().await.expect("a free port");
    let _second = users().service(GuestsServer::new(())).start().await.expect("a free port");
    assert!(warnings.contain("in `Guests`, `User.second_factor`"));
    assert_eq!(warnings.count(WARNING), 1);
}

/// Defines methods whose responses exceed [`PAGE_BYTES_MAX`]. Each needs its own name, because the log has one line
/// for each.
macro_rules! articles {
    ($($method:ident)*) => {
        #[rpcnet::service]
        trait Articles {
            $(async fn $method(&self, _request: String) -> String {
                "x".repeat(PAGE_BYTES_MAX)
            })*

            async fn error(&self) -> Result<(), String> {
                Err("x".repeat(PAGE_BYTES_MAX))
            }

            async fn items(&self) -> impl futures::Stream<Item = String> {
                rpcnet::stream::iter(["x".repeat(PAGE_BYTES_MAX)])
            }

            async fn upload(&self, _parts: rpcnet::Streaming<u8>) -> String {
                "x".repeat(PAGE_BYTES_MAX)
            }
        }
    };
}

articles!(lane own_stream local intercepted);
impl Articles for () {}

const PAGE_BYTES_MAX: usize = 200_000;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn response_that_is_too_large_is_logged_once_with_its_method_and_limit() {
    use futures::StreamExt;

    let warnings = Warnings::of_all_tests();
    let builder =
        || rpcnet::Server::builder(development().with_max_message_size(PAGE_BYTES_MAX).build().expect("valid"));
    let server = builder().service(ArticlesServer::new(())).start().await.expect("a free port");
    let pass = |_: &mut rpcnet::interceptors::Call| Ok(());
    let guarded = builder().interceptor(pass).service(ArticlesServer::new(())).start().await.expect("a free port");
    let config = ClientConfig::development().build().expect("valid");
    let client = ArticlesClient::connect(server.local_addr(), config).await.expect("a connection");
    for _ in 0..3 {
        client.lane(String::new()).await.expect_err("too large");
        client.own_stream("x".repeat(PAGE_BYTES_MAX / 2)).await.expect_err("too large");
        client.error().await.expect_err("too large");
        client.items().await.expect("a stream").next().await.expect("an item").expect_err("too large");
        client.upload(rpcnet::stream::iter([1])).await.expect_err("too large");
        ArticlesClient::new(server.channel()).local(String::new()).await.expect_err("too large");
        ArticlesClient::new(guarded.channel()).intercepted(String::new()).await.expect_err("too large");
    }
    for method in ["lane", "own_stream", "error", "items", "upload", "local", "intercepted"] {
        let line = format!("response too large: Articles.{method} returned 200005 bytes, the limit is 200000");
        assert_eq!(warnings.count(&line), 1, "{method}: {:#?}", warnings.0);
    }
}

#[derive(Debug, thiserror::Error, serde::Serialize, serde::Deserialize)]
#[error("cannot store {name}")]
struct DiskError {
    name: String,
    #[serde(skip)]
    source: Option<Box<dyn std::error::Error + Send + Sync>>,
}

#[derive(Debug, thiserror::Error, serde::Serialize, serde::Deserialize)]
#[error("the quota is used up")]
struct Quota;

#[derive(Debug, thiserror::Error, serde::Serialize, serde::Deserialize)]
#[error("cannot reserve")]
struct ReserveError(#[source] Quota);

#[rpcnet::service]
trait Disk {
    async fn store(&self, name: String) -> Result<(), DiskError> {
        Err(DiskError { name, source: Some("sector 7 is bad".into()) })
    }

    async fn reserve(&self) -> Result<(), ReserveError> {
        Err(ReserveError(Quota))
    }
}

impl Disk for () {}

#[tokio::test]
async fn source_of_an_error_is_logged_only_if_it_does_not_arrive() {
    let warnings = Warnings::of_all_tests();
    let disk = DiskClient::new(rpcnet::InProcess::new(DiskServer::new(())));
    let error = disk.store("diary.txt".into()).await.err().and_then(rpcnet::CallError::into_application);
    assert!(error.is_some_and(|error| error.name == "diary.txt" && error.source.is_none()));
    assert!(warnings.contain("Disk.store failed: logs::DiskError: sector 7 is bad"));
    assert!(!warnings.contain("diary.txt"));
    disk.reserve().await.expect_err("no quota");
    assert!(!warnings.contain("Disk.reserve"));
}

#[rpcnet::service(implement)]
trait Logins {
    #[rpc(on_client = self.note_failure().await.unwrap_or_default())]
    async fn note_failure(&self);

    async fn failures(&self) -> Result<u8, String>;
}

#[tokio::test]
async fn failed_call_that_a_client_cannot_return_is_logged() {
    let warnings = Warnings::of_all_tests();
    let broken = LoginsClient::new(rpcnet::InProcess::new(DiskServer::new(())));
    Logins::note_failure(&broken).await;
    assert!(warnings.contain("call failed: Logins.note_failure: "));

    let middle = LoginsClient::new(rpcnet::InProcess::new(LoginsServer::new(broken)));
    middle.failures().await.expect_err("no such method");
    assert!(warnings.contain("call failed: Logins.failures: "));
}
