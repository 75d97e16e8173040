//! Creates a span for each call.

use std::sync::Arc;

use tracing::{
    Instrument, Span,
    field::{Empty, display},
};

use super::{Call, CallEnd, Interceptor, Next, ObserveCalls, Success, TraceContext};
use crate::{
    ErrorClass, ErrorKind, RpcError,
    call::{cause::WithCause, debug_fields},
};

/// Creates a [`tracing`] span for each call, and propagates the trace to called servers.
///
/// Use it on servers and clients. The spans have the target `rpcnet::calls`, the level `info`, and the attributes that
/// OpenTelemetry defines for RPC. The fields `trace_id` and `span_id` connect the logs of all servers that take part in
/// a call.
///
/// The trace context is received and sent as the metadata `traceparent`, in the W3C format. Calls that a handler makes
/// belong to the same trace. If no subscriber is interested in the span, the interceptor does nothing, and a received
/// context is passed on unchanged.
///
/// With `tracing-opentelemetry`, use `rpcnet_opentelemetry::trace_calls()` instead of the default, whose ids are not
/// those of the exported spans.
///
/// ```
/// # fn example(config: rpcnet::ServerConfig, connection: rpcnet::Client) {
/// use rpcnet::{Channel, Server, interceptors::TraceCalls};
///
/// let server = Server::builder(config).interceptor(TraceCalls::default());
/// let channel = connection.with_interceptor(TraceCalls::default());
/// # }
/// ```
#[derive(Clone, Default)]
pub struct TraceCalls {
    link: Option<Arc<SpanLink>>,
    skips_health_checks: bool,
}

/// Connects a span with an external tracing system.
type SpanLink = dyn Fn(&Span, &mut Call) -> Option<TraceContext> + Send + Sync;

impl TraceCalls {
    /// Lets another tracing system, such as `tracing-opentelemetry`, choose the ids of traces and spans.
    ///
    /// `span_context` is called for each new span, with the trace context of the caller. It must make this context the
    /// parent of the span, and return the context of the span, which is then sent with calls.
    #[must_use]
    pub fn with_span_context(
        self,
        span_context: impl Fn(&Span, Option<TraceContext>) -> Option<TraceContext> + Send + Sync + 'static,
    ) -> Self {
        self.with_propagation(move |span, call| {
            let context = span_context(span, TraceContext::from_metadata(call.metadata()))?;
            Some(propagate(context, call))
        })
    }

    /// Like [`with_span_context`](Self::with_span_context), for a tracing system that reads and writes the call's
    /// metadata itself. The returned context only provides the span's fields `trace_id` and `span_id`.
    #[must_use]
    pub fn with_propagation(
        self,
        propagate: impl Fn(&Span, &mut Call) -> Option<TraceContext> + Send + Sync + 'static,
    ) -> Self {
        Self { link: Some(Arc::new(propagate)), ..self }
    }

    /// Sets whether calls of the [health service](crate::health) get spans (default: true).
    #[must_use]
    pub fn with_health_checks(self, are_traced: bool) -> Self {
        Self { skips_health_checks: !are_traced, ..self }
    }

    /// Determines the trace context of the call, and adds it to the span and the metadata.
    fn link(&self, span: &Span, call: &mut Call) {
        let context = match &self.link {
            Some(link) => link(span, call),
            None => Some(propagate(TraceContext::next(TraceContext::from_metadata(call.metadata())), call)),
        };
        if let Some(context) = context {
            span.record("trace_id", display(format_args!("{:032x}", context.trace_id())));
            span.record("span_id", display(format_args!("{:016x}", context.span_id())));
        }
    }
}

/// Adds `context` to the metadata of the call, and returns it.
fn propagate(context: TraceContext, call: &mut Call) -> TraceContext {
    // If the metadata is full, the trace context is not sent, because the call is more important than its trace.
    let _ = call.metadata_mut().insert_propagated(TraceContext::METADATA_NAME, context.to_string());
    context
}

impl Interceptor for TraceCalls {
    async fn intercept(&self, call: &mut Call, next: impl Next) -> Result<Success, RpcError> {
        let is_skipped = self.skips_health_checks && call.method().full_name().starts_with(HEALTH_METHODS);
        let span = if is_skipped { Span::none() } else { new_span(call) };
        if span.is_disabled() {
            return next.run(call).await;
        }
        self.link(&span, call);
        let is_served = call.context().is_some();
        let observer = ObserveCalls::new(move |end: &CallEnd<'_>| record_end(end, is_served));
        // This future is boxed, because it would otherwise enlarge the futures of calls without a span.
        Box::pin(observer.intercept(call, next).instrument(span)).await
    }
}

/// Creates the span of a call, with the attributes of OpenTelemetry.
fn new_span(call: &Call) -> Span {
    let method = call.method().full_name();
    // These closures are called only if the span is enabled.
    let address = || call.peer_addr().map(|peer| display(peer.ip()));
    // `tracing-opentelemetry` exports only signed integers as numbers.
    let port = || call.peer_addr().map(|peer| i64::from(peer.port()));
    // `info_span` needs a constant name and constant fields.
    macro_rules! span {
        ($name:literal, $kind:literal, $($address:tt)*) => {
            tracing::info_span!(
                target: "rpcnet::calls",
                $name,
                otel.name = method,
                otel.kind = $kind,
                rpc.system.name = "rpcnet",
                rpc.method = method,
                $($address)*
                network.peer.address = address(),
                network.peer.port = port(),
                trace_id = Empty,
                span_id = Empty,
                rpc.status_code = Empty,
                error.class = Empty,
                error.cause = Empty,
                "error.type" = Empty,
                otel.status_code = Empty,
                otel.status_description = Empty,
            )
        };
    }
    match call.context() {
        Some(_) => span!("rpc.server", "server",),
        None => {
            let host =
                || call.server_address().map(ToString::to_string).or_else(|| Some(call.peer_addr()?.ip().to_string()));
            span!(
                "rpc.client",
                "client",
                server.address = host(),
                server.port = call.server_port().map(i64::from),
                rpcnet.attempt = call.attempt().map(i64::from),
                rpcnet.worker = call.worker(),
            )
        }
    }
}

/// Adds the result to the current span, which belongs to the call. Also used for cancelled calls.
fn record_end(end: &CallEnd<'_>, is_served: bool) {
    let span = Span::current();
    let status = end.error.map_or("OK", |error| error.kind().as_str());
    span.record("rpc.status_code", status);
    if let Some(error) = end.error {
        span.record("error.type", error.kind().as_str());
        span.record("error.class", error.class().map(ErrorClass::as_str));
        if !is_served || is_server_fault(error) {
            span.record("otel.status_code", "ERROR");
            span.record("otel.status_description", display(WithCause(error)));
        } else {
            span.record("error.cause", error.handler_cause());
        }
    }
}

/// Returns whether an error fails the span of a server. As for gRPC, every error fails that of a client.
fn is_server_fault(error: &RpcError) -> bool {
    use ErrorKind::{Cancelled, MessageTooLarge, PermissionDenied, ResourceExhausted, Serialization, Unauthenticated};
    match error.kind() {
        Cancelled | PermissionDenied | ResourceExhausted | Serialization | Unauthenticated => false,
        MessageTooLarge => error.executed() == crate::Executed::Yes,
        _ => error.class().is_none_or(ErrorClass::is_server_fault),
    }
}

const HEALTH_METHODS: &str = "rpcnet.Health.";

debug_fields!(TraceCalls {});
