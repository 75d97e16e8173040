//! Writes logs, and exports spans to OpenTelemetry. Copy this file to your own program.

use opentelemetry::trace::{SpanContext, TraceContextExt, TraceFlags, TraceState, TracerProvider};
use opentelemetry_otlp::{SpanExporter, WithHttpConfig};
use opentelemetry_sdk::{Resource, trace::SdkTracerProvider};
use rpcnet::interceptors::{TraceCalls, TraceContext};
use tracing::{Level, Span};
use tracing_opentelemetry::OpenTelemetrySpanExt;
use tracing_subscriber::{Layer, filter::Targets, layer::SubscriberExt, util::SubscriberInitExt};

use crate::http::OnRuntime;

/// Logs to the standard error, and exports spans if `OTEL_EXPORTER_OTLP_ENDPOINT` names a collector, such as
/// `http://localhost:4318`. Call `shutdown` on the result before the program ends, so that the last spans are exported.
pub(crate) fn start(program: &str, log_level: Level) -> anyhow::Result<SdkTracerProvider> {
    let resource = Resource::builder().with_service_name(program.to_owned()).build();
    let mut provider = SdkTracerProvider::builder().with_resource(resource);
    if std::env::var_os("OTEL_EXPORTER_OTLP_ENDPOINT").is_some() {
        // `with_http_client` is not necessary if `opentelemetry-otlp` has its default features: see `http.rs`.
        let exporter = SpanExporter::builder().with_http().with_http_client(OnRuntime::new()).build()?;
        provider = provider.with_batch_exporter(exporter);
    }
    let provider = provider.build();
    // Selects rpcnet and this program, but not the spans that the exporter creates itself.
    let up_to = |level: Level| Targets::new().with_targets([("rpcnet", level), (env!("CARGO_CRATE_NAME"), level)]);
    let spans = tracing_opentelemetry::layer().with_tracer(provider.tracer("rpcnet")).with_filter(up_to(Level::INFO));
    let logs = tracing_subscriber::fmt::layer().with_writer(std::io::stderr).with_filter(up_to(log_level));
    tracing_subscriber::registry().with(spans).with(logs).try_init()?;
    Ok(provider)
}

/// Returns the interceptor that creates a span for each call, for servers and clients.
pub(crate) fn trace_calls() -> TraceCalls {
    TraceCalls::default().with_span_context(|span, caller| {
        // Within a program, `tracing` knows the parent span. For a call from another program, the metadata contains it.
        if let Some(caller) = caller.filter(|_| Span::current().is_none()) {
            let flags = if caller.is_sampled() { TraceFlags::SAMPLED } else { TraceFlags::NOT_SAMPLED };
            let (trace_id, span_id) = (caller.trace_id().into(), caller.span_id().into());
            let caller = SpanContext::new(trace_id, span_id, flags, true, TraceState::default());
            // This fails only for a span that is not exported, which needs no parent.
            let _ = span.set_parent(opentelemetry::Context::new().with_remote_span_context(caller));
        }
        let context = span.context().span().span_context().clone();
        let (trace_id, span_id) = (context.trace_id().to_bytes(), context.span_id().to_bytes());
        TraceContext::new(u128::from_be_bytes(trace_id), u64::from_be_bytes(span_id), context.is_sampled())
    })
}
