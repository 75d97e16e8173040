//! Decodes binary data as a sequence of numbers.

use std::{any::type_name, borrow::Cow, marker::PhantomData, slice::Iter};

use serde::{
    de::{Deserialize, DeserializeSeed, Deserializer, Error as _, SeqAccess, Visitor},
    forward_to_deserialize_any,
};

use super::DecodeError;
use crate::wire::codec::{
    depth::{TooDeep, UNCHECKED_DEPTH, UNCHECKED_WRAPPERS},
    value_memory::ValueMemory,
};

/// Passes `bytes` to a visitor as a sequence, with `depth` containers around it.
#[inline]
pub(super) fn visit_sequence<'de, V: Visitor<'de>>(
    bytes: Cow<'_, [u8]>,
    depth: u16,
    memory: &ValueMemory<'_>,
    visitor: V,
) -> Result<V::Value, DecodeError> {
    if !collects_bytes::<V>() {
        return visitor.visit_seq(ByteSequence::new(&bytes, depth, memory));
    }
    // serde's loop checks the capacity for each byte, so the compiler cannot make a copy of it.
    let mut value = visitor.visit_seq(ByteSequence::new(&[], depth, memory))?;
    let Ok(vector) = castaway::cast!(&mut value, &mut Vec<u8>) else {
        return Err(DecodeError::custom("serde's visitor for a `Vec<u8>` has returned another type"));
    };
    *vector = bytes.into_owned();
    Ok(value)
}

/// Returns whether `V` is serde's own visitor for a `Vec<u8>`. If serde renames it, it is only slower.
#[inline(always)]
fn collects_bytes<V>() -> bool {
    let name = type_name::<V>();
    name.starts_with("serde_core::de::impls::") && name.ends_with("::VecVisitor<u8>")
}

/// The remaining bytes of the sequence.
struct ByteSequence<'a> {
    bytes: Iter<'a, u8>,
    /// The number of containers around the sequence.
    depth: u16,
    memory: &'a ValueMemory<'a>,
}

impl<'a> ByteSequence<'a> {
    fn new(bytes: &'a [u8], depth: u16, memory: &'a ValueMemory<'a>) -> Self {
        Self { bytes: bytes.iter(), depth, memory }
    }

    #[inline]
    fn next<'de, S: DeserializeSeed<'de>>(&mut self, seed: S, depth: u16) -> Result<Option<S::Value>, DecodeError> {
        let Some(value) = self.bytes.next() else {
            return Ok(None);
        };
        // Elements of one byte do not count towards the memory limit, because they take as much space in the message.
        if size_of::<S::Value>() > 1 {
            self.memory.add_buffered::<S::Value>(depth)?;
        }
        seed.deserialize(Byte { value: *value, wrappers: UNCHECKED_WRAPPERS }).map(Some)
    }
}

impl<'de> SeqAccess<'de> for ByteSequence<'_> {
    type Error = DecodeError;

    #[inline]
    fn next_element_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, DecodeError> {
        self.next(seed, self.depth)
    }

    #[inline]
    fn next_element<T: Deserialize<'de>>(&mut self) -> Result<Option<T>, DecodeError> {
        self.next(PhantomData::<T>, 0)
    }

    fn size_hint(&self) -> Option<usize> {
        Some(self.bytes.len())
    }
}

/// A byte that is decoded as a number, or as a newtype such as `struct Level(u8)`.
struct Byte {
    value: u8,
    wrappers: u16,
}

impl Byte {
    fn unwrapped(self) -> Result<Self, DecodeError> {
        Ok(Self { wrappers: self.wrappers.checked_sub(1).ok_or(TooDeep::Levels(UNCHECKED_DEPTH))?, ..self })
    }
}

impl<'de> Deserializer<'de> for Byte {
    type Error = DecodeError;

    #[inline]
    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DecodeError> {
        visitor.visit_u8(self.value)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DecodeError> {
        visitor.visit_some(self.unwrapped()?)
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, _: &'static str, visitor: V) -> Result<V::Value, DecodeError> {
        visitor.visit_newtype_struct(self.unwrapped()?)
    }

    forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf unit unit_struct
        seq tuple tuple_struct map struct enum identifier ignored_any
    }
}
