//! Histograms of durations by method and result.

use std::{
    fmt,
    sync::{
        OnceLock,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use metrics::{Histogram, SharedString};

use super::MetricDefinition;
use crate::{ErrorClass, ErrorKind, Method, MethodKind, RpcError, call::method_id};

/// The histograms of a metric for each method and result. Each histogram is looked up in the recorder once.
///
/// The methods are in a hash table with a linked list for each hash. Methods are only added, so that finding one takes
/// no lock and writes no memory.
#[doc(hidden)]
pub struct MethodDurations {
    metric: MetricDefinition,
    /// The value of the metric's additional label, such as `retry` for the label `attempt`. `None` if the metric has
    /// only the usual labels.
    variant: Option<&'static str>,
    methods: [MethodList; LISTS],
    /// The number of methods in the table.
    added: AtomicUsize,
}

/// The histograms of the first method in the list, and the rest of the list.
type MethodList = OnceLock<Box<ByResult>>;

/// The labels that do not depend on the result.
#[derive(Clone, Copy)]
struct Labels<'a> {
    method: &'a str,
    kind: MethodKind,
    server_address: &'a str,
}

/// The histograms of one method at one server: for successes, for each [`ErrorKind`], and for each [`ErrorClass`].
struct ByResult {
    /// A hash of the method and the server.
    key: u64,
    method: SharedString,
    kind: MethodKind,
    server_address: SharedString,
    histograms: [OnceLock<Histogram>; RESULTS_MAX],
    next: MethodList,
}

impl MethodDurations {
    /// Creates an empty table for the histograms of `metric`.
    pub fn new(metric: MetricDefinition, variant: Option<&'static str>) -> Self {
        Self { metric, variant, methods: [const { OnceLock::new() }; LISTS], added: AtomicUsize::new(0) }
    }

    /// Records the duration of a call of the method `name`.
    pub fn record_by_name(&self, name: &str, error: Option<ErrorKind>, class: Option<ErrorClass>, duration: Duration) {
        let labels = Labels { method: name, kind: MethodKind::Unary, server_address: "" };
        self.record_result(self.method(method_id(name), labels), error, class, duration);
    }

    /// Records the duration of a call.
    #[inline]
    pub(super) fn record(&self, method: &Method, server: Option<&str>, error: Option<&RpcError>, duration: Duration) {
        let key = method.id() ^ server.map_or(0, method_id);
        let labels = Labels { method: method.full_name(), kind: method.kind(), server_address: server.unwrap_or("") };
        let method = match self.methods[key as usize % LISTS].get() {
            Some(first) if first.key == key => first,
            _ => self.method(key, labels),
        };
        self.record_result(method, error.map(RpcError::kind), error.and_then(RpcError::class), duration);
    }

    #[inline]
    fn record_result(&self, method: &ByResult, error: Option<ErrorKind>, class: Option<ErrorClass>, took: Duration) {
        let result = match class {
            Some(class) => RESULTS_MAX - 1 - class as usize,
            None => error.map_or(0, |kind| 1 + kind as usize),
        };
        if let Some(histogram) = method.histograms.get(result) {
            histogram.get_or_init(|| self.histogram(method, error, class)).record(took);
        }
    }

    /// Returns the histograms of a method, which are added if the method is new.
    fn method(&self, key: u64, labels: Labels<'_>) -> &ByResult {
        let mut list = &self.methods[key as usize % LISTS];
        loop {
            match list.get() {
                Some(method) if method.key == key => return method,
                Some(method) => list = &method.next,
                None if key != OTHER && self.added.load(Ordering::Relaxed) >= METHODS_MAX => {
                    return self
                        .method(OTHER, Labels { method: "_OTHER", kind: MethodKind::Unary, server_address: "" });
                }
                // Another thread may add a method at the same time, so the list is read again.
                None => {
                    list.get_or_init(|| {
                        self.added.fetch_add(1, Ordering::Relaxed);
                        Box::new(ByResult::new(key, labels))
                    });
                }
            }
        }
    }

    fn histogram(&self, method: &ByResult, error: Option<ErrorKind>, class: Option<ErrorClass>) -> Histogram {
        let error = error.map(ErrorKind::as_str);
        let value = |label: &&str| match *label {
            "rpc.system.name" => SYSTEM.into(),
            "rpc.method" => method.method.clone(),
            "rpc.status_code" => error.unwrap_or("OK").into(),
            "error.type" => error.unwrap_or_default().into(),
            "error.class" => class.map_or("", ErrorClass::as_str).into(),
            "server.address" => method.server_address.clone(),
            "streaming" => match method.kind {
                MethodKind::Unary => "".into(),
                MethodKind::ServerStreaming => "responses".into(),
                MethodKind::ClientStreaming => "requests".into(),
                MethodKind::Bidirectional => "both".into(),
            },
            _ => self.variant.unwrap_or_default().into(),
        };
        self.metric.to_histogram(&self.metric.labels().iter().map(value).collect::<Vec<SharedString>>())
    }
}

impl ByResult {
    fn new(key: u64, Labels { method, kind, server_address }: Labels<'_>) -> Self {
        let histograms = [const { OnceLock::new() }; RESULTS_MAX];
        let method = method.to_owned().into();
        let server_address = server_address.to_owned().into();
        Self { key, method, kind, server_address, histograms, next: OnceLock::new() }
    }
}

impl fmt::Debug for MethodDurations {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MethodDurations").field("metric", &self.metric.name()).finish_non_exhaustive()
    }
}

/// The value of the label `rpc.system.name`.
const SYSTEM: &str = "rpcnet";

/// The number of histograms for each method. Successes and the kinds of errors use the first ones, and the classes the
/// last ones.
const RESULTS_MAX: usize = 32;

/// The maximum number of methods with histograms. Methods come from service descriptors and the program's own raw
/// calls. The limit bounds the memory use if a program generates method names.
const METHODS_MAX: usize = 4096;

/// The number of lists in the hash table of methods.
const LISTS: usize = 64;

/// The id for the histograms of all methods beyond the limit.
const OTHER: u64 = 0;

#[cfg(test)]
mod tests {
    use std::iter::successors;

    use super::*;

    #[test]
    fn every_kind_of_error_has_a_histogram() {
        assert!((ErrorKind::Protocol as usize) + 1 < RESULTS_MAX - ErrorClass::ALL.len());
    }

    #[test]
    fn the_number_of_methods_is_bounded() {
        let durations = MethodDurations::new(super::super::SERVER_CALL_DURATION, None);
        for index in 0..METHODS_MAX + 100 {
            durations.record_by_name(&format!("Service.method{index}"), None, None, Duration::ZERO);
        }
        let lists = durations.methods.iter();
        let methods: usize = lists.map(|list| successors(list.get(), |method| method.next.get()).count()).sum();
        assert_eq!(methods, METHODS_MAX + 1);
    }
}
