//! The error for messages that can't be decoded.

use std::fmt;

use serde::de;

use super::DEPTH_MAX;
use crate::{
    codec::{marker::LISTS_MAX, value_memory::OutOfMemory},
    peer_text::printable,
};

/// The error for a message that does not contain a value of the expected type.
#[derive(Debug, thiserror::Error)]
pub(crate) enum DecodeError {
    #[error("the message ends in the middle of a value")]
    Truncated,
    /// A value starts with a byte that is invalid, or that belongs to a different type.
    #[error("unexpected byte {0:#04x} at the start of a value")]
    Marker(u8),
    /// A container has more elements than its type allows.
    #[error("a container has more elements than its type allows")]
    TooLong,
    #[error("a string is not UTF-8")]
    NotUtf8,
    #[error("values are nested more than {DEPTH_MAX} levels deep")]
    TooDeep,
    #[error("more than {LISTS_MAX} lists of field names are defined")]
    TooManyLists,
    #[error(transparent)]
    OutOfMemory(#[from] OutOfMemory),
    /// An error from the type's `Deserialize` implementation. Its text may contain parts of the message.
    /// The second box makes all results smaller.
    #[error("{0}")]
    Custom(Box<Box<str>>),
}

impl de::Error for DecodeError {
    #[cold]
    fn custom<T: fmt::Display>(message: T) -> Self {
        Self::Custom(Box::new(printable(&message.to_string()).into()))
    }
}
