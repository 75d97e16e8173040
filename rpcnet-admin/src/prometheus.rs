//! Reads the durations of calls from metrics in the text format of Prometheus.

use std::collections::BTreeMap;

use rpcnet::metrics::DURATION_BUCKETS;
use serde::Serialize;

/// Whether calls were received by a server or made by a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Side {
    Server,
    Client,
}

/// Statistics of a method's calls since the process was started.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Calls {
    /// For each of [`DURATION_BUCKETS`], the number of latencies of at most that length, followed by the number of all
    /// latencies. The latency of a stream of responses is the time until its first item.
    buckets: [u64; DURATION_BUCKETS.len() + 1],
    /// The number of calls that have ended or were refused.
    count: u64,
    errors: u64,
    /// Whether the method has a stream in any direction.
    is_streaming: bool,
}

impl Default for Calls {
    fn default() -> Self {
        Self { buckets: [0; DURATION_BUCKETS.len() + 1], count: 0, errors: 0, is_streaming: false }
    }
}

impl Calls {
    pub(crate) fn count(&self) -> u64 {
        self.count
    }

    /// Returns the number of failed calls, excluding cancelled ones and errors whose class blames the caller.
    pub(crate) fn errors(&self) -> u64 {
        self.errors
    }

    /// Returns the difference between these statistics and the `earlier` ones.
    pub(crate) fn since(&self, earlier: &Self) -> Self {
        let mut difference = self.clone();
        for (bucket, before) in difference.buckets.iter_mut().zip(earlier.buckets) {
            *bucket = bucket.saturating_sub(before);
        }
        difference.count = self.count.saturating_sub(earlier.count);
        difference.errors = self.errors.saturating_sub(earlier.errors);
        difference
    }

    /// Adds the calls of a method to a total. Only unary calls count towards its latencies.
    pub(crate) fn add(&mut self, other: &Self) {
        for (bucket, more) in self.buckets.iter_mut().zip(other.buckets).filter(|_| !other.is_streaming) {
            *bucket += more;
        }
        self.count += other.count;
        self.errors += other.errors;
    }

    /// Returns a quantile of the durations in seconds, interpolated within its bucket. Returns `None` if there are no
    /// calls.
    pub(crate) fn quantile(&self, quantile: f64) -> Option<f64> {
        let rank = quantile * self.buckets[DURATION_BUCKETS.len()] as f64;
        let index = self.buckets.iter().position(|&count| count > 0 && count as f64 >= rank)?;
        let Some(&upper) = DURATION_BUCKETS.get(index) else {
            return DURATION_BUCKETS.last().copied();
        };
        let (lower, below) = match index.checked_sub(1) {
            Some(previous) => (DURATION_BUCKETS[previous], self.buckets[previous]),
            None => (0.0, 0),
        };
        let inside = (self.buckets[index] - below).max(1) as f64;
        Some(lower + (upper - lower) * ((rank - below as f64) / inside).clamp(0.0, 1.0))
    }
}

/// Returns the call statistics of each method.
pub(crate) fn calls(text: &str) -> BTreeMap<(Side, String), Calls> {
    let mut methods: BTreeMap<_, Calls> = BTreeMap::new();
    for line in text.lines() {
        let found = SERIES.iter().find_map(|(name, side, series)| Some((*side, *series, line.strip_prefix(name)?)));
        let Some((side, series, labels)) = found else { continue };
        let Some(method) = label(labels, "rpc_method") else { continue };
        let count = labels.rsplit(' ').next().and_then(|count| count.parse::<u64>().ok()).unwrap_or_default();
        let calls = methods.entry((side, method.to_owned())).or_default();
        let bound = label(labels, "le").and_then(|bound| bound.parse::<f64>().ok()).unwrap_or(f64::INFINITY);
        let streaming = label(labels, "streaming");
        calls.is_streaming |= streaming.is_some() || series == Series::FirstItems;
        if series == Series::FirstItems || series == Series::Durations && matches!(streaming, None | Some("requests")) {
            calls.buckets[DURATION_BUCKETS.partition_point(|&known| known < bound)] += count;
        }
        if series != Series::FirstItems && bound.is_infinite() {
            calls.count += count;
            calls.errors += if series == Series::Refusals || is_failure(labels) { count } else { 0 };
        }
    }
    methods
}

/// Returns the sum of all series with this name.
pub(crate) fn total(text: &str, name: &str) -> f64 {
    let series = text.lines().filter_map(|line| line.strip_prefix(name)?.strip_prefix(['{', ' ']));
    series.filter_map(|rest| rest.rsplit(' ').next()?.parse::<f64>().ok()).fold(0.0, |sum, value| sum + value)
}

fn is_failure(labels: &str) -> bool {
    !matches!(label(labels, "error_type"), None | Some("CANCELLED"))
        && matches!(label(labels, "error_class"), None | Some("UNAVAILABLE" | "INTERNAL"))
}

fn label<'a>(labels: &'a str, name: &str) -> Option<&'a str> {
    let mut rest = labels;
    while let Some(start) = rest.find(name) {
        let value = &rest[start + name.len()..];
        if rest[..start].ends_with(['{', ',']) && value.starts_with("=\"") {
            return value[2..].split('"').next();
        }
        rest = value;
    }
    None
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Series {
    Durations,
    FirstItems,
    Refusals,
}

const SERIES: [(&str, Side, Series); 5] = [
    ("rpc_server_call_duration_seconds_bucket", Side::Server, Series::Durations),
    ("rpc_client_call_duration_seconds_bucket", Side::Client, Series::Durations),
    ("rpcnet_server_first_item_duration_seconds_bucket", Side::Server, Series::FirstItems),
    ("rpcnet_client_first_item_duration_seconds_bucket", Side::Client, Series::FirstItems),
    ("rpcnet_server_method_refusals_total", Side::Server, Series::Refusals),
];

#[cfg(test)]
mod tests {
    use super::*;

    fn text(counts: [(&str, u64); 3], error: &str) -> String {
        let line = |(bound, count)| {
            format!(r#"rpc_server_call_duration_seconds_bucket{{rpc_method="A.b"{error},le="{bound}"}} {count}"#)
        };
        counts.map(line).join("\n")
    }

    #[test]
    fn adds_up_successful_failed_and_cancelled_calls() {
        let good = text([("0.001", 10), ("0.0015", 30), ("+Inf", 30)], "");
        let bad = text([("0.001", 0), ("0.0015", 0), ("+Inf", 10)], r#",error_type="INTERNAL""#);
        let cancelled = text([("0.001", 0), ("0.0015", 0), ("+Inf", 1)], r#",error_type="CANCELLED""#);
        let other = "# TYPE x counter\nrpc_server_call_duration_seconds_sum{rpc_method=\"A.b\"} 3";
        let methods = calls(&[good, bad, cancelled, other.to_owned()].join("\n"));
        let method = &methods[&(Side::Server, "A.b".to_owned())];
        assert_eq!((methods.len(), method.count(), method.errors()), (1, 41, 10));
    }

    #[test]
    fn quantiles_are_interpolated() {
        let mut calls = Calls::default();
        assert_eq!(calls.quantile(0.5), None);
        let millisecond = DURATION_BUCKETS.partition_point(|&bound| bound < 0.001);
        calls.buckets[millisecond..].fill(10);
        calls.buckets[millisecond + 1..].fill(30);
        assert!(calls.quantile(0.25).is_some_and(|quarter| (quarter - 0.000_925).abs() < 1e-9));
        assert!(calls.quantile(0.5).is_some_and(|median| (median - 0.001_125).abs() < 1e-9));
        assert!(calls.quantile(1.0).is_some_and(|most| (most - 0.001_5).abs() < 1e-9));
    }

    fn only_method(lines: &[String]) -> Calls {
        calls(&lines.join("\n")).remove(&(Side::Server, "A.b".to_owned())).expect("the method")
    }

    #[test]
    fn refusals_fail_but_errors_that_blame_the_caller_do_not() {
        let class = |class| {
            let labels = format!(r#",error_type="APPLICATION",error_class="{class}""#);
            text([("0.001", 0), ("0.0015", 0), ("+Inf", 10)], &labels)
        };
        let refused = r#"rpcnet_server_method_refusals_total{server_port="1",rpc_method="A.b"} 3"#.to_owned();
        let method = only_method(&[class("NOT_FOUND"), class("UNAVAILABLE"), refused]);
        assert_eq!((method.count(), method.errors()), (23, 13));
    }

    #[test]
    fn the_latency_of_a_stream_is_that_of_its_first_item_and_not_part_of_the_total() {
        let ended = text([("0.001", 0), ("0.0015", 0), ("+Inf", 5)], r#",streaming="responses""#);
        let first =
            text([("0.001", 8), ("0.0015", 8), ("+Inf", 8)], "").replace("rpc_server_call", "rpcnet_server_first_item");
        let method = only_method(&[ended, first]);
        let mut total = Calls::default();
        assert!(method.quantile(0.99).is_some_and(|seconds| seconds <= 0.001));
        total.add(&method);
        assert_eq!((total.count(), total.quantile(0.99)), (5, None));
    }
}
