//! Sends a caller's stream of requests.

use std::{
    future::poll_fn,
    pin::Pin,
    sync::{Arc, OnceLock},
    task::{Context, Poll, ready},
};

use super::RequestSink;
use crate::{
    Requests, RpcError,
    call::{CountedMessages, Pace, Turn},
    sys::yield_task,
    wire::SentLists,
};

/// The error of a caller's stream of requests. Shared with the receiver, which returns it to the caller.
pub(super) type RequestError = Arc<OnceLock<RpcError>>;

/// Appends an encoded request to a buffer.
pub(crate) type EncodeRequest<T> = fn(&T, &mut SentLists, &mut Vec<u8>) -> Result<(), RpcError>;

/// A caller's stream of requests of any type.
pub(crate) type AnyRequests<'a> = Pin<Box<dyn PushRequests + 'a>>;

pub(crate) trait PushRequests: Send {
    /// Appends the next request to `sink`. Returns `None` after the last one.
    fn poll_push(self: Pin<&mut Self>, cx: &mut Context<'_>, sink: &mut RequestSink) -> Poll<Option<Pushed>>;
}

pub(crate) type Pushed = Result<(), RpcError>;

/// Hides the type of `requests`, which are encoded with `encode`.
pub(crate) fn encoded<'a, T: 'a>(requests: impl Requests<T>, encode: EncodeRequest<T>) -> AnyRequests<'a> {
    Box::pin(Encoded { requests, encode })
}

pin_project_lite::pin_project! {
    struct Encoded<R, T> {
        #[pin]
        requests: R,
        encode: EncodeRequest<T>,
    }
}

impl<R: Requests<T>, T> PushRequests for Encoded<R, T> {
    fn poll_push(self: Pin<&mut Self>, cx: &mut Context<'_>, sink: &mut RequestSink) -> Poll<Option<Pushed>> {
        let this = self.project();
        let Some(request) = ready!(this.requests.poll_request(cx)) else { return Poll::Ready(None) };
        let encode = *this.encode;
        Poll::Ready(Some(sink.push(&|lists, out| encode(request.as_ref().map_err(RpcError::clone)?, lists, out))))
    }
}

/// Sends all requests. No request waits for a later one: see [`pace`](crate::call::pace).
///
/// `messages` counts the requests. Returns early if the server accepts no more requests. Its response contains the
/// reason.
///
/// # Errors
///
/// Returns an error if the stream of requests has failed, or if a request can't be sent. The caller must then cancel
/// the call.
pub(super) async fn pump(
    sink: &mut RequestSink,
    mut requests: AnyRequests<'_>,
    messages: &CountedMessages,
) -> Result<(), RpcError> {
    let mut pace = Pace::Busy;
    let mut ended = false;
    poll_fn(|cx| {
        let turn = Turn::begin();
        loop {
            if ended {
                return sink.poll_flush(cx).map(|_| Ok(()));
            }
            if ready!(sink.poll_hand_over(cx)).is_err() {
                return Poll::Ready(Ok(()));
            }
            match requests.as_mut().poll_push(cx, sink) {
                Poll::Ready(Some(pushed)) => {
                    pushed?;
                    messages.count_sent();
                    if turn.ends_with_item(&mut pace) {
                        yield_task(cx);
                        return flush_and_pause(sink, cx);
                    }
                }
                Poll::Ready(None) => {
                    sink.end();
                    ended = true;
                }
                Poll::Pending => {
                    pace = Pace::Waiting;
                    return flush_and_pause(sink, cx);
                }
            }
        }
    })
    .await
}

/// Returns `Pending`, unless the server accepts no more requests. If the flush is incomplete, the transport wakes the
/// task when it can continue.
fn flush_and_pause(sink: &mut RequestSink, cx: &mut Context<'_>) -> Poll<Result<(), RpcError>> {
    match sink.poll_flush(cx) {
        Poll::Ready(Err(_)) => Poll::Ready(Ok(())),
        Poll::Ready(Ok(())) | Poll::Pending => Poll::Pending,
    }
}
