//! Random numbers, and the order of hash maps. In a simulation, a seed determines both.

use std::hash::{BuildHasher, DefaultHasher, RandomState};
#[cfg(feature = "simulation")]
use std::{cell::RefCell, marker::PhantomData};

use rand::distr::{Distribution, StandardUniform};
#[cfg(feature = "simulation")]
use rand::{RngExt, SeedableRng, rngs::StdRng};

/// Returns a random value, which is unpredictable unless the thread [is seeded](is_seeded).
pub fn random<T>() -> T
where
    StandardUniform: Distribution<T>,
{
    #[cfg(feature = "simulation")]
    if let Some(value) = GENERATOR.with_borrow_mut(|generator| generator.as_mut().map(RngExt::random)) {
        return value;
    }
    rand::random()
}

/// Returns whether this thread runs a simulation that its seed must repeat. Such a thread must not depend on real time,
/// or on state that the whole process shares.
#[inline]
pub fn is_seeded() -> bool {
    #[cfg(feature = "simulation")]
    return GENERATOR.with_borrow(Option::is_some);
    #[cfg(not(feature = "simulation"))]
    return false;
}

/// Seeds the current thread until it is dropped.
#[cfg(feature = "simulation")]
#[derive(Debug)]
#[must_use = "the seed ends when this value is dropped"]
pub struct SeededThread {
    previous: Option<StdRng>,
    _not_send: PhantomData<*const ()>,
}

#[cfg(feature = "simulation")]
impl SeededThread {
    /// Derives the thread's next random values from `seed`.
    pub fn new(seed: u64) -> Self {
        let previous = GENERATOR.replace(Some(StdRng::seed_from_u64(seed)));
        Self { previous, _not_send: PhantomData }
    }
}

#[cfg(feature = "simulation")]
impl Drop for SeededThread {
    fn drop(&mut self) {
        GENERATOR.set(self.previous.take());
    }
}

#[cfg(feature = "simulation")]
thread_local! {
    static GENERATOR: RefCell<Option<StdRng>> = const { RefCell::new(None) };
}

/// A hash map whose order repeats in a simulation. The order matters if iterating or dropping the map wakes tasks.
pub type RepeatableMap<K, V> = std::collections::HashMap<K, V, HashKeys>;

/// The keys of a hash function: random ones, or fixed ones on a seeded thread.
#[derive(Clone, Debug)]
pub struct HashKeys(Option<RandomState>);

impl Default for HashKeys {
    fn default() -> Self {
        Self((!is_seeded()).then(RandomState::new))
    }
}

impl BuildHasher for HashKeys {
    type Hasher = DefaultHasher;

    #[inline]
    fn build_hasher(&self) -> DefaultHasher {
        self.0.as_ref().map_or_else(DefaultHasher::new, RandomState::build_hasher)
    }
}

#[cfg(all(test, feature = "simulation"))]
mod tests {
    use super::*;

    fn draw() -> (u128, u64) {
        (random(), HashKeys::default().hash_one("key"))
    }

    fn draw_with(seed: u64) -> (u128, u64) {
        let _seeded = SeededThread::new(seed);
        draw()
    }

    #[test]
    fn values_repeat_only_while_the_thread_is_seeded() {
        assert_eq!(draw_with(1), draw_with(1));
        assert_ne!(draw_with(1), draw_with(2));
        assert!(!is_seeded());
        let [first, second] = [draw(), draw()];
        assert_ne!(first.0, second.0);
        assert_ne!(first.1, second.1);
    }
}
