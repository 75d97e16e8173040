//! Accounts for stream data that QUIC has received but the server cannot read yet.
//!
//! There is usually little such data, because streams are read as data arrives. But a client may leave a gap at the
//! start of each stream and send the rest.

use std::{
    future::pending,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use tokio::time::{Instant, sleep_until};

use super::{fair_share::Purpose, memory::STALL_CHECKS, shared::ConnectionShared};
use crate::transport::quic;

/// Keeps the memory that is reserved for a connection's unread data up to date.
pub(super) struct UnreadMemory {
    connection: Arc<ConnectionShared>,
    unread: quic::Unread,
    /// The number of consecutive updates at which there was no room for the data.
    refusals: u32,
    updated_at: Instant,
}

impl UnreadMemory {
    pub(super) fn new(connection: &Arc<ConnectionShared>) -> Self {
        let unread = quic::Unread::of(&connection.handle);
        Self { connection: Arc::clone(connection), unread, refusals: 0, updated_at: Instant::now() }
    }

    /// Waits until the amount of unread data may have changed.
    ///
    /// # Cancel safety
    ///
    /// Cancel safe.
    pub(super) async fn changed(&self) {
        let read = async {
            match self.connection.memory.unread.load(Ordering::Relaxed) > 0 || self.refusals > 0 {
                true => sleep_until(self.updated_at + UPDATE_INTERVAL).await,
                false => pending().await,
            }
        };
        tokio::select! {
            // After a failed update, the next one is delayed, because the tasks that read the data may be about to run.
            () = self.unread.grown(), if self.refusals == 0 => {}
            () = read => {}
        }
    }

    /// Returns whether a gap in the client's stream data has stayed open for [`STALL_CHECKS`] calls of this function.
    /// See [`quic::Unread::has_old_gap`].
    pub(super) fn has_old_gap(&mut self, progress_min: usize) -> bool {
        self.unread.has_old_gap(progress_min, STALL_CHECKS)
    }

    /// Updates the reservation. If the data exceeds the client's share repeatedly, discards the requests of streams
    /// whose handlers do not read. Returns `false` if this did not help.
    pub(super) fn update(&mut self) -> bool {
        let (bytes, reserved) = (self.unread.bytes(), &self.connection.memory.unread);
        self.connection.limit_unread(bytes);
        let more = bytes.saturating_sub(reserved.load(Ordering::Relaxed));
        let has_room = more == 0
            || self.connection.add_held(more, |connection, usage| connection.allows(usage, Purpose::Existing));
        if has_room {
            reserved.fetch_add(more, Ordering::Relaxed);
        }
        self.refusals = if has_room { 0 } else { self.refusals + 1 };
        if self.refusals == REFUSALS_MAX {
            self.connection.discard_unread();
        }
        self.updated_at = Instant::now();
        self.refusals <= REFUSALS_MAX
    }
}

impl Drop for UnreadMemory {
    fn drop(&mut self) {
        self.connection.limit_unread(0);
    }
}

impl ConnectionShared {
    /// Returns whether most of the client's memory is data that waits in QUIC, while a handler does not read.
    pub(super) fn has_mostly_unread_requests(&self) -> bool {
        self.memory.is_blocked_on_handler() && self.memory.unread.load(Ordering::Relaxed) > self.memory.held() / 2
    }

    /// Discards the further requests of all streams whose handlers do not read. These handlers receive `Overloaded`.
    ///
    /// The memory is released in advance, because all other clients that wait for it would otherwise discard their
    /// requests as well. Data that remains is counted again by the next [`UnreadMemory::update`].
    pub(super) fn discard_unread(&self) {
        self.memory.no_room_for_unread.notify_waiters();
        self.limit_unread(0);
    }

    /// Releases memory that is reserved for unread data if the data has been read since the last update. Otherwise, the
    /// data would count twice for up to [`UPDATE_INTERVAL`], since it also counts for its request. Returns the number
    /// of released bytes.
    pub(super) fn release_read(&self) -> usize {
        match self.memory.unread.load(Ordering::Relaxed) {
            0 => 0,
            _ => self.limit_unread(quic::unread_bytes(&self.handle)),
        }
    }

    /// Reduces the reservation for unread data to `bytes` if it is larger. Returns the number of released bytes.
    fn limit_unread(&self, bytes: usize) -> usize {
        let released = self.memory.unread.fetch_min(bytes, Ordering::Relaxed).saturating_sub(bytes);
        if released > 0 {
            self.release_held(released);
        }
        released
    }
}

const UPDATE_INTERVAL: Duration = Duration::from_millis(100);

/// The number of refused updates before requests are discarded. At the first one, the tasks that read the data may be
/// about to run.
const REFUSALS_MAX: u32 = 2;
