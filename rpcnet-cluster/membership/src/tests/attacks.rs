//! Tests of attacks by a cluster member. It has the cluster key, but not the private keys of other nodes.
//!
//! The attacked nodes are complete: each has an authenticator and a state machine.

use std::{
    collections::VecDeque,
    sync::atomic::{AtomicUsize, Ordering},
    time::Duration,
};

use super::{
    super::{
        __fuzzing::forge,
        datagram::{Authenticator, BootId, ClusterKey, Keyring, Opened},
        roster::Member,
        wire::Bulk,
    },
    *,
};

/// A datagram in transit.
#[derive(Clone)]
struct Datagram {
    from: SocketAddr,
    to: SocketAddr,
    bytes: Vec<u8>,
}

/// A node with its authenticator.
struct Peer {
    core: Membership,
    authenticator: Authenticator,
    seen: Vec<Event>,
}

/// Returns the hostile member's reply to a packet, or `None` to let its state machine handle the packet.
type Interceptor = fn(&Packet) -> Option<Vec<u8>>;

/// A network of nodes, and a hostile member whose packets are chosen by the test.
struct Network {
    now: Time,
    peers: Vec<Peer>,
    wire: VecDeque<Datagram>,
    /// The last datagram from each node. The hostile member has seen all of them.
    captured: BTreeMap<SocketAddr, Datagram>,
    /// The address of the hostile member, and the function that handles some packets in place of its state machine.
    intercepted: Option<(SocketAddr, Interceptor)>,
    /// Nodes that cannot exchange datagrams with the others.
    cut_off: Vec<SocketAddr>,
}

impl Network {
    /// Creates a cluster of `count` nodes on different hosts.
    fn new(count: u8) -> Self {
        let mut network = Self {
            now: Time::ZERO + Duration::from_secs(100),
            peers: Vec::new(),
            wire: VecDeque::new(),
            captured: BTreeMap::new(),
            intercepted: None,
            cut_off: Vec::new(),
        };
        for number in 1..=count {
            network.start(number);
        }
        network.run(Duration::from_secs(5));
        assert!(network.peers.iter().all(|peer| peer.core.member_count() == usize::from(count)));
        network.peers.iter_mut().for_each(|peer| peer.seen.clear());
        network
    }

    fn start(&mut self, number: u8) {
        let mut peer = peer(number, host(number), self.now);
        peer.core.join(self.now, vec![host(1)]);
        self.peers.push(peer);
    }

    fn run(&mut self, duration: Duration) {
        self.run_with(duration, |_| ());
    }

    /// Advances the time in steps of ten milliseconds, and calls `attack` after each step.
    fn run_with(&mut self, duration: Duration, mut attack: impl FnMut(&mut Self)) {
        for _ in 0..duration.as_millis() / 10 {
            self.now = self.now + Duration::from_millis(10);
            let now = self.now;
            self.peers.iter_mut().for_each(|peer| peer.core.handle_timeout(now));
            self.exchange();
            attack(self);
            self.exchange();
        }
    }

    fn exchange(&mut self) {
        loop {
            for index in 0..self.peers.len() {
                self.collect(index);
            }
            let Some(datagram) = self.wire.pop_front() else { return };
            self.deliver(datagram);
        }
    }

    fn collect(&mut self, index: usize) {
        let peer = &mut self.peers[index];
        let from = peer.core.local().gossip_address;
        while let Some(transmit) = peer.core.poll_transmit() {
            let mut bytes = Vec::new();
            peer.authenticator.seal(self.now, transmit.to, &transmit.plaintext, &mut bytes).expect("it fits");
            self.wire.push_back(Datagram { from, to: transmit.to, bytes });
        }
        peer.seen.extend(std::iter::from_fn(|| peer.core.poll_event()));
        while let Some(bulk) = self.peers[index].core.poll_bulk() {
            let to = self.peers.iter_mut().find(|peer| peer.core.local().id == bulk.to.id);
            match to.and_then(|peer| peer.core.handle_bulk_request(self.now, &bulk.payload)) {
                Some(answer) => self.peers[index].core.handle_bulk_response(self.now, bulk.id, &answer),
                None => self.peers[index].core.handle_bulk_failure(self.now, bulk.id),
            }
        }
    }

    fn deliver(&mut self, datagram: Datagram) {
        let Datagram { from, to, mut bytes } = datagram.clone();
        self.captured.insert(from, datagram);
        if self.cut_off.contains(&from) != self.cut_off.contains(&to) {
            return;
        }
        let Some(peer) = self.peers.iter_mut().find(|peer| peer.core.local().gossip_address == to) else { return };
        match peer.authenticator.open(self.now, from, &mut bytes) {
            Opened::Payload(payload) => {
                let hook = self.intercepted.filter(|(hostile, _)| *hostile == to).map(|(_, hook)| hook);
                let answer = hook.zip(Packet::decode(payload).ok()).and_then(|(hook, packet)| hook(&packet));
                let Some(answer) = answer else { return peer.core.handle_packet(self.now, from, payload) };
                peer.authenticator.seal(self.now, from, &answer, &mut bytes).expect("it fits");
                self.wire.push_back(Datagram { from: to, to: from, bytes });
            }
            Opened::Send(receiver, bytes) => self.wire.push_back(Datagram { from: to, to: receiver, bytes }),
            Opened::Nothing => {}
        }
    }

    /// Sends a payload from the node `from`, bypassing its state machine.
    fn forge(&mut self, from: usize, to: SocketAddr, payload: &[u8]) {
        let peer = &mut self.peers[from];
        let mut bytes = Vec::new();
        peer.authenticator.seal(self.now, to, payload, &mut bytes).expect("it fits");
        self.wire.push_back(Datagram { from: peer.core.local().gossip_address, to, bytes });
    }

    /// Returns the failures and suspicions that the nodes have reported.
    fn troubles(&self) -> Vec<&Event> {
        let is_trouble = |event: &&Event| matches!(event, Event::NodeFailed(_) | Event::NodeSuspect { .. });
        self.peers.iter().flat_map(|peer| &peer.seen).filter(is_trouble).collect()
    }

    fn state_at(&self, by: usize, number: u8) -> Option<MemberState> {
        self.peers[by].core.other_node(&id(number)).map(|member| member.state)
    }
}

fn peer(number: u8, address: SocketAddr, now: Time) -> Peer {
    let identity = Identity {
        id: id(number),
        gossip_address: address,
        rpc_address: address,
        generation: GENERATION,
        tags: Tags::default(),
        secrets: NodeSecrets::new([number; 32]),
    };
    let core = Membership::new(Settings::default(), identity, number.into(), now).expect("the defaults are valid");
    let authenticator = Authenticator::new(ring(), BootId::from_bytes([number; 8]), &[number; 32], WINDOWS);
    Peer { core, authenticator, seen: Vec::new() }
}

fn id(number: u8) -> NodeId {
    NodeId::new(&format!("n{number}")).expect("short")
}

fn host(number: u8) -> SocketAddr {
    ([10, 0, 0, number], 7947).into()
}

fn ring() -> Keyring {
    Keyring::new(ClusterKey::from_bytes([7; 32]))
}

fn payload(sender: u8, message: Message, sections: &[Section]) -> Vec<u8> {
    let mut writer = PacketWriter::new(id(sender).to_hash(), GENERATION, message, 1132);
    sections.iter().for_each(|section| assert!(writer.add(section), "it fits"));
    writer.finish()
}

/// Forges a datagram that claims to come from the sender of `captured`.
fn in_the_name_of(captured: &[u8], kind: u8, counter: u64, body: &[u8], receiver: &[u8]) -> Vec<u8> {
    forge(&ring(), *captured[3..].first_chunk().expect("a head"), kind, counter, body, receiver)
}

#[test]
fn a_forged_counter_does_not_silence_a_node() {
    let mut network = Network::new(4);
    let victim = network.captured[&host(2)].bytes.clone();
    for (port, kind) in [(1, HELLO), (2, DATA)] {
        let bytes = in_the_name_of(&victim, kind, (1 << 40) - 1, &[0; 60], &[]);
        for to in [1, 3, 4].map(host) {
            // Send the datagram from the hostile member's own address, and from the victim's address, because some
            // networks do not prevent that.
            for from in [SocketAddr::new(host(4).ip(), port), host(2)] {
                network.wire.push_back(Datagram { from, to, bytes: bytes.clone() });
            }
        }
    }
    network.run(Duration::from_secs(10));
    assert_eq!(network.troubles(), Vec::<&Event>::new());
}

#[test]
fn forged_challenges_do_not_replace_tickets() {
    let mut network = Network::new(4);
    network.run_with(Duration::from_secs(10), |network| {
        let victim = network.captured[&host(2)].bytes.clone();
        let hostile = network.captured[&host(4)].bytes.clone();
        let body = [&[9; 12], &victim[11..16]].concat();
        let bytes = in_the_name_of(&hostile, CHALLENGE, 1 << 30, &body, &victim[3..11]);
        network.wire.push_back(Datagram { from: host(4), to: host(2), bytes });
    });
    assert_eq!(network.troubles(), Vec::<&Event>::new());
    assert_eq!(network.peers[1].authenticator.counters().challenges_received, 3, "one from each other node");
}

#[test]
fn one_host_cannot_use_up_the_replay_windows() {
    let mut network = Network::new(4);
    let mut hostile: Vec<_> = (0..2 * WINDOWS as u16)
        .map(|port| {
            let boot = BootId::from_bytes(u64::from(port).to_be_bytes());
            let address = SocketAddr::new(host(4).ip(), port + 1);
            (address, Authenticator::new(ring(), boot, &[4; 32], 10))
        })
        .collect();
    let gossip = payload(4, Message::Gossip, &[]);
    for _ in 0..8 {
        // Each hostile sender renews its ticket before the ticket expires.
        for (from, authenticator) in &mut hostile {
            let now = network.now;
            let mut bytes = Vec::new();
            authenticator.seal(now, host(1), &gossip, &mut bytes).expect("it fits");
            for _ in 0..2 {
                let Opened::Send(_, mut challenge) = network.peers[0].authenticator.open(now, *from, &mut bytes) else {
                    break;
                };
                let Opened::Send(_, answer) = authenticator.open(now, host(1), &mut challenge) else { break };
                bytes = answer;
            }
        }
        network.run(Duration::from_secs(15));
    }
    assert!(network.peers[0].authenticator.counters().overflowed > 0);
    assert_eq!(network.troubles(), Vec::<&Event>::new());
    network.start(5);
    network.run(Duration::from_secs(3));
    assert_eq!(network.state_at(0, 5), Some(MemberState::Alive));
}

#[test]
fn helpers_cannot_answer_for_a_dead_node() {
    let mut network = Network::new(5);
    network.intercepted = Some((host(5), |packet| match packet.message {
        Message::Request { number, .. } => {
            let signature = Signer::new(&NodeSecrets::new([5; 32])).sign(&signing::answer_message(number));
            Some(payload(5, Message::Relayed { number, signature }, &[]))
        }
        _ => None,
    }));
    network.peers.remove(1);
    network.run(Duration::from_secs(8));
    for by in 0..3 {
        assert_eq!(network.state_at(by, 2), Some(MemberState::Failed), "in the view of node {by}");
    }
}

#[test]
fn a_member_at_the_address_of_a_dead_node_cannot_answer_for_it() {
    static PINGS: AtomicUsize = AtomicUsize::new(0);
    let mut network = Network::new(5);
    network.peers[1] = peer(9, host(2), network.now);
    network.intercepted = Some((host(2), |packet| {
        let Message::Ping { nonce, digest } = packet.message else { return Some(payload(2, Message::Gossip, &[])) };
        PINGS.fetch_add(1, Ordering::Relaxed);
        Some(payload(2, Message::Ack { nonce, digest }, &[]))
    }));
    network.run(Duration::from_secs(40));
    for by in [0, 2, 3, 4] {
        assert_eq!(network.state_at(by, 2), Some(MemberState::Failed), "in the view of node {by}");
    }
    // The others still ping the dead node's address, but the hostile member's replies do not make them ping more often.
    PINGS.store(0, Ordering::Relaxed);
    network.run(Duration::from_secs(30));
    assert!((1..100).contains(&PINGS.load(Ordering::Relaxed)), "{} pings", PINGS.load(Ordering::Relaxed));
}

#[test]
fn one_host_cannot_fill_the_member_table() {
    let settings = Settings { max_members: 100, ..Settings::default() };
    let mut node = Membership { settings, ..node("a", 1, GENERATION) };
    for port in 1..=200 {
        let mut hostile = super::node(&format!("h{port}"), port, GENERATION);
        move_to(&mut hostile, ([10, 0, 0, 4], port).into());
        introduce(Time::ZERO, &hostile, &mut node);
    }
    for number in 5..25 {
        introduce(Time::ZERO, &peer(number, host(number), Time::ZERO).core, &mut node);
        assert!(node.other_node(&id(number)).is_some(), "{number}");
    }
}

#[test]
fn invented_nodes_cannot_be_used_to_flood_an_address() {
    let victim = node("victim", 666, GENERATION);
    let mut node = node("a", 1, GENERATION);
    for number in 0..1000 {
        let id = NodeId::new(&format!("invented-{number}")).expect("short");
        node.introduce_soon(Time::ZERO, &Record { id, ..Record::clone(victim.local()) }, true);
    }
    let mut sent = 0;
    for step in 0..300 {
        node.handle_timeout(Time::ZERO + Duration::from_millis(10) * step);
        sent += std::iter::from_fn(|| node.poll_transmit()).filter(|transmit| transmit.to == address(666)).count();
    }
    assert_eq!(sent, 3, "one introduction, which is repeated twice");
}

#[test]
fn a_member_that_mentions_many_nodes_does_not_keep_this_node_from_asking_others() {
    let mut network = Network::new(3);
    let mut now = network.now;
    let node = &mut network.peers[0].core;
    let mut mention = |by: u8, numbers: std::ops::Range<u32>| {
        let claims = numbers.map(|number| claim(&format!("x{number}"), GENERATION, 0, MemberState::Alive));
        let sections: Vec<_> = claims.map(Section::Claim).collect();
        node.handle_packet(now, host(by), &payload(by, Message::Gossip, &sections));
    };
    (0..1000).step_by(40).for_each(|first| mention(3, first..first + 40));
    mention(2, 2000..2001);
    let mut asked = Vec::new();
    for _ in 0..100 {
        now = now + Duration::from_millis(10);
        node.handle_timeout(now);
        while let Some(request) = node.poll_bulk() {
            asked.push(request.to.id.clone());
            node.handle_bulk_failure(now, request.id);
        }
    }
    asked.sort();
    assert_eq!(asked, [id(2), id(3)]);
}

#[test]
fn a_member_that_does_not_answer_requests_cannot_stop_repair() {
    let mut network = Network::new(4);
    let mut now = network.now;
    let node = &mut network.peers[0].core;
    let invented = Section::Claim(claim("x", GENERATION, 0, MemberState::Alive));
    node.handle_packet(now, host(4), &payload(4, Message::Gossip, &[invented]));
    now = now + Duration::from_millis(400);
    node.handle_timeout(now);
    assert_eq!(node.poll_bulk().map(|request| request.to.id.clone()), Some(id(4)));
    // While this request is pending, the hostile member is always the first to report a difference.
    let ping = payload(4, Message::Ping { nonce: 1, digest: 7 }, &[]);
    let mut asked = Vec::new();
    for _ in 0..100 {
        now = now + Duration::from_secs(7);
        node.handle_packet(now, host(4), &ping);
        while let Some(request) = node.poll_bulk() {
            asked.push(request.to.id.clone());
            node.handle_bulk_failure(now, request.id);
        }
    }
    assert_eq!(asked.len(), 100, "the pending request does not prevent others");
    assert!([2, 3].iter().all(|number| asked.contains(&id(*number))), "{asked:?}");
}

#[test]
fn a_joining_node_queries_its_seed_despite_a_hostile_member() {
    let now = Time::ZERO;
    let [mut seed, mut hostile, mut joining] = [1, 2, 3].map(|number| peer(number, host(number), now).core);
    joining.join(now, vec![host(1)]);
    // The hostile member joins through the joining node, and makes it compare their views.
    hostile.join(now, vec![host(3)]);
    deliver(now, &mut hostile, &mut joining);
    joining.handle_packet(now, host(2), &payload(2, Message::Ping { nonce: 1, digest: 7 }, &[]));
    assert_eq!(joining.poll_bulk().map(|request| request.to.id.clone()), Some(id(2)));
    deliver(now, &mut joining, &mut seed);
    deliver(now, &mut seed, &mut joining);
    assert_eq!(joining.poll_bulk().map(|request| request.to.id.clone()), Some(id(1)));
}

#[test]
fn a_node_contacts_its_seeds_even_if_a_hostile_member_has_joined_it_before() {
    let now = Time::ZERO;
    for is_unresolved in [false, true] {
        let mut joining = node("new", 1, GENERATION);
        let mut hostile = node("h", 2, GENERATION);
        if is_unresolved {
            // The names of the seeds had no addresses at first.
            joining.join(now, Vec::new());
        }
        hostile.join(now, vec![address(1)]);
        deliver(now, &mut hostile, &mut joining);
        assert!(joining.is_joined());
        joining.set_seeds(now, vec![address(3)]);
        joining.handle_timeout(now);
        let mut sent = std::iter::from_fn(|| joining.poll_transmit());
        assert!(sent.any(|transmit| transmit.to == address(3)), "unresolved: {is_unresolved}");
    }
}

#[test]
fn a_hostile_node_cannot_keep_the_name_of_a_seed() {
    let now = Time::ZERO;
    let mut seed = node("seed", 1, GENERATION);
    let mut joining = node("new", 2, GENERATION);
    joining.join(now, vec![address(1)]);
    introduce(now, &node("seed", 3, GENERATION + 1), &mut joining);
    deliver(now, &mut joining, &mut seed);
    deliver(now, &mut seed, &mut joining);
    assert_eq!(joining.poll_bulk().map(|request| request.to.gossip_address), Some(address(1)));
}

/// A member that can forge reports of closed ports could otherwise take the name of a node that pauses for a moment.
#[test]
fn the_port_of_a_node_is_checked_only_for_namesakes_on_its_host() {
    let near = address(3);
    let far = SocketAddr::from(([10, 0, 0, 4], 3));
    for addresses in [[near, far], [far, near]] {
        let (now, mut nodes) = pair();
        for from in addresses {
            let mut namesake = node("b", 3, GENERATION + 1);
            move_to(&mut namesake, from);
            introduce(now, &namesake, &mut nodes[0]);
            assert_eq!(nodes[0].poll_closed_port_check(), (from == near).then_some(address(2)), "{from}");
        }
    }
}

#[test]
fn a_namesake_causes_only_one_port_check_at_a_time() {
    let (now, mut nodes) = pair();
    let namesake = node("b", 3, GENERATION + 1);
    let mut requested = 0;
    for _ in 0..20 {
        for _ in 0..2 {
            introduce(now, &namesake, &mut nodes[0]);
            requested += std::iter::from_fn(|| nodes[0].poll_closed_port_check()).count();
        }
        // The owner of the name answers, so the next packet of the namesake starts another check of the owner.
        exchange(now, &mut nodes, |_, to| to);
        nodes[0].handle_timeout(now);
    }
    assert_eq!(requested, 1);
}

/// The new node can then prove that it is on the same host as the owner of the name.
#[test]
fn a_namesake_that_a_member_mentions_is_contacted() {
    let (now, mut nodes) = pair();
    let namesake = node("b", 3, GENERATION + 1);
    nodes[0].handle_packet(now, address(9), &packet_of("x", vec![namesake.own_claim(true)]));
    assert_eq!(nodes[0].poll_closed_port_check(), None);
    nodes[0].handle_timeout(now);
    let mut sent = std::iter::from_fn(|| nodes[0].poll_transmit());
    assert!(sent.any(|transmit| transmit.to == address(3)));
}

/// Delivers the packets from one node to another, and drops its packets to other nodes.
fn deliver(now: Time, from: &mut Membership, to: &mut Membership) {
    let source = from.local().gossip_address;
    let destination = to.local().gossip_address;
    while let Some(transmit) = from.poll_transmit() {
        if transmit.to == destination {
            to.handle_packet(now, source, &transmit.plaintext);
        }
    }
}

#[test]
fn only_one_member_is_asked_for_the_record_of_a_crashed_node() {
    let mut network = Network::new(5);
    let mut now = network.now;
    let node = &mut network.peers[0].core;
    let crashed = super::node("x", 9, GENERATION);
    for by in 2..=5 {
        let mention = Section::Claim(crashed.own_claim(false));
        node.handle_packet(now, host(by), &payload(by, Message::Gossip, &[mention]));
    }
    let response = Bulk::Claims { buckets: Vec::new(), claims: vec![crashed.own_claim(true)] }.encode();
    let mut requests = 0;
    for _ in 0..300 {
        now = now + Duration::from_millis(10);
        node.handle_timeout(now);
        while let Some(request) = node.poll_bulk() {
            requests += 1;
            node.handle_bulk_response(now, request.id, &response);
        }
    }
    assert_eq!(requests, 1);
}

#[test]
fn many_new_nodes_do_not_displace_others_from_a_snapshot() {
    let mut seed = node("seed", 1, GENERATION);
    let tags = Tags::default().with("small", &"x".repeat(490)).expect("it fits");
    let mut add = |name: &str, joined: u64, state: MemberState| {
        let id = NodeId::new(name).expect("short");
        let record = Record { id, tags: tags.clone(), ..Record::clone(seed.local()) };
        let joined = Time::ZERO + Duration::from_secs(joined);
        seed.roster.insert(Member { state, ..Member::new(joined, record.into()) });
    };
    (0..8000).for_each(|number| add(&format!("h{number}"), 2, MemberState::Alive));
    add("old", 1, MemberState::Alive);
    add("departed", 1, MemberState::Left);
    let request = Bulk::Snapshot { claims: Vec::new() }.encode();
    let response = seed.handle_bulk_request(Time::ZERO, &request).expect("it is a member");
    assert!(response.len() < 4 * 1024 * 1024, "{}", response.len());
    let Ok(Bulk::Claims { claims, .. }) = Bulk::decode(&response) else { panic!("a snapshot") };
    for name in ["seed", "old", "departed"] {
        let key = NodeId::new(name).expect("short").to_hash();
        assert!(claims.iter().any(|claim| claim.key == key), "{name}");
    }
}

#[test]
fn large_tags_do_not_make_a_snapshot_too_large() {
    let mut seed = node("seed", 1, GENERATION);
    let tags = Tags::default().with("large", &"x".repeat(8000)).expect("it fits");
    for number in 0..1200 {
        let id = NodeId::new(&format!("n{number}")).expect("short");
        let record = Record { id, tags: tags.clone(), ..Record::clone(seed.local()) };
        let state = if number % 2 == 0 { MemberState::Alive } else { MemberState::Left };
        seed.roster.insert(Member { state, ..Member::new(Time::ZERO, record.into()) });
    }
    let request = Bulk::Snapshot { claims: Vec::new() }.encode();
    let response = seed.handle_bulk_request(Time::ZERO, &request).expect("it is a member");
    assert!(response.len() < 4 * 1024 * 1024, "{}", response.len());
    let Ok(Bulk::Claims { claims, .. }) = Bulk::decode(&response) else { panic!("a snapshot") };
    assert_eq!(claims.len(), 1201);
}

/// Returns a node's signed claims that it is alive, with all incarnations from 1 to `count`.
fn rising_claims(node: &mut Membership, count: u32) -> Vec<Claim> {
    let claims = (1..=count).map(|incarnation| {
        node.local.incarnation = incarnation;
        node.local.sign_status();
        node.own_claim(false)
    });
    claims.collect()
}

#[test]
fn a_message_causes_few_signature_checks() {
    let mut network = Network::new(3);
    let claims = rising_claims(&mut network.peers[2].core, 1000);
    let now = network.now;
    let node = &mut network.peers[0].core;
    let before = node.out.checked;
    node.handle_bulk_request(now, &Bulk::Exchange { wanted: Vec::new(), claims: claims.clone() }.encode());
    assert_eq!(
        (node.out.checked - before, node.roster.get(id(3).to_hash()).map(|member| member.incarnation)),
        (1, Some(1000))
    );
    // Many identities of one hostile member also cause only a limited number of signature checks.
    let mut others: Vec<_> = (0..900).map(|port| super::node(&format!("h{port}"), port + 1, GENERATION)).collect();
    others.iter().for_each(|other| introduce(now, other, node));
    let claims: Vec<_> = others.iter_mut().flat_map(|other| rising_claims(other, 1)).collect();
    for checked in [500, 400, 0] {
        let before = node.out.checked;
        node.handle_bulk_request(now, &Bulk::Exchange { wanted: Vec::new(), claims: claims.clone() }.encode());
        assert_eq!(node.out.checked - before, checked);
    }
}

#[test]
fn a_host_causes_few_signature_checks_even_if_others_forward_its_claims() {
    let mut network = Network::new(3);
    let refutation = rising_claims(&mut network.peers[1].core, 1).remove(0);
    let claims = rising_claims(&mut network.peers[2].core, 3000);
    let now = network.now;
    let node = &mut network.peers[0].core;
    let before = node.out.checked;
    for (claim, by) in claims.into_iter().zip([2, 3].into_iter().cycle()) {
        node.handle_packet(now, host(by), &payload(by, Message::Gossip, &[Section::Claim(claim)]));
    }
    let checked = node.out.checked - before;
    assert!((900..=1000).contains(&checked), "{checked}");
    // Claims of the honest member that has forwarded some are still accepted, and the hostile one still gets replies.
    node.handle_packet(now, host(2), &payload(2, Message::Gossip, &[Section::Claim(refutation)]));
    assert_eq!(node.roster.get(id(2).to_hash()).map(|member| member.incarnation), Some(1));
    node.handle_packet(now, host(3), &payload(3, Message::Ping { nonce: 1, digest: 7 }, &[]));
    assert_eq!(node.poll_transmit().map(|transmit| transmit.to), Some(host(3)));
}

#[test]
fn invalid_signatures_count_for_the_host_that_sends_them() {
    let mut network = Network::new(3);
    let now = network.now;
    let node = &mut network.peers[0].core;
    let forged = Claim { proof: Some(signing::Signature([7; 64])), ..claim("n2", GENERATION, 1, MemberState::Alive) };
    let forged = payload(3, Message::Gossip, &[Section::Claim(forged)]);
    let before = node.out.checked;
    (0..3000).for_each(|_| node.handle_packet(now, host(3), &forged));
    let checked = node.out.checked - before;
    assert!((900..=1000).contains(&checked), "{checked}");
    assert!(node.may_forward(host(2)) && !node.may_forward(host(3)));
}

#[test]
fn a_packet_with_many_requests_gets_one_reply() {
    let mut network = Network::new(3);
    let sections = vec![Section::Introduce(7); 100];
    network.forge(2, host(1), &payload(3, Message::Gossip, &sections));
    let datagram = network.wire.pop_front().expect("sent");
    network.deliver(datagram);
    let answers = std::iter::from_fn(|| network.peers[0].core.poll_transmit()).count();
    assert_eq!(answers, 1);
}

#[test]
fn unsolicited_packets_cannot_report_an_address_mismatch() {
    let mut network = Network::new(3);
    let sections: Vec<_> = (0..100).map(|number| Section::Observed(host(number % 2))).collect();
    for message in [Message::Gossip, Message::Welcome] {
        network.forge(2, host(1), &payload(3, message, &sections));
        network.forge(2, host(2), &payload(3, message, &sections));
    }
    network.run(Duration::from_millis(100));
    let seen = network.peers.iter().flat_map(|peer| &peer.seen);
    assert_eq!(seen.filter(|event| matches!(event, Event::AddressMismatch { .. })).count(), 0);
}

#[test]
fn unsolicited_welcomes_are_ignored() {
    let mut network = Network::new(3);
    // The seed of the cluster has never joined another node, so it expects no welcome.
    network.peers[0].core = peer(1, host(1), network.now).core;
    let others: Vec<_> = network.peers[1..].iter().map(|peer| peer.core.local().clone()).collect();
    network.peers[0].core.restore(network.now, others);
    network.peers[0].core.joining.welcomed = false;
    for number in [0, 1, 7] {
        network.forge(2, host(1), &payload(3, Message::Welcome, &[Section::Repeat(number)]));
    }
    let before = network.peers[0].core.counters().bulk_requests;
    network.exchange();
    assert_eq!(network.peers[0].core.counters().bulk_requests, before, "the view of the hostile member is not fetched");
}

#[test]
fn repeated_accusations_add_at_most_one_to_the_health_penalty() {
    let mut network = Network::new(5);
    let mut worst = 0;
    network.run_with(Duration::from_secs(20), |network| {
        let accused = &network.peers[0].core;
        let status = Status { generation: GENERATION, incarnation: accused.incarnation(), state: MemberState::Suspect };
        let section = Section::Claim(Claim::bare(id(1).to_hash(), status, 1));
        worst = worst.max(accused.health.score());
        network.forge(4, host(1), &payload(5, Message::Gossip, &[section]));
    });
    assert!(worst <= 1, "{worst}");
}

#[test]
fn forged_senders_do_not_end_a_partition() {
    let mut network = Network::new(8);
    network.cut_off = [6, 7, 8].map(host).to_vec();
    network.run(Duration::from_secs(30));
    assert_eq!(network.peers[5].core.member_count(), 3);
    network.forge(7, host(6), &payload(1, Message::Gossip, &[]));
    network.run(Duration::from_millis(100));
    assert_eq!(network.peers[5].core.member_count(), 3, "the others are still unreachable");
    // The real end of the partition is noticed.
    network.cut_off.clear();
    network.run(Duration::from_secs(8));
    assert!(network.peers.iter().all(|peer| peer.core.member_count() == 8));
}

const HELLO: u8 = 1;
const DATA: u8 = 2;
const CHALLENGE: u8 = 4;
/// The number of replay windows. Small, so that the attack can use them up.
const WINDOWS: usize = 64;

/// The signatures of a hostile node are valid only for members that know the same key.
#[test]
fn a_node_with_two_keys_cannot_keep_others_from_answering_each_other() {
    let mut network = Network::new(3);
    let now = network.now;
    let mut runs = [7, 8].map(|key| {
        let mut run = node_with_secret("h", 9, GENERATION, NodeSecrets::new([key; 32]));
        move_to(&mut run, host(9));
        run
    });
    for (run, peer) in runs.iter().zip(&mut network.peers) {
        introduce(now, run, &mut peer.core);
    }
    let forwarded = Section::Claim(rising_claims(&mut runs[0], 1).remove(0));
    let node = &mut network.peers[1].core;
    while node.poll_transmit().is_some() {}
    node.handle_packet(now, host(1), &payload(1, Message::Ping { nonce: 1, digest: 7 }, &[forwarded]));
    let mut sent = std::iter::from_fn(|| node.poll_transmit());
    assert!(sent.any(|sent| {
        sent.to == host(1)
            && Packet::decode(&sent.plaintext).is_ok_and(|packet| matches!(packet.message, Message::Ack { .. }))
    }));
}

#[test]
fn a_hostile_member_cannot_use_up_the_signature_checks_of_others_on_its_host() {
    let mut network = Network::new(2);
    let now = network.now;
    let node = &mut network.peers[0].core;
    let at = |port: u16| SocketAddr::from(([10, 0, 0, 9], port));
    let [mut honest, hostile] = [3_u8, 4].map(|number| peer(number, at(number.into()), now).core);
    introduce(now, &honest, node);
    introduce(now, &hostile, node);
    let forged = Claim { proof: Some(signing::Signature([7; 64])), ..claim("n2", GENERATION, 1, MemberState::Alive) };
    let forged = payload(4, Message::Gossip, &[Section::Claim(forged)]);
    (0..3000).for_each(|_| node.handle_packet(now, at(4), &forged));
    let refutation = rising_claims(&mut honest, 1).remove(0);
    node.handle_packet(now, at(3), &payload(3, Message::Gossip, &[Section::Claim(refutation)]));
    assert_eq!(node.roster.get(id(3).to_hash()).map(|member| member.incarnation), Some(1));
}

#[test]
fn a_hostile_member_cannot_keep_new_nodes_of_its_ipv6_network_from_joining() {
    let mut network = Network::new(2);
    let now = network.now;
    let node = &mut network.peers[0].core;
    let at = |host: u16| SocketAddr::from(([0x2001, 0xdb8, 0, 0, 0, 0, 0, host], 7947));
    let [new, hostile] = [3_u8, 4].map(|number| peer(number, at(number.into()), now).core);
    introduce(now, &hostile, node);
    let forged = Claim { proof: Some(signing::Signature([7; 64])), ..claim("n2", GENERATION, 1, MemberState::Alive) };
    let forged = payload(4, Message::Gossip, &[Section::Claim(forged)]);
    (0..3000).for_each(|_| node.handle_packet(now, at(4), &forged));
    introduce(now, &new, node);
    assert_eq!(node.other_node(&id(3)).map(|member| member.state), Some(MemberState::Alive));
}

#[test]
fn a_node_that_forwards_invalid_signatures_can_still_refute() {
    let mut network = Network::new(3);
    let refutation = rising_claims(&mut network.peers[1].core, 1).remove(0);
    let now = network.now;
    let node = &mut network.peers[0].core;
    // A hostile node with two keys can make an honest one forward signatures that are invalid for the receiver.
    let invalid = Claim { proof: Some(signing::Signature([7; 64])), ..claim("n3", GENERATION, 1, MemberState::Alive) };
    let sections = [invalid, refutation].map(Section::Claim);
    (0..3000).for_each(|_| node.handle_packet(now, host(2), &payload(2, Message::Gossip, &sections[..1])));
    node.handle_packet(now, host(2), &payload(2, Message::Gossip, &sections));
    assert_eq!(node.roster.get(id(2).to_hash()).map(|member| member.incarnation), Some(1));
}

#[test]
fn requests_for_indirect_probes_do_not_use_up_updates() {
    let mut network = Network::new(3);
    let now = network.now;
    let node = &mut network.peers[0].core;
    node.spread(now, id(2).to_hash(), false);
    for number in 0..100 {
        let request = Message::Request { number, target: id(3).to_hash(), address: host(3) };
        node.handle_packet(now, host(3), &payload(3, request, &[]));
    }
    assert!(node.gossip.rumors.has_unsent());
}

#[test]
fn accusations_do_not_use_up_updates() {
    let mut network = Network::new(3);
    let refutations = rising_claims(&mut network.peers[2].core, 100);
    let now = network.now;
    let node = &mut network.peers[0].core;
    node.spread(now, id(2).to_hash(), false);
    // The hostile member accuses itself, which causes a probe, and refutes the suspicion.
    for refutation in refutations {
        let accusation = claim("n3", GENERATION, refutation.status.incarnation - 1, MemberState::Suspect);
        node.handle_packet(now, host(3), &payload(3, Message::Gossip, &[Section::Claim(accusation)]));
        node.handle_packet(now, host(3), &payload(3, Message::Gossip, &[Section::Claim(refutation)]));
    }
    assert!(node.gossip.rumors.urgent_first().any(|(key, _)| key == id(2).to_hash()));
}

#[test]
fn forged_former_runs_of_the_receiver_cause_few_signature_checks() {
    let with_key = |run| node_with_secret("n1", 1, GENERATION, NodeSecrets::new([run; 32]).with_identity_key([9; 32]));
    let mut now = Time::ZERO;
    let mut nodes = [with_key(1), node("n2", 2, GENERATION)];
    nodes[0].join(now, vec![address(2)]);
    run(&mut now, 2, &mut nodes);
    let mut former = with_key(2).own_claim(true);
    former.status.state = MemberState::Failed;
    former.record.as_mut().expect("a record").rpc_address = host(3);
    let forged = payload(3, Message::Gossip, &[Section::Claim(former)]);
    let node = &mut nodes[0];
    let before = node.out.checked;
    (0..3000).for_each(|_| node.handle_packet(now, host(3), &forged));
    let checked = node.out.checked - before;
    assert!((900..=1000).contains(&checked), "{checked}");
}

#[test]
fn a_node_publishes_its_record_again_if_it_sees_a_forged_one() {
    let mut network = Network::new(3);
    let mut forged = network.peers[0].core.own_claim(true);
    forged.record.as_mut().expect("a record").rpc_address = host(3);
    let version = forged.version;
    network.forge(2, host(1), &payload(3, Message::Gossip, &[Section::Claim(forged)]));
    network.run(Duration::from_secs(1));
    let known = network.peers[1].core.other_node(&id(1)).expect("a member").record.clone();
    assert_eq!((known.version, known.rpc_address), (version + 1, host(1)));
}
