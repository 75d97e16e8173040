//! The restart of a single server, whose successor starts after it has stopped.

use std::{sync::Arc, time::Duration};

use futures::{FutureExt, Stream, StreamExt, TryStreamExt};
use rpcnet::{Client, Server, ServerConfigBuilder, ShutdownOutcome, Streaming, stream};
use tokio::{
    sync::Notify,
    time::{Instant, sleep},
};

use crate::common::{development, network, raw_client};

#[rpcnet::service]
trait Feed {
    /// Streams the numbers below `end`, one in each [`PAUSE`].
    #[rpc(resume = from)]
    async fn numbers(&self, from: u32, end: u32) -> impl Stream<Item = u32> {
        stream::iter(from..end).then(async |number| {
            sleep(PAUSE).await;
            number
        })
    }

    /// Like `numbers`, but the handler continues when its caller leaves.
    #[rpc(resume = from, no_cancel)]
    async fn kept(&self, from: u32, end: u32) -> impl Stream<Item = u32> {
        self.numbers(from, end).await
    }

    /// Streams the numbers below [`BURST`] at once.
    #[rpc(resume = from)]
    async fn burst(&self, from: u32) -> impl Stream<Item = u32> {
        stream::iter(from..BURST)
    }

    /// Streams nothing, and never ends.
    #[rpc(resume = from)]
    async fn quiet(&self, from: u32) -> impl Stream<Item = u32> {
        stream::iter(from..from).chain(stream::pending())
    }

    async fn count_items(&self, items: Streaming<u32>) -> usize {
        items.count().await
    }
}

impl Feed for () {}

#[rpcnet::service]
trait Front {
    /// Counts the items of a stream that lasts for four seconds.
    async fn count(&self) -> usize;
}

struct Reader(FeedClient, Arc<Notify>);

impl Front for Reader {
    async fn count(&self) -> usize {
        let numbers = self.0.numbers(0, 40).await.expect("a stream");
        self.1.notify_one();
        numbers.count().await
    }
}

const BURST: u32 = 1000;
const PAUSE: Duration = Duration::from_millis(100);
const DRAIN: Duration = Duration::from_secs(25);

async fn start() -> (Server, Client) {
    start_with(development().with_stream_dismissal(true)).await
}

async fn start_with(config: ServerConfigBuilder) -> (Server, Client) {
    let server = Server::builder(config.build().expect("valid")).service(FeedServer::new(()));
    let server = server.start().await.expect("a server");
    let client = raw_client(&server).await;
    (server, client)
}

#[test]
fn resumable_streams_leave_a_draining_server_and_continue_at_its_successor() {
    network::run(async {
        let (server, channel) = start().await;
        let client = FeedClient::new(channel);
        let numbers = tokio::spawn(client.numbers(0, 80).await.expect("a stream").try_collect::<Vec<_>>());
        let quiet = tokio::spawn(client.quiet(0).await.expect("a stream").try_collect::<Vec<_>>());
        server.start_draining();
        sleep(Duration::from_secs(3)).await;
        assert_eq!(server.calls_in_flight(), 2, "a drain without a time limit keeps its streams");
        let began = Instant::now();
        assert_eq!(server.shutdown(DRAIN).await, ShutdownOutcome::Complete);
        assert!(began.elapsed() < DRAIN / 2, "{:?}", began.elapsed());

        let config = development().with_bind_addr(server.local_addr().to_string()).build().expect("valid");
        drop(server);
        let _successor = Server::builder(config).service(FeedServer::new(())).start().await.expect("a server");
        assert_eq!(numbers.await.expect("no panic").expect("all numbers"), Vec::from_iter(0..80));
        assert!(!quiet.is_finished());
    });
}

#[test]
fn by_default_a_resumable_stream_completes_without_a_successor() {
    network::run(async {
        let (server, channel) = start_with(development()).await;
        let client = FeedClient::new(channel).with_timeout(DRAIN / 2);
        let numbers = client.numbers(0, 40).await.expect("a stream").try_collect::<Vec<_>>();
        let (outcome, numbers) = tokio::join!(server.shutdown(DRAIN), tokio::time::timeout(DRAIN, numbers));
        assert_eq!(outcome, ShutdownOutcome::Complete);
        assert_eq!(numbers.expect("an end").expect("all numbers"), Vec::from_iter(0..40));
    });
}

#[test]
fn resumable_stream_that_is_about_to_finish_needs_no_successor() {
    network::run(async {
        let (server, channel) = start().await;
        let client = FeedClient::new(channel);
        let numbers = client.numbers(0, 3).await.expect("a stream").try_collect::<Vec<_>>();
        let (outcome, numbers) = tokio::join!(server.shutdown(DRAIN), numbers);
        assert_eq!((outcome, numbers.expect("all numbers")), (ShutdownOutcome::Complete, vec![0, 1, 2]));
    });
}

#[test]
fn resumable_stream_stays_if_its_handler_would_continue() {
    network::run(async {
        let (server, channel) = start().await;
        let client = FeedClient::new(channel).with_timeout(DRAIN / 2);
        let numbers = client.kept(0, 40).await.expect("a stream").try_collect::<Vec<_>>();
        let (outcome, numbers) = tokio::join!(server.shutdown(DRAIN), numbers);
        assert_eq!((outcome, numbers.expect("all numbers")), (ShutdownOutcome::Complete, Vec::from_iter(0..40)));
    });
}

#[test]
fn resumable_stream_stays_while_a_call_of_another_client_needs_its_items() {
    network::run(async {
        let (server, channel) = start().await;
        let numbers = FeedClient::new(channel).numbers(0, 50).await.expect("a stream");
        let uploader = FeedClient::new(raw_client(&server).await);
        let count = tokio::spawn(uploader.count_items(numbers.map(|number| number.expect("an item"))));
        while server.calls_in_flight() < 2 {
            sleep(PAUSE).await;
        }
        assert_eq!(server.shutdown(DRAIN).await, ShutdownOutcome::Complete);
        assert_eq!(count.await.expect("no panic").expect("a response"), 50);
    });
}

#[test]
fn resumable_stream_leaves_after_the_last_other_call() {
    network::run(async {
        let (server, channel) = start().await;
        let client = FeedClient::new(channel);
        let quiet = tokio::spawn(client.quiet(0).await.expect("a stream").count());
        let items = stream::iter(0..30).then(async |item| sleep(PAUSE).map(|()| item).await);
        let count = tokio::spawn(client.count_items(items));
        while server.calls_in_flight() < 2 {
            sleep(PAUSE).await;
        }
        assert_eq!(server.shutdown(DRAIN).await, ShutdownOutcome::Complete);
        assert_eq!(count.await.expect("no panic").expect("a response"), 30);
        assert!(!quiet.is_finished());
    });
}

#[test]
fn stream_of_a_closed_client_stays_with_its_draining_server() {
    network::run(async {
        let (server, channel) = start().await;
        let client = FeedClient::new(channel.clone());
        let numbers = client.numbers(0, 40).await.expect("a stream").try_collect::<Vec<_>>();
        let (outcome, numbers, ()) = tokio::join!(server.shutdown(DRAIN), numbers, channel.close());
        assert_eq!((outcome, numbers.expect("all numbers").len()), (ShutdownOutcome::Complete, 40));
    });
}

#[test]
fn slow_reader_keeps_a_stream_that_has_arrived_whole() {
    network::run(async {
        let (server, channel) = start().await;
        let client = FeedClient::new(channel);
        let mut numbers = client.burst(0).await.expect("a stream");
        assert_eq!(server.shutdown(DRAIN).await, ShutdownOutcome::Complete);
        for expected in 0..BURST {
            assert_eq!(numbers.try_next().await.expect("no error"), Some(expected));
            sleep(Duration::from_millis(5)).await;
        }
        assert_eq!((numbers.try_next().await.expect("no error"), numbers.resumptions()), (None, 0));
    });
}

#[test]
fn stream_of_a_handler_stays_while_its_own_server_drains() {
    network::run(async {
        let (back, channel) = start().await;
        let has_started = Arc::new(Notify::new());
        let reader = FrontServer::new(Reader(FeedClient::new(channel), Arc::clone(&has_started)));
        let front = Server::builder(development().build().expect("valid")).service(reader);
        let front = front.start().await.expect("a server");
        let count = tokio::spawn(FrontClient::new(raw_client(&front).await).count());
        has_started.notified().await;
        let outcomes = tokio::join!(front.shutdown(DRAIN), back.shutdown(DRAIN));
        assert_eq!(outcomes, (ShutdownOutcome::Complete, ShutdownOutcome::Complete));
        assert_eq!(count.await.expect("no panic").expect("a response"), 40);
    });
}

#[cfg(feature = "tcp")]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stream_stays_on_a_byte_stream_of_the_application() {
    let config = rpcnet::ServerConfig::without_tls().with_stream_dismissal(true).build().expect("valid");
    let server = Arc::new(Server::builder(config).service(FeedServer::new(())).start().await.expect("a server"));
    let served = Arc::clone(&server);
    let target = rpcnet::Target::from_streams("pipe", move || {
        let (near, far) = tokio::io::duplex(64 * 1024);
        std::future::ready(served.serve_stream(far, None, None).map(|()| near).map_err(std::io::Error::other))
    });
    let config = rpcnet::ClientConfig::without_tls().build().expect("valid");
    let client = FeedClient::connect(target, config).await.expect("a client");
    let numbers = client.numbers(0, 30).await.expect("a stream").count();
    let (outcome, count) = tokio::join!(server.shutdown(DRAIN), tokio::time::timeout(DRAIN, numbers));
    assert_eq!((outcome, count.expect("an end")), (ShutdownOutcome::Complete, 30));
}

#[test]
fn first_call_of_a_paused_runtime_reaches_a_restarted_server() -> Result<(), Box<dyn std::error::Error>> {
    let servers = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
    let caller = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let start = |addr: std::net::SocketAddr| {
        let config = rpcnet::ServerConfig::development().with_bind_addr(addr).build()?;
        servers.block_on(rpcnet::Server::builder(config).register("echo", async |bytes| Ok(bytes)).start())
    };
    let server = start(([127, 0, 0, 1], 0).into())?;
    let addr = server.local_addr();
    let client = caller.block_on(rpcnet::Client::connect(addr, rpcnet::ClientConfig::development().build()?))?;
    caller.block_on(client.call("echo", "before"))?;
    // The client does not run, so the shutdown takes its whole time.
    servers.block_on(server.shutdown(std::time::Duration::from_millis(100)));
    drop(server);
    let _successor = start(addr)?;
    // A call on another runtime of this thread reads only the sockets of that runtime.
    let other = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let others = other.block_on(rpcnet::Client::connect(addr, rpcnet::ClientConfig::development().build()?))?;
    other.block_on(others.call("echo", "between"))?;
    assert_eq!(caller.block_on(client.call("echo", "after"))?, "after");
    Ok(())
}
