//! Compares the fields of a struct or variant, or the arguments of a method.
//!
//! A type may write what it cannot read itself, if only clients in other languages receive it. These clients read and
//! write the names that Rust does. Such a field is no problem as long as it does not change.

use std::collections::BTreeSet;

use super::{Comparison, Doubts};
use crate::{Field, ServiceDescription, Type, TypeDefinition, warnings::Flaw};

impl<'a> Comparison<'a, '_> {
    /// Compares fields by their names on the wire. Most readers ignore unknown fields.
    pub(super) fn fields(&mut self, writer: &'a [Field], reader: &'a [Field], place: &str, are_arguments: bool) {
        let names: usize = reader.iter().map(|field| 1 + field.aliases.len()).sum();
        if !self.found.spend(writer.len() * names) {
            return;
        }
        let is_response = self.is_response;
        let sources = sources(writer, reader, is_response);
        let read: BTreeSet<usize> = sources.iter().flatten().copied().collect();
        let unread = writer.iter().enumerate().filter(|(position, _)| !read.contains(position));
        let mut ignored: Vec<&Field> = unread.map(|(_, field)| field).filter(|field| !field.flattened).collect();
        self.found.has_changed |= ignored.iter().any(|field| !Flaw::MissingInSchema.marks(&field.ty));
        self.flattened(writer, reader, &mut ignored, place);
        if reader.iter().any(|field| field.denies_unknown) {
            ignored.drain(..).for_each(|unknown| self.unknown_field(unknown, place));
        }
        let mut is_replaced = false;
        // Without a sample of the struct, each `Option` is assumed to tell a missing value from `None`.
        let is_observed = !writer.iter().any(|field| field.uncertain && field.omitted);
        for (field, positions) in reader.iter().zip(sources).filter(|(field, _)| !field.flattened) {
            let mut matching = positions.into_iter().map(|position| &writer[position]);
            match matching.next() {
                Some(written) => {
                    self.field(written, field, place);
                    if !is_response && is_observed && written.distinguishes_null != field.distinguishes_null {
                        let name = &written.name;
                        self.doubts(|| format!("`{place}.{name}`: only one version tells a missing value from `None`"));
                    }
                    if let Some(second) = matching.next() {
                        self.duplicate_field(written, second, field, place);
                    }
                }
                None => {
                    self.unsent_field(field, &mut ignored, place, are_arguments);
                    is_replaced = true;
                }
            }
        }
        ignored.iter().for_each(|dropped| self.note_dropped(dropped, place));
        // An old client ignores the new fields of a response on purpose.
        for lost in ignored.into_iter().filter(|_| !is_response || is_replaced) {
            self.doubts(|| format!("`{place}.{}` is sent, but the receiver ignores it", sent_name(lost, is_response)));
        }
    }

    /// Compares a field that both sides have.
    fn field(&mut self, written: &'a Field, read: &'a Field, place: &str) {
        let place = format!("{place}.{}", self.known(&written.name, &read.name));
        let old = self.known(written, read);
        let is_certain = !written.uncertain && !read.uncertain;
        self.found.has_changed |= is_certain && written.optional != read.optional || written.aliases != read.aliases;
        // Callers in other languages may leave out each field that the old version reads as optional. Rust writes it,
        // so peers do not mind. The comparison of the types reports an `Option` that becomes a plain value.
        let loses_option = matches!(written.ty, Type::Optional(_)) && !matches!(read.ty, Type::Optional(_));
        let was_optional =
            !self.is_response && self.found.doubts != Doubts::Ignored && written.optional && !loses_option;
        if !read.optional && (was_optional || written.omitted && (old.optional || !old.omitted)) {
            match is_certain {
                true => self.may_break(format!("`{place}` is required, but the sender may omit it"), None),
                false => {
                    self.doubts(|| format!("`{place}` may be omitted, and it is unknown whether it has a default"))
                }
            }
        }
        if self.is_response && written.never_written && !read.never_written {
            self.doubts(|| format!("`{place}` is never sent"));
        }
        match (&written.ty, &read.ty) {
            (Type::Optional(value), ty) if written.omitted && read.optional && !self.reader.can_be_nil(ty) => {
                self.doubts(|| format!("`{place}`: `None` fails, unless the sender omits it"));
                self.within_some_values(|values| values.types(value, ty, &place));
            }
            (written, read) => self.types(written, read, &place),
        }
    }

    /// Handles a field of the reader that the writer lacks. Removes the field from `ignored` that may be its old name.
    fn unsent_field(&mut self, field: &Field, ignored: &mut Vec<&Field>, place: &str, are_arguments: bool) {
        let name = &field.name;
        self.found.has_changed |= !Flaw::MissingInSchema.marks(&field.ty);
        if field.uncertain {
            self.note_unsent(field);
            return self.doubts(|| format!("`{place}.{name}` is not sent, and it is unknown whether it has a default"));
        }
        if !field.optional {
            let summary = (!self.is_response).then(|| format!("`{place}`: the client omits a required value"));
            return self.breaks(format!("`{place}.{name}` is required, but not sent"), summary);
        }
        let is_renamed = |lost: &&Field| are_arguments || self.is_alike(&lost.ty, &field.ty, ALIKE_DEPTH_MAX);
        let Some(index) = ignored.iter().position(is_renamed) else { return self.note_unsent(field) };
        let lost = sent_name(ignored.remove(index), self.is_response);
        let problem = format!("`{place}.{lost}` would be lost, because the receiver has `{name}` instead");
        let known = self.known(lost, name);
        let summary = Some(format!("`{place}.{known}` would be lost, because the server seems to have renamed it"));
        match are_arguments {
            // The server refuses calls in which the lost argument is not `None`.
            true => self.may_break(problem, summary),
            false => self.falsifies(problem, summary),
        }
    }

    /// Returns whether two types differ at most in their names and in `Option`, up to a depth.
    fn is_alike(&mut self, writer: &Type, reader: &Type, depth: u8) -> bool {
        let writers = self.writer;
        let readers = self.reader;
        let writer = value(writers, writer);
        let reader = value(readers, reader);
        if writer == reader || depth == 0 {
            return true;
        }
        let parts: Vec<_> = match (writers.definition(writer), readers.definition(reader)) {
            (Some(writer), Some(reader)) => {
                let written = members(writer);
                let read = members(reader);
                self.found.spend(written.len() + read.len());
                // A type that has gained or lost some members is still the same one.
                let shared = written.iter().filter(|name| read.binary_search(name).is_ok()).count();
                return match written.is_empty() && read.is_empty() {
                    true => writer.parts().count() == reader.parts().count(),
                    false => 2 * shared > written.len().max(read.len()),
                };
            }
            _ if std::mem::discriminant(writer) != std::mem::discriminant(reader) => return false,
            _ if writer.parts().len() != reader.parts().len() => return false,
            _ => writer.parts().into_iter().zip(reader.parts()).collect(),
        };
        let is_within_budget = self.found.spend(parts.len() + 1);
        is_within_budget && !parts.is_empty() && parts.into_iter().all(|(a, b)| self.is_alike(a, b, depth - 1))
    }

    /// Reports a field that the reader refuses because it does not know it.
    fn unknown_field(&mut self, unknown: &Field, place: &str) {
        let name = sent_name(unknown, self.is_response);
        let problem = format!("`{place}`: the receiver refuses the unknown field `{name}`");
        let summary = || format!("`{place}`: the client refuses unknown fields");
        self.breaks_with(&[unknown], problem, self.is_response.then(summary));
    }

    /// Reports two written fields that are the same one for the reader: one has its name, and the other an alias.
    fn duplicate_field(&mut self, first: &Field, second: &Field, read: &Field, place: &str) {
        let name = &first.name;
        let other = &second.name;
        let problem = format!("`{place}`: `{name}` and `{other}` are the same field for the receiver");
        let summary = || format!("`{place}.{}`: the server sends this field twice, with different names", read.name);
        self.breaks_with(&[first, second], problem, self.is_response.then(summary));
    }
}

/// Returns the name with which a field is sent.
fn sent_name(field: &Field, is_response: bool) -> &str {
    field.written_as.as_ref().filter(|name| is_response || field.is_named(name)).unwrap_or(&field.name)
}

/// Returns, for each field of `reader`, the positions of the fields of `writer` whose values it gets.
fn sources(writer: &[Field], reader: &[Field], is_response: bool) -> Vec<BTreeSet<usize>> {
    let sent = writer.iter().enumerate().filter(|(_, field)| !field.flattened);
    let sent: BTreeSet<_> = sent.map(|(position, field)| (sent_name(field, is_response), position)).collect();
    let mut sources = Vec::new();
    for field in reader {
        let own = [&field.name].into_iter().chain(&field.aliases).filter(|_| !field.flattened);
        let names = own.chain(field.written_as.iter().filter(|_| is_response)).map(String::as_str);
        let matching = names.flat_map(|name| sent.range((name, 0)..=(name, usize::MAX)));
        sources.push(matching.map(|(_, position)| *position).collect());
    }
    sources
}

/// Returns the type inside newtypes and an `Option`.
fn value<'t>(service: &'t ServiceDescription, ty: &'t Type) -> &'t Type {
    service.resolve(service.resolve(ty).without_options())
}

/// Returns the sorted names of the fields or variants.
fn members(definition: &TypeDefinition) -> Vec<&str> {
    let mut names: Vec<_> = match definition {
        TypeDefinition::Struct(fields) => fields.named().iter().map(|field| field.name.as_str()).collect(),
        TypeDefinition::Enum { variants, .. } => variants.iter().map(|variant| variant.name.as_str()).collect(),
    };
    names.sort_unstable();
    names
}

/// The number of nested containers after which two types count as alike.
const ALIKE_DEPTH_MAX: u8 = 8;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sources_follow_aliases_and_written_names_in_the_order_of_the_writer() {
        let field = |name: &str| Field::new(name, Type::Binary);
        let writer = [field("old"), Field { flattened: true, ..field("new") }, field("new"), field("out")];
        let reader = [
            Field { aliases: vec!["old".to_owned(), "new".to_owned()], ..field("new") },
            Field { written_as: Some("out".to_owned()), ..field("in") },
            Field { flattened: true, ..field("old") },
        ];
        let none = BTreeSet::new;
        assert_eq!(sources(&writer, &reader, false), [BTreeSet::from([0, 2]), none(), none()]);
        assert_eq!(sources(&writer, &reader, true), [BTreeSet::from([0, 2]), BTreeSet::from([3]), none()]);
    }
}
