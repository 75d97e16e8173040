//! The interceptors that rpcnet provides.

use std::time::Duration;

use rpcnet::{
    Channel, InProcess, Service,
    interceptors::{
        Call, ConcurrencyLimit, InjectFaults, Interceptor, RateLimit, RequestLog, RequireBearerToken, SendBearerToken,
    },
    prelude::*,
};

use super::service::{KindsClient, KindsServer, MyKinds, failure, metadata, serve};

fn client_of(interceptor: impl Interceptor) -> KindsClient<InProcess> {
    KindsClient::new(InProcess::new(KindsServer::new(MyKinds::default()).with_interceptor(interceptor)))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn server_accepts_only_calls_with_a_valid_token() {
    let require = |call: &mut Call, token: &str| match token {
        "ada's" => call.metadata_mut().insert("user", "ada"),
        _ => Err(RpcError::unauthenticated("an unknown token")),
    };
    let add = |server: rpcnet::ServerBuilder| {
        server.interceptor((RequestLog::default(), RequireBearerToken::one_of(["ada's", "bob's"])))
    };
    let (_server, client) = serve(&MyKinds::default(), add).await;
    for (token, is_accepted) in [("ada's", true), ("bob's", true), ("bob", false), ("", false)] {
        let token = SendBearerToken::new(token).expect("short enough");
        let result = KindsClient::new(client.clone().with_interceptor(token)).user().await;
        assert_eq!(result.is_ok(), is_accepted, "{result:?}");
    }
    let client = client_of(RequireBearerToken::new(require));
    assert_eq!(failure(client.user().await).kind(), ErrorKind::Unauthenticated);
    for valid in ["Bearer ada's", "bearer ada's", "BEARER   ada's"] {
        assert_eq!(client.with_metadata(metadata("authorization", valid)).user().await.expect(valid), "ada");
    }
    for invalid in ["Bearerada's", "Basic ada's", "bearer ADA'S", "ada's"] {
        let result = client.with_metadata(metadata("authorization", invalid)).user().await;
        assert_eq!(failure(result).kind(), ErrorKind::Unauthenticated, "{invalid}");
    }
}

#[tokio::test(start_paused = true)]
async fn each_user_has_a_rate_limit() {
    let client = client_of(RateLimit::per_key(10, 2, |call: &Call| call.metadata().get("user").cloned()));
    let [ada, bob] = ["ada", "bob"].map(|user| client.with_metadata(metadata("user", user)));
    for _ in 0..2 {
        ada.user().await.expect("within the burst");
    }
    let error = failure(ada.user().await);
    assert_eq!((error.kind(), error.executed()), (ErrorKind::ResourceExhausted, Executed::No), "{error}");
    bob.user().await.expect("another user");
    tokio::time::advance(Duration::from_millis(100)).await;
    ada.user().await.expect("one more call is permitted");
    failure(ada.user().await);
    let client = client_of(RateLimit::per_ip(1, 1));
    client.user().await.expect("the first one");
    failure(client.user().await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn streams_count_towards_the_concurrency_limit_until_they_end() {
    let client = client_of(ConcurrencyLimit::refuse_above(1));
    let mut subscription = client.subscribe().await.expect("a stream");
    assert!(subscription.next().await.is_some());
    assert_eq!(failure(client.user().await).kind(), ErrorKind::Overloaded);
    drop(subscription);
    while client.user().await.is_err() {
        tokio::task::yield_now().await;
    }
}

#[tokio::test(start_paused = true)]
async fn injects_faults() {
    let faults = InjectFaults::new().with_method("Kinds.user").with_delay(1.0, Duration::from_secs(3)).with_error(
        0.5,
        ErrorKind::Connection,
        Executed::Maybe,
    );
    let client = KindsClient::new(InProcess::new(KindsServer::new(MyKinds::default())).with_interceptor(faults));
    let started = tokio::time::Instant::now();
    let mut failures = 0;
    for _ in 0..100 {
        if let Err(CallError::Rpc(error)) = client.user().await {
            assert_eq!((error.kind(), error.executed()), (ErrorKind::Connection, Executed::Maybe));
            failures += 1;
        }
    }
    assert!((30..70).contains(&failures), "{failures}");
    assert!(started.elapsed() >= Duration::from_secs(300));
    assert_eq!(client.sum(rpcnet::stream::iter([1])).await.expect("another method"), 1);
}
