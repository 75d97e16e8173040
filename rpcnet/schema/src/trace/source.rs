//! The only deserializer that traced types get. A user's crate compiles each type once for each deserializer.

use std::any::type_name;

use serde::{
    Deserializer,
    de::{DeserializeSeed, Error, Unexpected, VariantAccess, Visitor},
};

use super::{
    access::{Elements, Variant},
    probe::{Probe, Stop},
    sample::Sample,
};

/// The origin of a value, an element or a key.
#[derive(Clone, Copy)]
pub(super) enum Source<'a> {
    Sample(Sample<'a>),
    Probe(Probe<'a>),
    Literal(Literal),
}

/// A value that does not depend on the requested type.
#[derive(Clone, Copy)]
pub(super) enum Literal {
    /// The name of a field or of a variant.
    Name(&'static str),
    /// The list `[1]`.
    ListOfOne,
    /// The number 1.
    One,
}

impl Source<'_> {
    pub(super) fn name(name: &'static str) -> Self {
        Self::Literal(Literal::Name(name))
    }

    pub(super) fn provide<'de, T: DeserializeSeed<'de>>(self, seed: T) -> Result<T::Value, Stop> {
        let place = type_name::<T::Value>();
        let source = self.at(place);
        let result = seed.deserialize(source);
        if let (Self::Sample(sample), Err(error)) = (source, &result) {
            sample.learn_integer(place, error);
        }
        result
    }

    /// Returns the source for a value whose declared type has the name `place`.
    fn at(self, place: &'static str) -> Self {
        match self {
            Self::Sample(sample) => Self::Sample(sample.at(place)),
            Self::Probe(probe) => Self::Probe(probe.at(place)),
            Self::Literal(_) => self,
        }
    }
}

impl Literal {
    fn visit<'de, V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Stop> {
        match self {
            Self::Name(name) => visitor.visit_str(name),
            Self::ListOfOne => visitor.visit_seq(Elements::repeat(Source::Literal(Self::One), 1)),
            Self::One => visitor.visit_i64(1),
        }
    }
}

macro_rules! delegate {
    ($($method:ident$(($($argument:ident: $Type:ty),*))?)*) => {$(
        fn $method<V: Visitor<'de>>(self, $($($argument: $Type,)*)? visitor: V) -> Result<V::Value, Stop> {
            match self {
                Self::Sample(sample) => sample.$method($($($argument,)*)? visitor),
                Self::Probe(probe) => probe.$method($($($argument,)*)? visitor),
                Self::Literal(literal) => literal.visit(visitor),
            }
        }
    )*};
}

impl<'de> Deserializer<'de> for Source<'_> {
    type Error = Stop;

    delegate! {
        deserialize_any deserialize_ignored_any deserialize_bool deserialize_char deserialize_f32 deserialize_f64
        deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i64 deserialize_i128
        deserialize_u8 deserialize_u16 deserialize_u32 deserialize_u64 deserialize_u128
        deserialize_str deserialize_string deserialize_identifier deserialize_bytes deserialize_byte_buf
        deserialize_option deserialize_unit deserialize_seq deserialize_map
        deserialize_unit_struct(name: &'static str)
        deserialize_newtype_struct(name: &'static str)
        deserialize_tuple(length: usize)
        deserialize_tuple_struct(name: &'static str, length: usize)
        deserialize_struct(name: &'static str, fields: &'static [&'static str])
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        name: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Stop> {
        match self {
            Self::Sample(sample) => sample.deserialize_enum(name, variants, visitor),
            Self::Probe(probe) => probe.deserialize_enum(name, variants, visitor),
            Self::Literal(Literal::Name(name)) => visitor.visit_enum(Variant { name, data: self }),
            Self::Literal(literal) => literal.visit(visitor),
        }
    }
}

/// A literal stands for a variant without data.
impl<'de> VariantAccess<'de> for Source<'_> {
    type Error = Stop;

    fn unit_variant(self) -> Result<(), Stop> {
        match self {
            Self::Probe(probe) => probe.unit_variant(),
            Self::Sample(_) | Self::Literal(_) => Ok(()),
        }
    }

    fn newtype_variant_seed<T: DeserializeSeed<'de>>(self, seed: T) -> Result<T::Value, Stop> {
        match self {
            Self::Sample(_) => self.provide(seed),
            Self::Probe(probe) => probe.newtype_variant_seed(seed),
            Self::Literal(_) => Err(missing_data("newtype variant")),
        }
    }

    fn tuple_variant<V: Visitor<'de>>(self, length: usize, visitor: V) -> Result<V::Value, Stop> {
        match self {
            Self::Sample(sample) => sample.deserialize_tuple(length, visitor),
            Self::Probe(probe) => probe.tuple_variant(length, visitor),
            Self::Literal(_) => Err(missing_data("tuple variant")),
        }
    }

    fn struct_variant<V: Visitor<'de>>(self, fields: &'static [&'static str], visitor: V) -> Result<V::Value, Stop> {
        match self {
            Self::Sample(_) => visitor.visit_seq(Elements::repeat(self, fields.len())),
            Self::Probe(probe) => probe.struct_variant(fields, visitor),
            Self::Literal(_) => Err(missing_data("struct variant")),
        }
    }
}

fn missing_data(expected: &str) -> Stop {
    Stop::invalid_type(Unexpected::UnitVariant, &expected)
}
