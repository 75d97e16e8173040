//! Accounts for stream data that the carrier has received but the session cannot read yet.
//!
//! There is usually little such data, because streams are read as data arrives. But a handler may not read its
//! requests, and a client may leave a gap at the start of each stream and send the rest.

use std::sync::atomic::{AtomicUsize, Ordering};

use tokio::sync::Notify;

use super::{Purpose, Resource, Share};

/// The memory that is reserved for a connection's unread data.
#[derive(Debug, Default)]
pub(crate) struct Unread {
    reserved: AtomicUsize,
    /// Notified when there is no memory for the data. Streams whose handlers do not read then discard their requests.
    pub(crate) no_room: Notify,
}

impl Unread {
    pub(crate) fn reserved(&self) -> usize {
        self.reserved.load(Ordering::Relaxed)
    }
}

impl Share {
    /// Resizes the reservation to the current amount of unread data. Returns whether the client's share permits it.
    pub(crate) fn reserve_unread(&self) -> bool {
        let bytes = self.link.unread_bytes();
        self.limit_unread(bytes);
        let more = bytes.saturating_sub(self.unread.reserved());
        let has_room = more == 0 || self.add_held(more, |share, usage| share.allows(usage, Purpose::Existing));
        if has_room {
            self.unread.reserved.fetch_add(more, Ordering::Relaxed);
        }
        has_room
    }

    /// Returns whether most of the client's memory is unread data, while a handler does not read.
    pub(super) fn has_mostly_unread_requests(&self) -> bool {
        self.progress.is_blocked_on_handler() && self.unread.reserved() > self.used.get(Resource::Memory) / 2
    }

    /// Discards the further requests of all streams whose handlers do not read. These handlers receive `Overloaded`.
    ///
    /// The memory is released in advance, because all other clients that wait for it would otherwise discard their
    /// requests as well. Data that remains is counted again by the next [`Share::reserve_unread`].
    pub(crate) fn discard_unread(&self) {
        self.unread.no_room.notify_waiters();
        self.limit_unread(0);
    }

    /// Releases the memory of data that has been read since the last [`Share::reserve_unread`]. It would otherwise
    /// count twice, since it also counts for its request. Returns the number of released bytes.
    pub(crate) fn release_read(&self) -> usize {
        if self.unread.reserved() == 0 { 0 } else { self.limit_unread(self.link.unread_bytes()) }
    }

    /// Reduces the reservation for unread data to `bytes` if it is larger. Returns the number of released bytes.
    pub(super) fn limit_unread(&self, bytes: usize) -> usize {
        let released = self.unread.reserved.fetch_min(bytes, Ordering::Relaxed).saturating_sub(bytes);
        if released > 0 {
            self.release_held(released);
        }
        released
    }
}
