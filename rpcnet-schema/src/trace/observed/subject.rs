//! Experiments with the fields of one struct or variant.

use std::collections::BTreeSet;

use super::{
    Types,
    given::{ATTEMPTS, Builder, Given, Replacement, Style},
    place::{self, Place, split_variant, written_name},
    refine::refine,
    written::Written,
};
use crate::{
    description::{EnumRepresentation, Field, Fields, Type},
    names::capitalized,
};

/// A struct or variant at a place, with a choice of values that its type accepts.
pub(super) struct Subject<'a> {
    place: &'a Place<'a>,
    pub(super) types: &'a Types,
    /// The representation of the enum, and the name of the variant.
    variant: Option<(&'a EnumRepresentation, &'a str)>,
    pub(super) fields: &'a Fields,
    style: Style,
    attempt: usize,
    /// The tag that was written for the chosen values.
    pub(super) tag: Option<Written>,
    /// The data that was written for the chosen values.
    pub(super) data: Written,
}

impl<'a> Subject<'a> {
    /// Searches for values that the type accepts.
    pub(super) fn new(
        place: &'a Place<'a>,
        types: &'a Types,
        variant: Option<(&'a EnumRepresentation, &'a str)>,
        fields: &'a Fields,
    ) -> Option<Self> {
        let mut choices =
            [Style::FILLED, Style::LEAST].into_iter().flat_map(|style| (0..ATTEMPTS).zip([style; ATTEMPTS]));
        choices.find_map(|(attempt, style)| {
            let subject = Self { place, types, variant, fields, style, attempt, tag: None, data: Written::Nothing };
            subject.write(None).map(|(tag, data)| Self { tag, data, ..subject })
        })
    }

    /// Returns the written tag and data.
    fn write(&self, replaced: Option<Replacement>) -> Option<(Option<Written>, Written)> {
        self.write_data(Builder::new(self.types, self.attempt).data(self.fields, self.style, replaced)?)
    }

    fn write_data(&self, data: Given) -> Option<(Option<Written>, Written)> {
        let write = |value| self.place.write(self.types, self.attempt, value);
        let written = match self.variant {
            Some((tagging, name)) => write(data.tagged(tagging, name, self.fields))?,
            None => write(data)?,
        };
        // The options around the value are removed. Those of a newtype's own field stay.
        let mut written = &written;
        let mut ty = self.place.ty(self.types)?;
        while let (Type::Optional(value), Written::Present(present)) = (ty, written) {
            (ty, written) = (value, present);
        }
        match self.variant {
            Some((tagging, name)) => split_variant(tagging, name, written),
            None => Some((None, written.clone())),
        }
    }

    /// Returns the written data if one field has a value of this style.
    fn with(&self, index: usize, style: Style) -> Option<Written> {
        let ty = *self.fields.parts().get(index)?;
        let count = if style == Style::EMPTY { 1 } else { ATTEMPTS };
        (0..ATTEMPTS).cycle().skip(self.attempt).take(count).find_map(|attempt| {
            let value = Builder::new(self.types, attempt).value(ty, style)?;
            Some(self.write(Some((index, Some(value))))?.1)
        })
    }

    /// Returns the written data if the value has a further entry.
    pub(super) fn with_entry(&self, name: &str, value: Given) -> Option<Written> {
        let mut entries = Builder::new(self.types, self.attempt).data(self.fields, self.style, None)?.into_entries();
        entries.push((Given::text(name), value));
        Some(self.write_data(Given::Map(entries))?.1)
    }

    pub(super) fn is_beside_tag(&self) -> bool {
        matches!(self.variant, Some((EnumRepresentation::Internal(_), _)))
    }

    /// Returns the written data if an optional field is left out.
    fn without(&self, index: usize) -> Option<Written> {
        self.fields.named().get(index).filter(|field| field.optional)?;
        Some(self.write(Some((index, None)))?.1)
    }

    /// Sets the names with which `fields` are written, whether they can be missing, and what that means.
    pub(super) fn observe_names(&self, fields: &mut [Field]) {
        if !matches!(self.data, Written::Map(_)) {
            return;
        }
        for (index, field) in fields.iter_mut().enumerate().filter(|(_, field)| !field.flattened) {
            let [empty, filled, other] =
                [Style::EMPTY, Style::FILLED, Style::OTHER].map(|style| self.with(index, style));
            let missing = self.without(index);
            let null_and_missing = empty.clone().zip(missing.clone()).filter(|_| matches!(field.ty, Type::Optional(_)));
            let all: Vec<_> = [empty, filled, other, missing].into_iter().flatten().collect();
            if all.iter().all(|data| data.get(&field.name).is_none()) {
                field.written_as = self.other_name(field, &all);
            }
            field.omitted |= all.iter().any(|data| data.get(written_name(field)).is_none());
            field.never_written = !all.is_empty() && all.iter().all(|data| data.get(written_name(field)).is_none());
            if let Some((null, missing)) = null_and_missing {
                field.distinguishes_null = null.get(written_name(field)) != missing.get(written_name(field));
            }
        }
    }

    /// Returns the name of the entry that stands for a field, given the data for different values of this field.
    fn other_name(&self, field: &Field, all: &[Written]) -> Option<String> {
        let is_unknown = |name: &&str| !self.fields.named().iter().any(|field| field.name == *name);
        let unknown: BTreeSet<_> = all.iter().flat_map(Written::names).filter(is_unknown).collect();
        let varies = |name: &&&str| all.iter().any(|data| data.get(name) != all[0].get(name));
        let is_similar = |name: &&&str| capitalized(name).to_lowercase() == capitalized(&field.name).to_lowercase();
        match unknown.iter().filter(varies).collect::<Vec<_>>()[..] {
            [name] => Some((*name).to_owned()),
            // The field has only one known value, so only `rename_all` can be recognized.
            _ => unknown.iter().find(is_similar).map(|name| (*name).to_owned()),
        }
    }

    /// Corrects the type of a field that was derived from a JSON Schema.
    pub(super) fn refine(&self, fields: &mut Fields, index: usize) {
        let written = self.with(index, Style::FILLED).and_then(|data| place::part(fields, index, &data));
        if let Some((ty, written)) = fields.parts_mut().into_iter().nth(index).zip(written) {
            refine(ty, &written, self.types);
        }
    }

    /// Sorts fields in the order of their declaration, which a JSON Schema does not contain.
    pub(super) fn sort(&self, fields: &mut [Field]) {
        if self.style == Style::FILLED {
            let position = |field: &Field| self.data.names().position(|name| name == written_name(field));
            fields.sort_by_cached_key(|field| position(field).filter(|_| !field.flattened).unwrap_or(usize::MAX));
        }
    }

    /// Removes and returns the fields of a flattened `Option` of a struct. A JSON Schema lists them as optional fields
    /// of the parent, but all of them are dropped if a required one is missing.
    pub(super) fn take_group(&self, fields: &mut Vec<Field>) -> Option<Vec<Field>> {
        let dropped = |index| {
            let data = self.without(index).filter(|data| matches!(data, Written::Map(_)))?;
            Some(self.data.names().filter(|name| data.get(name).is_none()).collect::<Vec<_>>())
        };
        let own = self.fields.named().iter().enumerate().filter(|(_, field)| !field.flattened);
        let dropped: Vec<_> = own.filter_map(|(index, field)| Some((&field.name, dropped(index)?))).collect();
        let names = &dropped.iter().map(|(_, names)| names).max_by_key(|names| names.len())?[..];
        let is_member = |field: &Field| !field.flattened && names.contains(&written_name(field));
        if fields.iter().filter(|field| is_member(field)).count() < 2 {
            return None;
        }
        let members = fields.extract_if(.., |field| is_member(field)).map(|field| {
            let is_required = dropped.iter().any(|(name, others)| **name == field.name && others == names);
            Field { optional: !is_required, omitted: false, never_written: false, ..field }
        });
        Some(members.collect())
    }
}
