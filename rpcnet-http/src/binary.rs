//! Replaces base64 in the place of binary data with the list of numbers that servers read.
//!
//! The rest of the text stays as it is, because parsing and writing it again could change its numbers.

use std::ops::Range;

use base64::{
    Engine, alphabet,
    engine::{DecodePaddingMode, GeneralPurpose, general_purpose::PAD},
};
use hyper::StatusCode;
use rpcnet::{__internal::encoding::decode_json, ErrorKind};
use rpcnet_schema::{
    MethodDescription, Primitive, ServiceDescription, Type, Value,
    walk::{self, Path, Visitor},
};

use crate::problem::Problem;

/// Returns the names of the methods whose arguments need [`expand`].
pub(crate) fn methods_to_expand(service: &ServiceDescription) -> impl Iterator<Item = &String> {
    let direct = service.types.iter().filter(|(_, definition)| definition.parts().any(has_binary));
    let affected = service.containing(direct.map(|(name, _)| name.as_str()), |_| true);
    let is_affected = move |ty: &Type| has_binary(ty) || ty.names().into_iter().any(|name| affected.contains(name));
    let takes_binary = move |method: &&MethodDescription| method.arguments.iter().any(|it| is_affected(&it.ty));
    service.methods.iter().filter(takes_binary).map(|method| &method.name)
}

/// Returns whether a type is `Bytes` or `Vec<u8>`.
pub(crate) fn is_binary(ty: &Type) -> bool {
    *ty == Type::Binary || matches!(ty, Type::List(item) if **item == Type::Primitive(Primitive::U8))
}

fn has_binary(ty: &Type) -> bool {
    is_binary(ty) || ty.parts().into_iter().any(has_binary)
}

/// Returns the arguments without base64. The server reports all mistakes but invalid base64.
pub(crate) fn expand(
    service: &ServiceDescription,
    method: &MethodDescription,
    text: String,
    depth_max: u16,
) -> Result<String, Problem> {
    let invalid = |message| Problem::new(StatusCode::BAD_REQUEST, ErrorKind::Serialization, message);
    let is_value = |string: Range<usize>| !text[string.end..].trim_ascii_start().starts_with(':');
    if !strings(&text).any(is_value) {
        return Ok(text);
    }
    let Ok(mut arguments) = decode_json(text.as_bytes(), depth_max) else { return Ok(text) };
    walk::arguments(service, &method.arguments, &mut arguments, &mut DecodeText).map_err(invalid)?;
    let mut decoded = Vec::new();
    list_strings(&arguments, &mut decoded);
    let mut expanded = String::new();
    let mut copied = 0;
    for (string, bytes) in strings(&text).zip(decoded) {
        if let Some(bytes) = bytes {
            expanded += &text[copied..string.start];
            expanded += &serde_json::to_string(bytes).map_err(|error| invalid(error.to_string()))?;
            copied = string.end;
        }
    }
    Ok(expanded + &text[copied..])
}

/// Returns the positions of the strings in JSON, with their quotes.
fn strings(json: &str) -> impl Iterator<Item = Range<usize>> {
    let mut bytes = json.bytes().enumerate();
    std::iter::from_fn(move || {
        let (start, _) = bytes.find(|(_, byte)| *byte == b'"')?;
        loop {
            match bytes.next()? {
                (end, b'"') => return Some(start..end + 1),
                (_, b'\\') => drop(bytes.next()),
                _ => {}
            }
        }
    })
}

/// Adds an entry for each string of the text from which `value` was read, with its bytes if it was decoded.
fn list_strings<'a>(value: &'a Value, all: &mut Vec<Option<&'a [u8]>>) {
    match value {
        Value::Text(_) => all.push(None),
        Value::Binary(bytes) => all.push(Some(bytes)),
        Value::List(items) => items.iter().for_each(|item| list_strings(item, all)),
        Value::Map(entries) => {
            entries.iter().flat_map(|(key, value)| [key, value]).for_each(|it| list_strings(it, all))
        }
        _ => {}
    }
}

struct DecodeText;

impl Visitor for DecodeText {
    fn value(&mut self, ty: &Type, value: &mut Value, path: &Path) -> Result<(), String> {
        const BASE64: GeneralPurpose =
            GeneralPurpose::new(&alphabet::STANDARD, PAD.with_decode_padding_mode(DecodePaddingMode::Indifferent));
        const EXPECTED: &str = "expected bytes as base64, or as a list of numbers, such as [104, 105]";
        let Some(text) = value.text().filter(|_| is_binary(ty)) else { return Ok(()) };
        // Tools break the lines, or use the alphabet for URLs.
        let standard = text.bytes().filter(|byte| !matches!(byte, b'\r' | b'\n')).map(|byte| match byte {
            b'-' => b'+',
            b'_' => b'/',
            other => other,
        });
        let bytes = BASE64.decode(standard.collect::<Vec<_>>());
        *value = Value::Binary(bytes.map_err(|_| format!("cannot decode the arguments: `{path}`: {EXPECTED}"))?);
        Ok(())
    }
}
