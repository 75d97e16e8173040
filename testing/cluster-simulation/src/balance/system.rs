//! The load balancing strategies that the simulation compares.

use rpcnet_cluster::balance::{Balancer, Candidates, LoadBalancingStrategy, PickRequest, Worker};

/// A strategy that chooses workers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum System {
    /// A strategy of rpcnet-cluster.
    Strategy(LoadBalancingStrategy),
    /// A strategy of rpcnet-cluster that receives no load reports.
    Unreported(LoadBalancingStrategy),
    /// A strategy of rpcnet-cluster that receives load reports by gossip. The reports are up to a second old.
    Gossiped(LoadBalancingStrategy),
    /// Picks the less busy of two random workers, based on the calls in flight of this caller.
    OwnCounts,
    /// Picks the less busy of two random workers, based on the calls in flight of all callers.
    TrueCounts,
    /// Picks the least busy worker, based on the calls in flight of all callers.
    ShortestQueue,
    /// Of two random workers, picks the one that would finish the call first, given the work in their queues.
    TrueWork,
    /// Picks the worker that would finish the call first, given the work in all queues.
    Oracle,
}

impl System {
    /// Returns the name used in tables.
    pub fn name(self) -> String {
        match self {
            Self::Strategy(strategy) => format!("{strategy:?}"),
            Self::Unreported(strategy) => format!("{strategy:?}, no reports"),
            Self::Gossiped(strategy) => format!("{strategy:?}, reports by gossip"),
            Self::OwnCounts => "best of two by own counts".into(),
            Self::TrueCounts => "best of two by true counts".into(),
            Self::ShortestQueue => "best of all by true counts".into(),
            Self::TrueWork => "best of two by true work".into(),
            Self::Oracle => "oracle".into(),
        }
    }
}

/// Picks the less busy of two random workers, based on the calls in flight of this caller ("power of two choices"). The
/// default strategy must not perform worse than this one.
#[derive(Debug)]
pub(crate) struct OwnCounts;

impl Balancer for OwnCounts {
    fn pick<'a>(&self, candidates: &'a Candidates, request: &PickRequest<'_>) -> Option<&'a Worker> {
        let worker = |index: usize| &candidates.all_workers()[index];
        match candidates.draw_two(candidates.len(), |position| position, request) {
            (Some(one), Some(other)) if worker(other).in_flight() < worker(one).in_flight() => Some(worker(other)),
            (one, _) => one.map(worker),
        }
    }
}
