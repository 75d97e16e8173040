//! Writes frames as records.

use std::io::IoSlice;

use bytes::{Buf, Bytes};

use super::{
    frame::{Frame, put_stream_head},
    record::{FRAMES_BYTES_MAX, RECORD_BYTES, SIZE_BYTES, size_prefix},
};

/// The records of one write. All but the last one take exactly [`RECORD_BYTES`], like a full record of TLS. So the peer
/// finds each of them whole in the output of its decryption.
#[derive(Debug, Default)]
pub(super) struct Batch {
    copied: Vec<u8>,
    /// The stream data that is not copied, and the offset in `copied` before which it belongs.
    shared: Vec<(usize, Bytes)>,
    shared_bytes: usize,
    /// The offset in `copied` of the last record.
    last_record: usize,
    /// Whether the socket takes several slices in one write.
    is_vectored: bool,
}

impl Batch {
    /// Creates a batch in the empty `buffer`.
    pub(super) fn new(buffer: Vec<u8>, is_vectored: bool) -> Self {
        Self { copied: buffer, is_vectored, ..Self::default() }
    }

    pub(super) fn len(&self) -> usize {
        self.copied.len() + self.shared_bytes
    }

    pub(super) fn is_empty(&self) -> bool {
        self.copied.is_empty()
    }

    /// Starts a record if the current one is nearly full. Returns the number of bytes that are left in it.
    pub(super) fn room(&mut self) -> usize {
        let left = self.len().next_multiple_of(RECORD_BYTES) - self.len();
        if left >= ROOM_MIN {
            return left;
        }
        // Zeros are padding frames.
        self.last_record = self.copied.len() + left;
        self.copied.resize(self.last_record, 0);
        self.copied.extend_from_slice(&size_prefix(FRAMES_BYTES_MAX));
        FRAMES_BYTES_MAX
    }

    /// Appends a frame without stream data.
    pub(super) fn put(&mut self, frame: Frame<'_>) {
        self.room();
        frame.put(&mut self.copied);
    }

    /// Starts a stream frame, for which there must be [room](Self::room). Its `length` bytes of data must follow.
    pub(super) fn put_stream_head(&mut self, id: u64, offset: u64, length: usize, is_last: bool) {
        put_stream_head(&mut self.copied, id, offset, length, is_last);
    }

    /// Moves the first `length` bytes of `chunk` to the batch.
    pub(super) fn put_data(&mut self, chunk: &mut Bytes, length: usize) {
        if self.is_vectored && length >= SHARED_BYTES_MIN {
            self.shared.push((self.copied.len(), chunk.split_to(length)));
            self.shared_bytes += length;
        } else {
            self.copied.extend_from_slice(&chunk[..length]);
            chunk.advance(length);
        }
    }

    /// Returns whether another frame may need a record that ends beyond `bytes`.
    pub(super) fn is_full(&self, bytes: usize) -> bool {
        self.len() + 4 * ROOM_MIN > bytes
    }

    /// Writes the size of the last record.
    pub(super) fn finish(&mut self) {
        let last_bytes = self.len() % RECORD_BYTES;
        if last_bytes > 0 {
            self.copied[self.last_record..][..SIZE_BYTES].copy_from_slice(&size_prefix(last_bytes - SIZE_BYTES));
        }
    }

    /// Returns the content if it is in one piece.
    pub(super) fn as_slice(&self) -> Option<&[u8]> {
        self.shared.is_empty().then_some(&self.copied)
    }

    /// Returns the content in its order.
    pub(super) fn slices(&self) -> Vec<IoSlice<'_>> {
        let mut slices = Vec::with_capacity(2 * self.shared.len() + 1);
        let mut start = 0;
        for (end, data) in &self.shared {
            slices.push(IoSlice::new(&self.copied[start..*end]));
            slices.push(IoSlice::new(data));
            start = *end;
        }
        slices.push(IoSlice::new(&self.copied[start..]));
        slices.retain(|slice| !slice.is_empty());
        slices
    }

    /// Returns the buffer, which has the whole content unless the batch is vectored.
    pub(super) fn into_buffer(self) -> Vec<u8> {
        self.copied
    }
}

/// More than the size of any frame without data, except for the parameters, which start a record.
const ROOM_MIN: usize = 32;

/// Smaller stream data is copied, which keeps the slices of a write far below the system's limit of 1,024.
const SHARED_BYTES_MIN: usize = 4096;

#[cfg(test)]
mod tests {
    use proptest::{prelude::*, test_runner::RngSeed};

    use super::*;
    use crate::carrier::qmux::{record::Splitter, stream::Sending};

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::with_cases(64) })]

        #[test]
        fn records_contain_copied_and_shared_data_in_order(
            sizes in prop::collection::vec(prop_oneof![1..40_usize, 16_340..16_400_usize, 1..40_000_usize], 1..8),
            is_vectored: bool,
        ) {
            let chunks: Vec<_> = sizes.into_iter().zip(1..).map(|(size, byte)| vec![byte; size]).collect();
            let mut sending = Sending::new(u64::MAX);
            let mut batch = Batch::new(Vec::new(), is_vectored);
            for chunk in &chunks {
                sending.push(chunk.clone().into());
            }
            while sending.has_frame() {
                sending.transmit(0, usize::MAX, &mut batch);
            }
            batch.finish();

            let mut splitter = Splitter::default();
            let mut received = Vec::new();
            let mut read = |mut frames: &[u8]| {
                while !frames.is_empty() {
                    if let Frame::Stream { data, .. } = Frame::read(&mut frames)? {
                        received.extend_from_slice(data);
                    }
                }
                Ok(())
            };
            for slice in batch.slices() {
                prop_assert!(splitter.split(&slice, &mut read).is_ok());
            }
            prop_assert_eq!(splitter.buffered(), 0);
            prop_assert!(received == chunks.concat());
        }
    }
}
