//! Finds the names that differ in Protobuf, but not in Rust.

use std::collections::BTreeMap;

use prost_reflect::FileDescriptor;

use super::{Importer, enums::distinct_values, messages, names};

impl Importer {
    pub(super) fn clashes(&self, files: &[FileDescriptor]) -> Vec<String> {
        let mut owners = BTreeMap::new();
        let mut problems = Vec::new();
        let mut declare = |scope: &str, rust: String, full_name: &str| {
            if let Some(other) = owners.insert((scope.to_owned(), rust.clone()), full_name.to_owned()) {
                problems.push(format!("`{other}` and `{full_name}` are both `{rust}` in Rust: rename one"));
            }
        };
        let module = |full_name| format!("::{}", names::module_of(full_name).join("::"));
        for (full_name, message) in &self.messages {
            declare(&module(full_name), names::pascal(message.name()), full_name);
            message.fields().for_each(|field| declare(full_name, names::snake(field.name()), field.full_name()));
            for oneof in messages::oneofs(message) {
                oneof.fields().for_each(|it| declare(oneof.full_name(), names::pascal(it.name()), it.full_name()));
            }
        }
        for (full_name, values) in &self.enums {
            declare(&module(full_name), names::pascal(values.name()), full_name);
            distinct_values(values)
                .iter()
                .for_each(|value| declare(full_name, names::variant(value), value.full_name()));
        }
        for service in files.iter().flat_map(FileDescriptor::services) {
            service.methods().for_each(|it| declare(service.full_name(), names::snake(it.name()), it.full_name()));
        }
        problems
    }
}
