//! Paces the attempts to connect to a cluster node at an address where it has not identified itself yet.

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;
use rpcnet::{__internal::timing::Backoff, ClientConfig};
use tokio::time::Instant;

use super::connection::{BACKOFF_MIN, Endpoint};

/// Limits how often a client tries to connect to a cluster node at a new address, until it has reached the node there.
///
/// A node can publish any address, and change it at any time. Without this limit, hostile nodes could make all clients
/// flood a server with handshakes. So a pause follows each attempt that has not reached the node, and these pauses
/// continue to grow when the node's address changes. They are reset after a connection has lasted for
/// [`SETTLED_AFTER`].
#[derive(Clone, Debug)]
pub(super) struct FirstAttempts(Arc<Mutex<NodeRecord>>);

#[derive(Debug)]
struct NodeRecord {
    backoff: Backoff,
    next: NextAttempt,
    /// The endpoint at which the node last identified itself. The limit does not apply to it, so that the client can
    /// reconnect quickly after it has released the connection.
    reached: Option<Endpoint>,
    /// The start of the last connection, until it is known to have ended.
    connected_at: Option<Instant>,
}

#[derive(Clone, Copy, Debug)]
enum NextAttempt {
    /// The last attempt has reached the node.
    AtOnce,
    AfterPause,
    /// The pause has begun. A restart of the node does not begin it again, or short runs would never be reached.
    At(Instant),
}

impl FirstAttempts {
    pub(super) fn new(config: &ClientConfig) -> Self {
        let backoff = config.backoff_within(BACKOFF_MIN, Duration::MAX);
        let record = NodeRecord { backoff, next: NextAttempt::AfterPause, reached: None, connected_at: None };
        Self(Arc::new(Mutex::new(record)))
    }

    /// Returns the time at which the next attempt may start.
    pub(super) fn next_start(&self) -> Instant {
        self.on_lost();
        let mut record = self.0.lock();
        let start = match record.next {
            NextAttempt::AtOnce => Instant::now(),
            NextAttempt::AfterPause => Instant::now() + record.backoff.next(Duration::ZERO, super::unit()).idle,
            NextAttempt::At(start) => start,
        };
        record.next = NextAttempt::At(start);
        start
    }

    pub(super) fn has_reached(&self, endpoint: &Endpoint) -> bool {
        self.0.lock().reached.as_ref() == Some(endpoint)
    }

    pub(super) fn on_attempt(&self) {
        self.0.lock().next = NextAttempt::AfterPause;
    }

    pub(super) fn on_connected(&self) {
        self.0.lock().connected_at.get_or_insert_with(Instant::now);
    }

    /// Records that the node has identified itself at `endpoint`.
    pub(super) fn on_reached(&self, endpoint: &Endpoint) {
        // A return to the last endpoint needs no pause, so it must not end one.
        if self.has_reached(endpoint) {
            return;
        }
        let mut record = self.0.lock();
        record.reached = Some(endpoint.clone());
        record.next = NextAttempt::AtOnce;
    }

    pub(super) fn on_lost(&self) {
        let mut record = self.0.lock();
        if record.connected_at.take().is_some_and(|start| start.elapsed() >= SETTLED_AFTER) {
            record.backoff.reset();
        }
    }
}

/// How long a connection must last to reset the backoff. If this time were longer, frequent restarts during development
/// would cause long pauses.
const SETTLED_AFTER: Duration = Duration::from_secs(10);

#[cfg(test)]
mod tests {
    use tokio::time::sleep_until;

    use super::*;
    use crate::WorkerInfo;

    async fn attempt(attempts: &FirstAttempts) {
        sleep_until(attempts.next_start()).await;
        attempts.on_attempt();
    }

    #[tokio::test(start_paused = true)]
    async fn node_cannot_shorten_the_pauses_by_visits_to_its_own_addresses() {
        for moves in [false, true] {
            let attempts = FirstAttempts::new(&ClientConfig::development().build().expect("valid"));
            let began = Instant::now();
            for visit in 0..20 {
                let own = Endpoint::of(&WorkerInfo::at(([127, 0, 0, 1], if moves { 9 + visit } else { 9 }).into()));
                if !attempts.has_reached(&own) {
                    attempt(&attempts).await;
                }
                attempts.on_connected();
                attempts.on_reached(&own);
                // This attempt goes to a stranger.
                attempt(&attempts).await;
            }
            // The last nine pauses take at least 5 s each.
            assert!(began.elapsed() >= Duration::from_secs(45), "{:?}", began.elapsed());
        }
    }
}
