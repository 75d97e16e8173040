//! Tests with two or three nodes whose datagrams the test delivers.

use std::{net::SocketAddr, time::Duration};

use proptest::prelude::*;

use super::{
    super::Time,
    authenticator::{Authenticator, Opened, SealError},
    boot::BootId,
    counters::DatagramCounters,
    keyring::{ClusterKey, Keyring},
    layout::{CHALLENGE_BYTES, DATAGRAM_BYTES_MAX, HEAD_BYTES, Head, Kind, PAYLOAD_BYTES_MAX},
};

/// A node, its address, and the payloads that it has received.
struct Node {
    authenticator: Authenticator,
    addr: SocketAddr,
    received: Vec<Vec<u8>>,
}

/// A datagram in transit.
#[derive(Clone, Debug)]
struct Packet {
    from: SocketAddr,
    to: SocketAddr,
    bytes: Vec<u8>,
}

impl Node {
    fn new(id: u8, keyring: Keyring) -> Self {
        Self::boot(id, id, keyring)
    }

    /// Creates a node at the address of `id`. `run` determines its boot id, so it must differ after a restart.
    fn boot(id: u8, run: u8, keyring: Keyring) -> Self {
        let authenticator = Authenticator::new(keyring, BootId::from_bytes([run; 8]), &[run; 32], 100);
        Self { authenticator, addr: addr(id), received: Vec::new() }
    }

    fn send(&mut self, now: Time, to: &Node, payload: &[u8]) -> Packet {
        let mut bytes = Vec::new();
        self.authenticator.seal(now, to.addr, payload, &mut bytes).expect("encrypted");
        Packet { from: self.addr, to: to.addr, bytes }
    }

    /// Receives a packet. Returns the reply.
    fn take(&mut self, now: Time, packet: &Packet) -> Option<Packet> {
        let mut bytes = packet.bytes.clone();
        match self.authenticator.open(now, packet.from, &mut bytes) {
            Opened::Payload(payload) => {
                self.received.push(payload.to_vec());
                None
            }
            Opened::Send(to, bytes) => Some(Packet { from: self.addr, to, bytes }),
            Opened::Nothing => None,
        }
    }

    fn counters(&self) -> DatagramCounters {
        self.authenticator.counters()
    }
}

/// Sends a payload, and delivers it and all replies. Returns all packets.
fn exchange(now: Time, from: &mut Node, to: &mut Node, payload: &[u8]) -> Vec<Packet> {
    let packet = from.send(now, to, payload);
    deliver(now, packet, from, to)
}

/// Delivers a packet and all replies. Returns all packets.
fn deliver(now: Time, packet: Packet, from: &mut Node, to: &mut Node) -> Vec<Packet> {
    let mut packets = vec![packet];
    for turn in 0.. {
        let receiver = if turn % 2 == 0 { &mut *to } else { &mut *from };
        match receiver.take(now, packets.last().expect("not empty")) {
            Some(answer) => packets.push(answer),
            None => break,
        }
    }
    packets
}

fn ring(seed: u8) -> Keyring {
    Keyring::new(key(seed))
}

fn key(seed: u8) -> ClusterKey {
    ClusterKey::from_bytes([seed; 32])
}

fn addr(id: u8) -> SocketAddr {
    SocketAddr::from(([10, 0, 0, id], 7001))
}

fn seconds(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

const NOW: Time = Time::from_micros(100_000_000);

#[test]
fn only_the_first_payload_needs_a_challenge() {
    let mut a = Node::new(1, ring(7));
    let mut b = Node::new(2, ring(7));
    assert_eq!(exchange(NOW, &mut a, &mut b, b"ping").len(), 3, "hello, challenge, payload");
    assert_eq!(b.received, [b"ping"]);
    assert_eq!(exchange(NOW, &mut b, &mut a, b"ack").len(), 1, "the payload brought a ticket for the way back");
    assert_eq!(a.received, [b"ack"]);
    assert_eq!(exchange(NOW, &mut a, &mut b, b"ping again").len(), 1);
}

#[test]
fn both_peers_can_send_first() {
    let mut a = Node::new(1, ring(7));
    let mut b = Node::new(2, ring(7));
    let from_a = a.send(NOW, &b, b"from a");
    let from_b = b.send(NOW, &a, b"from b");
    let for_a = b.take(NOW, &from_a).expect("a challenge");
    let for_b = a.take(NOW, &from_b).expect("a challenge");
    let from_a = a.take(NOW, &for_a).expect("again");
    let from_b = b.take(NOW, &for_b).expect("again");
    b.take(NOW, &from_a);
    a.take(NOW, &from_b);
    assert_eq!((&a.received[0][..], &b.received[0][..]), (&b"from b"[..], &b"from a"[..]));
}

#[test]
fn envelopes_have_38_bytes_and_the_largest_payload_fits() {
    let mut a = Node::new(1, ring(7));
    let mut b = Node::new(2, ring(7));
    let first = exchange(NOW, &mut a, &mut b, &[1; PAYLOAD_BYTES_MAX]);
    assert_eq!(first[2].bytes.len(), DATAGRAM_BYTES_MAX);
    exchange(NOW, &mut b, &mut a, b"ack");
    assert_eq!(a.send(NOW, &b, &[1; 100]).bytes.len(), 138);
    let error = a.authenticator.seal(NOW, b.addr, &[1; PAYLOAD_BYTES_MAX + 1], &mut Vec::new());
    assert_eq!(error, Err(SealError::TooLarge(PAYLOAD_BYTES_MAX + 1)));
}

#[test]
fn challenges_are_no_larger_than_the_datagrams_they_answer() {
    let mut a = Node::new(1, ring(7));
    let mut b = Node::new(2, ring(7));
    let packets = exchange(NOW, &mut a, &mut b, b"");
    assert_eq!(packets[0].bytes.len(), CHALLENGE_BYTES);
    assert_eq!(packets[1].bytes.len(), CHALLENGE_BYTES);
    // A short datagram with an expired ticket gets no challenge.
    let mut b = Node::boot(2, 3, ring(7));
    let short = a.send(NOW, &b, b"");
    assert!(short.bytes.len() < CHALLENGE_BYTES + 6);
    let answer = b.take(NOW, &short);
    assert!(answer.is_none_or(|answer| answer.bytes.len() <= short.bytes.len()));
}

#[test]
fn a_repeated_datagram_causes_one_challenge() {
    let mut a = Node::new(1, ring(7));
    let mut b = Node::new(2, ring(7));
    let hello = a.send(NOW, &b, b"ping");
    let answers = (0..1000).filter_map(|i| b.take(NOW + seconds(i), &hello)).count();
    assert_eq!((answers, b.counters().challenges_sent), (1, 1));
    assert_eq!(b.counters().without_ticket, 1000);
    assert!(b.received.is_empty());
}

#[test]
fn datagrams_with_an_unknown_key_get_no_reply_and_are_counted() {
    let mut a = Node::new(1, ring(7));
    let mut b = Node::new(2, ring(8));
    let packet = a.send(NOW, &b, b"ping");
    assert!(b.take(NOW, &packet).is_none());
    assert_eq!(b.counters(), DatagramCounters { unknown_key: 1, ..DatagramCounters::default() });
    // With a forged key id, authentication fails.
    let mut forged = packet;
    forged.bytes[1..3].copy_from_slice(&key(8).id().to_bits().to_be_bytes());
    assert!(b.take(NOW, &forged).is_none());
    assert_eq!(b.counters().forged, 1);
}

#[test]
fn replayed_datagrams_have_no_effect() {
    let mut a = Node::new(1, ring(7));
    let mut b = Node::new(2, ring(7));
    let packets = exchange(NOW, &mut a, &mut b, b"ping");
    exchange(NOW, &mut b, &mut a, b"ack");
    for packet in packets.iter().filter(|packet| packet.to == addr(2)) {
        for later in [0, 5, 3600] {
            assert!(b.take(NOW + seconds(later), packet).is_none());
        }
    }
    // Replaying the challenge to `a` has no effect either.
    let learned = a.counters().challenges_received;
    assert!(a.take(NOW, &packets[1]).is_none());
    assert_eq!((b.received.len(), a.counters().challenges_received), (1, learned));
    // The hello is not in the replay window, because it has no valid ticket. It gets no second challenge.
    let counters = b.counters();
    assert_eq!((counters.replayed, counters.without_ticket, counters.challenges_sent), (3, 4, 1));
    assert_eq!(a.counters().unsolicited, 1);
}

#[test]
fn datagrams_replayed_to_a_restarted_node_have_no_effect() {
    let mut a = Node::new(1, ring(7));
    let mut b = Node::new(2, ring(7));
    let mut captured = exchange(NOW, &mut a, &mut b, b"ping");
    captured.extend(exchange(NOW, &mut a, &mut b, b"news"));
    let mut fresh = Node::boot(2, 9, ring(7));
    for packet in captured.iter().filter(|packet| packet.to == addr(2)) {
        fresh.take(NOW, packet);
    }
    assert!(fresh.received.is_empty());
    assert!(fresh.counters().challenges_sent <= 1, "{:?}", fresh.counters());
}

#[test]
fn datagrams_for_another_node_are_rejected() {
    let mut a = Node::new(1, ring(7));
    let mut b = Node::new(2, ring(7));
    let mut c = Node::new(3, ring(7));
    exchange(NOW, &mut a, &mut b, b"hello b");
    exchange(NOW, &mut a, &mut c, b"hello c");
    let redirected = a.send(NOW, &b, b"for b alone");
    c.take(NOW, &redirected);
    assert_eq!(c.received, [b"hello c"]);
}

#[test]
fn restarted_peers_exchange_payloads_after_one_challenge() {
    let mut a = Node::new(1, ring(7));
    let mut b = Node::new(2, ring(7));
    exchange(NOW, &mut a, &mut b, b"ping");
    exchange(NOW, &mut b, &mut a, b"ack");
    let mut b = Node::boot(2, 9, ring(7));
    // The packet with the old ticket is lost, but the challenge contains a new ticket.
    let packets = exchange(NOW, &mut a, &mut b, b"to the old one");
    assert_eq!(packets.len(), 2);
    assert_eq!(exchange(NOW, &mut a, &mut b, b"to the new one").len(), 1);
    assert_eq!(b.received, [b"to the new one"]);
    exchange(NOW, &mut b, &mut a, b"from the new one");
    assert_eq!(a.received, [&b"ack"[..], b"from the new one"]);
}

#[test]
fn expired_tickets_are_rejected() {
    let mut a = Node::new(1, ring(7));
    let mut b = Node::new(2, ring(7));
    let hello = a.send(NOW, &b, b"a ping of 16 B..");
    let challenge = b.take(NOW, &hello).expect("a challenge");
    let answer = a.take(NOW, &challenge).expect("the payload");
    assert!(b.take(NOW + seconds(30), &answer).is_some(), "another challenge");
    assert!(b.received.is_empty());
}

#[test]
fn no_datagram_is_lost_during_key_rotation() {
    let mut a = Node::new(1, ring(7));
    let mut b = Node::new(2, ring(7));
    exchange(NOW, &mut a, &mut b, b"ping");
    exchange(NOW, &mut b, &mut a, b"ack");
    let steps: [fn(&mut Keyring); 3] = [
        |ring| assert_eq!(ring.install(key(8)), Ok(key(8).id())),
        |ring| ring.use_key(key(8).id()).expect("it is installed"),
        |ring| ring.remove(key(7).id()).expect("it is not in use"),
    ];
    let mut expected = 1;
    let mut rings = [ring(7), ring(7)];
    for step in steps {
        for turn in [true, false] {
            let (node, ring) = if turn { (&mut a, &mut rings[0]) } else { (&mut b, &mut rings[1]) };
            step(ring);
            node.authenticator.set_keyring(ring.clone());
            expected += 1;
            assert_eq!(exchange(NOW, &mut a, &mut b, b"ping").len(), 1);
            assert_eq!(exchange(NOW, &mut b, &mut a, b"ack").len(), 1);
            assert_eq!((a.received.len(), b.received.len()), (expected, expected));
        }
    }
    let mut outsider = Node::new(3, ring(7));
    assert_eq!(exchange(NOW, &mut outsider, &mut b, b"with the old key").len(), 1);
    assert_eq!(b.counters().unknown_key, 1);
}

#[test]
fn datagrams_encrypted_with_a_removed_key_are_rejected() {
    let mut a = Node::new(1, ring(7));
    let mut b = Node::new(2, ring(7));
    exchange(NOW, &mut a, &mut b, b"ping");
    let captured = a.send(NOW, &b, b"late");
    let mut ring = ring(7);
    let id = ring.install(key(8)).expect("there is room");
    ring.use_key(id).expect("it is installed");
    ring.remove(key(7).id()).expect("it is not in use");
    b.authenticator.set_keyring(ring);
    b.take(NOW, &captured);
    assert_eq!((b.received.len(), b.counters().unknown_key), (1, 1));
}

#[test]
fn senders_are_limited_and_evicted_ones_are_challenged_again() {
    let mut b = Node::new(200, ring(7));
    let mut peers = Vec::new();
    b.authenticator = Authenticator::new(ring(7), BootId::from_bytes([200; 8]), &[200; 32], 3);
    for id in 1..=4 {
        let mut peer = Node::new(id, ring(7));
        exchange(NOW, &mut peer, &mut b, b"ping");
        peers.push(peer);
    }
    assert_eq!((b.received.len(), b.counters().overflowed), (3, 1));
    let mut last = peers.pop().expect("four peers");
    for _ in 0..2 {
        // The first datagram is challenged, because its ticket has expired.
        exchange(NOW + seconds(30), &mut last, &mut b, b"a payload of 20 B...");
    }
    let captured = peers.iter_mut().map(|peer| peer.send(NOW, &b, b"a payload of 20 B...")).collect::<Vec<_>>();
    let before = b.received.len();
    let challenged = captured.iter().filter(|packet| b.take(NOW + seconds(31), packet).is_some()).count();
    assert_eq!((challenged, b.received.len() - before), (3, 0), "the silent ones were removed");
}

#[test]
fn without_a_key_only_loopback_datagrams_are_accepted() {
    let here: SocketAddr = "127.0.0.1:7001".parse().expect("an address");
    let also_here: SocketAddr = "[::ffff:127.0.0.1]:7001".parse().expect("an address");
    let mut authenticator = Authenticator::loopback_only();
    let mut bytes = Vec::new();
    authenticator.seal(NOW, here, b"ping", &mut bytes).expect("this machine");
    assert_eq!(authenticator.open(NOW, also_here, &mut bytes.clone()), Opened::Payload(b"ping"));
    assert_eq!(authenticator.open(NOW, addr(1), &mut bytes.clone()), Opened::Nothing);
    assert_eq!(authenticator.counters().refused, 1);
    assert_eq!(authenticator.seal(NOW, addr(1), b"ping", &mut bytes), Err(SealError::NotLoopback(addr(1))));
    // A node with a key accepts no unencrypted datagrams, even on loopback.
    let mut sealed = Node::new(1, ring(7));
    authenticator.seal(NOW, here, b"ping", &mut bytes).expect("this machine");
    assert_eq!(sealed.authenticator.open(NOW, here, &mut bytes), Opened::Nothing);
    assert_eq!(sealed.counters().refused, 1);
}

proptest! {
    #[test]
    fn arbitrary_datagrams_are_dropped_without_a_reply(bytes in proptest::collection::vec(any::<u8>(), 0..1300), kind in 0_u8..8) {
        let mut a = Node::new(1, ring(7));
        let mut b = Node::new(2, ring(7));
        exchange(NOW, &mut a, &mut b, b"ping");
        let mut bytes = bytes;
        if let Some(first) = bytes.first_mut() {
            *first = 0x20 | kind;
        }
        let before = b.counters().dropped();
        let packet = Packet { from: a.addr, to: b.addr, bytes };
        prop_assert!(b.take(NOW, &packet).is_none());
        prop_assert_eq!((b.received.len(), b.counters().dropped()), (1, before + 1));
    }

    #[test]
    fn datagrams_with_a_flipped_bit_are_rejected(byte in 0_usize..200, bit in 0_u32..8, introduced: bool) {
        let mut a = Node::new(1, ring(7));
        let mut b = Node::new(2, ring(7));
        exchange(NOW, &mut a, &mut b, b"ping");
        if introduced {
            exchange(NOW, &mut b, &mut a, b"ack");
        }
        let packet = a.send(NOW, &b, b"some news");
        let mut damaged = packet.clone();
        let index = byte % damaged.bytes.len();
        damaged.bytes[index] ^= 1 << bit;
        prop_assert!(b.take(NOW, &damaged).is_none());
        prop_assert_eq!(b.received.len(), 1);
        b.take(NOW, &packet);
        prop_assert_eq!(b.received.len(), 2, "the undamaged one still counts");
    }

    #[test]
    fn repeated_and_reordered_payloads_arrive_once(
        order in proptest::collection::vec(0_usize..60, 1..300)
    ) {
        let mut a = Node::new(1, ring(7));
        let mut b = Node::new(2, ring(7));
        exchange(NOW, &mut a, &mut b, b"first");
        let packets: Vec<Packet> = (0..60_u8).map(|i| a.send(NOW, &b, &[i])).collect();
        for index in &order {
            b.take(NOW, &packets[*index]);
        }
        let mut arrived: Vec<_> = b.received[1..].iter().map(|payload| payload[0]).collect();
        let mut sent: Vec<_> = order.iter().map(|index| *index as u8).collect();
        arrived.sort_unstable();
        sent.sort_unstable();
        sent.dedup();
        prop_assert_eq!(arrived, sent);
    }
}

#[test]
fn nodes_may_send_from_another_address_than_they_advertise() {
    for has_joined in [true, false] {
        let mut node = Node::new(1, ring(1));
        let mut other = Node::new(2, ring(1));
        // For example, the published port of a container.
        let advertised = addr(22);
        if has_joined {
            exchange(Time::ZERO, &mut other, &mut node, b"join");
            node.received.clear();
        }
        for _ in 0..5 {
            let mut bytes = Vec::new();
            node.authenticator.seal(Time::ZERO, advertised, b"ping", &mut bytes).expect("encrypted");
            let ping = Packet { from: node.addr, to: advertised, bytes };
            deliver(Time::ZERO, ping, &mut node, &mut other);
            exchange(Time::ZERO, &mut other, &mut node, b"ack");
        }
        assert_eq!(other.received, [b"ping"; 5]);
        assert_eq!(node.received, [b"ack"; 5]);
        assert!(node.counters().without_ticket <= 1, "{:?}", node.counters());
    }
}

#[test]
fn a_challenge_from_a_forged_address_yields_no_ticket_for_that_address() {
    let mut node = Node::new(1, ring(7));
    let mut hostile = Node::new(2, ring(7));
    let victim = addr(3);
    let hello = node.send(NOW, &hostile, b"ping");
    let challenge = hostile.take(NOW, &hello).expect("a challenge");
    let ping = node.take(NOW, &Packet { from: victim, ..challenge }).expect("the payload");
    hostile.take(NOW, &ping);
    let forged = hostile.send(NOW, &node, b"in the name of the victim");
    node.take(NOW, &Packet { from: victim, ..forged });
    assert_eq!((hostile.received.len(), node.received.len()), (1, 0));
}

/// Checks the examples in docs/GOSSIP.md, which a separate implementation has generated.
#[test]
fn datagrams_are_encrypted_as_documented() {
    let ring = ring(7);
    let boot = BootId::from_bytes([1; 8]);
    let encrypt = |kind, counter, addressee, body: &[u8]| {
        let head = Head { kind, key: ring.in_use(), boot, counter };
        let mut datagram = [&head.encode(), body].concat();
        let key = ring.boot_key(head.key, boot).expect("it is in the ring");
        key.seal(counter, head.aad(addressee).as_slice(), HEAD_BYTES, &mut datagram);
        datagram.iter().map(|byte| format!("{byte:02x}")).collect::<String>()
    };
    assert_eq!(format!("{:?}", ring.in_use()), "accd");
    let hello = [&[9; 6], &[0; 11][..]].concat();
    let data = [&[9; 6], &b"ping"[..]].concat();
    let challenge = [&[8; 6], &[9; 6], &[0, 0, 0, 0, 5][..]].concat();
    let datagrams = [
        encrypt(Kind::Hello, 4, None, &hello),
        encrypt(Kind::Data, 5, None, &data),
        encrypt(Kind::Challenge, 6, Some(BootId::from_bytes([2; 8])), &challenge),
    ];
    assert_eq!(datagrams, DOCUMENTED);
    let document = std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/GOSSIP.md"));
    let document = document.expect("it exists");
    assert!(DOCUMENTED.iter().all(|example| document.contains(example)));
}

const DOCUMENTED: [&str; 3] = [
    "21accd0101010101010101000000000448f3952502361adbd7a657a6f9d4305ffe937f7746e1a550c2e36aa5337d1e5e25",
    "22accd0101010101010101000000000578d3930b912d248b26db274107874e21c74dbf58ac00426d665b",
    "24accd010101010101010100000000060fcdc89a75b7de6b4b3d997ef86bd7b0b970ddbea9c42701186b639c42f02470c6",
];

#[test]
fn challenge_for_the_previous_run_does_not_count_as_forged() {
    let mut a = Node::new(1, ring(7));
    let mut b = Node::new(2, ring(7));
    let hello = a.send(NOW, &b, b"a ping of 16 B..");
    let challenge = b.take(NOW, &hello).expect("a challenge");
    let mut restarted = Node::boot(1, 9, ring(7));
    assert!(restarted.take(NOW, &challenge).is_none());
    assert_eq!(restarted.counters(), DatagramCounters { unsolicited: 1, ..DatagramCounters::default() });
}
