//! Asks a channel's strategy where a call may go instead of its busy worker. This module does not wait.
//!
//! An exclusion by a custom balancer is binding. A preference is worth a bounded wait.

use std::time::Duration;

use rpcnet::__internal::queue::Waiter;
use tokio::time::Instant;

use super::{channel::ClusterChannel, route::ClusterRoute, worker_group::Picked};
use crate::balance::{
    LoadBalancingStrategy::{Affinity, ZoneAware},
    PickRequest, Worker,
};

/// The only workers that a call waits for at first.
pub(super) struct Preference {
    /// The keys of the workers.
    pub(super) workers: Vec<u64>,
    pub(super) until: Instant,
}

impl ClusterChannel {
    /// Returns the preference of a call whose worker has no slot for it.
    pub(super) fn preference(&self, picked: &Picked, route: &ClusterRoute<'_>, waiter: &Waiter) -> Option<Preference> {
        if self.owned_key().is_some() {
            return None;
        }
        let connection = &picked.connection;
        let slot_interval = connection.slot_interval(waiter).filter(|_| !connection.is_stuck_for(waiter))?;
        let strategy = self.balancer().as_built_in();
        let recall_time = RECALL_TIME + RECALL_ROUND_TRIPS * connection.health().round_trip();
        let patience = match strategy {
            Some(Affinity) | None if self.affinity_key().is_some() => {
                recall_time + (SESSION_TURNS * slot_interval).max(SESSION_PATIENCE_MIN)
            }
            Some(ZoneAware) | None if connection.has_other_slots(waiter) => recall_time,
            _ => return None,
        };
        let workers = if strategy == Some(ZoneAware) {
            let zone = picked.worker.zone()?;
            let snapshot = route.group.snapshot();
            snapshot.workers().iter().filter(|worker| worker.zone() == Some(zone)).map(Worker::key).collect()
        } else {
            vec![picked.worker.key()]
        };
        // The caller of a forwarded stream has a timeout that the director does not know.
        let timeout = waiter.starts_by.saturating_duration_since(waiter.since()).min(self.shared().config.timeout());
        Some(Preference { workers, until: waiter.since() + patience.min(timeout / TIMEOUT_DIVISOR) })
    }

    /// Lets the strategy choose among the workers that could start the call now.
    pub(super) fn pick_free(&self, route: &ClusterRoute<'_>, waiter: &Waiter) -> Option<Picked> {
        let snapshot = route.group.snapshot();
        let request = route.request(&snapshot);
        let is_free = |member: &Picked| {
            snapshot.is_eligible(member, &request)
                && member.connection.can_admit(waiter)
                && !snapshot.has_better_than(member, route.method_id, &request)
        };
        let busy = snapshot.members().iter().filter(|member| !is_free(member));
        let busy: Vec<_> = busy.map(|member| member.worker.key()).collect();
        if busy.len() == snapshot.members().len() {
            return None;
        }
        let picked = self.pick_from(&snapshot, request.with_excluded(&busy))?;
        self.check_accepted(&picked, route).ok().map(|()| picked)
    }

    /// Checks that the balancer would send the call to `offered`.
    ///
    /// # Errors
    ///
    /// Returns the keys of the workers that it would use instead.
    pub(super) fn check_accepted(&self, offered: &Picked, route: &ClusterRoute<'_>) -> Result<(), Vec<u64>> {
        if self.balancer().as_built_in().is_some() || self.owned_key().is_some() {
            return Ok(());
        }
        let snapshot = route.group.snapshot();
        let request = PickRequest { now: self.shared().now(), key: self.affinity_key(), ..route.request(&snapshot) };
        let pick_except = |keys: &[u64]| {
            let excluded = [request.excluded, keys].concat();
            let request = request.with_excluded(&excluded);
            let picked = self.balancer().pick(snapshot.candidates(), &request)?;
            (!request.avoids(picked)).then(|| picked.key())
        };
        let others = snapshot.workers().iter().map(Worker::key).filter(|key| *key != offered.worker.key());
        if pick_except(&others.collect::<Vec<_>>()).is_some() {
            return Ok(());
        }
        let mut accepted = Vec::new();
        while let Some(key) = pick_except(&accepted) {
            accepted.push(key);
        }
        accepted.sort_unstable();
        // A balancer that chooses no worker leaves the choice to the client.
        if accepted.is_empty() { Ok(()) } else { Err(accepted) }
    }
}

/// The time for another client to return an idle slot, which takes one round trip of each client and their threads.
const RECALL_TIME: Duration = Duration::from_millis(20);
const RECALL_ROUND_TRIPS: u32 = 3;

/// A call with an affinity key waits as long as its worker usually needs to start this many calls. More turns keep more
/// calls with their worker, and leave more slots idle. `slots::strategies` in `simulation-tests` measures both.
const SESSION_TURNS: u32 = 3;
const SESSION_PATIENCE_MIN: Duration = Duration::from_millis(100);

/// A preference takes at most the call's timeout divided by this number.
const TIMEOUT_DIVISOR: u32 = 4;
