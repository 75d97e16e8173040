//! Prepares the types of several services for one module.

use std::{
    collections::{BTreeMap, BTreeSet},
    mem,
};

use rpcnet_schema::{ServiceDescription, Type, TypeDefinition};

/// Renames types until each name has one meaning in all services, and moves them into a description of their own. Also
/// returns the names that one service keeps because it comes first.
///
/// Fails if a type is not defined, is only another name for itself, or nests too many sets.
pub(super) fn unify(services: &mut [ServiceDescription]) -> Result<(ServiceDescription, BTreeSet<String>), String> {
    for service in &*services {
        check(service).map_err(|problem| format!("the description of `{}` is invalid: {problem}", service.name))?;
    }
    if services.len() > 1 {
        let (_, clashing) = merge(&mut services.to_vec());
        for service in &mut *services {
            let own = clashing.iter().filter(|name| service.types.contains_key(*name)).cloned().collect();
            qualify(service, &own, |_| false);
        }
    }
    Ok(merge(services))
}

fn merge(services: &mut [ServiceDescription]) -> (ServiceDescription, BTreeSet<String>) {
    let mut all = ServiceDescription::new("", "");
    let mut all_clashing = BTreeSet::new();
    for service in services {
        let values = |types: &ServiceDescription, name: &str| types.type_details.get(name).map(|it| it.values.clone());
        let differs = |name: &&String| {
            let has_other_values = values(service, name).unwrap_or_default() != values(&all, name).unwrap_or_default();
            all.types.get(*name).is_some_and(|other| service.types.get(*name) != Some(other) || has_other_values)
        };
        // Renaming a type changes the types that contain it, which then differ as well.
        let different = service.types.keys().filter(differs).map(String::as_str);
        let clashing = service.containing(different, |name| all.types.contains_key(name));
        let clashing = clashing.into_iter().map(str::to_owned).collect();
        qualify(service, &clashing, |name| all.types.contains_key(name));
        all_clashing.extend(clashing);

        all.types.extend(mem::take(&mut service.types));
        all.type_details.extend(mem::take(&mut service.type_details));
        for (name, documentation) in mem::take(&mut service.type_documentation) {
            all.type_documentation.entry(name).or_insert(documentation);
        }
    }
    (all, all_clashing)
}

/// Puts the name of the service before the names of these types.
fn qualify(service: &mut ServiceDescription, names: &BTreeSet<String>, is_taken: impl Fn(&str) -> bool) {
    let qualified = |name: &String| {
        let mut unique = format!("{}::{name}", service.name);
        while is_taken(&unique) || service.types.contains_key(&unique) {
            unique.push('_');
        }
        (name.clone(), unique)
    };
    let renamed: BTreeMap<_, _> = names.iter().map(qualified).collect();
    rename_keys(&mut service.types, &renamed);
    rename_keys(&mut service.type_documentation, &renamed);
    rename_keys(&mut service.type_details, &renamed);
    service.change_types(|ty| {
        if let Type::Named(name) = ty
            && let Some(new) = renamed.get(name)
        {
            name.clone_from(new);
        }
    });
}

fn rename_keys<T>(map: &mut BTreeMap<String, T>, renamed: &BTreeMap<String, String>) {
    for (old, new) in renamed {
        if let Some(value) = map.remove(old) {
            map.insert(new.clone(), value);
        }
    }
}

fn check(service: &ServiceDescription) -> Result<(), String> {
    let parts = || service.roots().chain(service.types.values().flat_map(TypeDefinition::parts));
    if parts().any(|part| nested_sets(part) > NESTED_SETS_MAX) {
        return Err(format!("a type has more than {NESTED_SETS_MAX} sets within each other: put one into a struct"));
    }
    if let Some(name) = parts().flat_map(Type::names).find(|name| !service.types.contains_key(*name)) {
        return Err(format!("the type `{name}` is not defined"));
    }
    let is_endless = |name: &&String| service.newtype(service.resolve(&Type::Named((*name).clone()))).is_some();
    service.types.keys().find(is_endless).map_or(Ok(()), |name| Err(format!("the type `{name}` has no values")))
}

fn nested_sets(ty: &Type) -> usize {
    usize::from(matches!(ty, Type::Set(_))) + ty.parts().into_iter().map(nested_sets).max().unwrap_or(0)
}

/// The codec of a set contains that of its items twice, so each level doubles the size of a module.
const NESTED_SETS_MAX: usize = 8;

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
        let (all, clashing) = unify(&mut services).expect("valid descriptions");
        assert!(all.types.keys().eq(&["A::Inner", "A::Outer", "B::Inner", "B::Outer", "C::Inner", "C::Outer"]));
        assert!(clashing.is_empty());
        assert_eq!(services[1].methods[0].response, Type::Named("B::Outer".into()));

        let (all, _) = unify(&mut [service("A", json!("binary")), service("B", json!("binary"))]).expect("valid ones");
        assert!(all.types.keys().eq(&["Inner", "Outer"]));
    }

    #[test]
    fn deeply_nested_sets_are_refused() {
        let nested = |levels| (0..levels).fold(json!("binary"), |item, _| json!({"set": {"optional": item}}));
        assert!(unify(&mut [service("A", nested(NESTED_SETS_MAX))]).is_ok());
        let error = unify(&mut [service("A", nested(40))]).expect_err("a module of terabytes");
        assert!(error.contains("sets within each other"), "{error}");
    }

    #[test]
    fn undefined_and_endless_types_are_refused() {
        for (inner, problem) in [("Lost", "`Lost` is not defined"), ("Outer", "`Inner` has no values")] {
            let error = unify(&mut [service("A", json!({"named": inner}))]).expect_err("an invalid description");
            assert!(error.ends_with(problem), "{error}");
        }
    }
}
