//! Serves a streaming call: moves messages between its stream and its handler.
//!
//! The handler runs as a task of the application runtime, and is connected only to two queues. The session moves
//! messages between the queues and the stream.

use std::{
    convert::Infallible,
    future::{pending, poll_fn},
    mem,
    pin::pin,
    sync::Arc,
};

use futures::poll;
use tokio::time::timeout;

use super::{Session, drain::StreamRegistration, outlet::Outlet};
use crate::{
    ErrorKind, Executed, RpcError,
    call::{BUDGET_STEP_BYTES, ByteBudget, MessageQueue, StreamingHandler, call_cancelled},
    carrier::FrameReceiver,
    codec::copy_if_small,
    dispatch::QUEUE_BYTES_MAX,
    lifecycle::CountGuard,
    limits::{MemoryReservation, Purpose, Share, StreamBudget, out_of_memory},
};

/// A streaming call whose handler has started.
pub(super) struct ServedStream<'a> {
    pub(super) session: &'a Session,
    pub(super) frames: Box<FrameReceiver>,
    pub(super) send: Outlet,
    pub(super) open: StreamRegistration<'a>,
    pub(super) handler: StreamingHandler,
    pub(super) _memory: Arc<MemoryReservation>,
    pub(super) _counted: CountGuard<'a>,
}

/// Moves messages in both directions until the call ends.
pub(super) async fn serve(call: ServedStream<'_>) -> Result<(), RpcError> {
    let ServedStream { session, mut frames, send, open, ref handler, .. } = call;
    handler.context.expect_resumption(true);
    let (was_stopped, error) = tokio::select! {
        sent = send_responses(session, &send, &handler.responses) => match sent {
            Ok(()) => {
                drop(frames);
                // A shutdown must wait until the client has acknowledged the complete response.
                send.close().await;
                return Ok(());
            }
            Err(error) => (error.kind() == ErrorKind::Truncated, error),
        },
        Err(error) = receive_requests(session, &mut frames, handler) => (false, error),
    };
    // A client that cancels resets its half of the stream and stops reading the other one. Either may be noticed first.
    let was_reset = frames.was_reset();
    let in_transit = handler.responses.in_transit();
    drop(frames);
    let was_cancelled = was_reset || was_stopped;
    // After a go-away, a client may cancel a stream in order to move it.
    handler.context.expect_resumption(!was_cancelled || session.is_going_away());
    handler.cancel(if was_cancelled { call_cancelled() } else { error.clone().with_executed(Executed::Yes) });
    drop(open);
    // The client may still read, for example if only its stream of requests has failed. So the stream is reset only
    // when the sent responses have arrived, if there is memory for them: see `quic::workarounds`.
    let mut budget = StreamBudget::new(&session.share);
    if was_reset && budget.resize(in_transit) {
        poll_fn(|cx| send.poll_acknowledged(cx)).await;
    }
    Err(error)
}

/// Sends the handler's responses until the last one.
async fn send_responses(session: &Session, send: &Outlet, responses: &MessageQueue) -> Result<(), RpcError> {
    let delivered = |before: usize, in_transit: usize| {
        session.share.progress.record(before.saturating_sub(in_transit));
        responses.set_in_transit(in_transit);
    };
    loop {
        let next = poll_fn(|cx| {
            let next = responses.poll_next(cx);
            let in_transit = responses.in_transit();
            // While no response is ready, this also checks whether the client has acknowledged all earlier ones.
            if next.is_pending() && in_transit >= BUDGET_STEP_BYTES && send.poll_acknowledged(cx).is_ready() {
                delivered(in_transit, 0);
            }
            next
        });
        let Some(frames) = next.await else {
            return Ok(());
        };
        let frames = frames?;
        send.send(frames).await?;
        session.message_bytes.add(0, responses.take_message_bytes());
        let in_transit = responses.in_transit();
        if in_transit >= BUDGET_STEP_BYTES {
            delivered(in_transit, send.held_bytes());
        }
    }
}

/// Passes requests to the handler until the stream fails. Returns the stream's error.
async fn receive_requests(
    session: &Session,
    frames: &mut FrameReceiver,
    handler: &StreamingHandler,
) -> Result<Infallible, RpcError> {
    let _remaining = RemainingRequests { share: &session.share, requests: &handler.requests };
    // The future is boxed, because the requests of most calls end long before their responses.
    Box::pin(read_requests(session, frames, handler)).await?;
    // A client keeps its half of the stream open until it has the response. If it finishes its half without a reset, it
    // still expects the response.
    match frames.next().await? {
        None => pending().await,
        Some(frame) => Err(frame.kind.unexpected()),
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
    let bytes_max = share.limits().message_bytes_max;
    let mut reservation = MemoryReservation::new(share);
    loop {
        let room = tokio::select! {
            biased;
            room = wait_for_room(share, handler) => room,
            error = frames.failed() => return Err(error),
        };
        reservation.release();
        let read = match room {
            Ok(()) => frames.next_message(bytes_max, |bytes| reservation.add_received(bytes, Purpose::Existing)).await,
            Err(error) => Err(error),
        };
        // From here on, any delay is caused by the handler, not by the client.
        reservation.wait_for_server();
        match read {
            // Small messages are copied, because the handler may keep them, and each would keep a whole packet buffer
            // allocated.
            Ok(Some(message)) => {
                session.message_bytes.add(message.len(), 0);
                requests.push_with_overhead(copy_if_small(message.into_bytes()), frames.take_skipped());
                // A large message counts until the handler takes it. Smaller ones are bounded by the size of the queue.
                if reservation.bytes() >= QUEUE_BYTES_MAX {
                    let next = MemoryReservation::new(share);
                    requests.keep_until_read(mem::replace(&mut reservation, next));
                }
            }
            Ok(None) => {
                requests.end(Ok(()));
                return Ok(());
            }
            Err(error) if matches!(error.kind(), ErrorKind::MessageTooLarge | ErrorKind::Overloaded) => {
                reservation.release();
                requests.end(Err(error.clone()));
                // The handler receives the error and can still send responses. Later requests are discarded, because
                // they would otherwise take memory until the stream ends.
                if error.kind() == ErrorKind::MessageTooLarge {
                    frames.discard(usize::MAX).await?;
                } else if !frames.discard(DISCARDED_BYTES_MAX).await? {
                    share.note_out_of_memory();
                    let reason = "call cancelled: the client continues an upload for which there was no memory";
                    share.log(reason, "");
                    return Err(error);
                }
                return pending().await;
            }
            Err(error) => return Err(error),
        }
    }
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
            self.requests.keep_until_read(MemoryReservation::of_server(self.share, bytes));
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
    let mut no_memory = pin!(share.unread.no_room.notified());
    let stall_timeout = share.limits().stall_timeout;
    loop {
        let waited = async {
            let room = timeout(stall_timeout, &mut room);
            match handler.responses.is_full() {
                // The handler may be waiting for the client to read its responses, so the client can count as stalled.
                true => room.await.is_ok(),
                false => share.progress.blocked_on_handler(room).await.is_ok(),
            }
        };
        tokio::select! {
            has_room = waited => if has_room {
                return Ok(());
            },
            () = &mut no_memory => return Err(out_of_memory()),
        }
    }
}

/// The number of bytes that a client may still send on a stream after there was no memory for a request. Then the call
/// is cancelled, because its handler may never read the error, and the client would continue at full speed.
const DISCARDED_BYTES_MAX: usize = 16 << 20;
