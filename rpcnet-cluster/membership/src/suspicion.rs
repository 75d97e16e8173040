//! Timeouts of suspicions (Lifeguard's dynamic suspicion timeout, Dadgar et al. 2018).

use std::time::Duration;

use super::{settings::Settings, time::Time, wire::Accusers};

/// A pending suspicion.
#[derive(Clone, Debug)]
pub(crate) struct Suspicion {
    pub(crate) accusers: Accusers,
    pub(crate) phi: f32,
    /// When this node learned of the suspicion. The timeout starts at this time, which differs between nodes.
    pub(crate) started: Time,
    /// The time at which the suspect is declared failed, unless it still has time to answer a final ping. Each
    /// confirmation makes the deadline earlier.
    pub(crate) deadline: Time,
    /// The earliest possible deadline. It is later than `started` if this node was stalled since then, so that the node
    /// can first read the refutations that it has missed.
    pub(crate) not_before: Time,
    /// Whether this node keeps the suspicion to itself. It does so if it received no packets during the failed probe,
    /// because the fault may be its own.
    pub(crate) private: bool,
    /// Whether another node has declared the suspect failed, which has the same effect as all possible confirmations.
    pub(crate) declared_failed: bool,
    /// The pings that are sent to the suspect just before the deadline: the time of the first one, and their number.
    pub(crate) final_pings: Option<(Time, u8)>,
    /// Whether the deadline has been postponed once, because this node was delayed.
    pub(crate) end_postponed: bool,
}

impl Suspicion {
    /// Creates a suspicion that starts now. The caller must set its deadline.
    pub(crate) fn new(now: Time, accusers: Accusers, phi: f32) -> Self {
        Self {
            accusers,
            phi,
            started: now,
            deadline: now,
            not_before: now,
            private: false,
            declared_failed: false,
            final_pings: None,
            end_postponed: false,
        }
    }

    /// Returns the time at which the suspect is declared failed in a cluster of `members` nodes.
    pub(crate) fn deadline(&self, settings: &Settings, members: usize) -> Time {
        if settings.is_plain() {
            return self.started + plain_timeout(settings, members);
        }
        let others = members.saturating_sub(2).min(settings.confirmations);
        let confirmations =
            if self.declared_failed { others } else { self.accusers.as_slice().len().saturating_sub(1) };
        (self.started + timeout(settings, confirmations, others)).max(self.not_before)
    }
}

/// Returns the timeout of a suspicion with `confirmations` confirmations. At most `others` are possible.
///
/// For C of K confirmations, it is `max(min, max - (max - min) * ln(C + 1) / ln(K + 1))`, so the first one has the
/// largest effect.
pub(crate) fn timeout(settings: &Settings, confirmations: usize, others: usize) -> Duration {
    if others == 0 {
        return settings.suspicion_with_two_nodes;
    }
    let min = settings.min_suspicion;
    let max = settings.max_suspicion;
    let share = ((confirmations + 1) as f64).ln() / ((others + 1) as f64).ln();
    max.saturating_sub((max - min).mul_f64(share)).max(min)
}

/// Returns the suspicion timeout of memberlist. It grows with the logarithm of the cluster's size: four probe intervals
/// for up to 10 members, and eight for 100.
fn plain_timeout(settings: &Settings, members: usize) -> Duration {
    settings.probe_interval.mul_f64(4.0 * (members as f64).log10().max(1.0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn confirmations_shorten_a_suspicion() {
        let settings = Settings::default();
        let seconds = |confirmations| timeout(&settings, confirmations, 3).as_secs_f64();
        assert_eq!((seconds(0), seconds(3), seconds(9)), (15.0, 3.5, 3.5));
        assert!((seconds(1) - 9.25).abs() < 1e-6 && (seconds(2) - 5.886).abs() < 1e-3, "{} {}", seconds(1), seconds(2));
    }

    #[test]
    fn suspicions_in_a_cluster_of_two_have_their_own_timeout() {
        assert_eq!(timeout(&Settings::default(), 0, 0), Settings::default().suspicion_with_two_nodes);
    }

    #[test]
    fn plain_swim_timeouts_grow_with_the_logarithm_of_the_cluster_size() {
        assert_eq!(plain_timeout(&Settings::plain_swim(), 1000), Duration::from_secs(12));
        assert_eq!(plain_timeout(&Settings::plain_swim(), 3), Duration::from_secs(4));
    }
}
