//! The reasons why a client does not implement its trait. No table of methods implements these traits.
//!
//! Generated code writes an implementation that requires one of them, so that rustc prints its message. Such an
//! implementation conflicts with no other one.

use std::marker::PhantomData;

use crate::channel::Available;

macro_rules! obstacles {
    ($($(#[$documentation:meta])* $name:ident: $message:literal $(, $note:literal)+;)*) => {$(
        $(#[$documentation])*
        #[diagnostic::on_unimplemented(message = $message, label = "needs the implementation" $(, note = $note)+)]
        pub trait $name<Items = Self> {
            /// Stands for the associated types of the service's trait.
            type Type;
        }
    )*};
}

// `Items` has a type with the name of each method or associated item that is concerned.
obstacles! {
    /// The trait has neither `#[async_trait]` nor the option.
    HasOption:
        "the client does not implement the trait: the service lacks the option `implement`",
        "write `#[rpcnet::service(implement)]`";

    /// A method has no `Result`.
    ReturnsResult:
        "the client does not implement the trait: `{Items}` cannot report a failed call",
        "return or stream `Result`s, or give the client a body such as \
         `#[rpc(on_client = self.method().await.unwrap_or(0))]`, whose callers cannot tell a failed call from 0";

    /// A local method has no body.
    HasBody:
        "the client does not implement the trait: `{Items}` is not called remotely",
        "write `async fn` to call the server, or give the client a body such as `#[rpc(on_client = false)]`, which it \
         runs instead of the server's implementation";

    /// An associated type or constant has no value.
    HasValue:
        "the client does not implement the trait: it has no value for `{Items}`",
        "give a constant a value with `#[rpc(on_client = ..)]`",
        "for an associated type, write `implement()`, and implement the trait for the client yourself";

    /// A local method or a constant has a default, and lacks the option `on_client`.
    IsConfirmed:
        "the client does not implement the trait: it would use the default of `{Items}`, not the server's implementation",
        "write `#[rpc(on_client)]` on each such item if its default is right for a client, or `#[rpc(on_client = ..)]`",
        "to call the server instead, write an `async fn` without `#[rpc(skip)]`";

    /// Several of these reasons apply.
    HasItems:
        "the client does not implement the trait: it has nothing for `{Items}`",
        "a client calls a method if it is async and returns a `Result`",
        "give another method or a constant `#[rpc(on_client = ..)]`, which the client evaluates instead of the server's",
        "for an associated type, write `implement()`, and implement the trait for the client yourself";
}

/// Takes the place of the table for a default that a `cfg` has removed.
#[diagnostic::do_not_recommend]
impl<Items> IsConfirmed<Items> for () {
    type Type = ();
}

/// Takes the place of the conversion for a local method with a `cfg` and without a body. It is never available.
#[derive(Debug)]
pub enum LocalMethod {}

/// Takes the place of the conversion for a method that a `cfg` has removed, and whose error `E` is an associated type.
impl<E> Available for PhantomData<E> {
    const GET: Self = Self;
}

/// Stands for the constants and the bodies of such an implementation, which no program can use.
pub const fn value<T>() -> T {
    panic!("an implementation whose bound never holds was used")
}
