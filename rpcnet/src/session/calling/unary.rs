//! Sends unary calls.

use std::{
    future::poll_fn,
    pin::pin,
    sync::Arc,
    task::{Poll, Waker},
};

use super::{
    CallPermit, Connection, ResponseFuture,
    lane::{CallTimers, LaneRequest},
    unsent::UnsentPermit,
};
use crate::{
    Context, Executed, Metadata, RpcError,
    call::{AnyRequest, Encode, Phase, Response, UnaryCall, expired_unsent},
    interceptors::{AttemptInterceptors, Call, RunningAttempt},
    reflection::internal::Check,
    sys::{Instant, is_elsewhere},
    wire::{LANE_MESSAGE_BYTES_MAX, Scratch, Status},
};

/// The result of encoding a request.
enum Submitted<'a> {
    Sent(ResponseFuture<'a>),
    /// The request has this size, and was discarded because too many others are unsent.
    Postponed(CallPermit<'a>, usize),
}

impl Connection {
    /// Encodes the request and appends it to a lane, which is a stream that many calls share. `now` is the current
    /// time.
    ///
    /// The current task must be the first to poll the returned future. At `wake_at`, the task is woken if there is no
    /// response yet (see [`ResponseFuture::poll_unless_late`]).
    ///
    /// # Errors
    ///
    /// Returns an error if the request can't be encoded or is too large, if the deadline has passed, or if the
    /// connection was lost. Nothing was sent in these cases.
    pub async fn send<'a>(
        self: &'a Arc<Self>,
        permit: CallPermit<'a>,
        call: &'a UnaryCall,
        request: AnyRequest<'_>,
        now: Instant,
        wake_at: Option<Instant>,
    ) -> Result<ResponseFuture<'a>, RpcError> {
        let (permit, now) = match self.check_schema(call.schema, call.method_id) {
            Check::Passed => (permit, now),
            Check::Refused(reason) => return Ok(refused(reason)),
            Check::Pending(comparison) => {
                // The comparison is also a call and needs a permit, and this one may be the last.
                drop(permit);
                call.timeline.enter(Phase::Connection);
                // This future is boxed, because few calls wait for a comparison, and it is large.
                if let Some(reason) = Box::pin(self.compared(comparison, call.method_id, call.deadline)).await? {
                    return Ok(refused(reason));
                }
                let permit = Box::pin(self.acquire(call)).await?;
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
        let sent = match self.submit_now((permit, None), (call, metadata), request, (now, wake_at)).await {
            Ok(Submitted::Sent(response)) => Ok(response),
            // This future is boxed, because few calls are postponed.
            Ok(Submitted::Postponed(permit, bytes)) => {
                Box::pin(self.submit_later(permit, (call, metadata), request, bytes)).await
            }
            Err(error) => Err(error),
        };
        match (sent, attempt) {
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
    ) -> Result<(Box<RunningAttempt>, CallPermit<'a>, Instant), Result<ResponseFuture<'a>, RpcError>> {
        call.timeline.enter(Phase::Interceptors);
        let mut starting = interceptors.start(
            Call::unary(call).into_attempt(&call.intercepted_attempts, self.worker.get()),
            Some(self.remote_addr()),
            call.deadline,
        );
        let mut permit = Some(permit);
        let started = poll_fn(|cx| {
            let started = starting.as_mut().poll(cx);
            if started.is_pending() && self.shared.permits.is_exhausted() {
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
                let mut acquire = pin!(self.acquire(call));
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

    /// Encodes and sends the request within one poll, because the scratch buffer must be returned on the thread that it
    /// was taken from.
    #[inline]
    fn submit_now<'a>(
        &'a self,
        permits: (CallPermit<'a>, Option<UnsentPermit>),
        call: (&'a UnaryCall, &Metadata),
        request: AnyRequest<'_>,
        times: (Instant, Option<Instant>),
    ) -> impl Future<Output = Result<Submitted<'a>, RpcError>> {
        let mut permits = Some(permits);
        poll_fn(move |cx| match permits.take() {
            Some(permits) => Poll::Ready(self.submit(permits, call, &*request, times, cx.waker())),
            None => Poll::Pending,
        })
    }

    /// Encodes and sends a postponed request of `bytes` when it is its turn.
    async fn submit_later<'a>(
        &'a self,
        mut permit: CallPermit<'a>,
        (call, metadata): (&'a UnaryCall, &Metadata),
        request: AnyRequest<'_>,
        mut bytes: usize,
    ) -> Result<ResponseFuture<'a>, RpcError> {
        loop {
            let unsent = self.room_to_encode(call, bytes).await?;
            let now = call.timeline.enter(Phase::Response);
            match self.submit_now((permit, unsent), (call, metadata), request, (now, None)).await? {
                Submitted::Sent(response) => return Ok(response),
                Submitted::Postponed(returned, size) => (permit, bytes) = (returned, size),
            }
        }
    }

    #[inline]
    fn submit<'a>(
        &'a self,
        (permit, unsent): (CallPermit<'a>, Option<UnsentPermit>),
        (call, metadata): (&'a UnaryCall, &Metadata),
        request: &dyn Encode,
        (now, wake_at): (Instant, Option<Instant>),
        waker: &Waker,
    ) -> Result<Submitted<'a>, RpcError> {
        let time_left_ms = call.time_left_ms(now).ok_or_else(expired_unsent)?;
        let mut fields = self.request_fields(
            call.schema,
            metadata,
            call.encoding,
            (call.is_forwarded, call.forwarded_user.clone()),
        )?;
        fields.depth = call.depth;
        fields.pacing = call.paced_by.as_ref().and_then(Context::pacing);
        if let Some(message) = request.large() {
            return self.submit_large((permit, None), call, fields, message).map(Submitted::Sent);
        }
        let mut scratch = Scratch::take();
        request.encode_within(fields.encoding, self.request_bytes_max, &mut scratch.bytes)?;
        let bytes = scratch.bytes.len();
        self.check_request_size(bytes)?;
        if bytes > LANE_MESSAGE_BYTES_MAX || call.waits_for_memory() {
            let needs_room = bytes > LANE_MESSAGE_BYTES_MAX && !call.is_late() && !self.is_callback();
            let unsent = unsent.or_else(|| needs_room.then(|| self.unsent.try_acquire(call, bytes))?);
            if needs_room && unsent.is_none() {
                return Ok(Submitted::Postponed(permit, bytes));
            }
            return self.submit_large((permit, unsent), call, fields, scratch.freeze()).map(Submitted::Sent);
        }
        let method_id = call.method_id;
        let timers = CallTimers { deadline: call.deadline, wake_at };
        let request = LaneRequest {
            method_id,
            timers,
            time_left_ms,
            fields: &fields,
            message: &scratch.bytes,
            paced_by: call.paced_by.as_ref(),
            is_elsewhere: is_elsewhere(&self.runtime),
        };
        let call = self.shared.lanes.pick().submit(permit, &request, waker)?;
        if call.is_concurrent() {
            self.shared.lanes.record_overlap();
        }
        if request.is_elsewhere {
            return Ok(Submitted::Sent(ResponseFuture::with_timer(call, timers)));
        }
        Ok(Submitted::Sent(ResponseFuture::on_lane(call)))
    }
}

/// Returns the response to a unary call that the client refuses to send, as if the server did not have the method.
fn refused(reason: &str) -> ResponseFuture<'static> {
    ResponseFuture::ready(Ok(Response::of(Status::UnknownMethod, bytes::Bytes::from(reason.to_owned()))))
}
