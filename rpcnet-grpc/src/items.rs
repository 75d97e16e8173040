//! Passes a stream of responses on, until its upload is evicted or the gateway shuts down.

use std::{
    sync::Arc,
    task::{Poll, ready},
};

use bytes::Bytes;
use connectrpc::{ConnectError, EncodedStream};
use futures::{
    FutureExt, StreamExt,
    stream::{self, BoxStream},
};
use rpcnet::Executed;
use rpcnet_gateway::{DrainPhase, InFlight};

use crate::{errors, exchange::Exchange, http2::Eviction};

pub(crate) type Responses<T> = BoxStream<'static, Result<T, ConnectError>>;

/// Ends a stream with an error when the shutdown reaches `phase`.
pub(crate) fn until<T: 'static>(phase: DrainPhase, mut in_flight: InFlight, items: Responses<T>) -> Responses<T> {
    let stopped = async move {
        in_flight.reached(phase).await;
        errors::stopped(Executed::Maybe)
    };
    until_error(stopped, items)
}

/// Ends a stream with an error when the upload of its call is evicted.
pub(crate) fn until_evicted<T: 'static>(eviction: Option<Eviction>, items: Responses<T>) -> Responses<T> {
    let Some(eviction) = eviction else { return items };
    until_error(eviction.happened().map(|()| errors::evicted()), items)
}

fn until_error<T: 'static>(
    error: impl Future<Output = ConnectError> + Send + 'static,
    mut items: Responses<T>,
) -> Responses<T> {
    let mut error = Box::pin(error.fuse());
    Box::pin(stream::poll_fn(move |cx| match error.poll_unpin(cx) {
        Poll::Ready(error) => Poll::Ready(Some(Err(error))),
        Poll::Pending => items.poll_next_unpin(cx),
    }))
}

/// Leaves the `envelopes` in the exchange for the response's body, and gives connectrpc only their end. It takes one
/// message at a time, each in a buffer of its own.
pub(crate) fn bypass(mut envelopes: Responses<Bytes>, exchange: Arc<Exchange>) -> EncodedStream {
    Box::pin(stream::poll_fn(move |cx| {
        let Some(data) = ready!(envelopes.poll_next_unpin(cx)) else { return Poll::Ready(None) };
        *exchange.envelopes.lock() = Some(data?);
        // The body returns them instead, so it is polled again.
        Poll::Pending
    }))
}
