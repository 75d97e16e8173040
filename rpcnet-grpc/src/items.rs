//! Ends streams of responses whose client stalls, or whose gateway shuts down.

use std::{sync::Arc, task::Poll};

use connectrpc::EncodedStream;
use futures::{
    FutureExt, StreamExt,
    stream::{self, BoxStream},
};
use rpcnet::{ErrorKind, Executed, RpcError};
use rpcnet_gateway::{InFlight, Phase, StalledStreams};
use tokio::{sync::mpsc, task::JoinSet};

use crate::errors;

type Item = Result<Vec<u8>, RpcError>;
pub(crate) type Items = BoxStream<'static, Item>;

/// Ends a stream with an error when the shutdown reaches `phase`.
pub(crate) fn until(phase: Phase, mut in_flight: InFlight, mut items: EncodedStream) -> EncodedStream {
    let mut reached = Box::pin(async move { in_flight.reached(phase).await }.fuse());
    Box::pin(stream::poll_fn(move |cx| match reached.poll_unpin(cx) {
        Poll::Ready(()) => Poll::Ready(Some(Err(errors::stopped(Executed::Maybe)))),
        Poll::Pending => items.poll_next_unpin(cx),
    }))
}

/// Reads the items in a task, which can cancel the call while the HTTP server does not poll the response.
pub(crate) fn evictable(items: Items, stalled: Arc<StalledStreams>) -> Items {
    let (sender, mut batches) = mpsc::channel(1);
    let mut task = JoinSet::new();
    task.spawn(async move { pump(items, sender, &stalled).await });
    let end = async move {
        let is_complete = matches!(task.join_next().await, Some(Ok(Some(()))));
        let evicted = || RpcError::of_channel(ErrorKind::Overloaded, Executed::Yes, "the client does not read");
        if is_complete { Vec::new() } else { vec![Err(evicted())] }
    };
    stream::poll_fn(move |cx| batches.poll_recv(cx)).chain(stream::once(end)).flat_map(stream::iter).boxed()
}

/// Returns `None` if the stream was evicted.
async fn pump(items: Items, sender: mpsc::Sender<Vec<Item>>, stalled: &StalledStreams) -> Option<()> {
    let mut items = items.fuse();
    while !items.is_done() {
        let room = stalled.wait(sender.reserve()).await?.ok()?;
        let mut batch = Vec::new();
        let mut bytes = 0;
        let mut next = items.next().await;
        while let Some(item) = next {
            bytes += size_of::<Item>() + item.as_ref().map_or(0, Vec::len);
            batch.push(item);
            next = if bytes < BATCH_BYTES { items.next().now_or_never().flatten() } else { None };
        }
        room.send(batch);
    }
    Some(())
}

const BATCH_BYTES: usize = 16 * 1024;
