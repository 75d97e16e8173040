//! Interceptors: code that runs around every call, for example to authenticate, limit or log it.
//!
//! An [`Interceptor`] sees a [`Call`], passes it to the [`Next`] one, and sees its result. It can refuse the call,
//! answer it, or change its metadata. Interceptors work on servers and clients, and for all kinds of methods.
//!
//! # Ready-made interceptors
//!
//! | interceptor | for | effect |
//! |---|---|---|
//! | [`SendBearerToken`] | clients | sends a token with each call |
//! | [`RequireBearerToken`] | servers | refuses calls without a valid token |
//! | [`SendErrorTexts`] | servers | sends callers the texts of errors that otherwise stay in the log |
//! | [`PropagateMetadata`] | servers | lets the calls of handlers inherit the listed entries of the metadata |
//! | [`RateLimit`] | servers | limits the calls per second of each address, or of each user |
//! | [`ConcurrencyLimit`] | both | limits the number of concurrent calls |
//! | [`RequestLog`] | both | logs the end of each call with `tracing`; `with_user(true)` adds the field `user` |
//! | [`TraceCalls`] | both | creates a `tracing` span for each call, and passes W3C trace contexts on |
//! | [`ObserveCalls`] | both | calls a function at the end of each call, with its duration, error and number of messages |
//! | [`InjectFaults`] | tests | delays calls, or makes them fail |
//! | `TowerInterceptor` | both | uses a layer of the `tower` crates; requires the feature `tower` |
//!
//! # Servers
//!
//! [`ServerBuilder::interceptor`](crate::ServerBuilder::interceptor) adds an interceptor to all services and handlers that are
//! registered after it. [`Service::with_interceptor`](crate::Service::with_interceptor) adds one to a single service,
//! also for [in-process](crate::InProcess) calls. Arguments are decoded after the interceptors have run, so a refused
//! call costs little.
//!
//! Add a server's interceptors before `service` and `enable_cluster`. Traffic between the nodes of a cluster is not
//! intercepted. Calls that the server itself refuses, for example at a limit, do not reach the interceptors either: the
//! metric `rpcnet.server.refusals` counts those calls.
//!
//! A closure is enough to check calls:
//!
//! ```
//! # mod greeting {
//! #[rpcnet::service]
//! pub trait Greeting {
//!     async fn greet(&self, name: String) -> Result<String, String>;
//! }
//! # }
//! # use greeting::*;
//! # struct MyGreeting;
//! # impl Greeting for MyGreeting {
//! #     async fn greet(&self, name: String) -> Result<String, String> { Ok(format!("Hello, {name}!")) }
//! # }
//! use rpcnet::{Channel, ClientConfig, ErrorKind, RpcError, Server, ServerConfig};
//! use rpcnet::interceptors::{Call, SendBearerToken};
//!
//! # #[tokio::main]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let server = Server::builder(ServerConfig::development().build()?)
//!     .interceptor(|call: &mut Call| match call.metadata().text("authorization") {
//!         Some("Bearer secret") => Ok(()),
//!         _ => Err(RpcError::unauthenticated("a valid token is required")),
//!     })
//!     .service(GreetingServer::new(MyGreeting))
//!     .start()
//!     .await?;
//!
//! let connection = rpcnet::Client::connect(server.local_addr(), ClientConfig::development().build()?).await?;
//! let error = GreetingClient::new(connection.clone()).greet("Ada".into()).await.unwrap_err();
//! assert_eq!(error.rpc_error().map(RpcError::kind), Some(ErrorKind::Unauthenticated));
//!
//! let client = GreetingClient::new(connection.with_interceptor(SendBearerToken::new("secret")?));
//! assert_eq!(client.greet("Ada".into()).await?, "Hello, Ada!");
//! # Ok(())
//! # }
//! ```
//!
//! # Clients
//!
//! [`Channel::with_interceptor`](crate::Channel::with_interceptor) adds an interceptor to the calls of typed clients over a
//! connection, in process, or over a cluster. It runs once for each call, however often the call is retried.
//! [`Channel::with_attempt_interceptor`](crate::Channel::with_attempt_interceptor) adds one that runs for each attempt
//! instead, including retries and hedged attempts. Raw calls, such as [`Client::call`](crate::Client::call), do not
//! pass through interceptors.
//!
//! # Order
//!
//! The interceptor that is added first to a server sees a call first, and its result last. Each interceptor added to a
//! channel wraps the channel with all earlier ones, so the last one sees a call first. A tuple `(a, b)` is an
//! interceptor that runs `a` before `b`, and an `Option` of an interceptor does nothing if it is `None`.
//!
//! # Streams and cancellation
//!
//! [`Next::run`] returns when the call has ended. For streams this is after the last message, so an interceptor can
//! measure the complete call.
//!
//! On a server, interceptors see the result of a unary handler before the response is sent. If the response is too
//! large, or is discarded because the client reads too slowly, the caller gets an error that the interceptors do not
//! see.
//!
//! If a call is cancelled or its deadline passes, the future of [`Interceptor::intercept`] is dropped, like that of the
//! handler. On the client, this also happens if the caller drops a stream of responses. [`ObserveCalls`] reports these
//! ends, too.

mod attempt;
mod bearer_token;
mod call;
mod compose;
mod concurrency_limit;
mod error_texts;
mod faults;
mod interception;
mod observe;
mod propagate_metadata;
mod rate_limit;
mod request_log;
mod success;
#[cfg(feature = "tower")]
mod tower;
mod trace_calls;
mod trace_context;

use std::future::Future;

pub use attempt::AttemptInterceptors;
pub(crate) use attempt::{AttemptCount, RunningAttempt, ended_by_interceptor, expired_in_interceptor};
pub use bearer_token::{RequireBearerToken, SendBearerToken};
pub use call::Call;
pub(crate) use compose::InterceptorChain;
pub use concurrency_limit::ConcurrencyLimit;
pub use faults::InjectFaults;
pub(crate) use interception::Interception;
#[cfg(feature = "metrics")]
pub(crate) use observe::CallTimer;
pub use observe::{CallEnd, ObserveCalls};
pub use propagate_metadata::PropagateMetadata;
pub use rate_limit::RateLimit;
pub use request_log::RequestLog;
pub use success::Success;
#[cfg(feature = "tower")]
pub use tower::{ContinueCall, TowerCall, TowerInterceptor};
pub use trace_calls::TraceCalls;
pub use trace_context::{InvalidTraceContext, TraceContext};

use crate::RpcError;
pub use crate::call::SendErrorTexts;

/// Runs around every call of a server or a client.
///
/// See the [module's documentation](self) for how to install interceptors. Closures of the type
/// `Fn(&mut Call) -> Result<(), RpcError>` are interceptors as well: they can check a call and change its metadata.
///
/// ```
/// use std::time::Instant;
/// use rpcnet::{RpcError, interceptors::{Call, Interceptor, Next, Success}};
///
/// /// Prints how long each call takes.
/// struct Stopwatch;
///
/// impl Interceptor for Stopwatch {
///     async fn intercept(&self, call: &mut Call, next: impl Next) -> Result<Success, RpcError> {
///         let started = Instant::now();
///         let result = next.run(call).await;
///         println!("{}: {:?}, ok: {}", call.method().full_name(), started.elapsed(), result.is_ok());
///         result
///     }
/// }
/// ```
#[diagnostic::on_unimplemented(
    message = "`{Self}` is not an interceptor",
    note = "implement `Interceptor`, or use a closure such as `|call: &mut Call| Ok(())` that returns `Result<(), RpcError>`"
)]
pub trait Interceptor: Send + Sync + 'static {
    /// Whether this is `()`, which does nothing. With a constant, handlers are compiled for only one of both cases.
    #[doc(hidden)]
    const __IS_NONE: bool = false;

    /// Handles a call. `next.run(call)` continues it.
    ///
    /// To refuse the call, return an error without running `next`: [`RpcError::unauthenticated`],
    /// [`RpcError::permission_denied`], [`RpcError::resource_exhausted`] or [`RpcError::overloaded`]. If an interceptor
    /// of a server returns any other error of its own, the client receives only
    /// [`ErrorKind::Internal`](crate::ErrorKind::Internal), and the server logs the text. The errors above become
    /// `Internal` as well if the handler has already run. An error that the handler has returned has the kind
    /// [`ErrorKind::Application`](crate::ErrorKind::Application).
    ///
    /// A refused call has [`Executed::No`](crate::Executed::No). If the handler has already started, the caller gets
    /// `Internal` with `Executed::Yes` instead, and [`RpcError::late_refusal`] returns the kind of the refusal. A
    /// cluster client does not count a late refusal as a failure of the worker.
    ///
    /// To answer the call without its handler, return a [`Success`].
    ///
    /// # Cancel safety
    ///
    /// The future is dropped when the call is cancelled, unless the method is `no_cancel`.
    fn intercept(&self, call: &mut Call, next: impl Next) -> impl Future<Output = Result<Success, RpcError>> + Send;
}

/// The rest of a call after an interceptor: the next interceptors, and then the handler or the network.
pub trait Next: Send {
    /// Continues the call with the current metadata of `call`, and returns its result when it has ended.
    fn run(self, call: &mut Call) -> impl Future<Output = Result<Success, RpcError>> + Send;
}
