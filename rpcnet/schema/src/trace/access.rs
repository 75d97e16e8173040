//! Gives serde access to the sequences, maps and enums that probes and samples create.
//!
//! The generic methods are compiled for each traced type. They use `match`, because each combinator would be compiled
//! for each type, too.

use std::vec;

use serde::de::{DeserializeSeed, EnumAccess, MapAccess, SeqAccess};

use super::{probe::Stop, source::Source};

/// The elements of a sequence: `count` values of one source, and then the part that a probe's path leads to, if any.
pub(super) struct Elements<'a> {
    repeated: Source<'a>,
    count: usize,
    /// Provided only once. The request for it returns an error, but the visitor may ignore the error and request more
    /// elements.
    last: Option<Source<'a>>,
}

impl<'a> Elements<'a> {
    pub(super) fn repeat(repeated: Source<'a>, count: usize) -> Self {
        Self { repeated, count, last: None }
    }

    pub(super) fn followed_by(self, last: Source<'a>) -> Self {
        Self { last: Some(last), ..self }
    }

    fn next_source(&mut self) -> Option<Source<'a>> {
        if self.count == 0 {
            return self.last.take();
        }
        self.count -= 1;
        Some(self.repeated)
    }
}

impl<'de> SeqAccess<'de> for Elements<'_> {
    type Error = Stop;

    fn next_element_seed<T: DeserializeSeed<'de>>(&mut self, seed: T) -> Result<Option<T::Value>, Stop> {
        provide_if_any(self.next_source(), seed)
    }
}

/// The entries of a map, or the fields of a struct.
pub(super) struct Entries<'a> {
    entries: vec::IntoIter<(Source<'a>, Source<'a>)>,
    /// The value for the last key.
    value: Option<Source<'a>>,
}

impl<'a> Entries<'a> {
    pub(super) fn new(entries: Vec<(Source<'a>, Source<'a>)>) -> Self {
        Self { entries: entries.into_iter(), value: None }
    }

    /// Creates fields whose values have the same source.
    pub(super) fn fields(names: &[&'static str], value: Source<'a>) -> Self {
        Self::new(names.iter().map(|name| (Source::name(name), value)).collect())
    }

    fn key_source(&mut self) -> Option<Source<'a>> {
        let (key, value) = self.entries.next()?;
        self.value = Some(value);
        Some(key)
    }
}

impl<'de> MapAccess<'de> for Entries<'_> {
    type Error = Stop;

    fn next_key_seed<K: DeserializeSeed<'de>>(&mut self, seed: K) -> Result<Option<K::Value>, Stop> {
        provide_if_any(self.key_source(), seed)
    }

    fn next_value_seed<T: DeserializeSeed<'de>>(&mut self, seed: T) -> Result<T::Value, Stop> {
        match self.value {
            Some(value) => value.provide(seed),
            None => Err(Stop::Failed("a value was requested before its key".into())),
        }
    }
}

fn provide_if_any<'de, T: DeserializeSeed<'de>>(source: Option<Source<'_>>, seed: T) -> Result<Option<T::Value>, Stop> {
    let Some(source) = source else { return Ok(None) };
    match source.provide(seed) {
        Ok(value) => Ok(Some(value)),
        Err(stop) => Err(stop),
    }
}

/// A variant of an enum.
pub(super) struct Variant<'a> {
    pub(super) name: &'static str,
    pub(super) data: Source<'a>,
}

impl<'de, 'a> EnumAccess<'de> for Variant<'a> {
    type Error = Stop;
    type Variant = Source<'a>;

    fn variant_seed<T: DeserializeSeed<'de>>(self, seed: T) -> Result<(T::Value, Source<'a>), Stop> {
        match seed.deserialize(Source::name(self.name)) {
            Ok(variant) => Ok((variant, self.data)),
            Err(stop) => Err(stop),
        }
    }
}
