//! Makes a [`Client`] a channel, and starts its streaming calls.

use std::sync::Arc;

use super::{Client, Status, repetitions::Repetitions};
use crate::{
    ErrorKind, RpcError,
    call::{AnyRequest, Phase, Response, StreamingCall, UnaryCall, Verdict},
    channel::{Availability, Channel, Halves, Pending, Properties, RawChannel},
    proto::Outlook,
    session::calling::{Connection, Waiter},
};

impl Channel for Client {}

impl RawChannel for Client {
    fn properties(&self) -> &Properties {
        &self.shared.properties
    }

    fn unary<'a>(&'a self, call: &'a UnaryCall, request: AnyRequest<'a>) -> Pending<'a, Response> {
        Box::pin(self.send_unary(call, request, Repetitions::default()))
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

/// Returns whether the connection of a call that has failed with `error` takes no more calls.
pub(super) fn ends_connection(error: &RpcError) -> bool {
    matches!(error.kind(), ErrorKind::Connection | ErrorKind::Draining)
        && !error.is_by_interceptor()
        && !error.is_behind_director()
}

/// Returns whether a director has lost the call's worker. It may have another one for a call on the same connection.
pub(super) fn is_lost_worker(error: &RpcError) -> bool {
    error.kind() == ErrorKind::Connection && error.is_behind_director()
}
