//! Checks and converts JSON arguments according to the description of their method.

use std::collections::BTreeMap;

use rpcnet::reflection::{EnumRepresentation, Field, Fields, Primitive, Type, TypeDefinition, Variant};

use crate::value::Value;

/// The structs and enums of a service, indexed by name.
type Types = BTreeMap<String, TypeDefinition>;

/// The types of a service, as seen from a part of a value.
#[derive(Clone, Copy)]
struct Scope<'a> {
    types: &'a Types,
    /// The number of types that the part is nested in.
    depth: usize,
}

/// Deeper parts stay unchanged. Limited because a server can describe a newtype that contains itself.
const DEPTH_MAX: usize = 256;

/// Converts arguments to the types that the method expects, because JSON has no binary data, and its map keys are
/// always strings.
///
/// # Errors
///
/// Returns an error for an unknown argument or field, which the server would ignore. The server reports all other
/// mistakes.
pub(crate) fn prepare(arguments: &mut Value, expected: &[Field], types: &Types) -> Result<(), String> {
    if !matches!(arguments, Value::Map(_)) {
        return Err(format!("the arguments must be a JSON object with {}", names(expected, "argument")));
    }
    fields(arguments, expected, Scope { types, depth: 0 }, "the method")
}

/// Converts and checks a request of a stream, like [`prepare`].
pub(crate) fn prepare_request(request: &mut Value, ty: &Type, types: &Types) -> Result<(), String> {
    value(request, ty, Scope { types, depth: 0 }, "request")
}

fn value(value: &mut Value, ty: &Type, types: Scope<'_>, place: &str) -> Result<(), String> {
    if types.depth == DEPTH_MAX {
        return Ok(());
    }
    let types = Scope { depth: types.depth + 1, ..types };
    match (ty, value) {
        (Type::Optional(ty), given) => self::value(given, ty, types, place),
        // Sends bytes as binary data, like typed clients, because a list of numbers takes more time.
        (Type::Binary, given) => {
            given.convert_to_binary();
            Ok(())
        }
        (Type::List(ty), given) if **ty == Type::Primitive(Primitive::U8) => {
            given.convert_to_binary();
            Ok(())
        }
        (Type::List(ty) | Type::Array(ty, _), Value::List(items)) => {
            let mut items = items.iter_mut().enumerate();
            items.try_for_each(|(index, item)| self::value(item, ty, types, &format!("{place}[{index}]")))
        }
        (Type::Tuple(elements), Value::List(items)) => tuple(items, elements, types, place),
        (Type::Map(key_type, ty), Value::Map(entries)) => entries.iter_mut().try_for_each(|(key, item)| {
            let place = match key {
                Value::Text(text) => format!("{place}[{text:?}]"),
                _ => place.to_owned(),
            };
            convert_key(key, key_type);
            self::value(item, ty, types, &place)
        }),
        (Type::Named(name), given) => match types.types.get(name) {
            Some(TypeDefinition::Struct(expected)) => data(given, expected, types, place),
            Some(TypeDefinition::Enum { tagging, variants }) => variant(given, tagging, variants, types, place),
            _ => Ok(()),
        },
        _ => Ok(()),
    }
}

/// Checks and converts an enum. An untagged enum stays unchanged, because only the server knows its variant.
fn variant(
    given: &mut Value,
    tagging: &EnumRepresentation,
    variants: &[Variant],
    types: Scope<'_>,
    place: &str,
) -> Result<(), String> {
    let Value::Map(entries) = given else { return Ok(()) };
    let find = |name: &Value| variants.iter().find(|variant| is_text(name, &variant.name));
    let tagged = |tag: &str| entries.iter().find(|(name, _)| is_text(name, tag)).and_then(|(_, name)| find(name));
    let data = |given: &mut Value, variant: &Variant| {
        data(given, &variant.fields, types, &format!("{place}.{}", variant.name))
    };
    match tagging {
        EnumRepresentation::External => {
            entries.iter_mut().try_for_each(|(name, given)| find(name).map_or(Ok(()), |variant| data(given, variant)))
        }
        EnumRepresentation::Internal(tag) => {
            let Some(variant) = tagged(tag) else { return Ok(()) };
            with_entries(entries, |name| !is_text(name, tag), |given| data(given, variant))
        }
        EnumRepresentation::Adjacent(tag, content) => {
            let Some(variant) = tagged(tag) else { return Ok(()) };
            let mut contents = entries.iter_mut().filter(|(name, _)| is_text(name, content));
            contents.try_for_each(|(_, given)| data(given, variant))
        }
        _ => Ok(()),
    }
}

/// Passes the entries with matching names to `prepare`, as a map of their own.
fn with_entries(
    entries: &mut Vec<(Value, Value)>,
    matches: impl Fn(&Value) -> bool,
    prepare: impl FnOnce(&mut Value) -> Result<(), String>,
) -> Result<(), String> {
    let mut part = Value::Map(entries.extract_if(.., |(name, _)| matches(name)).collect());
    prepare(&mut part)?;
    if let Value::Map(part) = part {
        entries.extend(part);
    }
    Ok(())
}

fn is_text(value: &Value, expected: &str) -> bool {
    matches!(value, Value::Text(text) if text == expected)
}

/// Checks and converts the data of a struct or enum variant.
fn data(given: &mut Value, expected: &Fields, types: Scope<'_>, place: &str) -> Result<(), String> {
    match (expected, given) {
        (Fields::Newtype(ty), given) => value(given, ty, types, place),
        (Fields::Tuple(elements), Value::List(items)) => tuple(items, elements, types, place),
        (Fields::Named(expected), given) => fields(given, expected, types, &format!("`{place}`")),
        _ => Ok(()),
    }
}

fn tuple(items: &mut [Value], elements: &[Type], types: Scope<'_>, place: &str) -> Result<(), String> {
    let mut items = items.iter_mut().zip(elements).enumerate();
    items.try_for_each(|(index, (item, ty))| value(item, ty, types, &format!("{place}[{index}]")))
}

/// Checks and converts named fields. `owner` names the struct or method in error messages.
fn fields(given: &mut Value, expected: &[Field], types: Scope<'_>, owner: &str) -> Result<(), String> {
    let Value::Map(entries) = given else { return Ok(()) };
    let parent = owner.strip_prefix('`').and_then(|owner| owner.strip_suffix('`'));
    let (flattened, own): (Vec<_>, Vec<_>) = expected.iter().partition(|field| field.flattened);
    let find = |name: &Value| {
        own.iter().find(|field| is_text(name, &field.name) || field.aliases.iter().any(|alias| is_text(name, alias)))
    };
    for (name, item) in entries.iter_mut() {
        match (find(name), name) {
            (Some(field), _) => {
                let place = parent.map_or_else(|| field.name.clone(), |parent| format!("{parent}.{}", field.name));
                value(item, &field.ty, types, &place)?;
            }
            (None, Value::Text(name)) if flattened.is_empty() => {
                let kind = if parent.is_some() { "field" } else { "argument" };
                return Err(format!("{owner} has no {kind} `{name}`: expected {}", names(expected, kind)));
            }
            (None, _) => {}
        }
    }
    // With several flattened fields, only the server knows which of them an entry belongs to.
    let [field] = &*flattened else { return Ok(()) };
    with_entries(entries, |name| find(name).is_none(), |rest| value(rest, &field.ty, types, parent.unwrap_or(owner)))
}

/// Lists names for an error message. `kind` says whether they are fields or arguments.
fn names(fields: &[Field], kind: &str) -> String {
    let names: Vec<_> = fields.iter().map(|field| format!("`{}`", field.name)).collect();
    if names.is_empty() { format!("no {kind}s") } else { names.join(", ") }
}

/// Converts a key to a number or `bool` if that is its type. Leaves an invalid key unchanged, so that the server
/// rejects it.
fn convert_key(key: &mut Value, ty: &Type) {
    let Value::Text(text) = key else { return };
    let converted = match ty {
        Type::Primitive(Primitive::Str | Primitive::Char) => None,
        Type::Primitive(Primitive::Bool) => text.parse().ok().map(Value::Bool),
        Type::Primitive(_) => {
            let negative = || text.parse().ok().map(Value::Negative);
            text.parse().ok().map(Value::Unsigned).or_else(negative)
        }
        _ => None,
    };
    if let Some(converted) = converted {
        *key = converted;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TYPES: &str = r#"{
        "Event": {"enum": {"tagging": {"internal": "type"}, "variants": [
            {"name": "Stored", "fields": {"named": [{"name": "data", "type": "binary", "aliases": ["bytes"]}]}}]}},
        "Change": {"enum": {"tagging": {"adjacent": ["t", "c"]}, "variants": [
            {"name": "Set", "fields": {"newtype": "binary"}}]}},
        "Logged": {"struct": {"named": [
            {"name": "id", "type": {"primitive": "u8"}},
            {"name": "event", "type": {"named": "Event"}, "flattened": true}]}},
        "Endless": {"struct": {"newtype": {"optional": {"named": "Endless"}}}}
    }"#;

    /// Returns the prepared value in the format of `Debug`.
    fn prepared(ty: &str, json: &str) -> Result<String, String> {
        let types = serde_json::from_str(TYPES).expect("valid definitions");
        let mut value = serde_json::from_str(json).expect("valid JSON");
        prepare_request(&mut value, &Type::Named(ty.to_owned()), &types).map(|()| format!("{value:?}"))
    }

    #[test]
    fn converts_data_inside_tagged_enums_and_flattened_fields() -> Result<(), String> {
        for (ty, json) in [
            ("Event", r#"{"data": [7], "type": "Stored"}"#),
            ("Event", r#"{"type": "Stored", "bytes": [7]}"#),
            ("Change", r#"{"t": "Set", "c": [7]}"#),
            ("Logged", r#"{"type": "Stored", "id": 1, "data": [7]}"#),
        ] {
            let value = prepared(ty, json)?;
            assert!(value.contains("Binary([7])"), "{json} became {value}");
            assert_eq!(value.matches("(Text(").count(), json.matches(':').count(), "{json} became {value}");
        }
        Ok(())
    }

    #[test]
    fn refuses_unknown_fields_beside_a_tag() {
        let refused = prepared("Logged", r#"{"id": 1, "type": "Stored", "date": []}"#);
        assert_eq!(refused, Err("`request.Stored` has no field `date`: expected `data`".to_owned()));
    }

    #[test]
    fn leaves_a_newtype_that_contains_itself_unchanged() {
        assert_eq!(prepared("Endless", "1"), Ok("Unsigned(1)".to_owned()));
    }
}
