//! Settings of the state machine.

use std::time::Duration;

use super::{phi::Heartbeats, time::Time};

/// The settings of a [`super::Membership`]. The defaults suit clusters of 2 to 10,000 nodes in one region.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Settings {
    /// The failure detector. Default: [`FailureDetector::Adaptive`].
    pub detection: FailureDetector,
    /// Time between two probes of a monitored node, and between two probes of random nodes. Default: 1 s.
    pub probe_interval: Duration,
    /// How long a probe waits for a reply, direct or through helpers, while this node is healthy. Default: 500 ms.
    pub probe_timeout: Duration,
    /// Minimum and maximum time until an unanswered ping is repeated. The actual time depends on measured round trips.
    /// Default: 20 ms and 200 ms.
    pub resend_after: (Duration, Duration),
    /// How many helpers are asked to ping a node that does not answer. At most [`MAX_INDIRECT_PROBES`]. Default: 3.
    pub indirect_probes: usize,
    /// How many nodes each node monitors permanently. Default: 4.
    pub monitors: usize,
    /// The suspicion level (phi) at which a node is suspected. At 8, one in 10^8 intervals causes a false suspicion if
    /// intervals are normally distributed (Hayashibara et al. 2004). Default: 8.
    pub phi_threshold: f64,
    /// Thresholds for nodes with certain tags: name, value, threshold. The first match applies. Default: none.
    pub phi_threshold_by_tag: Vec<(String, String, f64)>,
    /// How many heartbeat intervals are recorded for each monitored node. Default: 100.
    pub phi_window: usize,
    /// Minimum standard deviation of heartbeat intervals. Allows for scheduling delays. Default: 50 ms.
    pub phi_deviation_min: Duration,
    /// Timeout of a suspicion with enough [confirmations](Self::confirmations). A silent node is not suspected
    /// immediately, so a node can pause for up to half a second longer than this without being declared failed.
    /// Default: 3.5 s.
    pub min_suspicion: Duration,
    /// Timeout of a suspicion without confirmations. Default: 15 s.
    pub max_suspicion: Duration,
    /// Timeout of a suspicion in a cluster of two, where no other node can confirm it. Default: 5 s.
    pub suspicion_with_two_nodes: Duration,
    /// How many confirmations shorten the timeout of a suspicion to its minimum (Dadgar et al. 2018). Default: 3.
    pub confirmations: usize,
    /// Maximum of [`Membership::health_penalty`](super::Membership::health_penalty). Default: 8.
    pub max_health_penalty: u32,
    /// How late a timer may fire. If a timer fires later, this node was stalled, so it drops its pending probes and
    /// gives suspected nodes more time. Default: 500 ms.
    pub stall_threshold: Duration,
    /// Time between two rounds of gossip while there are updates. Default: 200 ms.
    pub gossip_interval: Duration,
    /// The number of nodes to which updates are sent in each round of gossip. Default: 3.
    pub gossip_fanout: usize,
    /// How many times each update is sent, as a multiple of the natural logarithm of the cluster's size. Default: 2.
    pub gossip_repeat_multiplier: f64,
    /// Time between attempts to reach failed members, and between comparisons of views. Default: 5 s.
    pub repair_interval: Duration,
    /// How long failed and departed members are remembered. Default: 24 h.
    pub departed_retention: Duration,
    /// Maximum number of failed and departed members that are remembered. The oldest are removed first. Default:
    /// 16,384.
    pub max_departed: usize,
    /// Maximum number of members. Further nodes are rejected. At most 256 members may have the same IP address, or the
    /// same IPv6 /64 prefix, unless it is a loopback address. Default: 65,536.
    pub max_members: usize,
    /// Maximum size of a datagram, including IP and UDP headers and the envelope. Default: 1,200 bytes.
    pub max_datagram_bytes: usize,
    /// The intended number of nodes, used to determine the majority in a partition. Default: the number before the
    /// partition.
    pub partition_majority_of: Option<usize>,
    /// Whether the driver reads the load of members with [`Membership::load_of`](super::Membership::load_of), so that
    /// they need not publish it as a tag. Default: false.
    pub direct_load: bool,
}

/// A failure detector.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FailureDetector {
    /// Lifeguard with phi accrual: permanent monitors, several helpers, dynamic suspicion timeouts, and local health.
    Adaptive,
    /// SWIM as published (Das et al. 2002), with the timing of memberlist: one random probe per interval, and a fixed
    /// suspicion timeout. Intended for comparisons.
    PlainSwim,
}

/// Invalid settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum SettingsError {
    /// A duration is zero.
    #[error("{0} must be greater than zero")]
    Zero(&'static str),
    /// A value is out of range.
    #[error("{setting} is out of range: use {expected}")]
    Range {
        /// The name of the field.
        setting: &'static str,
        /// The valid values.
        expected: &'static str,
    },
}

/// Size of the IPv4 and UDP headers of a datagram, in bytes.
pub const IPV4_UDP_HEADER_BYTES: usize = 28;

/// Size of the envelope of a datagram, in bytes. The first datagrams to a peer are 6 bytes larger, because they also
/// contain the ticket that the peer needs to reply.
pub const ENVELOPE_BYTES: usize = 38;

const SECOND_TICKET_BYTES: usize = 6;

/// Maximum of [`Settings::indirect_probes`].
pub const MAX_INDIRECT_PROBES: usize = 3;

impl Default for Settings {
    fn default() -> Self {
        Self {
            detection: FailureDetector::Adaptive,
            probe_interval: Duration::from_secs(1),
            probe_timeout: Duration::from_millis(500),
            resend_after: (Duration::from_millis(20), Duration::from_millis(200)),
            indirect_probes: 3,
            monitors: 4,
            phi_threshold: 8.0,
            phi_threshold_by_tag: Vec::new(),
            phi_window: 100,
            phi_deviation_min: Duration::from_millis(50),
            min_suspicion: Duration::from_millis(3500),
            max_suspicion: Duration::from_secs(15),
            suspicion_with_two_nodes: Duration::from_secs(5),
            confirmations: 3,
            max_health_penalty: 8,
            stall_threshold: Duration::from_millis(500),
            gossip_interval: Duration::from_millis(200),
            gossip_fanout: 3,
            gossip_repeat_multiplier: 2.0,
            repair_interval: Duration::from_secs(5),
            departed_retention: Duration::from_secs(24 * 60 * 60),
            max_departed: 16_384,
            max_members: 65_536,
            max_datagram_bytes: 1200,
            partition_majority_of: None,
            direct_load: false,
        }
    }
}

impl Settings {
    /// Returns settings for SWIM as published: [`FailureDetector::PlainSwim`].
    pub fn plain_swim() -> Self {
        Self { detection: FailureDetector::PlainSwim, ..Self::default() }
    }

    /// Returns settings for nodes that pause for many seconds, such as migrating virtual machines. Failures take three
    /// times as long to detect.
    pub fn pause_tolerant() -> Self {
        Self {
            min_suspicion: Duration::from_millis(10_500),
            max_suspicion: Duration::from_secs(45),
            suspicion_with_two_nodes: Duration::from_secs(15),
            ..Self::default()
        }
    }

    pub(crate) fn is_plain(&self) -> bool {
        self.detection == FailureDetector::PlainSwim
    }

    /// Creates the phi detector of a newly monitored node.
    pub(super) fn heartbeats(&self, now: Time) -> Heartbeats {
        Heartbeats::new(now, self.probe_interval, self.phi_window, self.phi_deviation_min)
    }

    /// Returns the maximum size of a payload.
    pub fn max_plaintext_bytes(&self) -> usize {
        self.max_datagram_bytes - IPV4_UDP_HEADER_BYTES - ENVELOPE_BYTES - SECOND_TICKET_BYTES
    }

    pub(crate) fn check(&self) -> Result<(), SettingsError> {
        let durations = [
            (self.probe_interval, "probe_interval"),
            (self.probe_timeout, "probe_timeout"),
            (self.resend_after.0, "resend_after"),
            (self.phi_deviation_min, "phi_deviation_min"),
            (self.min_suspicion, "min_suspicion"),
            (self.stall_threshold, "stall_threshold"),
            (self.gossip_interval, "gossip_interval"),
            (self.repair_interval, "repair_interval"),
        ];
        if let Some((_, name)) = durations.iter().find(|(duration, _)| duration.is_zero()) {
            return Err(SettingsError::Zero(name));
        }
        let ranges = [
            (self.resend_after.0 <= self.resend_after.1, "resend_after", "a minimum that does not exceed the maximum"),
            (self.min_suspicion <= self.max_suspicion, "max_suspicion", "at least `min_suspicion`"),
            (self.indirect_probes <= MAX_INDIRECT_PROBES, "indirect_probes", "0 to 3"),
            (self.monitors <= 64, "monitors", "0 to 64"),
            ((1..=3).contains(&self.confirmations), "confirmations", "1 to 3"),
            (self.phi_threshold > 0.0 && self.phi_threshold < 300.0, "phi_threshold", "more than 0, and less than 300"),
            ((2..=10_000).contains(&self.phi_window), "phi_window", "2 to 10000"),
            ((1..=64).contains(&self.gossip_fanout), "gossip_fanout", "1 to 64"),
            (
                self.gossip_repeat_multiplier > 0.0 && self.gossip_repeat_multiplier <= 20.0,
                "gossip_repeat_multiplier",
                "more than 0, and at most 20",
            ),
            ((2..=1 << 20).contains(&self.max_members), "max_members", "2 to 1048576"),
            (self.max_departed <= 1 << 20, "max_departed", "0 to 1048576"),
            (self.max_health_penalty <= 64, "max_health_penalty", "0 to 64"),
            ((1200..=65_000).contains(&self.max_datagram_bytes), "max_datagram_bytes", "1200 to 65000"),
        ];
        match ranges.into_iter().find(|(holds, ..)| !holds) {
            Some((_, setting, expected)) => Err(SettingsError::Range { setting, expected }),
            None => Ok(()),
        }
    }
}
