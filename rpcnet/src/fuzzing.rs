//! Fuzz targets for the decoders of network data. Each function panics if an invariant is violated.
//!
//! The crate in `testing/fuzz/` calls them with the fuzzer's input, and the tests below with input from proptest. They
//! are not part of the public API: the feature `fuzzing` only exists for `testing/fuzz/`.

use std::fmt::Debug;

use bytes::{Bytes, BytesMut};

use crate::{
    ErrorKind, Metadata,
    carrier::join_fragments,
    config::{names_and_issuer, peer_identity, spiffe_id},
    wire::{
        self, AnnouncedPool, BodyBuilder, FRAME_BYTES_MAX, Frame, FrameKind, FrameReader, GoAway, Grant, HEADER_BYTES,
        Hello, LoginResult, Outlooks, ProtocolError, RequestHead, ResponseHead, SchemaVersion, SlotLookup, Status,
        Transfer, Unused, read_bytes, read_cancel, read_lane, read_load, read_schemas, read_started,
    },
};
#[cfg(feature = "json")]
use crate::{call::Reply, wire::Encoding};

/// Passes bytes to a QMux connection.
#[cfg(feature = "tcp")]
pub fn records(data: &[u8]) {
    crate::carrier::fuzz_records(data);
}

/// Inspects a QUIC packet.
pub fn quic(data: &[u8]) {
    crate::carrier::fuzz_packets(data);
}

/// Reads the names in a peer's certificate. Its description for the log must be one line.
pub fn certificate(data: &[u8]) {
    let certificate = data.into();
    assert!(!names_and_issuer(&certificate).contains(char::is_control));
    let _ = (peer_identity(&certificate), spiffe_id(&certificate));
}

/// Reads `text` as a proxy's URL, as the list of `NO_PROXY`, and as an origin. A normalized origin must stay valid.
#[cfg(websocket)]
pub fn web_settings(text: &str) {
    crate::config::fuzz_proxy_variables(text);
    if let Ok(origin) = crate::config::parse_origin(text) {
        assert_eq!(crate::config::parse_origin(&origin), Ok(origin));
    }
}

/// Splits a stream into frames. The result must not depend on how the bytes are divided into chunks.
pub fn frames(data: &[u8]) {
    let Some((&chunk_bytes, stream)) = data.split_first() else {
        return;
    };
    let whole = cut([stream]);
    assert_eq!(whole, cut(stream.chunks(usize::from(chunk_bytes).max(1))));
    for frame in whole.0 {
        assert!(frame.payload.len() <= FRAME_BYTES_MAX);
    }
}

/// Reads metadata, and the heads of requests and responses with their optional fields. The decoder must return the rest
/// of the payload as the message.
pub fn heads(data: &[u8]) {
    let payload = Bytes::copy_from_slice(data);
    metadata(&payload);
    if let Ok((head, message)) = RequestHead::read(payload.clone()) {
        assert!(payload.ends_with(&message) && message.len() + RequestHead::BYTES <= payload.len());
        let mut again = BytesMut::new();
        RequestHead::new(head.call_id, head.time_left_ms, head.method_id).put(&mut again, &message);
        let (frames, end) = cut([&again[..]]);
        assert_eq!((frames.len(), end), (1, Ok(true)), "a decoded head can be encoded again");
        metadata(&head.fields.metadata);
    }
    if let Ok((_, message)) = ResponseHead::read(payload.clone()) {
        assert!(payload.ends_with(&message) && message.len() + ResponseHead::BYTES <= payload.len());
    }
    let mut message = payload.clone();
    if let Some(call_id) = ResponseHead::read_plain(&mut message) {
        let (head, expected) = ResponseHead::read(payload.clone()).expect("a plain head is a head");
        assert_eq!((head.call_id, head.status, expected), (call_id, Status::Ok, message));
    }
    // The result does not matter, but the function must not panic.
    let _ = read_started(payload);
}

/// Decodes metadata. Encoding it again must give the same bytes, and nested calls must inherit all entries that are
/// marked as propagated, and no others but the priority.
fn metadata(field: &Bytes) {
    let Some(metadata) = Metadata::decode(field) else {
        return;
    };
    assert_eq!(metadata.encode(), field);
    let mut propagated = Metadata::new().with_propagated(&metadata);
    if !metadata.is_propagated("rpcnet-priority") {
        propagated.remove("rpcnet-priority");
    }
    let is_expected = |(name, value)| metadata.is_propagated(name) && metadata.get(name) == Some(value);
    assert!(propagated.iter().all(is_expected));
    assert_eq!(propagated.len(), metadata.iter().filter(|(name, _)| metadata.is_propagated(name)).count());
}

/// Reads the frames that contain no message, such as hello, credit, slot and login frames.
pub fn control(data: &[u8]) {
    if let Ok(hello) = Hello::read(data) {
        let mut again = BytesMut::new();
        hello.put(&mut again);
        // Missing fields are read as zero, and fields of later versions are ignored, so only the known fields are
        // compared.
        let known = if data.len() < again.len() - 4 { HELLO_BYTES_MIN } else { again.len() - 4 };
        assert_eq!(data[..known], again[4..4 + known]);
    }
    if let Ok(go_away) = GoAway::read(data) {
        assert_eq!(Some(go_away.time_left_ms.to_le_bytes().as_slice()), data.get(..4));
    }
    assert!(read_schemas(data).len() * size_of::<SchemaVersion>() <= data.len());
    round_trip(data, Grant::read, Grant::put);
    round_trip(data, Unused::read, Unused::put);
    round_trip(data, LoginResult::read, LoginResult::put);
    round_trip(data, Outlooks::read, Outlooks::put);
    round_trip(data, AnnouncedPool::read_all, |pools, out| AnnouncedPool::put_all(pools.clone(), out));
    round_trip(data, |data| Transfer::read(FrameKind::Offer, data), |offer, out| offer.put(FrameKind::Offer, out));
    if let Ok(lookup) = SlotLookup::read(data) {
        let mut again = BytesMut::new();
        lookup.put(&mut again);
        assert!(data.starts_with(&again[HEADER_BYTES..]));
    }
    let _ = (read_cancel(data), read_lane(data), read_load(data), read_bytes(FrameKind::Size, data));
}

/// Checks that the frame of a decoded payload gives the same value again.
fn round_trip<T: PartialEq + Debug>(
    payload: &[u8],
    read: fn(&[u8]) -> Result<T, ProtocolError>,
    put: fn(&T, &mut BytesMut),
) {
    let Ok(value) = read(payload) else { return };
    let mut frame = BytesMut::new();
    put(&value, &mut frame);
    assert_eq!(read(&frame[HEADER_BYTES..]), Ok(value));
}

/// The payload size of a hello frame without its optional fields.
const HELLO_BYTES_MIN: usize = 20;

/// Assembles messages from their fragments, and decompresses them. A message must never exceed the size limit.
pub fn messages(data: &[u8]) {
    const BYTES_MAX: usize = 1000;
    let Some((&chunk_bytes, stream)) = data.split_first() else {
        return;
    };
    let mut reader = FrameReader::default();
    let mut whole = BodyBuilder::default();
    let mut expected = Vec::new();
    for chunk in stream.chunks(usize::from(chunk_bytes).max(1)) {
        reader.push(Bytes::copy_from_slice(chunk));
        loop {
            let piece = match reader.next_piece() {
                Ok(Some(piece)) => piece,
                Ok(None) => break,
                Err(_) => return,
            };
            if !matches!(piece.kind, FrameKind::Fragment | FrameKind::Message) {
                continue;
            }
            expected.extend_from_slice(&piece.payload);
            let ends = piece.ends_message();
            match join_fragments(&mut whole, piece, BYTES_MAX) {
                Ok(Some(message)) => {
                    // Decoding from one and from several buffers must give the same value.
                    let whole = message.clone().into_bytes();
                    assert_eq!(value(&message), value(&*whole));
                    #[cfg(feature = "compression")]
                    if let Ok(content) =
                        wire::decompress(message.clone(), crate::wire::Compression::Lz4, BYTES_MAX, |_| Ok(()))
                    {
                        assert!(content.len() <= BYTES_MAX);
                    }
                    assert_eq!((message.into_bytes(), ends), (std::mem::take(&mut expected).into(), true));
                }
                Ok(None) => assert!(!ends),
                Err(error) => {
                    assert_eq!(error.kind(), ErrorKind::MessageTooLarge);
                    assert!(expected.len() > BYTES_MAX);
                    return;
                }
            }
            assert!(whole.len() <= BYTES_MAX);
        }
    }
}

/// Decodes the message as a value with several length-prefixed parts. Returns `None` if that fails.
fn value<'a>(message: impl Into<wire::Cursor<'a>>) -> Option<Vec<(Option<Bytes>, String)>> {
    wire::decode(message).ok()
}

/// Decodes JSON. Encoding and decoding the value again, as JSON and as MessagePack, must not change it.
#[cfg(feature = "json")]
pub fn json(data: &[u8]) {
    let decode = |encoding, message| {
        let decode = wire::item_decoder::<Anything>(encoding);
        decode(
            &message,
            &mut wire::ReceivedLists::default(),
            &wire::ValueMemory::new(&|bytes| bytes < DECODED_BYTES_MAX),
        )
        .ok()
    };
    let Some(value) = decode(Encoding::Json, Bytes::copy_from_slice(data)) else {
        return;
    };
    for encoding in [Encoding::Json, Encoding::MessagePack, Encoding::Rows] {
        let reply = Reply::encode(Status::Ok, &value, encoding, usize::MAX);
        assert_eq!(reply.status, Status::Ok, "a value that was decoded can be encoded");
        let message = reply.message.into_bytes();
        assert_eq!(decode(encoding, message).as_ref(), Some(&value), "{encoding:?}");
    }
}

/// A value with most types of serde's data model, including nested values.
#[cfg(feature = "json")]
#[derive(Debug, PartialEq, serde::Serialize, serde::Deserialize)]
enum Anything {
    Nothing,
    Numbers(i64, u128, f32),
    Text(String),
    Flag { on: bool, name: Option<char> },
    Binary(Vec<u8>),
    Map(std::collections::BTreeMap<u16, f64>),
    Value(serde_json::Value),
    Nested(Vec<Self>),
    Buffered(Buffered),
}

/// A type whose content serde buffers, so that the decoder has to find out which keys are numbers or booleans.
#[cfg(feature = "json")]
#[derive(Debug, PartialEq, serde::Serialize, serde::Deserialize)]
#[serde(tag = "type")]
enum Buffered {
    Numbers { by_key: std::collections::BTreeMap<i32, Vec<Self>> },
    Flags { by_key: std::collections::BTreeMap<bool, String> },
    Texts { by_key: std::collections::BTreeMap<String, Self> },
}

/// The maximum size of a decoded value in bytes.
#[cfg(feature = "json")]
const DECODED_BYTES_MAX: usize = 16 << 20;

/// Returns the frames of a stream. Also returns whether the last frame is complete, or an error if the stream violates
/// the protocol.
fn cut<'a>(chunks: impl IntoIterator<Item = &'a [u8]>) -> (Vec<Frame>, Result<bool, ProtocolError>) {
    let mut reader = FrameReader::default();
    let mut frames = Vec::new();
    for chunk in chunks {
        reader.push(Bytes::copy_from_slice(chunk));
        loop {
            match reader.next() {
                Ok(Some(frame)) => frames.push(frame),
                Ok(None) => break,
                Err(error) => return (frames, Err(error)),
            }
        }
    }
    (frames, Ok(reader.is_at_boundary()))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::wire::put_frame;

    /// Generates streams that mostly consist of valid frames, because the decoders would reject random bytes too early.
    fn any_stream() -> impl Strategy<Value = Vec<u8>> {
        let kinds = (0..=u8::MAX).filter_map(FrameKind::from_byte).collect::<Vec<_>>();
        let frame = (prop::sample::select(kinds), prop::collection::vec(any::<u8>(), 0..600));
        (any::<u8>(), prop::collection::vec(frame, 0..6), prop::collection::vec(any::<u8>(), 0..6)).prop_map(
            |(chunk_bytes, frames, rest)| {
                let mut stream = BytesMut::from(&[chunk_bytes][..]);
                for (kind, payload) in frames {
                    put_frame(&mut stream, kind, &payload);
                }
                stream.extend_from_slice(&rest);
                stream.to_vec()
            },
        )
    }

    /// Generates JSON, most of which can be decoded as [`Anything`].
    #[cfg(feature = "json")]
    fn any_json() -> impl Strategy<Value = String> {
        let leaf = prop_oneof![
            Just("\"Nothing\"".to_owned()),
            any::<(i64, u128, f32)>().prop_map(|(a, b, c)| format!("{{\"Numbers\":[{a},{b},{c:e}]}}")),
            any::<String>().prop_map(|text| format!("{{\"Text\":{text:?}}}")),
            any::<f64>().prop_map(|number| format!("{{\"Map\":{{\"7\":{number}}}}}")),
            any::<f64>().prop_map(|number| format!("{{\"Value\":{{\"\":[{number:e},null,1,-1]}}}}")),
            "[\\[\\]{}:,0-9a-z\"]{0,20}",
        ];
        leaf.prop_recursive(4, 20, 4, |inner| {
            prop::collection::vec(inner, 0..4).prop_map(|all| format!("{{\"Nested\":[{}]}}", all.join(",")))
        })
    }

    #[cfg(feature = "tcp")]
    #[test]
    fn unknown_frame_in_a_divided_record_is_no_finding() {
        records(&[0x01, 0x0a, 0x02, 0x30, 0x00, 0x00]);
    }

    proptest! {
        #[test]
        fn decoders_handle_arbitrary_bytes(data in prop::collection::vec(any::<u8>(), 0..300)) {
            frames(&data);
            heads(&data);
            control(&data);
            messages(&data);
            quic(&data);
            certificate(&data);
        }

        #[test]
        fn decoders_handle_arbitrary_frames(stream in any_stream()) {
            frames(&stream);
            messages(&stream);
        }

        #[cfg(feature = "json")]
        #[test]
        fn json_is_decoded_and_encoded_without_changes(text in any_json()) {
            json(text.as_bytes());
        }

        #[test]
        fn decoders_handle_arbitrary_hello_frames(data in prop::collection::vec(any::<u8>(), 0..40)) {
            control(&[b"rpcn".as_slice(), &data].concat());
        }
    }
}
