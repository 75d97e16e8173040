//! The rates and latencies of the last minutes, for the charts of the dashboard.

use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use serde::Serialize;

use super::prometheus::{Calls, Side};

/// The calls of each method in the last [`POINTS_MAX`] intervals.
#[derive(Debug, Default)]
pub(crate) struct History {
    /// The end time of each interval, in milliseconds since the Unix epoch.
    times: VecDeque<u64>,
    methods: BTreeMap<(Side, String), Method>,
}

#[derive(Debug, Default)]
struct Method {
    last: Calls,
    points: VecDeque<Point>,
}

/// The calls in one interval. Latencies are in seconds, or `None` if there were no calls.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
struct Point {
    rate: f64,
    errors: f64,
    p50: Option<f64>,
    p99: Option<f64>,
}

/// A method's history. Each vector has one element for each interval.
#[derive(Debug, Serialize)]
pub(crate) struct Series<'a> {
    side: Side,
    /// The name of the method. Empty for the total of all methods.
    method: &'a str,
    /// Calls per second.
    rate: Vec<f64>,
    /// Failed calls per second.
    errors: Vec<f64>,
    p50: Vec<Option<f64>>,
    p99: Vec<Option<f64>>,
}

impl History {
    /// Adds an interval that ended at `now_ms`.
    pub(crate) fn push(&mut self, now_ms: u64, interval: Duration, mut calls: BTreeMap<(Side, String), Calls>) {
        for side in [Side::Server, Side::Client] {
            let mut all = Calls::default();
            calls.iter().filter(|((of, _), _)| *of == side).for_each(|(_, calls)| all.add(calls));
            if all != Calls::default() {
                calls.insert((side, String::new()), all);
            }
        }
        let is_first = self.times.is_empty();
        for (method, calls) in calls {
            let method = self.methods.entry(method).or_default();
            // The first counts include all calls since the process was started, so there is no rate yet.
            let new = if is_first { Calls::default() } else { calls.since(&method.last) };
            method.points.resize(self.times.len(), Point::default());
            method.points.push_back(Point::new(&new, interval));
            method.last = calls;
        }
        self.times.push_back(now_ms);
        if self.times.len() > POINTS_MAX {
            self.times.pop_front();
            for method in self.methods.values_mut() {
                method.points.pop_front();
            }
        }
    }

    pub(crate) fn times(&self) -> &VecDeque<u64> {
        &self.times
    }

    pub(crate) fn series(&self) -> impl Iterator<Item = Series<'_>> {
        self.methods.iter().map(|((side, name), method)| Series {
            side: *side,
            method: name,
            rate: method.points.iter().map(|point| point.rate).collect(),
            errors: method.points.iter().map(|point| point.errors).collect(),
            p50: method.points.iter().map(|point| point.p50).collect(),
            p99: method.points.iter().map(|point| point.p99).collect(),
        })
    }
}

impl Point {
    fn new(calls: &Calls, interval: Duration) -> Self {
        let per_second = |count: u64| rounded(count as f64 / interval.as_secs_f64().max(0.001));
        let quantile = |quantile| calls.quantile(quantile).map(rounded);
        Self {
            rate: per_second(calls.count()),
            errors: per_second(calls.errors()),
            p50: quantile(0.5),
            p99: quantile(0.99),
        }
    }
}

/// Rounds a value to keep the responses short: to four significant digits if it is below 1,000, otherwise to an
/// integer.
fn rounded(value: f64) -> f64 {
    if value == 0.0 {
        return 0.0;
    }
    let digits = 3 - value.abs().log10().floor() as i32;
    // Divides by 10 instead of multiplying by 0.1, because 3.0 * 0.1 is 0.30000000000000004.
    match digits {
        0.. => (value * 10_f64.powi(digits)).round() / 10_f64.powi(digits),
        _ => value.round(),
    }
}

/// The number of intervals that are kept. [`Admin`](crate::Admin) uses intervals of 2 s, so they cover five minutes.
const POINTS_MAX: usize = 150;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::prometheus;

    fn calls(method: &str, count: u64) -> BTreeMap<(Side, String), Calls> {
        prometheus::calls(&format!(
            "rpc_server_call_duration_seconds_bucket{{rpc_method=\"{method}\",le=\"0.001\"}} {count}\n\
             rpc_server_call_duration_seconds_bucket{{rpc_method=\"{method}\",le=\"+Inf\"}} {count}"
        ))
    }

    #[test]
    fn rates_are_differences_of_counts() {
        let mut history = History::default();
        let second = Duration::from_secs(1);
        history.push(1, second, calls("A.b", 1000));
        history.push(2, second, calls("A.b", 1010));
        history.push(3, second * 2, calls("A.b", 1010));
        let rates: Vec<_> = history.series().map(|series| (series.method, series.rate)).collect();
        assert_eq!(rates, [("", vec![0.0, 10.0, 0.0]), ("A.b", vec![0.0, 10.0, 0.0])]);
    }

    #[test]
    fn all_series_have_a_point_for_each_interval() {
        let mut history = History::default();
        for index in 0..POINTS_MAX as u64 + 10 {
            let mut calls = calls("A.b", index);
            if index > 50 {
                calls.extend(self::calls("A.new", 1));
            }
            history.push(index, Duration::from_secs(1), calls);
        }
        assert_eq!(history.times().len(), POINTS_MAX);
        assert!(history.series().all(|series| series.rate.len() == POINTS_MAX));
    }

    #[test]
    fn rounds_to_four_significant_digits_or_to_an_integer() {
        let numbers = [0.000_012_345_6, 1.234_56, 123_456.7].map(|value| rounded(value).to_string());
        assert_eq!(numbers, ["0.00001235", "1.235", "123457"]);
    }
}
