//! Classifies Rust types, in the same way for binding and for generating.

use rpcnet_schema::{
    EnumRepresentation, Field, Fields, MethodDescription, OTHER_VARIANTS, Primitive, ServiceDescription, Type,
    TypeDefinition, Variant,
};

use crate::{names, typed_error};

pub(crate) const UNIT: Type = Type::Primitive(Primitive::Unit);
pub(crate) const STRING: Type = Type::Primitive(Primitive::Str);

/// The longest chain of different messages that is followed, which bounds the stack.
pub(crate) const CHAIN_MAX: usize = 150;

/// A type without its newtypes.
#[derive(Clone, Copy)]
pub(crate) enum Shape<'a> {
    Unit,
    Primitive(Primitive),
    Text,
    Binary,
    Json,
    Optional(&'a Type),
    /// A sequence, with its length if that is fixed.
    List(&'a Type, Option<usize>),
    Map(&'a Type, &'a Type),
    Tuple(&'a [Type]),
    Struct(&'a [Field]),
    Enum(EnumShape<'a>),
    Tensor(Primitive),
    Undescribed,
}

#[derive(Clone, Copy)]
pub(crate) struct EnumShape<'a> {
    pub(crate) name: &'a str,
    pub(crate) tagging: &'a EnumRepresentation,
    variants: &'a [Variant],
    aliases: &'a [String],
}

impl<'a> EnumShape<'a> {
    /// Returns the variants that have a name, including aliases.
    pub(crate) fn variants(self) -> impl Iterator<Item = &'a Variant> {
        let listed = self.variants.iter().filter(|variant| variant.name != OTHER_VARIANTS);
        let aliases = listed.clone().filter(move |variant| self.is_alias(variant));
        listed.filter(move |variant| !self.is_alias(variant)).chain(aliases)
    }

    pub(crate) fn is_alias(self, variant: &Variant) -> bool {
        self.aliases.contains(&variant.name)
    }

    pub(crate) fn is_open(self) -> bool {
        self.variants.iter().any(|variant| variant.name == OTHER_VARIANTS)
    }

    /// Returns whether each value is only a name.
    pub(crate) fn is_plain(self) -> bool {
        *self.tagging == EnumRepresentation::External && self.variants().all(|variant| variant.fields == Fields::Unit)
    }

    /// Returns the type of a variant's data.
    pub(crate) fn data(self, variant: &Variant) -> Type {
        match &variant.fields {
            Fields::Unit => UNIT,
            Fields::Newtype(ty) => ty.clone(),
            _ => Type::Named(variant_struct(self.name, variant)),
        }
    }
}

fn variant_struct(enumeration: &str, variant: &Variant) -> String {
    format!("{enumeration}.{}", variant.name)
}

/// The types of a service, with an additional struct for the fields of each variant.
pub(crate) struct Types(pub(crate) ServiceDescription);

impl Types {
    pub(crate) fn new(service: &ServiceDescription) -> Self {
        let mut all = service.clone();
        for (name, definition) in &service.types {
            let TypeDefinition::Enum { variants, .. } = definition else { continue };
            for variant in variants.iter().filter(|it| !matches!(it.fields, Fields::Unit | Fields::Newtype(_))) {
                all.types.insert(variant_struct(name, variant), TypeDefinition::Struct(variant.fields.clone()));
            }
        }
        Self(all)
    }

    pub(crate) fn shape<'a>(&'a self, ty: &'a Type) -> Shape<'a> {
        /// The reason of a newtype around `serde_json::Value`, which has the newtype's name.
        const ANY_JSON: &str = "it accepts any valid JSON value";
        match self.0.resolve(ty) {
            Type::Primitive(Primitive::Unit) => Shape::Unit,
            Type::Primitive(primitive) => Shape::Primitive(*primitive),
            Type::Text(_) => Shape::Text,
            Type::Binary => Shape::Binary,
            Type::Optional(inner) => Shape::Optional(inner),
            Type::List(item) | Type::Set(item) => Shape::List(item, None),
            Type::Array(item, length) => Shape::List(item, Some(*length)),
            Type::Map(key, value) => Shape::Map(key, value),
            Type::Tuple(parts) => Shape::Tuple(parts),
            Type::TensorOf(element) => Shape::Tensor(*element),
            Type::Named(name) => self.named(name),
            ty @ Type::Opaque { reason, .. } if ty.is_any_value() || reason == ANY_JSON => Shape::Json,
            _ => Shape::Undescribed,
        }
    }

    fn named<'a>(&'a self, name: &'a str) -> Shape<'a> {
        match self.0.types.get(name).filter(|definition| !definition.is_opaque()) {
            Some(TypeDefinition::Struct(Fields::Unit)) => Shape::Unit,
            Some(TypeDefinition::Struct(Fields::Tuple(parts))) => Shape::Tuple(parts),
            Some(TypeDefinition::Struct(Fields::Named(fields))) => Shape::Struct(fields),
            Some(TypeDefinition::Enum { tagging, variants }) => {
                let aliases = self.0.type_details.get(name).map_or(&[][..], |details| &details.variant_aliases);
                Shape::Enum(EnumShape { name, tagging, variants, aliases })
            }
            _ => Shape::Undescribed,
        }
    }

    /// Returns whether a type is `Bytes`, `Vec<u8>` or `[u8; N]`.
    pub(crate) fn is_bytes(&self, ty: &Type) -> bool {
        match self.0.resolve(ty) {
            Type::List(item) | Type::Array(item, _) => **item == Type::Primitive(Primitive::U8),
            ty => *ty == Type::Binary,
        }
    }

    /// Returns the values of an enum with `serde_repr`, or nothing for other types.
    pub(crate) fn integer_values<'a>(&'a self, ty: &'a Type) -> &'a [i64] {
        let mut values = self.0.layers(ty).filter_map(|layer| self.0.details(layer)).map(|details| &*details.values);
        values.find(|values| !values.is_empty()).unwrap_or_default()
    }

    /// Returns whether a struct has a field, or an enum a variant, with this Protobuf name.
    pub(crate) fn has_part(&self, ty: &Type, name: &str) -> bool {
        let is_namesake = |own: &String| names::key(own) == names::key(name);
        match self.shape(ty) {
            Shape::Struct(fields) => fields.iter().flat_map(Field::names).any(is_namesake),
            Shape::Enum(shape) => shape.variants().any(|variant| is_namesake(&variant.name)),
            _ => false,
        }
    }

    /// Returns the keys that always belong to a field in the map of its struct.
    pub(crate) fn keys(&self, field: &Field) -> Vec<String> {
        match self.shape(field.ty.without_options()) {
            _ if !field.flattened => field.names().cloned().collect(),
            Shape::Struct(fields) => fields.iter().filter(|it| !it.flattened).flat_map(Field::names).cloned().collect(),
            Shape::Tensor(_) => ["dtype", "shape", "data"].map(str::to_owned).into(),
            Shape::Enum(shape) => match shape.tagging {
                EnumRepresentation::External => shape.variants().map(|variant| variant.name.clone()).collect(),
                EnumRepresentation::Internal(tag) => vec![tag.clone()],
                EnumRepresentation::Adjacent(tag, content) => vec![tag.clone(), content.clone()],
                _ => Vec::new(),
            },
            _ => Vec::new(),
        }
    }

    /// Returns whether an error has more data than the code and the message of a status.
    pub(crate) fn has_detail(&self, error: &Type) -> bool {
        match self.shape(error) {
            Shape::Unit | Shape::Text | Shape::Primitive(Primitive::Str) => false,
            Shape::Enum(shape) => shape.variants().next().is_some(),
            Shape::Struct(fields) => {
                let own: Vec<_> = fields.iter().map(|field| field.name.as_str()).collect();
                !matches!(
                    own[..],
                    [typed_error::CODE, typed_error::MESSAGE] | [typed_error::MESSAGE, typed_error::CODE]
                )
            }
            _ => true,
        }
    }

    /// Says how to describe a type whose shape is [`Shape::Undescribed`].
    pub(crate) fn advice(&self, ty: &Type) -> String {
        let ty = self.0.resolve(ty);
        let mut only = ServiceDescription::new(&self.0.name, "");
        only.methods.push(MethodDescription::new("", Vec::new(), ty.clone(), UNIT));
        only.types.extend(self.0.definition(ty).map(|definition| (ty.to_string(), definition.clone())));
        only.warnings().pop().unwrap_or_else(|| format!("`{ty}` is not defined: describe the service again"))
    }

    /// Returns the problem of an untagged enum whose variants only Rust can tell apart.
    pub(crate) fn ambiguity(&self, shape: EnumShape<'_>) -> Option<String> {
        if *shape.tagging != EnumRepresentation::Untagged {
            return None;
        }
        let (first, second) = self.0.ambiguous_variants(shape.variants)?;
        Some(format!(
            "only Rust can tell the untagged variants `{}` and `{}` of `{}` apart: give the enum a tag",
            first.name, second.name, shape.name
        ))
    }
}

/// Returns the fields of a tensor's message. The type of its elements is not sent.
pub(crate) fn tensor_fields() -> [(&'static str, Type); 2] {
    [("shape", Type::List(Box::new(Type::Primitive(Primitive::U64)))), ("data", Type::Binary)]
}

/// Returns the smallest and the largest value of an integer type. The largest `u128` is not exact.
pub(crate) fn integer_range(primitive: Primitive) -> Option<(i128, i128)> {
    let (is_signed, bits) = primitive.integer()?;
    let unused = i128::BITS - bits;
    let unsigned_max = i128::try_from(u128::MAX >> unused).unwrap_or(i128::MAX);
    Some(if is_signed { (i128::MIN >> unused, i128::MAX >> unused) } else { (0, unsigned_max) })
}
