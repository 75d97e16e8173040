//! A second attempt of an idempotent call while the first one is slow (Dean and Barroso, "The tail at scale", 2013).

use std::{sync::Arc, time::Duration};

use rpcnet::__internal::{
    attempts::{Admission, Choice, Running},
    connection::Connection,
    queue::Waiter,
};
use tokio::time::Instant;

use super::{
    route::{Attempt, ClusterRoute},
    shared::Shared,
    tracker::Role,
};
use crate::balance::{HedgePermit, Hedging, Worker};

/// An attempt that may be hedged.
pub(super) struct Hedge {
    hedging: Arc<Hedging>,
    worker: Worker,
    began: Instant,
    /// The time that was left for the call when the attempt began.
    within: Duration,
    /// When a second attempt is considered next. `None` once there is one.
    pub(super) due_at: Option<Instant>,
}

/// The budget for a second attempt. It is refunded if the attempt is not sent.
pub(super) struct UnsentHedge {
    hedging: Arc<Hedging>,
    permit: Option<HedgePermit>,
}

impl Hedge {
    /// Describes an attempt that begins at `now`.
    pub(super) fn new(hedging: &Arc<Hedging>, worker: &Worker, now: Instant, deadline: Instant) -> Self {
        let within = deadline.saturating_duration_since(now);
        let due_at = Some(now + hedging.next_check_age(Duration::ZERO, within));
        Self { hedging: Arc::clone(hedging), worker: worker.clone(), began: now, within, due_at }
    }

    pub(super) fn on_second_attempt(&mut self, budget: Option<Box<UnsentHedge>>) {
        self.due_at = None;
        if let Some(mut budget) = budget {
            budget.permit = None;
        }
    }

    /// Records the latency of the call, whichever attempt has responded.
    pub(super) fn on_response(&self, shared: &Shared) {
        let now = shared.now();
        self.hedging.on_response(now, now.since(shared.time(self.began)));
    }
}

impl Drop for UnsentHedge {
    fn drop(&mut self) {
        if let Some(permit) = self.permit.take() {
            self.hedging.refund(permit);
        }
    }
}

impl<'a> ClusterRoute<'a> {
    /// Returns a second worker if the first attempt is slow, the budget permits another, and a worker has room for it.
    pub(super) fn try_hedge(&mut self, running: &Running<'_>) -> Option<Choice<Attempt<'a>>> {
        self.refresh_clock();
        let now = self.instant;
        let hedge = self.hedge.as_mut().filter(|hedge| hedge.due_at.is_some_and(|due_at| due_at <= now))?;
        let (age, within) = (now.saturating_duration_since(hedge.began), hedge.within);
        hedge.due_at = Some(hedge.began + hedge.hedging.next_check_age(age, within));
        let (hedging, first) = (Arc::clone(&hedge.hedging), hedge.worker.clone());
        self.state.reset_skipped_except(&first);
        // If the list of skipped workers overflows, it drops the first one, which could then be picked again.
        while self.state.tried().contains(&first) {
            let second = self.channel.pick(self)?;
            // Each director would make all attempts of the call. It can hedge among its workers instead.
            let is_director = |connection: &Connection| connection.health().is_director();
            if is_director(&second.connection) || running.connections().iter().any(|first| is_director(first)) {
                return None;
            }
            let permit = Some(hedging.permit(self.now, age, within)?);
            let budget = UnsentHedge { hedging: Arc::clone(&hedging), permit };
            if let Some(admitted) = second.connection.try_admit(&Waiter::of(self.call)) {
                let mut choice = self.choose(second, Admission::Reserved(admitted), Role::Beside);
                choice.attempt.unsent_hedge = Some(Box::new(budget));
                return Some(choice);
            }
            let reason = second.connection.rejection().unwrap_or_else(|| super::at_capacity(second.worker.id()));
            self.skip(&second, reason);
        }
        None
    }
}
