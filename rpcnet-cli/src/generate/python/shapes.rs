//! The properties of types that decide how Python represents them.

use std::sync::LazyLock;

use rpcnet_schema::{
    EnumRepresentation, Field, Fields, OTHER_VARIANTS, Primitive, ServiceDescription, Type, TypeDefinition, Variant,
};

/// The named types of a module.
pub(super) struct Shapes<'a>(pub(super) &'a ServiceDescription);

impl<'a> Shapes<'a> {
    /// Returns whether `None` is a value of the type in Python.
    pub(super) fn is_nullable(&self, ty: &Type) -> bool {
        self.0.is_opaque(ty) || self.0.is_unit(ty) || matches!(self.0.resolve(ty), Type::Optional(_))
    }

    /// Returns whether a `dict` or a `set` keeps all values of the type apart.
    pub(super) fn is_hashable(&self, ty: &Type) -> bool {
        self.is_hashable_within(ty, KEY_DEPTH_MAX)
    }

    fn is_hashable_within(&self, ty: &Type, depth: u8) -> bool {
        let is_hashable = |ty| depth > 0 && self.is_hashable_within(ty, depth - 1);
        match (self.0.resolve(ty), self.0.resolved_definition(ty)) {
            (Type::Tuple(parts), _) | (_, Some(TypeDefinition::Struct(Fields::Tuple(parts)))) => {
                parts.iter().all(is_hashable)
            }
            (Type::Optional(inner), _) => is_hashable(inner),
            (Type::Named(name), _) => self.is_plain_enum(name),
            (Type::Primitive(primitive), _) => !matches!(primitive, Primitive::F32 | Primitive::F64),
            (ty, _) => is_binary(ty) || matches!(ty, Type::Text(_)),
        }
    }

    fn variants(&self, name: &str) -> &'a [Variant] {
        if let Some(TypeDefinition::Enum { variants, .. }) = self.0.types.get(name) { variants } else { &[] }
    }

    /// Returns whether a type is an enum without data, which becomes an `enum.Enum`.
    pub(super) fn is_plain_enum(&self, name: &str) -> bool {
        let variants = self.variants(name);
        listed(variants).next().is_some() && variants.iter().all(|variant| variant.fields == Fields::Unit)
    }

    /// Returns whether a type is an enum that accepts unknown names.
    pub(super) fn is_open(&self, name: &str) -> bool {
        self.variants(name).iter().any(|variant| variant.name == OTHER_VARIANTS)
    }

    /// Returns the keys that a flattened value takes from its parent, or `None` if it sees all remaining entries.
    pub(super) fn claims(&self, ty: &'a Type) -> Option<Vec<&'a String>> {
        static TENSOR_KEYS: LazyLock<[String; 3]> = LazyLock::new(|| ["dtype", "shape", "data"].map(String::from));
        let ty = self.0.resolve(if let Type::Optional(inner) = ty { inner } else { ty });
        if let Type::TensorOf(_) = ty {
            return Some(TENSOR_KEYS.iter().collect());
        }
        match self.0.definition(ty)? {
            TypeDefinition::Struct(Fields::Named(fields)) if fields.iter().all(|field| !field.flattened) => {
                Some(fields.iter().flat_map(Field::names).collect())
            }
            TypeDefinition::Enum { tagging: EnumRepresentation::External, variants } => {
                Some(listed(variants).flat_map(|variant| variant.written_as.iter().chain([&variant.name])).collect())
            }
            TypeDefinition::Enum { tagging: EnumRepresentation::Adjacent(tag, content), .. } => {
                Some(vec![tag, content])
            }
            _ => None,
        }
    }
}

pub(super) fn is_binary(ty: &Type) -> bool {
    *ty == Type::Binary || matches!(ty, Type::List(item) if **item == Type::Primitive(Primitive::U8))
}

/// Returns the variants that have a name.
pub(super) fn listed(variants: &[Variant]) -> impl Iterator<Item = &Variant> {
    variants.iter().filter(|variant| variant.name != OTHER_VARIANTS)
}

/// Keys that are nested more deeply, such as recursive ones, are kept in a list of pairs.
const KEY_DEPTH_MAX: u8 = 4;
