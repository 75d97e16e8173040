//! Streaming calls over any channel.

use std::{
    borrow::Cow,
    future::{pending, poll_fn},
    pin::pin,
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;

use super::{
    AnyRequests, Availability, Pending, RawChannel, RawResponseStream, RequestError, RequestSink, ResponseReceiver,
    StreamHealth,
    intercepted::{intercept_response, intercept_responses},
    pump,
    responses::{PumpTask, RequestState, collect_response},
    sink::ReadProgress,
};
use crate::{
    Executed, RpcError,
    call::{Phase, StreamingCall, Verdict, deadline_exceeded, race},
    codec::SentLists,
    sys::runtime::{Instant, sleep, sleep_until, spawn, timeout_at},
};

/// Appends a request that is already encoded.
pub(crate) fn put_bytes(message: &impl AsRef<[u8]>, _: &mut SentLists, out: &mut Vec<u8>) -> Result<(), RpcError> {
    out.extend_from_slice(message.as_ref());
    Ok(())
}

/// Changes a call after the interceptors have seen it.
pub(super) type Prepare = fn(&mut StreamingCall) -> Result<(), RpcError>;

/// Makes a call with one request and a stream of responses.
pub(crate) fn server_streaming<'a>(
    channel: &'a dyn RawChannel,
    method: Cow<'static, str>,
    call: StreamingCall,
    request: Vec<u8>,
) -> Pending<'a, RawResponseStream> {
    prepared_server_streaming(channel, method, call, request, |_| Ok(()))
}

/// Like [`server_streaming`], for a call that `prepare` changes before it is sent.
pub(super) fn prepared_server_streaming<'a>(
    channel: &'a dyn RawChannel,
    method: Cow<'static, str>,
    call: StreamingCall,
    request: Vec<u8>,
    prepare: Prepare,
) -> Pending<'a, RawResponseStream> {
    Box::pin(intercept_responses(channel, call, move |mut call| async move {
        prepare(&mut call)?;
        call.keeps_request = true;
        start_with_retries(channel, &method, call, &request).await.map_err(|error| error.in_call(method))
    }))
}

#[expect(clippy::ptr_arg, reason = "the name is cloned, which does not allocate if it is borrowed")]
async fn start_with_retries(
    channel: &dyn RawChannel,
    method: &Cow<'static, str>,
    mut call: StreamingCall,
    request: &[u8],
) -> Result<RawResponseStream, RpcError> {
    loop {
        // The channel has already retried the call if possible, so this error is final.
        let streams = channel.streaming(&mut call, Some(request)).await;
        let streams = streams.map_err(|error| call.attempts.final_error(error))?;
        let health = call.is_repeatable().then(|| streams.1.health()).flatten();
        let started = {
            let mut first = pin!(start_server_streaming(method.clone(), &call, streams));
            let second = tokio::select! {
                biased;
                started = &mut first => Err(started),
                second = second_attempt_due(channel, &call, health) => Ok(second),
            };
            match second {
                Ok(second) => return first_response(first, start_boxed(channel, method, *second, request)).await,
                Err(started) => started,
            }
        };
        let error = match started {
            Ok(responses) => return Ok(responses),
            Err(error) => error,
        };
        call.record_error(&error);
        if call.renew_login(&error) {
            continue;
        }
        let verdict = Verdict::of(&error, call.is_repeatable());
        if verdict == Verdict::Fail || !channel.may_repeat(&mut call, &error, verdict) {
            return Err(call.attempts.final_error(error));
        }
    }
}

#[expect(clippy::ptr_arg, reason = "the name is cloned, which does not allocate if it is borrowed")]
fn start_boxed<'a>(
    channel: &'a dyn RawChannel,
    method: &'a Cow<'static, str>,
    call: StreamingCall,
    request: &'a [u8],
) -> Pending<'a, RawResponseStream> {
    Box::pin(start_with_retries(channel, method, call, request))
}

/// Waits until the server of an attempt is overdue while another one is available, and returns the call for that one.
async fn second_attempt_due(
    channel: &dyn RawChannel,
    call: &StreamingCall,
    health: Option<Arc<dyn StreamHealth>>,
) -> Box<StreamingCall> {
    let Some(health) = health else { return pending().await };
    loop {
        health.until_overdue().await;
        let Some(second) = call.beside().map(Box::new) else { return pending().await };
        if channel.availability(&second) == Availability::Now {
            return second;
        }
        sleep(AVAILABILITY_CHECK_INTERVAL).await;
    }
}

/// Returns the first response to two attempts of an idempotent call. If one of them fails in a way that another attempt
/// could mend, waits for the other one.
pub(crate) async fn first_response<T>(
    first: impl Future<Output = Result<T, RpcError>>,
    second: impl Future<Output = Result<T, RpcError>>,
) -> Result<T, RpcError> {
    let is_final = |result: &Result<T, RpcError>| match result {
        Ok(_) => true,
        Err(error) if error.is_abandoned() => true,
        Err(error) => error.executed() == Executed::Yes && Verdict::of(error, true) == Verdict::Fail,
    };
    let result = race(first, second, |result| Some(result).filter(is_final)).await;
    result.map_err(|error| error.at_least(Executed::Maybe))
}

/// How often a call whose server is leaving or overdue checks for another one. It continues meanwhile.
pub(super) const AVAILABILITY_CHECK_INTERVAL: Duration = Duration::from_millis(100);

async fn start_server_streaming(
    method: Cow<'static, str>,
    call: &StreamingCall,
    (mut sink, receiver): (RequestSink, ResponseReceiver),
) -> Result<RawResponseStream, RpcError> {
    sink.end();
    // The result of the flush is ignored: if the server stops reading, it has sent a response with the reason.
    let flushed = within(call.start_deadline, async { Ok(poll_fn(|cx| sink.poll_flush(cx)).await) }).await;
    let _ = flushed.map_err(|error| receiver.give_up(call, error))?;
    RawResponseStream::open(method, receiver, RequestState::Sent(sink), RequestError::default(), call).await
}

/// Makes a call with a stream of requests and one response. The returned future sends the requests.
pub(crate) fn client_streaming<'a>(
    channel: &'a dyn RawChannel,
    call: StreamingCall,
    first: Option<Vec<u8>>,
    requests: AnyRequests<'a>,
) -> Pending<'a, Bytes> {
    Box::pin(intercept_response(channel, call, move |call| upload(channel, call, first, requests)))
}

async fn upload(
    channel: &dyn RawChannel,
    mut call: StreamingCall,
    first: Option<Vec<u8>>,
    requests: AnyRequests<'_>,
) -> Result<Bytes, RpcError> {
    call.has_single_response = true;
    let (mut sink, mut receiver) = channel.streaming(&mut call, first.as_deref()).await?;
    let response = exchange(&mut sink, &mut receiver, &call, requests);
    let response = match call.deadline {
        Some(deadline) => within(deadline, response).await,
        None => response.await,
    };
    if let Err(error) = &response {
        call.renew_login(error);
    }
    let response = response.map_err(|error| receiver.give_up(&call, error))?;
    sink.finish();
    Ok(response)
}

/// Makes a call with a stream of requests and a stream of responses.
///
/// A task sends the requests, so that they do not depend on the responses being read.
pub(crate) fn bidirectional<'a>(
    channel: &'a dyn RawChannel,
    method: Cow<'static, str>,
    call: StreamingCall,
    first: Option<Vec<u8>>,
    requests: AnyRequests<'static>,
) -> Pending<'a, RawResponseStream> {
    Box::pin(intercept_responses(channel, call, move |call| start_both(channel, method, call, first, requests)))
}

async fn start_both(
    channel: &dyn RawChannel,
    method: Cow<'static, str>,
    mut call: StreamingCall,
    first: Option<Vec<u8>>,
    requests: AnyRequests<'static>,
) -> Result<RawResponseStream, RpcError> {
    let started = async {
        let (mut sink, receiver) = channel.streaming(&mut call, first.as_deref()).await?;
        let request_error = RequestError::default();
        let shared_error = Arc::clone(&request_error);
        let messages = call.messages.clone();
        let task = spawn(async move {
            let Err(error) = pump(&mut sink, requests, &messages).await else {
                return Some(sink);
            };
            // The error must be set before the sink is dropped, because the receiver may notice the drop immediately.
            shared_error.get_or_init(|| error);
            None
        });
        let requests = RequestState::Sending(PumpTask(task));
        RawResponseStream::open(method.clone(), receiver, requests, request_error, &call).await
    };
    let started = started.await;
    if let Err(error) = &started {
        call.renew_login(error);
    }
    started.map_err(|error| error.in_call(method))
}

async fn exchange(
    sink: &mut RequestSink,
    receiver: &mut ResponseReceiver,
    call: &StreamingCall,
    requests: AnyRequests<'_>,
) -> Result<Bytes, RpcError> {
    let mut response = pin!(collect_response(receiver, &call.response_metadata));
    let mut reads = Reads::new(sink.progress(), call);
    call.timeline.enter(Phase::Requests);
    let sending = async {
        pump(sink, requests, &call.messages).await?;
        // Requests that are still in transit do not count towards the timeout.
        sink.delivered().await;
        Ok::<_, RpcError>(())
    };
    tokio::select! {
        biased;
        // The handler may return before it has read all requests.
        response = &mut response => return response,
        sent = sending => sent?,
        () = async { loop { reads.next().await } }, if call.forwarded_requests.is_some() => {}
    }
    call.timeline.enter(Phase::Response);
    reads.has_changed();
    // Neither do requests that the handler is still reading.
    loop {
        tokio::select! {
            biased;
            response = &mut response => return response,
            () = reads.next() => {}
            () = sleep_until(call.response_deadline()) => return Err(deadline_exceeded(Executed::Maybe)),
        }
    }
}

/// Notices that the handler of an upload reads its requests, and tells the caller of a director.
struct Reads<'a> {
    progress: ReadProgress,
    seen: u64,
    call: &'a StreamingCall,
}

impl<'a> Reads<'a> {
    fn new(progress: ReadProgress, call: &'a StreamingCall) -> Self {
        Self { seen: progress.get(), progress, call }
    }

    /// Waits until the handler has read more.
    async fn next(&mut self) {
        loop {
            sleep(READS_CHECK_INTERVAL).await;
            if self.has_changed() {
                return;
            }
        }
    }

    fn has_changed(&mut self) -> bool {
        let has_changed = std::mem::replace(&mut self.seen, self.progress.get()) != self.seen;
        if let Some(requests) = self.call.forwarded_requests.as_ref().filter(|_| has_changed) {
            requests.note_progress();
        }
        has_changed
    }
}

/// How often an upload checks whether its handler still reads. Servers report it at the same interval.
const READS_CHECK_INTERVAL: Duration = Duration::from_secs(1);

pub(super) async fn within<T>(
    deadline: Instant,
    call: impl Future<Output = Result<T, RpcError>>,
) -> Result<T, RpcError> {
    timeout_at(deadline, call).await.unwrap_or_else(|_| Err(deadline_exceeded(Executed::Maybe)))
}
