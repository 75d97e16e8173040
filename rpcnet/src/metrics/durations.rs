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
use crate::{ErrorKind, call::method_id};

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

/// The histograms of one method: for successes, and for each [`ErrorKind`].
struct ByResult {
    method_id: u64,
    method: SharedString,
    histograms: [OnceLock<Histogram>; RESULTS_MAX],
    next: MethodList,
}

impl MethodDurations {
    /// Creates an empty table for the histograms of `metric`.
    pub fn new(metric: MetricDefinition, variant: Option<&'static str>) -> Self {
        Self { metric, variant, methods: [const { OnceLock::new() }; LISTS], added: AtomicUsize::new(0) }
    }

    /// Records the duration of a call of the method `name`.
    pub fn record_by_name(&self, name: &str, error: Option<ErrorKind>, duration: Duration) {
        self.record(method_id(name), name, error, duration);
    }

    /// Records the duration of a call of the method `name`, which has the id `method_id`.
    #[inline]
    pub(super) fn record(&self, method_id: u64, name: &str, error: Option<ErrorKind>, duration: Duration) {
        let method = match self.methods[method_id as usize % LISTS].get() {
            Some(first) if first.method_id == method_id => first,
            _ => self.method(method_id, name),
        };
        let result = error.map_or(0, |kind| 1 + kind as usize);
        if let Some(histogram) = method.histograms.get(result) {
            histogram.get_or_init(|| self.histogram(&method.method, error)).record(duration);
        }
    }

    /// Returns the histograms of a method, which are added if the method is new.
    fn method(&self, method_id: u64, name: &str) -> &ByResult {
        let mut list = &self.methods[method_id as usize % LISTS];
        loop {
            match list.get() {
                Some(method) if method.method_id == method_id => return method,
                Some(method) => list = &method.next,
                None if method_id != OTHER && self.added.load(Ordering::Relaxed) >= METHODS_MAX => {
                    return self.method(OTHER, "_OTHER");
                }
                // Another thread may add a method at the same time, so the list is read again.
                None => {
                    list.get_or_init(|| {
                        self.added.fetch_add(1, Ordering::Relaxed);
                        Box::new(ByResult::new(method_id, name))
                    });
                }
            }
        }
    }

    fn histogram(&self, method: &SharedString, error: Option<ErrorKind>) -> Histogram {
        let error = error.map(ErrorKind::as_str);
        let usual = [SYSTEM.into(), method.clone(), error.unwrap_or("OK").into(), error.unwrap_or_default().into()];
        let values: Vec<SharedString> = usual.into_iter().chain(self.variant.map(Into::into)).collect();
        self.metric.to_histogram(&values)
    }
}

impl ByResult {
    fn new(method_id: u64, name: &str) -> Self {
        let histograms = [const { OnceLock::new() }; RESULTS_MAX];
        Self { method_id, method: name.to_owned().into(), histograms, next: OnceLock::new() }
    }
}

impl fmt::Debug for MethodDurations {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MethodDurations").field("metric", &self.metric.name()).finish_non_exhaustive()
    }
}

/// The value of the label `rpc.system.name`.
const SYSTEM: &str = "rpcnet";

/// The number of histograms for each method. It must exceed the number of error kinds, because successes have their own
/// histogram.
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
        assert!((ErrorKind::Protocol as usize) + 1 < RESULTS_MAX);
    }

    #[test]
    fn the_number_of_methods_is_bounded() {
        let durations = MethodDurations::new(super::super::SERVER_CALL_DURATION, None);
        for index in 0..METHODS_MAX + 100 {
            durations.record_by_name(&format!("Service.method{index}"), None, Duration::ZERO);
        }
        let lists = durations.methods.iter();
        let methods: usize = lists.map(|list| successors(list.get(), |method| method.next.get()).count()).sum();
        assert_eq!(methods, METHODS_MAX + 1);
    }
}
