//! Prepares the types of several services for one module.

use std::{collections::BTreeMap, mem};

use rpcnet::reflection::{Field, Fields, ServiceDescription, Type, TypeDefinition};

/// Returns the types of all services, which must have passed [`unify`].
pub(super) fn all(services: &[ServiceDescription]) -> BTreeMap<&str, &TypeDefinition> {
    services.iter().flat_map(|service| &service.types).map(|(name, definition)| (&**name, definition)).collect()
}

/// Returns the position of a stream's cursor among the fields of its items. The cursor has its name in Rust, whose
/// case and separators `rename_all` may have changed.
pub(super) fn cursor_index(fields: &[Field], cursor: &str) -> Option<usize> {
    let letters = |name: &str| name.replace(['_', '-'], "").to_lowercase();
    let exact = fields.iter().position(|field| field.name == cursor);
    exact.or_else(|| fields.iter().position(|field| letters(&field.name) == letters(cursor)))
}

/// Renames types until each name has one meaning in all services. Fails if a type is not defined, or is only another
/// name for itself.
pub(super) fn unify(services: &mut [ServiceDescription]) -> Result<(), String> {
    let mut known = BTreeMap::new();
    for service in services {
        check(service).map_err(|problem| format!("the description of `{}` is invalid: {problem}", service.name))?;
        // Renaming a type changes the types that contain it, which may then differ as well.
        while let Some(name) = first_conflict(service, &known) {
            let mut unique = format!("{}::{name}", service.name);
            while known.contains_key(&unique) || service.types.contains_key(&unique) {
                unique.push('_');
            }
            rename(service, &name, &unique);
        }
        known.extend(service.types.clone());
    }
    Ok(())
}

fn first_conflict(service: &ServiceDescription, known: &BTreeMap<String, TypeDefinition>) -> Option<String> {
    let conflict = service.types.iter().find(|(name, own)| known.get(*name).is_some_and(|other| other != *own));
    conflict.map(|(name, _)| name.clone())
}

fn rename(service: &mut ServiceDescription, old: &str, new: &str) {
    let renamed = |name: String| if name == old { new.to_owned() } else { name };
    service.types = mem::take(&mut service.types).into_iter().map(|(name, value)| (renamed(name), value)).collect();
    if let Some(documentation) = service.type_documentation.remove(old) {
        service.type_documentation.insert(new.to_owned(), documentation);
    }
    references(service).into_iter().for_each(|name| *name = renamed(mem::take(name)));
}

fn check(service: &ServiceDescription) -> Result<(), String> {
    if let Some(name) = references(&mut service.clone()).iter().find(|name| !service.types.contains_key(name.as_str()))
    {
        return Err(format!("the type `{name}` is not defined"));
    }
    let wrapped = |definition: &&TypeDefinition| match definition {
        TypeDefinition::Struct(Fields::Newtype(Type::Named(inner))) => service.types.get(inner),
        _ => None,
    };
    let count = service.types.len();
    let is_endless = |name: &&String| std::iter::successors(service.types.get(*name), wrapped).nth(count).is_some();
    service.types.keys().find(is_endless).map_or(Ok(()), |name| Err(format!("the type `{name}` has no values")))
}

/// Returns the name in each [`Type::Named`] of a service.
fn references(service: &mut ServiceDescription) -> Vec<&mut String> {
    let (mut unvisited, mut names) = (Vec::new(), Vec::new());
    for method in &mut service.methods {
        unvisited.extend(method.arguments.iter_mut().map(|argument| &mut argument.ty));
        unvisited.extend(method.requests.iter_mut().chain([&mut method.response, &mut method.error]));
    }
    for definition in service.types.values_mut() {
        match definition {
            TypeDefinition::Struct(fields) => unvisited.extend(parts(fields)),
            TypeDefinition::Enum { variants, .. } => {
                unvisited.extend(variants.iter_mut().flat_map(|variant| parts(&mut variant.fields)));
            }
            _ => {}
        }
    }
    while let Some(ty) = unvisited.pop() {
        match ty {
            Type::Named(name) => names.push(name),
            Type::Optional(part) | Type::List(part) | Type::Array(part, _) => unvisited.push(part),
            Type::Tuple(parts) => unvisited.extend(parts),
            Type::Map(key, value) => unvisited.extend([&mut **key, value]),
            _ => {}
        }
    }
    names
}

fn parts(fields: &mut Fields) -> Vec<&mut Type> {
    match fields {
        Fields::Newtype(ty) => vec![ty],
        Fields::Tuple(types) => types.iter_mut().collect(),
        Fields::Named(fields) => fields.iter_mut().map(|field| &mut field.ty).collect(),
        _ => Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    /// Returns a service whose method returns `Outer`, which wraps `Inner`, which wraps `inner`.
    fn service(name: &str, inner: Value) -> ServiceDescription {
        let method = json!({"name": "get", "arguments": [], "response": {"named": "Outer"}, "error": "binary"});
        let types =
            json!({"Outer": {"struct": {"newtype": {"named": "Inner"}}}, "Inner": {"struct": {"newtype": inner}}});
        serde_json::from_value(json!({"name": name, "methods": [method], "types": types})).expect("a description")
    }

    #[test]
    fn equal_types_are_shared_and_different_ones_renamed() {
        let [text, binary] = [json!({"primitive": "string"}), json!("binary")];
        let mut services = [service("A", text.clone()), service("B", binary), service("C", text)];
        assert_eq!(unify(&mut services), Ok(()));
        assert!(all(&services).keys().eq(&["B::Inner", "B::Outer", "Inner", "Outer"]));
        assert_eq!(services[1].methods[0].response, Type::Named("B::Outer".into()));
    }

    #[test]
    fn undefined_and_endless_types_are_refused() {
        for (inner, problem) in [("Lost", "`Lost` is not defined"), ("Outer", "`Inner` has no values")] {
            let error = unify(&mut [service("A", json!({"named": inner}))]).expect_err("an invalid description");
            assert!(error.ends_with(problem), "{error}");
        }
    }
}
