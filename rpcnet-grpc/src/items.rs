//! Passes a stream of responses on, until its client stalls, its upload is evicted or the gateway shuts down.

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
use rpcnet::{ErrorKind, Executed, RpcError};
use rpcnet_gateway::{DrainPhase, InFlight, StalledStreams};
use tokio::{sync::mpsc, task::JoinSet};

use crate::{batch::Items, errors, exchange::Exchange, http2::Eviction};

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

/// Reads the items in a task, which can cancel the call while the HTTP server does not poll the response.
pub(crate) fn evictable(mut items: Items, stalled: Arc<StalledStreams>) -> Items {
    let (sender, mut batches) = mpsc::channel(1);
    let mut task = JoinSet::new();
    task.spawn(async move {
        loop {
            let Some(Ok(room)) = stalled.wait(sender.reserve()).await else { return Pump::Evicted };
            let Some(batch) = items.next().await else { return Pump::Complete };
            let is_last = batch.as_ref().map_or(true, |batch| batch.is_last);
            room.send(batch);
            if is_last {
                return Pump::Complete;
            }
        }
    });
    let eviction = async move {
        let is_complete = matches!(task.join_next().await, Some(Ok(Pump::Complete)));
        let evicted = || RpcError::of_channel(ErrorKind::Overloaded, Executed::Yes, "the client does not read");
        stream::iter((!is_complete).then(|| Err(evicted())))
    };
    stream::poll_fn(move |cx| batches.poll_recv(cx)).chain(eviction.flatten_stream()).boxed()
}

/// How the task that reads the items has ended.
enum Pump {
    Complete,
    Evicted,
}
