//! Logs the calls that the queue refuses, or that expire in it.

use tokio::time::Instant;

use super::Waiter;
use crate::{RpcError, log_limit::LogLimit};

static LOG: LogLimit = LogLimit::new();

/// The log of one wait. It checks the deadline when it is dropped, because a busy director stops its handler before the
/// wait returns an error.
pub(super) struct WaitLog<'a> {
    pub(super) route: &'a str,
    pub(super) waiter: &'a Waiter,
}

impl WaitLog<'_> {
    /// Logs the error of a full queue, and returns it.
    pub(super) fn refusal(&self, error: RpcError) -> RpcError {
        if let Some(suppressed) = LOG.next_line("call refused: ") {
            tracing::warn!(method = self.waiter.method, route = self.route, suppressed, "call refused: {error}");
        }
        error
    }
}

impl Drop for WaitLog<'_> {
    fn drop(&mut self) {
        if Instant::now() >= self.waiter.starts_by
            && let Some(suppressed) = LOG.next_line("call expired in the queue")
        {
            let waited = self.waiter.since().elapsed();
            tracing::warn!(
                method = self.waiter.method,
                route = self.route,
                ?waited,
                suppressed,
                "call expired in the queue"
            );
        }
    }
}
