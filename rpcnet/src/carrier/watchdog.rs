//! Keeps connections open while their runtime is blocked.
//!
//! If user code blocks the threads that run a server's connections, for example on a lock or on a slow disk, the server
//! sends nothing, and clients would consider their connections lost. So until the runtime continues, another thread
//! shows that the process is alive. Requests wait meanwhile, limited by flow control.

mod stall;
mod watcher;

use std::{
    future::Future,
    mem,
    panic::{AssertUnwindSafe, catch_unwind},
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, Waker},
    time::Duration,
};

use parking_lot::Mutex;
use tokio::runtime::{Handle, RuntimeFlavor};

use crate::sys::SystemThread;
use stall::Stall;
use watcher::{StepOutcome, Watch, Watchdog};

/// A task with connections that another thread can drive temporarily.
pub(super) trait Rescue: Future<Output = ()> + Unpin {
    /// Returns whether there is anything to watch. The result becomes `true` only during a poll.
    fn has_connections(&self) -> bool;

    /// Does the work that keeps the connections open. The task is polled afterwards, and sets its timers then.
    fn drive(&mut self, cx: &mut Context<'_>);
}

/// A task that the watchdog of its runtime watches.
pub(super) struct Watched<T> {
    state: Arc<Mutex<State<T>>>,
    watchdog: Arc<Watchdog>,
}

struct State<T> {
    /// `None` once the task has ended.
    task: Option<T>,
    /// The maximum time for which the watchdog drives the task at once.
    blocked_max: Duration,
    waker: Option<Waker>,
    polled_on: SystemThread,
    /// Whether the task was polled since the watchdog's last step.
    was_polled: bool,
    /// Whether the watchdog has the task in its list. Otherwise, the next poll with connections adds it.
    is_listed: bool,
}

impl<T: Rescue + Send + 'static> Watched<T> {
    /// Wraps a task of the current runtime.
    pub(super) fn new(task: T) -> Self {
        let runtime = Handle::current();
        let blocked_max = match runtime.runtime_flavor() {
            RuntimeFlavor::CurrentThread => IO_THREAD_BLOCKED_MAX,
            // The application's own tasks may compute for any time.
            _ => Duration::MAX,
        };
        Self::start(task, runtime, blocked_max)
    }

    fn start(task: T, runtime: Handle, blocked_max: Duration) -> Self {
        let state = State {
            task: Some(task),
            blocked_max,
            waker: None,
            polled_on: SystemThread::current(),
            was_polled: false,
            is_listed: false,
        };
        Self { state: Arc::new(Mutex::new(state)), watchdog: Watchdog::of(runtime) }
    }
}

impl<T: Rescue + Send + 'static> Future for Watched<T> {
    type Output = ();

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        let mut state = self.state.lock();
        let State { task: Some(task), waker, polled_on, was_polled, is_listed, .. } = &mut *state else {
            return Poll::Ready(());
        };
        *was_polled = true;
        *polled_on = SystemThread::current();
        // The waker is stored only once, because a task always has the same one.
        waker.get_or_insert_with(|| cx.waker().clone());
        let polled = Pin::new(&mut *task).poll(cx);
        // The watchdog is notified now, before the woken tasks run, because one of them may block the thread.
        if !*is_listed && task.has_connections() {
            *is_listed = true;
            *was_polled = false;
            self.watchdog.add(Arc::<Mutex<State<T>>>::clone(&self.state));
        }
        polled
    }
}

impl<T> Drop for Watched<T> {
    fn drop(&mut self) {
        let mut state = self.state.lock();
        let task = state.task.take();
        let waker = state.waker.take();
        drop(state);
        drop((task, waker));
    }
}

impl<T: Rescue + Send> Watch for Mutex<State<T>> {
    fn step(&self, phase: StepOutcome) -> StepOutcome {
        // A locked task is being polled. Waiting for it would delay the rescue of the others.
        let Some(mut state) = self.try_lock() else { return StepOutcome::Running };
        // A task that panics must not end the watchdog of the others.
        let next = catch_unwind(AssertUnwindSafe(|| state.step(phase))).unwrap_or(StepOutcome::Unlisted);
        state.is_listed = !matches!(next, StepOutcome::Unlisted);
        next
    }
}

impl<T: Rescue> State<T> {
    fn step(&mut self, phase: StepOutcome) -> StepOutcome {
        let Self { task: Some(task), waker: Some(waker), .. } = self else { return StepOutcome::Unlisted };
        let was_polled = mem::take(&mut self.was_polled);
        let mut stall = match phase {
            StepOutcome::Unlisted => return StepOutcome::Unlisted,
            StepOutcome::Running if !task.has_connections() => return StepOutcome::Unlisted,
            _ if was_polled => return StepOutcome::Running,
            StepOutcome::Running => {
                waker.wake_by_ref();
                return StepOutcome::Woken;
            }
            StepOutcome::Woken => Stall::begin(self.polled_on),
            StepOutcome::Blocked(stall) if stall.start.elapsed() >= self.blocked_max => return StepOutcome::Unlisted,
            StepOutcome::Blocked(stall) => stall,
        };
        // This is the task's own waker, because events that are registered here must wake the task later.
        task.drive(&mut Context::from_waker(waker));
        stall.watched_for += DRIVE_INTERVAL;
        StepOutcome::Blocked(stall)
    }
}

/// The interval at which the watchdog checks a task. It notices a blocked runtime within two intervals, long before
/// clients find the server silent.
const CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// The interval at which the watchdog drives a blocked task. It is short compared with the 25 ms after which QUIC peers
/// expect an acknowledgement. If a busy machine takes longer to poll a woken task, the watchdog drives it
/// unnecessarily, which is harmless.
const DRIVE_INTERVAL: Duration = Duration::from_millis(10);

/// How long an IO thread may be blocked, which is also the default idle timeout of connections. Only handlers that
/// were fast run there, so it has probably deadlocked, and its clients must use another server.
const IO_THREAD_BLOCKED_MAX: Duration = Duration::from_secs(30);

#[cfg(test)]
mod tests;
