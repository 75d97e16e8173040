//! Reads one message of a call that has a stream of its own, within the server's memory.

use std::{future::poll_fn, pin::pin, task::Poll};

use parking_lot::Mutex;

use super::Session;
use crate::{
    ErrorKind, Executed, RpcError,
    carrier::{CreditReceiver, FrameReceiver, ReadAhead},
    limits::{ArrivingMessage, Claimant, Share},
    wire::{Body, FIRST_CREDIT_BYTES},
};

impl Session {
    /// Starts granting credit for the requests of a streaming call.
    pub(super) fn grant_credit(&self, frames: &mut FrameReceiver, claimant: Claimant) {
        let memory = self.share.request_window(claimant);
        let round_trip = self.carrier.path().min_rtt();
        let mut credit = CreditReceiver::new(&self.credits, frames.position(), memory, self.host.windows, round_trip);
        // The data that has arrived with the head may have used up the first credit.
        credit.on_read(0);
        frames.read_ahead = Some(Box::new(ReadAhead::new(credit)));
    }

    /// Releases the window of a stream of requests. Returns its credit, if it had any.
    pub(super) fn end_credit(&self, frames: &mut FrameReceiver) -> Option<CreditReceiver> {
        let credit = frames.read_ahead.take()?.credit;
        if credit.window() > FIRST_CREDIT_BYTES {
            self.has_uploaded.notify_one();
        }
        Some(credit)
    }

    /// Ends the credit of a stream whose sender may be waiting for more.
    pub(super) fn stop_reading(&self, frames: &mut FrameReceiver) {
        if let Some(credit) = self.end_credit(frames) {
            credit.lift();
        }
    }
}

/// Waits for the start of the next message of a stream with credit, and returns its announced size.
pub(super) async fn announced_size(share: &Share, frames: &mut FrameReceiver) -> Result<Option<usize>, RpcError> {
    let bytes_max = share.limits().message_bytes_max();
    match frames.announced_size().await? {
        Some(size) if size > bytes_max => Err(RpcError::message_too_large(bytes_max)),
        size => Ok(size),
    }
}

/// Reads the next message, or returns `None` after the last one.
///
/// # Errors
///
/// Returns `Overloaded` if there is no memory, or if the client stalls while others need it.
pub(super) async fn message(
    share: &Share,
    frames: &mut FrameReceiver,
    arriving: ArrivingMessage<'_>,
) -> Result<Option<Body>, RpcError> {
    let arriving = Mutex::new(arriving);
    let count = |bytes| arriving.lock().add(bytes);
    let mut read = pin!(frames.next_message(share.limits().message_bytes_max(), count));
    poll_fn(|cx| match read.as_mut().poll(cx) {
        Poll::Pending if arriving.lock().memory.poll_revoked(cx).is_ready() => Poll::Ready(Err(stalled(share))),
        polled => polled,
    })
    .await
}

/// Logs and returns the error of a call that is cancelled because it has stalled.
#[cold]
pub(super) fn stalled(share: &Share) -> RpcError {
    const REASON: &str =
        "call cancelled: it makes no progress, and other calls need its memory; see `with_memory_budget`";
    share.log(REASON, "");
    RpcError::new(ErrorKind::Overloaded, Executed::Maybe, REASON)
}
