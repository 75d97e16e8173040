//! Converts between Protobuf's JSON form and its binary form.
//!
//! A `DynamicMessage` can take hundreds of times the size of its input, so its memory is estimated before it is built.

use std::collections::BTreeSet;

use prost::{Message, encoding::WireType};
use prost_reflect::{Cardinality, DynamicMessage, Kind, MessageDescriptor, prost_types::Any};
use serde_json::{Value, error::Category};

use crate::{
    descriptors::{EMPTY, TIMESTAMP, is_well_known},
    error::{TranscodeError, Transcoded, invalid, too_large},
    limits::Depth,
    plan,
    wire::Records,
};

/// The memory of a message, which is a node of a `BTreeMap`, and of any other value in a growing list.
const MESSAGE_BYTES: usize = 800;
const VALUE_BYTES: usize = 100;

/// The memory for a request is a multiple of its size limit.
const REQUEST_FACTOR: usize = 8;
const REQUEST_BYTES_MIN: usize = 1024 * 1024;
const RESPONSE_BYTES_MAX: usize = 256 * 1024 * 1024;

const ANY: &str = "google.protobuf.Any";
/// The start of the library's error for an unknown field.
const UNKNOWN_FIELD: &str = "unrecognized field name";

/// Reads the requests of one method.
pub(crate) struct JsonRequests {
    descriptor: MessageDescriptor,
    /// The memory of each value.
    value_bytes: usize,
    /// The additional memory of a value in an object.
    entry_bytes: usize,
    /// The memory of each comma in a text, which separates the paths of a `FieldMask`.
    path_bytes: usize,
}

impl JsonRequests {
    /// Looks for the well-known types that a request can contain, because these messages are scalars in JSON.
    pub(crate) fn new(descriptor: MessageDescriptor) -> Self {
        let mut unvisited = vec![(descriptor.clone(), false)];
        let mut entered = BTreeSet::new();
        let mut requests = Self { descriptor, value_bytes: VALUE_BYTES, entry_bytes: 0, path_bytes: 0 };
        while let Some((message, is_in_list)) = unvisited.pop() {
            let name = message.full_name();
            if name == ANY || (is_well_known(&message) && is_in_list) {
                requests.value_bytes = MESSAGE_BYTES;
            } else if is_well_known(&message) && ![EMPTY, TIMESTAMP].contains(&name) {
                requests.entry_bytes = MESSAGE_BYTES;
            }
            if [ANY, "google.protobuf.FieldMask"].contains(&name) {
                requests.path_bytes = VALUE_BYTES;
            }
            if entered.insert(name.to_owned()) {
                unvisited
                    .extend(message.fields().filter_map(|it| Some((it.kind().as_message()?.clone(), it.is_list()))));
            }
        }
        requests
    }

    pub(crate) fn to_binary(&self, plan: &[plan::Message], json: &[u8], bytes_max: usize) -> Transcoded<Vec<u8>> {
        Memory(bytes_max.saturating_mul(REQUEST_FACTOR).max(REQUEST_BYTES_MIN)).take_for_json(self, json)?;
        Ok(self.parse(plan, json).map_err(|error| explain(&self.descriptor, &error))?.encode_to_vec())
    }

    fn parse(&self, plan: &[plan::Message], json: &[u8]) -> serde_json::Result<DynamicMessage> {
        let mut parser = serde_json::Deserializer::from_slice(json);
        match DynamicMessage::deserialize(self.descriptor.clone(), &mut parser) {
            Ok(message) => parser.end().map(|()| message),
            // The library's own option would also apply to strict structs, and drop unknown values of enums.
            Err(error) if error.to_string().starts_with(UNKNOWN_FIELD) => {
                let strict = plan.iter().filter(|message| message.denies_unknown).map(|message| &*message.full_name);
                let mut value = serde_json::from_slice(json)?;
                remove_unknown(&self.descriptor, &mut value, &strict.collect());
                DynamicMessage::deserialize(self.descriptor.clone(), value)
            }
            Err(error) => Err(error),
        }
    }
}

/// Removes the fields that the binary form would skip.
fn remove_unknown(message: &MessageDescriptor, value: &mut Value, strict: &BTreeSet<&str>) {
    match value {
        _ if is_well_known(message) && message.full_name() != EMPTY => {}
        Value::Array(elements) => elements.iter_mut().for_each(|element| remove_unknown(message, element, strict)),
        Value::Object(entries) => entries.retain(|name, value| {
            let field = match message.is_map_entry() {
                true => Some(message.map_entry_value_field()),
                false => message.get_field_by_json_name(name).or_else(|| message.get_field_by_name(name)),
            };
            if let Some(Kind::Message(inner)) = field.as_ref().map(|field| field.kind()) {
                remove_unknown(&inner, value, strict);
            }
            field.is_some()
                || message.get_extension_by_json_name(name).is_some()
                || strict.contains(message.full_name())
        }),
        _ => {}
    }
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
        Category::Data if is_quotable && text.starts_with(UNKNOWN_FIELD) => text,
        Category::Data if error.line() == 0 => "unexpected field or value".to_owned(),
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

    fn take_for_json(&mut self, requests: &JsonRequests, json: &[u8]) -> Transcoded {
        let JsonRequests { value_bytes, entry_bytes, path_bytes, .. } = *requests;
        let mut place = Place::Structure;
        for &byte in json {
            match (place, byte) {
                (Place::Structure, b'{') => self.take(MESSAGE_BYTES + value_bytes)?,
                (Place::Structure, b'[' | b',') => self.take(value_bytes)?,
                (Place::Structure, b'"') | (Place::Escape, _) => place = Place::Text,
                (Place::Structure, b':') => self.take(entry_bytes)?,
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
        if descriptor.full_name() == ANY {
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
