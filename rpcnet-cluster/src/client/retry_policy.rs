//! Decides after each attempt whether the call is retried, and whether the worker failed. This module performs no IO.

use rpcnet::{__channel::Response, ErrorClass, ErrorKind, Executed, RpcError};

use crate::balance::CallOutcome;

/// How a call continues after an attempt.
#[derive(Debug)]
pub(super) enum Decision {
    /// The call has its response, or an error that would be the same with any worker.
    Done(Result<Response, RpcError>),
    /// The call is sent to another worker. The attempt never reached a handler and does not count as a retry.
    Redispatch(RpcError),
    /// The call is sent to another worker if the retry budget allows it.
    Retry(RpcError),
}

/// Returns the outcome of an attempt for the worker's statistics, and how the call continues.
pub(super) fn decide(result: Result<Response, RpcError>, idempotent: bool) -> (CallOutcome, Decision) {
    match result {
        Ok(answer) if answer.is_ok() => (CallOutcome::Success, Decision::Done(Ok(answer))),
        Ok(answer) => match answer.error() {
            None => (CallOutcome::Success, Decision::Done(Ok(answer))),
            Some(error) => {
                let outcome = outcome_of(&error);
                match (error.kind(), error.executed()) {
                    (ErrorKind::Draining | ErrorKind::UnknownMethod, _) => (outcome, Decision::Redispatch(error)),
                    // If the worker had no room for the response, the handler has run, so only idempotent calls are
                    // retried.
                    (ErrorKind::Overloaded, executed) if idempotent || executed == Executed::No => {
                        (outcome, Decision::Retry(error))
                    }
                    // The worker could not decode the arguments, or does not support what the call requires. A worker
                    // with a different version may be able to handle it. But if the caller is at fault, every worker
                    // rejects the call, so the retry budget must limit these attempts.
                    (ErrorKind::Serialization | ErrorKind::Protocol, Executed::No) => {
                        (CallOutcome::ErrorResponse, Decision::Retry(error))
                    }
                    // The caller decodes the error, since it knows the type of application errors.
                    _ => (outcome, Decision::Done(Ok(answer))),
                }
            }
        },
        Err(error) => {
            let outcome = outcome_of(&error);
            let is_lost = is_lost(error.kind()) && !error.is_by_interceptor();
            let decision = match (error.executed(), is_lost) {
                (_, false) => Decision::Done(Err(error)),
                (Executed::No, true) => Decision::Redispatch(error),
                (Executed::Maybe, true) if idempotent => Decision::Retry(error),
                _ => Decision::Done(Err(error)),
            };
            (outcome, decision)
        }
    }
}

/// How a streaming call continues if it failed before any response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum StreamDecision {
    /// The call fails.
    Fail,
    /// The stream is started at another worker, and this does not count as a retry.
    Redispatch,
    /// The stream is started at another worker if the retry budget allows it.
    Retry,
}

/// Decides how a streaming call continues if it could not be started.
pub(super) fn decide_stream(failure: &RpcError, idempotent: bool) -> StreamDecision {
    match (failure.executed(), failure.kind()) {
        _ if failure.is_by_interceptor() => StreamDecision::Fail,
        (Executed::No, ErrorKind::Connection | ErrorKind::Draining | ErrorKind::UnknownMethod) => {
            StreamDecision::Redispatch
        }
        // As for unary calls: a worker with a different version may be able to decode the arguments.
        (Executed::No, ErrorKind::Serialization) => StreamDecision::Retry,
        _ if idempotent && failure.class() == Some(ErrorClass::Unavailable) => StreamDecision::Retry,
        (Executed::No, kind) if is_lost(kind) => StreamDecision::Retry,
        (Executed::Maybe, kind) if is_lost(kind) && idempotent => StreamDecision::Retry,
        _ => StreamDecision::Fail,
    }
}

/// Maps an error to the outcome for the worker's statistics.
pub(super) fn outcome_of(error: &RpcError) -> CallOutcome {
    match error.kind() {
        // The client itself has ended the attempt, so the worker is not at fault.
        _ if error.is_by_interceptor() => CallOutcome::Cancelled,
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
        _ => CallOutcome::Failure,
    }
}

/// Returns whether an error that ends a stream after the response has begun counts as a failure of the worker. A passed
/// deadline does not count, because a stream may last until its deadline.
pub(super) fn is_failure_after_start(error: &RpcError) -> bool {
    error.kind() != ErrorKind::DeadlineExceeded && outcome_of(error) == CallOutcome::Failure
}

/// Returns whether the connection or the worker caused the error, rather than the call itself.
fn is_lost(kind: ErrorKind) -> bool {
    matches!(
        kind,
        ErrorKind::Connection
            | ErrorKind::Draining
            | ErrorKind::Io
            | ErrorKind::Overloaded
            // A protocol error closes the connection, so all calls on it fail.
            | ErrorKind::Protocol
            | ErrorKind::Stream
            | ErrorKind::Truncated
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(kind: ErrorKind, executed: Executed, idempotent: bool, expected: &str) {
        let (_, decision) = decide(Err(RpcError::of_channel(kind, executed, "test")), idempotent);
        let got = match decision {
            Decision::Done(_) => "done",
            Decision::Redispatch(_) => "redispatch",
            Decision::Retry(_) => "retry",
        };
        assert_eq!(got, expected, "{kind:?} {executed:?} idempotent: {idempotent}");
    }

    #[test]
    fn retries_only_calls_that_never_ran_or_are_idempotent() {
        for idempotent in [false, true] {
            check(ErrorKind::Draining, Executed::No, idempotent, "redispatch");
            // A protocol error closes the connection, so calls that did not cause the error fail too.
            for kind in [ErrorKind::Connection, ErrorKind::Protocol] {
                check(kind, Executed::No, idempotent, "redispatch");
                check(kind, Executed::Maybe, idempotent, if idempotent { "retry" } else { "done" });
                check(kind, Executed::Yes, idempotent, "done");
            }
        }
    }

    #[test]
    fn does_not_retry_errors_caused_by_the_call() {
        for kind in [
            ErrorKind::DeadlineExceeded,
            ErrorKind::MessageTooLarge,
            ErrorKind::UnknownMethod,
            ErrorKind::Serialization,
            ErrorKind::Unauthenticated,
            ErrorKind::PermissionDenied,
            ErrorKind::ResourceExhausted,
        ] {
            check(kind, Executed::No, true, "done");
            check(kind, Executed::Maybe, true, "done");
        }
    }

    #[test]
    fn restarts_only_streams_that_never_ran_or_are_idempotent() {
        let check = |kind, executed, idempotent, expected| {
            let failure = RpcError::of_channel(kind, executed, "test");
            assert_eq!(decide_stream(&failure, idempotent), expected, "{kind:?} {executed:?} {idempotent}");
        };
        for idempotent in [false, true] {
            check(ErrorKind::Draining, Executed::No, idempotent, StreamDecision::Redispatch);
            check(ErrorKind::Connection, Executed::No, idempotent, StreamDecision::Redispatch);
            check(ErrorKind::Overloaded, Executed::No, idempotent, StreamDecision::Retry);
            check(ErrorKind::Stream, Executed::No, idempotent, StreamDecision::Retry);
            check(ErrorKind::UnknownMethod, Executed::No, idempotent, StreamDecision::Redispatch);
            check(ErrorKind::Serialization, Executed::No, idempotent, StreamDecision::Retry);
            check(ErrorKind::Serialization, Executed::Yes, idempotent, StreamDecision::Fail);
            check(ErrorKind::MessageTooLarge, Executed::No, idempotent, StreamDecision::Fail);
            check(ErrorKind::DeadlineExceeded, Executed::Maybe, idempotent, StreamDecision::Fail);
            let if_idempotent = if idempotent { StreamDecision::Retry } else { StreamDecision::Fail };
            for kind in [ErrorKind::Connection, ErrorKind::Stream, ErrorKind::Truncated] {
                check(kind, Executed::Maybe, idempotent, if_idempotent);
                check(kind, Executed::Yes, idempotent, StreamDecision::Fail);
            }
        }
    }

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
