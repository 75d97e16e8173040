//! Binds one field to a type.

use prost_reflect::{FieldDescriptor, Kind, MessageDescriptor};
use rpcnet_schema::{Primitive, Type};

use super::{Binder, Direction, messages::Scope};
use crate::{
    descriptors::{TIMESTAMP, declared_type},
    msgpack::Container,
    plan::{Codec, Field, Integer, Label, Node},
    shape::{Shape, integer_range},
    wire::IntegerType,
};

impl Binder<'_> {
    /// Binds a field with its label: `repeated` to a collection, and `optional` to an `Option`.
    pub(super) fn field(&mut self, scope: &mut Scope, field: &FieldDescriptor, ty: &Type) -> Node {
        let is_repeated = field.is_list() || field.is_map();
        match (self.types.shape(ty), field.kind()) {
            (Shape::List(item, length), _) if is_repeated => {
                Node::Repeated(self.element(scope, field, item), Container::Array, length)
            }
            (Shape::Map(key, value), Kind::Message(entry)) if is_repeated && is_entry(&entry) => {
                let entry = self.add(&entry, &ty.to_string(), |binder, scope| binder.entry(scope, [key, value]));
                Node::Repeated(scope.take(field, Codec::Message(entry)), Container::Map, None)
            }
            _ if is_repeated => {
                self.report_type(field, ty);
                scope.skip(field)
            }
            (Shape::Optional(inner), _) => self.optional(scope, field, inner),
            _ => Node::Single(self.element(scope, field, ty)),
        }
    }

    fn optional(&mut self, scope: &mut Scope, field: &FieldDescriptor, inner: &Type) -> Node {
        let plan = self.element(scope, field, inner);
        let has_unspecified = matches!(&plan.codec, Codec::Enum(values) if values.name(0).is_none());
        if plan.label != Label::Explicit && !has_unspecified {
            self.report(format!(
                "`{}` cannot represent the `None` of `Option<{inner}>`: declare it `optional`, or use `{inner}`",
                field.full_name()
            ));
        }
        Node::Optional(Box::new(Node::Single(plan)))
    }

    fn entry(&mut self, scope: &mut Scope, [key, value]: [&Type; 2]) -> Node {
        let (Some(key_field), Some(value_field)) = (scope.find("key"), scope.find("value")) else {
            self.report(format!("a map needs both fields of `{}`: remove the exclusion", scope.message.full_name()));
            return Node::Unit;
        };
        Node::Entry(Box::new([self.element(scope, &key_field, key), self.element(scope, &value_field, value)]))
    }

    /// Binds each value of a field to a type, regardless of its label.
    pub(super) fn element(&mut self, scope: &mut Scope, field: &FieldDescriptor, ty: &Type) -> Field {
        if field.is_group() {
            self.report(format!("the group `{}` cannot be bound: make it a message, or exclude it", field.full_name()));
        }
        let codec = self.codec(&field.kind(), ty).unwrap_or_else(|| {
            self.report_type(field, ty);
            Codec::Bool
        });
        scope.take(field, codec)
    }

    fn codec(&mut self, kind: &Kind, ty: &Type) -> Option<Codec> {
        let types = self.types;
        Some(match (kind, types.shape(ty)) {
            (_, Shape::Undescribed) => return None,
            (Kind::Message(message), shape) if self.may_stand_for(message, ty, shape) => {
                Codec::Message(self.message(message, ty))
            }
            (Kind::Enum(values), Shape::Enum(shape)) if shape.is_plain() => self.enumeration(values, shape),
            (Kind::Bool, Shape::Primitive(Primitive::Bool)) => Codec::Bool,
            (Kind::Float, Shape::Primitive(Primitive::F32)) => Codec::Float,
            (Kind::Double, Shape::Primitive(Primitive::F64)) => Codec::Double,
            (Kind::String, Shape::Text) if types.0.resolve(ty).is_text_or_number() => Codec::Decimal,
            (Kind::String, Shape::Text | Shape::Primitive(Primitive::Str)) => Codec::String,
            (Kind::String, Shape::Primitive(Primitive::Char)) => Codec::Char,
            (Kind::String, Shape::Primitive(Primitive::I128)) => Codec::I128,
            (Kind::String, Shape::Primitive(Primitive::U128)) => Codec::U128,
            (Kind::String, Shape::Json) => Codec::JsonText,
            (Kind::Bytes, Shape::List(_, Some(length))) if types.is_bytes(ty) => Codec::ByteArray(length),
            (Kind::Bytes, _) if types.is_bytes(ty) => Codec::Bytes,
            (_, Shape::Primitive(primitive)) => {
                if let Kind::Enum(values) = kind {
                    self.check_integer_enum(values, ty);
                    if self.direction == Direction::Request {
                        self.integer_enums.insert(values.full_name().to_owned());
                    }
                }
                Codec::Integer(integer(IntegerType::of(kind)?, primitive)?)
            }
            _ => return None,
        })
    }

    /// Returns `false` for a scalar and a message with several fields, whose mismatch should name the outer field.
    fn may_stand_for(&self, message: &MessageDescriptor, ty: &Type, shape: Shape<'_>) -> bool {
        let is_simple = matches!(shape, Shape::Primitive(_) | Shape::Text | Shape::Binary | Shape::List(..));
        !is_simple || self.time(message, ty).is_some() || self.scope(message).unbound.len() == 1
    }

    fn report_type(&mut self, field: &FieldDescriptor, ty: &Type) {
        let name = field.full_name();
        self.report(match self.types.shape(ty) {
            Shape::Undescribed => format!("`{name}` cannot be bound: {}", self.types.advice(ty)),
            _ => format!("`{name}` is `{}`, but Rust has `{ty}`: use `{}`", declared_type(field), rust_type(field)),
        });
    }
}

fn is_entry(message: &MessageDescriptor) -> bool {
    let is_single = |name| message.get_field_by_name(name).is_some_and(|field| !field.is_list() && !field.is_map());
    is_single("key") && is_single("value")
}

fn integer(ty: IntegerType, primitive: Primitive) -> Option<Integer> {
    let (rust_min, rust_max) = integer_range(primitive)?;
    let (min, max) = ty.range();
    Some(Integer { ty, min: min.max(rust_min).try_into().ok()?, max: max.min(rust_max).try_into().ok()? })
}

/// Returns the usual Rust type for a field.
fn rust_type(field: &FieldDescriptor) -> String {
    let kind = field.kind();
    let element = match &kind {
        Kind::Message(entry) if field.is_map() => {
            let [key, value] = [entry.map_entry_key_field(), entry.map_entry_value_field()];
            return format!("HashMap<{}, {}>", rust_type(&key), rust_type(&value));
        }
        Kind::Message(message) if message.full_name() == TIMESTAMP => "SystemTime",
        Kind::Message(message) => message.name(),
        Kind::Enum(values) => values.name(),
        Kind::Bool => "bool",
        Kind::Float => "f32",
        Kind::Double => "f64",
        Kind::Int32 | Kind::Sint32 | Kind::Sfixed32 => "i32",
        Kind::Int64 | Kind::Sint64 | Kind::Sfixed64 => "i64",
        Kind::Uint32 | Kind::Fixed32 => "u32",
        Kind::Uint64 | Kind::Fixed64 => "u64",
        Kind::String => "String",
        Kind::Bytes => "Bytes",
    };
    if field.is_list() { format!("Vec<{element}>") } else { element.to_owned() }
}
