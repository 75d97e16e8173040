//! Snapshots of clusters.

use rpcnet_cluster::{ClusterSnapshot, Seed};
use serde_json::{Value, json};

use crate::{TestResult, read};

/// Compares every value of the snapshot with the JSON in the file.
fn check(file: &str) -> TestResult {
    let text = read(file)?;
    let (snapshot, stored) = (ClusterSnapshot::from_json(&text)?, serde_json::from_str::<Value>(&text)?);
    assert_eq!(stored["taken_at_ms"], snapshot.taken_at_ms);
    assert_eq!(snapshot.local_node_id, "director");

    let states: Vec<_> = snapshot.nodes.iter().map(|node| (&*node.id, &*node.state)).collect();
    assert_eq!(states, [("crashed", "failed"), ("director", "alive"), ("retired", "left"), ("worker", "alive")]);
    let nodes = snapshot.nodes.iter().map(|node| {
        json!({
            "id": node.id, "addr": node.addr, "gossip_addr": node.gossip_addr, "state": node.state,
            "generation": node.generation, "degraded": node.degraded, "draining": node.draining, "tags": node.tags,
        })
    });
    assert_eq!(nodes.collect::<Value>(), stored["nodes"]);
    let worker = &snapshot.nodes[3];
    assert_eq!((worker.degraded, worker.draining, &*worker.tags["zone"]), (true, true, "Zürich"));
    assert_eq!(snapshot.seeds(), [Seed::from_gossip_addr(worker.gossip_addr)]);

    let counters = snapshot.datagrams;
    assert_eq!(
        [counters.sent, counters.accepted, counters.challenges_sent, counters.challenges_received],
        [1, 2, 3, 4]
    );
    assert_eq!([counters.malformed, counters.refused, counters.unknown_key, counters.forged], [5, 6, 7, 8]);
    assert_eq!(
        [counters.replayed, counters.without_ticket, counters.unsolicited, counters.overflowed],
        [9, 10, 11, 12]
    );
    Ok(())
}

#[test]
fn a_snapshot_of_5fea051_opens_whole() -> TestResult {
    check("5fea051/snapshot.json")
}

#[test]
fn a_snapshot_of_642d6944_opens_whole() -> TestResult {
    check("642d6944/snapshot.json")
}
