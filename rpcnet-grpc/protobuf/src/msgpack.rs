//! Reads and writes MessagePack, with the extensions of `docs/WIRE.md`.

use simdutf8::basic::from_utf8;

use crate::{
    error::{TranscodeError, Transcoded, invalid},
    short_bytes::Literal,
};

const FIX_MAP: u8 = 0x80;
const FIX_ARRAY: u8 = 0x90;
const FIX_STR: u8 = 0xa0;
pub(crate) const NIL: u8 = 0xc0;
const FALSE: u8 = 0xc2;
const TRUE: u8 = 0xc3;
const BIN_8: u8 = 0xc4;
const BIN_16: u8 = 0xc5;
const BIN_32: u8 = 0xc6;
const FLOAT_32: u8 = 0xca;
const FLOAT_64: u8 = 0xcb;
const UINT_8: u8 = 0xcc;
const UINT_16: u8 = 0xcd;
const UINT_32: u8 = 0xce;
const UINT_64: u8 = 0xcf;
const INT_8: u8 = 0xd0;
const INT_16: u8 = 0xd1;
const INT_32: u8 = 0xd2;
const INT_64: u8 = 0xd3;
const FIX_EXT_1: u8 = 0xd4;
const FIX_EXT_16: u8 = 0xd8;
const STR_8: u8 = 0xd9;
const STR_16: u8 = 0xda;
const STR_32: u8 = 0xdb;
const ARRAY_16: u8 = 0xdc;
const ARRAY_32: u8 = 0xdd;
const MAP_16: u8 = 0xde;
const MAP_32: u8 = 0xdf;
const FIX_NEGATIVE: u8 = 0xe0;

const EXT_SOME: u8 = 0;
const EXT_POSITIVE: u8 = 1;
const EXT_NEGATIVE: u8 = 2;
pub(crate) const SOME_NIL: [u8; 3] = [FIX_EXT_1, EXT_SOME, NIL];

const FIX_COUNT_MAX: usize = 15;
const FIX_STR_MAX: usize = 31;

/// A scalar, or the start of a container.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Token<'a> {
    Nil,
    SomeNil,
    Bool(bool),
    Unsigned(u64),
    Signed(i64),
    WideUnsigned(&'a [u8; 16]),
    WideSigned(&'a [u8; 16]),
    F32(f32),
    F64(f64),
    Str(&'a [u8]),
    Bin(&'a [u8]),
    Array(usize),
    Map(usize),
}

impl<'a> Token<'a> {
    /// Returns an integer of up to 64 bits.
    #[inline]
    pub(crate) fn integer(self) -> Option<i128> {
        match self {
            Self::Unsigned(number) => Some(number.into()),
            Self::Signed(number) => Some(number.into()),
            _ => None,
        }
    }

    /// Returns the digits of an integer of any size.
    pub(crate) fn digits(self) -> Option<String> {
        match self {
            Self::WideUnsigned(bytes) => Some(u128::from_be_bytes(*bytes).to_string()),
            Self::WideSigned(bytes) => Some(i128::from_be_bytes(*bytes).to_string()),
            _ => self.integer().map(|number| number.to_string()),
        }
    }

    /// Also accepts integers, as serde does.
    #[inline]
    pub(crate) fn float(self) -> Option<f64> {
        match self {
            Self::F64(number) => Some(number),
            Self::F32(number) => Some(number.into()),
            _ => self.integer().map(|number| number as f64),
        }
    }

    pub(crate) fn text(self) -> Option<&'a str> {
        if let Self::Str(bytes) = self { from_utf8(bytes).ok() } else { None }
    }
}

/// Returns whether bytes are UTF-8. Most texts are short and ASCII, which is faster to check.
#[inline]
pub(crate) fn is_text(bytes: &[u8]) -> bool {
    /// The length from which simdutf8 is faster.
    const LONG_BYTES: usize = 64;
    (bytes.len() < LONG_BYTES && bytes.is_ascii()) || from_utf8(bytes).is_ok()
}

/// An entry of a map.
#[derive(Clone, Copy)]
pub(crate) struct Entry<'a> {
    /// The key, if it is a text.
    pub(crate) name: Option<&'a str>,
    pub(crate) value: &'a [u8],
    /// The encoded key and value.
    pub(crate) encoded: &'a [u8],
}

/// The unread part of a value.
#[derive(Clone, Copy)]
pub(crate) struct Reader<'a>(pub(crate) &'a [u8]);

impl<'a> Reader<'a> {
    #[inline]
    pub(crate) fn token(&mut self) -> Transcoded<Token<'a>> {
        let [marker] = *self.array()?;
        Ok(match marker {
            ..FIX_MAP => Token::Unsigned(marker.into()),
            FIX_MAP..FIX_ARRAY => Token::Map((marker - FIX_MAP).into()),
            FIX_ARRAY..FIX_STR => Token::Array((marker - FIX_ARRAY).into()),
            FIX_STR..NIL => Token::Str(self.take((marker - FIX_STR).into())?),
            NIL => Token::Nil,
            FALSE | TRUE => Token::Bool(marker == TRUE),
            BIN_8 => Token::Bin(self.sized::<1>()?),
            BIN_16 => Token::Bin(self.sized::<2>()?),
            BIN_32 => Token::Bin(self.sized::<4>()?),
            FLOAT_32 => Token::F32(f32::from_be_bytes(*self.array()?)),
            FLOAT_64 => Token::F64(f64::from_be_bytes(*self.array()?)),
            UINT_8 => Token::Unsigned(self.number::<1>()?),
            UINT_16 => Token::Unsigned(self.number::<2>()?),
            UINT_32 => Token::Unsigned(self.number::<4>()?),
            UINT_64 => Token::Unsigned(self.number::<8>()?),
            INT_8 => Token::Signed(i8::from_be_bytes(*self.array()?).into()),
            INT_16 => Token::Signed(i16::from_be_bytes(*self.array()?).into()),
            INT_32 => Token::Signed(i32::from_be_bytes(*self.array()?).into()),
            INT_64 => Token::Signed(i64::from_be_bytes(*self.array()?)),
            FIX_EXT_1 if self.skip_prefix(&[EXT_SOME, NIL]) => Token::SomeNil,
            FIX_EXT_16 if self.skip_prefix(&[EXT_POSITIVE]) => Token::WideUnsigned(self.array()?),
            FIX_EXT_16 if self.skip_prefix(&[EXT_NEGATIVE]) => Token::WideSigned(self.array()?),
            STR_8 => Token::Str(self.sized::<1>()?),
            STR_16 => Token::Str(self.sized::<2>()?),
            STR_32 => Token::Str(self.sized::<4>()?),
            ARRAY_16 => Token::Array(self.number::<2>()? as usize),
            ARRAY_32 => Token::Array(self.number::<4>()? as usize),
            MAP_16 => Token::Map(self.number::<2>()? as usize),
            MAP_32 => Token::Map(self.number::<4>()? as usize),
            FIX_NEGATIVE.. => Token::Signed((marker as i8).into()),
            _ => return Err(malformed()),
        })
    }

    /// Reads the next value if it is an integer in a form without a sign.
    #[inline(always)]
    pub(crate) fn next_if_unsigned(&mut self) -> Option<u64> {
        let (number, rest) = match *self.0 {
            [number @ ..FIX_MAP, ref rest @ ..] => (number.into(), rest),
            [UINT_8, number, ref rest @ ..] => (number.into(), rest),
            [UINT_16, high, low, ref rest @ ..] => (u16::from_be_bytes([high, low]).into(), rest),
            [UINT_32, ..] => return self.next_if_marked(UINT_32).map(|bytes| u32::from_be_bytes(bytes).into()),
            _ => return self.next_if_marked(UINT_64).map(u64::from_be_bytes),
        };
        self.0 = rest;
        Some(number)
    }

    #[inline(always)]
    pub(crate) fn next_if_f32(&mut self) -> Option<f32> {
        self.next_if_marked(FLOAT_32).map(f32::from_be_bytes)
    }

    #[inline(always)]
    pub(crate) fn next_if_f64(&mut self) -> Option<f64> {
        self.next_if_marked(FLOAT_64).map(f64::from_be_bytes)
    }

    #[inline(always)]
    pub(crate) fn next_if_bool(&mut self) -> Option<bool> {
        let [marker @ (FALSE | TRUE), ref rest @ ..] = *self.0 else { return None };
        self.0 = rest;
        Some(marker == TRUE)
    }

    /// Reads the next value if it is a text of up to 255 bytes.
    #[inline(always)]
    pub(crate) fn next_if_short_str(&mut self) -> Option<&'a [u8]> {
        let (length, rest) = match *self.0 {
            [marker @ FIX_STR..NIL, ref rest @ ..] => (marker - FIX_STR, rest),
            [STR_8, length, ref rest @ ..] => (length, rest),
            _ => return None,
        };
        let (text, rest) = rest.split_at_checked(length.into())?;
        self.0 = rest;
        Some(text)
    }

    /// Reads the start of a map of up to 15 entries, and returns their number.
    #[inline(always)]
    pub(crate) fn next_if_small_map(&mut self) -> Option<usize> {
        let [marker @ FIX_MAP..FIX_ARRAY, ref rest @ ..] = *self.0 else { return None };
        self.0 = rest;
        Some((marker - FIX_MAP).into())
    }

    #[inline(always)]
    fn next_if_marked<const N: usize>(&mut self, marker: u8) -> Option<[u8; N]> {
        let (bytes, rest) = self.0.strip_prefix(&[marker])?.split_first_chunk()?;
        self.0 = rest;
        Some(*bytes)
    }

    /// Skips a literal if it is next, and returns whether it was.
    #[inline(always)]
    pub(crate) fn skip_literal(&mut self, literal: &Literal) -> bool {
        let Some(rest) = literal.strip_from(self.0) else { return false };
        self.0 = rest;
        true
    }

    /// Skips these bytes if they are next, and returns whether they were.
    #[inline]
    pub(crate) fn skip_prefix(&mut self, prefix: &[u8]) -> bool {
        let Some(rest) = self.0.strip_prefix(prefix) else { return false };
        self.0 = rest;
        true
    }

    /// Reads a whole value without recursion, and returns its encoding.
    pub(crate) fn value(&mut self) -> Transcoded<&'a [u8]> {
        let start = self.0;
        let mut tokens_left = 1_usize;
        while tokens_left > 0 {
            let parts = match self.token()? {
                Token::Array(count) => count,
                Token::Map(count) => count.saturating_mul(2),
                _ => 0,
            };
            tokens_left = (tokens_left - 1).saturating_add(parts);
        }
        Ok(&start[..start.len() - self.0.len()])
    }

    pub(crate) fn entry(&mut self) -> Transcoded<Entry<'a>> {
        let start = self.0;
        let key = self.value()?;
        let value = self.value()?;
        Ok(Entry { name: Reader(key).token()?.text(), value, encoded: &start[..key.len() + value.len()] })
    }

    /// Returns the entry with this key, if the next value is a map that has one.
    pub(crate) fn find(mut self, name: &str) -> Option<Entry<'a>> {
        let Token::Map(count) = self.token().ok()? else { return None };
        (0..count).map_while(|_| self.entry().ok()).find(|entry| entry.name == Some(name))
    }

    /// Returns the first token of the value that [`Self::find`] finds.
    pub(crate) fn find_token(self, name: &str) -> Option<Token<'a>> {
        Reader(self.find(name)?.value).token().ok()
    }

    #[inline]
    fn array<const N: usize>(&mut self) -> Transcoded<&'a [u8; N]> {
        let (bytes, rest) = self.0.split_first_chunk().ok_or_else(malformed)?;
        self.0 = rest;
        Ok(bytes)
    }

    #[inline]
    fn number<const N: usize>(&mut self) -> Transcoded<u64> {
        Ok(self.array::<N>()?.iter().fold(0, |number, byte| (number << u8::BITS) | u64::from(*byte)))
    }

    #[inline]
    fn take(&mut self, length: usize) -> Transcoded<&'a [u8]> {
        self.0.split_off(..length).ok_or_else(malformed)
    }

    /// Reads a length of `N` bytes, and as many bytes as it says.
    fn sized<const N: usize>(&mut self) -> Transcoded<&'a [u8]> {
        let length = self.number::<N>()?;
        self.take(length as usize)
    }
}

#[cold]
fn malformed() -> TranscodeError {
    invalid("the value is truncated, or is not MessagePack")
}

#[inline(always)]
fn write_marked<const N: usize>(out: &mut Vec<u8>, marker: u8, bytes: [u8; N]) {
    out.push(marker);
    out.extend_from_slice(&bytes);
}

/// Writes a number with the first of the markers for 8, 16 and 32 bits that fits.
#[inline(always)]
fn write_shortest(out: &mut Vec<u8>, [small, medium, large]: [u8; 3], number: u32) {
    if let Ok(number) = u8::try_from(number) {
        write_marked(out, small, [number]);
    } else if let Ok(number) = u16::try_from(number) {
        write_marked(out, medium, number.to_be_bytes());
    } else {
        write_marked(out, large, number.to_be_bytes());
    }
}

#[inline(always)]
pub(crate) fn write_u64(out: &mut Vec<u8>, number: u64) {
    if number < FIX_MAP.into() {
        out.push(number as u8);
    } else if let Ok(number) = u32::try_from(number) {
        write_shortest(out, [UINT_8, UINT_16, UINT_32], number);
    } else {
        write_marked(out, UINT_64, number.to_be_bytes());
    }
}

pub(crate) fn write_unsigned(out: &mut Vec<u8>, number: u128) {
    if let Ok(number) = u64::try_from(number) {
        write_u64(out, number);
    } else {
        out.push(FIX_EXT_16);
        write_marked(out, EXT_POSITIVE, number.to_be_bytes());
    }
}

#[inline]
pub(crate) fn write_integer(out: &mut Vec<u8>, number: i128) {
    if let Ok(number) = u128::try_from(number) {
        write_unsigned(out, number);
    } else if number >= (FIX_NEGATIVE as i8).into() {
        out.push(number as u8);
    } else if let Ok(number) = i8::try_from(number) {
        write_marked(out, INT_8, number.to_be_bytes());
    } else if let Ok(number) = i16::try_from(number) {
        write_marked(out, INT_16, number.to_be_bytes());
    } else if let Ok(number) = i32::try_from(number) {
        write_marked(out, INT_32, number.to_be_bytes());
    } else if let Ok(number) = i64::try_from(number) {
        write_marked(out, INT_64, number.to_be_bytes());
    } else {
        out.push(FIX_EXT_16);
        write_marked(out, EXT_NEGATIVE, number.to_be_bytes());
    }
}

#[inline(always)]
pub(crate) fn write_bool(out: &mut Vec<u8>, value: bool) {
    out.push(if value { TRUE } else { FALSE });
}

#[inline(always)]
pub(crate) fn write_f32(out: &mut Vec<u8>, number: f32) {
    write_marked(out, FLOAT_32, number.to_be_bytes());
}

#[inline(always)]
pub(crate) fn write_f64(out: &mut Vec<u8>, number: f64) {
    write_marked(out, FLOAT_64, number.to_be_bytes());
}

#[inline]
pub(crate) fn write_str(out: &mut Vec<u8>, text: impl AsRef<[u8]>) {
    let text = text.as_ref();
    match text.len() {
        length @ ..=FIX_STR_MAX => out.push(FIX_STR + length as u8),
        length => write_shortest(out, [STR_8, STR_16, STR_32], length as u32),
    }
    out.extend_from_slice(text);
}

pub(crate) fn write_bin(out: &mut Vec<u8>, bytes: &[u8]) {
    write_shortest(out, [BIN_8, BIN_16, BIN_32], bytes.len() as u32);
    out.extend_from_slice(bytes);
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Container {
    Array,
    Map,
}

impl Container {
    /// Starts a container whose number of parts is known.
    pub(crate) fn write(self, out: &mut Vec<u8>, count: usize) {
        self.start(out).finish(out, count);
    }

    #[inline]
    pub(crate) fn start(self, out: &mut Vec<u8>) -> PendingCount {
        out.push(0);
        PendingCount { container: self, position: out.len() - 1 }
    }
}

/// The header of a container whose parts are counted while they are written.
pub(crate) struct PendingCount {
    container: Container,
    position: usize,
}

impl PendingCount {
    #[inline]
    pub(crate) fn finish(self, out: &mut Vec<u8>, count: usize) {
        let [small, medium, large] = match self.container {
            Container::Array => [FIX_ARRAY, ARRAY_16, ARRAY_32],
            Container::Map => [FIX_MAP, MAP_16, MAP_32],
        };
        let after = self.position + 1;
        if count <= FIX_COUNT_MAX {
            out[self.position] = small + count as u8;
        } else if let Ok(count) = u16::try_from(count) {
            out[self.position] = medium;
            out.splice(after..after, count.to_be_bytes());
        } else {
            out[self.position] = large;
            out.splice(after..after, (count as u32).to_be_bytes());
        }
    }
}
