//! Divides the spare threads of a runtime among its methods.
//!
//! A method may take a thread only while it has fewer than a multiple of the free ones. So a method whose handlers are
//! all blocked leaves threads for the others, as the dynamic thresholds of a switch's buffer do (Choudhury and Hahne
//! 1998).

use std::{
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
};

use parking_lot::Mutex;
use tokio::sync::{Mutex as AsyncMutex, Notify};

/// The threads that all methods share.
pub(super) struct ThreadBudget {
    free: Mutex<usize>,
    released: Notify,
}

impl ThreadBudget {
    pub(super) fn new(threads: usize) -> Arc<Self> {
        Arc::new(Self { free: Mutex::new(threads), released: Notify::new() })
    }
}

/// The threads of one kind of work.
pub(super) struct ThreadShare {
    budget: Arc<ThreadBudget>,
    /// How many threads the share may have for each free one.
    weight: usize,
    /// Changes only under the lock of the budget.
    used: AtomicUsize,
    /// Locked by the first waiter, so that a release wakes one task of each share.
    first_waiter: AsyncMutex<()>,
}

/// One thread of a share.
pub(super) struct SharedThread(Arc<ThreadShare>);

impl ThreadShare {
    pub(super) fn new(budget: &Arc<ThreadBudget>, weight: usize) -> Arc<Self> {
        let budget = Arc::clone(budget);
        Arc::new(Self { budget, weight, used: AtomicUsize::new(0), first_waiter: AsyncMutex::new(()) })
    }

    /// Waits for a thread, in the order of arrival.
    pub(super) async fn acquire(self: &Arc<Self>) -> SharedThread {
        let _first = self.first_waiter.lock().await;
        loop {
            let mut released = pin!(self.budget.released.notified());
            released.as_mut().enable();
            if let Some(thread) = self.try_acquire() {
                return thread;
            }
            released.await;
        }
    }

    fn try_acquire(self: &Arc<Self>) -> Option<SharedThread> {
        let mut free = self.budget.free.lock();
        if self.used.load(Ordering::Relaxed) >= self.weight * *free {
            return None;
        }
        *free -= 1;
        self.used.fetch_add(1, Ordering::Relaxed);
        Some(SharedThread(Arc::clone(self)))
    }
}

impl Drop for SharedThread {
    fn drop(&mut self) {
        let mut free = self.0.budget.free.lock();
        *free += 1;
        self.0.used.fetch_sub(1, Ordering::Relaxed);
        drop(free);
        self.0.budget.released.notify_waiters();
    }
}

#[cfg(test)]
mod tests {
    use futures::{FutureExt, poll};

    use super::*;

    fn take_all(share: &Arc<ThreadShare>) -> Vec<SharedThread> {
        std::iter::from_fn(|| share.acquire().now_or_never()).collect()
    }

    #[test]
    fn each_share_leaves_a_part_of_the_free_threads() {
        let budget = ThreadBudget::new(448);
        let taken = [1, 1, 7, 1].map(|weight| take_all(&ThreadShare::new(&budget, weight)));
        assert_eq!(taken.each_ref().map(Vec::len), [224, 112, 98, 7]);
        drop(taken);
        assert_eq!(*budget.free.lock(), 448);
    }

    #[tokio::test]
    async fn release_by_another_share_wakes_the_waiters_in_order() {
        let budget = ThreadBudget::new(1);
        let [share, other] = [1, 1].map(|weight| ThreadShare::new(&budget, weight));
        let held = other.acquire().await;
        let mut first = pin!(share.acquire());
        let mut second = pin!(share.acquire());
        assert!(poll!(&mut first).is_pending() && poll!(&mut second).is_pending());
        drop(held);
        assert!(poll!(&mut second).is_pending());
        drop(first.await);
        second.await;
    }
}
