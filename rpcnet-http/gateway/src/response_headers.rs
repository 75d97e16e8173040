//! Converts the metadata of a response to headers.
//!
//! Metadata has one value for each name. So the values of a repeated header are numbered: `set-cookie`, `set-cookie.2`,
//! `set-cookie.3`.

use http::{HeaderMap, HeaderName, HeaderValue};
use rpcnet::Metadata;

/// Returns the names of the values of a repeated header.
pub fn numbered(name: &str) -> impl Iterator<Item = String> {
    std::iter::once(name.to_owned()).chain((2..).map(move |number: usize| format!("{name}.{number}")))
}

/// Returns all values of the header `name`.
pub fn values<'a>(metadata: &'a Metadata, name: &str) -> impl Iterator<Item = &'a [u8]> {
    numbered(name).map_while(|name| metadata.get(&name)).map(AsRef::as_ref)
}

/// Returns the names of the headers, without the numbered entries that [`values`] adds to them.
pub fn names(metadata: &Metadata) -> impl Iterator<Item = &str> {
    let is_repetition = |name: &str| {
        let Some((first, _)) = name.rsplit_once('.') else { return false };
        numbered(first).take_while(|other| metadata.get(other).is_some()).any(|other| other == name)
    };
    metadata.iter().map(|(name, _)| name).filter(move |name| !is_repetition(name))
}

/// Returns a text as the value of a header, unless it has control characters. HTTP/2 forbids spaces around it.
pub fn text_value(text: &[u8]) -> Option<HeaderValue> {
    HeaderValue::from_bytes(text.trim_ascii()).ok()
}

/// Returns whether no gateway lets a handler set this header, because it frames the message or belongs to the gateway.
pub fn belongs_to_gateway(name: &str) -> bool {
    const PREFIXES: [&str; 2] = ["access-control-", "rpcnet-"];
    const NAMES: [&str; 8] = [
        "connection",
        "content-encoding",
        "content-length",
        "content-type",
        "keep-alive",
        "trailer",
        "transfer-encoding",
        "upgrade",
    ];
    NAMES.contains(&name) || PREFIXES.iter().any(|prefix| name.starts_with(prefix))
}

/// Asks proxies to pass each item of a stream on at once. nginx would otherwise collect several.
pub fn mark_as_stream(headers: &mut HeaderMap) {
    headers.entry(HeaderName::from_static("x-accel-buffering")).or_insert(HeaderValue::from_static("no"));
}
