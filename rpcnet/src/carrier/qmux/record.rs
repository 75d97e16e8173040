//! Divides a byte stream into records. A record is its size, followed by whole frames.

use super::frame::{Violation, number, starts_with_unknown_frame};

/// Finds the records in the received bytes.
#[derive(Debug, Default)]
pub(super) struct Splitter {
    /// The start of a record whose rest has not arrived.
    partial: Vec<u8>,
}

impl Splitter {
    /// Calls `each` with the frames of every record that `bytes` completes.
    pub(super) fn split(
        &mut self,
        mut bytes: &[u8],
        mut each: impl FnMut(&[u8]) -> Result<(), Violation>,
    ) -> Result<(), Violation> {
        while !bytes.is_empty() {
            if self.partial.is_empty()
                && let Some((start, end)) = bounds(bytes)?
                && let Some(record) = bytes.split_off(..end)
            {
                each(&record[start..])?;
                continue;
            }
            let missing = bounds(&self.partial)?.map_or(1, |(_, end)| end - self.partial.len());
            let (part, rest) = bytes.split_at(missing.min(bytes.len()));
            self.partial.extend(part);
            bytes = rest;
            match bounds(&self.partial)? {
                Some((start, end)) if end == self.partial.len() => each(&std::mem::take(&mut self.partial)[start..])?,
                // Text on the stream reads as a long record, whose rest may never arrive.
                Some((start, _)) if starts_with_unknown_frame(&self.partial[start..]) => {
                    return Err(Violation::ENCODING);
                }
                _ => {}
            }
        }
        Ok(())
    }

    pub(super) fn buffered(&self) -> usize {
        self.partial.len()
    }
}

/// Returns where the frames of the first record start and end, or `None` if its size is incomplete.
fn bounds(bytes: &[u8]) -> Result<Option<(usize, usize)>, Violation> {
    let mut rest = bytes;
    let Ok(size) = number(&mut rest) else { return Ok(None) };
    let start = bytes.len() - rest.len();
    if size > FRAMES_BYTES_MAX as u64 { Err(Violation::RECORD_SIZE) } else { Ok(Some((start, start + size as usize))) }
}

/// Encodes the size of a record's frames, which is at most [`FRAMES_BYTES_MAX`].
pub(in crate::carrier) fn size_prefix(bytes: usize) -> [u8; SIZE_BYTES] {
    (bytes as u16 | 1 << 14).to_be_bytes()
}

pub(in crate::carrier) const RECORD_BYTES: usize = 16 * 1024;
pub(in crate::carrier) const SIZE_BYTES: usize = 2;

/// The default of the transport parameter `max_record_size`.
pub(in crate::carrier) const FRAMES_BYTES_MAX: usize = RECORD_BYTES - SIZE_BYTES;
