//! Connects the waiting calls that can use the same connections with these connections.

use std::{
    collections::BTreeMap,
    mem,
    sync::{Arc, Weak},
    time::Duration,
};

use parking_lot::Mutex;
use tokio::sync::oneshot;

use super::{Permit, Waiter};
use crate::{
    limits::{Claim, Occupants, Order, Position},
    session::calling::Connection,
    sys::{Instant, JoinSet},
};

/// A connection that issues permits to waiting calls.
pub struct Supplier {
    connection: Arc<Connection>,
    is_usable: Box<dyn Fn() -> bool + Send + Sync>,
}

impl Supplier {
    /// Creates a supplier that gets calls while `is_usable` returns `true`. The function must not block.
    pub fn new(connection: Arc<Connection>, is_usable: impl Fn() -> bool + Send + Sync + 'static) -> Self {
        Self { connection, is_usable: Box::new(is_usable) }
    }
}

/// The waiting calls of one method that can use the same connections.
pub(super) struct CallLine {
    /// Any of the calls.
    sample: Waiter,
    calls: Mutex<Order<Recipient>>,
    /// The suppliers, by the numbers of their connections.
    subscriptions: Mutex<BTreeMap<u64, Subscription>>,
}

type Recipient = oneshot::Sender<(Arc<Connection>, Permit)>;

struct Subscription {
    supply: Arc<Supply>,
    /// The task that waits for the permits of a connection without slots. Dropping the set aborts it.
    task: JoinSet<()>,
}

impl CallLine {
    pub(super) fn new(sample: Waiter) -> Self {
        Self { sample, calls: Mutex::default(), subscriptions: Mutex::default() }
    }

    /// Waits for a permit of one of the `suppliers`. Returns `None` if the call must look for a connection again.
    pub(super) async fn wait(
        self: &Arc<Self>,
        waiter: &Waiter,
        suppliers: impl FnOnce() -> Vec<Supplier>,
    ) -> Option<(Arc<Connection>, Permit)> {
        let (recipient, received) = oneshot::channel();
        let (entry, is_first) = self.insert(waiter, recipient);
        if is_first {
            // A task that has found the line empty may be about to end.
            self.subscriptions.lock().clear();
            self.set_suppliers(suppliers);
        }
        let (connection, permit) = received.await.ok()?;
        let permit = connection.complete(permit, waiter).await?;
        let feedback = self.calls.lock().feedback(entry.position, waiter.ends_by);
        let feedback = if waiter.is_stream { feedback.of_stream() } else { feedback };
        Some((connection, if waiter.has_alternative { permit } else { permit.with_feedback(feedback) }))
    }

    /// Adds a call, and returns whether it is the first one.
    fn insert(&self, waiter: &Waiter, recipient: Recipient) -> (LineGuard<'_>, bool) {
        let mut calls = self.calls.lock();
        let position = calls.insert(waiter.rank, waiter.ends_by, recipient);
        (LineGuard { line: self, position, waiter: *waiter }, calls.first() == Some(position))
    }

    /// Replaces the connections that issue permits to the line. If there are none, all calls leave it.
    pub(super) fn set_suppliers(self: &Arc<Self>, suppliers: impl FnOnce() -> Vec<Supplier>) {
        let mut subscriptions = self.subscriptions.lock();
        // A task that continues keeps its place among the other lines that wait for the connection's permits.
        let previous = mem::take(&mut *subscriptions);
        let mut tasks: Vec<_> = previous.into_iter().map(|(id, old)| (id, old.task)).collect();
        for supplier in suppliers() {
            let connection = Arc::clone(&supplier.connection);
            let Waiter { method_id, method, .. } = self.sample;
            let supply = Arc::new(Supply { line: Arc::downgrade(self), method_id, method, supplier });
            let id = connection.number;
            let index = tasks.binary_search_by_key(&id, |(id, _)| *id);
            let mut task = index.map(|index| mem::take(&mut tasks[index].1)).unwrap_or_default();
            if let Some(pool) = connection.pool_of(method_id) {
                pool.supply(Arc::downgrade(&supply));
            } else if task.is_empty() || task.try_join_next().is_some() {
                let runtime = connection.runtime.clone();
                task.spawn_on(supply_permits(connection, self.sample, Arc::downgrade(self)), &runtime);
            }
            subscriptions.insert(id, Subscription { supply, task });
        }
        if subscriptions.is_empty() {
            self.calls.lock().clear();
        }
    }

    /// Returns this client's calls in the slots for which the line waits. Returns `None` if it waits for no slots.
    pub(super) fn occupants(&self) -> Option<Occupants> {
        let subscriptions = self.subscriptions.lock();
        let connections = subscriptions.values().map(|subscription| &subscription.supply.supplier.connection);
        let mut all: Option<Occupants> = None;
        for pool in connections.filter_map(|connection| connection.pool_of(self.sample.method_id)) {
            all.get_or_insert_default().merge(&pool.occupants.lock());
        }
        all
    }

    /// Makes the first call look for a connection again. It keeps its rank.
    pub(super) fn release_first(&self) {
        let mut calls = self.calls.lock();
        if let Some(first) = calls.first() {
            calls.remove(first);
        }
    }
}

/// Hands the permits of a connection to a line until it is empty.
async fn supply_permits(connection: Arc<Connection>, sample: Waiter, line: Weak<CallLine>) {
    let id = connection.number;
    let current_supply = || Some(Arc::clone(&line.upgrade()?.subscriptions.lock().get(&id)?.supply));
    // The task stands for all calls of the line, so it has neither an age nor a deadline.
    let proxy = || Waiter { ends_by: None, ..sample.ranked_from(Instant::now()) };
    let duration = connection.shared.permits.duration_of(sample.method_id);
    while let Some(permit) = connection.complete(Permit::default(), &proxy()).await
        && let Some(supply) = current_supply().filter(|supply| supply.is_usable())
        && let Some(call) = supply.take(duration.upper())
    {
        supply.deliver(call, permit.timed(&duration));
    }
}

/// Removes a call from its line when it is dropped.
struct LineGuard<'a> {
    line: &'a CallLine,
    position: Position,
    waiter: Waiter,
}

impl Drop for LineGuard<'_> {
    fn drop(&mut self) {
        let is_lost = !self.waiter.has_alternative || self.waiter.starts_by <= Instant::now();
        let mut calls = self.line.calls.lock();
        let _recipient = if is_lost { calls.give_up(self.position) } else { calls.remove(self.position) };
    }
}

/// A line as one of its connections sees it. `duration` is the time that a call probably needs there.
pub(super) struct Supply {
    line: Weak<CallLine>,
    pub(super) method_id: u64,
    pub(super) method: &'static str,
    supplier: Supplier,
}

impl Supply {
    pub(super) fn is_usable(&self) -> bool {
        self.supplier.connection.is_open() && (self.supplier.is_usable)()
    }

    /// Returns the number of calls, and the rank with which they compete for a slot.
    pub(super) fn claim(&self, duration: Duration) -> Option<Claim> {
        let line = self.line.upgrade()?;
        let calls = line.calls.lock();
        let (rank, _) = calls.contestant(Instant::now(), &|_| duration)?;
        Some(Claim { calls: u32::try_from(calls.len()).unwrap_or(u32::MAX), rank })
    }

    /// Removes the next call.
    pub(super) fn take(&self, duration: Duration) -> Option<Recipient> {
        let line = self.line.upgrade()?;
        let mut calls = line.calls.lock();
        let next = calls.next(Instant::now(), &|_| duration)?;
        calls.start(next)
    }

    pub(super) fn deliver(&self, call: Recipient, permit: Permit) {
        // If the call was cancelled meanwhile, dropping the permit passes it on.
        drop(call.send((Arc::clone(&self.supplier.connection), permit)));
    }
}
