//! Compares a locked type, which is a type in the schema lock file, with the type that replaces it in the trait. Only
//! compares what the tokens of the trait show.
//!
//! `rpcnet/schema/src/compatibility.rs` contains the rules for complete types. A test in `ui-tests`
//! checks that both agree.

use syn::{Path, PathSegment, Type};

use super::json::Value;
use crate::stream;

/// Compares a type from the schema lock file with the new type, for values that are sent in one direction: to the
/// server, or to the client.
#[derive(Clone, Copy)]
pub(super) struct Comparison<'a> {
    /// The structs and enums in the lock file, keyed by name.
    pub(super) definitions: &'a Value,
    /// Whether the server sends the values. Otherwise, the client sends them.
    pub(super) is_response: bool,
}

/// A part of the new type that is incompatible with the locked type.
pub(super) struct Mismatch<'a> {
    pub(super) part: &'a Type,
    /// The locked type. `None` if the types are incompatible only because the sender's type is an `Option` and the
    /// receiver's type is not.
    pub(super) locked: Option<String>,
}

/// The structure of a type. `T` represents the types inside it, such as the item type of a list.
enum Structure<'a, T> {
    /// A primitive type, with its name in the schema lock file.
    Primitive(&'a str),
    Optional(&'a T),
    List(&'a T),
    /// Any other structure, such as a map or a struct.
    Other,
    /// A type whose definition is not available.
    Unknown,
}

impl<'a> Comparison<'a> {
    /// Returns the first part of `new` that is certainly incompatible with the locked type `old`.
    pub(super) fn mismatch<'n>(self, old: &'a Value, new: &'n Type) -> Option<Mismatch<'n>> {
        use Structure::{List, Optional, Other, Primitive, Unknown};
        let is_missing = Some(Mismatch { part: new, locked: None });
        let differs = |old: &str| Some(Mismatch { part: new, locked: Some(old.to_owned()) });
        match (self.locked(old), written(new)) {
            (Unknown, _) | (_, Unknown) => None,
            (Optional(old), Optional(new)) | (List(old), List(new)) => self.mismatch(old, new),
            (Optional(_), _) if !self.is_response => is_missing,
            (_, Optional(_)) if self.is_response => is_missing,
            // `()` and `None` have the same encoding.
            (Primitive("unit"), Optional(_)) | (Optional(_), Primitive("unit")) => None,
            (Optional(old), _) => self.mismatch(old, new),
            (_, Optional(new)) => self.mismatch(old, new),
            (Primitive(old), Primitive(new)) => {
                let fits = if self.is_response { fits(new, old) } else { fits(old, new) };
                if fits { None } else { differs(rust_name(old)) }
            }
            (Primitive(old), List(_) | Other) => differs(rust_name(old)),
            (List(_), Primitive(_)) => differs("Vec<_>"),
            (List(_), Other) | (Other, _) => None,
        }
    }

    /// Returns the structure of a locked type. A struct with one unnamed field has the structure of this field.
    fn locked(self, mut ty: &'a Value) -> Structure<'a, Value> {
        // Limited, because a struct can contain itself in a `Box`.
        for _ in 0..DEPTH_MAX {
            let (kind, part) = match ty {
                Value::Text(kind) => (kind, ty),
                Value::Map(fields) => match &**fields {
                    [(kind, part)] => (kind, part),
                    _ => break,
                },
                _ => break,
            };
            return match kind.as_str() {
                "primitive" => Structure::Primitive(part.text()),
                "optional" => Structure::Optional(part),
                "list" => Structure::List(part),
                "binary" | "text" | "array" | "tuple" | "map" => Structure::Other,
                "named" => match self.definitions.get(part.text()) {
                    Value::Other => Structure::Unknown,
                    definition => match definition.get("struct").get("newtype") {
                        Value::Other => Structure::Other,
                        field => {
                            ty = field;
                            continue;
                        }
                    },
                },
                _ => Structure::Unknown,
            };
        }
        Structure::Unknown
    }
}

/// Returns whether a type is certainly not an `Option`.
pub(super) fn is_required(ty: &Type) -> bool {
    !matches!(written(ty), Structure::Optional(_) | Structure::Unknown)
}

/// Returns the structure of a type as written in the trait.
fn written(ty: &Type) -> Structure<'_, Type> {
    match ty {
        Type::Group(group) => written(&group.elem),
        Type::Paren(paren) => written(&paren.elem),
        Type::Reference(reference) => written(&reference.elem),
        Type::Slice(slice) => Structure::List(&slice.elem),
        Type::Tuple(tuple) if tuple.elems.is_empty() => Structure::Primitive("unit"),
        Type::Tuple(_) | Type::Array(_) => Structure::Other,
        Type::Path(path) if path.qself.is_none() => named(&path.path).unwrap_or(Structure::Unknown),
        _ => Structure::Unknown,
    }
}

fn named(path: &Path) -> Option<Structure<'_, Type>> {
    let last = path.segments.last()?;
    let is_standard = |first: &PathSegment| ["std", "core", "alloc"].iter().any(|name| first.ident == name);
    if path.segments.len() > 1 && !path.segments.first().is_some_and(is_standard) {
        return None;
    }
    let name = last.ident.to_string();
    match (name.as_str(), stream::types(last).next()) {
        ("Option", Some(value)) => Some(Structure::Optional(value)),
        ("Vec", Some(item)) => Some(Structure::List(item)),
        (name, None) => primitive(name).map(Structure::Primitive),
        _ => None,
    }
}

/// Returns the name that the lock file uses for the Rust type `name`, if it is primitive.
fn primitive(name: &str) -> Option<&'static str> {
    const SAME: [&str; 14] =
        ["bool", "char", "i8", "i16", "i32", "i64", "i128", "u8", "u16", "u32", "u64", "u128", "f32", "f64"];
    match name {
        "String" | "str" => Some("string"),
        // serde encodes these types as 64-bit integers.
        "usize" => Some("u64"),
        "isize" => Some("i64"),
        name => SAME.into_iter().find(|same| *same == name),
    }
}

fn rust_name(primitive: &str) -> &str {
    match primitive {
        "string" => "String",
        "unit" => "()",
        name => name,
    }
}

/// Splits the name of a number type into its kind and its size in bits.
fn number(name: &str) -> Option<(&str, u32)> {
    Some((name.get(..1)?, name.get(1..)?.parse().ok()?))
}

/// Returns whether a receiver that expects the primitive type `to` can decode all values of the primitive type `from`.
fn fits(from: &str, to: &str) -> bool {
    if from == to || (from, to) == ("char", "string") {
        return true;
    }
    let (Some((from, bits)), Some((to, bits_max))) = (number(from), number(to)) else { return false };
    match (from, to) {
        ("i", "i") | ("u", "u") | ("f", "f") => bits <= bits_max,
        ("u", "i") => bits < bits_max,
        // For example, an `f64` represents all 32-bit integers exactly, but not all 64-bit integers.
        ("i" | "u", "f") => bits <= bits_max / 2,
        _ => false,
    }
}

/// The maximum depth of nested newtypes that are resolved to their inner type. Limited because a struct can contain
/// itself.
const DEPTH_MAX: usize = 64;
