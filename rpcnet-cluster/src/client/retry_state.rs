//! The state of a call's earlier attempts, which determines its next attempt and its final error. This module performs
//! no IO.

use rpcnet::{
    __internal::channel::{FailedAttempts, Response},
    ErrorKind, Executed, RpcError,
};

use crate::balance::{TriedWorkers, Worker};

/// The workers that a call has tried, and the results of these attempts.
#[derive(Default)]
pub(super) struct RetryState {
    /// The workers to avoid, because the call was already sent to them or they were skipped.
    tried: TriedWorkers,
    /// The number of attempts. `counted` contains only attempts that count towards the limit.
    begun: u32,
    counted: u32,
    /// The failed attempts, boxed to save space because few calls have any.
    failures: Option<Box<Failures>>,
}

/// The failed attempts of a call.
#[derive(Default)]
struct Failures {
    /// The workers that failed this call. Unlike skipped workers, they are not tried again.
    failed: TriedWorkers,
    /// Records whether an attempt may have run the handler.
    attempts: FailedAttempts,
    /// The last error, with the name of the worker that caused it.
    failure: Option<RpcError>,
}

impl RetryState {
    /// Returns the workers to avoid.
    pub(super) fn tried(&self) -> &TriedWorkers {
        &self.tried
    }

    /// Returns the number of attempts that count towards the limit.
    pub(super) fn counted(&self) -> u32 {
        self.counted
    }

    /// Records the start of an attempt, and returns its number.
    pub(super) fn begin(&mut self, worker: &Worker) -> u32 {
        self.begun += 1;
        self.counted += 1;
        self.remember(worker);
        self.begun
    }

    /// Restores the state for restarting a stream: the workers that failed to start it, and its last error.
    pub(super) fn resume(&mut self, workers: TriedWorkers, failure: &RpcError) {
        *self.failures() = Failures { failed: workers, failure: Some(failure.clone()), ..Failures::default() };
        self.reset_skipped();
    }

    /// Removes the last attempt because it was not sent. The next one reuses its number.
    pub(super) fn withdraw(&mut self) {
        self.begun = self.begun.saturating_sub(1);
        self.counted = self.counted.saturating_sub(1);
    }

    /// Skips a worker that can't accept the call at the moment. If the list of workers to avoid is full, first removes
    /// the workers that have not failed the call, and returns `true`.
    pub(super) fn skip(&mut self, worker: &Worker, reason: RpcError) -> bool {
        let reason = if reason.worker().is_some() { reason } else { self.named(reason, worker) };
        let failures = self.failures();
        // "Unknown method" does not replace an earlier error, which says more about why the call failed.
        if reason.kind() != ErrorKind::UnknownMethod || failures.failure.is_none() {
            failures.failure = Some(reason);
        }
        !self.tried.contains(worker) && self.remember(worker)
    }

    /// Records that a worker refused the call before the handler ran. Such an attempt does not count towards the limit.
    pub(super) fn on_refused(&mut self, worker: &Worker, reason: RpcError, takes_calls: bool) {
        self.counted = self.counted.saturating_sub(1);
        self.on_not_sent(worker, reason, takes_calls);
    }

    /// Records that the call was not sent to this worker, or that the worker refused it before the handler ran.
    pub(super) fn on_not_sent(&mut self, worker: &Worker, reason: RpcError, takes_calls: bool) {
        if takes_calls {
            // The connection is still open, so the worker would refuse the call again.
            self.failures().failed.insert(worker);
        }
        self.skip(worker, reason);
    }

    /// Records that an attempt failed after it was sent.
    pub(super) fn on_failure(&mut self, worker: &Worker, reason: RpcError) {
        let failures = self.failures();
        failures.attempts.record(reason.executed());
        failures.attempts.count_loss(&reason);
        failures.failed.insert(worker);
        self.skip(worker, reason);
    }

    /// Records that an attempt was cancelled while its handler may still run.
    pub(super) fn on_abandoned(&mut self) {
        self.failures().attempts.record(Executed::Maybe);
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

    /// Returns whether the call has no failed or abandoned attempts, and has skipped no worker.
    pub(super) fn is_clean(&self) -> bool {
        self.failures.is_none()
    }

    /// Returns the number of workers that were lost while they may have run the call.
    pub(super) fn losses(&self) -> u32 {
        self.failures.as_ref().map_or(0, |failures| failures.attempts.losses())
    }

    /// Returns the last error, if there was a failure.
    pub(super) fn last_failure(&self) -> Option<&RpcError> {
        self.failures.as_ref()?.failure.as_ref()
    }

    /// Removes and returns the last error, if there was a failure.
    pub(super) fn take_failure(&mut self) -> Option<RpcError> {
        let failure = self.failures.as_mut()?.failure.take()?;
        Some(self.with_executed(failure))
    }

    /// Adds the name of the last worker to an error, and changes [`Executed::No`] to [`Executed::Maybe`] if the handler
    /// may have run in an earlier attempt.
    pub(super) fn with_last_peer(&self, error: RpcError) -> RpcError {
        let failure = self.failures.as_ref().and_then(|failures| failures.failure.as_ref());
        let peer = failure.and_then(RpcError::worker).map(Into::into);
        self.with_executed(error).at_peer(peer)
    }

    /// Adds the worker's name to an error, and changes [`Executed::No`] to [`Executed::Maybe`] if the handler may have
    /// run in an earlier attempt.
    pub(super) fn named(&self, error: RpcError, worker: &Worker) -> RpcError {
        self.with_executed(error).at_peer(Some(worker.id().text()))
    }

    /// Marks the error as `Executed::Maybe` instead of `Executed::No` if an earlier attempt may have run the handler.
    pub(super) fn with_executed(&self, error: RpcError) -> RpcError {
        match &self.failures {
            Some(failures) => failures.attempts.final_error(error),
            None => error,
        }
    }

    /// Returns the response of a worker, or an error if the worker refused the call or the deadline has passed. The
    /// error names the worker, and says whether an earlier attempt may have run the handler.
    pub(super) fn refused(&self, answer: Response, worker: &Worker) -> Result<Response, RpcError> {
        match answer.error() {
            Some(error) if error.executed() == Executed::No || answer.missed_deadline() => {
                Err(self.named(error, worker))
            }
            _ => Ok(answer),
        }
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
    use rpcnet::ErrorKind;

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
    fn errors_say_maybe_executed_after_a_lost_attempt() {
        let workers = workers(2);
        let mut state = RetryState::default();
        workers.iter().for_each(|worker| {
            state.begin(worker);
        });
        // The first attempt loses its connection, and then the hedged attempt is refused.
        state.on_failure(&workers[0], error(ErrorKind::Connection, Executed::Maybe));
        state.on_failure(&workers[1], at_capacity());
        let failure = state.take_failure().expect("a failure");
        assert_eq!((failure.kind(), failure.executed()), (ErrorKind::Overloaded, Executed::Maybe));
        assert_eq!(failure.worker(), Some(workers[1].id().as_str()));
    }

    #[test]
    fn errors_say_maybe_executed_after_an_abandoned_attempt() {
        let mut state = RetryState::default();
        assert_eq!(state.with_executed(at_capacity()).executed(), Executed::No);
        state.on_abandoned();
        assert_eq!(state.with_executed(at_capacity()).executed(), Executed::Maybe);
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
    fn refused_attempts_do_not_count_towards_the_limit() {
        let workers = workers(3);
        let mut state = RetryState::default();
        assert_eq!(state.begin(&workers[0]), 1);
        state.on_refused(&workers[0], error(ErrorKind::Connection, Executed::No), false);
        assert_eq!((state.begin(&workers[1]), state.counted()), (2, 1));
        state.on_failure(&workers[1], at_capacity());
        state.skip(&workers[2], at_capacity());
        assert_eq!(state.counted(), 1);
    }

    #[test]
    fn next_attempt_reuses_the_number_of_an_unsent_one() {
        let workers = workers(3);
        let mut state = RetryState::default();
        state.begin(&workers[0]);
        state.withdraw();
        state.on_not_sent(&workers[0], error(ErrorKind::Connection, Executed::No), false);
        assert_eq!((state.begin(&workers[1]), state.counted()), (1, 1));
        state.on_failure(&workers[1], at_capacity());
        assert_eq!((state.begin(&workers[2]), state.counted()), (2, 2));
    }

    #[test]
    fn timeout_errors_name_the_last_worker() {
        let workers = workers(1);
        let mut state = RetryState::default();
        let late = || error(ErrorKind::DeadlineExceeded, Executed::No);
        assert_eq!(state.with_last_peer(late()).worker(), None);
        state.begin(&workers[0]);
        state.on_failure(&workers[0], error(ErrorKind::Connection, Executed::Maybe));
        let late = state.with_last_peer(late());
        assert_eq!((late.worker(), late.executed()), (Some(workers[0].id().as_str()), Executed::Maybe));
    }
}
