//! The settings, and the data that all requests share.

use std::{sync::Arc, time::Duration};

use rpcnet::Channel;
use rpcnet_gateway::{Account, BrowserPolicy, Drain, LocalServer};
use tokio::{sync::Semaphore, task::JoinSet};

use crate::catalog::Catalog;

#[derive(Clone, Debug)]
pub(crate) struct Settings {
    pub(crate) request_bytes_max: usize,
    /// `None` selects the default, which depends on `streams_max`.
    pub(crate) max_connections: Option<usize>,
    pub(crate) streams_max: usize,
    pub(crate) stall_timeout: Duration,
    pub(crate) idle_timeout: Option<Duration>,
    pub(crate) default_idle_timeout: Duration,
    pub(crate) browsers: BrowserPolicy,
    /// The headers that become metadata.
    pub(crate) headers: Vec<String>,
    pub(crate) default_timeout: Option<Duration>,
    /// The entries of a response's metadata that become headers.
    pub(crate) response_headers: Vec<String>,
    /// Whether only programs on this machine can connect.
    pub(crate) is_local: bool,
    /// The title of the OpenAPI document.
    pub(crate) title: Option<String>,
    /// The URL at which clients reach the gateway.
    pub(crate) public_url: Option<String>,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            request_bytes_max: 1 << 20,
            max_connections: None,
            streams_max: 1000,
            stall_timeout: Duration::from_secs(30),
            idle_timeout: None,
            default_idle_timeout: rpcnet_gateway::IDLE_TIMEOUT,
            browsers: BrowserPolicy::default(),
            default_timeout: None,
            response_headers: Vec::new(),
            headers: ["authorization", "traceparent", "tracestate", "baggage"].map(str::to_owned).into(),
            is_local: true,
            title: None,
            public_url: None,
        }
    }
}

impl Settings {
    pub(crate) fn max_connections(&self) -> usize {
        self.max_connections.unwrap_or(self.streams_max.saturating_add(OTHER_CONNECTIONS))
    }
}

/// The data that all requests share.
pub(crate) struct State<C> {
    pub(crate) channel: C,
    pub(crate) catalog: Catalog<C>,
    pub(crate) settings: Settings,
    pub(crate) drain: Drain,
    /// The task that shuts the gateway down with a server in the same process.
    _attached: Option<JoinSet<()>>,
    /// A permit for each stream that can still be started.
    pub(crate) streams: Arc<Semaphore>,
    /// The memory budget for large requests.
    pub(crate) request_memory: Arc<Account>,
    /// The memory budget for large responses. It is separate, because clients without a valid token can use up the one
    /// for requests.
    pub(crate) response_memory: Arc<Account>,
    /// The memory budget for large events. It is separate, so that unread streams cannot make other calls fail.
    pub(crate) event_memory: Arc<Account>,
}

impl<C: Channel> State<C> {
    pub(crate) fn new(channel: C, catalog: Catalog<C>, settings: Settings) -> Self {
        let body_bytes_max = BODY_BYTES_MAX.max(settings.request_bytes_max);
        let drain = Drain::default();
        Self {
            _attached: LocalServer::of(&channel).map(|server| drain.follow(server)),
            channel,
            catalog,
            drain,
            streams: Arc::new(Semaphore::new(settings.streams_max.min(Semaphore::MAX_PERMITS))),
            request_memory: Account::for_everyone(body_bytes_max),
            response_memory: Account::for_everyone(body_bytes_max),
            event_memory: Account::for_everyone(body_bytes_max.saturating_mul(4)),
            settings,
        }
    }
}

/// The default number of connections in addition to one for each event stream.
const OTHER_CONNECTIONS: usize = 512;

/// The maximum memory in bytes for all large requests together. A separate limit of the same size applies to all large
/// responses. If the maximum size of a request is larger, that size applies.
const BODY_BYTES_MAX: usize = 64 << 20;
