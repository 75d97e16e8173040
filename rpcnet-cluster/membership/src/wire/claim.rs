//! Claims: statements of members about the state of nodes.

use super::{
    super::{
        node::{INCARNATION_MAX, MemberState, NodeIdHash, Status},
        record::Record,
        signing::Signature,
    },
    Malformed, Reader, Writer,
};

/// The sender's statement about the state of a node. It contains the node's record if other nodes may lack the record.
/// A claim without a record has only about two dozen bytes.
///
/// ```text
/// status    key u64 | generation u48 | version varint | opinion
/// record    opinion | the encoded `Record`
/// opinion   state u8 | incarnation varint | if suspect: phi u16, in tenths | count u8 | accuser u32 * count
///           | if bit 7 of the state is set: the node's signature of its status, 64 bytes
/// ```
#[derive(Clone, Debug, PartialEq)]
pub struct Claim {
    pub key: NodeIdHash,
    pub status: Status,
    /// The version of the node's record that the sender has.
    pub(crate) version: u32,
    /// The suspicion level that the first accuser has measured: see [`super::super::phi`]. Zero unless suspected.
    pub(crate) phi: f32,
    /// The other nodes that suspect the node. Empty unless suspected.
    pub(crate) accusers: Accusers,
    /// The node's signature, which proves that it has announced this incarnation or its departure.
    pub(crate) proof: Option<Signature>,
    pub record: Option<Record>,
}

/// The nodes that independently suspect the same node, identified by short keys.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Accusers {
    keys: [u32; ACCUSERS_MAX],
    count: u8,
}

/// The maximum number of accusers: the first one, and three whose confirmations shorten the timeout of a suspicion to
/// its minimum.
const ACCUSERS_MAX: usize = 4;

impl Accusers {
    pub(crate) fn one(accuser: NodeIdHash) -> Self {
        let mut accusers = Self::default();
        accusers.add(accuser.short());
        accusers
    }

    /// Adds an accuser. Returns false if it is already in the list, or if the list is full.
    pub(crate) fn add(&mut self, accuser: u32) -> bool {
        if self.as_slice().contains(&accuser) || usize::from(self.count) == ACCUSERS_MAX {
            return false;
        }
        self.keys[usize::from(self.count)] = accuser;
        self.count += 1;
        true
    }

    /// Adds accusers. Returns false if none of them was added.
    pub(crate) fn merge(&mut self, others: &Self) -> bool {
        others.as_slice().iter().fold(false, |new, accuser| self.add(*accuser) | new)
    }

    pub(crate) fn as_slice(&self) -> &[u32] {
        &self.keys[..usize::from(self.count)]
    }

    pub(crate) fn contains(&self, accuser: NodeIdHash) -> bool {
        self.as_slice().contains(&accuser.short())
    }
}

impl Claim {
    pub(super) fn encode_status(&self, writer: &mut Writer) {
        writer.u64(self.key.0);
        writer.u48(self.status.generation);
        writer.varint(self.version.into());
        self.encode_opinion(writer);
    }

    pub(super) fn decode_status(reader: &mut Reader<'_>) -> Result<Self, Malformed> {
        let key = NodeIdHash(reader.u64()?);
        let generation = reader.u48()?;
        let version = reader.varint_u32()?;
        let opinion = decode_opinion(reader)?;
        let status = Status { generation, ..opinion.status };
        Ok(Self { key, status, version, ..opinion })
    }

    pub(super) fn encode_record(&self, record: &Record, writer: &mut Writer) {
        self.encode_opinion(writer);
        record.encode(writer);
    }

    pub(super) fn decode_record(reader: &mut Reader<'_>) -> Result<Self, Malformed> {
        let opinion = decode_opinion(reader)?;
        let record = Record::decode(reader)?;
        let status = Status { generation: record.generation, ..opinion.status };
        Ok(Self { key: record.id.to_hash(), status, version: record.version, record: Some(record), ..opinion })
    }

    fn encode_opinion(&self, writer: &mut Writer) {
        writer.u8(self.status.state as u8 | if self.proof.is_some() { SIGNED } else { 0 });
        writer.varint(self.status.incarnation.into());
        if self.status.state == MemberState::Suspect {
            writer.u16((self.phi * 10.0).clamp(0.0, u16::MAX.into()) as u16);
            writer.u8(self.accusers.count);
            for accuser in self.accusers.as_slice() {
                writer.u32(*accuser);
            }
        }
        if let Some(proof) = &self.proof {
            writer.raw(&proof.0);
        }
    }
}

/// This bit in the state's byte means that a signature follows.
const SIGNED: u8 = 0x80;

/// Decodes the fields that claims with and without a record have in common. The caller sets the node's key.
fn decode_opinion(reader: &mut Reader<'_>) -> Result<Claim, Malformed> {
    let byte = reader.u8()?;
    let state = MemberState::from_byte(byte & !SIGNED).ok_or(Malformed)?;
    let incarnation = reader.varint_u32()?;
    if incarnation > INCARNATION_MAX {
        return Err(Malformed);
    }
    let mut claim = Claim::bare(NodeIdHash(0), Status { generation: 0, incarnation, state }, 0);
    if state == MemberState::Suspect {
        claim.phi = f32::from(reader.u16()?) / 10.0;
        for _ in 0..reader.u8()? {
            claim.accusers.add(reader.u32()?);
        }
    }
    if byte & SIGNED != 0 {
        claim.proof = Some(Signature(reader.array()?));
    }
    Ok(claim)
}
