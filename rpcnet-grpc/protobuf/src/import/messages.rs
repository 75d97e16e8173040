//! Writes the struct of a message, and the enums of its oneofs.

use prost_reflect::{FieldDescriptor, MessageDescriptor, OneofDescriptor};

use super::{
    Importer, deprecation,
    modules::{Module, block, relative},
    names,
};
use crate::descriptors::{TIMESTAMP, oneof_of};

impl Importer {
    pub(super) fn message(&self, message: &MessageDescriptor, root: &mut Module) {
        let file = message.parent_file();
        let module = names::module_of(message.full_name());
        let mut members = String::new();
        for field in declared_fields(message).iter().filter(|field| oneof_of(field).is_none()) {
            members += &self.head_of(field);
            members += &format!("pub {}: {},\n", names::snake(field.name()), self.field_type(field, &module));
        }
        for oneof in oneofs(message) {
            let ty = relative(&module, &names::module_of(oneof.full_name()), &names::oneof(&oneof));
            members += &self.comments.documentation(&file, oneof.path());
            members += &format!("pub {}: {}<{ty}>,\n", names::snake(oneof.name()), self.standard("option::Option"));
            self.oneof(&oneof, root);
        }
        let name = names::pascal(message.name());
        let default_impl = self.default_impl(message);
        let derived_default = if default_impl.is_some() { "" } else { "Default, " };
        let item = [
            self.comments.documentation(&file, message.path()),
            deprecation(message.descriptor_proto().options.as_ref().and_then(|it| it.deprecated)).to_owned(),
            self.attributes(&declared_fields(message), derived_default, &name, message.full_name()),
            "#[serde(default)]\n".to_owned(),
            block(&format!("pub struct {name}"), &members),
        ];
        root.add(&module, item.concat());
        let files = relative(&module, &[], "proto");
        root.add(&module, format!("::rpcnet_grpc::impl_message!({name}, {:?}, {files});\n", message.full_name()));
        if let Some(default_impl) = default_impl {
            root.add(&module, default_impl);
        }
        let accessors = self.accessors(message, &module);
        if !accessors.is_empty() {
            root.add(&module, block(&format!("impl {name}"), &accessors));
        }
        match message.full_name() {
            TIMESTAMP => root.add(&module, include_str!("timestamp.rs.txt").to_owned()),
            "google.protobuf.Duration" => root.add(&module, include_str!("duration.rs.txt").to_owned()),
            "google.protobuf.Any" => root.add(&module, include_str!("any.rs.txt").to_owned()),
            _ => {}
        }
    }

    /// Returns the documentation and the attributes of a field or a variant.
    fn head_of(&self, field: &FieldDescriptor) -> String {
        let option = field.field_descriptor_proto().options.as_ref().and_then(|options| options.deprecated);
        self.comments.documentation(&field.parent_file(), field.path()) + deprecation(option)
    }

    fn oneof(&self, oneof: &OneofDescriptor, root: &mut Module) {
        let file = oneof.parent_file();
        let module = names::module_of(oneof.full_name());
        let fields: Vec<_> = oneof.fields().filter(|field| !field.is_group()).collect();
        let variant = |field: &FieldDescriptor| {
            format!("{}{}({}),\n", self.head_of(field), names::pascal(field.name()), self.field_type(field, &module))
        };
        let name = names::oneof(oneof);
        let item = [
            self.comments.documentation(&file, oneof.path()),
            self.attributes(&fields, "", &name, oneof.full_name()),
            block(&format!("pub enum {name}"), &fields.iter().map(variant).collect::<String>()),
        ];
        root.add(&module, item.concat());
    }
}

/// Returns the fields in the order of the file, without groups, which cannot be bound.
pub(super) fn declared_fields(message: &MessageDescriptor) -> Vec<FieldDescriptor> {
    let mut fields: Vec<_> = message.fields().filter(|field| !field.is_group()).collect();
    fields.sort_by(|left, right| left.path().cmp(right.path()));
    fields
}

/// Returns the oneofs that become enums.
pub(super) fn oneofs(message: &MessageDescriptor) -> Vec<OneofDescriptor> {
    message.oneofs().filter(|oneof| !oneof.is_synthetic() && oneof.fields().any(|field| !field.is_group())).collect()
}
