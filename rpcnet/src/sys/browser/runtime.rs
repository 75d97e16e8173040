//! The clock, timers and tasks of a browser, with the names that `sys/runtime.rs` has on other systems.
//!
//! n0-future is not used: its timers fire at once if they are longer than 25 days.

#[path = "tasks.rs"]
mod tasks;
#[path = "timers.rs"]
mod timers;

pub(crate) use tasks::{AbortHandle, JoinHandle, JoinSet, Runtime, spawn, spawn_on};
pub(crate) use timers::{Sleep, sleep, sleep_until};
pub use timers::{timeout, timeout_at};
// These two need no runtime.
pub(crate) use tokio::task::{unconstrained, yield_now};
pub(crate) use web_time::{Instant, Instant as SystemInstant};

pub(crate) fn system_instant(time: Instant) -> SystemInstant {
    time
}

/// Returns `false`: there is one event loop.
pub(crate) fn is_elsewhere(_: &Runtime) -> bool {
    false
}

/// The event loop, on which a client's connections run.
#[derive(Clone, Copy, Debug)]
pub struct ClientRuntime;

impl ClientRuntime {
    /// Returns the only event loop.
    #[must_use]
    pub fn current() -> Self {
        Self
    }

    /// Returns `false`: the event loop always runs.
    #[expect(clippy::unused_self, reason = "the signature of the other systems")]
    pub(crate) fn may_have_paused(self) -> bool {
        false
    }
}

/// Does nothing, because the event loop always runs.
pub(crate) fn catch_up() -> impl Future<Output = ()> {
    std::future::ready(())
}

/// Does nothing: there is one thread.
pub(crate) fn release_woken_task() {}

/// Drops `work`: there is one thread.
pub(crate) fn try_thread(_name: &str, _work: impl FnOnce() + Send + 'static) {}

/// Returns `None`: the event loop always exists.
pub(crate) fn ensure_runtime() -> Option<Runtime> {
    None
}
