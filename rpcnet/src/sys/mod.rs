//! Sockets, clocks and threads: the code that depends on the operating system.
//!
//! `build.rs` defines `cfg(linux)`. Outside of this module, it only switches off the hand-over.

pub(crate) mod error_queue;
pub(crate) mod port;
#[cfg_attr(not(linux), path = "portable_readiness.rs")]
mod readiness;
pub(crate) mod sockets;
#[cfg(feature = "tcp")]
#[cfg_attr(not(unix), path = "without_unix.rs")]
pub(crate) mod unix;
mod uptime;

use std::{
    collections::HashMap,
    sync::Arc,
    thread::{self, ThreadId},
    time::Duration,
};

use parking_lot::Mutex;

pub(crate) use readiness::Readiness;
pub(crate) use uptime::uptime;

/// A value for each thread, such as a counter. Threads that write to the same cache line would slow each other down.
#[derive(Debug)]
pub(crate) struct PerThread<T>(Mutex<HashMap<ThreadId, Arc<T>>>);

impl<T> Default for PerThread<T> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<T> PerThread<T> {
    /// Returns the value of the current thread.
    pub(crate) fn get_or(&self, create: impl FnOnce() -> T) -> Arc<T> {
        Arc::clone(self.0.lock().entry(thread::current().id()).or_insert_with(|| Arc::new(create())))
    }

    pub(crate) fn all(&self) -> Vec<Arc<T>> {
        self.0.lock().values().cloned().collect()
    }
}

/// The longest time for which a busy machine usually delays a thread. After a longer delay, the thread was blocked or
/// its process was suspended.
pub(crate) const SCHEDULING_DELAY_MAX: Duration = Duration::from_millis(100);

/// How often a task checks a condition whose change may send no notification.
pub(crate) const RECHECK_INTERVAL: Duration = Duration::from_millis(100);

/// Whether one system call can receive several packets. If not, a successful call does not tell whether there are more.
pub(crate) const RECEIVES_BATCHES: bool = cfg!(linux);
