//! Lists the fields and variants that a type only writes or only reads, so that they cannot cross a call.
//!
//! A part with `#[serde(skip)]`, or a variant with `skip_deserializing`, is not found: serde reveals no name for it,
//! and no value that contains it can be created.

use std::collections::BTreeSet;

use super::{
    Observer,
    given::{ATTEMPTS, Builder, Replacements, Style},
    masks, owner_name,
    place::{Place, is_later_untagged, written_name},
    subject::Subject,
    variant_of,
    written::Written,
};
use crate::{
    EnumRepresentation, Field, Fields, OTHER_VARIANTS, Primitive, Type, TypeDefinition, Variant,
    names::short_name,
    trace::{
        loss::{Loss, LossKind, Owner},
        probe::UNKNOWN,
    },
};

impl Observer<'_> {
    /// Lists the losses of a struct or variant that was observed.
    pub(super) fn list_lost_parts(&mut self, place: &Place<'_>, name: &str, index: usize) {
        let losses = self.lost_parts(place, name, index).unwrap_or_default();
        self.add_losses(losses);
    }

    fn lost_parts(&self, place: &Place<'_>, name: &str, index: usize) -> Option<Vec<Loss>> {
        let definition = self.types.get(name)?;
        if !place.is_clear(self.types) || is_later_untagged(definition, index) {
            return None;
        }
        let (variant, variants) = variant_of(definition, index)?;
        let subject = Subject::new(place, self.types, variant, definition.data_at(index)?)?;
        let details = self.types.details.get(name);
        if variant.zip(details).is_some_and(|((_, own), details)| details.variant_aliases.iter().any(|one| one == own))
        {
            return None;
        }
        let owner = owner_name(name, variant);
        let fields = subject.fields.named().iter().enumerate();
        let mut losses: Vec<_> = fields.filter_map(|(index, field)| subject.loss(name, &owner, index, field)).collect();
        let written_only = details.map_or(&[][..], |details| &details.written_only);
        losses.extend(subject.unread(written_only).map(|field| subject.unread_loss(name, &owner, field)));
        // With `#[serde(from)]` or `into`, a field that only one of the two structs has may be converted.
        let is_traced = self.traced_data(name, index).is_some_and(|fields| *fields != Fields::Opaque);
        if is_traced && subject.data.notes().is_some_and(|notes| !is_same_name(name, notes.name)) {
            for loss in &mut losses {
                loss.kind = if loss.kind == LossKind::Unwritten { LossKind::Withheld } else { LossKind::Noted };
            }
        }
        // The field that contains a newtype lists its mask.
        if !matches!(definition, TypeDefinition::Struct(Fields::Newtype(_))) {
            let masked = subject.masked_parts(&owner).into_iter();
            losses.extend(masked.map(|part| masks::loss(Owner::Type(name.to_owned()), part)));
        }
        if let Some(((tagging, _), Variant { written_as: Some(written), fields, .. })) =
            variant.zip(variants.get(index))
        {
            let read_back = Subject::new(place, self.types, Some((tagging, written)), fields);
            if read_back.is_none_or(|read_back| read_back.tag != subject.tag) {
                losses.push(loss(name, owner, LossKind::Noted, |part| renamed(part, written)));
            }
        }
        Some(losses)
    }

    /// Lists the variants with `skip_serializing`, which could not be observed.
    pub(super) fn list_unwritable_variants(&mut self, place: &Place<'_>, name: &str) {
        let Some(TypeDefinition::Enum { tagging, variants }) = self.types.get(name) else { return };
        // The variant with `#[serde(other)]` stands for the values of later versions, and is not meant to be sent.
        let other = || self.skipped_variant(place, tagging, UNKNOWN, &Fields::Unit);
        let unobserved = variants.iter().enumerate().filter(|(index, variant)| {
            variant.name != OTHER_VARIANTS && !self.observed.contains(&(name.to_owned(), *index))
        });
        let skipped = unobserved.filter_map(|(_, one)| self.skipped_variant(place, tagging, &one.name, &one.fields));
        let skipped = skipped.filter(|path| other().as_ref() != Some(path));
        let losses = skipped.map(|path| loss(name, path.replace("::", "."), LossKind::Withheld, unwritable)).collect();
        self.add_losses(losses);
    }

    /// Returns the path in Rust of the variant that is read with this name, if serde refuses to write it.
    fn skipped_variant(
        &self,
        place: &Place<'_>,
        tagging: &EnumRepresentation,
        name: &str,
        fields: &Fields,
    ) -> Option<String> {
        let written = (0..ATTEMPTS).find_map(|attempt| {
            let data = Builder::new(self.types, attempt).data(fields, Style::LEAST, Replacements::new())?;
            place.write_root(self.types, attempt, data.tagged(tagging, name, fields))
        });
        written?.err()?.skipped_variant().map(str::to_owned)
    }

    fn add_losses(&mut self, losses: Vec<Loss>) {
        for loss in losses {
            if !self.losses.contains(&loss) {
                self.losses.push(loss);
            }
        }
    }
}

impl Subject<'_> {
    /// Returns the loss of a field that the type `name` reads, if its value does not arrive.
    fn loss(&self, name: &str, owner: &str, index: usize, field: &Field) -> Option<Loss> {
        let part = || format!("{owner}.{}", field.name);
        match &field.written_as {
            Some(written) => {
                let kind = if field.optional { LossKind::Misnamed } else { LossKind::Noted };
                (!self.reads_as(index, written)?).then(|| loss(name, part(), kind, |part| renamed(part, written)))
            }
            None => {
                let has_one_value = match &field.ty {
                    Type::Named(name) => self.types.get(name) == Some(&TypeDefinition::Struct(Fields::Unit)),
                    other => *other == Type::Primitive(Primitive::Unit),
                };
                let kind = if has_one_value { LossKind::Noted } else { LossKind::Unwritten };
                let is_lost = field.never_written && self.has_no_condition(index, field);
                is_lost.then(|| loss(name, part(), kind, |part| never_written(part, field)))
            }
        }
    }

    /// Returns the loss of an entry that the type `name` writes and does not read.
    fn unread_loss(&self, name: &str, owner: &str, entry: &str) -> Loss {
        let is_unit = matches!(self.data.get(entry), Some(Written::Scalar(Type::Primitive(Primitive::Unit), _)));
        let kind = if is_unit || self.computes(entry) { LossKind::Noted } else { LossKind::Unread };
        loss(name, format!("{owner}.{entry}"), kind, never_read)
    }

    /// Returns whether a field that no sample contained lacks `skip_serializing_if`.
    fn has_no_condition(&self, index: usize, field: &Field) -> bool {
        match self.data.notes() {
            Some(notes) => !notes.skipped.iter().any(|name| field.is_named(name)),
            // A condition would not apply to both of these values.
            None => [Style::FILLED, Style::OTHER].into_iter().all(|style| self.with(index, style).is_some()),
        }
    }

    /// Returns the fields that the type writes and does not read. `written_only` are those of all variants.
    fn unread<'a>(&'a self, written_only: &'a [String]) -> impl Iterator<Item = &'a str> {
        let notes = self.data.notes();
        // A struct with `#[serde(tag)]` writes its own name.
        let is_tag = move |name: &str| {
            notes.is_some_and(|notes| self.data.get(name).and_then(|entry| entry.name()) == Some(notes.name))
        };
        let written = self.data.names().filter(move |name| written_only.iter().any(|one| one == name) && !is_tag(name));
        let skipped = notes.into_iter().flat_map(|notes| notes.skipped.iter().copied());
        let fields = self.fields.named();
        let are_known = matches!(self.fields, Fields::Named(_)) && fields.iter().all(|field| !field.flattened);
        let own = fields.iter().filter(|field| !field.flattened).flat_map(Field::names).map(String::as_str);
        let read: BTreeSet<_> = own.chain(fields.iter().map(written_name)).collect();
        written.chain(skipped.filter(move |_| are_known)).filter(move |name| !read.contains(*name))
    }
}

/// Returns whether the described type `name` is the one that calls itself `written`.
fn is_same_name(name: &str, written: &str) -> bool {
    name == written || short_name(name).strip_prefix(written).is_some_and(|rest| !rest.starts_with(char::is_alphabetic))
}

/// Returns a loss within the type `name`.
fn loss(name: &str, part: String, kind: LossKind, sentence: impl FnOnce(&str) -> String) -> Loss {
    Loss { owner: Owner::Type(name.to_owned()), sentence: sentence(&part), part, kind }
}

fn never_written(part: &str, field: &Field) -> String {
    let effect = if field.optional { "it arrives with its default" } else { "calls with this type fail" };
    format!("`{part}` is never written, so {effect}: replace `#[serde(skip_serializing)]`{FIELD_REMEDY}")
}

fn never_read(part: &str) -> String {
    format!("`{part}` is never read, so Rust drops its value: replace `#[serde(skip_deserializing)]`{FIELD_REMEDY}")
}

fn renamed(part: &str, written: &str) -> String {
    format!("`{part}` is written as `{written}`, which is not read: add `#[serde(alias = {written:?})]`")
}

fn unwritable(variant: &str) -> String {
    format!(
        "the variant `{variant}` is never written, so calls with it fail: remove `#[serde(skip_serializing)]`, or \
         replace it with `#[serde(skip)]` if that is intended"
    )
}

const FIELD_REMEDY: &str = " with `#[serde(skip)]` if that is intended, or use a type without it";
