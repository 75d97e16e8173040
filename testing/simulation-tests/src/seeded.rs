//! Builds simulations that a seed repeats.

use std::{
    env,
    ops::{Deref, DerefMut},
    sync::atomic::{AtomicUsize, Ordering},
    thread,
};

use parking_lot::Mutex;
use rpcnet::__internal::random::SeededThread;
use turmoil::{Builder, Sim};

/// A simulation whose seed also determines rpcnet's random numbers. Create identities after it.
pub struct SeededSim {
    sim: Sim<'static>,
    _seeded: SeededThread,
}

pub trait BuildSeeded {
    fn build_seeded(&mut self, seed: u64) -> SeededSim;
}

impl BuildSeeded for Builder {
    fn build_seeded(&mut self, seed: u64) -> SeededSim {
        SeededSim { _seeded: SeededThread::new(seed), sim: self.rng_seed(seed).build() }
    }
}

impl Deref for SeededSim {
    type Target = Sim<'static>;

    fn deref(&self) -> &Self::Target {
        &self.sim
    }
}

impl DerefMut for SeededSim {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.sim
    }
}

/// Returns the seed of a test with one run, and the first seed of a test with several.
pub fn first_seed() -> u64 {
    variable("SIMULATION_SEED").or_else(|| variable("SIMULATION_FIRST_SEED")).unwrap_or(0)
}

/// Returns the seeds that the environment selects, or `default` if it selects none.
pub fn seeds_or(default: impl IntoIterator<Item = u64>) -> Vec<u64> {
    if let Some(seed) = variable("SIMULATION_SEED") {
        return vec![seed];
    }
    let first = first_seed();
    match variable("SIMULATION_SEEDS") {
        Some(count) => (first..first + count).collect(),
        None => default.into_iter().map(|seed| first + seed).collect(),
    }
}

/// Runs the seeds on all cores, and returns each seed with its result, from the lowest seed.
pub fn on_all_cores<T: Send>(seeds: &[u64], run: impl Fn(u64) -> T + Sync) -> Vec<(u64, T)> {
    let (next, results) = (AtomicUsize::new(0), Mutex::new(Vec::new()));
    thread::scope(|scope| {
        for _ in 0..thread::available_parallelism().map_or(1, usize::from) {
            scope.spawn(|| {
                while let Some(&seed) = seeds.get(next.fetch_add(1, Ordering::Relaxed)) {
                    let result = run(seed);
                    results.lock().push((seed, result));
                }
            });
        }
    });
    let mut results = results.into_inner();
    results.sort_by_key(|(seed, _)| *seed);
    results
}

fn variable(name: &str) -> Option<u64> {
    let text = env::var(name).ok()?;
    Some(text.trim().parse().unwrap_or_else(|_| panic!("{name} must be a number, not {text:?}")))
}
