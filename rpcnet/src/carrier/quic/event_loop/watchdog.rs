//! Drives a server's endpoint while its thread is blocked.
//!
//! An IO thread runs the endpoint, the lanes (streams that carry many small calls) and fast handlers. If a handler
//! blocks the thread, for example on a lock or on a slow disk, the endpoint cannot acknowledge packets, and clients
//! would consider the connection lost. So until the handler returns, another thread receives and acknowledges packets
//! and handles timers. Requests wait in their streams, limited by flow control.

use std::{
    future::Future,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, Waker},
    thread,
    time::{Duration, Instant},
};

use parking_lot::{Condvar, Mutex, MutexGuard};

use crate::{log_limit::LogLimit, sys::SCHEDULING_DELAY_MAX};

/// An event loop that another thread can drive temporarily.
pub(in crate::carrier::quic) trait Rescue: Future<Output = ()> + Unpin {
    /// Returns whether there was work since the last [`Rescue::clear_active`].
    fn is_active(&self) -> bool;

    /// Clears the flag that [`Rescue::is_active`] returns.
    fn clear_active(&mut self);

    /// Does all pending work except for setting the timer, which needs a runtime that the current thread may not have.
    /// The event loop's own task must be polled afterwards to set it.
    fn drive(&mut self, cx: &mut Context<'_>);
}

/// A task that runs an event loop with a watchdog.
pub(in crate::carrier::quic) struct Watched<L>(Arc<Shared<L>>);

struct Shared<L> {
    /// The maximum time for which another thread drives the event loop of a blocked thread.
    blocked_max: Duration,
    state: Mutex<State<L>>,
    /// Wakes the watchdog when the endpoint becomes active, or when the task ends.
    changed: Condvar,
}

struct State<L> {
    /// The event loop. `None` once the task has ended.
    event_loop: Option<L>,
    /// The waker of the task.
    waker: Option<Waker>,
    /// Whether the task was polled since the watchdog's last check.
    was_polled: bool,
    /// Whether the watchdog sleeps until the endpoint has work.
    is_watchdog_asleep: bool,
}

impl<L: Rescue + Send + 'static> Watched<L> {
    /// Starts the watchdog's thread, which ends when this task ends.
    pub(in crate::carrier::quic) fn new(event_loop: L) -> Self {
        Self::with_blocked_max(event_loop, BLOCKED_MAX)
    }

    fn with_blocked_max(event_loop: L, blocked_max: Duration) -> Self {
        let state = State { event_loop: Some(event_loop), waker: None, was_polled: false, is_watchdog_asleep: false };
        let shared = Arc::new(Shared { blocked_max, state: Mutex::new(state), changed: Condvar::new() });
        let watched = Arc::clone(&shared);
        let spawned = thread::Builder::new().name("rpcnet-watchdog".into()).spawn(move || watched.watch());
        if let Err(error) = spawned {
            tracing::warn!(%error, "cannot start the watchdog thread; a blocking handler may cause lost connections");
        }
        Self(shared)
    }
}

impl<L: Rescue> Future for Watched<L> {
    type Output = ();

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        let mut state = self.0.state.lock();
        let State { event_loop: Some(event_loop), waker, was_polled, is_watchdog_asleep } = &mut *state else {
            return Poll::Ready(());
        };
        *was_polled = true;
        // The waker is stored only once, because a task always has the same one.
        waker.get_or_insert_with(|| cx.waker().clone());
        let polled = Pin::new(&mut *event_loop).poll(cx);
        // The watchdog is notified now, before the woken tasks run, because one of them may block the thread.
        if *is_watchdog_asleep && event_loop.is_active() {
            *is_watchdog_asleep = false;
            self.0.changed.notify_one();
        }
        polled
    }
}

impl<L> Drop for Watched<L> {
    fn drop(&mut self) {
        let mut state = self.0.state.lock();
        let (event_loop, waker) = (state.event_loop.take(), state.waker.take());
        drop(state);
        self.0.changed.notify_one();
        drop((event_loop, waker));
    }
}

impl<L: Rescue> Shared<L> {
    /// Runs the watchdog's thread.
    fn watch(&self) {
        let mut state = self.state.lock();
        while let Some(event_loop) = &mut state.event_loop {
            if event_loop.is_active() {
                event_loop.clear_active();
                self.changed.wait_for(&mut state, INTERVAL);
            } else if self.is_blocked(&mut state) {
                self.rescue(&mut state);
            } else if state.event_loop.as_ref().is_some_and(|event_loop| !event_loop.is_active()) {
                // An idle server causes no wakeups.
                self.wait_active(&mut state);
            }
        }
    }

    /// Returns whether the task's thread is blocked.
    ///
    /// An endpoint is inactive if it has nothing to do, or if its thread is blocked. To distinguish the two, this wakes
    /// the task and waits briefly. A thread that is not blocked polls the task in this time.
    fn is_blocked(&self, state: &mut MutexGuard<'_, State<L>>) -> bool {
        let Some(waker) = &state.waker else {
            return false;
        };
        waker.wake_by_ref();
        state.was_polled = false;
        self.changed.wait_for(state, INTERVAL);
        !state.was_polled
    }

    /// Drives the event loop until its task is polled again, but only for a limited time. Clients of a deadlocked
    /// server must notice the failure, so that they can use another server.
    fn rescue(&self, state: &mut MutexGuard<'_, State<L>>) {
        let start = Instant::now();
        while !state.was_polled
            && start.elapsed() < self.blocked_max
            && let State { event_loop: Some(event_loop), waker: Some(waker), .. } = &mut **state
        {
            // This is the task's own waker, because events that are registered here must wake the task later.
            event_loop.drive(&mut Context::from_waker(waker));
            self.changed.wait_for(state, INTERVAL);
        }
        let blocked_for = start.elapsed();
        if blocked_for >= SCHEDULING_DELAY_MAX {
            // The lock is released, because the logger may block as well.
            MutexGuard::unlocked(state, || {
                static LOG: LogLimit = LogLimit::new();
                if let Some(suppressed) = LOG.next_line("IO thread blocked") {
                    tracing::warn!(
                        ?blocked_for,
                        suppressed,
                        "IO thread blocked; use `spawn_blocking` for blocking code in handlers"
                    );
                }
            });
        }
        if !state.was_polled {
            self.wait_active(state);
        }
    }

    /// Waits until the event loop becomes active or its task ends.
    fn wait_active(&self, state: &mut MutexGuard<'_, State<L>>) {
        if state.event_loop.is_some() {
            state.is_watchdog_asleep = true;
            self.changed.wait(state);
            state.is_watchdog_asleep = false;
        }
    }
}

/// The interval at which the watchdog checks an endpoint, and drives a blocked one. It is short compared with the 25 ms
/// after which peers expect an acknowledgement. If a busy machine takes longer to poll a woken task, the watchdog
/// drives the endpoint unnecessarily, which is harmless.
const INTERVAL: Duration = Duration::from_millis(10);

/// The default value of `blocked_max`, which is also the default idle timeout of connections.
const BLOCKED_MAX: Duration = Duration::from_secs(30);

#[cfg(test)]
mod tests;
