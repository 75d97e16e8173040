//! Gives serde access to the entries of maps, the values of rows, and enum variants.

use std::{marker::PhantomData, mem};

use serde::{
    Deserializer as _,
    de::{
        self, Deserialize, DeserializeSeed, EnumAccess, MapAccess, SeqAccess, Unexpected, VariantAccess, Visitor,
        value::BorrowedStrDeserializer,
    },
};

use super::{DecodeError, Decoder};
use crate::wire::codec::{cursor::Cursor, marker::NIL};

/// The remaining entries of a map.
pub(super) struct Elements<'a, 'de> {
    pub(super) decoder: &'a mut Decoder<'de>,
    pub(super) left: &'a mut u32,
    /// The fields of a struct that are expected next, in the order of their declaration.
    pub(super) fields: &'static [&'static str],
    /// The remaining names of a row. `None` if the keys are in the message.
    pub(super) names: Option<Cursor<'de>>,
}

impl Elements<'_, '_> {
    /// Skips the next key if it is one of the expected fields, and returns this field.
    ///
    /// Peers encode the fields of a struct in order. Comparing the bytes with the expected name is much faster than
    /// decoding a string, which must be checked for valid UTF-8.
    fn known_field(&mut self) -> Option<&'static str> {
        if let (None, [field, rest @ ..]) = (&self.names, self.fields)
            && self.decoder.cursor.skip_short_name(field)
        {
            self.fields = rest;
            return Some(field);
        }
        self.search_field()
    }

    #[inline(never)]
    fn search_field(&mut self) -> Option<&'static str> {
        let keys = self.names.as_mut().unwrap_or(&mut self.decoder.cursor);
        let mut fields = self.fields;
        while let [field, rest @ ..] = fields {
            if keys.skip_string(field) {
                self.fields = rest;
                return Some(field);
            }
            fields = rest;
        }
        None
    }
}

impl<'de> MapAccess<'de> for Elements<'_, 'de> {
    type Error = DecodeError;

    #[inline(always)]
    fn next_key_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, DecodeError> {
        let Some(left) = self.left.checked_sub(1) else { return Ok(None) };
        *self.left = left;
        if let Some(field) = self.known_field() {
            return seed.deserialize(BorrowedStrDeserializer::new(field)).map(Some);
        }
        self.decoder.memory.add_key::<S::Value>()?;
        key(self.decoder, &mut self.names, seed).map(Some)
    }

    #[inline(always)]
    fn next_key<K: Deserialize<'de>>(&mut self) -> Result<Option<K>, DecodeError> {
        self.next_key_seed(PhantomData)
    }

    #[inline]
    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, DecodeError> {
        self.decoder.memory.add_buffered::<S::Value>(self.decoder.depth)?;
        seed.deserialize(&mut *self.decoder).map_err(|error| error.in_element(*self.left))
    }

    #[inline(always)]
    fn next_value<T: Deserialize<'de>>(&mut self) -> Result<T, DecodeError> {
        self.decoder.memory.add_value::<T>()?;
        self.decoder.typed().map_err(|error| error.in_element(*self.left))
    }

    #[inline]
    fn next_entry<K: Deserialize<'de>, V: Deserialize<'de>>(&mut self) -> Result<Option<(K, V)>, DecodeError> {
        let Some(key) = self.next_key()? else { return Ok(None) };
        // This is the last entry, so the unused slots are counted once for each map.
        if *self.left == 0 {
            self.decoder.memory.add_unused_slots::<V>()?;
        }
        Ok(Some((key, self.next_value()?)))
    }

    fn size_hint(&self) -> Option<usize> {
        size_hint(*self.left)
    }
}

/// The values of a struct, without their names. Their memory is counted with the struct.
pub(super) struct RowValues<'a, 'de> {
    pub(super) decoder: &'a mut Decoder<'de>,
    pub(super) left: &'a mut u32,
}

impl<'de> SeqAccess<'de> for RowValues<'_, 'de> {
    type Error = DecodeError;

    fn next_element_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, DecodeError> {
        let Some(left) = self.left.checked_sub(1) else { return Ok(None) };
        *self.left = left;
        seed.deserialize(&mut *self.decoder).map(Some).map_err(|error| error.in_element(*self.left))
    }

    #[inline(always)]
    fn next_element<T: Deserialize<'de>>(&mut self) -> Result<Option<T>, DecodeError> {
        let Some(left) = self.left.checked_sub(1) else { return Ok(None) };
        *self.left = left;
        self.decoder.typed().map(Some).map_err(|error| error.in_element(*self.left))
    }

    fn size_hint(&self) -> Option<usize> {
        size_hint(*self.left)
    }
}

/// Decodes a key from the `names` of a row, or else from the message.
#[inline]
fn key<'de, S: DeserializeSeed<'de>>(
    decoder: &mut Decoder<'de>,
    names: &mut Option<Cursor<'de>>,
    seed: S,
) -> Result<S::Value, DecodeError> {
    swap_names(names, &mut decoder.cursor);
    let key = seed.deserialize(&mut *decoder);
    swap_names(names, &mut decoder.cursor);
    key
}

#[inline]
fn swap_names<'de>(names: &mut Option<Cursor<'de>>, cursor: &mut Cursor<'de>) {
    if let Some(names) = names {
        mem::swap(names, cursor);
    }
}

/// Returns the number of remaining elements, or `None` if it is large. Some types reserve memory for this number, and
/// the peer may have sent fewer elements than it has announced.
#[inline]
pub(super) fn size_hint(left: u32) -> Option<usize> {
    (left <= SIZE_HINT_MAX).then_some(left as usize)
}

const SIZE_HINT_MAX: u32 = 16 * 1024;

/// A variant of an enum.
pub(super) struct Variant<'a, 'de> {
    decoder: &'a mut Decoder<'de>,
    has_data: bool,
    /// The names of the enum's variants.
    known: &'static [&'static str],
    /// The position of this variant's name.
    name: Cursor<'de>,
    /// Whether the name is in the list of a row instead of the message.
    is_listed: bool,
}

impl<'a, 'de> Variant<'a, 'de> {
    /// Creates a variant whose name is `listed`, or else the next value.
    #[inline]
    pub(super) fn new(
        decoder: &'a mut Decoder<'de>,
        has_data: bool,
        known: &'static [&'static str],
        listed: Option<Cursor<'de>>,
    ) -> Self {
        let is_listed = listed.is_some();
        Self { name: listed.unwrap_or_else(|| decoder.cursor.clone()), decoder, has_data, known, is_listed }
    }

    /// Returns whether the enum has no variant with this name.
    #[cold]
    fn is_unknown(&self) -> bool {
        let mut decoder = Decoder { cursor: self.name.clone(), ..self.decoder.clone() };
        String::deserialize(&mut decoder).is_ok_and(|name| !self.known.contains(&name.as_str()))
    }

    fn data(self, expected: &'static str) -> Result<&'a mut Decoder<'de>, DecodeError> {
        match self.has_data {
            true => Ok(self.decoder),
            false => Err(de::Error::invalid_type(Unexpected::UnitVariant, &expected)),
        }
    }
}

impl<'de> EnumAccess<'de> for Variant<'_, 'de> {
    type Error = DecodeError;
    type Variant = Self;

    #[inline]
    fn variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<(S::Value, Self), DecodeError> {
        let name = key(self.decoder, &mut self.is_listed.then(|| self.name.clone()), seed)?;
        Ok((name, self))
    }
}

impl<'de> VariantAccess<'de> for Variant<'_, 'de> {
    type Error = DecodeError;

    fn unit_variant(self) -> Result<(), DecodeError> {
        if !self.has_data {
            return Ok(());
        }
        match self.decoder.cursor.peek()? {
            NIL => self.decoder.cursor.byte().map(drop),
            // serde decodes an unknown variant as the one with `#[serde(other)]`, which has no data.
            _ if self.is_unknown() => self.decoder.skip(),
            _ => Err(de::Error::invalid_type(Unexpected::Other("variant with data"), &"unit variant")),
        }
    }

    fn newtype_variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<S::Value, DecodeError> {
        seed.deserialize(self.data("newtype variant")?).map_err(in_data)
    }

    fn newtype_variant<T: Deserialize<'de>>(self) -> Result<T, DecodeError> {
        self.data("newtype variant")?.typed().map_err(in_data)
    }

    fn tuple_variant<V: Visitor<'de>>(self, length: usize, visitor: V) -> Result<V::Value, DecodeError> {
        let decoder = self.data("tuple variant")?;
        decoder.fields_of_variant(|decoder| decoder.deserialize_tuple(length, visitor)).map_err(in_data)
    }

    fn struct_variant<V: Visitor<'de>>(
        self,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, DecodeError> {
        let decoder = self.data("struct variant")?;
        decoder.fields_of_variant(|decoder| decoder.deserialize_struct("", fields, visitor)).map_err(in_data)
    }
}

/// Records that an error has occurred in the data of a variant, which is the only entry of a map.
fn in_data(error: DecodeError) -> DecodeError {
    error.in_element(0)
}
