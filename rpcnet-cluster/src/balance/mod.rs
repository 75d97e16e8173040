//! Load balancing: chooses the worker for each call.
//!
//! [`LoadBalancingStrategy`] has the built-in strategies. For one of your own, implement [`Balancer`]. It gets the
//! [`Candidates`] that match the call's filter and a [`PickRequest`], and returns a [`Worker`].

// This module performs no IO, reads no clock and takes no lock, except for calls of a method that has recently failed.
// A `WorkerTracker` holds the statistics of each worker that a source reports. Each call picks one of the `Candidates`,
// is counted at that worker (`Worker::begin_timed_call`), and reports its outcome (`TimedCall::end`).

mod affinity;
mod assignments;
mod balancer;
mod breaker;
mod call;
mod candidates;
mod cursor;
mod hedging;
mod histogram;
mod latency;
mod least_loaded;
mod load;
mod load_shedder;
mod load_tag;
mod method_breakers;
mod outlier;
mod pool_health;
mod pool_state;
mod quick_errors;
mod random;
mod retry_budget;
mod strategy;
mod subset;
#[cfg(test)]
mod tests;
mod tried_workers;
mod weights;
mod window;
mod worker;
mod worker_info;
mod worker_stats;
mod worker_tracker;
mod zones;

pub use balancer::{Balancer, PickRequest};
pub use call::CallGuard;
pub use candidates::Candidates;
pub(crate) use hedging::HedgePermit;
pub(crate) use internal::*;
pub(crate) use method_breakers::CallKind;
pub use random::affinity_key;
pub use strategy::LoadBalancingStrategy;
pub use subset::Subset;
pub use worker::Worker;
pub use worker_info::WorkerInfo;
pub(crate) use worker_stats::WorkerStats;

/// The parts that simulations drive with a clock of their own, through `__internal`.
pub(crate) mod internal {
    pub use super::{
        call::{CallOutcome, TimedCall},
        candidates::CandidateOptions,
        hedging::Hedging,
        load::LoadReport,
        load_shedder::LoadShedder,
        outlier::OutlierDetector,
        retry_budget::RetryBudget,
        tried_workers::TriedWorkers,
        worker_tracker::WorkerTracker,
    };
}
