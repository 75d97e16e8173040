//! Follows a streaming call at its worker until it ends.

use std::sync::Arc;

use rpcnet::{
    __internal::channel::{StreamKey, StreamObserver, StreamingCall},
    ErrorClass, ErrorKind, Executed, RpcError,
};
use tokio::time::Instant;

use super::{
    keyed_stream::KeyedStream,
    losses::RemoteVisit,
    observer::AttemptResult,
    outcomes::{is_failure_after_start, outcome_of},
    tracker::Tracker,
};
use crate::balance::{CallGuard, CallOutcome};

/// Updates the statistics of a worker when a stream starts and ends.
pub(super) struct StreamTracker {
    start: Tracker<'static>,
    name: Arc<str>,
    /// Counts the call as in flight while `start` does not time it.
    lasting: Option<CallGuard>,
    /// The time by which the response must begin, or `None` for uploads without a deadline.
    begins_by: Option<Instant>,
    key: Option<Arc<KeyedStream>>,
    visit: Option<Arc<RemoteVisit>>,
}

impl StreamTracker {
    /// Takes over the attempt of `call`, which has been sent.
    pub(super) fn new(attempt: &mut Tracker<'_>, call: &StreamingCall, visit: Option<Arc<RemoteVisit>>) -> Self {
        let start = attempt.hand_over(call.method());
        let worker = &start.picked.worker;
        let is_upload = call.has_single_response();
        Self {
            name: worker.id().text(),
            lasting: is_upload.then(|| worker.begin_call()),
            begins_by: if is_upload { call.deadline() } else { Some(call.start_deadline()) },
            key: KeyedStream::of(&start.channel, &start.picked, call).map(Arc::new),
            visit,
            start,
        }
    }

    fn end_start(&mut self, outcome: CallOutcome, result: AttemptResult<'_>, class: Option<ErrorClass>) {
        self.start.end(self.start.channel.shared().now(), outcome, result, class);
    }
}

impl StreamObserver for StreamTracker {
    fn on_started(&mut self) {
        if self.start.is_open() {
            self.lasting.get_or_insert_with(|| self.start.picked.worker.begin_call());
            self.end_start(CallOutcome::Success, AttemptResult::Responded, None);
        }
    }

    fn on_end(&mut self, failure: Option<&RpcError>) {
        if let Some((visit, error)) = self.visit.as_ref().zip(failure) {
            visit.on_failure(error);
        }
        let Tracker { channel, picked, version_id, began, .. } = &self.start;
        if failure.is_some_and(|error| error.kind() == ErrorKind::UnknownMethod && !error.is_behind_director()) {
            channel.shared().on_missing_method(&picked.connection.missing, *version_id);
        }
        if self.start.is_open() {
            let result = failure.filter(|error| error.kind() != ErrorKind::Application);
            let result = result.map_or(AttemptResult::Responded, AttemptResult::Failed);
            self.end_start(failure.map_or(CallOutcome::Success, outcome_of), result, failure.and_then(RpcError::class));
        } else if failure.is_some_and(is_failure_after_start) {
            picked.worker.stats().on_untimed_outcome(*began, channel.shared().now(), CallOutcome::Failure);
        }
        self.lasting = None;
    }

    fn peer(&self) -> &Arc<str> {
        &self.name
    }

    fn key(&self) -> Option<Arc<dyn StreamKey>> {
        Some(Arc::clone(self.key.as_ref()?) as _)
    }
}

impl Drop for StreamTracker {
    fn drop(&mut self) {
        if self.start.is_open() && self.begins_by.is_some_and(|begins_by| Instant::now() >= begins_by) {
            let message = "the worker did not begin to respond before the deadline";
            let late = RpcError::of_channel(ErrorKind::DeadlineExceeded, Executed::Maybe, message);
            self.end_start(CallOutcome::Failure, AttemptResult::Failed(&late), None);
        }
    }
}
