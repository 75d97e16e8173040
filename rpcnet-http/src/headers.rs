//! Converts the forwarded headers of a request to metadata.

use hyper::{HeaderMap, StatusCode, header::HeaderValue};
use rpcnet::{ErrorKind, Metadata};
use rpcnet_gateway::headers::{combined, is_telemetry, to_metadata};

use crate::problem::Problem;

/// Returns the headers with the given `names` as metadata. Telemetry that is ambiguous or too large is left out.
pub(crate) fn metadata(names: &[String], headers: &HeaderMap) -> Result<Metadata, Problem> {
    let mut present = Vec::new();
    for name in names.iter().filter(|name| headers.contains_key(*name)) {
        let value = combined(name, headers.get_all(name).iter().map(HeaderValue::as_bytes));
        if value.is_none() && !is_telemetry(name) {
            let message = format!("the header `{name}` occurs more than once");
            return Err(Problem::new(StatusCode::BAD_REQUEST, ErrorKind::Protocol, message));
        }
        present.push((name.clone(), value.unwrap_or_default()));
    }
    to_metadata(present, Metadata::MAX_BYTES)
        .map_err(|error| Problem::new(StatusCode::BAD_REQUEST, ErrorKind::Configuration, error.to_string()))
}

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
        let list = members.join(", ");
        let token = "t".repeat(3000);
        let lines = [("traceparent", PARENT), ("tracestate", &list), ("baggage", &list), ("authorization", &token)];
        let mut metadata = forward(&lines).expect("telemetry");
        assert_eq!(metadata.text("traceparent"), Some(PARENT));
        assert_eq!(metadata.text("tracestate"), Some(members[..11].join(",").as_str()));
        metadata.insert("user", "u".repeat(2000)).expect("reserved room");
    }
}
