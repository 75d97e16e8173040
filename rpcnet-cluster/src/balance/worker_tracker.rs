//! The workers of one source, with their statistics.

use std::{collections::HashMap, sync::Arc};

use super::{
    load::LoadReport, pool_state::PoolState, worker::Worker, worker_info::WorkerInfo, worker_stats::WorkerStats,
};
use crate::{NodeId, membership::Time};

/// The workers of one source, with the statistics of each.
///
/// Keeps the statistics of absent workers, since they may return. The number of entries is limited to twice the number
/// of present workers plus 64.
#[derive(Debug)]
pub struct WorkerTracker {
    pool: Arc<PoolState>,
    known: HashMap<NodeId, Known>,
}

#[derive(Debug)]
struct Known {
    generation: u64,
    stats: Arc<WorkerStats>,
    present: bool,
    /// The last value of the worker's tag [`LoadReport::TAG`].
    load: Option<Box<str>>,
}

impl WorkerTracker {
    /// Creates a tracker without workers. Use a different `seed` in each process, so that the processes choose
    /// different workers.
    pub fn new(seed: u64) -> Self {
        Self { pool: Arc::new(PoolState::new(seed)), known: HashMap::new() }
    }

    /// Replaces the set of workers and returns them in the given order. Names should be unique.
    ///
    /// Load reports in the tag [`LoadReport::TAG`] are applied when they change.
    pub fn set_workers(&mut self, now: Time, infos: impl IntoIterator<Item = WorkerInfo>) -> Arc<[Worker]> {
        self.pool.advance_time(now);
        self.known.values_mut().for_each(|known| known.present = false);
        let workers: Arc<[Worker]> = infos.into_iter().map(|info| self.admit(now, info)).collect();
        if self.known.len() > 2 * workers.len() + 64 {
            self.known.retain(|_, known| known.present || Arc::strong_count(&known.stats) > 1);
        }
        workers
    }

    fn admit(&mut self, now: Time, info: WorkerInfo) -> Worker {
        let fresh = || Arc::new(WorkerStats::new(Arc::clone(&self.pool)));
        let known = self.known.entry(info.id.clone()).or_insert_with(|| Known {
            generation: info.generation,
            stats: fresh(),
            present: true,
            load: None,
        });
        known.present = true;
        if known.generation != info.generation {
            known.generation = info.generation;
            known.stats = fresh();
            known.load = None;
        }
        let load = info.tags.get(LoadReport::TAG);
        if load != known.load.as_deref() {
            known.load = load.map(Box::from);
            if let Some(report) = load.and_then(LoadReport::from_tag) {
                known.stats.on_gossiped_load(now, &report);
            }
        }
        Worker::new(info, Arc::clone(&known.stats))
    }

    /// Sets the current time for methods without a time argument, such as [`Worker::is_healthy`].
    pub fn advance_time(&self, now: Time) {
        self.pool.advance_time(now);
    }
}
