//! A minimal replacement for the OpenTelemetry Collector, which prints the spans that it has received.

use std::{
    io::Write,
    net::{Ipv4Addr, SocketAddr},
    sync::{Arc, Mutex, PoisonError},
};

use axum::{Router, body::Bytes, extract::State, http::StatusCode, routing::post};
use opentelemetry_proto::tonic::{
    collector::trace::v1::ExportTraceServiceRequest,
    common::v1::{KeyValue, any_value::Value},
    trace::v1::{ResourceSpans, Span},
};
use prost::Message;
use tokio::net::TcpListener;

/// A running collector.
pub(crate) struct Collector {
    pub(crate) address: SocketAddr,
    received: Received,
}

/// The spans that were received, with the names of their programs.
type Received = Arc<Mutex<Vec<(String, Span)>>>;

impl Collector {
    pub(crate) async fn start() -> anyhow::Result<Self> {
        let received = Received::default();
        let routes = Router::new().route("/v1/traces", post(receive)).with_state(Arc::clone(&received));
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let address = listener.local_addr()?;
        tokio::spawn(axum::serve(listener, routes).into_future());
        Ok(Self { address, received })
    }

    /// Prints the spans as a tree. Fails if they do not form a single trace.
    pub(crate) fn print(&self, out: &mut impl Write) -> anyhow::Result<()> {
        let mut spans = self.received.lock().unwrap_or_else(PoisonError::into_inner).clone();
        spans.sort_by_key(|(_, span)| span.start_time_unix_nano);
        let roots: Vec<_> = spans.iter().filter(|(_, span)| span.parent_span_id.is_empty()).collect();
        let [root] = *roots else { anyhow::bail!("expected one trace, but there are {}: {spans:#?}", roots.len()) };
        let trace_id: String = root.1.trace_id.iter().map(|byte| format!("{byte:02x}")).collect();
        writeln!(out, "trace {trace_id}")?;
        let printed = print_below(&spans, root, 0, out)?;
        anyhow::ensure!(printed == spans.len(), "{} spans have no parent: {spans:#?}", spans.len() - printed);
        Ok(())
    }
}

async fn receive(State(received): State<Received>, body: Bytes) -> StatusCode {
    let Ok(request) = ExportTraceServiceRequest::decode(body) else { return StatusCode::BAD_REQUEST };
    let mut received = received.lock().unwrap_or_else(PoisonError::into_inner);
    for group in request.resource_spans {
        let program = program(&group);
        let spans = group.scope_spans.into_iter().flat_map(|scope| scope.spans);
        received.extend(spans.map(|span| (program.clone(), span)));
    }
    StatusCode::OK
}

/// Returns the name of the program that has sent these spans.
fn program(spans: &ResourceSpans) -> String {
    spans.resource.as_ref().and_then(|resource| attribute(&resource.attributes, "service.name")).unwrap_or_default()
}

fn attribute(attributes: &[KeyValue], key: &str) -> Option<String> {
    match attributes.iter().find(|attribute| attribute.key == key)?.value.as_ref()?.value.as_ref()? {
        Value::StringValue(text) => Some(text.clone()),
        Value::IntValue(number) => Some(number.to_string()),
        _ => None,
    }
}

/// Prints a span and all spans below it, and returns their number.
fn print_below(
    spans: &[(String, Span)],
    (program, span): &(String, Span),
    depth: usize,
    out: &mut impl Write,
) -> std::io::Result<usize> {
    let milliseconds = span.end_time_unix_nano.saturating_sub(span.start_time_unix_nano) as f64 / 1e6;
    let kind = span.kind().as_str_name().trim_start_matches("SPAN_KIND_").to_lowercase();
    let name = format!("{:indent$}{}", "", span.name, indent = 2 * depth);
    let shown = |key| Some(format!(" {key}={}", attribute(&span.attributes, key)?));
    let attributes: String = ["tenant", "rpcnet.attempt", "rpcnet.worker"].into_iter().filter_map(shown).collect();
    writeln!(out, "{program:<10} {name:<36} {kind:<8} {milliseconds:>6.1} ms{attributes}")?;
    let mut printed = 1;
    for child in spans.iter().filter(|(_, child)| child.parent_span_id == span.span_id) {
        printed += print_below(spans, child, depth + 1, out)?;
    }
    Ok(printed)
}
