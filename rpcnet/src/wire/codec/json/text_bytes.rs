//! Finds strings that have become binary data.
//!
//! The JSON reader refuses a string in the place of bytes, because its sender has probably meant base64. Within a value
//! that serde buffers, the reader does not know the type, and `Bytes` would take the letters of the string.

use std::{collections::BTreeSet, io};

use serde::de::Error as _;
use serde_json::{
    Error, Map, Serializer, Value,
    ser::{CompactFormatter, Formatter},
};

/// Writes a decoded value again.
pub(in crate::wire::codec) type Rewriter<'a> = Serializer<&'a mut Vec<u8>, Watching<'a>>;

/// A formatter that notices binary data that may have been a string.
pub(in crate::wire::codec) struct Watching<'a> {
    has_candidate: &'a mut bool,
    /// Whether the text is needed. Otherwise, numbers and strings are left out.
    is_complete: bool,
}

macro_rules! if_complete {
    ($($method:ident($Type:ty))*) => {$(
        #[inline]
        fn $method<W: io::Write + ?Sized>(&mut self, writer: &mut W, value: $Type) -> io::Result<()> {
            if self.is_complete { CompactFormatter.$method(writer, value) } else { Ok(()) }
        }
    )*};
}

impl Formatter for Watching<'_> {
    if_complete! {
        write_i8(i8) write_i16(i16) write_i32(i32) write_i64(i64) write_u8(u8) write_u16(u16) write_u32(u32)
        write_u64(u64) write_f32(f32) write_f64(f64) write_string_fragment(&str)
    }

    fn write_byte_array<W: io::Write + ?Sized>(&mut self, writer: &mut W, bytes: &[u8]) -> io::Result<()> {
        let Some(text) = str::from_utf8(bytes).ok().filter(|text| !text.is_empty()) else {
            return writer.write_all(b"null");
        };
        *self.has_candidate = true;
        if !self.is_complete {
            return Ok(());
        }
        Ok(serde_json::to_writer(writer, &serde_json::json!({ BYTES: text }))?)
    }
}

/// Fails if the value that `write` serializes has bytes where `text` has a string with the same content.
pub(super) fn check(text: &[u8], write: &dyn Fn(&mut Rewriter<'_>) -> Result<(), Error>) -> Result<(), Error> {
    let mut written = Vec::new();
    // Few values have a candidate, so the first pass only looks for one.
    for is_complete in [false, true] {
        written.clear();
        let mut has_candidate = false;
        let formatter = Watching { has_candidate: &mut has_candidate, is_complete };
        let result = write(&mut Serializer::with_formatter(&mut written, formatter));
        if result.is_err() || !has_candidate {
            return Ok(());
        }
    }
    let (Ok(sent), Ok(decoded)) = (serde_json::from_slice(text), serde_json::from_slice(&written)) else {
        return Ok(());
    };
    find(&sent, &decoded).map_or(Ok(()), |path| {
        Err(Error::custom(format_args!(
            "`{}`: expected bytes as a list of numbers, such as [104, 105]; for base64, the type around them must \
             derive `JsonSchema`",
            path.trim_start_matches('.')
        )))
    })
}

/// Returns the path of the first string in `sent` that is binary data in `decoded`.
fn find(sent: &Value, decoded: &Value) -> Option<String> {
    match (sent, decoded) {
        (Value::String(_), _) => (decoded.get(BYTES) == Some(sent)).then(String::new),
        (Value::Array(sent), Value::Array(decoded)) => {
            let mut pairs = sent.iter().zip(decoded).enumerate();
            pairs.find_map(|(index, (sent, decoded))| Some(format!("[{index}]{}", find(sent, decoded)?)))
        }
        (Value::Object(sent), Value::Object(decoded)) => {
            // An entry that was sent under an alias has another name, so only its content identifies it.
            let mut renamed = BTreeSet::new();
            for (_, value) in decoded.iter().filter(|(name, _)| !sent.contains_key(*name)) {
                add_bytes(value, &mut renamed);
            }
            sent.iter().find_map(|(name, sent)| match decoded.get(name) {
                Some(decoded) => Some(format!(".{name}{}", find(sent, decoded)?)),
                None => has_any(sent, &renamed).then(|| format!(".{name}")),
            })
        }
        _ => None,
    }
}

/// Adds the text of all binary data in `decoded` to `found`.
fn add_bytes<'a>(decoded: &'a Value, found: &mut BTreeSet<&'a str>) {
    found.extend(decoded.get(BYTES).and_then(Value::as_str));
    parts(decoded).for_each(|part| add_bytes(part, found));
}

/// Returns whether `sent` contains one of the `texts` as a string.
fn has_any(sent: &Value, texts: &BTreeSet<&str>) -> bool {
    sent.as_str().is_some_and(|text| texts.contains(text)) || parts(sent).any(|part| has_any(part, texts))
}

fn parts(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten().chain(value.as_object().into_iter().flat_map(Map::values))
}

/// The key under which [`Watching`] writes bytes as text.
const BYTES: &str = "$bytes";
