//! Reads JSON piece by piece. It keeps the digits of numbers, which serde would round.

use std::borrow::Cow;

use serde::de::IgnoredAny;

use crate::error::{TranscodeError, Transcoded, invalid};

/// A position in a JSON text.
#[derive(Clone, Copy)]
pub(super) struct Cursor<'a> {
    whole: &'a str,
    rest: &'a str,
}

impl<'a> Cursor<'a> {
    pub(super) fn new(json: &'a [u8]) -> Transcoded<Self> {
        let whole = simdutf8::basic::from_utf8(json).map_err(|_| invalid("invalid JSON: expected UTF-8"))?;
        Ok(Self { whole, rest: whole })
    }

    /// Returns the first byte of the next piece.
    pub(super) fn peek(&mut self) -> Option<u8> {
        self.rest = self.rest.trim_start_matches([' ', '\t', '\r', '\n']);
        self.rest.bytes().next()
    }

    /// Skips a piece if it is next, and returns whether it was.
    pub(super) fn skip(&mut self, piece: &str) -> bool {
        self.peek();
        let Some(rest) = self.rest.strip_prefix(piece) else { return false };
        self.rest = rest;
        true
    }

    /// Reads a whole value, and returns its text.
    pub(super) fn value(&mut self) -> Transcoded<&'a str> {
        self.peek();
        let mut values = serde_json::Deserializer::from_str(self.rest).into_iter::<IgnoredAny>();
        let Some(Ok(IgnoredAny)) = values.next() else { return Err(self.expected("a value")) };
        let (value, rest) = self.rest.split_at(values.byte_offset());
        self.rest = rest;
        Ok(value)
    }

    pub(super) fn string(&mut self) -> Transcoded<Cow<'a, str>> {
        if self.peek() != Some(b'"') {
            return Err(self.expected("a string"));
        }
        match self.value()? {
            quoted if quoted.contains('\\') => serde_json::from_str(quoted).map_err(|_| self.expected("valid escapes")),
            quoted => Ok(quoted[1..quoted.len() - 1].into()),
        }
    }

    /// Reads the text of a number, which may be in quotes.
    pub(super) fn number(&mut self) -> Transcoded<Cow<'a, str>> {
        match self.peek() {
            Some(b'"') => self.string(),
            Some(b'-' | b'0'..=b'9') => self.value().map(Cow::Borrowed),
            _ => Err(self.expected("a number")),
        }
    }

    /// Reads an array. `element` must read one value.
    pub(super) fn array(&mut self, element: impl FnMut(&mut Self) -> Transcoded) -> Transcoded {
        self.sequence(["[", "]"], element)
    }

    /// Reads an object. `entry` gets each key, and must read its value.
    pub(super) fn object(&mut self, mut entry: impl FnMut(&mut Self, &str) -> Transcoded) -> Transcoded {
        self.sequence(["{", "}"], |json| {
            let key = json.string()?;
            json.expect(":")?;
            entry(json, &key)
        })
    }

    pub(super) fn end(mut self) -> Transcoded {
        if self.peek().is_none() { Ok(()) } else { Err(self.expected("the end")) }
    }

    pub(super) fn bytes_left(&self) -> usize {
        self.rest.len()
    }

    fn sequence(&mut self, [open, close]: [&str; 2], mut part: impl FnMut(&mut Self) -> Transcoded) -> Transcoded {
        self.expect(open)?;
        if self.skip(close) {
            return Ok(());
        }
        part(self)?;
        while self.skip(",") {
            part(self)?;
        }
        self.expect(close)
    }

    fn expect(&mut self, piece: &str) -> Transcoded {
        if self.skip(piece) { Ok(()) } else { Err(self.expected(&format!("`{piece}`"))) }
    }

    #[cold]
    pub(super) fn expected(&self, what: &str) -> TranscodeError {
        let before = &self.whole[..self.whole.len() - self.rest.len()];
        let line = before.matches('\n').count() + 1;
        let column = before.rsplit('\n').next().unwrap_or_default().len() + 1;
        invalid(format!("invalid JSON: expected {what} at line {line} column {column}"))
    }
}
