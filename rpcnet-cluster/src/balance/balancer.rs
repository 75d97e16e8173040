//! The trait that load balancing strategies implement.

use std::fmt;

use super::{
    breaker::BreakerState, candidates::Candidates, strategy::LoadBalancingStrategy, tried_workers::TriedWorkers,
    worker::Worker,
};
use crate::membership::Time;

/// Chooses the worker for each call. [`LoadBalancingStrategy`] provides the built-in
/// implementations.
///
/// `pick` runs for every call, on any thread, so it should neither block nor allocate.
///
/// ```
/// use rpcnet_cluster::balance::{Balancer, Candidates, PickRequest, Worker};
///
/// /// Picks the worker with the fewest calls in flight from this process.
/// #[derive(Debug)]
/// struct LeastInFlight;
///
/// impl Balancer for LeastInFlight {
///     fn pick<'a>(&self, candidates: &'a Candidates, request: &PickRequest<'_>) -> Option<&'a Worker> {
///         candidates.eligible(request).min_by_key(|worker| worker.in_flight())
///     }
/// }
/// ```
pub trait Balancer: Send + Sync + fmt::Debug {
    /// Returns the worker to send this call to.
    ///
    /// [`Candidates::pick_or_fallback`] uses this method, except for calls that probe a worker whose circuit breaker is
    /// open. If this method returns `None`, `Candidates::pick_or_fallback` takes the best remaining worker. Choose
    /// among the [eligible](Candidates::eligible) workers, because the others may be unavailable.
    ///
    /// If the chosen worker is busy, this method runs again with fewer eligible workers. The call waits instead of
    /// going to a worker that the method does not choose even then.
    fn pick<'a>(&self, candidates: &'a Candidates, request: &PickRequest<'_>) -> Option<&'a Worker>;

    /// Returns the built-in strategy that this balancer is.
    #[doc(hidden)]
    fn as_built_in(&self) -> Option<LoadBalancingStrategy> {
        None
    }
}

/// The properties of a call that influence which worker it goes to.
#[derive(Clone, Copy, Debug)]
pub struct PickRequest<'a> {
    pub(crate) now: Time,
    pub(crate) tried: &'a TriedWorkers,
    /// The [keys](Worker::key) of workers that can't serve the call.
    pub(crate) excluded: &'a [u64],
    /// The keys of workers at which such calls fail. They get the call only if no other worker can.
    pub(crate) shunned: &'a [u64],
    pub(crate) key: Option<u64>,
    /// The state that a worker's breaker must have reached before the call may probe the worker:
    /// [`BreakerState::ProbeDue`] or [`BreakerState::ProbeOverdue`].
    pub(crate) probes_from: BreakerState,
}

impl<'a> PickRequest<'a> {
    /// Creates a request to pick a worker for the first attempt of a call.
    #[doc(hidden)]
    pub fn new(now: Time) -> PickRequest<'static> {
        PickRequest {
            now,
            tried: &NO_WORKERS,
            excluded: &[],
            shunned: &[],
            key: None,
            probes_from: BreakerState::ProbeDue,
        }
    }

    /// Avoids workers that earlier attempts of the call have tried, unless there are no others.
    #[doc(hidden)]
    pub fn with_tried<'b>(self, tried: &'b TriedWorkers) -> PickRequest<'b>
    where
        'a: 'b,
    {
        PickRequest { tried, ..self }
    }

    /// Avoids the workers with these [keys](Worker::key), which can't serve the call.
    pub(crate) fn with_excluded<'b>(self, excluded: &'b [u64]) -> PickRequest<'b>
    where
        'a: 'b,
    {
        PickRequest { excluded, ..self }
    }

    /// Prefers other workers to those with these [keys](Worker::key).
    pub(crate) fn with_shunned<'b>(self, shunned: &'b [u64]) -> PickRequest<'b>
    where
        'a: 'b,
    {
        PickRequest { shunned, ..self }
    }

    #[inline]
    pub(crate) fn shuns(&self, key: u64) -> bool {
        // Most lists are empty, and a search prepares for long ones.
        !self.shunned.is_empty() && self.shunned.contains(&key)
    }

    /// Returns whether the call has already tried this worker, or the worker can't serve it.
    pub(crate) fn avoids(&self, worker: &Worker) -> bool {
        // Checks for an empty list first, so that most calls need not read the worker's key.
        self.tried.contains(worker) || !self.excluded.is_empty() && self.excluded.contains(&worker.key())
    }

    /// Sends calls with equal keys to the same worker. See [`affinity_key`](super::affinity_key).
    pub fn with_affinity_key(self, key: u64) -> Self {
        Self { key: Some(key), ..self }
    }

    /// Prevents the call from being used as the probe of a failed worker, unless no other call has made a due probe for
    /// some time. Use this for calls that are unsafe to retry.
    pub fn avoid_probes(self) -> Self {
        Self { probes_from: BreakerState::ProbeOverdue, ..self }
    }

    /// Returns the time of the pick.
    #[doc(hidden)]
    pub fn now(&self) -> Time {
        self.now
    }

    /// Returns the affinity key, if there is one.
    pub fn affinity_key(&self) -> Option<u64> {
        self.key
    }
}

static NO_WORKERS: TriedWorkers = TriedWorkers::NONE;
