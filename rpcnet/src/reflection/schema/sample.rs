//! Creates sample values for the parts of a type that a [`Probe`](super::probe::Probe) has to pass.
//!
//! A probe deserializes a type up to the part that it examines. The visitor of a tuple reads the earlier elements
//! first, and the visitor of a map reads the key before the value, so these need valid values. If a visitor rejects a
//! value, or the value of a recursive type would be infinite, deserialization is repeated with a different value.

use std::{
    any::type_name,
    cell::{Cell, RefCell},
    collections::BTreeMap,
};

use serde::{
    Deserializer,
    de::{
        DeserializeSeed, EnumAccess, IntoDeserializer, MapAccess, SeqAccess, VariantAccess, Visitor,
        value::StrDeserializer,
    },
};

use super::probe::Stop;

/// Text in the formats of common types: numbers, addresses, UUIDs, times and URLs.
const TEXTS: &[&str] = &[
    "",
    "1",
    "a",
    "127.0.0.1",
    "::1",
    "127.0.0.1:1",
    "[::1]:1",
    "00000000-0000-0000-0000-000000000000",
    "1970-01-01T00:00:00Z",
    "1970-01-01T00:00:00",
    "1970-01-01",
    "00:00:00",
    "http://a/",
];

/// The maximum nesting depth of a value. If a value exceeds it, a different enum variant is tried next.
const DEPTH_MAX: usize = 32;

/// The maximum number of values that are created in one attempt to deserialize a type.
const VALUES_MAX: usize = 100_000;

/// Remembers which sample value to use for each type.
#[derive(Default)]
pub(super) struct Samples {
    /// The index of the value to use for each type. Types that are not in this map use the first value.
    choices: RefCell<BTreeMap<&'static str, usize>>,
    has_changed: Cell<bool>,
    /// The number of values created in the current attempt to deserialize a type.
    created: Cell<usize>,
}

impl Samples {
    /// Repeats `attempt` until it succeeds, or until there are no other values to try.
    pub(super) fn retry<T>(&self, mut attempt: impl FnMut() -> T) -> T {
        loop {
            self.has_changed.set(false);
            self.created.set(0);
            let result = attempt();
            if !self.has_changed.get() {
                return result;
            }
        }
    }

    pub(super) fn sample(&self) -> Sample<'_> {
        Sample { samples: self, depth: 0 }
    }

    fn choice<T>(&self) -> usize {
        self.choices.borrow().get(type_name::<T>()).copied().unwrap_or(0)
    }

    /// Makes the next attempt use the next of `count` sample values for `T`. Each attempt changes the value of at most
    /// one type.
    fn reject<T>(&self, count: usize) {
        let next = self.choice::<T>() + 1;
        if next < count && !self.has_changed.get() {
            self.choices.borrow_mut().insert(type_name::<T>(), next);
            self.has_changed.set(true);
        }
    }
}

/// A deserializer that provides a small value for any type.
#[derive(Clone, Copy)]
pub(super) struct Sample<'a> {
    samples: &'a Samples,
    depth: usize,
}

impl Sample<'_> {
    fn nested(self) -> Result<Self, Stop> {
        if self.depth == DEPTH_MAX {
            return Err(Stop::Failed("the value is nested too deeply".into()));
        }
        if self.samples.created.get() == VALUES_MAX {
            return Err(Stop::Failed("the value is too large".into()));
        }
        self.samples.created.update(|created| created + 1);
        Ok(Self { depth: self.depth + 1, ..self })
    }

    /// Calls `visit` with the index of one of `count` sample values. If that fails, the next attempt uses the next
    /// index.
    fn choose<'de, V: Visitor<'de>>(
        self,
        count: usize,
        visit: impl FnOnce(usize) -> Result<V::Value, Stop>,
    ) -> Result<V::Value, Stop> {
        visit(self.samples.choice::<V::Value>()).inspect_err(|_| self.samples.reject::<V::Value>(count))
    }
}

macro_rules! values {
    ($($method:ident: $visit:ident($($value:expr)?);)*) => {$(
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Stop> {
            visitor.$visit($($value)?)
        }
    )*};
}

impl<'de> Deserializer<'de> for Sample<'_> {
    type Error = Stop;

    values! {
        deserialize_any: visit_unit();
        deserialize_bool: visit_bool(false);
        deserialize_i8: visit_i8(1);
        deserialize_i16: visit_i16(1);
        deserialize_i32: visit_i32(1);
        deserialize_i64: visit_i64(1);
        deserialize_i128: visit_i128(1);
        deserialize_u8: visit_u8(1);
        deserialize_u16: visit_u16(1);
        deserialize_u32: visit_u32(1);
        deserialize_u64: visit_u64(1);
        deserialize_u128: visit_u128(1);
        deserialize_f32: visit_f32(1.0);
        deserialize_f64: visit_f64(1.0);
        deserialize_char: visit_char('a');
        deserialize_bytes: visit_bytes(&[]);
        deserialize_byte_buf: visit_bytes(&[]);
        deserialize_option: visit_none();
        deserialize_unit: visit_unit();
        deserialize_ignored_any: visit_unit();
    }

    fn deserialize_str<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Stop> {
        self.choose::<V>(TEXTS.len(), |index| visitor.visit_str(TEXTS[index]))
    }

    fn deserialize_string<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Stop> {
        self.deserialize_str(visitor)
    }

    fn deserialize_identifier<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Stop> {
        self.deserialize_str(visitor)
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Stop> {
        visitor.visit_seq(Values { sample: self, left: 0 })
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Stop> {
        visitor.visit_map(Fields { sample: self, names: [].iter() })
    }

    fn deserialize_unit_struct<V: Visitor<'de>>(self, _: &'static str, visitor: V) -> Result<V::Value, Stop> {
        visitor.visit_unit()
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, _: &'static str, visitor: V) -> Result<V::Value, Stop> {
        visitor.visit_newtype_struct(self.nested()?)
    }

    fn deserialize_tuple<V: Visitor<'de>>(self, length: usize, visitor: V) -> Result<V::Value, Stop> {
        visitor.visit_seq(Values { sample: self.nested()?, left: length })
    }

    fn deserialize_tuple_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        length: usize,
        visitor: V,
    ) -> Result<V::Value, Stop> {
        self.deserialize_tuple(length, visitor)
    }

    /// Passes the values of the fields in order, without names. `fields` also contains aliases, so a visitor might
    /// otherwise see a field twice and fail. If a visitor accepts only named fields, the next attempt passes the names.
    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Stop> {
        let sample = self.nested()?;
        self.choose::<V>(2, |form| match form {
            0 => visitor.visit_seq(Values { sample, left: fields.len() }),
            _ => visitor.visit_map(Fields { sample, names: fields.iter() }),
        })
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Stop> {
        let sample = self.nested()?;
        self.choose::<V>(variants.len(), |index| match variants.get(index) {
            Some(name) => visitor.visit_enum(Variant { sample, name }),
            None => Err(Stop::Failed("the enum has no variants".into())),
        })
    }
}

/// The elements of a tuple.
struct Values<'a> {
    sample: Sample<'a>,
    left: usize,
}

impl<'de> SeqAccess<'de> for Values<'_> {
    type Error = Stop;

    fn next_element_seed<T: DeserializeSeed<'de>>(&mut self, seed: T) -> Result<Option<T::Value>, Stop> {
        if self.left == 0 {
            return Ok(None);
        }
        self.left -= 1;
        seed.deserialize(self.sample).map(Some)
    }
}

/// The fields of a struct.
struct Fields<'a> {
    sample: Sample<'a>,
    names: std::slice::Iter<'static, &'static str>,
}

impl<'de> MapAccess<'de> for Fields<'_> {
    type Error = Stop;

    fn next_key_seed<K: DeserializeSeed<'de>>(&mut self, seed: K) -> Result<Option<K::Value>, Stop> {
        self.names.next().map(|name| seed.deserialize(text(name))).transpose()
    }

    fn next_value_seed<T: DeserializeSeed<'de>>(&mut self, seed: T) -> Result<T::Value, Stop> {
        seed.deserialize(self.sample)
    }
}

/// A variant of an enum.
struct Variant<'a> {
    sample: Sample<'a>,
    name: &'static str,
}

impl<'a, 'de> EnumAccess<'de> for Variant<'a> {
    type Error = Stop;
    type Variant = Sample<'a>;

    fn variant_seed<T: DeserializeSeed<'de>>(self, seed: T) -> Result<(T::Value, Sample<'a>), Stop> {
        Ok((seed.deserialize(text(self.name))?, self.sample))
    }
}

impl<'de> VariantAccess<'de> for Sample<'_> {
    type Error = Stop;

    fn unit_variant(self) -> Result<(), Stop> {
        Ok(())
    }

    fn newtype_variant_seed<T: DeserializeSeed<'de>>(self, seed: T) -> Result<T::Value, Stop> {
        seed.deserialize(self)
    }

    fn tuple_variant<V: Visitor<'de>>(self, length: usize, visitor: V) -> Result<V::Value, Stop> {
        self.deserialize_tuple(length, visitor)
    }

    fn struct_variant<V: Visitor<'de>>(self, fields: &'static [&'static str], visitor: V) -> Result<V::Value, Stop> {
        visitor.visit_seq(Values { sample: self, left: fields.len() })
    }
}

pub(super) fn text(name: &'static str) -> StrDeserializer<'static, Stop> {
    name.into_deserializer()
}
