//! Tests of membership: joining, updating, leaving, failing and restarting.

use std::{net::SocketAddr, sync::Arc};

use rpcnet::Server;
use rpcnet_cluster::{
    ClusterConfigBuilder, ClusterEvent, ClusterMembership, ClusterSnapshot, JoinError, LeftError, MemberState,
    MembershipSyncService, Node, Quorum, ServerBuilderExt as _,
};

use crate::common::{POLL_INTERVAL, all_alive, cluster, config, event, id, network, reserved_addr, start, within};

#[test]
fn five_nodes_form_a_cluster_from_one_seed() {
    network::run(async {
        let nodes = cluster(5).await;
        for node in &nodes {
            assert_eq!(node.node_count(), 5);
            assert!(node.has_quorum(Quorum::majority_of(5)));
            let names: Vec<_> = node.nodes().iter().map(|node| node.id.to_string()).collect();
            assert_eq!(names, ["node-0", "node-1", "node-2", "node-3", "node-4"]);
        }
    });
}

#[test]
fn tag_changes_reach_other_nodes_and_emit_events() {
    network::run(async {
        let nodes = cluster(3).await;
        let mut events = nodes[2].subscribe();
        nodes[0].set_tag("zone", "eu").expect("a valid tag");
        assert_eq!(nodes[0].tag("zone").as_deref(), Some("eu"));
        let updated = event("an update", &mut events, |event| match event {
            ClusterEvent::NodeUpdated(node) if node.id == id("node-0") => Some(node),
            _ => None,
        });
        assert_eq!(updated.await.tags.get("zone"), Some("eu"));
        assert_eq!(nodes[2].view().known_node(&id("node-0")).and_then(|node| node.tags.get("zone")), Some("eu"));
        nodes[0].remove_tag("zone");
        let gone = nodes[1]
            .wait_until(|view| view.known_node(&id("node-0")).is_some_and(|node| node.tags.get("zone").is_none()));
        within("the tag to disappear", gone).await.expect("the node runs");
    });
}

#[test]
fn leaving_node_is_marked_as_left_not_failed() {
    network::run(async {
        let nodes = cluster(3).await;
        let mut events = nodes[0].subscribe();
        nodes[2].leave().await.expect("it is a member");
        let ended = event("an end", &mut events, |event| match event {
            ClusterEvent::NodeLeft(node) => Some((node, "left")),
            ClusterEvent::NodeFailed(node) => Some((node, "failed")),
            _ => None,
        });
        let (node, how) = ended.await;
        assert_eq!((&node.id, how), (&id("node-2"), "left"));
        let ended = within("the end of the node", nodes[1].wait_for_departure(&id("node-2"))).await;
        assert_eq!(ended.expect("the node runs").state(), MemberState::Left);
        assert_eq!(nodes[2].leave().await, Err(LeftError));
        assert!(within("the end of its events", async { nodes[2].subscribe().recv().await }).await.is_none());
        assert!(matches!(nodes[2].join([nodes[0].to_seed()]).await, Err(JoinError::Left(_))));
    });
}

#[test]
fn silent_node_is_suspected_and_then_fails() {
    network::run(async {
        let mut nodes = cluster(3).await;
        let mut events = nodes[0].subscribe();
        drop(nodes.pop());
        let mut seen = Vec::new();
        let failed = event("an error", &mut events, |event| {
            match &event {
                ClusterEvent::NodeSuspect(node, phi) => seen.push((node.id.clone(), *phi > 0.0)),
                ClusterEvent::NodeFailed(node) => return Some(node.id.clone()),
                _ => {}
            }
            None
        })
        .await;
        assert_eq!(failed, id("node-2"));
        assert!(seen.contains(&(id("node-2"), true)), "it was suspected first: {seen:?}");
        let failed = within("the end of the node", nodes[1].wait_for_departure(&id("node-2"))).await;
        assert_eq!(failed.expect("the node runs").state(), MemberState::Failed);
        assert_eq!((nodes[0].node_count(), nodes[0].nodes().len()), (2, 2));
    });
}

#[test]
fn restarted_node_gets_a_new_generation() {
    network::run(async {
        let (nodes, addr) = (cluster(2).await, reserved_addr());
        let node = start(at(addr, config("node-2"))).await;
        within("the node to join", node.join([nodes[0].to_seed()])).await.expect("the seed runs");
        all_alive(&nodes[0], 3).await;
        let first = nodes[0].view().known_node(&id("node-2")).expect("it is a member").generation;
        drop(node);
        let again = within("the old driver to release the port", async {
            loop {
                match ClusterMembership::new(at(addr, config("node-2")).build().expect("valid")).await {
                    Ok(node) => break node,
                    Err(_) => tokio::time::sleep(POLL_INTERVAL).await,
                }
            }
        })
        .await;
        assert_eq!(again.gossip_addr(), addr);
        within("the node to join", again.join([nodes[0].to_seed()])).await.expect("the seed runs");
        let is_new = nodes[1].wait_until(|view| {
            view.known_node(&id("node-2")).is_some_and(|node| node.generation > first && node.is_alive())
        });
        within("the new generation", is_new).await.expect("the node runs");
        all_alive(&again, 3).await;
    });
}

/// The closed port of the killed process shows the other nodes that the process has ended, before any of them suspects
/// the node.
#[cfg(target_os = "linux")]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn killed_node_joins_at_another_address_without_a_conflict() {
    use futures::poll;
    use rpcnet_cluster::Profile;
    use std::pin::pin;

    // With the default profile, no node is suspected within the first second.
    let config = |id| config(id).with_profile(Profile::Lan);
    let nodes = [start(config("node-0")).await, start(config("node-1")).await];
    let killed = start(config("node-2")).await;
    for node in [&nodes[1], &killed] {
        within("the node to join", node.join([nodes[0].to_seed()])).await.expect("the seed runs");
    }
    for node in &nodes {
        all_alive(node, 3).await;
    }
    let mut events = nodes[0].subscribe();
    let (former, name) = (killed.gossip_addr(), id("node-2"));
    let mut end = pin!(nodes[1].wait_for_departure(&name));
    assert!(poll!(&mut end).is_pending(), "the node runs");
    drop(killed);
    within("the old driver to release the port", async {
        while std::net::UdpSocket::bind(former).is_err() {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    })
    .await;
    let again = start(config("node-2")).await;
    assert_ne!(again.gossip_addr(), former);
    let mut own_events = again.subscribe();
    within("the node to join", again.join([nodes[0].to_seed()])).await.expect("the seed runs");
    let joined = event("the other nodes' view", &mut events, |event| match event {
        ClusterEvent::NodeSuspect(..) => panic!("no suspicion is needed"),
        ClusterEvent::NodeJoined(node) => Some(node.gossip_address),
        _ => None,
    });
    assert_eq!(joined.await, again.gossip_addr());
    let own = event("its first event", &mut own_events, |event| match event {
        ClusterEvent::NameTaken(_) => Some(false),
        ClusterEvent::Joined => Some(true),
        _ => None,
    });
    assert!(own.await, "there is no conflict");
    let is_new = |view: &rpcnet_cluster::View| {
        view.known_node(&id("node-2")).is_some_and(|node| node.is_alive() && node.gossip_address == again.gossip_addr())
    };
    within("the other view", nodes[1].wait_until(is_new)).await.expect("the node runs");
    let ended = within("the end of the former run", end).await.expect("the node runs");
    assert_eq!((ended.state(), ended.gossip_address), (MemberState::Failed, former));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_joins_once_its_seed_has_started() {
    let addr = reserved_addr();
    let silent = tokio::net::UdpSocket::bind(addr).await.expect("a free port");
    let early = start(config("early").with_seeds([format!("gossip://{addr}")])).await;
    within("a packet to the seed", silent.recv(&mut [0; 1500])).await.expect("a datagram");
    drop(silent);
    let _seed = start(at(addr, config("seed"))).await;
    all_alive(&early, 2).await;
    let port = early.gossip_addr().port();
    let by_name = start(config("late").with_seeds([format!("gossip://localhost:{port}")])).await;
    all_alive(&by_name, 3).await;
}

fn at(addr: SocketAddr, config: ClusterConfigBuilder) -> ClusterConfigBuilder {
    config.with_server_addr(SocketAddr::new(addr.ip(), 0)).with_gossip_port(addr.port())
}

#[test]
fn slow_subscribers_get_a_lagged_event() {
    network::run(async {
        let seed = start(config("seed").with_max_buffered_events(16)).await;
        let other = start(config("other")).await;
        within("the node to join", other.join([seed.to_seed()])).await.expect("the seed runs");
        let mut events = seed.subscribe();
        for value in 0..100 {
            let value = value.to_string();
            other.set_tag("value", &value).expect("a valid tag");
            let seen = seed.wait_until(|view| {
                view.known_node(&id("other")).is_some_and(|node| node.tags.get("value") == Some(&value))
            });
            within("the tag", seen).await.expect("the node runs");
        }
        let first = within("an event", events.recv()).await.expect("the node runs");
        let ClusterEvent::Lagged(view) = first else { panic!("expected the whole view instead of {first:?}") };
        assert_eq!(view.known_node(&id("other")).and_then(|node| node.tags.get("value")), Some("99"));
    });
}

#[test]
fn heartbeats_of_monitored_nodes_are_measured() {
    network::run(async {
        let nodes = cluster(2).await;
        let other = id("node-1");
        let mut history = Vec::new();
        within("two heartbeats", async {
            while history.len() < 2 {
                history = nodes[0].heartbeat_intervals(&other).await;
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        })
        .await;
        let phi = nodes[0].phi(&other).await.expect("the node is monitored");
        assert!((0.0..8.0).contains(&phi), "{phi}");
        assert_eq!(nodes[0].phi(&id("nobody")).await, None);
    });
}

#[test]
fn snapshot_round_trips_through_json_and_has_seeds() {
    network::run(async {
        let nodes = cluster(3).await;
        nodes[0].set_tag("role", "director").expect("a valid tag");
        within("its own tag", nodes[0].wait_until(|view| view.local().tags.get("role").is_some()))
            .await
            .expect("the node runs");
        let snapshot = nodes[0].snapshot();
        let again = ClusterSnapshot::from_json(&format!("\u{feff}{}", snapshot.to_json())).expect("it is one");
        assert_eq!(again, snapshot);
        assert_eq!((again.nodes.len(), again.nodes[0].tags["role"].as_str()), (3, "director"));
        let late = start(config("late")).await;
        within("the node to join", late.join(again.seeds())).await.expect("one of them is there");
        all_alive(&nodes[0], 4).await;
    });
}

#[test]
fn single_node_has_no_quorum_and_cannot_resync() {
    network::run(async {
        let node = start(config("alone")).await;
        assert!(node.resync().await.is_err());
        assert!(!node.has_quorum(Quorum::majority_of(2)));
        assert_eq!(node.alive_nodes().len(), 1);
    });
}

/// A socket that accepts IPv4 and IPv6 reaches members of both families.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_with_ipv4_and_ipv6_addresses_form_one_cluster() {
    let (bulk, config) =
        (MembershipSyncService::new().expect("random bytes"), |id| config(id).with_server_addr("[::]:0"));
    let server = Server::builder(network::server().build().expect("valid")).with_membership_sync(&bulk);
    let server = server.start().await.expect("a free port");
    let four = config("four").with_advertise_server_addr(server.local_addr()).build().expect("valid");
    let four = ClusterMembership::with_membership_sync(four, &bulk).await.expect("a free port");
    // No server listens on port 1, which is only advertised.
    let six = start(config("six").with_advertise_server_addr("[::1]:1")).await;
    let late = start(config("late").with_advertise_server_addr("127.0.0.1:1")).await;
    within("joining by IPv4", six.join([four.to_seed()])).await.expect("the seed runs");
    within("joining by IPv6", late.join([six.to_seed()])).await.expect("the seed runs");
    for node in [&four, &six, &late] {
        all_alive(node, 3).await;
        let is_ipv6 = |node: &Arc<Node>| (node.id.to_string(), node.gossip_address.is_ipv6());
        let families: Vec<_> = node.nodes().iter().map(is_ipv6).collect();
        assert_eq!(families, [("four".into(), false), ("late".into(), false), ("six".into(), true)]);
    }
    // Each node receives heartbeats from the others, regardless of the address family.
    for (node, other) in [(&four, "six"), (&six, "four"), (&late, "six")] {
        within("two heartbeats", async {
            while node.heartbeat_intervals(&id(other)).await.len() < 4 {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        })
        .await;
    }
}
