//! Finds the types that prost has generated, by the rules of its `extern_path`.

use std::{collections::BTreeMap, iter};

use prost_reflect::{DescriptorPool, MessageDescriptor};

use super::names;
use crate::{ProtoError, descriptors::is_well_known};

/// The name that stands for all packages, without its dot.
const ROOT: &str = "";

/// The Rust paths of packages and messages, for [`import_traits`](super::import_traits).
#[derive(Clone, Debug)]
pub struct TypePaths(BTreeMap<String, String>);

impl TypePaths {
    /// Reads entries such as `shop.v1=crate::pb`.
    ///
    /// The name is a package, a message, or `.` for a module with all packages except `google.protobuf`. The longest
    /// name that matches a message applies.
    ///
    /// # Errors
    ///
    /// Fails if an entry has another form, or if a name has two paths.
    pub fn parse(entries: impl IntoIterator<Item = impl AsRef<str>>) -> Result<Self, ProtoError> {
        let mut paths = BTreeMap::new();
        for entry in entries {
            let entry = entry.as_ref();
            let invalid = |reason: &str| ProtoError(format!("cannot use the types `{entry}`: {reason}"));
            let (name, path) = entry.split_once('=').ok_or_else(|| {
                invalid("write a package and its module, as in `shop.v1=crate::pb`, or `.=crate::pb` for all packages")
            })?;
            let name = name.strip_prefix('.').unwrap_or(name);
            if name != ROOT && !name.split('.').all(is_identifier) {
                return Err(invalid("write the name of a package or a message before `=`, such as `shop.v1`"));
            }
            if !is_absolute_path(path) {
                return Err(invalid("write a path that starts with `crate` or with the name of a crate after `=`"));
            }
            if paths.insert(name.to_owned(), path.to_owned()).is_some_and(|other| other != path) {
                return Err(invalid("its name has another path too: remove one"));
            }
        }
        Ok(Self(paths))
    }

    /// Returns the path of a message, unless no entry matches.
    pub(super) fn of(&self, message: &MessageDescriptor) -> Option<String> {
        let full_name = message.full_name();
        if let Some(path) = self.0.get(full_name) {
            return Some(path.clone());
        }
        let parents = full_name.rmatch_indices('.').map(|(dot, _)| (&full_name[..dot], &full_name[dot + 1..]));
        let mut splits = parents.chain(iter::once((ROOT, full_name)));
        // prost takes the well-known types from `prost-types`, unless it is told otherwise for their own package.
        let applies = |parent: &str| !is_well_known(message) || parent.starts_with(message.package_name());
        let (parent, path, rest) =
            splits.find_map(|(parent, rest)| Some((parent, self.0.get(parent).filter(|_| applies(parent))?, rest)))?;
        let module = match path.rsplit_once("::") {
            Some((outer, name)) if message.parent_pool().get_message_by_name(parent).is_some() => {
                format!("{outer}::{}", names::snake(name))
            }
            _ => path.clone(),
        };
        let parts: Vec<_> =
            iter::once(module).chain(names::module_of(rest)).chain([names::pascal(message.name())]).collect();
        Some(parts.join("::"))
    }

    /// Returns the names that stand for nothing in the files.
    pub(super) fn unknown_names(&self, pool: &DescriptorPool) -> impl Iterator<Item = &str> {
        let is_known = |name: &str| {
            let is_inside = |full: &str| full.strip_prefix(name).is_some_and(|it| it.is_empty() || it.starts_with('.'));
            name == ROOT
                || pool.all_messages().any(|message| is_inside(message.full_name()))
                || pool.all_enums().any(|values| is_inside(values.full_name()))
                || pool.services().any(|service| is_inside(service.package_name()))
        };
        self.0.keys().map(String::as_str).filter(move |name| !is_known(name))
    }
}

/// Returns whether a path means the same in each module of the source.
fn is_absolute_path(path: &str) -> bool {
    let mut segments = path.strip_prefix("::").unwrap_or(path).split("::");
    path == "()"
        || segments.all(|it| is_identifier(it.strip_prefix("r#").unwrap_or(it)) && it != "self" && it != "super")
}

fn is_identifier(word: &str) -> bool {
    word.starts_with(|first: char| !first.is_numeric()) && word.chars().all(|it| it.is_alphanumeric() || it == '_')
}
