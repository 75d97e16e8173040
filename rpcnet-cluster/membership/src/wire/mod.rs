//! The encoding of payloads and of bulk messages.
//!
//! ```text
//! packet   version u8 | kind u8 | sender's key u64 | sender's generation u48 | fields of the kind | section*
//! Ping     nonce u32 | digest u64             Ack      nonce u32 | digest u64
//! Request  number u64 | target u64 | address  Nack     number u64
//! Relayed  number u64 | signature             Gossip   -
//! Join     -                                  Welcome  -
//! section  kind u8 | length varint | bytes
//! address  4 or 6 u8 | octets | port u16
//! ```
//!
//! The upper half of the version byte is the oldest version that can read the packet, and the lower half is the version
//! that wrote it. Later versions add sections, and fields at the end of sections. Older ones skip unknown sections, and
//! forward unknown fields of records. Decoders allocate no more memory than the size of their input.

mod bulk;
mod claim;
mod fields;
mod packet;

pub use bulk::MAX_BULK_BYTES;
pub(crate) use bulk::{Bulk, ClaimsWriter};
pub(crate) use claim::Accusers;
pub use claim::Claim;
pub use fields::Malformed;
pub(crate) use fields::{Reader, Writer};
pub(crate) use packet::Load;
pub use packet::{Message, Packet, PacketWriter, Section};

/// The version of the encoding that this code writes.
const VERSION: u8 = 3;

/// The oldest version that can read what this code writes. Version 1 had no signatures. In version 2, replies to
/// indirect probes were not signed.
const READABLE_SINCE: u8 = 3;

fn put_version(writer: &mut Writer) {
    writer.u8(READABLE_SINCE << 4 | VERSION);
}

fn read_version(reader: &mut Reader<'_>) -> Result<(), Malformed> {
    let byte = reader.u8()?;
    let readable_since = byte >> 4;
    let written_by = byte & 0xf;
    if readable_since <= VERSION && written_by >= READABLE_SINCE { Ok(()) } else { Err(Malformed) }
}
