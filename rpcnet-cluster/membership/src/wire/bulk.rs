//! Messages of the bulk channel, a reliable connection for state that does not fit into datagrams: whole views and
//! differences between views.

use super::{super::node::NodeIdHash, Claim, Malformed, Reader, Section, Writer, put_version, read_version};

/// Maximum size of a request or response, in bytes. Enough for 65,000 records of 250 bytes.
pub const MAX_BULK_BYTES: usize = 16 * 1024 * 1024;

/// The maximum number of claims that are kept from one message, which is also the default maximum number of members. It
/// limits memory, because a decoded claim can take 20 times as much space as an encoded one.
const CLAIMS_MAX: usize = 65_536;

/// A request or response on the bulk channel.
///
/// ```text
/// bulk      version u8 | kind u8 | fields of the kind | section*
/// Snapshot  -                           requests the whole view; contains the requester's record
/// Digests   count u16 | u64 * count     a digest for each bucket of nodes; requests the claims in differing buckets
/// Exchange  count varint | u64 * count  the nodes whose records are requested; contains claims that the receiver lacks
/// Claims    count varint | u32 * count  a response; the numbers describe the differing buckets (see below)
/// ```
///
/// In a response to `Digests`, the first number is the number of buckets, and the others are the indexes of the
/// differing ones. Other responses contain no numbers.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Bulk {
    Snapshot { claims: Vec<Claim> },
    Digests { digests: Vec<u64> },
    Exchange { wanted: Vec<NodeIdHash>, claims: Vec<Claim> },
    Claims { buckets: Vec<u32>, claims: Vec<Claim> },
}

impl Bulk {
    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut writer = Writer::default();
        put_version(&mut writer);
        let claims: &[Claim] = match self {
            Self::Snapshot { claims } => {
                writer.u8(1);
                claims
            }
            Self::Digests { digests } => {
                writer.u8(2);
                writer.u16(digests.len() as u16);
                digests.iter().for_each(|digest| writer.u64(*digest));
                &[]
            }
            Self::Exchange { wanted, claims } => {
                writer.u8(3);
                writer.varint(wanted.len() as u64);
                wanted.iter().for_each(|key| writer.u64(key.0));
                claims
            }
            Self::Claims { buckets, claims } => {
                writer.u8(4);
                writer.varint(buckets.len() as u64);
                buckets.iter().for_each(|bucket| writer.u32(*bucket));
                claims
            }
        };
        for claim in claims {
            Section::Claim(claim.clone()).encode(&mut writer);
        }
        writer.finish()
    }

    /// Decodes a message, and drops the claims after the first [`CLAIMS_MAX`]. Fails if any part of it is malformed.
    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, Malformed> {
        if bytes.len() > MAX_BULK_BYTES {
            return Err(Malformed);
        }
        let mut reader = Reader::new(bytes);
        read_version(&mut reader)?;
        // Lists grow while their items are decoded, so that a forged count does not allocate memory.
        Ok(match reader.u8()? {
            1 => Self::Snapshot { claims: claims(&mut reader)? },
            2 => {
                let count = reader.u16()?;
                Self::Digests { digests: (0..count).map(|_| reader.u64()).collect::<Result<_, _>>()? }
            }
            3 => {
                let count = reader.varint()?;
                let wanted = (0..count).map(|_| reader.u64().map(NodeIdHash)).collect::<Result<_, _>>()?;
                Self::Exchange { wanted, claims: claims(&mut reader)? }
            }
            4 => {
                let count = reader.varint()?;
                let buckets = (0..count).map(|_| reader.u32()).collect::<Result<_, _>>()?;
                Self::Claims { buckets, claims: claims(&mut reader)? }
            }
            _ => return Err(Malformed),
        })
    }
}

/// Encodes a [`Bulk::Claims`] message without buckets. Adds one claim at a time, so that the size can be limited
/// without encoding the claims twice.
pub(crate) struct ClaimsWriter(Writer);

impl ClaimsWriter {
    pub(crate) fn new() -> Self {
        let mut writer = Writer::default();
        writer.raw(&Bulk::Claims { buckets: Vec::new(), claims: Vec::new() }.encode());
        Self(writer)
    }

    /// Adds claims until the message would exceed `bytes_max`. Returns whether all of them were added.
    pub(crate) fn add_within(&mut self, bytes_max: usize, claims: impl IntoIterator<Item = Claim>) -> bool {
        claims.into_iter().all(|claim| {
            let before = self.0.len();
            Section::Claim(claim).encode(&mut self.0);
            let fits = self.0.len() <= bytes_max;
            if !fits {
                self.0.truncate(before);
            }
            fits
        })
    }

    pub(crate) fn finish(self) -> Vec<u8> {
        self.0.finish()
    }
}

fn claims(reader: &mut Reader<'_>) -> Result<Vec<Claim>, Malformed> {
    let mut claims = Vec::new();
    while !reader.is_empty() {
        if let Section::Claim(claim) = Section::decode(reader)?
            && claims.len() < CLAIMS_MAX
        {
            claims.push(claim);
        }
    }
    Ok(claims)
}

#[cfg(test)]
mod tests {
    use proptest::{collection::vec, prelude::*};

    use super::{
        super::super::node::{MemberState, Status},
        *,
    };

    fn claim(key: u64) -> Claim {
        let status = Status { generation: 1, incarnation: 2, state: MemberState::Failed };
        Claim::bare(NodeIdHash(key), status, 3)
    }

    fn survives(bulk: &Bulk) {
        assert_eq!(Bulk::decode(&bulk.encode()).as_ref(), Ok(bulk));
    }

    #[test]
    fn requests_and_responses_round_trip() {
        survives(&Bulk::Snapshot { claims: vec![claim(1)] });
        survives(&Bulk::Digests { digests: vec![1, 2, u64::MAX] });
        survives(&Bulk::Exchange { wanted: vec![NodeIdHash(9)], claims: vec![claim(1), claim(2)] });
        survives(&Bulk::Claims { buckets: vec![3], claims: vec![claim(4)] });
    }

    #[test]
    fn forged_counts_allocate_nothing() {
        assert_eq!(Bulk::decode(&[0x33, 3, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x01]), Err(Malformed));
    }

    #[test]
    fn the_number_of_claims_in_a_message_is_limited() {
        let message = Bulk::Snapshot { claims: vec![claim(1); CLAIMS_MAX + 100] };
        let Ok(Bulk::Snapshot { claims }) = Bulk::decode(&message.encode()) else { panic!("it is valid") };
        assert_eq!(claims.len(), CLAIMS_MAX);
    }

    proptest! {
        #[test]
        fn decoding_arbitrary_bytes_never_panics(mut bytes in vec(any::<u8>(), 2..500), kind in 1..5u8) {
            let _ = Bulk::decode(&bytes);
            bytes[0] = 0x33;
            bytes[1] = kind;
            let _ = Bulk::decode(&bytes);
        }
    }
}
