//! Flow control and other properties of streaming calls. The test `failures` covers how calls end.

use std::{
    future::pending,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;
use rpcnet::{Channel, ClientConfigBuilder, ServerConfigBuilder, prelude::*, stream};
use tokio::{
    sync::{Semaphore, mpsc, oneshot},
    task::JoinSet,
};

use crate::common::{self, network, until};

type Items<T> = Result<T, String>;

/// A number of 1,000-byte messages that exceeds the capacity of QUIC's send buffer (1 MiB), the flow control window (64
/// KiB) and the queues on both sides.
const HELD_UP: usize = 1500;

#[rpcnet::service]
trait Flow {
    async fn ping(&self, number: u32) -> Result<u32, String>;
    /// Returns a stream that borrows from the handler.
    async fn list(&self) -> Result<impl Stream<Item = Items<String>>, String>;
    async fn echo(&self, requests: Streaming<Bytes>) -> Result<impl Stream<Item = Items<Bytes>>, String>;
    /// Streams items of `length` bytes without end.
    async fn produce(&self, length: u32) -> Result<impl Stream<Item = Items<Bytes>>, String>;
    /// Reads no requests.
    async fn ignore(&self, requests: Streaming<Bytes>) -> Result<(), String>;
    /// Returns the first request.
    async fn first(&self, requests: Streaming<Bytes>) -> Result<Bytes, String>;
    /// Streams items without end, and reads no requests.
    async fn talk(&self, requests: Streaming<Bytes>) -> Result<impl Stream<Item = Items<Bytes>>, String>;
    /// Streams items without end, and reads all requests.
    async fn talk_and_listen(&self, requests: Streaming<Bytes>) -> Result<impl Stream<Item = Items<Bytes>>, String>;
    /// Streams one item, and another one when the test releases the handler.
    async fn one_by_one(&self) -> Result<impl Stream<Item = Items<u32>>, String>;
    /// Streams one item, and then computes until the call is cancelled.
    async fn compute(&self) -> Result<impl Stream<Item = Items<u32>>, String>;
    async fn time_left(&self) -> Result<impl Stream<Item = Items<Option<Duration>>>, String>;
    /// Streams `part` several times.
    async fn repeat(&self, part: Bytes, times: u32) -> Result<impl Stream<Item = Items<Bytes>>, String>;
}

/// The implementation of the service. Each call that still exists holds a reference to `alive`.
#[derive(Clone)]
struct MyFlow {
    list: Arc<Vec<String>>,
    alive: Arc<()>,
    produced: Arc<AtomicUsize>,
    heard: Arc<AtomicUsize>,
    release: Arc<Semaphore>,
    dropped: mpsc::UnboundedSender<()>,
}

/// Observes and controls the handlers.
struct Observer {
    handler: MyFlow,
    dropped: mpsc::UnboundedReceiver<()>,
}

struct Guard {
    dropped: mpsc::UnboundedSender<()>,
    _alive: Arc<()>,
}

impl Drop for Guard {
    fn drop(&mut self) {
        // Sending fails if the test has ended.
        let _ = self.dropped.send(());
    }
}

impl MyFlow {
    fn begin(&self) -> Guard {
        Guard { dropped: self.dropped.clone(), _alive: Arc::clone(&self.alive) }
    }

    fn endless(&self, length: usize) -> impl Stream<Item = Items<Bytes>> + Send + use<> {
        let (guard, produced) = (self.begin(), Arc::clone(&self.produced));
        stream::repeat(Bytes::from(vec![7; length])).map(move |item| {
            let _guard = &guard;
            produced.fetch_add(1, Ordering::SeqCst);
            Ok(item)
        })
    }
}

impl Flow for MyFlow {
    async fn ping(&self, number: u32) -> Result<u32, String> {
        Ok(number)
    }

    async fn list(&self) -> Result<impl Stream<Item = Items<String>>, String> {
        Ok(stream::iter(self.list.iter().map(|item| Ok(item.clone()))))
    }

    async fn echo(&self, requests: Streaming<Bytes>) -> Result<impl Stream<Item = Items<Bytes>>, String> {
        let guard = self.begin();
        Ok(requests.map(move |request| {
            let _guard = &guard;
            request.map_err(|error| error.to_string())
        }))
    }

    async fn produce(&self, length: u32) -> Result<impl Stream<Item = Items<Bytes>>, String> {
        Ok(self.endless(length as usize))
    }

    async fn ignore(&self, requests: Streaming<Bytes>) -> Result<(), String> {
        let _held = (self.begin(), requests);
        pending().await
    }

    async fn first(&self, mut requests: Streaming<Bytes>) -> Result<Bytes, String> {
        requests.next().await.expect("one request").map_err(|error| error.to_string())
    }

    async fn talk(&self, requests: Streaming<Bytes>) -> Result<impl Stream<Item = Items<Bytes>>, String> {
        Ok(self.endless(100).inspect(move |_| drop(format!("{requests:?}"))))
    }

    async fn talk_and_listen(
        &self,
        mut requests: Streaming<Bytes>,
    ) -> Result<impl Stream<Item = Items<Bytes>>, String> {
        let heard = Arc::clone(&self.heard);
        tokio::spawn(async move {
            while requests.next().await.is_some_and(|request| request.is_ok()) {
                heard.fetch_add(1, Ordering::SeqCst);
            }
        });
        Ok(self.endless(100))
    }

    async fn one_by_one(&self) -> Result<impl Stream<Item = Items<u32>>, String> {
        let guard = self.begin();
        let second = async move {
            let _guard = guard;
            self.release.acquire().await.expect("never closed").forget();
            Ok(2)
        };
        Ok(stream::iter([Ok(1)]).chain(stream::once(second)))
    }

    async fn compute(&self) -> Result<impl Stream<Item = Items<u32>>, String> {
        let guard = self.begin();
        let second = async move {
            let _guard = guard;
            tokio::task::yield_now().await;
            let context = Context::current().expect("a handler has a context");
            while !context.is_cancelled() {
                std::hint::spin_loop();
            }
            Ok(2)
        };
        Ok(stream::iter([Ok(1)]).chain(stream::once(second)))
    }

    async fn time_left(&self) -> Result<impl Stream<Item = Items<Option<Duration>>>, String> {
        let left = Context::current().expect("a handler has a context").time_left();
        Ok(stream::iter([Ok(left)]))
    }

    async fn repeat(&self, part: Bytes, times: u32) -> Result<impl Stream<Item = Items<Bytes>>, String> {
        Ok(stream::iter(0..times).map(move |_| Ok(part.clone())))
    }
}

impl Observer {
    fn produced(&self) -> usize {
        self.handler.produced.load(Ordering::SeqCst)
    }

    async fn expect_dropped(&mut self) {
        let dropped = tokio::time::timeout(Duration::from_secs(60), self.dropped.recv()).await;
        dropped.expect("in time").expect("the service lives");
    }

    fn calls_alive(&self) -> usize {
        // The observer and the service hold one reference each, which does not belong to a call.
        Arc::strong_count(&self.handler.alive) - 2
    }
}

fn flow() -> (FlowServer<MyFlow>, Observer) {
    let (dropped, seen) = mpsc::unbounded_channel();
    let handler = MyFlow {
        list: Arc::new(["one", "two", "three"].map(String::from).to_vec()),
        alive: Arc::default(),
        produced: Arc::default(),
        heard: Arc::default(),
        release: Arc::new(Semaphore::new(0)),
        dropped,
    };
    (FlowServer::new(handler.clone()), Observer { handler, dropped: seen })
}

async fn serve(
    server: impl FnOnce(ServerConfigBuilder) -> ServerConfigBuilder,
    client: impl FnOnce(ClientConfigBuilder) -> ClientConfigBuilder,
) -> (Server, Observer, FlowClient) {
    let (service, observer) = flow();
    let config = server(common::development()).build().expect("valid");
    let server = Server::builder(config).service(service).start().await.expect("a free port");
    let config = client(network::client()).build().expect("valid");
    let client = FlowClient::connect(server.local_addr(), config).await.expect("the server is there");
    (server, observer, client)
}

async fn serve_by_default() -> (Server, Observer, FlowClient) {
    serve(|config| config, |config| config).await
}

/// Waits until `count` has not grown for the time of 400 round trips, and returns it.
async fn stalled(client: &FlowClient, count: impl Fn() -> usize) -> usize {
    const ROUND_TRIPS: u32 = 400;
    const SIMULATED_ROUND_TRIP: Duration = Duration::from_millis(2);
    loop {
        let before = count();
        // Virtual time passes only while all tasks wait. In real time, only calls show that they have had their turns.
        let calls = if network::is_simulated() { 1 } else { ROUND_TRIPS };
        for number in 0..calls {
            assert_eq!(client.ping(number).await.expect("unary calls go on"), number);
        }
        tokio::time::sleep(SIMULATED_ROUND_TRIP * (ROUND_TRIPS - calls)).await;
        if before > 0 && count() == before {
            return before;
        }
    }
}

/// Returns endless requests, and a counter of the requests that were polled.
fn counted(length: usize) -> (impl Stream<Item = Bytes> + Send + use<>, Arc<AtomicUsize>) {
    let asked = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&asked);
    let item = Bytes::from(vec![7; length]);
    let requests = stream::repeat_with(move || {
        counter.fetch_add(1, Ordering::SeqCst);
        item.clone()
    });
    (requests, asked)
}

fn channel<T: Send + 'static>() -> (mpsc::UnboundedSender<T>, impl Stream<Item = T> + Send + use<T>) {
    let (sender, mut receiver) = mpsc::unbounded_channel();
    (sender, stream::poll_fn(move |cx| receiver.poll_recv(cx)))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn empty_items_are_delivered() {
    let (_server, _observer, client) = serve_by_default().await;
    let empty = vec![Bytes::new(); 1000];
    let answer = client.echo(stream::iter(empty.clone())).await.expect("a stream");
    let items: Vec<Bytes> = answer.map(|item| item.expect("an item")).collect().await;
    assert_eq!(items, empty);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn response_stream_can_borrow_from_the_handler() {
    let (_server, _observer, client) = serve_by_default().await;
    let items: Vec<String> = client.list().await.expect("a stream").map(|item| item.expect("an item")).collect().await;
    assert_eq!(items, ["one", "two", "three"]);
}

#[test]
fn backpressure_from_a_caller_that_does_not_read() {
    network::run(async {
        let window = |config: ClientConfigBuilder| config.with_stream_window_size(64 * 1024);
        let (_server, observer, client) = serve(|config| config, window).await;
        let mut answer = client.produce(1000).await.expect("a stream");
        let produced = stalled(&client, || observer.produced()).await;
        assert!(produced < HELD_UP, "{produced} items of 1,000 bytes");
        for _ in 0..5000 {
            assert_eq!(answer.next().await.expect("an item").expect("a valid item").len(), 1000);
        }
        assert!(observer.produced() >= 5000);
    });
}

#[test]
fn backpressure_from_a_handler_that_does_not_read() {
    network::run(async {
        let window = |config: ServerConfigBuilder| config.with_stream_window_size(64 * 1024);
        let (_server, _observer, client) = serve(window, |config| config).await;
        let (requests, asked) = counted(1000);
        let call = tokio::spawn(client.ignore(requests));
        let asked = stalled(&client, || asked.load(Ordering::SeqCst)).await;
        assert!(asked < HELD_UP, "{asked} requests of 1,000 bytes");
        call.abort();
    });
}

// Only on one thread does each `yield_now` give the producers a turn.
#[tokio::test(flavor = "current_thread")]
async fn backpressure_applies_to_in_process_calls() {
    let (service, observer) = flow();
    let client = FlowClient::new(InProcess::new(service));
    let answer = client.produce(1000).await.expect("a stream");
    let (requests, asked) = counted(1000);
    let call = tokio::spawn(client.ignore(requests));
    until("both have begun", || observer.produced() > 0 && asked.load(Ordering::SeqCst) > 0).await;
    for _ in 0..1000 {
        tokio::task::yield_now().await;
    }
    assert!(observer.produced() < 200, "{} items of 1,000 bytes", observer.produced());
    assert!(asked.load(Ordering::SeqCst) < 200, "{asked:?} requests of 1,000 bytes");
    drop(answer);
    call.abort();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn handler_can_respond_before_reading_all_requests() {
    let (_server, _observer, client) = serve_by_default().await;
    let (requests, _asked) = counted(1000);
    assert_eq!(client.first(requests).await.expect("a response").len(), 1000);
    let one_and_silence = stream::iter([Bytes::from("one")]).chain(stream::pending());
    assert_eq!(client.first(one_and_silence).await.expect("a response"), "one");
}

// Only on one thread does `stalled` prove that the sender is blocked, and not just waiting for a core.
#[tokio::test(flavor = "current_thread")]
async fn responses_flow_while_requests_are_blocked() {
    let window = |config: ServerConfigBuilder| config.with_stream_window_size(64 * 1024);
    let (_server, _observer, client) = serve(window, |config| config).await;
    let (requests, asked) = counted(1000);
    let mut answer = client.talk(requests).await.expect("a stream");
    let held_up = stalled(&client, || asked.load(Ordering::SeqCst)).await;
    for _ in 0..20_000 {
        answer.next().await.expect("an item").expect("a valid item");
    }
    assert_eq!(asked.load(Ordering::SeqCst), held_up);
}

// Only on one thread does `stalled` prove that the handler is blocked, and not just waiting for a core.
#[tokio::test(flavor = "current_thread")]
async fn requests_flow_while_responses_are_blocked() {
    let window = |config: ClientConfigBuilder| config.with_stream_window_size(64 * 1024);
    let (_server, observer, client) = serve(|config| config, window).await;
    let (requests, sent) = channel();
    let _answer = client.talk_and_listen(sent).await.expect("a stream");
    let send = async |count: usize| {
        let expected = observer.handler.heard.load(Ordering::SeqCst) + count;
        (0..count).for_each(|_| requests.send(Bytes::from_static(&[7; 100])).expect("sent"));
        until("all were heard", || observer.handler.heard.load(Ordering::SeqCst) == expected).await;
    };
    // If the server has waited for acknowledgements, s2n-quic wakes it only once its send buffer is empty. The first
    // request wakes it too, and it then fills the room that the first window has left.
    stalled(&client, || observer.produced()).await;
    send(1).await;
    let held_up = stalled(&client, || observer.produced()).await;
    send(20_000).await;
    assert_eq!(observer.produced(), held_up);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cpu_bound_stream_sees_cancellation() {
    let (server, mut observer, client) = serve_by_default().await;
    let mut answer = client.compute().await.expect("a stream");
    assert_eq!(answer.next().await.expect("an item").expect("a valid item"), 1);
    drop(answer);
    observer.expect_dropped().await;
    until("the call is over", || server.calls_in_flight() == 0).await;
}

/// This test depends on how s2n-quic handles reads into an empty buffer: see `poll_failure` in
/// `carrier/quic/workarounds/stream.rs`.
#[test]
fn cancellation_reaches_a_handler_that_does_not_read() {
    network::run(async {
        let window = |config: ServerConfigBuilder| config.with_stream_window_size(256 * 1024);
        let (server, mut observer, client) = serve(window, |config| config).await;
        let (requests, asked) = counted(1000);
        let call = tokio::spawn(client.ignore(requests));
        until("the handler has started", || observer.calls_alive() == 1).await;
        until("the handler's queue is full", || asked.load(Ordering::SeqCst) > 100).await;
        stalled(&client, || asked.load(Ordering::SeqCst)).await;
        assert!(!call.is_finished() && observer.calls_alive() == 1);
        call.abort();
        observer.expect_dropped().await;
        until("the call is over", || server.calls_in_flight() == 0).await;
    });
}

#[test]
fn dropped_unread_stream_does_not_affect_others() {
    network::run(async {
        let (_server, mut observer, client) = serve_by_default().await;
        let mut other = client.one_by_one().await.expect("a stream");
        assert_eq!(other.next().await.expect("an item").expect("a valid item"), 1);
        for _ in 0..5 {
            let before = observer.produced();
            let unread = client.produce(1000).await.expect("a stream");
            stalled(&client, || observer.produced() - before).await;
            drop(unread);
            observer.expect_dropped().await;
        }
        assert_eq!(client.ping(1).await.expect("a response"), 1);
        observer.handler.release.add_permits(1);
        assert_eq!(other.next().await.expect("an item").expect("on the same connection"), 2);
    });
}

#[test]
fn cancelled_upload_does_not_affect_other_streams() {
    network::run(async {
        let (_server, mut observer, client) = serve_by_default().await;
        let mut other = client.one_by_one().await.expect("a stream");
        assert_eq!(other.next().await.expect("an item").expect("a valid item"), 1);
        for _ in 0..5 {
            let (requests, asked) = counted(1000);
            let call = tokio::spawn(client.ignore(requests));
            until("both handlers run", || observer.calls_alive() == 2).await;
            stalled(&client, || asked.load(Ordering::SeqCst)).await;
            call.abort();
            observer.expect_dropped().await;
        }
        assert_eq!(client.ping(1).await.expect("a response"), 1);
        observer.handler.release.add_permits(1);
        assert_eq!(other.next().await.expect("an item").expect("on the same connection"), 2);
    });
}

#[test]
fn cancelled_upload_to_a_slow_handler_does_not_affect_other_streams() {
    network::run(async {
        let (_server, mut observer, client) = serve_by_default().await;
        let mut other = client.one_by_one().await.expect("a stream");
        assert_eq!(other.next().await.expect("an item").expect("a valid item"), 1);
        // The length of the requests determines how much the server has read since it last announced a limit.
        for length in (10_000..20_000).step_by(1000) {
            let (requests, asked) = counted(length);
            let unread = client.echo(requests).await.expect("a stream");
            stalled(&client, || asked.load(Ordering::SeqCst)).await;
            drop(unread);
            observer.expect_dropped().await;
            assert_eq!(client.ping(1).await.expect("a response"), 1);
        }
        observer.handler.release.add_permits(1);
        assert_eq!(other.next().await.expect("an item").expect("on the same connection"), 2);
    });
}

#[test]
fn failed_requests_do_not_affect_other_streams_while_responses_are_unread() {
    network::run(async {
        // The size of the window determines how much of the last packet fits into it.
        for window in (64_000..80_000).step_by(3000) {
            let window = |config: ClientConfigBuilder| config.with_stream_window_size(window);
            let (_server, mut observer, client) = serve(|config| config, window).await;
            let mut other = client.one_by_one().await.expect("a stream");
            assert_eq!(other.next().await.expect("an item").expect("a valid item"), 1);
            let (requests, sent) = channel();
            let mut answer = client.talk(sent).await.expect("a stream");
            stalled(&client, || observer.produced()).await;
            requests.send(Bytes::from(vec![7; 5 << 20])).expect("sent");
            observer.expect_dropped().await;
            assert_eq!(client.ping(1).await.expect("a response"), 1);
            let error = loop {
                if let Err(error) = answer.next().await.expect("an error at the end") {
                    break error;
                }
            };
            assert_eq!(error.rpc_error().map(|error| error.kind()), Some(ErrorKind::MessageTooLarge), "{error}");
            observer.handler.release.add_permits(1);
            assert_eq!(other.next().await.expect("an item").expect("on the same connection"), 2);
        }
    });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unread_requests_do_not_affect_other_streams() {
    let (_server, observer, client) = serve_by_default().await;
    let mut other = client.one_by_one().await.expect("a stream");
    assert_eq!(other.next().await.expect("an item").expect("a valid item"), 1);
    for _ in 0..20 {
        let (requests, _asked) = counted(100_000);
        assert_eq!(client.first(requests).await.expect("a response").len(), 100_000);
    }
    assert_eq!(client.ping(1).await.expect("a response"), 1);
    observer.handler.release.add_permits(1);
    assert_eq!(other.next().await.expect("an item").expect("on the same connection"), 2);
}

#[test]
fn lost_connection_cancels_a_handler_that_does_not_read() {
    network::run(async {
        let idle = Duration::from_secs(2);
        let (server, mut observer, _) = serve(|config| config.with_idle_timeout(idle), |config| config).await;
        let proxy = common::proxy::Proxy::to(server.local_addr());
        let client = FlowClient::new(common::raw_client_over(&proxy, network::client()).await);
        let (requests, asked) = counted(1000);
        let call = tokio::spawn(client.ignore(requests));
        stalled(&client, || asked.load(Ordering::SeqCst)).await;
        proxy.swallow(true);
        observer.expect_dropped().await;
        until("the call is over", || server.calls_in_flight() == 0).await;
        call.abort();
    });
}

async fn left<C: Channel>(client: &FlowClient<C>) -> Option<Duration> {
    client.time_left().await.expect("a stream").next().await.expect("an item").expect("a valid item")
}

#[test]
fn streams_have_no_default_deadline() {
    network::run(async {
        let (_server, _observer, client) =
            serve(|config| config, |config| config.with_timeout(Duration::from_secs(5))).await;
        assert_eq!(left(&client).await, None);
        let given = left(&client.with_timeout(Duration::from_secs(60))).await.expect("a deadline");
        assert!(given > Duration::from_secs(50) && given <= Duration::from_secs(60), "{given:?}");
    });
}

#[tokio::test(start_paused = true)]
async fn only_explicit_timeouts_limit_streams_after_their_start() {
    const HOUR: Duration = Duration::from_secs(3600);
    let (service, mut observer) = flow();
    let client = FlowClient::new(InProcess::new(service).with_timeout(Duration::from_secs(5)));
    let mut lasting = client.one_by_one().await.expect("a stream");
    assert_eq!(lasting.next().await.expect("an item").expect("a valid item"), 1);
    tokio::time::advance(HOUR).await;
    observer.handler.release.add_permits(1);
    assert_eq!(lasting.next().await.expect("an item").expect("an hour later"), 2);

    let begun = tokio::time::Instant::now();
    let mut limited = client.with_timeout(HOUR).one_by_one().await.expect("a stream");
    assert_eq!(limited.next().await.expect("an item").expect("a valid item"), 1);
    let error = limited.next().await.expect("an end").expect_err("too late");
    assert_eq!(error.rpc_error().map(|error| error.kind()), Some(ErrorKind::DeadlineExceeded));
    assert_eq!(begun.elapsed().as_secs(), HOUR.as_secs());
    drop(lasting);
    observer.expect_dropped().await;
}

/// A service whose handler reads a stream of another service.
#[rpcnet::service]
trait Relay {
    async fn time_left_behind(&self) -> Result<Option<Duration>, String>;
}

struct MyRelay(FlowClient);

impl Relay for MyRelay {
    async fn time_left_behind(&self) -> Result<Option<Duration>, String> {
        Ok(left(&self.0).await)
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nested_stream_inherits_the_remaining_time() {
    let (_server, _observer, behind) = serve_by_default().await;
    let config = common::development().build().expect("valid");
    let relay = Server::builder(config).service(RelayServer::new(MyRelay(behind))).start().await.expect("a free port");
    let client = RelayClient::new(common::raw_client(&relay).await);
    let left = client.with_timeout(Duration::from_secs(20)).time_left_behind().await.expect("a response");
    assert!(left.is_some_and(|left| left <= Duration::from_secs(20)), "{left:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn many_streams_share_a_connection() {
    const STREAMS: usize = 200;
    let (server, observer, client) = serve_by_default().await;
    let mut streams = Vec::new();
    for number in 0..STREAMS {
        let (requests, sent) = channel();
        requests.send(Bytes::from(number.to_string())).expect("sent");
        streams.push((requests, client.echo(sent).await.expect("a stream")));
    }
    assert_eq!(server.calls_in_flight(), STREAMS);
    for (number, (_, answer)) in streams.iter_mut().enumerate() {
        assert_eq!(answer.next().await.expect("an item").expect("a valid item"), number.to_string());
    }
    for (requests, answer) in &mut streams {
        *requests = mpsc::unbounded_channel().0;
        assert!(answer.next().await.is_none());
    }
    until("all are over", || server.calls_in_flight() == 0 && observer.calls_alive() == 0).await;
}

// Only on one thread is the first poll of a call certain to end before its response arrives.
#[tokio::test(flavor = "current_thread")]
async fn dropped_streams_release_all_resources() {
    const AT_ONCE: usize = 100;
    let (server, observer, client) = serve_by_default().await;
    for _ in 0..100 {
        let mut calls = JoinSet::new();
        for number in 0..AT_ONCE {
            let client = client.clone();
            calls.spawn(async move {
                // Some calls are dropped before they return a stream, some after that, and some after the first item.
                let begins = client.one_by_one();
                if number % 3 > 0 {
                    let mut answer = begins.await.expect("a stream");
                    if number % 3 > 1 {
                        assert_eq!(answer.next().await.expect("an item").expect("a valid item"), 1);
                    }
                } else {
                    assert!(futures::poll!(Box::pin(begins)).is_pending());
                }
            });
        }
        while let Some(call) = calls.join_next().await {
            call.expect("no panic");
        }
    }
    until("no call is in flight", || server.calls_in_flight() == 0).await;
    until("no handler is left", || observer.calls_alive() == 0).await;
    assert_eq!(client.ping(1).await.expect("unharmed"), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn large_arguments_and_items_arrive_complete() {
    let (_server, _observer, client) = serve_by_default().await;
    for length in [70_000, 1_000_000] {
        let part: Bytes = (0..length).map(|at| (at % 251) as u8).collect();
        let answer = client.repeat(part.clone(), 5).await.expect("a stream");
        let items: Vec<Bytes> = answer.map(|item| item.expect("an item")).collect().await;
        assert_eq!(items, vec![part.clone(); 5]);
        let requests = stream::iter(vec![part.clone(); 5]);
        let items: Vec<Bytes> =
            client.echo(requests).await.expect("a stream").map(|item| item.expect("an item")).collect().await;
        assert_eq!(items, vec![part; 5]);
    }
}

#[test]
fn unary_calls_complete_while_streams_are_unread() {
    network::run(async {
        let (_server, observer, client) = serve_by_default().await;
        let mut unread = Vec::new();
        for _ in 0..24 {
            unread.push(client.produce(10_000).await.expect("a stream"));
        }
        let (requests, _asked) = counted(10_000);
        let ignored = tokio::spawn(client.ignore(requests));
        stalled(&client, || observer.produced()).await;
        assert_eq!(client.with_timeout(common::TEST_TIMEOUT).ping(7).await.expect("a response"), 7);
        for answer in &mut unread {
            answer.next().await.expect("an item").expect("a valid item");
        }
        ignored.abort();
    });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn requests_are_dropped_when_the_response_arrives() {
    let (_server, _observer, client) = serve_by_default().await;
    let (guard, finish_when_released) = oneshot::channel::<()>();
    let wait = stream::once(async move {
        let _guard = guard;
        pending::<Bytes>().await
    });
    let requests = stream::iter([Bytes::from("one")]).chain(wait);
    assert_eq!(client.first(requests).await.expect("a response"), "one");
    finish_when_released.await.expect_err("dropped with the call");
}
