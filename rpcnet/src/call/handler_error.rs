//! An error type for handlers, to which any other error converts.

pub(crate) mod io_error;
mod lost_source;
mod wrapped;

use std::{error::Error, fmt, ops::Deref, panic::AssertUnwindSafe, sync::Arc};

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use tracing::Level;

use self::wrapped::Found;
pub(super) use self::{lost_source::report_lost_source, wrapped::chain};
use super::{Context, cause::Cause, disclosure::for_caller, error_traits::ClassifiedError, log_text::without_values};
use crate::{
    ErrorKind, RpcError,
    sys::LogLimit,
    wire::{ErrorClass, printable},
};

/// An error of a handler with a [class](ErrorClass) and a message, to which `?` converts any other error.
///
/// | error | class | message for the caller |
/// |---|---|---|
/// | from a constructor | as given | as given |
/// | one that [contains](Self::find) such an error, as after `anyhow::bail!(error)` | that error's | that error's |
/// | of the handler's [stream of requests](crate::Streaming) | `Invalid`; `Unavailable` if the server lacks memory | the reason |
/// | any other: of a nested call, `io::Error`, `anyhow::Error`, a text | `Internal` | a fixed text |
///
/// The server logs such an unexpected error with its sources when it sends it, and suppresses repeated lines. In each
/// case, the caller learns that the handler has run. With [`SendErrorTexts`](crate::interceptors::SendErrorTexts), the
/// caller also receives the logged text.
///
/// ```
/// use rpcnet::HandlerError;
///
/// #[rpcnet::service]
/// pub trait Notes {
///     async fn read(&self, id: u64) -> Result<String, HandlerError>;
/// }
///
/// struct Folder;
///
/// impl Notes for Folder {
///     async fn read(&self, id: u64) -> Result<String, HandlerError> {
///         if id == 0 {
///             return Err(HandlerError::invalid("ids start at 1"));
///         }
///         Ok(std::fs::read_to_string(format!("notes/{id}.txt"))?)
///     }
/// }
/// ```
///
/// Like `anyhow::Error`, this type cannot implement [`Error`] beside that conversion, but dereferences to one. That is
/// enough for thiserror's `#[from]` and `#[error(transparent)]`. Elsewhere, use [`into_error`](Self::into_error).
///
/// # Errors of other services
///
/// `?` turns each `CallError` of a nested call into the class `Internal`, even if the other service has returned
/// `not_found`. The log and the span have the reason, and name the nested method. To pass the other handler's error on,
/// return it from a `match`. The caller always gets an application error, so it does not retry the outer call because a
/// nested call never ran.
///
/// # anyhow, eyre and boxed errors
///
/// If a method returns `anyhow::Error`, `eyre::Report` or `Box<dyn Error>`, its error is sent as a `HandlerError` of
/// the class `Internal`, and the text stays in the log.
///
/// To send a class and a message, put a `HandlerError` into that error, with `bail!(HandlerError::conflict("…"))` or
/// with [`into_error`](Self::into_error) and `?`. The caller gets it back with [`find`](Self::find). Texts that
/// `.context(..)` adds stay in the log, at the level `info` unless the class is `Unavailable` or `Internal`.
///
/// Suppose that such a method calls another service through a client that implements the service's trait, and applies
/// `?` to the result. An error such as `not_found` then reaches the outer caller with its class and message, as it
/// would from a local implementation. These errors are logged instead, and the outer caller gets the class `Internal`:
///
/// - a failure of the call itself, such as a timeout
/// - an error of the class `Internal`
/// - a `CallError`, which the client returns if you call it directly instead of through the trait
///
/// # IO errors
///
/// A method that returns `io::Result` sends a `HandlerError` such as `IO error NotFound: see the log of the server`.
/// The text and the operating system's code stay in the log. A client that implements the trait restores the kind, and
/// so does `io::Error::from(handler_error)`. To send a message, return
/// `HandlerError::not_found("no such page").into()`.
///
/// | `io::ErrorKind` | class |
/// |---|---|
/// | `NotFound` | `NotFound` |
/// | `PermissionDenied` | `Denied` |
/// | `InvalidInput`, `InvalidFilename`, `FileTooLarge`, `ArgumentListTooLong` | `Invalid` |
/// | `AlreadyExists`, `DirectoryNotEmpty`, `IsADirectory`, `NotADirectory` | `Conflict` |
/// | kinds for a connection, a timeout, an interruption or a busy resource | `Unavailable` |
/// | any other kind | `Internal` |
///
/// With the option `error = HandlerError`, the class is `Internal` for every kind.
///
/// If the call itself fails, a client that implements the trait returns an `io::Error` with a kind such as `TimedOut`
/// or `ConnectionAborted`, and never `NotFound`. `error.downcast::<RpcError>()` returns the failure.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema), schemars(description = "An error of a handler."))]
pub struct HandlerError {
    class: ErrorClass,
    #[cfg_attr(feature = "schemars", schemars(with = "String"))]
    message: ErrorMessage,
}

impl HandlerError {
    /// Creates an error whose message the caller receives.
    pub fn new(class: ErrorClass, message: impl Into<String>) -> Self {
        Self { class, message: ErrorMessage::new(message.into()) }
    }

    /// Creates an error of the class [`ErrorClass::Invalid`].
    pub fn invalid(message: impl Into<String>) -> Self {
        Self::new(ErrorClass::Invalid, message)
    }

    /// Creates an error of the class [`ErrorClass::NotFound`].
    pub fn not_found(message: impl Into<String>) -> Self {
        Self::new(ErrorClass::NotFound, message)
    }

    /// Creates an error of the class [`ErrorClass::Conflict`].
    pub fn conflict(message: impl Into<String>) -> Self {
        Self::new(ErrorClass::Conflict, message)
    }

    /// Creates an error of the class [`ErrorClass::Denied`].
    pub fn denied(message: impl Into<String>) -> Self {
        Self::new(ErrorClass::Denied, message)
    }

    /// Creates an error of the class [`ErrorClass::Unavailable`].
    pub fn unavailable(message: impl Into<String>) -> Self {
        Self::new(ErrorClass::Unavailable, message)
    }

    /// Returns the class.
    pub fn class(&self) -> ErrorClass {
        self.class
    }

    /// Returns the message for the caller.
    pub fn message(&self) -> &str {
        self.message.as_str()
    }

    /// Returns the failure of the call, if this error comes from a client that implements its trait, and not from the
    /// handler.
    pub fn rpc_error(&self) -> Option<&RpcError> {
        self.message.failed_call()
    }

    /// Wraps this error in a type that implements [`Error`], so that `?` converts it to `anyhow::Error`, `eyre::Report`
    /// or `Box<dyn Error>`. The caller receives it with its class and message.
    ///
    /// The macros `bail!`, `ensure!`, `anyhow!` and `eyre!` also accept the error itself.
    pub fn into_error(self) -> impl Error + Send + Sync + 'static {
        #[derive(thiserror::Error)]
        #[error("{0}")]
        struct Wrapper(HandlerError);

        impl fmt::Debug for Wrapper {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Debug::fmt(&self.0, f)
            }
        }

        Wrapper(self)
    }

    /// Returns the `HandlerError` within another error or its sources. That error may come from a local implementation
    /// or from a client.
    ///
    /// ```
    /// use rpcnet::{ErrorClass, HandlerError};
    ///
    /// let error = anyhow::anyhow!(HandlerError::conflict("the name is taken")).context("cannot register");
    /// assert_eq!(HandlerError::find(&*error).map(|error| error.class()), Some(ErrorClass::Conflict));
    /// ```
    pub fn find(error: &dyn Error) -> Option<Self> {
        wrapped::find(error).map(|(Found::Itself(error) | Found::InCallError(error))| error)
    }

    /// Creates an error that shows the failure of a call in this process. If a handler returns it, it is unexpected.
    pub(crate) fn of_failed_call(error: RpcError) -> Self {
        let mut failed = Self::unexpected(&error);
        failed.message.origin = Origin::FailedCall(Arc::new(AssertUnwindSafe(error)));
        failed
    }

    /// Marks an error that a client returns in the place of a local implementation.
    pub(crate) fn of_implementation(mut self) -> Self {
        self.message.origin = Origin::Implementation;
        self
    }

    /// Returns the message with its cause, for another error type with the same behaviour.
    #[doc(hidden)]
    pub fn into_message(self) -> ErrorMessage {
        self.message
    }

    pub(super) fn from_error(error: &(dyn Error + 'static)) -> Self {
        let meant = error.downcast_ref().and_then(Self::of_requests).or_else(|| wrapped::for_caller(error));
        meant.unwrap_or_else(|| Self::unexpected(error))
    }

    /// Converts an error of the handler's stream of requests. Returns `None` for any other.
    fn of_requests(error: &RpcError) -> Option<Self> {
        let class = if error.kind() == ErrorKind::Overloaded { ErrorClass::Unavailable } else { ErrorClass::Invalid };
        error.is_of_requests().then(|| Self::new(class, error.to_string()))
    }

    fn unexpected(error: &dyn Error) -> Self {
        Self::new(ErrorClass::Internal, UNEXPECTED).with_cause(chain(error))
    }

    /// Adds the full text of the error, which is logged instead of sent.
    fn with_cause(mut self, text: String) -> Self {
        let cause = if self.class.is_server_fault() { Hidden::Fault } else { Hidden::Detail };
        self.message.cause = Some(cause(text.into()));
        self
    }
}

impl<E: Into<Box<dyn Error + Send + Sync>>> From<E> for HandlerError {
    fn from(error: E) -> Self {
        Self::from_error(&*error.into())
    }
}

/// Converts the error to an [application error](RpcError::application), such as for the function of `forward_with`.
impl From<HandlerError> for RpcError {
    fn from(error: HandlerError) -> Self {
        let mut body = Vec::new();
        match crate::wire::encode(&error, &mut body) {
            Ok(()) => Self::application(body).with_class(error.class),
            Err(failure) => failure,
        }
    }
}

impl ClassifiedError for HandlerError {
    fn class(&self) -> ErrorClass {
        self.class
    }
}

impl fmt::Display for HandlerError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        wrapped::note(self);
        fmt::Display::fmt(&self.message, f)
    }
}

impl Deref for HandlerError {
    type Target = dyn Error + Send + Sync;

    fn deref(&self) -> &Self::Target {
        &self.message
    }
}

/// Converts the error of a `Result` to a [`HandlerError`], so that `?` works in a method whose own error type converts
/// from that.
///
/// Use it for the errors of a database driver, for example. The crate that defines the service then does not depend on
/// the driver.
///
/// ```
/// use rpcnet::{HandlerError, errors::OrInternal};
///
/// #[derive(Debug, thiserror::Error, serde::Serialize, serde::Deserialize)]
/// pub enum NoteError {
///     #[error("the note is empty")]
///     Empty,
///     #[error(transparent)]
///     Internal(#[from] HandlerError),
/// }
///
/// fn read(path: &str) -> Result<String, NoteError> {
///     let text = std::fs::read_to_string(path).or_internal()?;
///     if text.is_empty() { Err(NoteError::Empty) } else { Ok(text) }
/// }
/// ```
pub trait OrInternal<T> {
    /// Converts the error as `?` does in a method that returns [`HandlerError`]: its text stays in the server's log.
    fn or_internal(self) -> Result<T, HandlerError>;
}

impl<T, E: Into<HandlerError>> OrInternal<T> for Result<T, E> {
    fn or_internal(self) -> Result<T, HandlerError> {
        self.map_err(E::into)
    }
}

/// The text that a caller receives, and the unexpected error that it stands for.
///
/// Serializing the message logs that error. So an error that the handler recovers from is not logged, and one inside
/// the application's own error type is.
#[doc(hidden)]
#[derive(Clone)]
pub struct ErrorMessage {
    text: String,
    /// The messages of the error and its sources. `Debug` omits them, because handlers pass its output on to callers.
    cause: Option<Hidden>,
    origin: Origin,
}

/// The full text of an error.
#[derive(Clone)]
enum Hidden {
    /// Its class blames the server.
    Fault(Arc<str>),
    /// Its class blames the caller, so it is no error in the log.
    Detail(Arc<str>),
}

impl Hidden {
    fn text(&self) -> &str {
        let (Self::Fault(text) | Self::Detail(text)) = self;
        text
    }
}

/// The source of a message, which decides whether a handler passes it on from within another error.
#[derive(Clone)]
enum Origin {
    /// This process has created it.
    Handler,
    /// A peer has sent it.
    Peer,
    /// A peer has sent it, and a client that implements the trait has returned it.
    Implementation,
    /// The wrapper keeps the auto traits of [`HandlerError`]. The error never changes.
    FailedCall(Arc<AssertUnwindSafe<RpcError>>),
}

impl ErrorMessage {
    /// Creates a message without a cause.
    pub fn new(text: String) -> Self {
        Self { text, cause: None, origin: Origin::Handler }
    }

    fn failed_call(&self) -> Option<&RpcError> {
        match &self.origin {
            Origin::FailedCall(error) => Some(error),
            _ => None,
        }
    }

    fn full_text(&self) -> &str {
        self.cause.as_ref().map_or(&self.text, Hidden::text)
    }

    /// Returns the text for the caller.
    pub fn as_str(&self) -> &str {
        &self.text
    }
}

impl Serialize for ErrorMessage {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match &self.cause {
            Some(Hidden::Fault(cause)) => report(cause),
            Some(Hidden::Detail(cause)) => report_detail(cause),
            None => Cause::set_message(&printable(&self.text)),
        }
        serializer.serialize_str(for_caller(self.full_text(), &self.text))
    }
}

impl<'de> Deserialize<'de> for ErrorMessage {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer).map(|text| Self { origin: Origin::Peer, ..Self::new(text) })
    }
}

impl PartialEq for ErrorMessage {
    fn eq(&self, other: &Self) -> bool {
        self.text == other.text
    }
}

impl Eq for ErrorMessage {}

impl fmt::Debug for ErrorMessage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.failed_call() {
            Some(error) => error.to_string().fmt(f),
            None => self.text.fmt(f),
        }
    }
}

impl fmt::Display for ErrorMessage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.failed_call() {
            Some(error) => fmt::Display::fmt(error, f),
            None => f.write_str(&self.text),
        }
    }
}

impl Error for ErrorMessage {}

/// Makes an unexpected error the cause of the current call, and logs it.
#[cold]
pub(super) fn report(cause: &str) {
    static LOG: LogLimit = LogLimit::new();
    let cause = &without_values(cause);
    Cause::set_unexpected(cause);
    let context = Context::current();
    let method = context.as_ref().map_or("a task", Context::method);
    if let Some(suppressed) = LOG.next_error(method, cause) {
        let dependency = context.and_then(|context| context.cause().dependency);
        tracing::error!(suppressed, dependency = dependency.as_deref(), "{method} failed: {cause}");
    }
}

/// Makes the full text of an expected error the cause of the current call, and logs it.
#[cold]
fn report_detail(cause: &str) {
    static LOG: LogLimit = LogLimit::new();
    let cause = &without_values(cause);
    Cause::set_unexpected(cause);
    if let Some(suppressed) = LOG.next_cause_at(Level::INFO, "error returned", cause) {
        let context = Context::current();
        tracing::info!(suppressed, "error returned by {}: {cause}", context.as_ref().map_or("a task", Context::method));
    }
}

const UNEXPECTED: &str = "the handler failed: see the log of the server";
