//! Finds the method of a request for connectrpc, which implements the three protocols.

use std::{collections::HashMap, marker::PhantomData, sync::Arc};

use bytes::Bytes;
use connectrpc::{
    CodecFormat, ConnectError, EncodedStream, ErrorCode, Payload, RequestContext, Response, Router,
    dispatcher::{Dispatcher, MethodDescriptor, RequestStream, StreamingResult, UnaryResult},
    router::MethodKind,
};
use futures::{StreamExt, stream};
use rpcnet::{Channel, Executed};
use rpcnet_gateway::DrainPhase;
use rpcnet_protobuf::{BoundMethod, Format};

use crate::{call::Call, errors, exchange::Exchange, items, standard};

/// The methods of a gateway. The extensions of each request have its channel `C` and its [`Exchange`].
pub(crate) struct Methods<C> {
    bound: HashMap<String, Arc<BoundMethod>>,
    /// Health and reflection.
    standard: Router,
    channel: PhantomData<C>,
}

impl<C: Channel> Methods<C> {
    pub(crate) fn new(methods: Vec<BoundMethod>, standard: Router) -> Self {
        let bound = methods.into_iter().map(|method| (method.path().to_owned(), Arc::new(method))).collect();
        Self { bound, standard, channel: PhantomData }
    }

    fn call(
        method: &Arc<BoundMethod>,
        mut context: RequestContext,
        codec: CodecFormat,
    ) -> Result<Call<C>, ConnectError> {
        let channel = context.extensions_mut().remove::<C>().ok_or_else(incomplete)?;
        let format = if codec == CodecFormat::Json { Format::Json } else { Format::Binary };
        Call::new(channel, Arc::clone(method), format, exchange(&context)?, &context)
    }
}

impl<C: Channel> Dispatcher for Methods<C> {
    fn lookup(&self, path: &str) -> Option<MethodDescriptor> {
        self.bound.get(path).map(|method| descriptor(method)).or_else(|| self.standard.lookup(path))
    }

    fn call_unary(&self, path: &str, context: RequestContext, request: Payload, codec: CodecFormat) -> UnaryResult {
        let Some(method) = self.bound.get(path) else { return self.standard.call_unary(path, context, request, codec) };
        let call = match descriptor(method).kind {
            MethodKind::Unary => Self::call(method, context, codec),
            _ => Err(errors::refused(ConnectError::unsupported_media_type(
                "the method has a stream: use `application/connect+json` or `application/connect+proto`",
            ))),
        };
        let message = request.bytes().clone();
        Box::pin(async move { call?.unary(message).await })
    }

    fn call_server_streaming(
        &self,
        path: &str,
        context: RequestContext,
        request: Bytes,
        codec: CodecFormat,
    ) -> StreamingResult {
        if let Some(method) = self.bound.get(path) {
            let call = Self::call(method, context, codec);
            return Box::pin(async move { call?.server_streaming(request).await });
        }
        // This is `Health.Watch`, which ends only in a shutdown.
        let exchange = exchange(&context);
        let watch = self.standard.call_server_streaming(path, context, request, codec);
        Box::pin(async move {
            let states = match watch.await {
                Err(error) if error.code == ErrorCode::NotFound => {
                    Response::new(standard::watch_unknown(codec, exchange?.state.drain.begin()))
                }
                states => states?,
            };
            let end = stream::iter([Err(errors::stopped(Executed::Yes))]);
            Ok(states.map_body(|states| -> EncodedStream { Box::pin(states.chain(end)) }))
        })
    }

    fn call_client_streaming(
        &self,
        path: &str,
        context: RequestContext,
        _: RequestStream,
        codec: CodecFormat,
    ) -> UnaryResult {
        let requests = take_requests(&context);
        let call = self.bound.get(path).ok_or_else(incomplete).and_then(|method| Self::call(method, context, codec));
        Box::pin(async move { call?.client_streaming(requests).await })
    }

    fn call_bidi_streaming(
        &self,
        path: &str,
        context: RequestContext,
        _: RequestStream,
        codec: CodecFormat,
    ) -> StreamingResult {
        let requests = take_requests(&context);
        if let Some(method) = self.bound.get(path) {
            let call = Self::call(method, context, codec);
            return Box::pin(async move { call?.bidirectional(requests).await });
        }
        // Tools keep their stream of reflection open, which must not delay a shutdown.
        let exchange = exchange(&context);
        let reflection = self.standard.call_bidi_streaming(path, context, requests, codec);
        Box::pin(async move {
            let in_flight = exchange?.state.drain.begin();
            Ok(reflection.await?.map_body(|answers| items::until(DrainPhase::Closing, in_flight, answers)))
        })
    }
}

fn descriptor(method: &BoundMethod) -> MethodDescriptor {
    match (&method.description().requests, method.description().streams_responses) {
        (None, false) => MethodDescriptor::unary(method.has_no_side_effects()),
        (None, true) => MethodDescriptor::server_streaming(),
        (Some(_), false) => MethodDescriptor::client_streaming(),
        (Some(_), true) => MethodDescriptor::bidi_streaming(),
    }
}

fn exchange(context: &RequestContext) -> Result<Arc<Exchange>, ConnectError> {
    context.extensions().get().cloned().ok_or_else(incomplete)
}

fn take_requests(context: &RequestContext) -> RequestStream {
    let requests = exchange(context).ok().and_then(|exchange| exchange.requests.lock().take());
    requests.unwrap_or_else(|| Box::pin(stream::iter([Err(incomplete())])))
}

fn incomplete() -> ConnectError {
    ConnectError::internal("the gateway has lost the state of the request")
}
