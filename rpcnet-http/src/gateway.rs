//! Starts the gateway.

use std::{
    fmt, io,
    net::{IpAddr, Ipv4Addr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use hyper::body::Bytes;
use rpcnet::{
    CallError, Channel, JsonClient, Metadata, RpcError,
    reflection::{MethodDescription, ReflectionClient, ReflectionError, ServiceDescription},
};
use tokio::{sync::Semaphore, task::JoinSet};

use crate::{connection, openapi};

/// A running HTTP endpoint that passes calls on to an rpcnet server. Dropping it stops it.
#[must_use = "dropping the gateway stops it"]
pub struct Gateway {
    local_addr: SocketAddr,
    /// The task that accepts connections. It is aborted on drop, with all connections.
    _task: JoinSet<()>,
}

/// A builder for [`Gateway`]. All settings are optional.
#[must_use = "the gateway does nothing until it is started"]
pub struct GatewayBuilder<C> {
    channel: C,
    bind_addr: SocketAddr,
    description_metadata: Metadata,
    /// The names of the services that clients can call. If empty, they can call all services.
    services: Vec<String>,
    streams_max: usize,
    settings: Settings,
}

#[derive(Clone, Debug)]
pub(crate) struct Settings {
    pub(crate) request_bytes_max: usize,
    pub(crate) max_connections: usize,
    pub(crate) idle_timeout: Duration,
    /// The origins whose web pages may call the gateway.
    pub(crate) origins: Vec<String>,
    /// The names of this host, besides `localhost`.
    pub(crate) hosts: Vec<String>,
    /// The headers that become metadata.
    pub(crate) headers: Vec<String>,
    /// Whether only programs on this machine can connect.
    pub(crate) is_local: bool,
}

/// The data that all connections share.
pub(crate) struct State<C> {
    pub(crate) client: JsonClient<C>,
    pub(crate) services: Vec<ServiceDescription>,
    pub(crate) openapi: Bytes,
    pub(crate) settings: Settings,
    /// A permit for each event stream that can still be started.
    pub(crate) streams: Arc<Semaphore>,
    /// The memory budget for large requests: a permit for each free byte.
    pub(crate) request_memory: Arc<Semaphore>,
    /// The memory budget for large responses. It is separate, because clients without a valid token can use up the one
    /// for requests.
    pub(crate) response_memory: Arc<Semaphore>,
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
}

impl Gateway {
    /// Returns a builder for a gateway to the server that `channel` is connected to.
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
            streams_max: 16,
            settings: Settings::default(),
        }
    }

    /// Returns the address that the gateway listens on.
    pub fn local_addr(&self) -> SocketAddr {
        self.local_addr
    }
}

impl<C: Channel> GatewayBuilder<C> {
    /// Sets the address to listen on (default: `127.0.0.1:8080`). Port 0 lets the system choose a port.
    pub fn with_bind_addr(mut self, address: impl Into<SocketAddr>) -> Self {
        self.bind_addr = address.into();
        self
    }

    /// Sets the metadata, such as `authorization`, with which the gateway reads the descriptions of the services
    /// (default: none). It is not sent with the calls of HTTP clients.
    pub fn with_reflection_metadata(mut self, metadata: Metadata) -> Self {
        self.description_metadata = metadata;
        self
    }

    /// Allows calls to a service, such as `shop.Orders` (default: all services of the server).
    pub fn with_allowed_service(mut self, name: impl Into<String>) -> Self {
        self.services.push(name.into());
        self
    }

    /// Allows the web pages of an origin, such as `https://app.example`, to call methods (default: none).
    pub fn with_allowed_origin(mut self, origin: impl Into<String>) -> Self {
        self.settings.origins.push(origin.into().trim_end_matches('/').to_owned());
        self
    }

    /// Accepts requests for a host name, such as `api.example` (default: only `localhost` if the gateway listens on
    /// loopback, and otherwise all names). Behind a proxy that forwards the `Host` header, add the name that clients
    /// use for the proxy.
    pub fn with_allowed_host(mut self, name: impl Into<String>) -> Self {
        self.settings.hosts.push(name.into());
        self
    }

    /// Passes a further header to the server, as metadata with the header's name in lower case. The server must not
    /// trust its value unless a proxy replaces it, because every HTTP client can set the header.
    pub fn with_forwarded_header(mut self, name: &str) -> Self {
        self.settings.headers.push(name.to_ascii_lowercase());
        self
    }

    /// Sets the maximum size of a request's body in bytes (default: 1 MiB).
    pub fn with_max_request_size(mut self, bytes: usize) -> Self {
        self.settings.request_bytes_max = bytes;
        self
    }

    /// Sets the maximum number of connections (default: 512). Beyond it, a new connection replaces an idle one, or one
    /// whose client has not read its response for a second. If there is none, the new connection is closed.
    pub fn with_max_connections(mut self, connections: usize) -> Self {
        self.settings.max_connections = connections.max(1);
        self
    }

    /// Sets the maximum number of concurrent event streams (default: 16). Further ones are refused with status 503.
    ///
    /// All streams share the channel's connection, which has a window of 64 MiB. A stream that its client does not read
    /// can occupy 1 MiB of this window. If the window is full, no other call gets its response. So for more than 50
    /// streams, increase [`with_connection_window_size`](rpcnet::ClientConfigBuilder::with_connection_window_size) in
    /// proportion.
    pub fn with_max_event_streams(mut self, streams: usize) -> Self {
        self.streams_max = streams;
        self
    }

    /// Sets how long a client may be idle or slow before it is disconnected (default: 30 s).
    ///
    /// The headers of a request must arrive within this time. After that, a client is disconnected if it sends a
    /// request's body at less than 1 KiB/s, or reads a waiting response at less than 16 KiB/s, for this long.
    pub fn with_stall_timeout(mut self, timeout: Duration) -> Self {
        self.settings.idle_timeout = timeout;
        self
    }

    /// Reads the descriptions of the services, and starts the gateway on the current tokio runtime.
    ///
    /// # Errors
    ///
    /// Returns an error if the server does not describe its services, if the name of a header is invalid, or if the
    /// address cannot be bound.
    ///
    /// # Panics
    ///
    /// Panics outside of a tokio runtime.
    pub async fn start(self) -> Result<Gateway, StartError> {
        let Self { channel, bind_addr, description_metadata, services, streams_max, mut settings } = self;
        settings.is_local = bind_addr.ip().is_loopback();
        for name in &settings.headers {
            Metadata::new().insert(name, "").map_err(StartError::Header)?;
        }
        let reflection = ReflectionClient::new(channel.clone()).with_metadata(description_metadata);
        let services = describe(&reflection, services).await.map_err(StartError::Reflection)?;
        let failed = |error| StartError::Bind(bind_addr, error);
        let listener = rpcnet::__channel::listen_tcp(bind_addr).map_err(failed)?;
        let local_addr = listener.local_addr().map_err(failed)?;
        let state = State::new(channel, services, streams_max, settings);
        let mut task = JoinSet::new();
        task.spawn(connection::accept(listener, Arc::new(state)));
        Ok(Gateway { local_addr, _task: task })
    }
}

/// Returns the descriptions of the services in `names`. If `names` is empty, describes all services except
/// built-in ones, such as `rpcnet.Reflection`.
async fn describe<C: Channel>(
    reflection: &ReflectionClient<C>,
    mut names: Vec<String>,
) -> Result<Vec<ServiceDescription>, CallError<ReflectionError>> {
    if names.is_empty() {
        names = reflection.services().await?;
        names.retain(|name| !name.starts_with("rpcnet."));
    }
    let mut services = Vec::new();
    for name in names {
        services.push(reflection.describe(name).await?);
    }
    Ok(services)
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            request_bytes_max: 1 << 20,
            max_connections: 512,
            idle_timeout: Duration::from_secs(30),
            origins: Vec::new(),
            hosts: Vec::new(),
            headers: ["authorization", "traceparent", "tracestate"].map(str::to_owned).into(),
            is_local: true,
        }
    }
}

impl<C: Channel> State<C> {
    pub(crate) fn new(channel: C, services: Vec<ServiceDescription>, streams_max: usize, settings: Settings) -> Self {
        let permits = |count: usize| Arc::new(Semaphore::new(count.min(Semaphore::MAX_PERMITS)));
        Self {
            client: JsonClient::new(channel).with_raw_errors(),
            openapi: openapi::document(&services).to_string().into(),
            services,
            streams: permits(streams_max),
            request_memory: permits(BODY_BYTES_MAX.max(settings.request_bytes_max)),
            response_memory: permits(BODY_BYTES_MAX.max(settings.request_bytes_max)),
            settings,
        }
    }

    /// Returns a method by its name on the wire.
    pub(crate) fn method(&self, name: &str) -> Option<&MethodDescription> {
        let (service, method) = name.rsplit_once('.')?;
        let service = self.services.iter().find(|description| description.name == service)?;
        service.methods.iter().find(|description| description.name == method)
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

/// The maximum memory in bytes for all large requests together. A separate limit of the same size applies to all large
/// responses. If the maximum size of a request is larger, that size applies.
const BODY_BYTES_MAX: usize = 64 << 20;
