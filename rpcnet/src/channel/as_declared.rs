//! Converts the results of calls to the types that a trait declares, for a client that implements the trait.
//!
//! Such an implementation requires that the [`Conversion`] of each method is [`Available`]. If one is not, the service
//! still compiles, and rustc names the missing bound where a program needs the implementation.

use std::{any::Any, future::ready, io, marker::PhantomData};

use futures::{Stream, StreamExt, stream};
use parking_lot::Mutex;

use crate::{
    CallError, ErrorKind, Executed, HandlerError, ResponseStream, RpcError,
    call::{Context, Detected, NoError, debug_fields, for_caller, io_error, without_values},
    sys::LogLimit,
};

/// Turns the result of a call with the value `T` and the sent error `W` into the declared type `R`, by the rule `M`.
pub struct Conversion<T, W, R, M> {
    convert: fn(Result<T, CallError<W>>) -> R,
    rule: PhantomData<M>,
}

debug_fields!(Conversion < T, W, R, M > {});

impl<T, W, R, M> Conversion<T, W, R, M> {
    /// Converts the result of a call with one response.
    pub fn value(self, result: Result<T, CallError<W>>) -> R {
        (self.convert)(result)
    }

    /// Converts the items of a stream. If the call has failed, its error is the only item.
    pub fn items(self, result: Result<ResponseStream<T, W>, CallError<W>>) -> impl Stream<Item = R> + Unpin {
        let items = match result {
            Ok(items) => items.left_stream(),
            Err(error) => stream::once(ready(Err(error))).right_stream(),
        };
        // The mutex is never locked. It makes the stream `Sync`, as some traits require.
        let mut items = Mutex::new(items.map(self.convert));
        stream::poll_fn(move |cx| items.get_mut().poll_next_unpin(cx))
    }
}

impl<W, E, M> Conversion<NoError, W, Result<NoError, E>, M> {
    /// Converts the error before a stream.
    pub fn error(self, error: CallError<W>) -> E {
        let Err(error) = self.value(Err(error));
        error
    }

    /// Returns the error of a method that the service leaves out.
    pub fn skipped(self, method: &'static str) -> E {
        let message = "the method has `#[rpc(skip)]`: call it in the process of its implementation";
        self.error(RpcError::new(ErrorKind::UnknownMethod, Executed::No, message).in_call(method).into())
    }
}

/// A [`Conversion`] that exists. `()` stands for that of a method which a `cfg` has removed.
#[diagnostic::on_unimplemented(
    message = "the client does not implement the trait: a method with a `cfg` is not called remotely",
    note = "give the method a body such as `#[rpc(on_client = false)]`, which the client runs instead of the server's"
)]
pub trait Available {
    /// The conversion.
    const GET: Self;
}

impl Available for () {
    const GET: Self = ();
}

impl<T, W, R: FromCall<T, W, M>, M> Available for Conversion<T, W, R, M> {
    const GET: Self = Self { convert: R::from_call, rule: PhantomData };
}

/// A return type that can report a failed call.
#[diagnostic::on_unimplemented(
    message = "the client does not implement the trait: `{Self}` cannot report a failed call",
    label = "a method returns or streams `{Self}`",
    note = "return a `Result` there, or give the client a body that handles a failure, with `#[rpc(on_client = ..)]`"
)]
pub trait FromCall<T, W, M> {
    /// Converts the result of a call.
    fn from_call(result: Result<T, CallError<W>>) -> Self;
}

impl<T, W, E, M: Rule<W, E>> FromCall<T, W, M> for Result<T, E> {
    fn from_call(result: Result<T, CallError<W>>) -> Self {
        result.map_err(M::declared)
    }
}

/// Converts the error of a call, whose handler sends a `W`, to the declared error `E`.
pub trait Rule<W, E> {
    /// Converts the error.
    fn declared(error: CallError<W>) -> E;
}

impl<E: FromRpcError> Rule<E, E> for Detected<false> {
    fn declared(error: CallError<E>) -> E {
        Converted::<true>::declared(error)
    }
}

impl<E: FromRpcError + From<CallError<HandlerError>>> Rule<HandlerError, E> for Detected<true> {
    fn declared(error: CallError<HandlerError>) -> E {
        match error {
            CallError::Rpc(error) => E::from_rpc_error(error),
            CallError::Application(error) => CallError::Application(error.of_implementation()).into(),
        }
    }
}

impl Rule<HandlerError, io::Error> for Detected<true> {
    fn declared(error: CallError<HandlerError>) -> io::Error {
        Converted::<true>::declared(error)
    }
}

/// The rule for the option `error`. A foreign error cannot convert from an [`RpcError`], so the sent type may do that.
#[derive(Debug)]
pub struct Converted<const TAKES_RPC_ERROR: bool>;

impl<W: IntoDeclared<E>, E: FromRpcError> Rule<W, E> for Converted<true> {
    fn declared(error: CallError<W>) -> E {
        match error {
            CallError::Application(error) => error.into_declared(),
            CallError::Rpc(error) => E::from_rpc_error(error),
        }
    }
}

impl<W: IntoDeclared<E> + FromRpcError, E> Rule<W, E> for Converted<false> {
    fn declared(error: CallError<W>) -> E {
        Detected::<false>::declared(error).into_declared()
    }
}

/// A sent error that converts to the error `E` of its method.
#[diagnostic::on_unimplemented(
    message = "the client does not implement the trait: the sent `{Self}` does not convert to `{E}`",
    label = "`{E}` is not `From<{Self}>`",
    note = "name a type of your own with `error = MyError`, and implement `From<{E}>` and `From<rpcnet::RpcError>` for \
            it, and `From<MyError>` for `{E}`"
)]
pub trait IntoDeclared<E> {
    /// Converts the error.
    fn into_declared(self) -> E;
}

#[diagnostic::do_not_recommend]
impl<W: Into<E>, E> IntoDeclared<E> for W {
    fn into_declared(self) -> E {
        self.into()
    }
}

/// An error that converts from an [`RpcError`].
#[diagnostic::on_unimplemented(
    message = "the client does not implement the trait: the error `{Self}` cannot report a failed call",
    label = "`{Self}` is not `From<rpcnet::RpcError>`",
    note = "implement that conversion, for example with the variant `#[serde(skip)] Call(#[from] rpcnet::RpcError)`",
    note = "for the error of another crate, name a type of your own: `#[rpcnet::service(error = MyError)]`"
)]
pub trait FromRpcError {
    /// Converts the error.
    fn from_rpc_error(error: RpcError) -> Self;
}

// With `From<RpcError>`, the option `error` would stop using the conversion of the type that it names.
#[diagnostic::do_not_recommend]
impl FromRpcError for io::Error {
    fn from_rpc_error(error: RpcError) -> Self {
        io_error::of_failed_call(error)
    }
}

#[diagnostic::do_not_recommend]
impl FromRpcError for String {
    fn from_rpc_error(error: RpcError) -> Self {
        // A handler may return this text to its own caller, which must not learn of other servers.
        if Context::current().is_none() {
            return error.to_string();
        }
        log(&error);
        for_caller(error.to_string(), "a call of the handler failed: see the log of the server".to_owned())
    }
}

#[diagnostic::do_not_recommend]
impl<E: From<RpcError> + 'static> FromRpcError for E {
    fn from_rpc_error(error: RpcError) -> E {
        let mut converted = E::from(error.clone());
        // That conversion is meant for handlers, and hides the failure.
        if let Some(hidden) = <dyn Any>::downcast_mut::<HandlerError>(&mut converted) {
            *hidden = HandlerError::of_failed_call(error);
        }
        converted
    }
}

/// Logs the failure of a call that the body of `on_client` makes for a method without a `Result`.
pub async fn log_failure<T, E: 'static>(call: impl Future<Output = Result<T, E>>) -> Result<T, E> {
    call.await.inspect_err(|error| <dyn Any>::downcast_ref(error).into_iter().for_each(log))
}

/// Logs a failure that the caller of the trait's method does not see.
#[cold]
fn log(error: &RpcError) {
    static LOG: LogLimit = LogLimit::new();
    const EVENT: &str = "call failed";
    if let Some(suppressed) = LOG.next_cause(EVENT, error.method().unwrap_or_default()) {
        tracing::warn!(suppressed, "{EVENT}: {}", without_values(error));
    }
}
