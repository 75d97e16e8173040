//! Counts the failed attempts of a call, and tells whether one of them may have run.

use super::{Response, Verdict, retry::resumes};
use crate::{ErrorKind, Executed, RpcError};

/// The failed attempts of one call.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, Default)]
pub struct FailedAttempts {
    /// The number of attempts whose handler may have run.
    unanswered: u32,
    /// The number of retries that [`FailedAttempts::permit`] has permitted.
    retries: u32,
    /// The number of attempts whose server was lost while their handler may have run.
    losses: u32,
}

impl FailedAttempts {
    /// Records a failed attempt. `executed` tells whether its handler may have run.
    pub fn record(&mut self, executed: Executed) {
        self.unanswered += u32::from(executed != Executed::No);
    }

    /// Counts `error` if it means that the server was lost while the handler may have run.
    pub fn count_loss(&mut self, error: &RpcError) {
        self.losses += u32::from(error.is_loss());
    }

    /// Counts an attempt that still runs on a silent server as lost.
    pub(crate) fn count_silence(&mut self) {
        self.losses += 1;
    }

    /// Stops blaming the call for its losses so far.
    pub(crate) fn forget_losses(&mut self) {
        self.losses = 0;
    }

    /// Returns the number of servers that the call has lost.
    pub fn losses(&self) -> u32 {
        self.losses
    }

    /// Returns whether no attempt may have run.
    pub(crate) fn is_empty(&self) -> bool {
        self.unanswered == 0
    }

    /// Returns whether a client with one server may follow `verdict`, and counts the retry.
    ///
    /// A call is resent until its deadline, because each time needs a new connection, and the backoff limits how often
    /// connections are opened. Retries are limited, because a request that crashes its server must not do so forever.
    pub(crate) fn permit(&mut self, verdict: Verdict) -> bool {
        match verdict {
            Verdict::Resend => true,
            Verdict::Retry if self.retries < RETRIES_MAX => {
                self.retries += 1;
                true
            }
            Verdict::Retry | Verdict::Fail => false,
        }
    }

    /// Returns the error of the whole call, given the error of its last attempt.
    ///
    /// If an earlier attempt may have run the handler, the result is never [`Executed::No`].
    /// After several losses, no earlier hop may repeat the call, because each repetition would get new attempts here.
    pub fn final_error(&self, last: RpcError) -> RpcError {
        let error = if self.unanswered > 0 { last.at_least(Executed::Maybe) } else { last };
        if self.losses > 1 && resumes(&error) && error.kind() != ErrorKind::Application {
            error.abandoned()
        } else {
            error
        }
    }

    /// Returns the result of the whole call, given the response to its last attempt. If the server has refused that
    /// attempt, but an earlier one may have run, returns an error with [`Executed::Maybe`].
    #[inline]
    pub(crate) fn final_response(&self, last: Response) -> Result<Response, RpcError> {
        if self.unanswered > 0
            && let Some(refusal) = last.error().filter(|error| error.executed() == Executed::No)
        {
            return Err(self.final_error(refusal));
        }
        Ok(last)
    }
}

/// The maximum number of retries of a call.
const RETRIES_MAX: u32 = 2;

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::proto::Status;

    fn lost(executed: Executed) -> RpcError {
        RpcError::new(ErrorKind::Connection, executed, "lost")
    }

    fn retries(attempts: &mut FailedAttempts, executed: Executed, idempotent: bool) -> bool {
        attempts.record(executed);
        attempts.permit(Verdict::of(&lost(executed), idempotent))
    }

    #[test]
    fn a_refusal_after_a_lost_attempt_reports_that_the_call_may_have_run() {
        let refusal = || Response::of(Status::Expired, Bytes::new());
        let mut attempts = FailedAttempts::default();
        assert!(attempts.final_response(refusal()).is_ok(), "the caller decodes the error");
        attempts.record(Executed::Maybe);
        let error = attempts.final_response(refusal()).expect_err("an earlier attempt may have run");
        assert_eq!((error.kind(), error.executed()), (ErrorKind::DeadlineExceeded, Executed::Maybe));
        assert!(attempts.final_response(Response::of(Status::Ok, Bytes::new())).is_ok());
    }

    #[test]
    fn does_not_limit_the_retries_of_calls_that_never_ran() {
        let mut attempts = FailedAttempts::default();
        for _ in 0..100 {
            assert!(retries(&mut attempts, Executed::No, false));
        }
        assert_eq!(attempts.final_error(lost(Executed::No)).executed(), Executed::No);
    }

    #[test]
    fn calls_that_may_have_run_are_retried_only_if_idempotent_and_at_most_twice() {
        for executed in [Executed::Maybe, Executed::Yes] {
            assert!(!retries(&mut FailedAttempts::default(), executed, false));
            let mut attempts = FailedAttempts::default();
            let sent = (0..10).take_while(|_| retries(&mut attempts, executed, true)).count();
            assert_eq!(sent, RETRIES_MAX as usize);
        }
    }

    #[test]
    fn an_unsent_last_attempt_does_not_hide_that_an_earlier_one_may_have_run() {
        let mut attempts = FailedAttempts::default();
        assert!(retries(&mut attempts, Executed::Maybe, true));
        assert!(retries(&mut attempts, Executed::No, true));
        assert_eq!(attempts.final_error(lost(Executed::No)).executed(), Executed::Maybe);
    }
}
