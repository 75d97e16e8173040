//! A channel that hides the type of another one.

use std::sync::Arc;

use futures::future::BoxFuture;

use super::{Availability, Behalf, Channel, Halves, Pending, Properties, RawChannel};
use crate::{
    call::{AnyRequest, Response, StreamingCall, UnaryCall, debug_fields},
    wire::Outlook,
};

/// Any [`Channel`] behind one type: a connection, a cluster or a mock, with any interceptors.
///
/// An interceptor changes a client's type, for example to
/// `GreetingClient<InterceptedChannel<Client, SendBearerToken>>`. A struct can hold a `GreetingClient<AnyChannel>`
/// instead, without a type parameter, and tests can pass it a mock.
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
        Self(Arc::new(channel))
    }
}

debug_fields!(AnyChannel {});

/// [`Channel`] in a form that a trait object can have.
trait Erased: RawChannel {
    fn any_on_behalf(&self, behalf: Behalf<'_>) -> AnyChannel;
}

impl<C: Channel> Erased for C {
    fn any_on_behalf(&self, behalf: Behalf<'_>) -> AnyChannel {
        AnyChannel::new(self.on_behalf(behalf))
    }
}

impl Channel for AnyChannel {
    fn on_behalf(&self, behalf: Behalf<'_>) -> Self {
        self.0.any_on_behalf(behalf)
    }
}

impl RawChannel for AnyChannel {
    fn properties(&self) -> &Properties {
        self.0.properties()
    }

    fn unary<'a>(&'a self, call: &'a UnaryCall, request: AnyRequest<'a>) -> Pending<'a, Response> {
        self.0.unary(call, request)
    }

    fn streaming<'a>(&'a self, call: &'a mut StreamingCall, first: Option<&'a [u8]>) -> Pending<'a, Halves> {
        self.0.streaming(call, first)
    }

    fn next_change(&self, method_id: u64) -> BoxFuture<'_, ()> {
        self.0.next_change(method_id)
    }

    fn availability(&self, call: &StreamingCall) -> Availability {
        self.0.availability(call)
    }

    fn outlook(&self, method_id: u64, version_id: u64) -> Outlook {
        self.0.outlook(method_id, version_id)
    }
}
