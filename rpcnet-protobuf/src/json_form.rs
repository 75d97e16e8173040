//! Converts between Protobuf's JSON form and its binary form.
//!
//! A `DynamicMessage` can take hundreds of times the size of its input, so its memory is estimated before it is built.

use prost::{Message, encoding::WireType};
use prost_reflect::{Cardinality, DynamicMessage, Kind, MessageDescriptor, prost_types::Any};
use serde_json::error::Category;

use crate::{
    error::{TranscodeError, Transcoded, invalid, too_large},
    limits::Depth,
    wire::Records,
};

/// The memory of a message, which is a node of a `BTreeMap`, and of any other value in a growing list.
const MESSAGE_BYTES: usize = 800;
const VALUE_BYTES: usize = 100;

/// The memory for a request is a multiple of its size limit.
const REQUEST_FACTOR: usize = 8;
const REQUEST_BYTES_MIN: usize = 1024 * 1024;
const RESPONSE_BYTES_MAX: usize = 256 * 1024 * 1024;

/// One message of each well-known file whose messages can be very short scalars in JSON.
const SCALAR_MESSAGES: [&str; 4] =
    ["google.protobuf.Value", "google.protobuf.Int32Value", "google.protobuf.Duration", "google.protobuf.FieldMask"];

pub(crate) fn to_binary(descriptor: &MessageDescriptor, json: &[u8], bytes_max: usize) -> Transcoded<Vec<u8>> {
    Memory(bytes_max.saturating_mul(REQUEST_FACTOR).max(REQUEST_BYTES_MIN)).take_for_json(descriptor, json)?;
    let mut parser = serde_json::Deserializer::from_slice(json);
    let explain = |error| explain(descriptor, &error);
    let message = DynamicMessage::deserialize(descriptor.clone(), &mut parser).map_err(explain)?;
    parser.end().map_err(explain)?;
    Ok(message.encode_to_vec())
}

pub(crate) fn from_binary(descriptor: &MessageDescriptor, binary: &[u8]) -> Transcoded<Vec<u8>> {
    Memory(RESPONSE_BYTES_MAX).take_for_binary(descriptor, binary, Depth::default())?;
    let message = DynamicMessage::decode(descriptor.clone(), binary).map_err(|_| no_json_form())?;
    serde_json::to_vec(&message).map_err(|_| no_json_form())
}

fn no_json_form() -> TranscodeError {
    invalid("the message has no JSON form, for example because of an `Any` of an unknown type: use the binary form")
}

/// Returns an error without the values that the parser's text may quote.
fn explain(descriptor: &MessageDescriptor, error: &serde_json::Error) -> TranscodeError {
    const QUOTED_BYTES_MAX: usize = 128;
    let text = error.to_string();
    let is_quotable = text.len() <= QUOTED_BYTES_MAX && !text.contains(char::is_control);
    let reason = match error.classify() {
        Category::Data if is_quotable && text.starts_with("unrecognized field name") => text,
        Category::Data => format!("unexpected field or value at line {} column {}", error.line(), error.column()),
        _ => text,
    };
    invalid(format!("invalid JSON for `{}`: {reason}", descriptor.full_name()))
}

/// The bytes that a `DynamicMessage` may still take.
struct Memory(usize);

/// The position of a byte in JSON.
#[derive(Clone, Copy)]
enum Place {
    Structure,
    Text,
    Escape,
}

impl Memory {
    fn take(&mut self, bytes: usize) -> Transcoded {
        let exhausted = || too_large("the message has too many values for the JSON form: use the binary form");
        self.0 = self.0.checked_sub(bytes).ok_or_else(exhausted)?;
        Ok(())
    }

    fn take_for_json(&mut self, descriptor: &MessageDescriptor, json: &[u8]) -> Transcoded {
        let may_have = |name| descriptor.parent_pool().get_message_by_name(name).is_some();
        let has_scalar_messages = SCALAR_MESSAGES.into_iter().any(may_have);
        let value_bytes = if has_scalar_messages { MESSAGE_BYTES } else { VALUE_BYTES };
        // A mask is a text with commas between its paths.
        let path_bytes = if may_have("google.protobuf.FieldMask") { VALUE_BYTES } else { 0 };
        let mut place = Place::Structure;
        for &byte in json {
            match (place, byte) {
                (Place::Structure, b'{') => self.take(MESSAGE_BYTES + value_bytes)?,
                (Place::Structure, b'[' | b',') => self.take(value_bytes)?,
                (Place::Structure, b'"') | (Place::Escape, _) => place = Place::Text,
                (Place::Text, b',') => self.take(path_bytes)?,
                (Place::Text, b'\\') => place = Place::Escape,
                (Place::Text, b'"') => place = Place::Structure,
                _ => {}
            }
        }
        self.take(json.len())
    }

    /// Also limits the depth of `Any` within `Any`, which the library follows without a limit.
    fn take_for_binary(&mut self, descriptor: &MessageDescriptor, binary: &[u8], depth: Depth) -> Transcoded {
        let depth = depth.deeper()?;
        self.take(MESSAGE_BYTES)?;
        if descriptor.full_name() == "google.protobuf.Any" {
            return self.take_for_any(descriptor, binary, depth);
        }
        let mut single_messages = Vec::new();
        let mut records = Records(binary);
        while let Some(record) = records.read()? {
            let bytes = record.payload.bytes;
            let (kind, cardinality) = declaration(descriptor, record.field).unzip();
            if matches!(kind, Some(Kind::Message(_))) && cardinality != Some(Cardinality::Repeated) {
                // Merging the parts of a message could give an `Any` another type than the one that was checked.
                if single_messages.contains(&record.field) {
                    return Err(no_json_form());
                }
                single_messages.push(record.field);
            }
            self.take(VALUE_BYTES)?;
            match kind {
                Some(Kind::Message(inner)) => self.take_for_binary(&inner, bytes, depth)?,
                Some(Kind::String | Kind::Bytes) => self.take(bytes.len())?,
                _ => {
                    let element_bytes_min = match kind.map(|kind| kind.wire_type()) {
                        Some(WireType::ThirtyTwoBit) => size_of::<u32>(),
                        Some(WireType::SixtyFourBit) => size_of::<u64>(),
                        _ => 1,
                    };
                    self.take((bytes.len() / element_bytes_min).saturating_mul(VALUE_BYTES))?;
                }
            }
        }
        Ok(())
    }

    fn take_for_any(&mut self, descriptor: &MessageDescriptor, binary: &[u8], depth: Depth) -> Transcoded {
        /// The library holds the bytes in the message, and in a decoded `Any`.
        const COPIES: usize = 2;
        self.take(binary.len().saturating_mul(COPIES))?;
        let any = Any::decode(binary).map_err(|_| no_json_form())?;
        let name = any.type_url.rsplit('/').next().unwrap_or_default();
        let content = descriptor.parent_pool().get_message_by_name(name).ok_or_else(no_json_form)?;
        self.take_for_binary(&content, &any.value, depth)
    }
}

fn declaration(message: &MessageDescriptor, number: u32) -> Option<(Kind, Cardinality)> {
    let field = message.get_field(number).map(|field| (field.kind(), field.cardinality()));
    field.or_else(|| message.get_extension(number).map(|extension| (extension.kind(), extension.cardinality())))
}
