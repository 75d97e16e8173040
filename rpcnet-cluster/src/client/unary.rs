//! Unary calls and their attempts.
//!
//! If a call succeeds at the first attempt, this module boxes and locks nothing for it. The connection encodes the
//! arguments, once for each attempt.

use rpcnet::{
    __internal::{
        channel::{Encode, Phase, Response, UnaryCall, Verdict},
        queue::{CallPermit, Need, Room},
        timing::timeout_at,
    },
    ErrorKind, RpcError,
};
use tokio::task::yield_now;

use super::{
    attempts::Attempts,
    channel::ClusterChannel,
    hedge::{self, HedgeTimer},
    retry_policy::Decision,
    worker_group::{Availability, Member, Picked},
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
            let Some((picked, mut room)) = self.pick(&mut attempts) else {
                call.timeline().enter(Phase::Connection);
                let bytes = request.size();
                Box::pin(self.wait_for_worker(&mut attempts, Need::unary(call), bytes)).await?;
                continue;
            };
            let Some(permit) = picked.permit(call, room.as_mut()) else {
                call.timeline().enter(Phase::Permit);
                let request = &mut request;
                let size = &mut move || request.size();
                Box::pin(self.find_room(picked, &mut attempts, Need::unary(call), size)).await?;
                continue;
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
            if let Some(room) = room {
                room.keep_for(&mut sent);
            }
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

    /// Waits until a worker is available for a call that has found no worker. Its request has `bytes`.
    pub(super) async fn wait_for_worker(
        &self,
        attempts: &mut Attempts<'_>,
        need: Need,
        bytes: usize,
    ) -> Result<(), RpcError> {
        let mut place = None;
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
            if place.is_none() {
                let entered = self.shared().queue.enter(&need, bytes, false);
                place = Some(entered.map_err(|error| attempts.state.with_executed(error))?);
            }
            match timeout_at(need.starts_by, changes.changed()).await {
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

impl Member {
    /// Returns the permit in the call's `room`, or a free one if the call needs no slot.
    #[inline]
    fn permit(&self, call: &UnaryCall, room: Option<&mut Room>) -> Option<CallPermit<'_>> {
        match room {
            Some(room) => room.take_permit(&self.connection),
            None if self.connection.has_slots_for(call.method_id()) => None,
            None => self.connection.try_acquire(),
        }
    }
}
