//! Converts errors to the status that a client gets.

use base64::Engine;
use connectrpc::{ConnectError, ErrorCode, ErrorDetail};
use hyper::header::HeaderValue;
use rpcnet::{
    __internal::{
        channel::{ABANDONED, without_values},
        timing::LogLimit,
    },
    ErrorKind, Executed, RpcError,
};
use rpcnet_gateway::Exhausted;
use rpcnet_protobuf::{BoundMethod, TranscodeError};

use crate::{Code, metadata::BASE64};

/// Adds the trailer that tells whether the handler has run.
pub(crate) fn with_executed(mut error: ConnectError, executed: Executed) -> ConnectError {
    let value = match executed {
        Executed::No => "no",
        Executed::Yes => "yes",
        _ => "maybe",
    };
    error.trailers_mut().insert("rpcnet-executed", HeaderValue::from_static(value));
    error
}

/// Marks an error that has kept the call from starting.
pub(crate) fn refused(error: impl Into<ConnectError>) -> ConnectError {
    with_executed(error.into(), Executed::No)
}

pub(crate) fn stopped(executed: Executed) -> ConnectError {
    with_executed(ConnectError::unavailable("the server is shutting down"), executed)
}

pub(crate) fn of_request(error: TranscodeError) -> ConnectError {
    let message = format!("cannot read the request: {error}{}", setting_for(&error));
    match error.is_too_large() {
        true => exhausted("gRPC request refused; see `with_max_memory_for_messages`", &message),
        false => status(ErrorCode::InvalidArgument, &message),
    }
}

fn setting_for(error: &TranscodeError) -> &'static str {
    if error.is_too_deep() { "; see the gateway's `with_max_depth`" } else { "" }
}

/// Refuses a request for its size. It is logged, because clients such as exporters drop their data in silence.
pub(crate) fn too_large(message: &str) -> ConnectError {
    exhausted("gRPC request refused; see `with_max_request_size`", message)
}

pub(crate) fn no_memory(_: Exhausted) -> ConnectError {
    let message = "the gateway has no memory left for this client: make fewer or smaller calls";
    exhausted("gRPC call failed; see `with_max_memory_for_messages`", message)
}

/// Ends an upload whose unread data has blocked its connection.
pub(crate) fn evicted() -> ConnectError {
    with_executed(status(ErrorCode::ResourceExhausted, EVICTED), Executed::Maybe)
}

pub(crate) fn log_eviction() {
    log_exhaustion("gRPC upload cancelled", EVICTED);
}

/// Reports that the memory no longer keeps waiting uploads out of the window of another HTTP server.
pub(crate) fn log_blocked_by_uploads() {
    let advice = "the gateway has no memory left for uploads whose handlers do not read. Raise its \
                  `with_max_memory_for_messages`, or the HTTP/2 connection window of the server around it \
                  (`initial_connection_window_size`) to the sum of their stream windows, or use the gateway's `start`";
    log_exhaustion("gRPC requests may wait behind unread uploads", advice);
}

const EVICTED: &str = "the gateway has no memory left for uploads whose handlers do not read: start fewer at once, or \
                       raise its `with_max_memory_for_messages`";

fn exhausted(problem: &'static str, message: &str) -> ConnectError {
    log_exhaustion(problem, message);
    status(ErrorCode::ResourceExhausted, message)
}

fn log_exhaustion(problem: &'static str, message: &str) {
    static LOG: LogLimit = LogLimit::new();
    if let Some(suppressed) = LOG.next_line(problem) {
        tracing::warn!(suppressed, "{problem}: {message}");
    }
}

pub(crate) fn of_response(method: &BoundMethod, error: &TranscodeError) -> ConnectError {
    static LOG: LogLimit = LogLimit::new();
    let problem = match error.is_too_deep() || error.is_too_large() {
        true => "cannot write the response",
        false => "the response does not fit the .proto file",
    };
    let setting = setting_for(error);
    if let Some(suppressed) = LOG.next_line(problem) {
        tracing::error!(method = method.name(), suppressed, "{problem}: {error}{setting}");
    }
    status(ErrorCode::Internal, &format!("{problem}: see the log of the gateway{setting}"))
}

pub(crate) fn of_call(method: &BoundMethod, error: &RpcError) -> ConnectError {
    if error.kind() == ErrorKind::Application {
        return with_executed(of_handler(method, error), error.executed());
    }
    of_channel(error)
}

/// Converts an error that is not a handler's own.
pub(crate) fn of_channel(error: &RpcError) -> ConnectError {
    tracing::debug!(error = %without_values(error), "a call for a gRPC client failed");
    let refusal = error.refusal_text();
    let (code, message) = describe(error, &refusal);
    if error.kind() == ErrorKind::MessageTooLarge {
        let problem = "gRPC call failed; see the server's `with_max_message_size`";
        return with_executed(exhausted(problem, message), error.executed());
    }
    with_executed(status(code, message), error.executed())
}

fn of_handler(method: &BoundMethod, error: &RpcError) -> ConnectError {
    let typed = method.error(error.body());
    let chosen = typed.code.and_then(|code| ErrorCode::from_grpc_code(code.into()));
    let of_class = || ErrorCode::from_grpc_code(Code::of_class(error.class()) as u32);
    let mut status = status(chosen.or_else(of_class).unwrap_or(ErrorCode::Unknown), &typed.message);
    match typed.detail {
        Some((_, value)) if value.len() > DETAIL_BYTES_MAX => {
            status.trailers_mut().insert("rpcnet-omitted-detail-bytes", value.len().into());
        }
        Some((type_url, value)) => {
            status.details.push(ErrorDetail { type_url, value: Some(BASE64.encode(value)), debug: None });
        }
        None => {}
    }
    status
}

/// Returns the code and the message. Only refusals keep their own message, because others can name internal addresses.
fn describe<'a>(error: &RpcError, refusal: &'a str) -> (ErrorCode, &'a str) {
    use ErrorKind::{Connection, Draining, Io, NoWorker, Overloaded, Stream, Tls, Truncated};
    let is_refused = error.executed() == Executed::No;
    match error.late_refusal().unwrap_or(error.kind()) {
        // Clients and proxies repeat calls that fail as `Unavailable`.
        _ if error.is_abandoned() => (ErrorCode::Internal, ABANDONED),
        ErrorKind::Unauthenticated => (ErrorCode::Unauthenticated, refusal),
        ErrorKind::PermissionDenied => (ErrorCode::PermissionDenied, refusal),
        ErrorKind::ResourceExhausted | ErrorKind::MessageTooLarge => (ErrorCode::ResourceExhausted, refusal),
        ErrorKind::Serialization if is_refused || error.late_refusal().is_some() => {
            (ErrorCode::InvalidArgument, refusal)
        }
        ErrorKind::UnknownMethod => (ErrorCode::Unimplemented, "the server does not have this method"),
        ErrorKind::DeadlineExceeded => (ErrorCode::DeadlineExceeded, "the deadline has passed"),
        ErrorKind::Cancelled => (ErrorCode::Canceled, "the call was cancelled"),
        Overloaded if !is_refused => {
            (ErrorCode::ResourceExhausted, "the server has no room for the call: read faster, or make fewer calls")
        }
        Overloaded | Draining | NoWorker => (ErrorCode::Unavailable, "the server cannot take the call at the moment"),
        Connection | Io | Stream | Tls | Truncated => {
            (ErrorCode::Unavailable, "the server has stopped or is unreachable")
        }
        _ => (ErrorCode::Internal, "the server could not complete the call"),
    }
}

fn status(code: ErrorCode, message: &str) -> ConnectError {
    // HTTP/2 forbids spaces around the value of a field.
    ConnectError::new(code, message[..message.floor_char_boundary(MESSAGE_BYTES_MAX)].trim_matches(' '))
}

/// The limits in all protocols. [`status_size`](crate::status_size) shortens a message further if gRPC needs it.
const MESSAGE_BYTES_MAX: usize = 1024;
const DETAIL_BYTES_MAX: usize = 2048;
