//! Chooses the Rust type of a field, and the traits that a type can derive.

use std::collections::BTreeSet;

use prost_reflect::{FieldDescriptor, Kind, MessageDescriptor};

use super::{Importer, modules::relative, names};
use crate::descriptors::{EMPTY, oneof_of};

/// Returns whether a message is `()` or the scalar that it wraps.
pub(super) fn is_scalar(message: &MessageDescriptor) -> bool {
    message.full_name() == EMPTY || message.parent_file().name() == "google/protobuf/wrappers.proto"
}

/// Returns whether a field is an `Option`.
pub(super) fn is_optional(field: &FieldDescriptor) -> bool {
    field.supports_presence() && !field.is_required() && oneof_of(field).is_none()
}

impl Importer {
    /// Returns the name of a standard type or trait, with its path if a declaration has the same name.
    pub(super) fn standard(&self, path: &str) -> String {
        let name = path.rsplit("::").next().unwrap_or(path);
        let is_trait = self.services.iter().any(|service| names::pascal(service.name()) == name);
        if is_trait || self.names.contains_key(name) { format!("::std::{path}") } else { name.to_owned() }
    }

    /// Returns the type of a field, as `module` names it.
    pub(super) fn field_type(&self, field: &FieldDescriptor, module: &[String]) -> String {
        let kind = field.kind();
        if let Some(entry) = kind.as_message().filter(|_| field.is_map()) {
            let [key, value] = [entry.map_entry_key_field(), entry.map_entry_value_field()]
                .map(|part| self.value_type(&part.kind(), module));
            return format!("::std::collections::HashMap<{key}, {value}>");
        }
        let mut ty = self.value_type(&kind, module);
        if field.is_list() {
            return format!("{}<{ty}>", self.standard("vec::Vec"));
        }
        if is_boxed(field) {
            ty = format!("{}<{ty}>", self.standard("boxed::Box"));
        }
        if is_optional(field) { format!("{}<{ty}>", self.standard("option::Option")) } else { ty }
    }

    pub(super) fn value_type(&self, kind: &Kind, module: &[String]) -> String {
        match kind {
            Kind::Message(message) if is_scalar(message) => match message.fields().next() {
                Some(wrapped) => self.value_type(&wrapped.kind(), module),
                None => "()".to_owned(),
            },
            Kind::Message(message) => path_to(message.full_name(), message.name(), module),
            Kind::String => self.standard("string::String"),
            Kind::Bytes => format!("{}<u8>", self.standard("vec::Vec")),
            Kind::Bool => "bool".to_owned(),
            Kind::Float => "f32".to_owned(),
            Kind::Double => "f64".to_owned(),
            Kind::Int32 | Kind::Sint32 | Kind::Sfixed32 | Kind::Enum(_) => "i32".to_owned(),
            Kind::Int64 | Kind::Sint64 | Kind::Sfixed64 => "i64".to_owned(),
            Kind::Uint32 | Kind::Fixed32 => "u32".to_owned(),
            Kind::Uint64 | Kind::Fixed64 => "u64".to_owned(),
        }
    }

    /// Returns the attributes of a type with these fields. Lock files and generated clients need distinct names, so a
    /// type whose `name` is not unique gets its full name.
    pub(super) fn attributes(&self, fields: &[FieldDescriptor], more: &str, name: &str, full_name: &str) -> String {
        let all = reachable(fields, |_| true);
        let is_copy = |field: &FieldDescriptor| {
            let is_repeated = field.is_list() || field.is_map();
            !is_repeated && !is_boxed(field) && !matches!(field.kind(), Kind::String | Kind::Bytes)
        };
        let is_hash = |field: &FieldDescriptor| !field.is_map() && !matches!(field.kind(), Kind::Float | Kind::Double);
        let copy = if all.iter().all(is_copy) { "Copy, " } else { "" };
        let hash = if all.iter().all(is_hash) { "Eq, Hash, " } else { "" };
        let derive =
            format!("#[derive(Clone, {copy}Debug, {more}PartialEq, {hash}::serde::Serialize, ::serde::Deserialize)]\n");
        match self.names.get(name) {
            Some(2..) => format!("{derive}#[serde(rename = \"{}\")]\n", names::pascal(full_name)),
            _ => derive,
        }
    }
}

/// Returns the path by which `module` names a message or an enum.
pub(super) fn path_to(full_name: &str, name: &str, module: &[String]) -> String {
    relative(module, &names::module_of(full_name), &names::pascal(name))
}

/// Returns whether the message of a field contains itself through this field.
fn is_boxed(field: &FieldDescriptor) -> bool {
    contains_parent(field, |field| !field.is_list() && !field.is_map())
}

/// Returns whether a field leads back to its message, through fields that `is_followed` accepts.
pub(super) fn contains_parent(field: &FieldDescriptor, is_followed: impl Fn(&FieldDescriptor) -> bool) -> bool {
    let is_parent = |inner: &FieldDescriptor| inner.kind().as_message() == Some(field.parent_message());
    reachable(std::slice::from_ref(field), is_followed).iter().any(is_parent)
}

/// Returns the fields that `is_followed` accepts, also inside their messages at any depth.
fn reachable(fields: &[FieldDescriptor], is_followed: impl Fn(&FieldDescriptor) -> bool) -> Vec<FieldDescriptor> {
    let mut all: Vec<_> = fields.iter().filter(|field| is_followed(field)).cloned().collect();
    let mut entered = BTreeSet::new();
    let mut next = 0;
    while let Some(kind) = all.get(next).map(FieldDescriptor::kind) {
        next += 1;
        if let Some(message) = kind.as_message().filter(|message| entered.insert(message.full_name().to_owned())) {
            all.extend(message.fields().filter(&is_followed));
        }
    }
    all
}
