//! The route of a call to a cluster. It picks the workers, and learns from their outcomes.
//!
//! If a unary call succeeds at its first attempt, this module allocates and locks nothing for it.

use std::sync::Arc;

use rpcnet::{
    __internal::{
        attempts::{Admission, CallAttempts, Choice, Delivery, Failure, Prospect, RequestSize, Route, Running, Timing},
        channel::{AnyCall, Fate, Pending, StreamObserver, Verdict},
        connection::Connection,
        queue::Permit,
    },
    ErrorKind, Executed, RpcError,
};
use tokio::time::Instant;

use super::{
    channel::ClusterChannel,
    directors::is_last_refusal,
    hedge::{Hedge, UnsentHedge},
    losses,
    retry_state::RetryState,
    shared::Shared,
    stream_tracker::StreamTracker,
    tracker::{Role, Tracker},
    worker_group::{Availability, Group, Picked, Snapshot},
};
use crate::{
    balance::{CallKind, Hedging, PickRequest, TriedWorkers},
    membership::Time,
};

/// The way of one call to its workers.
pub(super) struct ClusterRoute<'a> {
    pub(super) channel: &'a ClusterChannel,
    pub(super) shared: &'a Shared,
    /// The workers that the call may go to.
    pub(super) group: &'a Group,
    pub(super) call: AnyCall<'a>,
    pub(super) method: &'a str,
    pub(super) method_id: u64,
    /// Identifies both the method and the client's version of the service. See `UnaryCall::version_id`.
    pub(super) version_id: u64,
    pub(super) kind: Option<CallKind>,
    /// The keys of the workers at which such calls fail, as of the last pick.
    pub(super) shunned: Vec<u64>,
    pub(super) state: RetryState,
    pub(super) next: NextWorker,
    /// The hedging state of the method, if the call may be hedged.
    hedging: Option<Arc<Hedging>>,
    /// The latest attempt that has started alone, if the call may be hedged.
    pub(super) hedge: Option<Box<Hedge>>,
    /// The version of the cluster's view that the caller may have seen. It is read when it is first needed.
    pub(super) view_version: Option<u64>,
    /// The last time read from the clock, as a [`Time`] for load balancing and as an [`Instant`].
    pub(super) now: Time,
    pub(super) instant: Instant,
}

/// The progress of the search for the next attempt's worker.
#[derive(Default)]
pub(super) enum NextWorker {
    /// The search has not begun. After losses, it includes a pause.
    #[default]
    Unknown,
    /// The search continues, without a further pause.
    Sought,
    /// Another director has lost the worker that it had reported. Its next report is on the way.
    Misdirected,
    /// This worker has had no free permit.
    Busy(Picked),
    /// The call has a permit of this worker.
    Admitted(Picked, Permit),
}

/// An attempt at a worker.
pub(super) struct Attempt<'a> {
    tracker: Tracker<'a>,
    pub(super) unsent_hedge: Option<Box<UnsentHedge>>,
}

impl<'a> ClusterRoute<'a> {
    /// Creates the route of a call to `method`.
    ///
    /// # Errors
    ///
    /// Returns an error if the channel's filter is invalid, or if the call is rejected because the workers refuse most
    /// calls.
    // Inlining this and its helpers saves about 130 instructions of each call.
    #[inline(always)]
    pub(super) fn new(channel: &'a ClusterChannel, method: &'a str, call: AnyCall<'a>) -> Result<Self, RpcError> {
        let shared = channel.shared();
        let group = &**channel.group()?;
        let (version_id, instant, timeout) = match call {
            AnyCall::Unary(call) => {
                (call.version_id(), call.started_at(), call.deadline().saturating_duration_since(call.started_at()))
            }
            AnyCall::Streaming(call) => (call.version_id(), Instant::now(), call.response_timeout()),
        };
        let now = shared.time(instant);
        // A stream with a ticket adds no load, because it has a slot already.
        if !matches!(call, AnyCall::Streaming(call) if call.ticket().is_some()) {
            group.resilience.admit(version_id, now)?;
        }
        Ok(Self {
            channel,
            shared,
            group,
            call,
            method,
            method_id: call.method_id(),
            version_id,
            kind: channel.kind_of(call.method_id(), timeout),
            shunned: Vec::new(),
            state: RetryState::default(),
            next: NextWorker::Unknown,
            hedging: channel.hedging(call, now),
            hedge: None,
            view_version: None,
            now,
            instant,
        })
    }

    /// Returns the [`PickRequest`] with which the balancer picks a worker of `snapshot` for the next attempt.
    pub(super) fn request<'s>(&'s self, snapshot: &'s Snapshot) -> PickRequest<'s> {
        let excluded = snapshot.workers_without(self.version_id);
        let request = PickRequest::new(self.now).with_tried(self.state.tried()).with_excluded(excluded);
        let request = request.with_shunned(&self.shunned);
        // Calls that are safe to retry get the first chance to probe a failed worker.
        if self.call.is_repeatable() { request } else { request.avoid_probes() }
    }

    /// Chooses `picked` for the next attempt.
    #[inline]
    pub(super) fn choose(&self, picked: Picked, admission: Admission, role: Role) -> Choice<Attempt<'a>> {
        let connection = Arc::clone(&*picked.connection);
        Choice {
            connection,
            admission,
            attempt: Attempt { tracker: Tracker::new(self, picked, role), unsent_hedge: None },
        }
    }

    /// Skips a worker that can't accept the call at the moment. If the list of workers to avoid is full, first removes
    /// the workers that have not failed the call, and returns `true`.
    pub(super) fn skip(&mut self, picked: &Picked, reason: RpcError) -> bool {
        self.refresh_clock();
        self.state.skip(&picked.worker, reason)
    }

    /// Makes skipped workers available again, since they may have recovered in the meantime.
    pub(super) fn reset_skipped(&mut self) {
        self.state.reset_skipped();
        self.refresh_clock();
    }

    /// Reads the clock again after waiting.
    pub(super) fn refresh_clock(&mut self) {
        self.instant = Instant::now();
        self.now = self.shared.time(self.instant);
    }

    fn availability(&self, tried: &TriedWorkers) -> Availability {
        self.channel.availability_in(&self.group.snapshot(), self.version_id, tried)
    }

    /// Returns whether more than one worker could take the call.
    fn has_choice(&self) -> bool {
        self.channel.owned_key().is_none() && self.group.snapshot().workers().len() > 1
    }

    /// Records that the call has not reached a handler of this worker.
    pub(super) fn on_refused(&mut self, picked: &Picked, reason: RpcError) {
        match reason.kind() {
            _ if reason.is_behind_director() => {}
            // Marks the connection as draining, because the server's own notification may not have arrived yet.
            ErrorKind::Draining => picked.connection.drain(),
            ErrorKind::UnknownMethod => self.shared.on_missing_method(&picked.connection.missing, self.version_id),
            _ => {}
        }
        self.refresh_clock();
        // The connection may not have noticed its own end yet.
        let is_lost = reason.kind() == ErrorKind::Connection && !reason.is_behind_director();
        self.state.on_refused(&picked.worker, reason, picked.connection.is_open() && !is_lost);
    }

    /// Records that a worker has no memory for the call now. If no other one should be tried, all of them are
    /// candidates again, because the call can wait at any.
    fn on_full_worker(&mut self, picked: &Picked, reason: RpcError) {
        self.state.skip(&picked.worker, reason);
        let tried = self.state.tried();
        if tried.keys().len() >= self.attempts_max() as usize || self.availability(tried) != Availability::Available {
            self.state.reset_skipped();
            self.call.wait_for_memory();
        }
    }

    /// Records the failure in the call's list of workers, and returns the prospect of another attempt.
    fn avoid(&mut self, picked: &Picked, failure: &Failure) -> Prospect {
        let error = failure.error.clone();
        self.refresh_clock();
        match (failure.verdict, self.call) {
            _ if error.is_misdirected() && picked.connection.is_via_director() => {
                self.state.skip(&picked.worker, error);
                self.next = NextWorker::Misdirected;
                Prospect::Mended
            }
            (Verdict::Resend, _) if is_last_refusal(&error, self.state.failed().keys().len() + 1) => Prospect::Nowhere,
            (Verdict::Resend, _) => {
                self.on_refused(picked, error);
                Prospect::Elsewhere
            }
            // A stream that has waited at its worker has got its final refusal.
            (Verdict::Retry, call)
                if picked.connection.can_wait_after(&error)
                    && !matches!(call, AnyCall::Streaming(call) if !call.avoids_full_servers()) =>
            {
                self.on_full_worker(picked, error);
                Prospect::Mended
            }
            (_, call) => {
                let may_return = self.channel.may_return_after(&error);
                self.state.on_failure(&picked.worker, error);
                if may_return {
                    self.state.forget_failed_workers();
                }
                // A stream that has started outlasts failed calls. Only its visits can end it.
                let has_drained = || picked.connection.health().fate() == Fate::Drained;
                let is_excused = matches!(call, AnyCall::Streaming(call) if call.is_resumption() || has_drained());
                if is_excused { Prospect::Excused } else { Prospect::Elsewhere }
            }
        }
    }

    /// Tells the method's hedging state how long the call has waited for a response.
    #[inline]
    fn on_response(&self) {
        if let Some(hedge) = &self.hedge {
            hedge.on_response(self.shared);
        }
    }
}

impl<'a> Route for ClusterRoute<'a> {
    type Attempt = Attempt<'a>;

    fn attempts_max(&self) -> u32 {
        self.shared.settings.attempts_max
    }

    #[inline]
    fn try_pick(&mut self) -> Option<(Arc<Connection>, Attempt<'a>)> {
        let picked = self.channel.pick(self)?;
        let Choice { connection, attempt, .. } = self.choose(picked, Admission::IfFree, Role::Alone);
        Some((connection, attempt))
    }

    fn pick<'p>(
        &'p mut self,
        size: RequestSize<'p>,
        attempts: &'p mut CallAttempts,
        running: &'p Running<'p>,
    ) -> Pending<'p, Choice<Attempt<'a>>> {
        match running.is_empty() {
            true => Box::pin(self.pick_next(size, attempts)),
            false => Box::pin(self.pick_beside(size, attempts, running)),
        }
    }

    fn on_busy(&mut self, attempt: Attempt<'a>, _: &Arc<Connection>) {
        self.next = NextWorker::Busy(Arc::clone(&attempt.tracker.picked));
    }

    #[inline]
    fn begin(&mut self, attempt: &mut Attempt<'a>) -> Timing {
        if matches!(self.call, AnyCall::Streaming(_)) && !self.has_choice() {
            self.call.wait_for_memory();
        }
        let tracker = &mut attempt.tracker;
        self.call.timeline().sent();
        tracker.begin(self.state.begin(&tracker.picked.worker), self.now, self.call);
        let mut late_at = None;
        if let (Some(hedging), Role::Alone) = (&self.hedging, tracker.role) {
            let hedge = Hedge::new(hedging, &tracker.picked.worker, self.instant, self.call.deadline());
            late_at = hedge.due_at;
            self.hedge = Some(Box::new(hedge));
        }
        Timing { now: self.instant, late_at }
    }

    #[inline]
    fn on_sent(&mut self, attempt: &mut Attempt<'a>) -> Option<Box<dyn StreamObserver>> {
        if !matches!(self.next, NextWorker::Unknown) {
            self.next = NextWorker::Unknown;
        }
        if let (Some(hedge), Role::Beside) = (&mut self.hedge, attempt.tracker.role) {
            hedge.on_second_attempt(attempt.unsent_hedge.take());
        }
        let AnyCall::Streaming(call) = self.call else { return None };
        let is_visit = attempt.tracker.role != Role::InOwnSlot;
        let visit = if is_visit { losses::record_visit(call, &attempt.tracker.picked) } else { None };
        Some(Box::new(StreamTracker::new(&mut attempt.tracker, call, visit)))
    }

    #[inline]
    fn on_success(&mut self, mut attempt: Attempt<'a>) {
        attempt.tracker.on_response();
        self.on_response();
    }

    fn on_failure(
        &mut self,
        mut attempt: Attempt<'a>,
        _: &Arc<Connection>,
        failure: &mut Failure,
        attempts: &CallAttempts,
    ) -> Prospect {
        let picked = Arc::clone(&attempt.tracker.picked);
        failure.error = failure.error.clone().at_peer(Some(picked.worker.id().text()));
        match failure.delivery {
            Delivery::Sent => {
                attempt.tracker.on_failure(failure);
                // The search beside this attempt may have been cancelled in its pause.
                self.next = NextWorker::Unknown;
            }
            Delivery::Unsent if attempt.tracker.withdraw() => self.state.withdraw(),
            Delivery::Unsent => {}
        }
        let has_not_run = failure.error.executed() == Executed::No;
        if let (AnyCall::Streaming(call), Delivery::Sent) = (self.call, failure.delivery) {
            call.visits().on_failed_start(picked.worker.key(), failure.error.executed());
            // The stream may have no attempt left, and would then wait for a host that it has crashed.
            if attempts.running() > 1
                && failure.error.is_loss()
                && let Err(abandoned) = self.count_losses(attempts)
            {
                (failure.error, failure.response) = (abandoned, None);
                return Prospect::Nowhere;
            }
        }
        // Unlike a response, an error names the worker.
        let keeps_response = match failure.verdict {
            Verdict::Fail => !has_not_run || self.state.is_clean(),
            Verdict::Retry => failure.error.kind() == ErrorKind::Application,
            Verdict::Resend => false,
        };
        if failure.verdict == Verdict::Fail && failure.response.is_some() {
            self.on_response();
        }
        failure.response.take_if(|_| !keeps_response);
        // This saves the work below for the usual error of a handler.
        if failure.verdict == Verdict::Fail && attempts.running() <= 1 {
            return Prospect::Nowhere;
        }
        self.avoid(&picked, failure)
    }

    fn try_retry(&mut self, attempts: &mut CallAttempts) -> bool {
        let failed = self.state.failed();
        if self.availability(failed) == Availability::Exhausted && !(self.channel.wait_for_ready() && failed.is_empty())
        {
            // In a director, this call may resume the subscription of a client, which must outlast the outage.
            self.on_outage(attempts);
            return false;
        }
        self.group.resilience.try_retry(self.version_id, self.now, self.state.last_failure())
    }
}
