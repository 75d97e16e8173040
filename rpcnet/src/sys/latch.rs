//! An event that happens once.

use tokio::sync::Semaphore;

/// An event that happens once, and that any number of tasks can wait for.
#[derive(Debug)]
pub struct Latch(Semaphore);

impl Default for Latch {
    fn default() -> Self {
        Self(Semaphore::new(0))
    }
}

impl Latch {
    /// Wakes all current and future waiters.
    pub fn set(&self) {
        self.0.close();
    }

    /// Returns whether the event has happened. Takes one atomic load.
    #[inline]
    pub fn is_set(&self) -> bool {
        self.0.is_closed()
    }

    /// Waits until the event has happened. Cancel safe.
    pub async fn wait(&self) {
        // The semaphore has no permits, so this returns only when it is closed.
        let _ = self.0.acquire().await;
    }
}
