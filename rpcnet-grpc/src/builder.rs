//! Configures and starts a gateway.

use std::{fmt, io, net::SocketAddr, time::Duration};

use rpcnet::{
    __internal::input::without_mark,
    CallError, Channel, Metadata, ServerConfig, Service,
    reflection::{ReflectionError, ServiceDescription, describe},
    transport::IpAndPort,
};
use rpcnet_gateway::{ConnectionLimit, Encryption, Listener, LocalServer, Security, Source};

use crate::{
    GrpcGateway, GrpcService, Proto, ProtoError,
    connection::{ALPN, Http},
    dispatcher::Methods,
    standard,
    state::{Settings, State},
};

/// A builder for [`GrpcGateway`] and [`GrpcService`].
#[must_use = "the gateway does nothing until it is started"]
pub struct GrpcGatewayBuilder<C> {
    channel: C,
    proto: Proto,
    /// If this is empty, the server describes its services.
    descriptions: Vec<Result<ServiceDescription, StartError>>,
    reflection_metadata: Metadata,
    security: Security,
    settings: Settings,
}

/// The error returned if a gateway cannot be started.
#[derive(thiserror::Error)]
#[non_exhaustive]
pub enum StartError {
    /// The gateway cannot listen on the address.
    #[error("the gRPC gateway cannot listen on {0}: {1}")]
    Bind(SocketAddr, #[source] io::Error),
    /// A setting is invalid or unsafe.
    #[error("the gRPC gateway cannot start: {0}")]
    Configuration(String),
    /// The `.proto` file does not match the services.
    #[error(transparent)]
    Proto(#[from] ProtoError),
    /// The server does not describe its services.
    #[error(
        "the gRPC gateway cannot read the descriptions of the services: {0}. Pass them to `with_service` or \
         `with_schema_lock`, or add `ServerBuilder::reflection` to the server"
    )]
    Reflection(#[source] CallError<ReflectionError>),
}

impl<C: Channel> GrpcGatewayBuilder<C> {
    pub(crate) fn new(channel: C, proto: Proto) -> Self {
        Self {
            channel,
            proto,
            descriptions: Vec::new(),
            reflection_metadata: Metadata::new(),
            security: Security::default(),
            settings: Settings::default(),
        }
    }

    /// Describes a service by its trait (default: the gateway asks the server once, when it starts). The argument, such
    /// as `GreetingServer::forward`, names the generated type without a handler.
    ///
    /// A gateway with descriptions makes no call when it starts. So its workers need no reflection service, and may
    /// connect later.
    pub fn with_service<S: Service>(self, _forward: fn(C) -> S) -> Self {
        self.with_description(describe::<S>())
    }

    /// Describes services by the text of their lock file, instead of [their types](Self::with_service) (default: the
    /// server describes its services).
    pub fn with_schema_lock(mut self, text: &str) -> Self {
        match serde_json::from_str::<Vec<ServiceDescription>>(without_mark(text)) {
            Ok(services) => self.descriptions.extend(services.into_iter().map(Ok)),
            Err(error) => {
                let error = invalid(format!("`with_schema_lock` needs the content of a lock file: {error}"));
                self.descriptions.push(Err(error));
            }
        }
        self
    }

    /// Describes a service by a value, instead of [its type](Self::with_service) (default: the server describes its
    /// services).
    pub fn with_description(mut self, service: ServiceDescription) -> Self {
        self.descriptions.push(Ok(service));
        self
    }

    /// Sets the metadata, such as `authorization`, with which the gateway reads the descriptions from a remote server
    /// (default: none). It is not sent with the calls of clients.
    pub fn with_reflection_metadata(mut self, metadata: Metadata) -> Self {
        self.reflection_metadata = metadata;
        self
    }

    /// Sets whether the gateway serves gRPC's reflection (default: no), which tools such as grpcurl use. It shows the
    /// `.proto` files to every client, unless the channel is that of a local server with `authenticate`. Then only
    /// authenticated users can read them. The gateway serves the versions `v1` and `v1alpha`.
    pub fn with_reflection(mut self, is_served: bool) -> Self {
        self.settings.has_reflection = is_served;
        self
    }

    /// Listens with TLS 1.3 (default: without TLS, and only on loopback).
    ///
    /// `config` is usually a clone of the server's. The gateway takes its certificates and their reloading, its rules
    /// for client certificates, its handshake timeout and its maximum connection age. The server accepts the names that
    /// the CAs of `config` certify, also if its own CAs differ.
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

    /// Allows the web pages of an origin, such as `https://app.example`, to call methods, with cookies (default: none).
    pub fn with_allowed_origin(mut self, origin: impl Into<String>) -> Self {
        self.settings.browsers.allow_origin(&origin.into());
        self
    }

    /// Accepts gRPC-Web and Connect requests for a host name, such as `api.example` (default: only `localhost` if the
    /// gateway listens on loopback without TLS, and otherwise all names). gRPC requests may have any name.
    ///
    /// If a proxy forwards the `Host` header of browser clients to a gateway on loopback, add the name that they use.
    pub fn with_allowed_host(mut self, name: impl Into<String>) -> Self {
        self.settings.browsers.allow_host(name.into());
        self
    }

    /// Sets the timeout of calls for which neither the client nor the trait sets one (default: a local server's
    /// `with_max_unary_timeout`, or the channel's timeout). It does not limit a stream that has started.
    ///
    /// The default is the [maximum](rpcnet::ServerConfigBuilder::with_max_unary_timeout) of a server in the same
    /// process, and otherwise the timeout of the channel.
    pub fn with_default_timeout(mut self, timeout: Duration) -> Self {
        self.settings.default_timeout = Some(timeout);
        self
    }

    /// Sets the maximum size of a request message in bytes, also after decompression (default: 4 MiB).
    ///
    /// It counts the client's bytes. As MessagePack, with the names of its fields, a message only needs to fit into the
    /// [memory](Self::with_max_memory_for_messages).
    /// The [maximum message size](rpcnet::ServerConfigBuilder::with_max_message_size) of a server applies only if the
    /// server is remote, or if that size differs from its default.
    pub fn with_max_request_size(mut self, bytes: usize) -> Self {
        self.settings.request_bytes_max = bytes;
        self
    }

    /// Sets whether responses of 1 KiB or more are compressed for clients that accept it (default: no). The gateway uses
    /// the first of gzip, deflate and zstd that the client names. It always reads requests with any of them.
    ///
    /// The size of a compressed response can reveal a secret that it contains beside text from an attacker.
    ///
    /// Handlers neither see nor choose the compression.
    pub fn with_compressed_responses(mut self, compresses: bool) -> Self {
        self.settings.compresses_responses = compresses;
        self
    }

    /// Sets the memory in bytes for the messages of all calls (default: 512 MiB, or 16 times the maximum request size
    /// if that is more). Each call also counts 16 KiB.
    ///
    /// An IP address may use 6/7 of the default (438 MiB), and half of a value that is set. Beyond that, its calls fail
    /// with `RESOURCE_EXHAUSTED`.
    ///
    /// Uploads whose handlers do not read yet get half as much again, with the same shares. Beyond that, their clients
    /// wait. If they block another request of their connection for a third of the
    /// [stall timeout](Self::with_stall_timeout), the longest waiting uploads fail with `RESOURCE_EXHAUSTED`.
    pub fn with_max_memory_for_messages(mut self, bytes: usize) -> Self {
        self.settings.memory_bytes_max = Some(bytes);
        self
    }

    /// Sets the maximum number of connections (default: 10,000, at least 2). An IP address may have as many as it
    /// leaves free. So one address gets at most half of the connections, and two busy addresses get a third each.
    pub fn with_max_connections(mut self, connections: usize) -> Self {
        self.settings.max_connections = connections.max(2);
        self
    }

    /// Sets the maximum number of concurrent calls on a connection (default: 1,024). Clients queue further calls,
    /// so increase it for clients that keep more streams open.
    pub fn with_max_calls_per_connection(mut self, calls: u32) -> Self {
        self.settings.calls_per_connection_max = calls.max(1);
        self
    }

    /// Sets how many messages may be inside each other (default: 100, at least 1).
    ///
    /// A message is up to two levels for [the server's limit](rpcnet::ServerConfigBuilder::with_max_depth). Beyond the
    /// default, give the runtime's threads 16 KiB of stack for each message.
    pub fn with_max_depth(mut self, messages: u16) -> Self {
        self.settings.depth_max = Some(messages.max(1));
        self
    }

    /// Sets how long a client may pause before its first request or within a message, and how long it may leave its
    /// socket unread (default: 30 s).
    pub fn with_stall_timeout(mut self, timeout: Duration) -> Self {
        self.settings.stall_timeout = timeout;
        self
    }

    /// Sets how long a connection without calls stays open at least (default: 620 s).
    pub fn with_idle_timeout(mut self, timeout: Duration) -> Self {
        self.settings.idle_timeout = timeout;
        self
    }

    /// Binds the `.proto` to the services, and listens on `addr` for HTTP/2 and HTTP/1.1. Port 0 lets the system choose
    /// a port.
    ///
    /// # Errors
    ///
    /// Fails like [`into_service`](Self::into_service), if the address cannot be bound, or if the listener lacks
    /// TLS or the client certificates that the server requires.
    ///
    /// # Panics
    ///
    /// Panics outside of a tokio runtime.
    pub async fn start(mut self, addr: impl Into<IpAndPort>) -> Result<GrpcGateway, StartError> {
        let malformed = |given| invalid(format!("`{given}` is not a socket address: write `127.0.0.1:50051`"));
        let addr = addr.into().parsed().map_err(malformed)?;
        let server = LocalServer::of(&self.channel);
        let tls = self.security.tls(addr, ALPN, server.as_ref()).map_err(invalid)?;
        let balancers = self.security.balancers().map_err(invalid)?;
        self.settings.is_local = self.security.is_local(addr);
        let service = self.build().await?;
        let drain = service.state.drain.clone();
        let listener = Listener {
            tls,
            balancers,
            server,
            limit: ConnectionLimit::ByAddress(service.state.settings.max_connections),
            stall_timeout: service.state.settings.stall_timeout,
            drain: drain.clone(),
            protocol: Http::new(service),
        };
        let (local_addr, serve) = listener.bind(addr).map_err(|error| StartError::Bind(addr, error))?;
        tokio::spawn(serve);
        Ok(GrpcGateway { local_addr, drain })
    }

    /// Binds the `.proto` to the services, and returns the gateway as a tower service for another HTTP server. That
    /// server is responsible for TLS, and for the number and idle time of connections.
    ///
    /// # Errors
    ///
    /// Returns an error if an origin or host name is invalid, if the services are not described, or one that lists
    /// their mismatches with the `.proto`.
    pub async fn into_service(self) -> Result<GrpcService<C>, StartError> {
        self.security.check_for_service().map_err(invalid)?;
        self.build().await
    }

    async fn build(self) -> Result<GrpcService<C>, StartError> {
        self.security.check_login("the gRPC gateway", &self.channel).map_err(invalid)?;
        let Self { channel, proto, descriptions, reflection_metadata, settings, .. } = self;
        settings.browsers.check().map_err(|error| invalid(error.to_string()))?;
        let mut services = descriptions.into_iter().collect::<Result<Vec<_>, _>>()?;
        if services.is_empty() {
            let source = Source::new(channel.clone(), reflection_metadata, Vec::new());
            services = source.describe().await.map_err(StartError::Reflection)?;
        }
        let mut methods = rpcnet_protobuf::bind(&proto, &services)?;
        if let Some(messages) = settings.depth_max {
            methods = methods.into_iter().map(|method| method.with_max_depth(messages)).collect();
        }
        let state = State::new(&channel, settings);
        let standard = standard::router(&channel, &proto, &methods, &state)?;
        Ok(GrpcService::new(channel, Methods::new(methods, standard), state))
    }
}

fn invalid(reason: impl Into<String>) -> StartError {
    StartError::Configuration(reason.into())
}

impl fmt::Debug for StartError {
    /// Shows the message, so that `main` prints a readable list of mismatches.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl<C> fmt::Debug for GrpcGatewayBuilder<C> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("GrpcGatewayBuilder").field("settings", &self.settings).finish_non_exhaustive()
    }
}
