//! Methods that some workers lack, for example during a rolling update, when old and new versions run side by side.

use std::collections::VecDeque;

use parking_lot::Mutex;

/// The methods that one run of a worker's process has rejected as unknown.
///
/// There is one list per connection, since a process never changes its methods.
#[derive(Debug, Default)]
pub(super) struct MissingMethods(Mutex<VecDeque<u64>>);

impl MissingMethods {
    /// Adds a method, and returns whether it is new. Drops the oldest one if there are more than [`METHODS_MAX`].
    pub(super) fn insert(&self, method: u64) -> bool {
        let mut methods = self.0.lock();
        if methods.contains(&method) {
            return false;
        }
        if methods.len() >= METHODS_MAX {
            methods.pop_front();
        }
        methods.push_back(method);
        true
    }
}

/// Maps each missing method to the keys of the connected workers that lack it.
#[derive(Debug, Default)]
pub(super) struct MissingMethodIndex(Vec<(u64, Vec<u64>)>);

impl MissingMethodIndex {
    /// Adds the missing methods of a worker.
    pub(super) fn add(&mut self, worker: u64, missing: &MissingMethods) {
        for method in missing.0.lock().iter().copied() {
            let index = match self.0.binary_search_by_key(&method, |(method, _)| *method) {
                Ok(index) => index,
                Err(index) => {
                    self.0.insert(index, (method, Vec::new()));
                    index
                }
            };
            self.0[index].1.push(worker);
        }
    }

    /// Returns the workers that lack this method.
    pub(super) fn of(&self, method: u64) -> &[u64] {
        // Usually, no worker lacks a method.
        if self.0.is_empty() {
            return &[];
        }
        let found = self.0.binary_search_by_key(&method, |(method, _)| *method);
        found.map_or(&[], |index| &self.0[index].1)
    }
}

/// The maximum number of methods that are remembered as missing per connection. The number is limited because raw calls
/// can use arbitrary method names. A new version of a worker rarely adds this many methods.
const METHODS_MAX: usize = 256;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_the_workers_that_lack_a_method_and_forgets_the_oldest_methods() {
        let old = MissingMethods::default();
        let older = MissingMethods::default();
        assert!(old.insert(7) && !old.insert(7) && older.insert(7) && older.insert(3));
        let mut missing_methods = MissingMethodIndex::default();
        assert!(missing_methods.of(7).is_empty());
        missing_methods.add(1, &old);
        missing_methods.add(2, &older);
        assert_eq!(
            (missing_methods.of(7), missing_methods.of(3), missing_methods.of(5)),
            (&[1, 2][..], &[2][..], &[][..])
        );
        (100..100 + METHODS_MAX as u64).for_each(|method| assert!(old.insert(method)));
        assert!(old.insert(7), "it was forgotten");
    }
}
