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
    de::{self, DeserializeSeed, Expected, VariantAccess, Visitor},
};

use super::{
    access::{Elements, Entries, Source, Variant},
    sample::Samples,
};
use crate::{Primitive, names::contained_type};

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
    /// The full name of the visitor's type.
    pub(super) visitor: &'static str,
    /// The declared type of the field, item or argument, without `Option` and smart pointers. It differs from
    /// `type_name` if serde first reads the value into a buffer, as for internally tagged enums.
    pub(super) place: &'static str,
    /// The visitor's description of the values that it expects, which `#[serde(expecting)]` replaces.
    pub(super) expected: String,
}

/// A search for the type at the end of `path`.
pub(super) struct Search<'a> {
    pub(super) path: &'a [Step],
    /// The value that the type at the end of the path gets. Without one, the search records that type.
    pub(super) offer: Option<Offer<'a>>,
    pub(super) samples: &'a Samples,
    pub(super) outcome: RefCell<Outcome>,
}

/// A value for the type at the end of a path.
#[derive(Clone, Copy)]
pub(super) enum Offer<'a> {
    /// A map with sample values for these fields.
    Fields(&'a [&'static str]),
    /// A map whose only entry has this name, and a text that is the name of no variant.
    Tag(&'static str),
    Text(&'a str),
    /// An integer. The surrounding types continue, because an enum checks the integer after it has read it.
    Integer(i64),
}

/// The result of a [`Search`].
#[derive(Default)]
pub(super) struct Outcome {
    pub(super) found: Option<Found>,
    /// The error with which the visitor has refused [`Search::offer`], if any.
    pub(super) rejected: Option<Stop>,
    /// The error of the outermost type, if any.
    pub(super) stop: Option<Stop>,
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
    pub(super) fn next(self) -> Self {
        Self { position: self.position + 1, ..self }
    }

    pub(super) fn at<T>(self) -> Self {
        Self { place: type_name::<T>(), ..self }
    }

    fn visit<'de, V: Visitor<'de>>(self, shape: Shape, visitor: V) -> Result<V::Value, Stop> {
        let sample = self.search.samples.sample();
        let part = Source::Part(self);
        match self.step() {
            Some(Step::Some) => visitor.visit_some(self.next()),
            Some(Step::Newtype) => visitor.visit_newtype_struct(self.next()),
            Some(Step::Item) => visitor.visit_seq(Elements { sample, count: 0, last: Some(self) }),
            Some(Step::Element(index)) => visitor.visit_seq(Elements { sample, count: index, last: Some(self) }),
            Some(Step::Key) => visitor.visit_map(Entries::new(vec![(part, part)])),
            Some(Step::Value) => visitor.visit_map(Entries::new(vec![(Source::Sample(sample), part)])),
            Some(Step::Field(name)) => visitor.visit_map(Entries::new(vec![(Source::Name(name), part)])),
            Some(Step::Content { tag, content, variant }) => {
                let fields = vec![(Source::Name(tag), Source::Name(variant)), (Source::Name(content), part)];
                visitor.visit_map(Entries::new(fields))
            }
            Some(Step::Variant(name)) => visitor.visit_enum(Variant { name, data: self.next() }),
            None => match self.search.offer {
                Some(offer) => self.offer(offer, visitor),
                None => self.record(shape, &visitor),
            },
        }
    }

    fn offer<'de, V: Visitor<'de>>(self, offer: Offer<'_>, visitor: V) -> Result<V::Value, Stop> {
        let result = match offer {
            Offer::Fields(names) => visitor.visit_map(Entries::samples(names, self.search.samples.sample())),
            Offer::Tag(tag) => visitor.visit_map(Entries::new(vec![(Source::Name(tag), Source::Name(UNKNOWN))])),
            Offer::Text(text) => visitor.visit_str(text),
            Offer::Integer(number) => return visitor.visit_i64(number),
        };
        self.search.outcome.borrow_mut().rejected = result.err();
        // Deserialization stops here, because otherwise the surrounding types would request more values.
        Err(Stop::Found)
    }

    /// Records the type at the end of the path.
    fn record<'de, V: Visitor<'de>, T>(self, shape: Shape, visitor: &V) -> Result<T, Stop> {
        let expected = (visitor as &dyn Expected).to_string();
        let place = contained_type(self.place);
        let found = Found { shape, type_name: type_name::<V::Value>(), visitor: type_name::<V>(), place, expected };
        // Only the first shape is recorded, because a type may try another one after the error.
        self.search.outcome.borrow_mut().found.get_or_insert(found);
        Err(Stop::Found)
    }
}

macro_rules! shapes {
    ($($method:ident$(($($argument:ident: $Type:ty),*))?: $shape:expr;)*) => {$(
        fn $method<V: Visitor<'de>>(self, $($($argument: $Type,)*)? visitor: V) -> Result<V::Value, Stop> {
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
        deserialize_unit_struct(name: &'static str): Shape::Unit(name);
        deserialize_newtype_struct(name: &'static str): Shape::Newtype(name);
        deserialize_tuple(length: usize): Shape::Tuple(length);
        deserialize_tuple_struct(name: &'static str, length: usize): Shape::TupleStruct(name, length);
        deserialize_struct(name: &'static str, fields: &'static [&'static str]): Shape::Struct(name, fields);
        deserialize_enum(name: &'static str, variants: &'static [&'static str]): Shape::Enum(name, variants);
    }
}

impl<'de> VariantAccess<'de> for Probe<'_> {
    type Error = Stop;

    fn unit_variant(self) -> Result<(), Stop> {
        self.visit(Shape::UnitVariant, de::IgnoredAny).map(drop)
    }

    fn newtype_variant_seed<T: DeserializeSeed<'de>>(self, seed: T) -> Result<T::Value, Stop> {
        match self.step() {
            Some(_) => Source::Part(self).provide(seed),
            None => self.record(Shape::NewtypeVariant, &de::IgnoredAny),
        }
    }

    shapes! {
        tuple_variant(length: usize): Shape::TupleVariant(length);
        struct_variant(fields: &'static [&'static str]): Shape::StructVariant(fields);
    }
}

/// A name that no variant and no field has.
pub(super) const UNKNOWN: &str = "\0";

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
