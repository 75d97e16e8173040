//! Unary calls and their attempts.
//!
//! If a call succeeds at the first attempt, this module allocates and locks nothing for it. The connection encodes the
//! arguments, once for each attempt.

use rpcnet::{
    __internal::{
        channel::{AnyRequest, Phase, Response, UnaryCall, Verdict},
        connection::silent_error,
        queue::{CallPermit, Permit, Waiter},
    },
    ErrorKind, RpcError,
};
use tokio::task::yield_now;

use super::{
    attempts::Attempts,
    channel::ClusterChannel,
    directors::is_last_refusal,
    hedge::{self, HedgeTimer},
    losses,
    retry_policy::Decision,
    worker_group::{Member, Picked},
};

impl ClusterChannel {
    /// Sends the call to a worker, and retries it at others as long as that is safe and useful.
    pub(super) async fn dispatch(
        &self,
        method: &str,
        call: &UnaryCall,
        request: AnyRequest<'_>,
    ) -> Result<Response, RpcError> {
        let method = (method, call.method_id(), call.version_id());
        let kind = self.kind_of(call.method_id(), call.deadline().saturating_duration_since(call.started_at()));
        let mut attempts = Attempts::new(self, method, kind, call.is_idempotent(), call.started_at())?;
        attempts.admit()?;
        let hedging = self.hedging(call, attempts.now);
        loop {
            if attempts.are_many() {
                yield_now().await;
            }
            let Some((picked, mut admitted)) = self.pick(&mut attempts) else {
                call.timeline().enter(Phase::Connection);
                let bytes = request.size();
                Box::pin(self.wait_for_worker(&mut attempts, Waiter::unary(call), bytes)).await?;
                continue;
            };
            if attempts.state.losses() > 0 {
                // A worker that was lost together with the previous one must not cost an attempt.
                if !Box::pin(picked.connection.answers(call.deadline())).await {
                    attempts.skip(&picked, silent_error());
                    yield_now().await;
                    continue;
                }
                attempts.refresh_clock();
            }
            let Some(permit) = picked.permit(call, admitted.as_mut()) else {
                call.timeline().enter(Phase::Permit);
                let request = &mut *request;
                let size = &mut move || request.size();
                Box::pin(self.find_permit(picked, &mut attempts, Waiter::unary(call), size)).await?;
                continue;
            };
            call.timeline().sent();
            let attempt = attempts.begin(&picked, false);
            let now = attempts.instant;
            let hedge = hedging.as_deref().map(|hedging| (hedging, HedgeTimer::new(hedging, call, now)));
            let nudge = hedge.map(|(_, timer)| timer.until);
            let mut sent = match picked.connection.send(permit, call, request, now, nudge).await {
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
            if let Some(admitted) = admitted {
                admitted.keep_for(&mut sent);
            }
            let began = attempts.now;
            let answer = match call.is_idempotent() {
                true => sent.unless_late(picked.connection.health(), call.method_id(), nudge).await,
                false => Some((&mut sent).await),
            };
            let (second, decision) = match answer {
                Some(answer) => (None, attempt.finish(answer, call.is_idempotent())),
                None => {
                    let first = (&picked, attempt, sent);
                    // This future is boxed, because few calls are late, and it is large.
                    Box::pin(hedge::call(self, &mut attempts, call, request, first, hedge)).await
                }
            };
            if let (Some((hedging, _)), Decision::Done(Ok(_))) = (hedge, &decision) {
                let now = self.shared().now();
                hedging.on_response(now, now.since(began));
            }
            let picked = second.as_ref().unwrap_or(&picked);
            if let Some(result) = attempts.apply(call, picked, decision) {
                return result.map_err(|error| picked.explain(error, call.timeline()));
            }
            call.timeline().end_attempt();
            Box::pin(losses::scatter(attempts.state.losses(), call.deadline())).await;
            attempts.refresh_clock();
        }
    }
}

impl Attempts<'_> {
    /// Applies the decision about an attempt. Returns the result of the call, or `None` if another attempt should be
    /// made.
    fn apply(&mut self, call: &UnaryCall, picked: &Picked, decision: Decision) -> Option<Result<Response, RpcError>> {
        match decision {
            Decision::Done(Ok(answer)) if answer.is_ok() || self.state.is_clean() && !answer.missed_deadline() => {
                Some(Ok(answer))
            }
            Decision::Done(Ok(answer)) => Some(self.state.refused(answer, &picked.worker)),
            Decision::Done(Err(error)) => Some(Err(self.state.with_executed(error))),
            Decision::Redispatch(error) if is_last_refusal(&error, self.state.failed().keys().len() + 1) => {
                Some(Err(self.state.named(error, &picked.worker)))
            }
            Decision::Redispatch(error) => {
                self.on_refused(picked, error);
                None
            }
            Decision::Retry(error, _) if picked.connection.can_wait_after(&error) => {
                if !self.leave_full_worker(picked, error) {
                    call.wait_for_memory();
                }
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

impl Member {
    /// Returns the part of `admitted` that the call is sent with, or a free one if the call needs no slot.
    #[inline]
    fn permit(&self, call: &UnaryCall, admitted: Option<&mut Permit>) -> Option<CallPermit<'_>> {
        match admitted {
            Some(admitted) => admitted.take_for_call(&self.connection),
            None if self.connection.has_slots_for(call.method_id()) => None,
            None => self.connection.try_acquire(),
        }
    }
}
