//! Runs interceptors around the calls of typed clients.

use std::{
    future::{Future, poll_fn},
    pin::{Pin, pin},
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, Ordering},
    },
    task::{Poll, ready},
    time::Duration,
};

use bytes::Bytes;

use super::{Channel, LocalServer, RawResponseStream, RemoteCaller, RequestSink, ResponseReceiver, sealed::Sealed};
use crate::{
    Executed, RpcError,
    call::{
        Encode, HttpRequest, Phase, Response, StreamingCall, UnaryCall, Verdict, debug_fields, expired_in_interceptor,
    },
    error::executed_by,
    interceptors::{Call, Interception, Interceptor, Next, Success},
    proto::Outlook,
    sys::any_executor::{ensure_runtime, sleep_until, timeout_at},
};

/// A channel whose calls pass through an interceptor. Created by [`Channel::with_interceptor`].
pub struct InterceptedChannel<C, I> {
    pub(super) channel: C,
    pub(super) interceptor: Arc<I>,
}

impl<C, I> Sealed for InterceptedChannel<C, I> {}

impl<C: Channel, I: Interceptor> Channel for InterceptedChannel<C, I> {
    async fn unary(&self, call: &UnaryCall, request: impl Encode + Send) -> Result<Response, RpcError> {
        let mut seen = Call::unary(call).with_server_address(self.server_address());
        let mut end = UnaryEnd { executed: Executed::No, metadata: None };
        let progress = CallProgress::default();
        let changed = OnceLock::new();
        // The call is pinned here, so that the futures of the interceptors do not contain it. Otherwise, those futures
        // would be large and costly to move.
        let sent = pin!(Some(async { self.channel.unary(changed.get().unwrap_or(call), request).await }));
        let next = Unary { sent, call, changed: &changed, progress: &progress, end: &mut end };
        let result = {
            let mut intercepted = pin!({
                let _runtime = ensure_runtime();
                self.interceptor.intercept(&mut seen, next)
            });
            let mut timer = None;
            poll_fn(|cx| {
                let _runtime = ensure_runtime();
                let result = intercepted.as_mut().poll(cx);
                if result.is_pending() && !progress.is_in_flight.load(Ordering::Relaxed) {
                    progress.has_waited.store(true, Ordering::Relaxed);
                    // This timer ends the call at its deadline while interceptors wait. The inner channel enforces the
                    // deadline only while it makes the call.
                    ready!(timer.get_or_insert_with(|| Box::pin(sleep_until(call.deadline))).as_mut().poll(cx));
                    return Poll::Ready(Err(call.timeline.explain(expired_in_interceptor(Executed::No), None)));
                }
                result
            })
            .await
        };
        Response::from_intercepted(result, call.encoding, end.metadata).map_err(|error| error.at_least(end.executed))
    }

    async fn streaming(
        &self,
        call: &mut StreamingCall,
        first: Option<&[u8]>,
    ) -> Result<(RequestSink, ResponseReceiver), RpcError> {
        // This is a single attempt. The interceptors run around the whole call: see `Channel::intercept_stream`.
        self.channel.streaming(call, first).await
    }

    fn may_repeat(&self, call: &mut StreamingCall, error: &RpcError, verdict: Verdict) -> bool {
        self.channel.may_repeat(call, error, verdict)
    }

    fn is_closed(&self) -> bool {
        self.channel.is_closed()
    }

    fn is_available(&self, call: &StreamingCall) -> bool {
        self.channel.is_available(call)
    }

    fn outlook(&self, method_id: u64, version_id: u64) -> Outlook {
        self.channel.outlook(method_id, version_id)
    }

    fn configured_timeout(&self) -> Option<Duration> {
        self.channel.configured_timeout()
    }

    fn response_bytes_max(&self) -> usize {
        self.channel.response_bytes_max()
    }

    fn server_address(&self) -> Option<&Arc<str>> {
        self.channel.server_address()
    }

    fn for_caller(&self, caller: &RemoteCaller) -> Self {
        Self { channel: self.channel.for_caller(caller), interceptor: Arc::clone(&self.interceptor) }
    }

    fn for_request(self, request: Arc<HttpRequest>) -> Self {
        Self { channel: self.channel.for_request(request), ..self }
    }

    fn local_server(&self) -> Option<LocalServer> {
        self.channel.local_server()
    }

    fn intercept(&self, call: &mut Call, next: impl Next) -> impl Future<Output = Result<Success, RpcError>> + Send {
        self.interceptor.intercept(call, Inner { channel: &self.channel, next })
    }

    fn intercept_stream(&self, call: &StreamingCall) -> Option<Interception> {
        let channel = self.clone();
        let deadline = call.deadline;
        let mut call = Call::streaming(call).with_server_address(self.server_address());
        Some(Interception::new(deadline, |next| async move { channel.intercept(&mut call, next).await }))
    }
}

impl<C: Clone, I> Clone for InterceptedChannel<C, I> {
    fn clone(&self) -> Self {
        Self { channel: self.channel.clone(), interceptor: Arc::clone(&self.interceptor) }
    }
}

debug_fields!(InterceptedChannel<C: Debug, I> { channel });

/// Makes a unary call after its interceptors have run. Dropping it cancels the call.
struct Unary<'a, F> {
    /// The future that makes the call over the inner channel. It uses `changed` instead of `call` if `changed` is set.
    sent: Pin<&'a mut Option<F>>,
    call: &'a UnaryCall,
    changed: &'a OnceLock<UnaryCall>,
    progress: &'a CallProgress,
    end: &'a mut UnaryEnd,
}

/// The progress of a unary call whose interceptors are running.
#[derive(Default)]
struct CallProgress {
    /// Whether an interceptor has delayed the call with an `.await`. If so, the clock is read again before the call is
    /// sent.
    has_waited: AtomicBool,
    /// Whether the inner channel is making the call.
    is_in_flight: AtomicBool,
}

/// Properties of the response that interceptors do not see.
struct UnaryEnd {
    executed: Executed,
    metadata: Option<Box<Bytes>>,
}

impl<F: Future<Output = Result<Response, RpcError>> + Send> Next for Unary<'_, F> {
    async fn run(mut self, call: &mut Call) -> Result<Success, RpcError> {
        // The handler may have run if this future is dropped before the response arrives.
        self.end.executed = Executed::Maybe;
        self.progress.is_in_flight.store(true, Ordering::Relaxed);
        let has_waited = self.progress.has_waited.load(Ordering::Relaxed);
        if has_waited || call.new_metadata().is_some() {
            let mut changed = UnaryCall { metadata: call.metadata().clone(), ..self.call.clone() };
            if has_waited {
                changed.timeline.leave_interceptors();
            }
            self.changed.get_or_init(|| changed);
        }
        let response = poll_fn(|cx| match self.sent.as_mut().as_pin_mut() {
            Some(sent) => sent.poll(cx),
            None => Poll::Pending,
        })
        .await;
        self.end.executed = match &response {
            Ok(response) => executed_by(response.status),
            Err(error) => error.executed(),
        };
        let mut response = response?;
        self.end.metadata = response.metadata.take();
        response.into_success()
    }
}

impl<F> Drop for Unary<'_, F> {
    fn drop(&mut self) {
        self.progress.is_in_flight.store(false, Ordering::Relaxed);
        self.sent.set(None);
    }
}

/// Passes the call to the interceptors of the inner channel.
struct Inner<'a, C, N> {
    channel: &'a C,
    next: N,
}

impl<C: Channel, N: Next> Next for Inner<'_, C, N> {
    fn run(self, call: &mut Call) -> impl Future<Output = Result<Success, RpcError>> + Send {
        self.channel.intercept(call, self.next)
    }
}

/// Runs the interceptors of a streaming call until the call can be made, and applies their changes to its metadata.
///
/// # Errors
///
/// Returns an error if the deadline has passed while the interceptors were waiting.
async fn start_in_time(
    interception: &mut Interception,
    call: &mut StreamingCall,
) -> Result<Result<(), Result<Success, RpcError>>, RpcError> {
    call.timeline.enter(Phase::Interceptors);
    let started = timeout_at(call.start_deadline, interception.start()).await;
    call.timeline.enter(Phase::Response);
    let expired = |_| call.timeline.explain(expired_in_interceptor(Executed::No), None).in_call(call.method());
    Ok(started.map_err(expired)?.map(|metadata| call.metadata = metadata))
}

/// Starts a call with a stream of responses, and passes it through the interceptors of `channel`.
pub(super) async fn intercept_responses<C: Channel, F>(
    channel: &C,
    mut call: StreamingCall,
    start: impl FnOnce(StreamingCall) -> F,
) -> Result<RawResponseStream, RpcError>
where
    F: Future<Output = Result<RawResponseStream, RpcError>>,
{
    let Some(mut interception) = channel.intercept_stream(&call) else {
        return start(call).await;
    };
    let method = call.method();
    let started = match start_in_time(&mut interception, &mut call).await? {
        Ok(()) => interception.run(start(call)).await,
        Err(result) => Err(result),
    };
    let result = match started {
        Ok(Ok(responses)) => return Ok(responses.with_interception(interception)),
        Ok(Err(error)) => interception.end(Err(error)).await,
        Err(result) => result,
    };
    result.map(|_| RawResponseStream::empty(method)).map_err(|error| error.in_call(method))
}

/// Makes a call with a single response, and passes it through the interceptors of `channel`.
pub(super) async fn intercept_response<C: Channel, F>(
    channel: &C,
    mut call: StreamingCall,
    start: impl FnOnce(StreamingCall) -> F,
) -> Result<Bytes, RpcError>
where
    F: Future<Output = Result<Bytes, RpcError>>,
{
    let Some(mut interception) = channel.intercept_stream(&call) else {
        return start(call).await;
    };
    let encoding = call.encoding;
    let ended = match start_in_time(&mut interception, &mut call).await? {
        Ok(()) => interception.run(start(call)).await,
        Err(result) => Err(result),
    };
    let result = match ended {
        Ok(response) => interception.end(response.map(Success::from_message)).await,
        Err(result) => result,
    };
    result.map(|success| success.into_response(encoding).message.into_bytes())
}
