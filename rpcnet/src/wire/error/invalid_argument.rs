//! The field and the reason of a value that its type has refused.

use std::fmt;

/// An argument, or a part of one, that the validation of its type has refused.
///
/// [`RpcError::invalid_argument`](crate::RpcError::invalid_argument) returns it, for example to mark a field of a form.
///
/// A type can validate its values during deserialization, for example with `#[serde(try_from = "String")]`. If an
/// argument is invalid, the handler does not run, and the call fails with the kind `Serialization`. Clients in other
/// languages get the same details:
///
/// | client | field and reason |
/// |---|---|
/// | Python | `error.invalid_argument` |
/// | TypeScript | `error.invalidArgument` |
/// | HTTP | `field` and `reason` in the response |
/// | gRPC | in the message of the status `INVALID_ARGUMENT` |
///
/// serde reads flattened structs and internally tagged enums as a whole, so the path ends at such a value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InvalidArgument {
    field: String,
    reason: String,
}

impl InvalidArgument {
    /// Returns the path of the value, such as `order.lines[2].email`. It starts with the name of the argument, or with
    /// a field of an item in a stream of requests. Very long paths are shortened.
    pub fn field(&self) -> &str {
        &self.field
    }

    /// Returns the text of the type's error, such as `must contain an @`.
    pub fn reason(&self) -> &str {
        &self.reason
    }

    /// Reads the description of a response, which `Display` writes.
    pub(crate) fn from_description(description: &str) -> Option<Self> {
        Self::from_path_and_reason(description.strip_prefix(PREFIX)?)
    }

    /// Reads a text of the form `` `path`: reason ``.
    pub(crate) fn from_path_and_reason(text: &str) -> Option<Self> {
        let (field, reason) = text.strip_prefix('`')?.split_once('`')?;
        Some(Self { field: field.to_owned(), reason: reason.strip_prefix(": ")?.to_owned() })
    }
}

impl fmt::Display for InvalidArgument {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{PREFIX}`{}`: {}", self.field, self.reason)
    }
}

const PREFIX: &str = "invalid argument ";
