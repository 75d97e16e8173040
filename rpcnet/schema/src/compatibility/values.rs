//! Compares types that contain no other types, such as numbers and texts, and types of different kinds.

use super::Comparison;
use crate::{EnumRepresentation, Fields, Native, Primitive, ServiceDescription, Type, TypeDefinition, texts};

impl Comparison<'_, '_> {
    pub(super) fn values(&mut self, writer: &Type, reader: &Type, place: &str) {
        let problem = || format!("`{place}`: sent as `{writer}`, but the receiver expects `{reader}`");
        let known = self.known(writer, reader);
        let summary = || Some(format!("`{place}`: the server uses another type than `{known}`"));
        let is_text = accepts_any_text(reader);
        self.found.has_changed |=
            matches!((writer, reader), (Type::Primitive(from), Type::Primitive(to)) if from != to);
        match decoding(writer, reader) {
            Decoding::Exact => {}
            _ if is_text && has_only_names(self.writer, writer) => {}
            Decoding::Unknown => self.doubts(|| format!("{}, whose format may differ", problem())),
            Decoding::ExactOrError => self.may_break(problem(), summary()),
            Decoding::Rounded => self.falsifies(problem(), summary()),
            Decoding::Error => self.breaks(problem(), summary()),
        }
    }

    /// Compares integers of which the reader accepts only some. Returns `false` if it accepts all.
    pub(super) fn listed_integers(&mut self, writer: &Type, reader: &Type, place: &str) -> bool {
        let Some(accepted) = listed(self.reader, reader) else { return false };
        match (listed(self.writer, writer), self.writer.resolve(writer)) {
            (Some(written), _) => {
                self.found.spend(written.len() * accepted.len());
                if let Some(value) = written.iter().find(|value| !accepted.contains(value)) {
                    let summary = format!("`{place}`: the server has other values");
                    self.may_break(format!("`{place}`: the receiver does not know the value {value}"), Some(summary));
                } else if let Some(value) = accepted.iter().find(|value| !written.contains(value)) {
                    // The names of the variants are unknown, so an inserted one looks like an appended one.
                    let risk = "which may have renumbered the other variants";
                    self.doubts(|| format!("`{place}`: only the receiver has the value {value}, {risk}"));
                }
            }
            (None, Type::Primitive(primitive)) if primitive.integer().is_some() => {
                self.doubts(|| format!("`{place}`: the receiver accepts only the values {accepted:?}"));
            }
            (None, _) => return false,
        }
        true
    }
}

/// Returns the values of an enum that is encoded as an integer.
fn listed<'a>(service: &'a ServiceDescription, ty: &'a Type) -> Option<&'a [i64]> {
    if service.type_details.is_empty() {
        return None;
    }
    let mut values = service.layers(ty).filter_map(|ty| service.details(ty)).map(|details| &*details.values);
    values.find(|values| !values.is_empty())
}

/// Returns whether all values of a type are the names of variants.
fn has_only_names(service: &ServiceDescription, ty: &Type) -> bool {
    let Some(TypeDefinition::Enum { tagging: EnumRepresentation::External, variants }) = service.definition(ty) else {
        return false;
    };
    variants.iter().all(|variant| variant.fields == Fields::Unit)
}

/// The result of decoding the values of one type as another type.
enum Decoding {
    /// All values can be decoded.
    Exact,
    /// Only the types' own code can tell.
    Unknown,
    /// Some values can be decoded. The others cause an error.
    ExactOrError,
    /// Some values are rounded without an error.
    Rounded,
    /// No value can be decoded.
    Error,
}

fn accepts_any_text(ty: &Type) -> bool {
    match ty {
        Type::Text(name) => matches!(name.as_str(), "PathBuf" | "Utf8PathBuf" | "SmolStr" | "CompactString"),
        _ => *ty == Type::Primitive(Primitive::Str),
    }
}

/// Returns whether a point in time is always written with the offset 0.
fn is_in_utc(name: &str) -> bool {
    matches!(name, "DateTime<Utc>" | "Timestamp") || name.ends_with(texts::IN_UTC)
}

/// Returns how values of the type `writer` are decoded as the type `reader`. Does not compare nested types.
fn decoding(writer: &Type, reader: &Type) -> Decoding {
    let is_byte = |ty: &Type| matches!(ty, Type::Primitive(Primitive::U8));
    let is_text = |ty: &Type| matches!(ty, Type::Text(_) | Type::Primitive(Primitive::Str | Primitive::Char));
    match (writer, reader) {
        (writer, reader) if writer == reader => Decoding::Exact,
        (writer, reader) if is_text(writer) && accepts_any_text(reader) => Decoding::Exact,
        (writer, reader) if texts::is_zoned(writer) && texts::is_zoned(reader) => Decoding::Exact,
        (Type::Text(from), Type::Text(to)) => match texts::native(writer).zip(texts::native(reader)) {
            // The versions of an address have the same format.
            Some((Native::Ip, Native::Ip)) if to != "IpAddr" => Decoding::ExactOrError,
            // The reader may drop the offset.
            Some((Native::DateTime, Native::DateTime)) if !is_in_utc(from) => Decoding::Unknown,
            Some((from, to)) if from == to => Decoding::Exact,
            Some(_) if texts::without_qualifier(from) != texts::without_qualifier(to) => Decoding::ExactOrError,
            _ => Decoding::Unknown,
        },
        (Type::Primitive(number), _) if number.is_number() && reader.is_text_or_number() => Decoding::Unknown,
        // Earlier versions of rpcnet describe a decimal as a string if its JSON Schema does.
        (Type::Primitive(Primitive::Str), _) if reader.is_text_or_number() => Decoding::Unknown,
        (writer, reader) if is_text(writer) && is_text(reader) => Decoding::ExactOrError,
        (Type::Primitive(writer), Type::Primitive(reader)) => numbers(*writer, *reader),
        (Type::Binary, Type::List(item))
        | (Type::List(item) | Type::Set(item) | Type::Array(item, _), Type::Binary)
            if is_byte(item) =>
        {
            Decoding::Exact
        }
        (Type::TensorOf(_), Type::TensorOf(_) | Type::List(_) | Type::Array(..) | Type::Binary)
        | (Type::List(_) | Type::Array(..) | Type::Binary, Type::TensorOf(_)) => Decoding::Error,
        // Other pairs of types may have the same encoding, such as text and an enum without data.
        _ => Decoding::ExactOrError,
    }
}

/// Returns how numbers of one type are decoded as another type.
fn numbers(from: Primitive, to: Primitive) -> Decoding {
    match (from.integer(), to.integer()) {
        (Some((from_signed, from)), Some((to_signed, to))) => {
            let fits = if from_signed == to_signed { from <= to } else { to_signed && from < to };
            if fits { Decoding::Exact } else { Decoding::ExactOrError }
        }
        (Some((_, bits)), None) => match to {
            // An `f32` represents all integers of up to 24 bits exactly. An `f64` does so for up to 53 bits.
            Primitive::F32 if bits <= 16 => Decoding::Exact,
            Primitive::F64 if bits <= 32 => Decoding::Exact,
            Primitive::F32 | Primitive::F64 if bits <= 64 => Decoding::Rounded,
            _ => Decoding::Error,
        },
        (None, _) => match (from, to) {
            (Primitive::F32, Primitive::F64) => Decoding::Exact,
            (Primitive::F64, Primitive::F32) => Decoding::Rounded,
            _ => Decoding::Error,
        },
    }
}
