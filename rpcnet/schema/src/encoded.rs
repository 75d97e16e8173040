//! The serialized form of a description, which all versions of rpcnet can read.
//!
//! Earlier versions cannot decode untagged enums, and would take a flattened field for an ordinary one. For such a
//! type, `types` contains an opaque substitute, and `complete_types`, which these versions ignore, the definition.
//!
//! They have no sets either. A set is serialized as a newtype around a list, whose name is "set of" and its item.
//! A tensor is serialized as the struct that it is on the wire, with a reserved name.

use std::{collections::BTreeMap, mem};

use serde::{Deserialize, Serialize};

use crate::{
    EnumRepresentation, Fields, MethodDescription, OTHER_VARIANTS, ServiceDescription, Type, TypeDefinition,
    TypeDetails, Variant, description::is_default, tensors,
};

#[derive(Serialize, Deserialize)]
#[serde(rename = "ServiceDescription")]
pub(crate) struct Encoded {
    name: String,
    #[serde(default, skip_serializing_if = "is_default")]
    documentation: String,
    methods: Vec<MethodDescription>,
    types: BTreeMap<String, TypeDefinition>,
    #[serde(default, skip_serializing_if = "is_default")]
    complete_types: BTreeMap<String, TypeDefinition>,
    #[serde(default, skip_serializing_if = "is_default")]
    type_documentation: BTreeMap<String, String>,
    #[serde(default, skip_serializing_if = "is_default")]
    type_details: BTreeMap<String, TypeDetails>,
}

impl From<ServiceDescription> for Encoded {
    fn from(mut description: ServiceDescription) -> Self {
        name_tensors(&mut description);
        name_sets(&mut description);
        let ServiceDescription { name, documentation, methods, mut types, type_documentation, type_details } =
            description;
        let replaced = types.iter_mut().filter_map(|(name, definition)| {
            let substitute = substitute(name, definition)?;
            Some((name.clone(), mem::replace(definition, substitute)))
        });
        let complete_types = replaced.collect();
        Self { name, documentation, methods, types, complete_types, type_documentation, type_details }
    }
}

impl From<Encoded> for ServiceDescription {
    fn from(encoded: Encoded) -> Self {
        let Encoded { name, documentation, methods, mut types, complete_types, type_documentation, type_details } =
            encoded;
        types.extend(complete_types);
        let mut description = Self { name, documentation, methods, types, type_documentation, type_details };
        restore_sets(&mut description);
        restore_tensors(&mut description);
        description
    }
}

fn name_tensors(description: &mut ServiceDescription) {
    let mut definitions = BTreeMap::new();
    description.change_types(|ty| {
        let Type::TensorOf(element) = *ty else { return };
        definitions.entry(tensors::name(element)).or_insert_with(|| tensors::definition(element));
        *ty = Type::Named(tensors::name(element));
    });
    description.types.extend(definitions);
}

fn restore_tensors(description: &mut ServiceDescription) {
    description.types.retain(|name, _| tensors::element(name).is_none());
    description.change_types(|ty| {
        if let Type::Named(name) = ty
            && let Some(element) = tensors::element(name)
        {
            *ty = Type::TensorOf(element);
        }
    });
}

/// Returns the name of the newtype for a set, unless it would be too long.
fn set_name(item: &Type) -> Option<String> {
    Some(format!("{SET_OF}{item}")).filter(|name| name.len() <= SET_NAME_BYTES_MAX)
}

fn name_sets(description: &mut ServiceDescription) {
    let mut sets = BTreeMap::new();
    description.change_types(|ty| {
        let Type::Set(item) = ty else { return };
        let list = Type::List(item.clone());
        let Some(name) = set_name(item) else { return *ty = list };
        let definition = TypeDefinition::Struct(Fields::Newtype(list.clone()));
        // Different items can have the same name, such as a text and a struct.
        let is_own = *sets.entry(name.clone()).or_insert_with(|| definition.clone()) == definition;
        *ty = if is_own { Type::Named(name) } else { list };
    });
    description.types.extend(sets);
}

/// A set is restored only if its name spells its item, so a description from a peer cannot grow by more than a factor.
fn restore_sets(description: &mut ServiceDescription) {
    let mut names: Vec<_> = description.types.keys().filter(|name| name.starts_with(SET_OF)).cloned().collect();
    // The sets inside a set have shorter names.
    names.sort_by_key(String::len);
    let mut sets = BTreeMap::new();
    let restore = |ty: &mut Type, sets: &BTreeMap<String, Type>| {
        if let Type::Named(name) = ty
            && let Some(set) = sets.get(name)
        {
            *ty = set.clone();
        }
    };
    for name in names {
        if let Some(TypeDefinition::Struct(Fields::Newtype(Type::List(item)))) = description.types.get(&name)
            && set_name(item).as_ref() == Some(&name)
        {
            let mut set = Type::Set(item.clone());
            set.change(&mut |ty| restore(ty, &sets));
            description.types.remove(&name);
            sets.insert(name, set);
        }
    }
    if !sets.is_empty() {
        description.change_types(|ty| restore(ty, &sets));
    }
}

const SET_OF: &str = "set of ";
const SET_NAME_BYTES_MAX: usize = 500;

/// Returns the definition for earlier versions, or `None` if they understand `definition`.
fn substitute(name: &str, definition: &TypeDefinition) -> Option<TypeDefinition> {
    if definition.data().into_iter().flat_map(Fields::named).any(|field| field.flattened) {
        return Some(TypeDefinition::opaque(name));
    }
    match definition {
        TypeDefinition::Enum { tagging: EnumRepresentation::Untagged, .. } => Some(TypeDefinition::opaque(name)),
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

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn sets_are_newtypes_for_earlier_versions() -> Result<(), serde_json::Error> {
        let nested = Type::Set(Box::new(Type::Optional(Box::new(Type::Set(Box::new(Type::Binary))))));
        let mut service = ServiceDescription::new("Shop", "");
        service.methods.push(MethodDescription::new("get", Vec::new(), nested, Type::Binary));
        let encoded = serde_json::to_value(&service)?;
        assert_eq!(encoded["methods"][0]["response"], json!({"named": "set of Option<set of Bytes>"}));
        assert_eq!(encoded["types"]["set of Bytes"], json!({"struct": {"newtype": {"list": "binary"}}}));
        assert_eq!(serde_json::from_value::<ServiceDescription>(encoded)?, service);
        Ok(())
    }

    #[test]
    fn a_set_that_contains_itself_stays_a_newtype() -> Result<(), serde_json::Error> {
        let types = json!({"set of A": {"struct": {"newtype": {"list": {"named": "set of A"}}}}});
        let service: ServiceDescription = serde_json::from_value(json!({"name": "", "methods": [], "types": types}))?;
        assert!(service.types.contains_key("set of A"));
        Ok(())
    }
}
