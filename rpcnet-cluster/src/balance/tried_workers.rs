//! The workers that a call has been sent to.

use super::worker::Worker;

/// The workers that a call has been sent to. The next attempt avoids them. Needs no heap allocation.
///
/// Remembers the last [`TriedWorkers::MAX`] workers.
#[derive(Clone, Copy, Debug, Default)]
pub struct TriedWorkers {
    keys: [u64; Self::MAX],
    count: usize,
}

impl TriedWorkers {
    /// The maximum number of workers that are remembered as tried.
    pub const MAX: usize = 8;

    pub(crate) const NONE: Self = Self { keys: [0; Self::MAX], count: 0 };

    /// Creates a list of the workers with these keys.
    pub(crate) fn of_keys(keys: &[u64]) -> Self {
        let mut tried = Self::NONE;
        keys.iter().for_each(|&key| tried.insert_key(key));
        tried
    }

    /// Adds a worker.
    pub fn insert(&mut self, worker: &Worker) {
        self.insert_key(worker.key());
    }

    fn insert_key(&mut self, key: u64) {
        self.keys[self.count % Self::MAX] = key;
        self.count += 1;
    }

    pub(crate) fn keys(&self) -> &[u64] {
        &self.keys[..self.count.min(Self::MAX)]
    }

    /// Returns whether the list contains this worker.
    pub fn contains(&self, worker: &Worker) -> bool {
        let keys = self.keys();
        // Checks for an empty list first, so that first attempts need not read the worker's key.
        !keys.is_empty() && keys.contains(&worker.key())
    }

    /// Returns whether the list is empty.
    pub fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// Returns whether adding another worker would drop the oldest one.
    pub(crate) fn is_full(&self) -> bool {
        self.count >= Self::MAX
    }
}
