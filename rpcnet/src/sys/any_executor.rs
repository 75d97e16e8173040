//! Timers and tasks for code that the caller of a client polls, possibly on a thread without tokio.
//!
//! They belong to the current runtime, or to a fallback runtime if there is none. The connection's runtime cannot take
//! that role: it may be blocked, and its timers panic once it has shut down.

use std::{future::pending, io, sync::OnceLock, thread, time::Duration};

use parking_lot::Mutex;
use tokio::{
    runtime::{Builder, EnterGuard, Handle},
    task::JoinHandle,
    time::{self, Instant, Sleep, Timeout},
};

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

pub(crate) fn spawn<F: Future<Output: Send> + Send + 'static>(task: F) -> JoinHandle<F::Output> {
    let _runtime = ensure_runtime();
    tokio::spawn(task)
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
