//! Files open as people and their tools save them, and bind as they are.

use std::fs;

use prost::Message;
use prost_reflect::prost_types::{FileDescriptorProto, FileDescriptorSet};
use rpcnet_protobuf::{Format, Proto};
use serde_json::json;

use crate::common::{Echo, TestResult, fails, file, pack, shop, types};

const TEXT: &str = "syntax = 'proto2';\n// comment\nimport 'google/protobuf/descriptor.proto';\nmessage M {}\n";

fn open(bytes: &[u8]) -> TestResult<Proto> {
    let folder = tempfile::tempdir()?;
    fs::create_dir_all(folder.path().join("google/protobuf"))?;
    fs::write(folder.path().join("google/protobuf/descriptor.proto"), "the syntax of a later protoc")?;
    fs::write(folder.path().join("a.proto"), bytes)?;
    Ok(Proto::open(["a.proto"], [folder.path()])?)
}

#[test]
fn encodings_and_line_endings_give_the_same_declarations_or_name_the_cause() -> TestResult {
    let texts = [TEXT.to_owned(), format!("\u{feff}{TEXT}"), TEXT.replace('\n', "\r\n"), TEXT.replace('\n', "\r")];
    let latin1 = [b"// M\xfcller\n", TEXT.as_bytes()].concat();
    for bytes in texts.map(String::into_bytes).into_iter().chain([latin1]) {
        assert!(rpcnet_protobuf::import(&open(&bytes)?)?.source.contains("pub struct M"));
    }
    fails(open(b"message M { optional string a = 1 [default = 'M\xfcller']; }"), &["a.proto", "not UTF-8"]);
    let utf16: Vec<_> = format!("\u{feff}{TEXT}").encode_utf16().flat_map(u16::to_le_bytes).collect();
    fails(open(&utf16), &["a.proto", "save it as UTF-8"]);
    fails(open(&b" ".repeat(17 << 20)), &["16 MiB"]);
    fails(open(&b"message M {".repeat(100_000)), &["levels deep"]);
    Ok(())
}

#[test]
fn editions_are_named_as_the_limit() {
    fails(Proto::parse("// licence\nedition = '2023';"), &["uses an edition"]);
    let file =
        FileDescriptorProto { name: Some("a.proto".into()), syntax: Some("editions".into()), ..Default::default() };
    fails(Proto::from_descriptor_set(&FileDescriptorSet { file: vec![file] }.encode_to_vec()), &["uses an edition"]);
}

#[test]
fn a_message_that_contains_only_itself_keeps_its_levels() -> TestResult {
    types! { struct Node { value: Option<Box<Node>> } }
    let echo = Echo::new(&file("message M { M value = 1; }")?, &shop!(Node))?;
    echo.check(&Node { value: None }, json!({}))?;
    echo.check(&Node { value: Some(Node { value: None }.into()) }, json!({"value": {}}))
}

#[test]
fn a_type_that_skips_its_zeros_binds() -> TestResult {
    fn is_zero<T: Default + PartialEq>(value: &T) -> bool {
        *value == T::default()
    }
    types! {
        struct Note {
            #[serde(default, skip_serializing_if = "is_zero")] text: String,
            #[serde(default, skip_serializing_if = "is_zero")] count: u32,
            #[serde(default, skip_serializing_if = "is_zero")] done: bool,
            #[serde(default, skip_serializing_if = "is_zero")] data: Vec<u8>,
        }
    }
    let proto = file("message M { string text = 1; uint32 count = 2; bool done = 3; bytes data = 4; }")?;
    let note = Note { text: String::new(), count: 2, done: false, data: Vec::new() };
    Echo::new(&proto, &shop!(Note))?.check(&note, json!({"count": 2}))?;

    fn is_not_positive(number: &i64) -> bool {
        *number <= 0
    }
    types! { struct Account { #[serde(default, skip_serializing_if = "is_not_positive")] balance: i64 } }
    types! { struct Change { #[serde(default, skip_serializing_if = "is_zero")] balance: i64 } }
    let proto = file("message M { int64 balance = 1; }")?;
    fails(Echo::new(&proto, &shop!(Account)), &["would be zero"]);
    Echo::new(&proto, &shop!(Change))?.check(&Change { balance: -5 }, json!({"balance": "-5"}))
}

#[test]
fn a_list_that_is_not_packed_has_a_record_for_each_element() -> TestResult {
    let echo = Echo::new(&file("message M { repeated uint32 value = 1 [packed = false]; }")?, &shop!(Vec<u32>))?;
    assert_eq!(echo.method.response(&pack(&[1, 2]), Format::Binary)?, [8, 1, 8, 2]);
    Ok(())
}

#[test]
fn names_that_are_the_same_in_rust_are_not_imported() -> TestResult {
    let proto = Proto::parse("message HTTPRule {} message HttpRule {} enum Unit { Mb = 1; MB = 2; }")?;
    fails(rpcnet_protobuf::import(&proto), &["`HTTPRule` and `HttpRule`", "both `Mb`"]);
    Ok(())
}
