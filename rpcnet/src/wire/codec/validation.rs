//! Tells the causes of a decoding error apart: a value that its type refuses, a limit, or the shape of another type.
//!
//! The caller's user can correct the first. Only the last can mean that the programs have different versions.

use super::decode::DecodeError;
use crate::wire::{InvalidArgument, peer_text::printable};

/// The error of a decoder.
pub(super) trait Undecodable: std::error::Error + Send + Sync + 'static {
    /// Returns the path of the value and the reason, without a position in the message.
    fn path_and_reason(&self) -> String {
        self.to_string()
    }

    /// Returns the value that its type has refused, if that is the cause.
    fn invalid_argument(&self) -> Option<InvalidArgument> {
        let invalid = InvalidArgument::from_path_and_reason(&printable(&self.path_and_reason()))?;
        let is_at_limit = LIMITS.iter().any(|start| invalid.reason().starts_with(start));
        (!is_at_limit && !is_other_shape(invalid.reason())).then_some(invalid)
    }

    /// Returns the remedy to append to the text, if the text has none.
    fn advice(&self) -> &'static str {
        ""
    }
}

/// Programs write MessagePack from their types, whereas people also write JSON.
impl Undecodable for DecodeError {
    fn advice(&self) -> &'static str {
        let text = self.to_string();
        let located = InvalidArgument::from_path_and_reason(&text);
        let reason = located.as_ref().map_or(&*text, InvalidArgument::reason);
        if OTHER_NAMES.iter().any(|start| reason.starts_with(start)) {
            "; check that client and server use compatible versions of the service, and that no `skip_serializing`, \
             `skip_deserializing` or one-sided `rename` applies to it"
        } else if is_other_shape(reason) {
            "; check that client and server use compatible versions of the service"
        } else {
            ""
        }
    }
}

#[cfg(feature = "json")]
impl Undecodable for serde_json::Error {
    fn path_and_reason(&self) -> String {
        let position = format!(" at line {} column {}", self.line(), self.column());
        self.to_string().trim_end_matches(&position).to_owned()
    }
}

fn is_other_shape(reason: &str) -> bool {
    OTHER_SHAPES.iter().chain(&OTHER_NAMES).any(|start| reason.starts_with(start))
}

/// How the decoders start their errors about limits.
const LIMITS: [&str; 2] = ["recursion limit exceeded", "the decoded value needs too much memory"];

/// How serde and the decoders start their errors about shapes. serde_json's errors differ in nothing but their text.
const OTHER_SHAPES: [&str; 8] = [
    "missing argument `",
    "the value of the argument `",
    "invalid type: ",
    "duplicate field `",
    "data did not match any variant",
    "unexpected byte 0x",
    "a container has more elements",
    "a string is not UTF-8",
];

/// The errors about shapes that also occur within one version, if a type writes other names than it reads.
const OTHER_NAMES: [&str; 3] = ["missing field `", "unknown field `", "unknown variant `"];

#[cfg(all(test, feature = "json"))]
mod tests {
    use std::{collections::BTreeMap, net::IpAddr};

    use serde::{Deserialize, Serialize};
    use serde_json::{Value, json};

    use crate::{
        RpcError,
        wire::{
            codec::{self, Arguments, ReceivedLists, ValueMemory},
            proto::Encoding,
        },
    };

    #[derive(Debug, Serialize, Deserialize)]
    #[serde(try_from = "String")]
    struct Email(String);

    impl TryFrom<String> for Email {
        type Error = &'static str;

        fn try_from(text: String) -> Result<Self, Self::Error> {
            if text.contains('@') { Ok(Self(text)) } else { Err(NO_AT) }
        }
    }

    const NO_AT: &str = "must contain an `@`: like a@b";

    #[derive(Debug, Serialize, Deserialize)]
    #[serde(try_from = "BTreeMap<String, u8>")]
    struct Filled;

    impl TryFrom<BTreeMap<String, u8>> for Filled {
        type Error = &'static str;

        fn try_from(map: BTreeMap<String, u8>) -> Result<Self, Self::Error> {
            if map.is_empty() { Err("is empty") } else { Ok(Self) }
        }
    }

    #[derive(Debug, Serialize, Deserialize)]
    enum Contact {
        Mail(Email),
        Host { address: IpAddr },
    }

    #[derive(Debug, Default, Serialize, Deserialize)]
    #[serde(default)]
    struct Form {
        age: u8,
        backup: Option<Email>,
        by_name: BTreeMap<String, Email>,
        contact: Option<Contact>,
        filled: Option<Filled>,
        others: Vec<Email>,
    }

    fn messages(value: &Value) -> [(Encoding, Vec<u8>); 3] {
        let mut packed = Vec::new();
        codec::encode(value, &mut packed).expect("a message");
        let compact = value.to_string().into_bytes();
        let pretty = format!("{value:#}").into_bytes();
        [(Encoding::MessagePack, packed), (Encoding::Json, compact), (Encoding::Json, pretty)]
    }

    fn errors(form: &Value) -> [RpcError; 3] {
        messages(&json!({"form": form})).map(|(encoding, message)| {
            <(Form,)>::decode(&["form"], &message.into(), encoding, &ValueMemory::unlimited()).expect_err("refused")
        })
    }

    #[test]
    fn refused_value_has_its_field_and_reason_in_each_encoding() {
        let cases = [
            (json!({"age": 1, "backup": "x"}), "form.backup", NO_AT),
            (json!({"backup": "x", "others": []}), "form.backup", NO_AT),
            (json!({"others": ["a@b", "x", "a@b"]}), "form.others[1]", NO_AT),
            (json!({"others": ["a@b", "x"]}), "form.others[1]", NO_AT),
            (json!({"by_name": {"a`: b": "x"}}), "form.by_name.a': b", NO_AT),
            (json!({"contact": {"Mail": "x"}}), "form.contact.Mail", NO_AT),
            (json!({"contact": {"Host": {"address": "x"}}}), "form.contact.Host.address", "invalid IP address syntax"),
            (json!({"filled": {}, "others": []}), "form.filled", "is empty"),
            (json!({"age": 300}), "form.age", "invalid value: integer `300`, expected u8"),
        ];
        for (form, field, reason) in cases {
            for error in errors(&form) {
                let invalid = error.invalid_argument().unwrap_or_else(|| panic!("{form}: {error}"));
                assert_eq!((invalid.field(), invalid.reason()), (field, reason), "{form}");
            }
        }
    }

    #[test]
    fn request_of_another_shape_is_no_invalid_argument() {
        for form in [json!({"age": "1"}), json!({"contact": "Phone"}), json!({"contact": {"Host": {}}}), json!(1)] {
            for error in errors(&form) {
                assert_eq!(error.invalid_argument(), None, "{form}");
            }
        }
    }

    #[test]
    fn refused_item_of_a_request_stream_has_its_field() {
        for (encoding, message) in messages(&json!({"backup": "x"})) {
            let decode = codec::item_decoder::<Form>(encoding);
            let decoded = decode(&message.into(), &mut ReceivedLists::default(), &ValueMemory::unlimited());
            assert_eq!(decoded.expect_err("refused").invalid_argument().expect("a field").field(), "backup");
        }
    }
}
