//! Attacks by a hostile member, which has the cluster key and sends arbitrary packets.

use std::{collections::VecDeque, net::SocketAddr, time::Duration};

use super::{
    Core, CoreConfig, Known, Observation, Observed, Outgoing, Protocol, Simulation, Start, address_of, core::sign,
    node_id,
};
use rpcnet_membership::{
    __wire::{Claim, Message, PacketWriter, Section, Status},
    IPV4_UDP_HEADER_BYTES, Identity, MemberState, NodeIdHash, NodeSecrets, Record, Settings, Tags, Time,
};

/// A node that can also send forged packets.
struct Member {
    core: Core,
    forged: VecDeque<Outgoing>,
}

impl Protocol for Member {
    type Config = CoreConfig;

    const OVERHEAD_BYTES: usize = IPV4_UDP_HEADER_BYTES;

    fn spawn(config: &CoreConfig, start: &Start<'_>) -> Self {
        Self { core: Core::spawn(config, start), forged: VecDeque::new() }
    }

    fn handle_packet(&mut self, now: Time, from: usize, payload: &[u8]) {
        self.core.handle_packet(now, from, payload);
    }

    fn handle_timeout(&mut self, now: Time) {
        self.core.handle_timeout(now);
    }

    fn poll_timeout(&self) -> Option<Time> {
        self.core.poll_timeout()
    }

    fn poll_outgoing(&mut self) -> Option<Outgoing> {
        self.forged.pop_front().or_else(|| self.core.poll_outgoing())
    }

    fn poll_observation(&mut self) -> Option<Observation> {
        self.core.poll_observation()
    }

    fn handle_bulk_request(&mut self, now: Time, payload: &[u8]) -> Option<Vec<u8>> {
        self.core.handle_bulk_request(now, payload)
    }

    fn handle_bulk_answer(&mut self, now: Time, id: u64, answer: Option<&[u8]>) {
        self.core.handle_bulk_answer(now, id, answer);
    }

    fn members(&self) -> Vec<usize> {
        self.core.members()
    }
}

/// A function that creates the payloads that the hostile node sends to every other node every 50 ms.
type Attack<'a> = &'a mut dyn FnMut(&Simulation<Member>) -> Vec<Vec<u8>>;

fn cluster(config: CoreConfig) -> Simulation<Member> {
    let mut simulation = Simulation::<Member>::with_members(config, NODES, 1);
    simulation.run_for(Duration::from_secs(5));
    simulation.observed.clear();
    simulation
}

fn honest(simulation: &Simulation<Member>) -> Vec<usize> {
    simulation.running().filter(|node| *node != HOSTILE).collect()
}

/// Runs an attack. Panics if an honest node has a wrong address for any node, or does not see another honest node for
/// more than 2 s.
fn attack(simulation: &mut Simulation<Member>, duration: Duration, forge: Attack<'_>) {
    let mut overruled = [0; NODES + 1];
    for _ in 0..duration.as_millis() / STEP.as_millis() {
        let payloads = forge(simulation);
        for to in honest(simulation) {
            let forged = payloads.iter().map(|payload| Outgoing::Packet { to, payload: payload.clone() });
            simulation.with(HOSTILE, |node, _| node.forged.extend(forged));
        }
        simulation.run_for(STEP);
        let honest = honest(simulation);
        honest.iter().for_each(|by| assert_no_address_is_hijacked(simulation, *by));
        for node in &honest {
            let is_right = honest.iter().filter(|by| *by != node).all(|by| sees(simulation, *by, *node));
            overruled[*node] = if is_right { 0 } else { overruled[*node] + 1 };
            assert!(
                STEP * overruled[*node] <= Duration::from_secs(2),
                "node {node} is missing at {}",
                simulation.now()
            );
        }
    }
}

/// Returns whether node `by` sees the current process of `node` as a live member. Returns `false` if `by` sees a
/// different process of `node`, because clients of `by` would then close their connections to `node`.
fn sees(simulation: &Simulation<Member>, by: usize, node: usize) -> bool {
    let Some((by, node)) = simulation.node(by).zip(simulation.node(node)) else { return false };
    let own = node.core.0.local();
    by.core
        .0
        .other_node(&own.id)
        .is_some_and(|member| member.state.is_member() && member.record.run_id() == own.run_id())
}

/// Panics if the view of node `by` contains a wrong address. Clients of node `by` would send calls to this address.
fn assert_no_address_is_hijacked(simulation: &Simulation<Member>, by: usize) {
    for member in simulation.node(by).into_iter().flat_map(|node| node.core.0.other_members()) {
        if let Some(node) = (0..=NODES).find(|node| node_id(*node) == member.record.id) {
            let addresses = (member.record.gossip_address, member.record.rpc_address);
            assert_eq!(addresses, (address_of(node), address_of(node)), "node {by} has a wrong address for {node}");
        }
    }
}

/// Runs an attack on a cluster in which one node crashes and restarts, and another one joins.
fn withstands(forge: Attack<'_>) {
    cluster_withstands(CoreConfig::new(Settings::default(), Tags::default(), NODES), forge);
}

fn cluster_withstands(config: CoreConfig, forge: Attack<'_>) {
    let mut simulation = cluster(config);
    attack(&mut simulation, Duration::from_secs(20), forge);
    let is_honest = |node: usize| node < HOSTILE;
    let lost =
        |seen: &&Observed| matches!(seen.what, Observation::Failed(node) | Observation::Left(node) if is_honest(node));
    assert_eq!(
        simulation.observed.iter().filter(lost).collect::<Vec<_>>(),
        Vec::<&Observed>::new(),
        "no honest node is lost"
    );

    simulation.crash(3);
    let crashed = simulation.now();
    attack(&mut simulation, Duration::from_secs(7), forge);
    for by in honest(&simulation) {
        let is_detected = |seen: &&Observed| seen.by == by && seen.what == Observation::Failed(3);
        let detected = simulation.observed.iter().find(is_detected).map(|seen| seen.at - crashed);
        assert!(detected.is_some_and(|after| after <= DETECTED_WITHIN), "node {by}: detected after {detected:?} us");
        let state = simulation.node(by).and_then(|by| Some(by.core.0.other_node(&node_id(3))?.state));
        assert_eq!(state, Some(MemberState::Failed), "node {by} must still see node 3 as failed");
    }

    // All honest nodes must see both started nodes as members within 2 s.
    simulation.start(3, Known::Seeds(&[0, 1]));
    simulation.start(NODES, Known::Seeds(&[1, 2]));
    attack(&mut simulation, Duration::from_secs(10), forge);
    for by in honest(&simulation) {
        let members = simulation.node(by).map(|node| node.members().len());
        assert_eq!(members, Some(NODES), "node {by} must see exactly the honest members");
    }
}

fn record_of(simulation: &Simulation<Member>, node: usize) -> Option<Record> {
    simulation.node(node).map(|node| Record::clone(node.core.0.local()))
}

fn key_of(node: usize) -> NodeIdHash {
    node_id(node).to_hash()
}

fn payload(sender: usize, generation: u64, claims: impl IntoIterator<Item = Claim>) -> Vec<u8> {
    let mut writer = PacketWriter::new(key_of(sender), generation, Message::Gossip, PAYLOAD_BYTES);
    claims.into_iter().for_each(|claim| assert!(writer.add(&Section::Claim(claim)), "it fits"));
    writer.finish()
}

/// Returns a payload of the hostile node for each claim. A receiver uses only one claim about each node from a packet.
fn separately(claims: impl IntoIterator<Item = Claim>) -> Vec<Vec<u8>> {
    claims.into_iter().map(|claim| payload(HOSTILE, GENERATION, [claim])).collect()
}

fn with_record(record: Record) -> Claim {
    let status = Status { generation: record.generation, incarnation: 0, state: MemberState::Alive };
    let mut claim = Claim::bare(record.id.to_hash(), status, record.version);
    claim.record = Some(record);
    claim
}

/// Returns a record that is signed with the hostile node's key.
fn forged_record(name: usize, gossip_address: SocketAddr, generation: u64) -> Record {
    forged_record_with(NodeSecrets::new([66; 32]), name, gossip_address, generation)
}

fn forged_record_with(secrets: NodeSecrets, name: usize, gossip_address: SocketAddr, generation: u64) -> Record {
    let (id, rpc_address, tags) = (node_id(name), address_of(HOSTILE), Tags::default());
    sign(Identity { id, gossip_address, rpc_address, generation, tags, secrets })
}

#[test]
fn a_hostile_member_cannot_make_others_leave() {
    withstands(&mut |simulation| {
        let records = (0..=NODES).filter(|node| *node != HOSTILE).filter_map(|node| record_of(simulation, node));
        let claims = records.flat_map(|record| {
            let left = |incarnation| {
                let status = Status { generation: record.generation, incarnation, state: MemberState::Left };
                Claim::bare(record.id.to_hash(), status, record.version)
            };
            [left(0), left(1 << 20)]
        });
        separately(claims)
    });
}

#[test]
fn a_hostile_member_cannot_declare_others_failed() {
    withstands(&mut |simulation| {
        let views = (0..=NODES).filter(|node| *node != HOSTILE).filter_map(|node| simulation.node(node));
        let claims = views.map(|node| {
            let (record, incarnation) = (node.core.0.local(), node.core.0.incarnation());
            let status = Status { generation: record.generation, incarnation, state: MemberState::Failed };
            Claim::bare(record.id.to_hash(), status, record.version)
        });
        vec![payload(HOSTILE, GENERATION, claims)]
    });
}

#[test]
fn a_hostile_member_cannot_take_over_addresses() {
    withstands(&mut |simulation| {
        let mut payloads = Vec::new();
        // Attacks only nodes that have not restarted, because without an identity key, the name of a failed node is
        // free until the node has rejoined.
        let records = (0..HOSTILE).filter_map(|node| Some((node, record_of(simulation, node)?)));
        for (node, own) in records.filter(|(_, own)| own.generation == GENERATION) {
            let (here, there) = (address_of(HOSTILE), address_of(node));
            let mut changed = own.clone();
            (changed.rpc_address, changed.version) = (here, own.version + 1);
            let same_run = forged_record(node, there, own.generation);
            let later_there = forged_record(node, there, own.generation + 1);
            let later_here = forged_record(node, here, own.generation + 1);
            let claims = [changed, same_run, later_there, later_here.clone()].map(with_record);
            payloads.extend(separately(claims));
            // The hostile node also answers under the other node's name.
            payloads.push(payload(node, later_here.generation, [with_record(later_here)]));
        }
        payloads
    });
}

#[test]
fn a_hostile_member_cannot_take_the_names_of_nodes_with_identity_keys() {
    let config = CoreConfig::new(Settings::default(), Tags::default(), NODES).with_identity_keys();
    let here = address_of(HOSTILE);
    let secrets = NodeSecrets::new([66; 32]);
    let payloads: Vec<_> = (0..HOSTILE)
        .flat_map(|node| [secrets.clone(), secrets.clone().with_identity_key([66; 32])].map(|secrets| (node, secrets)))
        .map(|(node, secrets)| {
            let later = forged_record_with(secrets, node, here, GENERATION + 1_000_000);
            payload(node, later.generation, [with_record(later)])
        })
        .collect();
    cluster_withstands(config, &mut |_| payloads.clone());
}

#[test]
fn a_hostile_member_cannot_fake_restarts_of_others() {
    withstands(&mut |simulation| {
        let records =
            (0..=NODES).filter(|node| *node != HOSTILE).filter_map(|node| Some((node, record_of(simulation, node)?)));
        let former_runs = records.map(|(node, own)| {
            let mut claim = with_record(forged_record(node, address_of(HOSTILE), own.generation));
            claim.status.state = MemberState::Failed;
            payload(HOSTILE, GENERATION, [claim])
        });
        former_runs.collect()
    });
}

#[test]
fn a_hostile_member_cannot_lock_out_nodes_by_claiming_future_generations() {
    let announce = |node: usize, years: u64| {
        let generation = GENERATION + years * 365 * 24 * 3_600_000;
        let status = |state| Status { generation, incarnation: 0, state };
        let states = [MemberState::Alive, MemberState::Failed, MemberState::Left];
        let bare = states.map(|state| Claim::bare(key_of(node), status(state), 1));
        let there = with_record(forged_record(node, address_of(node), generation));
        let here = with_record(forged_record(node, address_of(HOSTILE), generation));
        let mut failed_here = here.clone();
        failed_here.status = status(MemberState::Failed);
        separately(bare.into_iter().chain([there, failed_here]))
    };
    let nodes = (0..=NODES).filter(|node| *node != HOSTILE);
    let payloads: Vec<_> = nodes.flat_map(|node| [34, 35, 100].map(|years| announce(node, years))).flatten().collect();
    withstands(&mut |_| payloads.clone());
}

#[test]
fn a_hostile_member_cannot_invent_members() {
    let mut numbers = 100_000..;
    let mut invent = |at: Option<usize>| {
        let number = numbers.next().unwrap_or_default();
        (number, with_record(forged_record(number, address_of(at.unwrap_or(number)), GENERATION)))
    };
    withstands(&mut |_| {
        // One invented member answers, since it has the hostile node's address. The others do not exist.
        let (number, claim) = invent(Some(HOSTILE));
        let mut payloads = vec![payload(number, GENERATION, [claim])];
        for _ in 0..INVENTED_IN_A_STEP / 5 {
            let claims: Vec<_> = (0..5).map(|_| invent(None).1).collect();
            payloads.push(payload(HOSTILE, GENERATION, claims));
        }
        payloads
    });
}

const NODES: usize = 8;
const HOSTILE: usize = 7;
const STEP: Duration = Duration::from_millis(50);
/// The time in microseconds within which all nodes must detect a crash. Without an attack, this takes 4.2 s.
const DETECTED_WITHIN: u64 = 5_000_000;
const GENERATION: u64 = 1_790_000_000_000;
const PAYLOAD_BYTES: usize = 1132;
/// The number of members that are invented every 50 ms: 66,000 in 37 s.
const INVENTED_IN_A_STEP: usize = 90;
