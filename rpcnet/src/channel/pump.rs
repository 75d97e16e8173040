//! Sends a caller's stream of requests.

use std::{
    future::poll_fn,
    pin::Pin,
    sync::{Arc, OnceLock},
    task::{Poll, ready},
};

use super::{RequestSink, streaming::EncodeRequest};
use crate::{Requests, RpcError, call::CountedMessages, codec::SentLists};

/// The error of a caller's stream of requests. Shared with the receiver, which returns it to the caller.
pub(super) type RequestError = Arc<OnceLock<RpcError>>;

/// Sends all requests. Requests that are ready at the same time are sent in one batch, which does not wait for later
/// requests.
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
    let mut ended = false;
    poll_fn(|cx| {
        let mut flushes = 0;
        loop {
            if ended || sink.is_full() {
                if ready!(sink.poll_flush(cx)).is_err() || ended {
                    return Poll::Ready(Ok(()));
                }
                flushes += 1;
                if flushes > FLUSHES_PER_POLL_MAX {
                    cx.waker().wake_by_ref();
                    return Poll::Pending;
                }
            }
            match Pin::as_mut(&mut requests).poll_request(cx) {
                Poll::Ready(Some(request)) => {
                    sink.push(|out| encode(&request?, &mut lists, out))?;
                    messages.count_sent();
                }
                Poll::Ready(None) => {
                    sink.end();
                    ended = true;
                }
                Poll::Pending => {
                    // If the flush is also pending, the transport wakes this task when the flush can continue.
                    return match sink.poll_flush(cx) {
                        Poll::Ready(Err(_)) => Poll::Ready(Ok(())),
                        _ => Poll::Pending,
                    };
                }
            }
        }
    })
    .await
}

/// The maximum number of batches to send before other tasks can run.
const FLUSHES_PER_POLL_MAX: usize = 8;
