//! Facts about named types that their definitions cannot express.

use serde::{Deserialize, Serialize};

use crate::description::is_default;

/// Facts about a struct or enum, beside its [definition](crate::TypeDefinition).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct TypeDetails {
    /// The values of an enum that is encoded as an integer, as with `serde_repr`. Such an enum is defined as a newtype.
    #[serde(skip_serializing_if = "is_default")]
    pub values: Vec<i64>,
    /// The variants that are only other names for a variant, from `#[serde(alias)]`. They are never written.
    #[serde(skip_serializing_if = "is_default")]
    pub variant_aliases: Vec<String>,
    /// The entries that the type writes and ignores when it reads them, such as the tag of a struct. Empty in lock
    /// files.
    #[serde(skip_serializing_if = "is_default")]
    pub written_only: Vec<String>,
    /// Whether fields may have aliases that are not listed, because they were taken from a JSON Schema. `false` in lock
    /// files.
    #[serde(skip_serializing_if = "is_default")]
    pub hides_aliases: bool,
    /// The parts that were taken from a JSON Schema, and of which the type has accepted no sample value.
    #[serde(skip_serializing_if = "is_default")]
    pub unchecked: Vec<String>,
    /// The type that earlier versions of rpcnet describe in place of this one, such as `Duration` for `SystemTime`.
    #[serde(skip_serializing_if = "is_default")]
    pub mistaken_for: Option<String>,
    /// A sentence for each field or variant that the type only writes or only reads. Empty in lock files.
    #[serde(skip_serializing_if = "is_default")]
    pub losses: Vec<String>,
}
