//! The settings, and the data that all requests share.

use std::{sync::Arc, time::Duration};

use connectrpc::{CompressionRegistry, Protocol};
use rpcnet::{Channel, Metadata};
use rpcnet_gateway::{BrowserPolicy, Budget, Drain, LocalServer};
use tokio::task::JoinSet;

use crate::{compression, mounted::Awaited};

#[derive(Clone, Debug)]
pub(crate) struct Settings {
    pub(crate) request_bytes_max: usize,
    /// `None` selects the default, which depends on `request_bytes_max`.
    pub(crate) memory_bytes_max: Option<usize>,
    pub(crate) max_connections: usize,
    pub(crate) calls_per_connection_max: u32,
    /// `None` selects the default of `rpcnet-protobuf`.
    pub(crate) depth_max: Option<u16>,
    pub(crate) stall_timeout: Duration,
    pub(crate) idle_timeout: Duration,
    /// `None` selects the default of the channel.
    pub(crate) default_timeout: Option<Duration>,
    pub(crate) browsers: BrowserPolicy,
    /// Whether the gateway listens on loopback without TLS, where DNS rebinding could reach it.
    pub(crate) is_local: bool,
    pub(crate) has_reflection: bool,
    pub(crate) compresses_responses: bool,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            request_bytes_max: 4 << 20,
            memory_bytes_max: None,
            max_connections: 10_000,
            calls_per_connection_max: 1024,
            depth_max: None,
            stall_timeout: Duration::from_secs(30),
            idle_timeout: rpcnet_gateway::IDLE_TIMEOUT,
            default_timeout: None,
            browsers: BrowserPolicy::default(),
            is_local: false,
            has_reflection: false,
            compresses_responses: false,
        }
    }
}

impl Settings {
    /// Returns the maximum size of a message as MessagePack, which adds the names of fields and their zeros. It may
    /// take half of the memory.
    pub(crate) fn transcoded_bytes_max(&self) -> usize {
        self.largest_requests_bytes().max(self.memory_bytes() / 2)
    }

    fn memory_bytes(&self) -> usize {
        self.memory_bytes_max.unwrap_or_else(|| MEMORY_BYTES.max(self.largest_requests_bytes()))
    }

    pub(crate) fn largest_requests_bytes(&self) -> usize {
        self.request_bytes_max.saturating_mul(LARGEST_REQUESTS)
    }
}

pub(crate) struct State {
    pub(crate) settings: Settings,
    pub(crate) drain: Drain,
    pub(crate) memory: Arc<Budget>,
    /// The memory for the unread data of uploads. It is separate, because senders wait for it: unread data must not make
    /// messages fail.
    pub(crate) unread_uploads: Arc<Budget>,
    /// The requests that wait for data inside another HTTP server.
    pub(crate) awaited: Arc<Awaited>,
    pub(crate) compression: CompressionRegistry,
    /// The codings for gRPC and gRPC-Web, whose failures have other statuses than in Connect.
    pub(crate) grpc_compression: CompressionRegistry,
    /// The protocol limits the metadata of calls to a remote server.
    pub(crate) metadata_bytes_max: usize,
    /// Whether the channel leads to a server in the same process that requires a login.
    pub(crate) has_login: bool,
    /// The task that shuts the gateway down with a server in the same process.
    _attached: Option<JoinSet<()>>,
}

impl State {
    pub(crate) fn new(channel: &impl Channel, settings: Settings) -> Self {
        let server = LocalServer::of(channel);
        let drain = Drain::default();
        let beyond_cap = server.as_ref().map(|server| server.timeout_max() + CAP_MARGIN);
        let default_timeout = settings.default_timeout.or(beyond_cap);
        let budget = if settings.memory_bytes_max.is_some() { Budget::new } else { Budget::for_shared_addresses };
        Self {
            memory: budget(settings.memory_bytes()),
            unread_uploads: budget(settings.memory_bytes() / UNREAD_UPLOADS_DIVISOR),
            compression: compression::registry(Protocol::Connect),
            grpc_compression: compression::registry(Protocol::Grpc),
            awaited: Arc::default(),
            metadata_bytes_max: if server.is_some() { Metadata::LOCAL_BYTES_MAX } else { Metadata::MAX_BYTES },
            has_login: server.as_ref().is_some_and(LocalServer::requires_login),
            _attached: server.map(|server| drain.follow(server)),
            drain,
            settings: Settings { default_timeout, ..settings },
        }
    }
}

/// Lets the server end a call at its own cap, with an error that names the setting.
const CAP_MARGIN: Duration = Duration::from_millis(100);

/// The default memory for messages, and the number of requests of the maximum size that it holds at least.
const MEMORY_BYTES: usize = 512 << 20;
const LARGEST_REQUESTS: usize = 16;

/// Unread uploads get this fraction of the memory for messages, in addition to it.
const UNREAD_UPLOADS_DIVISOR: usize = 2;
