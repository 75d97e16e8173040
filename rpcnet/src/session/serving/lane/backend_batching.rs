//! Lets the handlers of several connections share the system calls of their backends.
//!
//! A handler that queries a database or another service usually wakes the task of a shared connection. A multi-threaded
//! runtime polls that task next, so each query would be written alone, although other clients' requests are ready.
//! Avoiding this saves a tenth of the server's CPU time in the scenario `redis-64x1` of `benches/peers`.

use std::{cell::Cell, time::Duration};

use tokio::time::Instant;

/// Records that a handler of `connection` has started to wait. If this thread is busy with other connections, moves the
/// task that the handler has woken behind theirs.
pub(super) fn on_waiting_call(connection: usize, now: Instant) {
    thread_local!(static LAST: Cell<Option<(usize, Instant)>> = const { Cell::new(None) });
    let last = LAST.replace(Some((connection, now)));
    if last.is_some_and(|(other, at)| other != connection && now - at < BUSY_INTERVAL) {
        // Only the newest task runs first. This also wakes an idle worker, which is wasted unless there is more work.
        tokio::spawn(async {});
    }
}

/// Calls that start within this time of each other have probably arrived together.
const BUSY_INTERVAL: Duration = Duration::from_micros(50);
