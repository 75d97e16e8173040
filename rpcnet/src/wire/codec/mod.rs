//! Serialization: MessagePack with field names.
//!
//! Structs are encoded as maps, so that peers of different versions understand each other: unknown fields are ignored,
//! and missing fields get their `#[serde(default)]` value. `Vec<u8>` and other sequences of bytes are encoded as binary
//! data, not as arrays of numbers.
//!
//! With [`Encoding::Rows`], the field names of repeated structs are sent once for each message or stream, as a numbered
//! list. Each struct is then a row: the number of its list, and its values. A row is decoded like the map that it
//! stands for. See "Rows" in `docs/WIRE.md`.

pub mod advice;
mod arguments;
mod body;
pub mod borrowed;
mod compression;
mod copy;
mod cursor;
mod decode;
mod depth;
mod encode;
mod error_path;
#[cfg(test)]
mod golden;
#[cfg(feature = "json")]
pub(crate) mod json;
mod marker;
mod number_text;
mod payload;
mod scratch;
mod size_limit;
mod spare;
#[cfg(feature = "json")]
mod transcode;
mod untyped;
mod validation;
mod value_memory;

pub(crate) use arguments::decode_argument;
pub(crate) use arguments::{Arguments, SentArguments, StandsFor};
pub(crate) use body::{Body, BodyBuilder};
pub(crate) use compression::{compress, decompress, original_bytes};
pub(crate) use cursor::Cursor;
pub(crate) use decode::ReceivedLists;
pub(crate) use depth::{DEPTH, DEPTH_DEFAULT};
pub(crate) use encode::SentLists;
pub(crate) use payload::Payload;
pub use payload::Wire;
pub(crate) use scratch::Scratch;
#[cfg(qmux)]
pub(crate) use spare::Spare;
pub(crate) use spare::lend;
#[cfg(feature = "json")]
pub(crate) use transcode::{from_json, has_other_keys, to_json};
pub(crate) use untyped::{defines_lists, extends, find_field, with_field, without_rows};
pub(crate) use value_memory::{ResponseLimits, ValueMemory};

use std::any::type_name;

use bytes::Bytes;
use serde::{Serialize, de::DeserializeOwned};

use self::{decode::DecodeError, validation::Undecodable};
use crate::{
    ErrorKind, Executed, RpcError,
    wire::proto::{Encoding, LANE_MESSAGE_BYTES_MAX},
};

/// Appends the encoding of `value` to `out`, as plain MessagePack.
pub(crate) fn encode<T: Serialize>(value: &T, out: &mut Vec<u8>) -> Result<(), RpcError> {
    encode_as(value, Encoding::MessagePack, out)
}

/// Appends the encoding of `value` to `out`, with rows if `encoding` allows them.
#[inline]
pub(crate) fn encode_as<T: Serialize>(value: &T, encoding: Encoding, out: &mut Vec<u8>) -> Result<(), RpcError> {
    encode_within(value, encoding, usize::MAX, out)
}

/// Appends `value` like [`encode_as`], but stops with [`ErrorKind::MessageTooLarge`] soon after `bytes_max` bytes.
#[inline]
pub(crate) fn encode_within<T: Serialize>(
    value: &T,
    encoding: Encoding,
    bytes_max: usize,
    out: &mut Vec<u8>,
) -> Result<(), RpcError> {
    encode::write_single(out, encoding, bytes_max, |encoder| value.serialize(encoder))
        .map_err(|error| encoding_error(type_name::<T>(), error, bytes_max))
}

/// Appends the next item of a stream to `out`. If this fails, or the item is not sent, the stream must end.
#[inline]
pub(crate) fn encode_item<T: Serialize>(item: &T, lists: &mut SentLists, out: &mut Vec<u8>) -> Result<(), RpcError> {
    encode::write(out, lists, true, |encoder| item.serialize(encoder))
        .map_err(|error| encoding_error(type_name::<T>(), error, lists.bytes_max()))
}

/// Decodes a `T` from the start of a message. Any bytes after the value are ignored, as unknown fields are.
///
/// Fails if the value needs far more memory than its message. Otherwise, a server could exhaust the memory of its
/// clients with a few responses.
pub(crate) fn decode<'a, T: DeserializeOwned>(message: impl Into<Cursor<'a>>) -> Result<T, RpcError> {
    decode_limited(message, ResponseLimits::DEFAULT)
}

/// Decodes a single message like [`decode`], within the limits of a client.
fn decode_limited<'a, T: DeserializeOwned>(
    message: impl Into<Cursor<'a>>,
    limits: ResponseLimits,
) -> Result<T, RpcError> {
    read_limited(message.into(), &mut ReceivedLists::default(), limits, decode::write_nothing)
}

/// Decodes a response, an error or the next item of a stream of responses, like [`decode`].
#[inline]
pub(crate) fn decode_response<T: Payload>(
    message: Cursor<'_>,
    lists: &mut ReceivedLists,
    limits: ResponseLimits,
) -> Result<T, RpcError> {
    read_limited(message, lists, limits, write_again)
}

#[inline]
fn read_limited<T: DeserializeOwned>(
    message: Cursor<'_>,
    lists: &mut ReceivedLists,
    limits: ResponseLimits,
    write: impl Fn(&T, &mut Vec<u8>) -> bool,
) -> Result<T, RpcError> {
    let has_room = value_memory::limit_for(message.clone(), limits.message_bytes_max);
    let depth_max = || limits.depth_max;
    decode_within(message, lists, &ValueMemory::new(&has_room).with_depth_max(&depth_max), write)
        .map_err(undecodable::<T>)
}

/// Decodes a `T`, but fails if the value needs more than the available `memory`. See [`decode::read`] for `write`.
#[inline]
fn decode_within<T: DeserializeOwned>(
    message: Cursor<'_>,
    lists: &mut ReceivedLists,
    memory: &ValueMemory<'_>,
    write: impl Fn(&T, &mut Vec<u8>) -> bool,
) -> Result<T, DecodeError> {
    decode::read(message, lists, memory, |decoder| decoder.typed(), write)
}

#[cold]
fn write_again<T: Serialize>(value: &T, out: &mut Vec<u8>) -> bool {
    encode(value, out).is_ok()
}

/// Returns the function that decodes the items of a stream of requests.
pub(crate) fn item_decoder<T: Payload>(encoding: Encoding) -> DecodeItem<T> {
    match encoding {
        Encoding::MessagePack | Encoding::Rows => |message, lists, memory| {
            decode_within((&**message).into(), lists, memory, write_again).map_err(undecodable_item)
        },
        #[cfg(feature = "json")]
        Encoding::Json => |message, _, memory| json::decode_item(message, memory).map_err(undecodable_item),
    }
}

/// Decodes an item of a stream of requests.
pub(crate) type DecodeItem<T> = fn(&Bytes, &mut ReceivedLists, &ValueMemory<'_>) -> Result<T, RpcError>;

#[cold]
fn encoding_error(type_name: &str, error: encode::EncodeError, bytes_max: usize) -> RpcError {
    if error.is_too_large() {
        return size_limit::exceeded(bytes_max);
    }
    RpcError::new(ErrorKind::Serialization, Executed::No, format!("cannot encode a `{type_name}`")).with_source(error)
}

#[inline]
fn undecodable<T>(error: impl Undecodable) -> RpcError {
    decoding_error(type_name::<T>(), error)
}

#[cold]
#[inline(never)]
fn decoding_error(type_name: &str, error: impl Undecodable) -> RpcError {
    let message = format!("cannot decode a `{type_name}`: {error}{}", error.advice());
    RpcError::new(ErrorKind::Serialization, Executed::Yes, message)
}

#[cold]
fn undecodable_item(error: impl Undecodable) -> RpcError {
    match error.invalid_argument() {
        Some(invalid) => RpcError::of_invalid_argument(invalid).with_executed(Executed::Yes),
        // The caller may receive this text, so it does not name the type.
        None => {
            let message = format!("cannot decode an item of the requests: {error}{}", error.advice());
            RpcError::new(ErrorKind::Serialization, Executed::Yes, message)
        }
    }
}

/// Copies a small message into its own buffer, because a slice of a packet buffer keeps the whole buffer alive.
pub(crate) fn copy_if_small(message: Bytes) -> Bytes {
    if message.len() <= LANE_MESSAGE_BYTES_MAX { Bytes::copy_from_slice(&message) } else { message }
}

#[cfg(test)]
mod json_parity;
#[cfg(test)]
mod row_tests;

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use serde::Deserialize;

    use super::*;

    fn encoded(value: &impl Serialize) -> Vec<u8> {
        let mut out = Vec::new();
        encode(value, &mut out).expect("a value that can be encoded");
        out
    }

    #[test]
    fn structs_are_encoded_as_maps_with_field_names() {
        #[derive(Serialize)]
        struct Point {
            x: u8,
            y: u8,
        }
        assert_eq!(encoded(&Point { x: 1, y: 2 }), [0x82, 0xa1, b'x', 1, 0xa1, b'y', 2]);
    }

    #[test]
    fn byte_vectors_are_encoded_as_binary() {
        let bytes = vec![200_u8; 3];
        assert_eq!(encoded(&bytes), [0xc4, 3, 200, 200, 200]);
        assert_eq!(decode::<Vec<u8>>(&*encoded(&bytes)).expect("bytes"), bytes);
    }

    #[test]
    fn a_large_byte_vector_is_decoded_without_growing() {
        let bytes: Vec<u8> = (0..=250).cycle().take(1_100_000).collect();
        let message = encoded(&bytes);
        assert!(message == encoded(&Bytes::from(bytes.clone())));
        let decoded = decode::<Vec<u8>>(&*message).expect("bytes");
        assert!(decoded == bytes);
        assert_eq!(decoded.capacity(), bytes.len());
    }

    #[test]
    fn unknown_fields_are_ignored_and_missing_fields_take_their_default() {
        #[derive(Serialize)]
        struct Newer {
            name: String,
            added: u32,
        }
        #[derive(Deserialize, Debug, PartialEq)]
        struct Older {
            name: String,
            #[serde(default)]
            missing: u32,
        }
        let newer = Newer { name: "a".into(), added: 7 };
        assert_eq!(newer.added, 7);
        let older = decode::<Older>(&*encoded(&newer)).expect("unknown fields are ignored");
        assert_eq!(older, Older { name: "a".into(), missing: 0 });
    }

    #[test]
    fn values_that_need_far_more_memory_than_their_message_are_refused() {
        // A map whose keys are all `None`. Each entry replaces the previous one, so the test needs little memory.
        let decode = |entries: u32| {
            let message = [&[0xdf_u8][..], &entries.to_be_bytes(), &[0xc0_u8; 2].repeat(entries as usize)].concat();
            decode::<BTreeMap<Option<[u64; 32]>, ()>>(&*message)
        };
        assert_eq!(decode(10_000).expect("it needs little").len(), 1);
        let error = decode(300_000).expect_err("it needs too much").to_string();
        assert!(error.contains("too much memory"), "{error}");
    }

    #[test]
    fn the_memory_for_a_response_grows_with_the_maximum_message_size() {
        let message = [&[0xdf_u8][..], &300_000_u32.to_be_bytes(), &[0xc0_u8; 2].repeat(300_000)].concat();
        let decode = |message_bytes_max| {
            let lists = &mut ReceivedLists::default();
            let limits = ResponseLimits { message_bytes_max, ..ResponseLimits::DEFAULT };
            decode_response::<BTreeMap<Option<[u64; 32]>, ()>>((&*message).into(), lists, limits)
        };
        assert!(decode(4 << 20).is_err());
        assert!(decode(8 << 20).is_ok());
    }

    #[test]
    fn a_decoding_error_names_the_expected_type() {
        let error = decode::<String>(&[0xc1][..]).expect_err("0xc1 is never used in MessagePack");
        assert_eq!(error.kind(), ErrorKind::Serialization);
        assert!(error.to_string().contains("String"), "{error}");
    }
}
