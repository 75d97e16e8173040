//! Encodes frames. All streams consist of frames, which have a header of 4 bytes, followed by the payload.
//!
//! ```text
//! 0        1                          4
//! | kind   | payload length (24 bits) | payload …
//! ```

use bytes::{BufMut, BytesMut};

use super::byte_enum::byte_enum;

/// The size of a frame's header.
pub(crate) const HEADER_BYTES: usize = 4;

/// The largest payload length that fits into the header's 24-bit field.
const LENGTH_MAX: usize = (1 << 24) - 1;

byte_enum! {
    /// The type of a frame. The description of each type starts with the [kind of stream](super::StreamKind) on which
    /// it is sent.
    ///
    /// Types from 0x80 are critical: a peer that does not know one must close the connection. Other unknown types are
    /// skipped.
    pub(crate) enum FrameKind {
        /// Control stream: the sender's protocol versions and limits. The first frame of each side.
        Hello = 0x81,
        /// Control stream: eight opaque bytes, which the peer returns in a [`FrameKind::Pong`].
        Ping = 0x02,
        /// Control stream: the response to a ping.
        Pong = 0x03,
        /// Control stream: the server accepts no more calls. The client closes the connection when it has all
        /// responses.
        GoAway = 0x84,
        /// Control stream: the server's pools of slots, right after its hello.
        Pools = 0x05,
        /// Control stream: the server grants slots, and describes the calls that wait at its other clients.
        Offer = 0x06,
        /// Control stream: the client returns slots, and describes its waiting calls.
        Demand = 0x07,
        /// Control stream: the server tells the user of the connection.
        Login = 0x08,
        /// Control stream: a director lists the methods for which it has no worker.
        Outlook = 0x09,
        /// Control stream: the client asks whether a stream has a slot at the server, or the server answers.
        Lookup = 0x0a,
        /// Control stream: the receiver of a streaming call's data permits more of it.
        Credit = 0x0b,
        /// Control stream: the server lets one stream of requests at a time exceed its first credit.
        Allowance = 0x0c,
        /// Control stream: the sender of a streaming call's data returns credit that it does not need.
        Unused = 0x0d,
        /// Control stream: only resumable streams keep the server from stopping, so they should wait for its successor.
        Leave = 0x0e,
        /// Lane or call stream: the head of a request. On a lane, the message follows in the same frame.
        Request = 0x90,
        /// Lane or call stream: the status of a finished call. On a lane, the message follows in the same frame.
        Response = 0x91,
        /// Response stream: the id of the lane that carried the request.
        Lane = 0x92,
        /// Lane: the caller has cancelled the call.
        Cancel = 0x12,
        /// Lane, sent by the server: the number of calls in flight on the server's other connections. Only sent to
        /// clients that request it.
        Load = 0x14,
        /// Lane: replaces a request that was cancelled while it was in the send buffer. The receiver skips the frame.
        Void = 0x13,
        /// Streaming call: the handler has returned a stream of responses.
        Started = 0x93,
        /// Any stream except lanes and the control stream: a part of a message that continues in the next frame.
        Fragment = 0xa0,
        /// Any stream except lanes and the control stream: a whole message, or the last part of one.
        Message = 0xa1,
        /// Streaming call: the caller has sent its last request.
        End = 0xa2,
        /// Streaming call, sent by the client: the size of the next message.
        Size = 0xa3,
        /// Streaming call, sent by the server: the client must tell when its reader awaits the next item.
        Probe = 0xa4,
        /// Call stream: the server has memory for a request that waits for it.
        Continue = 0xa5,
    }
}

impl FrameKind {
    /// Returns whether an unknown frame type is critical. Such a frame is an error, and others are skipped.
    pub(crate) const fn is_critical(byte: u8) -> bool {
        byte & 0x80 != 0
    }
}

/// Starts a frame of unknown length and returns its offset. [`end_frame`] writes the header.
pub(crate) fn begin_frame(out: &mut BytesMut) -> usize {
    let start = out.len();
    out.put_bytes(0, HEADER_BYTES);
    start
}

/// Writes the header of the frame that extends from offset `start` to the end of `out`.
pub(crate) fn end_frame(out: &mut BytesMut, start: usize, kind: FrameKind) {
    let length = out.len() - start - HEADER_BYTES;
    let header = frame_header(kind, length);
    out[start..start + HEADER_BYTES].copy_from_slice(&header);
}

/// Appends a frame.
pub(crate) fn put_frame(out: &mut BytesMut, kind: FrameKind, payload: &[u8]) {
    out.reserve(HEADER_BYTES + payload.len());
    out.put_slice(&frame_header(kind, payload.len()));
    out.put_slice(payload);
}

/// Returns the header of a frame with a payload of `length` bytes.
pub(crate) fn frame_header(kind: FrameKind, length: usize) -> [u8; HEADER_BYTES] {
    debug_assert!(length <= LENGTH_MAX, "callers must split longer messages into several frames");
    ((length as u32) << 8 | u32::from(kind.byte())).to_le_bytes()
}

/// Returns the size of the first frame in `frames`, including its header.
pub(crate) fn frame_bytes(frames: &[u8]) -> usize {
    let (_, length) = split_header([frames[0], frames[1], frames[2], frames[3]]);
    HEADER_BYTES + length
}

/// Returns the type of a frame and the length of its payload.
pub(super) fn split_header(header: [u8; HEADER_BYTES]) -> (u8, usize) {
    (header[0], (u32::from_le_bytes(header) >> 8) as usize)
}

/// Turns the frame at offset `start` into a void frame, which the peer skips.
pub(crate) fn void_frame(out: &mut [u8], start: usize) {
    out[start] = FrameKind::Void.byte();
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_header_is_the_type_and_the_length_in_little_endian() {
        let mut out = BytesMut::new();
        put_frame(&mut out, FrameKind::Ping, &[7; 8]);
        assert_eq!(&out[..], [0x02, 8, 0, 0, 7, 7, 7, 7, 7, 7, 7, 7]);
    }

    #[test]
    fn begin_and_end_write_the_same_frame_as_put() {
        let payload = vec![5; 300];
        let mut whole = BytesMut::new();
        let mut parts = BytesMut::new();
        put_frame(&mut whole, FrameKind::Message, &payload);
        let start = begin_frame(&mut parts);
        parts.put_slice(&payload);
        end_frame(&mut parts, start, FrameKind::Message);
        assert_eq!(whole, parts);
    }

    #[test]
    fn every_type_round_trips_through_its_byte() {
        let known = (0..=u8::MAX).filter_map(|byte| FrameKind::from_byte(byte).map(|kind| (byte, kind)));
        assert_eq!(known.clone().count(), 27);
        for (byte, kind) in known {
            assert_eq!(kind.byte(), byte);
        }
    }

    #[test]
    fn a_void_frame_keeps_its_length() {
        let mut out = BytesMut::new();
        put_frame(&mut out, FrameKind::Request, &[1, 2, 3]);
        void_frame(&mut out, 0);
        assert_eq!(&out[..], [0x13, 3, 0, 0, 1, 2, 3]);
    }
}
