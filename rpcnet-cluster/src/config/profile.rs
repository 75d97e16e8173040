//! Network profiles, which set the default timing.

use std::time::Duration;

use super::Timing;
use crate::membership::Settings;

/// The kind of network and machines that a cluster runs on. Determines the default timing.
///
/// Use the same profile on all nodes. With the default, a node survives a pause of up to 4 s.
///
/// | profile | probe interval | probe timeout | gossip interval | time to refute a suspicion |
/// |---|---|---|---|---|
/// | `Local` | 250 ms | 150 ms | 50 ms | 0.8 to 2.5 s |
/// | `Lan` (default) | 1 s | 500 ms | 200 ms | 3.5 to 15 s |
/// | `Wan` | 2 s | 1.5 s | 500 ms | 5 to 30 s |
/// | `PauseTolerant` | 1 s | 500 ms | 200 ms | 10.5 to 45 s |
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Profile {
    /// One machine, for tests and development. The timeouts are too short for a real network.
    Local,
    /// One data centre or region: round trips of a few milliseconds, and processes that may pause for up to a few
    /// seconds.
    #[default]
    Lan,
    /// Several regions: round trips of up to half a second.
    Wan,
    /// Machines that sometimes stop for many seconds, such as laptops and overcommitted hosts: slower detection, fewer
    /// false positives.
    PauseTolerant,
}

impl Profile {
    fn settings(self) -> Settings {
        let milliseconds = Duration::from_millis;
        let mut settings = Settings::default();
        match self {
            Self::Lan => {}
            Self::PauseTolerant => settings = Settings::pause_tolerant(),
            Self::Local => {
                settings.probe_interval = milliseconds(250);
                settings.probe_timeout = milliseconds(150);
                settings.resend_after = (milliseconds(10), milliseconds(50));
                settings.min_suspicion = milliseconds(800);
                settings.max_suspicion = milliseconds(2500);
                settings.suspicion_with_two_nodes = milliseconds(1500);
                settings.gossip_interval = milliseconds(50);
                settings.repair_interval = milliseconds(1000);
            }
            Self::Wan => {
                settings.probe_interval = milliseconds(2000);
                settings.probe_timeout = milliseconds(1500);
                settings.resend_after = (milliseconds(100), milliseconds(600));
                settings.min_suspicion = milliseconds(5000);
                settings.max_suspicion = milliseconds(30_000);
                settings.suspicion_with_two_nodes = milliseconds(10_000);
                settings.gossip_interval = milliseconds(500);
                settings.repair_interval = milliseconds(10_000);
            }
        }
        settings
    }
}

impl Timing {
    /// Returns the settings of the membership protocol. Settings that are not configured come from the profile.
    pub(crate) fn core_settings(&self) -> Settings {
        let mut settings = self.profile.settings();
        let set = |setting: &mut Duration, desired: Option<Duration>| *setting = desired.unwrap_or(*setting);
        set(&mut settings.gossip_interval, self.gossip_interval);
        set(&mut settings.probe_timeout, self.probe_timeout);
        set(&mut settings.probe_interval, self.health.interval);
        if let Some(timeout) = self.suspicion_timeout {
            set_suspicion_timeout(&mut settings, timeout);
        }
        settings.resend_after.1 = settings.resend_after.1.min(settings.probe_timeout);
        settings.resend_after.0 = settings.resend_after.0.min(settings.resend_after.1);
        settings.indirect_probes = self.indirect_probes.unwrap_or(settings.indirect_probes);
        settings.gossip_fanout = self.fanout.unwrap_or(settings.gossip_fanout);
        settings.phi_threshold = self.health.phi_threshold;
        settings.phi_threshold_by_tag = self.health.tag_thresholds.clone();
        settings.phi_window = self.health.history_size;
        settings.phi_deviation_min = self.health.min_std_deviation;
        settings.partition_majority_of = self.partition_majority_of;
        settings.direct_load = true;
        settings
    }
}

/// Sets the longest suspicion timeout. The timeouts for confirmed suspicions and for clusters of two nodes grow in
/// proportion, so that a node survives longer pauses in all cases. They do not shrink in proportion, because a node
/// would then have too little time to refute a suspicion.
fn set_suspicion_timeout(settings: &mut Settings, timeout: Duration) {
    let factor = timeout.div_duration_f64(settings.max_suspicion).max(1.0);
    settings.max_suspicion = timeout;
    for shorter in [&mut settings.min_suspicion, &mut settings.suspicion_with_two_nodes] {
        *shorter = shorter.mul_f64(factor).min(timeout);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks the time in which a node can refute a suspicion: with all confirmations, in a cluster of two nodes, and
    /// without a confirmation.
    fn check(timeout_ms: Option<u64>, expected_ms: [u64; 3]) {
        let timing = Timing { suspicion_timeout: timeout_ms.map(Duration::from_millis), ..Timing::default() };
        let settings = timing.core_settings();
        let times = [settings.min_suspicion, settings.suspicion_with_two_nodes, settings.max_suspicion];
        assert_eq!(times, expected_ms.map(Duration::from_millis));
    }

    #[test]
    fn max_suspicion_timeout_extends_or_limits_the_other_suspicion_timeouts() {
        check(None, [3_500, 5_000, 15_000]);
        check(Some(60_000), [14_000, 20_000, 60_000]);
        check(Some(4_000), [3_500, 4_000, 4_000]);
        check(Some(1_000), [1_000, 1_000, 1_000]);
    }
}
