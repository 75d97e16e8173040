//! A clock that also advances while the machine is suspended. On Linux and macOS, tokio's clock stops during that time.

use std::time::Duration;

#[cfg(any(linux, macos))]
use nix::time::{ClockId, clock_gettime};

#[cfg(linux)]
const CLOCK: ClockId = ClockId::CLOCK_BOOTTIME;

#[cfg(macos)]
const CLOCK: ClockId = ClockId::CLOCK_MONOTONIC;

/// Returns the time since the machine was started, including suspensions.
#[cfg(any(linux, macos))]
pub(crate) fn uptime() -> Duration {
    // This cannot fail, because all versions that Rust supports have this clock.
    clock_gettime(CLOCK).map(Duration::from).unwrap_or_default()
}

/// Returns the time since this function was first called. On Windows, that includes suspensions.
#[cfg(not(any(linux, macos, browser)))]
pub(crate) fn uptime() -> Duration {
    use std::sync::LazyLock;

    use super::runtime::SystemInstant;
    static START: LazyLock<SystemInstant> = LazyLock::new(SystemInstant::now);
    START.elapsed()
}

/// Returns the time since this function was first called. It follows the date, because `performance.now()` stops while
/// most systems sleep. It never decreases.
#[cfg(browser)]
pub(crate) fn uptime() -> Duration {
    use parking_lot::Mutex;
    use web_time::SystemTime;
    static LAST: Mutex<Option<(SystemTime, Duration)>> = Mutex::new(None);
    let now = SystemTime::now();
    let mut last = LAST.lock();
    let uptime = last.map_or(Duration::ZERO, |(at, uptime)| uptime + now.duration_since(at).unwrap_or_default());
    *last = Some((now, uptime));
    uptime
}
