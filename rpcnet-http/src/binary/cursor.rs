//! Moves through JSON, and skips values without parsing them.
//!
//! It does not validate the text, because the server does. serde_json takes several times as long to skip a value, and
//! cannot look ahead.

use std::{borrow::Cow, collections::BTreeMap, ops::Range};

use memchr::{memchr2, memchr3};

/// The text is not JSON, or is nested too deeply.
#[derive(Debug)]
pub(super) struct Unreadable;

pub(super) struct Cursor<'j> {
    json: &'j [u8],
    pub(super) position: usize,
    /// The ends of the long containers that [`Self::find`] has passed, keyed by their starts. Without them, each level
    /// with a late tag would read all levels inside it again.
    ends: BTreeMap<usize, usize>,
    /// The number of bytes that were read to skip containers.
    #[cfg(test)]
    pub(super) scanned: usize,
}

/// The length from which the end of a container is worth remembering.
const LONG_BYTES: usize = 256;

impl<'j> Cursor<'j> {
    pub(super) fn new(json: &'j [u8]) -> Self {
        Self {
            json,
            position: 0,
            ends: BTreeMap::new(),
            #[cfg(test)]
            scanned: 0,
        }
    }

    /// Skips whitespace, and returns the next byte.
    pub(super) fn peek(&mut self) -> Result<u8, Unreadable> {
        let rest = self.rest().trim_ascii_start();
        self.position = self.json.len() - rest.len();
        rest.first().copied().ok_or(Unreadable)
    }

    /// Skips `byte` if it is next, and returns whether it was.
    pub(super) fn skip_byte(&mut self, byte: u8) -> Result<bool, Unreadable> {
        let is_next = self.peek()? == byte;
        self.position += usize::from(is_next);
        Ok(is_next)
    }

    /// Moves to the next part of a container, or returns `false` and moves past its `close`.
    pub(super) fn next_part(&mut self, is_first: bool, close: u8) -> Result<bool, Unreadable> {
        if self.skip_byte(close)? {
            return Ok(false);
        }
        if is_first || self.skip_byte(b',')? { Ok(true) } else { Err(Unreadable) }
    }

    /// Reads a string, and returns its position with the quotes.
    pub(super) fn string(&mut self) -> Result<Range<usize>, Unreadable> {
        if !self.skip_byte(b'"')? {
            return Err(Unreadable);
        }
        let start = self.position - 1;
        loop {
            self.position += memchr2(b'"', b'\\', self.rest()).ok_or(Unreadable)? + 1;
            if self.json[self.position - 1] == b'"' {
                return Ok(start..self.position);
            }
            self.position += 1;
        }
    }

    /// Reads a key and its colon.
    pub(super) fn key(&mut self) -> Result<Cow<'j, str>, Unreadable> {
        let key = self.text()?;
        if self.skip_byte(b':')? { Ok(key) } else { Err(Unreadable) }
    }

    pub(super) fn skip_value(&mut self) -> Result<(), Unreadable> {
        self.skip(None)
    }

    /// Returns the string with the key `name` in the object whose brace has just been read. Keeps the position.
    pub(super) fn find(&mut self, name: &str, depth_max: usize) -> Result<Option<Cow<'j, str>>, Unreadable> {
        let start = self.position;
        let mut found = None;
        let mut is_first = true;
        while self.next_part(is_first, b'}')? {
            is_first = false;
            if self.key()? == name && self.peek()? == b'"' {
                found = Some(self.text()?);
                break;
            }
            self.skip(Some(depth_max))?;
        }
        self.position = start;
        Ok(found)
    }

    fn rest(&self) -> &'j [u8] {
        self.json.get(self.position..).unwrap_or_default()
    }

    fn text(&mut self) -> Result<Cow<'j, str>, Unreadable> {
        let string = self.string()?;
        unquoted(&self.json[string])
    }

    /// Skips a value. With `remembered_depth`, notes the ends of its containers, and fails if it has more levels.
    fn skip(&mut self, remembered_depth: Option<usize>) -> Result<(), Unreadable> {
        match self.peek()? {
            b'"' => self.string().map(drop),
            b'[' => self.skip_container(*b"[]", remembered_depth),
            b'{' => self.skip_container(*b"{}", remembered_depth),
            _ => {
                let length = self.rest().iter().position(|byte| matches!(byte, b',' | b']' | b'}'));
                self.position += length.filter(|length| *length > 0).ok_or(Unreadable)?;
                Ok(())
            }
        }
    }

    /// Stops only at brackets of one kind and at escapes. The number of quotes before a bracket tells whether it is
    /// inside a string.
    fn skip_container(&mut self, [open, close]: [u8; 2], remembered_depth: Option<usize>) -> Result<(), Unreadable> {
        if let Some(end) = self.ends.get(&self.position) {
            self.position = *end;
            return Ok(());
        }
        let mut starts = Vec::new();
        let mut depth = 0_usize;
        let mut is_in_string = false;
        loop {
            let rest = self.rest();
            let length = memchr3(open, close, b'\\', rest).ok_or(Unreadable)?;
            is_in_string ^= rest[..length].iter().fold(false, |is_odd, byte| is_odd ^ (*byte == b'"'));
            self.position += length + 1;
            #[cfg(test)]
            {
                self.scanned += length + 1;
            }
            match rest[length] {
                b'\\' => self.position += 1,
                _ if is_in_string => {}
                bracket if bracket == open => {
                    depth += 1;
                    match remembered_depth {
                        Some(depth_max) if depth > depth_max => return Err(Unreadable),
                        Some(_) => starts.push(self.position - 1),
                        None => {}
                    }
                }
                _ => {
                    if let Some(start) = starts.pop().filter(|start| self.position - start >= LONG_BYTES) {
                        self.ends.insert(start, self.position);
                    }
                    depth -= 1;
                    if depth == 0 {
                        return Ok(());
                    }
                }
            }
        }
    }
}

/// Returns the text of a JSON string.
pub(super) fn unquoted(string: &[u8]) -> Result<Cow<'_, str>, Unreadable> {
    match string {
        [b'"', plain @ .., b'"'] if !plain.iter().any(|byte| matches!(byte, b'\\' | ..b' ')) => {
            str::from_utf8(plain).map(Cow::Borrowed).map_err(|_| Unreadable)
        }
        _ => serde_json::from_slice::<String>(string).map(Cow::Owned).map_err(|_| Unreadable),
    }
}
