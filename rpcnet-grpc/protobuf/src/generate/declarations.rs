//! Writes messages.

use prost_reflect::{FieldDescriptor, Kind};
use rpcnet_schema::{Field, Type, Variant};

use super::{
    Generator,
    fields::{Spelling, Usage},
    identity::{Sort, Subject},
    numbers::Numbers,
    text,
};
use crate::{
    descriptors::{declared_type, oneof_of},
    names,
    shape::{EnumShape, Shape, tensor_fields},
};

/// A field that a message should have.
pub(super) struct Part {
    /// The name in Rust, followed by its aliases.
    names: Vec<String>,
    pub(super) ty: Type,
    pub(super) usage: Usage,
    documentation: String,
}

impl Part {
    pub(super) fn new(name: &str, ty: &Type, usage: Usage) -> Self {
        Self { names: vec![name.to_owned()], ty: ty.clone(), usage, documentation: String::new() }
    }

    pub(super) fn of_field(field: &Field) -> Self {
        let usage = match field {
            Field { flattened: true, .. } => Usage::Plain,
            Field { distinguishes_null: true, .. } => Usage::DoubleOption,
            Field { optional: true, .. } | Field { omitted: true, .. } => Usage::Omissible,
            _ => Usage::Plain,
        };
        let names = [&field.name].into_iter().chain(&field.aliases).cloned().collect();
        Self { names, ty: field.ty.clone(), usage, documentation: field.documentation.clone() }
    }

    fn of_variant(shape: EnumShape<'_>, variant: &Variant) -> Self {
        let part = Self::new(&variant.name, &shape.data(variant), Usage::Variant);
        Self { documentation: variant.documentation.clone(), ..part }
    }
}

/// Returns the fields of a predecessor.
pub(super) fn fields_of(old: Option<&Kind>) -> Vec<FieldDescriptor> {
    old.and_then(Kind::as_message).into_iter().flat_map(|message| message.fields()).collect()
}

impl Generator<'_> {
    /// Declares the message for a type, and returns its name.
    pub(super) fn type_message(&mut self, ty: &Type, old: Option<Kind>) -> String {
        self.declare(&self.subject(ty, Sort::Message), old, |generator, name, old| {
            let comment = match generator.types.shape(ty) {
                Shape::Tensor(element) => {
                    format!("// `data` has the `{element}` elements, little-endian and row-major.\n")
                }
                _ => text::comment(generator.documentation(ty)),
            };
            let parts = generator.parts(ty, &fields_of(old.as_ref()));
            comment + &generator.message(name, &parts, old.as_ref())
        })
    }

    /// Declares a message with these fields, and returns its name.
    pub(super) fn plain_message(&mut self, subject: &Subject, parts: &[Part], old: Option<Kind>) -> String {
        self.declare(subject, old, |generator, name, old| generator.message(name, parts, old.as_ref()))
    }

    fn parts(&mut self, ty: &Type, old: &[FieldDescriptor]) -> Vec<Part> {
        match self.types.shape(ty) {
            Shape::Struct(fields) => fields.iter().map(Part::of_field).collect(),
            Shape::Tensor(_) => tensor_fields().iter().map(|(name, ty)| Part::new(name, ty, Usage::Plain)).collect(),
            Shape::Tuple(elements) => {
                let part = |(index, ty)| Part::new(&format!("item{index}"), ty, Usage::Plain);
                elements.iter().enumerate().map(part).collect()
            }
            Shape::Enum(shape) => {
                self.problems.extend(self.types.ambiguity(shape));
                let variants = listed_variants(shape, |name| names::find(old, FieldDescriptor::name, name).is_some());
                variants.into_iter().map(|variant| Part::of_variant(shape, variant)).collect()
            }
            Shape::List(..) | Shape::Map(..) => vec![Part::new("values", ty, Usage::Plain)],
            _ => vec![Part::new("value", ty, Usage::Plain)],
        }
    }

    fn message(&mut self, name: &str, parts: &[Part], old: Option<&Kind>) -> String {
        self.check_distinct(name, parts.iter().map(|part| part.names[0].as_str()));
        let mut numbers = Numbers::after(old);
        let mut removed = fields_of(old);
        let old_count = removed.len();
        let mut lines = Vec::new();
        let mut new_required = None;
        for part in parts {
            let before = part.names.iter().find_map(|name| names::find(&removed, FieldDescriptor::name, name));
            removed.retain(|field| Some(field) != before.as_ref());
            let field = before.as_ref().map_or_else(|| names::snake(&part.names[0]), |it| it.name().to_owned());
            let spelling = self.field_type(part, before.as_ref());
            if let Some(before) = before {
                self.check_change(&before, part, &spelling);
            } else if matches!(part.usage, Usage::Plain) {
                new_required = Some(field.clone());
            }
            let number = numbers.assign(&field);
            let comment = text::comment(&part.documentation) + &text::comment(&self.hint(&part.ty));
            lines.push((number, format!("{comment}{} {field} = {number};\n", spelling.text)));
        }
        if old_count > 0 && removed.len() == old_count && !parts.is_empty() {
            self.problems.push(format!(
                "all fields of `{name}` would be replaced, which breaks its clients: keep the old names, or replace \
                 the old fields by `reserved` statements in the file"
            ));
        } else if let (Some(lost), Some(gained)) = (removed.first(), new_required) {
            self.problems.push(format!(
                "`{name}` loses `{0}` and gains the required `{gained}`, which its clients leave at zero: for a \
                 rename, add `#[serde(alias = \"{0}\")]`; otherwise replace `{0}` by `reserved {1};` in the file",
                lost.name(),
                lost.number()
            ));
        }
        lines.sort();
        let mut fields: String = lines.into_iter().map(|(_, line)| line).collect();
        if parts.iter().any(|part| part.usage.is_in_oneof()) {
            fields = text::block(&format!("oneof {}", oneof_name(parts, old)), &fields);
        }
        text::block(&format!("message {name}"), &(numbers.reservations() + &fields))
    }

    fn check_change(&mut self, before: &FieldDescriptor, part: &Part, now: &Spelling) {
        let change = if oneof_of(before).is_some() != part.usage.is_in_oneof() {
            "move into or out of a oneof".to_owned()
        } else if !now.is_compatible {
            format!("change from `{}` to `{}`", declared_type(before), now.text)
        } else {
            return;
        };
        self.problems.push(format!(
            "`{}` would {change}, which breaks its clients: add a field or a method with another name, or replace the \
             field by `reserved {};` in the file",
            before.full_name(),
            before.number()
        ));
    }
}

/// Returns the variants that get a number. An alias keeps the one that it had as a variant.
pub(super) fn listed_variants<'a>(shape: EnumShape<'a>, has_number: impl Fn(&str) -> bool) -> Vec<&'a Variant> {
    let mut listed: Vec<&Variant> = Vec::new();
    for variant in shape.variants() {
        let is_distinct = || listed.iter().all(|other| names::key(&other.name) != names::key(&variant.name));
        if !shape.is_alias(variant) || (has_number(&variant.name) && is_distinct()) {
            listed.push(variant);
        }
    }
    listed
}

fn oneof_name(parts: &[Part], old: Option<&Kind>) -> String {
    let mut name = fields_of(old).iter().find_map(oneof_of).map_or("kind".to_owned(), |it| it.name().to_owned());
    while parts.iter().any(|part| names::key(&part.names[0]) == names::key(&name)) {
        name += "_oneof";
    }
    name
}
