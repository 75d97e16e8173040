//! Handles calls that have lost workers. Such a call may have crashed them, or only have run beside one that did.
//!
//! The losses of a stream may also be a coincidence, as in a rolling restart. So a stream ends only after a trial: it
//! stays away until no worker crashes any more, and then loses the next one after the same time as the last.

use std::{
    future::pending,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use futures::future::join_all;
use rpcnet::{
    __internal::{
        attempts::CallAttempts,
        channel::{AnyCall, FAR_APART, Fate, PastVisit, StreamingCall},
        timing::{timeout, timeout_at},
    },
    ErrorKind, Executed, RpcError,
};
use tokio::time::Instant;

use super::{
    route::ClusterRoute,
    worker_group::{Group, Member, Snapshot},
};
use crate::dial_in::ReportedFate;

/// A stream's visit to a worker of another director.
pub(super) struct RemoteVisit {
    reported: ReportedFate,
    /// Whether the stream's error says that the director has lost the worker. The report comes later, and not at all if
    /// the worker returns quickly.
    has_broken: AtomicBool,
}

impl RemoteVisit {
    pub(super) fn on_failure(&self, error: &RpcError) {
        self.has_broken.store(error.is_loss() && error.is_behind_director(), Ordering::Relaxed);
    }

    /// Returns the fate of the worker's connection to its director.
    fn fate(&self) -> Fate {
        let reported = self.reported.get();
        if reported != Fate::Drained && self.has_broken.load(Ordering::Relaxed) { Fate::Broken } else { reported }
    }
}

/// Records that a stream was sent to `member`. Returns the visit if it needs to know the stream's error.
pub(super) fn record_visit(call: &StreamingCall, member: &Member) -> Option<Arc<RemoteVisit>> {
    if !call.is_repeatable() {
        return None;
    }
    let visit = member.reported_fate().cloned();
    let visit = visit.map(|reported| Arc::new(RemoteVisit { reported, has_broken: AtomicBool::new(false) }));
    let (health, remote) = (Arc::clone(member.connection.health()), visit.clone());
    let mut recoveries_at_end = None;
    let fate = move || {
        // The first look is at the end of the visit. The silence of a worker that answers after that was no loss.
        let has_recovered = *recoveries_at_end.get_or_insert_with(|| health.recoveries()) != health.recoveries();
        let own = Some(health.fate()).filter(|fate| *fate == Fate::Broken || !has_recovered).unwrap_or(Fate::Drained);
        remote.as_deref().map(RemoteVisit::fate).filter(|fate| *fate != Fate::Open).unwrap_or(own)
    };
    call.visits().add(member.worker.key(), member.worker.info().generation, fate);
    visit
}

impl ClusterRoute<'_> {
    /// Returns whether the call may have lost a worker.
    ///
    /// # Errors
    ///
    /// Returns an error if a stream has crashed too many.
    pub(super) fn check_losses(&self, attempts: &CallAttempts) -> Result<bool, RpcError> {
        let AnyCall::Streaming(call) = self.call else { return Ok(attempts.losses() + attempts.running() > 0) };
        check(&broken_by(call), self.shared.settings.attempts_max)?;
        Ok(attempts.running() > 0 || call.visits().past().iter().any(|visit| visit.fate != Fate::Drained))
    }

    /// Returns the number of workers that the call has lost, including silent ones.
    ///
    /// # Errors
    ///
    /// Returns an error if a stream has lost too many.
    pub(super) fn count_losses(&self, attempts: &CallAttempts) -> Result<u32, RpcError> {
        let AnyCall::Streaming(call) = self.call else { return Ok(attempts.losses() + attempts.running()) };
        let lost = lost_by(call, &self.group.snapshot());
        check(&lost, self.shared.settings.attempts_max)?;
        Ok(lost.len() as u32)
    }

    /// Delays a call that has lost several workers.
    ///
    /// # Errors
    ///
    /// Returns an error if a stream can no longer start in time. A resumable one then makes another call.
    pub(super) async fn pause_after_losses(&self, attempts: &mut CallAttempts) -> Result<(), RpcError> {
        if let AnyCall::Streaming(call) = self.call
            && call.is_resumption()
        {
            self.wait_for_calm(call, attempts).await?;
        }
        scatter(self.count_losses(attempts)?, self.call.deadline()).await;
        Ok(())
    }

    /// Records that no worker is left for a stream. That excuses its losses, unless they could end it: hosts that it has
    /// crashed may all be down.
    pub(super) fn on_outage(&self, attempts: &mut CallAttempts) {
        if let AnyCall::Streaming(call) = self.call
            && lost_by(call, &self.group.snapshot()).len() < losses_max(self.shared.settings.attempts_max)
        {
            call.visits().clear();
            attempts.forget_losses();
        }
    }

    /// Waits until no worker has been lost for twice as long as the last call of a stream has lasted. Clears the
    /// stream's record if workers keep failing without it.
    async fn wait_for_calm(&self, call: &StreamingCall, attempts: &mut CallAttempts) -> Result<(), RpcError> {
        let (group, attempts_max) = (self.group, self.shared.settings.attempts_max);
        let mut changes = group.changes();
        let deadline = call.start_deadline();
        loop {
            let lost = lost_by(call, &group.snapshot());
            let Some(last) = lost.last().filter(|_| needs_trial(&lost, attempts_max)) else { return Ok(()) };
            let calm = (2 * last.lasted).clamp(DETECTION_TIME, FAR_APART);
            let last_loss = group.last_loss().map_or(last.ended_at, |at| at.max(last.ended_at));
            if self.is_outage() || (last_loss > last.ended_at + calm && call.visits().use_excuse()) {
                call.visits().clear();
                attempts.forget_losses();
                return Ok(());
            }
            if timeout_at(deadline.min(last_loss + calm), changes.changed()).await.is_ok() {
                continue;
            }
            if Instant::now() >= deadline {
                let reason = "the stream has lost several workers, and waits until none crashes";
                return Err(super::deadline_exceeded(reason));
            }
            if all_answer(group, deadline).await {
                return Ok(());
            }
            group.record_loss();
        }
    }
}

/// Returns the visits whose connections have broken since the last progress of a stream.
fn broken_by(call: &StreamingCall) -> Vec<PastVisit> {
    call.visits().past().into_iter().filter(|visit| visit.fate == Fate::Broken).collect()
}

/// Returns the visits whose workers a stream has lost since its last progress.
fn lost_by(call: &StreamingCall, snapshot: &Snapshot) -> Vec<PastVisit> {
    let run_of = |key: u64| {
        let is_open = |member: &Member| member.connection.health().fate() == Fate::Open && !member.is_lost();
        let mut connected = snapshot.members().iter().filter(|member| is_open(member));
        connected.find(|member| member.worker.key() == key).map(|member| member.worker.info().generation)
    };
    call.visits().past().into_iter().filter(|visit| visit.is_lost(run_of(visit.worker))).collect()
}

/// Checks that a stream may start on one more worker after it has lost `lost`.
fn check(lost: &[PastVisit], attempts_max: u32) -> Result<(), RpcError> {
    let repeats = matches!(lost, [.., previous, last] if are_alike(previous.lasted, last.lasted));
    let losses: usize = lost.iter().map(|visit| 1 + visit.earlier_losses).sum();
    let losses_max = losses_max(attempts_max);
    if lost.len() < losses_max || (!repeats && losses < losses_max + UNLIKE_LOSSES) {
        return Ok(());
    }
    let message = format!("the stream has lost {} workers without progress", lost.len());
    Err(RpcError::of_channel(ErrorKind::Connection, Executed::Maybe, message).abandoned())
}

/// Returns whether one more loss can end a stream.
fn needs_trial(lost: &[PastVisit], attempts_max: u32) -> bool {
    lost.len() + 1 >= losses_max(attempts_max)
}

fn losses_max(attempts_max: u32) -> usize {
    attempts_max.max(STREAM_ATTEMPTS_MIN) as usize
}

fn are_alike(previous: Duration, last: Duration) -> bool {
    previous.abs_diff(last) <= previous / DEVIATION_DIVISOR + DETECTION_TIME
}

/// Pings all workers, because the crash of an idle one may not have been noticed.
async fn all_answer(group: &Group, deadline: Instant) -> bool {
    let members = group.snapshot().members().to_vec();
    join_all(members.iter().map(|member| member.connection.answers(deadline))).await;
    !members.iter().any(|member| member.is_lost())
}

/// Pauses for a random time after repeated losses. Calls that fail together would otherwise get the same next worker or
/// batch, together with the call that crashes it.
async fn scatter(lost: u32, deadline: Instant) {
    if lost > 1 {
        let time_left = deadline.saturating_duration_since(Instant::now());
        let pause = PAUSE_MAX.min(time_left / TIME_LEFT_DIVISOR).mul_f64(super::unit());
        // Unlike the timers of tokio, this one works on any executor.
        let _ = timeout(pause, pending::<()>()).await;
    }
}

/// Streams also resume for a client that retries no calls.
const STREAM_ATTEMPTS_MIN: u32 = 3;

/// The times after which a request crashes two workers differ by at most the first one divided by this number, plus the
/// time that it takes to notice a crash.
const DEVIATION_DIVISOR: u32 = 4;
const DETECTION_TIME: Duration = Duration::from_secs(1);

/// The number of further losses that a stream may have if its calls last for different times.
const UNLIKE_LOSSES: usize = 2;

const PAUSE_MAX: Duration = Duration::from_millis(500);

/// The pause is at most the remaining time divided by this number.
const TIME_LEFT_DIVISOR: u32 = 4;

#[cfg(test)]
mod tests {
    use rpcnet::__internal::channel::StreamingCall;
    use tokio::time::advance;

    use super::*;

    /// Returns the number of crashes after which a stream ends, if its calls last for 1 s and 4 s in turn.
    async fn crashes(workers: u64) -> Option<u64> {
        let call = StreamingCall::raw("tokens", Duration::from_secs(1));
        for crash in 1..20 {
            call.visits().add(crash % workers, 0, || Fate::Broken);
            advance(Duration::from_secs(1 + 3 * (crash % 2))).await;
            if check(&broken_by(&call), STREAM_ATTEMPTS_MIN).is_err() {
                return Some(crash);
            }
        }
        None
    }

    #[tokio::test(start_paused = true)]
    async fn fifth_loss_ends_a_stream_in_a_small_pool_too() {
        for workers in [3, 4, 8] {
            assert_eq!(crashes(workers).await, Some(5), "{workers} workers");
        }
        assert_eq!(crashes(2).await, None, "this looks like a bad link");
    }
}
