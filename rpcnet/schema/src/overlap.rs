//! Finds out whether a variant of an untagged enum accepts the values of another one.
//!
//! A value belongs to the first variant that accepts it. Clients in other languages cannot check the format of a text
//! or an opaque type, so they would choose such a variant for values that Rust gives to a later one.

use crate::{EnumRepresentation, Field, Fields, Primitive, ServiceDescription, Type, TypeDefinition, Variant, tensors};

impl ServiceDescription {
    /// Returns two variants of an untagged enum that only Rust can tell apart, if there are any.
    pub fn ambiguous_variants<'a>(&self, variants: &'a [Variant]) -> Option<(&'a Variant, &'a Variant)> {
        variants.iter().enumerate().find_map(|(index, earlier)| {
            let is_hidden =
                |later: &&Variant| overlap(self, &earlier.fields, self, &later.fields) == Overlap::Unchecked;
            Some((earlier, variants[index + 1..].iter().find(is_hidden)?))
        })
    }
}

/// Whether one type accepts values of another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Overlap {
    Never,
    /// For some values, and the description says for which.
    Checked,
    /// For some values, and only Rust knows for which.
    Unchecked,
}

/// Returns whether `read`, of the service `reader`, accepts values of `written`.
pub(crate) fn overlap(
    reader: &ServiceDescription,
    read: &Fields,
    writer: &ServiceDescription,
    written: &Fields,
) -> Overlap {
    let mut search = Search { reader, writer, steps_left: STEPS_MAX, depth: 0 };
    search.forms(&Form::of_fields(reader, read), &Form::of_fields(writer, written))
}

/// The outermost structure of values on the wire.
enum Form<'a> {
    Nil,
    Bool,
    Integer,
    Float,
    Text,
    /// A text whose format only Rust can check.
    Formatted(&'a Type),
    /// The names of variants without data.
    Names(Vec<&'a str>),
    List(&'a Type),
    Tuple(&'a [Type]),
    Map(&'a Type, &'a Type),
    Struct(&'a [Field]),
    /// The map of a variant, whose tag is the entry with this key and, unless it is external, this value.
    Tagged {
        key: &'a str,
        value: Option<&'a str>,
        data: &'a Fields,
    },
    Optional(&'a Type),
    Variants(&'a EnumRepresentation, &'a [Variant]),
    /// `serde_json::Value`, which accepts everything.
    Any,
    Unknown(&'a Type),
    UnknownFields,
}

static BYTE: Type = Type::Primitive(Primitive::U8);

impl<'a> Form<'a> {
    fn of(service: &'a ServiceDescription, ty: &'a Type) -> Self {
        let ty = service.resolve(ty);
        match (ty, service.definition(ty)) {
            _ if ty.is_any_value() => Self::Any,
            _ if service.is_opaque(ty) || ty.is_text_or_number() => Self::Unknown(ty),
            (_, Some(TypeDefinition::Struct(Fields::Newtype(_)))) => Self::Unknown(ty),
            (_, Some(TypeDefinition::Struct(fields))) => Self::of_fields(service, fields),
            (_, Some(TypeDefinition::Enum { tagging, variants })) => Self::Variants(tagging, variants),
            (Type::Primitive(Primitive::Unit), _) => Self::Nil,
            (Type::Primitive(Primitive::Bool), _) => Self::Bool,
            (Type::Primitive(Primitive::Str | Primitive::Char), _) => Self::Text,
            (Type::Primitive(Primitive::F32 | Primitive::F64), _) => Self::Float,
            (Type::Primitive(_), _) => Self::Integer,
            (Type::Text(_), _) => Self::Formatted(ty),
            (Type::TensorOf(element), _) => {
                Self::Tagged { key: "dtype", value: tensors::dtype(*element), data: &Fields::Unit }
            }
            (Type::Binary, _) => Self::List(&BYTE),
            (Type::List(item) | Type::Set(item) | Type::Array(item, _), _) => Self::List(item),
            (Type::Tuple(elements), _) => Self::Tuple(elements),
            (Type::Map(key, value), _) => Self::Map(key, value),
            (Type::Optional(value), _) => Self::Optional(value),
            (Type::Named(_) | Type::Opaque { .. }, _) => Self::Unknown(ty),
        }
    }

    fn of_fields(service: &'a ServiceDescription, fields: &'a Fields) -> Self {
        match fields {
            Fields::Unit => Self::Nil,
            Fields::Newtype(ty) => Self::of(service, ty),
            Fields::Tuple(elements) => Self::Tuple(elements),
            Fields::Named(fields) => Self::Struct(fields),
            Fields::Opaque => Self::UnknownFields,
        }
    }

    /// Returns the forms of which a value has one, if there are several.
    fn alternatives(&self, service: &'a ServiceDescription) -> Option<Vec<Self>> {
        let (tagging, variants) = match *self {
            Self::Optional(value) => return Some(vec![Self::Nil, Self::of(service, value)]),
            Self::Variants(tagging, variants) => (tagging, variants),
            _ => return None,
        };
        let form = |variant: &'a Variant| match tagging {
            EnumRepresentation::Untagged => Self::of_fields(service, &variant.fields),
            EnumRepresentation::External if variant.fields == Fields::Unit => {
                Self::Names(variant.written_as.iter().chain([&variant.name]).map(String::as_str).collect())
            }
            EnumRepresentation::External => Self::Tagged { key: &variant.name, value: None, data: &variant.fields },
            EnumRepresentation::Internal(key) | EnumRepresentation::Adjacent(key, _) => {
                Self::Tagged { key, value: Some(&variant.name), data: &variant.fields }
            }
        };
        Some(variants.iter().map(form).collect())
    }
}

struct Search<'a> {
    reader: &'a ServiceDescription,
    writer: &'a ServiceDescription,
    steps_left: usize,
    depth: u8,
}

impl Search<'_> {
    fn types(&mut self, read: &Type, written: &Type) -> Overlap {
        self.forms(&Form::of(self.reader, read), &Form::of(self.writer, written))
    }

    fn forms(&mut self, read: &Form<'_>, written: &Form<'_>) -> Overlap {
        if self.depth == DEPTH_MAX || self.steps_left == 0 {
            return Overlap::Checked;
        }
        self.steps_left -= 1;
        self.depth += 1;
        let overlap = if let Some(forms) = read.alternatives(self.reader) {
            forms.iter().map(|read| self.forms(read, written)).max()
        } else if let Some(forms) = written.alternatives(self.writer) {
            forms.iter().map(|written| self.forms(read, written)).max()
        } else {
            Some(self.single_forms(read, written))
        };
        self.depth -= 1;
        overlap.unwrap_or(Overlap::Never)
    }

    fn single_forms(&mut self, read: &Form<'_>, written: &Form<'_>) -> Overlap {
        use Form::{Any, Bool, Float, Formatted, Integer, List, Map, Names, Nil, Struct, Tagged, Text, Tuple};
        use Form::{Unknown, UnknownFields};
        match (read, written) {
            (Formatted(read), Formatted(written)) | (Unknown(read), Unknown(written)) if read == written => {
                Overlap::Checked
            }
            (Unknown(_) | UnknownFields, _) => Overlap::Unchecked,
            (Formatted(_), Text | Formatted(_) | Names(_) | Any | Unknown(_) | UnknownFields) => Overlap::Unchecked,
            (Names(read), Names(written)) if read.iter().all(|name| !written.contains(name)) => Overlap::Never,
            // Both can be empty.
            (List(read), List(written)) => self.types(read, written).max(Overlap::Checked),
            (Map(key, value), Map(written_key, written_value)) => {
                all([self.types(key, written_key), self.types(value, written_value)]).max(Overlap::Checked)
            }
            (Tuple(read), Tuple(written)) if read.len() != written.len() => Overlap::Never,
            (Tuple(read), Tuple(written)) => all(read.iter().zip(*written).map(|(a, b)| self.types(a, b))),
            (List(read), Tuple(written)) => all(written.iter().map(|written| self.types(read, written))),
            (Tuple(read), List(written)) => all(read.iter().map(|read| self.types(read, written))),
            (Struct(read), Struct(written)) => all(read.iter().map(|field| self.field(field, written))),
            (Tagged { key, value, data }, Tagged { key: other_key, value: other_value, data: other_data }) => {
                match (key, value) == (other_key, other_value) {
                    true => self.forms(&Form::of_fields(self.reader, data), &Form::of_fields(self.writer, other_data)),
                    false if key == other_key || value.is_none() => Overlap::Never,
                    false => self.contents(read),
                }
            }
            (Tagged { key, .. }, Struct(written)) if !may_have(written, key) => Overlap::Never,
            // The tag decides, as it does among the variants of a tagged enum.
            (Tagged { .. }, Any | Map(..) | Struct(_)) => Overlap::Checked,
            (Any, _)
            | (Nil, Nil)
            | (Bool, Bool)
            | (Integer | Float, Integer)
            | (Float, Float)
            | (Text | Names(_), Text | Formatted(_) | Names(_))
            | (Map(..) | Struct(_), Map(..) | Struct(_) | Tagged { .. })
            | (_, Any | Unknown(_) | UnknownFields) => self.contents(read),
            _ => Overlap::Never,
        }
    }

    /// Returns whether a field accepts the corresponding entry of a struct, or its absence.
    fn field(&mut self, field: &Field, written: &[Field]) -> Overlap {
        let is_namesake = |other: &&Field| !other.flattened && other.names().any(|a| field.names().any(|b| a == b));
        match written.iter().find(is_namesake) {
            Some(other) if !field.flattened => {
                let may_both_lack_it = field.optional && other.omitted;
                self.types(&field.ty, &other.ty).max(if may_both_lack_it { Overlap::Checked } else { Overlap::Never })
            }
            _ if field.flattened || written.iter().any(|other| other.flattened) => self.contents_of([&field.ty]),
            _ if field.optional || field.uncertain => Overlap::Checked,
            _ => Overlap::Never,
        }
    }

    /// Returns the overlap with values of which only the outermost structure is known to fit.
    fn contents(&self, read: &Form<'_>) -> Overlap {
        match read {
            Form::List(item) => self.contents_of([*item]),
            Form::Tuple(elements) => self.contents_of(*elements),
            Form::Map(key, value) => self.contents_of([*key, *value]),
            Form::Struct(fields) => self.contents_of(fields.iter().map(|field| &field.ty)),
            Form::Tagged { data: Fields::Opaque, .. } => Overlap::Unchecked,
            Form::Tagged { data, .. } => self.contents_of(data.parts()),
            _ => Overlap::Checked,
        }
    }

    fn contents_of<'t>(&'t self, types: impl IntoIterator<Item = &'t Type>) -> Overlap {
        let is_unchecked = |ty: &Type| match self.reader.definition(ty) {
            Some(definition) => definition.data().contains(&&Fields::Opaque),
            None => matches!(ty, Type::Text(_) | Type::Opaque { .. }) && !ty.is_any_value(),
        };
        if self.reader.reachable(types).into_iter().any(is_unchecked) { Overlap::Unchecked } else { Overlap::Checked }
    }
}

fn may_have(fields: &[Field], key: &str) -> bool {
    fields.iter().any(|field| field.flattened || field.names().any(|name| name == key))
}

/// Combines the overlaps of parts that must all be accepted.
fn all(parts: impl IntoIterator<Item = Overlap>) -> Overlap {
    let mut combined = Overlap::Checked;
    for part in parts {
        if part == Overlap::Never {
            return part;
        }
        combined = combined.max(part);
    }
    combined
}

/// The limits at which the search in recursive and very large types ends.
const DEPTH_MAX: u8 = 12;
const STEPS_MAX: usize = 10_000;

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn is_ambiguous(first: &Value, second: &Value) -> bool {
        let level = json!({"enum": {"tagging": "external", "variants": [{"name": "Low", "fields": "unit"}]}});
        let service = json!({"name": "Shop", "methods": [], "types": {"Level": level}});
        let service: ServiceDescription = serde_json::from_value(service).expect("a description");
        let variants = json!([{"name": "First", "fields": first}, {"name": "Second", "fields": second}]);
        let variants: Vec<Variant> = serde_json::from_value(variants).expect("variants");
        service.ambiguous_variants(&variants).is_some()
    }

    #[test]
    fn variants_are_ambiguous_if_only_a_format_or_an_opaque_type_separates_them() {
        let id = json!({"text": "Uuid"});
        let text = json!({"primitive": "string"});
        let number = json!({"primitive": "u8"});
        let any = json!({"opaque": {"name": "Value"}});
        let newtype = |ty: &Value| json!({"newtype": ty});
        let list = |ty: &Value| newtype(&json!({"list": ty}));
        let named = |name: &str, ty: &Value| json!({"named": [{"name": name, "type": ty}]});
        for (first, second, expected) in [
            (newtype(&id), newtype(&text), true),
            (newtype(&id), newtype(&json!({"named": "Level"})), true),
            (newtype(&json!({"optional": id})), newtype(&text), true),
            (list(&id), list(&text), true),
            (list(&id), newtype(&any), true),
            (newtype(&json!({"opaque": {"name": "Secret"}})), json!("unit"), true),
            (named("id", &id), named("id", &text), true),
            (named("id", &id), newtype(&json!({"map": [text, text]})), true),
            (json!({"named": [{"name": "key", "aliases": ["id"], "type": id}]}), named("id", &text), true),
            (list(&id), list(&number), false),
            (list(&any), list(&text), false),
            (newtype(&id), newtype(&number), false),
            (newtype(&id), newtype(&id), false),
            (newtype(&text), newtype(&id), false),
            (named("id", &id), named("name", &text), false),
            (json!({"tuple": [id, number]}), json!({"tuple": [text, text]}), false),
        ] {
            assert_eq!(is_ambiguous(&first, &second), expected, "{first} before {second}");
        }
    }
}
