//! Serves a call that has a stream of its own: a [streaming](super::streaming) call, or a unary call whose request is
//! too large for a [lane](super::lane) or waits for memory.
//!
//! The client keeps its half of the stream open until it has the response, so a reset means that it cancelled the call.

use std::{future::poll_fn, pin::pin, sync::Arc, task::Poll};

use bytes::{Bytes, BytesMut};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use super::{Session, first_message::FirstMessage, incoming, request, reserve_reply, streaming::ServedStream};
use crate::{
    RpcError,
    call::Reply,
    carrier::{FrameReceiver, SendStream},
    dispatch::{AdmittedCall, Arrival, ReplyFuture, Starter, count_late_refusal, no_memory},
    limits::{CallCharge, Charge, Claimant, DECODING_PAUSE, MemoryReservation, Resource, Until},
    wire::{Body, Compression, Flow, FrameKind, RequestHead},
};

/// A reply, and the memory that is reserved for it until the client has acknowledged it. Refusals need none.
struct CountedReply(Reply, Option<MemoryReservation>);

impl From<Reply> for CountedReply {
    fn from(reply: Reply) -> Self {
        Self(reply, None)
    }
}

/// Reads the request, runs the handler and sends its response. Returns a streaming call once its handler has started,
/// because this future is several times as large as the state of an open stream.
pub(super) async fn serve(
    session: &Arc<Session>,
    arrival: Arrival,
    mut frames: FrameReceiver,
    mut send: SendStream,
) -> Result<Option<ServedStream<'_>>, RpcError> {
    let mut head = RequestHead::read(session.first_data(frames.payload_of(FrameKind::Request)).await?)?.0;
    let is_streaming = arrival.is_streaming();
    let claimant = Claimant::of(&head.fields);
    if is_streaming {
        session.grant_credit(&mut frames, claimant);
    }
    let open = session.open_call(send.id());
    let compression =
        if is_streaming { Compression::None } else { head.fields.take_compression(session.compression()) };
    let flow = head.fields.flow;
    let admitted = admit(session, &head, arrival);
    // The encoded metadata would keep a whole receive buffer allocated until the call ends.
    head.fields.metadata = Bytes::new();
    let (admitted, stream) = match admitted {
        Ok(admitted) => admitted,
        Err(refusal) => {
            delay_repetition(session, flow, &refusal).await;
            return refuse(session, frames, send, head.call_id, refusal).await.map(|()| None);
        }
    };
    let counted = is_streaming.then(|| session.count_stream());
    // The call counts towards the limits from here on, because a partially received message takes memory as well.
    let permit = arrival.record(&session.share, claimant);
    let read = match admitted.route.raw && is_streaming {
        // Raw handlers have no arguments, so all messages are requests.
        true => Ok((Body::default(), permit)),
        false => {
            let first = FirstMessage::new(session, &admitted, flow, compression);
            first.read((&mut frames, &mut send), permit).await?
        }
    };
    let (message, permit) = match read {
        Ok(read) => read,
        Err(refusal) => {
            drop(stream);
            count_late_refusal(&session.share, &refusal);
            return refuse(session, frames, send, head.call_id, refusal).await.map(|()| None);
        }
    };
    // The handler shares the reservation of the stream, which includes the metadata, because it may outlive the stream.
    let stream = Arc::new(stream);
    if let Some(counted) = counted {
        let guards = (open, counted, stream);
        return Ok(Some(ServedStream::start(session, (frames, send), (admitted, message, flow), permit, guards)));
    }
    let call = Starter::new(&session.gate, Instant::now()).queue_unary(admitted, message);
    open.start(call.context());
    let method = call.context().method();
    let CountedReply(reply, memory) = run(session, &mut frames, call, permit, Arc::clone(&stream)).await;
    delay_repetition(session, flow, &reply).await;
    let reply = reply.bounded(session.response_bytes_max(), method);
    let mut memory = memory.unwrap_or_else(|| MemoryReservation::new(&session.share, Until::Transferred));
    respond(session, (frames, send), head.call_id, reply, &mut memory, head.fields.pacing.is_some())
        .await
        .map(|()| None)
}

/// Admits a call, and reserves the memory of its stream and its metadata.
fn admit<'a>(
    session: &'a Session,
    head: &RequestHead,
    arrival: Arrival,
) -> Result<(AdmittedCall<'a>, MemoryReservation), Reply> {
    let share = &session.share;
    let admitted = session.gate.admit(request(head, arrival), Instant::now())?;
    let stream =
        MemoryReservation::of_admitted(share, admitted.metadata.memory_bytes()).map_err(|_| no_memory(share))?;
    Ok((admitted, stream))
}

/// Pauses before a reply after which the client repeats its call at once.
async fn delay_repetition(session: &Session, flow: Flow, reply: &Reply) {
    if matches!(flow, Flow::Waiting(_)) && reply.is_budget_full() {
        let _counted = Arrival::Unary.record(&session.share, Claimant::default());
        sleep(DECODING_PAUSE).await;
    }
}

/// Sends the reply to a call that does not run.
async fn refuse(
    session: &Session,
    mut frames: FrameReceiver,
    send: SendStream,
    call_id: u32,
    refusal: Reply,
) -> Result<(), RpcError> {
    session.stop_reading(&mut frames);
    let refusal = refusal.with_short_detail(session.response_bytes_max());
    let mut stream = MemoryReservation::of_stream(&session.share);
    let _unused = Charge::new(&session.share, Resource::UnusedStreams, 1);
    stream.set_until(Until::Transferred);
    respond(session, (frames, send), call_id, refusal, &mut stream, false).await
}

/// Runs the handler of a unary call, and cancels it if the client resets its half of the stream. The permit and the
/// reservation of the `stream` count until the handler has stopped, even if this future is dropped.
async fn run(
    session: &Session,
    frames: &mut FrameReceiver,
    call: ReplyFuture,
    mut permit: CallCharge,
    stream: Arc<MemoryReservation>,
) -> CountedReply {
    let compression = session.compression();
    let bytes_max = session.response_bytes_max();
    let method = call.context().method();
    let call = call.finishing_with(move |reply| reply.bounded(bytes_max, method).compress(compression));
    let mut task = session.gate.start_unary(call, move |reply, memory| {
        drop(stream);
        // The response counts from here on, because handlers may return faster than the session sends responses.
        let reply = reserve_reply(&mut permit, memory, reply.message.as_slice().len(), reply);
        permit.memory.set_until(Until::Transferred);
        CountedReply(reply, Some(permit.into_memory()))
    });
    tokio::select! {
        reply = task.reply() => return reply,
        // This is either a reset, or a frame that the protocol does not allow here.
        _ = frames.next() => task.cancel(),
    }
    task.reply().await
}

/// Sends the response, ends the stream, and waits until the client has acknowledged everything. The large response
/// of a call that `is_paced` waits for credit.
async fn respond(
    session: &Session,
    (mut frames, mut send): (FrameReceiver, SendStream),
    call_id: u32,
    reply: Reply,
    memory: &mut MemoryReservation,
    is_paced: bool,
) -> Result<(), RpcError> {
    let (head, pause) = session.head_of(&reply, call_id, send.id(), is_paced);
    let mut encoded = BytesMut::new();
    head.put(&mut encoded, &[]);
    send.send(encoded.freeze()).await?;
    let memory = Mutex::new(memory);
    if let Some(pause) = pause {
        let granted = async {
            tokio::select! {
                biased;
                () = pause.wait() => Ok(()),
                error = frames.failed() => Err(error),
            }
        };
        unless_revoked(session, &memory, granted).await?;
    }
    let last = send_until_last(session, &mut send, reply.message.into_bytes(), &memory).await?;
    unless_revoked(session, &memory, send.message(last)).await?;
    // The frame that stops the client's half then shares a write with the response.
    drop(frames);
    send.close().await;
    Ok(())
}

/// Sends the message of a response except for its last fragment, which is returned.
///
/// # Errors
///
/// Returns `Overloaded` if the client stalls while others need the `memory`.
pub(super) async fn send_until_last(
    session: &Session,
    send: &mut SendStream,
    message: Bytes,
    memory: &Mutex<&mut MemoryReservation>,
) -> Result<Bytes, RpcError> {
    let bytes = message.len();
    let sending = send.send_fragments(message, |bytes| memory.lock().record_progress(bytes));
    let last = unless_revoked(session, memory, sending).await?;
    session.message_bytes.add(0, bytes);
    Ok(last)
}

/// Runs `sending`, unless the client stalls while others need the `memory`.
pub(super) async fn unless_revoked<T>(
    session: &Session,
    memory: &Mutex<&mut MemoryReservation>,
    sending: impl Future<Output = Result<T, RpcError>>,
) -> Result<T, RpcError> {
    let mut sending = pin!(sending);
    poll_fn(|cx| match sending.as_mut().poll(cx) {
        Poll::Pending if memory.lock().poll_revoked(cx).is_ready() => {
            Poll::Ready(Err(incoming::stalled(&session.share)))
        }
        polled => polled,
    })
    .await
}
