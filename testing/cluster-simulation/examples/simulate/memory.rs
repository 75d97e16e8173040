//! Measures how much memory a node needs for each member.

use std::{fs, sync::Arc};

use cluster_simulation::{address_of, node_id, scenarios::Report};
use rpcnet_membership::{Identity, Membership, NodeSecrets, Settings, Tags, Time};

/// Adds members with 128 bytes of tags to a node, and measures the growth of the process.
pub(crate) fn memory(nodes: usize) -> Report {
    let mut report = Report::default();
    let new_node = |index: usize| {
        let tags = Tags::default().with("role", "worker").and_then(|tags| tags.with("note", &"x".repeat(110)));
        let identity = Identity {
            id: node_id(index),
            gossip_address: address_of(index),
            rpc_address: address_of(index),
            generation: 1_790_000_000_000,
            tags: tags.unwrap_or_default(),
            secrets: NodeSecrets::new([7; 32]),
        };
        Membership::new(Settings::default(), identity, 1, Time::ZERO)
    };
    let Ok(mut node) = new_node(0) else { return report };
    report.measure("tags of each member", node.local().tags.encoded_len() as f64, "B", None);
    let before = resident_bytes();
    // Each record is created separately, so that no memory is shared.
    for index in 1..nodes {
        let record = new_node(index).map(|other| Arc::clone(other.local()));
        node.restore(Time::ZERO, record);
    }
    let grown = resident_bytes() - before;
    report.measure("members", node.member_count() as f64, "", None);
    report.measure("memory for each member", grown / nodes as f64, "B", Some(1024.0));
    report
}

/// Returns the resident memory of this process. Returns NaN on systems other than Linux.
fn resident_bytes() -> f64 {
    let statm = fs::read_to_string("/proc/self/statm").unwrap_or_default();
    let pages: f64 = statm.split_whitespace().nth(1).and_then(|pages| pages.parse().ok()).unwrap_or(f64::NAN);
    pages * 4096.0
}
