//! Makes the attempts of a [`Client`]'s unary call.

use std::sync::Arc;

use futures::future::BoxFuture;

use super::{
    Client,
    repetitions::{Repetitions, with_refusals_as_errors},
};
use crate::{
    Executed, RpcError,
    call::{AnyRequest, FailedAttempts, Phase, Response, UnaryCall, Verdict},
    channel::streaming::first_response,
    session::calling::{Connection, ResponseFuture, Waiter},
    sys::runtime::Instant,
};

impl Client {
    /// Makes attempts until one succeeds, or `repetitions` permits no other.
    pub(super) async fn send_unary(
        &self,
        call: &UnaryCall,
        request: AnyRequest<'_>,
        mut repetitions: Repetitions,
    ) -> Result<Response, RpcError> {
        let managed = &self.shared.managed;
        let mut current = managed.current().filter(|_| repetitions.owner.is_none());
        // If the call does not have to wait, its start time is used as the current time, which saves reading the clock.
        let mut now = (current.is_some() && repetitions.attempts.is_empty()).then(|| call.started_at());
        loop {
            let connection = match current.take() {
                Some(connection) => connection,
                None => Box::pin(repetitions.next_connection(managed, call)).await?,
            };
            let result = match send(&connection, call, request, now.take()).await {
                Ok(mut sent) if call.idempotent => {
                    match sent.unless_late(connection.health(), call.method_id, None).await {
                        Some(result) => result,
                        None => match self.race(call, request, &connection, sent, repetitions.attempts).await {
                            Race::NotNeeded(result) => result,
                            Race::Ended(result) => return result,
                        },
                    }
                }
                Ok(sent) => sent.await,
                Err(error) => Err(error),
            };
            let Some(error) = error_of(&result) else { return result };
            if !repetitions.prepare_next(managed, call, &connection, &error) {
                return repetitions.final_result(call, &connection, result);
            }
            call.timeline.end_attempt();
        }
    }

    /// Waits for the response of an overdue server to an idempotent call. If a new connection replaces the silent one,
    /// the call also starts there.
    fn race<'a>(
        &'a self,
        call: &'a UnaryCall,
        request: AnyRequest<'a>,
        connection: &'a Connection,
        mut first: ResponseFuture<'a>,
        mut attempts: FailedAttempts,
    ) -> BoxFuture<'a, Race> {
        Box::pin(async move {
            tokio::select! {
                biased;
                result = &mut first => return Race::NotNeeded(result),
                () = self.replacement_of(connection) => {}
            }
            if !attempts.permit(Verdict::Retry) {
                return Race::NotNeeded(first.await);
            }
            attempts.record(Executed::Maybe);
            call.timeline.end_attempt();
            let first = async { attempts.final_response(with_refusals_as_errors(first.await)?) };
            let owner = self.shared.managed.owner_on(connection);
            let result =
                first_response(first, self.send_unary(call, request, Repetitions { attempts, owner: Some(owner) }))
                    .await;
            Race::Ended(result.map_err(|error| call.timeline.explain(error, Some(connection.remote_addr()))))
        })
    }

    /// Waits until `connection` is overdue, and another one is ready.
    async fn replacement_of(&self, connection: &Connection) {
        let health = connection.health();
        health.closed().await;
        loop {
            health.overdue().await;
            if self.wait_for_connection(|_| {}).await.is_none() {
                return std::future::pending().await;
            }
            if health.is_overdue() {
                return;
            }
        }
    }
}

/// The outcome of [`Client::race`].
enum Race {
    /// The first attempt has ended with this result, and there was no second one.
    NotNeeded(Result<Response, RpcError>),
    /// The call has this result.
    Ended(Result<Response, RpcError>),
}

/// Sends one attempt of a call over `connection`.
async fn send<'a>(
    connection: &'a Arc<Connection>,
    call: &'a UnaryCall,
    request: AnyRequest<'_>,
    now: Option<Instant>,
) -> Result<ResponseFuture<'a>, RpcError> {
    let (mut admitted, mut stopwatch) = (None, None);
    let (permit, now) = if connection.has_slots_for(call.method_id) {
        call.timeline.enter(Phase::Permit);
        let measured = &mut *request;
        // The future is boxed, so that other calls stay small.
        let permit = Box::pin(connection.admit(Waiter::unary(call), &mut move || measured.size())).await?;
        (admitted.insert(permit).take_for_call(connection).ok_or_else(|| connection.rejection_error())?, None)
    } else if let Some(permit) = connection.try_acquire() {
        (permit, now)
    } else {
        call.timeline.enter(Phase::Permit);
        let permit;
        (permit, stopwatch) = Box::pin(connection.acquire_measured(call)).await?;
        (permit, None)
    };
    let now = now.unwrap_or_else(|| call.timeline.enter(Phase::Response));
    let mut sent = connection.send(permit, call, request, now, None).await;
    if let (Some(admitted), Ok(sent)) = (admitted, &mut sent) {
        admitted.keep_for(sent);
    }
    if let (Some(stopwatch), Ok(sent)) = (stopwatch, &mut sent) {
        sent.measure(stopwatch);
    }
    sent
}

#[inline]
fn error_of(result: &Result<Response, RpcError>) -> Option<RpcError> {
    match result {
        Ok(response) if response.is_ok() => None,
        Ok(response) => response.error(),
        Err(error) => Some(error.clone()),
    }
}
