//! Lists the parts that were taken from a JSON Schema, and could not be checked.
//!
//! A JSON Schema describes the declared type of a field, also if `#[serde(deserialize_with)]` reads another one. The
//! type then refuses all values that are created from its description.

use super::{Observer, derived_parts, owner_name, place::Place, subject::Subject, variant_of};
use crate::{Fields, Type};

impl Observer<'_> {
    /// Lists the parts of an observed struct or variant that were only accepted without a value. `misfits` have a
    /// warning of their own.
    pub(super) fn list_refused(&mut self, place: &Place<'_>, name: &str, index: usize, misfits: &[usize]) {
        let refused = self.refused_parts(place, name, index, misfits).unwrap_or_default();
        if !refused.is_empty() {
            self.types.details.entry(name.to_owned()).or_default().unchecked.extend(refused);
        }
    }

    fn refused_parts(&self, place: &Place<'_>, name: &str, index: usize, misfits: &[usize]) -> Option<Vec<String>> {
        let definition = self.types.get(name)?;
        let fields = definition.data_at(index)?;
        let derived = Some(self.parts_to_check(fields, name, index)).filter(|parts| !parts.is_empty())?;
        let (variant, _) = variant_of(definition, index)?;
        let owner = owner_name(name, variant);
        let part_name = |part: usize| match fields.named().get(part) {
            Some(field) => format!("{owner}.{}", field.name),
            None => format!("{owner}.{part}"),
        };
        let refused = Subject::new(place, self.types, variant, fields)?.refused(&derived);
        Some(refused.into_iter().filter(|part| !misfits.contains(part)).map(part_name).collect())
    }

    /// Lists the structs and variants of which no value was accepted.
    pub(super) fn list_unobserved(&mut self) {
        let mut unobserved = Vec::new();
        for (name, definition) in self.types.iter() {
            for (index, fields) in definition.data().into_iter().enumerate() {
                if !self.observed.contains(&(name.clone(), index))
                    && !self.parts_to_check(fields, name, index).is_empty()
                    && let Some((variant, _)) = variant_of(definition, index)
                {
                    unobserved.push((name.clone(), owner_name(name, variant)));
                }
            }
        }
        for (name, owner) in unobserved {
            self.types.details.entry(name).or_default().unchecked.push(owner);
        }
    }

    /// Returns the indices of the parts whose type only a JSON Schema declares.
    fn parts_to_check(&self, fields: &Fields, name: &str, index: usize) -> Vec<usize> {
        let parts = fields.parts();
        let mut derived = derived_parts(fields, self.traced_data(name, index));
        derived.retain(|part| !matches!(parts[*part].without_options(), Type::Opaque { .. }));
        derived
    }
}
