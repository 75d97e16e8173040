//! The position in a resumable stream whose arguments and items are JSON.

use std::collections::BTreeMap;

use serde_json::value::RawValue;

use super::resume::{NextRequest, Position, is_renamed};
use crate::{ErrorKind, Executed, RpcError};

/// The source of the value with which a stream continues after an item.
#[doc(hidden)]
#[derive(Clone, Debug)]
pub enum JsonPosition {
    /// The argument counts the items, and has this value for the next one.
    Count(i128),
    /// The items contain their position in the field with this name in Rust.
    Cursor(String),
}

impl JsonPosition {
    /// Creates the position of a stream whose argument has the JSON value `first`. Returns `None` if that should be a
    /// count, and is not.
    pub fn new(first: Option<&str>, cursor: Option<&str>) -> Option<Self> {
        match cursor {
            Some(field) => Some(Self::Cursor(field.to_owned())),
            None => first?.parse().ok().map(Self::Count),
        }
    }

    /// Returns the JSON value of the argument with which the stream continues after `item`.
    pub fn after(&mut self, item: &str) -> Option<String> {
        match self {
            Self::Count(next) => {
                *next = next.saturating_add(1);
                Some(next.to_string())
            }
            Self::Cursor(field) => {
                let fields: BTreeMap<String, &RawValue> = serde_json::from_str(item).ok()?;
                let renamed = || fields.iter().find(|(name, _)| is_renamed(name, field)).map(|(_, value)| value);
                fields.get(field).or_else(renamed).map(|value| value.get().to_owned())
            }
        }
    }
}

/// The names with which a method is declared as resumable.
#[derive(Debug)]
pub(super) struct ResumeOptions {
    pub(super) argument: String,
    pub(super) cursor: Option<String>,
}

/// The arguments of a resumable stream.
pub(super) struct JsonArguments {
    values: BTreeMap<String, Box<RawValue>>,
    /// The name of the argument that changes.
    name: String,
    position: JsonPosition,
}

impl JsonArguments {
    /// Returns `None` if the arguments are invalid, which the server reports.
    pub(super) fn new(arguments: &str, options: &ResumeOptions) -> Option<Self> {
        let values: BTreeMap<String, Box<RawValue>> = serde_json::from_str(arguments).ok()?;
        let first = values.get(&options.argument).map(|value| value.get());
        let position = JsonPosition::new(first, options.cursor.as_deref())?;
        Some(Self { values, name: options.argument.clone(), position })
    }
}

impl Position<String> for JsonArguments {
    fn advance(&mut self, item: &String) -> bool {
        let Some(Ok(value)) = self.position.after(item).map(RawValue::from_string) else { return false };
        self.values.insert(self.name.clone(), value);
        true
    }
}

impl NextRequest for JsonArguments {
    fn request(&self) -> Result<Vec<u8>, RpcError> {
        serde_json::to_vec(&self.values)
            .map_err(|error| RpcError::new(ErrorKind::Serialization, Executed::No, error.to_string()))
    }
}
