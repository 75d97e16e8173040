//! Reads a text again with other forms of its keys and numbers, if its type has refused them.

use std::{any::type_name, cell::Cell};

use serde::de::{Error as _, IgnoredAny, MapAccess, Visitor, value::MapDeserializer};
use serde_json::Error;

use super::{
    keys::{self, Key, Scope},
    refusals::{self, Refusals},
};
use crate::wire::codec::{
    ValueMemory,
    number_text::{NUMBER_NAME, Number},
};

/// The keys and numbers that one reading converts.
#[derive(Clone, Default)]
pub(super) struct Conversions {
    /// The sorted addresses of the keys that are read as numbers or booleans.
    keys: Vec<usize>,
    floats: Floats,
    /// Whether a visitor has been given a number as a map.
    has_passed_map: Cell<bool>,
    /// Whether a value has been read without its type.
    pub(super) has_buffer: Cell<bool>,
}

/// The numbers that are passed as floats. With `arbitrary_precision`, serde_json passes each as a map with its text,
/// which some types need for their digits, and others refuse.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Floats {
    #[default]
    None,
    /// The numbers whose text a float keeps.
    Written,
    /// The numbers whose value a float keeps, such as `19.90`.
    Exact,
    All,
}

impl Floats {
    fn include(self, text: &str) -> bool {
        match self {
            Self::None => false,
            Self::Written => Number::written_as(text).is_some(),
            Self::Exact => Number::exact(text).is_some(),
            Self::All => true,
        }
    }

    fn wider(self) -> Self {
        match self {
            Self::None => Self::Written,
            Self::Written => Self::Exact,
            Self::Exact | Self::All => Self::All,
        }
    }
}

impl Conversions {
    /// Returns the value that a borrowed string stands for, if it is a converted key.
    #[inline]
    pub(super) fn key(&self, text: &str) -> Option<Key> {
        self.keys.binary_search(&text.as_ptr().addr()).ok().and_then(|_| Key::parse(text))
    }

    /// Passes the number of a map for which [`is_number`] holds to a visitor.
    pub(super) fn visit_number<'de, A: MapAccess<'de>, V: Visitor<'de>>(
        &self,
        mut map: A,
        visitor: V,
    ) -> Result<V::Value, A::Error> {
        let (IgnoredAny, text): (_, String) = map.next_entry()?.ok_or_else(|| A::Error::custom("invalid number"))?;
        match self.float(&text, type_name::<V>()) {
            Some(float) => visitor.visit_f64(float),
            None => visitor.visit_map(MapDeserializer::new([(NUMBER_NAME, text)].into_iter())),
        }
    }

    fn float(&self, text: &str, visitor: &str) -> Option<f64> {
        if visitor.trim_start_matches('<').starts_with("serde_json::") {
            return None;
        }
        // The gateway's values would accept the map as an object.
        let floats = if visitor.contains("rpcnet_schema::") { Floats::All } else { self.floats };
        let float = text.parse().ok().filter(|float: &f64| float.is_finite() && floats.include(text));
        self.has_passed_map.set(self.has_passed_map.get() || float.is_none());
        float
    }

    /// Returns the conversions for the next reading, or `None` if it would not differ from this one.
    #[cold]
    fn after(&self, text: &[u8], refusals: &Refusals, has_failed: bool, scope: Scope) -> Option<Self> {
        let mut next = Self { has_passed_map: false.into(), ..self.clone() };
        if !refusals.strings.is_empty() {
            next.keys.extend(keys::related(text, &refusals.strings, scope));
            next.keys.sort_unstable();
            next.keys.dedup();
        }
        let has_new_keys = next.keys.len() > self.keys.len();
        if self.has_passed_map.get() && (refusals.floats > self.floats || (has_failed && !has_new_keys)) {
            next.floats = self.floats.wider();
        }
        (has_new_keys || next.floats != self.floats).then_some(next)
    }
}

/// Returns whether a map of serde_json is a number.
#[inline]
pub(super) fn is_number<A>() -> bool {
    type_name::<A>() == "serde_json::number::NumberDeserializer"
}

/// The scopes before [`Scope::All`], after which no key is left.
const NARROW_SCOPES: [Scope; 3] = [Scope::Object, Scope::Field, Scope::Depth];
/// The bytes that the readings with one [`Scope`] may have in total, which limits the work for a large text.
const BYTES_PER_SCOPE: usize = 3 << 20;
const READINGS_PER_SCOPE_MIN: usize = 2;
const READINGS_PER_SCOPE_MAX: usize = 12;

/// Calls `read` until the type refuses nothing that can be converted.
///
/// A reading can succeed after a refusal, with a later variant of an untagged enum or with `None` for a flattened
/// option. Its result counts only if no later reading succeeds.
pub(super) fn read_until_accepted(
    text: &[u8],
    memory: &ValueMemory<'_>,
    read: &mut dyn FnMut(&Conversions) -> Result<(), Error>,
) -> Result<(), Error> {
    let per_scope = (BYTES_PER_SCOPE / text.len().max(1)).clamp(READINGS_PER_SCOPE_MIN, READINGS_PER_SCOPE_MAX);
    // Only these readings widen the scope. The others are limited by the steps of `Floats`.
    let mut readings_with_new_keys = 0;
    let before = memory.mark();
    let mut read = |conversions: &Conversions| {
        memory.rewind(before);
        refusals::record(|| read(conversions))
    };
    let mut conversions = Conversions::default();
    let mut accepted = None;
    loop {
        let (result, refusals) = read(&conversions);
        if memory.depth.needs_larger_stack() {
            return result;
        }
        let is_final = result.is_ok() && refusals.strings.is_empty() && refusals.floats == Floats::None;
        let scope = NARROW_SCOPES.get(readings_with_new_keys / per_scope).copied().unwrap_or(Scope::All);
        let next = if is_final { None } else { conversions.after(text, &refusals, result.is_err(), scope) };
        let Some(next) = next else {
            return match (result, accepted) {
                (Err(_), Some(accepted)) => read(&accepted).0,
                (result, _) => result,
            };
        };
        readings_with_new_keys += usize::from(next.keys.len() > conversions.keys.len());
        if result.is_ok() {
            accepted = Some(conversions);
        }
        conversions = next;
    }
}
