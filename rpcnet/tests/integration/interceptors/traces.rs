//! Spans and trace contexts.

use std::{
    fmt,
    sync::{Arc, Mutex},
};

use futures::future::poll_immediate;
use rpcnet::{
    Channel, InProcess, Metadata, Service,
    interceptors::{Call, Interceptor, TraceCalls, TraceContext},
};
use tracing::{
    Subscriber,
    field::{Field, Visit},
    span::{Attributes, Id, Record},
    subscriber::{DefaultGuard, NoSubscriber},
};
use tracing_subscriber::{
    Layer,
    layer::{Context, SubscriberExt},
};

use super::service::{KindsClient, KindsServer, MyKinds, metadata};

/// Collects the fields of all spans, as `name=value`.
#[derive(Clone, Default)]
struct Fields(Arc<Mutex<Vec<String>>>);

impl Fields {
    /// Collects the spans of this thread until the guard is dropped.
    fn collect() -> (Self, DefaultGuard) {
        let fields = Self::default();
        // With a single subscriber, `tracing` lets the first thread that reaches a call site disable it for all.
        let _second = tracing::Dispatch::new(NoSubscriber::new());
        let guard = tracing::subscriber::set_default(tracing_subscriber::registry().with(fields.clone()));
        (fields, guard)
    }

    fn count(&self, field: &str) -> usize {
        self.0.lock().expect("no panic").iter().filter(|seen| *seen == field).count()
    }
}

impl Visit for Fields {
    fn record_str(&mut self, field: &Field, value: &str) {
        self.record_debug(field, &format_args!("{value}"));
    }

    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        self.0.lock().expect("no panic").push(format!("{field}={value:?}"));
    }
}

impl<S: Subscriber> Layer<S> for Fields {
    fn on_new_span(&self, attributes: &Attributes<'_>, _: &Id, _: Context<'_, S>) {
        attributes.record(&mut self.clone());
    }

    fn on_record(&self, _: &Id, values: &Record<'_>, _: Context<'_, S>) {
        values.record(&mut self.clone());
    }
}

type Seen = Arc<Mutex<Vec<Option<TraceContext>>>>;

/// Records the trace contexts of calls.
fn record_contexts(seen: &Seen) -> impl Interceptor + use<> {
    let seen = Arc::clone(seen);
    move |call: &mut Call| {
        seen.lock().expect("no panic").push(TraceContext::from_metadata(call.metadata()));
        Ok(())
    }
}

/// Returns the trace context that a traced client sends, and the one that a traced server passes to the handler.
async fn contexts(sent: Metadata) -> [Option<TraceContext>; 2] {
    let seen = Seen::default();
    let traced = (record_contexts(&seen), (TraceCalls::default(), record_contexts(&seen)));
    let service = KindsServer::new(MyKinds::default()).with_interceptor(traced);
    let channel = InProcess::new(service).with_interceptor(TraceCalls::default());
    KindsClient::new(channel).with_metadata(sent).user().await.expect("a name");
    let seen = seen.lock().expect("no panic");
    [seen[0], seen[1]]
}

const PARENT: &str = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";

#[tokio::test(flavor = "current_thread")]
async fn client_and_server_have_spans_in_the_same_trace() {
    let (_fields, _guard) = Fields::collect();
    let [client, server] = contexts(Metadata::new()).await.map(|context| context.expect("a context"));
    assert_eq!(client.trace_id(), server.trace_id());
    assert_ne!(client.span_id(), server.span_id());

    let parent: TraceContext = PARENT.parse().expect("valid");
    let [client, _] =
        contexts(metadata(TraceContext::METADATA_NAME, PARENT)).await.map(|context| context.expect("a context"));
    assert_eq!(client.trace_id(), parent.trace_id());
    assert_ne!(client.span_id(), parent.span_id());
}

#[tokio::test(flavor = "current_thread")]
async fn contexts_pass_unchanged_without_a_subscriber() {
    // `tracing` caches which spans the existing subscribers need. Without this one, only the subscribers of other tests
    // would decide.
    let _guard = tracing::subscriber::set_default(NoSubscriber::default());
    assert_eq!(contexts(Metadata::new()).await, [None, None]);
    assert_eq!(contexts(metadata(TraceContext::METADATA_NAME, PARENT)).await, [PARENT.parse().ok(); 2]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn spans_have_the_result_of_the_call() {
    let (fields, _guard) = Fields::collect();
    let channel = InProcess::new(KindsServer::new(MyKinds::default())).with_interceptor(TraceCalls::default());
    let client = KindsClient::new(channel);
    client.user().await.expect("a name");
    assert_eq!((fields.count("rpc.method=Kinds.user"), fields.count("rpc.status_code=OK")), (1, 1));
    client.fail().await.expect_err("as requested");
    assert_eq!(fields.count("error.type=APPLICATION"), 1);
    assert!(poll_immediate(client.wait()).await.is_none(), "dropped while the handler waits");
    assert_eq!(fields.count("error.type=CANCELLED"), 1);
}
