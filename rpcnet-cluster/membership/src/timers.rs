//! The timers of the state machine.

use std::collections::{BTreeMap, BTreeSet};

use super::{node::NodeIdHash, time::Time};

/// A timer. Setting it again replaces its time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Timer {
    /// The next step of a probe.
    Probe(u32),
    /// The next probe of a monitored node.
    Monitor(NodeIdHash),
    /// The next probe of a random node.
    Random,
    /// The end of a suspicion.
    Suspicion(NodeIdHash),
    /// The next round of gossip.
    Gossip,
    /// The next packet with this node's load.
    Load,
    /// The timeout of a ping on behalf of another node.
    Relay(u32),
    /// The next attempt to join.
    Join,
    /// The next requests to new nodes for their records.
    Introduce,
    /// The deadline for checking whether the node that owns a name is still running.
    Namesake(NodeIdHash),
    /// The next attempt to reach a failed member or a seed.
    Reconnect,
    /// The next request for missing records.
    Repair,
    /// The next check for a partition.
    Partition,
    /// The next removal of departed members.
    Sweep,
    /// The timeout for leaving the cluster.
    Leave,
}

/// The timers that are set, sorted by time. They need not be cancelled, because handlers ignore obsolete timers.
#[derive(Debug, Default)]
pub(crate) struct Timers {
    order: BTreeSet<(Time, Timer)>,
    set: BTreeMap<Timer, Time>,
}

impl Timers {
    pub(crate) fn set(&mut self, at: Time, timer: Timer) {
        if let Some(before) = self.set.insert(timer, at) {
            self.order.remove(&(before, timer));
        }
        self.order.insert((at, timer));
    }

    /// Cancels a timer, so that the driver is not woken for it.
    pub(crate) fn cancel(&mut self, timer: Timer) {
        if let Some(at) = self.set.remove(&timer) {
            self.order.remove(&(at, timer));
        }
    }

    /// Returns the time at which a timer is due.
    pub(crate) fn due(&self, timer: Timer) -> Option<Time> {
        self.set.get(&timer).copied()
    }

    /// Returns the time at which the next timer is due.
    pub(crate) fn next(&self) -> Option<Time> {
        self.order.first().map(|(at, _)| *at)
    }

    /// Removes and returns the next timer if it is due.
    pub(crate) fn pop_due(&mut self, now: Time) -> Option<(Time, Timer)> {
        if self.next()? > now {
            return None;
        }
        let due = self.order.pop_first()?;
        self.set.remove(&due.1);
        Some(due)
    }

    pub(crate) fn clear(&mut self) {
        self.order.clear();
        self.set.clear();
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn timers_fire_once_and_in_order_unless_cancelled() {
        let at = |seconds| Time::ZERO + Duration::from_secs(seconds);
        let mut timers = Timers::default();
        timers.set(at(3), Timer::Gossip);
        timers.set(at(1), Timer::Gossip);
        timers.set(at(2), Timer::Join);
        assert_eq!((timers.next(), timers.pop_due(at(0))), (Some(at(1)), None));
        assert_eq!(timers.pop_due(at(9)), Some((at(1), Timer::Gossip)));
        assert_eq!(timers.pop_due(at(9)), Some((at(2), Timer::Join)));
        assert_eq!((timers.pop_due(at(9)), timers.next()), (None, None));
        timers.set(at(4), Timer::Leave);
        timers.cancel(Timer::Leave);
        timers.cancel(Timer::Sweep);
        assert_eq!(timers.next(), None);
    }
}
