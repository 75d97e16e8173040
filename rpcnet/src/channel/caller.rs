//! The typed calls of generated clients.

use std::{future::Future, time::Duration};

use super::{
    AnyChannel, Channel, RawResponseStream, StreamingCallResult, encoded,
    responses::ConvertError,
    resume::{Resume, TypedPosition},
    settings::{CallSettings, Opening},
};
use crate::{
    CallResult, CapturedMetadata, Metadata, Method, MethodResult, Requests, ResponseStream, RpcError,
    call::{ArgumentsOf, CalledSchema, Callee, Encode, OutputOf, RequestOf, RequestTypes, Signature, WireOutcome},
    wire::{self, Arguments, Body, Encoding, ReceivedLists, SentArguments, StandsFor, ValueMemory},
};

/// A channel with the settings that a generated client applies to its calls.
///
/// Its methods are compiled for each method of a service, so they only encode and decode.
#[derive(Clone, Debug)]
pub struct Caller<C> {
    channel: C,
    settings: CallSettings,
}

impl<C: Channel> Caller<C> {
    /// Creates a caller with the default settings.
    pub fn new(channel: C) -> Self {
        Self { channel, settings: CallSettings::default() }
    }

    /// Sets the timeout of each call.
    #[must_use]
    pub fn with_timeout(&self, timeout: Duration) -> Self {
        self.with(CallSettings { timeout: Some(timeout), ..self.settings.clone() })
    }

    /// Sends `metadata` with each call, in addition to earlier entries of other names.
    #[must_use]
    pub fn with_metadata(&self, metadata: Metadata) -> Self {
        let metadata = self.settings.metadata.clone().unwrap_or_default().merged(metadata);
        self.with(CallSettings { metadata: Some(metadata), ..self.settings.clone() })
    }

    /// Stores the metadata of each response in `metadata`.
    #[must_use]
    pub fn with_response_metadata(&self, metadata: &CapturedMetadata) -> Self {
        self.with(CallSettings { response_metadata: Some(metadata.clone()), ..self.settings.clone() })
    }

    fn with(&self, settings: CallSettings) -> Self {
        Self { channel: self.channel.clone(), settings }
    }

    /// Calls a unary method.
    #[inline] // Otherwise, the future is copied twice, which takes 1% of a small call's instructions.
    pub fn unary<S, const METHOD: usize>(
        &self,
        arguments: ArgumentsOf<S, METHOD>,
    ) -> impl Future<Output = CallResult<OutputOf<S, METHOD>>> + Send + use<S, METHOD, C>
    where
        S: Signature<METHOD>,
    {
        let schema = CalledSchema::of::<S>();
        self.clone().call::<_, OutputOf<S, METHOD>>(S::DESCRIPTOR, schema, S::register_errors, arguments)
    }

    /// Calls a unary method with arguments that encode like its own, such as references.
    pub fn unary_with<S: Signature<METHOD>, const METHOD: usize, A: StandsFor<ArgumentsOf<S, METHOD>>>(
        &self,
        arguments: A,
    ) -> impl Future<Output = CallResult<OutputOf<S, METHOD>>> + Send + use<S, METHOD, A, C> {
        let schema = CalledSchema::of::<S>();
        self.clone().call::<_, OutputOf<S, METHOD>>(S::DESCRIPTOR, schema, S::register_errors, arguments)
    }

    /// Makes a unary call. Methods with the same types share this function.
    async fn call<A: SentArguments, R: WireOutcome>(
        self,
        method: &'static Method,
        schema: CalledSchema,
        register: fn(),
        arguments: A,
    ) -> CallResult<R> {
        let mut request = NamedArguments { names: method.arguments(), arguments };
        let response = self.settings.unary(&self.channel, Callee::typed(method, schema), &mut request).await;
        drop(request);
        self.outcome::<R>(response, method, register)
    }

    /// Calls a method that returns a stream.
    pub fn server_streaming<S, const METHOD: usize>(
        &self,
        arguments: ArgumentsOf<S, METHOD>,
    ) -> impl Future<Output = StreamingCallResult<OutputOf<S, METHOD>>> + Send + use<S, METHOD, C>
    where
        S: Signature<METHOD>,
    {
        self.server_streaming_with::<S, METHOD, _>(arguments)
    }

    /// Calls a method that returns a stream, with arguments that encode like its own.
    pub fn server_streaming_with<S, const METHOD: usize, A: StandsFor<ArgumentsOf<S, METHOD>>>(
        &self,
        arguments: A,
    ) -> impl Future<Output = StreamingCallResult<OutputOf<S, METHOD>>> + Send + use<S, METHOD, A, C>
    where
        S: Signature<METHOD>,
    {
        let caller = self.clone();
        async move {
            let opening = caller.open::<S, METHOD>(&arguments)?;
            drop(arguments);
            let responses = opening.server_streaming(&caller.channel).await;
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
            let opening = caller.open::<S, METHOD>(&arguments)?;
            let resumer = caller.settings.resumer(AnyChannel::new(caller.channel.clone()), &opening);
            let resume = Resume::new(resumer, TypedPosition { names: S::DESCRIPTOR.arguments(), arguments, advance });
            let responses = opening.resumable(&caller.channel).await;
            Ok(caller.typed_stream::<S, METHOD>(responses)?.with_resume(resume))
        }
    }

    /// Calls a method that returns a resumable stream. The stream outlives borrowed arguments, so it decodes a copy.
    pub fn resumable_with<S, const METHOD: usize, A: StandsFor<ArgumentsOf<S, METHOD>>>(
        &self,
        arguments: A,
        advance: fn(&mut ArgumentsOf<S, METHOD>, &<OutputOf<S, METHOD> as MethodResult>::Ok) -> bool,
    ) -> impl Future<Output = StreamingCallResult<OutputOf<S, METHOD>>> + Send + use<S, METHOD, A, C>
    where
        S: Signature<METHOD, Types: 'static>,
    {
        let (names, encoding) = (S::DESCRIPTOR.arguments(), Encoding::MessagePack);
        let mut message = Vec::new();
        let call = arguments
            .encode_within(names, encoding, self.channel.properties().response_bytes_max, &mut message)
            .and_then(|()| Arguments::decode(names, &message.into(), encoding, &ValueMemory::unlimited()))
            .map(|owned| self.resumable::<S, METHOD>(owned, advance));
        async move { call.map_err(|error| error.in_call(S::DESCRIPTOR.full_name()))?.await }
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
        self.client_streaming_with::<S, METHOD, R, _>(arguments, requests)
    }

    /// Calls a method that takes a stream of requests, with arguments that encode like its own.
    pub fn client_streaming_with<S, const METHOD: usize, R, A: StandsFor<ArgumentsOf<S, METHOD>>>(
        &self,
        arguments: A,
        requests: R,
    ) -> impl Future<Output = CallResult<OutputOf<S, METHOD>>> + Send + use<S, METHOD, R, A, C>
    where
        S: Signature<METHOD, Types: RequestTypes>,
        R: Requests<RequestOf<S, METHOD>>,
    {
        let caller = self.clone();
        async move {
            let opening = caller.open::<S, METHOD>(&arguments)?;
            drop(arguments);
            let response = opening.client_streaming(&caller.channel, encoded(requests, wire::encode_item)).await;
            caller.outcome::<OutputOf<S, METHOD>>(response.map(Body::from), S::DESCRIPTOR, S::register_errors)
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
        self.bidirectional_with::<S, METHOD, R, _>(arguments, requests)
    }

    /// Calls a method that takes and returns a stream, with arguments that encode like its own.
    pub fn bidirectional_with<S, const METHOD: usize, R, A: StandsFor<ArgumentsOf<S, METHOD>>>(
        &self,
        arguments: A,
        requests: R,
    ) -> impl Future<Output = StreamingCallResult<OutputOf<S, METHOD>>> + Send + use<S, METHOD, R, A, C>
    where
        S: Signature<METHOD, Types: RequestTypes>,
        R: Requests<RequestOf<S, METHOD>>,
    {
        let caller = self.clone();
        async move {
            let opening = caller.open::<S, METHOD>(&arguments)?;
            drop(arguments);
            let responses = opening.bidirectional(&caller.channel, encoded(requests, wire::encode_item)).await;
            caller.typed_stream::<S, METHOD>(responses)
        }
    }

    /// Describes a streaming call and encodes its arguments.
    fn open<S: Signature<METHOD>, const METHOD: usize>(
        &self,
        arguments: &impl SentArguments,
    ) -> Result<Opening, RpcError> {
        // The server is not known yet. A channel has the same limit for requests as for responses.
        let (names, bytes_max) = (S::DESCRIPTOR.arguments(), self.channel.properties().response_bytes_max);
        let encode = |encoding, out: &mut _| arguments.encode_within(names, encoding, bytes_max, out);
        self.settings.open(&self.channel, Callee::typed(S::DESCRIPTOR, CalledSchema::of::<S>()), &encode)
    }

    /// Decodes the single response of a call, or its error.
    #[inline]
    fn outcome<R: WireOutcome>(
        &self,
        response: Result<Body, RpcError>,
        method: &Method,
        register: fn(),
    ) -> CallResult<R> {
        let limits = self.channel.properties().response_limits();
        let error = match response {
            Ok(message) => match R::decode_value((&message).into(), &mut ReceivedLists::default(), limits) {
                Ok(value) => return Ok(value),
                Err(error) => error,
            },
            Err(error) => error,
        };
        Err(R::typed_error(error.in_call(method.full_name()), limits, register))
    }

    /// Converts the result of a call that returns a stream into the result of a typed call.
    fn typed_stream<S: Signature<METHOD>, const METHOD: usize>(
        &self,
        responses: Result<RawResponseStream, RpcError>,
    ) -> StreamingCallResult<OutputOf<S, METHOD>> {
        let convert: ConvertError<_> =
            |error, limits| OutputOf::<S, METHOD>::typed_error(error, limits, S::register_errors);
        let limits = self.channel.properties().response_limits();
        ResponseStream::new(responses, OutputOf::<S, METHOD>::decode_value, limits, convert)
    }
}

/// The arguments of a call.
struct NamedArguments<A> {
    names: &'static [&'static str],
    arguments: A,
}

impl<A: SentArguments> Encode for NamedArguments<A> {
    fn encode(&self, encoding: Encoding, out: &mut Vec<u8>) -> Result<(), RpcError> {
        self.encode_within(encoding, usize::MAX, out)
    }

    fn encode_within(&self, encoding: Encoding, bytes_max: usize, out: &mut Vec<u8>) -> Result<(), RpcError> {
        self.arguments.encode_within(self.names, encoding, bytes_max, out)
    }
}
