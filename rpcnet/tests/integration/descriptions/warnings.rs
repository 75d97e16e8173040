//! Warnings name the field that needs a `JsonSchema`.

use rpcnet::reflection::{ServiceDescription, Type};
use serde::{Deserialize, Deserializer, Serialize};

use super::described;

/// Compares the warnings of a service with their starts.
#[track_caller]
fn check(service: &ServiceDescription, expected: &[&str]) {
    let warnings = service.for_lock_file().warnings();
    let fits = |(warning, start): (&String, &&str)| warning.starts_with(&format!("in `Store`, {start}"));
    assert!(warnings.len() == expected.len() && warnings.iter().zip(expected).all(fits), "{warnings:#?}");
}

#[test]
fn field_without_a_sample_is_named_if_it_makes_later_ones_optional() {
    #[derive(Serialize, Deserialize)]
    #[serde(try_from = "String")]
    struct Digest(String);
    impl TryFrom<String> for Digest {
        type Error = &'static str;

        fn try_from(text: String) -> Result<Self, Self::Error> {
            if text.len() == 40 { Ok(Self(text)) } else { Err("not a digest") }
        }
    }
    #[derive(Serialize, Deserialize)]
    struct Commit {
        author: String,
        id: Digest,
        lines: u32,
    }
    #[derive(Serialize, Deserialize)]
    struct Tag {
        name: String,
        id: Digest,
    }
    check(&described!(Commit), &["`Commit.id` accepts no sample value, so generated types have `lines`"]);
    check(&described!(Tag), &[]);
}

#[test]
fn opaque_type_without_a_name_has_that_of_its_field() {
    fn any_number<'de, D: Deserializer<'de>>(input: D) -> Result<u64, D::Error> {
        Ok(serde_json::Value::deserialize(input)?.as_u64().unwrap_or(0))
    }
    #[derive(Serialize, Deserialize)]
    struct Form {
        #[serde(deserialize_with = "any_number")]
        price: u64,
        #[serde(deserialize_with = "any_number")]
        quantity: u64,
    }
    check(&described!(Form), &["the type of `Form.price` is not", "the type of `Form.quantity` is not"]);

    #[derive(Serialize, Deserialize)]
    struct Event {
        payload: Box<serde_json::value::RawValue>,
    }
    check(&described!(Event), &["`Event.payload` is a `RawValue`"]);
}

#[test]
fn text_with_the_name_of_a_time_of_jiff_keeps_its_released_description() {
    #[derive(Serialize)]
    struct ZonedDateTime(String);
    impl<'de> Deserialize<'de> for ZonedDateTime {
        fn deserialize<D: Deserializer<'de>>(input: D) -> Result<Self, D::Error> {
            struct Text;
            impl serde::de::Visitor<'_> for Text {
                type Value = ZonedDateTime;

                fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                    f.write_str("a time")
                }

                fn visit_str<E>(self, text: &str) -> Result<Self::Value, E> {
                    Ok(ZonedDateTime(text.to_owned()))
                }
            }
            input.deserialize_str(Text)
        }
    }
    assert_eq!(described!(ZonedDateTime).methods[0].response, Type::Text("ZonedDateTime".into()));
}
