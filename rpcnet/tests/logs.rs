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

/// Collects the messages of warnings from all threads, and the reasons why shutdowns have given up clients.
#[derive(Clone, Default)]
struct Warnings(Arc<Mutex<Vec<String>>>);

impl Visit for Warnings {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        if field.name() == "message" {
            self.0.lock().expect("no panic").push(format!("{value:?}"));
        }
    }
}

impl<S: Subscriber> Layer<S> for Warnings {
    fn on_event(&self, event: &tracing::Event<'_>, _: Context<'_, S>) {
        if *event.metadata().level() == Level::WARN || event.metadata().target().ends_with("serving::drain") {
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
        self.0.lock().expect("no panic").iter().any(|warning| warning.contains(text))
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
fn mistyped_origins_and_socket_paths_are_logged_with_a_correction() {
    let warnings = Warnings::of_all_tests();
    development().with_allowed_origins(["wss://app.example"]).with_unix_socket("unix:a.sock").build().expect("valid");
    assert!(warnings.contain("such as `https://app.example`"));
    assert!(warnings.contain("write `a.sock`"));
}

#[cfg(feature = "websocket")]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_entrance_that_bypasses_on_upgrade_is_logged_once() {
    let warnings = Warnings::of_all_tests();
    let builder = || rpcnet::Server::builder(development().with_tcp_fallback(true).build().expect("valid"));
    let open_entrances = || -> Vec<String> {
        let all = warnings.0.lock().expect("no panic");
        all.iter().filter_map(|line| Some(line.split_once(" run without a login")?.0.to_owned())).collect()
    };
    let mount = |server: &rpcnet::Server| drop(server.websocket_service().on_upgrade(|_| std::future::pending()));

    mount(&builder().authenticate(|_| std::future::pending()).start().await.expect("a free port"));
    let server = builder().start().await.expect("a free port");
    assert!(open_entrances().is_empty());
    mount(&server);
    mount(&server);
    assert_eq!(open_entrances(), ["calls over QUIC", "calls over tcp://", "calls over the server's own wss://"]);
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
