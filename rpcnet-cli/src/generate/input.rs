//! The services of one module, prepared for a generator.

use std::{cell::RefCell, collections::BTreeSet};

use rpcnet_schema::{ServiceDescription, TypeDefinition, Variant};

use super::{peer_schema::PeerSchema, unify};

pub(super) struct Input {
    /// The services without their types, each with the description that servers compare.
    pub(super) services: Vec<(ServiceDescription, Option<PeerSchema>)>,
    /// The types of all services.
    pub(super) types: ServiceDescription,
    /// The identifiers that several declarations want.
    clashes: RefCell<BTreeSet<String>>,
}

impl Input {
    /// Fails if a type is not defined, or is only another name for itself.
    pub(super) fn new(mut services: Vec<ServiceDescription>) -> Result<Self, String> {
        let schemas: Vec<_> = services.iter().map(PeerSchema::of).collect();
        let (mut types, clashing) = unify::unify(&mut services)?;
        remove_aliases(&mut types);
        let services = services.into_iter().zip(schemas).collect();
        Ok(Self { services, types, clashes: RefCell::new(clashing) })
    }

    /// Records that several declarations want this identifier.
    pub(super) fn note_clash(&self, identifier: &str) {
        self.clashes.borrow_mut().insert(identifier.to_owned());
    }

    /// Returns a warning if a declaration has taken the name of another one.
    pub(super) fn warning(&self) -> Option<String> {
        const LISTED_MAX: usize = 10;
        let clashes = self.clashes.borrow();
        let names: Vec<_> = clashes.iter().take(LISTED_MAX).map(|name| format!("`{name}`")).collect();
        let more = if clashes.len() > LISTED_MAX { " and more" } else { "" };
        (!names.is_empty()).then(|| {
            format!(
                "several declarations want the same name, so all but one get a suffix: {}{more}; give them \
                 different names",
                names.join(", ")
            )
        })
    }

    /// Fails if only Rust can tell the variants of an untagged enum apart.
    pub(super) fn check_untagged(&self, variants: &[Variant]) -> Result<(), String> {
        let Some((first, second)) = self.types.ambiguous_variants(variants) else { return Ok(()) };
        let first = &first.name;
        let second = &second.name;
        Err(format!(
            "only Rust can tell the untagged variants `{first}` and `{second}` apart, by checking the contents of \
             `{first}`: give the enum a tag"
        ))
    }
}

/// Removes the variants that are only other names for a variant.
fn remove_aliases(types: &mut ServiceDescription) {
    for (name, details) in &types.type_details {
        if let Some(TypeDefinition::Enum { variants, .. }) = types.types.get_mut(name) {
            variants.retain(|variant| !details.variant_aliases.contains(&variant.name));
        }
    }
}
