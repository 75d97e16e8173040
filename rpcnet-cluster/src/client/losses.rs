//! Handles calls that have lost workers. Such a call may have crashed them, or only have run beside one that did.

use std::{
    future::pending,
    hash::{BuildHasher, RandomState},
    sync::Arc,
    time::Duration,
};

use rpcnet::{
    __internal::{
        channel::{Fate, StreamingCall},
        timing::timeout,
    },
    ErrorKind, Executed, RpcError,
};
use tokio::time::Instant;

use super::worker_group::{Member, Snapshot};

/// Records that a stream was sent to `member`.
pub(super) fn record_visit(call: &StreamingCall, member: &Member) {
    if call.is_repeatable() {
        let health = Arc::clone(member.connection.health());
        call.record_visit(member.worker.key(), move || health.fate());
    }
}

/// Returns whether a stream has left a worker for another reason than a drain.
pub(super) fn may_have_lost_worker(call: &StreamingCall) -> bool {
    call.visits().iter().any(|(_, fate)| *fate != Fate::Drained)
}

/// Returns the number of workers whose connections have broken since the last progress of a stream.
pub(super) fn broken_by(call: &StreamingCall) -> u32 {
    call.visits().iter().filter(|(_, fate)| *fate == Fate::Broken).count() as u32
}

/// Returns the number of workers that a stream has lost since its last progress.
pub(super) fn lost_by(call: &StreamingCall, snapshot: &Snapshot) -> u32 {
    let is_back = |key: u64| {
        let mut members = snapshot.members().iter();
        members.any(|member| member.worker.key() == key && member.connection.health().fate() == Fate::Open)
    };
    let is_lost = |(key, fate): &(u64, Fate)| *fate == Fate::Broken || (*fate == Fate::Silent && !is_back(*key));
    call.visits().into_iter().filter(is_lost).count() as u32
}

/// Checks that a stream may start on one more worker after it has lost `lost`.
pub(super) fn check(lost: u32, attempts_max: u32) -> Result<(), RpcError> {
    if lost < attempts_max.max(STREAM_ATTEMPTS_MIN) {
        return Ok(());
    }
    let message = format!("the stream has lost {lost} workers without progress");
    Err(RpcError::of_channel(ErrorKind::Connection, Executed::Maybe, message).abandoned())
}

/// Pauses for a random time after repeated losses. Calls that fail together would otherwise get the same next worker or
/// batch, together with the call that crashes it.
pub(super) async fn scatter(lost: u32, deadline: Instant) {
    if lost > 1 {
        let time_left = deadline.saturating_duration_since(Instant::now());
        let share = RandomState::new().hash_one(()) as f64 / u64::MAX as f64;
        let pause = PAUSE_MAX.min(time_left / TIME_LEFT_DIVISOR).mul_f64(share);
        // Unlike the timers of tokio, this one works on any executor.
        let _ = timeout(pause, pending::<()>()).await;
    }
}

/// Streams also resume for a client that retries no calls.
const STREAM_ATTEMPTS_MIN: u32 = 3;

const PAUSE_MAX: Duration = Duration::from_millis(500);

/// The pause is at most the remaining time divided by this number.
const TIME_LEFT_DIVISOR: u32 = 4;
