//! Encodes and decodes messages as JSON, for clients that do not have the service's Rust types.

mod conversions;
mod keys;
mod path;
mod refusals;
mod representable;
#[cfg(test)]
mod tests;
mod text_bytes;
mod watched;
mod wrappers;

use std::cell::RefCell;

use bytes::Bytes;
use serde::de::{DeserializeOwned, Error as _, IgnoredAny};
use serde_json::{Deserializer, Error, de::StrRead};

pub(super) use self::text_bytes::Rewriter;
use self::{refusals::Recorded, representable::IsRepresentable, watched::Watch, wrappers::Limited};
use super::{Cursor, DEPTH, Payload, ReceivedLists, ResponseLimits, SentLists, ValueMemory, size_limit, undecodable};
use crate::{ErrorKind, Executed, RpcError, wire::proto::Encoding};

/// The reason why a value has no form in JSON.
pub const NOT_REPRESENTABLE: &str = "JSON cannot represent `Some(None)`, infinity or NaN";

const NOT_UTF8: &str = "the text is not UTF-8";

/// Appends the JSON text of `value` to `out`.
///
/// # Errors
///
/// Returns an error if decoding the text would result in a different value: see [`changes`]. Stops with
/// [`ErrorKind::MessageTooLarge`] soon after `bytes_max` bytes.
pub(crate) fn encode<T: Payload>(value: &T, bytes_max: usize, out: &mut Vec<u8>) -> Result<(), RpcError> {
    let start = out.len();
    let watch = Watch::new(bytes_max);
    let written = watch.write(value, out);
    if watch.is_too_large.get() {
        out.truncate(start);
        return Err(size_limit::exceeded(bytes_max));
    }
    let reason = match written {
        Ok(()) if !(watch.has_false_null.get() && changes(value, &out[start..])) => return Ok(()),
        Ok(()) => NOT_REPRESENTABLE.to_owned(),
        Err(error) => error.to_string(),
    };
    out.truncate(start);
    let message = format!("cannot encode a `{}` as JSON: {reason}", std::any::type_name::<T>());
    Err(RpcError::new(ErrorKind::Serialization, Executed::No, message))
}

/// Decodes a `T` of up to `depth_max` levels from JSON text.
pub fn decode<T: DeserializeOwned>(text: &[u8], depth_max: u16) -> Result<T, RpcError> {
    decode_within(text, &ValueMemory::unlimited().with_depth_max(&|| depth_max)).map_err(undecodable::<T>)
}

/// Decodes a `T` from JSON text. Fails if the value needs more than the available `memory`.
pub(super) fn decode_within<T: DeserializeOwned>(text: &[u8], memory: &ValueMemory<'_>) -> Result<T, Error> {
    read(text, memory, |deserializer| T::deserialize(deserializer))
}

/// Decodes an item of a stream of requests like [`read_exactly`].
pub(super) fn decode_item<T: Payload>(text: &[u8], memory: &ValueMemory<'_>) -> Result<T, Error> {
    read_exactly(text, memory, |deserializer| T::deserialize(deserializer), |item, out| item.serialize(out))
}

/// Appends the JSON text of a MessagePack message whose type is not known.
///
/// # Errors
///
/// Returns an error for maps whose keys are not strings, and for values that JSON can't represent.
pub(crate) fn convert(message: &[u8], limits: ResponseLimits, out: &mut Vec<u8>) -> Result<(), RpcError> {
    let value: serde_json::Value = super::decode_limited(message, limits)?;
    // `Value` decodes infinity, NaN and `Some(None)` as null.
    let IsRepresentable(is_representable) = super::decode_limited(message, limits)?;
    if !is_representable {
        let message = format!("cannot encode the value that an interceptor has returned: {NOT_REPRESENTABLE}");
        return Err(RpcError::new(ErrorKind::Serialization, Executed::Maybe, message));
    }
    encode(&value, usize::MAX, out)
}

/// Returns the JSON text of a response without decoding its value.
pub(crate) fn response_text(message: Cursor<'_>, _: &mut ReceivedLists, _: ResponseLimits) -> Result<String, RpcError> {
    checked_text(message)
}

/// Converts a response to text.
///
/// # Errors
///
/// Returns an error if the response is not JSON.
pub(crate) fn json_text(message: Bytes) -> Result<String, RpcError> {
    checked_text(Cursor::from(&message[..]))
}

fn checked_text(mut message: Cursor<'_>) -> Result<String, RpcError> {
    let invalid = || RpcError::new(ErrorKind::Serialization, Executed::Yes, "the response is not JSON");
    let length = message.bytes_left();
    let text = message.copy_text(length).ok_or_else(|| invalid().with_source(Error::custom(NOT_UTF8)))?;
    serde_json::from_str::<IgnoredAny>(&text).map_err(|error| invalid().with_source(error))?;
    Ok(text)
}

/// Reads a value from `text`, which must not contain anything else.
pub(super) fn read<'de, T>(
    text: &'de [u8],
    memory: &ValueMemory<'_>,
    read: impl Fn(Limited<'_, &mut Deserializer<StrRead<'de>>>) -> Result<T, Recorded<Error>>,
) -> Result<T, Error> {
    read_with_buffers(text, memory, read).map(|(value, _)| value)
}

/// Reads a value like [`read`], and fails if a string has become binary data. `write` serializes the value.
pub(super) fn read_exactly<'de, T>(
    text: &'de [u8],
    memory: &ValueMemory<'_>,
    read: impl Fn(Limited<'_, &mut Deserializer<StrRead<'de>>>) -> Result<T, Recorded<Error>>,
    write: impl Fn(&T, &mut Rewriter<'_>) -> Result<(), Error>,
) -> Result<T, Error> {
    let (value, has_buffer) = read_with_buffers(text, memory, read)?;
    if has_buffer {
        text_bytes::check(text, &|out| write(&value, out))?;
    }
    Ok(value)
}

/// Returns the value, and whether serde has buffered a part of it.
fn read_with_buffers<'de, T>(
    text: &'de [u8],
    memory: &ValueMemory<'_>,
    read: impl Fn(Limited<'_, &mut Deserializer<StrRead<'de>>>) -> Result<T, Recorded<Error>>,
) -> Result<(T, bool), Error> {
    // serde_json would check each string with the standard library, which is far slower unless the text is ASCII.
    let characters = simdutf8::basic::from_utf8(text).map_err(|_| not_utf8(text))?;
    let mut value = None;
    memory.with_enough_stack(|| {
        conversions::read_until_accepted(text, memory, &mut |conversions| {
            // The value of an earlier reading is no longer counted in `memory`.
            value = None;
            let mut deserializer = Deserializer::from_str(characters);
            // `Limited` applies the limit of `memory` instead.
            deserializer.disable_recursion_limit();
            let failed = RefCell::default();
            let result = read(Limited::new(&mut deserializer, memory, &failed, conversions));
            let result = result.map_err(|Recorded(error)| path::with_path(error, text, &failed.take()))?;
            value = Some((result, conversions.has_buffer.get()));
            deserializer.end()
        })
    })?;
    value.ok_or_else(|| Error::custom("the text has no value"))
}

/// Returns serde_json's error for a text that is not UTF-8, which has the position.
#[cold]
fn not_utf8(text: &[u8]) -> Error {
    // This type reads all strings, and keeps none.
    serde_json::from_slice::<IsRepresentable>(text).err().unwrap_or_else(|| Error::custom(NOT_UTF8))
}

/// Returns whether decoding `text` would result in a different value than `value`.
///
/// serde_json writes `null` for `Some(None)`, infinity and NaN. Some types decode this `null` as the original value,
/// for example with the usual `deserialize_with` functions for nested options. So the text is decoded and compared.
fn changes<T: Payload>(value: &T, text: &[u8]) -> bool {
    let [mut before, mut after] = [Vec::new(), Vec::new()];
    let lists = &mut SentLists::new(Encoding::MessagePack);
    if let Err(error) = super::encode::write(&mut before, lists, false, |encoder| value.serialize(encoder)) {
        // MessagePack can encode neither a `RawValue`, which JSON preserves, nor `Some(Some(None))`, which JSON loses.
        return !error.is_raw_json();
    }
    // The value exists, so its depth needs no limit.
    let read_back = decode::<T>(text, *DEPTH.end()).and_then(|read| super::encode(&read, &mut after));
    read_back.is_err() || byte_counts(&before) != byte_counts(&after)
}

/// Returns how often each byte occurs, which does not depend on the order of the entries of a `HashMap`.
fn byte_counts(message: &[u8]) -> [usize; 1 << u8::BITS] {
    let mut counts = [0; 1 << u8::BITS];
    for &byte in message {
        counts[usize::from(byte)] += 1;
    }
    counts
}
