//! Reads bytes from a message that may consist of several buffers.

use std::borrow::Cow;

use bytes::Bytes;

use super::{
    copy,
    decode::DecodeError,
    marker::{BIN_8, STR_8},
};

/// A read position in a message.
#[doc(hidden)]
#[derive(Clone, Debug)]
pub struct Cursor<'de> {
    /// The unread part of the current buffer.
    current: &'de [u8],
    /// The buffers after the current one.
    rest: &'de [Bytes],
}

impl<'de> From<&'de [u8]> for Cursor<'de> {
    #[inline]
    fn from(whole: &'de [u8]) -> Self {
        Self::new(whole, &[])
    }
}

impl<'de> Cursor<'de> {
    pub(super) fn new(first: &'de [u8], rest: &'de [Bytes]) -> Self {
        Self { current: first, rest }
    }

    /// Returns the unread part of the current buffer.
    #[inline(always)]
    pub(super) fn buffered(&self) -> &'de [u8] {
        self.current
    }

    /// Returns the next byte without consuming it.
    #[inline(always)]
    pub(super) fn peek(&mut self) -> Result<u8, DecodeError> {
        match self.current.first() {
            Some(byte) => Ok(*byte),
            None => self.next_piece().map(|()| self.current[0]),
        }
    }

    /// Returns the byte after the next one without consuming it.
    #[inline]
    pub(super) fn second(&self) -> Option<u8> {
        self.clone().array().ok().map(|[_, second]| second)
    }

    #[inline(always)]
    pub(super) fn byte(&mut self) -> Result<u8, DecodeError> {
        self.array().map(|[byte]| byte)
    }

    #[inline(always)]
    pub(super) fn array<const N: usize>(&mut self) -> Result<[u8; N], DecodeError> {
        match self.current.split_first_chunk() {
            Some((array, rest)) => {
                self.current = rest;
                Ok(*array)
            }
            None => self.gather_array(),
        }
    }

    /// Reads a length. `size` selects 1, 2 or 4 bytes.
    #[inline]
    pub(super) fn length(&mut self, size: u8) -> Result<u32, DecodeError> {
        Ok(match size {
            0 => self.byte()?.into(),
            1 => u16::from_be_bytes(self.array()?).into(),
            _ => u32::from_be_bytes(self.array()?),
        })
    }

    /// Returns the next `length` bytes: borrowed if they lie in one buffer, copied otherwise.
    #[inline(always)]
    pub(super) fn take(&mut self, length: usize) -> Result<Cow<'de, [u8]>, DecodeError> {
        match self.current.split_at_checked(length) {
            Some((taken, rest)) => {
                self.current = rest;
                Ok(Cow::Borrowed(taken))
            }
            None => self.gather(length).map(Cow::Owned),
        }
    }

    /// Skips the next value if it is the string `name`. Only recognizes short strings that lie in one buffer.
    #[inline]
    pub(super) fn skip_string(&mut self, name: &str) -> bool {
        self.skip_if(name, |one, other| one.len() < 32 && one == other)
    }

    /// Like [`Cursor::skip_string`], but only for names of 2 to 16 bytes. A call of `memcmp` would take twice as long.
    #[inline(always)]
    pub(super) fn skip_short_name(&mut self, name: &str) -> bool {
        self.skip_if(name, |one, other| match one.len() {
            2..4 => have_same_ends::<2>(one, other),
            4..=8 => have_same_ends::<4>(one, other),
            9..=16 => have_same_ends::<8>(one, other),
            _ => false,
        })
    }

    #[inline(always)]
    fn skip_if(&mut self, name: &str, are_equal: impl FnOnce(&[u8], &[u8]) -> bool) -> bool {
        let Some(([marker, text @ ..], rest)) = self.current.split_at_checked(1 + name.len()) else { return false };
        let is_name = usize::from(*marker) == 0xa0 + name.len() && are_equal(name.as_bytes(), text);
        if is_name {
            self.current = rest;
        }
        is_name
    }

    /// Skips the next byte if it is `marker`, and returns the `N` bytes after it. Only reads the current buffer.
    #[inline(always)]
    pub(super) fn after_marker<const N: usize>(&mut self, marker: u8) -> Option<[u8; N]> {
        let (head, rest) = self.current.split_at_checked(1 + N)?;
        let array = head.strip_prefix(&[marker])?.try_into().ok()?;
        self.current = rest;
        Some(array)
    }

    /// Reads an integer without a sign. Returns `None` for other values, and near the end of the current buffer.
    #[inline(always)]
    pub(super) fn unsigned(&mut self) -> Option<u64> {
        let (&marker, rest) = self.current.split_first()?;
        if marker < 0x80 {
            self.current = rest;
            return Some(marker.into());
        }
        let (0xcc..=0xcf, Some(bytes)) = (marker, rest.first_chunk()) else {
            return None;
        };
        // The size is computed without a branch, because it differs unpredictably between values.
        let size = 1 << (marker & 3);
        self.current = &rest[size..];
        Some(u64::from_be_bytes(*bytes) >> (64 - 8 * size))
    }

    /// Reads a string of up to 255 bytes with `convert`. Returns `None` for other values, if `convert` does, and at the
    /// end of the current buffer.
    #[inline(always)]
    fn short_string<T>(&mut self, convert: impl FnOnce(&'de [u8]) -> Option<T>) -> Option<T> {
        let (bytes, rest) = match *self.current {
            [marker @ 0xa0..=0xbf, ref rest @ ..] => rest.split_at_checked(usize::from(marker & 0x1f))?,
            [STR_8, length, ref rest @ ..] => rest.split_at_checked(length.into())?,
            _ => return None,
        };
        let text = convert(bytes)?;
        self.current = rest;
        Some(text)
    }

    /// Reads a [short string](Self::short_string), unless it is invalid.
    #[inline]
    pub(super) fn text(&mut self) -> Option<&'de str> {
        self.short_string(|bytes| str::from_utf8(bytes).ok())
    }

    /// Copies a string like [`Cursor::text`]. It checks the copy, because that is faster for aligned bytes.
    #[inline]
    pub(super) fn owned_text(&mut self) -> Option<String> {
        self.short_string(|bytes| String::from_utf8(bytes.to_vec()).ok())
    }

    /// Copies the next `length` bytes as text. Returns `None`, and consumes nothing, if they are missing or not UTF-8.
    ///
    /// Each buffer is validated before its copy, because only the standard library's slower check converts a `Vec`.
    pub(super) fn copy_text(&mut self, length: usize) -> Option<String> {
        self.clone().skip(length).ok()?;
        let mut cursor = self.clone();
        let mut text = String::with_capacity(length);
        while text.len() < length {
            let part = cursor.take_characters(length - text.len())?;
            copy::append_text(&mut text, simdutf8::basic::from_utf8(&part).ok()?);
        }
        *self = cursor;
        Some(text)
    }

    /// Takes 1 to `bytes_max` bytes, which end with a whole character if the text is valid.
    fn take_characters(&mut self, bytes_max: usize) -> Option<Cow<'de, [u8]>> {
        let first = self.peek().ok()?;
        if bytes_max <= self.current.len() {
            return self.take(bytes_max).ok();
        }
        // The last character may continue in the next buffer. Its first byte tells its size, and its other bytes
        // start with the bits `10`.
        let bytes = match self.current.iter().rposition(|byte| byte.leading_ones() != 1)? {
            0 => (first.leading_ones() as usize).clamp(1, bytes_max),
            last_start => last_start,
        };
        self.take(bytes).ok()
    }

    /// Reads binary data of up to 255 bytes. Returns `None` for other values, and at the end of the current buffer.
    #[inline(always)]
    pub(super) fn short_binary(&mut self) -> Option<&'de [u8]> {
        let [BIN_8, length, rest @ ..] = self.current else { return None };
        let (bytes, rest) = rest.split_at_checked((*length).into())?;
        self.current = rest;
        Some(bytes)
    }

    /// Skips the next `length` bytes.
    pub(super) fn skip(&mut self, mut length: usize) -> Result<(), DecodeError> {
        while length > self.current.len() {
            length -= self.current.len();
            self.current = &[];
            self.next_piece()?;
        }
        self.current = &self.current[length..];
        Ok(())
    }

    /// Returns the size in bytes of the unread part of the message.
    pub(super) fn bytes_left(&self) -> usize {
        self.current.len() + self.rest.iter().map(Bytes::len).sum::<usize>()
    }

    /// Returns a copy of the unread part of the message.
    pub(crate) fn into_vec(self) -> Vec<u8> {
        let mut unread = Vec::with_capacity(self.bytes_left());
        unread.extend_from_slice(self.current);
        self.rest.iter().for_each(|piece| unread.extend_from_slice(piece));
        unread
    }

    #[cold]
    fn gather_array<const N: usize>(&mut self) -> Result<[u8; N], DecodeError> {
        let mut array = [0; N];
        for byte in &mut array {
            *byte = self.peek()?;
            self.current = &self.current[1..];
        }
        Ok(array)
    }

    /// Copies bytes that span several buffers. Checks the length before allocating memory, because the length comes
    /// from the peer and may be wrong.
    #[cold]
    fn gather(&mut self, length: usize) -> Result<Vec<u8>, DecodeError> {
        self.clone().skip(length)?;
        let mut gathered = Vec::with_capacity(length);
        while gathered.len() < length {
            if self.current.is_empty() {
                self.next_piece()?;
            }
            let (part, rest) = self.current.split_at(self.current.len().min(length - gathered.len()));
            copy::append(&mut gathered, part);
            self.current = rest;
        }
        Ok(gathered)
    }

    /// Moves on to the next buffer that is not empty.
    #[cold]
    fn next_piece(&mut self) -> Result<(), DecodeError> {
        while self.current.is_empty() {
            let (first, rest) = self.rest.split_first().ok_or(DecodeError::Truncated)?;
            self.current = first;
            self.rest = rest;
        }
        Ok(())
    }
}

#[inline(always)]
fn have_same_ends<const N: usize>(one: &[u8], other: &[u8]) -> bool {
    one.first_chunk::<N>() == other.first_chunk() && one.last_chunk::<N>() == other.last_chunk()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_continue_across_buffers() {
        let rest = [Bytes::from_static(b""), Bytes::from_static(b"cde"), Bytes::from_static(b"f")];
        let mut cursor = Cursor::new(b"ab", &rest);
        assert_eq!(cursor.peek().expect("a"), b'a');
        assert!(matches!(cursor.take(2), Ok(Cow::Borrowed(b"ab"))));
        assert_eq!(cursor.peek().expect("c"), b'c');
        assert_eq!(cursor.array().expect("across pieces"), *b"cdef");
        assert!(matches!(cursor.peek(), Err(DecodeError::Truncated)));
        assert!(matches!(cursor.take(0), Ok(Cow::Borrowed(b""))));
    }

    #[test]
    fn text_is_validated_like_a_whole_string_wherever_its_buffers_end() {
        let valid = "aä€😀ä😀€a".as_bytes();
        let damaged = (0..valid.len()).flat_map(|index| {
            [b'a', 0x80, 0xc3, 0xf0, 0xff].map(|byte| [&valid[..index], &[byte], &valid[index + 1..]].concat())
        });
        for bytes in damaged.chain([valid.to_vec()]) {
            for piece_bytes in 1..=bytes.len() {
                let pieces: Vec<_> = bytes.chunks(piece_bytes).map(Bytes::copy_from_slice).collect();
                for length in 0..=bytes.len() + 1 {
                    let mut cursor = Cursor::new(&[], &pieces);
                    let expected = bytes.get(..length).and_then(|text| str::from_utf8(text).ok());
                    assert_eq!(cursor.copy_text(length).as_deref(), expected);
                    assert_eq!(cursor.bytes_left(), bytes.len() - expected.map_or(0, str::len));
                }
            }
        }
    }

    #[test]
    fn skips_continue_across_buffers() {
        let rest = [Bytes::from_static(b"cd"), Bytes::from_static(b"ef")];
        let mut cursor = Cursor::new(b"ab", &rest);
        cursor.skip(5).expect("there are six");
        assert_eq!(cursor.byte().expect("the last"), b'f');
        cursor.skip(0).expect("nothing is always there");
        assert!(matches!(cursor.skip(1), Err(DecodeError::Truncated)));
    }

    #[test]
    fn a_length_beyond_the_message_is_refused_before_anything_is_allocated() {
        let rest = [Bytes::from_static(b"b")];
        assert!(matches!(Cursor::new(b"a", &rest).take(usize::MAX), Err(DecodeError::Truncated)));
        assert!(matches!(Cursor::new(b"a", &rest).take(3), Err(DecodeError::Truncated)));
        assert!(matches!(Cursor::new(b"a", &rest).take(2), Ok(Cow::Owned(taken)) if taken == b"ab"));
    }
}
