//! The spans that the SDK exports for calls.

use std::sync::{Arc, Mutex};

use opentelemetry::{
    Context, KeyValue, Value,
    baggage::BaggageExt,
    trace::{SpanKind, Status, TracerProvider},
};
use opentelemetry_sdk::{
    error::OTelSdkResult,
    trace::{SdkTracerProvider, SpanData, SpanExporter},
};
use rpcnet::{
    Channel, HandlerError, Metadata, health::HealthClient, interceptors::SendBearerToken, prelude::*, stream,
};
use rpcnet_opentelemetry::trace_calls;
use tracing::{Instrument, Span, info_span, subscriber::DefaultGuard};
use tracing_opentelemetry::OpenTelemetrySpanExt;
use tracing_subscriber::{filter::Targets, prelude::*};

#[rpcnet::service]
trait Stock {
    /// Returns the baggage `tenant`, and the entry `tracestate`.
    async fn context(&self) -> (Option<String>, Option<String>);
    async fn relay(&self) -> Result<(Option<String>, Option<String>), HandlerError>;
    async fn relay_in_task(&self) -> Result<Option<String>, HandlerError>;
    async fn fail(&self, is_own_fault: bool) -> Result<(), HandlerError>;
    async fn items(&self) -> impl Stream<Item = u8>;
}

struct Handler(Option<StockClient<rpcnet::AnyChannel>>);

impl Stock for Handler {
    async fn context(&self) -> (Option<String>, Option<String>) {
        let tenant = Span::current().context().baggage().get("tenant").map(ToString::to_string);
        (tenant, rpcnet::Context::current().and_then(|call| call.metadata().text("tracestate").map(str::to_owned)))
    }

    async fn relay(&self) -> Result<(Option<String>, Option<String>), HandlerError> {
        let next = self.0.as_ref().ok_or("no next server")?;
        Ok(async { next.context().await }.instrument(info_span!("lookup")).await?)
    }

    async fn relay_in_task(&self) -> Result<Option<String>, HandlerError> {
        let next = self.0.clone().ok_or("no next server")?;
        let work = async move { next.context().await }.instrument(info_span!(parent: None, "task"));
        Ok(tokio::spawn(rpcnet::Context::current().ok_or("no context")?.scope(work)).await??.0)
    }

    async fn fail(&self, is_own_fault: bool) -> Result<(), HandlerError> {
        if is_own_fault {
            Err(std::io::Error::other("disk is full"))?
        } else {
            Err(HandlerError::not_found("no teapot"))
        }
    }

    async fn items(&self) -> impl Stream<Item = u8> {
        stream::iter([1])
    }
}

#[derive(Clone, Debug, Default)]
struct Exported(Arc<Mutex<Vec<SpanData>>>);

impl SpanExporter for Exported {
    async fn export(&self, batch: Vec<SpanData>) -> OTelSdkResult {
        self.0.lock().expect("no panic").extend(batch);
        Ok(())
    }
}

impl Exported {
    /// Exports the spans of this thread, on which the tests run their servers, too.
    fn start() -> (Self, DefaultGuard) {
        let exported = Self::default();
        let tracer = SdkTracerProvider::builder().with_simple_exporter(exported.clone()).build().tracer("test");
        let targets =
            Targets::new().with_targets([("rpcnet::calls", tracing::Level::INFO), ("spans", tracing::Level::INFO)]);
        // With a single subscriber, `tracing` lets the first thread that reaches a call site disable it for all.
        let _second = tracing::Dispatch::new(tracing::subscriber::NoSubscriber::new());
        (
            exported,
            tracing_subscriber::registry()
                .with(targets)
                .with(tracing_opentelemetry::layer().with_tracer(tracer))
                .set_default(),
        )
    }

    /// Removes and returns the spans, in the order of their start.
    fn take(&self) -> Vec<SpanData> {
        let mut spans = std::mem::take(&mut *self.0.lock().expect("no panic"));
        spans.sort_by_key(|span| span.start_time);
        spans
    }
}

fn attribute(span: &SpanData, name: &str) -> Option<Value> {
    span.attributes.iter().find(|attribute| attribute.key.as_str() == name).map(|attribute| attribute.value.clone())
}

fn assert_chain(spans: &[SpanData], names: &[&str]) {
    assert_eq!(Vec::from_iter(spans.iter().map(|span| &*span.name)), names);
    for pair in spans.windows(2) {
        assert_eq!(pair[1].parent_span_id, pair[0].span_context.span_id(), "the parent of {}", pair[1].name);
    }
}

async fn serve(next: Option<Client>) -> (Server, Client) {
    let next = next.map(|next| StockClient::new(rpcnet::AnyChannel::new(next.with_interceptor(trace_calls()))));
    let builder = Server::builder(ServerConfig::development().build().expect("valid")).interceptor(trace_calls());
    let server = builder.service(StockServer::new(Handler(next))).health("1").start().await.expect("a free port");
    let config = ClientConfig::development().build().expect("valid");
    let client = Client::connect(server.local_addr(), config).await.expect("it runs");
    (server, client)
}

#[tokio::test]
async fn trace_its_state_and_baggage_pass_through_two_servers() {
    let (exported, _guard) = Exported::start();
    let (_last, last) = serve(None).await;
    let (_first, first) = serve(Some(last)).await;
    let mut headers = Metadata::new();
    let parent = "00-11111111111111111111111111111111-2222222222222222-01";
    for (name, value) in [("traceparent", parent), ("tracestate", "vendor=abc"), ("baggage", "tenant=blue")] {
        headers.insert(name, value).expect("it fits");
    }
    let client = StockClient::new(first.with_interceptor(trace_calls())).with_metadata(headers);
    assert_eq!(client.relay().await.expect("a response"), (Some("blue".into()), Some("vendor=abc".into())));
    let spans = exported.take();
    assert_chain(&spans, &["Stock.relay", "Stock.relay", "lookup", "Stock.context", "Stock.context"]);
    for span in spans {
        let trace_id = span.span_context.trace_id().to_string();
        assert_eq!(trace_id, "1".repeat(32));
        assert!(span.name == "lookup" || attribute(&span, "trace_id") == Some(trace_id.into()), "the logged id");
    }
    assert_eq!(client.relay_in_task().await.expect("a response").as_deref(), Some("blue"));
}

#[tokio::test]
async fn attempts_are_numbered_children_of_their_call() {
    let (exported, _guard) = Exported::start();
    let (server, connection) = serve(None).await;
    let client = StockClient::new(connection.with_attempt_interceptor(trace_calls()).with_interceptor(trace_calls()));
    client.context().await.expect("a response");
    let unary = exported.take();
    assert_eq!(client.items().await.expect("a stream").count().await, 1);
    for (spans, name) in [(unary, "Stock.context"), (exported.take(), "Stock.items")] {
        assert_chain(&spans, &[name; 3]);
        let kinds = Vec::from_iter(spans.iter().map(|span| span.span_kind.clone()));
        assert_eq!(kinds, [SpanKind::Client, SpanKind::Client, SpanKind::Server]);
        assert_eq!(attribute(&spans[0], "server.port"), Some(Value::I64(server.local_addr().port().into())));
        assert_eq!(attribute(&spans[1], "rpcnet.attempt"), Some(Value::I64(1)));
    }
}

#[tokio::test]
async fn every_error_fails_the_clients_span_and_only_its_own_fault_the_servers() {
    let (exported, _guard) = Exported::start();
    let (_server, connection) = serve(None).await;
    let client = StockClient::new(connection.with_interceptor(trace_calls()));
    client.fail(false).await.expect_err("as requested");
    let spans = exported.take();
    assert!(matches!(spans[0].status, Status::Error { .. }));
    assert_eq!((&spans[1].status, attribute(&spans[1], "error.cause")), (&Status::Unset, Some("no teapot".into())));

    client.fail(true).await.expect_err("as requested");
    let has_cause = exported.take().into_iter().map(|span| format!("{:?}", span.status).contains("disk is full"));
    assert_eq!(Vec::from_iter(has_cause), [false, true]);
}

#[tokio::test]
async fn health_checks_make_no_spans() {
    let (exported, _guard) = Exported::start();
    let (_server, connection) = serve(None).await;
    HealthClient::new(connection.with_interceptor(trace_calls())).ready().await.expect("ready");
    assert_eq!(exported.take().len(), 0);
}

#[tokio::test]
async fn large_baggage_leaves_room_for_the_trace_and_a_token() {
    let (exported, _guard) = Exported::start();
    let (_server, connection) = serve(None).await;
    let token = SendBearerToken::new("t".repeat(1500)).expect("valid");
    let client = StockClient::new(connection.with_interceptor(token).with_interceptor(trace_calls()));
    let request = info_span!("request");
    request.set_parent(Context::new().with_baggage([KeyValue::new("tenant", "x".repeat(7000))])).expect("a new span");
    assert_eq!(async { client.context().await }.instrument(request).await.expect("a response"), (None, None));
    assert_chain(&exported.take(), &["request", "Stock.context", "Stock.context"]);
}

#[tokio::test]
async fn large_baggage_loses_only_the_members_that_do_not_fit() {
    let (exported, _guard) = Exported::start();
    let (_server, connection) = serve(None).await;
    let client = StockClient::new(connection.with_interceptor(trace_calls()));
    let request = info_span!("request");
    let tenant = "x".repeat(1000);
    let baggage = [KeyValue::new("tenant", tenant.clone()), KeyValue::new("large", "x".repeat(6500))];
    request.set_parent(Context::new().with_baggage(baggage)).expect("a new span");
    assert_eq!(async { client.context().await }.instrument(request).await.expect("a response"), (Some(tenant), None));
    assert_chain(&exported.take(), &["request", "Stock.context", "Stock.context"]);
}
