//! Collects the structs and enums of a service, and gives each a name.

use std::collections::{BTreeMap, BTreeSet};

use serde::de::DeserializeOwned;

use super::walk;
use crate::{
    Field, ServiceDescription, Type, TypeDefinition, TypeDetails,
    names::{short_name, unused},
};

/// The structs and enums that were described, and their names.
#[derive(Default)]
pub struct TypeTable {
    definitions: BTreeMap<String, TypeDefinition>,
    details: BTreeMap<String, TypeDetails>,
    names: BTreeMap<Identity, String>,
    /// The values of `names`.
    taken: BTreeSet<String>,
    /// The name of the first definition for each [`Identity::value`].
    first_names: BTreeMap<&'static str, String>,
}

/// Tells the `Deserialize` implementations of types apart.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Identity {
    /// The full name of the type that the visitor creates. That of `SystemTime` creates a `Duration`.
    pub(super) value: &'static str,
    pub(super) visitor: &'static str,
}

impl TypeTable {
    /// Describes `T`, and adds the structs and enums that it contains.
    pub fn describe<T: DeserializeOwned>(&mut self) -> Type {
        walk::describe::<T>(self)
    }

    /// Describes an argument, which can be omitted if its type is an `Option`.
    pub fn describe_field<T: DeserializeOwned>(&mut self, name: &str) -> Field {
        Field::new(name, self.describe::<T>())
    }

    /// Moves the structs and enums into `service`.
    pub fn finish(self, service: &mut ServiceDescription) {
        service.types = self.definitions;
        service.type_details = self.details;
    }

    pub(super) fn name_of(&self, identity: Identity) -> Option<&String> {
        self.names.get(&identity)
    }

    /// Returns a name for a new type: its short name, or its full name if another type already uses the short name.
    pub(super) fn add_name(&mut self, identity: Identity, serde_name: &str) -> String {
        let short = short_name(identity.value);
        // If `#[serde(rename)]` has changed the name, the new name is used.
        let short = if short.starts_with(serde_name) { short } else { serde_name.to_owned() };
        let is_taken = |name: &str| self.taken.contains(name);
        let name = if is_taken(&short) { unused(identity.value, is_taken) } else { short };
        self.names.insert(identity, name.clone());
        self.taken.insert(name.clone());
        let first = self.first_names.entry(identity.value).or_insert_with(|| name.clone()).clone();
        if first != name {
            self.details_of(&name).mistaken_for = Some(first);
        }
        name
    }

    pub(super) fn define(&mut self, name: &str, definition: TypeDefinition) {
        self.definitions.insert(name.to_owned(), definition);
    }

    pub(super) fn details_of(&mut self, name: &str) -> &mut TypeDetails {
        self.details.entry(name.to_owned()).or_default()
    }
}
