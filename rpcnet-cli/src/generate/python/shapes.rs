//! The properties of types that decide how Python represents them.

use std::collections::{BTreeMap, BTreeSet};

use rpcnet::reflection::{EnumRepresentation, Field, Fields, OTHER_VARIANTS, Primitive, Type, TypeDefinition, Variant};

/// The named types of a module.
pub(super) struct Shapes<'a>(pub(super) BTreeMap<&'a str, &'a TypeDefinition>);

impl<'a> Shapes<'a> {
    /// Returns the type inside newtype structs, and its definition if it has a name.
    pub(super) fn resolve<'t>(&self, ty: &'t Type) -> (&'t Type, Option<&'a TypeDefinition>)
    where
        'a: 't,
    {
        let definition = if let Type::Named(name) = ty { self.0.get(&**name).copied() } else { None };
        match definition {
            Some(TypeDefinition::Struct(Fields::Newtype(inner))) => self.resolve(inner),
            _ => (ty, definition),
        }
    }

    pub(super) fn is_opaque(&self, ty: &Type) -> bool {
        match self.resolve(ty) {
            (_, Some(definition)) => is_opaque(definition),
            (ty, None) => matches!(ty, Type::Opaque { .. }),
        }
    }

    pub(super) fn is_unit(&self, ty: &Type) -> bool {
        let (ty, definition) = self.resolve(ty);
        *ty == Type::Primitive(Primitive::Unit) || definition == Some(&TypeDefinition::Struct(Fields::Unit))
    }

    /// Returns whether `None` is a value of the type in Python.
    pub(super) fn is_nullable(&self, ty: &Type) -> bool {
        self.is_opaque(ty) || self.is_unit(ty) || matches!(self.resolve(ty).0, Type::Optional(_))
    }

    /// Returns whether a `dict` keeps all values of the type apart.
    pub(super) fn is_hashable(&self, ty: &Type) -> bool {
        self.is_hashable_within(ty, KEY_DEPTH_MAX)
    }

    fn is_hashable_within(&self, ty: &Type, depth: u8) -> bool {
        let is_hashable = |ty| depth > 0 && self.is_hashable_within(ty, depth - 1);
        match self.resolve(ty) {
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
        if let Some(TypeDefinition::Enum { variants, .. }) = self.0.get(name) { variants } else { &[] }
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
    pub(super) fn claims(&self, ty: &Type) -> Option<Vec<&'a String>> {
        match self.resolve(if let Type::Optional(inner) = ty { inner } else { ty }).1? {
            TypeDefinition::Struct(Fields::Named(fields)) if fields.iter().all(|field| !field.flattened) => {
                Some(fields.iter().flat_map(names).collect())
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

    /// Returns whether Python could take a value of the untagged variant `later` for `earlier`, which Rust would not.
    ///
    /// Python cannot check the format of a text such as an address, or the structure of an opaque value.
    pub(super) fn may_confuse(&self, earlier: &Fields, later: &Fields) -> bool {
        let are_distinct = match (self.form(earlier), self.form(later)) {
            (Form::Struct(earlier), Form::Struct(later)) => {
                let is_unknown = |name| later.iter().all(|field| !field.flattened && names(field).all(|n| n != name));
                earlier.iter().any(|it| !it.optional && !it.omitted && !it.flattened && names(it).all(is_unknown))
            }
            (Form::Any, _) | (_, Form::Any) | (Form::Struct(_), Form::Map) | (Form::Map, Form::Struct(_)) => false,
            (earlier, later) => earlier != later,
        };
        !are_distinct && parts(earlier).into_iter().any(|ty| self.is_unchecked(ty, &mut BTreeSet::new()))
    }

    fn form<'t>(&self, fields: &'t Fields) -> Form<'t>
    where
        'a: 't,
    {
        match fields {
            Fields::Unit => Form::Scalar,
            Fields::Tuple(_) => Form::List,
            Fields::Named(fields) => Form::Struct(fields),
            Fields::Newtype(ty) => match self.resolve(ty) {
                (_, Some(TypeDefinition::Struct(fields))) => self.form(fields),
                (Type::Text(_) | Type::Primitive(Primitive::Str | Primitive::Char), _) => Form::Text,
                (Type::Primitive(_), _) => Form::Scalar,
                (Type::Binary | Type::List(_) | Type::Array(..) | Type::Tuple(_), _) => Form::List,
                (Type::Map(..), _) => Form::Map,
                _ => Form::Any,
            },
            _ => Form::Any,
        }
    }

    fn is_unchecked(&self, ty: &Type, visited: &mut BTreeSet<String>) -> bool {
        let inner = match (ty, self.resolve(ty)) {
            (Type::Named(name), _) if !visited.insert(name.clone()) => return false,
            (_, (Type::Text(_), _)) => return true,
            // `serde_json::Value` accepts everything, so Rust agrees with Python.
            (_, (Type::Opaque { name, .. }, _)) => return name != "Value" && !name.ends_with("::Value"),
            (_, (_, Some(definition))) if is_opaque(definition) => return true,
            (_, (_, Some(TypeDefinition::Struct(fields)))) => parts(fields),
            (_, (_, Some(TypeDefinition::Enum { variants, .. }))) => {
                variants.iter().flat_map(|variant| parts(&variant.fields)).collect()
            }
            (_, (Type::Optional(part) | Type::List(part) | Type::Array(part, _), _)) => vec![&**part],
            (_, (Type::Tuple(parts), _)) => parts.iter().collect(),
            (_, (Type::Map(key, value), _)) => vec![&**key, value],
            _ => Vec::new(),
        };
        inner.into_iter().any(|ty| self.is_unchecked(ty, visited))
    }
}

/// The outermost structure of a value on the wire.
#[derive(PartialEq)]
enum Form<'a> {
    Scalar,
    Text,
    List,
    Map,
    Struct(&'a [Field]),
    Any,
}

/// Returns whether the structure of a named type is unknown.
pub(super) fn is_opaque(definition: &TypeDefinition) -> bool {
    match definition {
        TypeDefinition::Struct(fields) => *fields == Fields::Opaque,
        TypeDefinition::Enum { variants, .. } => {
            variants.iter().any(|variant| variant.name == OTHER_VARIANTS && variant.fields == Fields::Opaque)
        }
        _ => true,
    }
}

pub(super) fn is_binary(ty: &Type) -> bool {
    *ty == Type::Binary || matches!(ty, Type::List(item) if **item == Type::Primitive(Primitive::U8))
}

/// Returns the variants that have a name.
pub(super) fn listed(variants: &[Variant]) -> impl Iterator<Item = &Variant> {
    variants.iter().filter(|variant| variant.name != OTHER_VARIANTS)
}

fn names(field: &Field) -> impl Iterator<Item = &String> {
    field.written_as.iter().chain([&field.name]).chain(&field.aliases)
}

fn parts(fields: &Fields) -> Vec<&Type> {
    match fields {
        Fields::Newtype(ty) => vec![ty],
        Fields::Tuple(types) => types.iter().collect(),
        Fields::Named(fields) => fields.iter().map(|field| &field.ty).collect(),
        _ => Vec::new(),
    }
}

/// Keys that are nested more deeply, such as recursive ones, are kept in a list of pairs.
const KEY_DEPTH_MAX: u8 = 4;
