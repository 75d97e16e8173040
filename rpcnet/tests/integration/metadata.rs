//! Metadata of requests and responses, and how handlers pass it on.

use std::time::Duration;

use rpcnet::{
    CapturedMetadata, Metadata, Service,
    interceptors::{Call, PropagateMetadata},
    prelude::*,
    stream,
};

use crate::common::{self, development};

/// Servers that call each other.
#[rpcnet::service]
pub trait Relay {
    /// Returns the metadata `tenant`, as seen by the last of `hops` servers.
    async fn tenant(&self, hops: u32) -> Result<Option<String>, String>;
    /// Returns the metadata `tenant`, as seen by a nested call. If `detached`, the nested call is made without a
    /// context. Otherwise, it is made in a spawned task with the handler's context.
    async fn tenant_apart(&self, detached: bool) -> Result<Option<String>, String>;
    /// Returns the metadata `tenant` as a stream with one item.
    async fn stream_tenant(&self) -> Result<impl Stream<Item = Result<String, String>>, String>;
    /// Returns the number of items.
    async fn count(&self, items: Streaming<u32>) -> Result<u64, String>;
    /// Returns the time until the deadline in milliseconds, as seen by the last of `hops` servers. Each server calls
    /// the next one with a timeout of ten seconds.
    async fn time_left(&self, hops: u32, detached: bool) -> Result<u128, String>;
}

/// Calls its own server over the network, as if it were another server.
struct MyRelay {
    next: tokio::sync::OnceCell<RelayClient>,
}

impl MyRelay {
    fn next(&self) -> &RelayClient {
        self.next.get().expect("set before the first call")
    }
}

fn tenant() -> Option<String> {
    let context = Context::current()?;
    context.insert_response_metadata("hop", "last").expect("a good name");
    context.metadata().text("tenant").map(str::to_owned)
}

impl Relay for MyRelay {
    async fn tenant(&self, hops: u32) -> Result<Option<String>, String> {
        match hops {
            0 => Ok(tenant()),
            _ => self.next().tenant(hops - 1).await.map_err(|error| error.to_string()),
        }
    }

    async fn tenant_apart(&self, detached: bool) -> Result<Option<String>, String> {
        let call = self.next().tenant(0);
        let answer = match detached {
            true => Context::unscoped(call).await,
            false => {
                let context = Context::current().expect("a handler has a context");
                tokio::spawn(context.scope(call)).await.expect("it does not panic")
            }
        };
        answer.map_err(|error| error.to_string())
    }

    /// Returns the metadata `tenant` as a stream with one item.
    async fn stream_tenant(&self) -> Result<impl Stream<Item = Result<String, String>>, String> {
        Ok(stream::iter(tenant().map(Ok)))
    }

    /// Returns the number of items.
    async fn count(&self, items: Streaming<u32>) -> Result<u64, String> {
        let count = items.count().await;
        tenant();
        Ok(count as u64)
    }

    async fn time_left(&self, hops: u32, detached: bool) -> Result<u128, String> {
        if hops == 0 {
            let left = Context::current().and_then(|context| context.time_left());
            return left.map(|left| left.as_millis()).ok_or_else(|| "no deadline".to_owned());
        }
        let next = self.next().with_timeout(Duration::from_secs(40));
        let call = next.time_left(hops - 1, detached);
        let answer = if detached { Context::unscoped(call).await } else { call.await };
        answer.map_err(|error| error.to_string())
    }
}

async fn relay() -> (Server, RelayClient) {
    relay_passing_on(&["tenant"]).await
}

async fn relay_passing_on(names: &[&str]) -> (Server, RelayClient) {
    let handler = std::sync::Arc::new(MyRelay { next: tokio::sync::OnceCell::new() });
    let server = Server::builder(development().build().expect("valid"))
        .interceptor(PropagateMetadata::new(names.iter().copied()))
        .service(RelayServer::from_arc(std::sync::Arc::clone(&handler)))
        .start()
        .await
        .expect("a free port");
    let client = RelayClient::new(common::raw_client(&server).await);
    assert!(handler.next.set(client.clone()).is_ok());
    (server, client)
}

fn blue() -> Metadata {
    let mut metadata = Metadata::new();
    metadata.insert_propagated("tenant", "blue").expect("a good name");
    metadata
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn metadata_is_not_propagated_by_default() {
    let (_server, client) = relay_passing_on(&[]).await;
    let mut unmarked = Metadata::new();
    unmarked.insert("tenant", "blue").expect("a good name");
    for metadata in [unmarked, blue()] {
        let client = client.with_metadata(metadata);
        assert_eq!(client.tenant(0).await.expect("answered").as_deref(), Some("blue"));
        assert_eq!(client.tenant(1).await.expect("answered"), None);
        assert_eq!(client.tenant_apart(false).await.expect("answered"), None);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn listed_name_is_propagated_without_a_mark() {
    let (_server, client) = relay().await;
    let mut unmarked = Metadata::new();
    unmarked.insert("Tenant", "blue").expect("a good name");
    assert_eq!(client.with_metadata(unmarked).tenant(2).await.expect("answered").as_deref(), Some("blue"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn propagated_metadata_reaches_all_hops() {
    let (_server, client) = relay().await;
    let client = client.with_metadata(blue());
    for hops in [0, 1, 3] {
        assert_eq!(client.tenant(hops).await.expect("answered").as_deref(), Some("blue"), "{hops} hops");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn later_metadata_adds_to_that_of_the_client() {
    let (_server, client) = relay().await;
    let background = client.with_metadata(blue()).with_metadata(Metadata::from_priority(-1));
    assert_eq!(background.tenant(1).await.expect("answered").as_deref(), Some("blue"));
    assert_eq!(client.tenant(0).await.expect("answered"), None);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn interceptor_can_add_propagated_metadata() {
    let (_server, client) = relay().await;
    let relay = RelayServer::new(MyRelay { next: client.into() });
    let relay = relay.with_interceptor(|call: &mut Call| call.metadata_mut().insert_propagated("tenant", "green"));
    let client = RelayClient::new(InProcess::new(relay)).with_metadata(blue());
    assert_eq!(client.tenant(2).await.expect("answered").as_deref(), Some("green"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nested_calls_propagate_metadata_only_in_the_handlers_context() {
    let (_server, client) = relay().await;
    let client = client.with_metadata(blue());
    assert_eq!(client.tenant_apart(false).await.expect("answered").as_deref(), Some("blue"));
    assert_eq!(client.tenant_apart(true).await.expect("answered"), None);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_kinds_of_responses_carry_metadata() {
    let (_server, client) = relay().await;
    let answered = CapturedMetadata::new();
    let client = client.with_metadata(blue()).with_response_metadata(&answered);
    let took = || answered.get().text("hop").map(str::to_owned);
    client.tenant(0).await.expect("answered");
    assert_eq!(took().as_deref(), Some("last"));
    client.time_left(0, false).await.expect("answered");
    assert_eq!(took(), None, "each answer replaces the one before");
    let mut items = client.stream_tenant().await.expect("a stream");
    assert_eq!(took().as_deref(), Some("last"));
    assert_eq!(items.next().await.expect("an item").expect("the tenant"), "blue");
    client.time_left(0, false).await.expect("answered");
    assert_eq!(client.count(stream::iter(0..10)).await.expect("answered"), 10);
    assert_eq!(took().as_deref(), Some("last"));
    client.tenant(1).await.expect("answered");
    assert_eq!(took(), None, "response metadata is not passed on");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failed_call_clears_the_response_metadata_of_the_previous_call() {
    let (_server, client) = relay().await;
    let answered = CapturedMetadata::new();
    let client = client.with_response_metadata(&answered);
    let expired = client.with_timeout(Duration::ZERO);
    client.tenant(0).await.expect("answered");
    expired.tenant(0).await.expect_err("too late");
    assert!(answered.get().is_empty(), "a unary call");
    client.tenant(0).await.expect("answered");
    expired.stream_tenant().await.map(drop).expect_err("too late");
    assert!(answered.get().is_empty(), "a stream of responses");
    client.tenant(0).await.expect("answered");
    expired.count(stream::iter(0..10)).await.expect_err("too late");
    assert!(answered.get().is_empty(), "a stream of requests");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn metadata_size_is_limited() {
    let (_server, client) = relay().await;
    let mut large = Metadata::new();
    large.insert("a", vec![0; Metadata::MAX_BYTES - 10]).expect("fits");
    assert_eq!(client.with_metadata(large.clone()).tenant(0).await.expect("answered"), None);
    let error = large.insert("b", vec![0; 1000]).expect_err("too much");
    assert_eq!((error.kind(), error.executed()), (ErrorKind::Configuration, Executed::No));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nested_call_uses_the_shorter_timeout_unless_detached() {
    let (_server, client) = relay().await;
    let client = client.with_timeout(Duration::from_secs(20));
    assert!(client.time_left(1, false).await.expect("answered") <= 20_000);
    assert!(client.time_left(1, true).await.expect("answered") > 20_000);
    let client = client.with_timeout(Duration::from_secs(60));
    assert!(client.time_left(1, false).await.expect("answered") <= 40_000);
}
