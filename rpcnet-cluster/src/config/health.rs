//! Settings of the failure detector.

use std::time::Duration;

use super::{ConfigError, in_range};

/// Settings of the phi accrual failure detector (Hayashibara et al. 2004).
///
/// Phi measures how unlikely a node's silence is, given its previous heartbeats: at phi 8, a healthy node would be
/// silent for this long once in 10⁸ cases.
#[derive(Clone, Debug, PartialEq)]
#[doc(alias = "HealthCheckConfig")]
pub struct FailureDetectorConfig {
    pub(crate) interval: Option<Duration>,
    pub(crate) phi_threshold: f64,
    pub(crate) history_size: usize,
    pub(crate) min_std_deviation: Duration,
    pub(crate) tag_thresholds: Vec<(String, String, f64)>,
}

impl FailureDetectorConfig {
    /// Sets the interval between heartbeats of each monitored node (default: depends on the profile; 1 s for
    /// [`Profile::Lan`](crate::Profile::Lan)).
    ///
    /// Valid values: 50 ms to 60 s.
    #[doc(alias = "with_health_check_interval")]
    #[must_use]
    pub fn with_heartbeat_interval(mut self, interval: Duration) -> Self {
        self.interval = Some(interval);
        self
    }

    /// Sets the phi at which a node is suspected (default: 8). Valid values: 1 to 100.
    #[must_use]
    pub fn with_phi_threshold(mut self, phi: f64) -> Self {
        self.phi_threshold = phi;
        self
    }

    /// Sets a different threshold for nodes with a certain tag, such as those on a slow network (default: none). The
    /// first threshold that matches a node applies. Valid values: 1 to 100.
    #[must_use]
    pub fn with_phi_threshold_for_tag(mut self, tag: impl Into<String>, value: impl Into<String>, phi: f64) -> Self {
        self.tag_thresholds.push((tag.into(), value.into(), phi));
        self
    }

    /// Sets how many heartbeats of each monitored node are kept to calculate phi (default: 100). Valid values: 4 to
    /// 1000.
    #[must_use]
    pub fn with_history_size(mut self, heartbeats: usize) -> Self {
        self.history_size = heartbeats;
        self
    }

    /// Sets the minimum standard deviation that is assumed for heartbeat intervals (default: 50 ms).
    ///
    /// Without it, a node with very regular heartbeats would be suspected after the slightest delay. Valid values: 1 ms
    /// to 60 s.
    #[must_use]
    pub fn with_min_std_deviation(mut self, deviation: Duration) -> Self {
        self.min_std_deviation = deviation;
        self
    }

    pub(crate) fn check(&self) -> Result<(), ConfigError> {
        if let Some(interval) = self.interval {
            in_range("with_heartbeat_interval", interval, Duration::from_millis(50)..=Duration::from_secs(60))?;
        }
        in_range("with_phi_threshold", self.phi_threshold, PHI)?;
        for (_, _, phi) in &self.tag_thresholds {
            in_range("with_phi_threshold_for_tag", *phi, PHI)?;
        }
        in_range("with_history_size", self.history_size, 4..=1000)?;
        let deviation = Duration::from_millis(1)..=Duration::from_secs(60);
        in_range("with_min_std_deviation", self.min_std_deviation, deviation)
    }
}

impl Default for FailureDetectorConfig {
    fn default() -> Self {
        Self {
            interval: None,
            phi_threshold: 8.0,
            history_size: 100,
            min_std_deviation: Duration::from_millis(50),
            tag_thresholds: Vec::new(),
        }
    }
}

/// The valid phi thresholds. With a threshold below 1, more than one in ten heartbeats would be considered late. A
/// threshold above 100 would mean a probability below 10^-100, which no history of heartbeats is long enough to
/// estimate.
const PHI: std::ops::RangeInclusive<f64> = 1.0..=100.0;
