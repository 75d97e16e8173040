//! Passes one call on to a worker, and its response back.

use std::{
    convert::Infallible,
    pin::Pin,
    sync::Arc,
    task::{self, Poll},
    time::Duration,
};

use bytes::Bytes;
use futures::{FutureExt, Stream, StreamExt, future::ready};

use super::{
    ForwardedReply, failure,
    position::{ForwardedPosition, Item},
    request::{Items, Request},
    route::Router,
    types::{self, AcceptItems, Advance, MethodTypes, RewriteItem},
};
use crate::{
    AnyChannel, CallError, CapturedMetadata, Context, EncodedCall, ErrorKind, Executed, Metadata, MethodResult, Reply,
    ResponseStream, RpcError,
    call::{
        ArgumentsOf, CallStreams, Callee, Encode, EncodeItem, OWNER, OutputOf, RequestOf, RequestTypes, ReservedMemory,
        SLOT_KEPT_FOR, SendItems, Signature, ticket_in,
    },
    channel::{
        AnyRequests, RawChannel, RawResponseStream, RequestError,
        responses::DecodeResponse,
        resume::Resume,
        routing::Routing,
        settings::{CallSettings, Forwarding, Opening},
    },
    sys::{sleep, spawn},
    wire::{Body, DecodeItem, Encoding, MISDIRECTED, ResponseLimits, SUPERSEDED, Status, copy_if_small},
};

/// A call that has arrived at a forwarded service.
pub struct ForwardedCall {
    pub(super) call: EncodedCall,
    pub(super) context: Context,
    pub(super) router: Arc<Router>,
}

crate::call::debug_fields!(ForwardedCall { call });

impl ForwardedCall {
    /// Returns whether this is a call of the method with the index `METHOD`.
    pub fn is<S: Signature<METHOD>, const METHOD: usize>(&self) -> bool {
        self.call.is(S::DESCRIPTOR)
    }

    /// Refuses a call of an unknown method.
    pub fn unknown_method(self) -> ForwardedReply {
        ready(self.call.unknown_method()).boxed()
    }

    /// Forwards a unary call.
    pub fn unary<S: Signature<METHOD> + 'static, const METHOD: usize>(self) -> ForwardedReply {
        self.relay(MethodTypes::of::<S, METHOD>(), Shape::Unary)
    }

    /// Forwards a call that returns a stream.
    pub fn server_streaming<S: Signature<METHOD> + 'static, const METHOD: usize>(self) -> ForwardedReply {
        self.relay(MethodTypes::of::<S, METHOD>(), Shape::ServerStreaming(None))
    }

    /// Forwards a call that returns a resumable stream. `advance` updates the arguments for an item.
    pub fn resumable<S: Signature<METHOD> + 'static, const METHOD: usize>(
        self,
        advance: fn(&mut ArgumentsOf<S, METHOD>, &<OutputOf<S, METHOD> as MethodResult>::Ok) -> bool,
    ) -> ForwardedReply {
        self.relay(MethodTypes::of::<S, METHOD>(), Shape::ServerStreaming(Some(types::advance::<S, METHOD>(advance))))
    }

    /// Forwards a call with a stream of requests.
    pub fn client_streaming<S, const METHOD: usize>(self) -> ForwardedReply
    where
        S: Signature<METHOD, Types: RequestTypes> + 'static,
    {
        self.relay(MethodTypes::of::<S, METHOD>(), Shape::ClientStreaming(types::items::<RequestOf<S, METHOD>>))
    }

    /// Forwards a call with a stream of requests that returns a stream.
    pub fn bidirectional<S, const METHOD: usize>(self) -> ForwardedReply
    where
        S: Signature<METHOD, Types: RequestTypes> + 'static,
    {
        self.relay(MethodTypes::of::<S, METHOD>(), Shape::Bidirectional(types::items::<RequestOf<S, METHOD>>))
    }

    fn relay(self, mut types: MethodTypes, shape: Shape) -> ForwardedReply {
        let Self { call, context, router } = self;
        // The first director rewrites the results. Its types may not accept them without the hidden fields.
        if context.named_worker().is_some() {
            (types.rewrites_values, types.rewrites_errors) = (false, false);
        }
        let (encoding, response_metadata) = (call.encoding, CapturedMetadata::new());
        let channel = match router.channel_for(&context, (&call.message, encoding), &types) {
            Ok(channel) => channel,
            Err(error) => return ready(router.refusal(&error, encoding, &types)).boxed(),
        };
        let relay = Relay {
            channel,
            context,
            types,
            encoding,
            worker_encoding: encoding,
            response_metadata,
            request_error: None,
        };
        match shape {
            Shape::Unary => reply_or_refusal(relay.unary(call)),
            Shape::ServerStreaming(advance) => reply_or_refusal(relay.server_streaming(call, advance, router)),
            Shape::ClientStreaming(accept) => reply_or_refusal(relay.client_streaming(call, accept)),
            Shape::Bidirectional(accept) => reply_or_refusal(relay.bidirectional(call, accept)),
        }
    }
}

/// The kind of a method, with the functions that only this kind needs.
enum Shape {
    Unary,
    ServerStreaming(Option<Advance>),
    ClientStreaming(AcceptItems),
    Bidirectional(AcceptItems),
}

/// The state that connects the current call with the call to its worker.
struct Relay {
    channel: AnyChannel,
    context: Context,
    types: MethodTypes,
    /// The encoding of the caller.
    encoding: Encoding,
    /// The encoding of the call to the worker, which may get maps in place of rows.
    worker_encoding: Encoding,
    response_metadata: CapturedMetadata,
    /// The error of the caller's stream of requests. `None` if the call has no such stream.
    request_error: Option<RequestError>,
}

/// The items of a worker, whose errors stay encoded.
type WorkerStream = ResponseStream<Item, Infallible>;

/// An item for the caller, with the function and the arguments that rewrite it, if that is needed.
type SentItem = (Vec<u8>, Option<(RewriteItem, ResponseLimits, Encoding)>);

impl Relay {
    async fn unary(mut self, call: EncodedCall) -> Result<Reply, Reply> {
        let (mut request, _reserved) = Request::of(&call, &self.types, self.limits())?;
        // The message keeps a packet buffer allocated.
        drop(call);
        self.worker_encoding = request.encoding;
        let response = self.settings(None).unary(&self.channel, self.callee(), &mut request).await;
        drop(request);
        Ok(self.reply(response.map(Body::into_bytes)))
    }

    async fn server_streaming(
        mut self,
        call: EncodedCall,
        advance: Option<Advance>,
        router: Arc<Router>,
    ) -> Result<Reply, Reply> {
        let (request, _reserved, streams) = self.accept(call).await?;
        streams.requests.close();
        let settings = self.settings(None);
        let opening = self.open(&settings, request)?;
        // Only the caller resumes a stream that reaches the worker as JSON, or that comes from another director.
        let responses = match advance.filter(|_| !self.passes_json_on() && self.context.named_worker().is_none()) {
            None => self.items(opening.server_streaming(&self.channel).await, self.item_reader()),
            Some(advance) => {
                let position = ForwardedPosition::new(self.types.method, opening.first.clone(), advance, self.limits());
                let resumer = settings.resumer(self.channel.clone(), &opening).with_routing(self.routing(router));
                let resume = Resume::new(resumer, position);
                let responses = opening.resumable(&self.channel).await;
                self.items(responses, Item::with_plain).map(|items| items.with_resume(resume))
            }
        };
        Ok(self.stream(responses, streams).await)
    }

    async fn client_streaming(mut self, call: EncodedCall, accept: AcceptItems) -> Result<Reply, Reply> {
        let (request, _reserved, streams) = self.accept(call).await?;
        let requests = self.requests(&streams, accept);
        let opening = self.open(&self.settings(Some(&streams)), request)?;
        let response = opening.client_streaming(&self.channel, requests).await;
        Ok(self.reply(response))
    }

    async fn bidirectional(mut self, call: EncodedCall, accept: AcceptItems) -> Result<Reply, Reply> {
        let (request, _reserved, streams) = self.accept(call).await?;
        let requests = self.requests(&streams, accept);
        let opening = self.open(&self.settings(Some(&streams)), request)?;
        let responses = self.items(opening.bidirectional(&self.channel, requests).await, self.item_reader());
        Ok(self.stream(responses, streams).await)
    }

    /// Returns the way in which each resumption of the stream finds its channel.
    fn routing(&self, router: Arc<Router>) -> Routing {
        let (context, types, workers) = (self.context.clone(), self.types, router.workers.clone());
        let route = move |arguments: &[u8]| {
            router.channel_for(&context, (&arguments.to_vec().into(), Encoding::MessagePack), &types)
        };
        Routing { workers, route: Box::new(route) }
    }

    /// Returns the arguments and the queues of a streaming call.
    async fn accept(&mut self, call: EncodedCall) -> Result<(Request, ReservedMemory, CallStreams), Reply> {
        let (types, limits) = (self.types, self.limits());
        let accepted = call.open_with(types.method, move |call| Request::of(call, &types, limits)).await?;
        self.worker_encoding = accepted.0.encoding;
        Ok(accepted)
    }

    /// Describes the streaming call to the worker.
    fn open(&self, settings: &CallSettings, request: Request) -> Result<Opening, Reply> {
        let opening = settings.open(&self.channel, self.callee(), &|encoding, out| request.encode(encoding, out));
        opening.map_err(|error| self.error_reply(error, Executed::No))
    }

    fn callee(&self) -> Callee {
        Callee::typed(self.types.method, self.types.schema).with_encoding(self.worker_encoding)
    }

    /// Returns the limits of the channel to the workers.
    fn limits(&self) -> ResponseLimits {
        self.channel.properties().response_limits()
    }

    /// Returns whether the worker gets JSON, because the call has an argument that the director does not know.
    fn passes_json_on(&self) -> bool {
        !matches!(self.worker_encoding, Encoding::MessagePack | Encoding::Rows)
    }

    #[cfg(feature = "json")]
    fn converts(&self) -> bool {
        self.encoding != self.worker_encoding
    }

    /// Returns settings with the user, the priority and the deadline of the current call, even if the channel's or the
    /// method's timeout is shorter. A call with a stream of requests passes its `streams`.
    fn settings(&self, streams: Option<&CallStreams>) -> CallSettings {
        let (context, named) = (&self.context, self.context.named_worker());
        let forwarding = Forwarding {
            is_own_call: named.is_some_and(|named| named.is_own_call),
            user: named.map_or_else(|| context.login()?.id.clone(), |named| named.user.clone()),
            worker: named.map(|named| Arc::clone(&named.name)),
            requests: streams.map(|streams| Arc::clone(&streams.requests)),
        };
        let metadata = match named {
            Some(named) => context.metadata().for_named_worker(&named.metadata),
            None => context.metadata().for_worker(),
        };
        CallSettings {
            timeout: context.time_left().map(|left| left - DEADLINE_MARGIN_MAX.min(left / DEADLINE_MARGIN_DIVISOR)),
            metadata: Some(metadata),
            response_metadata: Some(self.response_metadata.clone()),
            forwarding: Some(forwarding),
        }
    }

    fn requests(&mut self, streams: &CallStreams, accept: AcceptItems) -> AnyRequests<'static> {
        let accept: DecodeItem<Bytes> =
            if self.passes_json_on() { |text, _, _| Ok(text.clone()) } else { accept(self.encoding) };
        Items::boxed(streams, accept, self.limits(), self.request_error.insert(Arc::default()))
    }

    /// Returns the function that reads the items of a stream that the director does not resume.
    fn item_reader(&self) -> DecodeResponse<Item> {
        if self.types.rewrites_values { Item::with_plain } else { Item::unchanged }
    }

    fn items(
        &self,
        responses: Result<RawResponseStream, RpcError>,
        read: DecodeResponse<Item>,
    ) -> Result<WorkerStream, RpcError> {
        ResponseStream::new(responses, read, self.limits(), |error, _| CallError::Rpc(error)).map_err(rpc_error)
    }

    /// Returns the reply for the worker's single response.
    fn reply(&self, response: Result<Bytes, RpcError>) -> Reply {
        add_to_response(&self.response_metadata.get());
        match response {
            Ok(message) if self.types.rewrites_values => (self.types.value)(&message, self.limits(), self.encoding),
            #[cfg(feature = "json")]
            Ok(message) if self.converts() => (self.types.json_value)(&message, self.limits()),
            Ok(message) => Reply::status(Status::Ok, copy_if_small(message)),
            Err(error) => self.error_reply(error.in_call(self.types.method.full_name()), Executed::No),
        }
    }

    /// Sends the items of the worker's stream, and returns the final reply.
    async fn stream(self, responses: Result<WorkerStream, RpcError>, streams: CallStreams) -> Reply {
        add_to_response(&self.response_metadata.get());
        let mut responses = match responses {
            Ok(responses) => responses,
            Err(error) => return self.error_reply(error, Executed::No),
        };
        self.context.set_awaits_worker(false);
        let bytes_max = streams.response_bytes_max;
        let rewrite = self.types.rewrites_values.then(|| (self.types.item, self.limits(), self.encoding));
        let messages = futures::stream::poll_fn(move |cx| {
            responses.poll_next_unpin(cx).map_ok(|item| match rewrite {
                Some(_) => Some(item.into_plain()),
                None => item.into_message(responses.resumptions(), bytes_max),
            })
        });
        let items = KeptStream::new(messages, &self.response_metadata.get()).map(|item| match item {
            #[cfg(feature = "json")]
            Ok(Some(message)) if self.converts() && rewrite.is_none() => {
                match (self.types.json_value)(&message, self.limits()) {
                    text if text.is_from_handler() => Ok((text.message.as_slice().to_vec(), None)),
                    failure => Err(failure),
                }
            }
            Ok(Some(message)) => Ok((message, rewrite)),
            Ok(None) => Err(Reply::status(Status::Stopped, "the director has changed the stream's worker: resume it")),
            Err(error) => Err(self.error_reply(rpc_error(error), Executed::Yes)),
        });
        let encode: EncodeItem<Result<SentItem, Reply>> = |item, lists, out| match item? {
            (message, Some((rewrite, limits, encoding))) => rewrite(&message, limits, encoding, lists, out),
            (message, None) => {
                out.extend_from_slice(&message);
                Ok(())
            }
        };
        let reply = SendItems::new(items, encode, self.encoding, streams).await;
        add_to_response(&self.response_metadata.at_end());
        reply
    }

    /// Returns the reply for a failed call, which is known to have come as far as `executed`.
    fn error_reply(&self, error: RpcError, executed: Executed) -> Reply {
        if let Some(cause) = self.request_error.as_ref().and_then(|error| error.get()) {
            return Reply::status(cause.status_after_start(), cause.to_string());
        }
        match (error.kind(), error.executed()) {
            _ if error.is_superseded() => Reply::status(Status::Stopped.of_worker(), SUPERSEDED),
            (ErrorKind::Application, _) => self.application_reply(&error),
            (ErrorKind::Protocol, Executed::No) if self.passes_json_on() => {
                let known = self.types.method.arguments();
                let reason =
                    format!("cannot decode the arguments: unknown argument: the method has the arguments {known:?}");
                Reply::status(Status::MalformedRequest, reason)
            }
            (ErrorKind::Connection | ErrorKind::Draining | ErrorKind::NoWorker, Executed::No)
                if executed == Executed::No && self.context.named_worker().is_some() && !error.is_behind_director() =>
            {
                Reply::status(Status::no_worker(), MISDIRECTED)
            }
            _ => failure::reply(&error.at_least(executed)),
        }
    }

    /// Returns the reply for a worker's encoded error. Its class takes precedence over that of the director's type.
    fn application_reply(&self, error: &RpcError) -> Reply {
        let typed = match self.passes_json_on() {
            true => None,
            false => (self.types.error)(error.body(), self.limits(), self.encoding),
        };
        let class = match typed.as_ref().map(|typed| typed.status) {
            Some(Status::Application(class)) => class,
            _ => None,
        };
        let status = Status::Application(error.class().or(class));
        // An interceptor's error may have only a class.
        if self.types.rewrites_errors && !error.body().is_empty() {
            return match typed {
                Some(typed) if typed.is_from_handler() => Reply::status(status, typed.message.into_bytes()),
                Some(failure) => failure,
                None => failure::not_rewritten(&"cannot decode the worker's error"),
            };
        }
        #[cfg(feature = "json")]
        if self.converts() {
            return super::json::reply(status, error.body(), typed, self.limits());
        }
        Reply::status(status, copy_if_small(error.body().clone()))
    }
}

fn reply_or_refusal(call: impl Future<Output = Result<Reply, Reply>> + Send + 'static) -> ForwardedReply {
    call.map(|(Ok(reply) | Err(reply))| reply.with_response_metadata()).boxed()
}

fn rpc_error(CallError::Rpc(error): CallError<Infallible>) -> RpcError {
    error
}

/// Adds a worker's metadata to the response of the current call.
fn add_to_response(metadata: &Metadata) {
    let Some(context) = Context::current() else { return };
    // An owner that the worker names is the director's own user.
    for (name, value) in metadata.iter().filter(|(name, _)| *name != OWNER) {
        // An entry is left out if it does not fit beside the entries of the director's interceptors.
        let _ = context.insert_response_metadata(name, value.clone());
    }
}

/// A worker's stream that outlives an interruption of the current call. Cancelling it would free its slot.
pub(super) struct KeptStream<S: Send + 'static> {
    /// `None` only during the drop.
    stream: Option<S>,
    /// The current call. `None` if the stream has no ticket.
    context: Option<Context>,
}

impl<S: Send + 'static> KeptStream<S> {
    /// Wraps a stream that has started with `metadata`.
    pub(super) fn new(stream: S, metadata: &Metadata) -> Self {
        Self { stream: Some(stream), context: ticket_in(metadata).and_then(|_| Context::current()) }
    }
}

impl<S: Stream + Unpin + Send + 'static> Stream for KeptStream<S> {
    type Item = S::Item;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut task::Context<'_>) -> Poll<Option<S::Item>> {
        self.stream.as_mut().map_or(Poll::Ready(None), |stream| stream.poll_next_unpin(cx))
    }
}

impl<S: Send + 'static> Drop for KeptStream<S> {
    fn drop(&mut self) {
        if self.context.as_ref().is_some_and(Context::was_interrupted) {
            let stream = self.stream.take();
            spawn(async move {
                sleep(SLOT_KEPT_FOR).await;
                drop(stream);
            });
        }
    }
}

/// The worker's call ends this much before the director's handler is stopped. Only its error tells whether the call
/// has reached a worker.
const DEADLINE_MARGIN_MAX: Duration = Duration::from_millis(10);

/// The margin is at most the remaining time divided by this number.
const DEADLINE_MARGIN_DIVISOR: u32 = 20;
