//! Runs long computations without delaying the connections that share their runtime.
//!
//! The thread passes its other tasks to a new worker (`block_in_place`), and the system divides the cores between the
//! two. The computation keeps a thread of the application runtime, with its stack size and its thread-local values.

use std::sync::Arc;

use tokio::{
    runtime::Handle,
    sync::{OwnedSemaphorePermit, Semaphore},
    task::block_in_place,
};

/// Limits one kind of computation to as many threads as the runtime has workers.
#[derive(Debug)]
pub(crate) struct ComputeSlots(Arc<Semaphore>);

/// The permission for one computation.
pub(crate) struct ComputeSlot {
    _permit: Option<OwnedSemaphorePermit>,
}

impl ComputeSlots {
    /// Creates the slots for `runtime`, which must be multi-threaded.
    pub(crate) fn new(runtime: &Handle) -> Self {
        Self(Arc::new(Semaphore::new(runtime.metrics().num_workers())))
    }

    /// Waits for as long as a new computation would.
    pub(crate) async fn wait_until_free(&self) {
        drop(self.0.acquire().await);
    }

    /// Waits for a slot. The waiter needs one of its peer's `starts`, so that each peer has only a few places in the
    /// queue.
    pub(crate) fn acquire(&self, starts: Arc<Semaphore>) -> impl Future<Output = ComputeSlot> + use<> {
        let slots = Arc::clone(&self.0);
        // Neither semaphore is ever closed.
        async move {
            let _start = starts.acquire().await;
            ComputeSlot { _permit: slots.acquire_owned().await.ok() }
        }
    }
}

impl ComputeSlot {
    pub(crate) fn run<T>(self, work: impl FnOnce() -> T) -> T {
        // `block_on` restores tokio's cooperative budget, without which a handler might never yield.
        block_in_place(|| Handle::current().block_on(async { work() }))
    }
}
