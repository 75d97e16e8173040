//! The retry table of docs/FAILURES.md, which all clients use. This module does no I/O.

use crate::{ErrorClass, ErrorKind, Executed, RpcError};

/// How a call continues after a failed attempt.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The request has reached no handler. It goes to another connection, and the attempt is not counted.
    Resend,
    /// The call goes to another connection if it has attempts left, and a cluster's retry budget allows it.
    Retry,
    /// The caller gets the error.
    Fail,
}

/// The cause of an error, as far as it matters for further calls.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Cause {
    /// The connection or the server was lost.
    Lost,
    /// The certificates of this connection are not trusted.
    Untrusted,
    /// This server speaks another protocol, or has violated it.
    Protocol,
    /// This server lacks the method.
    MissingMethod,
    /// The message could not be decoded. A server with another version may be able to.
    Undecodable,
    /// This server cannot take the call now.
    Busy,
    /// No server can take the call now.
    NotNow,
    /// The login has ended during the call. A new call may have a renewed one.
    LoginEnded,
    /// Another call of the same stream has taken over its slot.
    Superseded,
    /// The call itself is the cause, or an interceptor of the client.
    Permanent,
}

impl Cause {
    fn of(error: &RpcError) -> Self {
        match error.kind() {
            _ if error.is_by_interceptor() || error.is_abandoned() => Self::Permanent,
            _ if error.is_superseded() => Self::Superseded,
            ErrorKind::Connection | ErrorKind::Draining | ErrorKind::Io | ErrorKind::Stream | ErrorKind::Truncated => {
                Self::Lost
            }
            ErrorKind::Tls => Self::Untrusted,
            ErrorKind::Protocol => Self::Protocol,
            ErrorKind::UnknownMethod => Self::MissingMethod,
            ErrorKind::Serialization => Self::Undecodable,
            ErrorKind::Overloaded => Self::Busy,
            // Another director may have the worker.
            ErrorKind::NoWorker if error.is_behind_director() => Self::Busy,
            ErrorKind::Application if error.class() == Some(ErrorClass::Unavailable) => Self::Busy,
            ErrorKind::ResourceExhausted | ErrorKind::NoWorker => Self::NotNow,
            ErrorKind::Unauthenticated if error.executed() == Executed::Yes => Self::LoginEnded,
            _ => Self::Permanent,
        }
    }
}

impl Verdict {
    /// Decides how a call continues after an attempt has failed with `error`.
    pub fn of(error: &RpcError, is_idempotent: bool) -> Self {
        match (Cause::of(error), error.executed()) {
            (Cause::Lost | Cause::Untrusted | Cause::MissingMethod, Executed::No) => Self::Resend,
            (Cause::Protocol | Cause::Undecodable | Cause::Busy, Executed::No) => Self::Retry,
            (Cause::Lost | Cause::Untrusted | Cause::Busy, _) if is_idempotent => Self::Retry,
            (Cause::Protocol, Executed::Maybe) if is_idempotent => Self::Retry,
            _ => Self::Fail,
        }
    }
}

impl RpcError {
    /// Returns whether the server was lost while the handler may have run.
    #[doc(hidden)]
    pub fn is_loss(&self) -> bool {
        Cause::of(self) == Cause::Lost && self.executed() != Executed::No
    }
}

/// Returns whether a resumable stream makes a new call after `error`.
pub(crate) fn resumes(error: &RpcError) -> bool {
    matches!(Cause::of(error), Cause::Lost | Cause::Busy | Cause::NotNow | Cause::LoginEnded | Cause::Superseded)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sys::{cases, error_of};

    #[test]
    fn table_matches_the_shared_cases() {
        for case in cases("retries") {
            let error = error_of(&case);
            let verdict = |is_idempotent| format!("{:?}", Verdict::of(&error, is_idempotent)).to_lowercase();
            assert_eq!(case["plain"], verdict(false), "{case}");
            assert_eq!(case["idempotent"], verdict(true), "{case}");
            assert_eq!(case["resumes"], resumes(&error), "{case}");
        }
    }
}
