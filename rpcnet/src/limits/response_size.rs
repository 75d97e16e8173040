//! Predicts the sizes of responses.
//!
//! A call whose response is expected to be large starts only when there is memory for it. Otherwise, the handlers of
//! many concurrent calls would all run, and the responses that exceed the client's share would be discarded.

use std::{
    collections::BTreeMap,
    sync::atomic::{AtomicUsize, Ordering},
};

use parking_lot::Mutex;

use super::SMALL_MESSAGE_BYTES;

/// The size of each method's largest recent response to one client, keyed by the method's id.
///
/// Each client has its own estimates. Otherwise, a client could request large responses, and the calls of other clients
/// would then wait for as much memory.
#[derive(Debug, Default)]
pub(crate) struct ResponseSizes {
    /// The largest of `sizes`, with which most calls need no lock.
    largest: AtomicUsize,
    sizes: Mutex<BTreeMap<u64, usize>>,
}

impl ResponseSizes {
    /// Returns the expected size of a method's next response in bytes, or 0 if it is small.
    #[inline]
    pub(crate) fn expected(&self, method_id: u64) -> usize {
        if self.largest() > 0 { self.sizes.lock().get(&method_id).copied().unwrap_or(0) } else { 0 }
    }

    /// Returns whether a method's next response is expected to have more than `bytes` bytes.
    #[inline]
    pub(crate) fn exceed(&self, method_id: u64, bytes: usize) -> bool {
        self.largest() > bytes && self.expected(method_id) > bytes
    }

    fn largest(&self) -> usize {
        self.largest.load(Ordering::Relaxed)
    }

    /// Records the size of a response.
    pub(crate) fn record(&self, method_id: u64, bytes: usize) {
        if bytes > SMALL_MESSAGE_BYTES || self.largest() > 0 {
            let mut sizes = self.sizes.lock();
            match next(sizes.get(&method_id).copied().unwrap_or(0), bytes) {
                0 => sizes.remove(&method_id),
                next => sizes.insert(method_id, next),
            };
            self.largest.store(sizes.values().copied().max().unwrap_or(0), Ordering::Relaxed);
        }
    }
}

/// Returns the new expected size after a response of `bytes` bytes.
fn next(before: usize, bytes: usize) -> usize {
    // The estimate decays over one or two dozen small responses.
    let next = bytes.max(before - before / 4);
    if next <= SMALL_MESSAGE_BYTES { 0 } else { next }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn expected_size_decays_after_a_large_response() {
        assert_eq!(next(0, 100), 0);
        let mut size = next(next(0, 1_000_000), 100);
        assert!(size > 700_000);
        for _ in 0..30 {
            size = next(size, 100);
        }
        assert_eq!(size, 0);
    }
}
