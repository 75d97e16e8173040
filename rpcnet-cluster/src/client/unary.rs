//! Unary calls and their attempts.
//!
//! If a call succeeds at the first attempt, this module boxes and locks nothing for it. The connection encodes the
//! arguments, once for each attempt.

use std::{pin::pin, time::Duration};

use rpcnet::{
    __channel::{Encode, Phase, Response, UnaryCall, Verdict},
    ErrorKind, RpcError,
};
use tokio::{
    task::yield_now,
    time::{Instant, timeout, timeout_at},
};

use super::{
    attempts::Attempts,
    channel::ClusterChannel,
    connection::WorkerConnection,
    hedge::{self, HedgeTimer},
    retry_policy::Decision,
    worker_group::{Availability, Picked},
};

impl ClusterChannel {
    /// Sends the call to a worker, and retries it at others as long as that is safe and useful.
    pub(super) async fn dispatch(
        &self,
        method: &str,
        call: &UnaryCall,
        mut request: impl Encode + Send,
    ) -> Result<Response, RpcError> {
        let mut attempts = Attempts::new(self, (method, call.version_id()), call.is_idempotent(), call.started_at())?;
        attempts.admit()?;
        let hedging = self.hedging(call, attempts.now);
        loop {
            if attempts.are_many() {
                yield_now().await;
            }
            let Some(picked) = self.pick(&mut attempts) else {
                call.timeline().enter(Phase::Connection);
                self.wait_for_worker(&mut attempts, call.deadline()).await?;
                continue;
            };
            let permit = match picked.connection.try_acquire() {
                Some(permit) => permit,
                None => {
                    call.timeline().enter(Phase::Permit);
                    let wait = picked.connection.acquire(call.deadline());
                    let has_permit = |connection: &WorkerConnection| connection.try_acquire().is_some();
                    let waited = self.wait_for_permit(&picked, &mut attempts, wait, has_permit).await;
                    let Some(permit) = waited.map_err(|error| picked.explain(error, call.timeline()))? else {
                        continue;
                    };
                    permit
                }
            };
            call.timeline().sent();
            let attempt = attempts.begin(&picked, false);
            let now = attempts.instant;
            let hedge = hedging.as_deref().map(|hedging| (hedging, HedgeTimer::new(hedging, call, now)));
            let nudge = hedge.map(|(_, timer)| timer.until);
            let mut sent = match picked.connection.send(permit, call, &mut request, now, nudge).await {
                Ok(sent) => sent,
                Err(error) => {
                    attempts.withdraw(attempt);
                    // A request that this client cannot encode would fail for any worker.
                    if error.kind() == ErrorKind::Serialization || Verdict::of(&error, false) == Verdict::Fail {
                        return Err(picked.explain(attempts.state.with_executed(error), call.timeline()));
                    }
                    attempts.on_not_sent(&picked, error);
                    continue;
                }
            };
            let began = attempts.now;
            let answer = match call.is_idempotent() {
                true => sent.unless_late(picked.connection.health(), nudge).await,
                false => Some((&mut sent).await),
            };
            let (second, decision) = match answer {
                Some(answer) => (None, attempt.finish(answer, call.is_idempotent())),
                None => {
                    let first = (&picked, attempt, sent);
                    // This future is boxed, because few calls are late, and it is large.
                    Box::pin(hedge::call(self, &mut attempts, call, &mut request, first, hedge)).await
                }
            };
            if let (Some((hedging, _)), Decision::Done(Ok(_))) = (hedge, &decision) {
                let now = self.shared().now();
                hedging.on_response(now, now.since(began));
            }
            let picked = second.as_ref().unwrap_or(&picked);
            if let Some(result) = attempts.apply(picked, decision) {
                return result.map_err(|error| picked.explain(error, call.timeline()));
            }
            call.timeline().end_attempt();
        }
    }

    /// Waits for a permit of a worker that is at its concurrency limit. Returns `None` if the call should go to another
    /// worker instead. `has_permit` returns whether a connection has a free permit.
    pub(super) async fn wait_for_permit<T>(
        &self,
        picked: &Picked,
        attempts: &mut Attempts<'_>,
        wait: impl Future<Output = Result<T, RpcError>>,
        has_permit: impl Fn(&WorkerConnection) -> bool,
    ) -> Result<Option<T>, RpcError> {
        if let Some(refusal) = picked.connection.rejection() {
            if attempts.skip(picked, refusal) {
                // The snapshot is outdated. Yield to the task that updates it.
                yield_now().await;
            }
            return Ok(None);
        }
        // The worker is at its concurrency limit, so try the others.
        let is_open = |connection: &WorkerConnection| connection.is_open();
        if self.has_other(picked, attempts, is_open) {
            if !attempts.skip(picked, super::at_capacity(picked.worker.id())) {
                return Ok(None);
            }
            // The list of skipped workers was full, so the balancer could pick the same ones again and again. Use any
            // worker that has a free permit instead. If there is none, wait for this one.
            attempts.next = self.least_busy_other(picked, attempts, &has_permit);
            if attempts.next.is_some() {
                return Ok(None);
            }
        }
        let (mut wait, mut interval) = (pin!(wait), PERMIT_CHECK_INTERVAL);
        let waited = loop {
            if let Ok(waited) = timeout(interval, &mut wait).await {
                break waited;
            }
            // A skipped worker may have a free permit by now. Otherwise, the call continues to wait, and keeps its
            // place in the queue of this worker.
            attempts.reset_skipped();
            if self.has_other(picked, attempts, &has_permit) {
                return Ok(None);
            }
            interval = (2 * interval).min(PERMIT_CHECK_INTERVAL_MAX);
        };
        match waited {
            Ok(permit) => {
                attempts.refresh_clock();
                Ok(Some(permit))
            }
            Err(error) if error.kind() == ErrorKind::DeadlineExceeded => {
                Err(attempts.state.named(error, &picked.worker))
            }
            Err(error) => {
                attempts.skip(picked, error);
                Ok(None)
            }
        }
    }

    /// Waits until a worker is available for a call that has found no worker.
    pub(super) async fn wait_for_worker(&self, attempts: &mut Attempts<'_>, deadline: Instant) -> Result<(), RpcError> {
        let group = attempts.group;
        let mut changes = group.changes();
        loop {
            changes.mark_unchanged();
            attempts.reset_skipped();
            {
                let snapshot = group.snapshot();
                if snapshot.unconnected.is_closed {
                    return Err(attempts.state.with_executed(super::closed()));
                }
                let is_unknown = !snapshot.workers_without(attempts.version_id).is_empty();
                match snapshot.availability(attempts.version_id, attempts.state.tried()) {
                    Availability::Available => return Ok(()),
                    Availability::Exhausted
                        if !self.wait_for_ready() || attempts.state.has_failed_worker() || is_unknown =>
                    {
                        return Err(match attempts.state.take_failure() {
                            Some(failure) if failure.kind() != ErrorKind::UnknownMethod => failure,
                            None if !is_unknown => {
                                snapshot.unconnected.error(&group.filter, self.shared().source.problem())
                            }
                            _ => attempts
                                .state
                                .with_executed(snapshot.unknown_method(attempts.version_id, &group.filter)),
                        });
                    }
                    Availability::Exhausted | Availability::Pending => {}
                }
            }
            match timeout_at(deadline, changes.changed()).await {
                // The channel can't be closed, since the sender lives as long as the client.
                Ok(Ok(()) | Err(_)) => {}
                Err(_) => {
                    let reason = group.snapshot().unconnected.reason(&group.filter, self.shared().source.problem());
                    return Err(attempts.state.with_last_peer(super::deadline_exceeded(&reason)));
                }
            }
        }
    }
}

impl Attempts<'_> {
    /// Applies the decision about an attempt. Returns the result of the call, or `None` if another attempt should be
    /// made.
    fn apply(&mut self, picked: &Picked, decision: Decision) -> Option<Result<Response, RpcError>> {
        match decision {
            Decision::Done(Ok(answer)) if answer.is_ok() || self.state.is_clean() && !answer.missed_deadline() => {
                Some(Ok(answer))
            }
            Decision::Done(Ok(answer)) => Some(self.state.refused(answer, &picked.worker)),
            Decision::Done(Err(error)) => Some(Err(self.state.with_executed(error))),
            Decision::Redispatch(error) => {
                self.on_refused(picked, error);
                None
            }
            Decision::Retry(error, answer) => {
                self.on_failure(picked, error);
                match answer {
                    _ if self.may_retry() => None,
                    Some(answer) => Some(Ok(answer)),
                    None => self.state.take_failure().map(Err),
                }
            }
        }
    }
}

/// After this time, a call that waits for a permit checks whether another worker has a free one. The interval doubles
/// after each check, so that many waiting calls need little CPU time.
const PERMIT_CHECK_INTERVAL: Duration = Duration::from_millis(20);
/// The maximum interval between these checks.
const PERMIT_CHECK_INTERVAL_MAX: Duration = Duration::from_secs(1);
