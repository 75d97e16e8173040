//! Compares the variants of an enum.

use std::collections::{BTreeMap, BTreeSet};

use super::{Comparison, Doubts};
use crate::{
    EnumRepresentation, Fields, OTHER_VARIANTS, Variant,
    overlap::{Overlap, overlap},
};

impl<'a> Comparison<'a, '_> {
    /// Compares the variants of a tagged enum by their names on the wire. `aliases` belong to the writer.
    pub(super) fn tagged_variants(
        &mut self,
        writer: &'a [Variant],
        aliases: &[String],
        reader: &'a [Variant],
        tagging: &EnumRepresentation,
        place: &str,
    ) {
        if !self.found.spend(writer.len() * (reader.len() + aliases.len())) {
            return;
        }
        let is_response = self.is_response;
        // Clients in other languages can send an alias, and send the names that Rust reads.
        let sent = listed(writer).filter(|variant| !is_response || !aliases.contains(&variant.name));
        let is_readable = |name: &&String| is_response || writer.iter().any(|variant| variant.name == **name);
        let sent =
            sent.map(|variant| (variant.written_as.as_ref().filter(is_readable).unwrap_or(&variant.name), variant));
        let sent: Vec<_> = sent.collect();
        let sent_names: BTreeSet<&String> = sent.iter().map(|(name, _)| *name).collect();
        let mut by_name: BTreeMap<&String, &'a Variant> = BTreeMap::new();
        for known in listed(reader) {
            for name in read_names(known, is_response) {
                by_name.entry(name).or_insert(known);
            }
        }
        let is_unsent = |known: &&Variant| {
            read_names(known, is_response).all(|name| !sent_names.contains(name)) && !is_fallback(reader, known)
        };
        let unsent = listed(reader).find(is_unsent);

        for &(name, variant) in &sent {
            let Some(&known) = by_name.get(name) else {
                if !is_fallback(writer, variant) || !is_open(reader) {
                    self.unknown_variant(name, variant, unsent, reader, tagging, place);
                }
                continue;
            };
            let place = format!("{place}.{}", self.known(&variant.name, &known.name));
            match tagging {
                EnumRepresentation::Internal(_) => self.beside_tag(&variant.fields, &known.fields, &place),
                _ => self.data(&variant.fields, &known.fields, &place),
            }
        }
    }

    /// Reports a variant that the reader lacks. `unsent` is a variant of the reader that the writer lacks.
    fn unknown_variant(
        &mut self,
        name: &str,
        variant: &Variant,
        unsent: Option<&Variant>,
        reader: &[Variant],
        tagging: &EnumRepresentation,
        place: &str,
    ) {
        // With `tag` and `content`, serde decodes only variants without data as the one with `#[serde(other)]`.
        let skips_data = !matches!(tagging, EnumRepresentation::Adjacent(..));
        let falls_back = is_open(reader) && (skips_data || matches!(variant.fields, Fields::Unit | Fields::Opaque));
        let summary = self.is_response.then(|| format!("`{place}`: the client does not know all variants"));
        self.found.has_changed = true;
        match unsent {
            _ if !falls_back => {
                self.may_break(format!("`{place}`: the receiver does not know the variant `{name}`"), summary);
            }
            // Calls are not refused, because the enum has `#[serde(other)]` to tolerate other versions.
            Some(Variant { name: other, .. }) => {
                let problem =
                    format!("`{place}`: the variant `{name}` would be lost, because the receiver has `{other}`");
                self.may_break(problem, summary.or_else(|| Some(format!("`{place}`: the server lacks `{name}`"))));
            }
            // An old client falls back for the new variants of a response on purpose.
            None if self.is_response => {}
            None => self.doubts(|| format!("`{place}`: the receiver reads the variant `{name}` as its fallback")),
        }
    }

    /// Compares the variants of an untagged enum. Their names are not on the wire, but their order matters.
    pub(super) fn untagged_variants(&mut self, writer: &'a [Variant], reader: &'a [Variant], place: &str) {
        if !self.found.spend(writer.len() * reader.len()) {
            return;
        }
        let counterpart = |index: usize| {
            let is_new = |known: &Variant| writer.iter().all(|variant| variant.name != known.name);
            let renamed = || reader.get(index).is_some_and(is_new).then_some(index);
            reader.iter().position(|known| known.name == writer[index].name).or_else(renamed)
        };
        let counterparts: Vec<_> = (0..writer.len()).map(counterpart).collect();
        for (index, variant) in writer.iter().enumerate() {
            let Some(position) = counterparts[index] else {
                let problem = format!("`{place}`: the receiver does not know the variant `{}`", variant.name);
                let summary = self.is_response.then(|| format!("`{place}`: the client does not know all variants"));
                self.may_break(problem, summary);
                continue;
            };
            let place = format!("{place}.{}", self.known(&variant.name, &reader[position].name));
            self.data(&variant.fields, &reader[position].fields, &place);
            if self.found.doubts == Doubts::Ignored {
                continue;
            }
            let accepts = |service, earlier: &Variant| {
                overlap(service, &earlier.fields, self.writer, &variant.fields) != Overlap::Never
            };
            let came_first = |earlier: usize| {
                let own = counterparts[..index].iter().position(|other| *other == Some(earlier));
                own.is_some_and(|own| accepts(self.writer, &writer[own]))
            };
            if let Some(earlier) = (0..position).find(|&at| accepts(self.reader, &reader[at]) && !came_first(at)) {
                self.doubts(|| format!("`{place}` may be read as the earlier variant `{}`", reader[earlier].name));
            }
        }
    }
}

/// Returns the variants that have a name.
fn listed(variants: &[Variant]) -> impl DoubleEndedIterator<Item = &Variant> {
    variants.iter().filter(|variant| variant.name != OTHER_VARIANTS)
}

fn is_open(variants: &[Variant]) -> bool {
    variants.last().is_some_and(|variant| variant.name == OTHER_VARIANTS)
}

/// Returns whether a variant has `#[serde(other)]`, which serde permits only for the last one.
fn is_fallback(variants: &[Variant], variant: &Variant) -> bool {
    is_open(variants) && listed(variants).next_back().is_some_and(|last| last.name == variant.name)
}

/// Returns the names by which a reader recognizes a variant.
fn read_names(variant: &Variant, is_response: bool) -> impl Iterator<Item = &String> {
    [&variant.name].into_iter().chain(variant.written_as.as_ref().filter(|_| is_response))
}
