//! Finds the types that other types contain.

use std::collections::BTreeSet;

use rpcnet::reflection::{Fields, ServiceDescription, Type, TypeDefinition};

/// Returns `roots` and all types that they contain. Each struct and enum is entered once.
pub(crate) fn reachable<'a>(
    service: &'a ServiceDescription,
    roots: impl IntoIterator<Item = &'a Type>,
) -> Vec<&'a Type> {
    let (mut found, mut entered, mut next) = (Vec::from_iter(roots), BTreeSet::new(), 0);
    while let Some(&ty) = found.get(next) {
        next += 1;
        match ty {
            Type::Optional(part) | Type::List(part) | Type::Array(part, _) => found.push(part),
            Type::Tuple(parts) => found.extend(parts),
            Type::Map(key, value) => found.extend([&**key, value]),
            Type::Named(name) if entered.insert(name) => {
                for fields in service.types.get(name).map(bodies).unwrap_or_default() {
                    match fields {
                        Fields::Newtype(part) => found.push(part),
                        Fields::Tuple(parts) => found.extend(parts),
                        Fields::Named(fields) => found.extend(fields.iter().map(|field| &field.ty)),
                        _ => {}
                    }
                }
            }
            _ => {}
        }
    }
    found
}

/// Returns the fields of a struct, or of each variant of an enum.
pub(crate) fn bodies(definition: &TypeDefinition) -> Vec<&Fields> {
    match definition {
        TypeDefinition::Struct(fields) => vec![fields],
        TypeDefinition::Enum { variants, .. } => variants.iter().map(|variant| &variant.fields).collect(),
        _ => Vec::new(),
    }
}

/// Returns the definition of a struct or an enum.
pub(crate) fn definition<'a>(service: &'a ServiceDescription, ty: &Type) -> Option<&'a TypeDefinition> {
    let Type::Named(name) = ty else { return None };
    service.types.get(name)
}
