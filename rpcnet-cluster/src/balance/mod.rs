//! Load balancing: chooses the worker for each call, and tracks failures. This module performs no IO, reads no clock
//! and takes no lock, except for calls of a method that has recently failed.
//!
//! A [`WorkerTracker`] holds the statistics of each worker that a source reports as [`WorkerInfo`]. [`Candidates`] are
//! the [`Worker`]s that match a filter, prepared once. Each call [picks](Candidates::pick_or_fallback) one of them with
//! a [`Balancer`] such as [`LoadBalancingStrategy`], is counted at that worker ([`Worker::begin_timed_call`]), and
//! reports its outcome ([`TimedCall::end`]).
//!
//! ```
//! use rpcnet_cluster::{balance::*, membership::{NodeId, Time}};
//! use std::time::Duration;
//!
//! let mut pool = WorkerTracker::new(7);
//! let info = |name: &str| Ok::<_, Box<dyn std::error::Error>>(WorkerInfo::new(NodeId::new(name)?, "127.0.0.1:8948".parse()?));
//! let workers = pool.set_workers(Time::ZERO, [info("one")?, info("two")?]);
//! let candidates = Candidates::new(workers.iter().cloned(), &CandidateOptions::default());
//!
//! let now = Time::ZERO + Duration::from_millis(20);
//! let worker = candidates.pick_or_fallback(&LoadBalancingStrategy::PeakEwma, &PickRequest::new(now)).ok_or("no workers")?;
//! let call = worker.begin_timed_call(now);
//! call.end(now + Duration::from_millis(3), CallOutcome::Success);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! The caller supplies the time, as in [`membership`](crate::membership). Any monotonic clock is suitable.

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
pub use call::{CallGuard, CallOutcome, TimedCall};
pub use candidates::{CandidateOptions, Candidates};
pub(crate) use hedging::HedgePermit;
pub use hedging::Hedging;
pub use load::LoadReport;
pub use load_shedder::LoadShedder;
pub(crate) use method_breakers::CallKind;
pub use outlier::OutlierDetector;
pub use random::affinity_key;
pub use retry_budget::RetryBudget;
pub use strategy::LoadBalancingStrategy;
pub use subset::Subset;
pub use tried_workers::TriedWorkers;
pub use worker::Worker;
pub use worker_info::WorkerInfo;
pub(crate) use worker_stats::{Breakers, HealthLevel, WorkerStats};
pub use worker_tracker::WorkerTracker;

#[doc(hidden)]
pub use crate::deprecated::balance_types::*;
