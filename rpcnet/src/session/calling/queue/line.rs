//! The waiting calls that can use the same connections, in the order of their ranks.

use std::{
    collections::BTreeMap,
    mem,
    sync::{Arc, Weak},
    time::Duration,
};

use parking_lot::Mutex;
use tokio::{sync::oneshot, task::JoinSet, time::Instant};

use super::{Need, Room};
use crate::{
    RpcError,
    session::calling::Connection,
    slots::{Claim, Rank},
    sys::any_executor::timeout_at,
};

/// A connection that gives room to a line.
pub trait Supplier: Clone + Send + Sync + 'static {
    /// Returns the connection.
    fn connection(&self) -> &Arc<Connection>;

    /// Returns whether the connection should get a call now. Must not block.
    fn is_usable(&self) -> bool;
}

impl Supplier for Arc<Connection> {
    fn connection(&self) -> &Arc<Connection> {
        self
    }

    fn is_usable(&self) -> bool {
        true
    }
}

/// The waiting calls of one method that can use the same connections.
pub struct Line<S> {
    /// The need of any of the calls.
    need: Need,
    calls: Mutex<Calls<S>>,
    supplies: Mutex<Supplies>,
}

/// The suppliers of a line, by the addresses of their connections in memory.
type Supplies = BTreeMap<usize, Subscription>;

struct Subscription {
    taker: Arc<dyn Taker>,
    /// The task that waits for the permits of a connection without slots. Dropping the set aborts it.
    task: JoinSet<()>,
}

/// How many calls are checked for enough time. It bounds the work for each free slot.
const CHECKED_CALLS_MAX: usize = 64;

/// The rank of a call, and a number that orders equal ranks.
type Key = (Rank, u64);

struct Calls<S> {
    waiting: BTreeMap<Key, Waiter<S>>,
    arrivals: u64,
}

struct Waiter<S> {
    ends_by: Option<Instant>,
    room: oneshot::Sender<(S, Room)>,
}

impl<S> Calls<S> {
    /// Returns the call to start next, if calls take `duration`.
    ///
    /// Under lasting overload, the oldest call would start just before its deadline, and waste the slot. So it yields
    /// to a call of its priority that has enough time, or else to the newest one.
    fn next(&self, duration: Duration) -> Option<Key> {
        let (first, _) = self.waiting.keys().next()?;
        let now = Instant::now();
        let mut equals = self.waiting.range(..=(Rank::new(first.priority.0, now).max(*first), u64::MAX));
        let has_time = |call: &Waiter<S>| call.ends_by.is_none_or(|deadline| now + duration <= deadline);
        let in_time = equals.clone().take(CHECKED_CALLS_MAX).find(|(_, call)| has_time(call));
        in_time.or_else(|| equals.next_back()).map(|(key, _)| *key)
    }
}

impl<S: Supplier> Line<S> {
    /// Returns the line that `existing` refers to, and creates it if no call waits in it.
    pub fn get_or_create(existing: &mut Weak<Self>, need: &Need) -> Arc<Self> {
        existing.upgrade().unwrap_or_else(|| {
            let calls = Mutex::new(Calls { waiting: BTreeMap::new(), arrivals: 0 });
            let line = Arc::new(Self { need: *need, calls, supplies: Mutex::default() });
            *existing = Arc::downgrade(&line);
            line
        })
    }

    /// Waits for room at one of the `suppliers`. Returns `None` if the call must look for a connection again.
    ///
    /// # Errors
    ///
    /// Returns an error if the deadline passes.
    pub async fn wait(
        self: &Arc<Self>,
        need: &Need,
        suppliers: impl FnOnce() -> Vec<S>,
    ) -> Result<Option<(S, Room)>, RpcError> {
        let (room, received) = oneshot::channel();
        let (_entry, is_first) = self.insert(need.rank, Waiter { ends_by: need.ends_by, room });
        if is_first {
            // A task that has found the line empty may be about to end.
            self.supplies.lock().clear();
            self.set_suppliers(suppliers);
        }
        let wait = async {
            let (supplier, room) = received.await.ok()?;
            let room = supplier.connection().with_permit(room, need).await?;
            Some((supplier, room))
        };
        timeout_at(need.starts_by, wait).await.map_err(|_| need.expired())
    }

    /// Adds a call, and returns whether it is the first one.
    fn insert(&self, rank: Rank, waiter: Waiter<S>) -> (Entry<'_, S>, bool) {
        let mut calls = self.calls.lock();
        calls.arrivals += 1;
        let key = (rank, calls.arrivals);
        calls.waiting.insert(key, waiter);
        (Entry { line: self, key }, calls.waiting.keys().next() == Some(&key))
    }

    /// Replaces the connections that give room to the line. If there are none, all calls leave it.
    pub fn set_suppliers(self: &Arc<Self>, suppliers: impl FnOnce() -> Vec<S>) {
        let mut supplies = self.supplies.lock();
        // A task that continues keeps its place among the other lines that wait for the connection's permits.
        let mut tasks: BTreeMap<_, _> = mem::take(&mut *supplies).into_iter().map(|(id, old)| (id, old.task)).collect();
        for supplier in suppliers() {
            let connection = Arc::clone(supplier.connection());
            let method_id = self.need.method_id;
            let taker: Arc<dyn Taker> = Arc::new(Supply { line: Arc::downgrade(self), method_id, supplier });
            let id = Arc::as_ptr(&connection).addr();
            let mut task = tasks.remove(&id).unwrap_or_default();
            if let Some(pool) = connection.pool_of(method_id) {
                pool.supply(Arc::downgrade(&taker));
            } else if task.is_empty() || task.try_join_next().is_some() {
                let runtime = connection.runtime.clone();
                task.spawn_on(supply_permits(connection, self.need, Arc::downgrade(self)), &runtime);
            }
            supplies.insert(id, Subscription { taker, task });
        }
        if supplies.is_empty() {
            self.calls.lock().waiting.clear();
        }
    }

    /// Makes the first call look for a connection again. It keeps its rank.
    pub fn release_first(&self) {
        self.calls.lock().waiting.pop_first();
    }
}

/// Hands the permits of a connection to a line until it is empty.
async fn supply_permits<S: Supplier>(connection: Arc<Connection>, need: Need, line: Weak<Line<S>>) {
    let id = Arc::as_ptr(&connection).addr();
    let taker = || Some(Arc::clone(&line.upgrade()?.supplies.lock().get(&id)?.taker));
    while let Some(room) = connection.with_permit(Room::default(), &need).await
        && let Some(deliver) = taker().filter(|line| line.is_usable()).and_then(|line| line.take(Duration::ZERO))
    {
        deliver(room);
    }
}

/// Removes a call from its line when it is dropped.
struct Entry<'a, S> {
    line: &'a Line<S>,
    key: Key,
}

impl<S> Drop for Entry<'_, S> {
    fn drop(&mut self) {
        self.line.calls.lock().waiting.remove(&self.key);
    }
}

/// Passes room to a call that has left its line.
pub(super) type Deliver = Box<dyn FnOnce(Room) + Send>;

/// A line as one of its connections sees it. `duration` is the time that a call probably needs there.
pub(super) trait Taker: Send + Sync {
    fn method_id(&self) -> u64;

    fn is_usable(&self) -> bool;

    /// Returns the number of calls, and the rank of the next one.
    fn claim(&self, duration: Duration) -> Option<Claim>;

    /// Removes the next call.
    fn take(&self, duration: Duration) -> Option<Deliver>;
}

struct Supply<S> {
    line: Weak<Line<S>>,
    method_id: u64,
    supplier: S,
}

impl<S: Supplier> Taker for Supply<S> {
    fn method_id(&self) -> u64 {
        self.method_id
    }

    fn is_usable(&self) -> bool {
        self.supplier.connection().is_open() && self.supplier.is_usable()
    }

    fn claim(&self, duration: Duration) -> Option<Claim> {
        let line = self.line.upgrade()?;
        let calls = line.calls.lock();
        let (rank, _) = calls.next(duration)?;
        Some(Claim { calls: u32::try_from(calls.waiting.len()).unwrap_or(u32::MAX), rank })
    }

    fn take(&self, duration: Duration) -> Option<Deliver> {
        let line = self.line.upgrade()?;
        let mut calls = line.calls.lock();
        let key = calls.next(duration)?;
        let waiter = calls.waiting.remove(&key)?;
        let supplier = self.supplier.clone();
        // If the call was cancelled meanwhile, dropping the room passes it on.
        Some(Box::new(move |room| drop(waiter.room.send((supplier, room)))))
    }
}
