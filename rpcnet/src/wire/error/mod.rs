//! The error type for calls, connections and servers, and the one for configurations.

mod config;
mod invalid_argument;

use std::{any::Any, borrow::Cow, error::Error, fmt, io, sync::Arc};

use bytes::Bytes;

pub use config::ConfigError;
pub use invalid_argument::InvalidArgument;

use crate::wire::{
    peer_text::printable,
    proto::{ErrorClass, Status},
};

/// An error of a call, a connection or a server.
///
/// [`kind`](RpcError::kind) classifies the error, and [`method`](RpcError::method) is the called method. Before a
/// retry, check [`executed`](RpcError::executed): the handler may have run although the call failed.
///
/// ```
/// # async fn example(client: rpcnet::Client) {
/// use rpcnet::{ErrorKind, Executed};
///
/// match client.call("Greeting.greet", "raw bytes").await {
///     Ok(reply) => println!("{} bytes", reply.len()),
///     Err(error) if error.executed() == Executed::No => println!("safe to retry: {error}"),
///     Err(error) if error.kind() == ErrorKind::DeadlineExceeded => println!("timed out: {error}"),
///     Err(error) => println!("failed: {error}"),
/// }
/// # }
/// ```
#[derive(Clone)]
pub struct RpcError {
    // Boxed, so that the `Result` of every call is small.
    inner: Box<Inner>,
}

/// The kind of an [`RpcError`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum ErrorKind {
    /// The handler returned an error. Typed clients return
    /// [`CallError::Application`](crate::CallError::Application) instead, unless their version of the method has no
    /// error type.
    Application,
    /// The connection could not be established, or was lost.
    Connection,
    /// A QUIC stream failed, but its connection is still usable.
    Stream,
    /// A stream ended without a status, so the response is incomplete.
    Truncated,
    /// The TLS handshake failed, for example because a certificate is not trusted.
    Tls,
    /// A setting or argument is invalid.
    Configuration,
    /// An operation on a socket failed.
    Io,
    /// A value could not be encoded or decoded.
    Serialization,
    /// The deadline passed.
    DeadlineExceeded,
    /// The server does not have the method, or only an incompatible version of it.
    UnknownMethod,
    /// A limit of the server was reached, such as the number of concurrent calls, or the client's queue is full.
    Overloaded,
    /// The caller has not proved who it is, for example because its token is missing, invalid or expired.
    Unauthenticated,
    /// The server knows the caller, but does not permit this call.
    PermissionDenied,
    /// The caller has exceeded its quota or rate limit. In contrast to [`Overloaded`](Self::Overloaded), another server
    /// would refuse the call as well.
    ResourceExhausted,
    /// The server is shutting down.
    Draining,
    /// No suitable worker of the cluster is available.
    NoWorker,
    /// A message exceeds the maximum size.
    MessageTooLarge,
    /// The call was cancelled.
    Cancelled,
    /// The handler panicked, or the server had another internal error.
    Internal,
    /// The peer violated the protocol, or uses an unsupported version of it.
    Protocol,
}

impl ErrorKind {
    /// Returns the kind as a constant such as `DEADLINE_EXCEEDED`, for metrics, traces and logs.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Application => "APPLICATION",
            Self::Connection => "CONNECTION",
            Self::Stream => "STREAM",
            Self::Truncated => "TRUNCATED",
            Self::Tls => "TLS",
            Self::Configuration => "CONFIGURATION",
            Self::Io => "IO",
            Self::Serialization => "SERIALIZATION",
            Self::DeadlineExceeded => "DEADLINE_EXCEEDED",
            Self::UnknownMethod => "UNKNOWN_METHOD",
            Self::Overloaded => "OVERLOADED",
            Self::Unauthenticated => "UNAUTHENTICATED",
            Self::PermissionDenied => "PERMISSION_DENIED",
            Self::ResourceExhausted => "RESOURCE_EXHAUSTED",
            Self::Draining => "DRAINING",
            Self::NoWorker => "NO_WORKER",
            Self::MessageTooLarge => "MESSAGE_TOO_LARGE",
            Self::Cancelled => "CANCELLED",
            Self::Internal => "INTERNAL",
            Self::Protocol => "PROTOCOL",
        }
    }
}

/// Whether the handler of a failed call has run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Executed {
    /// The handler has not run. The call can be retried safely.
    No,
    /// The handler may have run: the call was sent, but no response arrived.
    Maybe,
    /// The handler has run, at least in part, or an interceptor of the server has failed in its place.
    Yes,
}

#[derive(Clone)]
struct Inner {
    kind: ErrorKind,
    executed: Executed,
    class: Option<ErrorClass>,
    late_refusal: Option<ErrorKind>,
    invalid_argument: Option<InvalidArgument>,
    method: Option<Cow<'static, str>>,
    peer: Option<Arc<str>>,
    message: Cow<'static, str>,
    /// The handler's encoded error, or the server's report on how the time was spent if the deadline was missed.
    body: Bytes,
    source: Option<Arc<dyn Error + Send + Sync>>,
    io_kind: Option<io::ErrorKind>,
    refused: bool,
    is_behind_director: bool,
    is_abandoned: bool,
    /// Whether the error has ended a handler's stream of requests, and so describes what its caller has sent.
    is_of_requests: bool,
    /// Whether the message has the address of a server that could not be reached.
    has_target: bool,
    /// Whether the message of a missed deadline already describes how the call spent its time.
    explained: bool,
    /// The response that the error was created from. Set only while [interceptors](crate::interceptors) handle the
    /// error.
    response: Option<(Status, Bytes)>,
    ended_by: EndedBy,
    /// Never displayed, because the text of an error may be passed on to the caller.
    handler_cause: Option<Arc<str>>,
}

/// The description of a call that has used up its attempts on servers that were lost.
#[doc(hidden)]
pub const ABANDONED: &str =
    "the call keeps losing its server, and is not repeated: check whether its request crashes the handler";

/// The errors with which a handler blames the caller or its own load, and the statuses that name them on the wire.
const LATE_REFUSALS: [(ErrorKind, Status); 6] = [
    (ErrorKind::Unauthenticated, Status::Unauthenticated),
    (ErrorKind::PermissionDenied, Status::PermissionDenied),
    (ErrorKind::ResourceExhausted, Status::ResourceExhausted),
    (ErrorKind::Overloaded, Status::Overloaded),
    (ErrorKind::MessageTooLarge, Status::RequestTooLarge),
    (ErrorKind::Serialization, Status::MalformedRequest),
];

/// The component that caused an error: the connection or the server, or an interceptor.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum EndedBy {
    #[default]
    Unknown,
    /// The connection or the server caused the error. Used only while interceptors handle the error.
    Server,
    /// An interceptor caused the error, so it says nothing about the connection or the server.
    Interceptor,
}

impl RpcError {
    /// Returns the kind of the error.
    pub fn kind(&self) -> ErrorKind {
        self.inner.kind
    }

    /// Returns whether the handler has run.
    pub fn executed(&self) -> Executed {
        self.inner.executed
    }

    /// Returns the wire name of the called method, or `None` if the error does not belong to a call.
    pub fn method(&self) -> Option<&str> {
        self.inner.method.as_deref()
    }

    /// Returns the name of the cluster's worker to which the call was last sent. `None` if it was not sent, or if the
    /// client is connected to a single server.
    pub fn worker(&self) -> Option<&str> {
        self.inner.peer.as_deref()
    }

    /// Returns the handler's encoded error for [`ErrorKind::Application`]. For other kinds, the body is empty.
    pub fn body(&self) -> &Bytes {
        static EMPTY: Bytes = Bytes::new();
        if self.inner.kind == ErrorKind::Application { &self.inner.body } else { &EMPTY }
    }

    /// Creates an error for a raw handler to return. Callers receive `body` as [`RpcError::body`].
    ///
    /// See [`ServerBuilder::register`](crate::ServerBuilder::register).
    pub fn application(body: impl Into<Bytes>) -> Self {
        let mut error = Self::new(ErrorKind::Application, Executed::Yes, "the handler returned an error");
        error.inner.body = body.into();
        error
    }

    /// Returns the class of the handler's error, if its type declares one. Returns `None` for all kinds other than
    /// [`ErrorKind::Application`].
    pub fn class(&self) -> Option<ErrorClass> {
        self.inner.class
    }

    /// Returns the kind of error with which the server has refused the call after its handler had started. Returns
    /// `None` for all kinds other than [`ErrorKind::Internal`].
    ///
    /// A raw handler, or an interceptor after the handler, may return an error such as
    /// [`permission_denied`](Self::permission_denied). The caller's error has the kind `Internal`, because the kinds of
    /// refusals promise that the handler never ran. It does not mean that the server is faulty.
    pub fn late_refusal(&self) -> Option<ErrorKind> {
        self.inner.late_refusal
    }

    /// Returns the field and the reason, if the validation of a type has refused a value of the request. Returns `None`
    /// for all kinds other than [`ErrorKind::Serialization`].
    pub fn invalid_argument(&self) -> Option<&InvalidArgument> {
        self.inner.invalid_argument.as_ref()
    }

    /// Returns the kind of the IO error that has caused this error, such as `AddrInUse` for a server that cannot
    /// listen, or `ConnectionRefused` for a closed port.
    pub fn io_kind(&self) -> Option<io::ErrorKind> {
        self.inner.io_kind
    }

    /// Returns why the handler has failed, if a server's [interceptor](crate::interceptors) has got this error from it.
    ///
    /// This is the handler's message, the chain of an unexpected error, the text of a panic, or the
    /// [name of a typed error](crate::ClassifiedError::text_for_logs). It also names the handler's last call that has
    /// failed. Callers never receive it.
    pub fn handler_cause(&self) -> Option<&str> {
        self.inner.handler_cause.as_deref()
    }

    pub(crate) fn with_handler_cause(mut self, cause: Option<Arc<str>>) -> Self {
        self.inner.handler_cause = cause;
        self
    }

    /// Returns the status for this error of a handler or an interceptor, if the handler has started.
    pub(crate) fn status_after_start(&self) -> Status {
        let refusal = LATE_REFUSALS.iter().find(|(kind, _)| *kind == self.kind() && !self.is_of_another_server());
        refusal.map_or(Status::Internal, |(_, status)| Status::RefusedLate(status.byte()))
    }

    /// Sets the class of an [`application`](Self::application) error. Does nothing for other kinds.
    #[must_use]
    pub fn with_class(mut self, class: ErrorClass) -> Self {
        self.inner.class = (self.inner.kind == ErrorKind::Application).then_some(class);
        if let Some((Status::Application(sent), _)) = &mut self.inner.response {
            *sent = Some(class);
        }
        self
    }

    /// Creates the error with which an interceptor refuses a caller that has not proved who it is.
    ///
    /// This error is for [interceptors](crate::interceptors). The caller receives the kind and the message. Handlers
    /// return [`application`](Self::application) errors instead.
    pub fn unauthenticated(message: impl Into<Cow<'static, str>>) -> Self {
        Self::new(ErrorKind::Unauthenticated, Executed::No, message)
    }

    /// Creates the error with which an interceptor refuses a call that the caller has no permission to make.
    ///
    /// Handlers return [`application`](Self::application) errors instead.
    pub fn permission_denied(message: impl Into<Cow<'static, str>>) -> Self {
        Self::new(ErrorKind::PermissionDenied, Executed::No, message)
    }

    /// Creates the error with which an interceptor refuses a call because the caller has exceeded its quota or rate
    /// limit. If the server itself is overloaded, use [`RpcError::overloaded`], so that the call can be made on another
    /// server.
    pub fn resource_exhausted(message: impl Into<Cow<'static, str>>) -> Self {
        Self::new(ErrorKind::ResourceExhausted, Executed::No, message)
    }

    /// Creates the error with which an interceptor refuses a call because this server is overloaded. A `ClusterClient`
    /// sends the call to another server.
    pub fn overloaded(message: impl Into<Cow<'static, str>>) -> Self {
        Self::new(ErrorKind::Overloaded, Executed::No, message)
    }

    pub(crate) fn new(kind: ErrorKind, executed: Executed, message: impl Into<Cow<'static, str>>) -> Self {
        Self {
            inner: Box::new(Inner {
                kind,
                executed,
                class: None,
                late_refusal: None,
                invalid_argument: None,
                method: None,
                peer: None,
                message: message.into(),
                body: Bytes::new(),
                source: None,
                io_kind: None,
                refused: false,
                is_behind_director: false,
                is_abandoned: false,
                is_of_requests: false,
                has_target: false,
                explained: false,
                response: None,
                ended_by: EndedBy::default(),
                handler_cause: None,
            }),
        }
    }

    /// Creates the error for a value that its type has refused.
    pub(crate) fn of_invalid_argument(invalid: InvalidArgument) -> Self {
        let mut error = Self::new(ErrorKind::Serialization, Executed::No, invalid.to_string());
        error.inner.invalid_argument = Some(invalid);
        error
    }

    /// Creates an error for a channel that is implemented in another crate.
    #[doc(hidden)]
    pub fn of_channel(kind: ErrorKind, executed: Executed, message: impl Into<Cow<'static, str>>) -> Self {
        Self::new(kind, executed, message)
    }

    /// Adds the cause, whose text follows the message.
    pub(crate) fn with_source(mut self, source: impl Error + Send + Sync + 'static) -> Self {
        let any: &dyn Any = &source;
        let of_io = any.downcast_ref().map(io::Error::kind);
        self.inner.io_kind = of_io.or_else(|| any.downcast_ref().and_then(Self::io_kind));
        self.inner.source = Some(Arc::new(source));
        self
    }

    /// Sets the kind of an IO error that the message already describes.
    pub(crate) fn with_io_kind(mut self, kind: impl Into<Option<io::ErrorKind>>) -> Self {
        self.inner.io_kind = kind.into();
        self
    }

    /// Returns whether this error was caused by an `E`.
    #[cfg(feature = "tcp")]
    pub(crate) fn has_source<E: Error + 'static>(&self) -> bool {
        self.inner.source.as_deref().is_some_and(|source| source.is::<E>())
    }

    /// Marks the error as a [refusal](Self::is_refusal).
    pub(crate) fn by_refusal(mut self) -> Self {
        self.inner.refused = true;
        self
    }

    /// Returns whether an attempt to connect failed immediately, for a reason that may be temporary: the server refused
    /// or closed the connection, nothing listens on the port, there is no route, or the host name has no address.
    #[doc(hidden)]
    pub fn is_refusal(&self) -> bool {
        self.inner.refused
    }

    /// Returns whether a director has reported this error about its workers. It says nothing about the director itself,
    /// or about the connection to it.
    #[doc(hidden)]
    pub fn is_behind_director(&self) -> bool {
        self.inner.is_behind_director
    }

    /// Marks the error as that of a call that keeps losing its server.
    #[doc(hidden)]
    #[must_use]
    pub fn abandoned(mut self) -> Self {
        self.inner.is_abandoned = true;
        self.inner.message = format!("{ABANDONED} ({})", self.inner.message).into();
        self
    }

    /// Returns whether the call has lost several servers, so that no client, director or gateway may repeat it.
    #[doc(hidden)]
    pub fn is_abandoned(&self) -> bool {
        self.inner.is_abandoned
    }

    /// Marks the error as the end of a handler's stream of requests.
    pub(crate) fn of_requests(mut self) -> Self {
        self.inner.is_of_requests = true;
        self
    }

    pub(crate) fn is_of_requests(&self) -> bool {
        self.inner.is_of_requests
    }

    /// Records that this error was caused by the connection or the server, not by an interceptor.
    pub(crate) fn by_server(mut self) -> Self {
        self.inner.ended_by = EndedBy::Server;
        self
    }

    /// Records that this error was caused by an interceptor, unless it was caused by the connection or the server.
    pub(crate) fn after_interceptors(mut self) -> Self {
        self.inner.ended_by = match self.inner.ended_by {
            EndedBy::Server => EndedBy::Unknown,
            EndedBy::Unknown | EndedBy::Interceptor => EndedBy::Interceptor,
        };
        self
    }

    /// Returns whether this error was caused by an interceptor. A retry would then fail in the same way.
    #[doc(hidden)]
    pub fn is_by_interceptor(&self) -> bool {
        self.inner.ended_by == EndedBy::Interceptor
    }

    /// Returns whether another call of the same stream has taken over the slot of this one.
    #[doc(hidden)]
    pub fn is_superseded(&self) -> bool {
        self.kind() == ErrorKind::Connection && self.details() == crate::wire::proto::SUPERSEDED
    }

    /// Returns whether a director has refused a call because the named worker is not connected to it.
    #[doc(hidden)]
    pub fn is_misdirected(&self) -> bool {
        self.kind() == ErrorKind::NoWorker && self.details() == crate::wire::MISDIRECTED
    }

    /// Returns whether the server has refused a unary call that it would let wait for memory.
    pub(crate) fn is_budget_full(&self) -> bool {
        self.kind() == ErrorKind::Overloaded
            && self.details() == crate::wire::proto::BUDGET_FULL
            && !self.is_by_interceptor()
    }

    #[doc(hidden)]
    #[must_use]
    pub fn with_executed(mut self, executed: Executed) -> Self {
        self.inner.executed = executed;
        self
    }

    /// Sets the [worker](Self::worker) unless `peer` is `None`.
    #[doc(hidden)]
    #[must_use]
    pub fn at_peer(mut self, peer: Option<Arc<str>>) -> Self {
        if peer.is_some() {
            self.inner.peer = peer;
        }
        self
    }

    /// Sets the [method](Self::method).
    #[doc(hidden)]
    #[must_use]
    pub fn in_call(mut self, method: impl Into<Cow<'static, str>>) -> Self {
        // Some callers do not know the name and pass an empty one, such as the interceptors of JSON calls.
        self.inner.method = Some(method.into()).filter(|method| !method.is_empty()).or(self.inner.method);
        self
    }

    /// Prepends `target` to the message.
    pub(crate) fn at(mut self, target: impl fmt::Display) -> Self {
        self.inner.message = format!("{target}: {}", self.inner.message).into();
        self.inner.has_target = true;
        self
    }

    /// Appends `text` to the message.
    pub(crate) fn followed_by(mut self, text: impl fmt::Display) -> Self {
        self.inner.message = format!("{}{text}", self.inner.message).into();
        self
    }

    /// Prepends a description of how the call spent its time to the message of a missed deadline, unless it already
    /// contains one.
    pub(crate) fn explained(mut self, time_spent: impl fmt::Display) -> Self {
        if std::mem::replace(&mut self.inner.explained, true) { self } else { self.at(time_spent) }
    }

    /// Creates the error for a response with this status. `detail` is the server's message, or the handler's error.
    pub(crate) fn from_status(status: Status, detail: Bytes) -> Self {
        use ErrorKind as Kind;
        if let Status::Application(class) = status {
            let mut error = Self::application(detail);
            error.inner.class = class;
            return error;
        }
        let description = str::from_utf8(&detail).map(printable).unwrap_or_default();
        if status == Status::MalformedRequest
            && let Some(invalid) = InvalidArgument::from_description(&description)
        {
            return Self::of_invalid_argument(invalid);
        }
        let executed = executed_by(status);
        let (kind, message) = match status {
            Status::Forwarded(_) => {
                let mut error = match status.is_no_worker() {
                    true => {
                        Self::new(Kind::NoWorker, executed, format!("the director refused the call ({description})"))
                    }
                    false => Self::from_status(status.plain(), detail).with_executed(executed),
                };
                if status.is_no_worker() && description == crate::wire::MISDIRECTED {
                    error.inner.body = Bytes::from_static(crate::wire::MISDIRECTED.as_bytes());
                }
                error.inner.is_behind_director = status.is_of_worker();
                error.inner.is_abandoned = status.is_abandoned();
                return error;
            }
            Status::Ok | Status::Application(_) => (Kind::Protocol, "the response contains no error"),
            Status::UnknownMethod if detail.starts_with(INCOMPATIBLE_VERSION.as_bytes()) => {
                return Self::new(Kind::UnknownMethod, executed, description);
            }
            Status::UnknownMethod => (
                Kind::UnknownMethod,
                "the server has no such method: check that it provides this version of the service",
            ),
            Status::Overloaded if detail.is_empty() => (
                Kind::Overloaded,
                "the server is at its limit of calls or memory: retry later, or use another server (see its \
                 `with_max_concurrent_calls` and `with_max_unary_calls_per_connection`)",
            ),
            // The description names the limit.
            Status::Overloaded => {
                (Kind::Overloaded, "the server is at its limit of calls or memory: retry later, or use another server")
            }
            Status::Draining => (Kind::Draining, "the server is shutting down: use another server"),
            Status::Unauthenticated => (Kind::Unauthenticated, "the server does not accept the caller's credentials"),
            Status::PermissionDenied => (Kind::PermissionDenied, "the server does not permit this call"),
            Status::ResourceExhausted => {
                (Kind::ResourceExhausted, "the caller has exceeded its quota or rate limit: retry later")
            }
            // The description names the limit, which may be that of the server's memory.
            Status::RequestTooLarge if !detail.is_empty() => {
                (Kind::MessageTooLarge, "the request is too large for the server")
            }
            Status::RequestTooLarge => (
                Kind::MessageTooLarge,
                "the request exceeds the server's maximum message size: increase it with `with_max_message_size`",
            ),
            // The description names the cause.
            Status::MalformedRequest => (Kind::Serialization, "the server refused the request"),
            Status::Expired => (Kind::DeadlineExceeded, "the deadline had passed before the handler started"),
            Status::Unsupported => {
                (Kind::Protocol, "the call requires a feature that the server does not support: update the server")
            }
            Status::CancelledBeforeStart => (Kind::Cancelled, "the call was cancelled before its handler ran"),
            Status::Internal => (Kind::Internal, "the handler failed: see the log of the server"),
            Status::RefusedLate(_) => (Kind::Internal, "the server refused the call after its handler had started"),
            Status::Cancelled => (Kind::Cancelled, "the call was cancelled and its handler stopped"),
            Status::DeadlineExceeded => (Kind::DeadlineExceeded, "the deadline passed and the handler was stopped"),
            Status::ResponseTooLarge => (
                Kind::MessageTooLarge,
                "the response exceeds the maximum message size: increase it with `with_max_message_size` on both sides",
            ),
            Status::Stopped => (Kind::Connection, "the server stopped before the handler had finished"),
            Status::ResponseDiscarded => (
                Kind::Overloaded,
                "the server discarded the response because its buffer for this client is full: read responses faster, or make \
                 fewer concurrent calls",
            ),
            Status::LoginEnded => (Kind::Unauthenticated, "the login has ended during the call: log in again"),
            Status::UnknownRefusal(_) => {
                (Kind::Protocol, "the server refused the call with an unknown status: update the client")
            }
            Status::UnknownFailure(_) => (Kind::Protocol, "the call failed with an unknown status: update the client"),
        };
        let mut error = match description.is_empty() {
            true => Self::new(kind, executed, message),
            false => Self::new(kind, executed, format!("{message} ({description})")),
        };
        let is_data = match status {
            Status::Stopped => detail == crate::wire::proto::SUPERSEDED,
            Status::Overloaded => detail == crate::wire::proto::BUDGET_FULL,
            Status::MalformedRequest => true,
            Status::RefusedLate(refusal) => refusal == Status::MalformedRequest.byte(),
            _ => kind == Kind::DeadlineExceeded,
        };
        if is_data {
            error.inner.body = detail;
        }
        if let Status::RefusedLate(byte) = status {
            let refusal = LATE_REFUSALS.iter().find(|(_, status)| status.byte() == byte);
            error.inner.late_refusal = refusal.map(|(kind, _)| *kind);
        }
        error
    }

    /// Creates the error for a response. [`RpcError::try_into_response`] converts it back to the same response.
    pub(crate) fn from_response(status: Status, message: Bytes) -> Self {
        let mut error = Self::from_status(status, message.clone());
        error.inner.response = Some((status, message));
        error
    }

    /// Returns the status and message of the response that the error was created from, or the error itself if it was
    /// not created from a response.
    pub(crate) fn try_into_response(mut self) -> Result<(Status, Bytes), Self> {
        match self.inner.response.take() {
            Some(response) => Ok(response),
            None if self.inner.kind == ErrorKind::Application => {
                Ok((Status::Application(self.inner.class), self.inner.body))
            }
            None => Err(self),
        }
    }

    /// Replaces [`Executed::No`] with `executed`, for a call that had already made more progress than this error
    /// indicates.
    pub(crate) fn at_least(self, executed: Executed) -> Self {
        if self.executed() == Executed::No { self.with_executed(executed) } else { self }
    }

    /// Creates the error for a request that is not sent because the server would refuse it.
    pub(crate) fn request_too_large(length: impl fmt::Display, bytes_max: usize) -> Self {
        let message = format!(
            "the request has {length} bytes, but the maximum is {bytes_max}: increase it with `with_max_message_size` on \
             both sides"
        );
        Self::new(ErrorKind::MessageTooLarge, Executed::No, message)
    }

    /// Creates the error for a received message that exceeds `bytes_max`.
    pub(crate) fn message_too_large(bytes_max: usize) -> Self {
        let message =
            format!("the message exceeds the maximum of {bytes_max} bytes: increase it with `with_max_message_size`");
        Self::new(ErrorKind::MessageTooLarge, Executed::Maybe, message)
    }

    /// Returns the server's report on how the time was spent, if the error is an [`ErrorKind::DeadlineExceeded`] from
    /// the server, or its reason for refusing a malformed request. The error's message also contains them.
    pub(crate) fn details(&self) -> &Bytes {
        &self.inner.body
    }

    pub(crate) fn into_body(self) -> Bytes {
        self.inner.body
    }
}

/// Returns whether the handler of a call that ended with `status` has run.
pub(crate) fn executed_by(status: Status) -> Executed {
    match status.has_run() {
        Some(true) => Executed::Yes,
        Some(false) => Executed::No,
        None => Executed::Maybe,
    }
}

impl RpcError {
    /// Returns whether the error is that of a call or a connection, and so no refusal that this server has made.
    pub(crate) fn is_of_another_server(&self) -> bool {
        self.method().is_some() || self.inner.has_target
    }

    /// Returns the text of a refusal for the client of a gateway, who must not learn of workers and addresses.
    #[doc(hidden)]
    pub fn refusal_text(&self) -> String {
        match &self.inner.source {
            _ if self.inner.has_target => "the server has refused the connection of the gateway".to_owned(),
            Some(source) => format!("{}: {source}", self.message()),
            None => self.message().to_owned(),
        }
    }

    /// Returns the message without the method, the worker and the source.
    #[doc(hidden)]
    pub fn message(&self) -> &str {
        &self.inner.message
    }
}

impl fmt::Display for RpcError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(method) = self.method() {
            write!(f, "{method}: ")?;
        }
        if let Some(worker) = self.worker() {
            write!(f, "at {worker}: ")?;
        }
        f.write_str(&self.inner.message)?;
        match &self.inner.source {
            Some(source) => write!(f, ": {source}"),
            None => Ok(()),
        }
    }
}

/// Two errors are equal if they have the same text and their accessors agree, except for
/// [`handler_cause`](RpcError::handler_cause). Texts can contain times and addresses, so tests usually compare the
/// [`kind`](RpcError::kind).
impl PartialEq for RpcError {
    fn eq(&self, other: &Self) -> bool {
        let codes =
            |error: &Self| (error.kind(), error.executed(), error.class(), error.late_refusal(), error.io_kind());
        let source = |error: &Self| error.inner.source.as_ref().map(ToString::to_string);
        codes(self) == codes(other)
            && (self.method(), self.worker(), self.message()) == (other.method(), other.worker(), other.message())
            && (self.body(), self.invalid_argument()) == (other.body(), other.invalid_argument())
            && source(self) == source(other)
    }
}

impl Eq for RpcError {}

impl fmt::Debug for RpcError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RpcError")
            .field("kind", &self.inner.kind)
            .field("executed", &self.inner.executed)
            .field("class", &self.inner.class)
            .field("method", &self.inner.method)
            .field("peer", &self.inner.peer)
            .field("message", &self.inner.message)
            .field("source", &self.inner.source)
            .finish_non_exhaustive()
    }
}

// `source()` returns `None`, because the error's message already contains the message of its source.
impl Error for RpcError {}

/// The start of the description with which a client refuses a method that its server has, but in another version.
pub(crate) const INCOMPATIBLE_VERSION: &str = "the server has an incompatible version of the method";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn status_codes_tell_whether_the_handler_ran() {
        for byte in 0x10..=0x1f {
            let error = RpcError::from_status(Status::from_byte(byte), Bytes::new());
            assert_eq!(error.executed(), Executed::No, "{error}");
        }
        for byte in 0x20..=0x2f {
            let error = RpcError::from_status(Status::from_byte(byte), Bytes::new());
            assert_eq!(error.executed(), Executed::Yes, "{error}");
        }
        for byte in (0x02..=0x0f).chain(0x30..=0xff) {
            let error = RpcError::from_status(Status::from_byte(byte), Bytes::new());
            assert_eq!(
                (error.kind(), error.executed()),
                (ErrorKind::Protocol, Executed::Maybe),
                "{byte:#04x}: {error}"
            );
        }
    }

    #[test]
    fn an_error_contains_the_method_and_the_message_of_the_server() {
        let error = RpcError::from_status(Status::UnknownMethod, Bytes::from_static(b"method id 7"));
        let text = error.in_call("Greeting.wave").to_string();
        assert!(text.starts_with("Greeting.wave: the server has no such method"), "{text}");
        assert!(text.ends_with("(method id 7)"), "{text}");
    }

    #[test]
    fn an_error_has_the_size_of_a_pointer() {
        assert_eq!(size_of::<RpcError>(), size_of::<usize>());
    }
}
