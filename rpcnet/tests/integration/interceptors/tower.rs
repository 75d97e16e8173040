//! Layers of the `tower` crates as interceptors.

use std::time::Duration;

use rpcnet::{Channel, InProcess, Service, interceptors::TowerInterceptor, prelude::*};
use tower::{limit::ConcurrencyLimitLayer, timeout::TimeoutLayer};

use super::service::{KindsClient, KindsServer, MyKinds, call_all_kinds, failure};

#[tokio::test(start_paused = true)]
async fn layers_run_around_calls_of_all_kinds() {
    let timeout = || TowerInterceptor::new(TimeoutLayer::new(Duration::from_secs(3)));
    let service = KindsServer::new(MyKinds::default());
    let on_server = KindsClient::new(InProcess::new(service.clone().with_interceptor(timeout())));
    assert!(call_all_kinds(&on_server).await.iter().all(Option::is_none));
    assert!(failure(on_server.wait().await).to_string().contains("refused by a tower layer"));
    let on_client = KindsClient::new(InProcess::new(service).with_interceptor(timeout()));
    assert!(call_all_kinds(&on_client).await.iter().all(Option::is_none));
    let error = failure(on_client.wait().await);
    assert_eq!((error.kind(), error.executed()), (ErrorKind::Overloaded, Executed::Maybe));
    assert_eq!(
        on_client.fail().await.expect_err("it always fails").into_application().as_deref(),
        Some("as requested")
    );
}

#[tokio::test(start_paused = true)]
async fn clones_of_a_layered_service_share_its_state() {
    let limit = TowerInterceptor::new(ConcurrencyLimitLayer::new(1));
    let client = KindsClient::new(InProcess::new(KindsServer::new(MyKinds::default()).with_interceptor(limit)));
    let mut subscription = client.subscribe().await.expect("a stream");
    assert!(subscription.next().await.is_some());
    let waiting = tokio::time::timeout(Duration::from_secs(1), client.user()).await;
    assert!(waiting.is_err(), "the layer lets calls wait");
    drop(subscription);
    client.user().await.expect("it is free again");
}
