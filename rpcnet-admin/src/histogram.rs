//! A histogram of durations that is cheap to update from many threads.

use std::{
    cell::Cell,
    sync::{
        OnceLock,
        atomic::{AtomicU64, AtomicUsize, Ordering},
    },
};

use metrics::HistogramFn;
use rpcnet::metrics::DURATION_BUCKETS;

/// A histogram of durations with the buckets [`DURATION_BUCKETS`].
///
/// Counts each value immediately. The exporter's own histograms need more memory, because they store each value until
/// the next export.
#[derive(Debug)]
pub(crate) struct Histogram {
    /// The counts, divided among threads. Each of the first [`OWNED_PARTS`] threads has its own part, which it updates
    /// without atomic read-modify-write operations. All other threads share the remaining parts.
    parts: [OnceLock<Box<Part>>; PARTS],
}

#[derive(Debug)]
#[repr(align(128))]
struct Part {
    /// The number of values in each bucket. The last one has no upper bound.
    counts: [AtomicU64; BUCKETS],
    /// The sum of the values, as the bits of an `f64`.
    sum: AtomicU64,
}

/// The values of a histogram, added up over all threads.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Totals {
    /// For each of [`DURATION_BUCKETS`], the number of values up to this bound, followed by the number of all values.
    pub(crate) cumulative: [u64; BUCKETS],
    pub(crate) sum: f64,
}

impl Default for Histogram {
    fn default() -> Self {
        Self { parts: [const { OnceLock::new() }; PARTS] }
    }
}

impl Histogram {
    pub(crate) fn totals(&self) -> Totals {
        let mut totals = Totals { cumulative: [0; BUCKETS], sum: 0.0 };
        for part in self.parts.iter().filter_map(OnceLock::get) {
            let mut below = 0;
            for (total, count) in totals.cumulative.iter_mut().zip(&part.counts) {
                below += count.load(Ordering::Relaxed);
                *total += below;
            }
            totals.sum += f64::from_bits(part.sum.load(Ordering::Relaxed));
        }
        totals
    }
}

impl HistogramFn for Histogram {
    fn record(&self, value: f64) {
        self.record_many(value, 1);
    }

    #[inline(always)]
    fn record_many(&self, value: f64, count: usize) {
        let thread = thread_number();
        let is_shared = thread >= OWNED_PARTS;
        let part = if is_shared { OWNED_PARTS + thread % (PARTS - OWNED_PARTS) } else { thread };
        let part = self.parts[part].get_or_init(Box::default);
        // Most durations belong to the first bucket, so this checks it before searching the others.
        let is_short = DURATION_BUCKETS.first().is_some_and(|bound| value <= *bound);
        let bucket = if is_short { 0 } else { bucket_of(value) };
        update(&part.counts[bucket], is_shared, |before| before + count as u64);
        update(&part.sum, is_shared, |sum| (f64::from_bits(sum) + value * count as f64).to_bits());
    }
}

#[inline(never)]
fn bucket_of(value: f64) -> usize {
    DURATION_BUCKETS.partition_point(|bound| *bound < value)
}

/// Changes a value. If `is_shared` is `false`, only the current thread may write to it.
#[inline]
fn update(value: &AtomicU64, is_shared: bool, change: impl Fn(u64) -> u64) {
    if is_shared {
        value.update(Ordering::Relaxed, Ordering::Relaxed, change);
    } else {
        value.store(change(value.load(Ordering::Relaxed)), Ordering::Relaxed);
    }
}

impl Default for Part {
    fn default() -> Self {
        Self { counts: [const { AtomicU64::new(0) }; BUCKETS], sum: AtomicU64::new(0) }
    }
}

/// Returns the number of the current thread. Each thread has its own number, starting with 0.
#[inline]
fn thread_number() -> usize {
    static NEXT: AtomicUsize = AtomicUsize::new(0);
    thread_local! {
        static NUMBER: Cell<Option<usize>> = const { Cell::new(None) };
    }
    NUMBER.get().unwrap_or_else(|| {
        let number = NEXT.fetch_add(1, Ordering::Relaxed);
        NUMBER.set(Some(number));
        number
    })
}

const BUCKETS: usize = DURATION_BUCKETS.len() + 1;

/// The number of parts, which bounds the memory of each histogram to 25 KiB.
const PARTS: usize = 64;

/// The number of parts that are used by one thread each.
const OWNED_PARTS: usize = 32;

#[cfg(test)]
mod tests {
    use std::{sync::Arc, thread};

    use super::*;

    #[test]
    fn values_of_all_threads_are_counted() {
        let histogram = Arc::new(Histogram::default());
        // Some of the threads share a part.
        let threads = [0.0, 0.000_01, 0.000_011, 1000.0].repeat(PARTS).into_iter().map(|value| {
            let histogram = Arc::clone(&histogram);
            thread::spawn(move || (0..100).for_each(|_| histogram.record(value)))
        });
        let threads: Vec<_> = threads.collect();
        threads.into_iter().for_each(|thread| thread.join().expect("no panic"));
        let Totals { cumulative, sum } = histogram.totals();
        let each = 100 * PARTS as u64;
        assert_eq!([cumulative[0], cumulative[1], cumulative[BUCKETS - 2]], [2 * each, 3 * each, 3 * each]);
        assert_eq!(cumulative[BUCKETS - 1], 4 * each);
        assert!((sum / each as f64 - 1_000.000_021).abs() < 1e-6, "{sum}");
    }
}
