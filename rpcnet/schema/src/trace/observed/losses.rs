//! Lists the fields and variants that a type only writes or only reads, so that they cannot cross a call.
//!
//! A part with `#[serde(skip)]`, or a variant with `skip_deserializing`, is not found: serde reveals no name for it,
//! and no value that contains it can be created.

use super::{
    Observer,
    given::{ATTEMPTS, Builder, Replacements, Style},
    owner_name,
    place::{Place, is_later_untagged, written_name},
    subject::Subject,
    variant_of,
};
use crate::{EnumRepresentation, Field, Fields, OTHER_VARIANTS, TypeDefinition, Variant, trace::probe::UNKNOWN};

impl Observer<'_> {
    /// Lists the losses of a struct or variant that was observed.
    pub(super) fn list_lost_parts(&mut self, place: &Place<'_>, name: &str, index: usize) {
        let losses = self.lost_parts(place, name, index).unwrap_or_default();
        self.add_losses(name, losses);
    }

    fn lost_parts(&self, place: &Place<'_>, name: &str, index: usize) -> Option<Vec<String>> {
        let definition = self.types.get(name)?;
        if !place.is_clear(self.types) || is_later_untagged(definition, index) {
            return None;
        }
        let (variant, variants) = variant_of(definition, index)?;
        let subject = Subject::new(place, self.types, variant, definition.data().get(index)?)?;
        let details = self.types.details.get(name);
        if variant.zip(details).is_some_and(|((_, own), details)| details.variant_aliases.iter().any(|one| one == own))
        {
            return None;
        }
        let owner = owner_name(name, variant);
        let fields = subject.fields.named().iter().enumerate();
        let mut losses: Vec<_> = fields.filter_map(|(index, field)| subject.loss(&owner, index, field)).collect();
        let written_only = details.map_or(&[][..], |details| &details.written_only);
        losses.extend(subject.unread(written_only).map(|field| never_read(&format!("{owner}.{field}"))));
        if let Some(((tagging, _), Variant { written_as: Some(written), fields, .. })) =
            variant.zip(variants.get(index))
        {
            let read_back = Subject::new(place, self.types, Some((tagging, written)), fields);
            if read_back.is_none_or(|read_back| read_back.tag != subject.tag) {
                losses.push(renamed(&owner, written));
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
        let losses = skipped.map(|path| unwritable(&path.replace("::", "."))).collect();
        self.add_losses(name, losses);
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

    fn add_losses(&mut self, name: &str, losses: Vec<String>) {
        for loss in losses {
            let listed = &mut self.types.details.entry(name.to_owned()).or_default().losses;
            if !listed.contains(&loss) {
                listed.push(loss);
            }
        }
    }
}

impl Subject<'_> {
    /// Returns the sentence for a field that the type reads, if its value does not arrive.
    fn loss(&self, owner: &str, index: usize, field: &Field) -> Option<String> {
        let part = format!("{owner}.{}", field.name);
        match &field.written_as {
            Some(written) => (!self.reads_as(index, written)?).then(|| renamed(&part, written)),
            None => (field.never_written && self.has_no_condition(index, field)).then(|| never_written(&part, field)),
        }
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
        let is_read = move |name: &str| fields.iter().any(|field| field.is_named(name) || written_name(field) == name);
        written.chain(skipped.filter(move |_| are_known)).filter(move |name| !is_read(name))
    }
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
