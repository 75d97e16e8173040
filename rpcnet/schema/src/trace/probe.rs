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
    access::{Elements, Entries, Variant},
    sample::Samples,
    source::Source,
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

    /// Returns the part that the next step of the path leads to.
    fn part(self) -> Source<'a> {
        Source::Probe(Self { position: self.position + 1, ..self })
    }

    pub(super) fn at(self, place: &'static str) -> Self {
        Self { place, ..self }
    }

    /// Passes the next input to `visitor`. A user's crate compiles this for each visitor, so it decides nothing.
    fn visit<'de, V: Visitor<'de>>(self, shape: Shape, visitor: V) -> Result<V::Value, Stop> {
        let result = match self.input() {
            Input::Some(value) => visitor.visit_some(value),
            Input::Newtype(value) => visitor.visit_newtype_struct(value),
            Input::Sequence(elements) => visitor.visit_seq(elements),
            Input::Map(entries) => visitor.visit_map(entries),
            Input::Enum(variant) => visitor.visit_enum(variant),
            Input::Text(text) => visitor.visit_str(text),
            Input::Integer(number) => return visitor.visit_i64(number),
            Input::End => return Err(self.record(shape, Visited::by(&visitor))),
        };
        match &result {
            _ if self.step().is_some() => result,
            Ok(_) => Err(self.end_offer(None)),
            Err(rejected) => Err(self.end_offer(Some(rejected))),
        }
    }

    fn input(self) -> Input<'a> {
        let sample = Source::Sample(self.search.samples.sample());
        let part = self.part();
        match self.step() {
            Some(Step::Some) => Input::Some(part),
            Some(Step::Newtype) => Input::Newtype(part),
            Some(Step::Item) => Input::Sequence(Elements::repeat(part, 1)),
            Some(Step::Element(index)) => Input::Sequence(Elements::repeat(sample, index).followed_by(part)),
            Some(Step::Key) => Input::Map(Entries::new(vec![(part, part)])),
            Some(Step::Value) => Input::Map(Entries::new(vec![(sample, part)])),
            Some(Step::Field(name)) => Input::Map(Entries::fields(&[name], part)),
            Some(Step::Content { tag, content, variant }) => {
                let fields = vec![(Source::name(tag), Source::name(variant)), (Source::name(content), part)];
                Input::Map(Entries::new(fields))
            }
            Some(Step::Variant(name)) => Input::Enum(Variant { name, data: part }),
            None => match self.search.offer {
                Some(Offer::Fields(names)) => Input::Map(Entries::fields(names, sample)),
                Some(Offer::Tag(tag)) => Input::Map(Entries::fields(&[tag], Source::name(UNKNOWN))),
                Some(Offer::Text(text)) => Input::Text(text),
                Some(Offer::Integer(number)) => Input::Integer(number),
                None => Input::End,
            },
        }
    }

    /// Records the result of an offer, and stops. Otherwise, the surrounding types would request more values.
    fn end_offer(self, rejected: Option<&Stop>) -> Stop {
        self.search.outcome.borrow_mut().rejected = rejected.cloned();
        Stop::Found
    }

    /// Records the type at the end of the path.
    fn record(self, shape: Shape, visited: Visited<'_>) -> Stop {
        let Visited { type_name, visitor, expected } = visited;
        let place = contained_type(self.place);
        let found = Found { shape, type_name, visitor, place, expected: expected.to_string() };
        // Only the first shape is recorded, because a type may try another one after the error.
        self.search.outcome.borrow_mut().found.get_or_insert(found);
        Stop::Found
    }
}

/// The value that a probe passes to a visitor.
enum Input<'a> {
    Some(Source<'a>),
    Newtype(Source<'a>),
    Sequence(Elements<'a>),
    Map(Entries<'a>),
    Enum(Variant<'a>),
    Text(&'a str),
    Integer(i64),
    /// The path ends here, without an offer.
    End,
}

/// The parts of [`Found`] that come from a visitor.
struct Visited<'a> {
    type_name: &'static str,
    visitor: &'static str,
    expected: &'a dyn Expected,
}

impl<'a> Visited<'a> {
    fn by<'de, V: Visitor<'de>>(visitor: &'a V) -> Self {
        Self { type_name: type_name::<V::Value>(), visitor: type_name::<V>(), expected: visitor }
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
            Some(_) => self.part().provide(seed),
            None => Err(self.record(Shape::NewtypeVariant, Visited::by(&de::IgnoredAny))),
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
