//! Sends the calls of a [`Client`], and repeats them on its next connection.

use std::sync::Arc;

use futures::future::BoxFuture;

use super::{Client, Status};
use crate::{
    ErrorKind, Executed, RpcError,
    call::{
        AnyRequest, FailedAttempts, Phase, Response, StreamingCall, UnaryCall, Verdict,
        owner::{CallOwner, needs_login},
    },
    channel::{Availability, Channel, Halves, Pending, Properties, RawChannel, streaming::first_response},
    proto::{self, Outlook},
    session::calling::{Connection, ResponseFuture, Waiter},
    sys::runtime::Instant,
};

impl Channel for Client {}

impl RawChannel for Client {
    fn properties(&self) -> &Properties {
        &self.shared.properties
    }

    fn unary<'a>(&'a self, call: &'a UnaryCall, request: AnyRequest<'a>) -> Pending<'a, Response> {
        Box::pin(self.send_unary(call, request, FailedAttempts::default(), None))
    }

    fn streaming<'a>(&'a self, call: &'a mut StreamingCall, first: Option<&'a [u8]>) -> Pending<'a, Halves> {
        Box::pin(self.start_stream(call, first))
    }

    fn may_repeat(&self, call: &mut StreamingCall, error: &RpcError, verdict: Verdict) -> bool {
        (ends_connection(error) || is_lost_worker(error)) && call.attempts.permit(verdict)
    }

    fn availability(&self, call: &StreamingCall) -> Availability {
        let managed = &self.shared.managed;
        match managed.current() {
            Some(connection) if connection.health().outlook(call.method_id) == Outlook::Served => Availability::Now,
            Some(_) => Availability::Later,
            None if matches!(managed.status(), Status::Closed(_)) => Availability::Never,
            None => {
                managed.request();
                Availability::Later
            }
        }
    }

    fn outlook(&self, method_id: u64, _: u64) -> Outlook {
        match self.shared.managed.status() {
            Status::Ready(connection) | Status::Silent(connection, _) => connection.health().outlook(method_id),
            Status::Connecting(_) => {
                // Without keep-alive, the client would wait for a call, while calls avoid it.
                self.shared.managed.request();
                Outlook::Interrupted
            }
            Status::Down(_) | Status::Closed(_) => Outlook::Stalled,
        }
    }
}

impl Client {
    /// Starts a streaming call, on further connections if one closes meanwhile.
    async fn start_stream(&self, call: &mut StreamingCall, first: Option<&[u8]>) -> Result<Halves, RpcError> {
        loop {
            let connection =
                self.connection_of_stream(call).await.map_err(|error| call.timeline.explain(error, None))?;
            match start_on(&connection, call, first).await {
                // No request has been read yet, so this applies to any kind of call.
                Err(error) if !connection.is_open() && call.attempts.permit(Verdict::of(&error, false)) => {}
                started => {
                    return started.map_err(|error| call.timeline.explain(error, Some(connection.remote_addr())));
                }
            }
        }
    }

    /// Waits for a connection of the stream's owner.
    async fn connection_of_stream(&self, call: &StreamingCall) -> Result<Arc<Connection>, RpcError> {
        let managed = &self.shared.managed;
        if !managed.current().is_some_and(|connection| connection.is_open()) {
            call.timeline.enter(Phase::Connection);
        }
        let started_at = call.timeline.started_at();
        let mut owner = call.owner.of_connection.lock().clone();
        let connection = managed.get_for(&mut owner, started_at, call.start_deadline).await?;
        *call.owner.of_connection.lock() = owner;
        let refused = Arc::downgrade(&connection);
        let renew = move || refused.upgrade().iter().for_each(|connection| connection.drain());
        *call.owner.renewal.lock() = connection.was_login_refused_before(started_at).then(|| Box::new(renew) as _);
        Ok(connection)
    }

    /// Makes the attempts of a unary call. `owner` is `None` for a new one.
    async fn send_unary(
        &self,
        call: &UnaryCall,
        request: AnyRequest<'_>,
        mut attempts: FailedAttempts,
        mut owner: Option<CallOwner>,
    ) -> Result<Response, RpcError> {
        let managed = &self.shared.managed;
        let mut current = managed.current().filter(|_| owner.is_none());
        // If the call does not have to wait, its start time is used as the current time, which saves reading the clock.
        let mut now = (current.is_some() && attempts.is_empty()).then(|| call.started_at());
        loop {
            let connection = match current.take() {
                Some(connection) => connection,
                None => {
                    call.timeline.enter(Phase::Connection);
                    let next = Box::pin(managed.get_for(&mut owner, call.started_at(), call.deadline)).await;
                    next.map_err(|error| call.timeline.explain(attempts.final_error(error), None))?
                }
            };
            let result = match send(&connection, call, request, now.take()).await {
                Ok(mut sent) if call.idempotent => {
                    match sent.unless_late(connection.health(), call.method_id, None).await {
                        Some(result) => result,
                        None => match self.race(call, request, &connection, sent, attempts).await {
                            Race::NotNeeded(result) => result,
                            Race::Ended(result) => return result,
                        },
                    }
                }
                Ok(sent) => sent.await,
                Err(error) => Err(error),
            };
            let error = match &result {
                Ok(response) if response.is_ok() => return result,
                Ok(response) => response.error(),
                Err(error) => Some(error.clone()),
            };
            let Some(error) = error else { return result };
            if needs_login(&error) && connection.was_login_refused_before(call.started_at()) {
                connection.drain();
                owner = None;
                call.timeline.end_attempt();
                continue;
            }
            // A callback must not wait for memory, which the calls that wait for it may hold.
            if connection.can_wait_after(&error) && !connection.is_callback() {
                owner.get_or_insert_with(|| managed.owner_on(&connection));
                call.wait_for_memory();
                call.timeline.end_attempt();
                continue;
            }
            if ends_connection(&error) {
                // The connection's tasks may not have noticed yet that the connection can't be used for new calls.
                connection.drain();
            }
            attempts.count_loss(&error);
            let has_other_path = !connection.is_open() || is_lost_worker(&error);
            if !has_other_path || !attempts.permit(Verdict::of(&error, call.idempotent)) {
                let result = with_refusals_as_errors(result).map_err(|error| attempts.final_error(error));
                let result = result.map_err(|error| call.timeline.explain(error, Some(connection.remote_addr())));
                return attempts.final_response(result?);
            }
            // A connection without a user decides nothing about a call that it has not run.
            if error.executed() != Executed::No || !connection.is_login_refused() {
                owner.get_or_insert_with(|| managed.owner_on(&connection));
            }
            attempts.record(error.executed());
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
            let result = first_response(first, self.send_unary(call, request, attempts, Some(owner))).await;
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

/// Starts one attempt of a streaming call on `connection`.
async fn start_on(
    connection: &Arc<Connection>,
    call: &mut StreamingCall,
    first: Option<&[u8]>,
) -> Result<Halves, RpcError> {
    if call.ticket().is_some() && Box::pin(connection.has_slot_of(call)).await {
        return Box::pin(connection.start_in_own_slot(call, first)).await;
    }
    let permit = if connection.has_slots_for(call.method_id) {
        call.timeline.enter(Phase::Permit);
        let size = &mut || first.map_or(0, <[u8]>::len);
        let admitted = Box::pin(connection.admit(Waiter::streaming(call), size)).await?;
        admitted.into_stream_permit().ok_or_else(|| connection.rejection_error())?
    } else if let Some(permit) = connection.try_acquire_stream() {
        permit
    } else {
        call.timeline.enter(Phase::Permit);
        connection.acquire_stream(call.start_deadline).await?
    };
    connection.start_streaming(permit, call, first).await
}

/// Sends one attempt of a call over `connection`.
async fn send<'a>(
    connection: &'a Arc<Connection>,
    call: &'a UnaryCall,
    request: AnyRequest<'_>,
    now: Option<Instant>,
) -> Result<ResponseFuture<'a>, RpcError> {
    let mut admitted = None;
    let (permit, now) = if connection.has_slots_for(call.method_id) {
        call.timeline.enter(Phase::Permit);
        let measured = &mut *request;
        // The future is boxed, so that other calls stay small.
        let permit = Box::pin(connection.admit(Waiter::unary(call), &mut move || measured.size())).await?;
        (admitted.insert(permit).take_for_call(connection).ok_or_else(|| connection.rejection_error())?, None)
    } else if let Some(permit) = connection.try_acquire() {
        (permit, now)
    } else {
        // A `Queue` would let the methods take turns. Programs rely on the order of their calls.
        call.timeline.enter(Phase::Permit);
        (connection.acquire(call.deadline).await?, None)
    };
    let now = now.unwrap_or_else(|| call.timeline.enter(Phase::Response));
    let mut sent = connection.send(permit, call, request, now, None).await;
    if let (Some(admitted), Ok(sent)) = (admitted, &mut sent) {
        admitted.keep_for(sent);
    }
    sent
}

/// Returns whether the connection of a call that has failed with `error` takes no more calls.
fn ends_connection(error: &RpcError) -> bool {
    matches!(error.kind(), ErrorKind::Connection | ErrorKind::Draining)
        && !error.is_by_interceptor()
        && !error.is_behind_director()
}

/// Returns whether a director has lost the call's worker. It may have another one for a call on the same connection.
fn is_lost_worker(error: &RpcError) -> bool {
    error.kind() == ErrorKind::Connection && error.is_behind_director()
}

/// Converts the responses to which the client adds details of its own into errors.
fn with_refusals_as_errors(result: Result<Response, RpcError>) -> Result<Response, RpcError> {
    use proto::Status::{DeadlineExceeded, Draining, Expired};
    match result? {
        Response { status, message, .. } if matches!(status.plain(), Draining | Expired | DeadlineExceeded) => {
            Err(RpcError::from_status(status, message.into_bytes()))
        }
        response => Ok(response),
    }
}
