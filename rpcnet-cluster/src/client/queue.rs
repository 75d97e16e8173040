//! Lets a call wait for a worker, or for a permit of one that its strategy accepts.

use std::sync::Arc;

use futures::FutureExt;
use rpcnet::{
    __internal::{
        queue::{Permit, Supplier, Waiter},
        timing::timeout_at,
    },
    ErrorKind, Executed, RpcError,
};
use tokio::task::{unconstrained, yield_now};

use super::{
    channel::ClusterChannel,
    choice::Preference,
    owner::OwnedKey,
    route::{ClusterRoute, NextWorker},
    shared::Clock,
    tracker::Role,
    worker_group::{Availability, Group, Picked},
};
use crate::balance::{CallKind, PickRequest, TriedWorkers, Worker};

/// A worker and its permit, or `None` if the call must pick again.
type Found = Result<Option<(Picked, Permit)>, RpcError>;

impl ClusterChannel {
    /// Waits until a worker is available for a call that has found no worker. Its request has `bytes`.
    pub(super) async fn wait_for_worker(
        &self,
        route: &mut ClusterRoute<'_>,
        waiter: Waiter,
        role: Role,
        bytes: usize,
    ) -> Result<(), RpcError> {
        let group = route.group;
        let mut changes = group.changes();
        if self.has_worker(route)? {
            return Ok(());
        }
        let wait = async {
            // The channel can't be closed, since the sender lives as long as the client.
            while timeout_at(waiter.starts_by, changes.changed()).await.is_ok() {
                if self.has_worker(route)? {
                    return Ok(());
                }
            }
            let reason = self.reason_without_worker(group);
            Err(route.state.with_last_peer(super::deadline_exceeded(&reason)))
        };
        match role {
            Role::Beside => wait.await,
            _ => group.queue.hold(&waiter, bytes, false, wait).await,
        }
    }

    /// Returns whether a worker is available now. Fails if the call should not wait for one.
    fn has_worker(&self, route: &mut ClusterRoute<'_>) -> Result<bool, RpcError> {
        route.reset_skipped();
        let group = route.group;
        let snapshot = group.snapshot();
        if snapshot.unconnected.is_closed {
            return Err(super::closed());
        }
        if route.awaits_other_worker(&snapshot) {
            return Ok(false);
        }
        let lacking = snapshot.workers_without(route.version_id);
        let is_unknown = match self.owned_key() {
            Some(key) => snapshot.owner(key).is_some_and(|owner| lacking.contains(&owner.key())),
            None => !lacking.is_empty(),
        };
        // The director that has named the worker does the waiting, because the worker may return to a third one.
        let is_named = group.filter.is_for_director;
        let waits_for_new_workers =
            self.wait_for_ready() && !route.state.has_failed_worker() && !is_unknown && !is_named;
        match self.availability_in(&snapshot, route.version_id, route.state.tried()) {
            Availability::Available => return Ok(true),
            Availability::Pending if is_named && snapshot.unconnected.known && route.call.keeps_request() => {}
            Availability::Pending => return Ok(false),
            Availability::Exhausted if route.is_ahead_of(&snapshot) => return Ok(false),
            Availability::Exhausted => {}
        }
        if snapshot.workers().is_empty() {
            self.shared().source.request_refresh();
        }
        if waits_for_new_workers {
            return Ok(false);
        }
        Err(match route.state.last_failure().cloned() {
            Some(failure) if failure.kind() != ErrorKind::UnknownMethod => failure,
            None if !is_unknown => super::no_worker(self.reason_without_worker(group)),
            _ => snapshot.unknown_method(route.version_id, &group.filter),
        })
    }

    fn reason_without_worker(&self, group: &Group) -> String {
        let snapshot = group.snapshot();
        let of_owner = self.owned_key().and_then(|key| snapshot.problem_of_owner(key));
        of_owner.unwrap_or_else(|| snapshot.unconnected.reason(&group.filter, self.shared().source.problem()))
    }

    /// Gets a permit of `picked` or another worker, and makes that the call's next worker. If it sets none, the call
    /// must pick again. `size` returns the size of the request.
    pub(super) async fn find_permit(
        &self,
        picked: Picked,
        route: &mut ClusterRoute<'_>,
        waiter: Waiter,
        role: Role,
        size: &mut (dyn FnMut() -> usize + Send),
    ) -> Result<(), RpcError> {
        if let Some(refusal) = picked.connection.rejection() {
            if route.skip(&picked, refusal) {
                // The snapshot is outdated. Yield to the task that updates it.
                yield_now().await;
            }
            return Ok(());
        }
        if let Some(permit) = picked.connection.try_admit(&waiter) {
            route.next = NextWorker::Admitted(picked, permit);
            return Ok(());
        }
        let preference = self.preference(&picked, route, &waiter);
        if preference.is_none()
            && let Some(other) = self.pick_free(route, &waiter)
            && let Some(permit) = other.connection.try_admit(&waiter)
        {
            route.next = NextWorker::Admitted(other, permit);
            return Ok(());
        }
        route.reset_skipped();
        if let Err(refusal) = picked.connection.check_wait(&waiter) {
            route.on_refused(&picked, refusal);
            return Ok(());
        }
        let waits_for_slot = picked.connection.slot_interval(&waiter).is_some();
        // A waiting call must not keep the connection of a draining worker open.
        let worker = picked.worker.clone();
        let drained = picked.connection.drained();
        drop(picked);
        let wait = self.wait_with(preference, route, &waiter);
        let wait = wait.map(|found| found.map_err(|error| error.at_peer(Some(worker.id().text()))));
        let found = match role {
            // The call counts at the workers of its other attempts, so it takes no place in the queue.
            Role::Beside => wait.await?,
            _ => route.group.queue.hold(&waiter, size(), waits_for_slot, wait).await?,
        };
        route.refresh_clock();
        if let Some((next, permit)) = found {
            route.next = NextWorker::Admitted(next, permit);
        } else if let Some(reason) = unconstrained(drained).now_or_never() {
            // This is the call's error if no other worker appears.
            route.state.skip(&worker, reason.with_executed(Executed::No));
        }
        Ok(())
    }

    /// For all but its preferred workers, the call arrives when its preference ends. So even in a long queue, a worker
    /// takes its own calls first.
    async fn wait_with(&self, preference: Option<Preference>, route: &ClusterRoute<'_>, waiter: &Waiter) -> Found {
        let Some(Preference { workers, until }) = preference else {
            return self.wait_for_accepted(route, waiter).await;
        };
        let waiter = &waiter.with_alternative();
        let mut preferred = std::pin::pin!(self.wait_for(Some(workers), route, waiter));
        if let Ok(found) = timeout_at(until, &mut preferred).await {
            return found;
        }
        let latecomer = waiter.ranked_from(until);
        tokio::select! {
            biased;
            found = preferred => found,
            found = self.wait_for_accepted(route, &latecomer) => found,
        }
    }

    async fn wait_for_accepted(&self, route: &ClusterRoute<'_>, waiter: &Waiter) -> Found {
        if let Some(key) = self.owned_key() {
            return self.wait_for_owner(key, route, waiter).await;
        }
        let Some((offered, permit)) = self.wait_for(None, route, waiter).await? else { return Ok(None) };
        let mut changes = route.group.changes();
        let Err(accepted) = self.check_accepted(&offered, route) else { return Ok(Some((offered, permit))) };
        drop((offered, permit));
        tokio::select! {
            biased;
            found = self.wait_for(Some(accepted), route, waiter) => found,
            // The balancer may accept a new worker.
            _ = changes.changed() => Ok(None),
        }
    }

    /// Waits for a permit of the key's owner, until the key has another one.
    async fn wait_for_owner(&self, key: OwnedKey, route: &ClusterRoute<'_>, waiter: &Waiter) -> Found {
        let mut changes = route.group.changes();
        let current_owner = || route.group.snapshot().owner(key).map(Worker::key);
        let owner = current_owner();
        tokio::select! {
            biased;
            _ = changes.wait_for(|_| current_owner() != owner) => Ok(None),
            found = self.wait_for(Some(owner.into_iter().collect()), route, waiter) => found,
        }
    }

    /// Waits for a permit of one of these `workers`, or of any.
    async fn wait_for(&self, workers: Option<Vec<u64>>, route: &ClusterRoute<'_>, waiter: &Waiter) -> Found {
        let group = route.group;
        let avoided = route.state.tried().keys().to_vec();
        let key = LineKey {
            method_id: route.method_id,
            version_id: route.version_id,
            is_stream: waiter.is_stream,
            avoided,
            failing_kind: route.kind.filter(|_| !route.shunned.is_empty()),
            workers,
        };
        let found = group.queue.acquire(key, waiter, |key| key.suppliers(group, self.shared().clock)).await?;
        let Some((connection, permit)) = found else { return Ok(None) };
        let snapshot = group.snapshot();
        let member = snapshot.members().iter().find(|member| Arc::ptr_eq(&member.connection, &connection));
        Ok(member.map(|member| (Arc::clone(member), permit)))
    }
}

/// The properties of a call that determine which workers of its group it can use.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct LineKey {
    method_id: u64,
    version_id: u64,
    is_stream: bool,
    avoided: Vec<u64>,
    /// The kind of the calls, if they fail at some workers.
    failing_kind: Option<CallKind>,
    /// The keys of the only workers to use, if the strategy restricts them.
    workers: Option<Vec<u64>>,
}

impl LineKey {
    fn suppliers(&self, group: &Group, clock: Clock) -> Vec<Supplier> {
        let snapshot = Arc::clone(&group.snapshot());
        let tried = TriedWorkers::of_keys(&self.avoided);
        let request = PickRequest::new(clock.now()).with_tried(&tried);
        let request = request.with_excluded(snapshot.workers_without(self.version_id));
        let shunned =
            self.failing_kind.map(|kind| snapshot.candidates().shunned_for(kind, &request)).unwrap_or_default();
        let request = request.with_shunned(&shunned);
        let is_listed = |it: &&Picked| self.workers.as_ref().is_none_or(|keys| keys.contains(&it.worker.key()));
        let listed = snapshot.members().iter().filter(is_listed);
        let able = listed.filter(|it| it.connection.is_open() && !request.avoids(&it.worker));
        let all_lack_workers = able.clone().all(|member| member.lacks_workers(self.method_id));
        let able = able.filter(|member| all_lack_workers || !member.lacks_workers(self.method_id));
        let is_last_resort = !able.clone().any(|member| snapshot.is_eligible(member, &request));
        let able = able.filter(|member| is_last_resort || !request.shuns(member.worker.key()));
        let supplier = |member: Picked| {
            let snapshot = Arc::clone(&snapshot);
            Supplier::new(Arc::clone(&member.connection), move || {
                let is_healthy = snapshot.is_eligible(&member, &PickRequest::new(clock.now()));
                (is_healthy || is_last_resort) && !member.connection.health().is_silent()
            })
        };
        able.cloned().map(supplier).collect()
    }
}

impl Group {
    /// Applies the current workers and their health to the waiting calls.
    pub(super) fn update_lines(&self, clock: Clock) {
        self.queue.set_suppliers(|key| key.suppliers(self, clock));
        if self.snapshot().has_probe_due() {
            // Only a pick probes a worker whose breaker is open.
            self.queue.release_first();
        }
    }
}
