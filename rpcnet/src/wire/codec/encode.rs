//! Encodes values as MessagePack.
//!
//! Types use their human-readable form, as in serde_json. serde requires this: it buffers the content of `flatten` and
//! of tagged and untagged enums, and always reads the human-readable form from the buffer.

mod containers;
mod fixed;
mod lists;
mod sequence;

pub(crate) use lists::SentLists;

use std::{fmt, io::Write};

use serde::{Serialize, Serializer, ser};

use self::containers::{CountedContainer, Kind, Struct};
use super::{copy, marker::*, number_text::NUMBER_NAME, size_limit, spare};
use crate::wire::proto::Encoding;

/// The serializer, which appends one message to a buffer.
pub(super) struct Encoder<'a> {
    out: &'a mut Vec<u8>,
    lists: &'a mut SentLists,
    /// Whether structs are probably repeated here. A single struct is smaller and faster as a map.
    repeats: bool,
    /// The length of `out` beyond which encoding stops.
    end_max: usize,
}

/// Appends a message that belongs to no stream.
#[inline]
pub(super) fn write_single<E>(
    out: &mut Vec<u8>,
    encoding: Encoding,
    bytes_max: usize,
    write_value: impl Fn(&mut Encoder<'_>) -> Result<(), E>,
) -> Result<(), E> {
    write(out, &mut SentLists::new(encoding).with_bytes_max(bytes_max), false, write_value)
}

/// Appends the message that `write` encodes to `out`. `repeats` is `true` for an item of a stream.
#[inline]
pub(super) fn write<E>(
    out: &mut Vec<u8>,
    lists: &mut SentLists,
    repeats: bool,
    write: impl Fn(&mut Encoder<'_>) -> Result<(), E>,
) -> Result<(), E> {
    let start = out.len();
    let end_max = start.saturating_add(size_limit::room(lists.bytes_max()));
    loop {
        write(&mut Encoder { out, lists, repeats, end_max })?;
        if lists.end_message(out, start) {
            return Ok(());
        }
        out.truncate(start);
    }
}

impl Encoder<'_> {
    /// Returns the number of bytes after which encoding stops.
    #[inline]
    fn room(&self) -> usize {
        self.end_max.saturating_sub(self.out.len())
    }

    /// Fails if the message would be too large with `bytes` more bytes.
    #[inline(always)]
    fn check_room(&self, bytes: usize) -> Result<(), EncodeError> {
        if self.out.len().saturating_add(bytes) > self.end_max { Err(EncodeError::too_large()) } else { Ok(()) }
    }

    /// Appends a marker and up to 8 bytes, with one check of the buffer's capacity.
    #[inline(always)]
    fn scalar<const N: usize>(&mut self, marker: u8, bytes: [u8; N]) -> Result<(), EncodeError> {
        let mut encoded = [marker; 9];
        encoded[1..=N].copy_from_slice(&bytes);
        self.out.extend_from_slice(&encoded[..=N]);
        Ok(())
    }

    /// Starts a map whose values probably differ in their types, such as the arguments of a call.
    #[inline]
    pub(super) fn map_header(&mut self, length: usize) -> Result<(), EncodeError> {
        Kind::Map.write_header(self.out, length)
    }

    /// Starts an enum variant with data: a map with one entry, whose key is the variant's name.
    #[inline]
    fn variant(&mut self, name: &str) -> Result<&mut Self, EncodeError> {
        self.out.push(ONE_ENTRY);
        write_string(self.out, name)?;
        Ok(self)
    }
}

/// Defines methods that encode a small integer like a 64-bit integer with the same value.
macro_rules! widen {
    ($($method:ident($Type:ty) => $wide:ident;)*) => {$(
        #[inline]
        fn $method(self, value: $Type) -> Result<(), EncodeError> {
            self.$wide(value.into())
        }
    )*};
}

impl<'a, 'b> Serializer for &'a mut Encoder<'b> {
    type Ok = ();
    type Error = EncodeError;
    type SerializeSeq = CountedContainer<'a, 'b>;
    type SerializeTuple = Self;
    type SerializeTupleStruct = Self;
    type SerializeTupleVariant = Self;
    type SerializeMap = CountedContainer<'a, 'b>;
    type SerializeStruct = Struct<'a, 'b>;
    type SerializeStructVariant = Struct<'a, 'b>;

    #[inline]
    fn serialize_bool(self, value: bool) -> Result<(), EncodeError> {
        self.out.push(if value { TRUE } else { FALSE });
        Ok(())
    }

    widen! {
        serialize_i8(i8) => serialize_i64;
        serialize_i16(i16) => serialize_i64;
        serialize_i32(i32) => serialize_i64;
        serialize_u8(u8) => serialize_u64;
        serialize_u16(u16) => serialize_u64;
        serialize_u32(u32) => serialize_u64;
    }

    #[inline]
    fn serialize_i64(self, value: i64) -> Result<(), EncodeError> {
        match value {
            0.. => self.serialize_u64(value as u64),
            -0x20..0 => self.scalar(value as u8, []),
            -0x80..-0x20 => self.scalar(0xd0, (value as i8).to_be_bytes()),
            -0x8000..-0x80 => self.scalar(0xd1, (value as i16).to_be_bytes()),
            -0x8000_0000..-0x8000 => self.scalar(0xd2, (value as i32).to_be_bytes()),
            _ => self.scalar(0xd3, value.to_be_bytes()),
        }
    }

    fn serialize_i128(self, value: i128) -> Result<(), EncodeError> {
        match (u128::try_from(value), i64::try_from(value)) {
            (Ok(value), _) => self.serialize_u128(value),
            (_, Ok(value)) => self.serialize_i64(value),
            _ => {
                self.out.extend_from_slice(&I128);
                self.out.extend_from_slice(&value.to_be_bytes());
                Ok(())
            }
        }
    }

    #[inline(always)]
    fn serialize_u64(self, value: u64) -> Result<(), EncodeError> {
        match value {
            0..0x80 => self.scalar(value as u8, []),
            0x80..0x100 => self.scalar(0xcc, [value as u8]),
            0x100..0x1_0000 => self.scalar(0xcd, (value as u16).to_be_bytes()),
            0x1_0000..0x1_0000_0000 => self.scalar(0xce, (value as u32).to_be_bytes()),
            _ => self.scalar(0xcf, value.to_be_bytes()),
        }
    }

    fn serialize_u128(self, value: u128) -> Result<(), EncodeError> {
        if let Ok(value) = u64::try_from(value) {
            return self.serialize_u64(value);
        }
        self.out.extend_from_slice(&U128);
        self.out.extend_from_slice(&value.to_be_bytes());
        Ok(())
    }

    #[inline]
    fn serialize_f32(self, value: f32) -> Result<(), EncodeError> {
        self.scalar(F32, value.to_be_bytes())
    }

    #[inline]
    fn serialize_f64(self, value: f64) -> Result<(), EncodeError> {
        self.scalar(F64, value.to_be_bytes())
    }

    fn serialize_char(self, value: char) -> Result<(), EncodeError> {
        self.serialize_str(value.encode_utf8(&mut [0; 4]))
    }

    #[inline]
    fn serialize_str(self, value: &str) -> Result<(), EncodeError> {
        if value.len() > usize::from(u8::MAX) {
            self.check_room(value.len())?;
        }
        write_string(self.out, value)
    }

    #[inline]
    fn serialize_bytes(self, value: &[u8]) -> Result<(), EncodeError> {
        let Ok(length) = u8::try_from(value.len()) else {
            self.check_room(value.len())?;
            return write_long_bytes(self.out, value);
        };
        self.out.extend_from_slice(&[BIN_8, length]);
        self.out.extend_from_slice(value);
        Ok(())
    }

    #[inline]
    fn serialize_none(self) -> Result<(), EncodeError> {
        self.serialize_unit()
    }

    /// Encodes `Some(value)` as the value itself, unless that is nil and would be decoded as `None`.
    #[inline]
    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result<(), EncodeError> {
        let start = self.out.len();
        value.serialize(&mut *self)?;
        match self.out.get(start) {
            Some(&NIL) => {
                self.out.truncate(start);
                self.out.extend_from_slice(&SOME_NIL);
                Ok(())
            }
            Some(&FIX_EXT_1) => Err(ser::Error::custom("`Some(Some(None))` cannot be encoded: use an enum")),
            _ => Ok(()),
        }
    }

    #[inline]
    fn serialize_unit(self) -> Result<(), EncodeError> {
        self.out.push(NIL);
        Ok(())
    }

    fn serialize_unit_struct(self, _: &'static str) -> Result<(), EncodeError> {
        self.serialize_unit()
    }

    #[inline]
    fn serialize_unit_variant(self, _: &'static str, _: u32, variant: &'static str) -> Result<(), EncodeError> {
        self.serialize_str(variant)
    }

    #[inline]
    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, _: &'static str, value: &T) -> Result<(), EncodeError> {
        value.serialize(self)
    }

    #[inline]
    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        _: &'static str,
        _: u32,
        variant: &'static str,
        value: &T,
    ) -> Result<(), EncodeError> {
        value.serialize(self.variant(variant)?)
    }

    #[inline]
    fn serialize_seq(self, length: Option<usize>) -> Result<CountedContainer<'a, 'b>, EncodeError> {
        CountedContainer::begin(self, Kind::Array, length.unwrap_or(0))
    }

    #[inline]
    fn serialize_tuple(self, length: usize) -> Result<Self, EncodeError> {
        Kind::Array.write_header(self.out, length)?;
        Ok(self)
    }

    #[inline]
    fn serialize_tuple_struct(self, _: &'static str, length: usize) -> Result<Self, EncodeError> {
        self.serialize_tuple(length)
    }

    #[inline]
    fn serialize_tuple_variant(
        self,
        _: &'static str,
        _: u32,
        variant: &'static str,
        length: usize,
    ) -> Result<Self, EncodeError> {
        self.variant(variant)?.serialize_tuple(length)
    }

    #[inline]
    fn serialize_map(self, length: Option<usize>) -> Result<CountedContainer<'a, 'b>, EncodeError> {
        CountedContainer::begin(self, Kind::Map, length.unwrap_or(0))
    }

    #[inline]
    fn serialize_struct(self, name: &'static str, length: usize) -> Result<Struct<'a, 'b>, EncodeError> {
        if name == RAW_JSON {
            return Err(ser::Error::custom(RAW_JSON_REFUSED));
        }
        if name == NUMBER_NAME && length == 1 {
            return Ok(Struct::begin_number(self));
        }
        Struct::begin(self, length)
    }

    #[inline]
    fn serialize_struct_variant(
        self,
        _: &'static str,
        _: u32,
        variant: &'static str,
        length: usize,
    ) -> Result<Struct<'a, 'b>, EncodeError> {
        Struct::begin(self.variant(variant)?, length)
    }

    /// Encodes `Vec<u8>` and other sequences of bytes as binary data. serde passes them as sequences of numbers.
    fn collect_seq<I>(self, items: I) -> Result<(), EncodeError>
    where
        I: IntoIterator,
        I::Item: Serialize,
    {
        sequence::write(self, items.into_iter())
    }

    /// Formats the text directly into the buffer instead of allocating a `String`.
    fn collect_str<T: fmt::Display + ?Sized>(self, value: &T) -> Result<(), EncodeError> {
        let start = self.out.len();
        write_string_header(self.out, 0)?;
        write!(self.out, "{value}").map_err(ser::Error::custom)?;
        let length = self.out.len() - start - 1;
        replace_header(self.out, start, 1, |out| write_string_header(out, length))
    }
}

/// The name by which serde_json recognizes its own `RawValue`.
const RAW_JSON: &str = "$serde_json::private::RawValue";
const RAW_JSON_REFUSED: &str = "a `RawValue` can only be encoded as JSON: use a `serde_json::Value` or a `String`";

/// Writes the name of a field. The compiler knows it, and so makes one constant of it and its header.
#[inline(always)]
fn write_name(out: &mut Vec<u8>, name: &'static str) -> Result<(), EncodeError> {
    let mut encoded = [0xa0 | name.len() as u8; 0x20];
    let Some(text) = encoded.get_mut(1..=name.len()) else { return write_string(out, name) };
    text.copy_from_slice(name.as_bytes());
    out.extend_from_slice(&encoded[..=name.len()]);
    Ok(())
}

#[inline]
fn write_string(out: &mut Vec<u8>, text: &str) -> Result<(), EncodeError> {
    write_string_header(out, text.len())?;
    if text.len() > usize::from(u8::MAX) {
        spare::reserve(out, text.len());
    }
    out.extend_from_slice(text.as_bytes());
    Ok(())
}

#[inline]
fn write_string_header(out: &mut Vec<u8>, length: usize) -> Result<(), EncodeError> {
    match length {
        0..0x20 => out.push(0xa0 | length as u8),
        0x20..0x100 => out.extend_from_slice(&[STR_8, length as u8]),
        _ => return write_long_header(out, STR_8 + 1, length),
    }
    Ok(())
}

fn write_long_bytes(out: &mut Vec<u8>, bytes: &[u8]) -> Result<(), EncodeError> {
    write_bytes_header(out, bytes.len())?;
    spare::reserve(out, bytes.len());
    copy::append(out, bytes);
    Ok(())
}

#[inline]
fn write_bytes_header(out: &mut Vec<u8>, length: usize) -> Result<(), EncodeError> {
    match length {
        0..0x100 => out.extend_from_slice(&[BIN_8, length as u8]),
        _ => return write_long_header(out, BIN_8 + 1, length),
    }
    Ok(())
}

/// Writes `marker` and a 2-byte length. If the length does not fit, writes `marker + 1` and a 4-byte length.
fn write_long_header(out: &mut Vec<u8>, marker: u8, length: usize) -> Result<(), EncodeError> {
    if let Ok(length) = u16::try_from(length) {
        out.push(marker);
        out.extend_from_slice(&length.to_be_bytes());
        return Ok(());
    }
    let length =
        u32::try_from(length).map_err(|_| <EncodeError as ser::Error>::custom("a value is longer than 4 GiB"))?;
    out.push(marker + 1);
    out.extend_from_slice(&length.to_be_bytes());
    Ok(())
}

/// Replaces the header that was written before the length of the value was known.
fn replace_header(
    out: &mut Vec<u8>,
    start: usize,
    old_length: usize,
    write: impl FnOnce(&mut Vec<u8>) -> Result<(), EncodeError>,
) -> Result<(), EncodeError> {
    let mut head = Vec::with_capacity(5);
    write(&mut head)?;
    out.splice(start..start + old_length, head);
    Ok(())
}

/// The error for a value that can't be encoded. It has the size of a pointer, so that results fit into a register.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(crate) struct EncodeError(Box<Box<str>>);

impl EncodeError {
    #[cold]
    #[inline(never)]
    fn too_large() -> Self {
        ser::Error::custom(size_limit::EXCEEDED)
    }

    /// Returns whether encoding has stopped at the size limit. A value may have added its own text to the error.
    pub(super) fn is_too_large(&self) -> bool {
        self.0.contains(size_limit::EXCEEDED)
    }

    /// Returns whether the value contains a `RawValue`.
    #[cfg(feature = "json")]
    pub(super) fn is_raw_json(&self) -> bool {
        **self.0 == *RAW_JSON_REFUSED
    }
}

impl ser::Error for EncodeError {
    #[cold]
    fn custom<T: fmt::Display>(message: T) -> Self {
        Self(Box::new(message.to_string().into()))
    }
}
