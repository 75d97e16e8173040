//! The well-known types whose JSON form is not an object with their fields.

use prost::Message;
use prost_reflect::{DynamicMessage, FieldDescriptor, Kind, MessageDescriptor, prost_types};

use crate::{
    descriptors::is_well_known,
    error::{Transcoded, invalid},
};

/// The JSON form of a message.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Form {
    Object,
    /// That of its only field: the wrappers, `Struct` and `ListValue`.
    OnlyField,
    Value,
    Any,
    Timestamp,
    Duration,
    FieldMask,
}

impl Form {
    pub(super) fn of(message: &MessageDescriptor) -> Self {
        match message.name() {
            _ if !is_well_known(message) => Self::Object,
            "BoolValue" | "BytesValue" | "DoubleValue" | "FloatValue" | "Int32Value" | "Int64Value" | "ListValue"
            | "StringValue" | "Struct" | "UInt32Value" | "UInt64Value" => Self::OnlyField,
            "Value" => Self::Value,
            "Any" => Self::Any,
            "Timestamp" => Self::Timestamp,
            "Duration" => Self::Duration,
            "FieldMask" => Self::FieldMask,
            _ => Self::Object,
        }
    }
}

/// The key of an `Any` that names its type, and that of its content if this has a special form.
pub(super) const TYPE_KEY: &str = "@type";
pub(super) const VALUE_KEY: &str = "value";

pub(super) const NULL_VALUE: &str = "google.protobuf.NullValue";

/// Returns whether `null` is a value of the type, and does not stand for an unset field.
pub(super) fn has_null(kind: &Kind) -> bool {
    match kind {
        Kind::Message(message) => Form::of(message) == Form::Value,
        Kind::Enum(values) => values.full_name() == NULL_VALUE,
        _ => false,
    }
}

/// Returns a field that the standard version of a well-known type has.
pub(super) fn field(message: &MessageDescriptor, name: &str) -> Transcoded<FieldDescriptor> {
    message.get_field_by_name(name).ok_or_else(|| invalid(format!("`{}` lacks `{name}`", message.full_name())))
}

pub(super) fn only_field(message: &MessageDescriptor) -> Transcoded<FieldDescriptor> {
    message.fields().next().ok_or_else(|| invalid(format!("`{}` lacks its field", message.full_name())))
}

/// Returns the message that the URL of an `Any` names.
pub(super) fn content_of(any: &MessageDescriptor, url: &str) -> Transcoded<MessageDescriptor> {
    let content = url.rsplit_once('/').and_then(|(_, name)| any.parent_pool().get_message_by_name(name));
    content.ok_or_else(|| invalid("an `Any` of an unknown type has no JSON form: use the binary form"))
}

/// Returns the binary form of a `Timestamp` or a `Duration`.
pub(super) fn read_time(message: &MessageDescriptor, text: &str) -> Transcoded<Vec<u8>> {
    let time = DynamicMessage::deserialize(message.clone(), serde_json::Value::from(text));
    Ok(time.map_err(|_| invalid(format!("expected the text of a valid `{}`", message.name())))?.encode_to_vec())
}

const NANOS_MAX: i32 = 999_999_999;

pub(super) fn timestamp_text(binary: &[u8]) -> Transcoded<String> {
    let time = prost_types::Timestamp::decode(binary).ok();
    let is_valid = |time: &prost_types::Timestamp| {
        crate::time::YEARS_1_TO_9999.contains(&time.seconds) && (0..=NANOS_MAX).contains(&time.nanos)
    };
    Ok(time.filter(is_valid).ok_or_else(|| invalid("an invalid `Timestamp` has no JSON form"))?.to_string())
}

pub(super) fn duration_text(binary: &[u8]) -> Transcoded<String> {
    let duration = prost_types::Duration::decode(binary).ok();
    let is_valid = |duration: &prost_types::Duration| {
        let has_one_sign = duration.seconds.signum() * i64::from(duration.nanos.signum()) >= 0;
        let is_in_range = duration.seconds.saturating_abs() <= crate::time::TEN_THOUSAND_YEARS;
        has_one_sign && is_in_range && duration.nanos.saturating_abs() <= NANOS_MAX
    };
    Ok(duration.filter(is_valid).ok_or_else(|| invalid("an invalid `Duration` has no JSON form"))?.to_string())
}

/// Converts a path of a `FieldMask` from its JSON form.
pub(super) fn snake_case(path: &str) -> Transcoded<String> {
    let mut converted = String::new();
    for letter in path.chars() {
        match letter {
            '_' => return Err(invalid("expected the paths of a `FieldMask` in lowerCamelCase")),
            'A'..='Z' => converted.extend(['_', letter.to_ascii_lowercase()]),
            _ => converted.push(letter),
        }
    }
    Ok(converted)
}

/// Converts a path of a `FieldMask` to its JSON form.
pub(super) fn camel_case(path: &str) -> Transcoded<String> {
    let mut letters = path.chars();
    let mut converted = String::new();
    while let Some(letter) = letters.next() {
        converted.extend(if letter == '_' {
            letters.next().map(|next| next.to_ascii_uppercase())
        } else {
            Some(letter)
        });
    }
    let is_reversible = snake_case(&converted).is_ok_and(|again| again == path);
    if is_reversible { Ok(converted) } else { Err(invalid("a path of a `FieldMask` has no JSON form")) }
}
