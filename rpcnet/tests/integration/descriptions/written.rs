//! Types without `JsonSchema`, for which serializing differs from deserializing.

use std::{net::IpAddr, num::NonZeroU8};

use serde::{Deserialize, Serialize};

use super::{check, described};

#[test]
fn fields_that_the_writer_skips_are_omitted() {
    #[derive(Serialize, Deserialize)]
    struct Account {
        id: NonZeroU8,
        #[serde(skip_serializing)]
        password: String,
        #[serde(skip_deserializing)]
        computed: String,
        #[serde(skip_serializing_if = "Vec::is_empty")]
        labels: Vec<u8>,
        #[serde(default = "seven", skip_serializing_if = "is_seven")]
        days: u8,
        note: Option<String>,
    }
    fn seven() -> u8 {
        7
    }
    fn is_seven(days: &u8) -> bool {
        *days == 7
    }
    check(
        &described!(Vec<Option<Account>>),
        r#"struct Account {
            id: u8,
            #[serde(skip_serializing_if = "…")] password: String,
            #[serde(skip_serializing_if = "…")] labels: Vec<u8>,
            #[serde(default, skip_serializing_if = "…")] days: u8,
            note: Option<String>
        }"#,
    );
}

#[test]
fn split_renames_are_found_in_nested_types() {
    #[derive(Serialize, Deserialize)]
    enum Outer {
        #[serde(alias = "Zero")]
        Empty,
        #[serde(rename(serialize = "full"))]
        Full {
            #[serde(rename(serialize = "content"))]
            inner: Inner,
        },
    }
    #[derive(Serialize, Deserialize)]
    #[serde(rename_all(serialize = "camelCase"))]
    struct Inner {
        #[serde(rename(serialize = "y"))]
        first: u8,
        #[serde(rename(serialize = "x"))]
        second: u8,
        #[serde(rename(serialize = "address"))]
        ip: IpAddr,
        no_value: (),
    }
    check(
        &described!((IpAddr, Outer)),
        r#"struct Inner {
            #[serde(rename(serialize = "y"))] first: u8,
            #[serde(rename(serialize = "x"))] second: u8,
            #[serde(rename(serialize = "address"))] ip: IpAddr,
            #[serde(rename(serialize = "noValue"))] no_value: ()
        }
        enum Outer {
            Empty,
            Zero,
            #[serde(rename(serialize = "full"))] Full { #[serde(rename(serialize = "content"))] inner: Inner }
        }"#,
    );
}

#[test]
fn optional_fields_may_be_omitted_if_no_value_can_be_created() {
    #[derive(Serialize, Deserialize)]
    struct Account {
        id: Iban,
        note: Option<String>,
    }
    #[derive(Serialize, Deserialize)]
    #[serde(try_from = "String")]
    struct Iban(String);
    impl TryFrom<String> for Iban {
        type Error = &'static str;

        fn try_from(text: String) -> Result<Self, Self::Error> {
            if text.starts_with("DE") { Ok(Self(text)) } else { Err("not an IBAN") }
        }
    }
    check(
        &described!(Account),
        r#"struct Account { id: String, #[serde(skip_serializing_if = "…")] note: Option<String> }"#,
    );
}

#[test]
fn a_panic_in_serialize_leaves_the_traced_description() {
    #[derive(Serialize, Deserialize)]
    struct Ratio {
        #[serde(serialize_with = "inverse")]
        divisor: u8,
    }
    fn inverse<S: serde::Serializer>(divisor: &u8, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_u8(100 / divisor)
    }
    check(&described!(Ratio), "struct Ratio { divisor: u8 }");
}

#[test]
fn warnings_name_the_derive_for_each_opaque_type() {
    #[derive(Serialize, Deserialize)]
    #[serde(tag = "type")]
    enum Open {
        Paid {
            cents: u32,
        },
        #[serde(other)]
        Unknown,
    }
    #[derive(Serialize, Deserialize)]
    #[serde(untagged)]
    enum Id {
        Number(u8),
    }
    #[derive(Serialize, Deserialize)]
    struct Order {
        state: Open,
        id: Id,
        extra: serde_json::Value,
    }
    let service = described!(Order);
    let warnings = service.warnings();
    assert_eq!(warnings.len(), 2, "{warnings:?}");
    assert!(warnings[0].starts_with("in `Store`, `Id` is not described: add `#[derive(schemars::JsonSchema)]`"));
    assert!(warnings[1].starts_with("in `Store`, the variants of `Open` are not described"), "{warnings:?}");
    assert!(!service.to_string().contains('_'), "{service}");
}

#[test]
fn names_that_are_not_ascii_stay_distinct() {
    #[derive(Serialize, Deserialize)]
    struct 注文(u8);
    #[derive(Serialize, Deserialize)]
    struct 顧客(bool);
    check(&described!((注文, 顧客)), "struct 注文(u8); struct 顧客(bool);");
}
