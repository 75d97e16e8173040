//! A second attempt of an idempotent call, while the first one is slow or its worker is overdue. The first response
//! counts, and the other attempt is cancelled (Dean and Barroso, "The tail at scale", 2013).

use std::{pin::pin, time::Duration};

use futures::future::{Either, select};
use rpcnet::{
    __internal::{
        channel::{AnyRequest, Response, UnaryCall, race},
        connection::ResponseFuture,
        queue::{Permit, Waiter},
        timing::timeout,
    },
    ErrorKind, Executed, RpcError,
};
use tokio::time::Instant;

use super::{
    attempts::{Attempt, Attempts},
    channel::ClusterChannel,
    retry_policy::Decision,
    worker_group::Picked,
};
use crate::balance::Hedging;

/// Determines when to consider a hedged attempt.
#[derive(Clone, Copy)]
pub(super) struct HedgeTimer {
    began: Instant,
    /// The time that was left for the call when the attempt began.
    within: Duration,
    pub(super) until: Instant,
}

impl HedgeTimer {
    /// Creates the timer for an attempt that begins at `now`.
    pub(super) fn new(hedging: &Hedging, call: &UnaryCall, now: Instant) -> Self {
        let within = call.deadline().saturating_duration_since(now);
        Self { began: now, within, until: now + hedging.next_check_age(Duration::ZERO, within) }
    }

    /// Returns the time of the next check.
    fn next(self, hedging: &Hedging) -> Instant {
        self.began + hedging.next_check_age(self.began.elapsed(), self.within)
    }
}

/// Sends a second attempt beside the first one, which is late. If one of them fails in a way that can be retried, the
/// result of the other attempt is used.
///
/// Returns the decision, and the second worker if the decision is based on its response.
pub(super) async fn call<'a>(
    channel: &'a ClusterChannel,
    attempts: &mut Attempts<'a>,
    call: &UnaryCall,
    request: AnyRequest<'_>,
    first: (&Picked, Attempt<'_>, ResponseFuture<'_>),
    hedge: Option<(&Hedging, HedgeTimer)>,
) -> (Option<Picked>, Decision) {
    let (first, attempt, mut sent) = first;
    let health = first.connection.health();
    loop {
        let is_overdue = health.is_stalled(call.method_id());
        let mut replacement = attempts.group.snapshot().replacement_of(first).filter(|_| is_overdue);
        attempts.refresh_clock();
        let mut found_busy_worker = false;
        while attempts.has_attempts_left()
            && let Some((second, admitted)) = channel.pick(attempts).or_else(|| Some((replacement.take()?, None)))
        {
            // One director without workers is as good as another, as long as it answers.
            if second.lacks_workers(call.method_id()) && !health.is_overdue() {
                break;
            }
            // The only further attempt must not go to a worker that was lost together with the first one.
            if is_overdue {
                let answers = match unless_ready(second.connection.answers(call.deadline()), &mut sent).await {
                    Ok(answers) => answers,
                    Err(answer) => return (None, attempt.finish(answer, IDEMPOTENT)),
                };
                if !answers {
                    break;
                }
                attempts.refresh_clock();
            }
            // Leaving an overdue worker adds no load to the others, and so needs no permit.
            let permit = match hedge {
                _ if is_overdue => None,
                // Each director would make all attempts of the call. It can hedge among its workers instead.
                _ if health.is_director() || second.connection.health().is_director() => break,
                Some((hedging, HedgeTimer { began, within, .. })) => match attempts.may_hedge(hedging, began, within) {
                    Some(permit) => Some((hedging, permit)),
                    None => break,
                },
                None => break,
            };
            let refund = || permit.map(|(hedging, permit)| hedging.refund(permit));
            // The first response may arrive while the second attempt's interceptors wait, for example for a token.
            let begun = match unless_ready(begin(attempts, call, request, &second, admitted), &mut sent).await {
                Ok(Ok((other, other_sent))) => (&second, other, other_sent),
                Err(answer) => {
                    refund();
                    return (None, attempt.finish(answer, IDEMPOTENT));
                }
                Ok(Err(reason)) => {
                    refund();
                    found_busy_worker |= reason.kind() == ErrorKind::Overloaded;
                    attempts.skip(&second, reason);
                    if !attempts.state.tried().contains(&first.worker) {
                        // The list of skipped workers was full, so the first attempt's worker was dropped from it and
                        // could be picked again.
                        break;
                    }
                    continue;
                }
            };
            let (side, decision) = first_decision(attempts, (first, attempt, sent), begun).await;
            return ((side == Side::Second).then_some(second), decision);
        }
        // Other workers may have capacity later, while the first attempt is still in progress.
        attempts.state.reset_skipped_except(&first.worker);
        if is_overdue && found_busy_worker {
            // While other calls wait, only a call in their line gets a permit.
            let waited =
                unless_ready(channel.wait_in_line(attempts, &Waiter::unary(call).with_alternative()), &mut sent).await;
            match waited {
                Err(answer) => return (None, attempt.finish(answer, IDEMPOTENT)),
                Ok(_) if attempts.next.is_some() => continue,
                Ok(_) => {}
            }
        }
        let answer = match is_overdue {
            true => timeout(OVERDUE_CHECK_INTERVAL, &mut sent).await.ok(),
            false => {
                sent.unless_late_with_timer(health, call.method_id(), hedge.map(|(hedging, timer)| timer.next(hedging)))
                    .await
            }
        };
        if let Some(answer) = answer {
            return (None, attempt.finish(answer, IDEMPOTENT));
        }
    }
}

/// Only idempotent calls get a second attempt.
const IDEMPOTENT: bool = true;

/// How often a call whose worker is overdue checks for another one.
const OVERDUE_CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// Returns the output of `work`, or the output of `first` as an error if `first` completes earlier.
async fn unless_ready<T, F: Future + Unpin>(work: impl Future<Output = T>, first: F) -> Result<T, F::Output> {
    match select(pin!(work), first).await {
        Either::Left((output, _)) => Ok(output),
        Either::Right((output, _)) => Err(output),
    }
}

/// One of two attempts.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Side {
    First,
    Second,
}

/// Waits until one of two attempts ends the call, or both have failed. Returns how the call continues, and on which
/// attempt this is based.
async fn first_decision(
    attempts: &mut Attempts<'_>,
    (first, attempt, sent): (&Picked, Attempt<'_>, ResponseFuture<'_>),
    (second, other, other_sent): (&Picked, Attempt<'_>, ResponseFuture<'_>),
) -> (Side, Decision) {
    let of_first = async { (Side::First, attempt.finish(sent.await, IDEMPOTENT)) };
    let of_second = async { (Side::Second, other.finish(other_sent.await, IDEMPOTENT)) };
    let settle = |(side, decision)| {
        let picked = if side == Side::First { first } else { second };
        Some((side, is_over(attempts, picked, decision)?))
    };
    race(of_first, of_second, settle).await
}

/// Sends the second attempt, unless the connection is closed, overloaded or at its concurrency limit.
async fn begin<'a, 'p>(
    attempts: &mut Attempts<'a>,
    call: &'p UnaryCall,
    request: AnyRequest<'_>,
    picked: &'p Picked,
    admitted: Option<Permit>,
) -> Result<(Attempt<'p>, ResponseFuture<'p>), RpcError>
where
    'a: 'p,
{
    let connection = &picked.connection;
    let refusal = || connection.rejection().unwrap_or_else(|| super::at_capacity(picked.worker.id()));
    let mut admitted = admitted.or_else(|| connection.try_admit(&Waiter::unary(call))).ok_or_else(refusal)?;
    let permit = admitted.take_for_call(connection).ok_or_else(refusal)?;
    let attempt = attempts.begin(picked, true);
    call.set_late();
    call.timeline().end_attempt();
    match connection.send(permit, call, request, attempts.instant, None).await {
        Ok(mut sent) => {
            admitted.keep_for(&mut sent);
            Ok((attempt, sent))
        }
        Err(error) => {
            attempts.withdraw(attempt);
            Err(error)
        }
    }
}

/// Returns `decision` if it ends the call. The caller then cancels the other attempt. Otherwise records the failure and
/// returns `None`.
fn is_over(attempts: &mut Attempts<'_>, picked: &Picked, decision: Decision) -> Option<Decision> {
    match decision {
        Decision::Done(Ok(answer)) if answer.is_ok() => Some(Decision::Done(Ok(answer))),
        // The other worker may have accepted the call.
        Decision::Done(Ok(answer)) if is_refusal(&answer) => {
            attempts.on_failure(picked, answer.error()?);
            None
        }
        Decision::Done(_) => {
            attempts.state.on_abandoned();
            Some(decision)
        }
        Decision::Redispatch(error) => {
            attempts.on_refused(picked, error);
            None
        }
        Decision::Retry(error, _) => {
            attempts.on_failure(picked, error);
            None
        }
    }
}

fn is_refusal(answer: &Response) -> bool {
    !answer.missed_deadline() && answer.error().is_some_and(|error| error.executed() == Executed::No)
}
