//! Finds the type at a given place inside another type, such as the type of a field.
//!
//! A [`Probe`] deserializes a value up to that place. There, it records what the type's `Deserialize` implementation
//! asks for, and stops with an error. So no value has to be created, except for values that a visitor reads earlier,
//! such as the first element of a tuple (see `sample`).

use std::{
    any::type_name,
    cell::RefCell,
    fmt::{self, Display},
};

use serde::{
    Deserializer,
    de::{self, DeserializeSeed, EnumAccess, MapAccess, SeqAccess, VariantAccess, Visitor},
};

use super::{
    description::Primitive,
    names::contained_type,
    sample::{Sample, Samples, text},
};

/// A step on the path from a value to one of its parts, such as a field.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// The value of an `Option`.
    Some,
    /// The field of a newtype struct or variant.
    Newtype,
    /// An item of a sequence.
    Item,
    /// An element of a tuple.
    Element(usize),
    /// A key of a map.
    Key,
    /// A value of a map.
    Value,
    /// A field with a name.
    Field(&'static str),
    /// The data of an enum's variant.
    Variant(&'static str),
    /// The data of a variant of an adjacently tagged enum, which is in the field `content`.
    Content { tag: &'static str, content: &'static str, variant: &'static str },
    /// The field of an internally tagged enum that contains the name of the variant.
    Tag,
}

/// The kind of value that a `Deserialize` implementation requests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Shape {
    Primitive(Primitive),
    Text,
    Bytes,
    Option,
    List,
    Map,
    Tuple(usize),
    Unit(&'static str),
    Newtype(&'static str),
    TupleStruct(&'static str, usize),
    Struct(&'static str, &'static [&'static str]),
    Enum(&'static str, &'static [&'static str]),
    /// Any value, for example for an untagged enum. The type's structure cannot be observed in this case.
    Any,
    UnitVariant,
    NewtypeVariant,
    TupleVariant(usize),
    StructVariant(&'static [&'static str]),
}

/// The type that a search has found.
#[derive(Clone, Debug)]
pub(super) struct Found {
    pub(super) shape: Shape,
    /// The full name of the type that the visitor creates, with its module and its generic arguments.
    pub(super) type_name: &'static str,
    /// The declared type of the field, item or argument, without `Option` and smart pointers. It differs from
    /// `type_name` if serde first reads the value into a buffer, as for internally tagged enums.
    pub(super) place: &'static str,
    /// The visitor's description of the values that it expects.
    pub(super) expected: String,
}

/// A search for the type at the end of `path`.
pub(super) struct Search<'a> {
    pub(super) path: &'a [Step],
    /// If set, the search tries to create the struct at the end of the path, with only these fields. If `None`, it
    /// records the type at the end of the path.
    pub(super) fill: Option<&'a [&'static str]>,
    pub(super) samples: &'a Samples,
    pub(super) found: RefCell<Option<Found>>,
    /// The error that occurred when creating the struct from the fields in `fill`, if any.
    pub(super) rejected: RefCell<Option<Stop>>,
}

/// A deserializer that follows the path of a [`Search`].
#[derive(Clone, Copy)]
pub(super) struct Probe<'a> {
    search: &'a Search<'a>,
    /// The number of steps of the path that were already followed.
    position: usize,
    place: &'static str,
}

/// The reason why deserialization stopped.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Stop {
    /// The probe has reached the end of its path.
    Found,
    MissingField(&'static str),
    DuplicateField(&'static str),
    UnknownField,
    UnknownVariant(&'static [&'static str]),
    Failed(String),
}

impl<'a> Probe<'a> {
    pub(super) fn new(search: &'a Search<'a>, place: &'static str) -> Self {
        Self { search, position: 0, place }
    }

    fn step(self) -> Option<Step> {
        self.search.path.get(self.position).copied()
    }

    /// Returns a probe that has followed one more step of the path.
    fn next(self) -> Self {
        Self { position: self.position + 1, ..self }
    }

    fn at<T>(self) -> Self {
        Self { place: type_name::<T>(), ..self }
    }

    fn sample(self) -> Sample<'a> {
        self.search.samples.sample()
    }

    fn visit<'de, V: Visitor<'de>>(self, shape: Shape, visitor: V) -> Result<V::Value, Stop> {
        match self.step() {
            Some(Step::Some) => visitor.visit_some(self.next()),
            Some(Step::Newtype) => visitor.visit_newtype_struct(self.next()),
            Some(Step::Item | Step::Element(_)) => {
                visitor.visit_seq(Elements { probe: self, position: 0, is_done: false })
            }
            Some(Step::Key | Step::Value) => visitor.visit_map(Entry { probe: self, is_done: false }),
            Some(Step::Field(name)) => visitor.visit_map(Fields::to(self, &[], name)),
            Some(Step::Content { tag, content, variant }) => {
                visitor.visit_map(Fields::to(self, &[(tag, Some(variant))], content))
            }
            Some(Step::Variant(name)) => visitor.visit_enum(Variant { probe: self, name }),
            Some(Step::Tag) => visitor.visit_map(Tag(Some(self))),
            None => match self.search.fill {
                Some(names) => {
                    let filled = visitor.visit_map(Fields::filled(self, names));
                    self.search.rejected.replace(filled.err());
                    // Deserialization stops here, because otherwise the surrounding types would request more values.
                    Err(Stop::Found)
                }
                None => self.record(shape, &visitor),
            },
        }
    }

    /// Records the type at the end of the path.
    fn record<'de, V: Visitor<'de>, T>(self, shape: Shape, visitor: &V) -> Result<T, Stop> {
        let expected = Expected(visitor).to_string();
        let place = contained_type(self.place);
        let found = Found { shape, type_name: type_name::<V::Value>(), place, expected };
        // Only the first shape is recorded, because a type may try another one after the error.
        self.search.found.borrow_mut().get_or_insert(found);
        Err(Stop::Found)
    }
}

/// Formats what a visitor expects.
struct Expected<'a, V>(&'a V);

impl<'de, V: Visitor<'de>> Display for Expected<'_, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.expecting(f)
    }
}

macro_rules! shapes {
    ($($method:ident: $shape:expr;)*) => {$(
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Stop> {
            self.visit($shape, visitor)
        }
    )*};
}

impl<'de> Deserializer<'de> for Probe<'_> {
    type Error = Stop;

    shapes! {
        deserialize_any: Shape::Any;
        deserialize_bool: Shape::Primitive(Primitive::Bool);
        deserialize_i8: Shape::Primitive(Primitive::I8);
        deserialize_i16: Shape::Primitive(Primitive::I16);
        deserialize_i32: Shape::Primitive(Primitive::I32);
        deserialize_i64: Shape::Primitive(Primitive::I64);
        deserialize_i128: Shape::Primitive(Primitive::I128);
        deserialize_u8: Shape::Primitive(Primitive::U8);
        deserialize_u16: Shape::Primitive(Primitive::U16);
        deserialize_u32: Shape::Primitive(Primitive::U32);
        deserialize_u64: Shape::Primitive(Primitive::U64);
        deserialize_u128: Shape::Primitive(Primitive::U128);
        deserialize_f32: Shape::Primitive(Primitive::F32);
        deserialize_f64: Shape::Primitive(Primitive::F64);
        deserialize_char: Shape::Primitive(Primitive::Char);
        deserialize_str: Shape::Text;
        deserialize_string: Shape::Text;
        deserialize_identifier: Shape::Text;
        deserialize_bytes: Shape::Bytes;
        deserialize_byte_buf: Shape::Bytes;
        deserialize_option: Shape::Option;
        deserialize_unit: Shape::Primitive(Primitive::Unit);
        deserialize_seq: Shape::List;
        deserialize_map: Shape::Map;
        deserialize_ignored_any: Shape::Any;
    }

    fn deserialize_unit_struct<V: Visitor<'de>>(self, name: &'static str, visitor: V) -> Result<V::Value, Stop> {
        self.visit(Shape::Unit(name), visitor)
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, name: &'static str, visitor: V) -> Result<V::Value, Stop> {
        self.visit(Shape::Newtype(name), visitor)
    }

    fn deserialize_tuple<V: Visitor<'de>>(self, length: usize, visitor: V) -> Result<V::Value, Stop> {
        self.visit(Shape::Tuple(length), visitor)
    }

    fn deserialize_tuple_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        length: usize,
        visitor: V,
    ) -> Result<V::Value, Stop> {
        self.visit(Shape::TupleStruct(name, length), visitor)
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Stop> {
        self.visit(Shape::Struct(name, fields), visitor)
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        name: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Stop> {
        self.visit(Shape::Enum(name, variants), visitor)
    }
}

/// The elements of a sequence. The path leads to one of them, and the elements before it have sample values.
struct Elements<'a> {
    probe: Probe<'a>,
    position: usize,
    /// Whether the visitor has requested the element that the path leads to. This request returns an error, but the
    /// visitor may ignore it and request more elements.
    is_done: bool,
}

impl<'de> SeqAccess<'de> for Elements<'_> {
    type Error = Stop;

    fn next_element_seed<T: DeserializeSeed<'de>>(&mut self, seed: T) -> Result<Option<T::Value>, Stop> {
        if self.is_done {
            return Ok(None);
        }
        self.position += 1;
        match self.probe.step() {
            Some(Step::Element(index)) if self.position <= index => seed.deserialize(self.probe.sample()).map(Some),
            _ => {
                self.is_done = true;
                seed.deserialize(self.probe.next().at::<T::Value>()).map(Some)
            }
        }
    }
}

/// The only entry of a map. The path leads to its key or its value.
struct Entry<'a> {
    probe: Probe<'a>,
    is_done: bool,
}

impl<'de> MapAccess<'de> for Entry<'_> {
    type Error = Stop;

    fn next_key_seed<K: DeserializeSeed<'de>>(&mut self, seed: K) -> Result<Option<K::Value>, Stop> {
        if std::mem::replace(&mut self.is_done, true) {
            return Ok(None);
        }
        let key = match self.probe.step() {
            Some(Step::Value) => seed.deserialize(self.probe.sample()),
            _ => seed.deserialize(self.probe.next().at::<K::Value>()),
        };
        key.map(Some)
    }

    fn next_value_seed<T: DeserializeSeed<'de>>(&mut self, seed: T) -> Result<T::Value, Stop> {
        seed.deserialize(self.probe.next().at::<T::Value>())
    }
}

/// The fields that the visitor of a struct receives: some with sample values, and then the next field on the probe's
/// path, if any.
struct Fields<'a> {
    probe: Probe<'a>,
    /// The names of the fields with sample values, in reverse order. For the tag of an enum, the second element is the
    /// tag's value: the name of a variant.
    samples: Vec<(&'static str, Option<&'static str>)>,
    /// The name of the field that the path leads to, if any. The visitor receives it after the others.
    last: Option<&'static str>,
    current: Current,
}

#[derive(Clone, Copy)]
enum Current {
    Sample,
    Variant(&'static str),
    Part,
}

impl<'a> Fields<'a> {
    fn to(probe: Probe<'a>, samples: &[(&'static str, Option<&'static str>)], last: &'static str) -> Self {
        Self { probe, samples: samples.to_vec(), last: Some(last), current: Current::Sample }
    }

    fn filled(probe: Probe<'a>, names: &[&'static str]) -> Self {
        let samples = names.iter().rev().map(|name| (*name, None)).collect();
        Self { probe, samples, last: None, current: Current::Sample }
    }
}

impl<'de> MapAccess<'de> for Fields<'_> {
    type Error = Stop;

    fn next_key_seed<K: DeserializeSeed<'de>>(&mut self, seed: K) -> Result<Option<K::Value>, Stop> {
        let name = if let Some((name, variant)) = self.samples.pop() {
            self.current = variant.map_or(Current::Sample, Current::Variant);
            Some(name)
        } else {
            self.current = Current::Part;
            self.last.take()
        };
        name.map(|name| seed.deserialize(text(name))).transpose()
    }

    fn next_value_seed<T: DeserializeSeed<'de>>(&mut self, seed: T) -> Result<T::Value, Stop> {
        match self.current {
            Current::Sample => seed.deserialize(self.probe.sample()),
            Current::Variant(name) => seed.deserialize(text(name)),
            Current::Part => seed.deserialize(self.probe.next().at::<T::Value>()),
        }
    }
}

/// A variant of an enum.
struct Variant<'a> {
    probe: Probe<'a>,
    name: &'static str,
}

impl<'a, 'de> EnumAccess<'de> for Variant<'a> {
    type Error = Stop;
    type Variant = VariantData<'a>;

    fn variant_seed<T: DeserializeSeed<'de>>(self, seed: T) -> Result<(T::Value, VariantData<'a>), Stop> {
        Ok((seed.deserialize(text(self.name))?, VariantData(self.probe.next())))
    }
}

/// The data of a variant.
struct VariantData<'a>(Probe<'a>);

impl<'de> VariantAccess<'de> for VariantData<'_> {
    type Error = Stop;

    fn unit_variant(self) -> Result<(), Stop> {
        self.0.visit(Shape::UnitVariant, de::IgnoredAny).map(drop)
    }

    fn newtype_variant_seed<T: DeserializeSeed<'de>>(self, seed: T) -> Result<T::Value, Stop> {
        match self.0.step() {
            Some(_) => seed.deserialize(self.0.next().at::<T::Value>()),
            None => self.0.record(Shape::NewtypeVariant, &de::IgnoredAny),
        }
    }

    fn tuple_variant<V: Visitor<'de>>(self, length: usize, visitor: V) -> Result<V::Value, Stop> {
        self.0.visit(Shape::TupleVariant(length), visitor)
    }

    fn struct_variant<V: Visitor<'de>>(self, fields: &'static [&'static str], visitor: V) -> Result<V::Value, Stop> {
        self.0.visit(Shape::StructVariant(fields), visitor)
    }
}

/// The tag of an internally tagged enum. Its value matches no variant, so the resulting error lists all variants.
struct Tag<'a>(Option<Probe<'a>>);

impl<'de> MapAccess<'de> for Tag<'_> {
    type Error = Stop;

    fn next_key_seed<K: DeserializeSeed<'de>>(&mut self, seed: K) -> Result<Option<K::Value>, Stop> {
        self.0.take().map(|probe| seed.deserialize(TagName(probe))).transpose()
    }

    fn next_value_seed<T: DeserializeSeed<'de>>(&mut self, seed: T) -> Result<T::Value, Stop> {
        seed.deserialize(text("\0"))
    }
}

/// The name of the field that contains an enum's tag, such as `type`. It is extracted from the output of
/// [`Visitor::expecting`], which contains it in backquotes.
struct TagName<'a>(Probe<'a>);

impl<'de> Deserializer<'de> for TagName<'_> {
    type Error = Stop;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Stop> {
        let expected = Expected(&visitor).to_string();
        let name = expected.split('`').nth(1).unwrap_or_default().to_owned();
        // The caller of the probe takes the tag's field name from the recorded description.
        let _ = self.0.record::<V, ()>(Shape::Any, &visitor);
        visitor.visit_string(name)
    }

    serde::forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf option unit unit_struct
        newtype_struct seq tuple tuple_struct map struct enum identifier ignored_any
    }
}

impl de::Error for Stop {
    fn custom<T: Display>(message: T) -> Self {
        Self::Failed(message.to_string())
    }

    fn missing_field(field: &'static str) -> Self {
        Self::MissingField(field)
    }

    fn duplicate_field(field: &'static str) -> Self {
        Self::DuplicateField(field)
    }

    fn unknown_field(_: &str, _: &'static [&'static str]) -> Self {
        Self::UnknownField
    }

    fn unknown_variant(_: &str, expected: &'static [&'static str]) -> Self {
        Self::UnknownVariant(expected)
    }
}

impl Display for Stop {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Failed(message) => f.write_str(message),
            stop => write!(f, "{stop:?}"),
        }
    }
}

impl std::error::Error for Stop {}
