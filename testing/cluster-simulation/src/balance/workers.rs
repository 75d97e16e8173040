//! Simulated workers, which serve one call at a time in order of arrival.

use std::collections::VecDeque;

/// A fault of a worker.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Fault {
    /// The worker works normally.
    None,
    /// The worker works normally after a restart, and the callers know that it has restarted.
    Renewed,
    /// Like `Renewed`, but the first calls are slow, because the worker's caches are empty.
    Cold,
    /// The worker answers each call after this many microseconds, regardless of its load.
    Slow(u64),
    /// The worker is unreachable.
    Down,
    /// The worker fails this fraction of its calls immediately.
    Failing(f64),
    /// The worker answers each call immediately with an application error that has no class.
    Erring,
    /// The next call takes this many microseconds, without keeping the worker busy.
    SlowCall(u64),
}

#[derive(Debug)]
pub(crate) struct SimulatedWorker {
    pub(crate) speed: f64,
    pub(crate) fault: Fault,
    /// Attempts and their service times, in order of arrival.
    queue: VecDeque<(usize, f64)>,
    /// The time at which the worker will have finished all calls, including those in transit.
    free_at: f64,
    /// The number of unanswered calls.
    pub(crate) held: u32,
    pub(crate) served: u64,
    /// The number of further calls that find the caches empty.
    pub(crate) cold_calls: u32,
}

impl SimulatedWorker {
    pub(crate) fn new(speed: f64) -> Self {
        Self { speed, fault: Fault::None, queue: VecDeque::new(), free_at: 0.0, held: 0, served: 0, cold_calls: 0 }
    }

    /// Returns the time at which the worker would finish a new call, in seconds.
    pub(crate) fn would_finish(&self, now: f64, work: f64) -> f64 {
        self.free_at.max(now) + work / self.speed
    }

    pub(crate) fn promise(&mut self, now: f64, work: f64) {
        self.free_at = self.would_finish(now, work);
    }

    /// Adds an attempt to the queue. If the worker is idle and starts the attempt immediately, returns the service time
    /// in seconds.
    pub(crate) fn arrive(&mut self, attempt: usize, work: f64) -> Option<f64> {
        self.queue.push_back((attempt, work));
        (self.queue.len() == 1).then(|| work / self.speed)
    }

    /// Finishes the first attempt in the queue. Returns this attempt, and the service time of the next one. Skips
    /// cancelled attempts, for which `is_given_up` returns true.
    pub(crate) fn finish(&mut self, is_given_up: impl Fn(usize) -> bool) -> (Option<usize>, Option<f64>) {
        let done = self.queue.pop_front().map(|(attempt, _)| attempt);
        while self.queue.front().is_some_and(|(attempt, _)| is_given_up(*attempt)) {
            self.queue.pop_front();
            self.held = self.held.saturating_sub(1);
        }
        (done, self.queue.front().map(|(_, work)| work / self.speed))
    }

    /// Crashes the worker. Returns the lost attempts.
    pub(crate) fn die(&mut self) -> Vec<usize> {
        self.fault = Fault::Down;
        self.held = 0;
        self.free_at = 0.0;
        self.queue.drain(..).map(|(attempt, _)| attempt).collect()
    }

    /// Returns the attempts in order of arrival.
    pub(crate) fn attempts(&self) -> impl Iterator<Item = usize> {
        self.queue.iter().map(|(attempt, _)| *attempt)
    }

    pub(crate) fn queued(&self) -> u32 {
        self.queue.len() as u32
    }
}
