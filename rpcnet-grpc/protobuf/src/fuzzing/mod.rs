//! The function of the fuzz target `protobuf`.

use std::sync::LazyLock;

use prost::Message;
use prost_reflect::DynamicMessage;
use serde_json::Value;

use crate::{BoundMethod, Format, Proto, bind, json_form, msgpack::Reader};

const BYTES_MAX: usize = 16 * 1024;

/// A method whose request and response are the same message.
static ECHO: LazyLock<BoundMethod> = LazyLock::new(|| {
    let service = serde_json::from_str(include_str!("service.json")).expect("a description");
    let proto = Proto::parse(include_str!("service.proto")).expect("a valid file");
    bind(&proto, &[service]).expect("a matching file").remove(0)
});

/// Takes `data` as a request in both formats, as a response and as an error.
///
/// # Panics
///
/// Panics if an invariant does not hold.
pub fn messages(data: &[u8]) {
    if let Some(response) = echo(data, Format::Binary) {
        check_against_library(data, &response);
    }
    echo(data, Format::Json);
    if let Ok(response) = ECHO.response(data, Format::Binary) {
        parse(&response).expect("a response is a valid message");
        echo(&response, Format::Binary);
    }
    assert!(ECHO.error(data).code.is_none_or(|code| (1..=16).contains(&code)));
}

/// Returns the response of a handler that returns its argument, if the request is accepted.
fn echo(request: &[u8], format: Format) -> Option<Vec<u8>> {
    let arguments = ECHO.arguments(request, format, BYTES_MAX).ok()?;
    assert!(arguments.len() <= BYTES_MAX);
    assert_eq!(Reader(&arguments).value().ok(), Some(&*arguments), "the arguments are one MessagePack value");
    let value = Reader(&arguments).find("value").expect("the argument").value;
    let response = match ECHO.response(value, Format::Binary) {
        Err(error) if error.is_at_limit() => return None,
        response => response.expect("an accepted value can be returned"),
    };
    parse(&response).expect("a response is a valid message");
    let again = ECHO.arguments(&response, Format::Binary, usize::MAX).expect("a response is a valid request");
    assert_eq!(again, arguments, "a round trip keeps the value");
    Some(response)
}

/// Checks that a request has the meaning of its canonical encoding by prost-reflect.
fn check_against_library(request: &[u8], response: &[u8]) {
    // Only the library checks the values that later records replace.
    let Some(canonical) = parse(request).map(|message| message.encode_to_vec()) else { return };
    ECHO.arguments(&canonical, Format::Binary, usize::MAX).expect("the canonical encoding is accepted too");
    if let Some(expected) = echo(&canonical, Format::Binary) {
        let without_duplicates = parse(response).expect("a valid message").encode_to_vec();
        assert_eq!(as_json(&without_duplicates), as_json(&expected));
    }
}

fn parse(message: &[u8]) -> Option<DynamicMessage> {
    DynamicMessage::decode(ECHO.method.descriptor.input(), message).ok()
}

/// Returns a form that does not depend on the order of maps, and in which NaN equals itself.
fn as_json(message: &[u8]) -> Option<Value> {
    serde_json::from_slice(&json_form::from_binary(&ECHO.method.descriptor.input(), message, ECHO.depth).ok()?).ok()
}

#[cfg(test)]
mod tests {
    use std::fs;

    use proptest::{
        collection::vec,
        prelude::*,
        sample::{Index, select},
    };

    use super::*;

    fn seeds() -> Vec<Vec<u8>> {
        let folder = fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../../testing/fuzz/seeds/protobuf"));
        let mut paths: Vec<_> = folder.expect("the seeds").map(|entry| entry.expect("a seed").path()).collect();
        paths.sort();
        paths.iter().map(|path| fs::read(path).expect("a seed")).collect()
    }

    #[test]
    fn each_seed_is_a_valid_request_or_response() {
        for seed in seeds() {
            let is_request = [Format::Binary, Format::Json].into_iter().any(|format| echo(&seed, format).is_some());
            assert!(is_request || ECHO.response(&seed, Format::Binary).is_ok(), "{}", seed.escape_ascii());
        }
    }

    proptest! {
        #[test]
        fn altered_seeds_keep_the_invariants(
            parts in vec(select(seeds()), 1..3),
            edits in vec(any::<(Index, u8)>(), 0..3),
        ) {
            let mut data = parts.concat();
            for (position, byte) in edits {
                *position.get_mut(&mut data) = byte;
            }
            messages(&data);
        }
    }
}
