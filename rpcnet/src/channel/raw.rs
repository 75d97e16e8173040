//! The interface between generated clients and channels. It has no type parameters, so each channel is compiled once.

use std::{any::Any, sync::Arc, time::Duration};

use futures::future::BoxFuture;

use super::{RemoteCaller, RequestSink, ResponseReceiver};
use crate::{
    ClientConfig, RpcError,
    call::{AnyRequest, HttpRequest, Response, StreamingCall, UnaryCall, debug_fields},
    config::DEFAULT_TIMEOUT,
    interceptors::InterceptorChain,
    wire::{Outlook, ResponseLimits},
};

/// A step of a call that is in progress.
pub type Pending<'a, T> = BoxFuture<'a, Result<T, RpcError>>;

/// The caller's ends of a streaming call.
pub type Halves = (RequestSink, ResponseReceiver);

/// Makes the calls of a [`Channel`](super::Channel). Only rpcnet's own crates can name this trait.
#[doc(hidden)]
pub trait RawChannel: Send + Sync + 'static {
    /// Returns the properties that are the same for all calls.
    fn properties(&self) -> &Properties;

    /// Sends one request and waits for the response.
    fn unary<'a>(&'a self, call: &'a UnaryCall, request: AnyRequest<'a>) -> Pending<'a, Response>;

    /// Starts a streaming call, with as many attempts as that needs. `first` is its first message, if it has one.
    fn streaming<'a>(&'a self, call: &'a mut StreamingCall, first: Option<&'a [u8]>) -> Pending<'a, Halves>;

    /// Completes when the availability of a method may differ from that at the time of this call. A channel without
    /// connections announces nothing, because its calls never move.
    fn next_change(&self, method_id: u64) -> BoxFuture<'_, ()> {
        let _ = method_id;
        Box::pin(std::future::pending())
    }

    /// Returns when a server would accept the call.
    fn availability(&self, call: &StreamingCall) -> Availability;

    /// Returns whether calls of a method would reach a worker now. See [`UnaryCall::version_id`] for `version_id`.
    fn outlook(&self, method_id: u64, version_id: u64) -> Outlook;
}

/// The fixed properties of a channel.
#[derive(Clone)]
pub struct Properties {
    /// The default timeout, if the user has set one.
    pub(crate) timeout: Option<Duration>,
    /// The size of the largest response that the channel accepts.
    pub response_bytes_max: usize,
    pub(crate) depth_max: u16,
    /// The host name or address of the server, if the channel has only one.
    pub(crate) server_address: Option<Arc<str>>,
    pub(crate) server_port: Option<u16>,
    /// The state of the server, if it runs in this process.
    pub(crate) server: Option<Arc<dyn Any + Send + Sync>>,
    /// The interceptors around streaming calls. Unary calls pass them in [`RawChannel::unary`].
    pub(crate) interceptors: InterceptorChain,
    /// The patterns for the certificates of other directors, which may name a worker of the channel.
    pub(crate) directors: Arc<[String]>,
}

impl Properties {
    pub(crate) fn new(limits: ResponseLimits) -> Self {
        let ResponseLimits { message_bytes_max: response_bytes_max, depth_max } = limits;
        let interceptors = InterceptorChain::default();
        Self {
            timeout: None,
            response_bytes_max,
            depth_max,
            server_address: None,
            server_port: None,
            server: None,
            interceptors,
            directors: Arc::default(),
        }
    }

    /// Returns the properties of a channel whose connections have these settings.
    pub fn of(config: &ClientConfig) -> Self {
        let settings = config.settings();
        let limits = ResponseLimits { message_bytes_max: settings.message_bytes_max, depth_max: settings.depth_max };
        Self { timeout: settings.timeout, ..Self::new(limits) }
    }

    /// Lets the directors with these certificates name a worker of the channel.
    #[must_use]
    pub fn with_directors(self, directors: Arc<[String]>) -> Self {
        Self { directors, ..self }
    }

    #[inline]
    pub(crate) fn response_limits(&self) -> ResponseLimits {
        ResponseLimits { message_bytes_max: self.response_bytes_max, depth_max: self.depth_max }
    }

    /// Returns how deeply the values of the channel may be nested.
    pub fn depth_max(&self) -> u16 {
        self.depth_max
    }

    /// Returns the timeout of calls that do not set one.
    pub fn default_timeout(&self) -> Duration {
        self.timeout.unwrap_or(DEFAULT_TIMEOUT)
    }
}

debug_fields!(Properties { timeout, response_bytes_max, server_address });

/// When a server would accept a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Availability {
    /// Without a wait for a connection.
    Now,
    /// Possibly after a wait.
    Later,
    /// The channel is closed.
    Never,
}

/// The origin of the calls that a gateway makes.
#[derive(Clone, Copy, Debug)]
pub enum Behalf<'a> {
    /// One client of the gateway.
    Caller(&'a RemoteCaller),
    /// One request of the channel's client, which a server's login sees.
    Request(&'a Arc<HttpRequest>),
    /// A value of one request, which its handler finds with `Context::extension`.
    Extension(&'a Arc<dyn std::any::Any + Send + Sync>),
}
