//! Replaces base64 in the place of binary data with the list of numbers that servers read.
//!
//! The rest of the text stays as it is, because parsing and writing it again could change its numbers.

mod cursor;
mod search;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use base64::{
    Engine, alphabet,
    engine::{DecodePaddingMode, GeneralPurpose, general_purpose::PAD},
};
use hyper::StatusCode;
use rpcnet::ErrorKind;
use rpcnet_schema::{MethodDescription, Primitive, ServiceDescription, Type};
use serde_json::value::RawValue;

use self::{
    cursor::{Unreadable, unquoted},
    search::Search,
};
use crate::problem::Problem;

/// The names of a service's structs and enums that contain binary data, at any depth.
pub(crate) struct BinaryTypes(BTreeSet<String>);

impl BinaryTypes {
    pub(crate) fn of(service: &ServiceDescription) -> Self {
        let without_names = Self(BTreeSet::new());
        let direct = service.types.iter().filter(|(_, it)| it.parts().any(|part| without_names.occur_in(part)));
        let all = service.containing(direct.map(|(name, _)| name.as_str()), |_| true);
        Self(all.into_iter().map(str::to_owned).collect())
    }

    /// Returns whether a value of the type can contain binary data.
    fn occur_in(&self, ty: &Type) -> bool {
        match ty {
            _ if is_binary(ty) => true,
            Type::Named(name) => self.0.contains(name),
            Type::Optional(part) | Type::List(part) | Type::Set(part) | Type::Array(part, _) | Type::Map(_, part) => {
                self.occur_in(part)
            }
            Type::Tuple(parts) => parts.iter().any(|part| self.occur_in(part)),
            _ => false,
        }
    }
}

/// Returns whether a type is `Bytes` or `Vec<u8>`.
pub(crate) fn is_binary(ty: &Type) -> bool {
    *ty == Type::Binary || matches!(ty, Type::List(item) if **item == Type::Primitive(Primitive::U8))
}

/// Returns the arguments without base64, or `None` if they stay as they are. The server reports all mistakes but
/// invalid base64.
pub(crate) fn expand(
    service: &ServiceDescription,
    types: &BinaryTypes,
    method: &MethodDescription,
    json: &[u8],
    depth_max: u16,
) -> Result<Option<Vec<u8>>, Problem> {
    const EXPECTED: &str = "expected bytes as base64, or as a list of numbers, such as [104, 105]";
    if !method.arguments.iter().any(|argument| types.occur_in(&argument.ty)) {
        return Ok(None);
    }
    let mut search = Search::new(service, types, &method.arguments, json, depth_max);
    let mut expanded = Vec::new();
    let mut copied = 0;
    loop {
        let string = match search.next_string() {
            Ok(Some(string)) => string,
            Ok(None) if copied > 0 => break,
            Ok(None) | Err(Unreadable) => return Ok(None),
        };
        let Some(bytes) = decode(&json[string.clone()]) else {
            if serde_json::from_slice::<&RawValue>(json).is_err() {
                return Ok(None);
            }
            let message = format!("cannot decode the arguments: `{}`: {EXPECTED}", search.path());
            return Err(Problem::new(StatusCode::BAD_REQUEST, ErrorKind::Serialization, message));
        };
        expanded.reserve(json.len() - copied + bytes.len() * NUMBER_BYTES_MAX);
        expanded.extend_from_slice(&json[copied..string.start]);
        append_list(&mut expanded, &bytes);
        copied = string.end;
    }
    expanded.extend_from_slice(&json[copied..]);
    Ok(Some(expanded))
}

/// Decodes a JSON string with base64.
fn decode(string: &[u8]) -> Option<Vec<u8>> {
    const BASE64: GeneralPurpose =
        GeneralPurpose::new(&alphabet::STANDARD, PAD.with_decode_padding_mode(DecodePaddingMode::Indifferent));
    if let [b'"', plain @ .., b'"'] = string
        && let Ok(bytes) = BASE64.decode(plain)
    {
        return Some(bytes);
    }
    // Tools break the lines, or use the alphabet for URLs.
    let text = unquoted(string).ok()?;
    let standard = text.bytes().filter(|byte| !matches!(byte, b'\r' | b'\n')).map(|byte| match byte {
        b'-' => b'+',
        b'_' => b'/',
        other => other,
    });
    BASE64.decode(standard.collect::<Vec<_>>()).ok()
}

const NUMBER_BYTES_MAX: usize = "255,".len();

/// Appends bytes as a list of numbers. The lengths of the numbers are random, so no branch depends on them.
fn append_list(out: &mut Vec<u8>, bytes: &[u8]) {
    out.push(b'[');
    for byte in bytes {
        let unused_digits = usize::from(*byte < 100) + usize::from(*byte < 10);
        let padded = u32::from_le_bytes([b'0' + byte / 100, b'0' + byte / 10 % 10, b'0' + byte % 10, b',']);
        out.extend_from_slice(&(padded >> (unused_digits as u32 * u8::BITS)).to_le_bytes());
        out.truncate(out.len() - unused_digits);
    }
    out.pop_if(|last| *last == b',');
    out.push(b']');
}
