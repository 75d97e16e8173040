//! Decides whether an error is the failure of a worker. This module performs no IO.

use rpcnet::{ErrorClass, ErrorKind, Executed, RpcError};

use crate::balance::CallOutcome;

/// Maps an error to the outcome for the worker's statistics.
pub(super) fn outcome_of(error: &RpcError) -> CallOutcome {
    match error.late_refusal().unwrap_or(error.kind()) {
        // The client itself has ended the attempt, so the worker is not at fault.
        _ if error.is_by_interceptor() => CallOutcome::Cancelled,
        _ if error.is_superseded() || error.is_misdirected() => CallOutcome::Cancelled,
        ErrorKind::Overloaded | ErrorKind::Draining => CallOutcome::Overloaded,
        // A quick refusal must not attract calls to a director that lacks their worker.
        ErrorKind::NoWorker if error.is_behind_director() => CallOutcome::Overloaded,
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
        // The worker does not support what the call requires, such as JSON.
        ErrorKind::Protocol if error.executed() == Executed::No => CallOutcome::ErrorResponse,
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
        assert_eq!(outcome_of(ErrorKind::Protocol), CallOutcome::Failure);
        let unsupported = RpcError::of_channel(ErrorKind::Protocol, Executed::No, "test");
        assert_eq!(super::outcome_of(&unsupported), CallOutcome::ErrorResponse);
    }

    #[test]
    fn streams_that_last_until_their_deadline_are_not_failures() {
        let fails = |kind| is_failure_after_start(&RpcError::of_channel(kind, Executed::Yes, "test"));
        assert!(!fails(ErrorKind::DeadlineExceeded));
        assert!(fails(ErrorKind::Connection));
        assert!(!fails(ErrorKind::Application));
    }
}
