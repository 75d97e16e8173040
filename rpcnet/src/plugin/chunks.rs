//! The format of a plugin's output. Does no IO.
//!
//! A chunk is a mark, the length of its data in two bytes, the data, and the mark again. Text between two chunks fails
//! at the first mark. Text that another thread or process has written into a chunk displaces the second one.

use bytes::{Buf, BufMut, Bytes, BytesMut};

use crate::input::peer_text::printable;

/// No UTF-8 text contains its first byte.
const MARK: &[u8] = b"\xffrpc";
const HEAD_BYTES: usize = MARK.len() + size_of::<u16>();
pub(super) const DATA_BYTES_MAX: usize = u16::MAX as usize;

/// Returns the chunk for `data`, which has at most [`DATA_BYTES_MAX`].
pub(super) fn wrap(data: &[u8]) -> Vec<u8> {
    let mut chunk = Vec::with_capacity(HEAD_BYTES + data.len() + MARK.len());
    chunk.put_slice(MARK);
    chunk.put_u16(data.len() as u16);
    chunk.put_slice(data);
    chunk.put_slice(MARK);
    chunk
}

/// Removes the first chunk from `output`, and returns its data. Returns `None` if the chunk is incomplete.
///
/// # Errors
///
/// Returns the other text that the plugin has printed, quoted and escaped.
pub(super) fn unwrap(output: &mut BytesMut) -> Result<Option<Bytes>, String> {
    if !MARK.starts_with(&output[..output.len().min(MARK.len())]) {
        let end = output.windows(MARK.len()).position(|bytes| bytes == MARK).unwrap_or(output.len());
        return Err(format!("`{}`", printable(&String::from_utf8_lossy(&output[..end]))));
    }
    let Some(mut length) = output.get(MARK.len()..HEAD_BYTES) else { return Ok(None) };
    let end = HEAD_BYTES + usize::from(length.get_u16());
    match output.get(end..end + MARK.len()) {
        None => Ok(None),
        Some(MARK) => Ok(Some(output.split_to(end + MARK.len()).freeze().slice(HEAD_BYTES..end))),
        // The text cannot be told from the message around it, which may be secret.
        Some(_) => Err("text in the middle of a message".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the data of `output`, which arrives in parts of `step` bytes.
    fn read(output: &[u8], step: usize) -> Result<Vec<u8>, String> {
        let mut buffer = BytesMut::new();
        let mut data = Vec::new();
        for part in output.chunks(step) {
            buffer.extend(part);
            while let Some(chunk) = unwrap(&mut buffer)? {
                data.extend(chunk);
            }
        }
        Ok(data)
    }

    #[test]
    fn chunks_have_the_released_bytes() {
        assert_eq!(wrap(b"abc"), b"\xffrpc\x00\x03abc\xffrpc");
    }

    #[test]
    fn data_survives_any_division_of_the_output() {
        let parts = [b"first".to_vec(), MARK.to_vec(), vec![7; DATA_BYTES_MAX]];
        let output: Vec<u8> = parts.iter().flat_map(|data| wrap(data)).collect();
        for step in [1, 3, 4096, output.len()] {
            assert_eq!(read(&output, step), Ok(parts.concat()));
        }
    }

    #[test]
    fn text_between_chunks_is_shown() {
        for (text, shown) in [("compiling\n", r"`compiling\n`"), ("\n", r"`\n`"), ("\x1b[1mä", r"`\u{1b}[1mä`")] {
            let output = [wrap(b"first"), text.into(), wrap(b"secret")].concat();
            assert_eq!(read(&output, output.len()), Err(shown.to_owned()));
        }
    }

    #[test]
    fn text_inside_a_chunk_never_becomes_data() {
        let chunk = wrap(b"secret");
        for at in HEAD_BYTES..chunk.len() {
            let output = [&chunk[..at], b"ok\n", &chunk[at..]].concat();
            assert_eq!(read(&output, 1), Err("text in the middle of a message".to_owned()));
        }
    }
}
