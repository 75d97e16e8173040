//! The types of a service's methods.
//!
//! The [`Signature`] of each method refers to `<Name as Wire>::FITS` for each type, with the user's own token. For a
//! type that can't be serialized, this constant is one error, which shows the type's definition and says what to
//! derive. Types that depend on it then contain an error, so rustc reports nothing about the client, the server or the
//! user's calls. `Wire` is public because rustc always names it. The alternatives give worse errors in rustc 1.95:
//!
//! - Bounds on the associated types, and projections, repeat the error for the client and for each call.
//! - `Serialize` and `DeserializeOwned` as bounds or supertraits cause two errors.
//! - A function with a bound adds a note about that function.
//! - A constant that panics does not show where the type is defined.
//!
//! The macro sees tokens, not types, so it leaves type checks to rustc. rustc also decides whether a name is an alias
//! of `Result`: `call/returned` gives each return type that form, so that channels and interceptors know nothing of
//! plain values.

use std::any::TypeId;

use crate::{
    CallError, ErrorKind, Method, RpcError,
    call::{
        MethodResult, Reply, Streaming,
        cause::Cause,
        error_name::describe,
        error_traits::RegisterErrors,
        returned::{Declared, NoError},
        schema::Described,
    },
    wire::{self, Arguments, Cursor, Encoding, Payload, ReceivedLists, ResponseLimits, SentLists, Status},
};

/// The descriptor and the types of a method. Generated code implements it for a private type with the method's name.
/// Generated files up to a0e7e6cb have one type for all methods, and `METHOD` is the index in the trait.
///
/// The macro wraps the user's types in [`Checked`], which is a compile error for a type that cannot be sent. rustc then
/// reports nothing further about the type. With bounds on the user's types, it would report the same error again for
/// the client, the server and each call.
pub trait Signature<const METHOD: usize = 0>: RegisterErrors + Described {
    /// The method's name and options.
    const DESCRIPTOR: &'static Method;

    /// `(Arguments, Declared)`, or with a stream of requests, `(Arguments, Streaming<Request>, Declared)`.
    type Types: Types;
}

/// The type of a method, which shares the error types and the schema of its service.
pub trait MethodOf {
    /// The service's table of methods.
    type Service: RegisterErrors + Described;
}

impl<M: MethodOf> RegisterErrors for M {
    #[inline]
    fn register_errors() {
        M::Service::register_errors();
    }
}

#[cfg(feature = "reflection")]
impl<M: MethodOf> Described for M {
    fn schema() -> &'static crate::call::schema::Schema {
        M::Service::schema()
    }
}

/// The types of a method's [`Signature`].
pub trait Types {
    /// The arguments, which are the first message of a call.
    type Arguments: Arguments;
    /// The handler's result, or the items of the stream that it returns.
    type Declared: Declared<Result = Self::Output>;
    /// The declared type in the form of a `Result`.
    type Output: WireOutcome;
}

/// The types of a method with a stream of requests.
pub trait RequestTypes: Types {
    /// An item of the stream.
    type Request: Payload + 'static;
}

impl<A: Arguments, D: Declared<Result: WireOutcome>> Types for (A, D) {
    type Arguments = A;
    type Declared = D;
    type Output = D::Result;
}

impl<A: Arguments, R: Payload + 'static, D: Declared<Result: WireOutcome>> Types for (A, Streaming<R>, D) {
    type Arguments = A;
    type Declared = D;
    type Output = D::Result;
}

impl<A: Arguments, R: Payload + 'static, D: Declared<Result: WireOutcome>> RequestTypes for (A, Streaming<R>, D) {
    type Request = R;
}

/// The arguments of the method with the index `METHOD`.
pub(crate) type ArgumentsOf<S, const METHOD: usize> = <<S as Signature<METHOD>>::Types as Types>::Arguments;

/// The declared response of the method with the index `METHOD`.
pub(crate) type DeclaredOf<S, const METHOD: usize> = <<S as Signature<METHOD>>::Types as Types>::Declared;

/// The value that the handler of the method with the index `METHOD` returns, or the items of its stream.
pub(crate) type ReturnedOf<S, const METHOD: usize> = <DeclaredOf<S, METHOD> as Declared>::Returned;

/// The result of the method with the index `METHOD`, or the items of the stream that it returns.
pub type OutputOf<S, const METHOD: usize> = <<S as Signature<METHOD>>::Types as Types>::Output;

/// The error type of the method with the index `METHOD`.
pub type ErrorOf<S, const METHOD: usize> = <OutputOf<S, METHOD> as MethodResult>::Error;

/// The type of the requests that are streamed to the method with the index `METHOD`.
pub(crate) type RequestOf<S, const METHOD: usize> = <<S as Signature<METHOD>>::Types as RequestTypes>::Request;

/// Resolves to `T` if `FITS` is true, and to a compile error otherwise. rustc does not repeat the error where the type
/// is used.
///
/// For `FITS`, the macro passes an expression that reads [`Wire::FITS`](crate::Wire::FITS) of each type in `T`. If a
/// type does not implement `Wire`, rustc's error points at this type, and mentions no internal bound.
pub type Checked<T, const FITS: bool> = <T as If<FITS>>::Type;

/// Implemented by all types if `CONDITION` is true, and by none if it is false.
pub trait If<const CONDITION: bool> {
    /// The implementing type.
    type Type;
}

impl<T> If<true> for T {
    type Type = Self;
}

/// Implemented only for [`Streaming`]. The macro recognizes a stream of requests by the name `Streaming`, and this
/// trait rejects other types with that name.
#[diagnostic::on_unimplemented(
    message = "a stream of requests must be an `rpcnet::Streaming<T>`",
    label = "not `rpcnet::Streaming<T>`",
    note = "write `use rpcnet::Streaming;`, or give the other type another name"
)]
pub trait OwnStream {
    /// See [`Wire::FITS`](crate::Wire::FITS).
    const FITS: bool = true;
}

#[diagnostic::do_not_recommend]
impl<T> OwnStream for Streaming<T> {}

/// Implemented only for `Result`. The macro takes any type around a returned stream for an alias of it.
#[diagnostic::on_unimplemented(
    message = "a stream can only be returned directly, or in a `Result`",
    label = "not a `Result<T, E>`",
    note = "write `-> impl Stream<Item = T>` or `-> Result<impl Stream<Item = Result<T, E>>, E>`"
)]
pub trait AroundStream {
    /// See [`Wire::FITS`](crate::Wire::FITS).
    const FITS: bool = true;
}

#[diagnostic::do_not_recommend]
impl<T, E> AroundStream for Result<T, E> {}

/// Appends an encoded item of a handler's stream to a batch. An error is returned as the reply that ends the call.
pub(crate) type EncodeItem<R> = fn(R, &mut SentLists, &mut Vec<u8>) -> Result<(), Reply>;

/// A `Result` whose types can be sent over the network.
pub trait WireOutcome: MethodResult + Declared<Returned = Self, Result = Self> {
    /// Returns whether the handler cannot fail. A later version of it may, and its error then stays encoded.
    fn is_infallible() -> bool;

    /// Creates a successful result.
    fn from_value(value: Self::Ok) -> Self;

    /// Encodes the result of a handler, for a caller that accepts `bytes_max` bytes.
    fn into_reply_within(self, encoding: Encoding, bytes_max: usize) -> Reply;

    /// Encodes a result of any size.
    fn into_reply(self, encoding: Encoding) -> Reply
    where
        Self: Sized,
    {
        self.into_reply_within(encoding, usize::MAX)
    }

    /// Returns the function that encodes the items of a handler's stream.
    fn item_encoder<D: Declared<Result = Self>>(encoding: Encoding) -> EncodeItem<D::Returned>;

    /// Encodes the application error of a handler as the reply to the call.
    fn error_reply_within(error: Self::Error, encoding: Encoding, bytes_max: usize) -> Reply;

    /// Encodes an application error of any size.
    fn error_reply(error: Self::Error, encoding: Encoding) -> Reply {
        Self::error_reply_within(error, encoding, usize::MAX)
    }

    /// Decodes a value or the next item of a stream.
    fn decode_value(
        message: Cursor<'_>,
        lists: &mut ReceivedLists,
        limits: ResponseLimits,
    ) -> Result<Self::Ok, RpcError>;

    /// Decodes the application's error.
    fn decode_error(body: &[u8], limits: ResponseLimits) -> Result<Self::Error, RpcError>;

    /// Converts the error of a raw call into the error of a typed call. `register` registers the traits of its type.
    fn typed_error(error: RpcError, limits: ResponseLimits, register: fn()) -> CallError<Self::Error>;
}

impl<T: Payload, E: Payload + 'static> WireOutcome for Result<T, E> {
    fn is_infallible() -> bool {
        TypeId::of::<E>() == TypeId::of::<NoError>()
    }

    fn from_value(value: T) -> Self {
        Ok(value)
    }

    fn into_reply_within(self, encoding: Encoding, bytes_max: usize) -> Reply {
        match self {
            Ok(value) => Reply::encode(Status::Ok, &value, encoding, bytes_max),
            Err(error) => error_reply(error, encoding, bytes_max),
        }
    }

    fn item_encoder<D: Declared<Result = Self>>(encoding: Encoding) -> EncodeItem<D::Returned> {
        match encoding {
            Encoding::MessagePack | Encoding::Rows => |item, lists, out| {
                let bytes_max = lists.bytes_max();
                let value = D::result(item).map_err(|error| error_reply(error, Encoding::MessagePack, bytes_max))?;
                wire::encode_item(&value, lists, out).map_err(|error| Reply::value_not_encoded(&error, bytes_max))
            },
            #[cfg(feature = "json")]
            Encoding::Json => |item, lists, out| {
                let bytes_max = lists.bytes_max();
                let value = D::result(item).map_err(|error| error_reply(error, Encoding::Json, bytes_max))?;
                wire::encode_json(&value, bytes_max, out).map_err(|error| Reply::value_not_encoded(&error, bytes_max))
            },
        }
    }

    #[inline]
    fn error_reply_within(error: E, encoding: Encoding, bytes_max: usize) -> Reply {
        error_reply(error, encoding, bytes_max)
    }

    #[inline]
    fn decode_value(message: Cursor<'_>, lists: &mut ReceivedLists, limits: ResponseLimits) -> Result<T, RpcError> {
        wire::decode_response(message, lists, limits)
    }

    fn decode_error(body: &[u8], limits: ResponseLimits) -> Result<E, RpcError> {
        wire::decode_response(body.into(), &mut ReceivedLists::default(), limits)
    }

    #[inline]
    fn typed_error(error: RpcError, limits: ResponseLimits, register: fn()) -> CallError<E> {
        typed_error(error, limits, register)
    }
}

/// See [`WireOutcome::typed_error`]. Methods with the same type of error share this function.
#[cold]
#[inline(never)]
fn typed_error<E: Payload + 'static>(error: RpcError, limits: ResponseLimits, register: fn()) -> CallError<E> {
    Cause::set_failed_call(&error);
    if error.kind() != ErrorKind::Application || Result::<(), E>::is_infallible() {
        return CallError::Rpc(error);
    }
    match Result::<(), E>::decode_error(error.body(), limits) {
        Ok(application) => {
            register();
            Cause::set_received_error(|| describe(&application));
            CallError::Application(application)
        }
        Err(undecodable) => CallError::Rpc(undecodable.in_call(error.method().unwrap_or_default().to_owned())),
    }
}

#[cold]
#[inline(never)]
fn error_reply<E: Payload + 'static>(error: E, encoding: Encoding, bytes_max: usize) -> Reply {
    // Encoding a `HandlerError` replaces this with its message.
    Cause::set_message(&describe(&error));
    Reply::encode_error(&error, encoding, bytes_max)
}
