//! Maps the position in a resumable stream to the `id` of events, and the header `Last-Event-ID` back to it.
//!
//! An id is the JSON value of the argument with which the stream continues after the event.

use std::collections::BTreeMap;

use hyper::{HeaderMap, StatusCode};
use rpcnet::{__internal::dynamic::JsonPosition, ErrorKind, Executed, reflection::MethodDescription};
use serde_json::value::RawValue;

use crate::problem::Problem;

pub(crate) const LAST_EVENT_ID: &str = "last-event-id";

/// The id of an event after which its stream cannot continue. It is not JSON, unlike all other ids.
pub(crate) const NO_POSITION: &str = "-";

/// The source of the ids of a stream's events.
pub(crate) struct Position(JsonPosition);

impl Position {
    /// Applies the request's `Last-Event-ID` to `arguments`. Returns `None` if the stream is not resumable, or if the
    /// arguments are invalid, which the server reports.
    pub(crate) fn start(
        method: &MethodDescription,
        headers: &HeaderMap,
        arguments: &mut String,
    ) -> Result<Option<Self>, Problem> {
        let last = headers.get(LAST_EVENT_ID).filter(|id| !id.is_empty());
        if last.is_some_and(|id| id == NO_POSITION) {
            let message = "the stream was interrupted, and cannot be resumed: call the method again";
            return Err(
                Problem::new(StatusCode::BAD_REQUEST, ErrorKind::Truncated, message).with_executed(Executed::Yes)
            );
        }
        let Some(name) = &method.resume else { return Ok(None) };
        let Some(mut values) = object(arguments) else { return Ok(None) };
        if let Some(id) = last {
            let id = serde_json::from_slice(id.as_bytes()).map_err(|_| {
                let message = "the header `Last-Event-ID` is not JSON: send the `id` of an event unchanged";
                Problem::new(StatusCode::BAD_REQUEST, ErrorKind::Serialization, message)
            })?;
            values.insert(name.clone(), id);
        }
        let position = JsonPosition::new(values.get(name).map(|first| first.get()), method.cursor.as_deref()).map(Self);
        if let Some(changed) = last.and_then(|_| serde_json::to_string(&values).ok()) {
            *arguments = changed;
        }
        Ok(position)
    }

    /// Returns the id of the event for the next item.
    pub(crate) fn id(&mut self, item: &str) -> Option<String> {
        self.0.after(item).map(|value| ascii(&value))
    }
}

fn object(json: &str) -> Option<BTreeMap<String, &RawValue>> {
    serde_json::from_str(json).ok()
}

/// Returns the same JSON in one line of printable ASCII, which any HTTP client can send in a header.
fn ascii(json: &str) -> String {
    let mut line = String::new();
    for unit in json.encode_utf16() {
        match u8::try_from(unit) {
            // JSON has control characters only as whitespace, and non-ASCII ones only in strings.
            Ok(byte @ ..0x7f) => line.push(byte.max(b' ').into()),
            _ => line += &format!("\\u{unit:04x}"),
        }
    }
    line
}
