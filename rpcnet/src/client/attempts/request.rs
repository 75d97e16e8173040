//! Sends one attempt of a unary or a streaming call, and waits for its answer.

use std::{
    sync::Arc,
    task::{self, Poll},
};

use futures::FutureExt;

use super::{Admission, Route};
use crate::{
    RpcError,
    call::{AnyCall, AnyRequest, Response, StreamingCall, UnaryCall},
    channel::{Halves, Pending, await_start},
    session::{CallPermit, Connection, ResponseFuture},
    sys::Instant,
};

/// A call with its request, or with the first one of a stream.
pub(super) enum Request<'a> {
    Unary(&'a UnaryCall, AnyRequest<'a>),
    Streaming(&'a StreamingCall, Option<&'a [u8]>),
}

/// The answer to an attempt.
pub(super) enum Answer {
    Response(Response),
    /// The stream has started. A call with a stream of requests counts as started once it is open, because it cannot
    /// be repeated after that.
    Stream(Box<Halves>),
}

/// An attempt that waits for its answer. Dropping it cancels the attempt.
pub(super) enum Sent<'a> {
    /// The time is [`Timing::late_at`](super::Timing::late_at).
    Unary(ResponseFuture<'a>, Option<Instant>),
    Streaming(Pending<'a, Halves>),
}

impl<'a> Request<'a> {
    #[inline]
    pub(super) fn call(&self) -> AnyCall<'a> {
        match self {
            Self::Unary(call, _) => AnyCall::Unary(call),
            Self::Streaming(call, _) => AnyCall::Streaming(call),
        }
    }

    pub(super) fn size(&mut self) -> usize {
        match self {
            Self::Unary(call, message) => message.size(call.request_bytes_max),
            Self::Streaming(_, first) => first.map_or(0, <[u8]>::len),
        }
    }

    /// Sends an attempt over `connection`. Returns `None` if that has no permit for it.
    pub(super) async fn send<'c, R: Route>(
        &mut self,
        connection: &'c Arc<Connection>,
        mut admission: Admission,
        route: &mut R,
        attempt: &mut R::Attempt,
    ) -> Result<Option<Sent<'c>>, RpcError>
    where
        'a: 'c,
    {
        let (call, message) = match self {
            Self::Unary(call, message) => (*call, &mut **message),
            // The future is boxed, so that unary calls stay small.
            Self::Streaming(call, first) => {
                return Box::pin(open_stream(connection, (call, *first), admission, route, attempt)).await;
            }
        };
        let permit = match &mut admission {
            Admission::Reserved(reserved) => reserved.take_for_call(connection),
            _ => free_permit(connection, call),
        };
        let Some(permit) = permit else { return Ok(None) };
        let timing = route.begin(attempt);
        let mut response = connection.send(permit, call, message, timing.now, timing.late_at).await?;
        if let Admission::Reserved(reserved) = admission {
            reserved.keep_for(&mut response);
        }
        route.on_sent(attempt);
        Ok(Some(Sent::Unary(response, timing.late_at)))
    }
}

async fn open_stream<'c, R: Route>(
    connection: &Arc<Connection>,
    (call, first): (&'c StreamingCall, Option<&[u8]>),
    admission: Admission,
    route: &mut R,
    attempt: &mut R::Attempt,
) -> Result<Option<Sent<'c>>, RpcError> {
    let permit = match admission {
        Admission::Reserved(reserved) => reserved.into_stream_permit(),
        Admission::OwnSlot => Some(connection.acquire_in_own_slot(call).await?),
        Admission::IfFree if connection.has_slots_for(call.method_id) => None,
        Admission::IfFree => connection.try_acquire_stream(),
    };
    let Some(permit) = permit else { return Ok(None) };
    route.begin(attempt);
    let (sink, receiver) = connection.start_streaming(permit, call, first).await?;
    let halves = (sink, receiver.with_observer(route.on_sent(attempt)));
    let started = async move { if call.keeps_request { await_start(call, halves).await } else { Ok(halves) } };
    Ok(Some(Sent::Streaming(Box::pin(started))))
}

impl Sent<'_> {
    #[inline]
    pub(super) fn poll(&mut self, cx: &mut task::Context<'_>) -> Poll<Result<Answer, RpcError>> {
        match self {
            Self::Unary(response, _) => response.poll_unpin(cx).map_ok(Answer::Response),
            Self::Streaming(started) => started.poll_unpin(cx).map_ok(|halves| Answer::Stream(Box::new(halves))),
        }
    }

    /// Polls the only attempt of a call. Returns `None` once the route should consider another one beside it.
    pub(super) fn poll_unless_late(
        &mut self,
        call: AnyCall<'_>,
        connection: &Connection,
        cx: &mut task::Context<'_>,
    ) -> Poll<Option<Result<Answer, RpcError>>> {
        match (self, call) {
            (Self::Unary(response, late_at), AnyCall::Unary(call)) => {
                let response = poll_unless_late(response, call, connection, *late_at, cx);
                response.map(|response| Some(response?.map(Answer::Response)))
            }
            _ if call.is_repeatable() => Poll::Ready(None),
            (sent, _) => sent.poll(cx).map(Some),
        }
    }
}

/// Returns a permit for `call` if `connection` has a free one, and the call needs no slot.
#[inline]
pub(super) fn free_permit<'c>(connection: &'c Connection, call: &UnaryCall) -> Option<CallPermit<'c>> {
    if connection.has_slots_for(call.method_id) { None } else { connection.try_acquire() }
}

/// Like [`Sent::poll_unless_late`], for a unary call.
///
/// A lane wakes its callers for that, because a timer for each small call would cost as much as the rest of it. Other
/// attempts of an idempotent call leave the waiting to the route from their start.
#[inline(always)]
pub(super) fn poll_unless_late(
    response: &mut ResponseFuture<'_>,
    call: &UnaryCall,
    connection: &Connection,
    late_at: Option<Instant>,
    cx: &mut task::Context<'_>,
) -> Poll<Option<Result<Response, RpcError>>> {
    match call.is_idempotent() {
        false => response.poll_unpin(cx).map(Some),
        true if response.is_on_lane() => response.poll_unless_late(connection.health(), call.method_id, late_at, cx),
        true => Poll::Ready(None),
    }
}
