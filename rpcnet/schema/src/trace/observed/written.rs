//! Records what a `Serialize` implementation writes.

use std::{any::type_name, fmt, ops::Deref};

use serde::{Serialize, Serializer, ser};

use crate::{
    description::{Primitive, Type},
    names::{is_set, short_name},
    texts,
};

/// A serialized value. Structs are maps, newtypes are their field, and a variant with data is a map with one entry.
#[derive(Clone, Debug, PartialEq)]
#[allow(missing_docs, reason = "most variants are named after their kind of value")]
pub enum Written {
    /// A value without parts: its type, and its value as text. Each text has the type [`Type::Text`].
    Scalar(Type, String),
    /// The name of a variant without data.
    Variant(&'static str),
    Nothing,
    Present(Box<Written>),
    List(Vec<Written>),
    Set(Vec<Written>),
    Tuple(Vec<Written>),
    /// The entries, and the notes of a struct or variant. serde writes a struct with `flatten` as a plain map.
    Map(MapEntries, Option<StructNotes>),
}

/// The entries of a map in the order of writing, with an index of their names.
#[derive(Clone, Debug, PartialEq)]
pub struct MapEntries {
    entries: Vec<(Written, Written)>,
    /// The positions in `entries`, sorted by name and then by position.
    by_name: Vec<usize>,
}

impl MapEntries {
    fn new(entries: Vec<(Written, Written)>) -> Self {
        let mut by_name = Vec::from_iter(0..entries.len());
        by_name.sort_by_key(|position| entries[*position].0.name());
        Self { entries, by_name }
    }

    fn position(&self, name: &str) -> Option<usize> {
        let name_at = |position: usize| self.entries[position].0.name();
        let first = self.by_name.partition_point(|position| name_at(*position) < Some(name));
        self.by_name.get(first).copied().filter(|position| name_at(*position) == Some(name))
    }
}

impl Deref for MapEntries {
    type Target = [(Written, Written)];

    fn deref(&self) -> &Self::Target {
        &self.entries
    }
}

/// The facts that a struct or variant tells its serializer beside its entries.
#[derive(Clone, Debug, PartialEq)]
pub struct StructNotes {
    pub(super) name: Name,
    /// The fields whose `skip_serializing_if` has applied. serde does not mention those with `skip_serializing`.
    pub(super) skipped: Vec<Name>,
}

/// The error of a `Serialize` implementation.
#[derive(Debug)]
pub struct WriteError(String);

impl WriteError {
    /// Returns the path of the variant, such as `Shape::Circle`, if the cause is its `skip_serializing`.
    pub(super) fn skipped_variant(&self) -> Option<&str> {
        self.0.strip_prefix("the enum variant ")?.strip_suffix(" cannot be serialized")
    }
}

impl fmt::Display for WriteError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for WriteError {}

impl ser::Error for WriteError {
    fn custom<T: fmt::Display>(message: T) -> Self {
        Self(message.to_string())
    }
}

impl Written {
    /// Serializes a value.
    pub fn of<T: Serialize + ?Sized>(value: &T) -> Result<Self, WriteError> {
        value.serialize(Recorder { type_name: type_name::<T>() })
    }

    /// Returns the value inside all `Some`s.
    pub(super) fn without_options(&self) -> &Self {
        if let Self::Present(value) = self { value.without_options() } else { self }
    }

    /// Returns the text or the name of the variant.
    pub(super) fn name(&self) -> Option<&str> {
        match self {
            Self::Scalar(Type::Text(_), text) => Some(text),
            Self::Variant(name) => Some(name),
            _ => None,
        }
    }

    pub(super) fn entries(&self) -> &[(Self, Self)] {
        if let Self::Map(entries, _) = self { entries } else { &[] }
    }

    pub(super) fn notes(&self) -> Option<&StructNotes> {
        if let Self::Map(_, notes) = self { notes.as_ref() } else { None }
    }

    /// Returns the names of the entries.
    pub(super) fn names(&self) -> impl Iterator<Item = &str> {
        self.entries().iter().filter_map(|(key, _)| key.name())
    }

    /// Returns the position of the first entry with this name.
    pub(super) fn position(&self, name: &str) -> Option<usize> {
        if let Self::Map(entries, _) = self { entries.position(name) } else { None }
    }

    pub(super) fn get(&self, name: &str) -> Option<&Self> {
        self.entries().get(self.position(name)?).map(|(_, value)| value)
    }

    /// Returns a map without the entries whose names match.
    pub(super) fn without(&self, matches: impl Fn(&str) -> bool) -> Self {
        let entries = self.entries().iter().filter(|(key, _)| !key.name().is_some_and(&matches));
        Self::Map(MapEntries::new(entries.cloned().collect()), self.notes().cloned())
    }
}

struct Recorder {
    /// The full name of the type that is being serialized.
    type_name: &'static str,
}

/// The parts of a sequence, a tuple, a map or a struct.
struct Parts {
    /// The values, or keys and values in turn.
    parts: Vec<Written>,
    finish: fn(Vec<Written>) -> Written,
    /// The variant whose data these are.
    variant: Option<&'static str>,
    notes: Option<StructNotes>,
}

impl Parts {
    fn new(finish: fn(Vec<Written>) -> Written, variant: Option<&'static str>) -> Result<Self, WriteError> {
        Ok(Self { parts: Vec::new(), finish, variant, notes: None })
    }

    fn of_struct(name: Name, variant: Option<Name>) -> Result<Self, WriteError> {
        Ok(Self { notes: Some(StructNotes { name, skipped: Vec::new() }), ..Self::new(map, variant)? })
    }
}

fn map(parts: Vec<Written>) -> Written {
    let mut parts = parts.into_iter();
    Written::Map(MapEntries::new(std::iter::from_fn(|| parts.next().zip(parts.next())).collect()), None)
}

fn in_variant(variant: &'static str, data: Written) -> Written {
    Written::Map(MapEntries::new(vec![(Written::Variant(variant), data)]), None)
}

macro_rules! primitives {
    ($($method:ident($Type:ty): $primitive:ident,)*) => {$(
        fn $method(self, value: $Type) -> Result<Written, WriteError> {
            Ok(Written::Scalar(Type::Primitive(Primitive::$primitive), value.to_string()))
        }
    )*};
}

type Name = &'static str;

impl Serializer for Recorder {
    type Ok = Written;
    type Error = WriteError;
    type SerializeSeq = Parts;
    type SerializeTuple = Parts;
    type SerializeTupleStruct = Parts;
    type SerializeTupleVariant = Parts;
    type SerializeMap = Parts;
    type SerializeStruct = Parts;
    type SerializeStructVariant = Parts;

    primitives! {
        serialize_bool(bool): Bool, serialize_char(char): Char, serialize_f32(f32): F32, serialize_f64(f64): F64,
        serialize_i8(i8): I8, serialize_i16(i16): I16, serialize_i32(i32): I32, serialize_i64(i64): I64,
        serialize_u8(u8): U8, serialize_u16(u16): U16, serialize_u32(u32): U32, serialize_u64(u64): U64,
        serialize_i128(i128): I128, serialize_u128(u128): U128,
    }

    fn serialize_str(self, text: &str) -> Result<Written, WriteError> {
        let path = self.type_name.trim_start_matches('&');
        let name = short_name(path);
        let ty = texts::formats(path, &name).next().map_or_else(|| texts::unknown(&name), |known| known.ty(&name));
        Ok(Written::Scalar(ty, text.to_owned()))
    }

    fn serialize_bytes(self, bytes: &[u8]) -> Result<Written, WriteError> {
        Ok(Written::Scalar(Type::Binary, format!("{bytes:?}")))
    }

    fn serialize_none(self) -> Result<Written, WriteError> {
        Ok(Written::Nothing)
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result<Written, WriteError> {
        Ok(Written::Present(Box::new(Written::of(value)?)))
    }

    fn serialize_unit(self) -> Result<Written, WriteError> {
        Ok(Written::Scalar(Type::Primitive(Primitive::Unit), String::new()))
    }

    fn serialize_unit_struct(self, _: Name) -> Result<Written, WriteError> {
        self.serialize_unit()
    }

    fn serialize_unit_variant(self, _: Name, _: u32, variant: Name) -> Result<Written, WriteError> {
        Ok(Written::Variant(variant))
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, _: Name, value: &T) -> Result<Written, WriteError> {
        Written::of(value)
    }

    fn serialize_newtype_variant<T>(self, _: Name, _: u32, variant: Name, value: &T) -> Result<Written, WriteError>
    where
        T: Serialize + ?Sized,
    {
        Ok(in_variant(variant, Written::of(value)?))
    }

    fn serialize_seq(self, _: Option<usize>) -> Result<Parts, WriteError> {
        Parts::new(if is_set(self.type_name.trim_start_matches('&')) { Written::Set } else { Written::List }, None)
    }

    fn serialize_tuple(self, _: usize) -> Result<Parts, WriteError> {
        Parts::new(Written::Tuple, None)
    }

    fn serialize_tuple_struct(self, _: Name, _: usize) -> Result<Parts, WriteError> {
        Parts::new(Written::Tuple, None)
    }

    fn serialize_tuple_variant(self, _: Name, _: u32, variant: Name, _: usize) -> Result<Parts, WriteError> {
        Parts::new(Written::Tuple, Some(variant))
    }

    fn serialize_map(self, _: Option<usize>) -> Result<Parts, WriteError> {
        Parts::new(map, None)
    }

    fn serialize_struct(self, name: Name, _: usize) -> Result<Parts, WriteError> {
        Parts::of_struct(name, None)
    }

    fn serialize_struct_variant(self, name: Name, _: u32, variant: Name, _: usize) -> Result<Parts, WriteError> {
        Parts::of_struct(name, Some(variant))
    }
}

/// Implements serde's traits for [`Parts`]. Each method appends its arguments. The one in brackets notes a skipped field.
macro_rules! parts {
    ($($Trait:ident: $($method:ident($($name:ident)?)),+ $([$skip:ident])?;)*) => {$(
        impl ser::$Trait for Parts {
            type Ok = Written;
            type Error = WriteError;

            $(fn $method<T: Serialize + ?Sized>(&mut self, $($name: Name,)? value: &T) -> Result<(), WriteError> {
                self.parts.extend([$(Written::of($name)?,)? Written::of(value)?]);
                Ok(())
            })+

            $(fn $skip(&mut self, name: Name) -> Result<(), WriteError> {
                self.notes.iter_mut().for_each(|notes| notes.skipped.push(name));
                Ok(())
            })?

            fn end(self) -> Result<Written, WriteError> {
                let mut data = (self.finish)(self.parts);
                if let Written::Map(_, notes) = &mut data {
                    *notes = self.notes;
                }
                Ok(match self.variant {
                    Some(variant) => in_variant(variant, data),
                    None => data,
                })
            }
        }
    )*};
}

parts! {
    SerializeSeq: serialize_element();
    SerializeTuple: serialize_element();
    SerializeTupleStruct: serialize_field();
    SerializeTupleVariant: serialize_field();
    SerializeMap: serialize_key(), serialize_value();
    SerializeStruct: serialize_field(name) [skip_field];
    SerializeStructVariant: serialize_field(name) [skip_field];
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn index_finds_the_first_entry_with_a_name() -> Result<(), WriteError> {
        let keys = [Written::of("b")?, Written::of(&1)?, Written::Variant("a"), Written::of("a")?, Written::of("")?];
        let written = map(keys.into_iter().flat_map(|key| [key, Written::Nothing]).collect());
        let positions = ["b", "a", "", "1", "ab", "c"].map(|name| written.position(name));
        assert_eq!(positions, [Some(0), Some(2), Some(4), None, None, None]);
        Ok(())
    }
}
