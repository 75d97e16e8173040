//! Optional fields of request and response heads, which extend the protocol without a new version.
//!
//! A block of fields starts with its `length: u16`. Each field is `tag: u8, length: u16, value`. Tags from 0x80 are
//! critical: a peer that does not know one must refuse the call. Other unknown tags are skipped. `docs/WIRE.md` lists
//! the reserved tags.

use std::{mem, sync::Arc};

use bytes::{Buf, BufMut, Bytes, BytesMut};

use super::{ErrorClass, ProtocolError, read_user_id};

/// The optional fields of a request or response head that this version supports.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Fields {
    /// The encoded [`Metadata`](crate::Metadata), or empty.
    pub(crate) metadata: Bytes,
    /// The encoding of the messages in a request and in its responses.
    pub(crate) encoding: Encoding,
    /// The fingerprint of the caller's schema, which identifies its version of the service (see `docs/WIRE.md`). 0 if
    /// the request does not contain it.
    pub(crate) schema: u64,
    /// The compression of the message. Only some kinds of streams support it: see [`Fields::take_compression`].
    pub(crate) compression: Compression,
    /// The class of the application error in a response.
    pub(crate) error_class: Option<ErrorClass>,
    /// The status with which the server would have refused the call, had its handler not started.
    pub(crate) late_refusal: Option<u8>,
    /// The flags that a director adds to a failure, or 0. In a request, it is 1 if the call is made for another caller.
    pub(crate) forwarded: u8,
    /// The id of a forwarded call's user. Empty if it is invalid.
    pub(crate) user: Option<Arc<str>>,
    /// The worker to which the receiver must forward the call. Empty if the name is invalid.
    pub(crate) worker: Option<Arc<str>>,
    pub(crate) flow: Flow,
    /// The number of handlers that wait for a call.
    pub(crate) depth: u8,
    /// `None` unless a director forwards the call. A large unary response should then wait for credit.
    pub(crate) pacing: Option<Pacing>,
    /// Whether the client of a streaming call would rather use another server than wait for memory.
    pub(crate) has_alternative: bool,
    /// The tag of an unknown critical field. The call must be refused.
    pub(crate) unknown_critical: Option<u8>,
}

/// A director's knowledge of its own caller.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Pacing {
    /// Whether the method's last response to the director's caller was small.
    pub(crate) expects_small_response: bool,
    /// Whether that caller has at most one other call at the director.
    pub(crate) is_alone: bool,
}

/// The part of a message on a stream of its own in flow control. Each variant has a number of bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Flow {
    #[default]
    None,
    /// The unary request has this size, and follows at once.
    Size(u32),
    /// The unary request or response has this size, and follows when its receiver has memory for it.
    Waiting(u32),
    /// The first credit for the responses of a streaming call.
    Credit(u32),
}

impl Flow {
    /// Returns the tag and the value of the field.
    fn field(self) -> Option<(u8, u32)> {
        match self {
            Self::None => None,
            Self::Size(bytes) => Some((SIZE, bytes)),
            Self::Waiting(bytes) => Some((WAITING, bytes)),
            Self::Credit(bytes) => Some((CREDIT, bytes)),
        }
    }
}

/// The encoding of arguments, values, errors and the items of streams.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Encoding {
    #[default]
    MessagePack,
    /// MessagePack in which repeated structs may be rows without field names. A flag of the request selects it, instead
    /// of a field.
    Rows,
    #[cfg(feature = "json")]
    Json,
}

/// The compression of a message.
///
/// Without the feature `compression`, there is only one variant, and this type takes no space.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Compression {
    #[default]
    None,
    /// The message consists of its decompressed size as a `u32`, followed by an LZ4 block.
    #[cfg(feature = "compression")]
    Lz4,
}

impl Fields {
    /// Reads a block of fields from the start of `input`.
    pub(crate) fn read(input: &mut Bytes) -> Result<Self, ProtocolError> {
        let mut left = usize::from(input.try_get_u16_le().map_err(|_| ProtocolError::BadFields)?);
        if left > input.remaining() {
            return Err(ProtocolError::BadFields);
        }
        let mut fields = Self::default();
        while left > 0 {
            if left < FIELD_HEADER_BYTES {
                return Err(ProtocolError::BadFields);
            }
            let tag = input.get_u8();
            let length = usize::from(input.get_u16_le());
            left -= FIELD_HEADER_BYTES;
            if length > left {
                return Err(ProtocolError::BadFields);
            }
            let value = input.split_to(length);
            left -= length;
            match tag {
                METADATA => fields.metadata = value,
                USER => fields.user = Some(read_user_id(&value).unwrap_or_default().into()),
                WORKER => fields.worker = Some(read_user_id(&value).unwrap_or_default().into()),
                ERROR_CLASS => fields.error_class = ErrorClass::from_field(&value),
                LATE_REFUSAL => fields.late_refusal = value.first().copied(),
                FORWARDED => fields.forwarded = value.first().copied().unwrap_or(0),
                SIZE => fields.flow = Flow::Size(read_u32(&value)?),
                WAITING => fields.flow = Flow::Waiting(read_u32(&value)?),
                CREDIT => fields.flow = Flow::Credit(read_u32(&value)?),
                DEPTH => fields.depth = value.first().copied().unwrap_or(0),
                ALTERNATIVE => fields.has_alternative = true,
                PACED => {
                    let [expects_small_response, is_alone] = [0, 1].map(|index| value.get(index) == Some(&1));
                    fields.pacing = Some(Pacing { expects_small_response, is_alone });
                }
                #[cfg(feature = "json")]
                ENCODING if *value == [JSON] => fields.encoding = Encoding::Json,
                SCHEMA => fields.schema = (&*value).try_get_u64_le().unwrap_or(0),
                #[cfg(feature = "compression")]
                COMPRESSION if *value == [LZ4] => fields.compression = Compression::Lz4,
                _ if tag & CRITICAL != 0 => {
                    fields.unknown_critical.get_or_insert(tag);
                }
                _ => {}
            }
        }
        Ok(fields)
    }

    /// Returns the compression of the message and clears this field, if the receiver supports the compression.
    /// Otherwise, returns [`Compression::None`].
    pub(crate) fn take_compression(&mut self, supported: Compression) -> Compression {
        if self.compression == supported { mem::take(&mut self.compression) } else { Compression::None }
    }

    /// Returns whether there is a field that the receiver neither supports nor may ignore. The call must be refused.
    pub(crate) fn are_unsupported(&self) -> bool {
        self.unknown_critical.is_some() || self.compression != Compression::None
    }

    /// Returns whether a director or a gateway makes the request for another caller.
    #[inline]
    pub(crate) fn is_forwarded(&self) -> bool {
        self.forwarded != 0 || self.user.is_some()
    }

    /// Returns whether there are no fields. An empty block is not written.
    #[inline]
    pub(crate) fn is_empty(&self) -> bool {
        self.schema == 0
            && self.metadata.is_empty()
            && self.encoding.field().is_empty()
            && self.compression == Compression::None
            && self.error_class.is_none()
            && self.late_refusal.is_none()
            && self.forwarded == 0
            && self.user.is_none()
            && self.worker.is_none()
            && self.flow == Flow::None
            && self.depth == 0
            && self.pacing.is_none()
            && !self.has_alternative
    }

    /// Returns the size of the encoded fields.
    pub(crate) fn bytes(&self) -> usize {
        if self.is_empty() { 0 } else { LENGTH_BYTES + self.block_bytes() }
    }

    /// Appends the encoded fields.
    pub(crate) fn put(&self, out: &mut BytesMut) {
        if self.is_empty() {
            return;
        }
        // The lengths fit into 16 bits: metadata is limited to 8 KiB, and an id to 1 KiB.
        out.put_u16_le(self.block_bytes() as u16);
        if !self.metadata.is_empty() {
            out.put_u8(METADATA);
            out.put_u16_le(self.metadata.len() as u16);
            out.put_slice(&self.metadata);
        }
        if self.schema != 0 {
            out.put_u8(SCHEMA);
            out.put_u16_le(SCHEMA_BYTES as u16);
            out.put_u64_le(self.schema);
        }
        if let Some(class) = self.error_class {
            out.put_slice(&[ERROR_CLASS, 1, 0, class.byte()]);
        }
        if let Some(status) = self.late_refusal {
            out.put_slice(&[LATE_REFUSAL, 1, 0, status]);
        }
        if self.forwarded != 0 {
            out.put_slice(&[FORWARDED, 1, 0, self.forwarded]);
        }
        for (tag, name) in [(USER, &self.user), (WORKER, &self.worker)] {
            let Some(name) = name else { continue };
            out.put_u8(tag);
            out.put_u16_le(name.len() as u16);
            out.put_slice(name.as_bytes());
        }
        if let Some((tag, bytes)) = self.flow.field() {
            out.put_slice(&[tag, FLOW_BYTES as u8, 0]);
            out.put_u32_le(bytes);
        }
        if self.depth != 0 {
            out.put_slice(&[DEPTH, 1, 0, self.depth]);
        }
        if let Some(pacing) = self.pacing {
            out.put_slice(&[PACED, 2, 0, pacing.expects_small_response.into(), pacing.is_alone.into()]);
        }
        if self.has_alternative {
            out.put_slice(&[ALTERNATIVE, 0, 0]);
        }
        out.put_slice(self.compression.field());
        out.put_slice(self.encoding.field());
    }

    /// Returns the size of the fields without the length at the start of the block.
    fn block_bytes(&self) -> usize {
        let metadata = if self.metadata.is_empty() { 0 } else { FIELD_HEADER_BYTES + self.metadata.len() };
        let metadata = if self.schema == 0 { metadata } else { metadata + FIELD_HEADER_BYTES + SCHEMA_BYTES };
        let error_class = self.error_class.map_or(0, |_| FIELD_HEADER_BYTES + 1);
        let late_refusal = self.late_refusal.map_or(0, |_| FIELD_HEADER_BYTES + 1);
        let names: usize = self.user.iter().chain(&self.worker).map(|name| FIELD_HEADER_BYTES + name.len()).sum();
        let forwarded = if self.forwarded == 0 { 0 } else { FIELD_HEADER_BYTES + 1 };
        let failure = error_class + late_refusal + forwarded;
        let flow = self.flow.field().map_or(0, |_| FIELD_HEADER_BYTES + FLOW_BYTES);
        let depth = if self.depth == 0 { 0 } else { FIELD_HEADER_BYTES + 1 };
        let alternative = if self.has_alternative { FIELD_HEADER_BYTES } else { 0 };
        let flow = flow + depth + alternative + self.pacing.map_or(0, |_| FIELD_HEADER_BYTES + 2);
        metadata + names + failure + flow + self.compression.field().len() + self.encoding.field().len()
    }
}

impl Encoding {
    /// Returns the encoded field, which is empty for MessagePack with or without rows.
    fn field(self) -> &'static [u8] {
        match self {
            Self::MessagePack | Self::Rows => &[],
            #[cfg(feature = "json")]
            Self::Json => &[ENCODING, 1, 0, JSON],
        }
    }
}

impl Compression {
    /// Returns the encoded field, which is empty for a message that is not compressed.
    fn field(self) -> &'static [u8] {
        match self {
            Self::None => &[],
            #[cfg(feature = "compression")]
            Self::Lz4 => &[COMPRESSION, 1, 0, LZ4],
        }
    }
}

fn read_u32(mut value: &[u8]) -> Result<u32, ProtocolError> {
    value.try_get_u32_le().map_err(|_| ProtocolError::BadFields)
}

const SIZE: u8 = 0x0b;
const WAITING: u8 = 0x0c;
const CREDIT: u8 = 0x0d;
const DEPTH: u8 = 0x0e;
const PACED: u8 = 0x0f;
const ALTERNATIVE: u8 = 0x10;
const FLOW_BYTES: usize = size_of::<u32>();
const METADATA: u8 = 0x01;
const ERROR_CLASS: u8 = 0x07;
const LATE_REFUSAL: u8 = 0x08;
const USER: u8 = 0x09;
const WORKER: u8 = 0x91;
const FORWARDED: u8 = 0x0a;
const SCHEMA: u8 = 0x03;
const SCHEMA_BYTES: usize = 8;
#[cfg(feature = "compression")]
const COMPRESSION: u8 = 0x84;
/// The value of the field [`COMPRESSION`] for LZ4.
#[cfg(feature = "compression")]
const LZ4: u8 = 1;
#[cfg(feature = "json")]
const ENCODING: u8 = 0x87;
/// The value of the field [`ENCODING`] for JSON.
#[cfg(feature = "json")]
const JSON: u8 = 1;
const LENGTH_BYTES: usize = 2;
const FIELD_HEADER_BYTES: usize = 3;
const CRITICAL: u8 = 0x80;

#[cfg(test)]
mod tests {
    use super::*;

    fn check(bytes: &[u8], expected: Result<Option<u8>, ProtocolError>) {
        let read = Fields::read(&mut Bytes::copy_from_slice(bytes)).map(|fields| fields.unknown_critical);
        assert_eq!(read, expected, "{bytes:02x?}");
    }

    #[test]
    fn unknown_optional_fields_are_skipped() {
        check(&[0, 0], Ok(None));
        check(&[5, 0, 0x02, 2, 0, 9, 9], Ok(None));
    }

    #[test]
    fn an_unknown_critical_field_is_reported() {
        check(&[7, 0, 0x01, 0, 0, 0x84, 1, 0, 9], Ok(Some(0x84)));
    }

    #[test]
    fn metadata_survives_a_round_trip() {
        let fields = Fields { metadata: Bytes::from_static(b"hi"), ..Fields::default() };
        let mut out = BytesMut::new();
        fields.put(&mut out);
        assert_eq!(&out[..], [5, 0, 0x01, 2, 0, b'h', b'i']);
        assert_eq!(out.len(), fields.bytes());
        assert_eq!(Fields::read(&mut out.freeze()), Ok(fields));
    }

    #[test]
    fn the_schema_survives_a_round_trip() {
        let fields = Fields { metadata: "a".into(), schema: 0x0807_0605_0403_0201, ..Fields::default() };
        let mut out = BytesMut::new();
        fields.put(&mut out);
        assert_eq!(&out[..], [15, 0, 0x01, 1, 0, b'a', 0x03, 8, 0, 1, 2, 3, 4, 5, 6, 7, 8]);
        assert_eq!(out.len(), fields.bytes());
        assert_eq!(Fields::read(&mut out.freeze()), Ok(fields));
        assert_eq!(Fields::read(&mut Bytes::from_static(&[4, 0, 0x03, 1, 0, 9])), Ok(Fields::default()));
    }

    #[cfg(feature = "json")]
    #[test]
    fn the_encoding_survives_a_round_trip() {
        for (metadata, golden) in [("", &[4, 0, 0x87, 1, 0, 1][..]), ("a", &[8, 0, 0x01, 1, 0, b'a', 0x87, 1, 0, 1])] {
            let fields = Fields { metadata: metadata.into(), encoding: Encoding::Json, ..Fields::default() };
            let mut out = BytesMut::new();
            fields.put(&mut out);
            assert_eq!(&out[..], golden);
            assert_eq!(out.len(), fields.bytes());
            assert_eq!(Fields::read(&mut out.freeze()), Ok(fields));
        }
    }

    #[cfg(feature = "compression")]
    #[test]
    fn compressed_messages_are_refused_unless_the_receiver_supports_them() {
        let fields = Fields { compression: Compression::Lz4, ..Fields::default() };
        let mut out = BytesMut::new();
        fields.put(&mut out);
        assert_eq!(&out[..], [4, 0, 0x84, 1, 0, 1]);
        assert_eq!(out.len(), fields.bytes());
        let mut read = Fields::read(&mut out.freeze()).expect("valid");
        assert_eq!(read, fields);
        assert_eq!((read.take_compression(Compression::None), read.are_unsupported()), (Compression::None, true));
        assert_eq!((read.take_compression(Compression::Lz4), read.are_unsupported()), (Compression::Lz4, false));
    }

    #[test]
    fn unknown_encodings_are_refused() {
        check(&[4, 0, 0x87, 1, 0, 2], Ok(Some(0x87)));
        check(&[3, 0, 0x87, 0, 0], Ok(Some(0x87)));
        let json = if cfg!(feature = "json") { None } else { Some(0x87) };
        check(&[4, 0, 0x87, 1, 0, 1], Ok(json));
    }

    #[test]
    fn invalid_lengths_are_refused() {
        check(&[1], Err(ProtocolError::BadFields));
        check(&[9, 0, 0x01], Err(ProtocolError::BadFields));
        check(&[2, 0, 0x01, 0], Err(ProtocolError::BadFields));
        check(&[4, 0, 0x01, 9, 0, 1], Err(ProtocolError::BadFields));
    }
}
