//! Serves a streaming call: moves messages between its QUIC stream and its handler.
//!
//! The handler runs on the application runtime, and is connected only to two queues. The connection's IO thread moves
//! messages between the queues and the QUIC stream.

use std::{
    convert::Infallible,
    future::{pending, poll_fn},
    mem,
    pin::pin,
    sync::Arc,
};

use futures::poll;
use tokio::time::{Instant, timeout};

use super::{
    fair_share::Purpose,
    large_call::{read_head, read_message, refuse_stream, reserve_metadata, respond},
    memory::{MemoryReservation, StreamBudget, out_of_memory},
    router::Route,
    sent_buffers::SentBuffers,
    shared::{ConnectionShared, deadline_of},
    streaming_handler::{QUEUE_BYTES_MAX, StreamingRequest, spawn_streaming},
};
use crate::{
    ErrorKind, Executed, Metadata, MethodKind, RpcError,
    call::{BUDGET_STEP_BYTES, ByteBudget, Queue, StreamingHandler, call_cancelled},
    codec::{Body, copy_if_small},
    lifecycle::CountGuard,
    proto::{Frame, ProtocolError, RequestHead, Status},
    service::Reply,
    transport::frames::{FrameReceiver, FrameSender},
};

/// Reads the head of the call, starts its handler, and moves messages in both directions until the call ends.
pub(crate) async fn serve(
    connection: Arc<ConnectionShared>,
    mut frames: FrameReceiver,
    mut send: FrameSender,
) -> Result<(), RpcError> {
    let mut head = connection.in_time(read_head(&mut frames)).await?;
    let Ok(mut stream) = MemoryReservation::of_stream(&connection) else {
        return refuse_stream(&connection, send, head.call_id).await;
    };
    let _counted = CountGuard::begin(&connection.server.streams);
    let open = connection.drain.open_stream(send.id());
    let admitted = connection.admit_large_request(&head);
    let admitted = admitted.and_then(|request| reserve_metadata(&mut stream, &mut head, request));
    let stream = Arc::new(stream);
    let handler = match start(&connection, admitted, &stream, &head, &mut frames).await? {
        Ok(handler) => handler,
        Err(refusal) => {
            return respond(&connection, send, head.call_id, refusal.bounded(connection.response_bytes_max())).await;
        }
    };
    open.start(handler.context());
    let left = tokio::select! {
        sent = send_responses(&connection, &mut send, &handler.responses) => match sent {
            Ok(()) => {
                drop(frames);
                // A shutdown must wait until the client has acknowledged the complete response.
                send.close().await;
                return Ok(());
            }
            Err(left) => left,
        },
        Err(left) = receive_requests(&connection, &mut frames, &handler) => left,
    };
    // A client that cancels resets its half of the stream and stops reading the other one. Either may be noticed first.
    let was_reset = frames.was_reset();
    // QUIC keeps each buffer until the client has acknowledged all of it.
    let in_transit = handler.responses.in_transit();
    drop(frames);
    handler.cancel(request_error(&left, was_reset || send.was_stopped()));
    if was_reset {
        // The client may still read, for example if only its stream of requests has failed.
        drop(open);
        deliver(&connection, &mut send, in_transit).await;
    }
    Err(left)
}

/// Starts the handler, or returns the reply that refuses the call. The handler shares `stream`, the memory
/// reservation that includes the call's metadata, because it may outlive the QUIC stream.
async fn start(
    connection: &Arc<ConnectionShared>,
    admitted: Result<(&Arc<Route>, Metadata), Status>,
    stream: &Arc<MemoryReservation>,
    head: &RequestHead,
    frames: &mut FrameReceiver,
) -> Result<Result<StreamingHandler, Reply>, RpcError> {
    let (route, metadata) = match admitted {
        Ok(admitted) => admitted,
        Err(status) => return Ok(Err(Reply::status(status, ""))),
    };
    if route.kind == MethodKind::Unary {
        let reason = format!("`{}` is a unary method, but was called as a streaming one", route.name);
        return Ok(Err(Reply::status(Status::MalformedRequest, reason)));
    }
    let deadline = deadline_of(head, Instant::now());
    let (message, permit) = if route.raw {
        // Raw handlers have no arguments, so all messages are requests.
        (Body::default(), connection.admit(route.kind))
    } else {
        match read_message(connection, frames, route.kind, deadline).await {
            Ok(read) => read,
            Err(refusal) => return refusal.map(Err),
        }
    };
    #[cfg(feature = "reflection")]
    connection.count_call(route, &head.fields, Instant::now());
    let call = StreamingRequest {
        message,
        encoding: head.fields.encoding,
        deadline,
        origin: connection.origin(),
        metadata,
        response_bytes_max: connection.response_bytes_max(),
        budget: Some(Box::new(StreamBudget::new(connection))),
    };
    Ok(Ok(spawn_streaming(&**connection, &connection.server.router, route, call, (permit, Arc::clone(stream)))))
}

/// Sends the handler's responses until the last one.
async fn send_responses(
    connection: &ConnectionShared,
    send: &mut FrameSender,
    responses: &Queue,
) -> Result<(), RpcError> {
    let delivered = |before: usize, in_transit: usize| {
        connection.memory.record_progress(before.saturating_sub(in_transit));
        responses.set_in_transit(in_transit);
    };
    let mut sent = SentBuffers::default();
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
        sent.add(frames.len(), frames.len());
        send.send(frames).await?;
        connection.message_bytes.add_sent(responses.take_message_bytes());
        let in_transit = responses.in_transit();
        if in_transit >= BUDGET_STEP_BYTES {
            delivered(in_transit, sent.held(send.unacknowledged()));
        }
    }
}

/// Passes requests to the handler until the stream fails. Returns the stream's error.
async fn receive_requests(
    connection: &Arc<ConnectionShared>,
    frames: &mut FrameReceiver,
    handler: &StreamingHandler,
) -> Result<Infallible, RpcError> {
    let requests = &handler.requests;
    let bytes_max = connection.server.config.settings().limits.message_bytes_max;
    let mut reservation = MemoryReservation::new(Arc::clone(connection));
    let _remaining = RemainingRequests { connection, requests };
    loop {
        let room = tokio::select! {
            biased;
            room = wait_for_room(connection, handler) => room,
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
                connection.message_bytes.add_received(message.len());
                requests.push_with_overhead(copy_if_small(message.into_bytes()), frames.take_skipped());
                // A large message counts until the handler takes it. Smaller ones are bounded by the size of the queue.
                if reservation.bytes() >= QUEUE_BYTES_MAX {
                    let next = MemoryReservation::new(Arc::clone(connection));
                    requests.keep_until_read(mem::replace(&mut reservation, next));
                }
            }
            Ok(None) => {
                requests.end(Ok(()));
                break;
            }
            Err(error) if matches!(error.kind(), ErrorKind::MessageTooLarge | ErrorKind::Overloaded) => {
                reservation.release();
                requests.end(Err(error.clone()));
                // The handler receives the error and can still send responses. Later requests are discarded, because
                // they would otherwise take memory until the stream ends.
                if error.kind() == ErrorKind::MessageTooLarge {
                    frames.discard().await?;
                } else if !frames.discard_up_to(DISCARDED_BYTES_MAX).await? {
                    connection.note_out_of_memory();
                    let reason = "call cancelled: the client continues an upload for which there was no memory";
                    connection.server.log_refusal(connection.peer, reason);
                    return Err(error);
                }
                return pending().await;
            }
            Err(error) => return Err(error),
        }
    }
    // A client keeps its half of the stream open until it has the response. If it finishes its half without a reset, it
    // still expects the response.
    match frames.next().await? {
        None => pending().await,
        Some(Frame { kind, .. }) => Err(ProtocolError::UnexpectedFrame { kind: kind.byte() }.into()),
    }
}

/// A guard that reserves memory for the requests that the handler has not read when their stream ends. The limit of
/// streams then no longer bounds them.
struct RemainingRequests<'a> {
    connection: &'a Arc<ConnectionShared>,
    requests: &'a Queue,
}

impl Drop for RemainingRequests<'_> {
    fn drop(&mut self) {
        let bytes = self.requests.bytes();
        if bytes > 0 {
            let mut reservation = MemoryReservation::new(Arc::clone(self.connection));
            reservation.wait_for_server();
            // This releases the reservation of a large message first, so that it does not count twice.
            self.requests.keep_until_read(());
            reservation.force(bytes);
            self.requests.keep_until_read(reservation);
        }
    }
}

/// Waits until the handler has read most of its requests. Meanwhile, [`UnreadMemory`](super::unread::UnreadMemory)
/// counts the data that QUIC buffers.
///
/// # Errors
///
/// Returns `Overloaded` if there is no memory for this data.
async fn wait_for_room(connection: &ConnectionShared, handler: &StreamingHandler) -> Result<(), RpcError> {
    let mut room = pin!(handler.requests.room());
    // If the handler has dropped its stream of requests, this is ready as well, and new requests are discarded.
    if poll!(&mut room).is_ready() {
        return Ok(());
    }
    let mut no_memory = pin!(connection.memory.no_room_for_unread.notified());
    let stall_timeout = connection.server.config.settings().limits.stall_timeout;
    loop {
        let waited = async {
            let room = timeout(stall_timeout, &mut room);
            match handler.responses.is_full() {
                // The handler may be waiting for the client to read its responses, so the client can count as stalled.
                true => room.await.is_ok(),
                false => connection.memory.blocked_on_handler(room).await.is_ok(),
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

/// Waits until the client has received the responses that were sent, if there is memory for them. `bytes` is
/// their size.
///
/// The stream is reset when it is dropped. In s2n-quic 1.91, its final size then includes data that was not sent yet. If
/// this exceeds the client's flow-control window, the client closes the connection.
async fn deliver(connection: &Arc<ConnectionShared>, send: &mut FrameSender, bytes: usize) {
    let mut budget = StreamBudget::new(connection);
    if budget.resize(bytes) {
        poll_fn(|cx| send.poll_acknowledged(cx)).await;
    }
}

/// Returns the error that the handler receives when its caller is gone.
fn request_error(error: &RpcError, gave_up: bool) -> RpcError {
    if gave_up { call_cancelled() } else { error.clone().with_executed(Executed::Yes) }
}

/// The number of bytes that a client may still send on a stream after there was no memory for a request. Then the call
/// is cancelled, because its handler may never read the error, and the client would continue at full speed.
const DISCARDED_BYTES_MAX: usize = 16 << 20;
