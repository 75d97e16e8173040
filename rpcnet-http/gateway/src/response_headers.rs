//! Converts the metadata of a response to headers.
//!
//! Metadata has one value for each name. So the values of a repeated header are numbered: `set-cookie`, `set-cookie.2`,
//! `set-cookie.3`. Any of them may be missing.

use std::collections::BTreeSet;

use http::{HeaderMap, HeaderName, HeaderValue};
use rpcnet::Metadata;

/// Returns the names of the values of a repeated header.
pub fn numbered(name: &str) -> impl Iterator<Item = String> {
    std::iter::once(name.to_owned()).chain((2..).map(move |number: usize| format!("{name}.{number}")))
}

/// Returns all values of the header `name`, in the order of their numbers. The name itself may end in a number.
pub fn values<'a>(metadata: &'a Metadata, name: &str) -> impl Iterator<Item = &'a [u8]> {
    let mut entries: Vec<_> = metadata.iter().filter(|(entry, _)| *entry == name || split(entry).0 == name).collect();
    entries.sort_by_key(|(entry, _)| split(entry).1.filter(|_| *entry != name));
    entries.into_iter().map(|(_, value)| value.as_ref())
}

/// Returns the names of the headers, without the numbers of their entries.
pub fn names(metadata: &Metadata) -> impl Iterator<Item = &str> {
    metadata.iter().map(|(name, _)| split(name).0).collect::<BTreeSet<_>>().into_iter()
}

/// Returns the header and the number of an entry.
fn split(entry: &str) -> (&str, Option<u32>) {
    match entry.rsplit_once('.').map(|(name, number)| (name, number.parse())) {
        Some((name, Ok(number))) if !name.is_empty() => (name, Some(number)),
        _ => (entry, None),
    }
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbered_entries_need_no_first_one_and_may_have_gaps() -> Result<(), rpcnet::RpcError> {
        let mut metadata = Metadata::new();
        for name in ["set-cookie.10", "set-cookie.2", "set-cookie.x", "link", "link.3"] {
            metadata.insert(name, name)?;
        }
        assert_eq!(Vec::from_iter(names(&metadata)), ["link", "set-cookie", "set-cookie.x"]);
        assert_eq!(Vec::from_iter(values(&metadata, "set-cookie")), [&b"set-cookie.2"[..], b"set-cookie.10"]);
        assert_eq!(Vec::from_iter(values(&metadata, "link")), [&b"link"[..], b"link.3"]);
        assert_eq!(Vec::from_iter(values(&metadata, "link.3")), [b"link.3"]);
        Ok(())
    }
}
