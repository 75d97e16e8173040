//! Applies the retry table to an attempt, and decides whether the worker has failed. This module performs no IO.

use rpcnet::{
    __internal::channel::{Response, Verdict},
    ErrorClass, ErrorKind, Executed, RpcError,
};

use crate::balance::CallOutcome;

/// How a call continues after an attempt.
#[derive(Debug)]
pub(super) enum Decision {
    /// The call has its response, or an error that would be the same with any worker.
    Done(Result<Response, RpcError>),
    /// The call is sent to another worker. The attempt never reached a handler and does not count as a retry.
    Redispatch(RpcError),
    /// The call is sent to another worker if the retry budget allows it. Otherwise, it ends with the handler's
    /// response if there is one, because that has the metadata.
    Retry(RpcError, Option<Response>),
}

/// Returns the outcome of an attempt for the worker's statistics, and how the call continues.
pub(super) fn decide(result: Result<Response, RpcError>, idempotent: bool) -> (CallOutcome, Decision) {
    let error = match &result {
        Ok(answer) if answer.is_ok() => None,
        Ok(answer) => answer.error(),
        Err(error) => Some(error.clone()),
    };
    let Some(error) = error else { return (CallOutcome::Success, Decision::Done(result)) };
    let outcome = match (&result, error.kind(), error.executed()) {
        // The worker does not support what the call requires.
        (Ok(_), ErrorKind::Protocol, Executed::No) => CallOutcome::ErrorResponse,
        _ => outcome_of(&error),
    };
    let decision = match Verdict::of(&error, idempotent) {
        Verdict::Resend => Decision::Redispatch(error),
        Verdict::Retry if error.kind() == ErrorKind::Application => Decision::Retry(error, result.ok()),
        Verdict::Retry => Decision::Retry(error, None),
        Verdict::Fail => Decision::Done(result),
    };
    (outcome, decision)
}

/// Maps an error to the outcome for the worker's statistics.
pub(super) fn outcome_of(error: &RpcError) -> CallOutcome {
    match error.late_refusal().unwrap_or(error.kind()) {
        // The client itself has ended the attempt, so the worker is not at fault.
        _ if error.is_by_interceptor() => CallOutcome::Cancelled,
        _ if error.is_superseded() => CallOutcome::Cancelled,
        ErrorKind::Overloaded | ErrorKind::Draining => CallOutcome::Overloaded,
        ErrorKind::Application if error.class().is_some_and(ErrorClass::is_server_fault) => CallOutcome::Failure,
        // These errors are caused by the caller or the application, not by a failure of the worker.
        ErrorKind::Application
        | ErrorKind::Cancelled
        | ErrorKind::Configuration
        | ErrorKind::MessageTooLarge
        | ErrorKind::PermissionDenied
        | ErrorKind::ResourceExhausted
        | ErrorKind::Serialization
        | ErrorKind::Unauthenticated
        | ErrorKind::UnknownMethod => CallOutcome::ErrorResponse,
        // The director keeps the statistics of its own workers.
        _ if error.is_behind_director() => CallOutcome::ErrorResponse,
        _ => CallOutcome::Failure,
    }
}

/// Returns whether an error that ends a stream after the response has begun counts as a failure of the worker. A passed
/// deadline does not count, because a stream may last until its deadline.
pub(super) fn is_failure_after_start(error: &RpcError) -> bool {
    error.kind() != ErrorKind::DeadlineExceeded && outcome_of(error) == CallOutcome::Failure
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_errors_of_the_worker_count_as_failures() {
        let outcome_of = |kind| outcome_of(&RpcError::of_channel(kind, Executed::Maybe, "test"));
        assert_eq!(outcome_of(ErrorKind::Serialization), CallOutcome::ErrorResponse);
        assert_eq!(outcome_of(ErrorKind::Unauthenticated), CallOutcome::ErrorResponse);
        assert_eq!(outcome_of(ErrorKind::DeadlineExceeded), CallOutcome::Failure);
        assert_eq!(outcome_of(ErrorKind::Internal), CallOutcome::Failure);
        assert_eq!(outcome_of(ErrorKind::Draining), CallOutcome::Overloaded);
    }

    #[test]
    fn streams_that_last_until_their_deadline_are_not_failures() {
        let fails = |kind| is_failure_after_start(&RpcError::of_channel(kind, Executed::Yes, "test"));
        assert!(!fails(ErrorKind::DeadlineExceeded));
        assert!(fails(ErrorKind::Connection));
        assert!(!fails(ErrorKind::Application));
    }
}
