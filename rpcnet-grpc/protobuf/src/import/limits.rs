//! Finds the declarations that the import refuses or leaves out.

use std::collections::BTreeSet;

use prost_reflect::{FieldDescriptor, MessageDescriptor};

use super::{Importer, clashes::confused_fields, declaration::Declaration, messages::declared_fields, types};
use crate::{Proto, descriptors::oneof_of};

/// The longest chain of different messages that a service's description contains, also if each is in a oneof.
const CHAIN_MAX: usize = 64;

/// A longer chain of messages gets a note, because it may exceed rustc's default `recursion_limit`.
const CHAIN_OF_RUSTC: usize = 16;

impl Importer {
    /// Returns the reasons why the services would not bind.
    pub(super) fn unsupported(&self) -> Vec<String> {
        let served = self.served_messages();
        let messages = self.messages.values().filter(|message| served.contains(message.full_name()));
        let mut problems: Vec<_> = messages.flat_map(unsupported_fields).collect();
        for service in self.services.iter().filter(|service| service.full_name().starts_with("rpcnet.")) {
            problems.push(format!("{} is in rpcnet's own package: choose another one", Declaration::from(service)));
        }
        for message in self.messages_of_methods().filter(|message| chain_length(message) > CHAIN_MAX) {
            problems.push(format!(
                "{} starts a chain of more than {CHAIN_MAX} different messages: shorten it with a field of the type \
                 `bytes` or `Any`",
                Declaration::from(&message)
            ));
        }
        problems
    }

    /// Returns the parts that have no partner, each with the reason and a remedy.
    pub(super) fn left_out(&self, proto: &Proto) -> Vec<(Declaration, &'static str)> {
        const FIELD: &str = "is left out, so messages that set it are refused: make it an ordinary field";
        const SERVICE: &str = "is left out, because its file is only imported: pass that file too";
        let mut parts = Vec::new();
        for message in self.messages.values() {
            parts.extend(message.fields().filter(FieldDescriptor::is_group).map(|field| ((&field).into(), FIELD)));
            parts.extend(message.extensions().map(|extension| ((&extension).into(), FIELD)));
        }
        let imported = proto.pool.services().filter(|service| proto.imports.contains(service.parent_file().name()));
        parts.extend(imported.map(|service| ((&service).into(), SERVICE)));
        parts
    }

    /// Returns the limits of a source that compiles and serves.
    pub(super) fn advice(&self) -> Vec<String> {
        let problems = self.messages.values().flat_map(unsupported_fields);
        let mut notes: Vec<_> =
            problems.map(|problem| format!("{problem}, if you encode or decode its message")).collect();
        if let Some(message) = self.messages.values().find(|message| chain_length(message) > CHAIN_OF_RUSTC) {
            notes.push(format!(
                "{} starts a long chain of messages: if rustc reports an overflow, add \
                 `#![recursion_limit = \"1024\"]` to the crate",
                Declaration::from(message)
            ));
        }
        notes
    }

    /// Returns the full names of the messages that the methods contain.
    pub(super) fn served_messages(&self) -> BTreeSet<String> {
        let mut served = BTreeSet::new();
        let mut unvisited: Vec<_> = self.messages_of_methods().collect();
        while let Some(message) = unvisited.pop() {
            if served.insert(message.full_name().to_owned()) {
                unvisited
                    .extend(declared_fields(&message).iter().filter_map(|field| field.kind().as_message().cloned()));
            }
        }
        served
    }

    pub(super) fn messages_of_methods(&self) -> impl Iterator<Item = MessageDescriptor> {
        let methods = self.services.iter().flat_map(|service| service.methods());
        methods.flat_map(|method| [method.input(), method.output()])
    }
}

fn unsupported_fields(message: &MessageDescriptor) -> Vec<String> {
    let mut problems = confused_fields(message);
    for field in message.fields().filter(FieldDescriptor::is_required) {
        let declaration = Declaration::from(&field);
        if field.is_group() {
            problems.push(format!("{declaration} is a required group: make it a message, or make it optional"));
        } else if types::contains_parent(&field, FieldDescriptor::is_required) {
            problems.push(format!("{declaration} requires its own message, without an end: make it optional"));
        }
    }
    problems
}

/// Returns how many messages are open at once while the struct of `message` is described, up to one beyond the maximum.
fn chain_length(message: &MessageDescriptor) -> usize {
    fn visit(message: &MessageDescriptor, open: usize, seen: &mut BTreeSet<String>) -> usize {
        if open > CHAIN_MAX || types::is_scalar(message) || !seen.insert(message.full_name().to_owned()) {
            return open;
        }
        let open = open + usize::from(!message.is_map_entry());
        let mut fields = declared_fields(message);
        fields.sort_by_key(|field| oneof_of(field).is_some());
        let inner = fields.iter().filter_map(|field| field.kind().as_message().cloned());
        inner.map(|inner| visit(&inner, open, seen)).max().unwrap_or(open)
    }
    visit(message, 0, &mut BTreeSet::new())
}
