//! Converts messages between JSON and MessagePack without rows, and keeps the parts that no type describes.
//!
//! The source determines the content of the result. But JSON does not show whether a key is a number, an array is binary
//! data or a tensor, or `null` is `Some(None)`. A *guide* answers these questions: the result of the same conversion
//! through types that may be older or newer. Where there is no guide, values take their plainest form.
//!
//! If the guide contains all of the source, the result also gets the guide's defaults for missing fields.
//!
//! The elements of an array first get their guides by position. If the guide then lacks something, a set may have
//! reordered them, so the conversion is repeated with a [`pairing`] by content.

mod from_json;
mod pairing;
mod renamed;
mod tensor;
mod to_json;

pub(crate) use from_json::{from_json, has_other_keys};
pub(crate) use to_json::to_json;

use serde::de::Error as _;

use super::{
    ValueMemory,
    decode::DecodeError,
    json::NOT_REPRESENTABLE,
    marker::*,
    untyped::{Entry, Token},
};

/// The unread part of a valid JSON text.
#[derive(Clone, Copy)]
struct JsonTokens<'a>(&'a [u8]);

impl<'a> JsonTokens<'a> {
    /// Skips separators, and returns whether the current container has a further element.
    fn has_next(&mut self) -> bool {
        let separators = self.0.iter().take_while(|byte| matches!(byte, b',' | b':') || byte.is_ascii_whitespace());
        self.0 = &self.0[separators.count()..];
        !matches!(self.0.first(), None | Some(b']' | b'}'))
    }

    /// Returns the next bracket, string, number or word.
    fn token(&mut self) -> &'a [u8] {
        self.has_next();
        let length = match self.0.first() {
            None => 0,
            Some(b'[' | b']' | b'{' | b'}') => 1,
            Some(b'"') => {
                let mut end = 1;
                while let Some(&byte) = self.0.get(end).filter(|&&byte| byte != b'"') {
                    end += if byte == b'\\' { 2 } else { 1 };
                }
                end + 1
            }
            Some(_) => self.0.iter().take_while(|byte| !b",]} \t\r\n".contains(byte)).count(),
        };
        self.0.split_off(..length.min(self.0.len())).unwrap_or_default()
    }

    /// Returns the text of the next value.
    fn value(&mut self) -> &'a [u8] {
        self.has_next();
        let start = self.0;
        let mut depth = 0_usize;
        loop {
            match self.token() {
                b"[" | b"{" => depth += 1,
                b"]" | b"}" | b"" => depth = depth.saturating_sub(1),
                _ => {}
            }
            if depth == 0 {
                return &start[..start.len() - self.0.len()];
            }
        }
    }

    /// Returns the quoted keys and the values of an object whose bracket has been read.
    fn entries(mut self) -> impl Iterator<Item = Entry<'a>> {
        std::iter::from_fn(move || self.has_next().then(|| (self.token(), self.value())))
    }
}

/// Checks that a container may follow inside `depth` others. Without types, any two may be a variant and its fields.
fn enter_container(memory: &ValueMemory<'_>, depth: u16) -> Result<u16, DecodeError> {
    memory.depth.enter_container(depth, depth / 2)?;
    Ok(depth + 1)
}

/// Returns the text of a MessagePack key in JSON, without its quotes and escapes.
fn key_text(key: &[u8]) -> Result<String, DecodeError> {
    let mut text = Vec::new();
    match Token::of(key) {
        Some(Token::Text(name)) => text.extend_from_slice(name),
        Some(Token::Scalar(scalar)) if scalar != [NIL] => put_scalar(scalar, &mut text)?,
        _ => return Err(DecodeError::custom("JSON cannot represent the key of a map")),
    }
    String::from_utf8(text).map_err(|_| DecodeError::NotUtf8)
}

/// Appends the JSON text of a [`Token::Scalar`].
fn put_scalar(scalar: &[u8], out: &mut Vec<u8>) -> Result<(), DecodeError> {
    let written = match (scalar, float(scalar)) {
        (_, Some(number)) if !number.is_finite() => return Err(DecodeError::custom(NOT_REPRESENTABLE)),
        ([F32, ..], Some(number)) => serde_json::to_writer(out, &(number as f32)),
        (_, Some(number)) => serde_json::to_writer(out, &number),
        ([NIL], _) => serde_json::to_writer(out, &()),
        ([FALSE | TRUE], _) => serde_json::to_writer(out, &(scalar == [TRUE])),
        _ if scalar == SOME_NIL => return Err(DecodeError::custom(NOT_REPRESENTABLE)),
        _ if scalar.starts_with(&U128) => serde_json::to_writer(out, &integer::<u128>(scalar)?),
        _ => serde_json::to_writer(out, &integer::<i128>(scalar)?),
    };
    written.map_err(DecodeError::custom)
}

fn integer<T: serde::de::DeserializeOwned>(scalar: &[u8]) -> Result<T, DecodeError> {
    super::decode(scalar).map_err(DecodeError::custom)
}

/// Returns the value of an encoded `f32` or `f64`.
fn float(value: &[u8]) -> Option<f64> {
    match value {
        [F32, bytes @ ..] => Some(f32::from_be_bytes(bytes.try_into().ok()?).into()),
        [F64, bytes @ ..] => Some(f64::from_be_bytes(bytes.try_into().ok()?)),
        _ => None,
    }
}

#[cfg(test)]
mod tests;
