//! Keeps a worker from attracting calls by answering them quickly with errors.

use std::sync::atomic::{AtomicU64, Ordering};

use super::{
    latency::{micros_since, ticks},
    load::decay,
};
use crate::membership::Time;

/// Counts the calls that a worker has ended quickly with an error, as if they had taken the usual time.
///
/// Otherwise, a worker that fails every call at once would have no calls in flight. The count decays with the usual
/// latency. It is stored in one atomic word: the upper half is the count as `f32`, the lower half the time of the last
/// error in ticks, whose lowest bit is [`IS_LAST`]. If two updates are concurrent, one is lost, which is harmless.
#[derive(Debug, Default)]
pub(crate) struct QuickErrors(AtomicU64);

impl QuickErrors {
    /// Records an error that took `micros`, while calls usually take `usual_us`.
    pub(crate) fn on_error(&self, now: Time, micros: f32, usual_us: f32) {
        if micros < usual_us {
            let count = count(self.0.load(Ordering::Relaxed), now, usual_us) + 1.0 - micros / usual_us;
            self.0.store((u64::from(count.to_bits()) << 32) | u64::from(ticks(now)) | IS_LAST, Ordering::Relaxed);
        }
    }

    /// Records a successful call.
    pub(crate) fn on_success(&self) {
        let word = self.0.load(Ordering::Relaxed);
        if word & IS_LAST != 0 {
            self.0.store(word & !IS_LAST, Ordering::Relaxed);
        }
    }

    /// Adds the errors to `others`, the worker's number of calls from other clients. `usual` returns the usual latency
    /// in microseconds, and the usual number of such calls.
    #[inline]
    pub(crate) fn add_to(&self, others: f32, now: Time, usual: impl FnOnce() -> (f32, f32)) -> f32 {
        let word = self.0.load(Ordering::Relaxed);
        if word == 0 {
            return others;
        }
        let (usual_us, usual_others) = usual();
        // The calls of other clients probably fail quickly as well, so that the worker reports too few.
        let others = if word & IS_LAST == 0 { others } else { others.max(usual_others) };
        others + count(word, now, usual_us)
    }
}

fn count(word: u64, now: Time, usual_us: f32) -> f32 {
    let count = f32::from_bits((word >> 32) as u32) * decay(micros_since(word as u32, now) / usual_us.max(1.0));
    // A remainder would make the worker lose every tie.
    if count < COUNT_MIN { 0.0 } else { count }
}

/// Set if no call has succeeded since the last error.
const IS_LAST: u64 = 1;
const COUNT_MIN: f32 = 0.25;
