//! Chooses the label and the type of a field. Keeps the previous ones if they can still carry the values.

use prost_reflect::{FieldDescriptor, Kind};
use rpcnet_schema::{Field, Native, Primitive, Type};

use super::{
    Generator,
    declarations::{Part, fields_of},
    identity::{Sort, Subject, type_name},
};
use crate::{
    descriptors::{EMPTY, TIMESTAMP, kind_name},
    shape::{Shape, integer_range},
    wire::IntegerType,
};

/// The demands on a field, beyond its type.
pub(super) enum Usage {
    Plain,
    /// An unset field must differ from zero, because serde has a default.
    Omissible,
    /// An unset field must differ from `None`.
    DoubleOption,
    /// The key or the value of an entry, which has no label.
    Element,
    Variant,
    /// The variant with the arguments before a stream.
    Arguments(Subject, Vec<Field>),
}

impl Usage {
    pub(super) fn is_in_oneof(&self) -> bool {
        matches!(self, Self::Variant | Self::Arguments(..))
    }
}

/// The text before the name of a field.
pub(super) struct Spelling {
    pub(super) text: String,
    /// Whether clients of the previous file understand the field.
    pub(super) is_compatible: bool,
    is_message: bool,
}

impl Spelling {
    fn labeled(self, label: &str) -> Self {
        Self { text: format!("{label} {}", self.text), ..self }
    }

    /// Adds a condition for the previous field.
    fn requiring(self, old: Option<&FieldDescriptor>, condition: impl FnOnce(&FieldDescriptor) -> bool) -> Self {
        Self { is_compatible: self.is_compatible && old.is_none_or(condition), ..self }
    }
}

fn is_single(field: &FieldDescriptor) -> bool {
    !field.is_list() && !field.is_map()
}

impl Generator<'_> {
    pub(super) fn field_type(&mut self, part: &Part, old: Option<&FieldDescriptor>) -> Spelling {
        let Part { ty, usage, .. } = part;
        let old_kind = old.map(FieldDescriptor::kind);
        let is_omissible = matches!(usage, Usage::Omissible | Usage::DoubleOption);
        let has_presence = old.map_or(is_omissible, FieldDescriptor::supports_presence);
        let was_wrapped = matches!(&fields_of(old_kind.as_ref())[..], [only] if only.name() == "values");
        let is_wrapped = has_presence && (old.is_none() || was_wrapped);
        let single = match (usage, self.types.shape(ty)) {
            (Usage::Arguments(subject, arguments), _) => {
                let parts: Vec<_> = arguments.iter().map(Part::of_field).collect();
                let name = self.plain_message(subject, &parts, old_kind.clone());
                self.declared(&name, Sort::Message, old_kind.as_ref())
            }
            (Usage::Element | Usage::Variant, _) => self.element(ty, old_kind),
            (Usage::DoubleOption, Shape::Optional(_)) if old_kind.as_ref().is_none_or(is_option_wrapper) => {
                self.element(ty, old_kind)
            }
            (_, Shape::Optional(inner)) => {
                self.with_presence(inner, old_kind).requiring(old, FieldDescriptor::supports_presence)
            }
            (_, Shape::List(item, _)) if !is_wrapped && !self.types.is_bytes(ty) => {
                return self.element(item, old_kind).labeled("repeated").requiring(old, FieldDescriptor::is_list);
            }
            (_, Shape::Map(key, value)) if !is_wrapped => return self.map(ty, key, value, old),
            _ if has_presence => self.with_presence(ty, old_kind),
            _ => self.element(ty, old_kind),
        };
        single.requiring(old, is_single)
    }

    fn with_presence(&mut self, ty: &Type, old: Option<Kind>) -> Spelling {
        let element = self.element(ty, old);
        if element.is_message { element } else { element.labeled("optional") }
    }

    fn map(&mut self, ty: &Type, key: &Type, value: &Type, old: Option<&FieldDescriptor>) -> Spelling {
        let old_entry = old.map(FieldDescriptor::kind);
        let is_valid_key = match self.types.shape(key) {
            Shape::Primitive(primitive) => !matches!(primitive, Primitive::F32 | Primitive::F64),
            shape => matches!(shape, Shape::Text),
        };
        if !is_valid_key {
            let name = format!("{}{}Pair", type_name(key), type_name(value));
            let subject = Subject::message(format!("entry of {}", self.subject(ty, Sort::Message).key), name);
            let parts = [Part::new("key", key, Usage::Element), Part::new("value", value, Usage::Element)];
            let name = self.plain_message(&subject, &parts, old_entry.clone());
            let entry = self.declared(&name, Sort::Message, old_entry.as_ref());
            return entry.labeled("repeated").requiring(old, FieldDescriptor::is_list);
        }
        let old_entry = old_entry.as_ref().and_then(Kind::as_message).filter(|entry| entry.is_map_entry());
        let key = self.element(key, old_entry.map(|entry| entry.map_entry_key_field().kind()));
        let value = self.element(value, old_entry.map(|entry| entry.map_entry_value_field().kind()));
        let text = format!("map<{}, {}>", key.text, value.text);
        let map = Spelling { text, is_compatible: key.is_compatible && value.is_compatible, is_message: false };
        map.requiring(old, FieldDescriptor::is_map)
    }

    /// Spells a type that has no label. Collections and options get a message around them.
    fn element(&mut self, ty: &Type, old: Option<Kind>) -> Spelling {
        let types = self.types;
        let old = old.as_ref();
        match types.shape(ty) {
            _ if types.is_bytes(ty) => scalar("bytes", old),
            _ if types.0.native(types.0.resolve(ty)) == Some(Native::SystemTime) => {
                self.well_known(TIMESTAMP, "timestamp", old)
            }
            Shape::Unit => self.well_known(EMPTY, "empty", old),
            Shape::Text | Shape::Json => scalar("string", old),
            Shape::Primitive(primitive) => match old.filter(|old| has_room(old, primitive)) {
                Some(old) => scalar(&kind_name(old), None),
                None => scalar(scalar_name(primitive), old),
            },
            Shape::Undescribed => {
                self.problems.push(types.advice(ty));
                scalar("bytes", None)
            }
            Shape::Enum(shape) if shape.is_plain() && old.and_then(Kind::as_message).is_none() => {
                let name = self.enumeration(ty, shape, old.cloned());
                self.declared(&name, Sort::Enum, old)
            }
            // Tensors of all element types have the same fields, so only the name shows a change.
            Shape::Tensor(_) if old.is_some_and(|old| !kind_name(old).contains(&type_name(types.0.resolve(ty)))) => {
                Spelling { text: self.type_message(ty, None), is_compatible: false, is_message: true }
            }
            _ => {
                let name = self.type_message(ty, old.cloned());
                self.declared(&name, Sort::Message, old)
            }
        }
    }

    fn declared(&self, name: &str, sort: Sort, old: Option<&Kind>) -> Spelling {
        // A map `log` declares the nested message `LogEntry`, which hides a type with this name.
        let text = if name.ends_with("Entry") { format!(".{}.{name}", self.package) } else { name.to_owned() };
        let is_compatible = old.is_none_or(|old| self.sort_of(old) == Some(sort));
        Spelling { text, is_compatible, is_message: sort == Sort::Message }
    }

    fn well_known(&mut self, name: &str, file: &'static str, old: Option<&Kind>) -> Spelling {
        self.imports.insert(file);
        let root = if self.package.split('.').any(|part| part == "google") { "." } else { "" };
        Spelling { text: format!("{root}{name}"), is_message: true, ..scalar(name, old) }
    }

    /// Returns a sentence about the valid values of a field, if its Protobuf type does not show them.
    pub(super) fn hint(&self, ty: &Type) -> String {
        let ty = ty.without_options();
        match (self.types.shape(ty), self.types.integer_values(ty)) {
            (_, values @ [_, ..]) => format!("One of {values:?}."),
            (Shape::Json, _) => "JSON text.".to_owned(),
            (Shape::List(_, Some(length)), _) => format!("The length is {length}."),
            (Shape::Text | Shape::Primitive(Primitive::Char | Primitive::I128 | Primitive::U128), _) => {
                format!("`{}` as text.", self.types.0.resolve(ty))
            }
            _ => String::new(),
        }
    }
}

fn is_option_wrapper(old: &Kind) -> bool {
    old.as_message().is_some_and(|message| message.name().starts_with("Optional") && message.fields().len() == 1)
}

fn scalar(name: &str, old: Option<&Kind>) -> Spelling {
    Spelling { text: name.to_owned(), is_compatible: old.is_none_or(|old| kind_name(old) == name), is_message: false }
}

/// Returns whether both types are integers, and the Protobuf type has all values of the Rust type.
fn has_room(old: &Kind, primitive: Primitive) -> bool {
    let (Some(ty), Some((rust_min, rust_max))) = (IntegerType::of(old), integer_range(primitive)) else { return false };
    let (min, max) = ty.range();
    old.as_enum().is_none() && min <= rust_min && rust_max <= max
}

fn scalar_name(primitive: Primitive) -> &'static str {
    match primitive {
        Primitive::Bool => "bool",
        Primitive::I8 | Primitive::I16 | Primitive::I32 => "int32",
        Primitive::U8 | Primitive::U16 | Primitive::U32 => "uint32",
        Primitive::I64 => "int64",
        Primitive::U64 => "uint64",
        Primitive::F32 => "float",
        Primitive::F64 => "double",
        _ => "string",
    }
}
