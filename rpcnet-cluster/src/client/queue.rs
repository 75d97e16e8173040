//! Finds room for a call whose worker is busy: at another worker, or by waiting for the first one that has some.

use std::{
    collections::BTreeMap,
    sync::{Arc, Weak},
};

use futures::FutureExt;
use parking_lot::Mutex;
use rpcnet::{
    __internal::{
        connection::Connection,
        queue::{Line, Need, Supplier},
    },
    Executed, RpcError,
};
use tokio::task::{unconstrained, yield_now};

use super::{
    attempts::Attempts,
    channel::ClusterChannel,
    shared::Clock,
    worker_group::{Group, Picked, Snapshot},
};
use crate::balance::{PickRequest, TriedWorkers};

impl ClusterChannel {
    /// Reserves room at `picked` or another worker, and makes it the call's next worker. If it sets none, the call must
    /// pick again. `size` returns the size of the request.
    pub(super) async fn find_room(
        &self,
        picked: Picked,
        attempts: &mut Attempts<'_>,
        need: Need,
        size: &mut (dyn FnMut() -> usize + Send),
    ) -> Result<(), RpcError> {
        if let Some(refusal) = picked.connection.rejection() {
            if attempts.skip(&picked, refusal) {
                // The snapshot is outdated. Yield to the task that updates it.
                yield_now().await;
            }
            return Ok(());
        }
        let reserve = |picked: Picked| picked.connection.try_room(&need).map(|room| (picked, room));
        attempts.next = reserve(Arc::clone(&picked)).or_else(|| reserve(self.pick_with_room(attempts, &need)?));
        if attempts.next.is_some() {
            return Ok(());
        }
        attempts.reset_skipped();
        if let Err(refusal) = picked.connection.check_wait(&need) {
            attempts.on_not_sent(&picked, refusal);
            return Ok(());
        }
        let place = self.shared().queue.enter(&need, size(), picked.connection.needs_slot(&need));
        let _place = place.map_err(|error| attempts.state.with_executed(error))?;
        // A waiting call must not keep the connection of a draining worker open.
        let worker = picked.worker.clone();
        let drained = picked.connection.drained();
        drop(picked);
        self.wait_in_line(attempts, &need).await.map_err(|error| attempts.state.named(error, &worker))?;
        if attempts.next.is_none()
            && let Some(reason) = unconstrained(drained).now_or_never()
        {
            // This is the call's error if no other worker appears.
            attempts.state.skip(&worker, reason.with_executed(Executed::No));
        }
        Ok(())
    }

    /// Lets the strategy choose among the workers that have room.
    fn pick_with_room(&self, attempts: &Attempts<'_>, need: &Need) -> Option<Picked> {
        let snapshot = attempts.group.snapshot();
        let request = attempts.request(&snapshot);
        let is_free = |member: &Picked| snapshot.is_eligible(member, &request) && member.connection.has_room(need);
        let busy = snapshot.members().iter().filter(|member| !is_free(member));
        let busy: Vec<_> = busy.map(|member| member.worker.key()).collect();
        if busy.len() == snapshot.members().len() {
            return None;
        }
        self.pick_from(&snapshot, request.with_excluded(&busy))
    }

    /// Waits until a worker that the call has not tried has room, and makes it the call's next worker. Also returns if
    /// no such worker is left.
    pub(super) async fn wait_in_line(&self, attempts: &mut Attempts<'_>, need: &Need) -> Result<(), RpcError> {
        let group = attempts.group;
        let avoided = attempts.state.tried().keys().to_vec();
        let key = LineKey { version_id: attempts.version_id, is_stream: need.is_stream, avoided };
        let line = Line::get_or_create(group.lines.0.lock().entry(key.clone()).or_default(), need);
        let found = line.wait(need, || key.suppliers(group, self.shared().clock)).await?;
        attempts.next = found.map(|(supplier, room)| (supplier.member, room));
        attempts.refresh_clock();
        Ok(())
    }
}

/// The lines of a group's waiting calls.
#[derive(Default)]
pub(super) struct Lines(Mutex<BTreeMap<LineKey, Weak<Line<LineWorker>>>>);

/// The properties of a call that determine which workers of its group it can use.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct LineKey {
    version_id: u64,
    is_stream: bool,
    avoided: Vec<u64>,
}

impl LineKey {
    fn suppliers(&self, group: &Group, clock: Clock) -> Vec<LineWorker> {
        let snapshot = Arc::clone(&group.snapshot());
        let tried = TriedWorkers::of_keys(&self.avoided);
        let request = PickRequest::new(clock.now()).with_tried(&tried);
        let request = request.with_excluded(snapshot.workers_without(self.version_id));
        let able = snapshot.members().iter().filter(|it| it.connection.is_open() && !request.avoids(&it.worker));
        let is_last_resort = !able.clone().any(|member| snapshot.is_eligible(member, &request));
        let supplier = |member| LineWorker { member, snapshot: Arc::clone(&snapshot), clock, is_last_resort };
        able.cloned().map(supplier).collect()
    }
}

impl Group {
    /// Applies the current workers and their health to the waiting calls.
    pub(super) fn update_lines(&self, clock: Clock) {
        self.lines.0.lock().retain(|key, line| {
            let Some(line) = line.upgrade() else { return false };
            line.set_suppliers(|| key.suppliers(self, clock));
            if self.snapshot().has_probe_due() {
                // Only a pick probes a worker whose breaker is open.
                line.release_first();
            }
            true
        });
    }
}

/// A worker that takes calls from a line while it is healthy.
#[derive(Clone)]
struct LineWorker {
    member: Picked,
    snapshot: Arc<Snapshot>,
    clock: Clock,
    /// Whether the line has no healthy worker.
    is_last_resort: bool,
}

impl Supplier for LineWorker {
    fn connection(&self) -> &Arc<Connection> {
        &self.member.connection
    }

    fn is_usable(&self) -> bool {
        let is_healthy = self.snapshot.is_eligible(&self.member, &PickRequest::new(self.clock.now()));
        (is_healthy || self.is_last_resort) && !self.member.connection.health().is_silent()
    }
}
