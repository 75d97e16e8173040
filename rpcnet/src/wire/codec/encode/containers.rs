//! Encodes sequences, maps, tuples and structs.

use serde::{
    Serialize, Serializer,
    ser::{
        SerializeMap, SerializeSeq, SerializeStruct, SerializeStructVariant, SerializeTuple, SerializeTupleStruct,
        SerializeTupleVariant,
    },
};

use super::{EncodeError, Encoder, lists::TreePosition, replace_header, write_long_header, write_name};
use crate::wire::codec::{
    marker::*,
    number_text::{NUMBER_NAME, Number},
};

#[derive(Clone, Copy)]
pub(super) enum Kind {
    Array,
    Map,
}

impl Kind {
    #[inline]
    pub(super) fn write_header(self, out: &mut Vec<u8>, length: usize) -> Result<(), EncodeError> {
        let (short, long) = match self {
            Self::Array => (EMPTY_ARRAY, ARRAY_16),
            Self::Map => (EMPTY_MAP, MAP_16),
        };
        if length < 16 {
            out.push(short | length as u8);
            return Ok(());
        }
        write_long_header(out, long, length)
    }
}

macro_rules! tuples {
    ($($trait:ident $method:ident;)*) => {$(
        impl $trait for &mut Encoder<'_> {
            type Ok = ();
            type Error = EncodeError;

            #[inline]
            fn $method<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), EncodeError> {
                value.serialize(&mut **self)
            }

            #[inline]
            fn end(self) -> Result<(), EncodeError> {
                Ok(())
            }
        }
    )*};
}

tuples! {
    SerializeTuple serialize_element;
    SerializeTupleStruct serialize_field;
    SerializeTupleVariant serialize_field;
}

/// A struct, which is encoded as a map or as a row.
pub(crate) struct Struct<'a, 'b> {
    encoder: &'a mut Encoder<'b>,
    start: usize,
    /// The names of a row so far. `None` for a map.
    names: Option<TreePosition>,
}

impl<'a, 'b> Struct<'a, 'b> {
    #[inline(always)]
    pub(super) fn begin(encoder: &'a mut Encoder<'b>, length: usize) -> Result<Self, EncodeError> {
        let start = encoder.out.len();
        let names = if encoder.repeats && length > 0 { encoder.lists.begin_row() } else { None };
        match names {
            // The number of the list is known at the end.
            Some(_) => encoder.out.extend_from_slice(&[ROW, 0]),
            None => encoder.map_header(length)?,
        }
        Ok(Self { encoder, start, names })
    }

    /// Starts the struct of a `serde_json::Number`, which is never a row.
    pub(super) fn begin_number(encoder: &'a mut Encoder<'b>) -> Self {
        let start = encoder.out.len();
        encoder.out.push(ONE_ENTRY);
        Self { encoder, start, names: None }
    }

    /// Replaces the struct of a `serde_json::Number` with the number, unless that would change its text.
    fn replace_with_number<T: Serialize + ?Sized>(&mut self, text: &T) -> Result<bool, EncodeError> {
        let text_start = self.encoder.out.len();
        text.serialize(&mut *self.encoder)?;
        let number = match &self.encoder.out[text_start..] {
            [0xa0..=0xbf, text @ ..] | [STR_8, _, text @ ..] => str::from_utf8(text).ok().and_then(Number::written_as),
            _ => None,
        };
        let Some(number) = number else {
            self.encoder.out.truncate(text_start);
            return Ok(false);
        };
        self.encoder.out.truncate(self.start);
        match number {
            Number::Unsigned(number) => self.encoder.serialize_u64(number)?,
            Number::Negative(number) => self.encoder.serialize_i64(number)?,
            Number::Float(number) => self.encoder.serialize_f64(number)?,
        }
        Ok(true)
    }
}

macro_rules! structs {
    ($($trait:ident)*) => {$(
        impl $trait for Struct<'_, '_> {
            type Ok = ();
            type Error = EncodeError;

            #[inline(always)]
            fn serialize_field<T: Serialize + ?Sized>(
                &mut self,
                name: &'static str,
                value: &T,
            ) -> Result<(), EncodeError> {
                // The compiler knows the name, and removes this branch for all other structs.
                if name == NUMBER_NAME && self.names.is_none() && self.replace_with_number(value)? {
                    return Ok(());
                }
                match &mut self.names {
                    Some(place) => *place = self.encoder.lists.follow(*place, name),
                    None => write_name(self.encoder.out, name)?,
                }
                value.serialize(&mut *self.encoder)
            }

            #[inline(always)]
            fn end(self) -> Result<(), EncodeError> {
                if let Some(place) = self.names {
                    self.encoder.out[self.start + 1] = self.encoder.lists.end_row(place)?;
                }
                Ok(())
            }
        }
    )*};
}

structs! { SerializeStruct SerializeStructVariant }

/// A sequence or map whose elements are counted while they are written. The length that serde passes in advance may be
/// wrong or missing, for example for a struct with `#[serde(flatten)]`.
pub(crate) struct CountedContainer<'a, 'b> {
    encoder: &'a mut Encoder<'b>,
    kind: Kind,
    start: usize,
    expected: usize,
    written: usize,
    /// The value of [`Encoder::repeats`] outside of this container.
    repeats_outside: bool,
}

impl<'a, 'b> CountedContainer<'a, 'b> {
    #[inline]
    pub(super) fn begin(encoder: &'a mut Encoder<'b>, kind: Kind, expected: usize) -> Result<Self, EncodeError> {
        let start = encoder.out.len();
        let repeats_outside = encoder.repeats;
        kind.write_header(encoder.out, expected)?;
        encoder.repeats |= expected > 1;
        Ok(Self { encoder, kind, start, expected, written: 0, repeats_outside })
    }

    /// Returns the buffer, for elements that the caller encodes and then passes to [`Self::count`].
    #[inline]
    pub(super) fn out(&mut self) -> &mut Vec<u8> {
        self.encoder.out
    }

    #[inline]
    pub(super) fn count(&mut self, elements: usize) {
        self.written += elements;
    }

    #[inline]
    fn finish(self) -> Result<(), EncodeError> {
        self.encoder.repeats = self.repeats_outside;
        if self.written == self.expected {
            return Ok(());
        }
        let old_length = match self.expected {
            0..0x10 => 1,
            0x10..0x1_0000 => 3,
            _ => 5,
        };
        replace_header(self.encoder.out, self.start, old_length, |out| self.kind.write_header(out, self.written))
    }
}

impl SerializeSeq for CountedContainer<'_, '_> {
    type Ok = ();
    type Error = EncodeError;

    #[inline]
    fn serialize_element<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), EncodeError> {
        self.encoder.check_room(0)?;
        self.written += 1;
        value.serialize(&mut *self.encoder)
    }

    #[inline]
    fn end(self) -> Result<(), EncodeError> {
        self.finish()
    }
}

impl SerializeMap for CountedContainer<'_, '_> {
    type Ok = ();
    type Error = EncodeError;

    #[inline]
    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Result<(), EncodeError> {
        self.encoder.check_room(0)?;
        self.written += 1;
        key.serialize(&mut *self.encoder)
    }

    #[inline]
    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), EncodeError> {
        value.serialize(&mut *self.encoder)
    }

    #[inline]
    fn end(self) -> Result<(), EncodeError> {
        self.finish()
    }
}
