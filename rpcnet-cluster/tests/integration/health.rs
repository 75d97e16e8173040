//! Tests of node health: heartbeats, thresholds by tag, components, and quorums.

use rpcnet_cluster::{ClusterEvent, ClusterHealth, FailureDetectorConfig, Quorum};

use crate::common::{self, POLL_INTERVAL, cluster, config, id, network, start, until, within};

#[test]
fn monitored_nodes_have_heartbeats_and_a_low_phi() {
    network::run(async {
        let nodes = cluster(2).await;
        let health = ClusterHealth::new(nodes[0].clone());
        let monitored = within("two heartbeats", async {
            loop {
                let monitored = health.monitored_by_this_node().await;
                if monitored.first().is_some_and(|monitored| monitored.heartbeat_intervals.len() >= 3) {
                    return monitored;
                }
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        });
        let monitored = monitored.await;
        assert_eq!((monitored.len(), &monitored[0].node.id), (1, &id("node-1")));
        assert!(monitored[0].phi.is_some_and(|phi| phi < monitored[0].phi_threshold), "{monitored:?}");
        let own = health.node_health(&id("node-0")).await.expect("every node knows itself");
        assert_eq!((own.phi, own.heartbeat_intervals.len()), (None, 0));
        assert_eq!(health.node_health(&id("nobody")).await, None);
    });
}

#[test]
fn phi_threshold_depends_on_tags() {
    network::run(async {
        let slow = FailureDetectorConfig::default().with_phi_threshold_for_tag("line", "slow", 20.0);
        let node = start(config("node").with_failure_detector(slow)).await;
        let fast = start(config("fast").with_seeds([node.to_seed().to_string()])).await;
        let slow = start(config("slow").with_tag("line", "slow").with_seeds([node.to_seed().to_string()])).await;
        common::all_alive(&node, 3).await;
        let health = ClusterHealth::new(node);
        let threshold = async |other: &rpcnet_cluster::ClusterMembership| {
            health.node_health(other.local_node_id()).await.map(|health| health.phi_threshold)
        };
        assert_eq!((threshold(&fast).await, threshold(&slow).await), (Some(8.0), Some(20.0)));
    });
}

#[test]
fn node_is_degraded_while_any_component_is_unhealthy() {
    network::run(async {
        let nodes = cluster(2).await;
        let (own, other) = (ClusterHealth::new(nodes[0].clone()), ClusterHealth::new(nodes[1].clone()));
        let mut events = nodes[1].subscribe();
        own.set_component_health("disk", false);
        own.set_component_health("database", false);
        own.set_component_health("database", true);
        until("the node to be degraded", || other.degraded().iter().any(|node| node.id == id("node-0"))).await;
        assert_eq!(
            (own.unhealthy_local_components(), other.healthy().len(), other.failed().len()),
            (vec!["disk".to_owned()], 1, 0)
        );
        own.set_component_health("disk", true);
        until("the node to be healthy", || other.healthy().len() == 2).await;
        let event = within("an event", events.recv()).await.expect("the node runs");
        assert!(matches!(event, ClusterEvent::NodeUpdated(_)), "the node was not suspected: {event:?}");
    });
}

#[test]
fn quorum_is_lost_and_regained_with_its_nodes() {
    network::run(async {
        let mut nodes = cluster(3).await;
        let quorum = Quorum::majority_of(3);
        drop(nodes.pop());
        assert!(nodes[0].has_quorum(quorum), "two of three");
        drop(nodes.pop());
        let lost = nodes[0].wait_until(|view| view.members().filter(|node| node.is_alive()).count() == 1);
        within("the others to fail", lost).await.expect("the node runs");
        assert!(!nodes[0].has_quorum(quorum));
        let again = start(config("another").with_seeds([nodes[0].to_seed().to_string()])).await;
        within("a quorum", nodes[0].wait_for_quorum(quorum)).await.expect("the node runs");
        assert!(again.has_quorum(quorum) || again.wait_for_quorum(quorum).await.is_ok());
    });
}
