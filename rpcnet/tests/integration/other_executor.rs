//! A connected client works on a thread without a tokio runtime.

use std::{future::pending, sync::Arc, time::Duration};

use bytes::Bytes;
use futures::{FutureExt as _, StreamExt as _, TryStreamExt as _, stream};
use rpcnet::{
    Channel, Client, ErrorKind, RpcError, Server, ServerBuilder, ServerConfigBuilder, Streaming,
    interceptors::{Call, Interceptor, Next, Success},
};
use tokio::runtime::{Builder, Runtime};

use crate::common::{
    Event,
    carriers::{Way, in_both_directions},
    development,
    executor::{block_on, without_tokio},
    network, own_addr, raw_client, rpc, serve,
};

const SHORT: Duration = Duration::from_millis(50);
const LARGE_BYTES: usize = 100_000;

#[rpcnet::service]
trait Notes {
    #[rpc(idempotent)]
    async fn echo(&self, text: String) -> Result<String, ()>;
    async fn hang(&self, text: String) -> Result<(), ()>;
    /// Streams `from`, and stays open.
    #[rpc(resume = from)]
    async fn follow(&self, from: u32) -> Result<impl futures::Stream<Item = Result<u32, ()>>, ()>;
    async fn count(&self, numbers: Streaming<u32>) -> Result<u64, ()>;
    async fn mirror(&self, numbers: Streaming<u32>) -> Result<impl futures::Stream<Item = Result<u32, ()>>, ()>;
}

struct Store;

impl Notes for Store {
    async fn echo(&self, text: String) -> Result<String, ()> {
        Ok(text)
    }

    async fn hang(&self, _: String) -> Result<(), ()> {
        pending().await
    }

    async fn follow(&self, from: u32) -> Result<impl futures::Stream<Item = Result<u32, ()>>, ()> {
        Ok(stream::iter([Ok(from)]).chain(stream::pending()))
    }

    async fn count(&self, numbers: Streaming<u32>) -> Result<u64, ()> {
        Ok(numbers.count().await as u64)
    }

    async fn mirror(&self, numbers: Streaming<u32>) -> Result<impl futures::Stream<Item = Result<u32, ()>>, ()> {
        Ok(numbers.map_err(drop))
    }
}

fn builder(config: ServerConfigBuilder) -> ServerBuilder {
    #[cfg(feature = "compression")]
    let config = config.with_mutual_compression(true);
    Server::builder(config.build().expect("valid")).service(NotesServer::new(Store))
}

async fn start(builder: ServerBuilder) -> (Server, Client) {
    let server = builder.start().await.expect("a free port");
    let client = raw_client(&server).await;
    (server, client)
}

fn texts() -> [String; 2] {
    [String::new(), "x".repeat(LARGE_BYTES)]
}

async fn make_all_kinds_of_call(channel: impl Channel) {
    let client = NotesClient::new(channel);
    for text in texts() {
        assert_eq!(client.echo(text.clone()).await.expect("a response"), text);
    }
    let first = client.follow(7).await.expect("a stream").try_next().await;
    assert_eq!(first.expect("an item"), Some(7));
    assert_eq!(client.count(stream::iter([1, 2])).await.expect("a response"), 2);
    let mirrored = client.mirror(stream::iter([1, 2])).await.expect("a stream");
    assert_eq!(mirrored.try_collect::<Vec<_>>().await.expect("items"), [1, 2]);
}

async fn miss_all_kinds_of_deadline(client: Client) {
    let client = NotesClient::new(client).with_timeout(SHORT);
    for text in texts() {
        assert_eq!(rpc(client.hang(text).await).kind(), ErrorKind::DeadlineExceeded);
    }
    let followed = async { client.follow(0).await?.try_collect::<Vec<_>>().await };
    assert_eq!(rpc(followed.await).kind(), ErrorKind::DeadlineExceeded);
    assert_eq!(rpc(client.count(stream::pending::<u32>()).await).kind(), ErrorKind::DeadlineExceeded);
    let mirrored = async { client.mirror(stream::pending::<u32>()).await?.try_collect::<Vec<_>>().await };
    assert_eq!(rpc(mirrored.await).kind(), ErrorKind::DeadlineExceeded);
}

#[test]
fn calls_complete_and_expire_on_every_carrier_in_both_directions() {
    in_both_directions(|| async {
        let way = Way::new();
        let hub = builder(way.configure(development().with_calls_to_clients(true)));
        let hub = Arc::new(hub.start().await.expect("a free port"));
        let device = builder(development()).start().await.expect("a free port");
        let config = network::client();
        #[cfg(feature = "compression")]
        let config = config.with_mutual_compression(true);
        let forward = device.connect(way.target(&hub), config.build().expect("valid")).await.expect("a server");
        let peer = hub.wait_for_peer(|_| true).await.expect("a peer");
        let client = if way.is_reverse { peer.client } else { forward.clone() };
        without_tokio(make_all_kinds_of_call(client.clone())).await;
        without_tokio(miss_all_kinds_of_deadline(client.clone())).await;
        without_tokio(async move { client.close().await }).await;
    });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn raw_calls_complete() {
    let server = builder(development())
        .register("echo", |message| async { Ok(message) })
        .register_streaming("one", |_| async { Ok(stream::iter([Ok(Bytes::from("1"))])) });
    let (_server, client) = start(server).await;
    without_tokio(async move {
        assert_eq!(client.call("echo", vec![0; LARGE_BYTES]).await.expect("a response").len(), LARGE_BYTES);
        assert_eq!(client.call_client_streaming("one", stream::empty::<Bytes>()).await.expect("a response"), "1");
        let streams = [
            client.call_server_streaming("one", "").await,
            client.call_streaming("one", stream::empty::<Bytes>()).await,
        ];
        for items in streams {
            assert_eq!(items.expect("a stream").try_collect::<Vec<_>>().await.expect("items"), ["1"]);
        }
    })
    .await;
}

#[cfg(feature = "json")]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn json_stream_delivers_items() {
    let (_server, client) = start(builder(development())).await;
    let client = rpcnet::JsonClient::new(client);
    let first = async move { client.server_streaming("Notes.follow", r#"{"from": 7}"#).await?.try_next().await };
    assert_eq!(without_tokio(first).await.expect("an item").as_deref(), Some("7"));
}

struct Sleeper;

impl Interceptor for Sleeper {
    async fn intercept(&self, call: &mut Call, next: impl Next) -> Result<Success, RpcError> {
        tokio::time::sleep(Duration::from_millis(1)).await;
        next.run(call).await
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn interceptors_can_use_tokio() {
    let (_server, client) = start(builder(development())).await;
    without_tokio(make_all_kinds_of_call(client.clone().with_interceptor(Sleeper))).await;
    without_tokio(make_all_kinds_of_call(client.with_attempt_interceptor(Sleeper))).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn calls_wait_for_permits_and_slots() {
    let one_permit = builder(development().with_max_unary_calls_per_connection(1));
    for server in [one_permit, builder(development()).slots(1, ["Notes"])] {
        let (_server, client) = start(server).await;
        let client = NotesClient::new(client);
        let calls: Vec<_> = (0..4).map(|_| client.echo("a".into())).collect();
        assert_eq!(without_tokio(futures::future::try_join_all(calls)).await.expect("responses"), ["a"; 4]);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn calls_and_resumable_streams_continue_after_a_restart() {
    let server = builder(development().with_bind_addr(own_addr())).start().await.expect("a free port");
    let config = network::client().with_wait_for_ready(true).build().expect("valid");
    let client = NotesClient::connect(server.local_addr(), config).await.expect("a server");
    let mut items = client.follow(0).await.expect("a stream");
    assert_eq!(items.try_next().await.expect("an item"), Some(0));
    server.shutdown_now().await;
    let mut waiting =
        Box::pin(async move { futures::future::try_join(client.echo("a".into()), items.try_next()).await });
    std::thread::scope(|scope| {
        scope.spawn(|| assert!(waiting.as_mut().now_or_never().is_none()));
    });
    let _next = builder(development().with_bind_addr(server.local_addr())).start().await.expect("a free port");
    assert_eq!(without_tokio(waiting).await.expect("responses"), ("a".into(), Some(1)));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dropping_a_call_or_a_stream_cancels_it() {
    let (_server, mut observer, client) = serve(development()).await;
    let items = without_tokio(client.count(1)).await.expect("a stream");
    observer.expect(Event::Started).await;
    without_tokio(async move { drop(items) }).await;
    observer.expect(Event::Dropped).await;

    let mut call = Box::pin(client.wait());
    tokio::select! {
        _ = &mut call => panic!("the handler never completes"),
        () = observer.expect(Event::Started) => {}
    }
    without_tokio(async move { drop((call, client)) }).await;
    observer.expect(Event::Dropped).await;
}

#[test]
fn calls_end_if_the_runtime_of_their_connection_is_blocked_or_gone() {
    let serving = Runtime::new().expect("a runtime");
    let server = serving.block_on(builder(development()).start()).expect("a free port");
    let runtime = Builder::new_current_thread().enable_all().build().expect("a runtime");
    let client = runtime.block_on(raw_client(&server));
    block_on(miss_all_kinds_of_deadline(client.clone()));

    let mut in_flight = Box::pin(client.call("any", vec![0; LARGE_BYTES]));
    assert!(in_flight.as_mut().now_or_never().is_none());
    drop(runtime);
    assert_eq!(block_on(in_flight).expect_err("no connection").kind(), ErrorKind::Connection);
    assert_eq!(block_on(client.call("any", "")).expect_err("no connection").kind(), ErrorKind::Connection);
    block_on(client.close());
}
