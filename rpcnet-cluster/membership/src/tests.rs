//! Tests of a few nodes that exchange packets directly, and of forged claims.

use std::net::SocketAddr;

use proptest::prelude::*;

use super::{
    node::{GENERATION_MAX, INCARNATION_MAX, Status},
    wire::{Claim, Message, Packet, PacketWriter, Section},
    *,
};

mod attacks;
mod identity_keys;
mod load;
mod verdicts;

const GENERATION: u64 = 1_790_000_000_000;

fn address(port: u16) -> SocketAddr {
    ([127, 0, 0, 1], port).into()
}

fn node(name: &str, port: u16, generation: u64) -> Membership {
    node_with_secret(name, port, generation, secret(port, generation))
}

fn secret(port: u16, generation: u64) -> NodeSecrets {
    let mut secret = [0; 32];
    secret[..8].copy_from_slice(&generation.to_be_bytes());
    secret[8..10].copy_from_slice(&port.to_be_bytes());
    NodeSecrets::new(secret)
}

fn node_with_secret(name: &str, port: u16, generation: u64, secrets: NodeSecrets) -> Membership {
    let identity = Identity {
        id: NodeId::new(name).expect("short"),
        gossip_address: address(port),
        rpc_address: address(port + 1000),
        generation,
        tags: Tags::default(),
        secrets,
    };
    Membership::new(Settings::default(), identity, u64::from(port), Time::ZERO).expect("the defaults are valid")
}

/// Delivers the packets that the nodes send to each other, until no node sends any more. `route` maps the source and
/// destination of a packet to the address where it arrives.
fn exchange(now: Time, nodes: &mut [Membership], route: impl Fn(SocketAddr, SocketAddr) -> SocketAddr) {
    for _ in 0..100 {
        let mut quiet = true;
        for from in 0..nodes.len() {
            let source = nodes[from].local().gossip_address;
            while let Some(transmit) = nodes[from].poll_transmit() {
                quiet = false;
                let to = route(source, transmit.to);
                if let Some(to) = nodes.iter_mut().find(|node| node.local().gossip_address == to) {
                    to.handle_packet(now, source, &transmit.plaintext);
                }
            }
            while let Some(bulk) = nodes[from].poll_bulk() {
                quiet = false;
                let to = nodes.iter_mut().find(|node| node.local().id == bulk.to.id);
                if let Some(answer) = to.and_then(|node| node.handle_bulk_request(now, &bulk.payload)) {
                    nodes[from].handle_bulk_response(now, bulk.id, &answer);
                }
            }
        }
        if quiet {
            return;
        }
    }
    panic!("the nodes never stop sending");
}

/// Runs the nodes for some seconds of simulated time, in steps of ten milliseconds.
fn run(now: &mut Time, seconds: u64, nodes: &mut [Membership]) {
    run_routed(now, seconds, nodes, |_, to| to);
}

fn run_routed(
    now: &mut Time,
    seconds: u64,
    nodes: &mut [Membership],
    route: impl Fn(SocketAddr, SocketAddr) -> SocketAddr,
) {
    for _ in 0..seconds * 100 {
        *now = *now + std::time::Duration::from_millis(10);
        for node in &mut *nodes {
            if node.poll_timeout().is_some_and(|due| due <= *now) {
                node.handle_timeout(*now);
            }
        }
        exchange(*now, nodes, &route);
    }
}

/// Runs two nodes for some seconds of simulated time. Their requests over the bulk channel fail.
fn run_without_bulk(now: &mut Time, seconds: u64, nodes: &mut [Membership]) {
    for _ in 0..seconds * 100 {
        *now = *now + std::time::Duration::from_millis(10);
        for from in 0..nodes.len() {
            if nodes[from].poll_timeout().is_some_and(|due| due <= *now) {
                nodes[from].handle_timeout(*now);
            }
            let source = nodes[from].local().gossip_address;
            while let Some(transmit) = nodes[from].poll_transmit() {
                nodes[1 - from].handle_packet(*now, source, &transmit.plaintext);
            }
            while let Some(bulk) = nodes[from].poll_bulk() {
                nodes[from].handle_bulk_failure(*now, bulk.id);
            }
        }
    }
}

fn events(node: &mut Membership) -> Vec<Event> {
    std::iter::from_fn(|| node.poll_event()).collect()
}

/// Returns two nodes that know each other.
fn pair() -> (Time, Vec<Membership>) {
    let mut nodes = vec![node("a", 1, GENERATION), node("b", 2, GENERATION)];
    let mut now = Time::ZERO;
    nodes[1].join(now, vec![address(1)]);
    run(&mut now, 2, &mut nodes);
    assert!(nodes.iter().all(|node| node.is_joined() && node.member_count() == 2));
    assert_eq!(nodes[0].digest(), nodes[1].digest());
    (now, nodes)
}

/// Sends the record of `node` to the node `to`.
fn introduce(now: Time, node: &Membership, to: &mut Membership) {
    let record = node.local();
    let mut writer = PacketWriter::new(record.id.to_hash(), record.generation, Message::Gossip, 1132);
    assert!(writer.add(&Section::Claim(node.own_claim(true))));
    to.handle_packet(now, record.gossip_address, &writer.finish());
}

/// Changes the address in a node's own record. Call this before other nodes know the record.
fn move_to(node: &mut Membership, address: SocketAddr) {
    let mut record = Record::clone(&node.local.record);
    record.gossip_address = address;
    record.sign(&node.local.signer);
    node.local.record = record.into();
}

/// Returns a packet from `sender` that contains `claims`.
fn packet_of(sender: &str, claims: Vec<Claim>) -> Vec<u8> {
    let key = NodeId::new(sender).expect("short").to_hash();
    let mut writer = PacketWriter::new(key, GENERATION, Message::Gossip, 1132);
    claims.into_iter().for_each(|claim| assert!(writer.add(&Section::Claim(claim))));
    writer.finish()
}

fn claim(name: &str, generation: u64, incarnation: u32, state: MemberState) -> Claim {
    let status = Status { generation, incarnation, state };
    Claim::bare(NodeId::new(name).expect("short").to_hash(), status, 1)
}

#[test]
fn forged_incarnations_are_rejected_or_replaced_by_the_known_incarnation() {
    let (mut now, mut nodes) = pair();
    let highest = claim("a", GENERATION, INCARNATION_MAX, MemberState::Failed);
    nodes[1].handle_packet(now, address(9), &packet_of("b2", vec![highest.clone()]));
    let absurd = claim("a", GENERATION, u32::MAX, MemberState::Failed);
    let malformed = nodes[1].counters().malformed;
    nodes[1].handle_packet(now, address(9), &packet_of("b2", vec![absurd]));
    assert_eq!(nodes[1].counters().malformed, malformed + 1);
    // A claim with the greatest valid incarnation is treated like one with the known incarnation, and the suspected
    // node refutes it.
    run(&mut now, 3, &mut nodes);
    assert_eq!((nodes[0].local().generation, nodes[0].incarnation()), (GENERATION, 1));
    assert!(nodes.iter().all(|node| node.member_count() == 2));
    assert_eq!(nodes[0].digest(), nodes[1].digest());
}

#[test]
fn clusters_merge_when_a_member_of_one_contacts_the_other() {
    let (mut now, mut nodes) = pair();
    nodes.push(node("c", 3, GENERATION));
    let pending = nodes[1].merge_with(&[address(3)], None);
    assert!(pending.is_some());
    exchange(now, &mut nodes, |_, to| to);
    assert_eq!(nodes[1].merge_with(&[address(3), address(4)], pending), None);
    run(&mut now, 2, &mut nodes);
    assert!(nodes.iter().all(|node| node.member_count() == 3));
}

#[test]
fn a_merge_completes_only_when_its_own_requests_are_answered() {
    let (now, mut nodes) = pair();
    nodes.push(node("c", 3, GENERATION));
    // Node "c" is reached at an address that it does not advertise. Otherwise, the second merge would end at once,
    // because "c" would already be a member at that address.
    let route = |_, to| if to == address(4) { address(3) } else { to };
    let first = nodes[0].merge_with(&[address(4)], None);
    exchange(now, &mut nodes, route);
    let second = nodes[0].merge_with(&[address(4)], None);
    assert!(second.is_some());
    assert_eq!(nodes[0].merge_with(&[address(4)], first), None);
    assert_eq!(nodes[0].merge_with(&[address(4)], second), second);
    exchange(now, &mut nodes, route);
    assert_eq!(nodes[0].merge_with(&[address(4)], second), None);
}

#[test]
fn generations_in_the_far_future_are_rejected() {
    let (now, mut nodes) = pair();
    let future = GENERATION_MAX + 1;
    nodes[0].handle_packet(now, address(2), &packet_of("b", vec![claim("b", future, 0, MemberState::Failed)]));
    nodes[0].handle_packet(now, address(2), &packet_of("b", vec![claim("a", future, 0, MemberState::Left)]));
    assert_eq!(nodes[0].counters().refused, 2);
    assert_eq!((nodes[0].member_count(), nodes[0].local().generation), (2, GENERATION));
}

#[test]
fn nodes_that_are_reported_failed_are_suspected_and_can_refute() {
    let (mut now, mut nodes) = pair();
    events(&mut nodes[1]);
    nodes[1].handle_packet(now, address(9), &packet_of("x", vec![claim("a", GENERATION, 0, MemberState::Failed)]));
    run(&mut now, 2, &mut nodes);
    let events = events(&mut nodes[1]);
    assert!(matches!(&events[..], [Event::NodeSuspect { .. }, Event::NodeRecovered(_)]), "{events:?}");
    assert_eq!(nodes[0].incarnation(), 1);
}

#[test]
fn only_the_greatest_of_several_claims_about_a_node_is_checked() {
    let (now, mut nodes) = pair();
    let forged = |incarnation| {
        let claim = claim("a", GENERATION, incarnation, MemberState::Alive);
        Claim { proof: Some(signing::Signature([7; 64])), ..claim }
    };
    let refused = nodes[1].counters().refused;
    nodes[1].handle_packet(now, address(9), &packet_of("x", (1..10).map(forged).collect()));
    assert_eq!(nodes[1].counters().refused, refused + 1);
}

#[test]
fn departures_need_the_signature_of_the_node() {
    let (mut now, mut nodes) = pair();
    let refused = nodes[1].counters().refused;
    nodes[1].handle_packet(now, address(9), &packet_of("x", vec![claim("a", GENERATION, 0, MemberState::Left)]));
    assert_eq!((nodes[1].member_count(), nodes[1].counters().refused), (2, refused + 1));
    nodes[0].leave(now);
    run(&mut now, 1, &mut nodes);
    assert_eq!(nodes[1].member_count(), 1);
}

#[test]
fn the_younger_of_two_nodes_with_one_name_waits_until_the_other_leaves() {
    let (mut now, mut nodes) = pair();
    nodes.push(node("a", 3, GENERATION + 5));
    nodes[2].join(now, vec![address(2)]);
    run(&mut now, 10, &mut nodes);
    let conflicts = |node| events(node).into_iter().filter(|event| matches!(event, Event::NameTaken { .. })).count();
    assert_eq!(conflicts(&mut nodes[2]), 1, "the younger node reports the conflict once");
    assert_eq!(nodes[0].local().generation, GENERATION, "generations do not change");
    assert_eq!(nodes[2].local().generation, GENERATION + 5);
    let seen = nodes[1].other_node(&NodeId::new("a").expect("short")).map(|member| member.record.gossip_address);
    assert_eq!(seen, Some(address(1)));
    // The older node leaves, and the younger one gets its name.
    let mut older = nodes.remove(0);
    older.leave(now);
    while let Some(transmit) = older.poll_transmit() {
        nodes[0].handle_packet(now, address(1), &transmit.plaintext);
    }
    run(&mut now, 15, &mut nodes);
    let seen = nodes[0]
        .other_node(&NodeId::new("a").expect("short"))
        .map(|member| (member.record.gossip_address, member.state));
    assert_eq!(seen, Some((address(3), MemberState::Alive)));
}

#[test]
fn a_member_reports_once_that_a_later_node_has_its_name() {
    let (now, mut nodes) = pair();
    let earlier = node("b", 3, GENERATION - 1);
    let later = node("b", 4, GENERATION + 1);
    for namesake in [&earlier, &later, &later] {
        nodes[1].handle_packet(now, address(1), &packet_of("a", vec![namesake.own_claim(true)]));
    }
    let contested = events(&mut nodes[1]).into_iter().filter_map(|event| match event {
        Event::NameContested { other } => Some(other.gossip_address),
        _ => None,
    });
    assert_eq!(contested.collect::<Vec<_>>(), [address(4)]);
}

#[test]
fn replies_of_another_node_at_the_same_address_do_not_count() {
    let (mut now, mut nodes) = pair();
    nodes[1] = node("c", 2, GENERATION);
    nodes[1].join(now, vec![address(1)]);
    run(&mut now, 7, &mut nodes);
    let b = NodeId::new("b").expect("short");
    assert_eq!(nodes[0].other_node(&b).map(|member| member.state), Some(MemberState::Failed));
    assert_eq!(nodes[0].member_count(), 2);
}

/// An attacker without the cluster key cannot forge packets, but can redirect a member's packets to another member.
#[test]
fn a_node_whose_pings_are_redirected_is_suspected_and_refutes() {
    let (mut now, mut nodes) = pair();
    nodes.push(node("c", 3, GENERATION));
    nodes[2].join(now, vec![address(1)]);
    run(&mut now, 5, &mut nodes);
    nodes.iter_mut().for_each(|node| drop(events(node)));
    let b_is_c = |from, to| if (from, to) == (address(1), address(2)) { address(3) } else { to };
    run_routed(&mut now, 60, &mut nodes, b_is_c);
    let seen = events(&mut nodes[0]);
    let is_b = |record: &Arc<Record>| record.id.as_str() == "b";
    assert!(seen.iter().any(|event| matches!(event, Event::NodeSuspect { node, .. } if is_b(node))), "{seen:?}");
    let all = nodes.iter_mut().flat_map(events).chain(seen);
    assert_eq!(all.filter(|event| matches!(event, Event::NodeFailed(_))).count(), 0);
    run(&mut now, 5, &mut nodes);
    assert!(nodes.iter().all(|node| node.other_members().len() == 2 && node.digest() == nodes[0].digest()));
}

#[test]
fn an_address_mismatch_is_reported_once() {
    let (mut now, mut nodes) = pair();
    let mut third = node("c", 3, GENERATION);
    for _ in 0..3 {
        third.join(now, vec![address(1)]);
        while let Some(transmit) = third.poll_transmit() {
            nodes[0].handle_packet(now, address(33), &transmit.plaintext);
        }
        while let Some(transmit) = nodes[0].poll_transmit() {
            third.handle_packet(now, address(1), &transmit.plaintext);
        }
        now = now + std::time::Duration::from_millis(100);
    }
    let mismatches: Vec<_> =
        events(&mut third).into_iter().filter(|event| matches!(event, Event::AddressMismatch { .. })).collect();
    assert_eq!(mismatches, [Event::AddressMismatch { observed: address(33) }]);
}

#[test]
fn a_node_whose_address_changes_is_told_why_it_is_suspected() {
    let (mut now, mut nodes) = pair();
    nodes.iter_mut().for_each(|node| drop(events(node)));
    let former = address(2);
    let current = address(22);
    for _ in 0..1000 {
        now = now + std::time::Duration::from_millis(10);
        for from in 0..nodes.len() {
            if nodes[from].poll_timeout().is_some_and(|due| due <= now) {
                nodes[from].handle_timeout(now);
            }
            let source = if from == 1 { current } else { address(1) };
            while let Some(transmit) = nodes[from].poll_transmit() {
                if transmit.to != former {
                    let to = usize::from(transmit.to == current);
                    nodes[to].handle_packet(now, source, &transmit.plaintext);
                }
            }
        }
    }
    let mismatch = Event::AddressMismatch { observed: current };
    let seen = events(&mut nodes[1]);
    assert_eq!(seen.iter().filter(|event| **event == mismatch).count(), 1, "{seen:?}");
}

#[test]
fn requests_cannot_direct_pings_at_a_third_party() {
    let (now, mut nodes) = pair();
    let key = NodeId::new("b").expect("short").to_hash();
    let request = Message::Request { number: 7, target: key, address: address(666) };
    let writer = PacketWriter::new(NodeId::new("x").expect("short").to_hash(), GENERATION, request, 1132);
    nodes[0].handle_packet(now, address(9), &writer.finish());
    assert!(std::iter::from_fn(|| nodes[0].poll_transmit()).all(|transmit| transmit.to != address(666)));
}

#[test]
fn unknown_fields_of_records_are_forwarded() {
    let (mut now, mut nodes) = pair();
    let mut third = node("later", 5, GENERATION);
    let mut later = Record::clone(third.local());
    later.unknown = [42, 1, 2, 3].into();
    later.sign(&third.local.signer);
    third.local.record = later.clone().into();
    nodes.push(third);
    nodes[2].join(now, vec![address(1)]);
    run(&mut now, 1, &mut nodes);
    assert_eq!(nodes[1].other_node(&later.id).map(|member| member.record.unknown.to_vec()), Some(vec![42, 1, 2, 3]));
}

#[test]
fn nodes_with_ipv6_addresses_can_join() {
    let (mut now, mut nodes) = pair();
    let mut sixth = node("six", 6, GENERATION);
    let mut record = Record::clone(&sixth.local.record);
    record.gossip_address = "[::1]:6".parse().expect("an address");
    record.sign(&sixth.local.signer);
    sixth.local.record = record.into();
    nodes.push(sixth);
    nodes[2].join(now, vec![address(1)]);
    run(&mut now, 3, &mut nodes);
    assert!(nodes.iter().all(|node| node.member_count() == 3));
}

#[test]
fn an_ipv4_address_in_ipv6_form_belongs_to_the_same_node() {
    let (now, mut nodes) = pair();
    let mut next = node("next", 2, GENERATION);
    move_to(&mut next, "[::ffff:127.0.0.1]:2".parse().expect("an address"));
    introduce(now, &next, &mut nodes[0]);
    // Only one process can receive at the address, so the former owner has ended.
    let b = nodes[0].other_node(&NodeId::new("b").expect("short"));
    assert_eq!(b.map(|member| member.state), Some(MemberState::Failed));
}

#[test]
fn members_and_departed_members_are_limited() {
    let settings = Settings { max_members: 50, max_departed: 10, ..Settings::default() };
    let mut small = Membership { settings, ..node("small", 1, GENERATION) };
    let on_own_host = |number: u8| {
        let mut other = node(&format!("n{number}"), 1, GENERATION);
        move_to(&mut other, ([127, 0, 0, number], 1).into());
        other
    };
    for number in 2..200 {
        introduce(Time::ZERO, &on_own_host(number), &mut small);
    }
    assert_eq!((small.member_count(), small.departed().len()), (50, 0));
    assert_eq!(small.counters().over_limit, 149);
    for number in 2..200 {
        let mut other = on_own_host(number);
        other.leave(Time::ZERO);
        introduce(Time::ZERO, &other, &mut small);
    }
    assert_eq!((small.member_count(), small.departed().len()), (1, 10), "{:?}", small.counters());
    small.assert_invariants();
}

#[test]
fn partly_malformed_packets_have_no_effect() {
    let (now, mut nodes) = pair();
    let mut payload = packet_of("b", vec![claim("b", GENERATION, 3, MemberState::Alive)]);
    payload.extend([1, 200]);
    let digest = nodes[0].digest();
    nodes[0].handle_packet(now, address(2), &payload);
    assert!(Packet::decode(&payload).is_err());
    assert_eq!(nodes[0].digest(), digest);
}

#[test]
fn a_stalled_node_suspects_no_others() {
    let (mut now, mut nodes) = pair();
    run(&mut now, 5, &mut nodes);
    now = now + std::time::Duration::from_secs(60);
    events(&mut nodes[0]);
    nodes[0].handle_timeout(now);
    assert_eq!(nodes[0].counters().stalls, 1);
    run(&mut now, 5, &mut nodes[..]);
    assert_eq!(events(&mut nodes[0]), []);
}

/// An input for a node's state machine.
#[derive(Clone, Debug)]
enum Input {
    Claim { about: u8, generation: u64, incarnation: u32, state: u8, with_record: bool },
    Message { kind: u8, nonce: u32 },
    Time { millis: u16 },
}

fn input() -> impl Strategy<Value = Input> {
    prop_oneof![
        4 => (0..6u8, 0..3u64, 0..4u32, 0..4u8, any::<bool>()).prop_map(|(about, generation, incarnation, state, with_record)| {
            Input::Claim { about, generation, incarnation, state, with_record }
        }),
        1 => (0..7u8, 0..4u32).prop_map(|(kind, nonce)| Input::Message { kind, nonce }),
        1 => (0..5000u16).prop_map(|millis| Input::Time { millis }),
    ]
}

fn payload_of(input: &Input) -> Option<Vec<u8>> {
    let name = |about: u8| format!("n{about}");
    let sender = NodeId::new("n1").expect("short").to_hash();
    Some(match input {
        Input::Claim { about, generation, incarnation, state, with_record } => {
            let state = MemberState::from_byte(*state).expect("one of four");
            let mut claim = claim(&name(*about), GENERATION + generation, *incarnation, state);
            if *with_record {
                claim.record =
                    Some(Record::clone(node(&name(*about), u16::from(*about) + 1, GENERATION + generation).local()));
            }
            packet_of("n1", vec![claim])
        }
        Input::Message { kind, nonce } => {
            let nonce = *nonce;
            let number = u64::from(nonce);
            let digest = 7;
            let message = match kind {
                0 => Message::Ping { nonce, digest },
                1 => Message::Ack { nonce, digest },
                2 => Message::Nack { number },
                3 => Message::Relayed { number, signature: signing::Signature([7; 64]) },
                4 => Message::Join,
                5 => Message::Welcome,
                _ => Message::Request {
                    number,
                    target: NodeId::new("n2").expect("short").to_hash(),
                    address: address(3),
                },
            };
            PacketWriter::new(sender, GENERATION, message, 1132).finish()
        }
        Input::Time { .. } => return None,
    })
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 200, ..ProptestConfig::default() })]

    #[test]
    fn arbitrary_claims_violate_no_invariant_and_cause_few_packets(inputs in prop::collection::vec(input(), 1..120)) {
        let mut node = node("n0", 1, GENERATION);
        let mut now = Time::ZERO;
        for input in &inputs {
            match (payload_of(input), input) {
                (Some(payload), _) => node.handle_packet(now, address(2), &payload),
                (None, Input::Time { millis }) => {
                    now = now + std::time::Duration::from_millis(u64::from(*millis));
                    node.handle_timeout(now);
                }
                (None, Input::Claim { .. } | Input::Message { .. }) => {}
            }
            node.assert_invariants();
            let sent = std::iter::from_fn(|| node.poll_transmit()).collect::<Vec<_>>();
            prop_assert!(sent.len() < 200 && sent.iter().all(|transmit| transmit.plaintext.len() <= 1132), "{}", sent.len());
            while node.poll_bulk().is_some() || node.poll_event().is_some() {}
        }
    }
}

#[test]
fn lost_update_is_repeated_if_there_is_no_bulk_channel() {
    let (mut now, mut nodes) = pair();
    nodes[1].set_tag(now, "zone", "eu").expect("short");
    // All packets are lost until the update is no longer sent.
    run_routed(&mut now, 1, &mut nodes, |_, _| address(9));
    run_without_bulk(&mut now, 15, &mut nodes);
    assert_eq!(nodes[0].digest(), nodes[1].digest());
}

#[test]
fn nodes_with_large_tags_make_few_requests_if_there_is_no_bulk_channel() {
    let (mut now, mut nodes) = pair();
    nodes.iter_mut().for_each(|node| node.set_tag(now, "large", &"x".repeat(1000)).expect("it fits"));
    // Nodes that have just joined make more requests.
    run_without_bulk(&mut now, 30, &mut nodes);
    let requests = |nodes: &[Membership]| nodes.iter().map(|node| node.counters().bulk_requests).sum::<u64>();
    let before = requests(&nodes);
    run_without_bulk(&mut now, 20, &mut nodes);
    let made = requests(&nodes) - before;
    assert!((1..60).contains(&made), "{made}");
}
