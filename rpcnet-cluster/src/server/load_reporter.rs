//! Publishes the server's load to the cluster.

use std::time::Duration;

use rpcnet::ServerMonitor;
use tokio::time::{MissedTickBehavior, interval};

use crate::{balance::LoadReport, cluster::WeakMembership};

/// Publishes the load in the tag [`LoadReport::TAG`] until the server shuts down or the node has left. To limit gossip
/// traffic, this happens at most once a second and only after significant changes.
pub(super) async fn report_load(server: ServerMonitor, cluster: WeakMembership) {
    let mut ticks = interval(INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut reported = LoadReport::default();
    loop {
        ticks.tick().await;
        let queue_delay = server.measure_scheduling_delay().await;
        let load = server.load();
        let Some(node) = cluster.upgrade() else { return };
        if load.draining {
            return;
        }
        let mut now = LoadReport::new(u32::try_from(load.calls_in_flight).unwrap_or(u32::MAX));
        now.queue_delay = queue_delay;
        if differs(&reported, &now) {
            reported = now;
            if let Err(error) = node.set_load(&now) {
                tracing::warn!(%error, "the load can't be reported");
                return;
            }
        }
    }
}

/// Returns whether the load has changed enough to publish it.
fn differs(reported: &LoadReport, now: &LoadReport) -> bool {
    let far = |one: u128, other: u128, floor: u128| one.abs_diff(other) > (one.max(other) / 2).max(floor);
    far(reported.in_flight.into(), now.in_flight.into(), IN_FLIGHT_FLOOR)
        || far(reported.queue_delay.as_micros(), now.queue_delay.as_micros(), DELAY_FLOOR_US)
}

const INTERVAL: Duration = Duration::from_secs(1);
/// A new number of calls in flight is published only if it differs from the last published one by more than this, and
/// by more than half of the larger of the two.
const IN_FLIGHT_FLOOR: u128 = 4;
const DELAY_FLOOR_US: u128 = 2_000;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_only_significant_changes_of_the_load() {
        let load = |in_flight, delay_ms| {
            let mut load = LoadReport::new(in_flight);
            load.queue_delay = Duration::from_millis(delay_ms);
            load
        };
        assert!(!differs(&load(0, 0), &load(4, 1)));
        assert!(differs(&load(0, 0), &load(5, 0)));
        assert!(!differs(&load(100, 0), &load(140, 0)));
        assert!(differs(&load(100, 0), &load(201, 0)));
        assert!(differs(&load(100, 0), &load(100, 20)));
        assert!(differs(&load(100, 20), &load(100, 0)));
    }
}
