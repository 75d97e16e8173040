//! Samples the running tokio task, at the kernel's ticks at which this process uses a core.
//!
//! tokio's hooks for polls would need a second build with `tokio_unstable`, so a signal handler takes the samples.

use std::cell::Cell;
use std::collections::HashMap;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::Result;
use nix::sys::signal::{SaFlags, SigAction, SigEvent, SigHandler, SigSet, SigevNotify, Signal, sigaction};
use nix::sys::timer::{Expiration, Timer, TimerSetTimeFlags};
use nix::time::ClockId;
use serde::{Deserialize, Serialize};
use tokio::task;

/// The number of samples of a server.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct TaskReport {
    pub(crate) all: usize,
    pub(crate) in_busiest_task: usize,
    pub(crate) in_any_task: usize,
}

/// The task of each sample. Empty for a sample outside of tasks.
static SAMPLES: OnceLock<Vec<OnceLock<task::Id>>> = OnceLock::new();
static TAKEN: AtomicUsize = AtomicUsize::new(0);

thread_local! {
    static RUNS_TASKS: Cell<bool> = const { Cell::new(false) };
    /// The loop of a worker has an id like a task.
    static WORKER: Cell<Option<task::Id>> = const { Cell::new(None) };
}

/// Marks the current thread as one of the runtime. Call it outside of tasks, when the thread starts and parks.
pub(super) fn register_thread() {
    // The first use of tokio's thread-local state allocates, which a signal handler must not do.
    WORKER.set(task::try_id());
    RUNS_TASKS.set(true);
}

extern "C" fn take_sample(_signal: i32) {
    let index = TAKEN.fetch_add(1, Ordering::Relaxed);
    if let Some(sample) = SAMPLES.get().and_then(|samples| samples.get(index))
        && let Some(id) = RUNS_TASKS.get().then(task::try_id).flatten()
        && Some(id) != WORKER.get()
    {
        sample.get_or_init(|| id);
    }
}

/// Takes samples for `duration`. A process can do so once.
pub(super) async fn take(duration: Duration) -> Result<TaskReport> {
    let samples = SAMPLES.get_or_init(|| vec![OnceLock::new(); SAMPLES_MAX]);
    let action = SigAction::new(SigHandler::Handler(take_sample), SaFlags::SA_RESTART, SigSet::empty());
    #[expect(unsafe_code, reason = "only a signal handler can ask a running thread for its task")]
    // SAFETY: The handler neither allocates nor waits. It reads thread-local cells, and fills a slot of its own.
    unsafe { sigaction(Signal::SIGPROF, &action) }?;
    // Since Linux 6.4, the running thread receives the signal.
    let event = SigEvent::new(SigevNotify::SigevSignal { signal: Signal::SIGPROF, si_value: 0 });
    let mut timer = Timer::new(ClockId::CLOCK_PROCESS_CPUTIME_ID, event)?;
    timer.set(Expiration::Interval(INTERVAL.into()), TimerSetTimeFlags::empty())?;
    tokio::time::sleep(duration).await;
    drop(timer);

    let mut by_task = HashMap::new();
    for id in samples.iter().filter_map(OnceLock::get) {
        *by_task.entry(id).or_insert(0) += 1;
    }
    Ok(TaskReport {
        all: TAKEN.load(Ordering::Relaxed).min(SAMPLES_MAX),
        in_busiest_task: by_task.values().copied().max().unwrap_or(0),
        in_any_task: by_task.values().sum(),
    })
}

/// Shorter than a tick, so that each tick takes a sample.
const INTERVAL: Duration = Duration::from_micros(10);
const SAMPLES_MAX: usize = 1 << 18;
