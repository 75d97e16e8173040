//! Starts streaming calls.

use std::{borrow::Cow, net::SocketAddr, sync::Arc};

use futures::future::{BoxFuture, OptionFuture};
use tokio::sync::{OwnedSemaphorePermit, SetOnce};

use super::{
    Connection, ConnectionHealth, admission::Lease, duplex::ResponseMemory, permits::CountedStream, stream_head,
};
use crate::{
    ErrorKind, RpcError,
    call::{Phase, StreamOwner, StreamingCall, TICKET_ONLY, expired_unsent, ticket_in},
    channel::{RequestSink, ResponseReceiver, ResponseSource, StreamConnection, StreamHealth},
    interceptors::{Call, ended_by_interceptor},
    reflection::internal::Check,
    sys::Instant,
    wire::{Fields, Status, StreamKind},
};

/// The permission to make one streaming call. Released when it is dropped.
pub struct StreamPermit {
    _permit: OwnedSemaphorePermit,
    _open: CountedStream,
    lease: Option<Box<Lease>>,
    /// Whether the call may only take over the slot that its ticket names.
    is_for_own_slot: bool,
}

impl StreamPermit {
    pub(super) fn in_own_slot(self, lease: Option<Lease>) -> Self {
        Self { is_for_own_slot: true, ..self.with_lease(lease) }
    }

    pub(super) fn with_lease(self, lease: Option<Lease>) -> Self {
        Self { lease: lease.map(Box::new), ..self }
    }
}

impl Connection {
    /// Returns a permit for a streaming call if one is free.
    pub fn try_acquire_stream(&self) -> Option<StreamPermit> {
        self.admit_stream(self.stream_permits.try_streaming()?)
    }

    /// Turns a permit of the semaphore into a permit for a streaming call. Returns `None` if the connection accepts no
    /// more calls.
    fn admit_stream(&self, permit: OwnedSemaphorePermit) -> Option<StreamPermit> {
        (!self.shared.permits.is_closed()).then(|| StreamPermit {
            _permit: permit,
            _open: self.shared.permits.begin_stream(),
            lease: None,
            is_for_own_slot: false,
        })
    }

    /// Waits for a permit without a deadline. Returns `None` if the connection accepts no more calls.
    pub(super) async fn next_stream_permit(&self) -> Option<StreamPermit> {
        tokio::select! {
            permit = self.stream_permits.streaming() => self.admit_stream(permit),
            () = self.shared.permits.closed() => None,
        }
    }

    /// Waits for a permit for a streaming call. Callers get permits in order of arrival.
    ///
    /// # Errors
    ///
    /// Returns the same errors as [`Connection::acquire`].
    pub async fn acquire_stream(&self, deadline: Instant) -> Result<StreamPermit, RpcError> {
        let permit = self.unless_closed(deadline, self.unless_callback(self.stream_permits.streaming())).await;
        let permit = permit.map_err(|error| match error.kind() {
            ErrorKind::DeadlineExceeded => self.stream_permits.exhausted(),
            _ => error,
        })??;
        self.admit_stream(permit).ok_or_else(|| self.rejection_error())
    }

    /// Starts a streaming call. `first` is its first message, if it has one. Nothing is sent before the sink is
    /// flushed.
    ///
    /// # Errors
    ///
    /// Returns the same errors as [`Connection::send`].
    pub(crate) async fn start_streaming(
        self: &Arc<Self>,
        mut permit: StreamPermit,
        call: &StreamingCall,
        first: Option<&[u8]>,
    ) -> Result<(RequestSink, ResponseReceiver), RpcError> {
        self.check_request_size(first.map_or(0, <[u8]>::len))?;
        let (mut lease, is_for_own_slot) = (permit.lease.take(), permit.is_for_own_slot);
        let permit = match self.check_schema(call.schema, call.method_id) {
            Check::Passed => permit,
            Check::Refused(reason) => return Err(refusal_error(reason)),
            Check::Pending(comparison) => {
                drop(permit);
                call.timeline.enter(Phase::Connection);
                let waited = self.compared(comparison, call.method_id, call.start_deadline);
                if let Some(reason) = waited.await? {
                    return Err(refusal_error(reason));
                }
                self.acquire_stream(call.start_deadline).await?
            }
        };
        let (receive, send) = self.open_stream(call.start_deadline).await?;
        let attempt = match &call.interceptors {
            None => None,
            Some(interceptors) => {
                call.timeline.enter(Phase::Interceptors);
                let seen = Call::streaming(call).into_attempt(&call.intercepted_attempts, self.worker.get());
                match interceptors.start(seen, Some(self.remote_addr()), call.start_deadline).await {
                    Ok(attempt) => Some(attempt),
                    Err(result) => {
                        return Err(result.map_or_else(|error| error, |response| ended_by_interceptor(&response)));
                    }
                }
            }
        };
        let mut metadata = Cow::Borrowed(attempt.as_ref().map_or(&call.metadata, |attempt| &attempt.metadata));
        if is_for_own_slot && ticket_in(&metadata).is_some() {
            metadata.to_mut().insert(TICKET_ONLY, "")?;
        }
        let fields = self.request_fields(
            call.schema,
            &metadata,
            call.encoding,
            (call.is_forwarded, call.forwarded_user.clone()),
        )?;
        call.timeline.sent();
        let time_left_ms = call.time_left_ms().ok_or_else(expired_unsent)?;
        let encoding = fields.encoding;
        let (credit, flow) = self.shared.credit.of_responses(send.id(), self.shared.share.as_ref());
        let is_free_to_move = self.worker.get().is_some() && !is_for_own_slot && !self.is_callback();
        let has_alternative = is_free_to_move && call.avoids_full_servers();
        let head = stream_head(
            StreamKind::Streaming,
            time_left_ms,
            call.method_id,
            Fields { flow, depth: call.depth, pacing: call.pacing, has_alternative, ..fields },
        );
        let packets_sent = self.shared.carrier.path().sent();
        let memory = ResponseMemory::new(self.shared.share.as_ref());
        if let Some(lease) = &mut lease {
            lease.on_sent();
        }
        let guard = StreamGuard {
            connection: Arc::clone(self),
            method_id: call.method_id,
            owner: Some(Arc::clone(&call.owner)),
            packets_sent,
            memory,
            lease,
            _permit: permit,
        };
        let source = ResponseSource::Stream { stream: receive, credit, connection: Box::new(guard) };
        let receiver = ResponseReceiver::new(source, self.shared.response_bytes_max).with_attempt(attempt);
        let sink = RequestSink::on_stream(
            (send, self.shared.credit.of_requests(call, self.shared.carrier.send_buffer_bytes())),
            (head.into(), first),
            encoding,
            self.request_bytes_max,
            Arc::clone(&self.stream_permits.undelivered),
        );
        Ok((sink, receiver))
    }
}

/// Returns the error for a streaming call that the client refuses to send.
fn refusal_error(reason: &str) -> RpcError {
    RpcError::from_status(Status::UnknownMethod, reason.to_owned().into())
}

/// Holds the connection and the permit of a streaming call until the call ends.
struct StreamGuard {
    connection: Arc<Connection>,
    method_id: u64,
    /// The value of [`Path::sent`](crate::carrier::Path::sent) when the stream was opened.
    packets_sent: u32,
    memory: ResponseMemory,
    /// `None` once the call has ended.
    owner: Option<Arc<StreamOwner>>,
    _permit: StreamPermit,
    lease: Option<Box<Lease>>,
}

impl Drop for StreamGuard {
    fn drop(&mut self) {
        if self.owner.as_ref().is_some_and(|owner| owner.ticket.lock().is_some()) {
            self.connection.outlast_cancellation();
        }
    }
}

impl StreamConnection for StreamGuard {
    fn remote_addr(&self) -> SocketAddr {
        self.connection.remote_addr()
    }

    fn on_end(&mut self, status: Status) {
        self.owner = None;
        // The connection is drained here, because the server's go-away frame may arrive later than this response.
        if status == Status::Draining {
            self.connection.drain();
        }
        if let Some(lease) = self.lease.take() {
            lease.end(status);
        }
    }

    fn health(&self) -> Arc<dyn StreamHealth> {
        let left = self.connection.via.as_ref().map(|via| Arc::clone(&via.left));
        Arc::new(MethodHealth { health: Arc::clone(self.connection.health()), left, method_id: self.method_id })
    }

    fn close(&self, error: &RpcError) {
        self.connection.close(error);
    }

    fn explain(&self, error: RpcError) -> RpcError {
        self.connection.explain(error, Some(self.packets_sent))
    }

    fn reserve(&mut self, bytes: usize) -> Result<(), RpcError> {
        self.memory.resize(bytes)
    }
}

/// The health of a connection for the calls of one method.
struct MethodHealth {
    health: Arc<ConnectionHealth>,
    /// Set when the worker has left its director.
    left: Option<Arc<SetOnce<()>>>,
    method_id: u64,
}

impl StreamHealth for MethodHealth {
    fn until_closed(&self) -> BoxFuture<'_, ()> {
        Box::pin(async {
            tokio::select! {
                () = self.health.closed() => {}
                Some(()) = OptionFuture::from(self.left.as_ref().map(|left| left.wait())) => {}
            }
        })
    }

    fn until_dismissed(&self) -> BoxFuture<'_, ()> {
        Box::pin(async {
            self.health.dismissed.wait().await;
        })
    }

    fn has_ended(&self) -> bool {
        self.health.has_ended()
    }

    fn until_overdue(&self) -> BoxFuture<'_, ()> {
        Box::pin(self.health.stalled(self.method_id))
    }
}
