//! Small messages cannot take much stack, memory or time.

use bytes::Bytes;
use rpcnet_protobuf::{Format, TranscodeError};

use crate::common::{BYTES_MAX, Echo, TestResult, fails, file, record, shop, types};

types! {
    struct Tree { next: Option<Box<Tree>>, children: Vec<Tree>, data: Bytes }
}

fn request(message: &[u8], format: Format, bytes_max: usize) -> Result<Vec<u8>, TranscodeError> {
    tree().expect("a matching file").method.arguments(message, format, bytes_max)
}

fn tree() -> TestResult<Echo> {
    Echo::new(&file("message M { M next = 1; repeated M children = 2; bytes data = 3; }")?, &shop!(Tree))
}

#[track_caller]
fn assert_too_large(result: Result<Vec<u8>, TranscodeError>) {
    let error = result.map(|bytes| bytes.len()).expect_err("a limit");
    assert!(error.is_too_large(), "{error}");
}

#[test]
fn depth_is_limited() -> TestResult {
    let nested = |levels| (1..levels).fold(Vec::new(), |inner, _| record(1, &inner));
    request(&nested(100), Format::Binary, BYTES_MAX)?;
    fails(request(&nested(101), Format::Binary, BYTES_MAX), &["100 levels"]);
    fails(request(&b"\x53".repeat(100_000), Format::Binary, BYTES_MAX), &["100 levels"]);
    fails(request(&br#"{"next":"#.repeat(10_000), Format::Json, BYTES_MAX), &["recursion limit"]);
    fails(tree()?.method.response(&b"\x81\xa4next".repeat(100_000), Format::Binary), &["100 levels"]);
    Ok(())
}

#[test]
fn expansion_is_limited() -> TestResult {
    let children = record(2, b"").repeat(70_000);
    let size = request(&children, Format::Binary, BYTES_MAX)?.len();
    request(&children, Format::Binary, size)?;
    assert_too_large(request(&children, Format::Binary, size - 1));
    let json = format!(r#"{{"children":[{}{{}}]}}"#, "{},".repeat(70_000));
    assert_too_large(request(json.as_bytes(), Format::Json, size));
    Ok(())
}

#[test]
fn merging_copies_a_bounded_multiple_of_the_message() -> TestResult {
    request(&record(1, &record(3, b"a")).repeat(100_000), Format::Binary, BYTES_MAX)?;
    let split = (0..90).fold(record(3, &[0; 100_000]), |inner, _| [record(1, &inner), record(1, b"")].concat());
    assert_too_large(request(&split, Format::Binary, BYTES_MAX));
    let across_parts = [record(1, b"\x1a\x01"), record(1, b"a")].concat();
    fails(request(&across_parts, Format::Binary, BYTES_MAX), &["not Protobuf"]);
    Ok(())
}

#[test]
fn untagged_variants_do_not_take_exponential_time() -> TestResult {
    types! { #[serde(untagged)] enum Chain { End(bool), A { n: Box<Chain>, a: u8 }, B { n: Box<Chain>, b: u8 } } }
    let value = [b"\x82\xa1n".repeat(45), b"\xc3".to_vec(), b"\xa1b\x01".repeat(45)].concat();
    let echo = Echo::generated(&shop!(Chain))?;
    let response = echo.method.response(&value, Format::Binary)?;
    assert!(echo.method.arguments(&response, Format::Binary, BYTES_MAX)?.ends_with(&value));
    let neither = [b"\x83\xa1n".repeat(45), b"\x01".to_vec(), b"\xa1a\x01\xa1b\x01".repeat(45)].concat();
    assert_too_large(echo.method.response(&neither, Format::Binary));
    Ok(())
}

#[test]
fn nested_any_does_not_overflow_the_stack_of_the_json_form() -> TestResult {
    types! { struct Any { type_url: String, value: Bytes } }
    const URL: &str = "type.googleapis.com/google.protobuf.Any";
    let proto = file("import 'google/protobuf/any.proto'; message M { google.protobuf.Any value = 1; }")?;
    let nested = (0..3000).fold(Vec::new(), |inner, _| [record(1, URL.as_bytes()), record(2, &inner)].concat());
    let any = Any { type_url: URL.into(), value: nested.into() };
    fails(Echo::new(&proto, &shop!(Any))?.write_json(&any), &["100 levels"]);
    Ok(())
}

#[test]
fn only_large_values_are_limited_in_their_levels_of_flatten() -> TestResult {
    types! {
        struct Node { id: u8, #[serde(flatten)] kind: Kind }
        enum Kind { Text(String), Child(Box<Node>) }
    }
    let nested = |bytes| {
        let leaf = Node { id: 0, kind: Kind::Text("a".repeat(bytes)) };
        (0..40).fold(leaf, |inner, id| Node { id, kind: Kind::Child(inner.into()) })
    };
    let echo = Echo::generated(&shop!(Node))?;
    assert_eq!(echo.read::<Node>(&echo.write(&nested(100_000))?)?, nested(100_000));
    assert_too_large(echo.write(&nested(1_000_000)));
    Ok(())
}
