//! The workers that have run a stream since its last progress. This module does no I/O.

use std::time::Duration;

use tokio::time::Instant;

/// The current state of the connection on which a worker has received a stream.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    /// The connection accepts calls.
    Open,
    /// One of its ends has drained the connection.
    Drained,
    /// The worker does not answer. The network may be the cause.
    Silent,
    /// The connection has ended without a drain.
    Broken,
}

/// The recent workers of a stream, across its attempts and resumptions.
#[derive(Default)]
pub(crate) struct Visits(Vec<Visit>);

struct Visit {
    worker: u64,
    /// Is evaluated for each further attempt, because a stream can move before the reason is known.
    fate: Box<dyn Fn() -> Fate + Send>,
}

impl Visits {
    /// Records an attempt. A worker counts once, because one that keeps failing may only have a bad link.
    pub(crate) fn add(&mut self, worker: u64, fate: impl Fn() -> Fate + Send + 'static) {
        self.0.retain(|visit| visit.worker != worker && (visit.fate)() != Fate::Drained);
        self.0.push(Visit { worker, fate: Box::new(fate) });
    }

    /// Forgets a worker that has not run the stream.
    pub(crate) fn remove(&mut self, worker: u64) {
        self.0.retain(|visit| visit.worker != worker);
    }

    /// Forgets all workers.
    pub(crate) fn on_outage(&mut self) {
        self.0.clear();
    }

    /// Forgets all workers except for the current one.
    pub(crate) fn on_progress(&mut self) {
        self.0.drain(..self.0.len().saturating_sub(1));
    }

    pub(crate) fn fates(&self) -> Vec<(u64, Fate)> {
        self.0.iter().map(|visit| (visit.worker, (visit.fate)())).collect()
    }
}

/// The items of one call of a resumable stream. A few are no progress, because they may precede each crash.
#[derive(Clone, Copy, Debug)]
pub(crate) enum StreamProgress {
    NoItem,
    Few { items: u32, since: Instant },
    Made,
}

impl StreamProgress {
    /// Counts an item. Returns `true` once, for the item with which the call has made progress.
    pub(crate) fn on_item(&mut self) -> bool {
        *self = match *self {
            Self::Made => return false,
            Self::NoItem => Self::Few { items: 1, since: Instant::now() },
            Self::Few { items, since } if items + 1 >= PROGRESS_ITEMS || since.elapsed() >= PROGRESS_TIME => Self::Made,
            Self::Few { items, since } => Self::Few { items: items + 1, since },
        };
        matches!(self, Self::Made)
    }
}

/// A call has made progress once it has delivered this many items, or items for this long.
const PROGRESS_ITEMS: u32 = 16;
const PROGRESS_TIME: Duration = Duration::from_secs(2);

/// A call that has lasted this long needs no items: the losses before and after it are unrelated.
pub(crate) const FAR_APART: Duration = Duration::from_secs(30);
