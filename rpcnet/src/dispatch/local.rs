//! Connects the calls of a channel with handlers in the same process, without a session.

use std::sync::Arc;

use bytes::Bytes;
use tokio::time::{Instant, timeout_at};

use super::{Arrival, Gate, ReplyFuture, Route};
use crate::{
    Executed, Metadata, RpcError,
    call::{Encode, Reply, Response, StreamingCall, UnaryCall, deadline_exceeded, expired_unsent},
    channel::{LocalStream, RequestSink, ResponseReceiver, ResponseSource},
    codec::Body,
    interceptors::{Attempt, Call, ended_by_interceptor},
    proto::RequestHead,
};

/// Makes a unary call through its interceptors of attempts. `run` admits it and runs the handler.
pub(crate) async fn unary<F>(
    call: &UnaryCall,
    request: impl Encode + Send,
    run: impl FnOnce(Metadata, Bytes) -> F + Send,
) -> Result<Response, RpcError>
where
    F: Future<Output = Result<Reply, RpcError>> + Send,
{
    let message = match request.large() {
        Some(message) => message,
        None => {
            let mut message = Vec::new();
            request.encode(call.encoding, &mut message)?;
            message.into()
        }
    };
    let attempt = match &call.interceptors {
        None => None,
        Some(interceptors) => match interceptors.start(Call::unary(call), None, call.deadline).await {
            Ok(attempt) => Some(attempt),
            Err(result) => return result,
        },
    };
    let metadata = attempt.as_ref().map_or(&call.metadata, |attempt| &attempt.metadata).clone();
    let response = async {
        let reply = run(metadata, message).await?;
        Response::from_frame(reply.head(0), reply.message.into_bytes())
    };
    Attempt::run(attempt, response).await
}

/// Runs a handler as a task, and waits for its reply until `deadline`. `kept` is dropped when the handler has stopped.
pub(crate) async fn run_as_task(
    gate: &Gate,
    handler: ReplyFuture,
    deadline: Instant,
    kept: impl Send + 'static,
) -> Result<Reply, RpcError> {
    let mut task = gate.start_unary(handler, move |reply| {
        drop(kept);
        reply
    });
    // The handler's task stops by itself at the deadline, unless the method is `no_cancel`.
    timeout_at(deadline, task.reply()).await.map_err(|_| deadline_exceeded(Executed::Maybe))
}

/// Admits a streaming call, and passes it through its interceptors of attempts. `start` starts the handler.
pub(crate) async fn streaming(
    gate: &Gate,
    call: &StreamingCall,
    first: Option<&[u8]>,
    start: impl FnOnce(&Arc<Route>, Body, Metadata) -> Result<Arc<LocalStream>, Reply>,
) -> Result<(RequestSink, ResponseReceiver), RpcError> {
    call.time_left_ms().ok_or_else(expired_unsent)?;
    let refused = |refusal: Reply| RpcError::from_status(refusal.status, refusal.message.into_bytes());
    let (route, _) = gate.admit(&RequestHead::new(0, 0, call.method_id), Arrival::Streaming).map_err(refused)?;
    let (message, request) = match first {
        Some(first) if route.raw => (Body::default(), Some(Bytes::copy_from_slice(first))),
        first => (Bytes::copy_from_slice(first.unwrap_or_default()).into(), None),
    };
    let attempt = match &call.interceptors {
        None => None,
        Some(interceptors) => match interceptors.start(Call::streaming(call), None, call.start_deadline).await {
            Ok(attempt) => Some(attempt),
            Err(result) => return Err(result.map_or_else(|error| error, |response| ended_by_interceptor(&response))),
        },
    };
    let metadata = attempt.as_ref().map_or(&call.metadata, |attempt| &attempt.metadata).clone();
    let stream = start(route, message, metadata).map_err(refused)?;
    if let Some(request) = request {
        stream.push_request(request).map_err(|error| error.at_least(Executed::Maybe))?;
    }
    let sink = RequestSink::in_process(Arc::clone(&stream), call.encoding);
    let receiver = ResponseReceiver::new(ResponseSource::InProcess(stream), usize::MAX).with_attempt(attempt);
    Ok((sink, receiver))
}
