//! Assigns keys to nodes by rendezvous hashing (Thaler and Ravishankar 1998). This module performs no IO.

use std::cmp::Reverse;

use crate::{
    NodeId,
    membership::random::{hash, mix},
};

/// Returns the node that owns `key`, or `None` if there are no `nodes`.
///
/// The result depends only on the key and on the set of ids. It is the same in every process and release, whatever the
/// order, load or health of the nodes. When a node is removed, only its own keys get another owner. An added node takes
/// an equal share of the keys from all others.
///
/// While the views of two nodes differ, they can name different owners for a key. Ownership is therefore no lock: the
/// owner must tolerate calls for a key that it no longer has, or does not have yet.
///
/// To call the owner, use [`ClusterChannel::to_owner_of`](crate::ClusterChannel::to_owner_of).
///
/// ```
/// use rpcnet_cluster::{View, key_owner};
///
/// fn is_own(key: &str, view: &View) -> bool {
///     let shards = view.members().filter(|node| node.tags.get("role") == Some("shard") && !node.draining);
///     key_owner(key, shards.map(|node| &node.id)) == Some(&view.local().id)
/// }
/// ```
pub fn key_owner<'a>(key: impl AsRef<[u8]>, nodes: impl IntoIterator<Item = &'a NodeId>) -> Option<&'a NodeId> {
    let key = hash(key.as_ref());
    nodes.into_iter().min_by_key(|node| rank(key, node))
}

/// Returns the first `count` owners of `key`, or all `nodes` if there are fewer. Use them for replicas.
///
/// The first one is the [`key_owner`]. Each further one would own the key without those before it.
pub fn key_owners<'a>(
    key: impl AsRef<[u8]>,
    nodes: impl IntoIterator<Item = &'a NodeId>,
    count: usize,
) -> Vec<&'a NodeId> {
    let key = hash(key.as_ref());
    let mut owners: Vec<_> = nodes.into_iter().collect();
    owners.sort_by_cached_key(|node| rank(key, node));
    owners.dedup();
    owners.truncate(count);
    owners
}

/// Returns a value that is lowest for the owner. Users place their data by it, so it must never change.
pub(crate) fn rank(key: u64, node: &NodeId) -> (Reverse<u64>, &NodeId) {
    (Reverse(mix(node.to_hash().0 ^ key)), node)
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEYS: usize = 10_000;

    fn nodes(count: usize) -> Vec<NodeId> {
        (0..count).map(|number| NodeId::new(&format!("node-{number}")).expect("a short name")).collect()
    }

    fn keys() -> impl Iterator<Item = String> {
        (0..KEYS).map(|number| format!("key-{number}"))
    }

    #[test]
    fn only_the_keys_of_a_leaving_node_move_and_go_to_their_second_owner() {
        let nodes = nodes(10);
        let leaving = &nodes[3];
        let mut moved = 0;
        for key in keys() {
            let before = key_owners(&key, &nodes, 2);
            let after = key_owner(&key, nodes.iter().filter(|node| *node != leaving));
            let has_moved = before[0] == leaving;
            assert_eq!(after, Some(before[usize::from(has_moved)]), "{key}");
            moved += usize::from(has_moved);
        }
        assert!(moved.abs_diff(KEYS / 10) < KEYS / 100, "{moved}");
    }

    #[test]
    fn owners_do_not_depend_on_the_order_or_on_repeated_nodes() {
        let nodes = nodes(5);
        for key in keys().take(100) {
            let all = key_owners(&key, &nodes, usize::MAX);
            assert_eq!(all.len(), nodes.len());
            assert_eq!(key_owners(&key, nodes.iter().rev().chain(&nodes), 3), all[..3]);
            assert_eq!(key_owner(&key, nodes.iter().rev()), Some(all[0]));
        }
        assert_eq!(key_owner("key", []), None);
    }

    #[test]
    fn owners_are_the_same_in_every_release() {
        let nodes = nodes(5);
        let owners = |key| key_owners(key, &nodes, 3).into_iter().map(NodeId::as_str).collect::<Vec<_>>();
        assert_eq!(owners(""), ["node-3", "node-2", "node-4"]);
        assert_eq!(owners("user/42"), ["node-4", "node-3", "node-0"]);
    }
}
