//! The bytes that peers exchange: the frames of the protocol, the encodings of values, and the errors of calls.
//!
//! Uses `sys`.
//!
//! Offers functions that write and read frames (`proto`) and values (`codec`, `tensor`), and [`RpcError`]. Nothing here
//! uses a socket, or knows what a call is.
//!
//! - Messages are decoded from the chunks in which they arrived. `codec/depth` limits their nesting and their stack.
//! - serde's buffers for `tag`, `untagged` and `flatten` do not say which type a key of JSON has. `codec/json/refusals`
//!   records the keys that a type refuses, and `codec/json/conversions` reads the text again, a bounded number of
//!   times.

mod codec;
mod error;
mod peer_text;
mod proto;
mod tensor;

#[cfg(feature = "json")]
pub use codec::json::{NOT_REPRESENTABLE, decode as decode_json};
pub use codec::{
    Wire,
    advice::{
        self, ApplicationError, BorrowingType, CallMetadata, ChannelEnd, ContextArgument, ForeignType, HandlerState,
        RemoteObject, Secret, StreamAlias, Wrapper,
    },
    borrowed,
};
pub use error::{ABANDONED, ConfigError, ErrorKind, Executed, InvalidArgument, RpcError};
pub use proto::{ErrorClass, Outlook};
pub use tensor::{ShapeError, Tensor, TensorElement};

#[cfg(qmux)]
pub(crate) use codec::Spare;
#[cfg(feature = "json")]
pub(crate) use codec::json::{
    convert as convert_json, encode as encode_json, json_text, response_text as json_response_text,
};
pub(crate) use codec::{
    Arguments, Body, BodyBuilder, Cursor, DEPTH, DEPTH_DEFAULT, DecodeItem, Payload, ReceivedLists, ResponseLimits,
    Scratch, SentArguments, SentLists, StandsFor, ValueMemory, compress, copy_if_small, decode, decode_argument,
    decode_response, decompress, encode, encode_as, encode_item, encode_within, item_decoder, lend, original_bytes,
};
pub(crate) use codec::{defines_lists, extends, find_field, with_field, without_rows};
#[cfg(feature = "json")]
pub(crate) use codec::{from_json, has_other_keys, to_json};
#[cfg(feature = "reflection")]
pub(crate) use error::INCOMPATIBLE_VERSION;
pub(crate) use error::executed_by;
pub(crate) use peer_text::{printable, printable_start};
#[cfg(all(any(test, feature = "fuzzing"), not(browser)))]
pub(crate) use proto::FRAME_BYTES_MAX;
pub(crate) use proto::{
    ALPN, AnnouncedPool, BUDGET_FULL, CloseCode, Compression, Encoding, FIRST_CREDIT_BYTES, FRAGMENT_BYTES, Fields,
    Flow, Frame, FrameBuffer, FrameKind, FrameReader, GoAway, Grant, HEAD_BYTES_MAX, HEADER_BYTES, Hello,
    LANE_MESSAGE_BYTES_MAX, LANES_MAX, LARGE_CALL_STREAMS, LoginResult, MESSAGE_BYTES_DEFAULT, MISDIRECTED, Outlooks,
    POOLED_METHODS_MAX, POOLS_MAX, Pacing, Piece, ProtocolError, RESERVED_STREAMS, RequestHead, ResponseHead,
    SUPERSEDED, SchemaVersion, SlotLookup, SlotTicket, Status, StreamKind, Transfer, UNANNOUNCED_BYTES_MAX,
    USER_ID_BYTES_MAX, Unused, VERSION, begin_message, bytes_frame, end_message, frame_header, put_cancel, put_end,
    put_frame, put_load, put_message, put_void, read_bytes, read_cancel, read_lane, read_load, read_schemas,
    read_started, read_user_id, response_stream_head, started,
};
