//! The error for messages that can't be decoded.

use std::fmt;

use serde::de;

use super::DEPTH_MAX;
use crate::{
    codec::{marker::LISTS_MAX, value_memory::OutOfMemory},
    peer_text::printable,
};

/// The error for a message that does not contain a value of the expected type.
#[derive(Debug)]
pub(crate) enum DecodeError {
    Truncated,
    /// A value starts with a byte that is invalid, or that belongs to a different type.
    Marker(u8),
    /// A container has more elements than its type allows.
    TooLong,
    NotUtf8,
    TooDeep,
    TooManyLists,
    OutOfMemory(OutOfMemory),
    /// An error from the type's `Deserialize` implementation. Its text may contain parts of the message.
    /// The second box makes all results smaller.
    Custom(Box<Box<str>>),
}

impl de::Error for DecodeError {
    #[cold]
    fn custom<T: fmt::Display>(message: T) -> Self {
        Self::Custom(Box::new(printable(&message.to_string()).into()))
    }
}

impl From<OutOfMemory> for DecodeError {
    fn from(error: OutOfMemory) -> Self {
        Self::OutOfMemory(error)
    }
}

impl fmt::Display for DecodeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Truncated => f.write_str("the message ends in the middle of a value"),
            Self::Marker(marker) => write!(f, "unexpected byte {marker:#04x} at the start of a value"),
            Self::TooLong => f.write_str("a container has more elements than its type allows"),
            Self::NotUtf8 => f.write_str("a string is not UTF-8"),
            Self::TooDeep => write!(f, "values are nested more than {DEPTH_MAX} levels deep"),
            Self::TooManyLists => write!(f, "more than {LISTS_MAX} lists of field names are defined"),
            Self::OutOfMemory(error) => error.fmt(f),
            Self::Custom(message) => f.write_str(message),
        }
    }
}

impl std::error::Error for DecodeError {}
