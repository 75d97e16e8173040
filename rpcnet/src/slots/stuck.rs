//! Finds the work that keeps its slot long after its call is over.

use std::{collections::BTreeMap, time::Duration};

use parking_lot::Mutex;
use tokio::time::Instant;

use super::WeakSlot;
use crate::{Context, log_limit::LogLimit, proto::SlotLookup};

/// How long work may outlive its deadline, or its cancellation if it has none, before it is stuck.
const STUCK_AFTER: Duration = Duration::from_secs(5);

static LOG: LogLimit = LogLimit::new();

/// The work in the slots of a pool. Another task checks it, because a blocked handler cannot report itself.
#[derive(Default)]
pub(super) struct RunningWork(Mutex<State>);

#[derive(Default)]
struct State {
    work: BTreeMap<WorkId, Work>,
    stuck: u32,
}

/// The address of the work's turn in its slot.
pub(super) type WorkId = usize;

struct Work {
    context: Context,
    slot: WeakSlot,
    stream: Option<SlotLookup>,
    stage: Stage,
}

#[derive(Clone, Copy, PartialEq)]
enum Stage {
    InTime,
    OverdueSince(Instant),
    Stuck,
}

impl RunningWork {
    pub(super) fn insert(&self, id: WorkId, context: Context, slot: WeakSlot, stream: Option<SlotLookup>) {
        self.0.lock().work.insert(id, Work { context, slot, stream, stage: Stage::InTime });
    }

    /// Removes work that has ended. Returns whether it was stuck.
    pub(super) fn remove(&self, id: WorkId) -> bool {
        let mut state = self.0.lock();
        let Some(work) = state.work.remove(&id) else { return false };
        let was_stuck = work.stage == Stage::Stuck;
        state.stuck -= u32::from(was_stuck);
        drop(state);
        if was_stuck && let Some(suppressed) = LOG.next_line_at(tracing::Level::INFO, "stuck handler has ended") {
            tracing::info!(method = work.context.method(), suppressed, "stuck handler has ended");
        }
        was_stuck
    }

    pub(super) fn stuck(&self) -> u32 {
        self.0.lock().stuck
    }

    pub(super) fn is_stuck(&self, stream: &SlotLookup) -> bool {
        let state = self.0.lock();
        state.stuck > 0 && state.work.values().any(|work| work.stage == Stage::Stuck && work.stream == Some(*stream))
    }

    /// Logs the work that has become stuck, and returns its slots.
    pub(super) fn check(&self, now: Instant) -> Vec<WeakSlot> {
        let mut found = Vec::new();
        let mut state = self.0.lock();
        for work in state.work.values_mut().filter(|work| work.stage != Stage::Stuck) {
            work.stage = work.stage_at(now);
            if work.stage == Stage::Stuck {
                found.push((work.context.clone(), work.slot.clone()));
            }
        }
        state.stuck += found.len() as u32;
        drop(state);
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
