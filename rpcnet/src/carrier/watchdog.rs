//! Keeps connections open while their runtime is blocked.
//!
//! If user code blocks the threads that run a server's connections, for example on a lock or on a slow disk, the server
//! sends nothing, and clients would consider their connections lost. So until the runtime continues, another thread
//! shows that the process is alive. Requests wait meanwhile, limited by flow control.

mod stall;

use std::{
    future::Future,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, Waker},
    thread,
    time::{Duration, Instant},
};

use parking_lot::{Condvar, Mutex, MutexGuard};
use tokio::runtime::{Handle, RuntimeFlavor};

use crate::sys::SystemThread;
use stall::{PAUSE_MIN, Stall, log_pause};

/// A task with connections that another thread can drive temporarily.
pub(super) trait Rescue: Future<Output = ()> + Unpin {
    /// Returns whether there is anything to watch. The result becomes `true` only during a poll.
    fn has_connections(&self) -> bool;

    /// Does the work that keeps the connections open. The task is polled afterwards, and sets its timers then.
    fn drive(&mut self, cx: &mut Context<'_>);
}

/// A task with a watchdog.
pub(super) struct Watched<T>(Arc<Shared<T>>);

struct Shared<T> {
    /// The maximum time for which the watchdog drives the task at once.
    blocked_max: Duration,
    state: Mutex<State<T>>,
    /// Wakes the watchdog when the task has connections, or when it ends.
    changed: Condvar,
}

struct State<T> {
    /// `None` once the task has ended.
    task: Option<T>,
    waker: Option<Waker>,
    polled_on: SystemThread,
    /// Whether the task was polled since the start of the watchdog's last check.
    was_polled: bool,
    /// Whether the watchdog sleeps until the task is polled and has connections.
    is_watchdog_asleep: bool,
}

impl<T: Rescue + Send + 'static> Watched<T> {
    /// Starts the watchdog's thread for a task of the current runtime. The thread ends when the task ends.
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
            waker: None,
            polled_on: SystemThread::current(),
            was_polled: false,
            is_watchdog_asleep: false,
        };
        let shared = Arc::new(Shared { blocked_max, state: Mutex::new(state), changed: Condvar::new() });
        let watched = Arc::clone(&shared);
        let spawned = thread::Builder::new().name("rpcnet-watchdog".into()).spawn(move || {
            // A user's byte stream may need a runtime.
            let _runtime = runtime.enter();
            watched.watch();
        });
        if let Err(error) = spawned {
            tracing::warn!(%error, "cannot start the watchdog thread; a blocking handler may cause lost connections");
        }
        Self(shared)
    }
}

impl<T: Rescue> Future for Watched<T> {
    type Output = ();

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        let mut state = self.0.state.lock();
        let State { task: Some(task), waker, polled_on, was_polled, is_watchdog_asleep } = &mut *state else {
            return Poll::Ready(());
        };
        *was_polled = true;
        *polled_on = SystemThread::current();
        // The waker is stored only once, because a task always has the same one.
        waker.get_or_insert_with(|| cx.waker().clone());
        let polled = Pin::new(&mut *task).poll(cx);
        // The watchdog is notified now, before the woken tasks run, because one of them may block the thread.
        if *is_watchdog_asleep && task.has_connections() {
            *is_watchdog_asleep = false;
            self.0.changed.notify_one();
        }
        polled
    }
}

impl<T> Drop for Watched<T> {
    fn drop(&mut self) {
        let mut state = self.0.state.lock();
        let task = state.task.take();
        let waker = state.waker.take();
        drop(state);
        self.0.changed.notify_one();
        drop((task, waker));
    }
}

impl<T: Rescue> Shared<T> {
    /// Runs the watchdog's thread.
    fn watch(&self) {
        let mut state = self.state.lock();
        while let Some(task) = &state.task {
            if !task.has_connections() {
                self.sleep(&mut state);
            } else if self.is_blocked(&mut state) {
                self.rescue(&mut state);
            }
        }
    }

    /// Waits for one interval, and returns whether the task's runtime is blocked.
    ///
    /// A task is not polled if it has nothing to do, or if its runtime is blocked. To distinguish the two, this wakes
    /// the task and waits briefly.
    fn is_blocked(&self, state: &mut MutexGuard<'_, State<T>>) -> bool {
        state.was_polled = false;
        self.wait(state, CHECK_INTERVAL);
        let Some(waker) = state.waker.as_ref().filter(|_| !state.was_polled) else {
            return false;
        };
        waker.wake_by_ref();
        self.wait(state, DRIVE_INTERVAL);
        !state.was_polled
    }

    /// Drives the task until it is polled again, or for `blocked_max`.
    fn rescue(&self, state: &mut MutexGuard<'_, State<T>>) {
        let start = Instant::now();
        let mut stall = Stall::begin(state.polled_on);
        while !state.was_polled
            && start.elapsed() < self.blocked_max
            && let State { task: Some(task), waker: Some(waker), .. } = &mut **state
        {
            // This is the task's own waker, because events that are registered here must wake the task later.
            task.drive(&mut Context::from_waker(waker));
            self.wait(state, DRIVE_INTERVAL);
            stall.watched_for += DRIVE_INTERVAL;
        }
        // The lock is released, because the logger may block as well.
        MutexGuard::unlocked(state, || stall.end());
        if !state.was_polled {
            self.sleep(state);
        }
    }

    fn wait(&self, state: &mut MutexGuard<'_, State<T>>, interval: Duration) {
        let start = Instant::now();
        self.changed.wait_for(state, interval);
        let waited = start.elapsed();
        if waited >= PAUSE_MIN {
            MutexGuard::unlocked(state, || log_pause(waited));
        }
    }

    /// Waits until the task is polled and has connections, or ends.
    fn sleep(&self, state: &mut MutexGuard<'_, State<T>>) {
        if state.task.is_some() {
            state.is_watchdog_asleep = true;
            self.changed.wait(state);
            state.is_watchdog_asleep = false;
        }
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
