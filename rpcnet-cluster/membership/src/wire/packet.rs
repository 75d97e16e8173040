//! Payloads of datagrams.

use std::net::SocketAddr;

use super::{
    super::{
        node::{NodeIdHash, Status},
        record::Record,
        signing::Signature,
    },
    Claim, Malformed, Reader, Writer, put_version, read_version,
};

/// A decoded payload.
#[derive(Clone, Debug, PartialEq)]
pub struct Packet {
    pub(crate) sender: NodeIdHash,
    pub(crate) generation: u64,
    pub message: Message,
    pub(crate) sections: Vec<Section>,
}

/// The purpose of a packet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Message {
    /// Requests an `Ack` with the same nonce.
    Ping { nonce: u32, digest: u64 },
    /// Answers a ping, with the digest of the sender's view.
    Ack { nonce: u32, digest: u64 },
    /// Asks the receiver to ping another node (an indirect probe).
    Request { number: u64, target: NodeIdHash, address: SocketAddr },
    /// Answers a `Request`: there is no reply from the target yet.
    Nack { number: u64 },
    /// Answers a `Request`: the target has replied, and has signed the number of the `Request`.
    Relayed { number: u64, signature: Signature },
    /// Spreads updates and asks for records. The sections contain both.
    Gossip,
    /// Requests to join. The sender's record is in the sections. Answered with a `Welcome`.
    Join,
    /// Admits the receiver to the cluster. The records of the sender and of some other members are in the sections.
    Welcome,
}

/// An additional part of a packet.
#[derive(Clone, Debug, PartialEq)]
#[expect(clippy::large_enum_variant, reason = "nearly all sections are claims")]
pub enum Section {
    /// The sender's claim about a node.
    Claim(Claim),
    /// Requests the receiver's record. The reply repeats this number.
    Introduce(u64),
    /// The number from a [`Section::Introduce`], which proves that the sender received it.
    Repeat(u64),
    /// The receiver's address as the sender sees it: the source address of the packet that this one answers.
    Observed(SocketAddr),
    /// Requests the receiver's signature of this number. Used in pings on behalf of another node.
    Prove(u64),
    /// The signature of the number in a [`Section::Prove`].
    Proof(Signature),
    /// The sender's load.
    Load(Load),
    /// A section that only later versions can read.
    Unknown,
}

/// The load of a node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Load {
    /// Counts the changes. Zero if the node has no load.
    pub(crate) number: u32,
    pub(crate) text: Box<str>,
}

impl Load {
    pub(crate) const BYTES_MAX: usize = 32;

    fn decode(reader: &mut Reader<'_>) -> Result<Self, Malformed> {
        let number = reader.varint_u32()?;
        let text = str::from_utf8(reader.bytes()?).map_err(|_| Malformed)?;
        if text.len() <= Self::BYTES_MAX { Ok(Self { number, text: text.into() }) } else { Err(Malformed) }
    }
}

impl Packet {
    /// Decodes a payload.
    ///
    /// # Errors
    ///
    /// Returns an error if any part of the payload is malformed.
    pub fn decode(bytes: &[u8]) -> Result<Self, Malformed> {
        let mut reader = Reader::new(bytes);
        read_version(&mut reader)?;
        let kind = reader.u8()?;
        let sender = NodeIdHash(reader.u64()?);
        let generation = reader.u48()?;
        let message = Message::decode(kind, &mut reader)?;
        let mut sections = Vec::new();
        while !reader.is_empty() {
            sections.push(Section::decode(&mut reader)?);
        }
        Ok(Self { sender, generation, message, sections })
    }
}

impl Packet {
    /// If the sender requests this node's record, returns the number that the reply must repeat.
    pub fn number_to_repeat(&self) -> Option<u64> {
        self.sections.iter().find_map(|section| match section {
            Section::Introduce(number) => Some(*number),
            _ => None,
        })
    }

    /// If the ping is on behalf of another node, returns the number that the reply must sign.
    pub(crate) fn number_to_sign(&self) -> Option<u64> {
        self.sections.iter().find_map(|section| match section {
            Section::Prove(number) => Some(*number),
            _ => None,
        })
    }

    /// Returns this node's address as the sender sees it: the source address of the packet that this one answers.
    pub(crate) fn observed_address(&self) -> Option<SocketAddr> {
        self.sections.iter().find_map(|section| match section {
            Section::Observed(address) => Some(*address),
            _ => None,
        })
    }

    /// Returns the sender's signature of the number in a ping.
    pub(crate) fn signed_number(&self) -> Option<Signature> {
        self.sections.iter().find_map(|section| match section {
            Section::Proof(signature) => Some(*signature),
            _ => None,
        })
    }

    pub(crate) fn load(&self) -> Option<&Load> {
        self.sections.iter().find_map(|section| match section {
            Section::Load(load) => Some(load),
            _ => None,
        })
    }

    /// Returns the sender's claim about itself, with its record.
    pub(crate) fn introduction(&self) -> Option<(&Claim, &Record)> {
        self.sections.iter().find_map(|section| match section {
            Section::Claim(claim) if claim.key == self.sender => Some((claim, claim.record.as_ref()?)),
            _ => None,
        })
    }
}

impl Message {
    fn decode(kind: u8, reader: &mut Reader<'_>) -> Result<Self, Malformed> {
        Ok(match kind {
            1 => Self::Ping { nonce: reader.u32()?, digest: reader.u64()? },
            2 => Self::Ack { nonce: reader.u32()?, digest: reader.u64()? },
            3 => Self::Request { number: reader.u64()?, target: NodeIdHash(reader.u64()?), address: reader.address()? },
            4 => Self::Nack { number: reader.u64()? },
            5 => Self::Relayed { number: reader.u64()?, signature: Signature(reader.array()?) },
            6 => Self::Gossip,
            7 => Self::Join,
            8 => Self::Welcome,
            _ => return Err(Malformed),
        })
    }

    fn encode(self, sender: NodeIdHash, generation: u64, writer: &mut Writer) {
        let mut head = |kind: u8| {
            put_version(writer);
            writer.u8(kind);
            writer.u64(sender.0);
            writer.u48(generation);
        };
        match self {
            Self::Ping { .. } => head(1),
            Self::Ack { .. } => head(2),
            Self::Request { .. } => head(3),
            Self::Nack { .. } => head(4),
            Self::Relayed { .. } => head(5),
            Self::Gossip => head(6),
            Self::Join => head(7),
            Self::Welcome => head(8),
        }
        match self {
            Self::Ping { nonce, digest } | Self::Ack { nonce, digest } => {
                writer.u32(nonce);
                writer.u64(digest);
            }
            Self::Request { number, target, address } => {
                writer.u64(number);
                writer.u64(target.0);
                writer.address(address);
            }
            Self::Nack { number } => writer.u64(number),
            Self::Relayed { number, signature } => {
                writer.u64(number);
                writer.raw(&signature.0);
            }
            Self::Gossip | Self::Join | Self::Welcome => {}
        }
    }
}

const CLAIM: u8 = 1;
const CLAIM_WITH_RECORD: u8 = 2;
const INTRODUCE: u8 = 3;
const OBSERVED: u8 = 4;
const REPEAT: u8 = 5;
const PROVE: u8 = 6;
const PROOF: u8 = 7;
const LOAD: u8 = 8;

impl Section {
    pub(super) fn decode(reader: &mut Reader<'_>) -> Result<Self, Malformed> {
        let kind = reader.u8()?;
        let mut body = Reader::new(reader.bytes()?);
        Ok(match kind {
            CLAIM => Self::Claim(Claim::decode_status(&mut body)?),
            CLAIM_WITH_RECORD => Self::Claim(Claim::decode_record(&mut body)?),
            INTRODUCE => Self::Introduce(body.u64()?),
            REPEAT => Self::Repeat(body.u64()?),
            OBSERVED => Self::Observed(body.address()?),
            PROVE => Self::Prove(body.u64()?),
            PROOF => Self::Proof(Signature(body.array()?)),
            LOAD => Self::Load(Load::decode(&mut body)?),
            _ => Self::Unknown,
        })
    }

    pub(super) fn encode(&self, writer: &mut Writer) {
        let mut body = Writer::default();
        let kind = match self {
            Self::Claim(claim) => match &claim.record {
                Some(record) => {
                    claim.encode_record(record, &mut body);
                    CLAIM_WITH_RECORD
                }
                None => {
                    claim.encode_status(&mut body);
                    CLAIM
                }
            },
            Self::Introduce(number) => {
                body.u64(*number);
                INTRODUCE
            }
            Self::Repeat(number) => {
                body.u64(*number);
                REPEAT
            }
            Self::Observed(address) => {
                body.address(*address);
                OBSERVED
            }
            Self::Prove(number) => {
                body.u64(*number);
                PROVE
            }
            Self::Proof(signature) => {
                body.raw(&signature.0);
                PROOF
            }
            Self::Load(load) => {
                body.varint(load.number.into());
                body.bytes(load.text.as_bytes());
                LOAD
            }
            Self::Unknown => return,
        };
        writer.u8(kind);
        writer.bytes(&body.finish());
    }
}

/// Encodes a payload of limited size.
#[derive(Debug)]
pub struct PacketWriter {
    writer: Writer,
    bytes_max: usize,
}

impl PacketWriter {
    pub fn new(sender: NodeIdHash, generation: u64, message: Message, bytes_max: usize) -> Self {
        let mut writer = Writer::with_capacity(64);
        message.encode(sender, generation, &mut writer);
        Self { writer, bytes_max }
    }

    /// Adds a section. Returns false if it does not fit.
    pub fn add(&mut self, section: &Section) -> bool {
        let before = self.writer.len();
        section.encode(&mut self.writer);
        let fits = self.writer.len() <= self.bytes_max;
        if !fits {
            self.writer.truncate(before);
        }
        fits
    }

    /// Returns whether the remaining space is too small for any claim.
    pub(crate) fn is_full(&self) -> bool {
        self.writer.len() + SMALLEST_CLAIM_BYTES > self.bytes_max
    }

    pub fn finish(self) -> Vec<u8> {
        self.writer.finish()
    }
}

/// The size of a claim that has no record and only one-byte varints, including the section's header.
const SMALLEST_CLAIM_BYTES: usize = 2 + 8 + 6 + 1 + 1 + 1;

impl Claim {
    /// Creates a claim without a record, a signature or accusers.
    pub fn bare(key: NodeIdHash, status: Status, version: u32) -> Self {
        Self { key, status, version, phi: 0.0, accusers: super::Accusers::default(), proof: None, record: None }
    }

    /// Returns whether the claim contains a signature, valid or not.
    pub(crate) fn is_signed(&self) -> bool {
        self.record.is_some() || self.proof.is_some()
    }
}

#[cfg(test)]
mod tests;
