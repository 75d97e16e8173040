//! Finds the work that keeps its slot long after its call is over.

use std::{collections::BTreeMap, time::Duration};

use parking_lot::Mutex;
use tokio::time::Instant;

use super::WeakSlot;
use crate::{Context, proto::SlotLookup, timing::log_limit::LogLimit};

/// How long work may outlive its deadline, or its cancellation if it has none, before it is stuck.
pub(crate) const STUCK_AFTER: Duration = Duration::from_secs(5);

static LOG: LogLimit = LogLimit::new();

/// The work in the slots of a pool. Another task checks it, because a blocked handler cannot report itself.
#[derive(Default)]
pub(super) struct RunningWork(Mutex<BTreeMap<WorkId, Work>>);

/// The address of the work's turn in its slot.
pub(super) type WorkId = usize;

struct Work {
    context: Context,
    slot: WeakSlot,
    stream: Option<SlotLookup>,
    stage: Stage,
    /// The number of its inputs in running batches.
    batched: u32,
}

#[derive(Clone, Copy, PartialEq)]
enum Stage {
    InTime,
    OverdueSince(Instant),
    Stuck,
}

impl RunningWork {
    pub(super) fn insert(&self, id: WorkId, context: Context, slot: WeakSlot, stream: Option<SlotLookup>) {
        self.0.lock().insert(id, Work { context, slot, stream, stage: Stage::InTime, batched: 0 });
    }

    /// Removes work that has ended. Returns whether it was stuck.
    pub(super) fn remove(&self, id: WorkId) -> bool {
        let Some(work) = self.0.lock().remove(&id) else { return false };
        let was_stuck = work.stage == Stage::Stuck;
        if was_stuck && let Some(suppressed) = LOG.next_line_at(tracing::Level::INFO, "stuck handler has ended") {
            tracing::info!(method = work.context.method(), suppressed, "stuck handler has ended");
        }
        was_stuck
    }

    pub(super) fn count_batched(&self, id: WorkId, change: i32) {
        if let Some(work) = self.0.lock().get_mut(&id) {
            work.batched = work.batched.saturating_add_signed(change);
        }
    }

    /// Returns the number of stuck slots among `size`. A stuck batch counts for all, since further calls wait for it.
    pub(super) fn stuck(&self, size: u32) -> u32 {
        let all = self.0.lock();
        let stuck = all.values().filter(|work| work.stage == Stage::Stuck);
        if stuck.clone().any(|work| work.batched > 0) { size } else { stuck.count() as u32 }
    }

    pub(super) fn is_stuck(&self, stream: &SlotLookup) -> bool {
        self.0.lock().values().any(|work| work.stage == Stage::Stuck && work.stream == Some(*stream))
    }

    /// Logs the work that has become stuck, and returns its slots.
    pub(super) fn check(&self, now: Instant) -> Vec<WeakSlot> {
        let mut found = Vec::new();
        for work in self.0.lock().values_mut().filter(|work| work.stage != Stage::Stuck) {
            work.stage = work.stage_at(now);
            if work.stage == Stage::Stuck {
                found.push((work.context.clone(), work.slot.clone()));
            }
        }
        found.iter().for_each(|(context, _)| log_stuck(context));
        found.into_iter().map(|(_, slot)| slot).collect()
    }
}

impl Work {
    fn stage_at(&self, now: Instant) -> Stage {
        let since = match (self.stage, self.context.deadline_instant()) {
            (Stage::OverdueSince(since), _) => since,
            (_, Some(deadline)) if deadline <= now => deadline,
            (_, None) if self.context.is_cancelled() => now,
            _ => return Stage::InTime,
        };
        if now - since >= STUCK_AFTER { Stage::Stuck } else { Stage::OverdueSince(since) }
    }
}

fn log_stuck(context: &Context) {
    let Some(suppressed) = LOG.next_line("handler is stuck") else { return };
    let end = if context.deadline().is_some() { "its deadline" } else { "the end of its call" };
    let method = context.method();
    tracing::warn!(method, suppressed, "handler is stuck: it still uses its slot {STUCK_AFTER:?} after {end}");
}
