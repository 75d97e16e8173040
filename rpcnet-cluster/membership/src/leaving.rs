//! Leaving the cluster.

use std::time::Duration;

use super::{Event, Membership, NodeIdHash, Time, probing::Purpose, timers::Timer};

/// Whether this node is a member, is leaving, or has left the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MembershipPhase {
    Member,
    /// This node has announced its departure. Some nodes still have to acknowledge it.
    Leaving {
        unacknowledged: usize,
    },
    /// This node has left, and sends nothing.
    Left,
}

impl Membership {
    /// Announces that this node leaves. [`Event::LeaveCompleted`] follows once enough nodes have acknowledged the
    /// departure, or after one second at the latest.
    pub fn leave(&mut self, now: Time) {
        self.observe(now);
        if self.local.phase != MembershipPhase::Member {
            return;
        }
        let mut notified: Vec<NodeIdHash> = self.monitors.targets().iter().map(|target| target.key).collect();
        let members = self.roster.live();
        for _ in 0..NOTIFIED.min(members.len()) {
            let key = members[self.random.below(members.len())].key;
            if !notified.contains(&key) {
                notified.push(key);
            }
        }
        self.local.phase = MembershipPhase::Leaving { unacknowledged: notified.len().div_ceil(2) };
        self.local.sign_status();
        self.probes.clear();
        self.spread(now, self.local.key, false);
        for key in &notified {
            self.start_probe(now, *key, Purpose::Leave);
        }
        self.timers.set(now + LEAVE_WITHIN, Timer::Leave);
        if notified.is_empty() {
            self.on_leave_overdue();
        }
    }

    /// Counts an acknowledgement of the departure.
    pub(super) fn on_leave_acknowledged(&mut self) {
        match self.local.phase {
            MembershipPhase::Leaving { unacknowledged } if unacknowledged > 1 => {
                self.local.phase = MembershipPhase::Leaving { unacknowledged: unacknowledged - 1 }
            }
            MembershipPhase::Leaving { .. } => self.on_leave_overdue(),
            MembershipPhase::Member | MembershipPhase::Left => {}
        }
    }

    pub(super) fn on_leave_overdue(&mut self) {
        if self.local.phase != MembershipPhase::Left {
            self.local.phase = MembershipPhase::Left;
            self.timers.clear();
            self.probes.clear();
            self.out.event(Event::LeaveCompleted);
        }
    }
}

/// The number of random members that are notified of the departure, in addition to the monitored nodes.
const NOTIFIED: usize = 4;

/// How long to wait for acknowledgements of the departure.
const LEAVE_WITHIN: Duration = Duration::from_secs(1);
