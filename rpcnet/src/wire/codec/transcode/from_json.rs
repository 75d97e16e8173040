//! Converts JSON to MessagePack.

use std::collections::BTreeMap;

use bytes::Bytes;
use serde::{
    Serialize,
    de::{Error as _, IgnoredAny},
};

use super::{JsonTokens, enter_container, float, integer, key_text, pairing::Pairing, renamed::Unnamed, tensor};
use crate::{
    RpcError,
    wire::codec::{
        ValueMemory,
        decode::DecodeError,
        encode,
        marker::*,
        untyped::{Entry, Token, Tokens, not_converted, put_header},
    },
};

/// Returns the MessagePack message for a JSON text. `guide` is MessagePack as well.
///
/// # Errors
///
/// Returns an error if the text is invalid, or nested more deeply than `memory` permits.
pub(crate) fn from_json(text: &[u8], guide: Option<&[u8]>, memory: &ValueMemory<'_>) -> Result<Vec<u8>, RpcError> {
    serde_json::from_slice::<IgnoredAny>(text).map_err(|error| not_converted(DecodeError::custom(error)))?;
    let convert = |plan: Plan| {
        memory.with_enough_stack(|| {
            let (tokens, out, pairing) = (JsonTokens(text), Vec::new(), Pairing::default());
            let mut converter =
                Converter { tokens, out, memory, plan, pairing, is_known: true, has_added: false, has_list: false };
            converter.value(guide, 0).map(|()| converter).map_err(not_converted)
        })
    };
    let mut last = convert(Plan { mode: Mode::Complete, pairs: false, rounds: false })?;
    if !last.is_known && last.has_list {
        last = convert(Plan { pairs: true, ..last.plan })?;
    }
    if !last.is_known && last.has_added {
        last = convert(Plan { mode: Mode::Keep, ..last.plan })?;
    }
    if last.out.len() > text.len().max(WIDENED_BYTES_MAX) {
        last = convert(Plan { rounds: true, ..last.plan })?;
    }
    Ok(last.out)
}

/// The size up to which a message may outgrow its text, so that a worker with `f64` in place of `f32` gets all digits.
/// A larger one could exceed the worker's limit, although the text is within it.
const WIDENED_BYTES_MAX: usize = 1 << 20;

/// Returns whether `text` is a JSON object with a key outside of `names`.
pub(crate) fn has_other_keys(text: &[u8], names: &[&str]) -> bool {
    let mut tokens = JsonTokens(text);
    let is_other = |key: &[u8]| string(key).is_ok_and(|key| !names.contains(&&*key));
    serde_json::from_slice::<IgnoredAny>(text).is_ok()
        && tokens.token() == b"{"
        && tokens.entries().any(|(key, _)| is_other(key))
}

#[derive(Clone, Copy, PartialEq)]
enum Mode {
    /// Takes missing fields from the guide, and the values that its types have read from another kind, such as `"7"`.
    Complete,
    /// Takes no values from the guide. Its missing field may be the text's unknown one, under another name.
    Keep,
}

/// The choices for one attempt at the conversion.
#[derive(Clone, Copy)]
struct Plan {
    mode: Mode,
    /// Whether elements get their guides by content instead of position.
    pairs: bool,
    /// Whether a number becomes the guide's `f32` if it is the shortest text of one.
    rounds: bool,
}

struct Converter<'a> {
    tokens: JsonTokens<'a>,
    out: Vec<u8>,
    memory: &'a ValueMemory<'a>,
    plan: Plan,
    pairing: Pairing,
    /// Whether the guide has contained all values so far.
    is_known: bool,
    /// Whether [`Mode::Complete`] has taken a value from the guide.
    has_added: bool,
    /// Whether an array with a guide has had several elements.
    has_list: bool,
}

impl Converter<'_> {
    fn value(&mut self, guide: Option<&[u8]>, depth: u16) -> Result<(), DecodeError> {
        match self.tokens.token() {
            b"{" => self.map(guide, enter_container(self.memory, depth)?),
            b"[" => self.array(guide, enter_container(self.memory, depth)?),
            token => self.scalar(token, guide),
        }
    }

    fn map(&mut self, guide: Option<&[u8]>, depth: u16) -> Result<(), DecodeError> {
        let mut known = known_entries(guide).unwrap_or_else(|| {
            self.is_known = false;
            BTreeMap::new()
        });
        let is_tensor = self.is_tensor(&known);
        let dtype = known.get("dtype").map(|&(_, dtype)| dtype).unwrap_or_default();
        let (start, mut length) = (self.out.len(), 0);
        let mut unnamed = None;
        while self.tokens.has_next() {
            let name = string(self.tokens.token())?;
            if is_tensor && name == "values" {
                let values = self.tokens.value();
                if self.plan.pairs
                    && self.plan.mode == Mode::Keep
                    && let Some((key, _)) = known.remove("data")
                {
                    self.out.extend_from_slice(key);
                    self.put(&Bytes::from(tensor::data(dtype, values)?))?;
                    length += 1;
                }
                // Another element may have been the origin of the guide's data.
                self.has_added |= self.plan.pairs;
                continue;
            }
            let guide = match known.remove(&name) {
                Some((key, value)) => {
                    self.out.extend_from_slice(key);
                    Some(value)
                }
                None => {
                    self.put(&name)?;
                    self.is_known = false;
                    let unnamed =
                        (!known.is_empty()).then(|| unnamed.get_or_insert_with(|| Unnamed::new(&known, self.tokens)));
                    unnamed.and_then(|unnamed| unnamed.take(&name, self.tokens))
                }
            };
            self.value(guide, depth)?;
            length += 1;
        }
        for (name, (key, value)) in known {
            let is_of_tensor = is_tensor && matches!(&*name, "dtype" | "data");
            if is_of_tensor || self.plan.mode == Mode::Complete {
                self.has_added |= !is_of_tensor;
                self.out.extend_from_slice(key);
                self.out.extend_from_slice(value);
                length += 1;
            }
        }
        self.end(start, EMPTY_MAP, length);
        Ok(())
    }

    /// Returns whether the current object has a tensor's `values`, for which the guide has `dtype` and `data`.
    fn is_tensor(&self, known: &BTreeMap<String, Entry<'_>>) -> bool {
        let has = |name: &[u8]| self.tokens.entries().any(|(key, _)| key == name);
        let is_in_guide = known.contains_key("dtype") && known.contains_key("data") && !known.contains_key("values");
        is_in_guide && has(b"\"values\"") && !has(b"\"data\"")
    }

    fn array(&mut self, guide: Option<&[u8]>, depth: u16) -> Result<(), DecodeError> {
        let mut elements = Tokens(guide.unwrap_or_default());
        let mut paired = None;
        match elements.token() {
            Ok(Token::Array(length)) if self.plan.pairs => {
                paired = self.pairing.for_text(self.tokens, elements, length, self.memory)?.map(Vec::into_iter);
            }
            Ok(Token::Array(_)) => {}
            Ok(Token::Binary(bytes)) if self.skip_bytes(bytes) => {
                self.out.extend_from_slice(guide.unwrap_or_default());
                return Ok(());
            }
            _ => (elements, self.is_known) = (Tokens(&[]), false),
        }
        let (start, mut length) = (self.out.len(), 0);
        while self.tokens.has_next() {
            let guide = paired.as_mut().map_or_else(|| elements.value().ok(), |paired| paired.next().flatten());
            self.value(guide, depth)?;
            length += 1;
        }
        self.has_list |= length > 1 && guide.is_some();
        self.end(start, EMPTY_ARRAY, length);
        Ok(())
    }

    /// Skips the rest of the current array if it consists of `bytes`.
    fn skip_bytes(&mut self, bytes: &[u8]) -> bool {
        let mut tokens = self.tokens;
        let are_equal = bytes.iter().all(|&byte| parse(tokens.token()) == Some(byte)) && tokens.token() == b"]";
        if are_equal {
            self.tokens = tokens;
        }
        are_equal
    }

    /// Reads the closing bracket, and inserts the header of the container whose elements begin at `start`.
    fn end(&mut self, start: usize, empty: u8, length: u32) {
        self.tokens.token();
        let end = self.out.len();
        put_header(&mut self.out, empty, length);
        let header_bytes = self.out.len() - end;
        self.out[start..].rotate_right(header_bytes);
    }

    fn scalar(&mut self, token: &[u8], guide: Option<&[u8]>) -> Result<(), DecodeError> {
        let start = self.out.len();
        match token {
            b"null" if guide == Some(&SOME_NIL[..]) => self.out.extend_from_slice(&SOME_NIL),
            b"null" => self.out.push(NIL),
            b"true" => self.out.push(TRUE),
            b"false" => self.out.push(FALSE),
            [b'"', ..] => self.put(&string(token)?)?,
            _ => self.number(token, guide.unwrap_or_default())?,
        }
        let written = &self.out[start..];
        match guide {
            Some(guide) if guide == written => {}
            Some(guide @ [F32, ..]) if float(guide) == float(written).map(|number| f64::from(number as f32)) => {}
            Some(guide) if self.plan.mode == Mode::Complete && guide != [NIL] && !have_same_kind(guide, written) => {
                self.out.truncate(start);
                self.out.extend_from_slice(guide);
                self.has_added = true;
            }
            _ => self.is_known = false,
        }
        Ok(())
    }

    /// Appends a number with all of its digits, which a guide's `f32` may have lost. See also [`Plan::rounds`].
    fn number(&mut self, token: &[u8], guide: &[u8]) -> Result<(), DecodeError> {
        let is_float = float(guide).is_some();
        if let Some(number) = parse::<i128>(token).filter(|_| !is_float && token != b"-0") {
            return self.put(&number);
        }
        if let Some(number) = parse::<u128>(token).filter(|_| !is_float) {
            return self.put(&number);
        }
        if !is_float {
            return self.put(&serde_json::from_slice::<serde_json::Number>(token).map_err(DecodeError::custom)?);
        }
        match serde_json::from_slice::<f64>(token).map_err(DecodeError::custom)? {
            number if guide.starts_with(&[F32]) && f64::from(number as f32) == number => self.put(&(number as f32)),
            number if guide.starts_with(&[F32]) && self.plan.rounds && is_text_of_f32(number) => {
                self.put(&(number as f32))
            }
            number => self.put(&number),
        }
    }

    fn put(&mut self, value: &impl Serialize) -> Result<(), DecodeError> {
        encode(value, &mut self.out).map_err(DecodeError::custom)
    }
}

/// Returns whether the shortest text of the nearest `f32` has this value.
fn is_text_of_f32(number: f64) -> bool {
    format!("{:e}", number as f32).parse() == Ok(number)
}

/// Returns the entries of a guide by the text of their keys, or `None` if it is no map.
pub(super) fn known_entries(guide: Option<&[u8]>) -> Option<BTreeMap<String, Entry<'_>>> {
    let entries = Tokens(guide?).entries().ok()?;
    entries.into_iter().map(|entry| Some((key_text(entry.0).ok()?, entry))).collect()
}

/// Returns whether both values are texts, numbers or booleans, for example.
fn have_same_kind(one: &[u8], other: &[u8]) -> bool {
    let kind = |value: &[u8]| {
        let is_number = float(value).is_some() || value.starts_with(&U128) || integer::<i128>(value).is_ok();
        (matches!(Token::of(value), Some(Token::Text(_))), is_number, matches!(value, [FALSE | TRUE]))
    };
    kind(one) == kind(other)
}

pub(super) fn string(token: &[u8]) -> Result<String, DecodeError> {
    serde_json::from_slice(token).map_err(DecodeError::custom)
}

pub(super) fn parse<T: std::str::FromStr>(token: &[u8]) -> Option<T> {
    str::from_utf8(token).ok()?.parse().ok()
}
