//! Finds the names that differ in Protobuf, but not in Rust or for binding.

use std::collections::BTreeMap;

use prost_reflect::{FieldDescriptor, MessageDescriptor, ServiceDescriptor};

use super::{
    Importer,
    declaration::Declaration,
    enums::distinct_values,
    messages::{declared_fields, oneofs},
    names,
    services::{module_of_service, rust_method},
};
use crate::descriptors::oneof_of;

/// Returns the fields of a message that would not find their own partners.
pub(super) fn confused_fields(message: &MessageDescriptor) -> Vec<String> {
    let mut scopes = Scopes::default();
    scopes.check_partners_of_fields(message);
    scopes.problems
}

impl Importer {
    pub(super) fn clashes(&self) -> Vec<String> {
        let mut scopes = Scopes::default();
        for message in self.messages.values() {
            scopes.message(message);
        }
        for (full_name, values) in &self.enums {
            scopes.item(&names::module_of(full_name), &names::pascal(values.name()), values);
            distinct_values(values).iter().for_each(|value| scopes.declare(full_name, &names::variant(value), value));
        }
        for service in &self.services {
            scopes.service(service);
        }
        if scopes.problems.is_empty() {
            self.services.iter().for_each(|service| scopes.check_partners_of_methods(service));
        }
        scopes.problems
    }
}

#[derive(Default)]
struct Scopes {
    /// The declaration for each scope and name in Rust.
    owners: BTreeMap<(String, String), Declaration>,
    problems: Vec<String>,
}

impl Scopes {
    fn message(&mut self, message: &MessageDescriptor) {
        let full_name = message.full_name();
        let name = names::pascal(message.name());
        self.item(&names::module_of(full_name), &name, message);
        let nested =
            message.child_messages().filter(|nested| !nested.is_map_entry()).count() + message.child_enums().len();
        if name == names::snake(message.name()) && nested + oneofs(message).len() > 0 {
            let message = Declaration::from(message);
            self.problems
                .push(format!("{message} and its module are both `{name}` in Rust: start its name with a letter"));
        }
        for field in declared_fields(message).iter().filter(|field| oneof_of(field).is_none()) {
            self.declare(full_name, &names::snake(field.name()), field);
        }
        for oneof in &oneofs(message) {
            self.declare(full_name, &names::snake(oneof.name()), oneof);
            self.item(&names::module_of(oneof.full_name()), &names::oneof(oneof), oneof);
            oneof.fields().for_each(|field| self.declare(oneof.full_name(), &names::pascal(field.name()), &field));
        }
    }

    fn service(&mut self, service: &ServiceDescriptor) {
        let name = names::pascal(service.name());
        for suffix in ["", "Client", "Server"] {
            self.item(&module_of_service(service), &format!("{name}{suffix}"), service);
        }
        self.declare("services", &crate::names::key(service.full_name()), service);
        service.methods().for_each(|method| self.declare(service.full_name(), &rust_method(&method), &method));
    }

    /// Declares a type or a trait.
    fn item(&mut self, module: &[String], name: &str, declaration: impl Into<Declaration>) {
        self.declare(&format!("::{}", module.join("::")), name, declaration);
    }

    fn declare(&mut self, scope: &str, name: &str, declaration: impl Into<Declaration>) {
        let declaration = declaration.into();
        if let Some(other) = self.owners.insert((scope.to_owned(), name.to_owned()), declaration.clone()) {
            self.problems
                .push(format!("{other} and `{}` are both `{name}` in Rust: rename one", declaration.full_name));
        }
    }

    /// Binds the names as [`bind`](crate::bind) does, which ignores case and underscores if it must.
    fn check_partners_of_fields(&mut self, message: &MessageDescriptor) {
        let mut unbound = declared_fields(message);
        unbound.sort_by_key(FieldDescriptor::number);
        for field in declared_fields(message).iter().filter(|field| oneof_of(field).is_none()) {
            self.take_partner(&mut unbound, FieldDescriptor::name, field, &names::snake(field.name()));
        }
        let mut unbound = oneofs(message);
        for oneof in &oneofs(message) {
            self.take_partner(&mut unbound, |oneof| oneof.name(), oneof, &names::snake(oneof.name()));
            let members: Vec<_> = oneof.fields().filter(|field| !field.is_group()).collect();
            let mut unbound = members.clone();
            for field in &members {
                self.take_partner(&mut unbound, FieldDescriptor::name, field, &names::pascal(field.name()));
            }
        }
    }

    fn take_partner<T: Clone + PartialEq>(&mut self, unbound: &mut Vec<T>, name_of: fn(&T) -> &str, own: &T, rust: &str)
    where
        for<'a> &'a T: Into<Declaration>,
    {
        if crate::names::find(unbound, name_of, names::unraw(rust)).as_ref() != Some(own) {
            self.report_unusable(own, rust);
        }
        unbound.retain(|other| other != own);
    }

    fn check_partners_of_methods(&mut self, service: &ServiceDescriptor) {
        let rust: Vec<_> = service.methods().map(|method| names::snake(method.name())).collect();
        for (method, name) in service.methods().zip(&rust) {
            if crate::names::find(&rust, |name| names::unraw(name), method.name()).as_ref() != Some(name) {
                self.report_unusable(&method, name);
            }
        }
    }

    fn report_unusable(&mut self, declaration: impl Into<Declaration>, rust: &str) {
        self.problems.push(format!(
            "{} is `{rust}` in Rust, which does not identify it: give it a name whose letters differ from those of its \
             neighbours",
            declaration.into()
        ));
    }
}
