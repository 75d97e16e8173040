//! Counts the bytes of a server's messages, for monitoring.

use std::sync::atomic::{AtomicU64, Ordering};

/// The total size of the messages that some connections have received and sent, without frame headers
/// and metadata.
#[derive(Debug, Default)]
#[repr(align(128))]
pub(crate) struct MessageBytes {
    pub(crate) received: AtomicU64,
    pub(crate) sent: AtomicU64,
}

impl MessageBytes {
    pub(crate) fn add(&self, received: usize, sent: usize) {
        for (total, bytes) in [(&self.received, received), (&self.sent, sent)] {
            if bytes > 0 {
                total.fetch_add(bytes as u64, Ordering::Relaxed);
            }
        }
    }
}
