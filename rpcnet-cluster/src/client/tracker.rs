//! Records an attempt in the statistics of its worker, and reports it to the observer.

use std::{borrow::Cow, mem};

use rpcnet::{
    __internal::{
        attempts::Failure,
        channel::{AnyCall, without_values},
    },
    ErrorClass, ErrorKind,
};

use super::{
    channel::ClusterChannel,
    observer::{AttemptEvent, AttemptResult},
    outcomes::outcome_of,
    route::ClusterRoute,
    worker_group::Picked,
};
use crate::{
    balance::{CallKind, CallOutcome, TimedCall},
    membership::Time,
};

/// Tracks an attempt until its response arrives or starts. If it is dropped earlier, it counts as cancelled.
pub(super) struct Tracker<'a> {
    pub(super) channel: Cow<'a, ClusterChannel>,
    pub(super) picked: Picked,
    pub(super) role: Role,
    method: &'a str,
    pub(super) version_id: u64,
    kind: Option<CallKind>,
    number: u32,
    pub(super) began: Time,
    progress: Progress,
}

/// The reason for an attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    /// No other attempt of the call runs.
    Alone,
    /// The other attempts are slow or stalled.
    Beside,
    /// The worker still has the slot of a resumed stream.
    InOwnSlot,
}

enum Progress {
    /// The attempt has not begun, or was recorded.
    Idle,
    Timed(TimedCall),
    /// The duration of an upload depends on the caller, so it says nothing about the latency of the worker.
    Untimed,
}

impl<'a> Tracker<'a> {
    #[inline]
    pub(super) fn new(route: &ClusterRoute<'a>, picked: Picked, role: Role) -> Self {
        let ClusterRoute { channel, method, version_id, kind, now: began, .. } = *route;
        let channel = Cow::Borrowed(channel);
        Self { channel, picked, role, method, version_id, kind, number: 0, began, progress: Progress::Idle }
    }

    /// Records the start of the attempt with this number.
    #[inline]
    pub(super) fn begin(&mut self, number: u32, now: Time, call: AnyCall<'_>) {
        let worker = &self.picked.worker;
        (self.number, self.began) = (number, now);
        if let Some(kind) = self.kind {
            worker.stats().methods.on_call(kind, now);
        }
        self.progress = match call {
            AnyCall::Streaming(call) if call.has_single_response() => Progress::Untimed,
            _ => Progress::Timed(worker.begin_timed_call(now)),
        };
    }

    /// Returns whether the attempt has begun, and its outcome is not recorded yet.
    #[inline]
    pub(super) fn is_open(&self) -> bool {
        !matches!(self.progress, Progress::Idle)
    }

    /// Ends the attempt without a record, because it was not sent. Returns whether it had begun.
    pub(super) fn withdraw(&mut self) -> bool {
        !matches!(mem::replace(&mut self.progress, Progress::Idle), Progress::Idle)
    }

    /// Passes the attempt of a stream to a tracker that outlives the route. Observers do not see it as a hedge.
    pub(super) fn hand_over(&mut self, method: &'static str) -> Tracker<'static> {
        let Self { version_id, kind, number, began, .. } = *self;
        let channel = Cow::Owned(ClusterChannel::clone(&self.channel));
        let (picked, role) = (Picked::clone(&self.picked), Role::Alone);
        let progress = mem::replace(&mut self.progress, Progress::Idle);
        Tracker { channel, picked, role, method, version_id, kind, number, began, progress }
    }

    /// Records the successful response to a unary call.
    #[inline]
    pub(super) fn on_response(&mut self) {
        self.end(self.answered_at(), CallOutcome::Success, AttemptResult::Responded, None);
    }

    /// Records the failure of a unary call.
    pub(super) fn on_failure(&mut self, Failure { error, response, .. }: &Failure) {
        let now = self.channel.shared().now();
        match (response, error.kind()) {
            _ if !self.is_open() => {}
            (Some(response), ErrorKind::Application) => {
                self.end(self.answered_at(), outcome_of(error), AttemptResult::Responded, response.error_class());
            }
            _ => {
                if response.is_none() {
                    let (worker, attempt) = (self.picked.worker.id(), self.number);
                    tracing::debug!(%worker, method = self.method, attempt, error = %without_values(error), "attempt failed");
                }
                self.end(now, outcome_of(error), AttemptResult::Failed(error), None);
            }
        }
    }

    /// Returns the time that the connection has recorded. It reads the clock only once for a batch of responses.
    #[inline]
    fn answered_at(&self) -> Time {
        self.picked.worker.stats().answered_at().max(self.began)
    }

    /// Records the outcome, unless the attempt has one.
    #[inline]
    pub(super) fn end(
        &mut self,
        now: Time,
        outcome: CallOutcome,
        result: AttemptResult<'_>,
        class: Option<ErrorClass>,
    ) {
        let timed = match mem::replace(&mut self.progress, Progress::Idle) {
            Progress::Idle => return,
            Progress::Timed(timed) => Some(timed),
            Progress::Untimed => None,
        };
        let (worker, began) = (&self.picked.worker, self.began);
        if let Some(kind) = self.kind {
            result.record_for_method(worker, kind, began, now, outcome);
        }
        match timed {
            // The caller has ended the attempt, so the measured time says nothing about the worker.
            timed if result.is_by_interceptor() || result.was_late_by_itself(worker, began, now) => drop(timed),
            Some(timed) => timed.end(now, outcome),
            None => worker.stats().on_untimed_outcome(began, now, outcome),
        }
        if let Ok(group) = self.channel.group() {
            let is_draining = matches!(result, AttemptResult::Failed(error) if error.kind() == ErrorKind::Draining);
            group.resilience.on_attempt(self.version_id, now, outcome, is_draining);
        }
        if let Some(observer) = self.channel.shared().observer() {
            observer.on_attempt(&AttemptEvent {
                method: self.method,
                worker: worker.id(),
                number: self.number,
                hedge: self.role == Role::Beside,
                elapsed: now.since(began),
                result,
                error_class: class,
            });
        }
    }
}

impl Drop for Tracker<'_> {
    #[inline]
    fn drop(&mut self) {
        if self.is_open() {
            self.end(self.channel.shared().now(), CallOutcome::Cancelled, AttemptResult::Cancelled, None);
        }
    }
}
