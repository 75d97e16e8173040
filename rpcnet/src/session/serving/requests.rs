//! Passes the requests of a streaming call to its handler, as fast as the handler and the server's memory permit.
//!
//! A large request is read only when its whole size is reserved, so incomplete requests never wait for each other. It
//! is read ahead of the handler if there is room for that, and otherwise when the handler awaits it.

use std::{
    convert::Infallible,
    future::{pending, poll_fn},
    mem,
    pin::pin,
    sync::Arc,
    time::Duration,
};

use futures::poll;
use tokio::time::{sleep, timeout};

use super::{Session, incoming};
use crate::{
    ErrorKind, RpcError,
    call::{MessageQueue, StreamingHandler},
    carrier::FrameReceiver,
    dispatch::QUEUE_BYTES_MAX,
    limits::{ArrivingMessage, Claimant, MemoryReservation, Share, Until, Use, out_of_memory},
    wire::{Body, Grant, UNANNOUNCED_BYTES_MAX, copy_if_small},
};

/// Passes requests to the handler until the stream fails. Returns the stream's error.
pub(super) async fn receive(
    session: &Session,
    frames: &mut FrameReceiver,
    handler: &StreamingHandler,
) -> Result<Infallible, RpcError> {
    let _remaining = RemainingRequests { share: &session.share, requests: &handler.requests };
    // The future is boxed, because the requests of most calls end long before their responses.
    Box::pin(read_requests(session, frames, handler)).await?;
    session.end_credit(frames);
    // A client keeps its half of the stream open until it has the response. If it finishes its half without a reset, it
    // still expects the response.
    match frames.next().await? {
        None => pending().await,
        Some(frame) => Err(frame.kind.unexpected()),
    }
}

/// Tells the client at intervals that the handler still reads, so that its timeout for the response starts anew.
pub(super) async fn report_progress(session: &Session, stream: u64, requests: &MessageQueue) -> Infallible {
    loop {
        let seen = requests.progress();
        sleep(REPORT_INTERVAL).await;
        poll_fn(|cx| requests.poll_progress(seen, cx)).await;
        // Otherwise, the client has not sent its last request.
        if requests.is_up_to_reader() {
            session.credits.send(Grant::new(stream, 0));
        }
    }
}

/// Passes requests to the handler until their end.
async fn read_requests(
    session: &Session,
    frames: &mut FrameReceiver,
    handler: &StreamingHandler,
) -> Result<(), RpcError> {
    let share = &session.share;
    let requests = &handler.requests;
    let claimant = Claimant::new(handler.context.depth(), handler.context.pacing());
    let mut memory = MemoryReservation::of_call(share, Until::Transferred, claimant);
    let mut queue_bytes = QUEUE_BYTES_MAX;
    loop {
        if mem::replace(&mut queue_bytes, queue_bytes_of(frames)) != queue_bytes {
            requests.set_bytes_max(queue_bytes);
        }
        let read = match reading_ahead(frames, handler, wait_for_room(share, handler)).await? {
            Ok(()) => read_request(session, frames, handler, &mut memory, queue_bytes).await,
            Err(error) => Err(error),
        };
        match read {
            // Small messages are copied, because the handler may keep them, and each would keep a whole packet buffer
            // allocated.
            Ok(Some(message)) => {
                session.message_bytes.add(message.len(), 0);
                requests.push_with_overhead(copy_if_small(message.into_bytes()), frames.take_skipped());
                // A large message counts until the handler takes it. Smaller ones are bounded by the size of the queue.
                if memory.bytes() >= queue_bytes {
                    memory.set_until(Until::Processed);
                    if memory.is_awaited_item() && timeout(TAKING_TIME, requests.room()).await.is_err() {
                        memory.count_as_ahead();
                    }
                    let next = memory.sibling(Until::Transferred);
                    requests.keep_until_read(mem::replace(&mut memory, next));
                }
                memory.release();
            }
            Ok(None) => {
                requests.end(Ok(()));
                return Ok(());
            }
            Err(error) if matches!(error.kind(), ErrorKind::MessageTooLarge | ErrorKind::Overloaded) => {
                memory.release();
                requests.end(Err(error.clone()));
                return discard(share, frames, error).await;
            }
            Err(error) => return Err(error),
        }
    }
}

/// Returns the size of the handler's queue. It is not counted, so a stream with a small window gets a small one.
fn queue_bytes_of(frames: &FrameReceiver) -> usize {
    let window = frames.read_ahead.as_ref().map(|ahead| ahead.credit.window());
    if window.is_some_and(|window| window < 2 * QUEUE_BYTES_MAX) { UNANNOUNCED_BYTES_MAX } else { QUEUE_BYTES_MAX }
}

/// Reads the next request into `memory`. Returns `None` after the last one.
async fn read_request(
    session: &Session,
    frames: &mut FrameReceiver,
    handler: &StreamingHandler,
    memory: &mut MemoryReservation,
    queue_bytes: usize,
) -> Result<Option<Body>, RpcError> {
    let share = &session.share;
    let size = incoming::announced_size(share, frames).await?;
    if let Some(size) = size.filter(|size| *size > queue_bytes) {
        if !memory.resize(Use::Ahead, size) {
            reading_ahead(frames, handler, Box::pin(reserve_for_handler(handler, memory, size))).await?;
        }
        frames.grant_message(size);
    }
    incoming::message(share, frames, ArrivingMessage::item(memory, queue_bytes)).await
}

/// Runs `waiting`, and meanwhile takes the data that has credit. Returns the stream's error if it fails first.
async fn reading_ahead<T>(
    frames: &mut FrameReceiver,
    handler: &StreamingHandler,
    waiting: impl Future<Output = T>,
) -> Result<T, RpcError> {
    let mut waiting = pin!(waiting);
    loop {
        tokio::select! {
            biased;
            done = &mut waiting => return Ok(done),
            error = frames.failed() => return Err(error),
            () = async { sleep(ROOM_AHEAD_INTERVAL).await } => {}
        }
        // A caller that writes before it reads continues only if the call runs ahead of its readers.
        frames.read_ahead.iter_mut().for_each(|ahead| ahead.widen_if_used_up());
        handler.responses.ask_writer_again();
    }
}

/// Reserves the memory of a request that the handler will take.
async fn reserve_for_handler(handler: &StreamingHandler, memory: &mut MemoryReservation, size: usize) {
    reserve_ahead_or_awaited(handler, memory, size).await;
    if memory.is_awaited_item() && handler.responses.waits_for_caller() {
        // A handler that asks for requests through its stream of responses would not take this one.
        memory.release();
        handler.requests.ask_reader_again();
        reserve_ahead_or_awaited(handler, memory, size).await;
    }
}

async fn reserve_ahead_or_awaited(handler: &StreamingHandler, memory: &mut MemoryReservation, size: usize) {
    while timeout(ROOM_AHEAD_INTERVAL, poll_fn(|cx| handler.requests.poll_awaited(cx))).await.is_err() {
        if memory.resize(Use::Ahead, size) {
            return;
        }
    }
    memory.await_item(size).await;
}

/// Discards the requests after one that was refused, because they would take memory until the stream ends. The handler
/// receives the error, and can still send responses.
async fn discard(share: &Share, frames: &mut FrameReceiver, error: RpcError) -> Result<(), RpcError> {
    if error.kind() == ErrorKind::MessageTooLarge {
        frames.discard(usize::MAX).await?;
    } else if !frames.discard(DISCARDED_BYTES_MAX).await? {
        share.note_excess();
        share.log("call cancelled: the client continues an upload for which there was no memory", "");
        return Err(error);
    }
    pending().await
}

/// A guard that reserves memory for the requests that the handler has not read when their stream ends. The limit of
/// streams then no longer bounds them.
struct RemainingRequests<'a> {
    share: &'a Arc<Share>,
    requests: &'a MessageQueue,
}

impl Drop for RemainingRequests<'_> {
    fn drop(&mut self) {
        let bytes = self.requests.bytes();
        if bytes > 0 {
            // This releases the reservation of a large message first, so that it does not count twice.
            self.requests.keep_until_read(());
            self.requests.keep_until_read(MemoryReservation::of_server(self.share, Use::Request, bytes));
        }
    }
}

/// Waits until the handler has read most of its requests. Meanwhile, [`watch`](super::watch) counts the data that
/// the carrier buffers.
///
/// # Errors
///
/// Returns `Overloaded` if there is no memory for this data.
async fn wait_for_room(share: &Share, handler: &StreamingHandler) -> Result<(), RpcError> {
    let mut room = pin!(handler.requests.room());
    // If the handler has dropped its stream of requests, this is ready as well, and new requests are discarded.
    if poll!(&mut room).is_ready() {
        return Ok(());
    }
    tokio::select! {
        _ = room => Ok(()),
        () = share.unread.no_room.notified() => Err(out_of_memory()),
    }
}

/// The time in which a handler takes a request that it has awaited. Otherwise, it has turned to something else.
const TAKING_TIME: Duration = Duration::from_millis(100);

/// How often a waiting call looks for room ahead of its readers, which has no line.
const ROOM_AHEAD_INTERVAL: Duration = Duration::from_secs(1);

/// The shortest time between two reports that a handler reads.
const REPORT_INTERVAL: Duration = Duration::from_secs(1);

/// The number of bytes that a client may still send on a stream after there was no memory for a request. Then the call
/// is cancelled, because its handler may never read the error, and the client would continue at full speed.
const DISCARDED_BYTES_MAX: usize = 16 << 20;
