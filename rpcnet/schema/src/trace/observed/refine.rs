//! Restores what a JSON Schema does not contain: nested options, the types of map keys, sets and binary data.

use super::{Types, written::Written};
use crate::{
    description::{EnumRepresentation, Fields, Primitive, Type, TypeDefinition},
    texts,
};

/// Corrects a type that was derived from a JSON Schema, given a written value in which nothing is empty.
pub(super) fn refine(ty: &mut Type, written: &Written, types: &Types) {
    let refine = |ty: &mut Type, written: &Written| refine(ty, written, types);
    match (&mut *ty, written) {
        (Type::Optional(value), Written::Present(written)) => refine(value, written),
        (Type::Optional(value), _) if *written != Written::Nothing => refine(value, written),
        (Type::Named(name), _) if may_be_option(name, types, true) => {}
        (_, Written::Present(written)) => {
            refine(ty, written);
            *ty = Type::Optional(Box::new(ty.clone()));
        }
        (Type::Primitive(Primitive::Unit), Written::Nothing) => *ty = Type::Optional(Box::new(ty.clone())),
        (Type::List(_) | Type::Array(..), Written::Scalar(Type::Binary, _)) => *ty = Type::Binary,
        (Type::Primitive(Primitive::Str), Written::Scalar(text, _)) if texts::refines_string(text) => {
            *ty = text.clone()
        }
        (Type::Text(own), Written::Scalar(text @ Type::Text(name), _)) if texts::sample(text).is_some() => {
            let qualifier = if own.ends_with(texts::OR_NUMBER) { texts::OR_NUMBER } else { "" };
            *ty = Type::Text(format!("{name}{qualifier}"));
        }
        (Type::List(item) | Type::Set(item), Written::Set(items)) => {
            items.iter().take(1).for_each(|written| refine(item, written));
            *ty = Type::Set(item.clone());
        }
        // A list whose length is validated has the schema of an array.
        (Type::Array(item, _), Written::List(_)) => {
            *ty = Type::List(item.clone());
            refine(ty, written);
        }
        (Type::List(_) | Type::Array(..) | Type::Tuple(_), Written::List(items) | Written::Tuple(items)) => {
            ty.parts_mut().into_iter().zip(items).for_each(|(part, item)| refine(part, item));
        }
        (Type::Map(key, value), Written::Map(entries, _)) if entries.len() == 1 => {
            match &entries[0].0 {
                Written::Scalar(primitive @ Type::Primitive(_), _) if !matches!(**key, Type::Named(_)) => {
                    **key = primitive.clone();
                }
                written => refine(key, written),
            }
            refine(value, &entries[0].1);
        }
        _ => {}
    }
}

/// Returns whether a named type may itself be written as an `Option`, as newtypes and untagged enums can.
fn may_be_option(name: &str, types: &Types, is_outermost: bool) -> bool {
    let is_option = |fields: &Fields| match fields {
        Fields::Newtype(Type::Optional(_)) => true,
        // Searches two levels, because a type can contain itself.
        Fields::Newtype(Type::Named(inner)) => !is_outermost || may_be_option(inner, types, false),
        _ => false,
    };
    match types.get(name) {
        Some(TypeDefinition::Struct(fields)) => is_option(fields),
        Some(TypeDefinition::Enum { tagging: EnumRepresentation::Untagged, variants }) => {
            variants.iter().any(|variant| is_option(&variant.fields))
        }
        _ => false,
    }
}
