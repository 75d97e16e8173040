use std::{cmp::Reverse, net::Ipv4Addr};

use proptest::prelude::*;

use super::{
    lines::TURNS_MAX,
    stalls::{GUESS_CHECKS, NESTED_WAIT_PART, RELEASE_CHECKS},
    *,
};
use crate::limits::accounts::memory::rules::DEPTH_MAX;

const MIB: usize = 1 << 20;
const BUDGET: usize = 64 * MIB;
const MESSAGE: usize = 4 * MIB;
const STALL: StallRule = StallRule { checks: 8, bytes: 1000 };
const USES: [Use; 3] = [Use::Request, Use::Item, Use::Response];

/// Returns a ledger with `count` connections from `addresses` addresses. The owner of each is its index.
fn ledger(count: u8, addresses: u8) -> (MemoryLedger<u8>, Vec<ConnectionId>) {
    let limits = MemoryLimits { budget: BUDGET, message_max: MESSAGE };
    let mut ledger = MemoryLedger::new(limits, STALL);
    let address = |index| PeerKey::Network(Ipv4Addr::new(10, 0, 0, index % addresses).into());
    let connections = (0..count).map(|index| ledger.open(address(index), index)).collect();
    (ledger, connections)
}

fn ask(ledger: &mut MemoryLedger<u8>, connection: ConnectionId, usage: Use, bytes: usize, until: Until) -> HoldingId {
    let id = ledger.add(connection, until);
    assert_ne!(ledger.claim(id, &claim(usage, bytes, 0)), Answer::Refused);
    id
}

fn claim(usage: Use, bytes: usize, depth: u8) -> MemoryClaim {
    MemoryClaim::new(MemoryLine::new(usage, Size::of(bytes), depth), bytes)
}

/// Returns a ledger whose budget and reserve are as full as single messages can make them, and an unused connection.
fn full_ledger(usage: Use, addresses: u8) -> (MemoryLedger<u8>, ConnectionId) {
    let (mut ledger, connections) = ledger(100, addresses);
    for &connection in &connections[1..] {
        ask(&mut ledger, connection, usage, MESSAGE, Until::Transferred);
    }
    assert!(ledger.is_short());
    (ledger, connections[0])
}

#[test]
fn smaller_messages_do_not_wait_for_any_number_of_larger_ones() {
    for (usage, addresses) in USES.into_iter().flat_map(|usage| [(usage, 1), (usage, 100)]) {
        let (mut ledger, light) = full_ledger(usage, addresses);
        for bytes in [2000, 100_000, MESSAGE / 4] {
            let id = ask(&mut ledger, light, usage, bytes, Until::Transferred);
            assert_eq!(ledger.bytes(id), bytes, "{usage:?} from {addresses} addresses");
        }
    }
}

#[test]
fn credit_for_responses_is_an_excess_only_when_it_is_used() {
    for (arrived, is_excessive) in [(0, false), (MESSAGE, true)] {
        let (mut ledger, connections) = ledger(2, 1);
        for (usage, bytes) in [(Use::Item, 2 * BUDGET), (Use::Ahead, MESSAGE), (Use::Unread, arrived)] {
            let id = ledger.add(connections[0], Until::Processed);
            ledger.set(id, claim(usage, bytes, 0).line, bytes);
        }
        ledger.cover(connections[0], Cover::Unread, 0, MESSAGE);
        for connection in connections {
            assert_eq!(ledger.standing(connection).is_excessive(), is_excessive, "{arrived} bytes have arrived");
        }
    }
}

#[test]
fn guess_from_other_clients_does_not_delay_a_client_with_small_responses() {
    let (mut ledger, light) = full_ledger(Use::Response, 100);
    let answers = [MESSAGE, 1000].map(|likely_bytes| {
        let id = ledger.add(light, Until::Responded);
        ledger.claim(id, &MemoryClaim { likely_bytes, ..claim(Use::Response, MESSAGE, 0) })
    });
    assert_eq!(answers, [Answer::Waits, Answer::Granted]);
}

#[test]
fn only_the_first_response_of_a_connection_exceeds_the_budget() {
    let (mut ledger, connections) = ledger(100, 100);
    for &connection in connections[1..].iter().cycle().take(400) {
        ask(&mut ledger, connection, Use::Request, MIB, Until::Processed);
    }
    assert!(ledger.held() <= BUDGET + MIB, "{} bytes", ledger.held());
    let responses = [(); 3].map(|()| ask(&mut ledger, connections[0], Use::Response, MESSAGE, Until::Responded));
    assert_eq!(responses.map(|id| ledger.bytes(id)), [MESSAGE, MESSAGE, 0], "the first one, and the turn");
}

#[test]
fn only_call_of_a_directors_caller_does_not_wait_for_the_calls_of_other_callers() {
    let (mut ledger, connections) = ledger(1, 1);
    for _ in 0..BUDGET / MIB {
        ask(&mut ledger, connections[0], Use::Request, MIB, Until::Processed);
    }
    let answers = [false, true].map(|is_alone| {
        let id = ledger.add(connections[0], Until::Processed);
        ledger.claim(id, &MemoryClaim { is_alone, ..claim(Use::Request, MIB, 0) })
    });
    assert_eq!(answers, [Answer::Waits, Answer::Granted]);
}

#[test]
fn messages_from_the_reserve_do_not_starve_a_large_one() {
    let (mut ledger, connections) = ledger(3, 3);
    let first = ledger.add(connections[0], Until::Processed);
    ledger.set(first, claim(Use::Request, BUDGET, 0).line, BUDGET);
    let (_, waiting) = fill(&mut ledger, connections[1], Until::Processed);
    let small = ask(&mut ledger, connections[2], Use::Request, MIB, Until::Processed);
    ledger.remove(first);
    assert_eq!([small, waiting].map(|id| ledger.bytes(id)), [MIB, MESSAGE]);
}

/// A nested request, and its claim.
type Nested = (HoldingId, MemoryClaim);

fn ask_at_depth(ledger: &mut MemoryLedger<u8>, peer: ConnectionId, depth: u8, expected: Answer) -> Nested {
    let (id, claim) = (ledger.add(peer, Until::Processed), claim(Use::Request, MESSAGE, depth));
    assert_eq!(ledger.claim(id, &claim), expected, "depth {depth}");
    (id, claim)
}

fn answers_after<const N: usize>(checks: u32, ledger: &mut MemoryLedger<u8>, calls: [Nested; N]) -> [Answer; N] {
    (0..checks).for_each(|_| drop(ledger.check()));
    calls.map(|(id, claim)| ledger.claim(id, &claim))
}

const NESTED_CHECKS: u32 = STALL.checks.div_ceil(NESTED_WAIT_PART);

#[test]
fn nested_call_is_refused_when_it_has_stalled_and_its_callers_may_have_all_turns() {
    let (mut ledger, peer) = full_ledger(Use::Request, 100);
    for depth in 1..TURNS_MAX as u8 {
        ask_at_depth(&mut ledger, peer, depth, Answer::Granted);
    }
    let calls = [TURNS_MAX as u8, u8::MAX, 1].map(|depth| ask_at_depth(&mut ledger, peer, depth, Answer::Waits));
    assert_eq!(answers_after(NESTED_CHECKS, &mut ledger, calls), [Answer::Waits; 3]);
    assert_eq!(answers_after(1, &mut ledger, calls), [Answer::Refused, Answer::Refused, Answer::Waits]);
}

/// Returns a ledger that requests fill, and a connection with one response that has the turn and one that waits for it.
fn responses_in_turn() -> (MemoryLedger<u8>, ConnectionId, [HoldingId; 2]) {
    let (mut ledger, connections) = ledger(100, 100);
    for &connection in &connections {
        ask(&mut ledger, connection, Use::Request, MESSAGE, Until::Processed);
    }
    // The first response of a connection needs no turn.
    ask(&mut ledger, connections[0], Use::Response, MESSAGE, Until::Responded);
    let responses = [(); 2].map(|()| ask(&mut ledger, connections[0], Use::Response, MESSAGE, Until::Transferred));
    assert_eq!(responses.map(|id| ledger.bytes(id)), [MESSAGE, 0]);
    (ledger, connections[0], responses)
}

#[test]
fn stalled_message_loses_the_turn_that_others_wait_for() {
    let (mut ledger, _, responses) = responses_in_turn();
    check(&mut ledger, STALL.checks + 1);
    assert_eq!(revoked(&ledger, &responses), responses[..1]);
}

#[test]
fn busy_lane_keeps_a_turn_only_until_it_has_delivered_as_much() {
    let (mut ledger, connection, [first, second]) = responses_in_turn();
    let lane = ledger.add(connection, Until::Transferred);
    ledger.merge(lane, MemoryLine::new(Use::Response, Size::Small, 0), first);
    let granted = [(); 2].map(|()| {
        ledger.record_delivery(lane, MESSAGE / 2);
        ledger.bytes(second)
    });
    assert_eq!(granted, [0, MESSAGE]);
}

#[test]
fn message_that_is_set_aside_leaves_the_reserve() {
    const LIGHT_BYTES: usize = 100_000;
    let (mut ledger, light) = full_ledger(Use::Response, 100);
    let before = ledger.server.borrowed;
    let id = ask(&mut ledger, light, Use::Response, LIGHT_BYTES, Until::Transferred);
    assert_eq!(ledger.server.borrowed, before + LIGHT_BYTES);
    ledger.set(id, claim(Use::Ahead, LIGHT_BYTES, 0).line, LIGHT_BYTES);
    assert_eq!(ledger.server.borrowed, before);
}

#[test]
fn deepest_calls_wait_for_each_other_while_their_line_moves() {
    let (mut ledger, peer) = full_ledger(Use::Request, 100);
    let (first, _) = ask_at_depth(&mut ledger, peer, DEPTH_MAX, Answer::Granted);
    let calls = [(); 2].map(|()| ask_at_depth(&mut ledger, peer, DEPTH_MAX + 1, Answer::Waits));
    assert_eq!(answers_after(NESTED_CHECKS, &mut ledger, calls), [Answer::Waits; 2]);
    ledger.remove(first);
    assert_eq!(answers_after(NESTED_CHECKS, &mut ledger, calls), [Answer::Granted, Answer::Waits]);
    assert_eq!(answers_after(1, &mut ledger, calls), [Answer::Granted, Answer::Refused]);
}

/// Asks for messages until one has to wait. Returns the granted ones, and that one.
fn fill(ledger: &mut MemoryLedger<u8>, connection: ConnectionId, until: Until) -> (Vec<HoldingId>, HoldingId) {
    let mut granted = Vec::new();
    loop {
        let id = ask(ledger, connection, Use::Request, MESSAGE, until);
        if ledger.bytes(id) == 0 {
            return (granted, id);
        }
        granted.push(id);
    }
}

fn check(ledger: &mut MemoryLedger<u8>, times: u32) -> Vec<u8> {
    (0..times).flat_map(|_| ledger.check()).collect()
}

fn revoked(ledger: &MemoryLedger<u8>, ids: &[HoldingId]) -> Vec<HoldingId> {
    ids.iter().copied().filter(|id| ledger.is_revoked(*id)).collect()
}

#[test]
fn one_address_cannot_take_the_reserve_of_another() {
    let (mut ledger, connections) = ledger(250, 1);
    let other = ledger.open(PeerKey::Network(Ipv4Addr::new(10, 1, 0, 0).into()), 250);
    for &connection in connections.iter().cycle().take(2000) {
        ask(&mut ledger, connection, Use::Response, 100_000, Until::Transferred);
    }
    let granted = [connections[0], other].map(|connection| {
        let id = ask(&mut ledger, connection, Use::Response, 100_000, Until::Responded);
        ledger.bytes(id)
    });
    assert_eq!(granted, [0, 100_000]);
}

#[test]
fn a_burst_in_its_own_window_does_not_make_a_connection_excessive() {
    let (mut ledger, connections) = ledger(2, 1);
    let unread = ledger.add(connections[0], Until::Transferred);
    ledger.set(unread, claim(Use::Unread, BUDGET, 0).line, 3 * BUDGET);
    assert_eq!([0, 1].map(|index| ledger.standing(connections[index]).is_excessive()), [false, true]);
}

#[derive(Clone, Debug)]
enum Step {
    Ask { connection: usize, usage: Use, bytes: usize, depth: u8 },
    Remove(prop::sample::Index),
    Check,
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let ask = (0..6_usize, prop::sample::select(&USES[..]), 1..=MESSAGE, 0..TURNS_MAX as u8);
    let step = prop_oneof![
        6 => ask.prop_map(|(connection, usage, bytes, depth)| Step::Ask { connection, usage, bytes, depth }),
        2 => any::<prop::sample::Index>().prop_map(Step::Remove),
        1 => Just(Step::Check),
    ];
    prop::collection::vec(step, 0..300)
}

fn apply(ledger: &mut MemoryLedger<u8>, connections: &[ConnectionId], open: &mut Vec<HoldingId>, step: Step) {
    match step {
        Step::Ask { connection, usage, bytes, depth } => {
            let id = ledger.add(connections[connection], Until::Processed);
            assert_ne!(ledger.claim(id, &claim(usage, bytes, depth)), Answer::Refused);
            open.push(id);
        }
        Step::Remove(_) if open.is_empty() => {}
        Step::Remove(index) => ledger.remove(open.swap_remove(index.index(open.len()))),
        Step::Check => assert_eq!(ledger.check(), [0; 0]),
    }
}

proptest! {
    #[test]
    fn grants_add_up_and_stay_within_the_budget_the_reserve_and_the_turns(steps in steps(), addresses in 1..=6_u8) {
        let (mut ledger, connections) = ledger(6, addresses);
        let mut open = Vec::new();
        for step in steps {
            apply(&mut ledger, &connections, &mut open, step);
            prop_assert_eq!(ledger.held(), open.iter().map(|id| ledger.bytes(*id)).sum::<usize>());
            let turns: usize = ledger.turns.values().map(|turn| ledger.bytes(turn.holder)).sum();
            prop_assert!(ledger.server.borrowed <= ledger.limits.reserve());
            prop_assert!(ledger.held() <= BUDGET + BUDGET / 4 + ledger.server.borrowed + turns);
            prop_assert!(ledger.server.held_for(Use::Request) <= BUDGET + MESSAGE + turns);
            prop_assert_eq!(revoked(&ledger, &open), [], "the server's own delay is not the client's fault");
        }
    }

    #[test]
    fn every_waiter_is_served_when_the_holders_finish(steps in steps(), addresses in 1..=6_u8) {
        let (mut ledger, connections) = ledger(6, addresses);
        let mut open = Vec::new();
        steps.into_iter().for_each(|step| apply(&mut ledger, &connections, &mut open, step));
        while let Some(index) = open.iter().position(|id| ledger.bytes(*id) > 0) {
            ledger.remove(open.swap_remove(index));
        }
        prop_assert_eq!(open, []);
        prop_assert!(ledger.server == Totals::default() && ledger.turns.is_empty() && !ledger.is_short());
        connections.into_iter().for_each(|connection| ledger.close(connection));
        prop_assert!(ledger.addresses.is_empty() && ledger.address_ids.is_empty());
    }

    #[test]
    fn other_uses_never_take_the_last_memory_of_one(steps in steps(), usage in prop::sample::select(&USES[..])) {
        let (mut ledger, connections) = ledger(6, 1);
        let mut open = Vec::new();
        for step in steps.into_iter().filter(|step| !matches!(step, Step::Ask { usage: asked, .. } if *asked == usage)) {
            apply(&mut ledger, &connections, &mut open, step);
        }
        let id = ask(&mut ledger, connections[0], usage, MESSAGE, Until::Processed);
        prop_assert_eq!(ledger.bytes(id), MESSAGE);
    }
}

#[test]
fn a_greedy_connection_leaves_room_for_a_newcomer_of_its_address() {
    let (mut ledger, connections) = ledger(2, 1);
    let (granted, _) = fill(&mut ledger, connections[0], Until::Processed);
    assert_eq!(granted.len() * MESSAGE, BUDGET / 2 + MESSAGE, "its share, and the turn");
    assert!(!fill(&mut ledger, connections[1], Until::Processed).0.is_empty());
}

#[test]
fn a_waiter_with_a_higher_priority_goes_first() {
    let (mut ledger, connections) = ledger(1, 1);
    let (granted, normal) = fill(&mut ledger, connections[0], Until::Processed);
    let urgent = ledger.add(connections[0], Until::Processed);
    let rank = Precedence::Priority(Reverse(1));
    assert_eq!(ledger.claim(urgent, &MemoryClaim { rank, ..claim(Use::Request, MESSAGE, 0) }), Answer::Waits);
    ledger.remove(granted[granted.len() - 1]);
    assert_eq!([ledger.bytes(urgent), ledger.bytes(normal)], [MESSAGE, 0]);
}

#[test]
fn a_stalled_call_stays_while_nobody_waits() {
    let (mut ledger, connections) = ledger(1, 1);
    let (granted, waiting) = fill(&mut ledger, connections[0], Until::Transferred);
    ledger.remove(waiting);
    assert_eq!(check(&mut ledger, 100 * STALL.checks), [0; 0]);
    assert_eq!(revoked(&ledger, &granted), []);
}

#[test]
fn a_slow_call_stays_while_others_wait() {
    let (mut ledger, connections) = ledger(1, 1);
    let (granted, _waiting) = fill(&mut ledger, connections[0], Until::Transferred);
    for _ in 0..100 {
        granted.iter().for_each(|id| ledger.record_progress(*id, STALL.bytes));
        assert_eq!(check(&mut ledger, STALL.checks), [0; 0]);
        assert_eq!(revoked(&ledger, &granted), []);
    }
}

#[test]
fn traffic_keeps_the_messages_of_its_own_connection_and_direction() {
    let received = TransferredBytes { received: STALL.bytes, sent: STALL.bytes / 10 };
    let sent = TransferredBytes { received: received.sent, sent: received.received };
    for (traffic, kept, stalled) in
        [(received, Use::Request, Use::Response), (sent, Use::Response, Use::Request), (sent, Use::Overhead, Use::Item)]
    {
        let (mut ledger, connections) = ledger(3, 3);
        let holdings = [(0, kept), (0, stalled), (1, kept)]
            .map(|(index, usage)| ask(&mut ledger, connections[index], usage, 2 * MESSAGE, Until::Transferred));
        fill(&mut ledger, connections[2], Until::Processed);
        for _ in 0..3 {
            ledger.record_traffic(connections[0], traffic);
            check(&mut ledger, STALL.checks);
        }
        assert_eq!(ledger.bytes(holdings[0]), 2 * MESSAGE);
        assert_eq!(revoked(&ledger, &holdings), holdings[1..]);
    }
}

#[test]
fn a_shortage_cancels_the_largest_stalled_call_before_it_closes_its_connection() {
    let (mut ledger, connections) = ledger(3, 3);
    let small = ask(&mut ledger, connections[0], Use::Request, MIB, Until::Transferred);
    let large = ask(&mut ledger, connections[1], Use::Request, MESSAGE, Until::Transferred);
    fill(&mut ledger, connections[2], Until::Processed);
    assert_eq!(check(&mut ledger, STALL.checks), [0; 0]);
    assert_eq!(revoked(&ledger, &[small, large]), []);
    assert_eq!(check(&mut ledger, 1 + RELEASE_CHECKS), [0; 0]);
    assert_eq!(revoked(&ledger, &[small, large]), [large]);
    assert_eq!(check(&mut ledger, STALL.checks), [1], "its owner has not released it");
}

#[test]
fn traffic_does_not_keep_a_wrong_guess() {
    let (mut ledger, connections) = ledger(1, 1);
    let (granted, _waiting) = fill(&mut ledger, connections[0], Until::Responded);
    for _ in 0..=GUESS_CHECKS {
        ledger.record_traffic(connections[0], TransferredBytes { received: STALL.bytes, sent: STALL.bytes });
        check(&mut ledger, 1);
    }
    assert_eq!(revoked(&ledger, &granted), granted);
}

#[test]
fn a_wrong_guess_is_revoked_soon_and_never_closes_a_connection() {
    let (mut ledger, connections) = ledger(1, 1);
    let (granted, _waiting) = fill(&mut ledger, connections[0], Until::Responded);
    check(&mut ledger, GUESS_CHECKS + 1);
    assert_eq!(revoked(&ledger, &granted), granted);
    assert_eq!(check(&mut ledger, 100), [0; 0]);
}
