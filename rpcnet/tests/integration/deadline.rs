//! Deadlines: sent to the server, enforced there, and inherited by the calls of a handler.

use std::time::Duration;

use rpcnet::{Channel, InProcess, prelude::*, stream};
use tokio::sync::mpsc;

use rpcnet::interceptors::SendErrorTexts;

use crate::common::{
    self, Event, Probe, ProbeClient, ProbeError, ProbeServer, development, network, probe, rpc, serve,
};

/// A timeout that is long enough for a call to reach its handler on a busy machine.
const SOON: Duration = Duration::from_secs(2);

#[test]
fn server_limits_the_duration_of_unary_calls() {
    network::run(async {
        let (_server, mut observer, client) = serve(development().with_max_unary_timeout(SOON)).await;
        let error = client.with_timeout(Duration::from_secs(3600)).wait().await.expect_err("it never ends");
        assert_eq!(error.rpc_error().map(RpcError::kind), Some(ErrorKind::DeadlineExceeded));
        assert!(error.to_string().contains("`with_max_unary_timeout`"), "{error}");
        observer.expect(Event::Started).await;
        observer.expect(Event::Dropped).await;
        let own = client.with_timeout(SOON / 2).wait().await.expect_err("it never ends");
        assert!(!own.to_string().contains("with_max_unary_timeout"), "{own}");
    });
}

#[test]
fn expired_call_is_not_sent() {
    network::run(async {
        let (_server, mut observer, client) = serve(development()).await;
        let error = client.with_timeout(Duration::ZERO).wait().await.expect_err("too late");
        let error = error.rpc_error().expect("no application error");
        assert_eq!((error.kind(), error.executed()), (ErrorKind::DeadlineExceeded, Executed::No));
        client.echo("ping".into()).await.expect("a response");
        // If the call had been sent, it would have arrived before the echo.
        assert!(!matches!(futures_now(observer.next()), Some(Event::Started)));
    });
}

/// Polls a future once.
fn futures_now<T>(future: impl Future<Output = T>) -> Option<T> {
    let mut future = std::pin::pin!(future);
    match future.as_mut().poll(&mut std::task::Context::from_waker(std::task::Waker::noop())) {
        std::task::Poll::Ready(value) => Some(value),
        std::task::Poll::Pending => None,
    }
}

#[test]
fn call_timeout_overrides_method_and_client_timeouts() {
    network::run(async {
        let (_server, _observer, client) = serve(development()).await;
        let left = |left: Result<Option<Duration>, _>| left.expect("a response").expect("a deadline").as_secs_f64();
        // The expected ranges of the remaining time do not overlap. So each range shows which timeout applies, even if
        // calls take long.
        let by_client = left(client.time_left().await);
        assert!((7.1..=30.1).contains(&by_client), "{by_client}");
        let by_trait = left(client.time_left_by_trait().await);
        assert!((0.0..=7.1).contains(&by_trait), "{by_trait}");
        let by_call = left(client.with_timeout(Duration::from_secs(120)).time_left_by_trait().await);
        assert!((30.1..=120.1).contains(&by_call), "{by_call}");
    });
}

/// A service whose handler calls another service.
#[rpcnet::service]
trait Relay {
    async fn time_left_behind(&self) -> Result<Option<Duration>, ProbeError>;
    #[rpc(no_cancel)]
    async fn time_left_behind_no_cancel(&self) -> Result<Option<Duration>, ProbeError>;
}

struct MyRelay<C>(ProbeClient<C>);

impl<C: Channel> Relay for MyRelay<C> {
    async fn time_left_behind(&self) -> Result<Option<Duration>, ProbeError> {
        // This call requests a longer timeout than its own caller has left.
        let left = self.0.with_timeout(Duration::from_secs(3600)).time_left().await;
        left.map_err(|error| ProbeError::Refused { reason: error.to_string() })
    }

    async fn time_left_behind_no_cancel(&self) -> Result<Option<Duration>, ProbeError> {
        self.time_left_behind().await
    }
}

#[test]
fn nested_call_inherits_the_remaining_time() {
    network::run(async {
        let (_server, _observer, behind) = serve(development()).await;
        let config = development().build().expect("a valid configuration");
        let relay =
            Server::builder(config).service(RelayServer::new(MyRelay(behind))).start().await.expect("a free port");
        let client = RelayClient::new(common::raw_client(&relay).await);
        // At first, the server runs the handler as a separate task. After some calls, it runs the handler inline.
        for _ in 0..50 {
            let left = client.with_timeout(Duration::from_secs(20)).time_left_behind().await.expect("a response");
            assert!(left.is_some_and(|left| left <= Duration::from_secs(20)), "{left:?}");
            let left =
                client.with_timeout(Duration::from_secs(20)).time_left_behind_no_cancel().await.expect("a response");
            assert!(left.is_some_and(|left| left > Duration::from_secs(20)), "{left:?}");
        }
    });
}

#[rpcnet::service]
trait Archive {
    /// Stores the numbers in another service.
    #[rpc(no_cancel)]
    async fn store(&self, numbers: Streaming<u32>) -> Result<(), String>;
}

/// An archive that calls the other service long after the deadline of its own caller.
struct SlowArchive {
    behind: ProbeClient<InProcess>,
    stored: mpsc::UnboundedSender<Result<(), String>>,
}

impl Archive for SlowArchive {
    async fn store(&self, _numbers: Streaming<u32>) -> Result<(), String> {
        tokio::time::sleep(Duration::from_secs(60)).await;
        let unary = self.behind.echo("data".into()).await.map(drop).map_err(|error| error.to_string());
        self.stored.send(unary).expect("the test listens");
        let stream = self.behind.count(1).await.map(drop).map_err(|error| error.to_string());
        self.stored.send(stream).expect("the test listens");
        Ok(())
    }
}

#[tokio::test(start_paused = true)]
async fn handler_of_a_no_cancel_method_can_make_calls_after_the_deadline() {
    let (service, _observer) = probe();
    let (stored, mut results) = mpsc::unbounded_channel();
    let archive = SlowArchive { behind: ProbeClient::new(InProcess::new(service)), stored };
    let client = ArchiveClient::new(InProcess::new(ArchiveServer::new(archive))).with_timeout(Duration::from_secs(5));
    let error = common::rpc(client.store(stream::iter([1, 2])).await);
    assert_eq!(error.kind(), ErrorKind::DeadlineExceeded);
    assert_eq!(results.recv().await, Some(Ok(())), "a unary call");
    assert_eq!(results.recv().await, Some(Ok(())), "a streaming call");
}

#[rpcnet::service]
trait Shop {
    async fn order(&self) -> Result<(), String>;
}

#[rpcnet::service]
trait Stock {
    async fn reserve(&self) -> Result<(), String>;
}

/// A service whose handler calls another service.
struct Next<C>(C);

impl<C: Channel> Shop for Next<StockClient<C>> {
    async fn order(&self) -> Result<(), String> {
        self.0.reserve().await.map_err(|error| error.to_string())
    }
}

impl<C: Channel> Stock for Next<ProbeClient<C>> {
    async fn reserve(&self) -> Result<(), String> {
        self.0.wait().await.map_err(|error| error.to_string())
    }
}

#[test]
fn the_error_names_the_slow_server_behind_two_others_only_for_trusted_callers() {
    network::run(async {
        let (_probe, _observer, probe) = serve(development()).await;
        let trusting = || Server::builder(development().build().expect("valid")).interceptor(SendErrorTexts);
        let stock = trusting().service(StockServer::new(Next(probe))).start().await.expect("a free port");
        let stock_client = StockClient::new(common::raw_client(&stock).await);
        let shop = trusting().service(ShopServer::new(Next(stock_client.clone()))).start().await.expect("a port");
        let client = ShopClient::new(common::raw_client(&shop).await);

        let is_reported = |text: &str| {
            let waits: Vec<_> = text.split(" s of it waiting for ").filter_map(|part| part.split(' ').next()).collect();
            waits == ["Shop.order:", "Stock.reserve", "Probe.wait"] && text.ends_with(" s in the handler)))")
        };
        expect_report(client.with_timeout(2 * SOON).order().await, is_reported);

        let shop = Server::builder(development().build().expect("valid")).service(ShopServer::new(Next(stock_client)));
        let shop = shop.start().await.expect("a port");
        let client = ShopClient::new(common::raw_client(&shop).await);
        let has_no_name = |text: &str| text.ends_with(" s of it waiting for another call)");
        expect_report(client.with_timeout(2 * SOON).order().await, has_no_name);
    });
}

/// Checks that a call has exceeded its deadline, and that `is_reported` accepts the text of its error.
fn expect_report(result: Result<(), CallError<String>>, is_reported: impl Fn(&str) -> bool) {
    let error = rpc(result);
    assert_eq!(error.kind(), ErrorKind::DeadlineExceeded);
    // In real time, an error response may arrive too late to be included in the error of the outer call.
    assert!(is_reported(&error.to_string()) || !network::is_simulated(), "{error}");
}

/// A service whose handlers make streaming calls.
#[rpcnet::service]
trait Totals {
    async fn sum(&self) -> Result<(), String>;
    async fn count(&self) -> Result<(), String>;
}

impl<C: Channel> Totals for Next<ProbeClient<C>> {
    async fn sum(&self) -> Result<(), String> {
        self.0.sum(stream::iter([1])).await.map(drop).map_err(|error| error.to_string())
    }

    async fn count(&self) -> Result<(), String> {
        self.0.count_late().await.map(drop).map_err(|error| error.to_string())
    }
}

#[test]
fn deadline_error_tells_which_streaming_call_the_handler_waited_for() {
    network::run(async {
        let (_probe, _observer, probe) = serve(development()).await;
        let config = development().build().expect("a valid configuration");
        let totals = Server::builder(config)
            .interceptor(SendErrorTexts)
            .service(TotalsServer::new(Next(probe)))
            .start()
            .await
            .expect("a free port");
        let client = TotalsClient::new(common::raw_client(&totals).await).with_timeout(2 * SOON);
        let names = |method: &'static str| {
            move |text: &str| text.contains(&format!(" waiting for {method} ")) && text.ends_with(" s in the handler))")
        };
        let (sum, count) = tokio::join!(client.sum(), client.count());
        expect_report(sum, names("Probe.sum"));
        expect_report(count, names("Probe.count_late"));
    });
}

#[test]
fn handler_gets_the_error_if_another_server_stops_its_nested_call_early() {
    network::run(async {
        // This server stops its handlers earlier than their callers request.
        let (_probe, _observer, probe) = serve(development().with_max_unary_timeout(SOON)).await;
        let config = development().build().expect("a valid configuration");
        let stock = Server::builder(config).service(StockServer::new(Next(probe))).start().await.expect("a free port");
        let client = StockClient::new(common::raw_client(&stock).await);
        let error =
            client.with_timeout(common::TEST_TIMEOUT).reserve().await.expect_err("the last handler never responds");
        let seen = error.into_application().expect("the error that the handler has seen");
        assert!(seen.contains("the deadline passed and the handler was stopped"), "{seen}");
    });
}

#[test]
fn deadline_error_contains_the_method_and_the_server_address() {
    network::run(async {
        let (server, _observer, client) = serve(development()).await;
        let client = client.with_timeout(SOON);
        let mut numbers = client.count(1).await.expect("a stream");
        let ended = async { numbers.next().await.expect("an error") };
        let (unary, upload, ended) = tokio::join!(client.wait(), client.sum(stream::pending()), ended);
        for (method, error) in [("Probe.wait", rpc(unary)), ("Probe.sum", rpc(upload)), ("Probe.count", rpc(ended))] {
            assert_eq!(error.kind(), ErrorKind::DeadlineExceeded);
            let text = error.to_string();
            assert!(text.starts_with(&format!("{method}: {} after ", server.local_addr())), "{text}");
        }
    });
}

#[test]
fn deadline_error_tells_that_the_server_was_at_its_limit_of_concurrent_calls() {
    network::run(async {
        let (server, mut observer, client) = serve(development().with_max_unary_calls_per_connection(1)).await;
        let first = tokio::spawn(client.wait_without_cancel());
        observer.expect(Event::Started).await;
        let error = rpc(client.with_timeout(common::SHORT_TIMEOUT).wait().await);
        assert_eq!((error.kind(), error.executed()), (ErrorKind::DeadlineExceeded, Executed::No));
        let text = error.to_string();
        assert!(text.starts_with(&format!("Probe.wait: {} after ", server.local_addr())), "{text}");
        assert!(text.contains(" s waiting at the limit of concurrent calls"), "{text}");
        observer.release(1);
        first.await.expect("no panic").expect("a response");
    });
}

#[tokio::test(start_paused = true)]
async fn in_process_deadlines_use_virtual_time() {
    let (service, mut observer) = probe();
    let client = ProbeClient::new(InProcess::new(service));
    let start = tokio::time::Instant::now();
    let error = client.with_timeout(Duration::from_secs(600)).wait().await.expect_err("it never ends");
    assert_eq!(error.rpc_error().map(|error| error.kind()), Some(ErrorKind::DeadlineExceeded));
    assert_eq!(start.elapsed().as_secs(), 600);
    observer.expect(Event::Started).await;
    observer.expect(Event::Dropped).await;
}

#[tokio::test(start_paused = true)]
async fn single_response_must_arrive_within_the_default_timeout_after_the_last_request() {
    let (service, mut observer) = probe();
    let client = ProbeClient::new(InProcess::new(service).with_timeout(Duration::from_secs(30)));
    let start = tokio::time::Instant::now();
    let requests = stream::unfold(0, async |number| {
        tokio::time::sleep(Duration::from_secs(60)).await;
        (number < 2).then_some((number, number + 1))
    });
    let result = tokio::time::timeout(Duration::from_secs(3600), client.sum(requests)).await;
    let error = common::rpc(result.expect("the call has a deadline"));
    assert_eq!((error.kind(), error.executed()), (ErrorKind::DeadlineExceeded, Executed::Maybe));
    assert_eq!(start.elapsed().as_secs(), 3 * 60 + 30);
    let text = error.to_string();
    assert!(text.contains(" (180.0") && text.contains(" s sending requests, 30.0"), "{text}");
    observer.expect(Event::Started).await;
    observer.expect(Event::Dropped).await;
}

#[test]
fn service_trait_has_an_alias_with_the_suffix_handler() {
    fn is_handler<H: common::ProbeHandler>(_: &ProbeServer<H>) {}
    fn is_probe<H: Probe>(_: &ProbeServer<H>) {}
    let (service, _observer) = probe();
    is_handler(&service);
    is_probe(&service);
}

/// A service for endless streams. Their next item is always ready, so no future is ever pending.
#[rpcnet::service]
trait Busy {
    async fn numbers(&self) -> Result<impl Stream<Item = Result<u64, ()>>, ()>;
    async fn sum(&self, numbers: Streaming<u64>) -> Result<u64, ()>;
}

struct Counts;

impl Busy for Counts {
    async fn numbers(&self) -> Result<impl Stream<Item = Result<u64, ()>>, ()> {
        Ok(stream::iter((0..).map(Ok)))
    }

    async fn sum(&self, mut numbers: Streaming<u64>) -> Result<u64, ()> {
        let mut sum = 0;
        while let Some(Ok(number)) = numbers.next().await {
            sum += number;
        }
        Ok(sum)
    }
}

async fn busy() -> (Server, BusyClient) {
    let config = development().build().expect("valid");
    let server = Server::builder(config).service(BusyServer::new(Counts)).start().await.expect("a free port");
    let client = BusyClient::new(common::raw_client(&server).await);
    (server, client)
}

async fn in_time<T>(future: impl Future<Output = T>) -> T {
    tokio::time::timeout(common::TEST_TIMEOUT, future).await.expect("the deadline ends it")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn response_stream_that_is_always_ready_ends_at_the_deadline() {
    let (_server, client) = busy().await;
    let mut numbers = client.with_timeout(SOON).numbers().await.expect("a stream");
    let read = async {
        loop {
            if let Err(error) = numbers.next().await.expect("endless") {
                return error;
            }
        }
    };
    let error = in_time(read).await;
    let error = error.rpc_error().expect("no application error");
    assert_eq!((error.kind(), error.executed()), (ErrorKind::DeadlineExceeded, Executed::Yes));
    assert!(in_time(numbers.next()).await.is_none());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn call_whose_request_stream_is_always_ready_ends_at_the_deadline() {
    let (_server, client) = busy().await;
    let error = in_time(client.with_timeout(SOON).sum(stream::iter(0..))).await.expect_err("endless");
    let error = error.rpc_error().expect("no application error");
    assert_eq!(error.kind(), ErrorKind::DeadlineExceeded);
    assert_ne!(error.executed(), Executed::No);
}
