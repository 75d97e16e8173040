//! Writes the default values of proto2.

use prost_reflect::{FieldDescriptor, MessageDescriptor, Value};

use super::{
    Importer,
    messages::{declared_fields, oneofs},
    modules::block,
    names,
};
use crate::descriptors::{has_own_default, oneof_of};

impl Importer {
    /// Returns the implementation of `Default`, unless deriving it gives the right values.
    pub(super) fn default_impl(&self, message: &MessageDescriptor) -> Option<String> {
        let is_special = |field: &FieldDescriptor| field.is_required() && has_own_default(field);
        if !message.fields().any(|field| is_special(&field)) {
            return None;
        }
        let default = self.standard("default::Default");
        let mut members = String::new();
        for field in declared_fields(message).iter().filter(|field| oneof_of(field).is_none()) {
            let value = match field.default_value() {
                _ if !is_special(field) => format!("{default}::default()"),
                Value::String(text) => format!("{text:?}.to_owned()"),
                Value::Bytes(bytes) => format!("b\"{}\".to_vec()", bytes.escape_ascii()),
                value => literal(&value),
            };
            members += &format!("{}: {value},\n", names::snake(field.name()));
        }
        for oneof in oneofs(message) {
            members += &format!("{}: None,\n", names::snake(oneof.name()));
        }
        let function = block("fn default() -> Self", &block("Self", &members));
        Some(block(&format!("impl {default} for {}", names::pascal(message.name())), &function))
    }
}

/// Returns the expression for a `bool`, a number, or the number of an enum's value.
pub(super) fn literal(value: &Value) -> String {
    let (text, ty) = match value {
        Value::F32(number) => (format!("{number:?}"), "f32"),
        Value::F64(number) => (format!("{number:?}"), "f64"),
        Value::EnumNumber(number) => return number.to_string(),
        other => return other.to_string(),
    };
    match text.as_str() {
        "inf" => format!("{ty}::INFINITY"),
        "-inf" => format!("{ty}::NEG_INFINITY"),
        "NaN" => format!("{ty}::NAN"),
        _ => text,
    }
}
