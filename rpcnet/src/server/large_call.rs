//! Serves a unary call whose request is too large for a [lane](super::lane), on its own QUIC stream.
//!
//! The client keeps its half of the stream open until it has the response, so a reset means that it cancelled the call.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use tokio::time::{Instant, timeout_at};

use super::{
    fair_share::Purpose,
    handler_task::HandlerTask,
    memory::MemoryReservation,
    router::Route,
    shared::{CallPermit, ConnectionShared},
};
use crate::{
    Context, ErrorKind, Metadata, MethodKind, RpcError,
    codec::{Body, decompress},
    proto::{Compression, FrameKind, RequestHead, Status, put_frame},
    service::{EncodedCall, Reply},
    transport::frames::{FrameReceiver, FrameSender},
};

/// A reply, and the memory that is reserved for it.
struct CountedReply {
    reply: Reply,
    /// `None` if the handler has not run or was dropped, because these replies are small.
    memory: Option<MemoryReservation>,
}

impl From<Reply> for CountedReply {
    fn from(reply: Reply) -> Self {
        Self { reply, memory: None }
    }
}

/// Reads the request, calls the handler and sends the response.
pub(crate) async fn serve(
    connection: Arc<ConnectionShared>,
    mut frames: FrameReceiver,
    send: FrameSender,
) -> Result<(), RpcError> {
    let mut head = connection.in_time(read_head(&mut frames)).await?;
    let Ok(mut stream) = MemoryReservation::of_stream(&connection) else {
        return refuse_stream(&connection, send, head.call_id).await;
    };
    let open = connection.drain.open_stream(send.id());
    let deadline = connection.server.unary_deadline(&head, Instant::now());
    let compression = head.fields.take_compression(connection.compression());
    let admitted = connection.admit_large_unary(&head);
    let admitted = admitted.and_then(|request| reserve_metadata(&mut stream, &mut head, request));
    let stream = Arc::new(stream);
    // The memory is reserved until the client has acknowledged the response.
    let CountedReply { reply, memory: _memory } = match admitted {
        // The call counts towards the limits from here on, because a partially received message takes memory as well.
        Ok((route, metadata)) => match read_request(&connection, &mut frames, deadline, compression).await {
            Ok((message, permit)) => {
                #[cfg(feature = "reflection")]
                connection.count_call(route, &head.fields, Instant::now());
                let call = EncodedCall::new(head.method_id, message, head.fields.encoding);
                let context = Context::new(route.name, deadline, route.cancellable, connection.origin(), metadata);
                open.start(&context);
                run(&connection, &mut frames, route, call, context, permit, Arc::clone(&stream)).await
            }
            Err(refusal) => refusal?.into(),
        },
        Err(status) => Reply::status(status, "").into(),
    };
    respond(&connection, send, head.call_id, connection.finish(reply)).await
}

/// Reads the head of the stream's only request.
pub(super) async fn read_head(frames: &mut FrameReceiver) -> Result<RequestHead, RpcError> {
    Ok(RequestHead::read(frames.payload_of(FrameKind::Request).await?)?.0)
}

/// Adds the metadata of an admitted request to the memory reservation of its stream. Also drops the encoded metadata,
/// which would keep a whole receive buffer allocated until the call ends.
///
/// # Errors
///
/// Returns the status with which the call is refused if the client's share is used up.
pub(super) fn reserve_metadata<'a>(
    stream: &mut MemoryReservation,
    head: &mut RequestHead,
    (route, metadata): (&'a Arc<Route>, Metadata),
) -> Result<(&'a Arc<Route>, Metadata), Status> {
    head.fields.metadata = Bytes::new();
    match stream.add(metadata.memory_bytes()) {
        Ok(()) => Ok((route, metadata)),
        Err(_) => Err(stream.connection().refuse_for_memory()),
    }
}

/// Reads the message, and decompresses it if necessary.
///
/// # Errors
///
/// Fails like [`read_message`].
async fn read_request(
    connection: &Arc<ConnectionShared>,
    frames: &mut FrameReceiver,
    deadline: Option<Instant>,
    compression: Compression,
) -> Result<(Body, CallPermit), Result<Reply, RpcError>> {
    let (message, mut permit) = read_message(connection, frames, MethodKind::Unary, deadline).await?;
    if compression == Compression::None {
        return Ok((message, permit));
    }
    let bytes_max = connection.server.config.settings().limits.message_bytes_max;
    // This can take milliseconds, so it does not run on the IO thread. The task owns the permit, so that its memory
    // counts until it has ended.
    let task = connection.server.application.spawn(async move {
        let reservation = permit.reservation();
        let reserve = |length: usize| reservation.add(length.saturating_sub(reservation.bytes()));
        let message = decompress(message, compression, bytes_max, reserve)?;
        Ok((message, permit))
    });
    task.await.map_err(|_| Ok(Reply::dropped(false)))?.map_err(refusal)
}

/// Refuses a call because there is no memory for its stream.
///
/// Does not wait until the client has acknowledged the response. The task of the stream and its receive buffer would
/// otherwise take memory that is not counted, for as long as the client wants.
pub(super) async fn refuse_stream(
    connection: &ConnectionShared,
    mut send: FrameSender,
    call_id: u32,
) -> Result<(), RpcError> {
    let mut response = BytesMut::new();
    Reply::status(connection.refuse_for_memory(), "").head(call_id).put(&mut response, &[]);
    put_frame(&mut response, FrameKind::Message, &[]);
    send.send(response.freeze()).await?;
    send.finish()
}

/// Sends the response, ends the stream, and waits until the client has acknowledged everything. The caller reserves the
/// memory for a large response.
pub(super) async fn respond(
    connection: &ConnectionShared,
    mut send: FrameSender,
    call_id: u32,
    reply: Reply,
) -> Result<(), RpcError> {
    let mut opening = BytesMut::new();
    reply.head(call_id).put(&mut opening, &[]);
    let last = send_until_last(connection, &mut send, opening.freeze(), reply.message.into_bytes()).await?;
    send.message(last).await?;
    send.close().await;
    Ok(())
}

/// Sends a response except for the last fragment of its message, which is returned.
pub(super) async fn send_until_last(
    connection: &ConnectionShared,
    send: &mut FrameSender,
    head: Bytes,
    message: Bytes,
) -> Result<Bytes, RpcError> {
    send.send(head).await?;
    let bytes = message.len();
    let last = send.send_fragments(message, |bytes| connection.memory.record_progress(bytes)).await?;
    connection.message_bytes.add_sent(bytes);
    Ok(last)
}

/// Reads the message, unless the deadline passes or the server stops. The error is either a reply that refuses the
/// call, or a failure of the stream.
pub(super) async fn read_message(
    connection: &Arc<ConnectionShared>,
    frames: &mut FrameReceiver,
    kind: MethodKind,
    deadline: Option<Instant>,
) -> Result<(Body, CallPermit), Result<Reply, RpcError>> {
    let mut permit = connection.admit(kind);
    let bytes_max = connection.server.config.settings().limits.message_bytes_max;
    let reservation = permit.reservation();
    let read = async {
        // One byte is reserved in advance, so that the client counts as stalled if it sends nothing.
        reservation.add_received(1, Purpose::New)?;
        frames.message_counted(bytes_max, |bytes| reservation.add_received(bytes, Purpose::New)).await
    };
    let in_time = async {
        match deadline {
            Some(deadline) => timeout_at(deadline, read).await.map_err(|_| Status::Expired),
            None => Ok(read.await),
        }
    };
    let read = tokio::select! {
        biased;
        read = in_time => read,
        // The handler has not run, so the client can retry on another server.
        () = connection.server.life.stopped() => Err(Status::Draining),
    };
    let read = match read {
        Ok(read) => read,
        Err(status) => return Err(Ok(Reply::status(status, ""))),
    };
    // From here on, any delay is caused by the handler, not by the client.
    permit.reservation().wait_for_server();
    if let Ok(message) = &read {
        connection.message_bytes.add_received(message.len());
    }
    read.map(|message| (message, permit)).map_err(refusal)
}

/// Returns the reply to a request that the server could not read, or the error if its stream has failed.
fn refusal(error: RpcError) -> Result<Reply, RpcError> {
    let status = match error.kind() {
        ErrorKind::Overloaded => Status::Overloaded,
        ErrorKind::MessageTooLarge => Status::RequestTooLarge,
        ErrorKind::Serialization => Status::MalformedRequest,
        _ => return Err(error),
    };
    Ok(Reply::status(status, error.to_string()))
}

/// Runs the handler on the application runtime, and cancels it if the client resets its half of the stream. The call
/// counts as in flight until the handler has stopped, even if this future is dropped. So does `stream`, the memory
/// reservation that includes the call's metadata.
async fn run(
    connection: &ConnectionShared,
    frames: &mut FrameReceiver,
    route: &Arc<Route>,
    call: EncodedCall,
    context: Context,
    mut permit: CallPermit,
    stream: Arc<MemoryReservation>,
) -> CountedReply {
    let (compression, bytes_max) = (connection.compression(), connection.response_bytes_max());
    let finish = move |reply: Reply| {
        drop(stream);
        let mut reply = reply.bounded(bytes_max).compress(compression);
        // The response counts from here on, because handlers may return faster than the IO thread sends responses.
        let memory = permit.reservation();
        if !memory.resize_for_response(reply.message.as_slice().len()) {
            reply = memory.connection().discard_response();
        }
        CountedReply { reply, memory: Some(permit.into_reservation()) }
    };
    let mut task = HandlerTask::spawn(connection, &connection.server.router, route, call, context, finish);
    tokio::select! {
        reply = task.reply() => return reply,
        // This is either a reset, or a frame that the protocol does not allow here.
        _ = frames.next() => task.cancel(),
    }
    task.reply().await
}
