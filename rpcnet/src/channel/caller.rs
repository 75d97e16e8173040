//! The typed calls of generated clients.

use std::{future::Future, sync::Arc, time::Duration};

use super::{
    Channel, RawResponseStream, StreamingCallResult,
    intercepted::{intercept_response, intercept_responses},
    resume::{Resumer, TypedPosition},
    streaming::{bidirectional, client_streaming, server_streaming},
};
use crate::{
    CallError, CallResult, CapturedMetadata, ErrorKind, Metadata, MethodResult, Requests, ResponseStream, RpcError,
    call::{
        Callee, Encode, Response, StreamingCall, UnaryCall,
        signature::{ArgumentsOf, ErrorOf, OutputOf, RequestOf, RequestTypes, Signature, WireOutcome},
        time_spent::WaitingCall,
    },
    codec::{self, Arguments, ReceivedLists},
    proto::Encoding,
    slots::current_ticket,
};

/// A channel with the settings that a generated client applies to its calls.
#[derive(Clone, Debug)]
pub struct Caller<C> {
    channel: C,
    timeout: Option<Duration>,
    metadata: Option<Metadata>,
    response_metadata: Option<CapturedMetadata>,
    errors: ApplicationErrors,
    forwarded_user: Option<Arc<str>>,
}

/// The form in which typed calls return the errors of handlers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ApplicationErrors {
    /// As [`CallError::Application`].
    Decoded,
    /// As [`CallError::Rpc`], which keeps the class that the server has sent.
    Encoded,
}

impl ApplicationErrors {
    /// Returns the function that converts the error of a raw call.
    fn converter<S: Signature<METHOD>, const METHOD: usize>(self) -> fn(RpcError) -> CallError<ErrorOf<S, METHOD>> {
        match self {
            Self::Decoded => typed_error::<S, METHOD>,
            Self::Encoded => CallError::Rpc,
        }
    }
}

impl<C: Channel> Caller<C> {
    /// Creates a caller with the default settings.
    pub fn new(channel: C) -> Self {
        Self {
            channel,
            timeout: None,
            metadata: None,
            response_metadata: None,
            errors: ApplicationErrors::Decoded,
            forwarded_user: None,
        }
    }

    /// Creates the caller for a forwarded call, which leaves the errors of handlers encoded.
    pub(crate) fn forwarding(
        channel: C,
        timeout: Option<Duration>,
        metadata: CapturedMetadata,
        forwarded_user: Option<Arc<str>>,
    ) -> Self {
        Self {
            timeout,
            forwarded_user,
            response_metadata: Some(metadata),
            errors: ApplicationErrors::Encoded,
            ..Self::new(channel)
        }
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
        let Self { channel, timeout, metadata, response_metadata, errors, forwarded_user } = self.clone();
        async move {
            CapturedMetadata::store(&response_metadata, None);
            let timeout = timeout.or(method.default_timeout()).unwrap_or_else(|| channel.default_timeout());
            let mut call = UnaryCall::new(Callee::typed::<S, METHOD>(), timeout, metadata);
            call.forwarded_user = forwarded_user;
            let request = UnaryArguments { names: method.arguments(), arguments };
            let mut waiting = WaitingCall::new(&call);
            let response = channel.unary(&call, request).await;
            if let Ok(response) = &response {
                CapturedMetadata::store(&response_metadata, response.metadata.as_deref());
            }
            let decode = |response: Response| {
                if !response.is_ok() && errors == ApplicationErrors::Encoded {
                    return Err(RpcError::from_status(response.status, response.message.into_bytes()));
                }
                OutputOf::<S, METHOD>::from_response(response, channel.response_bytes_max())
            };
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
            Err(errors.converter::<S, METHOD>()(error))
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
        let caller = self.clone();
        async move {
            let (call, first) = caller.typed_call::<S, METHOD>(&arguments)?;
            drop(arguments);
            let waiting = WaitingCall::streaming(&call);
            let start = |call| server_streaming(&caller.channel, S::DESCRIPTOR.full_name().into(), call, first);
            let responses = intercept_responses(&caller.channel, call, start).await;
            let responses = waiting.end_with(responses).await;
            caller.typed_stream::<S, METHOD>(responses)
        }
    }

    /// Calls a method that returns a resumable stream. `advance` updates the arguments for an item, and returns whether
    /// that was possible.
    pub fn resumable<S, const METHOD: usize>(
        &self,
        arguments: ArgumentsOf<S, METHOD>,
        advance: fn(&mut ArgumentsOf<S, METHOD>, &<OutputOf<S, METHOD> as MethodResult>::Ok) -> bool,
    ) -> impl Future<Output = StreamingCallResult<OutputOf<S, METHOD>>> + Send + use<S, METHOD, C>
    where
        S: Signature<METHOD, Types: 'static>,
    {
        let caller = self.clone();
        async move {
            let (call, first) = caller.typed_call::<S, METHOD>(&arguments)?;
            let waiting = WaitingCall::streaming(&call);
            let name = S::DESCRIPTOR.full_name();
            let position = TypedPosition { names: S::DESCRIPTOR.arguments(), arguments, advance };
            if caller.is_forwarding() {
                *call.owner.ticket.lock() = current_ticket();
            }
            let resumer = Resumer::new(caller.channel.clone(), name.into(), call.clone(), position);
            let resumer = Box::new(resumer.with_forwarding(caller.is_forwarding()));
            let start = |mut call: StreamingCall| {
                call.owner.set_ticket_of(&mut call.metadata);
                server_streaming(&caller.channel, name.into(), call, first)
            };
            let responses = intercept_responses(&caller.channel, call, start).await;
            let responses = waiting.end_with(responses).await;
            Ok(caller.typed_stream::<S, METHOD>(responses)?.with_resume(resumer))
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
        let caller = self.clone();
        async move {
            let (call, first) = caller.typed_call::<S, METHOD>(&arguments)?;
            drop(arguments);
            let waiting = WaitingCall::streaming(&call);
            let start = |call| client_streaming(&caller.channel, call, Some(first), requests, codec::encode_item);
            let response = intercept_response(&caller.channel, call, start).await;
            let response = waiting.end_with(response).await.and_then(|response| {
                let lists = &mut ReceivedLists::default();
                let bytes_max = caller.channel.response_bytes_max();
                OutputOf::<S, METHOD>::decode_value((&*response).into(), lists, bytes_max)
            });
            response.map_err(|error| caller.errors.converter::<S, METHOD>()(error.in_call(S::DESCRIPTOR.full_name())))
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
        let caller = self.clone();
        async move {
            let (call, first) = caller.typed_call::<S, METHOD>(&arguments)?;
            drop(arguments);
            let waiting = WaitingCall::streaming(&call);
            let name = S::DESCRIPTOR.full_name().into();
            let start = |call| bidirectional(&caller.channel, name, call, Some(first), requests, codec::encode_item);
            let responses = intercept_responses(&caller.channel, call, start).await;
            let responses = waiting.end_with(responses).await;
            caller.typed_stream::<S, METHOD>(responses)
        }
    }

    fn is_forwarding(&self) -> bool {
        self.errors == ApplicationErrors::Encoded
    }

    /// Describes a streaming call to `callee`.
    fn streaming_call(&self, callee: Callee) -> StreamingCall {
        CapturedMetadata::store(&self.response_metadata, None);
        let mut call = StreamingCall::new(callee, self.timeout, self.channel.default_timeout(), self.metadata.clone());
        call.response_metadata.clone_from(&self.response_metadata);
        call.forwarded_user.clone_from(&self.forwarded_user);
        if self.is_forwarding() && call.deadline.is_none() && self.channel.configured_timeout().is_none() {
            call.leave_timeout_to_caller();
        }
        call
    }

    /// Describes a typed streaming call and encodes its arguments.
    fn typed_call<S: Signature<METHOD>, const METHOD: usize>(
        &self,
        arguments: &ArgumentsOf<S, METHOD>,
    ) -> Result<(StreamingCall, Vec<u8>), RpcError> {
        let call = self.streaming_call(Callee::typed::<S, METHOD>());
        let mut message = Vec::new();
        // The server is not known yet, and may not accept rows.
        let encoded = arguments.encode(S::DESCRIPTOR.arguments(), Encoding::MessagePack, &mut message);
        encoded.map_err(|error| error.in_call(call.method()))?;
        Ok((call, message))
    }

    /// Converts the result of a call that returns a stream into the result of a typed call.
    fn typed_stream<S: Signature<METHOD>, const METHOD: usize>(
        &self,
        responses: Result<RawResponseStream, RpcError>,
    ) -> StreamingCallResult<OutputOf<S, METHOD>> {
        let decode = OutputOf::<S, METHOD>::decode_value;
        let bytes_max = self.channel.response_bytes_max();
        ResponseStream::new(responses, decode, bytes_max, self.errors.converter::<S, METHOD>())
    }
}

/// Converts the error of a raw call into the error of a typed call.
fn typed_error<S: Signature<METHOD>, const METHOD: usize>(error: RpcError) -> CallError<ErrorOf<S, METHOD>> {
    if error.kind() != ErrorKind::Application || OutputOf::<S, METHOD>::is_infallible() {
        return CallError::Rpc(error);
    }
    match OutputOf::<S, METHOD>::decode_error(error.body()) {
        Ok(application) => {
            S::register_errors();
            CallError::Application(application)
        }
        Err(undecodable) => CallError::Rpc(undecodable.in_call(error.method().unwrap_or_default().to_owned())),
    }
}

/// The arguments of a unary call.
struct UnaryArguments<A> {
    names: &'static [&'static str],
    arguments: A,
}

impl<A: Arguments> Encode for UnaryArguments<A> {
    fn encode(&self, encoding: Encoding, out: &mut Vec<u8>) -> Result<(), RpcError> {
        self.arguments.encode(self.names, encoding, out)
    }
}
