//! A channel that hides the type of another one.

use std::{sync::Arc, time::Duration};

use futures::future::BoxFuture;

use super::{Channel, LocalServer, RemoteCaller, RequestSink, ResponseReceiver, sealed::Sealed};
use crate::{
    RpcError,
    call::{Encode, HttpRequest, Response, StreamingCall, UnaryCall, Verdict, debug_fields},
    interceptors::{Call, Interception, Next, Success},
    proto::Outlook,
};

/// Any [`Channel`] behind one type: a connection, a cluster or a mock, with any interceptors.
///
/// A struct can hold a `GreetingClient<AnyChannel>` without a type parameter. Each call costs one more allocation.
///
/// ```
/// # mod greeting {
/// #[rpcnet::service]
/// pub trait Greeting {
///     async fn greet(&self, name: String) -> String;
/// }
/// # }
/// # use greeting::*;
/// use rpcnet::{AnyChannel, Channel, interceptors::SendBearerToken};
///
/// struct Shop {
///     greeting: GreetingClient<AnyChannel>,
/// }
///
/// impl Shop {
///     fn new(channel: impl Channel, token: Option<SendBearerToken>) -> Self {
///         Self { greeting: GreetingClient::new(AnyChannel::new(channel.with_interceptor(token))) }
///     }
/// }
/// ```
#[derive(Clone)]
pub struct AnyChannel(Arc<dyn Erased>);

impl AnyChannel {
    /// Hides the type of `channel`.
    pub fn new(channel: impl Channel) -> Self {
        Self(Arc::new(Hidden(channel)))
    }
}

debug_fields!(AnyChannel {});

impl Sealed for AnyChannel {}

/// Declares [`Erased`], and implements it and [`Channel`]. The listed methods have the same signature in both traits.
macro_rules! erased_channel {
    ($(fn $name:ident(&self $(, $argument:ident: $type:ty)*) -> $output:ty;)*) => {
        /// The methods of [`Channel`], in a form that a trait object can have.
        trait Erased: Send + Sync {
            $(fn $name(&self $(, $argument: $type)*) -> $output;)*

            fn unary<'a>(&'a self, call: &'a UnaryCall, request: AnyRequest<'a>) -> Pending<'a, Response>;

            fn streaming<'a>(&'a self, call: &'a mut StreamingCall, first: Option<&'a [u8]>) -> Pending<'a, Halves>;

            fn intercept<'a>(&'a self, call: &'a mut Call, next: AnyNext<'a>) -> Pending<'a, Success>;

            fn for_caller(&self, caller: &RemoteCaller) -> AnyChannel;

            fn for_request(&self, request: Arc<HttpRequest>) -> AnyChannel;
        }

        impl<C: Channel> Erased for Hidden<C> {
            $(fn $name(&self $(, $argument: $type)*) -> $output {
                self.0.$name($($argument),*)
            })*

            fn unary<'a>(&'a self, call: &'a UnaryCall, request: AnyRequest<'a>) -> Pending<'a, Response> {
                Box::pin(self.0.unary(call, request))
            }

            fn streaming<'a>(&'a self, call: &'a mut StreamingCall, first: Option<&'a [u8]>) -> Pending<'a, Halves> {
                Box::pin(self.0.streaming(call, first))
            }

            fn intercept<'a>(&'a self, call: &'a mut Call, next: AnyNext<'a>) -> Pending<'a, Success> {
                Box::pin(self.0.intercept(call, next))
            }

            fn for_caller(&self, caller: &RemoteCaller) -> AnyChannel {
                AnyChannel::new(self.0.for_caller(caller))
            }

            fn for_request(&self, request: Arc<HttpRequest>) -> AnyChannel {
                AnyChannel::new(self.0.clone().for_request(request))
            }
        }

        impl Channel for AnyChannel {
            $(fn $name(&self $(, $argument: $type)*) -> $output {
                self.0.$name($($argument),*)
            })*

            async fn unary(&self, call: &UnaryCall, mut request: impl Encode + Send) -> Result<Response, RpcError> {
                self.0.unary(call, &mut request).await
            }

            async fn streaming(&self, call: &mut StreamingCall, first: Option<&[u8]>) -> Result<Halves, RpcError> {
                self.0.streaming(call, first).await
            }

            async fn intercept(&self, call: &mut Call, next: impl Next) -> Result<Success, RpcError> {
                self.0.intercept(call, AnyNext(Box::new(next))).await
            }

            fn for_caller(&self, caller: &RemoteCaller) -> Self {
                self.0.for_caller(caller)
            }

            fn for_request(self, request: Arc<HttpRequest>) -> Self {
                self.0.for_request(request)
            }
        }
    };
}

erased_channel! {
    fn may_repeat(&self, call: &mut StreamingCall, error: &RpcError, verdict: Verdict) -> bool;
    fn is_closed(&self) -> bool;
    fn is_available(&self, call: &StreamingCall) -> bool;
    fn outlook(&self, method_id: u64, version_id: u64) -> Outlook;
    fn default_timeout(&self) -> Duration;
    fn configured_timeout(&self) -> Option<Duration>;
    fn response_bytes_max(&self) -> usize;
    fn server_address(&self) -> Option<&Arc<str>>;
    fn local_server(&self) -> Option<LocalServer>;
    fn intercept_stream(&self, call: &StreamingCall) -> Option<Interception>;
}

/// A wrapper that keeps the methods of [`Erased`] apart from the methods of [`Channel`].
struct Hidden<C>(C);

type AnyRequest<'a> = &'a mut (dyn Encode + Send);
type Halves = (RequestSink, ResponseReceiver);
type Pending<'a, T> = BoxFuture<'a, Result<T, RpcError>>;

/// Any [`Next`] behind one type.
struct AnyNext<'a>(Box<dyn ErasedNext + 'a>);

trait ErasedNext: Send {
    fn run_boxed<'a>(self: Box<Self>, call: &'a mut Call) -> Pending<'a, Success>
    where
        Self: 'a;
}

impl<N: Next> ErasedNext for N {
    fn run_boxed<'a>(self: Box<Self>, call: &'a mut Call) -> Pending<'a, Success>
    where
        Self: 'a,
    {
        Box::pin((*self).run(call))
    }
}

impl Next for AnyNext<'_> {
    async fn run(self, call: &mut Call) -> Result<Success, RpcError> {
        self.0.run_boxed(call).await
    }
}
