//! Answers questions about a type, for which the definitions of its service are needed.

use std::{collections::BTreeSet, iter};

use crate::{
    EnumRepresentation, Field, Fields, MethodDescription, OTHER_VARIANTS, Primitive, ServiceDescription, Type,
    TypeDefinition, TypeDetails, texts,
};

/// A kind of value for which other languages may have a type of their own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Native {
    /// A UUID with hyphens.
    Uuid,
    /// An absolute URL.
    Url,
    /// An IPv4 or IPv6 address.
    Ip,
    /// A date and time with an offset, as in RFC 3339.
    DateTime,
    /// A date and time without an offset, such as `2001-02-03T04:05:06`.
    NaiveDateTime,
    /// A date, such as `2001-02-03`.
    Date,
    /// A time of day, such as `04:05:06.7`.
    Time,
    /// A duration in hours, minutes and seconds as in ISO 8601, such as `PT1H2M3.4S`.
    IsoDuration,
    /// A decimal number as text, with 96 bits and up to 28 digits after the point.
    Decimal,
    /// A decimal number of any size as text.
    BigDecimal,
    /// The struct `std::time::Duration`.
    Duration,
    /// The struct `std::time::SystemTime`.
    SystemTime,
}

impl ServiceDescription {
    /// Returns the definition of a struct or enum.
    pub fn definition(&self, ty: &Type) -> Option<&TypeDefinition> {
        let Type::Named(name) = ty else { return None };
        self.types.get(name)
    }

    /// Returns the details of a struct or enum, if it has any.
    pub fn details(&self, ty: &Type) -> Option<&TypeDetails> {
        let Type::Named(name) = ty else { return None };
        self.type_details.get(name)
    }

    /// Returns the type of the field, if `ty` is a newtype struct.
    pub fn newtype(&self, ty: &Type) -> Option<&Type> {
        match self.definition(ty)? {
            TypeDefinition::Struct(Fields::Newtype(field)) => Some(field),
            _ => None,
        }
    }

    /// Returns `ty` and the types inside its newtypes, which all have the same encoding.
    pub fn layers<'a>(&'a self, ty: &'a Type) -> impl Iterator<Item = &'a Type> {
        iter::successors(Some(ty), |ty| self.newtype(ty)).take(NEWTYPES_MAX)
    }

    /// Returns the type inside all newtypes. The result is a newtype only if that contains itself.
    pub fn resolve<'a>(&'a self, ty: &'a Type) -> &'a Type {
        self.layers(ty).last().unwrap_or(ty)
    }

    /// Returns the definition of the type inside all newtypes.
    pub fn resolved_definition<'a>(&'a self, ty: &'a Type) -> Option<&'a TypeDefinition> {
        self.definition(self.resolve(ty))
    }

    /// Returns whether a type is `()` or a struct without fields.
    pub fn is_unit(&self, ty: &Type) -> bool {
        let is_unit_struct = self.resolved_definition(ty) == Some(&TypeDefinition::Struct(Fields::Unit));
        is_unit_struct || *self.resolve(ty) == Type::Primitive(Primitive::Unit)
    }

    /// Returns whether nothing is known about the values of a type.
    pub fn is_opaque(&self, ty: &Type) -> bool {
        let is_hidden = self.resolved_definition(ty).is_some_and(TypeDefinition::is_opaque);
        is_hidden || matches!(self.resolve(ty), Type::Opaque { .. })
    }

    /// Returns whether a value of the type can be nil on the wire.
    pub fn can_be_nil(&self, ty: &Type) -> bool {
        let mut unvisited = vec![ty];
        let mut entered = BTreeSet::new();
        while let Some(ty) = unvisited.pop() {
            let ty = self.resolve(ty);
            if matches!(ty, Type::Optional(_)) || self.is_unit(ty) || self.is_opaque(ty) {
                return true;
            }
            if let Some(TypeDefinition::Enum { tagging: EnumRepresentation::Untagged, variants }) = self.definition(ty)
                && entered.insert(ty.to_string())
            {
                for variant in variants {
                    match &variant.fields {
                        Fields::Unit => return true,
                        Fields::Newtype(ty) => unvisited.push(ty),
                        _ => {}
                    }
                }
            }
        }
        false
    }

    /// Returns the kind of a common type. Does not look into newtypes.
    pub fn native(&self, ty: &Type) -> Option<Native> {
        let Some(TypeDefinition::Struct(Fields::Named(fields))) = self.definition(ty) else { return texts::native(ty) };
        let [seconds, nanoseconds] = &**fields else { return None };
        let is = |field: &Field, name: &str, primitive| {
            *field == Field { denies_unknown: field.denies_unknown, ..Field::new(name, Type::Primitive(primitive)) }
        };
        let has = |first, second| is(seconds, first, Primitive::U64) && is(nanoseconds, second, Primitive::U32);
        if has("secs", "nanos") {
            return Some(Native::Duration);
        }
        has("secs_since_epoch", "nanos_since_epoch").then_some(Native::SystemTime)
    }

    /// Returns `roots` and all types that they contain. Each struct and enum is entered once.
    pub fn reachable<'a>(&'a self, roots: impl IntoIterator<Item = &'a Type>) -> Vec<&'a Type> {
        let mut found = Vec::from_iter(roots);
        let mut entered = BTreeSet::new();
        // Not recursive, because thousands of linked types would overflow the stack.
        let mut next = 0;
        while let Some(&ty) = found.get(next) {
            next += 1;
            match ty {
                Type::Named(name) if entered.insert(name) => {
                    found.extend(self.types.get(name).into_iter().flat_map(TypeDefinition::parts));
                }
                _ => found.extend(ty.parts()),
            }
        }
        found
    }

    /// Returns `names` and the names of all definitions that contain one of them. Passes only through definitions for
    /// which `is_relevant` returns `true`.
    pub fn containing<'a>(
        &'a self,
        names: impl IntoIterator<Item = &'a str>,
        is_relevant: impl Fn(&str) -> bool,
    ) -> BTreeSet<&'a str> {
        let mut references = BTreeSet::new();
        for (owner, definition) in self.types.iter().filter(|(owner, _)| is_relevant(owner)) {
            references.extend(definition.parts().flat_map(Type::names).map(|part| (part, owner.as_str())));
        }
        let mut found = BTreeSet::new();
        let mut unvisited = Vec::from_iter(names);
        while let Some(name) = unvisited.pop() {
            if found.insert(name) {
                let owners = references.range((name, "")..).take_while(|(part, _)| *part == name);
                unvisited.extend(owners.map(|(_, owner)| *owner));
            }
        }
        found
    }

    /// Returns the fields of a stream's items, and the position of its cursor among them.
    ///
    /// The cursor has its name in Rust, whose case and separators `rename_all` may have changed.
    pub fn cursor<'a>(&'a self, method: &'a MethodDescription) -> Option<(&'a [Field], usize)> {
        let cursor = method.cursor.as_ref()?;
        let TypeDefinition::Struct(Fields::Named(fields)) = self.resolved_definition(&method.response)? else {
            return None;
        };
        let letters = |name: &str| name.replace(['_', '-'], "").to_lowercase();
        let exact = fields.iter().position(|field| field.name == *cursor);
        let index = exact.or_else(|| fields.iter().position(|field| letters(&field.name) == letters(cursor)))?;
        Some((fields, index))
    }
}

impl TypeDefinition {
    /// Returns whether the fields of a struct or the names of an enum's variants are unknown.
    pub fn is_opaque(&self) -> bool {
        match self {
            Self::Struct(fields) => *fields == Fields::Opaque,
            Self::Enum { variants, .. } => {
                variants.iter().any(|variant| variant.name == OTHER_VARIANTS && variant.fields == Fields::Opaque)
            }
        }
    }
}

/// The maximum number of nested newtypes that are looked through. A peer can describe one that contains itself.
const NEWTYPES_MAX: usize = 128;
