//! Learns from the callers that give up whether a queue is overloaded, and how long they wait.

use std::{mem, sync::Arc, time::Duration};

use parking_lot::Mutex;

use super::estimate::Smoothed;
use crate::sys::Instant;

/// The way by which a call tells its queue that it was lost after its start.
#[derive(Clone, Debug)]
pub(crate) struct Feedback {
    pub(super) pressure: Arc<Mutex<Pressure>>,
    pub(super) since: Instant,
    pub(super) ends_by: Option<Instant>,
    pub(super) is_of_stream: bool,
}

impl Feedback {
    /// Records that the call was stopped. It is a loss of the queue if it has run for less than it has waited, or than
    /// the calls of its method `usually` do.
    ///
    /// A stopped call makes room at once. So if all calls start too late, none is left to be lost while it waits.
    pub(crate) fn on_stopped(&self, started_at: Instant, usually: Option<Smoothed>) {
        let now = Instant::now();
        let (waited, age) = (started_at.saturating_duration_since(self.since), now - self.since);
        // The streams of a method that never returns are meant to end by their timeout.
        let can_complete = usually.is_some_and(|usually| usually.has_returned);
        let is_wanted = !self.is_of_stream || can_complete && has_expired(now, age, self.ends_by);
        if is_wanted && now - started_at < usually.map_or(waited, |usually| waited.max(usually.mean)) {
            self.pressure.lock().on_loss(now, age, self.ends_by, true);
        }
    }

    /// Makes only the deadline count. A caller ends a stream whenever it has read enough.
    pub(crate) fn of_stream(self) -> Self {
        Self { is_of_stream: true, ..self }
    }
}

/// Returns whether a call of this `age` has reached its deadline.
fn has_expired(now: Instant, age: Duration, ends_by: Option<Instant>) -> bool {
    ends_by.is_some_and(|end| end <= now + age / TOLERANCE_PART)
}

/// The recent losses of a queue. A loss is a call that was cancelled, or has expired, because of its wait.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Pressure {
    level: Level,
    /// Each loss adds [`LOSS_POINTS`].
    points: u32,
    /// Whether a call has started since the last loss. So neither a stall nor a cancelled batch begins an overload.
    has_moved: bool,
    /// The number of waiting calls at the last start. Losses come in waves of that length, so it adds to [`POINTS_MAX`].
    waiting: u32,
    /// Whether calls arrive with much less time than others, as the later steps of a handler do.
    pub(super) has_later_steps: bool,
    /// The age at which the oldest call was last given up.
    patience: Option<Duration>,
    /// The end of all effects, unless another call is lost.
    lasts_until: Option<Instant>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Level {
    #[default]
    Normal,
    /// A call has reached its deadline, so the order of arrival has failed.
    Late,
    /// Each start takes a point, and the overload ends with the last one.
    Overloaded,
}

impl Pressure {
    /// Records a call that was given up at this `age`.
    pub(super) fn on_loss(&mut self, now: Instant, age: Duration, ends_by: Option<Instant>, is_oldest: bool) {
        if !self.lasts(now) {
            *self = Self::default();
        }
        self.lasts_until = self.lasts_until.max(Some(now + age));
        if is_oldest {
            self.patience = Some(age);
        }
        if mem::take(&mut self.has_moved) || self.level == Level::Overloaded {
            self.points = (self.points + LOSS_POINTS).min(POINTS_MAX.saturating_add(self.waiting));
        }
        if self.points >= LOSSES_OF_OVERLOAD * LOSS_POINTS {
            self.level = Level::Overloaded;
        } else if self.level == Level::Normal && has_expired(now, age, ends_by) {
            self.level = Level::Late;
        }
    }

    pub(super) fn on_start(&mut self, waiting: usize) {
        self.waiting = u32::try_from(waiting).unwrap_or(u32::MAX);
        self.has_moved = true;
        if self.level == Level::Overloaded {
            self.points -= 1;
            if self.points == 0 {
                *self = Self::default();
            }
        }
    }

    /// Returns whether the queue has recently lost calls by their deadlines, or many in any way.
    pub(super) fn has_lost_calls(&self, now: Instant) -> bool {
        self.level != Level::Normal && self.lasts(now)
    }

    pub(super) fn is_overloaded(&self, now: Instant) -> bool {
        self.level == Level::Overloaded && self.lasts(now)
    }

    /// Returns when the caller of a call from `since` will probably give up. A call that has clearly outlasted the others
    /// has a more patient caller.
    pub(super) fn given_up_at(&self, since: Instant, now: Instant) -> Option<Instant> {
        let patience = self.patience.filter(|_| self.is_overloaded(now))?;
        Some(since + patience).filter(|end| now <= *end + patience / TOLERANCE_PART)
    }

    /// Returns whether a call from `since` has waited half as long again as the calls that are lost. With a smaller
    /// margin, the first steps of handlers would count, and their later steps would be lost instead.
    pub(super) fn is_patient(&self, since: Instant, now: Instant) -> bool {
        self.patience.is_none_or(|patience| now > since + patience + patience / 2)
    }

    fn lasts(&self, now: Instant) -> bool {
        self.lasts_until.is_some_and(|end| now <= end)
    }
}

const LOSSES_OF_OVERLOAD: u32 = 8;

/// An overload lasts while more than one call is lost for this many that start. The order itself causes fewer losses in
/// a closed loop that fits its timeout, so it cannot prolong an overload.
const LOSS_POINTS: u32 = 4;

const POINTS_MAX: u32 = 2 * LOSSES_OF_OVERLOAD * LOSS_POINTS;

/// The timers of callers may be early or late by their patience divided by this number.
const TOLERANCE_PART: u32 = 8;
