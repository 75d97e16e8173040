//! Detection of network partitions, and of their end.

use std::{
    collections::{BTreeSet, VecDeque},
    time::Duration,
};

use super::{Event, MemberState, Membership, NodeId, NodeIdHash, Time, timers::Timer};

/// Recent failures, and the current partition.
#[derive(Debug, Default)]
pub(crate) struct Partition {
    /// Recent failures, oldest first.
    losses: VecDeque<(Time, NodeIdHash)>,
    /// When the number of recent failures first indicated a partition.
    began: Option<Time>,
    active: Option<Active>,
}

#[derive(Debug)]
struct Active {
    lost: BTreeSet<NodeIdHash>,
    /// Lost nodes that have not returned.
    missing: BTreeSet<NodeIdHash>,
    /// Whether this node is on the smaller side.
    minority: bool,
    /// Whether this node has received a packet from the other side.
    reconnected: bool,
}

impl Partition {
    pub(super) fn is_active(&self) -> bool {
        self.active.is_some()
    }

    pub(super) fn on_stall(&mut self) {
        self.losses.clear();
        self.began = None;
    }
}

impl Membership {
    /// Records that a node has failed, which may be a sign of a partition.
    pub(super) fn on_lost(&mut self, now: Time, key: NodeIdHash) {
        if let Some(active) = &mut self.partition.active
            && active.lost.contains(&key)
        {
            active.missing.insert(key);
            return;
        }
        if self.partition.losses.is_empty() {
            self.timers.set(now + CHECK_EVERY, Timer::Partition);
        }
        self.partition.losses.push_back((now, key));
        if self.partition.losses.len() > self.settings.max_members {
            self.partition.losses.pop_front();
        }
    }

    pub(super) fn on_partition_due(&mut self, now: Time) {
        let began = self.partition.began;
        let Partition { losses, .. } = &mut self.partition;
        while began.is_none() && losses.front().is_some_and(|(at, _)| now.since(*at) > LOSS_WINDOW) {
            losses.pop_front();
        }
        if losses.is_empty() {
            return;
        }
        self.timers.set(now + CHECK_EVERY, Timer::Partition);
        let mut lost = self.still_lost();
        let baseline = self.member_count() + lost.len();
        match began {
            None if lost.len() >= LOST_MIN && lost.len() * LOST_SHARE >= baseline => self.partition.began = Some(now),
            None => {}
            Some(began) => {
                // Wait while nodes that were suspected recently can still refute the suspicion, but not longer than
                // `DECIDE_WITHIN`.
                let grace = self.settings.min_suspicion;
                let undecided = self.suspicions.values().any(|suspicion| now.since(suspicion.started) < grace);
                let took = now.since(began);
                if took >= DECIDE_AFTER && !undecided || took >= DECIDE_WITHIN {
                    self.partition.began = None;
                    self.partition.losses.clear();
                    // Healthy nodes refute a suspicion within a quarter of `grace`, so nodes that were suspected
                    // earlier count as lost.
                    let overdue = self.suspicions.iter().filter(|(_, known)| now.since(known.started) >= grace / 4);
                    lost.extend(overdue.map(|(key, _)| *key));
                    self.on_partition_decided(lost);
                }
            }
        }
    }

    fn still_lost(&self) -> BTreeSet<NodeIdHash> {
        let failed = |key: &NodeIdHash| self.roster.get(*key).is_some_and(|member| member.state == MemberState::Failed);
        self.partition.losses.iter().map(|(_, key)| *key).filter(failed).collect()
    }

    /// Determines the sides of a partition. Nodes on the other side reach the same result.
    fn on_partition_decided(&mut self, mut lost: BTreeSet<NodeIdHash>) {
        if let Some(active) = self.partition.active.take() {
            lost.extend(active.missing);
        }
        if lost.len() < LOST_MIN {
            return;
        }
        let name = |key: &NodeIdHash| self.roster.get(*key).map(|member| member.record.id.clone());
        let mut gone: Vec<NodeId> = lost.iter().filter_map(name).collect();
        let kept = self.roster.live().iter().filter(|member| !lost.contains(&member.key));
        let kept = kept.map(|member| member.record.id.clone());
        let mut kept: Vec<NodeId> = kept.chain([self.local.record.id.clone()]).collect();
        gone.sort_unstable();
        kept.sort_unstable();
        let whole = self.settings.partition_majority_of.unwrap_or(0).max(kept.len() + gone.len());
        let minority = match (kept.len() * 2).cmp(&whole) {
            std::cmp::Ordering::Less => true,
            std::cmp::Ordering::Equal => gone.first() < kept.first(),
            std::cmp::Ordering::Greater => false,
        };
        let (smaller, larger) = if minority { (kept, gone) } else { (gone, kept) };
        self.out.event(Event::PartitionDetected { minority: smaller, majority: larger });
        self.partition.active = Some(Active { missing: lost.clone(), lost, minority, reconnected: false });
    }

    /// Handles a packet from a node. If the node is on the other side of a partition, the partition is ending.
    pub(super) fn on_received_from(&mut self, now: Time, key: NodeIdHash) {
        let Some(active) = self.partition.active.as_mut().filter(|active| active.missing.contains(&key)) else {
            return;
        };
        if std::mem::replace(&mut active.reconnected, true) {
            return;
        }
        let minority = active.minority;
        let missing: Vec<_> = active.missing.iter().copied().collect();
        if !minority {
            return;
        }
        // The majority considers this node failed, so refute that immediately. Restore the members of the majority, so
        // that they do not have to refute their own failures. Members that have really failed will be detected again.
        self.refute(now);
        for key in missing {
            if self.roster.get(key).is_some_and(|member| member.state == MemberState::Failed) {
                self.mark_alive(now, key);
            }
        }
    }

    /// Handles the return or the departure of a node.
    pub(super) fn on_returned(&mut self, key: NodeIdHash) {
        let Some(active) = &mut self.partition.active else { return };
        active.missing.remove(&key);
        if active.missing.len() * 10 <= active.lost.len() {
            self.partition.active = None;
            self.out.event(Event::PartitionHealed);
        }
    }
}

/// Failures within this period may have been caused by the same partition.
const LOSS_WINDOW: Duration = Duration::from_secs(5);

/// A partition is suspected if at least this many nodes, and at least a fifth of the cluster, are lost.
const LOST_MIN: usize = 2;
const LOST_SHARE: usize = 5;

/// The minimum and maximum time from suspecting a partition to determining its sides. In between, the sides are
/// determined as soon as all suspected nodes have had time to refute the suspicion.
const DECIDE_AFTER: Duration = Duration::from_secs(3);
const DECIDE_WITHIN: Duration = Duration::from_secs(6);

const CHECK_EVERY: Duration = Duration::from_millis(250);
