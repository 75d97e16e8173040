//! A service that passes its calls on to a channel.
//!
//! Each message is decoded and encoded again. So the caller and the worker can use different encodings, and each of
//! them only has to be compatible with the director's version of the service.

mod failure;
mod relay;

use std::marker::PhantomData;

use futures::future::BoxFuture;

use crate::{Channel, EncodedCall, Reply, Service, ServiceDescriptor, reflection::internal::Described};
pub use relay::ForwardedCall;

/// The future of a forwarded call. With a box, rustc need not check a further future for each method of each service.
pub type ForwardedReply = BoxFuture<'static, Reply>;

/// The methods of a service. Generated code implements it for the same struct as `Signature`.
pub trait Forward: Described + 'static {
    /// The service's name and methods.
    const SERVICE: &'static ServiceDescriptor;

    /// Forwards a call with the types of its method.
    fn forward(call: ForwardedCall<impl Channel>) -> ForwardedReply;
}

/// Returns the service `S`, whose calls go to `channel`.
pub fn forward_to<S: Forward>(channel: impl Channel) -> impl Service {
    Forwarder::<S, _> { channel, service: PhantomData }
}

struct Forwarder<S, C> {
    channel: C,
    service: PhantomData<fn() -> S>,
}

impl<S: Forward, C: Channel> Service for Forwarder<S, C> {
    const DESCRIPTOR: &'static ServiceDescriptor = S::SERVICE;

    #[cfg(feature = "reflection")]
    fn schema() -> Option<&'static crate::reflection::internal::Schema> {
        Some(S::schema())
    }

    fn call(self, call: EncodedCall) -> impl Future<Output = Reply> + Send {
        S::forward(ForwardedCall { call, channel: self.channel })
    }
}

impl<S, C: Clone> Clone for Forwarder<S, C> {
    fn clone(&self) -> Self {
        Self { channel: self.channel.clone(), service: PhantomData }
    }
}

/// Implements [`Forward`] for `$types`, the struct that implements `Signature`. Each `$method` is the index of a
/// method, and `$kind` the function of [`ForwardedCall`] that forwards it.
#[doc(hidden)]
#[macro_export]
macro_rules! __forward {
    (
        $(#[$allow:meta])* $types:ident, $table:ident:
        $($(#[$attribute:meta])* $method:literal $kind:ident $(($advance:expr))?),*
    ) => {
        $(#[$allow])*
        impl $crate::__private::Forward for $types {
            const SERVICE: &'static $crate::__private::ServiceDescriptor = &$table::SERVICE;

            fn forward(
                call: $crate::__private::ForwardedCall<impl $crate::__private::Channel>,
            ) -> $crate::__private::ForwardedReply {
                $(
                    $(#[$attribute])*
                    if call.is::<Self, $method>() {
                        return call.$kind::<Self, $method>($($advance)?);
                    }
                )*
                call.unknown_method()
            }
        }
    };
}
