//! Finds the names of the fields in which an error has occurred, from its position in the text.

use serde::de::Error as _;
use serde_json::{Error, error::Category};

use crate::codec::error_path::ErrorPath;

/// A container that is open at a position of the text.
enum Open<'a> {
    /// A list, with the index of its current item.
    List(usize),
    /// An object, with its current key in quotes. `None` before the key, and while it is being read.
    Object(Option<&'a [u8]>),
}

/// Adds the path of a value that does not fit its type to the text of its error.
#[cold]
#[inline(never)]
pub(super) fn with_path(error: Error, text: &[u8]) -> Error {
    if error.classify() != Category::Data || error.line() == 0 {
        return error;
    }
    let lines_before: usize = text.split_inclusive(|byte| *byte == b'\n').take(error.line() - 1).map(<[u8]>::len).sum();
    let mut path = ErrorPath::default();
    for container in open_at_end(text.get(..lines_before + error.column()).unwrap_or(text)) {
        match container {
            Open::List(index) => path.push_index(index),
            Open::Object(Some(key)) => path.push_name(&serde_json::from_slice::<String>(key).unwrap_or_default()),
            Open::Object(None) => {}
        }
    }
    Error::custom(path.before(&error))
}

/// Returns the containers that are open at the end of valid, incomplete JSON.
fn open_at_end(text: &[u8]) -> Vec<Open<'_>> {
    let mut open = Vec::new();
    let mut last_string = &text[..0];
    let mut at = 0;
    while let Some(&byte) = text.get(at) {
        match (byte, open.last_mut()) {
            (b'"', _) => {
                last_string = string_at_start(&text[at..]);
                at += last_string.len() - 1;
            }
            (b':', Some(Open::Object(key))) => *key = Some(last_string),
            (b',', Some(Open::Object(key))) => *key = None,
            (b',', Some(Open::List(index))) => *index += 1,
            // An error at the opening bracket is about the container itself.
            (b'[', _) if at + 1 < text.len() => open.push(Open::List(0)),
            (b'{', _) => open.push(Open::Object(None)),
            (b']' | b'}', _) => drop(open.pop()),
            _ => {}
        }
        at += 1;
    }
    open
}

/// Returns the string at the start of `text`, with its quotes.
fn string_at_start(text: &[u8]) -> &[u8] {
    let mut at = 1;
    while let Some(&byte) = text.get(at) {
        if byte == b'"' {
            return &text[..=at];
        }
        at += if byte == b'\\' { 2 } else { 1 };
    }
    text
}
