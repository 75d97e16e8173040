//! Passes the slots that a connection holds to its waiting calls, as its [`Borrower`] decides.

use std::{
    collections::BTreeMap,
    sync::{Arc, Weak},
    time::Duration,
};

use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Notify;

use super::{Permit, Waiter, line::Supply};
#[cfg(feature = "metrics")]
use crate::metrics::{CLIENT_SLOTS, CLIENT_STUCK_SLOTS, CLIENT_USED_SLOTS, Counted};
use crate::{
    limits::{Borrower, Claim, Estimate, Feedback, Occupants},
    sys::Instant,
    wire::{AnnouncedPool, Status, Transfer},
};

/// The duration that is assumed for the calls of a method until one has returned.
const UNKNOWN_DURATION: Duration = Duration::from_millis(250);

/// A connection's part of a pool.
pub(super) struct BorrowedPool {
    demand_due: Arc<Notify>,
    state: Mutex<PoolLoan>,
    /// The calls of this connection that have a lease. A line reads them while it holds its own lock.
    pub(super) occupants: Mutex<Occupants>,
    #[cfg(feature = "metrics")]
    _counted: Counted,
}

#[derive(Default)]
struct PoolLoan {
    borrower: Borrower,
    lines: Vec<Weak<Supply>>,
    durations: BTreeMap<u64, Estimate>,
    /// The number of stuck slots in the last offer.
    offered_stuck: u32,
    is_silent: bool,
    #[cfg(feature = "metrics")]
    _counted_stuck: Option<[Counted; 2]>,
}

impl BorrowedPool {
    /// `demand_due` is notified when [`BorrowedPool::take_demand`] has a result.
    pub(super) fn new(pool: &AnnouncedPool, demand_due: Arc<Notify>) -> Self {
        let mut state = PoolLoan { borrower: Borrower::new(pool.size, pool.granted), ..PoolLoan::default() };
        // This registers the gauges.
        state.count_stuck();
        Self {
            demand_due,
            state: Mutex::new(state),
            occupants: Mutex::default(),
            #[cfg(feature = "metrics")]
            _counted: CLIENT_SLOTS.count_by(&[], pool.size),
        }
    }

    pub(super) fn has_idle(&self) -> bool {
        self.state.lock().borrower.has_idle()
    }

    pub(super) fn is_filled(&self) -> bool {
        self.state.lock().borrower.is_filled()
    }

    pub(super) fn is_stuck(&self) -> bool {
        let state = self.state.lock();
        state.stuck() == state.borrower.size()
    }

    pub(super) fn set_silent(&self, is_silent: bool) {
        let mut state = self.state.lock();
        state.is_silent = is_silent;
        state.count_stuck();
    }

    pub(super) fn slot_interval(&self, method_id: u64) -> Duration {
        let state = self.state.lock();
        let duration = state.durations.get(&method_id).and_then(Estimate::mean).unwrap_or(UNKNOWN_DURATION);
        duration / state.borrower.size().max(1)
    }

    pub(super) fn try_lease(self: &Arc<Self>, waiter: &Waiter) -> Option<Lease> {
        let mut state = self.state.lock();
        let has_slot = state.borrower.try_take(waiter.rank);
        self.unlock(state);
        has_slot.then(|| self.lease(waiter.method_id, waiter.method))
    }

    /// Hands slots to a line until the supply is dropped.
    pub(super) fn supply(self: &Arc<Self>, line: Weak<Supply>) {
        let mut state = self.state.lock();
        state.lines.push(line);
        self.settle(state);
    }

    pub(super) fn on_offer(self: &Arc<Self>, offer: &Transfer) {
        let mut state = self.state.lock();
        if offer.stuck != state.offered_stuck {
            state.offered_stuck = offer.stuck;
            state.count_stuck();
        }
        state.borrower.on_offer(offer.slots, Claim::of(offer, Instant::now()));
        self.settle(state);
    }

    /// Returns the demand that is due. `number` is the number of this pool.
    pub(super) fn take_demand(&self, number: u8) -> Option<Transfer> {
        let (returned, claim) = self.state.lock().borrower.take_demand()?;
        Some(Claim::transfer(claim, number, returned, Instant::now()))
    }

    /// Gives each idle slot to the call that ranks first, here or at a rival.
    fn settle(self: &Arc<Self>, mut state: MutexGuard<'_, PoolLoan>) {
        state.lines.retain(|line| line.strong_count() > 0);
        let lines: Vec<_> = state.lines.iter().filter_map(Weak::upgrade).filter(|line| line.is_usable()).collect();
        let mut served = Vec::new();
        loop {
            let (first, waiting) = state.waiting_in(&lines).unzip();
            let has_slot = state.borrower.settle(waiting);
            let Some(line) = first.filter(|_| has_slot) else { break };
            match line.take(state.duration_of(line.method_id)) {
                Some(call) => served.push((line, call)),
                None => state.borrower.release(),
            }
        }
        // The lease of a call that has just been cancelled is dropped, which takes the lock.
        self.unlock(state);
        for (line, call) in served {
            line.deliver(call, Permit::of_slot(self.lease(line.method_id, line.method)));
        }
    }

    fn unlock(&self, mut state: MutexGuard<'_, PoolLoan>) {
        if state.stuck() > 0 {
            state.count_stuck();
        }
        if state.borrower.is_demand_due() {
            self.demand_due.notify_one();
        }
    }

    /// Counts a slot that a stream takes over with its ticket.
    pub(super) fn lease_by_ticket(self: &Arc<Self>, method_id: u64, method: &'static str) -> Lease {
        let mut lease = self.lease(method_id, method);
        lease.call = LeaseProgress::NotBorrowed;
        lease
    }

    fn lease(self: &Arc<Self>, method_id: u64, method: &'static str) -> Lease {
        self.occupants.lock().add(method);
        Lease {
            pool: Arc::clone(self),
            method_id,
            method,
            call: LeaseProgress::Unsent,
            feedback: None,
            #[cfg(feature = "metrics")]
            _counted: CLIENT_USED_SLOTS.count(&[]),
        }
    }
}

impl PoolLoan {
    fn stuck(&self) -> u32 {
        if self.is_silent { self.borrower.size() } else { self.offered_stuck.min(self.borrower.size()) }
    }

    /// Updates the gauges.
    fn count_stuck(&mut self) {
        #[cfg(feature = "metrics")]
        {
            // The slots of running calls count as used already.
            let others = self.borrower.size().saturating_sub(self.borrower.in_use());
            let used = CLIENT_USED_SLOTS.count_by(&[], self.stuck().min(others));
            self._counted_stuck = Some([used, CLIENT_STUCK_SLOTS.count_by(&[], self.stuck())]);
        }
    }

    /// Returns the line with the first call, and the claim of all lines.
    fn waiting_in<'a>(&self, lines: &'a [Arc<Supply>]) -> Option<(&'a Supply, Claim)> {
        let claims = lines.iter().filter_map(|line| Some((&**line, line.claim(self.duration_of(line.method_id))?)));
        claims.reduce(|(first, all), (line, claim)| {
            let first = if claim.rank < all.rank { line } else { first };
            (first, all.merge(claim))
        })
    }

    fn duration_of(&self, method_id: u64) -> Duration {
        self.durations.get(&method_id).map_or(Duration::ZERO, Estimate::upper)
    }
}

/// The use of a slot by one call. Dropping it passes the slot on.
pub(crate) struct Lease {
    pool: Arc<BorrowedPool>,
    method_id: u64,
    method: &'static str,
    call: LeaseProgress,
    /// `None` unless the call has waited for the slot.
    pub(super) feedback: Option<Feedback>,
    #[cfg(feature = "metrics")]
    _counted: Counted,
}

enum LeaseProgress {
    /// The call has its stream's slot, which the connection does not hold.
    NotBorrowed,
    Unsent,
    Sent(Instant),
    /// The handler has returned after this time.
    Returned(Duration),
}

impl Lease {
    pub(crate) fn on_sent(&mut self) {
        if matches!(self.call, LeaseProgress::Unsent) {
            self.call = LeaseProgress::Sent(Instant::now());
        }
    }

    pub(crate) fn end(mut self, status: Status) {
        if let (LeaseProgress::Sent(at), Status::Ok | Status::Application(_)) = (&self.call, status) {
            self.call = LeaseProgress::Returned(at.elapsed());
        }
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        self.pool.occupants.lock().remove(self.method);
        let mut state = self.pool.state.lock();
        let mut stopped = None;
        match self.call {
            LeaseProgress::NotBorrowed => return,
            LeaseProgress::Unsent => state.borrower.release(),
            LeaseProgress::Sent(at) => {
                let duration = state.durations.entry(self.method_id).or_default();
                stopped = Some((at, duration.current()));
                duration.record_stopped(at.elapsed());
                state.borrower.abandon();
            }
            LeaseProgress::Returned(duration) => {
                state.durations.entry(self.method_id).or_default().record(duration);
                state.borrower.release();
            }
        }
        self.pool.settle(state);
        if let Some((feedback, (started_at, usually))) = self.feedback.as_ref().zip(stopped) {
            feedback.on_stopped(started_at, usually);
        }
    }
}
