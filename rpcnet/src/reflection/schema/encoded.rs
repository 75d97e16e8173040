//! The serialized form of a description, which all versions of rpcnet can read.
//!
//! Earlier versions cannot decode untagged enums, and would take a flattened field for an ordinary one. For such a
//! type, `types` contains an opaque substitute, and `complete_types`, which these versions ignore, the definition.

use std::{collections::BTreeMap, mem};

use serde::{Deserialize, Serialize};

use super::description::{
    EnumRepresentation, Fields, MethodDescription, OTHER_VARIANTS, ServiceDescription, Type, TypeDefinition, Variant,
    is_default,
};

#[derive(Serialize, Deserialize)]
#[serde(rename = "ServiceDescription")]
pub(super) struct Encoded {
    name: String,
    #[serde(default, skip_serializing_if = "is_default")]
    documentation: String,
    methods: Vec<MethodDescription>,
    types: BTreeMap<String, TypeDefinition>,
    #[serde(default, skip_serializing_if = "is_default")]
    complete_types: BTreeMap<String, TypeDefinition>,
    #[serde(default, skip_serializing_if = "is_default")]
    type_documentation: BTreeMap<String, String>,
}

impl From<ServiceDescription> for Encoded {
    fn from(description: ServiceDescription) -> Self {
        let ServiceDescription { name, documentation, methods, mut types, type_documentation } = description;
        let replaced = types.iter_mut().filter_map(|(name, definition)| {
            let substitute = substitute(name, definition)?;
            Some((name.clone(), mem::replace(definition, substitute)))
        });
        let complete_types = replaced.collect();
        Self { name, documentation, methods, types, complete_types, type_documentation }
    }
}

impl From<Encoded> for ServiceDescription {
    fn from(encoded: Encoded) -> Self {
        let Encoded { name, documentation, methods, mut types, complete_types, type_documentation } = encoded;
        types.extend(complete_types);
        Self { name, documentation, methods, types, type_documentation }
    }
}

/// Returns the definition for earlier versions, or `None` if they understand `definition`.
fn substitute(name: &str, definition: &TypeDefinition) -> Option<TypeDefinition> {
    let opaque = || {
        let ty = Type::Opaque { name: name.to_owned(), reason: String::new() };
        TypeDefinition::Struct(Fields::Newtype(ty))
    };
    if definition.data().into_iter().flat_map(Fields::named).any(|field| field.flattened) {
        return Some(opaque());
    }
    match definition {
        TypeDefinition::Enum { tagging: EnumRepresentation::Untagged, .. } => Some(opaque()),
        // Earlier versions see no variants of such an enum in their own types, and would report them as unknown.
        TypeDefinition::Enum { tagging: tagging @ EnumRepresentation::Internal(_), variants }
            if variants.len() > 1 && variants.iter().any(|variant| variant.name == OTHER_VARIANTS) =>
        {
            let variants = vec![Variant::new(OTHER_VARIANTS, Fields::Opaque)];
            Some(TypeDefinition::Enum { tagging: tagging.clone(), variants })
        }
        _ => None,
    }
}
