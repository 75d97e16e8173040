//! Takes the credited data of a stream out of the carrier, where it would fill the window of the connection.

use std::collections::VecDeque;

use bytes::{Bytes, BytesMut};

use super::Receiver;

/// The credit of a stream of requests, and the data that has arrived before its handler has asked for it.
#[derive(Debug)]
pub(crate) struct ReadAhead {
    pub(crate) credit: Receiver,
    chunks: VecDeque<Bytes>,
    /// Copies of the small chunks that follow `chunks`. Each would otherwise keep a larger buffer allocated.
    gathered: BytesMut,
    bytes: usize,
}

impl ReadAhead {
    pub(crate) fn new(credit: Receiver) -> Self {
        Self { credit, chunks: VecDeque::new(), gathered: BytesMut::new(), bytes: 0 }
    }

    /// Returns whether more data may be taken from the carrier. Data beyond the credit stays there.
    pub(in crate::carrier) fn has_room(&self) -> bool {
        self.bytes < self.credit.outstanding()
    }

    pub(in crate::carrier) fn push(&mut self, chunk: Bytes) {
        self.bytes += chunk.len();
        let is_small = chunk.len() < SMALL_BYTES;
        if !is_small || self.gathered.len() >= GATHERED_BYTES_MAX {
            self.keep_gathered();
        }
        if is_small {
            self.gathered.extend_from_slice(&chunk);
        } else {
            self.chunks.push_back(chunk);
        }
        self.widen_if_used_up();
    }

    pub(crate) fn widen_if_used_up(&mut self) {
        if !self.has_room() {
            self.credit.widen();
        }
    }

    pub(in crate::carrier) fn pop(&mut self) -> Option<Bytes> {
        if self.chunks.is_empty() {
            self.keep_gathered();
        }
        let chunk = self.chunks.pop_front()?;
        self.bytes -= chunk.len();
        if self.bytes == 0 {
            self.chunks = VecDeque::new();
        }
        Some(chunk)
    }

    fn keep_gathered(&mut self) {
        if !self.gathered.is_empty() {
            self.chunks.push_back(std::mem::take(&mut self.gathered).freeze());
        }
    }
}

/// The size in bytes below which a chunk is copied. It is half of the smallest buffer of s2n-quic.
const SMALL_BYTES: usize = 2048;

const GATHERED_BYTES_MAX: usize = 14 * 1024;
