//! Recognizes the descriptions that earlier versions of rpcnet write for an unchanged service.
//!
//! These know less than the current one, and describe some types wrongly.

use super::Findings;
use crate::{MethodDescription, ServiceDescription, Type, TypeDefinition};

/// The versions of rpcnet that may have written a description.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Revision {
    /// One that describes an unchanged service in less detail.
    Earlier,
    /// Only releases that describe it as this version does.
    Current,
}

/// The verdict on a new version of a service, for the lock's test and the CLI.
#[derive(Debug, Default)]
pub struct Changes {
    /// The changes that break clients.
    pub breaking: Vec<String>,
    /// The changes of the service whose effect is unknown.
    pub uncertain: Vec<String>,
    /// The differences that an [earlier](Revision::Earlier) description has even if the service is unchanged.
    pub warnings: Vec<String>,
    /// Whether the new version may only have more details.
    pub is_refinement: bool,
}

impl ServiceDescription {
    /// Judges the changes in `new`. Both descriptions must be [reduced](Self::for_lock_file).
    #[doc(hidden)]
    pub fn changes(&self, revision: Revision, new: &Self) -> Changes {
        let breaking = self.breaking_changes(new);
        let mut uncertain = self.visible_uncertain_changes(new);
        // The first lock files say nothing about how types are written, so these may always have been written this way.
        let is_unwritten = || *self == self.without_documentation() && self.is_refined_by(&new.without_documentation());
        if revision == Revision::Earlier && if breaking.is_empty() { self.is_refined_by(new) } else { is_unwritten() } {
            uncertain.extend(breaking.iter().map(|change| format!("if the way it is written has changed, {change}")));
            return Changes { warnings: uncertain, is_refinement: true, ..Changes::default() };
        }
        Changes { breaking, uncertain, ..Changes::default() }
    }

    /// Returns whether `new` may describe the same service as this description, only in more detail.
    #[doc(hidden)]
    pub fn is_refined_by(&self, new: &Self) -> bool {
        let is_unchanged = |found: Findings| found.count == 0 && !found.has_changed;
        self.methods.len() == new.methods.len()
            && self.methods.iter().zip(&new.methods).all(|(old, new)| has_options_of(new, old))
            && is_unchanged(self.all_differences(new))
    }
}

/// Returns whether a method has the options of `old`. The first lock files have no timeouts and no resumption.
fn has_options_of(new: &MethodDescription, old: &MethodDescription) -> bool {
    let resumes_alike = old.resume.is_none() || (&old.resume, &old.cursor) == (&new.resume, &new.cursor);
    let has_timeout = old.timeout.is_none() || old.timeout == new.timeout;
    old.name == new.name && old.idempotent == new.idempotent && has_timeout && resumes_alike
}

/// Returns whether `ty` may be what an earlier version has described in place of `other`, of the service `others`.
pub(super) fn is_mistake(service: &ServiceDescription, ty: &Type, others: &ServiceDescription, other: &Type) -> bool {
    // With `#[serde(expecting)]`, the type that serde derives for the names of fields was taken for a part of the value.
    let is_identifier = |ty: &Type| matches!(ty, Type::Text(name) | Type::Named(name) if name.contains("__Field"));
    match (ty, service.definition(ty), other) {
        (Type::Map(key, _), ..) => is_identifier(key),
        (_, Some(TypeDefinition::Struct(fields)), _)
            if fields.named().iter().take(1).any(|it| is_identifier(&it.ty)) =>
        {
            true
        }
        (Type::Named(name), _, Type::Named(other_name)) => {
            let is_mistaken = others.details(other).is_some_and(|details| details.mistaken_for.as_ref() == Some(name));
            is_mistaken && !service.types.contains_key(other_name)
        }
        _ => false,
    }
}
