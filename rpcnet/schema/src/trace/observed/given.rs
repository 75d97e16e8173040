//! Creates values from a description, to be decoded as the described type.

use std::collections::BTreeMap;

use bytes::Bytes;
use serde::{Serialize, Serializer};

use super::{Types, place::Step};
use crate::{EnumRepresentation, Fields, Primitive, Type, TypeDefinition, texts, trace::sample::TEXTS};

/// A value to be encoded.
#[derive(Clone, Serialize)]
#[serde(untagged)]
#[allow(missing_docs, reason = "each variant is named after its kind of value")]
pub enum Given {
    Null,
    Bool(bool),
    Number(i64),
    Text(String),
    Binary(Bytes),
    List(Vec<Given>),
    Map(#[serde(serialize_with = "as_map")] Vec<(Given, Given)>),
}

fn as_map<S: Serializer>(entries: &[(Given, Given)], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_map(entries.iter().map(|(key, value)| (key, value)))
}

impl Given {
    pub(super) fn text(text: &str) -> Self {
        Self::Text(text.to_owned())
    }

    /// Creates a tensor with one dimension.
    fn tensor(element: Primitive, length: u8) -> Self {
        Self::Map(vec![
            (Self::text("dtype"), Self::Text(element.to_string())),
            (Self::text("shape"), Self::List(vec![Self::Number(length.into())])),
            (Self::text("values"), Self::List(vec![Self::Number(1); length.into()])),
        ])
    }

    /// Returns the entries that the value adds to its parent within `flatten` or `tag`.
    pub(super) fn into_entries(self) -> Vec<(Self, Self)> {
        match self {
            Self::Map(entries) => entries,
            variant @ Self::Text(_) => vec![(variant, Self::Null)],
            _ => Vec::new(),
        }
    }

    /// Makes this value the data of a variant.
    pub(super) fn tagged(self, tagging: &EnumRepresentation, variant: &str, fields: &Fields) -> Self {
        let variant = Self::text(variant);
        let is_unit = *fields == Fields::Unit;
        let (tag, others) = match tagging {
            EnumRepresentation::Untagged => return self,
            EnumRepresentation::External if is_unit => return variant,
            EnumRepresentation::External => return Self::Map(vec![(variant, self)]),
            EnumRepresentation::Internal(tag) => (tag, self.into_entries()),
            EnumRepresentation::Adjacent(tag, _) if is_unit => (tag, Vec::new()),
            EnumRepresentation::Adjacent(tag, content) => (tag, vec![(Self::text(content), self)]),
        };
        Self::Map([(Self::text(tag), variant)].into_iter().chain(others).collect())
    }
}

/// Selects one of several values of a type.
#[derive(Clone, Copy, PartialEq)]
pub(super) struct Style {
    /// The value of numbers. It also selects texts and variants.
    number: u8,
    /// The number of nested structs and enums in which options, lists, maps and optional fields have a value.
    depth: u8,
}

impl Style {
    pub(super) const EMPTY: Self = Self { number: 0, depth: 0 };
    /// The value that a type most likely accepts.
    pub(super) const LEAST: Self = Self { number: 1, depth: 0 };
    pub(super) const FILLED: Self = Self { number: 1, depth: 1 };
    /// Differs from `FILLED` in as many types as possible.
    pub(super) const OTHER: Self = Self { number: 2, depth: 2 };
}

/// The values to use for some fields, keyed by index. `None` leaves out a field with a name.
pub(super) type Replacements = BTreeMap<usize, Option<Given>>;

/// Creates values. Its methods return `None` if a value would be infinite or too large.
pub(super) struct Builder<'a> {
    types: &'a Types,
    /// Selects other texts and variants, for types that validate their values. Less than [`ATTEMPTS`].
    attempt: usize,
    /// The structs and enums whose values are being created.
    open: Vec<&'a str>,
    /// The number of values that can still be created.
    budget: usize,
}

impl<'a> Builder<'a> {
    pub(super) fn new(types: &'a Types, attempt: usize) -> Self {
        Self { types, attempt, open: Vec::new(), budget: VALUES_MAX }
    }

    pub(super) fn value(&mut self, ty: &'a Type, style: Style) -> Option<Given> {
        self.budget = self.budget.checked_sub(1)?;
        let mut item = |ty| if style.depth > 0 { self.value(ty, style) } else { None };
        Some(match ty {
            Type::Optional(value) => item(value).unwrap_or(Given::Null),
            Type::List(ty) | Type::Set(ty) => Given::List(item(ty).into_iter().collect()),
            Type::Map(key, value) => {
                Given::Map(item(value).and_then(|value| self.entry(key, value)).into_iter().collect())
            }
            Type::Array(ty, length) => Given::List((0..*length).map(|_| self.value(ty, style)).collect::<Option<_>>()?),
            Type::Tuple(types) => self.elements(types, style, Replacements::new())?,
            Type::Named(name) => self.named(name, style)?,
            Type::TensorOf(element) => Given::tensor(*element, style.number),
            Type::Binary => Given::Binary(vec![1; style.number.into()].into()),
            Type::Primitive(Primitive::Unit) => Given::Null,
            Type::Primitive(Primitive::Bool) => Given::Bool(style.number == 1),
            Type::Primitive(Primitive::Char) => Given::Text(style.number.to_string()),
            Type::Primitive(Primitive::Str) | Type::Text(_) => self.text(ty, style),
            Type::Primitive(_) => Given::Number(style.number.into()),
            Type::Opaque { .. } => match self.attempt % 5 {
                0 => Given::Number(style.number.into()),
                1 => Given::Null,
                2 => Given::Map(Vec::new()),
                3 => Given::List(Vec::new()),
                _ => self.text(ty, style),
            },
        })
    }

    fn text(&self, ty: &Type, style: Style) -> Given {
        let guess = ["sample1", "a1@example.com"].iter().chain(TEXTS).nth(self.attempt);
        let text = texts::sample(ty).or(guess.copied()).unwrap_or_default();
        Given::Text(if style.number == 0 { String::new() } else { text.replace('1', &style.number.to_string()) })
    }

    fn entry(&mut self, key: &'a Type, value: Given) -> Option<(Given, Given)> {
        // A JSON Schema describes keys of type `bool` as text.
        let is_bool = *key == Type::Primitive(Primitive::Str) && self.attempt == ATTEMPTS - 1;
        Some((if is_bool { Given::Bool(true) } else { self.value(key, Style::LEAST)? }, value))
    }

    fn named(&mut self, name: &'a str, style: Style) -> Option<Given> {
        if self.open.contains(&name) || self.open.len() == DEPTH_MAX {
            return None;
        }
        if let values @ [_, ..] = self.types.details.get(name).map_or(&[][..], |details| &details.values) {
            return Some(Given::Number(values[usize::from(style.number) % values.len()]));
        }
        let definition = self.types.get(name)?;
        let inner = Style { depth: style.depth.saturating_sub(1), ..style };
        self.open.push(name);
        let value = match definition {
            TypeDefinition::Struct(Fields::Newtype(ty)) => self.value(ty, style),
            TypeDefinition::Struct(fields) => self.data(fields, inner, Replacements::new()),
            TypeDefinition::Enum { tagging, variants } => {
                let first = self.attempt + usize::from(style.number / 2);
                let mut variants = variants.iter().cycle().skip(first).take(variants.len());
                variants.find_map(|one| {
                    Some(self.data(&one.fields, inner, Replacements::new())?.tagged(tagging, &one.name, &one.fields))
                })
            }
        };
        self.open.pop();
        value
    }

    /// Creates the data of a struct or variant.
    pub(super) fn data(&mut self, fields: &'a Fields, style: Style, mut replaced: Replacements) -> Option<Given> {
        let fields = match fields {
            Fields::Unit => return Some(Given::Null),
            Fields::Opaque => &[][..],
            Fields::Newtype(ty) => return replaced.remove(&0).unwrap_or_else(|| self.value(ty, style)),
            Fields::Tuple(types) => return self.elements(types, style, replaced),
            Fields::Named(fields) => fields,
        };
        let mut entries = Vec::new();
        for (index, field) in fields.iter().enumerate() {
            let value = match replaced.remove(&index) {
                Some(value) => value,
                None if field.optional && style.depth == 0 => None,
                None => Some(self.value(&field.ty, style)?),
            };
            match value {
                Some(value) if field.flattened => entries.extend(value.into_entries()),
                value => entries.extend(value.map(|value| (Given::text(&field.name), value))),
            }
        }
        Some(Given::Map(entries))
    }

    fn elements(&mut self, types: &'a [Type], style: Style, mut replaced: Replacements) -> Option<Given> {
        let element = |(index, ty)| match replaced.remove(&index) {
            Some(value) => value,
            None => self.value(ty, style),
        };
        types.iter().enumerate().map(element).collect::<Option<_>>().map(Given::List)
    }

    /// Creates a value of `ty` that contains `inner` at the end of `path`.
    pub(super) fn around(&mut self, ty: &'a Type, path: &[Step], inner: Given) -> Option<Given> {
        let Some((step, rest)) = path.split_first() else { return Some(inner) };
        let part = self.around(step.apply(ty, self.types)?, rest, inner)?;
        match ty.without_options() {
            Type::Named(name) => match self.types.get(name)? {
                TypeDefinition::Struct(fields) => self.data(fields, Style::LEAST, [(step.part, Some(part))].into()),
                TypeDefinition::Enum { tagging, variants } => {
                    let variant = variants.get(step.variant)?;
                    let data = self.data(&variant.fields, Style::LEAST, [(step.part, Some(part))].into())?;
                    Some(data.tagged(tagging, &variant.name, &variant.fields))
                }
            },
            Type::Tuple(types) => self.elements(types, Style::LEAST, [(step.part, Some(part))].into()),
            Type::Map(_, value) if step.part == 0 => Some(Given::Map(vec![(part, self.value(value, Style::LEAST)?)])),
            Type::Map(key, _) => Some(Given::Map(vec![self.entry(key, part)?])),
            Type::Array(_, length) => (*length <= VALUES_MAX).then(|| Given::List(vec![part; *length])),
            _ => Some(Given::List(vec![part])),
        }
    }
}

/// The number of different choices of texts and variants.
pub(super) const ATTEMPTS: usize = TEXTS.len() + 3;

/// The maximum number of values that a builder creates.
const VALUES_MAX: usize = 10_000;

/// The maximum nesting depth of structs and enums in a value.
pub(super) const DEPTH_MAX: usize = 32;
