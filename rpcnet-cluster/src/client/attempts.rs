//! The attempts of a call.

use std::time::Duration;

use rpcnet::{
    __internal::{
        channel::{Response, StreamingCall},
        queue::Permit,
    },
    ErrorClass, ErrorKind, RpcError,
};
use tokio::time::Instant;

use super::{
    channel::ClusterChannel,
    observer::{AttemptEvent, AttemptResult},
    retry_policy::{Decision, decide},
    retry_state::RetryState,
    shared::Shared,
    worker_group::{Availability, Group, Picked, Snapshot},
};
use crate::{
    balance::{BorrowedCall, CallKind, CallOutcome, HedgePermit, Hedging, PickRequest, TriedWorkers, Worker},
    membership::Time,
};

/// The attempts of one call, and the state that determines whether there are further attempts.
pub(super) struct Attempts<'a> {
    pub(super) channel: &'a ClusterChannel,
    shared: &'a Shared,
    /// The workers that the call may go to.
    pub(super) group: &'a Group,
    method: &'a str,
    pub(super) method_id: u64,
    /// Identifies both the method and the client's version of the service. See `UnaryCall::version_id`.
    pub(super) version_id: u64,
    pub(super) kind: Option<CallKind>,
    /// The keys of the workers at which such calls fail, as of the last pick.
    pub(super) shunned: Vec<u64>,
    /// Whether the call is safe to retry even if its handler may already have run.
    pub(super) may_repeat: bool,
    pub(super) state: RetryState,
    /// The worker for the next attempt, if the call has a permit of one.
    pub(super) next: Option<(Picked, Permit)>,
    /// The version of the cluster's view that the caller may have seen. It is read when it is first needed.
    pub(super) view_version: Option<u64>,
    /// The last time read from the clock, as a [`Time`] for load balancing and as an [`Instant`].
    pub(super) now: Time,
    pub(super) instant: Instant,
}

/// An attempt in progress. If it is dropped, it counts as cancelled.
pub(super) struct Attempt<'a> {
    shared: &'a Shared,
    group: &'a Group,
    method: &'a str,
    version_id: u64,
    kind: Option<CallKind>,
    worker: &'a Worker,
    timed: Option<BorrowedCall<'a>>,
    number: u32,
    hedge: bool,
    error_class: Option<ErrorClass>,
}

impl<'a> Attempts<'a> {
    /// Prepares the attempts of a call that was made at `instant`.
    ///
    /// # Errors
    ///
    /// Returns an error if the channel's filter is invalid.
    pub(super) fn new(
        channel: &'a ClusterChannel,
        (method, method_id, version_id): (&'a str, u64, u64),
        kind: Option<CallKind>,
        may_repeat: bool,
        instant: Instant,
    ) -> Result<Self, RpcError> {
        let shared = channel.shared();
        let group = &**channel.group()?;
        let now = shared.time(instant);
        Ok(Self {
            channel,
            shared,
            group,
            method,
            method_id,
            version_id,
            kind,
            shunned: Vec::new(),
            may_repeat,
            state: RetryState::default(),
            next: None,
            view_version: None,
            now,
            instant,
        })
    }

    /// Restores the last error of a streaming call, and the workers at which it has already failed.
    pub(super) fn resume(&mut self, call: &StreamingCall) {
        if let Some(failure) = call.last_error() {
            self.state.resume(self.channel.avoided_after(call, failure), failure);
        }
    }

    /// Returns the [`PickRequest`] with which the balancer picks a worker of `snapshot` for the next attempt.
    pub(super) fn request<'s>(&'s self, snapshot: &'s Snapshot) -> PickRequest<'s> {
        let excluded = snapshot.workers_without(self.version_id);
        let request = PickRequest::new(self.now).with_tried(self.state.tried()).with_excluded(excluded);
        let request = request.with_shunned(&self.shunned);
        // Calls that are safe to retry get the first chance to probe a failed worker.
        if self.may_repeat { request } else { request.avoid_probes() }
    }

    /// Returns whether the call must let other tasks run before its next attempt. Workers that are known to lack the
    /// method refuse the call without any IO, and would be tried forever, because only another task can exclude them.
    pub(super) fn are_many(&self) -> bool {
        self.state.tried().is_full()
    }

    /// Checks whether the call may be sent.
    ///
    /// # Errors
    ///
    /// Returns an error if the call is rejected locally, because the workers refuse most calls.
    pub(super) fn admit(&self) -> Result<(), RpcError> {
        self.group.resilience.admit(self.version_id, self.now)
    }

    /// Starts an attempt with the picked worker.
    pub(super) fn begin<'p>(&mut self, picked: &'p Picked, hedge: bool) -> Attempt<'p>
    where
        'a: 'p,
    {
        let worker = &picked.worker;
        let number = self.state.begin(worker);
        let timed = Some(worker.begin_borrowed_call(self.now));
        let shared = self.shared;
        let group = self.group;
        let method = self.method;
        let version_id = self.version_id;
        let kind = self.kind;
        if let Some(kind) = kind {
            worker.stats().methods.on_call(kind, self.now);
        }
        Attempt { shared, group, method, version_id, kind, worker, timed, number, hedge, error_class: None }
    }

    /// Removes the last attempt, because it was not sent.
    pub(super) fn withdraw(&mut self, attempt: Attempt<'_>) {
        attempt.withdraw();
        self.state.withdraw();
    }

    /// Skips a worker that can't accept the call at the moment. If the list of workers to avoid is full, first removes
    /// the workers that have not failed the call, and returns `true`.
    pub(super) fn skip(&mut self, picked: &Picked, reason: RpcError) -> bool {
        self.refresh_clock();
        self.state.skip(&picked.worker, reason)
    }

    /// Reads the clock again after waiting.
    pub(super) fn refresh_clock(&mut self) {
        self.instant = Instant::now();
        self.now = self.shared.time(self.instant);
    }

    /// Records that a worker refused the call before the handler ran. Such an attempt does not count towards the limit.
    pub(super) fn on_refused(&mut self, picked: &Picked, reason: RpcError) {
        self.before_redispatch(picked, &reason);
        self.state.on_refused(&picked.worker, reason, picked.connection.is_open());
    }

    /// Records that a worker has no memory for the call now. Returns whether another one should be tried. Otherwise, all
    /// of them are candidates again, because the call can wait at any.
    pub(super) fn leave_full_worker(&mut self, picked: &Picked, reason: RpcError) -> bool {
        self.refresh_clock();
        self.state.on_refused(&picked.worker, reason, false);
        let tried = self.state.tried();
        let has_other = tried.keys().len() < self.shared.settings.attempts_max as usize
            && self.availability(tried) == Availability::Available;
        if !has_other {
            self.state.reset_skipped();
        }
        has_other
    }

    fn availability(&self, tried: &TriedWorkers) -> Availability {
        self.channel.availability_in(&self.group.snapshot(), self.version_id, tried)
    }

    /// Records that the call was not sent to this worker.
    pub(super) fn on_not_sent(&mut self, picked: &Picked, reason: RpcError) {
        self.before_redispatch(picked, &reason);
        self.state.on_not_sent(&picked.worker, reason, picked.connection.is_open());
    }

    fn before_redispatch(&mut self, picked: &Picked, reason: &RpcError) {
        match reason.kind() {
            _ if reason.is_behind_director() => {}
            // Marks the connection as draining, because the server's own notification may not have arrived yet.
            ErrorKind::Draining => picked.connection.drain(),
            ErrorKind::UnknownMethod => self.shared.on_missing_method(&picked.connection.missing, self.version_id),
            _ => {}
        }
        self.refresh_clock();
    }

    /// Records that an attempt failed after it was sent.
    pub(super) fn on_failure(&mut self, picked: &Picked, reason: RpcError) {
        self.refresh_clock();
        let may_return = self.channel.may_return_after(&reason);
        self.state.on_failure(&picked.worker, reason);
        if may_return {
            self.state.forget_failed_workers();
        }
    }

    /// Makes skipped workers available again, since they may have recovered in the meantime.
    pub(super) fn reset_skipped(&mut self) {
        self.state.reset_skipped();
        self.refresh_clock();
    }

    /// Returns whether a failed call may be retried. The retry budget is checked last, because this check consumes a
    /// retry.
    pub(super) fn may_retry(&self) -> bool {
        let has_candidates = || self.availability(self.state.failed()) != Availability::Exhausted;
        let has_budget = || self.group.resilience.try_retry(self.version_id, self.now, self.state.last_failure());
        self.has_attempts_left() && has_candidates() && has_budget()
    }

    /// Returns whether the call may be sent to one more worker.
    pub(super) fn has_attempts_left(&self) -> bool {
        self.state.counted() < self.shared.settings.attempts_max
    }

    /// Returns a permit for a hedged attempt, if one is allowed now.
    pub(super) fn may_hedge(&mut self, hedging: &Hedging, began: Instant, within: Duration) -> Option<HedgePermit> {
        self.refresh_clock();
        hedging.permit(self.now, self.instant.saturating_duration_since(began), within)
    }
}

impl Attempt<'_> {
    /// Ends the attempt, updates the worker's statistics, and decides how the call continues.
    pub(super) fn finish(mut self, result: Result<Response, RpcError>, idempotent: bool) -> Decision {
        let result = result.map_err(|error| error.at_peer(Some(self.worker.id().text())));
        if let Err(error) = &result {
            tracing::debug!(worker = %self.worker.id(), method = self.method, attempt = self.number, %error, "attempt failed");
        }
        let (outcome, decision) = decide(result, idempotent);
        if let Some(timed) = self.timed.take() {
            let failure = match &decision {
                Decision::Done(Ok(response)) | Decision::Retry(_, Some(response)) if !response.is_ok() => {
                    self.error_class = response.error_class();
                    response.error().filter(|error| error.kind() != ErrorKind::Application)
                }
                _ => None,
            };
            let result = match &decision {
                Decision::Done(Ok(_)) | Decision::Retry(_, Some(_)) => {
                    failure.as_ref().map_or(AttemptResult::Responded, AttemptResult::Failed)
                }
                Decision::Done(Err(error)) | Decision::Redispatch(error) | Decision::Retry(error, None) => {
                    AttemptResult::Failed(error)
                }
            };
            self.end(timed, outcome, result);
        }
        decision
    }

    /// Ends the attempt without updating statistics, because it was not sent.
    fn withdraw(mut self) {
        self.timed = None;
    }

    fn end(&self, timed: BorrowedCall<'_>, outcome: CallOutcome, result: AttemptResult<'_>) {
        let began = timed.started_at();
        let now = match result {
            // Uses the time that the connection recorded. This is cheap, because the connection reads the clock only
            // once per batch of responses.
            AttemptResult::Responded => timed.answered_at(),
            _ => self.shared.now(),
        };
        if let Some(kind) = self.kind {
            result.record_for_method(self.worker, kind, began, now, outcome);
        }
        if result.is_by_interceptor() || result.was_late_by_itself(self.worker, began, now) {
            // Discards the measured time, which says nothing about the worker.
            drop(timed);
        } else {
            timed.end(now, outcome);
        }
        let is_draining = matches!(result, AttemptResult::Failed(error) if error.kind() == ErrorKind::Draining);
        self.group.resilience.on_attempt(self.version_id, now, outcome, is_draining);
        self.notify_observer(now, began, result);
    }

    fn notify_observer(&self, now: Time, began: Time, result: AttemptResult<'_>) {
        if let Some(observer) = self.shared.observer() {
            observer.on_attempt(&AttemptEvent {
                method: self.method,
                worker: self.worker.id(),
                number: self.number,
                hedge: self.hedge,
                elapsed: now.since(began),
                result,
                error_class: self.error_class,
            });
        }
    }
}

impl Drop for Attempt<'_> {
    fn drop(&mut self) {
        if let Some(timed) = self.timed.take() {
            self.end(timed, CallOutcome::Cancelled, AttemptResult::Cancelled);
        }
    }
}

#[cfg(test)]
mod tests {
    use rpcnet::{Channel, ClientConfig, Executed, InProcess, interceptors::Call};

    use super::*;
    use crate::{
        Filter,
        balance::{WorkerInfo, WorkerTracker},
        client::builder::Settings,
    };

    #[rpcnet::service]
    trait Ping {
        async fn ping(&self) -> Result<(), String>;
    }

    struct Server;

    impl Ping for Server {
        async fn ping(&self) -> Result<(), String> {
            Ok(())
        }
    }

    #[tokio::test]
    async fn errors_of_interceptors_do_not_affect_the_latency_of_a_worker() {
        let shared = Shared::new(ClientConfig::development().build().expect("valid"), Settings::default());
        let group = shared.group(Filter::any());
        let workers = WorkerTracker::new(1).set_workers(Time::ZERO, [WorkerInfo::at(([127, 0, 0, 1], 1).into())]);
        let worker = &workers[0];
        worker.begin_timed_call(Time::ZERO).end(Time::from_micros(1), CallOutcome::Success);

        let refuse = |_: &mut Call| Err(RpcError::of_channel(ErrorKind::DeadlineExceeded, Executed::No, "test"));
        let client = PingClient::new(InProcess::new(PingServer::new(Server)).with_attempt_interceptor(refuse));
        let error = client.ping().await.expect_err("refused").rpc_error().expect("no application error").clone();
        let timed = Some(worker.begin_borrowed_call(Time::ZERO));
        let shared = &shared;
        let group = &*group;
        let method = "";
        let version_id = 0;
        let kind = None;
        let attempt = Attempt {
            error_class: None,
            shared,
            group,
            method,
            version_id,
            kind,
            worker,
            timed,
            number: 1,
            hedge: false,
        };
        attempt.finish(Err(error), false);
        let stats = worker.stats();
        assert_eq!((stats.in_flight(), stats.latency.get(Time::ZERO, 0.0)), (0, 1.0));
    }
}
