//! Pending updates for gossip.

use std::collections::{BTreeMap, BTreeSet};

use super::node::NodeIdHash;

/// A queue of the nodes about which this node still has to gossip updates. Each node has at most one entry.
///
/// An entry does not contain the update itself. The update is read from the view when it is sent, so it is always
/// current. Entries that were sent least often come first, and among these the latest one. An entry is removed after
/// enough sends (see [`sends_max`]).
#[derive(Debug, Default)]
pub(crate) struct Rumors {
    order: BTreeSet<(u16, u64, NodeIdHash)>,
    by_node: BTreeMap<NodeIdHash, Rumor>,
    /// The number of the next entry. It counts down, so that the latest entry comes first.
    next: u64,
}

#[derive(Clone, Copy, Debug)]
struct Rumor {
    sends: u16,
    number: u64,
    with_record: bool,
}

impl Rumors {
    /// Adds an update about a node, and resets the number of sends. Set `with_record` if other nodes may lack the
    /// node's record.
    pub(crate) fn spread(&mut self, node: NodeIdHash, with_record: bool) {
        let mut with_record = with_record;
        if let Some(old) = self.by_node.remove(&node) {
            self.order.remove(&(old.sends, old.number, node));
            with_record |= old.with_record;
        }
        self.next = self.next.wrapping_sub(1);
        self.insert(node, Rumor { sends: 0, number: self.next, with_record });
    }

    /// Removes the update about a node.
    pub(crate) fn remove(&mut self, node: NodeIdHash) {
        if let Some(old) = self.by_node.remove(&node) {
            self.order.remove(&(old.sends, old.number, node));
        }
    }

    /// Adds a minor update about a node. It is sent half as often as other updates, and after them.
    pub(crate) fn spread_minor(&mut self, node: NodeIdHash, sends_max: u16) {
        let half = sends_max / 2;
        let old = self.by_node.get(&node).copied();
        let sends = old.map_or(half, |old| old.sends.min(half));
        self.remove(node);
        self.next = self.next.wrapping_sub(1);
        self.insert(node, Rumor { sends, number: self.next, with_record: old.is_some_and(|old| old.with_record) });
    }

    /// Returns the nodes with updates, most urgent first, and whether to add their records.
    pub(crate) fn urgent_first(&self) -> impl Iterator<Item = (NodeIdHash, bool)> {
        self.order.iter().map(|(_, _, node)| (*node, self.by_node.get(node).is_some_and(|rumor| rumor.with_record)))
    }

    /// Counts a send of these nodes' updates, and removes updates after `sends_max` sends.
    pub(crate) fn sent(&mut self, nodes: &[NodeIdHash], sends_max: u16) {
        for node in nodes {
            let Some(mut rumor) = self.by_node.remove(node) else { continue };
            self.order.remove(&(rumor.sends, rumor.number, *node));
            rumor.sends += 1;
            if rumor.sends < sends_max {
                self.insert(*node, rumor);
            }
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.by_node.is_empty()
    }

    pub(crate) fn len(&self) -> usize {
        self.by_node.len()
    }

    /// Returns whether any update was never sent.
    pub(crate) fn has_unsent(&self) -> bool {
        self.order.first().is_some_and(|(sends, _, _)| *sends == 0)
    }

    fn insert(&mut self, node: NodeIdHash, rumor: Rumor) {
        self.order.insert((rumor.sends, rumor.number, node));
        self.by_node.insert(node, rumor);
    }
}

/// Returns how many times a node sends each update in a cluster of `members` nodes.
///
/// If each of n nodes sends an update r times to random others, a node misses it with probability e^-r. With r =
/// `repeats` * ln n, the probability that any node misses it is n^(1 - repeats). Such a node gets the update by
/// anti-entropy: nodes regularly compare their views.
pub(crate) fn sends_max(repeats: f64, members: usize) -> u16 {
    ((repeats * ((members + 1) as f64).ln()).ceil() as u16).max(3)
}

#[cfg(test)]
mod tests {
    use super::*;

    const ONE: NodeIdHash = NodeIdHash(1);
    const TWO: NodeIdHash = NodeIdHash(2);

    fn order(rumors: &Rumors) -> Vec<NodeIdHash> {
        rumors.urgent_first().map(|(node, _)| node).collect()
    }

    #[test]
    fn updates_are_ordered_by_number_of_sends_and_then_newest_first() {
        let mut rumors = Rumors::default();
        rumors.spread(ONE, false);
        rumors.spread(TWO, false);
        assert_eq!(order(&rumors), [TWO, ONE]);
        rumors.sent(&[TWO], 3);
        assert_eq!(order(&rumors), [ONE, TWO]);
    }

    #[test]
    fn updates_are_removed_after_enough_sends_and_newer_ones_reset_the_count() {
        let mut rumors = Rumors::default();
        rumors.spread(ONE, true);
        rumors.sent(&[ONE], 2);
        rumors.spread(ONE, false);
        assert_eq!(rumors.urgent_first().next(), Some((ONE, true)), "others may still lack the record");
        rumors.sent(&[ONE], 2);
        assert!(!rumors.has_unsent() && !rumors.is_empty());
        rumors.sent(&[ONE], 2);
        assert!(rumors.is_empty() && order(&rumors).is_empty());
    }

    #[test]
    fn each_node_has_at_most_one_entry() {
        let mut rumors = Rumors::default();
        for round in 0..1000u64 {
            rumors.spread(NodeIdHash(round % 10), false);
        }
        assert_eq!((rumors.len(), order(&rumors).len()), (10, 10));
    }

    #[test]
    fn the_number_of_sends_grows_with_the_logarithm_of_the_cluster_size() {
        assert_eq!([2, 10, 1000, 10_000].map(|members| sends_max(2.0, members)), [3, 5, 14, 19]);
    }
}
