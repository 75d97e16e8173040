//! Handles calls that have lost workers. Such a call may have crashed them, or only have run beside one that did.
//!
//! The losses of a stream may also be a coincidence, as in a rolling restart. So a stream ends only after a trial: it
//! stays away until no worker crashes any more, and then loses the next one after the same time as the last.

use std::{future::pending, sync::Arc, time::Duration};

use futures::future::join_all;
use rpcnet::{
    __internal::{
        channel::{FAR_APART, Fate, Outlook, PastVisit, StreamingCall},
        timing::{timeout, timeout_at},
    },
    ErrorKind, Executed, RpcError,
};
use tokio::time::Instant;

use super::worker_group::{Group, Member, Snapshot};

/// Records that a stream was sent to `member`.
pub(super) fn record_visit(call: &StreamingCall, member: &Member) {
    if call.is_repeatable() {
        let health = Arc::clone(member.connection.health());
        call.record_visit(member.worker.key(), move || health.fate());
    }
}

/// Returns whether a stream has left a worker for another reason than a drain.
pub(super) fn may_have_lost_worker(call: &StreamingCall) -> bool {
    call.visits().iter().any(|visit| visit.fate != Fate::Drained)
}

/// Returns the visits whose connections have broken since the last progress of a stream.
pub(super) fn broken_by(call: &StreamingCall) -> Vec<PastVisit> {
    call.visits().into_iter().filter(|visit| visit.fate == Fate::Broken).collect()
}

/// Returns the visits whose workers a stream has lost since its last progress.
pub(super) fn lost_by(call: &StreamingCall, snapshot: &Snapshot) -> Vec<PastVisit> {
    let is_back = |key: u64| {
        let mut members = snapshot.members().iter();
        members.any(|member| member.worker.key() == key && member.connection.health().fate() == Fate::Open)
    };
    let is_lost =
        |visit: &PastVisit| visit.fate == Fate::Broken || (visit.fate == Fate::Silent && !is_back(visit.worker));
    call.visits().into_iter().filter(is_lost).collect()
}

/// Checks that a stream may start on one more worker after it has lost `lost`.
pub(super) fn check(lost: &[PastVisit], attempts_max: u32) -> Result<(), RpcError> {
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

/// Delays a stream that has lost several workers.
///
/// # Errors
///
/// Returns an error if the call can no longer start in time. A resumable stream then makes another one.
pub(super) async fn delay_stream(call: &mut StreamingCall, group: &Group, attempts_max: u32) -> Result<(), RpcError> {
    if call.is_resumption() {
        wait_for_calm(call, group, attempts_max).await?;
    }
    let lost = lost_by(call, &group.snapshot());
    scatter(lost.len() as u32, call.start_deadline()).await;
    Ok(())
}

/// Waits until no worker has been lost for twice as long as the last call of a stream has lasted. Clears the stream's
/// record if workers keep failing without it.
async fn wait_for_calm(call: &mut StreamingCall, group: &Group, attempts_max: u32) -> Result<(), RpcError> {
    let mut changes = group.changes();
    let deadline = call.start_deadline();
    loop {
        let lost = lost_by(call, &group.snapshot());
        let Some(last) = lost.last().filter(|_| needs_trial(&lost, attempts_max)) else { return Ok(()) };
        let calm = (2 * last.lasted).clamp(DETECTION_TIME, FAR_APART);
        let last_loss = group.last_loss().map_or(last.ended_at, |at| at.max(last.ended_at));
        let is_outage = group.snapshot().outlook(call.method_id(), call.version_id()) != Outlook::Served;
        if is_outage || (last_loss > last.ended_at + calm && call.use_excuse()) {
            call.record_outage();
            return Ok(());
        }
        if timeout_at(deadline.min(last_loss + calm), changes.changed()).await.is_ok() {
            continue;
        }
        if Instant::now() >= deadline {
            return Err(super::deadline_exceeded("the stream has lost several workers, and waits until none crashes"));
        }
        if all_answer(group, deadline).await {
            return Ok(());
        }
        group.record_loss();
    }
}

/// Pings all workers, because the crash of an idle one may not have been noticed.
async fn all_answer(group: &Group, deadline: Instant) -> bool {
    let members = group.snapshot().members().to_vec();
    join_all(members.iter().map(|member| member.connection.answers(deadline))).await;
    !members.iter().any(|member| member.is_lost())
}

/// Pauses for a random time after repeated losses. Calls that fail together would otherwise get the same next worker or
/// batch, together with the call that crashes it.
pub(super) async fn scatter(lost: u32, deadline: Instant) {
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
            call.record_visit(crash % workers, || Fate::Broken);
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
