//! A semaphore whose waiters go by priority, and then in the order of their arrival.

use std::{
    cmp::Reverse,
    collections::BTreeMap,
    future::poll_fn,
    sync::Arc,
    task::{Context, Poll, Waker},
};

use parking_lot::Mutex;

pub(super) struct PrioritySemaphore(Mutex<State>);

struct State {
    /// The number of free permits. It is 0 while there are waiters.
    free: usize,
    waiting: BTreeMap<Position, Waker>,
    arrivals: u64,
}

type Position = (Reverse<i16>, u64);

/// A place among the waiters, which becomes a permit when the semaphore removes it from them.
pub(super) struct Ticket {
    semaphore: Arc<PrioritySemaphore>,
    position: Position,
}

impl PrioritySemaphore {
    pub(super) fn new(permits: usize) -> Arc<Self> {
        Arc::new(Self(Mutex::new(State { free: permits, waiting: BTreeMap::new(), arrivals: 0 })))
    }

    pub(super) fn available_permits(&self) -> usize {
        self.0.lock().free
    }

    /// Joins the waiters at once, and returns a future that waits for a permit. Dropping it gives up the place.
    pub(super) fn acquire(self: &Arc<Self>, priority: i16) -> impl Future<Output = Ticket> + use<> {
        let mut state = self.0.lock();
        state.arrivals += 1;
        let position = (Reverse(priority), state.arrivals);
        if state.free > 0 {
            state.free -= 1;
        } else {
            state.waiting.insert(position, Waker::noop().clone());
        }
        let ticket = Ticket { semaphore: Arc::clone(self), position };
        async move {
            poll_fn(|cx| ticket.poll_granted(cx)).await;
            ticket
        }
    }
}

impl Ticket {
    fn poll_granted(&self, cx: &Context<'_>) -> Poll<()> {
        let mut state = self.semaphore.0.lock();
        let Some(waker) = state.waiting.get_mut(&self.position) else { return Poll::Ready(()) };
        waker.clone_from(cx.waker());
        Poll::Pending
    }
}

impl Drop for Ticket {
    fn drop(&mut self) {
        let mut state = self.semaphore.0.lock();
        if state.waiting.remove(&self.position).is_some() {
            return;
        }
        let Some((_, next)) = state.waiting.pop_first() else {
            state.free += 1;
            return;
        };
        drop(state);
        next.wake();
    }
}

#[cfg(test)]
mod tests {
    use futures::{StreamExt, stream::FuturesUnordered};

    use super::*;

    #[tokio::test]
    async fn waiters_go_by_priority_and_then_by_arrival() {
        let semaphore = PrioritySemaphore::new(1);
        let waiters = [0, -1, 0, 9, 0, 9].into_iter().enumerate().map(|(arrival, priority)| {
            let permit = semaphore.acquire(priority);
            async move {
                permit.await;
                arrival
            }
        });
        let order: Vec<_> = waiters.collect::<FuturesUnordered<_>>().collect().await;
        assert_eq!(order, [0, 3, 5, 2, 4, 1]);
    }

    #[test]
    fn dropped_waiter_loses_no_permit_whether_or_not_it_was_granted_one() {
        let semaphore = PrioritySemaphore::new(1);
        let [first, second, third] = [0; 3].map(|priority| semaphore.acquire(priority));
        drop(second);
        drop(first);
        assert_eq!(semaphore.available_permits(), 0);
        drop(third);
        assert_eq!(semaphore.available_permits(), 1);
    }
}
