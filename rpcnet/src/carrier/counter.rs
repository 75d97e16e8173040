//! A number of events that one task counts, and for which others can wait.

use std::{
    pin::pin,
    sync::atomic::{AtomicBool, AtomicU32, Ordering},
};

use tokio::sync::Notify;

/// A count that wraps around. Counting takes no locked instruction unless a task waits.
#[derive(Debug, Default)]
pub(super) struct WrappingCounter {
    count: AtomicU32,
    is_awaited: AtomicBool,
    changed: Notify,
}

impl WrappingCounter {
    /// Counts an event. Only one task may call this method.
    #[inline]
    pub(super) fn increment(&self) {
        self.count.store(self.get().wrapping_add(1), Ordering::Relaxed);
        if self.is_awaited.load(Ordering::Relaxed) {
            self.wake();
        }
    }

    #[cold]
    fn wake(&self) {
        self.is_awaited.store(false, Ordering::SeqCst);
        self.changed.notify_waiters();
    }

    pub(super) fn get(&self) -> u32 {
        self.count.load(Ordering::Relaxed)
    }

    /// Waits until the count differs from `count`.
    ///
    /// An event in the same nanoseconds as the start of the wait may only be noticed with the next one, because
    /// [`WrappingCounter::increment`] has no fence. Callers need a timer as well.
    pub(super) async fn changed_from(&self, count: u32) {
        loop {
            let mut changed = pin!(self.changed.notified());
            changed.as_mut().enable();
            self.is_awaited.store(true, Ordering::SeqCst);
            if self.count.load(Ordering::SeqCst) != count {
                return;
            }
            changed.await;
        }
    }
}
