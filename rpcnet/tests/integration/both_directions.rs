//! Clients that serve, and servers that call them. `failures` tests how such calls end.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use rpcnet::{
    Channel, Identity, ServerBuilder, ServerConfigBuilder, ShutdownOutcome,
    channels::Peer,
    interceptors::{RequireBearerToken, SendBearerToken},
    prelude::*,
};

use crate::common::{
    Event, Observer, ProbeClient, TEST_TIMEOUT,
    carriers::{Way, on_each},
    development, network, probe, rpc, until,
    wire::{RawClient, duplex_hello},
};

#[rpcnet::service]
trait Chain {
    /// Calls the caller back `depth` times in turn, and returns the number of handlers that have run.
    async fn nest(&self, depth: u32) -> Result<u32, String>;
    /// Waits in the caller's `Probe`, and then calls it once more.
    async fn wait_at_caller(&self) -> Result<Bytes, String>;
    #[rpc(allow = "hub.example")]
    async fn restricted(&self) -> Result<(), String>;
    async fn names_of_caller(&self) -> Result<Vec<String>, String>;
}

struct MyChain;

fn caller() -> Result<Client, String> {
    Context::current().and_then(|call| call.caller()).ok_or_else(|| "the caller does not serve".into())
}

fn text(error: CallError<String>) -> String {
    match error {
        CallError::Rpc(error) => format!("{:?} {:?}", error.kind(), error.executed()),
        CallError::Application(text) => text,
    }
}

impl Chain for MyChain {
    async fn nest(&self, depth: u32) -> Result<u32, String> {
        let Some(rest) = depth.checked_sub(1) else { return Ok(1) };
        Ok(1 + ChainClient::new(caller()?).nest(rest).await.map_err(text)?)
    }

    async fn wait_at_caller(&self) -> Result<Bytes, String> {
        let probe = ProbeClient::new(caller()?);
        probe.wait_without_cancel().await.map_err(|error| format!("{error:?}"))?;
        probe.echo("after".into()).await.map_err(|error| format!("{error:?}"))
    }

    async fn restricted(&self) -> Result<(), String> {
        Ok(())
    }

    async fn names_of_caller(&self) -> Result<Vec<String>, String> {
        let call = Context::current().ok_or("no call")?;
        Ok(call.peer_identity().ok_or("no identity")?.names().map(str::to_owned).collect())
    }
}

struct End {
    server: Arc<Server>,
    observer: Observer,
}

async fn start(config: ServerConfigBuilder) -> End {
    start_with(Server::builder(config.build().expect("a valid configuration"))).await
}

async fn start_with(builder: ServerBuilder<impl rpcnet::interceptors::Interceptor>) -> End {
    let (service, observer) = probe();
    let server = builder.service(service).service(ChainServer::new(MyChain)).start().await.expect("a free port");
    End { server: Arc::new(server), observer }
}

fn hub_config() -> ServerConfigBuilder {
    development().with_calls_to_clients(true)
}

async fn dial(device: &End, hub: &End) -> (Client, Peer) {
    let client = device.server.connect(hub.server.local_addr(), network::client().build().expect("valid")).await;
    (client.expect("a server"), hub.server.wait_for_peer(|_| true).await.expect("it runs"))
}

/// Connects a device to a hub on the carrier of the test.
async fn pair(configure: fn(ServerConfigBuilder) -> ServerConfigBuilder) -> (End, End, Client, Peer, Way) {
    let way = Way::new();
    let hub = start(configure(way.configure(hub_config()))).await;
    let device = start(configure(ServerConfig::without_port())).await;
    let client = device.server.connect(way.target(&hub.server), network::client().build().expect("valid")).await;
    let peer = hub.server.wait_for_peer(|_| true).await.expect("it runs");
    (hub, device, client.expect("a server"), peer, way)
}

#[test]
fn callbacks_nest_three_deep_while_all_permits_are_taken() {
    on_each(async || {
        let (_hub, _device, client, peer, _way) = pair(|config| config.with_max_unary_calls_per_connection(8)).await;
        let ends = [client, peer.client].map(ChainClient::new);
        let calls = (0..100).map(|call| ends[call % 2].with_timeout(crate::common::BULK_TIMEOUT).nest(3));
        assert_eq!(futures::future::try_join_all(calls).await.map_err(text), Ok(vec![4; 100]));
    });
}

#[test]
fn callback_beyond_the_reserve_fails_instead_of_waiting() {
    on_each(async || {
        let (_hub, _device, client, _peer, _way) = pair(|config| config.with_max_unary_calls_per_connection(4)).await;
        let chain = ChainClient::new(client);
        assert_eq!(chain.nest(8).await.map_err(text), Err("Overloaded No".into()));
        assert_eq!(chain.nest(7).await.map_err(text), Ok(8));
    });
}

#[test]
fn shutdown_of_either_end_completes_the_calls_of_both_directions() {
    for (hub_stops, hub_calls) in [(true, true), (true, false), (false, true), (false, false)] {
        on_each(async || {
            let (mut hub, mut device, client, peer, _way) = pair(|config| config).await;
            let stopping = Arc::clone(if hub_stops { &hub.server } else { &device.server });
            let channel = if hub_calls { peer.client } else { client.clone() };
            let mut numbers = ProbeClient::new(channel).count(2).await.expect("a stream");
            assert_eq!(numbers.next().await.expect("an item").expect("a number"), 1);

            stopping.start_draining();
            let shutdown = tokio::spawn(async move { stopping.shutdown(TEST_TIMEOUT).await });
            let called = if hub_calls { &mut device } else { &mut hub };
            called.observer.expect(Event::Started).await;
            called.observer.release(1);
            assert_eq!(numbers.map(|number| number.expect("a number")).collect::<Vec<_>>().await, [2]);
            assert_eq!(shutdown.await.expect("no panic"), ShutdownOutcome::Complete);
        });
    }
}

#[test]
fn handler_of_a_draining_server_can_still_call_back() {
    on_each(async || {
        let (mut hub, device, client, peer, _way) = pair(|config| config).await;
        let call = tokio::spawn(ChainClient::new(peer.client.clone()).wait_at_caller());
        hub.observer.expect(Event::Started).await;
        device.server.start_draining();
        until("the hub has the go-away", || hub.server.peers().is_empty()).await;
        let error = rpc(ProbeClient::new(peer.client).echo("late".into()).await);
        assert_eq!((error.kind(), error.executed()), (ErrorKind::Draining, Executed::No));
        hub.observer.release(1);
        assert_eq!(call.await.expect("no panic").map_err(text), Ok("after".into()));
        assert_eq!(device.server.shutdown(TEST_TIMEOUT).await, ShutdownOutcome::Complete);
        until("the client is closed", || client.permanent_close_reason().is_some()).await;
    });
}

#[test]
fn peer_lasts_as_long_as_its_connection() {
    on_each(async || {
        let (hub, _device, client, first, _way) = pair(|config| config).await;
        first.client.close().await;
        let second = hub.server.wait_for_peer(|peer| peer.client.is_connected()).await.expect("it runs");
        assert_eq!(ProbeClient::new(second.client.clone()).echo("a".into()).await.expect("an echo"), "a");
        assert_eq!(rpc(ProbeClient::new(first.client).echo("a".into()).await).executed(), Executed::No);

        drop(client);
        until("the peer is gone", || hub.server.peers().is_empty() && hub.server.monitor().connections().is_empty())
            .await;
        assert_eq!(rpc(ProbeClient::new(second.client).echo("a".into()).await).executed(), Executed::No);
    });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn calls_go_in_one_direction_unless_both_ends_agree() {
    let (hub, plain, device) = (start(hub_config()).await, start(development()).await, start(development()).await);
    let config = network::client().build().expect("valid");
    let only_calls = Client::connect(hub.server.local_addr(), config.clone()).await.expect("a server");
    let not_called = device.server.connect(plain.server.local_addr(), config).await.expect("a server");
    for client in [only_calls, not_called] {
        assert_eq!(ChainClient::new(client).nest(1).await.map_err(text), Err("the caller does not serve".into()));
    }
    assert!(hub.server.peers().is_empty() && plain.server.peers().is_empty());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn interceptors_apply_to_calls_from_the_server() {
    let builder = Server::builder(ServerConfig::without_port().build().expect("valid"));
    let device = start_with(builder.interceptor(RequireBearerToken::one_of(["secret"]))).await;
    let hub = start(hub_config()).await;
    let (_client, Peer { client: peer, .. }) = dial(&device, &hub).await;
    assert_eq!(ChainClient::new(peer.clone()).nest(0).await.map_err(text), Err("Unauthenticated No".into()));
    let peer = peer.with_interceptor(SendBearerToken::new("secret").expect("a token"));
    assert_eq!(ChainClient::new(peer).nest(0).await.map_err(text), Ok(1));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn allow_checks_the_verified_names_of_the_calling_server() {
    let device = start(ServerConfig::without_port()).await;
    for (name, is_verified, expected) in [
        ("hub.example", true, Ok(())),
        ("other.example", true, Err("PermissionDenied No".to_owned())),
        ("hub.example", false, Err("PermissionDenied No".to_owned())),
    ] {
        let identity = Identity::self_signed([name]).expect("a name");
        let config = ServerConfig::builder().with_bind_addr("127.0.0.1:0").with_identity(identity.clone());
        let hub = start(config.with_calls_to_clients(true)).await;
        let config =
            if is_verified { ClientConfig::trusting(&identity).with_server_name(name) } else { network::client() };
        let _client = device.server.connect(hub.server.local_addr(), config.build().expect("valid")).await.expect("up");
        let peer = hub.server.wait_for_peer(|_| true).await.expect("it runs");
        assert_eq!(ChainClient::new(peer.client).restricted().await.map_err(text), expected, "{name}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn responses_of_clients_have_the_size_limit_of_the_server() {
    let (hub, device) = (start(hub_config().with_max_message_size(100_000)).await, start(development()).await);
    let (_client, peer) = dial(&device, &hub).await;
    let probe = ProbeClient::new(peer.client);
    assert_eq!(probe.produce(90_000).await.expect("it fits").len(), 90_000);
    assert_eq!(rpc(probe.produce(110_000).await).kind(), ErrorKind::MessageTooLarge);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn client_that_offers_to_serve_but_sends_no_hello_is_disconnected() {
    let identity = Identity::self_signed(["localhost"]).expect("a name");
    let config = ServerConfig::builder().with_bind_addr("127.0.0.1:0").with_identity(identity.clone());
    let hub = start(config.with_calls_to_clients(true).with_handshake_timeout(Duration::from_secs(1))).await;
    let mut raw = RawClient::connect_with_flags(hub.server.local_addr(), &identity, &duplex_hello()[24..]).await;
    let error = raw.control.receive().await.expect_err("the connection is closed");
    assert!(format!("{error:?}").contains("Error(3)"), "{error:?}");
    assert!(hub.server.peers().is_empty());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stopped_server_does_not_connect_and_has_no_peers_to_wait_for() {
    let (hub, device) = (start(hub_config()).await, start(hub_config()).await);
    device.server.shutdown_now().await;
    let connected = device.server.connect(hub.server.local_addr(), network::client().build().expect("valid")).await;
    assert!(connected.expect_err("it has stopped").to_string().contains("has stopped"));
    assert!(device.server.wait_for_peer(|_| true).await.is_none());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn server_has_no_id_of_a_trust_domain_from_another_authority() {
    let (key, id) = (rcgen::KeyPair::generate().expect("a key"), "spiffe://prod/admin");
    let mut params = rcgen::CertificateParams::new(["hub.example".to_owned()]).expect("a name");
    params.subject_alt_names.push(rcgen::SanType::URI(id.try_into().expect("ASCII")));
    let identity =
        Identity::from_pem(params.self_signed(&key).expect("signed").pem(), key.serialize_pem()).expect("PEM");
    let config = ServerConfig::builder().with_bind_addr("127.0.0.1:0").with_identity(identity.clone());
    let (hub, device) = (start(config.with_calls_to_clients(true)).await, start(ServerConfig::without_port()).await);
    let authority = Identity::self_signed(["authority.example"]).expect("a name");
    for (domain, expected) in [("test", &["hub.example", id][..]), ("prod", &["hub.example"])] {
        let config = ClientConfig::trusting(&identity).with_server_name("hub.example");
        let config = config.with_trust_domain(domain, authority.certificate_pem()).build().expect("valid");
        let client = device.server.connect(hub.server.local_addr(), config).await.expect("a server");
        let peer = hub.server.wait_for_peer(|_| true).await.expect("it runs");
        assert_eq!(ChainClient::new(peer.client).names_of_caller().await.expect("names"), expected);
        drop(client);
        until("the peer is gone", || hub.server.peers().is_empty()).await;
    }
}

#[test]
fn call_of_a_handler_to_another_peer_waits_for_a_permit() {
    on_each(async || {
        let (way, other) = (Way::new(), Arc::new(std::sync::OnceLock::<Client>::new()));
        let called = Arc::clone(&other);
        let hub = Server::builder(way.configure(hub_config()).build().expect("valid")).register("fan out", move |_| {
            let chain = ChainClient::new(called.get().expect("a peer").clone());
            async move {
                let results = futures::future::try_join_all((0..20).map(|_| chain.nest(0))).await;
                results.map(|_| Bytes::new()).map_err(|error| RpcError::application(text(error)))
            }
        });
        let hub = start_with(hub).await;
        let device = start(ServerConfig::without_port().with_max_unary_calls_per_connection(4)).await;
        let connect = || device.server.connect(way.target(&hub.server), network::client().build().expect("valid"));
        let _first = connect().await.expect("a server");
        other.set(hub.server.wait_for_peer(|_| true).await.expect("it runs").client).expect("the first one");
        connect().await.expect("a server").call("fan out", "").await.expect("no call is refused");
    });
}
