//! Lets other tasks run between the batches of an endpoint.

use std::task::{Context, Poll};

/// Makes a task yield to the runtime after a batch.
///
/// The event loop continues as long as anything is ready. Without yielding, handlers on the same thread would wait
/// until the network is silent.
#[derive(Default)]
pub(super) struct YieldBudget {
    has_expired: bool,
}

impl YieldBudget {
    /// Makes the next poll yield to the runtime.
    pub(super) fn end(&mut self) {
        self.has_expired = true;
    }

    /// Renews the budget, so that the next poll does not yield. Returns whether it would have yielded.
    pub(super) fn renew(&mut self) -> bool {
        std::mem::take(&mut self.has_expired)
    }

    pub(super) fn poll(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        if self.renew() {
            cx.waker().wake_by_ref();
            return Poll::Pending;
        }
        Poll::Ready(())
    }
}
