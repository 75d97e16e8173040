//! An error type for handlers, to which any other error converts.

use std::{
    error::Error,
    fmt::{self, Write as _},
    iter,
    panic::AssertUnwindSafe,
    sync::Arc,
};

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::{Context, cause::Cause, error_traits::ClassifiedError};
use crate::{ErrorKind, RpcError, input::peer_text::printable, proto::ErrorClass, timing::log_limit::LogLimit};

/// An error of a handler with a [class](ErrorClass) and a message, to which `?` converts any other error.
///
/// | error | class | message for the caller |
/// |---|---|---|
/// | from a constructor | as given | as given |
/// | of the handler's [stream of requests](crate::Streaming) | `Invalid`; `Unavailable` if the server lacks memory | the reason |
/// | any other: of a nested call, `io::Error`, `anyhow::Error`, a text | `Internal` | a fixed text |
///
/// The server logs such an unexpected error with its sources when it sends it. In each case, the caller learns that the
/// handler has run.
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
/// Like `anyhow::Error`, this type cannot implement [`Error`] beside that conversion. The caller's
/// [`CallError`](crate::CallError) does.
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
        self.message.failed_call.as_ref().map(|error| &error.0)
    }

    /// Creates an error that shows the failure of a call in this process. If a handler returns it, it is unexpected.
    pub(crate) fn of_failed_call(error: RpcError) -> Self {
        let mut message = ErrorMessage::unexpected(&error);
        message.failed_call = Some(Arc::new(AssertUnwindSafe(error)));
        Self { class: ErrorClass::Internal, message }
    }

    /// Returns the message with its cause, for another error type with the same behaviour.
    #[doc(hidden)]
    pub fn into_message(self) -> ErrorMessage {
        self.message
    }

    pub(super) fn from_error(error: &(dyn Error + 'static)) -> Self {
        match error.downcast_ref::<RpcError>().filter(|error| error.is_of_requests()) {
            Some(error) if error.kind() == ErrorKind::Overloaded => Self::unavailable(error.to_string()),
            Some(error) => Self::invalid(error.to_string()),
            None => Self { class: ErrorClass::Internal, message: ErrorMessage::unexpected(error) },
        }
    }
}

impl<E: Into<Box<dyn Error + Send + Sync>>> From<E> for HandlerError {
    fn from(error: E) -> Self {
        Self::from_error(&*error.into())
    }
}

impl ClassifiedError for HandlerError {
    fn class(&self) -> ErrorClass {
        self.class
    }
}

impl fmt::Display for HandlerError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.rpc_error() {
            Some(error) => error.fmt(f),
            None => f.write_str(self.message()),
        }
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
    cause: Option<Arc<str>>,
    /// The wrapper keeps the auto traits of [`HandlerError`]. The error never changes.
    failed_call: Option<Arc<AssertUnwindSafe<RpcError>>>,
}

impl ErrorMessage {
    /// Creates a message without a cause.
    pub fn new(text: String) -> Self {
        Self { text, cause: None, failed_call: None }
    }

    fn unexpected(error: &(dyn Error + 'static)) -> Self {
        Self { cause: Some(chain(error).into()), ..Self::new(UNEXPECTED.to_owned()) }
    }

    /// Returns the text for the caller.
    pub fn as_str(&self) -> &str {
        &self.text
    }
}

impl Serialize for ErrorMessage {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match &self.cause {
            Some(cause) => report(cause),
            None => Cause::set_message(printable(&self.text)),
        }
        serializer.serialize_str(&self.text)
    }
}

impl<'de> Deserialize<'de> for ErrorMessage {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer).map(Self::new)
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
        match &self.failed_call {
            Some(error) => error.to_string().fmt(f),
            None => self.text.fmt(f),
        }
    }
}

/// Returns the messages of an error and of its sources, for a log.
pub(super) fn chain(error: &dyn Error) -> String {
    let mut chain = printable(&error.to_string());
    for source in iter::successors(error.source(), |&error| error.source()).take(SOURCES_MAX) {
        // Writing to a string cannot fail.
        let _ = write!(chain, ": {}", printable(&source.to_string()));
    }
    chain
}

/// Makes an unexpected error the cause of the current call, and logs it.
#[cold]
pub(super) fn report(cause: &Arc<str>) {
    static LOG: LogLimit = LogLimit::new();
    Cause::set_unexpected(cause);
    let context = Context::current();
    let method = context.as_ref().map_or("a task", Context::method);
    if let Some(suppressed) = LOG.next_error(method, cause) {
        let dependency = context.and_then(|context| context.cause().dependency);
        tracing::error!(suppressed, dependency = dependency.as_deref(), "{method} failed: {cause}");
    }
}

const UNEXPECTED: &str = "the handler failed: see the log of the server";

/// An error may name itself as its source.
const SOURCES_MAX: usize = 32;
