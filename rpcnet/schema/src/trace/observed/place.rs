//! Passes a value through a type that is nested inside an argument, a response or an error.
//!
//! Only these outermost types can be deserialized and serialized directly. So the value is wrapped in a value of the
//! outermost type, and is found again in what that type writes.

use std::collections::BTreeSet;

use super::{
    RoundTrip, Types,
    given::{Builder, Given},
    written::{WriteError, Written},
};
use crate::{EnumRepresentation, Field, Fields, Type, TypeDefinition};

/// A step from a value to one of its parts. An `Option` takes no step.
#[derive(Clone, Copy)]
pub(super) struct Step {
    /// The index of the variant, or 0 if the value is not an enum.
    pub(super) variant: usize,
    /// The index among the parts of the container, struct or variant.
    pub(super) part: usize,
}

impl Step {
    /// Returns the type of the part.
    pub(super) fn apply<'a>(self, ty: &'a Type, types: &'a Types) -> Option<&'a Type> {
        match ty.without_options() {
            Type::Named(name) => types.get(name)?.data_at(self.variant)?.part(self.part),
            container => container.parts().get(self.part).copied(),
        }
    }

    /// Returns the part of a written value.
    fn find(self, ty: &Type, types: &Types, written: &Written) -> Option<Written> {
        match (ty.without_options(), written.without_options()) {
            (Type::Named(name), written) => match types.get(name)? {
                TypeDefinition::Struct(fields) => part(fields, self.part, written),
                TypeDefinition::Enum { tagging, variants } => {
                    let variant = variants.get(self.variant)?;
                    let name = variant.written_as.as_ref().unwrap_or(&variant.name);
                    part(&variant.fields, self.part, &split_variant(tagging, name, written)?.1)
                }
            },
            (Type::Map(..), Written::Map(entries, _)) => {
                entries.first().map(|(key, value)| if self.part == 0 { key } else { value }).cloned()
            }
            (_, Written::List(items) | Written::Set(items) | Written::Tuple(items)) => items.get(self.part).cloned(),
            _ => None,
        }
    }
}

/// A place inside an outermost type.
#[derive(Clone)]
pub(super) struct Place<'a> {
    pub(super) root: &'a Type,
    pub(super) round_trip: RoundTrip,
    pub(super) path: Vec<Step>,
}

impl<'a> Place<'a> {
    pub(super) fn ty<'t>(&self, types: &'t Types) -> Option<&'t Type>
    where
        'a: 't,
    {
        self.path.iter().try_fold(self.root, |ty, step| step.apply(ty, types))
    }

    /// Returns whether a value at this place is certain to reach its type, and to be all that is written there. Neither
    /// holds in a later variant of an untagged enum, or beside another flattened field.
    pub(super) fn is_clear(&self, types: &Types) -> bool {
        let is_clear = |ty: &Type, step: &Step| match ty.without_options() {
            Type::Named(name) => types.get(name).is_some_and(|definition| {
                let fields = definition.data_at(step.variant).map_or(&[][..], Fields::named);
                let is_flattened = fields.get(step.part).is_some_and(|field| field.flattened);
                let is_shared = is_flattened && fields.iter().filter(|field| field.flattened).count() > 1;
                !is_shared && !is_later_untagged(definition, step.variant)
            }),
            _ => true,
        };
        self.path.iter().try_fold(self.root, |ty, step| step.apply(ty, types).filter(|_| is_clear(ty, step))).is_some()
    }

    /// Returns the places of the first `count` parts of the value at this place.
    pub(super) fn parts(&self, variant: usize, count: usize) -> Vec<Self> {
        let place = |part| Self { path: [&*self.path, &[Step { variant, part }]].concat(), ..*self };
        (0..count).map(place).collect()
    }

    /// Decodes `value` as the type at this place, and returns what that type writes. `None` if a type refuses a value.
    pub(super) fn write(&self, types: &Types, attempt: usize, value: Given) -> Option<Written> {
        let mut ty = self.root;
        let mut written = self.write_root(types, attempt, value)?.ok()?;
        for step in &self.path {
            (ty, written) = (step.apply(ty, types)?, step.find(ty, types, &written)?);
        }
        Some(written)
    }

    /// Decodes `value` as the type at this place, and serializes the outermost type. `None` if a type refuses a value.
    pub(super) fn write_root(
        &self,
        types: &Types,
        attempt: usize,
        value: Given,
    ) -> Option<Result<Written, WriteError>> {
        (self.round_trip)(&Builder::new(types, attempt).around(self.root, &self.path, value)?)
    }
}

/// Returns whether an earlier variant may take the values of the variant with this index.
pub(super) fn is_later_untagged(definition: &TypeDefinition, index: usize) -> bool {
    index > 0 && matches!(definition, TypeDefinition::Enum { tagging: EnumRepresentation::Untagged, .. })
}

/// Returns the tag, if there is one, and the data of a written enum. `name` is the variant that is expected.
pub(super) fn split_variant(
    tagging: &EnumRepresentation,
    name: &str,
    written: &Written,
) -> Option<(Option<Written>, Written)> {
    let (tag, data) = match (tagging, written.entries()) {
        (EnumRepresentation::Untagged, _) => return Some((None, written.clone())),
        (EnumRepresentation::Internal(tag), _) => (written.get(tag)?, written.without(|name| name == tag)),
        (EnumRepresentation::Adjacent(tag, content), _) => {
            (written.get(tag)?, written.get(content).cloned().unwrap_or(Written::Nothing))
        }
        (EnumRepresentation::External, []) => (written, Written::Nothing),
        (EnumRepresentation::External, [(tag @ Written::Variant(_), data)]) => (tag, data.clone()),
        // Within `flatten`, the tag is text, like the names of the entries beside it.
        (EnumRepresentation::External, entries) => {
            entries.iter().find(|(tag, _)| tag.name() == Some(name)).map(|(tag, data)| (tag, data.clone()))?
        }
    };
    Some((Some(tag.clone()), data))
}

/// Returns a part of the written data of a struct or variant.
pub(super) fn part(fields: &Fields, index: usize, data: &Written) -> Option<Written> {
    match (fields, data) {
        (Fields::Newtype(_), _) => Some(data.clone()),
        (Fields::Tuple(_), Written::Tuple(elements)) => elements.get(index).cloned(),
        (Fields::Named(fields), _) if fields.get(index)?.flattened => {
            let own: BTreeSet<_> = fields.iter().filter(|field| !field.flattened).map(written_name).collect();
            Some(data.without(|name| own.contains(name)))
        }
        (Fields::Named(fields), _) => data.get(written_name(fields.get(index)?)).cloned(),
        _ => None,
    }
}

pub(super) fn written_name(field: &Field) -> &str {
    field.written_as.as_ref().unwrap_or(&field.name)
}
