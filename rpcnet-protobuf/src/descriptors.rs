//! Answers questions about the declarations of a compiled file.

use prost_reflect::{FieldDescriptor, Kind, MessageDescriptor, MethodDescriptor, OneofDescriptor};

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
            let (key, value) = (entry.map_entry_key_field().kind(), entry.map_entry_value_field().kind());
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
