//! Refuses untagged enums whose variants TypeScript cannot tell apart.
//!
//! The first variant that accepts a value wins. TypeScript cannot check the format of a text, such as a UUID, or an
//! opaque type. So it would choose such a variant for values that belong to a later one.

use rpcnet::reflection::{Field, Fields, Primitive, Type, TypeDefinition, Variant};

use super::definitions::Types;

pub(super) fn check<'a>(types: &Types<'a>, variants: &'a [Variant]) -> Result<(), String> {
    for (index, first) in variants.iter().enumerate() {
        let mut later = variants.iter().skip(index + 1);
        if let Some(second) = later.find(|second| fields_hide(types, &first.fields, &second.fields, DEPTH_MAX)) {
            return Err(format!(
                "TypeScript cannot tell the untagged variants `{}` and `{}` apart: give the enum a tag",
                first.name, second.name
            ));
        }
    }
    Ok(())
}

/// The depth at which the comparison of recursive types ends.
const DEPTH_MAX: u8 = 6;

/// Returns whether TypeScript, unlike Rust, may accept a value of `second` as one of `first`.
fn hides<'a>(types: &Types<'a>, first: &'a Type, second: &'a Type, depth: u8) -> bool {
    let Some(depth) = depth.checked_sub(1) else { return false };
    match (types.resolve(first), types.resolve(second)) {
        (first, second) if first == second => false,
        (first, _) if types.is_opaque(first) => true,
        (Type::Optional(first), _) => hides(types, first, second, depth),
        (_, Type::Optional(second)) => hides(types, first, second, depth),
        (Type::Text(_), Type::Text(_) | Type::Primitive(Primitive::Str | Primitive::Char) | Type::Opaque { .. }) => {
            true
        }
        (Type::Text(_), _) => matches!(types.definition_of(second), Some(TypeDefinition::Enum { .. })),
        (Type::List(first) | Type::Array(first, _), Type::List(second) | Type::Array(second, _)) => {
            hides(types, first, second, depth)
        }
        (Type::Map(key, value), Type::Map(other_key, other_value)) => {
            hides(types, key, other_key, depth) || hides(types, value, other_value, depth)
        }
        (Type::Tuple(first), Type::Tuple(second)) => elements_hide(types, first, second, depth),
        _ => match (types.definition_of(first), types.definition_of(second)) {
            (Some(TypeDefinition::Struct(first)), Some(TypeDefinition::Struct(second))) => {
                fields_hide(types, first, second, depth)
            }
            _ => false,
        },
    }
}

fn fields_hide<'a>(types: &Types<'a>, first: &'a Fields, second: &'a Fields, depth: u8) -> bool {
    let inner = |ty| match types.definition_of(ty) {
        Some(TypeDefinition::Struct(fields)) => Some(fields),
        _ => None,
    };
    match (first, second) {
        (Fields::Newtype(first), Fields::Newtype(second)) => hides(types, first, second, depth),
        (Fields::Newtype(first), _) => {
            types.is_opaque(first) || inner(first).is_some_and(|first| fields_hide(types, first, second, depth))
        }
        (_, Fields::Newtype(second)) => inner(second).is_some_and(|second| fields_hide(types, first, second, depth)),
        (Fields::Tuple(first), Fields::Tuple(second)) => elements_hide(types, first, second, depth),
        (Fields::Named(first), Fields::Named(second)) => {
            let namesake = |field: &Field| {
                second.iter().find(|other| names(other).any(|name| names(field).any(|own| own == name)))
            };
            first.iter().all(|field| field.optional || namesake(field).is_some())
                && first
                    .iter()
                    .any(|field| namesake(field).is_some_and(|other| hides(types, &field.ty, &other.ty, depth)))
        }
        _ => false,
    }
}

fn elements_hide<'a>(types: &Types<'a>, first: &'a [Type], second: &'a [Type], depth: u8) -> bool {
    first.len() == second.len() && first.iter().zip(second).any(|(first, second)| hides(types, first, second, depth))
}

fn names(field: &Field) -> impl Iterator<Item = &String> {
    field.written_as.iter().chain([&field.name]).chain(&field.aliases)
}
