//! The caller's side of typed calls: the interface behind generated clients, and the streams that a caller reads and
//! writes.
//!
//! Uses `sys`, `wire`, `call`, `limits`, `config` and `carrier`.
//!
//! Offers the trait [`Channel`], for any destination of calls. Generated clients use a [`Caller`], which encodes
//! arguments and decodes responses. Blocking, JSON and resumable calls are built on it, and `forward` turns a channel
//! into a director's service.
//!
//! A channel implements [`RawChannel`], which has no type parameters and returns boxed futures. So its code is compiled
//! in its own crate, and a user's crate compiles only encoding, decoding and handlers.

mod any;
mod as_declared;
#[cfg_attr(browser, path = "without_blocking.rs")]
mod blocking;
mod caller;
mod dynamic;
mod forward;
mod intercepted;
#[cfg(feature = "json")]
mod json;
#[cfg(feature = "json")]
mod json_position;
mod local_stream;
mod outbox;
mod plain;
mod pump;
mod raw;
mod receiver;
mod remote;
mod remote_caller;
mod responses;
mod resume;
pub mod returned;
mod routing;
mod settings;
mod sink;
mod streaming;

pub use any::AnyChannel;
pub use as_declared::{Available, Conversion, Converted, log_failure};
#[cfg(not(browser))]
pub use blocking::{Blocking, BlockingRequests};
pub use blocking::{BlockingCallResult, BlockingResponses};
pub use caller::Caller;
pub use dynamic::{AdvanceRequest, CallOptions, DynamicClient, EncodedStream};
pub use forward::{Forward, ForwardedCall, ForwardedReply, Forwarder, Route, RoutedCall, forward_to, forward_with};
pub use intercepted::InterceptedAttempts;
pub use intercepted::InterceptedChannel;
#[cfg(feature = "json")]
pub use json::{JsonClient, JsonStream};
#[cfg(feature = "json")]
pub use json_position::JsonPosition;
pub use plain::{PlainBlockingResponses, PlainResponseStream, received};
pub use raw::{Availability, Behalf, Halves, Pending, Properties, RawChannel};
pub use receiver::{ResponseReceiver, StreamKey, StreamObserver};
pub use remote::{Calls, Remote};
pub use remote_caller::RemoteCaller;
pub use responses::{RawResponseStream, ResponseStream, StreamingCallResult};
pub use resume::{ResumeCursor, ResumePosition};
pub use sink::RequestSink;

pub(crate) use local_stream::{LocalStream, StreamMeter};
pub(crate) use outbox::RequestCredit;
pub(crate) use pump::encoded;
pub(crate) use receiver::{ResponseSource, StreamConnection, StreamHealth};
pub(crate) use streaming::{await_start, bidirectional, client_streaming, put_bytes, server_streaming};

use std::sync::Arc;

use pump::{AnyRequests, RequestError, pump};

use crate::interceptors::{AttemptInterceptors, Interceptor};

/// The destination of a typed client's calls.
///
/// | channel | destination |
/// |---|---|
/// | [`Client`](crate::Client) | one server |
/// | [`InProcess`](crate::InProcess) | a handler in the same process, for tests |
/// | `ServerChannel`, from `server.channel()` | a running server in the same process, with its limits and interceptors |
/// | `ClusterChannel` of the crate `rpcnet-cluster` | the workers of a cluster |
/// | [`AnyChannel`] | any other channel, with any interceptors, behind one type |
///
/// The trait is sealed: only rpcnet's own crates can implement it.
pub trait Channel: RawChannel + Clone {
    /// Returns the channel on which a gateway makes the calls of a client or of a request.
    #[doc(hidden)]
    #[must_use]
    fn on_behalf(&self, behalf: Behalf<'_>) -> Self {
        let _ = behalf;
        self.clone()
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
        InterceptedChannel::new(self, Arc::new(interceptor))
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
