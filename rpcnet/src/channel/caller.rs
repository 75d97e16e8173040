//! The typed calls of generated clients.

use std::{future::Future, time::Duration};

use super::{
    Channel, StreamingCallResult,
    intercepted::{intercept_response, intercept_responses},
    responses::decode_error,
    streaming::{bidirectional, client_streaming, server_streaming},
};
use crate::{
    CallError, CallResult, CapturedMetadata, Metadata, Method, Requests, RpcError,
    call::{
        Encode, StreamingCall, UnaryCall,
        signature::{ArgumentsOf, ErrorOf, OutputOf, RequestOf, RequestTypes, Signature, WireOutcome},
        time_spent::{StreamInFlight, WaitingCall},
    },
    codec::{self, Arguments, ReceivedLists},
    proto::Encoding,
    reflection::internal::{CalledSchema, Described},
};

/// A channel with the settings that a generated client applies to its calls.
#[derive(Clone, Debug)]
pub struct Caller<C> {
    channel: C,
    timeout: Option<Duration>,
    metadata: Option<Metadata>,
    response_metadata: Option<CapturedMetadata>,
}

impl<C: Channel> Caller<C> {
    /// Creates a caller with the default settings.
    pub fn new(channel: C) -> Self {
        Self { channel, timeout: None, metadata: None, response_metadata: None }
    }

    /// Sets the timeout of each call.
    #[must_use]
    pub fn with_timeout(&self, timeout: Duration) -> Self {
        Self { timeout: Some(timeout), ..self.clone() }
    }

    /// Sends `metadata` with each call. Replaces metadata that was set before.
    #[must_use]
    pub fn with_metadata(&self, metadata: Metadata) -> Self {
        Self { metadata: Some(metadata), ..self.clone() }
    }

    /// Stores the metadata of each response in `metadata`.
    #[must_use]
    pub fn with_response_metadata(&self, metadata: &CapturedMetadata) -> Self {
        Self { response_metadata: Some(metadata.clone()), ..self.clone() }
    }

    /// Calls a unary method.
    pub fn unary<S, const METHOD: usize>(
        &self,
        arguments: ArgumentsOf<S, METHOD>,
    ) -> impl Future<Output = CallResult<OutputOf<S, METHOD>>> + Send + use<S, METHOD, C>
    where
        S: Signature<METHOD>,
    {
        let method = S::DESCRIPTOR;
        let Self { channel, timeout, metadata, response_metadata } = self.clone();
        async move {
            clear(&response_metadata);
            let timeout = timeout.or(method.default_timeout()).unwrap_or_else(|| channel.default_timeout());
            let schema = CalledSchema::of::<S>();
            let call = UnaryCall { schema, ..UnaryCall::typed(method, timeout, metadata) };
            let request = Request { names: method.arguments(), arguments };
            let mut waiting = WaitingCall::new(&call);
            let response = channel.unary(&call, request).await;
            if let (Some(metadata), Ok(response)) = (response_metadata, &response) {
                metadata.set(response.metadata.as_deref());
            }
            let decode = |response| OutputOf::<S, METHOD>::from_response(response, channel.response_bytes_max());
            let error = match response.and_then(decode) {
                Ok(result) => {
                    waiting.end();
                    return result.inspect_err(|_| S::register_errors());
                }
                Err(error) => error.in_call(method.full_name()),
            };
            if let Some(deadline) = waiting.fail(&error) {
                deadline.await;
            }
            waiting.end();
            // A channel that retries calls may return the error of an earlier attempt.
            Err(typed_error::<S, METHOD>(error))
        }
    }

    /// Calls a method that returns a stream.
    pub fn server_streaming<S, const METHOD: usize>(
        &self,
        arguments: ArgumentsOf<S, METHOD>,
    ) -> impl Future<Output = StreamingCallResult<OutputOf<S, METHOD>>> + Send + use<S, METHOD, C>
    where
        S: Signature<METHOD>,
    {
        let (caller, method) = (self.clone(), S::DESCRIPTOR);
        async move {
            let (call, first) = caller.streaming_call::<S, _>(method, arguments)?;
            let mut waiting = WaitingCall::new(StreamInFlight::new(&call));
            let start = |call| server_streaming(&caller.channel, method.full_name().into(), call, first);
            match intercept_responses(&caller.channel, call, start).await {
                Ok(responses) => {
                    waiting.end();
                    Ok(responses
                        .typed::<OutputOf<S, METHOD>>(typed_error::<S, METHOD>, caller.channel.response_bytes_max()))
                }
                Err(error) => Err(typed_error::<S, METHOD>(waiting.end_with(error).await)),
            }
        }
    }

    /// Calls a method that takes a stream of requests.
    pub fn client_streaming<S, const METHOD: usize, R>(
        &self,
        arguments: ArgumentsOf<S, METHOD>,
        requests: R,
    ) -> impl Future<Output = CallResult<OutputOf<S, METHOD>>> + Send + use<S, METHOD, R, C>
    where
        S: Signature<METHOD, Types: RequestTypes>,
        R: Requests<RequestOf<S, METHOD>>,
    {
        let (caller, method) = (self.clone(), S::DESCRIPTOR);
        async move {
            let (call, first) = caller.streaming_call::<S, _>(method, arguments)?;
            let mut waiting = WaitingCall::new(StreamInFlight::new(&call));
            let start = |call| client_streaming(&caller.channel, call, Some(first), requests, codec::encode_item);
            let response = match intercept_response(&caller.channel, call, start).await {
                Ok(response) => {
                    waiting.end();
                    let (lists, bytes_max) = (&mut ReceivedLists::default(), caller.channel.response_bytes_max());
                    OutputOf::<S, METHOD>::decode_value((&*response).into(), lists, bytes_max)
                }
                Err(error) => Err(waiting.end_with(error).await),
            };
            response.map_err(|error| typed_error::<S, METHOD>(error.in_call(method.full_name())))
        }
    }

    /// Calls a method that takes a stream of requests and returns a stream.
    pub fn bidirectional<S, const METHOD: usize, R>(
        &self,
        arguments: ArgumentsOf<S, METHOD>,
        requests: R,
    ) -> impl Future<Output = StreamingCallResult<OutputOf<S, METHOD>>> + Send + use<S, METHOD, R, C>
    where
        S: Signature<METHOD, Types: RequestTypes>,
        R: Requests<RequestOf<S, METHOD>>,
    {
        let (caller, method) = (self.clone(), S::DESCRIPTOR);
        async move {
            let (call, first) = caller.streaming_call::<S, _>(method, arguments)?;
            let mut waiting = WaitingCall::new(StreamInFlight::new(&call));
            let name = method.full_name().into();
            let start = |call| bidirectional(&caller.channel, name, call, Some(first), requests, codec::encode_item);
            match intercept_responses(&caller.channel, call, start).await {
                Ok(responses) => {
                    waiting.end();
                    Ok(responses
                        .typed::<OutputOf<S, METHOD>>(typed_error::<S, METHOD>, caller.channel.response_bytes_max()))
                }
                Err(error) => Err(typed_error::<S, METHOD>(waiting.end_with(error).await)),
            }
        }
    }

    /// Describes a streaming call to `method` and encodes its arguments.
    fn streaming_call<S: Described, A: Arguments>(
        &self,
        method: &'static Method,
        arguments: A,
    ) -> Result<(StreamingCall, Vec<u8>), RpcError> {
        clear(&self.response_metadata);
        let describe = || {
            let default_timeout = self.channel.default_timeout();
            let mut call = StreamingCall::typed(method, self.timeout, default_timeout, self.metadata.clone());
            call.schema = CalledSchema::of::<S>();
            call.response_metadata.clone_from(&self.response_metadata);
            let mut message = Vec::new();
            // The server is not known yet, and may not accept rows.
            arguments.encode(method.arguments(), Encoding::MessagePack, &mut message)?;
            Ok((call, message))
        };
        describe().map_err(|error: RpcError| error.in_call(method.full_name()))
    }
}

/// Removes the response metadata of an earlier call.
pub(super) fn clear(response_metadata: &Option<CapturedMetadata>) {
    if let Some(metadata) = response_metadata {
        metadata.set(None);
    }
}

/// Decodes the error of a streaming call.
fn typed_error<S: Signature<METHOD>, const METHOD: usize>(error: RpcError) -> CallError<ErrorOf<S, METHOD>> {
    let error = decode_error::<OutputOf<S, METHOD>>(error);
    if let CallError::Application(_) = error {
        S::register_errors();
    }
    error
}

/// The arguments of a unary call.
struct Request<A> {
    names: &'static [&'static str],
    arguments: A,
}

impl<A: Arguments> Encode for Request<A> {
    fn encode(&self, encoding: Encoding, out: &mut Vec<u8>) -> Result<(), RpcError> {
        self.arguments.encode(self.names, encoding, out)
    }
}
