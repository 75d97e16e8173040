//! Reads and writes the records of Protobuf's wire format.

use prost::encoding::{WireType, decode_varint, encode_varint, encoded_len_varint};

use crate::{
    error::{TranscodeError, Transcoded, invalid},
    limits::Depth,
};

/// The bit of a varint's byte that announces another byte.
const CONTINUES: u8 = 0x80;
const VARINT_BITS: u32 = 7;
const KEY_BYTES_MAX: usize = 5;
const WIRE_TYPE_BITS: u32 = 3;

/// The value of a record: a number, or bytes with their length as the number. The default is the zero of all types.
#[derive(Clone, Copy, Default)]
pub(crate) struct Payload<'a> {
    pub(crate) number: u64,
    pub(crate) bytes: &'a [u8],
}

impl<'a> Payload<'a> {
    pub(crate) fn of(bytes: &'a [u8]) -> Self {
        Self { number: bytes.len() as u64, bytes }
    }
}

/// One occurrence of a field.
pub(crate) struct Record<'a> {
    pub(crate) field: u32,
    pub(crate) wire_type: WireType,
    pub(crate) payload: Payload<'a>,
}

/// The unread part of a message.
pub(crate) struct Records<'a>(pub(crate) &'a [u8]);

impl<'a> Records<'a> {
    #[inline(always)]
    pub(crate) fn read(&mut self) -> Transcoded<Option<Record<'a>>> {
        if self.0.is_empty() {
            return Ok(None);
        }
        let (field, wire_type) = self.key()?;
        let payload = match wire_type {
            WireType::StartGroup => self.group(field, Depth::default())?,
            _ => self.payload(wire_type)?,
        };
        Ok(Some(Record { field, wire_type, payload }))
    }

    /// Skips the key of the next record if it has this number and wire type, and returns whether it has. Only finds
    /// the numbers below 2,048, whose keys have up to two bytes.
    #[inline(always)]
    pub(crate) fn skip_key(&mut self, field: u32, wire_type: WireType) -> bool {
        let (key, rest) = match *self.0 {
            [low @ ..CONTINUES, ref rest @ ..] => (low.into(), rest),
            [low, high @ ..CONTINUES, ref rest @ ..] => {
                (u32::from(low - CONTINUES) | u32::from(high) << VARINT_BITS, rest)
            }
            _ => return false,
        };
        let is_next = key == key_of(field, wire_type);
        if is_next {
            self.0 = rest;
        }
        is_next
    }

    #[inline(always)]
    fn key(&mut self) -> Transcoded<(u32, WireType)> {
        let bytes_before = self.0.len();
        let key = u32::try_from(self.varint()?).map_err(|_| malformed())?;
        if bytes_before - self.0.len() > KEY_BYTES_MAX {
            return Err(malformed());
        }
        let wire_type = WireType::try_from(u64::from(key % (1 << WIRE_TYPE_BITS))).map_err(|_| malformed())?;
        match key >> WIRE_TYPE_BITS {
            0 => Err(malformed()),
            field => Ok((field, wire_type)),
        }
    }

    #[inline(always)]
    pub(crate) fn payload(&mut self, wire_type: WireType) -> Transcoded<Payload<'a>> {
        let number = match wire_type {
            WireType::Varint => self.varint()?,
            WireType::SixtyFourBit => u64::from_le_bytes(self.array()?),
            WireType::ThirtyTwoBit => u32::from_le_bytes(self.array()?).into(),
            WireType::LengthDelimited => {
                let length = usize::try_from(self.varint()?).map_err(|_| malformed())?;
                return self.0.split_off(..length).map(Payload::of).ok_or_else(malformed);
            }
            WireType::StartGroup | WireType::EndGroup => return Err(malformed()),
        };
        Ok(Payload { number, bytes: &[] })
    }

    /// Reads a group of proto2, whose start has been read.
    #[cold]
    fn group(&mut self, field: u32, depth: Depth) -> Transcoded<Payload<'a>> {
        let start = self.0;
        loop {
            let length = start.len() - self.0.len();
            match self.key()? {
                (ended, WireType::EndGroup) if ended == field => return Ok(Payload::of(&start[..length])),
                (inner, WireType::StartGroup) => self.group(inner, depth.deeper()?)?,
                (_, wire_type) => self.payload(wire_type)?,
            };
        }
    }

    #[inline(always)]
    fn varint(&mut self) -> Transcoded<u64> {
        self.next_varint().ok_or_else(malformed)
    }

    #[inline(always)]
    fn array<const N: usize>(&mut self) -> Transcoded<[u8; N]> {
        self.next_array().ok_or_else(malformed)
    }

    #[inline(always)]
    pub(crate) fn next_varint(&mut self) -> Option<u64> {
        decode_varint(&mut self.0).ok()
    }

    #[inline(always)]
    pub(crate) fn next_array<const N: usize>(&mut self) -> Option<[u8; N]> {
        let (bytes, rest) = self.0.split_first_chunk()?;
        self.0 = rest;
        Some(*bytes)
    }
}

#[cold]
fn malformed() -> TranscodeError {
    invalid("the message is truncated, or is not Protobuf")
}

#[inline(always)]
pub(crate) fn write_varint(out: &mut Vec<u8>, mut number: u64) {
    while number >= CONTINUES.into() {
        out.push(number as u8 | CONTINUES);
        number >>= VARINT_BITS;
    }
    out.push(number as u8);
}

#[inline(always)]
pub(crate) fn write_key(out: &mut Vec<u8>, field: u32, wire_type: WireType) {
    write_varint(out, key_of(field, wire_type).into());
}

#[inline(always)]
fn key_of(field: u32, wire_type: WireType) -> u32 {
    (field << WIRE_TYPE_BITS) | wire_type as u32
}

#[inline(always)]
pub(crate) fn write_number(out: &mut Vec<u8>, wire_type: WireType, number: u64) {
    match wire_type {
        WireType::ThirtyTwoBit => out.extend_from_slice(&(number as u32).to_le_bytes()),
        WireType::SixtyFourBit => out.extend_from_slice(&number.to_le_bytes()),
        _ => write_varint(out, number),
    }
}

#[inline]
pub(crate) fn write_bytes(out: &mut Vec<u8>, bytes: &[u8]) {
    write_varint(out, bytes.len() as u64);
    out.extend_from_slice(bytes);
}

/// The position of a length that is known only after its bytes have been written.
pub(crate) struct PendingLength {
    position: usize,
    /// The number of bytes that are left free for the length.
    room: usize,
}

impl PendingLength {
    #[inline]
    pub(crate) fn start(out: &mut Vec<u8>) -> Self {
        out.push(0);
        Self { position: out.len() - 1, room: 1 }
    }

    /// Leaves room for a length of about `expected`. The bytes need not move if the guess is good.
    #[inline]
    pub(crate) fn expecting(out: &mut Vec<u8>, expected: usize) -> Self {
        let position = out.len();
        write_varint(out, expected as u64);
        Self { position, room: out.len() - position }
    }

    #[inline]
    pub(crate) fn finish(self, out: &mut Vec<u8>) {
        let Self { position, room } = self;
        let bytes = position + room..out.len();
        let length = bytes.len();
        if room == 1 && length < CONTINUES.into() {
            out[position] = length as u8;
            return;
        }
        let start = position + encoded_len_varint(length as u64);
        if start != bytes.start {
            out.resize(bytes.end.max(start + length), 0);
            out.copy_within(bytes, start);
            out.truncate(start + length);
        }
        encode_varint(length as u64, &mut &mut out[position..start]);
    }
}

/// The integer types of Protobuf.
#[derive(Clone, Copy)]
pub(crate) enum IntegerType {
    Int32,
    Int64,
    Uint32,
    Uint64,
    Sint32,
    Sint64,
}

impl IntegerType {
    /// Returns the type of a field. The types of fixed size differ from these only in their wire type.
    pub(crate) fn of(kind: &prost_reflect::Kind) -> Option<Self> {
        use prost_reflect::Kind;
        Some(match kind {
            Kind::Int32 | Kind::Sfixed32 | Kind::Enum(_) => Self::Int32,
            Kind::Int64 | Kind::Sfixed64 => Self::Int64,
            Kind::Uint32 | Kind::Fixed32 => Self::Uint32,
            Kind::Uint64 | Kind::Fixed64 => Self::Uint64,
            Kind::Sint32 => Self::Sint32,
            Kind::Sint64 => Self::Sint64,
            _ => return None,
        })
    }

    /// Returns the value of a record. The types with 32 bits ignore the upper ones, as in all Protobuf libraries.
    #[inline]
    pub(crate) fn decode(self, number: u64) -> i128 {
        let from_zigzag = |number: u64| (number >> 1) as i64 ^ -((number & 1) as i64);
        match self {
            Self::Int32 => (number as i32).into(),
            Self::Int64 => (number as i64).into(),
            Self::Uint32 => (number as u32).into(),
            Self::Uint64 => number.into(),
            Self::Sint32 => from_zigzag((number as u32).into()).into(),
            Self::Sint64 => from_zigzag(number).into(),
        }
    }

    /// Returns the number in the record of a value, which must be in the type's range.
    #[inline]
    pub(crate) fn encode(self, value: i128) -> u64 {
        match self {
            Self::Sint32 | Self::Sint64 => ((value << 1) ^ (value >> (i128::BITS - 1))) as u64,
            _ => value as u64,
        }
    }

    pub(crate) fn is_zigzag(self) -> bool {
        matches!(self, Self::Sint32 | Self::Sint64)
    }

    /// Returns the smallest and the largest value.
    pub(crate) fn range(self) -> (i128, i128) {
        match self {
            Self::Int32 | Self::Sint32 => (i32::MIN.into(), i32::MAX.into()),
            Self::Int64 | Self::Sint64 => (i64::MIN.into(), i64::MAX.into()),
            Self::Uint32 => (0, u32::MAX.into()),
            Self::Uint64 => (0, u64::MAX.into()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_length_has_its_shortest_form_after_any_guess() {
        const LENGTHS: [usize; 6] = [0, 1, 127, 128, 16_383, 16_384];
        for (length, guess) in LENGTHS.into_iter().flat_map(|length| LENGTHS.map(|guess| (length, guess))) {
            let bytes: Vec<u8> = (1..=u8::MAX).cycle().take(length).collect();
            let [mut out, mut expected] = [vec![7], vec![7]];
            let pending = PendingLength::expecting(&mut out, guess);
            out.extend_from_slice(&bytes);
            pending.finish(&mut out);
            write_bytes(&mut expected, &bytes);
            assert_eq!(out, expected, "{length} bytes instead of {guess}");
        }
    }
}
