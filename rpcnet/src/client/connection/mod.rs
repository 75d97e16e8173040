//! A connection to a server, with its permits, its lanes (QUIC streams that many calls share), and the streams that
//! carry a single call each.

mod age;
mod large;
mod liveness;
mod port_unreachable;
#[cfg(feature = "reflection")]
mod schemas;
mod stream_permits;
mod tasks;

use std::{
    future::{Future, poll_fn},
    net::SocketAddr,
    pin::{Pin, pin},
    sync::Arc,
    task::{self, Poll, Waker},
    time::Duration,
};

use bytes::{BufMut, BytesMut};
use tokio::{
    runtime,
    sync::{OwnedSemaphorePermit, Semaphore},
    time::{Instant, sleep, timeout, timeout_at},
};

use super::{
    lane::{LanePool, LaneRequest, ResponseFuture, Timers},
    load_reports::LoadReports,
    permits::{CallPermit, CallPermits, OpenStream},
};
#[cfg(feature = "metrics")]
use crate::metrics::CLIENT_CONNECTIONS;
use crate::{
    ErrorKind, Executed, Metadata, RpcError,
    call::{Encode, Phase, StreamingCall, UnaryCall, expired_unsent, schema::CalledSchema},
    channel::{RequestSink, ResponseReceiver, ResponseSource, StreamConnection},
    codec::Scratch,
    config::ClientSettings,
    interceptors::{Attempt, AttemptInterceptors, Call, ended_by_interceptor},
    proto::{
        CloseCode, Compression, Encoding, Fields, Hello, LANE_MESSAGE_BYTES_MAX, RequestHead, StreamKind, put_message,
    },
    transport::{
        endpoint::Endpoint,
        frames::FrameReceiver,
        path::Path,
        quic::{self, BidirectionalStream, Handle, Refusals, connection_error},
    },
};
use age::ConnectionAge;
use liveness::Silence;
pub(super) use port_unreachable::{port_unreachable_error, watch_port_unreachable};
use stream_permits::StreamPermits;
use tasks::{Liveness, Responses, Tasks, close, open_lane, run_lane};
#[cfg(feature = "reflection")]
use {
    crate::{call::Response, proto::Status},
    bytes::Bytes,
    schemas::{Check, ServerSchemas},
};

/// A QUIC connection on which both sides have exchanged hello frames.
pub(super) struct Handshake {
    pub(super) connection: quic::Connection,
    /// The handle of the connection. The endpoint holds a weak reference to it, to close the connection when the
    /// endpoint's runtime shuts down.
    pub(super) handle: Arc<Handle>,
    pub(super) control: FrameReceiver,
    /// The server's hello.
    pub(super) hello: Hello,
    /// The versions of the server's schemas.
    #[cfg(feature = "reflection")]
    pub(super) schemas: Vec<crate::proto::SchemaVersion>,
    /// The endpoint, if the next connection has to use the same port. Holding the endpoint keeps the port open.
    pub(super) endpoint: Option<Arc<Endpoint>>,
}

/// A connection to one server. It does not reconnect, and does not retry calls. It is closed when its last reference is
/// dropped.
#[doc(hidden)]
pub struct Connection {
    handle: Arc<Handle>,
    permits: Arc<CallPermits>,
    lanes: Arc<LanePool>,
    path: Arc<Path>,
    silence: Arc<Silence>,
    load_reports: LoadReports,
    stream_permits: StreamPermits,
    remote_addr: SocketAddr,
    /// A hash of the id of the cluster node that the server belongs to.
    node: Option<u64>,
    #[cfg(feature = "reflection")]
    schemas: ServerSchemas,
    /// The runtime of the connection's tasks.
    runtime: runtime::Handle,
    /// A semaphore without permits, which is closed when the connection is dropped. [`Connection::close_gracefully`]
    /// waits for that.
    dropped: Arc<Semaphore>,
    /// The largest request that both sides accept.
    request_bytes_max: usize,
    response_bytes_max: usize,
    /// The compression of large messages that both sides support.
    compression: Compression,
    accepts_rows: bool,
    /// The endpoint, which is kept open if the next connection has to use the same port.
    endpoint: Option<Arc<Endpoint>>,
}

impl Connection {
    /// Opens the first lane (a QUIC stream that many calls share), and starts the connection's tasks on the current
    /// runtime.
    pub(super) async fn open(
        handshake: Handshake,
        refusals: Refusals,
        settings: &ClientSettings,
        load_reports: &LoadReports,
    ) -> Result<Arc<Self>, RpcError> {
        let message_bytes_max = settings.message_bytes_max;
        #[cfg(feature = "reflection")]
        let schemas = ServerSchemas::new(handshake.schemas);
        let Handshake { connection, handle: held, control, hello, endpoint, .. } = handshake;
        let remote_addr = connection.remote_addr().map_err(connection_error)?;
        let permits = Arc::new(CallPermits::new(hello.max_calls));
        let path = quic::path(&connection.handle());
        let streams_max = path.streams_max().min(settings.connection.quic_streams_max() as usize);
        let (lane, driver) = open_lane(&mut connection.handle(), &permits, &path, load_reports).await?;
        let (handle, acceptor) = connection.split();
        let lanes = Arc::new(LanePool::new(lane));
        // The lane has its own task, because it is woken for every call. Otherwise, each call would also poll the
        // streams that are rarely used.
        tokio::spawn(run_lane(handle.clone(), driver, Arc::clone(&lanes)));
        let compression = hello.common_compression(settings.connection.compression);
        let responses =
            Responses::new(Arc::clone(&lanes), load_reports.clone(), message_bytes_max, compression, handle.clone());
        let silence = Arc::new(Silence::new());
        let liveness = Liveness {
            permits: Arc::clone(&permits),
            path: Arc::clone(&path),
            probe_interval: settings.probe_interval,
            silence: settings.waits_for_silent_server.then(|| Arc::clone(&silence)),
            age: ConnectionAge::new(&handle, settings),
            refusals,
            certificates: Arc::clone(&settings.certificates),
        };
        let tasks = Tasks { liveness, responses, lane_count: settings.lanes };
        #[cfg(feature = "metrics")]
        let counted = CLIENT_CONNECTIONS.count();
        tokio::spawn(async move {
            tasks.run(acceptor, control).await;
            #[cfg(feature = "metrics")]
            drop(counted);
        });
        let server_accepts = usize::try_from(hello.message_bytes_max).unwrap_or(usize::MAX);
        Ok(Arc::new(Self {
            handle: held,
            permits,
            lanes,
            path,
            silence,
            load_reports: load_reports.clone(),
            stream_permits: StreamPermits::new(streams_max),
            remote_addr,
            node: hello.node(),
            #[cfg(feature = "reflection")]
            schemas,
            runtime: runtime::Handle::current(),
            dropped: Arc::new(Semaphore::new(0)),
            request_bytes_max: server_accepts.min(message_bytes_max),
            response_bytes_max: message_bytes_max,
            compression,
            accepts_rows: hello.supports_rows(),
            endpoint,
        }))
    }

    /// Returns the endpoint if the next connection has to use the same port. Holding it keeps the port open.
    pub(super) fn endpoint(&self) -> Option<Arc<Endpoint>> {
        self.endpoint.clone()
    }

    /// Returns the server's address.
    pub fn remote_addr(&self) -> SocketAddr {
        self.remote_addr
    }

    /// Returns a hash of the id of the cluster node that the server belongs to. `None` if it belongs to none, or if its
    /// version of rpcnet does not report it.
    pub fn node(&self) -> Option<u64> {
        self.node
    }

    /// Returns the schemas of the server.
    #[cfg(feature = "reflection")]
    pub(super) fn schemas(&self) -> &ServerSchemas {
        &self.schemas
    }

    /// Returns the reason why the connection was closed, or `None` while it is open.
    pub(super) fn close_reason(&self) -> Option<RpcError> {
        self.lanes.close_reason()
    }

    /// Returns the permits for calls. They are closed when the connection accepts no more calls.
    pub(super) fn permits(&self) -> &Arc<CallPermits> {
        &self.permits
    }

    /// Accepts no more calls. The connection is closed when the calls in flight, which hold references to it, have
    /// ended.
    pub fn drain(&self) {
        self.permits.close();
    }

    /// Returns whether the server acknowledges no packets, while calls in flight wait for it.
    pub fn is_silent(&self) -> bool {
        self.silence.lasts(&self.path)
    }

    /// Records that other connections can take over. If the server is silent, the calls that can move then fail as if
    /// the connection were lost, so that they are sent again.
    pub fn set_substitute(&self) {
        self.silence.set_substitute();
    }

    /// Closes the connection. Calls in flight fail with `reason`.
    pub fn close(&self, reason: &RpcError) {
        close(&self.handle, &self.lanes, reason);
    }

    /// Drains the connection and waits until it is closed. After `limit`, calls that are still in flight fail with
    /// `reason`.
    ///
    /// Other references must be dropped first, except for those held by calls in flight.
    pub async fn close_gracefully(self: Arc<Self>, limit: Duration, reason: &RpcError) {
        self.drain();
        let (dropped, connection) = (Arc::clone(&self.dropped), Arc::downgrade(&self));
        drop(self);
        if timeout(limit, dropped.acquire()).await.is_err()
            && let Some(connection) = connection.upgrade()
        {
            connection.close(reason);
        }
        // QUIC does not report when the close frame was sent, so this waits for a short time.
        sleep(CLOSE_GRACE).await;
    }

    /// Waits for a permit for a call. Callers get permits in order of arrival.
    ///
    /// # Errors
    ///
    /// Returns an error if the connection accepts no more calls, or if the deadline has passed.
    pub async fn acquire(&self, deadline: Instant) -> Result<CallPermit<'_>, RpcError> {
        let acquired = match self.permits.try_acquire() {
            Some(permit) => return Ok(permit),
            None => timeout_at(deadline, self.permits.acquire()).await.map_err(|_| expired_unsent())?,
        };
        acquired.map_err(|_| self.rejection_error())
    }

    /// Encodes the request and appends it to a lane, which is a QUIC stream that many calls share. `now` is the current
    /// time.
    ///
    /// The current task must be the first to poll the returned future. At `wake_at`, the task is woken if there is no
    /// response yet (see [`ResponseFuture::wait_until`]).
    ///
    /// The request is not changed. The reference is mutable because a shared reference would be `Send` only if the
    /// request were `Sync`.
    ///
    /// # Errors
    ///
    /// Returns an error if the request can't be encoded or is too large, if the deadline has passed, or if the
    /// connection was lost. Nothing was sent in these cases.
    pub async fn send<'a>(
        self: &'a Arc<Self>,
        permit: CallPermit<'a>,
        call: &'a UnaryCall,
        request: &mut (impl Encode + Send),
        now: Instant,
        wake_at: Option<Instant>,
    ) -> Result<ResponseFuture<'a>, RpcError> {
        #[cfg(feature = "reflection")]
        let (permit, now) = match self.check(call.schema, call.method_id) {
            Check::Passed => (permit, now),
            Check::Refused(reason) => return Ok(refused(reason)),
            Check::Pending(comparison) => {
                // The comparison is also a call and needs a permit, and this one may be the last.
                drop(permit);
                call.timeline.enter(Phase::Connection);
                // This future is boxed, because few calls wait for a comparison, and it is large.
                if let Some(reason) =
                    Box::pin(self.wait_for_comparison(comparison, call.method_id, call.deadline)).await
                {
                    return Ok(refused(reason));
                }
                let permit = Box::pin(self.acquire(call.deadline)).await?;
                (permit, call.timeline.enter(Phase::Response))
            }
        };
        let (attempt, permit, now) = match &call.interceptors {
            None => (None, permit, now),
            // This future is boxed, because few calls have interceptors, and it is large.
            Some(interceptors) => match Box::pin(self.start_attempt(interceptors, permit, call)).await {
                Ok((attempt, permit, now)) => (Some(attempt), permit, now),
                Err(ended) => return ended,
            },
        };
        let metadata = attempt.as_ref().map_or(&call.metadata, |attempt| &attempt.metadata);
        let mut permit = Some(permit);
        // The request is encoded and sent within one poll, because the scratch buffer must be returned on the thread
        // that it was taken from.
        let sent = poll_fn(move |cx| match permit.take() {
            Some(permit) => Poll::Ready(self.submit(permit, (call, metadata), &*request, (now, wake_at), cx.waker())),
            None => Poll::Pending,
        });
        match (sent.await, attempt) {
            (sent, None) => sent,
            (Ok(response), Some(attempt)) => Ok(response.intercepted(attempt)),
            (Err(error), Some(attempt)) => {
                Box::pin(attempt.end(Err(error))).await.map(|r| ResponseFuture::ready(Ok(r)))
            }
        }
    }

    /// Runs the interceptors of an attempt until the request can be sent. Returns the attempt with a permit and the
    /// current time.
    ///
    /// # Errors
    ///
    /// If the attempt has ended before the request could be sent, returns the value that [`Connection::send`] must
    /// return.
    async fn start_attempt<'a>(
        &'a self,
        interceptors: &AttemptInterceptors,
        permit: CallPermit<'a>,
        call: &UnaryCall,
    ) -> Result<(Box<Attempt>, CallPermit<'a>, Instant), Result<ResponseFuture<'a>, RpcError>> {
        call.timeline.enter(Phase::Interceptors);
        let mut starting = interceptors.start(Call::unary(call), Some(self.remote_addr), call.deadline);
        let mut permit = Some(permit);
        let started = poll_fn(|cx| {
            let started = starting.as_mut().poll(cx);
            if started.is_pending() && self.permits.is_exhausted() {
                // An interceptor may wait for its own call over this connection, for example to get a token. That call
                // needs a permit, too.
                permit = None;
            }
            started
        });
        let mut attempt = started.await.map_err(|result| Ok(ResponseFuture::ready(result)))?;
        let permit = match permit {
            Some(permit) => permit,
            None => {
                call.timeline.enter(Phase::Permit);
                let mut acquire = pin!(self.acquire(call.deadline));
                // The interceptors may end the attempt in the meantime, for example after a timeout.
                let acquired = poll_fn(|cx| match acquire.as_mut().poll(cx) {
                    Poll::Ready(acquired) => Poll::Ready(Ok(acquired)),
                    Poll::Pending => attempt.poll(cx).map(Err),
                });
                match acquired.await {
                    Ok(Ok(permit)) => permit,
                    Ok(Err(error)) => {
                        let result = attempt.end(Err(error)).await;
                        return Err(result.map(|response| ResponseFuture::ready(Ok(response))));
                    }
                    Err(result) => {
                        // The request was not sent.
                        let result = result.map_err(|error| error.with_executed(Executed::No));
                        return Err(Ok(ResponseFuture::ready(result)));
                    }
                }
            }
        };
        // The clock is read again, because the interceptors may have waited.
        Ok((attempt, permit, call.timeline.enter(Phase::Response)))
    }

    fn submit<'a>(
        &'a self,
        permit: CallPermit<'a>,
        (call, metadata): (&'a UnaryCall, &Metadata),
        request: &impl Encode,
        (now, wake_at): (Instant, Option<Instant>),
        waker: &Waker,
    ) -> Result<ResponseFuture<'a>, RpcError> {
        let time_left_ms = call.time_left_ms(now).ok_or_else(expired_unsent)?;
        let fields = self.request_fields(call.schema, metadata, call.encoding);
        if let Some(message) = request.large() {
            return self.submit_large(permit, call, fields, message);
        }
        let mut scratch = Scratch::take();
        request.encode(fields.encoding, &mut scratch.bytes)?;
        if scratch.bytes.len() > LANE_MESSAGE_BYTES_MAX {
            return self.submit_large(permit, call, fields, scratch.freeze());
        }
        self.check_request_size(scratch.bytes.len())?;
        let (method_id, deadline, is_idempotent) = (call.method_id, call.deadline, call.can_move());
        let timers = Timers { deadline, wake_at };
        let request =
            LaneRequest { method_id, timers, time_left_ms, is_idempotent, fields: &fields, message: &scratch.bytes };
        let call = self.lanes.pick().submit(permit, &request, waker)?;
        if call.is_concurrent() {
            self.lanes.record_overlap();
        }
        if self.is_on_other_runtime() {
            return Ok(ResponseFuture::with_timer(call, timers));
        }
        Ok(ResponseFuture::on_lane(call))
    }

    /// Returns the optional fields for the head of a request.
    #[inline]
    fn request_fields(&self, called: CalledSchema, metadata: &Metadata, encoding: Encoding) -> Fields {
        #[cfg(not(feature = "reflection"))]
        let _ = called;
        Fields {
            metadata: metadata.encode(),
            encoding: if encoding == Encoding::Rows && !self.accepts_rows { Encoding::MessagePack } else { encoding },
            #[cfg(feature = "reflection")]
            schema: self.schemas.announce(called),
            error_class: None,
            unknown_critical: None,
            compression: Compression::None,
        }
    }

    /// Returns whether the caller runs on a different runtime than the connection's tasks.
    ///
    /// Returns `false` outside of a runtime: the caller can't create a timer there, and has to rely on the lane's
    /// timer.
    fn is_on_other_runtime(&self) -> bool {
        runtime::Handle::try_current().is_ok_and(|handle| handle.id() != self.runtime.id())
    }

    /// Returns a permit for a streaming call if one is free.
    pub fn try_acquire_stream(&self) -> Option<StreamPermit> {
        self.admit_stream(self.stream_permits.try_streaming()?)
    }

    /// Turns a permit of the semaphore into a permit for a streaming call. Returns `None` if the connection accepts no
    /// more calls.
    fn admit_stream(&self, permit: OwnedSemaphorePermit) -> Option<StreamPermit> {
        (!self.permits.is_closed()).then(|| StreamPermit { _permit: permit, _open: self.permits.begin_stream() })
    }

    /// Waits for a permit for a streaming call. Callers get permits in order of arrival.
    ///
    /// # Errors
    ///
    /// Returns the same errors as [`Connection::acquire`].
    pub async fn acquire_stream(&self, deadline: Instant) -> Result<StreamPermit, RpcError> {
        let permit = self.unless_closed(deadline, self.stream_permits.streaming()).await;
        let permit = permit.map_err(|error| match error.kind() {
            ErrorKind::DeadlineExceeded => self.stream_permits.exhausted(),
            _ => error,
        })?;
        self.admit_stream(permit).ok_or_else(|| self.rejection_error())
    }

    /// Starts a streaming call. `first` is its first message, if it has one. Nothing is sent before the sink is
    /// flushed.
    ///
    /// # Errors
    ///
    /// Returns the same errors as [`Connection::send`].
    pub async fn start_streaming(
        self: &Arc<Self>,
        permit: StreamPermit,
        call: &StreamingCall,
        first: Option<&[u8]>,
    ) -> Result<(RequestSink, ResponseReceiver), RpcError> {
        self.check_request_size(first.map_or(0, <[u8]>::len))?;
        #[cfg(feature = "reflection")]
        let permit = match self.check(call.schema, call.method_id) {
            Check::Passed => permit,
            Check::Refused(reason) => return Err(refusal_error(reason)),
            Check::Pending(comparison) => {
                drop(permit);
                call.timeline.enter(Phase::Connection);
                let waited = self.wait_for_comparison(comparison, call.method_id, call.start_deadline);
                if let Some(reason) = waited.await {
                    return Err(refusal_error(reason));
                }
                self.acquire_stream(call.start_deadline).await?
            }
        };
        let stream = self.unless_closed(call.start_deadline, self.open_quic_stream()).await??;
        let (receive, send) = quic::split(stream);
        let attempt = match &call.interceptors {
            None => None,
            Some(interceptors) => {
                call.timeline.enter(Phase::Interceptors);
                match interceptors.start(Call::streaming(call), Some(self.remote_addr), call.start_deadline).await {
                    Ok(attempt) => Some(attempt),
                    Err(result) => {
                        return Err(result.map_or_else(|error| error, |response| ended_by_interceptor(&response)));
                    }
                }
            }
        };
        let metadata = attempt.as_ref().map_or(&call.metadata, |attempt| &attempt.metadata);
        let fields = self.request_fields(call.schema, metadata, call.encoding);
        call.timeline.sent();
        let time_left_ms = call.time_left_ms().ok_or_else(expired_unsent)?;
        let encoding = fields.encoding;
        let head = stream_head(StreamKind::Streaming, time_left_ms, call.method_id, fields);
        let mut head = Vec::from(head);
        if let Some(first) = first {
            put_message(&mut head, first);
        }
        let packets_sent = self.path.sent();
        let abandoned = (call.is_repeatable() && !call.stays).then(|| -> Abandoned {
            let silence = Arc::clone(&self.silence);
            Box::pin(async move { silence.abandoned().await })
        });
        let guard = StreamGuard { connection: Arc::clone(self), packets_sent, abandoned, _permit: permit };
        let source = ResponseSource::Quic { stream: receive, connection: Box::new(guard) };
        let receiver = ResponseReceiver::new(source, self.response_bytes_max).with_attempt(attempt);
        let sink = RequestSink::quic(send, head, encoding, self.request_bytes_max, self.stream_permits.undelivered());
        Ok((sink, receiver))
    }

    async fn open_quic_stream(&self) -> Result<BidirectionalStream, RpcError> {
        if self.path.has_expired() {
            self.close(&quic::expired());
            return Err(quic::expired().with_executed(Executed::No));
        }
        let stream = Handle::clone(&self.handle).open_bidirectional_stream().await;
        stream.map_err(|failure| {
            // The permits are closed here because the caller checks them next, and the connection's tasks may not have
            // noticed yet that the connection has ended.
            self.permits.close();
            self.explain(connection_error(failure).with_executed(Executed::No))
        })
    }

    /// Waits for a resource that a call needs before it is sent. Returns an error if the connection stops accepting
    /// calls or the deadline passes.
    async fn unless_closed<T>(&self, deadline: Instant, wait: impl Future<Output = T>) -> Result<T, RpcError> {
        tokio::select! {
            biased;
            ready = timeout_at(deadline, wait) => ready.map_err(|_| expired_unsent()),
            () = self.permits.closed() => Err(self.rejection_error()),
        }
    }

    /// Returns the error of calls that this connection no longer accepts.
    pub(super) fn rejection_error(&self) -> RpcError {
        self.close_reason().map_or_else(|| self.permits.close_reason(), |error| error.with_executed(Executed::No))
    }

    /// Returns an error if the request is larger than the server accepts.
    #[inline]
    fn check_request_size(&self, length: usize) -> Result<(), RpcError> {
        match self.request_bytes_max {
            bytes_max if length <= bytes_max => Ok(()),
            bytes_max => Err(RpcError::request_too_large(length, bytes_max)),
        }
    }

    /// Replaces the error of a stream with the reason why this client has closed the connection, because the stream's
    /// error does not contain it.
    fn explain(&self, error: RpcError) -> RpcError {
        match self.close_reason() {
            Some(reason) if error.kind() == ErrorKind::Connection => reason.with_executed(error.executed()),
            _ => error,
        }
    }

    /// Marks the error of a stream as [`Executed::No`] if no packet was sent since the stream was opened.
    /// `packets_sent` is the number of packets that had been sent at that time.
    fn unless_sent(&self, error: RpcError, packets_sent: u32) -> RpcError {
        let never_left = error.kind() == ErrorKind::Connection && self.path.sent() == packets_sent;
        if never_left { error.with_executed(Executed::No) } else { error }
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        quic::close(&self.handle, CloseCode::Done);
        self.dropped.close();
    }
}

/// The permission to make one streaming call. Released when it is dropped.
#[derive(Debug)]
pub struct StreamPermit {
    _permit: OwnedSemaphorePermit,
    _open: OpenStream,
}

/// Returns the response to a unary call that the client refuses to send, as if the server did not have the method.
#[cfg(feature = "reflection")]
fn refused(reason: &str) -> ResponseFuture<'static> {
    ResponseFuture::ready(Ok(Response::of(Status::UnknownMethod, Bytes::from(reason.to_owned()))))
}

/// Returns the error for a streaming call that the client refuses to send.
#[cfg(feature = "reflection")]
fn refusal_error(reason: &str) -> RpcError {
    RpcError::from_status(Status::UnknownMethod, Bytes::from(reason.to_owned()))
}

/// Returns the first bytes of a QUIC stream that carries a single call: the kind of the stream and the request header.
fn stream_head(kind: StreamKind, time_left_ms: u32, method_id: u64, fields: Fields) -> BytesMut {
    let mut head = BytesMut::new();
    head.put_u8(kind.byte());
    RequestHead::new(0, time_left_ms, method_id).with_fields(fields).put(&mut head, &[]);
    head
}

/// Holds the connection and the permit of a streaming call until the call ends.
struct StreamGuard {
    connection: Arc<Connection>,
    /// The value of [`Path::sent`] when the stream was opened.
    packets_sent: u32,
    /// `None` unless the call can still move to another connection.
    abandoned: Option<Abandoned>,
    _permit: StreamPermit,
}

type Abandoned = Pin<Box<dyn Future<Output = RpcError> + Send + Sync>>;

impl StreamConnection for StreamGuard {
    fn remote_addr(&self) -> SocketAddr {
        self.connection.remote_addr
    }

    fn drain(&self) {
        self.connection.drain();
    }

    fn close(&self, error: &RpcError) {
        self.connection.close(error);
    }

    fn explain(&self, error: RpcError) -> RpcError {
        self.connection.unless_sent(self.connection.explain(error), self.packets_sent)
    }

    fn on_started(&mut self) {
        self.abandoned = None;
    }

    fn poll_abandoned(&mut self, cx: &mut task::Context<'_>) -> Poll<RpcError> {
        let polled = self.abandoned.as_mut().map_or(Poll::Pending, |abandoned| abandoned.as_mut().poll(cx));
        if polled.is_ready() {
            self.abandoned = None;
        }
        polled
    }
}

/// The time to wait for the endpoint's task to send the close frame.
pub(super) const CLOSE_GRACE: Duration = Duration::from_millis(10);
