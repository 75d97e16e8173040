//! Reads and rewrites MessagePack messages without their types.

use std::collections::BTreeMap;

use serde::de::Error as _;

use super::{Cursor, DEPTH, ReceivedLists, ResponseLimits, ValueMemory, decode::DecodeError, marker::*};
use crate::{ErrorKind, Executed, RpcError};

/// A value without parts, or the start of a container.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Token<'a> {
    Map(u32),
    Array(u32),
    /// The number of the row's list.
    Row(u8),
    Text(&'a [u8]),
    Binary(&'a [u8]),
    /// The whole encoding of nil, a boolean, a number or an extension.
    Scalar(&'a [u8]),
}

/// The unread part of a message.
#[derive(Clone, Copy)]
pub(super) struct Tokens<'a>(pub(super) &'a [u8]);

impl<'a> Tokens<'a> {
    pub(super) fn token(&mut self) -> Result<Token<'a>, DecodeError> {
        let start = *self;
        let marker = self.bytes(1)?[0];
        let bytes = match marker {
            0x80..=0x8f => return Ok(Token::Map(u32::from(marker & 0x0f))),
            0x90..=0x9f => return Ok(Token::Array(u32::from(marker & 0x0f))),
            0xa0..=0xbf => return self.bytes(u32::from(marker & 0x1f)).map(Token::Text),
            MAP_16 | MAP_32 => return self.length(marker - MAP_16 + 1).map(Token::Map),
            ARRAY_16 | ARRAY_32 => return self.length(marker - ARRAY_16 + 1).map(Token::Array),
            STR_8..=STR_32 => return self.data(marker - STR_8).map(Token::Text),
            BIN_8..=BIN_32 => return self.data(marker - BIN_8).map(Token::Binary),
            ROW => return Ok(Token::Row(self.bytes(1)?[0])),
            EXT_8..=EXT_32 => self.length(marker - EXT_8)?.saturating_add(1),
            FIX_EXT_1..=FIX_EXT_16 => 1 + (1 << (marker - FIX_EXT_1)),
            F32 => 4,
            F64 => 8,
            0xcc..=0xd3 => 1 << (marker & 3),
            _ => 0,
        };
        self.bytes(bytes)?;
        Ok(Token::Scalar(self.since(start)))
    }

    /// Returns the encoding of the next value, which must have no rows.
    pub(super) fn value(&mut self) -> Result<&'a [u8], DecodeError> {
        let start = *self;
        let mut values = 1_u64;
        while values > 0 {
            values = values - 1 + self.token()?.parts()?;
        }
        Ok(self.since(start))
    }

    /// Returns the encoded keys and values of the next value, which must be a map.
    pub(super) fn entries(mut self) -> Result<Vec<Entry<'a>>, DecodeError> {
        let Token::Map(length) = self.token()? else { return Err(DecodeError::custom("expected a map")) };
        (0..length).map(|_| Ok((self.value()?, self.value()?))).collect()
    }

    fn since(self, start: Self) -> &'a [u8] {
        &start.0[..start.0.len() - self.0.len()]
    }

    fn bytes(&mut self, length: u32) -> Result<&'a [u8], DecodeError> {
        self.0.split_off(..length as usize).ok_or(DecodeError::Truncated)
    }

    /// Reads a length. `size` selects 1, 2 or 4 bytes.
    fn length(&mut self, size: u8) -> Result<u32, DecodeError> {
        Ok(self.bytes(1 << size)?.iter().fold(0, |length, &byte| length << 8 | u32::from(byte)))
    }

    fn data(&mut self, size: u8) -> Result<&'a [u8], DecodeError> {
        let length = self.length(size)?;
        self.bytes(length)
    }
}

/// An encoded key and its value.
pub(super) type Entry<'a> = (&'a [u8], &'a [u8]);

impl<'a> Token<'a> {
    /// Returns the first token of a value.
    pub(super) fn of(value: &'a [u8]) -> Option<Self> {
        Tokens(value).token().ok()
    }

    /// Returns the number of values in the container that this token starts.
    fn parts(self) -> Result<u64, DecodeError> {
        match self {
            Self::Map(length) => Ok(2 * u64::from(length)),
            Self::Array(length) => Ok(length.into()),
            Self::Row(_) => Err(DecodeError::Marker(ROW)),
            Self::Text(_) | Self::Binary(_) | Self::Scalar(_) => Ok(0),
        }
    }
}

/// Appends the header of a map or an array. `empty` is the marker of an empty one.
pub(super) fn put_header(out: &mut Vec<u8>, empty: u8, length: u32) {
    let long = if empty == EMPTY_MAP { MAP_16 } else { ARRAY_16 };
    let bytes = length.to_be_bytes();
    match length {
        0..0x10 => out.push(empty | bytes[3]),
        0x10..0x1_0000 => out.extend_from_slice(&[long, bytes[2], bytes[3]]),
        _ => out.extend([long + 1].into_iter().chain(bytes)),
    }
}

/// Returns whether a message defines lists of field names. Outside of a stream, only such a message has rows.
pub(crate) fn defines_lists(message: &[u8]) -> bool {
    message.starts_with(&LIST)
}

/// Returns the message with a map in place of each row, or `None` if it can have no rows. `lists` come from the
/// earlier messages of its stream.
///
/// # Errors
///
/// Returns an error if the message is invalid, or if the result exceeds both `limits` and [`EXPANDED_BYTES_MAX`].
pub(crate) fn without_rows(
    message: &[u8],
    lists: &mut ReceivedLists,
    limits: ResponseLimits,
) -> Result<Option<Vec<u8>>, RpcError> {
    let mut cursor = Cursor::from(message);
    lists.read(&mut cursor, &ValueMemory::unlimited()).map_err(not_converted)?;
    if lists.count() == 0 {
        return Ok(None);
    }
    let bytes_max = limits.message_bytes_max.max(EXPANDED_BYTES_MAX);
    let expanded = expand(Tokens(cursor.buffered()), lists, bytes_max).map_err(not_converted)?;
    lists.end_message();
    expanded.map(Some).ok_or_else(|| RpcError::message_too_large(bytes_max).with_executed(Executed::No))
}

/// Returns `None` if the result would have more than `bytes_max`. Uses a loop, so that deep values need no stack.
fn expand(mut tokens: Tokens<'_>, lists: &ReceivedLists, bytes_max: usize) -> Result<Option<Vec<u8>>, DecodeError> {
    let mut out = Vec::with_capacity(tokens.0.len());
    // Each open row has its remaining names, and the number of values between its end and the next name.
    let mut rows: Vec<(Tokens<'_>, u64)> = Vec::new();
    let mut values = 1_u64;
    while out.len() <= bytes_max {
        if values == 0 {
            let Some((mut names, following)) = rows.pop() else { return Ok(Some(out)) };
            if names.0.is_empty() {
                values = following;
                continue;
            }
            out.extend_from_slice(names.value()?);
            rows.push((names, following));
            values = 1;
        }
        values -= 1;
        let start = tokens;
        match tokens.token()? {
            Token::Row(_) if rows.len() > usize::from(*DEPTH.end()) => {
                return Err(DecodeError::custom("the value is nested too deeply"));
            }
            Token::Row(number) => {
                let row = lists.row(number).ok_or(DecodeError::Marker(ROW))?;
                put_header(&mut out, EMPTY_MAP, row.len());
                rows.push((Tokens(row.names()), values));
                values = 0;
            }
            token => {
                values += token.parts()?;
                out.extend_from_slice(tokens.since(start));
            }
        }
    }
    Ok(None)
}

/// Returns the encoded value of the first field of a struct without rows whose name `matches`.
pub(crate) fn find_field(message: &[u8], matches: impl Fn(&str) -> bool) -> Option<&[u8]> {
    let mut tokens = Tokens(message);
    let Token::Map(length) = tokens.token().ok()? else { return None };
    for _ in 0..length {
        let (key, value) = (tokens.value().ok()?, tokens.value().ok()?);
        if matches!(Token::of(key), Some(Token::Text(name)) if str::from_utf8(name).is_ok_and(&matches)) {
            return Some(value);
        }
    }
    None
}

/// Returns a struct without rows in which the field `name` has the encoded `value`.
pub(crate) fn with_field(message: &[u8], name: &str, value: &[u8]) -> Option<Vec<u8>> {
    let mut entries = Tokens(message).entries().ok()?;
    entries.retain(|(key, _)| Token::of(key) != Some(Token::Text(name.as_bytes())));
    let mut out = Vec::with_capacity(message.len() + value.len());
    put_header(&mut out, EMPTY_MAP, u32::try_from(entries.len() + 1).ok()?);
    for (key, value) in entries {
        out.extend_from_slice(key);
        out.extend_from_slice(value);
    }
    super::encode(&name, &mut out).ok()?;
    out.extend_from_slice(value);
    Some(out)
}

/// Returns whether an encoded value equals `known`, apart from further entries in its maps. Neither has rows.
pub(crate) fn extends(value: &[u8], known: &[u8]) -> bool {
    let mut pairs = vec![(value, known)];
    while let Some((value, known)) = pairs.pop() {
        let (mut values, mut knowns) = (Tokens(value), Tokens(known));
        match (values.token(), knowns.token()) {
            _ if value == known => {}
            (Ok(Token::Array(length)), Ok(Token::Array(expected))) if length == expected => {
                pairs.extend((0..length).map_while(|_| values.value().ok().zip(knowns.value().ok())));
            }
            (Ok(Token::Map(_)), Ok(Token::Map(_))) => {
                let entries = BTreeMap::from_iter(Tokens(value).entries().unwrap_or_default());
                for (key, known) in Tokens(known).entries().unwrap_or_default() {
                    let Some(value) = entries.get(key) else { return false };
                    pairs.push((value, known));
                }
            }
            _ => return false,
        }
    }
    true
}

#[cold]
pub(super) fn not_converted(error: DecodeError) -> RpcError {
    RpcError::new(ErrorKind::Serialization, Executed::No, format!("cannot convert a message: {error}"))
}

/// The size that a message may always reach when its rows are replaced. Its receiver's limit is not known yet.
const EXPANDED_BYTES_MAX: usize = 64 << 20;

#[cfg(test)]
mod tests {
    use serde::Serialize;

    use super::*;
    use crate::wire::{Encoding, SentLists, encode, encode_item};

    #[derive(Serialize)]
    struct Tree {
        weight: (i64, f32, f64, u128, Option<Option<u8>>),
        #[serde(skip_serializing_if = "Vec::is_empty")]
        children: Vec<Tree>,
        data: Vec<u8>,
    }

    fn tree(depth: u8) -> Tree {
        let children = (0..depth * 6).map(|_| tree(depth - 1)).collect();
        Tree { weight: (-300, 1.5, 2.5, u128::MAX, Some(None)), children, data: vec![ROW; 300] }
    }

    fn expanded(message: &[u8], lists: &mut ReceivedLists) -> Result<Option<Vec<u8>>, RpcError> {
        without_rows(message, lists, ResponseLimits::DEFAULT)
    }

    #[test]
    fn items_without_their_rows_equal_items_that_never_had_any() -> Result<(), RpcError> {
        let (mut sent, mut received) = (SentLists::new(Encoding::Rows), ReceivedLists::default());
        for depth in [0, 3, 1, 0] {
            let [mut rows, mut maps] = [Vec::new(), Vec::new()];
            encode_item(&tree(depth), &mut sent, &mut rows)?;
            encode(&tree(depth), &mut maps)?;
            assert_eq!(expanded(&rows, &mut received)?, Some(maps));
        }
        Ok(())
    }

    #[test]
    fn a_value_extends_another_one_only_by_further_entries() -> Result<(), RpcError> {
        let message = |entries: &[(&str, u8)]| {
            let mut out = Vec::new();
            encode(&[BTreeMap::from_iter(entries.iter().copied())], &mut out).map(|()| out)
        };
        let known = message(&[("n", 1)])?;
        assert!(extends(&known, &known) && extends(&message(&[("added", 7), ("n", 1)])?, &known));
        assert!(!extends(&message(&[("n", 100)])?, &known) && !extends(&message(&[("other", 1)])?, &known));
        let mut pairs = Vec::new();
        encode(&[[("n", 1)]], &mut pairs)?;
        assert!(!extends(&pairs, &known));
        Ok(())
    }

    #[test]
    fn invalid_rows_are_errors() {
        let list = [ROW, 0xff, 0x91, 0xa1, b'x'];
        for value in [vec![ROW, 1, 7], vec![ROW, 0], vec![0xdd, 0xff, 0xff, 0xff, 0xff], [ROW, 0].repeat(20_000)] {
            assert!(expanded(&[&list[..], &value].concat(), &mut ReceivedLists::default()).is_err());
        }
    }

    #[test]
    fn expansion_stops_at_its_limit() -> Result<(), DecodeError> {
        let (mut lists, message) =
            (ReceivedLists::default(), [ROW, 0xff, 0x91, 0xa1, b'x', 0x92, ROW, 0, 1, ROW, 0, 2]);
        let mut cursor = Cursor::from(&message[..]);
        lists.read(&mut cursor, &ValueMemory::unlimited())?;
        let size = |bytes_max| expand(Tokens(cursor.buffered()), &lists, bytes_max).map(|out| out.map(|out| out.len()));
        assert_eq!((size(9)?, size(8)?), (Some(9), None));
        Ok(())
    }
}
