//! Clients that exhaust a limit with many small requests, responses or connections: the server still serves other
//! clients.

use std::{
    future::pending,
    iter,
    net::SocketAddr,
    sync::mpsc,
    thread,
    time::{Duration, Instant},
};

use bytes::Bytes;
use futures::{
    FutureExt as _,
    future::{join_all, try_join_all},
};
use rpcnet::{CallError, ErrorKind, Executed, Identity, ServerConfigBuilder, prelude::*};
use s2n_quic::{client::Connect, provider::limits::Limits};
use tokio::{
    runtime::Builder,
    time::{advance, timeout},
};

use crate::common::{
    self,
    frozen::{CALLS_UNTIL_INLINE, FrozenRuntime},
    network, until,
    wire::{LANE, LARGE_CALL, RawClient, frame, message, quic_client_with_limits, request},
};

/// A method that returns 60,000 bytes. Each byte is 1 if the handler ran inline (on an IO thread), and 0 otherwise.
const LARGE: &str = "large";
const LONG: Duration = Duration::from_secs(3600);

async fn server(limits: impl FnOnce(ServerConfigBuilder) -> ServerConfigBuilder) -> (Server, Identity) {
    let identity = Identity::self_signed(["localhost"]).expect("a name");
    let config =
        ServerConfig::builder().with_bind_addr("127.0.0.1:0").with_identity(identity.clone()).with_io_threads(1);
    let application = thread::current().id();
    let was_inline = move || u8::from(thread::current().id() != application);
    let server = Server::builder(limits(config).build().expect("a valid configuration"))
        .register("wait", |_| pending::<Result<Bytes, RpcError>>())
        .register("echo", |m| async { Ok(m) })
        .register(LARGE, move |_| async move { Ok(vec![was_inline(); 60_000]) });
    (server.start().await.expect("a free port"), identity)
}

/// Returns QUIC limits for a client whose stream window is smaller than a response.
fn narrow() -> Limits {
    Limits::new()
        .with_bidirectional_local_data_window(16 << 10)
        .and_then(|limits| limits.with_data_window(1 << 20))
        .expect("valid limits")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[cfg_attr(macos, ignore = "macOS has only one loopback address")]
async fn closed_connections_count_towards_the_limit_until_quic_forgets_them() {
    let (server, identity) = server(|config| config.with_max_connections(100)).await;
    // QUIC remembers a closed connection for three times this delay.
    let limits = Limits::new().with_max_ack_delay(Duration::from_millis(16_000)).expect("a valid delay");
    let client = quic_client_with_limits(&identity, limits);
    let mut refused = 0;
    for _ in 0..120 {
        let Ok(mut connection) = client.connect(Connect::new(server.local_addr()).with_server_name("localhost")).await
        else {
            refused += 1;
            continue;
        };
        let mut unknown = connection.open_bidirectional_stream().await.expect("a stream");
        unknown.send(Bytes::from_static(&[0x77])).await.expect("sent");
        connection.accept().await.expect_err("closed by the server");
    }
    assert!(refused > 20, "{refused}");
    let mut honest = RawClient::connect_from("127.0.0.2", server.local_addr(), &identity).await;
    let mut lane = honest.open(LANE, &request("echo", 0, b"here")).await;
    assert!(lane.read().await.ends_with(b"here"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lanes_after_the_fourth_count_towards_the_memory_for_messages() {
    let (server, identity) = server(|config| config).await;
    let mut client = RawClient::connect(server.local_addr(), &identity).await;
    let mut lanes = Vec::new();
    for _ in 0..16 {
        lanes.push(client.open(LANE, &[]).await);
    }
    until("they count", || server.monitor().load().memory_for_messages >= 12 * 8 * 1024).await;
    client.connection.close(0_u32.into());
    until("all memory is released", || server.monitor().load().memory_for_messages == 0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn memory_of_lanes_that_are_closed_during_a_shutdown_is_released() {
    let (server, identity) = server(|config| config).await;
    let mut client = RawClient::connect(server.local_addr(), &identity).await;
    let _waiting = client.open(LANE, &request("wait", 0, &[])).await;
    until("the call to arrive", || server.calls_in_flight() == 1).await;
    server.start_draining();
    let mut lanes = Vec::new();
    for _ in 0..8 {
        lanes.push(client.open(LANE, &[]).await);
    }
    until("they count", || server.monitor().load().memory_for_messages >= 5 * 8 * 1024).await;
    lanes.iter_mut().for_each(|lane| lane.finish());
    until("all memory is released", || server.monitor().load().memory_for_messages == 0).await;
    assert_eq!(server.calls_in_flight(), 1);
}

#[test]
fn unread_responses_on_lanes_respect_the_memory_limit() {
    const LIMIT: usize = 1 << 20;
    let limits = |config: ServerConfigBuilder| config.with_max_message_size(100_000).with_memory_budget(LIMIT);
    // On a real clock, a busy machine would make the handler seem slow, and it would not run inline.
    let application = FrozenRuntime::new();
    let callers = Builder::new_multi_thread().worker_threads(1).enable_all().build().expect("a runtime");
    let (server, identity) = application.block_on(server(limits));
    let test = callers.spawn(async move {
        let honest = common::raw_client(&server).await;
        // Until the handler is known to be fast, it runs as a task, which waits for memory first.
        for _ in 0..CALLS_UNTIL_INLINE {
            honest.call(LARGE, "").await.expect("a response");
        }
        assert_eq!(honest.call(LARGE, "").await.expect("a response")[0], 1, "the handler runs inline");
        let (mut clients, mut lanes) = (Vec::new(), Vec::new());
        for _ in 0..16 {
            let client = quic_client_with_limits(&identity, narrow());
            let mut client = RawClient::greet(client, server.local_addr(), &[]).await;
            for _ in 0..4 {
                lanes.push(client.open(LANE, &request(LARGE, 0, &[])).await);
            }
            clients.push(client);
        }
        until("calls wait for memory", || server.calls_in_flight() >= lanes.len() / 2).await;
        assert_eq!(honest.call("echo", vec![5; 2000]).await.expect("memory for another client").len(), 2000);
        let memory = server.monitor().load().memory_for_messages;
        assert!((LIMIT / 2..=2 * LIMIT).contains(&memory), "{memory}");
        drop(clients);
    });
    application.block_on(test).expect("no panic");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn memory_stays_bounded_while_many_clients_leave_large_responses_unread() {
    const LIMIT: usize = 8 << 20;
    const CLIENTS: usize = 100;
    let identity = Identity::self_signed(["localhost"]).expect("a name");
    let config = ServerConfig::builder().with_bind_addr("127.0.0.1:0").with_identity(identity.clone());
    let config = config.with_io_threads(1).with_max_message_size(1 << 20).with_memory_budget(LIMIT);
    let (service, _observer) = common::probe();
    let server = Server::builder(config.build().expect("a valid configuration")).service(service);
    let server = server.start().await.expect("a free port");
    let limits = Limits::new().with_unidirectional_data_window(16 << 10).expect("a valid window");
    let client = quic_client_with_limits(&identity, limits);
    let (mut clients, mut lanes) = (Vec::new(), Vec::new());
    for _ in 0..CLIENTS {
        clients.push(RawClient::greet(client.clone(), server.local_addr(), &[]).await);
    }
    for (number, client) in clients.iter_mut().enumerate() {
        let length: u32 = if number % 4 == 3 { 200_000 } else { 1_000_000 };
        let arguments = [&b"\x81\xa6length\xce"[..], &length.to_be_bytes()].concat();
        // The first handler never ends.
        let requests = [request("Probe.wait_without_cancel", 0, &[0x80]), request("Probe.produce", 1, &arguments)];
        lanes.push(client.open(LANE, &requests.concat()).await);
    }
    until("the budget is full", || server.monitor().load().memory_for_messages > LIMIT * 3 / 4).await;
    let (started, mut peak) = (Instant::now(), 0);
    while started.elapsed() < Duration::from_secs(1) {
        peak = peak.max(server.monitor().load().memory_for_messages);
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    assert!(peak <= 2 * LIMIT, "{peak}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unary_calls_on_separate_streams_count_towards_the_limit() {
    const CALLS: u32 = 20;
    let (server, identity) = server(|config| config.with_max_unary_calls_per_connection(2)).await;
    let mut client = RawClient::connect(server.local_addr(), &identity).await;
    let mut streams = Vec::new();
    for call in 0..CALLS {
        // A stream of its own is meant for large requests, but small ones are permitted.
        streams.push(client.open(LARGE_CALL, &[request("wait", call, &[]), message(&[])].concat()).await);
    }
    let mut responses: futures::stream::FuturesUnordered<_> = streams.iter_mut().map(|stream| stream.read()).collect();
    for _ in 0..CALLS - 2 {
        timeout(common::TEST_TIMEOUT, futures::StreamExt::next(&mut responses)).await.expect("a refusal");
    }
    until("the other two calls run", || server.calls_in_flight() == 2).await;
}

/// The attack `slow-requests` in `benches/attacks` measures the effect on other clients.
#[test]
fn client_cannot_occupy_the_io_thread_by_mixing_slow_and_fast_calls() {
    const SLOW: Duration = Duration::from_millis(30);
    const FAST_CALLS: usize = 600;
    let application = FrozenRuntime::new();
    let callers = Builder::new_multi_thread().worker_threads(1).enable_all().build().expect("a runtime");
    let application_thread = thread::current().id();
    let compute = move |message: Bytes| async move {
        if message == "slow" {
            // The first poll moves the clock.
            advance(SLOW).now_or_never();
        }
        Ok(if thread::current().id() == application_thread { "task" } else { "inline" })
    };
    let config = common::development().with_io_threads(1).build().expect("a valid configuration");
    let server = application.block_on(Server::builder(config).register("compute", compute).start());
    let server = server.expect("a free port");
    let test = callers.spawn(async move {
        let client = common::raw_client(&server).await;
        let call = |message: &'static str| client.call_with_timeout("compute", message, LONG);
        for expected in ["inline", "task", "task", "task"] {
            try_join_all((0..FAST_CALLS).map(|_| call("fast"))).await.expect("responses");
            assert_eq!(call("slow").await.expect("a response"), expected);
        }
    });
    application.block_on(test).expect("no panic");
}

#[test]
#[cfg_attr(macos, ignore = "macOS has only one loopback address")]
fn slow_calls_within_bursts_of_fast_ones_leave_the_io_thread() {
    const SLOW: Duration = Duration::from_millis(30);
    const FAST_CALLS: u32 = 600;
    const RESPONSE_BYTES: usize = 10;
    let application = FrozenRuntime::new();
    let callers = Builder::new_multi_thread().worker_threads(1).enable_all().build().expect("a runtime");
    let application_thread = thread::current().id();
    let (report, slow_calls) = mpsc::channel();
    let compute = move |message: Bytes| {
        if message == "slow" {
            // The first poll moves the clock.
            advance(SLOW).now_or_never();
            let place = if thread::current().id() == application_thread { "task" } else { "inline" };
            report.send(place).expect("the test runs");
        }
        async { Ok("") }
    };
    let identity = Identity::self_signed(["localhost"]).expect("a name");
    let config = ServerConfig::builder().with_bind_addr("127.0.0.1:0").with_identity(identity.clone());
    let config = config.with_io_threads(1).build().expect("a valid configuration");
    let server = application.block_on(Server::builder(config).register("compute", compute).start());
    let server = server.expect("a free port");
    let test = callers.spawn(async move {
        let _other = RawClient::connect_from("127.0.0.2", server.local_addr(), &identity).await;
        let mut client = RawClient::connect(server.local_addr(), &identity).await;
        let mut lane = client.open(LANE, &[]).await;
        let fast: Vec<u8> = (1..=FAST_CALLS).flat_map(|call| request("compute", call, &[])).collect();
        let mixed = [request("compute", 0, b"slow"), fast.clone()].concat();
        for (burst, calls) in iter::once((&fast, FAST_CALLS)).chain([(&mixed, FAST_CALLS + 1); 4]) {
            lane.send(burst).await;
            let mut received = 0;
            while received < calls as usize * RESPONSE_BYTES {
                received += lane.read().await.len();
            }
        }
    });
    application.block_on(test).expect("no panic");
    assert_eq!(Vec::from_iter(slow_calls.try_iter()), ["inline", "task", "task", "task"]);
}

/// Makes calls that never end, on several connections, until the server refuses nearly every new one.
async fn fill_with_calls(host: &str, addr: SocketAddr, identity: &Identity) -> Vec<RawClient> {
    const CALLS: u32 = 1000;
    let requests: Vec<u8> = (0..CALLS).flat_map(|call| request("wait", call, &[])).collect();
    let requests = [requests, request("unknown", CALLS, &[])].concat();
    let mut clients = Vec::new();
    loop {
        let mut client = RawClient::connect_from(host, addr, identity).await;
        let mut lane = client.open(LANE, &requests).await;
        let mut refused = Vec::new();
        // Each refusal is ten bytes long, and the last one is for the unknown method.
        while refused.len() < 10 || refused[refused.len() - 6..] != [0xe8, 3, 0, 0, 0x10, 0] {
            refused.extend(lane.read().await);
        }
        clients.push(client);
        if refused.len() / 10 > CALLS as usize - 10 {
            return clients;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[cfg_attr(macos, ignore = "macOS has only one loopback address")]
async fn calls_of_few_addresses_leave_capacity_for_others() {
    let (server, identity) = server(|config| config.with_max_concurrent_calls(1000)).await;
    let addr = server.local_addr();
    let mut greedy = Vec::new();
    for host in ["127.0.0.2", "127.0.0.3", "127.0.0.4", "127.0.0.5"] {
        greedy.extend(fill_with_calls(host, addr, &identity).await);
    }
    let honest = common::raw_client(&server).await;
    for _ in 0..100 {
        assert_eq!(honest.call("echo", "here").await.expect("no call is refused"), "here");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[cfg_attr(macos, ignore = "macOS has only one loopback address")]
async fn greedy_clients_are_disconnected_one_at_a_time() {
    let identity = Identity::self_signed(["localhost"]).expect("a name");
    let config = ServerConfig::builder().with_bind_addr("127.0.0.1:0").with_identity(identity.clone());
    let config = config.with_io_threads(1).with_max_concurrent_calls(2000).build().expect("a valid configuration");
    let (service, _observer) = common::probe();
    let server = Server::builder(config).service(service).start().await.expect("a free port");
    let (mut greedy, mut expected) = (Vec::new(), 0);
    // Each client makes as many calls as its fair share permits.
    for (host, calls) in (2..).zip([1000, 500, 250, 125, 64, 61]) {
        let mut client = RawClient::connect_from(&format!("127.0.0.{host}"), server.local_addr(), &identity).await;
        // These handlers continue when their client is disconnected.
        let requests = (0..calls).flat_map(|call| request("Probe.wait_without_cancel", call, &[0x80]));
        let lane = client.open(LANE, &requests.collect::<Vec<_>>()).await;
        greedy.push((client, lane));
        expected += calls as usize;
        until("all calls to arrive", || server.calls_in_flight() == expected).await;
    }
    let honest = common::connect(&server).await;
    let started = Instant::now();
    honest.time_left().await.expect("the server makes room");
    while started.elapsed() < Duration::from_millis(100) {
        honest.time_left().await.expect("no call is refused");
    }
    // The close frame may arrive after the last response.
    let count_closed = || greedy.iter().filter(|(client, _)| client.connection.handle().ping().is_err()).count();
    until("a client is disconnected", || count_closed() > 0).await;
    let closed = count_closed();
    // After a second, the next client may be disconnected.
    assert!(closed == 1 || started.elapsed() > Duration::from_secs(1), "{closed} clients were disconnected");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pings_are_answered_slowly_after_a_burst() {
    const PINGS: usize = 105;
    let (server, identity) = server(|config| config).await;
    let mut client = RawClient::connect(server.local_addr(), &identity).await;
    let started = Instant::now();
    client.control.send(frame(0x02, &[5; 8]).repeat(PINGS).into()).await.expect("sent");
    let (expected, mut pongs) = (frame(0x03, &[5; 8]).repeat(PINGS), Vec::new());
    while pongs.len() < expected.len() {
        pongs.extend(client.control.receive().await.expect("no failure").expect("a pong"));
    }
    assert_eq!(pongs, expected);
    assert!(started.elapsed() >= Duration::from_millis(400), "{:?}", started.elapsed());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[cfg_attr(macos, ignore = "macOS has only one loopback address")]
async fn address_that_causes_many_panics_is_refused_only_that_method() {
    common::silence_panics();
    let (server, _observer, client) = common::serve(common::development()).await;
    let config = network::client().with_bind_addr("127.0.0.2:0").build().expect("valid");
    let hostile = common::ProbeClient::connect(server.local_addr(), config).await.expect("the server is there");
    // The first method panics at its first poll, and the second one in a task of its own.
    assert!(panics_until_refused(|| hostile.panic()).await > 1000);
    assert!(panics_until_refused(|| hostile.panic_after_waiting()).await > 1000);
    hostile.echo("other method".into()).await.expect("a response");
    assert_eq!(common::rpc(client.panic().await).kind(), ErrorKind::Internal, "other addresses are not refused");
}

/// Repeats a call that panics until the server refuses it. Returns the number of panics.
async fn panics_until_refused<F>(call: impl Fn() -> F) -> usize
where
    F: Future<Output = Result<(), CallError<common::ProbeError>>>,
{
    let mut panics = 0;
    while panics < 20_000 {
        let errors = join_all((0..100).map(|_| call())).await.into_iter().map(common::rpc);
        let (refused, failed): (Vec<_>, Vec<_>) = errors.partition(|error| error.kind() == ErrorKind::Overloaded);
        panics += failed.len();
        if let Some(refusal) = refused.first() {
            assert_eq!(refusal.executed(), Executed::No);
            return panics;
        }
    }
    panic!("no call was refused");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn streams_are_accepted_slowly_after_a_burst_of_resets() {
    let (server, identity) = server(|config| config).await;
    let mut client = RawClient::connect(server.local_addr(), &identity).await;
    let started = Instant::now();
    // Up to 1,156 streams may be open, and 1,000 may be abandoned at once. The rest takes a millisecond each.
    for _ in 0..5000 {
        let mut stream = client.open(LARGE_CALL, &[]).await;
        stream.reset();
        stream.stop_reading();
    }
    assert!(started.elapsed() >= Duration::from_millis(1500), "{:?}", started.elapsed());
}
