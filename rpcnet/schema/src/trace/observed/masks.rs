//! Finds texts that a type writes as stars or as "redacted". No sample contains either, so the type has replaced it.

use super::{Types, given::DEPTH_MAX, subject::Subject, written::Written};
use crate::{
    Fields, Type, TypeDefinition,
    trace::loss::{Loss, LossKind, Owner},
};

impl Subject<'_> {
    /// Returns the names of the parts that are masked. `owner` names the struct or variant.
    pub(super) fn masked_parts(&self, owner: &str) -> Vec<String> {
        let types = self.fields.parts();
        let filled = self.filled_parts().into_iter();
        let masked = filled.filter(|(index, written)| is_masked(types[*index], written, self.types));
        masked.map(|(index, _)| self.fields.part_name(owner, index)).collect()
    }
}

/// Returns whether a sample of `ty` was written with a mask. Looks into containers and newtypes, so that the loss has
/// the name of a field. Other structs and enums list their own parts.
pub(super) fn is_masked(ty: &Type, written: &Written, types: &Types) -> bool {
    let written = written.without_options();
    let mut ty = ty.without_options();
    for _ in 0..DEPTH_MAX {
        let Type::Named(name) = ty else { break };
        match types.get(name) {
            Some(TypeDefinition::Struct(Fields::Newtype(inner))) => ty = inner.without_options(),
            // The text is the name of a variant.
            Some(TypeDefinition::Enum { .. }) => return false,
            _ => break,
        }
    }
    match (ty, written) {
        (_, Written::Scalar(Type::Text(_), text)) => is_mask(text),
        (Type::Map(_, value), Written::Map(entries, _)) => {
            // A flattened map is written beside entries that are not its own, and each sample has one entry.
            matches!(&**entries, [(_, written)] if is_masked(value, written, types))
        }
        (_, Written::List(items) | Written::Set(items) | Written::Tuple(items)) => {
            ty.parts().into_iter().zip(items).any(|(ty, item)| is_masked(ty, item, types))
        }
        _ => false,
    }
}

fn is_mask(text: &str) -> bool {
    let text = text.to_lowercase();
    MASKS.iter().any(|mask| text.contains(mask))
}

pub(super) fn loss(owner: Owner, part: String) -> Loss {
    let sentence = format!(
        "`{part}` is written as stars or as \"redacted\", which replaces its value: use a type that serializes the \
         value, and mask it in `Debug`"
    );
    Loss { owner, part, kind: LossKind::Masked, sentence }
}

/// One or two stars can be a pattern, such as a glob.
const MASKS: [&str; 3] = ["***", "•••", "redacted"];
