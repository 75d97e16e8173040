//! Selects the nodes that this node monitors.
//!
//! Phi accrual needs regular heartbeats, so each node must always probe the same targets. With random targets in a
//! cluster of 1,000 nodes, a node would probe the same target only every 15 minutes. So all nodes are arranged on a few
//! rings, in an order that differs from ring to ring and is the same for all nodes (as in Rapid, Suresh et al. 2018).
//! Each node monitors its successor on each ring. If a node fails together with its monitor on one ring, it has other
//! monitors on the other rings.

use std::time::Duration;

use super::{
    node::{MemberState, NodeIdHash},
    phi::Heartbeats,
    random::mix,
    roster::Roster,
    time::Time,
};

/// A monitored node.
#[derive(Debug)]
pub(crate) struct Target {
    pub(crate) key: NodeIdHash,
    pub(crate) heartbeats: Heartbeats,
    /// When the next probe is due.
    pub(crate) next: Time,
    /// When the node last proved by a signature that it is running.
    pub(crate) proved: Option<Time>,
}

impl Target {
    /// Returns whether the monitored node has to sign its next reply, which is necessary from time to time.
    ///
    /// After a node has ended, another member that receives packets at its address could reply in its name. If every
    /// reply was signed, the idle traffic would double.
    pub(crate) fn must_prove(&self, now: Time) -> bool {
        self.proved.is_none_or(|at| now.since(at) >= PROOF_INTERVAL)
    }
}

#[derive(Debug, Default)]
pub(crate) struct Monitors {
    targets: Vec<Target>,
    /// The successor of this node on each ring.
    successors: Vec<NodeIdHash>,
    /// Whether the selection may be outdated, because the view has changed.
    stale: bool,
}

impl Monitors {
    pub(crate) fn get(&self, key: NodeIdHash) -> Option<&Target> {
        self.targets.iter().find(|target| target.key == key)
    }

    pub(crate) fn get_mut(&mut self, key: NodeIdHash) -> Option<&mut Target> {
        self.targets.iter_mut().find(|target| target.key == key)
    }

    pub(crate) fn targets(&self) -> &[Target] {
        &self.targets
    }

    pub(crate) fn targets_mut(&mut self) -> &mut [Target] {
        &mut self.targets
    }

    /// Notes that a member has joined, left or changed its state.
    pub(crate) fn on_change(&mut self, own: NodeIdHash, key: NodeIdHash, rings: usize) {
        if self.stale {
            return;
        }
        self.stale = self.successors.len() < rings
            || self.get(key).is_some()
            || (0u64..)
                .zip(&self.successors)
                .any(|(ring, successor)| distance(ring, own, key) < distance(ring, own, *successor));
    }

    /// Updates the selection if the view has changed. The selection contains the next live node on each ring, without
    /// duplicates, and up to [`SUSPECTS_MAX`] nodes that were monitored when they became suspects.
    ///
    /// `watch` creates the target for a newly selected node.
    pub(crate) fn refresh(
        &mut self,
        own: NodeIdHash,
        roster: &Roster,
        rings: usize,
        mut watch: impl FnMut(NodeIdHash) -> Target,
    ) {
        if !std::mem::take(&mut self.stale) {
            return;
        }
        self.successors.clear();
        for ring in 0..rings as u64 {
            let candidates = roster
                .live()
                .iter()
                .filter(|member| member.state == MemberState::Alive && !self.successors.contains(&member.key));
            let Some(next) = candidates.min_by_key(|member| distance(ring, own, member.key)) else { break };
            self.successors.push(next.key);
        }
        let mut suspects = 0;
        self.targets.retain(|target| {
            let is_suspect = roster.get(target.key).is_some_and(|member| member.state == MemberState::Suspect);
            suspects += usize::from(is_suspect);
            self.successors.contains(&target.key) || is_suspect && suspects <= SUSPECTS_MAX
        });
        for key in &self.successors {
            if !self.targets.iter().any(|target| target.key == *key) {
                self.targets.push(watch(*key));
            }
        }
    }
}

/// Returns the distance from `from` to `to` on a ring.
fn distance(ring: u64, from: NodeIdHash, to: NodeIdHash) -> u64 {
    let place = |key: NodeIdHash| mix(key.0 ^ mix(ring + 1));
    place(to).wrapping_sub(place(from))
}

/// The time between two signed replies of a monitored node.
const PROOF_INTERVAL: Duration = Duration::from_secs(20);

/// Maximum number of suspects that stay monitored.
const SUSPECTS_MAX: usize = 8;
