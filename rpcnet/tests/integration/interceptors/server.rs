//! Interceptors of servers.

use std::time::Duration;

use rpcnet::{
    CapturedMetadata, Channel, InProcess, Service,
    interceptors::{Call, CallEnd, Interceptor, Next, ObserveCalls, Success},
    prelude::*,
};
use tokio::sync::mpsc;

use super::service::{KindsClient, KindsServer, MyKinds, call_all_kinds, failure, metadata, serve};

fn authenticate(call: &mut Call) -> Result<(), RpcError> {
    match call.metadata().text("authorization") {
        Some("Bearer secret") => Ok(()),
        _ => Err(RpcError::unauthenticated("a token is required")),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_interceptor_authenticates_calls_of_all_kinds() {
    let handler = MyKinds::default();
    let (_server, client) = serve(&handler, |server| server.interceptor(authenticate)).await;
    let service = KindsServer::new(handler.clone()).with_interceptor(authenticate);
    let network = KindsClient::new(client.clone());
    let in_process = KindsClient::new(InProcess::new(service));
    for errors in [call_all_kinds(&network).await, call_all_kinds(&in_process).await] {
        for error in errors {
            let error = failure(Err::<(), _>(error.expect("refused")));
            assert_eq!((error.kind(), error.executed()), (ErrorKind::Unauthenticated, Executed::No), "{error}");
            assert!(error.to_string().contains("a token is required"), "{error}");
        }
    }
    let raw = client.call("raw", "").await.expect_err("refused");
    assert_eq!(raw.kind(), ErrorKind::Unauthenticated);
    assert_eq!(handler.calls(), 0);

    let token = metadata("authorization", "Bearer secret");
    assert!(call_all_kinds(&network.with_metadata(token.clone())).await.iter().all(Option::is_none));
    assert!(call_all_kinds(&in_process.with_metadata(token)).await.iter().all(Option::is_none));
    assert_eq!(handler.calls(), 8);
}

/// Returns an interceptor that reports the end of each call.
fn observe() -> (impl Interceptor, mpsc::UnboundedReceiver<(&'static str, Option<ErrorKind>)>) {
    let (sender, receiver) = mpsc::unbounded_channel();
    let observe = ObserveCalls::new(move |end: &CallEnd<'_>| {
        assert!(end.duration < Duration::from_secs(60));
        // Sending fails if the test has ended.
        let _ = sender.send((end.method.full_name(), end.error.map(RpcError::kind)));
    });
    (observe, receiver)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn observes_the_end_of_each_call() {
    let (observe, mut ends) = observe();
    let (_server, client) = serve(&MyKinds::default(), |server| server.interceptor(observe)).await;
    let client = KindsClient::new(client);
    assert!(call_all_kinds(&client).await.iter().all(Option::is_none));
    for method in ["Kinds.count", "Kinds.double", "Kinds.sum", "Kinds.user"] {
        assert_eq!(ends.recv().await, Some((method, None)));
    }
    client.fail().await.expect_err("it always does");
    assert_eq!(ends.recv().await, Some(("Kinds.fail", Some(ErrorKind::Application))));

    let mut subscription = client.subscribe().await.expect("a stream");
    assert!(subscription.next().await.is_some());
    assert!(ends.try_recv().is_err(), "the stream has not ended");
    drop(subscription);
    assert_eq!(ends.recv().await, Some(("Kinds.subscribe", Some(ErrorKind::Cancelled))));
    // The call must reach the server before its deadline.
    client.with_timeout(Duration::from_secs(2)).wait().await.expect_err("too late");
    let (method, error) = ends.recv().await.expect("an end");
    // The client also cancels the call at its deadline.
    assert!(matches!(error, Some(ErrorKind::DeadlineExceeded | ErrorKind::Cancelled)), "{method}: {error:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn messages_of_streams_are_counted_on_both_sides() {
    type Counts = (&'static str, u64, u64);
    fn count() -> (impl Interceptor, mpsc::UnboundedReceiver<Counts>) {
        let (sender, receiver) = mpsc::unbounded_channel();
        let observe = ObserveCalls::new(move |end: &CallEnd<'_>| {
            // Sending fails if the test has ended.
            let _ = sender.send((end.method.full_name(), end.stream_messages_sent, end.stream_messages_received));
        });
        (observe, receiver)
    }
    let ((on_server, mut server_counts), (on_client, mut client_counts)) = (count(), count());
    let (on_attempts, mut attempt_counts) = count();
    let (_server, client) = serve(&MyKinds::default(), |server| server.interceptor(on_server)).await;
    let client = KindsClient::new(client.with_interceptor(on_client).with_attempt_interceptor(on_attempts));
    assert!(call_all_kinds(&client).await.iter().all(Option::is_none));
    let mut subscription = client.subscribe().await.expect("a stream");
    assert!(subscription.next().await.is_some());
    drop(subscription);
    for (method, sent, received) in [
        ("Kinds.count", 0, 2),
        ("Kinds.double", 2, 2),
        ("Kinds.sum", 2, 0),
        ("Kinds.user", 0, 0),
        ("Kinds.subscribe", 0, 1),
    ] {
        assert_eq!(client_counts.recv().await, Some((method, sent, received)));
        assert_eq!(attempt_counts.recv().await, Some((method, sent, received)));
        assert_eq!(server_counts.recv().await, Some((method, received, sent)));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn responses_that_exceed_the_size_limit_are_failures() {
    let (observe, mut ends) = observe();
    let (server, _client) = serve(&MyKinds::default(), |server| server.interceptor(observe)).await;
    let config = ClientConfig::development().with_max_message_size(1000).build().expect("valid");
    let client = KindsClient::connect(server.local_addr(), config).await.expect("the server runs");
    let error = failure(client.with_metadata(metadata("user", &"a".repeat(2000))).user().await);
    assert_eq!((error.kind(), error.executed()), (ErrorKind::MessageTooLarge, Executed::Yes), "{error}");
    assert_eq!(ends.recv().await, Some(("Kinds.user", Some(ErrorKind::MessageTooLarge))));
}

/// Adds its name to the metadata of the request and of the response.
struct Named(&'static str);

impl Interceptor for Named {
    async fn intercept(&self, call: &mut Call, next: impl Next) -> Result<Success, RpcError> {
        let names = call.metadata().text("user").unwrap_or_default().to_owned() + self.0;
        call.metadata_mut().insert("user", names)?;
        let result = next.run(call).await;
        call.context().expect("on a server").insert_response_metadata(self.0, "seen")?;
        result
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn interceptors_run_in_the_order_in_which_they_were_added() {
    let add = |server: rpcnet::ServerBuilder| server.interceptor(Named("a")).interceptor((Named("b"), Named("c")));
    let (_server, client) = serve(&MyKinds::default(), add).await;
    let received = CapturedMetadata::new();
    let client = KindsClient::new(client).with_response_metadata(&received);
    assert_eq!(client.user().await.expect("a response"), "abc");
    let names = |metadata: rpcnet::Metadata| metadata.iter().map(|(name, _)| name.to_owned()).collect::<Vec<_>>();
    assert_eq!(names(received.get()), ["a", "b", "c", "handled"]);
    client.fail().await.expect_err("it always does");
    assert_eq!(names(received.get()), ["a", "b", "c", "handled"], "errors have metadata, too");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn adding_an_interceptor_after_a_service_is_an_error() {
    let builder = Server::builder(ServerConfig::development().build().expect("valid"));
    let builder = builder.service(KindsServer::new(MyKinds::default())).interceptor(authenticate);
    let error = builder.start().await.expect_err("the service would be unprotected");
    assert_eq!(error.kind(), ErrorKind::Configuration);
}

/// Refuses calls only after their handlers have run.
struct RefusesAfterwards;

impl Interceptor for RefusesAfterwards {
    async fn intercept(&self, call: &mut Call, next: impl Next) -> Result<Success, RpcError> {
        next.run(call).await?;
        Err(RpcError::permission_denied("too late"))
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn call_refused_after_its_handler_has_run_is_reported_as_executed() {
    let (_server, client) = serve(&MyKinds::default(), |server| server.interceptor(RefusesAfterwards)).await;
    let error = failure(KindsClient::new(client).user().await);
    assert_eq!((error.kind(), error.executed()), (ErrorKind::Internal, Executed::Yes));
    assert_eq!(error.late_refusal(), Some(ErrorKind::PermissionDenied));
    assert!(error.to_string().contains("too late"), "{error}");
}

/// Calls another server before each handler. These calls fail.
struct Asks(KindsClient);

impl Interceptor for Asks {
    async fn intercept(&self, call: &mut Call, next: impl Next) -> Result<Success, RpcError> {
        let asked = self.0.with_timeout(Duration::ZERO).user().await;
        asked.map_err(|error| failure(Err::<(), _>(error)))?;
        next.run(call).await
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn errors_of_calls_that_an_interceptor_makes_are_not_sent_to_the_caller() {
    let (other, asked) = serve(&MyKinds::default(), |server| server).await;
    let inner = failure(KindsClient::new(asked.clone()).with_timeout(Duration::ZERO).user().await).to_string();
    assert!(inner.contains(&other.local_addr().to_string()), "{inner}");
    let add = |server: rpcnet::ServerBuilder| server.interceptor(Asks(KindsClient::new(asked)));
    let (_server, client) = serve(&MyKinds::default(), add).await;
    let error = failure(KindsClient::new(client).user().await);
    assert_eq!(error.kind(), ErrorKind::Internal);
    assert!(error.to_string().ends_with("the handler failed: see the log of the server"), "{error}");
}

/// Responds to calls in place of the handler.
struct Answers;

impl Interceptor for Answers {
    async fn intercept(&self, call: &mut Call, next: impl Next) -> Result<Success, RpcError> {
        match call.method().full_name() {
            "Kinds.user" => Success::value(&"cached"),
            "Kinds.count" => Ok(Success::empty_stream()),
            _ => next.run(call).await,
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn interceptor_can_answer_instead_of_the_handler() {
    let handler = MyKinds::default();
    let (_server, client) = serve(&handler, |server| server.interceptor(Answers)).await;
    let client = KindsClient::new(client);
    assert_eq!(client.user().await.expect("answered"), "cached");
    assert!(client.count(3).await.expect("answered").next().await.is_none());
    assert_eq!(handler.calls(), 0);
    assert_eq!(client.sum(rpcnet::stream::iter([1, 2])).await.expect("the handler's response"), 3);
}

#[tokio::test]
async fn typed_value_reaches_later_interceptors_and_the_handler_of_its_call_only() {
    struct Tenant(String);
    let find = |call: &mut Call| {
        if let Some(name) = call.metadata().text("tenant").map(str::to_owned) {
            call.insert_extension(Tenant(name));
        }
        Ok(())
    };
    let rename = |call: &mut Call| {
        if let Some(Tenant(name)) = call.extension() {
            call.insert_extension(Tenant(name.to_uppercase()));
        }
        Ok(())
    };
    let change_metadata = |call: &mut Call| call.metadata_mut().insert("seen", "yes");

    #[rpcnet::service]
    trait Tenants {
        async fn name(&self) -> Option<String>;
    }
    struct Handler;
    impl Tenants for Handler {
        async fn name(&self) -> Option<String> {
            tokio::task::yield_now().await;
            Some(Context::current()?.extension::<Tenant>()?.0.clone())
        }
    }
    // The second layer gets the value from the context, instead of the call.
    let service = TenantsServer::new(Handler).with_interceptor(change_metadata).with_interceptor((find, rename));
    let client = TenantsClient::new(InProcess::new(service));
    let named = client.with_metadata(metadata("tenant", "acme")).name().await.expect("a response");
    assert_eq!(named.as_deref(), Some("ACME"));
    assert_eq!(client.name().await.expect("a response"), None);
}
