//! Counts the messages in the streams of a call.

use std::{
    fmt,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
};

/// The numbers of messages in the streams of one call.
#[derive(Debug, Default)]
pub(crate) struct MessageCounts {
    pub(crate) sent: MessageCounter,
    pub(crate) received: MessageCounter,
}

/// Counts the messages in one direction.
#[derive(Default)]
pub(crate) struct MessageCounter {
    count: AtomicU64,
    /// Called at the first message.
    pub(crate) on_first: OnceLock<Box<dyn Fn() + Send + Sync>>,
}

/// The message counts of a streaming call. Messages are counted only after an interceptor has asked for the counts.
#[derive(Clone, Debug, Default)]
pub(crate) struct CountedMessages(OnceLock<Arc<MessageCounts>>);

impl CountedMessages {
    /// Starts counting if necessary, and returns the counts.
    pub(crate) fn observe(&self) -> Arc<MessageCounts> {
        Arc::clone(self.0.get_or_init(Arc::default))
    }

    /// Counts a message that this side has sent.
    pub(crate) fn count_sent(&self) {
        if let Some(counts) = self.0.get() {
            counts.sent.increment();
        }
    }

    /// Counts a message that this side has received.
    pub(crate) fn count_received(&self) {
        if let Some(counts) = self.0.get() {
            counts.received.increment();
        }
    }
}

impl MessageCounts {
    pub(crate) fn sent(&self) -> u64 {
        self.sent.count.load(Relaxed)
    }

    pub(crate) fn received(&self) -> u64 {
        self.received.count.load(Relaxed)
    }
}

impl MessageCounter {
    /// Counts a message. Only one task does so at a time, so this needs no atomic increment, which is slower.
    fn increment(&self) {
        let before = self.count.load(Relaxed);
        self.count.store(before + 1, Relaxed);
        if before == 0
            && let Some(on_first) = self.on_first.get()
        {
            on_first();
        }
    }
}

impl fmt::Debug for MessageCounter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.count.fmt(f)
    }
}
