//! Minimal members, which answer and probe like members of an idle cluster.
//!
//! They allow one real node to be measured in a cluster of a thousand on one machine.

use std::net::SocketAddr;

use super::{core::sign, node_id};
use rpcnet_membership::{
    __wire::{Claim, Message, Packet, PacketWriter, Section, Status},
    Identity, MemberState, NodeIdHash, NodeSecrets, Record, Settings, Tags, Time,
    datagram::{Authenticator, BootId, ClusterKey, Keyring, Opened},
};

/// A minimal member.
pub struct FakeMember {
    record: Record,
    authenticator: Authenticator,
    nonce: u32,
    /// The last received digest of another node's view. Sending it back makes the views of both nodes appear equal.
    digest: u64,
}

impl FakeMember {
    /// Creates a member with this index and address. `key` is the key of the cluster.
    pub fn new(index: u32, address: SocketAddr, key: ClusterKey) -> Self {
        let mut secret = [0; 32];
        secret[..4].copy_from_slice(&index.to_be_bytes());
        let mut boot = [1; 8];
        boot[..4].copy_from_slice(&index.to_be_bytes());
        let authenticator = Authenticator::new(Keyring::new(key), BootId::from_bytes(boot), &secret, 100);
        let rpc_address = SocketAddr::new(address.ip(), 0);
        let (id, tags) = (node_id(index as usize), Tags::default());
        let secrets = NodeSecrets::new(secret);
        let identity = Identity { id, gossip_address: address, rpc_address, generation: 1, tags, secrets };
        let record = sign(identity);
        Self { record, authenticator, nonce: 0, digest: 0 }
    }

    /// Handles a datagram. Returns the encrypted reply and its destination, and whether the sender wants to join.
    pub fn handle(
        &mut self,
        now: Time,
        from: SocketAddr,
        datagram: &mut [u8],
    ) -> (Option<(SocketAddr, Vec<u8>)>, bool) {
        let packet = match self.authenticator.open(now, from, datagram) {
            Opened::Payload(payload) => Packet::decode(payload).ok(),
            Opened::Send(to, datagram) => return (Some((to, datagram)), false),
            Opened::Nothing => None,
        };
        let Some(packet) = packet else { return (None, false) };
        match packet.message {
            Message::Ping { nonce, digest } => {
                self.digest = digest;
                (self.send(now, from, Message::Ack { nonce, digest }, &[]), false)
            }
            Message::Ack { digest, .. } => {
                self.digest = digest;
                (None, false)
            }
            // The sender requests this member's record. The sender accepts the record because it arrives from the
            // address that the record contains.
            Message::Gossip if packet.number_to_repeat().is_some() => {
                let records = [self.record.clone()];
                (self.send(now, from, Message::Gossip, &records), false)
            }
            Message::Join => {
                let records = [self.record.clone()];
                (self.send(now, from, Message::Welcome, &records), true)
            }
            _ => (None, false),
        }
    }

    /// Returns an encrypted ping.
    pub fn ping(&mut self, now: Time, to: SocketAddr) -> Option<(SocketAddr, Vec<u8>)> {
        self.nonce += 1;
        let message = Message::Ping { nonce: self.nonce, digest: self.digest };
        self.send(now, to, message, &[])
    }

    /// Returns an encrypted packet with the records of as many other nodes as fit.
    pub fn introduce(&mut self, now: Time, to: SocketAddr, others: &[Record]) -> Option<(SocketAddr, Vec<u8>)> {
        self.send(now, to, Message::Gossip, others)
    }

    /// Returns the record of this member.
    pub fn record(&self) -> &Record {
        &self.record
    }

    fn send(
        &mut self,
        now: Time,
        to: SocketAddr,
        message: Message,
        records: &[Record],
    ) -> Option<(SocketAddr, Vec<u8>)> {
        let own: NodeIdHash = self.record.id.to_hash();
        let mut writer =
            PacketWriter::new(own, self.record.generation, message, Settings::default().max_plaintext_bytes());
        for record in records {
            let status = Status { generation: record.generation, incarnation: 0, state: MemberState::Alive };
            let mut claim = Claim::bare(record.id.to_hash(), status, record.version);
            claim.record = Some(record.clone());
            writer.add(&Section::Claim(claim));
        }
        let mut datagram = Vec::new();
        self.authenticator.seal(now, to, &writer.finish(), &mut datagram).ok()?;
        Some((to, datagram))
    }
}
