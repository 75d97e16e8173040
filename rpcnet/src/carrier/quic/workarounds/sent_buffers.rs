//! Counts the memory of responses that were passed to QUIC.

use std::collections::VecDeque;

/// The buffers that a stream has passed to QUIC.
///
/// s2n-quic 1.91 frees a buffer only when the peer has acknowledged all of it. So a client that never acknowledges the
/// last byte of a large buffer keeps the whole buffer in memory.
#[derive(Debug, Default)]
pub(crate) struct SentBuffers {
    buffers: VecDeque<Buffer>,
    /// The sums over all buffers.
    total: Buffer,
}

#[derive(Clone, Copy, Debug, Default)]
struct Buffer {
    /// The number of bytes that were passed to QUIC.
    sent: usize,
    /// The size of the allocation.
    memory: usize,
}

impl SentBuffers {
    /// Adds a buffer with `sent` bytes of data and `memory` bytes of memory.
    pub(crate) fn add(&mut self, sent: usize, memory: usize) {
        self.total = Buffer { sent: self.total.sent + sent, memory: self.total.memory + memory };
        match self.buffers.back_mut() {
            // Small buffers are counted together, because an entry for each would take almost as much memory.
            Some(last) if last.memory + memory <= MERGED_BYTES_MAX => {
                *last = Buffer { sent: last.sent + sent, memory: last.memory + memory };
            }
            _ => self.buffers.push_back(Buffer { sent, memory }),
        }
    }

    /// Forgets the buffers that were acknowledged completely, if the last `unacknowledged` bytes were not. Returns the
    /// memory in bytes of the others.
    pub(crate) fn held(&mut self, unacknowledged: usize) -> usize {
        while let Some(first) = self.buffers.front()
            && self.total.sent - first.sent >= unacknowledged
        {
            self.total = Buffer { sent: self.total.sent - first.sent, memory: self.total.memory - first.memory };
            self.buffers.pop_front();
        }
        if self.buffers.capacity() > KEPT_ENTRIES.max(4 * self.buffers.len()) {
            self.buffers.shrink_to(2 * self.buffers.len());
        }
        self.total.memory
    }
}

const MERGED_BYTES_MAX: usize = 2048;
const KEPT_ENTRIES: usize = 64;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_buffer_counts_until_all_of_it_is_acknowledged() {
        let mut sent = SentBuffers::default();
        sent.add(50_000, 60_000);
        sent.add(100_000, 100_000);
        assert_eq!(sent.held(150_000), 160_000);
        assert_eq!(sent.held(100_001), 160_000);
        assert_eq!(sent.held(100_000), 100_000);
        assert_eq!(sent.held(1), 100_000);
        assert_eq!(sent.held(0), 0);
    }

    #[test]
    fn small_buffers_share_entries() {
        let mut sent = SentBuffers::default();
        (0..1000).for_each(|_| sent.add(100, 100));
        assert!(sent.buffers.len() <= 50);
        assert!((5000..5000 + MERGED_BYTES_MAX).contains(&sent.held(5000)));
    }
}
