//! The error for messages that can't be decoded.

use std::fmt;

use serde::de::{self, Error as _, Expected, Unexpected};

use super::{Decoder, some_nil};
use crate::wire::{
    codec::{
        depth::TooDeep,
        marker::{LISTS_MAX, *},
        value_memory::OutOfMemory,
    },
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
    #[error(transparent)]
    TooDeep(#[from] TooDeep),
    #[error("more than {LISTS_MAX} lists of field names are defined")]
    TooManyLists,
    #[error(transparent)]
    OutOfMemory(#[from] OutOfMemory),
    /// An error from the type's `Deserialize` implementation. Its text may contain parts of the message.
    /// The second box makes all results smaller.
    #[error("{0}")]
    Custom(Box<Box<str>>),
    /// An error inside containers, until [`read`](super::read) has found their names.
    #[error("{}", .0.cause)]
    Nested(Box<Nested>),
}

/// An error, and where it occurred.
#[derive(Debug)]
pub(crate) struct Nested {
    pub(super) cause: DecodeError,
    /// For each container from the innermost one, the number of its elements after the one with the error.
    pub(super) elements_after: Vec<u32>,
}

impl DecodeError {
    /// Records that the error has occurred in an element of a container, after which `left` others follow.
    #[cold]
    #[inline(never)]
    pub(super) fn in_element(self, left: u32) -> Self {
        match self {
            Self::Nested(mut nested) => {
                nested.elements_after.push(left);
                Self::Nested(nested)
            }
            Self::Marker(_) | Self::TooLong | Self::NotUtf8 | Self::Custom(_) => {
                Self::Nested(Box::new(Nested { cause: self, elements_after: vec![left] }))
            }
            // These concern the whole message.
            Self::Truncated | Self::TooDeep(_) | Self::TooManyLists | Self::OutOfMemory(_) => self,
        }
    }
}

impl de::Error for DecodeError {
    #[cold]
    fn custom<T: fmt::Display>(message: T) -> Self {
        Self::Custom(Box::new(printable(&message.to_string()).into()))
    }

    #[cold]
    fn invalid_type(found: Unexpected<'_>, expected: &dyn Expected) -> Self {
        if matches!(found, Unexpected::Unit | Unexpected::Option) {
            some_nil::count_refusal();
        }
        Self::custom(format_args!("invalid type: {found}, expected {expected}"))
    }
}

impl Decoder<'_> {
    /// Names both types, and leaves out the value, which may be secret. The marker of a row must have been read.
    #[cold]
    #[inline(never)]
    pub(super) fn wrong_type(&mut self, marker: u8, expected: &dyn Expected) -> DecodeError {
        let found = match marker {
            0x80..=0x8f | MAP_16 | MAP_32 => Unexpected::Map,
            ROW if self.row().is_ok() => Unexpected::Map,
            0x90..=0x9f | ARRAY_16 | ARRAY_32 => Unexpected::Seq,
            0xa0..=0xbf | STR_8..=STR_32 => Unexpected::Other("string"),
            BIN_8..=BIN_32 => Unexpected::Other("byte array"),
            _ if self.cursor.peek().is_ok_and(|tag| matches!([marker, tag], U128 | I128)) => {
                Unexpected::Other("128-bit integer")
            }
            _ => return DecodeError::Marker(marker),
        };
        DecodeError::invalid_type(found, expected)
    }
}
