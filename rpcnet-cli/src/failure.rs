//! Reports a failed command to people and to scripts.

use std::{
    error::Error,
    fmt,
    io::{self, Write},
    process::ExitCode,
};

use rpcnet::{CallError, ErrorClass, ErrorKind, Executed, RpcError};
use serde::Serialize;
use serde_json::value::RawValue;

use crate::output::{self, Format};

/// The exit codes of `rpcnet call`.
const NOT_RUN: u8 = 3;
const MAY_HAVE_RUN: u8 = 4;
const HAS_RUN: u8 = 5;

/// A call or a connection that has failed.
#[derive(Debug)]
pub(crate) struct Failure {
    kind: ErrorKind,
    executed: Executed,
    class: Option<ErrorClass>,
    message: String,
    /// The error that the handler has returned.
    returned: Option<Box<RawValue>>,
}

impl Failure {
    pub(crate) fn new(kind: ErrorKind, executed: Executed, message: impl Into<String>) -> Self {
        Self { kind, executed, class: None, message: message.into(), returned: None }
    }

    /// Creates the failure of a call. `body` is the body of the error as JSON, if it can be converted.
    pub(crate) fn of_call(error: &RpcError, body: Option<&str>) -> Self {
        let body = body.filter(|_| error.kind() == ErrorKind::Application);
        let returned: Option<Box<RawValue>> = body.and_then(|body| serde_json::from_str(body).ok());
        let message = match &returned {
            Some(returned) => format!("the handler returned an error: {returned}"),
            None => error.to_string(),
        };
        Self { kind: error.kind(), executed: error.executed(), class: error.class(), message, returned }
    }

    /// Creates the failure of a call from a client with raw errors in JSON.
    pub(crate) fn of_json_call(error: &CallError<String>) -> Self {
        match error {
            CallError::Rpc(error) => Self::of_call(error, str::from_utf8(error.body()).ok()),
            CallError::Application(_) => Self::new(error.kind(), error.executed(), error.to_string()),
        }
    }

    /// Creates the failure of a call whose response has arrived, but cannot be converted or printed.
    pub(crate) fn after_response(kind: ErrorKind, error: &dyn Error) -> Self {
        Self::new(kind, Executed::Yes, format!("cannot print the response: {error}"))
    }

    /// Marks an error of a step before the call, such as the request for its description.
    pub(crate) fn before_call(mut error: Box<dyn Error>) -> Box<dyn Error> {
        if let Some(failure) = error.downcast_mut::<Self>() {
            failure.executed = Executed::No;
        }
        error
    }

    /// Returns whether the handler has run, as a word for JSON and as an exit code.
    fn outcome(&self) -> (&'static str, u8) {
        match self.executed {
            Executed::No => ("no", NOT_RUN),
            Executed::Yes => ("yes", HAS_RUN),
            _ => ("maybe", MAY_HAVE_RUN),
        }
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl Error for Failure {}

/// Returns the exit code of `rpcnet call` for this error.
pub(crate) fn exit_code_of_call(error: &(dyn Error + 'static)) -> ExitCode {
    error.downcast_ref::<Failure>().map_or(ExitCode::FAILURE, |failure| failure.outcome().1.into())
}

/// An error as JSON. Only a [`Failure`] has more than a message.
#[derive(Serialize)]
struct Report<'a> {
    kind: Option<&'static str>,
    executed: Option<&'static str>,
    class: Option<ErrorClass>,
    message: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<&'a RawValue>,
}

/// Prints an error to stderr.
pub(crate) fn print(format: Format, error: &(dyn Error + 'static)) -> io::Result<()> {
    let message = error.to_string();
    let failure = error.downcast_ref::<Failure>();
    let text = match format {
        Format::Text => format!("Error: {}", output::printable(&message)),
        Format::Json => serde_json::to_string(&Report {
            kind: failure.map(|failure| failure.kind.as_str()),
            executed: failure.map(|failure| failure.outcome().0),
            class: failure.and_then(|failure| failure.class),
            message: &message,
            error: failure.and_then(|failure| failure.returned.as_deref()),
        })?,
    };
    writeln!(io::stderr(), "{text}")
}
