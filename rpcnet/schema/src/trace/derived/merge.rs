//! Adds the documentation and the opaque parts of a traced description from the description that schemars has derived.
//!
//! Whatever tracing has found stays as it is, so that deriving `JsonSchema` is a compatible change.

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    description::{EnumRepresentation, Fields, OTHER_VARIANTS, ServiceDescription, Type, TypeDefinition, Variant},
    names::unused,
    warnings::Flaw,
};

/// Completes `service`. `roots` has the derived type for each of its [roots](ServiceDescription::roots).
pub(super) fn merge(service: &mut ServiceDescription, derived: &ServiceDescription, roots: &[Option<Type>]) {
    let traced = service.clone();
    let mut merger =
        Merger { traced: &traced, derived, names: BTreeMap::new(), adopted: BTreeSet::new(), missing: Vec::new() };
    merger.link(traced.roots().zip(roots).filter_map(|(ty, root)| Some((ty, root.clone()?))).collect());
    merger.link_by_outline();
    let links = merger.names.clone();
    for (ty, root) in service.roots_mut().zip(roots) {
        root.iter().for_each(|root| merger.complete(ty, root));
    }
    for (derived_name, name) in &links {
        if let Some((definition, other)) = service.types.get_mut(name).zip(merger.counterpart(name, derived_name)) {
            merger.complete_definition(definition, &other);
        }
    }
    while let Some((derived_name, name)) = merger.missing.pop() {
        let mut definition =
            derived.types.get(&derived_name).cloned().unwrap_or(TypeDefinition::Struct(Fields::Opaque));
        definition.data_mut().into_iter().flat_map(Fields::parts_mut).for_each(|part| merger.adopt(part));
        if let Some(details) = derived.type_details.get(&derived_name) {
            service.type_details.insert(name.clone(), details.clone());
        }
        service.types.insert(name, definition);
    }
    for (name, definition) in &service.types {
        let is_derived =
            traced.types.get(name).is_none_or(|own| own != definition && own.data().contains(&&Fields::Opaque));
        if is_derived && definition.data().iter().any(|fields| !fields.named().is_empty()) {
            service.type_details.entry(name.clone()).or_default().hides_aliases = true;
        }
    }
    for (derived_name, name) in merger.names {
        if let Some(text) = derived.type_documentation.get(&derived_name).filter(|text| !text.is_empty()) {
            service.type_documentation.insert(name, text.clone());
        }
    }
}

struct Merger<'a> {
    traced: &'a ServiceDescription,
    derived: &'a ServiceDescription,
    /// The names that the derived definitions have in the result.
    names: BTreeMap<String, String>,
    /// The values of `names` that tracing has not found.
    adopted: BTreeSet<String>,
    /// The entries of `names` whose definitions have yet to be copied.
    missing: Vec<(String, String)>,
}

impl<'a> Merger<'a> {
    /// Finds the derived definitions of the traced types, by following each pair of types through the same places.
    fn link(&mut self, mut pairs: Vec<(&'a Type, Type)>) {
        while let Some((traced, derived)) = pairs.pop() {
            let (Type::Named(name), Type::Named(derived_name)) = (traced, self.aligned(traced, &derived)) else {
                pairs.extend(traced.parts().into_iter().zip(self.parts(traced, &derived)));
                continue;
            };
            if self.names.contains_key(derived_name) {
                continue;
            }
            let Some((own, other)) = self.traced.types.get(name).zip(self.counterpart(name, derived_name)) else {
                continue;
            };
            self.names.insert(derived_name.clone(), name.clone());
            for (fields, other) in own.data().into_iter().zip(matching_data(own, &other)) {
                let parts =
                    fields.parts().into_iter().zip(other.map_or_else(Vec::new, |other| matching(fields, other)));
                pairs.extend(parts.filter_map(|(part, other)| Some((part, other?))));
            }
        }
    }

    /// Links types that tracing has reached only through types without a schema, so that they are not defined twice.
    fn link_by_outline(&mut self) {
        let linked: BTreeSet<_> = self.names.values().collect();
        let is_same = |(name, own): &(&String, &TypeDefinition)| {
            let is_linked = self.names.contains_key(*name) || linked.contains(name);
            !is_linked && self.derived.types.get(*name).is_some_and(|other| outline(own) == outline(other))
        };
        let same: Vec<_> = self.traced.types.iter().filter(is_same).map(|(name, _)| name.clone()).collect();
        self.names.extend(same.into_iter().map(|name| (name.clone(), name)));
    }

    /// Returns a derived definition in the representation of the traced one. `None` if they are of different kinds.
    fn counterpart(&self, name: &str, derived_name: &str) -> Option<TypeDefinition> {
        let mut other = self.derived.types.get(derived_name)?.clone();
        match (self.traced.types.get(name)?, &other) {
            (TypeDefinition::Enum { tagging: EnumRepresentation::Adjacent(..), .. }, TypeDefinition::Enum { .. }) => {
                other.make_adjacently_tagged();
            }
            (TypeDefinition::Enum { tagging, .. }, TypeDefinition::Enum { tagging: same, .. }) if tagging == same => {}
            (TypeDefinition::Struct(_), TypeDefinition::Struct(_)) => {}
            _ => return None,
        }
        Some(other)
    }

    /// Skips the derived newtypes that tracing does not see, such as those with `#[serde(transparent)]`.
    fn aligned<'t>(&self, traced: &Type, mut derived: &'t Type) -> &'t Type
    where
        'a: 't,
    {
        if self.traced.newtype(traced).is_none() && !matches!(traced, Type::Opaque { .. }) {
            // Limited, because a newtype can contain itself.
            for _ in 0..self.derived.types.len() {
                let Some(field) = self.derived.newtype(derived) else { break };
                derived = field;
            }
        }
        derived
    }

    /// Returns the derived types of the parts of a container. Empty if the containers differ.
    fn parts(&self, traced: &Type, derived: &Type) -> Vec<Type> {
        let aligned = self.aligned(traced, derived);
        match (traced, aligned) {
            (Type::Tuple(own), Type::Tuple(other)) if own.len() != other.len() => Vec::new(),
            (Type::Optional(_), Type::Optional(_))
            | (Type::List(_) | Type::Set(_) | Type::Array(..), Type::List(_) | Type::Array(..))
            | (Type::Tuple(_), Type::Tuple(_))
            | (Type::Map(..), Type::Map(..)) => aligned.parts().into_iter().cloned().collect(),
            // schemars merges nested options.
            (Type::Optional(_), _) => vec![derived.clone()],
            _ => Vec::new(),
        }
    }

    /// Replaces the opaque parts of `ty`.
    fn complete(&mut self, ty: &mut Type, derived: &Type) {
        match (&*ty, derived) {
            (Type::Opaque { name, .. }, _) if Flaw::SeveralKinds.marks(derived) => *ty = Flaw::SeveralKinds.at(name),
            (_, Type::Opaque { .. }) => {}
            (Type::Opaque { name, .. }, _) => {
                // Tracing knows the generic arguments, for which schemars only numbers the name.
                if let Type::Named(derived_name) = derived
                    && name.starts_with(&format!("{}<", derived_name.trim_end_matches(|c: char| c.is_ascii_digit())))
                {
                    self.name(derived_name, name);
                }
                *ty = derived.clone();
                self.adopt(ty);
            }
            _ => {
                let others = self.parts(ty, derived);
                ty.parts_mut().into_iter().zip(&others).for_each(|(part, other)| self.complete(part, other));
            }
        }
    }

    fn complete_definition(&mut self, definition: &mut TypeDefinition, derived: &TypeDefinition) {
        if let (TypeDefinition::Enum { variants, .. }, TypeDefinition::Enum { variants: others, .. }) =
            (&mut *definition, derived)
        {
            if *variants == [Variant::new(OTHER_VARIANTS, Fields::Opaque)] {
                *variants = others.iter().map(|other| Variant::new(&other.name, Fields::Opaque)).collect();
                variants.push(Variant::new(OTHER_VARIANTS, Fields::Unit));
            }
            for variant in variants {
                let other = others.iter().find(|other| other.name == variant.name);
                variant.documentation = other.map(|other| other.documentation.clone()).unwrap_or_default();
            }
        }
        let others = matching_data(definition, derived);
        for (fields, other) in definition.data_mut().into_iter().zip(others) {
            other.into_iter().for_each(|other| self.complete_fields(fields, other));
        }
    }

    fn complete_fields(&mut self, fields: &mut Fields, derived: &Fields) {
        if *fields == Fields::Opaque {
            *fields = derived.clone();
            return fields.parts_mut().into_iter().for_each(|part| self.adopt(part));
        }
        let others = matching(fields, derived);
        for (part, other) in fields.parts_mut().into_iter().zip(others) {
            other.iter().for_each(|other| self.complete(part, other));
        }
        for field in fields.named_mut() {
            let Some(other) = derived.named().iter().find(|other| other.name == field.name) else { continue };
            field.documentation = other.documentation.clone();
            field.omitted = other.omitted;
            if field.uncertain {
                field.optional = other.optional;
                field.uncertain = false;
            }
        }
    }

    /// Gives the definitions in a derived type the names that they have in the result.
    fn adopt(&mut self, ty: &mut Type) {
        if let Type::Named(name) = ty {
            *name = self.name(name, name);
        }
        ty.parts_mut().into_iter().for_each(|part| self.adopt(part));
    }

    /// Returns the name of a derived definition in the result, and schedules its copy if it is new.
    fn name(&mut self, derived_name: &str, preferred: &str) -> String {
        if let Some(name) = self.names.get(derived_name) {
            return name.clone();
        }
        let is_taken = |name: &str| self.traced.types.contains_key(name) || self.adopted.contains(name);
        let name = unused(preferred, is_taken);
        self.names.insert(derived_name.to_owned(), name.clone());
        self.adopted.insert(name.clone());
        self.missing.push((derived_name.to_owned(), name.clone()));
        name
    }
}

/// Returns the derived data for each entry of [`TypeDefinition::data`].
fn matching_data<'d>(traced: &TypeDefinition, derived: &'d TypeDefinition) -> Vec<Option<&'d Fields>> {
    match (traced, derived) {
        (TypeDefinition::Enum { variants, .. }, TypeDefinition::Enum { variants: others, .. }) => {
            let find = |variant: &Variant| Some(&others.iter().find(|other| other.name == variant.name)?.fields);
            variants.iter().map(find).collect()
        }
        _ => derived.data().into_iter().map(Some).collect(),
    }
}

/// Returns the derived type for each entry of [`Fields::parts`].
fn matching(traced: &Fields, derived: &Fields) -> Vec<Option<Type>> {
    match (traced, derived) {
        (Fields::Named(fields), Fields::Named(others)) => {
            let find = |name: &String| Some(others.iter().find(|other| other.name == *name)?.ty.clone());
            fields.iter().map(|field| find(&field.name)).collect()
        }
        (Fields::Newtype(_), Fields::Newtype(other)) => vec![Some(other.clone())],
        (Fields::Newtype(_), Fields::Tuple(others)) => vec![Some(Type::Tuple(others.clone()))],
        (Fields::Tuple(own), Fields::Tuple(others)) if own.len() == others.len() => {
            others.iter().cloned().map(Some).collect()
        }
        _ => Vec::new(),
    }
}

/// Returns the names and types of all variants and fields, regardless of their order.
fn outline(definition: &TypeDefinition) -> BTreeSet<String> {
    let data = |fields: &Fields| match fields {
        Fields::Named(fields) => fields.iter().map(|field| format!("{}: {}", field.name, field.ty)).collect(),
        _ => BTreeSet::from([format!("{fields:?}")]),
    };
    match definition {
        TypeDefinition::Struct(fields) => data(fields),
        TypeDefinition::Enum { tagging, variants } => {
            let known = variants.iter().filter(|variant| variant.name != OTHER_VARIANTS);
            known.map(|variant| format!("{tagging:?} {} {:?}", variant.name, data(&variant.fields))).collect()
        }
    }
}
