//! Gives serde access to the sequences, maps and enums that probes and samples create.

use std::vec;

use serde::de::{DeserializeSeed, EnumAccess, MapAccess, SeqAccess, VariantAccess, value::StrDeserializer};

use super::{
    probe::{Probe, Stop},
    sample::Sample,
};

/// The origin of an element, a key or a value.
#[derive(Clone, Copy)]
pub(super) enum Source<'a> {
    Sample(Sample<'a>),
    /// The name of a field or of a variant.
    Name(&'static str),
    /// The part that the next step of the probe's path leads to.
    Part(Probe<'a>),
}

impl Source<'_> {
    pub(super) fn provide<'de, T: DeserializeSeed<'de>>(self, seed: T) -> Result<T::Value, Stop> {
        match self {
            Self::Sample(sample) => sample.provide(seed),
            Self::Name(name) => seed.deserialize(StrDeserializer::new(name)),
            Self::Part(probe) => seed.deserialize(probe.next().at::<T::Value>()),
        }
    }
}

/// The elements of a sequence: `count` sample values, and then the part that a probe's path leads to, if any.
pub(super) struct Elements<'a> {
    pub(super) sample: Sample<'a>,
    pub(super) count: usize,
    /// Provided only once. The request for it returns an error, but the visitor may ignore the error and request more
    /// elements.
    pub(super) last: Option<Probe<'a>>,
}

impl<'de> SeqAccess<'de> for Elements<'_> {
    type Error = Stop;

    fn next_element_seed<T: DeserializeSeed<'de>>(&mut self, seed: T) -> Result<Option<T::Value>, Stop> {
        let source =
            if self.count > 0 { Some(Source::Sample(self.sample)) } else { self.last.take().map(Source::Part) };
        self.count = self.count.saturating_sub(1);
        source.map(|source| source.provide(seed)).transpose()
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

    /// Creates fields with sample values.
    pub(super) fn samples(names: &[&'static str], sample: Sample<'a>) -> Self {
        Self::new(names.iter().map(|name| (Source::Name(name), Source::Sample(sample))).collect())
    }
}

impl<'de> MapAccess<'de> for Entries<'_> {
    type Error = Stop;

    fn next_key_seed<K: DeserializeSeed<'de>>(&mut self, seed: K) -> Result<Option<K::Value>, Stop> {
        let Some((key, value)) = self.entries.next() else { return Ok(None) };
        self.value = Some(value);
        key.provide(seed).map(Some)
    }

    fn next_value_seed<T: DeserializeSeed<'de>>(&mut self, seed: T) -> Result<T::Value, Stop> {
        self.value.ok_or_else(|| Stop::Failed("a value was requested before its key".into()))?.provide(seed)
    }
}

/// A variant of an enum.
pub(super) struct Variant<D> {
    pub(super) name: &'static str,
    pub(super) data: D,
}

impl<'de, D: VariantAccess<'de, Error = Stop>> EnumAccess<'de> for Variant<D> {
    type Error = Stop;
    type Variant = D;

    fn variant_seed<T: DeserializeSeed<'de>>(self, seed: T) -> Result<(T::Value, D), Stop> {
        Ok((seed.deserialize(StrDeserializer::new(self.name))?, self.data))
    }
}
