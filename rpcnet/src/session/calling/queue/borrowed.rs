//! The slots that a connection holds in one of the server's pools.

use std::{
    collections::BTreeMap,
    mem,
    sync::{Arc, Weak},
    time::Duration,
};

use parking_lot::{Mutex, MutexGuard};
use tokio::{sync::Notify, time::Instant};

use super::{Room, line::Taker};
#[cfg(feature = "metrics")]
use crate::metrics::{CLIENT_SLOTS, CLIENT_USED_SLOTS, Counted};
use crate::{
    proto::{AnnouncedPool, Status, Transfer},
    slots::{Claim, Rank},
};

/// A connection's part of a pool.
pub(super) struct Borrowed {
    size: u32,
    demand_due: Arc<Notify>,
    state: Mutex<State>,
    #[cfg(feature = "metrics")]
    _counted: Counted,
}

#[derive(Default)]
struct State {
    held: u32,
    /// The held slots without a call. There are none while a line or a rival waits.
    idle: u32,
    /// The slots to return with the next demand.
    returned: u32,
    /// The calls that wait at the server's other clients.
    rivals: Option<Claim>,
    /// This end's claim, as in the last or the next demand.
    claim: Option<Claim>,
    is_demand_due: bool,
    lines: Vec<Weak<dyn Taker>>,
    durations: BTreeMap<u64, Estimate>,
}

impl Borrowed {
    /// `demand_due` is notified when [`Borrowed::take_demand`] has a result.
    pub(super) fn new(pool: &AnnouncedPool, demand_due: Arc<Notify>) -> Self {
        Self {
            size: pool.size,
            demand_due,
            state: Mutex::new(State { held: pool.granted, idle: pool.granted, ..State::default() }),
            #[cfg(feature = "metrics")]
            _counted: CLIENT_SLOTS.count_by(&[], pool.size),
        }
    }

    pub(super) fn has_idle(&self) -> bool {
        self.state.lock().idle > 0
    }

    /// Returns whether the calls of this connection use all slots of the pool.
    pub(super) fn is_filled(&self) -> bool {
        let state = self.state.lock();
        state.held - state.idle >= self.size
    }

    /// Takes an idle slot. If there is none, claims one, so that slots move to the callers that prefer this server.
    pub(super) fn try_lease(self: &Arc<Self>, method_id: u64, rank: Rank) -> Option<Lease> {
        let mut state = self.state.lock();
        if state.idle == 0 {
            self.claim(&mut state, Claim { calls: 1, rank });
            return None;
        }
        state.idle -= 1;
        drop(state);
        Some(self.lease(method_id))
    }

    /// Hands slots to a line until it is dropped.
    pub(super) fn supply(self: &Arc<Self>, line: Weak<dyn Taker>) {
        let mut state = self.state.lock();
        state.lines.push(line);
        self.settle(state);
    }

    pub(super) fn on_offer(self: &Arc<Self>, offer: &Transfer) {
        let mut state = self.state.lock();
        let granted = offer.slots.min(u32::MAX - state.held);
        if granted > 0 {
            state.held += granted;
            state.idle += granted;
            state.claim = None;
        }
        state.rivals = Claim::of(offer, Instant::now());
        self.settle(state);
    }

    /// Returns the demand that is due. `number` is the number of this pool.
    pub(super) fn take_demand(&self, number: u8) -> Option<Transfer> {
        let mut state = self.state.lock();
        let is_due = mem::take(&mut state.is_demand_due);
        is_due.then(|| Claim::transfer(state.claim, number, mem::take(&mut state.returned), Instant::now()))
    }

    /// Gives each idle slot to the call that ranks first, here or at a rival. Claims slots for the remaining calls.
    fn settle(self: &Arc<Self>, mut state: MutexGuard<'_, State>) {
        state.lines.retain(|line| line.strong_count() > 0);
        let lines: Vec<_> = state.lines.iter().filter_map(Weak::upgrade).filter(|line| line.is_usable()).collect();
        let mut served = Vec::new();
        while state.idle > 0 {
            let first = state.claims(&lines).min_by_key(|(_, claim)| claim.rank);
            match (first, state.rivals) {
                (Some((line, own)), rivals) if rivals.is_none_or(|rivals| own.rank <= rivals.rank) => {
                    if let Some(deliver) = line.take(state.duration_of(line.method_id())) {
                        state.idle -= 1;
                        served.push((line.method_id(), deliver));
                    }
                }
                (_, Some(rivals)) => {
                    let count = state.idle.min(rivals.calls);
                    state.idle -= count;
                    state.rivals = (count < rivals.calls).then(|| Claim { calls: rivals.calls - count, ..rivals });
                    self.give_back(&mut state, count);
                }
                (_, None) => break,
            }
        }
        let waiting = state.claims(&lines).map(|(_, claim)| claim).reduce(Claim::merge);
        if let Some(claim) = waiting {
            self.claim(&mut state, claim);
        }
        // The lease of a call that has just been cancelled is dropped, which takes the lock.
        drop(state);
        for (method_id, deliver) in served {
            deliver(Room::of_slot(self.lease(method_id)));
        }
    }

    fn claim(&self, state: &mut State, claim: Claim) {
        let is_news = state.claim.is_none_or(|known| claim.rank < known.rank);
        if is_news && state.held < self.size {
            state.claim = Some(claim);
            self.schedule_demand(state);
        }
    }

    /// Returns slots to the server. The claim is dropped, because its rank may be outdated.
    fn give_back(&self, state: &mut State, count: u32) {
        state.held -= count;
        state.returned = state.returned.saturating_add(count);
        state.claim = None;
        self.schedule_demand(state);
    }

    fn schedule_demand(&self, state: &mut State) {
        state.is_demand_due = true;
        self.demand_due.notify_one();
    }

    fn lease(self: &Arc<Self>, method_id: u64) -> Lease {
        Lease {
            pool: Arc::clone(self),
            method_id,
            call: Progress::Unsent,
            #[cfg(feature = "metrics")]
            _counted: CLIENT_USED_SLOTS.count(&[]),
        }
    }
}

impl State {
    fn claims<'a>(&self, lines: &'a [Arc<dyn Taker>]) -> impl Iterator<Item = (&'a Arc<dyn Taker>, Claim)> {
        lines.iter().filter_map(|line| Some((line, line.claim(self.duration_of(line.method_id()))?)))
    }

    fn duration_of(&self, method_id: u64) -> Duration {
        self.durations.get(&method_id).map_or(Duration::ZERO, Estimate::upper)
    }
}

/// The smoothed duration of a method's calls, with the weights that TCP uses for round trips (RFC 6298).
struct Estimate {
    mean: Duration,
    deviation: Duration,
}

impl Estimate {
    fn record(&mut self, duration: Duration) {
        self.deviation = (self.deviation * 3 + self.mean.abs_diff(duration)) / 4;
        self.mean = (self.mean * 7 + duration) / 8;
    }

    /// Returns a duration that few calls exceed. The eighth allows for the server's earlier deadline.
    fn upper(&self) -> Duration {
        self.mean + (4 * self.deviation).max(self.mean / 8)
    }
}

/// The use of a slot by one call. Dropping it passes the slot on.
pub(crate) struct Lease {
    pool: Arc<Borrowed>,
    method_id: u64,
    call: Progress,
    #[cfg(feature = "metrics")]
    _counted: Counted,
}

enum Progress {
    Unsent,
    Sent(Instant),
    /// The handler has returned after this time.
    Returned(Duration),
}

impl Lease {
    pub(crate) fn on_sent(&mut self) {
        self.call = Progress::Sent(Instant::now());
    }

    pub(crate) fn end(mut self, status: Status) {
        if let (Progress::Sent(at), Status::Ok | Status::Application(_)) = (&self.call, status) {
            self.call = Progress::Returned(at.elapsed());
        }
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        let mut state = self.pool.state.lock();
        match self.call {
            Progress::Unsent => state.idle += 1,
            // The work may continue, and only the server knows when it ends.
            Progress::Sent(_) => self.pool.give_back(&mut state, 1),
            Progress::Returned(duration) => {
                let first = Estimate { mean: duration, deviation: Duration::ZERO };
                state.durations.entry(self.method_id).or_insert(first).record(duration);
                state.idle += 1;
            }
        }
        self.pool.settle(state);
    }
}
