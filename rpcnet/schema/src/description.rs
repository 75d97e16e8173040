//! The description of a service.

use std::{collections::BTreeMap, time::Duration};

use serde::{Deserialize, Serialize};

use crate::{TypeDetails, encoded::Encoded, names::unused};

/// A service: its methods, and the types that they use.
///
/// Its `Display` implementation prints a trait, followed by the structs and enums.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Encoded", into = "Encoded")]
#[non_exhaustive]
pub struct ServiceDescription {
    /// The name of the service on the wire.
    pub name: String,
    /// The documentation of the trait.
    pub documentation: String,
    /// The methods, in the order in which the trait declares them.
    pub methods: Vec<MethodDescription>,
    /// The structs and enums, keyed by name.
    pub types: BTreeMap<String, TypeDefinition>,
    /// The documentation of the structs and enums that derive `JsonSchema`, keyed by name.
    pub type_documentation: BTreeMap<String, String>,
    /// Further facts about some structs and enums, keyed by name.
    pub type_details: BTreeMap<String, TypeDetails>,
}

impl ServiceDescription {
    /// Creates a description without methods.
    #[doc(hidden)]
    pub fn new(name: &str, documentation: &str) -> Self {
        Self {
            name: name.to_owned(),
            documentation: documentation.to_owned(),
            methods: Vec::new(),
            types: BTreeMap::new(),
            type_documentation: BTreeMap::new(),
            type_details: BTreeMap::new(),
        }
    }
}

/// The structs and enums of a service, keyed by name.
pub type Definitions = BTreeMap<String, TypeDefinition>;

/// A method of a [`ServiceDescription`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct MethodDescription {
    /// The name of the method on the wire, without the name of the service.
    pub name: String,
    /// The documentation of the method.
    #[serde(default, skip_serializing_if = "is_default")]
    pub documentation: String,
    /// The arguments. Arguments of type `Option` can be omitted.
    pub arguments: Vec<Field>,
    /// The type of the items in the stream of requests, if the method takes such a stream.
    #[serde(default, skip_serializing_if = "is_default")]
    pub requests: Option<Type>,
    /// The type of the returned value, or of the items in the returned stream.
    pub response: Type,
    /// Whether the method returns a stream.
    #[serde(default, skip_serializing_if = "is_default")]
    pub streams_responses: bool,
    /// The type of the error that the handler returns. Any value if the method is [`infallible`](Self::infallible),
    /// because a later version may return one.
    pub error: Type,
    /// Whether the handler returns no `Result`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub infallible: bool,
    /// Whether a call that may have run can be retried.
    #[serde(default, skip_serializing_if = "is_default")]
    pub idempotent: bool,
    /// The default timeout, if the trait sets one.
    #[serde(default, skip_serializing_if = "is_default")]
    pub timeout: Option<Duration>,
    /// The names of clients that may call the method. Empty if everyone may.
    #[serde(default, skip_serializing_if = "is_default")]
    pub allowed_callers: Vec<String>,
    /// The argument that says where the stream continues, if it is resumable.
    #[serde(default, skip_serializing_if = "is_default")]
    pub resume: Option<String>,
    /// The field of the items to which the argument `resume` is set. If `None`, that argument counts the items.
    #[serde(default, skip_serializing_if = "is_default")]
    pub cursor: Option<String>,
    /// Whether a handler that has started runs to its end, even if its call is cancelled.
    #[serde(default, skip_serializing_if = "is_default")]
    pub no_cancel: bool,
}

impl MethodDescription {
    /// Creates a unary method without options.
    #[doc(hidden)]
    pub fn new(name: &str, arguments: Vec<Field>, response: Type, error: Type) -> Self {
        Self {
            name: name.to_owned(),
            documentation: String::new(),
            arguments,
            requests: None,
            response,
            streams_responses: false,
            error,
            infallible: false,
            idempotent: false,
            timeout: None,
            allowed_callers: Vec::new(),
            resume: None,
            cursor: None,
            no_cancel: false,
        }
    }

    /// Creates a unary method without options, whose handler cannot fail.
    #[doc(hidden)]
    pub fn without_error(name: &str, arguments: Vec<Field>, response: Type) -> Self {
        Self { infallible: true, ..Self::new(name, arguments, response, Type::any_value()) }
    }
}

/// The type of a value, as it is represented in JSON and on the wire.
// No variant shares its name with a common type, such as `Option`. Otherwise, rustc would print the full path
// `std::option::Option` in users' compiler errors.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Type {
    /// A number, `bool`, `char`, `String` or `()`, identified by its name in Rust.
    Primitive(Primitive),
    /// Binary data, which is a list of numbers in JSON.
    Binary,
    /// Text with a certain format, such as an `IpAddr`. Contains the name of the type, and a qualifier in
    /// parentheses if the name does not determine the format.
    Text(String),
    /// A value that may be missing. JSON represents a missing value as `null`.
    Optional(Box<Type>),
    /// A sequence of any length.
    List(Box<Type>),
    /// An array of fixed length.
    Array(Box<Type>, usize),
    /// A tuple.
    Tuple(Vec<Type>),
    /// A map from keys to values.
    Map(Box<Type>, Box<Type>),
    /// A struct or enum in [`ServiceDescription::types`].
    Named(String),
    /// A type whose structure serde does not reveal.
    Opaque {
        /// The name of the type.
        name: String,
        /// The reason why the structure is hidden, such as a serde attribute. Empty in `schema.lock` files.
        #[serde(default, skip_serializing_if = "is_default")]
        reason: String,
    },
    /// A sequence without duplicates, whose order has no meaning: a `HashSet` or a `BTreeSet`.
    Set(Box<Type>),
    /// An `rpcnet::Tensor` with elements of this type.
    TensorOf(Primitive),
}

/// A primitive Rust type.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
#[allow(missing_docs, reason = "each variant is named after its Rust type")]
pub enum Primitive {
    Bool,
    I8,
    I16,
    I32,
    I64,
    I128,
    U8,
    U16,
    U32,
    U64,
    U128,
    F32,
    F64,
    Char,
    #[serde(rename = "string")]
    Str,
    Unit,
}

impl Primitive {
    /// Returns whether an integer type is signed, and its number of bits. `None` for other types.
    pub fn integer(self) -> Option<(bool, u32)> {
        Some(match self {
            Self::I8 => (true, 8),
            Self::I16 => (true, 16),
            Self::I32 => (true, 32),
            Self::I64 => (true, 64),
            Self::I128 => (true, 128),
            Self::U8 => (false, 8),
            Self::U16 => (false, 16),
            Self::U32 => (false, 32),
            Self::U64 => (false, 64),
            Self::U128 => (false, 128),
            _ => return None,
        })
    }

    pub(crate) fn is_number(self) -> bool {
        self.integer().is_some() || matches!(self, Self::F32 | Self::F64)
    }
}

/// A struct or an enum.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum TypeDefinition {
    /// A struct.
    Struct(Fields),
    /// An enum.
    Enum {
        /// How values identify their variant.
        tagging: EnumRepresentation,
        /// The variants.
        variants: Vec<Variant>,
    },
}

impl TypeDefinition {
    /// Returns a definition that all versions of rpcnet take for unknown.
    pub(crate) fn opaque(name: &str) -> Self {
        Self::Struct(Fields::Newtype(Type::Opaque { name: name.to_owned(), reason: String::new() }))
    }

    /// Turns an internally tagged enum whose variants have the same single field into the adjacently tagged enum with
    /// the same encoding.
    pub(crate) fn make_adjacently_tagged(&mut self) {
        let Self::Enum { tagging, variants } = self else { return };
        let EnumRepresentation::Internal(tag) = tagging else { return };
        let Some(content) = variants.iter().find_map(|variant| variant.fields.named().first()) else { return };
        *tagging = EnumRepresentation::Adjacent(tag.clone(), content.name.clone());
        for Variant { fields, .. } in variants {
            *fields = match fields.named().first().map(|content| content.ty.clone()) {
                Some(Type::Tuple(elements)) if elements.len() > 1 => Fields::Tuple(elements),
                Some(ty) => Fields::Newtype(ty),
                None => continue,
            };
        }
    }
}

/// The fields of a struct or of an enum's variant.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Fields {
    /// No fields.
    Unit,
    /// A single field without a name. Its value is encoded directly, not as a list with one element.
    Newtype(Type),
    /// Several fields without names.
    Tuple(Vec<Type>),
    /// Fields with names.
    Named(Vec<Field>),
    /// Fields that serde does not reveal.
    Opaque,
}

/// A field with a name, or an argument.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Field {
    /// The name on the wire.
    pub name: String,
    /// The type.
    #[serde(rename = "type")]
    pub ty: Type,
    /// Whether the field can be omitted, because it is an `Option` or has a default.
    #[serde(default, skip_serializing_if = "is_default")]
    pub optional: bool,
    /// Whether the field may have a default although `optional` is `false`. This is unknown if no value of its struct
    /// could be created.
    #[serde(default, skip_serializing_if = "is_default")]
    pub uncertain: bool,
    /// Other names that are accepted for the field, from `#[serde(alias)]`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub aliases: Vec<String>,
    /// Whether the struct or variant that contains the field refuses unknown fields, for example because of
    /// `#[serde(deny_unknown_fields)]`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub denies_unknown: bool,
    /// Whether the entries of the field's value stand beside the other fields, because of `#[serde(flatten)]`. `name`
    /// is then not on the wire. The type is a map, an enum, a tensor, or an `Option` of these or of a struct. The
    /// fields of a flattened struct are listed as fields of its parent.
    #[serde(default, skip_serializing_if = "is_default")]
    pub flattened: bool,
    /// The name with which the field is serialized, if it differs from `name`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub written_as: Option<String>,
    /// Whether serialized values may lack the field, because of `skip_serializing` or `skip_serializing_if`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub omitted: bool,
    /// Whether a scalar is left out if it is zero or empty, but not always.
    #[serde(default, skip_serializing_if = "is_default")]
    pub omits_zero: bool,
    /// Whether no serialized value had the field, as with `skip_serializing`. Such a field is also `omitted`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub never_written: bool,
    /// Whether a missing `Option` may mean something else than `None`, as in a "double option" for updates.
    #[serde(default, skip_serializing_if = "is_default")]
    pub distinguishes_null: bool,
    /// The documentation of the field, if its type derives `JsonSchema`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub documentation: String,
}

impl Field {
    /// Creates a field that can be omitted if its type is an `Option`.
    pub(crate) fn new(name: &str, ty: Type) -> Self {
        Self {
            name: name.to_owned(),
            optional: matches!(ty, Type::Optional(_)),
            ty,
            uncertain: false,
            aliases: Vec::new(),
            denies_unknown: false,
            flattened: false,
            written_as: None,
            omitted: false,
            omits_zero: false,
            never_written: false,
            distinguishes_null: false,
            documentation: String::new(),
        }
    }

    /// Returns whether the field is read from an entry with this name.
    pub fn is_named(&self, name: &str) -> bool {
        !self.flattened && (self.name == name || self.aliases.iter().any(|alias| alias == name))
    }

    /// Returns all names with which the field is written or read.
    pub fn names(&self) -> impl Iterator<Item = &String> {
        self.written_as.iter().chain([&self.name]).chain(&self.aliases)
    }

    /// Creates a flattened field whose name differs from those of `siblings`.
    pub(crate) fn flattened(name: &str, ty: Type, siblings: &[Self]) -> Self {
        let name = unused(name, |name| siblings.iter().any(|sibling| sibling.name == name));
        Self { flattened: true, ..Self::new(&name, ty) }
    }
}

/// A variant of an enum.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Variant {
    /// The name on the wire, or [`OTHER_VARIANTS`]. In an untagged enum, the name is not on the wire.
    pub name: String,
    /// The data of the variant.
    pub fields: Fields,
    /// The name with which the variant is serialized, if it differs from `name`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub written_as: Option<String>,
    /// The documentation of the variant, if its enum derives `JsonSchema`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub documentation: String,
}

impl Variant {
    pub(crate) fn new(name: &str, fields: Fields) -> Self {
        Self { name: name.to_owned(), fields, written_as: None, documentation: String::new() }
    }
}

/// How an enum value identifies its variant. See serde's [enum
/// representations](https://serde.rs/enum-representations.html).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum EnumRepresentation {
    /// `{"Variant": data}`, or `"Variant"` without data.
    External,
    /// `{"tag": "Variant", …}`, with the name of the tag.
    Internal(String),
    /// `{"tag": "Variant", "content": data}`, with the names of both fields.
    Adjacent(String, String),
    /// Only the data. A value belongs to the first variant that accepts it.
    Untagged,
}

pub(crate) fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// The name of the [`Variant`] that stands for all unknown names, which are decoded as the variant with
/// `#[serde(other)]`. It is not a tag, and is never sent.
///
/// Its fields are [`Fields::Unit`] if all real variants are listed, and [`Fields::Opaque`] if their names are unknown.
pub const OTHER_VARIANTS: &str = "_";
