//! Fuzzing of [`Authenticator`], with a network that modifies, repeats and forges datagrams.

use std::{collections::BTreeSet, net::SocketAddr, time::Duration};

use super::Input;
use crate::{
    Time,
    datagram::{Authenticator, BootId, ClusterKey, Keyring, Opened},
};

/// Sends valid, modified and forged datagrams between five nodes: three share a key, one has another key, and one has
/// none.
///
/// Only payloads that a member has sent are accepted, each only once and by only one node. Every other datagram gets at
/// most one challenge, which is no larger than the datagram. An attacker that redirects all datagrams of one node can
/// make the wrong node accept them, but cannot make them look like datagrams of another sender. Whatever a hostile
/// member sends in the name of others, two honest nodes can exchange payloads afterwards.
pub fn envelopes(data: &[u8]) {
    let mut input = Input(data);
    let mut network = Network::new(data);
    while !input.is_over() {
        match input.below(6) {
            0 => network.now = network.now + Duration::from_millis(u64::from(input.number())),
            1 => network.send(input.below(NODES), input.below(NODES), input.byte()),
            2 | 3 if !network.wire.is_empty() => {
                let packet = network.wire[input.below(network.wire.len())].clone();
                let to = input.below(NODES);
                let from = addr(input.below(NODES + 1));
                let (to, from) = if input.byte() < 200 { (packet.to, packet.from) } else { (to, from) };
                let mut bytes = packet.bytes.clone();
                let at = usize::from(input.number());
                if let Some(byte) = bytes.get_mut(at) {
                    *byte ^= input.byte();
                }
                network.deliver(from, to, bytes);
            }
            4 => network.change_keys(input.below(SEALED), input.byte()),
            5 => {
                let name = input.below(SEALED);
                let to = input.below(NODES);
                let kind = 1 + input.byte() % CHALLENGE;
                let from = addr(input.below(NODES + 1));
                let counter = (1 << (input.byte() % 41)) - 1;
                let body = [input.bytes(), &[0; 40]].concat();
                network.forge(name, kind, counter, &body, from, to);
            }
            _ => {
                let from = addr(input.below(NODES + 1));
                let to = input.below(NODES);
                network.deliver(from, to, input.bytes().to_vec());
            }
        }
    }
    network.check_connection(0, 1);
}

struct Network {
    seed: u64,
    now: Time,
    authenticators: Vec<Authenticator>,
    rings: Vec<Keyring>,
    /// All datagrams that were sent.
    wire: Vec<Sent>,
    sent: u32,
    received: BTreeSet<u32>,
}

#[derive(Clone)]
struct Sent {
    from: SocketAddr,
    to: usize,
    bytes: Vec<u8>,
}

impl Network {
    /// Creates the nodes. Keys and boot ids depend on the input, so that the fuzzer cannot reuse datagrams of another
    /// run.
    fn new(seed: &[u8]) -> Self {
        let hash = |hash: u64, next: &u8| (hash ^ u64::from(*next)).wrapping_mul(0x0000_0100_0000_01b3);
        let seed = seed.iter().fold(0xcbf2_9ce4_8422_2325u64, hash);
        let rings: Vec<_> = (0..SEALED).map(|node| Keyring::new(key(seed, u8::from(node == FOREIGN)))).collect();
        let sealed = |(node, ring): (u8, &Keyring)| {
            let boot = BootId::from_bytes(seed.wrapping_add(node.into()).to_be_bytes());
            Authenticator::new(ring.clone(), boot, &[node + 1; 32], PEERS_MAX)
        };
        let authenticators = (0u8..).zip(&rings).map(sealed).chain([Authenticator::loopback_only()]).collect();
        Self { seed, now: Time::ZERO, authenticators, rings, wire: Vec::new(), sent: 0, received: BTreeSet::new() }
    }

    fn send(&mut self, from: usize, to: usize, length: u8) {
        self.sent += 1;
        // Each payload starts with a different number, which identifies it.
        let mut payload = self.sent.to_be_bytes().to_vec();
        payload.resize(payload.len() + usize::from(length), 7);
        let mut bytes = Vec::new();
        if self.authenticators[from].seal(self.now, addr(to), &payload, &mut bytes).is_ok() {
            self.put(from, to, bytes);
        }
    }

    fn put(&mut self, from: usize, to: usize, bytes: Vec<u8>) {
        if self.wire.len() < WIRE_MAX {
            self.wire.push(Sent { from: addr(from), to, bytes });
        }
    }

    fn deliver(&mut self, from: SocketAddr, to: usize, mut bytes: Vec<u8>) {
        let authentic = self.wire.iter().any(|sent| sent.bytes == bytes);
        let length = bytes.len();
        let kind = bytes.first().map_or(0, |first| first & 0x0f);
        let before = self.authenticators[to].counters();
        match self.authenticators[to].open(self.now, from, &mut bytes) {
            Opened::Payload(payload) if to < SEALED => {
                assert!(authentic, "only authentic payloads are accepted");
                let number = [payload[0], payload[1], payload[2], payload[3]];
                assert!(self.received.insert(u32::from_be_bytes(number)), "each payload is accepted once");
            }
            Opened::Payload(payload) => assert_eq!((kind, payload.len() + 1), (0, length)),
            Opened::Send(receiver, answer) => {
                assert!(authentic, "only authentic datagrams get a reply");
                assert!(kind == CHALLENGE || receiver == from && answer.len() <= length, "no amplification");
                if let Some(receiver) = (0..NODES).find(|node| addr(*node) == receiver) {
                    self.put(to, receiver, answer);
                }
            }
            Opened::Nothing => {
                let after = self.authenticators[to].counters();
                let taken = after.challenges_received - before.challenges_received;
                assert_eq!(after.dropped() - before.dropped() + taken, 1, "dropped datagrams are counted");
            }
        }
    }

    /// Delivers a datagram that a member has created in the name of another one.
    fn forge(&mut self, name: usize, kind: u8, counter: u64, body: &[u8], from: SocketAddr, to: usize) {
        let receiver = if kind == CHALLENGE { self.boot(to).to_vec() } else { Vec::new() };
        let bytes = forge(&self.rings[name], self.boot(name), kind, counter, body, &receiver);
        self.wire.push(Sent { from, to, bytes: bytes.clone() });
        self.deliver(from, to, bytes);
    }

    /// Checks that two nodes can exchange payloads if they have each other's keys.
    fn check_connection(&mut self, one: usize, other: usize) {
        let holds = |by: usize, of: usize| self.rings[by].ids().contains(&self.rings[of].in_use());
        if !holds(one, other) || !holds(other, one) {
            return;
        }
        // After this time, the replay windows of silent senders can be evicted.
        self.now = self.now + Duration::from_secs(60);
        let arrives = (0..3).any(|_| {
            let mut from = one;
            let mut to = other;
            let mut bytes = Vec::new();
            let sealed = self.authenticators[from].seal(self.now, addr(to), &[7; 20], &mut bytes);
            assert!(sealed.is_ok(), "it fits");
            loop {
                match self.authenticators[to].open(self.now, addr(from), &mut bytes) {
                    Opened::Payload(_) => return true,
                    Opened::Send(_, answer) => bytes = answer,
                    Opened::Nothing => return false,
                }
                (from, to) = (to, from);
            }
        });
        assert!(arrives, "a hostile member cannot silence others");
    }

    fn boot(&self, node: usize) -> [u8; 8] {
        self.seed.wrapping_add(node as u64).to_be_bytes()
    }

    fn change_keys(&mut self, node: usize, how: u8) {
        let ring = &mut self.rings[node];
        let key = key(self.seed, how & 3);
        // The result is ignored, because some of the changes are invalid and fail.
        let _ = match how >> 6 {
            0 => ring.install(key).map(drop),
            1 => ring.use_key(key.id()),
            _ => ring.remove(key.id()),
        };
        self.authenticators[node].set_keyring(ring.clone());
    }
}

/// Creates a datagram that claims to be from the process with the boot id `boot`. Any member can do this, since the key
/// of each process is derived from the cluster key and the boot id, which is not encrypted.
pub(crate) fn forge(ring: &Keyring, boot: [u8; 8], kind: u8, counter: u64, body: &[u8], receiver: &[u8]) -> Vec<u8> {
    let mut bytes = vec![0x20 | kind];
    bytes.extend(ring.in_use().to_bits().to_be_bytes());
    bytes.extend(boot);
    bytes.extend(&counter.to_be_bytes()[3..]);
    let aad = [b"rpcnet gossip", &bytes[..], receiver].concat();
    let head = bytes.len();
    bytes.extend(body);
    if let Some(key) = ring.boot_key(ring.in_use(), BootId::from_bytes(boot)) {
        key.seal(counter, &aad, head, &mut bytes);
    }
    bytes
}

fn key(seed: u64, number: u8) -> ClusterKey {
    let mut bytes = [number; 32];
    bytes[..8].copy_from_slice(&seed.to_be_bytes());
    ClusterKey::from_bytes(bytes)
}

fn addr(node: usize) -> SocketAddr {
    ([127, 0, 0, 1 + node as u8 / 2], 7000 + node as u16).into()
}

const SEALED: usize = 4;
const FOREIGN: usize = 3;
const NODES: usize = SEALED + 1;
const CHALLENGE: u8 = 4;
/// The maximum number of replay windows. Small, so that the fuzzer reaches their eviction.
const PEERS_MAX: usize = 3;
const WIRE_MAX: usize = 200;

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn forged_and_replayed_datagrams_are_rejected(data in prop::collection::vec(any::<u8>(), 0..600)) {
            envelopes(&data);
        }
    }
}
