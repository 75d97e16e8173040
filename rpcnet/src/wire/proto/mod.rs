//! The wire protocol `rpcnet/1`: encodes and decodes frames.
//!
//! This module does no IO and uses neither a clock nor an async runtime. `docs/WIRE.md` is the specification. The tests
//! compare the encoding of each frame with the documented bytes.

mod byte_enum;
mod credit;
mod fields;
mod forwarded;
mod frame;
mod frame_buffer;
mod go_away;
mod head;
mod hello;
mod login;
mod message;
mod outlook;
mod reader;
mod slots;
mod status;

pub(crate) use credit::{
    BUDGET_FULL, FIRST_CREDIT_BYTES, Grant, UNANNOUNCED_BYTES_MAX, Unused, bytes_frame, read_bytes,
};
pub(crate) use fields::{Compression, Encoding, Fields, Flow, Pacing};
pub(crate) use forwarded::MISDIRECTED;
pub(crate) use frame::{FrameKind, HEADER_BYTES, frame_header, put_frame};
pub(crate) use frame_buffer::FrameBuffer;
pub(crate) use go_away::GoAway;
pub(crate) use head::{
    RequestHead, ResponseHead, put_cancel, put_load, put_void, read_cancel, read_lane, read_load, read_started,
    response_stream_head, started,
};
pub(crate) use hello::{Hello, SchemaVersion, VERSION, read_schemas};
pub(crate) use login::{LoginResult, USER_ID_BYTES_MAX, read_user_id};
pub(crate) use message::{begin_message, end_message, put_end, put_message};
pub use outlook::Outlook;
pub(crate) use outlook::Outlooks;
pub(crate) use reader::{Frame, FrameReader, Piece};
pub(crate) use slots::{AnnouncedPool, POOLED_METHODS_MAX, POOLS_MAX, SUPERSEDED, SlotLookup, SlotTicket, Transfer};
pub use status::ErrorClass;
pub(crate) use status::Status;

use byte_enum::byte_enum;

/// The name of the application protocol, negotiated by TLS (ALPN, RFC 7301).
pub(crate) const ALPN: &[u8] = b"rpcnet/1";

/// The default of the largest message that an end accepts.
pub(crate) const MESSAGE_BYTES_DEFAULT: usize = 4 * 1024 * 1024;

/// The size of the largest message on a [lane](StreamKind::Lane). A larger message is sent on its own stream.
///
/// A lane is read in order, so a message delays the ones after it. Up to this size, the delay is similar to the cost of
/// opening a stream (benches/peers/README, `--growth`).
pub(crate) const LANE_MESSAGE_BYTES_MAX: usize = 64 * 1024;

/// The maximum number of [lanes](StreamKind::Lane) on a connection.
pub(crate) const LANES_MAX: usize = 16;

/// The number of streams that are reserved for calls with large requests. Streaming calls cannot use them.
pub(crate) const LARGE_CALL_STREAMS: usize = 32;

/// The number of streams that a client may open in addition to its streaming calls: the control stream, lanes, and
/// calls with large requests.
pub(crate) const RESERVED_STREAMS: usize = 1 + LANES_MAX + LARGE_CALL_STREAMS;

/// The maximum size of the head of a request or response, with its optional fields. The head precedes the message in a
/// frame.
pub(crate) const HEAD_BYTES_MAX: usize = 16 * 1024;

/// The maximum payload of a frame.
pub(crate) const FRAME_BYTES_MAX: usize = LANE_MESSAGE_BYTES_MAX + HEAD_BYTES_MAX;

/// The size of a message's fragments: large enough that the frame headers are negligible.
pub(crate) const FRAGMENT_BYTES: usize = LANE_MESSAGE_BYTES_MAX;

byte_enum! {
    /// The kind of a stream, identified by the stream's first byte.
    pub(crate) enum StreamKind {
        /// The control stream, which the client opens first. Each connection has exactly one.
        Control = 0x01,
        /// A stream that multiplexes small unary calls, identified by their call ids.
        Lane = 0x02,
        /// One unary call whose request is too large for a lane. The response uses the same stream.
        Call = 0x03,
        /// One response that is too large for its lane, on a unidirectional stream that the server opens.
        Response = 0x04,
        /// One call with a stream of requests, a stream of responses, or both.
        Streaming = 0x05,
    }
}

/// The reason for closing a connection: the application error code in QUIC's `CONNECTION_CLOSE`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CloseCode {
    /// The connection is no longer needed.
    Done = 0x00,
    /// The peer violated the protocol.
    Protocol = 0x01,
    /// There is no common protocol version.
    Version = 0x02,
    /// The peer's hello frame did not arrive in time.
    HelloTimeout = 0x03,
    /// The client does not read responses, or does not continue a request that it has started.
    Stalled = 0x04,
    /// The server is shutting down. The client has received all responses; requests without a response never ran.
    Drained = 0x05,
    /// The server no longer trusts the client's certificate.
    Untrusted = 0x06,
}

impl CloseCode {
    /// Returns the number that is sent to the peer.
    pub(crate) const fn number(self) -> u32 {
        self as u32
    }

    /// Describes a code that the peer has sent, for error messages.
    pub(crate) const fn describe(number: u64) -> &'static str {
        match number {
            0x00 => "the peer closed the connection",
            0x01 => "the peer closed the connection: protocol violation",
            0x02 => "the peer closed the connection: no common protocol version",
            0x03 => "the peer closed the connection: it did not receive the hello frame in time",
            0x04 => "the server closed the connection: the client did not read responses or complete requests in time",
            0x05 => "the server is going away",
            0x06 => "the server closed the connection: it no longer trusts the client's certificate",
            _ => "the peer closed the connection with an unknown code",
        }
    }
}

/// A protocol violation by the peer. The connection is closed with [`CloseCode::Protocol`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ProtocolError {
    #[error("frame of {length} bytes exceeds the limit of {bytes_max} bytes")]
    FrameTooLong { length: usize, bytes_max: usize },
    #[error("frame of type {kind:#04x} is too short")]
    FrameTooShort { kind: u8 },
    #[error("unknown critical frame type {kind:#04x}")]
    UnknownFrame { kind: u8 },
    #[error("unexpected frame of type {kind:#04x}")]
    UnexpectedFrame { kind: u8 },
    #[error("unknown stream kind {kind:#04x}")]
    UnknownStream { kind: u8 },
    #[error("unknown pool of slots {pool}")]
    UnknownPool { pool: u8 },
    #[error("second control stream")]
    SecondControlStream,
    #[error("more than {LANES_MAX} lanes")]
    TooManyLanes,
    #[error("stream ended in the middle of a frame")]
    Truncated,
    #[error("call id {id} exceeds the limit or is already in use")]
    BadCallId { id: u32 },
    #[error("response to call id {id}, which is not in use")]
    UnexpectedResponse { id: u32 },
    #[error("stream opened before the hello frame")]
    StreamBeforeHello,
    #[error("unknown flags {flags:#04x}")]
    UnknownFlags { flags: u8 },
    #[error("invalid length of optional fields")]
    BadFields,
    #[error("invalid id of a user")]
    BadUserId,
    #[error("hello frame does not start with \"rpcn\"")]
    BadMagic,
}
