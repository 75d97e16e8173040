//! Batches of packets that are sent with one system call.

use s2n_quic_core::{
    inet::ExplicitCongestionNotification as Ecn,
    io::tx::{Error, Message, PayloadBuffer},
    path::{Handle as _, Tuple},
};

/// Consecutive packets of one path. All have the same size, except for the last one, which may be smaller.
#[derive(Clone, Copy)]
pub(super) struct Batch {
    pub(super) path: Tuple,
    pub(super) ecn: Ecn,
    pub(super) segment_bytes: usize,
    pub(super) segments: usize,
    /// The total size of all packets.
    pub(super) bytes: usize,
}

impl Batch {
    /// Writes the first packet to the start of `buffer`. Returns the batch, and whether more packets may follow.
    pub(super) fn start<M: Message<Handle = Tuple>>(
        message: &mut M,
        buffer: &mut [u8],
        packet_bytes_max: usize,
    ) -> Result<(Self, bool), Error> {
        let path = *message.path_handle();
        let ecn = message.ecn();
        // Some packets must be sent alone. For example, if an MTU probe were lost, the other packets of its batch would
        // be lost, too.
        let is_open = message.can_gso(packet_bytes_max, 0);
        let bytes = message.write_payload(PayloadBuffer::new(&mut buffer[..packet_bytes_max]), 0)?;
        Ok((Self { path, ecn, segment_bytes: bytes, segments: 1, bytes }, is_open))
    }

    /// Returns whether `message` can be appended to the batch.
    pub(super) fn takes<M: Message<Handle = Tuple>>(&self, message: &mut M) -> bool {
        message.can_gso(self.segment_bytes, self.segments)
            && message.path_handle().strict_eq(&self.path)
            && message.ecn() == self.ecn
    }

    /// Appends a packet, and returns its length.
    pub(super) fn append<M: Message<Handle = Tuple>>(
        &mut self,
        message: &mut M,
        buffer: &mut [u8],
    ) -> Result<usize, Error> {
        let room = &mut buffer[self.bytes..self.bytes + self.segment_bytes];
        let bytes = message.write_payload(PayloadBuffer::new(room), self.segments)?;
        self.bytes += bytes;
        self.segments += 1;
        Ok(bytes)
    }

    /// Returns whether another packet fits, given a limit of `segments_max` packets.
    pub(super) fn has_room(&self, segments_max: usize) -> bool {
        let is_even = self.bytes == self.segments * self.segment_bytes;
        is_even && self.segments < segments_max && self.bytes + self.segment_bytes <= BATCH_BYTES_MAX
    }

    /// Splits the batch into batches of one packet each.
    pub(super) fn singles(self, bytes: &[u8]) -> impl Iterator<Item = (Self, &[u8])> {
        let single = move |bytes: &[u8]| Self { segment_bytes: bytes.len(), segments: 1, bytes: bytes.len(), ..self };
        bytes.chunks(self.segment_bytes.max(1)).map(move |bytes| (single(bytes), bytes))
    }
}

/// The maximum payload of a UDP packet over IPv4, excluding the headers of IP (20 bytes) and UDP (8 bytes). The system
/// treats a batch as one packet until it is split into segments.
pub(super) const BATCH_BYTES_MAX: usize = u16::MAX as usize - 28;
