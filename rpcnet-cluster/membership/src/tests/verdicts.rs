//! Tests that live nodes are not declared failed on insufficient evidence.

use std::time::Duration;

use super::{super::probing::Purpose, *};

const NOWHERE: u16 = 0;

fn key(name: &str) -> NodeIdHash {
    NodeId::new(name).expect("short").to_hash()
}

/// Advances the time in steps of ten milliseconds, and drops the first node's packets.
fn run_unheard(now: &mut Time, time: Duration, nodes: &mut [Membership]) {
    for _ in 0..time.as_millis() / 10 {
        *now = *now + Duration::from_millis(10);
        nodes.iter_mut().for_each(|node| node.handle_timeout(*now));
        exchange(*now, nodes, |from, to| if from == address(1) { address(NOWHERE) } else { to });
    }
}

#[test]
fn probes_of_the_former_process_do_not_accuse_a_restarted_node() {
    let (mut now, mut nodes) = pair();
    run(&mut now, 3, &mut nodes);
    nodes[0].start_probe(now, key("b"), Purpose::Random);
    while nodes[0].poll_transmit().is_some() {}
    run_unheard(&mut now, Duration::from_millis(300), &mut nodes);
    events(&mut nodes[0]);
    nodes[1] = node("b", 2, GENERATION + 1);
    // The request to join arrives, but replies to the earlier pings do not.
    nodes[1].join(now, vec![address(1)]);
    exchange(now, &mut nodes, |_, to| to);
    run_unheard(&mut now, Duration::from_millis(300), &mut nodes);
    let seen = events(&mut nodes[0]);
    assert!(matches!(&seen[..], [Event::NodeFailed(_), Event::NodeJoined(_)]), "{seen:?}");
}

#[test]
fn one_lost_probe_after_a_reply_causes_no_suspicion() {
    let (mut now, mut nodes) = pair();
    run(&mut now, 5, &mut nodes);
    let pause = |node: &Membership, now| node.timers.due(Timer::Random).map(|due| due.since(now));
    while pause(&nodes[0], now) < Some(Duration::from_millis(900)) {
        now = now + Duration::from_millis(10);
        nodes.iter_mut().for_each(|node| node.handle_timeout(now));
        exchange(now, &mut nodes, |_, to| to);
    }
    events(&mut nodes[0]);
    nodes[0].start_probe(now, key("b"), Purpose::Random);
    run_unheard(&mut now, Duration::from_millis(600), &mut nodes);
    assert_eq!(events(&mut nodes[0]), []);
}

#[test]
fn repeated_reports_of_a_failure_can_be_refuted() {
    let (mut now, mut nodes) = pair();
    events(&mut nodes[1]);
    for sender in ["x", "y", "z"] {
        nodes[1].handle_packet(
            now,
            address(9),
            &packet_of(sender, vec![claim("a", GENERATION, 0, MemberState::Failed)]),
        );
    }
    run(&mut now, 2, &mut nodes);
    let seen = events(&mut nodes[1]);
    assert!(matches!(&seen[..], [Event::NodeSuspect { .. }, Event::NodeRecovered(_)]), "{seen:?}");
}

#[test]
fn suspects_can_refute_confirmations_that_arrive_after_a_stall() {
    let (mut now, mut nodes) = pair();
    let watcher = &mut nodes[1];
    // Add enough members that confirmations can shorten the timeout of a suspicion.
    for port in 11..15 {
        introduce(now, &node(&format!("n{port}"), port, GENERATION), watcher);
    }
    let accuse = |watcher: &mut Membership, now, sender: &str, state| {
        let accusers = super::super::wire::Accusers::one(key(sender));
        let claim = Claim { accusers, ..claim("a", GENERATION, 0, state) };
        watcher.handle_packet(now, address(9), &packet_of(sender, vec![claim]));
    };
    let fails_within = |watcher: &mut Membership, now: &mut Time, time: Duration| {
        let end = *now + time;
        while *now < end {
            *now = *now + Duration::from_millis(50);
            watcher.handle_timeout(*now);
        }
        let is_a = |event: &Event| matches!(event, Event::NodeFailed(record) if record.id.as_str() == "a");
        events(watcher).iter().any(is_a)
    };
    accuse(watcher, now, "n11", MemberState::Suspect);
    assert!(!fails_within(watcher, &mut now, Duration::from_secs(3)));
    now = now + Duration::from_secs(20);
    watcher.handle_timeout(now);
    accuse(watcher, now, "n12", MemberState::Suspect);
    accuse(watcher, now, "n13", MemberState::Failed);
    assert!(!fails_within(watcher, &mut now, Duration::from_millis(1900)), "the refutation may not have been read yet");
    assert!(fails_within(watcher, &mut now, Duration::from_secs(2)));
}

#[test]
fn a_node_is_replaced_only_by_nodes_that_receive_packets_at_its_address() {
    for is_signed in [false, true] {
        let (mut now, mut nodes) = pair();
        let former = std::mem::replace(&mut nodes[1], node("c", 2, GENERATION + 1));
        nodes[1].join(now, vec![address(1)]);
        run(&mut now, 1, &mut nodes);
        events(&mut nodes[0]);
        let mut record = Record::clone(former.local());
        if is_signed {
            // The former node claims a later generation, with a valid signature.
            record.generation += 9;
            record.sign(&former.local.signer);
        } else {
            // Any member can copy the record and change the address.
            record.gossip_address = address(9);
        }
        let claim = Claim { record: Some(record), ..claim("b", GENERATION, 5, MemberState::Alive) };
        nodes[0].handle_packet(now, address(9), &packet_of("b", vec![claim]));
        run(&mut now, 1, &mut nodes);
        assert_eq!(events(&mut nodes[0]), [], "signed: {is_signed}");
    }
}

#[test]
fn a_node_that_joins_at_the_address_of_another_replaces_it() {
    let (mut now, mut nodes) = pair();
    events(&mut nodes[0]);
    nodes[1] = node("c", 2, GENERATION + 1);
    nodes[1].join(now, vec![address(1)]);
    run(&mut now, 1, &mut nodes);
    let seen = events(&mut nodes[0]);
    let names = |event: &Event| match event {
        Event::NodeJoined(record) => format!("{} joined", record.id),
        Event::NodeFailed(record) => format!("{} failed", record.id),
        other => format!("{other:?}"),
    };
    assert_eq!(seen.iter().map(names).collect::<Vec<_>>(), ["c joined", "b failed"]);
    // A stale claim about the node that used this address before has no effect.
    nodes[0].handle_packet(now, address(9), &packet_of("x", vec![claim("b", GENERATION, 0, MemberState::Alive)]));
    assert_eq!(nodes[0].member_count(), 2);
}
