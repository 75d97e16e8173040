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

use serde::{Deserializer, de::Visitor};

use super::{
    access::{Elements, Entries, Variant},
    integers,
    probe::Stop,
    source::{Literal, Source},
};
use crate::{names::short_name, tensors, texts};

/// Text in the formats of common types: numbers, addresses, UUIDs, times and URLs.
pub(super) const TEXTS: &[&str] = &[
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
    "PT1S",
    "1970-01-01T00:00:00+00:00[UTC]",
];

/// The maximum nesting depth of a value. If a value exceeds it, a different enum variant is tried next.
const DEPTH_MAX: usize = 32;

/// The maximum number of values that are created in one attempt to deserialize a type.
const VALUES_MAX: usize = 100_000;

/// Remembers which sample value to use for each type.
#[derive(Default)]
pub(super) struct Samples {
    /// The index of the value to use for each visitor. Visitors that are not in this map get the first value.
    choices: RefCell<BTreeMap<&'static str, usize>>,
    /// A valid value for each enum that is encoded as an integer, and does not accept 1.
    integers: RefCell<BTreeMap<&'static str, i64>>,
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
        Sample { samples: self, depth: 0, integer: 1 }
    }

    fn choice(&self, visitor: &str) -> usize {
        self.choices.borrow().get(visitor).copied().unwrap_or(0)
    }

    /// Makes the next attempt use the next of `count` sample values for `visitor`. Each attempt changes the value of at
    /// most one type.
    fn reject(&self, visitor: &'static str, count: usize) {
        let next = self.choice(visitor) + 1;
        if next < count && !self.has_changed.get() {
            self.choices.borrow_mut().insert(visitor, next);
            self.has_changed.set(true);
        }
    }
}

/// A deserializer that provides a small value for any type.
#[derive(Clone, Copy)]
pub(super) struct Sample<'a> {
    samples: &'a Samples,
    depth: usize,
    integer: i64,
}

impl<'a> Sample<'a> {
    /// Returns the sample for a value whose declared type has the name `place`.
    pub(super) fn at(self, place: &str) -> Self {
        Self { integer: self.samples.integers.borrow().get(place).copied().unwrap_or(1), ..self }
    }

    /// If `error` lists the integers that the type `place` accepts, makes the next attempt use one of them.
    pub(super) fn learn_integer(self, place: &'static str, error: &Stop) {
        let listed = integers::expected_instead_of(self.integer, error).and_then(|values| values.first().copied());
        let mut integers = self.samples.integers.borrow_mut();
        if let Some(valid) = listed
            && !integers.contains_key(place)
            && !self.samples.has_changed.get()
        {
            integers.insert(place, valid);
            self.samples.has_changed.set(true);
        }
    }

    fn elements(self, count: usize) -> Elements<'a> {
        Elements::repeat(Source::Sample(self), count)
    }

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
        let visitor = type_name::<V>();
        let result = visit(self.samples.choice(visitor));
        if result.is_err() {
            self.samples.reject(visitor, count);
        }
        result
    }
}

/// Defines methods from a table of their arguments and bodies, after the names of the receiver and the visitor.
macro_rules! methods {
    (|$self:ident, $visitor:ident| $($method:ident($($argument:tt: $Type:ty),*) => $body:expr;)*) => {$(
        fn $method<V: Visitor<'de>>($self, $($argument: $Type,)* $visitor: V) -> Result<V::Value, Stop> {
            $body
        }
    )*};
}

impl<'de> Deserializer<'de> for Sample<'_> {
    type Error = Stop;

    methods! {
        |self, visitor|
        deserialize_bool() => visitor.visit_bool(false);
        deserialize_i8() => visitor.visit_i64(self.integer);
        deserialize_i16() => visitor.visit_i64(self.integer);
        deserialize_i32() => visitor.visit_i64(self.integer);
        deserialize_i64() => visitor.visit_i64(self.integer);
        deserialize_i128() => visitor.visit_i128(1);
        deserialize_u8() => visitor.visit_i64(self.integer);
        deserialize_u16() => visitor.visit_i64(self.integer);
        deserialize_u32() => visitor.visit_i64(self.integer);
        deserialize_u64() => visitor.visit_i64(self.integer);
        deserialize_u128() => visitor.visit_u128(1);
        deserialize_f32() => visitor.visit_f32(1.0);
        deserialize_f64() => visitor.visit_f64(1.0);
        deserialize_char() => visitor.visit_char('a');
        deserialize_bytes() => visitor.visit_bytes(&[]);
        deserialize_byte_buf() => visitor.visit_bytes(&[]);
        deserialize_option() => visitor.visit_none();
        deserialize_unit() => visitor.visit_unit();
        deserialize_ignored_any() => visitor.visit_unit();
        deserialize_str() => self.choose::<V>(TEXTS.len(), |index| visitor.visit_str(TEXTS[index]));
        deserialize_string() => self.deserialize_str(visitor);
        deserialize_identifier() => self.deserialize_str(visitor);
        deserialize_seq() => visitor.visit_seq(self.elements(0));
        deserialize_map() => visitor.visit_map(Entries::new(Vec::new()));
        deserialize_unit_struct(_: &'static str) => visitor.visit_unit();
        deserialize_newtype_struct(_: &'static str) => visitor.visit_newtype_struct(Source::Sample(self.nested()?));
        deserialize_tuple(length: usize) => visitor.visit_seq(self.nested()?.elements(length));
        deserialize_tuple_struct(_: &'static str, length: usize) => self.deserialize_tuple(length, visitor);
    }

    /// Passes a text to the known types that are encoded as one, and `()` to all others.
    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Stop> {
        let samples = known_texts(type_name::<V::Value>());
        match &*samples {
            [] => visitor.visit_unit(),
            _ => self.choose::<V>(samples.len(), |index| visitor.visit_str(samples[index])),
        }
    }

    /// Passes the values of the fields in order, without names. `fields` also contains aliases, so a visitor might
    /// otherwise see a field twice and fail. If a visitor accepts only named fields, the next attempt passes the names.
    fn deserialize_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Stop> {
        // A tensor refuses values that do not fit its shape.
        if tensors::element(name).is_some() {
            return visitor.visit_map(Entries::fields(&["shape", "values"], Source::Literal(Literal::ListOfOne)));
        }
        let sample = self.nested()?;
        self.choose::<V>(2, |form| match form {
            0 => visitor.visit_seq(sample.elements(fields.len())),
            _ => visitor.visit_map(Entries::fields(fields, Source::Sample(sample))),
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
            Some(name) => visitor.visit_enum(Variant { name, data: Source::Sample(sample) }),
            None => Err(Stop::Failed("the enum has no variants".into())),
        })
    }
}

/// Returns a sample of each text format that the type with this path is known to have.
fn known_texts(path: &str) -> Vec<&'static str> {
    texts::formats(path, &short_name(path)).map(|known| known.sample).collect()
}
