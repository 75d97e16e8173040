//! Makes the four kinds of call on a channel, and transcodes their messages.

mod responses;
mod transcoding;

use std::{
    convert::Infallible,
    pin::Pin,
    sync::{Arc, OnceLock},
    task::{Poll, ready},
    time::Duration,
};

use bytes::Bytes;
use connectrpc::{
    ConnectError, EncodedStream, RequestContext, Response,
    dispatcher::RequestStream,
    response::{EncodedBody, EncodedResponse},
};
use futures::{StreamExt, TryFutureExt, TryStreamExt, stream};
use hyper::HeaderMap;
use rpcnet::{
    __internal::{
        self,
        dynamic::{AdvanceRequest, CallOptions, DynamicClient},
    },
    CallError, CapturedMetadata, Channel, Executed, RpcError, fallible_requests,
    streaming::Requests,
};
use rpcnet_gateway::{Charge, DrainPhase};
use rpcnet_protobuf::{BoundMethod, Format, TranscodeError};
use tokio::time::{Instant, timeout, timeout_at};

use self::transcoding::transcode;
use crate::{
    batch::{self, Items},
    details::{self, Details},
    errors::{self, refused, with_executed},
    exchange::{Exchange, counted},
    items::{self, Responses},
    metadata::{self, ResponseFields},
};

pub(crate) struct Call<C> {
    channel: C,
    method: Arc<BoundMethod>,
    format: Format,
    exchange: Arc<Exchange>,
    options: CallOptions,
    response_metadata: CapturedMetadata,
    arguments_memory: Charge,
    /// The error with which the stream of requests has cancelled the call.
    request_error: Option<Arc<OnceLock<ConnectError>>>,
}

type StreamResult = Result<Response<EncodedStream>, ConnectError>;

impl<C: Channel> Call<C> {
    pub(crate) fn new(
        channel: C,
        method: Arc<BoundMethod>,
        format: Format,
        exchange: Arc<Exchange>,
        context: &RequestContext,
    ) -> Result<Self, ConnectError> {
        let upload_time = exchange.upload_time.get().copied().unwrap_or_default();
        let time_left = context.time_remaining().map(|left| left.saturating_sub(upload_time));
        let response_metadata = CapturedMetadata::new();
        let options = CallOptions {
            timeout: time_left.or(method.description().timeout),
            default_timeout: exchange.state.settings.default_timeout,
            metadata: Some(
                metadata::of_request(context.headers(), exchange.state.metadata_bytes_max).map_err(refused)?,
            ),
            response_metadata: Some(response_metadata.clone()),
            is_idempotent: method.description().idempotent,
            is_forwarded: true,
        };
        let arguments_memory = Charge::empty(&exchange.memory);
        Ok(Self {
            channel,
            method,
            format,
            exchange,
            options,
            response_metadata,
            arguments_memory,
            request_error: None,
        })
    }

    pub(crate) async fn unary(mut self, message: Bytes) -> Result<EncodedResponse, ConnectError> {
        let arguments = self.only_arguments(message)?;
        let result = self.client().unary(arguments).await;
        self.single_response(result)
    }

    pub(crate) async fn server_streaming(mut self, message: Bytes) -> StreamResult {
        let arguments = self.only_arguments(message)?;
        let advance = self.method.description().resume.is_some().then(|| -> AdvanceRequest {
            let method = Arc::clone(&self.method);
            Box::new(move |arguments, item| method.next_arguments(arguments, item))
        });
        let started = self.client().server_streaming(arguments, advance).await;
        let started = Self::batched(started);
        self.streamed_response(started)
    }

    pub(crate) async fn client_streaming(
        mut self,
        mut messages: RequestStream,
    ) -> Result<EncodedResponse, ConnectError> {
        let arguments = self.first_arguments(&mut messages, Instant::now()).await?;
        let requests = self.requests(messages);
        let result = self.client().client_streaming(arguments, requests).await;
        self.single_response(result)
    }

    pub(crate) async fn bidirectional(mut self, messages: RequestStream) -> StreamResult {
        let since = Instant::now();
        let mut messages = messages.peekable();
        if !self.method.starts_with_arguments() || timeout(ARGUMENTS_WAIT, Pin::new(&mut messages).peek()).await.is_ok()
        {
            let started = self.start_bidirectional(Box::pin(messages), since).await?;
            return self.streamed_response(started);
        }
        // The client may wait for the headers before it sends the arguments, so all metadata becomes trailers.
        let exchange = Arc::clone(&self.exchange);
        let deferred = async move {
            let started = self.start_bidirectional(Box::pin(messages), since).await?;
            let items = started.unwrap_or_else(|error| stream::iter([Err(error)]).boxed());
            let trailers = self.response_fields().into_trailers();
            Ok(self.responses(items, trailers))
        };
        Ok(Response::new(body(deferred.try_flatten_stream().boxed(), exchange)))
    }

    /// The outer error refuses the arguments, and the inner one comes from the channel.
    async fn start_bidirectional(
        &mut self,
        mut messages: RequestStream,
        since: Instant,
    ) -> Result<Result<Items, RpcError>, ConnectError> {
        let arguments = self.first_arguments(&mut messages, since).await?;
        let requests = self.requests(messages);
        let started = self.client().bidirectional(arguments, requests).await;
        Ok(Self::batched(started))
    }

    fn client(&self) -> DynamicClient<'_, C> {
        DynamicClient::new(&self.channel, self.method.name(), &self.options)
    }

    /// Transcodes the single request of a call, unless `given` stands for one that the exchange has kept.
    fn only_arguments(&mut self, given: Bytes) -> Result<Vec<u8>, ConnectError> {
        let kept = self.exchange.request.lock().take();
        self.arguments(kept.unwrap_or(given))
    }

    /// Takes the message, so that its memory is free during the call.
    fn arguments(&mut self, message: Bytes) -> Result<Vec<u8>, ConnectError> {
        let (method, format) = (&self.method, self.format);
        let convert = move |bytes_max| method.arguments(&message, format, bytes_max);
        transcode(&self.exchange.state.settings, &mut self.arguments_memory, convert).map_err(refused)
    }

    /// Waits for the arguments before a stream of requests. The time `since` the call began counts towards its timeout.
    async fn first_arguments(&mut self, messages: &mut RequestStream, since: Instant) -> Result<Vec<u8>, ConnectError> {
        if !self.method.starts_with_arguments() {
            return Ok(self.method.no_arguments());
        }
        let late = |_| refused(ConnectError::deadline_exceeded("the deadline has passed before the first request"));
        let first = match self.options.timeout.and_then(|timeout| since.checked_add(timeout)) {
            Some(deadline) => timeout_at(deadline, messages.next()).await.map_err(late)?,
            None => messages.next().await,
        };
        self.options.timeout = self.options.timeout.map(|timeout| timeout.saturating_sub(since.elapsed()));
        let missing = || Err(ConnectError::invalid_argument("the stream is empty: send the arguments first"));
        self.arguments(first.unwrap_or_else(missing).map_err(refused)?)
    }

    /// Returns the transcoded requests. An error cancels the call, so the handler never sees a regular end after it.
    fn requests(&mut self, mut messages: RequestStream) -> impl Requests<Vec<u8>> + use<C> {
        let request_error = Arc::clone(self.request_error.insert(Arc::default()));
        let method = Arc::clone(&self.method);
        let format = self.format;
        let state = Arc::clone(&self.exchange.state);
        let mut memory = Charge::empty(&self.exchange.memory);
        let requests = stream::poll_fn(move |cx| -> Poll<Option<Result<Vec<u8>, ConnectError>>> {
            // The channel asks for the next request when it has sent the previous one.
            memory.shrink_to(0);
            let Some(message) = ready!(messages.poll_next_unpin(cx)) else { return Poll::Ready(None) };
            let message = message?;
            let convert = |bytes_max| method.request_item(&message, format, bytes_max);
            Poll::Ready(Some(transcode(&state.settings, &mut memory, convert)))
        });
        fallible_requests(requests.map_err(move |error| request_error.get_or_init(|| error).to_string()))
    }

    fn single_response(&self, result: Result<Bytes, RpcError>) -> Result<EncodedResponse, ConnectError> {
        let body = result.map_err(|error| self.status(&error)).and_then(|value| self.message(&value));
        let fields = self.response_fields();
        match body {
            Ok(body) => Ok(Response { body, headers: fields.headers, trailers: fields.trailers, compress: None }),
            Err(error) => Err(self.with_trailers(error, fields.trailers).with_headers(fields.headers)),
        }
    }

    fn streamed_response(self, started: Result<Items, RpcError>) -> StreamResult {
        let ResponseFields { headers, trailers } = self.response_fields();
        let items = match started {
            Ok(items) => items,
            Err(error) => return Err(self.with_trailers(self.status(&error), trailers).with_headers(headers)),
        };
        let exchange = Arc::clone(&self.exchange);
        Ok(Response { headers, ..Response::new(body(self.responses(items, trailers), exchange)) })
    }

    fn batched(started: Result<__internal::dynamic::EncodedStream, CallError<Infallible>>) -> Result<Items, RpcError> {
        started.map(batch::collect).map_err(|CallError::Rpc(error)| error)
    }

    fn response_fields(&self) -> ResponseFields {
        ResponseFields::of(&self.response_metadata.get())
    }

    fn message(&self, value: &[u8]) -> Result<EncodedBody, ConnectError> {
        let message = self.method.response(value, self.format).map_err(|error| self.invalid_response(&error))?;
        let memory = self.reserve(message.len())?;
        if self.exchange.state.settings.compresses_responses {
            self.exchange.compressed_response.get_or_init(|| memory);
            return Ok(Bytes::from(message).into());
        }
        Ok(counted(message, memory).into())
    }

    fn invalid_response(&self, error: &TranscodeError) -> ConnectError {
        with_executed(errors::of_response(&self.method, error), Executed::Yes)
    }

    #[inline]
    fn reserve(&self, message_bytes: usize) -> Result<Option<Charge>, ConnectError> {
        self.exchange
            .reserve(message_bytes)
            .map_err(|exhausted| with_executed(errors::no_memory(exhausted), Executed::Yes))
    }

    fn with_trailers(&self, mut error: ConnectError, mut trailers: HeaderMap) -> ConnectError {
        match details::of(&trailers) {
            Some(Details::Typed(details)) => {
                trailers.remove(details::TRAILER);
                error.details = details;
            }
            Some(Details::Opaque(trailer)) => drop(self.exchange.opaque_details.set(trailer)),
            None => {}
        }
        error.trailers_mut().extend(trailers);
        error
    }

    fn status(&self, error: &RpcError) -> ConnectError {
        match self.request_error.as_deref().and_then(OnceLock::get) {
            Some(cause) => with_executed(cause.clone(), error.executed()),
            None => errors::of_call(&self.method, error),
        }
    }
}

/// Returns the body of a stream of responses, which a shutdown or an eviction cancels.
fn body(envelopes: Responses<Bytes>, exchange: Arc<Exchange>) -> EncodedStream {
    let in_flight = exchange.state.drain.begin();
    let envelopes = items::until_evicted(exchange.eviction.clone(), envelopes);
    items::bypass(items::until(DrainPhase::Cancelling, in_flight, envelopes), exchange)
}

/// How long the headers of a bidirectional call wait for the arguments, without which its handler cannot start.
const ARGUMENTS_WAIT: Duration = Duration::from_millis(100);
