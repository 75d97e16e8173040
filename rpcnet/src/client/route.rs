//! The route of a [`Client`](super::Client)'s calls. It has one target, and keeps each call with its user.

use std::{
    mem,
    sync::{Arc, Weak},
};

use super::ManagedConnection;
use crate::{
    ErrorKind, Executed, RpcError,
    call::{AnyCall, CallOwner, Phase, StreamingCall, Verdict, needs_login},
    channel::Pending,
    client::attempts::{Admission, CallAttempts, Choice, Failure, Prospect, RequestSize, Route, Running, Timing},
    session::Connection,
    wire::{Outlook, Status},
};

/// A request that crashes its server must not do so forever. Resends need no limit, because each one needs a new
/// connection, and the backoff limits how often connections are opened.
const ATTEMPTS_MAX: u32 = 3;

/// The way of one call to its server.
pub(super) struct ServerRoute<'a> {
    managed: &'a ManagedConnection,
    call: AnyCall<'a>,
    stage: Stage,
    /// The connection that has failed the call and stayed open. It gets no further attempt.
    failed_on: Weak<Connection>,
    /// The user that owns a unary call. `None` while the call may run as any user.
    owner: Option<CallOwner>,
}

enum Stage {
    /// The call has got the current connection without a wait.
    Undelayed,
    /// This connection has had no free permit.
    Busy(Arc<Connection>),
    Delayed,
}

impl<'a> ServerRoute<'a> {
    #[inline]
    pub(super) fn new(managed: &'a ManagedConnection, call: AnyCall<'a>) -> Self {
        Self { managed, call, stage: Stage::Delayed, failed_on: Weak::new(), owner: None }
    }

    /// Waits for a connection of the call's owner, and for a permit if it had none free.
    async fn next_connection(&mut self, size: RequestSize<'_>) -> Result<Choice<()>, RpcError> {
        if let Stage::Busy(connection) = mem::replace(&mut self.stage, Stage::Delayed) {
            self.call.timeline().enter(Phase::Permit);
            match connection.wait_for_permit(self.call, size).await {
                Ok(permit) => return Ok(Choice { connection, admission: Admission::Reserved(permit), attempt: () }),
                Err(error) if connection.is_open() || Verdict::of(&error, false) == Verdict::Fail => {
                    return Err(self.call.timeline().explain(error, Some(connection.remote_addr())));
                }
                Err(error) => self.keep_owner_after(&connection, &error),
            }
        }
        if !self.managed.current().is_some_and(|connection| connection.is_open()) {
            self.call.timeline().enter(Phase::Connection);
        }
        let mut admission = Admission::IfFree;
        let connection = match self.call {
            AnyCall::Unary(call) => self.managed.get_for(&mut self.owner, call.started_at(), call.deadline).await?,
            AnyCall::Streaming(call) => {
                let connection = connection_of_stream(self.managed, call).await?;
                if call.ticket().is_some() && connection.has_slot_of(call).await {
                    admission = Admission::OwnSlot;
                }
                connection
            }
        };
        Ok(Choice { connection, admission, attempt: () })
    }

    /// Waits until all running attempts are stalled, and a new connection serves the method.
    async fn wait_for_replacement(&self, running: &Running<'_>) {
        let has_failed = |connection: &Arc<Connection>| self.failed_on.as_ptr() == Arc::as_ptr(connection);
        let serves =
            |it: Arc<Connection>| it.health().outlook(self.call.method_id()) == Outlook::Served && !has_failed(&it);
        loop {
            running.stalled().await;
            let changed = self.managed.next_change();
            if self.managed.current().is_some_and(serves) && running.are_stalled() {
                return;
            }
            changed.await;
        }
    }

    fn keep_owner(&mut self, connection: &Connection) {
        self.owner.get_or_insert_with(|| self.managed.owner_on(connection));
    }

    fn keep_owner_after(&mut self, connection: &Connection, error: &RpcError) {
        // A connection without a user decides nothing about a call that it has not run.
        if error.executed() != Executed::No || !connection.is_login_refused() {
            self.keep_owner(connection);
        }
    }

    /// Removes the cause of a refusal if it is an outdated login or full memory. Returns whether it was.
    fn mend(&mut self, connection: &Connection, error: &RpcError) -> bool {
        match self.call {
            AnyCall::Streaming(call) => return call.renew_login(error),
            // The credentials may have changed since the login was refused.
            AnyCall::Unary(call) if needs_login(error) && connection.was_login_refused_before(call.started_at()) => {
                connection.drain();
                self.owner = None;
            }
            AnyCall::Unary(call) if connection.can_wait_after(error) => {
                self.keep_owner(connection);
                AnyCall::Unary(call).wait_for_memory();
            }
            AnyCall::Unary(_) => return false,
        }
        true
    }
}

impl Route for ServerRoute<'_> {
    type Attempt = ();

    fn attempts_max(&self) -> u32 {
        ATTEMPTS_MAX
    }

    #[inline]
    fn try_pick(&mut self) -> Option<(Arc<Connection>, ())> {
        let connection = self.managed.current()?;
        self.stage = Stage::Undelayed;
        Some((connection, ()))
    }

    fn pick<'p>(
        &'p mut self,
        size: RequestSize<'p>,
        _: &'p mut CallAttempts,
        running: &'p Running<'p>,
    ) -> Pending<'p, Choice<()>> {
        Box::pin(async move {
            if let Some(first) = running.connections().first() {
                self.wait_for_replacement(running).await;
                self.keep_owner(first);
                self.call.timeline().end_attempt();
            }
            self.next_connection(size).await
        })
    }

    fn on_busy(&mut self, (): (), connection: &Arc<Connection>) {
        self.stage = Stage::Busy(Arc::clone(connection));
    }

    #[inline]
    fn begin(&mut self, (): &mut ()) -> Timing {
        let timeline = self.call.timeline();
        let now = match (&self.stage, self.call) {
            // This saves reading the clock. A stream reads it later.
            (Stage::Undelayed, _) | (_, AnyCall::Streaming(_)) => timeline.started_at(),
            _ => timeline.enter(Phase::Response),
        };
        Timing { now, late_at: None }
    }

    fn on_failure(
        &mut self,
        (): (),
        connection: &Arc<Connection>,
        failure: &mut Failure,
        _: &CallAttempts,
    ) -> Prospect {
        let error = &failure.error;
        self.stage = Stage::Delayed;
        if self.mend(connection, error) {
            return Prospect::Mended;
        }
        if ends_connection(error) {
            // The connection's tasks may not have noticed yet that the connection can't be used for new calls.
            connection.drain();
        }
        failure.response.take_if(|response| response.status.plain() == Status::Draining);
        if connection.is_open() && !is_lost_worker(error) {
            self.failed_on = Arc::downgrade(connection);
        }
        if self.failed_on.upgrade().is_some_and(|failed| failed.is_open()) {
            return Prospect::Nowhere;
        }
        self.keep_owner_after(connection, error);
        match self.call {
            // A stream that has started outlasts failed calls.
            AnyCall::Streaming(call) if call.is_resumption() => Prospect::Excused,
            _ => Prospect::Elsewhere,
        }
    }
}

/// Waits for a connection of the stream's owner.
async fn connection_of_stream(managed: &ManagedConnection, call: &StreamingCall) -> Result<Arc<Connection>, RpcError> {
    let started_at = call.timeline.started_at();
    let mut owner = call.owner.of_connection.lock().clone();
    let connection = managed.get_for(&mut owner, started_at, call.start_deadline).await?;
    *call.owner.of_connection.lock() = owner;
    let refused = Arc::downgrade(&connection);
    let renew = move || refused.upgrade().iter().for_each(|connection| connection.drain());
    *call.owner.renewal.lock() = connection.was_login_refused_before(started_at).then(|| Box::new(renew) as _);
    Ok(connection)
}

/// Returns whether the connection of a call that has failed with `error` takes no more calls.
fn ends_connection(error: &RpcError) -> bool {
    matches!(error.kind(), ErrorKind::Connection | ErrorKind::Draining)
        && !error.is_by_interceptor()
        && !error.is_behind_director()
        && !error.is_superseded()
}

/// Returns whether a director has lost the call's worker. It may have another one for a call on the same connection.
fn is_lost_worker(error: &RpcError) -> bool {
    error.kind() == ErrorKind::Connection && error.is_behind_director()
}
