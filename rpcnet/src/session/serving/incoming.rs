//! Reads one message of a call that has a stream of its own, within the server's memory.

use std::{future::poll_fn, pin::pin, task::Poll};

use parking_lot::Mutex;

use super::Session;
use crate::{
    ErrorKind, Executed, RpcError,
    carrier::{
        FrameReceiver,
        credit::{ReadAhead, Receiver},
    },
    codec::Body,
    limits::{MemoryReservation, Share, Use, Window},
    proto::FIRST_CREDIT_BYTES,
};

impl Session {
    /// Starts granting credit for the requests of a streaming call, if the client obeys it.
    pub(super) fn grant_credit(&self, frames: &mut FrameReceiver) {
        if !self.obeys_credit() {
            return;
        }
        let (memory, buffered_max) = match self.share.can_wait() {
            true => (Box::new(Window::new(&self.share)) as _, usize::MAX),
            // Under a maximum that the user has set, the data counts when it has arrived, and may exceed the maximum.
            false => (self.request_windows.window(None), FIRST_CREDIT_BYTES),
        };
        let round_trip = self.carrier.path().min_rtt();
        let mut credit = Receiver::new(&self.credits, frames.position(), memory, self.host.windows, round_trip);
        // The data that has arrived with the head may have used up the first credit.
        credit.on_read(0);
        frames.read_ahead = Some(Box::new(ReadAhead::new(credit, buffered_max)));
    }

    /// Releases the window of a stream of requests. Returns its credit, if it had any.
    pub(super) fn end_credit(&self, frames: &mut FrameReceiver) -> Option<Receiver> {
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

/// Reads the next message, or returns `None` after the last one. `memory` grows with it, for the use that `usage`
/// returns for its size. A message of up to `uncounted` bytes takes none.
///
/// # Errors
///
/// Returns `Overloaded` if there is no memory, or if the client stalls while others need it.
pub(super) async fn message(
    share: &Share,
    frames: &mut FrameReceiver,
    memory: &mut MemoryReservation,
    uncounted: usize,
    mut usage: impl FnMut(usize) -> Use + Send,
) -> Result<Option<Body>, RpcError> {
    let reserved = memory.bytes();
    // A message whose memory was granted cannot be refused for the data before and after it in its buffers.
    let is_granted = reserved > 1 || uncounted > 0;
    let granted = if is_granted { reserved.max(uncounted) + SHARED_BYTES_MAX } else { 0 };
    let memory = Mutex::new(memory);
    let mut arrived = 0;
    let count = |bytes| {
        let mut memory = memory.lock();
        memory.record_progress(bytes);
        arrived += bytes;
        if arrived > granted {
            return memory.grow_to(usage(arrived), arrived);
        }
        if arrived > reserved.max(uncounted) {
            memory.force(usage(arrived), arrived);
        }
        Ok(())
    };
    let mut read = pin!(frames.next_message(share.limits().message_bytes_max(), count));
    poll_fn(|cx| match read.as_mut().poll(cx) {
        Poll::Pending if memory.lock().poll_revoked(cx).is_ready() => Poll::Ready(Err(stalled(share))),
        polled => polled,
    })
    .await
}

/// Logs and returns the error of a call that is cancelled because it has stalled.
#[cold]
pub(super) fn stalled(share: &Share) -> RpcError {
    const REASON: &str = "call cancelled: it makes no progress, and other calls need its memory; see ";
    let settings = share.limits().memory_settings();
    share.log(REASON, settings);
    RpcError::new(ErrorKind::Overloaded, Executed::Maybe, format!("{REASON}{settings}"))
}

/// The most that the first and the last buffer of a message add to its size. It is twice s2n-quic's largest buffer, with
/// the headers of a message of the default maximum.
const SHARED_BYTES_MAX: usize = 130 * 1024;
