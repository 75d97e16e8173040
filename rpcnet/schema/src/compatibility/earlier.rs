//! Recognizes the descriptions that earlier versions of rpcnet write for an unchanged service.
//!
//! These know less than the current one, and describe some types wrongly.

use super::Findings;
use crate::{MethodDescription, ServiceDescription, Type, TypeDefinition};

impl ServiceDescription {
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
