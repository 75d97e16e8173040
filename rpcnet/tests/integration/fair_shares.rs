//! Clients that request too much at once, or read slowly, only delay themselves.

use std::{
    future::pending,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;
use futures::{
    Stream,
    future::{join, join_all, select_all},
};
use rpcnet::{Client, ErrorKind, Executed, Server, ServerConfigBuilder, prelude::*, stream};
use tokio::{
    runtime::Builder,
    sync::{Barrier, Notify},
    task::JoinSet,
    time::timeout,
};

use crate::common::{
    self, development,
    frozen::{CALLS_UNTIL_INLINE, FrozenRuntime},
    network,
    proxy::Proxy,
    raw_client,
};

const LARGE: usize = 250_000;
const STALL_TIMEOUT: Duration = Duration::from_secs(30);

/// Returns settings with memory for 32 large responses.
fn small_memory() -> ServerConfigBuilder {
    development().with_max_message_size(256 << 10).with_memory_budget(8 << 20)
}

async fn server() -> Server {
    server_with(small_memory()).await
}

async fn server_with(config: ServerConfigBuilder) -> Server {
    Server::builder(config.build().expect("valid"))
        .register("wait", |_| pending::<Result<Bytes, RpcError>>())
        .register("fetch", |_| async { Ok(vec![1_u8; LARGE]) })
        .register("fetch later", |_| async {
            tokio::time::sleep(Duration::from_millis(20)).await;
            Ok(vec![1_u8; LARGE])
        })
        .register("small", |_| async { Ok(vec![1_u8; 2000]) })
        .register_streaming("endless", |_| async { Ok(stream::repeat(()).map(|()| Ok(vec![1_u8; 10_000].into()))) })
        .register_streaming("store", |requests| async move {
            tokio::time::sleep(Duration::from_secs(1)).await;
            count_bytes(requests).await
        })
        .start()
        .await
        .expect("a free port")
}

/// Reads all requests, and responds with their total size.
async fn count_bytes(mut requests: Streaming<Bytes>) -> Result<impl Stream<Item = Result<Bytes, RpcError>>, RpcError> {
    let mut bytes = 0;
    while let Some(request) = requests.next().await {
        bytes += request?.len();
    }
    Ok(stream::iter([Ok(Bytes::from(bytes.to_string()))]))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn concurrent_large_responses_wait_for_memory() {
    let server = server().await;
    let client = raw_client(&server).await;
    for _ in 0..2 {
        for response in join_all((0..100).map(|_| client.call("fetch", ""))).await {
            assert_eq!(response.expect("no call fails").len(), LARGE);
        }
    }
    common::until("all memory is released", || server.monitor().load().memory_for_messages == 0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn calls_wait_for_memory_once_the_server_expects_large_responses() {
    let server = server().await;
    let client = raw_client(&server).await;
    assert_eq!(client.call("fetch later", "").await.expect("a response").len(), LARGE);
    for response in join_all((0..100).map(|_| client.call("fetch later", ""))).await {
        assert_eq!(response.expect("no call fails").len(), LARGE);
    }
}

#[test]
fn queued_requests_leave_memory_for_their_responses() {
    for connections in [1, 32] {
        serve_queued_requests(connections, LARGE, |config| config);
    }
}

#[test]
fn queued_requests_leave_memory_for_their_responses_on_a_lane() {
    serve_queued_requests(1, 60_000, |config| config.with_memory_budget(2 << 20));
}

/// Sends requests on `connections` connections before a handler can run, and checks that all of them succeed.
fn serve_queued_requests(
    connections: usize,
    response_bytes: usize,
    limit: fn(ServerConfigBuilder) -> ServerConfigBuilder,
) {
    const CALLS: usize = 130;
    // Handlers run only while the test blocks on this runtime.
    let application = Builder::new_current_thread().enable_all().build().expect("a runtime");
    let callers = Builder::new_multi_thread().worker_threads(1).enable_all().build().expect("a runtime");
    let server = Server::builder(limit(small_memory()).build().expect("valid"));
    let server = server.register("fetch", move |_| async move { Ok(vec![1_u8; response_bytes]) });
    let server = application.block_on(server.start()).expect("a free port");
    let clients: Vec<_> = (0..connections).map(|_| callers.block_on(raw_client(&server))).collect();
    for client in &clients {
        // From now on, the server expects large responses.
        application.block_on(client.call("fetch", "")).expect("a response");
    }
    // An unreleased response would keep the requests from filling the memory.
    application.block_on(common::until("all memory is released", || server.monitor().load().memory_for_messages == 0));
    let call = |client: Client| async move { client.call("fetch", vec![0; 60_000]).await };
    let mut calls = Vec::new();
    for count in 1..=CALLS {
        calls.push(callers.spawn(call(clients[count % connections].clone())));
        let has_arrived = || server.calls_in_flight() == count;
        callers.block_on(common::until("the request arrives", has_arrived));
    }
    for response in application.block_on(join_all(calls)) {
        assert_eq!(response.expect("no panic").expect("it has waited").len(), response_bytes);
    }
}

#[test]
fn small_responses_of_inline_handlers_end_the_expectation_of_large_ones() {
    const EXPECTED_BYTES: usize = 60_000;
    /// Too large for a lane, so the handler runs as a task.
    const REQUEST_BYTES: usize = 100_000;
    network::run(async {
        let started = Arc::new(Notify::new());
        let starts = Arc::clone(&started);
        let handler = move |request: Bytes| {
            let starts = Arc::clone(&starts);
            async move {
                if request.starts_with(b"w") {
                    starts.notify_one();
                    pending::<()>().await;
                }
                Ok(vec![1_u8; request.len().min(EXPECTED_BYTES)])
            }
        };
        let server = Server::builder(development().build().expect("valid")).register("get", handler);
        let server = server.start().await.expect("a free port");
        let client = raw_client(&server).await;
        let small = [0; 2 * CALLS_UNTIL_INLINE as usize];
        for bytes in small.into_iter().chain([REQUEST_BYTES]).chain(small) {
            client.call("get", vec![0; bytes]).await.expect("a response");
        }
        let _call = tokio::spawn(async move { client.call("get", vec![b'w'; REQUEST_BYTES]).await });
        started.notified().await;
        let held = server.monitor().load().memory_for_messages;
        assert!(held < REQUEST_BYTES + EXPECTED_BYTES / 2, "the call holds {held} bytes");
    });
}

#[test]
fn unsent_response_of_inline_handler_counts_towards_the_memory_limit() {
    let application = FrozenRuntime::new();
    let callers = Builder::new_multi_thread().worker_threads(1).enable_all().build().expect("a runtime");
    let has_run = Arc::new(AtomicBool::new(false));
    let runs = Arc::clone(&has_run);
    let fetch = move |request: Bytes| {
        let runs = Arc::clone(&runs);
        async move {
            runs.store(true, Ordering::SeqCst);
            Ok(vec![1_u8; request.len() * LARGE])
        }
    };
    let config = development().build().expect("valid");
    let builder = Server::builder(config).register("fetch", fetch);
    let server = application.block_on(builder.start()).expect("a free port");
    let client = callers.block_on(raw_client(&server));
    let fetch = |request: &'static str| {
        let client = client.clone();
        callers.spawn(async move { client.call("fetch", request).await })
    };
    // After some fast calls with small responses, the server runs the handler inline.
    for _ in 0..CALLS_UNTIL_INLINE {
        application.block_on(fetch("")).expect("no panic").expect("a response");
    }
    has_run.store(false, Ordering::SeqCst);
    let call = fetch("1");
    // The application's runtime does not run here, so only the IO thread can call the handler.
    callers.block_on(common::until("the handler has run inline", || has_run.load(Ordering::SeqCst)));
    callers.block_on(common::until("the call is in flight", || server.calls_in_flight() == 1));
    let counts = || server.monitor().load().memory_for_messages >= LARGE;
    callers.block_on(common::until("the response counts", counts));
    assert_eq!(application.block_on(call).expect("no panic").expect("a response").len(), LARGE);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn discarded_responses_are_counted_as_refusals() {
    const CALLS: usize = 50;
    let together = Arc::new(Barrier::new(CALLS));
    let fetch = move |_| {
        let together = Arc::clone(&together);
        async move {
            together.wait().await;
            Ok(vec![1_u8; 90_000])
        }
    };
    let config = development().with_max_message_size(100_000).with_memory_budget(200_000);
    // Each method is called once, so the server cannot expect the size of its response.
    let methods: Vec<_> = (0..CALLS).map(|number| format!("fetch {number}")).collect();
    let server = Server::builder(config.build().expect("valid"));
    let server = methods.iter().fold(server, |server, method| server.register(method.clone(), fetch.clone()));
    let server = server.start().await.expect("a free port");
    let client = raw_client(&server).await;
    let responses = join_all(methods.iter().map(|method| client.call(method, ""))).await;
    let errors: Vec<_> = responses.into_iter().filter_map(Result::err).collect();
    assert!(!errors.is_empty(), "twice the budget holds four responses");
    for error in &errors {
        assert_eq!((error.kind(), error.executed()), (ErrorKind::Overloaded, Executed::Yes), "{error}");
    }
    let counted = server.monitor().refusals().find(|(reason, _)| *reason == "response_discarded");
    assert_eq!(counted, Some(("response_discarded", errors.len() as u64)));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn large_items_wait_for_memory() {
    const CALLS: usize = 20;
    let together = Arc::new(Barrier::new(CALLS));
    let fetch = move |_| {
        let together = Arc::clone(&together);
        async move {
            together.wait().await;
            Ok(stream::iter([Ok(vec![1_u8; 90_000].into())]))
        }
    };
    let config = development().with_max_message_size(100_000).with_memory_budget(1 << 20);
    let server = Server::builder(config.build().expect("valid")).register_streaming("fetch", fetch);
    let server = server.start().await.expect("a free port");
    let client = raw_client(&server).await;
    let fetch = async || client.call_streaming("fetch", stream::empty()).await?.next().await.expect("a result");
    let items = join_all((0..CALLS).map(|_| fetch())).await;
    for item in items {
        assert_eq!(item.expect("no stream fails").len(), 90_000);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn large_responses_to_one_client_do_not_delay_the_calls_of_another() {
    const CALLS: usize = 100;
    let together = Arc::new(Barrier::new(CALLS));
    let produce = move |request: Bytes| {
        let together = Arc::clone(&together);
        async move {
            if request == "large" {
                return Ok(vec![1_u8; LARGE]);
            }
            together.wait().await;
            Ok(vec![])
        }
    };
    let config = development().with_max_message_size(256 << 10).with_memory_budget(8 << 20);
    let server = Server::builder(config.build().expect("valid")).register("produce", produce).start().await;
    let server = server.expect("a free port");
    let (greedy, other) = (raw_client(&server).await, raw_client(&server).await);
    assert_eq!(greedy.call("produce", "large").await.expect("a response").len(), LARGE);
    let calls = join_all((0..CALLS).map(|_| other.call("produce", "small")));
    let answers = timeout(common::TEST_TIMEOUT, calls).await.expect("all of them run at once");
    assert!(answers.iter().all(Result::is_ok));
}

/// Returns a client that buffers very little of a stream that it does not read.
async fn slow_client(server: &Server) -> Client {
    let config = network::client().with_stream_window_size(16 << 10).with_connection_window_size(1 << 20);
    Client::connect(server.local_addr(), config.build().expect("valid")).await.expect("the server is there")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unread_streams_leave_memory_for_other_clients() {
    let server = server().await;
    let mut unread = Vec::new();
    for _ in 0..9 {
        let client = slow_client(&server).await;
        for _ in 0..5 {
            // Calls beyond the client's share are refused.
            unread.extend(client.call_streaming("endless", stream::empty()).await);
        }
    }
    common::until("they hold most of the room", || server.monitor().load().memory_for_messages > 4 << 20).await;
    let client = raw_client(&server).await;
    for _ in 0..50 {
        assert_eq!(client.call("small", "").await.expect("a response").len(), 2000);
        assert_eq!(client.call("fetch", "").await.expect("a response").len(), LARGE);
    }
    assert!(server.monitor().load().memory_for_messages <= 8 << 20);
    drop(unread);
    common::until("all memory is released", || server.monitor().load().memory_for_messages == 0).await;
}

#[test]
fn client_with_many_calls_leaves_capacity_for_others() {
    network::run(async {
        let config = development().with_max_concurrent_calls(1000).build().expect("valid");
        let waits = |_| std::future::pending::<Result<Vec<u8>, RpcError>>();
        let server =
            Server::builder(config).register("wait", waits).register("echo", |m| async { Ok(m) }).start().await;
        let server = server.expect("a free port");
        let greedy = raw_client(&server).await;
        let mut calls: futures::stream::FuturesUnordered<_> = (0..1000).map(|_| greedy.call("wait", "")).collect();
        let refused = calls.next().await.expect("a call").expect_err("half of the calls are refused");
        assert_eq!((refused.kind(), refused.executed()), (ErrorKind::Overloaded, Executed::No));
        common::until("the others run", || server.calls_in_flight() >= 500).await;
        let other = raw_client(&server).await;
        let waiting = (0..200).map(|_| other.call("wait", ""));
        let outcome = timeout(Duration::from_millis(300), join_all(waiting)).await;
        assert!(outcome.is_err(), "no call is refused");
    });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn streams_of_many_clients_wait_for_memory_instead_of_failing() {
    // Each stream can fill more than 1 MiB.
    let server = server_with(development().with_memory_budget(8 << 20)).await;
    let mut downloads = Vec::new();
    for _ in 0..12 {
        let client = slow_client(&server).await;
        downloads.push(client.call_streaming("endless", stream::empty()).await.expect("a stream"));
    }
    // This is more than the server buffers for a stream.
    join_all(downloads.into_iter().map(|mut items| async move {
        for _ in 0..150 {
            items.next().await.expect("endless").expect("no stream fails");
        }
    }))
    .await;
}

#[test]
fn client_with_unread_streams_can_start_others() {
    network::run(async {
        let server = server().await;
        let client = slow_client(&server).await;
        let mut unread = Vec::new();
        for _ in 0..4 {
            unread.push(client.call_streaming("endless", stream::empty()).await.expect("a stream"));
        }
        common::until("they hold memory", || server.monitor().load().memory_for_messages > 1 << 20).await;
        // The handlers write until they have to wait.
        tokio::time::sleep(Duration::from_millis(300)).await;
        for _ in 0..6 {
            unread.push(client.call_streaming("endless", stream::empty()).await.expect("no call is refused"));
        }
    });
}

/// Makes calls that wait for the memory of a server with [`small_memory`], until the returned tasks are dropped.
async fn shortage(server: &Server) -> JoinSet<Result<Bytes, RpcError>> {
    const CALLS: usize = 40;
    let config = network::client().with_timeout(10 * STALL_TIMEOUT).build().expect("valid");
    let client = Client::connect(server.local_addr(), config).await.expect("the server is there");
    let call = |client: Client| async move { client.call("wait", vec![7; LARGE]).await };
    let calls = (0..CALLS).map(|_| call(client.clone())).collect();
    common::until("they take their share", || server.monitor().load().memory_for_messages > 4_000_000).await;
    calls
}

#[test]
fn client_that_reads_a_stream_slowly_keeps_it_in_a_shortage() {
    network::run(async {
        let server = server().await;
        let mut waiting = shortage(&server).await;
        let client = raw_client(&server).await;
        let mut items = client.call_streaming("endless", stream::empty()).await.expect("a stream");
        // The client reads 20 KB per second, for more than three stall timeouts.
        let mut pace = tokio::time::interval(Duration::from_millis(500));
        for _ in 0..200 {
            pace.tick().await;
            items.next().await.expect("endless").expect("the client reads all the time");
        }
        assert!(waiting.try_join_next().is_none(), "the other calls still wait");
    });
}

/// Uploads 3 MB from each client at the same time.
async fn upload(clients: &[Client]) -> Vec<Result<Bytes, RpcError>> {
    let chunks = || stream::iter(vec![Bytes::from(vec![1_u8; 100_000]); 30]);
    join_all(clients.iter().map(|client| client.call_client_streaming("store", chunks()))).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn uploads_to_slow_handlers_wait_for_memory() {
    let server = server_with(development().with_memory_budget(8 << 20)).await;
    let clients = join_all((0..12).map(|_| raw_client(&server))).await;
    for stored in upload(&clients).await {
        assert_eq!(stored.expect("no client is disconnected"), "3000000");
    }
}

async fn client_at(host: &str, server: &Server) -> Client {
    let config = network::client().with_bind_addr(format!("{host}:0")).build().expect("valid");
    Client::connect(server.local_addr(), config).await.expect("the server is there")
}

/// Makes calls from `127.0.0.2` whose requests stay in the server's memory until the returned tasks are dropped.
async fn fill_memory(server: &Server, requests: usize) -> JoinSet<Result<Bytes, RpcError>> {
    let mut calls = JoinSet::new();
    for _ in 0..requests {
        let (client, before) = (client_at("127.0.0.2", server).await, server.monitor().total_request_bytes());
        calls.spawn(async move { client.call("wait", vec![7; LARGE]).await });
        let has_arrived = || server.monitor().total_request_bytes() >= before + LARGE as u64;
        common::until("the request arrives", has_arrived).await;
    }
    calls
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[cfg_attr(macos, ignore = "macOS has only one loopback address")]
async fn upload_succeeds_while_another_address_uses_most_of_the_memory() {
    let server = server().await;
    let _calls = fill_memory(&server, 30).await;
    let stored = upload(&[client_at("127.0.0.3", &server).await]).await.remove(0);
    assert_eq!(stored.expect("there is memory for it"), "3000000");
}

/// A stream is slow if each item waits for the acknowledgement of the previous one.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[cfg_attr(macos, ignore = "macOS has only one loopback address")]
async fn stream_is_fast_while_another_address_uses_most_of_the_memory() {
    const UNACKNOWLEDGED_ITEMS: usize = 10;
    let may_send = Arc::new(Barrier::new(2));
    let produced = Arc::new(AtomicUsize::new(0));
    let endless = {
        let may_send = Arc::clone(&may_send);
        let produced = Arc::clone(&produced);
        move |_| {
            let may_send = Arc::clone(&may_send);
            let produced = Arc::clone(&produced);
            let start = stream::once(async move { may_send.wait().await });
            let items = start.flat_map(|_| stream::repeat(())).map(move |()| {
                produced.fetch_add(1, Ordering::Relaxed);
                Ok(vec![1_u8; 10_000].into())
            });
            async { Ok(items) }
        }
    };
    let config = development().with_max_message_size(256 << 10).with_memory_budget(8 << 20);
    let server = Server::builder(config.build().expect("valid"))
        .register("wait", |_| pending::<Result<Bytes, RpcError>>())
        .register_streaming("endless", endless);
    let server = server.start().await.expect("a free port");
    let _calls = fill_memory(&server, 28).await;
    let proxy = Proxy::to(server.local_addr());
    let client = common::raw_client_over(&proxy, network::client()).await;
    let mut items = client.call_streaming("endless", stream::empty()).await.expect("a stream");

    proxy.swallow(true);
    may_send.wait().await;
    common::until("several items are in flight", || produced.load(Ordering::Relaxed) >= UNACKNOWLEDGED_ITEMS).await;
    proxy.swallow(false);
    for _ in 0..1000 {
        items.next().await.expect("endless").expect("no stream fails");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[cfg_attr(macos, ignore = "macOS has only one loopback address")]
async fn connection_beyond_its_share_does_not_disconnect_others() {
    const CLIENTS: usize = 20;
    let config = development().with_max_message_size(1 << 20);
    let server = server_with(config.with_memory_budget(40 << 20)).await;
    let mut calls = JoinSet::new();
    for _ in 0..CLIENTS {
        let client = client_at("127.0.0.2", &server).await;
        calls.spawn(async move { client.call("wait", vec![7; 1_000_000]).await });
    }
    common::until("the requests arrive", || server.calls_in_flight() == CLIENTS).await;
    let client = client_at("127.0.0.3", &server).await;
    let chunks = || stream::iter(vec![Bytes::from(vec![1_u8; 900_000]); 3]).chain(stream::pending());
    let uploads = join_all((0..3).map(|_| client.call_client_streaming("store", chunks())));
    // These uploads never end.
    let _ = timeout(Duration::from_millis(1500), uploads).await;
    assert!(calls.try_join_next().is_none(), "no call of the others has failed");
}

#[test]
fn large_items_are_not_produced_while_earlier_ones_are_unread() {
    network::run(async {
        const CALLS: usize = 50;
        let produced = Arc::new(AtomicUsize::new(0));
        let counter = Arc::clone(&produced);
        let fetch = move |_| {
            let produced = Arc::clone(&counter);
            async move {
                let large = stream::once(async move {
                    produced.fetch_add(1, Ordering::Relaxed);
                    Ok(Bytes::from(vec![1_u8; LARGE]))
                });
                Ok(stream::iter([Ok(Bytes::from(vec![1_u8; 20_000]))]).chain(large))
            }
        };
        let config = development().with_max_message_size(256 << 10).with_memory_budget(16 << 20);
        let server = Server::builder(config.build().expect("valid"))
            .register_streaming("endless", |_| async { Ok(stream::repeat(()).map(|()| Ok(vec![1_u8; 10_000].into()))) })
            .register_streaming("fetch", fetch);
        let server = server.start().await.expect("a free port");
        let client = slow_client(&server).await;
        let mut unread = Vec::new();
        for _ in 0..6 {
            unread.push(client.call_streaming("endless", stream::empty()).await.expect("a stream"));
        }
        // Streams may use a quarter of the budget before they wait for the client.
        common::until("the streams to wait", || server.monitor().load().memory_for_messages > 4 << 20).await;
        for _ in 0..CALLS {
            unread.push(client.call_streaming("fetch", stream::empty()).await.expect("a stream"));
        }
        tokio::time::sleep(Duration::from_millis(300)).await;
        let produced = produced.load(Ordering::Relaxed);
        assert!(produced < CALLS / 2, "{produced}");
    });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn large_items_are_produced_only_when_there_is_memory() {
    const CALLS: usize = 200;
    let together = Arc::new(Barrier::new(CALLS));
    let fetch = move |_| {
        let together = Arc::clone(&together);
        async move {
            together.wait().await;
            Ok(stream::iter([Ok(vec![1_u8; LARGE].into())]))
        }
    };
    let config = development().with_max_message_size(256 << 10).with_memory_budget(8 << 20);
    let server = Server::builder(config.build().expect("valid")).register_streaming("fetch", fetch);
    let server = server.start().await.expect("a free port");
    let client = raw_client(&server).await;
    let fetch = async |_| {
        let item = client.call_streaming("fetch", stream::empty()).await?.next().await.expect("a result")?;
        Ok::<_, RpcError>((item.len(), server.monitor().load().memory_for_messages))
    };
    for result in join_all((0..CALLS).map(fetch)).await {
        let (bytes, memory) = result.expect("an item");
        assert!(bytes == LARGE && memory <= 8 << 20, "{bytes} bytes, with {memory} in use");
    }
}

#[test]
fn items_wait_beyond_the_stall_timeout_while_responses_are_unread() {
    network::run(async {
        const CALLS: usize = 6;
        let together = Arc::new(Barrier::new(CALLS));
        let fetch = move |_| {
            let together = Arc::clone(&together);
            let item = stream::once(async move { together.wait().await });
            async { Ok(item.map(|_| Ok(vec![1_u8; LARGE].into()))) }
        };
        let config = development().with_max_message_size(256 << 10).with_memory_budget(1 << 20);
        let config = config.build().expect("valid");
        let server = Server::builder(config).register_streaming("fetch", fetch).start().await.expect("a free port");
        let client = slow_client(&server).await;
        let streams = join_all((0..CALLS).map(|_| client.call_streaming("fetch", stream::empty()))).await;
        tokio::time::sleep(STALL_TIMEOUT * 3 / 2).await;
        for item in join_all(streams.into_iter().map(async |items| items?.next().await.expect("a result"))).await {
            assert_eq!(item.expect("no stream fails").len(), LARGE);
        }
    });
}

#[test]
fn full_batches_do_not_wait_forever_for_the_memory_of_other_streams() {
    network::run(async {
        respond_while_unread_requests_fill_the_memory(80_000).await;
    });
}

#[test]
fn last_batches_do_not_wait_forever_for_the_memory_of_other_streams() {
    network::run(async {
        respond_while_unread_requests_fill_the_memory(8_000).await;
    });
}

/// Lets streams respond with an item of `item_bytes`, while their requests take all memory that they may.
async fn respond_while_unread_requests_fill_the_memory(item_bytes: usize) {
    const CALLS: usize = 10;
    const REQUEST_BYTES: usize = 90_000;
    let (started, filled) = (Arc::new(Barrier::new(CALLS)), Arc::new(Barrier::new(CALLS + 1)));
    let respond = {
        let filled = Arc::clone(&filled);
        move |unread: Streaming<Bytes>| {
            let filled = Arc::clone(&filled);
            let item = stream::once(async move { filled.wait().await }).map(move |_| {
                let _kept = &unread;
                Ok(vec![1_u8; item_bytes].into())
            });
            async { Ok(item) }
        }
    };
    let config = development().with_max_message_size(100_000).with_memory_budget(4 * REQUEST_BYTES);
    let config = config.build().expect("valid");
    let server = Server::builder(config).register_streaming("respond", respond).start().await.expect("a free port");
    let client = raw_client(&server).await;
    let call = async || {
        let started = Arc::clone(&started);
        let (send, request) = futures::channel::mpsc::unbounded();
        let mut items = client.call_streaming("respond", request).await?;
        started.wait().await;
        send.unbounded_send(Bytes::from(vec![1_u8; REQUEST_BYTES])).expect("the call is open");
        items.next().await.expect("a result")
    };
    let fill = async {
        // Requests that no handler awaits may take a quarter of the budget.
        common::until("the requests fill it", || server.monitor().load().memory_for_messages >= REQUEST_BYTES).await;
        filled.wait().await;
    };
    let calls = timeout(Duration::from_secs(30), join_all((0..CALLS).map(|_| call())));
    let (items, ()) = join(calls, fill).await;
    for item in items.expect("all calls end") {
        assert_eq!(item.expect("an item").len(), item_bytes);
    }
}

#[test]
fn unread_stream_does_not_disconnect_a_busy_client() {
    network::run(async {
        let config = development().build().expect("valid");
        let server = Server::builder(config)
            .register("who", |_| async {
                Ok(format!("{:?}", Context::current().and_then(|context| context.peer_addr())))
            })
            .register_streaming("endless", |_| async {
                // The client has read only the start of the response when the items arrive.
                let first = stream::once(async {
                    tokio::time::sleep(Duration::from_millis(100)).await;
                    Ok(Bytes::new())
                });
                Ok(first.chain(stream::repeat(()).map(|()| Ok(vec![1_u8; 10_000].into()))))
            })
            .start()
            .await
            .expect("a free port");
        let client = raw_client(&server).await;
        let connection = client.call("who", "").await.expect("a response");
        let _unread = client.call_streaming("endless", stream::empty()).await.expect("a stream");
        // The calls last for five stall timeouts.
        let mut pace = tokio::time::interval(Duration::from_secs(1));
        for _ in 0..150 {
            pace.tick().await;
            assert_eq!(client.call("who", "").await.expect("a response"), connection, "it is the same connection");
        }
    });
}

#[test]
fn endless_uploads_that_are_not_read_wait_within_the_budget() {
    const BUDGET_BYTES: usize = 4 << 20;
    network::run(async {
        let config = development().with_max_message_size(256 << 10).with_memory_budget(BUDGET_BYTES);
        let ignore = |requests: Streaming<Bytes>| async move {
            let _unread = requests;
            Ok(stream::iter([pending::<Result<Bytes, RpcError>>().await]))
        };
        let server = Server::builder(config.build().expect("valid")).register_streaming("ignore", ignore);
        let server = server.register("echo", |m| async { Ok(m) }).start().await.expect("a free port");
        let client = raw_client(&server).await;
        let chunks = stream::repeat(Bytes::from(vec![1_u8; 100_000]));
        let mut uploads = select_all((0..6).map(|_| Box::pin(client.call_client_streaming("ignore", chunks.clone()))));
        assert!(timeout(STALL_TIMEOUT / 2, &mut uploads).await.is_err(), "no upload ends");
        let memory = server.monitor().load().memory_for_messages;
        assert!((1..=BUDGET_BYTES).contains(&memory), "{memory}");
        assert_eq!(raw_client(&server).await.call("echo", vec![7; LARGE]).await.expect("a response").len(), LARGE);
    });
}
