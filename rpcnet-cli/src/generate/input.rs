//! The services of one module, prepared for a generator.

use std::{cell::RefCell, collections::BTreeSet};

use rpcnet_schema::{ServiceDescription, TypeDefinition, Variant};

use super::{peer_schema::PeerSchema, unify};

/// Which types and names a module has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Style {
    /// Received values have the types of the wire, such as text for a UUID. Clashing names get `_` in their order.
    Plain,
    /// Received values have the language's own types, and no name depends on an order.
    Native,
}

pub(super) struct Input {
    /// The services without their types, each with the description that servers compare.
    pub(super) services: Vec<(ServiceDescription, Option<PeerSchema>)>,
    /// The types of all services.
    pub(super) types: ServiceDescription,
    pub(super) style: Style,
    /// The names whose meaning depends on the order of their declarations.
    unstable: RefCell<BTreeSet<String>>,
}

impl Input {
    /// Fails if a type is not defined, or is only another name for itself.
    pub(super) fn new(mut services: Vec<ServiceDescription>, style: Style) -> Result<Self, String> {
        let schemas: Vec<_> = services.iter().map(PeerSchema::of).collect();
        let (mut types, clashing) = unify::unify(&mut services, style)?;
        if style == Style::Native {
            remove_aliases(&mut types);
        }
        let services = services.into_iter().zip(schemas).collect();
        Ok(Self { services, types, style, unstable: RefCell::new(clashing) })
    }

    /// Records that several declarations want this identifier.
    pub(super) fn note_clash(&self, identifier: &str) {
        self.unstable.borrow_mut().insert(identifier.to_owned());
    }

    /// Returns a warning if a name of the module can change its meaning.
    pub(super) fn warning(&self) -> Option<String> {
        const LISTED_MAX: usize = 10;
        let unstable = self.unstable.borrow();
        let names: Vec<_> = unstable.iter().take(LISTED_MAX).map(|name| format!("`{name}`")).collect();
        let more = if unstable.len() > LISTED_MAX { " and more" } else { "" };
        let option = if self.style == Style::Plain { ", or pass `--native`" } else { "" };
        (!names.is_empty()).then(|| {
            format!(
                "several declarations want the same name, so their order decides which one gets it: {}{more}; give \
                 them different names{option}",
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
