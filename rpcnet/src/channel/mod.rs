//! Channels, which transport the calls of typed clients.
//!
//! Generated clients use a [`Caller`], which encodes arguments and decodes responses. The [`Channel`] transports them.
//! The rest of this module implements the client side of streaming calls, which is the same for all channels.

mod any;
mod attempts;
pub(crate) mod blocking;
mod caller;
mod dynamic;
mod intercepted;
#[cfg(feature = "json")]
mod json;
#[cfg(feature = "json")]
mod json_position;
mod local_server;
mod local_stream;
mod outbox;
pub(crate) mod plain;
mod pump;
mod receiver;
mod remote_caller;
mod responses;
pub(crate) mod resume;
mod sink;
pub(crate) mod streaming;

use std::{future::Future, sync::Arc, time::Duration};

pub use any::AnyChannel;
pub use attempts::InterceptedAttempts;
pub use caller::Caller;
pub use dynamic::{AdvanceRequest, CallOptions, DynamicClient, EncodedStream};
pub use intercepted::InterceptedChannel;
#[cfg(feature = "json")]
pub use json::{JsonClient, JsonStream};
#[cfg(feature = "json")]
pub use json_position::JsonPosition;
pub use local_server::LocalServer;
pub(crate) use local_server::ServerState;
pub(crate) use local_stream::{LocalStream, StreamMeter};
use pump::{RequestError, pump};
pub use receiver::{ResponseReceiver, StreamObserver};
pub(crate) use receiver::{ResponseSource, StreamConnection, StreamHealth};
pub use remote_caller::RemoteCaller;
pub use responses::{RawResponseStream, ResponseStream, StreamingCallResult};
pub use sink::RequestSink;

use crate::{
    RpcError,
    call::{Encode, HttpRequest, Response, StreamingCall, UnaryCall, Verdict},
    interceptors::{AttemptInterceptors, Call, Interception, Interceptor, Next, Success},
    proto::Outlook,
};

/// The destination of a typed client's calls.
///
/// A [`Client`](crate::Client) is a channel to one server, and an [`InProcess`](crate::InProcess) is one to a service
/// in the same process. An [`AnyChannel`] hides the type of any other. The trait is sealed: only rpcnet's own crates can implement it.
pub trait Channel: sealed::Sealed + Clone + Send + Sync + 'static {
    /// Sends one request and waits for the response.
    #[doc(hidden)]
    fn unary(
        &self,
        call: &UnaryCall,
        request: impl Encode + Send,
    ) -> impl Future<Output = Result<Response, RpcError>> + Send;

    /// Starts a streaming call. `first` is its first message, if it has one.
    #[doc(hidden)]
    fn streaming(
        &self,
        call: &mut StreamingCall,
        first: Option<&[u8]>,
    ) -> impl Future<Output = Result<(RequestSink, ResponseReceiver), RpcError>> + Send;

    /// Returns whether the channel can follow `verdict` for a streaming call that has failed with `error` before its
    /// response started.
    #[doc(hidden)]
    fn may_repeat(&self, call: &mut StreamingCall, error: &RpcError, verdict: Verdict) -> bool {
        let _ = (call, error, verdict);
        false
    }

    /// Returns whether all further calls will fail.
    #[doc(hidden)]
    fn is_closed(&self) -> bool {
        false
    }

    /// Returns whether a server would accept the call now, without a wait for a connection.
    #[doc(hidden)]
    fn is_available(&self, call: &StreamingCall) -> bool {
        let _ = call;
        false
    }

    /// Returns whether calls of a method would reach a worker now. See [`UnaryCall::version_id`] for `version_id`.
    #[doc(hidden)]
    fn outlook(&self, method_id: u64, version_id: u64) -> Outlook {
        let _ = (method_id, version_id);
        Outlook::Served
    }

    /// Returns the timeout of calls that do not set one.
    #[doc(hidden)]
    fn default_timeout(&self) -> Duration {
        self.configured_timeout().unwrap_or(crate::config::DEFAULT_TIMEOUT)
    }

    /// Returns the default timeout if the user has set one.
    #[doc(hidden)]
    fn configured_timeout(&self) -> Option<Duration>;

    /// Returns the size of the largest response that the channel accepts.
    #[doc(hidden)]
    fn response_bytes_max(&self) -> usize;

    /// Returns the host name or address of the server, if the channel has only one.
    #[doc(hidden)]
    fn server_address(&self) -> Option<&Arc<str>> {
        None
    }

    /// Returns the channel on which a gateway makes the calls of one client.
    #[doc(hidden)]
    #[must_use]
    fn for_caller(&self, caller: &RemoteCaller) -> Self {
        let _ = caller;
        self.clone()
    }

    /// Returns the channel for one request of that client, which a server's login sees.
    #[doc(hidden)]
    #[must_use]
    fn for_request(self, request: Arc<HttpRequest>) -> Self {
        let _ = request;
        self
    }

    /// Returns the server of the `ServerChannel` that this channel is or wraps.
    #[doc(hidden)]
    fn local_server(&self) -> Option<LocalServer> {
        None
    }

    /// Passes a call through the channel's interceptors, and then to `next`.
    #[doc(hidden)]
    fn intercept(&self, call: &mut Call, next: impl Next) -> impl Future<Output = Result<Success, RpcError>> + Send {
        next.run(call)
    }

    /// Returns the channel's interceptors for a streaming call, or `None` if there are none.
    #[doc(hidden)]
    fn intercept_stream(&self, call: &StreamingCall) -> Option<Interception> {
        let _ = call;
        None
    }

    /// Returns a channel whose calls pass through `interceptor`, and then through earlier interceptors.
    ///
    /// So the interceptor that is added last sees a call first. On a [server](crate::ServerBuilder::interceptor), the
    /// interceptor that is added first does. The returned channel can be passed to typed clients. See
    /// [`interceptors`](crate::interceptors).
    ///
    /// ```
    /// # mod greeting {
    /// #[rpcnet::service]
    /// pub trait Greeting {
    ///     async fn greet(&self, name: String) -> Result<String, String>;
    /// }
    /// # }
    /// # use greeting::*;
    /// use rpcnet::{Channel, Client, interceptors::{RequestLog, SendBearerToken}};
    ///
    /// # fn example(connection: Client) -> Result<(), rpcnet::RpcError> {
    /// let channel = connection
    ///     .with_interceptor(SendBearerToken::new("secret")?)
    ///     .with_interceptor(RequestLog::default());
    /// let client = GreetingClient::new(channel);
    /// # Ok(())
    /// # }
    /// ```
    fn with_interceptor<I: Interceptor>(self, interceptor: I) -> InterceptedChannel<Self, I> {
        InterceptedChannel { channel: self, interceptor: Arc::new(interceptor) }
    }

    /// Returns a channel that runs an interceptor for each attempt of a call, including retries and hedged attempts in
    /// a cluster.
    ///
    /// The interceptor sees the address of the server. It also sees the result of each attempt, before the channel
    /// decides whether to retry the call. Unlike an interceptor from [`with_interceptor`](Channel::with_interceptor),
    /// it can't respond to a streaming call, but only reject it. It costs several allocations for each attempt.
    fn with_attempt_interceptor<I: Interceptor>(self, interceptor: I) -> InterceptedAttempts<Self> {
        InterceptedAttempts { channel: self, interceptors: Arc::new(AttemptInterceptors::new(interceptor)) }
    }
}

pub(crate) mod sealed {
    /// Restricts implementations of [`Channel`](super::Channel) to rpcnet's own crates.
    pub trait Sealed {}
}
