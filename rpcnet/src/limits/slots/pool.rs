//! The slots of a server, and their use by calls.

use std::{
    collections::BTreeMap,
    fmt, ptr,
    sync::{Arc, Weak},
    task::{self, Poll, ready},
    time::Duration,
};

use futures::future::BoxFuture;
use parking_lot::Mutex;
use tokio::sync::{Notify, OwnedMutexGuard};

use super::{
    Claim, Holder,
    handover::SeatedStreams,
    ledger::SlotLedger,
    stuck::{BatchId, RunningWork, WorkId},
};
use crate::{
    Context,
    call::ticket_in,
    limits::waiting::{Applicant, Feedback, Semaphore, Ticket},
    sys::Instant,
    wire::{AnnouncedPool, SlotLookup, SlotTicket, Transfer},
};

/// The slots that a set of methods shares.
pub(crate) struct Pool {
    size: u32,
    methods: Vec<u64>,
    /// One permit for each free slot, whichever connection holds it.
    permits: Arc<Semaphore<()>>,
    state: Mutex<PoolState>,
    pub(super) streams: SeatedStreams,
    work: RunningWork,
}

struct PoolState {
    ledger: SlotLedger,
    stuck: u32,
    /// Wakes each borrowing connection when an offer is due.
    borrowers: BTreeMap<Holder, Arc<Notify>>,
}

impl Pool {
    pub(crate) fn new(size: u32, methods: Vec<u64>, stuck_after: Duration) -> Self {
        let state = PoolState { ledger: SlotLedger::new(size, Instant::now()), stuck: 0, borrowers: BTreeMap::new() };
        let permits = Arc::new(Semaphore::new(size as usize, Duration::ZERO));
        Self {
            size,
            methods,
            permits,
            state: Mutex::new(state),
            streams: SeatedStreams::default(),
            work: RunningWork::new(stuck_after),
        }
    }

    pub(crate) fn size(&self) -> usize {
        self.size as usize
    }

    pub(crate) fn used(&self) -> usize {
        self.permits.used()
    }

    pub(crate) fn stuck(&self) -> usize {
        self.state.lock().stuck as usize
    }

    /// Names the methods whose work holds the slots. Returns `None` if there is no such work.
    pub(crate) fn occupants(&self) -> Option<String> {
        self.work.occupants()
    }

    pub(crate) fn find_stuck_work(&self) {
        let overdue = self.work.check(Instant::now());
        // The slot of a handler that blocks its task still counts for its connection.
        overdue.iter().filter_map(|slot| slot.0.upgrade()).for_each(|turn| Slot(turn).linger());
        self.update_stuck();
    }

    /// Tells all borrowers if the number of stuck slots has changed. A stuck pool lends nothing.
    fn update_stuck(&self) {
        let mut state = self.state.lock();
        let stuck = self.work.stuck(self.size);
        if stuck != state.stuck {
            state.stuck = stuck;
            state.ledger.resize(if stuck == self.size { 0 } else { self.size });
            state.ledger.settle().for_each(drop);
            state.borrowers.values().for_each(|offer_due| offer_due.notify_one());
        }
    }

    /// Starts lending to a connection. `offer_due` is notified when [`Pool::take_offer`] has a result.
    pub(crate) fn join(&self, holder: Holder, offer_due: &Arc<Notify>) -> AnnouncedPool {
        self.state.lock().borrowers.insert(holder, Arc::clone(offer_due));
        let granted = self.change(|ledger| ledger.join(holder));
        if self.stuck() > 0 {
            offer_due.notify_one();
        }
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

    /// Returns the offer that is due. `number` is the number of this pool, and `known_stuck` is from the last offer.
    pub(crate) fn take_offer(&self, holder: Holder, number: u8, known_stuck: u32) -> Option<Transfer> {
        let PoolState { ref mut ledger, stuck, .. } = *self.state.lock();
        let (granted, rivals) = match ledger.take_offer(holder) {
            Some(offer) => offer,
            None if stuck != known_stuck => (0, ledger.rivals_of(holder)),
            None => return None,
        };
        Some(Transfer { stuck, ..Claim::transfer(rivals, number, granted, Instant::now()) })
    }

    pub(crate) fn has_slot_of(&self, stream: &SlotLookup) -> bool {
        self.streams.contains(stream) && (self.stuck() == 0 || !self.work.is_stuck(stream))
    }

    /// Joins the server's queue at once, and returns the wait for a slot.
    pub(super) fn occupy(
        self: &Arc<Self>,
        holder: Holder,
        applicant: Applicant,
        stream: Option<SlotLookup>,
    ) -> impl Future<Output = Arc<Occupied>> + use<> {
        let permit = self.permits.acquire((), applicant);
        let pool = Arc::clone(self);
        async move {
            let permit = permit.await;
            pool.change(|ledger| ledger.start_call(Some(holder)));
            Arc::new(Occupied { pool, holder: Mutex::new(Some(holder)), stream, permit })
        }
    }

    fn change<T>(&self, change: impl FnOnce(&mut SlotLedger) -> T) -> T {
        let PoolState { ledger, borrowers, .. } = &mut *self.state.lock();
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
pub struct Slot(Arc<SlotWork>);

/// A reference to a slot that does not keep it in use.
#[derive(Clone)]
pub(super) struct WeakSlot(Weak<SlotWork>);

/// A slot whose call has an input in a running batch.
pub(crate) struct BatchedSlot {
    slot: Slot,
    batch: BatchId,
}

impl Drop for BatchedSlot {
    fn drop(&mut self) {
        self.slot.0.occupied.pool.work.leave_batch(self.slot.work_id(), self.batch);
    }
}

/// The use of a slot by the work of one call.
struct SlotWork {
    occupied: Arc<Occupied>,
    /// Makes the next call of a resumable stream wait.
    _guard: Option<OwnedMutexGuard<()>>,
}

/// A slot that is not free.
pub(super) struct Occupied {
    pool: Arc<Pool>,
    /// The connection for which the slot counts. `None` if it counts by itself.
    holder: Mutex<Option<Holder>>,
    stream: Option<SlotLookup>,
    /// Released after the ledger is updated, so that calls which wait at the server cannot starve the borrowers.
    permit: Ticket<()>,
}

impl Slot {
    /// Returns the slot of the current handler, or `None` if its method has no slots.
    pub fn current() -> Option<Self> {
        // A browser has no server. Without this check, its client would contain the pool, to release the slot.
        if cfg!(browser) {
            return None;
        }
        Context::current()?.slot().get()?.upgrade()?.downcast().ok().map(Self)
    }

    pub(super) fn new(occupied: Arc<Occupied>, guard: Option<OwnedMutexGuard<()>>) -> Self {
        Self(Arc::new(SlotWork { occupied, _guard: guard }))
    }

    pub(crate) fn into_batched(self, batch: BatchId) -> BatchedSlot {
        self.0.occupied.pool.work.enter_batch(self.work_id(), batch);
        BatchedSlot { slot: self, batch }
    }

    fn work_id(&self) -> WorkId {
        Arc::as_ptr(&self.0).addr()
    }

    /// Gives the slot to the handler of a call.
    fn start_work(&self, context: &Context) {
        let turn = Arc::downgrade(&self.0);
        context.slot().get_or_init(|| turn.clone() as _);
        let Occupied { pool, stream, .. } = &*self.0.occupied;
        pool.work.insert(self.work_id(), context.clone(), WeakSlot(turn), *stream);
    }

    /// Stops counting the slot for its connection, whose call is over.
    fn linger(&self) {
        self.0.occupied.count_for(None);
    }
}

/// Returns the ticket of the stream that the current handler serves.
pub(crate) fn current_ticket() -> Option<SlotTicket> {
    match Slot::current().and_then(|slot| slot.0.occupied.stream) {
        Some(stream) => Some(stream.ticket),
        None => ticket_in(Context::current()?.metadata()),
    }
}

impl fmt::Debug for Slot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Slot").finish_non_exhaustive()
    }
}

impl Drop for SlotWork {
    fn drop(&mut self) {
        let was_stuck = self.occupied.pool.work.remove(ptr::from_ref::<Self>(self).addr());
        if was_stuck {
            self.occupied.pool.update_stuck();
        }
    }
}

impl Occupied {
    pub(super) fn count_for(&self, next: Option<Holder>) {
        let mut holder = self.holder.lock();
        if *holder != next {
            self.pool.change(|ledger| {
                ledger.end_call(*holder);
                ledger.start_call(next);
            });
            *holder = next;
        }
    }
}

impl Drop for Occupied {
    fn drop(&mut self) {
        if let Some(stream) = &self.stream {
            self.pool.streams.on_released(stream);
        }
        self.pool.change(|ledger| ledger.end_call(*self.holder.get_mut()));
    }
}

/// A call's use of a slot.
pub(crate) enum SlotUse {
    Waiting(BoxFuture<'static, Option<Slot>>),
    Running(Slot),
    /// The call may only run in the slot of its ticket, which is gone.
    Refused,
}

impl SlotUse {
    /// Gives a call its place in the server's queue.
    pub(crate) fn new(pool: &Arc<Pool>, holder: Holder, applicant: Applicant) -> Self {
        let occupied = pool.occupy(holder, applicant, None);
        Self::Waiting(Box::pin(async move { Some(Slot::new(occupied.await, None)) }))
    }

    /// Gives a call its place when it is first polled.
    pub(crate) fn later(pool: &Arc<Pool>, holder: Holder, applicant: Applicant) -> Self {
        let pool = Arc::clone(pool);
        Self::Waiting(Box::pin(async move { Some(Slot::new(pool.occupy(holder, applicant, None).await, None)) }))
    }

    /// Returns the feedback of a call that has waited for its slot.
    pub(crate) fn feedback(&self) -> Option<&Feedback> {
        let Self::Running(slot) = self else { return None };
        slot.0.occupied.permit.feedback.as_ref()
    }

    /// Waits until the call of `context` has a slot, or is refused.
    pub(crate) fn poll(&mut self, context: &Context, cx: &mut task::Context<'_>) -> Poll<()> {
        if let Self::Waiting(acquire) = self {
            let slot = ready!(acquire.as_mut().poll(cx));
            if let Some(slot) = &slot {
                slot.start_work(context);
            }
            *self = slot.map_or(Self::Refused, Self::Running);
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
