//! Reads the keywords of a single JSON Schema, in the forms that schemars generates.

use serde_json::Value;

use crate::{
    description::{EnumRepresentation, Primitive, Type},
    tensors, texts,
};

/// Returns the items of a keyword whose value is a list.
pub(super) fn list<'a>(schema: &'a Value, keyword: &str) -> &'a [Value] {
    schema[keyword].as_array().map_or(&[], Vec::as_slice)
}

/// Returns the name of the definition to which `schema` refers.
pub(super) fn reference(schema: &Value) -> Option<String> {
    // The name is part of a JSON pointer, which is percent-encoded.
    let mut pieces = schema["$ref"].as_str()?.strip_prefix("#/$defs/")?.split('%');
    let mut bytes = pieces.next()?.as_bytes().to_vec();
    for piece in pieces {
        let (digits, rest) = piece.split_at_checked(2)?;
        bytes.push(u8::from_str_radix(digits, 16).ok()?);
        bytes.extend(rest.as_bytes());
    }
    Some(String::from_utf8(bytes).ok()?.replace("~1", "/").replace("~0", "~"))
}

/// Returns the doc comment, which schemars splits into a title and a description.
pub(super) fn documentation(schema: &Value) -> String {
    let title = schema["title"].as_str().map(|title| format!("# {title}"));
    let parts: Vec<_> = title.as_deref().into_iter().chain(schema["description"].as_str()).collect();
    parts.join("\n\n")
}

/// Returns the schema of the value, if `schema` is that of an `Option`.
pub(super) fn optional(schema: &Value) -> Option<Value> {
    if let [value, null] = list(schema, "anyOf")
        && *null == serde_json::json!({"type": "null"})
    {
        return Some(value.clone());
    }
    let kinds = list(schema, "type");
    let others: Vec<_> = kinds.iter().filter(|kind| *kind != "null").cloned().collect();
    (others.len() < kinds.len()).then(|| {
        let mut value = schema.clone();
        value["type"] = if let [kind] = &*others { kind.clone() } else { others.into() };
        value
    })
}

/// Returns the type of a schema without parts, such as a number.
pub(super) fn scalar(schema: &Value) -> Option<Type> {
    let format = schema["format"].as_str().unwrap_or_default();
    let primitive = match schema["type"].as_str() {
        None if list(schema, "type") == ["array", "string"] => return Some(Type::Binary),
        None if list(schema, "type") == ["string", "number"] && schema["pattern"].is_string() => {
            return Some(Type::Text(format!("Decimal{}", texts::OR_NUMBER)));
        }
        Some("object") => return tensor(schema),
        Some("null") => Primitive::Unit,
        Some("boolean") => Primitive::Bool,
        Some("integer") => integer(format, schema["minimum"].is_u64()),
        Some("number") if format == "float" => Primitive::F32,
        Some("number") => Primitive::F64,
        Some("string") if !names(schema).is_empty() => return None,
        Some("string") if schema["minLength"] == 1 && schema["maxLength"] == 1 => Primitive::Char,
        Some("string") => return Some(texts::with_format(format).unwrap_or(Type::Primitive(Primitive::Str))),
        _ => return None,
    };
    Some(Type::Primitive(primitive))
}

/// The properties of a tensor in JSON.
pub(super) const TENSOR_PROPERTIES: [&str; 2] = ["shape", "values"];

/// Returns the type of the tensor whose properties an object has, possibly among others.
pub(super) fn tensor_within(schema: &Value) -> Option<Type> {
    tensors::element(schema["properties"]["values"]["x-rpcnet-type"].as_str()?).map(Type::TensorOf)
}

/// Returns the type of an object that is only a tensor.
pub(super) fn tensor(schema: &Value) -> Option<Type> {
    let ty = tensor_within(schema)?;
    let is_plain = !is_composed(schema) && other_entries(schema).is_none();
    let is_required = list(schema, "required").len() == TENSOR_PROPERTIES.len();
    (is_plain && is_required && properties(schema).len() == TENSOR_PROPERTIES.len()).then_some(ty)
}

fn integer(format: &str, is_unsigned: bool) -> Primitive {
    match format {
        "int8" => Primitive::I8,
        "int16" => Primitive::I16,
        "int32" => Primitive::I32,
        "int128" => Primitive::I128,
        "uint8" => Primitive::U8,
        "uint16" => Primitive::U16,
        "uint32" => Primitive::U32,
        "uint128" => Primitive::U128,
        "int64" | "int" => Primitive::I64,
        _ if is_unsigned || format.starts_with("uint") => Primitive::U64,
        _ => Primitive::I64,
    }
}

/// Returns the texts that a schema allows, if it lists them. These are variants without data.
pub(super) fn names(schema: &Value) -> Vec<&str> {
    list(schema, "enum").iter().chain([&schema["const"]]).filter_map(Value::as_str).collect()
}

/// Returns the properties of an object: first the required ones in the order of their declaration, then the others by
/// name. The order of the map itself depends on a feature of serde_json.
pub(super) fn properties(schema: &Value) -> Vec<(&str, &Value)> {
    let required = list(schema, "required");
    let properties = schema["properties"].as_object().into_iter().flatten();
    let mut properties: Vec<_> = properties.map(|(name, schema)| (name.as_str(), schema)).collect();
    properties.sort_by_cached_key(|(name, _)| (required.iter().take_while(|other| other != name).count(), *name));
    properties
}

/// Returns the type of the keys and the schema of the values, if an object accepts entries other than its properties.
pub(super) fn other_entries(schema: &Value) -> Option<(Type, &Value)> {
    if let Some((pattern, value)) = schema["patternProperties"].as_object().and_then(|patterns| patterns.iter().next())
    {
        // The schema does not contain the width of integer keys. `observed` finds it.
        let key = match pattern.as_str() {
            r"^\d+$" => Primitive::U64,
            r"^-?\d+$" => Primitive::I64,
            _ => Primitive::Str,
        };
        return Some((Type::Primitive(key), value));
    }
    let value = OTHER_PROPERTIES.iter().find_map(|keyword| schema.get(keyword).filter(|value| **value != false))?;
    Some((Type::Primitive(Primitive::Str), value))
}

pub(super) fn denies_unknown(schema: &Value) -> bool {
    other_entries(schema).is_none() && OTHER_PROPERTIES.iter().any(|keyword| schema[keyword] == false)
}

/// Returns the type of the keys and the schema of the values, if `schema` is that of a map.
pub(super) fn map(schema: &Value) -> Option<(Type, &Value)> {
    if schema["type"] != "object" || is_composed(schema) {
        return None;
    }
    let properties = properties(schema);
    let Some((_, first)) = properties.first() else { return other_entries(schema) };
    // A map whose keys are an enum has an optional property for each variant. An optional field of a struct is an
    // `Option`, or has a default.
    let is_field = schema.get("required").is_some() || optional(first).is_some() || first.get("default").is_some();
    let is_map = !is_field && denies_unknown(schema) && properties.iter().all(|(_, value)| value == first);
    is_map.then_some((Type::Primitive(Primitive::Str), first))
}

pub(super) fn is_struct(schema: &Value) -> bool {
    schema["type"] == "object" && map(schema).is_none() && tensor(schema).is_none()
}

/// Returns whether `schema` includes other schemas for the same value.
pub(super) fn is_composed(schema: &Value) -> bool {
    ["$ref", "oneOf", "anyOf", "allOf"].iter().any(|keyword| schema.get(keyword).is_some())
}

/// Returns how an enum with these alternatives identifies its variants, or `None` if they have no tags.
pub(super) fn tagging(alternatives: &[Value]) -> Option<EnumRepresentation> {
    let has_tag = |tag: &&str| alternatives.iter().all(|variant| variant["properties"][tag]["const"].is_string());
    let Some(tag) = alternatives.first().and_then(|first| first["required"][0].as_str()).filter(has_tag) else {
        let is_entry = |variant: &Value| properties(variant).len() == 1 && list(variant, "required").len() == 1;
        let is_external = alternatives.iter().all(|variant| is_entry(variant) || !names(variant).is_empty());
        return is_external.then_some(EnumRepresentation::External);
    };
    // An adjacently tagged enum looks like an internally tagged one whose variants have the same single field, unless a
    // variant has named fields, which are inlined. `merge` and `observed` correct the other cases.
    let is_content = |content: &&str| {
        let fits = |variant: &Value| {
            let required = list(variant, "required");
            let is_plain = !is_composed(variant) && other_entries(variant).is_none();
            is_plain && properties(variant).len() == required.len() && (required == [tag] || required == [tag, content])
        };
        alternatives.iter().all(fits) && alternatives.iter().any(|variant| is_struct(&variant["properties"][content]))
    };
    Some(match alternatives.iter().find_map(|variant| variant["required"][1].as_str()).filter(is_content) {
        Some(content) => EnumRepresentation::Adjacent(tag.to_owned(), content.to_owned()),
        None => EnumRepresentation::Internal(tag.to_owned()),
    })
}

const OTHER_PROPERTIES: [&str; 2] = ["additionalProperties", "unevaluatedProperties"];
