//! The gateway as a tower service: checks a request, reads it, and passes it to connectrpc.

use std::{
    any::Any,
    convert::Infallible,
    fmt, mem,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};

use bytes::Bytes;
use connectrpc::{
    ConnectError, Limits, Protocol,
    dispatcher::{Dispatcher, MethodDescriptor},
    router::MethodKind,
    service::{ConnectRpcBody, ConnectRpcService},
};
use futures::future::OptionFuture;
use http_body_util::Full;
use hyper::{HeaderMap, Method, Request, Response, Version, body::Body, header::CONTENT_TYPE, http::request::Parts};
use rpcnet::{
    __internal::channel::{Behalf, HttpRequest},
    Channel, Executed, RemoteCaller,
};
use rpcnet_gateway::{Account, DrainPhase, LocalServer, response_headers};
use tokio::time::Instant;
use tower_service::Service;

use crate::{
    ResponseBody,
    activity::Activity,
    browsers, compression,
    dispatcher::Methods,
    errors::{evicted, no_memory, of_channel, refused, stopped},
    exchange::Exchange,
    mounted::MountedBody,
    requests::Reader,
    response,
    state::State,
    text_mode::Mode,
};

/// A gateway inside another HTTP server, such as axum or hyper. [`GrpcGatewayBuilder::into_service`] creates it.
///
/// The HTTP server needs HTTP/2 for gRPC, and should set `TCP_NODELAY`. Clones share their limits.
///
/// Put a [`RemoteCaller`] with the client's address and verified identity into the extensions of each request. Requests
/// without one count as a single client without an identity, which a server that requires client certificates refuses.
///
/// On `server.channel()`, handlers and interceptors can [read the extensions](rpcnet::Context::extension) that tower
/// layers have added. tonic's `request.extensions().get::<Tenant>()` becomes
/// `context.extension::<http::Extensions>()?.get::<Tenant>()`.
///
/// ```
/// use axum::{Router, extract::{ConnectInfo, Request}, middleware::map_request};
/// use rpcnet::RemoteCaller;
/// use std::net::SocketAddr;
///
/// async fn name_caller(ConnectInfo(addr): ConnectInfo<SocketAddr>, mut request: Request) -> Request {
///     request.extensions_mut().insert(RemoteCaller::new(addr));
///     request
/// }
///
/// # async fn example(server: rpcnet::Server, proto: rpcnet_grpc::Proto) -> Result<(), rpcnet_grpc::StartError> {
/// let grpc = rpcnet_grpc::GrpcGateway::builder(server.channel(), proto).into_service().await?;
/// let app: Router = Router::new().fallback_service(grpc).layer(map_request(name_caller));
/// let app = app.into_make_service_with_connect_info::<SocketAddr>();
/// # Ok(())
/// # }
/// ```
///
/// # Uploads that wait
///
/// The other HTTP server sets the HTTP/2 windows, and in axum one unread upload fills the window of its connection. So
/// while a request waits for data, the gateway buffers each upload of the same client whose handler has read nothing
/// for 1 s. Without a [`RemoteCaller`], this affects the uploads of all clients.
///
/// When the [memory for uploads](crate#uploads-that-wait) is used up, requests wait, and the log names the remedies:
/// more memory, or a connection window that holds the stream windows of all waiting uploads.
///
/// hyper closes a connection on which several thousand tiny messages arrive at once, as it does for tonic. The
/// gateway's own listener accepts such bursts.
///
/// [`GrpcGatewayBuilder::into_service`]: crate::GrpcGatewayBuilder::into_service
#[derive(Clone)]
pub struct GrpcService<C> {
    pub(crate) state: Arc<State>,
    channel: C,
    protocols: ConnectRpcService<Methods<C>>,
}

impl<C: Channel> GrpcService<C> {
    pub(crate) fn new(channel: C, methods: Methods<C>, state: State) -> Self {
        // `Reader` has limited the body. This limit applies after decompression.
        let limits = Limits::default()
            .with_max_request_body_size(usize::MAX)
            .with_max_message_size(state.settings.request_bytes_max);
        let protocols = ConnectRpcService::new(methods)
            .with_limits(limits)
            .with_compression(state.compression.clone())
            .with_compression_policy(compression::policy(state.settings.compresses_responses));
        Self { state: Arc::new(state), channel, protocols }
    }

    /// Makes health checks fail, so that load balancers choose other gateways. This gateway continues to serve calls.
    pub fn start_draining(&self) {
        self.state.drain.start();
    }

    /// Refuses new calls with `UNAVAILABLE`, and ends those in flight like
    /// [`GrpcGateway::shutdown`](crate::GrpcGateway::shutdown). Returns whether all of them have ended in time.
    ///
    /// Call it before or during the graceful shutdown of the HTTP server, which would otherwise wait for endless
    /// streams.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the gateway accepts no more calls, but does not cancel those in flight.
    pub async fn shutdown(&self, timeout: Duration) -> bool {
        self.state.drain.shutdown(timeout).await
    }

    /// Returns the service for one client, which refuses calls from the phase `refuses_from` on.
    pub(crate) fn for_caller(&self, caller: &RemoteCaller, refuses_from: DrainPhase) -> CallerService<C> {
        let transcoded = caller.clone().with_transcoded_messages(self.state.settings.transcoded_bytes_max());
        CallerService {
            state: Arc::clone(&self.state),
            channel: self.channel.on_behalf(Behalf::Caller(&transcoded)),
            protocols: self.protocols.clone(),
            memory: self.state.memory.account(caller),
            activity: Arc::default(),
            refuses_from,
        }
    }
}

impl<C: Channel, B: Body<Data = Bytes> + Send + 'static> Service<Request<B>> for GrpcService<C> {
    type Response = Response<ResponseBody>;
    type Error = Infallible;
    type Future = Pin<Box<dyn Future<Output = Result<Self::Response, Infallible>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<B>) -> Self::Future {
        let (mut head, body) = request.into_parts();
        let caller: RemoteCaller = head.extensions.get().cloned().unwrap_or_default();
        let mut service = self.for_caller(&caller, DrainPhase::Closing);
        let extensions: Arc<dyn Any + Send + Sync> = Arc::new(mem::take(&mut head.extensions));
        service.channel = service.channel.on_behalf(Behalf::Extension(&extensions));
        Box::pin(async move {
            if head.version != Version::HTTP_2 {
                return Ok(service.respond(Request::from_parts(head, body)).await);
            }
            let body = match service.streams_requests(&head) {
                true => MountedBody::of_upload(body, caller, &service.state),
                false => MountedBody::of_single(body, caller, &service.state),
            };
            Ok(service.respond(Request::from_parts(head, body)).await)
        })
    }
}

impl<C> fmt::Debug for GrpcService<C> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("GrpcService").finish_non_exhaustive()
    }
}

/// Serves the requests of one client.
pub(crate) struct CallerService<C> {
    state: Arc<State>,
    channel: C,
    protocols: ConnectRpcService<Methods<C>>,
    memory: Arc<Account>,
    pub(crate) activity: Arc<Activity>,
    refuses_from: DrainPhase,
}

impl<C: Channel> CallerService<C> {
    pub(crate) async fn respond<B: Body<Data = Bytes> + Send + 'static>(
        &self,
        request: Request<B>,
    ) -> Response<ResponseBody> {
        let (mut head, body) = request.into_parts();
        let mode = Mode::take(&mut head.headers);
        let detected = Protocol::detect(&head.headers).filter(|_| head.method == Method::POST);
        let protocol = detected.map_or(Protocol::Connect, |detected| detected.protocol);
        let content_type = head.headers.get(CONTENT_TYPE).cloned();
        let fail = |error: ConnectError| {
            let headers = HeaderMap::from_iter(content_type.map(|value| (CONTENT_TYPE, value)));
            response::complete(error.into_http_response(&headers), protocol, None)
        };
        // Proxies know that gRPC streams, but take the other protocols for ordinary HTTP.
        let is_web_stream = protocol != Protocol::Grpc && self.method(&head).is_some_and(|m| streams_responses(&m));
        let codings = compression::alternatives(&self.state.compression, &head.headers, protocol);
        let (origin, mut response) = match browsers::check(&self.state.settings, &head, protocol) {
            Err(error) => (None, fail(refused(error))),
            Ok(origin) if head.method == Method::OPTIONS => {
                (origin, response::complete(browsers::preflight(&head.headers), protocol, None))
            }
            Ok(origin) => (origin, self.admit(head, body, protocol, mode).await.unwrap_or_else(fail)),
        };
        if let Some(codings) = codings {
            response.headers_mut().insert(protocol.accept_encoding_header(), codings);
        }
        if is_web_stream {
            response_headers::mark_as_stream(response.headers_mut());
        }
        if mode == Mode::Text && protocol == Protocol::GrpcWeb {
            response::convert_to_text(&mut response);
        }
        if let Some(origin) = origin {
            browsers::share(origin, response.headers_mut());
        }
        response
    }

    /// Returns whether a request is for a method with a stream of requests.
    pub(crate) fn streams_requests(&self, head: &Parts) -> bool {
        self.method(head).is_some_and(|method| streams_requests(&method))
    }

    fn method(&self, head: &Parts) -> Option<MethodDescriptor> {
        let path = head.uri.path();
        self.protocols.dispatcher().lookup(path.strip_prefix('/').unwrap_or(path))
    }

    /// Counts a request, and serves it unless a shutdown or an eviction cancels it.
    async fn admit<B: Body<Data = Bytes> + Send + 'static>(
        &self,
        mut head: Parts,
        body: B,
        protocol: Protocol,
        mode: Mode,
    ) -> Result<Response<ResponseBody>, ConnectError> {
        let exchange = Exchange::begin(&self.state, &self.memory, &self.activity, mode, head.extensions.remove());
        let exchange = exchange.map_err(no_memory).map_err(refused)?;
        if self.state.drain.phase() >= self.refuses_from {
            return Err(stopped(Executed::No));
        }
        let eviction = OptionFuture::from(exchange.eviction.clone().map(|eviction| Box::pin(eviction.happened())));
        let response = tokio::select! {
            biased;
            Some(()) = eviction => return Err(evicted()),
            response = self.dispatch(head, body, protocol, &exchange) => response?,
            () = async { self.state.drain.begin().reached(DrainPhase::Cancelling).await } => {
                return Err(stopped(Executed::Maybe));
            }
        };
        Ok(response::complete(response, protocol, Some(exchange)))
    }

    async fn dispatch<B: Body<Data = Bytes> + Send + 'static>(
        &self,
        mut head: Parts,
        body: B,
        protocol: Protocol,
        exchange: &Arc<Exchange>,
    ) -> Result<Response<ConnectRpcBody>, ConnectError> {
        let channel = self.channel_for(&head).await?;
        let body = self.read(&head, body, exchange).await.map_err(refused)?;
        if self.state.settings.compresses_responses {
            compression::accept_only_named(&mut head.headers, protocol);
        }
        head.extensions.insert(channel);
        head.extensions.insert(Arc::clone(exchange));
        let mut protocols = self.protocols.clone();
        if protocol != Protocol::Connect && head.headers.contains_key(protocol.content_encoding_header()) {
            protocols = protocols.with_compression(self.state.grpc_compression.clone());
        }
        let request = Request::from_parts(head, Full::new(body.unwrap_or_default()));
        let Ok(response) = protocols.call(request).await;
        Ok(response)
    }

    /// Returns the channel for a request. Checks the login for reflection, whose calls do not reach the server.
    async fn channel_for(&self, head: &Parts) -> Result<C, ConnectError> {
        if !self.state.has_login {
            return Ok(self.channel.clone());
        }
        let lines = head.headers.iter().map(|(name, value)| (name.as_str(), value.as_bytes()));
        let request = HttpRequest::new(lines, head.uri.query(), head.method.is_safe());
        let channel = self.channel.on_behalf(Behalf::Request(&request));
        if head.uri.path().contains("grpc.reflection.") {
            Box::pin(LocalServer::permit_reflection(&channel)).await.map_err(|error| of_channel(&error))?;
        }
        Ok(channel)
    }

    /// Reads a single request, or stores a stream of requests in `exchange`. Reads nothing if connectrpc will refuse
    /// the call, because the client of a stream may wait for the response.
    async fn read<B: Body<Data = Bytes> + Send + 'static>(
        &self,
        head: &Parts,
        body: B,
        exchange: &Exchange,
    ) -> Result<Option<Bytes>, ConnectError> {
        let Some((method, detected)) = self.method(head).zip(Protocol::detect(&head.headers)) else { return Ok(None) };
        let bytes_max = method.limits.unwrap_or(*self.protocols.limits()).max_message_size();
        let reader = Reader::new(body, exchange, bytes_max);
        if streams_requests(&method) {
            let encoding = head.headers.get(detected.protocol.content_encoding_header());
            let encoding = encoding.and_then(|name| name.to_str().ok()).map(str::to_owned);
            *exchange.requests.lock() = Some(reader.messages(encoding, detected.protocol));
            return Ok(None);
        }
        let start = Instant::now();
        let whole = reader.whole(detected.is_streaming).await?;
        exchange.upload_time.get_or_init(|| start.elapsed());
        // Only the health service has limits of its own, and it reads its requests itself.
        Ok(Some(if detected.is_streaming && method.limits.is_none() { exchange.withhold(whole) } else { whole }))
    }
}

fn streams_requests(method: &MethodDescriptor) -> bool {
    matches!(method.kind, MethodKind::ClientStreaming | MethodKind::BidiStreaming)
}

fn streams_responses(method: &MethodDescriptor) -> bool {
    matches!(method.kind, MethodKind::ServerStreaming | MethodKind::BidiStreaming)
}
