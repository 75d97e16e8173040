//! Tells whether a connection is idle.

use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use tokio::time::sleep;

/// Counts the requests of a connection.
#[derive(Default)]
pub(crate) struct Activity {
    started: AtomicUsize,
    ended: AtomicUsize,
}

/// A guard that counts a request until its response is written.
pub(crate) struct Active(Arc<Activity>);

impl Activity {
    pub(crate) fn begin(self: &Arc<Self>) -> Active {
        self.started.fetch_add(1, Ordering::SeqCst);
        Active(Arc::clone(self))
    }

    pub(crate) fn is_unused(&self) -> bool {
        self.started.load(Ordering::SeqCst) == 0
    }

    /// Waits until no request was in flight for a whole `period`, which can take twice as long to notice.
    pub(crate) async fn until_idle(&self, period: Duration) {
        loop {
            let ended = self.ended.load(Ordering::SeqCst);
            sleep(period).await;
            if self.started.load(Ordering::SeqCst) == ended {
                return;
            }
        }
    }
}

impl Drop for Active {
    fn drop(&mut self) {
        self.0.ended.fetch_add(1, Ordering::SeqCst);
    }
}
