//! The workers that a call has tried. This module performs no IO.

use rpcnet::{ErrorKind, RpcError};

use crate::balance::{TriedWorkers, Worker};

/// The workers that a call has tried, and the results of these attempts.
#[derive(Default)]
pub(super) struct RetryState {
    /// The workers to avoid, because the call was already sent to them or they were skipped.
    tried: TriedWorkers,
    /// The number of attempts.
    begun: u32,
    /// The failed attempts, boxed to save space because few calls have any.
    failures: Option<Box<Failures>>,
}

/// The failed attempts of a call.
#[derive(Default)]
struct Failures {
    /// The workers that failed this call. Unlike skipped workers, they are not tried again.
    failed: TriedWorkers,
    /// The last error, with the name of the worker that caused it.
    failure: Option<RpcError>,
}

impl RetryState {
    /// Returns the workers to avoid.
    pub(super) fn tried(&self) -> &TriedWorkers {
        &self.tried
    }

    /// Records the start of an attempt, and returns its number.
    #[inline]
    pub(super) fn begin(&mut self, worker: &Worker) -> u32 {
        self.begun += 1;
        self.remember(worker);
        self.begun
    }

    /// Removes the last attempt because it was not sent. The next one reuses its number.
    pub(super) fn withdraw(&mut self) {
        self.begun = self.begun.saturating_sub(1);
    }

    /// Skips a worker that can't accept the call at the moment. If the list of workers to avoid is full, first removes
    /// the workers that have not failed the call, and returns `true`.
    pub(super) fn skip(&mut self, worker: &Worker, reason: RpcError) -> bool {
        let reason = if reason.worker().is_some() { reason } else { reason.at_peer(Some(worker.id().text())) };
        let failures = self.failures();
        // "Unknown method" does not replace an earlier error, which says more about why the call failed.
        if reason.kind() != ErrorKind::UnknownMethod || failures.failure.is_none() {
            failures.failure = Some(reason);
        }
        !self.tried.contains(worker) && self.remember(worker)
    }

    /// Records that the call was not sent to this worker, or that the worker refused it before the handler ran.
    pub(super) fn on_refused(&mut self, worker: &Worker, reason: RpcError, takes_calls: bool) {
        if takes_calls {
            // The connection is still open, so the worker would refuse the call again.
            self.failures().failed.insert(worker);
        }
        self.skip(worker, reason);
    }

    /// Records that an attempt failed after it was sent.
    pub(super) fn on_failure(&mut self, worker: &Worker, reason: RpcError) {
        self.failures().failed.insert(worker);
        self.skip(worker, reason);
    }

    /// Makes skipped workers available again, since they may have recovered in the meantime.
    pub(super) fn reset_skipped(&mut self) {
        self.tried = *self.failed();
    }

    /// Lets the workers that have failed the call count as skipped ones.
    pub(super) fn forget_failed_workers(&mut self) {
        self.failures().failed = TriedWorkers::NONE;
    }

    /// Makes skipped workers available again, except for the worker that currently has the call.
    pub(super) fn reset_skipped_except(&mut self, worker: &Worker) {
        self.reset_skipped();
        self.remember(worker);
    }

    /// Returns the workers that failed this call.
    pub(super) fn failed(&self) -> &TriedWorkers {
        const NONE: &TriedWorkers = &TriedWorkers::NONE;
        self.failures.as_ref().map_or(NONE, |failures| &failures.failed)
    }

    /// Returns whether any worker failed this call.
    pub(super) fn has_failed_worker(&self) -> bool {
        !self.failed().is_empty()
    }

    /// Returns whether the call has no failed attempts, and has skipped no worker.
    pub(super) fn is_clean(&self) -> bool {
        self.failures.is_none()
    }

    /// Returns the last error, if there was a failure.
    pub(super) fn last_failure(&self) -> Option<&RpcError> {
        self.failures.as_ref()?.failure.as_ref()
    }

    /// Adds the name of the last worker to an error.
    pub(super) fn with_last_peer(&self, error: RpcError) -> RpcError {
        error.at_peer(self.last_failure().and_then(RpcError::worker).map(Into::into))
    }

    /// Adds `worker` to the list of workers to avoid. If the list is full, first removes the workers that have not
    /// failed the call, and returns `true`.
    fn remember(&mut self, worker: &Worker) -> bool {
        let full = self.tried.is_full();
        if full {
            self.reset_skipped();
        }
        self.tried.insert(worker);
        full
    }

    fn failures(&mut self) -> &mut Failures {
        self.failures.get_or_insert_default()
    }
}

#[cfg(test)]
mod tests {
    use rpcnet::Executed;

    use super::*;
    use crate::{
        balance::{WorkerInfo, WorkerTracker},
        membership::Time,
    };

    fn workers(count: u16) -> Vec<Worker> {
        let infos = (1..=count).map(|port| WorkerInfo::at(([127, 0, 0, 1], port).into()));
        WorkerTracker::new(1).set_workers(Time::ZERO, infos).to_vec()
    }

    fn error(kind: ErrorKind, executed: Executed) -> RpcError {
        RpcError::of_channel(kind, executed, "test")
    }

    fn at_capacity() -> RpcError {
        error(ErrorKind::Overloaded, Executed::No)
    }

    #[test]
    fn skipped_workers_become_available_again_but_failed_ones_do_not() {
        let workers = workers(5);
        let mut state = RetryState::default();
        state.begin(&workers[0]);
        state.on_failure(&workers[0], at_capacity());
        state.skip(&workers[1], at_capacity());
        state.begin(&workers[2]);
        state.on_refused(&workers[2], error(ErrorKind::Draining, Executed::No), false);
        state.begin(&workers[3]);
        state.on_refused(&workers[3], error(ErrorKind::Stream, Executed::No), true);
        state.begin(&workers[4]);
        let tried =
            |state: &RetryState| workers.iter().map(|worker| state.tried().contains(worker)).collect::<Vec<_>>();
        assert_eq!(tried(&state), [true; 5]);
        state.reset_skipped_except(&workers[4]);
        assert_eq!(tried(&state), [true, false, false, true, true]);
        state.reset_skipped();
        assert_eq!(tried(&state), [true, false, false, true, false]);
    }

    #[test]
    fn skipping_many_workers_never_forgets_failed_ones() {
        let workers = workers(30);
        let mut state = RetryState::default();
        for worker in &workers[..2] {
            state.begin(worker);
            state.on_failure(worker, at_capacity());
        }
        let forgot = workers[2..].iter().filter(|worker| state.skip(worker, at_capacity())).count();
        assert!(workers[..2].iter().all(|worker| state.tried().contains(worker)));
        // Each time the list is full, `skip` forgets the skipped workers and returns `true`.
        assert_eq!(forgot, 28 / (TriedWorkers::MAX - 2));
    }

    #[test]
    fn next_attempt_reuses_the_number_of_an_unsent_one() {
        let workers = workers(3);
        let mut state = RetryState::default();
        state.begin(&workers[0]);
        state.withdraw();
        state.on_refused(&workers[0], error(ErrorKind::Connection, Executed::No), false);
        assert_eq!(state.begin(&workers[1]), 1);
        state.on_failure(&workers[1], at_capacity());
        assert_eq!(state.begin(&workers[2]), 2);
    }

    #[test]
    fn timeout_errors_name_the_last_worker() {
        let workers = workers(1);
        let mut state = RetryState::default();
        let late = || error(ErrorKind::DeadlineExceeded, Executed::No);
        assert_eq!(state.with_last_peer(late()).worker(), None);
        state.begin(&workers[0]);
        state.on_failure(&workers[0], error(ErrorKind::Connection, Executed::Maybe));
        assert_eq!(state.with_last_peer(late()).worker(), Some(workers[0].id().as_str()));
    }
}
