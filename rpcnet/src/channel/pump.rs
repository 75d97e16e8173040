//! Sends a caller's stream of requests.

use std::{
    future::poll_fn,
    pin::Pin,
    sync::{Arc, OnceLock},
    task::{Context, Poll, ready},
};

use super::{RequestSink, streaming::EncodeRequest};
use crate::{
    Requests, RpcError,
    call::{
        CountedMessages,
        pace::{Pace, Turn},
    },
    codec::SentLists,
    sys::yield_task,
};

/// The error of a caller's stream of requests. Shared with the receiver, which returns it to the caller.
pub(super) type RequestError = Arc<OnceLock<RpcError>>;

/// Sends all requests. No request waits for a later one: see [`pace`](crate::call::pace).
///
/// `messages` counts the requests. Returns early if the server accepts no more requests. Its response contains the
/// reason.
///
/// # Errors
///
/// Returns an error if the stream of requests has failed, or if a request can't be sent. The caller must then cancel
/// the call.
pub(super) async fn pump<T, R: Requests<T>>(
    sink: &mut RequestSink,
    requests: R,
    encode: EncodeRequest<T>,
    messages: &CountedMessages,
) -> Result<(), RpcError> {
    let mut requests = std::pin::pin!(requests);
    let mut lists = SentLists::new(sink.encoding);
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
            match Pin::as_mut(&mut requests).poll_request(cx) {
                Poll::Ready(Some(request)) => {
                    sink.push(|out| encode(&request?, &mut lists, out))?;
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
