//! Streaming calls over any channel.

use std::{
    borrow::{BorrowMut, Cow},
    future::poll_fn,
    pin::pin,
    sync::Arc,
};

use bytes::Bytes;
use tokio::time::{Instant, timeout_at};

use super::{
    Channel, RawResponseStream, RequestError, RequestSink, ResponseReceiver, pump,
    responses::{PumpTask, RequestState, collect_response},
};
use crate::{
    ErrorKind, Executed, Requests, RpcError,
    call::{Phase, StreamingCall, deadline_exceeded},
    codec::SentLists,
};

/// Appends an encoded request to a buffer.
pub(crate) type EncodeRequest<T> = fn(&T, &mut SentLists, &mut Vec<u8>) -> Result<(), RpcError>;

/// Appends a request that is already encoded.
pub(crate) fn put_bytes(message: &impl AsRef<[u8]>, _: &mut SentLists, out: &mut Vec<u8>) -> Result<(), RpcError> {
    out.extend_from_slice(message.as_ref());
    Ok(())
}

/// Makes a call with one request and a stream of responses.
pub(crate) async fn server_streaming<C: Channel>(
    channel: &C,
    method: Cow<'static, str>,
    mut call: impl BorrowMut<StreamingCall>,
    request: Vec<u8>,
) -> Result<RawResponseStream, RpcError> {
    let call = call.borrow_mut();
    call.keeps_request = true;
    let mut retries = 0;
    loop {
        // The channel has already retried the call if possible, so this error is final.
        let streams = channel.streaming(call, Some(&request)).await;
        let streams = streams.map_err(|error| call.attempts.final_error(error).in_call(method.clone()))?;
        let error = match start_server_streaming(method.clone(), call, streams).await {
            Ok(responses) => return Ok(responses),
            Err(error) => error,
        };
        call.record_error(&error);
        match error.kind() {
            // The call can be retried: its handler has not run, and the next connection is to another server.
            ErrorKind::Draining if retries < DRAINING_RETRIES_MAX => retries += 1,
            _ if channel.should_retry(call, &error) => {}
            _ => return Err(call.attempts.final_error(error).in_call(method)),
        }
    }
}

async fn start_server_streaming(
    method: Cow<'static, str>,
    call: &StreamingCall,
    (mut sink, receiver): (RequestSink, ResponseReceiver),
) -> Result<RawResponseStream, RpcError> {
    sink.end();
    // The result of the flush is ignored: if the server stops reading, it has sent a response with the reason.
    let flushed = within(call.start_deadline, async { Ok(poll_fn(|cx| sink.poll_flush(cx)).await) }).await;
    let _ = flushed.map_err(|error| receiver.server(call).explain(error))?;
    RawResponseStream::open(method, receiver, RequestState::Sent(sink), RequestError::default(), call).await
}

/// The maximum number of retries of a call with one request after a draining server has refused it. Calls with a stream
/// of requests are not retried, because the requests that were taken from the stream are lost.
const DRAINING_RETRIES_MAX: u32 = 3;

/// Makes a call with a stream of requests and one response. The returned future sends the requests.
pub(crate) async fn client_streaming<C: Channel, T, R: Requests<T>>(
    channel: &C,
    mut call: StreamingCall,
    first: Option<Vec<u8>>,
    requests: R,
    encode: EncodeRequest<T>,
) -> Result<Bytes, RpcError> {
    call.has_single_response = true;
    let (mut sink, mut receiver) = channel.streaming(&mut call, first.as_deref()).await?;
    let response = exchange(&mut sink, &mut receiver, &call, requests, encode);
    let response = match call.deadline {
        Some(deadline) => within(deadline, response).await,
        None => response.await,
    };
    let response = response.map_err(|error| receiver.server(&call).explain(error))?;
    sink.finish();
    Ok(response)
}

/// Makes a call with a stream of requests and a stream of responses.
///
/// A task on the current runtime sends the requests, so that they do not depend on the responses being read.
pub(crate) async fn bidirectional<C: Channel, T: 'static, R: Requests<T>>(
    channel: &C,
    method: Cow<'static, str>,
    mut call: StreamingCall,
    first: Option<Vec<u8>>,
    requests: R,
    encode: EncodeRequest<T>,
) -> Result<RawResponseStream, RpcError> {
    let started = async {
        let (mut sink, receiver) = channel.streaming(&mut call, first.as_deref()).await?;
        let request_error = RequestError::default();
        let (shared_error, messages) = (Arc::clone(&request_error), call.messages.clone());
        let task = tokio::spawn(async move {
            let Err(error) = pump(&mut sink, requests, encode, &messages).await else {
                return Some(sink);
            };
            // The error must be set before the sink is dropped, because the receiver may notice the drop immediately.
            shared_error.get_or_init(|| error);
            None
        });
        let requests = RequestState::Sending(PumpTask(task));
        RawResponseStream::open(method.clone(), receiver, requests, request_error, &call).await
    };
    started.await.map_err(|error| error.in_call(method.clone()))
}

async fn exchange<T, R: Requests<T>>(
    sink: &mut RequestSink,
    receiver: &mut ResponseReceiver,
    call: &StreamingCall,
    requests: R,
    encode: EncodeRequest<T>,
) -> Result<Bytes, RpcError> {
    let mut response = pin!(collect_response(receiver, &call.response_metadata));
    call.timeline.enter(Phase::Requests);
    tokio::select! {
        biased;
        // The handler may return before it has read all requests.
        response = &mut response => return response,
        sent = pump(sink, requests, encode, &call.messages) => sent?,
    }
    tokio::select! {
        biased;
        response = &mut response => return response,
        // Requests that are still in transit do not count towards the timeout.
        () = sink.delivered() => {}
    }
    call.timeline.enter(Phase::Response);
    within(call.response_deadline(), response).await
}

pub(super) async fn within<T>(
    deadline: Instant,
    call: impl Future<Output = Result<T, RpcError>>,
) -> Result<T, RpcError> {
    timeout_at(deadline, call).await.unwrap_or_else(|_| Err(deadline_exceeded(Executed::Maybe)))
}
