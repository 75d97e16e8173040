//! Variants of [`Wire`](super::Wire) that differ only in the error messages for types that cannot be sent.
//!
//! rustc prints the message of the trait that a type does not implement. Generated code therefore requires the trait
//! whose message suits the name of the type or its place in the signature. `rpcnet-macros/codegen/src/expand/advice.rs`
//! selects it.

use super::Payload;

macro_rules! variants {
    ($($(#[$documentation:meta])* $name:ident: $message:literal, $label:literal, $note:literal;)*) => {$(
        $(#[$documentation])*
        #[diagnostic::on_unimplemented(message = $message, label = $label, note = $note)]
        pub trait $name {
            /// See [`Wire::FITS`](crate::Wire::FITS).
            const FITS: bool = true;
        }

        #[diagnostic::do_not_recommend]
        impl<T: Payload> $name for T {}
    )*};
}

variants! {
    /// The variant for error types. The errors of most crates can't be serialized.
    ApplicationError:
        "the error `{Self}` cannot be sent",
        "not `Serialize + Deserialize`",
        "write `#[derive(serde::Serialize, serde::Deserialize)]`, with `#[serde(skip)]` on variants that no caller \
         matches on, because they arrive as a failed call; or name a type to send instead with \
         `#[rpcnet::service(error = MyError)]`, which can be `rpcnet::HandlerError` unless the client must implement \
         the trait";

    /// The variant for arguments that look like the context of a call, which other frameworks pass as an argument.
    ContextArgument:
        "`{Self}` cannot be an argument",
        "remove this argument",
        "call `rpcnet::Context::current()` in the handler to get the context of its call";

    /// The variant for types that look like headers or other metadata.
    CallMetadata:
        "`{Self}` cannot be sent as a value",
        "remove it from the signature",
        "clients send metadata with `with_metadata(..)`, and handlers read it with `rpcnet::Context::current()`";

    /// The variant for types of other crates that implement serde's traits if a feature of the crate is enabled.
    ForeignType:
        "`{Self}` cannot be sent",
        "not `Serialize + Deserialize`",
        "enable the feature `serde` of the crate that defines the type";

    /// The variant for types that look like those of the crate `secrecy`.
    Secret:
        "`{Self}` cannot be sent",
        "not `Serialize + Deserialize`",
        "a secret refuses to be serialized: send a type of your own, whose field exposes it with \
         `#[serde(serialize_with = ..)]`; or leave the method out with `#[rpc(skip)]`";

    /// The variant for types that look like the request, response or extractor types of other frameworks.
    Wrapper:
        "`{Self}` cannot be sent",
        "not `Serialize + Deserialize`",
        "methods have plain arguments and results: write only the type in the angle brackets";

    /// The variant for types that look like the state extractors of other frameworks.
    HandlerState:
        "`{Self}` cannot be an argument",
        "remove this argument",
        "clients send all arguments: put state of the server into fields of the handler, and use `self`";

    /// The variant for types that look like the client of a service, which some frameworks send as a remote object.
    RemoteObject:
        "`{Self}` cannot be sent",
        "not `Serialize + Deserialize`",
        "remote objects are not supported: send an id that later calls pass, or call the client back with \
         `rpcnet::Context::caller`; for plain data, write `#[derive(serde::Serialize, serde::Deserialize)]`";

    /// The variant for arguments whose type has a lifetime.
    BorrowingType:
        "`{Self}` cannot be sent",
        "not `Serialize + Deserialize`",
        "derive both, and replace fields such as `&'a str` with `Cow<'a, str>`; for a handle such as a transaction, \
         leave the method out with `#[rpc(skip)]`";

    /// The variant for types that look like the alias of a boxed stream.
    StreamAlias:
        "`{Self}` cannot be sent",
        "not `Serialize + Deserialize`",
        "if the method returns the alias of a boxed stream, give it `#[rpc(stream)]`; for plain data, write \
         `#[derive(serde::Serialize, serde::Deserialize)]`";

    /// The variant for types that look like the sender or receiver of a channel, or like a stream of its messages.
    ChannelEnd:
        "`{Self}` cannot be sent",
        "not `Serialize + Deserialize`",
        "for a stream of responses, return `Result<impl Stream<Item = Result<T, E>>, E>`; \
         for a stream of requests, add a last argument of the type `rpcnet::Streaming<T>`";
}
