//! The timing of openraft, and the settings of rpcnet that suit it.

use std::time::Duration;

use rpcnet::{ClientConfigBuilder, ServerConfigBuilder};

const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(50);
const ELECTION_TIMEOUT_MIN: Duration = Duration::from_millis(150);
/// openraft also takes this as the leader's lease, after which a follower's election timeout starts.
pub(crate) const ELECTION_TIMEOUT_MAX: Duration = Duration::from_millis(300);

/// The time for a batch of entries, and for installing a snapshot that has arrived.
const BULK_TIMEOUT: Duration = Duration::from_secs(10);

pub(crate) fn raft() -> openraft::Config {
    openraft::Config {
        heartbeat_interval: HEARTBEAT_INTERVAL.as_millis() as u64,
        election_timeout_min: ELECTION_TIMEOUT_MIN.as_millis() as u64,
        election_timeout_max: ELECTION_TIMEOUT_MAX.as_millis() as u64,
        // A batch of the largest entries stays below rpcnet's maximum message size.
        max_payload_entries: 32,
        install_snapshot_timeout: 600_000,
        backoff: Some("50ms ...200ms".to_owned()),
        ..openraft::Config::default()
    }
}

/// Finds a restarted node before its election timer ends, and does not wait for one that is down.
pub(crate) fn client(config: ClientConfigBuilder) -> ClientConfigBuilder {
    let config = config.with_reconnect_backoff(HEARTBEAT_INTERVAL / 2, HEARTBEAT_INTERVAL);
    config.with_fail_fast(true).with_timeout(BULK_TIMEOUT)
}

/// Ends the old connections to a node at their first packet after a reboot. Each node has a key of its own.
pub(crate) fn server(config: ServerConfigBuilder) -> ServerConfigBuilder {
    config.with_shared_reset_secret(true)
}
