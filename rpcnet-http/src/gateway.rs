//! Starts the gateway.

use std::{
    fmt, io,
    net::{IpAddr, Ipv4Addr, SocketAddr},
    panic::AssertUnwindSafe,
    sync::Arc,
    time::Duration,
};

use rpcnet::{CallError, Channel, Metadata, RpcError, ServerConfig, reflection::ReflectionError};
use rpcnet_gateway::{ConnectionLimit, Drain, Encryption, Listener, LocalServer, Security, Source};
use tokio::task::{AbortHandle, JoinSet};

use crate::{
    GatewayService,
    catalog::Catalog,
    connection::{ALPN, Http1},
    meters,
    state::{Settings, State},
};

/// A running HTTP endpoint that passes calls on to an rpcnet server.
///
/// Dropping it closes all connections at once. [`Gateway::shutdown`] lets calls finish first.
#[must_use = "dropping the gateway stops it"]
pub struct Gateway {
    local_addr: SocketAddr,
    drain: Drain,
    accepting: AbortHandle,
    /// The task that accepts connections. It is aborted on drop, with all connections.
    _task: JoinSet<()>,
}

/// A builder for [`Gateway`] and [`GatewayService`]. All settings are optional.
#[must_use = "the gateway does nothing until it is started"]
pub struct GatewayBuilder<C> {
    channel: C,
    bind_addr: SocketAddr,
    description_metadata: Metadata,
    /// The names of the services that clients can call. If empty, they can call all services.
    services: Vec<String>,
    /// The wrapper keeps the builder `UnwindSafe`, which programs may rely on. The builder only replaces these values.
    security: AssertUnwindSafe<Security>,
    settings: Settings,
}

/// The error returned if a [`Gateway`] cannot be started.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StartError {
    /// The gateway cannot listen on the address.
    #[error("the HTTP gateway cannot listen on {0}: {1}")]
    Bind(SocketAddr, #[source] io::Error),
    /// A header name passed to [`GatewayBuilder::with_forwarded_header`] is not valid in metadata.
    #[error("the HTTP gateway cannot pass on a header: {0}")]
    Header(#[source] RpcError),
    /// The server does not describe its services.
    #[error(
        "the HTTP gateway cannot read the descriptions of the services: {0}. The server needs \
         `ServerBuilder::reflection`. If it requires authentication, use `GatewayBuilder::with_reflection_metadata`"
    )]
    Reflection(#[source] CallError<ReflectionError>),
    /// A setting is invalid or unsafe.
    #[error("the HTTP gateway cannot start: {0}")]
    Configuration(String),
}

impl Gateway {
    /// Returns a builder for a gateway to the server that `channel` is connected to.
    ///
    /// With [`Server::channel`](rpcnet::Server::channel), authentication, interceptors, `allow` and limits see the
    /// address and certificate of each HTTP client, and the gateway shuts down with the server. With other channels,
    /// servers see only the gateway.
    ///
    /// Interceptors of the channel apply to the calls of all HTTP clients, and do not see the names of the methods. So
    /// do not add a [`SendBearerToken`](rpcnet::interceptors::SendBearerToken): it would authenticate every HTTP
    /// client.
    pub fn builder<C: Channel>(channel: C) -> GatewayBuilder<C> {
        GatewayBuilder {
            channel,
            bind_addr: DEFAULT_ADDR,
            description_metadata: Metadata::new(),
            services: Vec::new(),
            security: AssertUnwindSafe::default(),
            settings: Settings::default(),
        }
    }

    /// Returns the address that the gateway listens on.
    pub fn local_addr(&self) -> SocketAddr {
        self.local_addr
    }

    /// Makes `/readyz` fail, so that load balancers choose other gateways. This gateway continues to serve calls.
    pub fn start_draining(&self) {
        self.drain.start();
    }

    /// Closes the listener and idle connections, and waits up to `timeout` for the calls in flight. Returns
    /// whether all of them have ended in time.
    ///
    /// The remaining calls are then cancelled, and their clients get an error of the kind `DRAINING`: as the last event
    /// of a stream, or with status 502. Sending these errors can take one more second.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the gateway accepts no more calls, but does not cancel those in flight.
    pub async fn shutdown(&self, timeout: Duration) -> bool {
        let is_complete = self.drain.shutdown(timeout).await;
        self.accepting.abort();
        is_complete
    }
}

impl<C: Channel> GatewayBuilder<C> {
    /// Sets the address to listen on (default: `127.0.0.1:8080`). Port 0 lets the system choose a port.
    pub fn with_bind_addr(mut self, address: impl Into<SocketAddr>) -> Self {
        self.bind_addr = address.into();
        self
    }

    /// Listens with TLS 1.3 (default: without TLS, and only on loopback).
    ///
    /// `config` is usually a clone of the server's. The gateway takes its certificates and their reloading, its rules
    /// for client certificates, its handshake timeout and its maximum connection age.
    ///
    /// If the server requires client certificates, the gateway needs this setting on loopback, too.
    pub fn with_tls(mut self, config: ServerConfig) -> Self {
        self.security.encryption = Encryption::Tls(config);
        self
    }

    /// Sets whether [`with_tls`](Self::with_tls) also accepts TLS 1.2, for clients that lack 1.3 (default: no).
    pub fn with_tls12(mut self, is_allowed: bool) -> Self {
        self.security.allows_tls12 = is_allowed;
        self
    }

    /// Permits listening without TLS on an address other than loopback, behind a proxy or mesh that terminates it.
    ///
    /// The server then sees the proxy's address instead of the client's.
    pub fn without_tls(mut self) -> Self {
        self.security.encryption = Encryption::Plaintext;
        self
    }

    /// Sets the TCP balancers that name each client with the PROXY protocol, in version 1 or 2 (default: none).
    ///
    /// Each is an IP address or a network such as `10.0.0.0/24`. Their connections must begin with the header, and
    /// handlers and limits see the address in it. Other peers connect without a header.
    pub fn with_proxy_protocol_from(mut self, balancers: impl IntoIterator<Item = impl Into<String>>) -> Self {
        self.security.proxy_protocol_from = balancers.into_iter().map(Into::into).collect();
        self
    }

    /// Sets the metadata, such as `authorization`, with which the gateway reads the descriptions of the services
    /// (default: none). It is not sent with the calls of HTTP clients.
    ///
    /// If the server's reflection service requires a token, so does `/openapi.json`.
    pub fn with_reflection_metadata(mut self, metadata: Metadata) -> Self {
        self.description_metadata = metadata;
        self
    }

    /// Allows calls to a service, such as `shop.Orders` (default: all services of the server).
    pub fn with_allowed_service(mut self, name: impl Into<String>) -> Self {
        self.services.push(name.into());
        self
    }

    /// Allows the web pages of an origin, such as `https://app.example`, to call methods (default: none). They may
    /// send cookies. The authentication hook of a server in the same process sees these cookies, and
    /// `with_forwarded_header("cookie")` also passes them to handlers as metadata.
    pub fn with_allowed_origin(mut self, origin: impl Into<String>) -> Self {
        self.settings.browsers.allow_origin(&origin.into());
        self
    }

    /// Accepts requests for a host name, such as `api.example` (default: only `localhost` and loopback addresses if the
    /// gateway listens on loopback, and otherwise all names). Behind a proxy that forwards the `Host` header, add the
    /// name that clients use for the proxy.
    pub fn with_allowed_host(mut self, name: impl Into<String>) -> Self {
        self.settings.browsers.allow_host(name.into());
        self
    }

    /// Passes a further header to the server, as metadata with the header's name in lower case (default:
    /// `Authorization`, `traceparent`, `tracestate` and `baggage`). The server must not trust its value unless a proxy
    /// replaces it, because every HTTP client can set the header.
    ///
    /// Forwarding `rpcnet-priority` lets clients choose the priority of their calls.
    ///
    /// Repeated lines of `Cookie` and of standard lists, such as `tracestate`, are joined. If another forwarded header
    /// is repeated with different values, the request fails with status 400, except that a telemetry header is dropped.
    /// Telemetry headers are also shortened or dropped if the metadata would exceed 6 KiB.
    pub fn with_forwarded_header(mut self, name: &str) -> Self {
        let name = name.to_ascii_lowercase();
        if !self.settings.headers.contains(&name) {
            self.settings.headers.push(name);
        }
        self
    }

    /// Sends the entry `name` of a response's metadata as a header (default: no entry). If a stream sets it after its
    /// start, it is sent as a trailer, which clients request with `TE: trailers` and browsers cannot read.
    ///
    /// The entries `name.2`, `name.3` and so on repeat the header, for example for several cookies. The numbers may
    /// have gaps.
    ///
    /// `cache-control` replaces the default `no-store`, except for errors and event streams. It does not make browsers
    /// or proxies cache a call, because every call is a `POST`.
    pub fn with_response_header(mut self, name: &str) -> Self {
        self.settings.response_headers.push(name.to_ascii_lowercase());
        self
    }

    /// Sets how long a call waits for its response to start, unless its method has a timeout (default: the timeout of
    /// the gateway's channel, or the longer timeout of the channel to which a local server forwards the method).
    pub fn with_default_timeout(mut self, timeout: Duration) -> Self {
        self.settings.default_timeout = Some(timeout);
        self
    }

    /// Sets the maximum size of a request's body in bytes (default: 1 MiB).
    pub fn with_max_request_size(mut self, bytes: usize) -> Self {
        self.settings.request_bytes_max = bytes;
        self
    }

    /// Sets the maximum number of connections (default: 512 more than event streams). Beyond it, a new connection
    /// replaces an idle one, or one whose client has not read its response for a second. If there is none, the new
    /// connection is closed.
    pub fn with_max_connections(mut self, connections: usize) -> Self {
        self.settings.max_connections = Some(connections.max(1));
        self
    }

    /// Sets the maximum number of concurrent event streams (default: 1,000). Further ones are refused with status 503.
    ///
    /// Each stream needs a file descriptor, so check `ulimit -n`. For more than 1,024 streams, also raise
    /// `with_max_streaming_calls_per_connection` on the channel and the server.
    pub fn with_max_event_streams(mut self, streams: usize) -> Self {
        self.settings.streams_max = streams;
        self
    }

    /// Sets the title of the OpenAPI document (default: the names of the services).
    pub fn with_title(mut self, title: impl Into<String>) -> Self {
        self.settings.title = Some(title.into());
        self
    }

    /// Sets the URL that the OpenAPI document gives for the gateway, such as `https://example.com/api` or `/api`
    /// (default: none, which means `/`). It does not change the routes.
    pub fn with_public_url(mut self, url: impl Into<String>) -> Self {
        self.settings.public_url = Some(url.into().trim_end_matches('/').to_owned());
        self
    }

    /// Sets how long a connection stays open between requests (default: 620 s, or the
    /// [stall timeout](Self::with_stall_timeout) if that is set).
    ///
    /// It must exceed the time for which a load balancer reuses a connection. Otherwise, some requests fail with 502.
    pub fn with_idle_timeout(mut self, timeout: Duration) -> Self {
        self.settings.idle_timeout = Some(timeout);
        self
    }

    /// Sets how long a client may be slow before it is disconnected (default: 30 s).
    ///
    /// The headers of a request must arrive within this time. After that, a client is disconnected if it sends a
    /// request's body at less than 1 KiB/s, or reads a waiting response at less than 16 KiB/s, for this long.
    pub fn with_stall_timeout(mut self, timeout: Duration) -> Self {
        self.settings.stall_timeout = timeout.min(STALL_TIMEOUT_MAX);
        self.settings.default_idle_timeout = timeout;
        self
    }

    /// Reads the descriptions of the services, and starts the gateway on the current tokio runtime.
    ///
    /// # Errors
    ///
    /// Returns an error if the server does not describe its services, if a header, origin or host name is invalid,
    /// if the address cannot be bound, or if the listener would bypass the server's TLS or login. An address other than
    /// loopback needs [`with_tls`](Self::with_tls) or [`without_tls`](Self::without_tls).
    ///
    /// # Panics
    ///
    /// Panics outside of a tokio runtime.
    pub async fn start(self) -> Result<Gateway, StartError> {
        let bind_addr = self.bind_addr;
        let server = LocalServer::of(&self.channel);
        let tls = self.security.tls(bind_addr, ALPN, server.as_ref()).map_err(StartError::Configuration)?;
        let balancers = self.security.balancers().map_err(StartError::Configuration)?;
        let is_local = self.security.is_local(bind_addr);
        let state = self.into_state(is_local).await?;
        let drain = state.drain.clone();
        let listener = Listener {
            tls,
            balancers,
            // HTTP/1.1 has no go-away, so only a program that asks for TLS gets a maximum age.
            server: None,
            limit: ConnectionLimit::ReplacingIdle(state.settings.max_connections()),
            stall_timeout: state.settings.stall_timeout,
            drain: drain.clone(),
            protocol: Http1(state),
        };
        let (local_addr, serve) = listener.bind(bind_addr).map_err(|error| StartError::Bind(bind_addr, error))?;
        let mut task = JoinSet::new();
        Ok(Gateway { local_addr, drain, accepting: task.spawn(serve), _task: task })
    }

    /// Reads the descriptions of the services, and returns the gateway as a tower service for another HTTP server.
    ///
    /// That server is responsible for the connections: the address, their maximum number, and timeouts other than that
    /// for the body of a request. All host names are accepted, unless [`with_allowed_host`](Self::with_allowed_host)
    /// is used.
    ///
    /// # Errors
    ///
    /// Returns an error if the server does not describe its services, if a header, origin or host name is invalid,
    /// or after [`with_tls`](Self::with_tls).
    pub async fn into_service(self) -> Result<GatewayService<C>, StartError> {
        self.security.check_for_service().map_err(StartError::Configuration)?;
        self.into_state(false).await.map(GatewayService::new)
    }

    async fn into_state(self, is_local: bool) -> Result<Arc<State<C>>, StartError> {
        self.security.check_login("the HTTP gateway", &self.channel).map_err(StartError::Configuration)?;
        let Self { channel, description_metadata, services, settings, .. } = self;
        settings.browsers.check().map_err(|error| StartError::Configuration(error.to_string()))?;
        for name in &settings.headers {
            Metadata::new().insert(name, "").map_err(StartError::Header)?;
        }
        for name in &settings.response_headers {
            crate::response_metadata::check_name(name).map_err(StartError::Header)?;
        }
        let source = Source::new(channel.clone(), description_metadata, services);
        let services = source.describe().await.map_err(StartError::Reflection)?;
        meters::describe();
        Ok(Arc::new(State::new(channel, Catalog::new(source, services), Settings { is_local, ..settings })))
    }
}

impl fmt::Debug for Gateway {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Gateway").field("local_addr", &self.local_addr).finish_non_exhaustive()
    }
}

impl<C> fmt::Debug for GatewayBuilder<C> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("GatewayBuilder").field("bind_addr", &self.bind_addr).finish_non_exhaustive()
    }
}

const DEFAULT_ADDR: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 8080);

/// A longer stall timeout makes no difference, and would overflow hyper's timer.
const STALL_TIMEOUT_MAX: Duration = Duration::from_hours(365 * 24);
