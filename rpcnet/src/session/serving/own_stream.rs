//! Serves a call that has a stream of its own: a [streaming](super::streaming) call, or a unary call whose request is
//! too large for a [lane](super::lane).
//!
//! The client keeps its half of the stream open until it has the response, so a reset means that it cancelled the call.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use tokio::time::Instant;

use super::{Session, outlet::Outlet, request, reserve_reply, sleep_until_some, streaming::ServedStream};
use crate::{
    ErrorKind, RpcError,
    carrier::{FrameReceiver, SendStream},
    codec::{Body, decompress},
    dispatch::{Arrival, ReplyFuture, Starter, count_late_refusal},
    lifecycle::CountGuard,
    limits::{CallCharge, ForwardedRequest, MemoryReservation, Purpose},
    proto::{Compression, FrameKind, RequestHead, Status, put_frame},
    service::Reply,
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
    let Ok(mut stream) = MemoryReservation::of_stream(&session.share) else {
        // This does not wait for an acknowledgement. The task and the receive buffer would otherwise take memory that
        // is not counted, for as long as the client wants.
        let mut response = BytesMut::new();
        Reply::status(session.share.refuse_for_memory(), "").head(head.call_id).put(&mut response, &[]);
        put_frame(&mut response, FrameKind::Message, &[]);
        send.send(response.freeze()).await?;
        return send.finish().map(|()| None);
    };
    let is_streaming = arrival.is_streaming();
    let counted = is_streaming.then(|| CountGuard::begin(&session.host.streams));
    let open = session.open_call(send.id());
    let compression =
        if is_streaming { Compression::None } else { head.fields.take_compression(session.compression()) };
    let admitted = session.gate.admit(request(&head, arrival), Instant::now()).and_then(|admitted| {
        let reserved = stream.add(admitted.metadata.memory_bytes());
        reserved.map(|()| admitted).map_err(|_| Reply::status(session.share.refuse_for_memory(), ""))
    });
    // The encoded metadata would keep a whole receive buffer allocated until the call ends.
    head.fields.metadata = Bytes::new();
    let admitted = match admitted {
        Ok(admitted) => admitted,
        Err(refusal) => return respond(session, frames, send, head.call_id, refusal).await.map(|()| None),
    };
    // The call counts towards the limits from here on, because a partially received message takes memory as well.
    let permit = CallCharge::new(&session.share, is_streaming);
    let mut forwarded = admitted.route.workers.is_some().then(|| ForwardedRequest::new(&session.share));
    let read = match admitted.route.raw && is_streaming {
        // Raw handlers have no arguments, so all messages are requests.
        true => Ok((Body::default(), permit)),
        false => read_request(session, &mut frames, permit, &mut forwarded, admitted.deadline, compression).await?,
    };
    let (message, permit) = match read {
        Ok(read) => read,
        Err(refusal) => {
            drop(forwarded);
            count_late_refusal(&session.share, &refusal);
            return respond(session, frames, send, head.call_id, refusal).await.map(|()| None);
        }
    };
    // The handler shares the reservation of the stream, which includes the metadata, because it may outlive the stream.
    let stream = Arc::new(stream);
    if let Some(counted) = counted {
        let kept = (permit, Arc::clone(&stream));
        let handler = session.gate.start_streaming(admitted, message, kept, |context| open.start(context));
        let send = Outlet::new(session, send, &handler.responses);
        let frames = Box::new(frames);
        return Ok(Some(ServedStream { session, frames, send, open, handler, _memory: stream, _counted: counted }));
    }
    let call = Starter::new(&session.gate, Instant::now()).queue_unary(admitted, message);
    open.start(call.context());
    let CountedReply(reply, _memory) = run(session, &mut frames, call, permit, Arc::clone(&stream)).await;
    drop(forwarded);
    respond(session, frames, send, head.call_id, reply).await.map(|()| None)
}

/// Reads the message and decompresses it, unless the deadline passes or the server stops. The inner error is a reply
/// that refuses the call, and the outer one a failure of the stream.
async fn read_request(
    session: &Arc<Session>,
    frames: &mut FrameReceiver,
    mut permit: CallCharge,
    forwarded: &mut Option<ForwardedRequest<'_>>,
    deadline: Option<Instant>,
    compression: Compression,
) -> Result<Result<(Body, CallCharge), Reply>, RpcError> {
    let bytes_max = session.share.limits().message_bytes_max;
    let memory = &mut permit.memory;
    let read = async {
        // One byte is reserved in advance, so that the client counts as stalled if it sends nothing.
        memory.add_received(1, Purpose::New)?;
        let reserve = |bytes| {
            if let Some(forwarded) = forwarded {
                forwarded.add(bytes);
            }
            memory.add_received(bytes, Purpose::New)
        };
        frames.message(bytes_max, reserve).await
    };
    let read = tokio::select! {
        biased;
        read = read => read,
        () = sleep_until_some(deadline) => return Ok(Err(Reply::status(Status::Expired, ""))),
        // The handler has not run, so the client can retry on another server.
        () = session.host.accounts.life.stopped() => return Ok(Err(Reply::status(Status::Draining, ""))),
    };
    // From here on, any delay is caused by the handler, not by the client.
    permit.memory.wait_for_server();
    // Other clients could be refused while the request also counts as unread data.
    session.share.release_read();
    let read = match read.inspect(|message| session.message_bytes.add(message.len(), 0)) {
        Ok(message) if compression != Compression::None => {
            // The task owns the permit, so that its memory counts until it has ended.
            let owned = Arc::clone(session);
            let task = session.host.application.spawn(async move {
                let reserve = |length: usize| permit.memory.add(length.saturating_sub(permit.memory.bytes()));
                let work = || decompress(message, compression, bytes_max, reserve);
                let message = owned.host.run_compression(&owned.share, work).await?;
                Ok((message, permit))
            });
            let Ok(read) = task.await else { return Ok(Err(Reply::dropped(false))) };
            read
        }
        read => read.map(|message| (message, permit)),
    };
    let error = match read {
        Ok(read) => return Ok(Ok(read)),
        Err(error) => error,
    };
    let status = match error.kind() {
        ErrorKind::Overloaded => Status::Overloaded,
        ErrorKind::MessageTooLarge => Status::RequestTooLarge,
        ErrorKind::Serialization => Status::MalformedRequest,
        _ => return Err(error),
    };
    Ok(Err(Reply::status(status, error.to_string())))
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
    let call = call.finishing_with(move |reply| reply.bounded(bytes_max).compress(compression));
    let mut task = session.gate.start_unary(call, move |reply| {
        drop(stream);
        // The response counts from here on, because handlers may return faster than the session sends responses.
        let reply = reserve_reply(&mut permit.memory, reply.message.as_slice().len(), reply);
        CountedReply(reply, Some(permit.into_memory()))
    });
    tokio::select! {
        reply = task.reply() => return reply,
        // This is either a reset, or a frame that the protocol does not allow here.
        _ = frames.next() => task.cancel(),
    }
    task.reply().await
}

/// Sends the response, ends the stream, and waits until the client has acknowledged everything.
async fn respond(
    session: &Session,
    frames: FrameReceiver,
    mut send: SendStream,
    call_id: u32,
    reply: Reply,
) -> Result<(), RpcError> {
    let reply = reply.bounded(session.response_bytes_max());
    let mut head = BytesMut::new();
    reply.head(call_id).put(&mut head, &[]);
    let last = send_until_last(session, &mut send, head.freeze(), reply.message.into_bytes()).await?;
    send.message(last).await?;
    // The frame that stops the client's half then shares a write with the response.
    drop(frames);
    send.close().await;
    Ok(())
}

/// Sends a response except for the last fragment of its message, which is returned.
pub(super) async fn send_until_last(
    session: &Session,
    send: &mut SendStream,
    head: Bytes,
    message: Bytes,
) -> Result<Bytes, RpcError> {
    send.send(head).await?;
    let bytes = message.len();
    let last = send.send_fragments(message, |bytes| session.share.progress.record(bytes)).await?;
    session.message_bytes.add(0, bytes);
    Ok(last)
}
