//! The memory of decoded requests, and the wait of streams for it.

use std::{
    pin::Pin,
    sync::{Arc, atomic::Ordering},
    task::{self, Poll, ready},
    time::Duration,
};

use tokio::time::{Instant, Sleep, sleep};

use super::{MemoryReservation, STALL_TIMEOUT, Share, Until, Use};
use crate::call::{ByteBudget, DecodingWait};

/// The pause between two attempts of a call whose metadata or decoded value does not fit.
pub(crate) const DECODING_PAUSE: Duration = Duration::from_millis(250);

/// Accounts for a decoded request.
#[derive(Debug)]
pub(super) struct DecodedRequest {
    memory: MemoryReservation,
    has_room: bool,
}

impl DecodedRequest {
    pub(super) fn new(share: &Arc<Share>) -> Self {
        Self { memory: MemoryReservation::new(share, Until::Processed), has_room: false }
    }
}

impl ByteBudget for DecodedRequest {
    fn resize(&mut self, bytes: usize) -> bool {
        let memory = &mut self.memory;
        self.has_room = memory.share().limits().permits_decoded(bytes)
            && memory.resize_if(Use::Overhead, bytes, |standing, more| standing.allows_decoded(more));
        self.has_room
    }
}

impl Drop for DecodedRequest {
    fn drop(&mut self) {
        if self.has_room {
            self.memory.share().accounts.released_values.fetch_add(1, Ordering::Relaxed);
        }
    }
}

/// A message that waits to be decoded. It has stalled if the server releases no decoded value for the stall timeout.
pub(super) struct UndecodedMessage {
    message: MemoryReservation,
    pause: Pin<Box<Sleep>>,
    released_values: u64,
    moved_at: Instant,
}

impl UndecodedMessage {
    /// Returns `None` if there is no room for the message itself.
    pub(super) fn new(share: &Arc<Share>, bytes: usize) -> Option<Self> {
        let mut message = MemoryReservation::new(share, Until::Processed);
        message.resize_if(Use::Item, bytes, |standing, more| standing.allows_undecoded(more)).then(|| Self {
            message,
            pause: Box::pin(sleep(DECODING_PAUSE)),
            released_values: share.accounts.released_values.load(Ordering::Relaxed),
            moved_at: Instant::now(),
        })
    }
}

impl DecodingWait for UndecodedMessage {
    fn poll_attempt(&mut self, cx: &mut task::Context<'_>) -> Poll<bool> {
        ready!(self.pause.as_mut().poll(cx));
        let (share, now) = (self.message.share(), Instant::now());
        self.pause.as_mut().reset(now + DECODING_PAUSE);
        let released_values = share.accounts.released_values.load(Ordering::Relaxed);
        if released_values != self.released_values {
            (self.released_values, self.moved_at) = (released_values, now);
        }
        Poll::Ready(now - self.moved_at < STALL_TIMEOUT)
    }
}
