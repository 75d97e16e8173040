//! Both halves of a session on the in-memory carrier, in virtual time.

mod stalls;
mod waiting;

use std::{
    future::{pending, poll_fn},
    sync::{Arc, LazyLock},
    time::Duration,
};

use bytes::{BufMut, Bytes, BytesMut};
use futures::{FutureExt, StreamExt, future::join_all, stream};
use tokio::{
    sync::Semaphore,
    task::JoinHandle,
    time::{Instant, sleep},
};

use super::{
    calling::{CallingSettings, Connection, Direction, LoadReports},
    serving::Session,
};
use crate::{
    ClientConfig, ErrorKind, Executed, RawResponseStream, RpcError, ServerConfig, Streaming,
    call::{AnyRequest, Raw, Response, StreamingCall, UnaryCall, method_id},
    carrier::{self, Connected, FrameReceiver},
    channel::{Availability, Halves, Pending, Properties, RawChannel, bidirectional, encoded},
    dispatch::{Host, Router},
    limits::Resource,
    reflection::internal::Registry,
    wire::{FrameKind, Hello, LANE_MESSAGE_BYTES_MAX, Outlook, RequestHead, ResponseHead, Status, StreamKind},
};

const SECOND: Duration = Duration::from_secs(1);
const TIMEOUT: Duration = Duration::from_secs(600);

/// The serving end of a connection.
struct Served {
    host: Arc<Host>,
    carrier: Arc<carrier::Connection>,
    task: JoinHandle<()>,
    /// Each permit lets one call of `wait` respond.
    release: Arc<Semaphore>,
}

impl Served {
    fn start(connected: Connected) -> Self {
        Self::start_with(connected, |_| {})
    }

    fn start_with((carrier, acceptor): Connected, change: impl FnOnce(&mut Host)) -> Self {
        let mut router = Router::default();
        let release = Arc::new(Semaphore::new(0));
        let waiting = Arc::clone(&release);
        let wait = move |message| {
            Arc::clone(&waiting).acquire_owned().map(|permit| permit.map(|permit| permit.forget())).map(|_| Ok(message))
        };
        let endless = |_| async { Ok(stream::repeat_with(|| Ok(Bytes::from(vec![7; 1000])))) };
        let added = [
            router.add_raw("echo".into(), |message| async { Ok(message) }, Arc::new(())),
            router.add_raw("large".into(), |_| async { Ok(vec![7; 4 * LANE_MESSAGE_BYTES_MAX].into()) }, Arc::new(())),
            router.add_raw("wait".into(), wait, Arc::new(())),
            router.add_raw_streaming("relay".into(), |requests: Streaming<Bytes>| async { Ok(requests) }, Arc::new(())),
            router.add_raw_streaming("endless".into(), endless, Arc::new(())),
        ];
        assert!(added.iter().all(Result::is_ok));
        let config = ServerConfig::development().build().expect("valid");
        let registry = Arc::new(Registry::new(router.schemas()));
        let mut host = Host::new(&config, router, registry, Arc::default());
        change(&mut host);
        let host = Arc::new(host);
        let session = Session::new(&host, &carrier, None, None, None);
        Self { host, carrier, release, task: tokio::spawn(async move { session.serve(acceptor, pending()).await }) }
    }

    fn memory(&self) -> usize {
        self.host.accounts.memory.held()
    }

    fn used(&self, resource: Resource) -> usize {
        self.host.accounts.total(resource)
    }
}

/// The calling end of a connection.
#[derive(Clone)]
struct Caller(Arc<Connection>);

impl Caller {
    async fn open(connected: Connected) -> Self {
        let config = ClientConfig::development().build().expect("valid");
        let settings = CallingSettings::of_client(config.settings(), Direction::Forward);
        Self(
            Connection::open(connected, settings, &LoadReports::default(), Box::new(|_| Box::pin(pending())))
                .await
                .expect("hello"),
        )
    }

    fn call(
        &self,
        name: &'static str,
        message: impl Into<Bytes>,
        timeout: Duration,
    ) -> JoinHandle<Result<Bytes, RpcError>> {
        let this = self.clone();
        let mut message = Raw(message.into());
        tokio::spawn(
            async move { this.unary(&UnaryCall::raw(name, timeout, false), &mut message).await?.into_result() },
        )
    }

    async fn stream(&self, name: &'static str, requests: Vec<Bytes>) -> RawResponseStream {
        let put = |message: &Bytes, _: &mut _, out: &mut Vec<u8>| {
            out.extend_from_slice(message);
            Ok(())
        };
        let call = StreamingCall::raw(name, TIMEOUT);
        bidirectional(self, name.into(), call, None, encoded(stream::iter(requests), put))
            .await
            .expect("the stream starts")
    }
}

impl RawChannel for Caller {
    fn properties(&self) -> &Properties {
        static PROPERTIES: LazyLock<Properties> =
            LazyLock::new(|| Properties::new(crate::wire::ResponseLimits::DEFAULT));
        &PROPERTIES
    }

    fn unary<'a>(&'a self, call: &'a UnaryCall, request: AnyRequest<'a>) -> Pending<'a, Response> {
        Box::pin(async move {
            let permit = self.0.acquire(call).await?;
            self.0.send(permit, call, request, Instant::now(), None).await?.await
        })
    }

    fn streaming<'a>(&'a self, call: &'a mut StreamingCall, first: Option<&'a [u8]>) -> Pending<'a, Halves> {
        Box::pin(
            async move { self.0.start_streaming(self.0.acquire_stream(call.start_deadline).await?, call, first).await },
        )
    }

    fn availability(&self, _: &StreamingCall) -> Availability {
        Availability::Later
    }

    fn outlook(&self, _: u64, _: u64) -> Outlook {
        Outlook::Served
    }
}

async fn connect() -> (Caller, Served) {
    let [calling, serving] = carrier::memory_pair();
    let served = Served::start(serving);
    (Caller::open(calling).await, served)
}

/// Opens the control stream of a caller that is not this crate's, and sends its hello.
async fn say_hello(carrier: &carrier::Connection) -> carrier::Stream {
    let (receive, mut control) = carrier.open().await.expect("a stream");
    let mut hello = BytesMut::new();
    hello.put_u8(StreamKind::Control.byte());
    Hello::new(0, 1000).with_credit(false).put(&mut hello);
    control.send(hello.freeze()).await.expect("room");
    settle().await;
    (receive, control)
}

/// Lets all tasks run until they wait.
async fn settle() {
    sleep(Duration::from_millis(1)).await;
}

async fn failure(call: JoinHandle<Result<Bytes, RpcError>>) -> (ErrorKind, Executed) {
    let error = call.await.expect("no panic").expect_err("the call fails");
    (error.kind(), error.executed())
}

#[tokio::test(start_paused = true)]
async fn either_end_of_a_connection_can_call() {
    for is_reversed in [false, true] {
        let mut ends = carrier::memory_pair();
        ends.rotate_left(is_reversed.into());
        let [calling, serving] = ends;
        let _served = Served::start(serving);
        let caller = Caller::open(calling).await;
        assert_eq!(caller.call("echo", "hello", TIMEOUT).await.expect("no panic").expect("a response"), "hello");
    }
}

#[tokio::test(start_paused = true)]
async fn hello_timeout_closes_only_a_connection_without_hello() {
    for has_hello in [false, true] {
        let [(carrier, _acceptor), serving] = carrier::memory_pair();
        let served = Served::start(serving);
        let _control = if has_hello { Some(say_hello(&carrier).await) } else { None };
        sleep(20 * SECOND).await;
        assert_eq!(served.task.is_finished(), !has_hello);
    }
}

#[tokio::test(start_paused = true)]
async fn calls_on_a_lane_get_their_own_responses_in_any_order() {
    let (caller, served) = connect().await;
    let slow = caller.call("wait", "slow", TIMEOUT);
    let fast = join_all((0..500).map(|number| caller.call("echo", format!("{number}"), TIMEOUT))).await;
    for (number, response) in fast.into_iter().enumerate() {
        assert_eq!(response.expect("no panic").expect("a response"), format!("{number}"));
    }
    assert!(!slow.is_finished());
    served.release.add_permits(1);
    assert_eq!(slow.await.expect("no panic").expect("a response"), "slow");
}

#[tokio::test(start_paused = true)]
async fn large_messages_arrive_whole_and_release_their_memory() {
    let (caller, served) = connect().await;
    let message: Bytes = (0..3 * carrier::MEMORY_WINDOW_BYTES).map(|at| (at % 251) as u8).collect();
    assert_eq!(caller.call("echo", message.clone(), TIMEOUT).await.expect("no panic").expect("a response"), message);
    let response = caller.call("large", "", TIMEOUT).await.expect("no panic").expect("a response");
    assert_eq!(response, vec![7; 4 * LANE_MESSAGE_BYTES_MAX]);
    settle().await;
    assert_eq!([served.memory(), served.used(Resource::Calls)], [0, 0]);
}

#[tokio::test(start_paused = true)]
async fn cancellation_and_deadline_stop_the_handler() {
    let (caller, served) = connect().await;
    let cancelled = caller.call("wait", "", TIMEOUT);
    let late = caller.call("wait", "", SECOND);
    settle().await;
    assert_eq!(served.used(Resource::Calls), 2);
    cancelled.abort();
    settle().await;
    assert_eq!(served.used(Resource::Calls), 1);
    assert_eq!(failure(late).await.0, ErrorKind::DeadlineExceeded);
    settle().await;
    assert_eq!(served.used(Resource::Calls), 0);
}

#[tokio::test(start_paused = true)]
async fn call_on_a_dead_path_waits_until_the_connection_ends() {
    let (caller, served) = connect().await;
    let call = caller.call("wait", "", TIMEOUT);
    settle().await;
    carrier::cut(&served.carrier);
    tokio::time::sleep(60 * SECOND).await;
    assert!(caller.0.health().is_silent() && caller.0.is_open());
    caller.0.close(&carrier::Path::expired_error());
    assert_eq!(failure(call).await, (ErrorKind::Connection, Executed::Maybe));
}

#[tokio::test(start_paused = true)]
async fn drain_finishes_calls_in_flight_and_moves_new_ones() {
    let (caller, served) = connect().await;
    let in_flight = caller.call("wait", "done", TIMEOUT);
    settle().await;
    served.host.accounts.life.drain(None);
    settle().await;
    assert_eq!(failure(caller.call("echo", "", TIMEOUT)).await, (ErrorKind::Draining, Executed::No));
    sleep(60 * SECOND).await;
    assert!(!served.task.is_finished(), "the drain waits for the handler");
    served.release.add_permits(1);
    assert_eq!(in_flight.await.expect("no panic").expect("a response"), "done");
    served.task.await.expect("no panic");
}

#[tokio::test(start_paused = true)]
async fn drain_serves_a_caller_that_ignores_the_go_away_for_two_seconds() {
    let [(carrier, _acceptor), serving] = carrier::memory_pair();
    let served = Served::start(serving);
    let _control = say_hello(&carrier).await;
    let (receive, mut lane) = carrier.open().await.expect("a stream");
    let mut responses = FrameReceiver::opened(receive);
    lane.send(vec![StreamKind::Lane.byte()].into()).await.expect("room");
    served.host.accounts.life.drain(None);
    let mut call = async |call_id, method| {
        let mut request = BytesMut::new();
        RequestHead::new(call_id, 0, method_id(method)).put(&mut request, &[]);
        lane.send(request.freeze()).await.expect("room");
    };
    let mut status = async || {
        ResponseHead::read(responses.payload_of(FrameKind::Response).await.expect("a frame")).expect("valid").0.status
    };
    sleep(SECOND).await;
    call(0, "wait").await;
    call(1, "echo").await;
    assert_eq!(status().await, Status::Ok);
    sleep(2 * SECOND).await;
    call(1, "echo").await;
    assert_eq!(status().await, Status::Draining);
    served.release.add_permits(1);
    assert_eq!(status().await, Status::Ok);
    let error = poll_fn(|cx| lane.poll_acknowledged(cx)).then(|()| served.task).await.map(|()| carrier.close_reason());
    assert_eq!(error.expect("no panic").map(|error| error.executed()), Some(Executed::No));
}

#[tokio::test(start_paused = true)]
async fn drain_gives_up_on_a_silent_caller() {
    for (has_call, wait) in [(false, SECOND / 2), (true, 2 * SECOND)] {
        let (caller, served) = connect().await;
        let _call = has_call.then(|| caller.call("wait", "", TIMEOUT));
        settle().await;
        carrier::cut(&served.carrier);
        let start = Instant::now();
        served.host.accounts.life.drain(None);
        served.task.await.expect("no panic");
        assert_eq!(start.elapsed(), wait);
    }
}

#[tokio::test(start_paused = true)]
async fn stop_cancels_handlers_and_streams() {
    let (caller, served) = connect().await;
    let call = caller.call("wait", "", TIMEOUT);
    let mut items = caller.stream("endless", Vec::new()).await;
    settle().await;
    served.host.accounts.life.stop();
    assert_eq!(failure(call).await.0, ErrorKind::Connection);
    while items.next().await.expect("the stream must not end as if it were complete").is_ok() {}
    settle().await;
    assert_eq!(served.used(Resource::Calls), 0);
}

#[tokio::test(start_paused = true)]
async fn streamed_messages_arrive_in_order() {
    let (caller, _served) = connect().await;
    let requests: Vec<_> = (0..200).map(|number| Bytes::from(vec![number as u8; number * number * 3])).collect();
    let responses = caller.stream("relay", requests.clone()).await.map(|item| item.expect("an item"));
    assert_eq!(responses.collect::<Vec<_>>().await, requests);
}

#[tokio::test(start_paused = true)]
async fn unread_stream_holds_bounded_memory_until_it_is_dropped() {
    let (caller, served) = connect().await;
    let items = caller.stream("endless", Vec::new()).await;
    sleep(10 * SECOND).await;
    assert!((carrier::MEMORY_WINDOW_BYTES..2 * carrier::MEMORY_WINDOW_BYTES).contains(&served.memory()));
    assert_eq!(caller.call("echo", "x", TIMEOUT).await.expect("no panic").expect("other calls continue"), "x");
    drop(items);
    settle().await;
    assert_eq!([served.memory(), served.used(Resource::Calls)], [0, 0]);
}

#[tokio::test(start_paused = true)]
async fn caller_that_never_reads_a_stream_stays_while_memory_is_plentiful() {
    let (caller, served) = connect().await;
    let mut items = caller.stream("endless", Vec::new()).await;
    sleep(TIMEOUT / 2).await;
    assert!(!served.task.is_finished());
    for _ in 0..10_000 {
        assert_eq!(items.next().await.expect("an item").expect("no error").len(), 1000);
    }
}

#[tokio::test(start_paused = true)]
async fn dropped_session_closes_its_connection_instead_of_resetting_streams() {
    let (caller, served) = connect().await;
    let call = caller.call("wait", "", TIMEOUT);
    sleep(SECOND).await;
    served.task.abort();
    let error = call.await.expect("no panic").expect_err("the session is gone");
    assert_eq!((error.kind(), error.executed()), (ErrorKind::Connection, Executed::Maybe), "{error}");
}
