//! The interface between servers and services.

mod intercepted;
mod items;
pub mod supertraits;

use std::{
    future::{Future, poll_fn},
    sync::Arc,
};

use bytes::Bytes;
use futures::Stream;

use crate::call::Reply;
use crate::{
    ErrorKind, Method, MethodResult, RpcError, ServiceDescriptor, Streaming,
    call::{
        CallStreams, Context, DecodingWait, MessageCounts, ReservedMemory, decode_counted,
        returned::Declared,
        schema::Schema,
        signature::{ArgumentsOf, DeclaredOf, ErrorOf, RequestOf, RequestTypes, ReturnedOf, Signature, WireOutcome},
    },
    interceptors::Interceptor,
    wire::{self, Arguments, Body, Encoding, Outlook, Status, ValueMemory},
};
pub use intercepted::InterceptedService;
pub(crate) use intercepted::intercept;
pub(crate) use items::{SendItems, response_frames};

/// The channel to which a service forwards its calls, as its server sees it.
pub struct Workers {
    /// Returns the outlook for the method with an id.
    pub(crate) outlook: Arc<dyn Fn(u64) -> Outlook + Send + Sync>,
    #[cfg_attr(not(feature = "reflection"), expect(dead_code, reason = "only the gateways use it"))]
    pub(crate) default_timeout: std::time::Duration,
    /// The patterns for the certificates of other directors, which may name a worker.
    pub(crate) directors: Arc<[String]>,
}

crate::call::debug_fields!(Workers {});

/// A service that a server can provide. `#[rpcnet::service]` implements it for the generated server type, such as
/// `GreetingServer`.
///
/// Each call consumes a clone of the service, so cloning must be cheap.
pub trait Service: Clone + Send + Sync + 'static {
    /// The service's name and methods.
    const DESCRIPTOR: &'static ServiceDescriptor;

    /// Serves a call.
    ///
    /// # Cancel safety
    ///
    /// The future is dropped when the call is cancelled or its deadline passes, unless the method is `no_cancel`.
    fn call(self, call: EncodedCall) -> impl Future<Output = Reply> + Send;

    /// Returns the schema of the service. Generated services override it.
    #[doc(hidden)]
    fn schema() -> Option<&'static Schema> {
        None
    }

    /// Returns the outlook of the workers, if the service forwards its calls.
    #[doc(hidden)]
    fn forwards_to(&self) -> Option<Workers> {
        None
    }

    /// Adds the services of the trait's supertraits to `found`.
    #[doc(hidden)]
    fn __supertraits<S: supertraits::Supertraits>(&self, found: &mut S) {
        let _ = found;
    }

    /// Returns a service whose calls pass through `interceptor`, including in-process calls.
    ///
    /// Use [`ServerBuilder::interceptor`](crate::ServerBuilder::interceptor) for all services of a server.
    ///
    /// ```
    /// # mod greeting {
    /// #[rpcnet::service]
    /// pub trait Greeting {
    ///     async fn greet(&self, name: String) -> Result<String, String>;
    /// }
    /// # }
    /// # use greeting::*;
    /// # struct MyGreeting;
    /// # impl Greeting for MyGreeting {
    /// #     async fn greet(&self, name: String) -> Result<String, String> { Ok(format!("Hello, {name}!")) }
    /// # }
    /// use rpcnet::{InProcess, Service, interceptors::RequestLog};
    ///
    /// let service = GreetingServer::new(MyGreeting).with_interceptor(RequestLog::default());
    /// let client = GreetingClient::new(InProcess::new(service));
    /// ```
    fn with_interceptor<I: Interceptor>(self, interceptor: I) -> InterceptedService<Self, I> {
        InterceptedService::new(self, Arc::new(interceptor))
    }
}

/// The future of a call that a handler serves. With this bound, rustc proves once that it is `Send`, and not for each
/// method of each service.
pub trait Serving: Future<Output = Reply> + Send {}

impl<F: Future<Output = Reply> + Send> Serving for F {}

/// A handler that the tasks of a server can share.
pub trait Shared: Send + Sync + 'static {}

impl<H: Send + Sync + ?Sized + 'static> Shared for H {}

/// A call that has arrived, with its encoded request.
#[derive(Debug)]
pub struct EncodedCall {
    method_id: u64,
    pub(crate) message: Body,
    /// The encoding of the requests, responses and errors.
    pub(crate) encoding: Encoding,
    /// The queues of a streaming call.
    streams: Option<CallStreams>,
    /// Whether a streaming call is refused if its decoded arguments find no memory. Otherwise it waits.
    has_alternative: bool,
}

impl EncodedCall {
    pub(crate) fn new(method_id: u64, message: impl Into<Body>, encoding: Encoding) -> Self {
        Self { method_id, message: message.into(), encoding, streams: None, has_alternative: false }
    }

    /// Creates a streaming call.
    pub(crate) fn streaming(method_id: u64, message: Body, encoding: Encoding, streams: CallStreams) -> Self {
        Self { method_id, message, encoding, streams: Some(streams), has_alternative: false }
    }

    pub(crate) fn with_alternative(self, has_alternative: bool) -> Self {
        Self { has_alternative, ..self }
    }

    /// Returns whether this is a call of `method`.
    pub fn is(&self, method: &Method) -> bool {
        self.method_id == method.id()
    }

    /// Returns whether this is a call of one of `methods`.
    #[doc(hidden)]
    pub fn is_any(&self, methods: &[&Method]) -> bool {
        methods.iter().any(|method| self.is(method))
    }

    /// Starts counting the messages of a streaming call, and returns the counters. Returns `None` for a unary call.
    #[inline]
    pub(crate) fn observe_messages(&self) -> Option<Arc<MessageCounts>> {
        self.streams.as_ref().map(|streams| streams.messages.observe())
    }

    /// Returns the request for a raw handler, or the reply that rejects the call.
    pub(crate) fn into_message(self) -> Result<Bytes, Reply> {
        self.check_encoding()?;
        Ok(self.message.into_bytes())
    }

    /// Returns the queues of a streaming call for a raw handler, or the reply that rejects the call.
    pub(crate) fn into_streams(self) -> Result<CallStreams, Reply> {
        self.check_encoding()?;
        self.streams.ok_or_else(|| Reply::status(Status::MalformedRequest, "a streaming method was called as unary"))
    }

    /// Rejects calls with other encodings than plain MessagePack, because a raw handler would not know about them.
    fn check_encoding(&self) -> Result<(), Reply> {
        match self.encoding {
            Encoding::MessagePack => Ok(()),
            Encoding::Rows => Err(Reply::status(Status::MalformedRequest, "raw methods do not accept rows")),
            #[cfg(feature = "json")]
            Encoding::Json => Err(Reply::status(Status::MalformedRequest, "raw methods do not accept JSON")),
        }
    }

    /// Decodes the arguments, runs the handler and encodes its result.
    #[doc(hidden)]
    pub fn unary<S, const METHOD: usize, H, F>(self, handler: H) -> impl Serving
    where
        S: Signature<METHOD>,
        H: FnOnce(ArgumentsOf<S, METHOD>) -> F + Send,
        F: Future<Output = ReturnedOf<S, METHOD>> + Send,
    {
        async move {
            let encoding = self.encoding;
            let (arguments, reserved) = match self.arguments::<S, METHOD>() {
                Ok(decoded) => decoded,
                Err(refusal) => return refusal,
            };
            // The call is dropped before the handler runs, because its message keeps a packet buffer allocated. It is
            // dropped as a whole, because this method's future would otherwise have room for two copies of it.
            drop(self);
            let output = DeclaredOf::<S, METHOD>::result(handler(arguments).await);
            drop(reserved);
            output.into_reply_within(encoding, Context::current_response_bytes_max()).with_response_metadata()
        }
    }

    /// Decodes the arguments, runs the handler and sends the items of its stream.
    #[doc(hidden)]
    pub fn server_streaming<S, const METHOD: usize, H, F, St>(self, handler: H) -> impl Serving
    where
        S: Signature<METHOD>,
        H: FnOnce(ArgumentsOf<S, METHOD>) -> F + Send,
        F: Future<Output = Result<St, ErrorOf<S, METHOD>>> + Send,
        St: Stream<Item = ReturnedOf<S, METHOD>> + Send,
        ErrorOf<S, METHOD>: Send,
    {
        async move {
            let encoding = self.encoding;
            match self.open::<S, METHOD>().await {
                Ok((arguments, _reserved, streams)) => {
                    // This kind of method takes no request stream, so the queue of requests is closed.
                    streams.requests.close();
                    send_items::<DeclaredOf<S, METHOD>, St>(handler(arguments).await, encoding, streams).await
                }
                Err(refusal) => refusal,
            }
        }
    }

    /// Decodes the arguments, runs the handler with a stream of requests, and encodes its result.
    #[doc(hidden)]
    pub fn client_streaming<S, const METHOD: usize, H, F>(self, handler: H) -> impl Serving
    where
        S: Signature<METHOD, Types: RequestTypes>,
        H: FnOnce(ArgumentsOf<S, METHOD>, Streaming<RequestOf<S, METHOD>>) -> F + Send,
        F: Future<Output = ReturnedOf<S, METHOD>> + Send,
    {
        async move {
            let encoding = self.encoding;
            match self.open::<S, METHOD>().await {
                Ok((arguments, reserved, streams)) => {
                    let requests = Streaming::new(&streams, wire::item_decoder(encoding)).beside(&reserved);
                    let output = DeclaredOf::<S, METHOD>::result(handler(arguments, requests).await);
                    output.into_reply_within(encoding, streams.response_bytes_max).with_response_metadata()
                }
                Err(refusal) => refusal,
            }
        }
    }

    /// Decodes the arguments, runs the handler with a stream of requests, and sends the items of its response stream.
    #[doc(hidden)]
    pub fn bidirectional<S, const METHOD: usize, H, F, St>(self, handler: H) -> impl Serving
    where
        S: Signature<METHOD, Types: RequestTypes>,
        H: FnOnce(ArgumentsOf<S, METHOD>, Streaming<RequestOf<S, METHOD>>) -> F + Send,
        F: Future<Output = Result<St, ErrorOf<S, METHOD>>> + Send,
        St: Stream<Item = ReturnedOf<S, METHOD>> + Send,
        ErrorOf<S, METHOD>: Send,
    {
        async move {
            let encoding = self.encoding;
            match self.open::<S, METHOD>().await {
                Ok((arguments, reserved, streams)) => {
                    let requests = Streaming::new(&streams, wire::item_decoder(encoding)).beside(&reserved);
                    send_items::<DeclaredOf<S, METHOD>, St>(handler(arguments, requests).await, encoding, streams).await
                }
                Err(refusal) => refusal,
            }
        }
    }

    /// Returns the arguments and queues of a streaming call, or the reply that rejects it.
    fn open<S: Signature<METHOD>, const METHOD: usize>(
        self,
    ) -> impl Future<Output = Opened<ArgumentsOf<S, METHOD>>> + Send {
        self.open_with(S::DESCRIPTOR, Self::arguments::<S, METHOD>)
    }

    /// Opens a streaming call whose arguments `read` returns, and waits for their memory.
    pub(crate) async fn open_with<A>(
        self,
        method: &'static Method,
        read: impl Fn(&Self) -> Result<(A, ReservedMemory), Reply>,
    ) -> Opened<A> {
        let mut wait = None;
        let (arguments, reserved) = loop {
            let refusal = match read(&self) {
                Ok(decoded) => break decoded,
                Err(refusal) if self.has_alternative => return Err(refusal),
                Err(refusal) => refusal,
            };
            wait = Some(Box::pin(next_attempt(refusal, wait)).await?);
        };
        let streams = self.streams.ok_or_else(|| {
            let name = method.full_name();
            let reason = format!("`{name}` is a streaming method, but was called as a unary one");
            Reply::status(Status::MalformedRequest, reason)
        })?;
        Ok((arguments, reserved, streams))
    }

    /// Decodes the arguments, or returns the reply that rejects the call.
    fn arguments<S, const METHOD: usize>(&self) -> Result<(ArgumentsOf<S, METHOD>, ReservedMemory), Reply>
    where
        S: Signature<METHOD>,
    {
        S::register_errors();
        self.decode(S::DESCRIPTOR.arguments())
    }

    /// Decodes the arguments with these names. Methods with the same types share this function.
    fn decode<A: Arguments>(&self, names: &'static [&'static str]) -> Result<(A, ReservedMemory), Reply> {
        self.counted(|memory| A::decode(names, &self.message, self.encoding, memory))
    }

    /// Runs `decode` within the memory budget of the caller.
    #[inline]
    pub(crate) fn counted<A>(
        &self,
        decode: impl FnOnce(&ValueMemory<'_>) -> Result<A, RpcError>,
    ) -> Result<(A, ReservedMemory), Reply> {
        decode_counted(None, || self.message.len(), decode).map_err(not_decoded)
    }

    /// Returns the reply to a call of an unknown method.
    #[doc(hidden)]
    pub fn unknown_method(self) -> Reply {
        Reply::status(Status::UnknownMethod, "")
    }
}

/// The arguments of a streaming call with their memory and its queues, or the reply that rejects it.
type Opened<A> = Result<(A, ReservedMemory, CallStreams), Reply>;

async fn send_items<D: Declared<Result: WireOutcome>, St: Stream<Item = D::Returned>>(
    begun: Result<St, <D::Result as MethodResult>::Error>,
    encoding: Encoding,
    streams: CallStreams,
) -> Reply {
    let reply = match begun {
        Ok(items) => SendItems::new(items, D::Result::item_encoder::<D>(encoding), encoding, streams).await,
        Err(error) => D::Result::error_reply_within(error, encoding, streams.response_bytes_max),
    };
    reply.with_response_metadata()
}

/// Waits until arguments that had no room may be decoded again. Returns the `refusal` if it is final.
async fn next_attempt(refusal: Reply, wait: Option<Box<dyn DecodingWait>>) -> Result<Box<dyn DecodingWait>, Reply> {
    // The call still counts its message.
    let begin = || Context::client_memory()?.upgrade()?.wait_to_decode(0);
    let Some(mut wait) = refusal.is_budget_full().then(|| wait.or_else(begin)).flatten() else { return Err(refusal) };
    if poll_fn(|cx| wait.poll_attempt(cx)).await { Ok(wait) } else { Err(refusal) }
}

#[cold]
fn not_decoded(error: RpcError) -> Reply {
    let status = match error.kind() {
        ErrorKind::Overloaded => Status::Overloaded,
        ErrorKind::MessageTooLarge => Status::RequestTooLarge,
        _ => Status::MalformedRequest,
    };
    Reply::status(status, error.to_string())
}
