//! A clock that also advances while the machine is suspended. On Linux, tokio's clock stops during that time.

use std::time::Duration;

/// Returns the time since the machine was started, including suspensions.
#[cfg(linux)]
pub(crate) fn uptime() -> Duration {
    use nix::time::{ClockId, clock_gettime};
    // This cannot fail, because every kernel since 2.6.39 has this clock.
    clock_gettime(ClockId::CLOCK_BOOTTIME).map(Duration::from).unwrap_or_default()
}

/// Returns the time since this function was first called.
#[cfg(not(linux))]
pub(crate) fn uptime() -> Duration {
    use std::{sync::LazyLock, time::Instant};
    static START: LazyLock<Instant> = LazyLock::new(Instant::now);
    START.elapsed()
}
