//! Tests of single faults in small simulated clusters.

use std::time::Duration;

use cluster_simulation::{
    Burst, Core, CoreConfig, Known, Link, Observation, Observed, Protocol as _, Simulation, address_of, node_id,
};
use rpcnet_membership::{MemberState, Settings, Tags};

const NODES: usize = 20;

fn seconds(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

fn simulation(nodes: usize) -> Simulation<Core> {
    simulation_with(nodes, Settings::default())
}

fn simulation_with(nodes: usize, settings: Settings) -> Simulation<Core> {
    let mut simulation = Simulation::<Core>::with_members(CoreConfig::new(settings, Tags::default(), nodes), nodes, 7);
    simulation.run_for(seconds(10));
    assert_eq!(simulation.observed, [], "a healthy cluster has no events");
    let stalls: u64 = (0..nodes).filter_map(|node| Some(simulation.node(node)?.0.counters().stalls)).sum();
    assert_eq!(stalls, 0, "no timer is late");
    simulation
}

/// Returns the seconds from `since` to each event that satisfies `wanted`.
fn times(simulation: &Simulation<Core>, since: u64, wanted: impl Fn(&Observed) -> bool) -> Vec<f64> {
    simulation.observed.iter().filter(|seen| wanted(seen)).map(|seen| (seen.at - since) as f64 / 1e6).collect()
}

fn failures(simulation: &Simulation<Core>) -> Vec<(usize, usize)> {
    let failed = simulation.observed.iter().filter_map(|seen| match seen.what {
        Observation::Failed(node) => Some((seen.by, node)),
        _ => None,
    });
    failed.collect()
}

fn state_of(simulation: &Simulation<Core>, by: usize, node: usize) -> Option<MemberState> {
    simulation.node(by)?.0.other_node(&node_id(node)).map(|member| member.state)
}

fn members(simulation: &Simulation<Core>, by: usize) -> usize {
    simulation.node(by).map_or(0, |node| node.0.member_count())
}

#[test]
fn crashed_nodes_are_suspected_within_2_s_and_declared_failed_within_7_s() {
    let mut simulation = simulation(NODES);
    let at = simulation.now();
    simulation.crash(3);
    simulation.run_for(seconds(8));
    let suspected = times(&simulation, at, |seen| seen.what == Observation::Suspected(3));
    let failed = times(&simulation, at, |seen| seen.what == Observation::Failed(3));
    assert!(suspected[0] < 2.0, "{suspected:?}");
    assert_eq!(failed.len(), NODES - 1);
    assert!(failed[0] > 3.5 && failed[NODES - 2] < 7.0, "{failed:?}");
    assert!(simulation.agrees());
}

/// The monitors of these nodes have received only two or three heartbeats, too few to know the usual interval.
#[test]
fn nodes_that_crash_soon_after_joining_are_suspected_within_2_s() {
    let mut simulation = simulation(NODES);
    for newcomer in NODES..NODES + 20 {
        simulation.start(newcomer, Known::Seeds(&[0, 1]));
        simulation.run_for(Duration::from_millis(3500));
        simulation.observed.clear();
        let at = simulation.now();
        simulation.crash(newcomer);
        simulation.run_for(seconds(4));
        let suspected = times(&simulation, at, |seen| seen.what == Observation::Suspected(newcomer));
        assert!(suspected.first().is_some_and(|first| *first < 2.0), "{newcomer}: {suspected:?}");
    }
}

#[test]
fn a_pause_of_a_second_causes_no_failure() {
    let mut simulation = simulation(NODES);
    simulation.pause(3, seconds(1));
    simulation.run_for(seconds(20));
    assert_eq!(failures(&simulation), []);
    assert!(simulation.agrees());
}

#[test]
fn a_node_recovers_from_a_pause_of_a_minute_without_suspecting_others() {
    let mut simulation = simulation(NODES);
    simulation.pause(3, seconds(60));
    simulation.run_for(seconds(60));
    assert_eq!(failures(&simulation).len(), NODES - 1);
    simulation.observed.clear();
    let at = simulation.now();
    simulation.run_for(seconds(20));
    let accused = simulation.observed.iter().filter(|seen| matches!(seen.what, Observation::Suspected(_)));
    assert_eq!(accused.collect::<Vec<_>>(), Vec::<&Observed>::new());
    let recovered = times(&simulation, at, |seen| seen.what == Observation::Recovered(3));
    assert_eq!(recovered.len(), NODES - 1);
    assert!(simulation.agrees());
}

#[test]
fn restarted_nodes_join_within_a_second() {
    let mut simulation = simulation(NODES);
    simulation.crash(3);
    simulation.run_for(Duration::from_millis(200));
    let at = simulation.now();
    simulation.start(3, Known::Seeds(&[0, 1]));
    simulation.run_for(seconds(10));
    let joined = times(&simulation, at, |seen| seen.what == Observation::Joined(3));
    assert_eq!(joined.len(), NODES - 1);
    assert!(joined.iter().all(|time| *time < 1.0), "{joined:?}");
    // Every other node reports that the previous process of the node has failed.
    assert_eq!(failures(&simulation).len(), NODES - 1);
    assert!(simulation.agrees());
}

/// Returns a cluster in which node 20 will have the name of node 3 when it is started. If `identity_keys` is set, it
/// will also have the identity key of node 3.
fn simulation_with_namesake(identity_keys: bool) -> Simulation<Core> {
    let config = CoreConfig::new(Settings::default(), Tags::default(), NODES);
    let mut config = if identity_keys { config.with_identity_keys() } else { config };
    config.renamed.insert(NODES, 3);
    let mut simulation = Simulation::<Core>::with_members(config, NODES, 7);
    simulation.run_for(seconds(10));
    simulation
}

/// Returns whether all nodes except 3 and 20 see `node` as the owner of the name of node 3, and no failures of nodes
/// other than 3 were reported.
fn name_belongs_to(simulation: &Simulation<Core>, node: usize) -> bool {
    let seen_by = |by: usize| {
        let member = simulation.node(by).and_then(|by| by.0.other_node(&node_id(3)));
        member.is_some_and(|member| member.state.is_member() && member.record.gossip_address == address_of(node))
    };
    simulation.running().filter(|by| ![3, NODES].contains(by)).all(seen_by)
        && failures(simulation).iter().all(|(_, failed)| *failed == 3)
}

/// The nodes have identity keys. Without these, a node joins this quickly only if it restarts on the same host.
#[test]
fn killed_nodes_join_at_another_address_within_half_a_second() {
    // With generation 0, the new process has the same generation as the killed one. This can happen if the clock was
    // set back.
    for generation in [0, 1000] {
        let mut simulation = simulation_with_namesake(true);
        simulation.crash(3);
        simulation.run_for(Duration::from_millis(50));
        let at = simulation.now();
        simulation.start_as(NODES, generation, Known::Seeds(&[0, 1]));
        simulation.run_until(Duration::from_millis(10), seconds(20), |simulation| {
            name_belongs_to(simulation, NODES) && simulation.node(NODES).is_some_and(|node| node.0.is_joined())
        });
        let took = (simulation.now() - at) as f64 / 1e6;
        assert!(took < 0.5, "generation {generation}: {took} s");
        simulation.run_for(seconds(20));
        assert!(name_belongs_to(&simulation, NODES));
        assert_eq!(members(&simulation, NODES), NODES);
    }
}

/// The crashed host cannot report that the node's port is closed, so the node could still be running in another
/// partition. Its name stays reserved until the node is declared failed.
#[test]
fn names_on_crashed_hosts_stay_reserved_until_the_failure_is_detected() {
    let mut simulation = simulation_with_namesake(true);
    simulation.network.hosts_down.insert(3);
    assert_name_is_reserved_until_failure(simulation);
}

/// The new node is on another host, and cannot prove that it is the same node. It could be a hostile member that forges
/// reports of closed ports.
#[test]
fn names_without_identity_keys_stay_reserved_until_the_failure_is_detected() {
    assert_name_is_reserved_until_failure(simulation_with_namesake(false));
}

/// Crashes node 3 and starts node 20. Panics if node 20 gets the name before the failure of node 3 is detected, or more
/// than 10 s after the crash.
fn assert_name_is_reserved_until_failure(mut simulation: Simulation<Core>) {
    simulation.crash(3);
    let at = simulation.now();
    simulation.start_as(NODES, 1000, Known::Seeds(&[0, 1]));
    assert!(
        simulation.run_until(Duration::from_millis(10), seconds(20), |simulation| name_belongs_to(simulation, NODES))
    );
    let failed = times(&simulation, at, |seen| seen.what == Observation::Failed(3));
    assert!(failed[0] > 3.5, "{failed:?}");
    assert!(simulation.now() - at < 10_000_000, "{}", simulation.now() - at);
}

/// A second node with the same name cannot displace a running one, even with forged reports that its port is closed.
#[test]
fn running_nodes_keep_their_names() {
    let mut simulation = simulation_with_namesake(false);
    simulation.start_as(NODES, 1000, Known::Seeds(&[0, 1]));
    for _ in 0..20_000 {
        simulation.run_for(Duration::from_millis(1));
        (0..NODES).for_each(|node| {
            simulation.with(node, |node, now| node.handle_port_unreachable(now, 3));
        });
    }
    assert!(name_belongs_to(&simulation, 3));
    assert_eq!(failures(&simulation), []);
    let displaced = simulation.observed.iter().filter(|seen| seen.what == Observation::Displaced).count();
    assert_eq!(displaced, 1, "the other node reports the conflict once");
}

#[test]
fn nodes_keep_their_names_during_a_short_partition() {
    let mut simulation = simulation_with_namesake(false);
    simulation.network.parts = (0..=NODES).map(|node| u8::from((3..10).contains(&node))).collect();
    simulation.run_for(Duration::from_millis(500));
    simulation.start_as(NODES, 1000, Known::Seeds(&[0, 1]));
    simulation.run_for(Duration::from_millis(2500));
    simulation.network.parts.clear();
    simulation.run_for(seconds(20));
    assert!(name_belongs_to(&simulation, 3));
    assert_eq!(failures(&simulation), []);
}

/// Probes of the previous process are still pending when the restarted process joins.
#[test]
fn nodes_that_restart_within_a_second_are_not_suspected() {
    let mut simulation = simulation(NODES);
    for round in 0..40 {
        let node = 3 + round % 10;
        simulation.crash(node);
        simulation.run_for(Duration::from_millis(100 + 17 * round as u64));
        simulation.observed.clear();
        simulation.start(node, Known::Seeds(&[0, 1]));
        simulation.run_for(seconds(2));
        for by in (0..NODES).filter(|by| *by != node) {
            let seen: Vec<_> = simulation.observed.iter().filter(|seen| seen.by == by).map(|seen| &seen.what).collect();
            let joined = seen.iter().position(|what| **what == Observation::Joined(node)).expect("it is back");
            assert!(!seen[joined..].contains(&&Observation::Suspected(node)), "round {round}, by {by}: {seen:?}");
        }
    }
}

/// When the paused nodes resume, their socket buffers contain reports of each other's failure, followed by the
/// refutations.
#[test]
fn nodes_that_were_paused_together_do_not_declare_each_other_failed() {
    for seed in 0..5 {
        let config = CoreConfig::new(Settings::default(), Tags::default(), 40);
        let mut simulation = Simulation::<Core>::with_members(config, 40, seed);
        simulation.run_for(seconds(10));
        (0..10).for_each(|node| simulation.pause(node * 4, seconds(8)));
        simulation.run_for(Duration::from_millis(7990));
        simulation.observed.clear();
        assert!(
            simulation.run_until(Duration::from_millis(100), seconds(10), |simulation| simulation.agrees()),
            "seed {seed}"
        );
        simulation.run_for(seconds(5));
        assert_eq!(failures(&simulation), [], "seed {seed}");
    }
}

#[test]
fn nodes_whose_clock_was_set_back_take_the_next_generation() {
    let mut simulation = simulation(NODES);
    simulation.crash(3);
    simulation.start_as(3, 3_600_000, Known::Seeds(&[0]));
    simulation.run_for(seconds(10));
    simulation.crash(3);
    let at = simulation.now();
    // Starts with a clock that is an hour behind.
    simulation.start_as(3, 0, Known::Seeds(&[0]));
    simulation.run_for(seconds(2));
    let renewed = times(&simulation, at, |seen| seen.by == 3 && matches!(seen.what, Observation::Regenerated(_)));
    assert_eq!(renewed.len(), 1, "{:?}", simulation.observed);
    assert!(simulation.agrees());
}

#[test]
fn one_way_loss_between_two_nodes_causes_no_failure() {
    let mut simulation = simulation(NODES);
    let watched = simulation.node(0).and_then(|node| node.0.monitored().next().cloned()).expect("it monitors a node");
    let victim = (0..NODES).find(|node| node_id(*node) == watched).expect("one of them");
    simulation.network.cuts.insert((0, victim));
    simulation.run_for(seconds(30));
    assert_eq!(failures(&simulation), []);
    let node = &simulation.node(0).expect("it runs").0;
    let now = rpcnet_membership::Time::from_micros(simulation.now());
    assert!(node.phi(&watched, now) > Some(8.0), "the monitor receives no heartbeats: {:?}", node.phi(&watched, now));
}

#[test]
fn only_the_node_that_receives_nothing_is_declared_failed() {
    let mut simulation = simulation(NODES);
    simulation.network.deaf.insert(3);
    simulation.run_for(seconds(60));
    let failed = failures(&simulation);
    assert_eq!(failed.iter().filter(|(by, node)| *by != 3 && *node == 3).count(), NODES - 1);
    assert_eq!(failed.iter().filter(|(by, node)| *by != 3 && *node != 3).count(), 0);
    let suspected =
        times(&simulation, 0, |seen| seen.by != 3 && matches!(seen.what, Observation::Suspected(node) if node != 3));
    assert!(suspected.len() <= NODES, "few nodes are suspected: {suspected:?}");
    simulation.network.deaf.clear();
    simulation.run_for(seconds(15));
    assert!(simulation.agrees());
}

#[test]
fn packet_loss_of_30_percent_causes_no_failure() {
    let mut simulation = simulation(NODES);
    simulation.network.link.loss = 0.3;
    simulation.run_for(seconds(120));
    assert_eq!(failures(&simulation), []);
}

#[test]
fn bursts_of_packet_loss_cause_no_failure() {
    let mut simulation = simulation(NODES);
    let burst = Burst { bad: Duration::from_millis(300), good: seconds(3), loss: 0.9 };
    simulation.network.link.burst = Some(burst);
    simulation.run_for(seconds(120));
    assert_eq!(failures(&simulation), []);
}

#[test]
fn duplicated_datagrams_cause_no_duplicate_events() {
    let mut simulation = simulation(NODES);
    simulation.network.link.duplicated = 1.0;
    simulation.with(3, |node, now| node.0.set_tag(now, "role", "worker"));
    simulation.crash(4);
    simulation.run_for(seconds(15));
    assert!(simulation.agrees());
    let updated = times(&simulation, 0, |seen| seen.what == Observation::Updated(3));
    assert_eq!(updated.len(), NODES - 2, "once each");
    assert_eq!(failures(&simulation).len(), NODES - 1, "once each");
}

#[test]
fn datagrams_delayed_by_5_s_do_not_revert_changes() {
    let mut simulation = simulation(NODES);
    simulation.network.link.reordered = (0.2, seconds(5));
    for round in 0..5 {
        simulation.with(3, |node, now| node.0.set_tag(now, "round", &round.to_string()));
        simulation.run_for(seconds(5));
    }
    simulation.run_for(seconds(10));
    for by in (0..NODES).filter(|by| *by != 3) {
        let node = &simulation.node(by).expect("it runs").0;
        assert_eq!(node.other_node(&node_id(3)).and_then(|member| member.record.tags.get("round")), Some("4"));
    }
    assert_eq!(failures(&simulation), []);
}

#[test]
fn clock_drift_of_5_percent_causes_no_failure() {
    let mut simulation = simulation(NODES);
    for node in 0..NODES {
        simulation.set_clock_rate(node, if node % 2 == 0 { 0.95 } else { 1.05 });
    }
    simulation.run_for(seconds(60));
    assert_eq!(failures(&simulation), []);
    assert!(simulation.agrees());
}

#[test]
fn a_node_that_runs_a_tenth_of_the_time_causes_no_failure() {
    let mut simulation = simulation(NODES);
    for _ in 0..120 {
        simulation.pause(3, Duration::from_millis(450));
        simulation.run_for(Duration::from_millis(500));
    }
    assert_eq!(failures(&simulation), []);
}

/// Blocked nodes run for only a millisecond at a time. When they run, the deadlines of their probes have already
/// expired, but the replies are still unread.
#[test]
fn blocked_nodes_do_not_suspect_healthy_nodes() {
    let mut simulation = simulation(NODES);
    let sick = 0..4;
    for _ in 0..40 {
        for node in sick.clone() {
            simulation.pause(node, Duration::from_millis(500));
        }
        simulation.run_for(Duration::from_millis(501));
    }
    let accused =
        times(&simulation, 0, |seen| matches!(seen.what, Observation::Suspected(node) if !sick.contains(&node)));
    assert!(accused.is_empty(), "{accused:?}");
    assert_eq!(failures(&simulation), []);
}

fn split(simulation: &mut Simulation<Core>, parts: &[u8]) {
    simulation.observed.clear();
    simulation.network.parts = parts.to_vec();
    simulation.run_for(seconds(12));
}

fn verdicts(simulation: &Simulation<Core>) -> Vec<(Vec<usize>, Vec<usize>)> {
    let parted = simulation.observed.iter().filter_map(|seen| match &seen.what {
        Observation::Parted { minority, majority } => Some((minority.clone(), majority.clone())),
        _ => None,
    });
    parted.collect()
}

fn heals_within_8_s(simulation: &mut Simulation<Core>) {
    simulation.observed.clear();
    simulation.network.parts.clear();
    assert!(simulation.run_until(Duration::from_millis(250), seconds(8), |simulation| simulation.agrees()));
    simulation.run_for(seconds(1));
    let healed = times(simulation, 0, |seen| seen.what == Observation::Healed);
    assert_eq!(healed.len(), NODES, "all nodes report it");
}

#[test]
fn a_partition_into_halves_heals() {
    let mut simulation = simulation(NODES);
    split(&mut simulation, &[1, 0].repeat(NODES / 2));
    let (even, odd) = ((0..NODES).step_by(2).collect(), (1..NODES).step_by(2).collect());
    // Both sides have the same size, so the one with node 0, the lowest id, counts as the majority.
    assert_eq!(verdicts(&simulation), vec![(odd, even); NODES]);
    heals_within_8_s(&mut simulation);
}

#[test]
fn a_partition_of_30_percent_heals() {
    let mut simulation = simulation(NODES);
    let parts: Vec<u8> = (0..NODES).map(|node| u8::from(node % 10 < 3)).collect();
    split(&mut simulation, &parts);
    let (minority, majority) = (0..NODES).partition(|node| node % 10 < 3);
    assert_eq!(verdicts(&simulation), vec![(minority, majority); NODES]);
    heals_within_8_s(&mut simulation);
    simulation.run_for(seconds(10));
    for node in 0..NODES {
        let refuted = simulation.node(node).map_or(0, |node| node.0.incarnation());
        assert_eq!(refuted > 0, node % 10 < 3, "only the minority refutes: node {node}");
    }
}

/// The nodes suspect the members of the other side, but can reach them again before the suspicions expire.
#[test]
fn partitions_of_3_s_cause_no_failure() {
    for seed in 0..20 {
        let separated = [1, 3, 7][seed as usize % 3];
        let config = CoreConfig::new(Settings::default(), Tags::default(), NODES);
        let mut simulation = Simulation::<Core>::with_members(config, NODES, seed);
        simulation.run_for(seconds(10));
        simulation.network.parts = (0..NODES).map(|node| u8::from((3..3 + separated).contains(&node))).collect();
        simulation.run_for(seconds(3));
        simulation.network.parts.clear();
        simulation.run_for(seconds(15));
        assert_eq!(failures(&simulation), [], "seed {seed}, {separated} nodes separated");
    }
}

#[test]
fn a_partition_into_three_parts_heals() {
    let mut simulation = simulation(NODES);
    let parts: Vec<u8> = (0..NODES).map(|node| (node % 3) as u8).collect();
    split(&mut simulation, &parts);
    let verdicts = verdicts(&simulation);
    assert_eq!(verdicts.len(), NODES);
    assert!(verdicts.iter().all(|(minority, _)| minority.len() <= 7), "{verdicts:?}");
    heals_within_8_s(&mut simulation);
}

#[test]
fn an_isolated_node_returns_without_suspecting_others() {
    let mut simulation = simulation(NODES);
    let parts: Vec<u8> = (0..NODES).map(|node| u8::from(node == 3)).collect();
    simulation.network.parts = parts;
    simulation.run_for(seconds(60));
    assert_eq!(members(&simulation, 3), 1);
    simulation.observed.clear();
    simulation.network.parts.clear();
    assert!(simulation.run_until(Duration::from_millis(250), seconds(10), |simulation| simulation.agrees()));
    simulation.run_for(seconds(10));
    let accused = times(&simulation, 0, |seen| seen.by != 3 && matches!(seen.what, Observation::Suspected(_)));
    assert!(accused.is_empty() && failures(&simulation).is_empty());
}

#[test]
fn nodes_need_a_seed_only_to_join() {
    let mut simulation = simulation(NODES);
    simulation.crash(0);
    simulation.run_for(seconds(10));
    assert!(simulation.agrees(), "the other nodes remain members");
    simulation.start(NODES, Known::Seeds(&[0]));
    simulation.run_for(seconds(20));
    assert_eq!(members(&simulation, NODES), 1);
    simulation.start(0, Known::Seeds(&[1]));
    assert!(simulation.run_until(Duration::from_millis(250), seconds(15), |simulation| simulation.agrees()));
}

#[test]
fn damaged_payloads_are_dropped_and_counted() {
    let mut simulation = simulation(NODES);
    let digest = simulation.node(0).expect("it runs").0.digest();
    for length in 0..1200 {
        let payload: Vec<u8> = (0..length).map(|at| (at * 31 + length) as u8).collect();
        simulation.with(0, |node, now| node.0.handle_packet(now, ([10, 0, 0, 1], 7947).into(), &payload));
        simulation.with(0, |node, now| assert_eq!(node.0.handle_bulk_request(now, &payload), None));
    }
    let node = &simulation.node(0).expect("it runs").0;
    assert_eq!((node.digest(), node.counters().malformed), (digest, 2400));
}

#[test]
fn half_of_a_cluster_can_restart_at_once() {
    let mut simulation = simulation(NODES);
    for node in (1..NODES).step_by(2) {
        simulation.crash(node);
    }
    simulation.run_for(seconds(1));
    for node in (1..NODES).step_by(2) {
        simulation.start(node, Known::Seeds(&[0, 2]));
    }
    assert!(simulation.run_until(Duration::from_millis(250), seconds(15), |simulation| simulation.agrees()));
}

#[test]
fn views_stay_correct_under_churn() {
    let mut simulation = simulation(NODES);
    for round in 0..10 {
        let victim = 3 + round;
        simulation.crash(victim);
        simulation.run_for(seconds(3));
        simulation.start(victim, Known::Seeds(&[0, 1]));
        simulation.run_for(seconds(2));
    }
    simulation.run_for(seconds(10));
    assert!(simulation.agrees());
}

#[test]
fn a_node_can_leave_and_join_again_after_a_restart() {
    let mut simulation = simulation(NODES);
    let at = simulation.now();
    simulation.with(3, |node, now| node.0.leave(now));
    simulation.run_for(seconds(1));
    let gone = times(&simulation, at, |seen| seen.by == 3 && seen.what == Observation::Gone);
    assert!(gone.len() == 1 && gone[0] < 0.5, "{gone:?}");
    simulation.crash(3);
    simulation.run_for(seconds(15));
    assert_eq!(times(&simulation, at, |seen| seen.what == Observation::Left(3)).len(), NODES - 1);
    assert_eq!(failures(&simulation), []);
    assert_eq!(state_of(&simulation, 0, 3), Some(MemberState::Left));
    simulation.start(3, Known::Seeds(&[0]));
    simulation.run_for(seconds(3));
    assert!(simulation.agrees());
}

#[test]
fn a_node_can_leave_despite_packet_loss() {
    let mut simulation = simulation(NODES);
    simulation.network.link.loss = 0.3;
    simulation.with(3, |node, now| node.0.leave(now));
    simulation.run_for(seconds(2));
    simulation.crash(3);
    simulation.run_for(seconds(20));
    assert_eq!(failures(&simulation), []);
    assert!(simulation.agrees());
}

#[test]
fn a_node_that_crashes_with_all_its_monitors_is_detected() {
    let mut simulation = simulation(40);
    let watches = |simulation: &Simulation<Core>, node: usize| {
        simulation.node(node).is_some_and(|node| node.0.monitored().any(|id| *id == node_id(3)))
    };
    let monitors: Vec<usize> = (0..40).filter(|node| watches(&simulation, *node)).collect();
    assert!(!monitors.is_empty());
    for node in monitors.iter().chain(&[3]) {
        simulation.crash(*node);
    }
    assert!(simulation.run_until(Duration::from_millis(250), seconds(15), |simulation| simulation.agrees()));
}

#[test]
fn long_round_trips_cause_no_suspicion() {
    let mut simulation = simulation(NODES);
    simulation.network.link =
        Link { delay: Duration::from_millis(120), jitter: Duration::from_millis(60), ..Link::default() };
    simulation.run_for(seconds(60));
    assert_eq!(failures(&simulation), []);
    simulation.observed.clear();
    simulation.crash(3);
    simulation.run_for(seconds(10));
    assert!(simulation.agrees());
}

#[test]
fn a_cluster_of_two_detects_crashes_and_heals_partitions() {
    let mut simulation = simulation(2);
    simulation.network.parts = vec![0, 1];
    simulation.run_for(seconds(15));
    assert_eq!(failures(&simulation).len(), 2);
    simulation.network.parts.clear();
    assert!(simulation.run_until(Duration::from_millis(250), seconds(10), |simulation| simulation.agrees()));
    simulation.run_for(seconds(15));
    simulation.crash(1);
    let at = simulation.now();
    simulation.run_for(seconds(12));
    let failed =
        times(&simulation, at.min(simulation.now()), |seen| seen.at >= at && seen.what == Observation::Failed(1));
    assert!(failed.len() == 1 && failed[0] < 8.0, "{failed:?}");
}

#[test]
fn sixty_nodes_form_a_cluster_within_ten_seconds() {
    let mut simulation = Simulation::<Core>::new(CoreConfig::default(), 3);
    simulation.start(0, Known::Seeds(&[]));
    for node in 1..60 {
        simulation.start(node, Known::Seeds(&[0]));
    }
    assert!(simulation.run_until(Duration::from_millis(250), seconds(10), |simulation| simulation.agrees()));
    assert_eq!(failures(&simulation), []);
}
