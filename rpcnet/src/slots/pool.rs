//! The slots of a server, and their use by calls.

use std::{
    collections::HashMap,
    fmt,
    sync::{
        Arc, Weak,
        atomic::{AtomicBool, Ordering},
    },
    task::{self, Poll, ready},
};

use futures::future::BoxFuture;
use parking_lot::Mutex;
use tokio::{sync::Notify, time::Instant};

use super::{
    Claim, Holder,
    ledger::Ledger,
    semaphore::{PrioritySemaphore, Ticket},
};
use crate::{
    Context,
    proto::{AnnouncedPool, Transfer},
};

/// The slots that a set of methods shares.
pub(crate) struct Pool {
    size: u32,
    methods: Vec<u64>,
    /// One permit for each free slot, whichever connection holds it.
    permits: Arc<PrioritySemaphore>,
    state: Mutex<State>,
}

struct State {
    ledger: Ledger,
    /// Wakes each borrowing connection when an offer is due.
    borrowers: HashMap<Holder, Arc<Notify>>,
}

impl Pool {
    pub(crate) fn new(size: u32, methods: Vec<u64>) -> Self {
        let state = State { ledger: Ledger::new(size, Instant::now()), borrowers: HashMap::new() };
        Self { size, methods, permits: PrioritySemaphore::new(size as usize), state: Mutex::new(state) }
    }

    pub(crate) fn size(&self) -> usize {
        self.size as usize
    }

    pub(crate) fn used(&self) -> usize {
        self.size() - self.permits.available_permits()
    }

    /// Starts lending to a connection. `offer_due` is notified when [`Pool::take_offer`] has a result.
    pub(crate) fn join(&self, holder: Holder, offer_due: &Arc<Notify>) -> AnnouncedPool {
        self.state.lock().borrowers.insert(holder, Arc::clone(offer_due));
        let granted = self.change(|ledger| ledger.join(holder));
        AnnouncedPool { size: self.size, granted, methods: self.methods.clone() }
    }

    pub(crate) fn leave(&self, holder: Holder) {
        self.state.lock().borrowers.remove(&holder);
        self.change(|ledger| ledger.leave(holder));
    }

    pub(crate) fn on_demand(&self, holder: Holder, demand: &Transfer) {
        let claim = Claim::of(demand, Instant::now());
        let claim = claim.map(|claim| Claim { calls: claim.calls.min(self.size), ..claim });
        self.change(|ledger| ledger.on_demand(holder, demand.slots, claim));
    }

    /// Takes back the slots of silent holders if `claimant` waits. Returns whether it does.
    pub(crate) fn check(&self, claimant: Holder) -> bool {
        self.change(|ledger| ledger.check(claimant, Instant::now()))
    }

    /// Returns the offer that is due. `number` is the number of this pool.
    pub(crate) fn take_offer(&self, holder: Holder, number: u8) -> Option<Transfer> {
        let (granted, rivals) = self.state.lock().ledger.take_offer(holder)?;
        Some(Claim::transfer(rivals, number, granted, Instant::now()))
    }

    fn occupy(self: Arc<Self>, holder: Holder, permit: Ticket) -> Slot {
        self.change(|ledger| ledger.start_call(holder));
        Slot(Arc::new(Occupied { pool: self, holder, is_lingering: AtomicBool::new(false), _permit: permit }))
    }

    fn change<T>(&self, change: impl FnOnce(&mut Ledger) -> T) -> T {
        let State { ledger, borrowers } = &mut *self.state.lock();
        let result = change(ledger);
        ledger.settle().filter_map(|holder| borrowers.get(&holder)).for_each(|offer_due| offer_due.notify_one());
        result
    }
}

/// The [slot](crate::ServerBuilder::slots) of a call. It stays in use until the call has ended and all clones are
/// dropped.
///
/// Cancelling a call does not stop a thread. Move the slot to the thread, so that the next call waits for it:
///
/// ```
/// # fn run_model() {}
/// # async fn handler() -> Result<(), tokio::task::JoinError> {
/// let slot = rpcnet::Slot::current();
/// tokio::task::spawn_blocking(move || {
///     let _slot = slot;
///     run_model()
/// })
/// .await
/// # }
/// ```
#[derive(Clone)]
pub struct Slot(Arc<Occupied>);

/// A reference to a slot that does not keep it in use.
pub(crate) struct WeakSlot(Weak<Occupied>);

struct Occupied {
    pool: Arc<Pool>,
    holder: Holder,
    is_lingering: AtomicBool,
    /// Released after the ledger is updated, so that calls which wait at the server cannot starve the borrowers.
    _permit: Ticket,
}

impl Slot {
    /// Returns the slot of the current handler, or `None` if its method has no slots.
    pub fn current() -> Option<Self> {
        Context::current()?.slot().get()?.0.upgrade().map(Self)
    }

    /// Stops counting the slot for its connection, whose call is over.
    fn linger(&self) {
        if !self.0.is_lingering.swap(true, Ordering::Relaxed) {
            self.0.pool.change(|ledger| ledger.linger(self.0.holder));
        }
    }
}

impl fmt::Debug for Slot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Slot").finish_non_exhaustive()
    }
}

impl Drop for Occupied {
    fn drop(&mut self) {
        match *self.is_lingering.get_mut() {
            true => self.pool.change(Ledger::end_lingering),
            false => self.pool.change(|ledger| ledger.end_call(self.holder)),
        }
    }
}

/// A call's use of a slot.
pub(crate) enum SlotUse {
    Waiting(BoxFuture<'static, Slot>),
    Running(Slot),
}

impl SlotUse {
    /// Gives a call its place in the server's queue.
    pub(crate) fn new(pool: &Arc<Pool>, holder: Holder, priority: i16) -> Self {
        let permit = pool.permits.acquire(priority);
        let pool = Arc::clone(pool);
        Self::Waiting(Box::pin(async move { pool.occupy(holder, permit.await) }))
    }

    /// Gives a call its place when it is first polled.
    pub(crate) fn later(pool: &Arc<Pool>, holder: Holder, priority: i16) -> Self {
        let pool = Arc::clone(pool);
        Self::Waiting(Box::pin(async move {
            let permit = pool.permits.acquire(priority).await;
            pool.occupy(holder, permit)
        }))
    }

    /// Waits until the call of `context` has a slot.
    pub(crate) fn poll(&mut self, context: &Context, cx: &mut task::Context<'_>) -> Poll<()> {
        if let Self::Waiting(acquire) = self {
            let slot = ready!(acquire.as_mut().poll(cx));
            context.slot().get_or_init(|| WeakSlot(Arc::downgrade(&slot.0)));
            *self = Self::Running(slot);
        }
        if let Self::Running(slot) = self
            && context.poll_cancelled(cx).is_ready()
        {
            // The handler of a `no_cancel` method continues.
            slot.linger();
        }
        Poll::Ready(())
    }
}

impl Drop for SlotUse {
    fn drop(&mut self) {
        if let Self::Running(slot) = self
            && Arc::strong_count(&slot.0) > 1
        {
            slot.linger();
        }
    }
}
