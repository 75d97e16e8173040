//! The fuzz target for the inspection of QUIC packets.

use std::sync::Arc;

use s2n_quic_core::{frame::FrameMut, packet::interceptor::DecoderBufferMut};

use super::{RESET_RESERVE_BYTES, ReadOffset, Received, lower_limits, opens_forbidden};
use crate::carrier::{Windows, quic::connection_id::Tag};

const WINDOWS: Windows = Windows { connection: 1 << 18, stream: 1 << 16, stream_max: 1 << 17 };

/// Takes `data` as a datagram, and as the frames of a packet. The inspection must not change received frames, and the
/// windows must bound the counted memory.
pub(crate) fn packets(data: &[u8]) {
    if let Some(Tag(tag)) = Tag::of_destination(data) {
        assert!(data.windows(tag.len()).any(|bytes| bytes == tag));
    }
    let mut frames = data.to_vec();
    assert!(!opens_forbidden(&mut frames, &[u64::MAX; 4]));
    let names_client_stream = opens_forbidden(&mut frames, &[0; 4]);
    lower_limits(&mut frames, 0, 0);
    assert_eq!(frames, data);

    let streams = receive(&mut frames);
    assert!(names_client_stream || streams.iter().all(|id| id & 1 == 1));
    lower_limits(&mut frames, RESET_RESERVE_BYTES as u32, (WINDOWS.stream_max - WINDOWS.stream) as u32);
}

/// Records the frames as a connection does whose session reads some of its streams. Returns the ids of the streams.
fn receive(mut frames: &mut [u8]) -> Vec<u64> {
    let mut received = Received::new(WINDOWS, Arc::default());
    let mut streams = Vec::new();
    let mut readers = Vec::new();
    while let Ok((frame, rest)) = DecoderBufferMut::new(frames).decode::<FrameMut<'_>>() {
        match frame {
            FrameMut::Stream(frame) => {
                let (id, bytes) = (frame.stream_id.as_u64(), frame.data.len());
                received.add_stream_frame(id, frame.offset.as_u64(), bytes as u64);
                received.add_progress(bytes);
                if frame.is_fin && !streams.contains(&id) {
                    let reader = ReadOffset::default();
                    received.begin_reading(id, Arc::clone(&reader.0));
                    reader.advance(bytes);
                    reader.wait();
                    readers.push(reader);
                }
                streams.push(id);
            }
            FrameMut::Ack(frame) => received.on_acknowledged(frame.largest_acknowledged().as_u64()),
            FrameMut::ResetStream(_) => drop(readers.pop()),
            FrameMut::Ping(_) => _ = received.has_old_gap(WINDOWS.stream, 1),
            _ => received.add_packet(),
        }
        assert!(received.unread() as u64 <= WINDOWS.connection);
        frames = rest.into_less_safe_slice();
    }
    streams
}
