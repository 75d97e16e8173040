//! Records the values that types refuse while they read serde's buffers.
//!
//! serde reads its buffers without the deserializer, and discards the errors of untagged variants and of flattened
//! options. The constructors of the error type are the only code of ours that it calls. They have no argument for a
//! state, so the record is local to the thread.

use std::{cell::RefCell, collections::BTreeSet, error, fmt};

use serde::de::{self, Expected, Unexpected};

use super::{conversions::Floats, keys::Key};

/// The refusals of one reading of a text.
#[derive(Default)]
pub(super) struct Refusals {
    /// The addresses of refused strings that spell a number or a boolean.
    pub(super) strings: BTreeSet<usize>,
    /// The widest conversion that a type needs which has been offered a map.
    pub(super) floats: Floats,
}

thread_local! {
    static REFUSALS: RefCell<Refusals> = RefCell::default();
}

/// Runs `read`, and returns its result and its refusals.
pub(super) fn record<T>(read: impl FnOnce() -> T) -> (T, Refusals) {
    let outer = REFUSALS.take();
    let result = read();
    (result, REFUSALS.replace(outer))
}

/// Returns the numbers that a type can take as floats, if it describes itself as `expected`. Only a float may round.
fn floats_for(expected: &str) -> Floats {
    match expected {
        "f32" | "f64" => Floats::All,
        _ if NUMERIC_WORDS.iter().any(|word| expected.to_ascii_lowercase().contains(word)) => Floats::Exact,
        _ => Floats::None,
    }
}

/// The words by which other types for numbers describe themselves.
const NUMERIC_WORDS: [&str; 4] = ["decimal", "float", "number", "numeric"];

/// An error of serde_json that records refusals.
#[derive(Debug)]
pub(in crate::wire::codec) struct Recorded<E>(pub(super) E);

impl<E> Recorded<E> {
    pub(super) fn into_inner(self) -> E {
        self.0
    }
}

impl<E: fmt::Display> fmt::Display for Recorded<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl<E: error::Error> error::Error for Recorded<E> {}

impl<E: de::Error> de::Error for Recorded<E> {
    fn custom<T: fmt::Display>(message: T) -> Self {
        Self(E::custom(message))
    }

    #[cold]
    fn invalid_type(found: Unexpected<'_>, expected: &dyn Expected) -> Self {
        match found {
            Unexpected::Str(text) if Key::parse(text).is_some() => {
                REFUSALS.with_borrow_mut(|refusals| refusals.strings.insert(text.as_ptr().addr()));
            }
            Unexpected::Map => {
                let floats = floats_for(&expected.to_string());
                REFUSALS.with_borrow_mut(|refusals| refusals.floats = refusals.floats.max(floats));
            }
            _ => {}
        }
        Self(E::invalid_type(found, expected))
    }

    fn invalid_value(found: Unexpected<'_>, expected: &dyn Expected) -> Self {
        Self(E::invalid_value(found, expected))
    }
}
