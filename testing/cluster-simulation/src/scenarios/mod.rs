//! Scenarios, and their measurements.

mod bootstrap;
mod churn;
mod crash;
mod idle;
mod loss;
mod partition;
mod report;
mod stall;
mod update;

pub use self::{
    bootstrap::bootstrap,
    churn::{churn, mass_restart},
    crash::crash,
    idle::idle,
    loss::{bursts, loss},
    partition::partition,
    report::{Curve, Measure, Report},
    stall::stall,
    update::update,
};

use super::Protocol;

/// The options for a run.
pub struct RunOptions<'a, P: Protocol> {
    /// The number of nodes.
    pub nodes: usize,
    /// The number of simulations, each with its own seed.
    pub seeds: u64,
    /// The seed of the first simulation. Each further simulation uses the next number.
    pub first_seed: u64,
    /// Returns the configuration of a cluster with this number of nodes.
    pub config: &'a dyn Fn(usize) -> P::Config,
    /// Called with the completed fraction of the run, from 0 to 1.
    pub progress: &'a dyn Fn(f64),
}

impl<P: Protocol> RunOptions<'_, P> {
    /// Returns the seeds of all simulations.
    fn seeds(&self) -> impl Iterator<Item = u64> {
        self.first_seed..self.first_seed + self.seeds
    }

    /// Reports that `done` of `all` steps of a simulation are finished.
    fn report_progress(&self, seed: u64, done: usize, all: usize) {
        let simulations = (seed - self.first_seed) as f64;
        (self.progress)((simulations + done as f64 / all as f64) / self.seeds as f64);
    }
}

fn seconds(from: u64, to: u64) -> f64 {
    to.saturating_sub(from) as f64 / 1e6
}
