//! Converts the forwarded headers of a request to metadata.

use hyper::{HeaderMap, StatusCode, header::HeaderValue};
use rpcnet::{ErrorKind, Metadata, RpcError};

use crate::problem::Problem;

/// Returns the headers with the given `names` as metadata. Telemetry that is ambiguous or too large is left out.
pub(crate) fn metadata(names: &[String], headers: &HeaderMap) -> Result<Metadata, Problem> {
    let mut metadata = Metadata::new();
    let present = || names.iter().filter(|name| headers.contains_key(*name));
    for name in present().filter(|name| !is_telemetry(name)) {
        let Some(value) = combined(name, headers) else {
            let message = format!("the header `{name}` occurs more than once");
            return Err(Problem::new(StatusCode::BAD_REQUEST, ErrorKind::Protocol, message));
        };
        let value = if name == "authorization" { with_usual_scheme(value) } else { value };
        insert(&mut metadata, name, value)
            .map_err(|error| Problem::new(StatusCode::BAD_REQUEST, ErrorKind::Configuration, error.to_string()))?;
    }
    for name in present().filter(|name| is_telemetry(name)) {
        // The state belongs to the parent, so W3C Trace Context discards both.
        if name == "tracestate" && headers.contains_key("traceparent") && metadata.get("traceparent").is_none() {
            continue;
        }
        let used: usize = metadata.iter().map(|(name, value)| name.len() + value.len()).sum();
        let room = (Metadata::MAX_BYTES - RESERVED_BYTES).saturating_sub(used + name.len());
        let value = combined(name, headers).map(|value| match value.len() > room && LISTS.contains(&name.as_str()) {
            true => members_within(&value, room),
            false => value,
        });
        if let Some(value) = value.filter(|value| (1..=room).contains(&value.len())) {
            // This fails only if the metadata has too many entries.
            let _ = insert(&mut metadata, name, value);
        }
    }
    Ok(metadata)
}

fn insert(metadata: &mut Metadata, name: &str, value: Vec<u8>) -> Result<(), RpcError> {
    if name.starts_with("trace") { metadata.insert_propagated(name, value) } else { metadata.insert(name, value) }
}

fn is_telemetry(name: &str) -> bool {
    name.contains("trace") || name.starts_with("x-b3-") || ["b3", "baggage", "x-request-id"].contains(&name)
}

/// Returns the value of a header that may have several lines.
///
/// Returns `None` if they differ and the header is no list. One line may come from the client and another one from a
/// proxy, so it is unclear which one to trust.
fn combined(name: &str, headers: &HeaderMap) -> Option<Vec<u8>> {
    let mut lines: Vec<_> = headers.get_all(name).iter().map(HeaderValue::as_bytes).collect();
    let separator: &[u8] = match name {
        "cookie" => b"; ",
        _ if LISTS.contains(&name) => b",",
        _ => return lines.iter().all(|line| *line == lines[0]).then(|| lines.first().map(|line| line.to_vec()))?,
    };
    lines.retain(|line| !line.is_empty());
    Some(lines.join(separator))
}

/// Returns the members of a list that fit into `room` bytes, in their order.
fn members_within(list: &[u8], room: usize) -> Vec<u8> {
    let mut kept = Vec::new();
    for member in list.split(|byte| *byte == b',').map(<[u8]>::trim_ascii).filter(|member| !member.is_empty()) {
        if kept.len() + member.len() <= room {
            kept.extend_from_slice(member);
            kept.push(b',');
        }
    }
    kept.pop();
    kept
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

#[cfg(test)]
mod tests {
    use super::*;

    const PARENT: &str = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";

    fn forward(lines: &[(&'static str, &str)]) -> Result<Metadata, Problem> {
        let mut headers = HeaderMap::new();
        for (name, value) in lines {
            headers.append(*name, value.parse().expect("a valid value"));
        }
        metadata(&["authorization", "traceparent", "tracestate", "baggage", "cookie"].map(str::to_owned), &headers)
    }

    #[test]
    fn lines_of_lists_and_cookies_are_joined() {
        for (name, joined) in [("tracestate", "a=1,b=2"), ("baggage", "a=1,b=2"), ("cookie", "a=1; b=2")] {
            let metadata = forward(&[(name, "a=1"), (name, ""), (name, "b=2")]).expect(name);
            assert_eq!(metadata.text(name), Some(joined));
        }
    }

    #[test]
    fn credentials_may_be_repeated_only_with_the_same_value() {
        let twice = |second| forward(&[("authorization", "bEARER  a b"), ("authorization", second)]);
        assert_eq!(twice("bEARER  a b").expect("equal").text("authorization"), Some("Bearer a b"));
        assert!(twice("Bearer c").is_err());
    }

    #[test]
    fn later_versions_of_the_trace_context_are_forwarded() {
        let parent = PARENT.replacen("00", "cc", 1) + "-more";
        let metadata = forward(&[("traceparent", &parent)]).expect("telemetry");
        assert!(rpcnet::interceptors::TraceContext::from_metadata(&metadata).is_some());
    }

    #[test]
    fn ambiguous_and_oversized_parents_are_dropped_with_their_state() {
        let long = "a".repeat(9000);
        for parents in [[PARENT, "00-other"], [&long, &long]] {
            let lines = [("traceparent", parents[0]), ("traceparent", parents[1]), ("tracestate", "a=1")];
            assert!(forward(&lines).expect("telemetry").is_empty());
        }
    }

    #[test]
    fn long_lists_lose_whole_members_and_leave_room_for_interceptors() {
        let members: Vec<_> = (0..32).map(|key| format!("k{key}={}", "v".repeat(256))).collect();
        let (list, token) = (members.join(", "), "t".repeat(3000));
        let lines = [("traceparent", PARENT), ("tracestate", &list), ("baggage", &list), ("authorization", &token)];
        let mut metadata = forward(&lines).expect("telemetry");
        assert_eq!(metadata.text("traceparent"), Some(PARENT));
        assert_eq!(metadata.text("tracestate"), Some(members[..11].join(",").as_str()));
        metadata.insert("user", "u".repeat(2000)).expect("reserved room");
    }
}
