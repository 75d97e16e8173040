//! Writes Rust source for `.proto` files: the types that prost would generate, with serde's traits, and a trait for
//! each service.

mod accessors;
mod clashes;
mod comments;
mod embedded;
mod enums;
mod messages;
mod modules;
mod names;
mod services;
mod types;

use std::collections::{BTreeMap, BTreeSet};

use prost_reflect::{EnumDescriptor, FileDescriptor, Kind, MessageDescriptor};

use self::{comments::Comments, modules::Module};
use crate::{Proto, ProtoError};

/// The result of [`import`].
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Imported {
    /// The source of a module, which needs the crates `rpcnet`, `rpcnet-grpc` and `serde`.
    pub source: String,
    /// The part of the source that embeds the files. It changes with their declarations, but not with their comments.
    pub descriptors: String,
}

/// Returns Rust source for the files of `proto`, and for the types that they use from their imports.
///
/// # Errors
///
/// Fails if the files declare nothing, or names that are the same in Rust.
pub fn import(proto: &Proto) -> Result<Imported, ProtoError> {
    let is_own = |file: &FileDescriptor| !proto.imports.contains(file.name()) && !embedded::is_built_in(file);
    let files: Vec<_> = proto.pool.files().filter(is_own).collect();
    let importer = Importer::new(proto, &files);
    ProtoError::check("cannot import the files", &importer.clashes(&files))?;
    let mut root = Module::default();
    importer.messages.values().for_each(|message| importer.message(message, &mut root));
    importer.enums.values().for_each(|values| importer.enumeration(values, &mut root));
    files.iter().flat_map(FileDescriptor::services).for_each(|service| importer.service(&service, &mut root));
    if root.is_empty() {
        return Err(ProtoError("the files declare no service and no type: pass the files that do".to_owned()));
    }
    let descriptors = embedded::descriptors(proto);
    let source = [HEAD, &root.source(), &embedded::function(&importer.exclusions(proto)), &descriptors].join("\n");
    Ok(Imported { source, descriptors })
}

const HEAD: &str =
    "#![allow(dead_code, missing_docs, unreachable_pub, unused_qualifications, clippy::all, clippy::pedantic)]\n";

/// The declarations that become Rust types, by their full names.
struct Importer {
    messages: BTreeMap<String, MessageDescriptor>,
    enums: BTreeMap<String, EnumDescriptor>,
    /// How many of them have each name in Rust.
    names: BTreeMap<String, usize>,
    comments: Comments,
}

impl Importer {
    fn new(proto: &Proto, files: &[FileDescriptor]) -> Self {
        let is_own = |file: FileDescriptor| files.contains(&file);
        let methods = files.iter().flat_map(FileDescriptor::services).flat_map(|it| it.methods().collect::<Vec<_>>());
        let mut unvisited: Vec<_> =
            methods.flat_map(|method| [method.input(), method.output()]).map(Kind::Message).collect();
        unvisited.extend(proto.pool.all_messages().filter(|it| is_own(it.parent_file())).map(Kind::Message));
        unvisited.extend(proto.pool.all_enums().filter(|it| is_own(it.parent_file())).map(Kind::Enum));

        let mut messages = BTreeMap::new();
        let mut enums = BTreeMap::new();
        while let Some(kind) = unvisited.pop() {
            match kind {
                Kind::Message(entry) if entry.is_map_entry() => unvisited.push(entry.map_entry_value_field().kind()),
                Kind::Message(message)
                    if !types::is_scalar(&message) && !messages.contains_key(message.full_name()) =>
                {
                    unvisited.extend(message.fields().map(|field| field.kind()));
                    messages.insert(message.full_name().to_owned(), message);
                }
                Kind::Enum(values) => drop(enums.insert(values.full_name().to_owned(), values)),
                _ => {}
            }
        }
        let mut names = BTreeMap::new();
        let oneofs = messages.values().flat_map(messages::oneofs).map(|oneof| names::oneof(&oneof));
        let declared = messages.values().map(MessageDescriptor::name).chain(enums.values().map(EnumDescriptor::name));
        declared.map(names::pascal).chain(oneofs).for_each(|name| *names.entry(name).or_default() += 1);
        Self { messages, enums, names, comments: Comments::of(&proto.pool) }
    }

    /// Returns the full names of the parts that have no partner: groups, extensions and imported services.
    fn exclusions(&self, proto: &Proto) -> BTreeSet<String> {
        let mut names = proto.exclusions.clone();
        for message in self.messages.values() {
            names.extend(message.fields().filter(|field| field.is_group()).map(|field| field.full_name().to_owned()));
            names.extend(message.extensions().map(|extension| extension.full_name().to_owned()));
        }
        let imported = proto.pool.services().filter(|service| proto.imports.contains(service.parent_file().name()));
        names.extend(imported.map(|service| service.full_name().to_owned()));
        names
    }
}
