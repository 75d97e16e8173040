//! The loop of attempts, and the race between concurrent attempts.

use std::{
    future::{pending, poll_fn},
    mem,
    ops::ControlFlow::{self, Break, Continue},
    pin::pin,
    sync::Arc,
    task::Poll,
};

use futures::{FutureExt, future::BoxFuture};

use super::{
    CallAttempts, Choice, Delivery, Failure, Route, Running, Timing,
    machine::Next,
    request::{Answer, Request, Sent, free_permit, poll_unless_late},
};
use crate::{
    ErrorKind, Executed, RpcError,
    call::{AnyCall, AnyRequest, Response, StreamingCall, UnaryCall},
    channel::{Halves, Pending},
    session::Connection,
    sys::{ClientRuntime, catch_up},
};

/// Makes a unary call on the route that `route` returns.
///
/// Most calls end with their first attempt, and need no wait before it. That attempt is therefore made in front of the
/// loop, whose future is large. This saves 3% of the instructions of a small call, and 4% of a cluster's.
#[doc(hidden)]
pub fn make_call<'a, R: Route + 'a>(
    runtime: ClientRuntime,
    route: impl FnOnce() -> Result<R, RpcError> + Send + 'a,
    call: &'a UnaryCall,
    message: AnyRequest<'a>,
) -> Pending<'a, Response> {
    // The future is built in its place, which saves copying it.
    let place = Box::new_uninit();
    let call = Box::write(place, async move {
        // A request that is written before the server's close is read would fail as `Executed::Maybe`.
        if runtime.may_have_paused() {
            catch_up().await;
        }
        let route = &mut route()?;
        let connection;
        let first = 'first: {
            let Some((picked, mut attempt)) = route.try_pick() else { break 'first First::Unmade };
            connection = picked;
            let connection = &connection;
            let Some(permit) = free_permit(connection, call) else {
                route.on_busy(attempt, connection);
                break 'first First::Unmade;
            };
            let Timing { now, late_at } = route.begin(&mut attempt);
            let (delivery, result) = match connection.send(permit, call, message, now, late_at).await {
                Ok(mut response) => {
                    route.on_sent(&mut attempt);
                    match poll_fn(|cx| poll_unless_late(&mut response, call, connection, late_at, cx)).await {
                        Some(Ok(response)) if response.is_ok() => {
                            route.on_success(attempt);
                            return Ok(response);
                        }
                        Some(result) => (Delivery::Sent, result.map(Answer::Response)),
                        None => {
                            break 'first First::Late(vec![Racing {
                                sent: Sent::Unary(response, late_at),
                                connection,
                                attempt,
                            }]);
                        }
                    }
                }
                Err(error) => (Delivery::Unsent, Err(error)),
            };
            First::Ended(Box::new(Ended { connection, attempt, delivery, result }))
        };
        match Box::pin(drive_after(first, route, Request::Unary(call, message))).await {
            Some(Ok(Answer::Response(response))) => Ok(response),
            Some(Err(error)) => Err(error),
            Some(Ok(Answer::Stream(_))) | None => Err(without_answer()),
        }
    });
    Box::into_pin(call)
}

/// Starts a streaming call on `route`. If the call keeps its request, also waits for the start of the response.
#[doc(hidden)]
pub fn start_stream<'a>(
    runtime: ClientRuntime,
    mut route: impl Route + 'a,
    call: &'a StreamingCall,
    first: Option<&'a [u8]>,
) -> Pending<'a, Halves> {
    Box::pin(async move {
        if runtime.may_have_paused() {
            catch_up().await;
        }
        match drive_after(First::Unmade, &mut route, Request::Streaming(call, first)).await {
            Some(Ok(Answer::Stream(halves))) => Ok(*halves),
            Some(Err(error)) => Err(error),
            Some(Ok(Answer::Response(_))) | None => Err(without_answer()),
        }
    })
}

/// The result of the whole call.
type Outcome = Result<Answer, RpcError>;

/// An attempt that runs while the route looks for another connection.
struct Racing<'c, A> {
    sent: Sent<'c>,
    connection: &'c Arc<Connection>,
    attempt: A,
}

/// An attempt that has ended.
struct Ended<'c, A> {
    connection: &'c Arc<Connection>,
    attempt: A,
    delivery: Delivery,
    result: Result<Answer, RpcError>,
}

/// The state of a call's first attempt when the loop takes over.
enum First<'c, A> {
    Unmade,
    Late(Vec<Racing<'c, A>>),
    Ended(Box<Ended<'c, A>>),
}

/// Continues a call after its `first` attempt, until it has its outcome.
async fn drive_after<'a: 'c, 'c, R: Route>(
    first: First<'c, R::Attempt>,
    route: &mut R,
    mut request: Request<'a>,
) -> Option<Outcome> {
    let attempts = &mut CallAttempts::new(route.attempts_max(), request.call().is_repeatable());
    let outcome = match first {
        First::Unmade => None,
        First::Late(racing) => {
            attempts.on_sent();
            drive_nested(route, &mut request, attempts, racing).await
        }
        First::Ended(ended) => {
            if ended.delivery == Delivery::Sent {
                attempts.on_sent();
            }
            settle(route, request.call(), attempts, *ended)
        }
    };
    match outcome {
        None => drive(route, &mut request, attempts, Vec::new()).await,
        outcome => outcome,
    }
}

/// Makes attempts until the call has its outcome.
///
/// An attempt borrows its connection from this function. So the function calls itself to continue beside that attempt,
/// and passes it on in `racing`. Such a nested call returns `None` once all of these attempts have failed.
async fn drive<'a: 'e, 'e, R: Route>(
    route: &mut R,
    request: &mut Request<'a>,
    attempts: &mut CallAttempts,
    mut racing: Vec<Racing<'e, R::Attempt>>,
) -> Option<Outcome> {
    let call = request.call();
    let is_nested = !racing.is_empty();
    'attempts: while !(is_nested && racing.is_empty()) {
        let connection;
        let ended = 'attempt: {
            let choice = match pick(route, request, attempts, &mut racing).await {
                Continue(Ok(choice)) => choice,
                Continue(Err(error)) if attempts.on_no_connection(&error) == Next::Wait => continue 'attempts,
                Continue(Err(error)) => return Some(Err(call.timeline().explain(attempts.final_error(error), None))),
                Break(ended) => break 'attempt ended,
            };
            let (admission, mut attempt);
            Choice { connection, admission, attempt } = choice;
            let connection = &connection;
            let sending = race(&mut racing, pin!(request.send(connection, admission, route, &mut attempt))).await;
            let mut sent = match sending {
                Continue(Ok(Some(sent))) => sent,
                Continue(Ok(None)) => {
                    route.on_busy(attempt, connection);
                    continue 'attempts;
                }
                Continue(Err(error)) => {
                    break 'attempt Ended { connection, attempt, delivery: Delivery::Unsent, result: Err(error) };
                }
                Break(ended) => break 'attempt ended,
            };
            attempts.on_sent();
            if racing.is_empty()
                && let Some(result) = poll_fn(|cx| sent.poll_unless_late(call, connection, cx)).await
            {
                break 'attempt Ended { connection, attempt, delivery: Delivery::Sent, result };
            }
            let mut all = mem::take(&mut racing);
            all.push(Racing { sent, connection, attempt });
            match drive_nested(route, request, attempts, all).await {
                Some(outcome) => return Some(outcome),
                None => continue 'attempts,
            }
        };
        if let Some(outcome) = settle(route, call, attempts, ended) {
            return Some(outcome);
        }
    }
    None
}

fn drive_nested<'n, 'a: 'n, R: Route>(
    route: &'n mut R,
    request: &'n mut Request<'a>,
    attempts: &'n mut CallAttempts,
    racing: Vec<Racing<'n, R::Attempt>>,
) -> BoxFuture<'n, Option<Outcome>> {
    Box::pin(drive(route, request, attempts, racing))
}

/// Waits for the connection of the next attempt, if the call may have one, or for the end of a running attempt.
async fn pick<'c, R: Route>(
    route: &mut R,
    request: &mut Request<'_>,
    attempts: &mut CallAttempts,
    racing: &mut Vec<Racing<'c, R::Attempt>>,
) -> ControlFlow<Ended<'c, R::Attempt>, Result<Choice<R::Attempt>, RpcError>> {
    let call = request.call();
    let running = Running { connections: racing.iter().map(|it| it.connection).collect(), method_id: call.method_id() };
    let size = &mut move || request.size();
    let picking = if attempts.may_start() { route.pick(size, attempts, &running) } else { Box::pin(pending()) };
    let picked = race(racing, picking).await;
    if !running.is_empty() && picked.is_continue() {
        call.timeline().end_attempt();
        if let AnyCall::Unary(call) = call {
            call.set_late();
        }
    }
    picked
}

/// Waits for `work`, unless one of the `racing` attempts ends first.
fn race<'c, A, F: Future + Unpin>(
    racing: &mut Vec<Racing<'c, A>>,
    mut work: F,
) -> impl Future<Output = ControlFlow<Ended<'c, A>, F::Output>> {
    poll_fn(move |cx| {
        for index in 0..racing.len() {
            if let Poll::Ready(result) = racing[index].sent.poll(cx) {
                let Racing { connection, attempt, .. } = racing.remove(index);
                return Poll::Ready(Break(Ended { connection, attempt, delivery: Delivery::Sent, result }));
            }
        }
        work.poll_unpin(cx).map(Continue)
    })
}

/// Reports the end of an attempt. Returns the outcome of the call, unless that continues.
fn settle<R: Route>(
    route: &mut R,
    call: AnyCall<'_>,
    attempts: &mut CallAttempts,
    Ended { connection, attempt, delivery, result }: Ended<'_, R::Attempt>,
) -> Option<Outcome> {
    let (error, response) = match result {
        Ok(Answer::Response(response)) if !response.is_ok() => {
            (response.error().unwrap_or_else(without_answer), Some(response))
        }
        Ok(answer) => {
            route.on_success(attempt);
            return Some(Ok(answer));
        }
        Err(error) => (error, None),
    };
    let mut failure = Failure { verdict: attempts.verdict(&error, delivery), error, response, delivery };
    let prospect = route.on_failure(attempt, connection, &mut failure, attempts);
    let Failure { error, response, .. } = failure;
    let continues = match attempts.on_failure(&error, delivery, prospect) {
        Next::Resend | Next::Wait => true,
        Next::Retry => route.try_retry(attempts),
        Next::End => false,
    };
    if continues {
        call.timeline().end_attempt();
        return None;
    }
    Some(match response {
        // Only the client can tell where the time was spent, and that another attempt may have run.
        Some(response) if !response.missed_deadline() && !attempts.contradicts(&error) => {
            Ok(Answer::Response(response))
        }
        _ => Err(call.timeline().explain(attempts.final_error(error), Some(connection.remote_addr()))),
    })
}

/// Returns the error for an outcome that does not fit its call, which the types cannot rule out.
#[cold]
fn without_answer() -> RpcError {
    RpcError::new(ErrorKind::Internal, Executed::Maybe, "the attempts of the call have no result: report this bug")
}
