//! Finds the worker for an attempt that cannot start at once.

use std::{future::pending, mem, sync::Arc, time::Duration};

use rpcnet::{
    __internal::{
        attempts::{Admission, CallAttempts, Choice, RequestSize, Running},
        channel::{Outlook, Phase, RawChannel},
        connection::silent_error,
        queue::Waiter,
        timing::{timeout, timeout_at},
    },
    RpcError,
};
use tokio::task::yield_now;

use super::{
    own_slot::SlotSearch,
    route::{Attempt, ClusterRoute, NextWorker},
    tracker::Role,
    worker_group::Picked,
};

/// The pause before a call asks again for a worker that its director has lost.
const MISDIRECTED_PAUSE: Duration = Duration::from_millis(20);

type Chosen<'a> = Result<Choice<Attempt<'a>>, RpcError>;

impl<'a> ClusterRoute<'a> {
    /// Waits until an attempt is due beside the `running` ones, and a worker can take it.
    pub(super) async fn pick_beside(
        &mut self,
        size: RequestSize<'_>,
        attempts: &mut CallAttempts,
        running: &Running<'_>,
    ) -> Chosen<'a> {
        loop {
            if !running.are_stalled() {
                self.next = NextWorker::Unknown;
                if let Some(choice) = self.try_hedge(running) {
                    return Ok(choice);
                }
                match self.hedge.as_ref().and_then(|hedge| hedge.due_at) {
                    Some(due_at) => drop(timeout_at(due_at, running.stalled()).await),
                    None => running.stalled().await,
                }
                continue;
            }
            // Leaving stalled workers adds no load to the others, and so needs no budget.
            let changed = self.channel.next_change(self.method_id);
            if self.has_serving_worker() {
                let chosen = tokio::select! {
                    biased;
                    () = running.recovered() => continue,
                    chosen = self.pick_next(size, attempts) => chosen,
                };
                match chosen {
                    // After all other workers were skipped, a stalled director is a candidate again.
                    Ok(choice) if running.connections().iter().any(|it| Arc::ptr_eq(it, &choice.connection)) => {}
                    Err(error) if !error.is_abandoned() => {}
                    chosen => return chosen,
                }
            }
            tokio::select! {
                () = changed => {}
                () = running.recovered() => {}
            }
        }
    }

    /// Returns whether a worker that has not failed the call answers, and has workers if it is a director.
    fn has_serving_worker(&self) -> bool {
        let snapshot = self.group.snapshot();
        let serves = |member: &Picked| {
            !self.state.failed().contains(&member.worker)
                && !snapshot.workers_without(self.version_id).contains(&member.worker.key())
                && member.connection.health().outlook(self.method_id) == Outlook::Served
        };
        match self.channel.owned_key() {
            Some(key) => snapshot.connected_owner(key).is_some_and(serves),
            None => snapshot.members().iter().any(serves),
        }
    }

    /// Waits for a worker. A resumed stream passes the queue if a worker still has its slot.
    pub(super) async fn pick_next(&mut self, size: RequestSize<'_>, attempts: &mut CallAttempts) -> Chosen<'a> {
        let Some(search) = SlotSearch::of(self) else { return self.pick_in_turn(size, attempts).await };
        let found = if matches!(self.next, NextWorker::Unknown) { search.ask_briefly().await } else { None };
        let picked = match found {
            Some(picked) => picked,
            None => tokio::select! {
                biased;
                chosen = self.pick_in_turn(size, attempts) => return chosen,
                picked = search.ask_until_found() => picked,
            },
        };
        self.refresh_clock();
        Ok(self.choose(picked, Admission::OwnSlot, Role::InOwnSlot))
    }

    async fn pick_in_turn(&mut self, size: RequestSize<'_>, attempts: &mut CallAttempts) -> Chosen<'a> {
        let role = if attempts.running() == 0 { Role::Alone } else { Role::Beside };
        let waiter = if role == Role::Alone { Waiter::of(self.call) } else { Waiter::of(self.call).with_alternative() };
        let timeline = self.call.timeline();
        // Beside other attempts, the call is waiting for their responses.
        let enter = |phase| (role == Role::Alone).then(|| timeline.enter(phase));
        let has_lost_workers = self.check_losses(attempts)?;
        let mut must_pause = has_lost_workers && matches!(self.next, NextWorker::Unknown);
        self.refresh_clock();
        loop {
            // Workers that are known to lack the method refuse the call without any IO, and would be tried forever,
            // because only another task can exclude them.
            if self.state.tried().is_full() {
                yield_now().await;
            }
            let (picked, admission) = match mem::replace(&mut self.next, NextWorker::Sought) {
                NextWorker::Admitted(picked, permit) => (picked, Admission::Reserved(permit)),
                NextWorker::Busy(picked) => {
                    enter(Phase::Permit);
                    self.channel.find_permit(picked, self, waiter, role, size).await?;
                    continue;
                }
                next @ (NextWorker::Unknown | NextWorker::Sought | NextWorker::Misdirected) => {
                    match self.channel.pick(self) {
                        Some(picked) => (picked, Admission::IfFree),
                        None => {
                            if matches!(next, NextWorker::Misdirected) {
                                let _ = timeout(MISDIRECTED_PAUSE, pending::<()>()).await;
                            }
                            if self.is_outage() {
                                self.on_outage(attempts);
                            }
                            enter(Phase::Connection);
                            self.channel.wait_for_worker(self, waiter, role, size()).await?;
                            continue;
                        }
                    }
                }
            };
            // A worker that was lost together with the previous one must not cost an attempt. A call may also learn of
            // a worker's silence before the snapshot does.
            let is_lost = has_lost_workers && !picked.connection.answers(self.call.deadline()).await;
            if is_lost || picked.connection.health().is_silent() {
                self.skip(&picked, silent_error());
                yield_now().await;
                continue;
            }
            // Silent workers count only now that another one has answered, which rules out an outage of all.
            let lost = if has_lost_workers { self.count_losses(attempts)? } else { 0 };
            if mem::take(&mut must_pause) && lost > 1 {
                drop((picked, admission));
                self.pause_after_losses(attempts).await?;
                self.reset_skipped();
                continue;
            }
            self.refresh_clock();
            return Ok(self.choose(picked, admission, role));
        }
    }

    /// Returns whether no worker of the channel's filter serves the method.
    pub(super) fn is_outage(&self) -> bool {
        self.group.snapshot().outlook(self.method_id, self.version_id) != Outlook::Served
    }
}
