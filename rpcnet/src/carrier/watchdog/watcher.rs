//! The thread that watches all tasks of one runtime.

use std::{
    sync::{
        Arc, Weak,
        mpsc::{self, Receiver, RecvError, RecvTimeoutError, Sender},
    },
    thread,
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use tokio::runtime::{self, Handle};

use super::{
    CHECK_INTERVAL, DRIVE_INTERVAL,
    stall::{PAUSE_MIN, Stall, log_pause},
};

/// A task as the watchdog sees it.
pub(super) trait Watch: Send + Sync {
    /// Checks the task, drives it if it is blocked, and returns its next phase.
    fn step(&self, phase: StepOutcome) -> StepOutcome;
}

/// The result of the watchdog's last step for a task.
#[derive(Clone, Copy)]
pub(super) enum StepOutcome {
    Running,
    /// The task was not polled, so it is idle or blocked. The watchdog has woken it to distinguish the two.
    Woken,
    /// The watchdog drives the task until it is polled again.
    Blocked(Stall),
    /// The task has no connections, has ended or panicked, or was blocked for too long.
    Unlisted,
}

/// The handle of a watchdog's thread, which ends when the handle is dropped. A task is in the queue at most once.
pub(super) struct Watchdog(Sender<Arc<dyn Watch>>);

impl Watchdog {
    /// Returns the watchdog of a runtime, and starts it if necessary.
    pub(super) fn of(runtime: Handle) -> Arc<Self> {
        static RUNNING: Mutex<Vec<(runtime::Id, Weak<Watchdog>)>> = Mutex::new(Vec::new());
        let id = runtime.id();
        let mut running = RUNNING.lock();
        running.retain(|(_, watchdog)| watchdog.strong_count() > 0);
        if let Some(watchdog) = running.iter().find(|(of, _)| *of == id).and_then(|(_, watchdog)| watchdog.upgrade()) {
            return watchdog;
        }
        let (sender, added) = mpsc::channel();
        let watchdog = Arc::new(Self(sender));
        let spawned = thread::Builder::new().name("rpcnet-watchdog".into()).spawn(move || {
            // A user's byte stream may need a runtime.
            let _runtime = runtime.enter();
            Watcher { added, tasks: Vec::new() }.run();
        });
        match spawned {
            Ok(_) => running.push((id, Arc::downgrade(&watchdog))),
            Err(error) => {
                tracing::warn!(%error, "cannot start the watchdog thread; a blocking handler may cause lost connections");
            }
        }
        watchdog
    }

    /// Watches a task until it is [unlisted](Phase::Unlisted).
    pub(super) fn add(&self, task: Arc<dyn Watch>) {
        // This fails if the thread has not started, which is logged already.
        let _ = self.0.send(task);
    }
}

struct Watcher {
    added: Receiver<Arc<dyn Watch>>,
    tasks: Vec<(Arc<dyn Watch>, StepOutcome)>,
}

impl Watcher {
    /// Checks all tasks at the same moments, so that the thread's wakeups do not grow with their number.
    fn run(mut self) {
        let mut since_check = Duration::ZERO;
        loop {
            let are_running = self.tasks.iter().all(|(_, phase)| matches!(phase, StepOutcome::Running));
            let interval = if are_running { CHECK_INTERVAL } else { DRIVE_INTERVAL };
            let waited = self.wait(interval);
            since_check += interval;
            if since_check >= CHECK_INTERVAL {
                since_check = Duration::ZERO;
            }
            self.step(since_check.is_zero());
            if waited.is_err() {
                return;
            }
        }
    }

    /// Waits until there is a task, and then for `interval`. Fails as soon as all tasks are dropped.
    fn wait(&mut self, interval: Duration) -> Result<(), RecvError> {
        if self.tasks.is_empty() {
            self.tasks.push((self.added.recv()?, StepOutcome::Running));
        }
        let start = Instant::now();
        while let Some(left) = interval.checked_sub(start.elapsed()) {
            match self.added.recv_timeout(left) {
                Ok(task) => self.tasks.push((task, StepOutcome::Running)),
                Err(RecvTimeoutError::Timeout) => break,
                Err(RecvTimeoutError::Disconnected) => return Err(RecvError),
            }
        }
        let waited = start.elapsed();
        if waited >= PAUSE_MIN {
            log_pause(waited);
        }
        Ok(())
    }

    fn step(&mut self, checks_running: bool) {
        let mut ended = Vec::new();
        for (task, phase) in &mut self.tasks {
            let before = *phase;
            if checks_running || !matches!(before, StepOutcome::Running) {
                *phase = task.step(before);
            }
            if let (StepOutcome::Blocked(stall), StepOutcome::Running | StepOutcome::Unlisted) = (before, *phase) {
                ended.push(stall);
            }
        }
        self.tasks.retain(|(_, phase)| !matches!(phase, StepOutcome::Unlisted));
        // Stalls that end together have one cause. No task is locked here, because the logger may block as well.
        if let Some(longest) = ended.into_iter().max_by_key(|stall| stall.watched_for) {
            longest.end();
        }
    }
}
