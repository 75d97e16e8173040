//! Hooks for metrics and logs about attempts and workers.

use std::time::Duration;

use rpcnet::{ErrorKind, Executed, RpcError};

use crate::{
    NodeId,
    balance::{CallKind, CallOutcome, Worker},
    membership::Time,
};

/// Observes the attempts and workers of a [`ClusterClient`](crate::ClusterClient), for metrics, logs or a dashboard.
///
/// The methods are called synchronously while calls are processed, so they must return quickly. The default
/// implementations do nothing.
///
/// ```
/// use std::sync::atomic::{AtomicU64, Ordering};
/// use rpcnet_cluster::{AttemptEvent, ClientObserver};
///
/// #[derive(Default)]
/// struct Retries(AtomicU64);
///
/// impl ClientObserver for Retries {
///     fn on_attempt(&self, attempt: &AttemptEvent<'_>) {
///         if attempt.number > 1 {
///             self.0.fetch_add(1, Ordering::Relaxed);
///         }
///     }
/// }
/// ```
pub trait ClientObserver: Send + Sync + 'static {
    /// Called when an attempt of a call has ended.
    fn on_attempt(&self, attempt: &AttemptEvent<'_>) {
        let _ = attempt;
    }

    /// Called when the state of a worker has changed.
    fn on_worker(&self, event: &WorkerEvent<'_>) {
        let _ = event;
    }
}

/// One attempt of a call.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct AttemptEvent<'a> {
    /// The method's name on the wire.
    pub method: &'a str,
    /// The worker that the attempt was sent to.
    pub worker: &'a NodeId,
    /// The number of the attempt within the call, starting at 1.
    pub number: u32,
    /// Whether this is a hedged attempt, sent because the previous one was slow.
    pub hedge: bool,
    /// The time until the response or failure. For a stream, the time until the handler began to respond.
    pub elapsed: Duration,
    /// The result of the attempt.
    pub result: AttemptResult<'a>,
    /// The class of the handler's error, if it has one.
    pub error_class: Option<rpcnet::ErrorClass>,
}

/// The result of an attempt.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum AttemptResult<'a> {
    /// The handler responded, possibly with an application error.
    Responded,
    /// The attempt failed. The call is retried if that is safe.
    Failed(&'a RpcError),
    /// Another attempt was faster, or the caller cancelled the call.
    Cancelled,
}

impl AttemptResult<'_> {
    /// Returns whether the attempt missed its deadline for a reason of its own: most calls would have missed it, or the
    /// worker has answered a later call.
    pub(super) fn was_late_by_itself(&self, worker: &Worker, began: Time, now: Time) -> bool {
        matches!(self, Self::Failed(error) if error.kind() == ErrorKind::DeadlineExceeded)
            && (was_shorter_than_most(worker, began, now) || worker.stats().has_overtaken(began, now))
    }

    /// Passes the outcome to the worker's breaker for such calls.
    #[inline]
    pub(super) fn record_for_method(
        &self,
        worker: &Worker,
        kind: CallKind,
        began: Time,
        now: Time,
        outcome: CallOutcome,
    ) {
        let stats = worker.stats();
        // A caller with a timer of its own cancels a call that hangs.
        let has_hung = || !was_shorter_than_most(worker, began, now) && stats.has_overtaken(began, now);
        match outcome {
            _ if self.is_by_interceptor() => {}
            CallOutcome::Success | CallOutcome::ErrorResponse => stats.methods.on_success(kind, began, now),
            CallOutcome::Failure => stats.methods.on_failure(kind, began, now),
            CallOutcome::Cancelled if has_hung() => stats.methods.on_failure(kind, began, now),
            CallOutcome::Cancelled | CallOutcome::Overloaded => {}
        }
    }

    /// Returns whether one of the client's interceptors ended the attempt before it was sent, or after the worker had
    /// responded.
    pub(super) fn is_by_interceptor(&self) -> bool {
        matches!(self, Self::Failed(error) if error.is_by_interceptor() && error.executed() != Executed::Maybe)
    }
}

fn was_shorter_than_most(worker: &Worker, began: Time, now: Time) -> bool {
    (now.since(began).as_micros() as f32) < worker.stats().pool.median.get()
}

/// A change of a worker's state.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum WorkerEvent<'a> {
    /// The worker is connected and receives calls from now on.
    #[non_exhaustive]
    Connected {
        /// The worker.
        worker: &'a NodeId,
    },
    /// The connection was lost, or the worker is silent or draining, no longer matches any filter, or is no longer in
    /// the subset. It receives no new calls until it is connected again.
    #[non_exhaustive]
    Disconnected {
        /// The worker.
        worker: &'a NodeId,
    },
    /// An attempt to connect to the worker failed. Further attempts will follow.
    #[non_exhaustive]
    Unreachable {
        /// The worker.
        worker: &'a NodeId,
        /// The reason.
        error: &'a RpcError,
    },
    /// The source has removed the worker, because it left or failed.
    #[non_exhaustive]
    Removed {
        /// The worker.
        worker: &'a NodeId,
    },
    /// Too many calls to the worker have failed although it is connected, so it receives no calls for a while.
    #[non_exhaustive]
    Ejected {
        /// The worker.
        worker: &'a NodeId,
    },
}
