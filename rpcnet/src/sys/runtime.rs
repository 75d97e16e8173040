//! The clock, timers and tasks of tokio. `browser/runtime.rs` has the same items.
//!
//! The caller of a client may poll it on a thread without tokio. So timers and tasks belong to the current runtime, or
//! to a fallback runtime if there is none. The connection's runtime cannot take that role: it may be blocked, and its
//! timers panic once it has shut down.

pub(crate) use std::time::Instant as SystemInstant;
use std::{cell::Cell, future::pending, io, sync::OnceLock, thread, time::Duration};

use futures::FutureExt;
use parking_lot::Mutex;
pub(crate) use tokio::{
    runtime::Handle as Runtime,
    task::{AbortHandle, JoinHandle, JoinSet, unconstrained, yield_now},
    time::{Instant, Sleep},
};
use tokio::{
    runtime::{Builder, EnterGuard, Handle, Id, RuntimeFlavor},
    time::{self, Timeout},
};

/// Converts a time into the type of the public API.
pub(crate) fn system_instant(time: Instant) -> SystemInstant {
    time.into_std()
}

/// Returns whether the timers of the current thread run on another runtime than `runtime`.
pub(crate) fn is_elsewhere(runtime: &Runtime) -> bool {
    match Handle::try_current() {
        Ok(current) => current.id() != runtime.id(),
        Err(_) => fallback_runtime().is_some(),
    }
}

thread_local! {
    /// The runtime that has last read its sockets for [`catch_up`] on this thread, and when.
    static CAUGHT_UP: Cell<Option<(Id, Instant)>> = const { Cell::new(None) };
}

/// The runtime on which a client's connections run, if it has one thread.
#[derive(Clone, Copy, Debug)]
pub struct ClientRuntime(Option<Id>);

impl ClientRuntime {
    /// Returns the runtime of a client that starts on this thread.
    #[must_use]
    pub fn current() -> Self {
        let runtime = Handle::try_current().ok();
        Self(runtime.filter(|runtime| runtime.runtime_flavor() == RuntimeFlavor::CurrentThread).map(|one| one.id()))
    }

    /// Returns whether the caller is the main future of this runtime, whose sockets may not have been read for a while.
    /// The runtime runs only during `block_on`, and polls that future before anything else.
    ///
    /// The caller of another runtime's client must not yield: it may have blocked its own runtime with a second executor.
    #[inline]
    pub(crate) fn may_have_paused(self) -> bool {
        /// No server can restart within less time.
        const PAUSE_MIN: Duration = Duration::from_millis(20);
        self.0.is_some_and(|id| {
            tokio::task::try_id().is_none()
                && Handle::try_current().is_ok_and(|runtime| runtime.id() == id)
                && CAUGHT_UP.get().is_none_or(|(runtime, at)| runtime != id || at.elapsed() >= PAUSE_MIN)
        })
    }
}

/// Lets a runtime with one thread read its sockets, and then run the tasks that this has woken. Calls that start
/// together all wait here, so they keep their order.
pub(crate) async fn catch_up() {
    yield_now().await;
    yield_now().await;
    CAUGHT_UP.set(Handle::try_current().ok().map(|runtime| (runtime.id(), Instant::now())));
}

/// Lets another worker run the task that the current one has just woken.
///
/// A worker keeps the last woken task for itself, however long its current poll takes. A new task takes that place.
pub(crate) fn release_woken_task() {
    if let Ok(runtime) = Handle::try_current()
        && runtime.runtime_flavor() == RuntimeFlavor::MultiThread
    {
        spawn_on(&runtime, async {});
    }
}

/// Enters the fallback runtime, unless the thread has a runtime.
#[inline]
#[must_use]
pub(crate) fn ensure_runtime() -> Option<EnterGuard<'static>> {
    match Handle::try_current() {
        Ok(_) => None,
        Err(_) => fallback_runtime().map(Handle::enter),
    }
}

pub(crate) fn sleep(duration: Duration) -> Sleep {
    let _runtime = ensure_runtime();
    time::sleep(duration)
}

pub(crate) fn sleep_until(deadline: Instant) -> Sleep {
    let _runtime = ensure_runtime();
    time::sleep_until(deadline)
}

/// Limits the duration of a future, on any executor.
pub fn timeout<F: Future>(duration: Duration, future: F) -> Timeout<F> {
    let _runtime = ensure_runtime();
    time::timeout(duration, future)
}

/// Sets a deadline for a future, on any executor.
pub fn timeout_at<F: Future>(deadline: Instant, future: F) -> Timeout<F> {
    let _runtime = ensure_runtime();
    time::timeout_at(deadline, future)
}

/// Starts a task in a box, because tokio's code for tasks is compiled for each type of future.
pub(crate) fn spawn<F: Future<Output: Send> + Send + 'static>(task: F) -> JoinHandle<F::Output> {
    let _runtime = ensure_runtime();
    tokio::spawn(task.boxed())
}

/// Like [`spawn`], on `runtime`.
pub(crate) fn spawn_on(runtime: &Runtime, task: impl Future<Output = ()> + Send + 'static) {
    runtime.spawn(task.boxed());
}

/// Runs `work` on a new thread, or drops it if none can start.
pub(crate) fn try_thread(name: &str, work: impl FnOnce() + Send + 'static) {
    let _ = thread::Builder::new().name(name.into()).spawn(work);
}

/// Returns the fallback runtime, which starts at its first use and lasts as long as the process. If it cannot start,
/// the next use tries again.
#[cold]
pub(crate) fn fallback_runtime() -> Option<&'static Handle> {
    static RUNTIME: OnceLock<Handle> = OnceLock::new();
    static STARTING: Mutex<()> = Mutex::new(());
    RUNTIME.get().or_else(|| {
        let _starting = STARTING.lock();
        RUNTIME.get().or_else(|| {
            let started = start().inspect_err(log_failure).ok()?;
            Some(RUNTIME.get_or_init(|| started))
        })
    })
}

fn start() -> io::Result<Handle> {
    let runtime = Builder::new_current_thread().enable_all().build()?;
    let handle = runtime.handle().clone();
    thread::Builder::new().name("rpcnet-fallback".into()).spawn(move || runtime.block_on(pending::<()>()))?;
    Ok(handle)
}

fn log_failure(error: &io::Error) {
    tracing::error!(%error, "cannot start the thread for calls outside of tokio; check the limits of threads and files");
}
