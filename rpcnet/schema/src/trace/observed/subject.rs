//! Experiments with the fields of one struct or variant.

use std::{
    collections::{BTreeMap, BTreeSet},
    rc::Rc,
};

use super::{
    Types,
    given::{ATTEMPTS, Builder, Given, Replacements, Style},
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
            subject.write(Replacements::new()).map(|(tag, data)| Self { tag, data, ..subject })
        })
    }

    /// Returns the written tag and data.
    fn write(&self, replaced: Replacements) -> Option<(Option<Written>, Written)> {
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
            ty = value;
            written = present;
        }
        match self.variant {
            Some((tagging, name)) => split_variant(tagging, name, written),
            None => Some((None, written.clone())),
        }
    }

    /// Returns the written data if one field has a value of this style.
    pub(super) fn with(&self, index: usize, style: Style) -> Option<Written> {
        let ty = self.fields.part(index)?;
        let count = if style == Style::EMPTY { 1 } else { ATTEMPTS };
        (0..ATTEMPTS).cycle().skip(self.attempt).take(count).find_map(|attempt| {
            let value = Builder::new(self.types, attempt).value(ty, style)?;
            Some(self.write([(index, Some(value))].into())?.1)
        })
    }

    /// Returns the written data if the value has a further entry.
    pub(super) fn with_entry(&self, name: &str, value: Given) -> Option<Written> {
        let mut entries =
            Builder::new(self.types, self.attempt).data(self.fields, self.style, Replacements::new())?.into_entries();
        entries.push((Given::text(name), value));
        Some(self.write_data(Given::Map(entries))?.1)
    }

    /// Returns whether a field is read from an entry with this name, as it is from one with its own.
    pub(super) fn reads_as(&self, index: usize, name: &str) -> Option<bool> {
        let field = self.fields.named().get(index)?;
        let builder = || Builder::new(self.types, self.attempt);
        let value = builder().value(&field.ty, Style::FILLED)?;
        let (_, expected) = self.write([(index, Some(value.clone()))].into())?;
        let mut entries = builder().data(self.fields, self.style, [(index, None)].into())?.into_entries();
        entries.push((Given::text(name), value));
        Some(self.write_data(Given::Map(entries)).is_some_and(|(_, data)| data.get(name) == expected.get(name)))
    }

    pub(super) fn is_beside_tag(&self) -> bool {
        matches!(self.variant, Some((EnumRepresentation::Internal(_), _)))
    }

    /// Returns the written data if an optional field is left out.
    fn without(&self, index: usize) -> Option<Written> {
        self.fields.named().get(index).filter(|field| field.optional)?;
        Some(self.write([(index, None)].into())?.1)
    }

    /// Returns the written data for each of these fields if it has a value of this style, or with `None`, if it is left
    /// out. A field whose type refuses that has no entry.
    ///
    /// All fields are changed at once, because a value for each would take quadratic time. If the type refuses that,
    /// each half of them is tried.
    fn each_with(&self, indices: &[usize], style: Option<Style>) -> BTreeMap<usize, Rc<Written>> {
        let data = match (indices, style) {
            ([], _) => None,
            ([index], Some(style)) => self.with(*index, style),
            ([index], None) => self.without(*index),
            _ => self.all_with(indices, style),
        };
        match data.map(Rc::new) {
            Some(data) => indices.iter().map(|index| (*index, Rc::clone(&data))).collect(),
            None if indices.len() <= 1 => BTreeMap::new(),
            None => indices.chunks(indices.len().div_ceil(2)).flat_map(|half| self.each_with(half, style)).collect(),
        }
    }

    fn all_with(&self, indices: &[usize], style: Option<Style>) -> Option<Written> {
        let parts = self.fields.parts();
        let mut replaced = Replacements::new();
        for &index in indices {
            let value = match style {
                Some(style) => Some(Builder::new(self.types, self.attempt).value(parts.get(index)?, style)?),
                None => None,
            };
            replaced.insert(index, value);
        }
        Some(self.write(replaced)?.1)
    }

    /// Returns the parts among `indices` of which the type accepts no value.
    pub(super) fn refused(&self, indices: &[usize]) -> Vec<usize> {
        let accepted = self.each_with(indices, Some(Style::FILLED));
        indices.iter().copied().filter(|index| !accepted.contains_key(index)).collect()
    }

    /// Returns the index and the written value of each part of which the type accepts a value.
    pub(super) fn filled_parts(&self) -> Vec<(usize, Written)> {
        let indices = Vec::from_iter(0..self.fields.parts().len());
        let part = |index, data: &Written| Some((index, place::part(self.fields, index, data)?));
        if self.style == Style::FILLED {
            return indices.into_iter().filter_map(|index| part(index, &self.data)).collect();
        }
        self.each_with(&indices, Some(Style::FILLED))
            .into_iter()
            .filter_map(|(index, data)| part(index, &data))
            .collect()
    }

    /// Returns whether the entry `name` is computed from the fields that the type reads.
    pub(super) fn computes(&self, name: &str) -> bool {
        let differs = |data: &Written| data.get(name) != self.data.get(name);
        // A default such as the current time differs even for the same values.
        let is_repeatable = self.write(Replacements::new()).is_some_and(|(_, data)| !differs(&data));
        let indices = Vec::from_iter(0..self.fields.parts().len());
        let varies = |style| self.each_with(&indices, Some(style)).values().any(|data| differs(data));
        is_repeatable && [Style::OTHER, Style::EMPTY].into_iter().any(varies)
    }

    /// Sets the names with which `fields` are written, whether they can be missing, and what that means.
    pub(super) fn observe_names(&self, fields: &mut [Field]) {
        if !matches!(self.data, Written::Map(..)) {
            return;
        }
        let own: Vec<_> = (0..fields.len()).filter(|index| !fields[*index].flattened).collect();
        let together = self.trials(&own);
        let negative = self.with_negative_numbers();
        for index in own {
            let field = &mut fields[index];
            // Only a trial in which no other field changes can attribute these effects.
            let is_unusual = together.is_never_written(index, &field.name) || together.tells_null(index, &field.name);
            let alone = is_unusual.then(|| self.trials(&[index]));
            let trials = alone.as_ref().unwrap_or(&together);
            let all = trials.of(index);
            if trials.is_never_written(index, &field.name) {
                field.written_as = self.other_name(field, &all);
            }
            field.omitted |= all.iter().any(|data| data.get(written_name(field)).is_none());
            let keeps_negative =
                !is_signed(&field.ty) || negative.as_ref().is_some_and(|data| data.get(written_name(field)).is_some());
            field.omits_zero =
                has_zero(&field.ty) && keeps_negative && trials.lacks_only_empty(index, written_name(field));
            field.never_written = !all.is_empty() && trials.is_never_written(index, written_name(field));
            if matches!(field.ty, Type::Optional(_)) && trials.has_null_and_missing(index) {
                field.distinguishes_null = trials.tells_null(index, written_name(field));
            }
        }
    }

    /// Returns the written data if all signed numbers are -1, which a type may skip together with zero.
    fn with_negative_numbers(&self) -> Option<Written> {
        let signed = self.fields.named().iter().enumerate().filter(|(_, field)| field.optional && is_signed(&field.ty));
        let replaced: Replacements = signed.map(|(index, _)| (index, Some(Given::Number(-1)))).collect();
        if replaced.is_empty() { None } else { Some(self.write(replaced)?.1) }
    }

    fn trials(&self, indices: &[usize]) -> Trials {
        let optional: Vec<_> = indices.iter().copied().filter(|index| self.fields.named()[*index].optional).collect();
        Trials {
            empty: self.each_with(indices, Some(Style::EMPTY)),
            filled: self.each_with(indices, Some(Style::FILLED)),
            other: self.each_with(indices, Some(Style::OTHER)),
            missing: self.each_with(&optional, None),
        }
    }

    /// Returns the name of the entry that stands for a field, given the data for different values of this field.
    fn other_name(&self, field: &Field, all: &[&Written]) -> Option<String> {
        let known: BTreeSet<_> = self.fields.named().iter().map(|field| field.name.as_str()).collect();
        let is_unknown = |name: &&str| !known.contains(*name);
        let unknown: BTreeSet<_> = all.iter().flat_map(|data| data.names()).filter(is_unknown).collect();
        let varies = |name: &&&str| all.iter().any(|data| data.get(name) != all[0].get(name));
        let is_similar = |name: &&&str| capitalized(name).to_lowercase() == capitalized(&field.name).to_lowercase();
        match unknown.iter().filter(varies).collect::<Vec<_>>()[..] {
            [name] => Some((*name).to_owned()),
            // The field has only one known value, so only `rename_all` can be recognized.
            _ => unknown.iter().find(is_similar).map(|name| (*name).to_owned()),
        }
    }

    /// Corrects the types of the fields that were derived from a JSON Schema.
    pub(super) fn refine(&self, fields: &mut Fields, derived: &[usize]) {
        let filled = self.each_with(derived, Some(Style::FILLED));
        let written = filled.into_iter().filter_map(|(index, data)| Some((index, place::part(fields, index, &data)?)));
        let written: Vec<_> = written.collect();
        let mut parts = fields.parts_mut();
        for (index, written) in written {
            refine(parts[index], &written, self.types);
        }
    }

    /// Sorts fields in the order of their declaration, which a JSON Schema does not contain.
    pub(super) fn sort(&self, fields: &mut [Field]) {
        if self.style == Style::FILLED {
            let position = |field: &Field| self.data.position(written_name(field));
            fields.sort_by_cached_key(|field| position(field).filter(|_| !field.flattened).unwrap_or(usize::MAX));
        }
    }

    /// Removes and returns the fields of a flattened `Option` of a struct. A JSON Schema lists them as optional fields
    /// of the parent, but all of them are dropped if a required one is missing.
    pub(super) fn take_group(&self, fields: &mut Vec<Field>) -> Option<Vec<Field>> {
        let dropped = |index| {
            let data = self.without(index).filter(|data| matches!(data, Written::Map(..)))?;
            Some(self.data.names().filter(|name| data.get(name).is_none()).collect::<Vec<_>>())
        };
        let may_be_required = |field: &Field| !field.flattened && !matches!(field.ty, Type::Optional(_));
        let own = self.fields.named().iter().enumerate().filter(|(_, field)| may_be_required(field));
        let dropped: Vec<_> = own.filter_map(|(index, field)| Some((&field.name, dropped(index)?))).collect();
        let names = &dropped.iter().map(|(_, names)| names).max_by_key(|names| names.len())?[..];
        let is_member = |field: &Field| !field.flattened && names.contains(&written_name(field));
        if fields.iter().filter(|field| is_member(field)).count() < 2 {
            return None;
        }
        let members = fields.extract_if(.., |field| is_member(field)).map(|field| {
            let is_required = dropped.iter().any(|(name, others)| **name == field.name && others == names);
            Field { optional: !is_required, omitted: false, omits_zero: false, never_written: false, ..field }
        });
        Some(members.collect())
    }
}

/// The written data for different values of some fields, keyed by the index of the field.
struct Trials {
    empty: BTreeMap<usize, Rc<Written>>,
    filled: BTreeMap<usize, Rc<Written>>,
    other: BTreeMap<usize, Rc<Written>>,
    missing: BTreeMap<usize, Rc<Written>>,
}

impl Trials {
    fn of(&self, index: usize) -> Vec<&Written> {
        let trials = [&self.empty, &self.filled, &self.other, &self.missing];
        trials.into_iter().filter_map(|trial| trial.get(&index)).map(Rc::as_ref).collect()
    }

    fn is_never_written(&self, index: usize, name: &str) -> bool {
        self.of(index).iter().all(|data| data.get(name).is_none())
    }

    /// Returns whether the entry `name` is written for the filled value, but not for the empty one.
    fn lacks_only_empty(&self, index: usize, name: &str) -> bool {
        let is_written = |trial: &BTreeMap<usize, Rc<Written>>| trial.get(&index).map(|data| data.get(name).is_some());
        is_written(&self.empty) == Some(false) && is_written(&self.filled) == Some(true)
    }

    fn has_null_and_missing(&self, index: usize) -> bool {
        self.empty.contains_key(&index) && self.missing.contains_key(&index)
    }

    /// Returns whether the entry `name` differs between an empty and a missing field.
    fn tells_null(&self, index: usize, name: &str) -> bool {
        let pair = self.empty.get(&index).zip(self.missing.get(&index));
        pair.is_some_and(|(empty, missing)| empty.get(name) != missing.get(name))
    }
}

/// Returns whether the empty value of a type is a zero, `false`, or has no characters or bytes.
fn has_zero(ty: &Type) -> bool {
    match ty {
        Type::Primitive(primitive) => !matches!(primitive, crate::Primitive::Char | crate::Primitive::Unit),
        Type::List(item) => **item == Type::Primitive(crate::Primitive::U8),
        ty => *ty == Type::Binary,
    }
}

fn is_signed(ty: &Type) -> bool {
    let Type::Primitive(primitive) = ty else { return false };
    matches!(primitive, crate::Primitive::F32 | crate::Primitive::F64)
        || primitive.integer().is_some_and(|(is_signed, _)| is_signed)
}
