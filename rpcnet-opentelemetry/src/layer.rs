//! Warns of a subscriber whose layer of `tracing-opentelemetry` this crate cannot reach.

use std::sync::Once;

use opentelemetry::Context;
use tracing::Span;
use tracing_opentelemetry::{OpenTelemetrySpanExt, SetParentError};
use tracing_subscriber::registry::{LookupSpan, Registry};

/// Looks for the reason why `span` has no ids, and warns once in a process if that may be another version of the layer.
pub(crate) fn warn_if_unreachable(span: &Span) {
    static WARNING: Once = Once::new();
    // A layer that is found has started the span already, so this changes nothing.
    let is_missing = matches!(span.set_parent(Context::new()), Err(SetParentError::LayerNotFound));
    if is_missing && extension_count(span).is_none_or(|count| count > FORMATTER_EXTENSIONS) {
        WARNING.call_once(|| {
            tracing::warn!(
                "traces are not propagated: the subscriber has no layer of `tracing-opentelemetry` 0.34; use that \
                 version with `opentelemetry` 0.33, outside of a `reload::Layer`, or set `rpcnet_opentelemetry=off` \
                 if the program exports no traces"
            );
        });
    }
}

/// Returns how many values the subscriber's layers have stored in `span`.
///
/// The types of another version cannot be named, and only the `Debug` output has the number.
fn extension_count(span: &Span) -> Option<usize> {
    let text = span.with_subscriber(|(id, subscriber)| {
        Some(format!("{:?}", subscriber.downcast_ref::<Registry>()?.span(id)?.extensions()))
    })??;
    text.split_once("len: ")?.1.split(',').next()?.parse().ok()
}

/// The values that a subscriber stores in a span if it only writes logs. `tracing-opentelemetry` adds two more.
const FORMATTER_EXTENSIONS: usize = 1;
