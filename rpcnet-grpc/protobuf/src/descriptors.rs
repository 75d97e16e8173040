//! Answers questions about the declarations of a compiled file.

use prost::encoding::WireType;
use prost_reflect::{ExtensionDescriptor, FieldDescriptor, Kind, MessageDescriptor, MethodDescriptor, OneofDescriptor};

use crate::names;

pub(crate) const EMPTY: &str = "google.protobuf.Empty";
pub(crate) const TIMESTAMP: &str = "google.protobuf.Timestamp";

pub(crate) fn is_well_known(message: &MessageDescriptor) -> bool {
    message.package_name() == "google.protobuf"
}

/// Returns the oneof of a field, unless it only stands for `optional`.
pub(crate) fn oneof_of(field: &FieldDescriptor) -> Option<OneofDescriptor> {
    field.containing_oneof().filter(|oneof| !oneof.is_synthetic())
}

/// Returns whether the value of an unset field may differ from zero.
pub(crate) fn has_own_default(field: &FieldDescriptor) -> bool {
    let starts_at_nonzero = field.kind().as_enum().is_some_and(|values| values.default_value().number() != 0);
    field.field_descriptor_proto().default_value.is_some() || starts_at_nonzero
}

/// Returns whether the elements of a list share one record. prost-reflect misses the option in files from protox.
pub(crate) fn is_packed(field: &FieldDescriptor) -> bool {
    let option = field.field_descriptor_proto().options.as_ref().and_then(|options| options.packed);
    field.is_list()
        && field.kind().wire_type() != WireType::LengthDelimited
        && option.unwrap_or_else(|| field.is_packed())
}

/// The common properties of a field and an extension.
pub(crate) struct Declared {
    pub(crate) number: u32,
    pub(crate) kind: Kind,
    /// The wire type of one value.
    pub(crate) wire_type: WireType,
    pub(crate) is_repeated: bool,
    pub(crate) is_packed: bool,
    pub(crate) has_presence: bool,
    pub(crate) oneof: Option<OneofDescriptor>,
    source: Source,
}

enum Source {
    Field(FieldDescriptor),
    Extension(ExtensionDescriptor),
}

impl Declared {
    pub(crate) fn by_number(message: &MessageDescriptor, number: u32) -> Option<Self> {
        let field = message.get_field(number).as_ref().map(Self::from);
        field.or_else(|| message.get_extension(number).map(Self::from))
    }

    pub(crate) fn by_json_key(message: &MessageDescriptor, key: &str) -> Option<Self> {
        let field = message.get_field_by_json_name(key).or_else(|| message.get_field_by_name(key));
        field.as_ref().map(Self::from).or_else(|| message.get_extension_by_json_name(key).map(Self::from))
    }

    pub(crate) fn json_name(&self) -> &str {
        match &self.source {
            Source::Field(field) => field.json_name(),
            Source::Extension(extension) => extension.json_name(),
        }
    }
}

impl From<&FieldDescriptor> for Declared {
    fn from(field: &FieldDescriptor) -> Self {
        Self {
            number: field.number(),
            kind: field.kind(),
            wire_type: if field.is_group() { WireType::StartGroup } else { field.kind().wire_type() },
            is_repeated: field.is_list() || field.is_map(),
            is_packed: is_packed(field),
            has_presence: field.supports_presence(),
            oneof: oneof_of(field),
            source: Source::Field(field.clone()),
        }
    }
}

impl From<ExtensionDescriptor> for Declared {
    fn from(extension: ExtensionDescriptor) -> Self {
        Self {
            number: extension.number(),
            kind: extension.kind(),
            wire_type: if extension.is_group() { WireType::StartGroup } else { extension.kind().wire_type() },
            is_repeated: extension.is_list(),
            is_packed: extension.is_packed(),
            has_presence: !extension.is_list(),
            oneof: None,
            source: Source::Extension(extension),
        }
    }
}

/// Returns the name of a scalar type, or the full name of a message or an enum.
pub(crate) fn kind_name(kind: &Kind) -> String {
    match kind {
        Kind::Message(message) => message.full_name().to_owned(),
        Kind::Enum(enumeration) => enumeration.full_name().to_owned(),
        scalar => format!("{scalar:?}"),
    }
}

/// Returns the type of a field as it is declared, such as `repeated string`.
pub(crate) fn declared_type(field: &FieldDescriptor) -> String {
    match field.kind() {
        Kind::Message(entry) if field.is_map() => {
            let key = entry.map_entry_key_field().kind();
            let value = entry.map_entry_value_field().kind();
            format!("map<{}, {}>", kind_name(&key), kind_name(&value))
        }
        kind if field.is_list() => format!("repeated {}", kind_name(&kind)),
        kind if field.field_descriptor_proto().proto3_optional() => format!("optional {}", kind_name(&kind)),
        kind => kind_name(&kind),
    }
}

/// Returns the name that the comment of a method gives as the message of its errors.
pub(crate) fn error_detail(method: &MethodDescriptor) -> Option<String> {
    let file = method.parent_file();
    let locations = &file.file_descriptor_proto().source_code_info.as_ref()?.location;
    let comment = locations.iter().find(|location| location.path == method.path())?.leading_comments();
    let name = comment.lines().last()?.trim().strip_prefix(names::ERROR_DETAIL)?;
    (!name.contains(' ')).then(|| name.to_owned())
}

/// Returns a message by its name in the package of a method, or by its full name.
pub(crate) fn message_near(method: &MethodDescriptor, name: &str) -> Option<MessageDescriptor> {
    let local = format!("{}.{name}", method.parent_file().package_name());
    method.parent_pool().get_message_by_name(&local).or_else(|| method.parent_pool().get_message_by_name(name))
}
