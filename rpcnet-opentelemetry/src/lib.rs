//! Carries OpenTelemetry's traces and baggage through the calls of [`rpcnet`].
//!
//! Add [`trace_calls`] to each server and each channel. The program keeps its own subscriber, which needs the layer of
//! `tracing-opentelemetry` 0.34, and must enable the target `rpcnet::calls` at the level `info`.
//!
//! ```
//! # fn example(config: rpcnet::ServerConfig, connection: rpcnet::Client) {
//! use rpcnet::{Channel, Server};
//! use rpcnet_opentelemetry::trace_calls;
//!
//! let builder = Server::builder(config).interceptor(trace_calls());
//! let channel = connection.with_interceptor(trace_calls());
//! # }
//! ```
//!
//! # Spans
//!
//! A span is named after its method, and has the kind `server` or `client`.
//!
//! | attribute | value |
//! |---|---|
//! | `rpc.system.name`, `rpc.method` | `rpcnet`; the method, such as `Stock.count` |
//! | `rpc.status_code` | `OK`, or the kind of the error |
//! | `error.type`, `error.class` | the kind and the class of an error |
//! | `server.address`, `server.port` | the target of a client; for a cluster, only on attempts |
//! | `network.peer.address`, `network.peer.port` | the caller, or the server of an attempt |
//! | `rpcnet.attempt`, `rpcnet.worker` | the number of an attempt, starting with 1, and its worker |
//! | `error.cause` | the handler's message, for an error that the caller has caused |
//! | `trace_id`, `span_id` | the ids, for log lines |
//!
//! As in OpenTelemetry's conventions for gRPC, every error fails a client's span. A server's span fails only if the
//! server is at fault, and then has the cause in its description. Cancellations, refused credentials, rate limits,
//! invalid requests, and errors whose class blames the caller do not fail a server's span.
//!
//! # Large baggage
//!
//! A call's metadata has at most 8,192 bytes, and the entry `baggage` gets the room that the other entries leave. Rust,
//! Python, TypeScript and the gateways leave out the members that do not fit, so baggage never displaces the trace
//! context or a token. The gateways, and the tracing interceptors of Rust and TypeScript, also keep 2 KiB free for the
//! metadata that a server's interceptors add.

mod entries;
mod layer;

use std::sync::Once;

use opentelemetry::{
    Context, global,
    propagation::{TextMapCompositePropagator, TextMapPropagator},
    trace::TraceContextExt,
};
use opentelemetry_sdk::propagation::{BaggagePropagator, TraceContextPropagator};
use rpcnet::interceptors::{Call, TraceCalls, TraceContext};
use tracing::Span;
use tracing_opentelemetry::OpenTelemetrySpanExt;

/// Returns the interceptor that creates a span for each call, except for health checks.
///
/// The global propagator reads and writes the calls' metadata. If the program has set none, the W3C formats of trace
/// context and baggage are used. As an interceptor of [attempts](rpcnet::Channel::with_attempt_interceptor), it also
/// gives each attempt a span with its number and its worker. To trace health checks too, add
/// `.with_health_checks(true)`.
///
/// With another version of `tracing-opentelemetry`, each service starts its own trace, and the first call logs the
/// warning `traces are not propagated`. A subscriber with several other layers can cause that warning too, and the
/// filter `rpcnet_opentelemetry=off` silences it.
pub fn trace_calls() -> TraceCalls {
    let standard = TextMapCompositePropagator::new(vec![
        Box::new(TraceContextPropagator::new()),
        Box::new(BaggagePropagator::new()),
    ]);
    let diagnosis = Once::new();
    TraceCalls::default().with_health_checks(false).with_propagation(move |span, call| {
        let exported = global::get_text_map_propagator(|own| {
            let is_set = own.fields().next().is_some();
            link(if is_set { own } else { &standard }, span, call)
        });
        if exported.is_none() {
            diagnosis.call_once(|| layer::warn_if_unreachable(span));
        }
        exported
    })
}

/// Gives the span of a call its parent, and makes the call's metadata continue from that span.
fn link(propagator: &dyn TextMapPropagator, span: &Span, call: &mut Call) -> Option<TraceContext> {
    if let Some(parent) = parent_in_metadata(propagator, call) {
        // This fails only for a span that then has no ids.
        let _ = span.set_parent(parent);
    }
    let context = span.context();
    let ids = context.span().span_context().clone();
    let trace_id = u128::from_be_bytes(ids.trace_id().to_bytes());
    // Without the layer of OpenTelemetry, the ids are zero, and the metadata passes on unchanged.
    let exported = TraceContext::new(trace_id, u64::from_be_bytes(ids.span_id().to_bytes()), ids.is_sampled())?;
    entries::replace(propagator, &context, call.metadata_mut());
    Some(exported)
}

/// Returns the parent that the metadata names, unless the current span is a better one.
fn parent_in_metadata(propagator: &dyn TextMapPropagator, call: &Call) -> Option<Context> {
    let metadata = call.metadata();
    let entries = entries::Reader(metadata);
    if call.context().is_some() {
        return Some(propagator.extract_with_context(&Context::new(), &entries));
    }
    // A handler's calls inherit its entries, but it may have entered a span of the same trace since. Other entries come
    // from the caller, a gateway or an outer interceptor.
    let current = Span::current().context();
    let named = propagator.extract_with_context(&current, &entries);
    let trace_id = |context: &Context| context.span().span_context().trace_id();
    let is_same_trace = current.has_active_span() && trace_id(&current) == trace_id(&named);
    let handler = rpcnet::Context::current().filter(|_| is_same_trace);
    let inherited = |name| handler.as_ref().and_then(|handler| handler.metadata().get(name));
    let is_own = |name| metadata.get(name).is_some_and(|value| Some(value) != inherited(name));
    propagator.fields().any(is_own).then_some(named)
}
