//! Lists the parts of a description whose structure is unknown.

use std::collections::BTreeSet;

use super::description::{Fields, ServiceDescription, Type, TypeDefinition};
use crate::peer_text::printable;

impl ServiceDescription {
    /// Returns a sentence for each type whose structure is unknown, which names the derive that would describe it.
    ///
    /// `serde_json::Value` causes no warning, because it has no structure.
    pub fn warnings(&self) -> Vec<String> {
        let mut unknown = BTreeSet::new();
        let mut unvisited: Vec<_> = self.roots().collect();
        for (name, definition) in &self.types {
            if definition.data().contains(&&Fields::Opaque) {
                let parts = if matches!(definition, TypeDefinition::Enum { .. }) { "variants" } else { "fields" };
                unknown.insert(format!("the {parts} of `{}` are", printable(name)));
            }
            unvisited.extend(definition.parts());
        }
        while let Some(ty) = unvisited.pop() {
            match ty {
                Type::Opaque { name, .. } if name == ANY_VALUE => {}
                Type::Opaque { name, .. } if name == UNREACHED => _ = unknown.insert("a nested type is".to_owned()),
                Type::Opaque { name, .. } => _ = unknown.insert(format!("`{}` is", printable(name))),
                _ => unvisited.extend(ty.parts()),
            }
        }
        let service = printable(&self.name);
        let warning = |subject| {
            format!(
                "in `{service}`, {subject} not described: add `#[derive(schemars::JsonSchema)]` to the type and to the \
                 types that contain it, and enable the feature `schemars` of rpcnet"
            )
        };
        unknown.into_iter().map(warning).collect()
    }
}

/// The name of the opaque type that accepts all values.
pub(super) const ANY_VALUE: &str = "Value";

/// The name of an opaque type that tracing cannot reach.
pub(super) const UNREACHED: &str = "?";
