//! Fuzzing of the state machine.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use super::Input;
use crate::{
    Identity, MAX_BULK_BYTES, MemberState, Membership, NodeId, NodeIdHash, NodeSecrets, Record, Settings, Tags, Time,
    node::Status,
    record::RECORD_BYTES_MAX,
    signing::{answer_message, status_message},
    wire::{Accusers, Bulk, Claim, Message, Packet, PacketWriter, Section},
};

/// Passes arbitrary packets, commands and bulk messages to a node. Checks that its invariants hold, and that it sends
/// few packets.
pub fn packets(data: &[u8]) {
    let mut fixture = Fixture::new(data);
    while !fixture.input.is_over() {
        match fixture.input.below(12) {
            0 => fixture.pass_time(),
            1 => fixture.command(),
            2 => fixture.bulk(),
            3 => {
                let bytes = fixture.input.bytes();
                fixture.receive(bytes);
            }
            4 | 5 => {
                let rest = fixture.input.bytes();
                let head = fixture.packet(&[]);
                fixture.receive(&[&head[..], rest].concat());
            }
            6 | 7 => {
                let mut payload = fixture.last_sent.clone();
                let at = usize::from(fixture.input.number()) % payload.len().max(1);
                if let Some(byte) = payload.get_mut(at) {
                    *byte ^= fixture.input.byte();
                }
                fixture.receive(&payload);
            }
            _ => fixture.receive_claims(),
        }
        fixture.check();
    }
}

/// Passes arbitrary bulk messages to a node. Checks that its responses are valid, and no larger than its view.
pub fn bulk(data: &[u8]) {
    let mut fixture = Fixture::new(data);
    while !fixture.input.is_over() {
        match fixture.input.below(6) {
            0 => fixture.pass_time(),
            1 => fixture.command(),
            2 => fixture.receive_claims(),
            _ => fixture.bulk(),
        }
        fixture.check();
    }
}

/// A node that knows a few members, and the input of the fuzzer.
struct Fixture<'a> {
    input: Input<'a>,
    node: Membership,
    now: Time,
    last_request: u64,
    last_sent: Vec<u8>,
}

impl<'a> Fixture<'a> {
    fn new(data: &'a [u8]) -> Self {
        let mut node = member(0, GENERATION);
        node.restore(Time::ZERO, (1..4).map(|other| Arc::clone(member(other, GENERATION).local())));
        Self { input: Input(data), node, now: Time::ZERO, last_request: 0, last_sent: Vec::new() }
    }

    fn pass_time(&mut self) {
        self.now = self.now + Duration::from_millis(self.input.number().into());
        self.node.handle_timeout(self.now);
    }

    fn command(&mut self) {
        let now = self.now;
        match self.input.byte() {
            0 => self.node.leave(now),
            1..50 => self.node.join(now, vec![address(1)]),
            50..100 => self.node.set_degraded(now, true),
            100..150 => self.node.set_draining(now, false),
            150..200 => _ = self.node.resync(now),
            long => _ = self.node.set_tag(now, "tag", &"x".repeat(usize::from(long) * 40)),
        }
    }

    fn receive(&mut self, payload: &[u8]) {
        if let Ok(packet) = Packet::decode(payload) {
            let known = packet.sections.iter().filter(|section| **section != Section::Unknown);
            let mut writer = PacketWriter::new(packet.sender, packet.generation, packet.message, usize::MAX);
            known.clone().for_each(|section| assert!(writer.add(section)));
            let again = Packet::decode(&writer.finish());
            assert!(again.is_ok_and(|again| again.sections.iter().eq(known)), "decoded messages can be encoded");
        }
        let malformed = self.node.counters().malformed;
        self.node.handle_packet(self.now, address(self.input.byte().into()), payload);
        let refused = self.node.counters().malformed - malformed;
        assert_eq!(refused == 1, Packet::decode(payload).is_err(), "malformed packets are counted");
    }

    fn receive_claims(&mut self) {
        let claims: Vec<_> = (0..self.input.below(4)).map(|_| Section::Claim(self.claim())).collect();
        let payload = self.packet(&claims);
        self.receive(&payload);
    }

    fn bulk(&mut self) {
        let payload = match self.input.below(3) {
            0 => self.input.bytes().to_vec(),
            1 => {
                let kind = 1 + self.input.byte() % 4;
                [&[0x33, kind][..], self.input.bytes()].concat()
            }
            _ => {
                let claims = (0..self.input.below(4)).map(|_| self.claim()).collect();
                let numbers = self.input.bytes().to_vec();
                match self.input.byte() % 4 {
                    0 => Bulk::Snapshot { claims },
                    1 => Bulk::Digests { digests: vec![7; numbers.len()] },
                    2 => Bulk::Exchange { wanted: numbers.iter().map(|number| key(*number)).collect(), claims },
                    _ => Bulk::Claims { buckets: numbers.iter().map(|number| (*number).into()).collect(), claims },
                }
                .encode()
            }
        };
        if let Ok(bulk) = Bulk::decode(&payload) {
            assert_eq!(Bulk::decode(&bulk.encode()), Ok(bulk), "decoded messages can be encoded");
        }
        if self.input.byte().is_multiple_of(2) {
            let answer = self.node.handle_bulk_request(self.now, &payload);
            assert!(answer.is_none_or(|answer| answer.len() <= ANSWER_BYTES_MAX && Bulk::decode(&answer).is_ok()));
        } else if payload.is_empty() {
            self.node.handle_bulk_failure(self.now, self.last_request);
        } else {
            self.node.handle_bulk_response(self.now, self.last_request, &payload);
        }
    }

    fn packet(&mut self, sections: &[Section]) -> Vec<u8> {
        let nonce = self.input.byte().into();
        let digest = self.input.byte().into();
        let target = key(self.input.byte());
        let number = u64::from(nonce);
        let message = match self.input.below(8) {
            0 => Message::Ping { nonce, digest },
            1 => Message::Ack { nonce, digest },
            2 => Message::Nack { number },
            3 => {
                let signer = member(self.input.byte(), GENERATION).local.signer;
                Message::Relayed { number, signature: signer.sign(&answer_message(number)) }
            }
            4 => Message::Join,
            5 => Message::Welcome,
            6 => Message::Gossip,
            _ => Message::Request { number, target, address: address(self.input.byte().into()) },
        };
        let sender = key(self.input.byte());
        let generation = GENERATION + u64::from(self.input.byte() % 3);
        let mut writer = PacketWriter::new(sender, generation, message, 65_000);
        sections.iter().for_each(|section| assert!(writer.add(section)));
        writer.finish()
    }

    fn claim(&mut self) -> Claim {
        let about = self.input.byte();
        let state = MemberState::from_byte(self.input.byte() % 4).unwrap_or(MemberState::Alive);
        let generation = GENERATION + u64::from(self.input.byte() % 3);
        let status = Status { generation, incarnation: (self.input.byte() % 4).into(), state };
        let mut claim = Claim::bare(key(about), status, (self.input.byte() % 3).into());
        if state == MemberState::Suspect {
            claim.accusers = Accusers::one(key(self.input.byte()));
        } else if self.input.byte() < 128 {
            let message = status_message(claim.key, generation, status.incarnation, state == MemberState::Left);
            claim.proof = Some(member(about, generation).local.signer.sign(&message));
        }
        if self.input.byte() < 128 {
            let other = member(about, generation);
            let mut record = Record::clone(other.local());
            record.version = claim.version;
            if self.input.byte() < 200 {
                record.sign(&other.local.signer);
            }
            claim.record = Some(record);
        }
        claim
    }

    /// Checks the invariants and the output of the node.
    fn check(&mut self) {
        self.node.assert_invariants();
        let mut sent = 0;
        while let Some(transmit) = self.node.poll_transmit() {
            sent += 1;
            assert!(transmit.plaintext.len() <= self.node.settings.max_plaintext_bytes());
            assert!(Packet::decode(&transmit.plaintext).is_ok());
            self.last_sent = transmit.plaintext;
        }
        assert!(sent < 200, "{sent} packets after one input");
        while let Some(request) = self.node.poll_bulk() {
            assert!(request.payload.len() <= MAX_BULK_BYTES && Bulk::decode(&request.payload).is_ok());
            self.last_request = request.id;
        }
        while self.node.poll_event().is_some() {}
    }
}

/// Creates a node that allows only a few members, so that the limits are reached.
fn member(number: u8, generation: u64) -> Membership {
    let identity = Identity {
        id: id(number),
        gossip_address: address(number.into()),
        rpc_address: address(1000 + u16::from(number)),
        generation,
        tags: Tags::default(),
        secrets: NodeSecrets::new([number; 32]),
    };
    let settings = Settings { max_members: MEMBERS_MAX, max_departed: DEPARTED_MAX, ..Settings::default() };
    match Membership::new(settings, identity, number.into(), Time::ZERO) {
        Ok(node) => node,
        Err(error) => unreachable!("{error}"),
    }
}

fn id(number: u8) -> NodeId {
    match NodeId::new(&format!("n{number}")) {
        Ok(id) => id,
        Err(error) => unreachable!("{error}"),
    }
}

fn key(number: u8) -> NodeIdHash {
    id(number).to_hash()
}

fn address(port: u16) -> SocketAddr {
    ([127, 0, 0, 1], port).into()
}

const GENERATION: u64 = 1_790_000_000_000;
const MEMBERS_MAX: usize = 40;
const DEPARTED_MAX: usize = 20;
/// The maximum size of a response: each record once, and 2,048 bucket numbers.
const ANSWER_BYTES_MAX: usize = (MEMBERS_MAX + DEPARTED_MAX + 1) * RECORD_BYTES_MAX + 4 * 2049 + 16;

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn arbitrary_input_violates_no_invariant(data in prop::collection::vec(any::<u8>(), 0..800)) {
            packets(&data);
            bulk(&data);
        }
    }
}
