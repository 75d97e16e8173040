//! Converts MessagePack to JSON.

use std::{cell::LazyCell, collections::BTreeMap};

use serde::{Serialize, de::Error as _};

use super::{JsonTokens, enter_container, key_text, pairing::Pairing, put_scalar, tensor};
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
    let mut convert = |pairs: bool| {
        memory.with_enough_stack(|| {
            out.truncate(start);
            let (tokens, pairing) = (Tokens(message), pairs.then(Pairing::default));
            let mut converter =
                Converter { tokens, out: &mut *out, memory: &memory, pairing, is_known: true, has_list: false };
            (converter.value(guide, 0).map(|()| converter.is_known), converter.has_list)
        })
    };
    let is_known = match convert(false) {
        (Ok(false) | Err(_), true) => convert(true).0,
        (is_known, _) => is_known,
    };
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
    /// Exists if elements get their guides by content instead of position.
    pairing: Option<Pairing>,
    /// Whether an array with a guide has had several elements.
    has_list: bool,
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
        // Each guide is used once, because repeated keys would otherwise multiply the work.
        let mut known: BTreeMap<_, _> = self.elements(guide, b"{").entries().collect();
        let has_data = known.contains_key(&b"\"data\""[..]);
        let dtype = LazyCell::new(|| tensor_dtype(whole));
        self.out.push(b'{');
        let first = self.out.len();
        for _ in 0..length {
            let name = key_text(self.tokens.value()?)?;
            let is_of_tensor = matches!(&*name, "dtype" | "data") && !has_data && dtype.is_some();
            if is_of_tensor && name == "dtype" {
                self.tokens.value()?;
                continue;
            }
            if self.out.len() > first {
                self.out.push(b',');
            }
            if is_of_tensor {
                let data = self.tokens.value()?;
                let values = known.remove(&b"\"values\""[..]).ok_or_else(|| DecodeError::custom(UNKNOWN_TENSOR))?;
                self.out.extend_from_slice(b"\"values\":");
                match (*dtype, &self.pairing) {
                    (Some(dtype), Some(_)) => tensor::put_values(dtype, data, self.out)?,
                    _ => self.out.extend_from_slice(values),
                }
                continue;
            }
            let key = self.out.len();
            self.put(&name)?;
            let guide = known.remove(&self.out[key..]);
            self.out.push(b':');
            self.value(guide, depth)?;
        }
        self.out.push(b'}');
        Ok(())
    }

    fn array(&mut self, length: u32, guide: Option<&[u8]>, depth: u16) -> Result<(), DecodeError> {
        let mut elements = self.elements(guide, b"[");
        self.has_list |= length > 1 && guide.is_some();
        let paired =
            self.pairing.as_mut().map(|pairing| pairing.for_message(self.tokens, length, elements, self.memory));
        let mut paired = paired.transpose()?.flatten().map(Vec::into_iter);
        self.out.push(b'[');
        for index in 0..length {
            if index > 0 {
                self.out.push(b',');
            }
            let guide = match &mut paired {
                Some(paired) => paired.next().flatten(),
                None => elements.has_next().then(|| elements.value()),
            };
            self.value(guide, depth)?;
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

/// Returns the encoded `dtype` of a map that has the fields of a tensor.
fn tensor_dtype(map: &[u8]) -> Option<&[u8]> {
    let fields = ["dtype", "shape", "data"].map(|name| find_field(map, |key| key == name));
    let tokens = fields.map(|field| field.and_then(Token::of));
    fields[0].filter(|_| matches!(tokens, [Some(Token::Text(_)), Some(Token::Array(_)), Some(Token::Binary(_))]))
}

const UNKNOWN_TENSOR: &str = "the form of a tensor in JSON depends on its type: update the director";
