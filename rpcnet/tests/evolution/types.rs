//! Changes one type at a time, sends real values between its versions, and checks the verdict of the schema lock.
//!
//! A change is harmful if a value of either version cannot be decoded by the other, or if an old value differs after a
//! trip through the new version. A harmful change is never compatible, and a harmless one never breaking. The type is
//! in a request and in a response, so a field that the old version drops from a new value is also harm.
#![expect(dead_code, reason = "fields are read through `Debug`")]

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    fmt::Debug,
    net::{IpAddr, Ipv4Addr},
    time::{Duration, SystemTime},
};

use bytes::Bytes;
use chrono::{DateTime, FixedOffset, NaiveDate, NaiveDateTime, Utc};
use rpcnet::{
    __internal::encoding::{decode_message, encode_message},
    reflection::ServiceDescription,
};
use rust_decimal::Decimal;
use serde::{Deserialize, Deserializer, Serialize, de::DeserializeOwned};
use serde_json::Value;
use serde_repr::{Deserialize_repr, Serialize_repr};
use uuid::Uuid;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Verdict {
    Compatible,
    Uncertain,
    Breaking,
}

/// A version of a type: its description, and some values as JSON.
struct Version {
    service: ServiceDescription,
    values: &'static [&'static str],
}

fn send<To: DeserializeOwned>(value: &impl Serialize) -> Result<To, String> {
    encode_message(value).and_then(|message| decode_message(&message)).map_err(|error| error.to_string())
}

/// Returns how a call between the versions goes wrong, if one does.
fn harm<Old, New>(old: &Version, new: &Version) -> Result<(), String>
where
    Old: Serialize + DeserializeOwned + Debug,
    New: Serialize + DeserializeOwned,
{
    for json in old.values {
        let sent: Old = serde_json::from_str(json).expect(json);
        let returned: Old = send(&send::<New>(&sent)?)?;
        if format!("{returned:?}") != format!("{sent:?}") {
            return Err(format!("{sent:?} came back as {returned:?}"));
        }
    }
    let field_count = |value: &New| send::<Value>(value).map(|value| set_fields(&value));
    for json in new.values {
        let stored: New = serde_json::from_str(json).expect(json);
        let saved: New = send(&send::<Old>(&stored)?)?;
        if field_count(&saved) != field_count(&stored) {
            return Err(format!("{json} has lost a field"));
        }
    }
    Ok(())
}

/// Counts the entries of a map that are neither `null` nor 0.
fn set_fields(value: &Value) -> usize {
    value.as_object().map_or(0, |map| map.values().filter(|value| !value.is_null() && **value != 0).count())
}

#[track_caller]
fn check(expected: Verdict, old: &Version, new: &Version, harm: Result<(), String>) {
    let breaking = old.service.breaking_changes(&new.service);
    let uncertain = old.service.uncertain_changes(&new.service);
    let verdict = match (breaking.is_empty(), uncertain.is_empty()) {
        (false, _) => Verdict::Breaking,
        (true, false) => Verdict::Uncertain,
        (true, true) => Verdict::Compatible,
    };
    let report = format!("{harm:?}\nbreaking: {breaking:?}\nuncertain: {uncertain:?}");
    assert!(harm.is_ok() || verdict != Verdict::Compatible, "a harmful change passes: {report}");
    assert!(harm.is_err() || verdict != Verdict::Breaking, "a harmless change is called breaking: {report}");
    assert_eq!(verdict, expected, "{report}");
}

/// Defines a module with a version of the type `T`, and a service that takes and returns it.
macro_rules! version {
    ($module:ident $derives:tt {$($item:item)*} [$($value:literal),+]) => {
        mod $module {
            use super::super::*;

            $(version!(@item $derives $item);)*

            #[rpcnet::service]
            trait Store {
                async fn swap(&self, value: T) -> Result<T, ()>;
            }

            impl Store for () {
                async fn swap(&self, value: T) -> Result<T, ()> {
                    Ok(value)
                }
            }

            pub(super) fn version() -> Version {
                Version { service: rpcnet::reflection::describe::<StoreServer<()>>(), values: &[$($value),+] }
            }
        }
    };
    (@item [$($derive:path),*] $item:item) => {
        #[derive(Debug, $($derive),*)]
        $item
    };
}

/// Defines a test for each change: its verdict, and the old and the new version, each with values.
macro_rules! changes {
    ($derives:tt $($name:ident: $verdict:ident, $old:tt $old_values:tt => $new:tt $new_values:tt;)*) => {$(
        mod $name {
            version!(old $derives $old $old_values);
            version!(new $derives $new $new_values);

            #[test]
            fn has_its_verdict() {
                let (old, new) = (old::version(), new::version());
                super::check(super::Verdict::$verdict, &old, &new, super::harm::<old::T, new::T>(&old, &new));
                assert_eq!(old.service.breaking_changes(&old.service), [""; 0], "an unchanged type");
                assert_eq!(new.service.breaking_changes(&new.service), [""; 0], "an unchanged type");
                assert_eq!(old.service.visible_uncertain_changes(&old.service), [""; 0], "an unchanged type");
                assert_eq!(new.service.visible_uncertain_changes(&new.service), [""; 0], "an unchanged type");
            }
        }
    )*};
}

fn present<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Option<u8>>, D::Error> {
    Option::deserialize(deserializer).map(Some)
}

changes! {
    [Serialize, Deserialize]

    // Fields
    add_option: Breaking, { pub(super) struct T { a: u8 } } [r#"{"a":1}"#]
        => { pub(super) struct T { a: u8, b: Option<u8> } } [r#"{"a":1,"b":2}"#];
    add_default: Breaking, { pub(super) struct T { a: u8 } } [r#"{"a":1}"#]
        => { pub(super) struct T { a: u8, #[serde(default)] b: u8 } } [r#"{"a":1,"b":2}"#];
    add_unwritten: Compatible, { pub(super) struct T { a: u8 } } [r#"{"a":1}"#]
        => { pub(super) struct T { a: u8, #[serde(skip_serializing)] b: Option<u8> } } [r#"{"a":1}"#];
    add_required: Breaking, { pub(super) struct T { a: u8 } } [r#"{"a":1}"#]
        => { pub(super) struct T { a: u8, b: u8 } } [r#"{"a":1,"b":2}"#];
    remove_option: Uncertain, { pub(super) struct T { a: u8, b: Option<u8> } } [r#"{"a":1,"b":2}"#]
        => { pub(super) struct T { a: u8 } } [r#"{"a":1}"#];
    remove_required: Breaking, { pub(super) struct T { a: u8, b: u8 } } [r#"{"a":1,"b":2}"#]
        => { pub(super) struct T { a: u8 } } [r#"{"a":1}"#];
    reorder_fields: Compatible, { pub(super) struct T { a: u8, b: bool } } [r#"{"a":1,"b":true}"#]
        => { pub(super) struct T { b: bool, a: u8 } } [r#"{"a":1,"b":true}"#];
    rename_in_code: Compatible, { pub(super) struct T { a: u8 } } [r#"{"a":1}"#]
        => { pub(super) struct T { #[serde(rename = "a")] b: u8 } } [r#"{"a":1}"#];
    rename_with_alias: Breaking, { pub(super) struct T { a: Option<u8> } } [r#"{"a":1}"#]
        => { pub(super) struct T { #[serde(alias = "a")] b: Option<u8> } } [r#"{"b":1}"#];
    add_alias: Compatible, { pub(super) struct T { a: u8 } } [r#"{"a":1}"#]
        => { pub(super) struct T { #[serde(alias = "b")] a: u8 } } [r#"{"b":1}"#];
    rename_option: Breaking, { pub(super) struct T { a: Option<u8> } } [r#"{"a":1}"#]
        => { pub(super) struct T { b: Option<u8> } } [r#"{"b":1}"#];
    rename_option_and_type: Breaking, { pub(super) struct T { a: Option<A> } struct A { x: u8 } } [r#"{"a":{"x":1}}"#]
        => { pub(super) struct T { b: Option<B> } struct B { x: u8 } } [r#"{"b":{"x":1}}"#];
    rename_list_and_item: Breaking,
        { pub(super) struct T { #[serde(default)] a: Vec<A> } enum A { X } } [r#"{"a":["X"]}"#]
        => { pub(super) struct T { #[serde(default)] b: Vec<B> } enum B { X } } [r#"{"b":["X"]}"#];
    rename_and_widen: Breaking, { pub(super) struct T { a: Option<u8> } } [r#"{"a":1}"#]
        => { pub(super) struct T { b: Option<u32> } } [r#"{"b":1}"#];
    deny_unknown: Compatible, { pub(super) struct T { a: u8 } } [r#"{"a":1}"#]
        => { #[serde(deny_unknown_fields)] pub(super) struct T { a: u8 } } [r#"{"a":1}"#];
    add_to_strict: Breaking, { #[serde(deny_unknown_fields)] pub(super) struct T { a: u8 } } [r#"{"a":1}"#]
        => { pub(super) struct T { a: u8, b: Option<u8> } } [r#"{"a":1}"#];

    // How fields are written
    skip_empty: Breaking, { pub(super) struct T { a: Vec<bool> } } [r#"{"a":[]}"#]
        => { pub(super) struct T { #[serde(default, skip_serializing_if = "Vec::is_empty")] a: Vec<bool> } } ["{}"];
    remove_default_of_skipped: Breaking,
        { pub(super) struct T { #[serde(default, skip_serializing_if = "Vec::is_empty")] a: Vec<bool> } } ["{}"]
        => { pub(super) struct T { a: Vec<bool> } } [r#"{"a":[]}"#];
    remove_default_and_keep_skipping: Breaking,
        { pub(super) struct T { #[serde(default, skip_serializing_if = "Vec::is_empty")] a: Vec<bool> } } ["{}"]
        => { pub(super) struct T { #[serde(skip_serializing_if = "Vec::is_empty")] a: Vec<bool> } } [r#"{"a":[]}"#];
    skip_none: Compatible, { pub(super) struct T { a: Option<u8> } } ["{}", r#"{"a":1}"#]
        => { pub(super) struct T { #[serde(skip_serializing_if = "Option::is_none")] a: Option<u8> } } ["{}"];
    never_write_option: Uncertain, { pub(super) struct T { a: Option<u8> } } [r#"{"a":1}"#]
        => { pub(super) struct T { #[serde(skip_serializing)] a: Option<u8> } } ["{}"];
    never_write_required: Breaking, { pub(super) struct T { a: u8 } } [r#"{"a":1}"#]
        => { pub(super) struct T { #[serde(skip_serializing)] a: u8 } } [r#"{"a":1}"#];
    never_read: Breaking, { pub(super) struct T { a: u8, b: u8 } } [r#"{"a":1,"b":2}"#]
        => { pub(super) struct T { a: u8, #[serde(skip_deserializing)] b: u8 } } [r#"{"a":1}"#];
    write_camel_case: Breaking, { pub(super) struct T { next_page: Option<u8> } } [r#"{"next_page":1}"#]
        => { #[serde(rename_all(serialize = "camelCase"))] pub(super) struct T { next_page: Option<u8> } } ["{}"];
    write_old_name: Compatible, { pub(super) struct T { a: u8 } } [r#"{"a":1}"#]
        => { pub(super) struct T { #[serde(alias = "a", rename(serialize = "a"))] b: u8 } } [r#"{"b":1}"#];
    write_as_float: Uncertain, { pub(super) struct T { a: Decimal } } [r#"{"a":"0.12345678901234567890"}"#]
        => { pub(super) struct T { #[serde(with = "rust_decimal::serde::float")] a: Decimal } } [r#"{"a":1.5}"#];
    tell_null_from_missing: Uncertain, { pub(super) struct T { a: Option<u8> } } ["{}"]
        => { pub(super) struct T { #[serde(default, deserialize_with = "present")] a: Option<Option<u8>> } } ["{}"];

    // Scalars
    widen: Breaking, { pub(super) struct T(u8); } ["1"] => { pub(super) struct T(u16); } ["300"];
    make_signed: Breaking, { pub(super) struct T(u8); } ["200"] => { pub(super) struct T(i8); } ["-1"];
    integer_to_float: Breaking, { pub(super) struct T(u32); } ["1"] => { pub(super) struct T(f64); } ["0.5"];
    double_to_single: Breaking, { pub(super) struct T(f64); } ["0.1"] => { pub(super) struct T(f32); } ["0.5"];
    size_to_u64: Compatible, { pub(super) struct T(usize); } ["1"] => { pub(super) struct T(u64); } ["1"];
    char_to_text: Breaking, { pub(super) struct T(char); } [r#""a""#] => { pub(super) struct T(String); } [r#""ab""#];
    make_optional: Breaking, { pub(super) struct T(u8); } ["1"] => { pub(super) struct T(Option<u8>); } ["null"];
    unit_to_unit_struct: Compatible, { pub(super) struct T(()); } ["null"] => { pub(super) struct T; } ["null"];
    float_to_decimal: Breaking, { pub(super) struct T(f64); } ["1.5"] => { pub(super) struct T(Decimal); } ["1.5"];
    text_to_uuid: Breaking, { pub(super) struct T(String); } [r#""a""#]
        => { pub(super) struct T(Uuid); } [r#""00000000-0000-0000-0000-000000000001""#];
    drop_offset: Uncertain, { pub(super) struct T { a: DateTime<FixedOffset> } } [r#"{"a":"2001-02-03T04:05:06+02:00"}"#]
        => { pub(super) struct T { a: DateTime<Utc> } } [r#"{"a":"2001-02-03T04:05:06Z"}"#];
    drop_time_zone: Breaking, { pub(super) struct T(DateTime<Utc>); } [r#""2001-02-03T04:05:06Z""#]
        => { pub(super) struct T(NaiveDateTime); } [r#""2001-02-03T04:05:06""#];
    date_to_date_and_time: Breaking, { pub(super) struct T(NaiveDate); } [r#""2001-02-03""#]
        => { pub(super) struct T(NaiveDateTime); } [r#""2001-02-03T04:05:06""#];
    allow_ipv6: Breaking, { pub(super) struct T(Ipv4Addr); } [r#""127.0.0.1""#]
        => { pub(super) struct T(IpAddr); } [r#""::1""#];
    duration_to_time: Breaking, { pub(super) struct T(Duration); } [r#"{"secs":1,"nanos":0}"#]
        => { pub(super) struct T(SystemTime); } [r#"{"secs_since_epoch":1,"nanos_since_epoch":0}"#];
    add_after_decimal: Breaking, { pub(super) struct T { a: Decimal } } [r#"{"a":"1"}"#]
        => { pub(super) struct T { a: Decimal, b: u8 } } [r#"{"a":"1","b":1}"#];
    keep_any_value: Compatible, { pub(super) struct T { a: Value } } [r#"{"a":[1]}"#]
        => { pub(super) struct T { a: Value } } [r#"{"a":{}}"#];
    // A newtype looks like a type that buffers its input in a `Value`.
    keep_wrapped_value: Uncertain, { pub(super) struct T(Value); } ["[1]"] => { pub(super) struct T(Value); } ["{}"];
    restrict_any_value: Uncertain, { pub(super) struct T(Value); } ["[1]"] => { pub(super) struct T(u8); } ["1"];

    // Containers
    vector_to_bytes: Compatible, { pub(super) struct T(Vec<u8>); } ["[1]"] => { pub(super) struct T(Bytes); } ["[2]"];
    list_to_set: Uncertain, { pub(super) struct T(Vec<u16>); } ["[2,1,2]"]
        => { pub(super) struct T(BTreeSet<u16>); } ["[1]"];
    set_to_list: Uncertain, { pub(super) struct T(BTreeSet<u16>); } ["[1,2]"]
        => { pub(super) struct T(Vec<u16>); } ["[1]"];
    array_to_list: Breaking, { pub(super) struct T([u16; 2]); } ["[1,2]"] => { pub(super) struct T(Vec<u16>); } ["[1]"];
    array_to_tuple: Compatible, { pub(super) struct T([u16; 2]); } ["[1,2]"]
        => { pub(super) struct T((u16, u16)); } ["[1,2]"];
    tuple_to_tuple_struct: Compatible, { pub(super) struct T((u8, bool)); } ["[1,true]"]
        => { pub(super) struct T(u8, bool); } ["[1,true]"];
    extend_tuple: Breaking, { pub(super) struct T(u8, bool); } ["[1,true]"]
        => { pub(super) struct T(u8, bool, bool); } ["[1,true,true]"];
    string_to_path: Compatible, { pub(super) struct T { a: String } } [r#"{"a":"x"}"#]
        => { pub(super) struct T { a: std::path::PathBuf } } [r#"{"a":"/y"}"#];
    swap_newtypes_in_tuple: Uncertain,
        { pub(super) struct T((A, B)); pub(super) struct A(u8); pub(super) struct B(u8); } ["[1,2]"]
        => { pub(super) struct T((B, A)); pub(super) struct A(u8); pub(super) struct B(u8); } ["[1,2]"];
    swap_structs_in_variant: Uncertain,
        { pub(super) enum T { V(A, Vec<B>) } pub(super) struct A { id: u8 } pub(super) struct B { id: u8 } }
        [r#"{"V":[{"id":1},[]]}"#]
        => { pub(super) enum T { V(B, Vec<A>) } pub(super) struct A { id: u8 } pub(super) struct B { id: u8 } }
        [r#"{"V":[{"id":1},[]]}"#];
    rename_one_of_two_newtypes: Compatible,
        { pub(super) struct T(A, B); pub(super) struct A(u8); pub(super) struct B(u8); } ["[1,2]"]
        => { pub(super) struct T(A, C); pub(super) struct A(u8); pub(super) struct C(u8); } ["[1,2]"];
    other_map: Compatible, { pub(super) struct T(BTreeMap<u8, bool>); } [r#"{"1":true}"#]
        => { pub(super) struct T(HashMap<u8, bool>); } [r#"{"1":true}"#];
    other_key: Breaking, { pub(super) struct T(BTreeMap<u8, bool>); } [r#"{"1":true}"#]
        => { pub(super) struct T(BTreeMap<String, bool>); } [r#"{"a":true}"#];
    wrap_in_box: Compatible, { pub(super) struct T { next: Vec<T> } } [r#"{"next":[{"next":[]}]}"#]
        => { pub(super) struct T { next: Box<[T]> } } [r#"{"next":[]}"#];

    // Enums
    add_variant: Breaking, { pub(super) enum T { A } } [r#""A""#] => { pub(super) enum T { A, B } } [r#""B""#];
    reorder_variants: Compatible, { pub(super) enum T { A, B } } [r#""A""#] => { pub(super) enum T { B, A } } [r#""B""#];
    add_variant_alias: Compatible, { pub(super) enum T { A } } [r#""A""#]
        => { pub(super) enum T { #[serde(alias = "B")] A } } [r#""B""#];
    write_lowercase: Breaking, { pub(super) enum T { A } } [r#""A""#]
        => { #[serde(rename_all(serialize = "lowercase"))] pub(super) enum T { A } } [r#""A""#];
    add_to_open: Compatible, { pub(super) enum T { A, #[serde(other)] Z } } [r#""A""#, r#""Z""#]
        => { pub(super) enum T { A, B, #[serde(other)] Z } } [r#""B""#];
    rename_in_open: Breaking, { pub(super) enum T { A, B, #[serde(other)] Z } } [r#""B""#]
        => { pub(super) enum T { A, C, #[serde(other)] Z } } [r#""C""#];
    rename_in_open_with_alias: Breaking, { pub(super) enum T { B, #[serde(other)] Z } } [r#""B""#]
        => { pub(super) enum T { #[serde(alias = "B")] C, #[serde(other)] Z } } [r#""C""#];
    remove_from_open: Uncertain, { pub(super) enum T { A, B, #[serde(other)] Z } } [r#""B""#]
        => { pub(super) enum T { A, #[serde(other)] Z } } [r#""A""#];
    rename_fallback: Compatible, { pub(super) enum T { A, #[serde(other)] Y } } [r#""Y""#]
        => { pub(super) enum T { A, #[serde(other)] Z } } [r#""Z""#];
    extract_variant_fields: Compatible, { pub(super) enum T { A { x: u8 } } } [r#"{"A":{"x":1}}"#]
        => { pub(super) enum T { A(X) } pub(super) struct X { x: u8 } } [r#"{"A":{"x":1}}"#];
    add_tag: Breaking, { pub(super) enum T { A } } [r#""A""#]
        => { #[serde(tag = "t")] pub(super) enum T { A } } [r#"{"t":"A"}"#];

    // Types that only `JsonSchema` would describe
    add_flattened_struct: Uncertain, { pub(super) struct T { a: u8 } } [r#"{"a":1}"#]
        => { pub(super) struct T { a: u8, #[serde(flatten)] p: P } struct P { b: u8 } } [r#"{"a":1,"b":2}"#];
    change_hidden_variant: Uncertain, { #[serde(tag = "t")] pub(super) enum T { A { x: u8 } } } [r#"{"t":"A","x":1}"#]
        => { #[serde(tag = "t")] pub(super) enum T { A { y: u8 } } } [r#"{"t":"A","y":1}"#];
    change_hidden_untagged: Uncertain, { #[serde(untagged)] pub(super) enum T { A(u8) } } ["1"]
        => { #[serde(untagged)] pub(super) enum T { A(bool) } } ["true"];
}

changes! {
    [Serialize_repr, Deserialize_repr]

    add_number: Breaking, { #[repr(u8)] pub(super) enum T { A = 10, B = 20 } } ["10"]
        => { #[repr(u8)] pub(super) enum T { A = 10, B = 20, C = 30 } } ["30"];
    rename_number: Compatible, { #[repr(u8)] pub(super) enum T { A = 10 } } ["10"]
        => { #[repr(u8)] pub(super) enum T { B = 10 } } ["10"];
    widen_number: Compatible, { #[repr(u8)] pub(super) enum T { A = 1, B = 2 } } ["2"]
        => { #[repr(i32)] pub(super) enum T { A = 1, B = 2 } } ["1"];
}

#[cfg(feature = "schemars")]
changes! {
    [Serialize, Deserialize, schemars::JsonSchema]

    flatten_existing_fields: Compatible, { pub(super) struct T { a: u8, b: u8 } } [r#"{"a":1,"b":2}"#]
        => { pub(super) struct T { a: u8, #[serde(flatten)] p: P } struct P { b: u8 } } [r#"{"a":1,"b":2}"#];
    flatten_new_fields: Breaking, { pub(super) struct T { a: u8 } } [r#"{"a":1}"#]
        => { pub(super) struct T { a: u8, #[serde(flatten)] p: P } struct P { b: u8 } } [r#"{"a":1,"b":2}"#];
    add_flattened_map: Compatible, { pub(super) struct T { a: u8 } } [r#"{"a":1}"#]
        => { pub(super) struct T { a: u8, #[serde(flatten)] rest: BTreeMap<String, Value> } } [r#"{"a":1}"#];
    add_beside_flattened_map: Compatible,
        { pub(super) struct T { a: u8, #[serde(flatten)] rest: BTreeMap<String, Option<u8>> } } [r#"{"a":1,"b":1}"#]
        => { pub(super) struct T { a: u8, b: Option<u8>, #[serde(flatten)] rest: BTreeMap<String, Option<u8>> } }
        [r#"{"a":1,"b":2}"#];
    add_beside_any_entries: Compatible,
        { pub(super) struct T { a: u8, #[serde(flatten)] rest: serde_json::Map<String, Value> } } [r#"{"a":1,"b":1}"#]
        => { pub(super) struct T { a: u8, b: Option<u8>, #[serde(flatten)] rest: serde_json::Map<String, Value> } }
        [r#"{"a":1,"b":2}"#];
    add_flattened_option: Breaking, { pub(super) struct T { a: u8 } } [r#"{"a":1}"#]
        => { pub(super) struct T { a: u8, #[serde(flatten)] p: Option<P> } struct P { b: u8, c: u8 } }
        [r#"{"a":1,"b":2,"c":3}"#];
    remove_flattened_map: Uncertain,
        { pub(super) struct T { a: u8, #[serde(flatten)] rest: BTreeMap<String, u8> } } [r#"{"a":1,"b":2}"#]
        => { pub(super) struct T { a: u8 } } [r#"{"a":1}"#];
    add_option_beside_tag: Breaking, { #[serde(tag = "t")] pub(super) enum T { A } } [r#"{"t":"A"}"#]
        => { #[serde(tag = "t")] pub(super) enum T { A { x: Option<u8> } } } [r#"{"t":"A","x":1}"#];
    rename_option_beside_tag: Breaking,
        { #[serde(tag = "t")] pub(super) enum T { A { x: Option<u8> } } } [r#"{"t":"A","x":1}"#]
        => { #[serde(tag = "t")] pub(super) enum T { A { y: Option<u8> } } } [r#"{"t":"A","y":1}"#];
    drop_value_beside_tag: Uncertain, { #[serde(tag = "t")] pub(super) enum T { A(Value) } } [r#"{"t":"A","x":1}"#]
        => { #[serde(tag = "t")] pub(super) enum T { A } } [r#"{"t":"A"}"#];
    rename_tag: Breaking, { #[serde(tag = "t")] pub(super) enum T { A } } [r#"{"t":"A"}"#]
        => { #[serde(tag = "u")] pub(super) enum T { A } } [r#"{"u":"A"}"#];
    reorder_distinct_untagged: Compatible, { #[serde(untagged)] pub(super) enum T { A(u8), B(String) } } ["1", r#""b""#]
        => { #[serde(untagged)] pub(super) enum T { B(String), A(u8) } } ["1"];
    reorder_overlapping_untagged: Breaking,
        { #[serde(untagged)] pub(super) enum T { A { x: u8, y: u8 }, B { x: u8 } } } [r#"{"x":1,"y":2}"#]
        => { #[serde(untagged)] pub(super) enum T { B { x: u8 }, A { x: u8, y: u8 } } } [r#"{"x":1}"#];
    loosen_earlier_untagged: Breaking,
        { #[serde(untagged)] pub(super) enum T { A { x: u8 }, B { y: u8 } } } [r#"{"y":2}"#]
        => { #[serde(untagged)] pub(super) enum T { A { x: Option<u8> }, B { y: u8 } } } ["{}"];
}
