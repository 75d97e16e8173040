//! Permits for the calls of a connection.

use std::{
    mem,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicUsize, Ordering},
    },
};

use tokio::sync::Semaphore;

use crate::{ErrorKind, Executed, RpcError, sys::Latch};

/// The permits for the calls of a connection, one for each concurrent unary call that the server accepts. Closed when
/// the connection accepts no more calls.
#[derive(Debug)]
pub(crate) struct CallPermits {
    /// Each call id in use holds one permit.
    permits: Semaphore,
    max_calls: usize,
    /// The number of further permits that only callbacks can take, and how many of them are in use.
    reserve: usize,
    borrowed: AtomicUsize,
    /// The number of open streaming calls. They hold no permit.
    streams: AtomicUsize,
    /// Set when `permits` is closed, to wake [`CallPermits::closed`].
    closed: Latch,
    /// Set if the connection has failed while it accepted calls.
    broken: OnceLock<()>,
    /// The reason why the permits were closed, unless the server is shutting down.
    reason: OnceLock<Box<RpcError>>,
}

/// The maximum number of concurrent calls, even if the server allows more. Calls that time out keep their ids until the
/// server has responded, so a server that never responds would otherwise fill the client's memory.
const CALLS_MAX: u32 = 65_536;

/// The permission to make one call. Released when it is dropped.
#[derive(Debug)]
pub struct CallPermit<'a>(&'a CallPermits);

/// A [`CallPermit`] that can be passed between tasks. Empty once it is attached again.
pub(super) struct OwnedCallPermit(Option<Arc<CallPermits>>);

/// A guard that counts a streaming call as in flight.
#[derive(Debug)]
pub(crate) struct CountedStream(Arc<CallPermits>);

impl CallPermits {
    pub(crate) fn new(max_calls: u32) -> Self {
        Self::with_reserve(max_calls, 1)
    }

    /// Creates permits of which calls other than callbacks can use only one of `parts` parts.
    pub(crate) fn with_reserve(max_calls: u32, parts: usize) -> Self {
        let all = max_calls.min(CALLS_MAX) as usize;
        let max_calls = (all / parts).max(all.min(1));
        Self {
            permits: Semaphore::new(max_calls),
            max_calls,
            reserve: all - max_calls,
            borrowed: AtomicUsize::new(0),
            streams: AtomicUsize::new(0),
            closed: Latch::default(),
            reason: OnceLock::new(),
            broken: OnceLock::new(),
        }
    }

    /// Waits for a permit. Callers get permits in order of arrival.
    ///
    /// # Errors
    ///
    /// Returns an error if the permits were closed.
    ///
    /// # Cancel safety
    ///
    /// A cancelled caller loses its place in the queue.
    pub(crate) async fn acquire(&self) -> Result<CallPermit<'_>, RpcError> {
        self.permits.acquire().await.map_err(|_| self.close_reason())?.forget();
        Ok(CallPermit(self))
    }

    /// Returns a permit if one is free.
    pub(crate) fn try_acquire(&self) -> Option<CallPermit<'_>> {
        self.permits.try_acquire().ok()?.forget();
        Some(CallPermit(self))
    }

    /// Returns a permit of the reserve if one is free.
    pub(crate) fn try_borrow(&self) -> Option<CallPermit<'_>> {
        let take = |borrowed| (borrowed < self.reserve && !self.is_closed()).then_some(borrowed + 1);
        self.borrowed.try_update(Ordering::SeqCst, Ordering::SeqCst, take).ok().map(|_| CallPermit(self))
    }

    /// Counts a streaming call as in flight.
    pub(crate) fn begin_stream(self: &Arc<Self>) -> CountedStream {
        self.streams.fetch_add(1, Ordering::SeqCst);
        CountedStream(Arc::clone(self))
    }

    /// Releases the permits of call ids that are free again. The reserve is filled first.
    pub(crate) fn release(&self, mut ids: usize) {
        if ids > 0 && self.borrowed.load(Ordering::Relaxed) > 0 {
            ids -= self.borrowed.update(Ordering::SeqCst, Ordering::SeqCst, |used| used.saturating_sub(ids)).min(ids);
        }
        self.permits.add_permits(ids);
    }

    /// Issues no more permits. Calls in flight continue.
    pub(crate) fn close(&self) {
        self.permits.close();
        self.closed.set();
    }

    /// Issues no more permits, although the server has not announced a shutdown.
    pub(crate) fn close_with(&self, reason: RpcError) {
        self.reason.get_or_init(|| Box::new(reason.with_executed(Executed::No)));
        self.close();
    }

    /// Issues no more permits, because the connection has failed with `error`.
    pub(crate) fn close_after(&self, error: &RpcError) {
        if !self.is_closed() && error.kind() != ErrorKind::Draining {
            self.broken.get_or_init(|| ());
        }
        self.close();
    }

    /// Returns whether the connection has failed without an earlier drain.
    pub(crate) fn is_broken(&self) -> bool {
        self.broken.get().is_some()
    }

    /// Returns the error of a call that gets no permit.
    pub(crate) fn close_reason(&self) -> RpcError {
        self.reason.get().map_or_else(draining_error, |reason| RpcError::clone(reason))
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.closed.is_set()
    }

    /// Returns whether no permit is free.
    pub(crate) fn is_exhausted(&self) -> bool {
        self.permits.available_permits() == 0
    }

    /// Returns whether any call is in flight. A cancelled call counts until the server has responded.
    pub(crate) fn is_in_use(&self) -> bool {
        self.has_calls() || self.streams.load(Ordering::SeqCst) > 0
    }

    /// Returns whether any unary call is in flight.
    fn has_calls(&self) -> bool {
        self.permits.available_permits() < self.max_calls || self.borrowed.load(Ordering::SeqCst) > 0
    }

    /// Waits until the permits are closed.
    pub(crate) async fn closed(&self) {
        self.closed.wait().await;
    }
}

impl CallPermit<'_> {
    /// Keeps the permit in use until [`CallPermits::release`] is called for the call's id.
    pub(crate) fn forget(self) {
        mem::forget(self);
    }

    /// This permit must be one of `permits`.
    pub(super) fn detach(self, permits: &Arc<CallPermits>) -> OwnedCallPermit {
        self.forget();
        OwnedCallPermit(Some(Arc::clone(permits)))
    }
}

impl OwnedCallPermit {
    /// This permit must be one of `permits`.
    pub(super) fn attach(mut self, permits: &CallPermits) -> CallPermit<'_> {
        self.0 = None;
        CallPermit(permits)
    }
}

impl Drop for OwnedCallPermit {
    fn drop(&mut self) {
        if let Some(permits) = &self.0 {
            permits.release(1);
        }
    }
}

impl Drop for CallPermit<'_> {
    fn drop(&mut self) {
        self.0.release(1);
    }
}

impl Drop for CountedStream {
    fn drop(&mut self) {
        self.0.streams.fetch_sub(1, Ordering::SeqCst);
    }
}

/// Returns the error of a call on a connection that accepts no more calls.
pub(super) fn draining_error() -> RpcError {
    RpcError::new(ErrorKind::Draining, Executed::No, "the server is shutting down: use another server")
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use futures::poll;

    use super::*;

    #[tokio::test]
    async fn waiting_callers_get_permits_in_order_of_arrival() {
        let permits = CallPermits::new(1);
        let held = permits.try_acquire().expect("one is free");
        let mut first = pin!(permits.acquire());
        let mut second = pin!(permits.acquire());
        assert!(poll!(&mut first).is_pending() && poll!(&mut second).is_pending());
        drop(held);
        assert!(permits.try_acquire().is_none(), "no caller overtakes the queue");
        assert!(poll!(&mut second).is_pending());
        drop(first.await.expect("open"));
        drop(second.await.expect("open"));
        assert!(!permits.has_calls());
    }

    #[tokio::test]
    async fn a_cancelled_caller_leaves_its_permit_to_others() {
        let permits = CallPermits::new(2);
        let held = [permits.try_acquire(), permits.try_acquire()];
        {
            let mut cancelled = pin!(permits.acquire());
            assert!(poll!(&mut cancelled).is_pending());
            drop(held);
        }
        assert!(!permits.has_calls());
        let _again = [permits.try_acquire().expect("free"), permits.try_acquire().expect("free")];
        assert!(permits.try_acquire().is_none() && permits.has_calls());
    }

    #[tokio::test]
    async fn closing_rejects_new_and_waiting_callers() {
        let permits = CallPermits::new(1);
        let held = permits.try_acquire().expect("one is free");
        let mut waiting = pin!(permits.acquire());
        assert!(poll!(&mut waiting).is_pending());
        permits.close();
        assert_eq!(waiting.await.expect_err("closed").executed(), Executed::No);
        drop(held);
        assert!(permits.try_acquire().is_none() && permits.is_closed() && !permits.has_calls());
    }
}
