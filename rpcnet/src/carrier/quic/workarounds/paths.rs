//! Watches the network paths of a connection, of which a client gets another one whenever its address changes.
//!
//! - s2n-quic 1.91 accepts at most five addresses of a client per connection (aws/s2n-quic#741).
//! - It tries to send in each iteration of the event loop while one path is blocked and another one is free. After a
//!   change of the address, this is normal until the client acknowledges packets. But a client can also cause it on
//!   purpose, and thousands of such connections would delay all calls.

use std::{mem, sync::Arc, time::Duration};

use tokio::sync::Notify;

/// The paths of a connection.
#[derive(Debug, Default)]
pub(crate) struct Paths {
    address_changes: u32,
    /// Notified when the client should reconnect, because the limit of addresses is near.
    pub(crate) is_worn_out: Arc<Notify>,
    /// Whether a packet was sent or received since the last attempt to send.
    has_packets: bool,
    /// The time of the last attempt, unless it had success.
    failed_at: Option<Duration>,
    /// The time for which the endpoint kept trying to send without success.
    pub(crate) spinning: Duration,
}

impl Paths {
    pub(crate) fn on_address_change(&mut self) {
        self.address_changes += 1;
        if self.address_changes >= ADDRESS_CHANGES_MAX {
            self.is_worn_out.notify_one();
        }
    }

    pub(crate) fn has_changed(&self) -> bool {
        self.address_changes > 0
    }

    #[inline]
    pub(crate) fn on_packet(&mut self) {
        self.has_packets = true;
    }

    /// Records an attempt to send, whether or not QUIC has sent a packet.
    #[inline]
    pub(crate) fn on_attempt(&mut self, now: Duration) {
        if mem::take(&mut self.has_packets) {
            self.failed_at = None;
        } else if let Some(before) = self.failed_at.replace(now) {
            // A single failure is normal. For example, the timer of a paced transfer causes one before each packet.
            self.spinning += now.saturating_sub(before).min(PAUSE_MAX);
        }
    }
}

/// The number of address changes after which a client should reconnect. The remaining changes are a reserve for the
/// time until a new connection takes over.
const ADDRESS_CHANGES_MAX: u32 = 2;

/// The longest pause between two attempts to send that counts in full. Iterations of a busy event loop take less time.
/// The timers of an idle connection also cause attempts without success, but with longer pauses.
const PAUSE_MAX: Duration = Duration::from_millis(10);

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[test]
    fn reports_that_the_limit_of_address_changes_is_near() {
        let mut paths = Paths::default();
        paths.on_address_change();
        assert!(paths.is_worn_out.notified().now_or_never().is_none());
        paths.on_address_change();
        assert!(paths.is_worn_out.notified().now_or_never().is_some());
    }

    #[test]
    fn connection_is_spinning_if_consecutive_attempts_to_send_have_no_success() {
        let mut paths = Paths::default();
        let mut now = Duration::ZERO;
        // Simulates up to one second. One in `attempts_per_packet` attempts sends a packet.
        let mut is_spinning = |attempts: u32, pause_ms: u64, attempts_per_packet: u32| {
            for attempt in 0..attempts {
                now += Duration::from_millis(pause_ms);
                if attempt % attempts_per_packet == 0 {
                    paths.on_packet();
                }
                paths.on_attempt(now);
            }
            mem::take(&mut paths.spinning) > Duration::from_secs(1) / 8
        };
        assert!(is_spinning(1000, 1, 1000));
        assert!(is_spinning(1000, 1, 10), "with 100 packets per second");
        assert!(is_spinning(20, 50, 20), "in a slow event loop");
        assert!(!is_spinning(1000, 1, 2), "a paced transfer");
        assert!(!is_spinning(100, 1, 100), "a short transfer after a change of the address");
        assert!(!is_spinning(5, 200, 5), "only the timers of an idle connection");
    }
}
