//! Starts streaming calls on workers.

use std::{mem, sync::Arc};

use rpcnet::{
    __internal::{
        channel::{Outlook, Phase, RequestSink, ResponseReceiver, StreamObserver, StreamingCall, Verdict},
        connection::silent_error,
        queue::Waiter,
    },
    ErrorClass, ErrorKind, Executed, RpcError,
};
use tokio::{task::yield_now, time::Instant};

use super::{
    attempts::Attempts,
    channel::ClusterChannel,
    losses,
    missing_methods::MissingMethods,
    observer::{AttemptEvent, AttemptResult},
    retry_policy::{is_failure_after_start, outcome_of},
    shared::{Handle, Shared},
    worker_group::{Availability, Group, Picked},
};
use crate::{
    balance::{CallGuard, CallKind, CallOutcome, TimedCall, Worker},
    membership::Time,
};

impl ClusterChannel {
    /// Starts the stream on a worker that has not been tried yet.
    pub(super) async fn dispatch_stream(
        &self,
        call: &mut StreamingCall,
        first: Option<&[u8]>,
    ) -> Result<(RequestSink, ResponseReceiver), RpcError> {
        let group = self.group()?;
        let method = (call.method(), call.method_id(), call.version_id());
        let kind = self.kind_of(call.method_id(), call.response_timeout());
        let mut attempts = Attempts::new(self, method, kind, call.is_repeatable(), Instant::now())?;
        if call.attempt_count() == 0 {
            attempts.admit()?;
        }
        attempts.resume(call);
        let bytes = first.map_or(0, <[u8]>::len);
        let attempts_max = self.shared().settings.attempts_max;
        let may_have_lost_worker = losses::may_have_lost_worker(call);
        if may_have_lost_worker {
            losses::check(&losses::broken_by(call), attempts_max)?;
        }
        let mut must_wait = may_have_lost_worker;
        loop {
            if attempts.are_many() {
                yield_now().await;
            }
            let Some((picked, admitted)) = self.pick(&mut attempts) else {
                if group.snapshot().outlook(call.method_id(), call.version_id()) != Outlook::Served {
                    call.record_outage();
                }
                call.timeline().enter(Phase::Connection);
                Box::pin(self.wait_for_worker(&mut attempts, Waiter::streaming(call), bytes)).await?;
                continue;
            };
            // A worker that was lost together with the previous one must not cost an attempt.
            let is_lost = (may_have_lost_worker || call.silent_attempts() > 0)
                && !Box::pin(picked.connection.answers(call.start_deadline())).await;
            if is_lost || picked.connection.health().is_silent() {
                // A stream that leaves this worker learns of its silence before the snapshot does.
                attempts.skip(&picked, silent_error());
                yield_now().await;
                continue;
            }
            if may_have_lost_worker {
                // Silent workers count only now that another one has answered, which rules out an outage of all.
                losses::check(&losses::lost_by(call, &group.snapshot()), attempts_max)?;
            }
            if mem::take(&mut must_wait) && losses::lost_by(call, &group.snapshot()).len() > 1 {
                drop((picked, admitted));
                Box::pin(losses::delay_stream(call, group, attempts_max)).await?;
                attempts.reset_skipped();
                continue;
            }
            let permit = match admitted {
                Some(admitted) => admitted.into_stream_permit(),
                None if picked.connection.has_slots_for(call.method_id()) => None,
                None => picked.connection.try_acquire_stream(),
            };
            let Some(permit) = permit else {
                call.timeline().enter(Phase::Permit);
                Box::pin(self.find_permit(picked, &mut attempts, Waiter::streaming(call), &mut || bytes)).await?;
                continue;
            };
            let watch = StreamTracker::new(self, group, &picked, call);
            match picked.connection.start_streaming(permit, call, first).await {
                Ok((sink, receiver)) => {
                    call.record_attempt(picked.worker.key());
                    losses::record_visit(call, &picked);
                    return Ok((sink, receiver.with_observer(Box::new(watch))));
                }
                Err(error) => {
                    watch.withdraw();
                    // No request has been read yet, so this applies to any kind of call.
                    if Verdict::of(&error, false) != Verdict::Resend {
                        let error = attempts.state.named(error, &picked.worker);
                        return Err(picked.explain(error, call.timeline()));
                    }
                    attempts.on_not_sent(&picked, error);
                }
            }
        }
    }

    /// Takes a retry from the budget for a stream that has failed before any response. Returns `false` if no attempt,
    /// worker or budget is left. If only workers are missing, records an outage in `call`.
    pub(super) fn try_retry_stream(&self, call: &mut StreamingCall, failure: &RpcError) -> bool {
        let (shared, Ok(group)) = (self.shared(), self.group()) else { return false };
        let has_attempts = (call.failed_at().len() as u32) < shared.settings.attempts_max;
        let tried = self.avoided_after(call, failure);
        let has_candidates = self.availability_in(&group.snapshot(), call.version_id(), &tried)
            != Availability::Exhausted
            || (self.wait_for_ready() && tried.is_empty());
        if has_attempts && !has_candidates {
            // In a director, this call may resume the subscription of a client, which must outlast the outage.
            call.record_outage();
        }
        has_attempts && has_candidates && group.resilience.try_retry(call.version_id(), shared.now(), Some(failure))
    }
}

/// Tracks a streaming call at its worker, and updates the statistics when it starts and ends.
pub(super) struct StreamTracker {
    handle: Arc<Handle>,
    group: Arc<Group>,
    worker: Worker,
    missing: Arc<MissingMethods>,
    name: Arc<str>,
    method: &'static str,
    version_id: u64,
    kind: Option<CallKind>,
    number: u32,
    began: Time,
    /// Whether the response has not begun yet.
    is_starting: bool,
    /// Measures the time until the response begins.
    timed: Option<TimedCall>,
    /// Counts the call as in flight once its response has begun. Until then, `timed` counts it. A call with a single
    /// response is not timed, because its duration depends on the caller, so this guard counts it from the start.
    lasting: Option<CallGuard>,
    /// The time by which the response must begin, or `None` for uploads without a deadline.
    begins_by: Option<Instant>,
    error_class: Option<ErrorClass>,
}

impl StreamTracker {
    pub(super) fn new(channel: &ClusterChannel, group: &Arc<Group>, picked: &Picked, call: &StreamingCall) -> Self {
        let worker = &picked.worker;
        let missing = Arc::clone(&picked.connection.missing);
        let handle = Arc::clone(channel.handle());
        let group = Arc::clone(group);
        let began = handle.shared.now();
        let kind = channel.kind_of(call.method_id(), call.response_timeout());
        if let Some(kind) = kind {
            worker.stats().methods.on_call(kind, began);
        }
        let (timed, lasting) = count(worker, began, call.has_single_response());
        let begins_by = if call.has_single_response() { call.deadline() } else { Some(call.start_deadline()) };
        let worker = worker.clone();
        let name = worker.id().text();
        let method = call.method();
        let version_id = call.version_id();
        let number = call.attempt_count() + 1;
        Self {
            handle,
            group,
            worker,
            missing,
            name,
            method,
            version_id,
            kind,
            number,
            began,
            is_starting: true,
            timed,
            lasting,
            begins_by,
            error_class: None,
        }
    }

    /// Discards the tracker because the stream was not sent.
    pub(super) fn withdraw(mut self) {
        self.is_starting = false;
        self.timed = None;
    }

    /// Records that the response has begun, or that the call failed before any response.
    fn on_start_or_failure(&mut self, outcome: CallOutcome, result: AttemptResult<'_>) {
        self.is_starting = false;
        let now = self.shared().now();
        if let Some(kind) = self.kind {
            result.record_for_method(&self.worker, kind, self.began, now, outcome);
        }
        match self.timed.take() {
            // The caller ended the attempt, so the measured time says nothing about the worker.
            _ if result.is_by_interceptor() || result.was_late_by_itself(&self.worker, self.began, now) => {}
            Some(timed) => timed.end(now, outcome),
            None => self.worker.stats().on_untimed_outcome(self.began, now, outcome),
        }
        let is_draining = matches!(result, AttemptResult::Failed(error) if error.kind() == ErrorKind::Draining);
        self.group.resilience.on_attempt(self.version_id, now, outcome, is_draining);
        if let Some(observer) = self.shared().observer() {
            let worker = self.worker.id();
            let method = self.method;
            let number = self.number;
            let elapsed = now.since(self.began);
            let error_class = self.error_class;
            observer.on_attempt(&AttemptEvent { method, worker, number, hedge: false, elapsed, result, error_class });
        }
    }

    fn shared(&self) -> &Shared {
        &self.handle.shared
    }
}

impl StreamObserver for StreamTracker {
    fn on_started(&mut self) {
        if self.is_starting {
            self.lasting.get_or_insert_with(|| self.worker.begin_call());
            self.on_start_or_failure(CallOutcome::Success, AttemptResult::Responded);
        }
    }

    fn on_end(&mut self, failure: Option<&RpcError>) {
        if failure.is_some_and(|error| error.kind() == ErrorKind::UnknownMethod && !error.is_behind_director()) {
            self.shared().on_missing_method(&self.missing, self.version_id);
        }
        let outcome = failure.map_or(CallOutcome::Success, outcome_of);
        if self.is_starting {
            self.error_class = failure.and_then(RpcError::class);
            let failure = failure.filter(|error| error.kind() != ErrorKind::Application);
            self.on_start_or_failure(outcome, failure.map_or(AttemptResult::Responded, AttemptResult::Failed));
        } else if failure.is_some_and(is_failure_after_start) {
            let now = self.shared().now();
            self.worker.stats().on_untimed_outcome(self.began, now, CallOutcome::Failure);
        }
        self.lasting = None;
    }

    fn peer(&self) -> &Arc<str> {
        &self.name
    }
}

impl Drop for StreamTracker {
    fn drop(&mut self) {
        if !self.is_starting {
            return;
        }
        if self.begins_by.is_some_and(|begins_by| Instant::now() >= begins_by) {
            let message = "the worker did not begin to respond before the deadline";
            let late = RpcError::of_channel(ErrorKind::DeadlineExceeded, Executed::Maybe, message);
            self.on_start_or_failure(CallOutcome::Failure, AttemptResult::Failed(&late));
        } else {
            self.on_start_or_failure(CallOutcome::Cancelled, AttemptResult::Cancelled);
        }
    }
}

/// Counts a new call as in flight. Also measures the time until its response begins, unless the call has a single
/// response (`answers_once`).
fn count(worker: &Worker, now: Time, answers_once: bool) -> (Option<TimedCall>, Option<CallGuard>) {
    // The duration of an upload depends on the caller, so it says nothing about the latency of the worker.
    if answers_once { (None, Some(worker.begin_call())) } else { (Some(worker.begin_timed_call(now)), None) }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::balance::{WorkerInfo, WorkerTracker};

    #[test]
    fn uploads_do_not_affect_the_latency_of_a_worker() {
        let now = Time::ZERO;
        let later = Time::ZERO + Duration::from_secs(60);
        let workers = WorkerTracker::new(1).set_workers(now, [WorkerInfo::at(([127, 0, 0, 1], 1).into())]);
        let [worker] = &*workers else { unreachable!("one was given") };
        let stats = worker.stats();
        let cost = || stats.latency_and_load(later, &stats.pool.averages(0.0));
        let before = cost();
        let stream = count(worker, now, false);
        assert_eq!(stats.timed(), 1);
        drop(stream);
        let (timed, lasting) = count(worker, now, true);
        assert!(timed.is_none());
        assert_eq!((worker.in_flight(), stats.timed()), (1, 0));
        stats.on_untimed_outcome(now, later, CallOutcome::Success);
        drop(lasting);
        assert_eq!((worker.in_flight(), cost()), (0, before));
        // Five failures among eight calls open the circuit breaker.
        (0..4).for_each(|_| stats.on_untimed_outcome(now, later, CallOutcome::Failure));
        (0..4).for_each(|_| stats.on_untimed_outcome(now, later, CallOutcome::Success));
        stats.on_untimed_outcome(now, later, CallOutcome::Failure);
        assert!(stats.breaker.is_closed());
        (0..5).for_each(|_| stats.on_untimed_outcome(now, later, CallOutcome::Failure));
        assert!(!stats.breaker.is_closed());
    }
}
