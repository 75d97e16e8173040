//! Writes Rust source for `.proto` files: the types that prost would generate, with serde's traits, and a trait for
//! each service.

mod accessors;
mod clashes;
mod comments;
mod declaration;
mod defaults;
mod embedded;
mod enums;
mod limits;
mod messages;
mod modules;
mod names;
mod services;
mod traits;
mod type_paths;
mod types;

use std::collections::{BTreeMap, BTreeSet};

use prost_reflect::{EnumDescriptor, FileDescriptor, Kind, MessageDescriptor, ServiceDescriptor};

use self::{comments::Comments, modules::Module};
pub use self::{traits::import_traits, type_paths::TypePaths};
use crate::{Proto, ProtoError};

/// The result of [`import`] or [`import_traits`].
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Imported {
    /// The source of a module, which needs the crates `rpcnet`, `rpcnet-grpc` and `serde`.
    pub source: String,
    /// The part of the source that embeds the files. It changes with their declarations, but not with their comments.
    pub descriptors: String,
    /// A sentence for each declaration that is left out, and other advice.
    pub notes: Vec<String>,
    /// The name of each embedded file, and its part of the literal.
    files: Vec<(String, String)>,
}

impl Imported {
    /// Returns whether `source` embeds the same files, in any order and formatting.
    pub fn is_embedded_in(&self, source: &str) -> bool {
        let length: usize = self.files.iter().map(|(_, part)| part.len()).sum();
        embedded::literal_of(source).len() == length && self.files_missing_in(source).is_empty()
    }

    /// Returns the names of the files that `source` lacks, or embeds with other declarations.
    pub fn files_missing_in(&self, source: &str) -> Vec<&str> {
        let literal = embedded::literal_of(source);
        self.files.iter().filter(|(_, part)| !literal.contains(part)).map(|(name, _)| name.as_str()).collect()
    }

    /// Returns an imported `source` without the bytes of its embedded files.
    pub fn without_embedded_bytes(source: &str) -> String {
        let (before, _, after) = embedded::split(source);
        [before, after].concat()
    }
}

/// Returns Rust source for the files of `proto`, and for the types that they use from their imports.
///
/// # Errors
///
/// Fails if the files declare nothing, or something that would not compile or bind, such as two names that are the
/// same in Rust.
pub fn import(proto: &Proto) -> Result<Imported, ProtoError> {
    let importer = Importer::new(proto);
    importer.check()?;
    let mut root = Module::default();
    importer.messages.values().for_each(|message| importer.message(message, &mut root));
    importer.enums.values().for_each(|values| importer.enumeration(values, &mut root));
    let type_of = |message, module: &[String]| importer.value_type(&Kind::Message(message), module);
    importer.services.iter().for_each(|service| importer.service(service, &type_of, &mut root));
    if root.is_empty() {
        return Err(ProtoError("the files declare no service and no type: pass the files that do".to_owned()));
    }
    let (exclusions, notes) = importer.exclusions_and_notes(proto);
    let files = embedded::files(proto);
    let descriptors = embedded::descriptors(&files);
    let source = [HEAD, &root.source(), &embedded::function(&exclusions), &descriptors].join("\n");
    Ok(Imported { source, descriptors, notes: notes.into_iter().collect(), files })
}

const CANNOT_IMPORT: &str = "cannot import the files";

const HEAD: &str = "#![allow(dead_code, deprecated, missing_docs, unreachable_pub, unused_qualifications, clippy::all, clippy::pedantic)]\n";

/// Returns the attribute for a declaration whose options have this value of `deprecated`.
fn deprecation(option: Option<bool>) -> &'static str {
    if option == Some(true) { "#[deprecated]\n" } else { "" }
}

/// The declarations that become Rust types, by their full names.
struct Importer {
    messages: BTreeMap<String, MessageDescriptor>,
    enums: BTreeMap<String, EnumDescriptor>,
    /// How many of them have each name in Rust.
    names: BTreeMap<String, usize>,
    services: Vec<ServiceDescriptor>,
    comments: Comments,
}

impl Importer {
    fn new(proto: &Proto) -> Self {
        let is_given = |file: &FileDescriptor| !proto.imports.contains(file.name()) && !embedded::is_built_in(file);
        let files: Vec<_> = proto.pool.files().filter(is_given).collect();
        let is_own = |file: FileDescriptor| files.contains(&file);
        let mut services: Vec<_> = files.iter().flat_map(FileDescriptor::services).collect();
        services.sort_by(|left, right| left.full_name().cmp(right.full_name()));
        let methods = services.iter().flat_map(ServiceDescriptor::methods);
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
        Self { messages, enums, names, services, comments: Comments::of(&proto.pool) }
    }

    /// Fails if the source would not compile or bind.
    fn check(&self) -> Result<(), ProtoError> {
        ProtoError::check(CANNOT_IMPORT, &self.clashes())?;
        ProtoError::check(CANNOT_IMPORT, &self.unsupported())
    }

    fn exclusions_and_notes(&self, proto: &Proto) -> (BTreeSet<String>, BTreeSet<String>) {
        let mut exclusions = proto.exclusions.clone();
        let mut notes = BTreeSet::from_iter(self.advice());
        for (declaration, reason) in self.left_out(proto) {
            notes.insert(format!("{declaration} {reason}"));
            exclusions.insert(declaration.full_name);
        }
        (exclusions, notes)
    }
}
