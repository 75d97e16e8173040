//! Converts MessagePack to JSON.

use std::collections::BTreeMap;

use serde::{Serialize, de::Error as _};

use super::{JsonTokens, enter_container, key_text, put_scalar};
use crate::{
    RpcError,
    wire::codec::{
        ResponseLimits, ValueMemory,
        decode::DecodeError,
        marker::*,
        number_text::NUMBER_NAME,
        untyped::{Token, Tokens, find_field, not_converted},
    },
};

/// Appends the JSON text of a MessagePack message. `guide` is JSON as well.
///
/// # Errors
///
/// Returns an error if the message is invalid or nested too deeply, or has a value whose form in JSON is not certain.
pub(crate) fn to_json(
    message: &[u8],
    guide: Option<&[u8]>,
    limits: ResponseLimits,
    out: &mut Vec<u8>,
) -> Result<(), RpcError> {
    let depth_max = || limits.depth_max;
    let memory = ValueMemory::unlimited().with_depth_max(&depth_max);
    let start = out.len();
    let is_known = memory.with_enough_stack(|| {
        out.truncate(start);
        let mut converter = Converter { tokens: Tokens(message), out: &mut *out, memory: &memory, is_known: true };
        converter.value(guide, 0).map(|()| converter.is_known)
    });
    if let (true, Some(guide)) = (is_known.map_err(not_converted)?, guide) {
        out.truncate(start);
        out.extend_from_slice(guide);
    }
    Ok(())
}

struct Converter<'a, 'm> {
    tokens: Tokens<'a>,
    out: &'a mut Vec<u8>,
    memory: &'a ValueMemory<'m>,
    /// Whether the guide has contained all values so far.
    is_known: bool,
}

impl Converter<'_, '_> {
    fn value(&mut self, guide: Option<&[u8]>, depth: u16) -> Result<(), DecodeError> {
        let (whole, start) = (self.tokens.0, self.out.len());
        match self.tokens.token()? {
            Token::Map(1) if self.number()? => {}
            Token::Map(length) => return self.map(whole, length, guide, enter_container(self.memory, depth)?),
            Token::Array(length) => return self.array(length, guide, enter_container(self.memory, depth)?),
            Token::Row(_) => return Err(DecodeError::Marker(ROW)),
            Token::Text(text) => self.put(simdutf8::basic::from_utf8(text).map_err(|_| DecodeError::NotUtf8)?)?,
            Token::Binary(bytes) => match guide {
                // The type has read a 128-bit integer or a text.
                Some(guide @ [b'"' | b'-' | b'0'..=b'9', ..]) => self.out.extend_from_slice(guide),
                _ => self.put(bytes)?,
            },
            Token::Scalar(scalar) => match (put_scalar(scalar, self.out), guide) {
                // The type reads `null` as this value, which is `Some(None)`, infinity or NaN.
                (Err(_), Some(b"null")) => self.out.extend_from_slice(b"null"),
                (result, _) => result?,
            },
        }
        self.is_known &= guide == Some(&self.out[start..]);
        Ok(())
    }

    /// Converts the next entry if it is the text of a `serde_json::Number`, and returns whether it was.
    fn number(&mut self) -> Result<bool, DecodeError> {
        let mut tokens = self.tokens;
        if tokens.token()? != Token::Text(NUMBER_NAME.as_bytes()) {
            return Ok(false);
        }
        let Token::Text(text @ [b'-' | b'0'..=b'9', ..]) = tokens.token()? else { return Ok(false) };
        serde_json::from_slice::<serde::de::IgnoredAny>(text).map_err(DecodeError::custom)?;
        self.out.extend_from_slice(text);
        self.tokens = tokens;
        Ok(true)
    }

    /// Converts the entries of the map at the start of `whole`.
    fn map(&mut self, whole: &[u8], length: u32, guide: Option<&[u8]>, depth: u16) -> Result<(), DecodeError> {
        let known: BTreeMap<_, _> = self.elements(guide, b"{").entries().collect();
        let find = |key: &[u8]| known.get(key).copied();
        self.out.push(b'{');
        let first = self.out.len();
        for _ in 0..length {
            let name = key_text(self.tokens.value()?)?;
            let is_of_tensor = matches!(&*name, "dtype" | "data") && find(b"\"data\"").is_none() && is_tensor(whole);
            if is_of_tensor && name == "dtype" {
                self.tokens.value()?;
                continue;
            }
            if self.out.len() > first {
                self.out.push(b',');
            }
            if is_of_tensor {
                self.tokens.value()?;
                self.out.extend_from_slice(b"\"values\":");
                self.out.extend_from_slice(find(b"\"values\"").ok_or_else(|| DecodeError::custom(UNKNOWN_TENSOR))?);
                continue;
            }
            let key = self.out.len();
            self.put(&name)?;
            let guide = find(&self.out[key..]);
            self.out.push(b':');
            self.value(guide, depth)?;
        }
        self.out.push(b'}');
        Ok(())
    }

    fn array(&mut self, length: u32, guide: Option<&[u8]>, depth: u16) -> Result<(), DecodeError> {
        let mut elements = self.elements(guide, b"[");
        self.out.push(b'[');
        for index in 0..length {
            if index > 0 {
                self.out.push(b',');
            }
            self.value(elements.has_next().then(|| elements.value()), depth)?;
        }
        self.out.push(b']');
        Ok(())
    }

    /// Returns the elements of a guide that starts with `bracket`, and otherwise none.
    fn elements<'g>(&mut self, guide: Option<&'g [u8]>, bracket: &[u8]) -> JsonTokens<'g> {
        let elements = guide.and_then(|guide| guide.strip_prefix(bracket));
        self.is_known &= elements.is_some();
        JsonTokens(elements.unwrap_or_default())
    }

    fn put(&mut self, value: &(impl Serialize + ?Sized)) -> Result<(), DecodeError> {
        serde_json::to_writer(&mut *self.out, value).map_err(DecodeError::custom)
    }
}

/// Returns whether a map has the fields of a tensor.
fn is_tensor(map: &[u8]) -> bool {
    let field = |name: &str| find_field(map, |key| key == name).and_then(Token::of);
    matches!(
        ["dtype", "shape", "data"].map(field),
        [Some(Token::Text(_)), Some(Token::Array(_)), Some(Token::Binary(_))]
    )
}

const UNKNOWN_TENSOR: &str = "the form of a tensor in JSON depends on its type: update the director";
