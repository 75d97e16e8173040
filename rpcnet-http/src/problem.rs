//! Converts errors to HTTP responses.

use std::sync::Arc;

use hyper::{
    Response, StatusCode,
    body::Bytes,
    header::{HeaderValue, WWW_AUTHENTICATE},
};
use rpcnet::{
    __internal::{
        channel::{ABANDONED, without_values},
        encoding::NOT_REPRESENTABLE,
    },
    CallError, ErrorClass, ErrorKind, Executed, RpcError,
    errors::InvalidArgument,
};
use rpcnet_gateway::Account;
use serde_json::{json, value::RawValue};

use crate::{
    body,
    routes::{Body, with_body},
};

/// An error response.
#[derive(Debug)]
pub(crate) struct Problem {
    status: StatusCode,
    kind: ErrorKind,
    message: String,
    /// Whether the handler has run.
    executed: Executed,
    /// The error of the handler, as JSON.
    details: Option<String>,
    class: Option<ErrorClass>,
    invalid_argument: Option<Box<InvalidArgument>>,
}

impl Problem {
    /// Returns whether the call keeps losing its server, and must not be repeated.
    pub(crate) fn is_abandoned(&self) -> bool {
        self.message == ABANDONED
    }

    /// Creates the error for a request whose method was not called.
    pub(crate) fn new(status: StatusCode, kind: ErrorKind, message: impl Into<String>) -> Self {
        Self {
            status,
            kind,
            message: message.into(),
            executed: Executed::No,
            details: None,
            class: None,
            invalid_argument: None,
        }
    }

    /// Creates the error for a call whose handler has returned `details`.
    fn of_handler(details: Option<String>, class: Option<ErrorClass>) -> Self {
        let status = match class {
            Some(ErrorClass::Invalid) => StatusCode::BAD_REQUEST,
            Some(ErrorClass::Denied) => StatusCode::FORBIDDEN,
            Some(ErrorClass::NotFound) => StatusCode::NOT_FOUND,
            Some(ErrorClass::Conflict) => StatusCode::CONFLICT,
            Some(ErrorClass::Internal) => StatusCode::INTERNAL_SERVER_ERROR,
            Some(ErrorClass::Unavailable) => StatusCode::SERVICE_UNAVAILABLE,
            _ => StatusCode::UNPROCESSABLE_ENTITY,
        };
        let problem = Self::new(status, ErrorKind::Application, "the handler returned an error");
        Self { executed: Executed::Yes, details, class, ..problem }
    }

    /// Creates the error for a call whose response does not fit into the gateway's memory.
    pub(crate) fn response_discarded() -> Self {
        let message = "the gateway has no memory left for the response";
        Self::new(StatusCode::INTERNAL_SERVER_ERROR, ErrorKind::Overloaded, message).with_executed(Executed::Yes)
    }

    /// Creates the error for a call that a shutdown has cancelled.
    pub(crate) fn stopped(executed: Executed) -> Self {
        let message = "the gateway has stopped before the end of the call";
        Self::new(StatusCode::BAD_GATEWAY, ErrorKind::Draining, message).with_executed(executed)
    }

    pub(crate) fn with_executed(self, executed: Executed) -> Self {
        Self { executed, ..self }
    }

    pub(crate) fn status(&self) -> StatusCode {
        self.status
    }

    pub(crate) fn kind(&self) -> ErrorKind {
        self.kind
    }

    pub(crate) fn into_response(self) -> Response<Body> {
        self.response(self.to_json().into())
    }

    fn response(&self, body: Bytes) -> Response<Body> {
        let mut response = with_body(self.status, "application/json", body);
        if self.status == StatusCode::UNAUTHORIZED {
            response.headers_mut().insert(WWW_AUTHENTICATE, HeaderValue::from_static("Bearer realm=\"rpcnet\""));
        }
        response
    }

    /// Converts the error to a response whose body counts towards the memory limit for responses.
    ///
    /// # Errors
    ///
    /// Returns another error if too little memory is left.
    pub(crate) fn into_counted_response(self, memory: &Arc<Account>) -> Result<Response<Body>, Self> {
        let body = body::counted(self.to_json(), memory).ok_or_else(Self::response_discarded)?;
        Ok(self.response(body))
    }

    /// Returns the body of the response.
    pub(crate) fn to_json(&self) -> String {
        let Self { kind, message, executed, details, .. } = self;
        let executed = match executed {
            Executed::No => "no",
            Executed::Yes => "yes",
            _ => "maybe",
        };
        let mut problem = json!({"kind": kind.as_str(), "message": message, "executed": executed});
        if let Some(class) = self.class {
            problem["class"] = class.as_str().into();
        }
        if let Some(invalid) = &self.invalid_argument {
            problem["field"] = invalid.field().into();
            problem["reason"] = invalid.reason().into();
        }
        let problem = problem.to_string();
        // The details are inserted as text, so that their numbers keep all digits.
        let details = details.as_deref().and_then(|details| RawValue::from_string(details.to_owned()).ok());
        match (problem.strip_suffix('}'), details) {
            (Some(start), Some(details)) => format!("{start},\"details\":{details}}}"),
            _ => problem,
        }
    }
}

impl From<CallError<String>> for Problem {
    fn from(error: CallError<String>) -> Self {
        match error {
            CallError::Application(details) => Self::of_handler(Some(details), None),
            CallError::Rpc(error) if error.kind() == ErrorKind::Application => {
                Self::of_handler(str::from_utf8(error.body()).ok().map(str::to_owned), error.class())
            }
            CallError::Rpc(error) => {
                let (status, message) = describe(&error);
                let method = error.method().map(|method| format!("{method}: ")).unwrap_or_default();
                let message = message.map_or_else(|| method + &error.refusal_text(), str::to_owned);
                tracing::debug!(error = %without_values(&error), "a call for an HTTP client failed");
                let invalid_argument = error.invalid_argument().cloned().map(Box::new);
                Self { executed: error.executed(), invalid_argument, ..Self::new(status, error.kind(), message) }
            }
        }
    }
}

/// Returns the status of a failed call, and a message that replaces the error's text if the caller must not see it.
/// Unless the caller has caused the error, the text can contain addresses, advice for operators, and the names of
/// methods that the handler has called.
fn describe(error: &RpcError) -> (StatusCode, Option<&'static str>) {
    let is_refused = error.executed() == Executed::No;
    match error.kind() {
        // Proxies repeat requests that fail with 502.
        _ if error.is_abandoned() => (StatusCode::INTERNAL_SERVER_ERROR, Some(ABANDONED)),
        ErrorKind::Serialization if is_refused => (StatusCode::BAD_REQUEST, None),
        ErrorKind::MessageTooLarge if is_refused => (StatusCode::PAYLOAD_TOO_LARGE, None),
        ErrorKind::Unauthenticated => (StatusCode::UNAUTHORIZED, None),
        ErrorKind::PermissionDenied => (StatusCode::FORBIDDEN, None),
        ErrorKind::UnknownMethod => (StatusCode::NOT_FOUND, None),
        ErrorKind::ResourceExhausted => (StatusCode::TOO_MANY_REQUESTS, None),
        // Proxies and clients repeat requests that fail with 503, so this status is only used if the method has not
        // run.
        ErrorKind::Overloaded | ErrorKind::Draining | ErrorKind::NoWorker | ErrorKind::Connection if is_refused => {
            (StatusCode::SERVICE_UNAVAILABLE, Some("the server cannot take the call at the moment"))
        }
        ErrorKind::Connection => (StatusCode::BAD_GATEWAY, Some("the connection to the server was lost")),
        ErrorKind::DeadlineExceeded => (StatusCode::GATEWAY_TIMEOUT, Some("the call has taken too long")),
        ErrorKind::Internal if error.to_string().contains(NOT_REPRESENTABLE) => {
            (StatusCode::INTERNAL_SERVER_ERROR, Some(NOT_REPRESENTABLE))
        }
        _ => (StatusCode::INTERNAL_SERVER_ERROR, Some("the server could not complete the call")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn large_errors_of_handlers_count_towards_the_memory_limit_until_they_are_dropped() {
        let memory = Account::for_everyone(100_000);
        let status = |response: &Result<Response<Body>, Problem>| match response {
            Ok(response) => response.status(),
            Err(problem) => problem.status,
        };
        let respond = || {
            let error = CallError::Application(format!("\"{}\"", "a".repeat(90_000)));
            Problem::from(error).into_counted_response(&memory)
        };
        let first = respond();
        assert_eq!(status(&first), StatusCode::UNPROCESSABLE_ENTITY);
        assert_eq!(status(&respond()), StatusCode::INTERNAL_SERVER_ERROR);
        drop(first);
        assert_eq!(status(&respond()), StatusCode::UNPROCESSABLE_ENTITY);
    }
}
