//! Decides whether a [`Client`](super::Client) repeats a unary call that has failed, and on whose connection.

use std::sync::Arc;

use super::{
    ManagedConnection,
    calls::{ends_connection, is_lost_worker},
};
use crate::{
    Executed, RpcError,
    call::{
        FailedAttempts, Phase, Response, UnaryCall, Verdict,
        owner::{CallOwner, needs_login},
    },
    proto,
    session::calling::Connection,
};

/// The facts about the earlier attempts of a call.
#[derive(Default)]
pub(super) struct Repetitions {
    pub(super) attempts: FailedAttempts,
    /// The user for whom the call must run. `None` while any may get it.
    pub(super) owner: Option<CallOwner>,
}

impl Repetitions {
    /// Waits for a connection of the call's owner.
    pub(super) async fn next_connection(
        &mut self,
        managed: &ManagedConnection,
        call: &UnaryCall,
    ) -> Result<Arc<Connection>, RpcError> {
        call.timeline.enter(Phase::Connection);
        let next = managed.get_for(&mut self.owner, call.started_at(), call.deadline).await;
        next.map_err(|error| call.timeline.explain(self.attempts.final_error(error), None))
    }

    /// Prepares another attempt after `error` on `connection`. Returns `false` if there must be none.
    pub(super) fn prepare_next(
        &mut self,
        managed: &ManagedConnection,
        call: &UnaryCall,
        connection: &Arc<Connection>,
        error: &RpcError,
    ) -> bool {
        if needs_login(error) && connection.was_login_refused_before(call.started_at()) {
            self.log_in_again(connection);
            true
        } else if can_wait_for_memory(connection, error) {
            self.keep_owner(managed, connection);
            call.wait_for_memory();
            true
        } else {
            self.prepare_retry(managed, call, connection, error)
        }
    }

    /// Replaces a connection whose login was refused before the call, because the credentials may have changed.
    fn log_in_again(&mut self, connection: &Connection) {
        connection.drain();
        self.owner = None;
    }

    fn keep_owner(&mut self, managed: &ManagedConnection, connection: &Arc<Connection>) {
        self.owner.get_or_insert_with(|| managed.owner_on(connection));
    }

    /// Counts an attempt that has failed. Returns whether it is safe and useful to make another one.
    fn prepare_retry(
        &mut self,
        managed: &ManagedConnection,
        call: &UnaryCall,
        connection: &Arc<Connection>,
        error: &RpcError,
    ) -> bool {
        if ends_connection(error) {
            // The connection's tasks may not have noticed yet that the connection can't be used for new calls.
            connection.drain();
        }
        self.attempts.count_loss(error);
        let has_other_path = !connection.is_open() || is_lost_worker(error);
        if !has_other_path || !self.attempts.permit(Verdict::of(error, call.idempotent)) {
            return false;
        }
        // A connection without a user decides nothing about a call that it has not run.
        if error.executed() != Executed::No || !connection.is_login_refused() {
            self.keep_owner(managed, connection);
        }
        self.attempts.record(error.executed());
        true
    }

    /// Returns the result of the whole call, whose last attempt has failed with `result`.
    pub(super) fn final_result(
        &self,
        call: &UnaryCall,
        connection: &Connection,
        result: Result<Response, RpcError>,
    ) -> Result<Response, RpcError> {
        let result = with_refusals_as_errors(result).map_err(|error| self.attempts.final_error(error));
        let response = result.map_err(|error| call.timeline.explain(error, Some(connection.remote_addr())))?;
        self.attempts.final_response(response)
    }
}

fn can_wait_for_memory(connection: &Arc<Connection>, error: &RpcError) -> bool {
    // A callback must not wait for memory, which the calls that wait for it may hold.
    connection.can_wait_after(error) && !connection.is_callback()
}

/// Converts the responses to which the client adds details of its own into errors.
pub(super) fn with_refusals_as_errors(result: Result<Response, RpcError>) -> Result<Response, RpcError> {
    use proto::Status::{DeadlineExceeded, Draining, Expired};
    match result? {
        Response { status, message, .. } if matches!(status.plain(), Draining | Expired | DeadlineExceeded) => {
            Err(RpcError::from_status(status, message.into_bytes()))
        }
        response => Ok(response),
    }
}
