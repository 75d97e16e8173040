//! Lets rustc print a warning of the macro, which has no other way to do so than a deprecated item.

use std::marker::PhantomData;

use futures::Stream;

/// Prints the message at `$at`, which is `$name` with the user's span, if the condition holds. It stays a warning under
/// `#![deny(warnings)]`, so that a new one stops no build.
#[doc(hidden)]
#[macro_export]
macro_rules! __warning {
    ($(#[$attribute:meta])* const $name:ident: bool = $condition:expr; const $at:ident: &str = $message:literal;) => {
        $(#[$attribute])*
        #[warn(warnings)]
        const _: () = {
            struct Warning<const APPLIES: ::core::primitive::bool>;

            impl Warning<true> {
                #[deprecated = $message]
                const fn $name() {}
            }

            impl Warning<false> {
                const fn $name() {}
            }

            const APPLIES: ::core::primitive::bool = $condition;
            Warning::<APPLIES>::$at();
        };
    };
}

/// Expands to a constant expression that tells whether a type is a future, a stream, or a `Result` with a stream.
/// Only the files that `rpcnet-gen` 0.2.5 has written use it.
#[doc(hidden)]
#[macro_export]
macro_rules! __is_asynchronous {
    ($type:ty) => {{
        use $crate::__private::warning::{Probe, Synchronous as _};
        <Probe<$type>>::IS_FUTURE || <Probe<$type>>::IS_STREAM || <Probe<$type>>::HAS_STREAM
    }};
}

/// Has inherent constants for futures and streams, which take precedence over those of [`Synchronous`].
#[derive(Debug)]
pub struct Probe<T: ?Sized>(PhantomData<T>);

impl<T: Future> Probe<T> {
    /// Says that the type is a future.
    pub const IS_FUTURE: bool = true;
}

impl<T: Stream> Probe<T> {
    /// Says that the type is a stream.
    pub const IS_STREAM: bool = true;
}

impl<T: Stream, E> Probe<Result<T, E>> {
    /// Says that the value of the result is a stream.
    pub const HAS_STREAM: bool = true;
}

/// Provides the constants of [`Probe`] for all other types.
pub trait Synchronous {
    /// See the inherent constant.
    const IS_FUTURE: bool = false;
    /// See the inherent constant.
    const IS_STREAM: bool = false;
    /// See the inherent constant.
    const HAS_STREAM: bool = false;
}

impl<T: ?Sized> Synchronous for Probe<T> {}
