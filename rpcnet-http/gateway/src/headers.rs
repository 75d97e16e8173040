//! Converts the headers of a request to metadata.

use rpcnet::{Metadata, RpcError};

/// Returns headers as metadata of up to `bytes_max`. Telemetry that is empty or too large is left out. `traceparent`
/// must precede `tracestate`.
pub fn to_metadata(headers: Vec<(String, Vec<u8>)>, bytes_max: usize) -> Result<Metadata, RpcError> {
    let mut metadata = Metadata::new();
    let (telemetry, others): (Vec<_>, Vec<_>) = headers.into_iter().partition(|(name, _)| is_telemetry(name));
    for (name, value) in others {
        let value = if name == "authorization" { with_usual_scheme(value) } else { value };
        metadata.insert_header(name, value.into(), bytes_max)?;
    }
    let used: usize = metadata.iter().map(|(name, value)| name.len() + value.len()).sum();
    // The calls of the handler pass telemetry on, so it must also fit into their metadata.
    let mut free = bytes_max.saturating_sub(used).min(Metadata::MAX_BYTES).saturating_sub(RESERVED_BYTES);
    let has_parent = telemetry.iter().any(|(name, _)| name == "traceparent");
    for (name, value) in telemetry {
        // The state belongs to the parent, so W3C Trace Context discards both.
        if name == "tracestate" && has_parent && metadata.get("traceparent").is_none() {
            continue;
        }
        let room = free.saturating_sub(name.len());
        let is_long_list = value.len() > room && LISTS.contains(&name.as_str());
        let value = if is_long_list { Metadata::members_within(&value, room) } else { value };
        if (1..=room).contains(&value.len()) {
            free = room - value.len();
            // This fails only if the metadata has too many entries.
            let _ = metadata.insert_header(name, value.into(), bytes_max);
        }
    }
    Ok(metadata)
}

/// Returns whether a call should rather lose this header than fail.
pub fn is_telemetry(name: &str) -> bool {
    name.contains("trace") || name.starts_with("x-b3-") || ["b3", "baggage", "x-request-id"].contains(&name)
}

/// Returns the value of a header that may have several lines.
///
/// Returns `None` if they differ and the header is no list. One line may come from the client and another one from a
/// proxy, so it is unclear which one to trust.
pub fn combined<'a>(name: &str, lines: impl Iterator<Item = &'a [u8]>) -> Option<Vec<u8>> {
    let mut lines: Vec<_> = lines.collect();
    let separator: &[u8] = match name {
        "cookie" => b"; ",
        _ if LISTS.contains(&name) => b",",
        _ => return lines.iter().all(|line| *line == lines[0]).then(|| lines.first().map(|line| line.to_vec()))?,
    };
    lines.retain(|line| !line.is_empty());
    Some(lines.join(separator))
}

/// Writes the scheme `Bearer` as interceptors expect it. HTTP permits any case, and several spaces after it.
fn with_usual_scheme(value: Vec<u8>) -> Vec<u8> {
    const SCHEME: &[u8] = b"Bearer ";
    match value.split_at_checked(SCHEME.len()) {
        Some((scheme, token)) if scheme.eq_ignore_ascii_case(SCHEME) => [SCHEME, token.trim_ascii_start()].concat(),
        _ => value,
    }
}

/// The headers whose lines are parts of one list.
const LISTS: &[&str] = &[
    "accept",
    "accept-encoding",
    "accept-language",
    "baggage",
    "cache-control",
    "forwarded",
    "if-match",
    "if-none-match",
    "prefer",
    "tracestate",
    "via",
    "x-forwarded-for",
];

/// The part of the metadata that telemetry leaves free, because interceptors fail if they cannot add their entries.
const RESERVED_BYTES: usize = 2048;
