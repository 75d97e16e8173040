//! Tells a peer without credit that a slow reader makes progress.
//!
//! s2n-quic 1.91 moves a window when a tenth of it was read. That is a tenth of the wide window, even if the peer was
//! shown a narrow one. A server of 0.2.2 or earlier disconnects a client whose windows stand still. So packets with a
//! ping also announce the current limit of a stream.

use std::{collections::BTreeMap, time::Duration};

use s2n_quic_core::{
    crypto::scatter,
    frame::MaxStreamData,
    havoc::{Encoder, EncoderValue},
    varint::VarInt,
};

/// The announcements of one connection.
#[derive(Debug, Default)]
pub(super) struct SlowReaders {
    /// The read offset of each stream when it was last announced.
    announced: BTreeMap<u64, u64>,
    due_at: Duration,
}

impl SlowReaders {
    /// Returns the stream that has advanced the most since its last announcement, and its offset. `read` has the ids
    /// and read offsets of all streams.
    pub(super) fn next(&mut self, read: impl Iterator<Item = (u64, u64)>, now: Duration) -> Option<(u64, u64)> {
        if now < self.due_at {
            return None;
        }
        self.due_at = now + INTERVAL;
        let read: BTreeMap<_, _> = read.collect();
        self.announced.retain(|id, _| read.contains_key(id));
        let advance = |(id, offset): &(u64, u64)| offset - self.announced.get(id).unwrap_or(&0);
        let (id, offset) = read.into_iter().filter(|stream| advance(stream) >= STEP_BYTES).max_by_key(advance)?;
        self.announced.insert(id, offset);
        Some((id, offset))
    }
}

/// Appends a MAX_STREAM_DATA frame to a packet that has room for it. A later ping makes up for a missing or lost one.
pub(super) fn append_limit(payload: &mut scatter::Buffer<'_>, stream: u64, limit: u64) {
    let (Ok(stream_id), Ok(maximum_stream_data)) = (VarInt::new(stream), VarInt::new(limit)) else { return };
    let frame = MaxStreamData { stream_id, maximum_stream_data };
    // Only the last frame of a full packet has no length.
    if payload.remaining_capacity() >= frame.encoding_size() {
        payload.flatten().encode(&frame);
    }
}

/// The progress that is worth a frame. A server expects about 30 KiB in 30 s.
const STEP_BYTES: u64 = 32 * 1024;

/// The shortest time between two searches through the streams.
const INTERVAL: Duration = Duration::from_secs(1);
