//! Interceptors of clients.

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use futures::FutureExt;
use rpcnet::{
    CapturedMetadata, Channel, InProcess, Service,
    interceptors::{Call, CallEnd, Interceptor, Next, ObserveCalls, Success},
    prelude::*,
    stream,
};

use super::service::{KindsClient, KindsServer, MyKinds, call_all_kinds, failure, metadata, serve};
use crate::common::{self, ProbeClient};

/// Requires the metadata that [`add_token`] adds.
fn check_token(call: &mut Call) -> Result<(), RpcError> {
    match call.metadata().text("token") {
        Some("1") => Ok(()),
        _ => Err(RpcError::unauthenticated("no token")),
    }
}

fn add_token(call: &mut Call) -> Result<(), RpcError> {
    call.metadata_mut().insert("token", "1")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn changes_the_metadata_of_calls_of_all_kinds() {
    let (_server, client) = serve(&MyKinds::default(), |server| server.interceptor(check_token)).await;
    let plain = KindsClient::new(client.clone());
    assert!(call_all_kinds(&plain).await.iter().all(Option::is_some));
    let client = KindsClient::new(client.with_interceptor(add_token));
    assert!(call_all_kinds(&client).await.iter().all(Option::is_none));
    assert_eq!(client.with_metadata(metadata("user", "ada")).user().await.expect("a name"), "ada");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn refused_calls_are_not_sent() {
    let handler = MyKinds::default();
    let channel = InProcess::new(KindsServer::new(handler.clone()));
    let channel = channel.with_interceptor(|_: &mut Call| Err(RpcError::resource_exhausted("enough")));
    for error in call_all_kinds(&KindsClient::new(channel)).await {
        let error = failure(Err::<(), _>(error.expect("refused")));
        assert_eq!((error.kind(), error.executed()), (ErrorKind::ResourceExhausted, Executed::No));
        assert!(error.method().is_some_and(|method| method.starts_with("Kinds.")), "{error}");
    }
    assert_eq!(handler.calls(), 0);
}

type Ends = Arc<Mutex<Vec<(&'static str, Option<ErrorKind>)>>>;

fn observe() -> (impl Interceptor, Ends) {
    let ends = Ends::default();
    let seen = Arc::clone(&ends);
    let observe = ObserveCalls::new(move |end: &CallEnd<'_>| {
        seen.lock().expect("no panic").push((end.method.full_name(), end.error.map(RpcError::kind)));
    });
    (observe, ends)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn observes_the_end_of_each_call() {
    let (observe, ends) = observe();
    let take = || std::mem::take(&mut *ends.lock().expect("no panic"));
    let (_server, client) = serve(&MyKinds::default(), |server| server).await;
    let client = KindsClient::new(client.with_interceptor(observe));
    assert!(call_all_kinds(&client).await.iter().all(Option::is_none));
    assert_eq!(take(), [("Kinds.count", None), ("Kinds.double", None), ("Kinds.sum", None), ("Kinds.user", None)]);
    client.fail().await.expect_err("it always does");
    assert_eq!(take(), [("Kinds.fail", Some(ErrorKind::Application))]);

    let mut subscription = client.subscribe().await.expect("a stream");
    assert!(subscription.next().await.is_some());
    assert_eq!(take(), [], "the stream has not ended");
    drop(subscription);
    assert_eq!(take(), [("Kinds.subscribe", Some(ErrorKind::Cancelled))]);
    client.with_timeout(Duration::from_millis(20)).wait().await.expect_err("too late");
    assert_eq!(take(), [("Kinds.wait", Some(ErrorKind::DeadlineExceeded))]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn responses_keep_their_errors_and_metadata() {
    let (_server, client) = serve(&MyKinds::default(), |server| server).await;
    let received = CapturedMetadata::new();
    let client = KindsClient::new(client.with_interceptor(()).with_interceptor(add_token));
    let client = client.with_response_metadata(&received);
    for _ in 0..2 {
        assert_eq!(client.user().await.expect("a name"), "nobody");
        assert_eq!(received.get().text("handled"), Some("yes"));
        assert_eq!(
            client.fail().await.expect_err("it always fails").into_application().as_deref(),
            Some("as requested")
        );
        assert_eq!(received.get().text("handled"), Some("yes"));
        let _ = client.count(1).await.expect("a stream");
        assert_eq!(received.get().text("handled"), Some("yes"));
    }
}

#[tokio::test(start_paused = true)]
async fn time_in_the_handler_of_a_stream_does_not_count_as_time_in_interceptors() {
    let channel = InProcess::new(KindsServer::new(MyKinds::default())).with_interceptor(add_token);
    let client = KindsClient::new(channel).with_timeout(Duration::from_secs(2));
    let mut subscription = client.subscribe().await.expect("a stream");
    assert!(subscription.next().await.is_some());
    let error = failure(subscription.next().await.expect("an error"));
    assert_eq!(error.kind(), ErrorKind::DeadlineExceeded);
    let text = error.to_string();
    assert!(text.contains(" after 2.00") && !text.contains("interceptors"), "{text}");
}

/// Limits the duration of calls.
struct Timeout;

impl Interceptor for Timeout {
    async fn intercept(&self, call: &mut Call, next: impl Next) -> Result<Success, RpcError> {
        match tokio::time::timeout(Duration::from_secs(5), next.run(call)).await {
            Ok(result) => result,
            Err(_) => Err(RpcError::overloaded("it took too long")),
        }
    }
}

#[tokio::test(start_paused = true)]
async fn interceptor_can_end_a_call_early() {
    let channel = InProcess::new(KindsServer::new(MyKinds::default()));
    let client = KindsClient::new(channel.with_interceptor(Timeout));
    let error = failure(client.wait().await);
    assert_eq!((error.kind(), error.executed()), (ErrorKind::Overloaded, Executed::Maybe), "{error}");
    let error = failure(client.sum(rpcnet::stream::pending()).await);
    assert_eq!((error.kind(), error.executed()), (ErrorKind::Overloaded, Executed::Maybe), "{error}");
    let mut subscription = client.subscribe().await.expect("a stream");
    assert_eq!(subscription.next().await.expect("an item").expect("a number"), 1);
    let error = failure(subscription.next().await.expect("an error"));
    assert_eq!((error.kind(), error.executed()), (ErrorKind::Overloaded, Executed::Maybe), "{error}");
    assert!(subscription.next().await.is_none());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn attempt_interceptors_run_for_calls_of_all_kinds() {
    let (server, client) = serve(&MyKinds::default(), |server| server.interceptor(check_token)).await;
    let addresses = Arc::new(Mutex::new(Vec::new()));
    let seen = Arc::clone(&addresses);
    let add_token = move |call: &mut Call| {
        seen.lock().expect("no panic").push(call.peer_addr());
        // The interceptor that is added last runs first, and has set this entry.
        assert_eq!(call.metadata().text("user"), Some("ada"));
        add_token(call)
    };
    let (observe, ends) = observe();
    let channel = client.with_attempt_interceptor(add_token).with_attempt_interceptor(observe);
    let channel = channel.with_attempt_interceptor(|call: &mut Call| call.metadata_mut().insert("user", "ada"));
    let client = KindsClient::new(channel);
    assert!(call_all_kinds(&client).await.iter().all(Option::is_none));
    assert_eq!(*addresses.lock().expect("no panic"), [Some(server.local_addr()); 4]);
    assert_eq!(client.user().await.expect("a name"), "ada");
    assert_eq!(client.fail().await.expect_err("it always fails").into_application().as_deref(), Some("as requested"));
    let ends: Vec<_> = ends.lock().expect("no panic").iter().map(|(_, error)| *error).collect();
    assert_eq!(ends, [None, None, None, None, None, Some(ErrorKind::Application)]);

    let channel = InProcess::new(KindsServer::new(MyKinds::default()).with_interceptor(check_token));
    let client = KindsClient::new(channel.with_attempt_interceptor(self::add_token));
    assert!(call_all_kinds(&client).await.iter().all(Option::is_none));
}

/// Waits forever, like an interceptor that requests a token and gets no response.
struct Hangs;

impl Interceptor for Hangs {
    async fn intercept(&self, _: &mut Call, _: impl Next) -> Result<Success, RpcError> {
        std::future::pending().await
    }
}

#[tokio::test(start_paused = true)]
async fn calls_end_at_their_deadline_while_an_interceptor_waits() {
    let channel = InProcess::new(KindsServer::new(MyKinds::default())).with_timeout(Duration::from_secs(3));
    let calls = call_all_kinds(&KindsClient::new(channel.clone().with_interceptor(Hangs))).await;
    let attempts = call_all_kinds(&KindsClient::new(channel.with_attempt_interceptor(Hangs))).await;
    let expired = |error: Option<_>| {
        let error = failure(Err::<(), _>(error.expect("it waits forever")));
        assert_eq!((error.kind(), error.executed()), (ErrorKind::DeadlineExceeded, Executed::No), "{error}");
        error
    };
    for error in calls {
        expired(error);
    }
    // The errors must show that an interceptor caused them. Otherwise, a cluster client would consider the worker slow.
    assert!(attempts.map(expired).iter().all(RpcError::is_by_interceptor));
}

/// Makes a call before each attempt, like an interceptor that requests a token.
struct CallsFirst(Client);

impl Interceptor for CallsFirst {
    async fn intercept(&self, call: &mut Call, next: impl Next) -> Result<Success, RpcError> {
        let token = ProbeClient::new(self.0.clone()).echo("1".into()).await;
        token.map_err(|error| RpcError::unauthenticated(error.to_string()))?;
        next.run(call).await
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn attempt_interceptors_can_make_calls_at_the_limit_of_concurrent_calls() {
    let config = common::development().with_max_unary_calls_per_connection(1);
    let (server, _observer, _) = common::serve(config).await;
    let client = common::raw_client(&server).await;
    let client = ProbeClient::new(client.clone().with_attempt_interceptor(CallsFirst(client)));
    let call = || client.echo("hello".into());
    let (first, second, third) = tokio::join!(call(), call(), call());
    for result in [first, second, third] {
        assert_eq!(result.expect("a response"), "hello");
    }
}

/// Waits forever after each response, like an interceptor whose write to a log never completes.
struct HangsAfterwards;

impl Interceptor for HangsAfterwards {
    async fn intercept(&self, call: &mut Call, next: impl Next) -> Result<Success, RpcError> {
        let _result = next.run(call).await;
        std::future::pending().await
    }
}

#[tokio::test(start_paused = true)]
async fn calls_end_at_their_deadline_while_an_interceptor_waits_after_the_response() {
    async fn check(channel: impl Channel) {
        let client = KindsClient::new(channel).with_timeout(Duration::from_secs(3));
        let mut items = client.count(1).await.expect("a stream");
        assert_eq!(items.next().await.expect("an item").expect("a number"), 1);
        let ended = failure(items.next().await.expect("an error"));
        for error in [failure(client.user().await), failure(client.sum(stream::iter([1])).await), ended] {
            assert_eq!((error.kind(), error.executed()), (ErrorKind::DeadlineExceeded, Executed::Yes), "{error}");
        }
    }
    let channel = InProcess::new(KindsServer::new(MyKinds::default()));
    check(channel.clone().with_interceptor(HangsAfterwards)).await;
    check(channel.with_attempt_interceptor(HangsAfterwards)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn errors_of_attempt_interceptors_do_not_affect_the_connection() {
    let (_server, client) = serve(&MyKinds::default(), |server| server).await;
    // An interceptor can return a connection error if it calls another server, for example to get a token.
    let lost = |_: &mut Call| Err(RpcError::of_channel(ErrorKind::Connection, Executed::No, "no token"));
    let refused = KindsClient::new(client.clone().with_attempt_interceptor(lost)).with_timeout(Duration::from_secs(60));
    let mut connection = client.watch_connection();
    for error in call_all_kinds(&refused).await {
        let error = failure(Err::<(), _>(error.expect("refused")));
        assert_eq!((error.kind(), error.executed()), (ErrorKind::Connection, Executed::No), "{error}");
        assert!(error.to_string().contains("no token"), "{error}");
    }
    assert!(client.is_connected() && connection.changed().now_or_never().is_none(), "the connection was replaced");
}
