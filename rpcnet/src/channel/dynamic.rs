//! Calls that are described at run time, for gateways and tools that encode the messages themselves.

use std::{convert::Infallible, time::Duration};

use bytes::Bytes;

use super::{
    AnyChannel, Channel, ResponseStream, encoded,
    responses::{ConvertError, DecodeResponse},
    resume::{NextRequest, Position, Resume, Resumer},
    streaming::{bidirectional, client_streaming, put_bytes, server_streaming},
};
use crate::{
    CallError, CapturedMetadata, Metadata, Requests, RpcError,
    call::{Callee, Raw, StreamingCall, UnaryCall},
    wire::{Encoding, ResponseLimits},
};

/// The options that a typed client takes from its trait and its own settings.
#[derive(Clone, Debug, Default)]
pub struct CallOptions {
    /// The timeout of the whole call.
    pub timeout: Option<Duration>,
    /// Replaces the default timeout of the channel, which does not limit a stream that has started.
    pub default_timeout: Option<Duration>,
    /// The metadata of the request.
    pub metadata: Option<Metadata>,
    /// Stores the metadata of the response.
    pub response_metadata: Option<CapturedMetadata>,
    /// Whether a call that may have run can be retried.
    pub is_idempotent: bool,
    /// Whether a gateway makes the call for one of its clients, which must not share the state of a connection.
    pub is_forwarded: bool,
}

/// Calls a method by its name, with the retries and resumptions of a typed client. The errors of handlers stay encoded.
#[derive(Debug)]
pub struct DynamicClient<'a, C> {
    pub(super) channel: &'a C,
    pub(super) name: &'a str,
    pub(super) options: &'a CallOptions,
    pub(super) encoding: Encoding,
}

/// A stream of encoded items.
pub type EncodedStream = ResponseStream<Vec<u8>, Infallible>;

/// Takes the latest request and an item. Returns the request with which the stream continues after that item, or `None`
/// if it cannot continue.
pub type AdvanceRequest = Box<dyn FnMut(&[u8], &[u8]) -> Option<Vec<u8>> + Send>;

/// The functions that convert the items and errors of a stream.
pub(super) struct Decoders<T, E> {
    pub(super) item: DecodeResponse<T>,
    pub(super) error: ConvertError<E>,
}

const ENCODED: Decoders<Vec<u8>, Infallible> =
    Decoders { item: |message, _, _| Ok(message.into_vec()), error: |error, _| CallError::Rpc(error) };

impl<'a, C: Channel> DynamicClient<'a, C> {
    /// Creates a client for the method `name`, whose messages are plain MessagePack.
    pub fn new(channel: &'a C, name: &'a str, options: &'a CallOptions) -> Self {
        Self { channel, name, options, encoding: Encoding::MessagePack }
    }

    /// Calls a unary method.
    pub async fn unary(&self, arguments: Vec<u8>) -> Result<Bytes, RpcError> {
        let CallOptions { timeout, metadata, response_metadata, is_idempotent, .. } = self.options;
        CapturedMetadata::store(response_metadata, None);
        let timeout = timeout.unwrap_or_else(|| self.default_timeout());
        let mut call = UnaryCall::new(Callee::named(self.name, self.encoding), timeout, metadata.clone());
        call.idempotent = *is_idempotent;
        call.is_forwarded = self.options.is_forwarded;
        let response = self.channel.unary(&call, &mut Raw(arguments.into())).await.and_then(|response| {
            CapturedMetadata::store(response_metadata, response.metadata.as_deref());
            response.into_result()
        });
        response.map_err(|error| error.in_call(self.name.to_owned()))
    }

    /// Calls a method that returns a stream, which is resumable if there is an `advance`.
    pub async fn server_streaming(
        &self,
        arguments: Vec<u8>,
        advance: Option<AdvanceRequest>,
    ) -> Result<EncodedStream, CallError<Infallible>> {
        let position = advance.map(|advance| EncodedPosition { request: arguments.clone(), advance });
        self.server_streaming_with(arguments, position, ENCODED).await
    }

    pub(super) async fn server_streaming_with<T, E>(
        &self,
        arguments: Vec<u8>,
        position: Option<impl Position<T> + 'static>,
        decoders: Decoders<T, E>,
    ) -> Result<ResponseStream<T, E>, CallError<E>> {
        let call = self.streaming_call();
        let name = || self.name.to_owned().into();
        let resumer = || Resumer::new(AnyChannel::new(self.channel.clone()), name(), call.clone());
        let resumer = position.map(|position| Resume::new(resumer(), position));
        let items = server_streaming(self.channel, name(), call, arguments).await;
        let items = ResponseStream::new(items, decoders.item, ResponseLimits::DEFAULT, decoders.error)?;
        Ok(match resumer {
            Some(resumer) => items.with_resume(resumer),
            None => items,
        })
    }

    /// Calls a method that takes a stream of requests.
    pub async fn client_streaming<R: AsRef<[u8]>>(
        &self,
        arguments: Vec<u8>,
        requests: impl Requests<R>,
    ) -> Result<Bytes, RpcError> {
        let requests = encoded(requests, put_bytes);
        let response = client_streaming(self.channel, self.streaming_call(), Some(arguments), requests).await;
        response.map_err(|error| error.in_call(self.name.to_owned()))
    }

    /// Calls a method that takes a stream of requests and returns a stream.
    pub async fn bidirectional(
        &self,
        arguments: Vec<u8>,
        requests: impl Requests<Vec<u8>>,
    ) -> Result<EncodedStream, CallError<Infallible>> {
        self.bidirectional_with(arguments, requests, ENCODED).await
    }

    pub(super) async fn bidirectional_with<T: AsRef<[u8]> + 'static, E>(
        &self,
        arguments: Vec<u8>,
        requests: impl Requests<T>,
        decoders: Decoders<T, E>,
    ) -> Result<ResponseStream<T, E>, CallError<E>> {
        let name = self.name.to_owned().into();
        let requests = encoded(requests, put_bytes);
        let items = bidirectional(self.channel, name, self.streaming_call(), Some(arguments), requests).await;
        ResponseStream::new(items, decoders.item, ResponseLimits::DEFAULT, decoders.error)
    }

    fn streaming_call(&self) -> StreamingCall {
        let CallOptions { timeout, metadata, response_metadata, is_idempotent, .. } = self.options;
        CapturedMetadata::store(response_metadata, None);
        let callee = Callee::named(self.name, self.encoding);
        let mut call = StreamingCall::new(callee, *timeout, self.default_timeout(), metadata.clone());
        call.response_metadata.clone_from(response_metadata);
        call.idempotent = *is_idempotent;
        call.is_forwarded = self.options.is_forwarded;
        call
    }

    fn default_timeout(&self) -> Duration {
        self.options.default_timeout.unwrap_or_else(|| self.channel.properties().default_timeout())
    }
}

struct EncodedPosition {
    request: Vec<u8>,
    advance: AdvanceRequest,
}

impl Position<Vec<u8>> for EncodedPosition {
    fn advance(&mut self, item: &Vec<u8>) -> bool {
        let Some(request) = (self.advance)(&self.request, item) else { return false };
        self.request = request;
        true
    }
}

impl NextRequest for EncodedPosition {
    fn request(&self) -> Result<Vec<u8>, RpcError> {
        Ok(self.request.clone())
    }
}
