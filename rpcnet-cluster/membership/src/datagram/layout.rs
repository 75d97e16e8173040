//! Encoding of envelopes, as specified in the [parent module](super).

use super::{
    boot::{BOOT_BYTES, BootId},
    keyring::KeyId,
    ticket::TICKET_BYTES,
};
use crate::ENVELOPE_BYTES;

/// The kind of an envelope.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// Not encrypted. Only for loopback datagrams between nodes without a key.
    Plain = 0,
    /// Requests a challenge. Contains a random number and padding.
    Hello = 1,
    /// Contains a ticket and a payload.
    Data = 2,
    /// Contains a ticket, a ticket for the reverse direction, and a payload.
    Introduction = 3,
    /// Answers a `Hello`, or a datagram with an invalid ticket. Contains a new ticket and the counter of the answered
    /// datagram. Also repeats the random number of the `Hello`, or the invalid ticket.
    Challenge = 4,
}

/// The header of an encrypted datagram. Authenticated, but not encrypted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Head {
    pub(crate) kind: Kind,
    pub(crate) key: KeyId,
    pub(crate) boot: BootId,
    pub(crate) counter: u64,
}

impl Kind {
    /// Returns the kind of a datagram, or `None` if it is unknown.
    pub(crate) fn of(datagram: &[u8]) -> Option<Self> {
        let first = *datagram.first()?;
        KINDS.into_iter().find(|kind| kind.to_byte() == first)
    }

    pub(crate) fn to_byte(self) -> u8 {
        VERSION << 4 | self as u8
    }
}

impl Head {
    /// Decodes a header. Returns `None` if the datagram is too short.
    pub(crate) fn decode(kind: Kind, datagram: &[u8]) -> Option<Self> {
        if datagram.len() < HEAD_BYTES + TAG_BYTES {
            return None;
        }
        let (_, rest) = datagram.split_first()?;
        let (key, rest) = rest.split_first_chunk::<2>()?;
        let (boot, rest) = rest.split_first_chunk::<BOOT_BYTES>()?;
        let (counter, _) = rest.split_first_chunk::<COUNTER_BYTES>()?;
        let key = KeyId::from_bits(u16::from_be_bytes(*key));
        Some(Self { kind, key, boot: BootId::from_bytes(*boot), counter: read_counter(counter) })
    }

    pub(crate) fn encode(&self) -> [u8; HEAD_BYTES] {
        let mut bytes = [0; HEAD_BYTES];
        bytes[0] = self.kind.to_byte();
        bytes[1..3].copy_from_slice(&self.key.to_bits().to_be_bytes());
        bytes[3..11].copy_from_slice(self.boot.as_bytes());
        bytes[11..].copy_from_slice(&write_counter(self.counter));
        bytes
    }

    /// Returns the associated data of the encryption. The associated data of a challenge includes the receiver's boot
    /// id.
    pub(crate) fn aad(&self, addressee: Option<BootId>) -> Aad {
        let mut bytes = [0; AAD_BYTES_MAX];
        bytes[..LABEL.len()].copy_from_slice(LABEL);
        bytes[LABEL.len()..][..HEAD_BYTES].copy_from_slice(&self.encode());
        let mut length = LABEL.len() + HEAD_BYTES;
        if let Some(boot) = addressee {
            bytes[length..][..BOOT_BYTES].copy_from_slice(boot.as_bytes());
            length += BOOT_BYTES;
        }
        Aad { bytes, length }
    }
}

/// Associated data, stored without allocating memory.
pub(crate) struct Aad {
    bytes: [u8; AAD_BYTES_MAX],
    length: usize,
}

impl Aad {
    pub(crate) fn as_slice(&self) -> &[u8] {
        &self.bytes[..self.length]
    }
}

pub(crate) fn read_counter(bytes: &[u8; COUNTER_BYTES]) -> u64 {
    bytes.iter().fold(0, |counter, byte| counter << 8 | u64::from(*byte))
}

pub(crate) fn write_counter(counter: u64) -> [u8; COUNTER_BYTES] {
    let [_, _, _, bytes @ ..] = counter.to_be_bytes();
    bytes
}

/// The version of the datagram format. In version 1, challenges did not repeat the ticket.
const VERSION: u8 = 2;
const KINDS: [Kind; 5] = [Kind::Plain, Kind::Hello, Kind::Data, Kind::Introduction, Kind::Challenge];
const LABEL: &[u8] = b"rpcnet gossip";
const AAD_BYTES_MAX: usize = LABEL.len() + HEAD_BYTES + BOOT_BYTES;

pub(crate) const COUNTER_BYTES: usize = 5;
/// The greatest counter. Enough for 34 years at a thousand datagrams per second.
pub(crate) const COUNTER_MAX: u64 = (1 << (8 * COUNTER_BYTES)) - 1;
pub(crate) const HEAD_BYTES: usize = 1 + 2 + BOOT_BYTES + COUNTER_BYTES;
pub(crate) const TAG_BYTES: usize = 16;
pub(crate) const CHALLENGE_BYTES: usize = HEAD_BYTES + 2 * TICKET_BYTES + COUNTER_BYTES + TAG_BYTES;

/// The maximum size of a datagram. IPv6 guarantees packets of 1,280 bytes.
pub(crate) const DATAGRAM_BYTES_MAX: usize = 1200;
/// The maximum size of the payload in a datagram.
pub(crate) const PAYLOAD_BYTES_MAX: usize = DATAGRAM_BYTES_MAX - HEAD_BYTES - 2 * TICKET_BYTES - TAG_BYTES;

const _: () = assert!(HEAD_BYTES + TICKET_BYTES + TAG_BYTES == ENVELOPE_BYTES);
