//! Tests of the simulation, and of properties that hold without faults.

use std::time::Duration;

use cluster_simulation::{Core, CoreConfig, Known, Simulation};
use rpcnet_membership::{Settings, Tags};

/// Returns a simulation of 15 s with many events.
fn eventful(seed: u64) -> Simulation<Core> {
    let tags = Tags::default().with("role", "worker").expect("short");
    let mut simulation = Simulation::<Core>::with_members(CoreConfig::new(Settings::default(), tags, 30), 30, seed);
    simulation.network.link.loss = 0.1;
    simulation.network.link.duplicated = 0.1;
    simulation.network.link.reordered = (0.1, Duration::from_millis(300));
    simulation.run_for(Duration::from_secs(3));
    simulation.crash(3);
    simulation.pause(5, Duration::from_secs(2));
    simulation.with(7, |node, now| node.0.set_tag(now, "zone", "eu"));
    simulation.run_for(Duration::from_secs(7));
    simulation.start(3, Known::Seeds(&[0, 1]));
    simulation.run_for(Duration::from_secs(5));
    simulation
}

#[test]
fn equal_seeds_give_equal_traces() {
    let (one, same, other) = (eventful(1), eventful(1), eventful(2));
    assert_eq!((one.trace(), one.delivered), (same.trace(), same.delivered));
    assert_eq!(one.observed, same.observed);
    assert_ne!(one.trace(), other.trace());
}

#[test]
fn idle_nodes_send_less_than_a_kilobyte_per_second() {
    for nodes in [10, 100, 300] {
        let config = CoreConfig::new(Settings::default(), Tags::default(), nodes).with_identity_keys();
        let mut simulation = Simulation::<Core>::with_members(config, nodes, 1);
        simulation.run_for(Duration::from_secs(10));
        let before: u64 = (0..nodes).map(|node| simulation.traffic(node).sent_bytes).sum();
        simulation.run_for(Duration::from_secs(10));
        let after: u64 = (0..nodes).map(|node| simulation.traffic(node).sent_bytes).sum();
        let each = (after - before) as f64 / nodes as f64 / 10.0;
        assert!((900.0..1000.0).contains(&each), "{nodes} nodes: {each} B/s");
    }
}

#[test]
fn datagrams_have_at_most_1200_bytes() {
    let tags = Tags::default().with("large", &"x".repeat(480)).expect("fits");
    let mut simulation = Simulation::<Core>::new(CoreConfig { tags, ..CoreConfig::default() }, 5);
    simulation.start(0, Known::Seeds(&[]));
    for node in 1..40 {
        simulation.start(node, Known::Seeds(&[0]));
    }
    let mut before = vec![cluster_simulation::Traffic::default(); 40];
    for _ in 0..5_000 {
        simulation.run_for(Duration::from_millis(1));
        for (node, before) in before.iter_mut().enumerate() {
            let now = simulation.traffic(node);
            let packets = now.sent_packets - before.sent_packets;
            assert!(now.sent_bytes - before.sent_bytes <= 1200 * packets);
            *before = now;
        }
    }
    assert!(simulation.agrees());
}

#[test]
fn tags_too_large_for_a_datagram_reach_all_nodes() {
    let nodes = 20;
    let mut simulation =
        Simulation::<Core>::with_members(CoreConfig::new(Settings::default(), Tags::default(), nodes), nodes, 5);
    simulation.run_for(Duration::from_secs(5));
    simulation.with(3, |node, now| node.0.set_tag(now, "large", &"x".repeat(4000))).expect("it runs").expect("it fits");
    let knows = |simulation: &Simulation<Core>, by: usize| {
        let id = cluster_simulation::node_id(3);
        let view = simulation.node(by).and_then(|node| node.0.other_node(&id));
        view.is_some_and(|member| member.record.tags.get("large").is_some_and(|tag| tag.len() == 4000))
    };
    let others =
        move |simulation: &mut Simulation<Core>| (0..nodes).filter(|by| *by != 3).all(|by| knows(simulation, by));
    assert!(simulation.run_until(Duration::from_millis(250), Duration::from_secs(10), others));
}
