//! Tests of identity keys, which keep other nodes from taking the name of a node that is not running.

use std::time::Duration;

use super::*;

/// Creates node "a" with an identity key. Each start of the node has its own `generation`.
fn run_of_a(port: u16, generation: u64, identity_key: u8) -> Membership {
    node_with_secret("a", port, generation, secret(port, generation).with_identity_key([identity_key; 32]))
}

/// Returns node "b", which remembers that node "a" had an identity key and has left.
fn after_departure() -> (Time, Membership) {
    let mut nodes = vec![run_of_a(1, GENERATION, 7), node("b", 2, GENERATION)];
    let mut now = Time::ZERO;
    nodes[1].join(now, vec![address(1)]);
    run(&mut now, 2, &mut nodes);
    nodes[0].leave(now);
    run(&mut now, 2, &mut nodes);
    assert_eq!(state_of_a(&nodes[1]), Some(MemberState::Left));
    (now, nodes.remove(1))
}

fn state_of_a(node: &Membership) -> Option<MemberState> {
    node.other_node(&NodeId::new("a").expect("short")).map(|member| member.state)
}

#[test]
fn a_name_is_reserved_for_the_identity_key_of_its_last_owner() {
    let (now, mut b) = after_departure();
    let later = GENERATION + 1000;
    for other in [node("a", 3, later), node("a", 1, later), run_of_a(4, later, 8)] {
        introduce(now, &other, &mut b);
        assert_eq!(state_of_a(&b), Some(MemberState::Left), "{:?}", other.local());
    }
    introduce(now, &run_of_a(5, later, 7), &mut b);
    assert_eq!(state_of_a(&b), Some(MemberState::Alive));
}

#[test]
fn copied_certificates_are_rejected() {
    let (now, mut b) = after_departure();
    let mut other = run_of_a(3, GENERATION + 1000, 8);
    let mut record = Record::clone(other.local());
    record.certificate = run_of_a(4, GENERATION, 7).local().certificate.clone();
    record.sign(&other.local.signer);
    other.local.record = record.into();
    introduce(now, &other, &mut b);
    assert_eq!(state_of_a(&b), Some(MemberState::Left));
}

#[test]
fn a_rejected_node_reports_a_conflict() {
    let (mut now, b) = after_departure();
    let mut nodes = vec![b, node("a", 3, GENERATION + 1000)];
    nodes[1].join(now, vec![address(2)]);
    run(&mut now, 3, &mut nodes);
    let conflicts = events(&mut nodes[1]).into_iter().filter(|event| matches!(event, Event::NameTaken { .. })).count();
    assert_eq!((conflicts, nodes[1].is_joined()), (1, false));
}

#[test]
fn a_departed_nodes_name_is_reserved_for_the_length_of_its_membership() {
    for (lived, reserved) in [(1, 60), (300, 300)] {
        let mut b = node("b", 2, GENERATION);
        let mut owner = run_of_a(1, GENERATION, 7);
        introduce(Time::ZERO, &owner, &mut b);
        let left = Time::ZERO + Duration::from_secs(lived);
        owner.leave(left);
        introduce(left, &owner, &mut b);
        let other = node("a", 3, GENERATION + 1);
        introduce(left + Duration::from_secs(reserved - 1), &other, &mut b);
        assert_eq!(state_of_a(&b), Some(MemberState::Left), "after {lived} s");
        introduce(left + Duration::from_secs(reserved + 1), &other, &mut b);
        assert_eq!(state_of_a(&b), Some(MemberState::Alive), "after {lived} s");
    }
}

#[test]
fn a_released_name_is_free_for_any_identity_key() {
    let (mut now, mut b) = after_departure();
    let a = NodeId::new("a").expect("short");
    let mut nodes = vec![node("c", 3, GENERATION), run_of_a(4, GENERATION + 1000, 8)];
    assert!(b.forget_departed(&a) && !b.forget_departed(&a));
    nodes.insert(0, b);
    nodes[1].join(now, vec![address(2)]);
    nodes[2].join(now, vec![address(2)]);
    run(&mut now, 3, &mut nodes);
    assert!(nodes[..2].iter().all(|node| state_of_a(node) == Some(MemberState::Alive)));
    assert!(!nodes[0].forget_departed(&a), "it is a member");
}

#[test]
fn a_node_that_joined_after_a_departure_can_release_the_name() {
    let (mut now, b) = after_departure();
    let mut nodes = vec![b, node("c", 3, GENERATION)];
    nodes[1].join(now, vec![address(2)]);
    run(&mut now, 3, &mut nodes);
    assert!(nodes[1].forget_departed(&NodeId::new("a").expect("short")));
    introduce(now, &node("a", 4, GENERATION + 1000), &mut nodes[1]);
    assert_eq!(state_of_a(&nodes[1]), Some(MemberState::Alive));
}

#[test]
fn a_restart_without_the_identity_key_marks_the_earlier_process_as_failed() {
    let mut b = node("b", 2, GENERATION);
    introduce(Time::ZERO, &run_of_a(1, GENERATION, 7), &mut b);
    introduce(Time::ZERO + Duration::from_secs(1), &node("a", 1, GENERATION + 1), &mut b);
    assert_eq!(state_of_a(&b), Some(MemberState::Failed));
}

#[test]
fn the_port_of_a_node_with_an_identity_key_is_checked_for_its_later_runs() {
    // Any member can repeat the record of an earlier run.
    for (generation, checked) in [(GENERATION - 1, None), (GENERATION + 1, Some(address(1)))] {
        let mut b = node("b", 2, GENERATION);
        introduce(Time::ZERO, &run_of_a(1, GENERATION, 7), &mut b);
        let mut other = run_of_a(3, generation, 7);
        move_to(&mut other, ([10, 0, 0, 4], 3).into());
        introduce(Time::ZERO, &other, &mut b);
        assert_eq!(b.poll_closed_port_check(), checked, "generation {generation}");
    }
}

#[test]
fn a_node_raises_its_generation_only_if_the_earlier_process_had_the_same_identity_key() {
    let mut nodes = vec![run_of_a(1, GENERATION, 7), node("b", 2, GENERATION)];
    let mut now = Time::ZERO;
    nodes[1].join(now, vec![address(1)]);
    run(&mut now, 2, &mut nodes);
    let mut tell = |other: &Membership| {
        let record = Record::clone(other.local());
        let claim = Claim { record: Some(record), ..claim("a", GENERATION, 0, MemberState::Failed) };
        now = now + Duration::from_secs(2);
        nodes[0].handle_packet(now, address(2), &packet_of("b", vec![claim]));
        nodes[0].local().generation
    };
    assert_eq!(tell(&node("a", 3, GENERATION)), GENERATION);
    assert_eq!(tell(&run_of_a(3, GENERATION, 8)), GENERATION);
    assert_eq!(tell(&run_of_a(3, GENERATION, 7)), GENERATION + 1);
}

#[test]
fn a_node_with_an_identity_key_can_restart_after_its_clock_was_set_back() {
    let (mut now, b) = after_departure();
    let mut nodes = vec![b, run_of_a(3, GENERATION - 1000, 7)];
    nodes[1].join(now, vec![address(2)]);
    run(&mut now, 5, &mut nodes);
    assert_eq!(state_of_a(&nodes[0]), Some(MemberState::Alive));
    assert_eq!(nodes[1].local().generation, GENERATION + 1);
}

#[test]
fn one_host_cannot_make_others_forget_departed_nodes() {
    let (now, mut b) = after_departure();
    b.settings.max_departed = 10;
    for number in 0..100 {
        let mut other = node(&format!("h{number}"), 1, GENERATION);
        move_to(&mut other, ([10, 0, 0, 4], 100 + number).into());
        introduce(now, &other, &mut b);
        other.leave(now);
        introduce(now, &other, &mut b);
    }
    assert_eq!((b.departed().len(), state_of_a(&b)), (10, Some(MemberState::Left)));
}

#[test]
fn joining_nodes_learn_the_identity_keys_of_departed_nodes() {
    let (mut now, b) = after_departure();
    let mut nodes = vec![b, node("c", 3, GENERATION)];
    nodes[1].join(now, vec![address(2)]);
    run(&mut now, 3, &mut nodes);
    let later = GENERATION + 1000;
    introduce(now, &node("a", 4, later), &mut nodes[1]);
    assert_eq!(state_of_a(&nodes[1]), None);
    introduce(now, &run_of_a(5, later, 7), &mut nodes[1]);
    assert_eq!(state_of_a(&nodes[1]), Some(MemberState::Alive));
}

/// Returns a joining node that has received these claims from its seed.
fn node_with_snapshot(claims: Vec<Claim>) -> Membership {
    let mut joining = node("c", 3, GENERATION);
    joining.learn_names(Time::ZERO, &claims);
    joining.apply_all(Time::ZERO, claims, false);
    joining
}

#[test]
fn a_name_is_released_if_another_node_uses_its_owners_address() {
    let mut joining = node_with_snapshot(vec![node("a", 1, GENERATION).own_claim(true)]);
    joining.handle_timeout(Time::ZERO);
    introduce(Time::ZERO, &node("b", 1, GENERATION + 1), &mut joining);
    introduce(Time::ZERO + Duration::from_secs(2), &node("a", 4, GENERATION + 1), &mut joining);
    assert_eq!(state_of_a(&joining), Some(MemberState::Alive));
}

#[test]
fn joining_nodes_remember_the_identity_key_of_a_node_that_does_not_answer() {
    let mut joining = node_with_snapshot(vec![run_of_a(1, GENERATION, 7).own_claim(true)]);
    (0..40).for_each(|step| joining.handle_timeout(Time::ZERO + Duration::from_millis(50) * step));
    let now = Time::ZERO + Duration::from_secs(2);
    let later = GENERATION + 1000;
    introduce(now, &node("a", 4, later), &mut joining);
    assert_eq!(state_of_a(&joining), None);
    introduce(now, &run_of_a(5, later, 7), &mut joining);
    assert_eq!(state_of_a(&joining), Some(MemberState::Alive));
}

#[test]
fn a_live_node_keeps_its_name_despite_a_forged_record_with_its_address() {
    let mut joining = node_with_snapshot(vec![node("a", 1, GENERATION + 1000).own_claim(true)]);
    introduce(Time::ZERO, &node("a", 1, GENERATION), &mut joining);
    assert_eq!(state_of_a(&joining), Some(MemberState::Alive));
}

#[test]
fn a_hostile_seed_cannot_reserve_the_names_of_live_nodes_for_long() {
    let a = node("a", 1, GENERATION);
    let forged = node("a", 4, GENERATION);
    // The second claim supersedes the first one, so the forged node is never contacted.
    let failed = claim("a", GENERATION, 0, MemberState::Failed);
    let mut joining = node_with_snapshot(vec![forged.own_claim(true), failed]);
    introduce(Time::ZERO + Duration::from_secs(1), &a, &mut joining);
    assert_eq!(state_of_a(&joining), None, "the name is reserved");
    introduce(Time::ZERO + Duration::from_secs(61), &a, &mut joining);
    assert_eq!(state_of_a(&joining), Some(MemberState::Alive));
}

#[test]
fn a_hostile_seed_can_reserve_a_name_only_until_its_owner_was_contacted() {
    let a = node("a", 1, GENERATION);
    let forged = node("a", 4, GENERATION);
    // The forged node is not contacted at first: either the second claim supersedes the first one, or another node is
    // contacted at the same address.
    let superseding = vec![claim("a", GENERATION, 0, MemberState::Failed)];
    let at_one_address = (0..20).map(|number| node(&format!("n{number}"), 4, GENERATION).own_claim(true)).collect();
    for others in [superseding, at_one_address] {
        let mut joining = node_with_snapshot([forged.own_claim(true)].into_iter().chain(others).collect());
        introduce(Time::ZERO, &a, &mut joining);
        assert_eq!(state_of_a(&joining), None, "the name is reserved");
        (0..40).for_each(|step| joining.handle_timeout(Time::ZERO + Duration::from_millis(50) * step));
        introduce(Time::ZERO + Duration::from_secs(2), &a, &mut joining);
        assert_eq!(state_of_a(&joining), Some(MemberState::Alive));
    }
}

#[test]
fn a_hostile_seed_cannot_hide_live_nodes_that_other_members_know() {
    let (mut now, b) = after_departure();
    let mut nodes = vec![b, node("c", 3, GENERATION)];
    nodes[1].join(now, vec![address(2)]);
    run(&mut now, 3, &mut nodes);
    let mut a = node("a", 4, GENERATION + 1000);
    move_to(&mut a, ([10, 0, 0, 4], 4).into());
    introduce(now, &a, &mut nodes[1]);
    assert_eq!(state_of_a(&nodes[1]), None, "the seed has reserved the name");
    nodes[1].handle_packet(now, address(2), &packet_of("b", vec![a.own_claim(true)]));
    introduce(now, &a, &mut nodes[1]);
    assert_eq!(state_of_a(&nodes[1]), Some(MemberState::Alive));
}
