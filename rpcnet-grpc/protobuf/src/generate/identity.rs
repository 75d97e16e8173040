//! Gives each message and enum its name and its predecessor.

use prost_reflect::Kind;
use rpcnet_schema::{Primitive, Type};

use super::{Generator, services::service_name};
use crate::{names, shape::CHAIN_MAX};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Pass {
    /// Follows only the fields of the previous file, so that a new use of a renamed type gets its old name too.
    FindOwners,
    Write,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Sort {
    Message,
    Enum,
}

/// A type or a part of a method that needs a declaration.
pub(super) struct Subject {
    /// Tells it from all other subjects.
    pub(super) key: String,
    /// The name that it gets without a predecessor, if that is free.
    pub(super) name: String,
    sort: Sort,
    is_named_in_rust: bool,
}

impl Subject {
    pub(super) fn message(key: String, name: String) -> Self {
        Self { key, name, sort: Sort::Message, is_named_in_rust: false }
    }
}

impl Generator<'_> {
    pub(super) fn subject(&self, ty: &Type, sort: Sort) -> Subject {
        let ty = self.types.0.resolve(ty);
        let name = type_name(ty);
        Subject {
            key: format!("{sort:?} {}", structure(ty)),
            name,
            sort,
            is_named_in_rust: matches!(ty, Type::Named(_)),
        }
    }

    /// Declares a subject once for each predecessor, and returns its name. `write` gets the name and the predecessor.
    pub(super) fn declare(
        &mut self,
        subject: &Subject,
        old: Option<Kind>,
        write: impl FnOnce(&mut Self, &str, Option<Kind>) -> String,
    ) -> String {
        let old = match (old.filter(|old| self.sort_of(old) == Some(subject.sort)), self.pass) {
            (None, Pass::FindOwners) => return subject.name.clone(),
            (old, _) => old.or_else(|| self.predecessor_elsewhere(subject)),
        };
        let identity = (subject.key.clone(), old.as_ref().map(short_name));
        let is_namesake = |known: &&(String, _)| **known == identity || (old.is_none() && known.0 == subject.key);
        if let Some((_, name)) = self.names.range(identity.clone()..).next().filter(|(known, _)| is_namesake(known)) {
            return name.clone();
        }
        let inherited = identity.1.clone().filter(|name| self.may_inherit(subject, name));
        let name = inherited.unwrap_or_else(|| self.free_name(subject));
        self.owners.insert(name.clone(), subject.key.clone());
        self.names.insert(identity, name.clone());
        if self.depth == CHAIN_MAX {
            self.problems.push(format!("`{name}` is inside {CHAIN_MAX} other messages: nest fewer types"));
            return name;
        }
        self.declarations.insert(name.clone(), String::new());
        self.depth += 1;
        let text = write(self, &name, old);
        self.depth -= 1;
        self.declarations.insert(name.clone(), text);
        name
    }

    /// If a type has been split, the part that still has its name keeps the declaration, or else the first part.
    fn may_inherit(&self, subject: &Subject, name: &str) -> bool {
        let has_priority = self.pass == Pass::FindOwners && subject.name == name;
        has_priority || self.owners.get(name).is_none_or(|owner| *owner == subject.key)
    }

    /// Returns the declaration that the subject has in another place, or an unclaimed one with its name.
    fn predecessor_elsewhere(&self, subject: &Subject) -> Option<Kind> {
        // A first file has no predecessors, so the search through all owners is skipped.
        self.previous?;
        let owned = self.owners.iter().filter(|(_, owner)| **owner == subject.key).map(|(name, _)| name);
        let unclaimed = Some(&subject.name).filter(|name| !self.owners.contains_key(*name));
        let mut candidates = owned.chain(unclaimed).filter_map(|name| self.previous_declaration(name));
        candidates.find(|old| self.sort_of(old) == Some(subject.sort))
    }

    fn previous_declaration(&self, name: &str) -> Option<Kind> {
        let pool = self.previous?.parent_pool();
        let name = format!("{}.{name}", self.package);
        pool.get_message_by_name(&name).map(Kind::Message).or_else(|| pool.get_enum_by_name(&name).map(Kind::Enum))
    }

    /// Returns `None` unless the previous file itself declares the type.
    pub(super) fn sort_of(&self, old: &Kind) -> Option<Sort> {
        match old {
            Kind::Message(old) if Some(&old.parent_file()) == self.previous => Some(Sort::Message),
            Kind::Enum(old) if Some(&old.parent_file()) == self.previous => Some(Sort::Enum),
            _ => None,
        }
    }

    fn free_name(&self, subject: &Subject) -> String {
        let is_taken = |name: &String| {
            self.declarations.contains_key(name)
                || self.previous_declaration(name).is_some()
                || (self.rust_names.contains(name) && !(subject.is_named_in_rust && subject.name == *name))
                || self.services.iter().any(|service| service_name(service) == *name)
        };
        let numbered = (2_usize..).map(|number| format!("{}{number}", subject.name));
        [subject.name.clone()].into_iter().chain(numbered).find(|name| !is_taken(name)).unwrap_or_default()
    }
}

fn short_name(declaration: &Kind) -> String {
    let message = declaration.as_message().map(|message| message.name());
    message.or(declaration.as_enum().map(|values| values.name())).unwrap_or_default().to_owned()
}

pub(super) fn type_name(ty: &Type) -> String {
    let parts: String = ty.parts().into_iter().map(type_name).collect();
    match ty {
        Type::Primitive(Primitive::Unit) => "Unit".to_owned(),
        Type::Opaque { .. } => "Json".to_owned(),
        Type::Optional(_) => format!("Optional{parts}"),
        Type::List(_) => format!("{parts}List"),
        Type::Set(_) => format!("{parts}Set"),
        Type::Array(_, length) => format!("{parts}Array{length}"),
        Type::Map(..) => format!("{parts}Map"),
        Type::Tuple(_) => format!("{parts}Tuple"),
        _ => names::pascal(&ty.to_string()),
    }
}

/// Spells a type without the reasons of its opaque parts, which depend on the source of the description.
fn structure(ty: &Type) -> String {
    let parts: Vec<_> = ty.parts().into_iter().map(structure).collect();
    if let Type::Named(name) = ty { name.clone() } else { format!("{}({})", type_name(ty), parts.join(", ")) }
}
