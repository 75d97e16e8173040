//! Compares fields that share a map with other data, because of `#[serde(flatten)]` or `#[serde(tag)]`.

use super::{Comparison, pair};
use crate::{Field, Fields, ServiceDescription, Type, TypeDefinition};

impl<'a> Comparison<'a, '_> {
    /// Compares the data of a variant of an internally tagged enum. A variant without data, one with fields, and one
    /// that contains a struct have the same encoding.
    pub(super) fn beside_tag(&mut self, writer: &'a Fields, reader: &'a Fields, place: &str) {
        let is_mixed = !matches!((writer, reader), (Fields::Newtype(_), Fields::Newtype(_)));
        match entries(self.writer, writer).zip(entries(self.reader, reader)).filter(|_| is_mixed) {
            Some((written, read)) if self.is_new(pair(writer, reader)) => self.fields(written, read, place, false),
            Some(_) => {}
            None => self.data(writer, reader, place),
        }
    }

    /// Compares the flattened fields. Their names are not on the wire, so they are paired by kind and order.
    ///
    /// `ignored` contains the written fields that the reader does not know. Removes those that a flattened map
    /// receives, and adds the flattened fields that the reader lacks.
    pub(super) fn flattened(
        &mut self,
        writer: &'a [Field],
        reader: &'a [Field],
        ignored: &mut Vec<&'a Field>,
        place: &str,
    ) {
        let mut unread: Vec<_> = writer.iter().filter(|field| field.flattened).collect();
        for field in reader.iter().filter(|field| field.flattened) {
            let kind = kind(self.reader, &field.ty);
            match unread.iter().position(|written| self::kind(self.writer, &written.ty) == kind) {
                Some(index) if kind == Kind::Map => {
                    self.types(unread.remove(index).ty.without_options(), field.ty.without_options(), place);
                }
                Some(index) => self.types(&unread.remove(index).ty, &field.ty, place),
                None if kind == Kind::Map => {}
                None if field.optional => self.note_unsent(field),
                None => {
                    let part = if kind == Kind::Tensor { "tensor" } else { "enum" };
                    self.breaks(format!("`{place}`: a flattened {part} is required, but not sent"), None);
                }
            }
            if let Type::Map(_, value) = field.ty.without_options() {
                for written in ignored.drain(..).filter(|_| !value.is_any_value()) {
                    self.types(&written.ty, value, &format!("{place}[]"));
                }
            }
        }
        if !reader.iter().any(|field| field.flattened && kind(self.reader, &field.ty) == Kind::Map) {
            unread.iter().for_each(|dropped| self.note_dropped(dropped, place));
        }
        if reader.iter().any(|field| field.denies_unknown) {
            ignored.extend(unread);
        } else if !unread.is_empty() && !self.is_response {
            self.doubts(|| format!("`{place}`: the receiver ignores the entries of a flattened field"));
        }
    }
}

#[derive(Clone, Copy, PartialEq)]
enum Kind {
    Map,
    Struct,
    Enum,
    Tensor,
}

fn kind(service: &ServiceDescription, ty: &Type) -> Kind {
    match ty.without_options() {
        Type::Named(name) if matches!(service.types.get(name), Some(TypeDefinition::Enum { .. })) => Kind::Enum,
        Type::Named(_) => Kind::Struct,
        Type::TensorOf(_) => Kind::Tensor,
        _ => Kind::Map,
    }
}

/// Returns the fields that a variant puts beside the tag, if they are known.
fn entries<'a>(service: &'a ServiceDescription, fields: &'a Fields) -> Option<&'a [Field]> {
    match fields {
        Fields::Unit | Fields::Named(_) => Some(fields.named()),
        Fields::Newtype(Type::Named(name)) => match service.types.get(name)? {
            TypeDefinition::Struct(Fields::Named(fields)) => Some(fields),
            _ => None,
        },
        _ => None,
    }
}
